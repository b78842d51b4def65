//! Sets up a run's directory, certificate and databases, runs the chosen scenarios, and prints the
//! report.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::baseline::{echo, insert};
use super::certs::{self, Certificate};
use super::options::{Options, Part, RunOptions, Scenario};
use super::postgres::Postgres;
use super::report::Report;
use super::scenario::day::Setup;
use super::scenario::town::district;
use super::scenario::{self, Run};
use super::server::{Engine, HOST, Kind, Site, eider_binary, ejabberd_version, prosody_version};
use crate::harness::postgres::new_directory;

/// Removed with everything in it at the end of the run.
struct Directory(PathBuf);

impl Directory {
    fn make() -> Result<Self> {
        let path = new_directory(&std::env::temp_dir(), "eider-load")?;
        // PostgreSQL runs as another user below it.
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755))?;
        Ok(Self(path))
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Runs the scenarios, or the helper process that the command line names.
pub async fn run(options: Options) -> Result<()> {
    match options.part {
        Some(Part::Echo {
            port,
            directory,
            relay,
        }) => match echo::serve(port, &directory, relay).await? {},
        Some(Part::Insert {
            url,
            batch,
            seconds,
            rate,
        }) => insert::insert(&url, batch, seconds, rate).await,
        Some(Part::District { setup }) => district::serve(&setup).await,
        None => run_and_report(&options.run).await,
    }
}

async fn run_and_report(options: &RunOptions) -> Result<()> {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: limit.maximum,
            maximum: limit.maximum,
        },
    )?;
    let directory = Directory::make()?;
    let chosen = options.chosen();
    let per_engine = [Scenario::Room, Scenario::Import, Scenario::Pubsub];
    let needs_postgres = options.engine.contains(&Engine::Postgres)
        && per_engine.iter().any(|scenario| chosen.contains(scenario))
        || chosen.contains(&Scenario::Cluster)
        || chosen.contains(&Scenario::ArchiveMove)
        || chosen.contains(&Scenario::Space)
        || chosen.contains(&Scenario::Talk) && options.talk.talk_setups != [Setup::Sqlite]
        || chosen.contains(&Scenario::Day) && options.kinds().contains(&Kind::Ejabberd);
    let eider = options.kinds().contains(&Kind::Eider);
    let site = Site {
        certificate: Certificate::make(&directory.0, HOST)?,
        postgres: if needs_postgres {
            Some(Postgres::start(&directory.0).await.context("PostgreSQL")?)
        } else {
            None
        },
        eider: if eider {
            eider_binary(options.eider.clone())?
        } else {
            PathBuf::new()
        },
        // Servers are started in their own directories.
        other: std::path::absolute(options.other.as_deref().unwrap_or(Path::new("/")))?,
        ejabberd_tree: absolute(options.ejabberd_tree.as_deref())?,
        prosody_tree: absolute(options.prosody_tree.as_deref())?,
        tls: certs::client_config()?,
        keys: Arc::default(),
        directory: directory.0.clone(),
    };
    let mut report = new_report(&site, options)?;
    let interrupted = tokio::select! {
        outcome = run_rounds(&site, options, &mut report) => { outcome?; false }
        _ = tokio::signal::ctrl_c() => true,
    };
    report.keep_medians();
    if options.json {
        eprintln!("{}", report.table());
        println!("{}", report.json()?);
    } else {
        println!("{}", report.table());
    }
    anyhow::ensure!(!interrupted, "interrupted");
    Ok(())
}

fn absolute(path: Option<&Path>) -> std::io::Result<Option<PathBuf>> {
    path.map(std::path::absolute).transpose()
}

fn new_report(site: &Site, options: &RunOptions) -> Result<Report> {
    let mut report = Report::default();
    for kind in options.kinds() {
        let version = match kind {
            Kind::Ejabberd => ejabberd_version(site)?,
            Kind::Prosody => prosody_version(site)?,
            _ => continue,
        };
        report.versions.insert(kind.name(), version);
    }
    Ok(report)
}

/// Each round measures all servers in turn, so that a slow period of the machine does not fall on one of them.
async fn run_rounds(site: &Site, options: &RunOptions, report: &mut Report) -> Result<()> {
    for _ in 0..options.rounds {
        for scenario in options.chosen() {
            let mut run = Run {
                site,
                options,
                report,
            };
            scenario::measure(&mut run, scenario).await?;
        }
    }
    Ok(())
}

//! `eider certificate`: what clients are shown, and new ones from the public authority.

use clap::Subcommand;

use super::request::ask;
use super::{Global, output};
use crate::admin::certificates::CertificateInfo;
use crate::admin::protocol::{Count, Failure, Request};

/// Certificates
#[derive(Debug, Subcommand)]
pub enum Certificate {
    /// Lists the certificates that clients are shown, and why better ones are not there yet
    List,
    /// Has new ones ordered from the public authority now, before their time or after something was mended
    Renew {
        /// For this host alone
        host: Option<String>,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// Why it was not done.
pub async fn run(global: &Global, command: Certificate) -> Result<(), Failure> {
    match command {
        Certificate::List => {
            let all: Vec<CertificateInfo> = ask(global, Request::CertificateList).await?;
            list(global, &all);
        }
        Certificate::Renew { host } => {
            let hosts: Count = ask(global, Request::CertificateRenew { host }).await?;
            match global.json {
                true => output::json(&hosts),
                false => output::line("ordered; see: eider certificate list"),
            }
        }
    }
    Ok(())
}

fn list(global: &Global, all: &[CertificateInfo]) {
    if global.json {
        return all.iter().for_each(output::json);
    }
    let rows: Vec<_> = all.iter().map(row).collect();
    let heading = ["name", "from", "ends", "renewed"];
    output::table(&heading, &rows, "no hosts");
    for one in all {
        if let (Some(problem), Some(next_try)) = (&one.problem, &one.next_try) {
            output::line(format_args!("{}, next try {next_try}: {problem}", one.name));
        }
    }
}

fn row(one: &CertificateInfo) -> Vec<String> {
    let from = match (one.from.as_deref(), &one.file) {
        (None, _) => "nowhere: clients get none".to_owned(),
        (Some("ordered"), _) => "public authority".to_owned(),
        (Some("local"), _) => "own authority".to_owned(),
        (Some(from), file) => file.clone().unwrap_or_else(|| from.to_owned()),
    };
    let ends = one.ends.clone().unwrap_or_default();
    vec![
        one.name.clone(),
        from,
        ends,
        one.renewed.clone().unwrap_or_default(),
    ]
}

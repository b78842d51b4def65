//! A server with a directory of users and a clock that the test sets, and the manual's commands for its backups.

use std::fs;
use std::sync::atomic::{AtomicI64, AtomicU32, Ordering};
use std::time::Duration;

use anyhow::Result;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Bucket, Kind, Server, Slapd, free_port, is_long, refuse_in_first_tier};
use tokio::time::sleep;

use crate::backups::{from_manual, shell};

pub const HOUR: i64 = 3_600;
pub const YEAR: i64 = 365 * 24 * HOUR;
const PEOPLE: &str = "ou=people,dc=example,dc=org";
const GROUPS: &str = "ou=groups,dc=example,dc=org";
const ROOT: &str = "dc=example,dc=org";

static DATABASES: AtomicU32 = AtomicU32::new(0);

/// Where the uploads are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Store {
    DataDirectory,
    Directory,
    Bucket,
}

pub struct Site<'a> {
    pub server: Server,
    pub bucket: Option<Bucket>,
    pub slapd: Slapd,
    postgres: Option<&'a Postgres>,
    /// What all servers of this site share.
    options: Vec<String>,
    /// The seconds by which their clock is ahead.
    offset: AtomicI64,
}

fn directory() -> Result<Slapd> {
    let slapd = Slapd::start("")?;
    for name in ["anna", "bert"] {
        slapd.add_user(name, "pencil")?;
    }
    for (group, member) in [("Class", "anna"), ("Staff", "bert")] {
        let member = Slapd::dn(member);
        slapd.change(&format!(
            "dn: cn={group},{GROUPS}\nobjectClass: groupOfNames\nmember: {member}\n"
        ))?;
    }
    Ok(slapd)
}

impl<'a> Site<'a> {
    pub fn start(postgres: Option<&'a Postgres>, store: Store) -> Result<Site<'a>> {
        refuse_in_first_tier("libfaketime");
        let mut server = Server::plan(Kind::Eider, "")?;
        let etc = server.directory.join("etc");
        fs::create_dir(&etc)?;
        // This certificate is valid whatever the clock says.
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
        fs::write(etc.join("localhost.crt"), made.cert.pem())?;
        fs::write(etc.join("localhost.key"), made.signing_key.serialize_pem())?;
        server.authority = etc.join("localhost.crt");

        let slapd = directory()?;
        // Without TLS, because the directory's certificate would expire.
        let mut options = vec![format!(
            "tls.certificate_directory = '{}'\narchive.retention_days = 365\nuploads.message_days = 365\n\
             [[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'ldap'\nrecheck_seconds = 2\nlocal_accounts = ['bot']\n\
             [hosts.source.ldap]\ngroup_base = '{GROUPS}'\n{}",
            etc.display(),
            slapd
                .options()
                .replace("ca_file", "starttls = false\n# ca_file")
                .replace("localhost:", "127.0.0.1:")
        )];
        let backups = server.directory.join("backups");
        fs::create_dir(&backups)?;
        options.push(format!("backup.directory = '{}'", backups.display()));
        let mut bucket = None;
        if store == Store::Bucket {
            options.push(bucket.insert(Bucket::start("*")?).config());
        } else if store == Store::Directory {
            let uploads = server.directory.join("uploads");
            fs::create_dir(&uploads)?;
            options.push(format!("uploads.directory = '{}'", uploads.display()));
        }

        let site = Site {
            server,
            bucket,
            slapd,
            postgres,
            options,
            offset: AtomicI64::new(0),
        };
        site.set_clock(0)?;
        site.configure(&site.server)?;
        site.server.run()?;
        Ok(site)
    }

    fn configure(&self, server: &Server) -> Result<()> {
        for options in &self.options {
            server.change_config(options)?;
        }
        server.change_config(&format!(
            "components = [{{ name = 'push.localhost', secret = 'the secret of a component that never connects' }}]\n\
             listeners.component = [{{ address = '127.0.0.1', port = {} }}]",
            free_port()?
        ))?;
        if let Some(bucket) = &self.bucket {
            server.trust(&bucket.trusted);
        }
        // The monotonic clock jumps too, so the server takes a jump for running time.
        let clock = self.server.directory.join("clock").display().to_string();
        server.environment(vec![
            (
                "LD_PRELOAD",
                "/usr/$LIB/faketime/libfaketimeMT.so.1".to_owned(),
            ),
            ("FAKETIME_TIMESTAMP_FILE", clock),
            ("FAKETIME_NO_CACHE", "1".to_owned()),
            ("NO_FAKE_STAT", "1".to_owned()),
        ]);
        self.use_new_database(server)
    }

    pub fn second_server(&self) -> Result<Server> {
        let server = Server::plan(Kind::Eider, "")?;
        self.configure(&server)?;
        Ok(server)
    }

    /// On PostgreSQL, gives a server an empty database.
    pub fn use_new_database(&self, server: &Server) -> Result<()> {
        let Some(postgres) = self.postgres else {
            return Ok(());
        };
        let name = format!("site{}", DATABASES.fetch_add(1, Ordering::Relaxed));
        let dsn = postgres.database(&name)?;
        server.change_config(&format!(
            "storage = {{ engine = 'postgres', dsn = '{dsn}' }}"
        ))
    }

    pub fn stop(&self) {
        // It may have refused to start.
        let _ = self.server.terminate();
    }

    pub fn set_clock(&self, offset: i64) -> Result<()> {
        self.offset.store(offset, Ordering::Relaxed);
        let next = self.server.directory.join("clock.next");
        fs::write(&next, format!("{offset:+}"))?;
        Ok(fs::rename(next, self.server.directory.join("clock"))?)
    }

    pub async fn pass_hours(&self, hours: i64) -> Result<()> {
        self.pass_hours_on(&self.server, hours).await
    }

    /// Starts a server unless it is running, and lets time pass in jumps. It is no error if it refuses to start.
    pub async fn pass_hours_on(&self, server: &Server, hours: i64) -> Result<()> {
        // A bucket refuses signatures from another time, so the server begins in the past, and arrives at the present.
        if self.bucket.is_some() && self.offset.load(Ordering::Relaxed) == 0 {
            self.stop();
            self.set_clock(-hours * HOUR)?;
        }
        if !server.runs() && server.run().is_err() {
            return Ok(());
        }

        // Each jump causes one pass of each task. Version 0.5 needs 256 passes to go through all files.
        let (jumps, pause) = if is_long() { (288, 100) } else { (12, 250) };
        sleep(Duration::from_millis(500)).await;
        let start = self.offset.load(Ordering::Relaxed);
        for jump in 1..=jumps {
            self.set_clock(start + hours * HOUR * jump / jumps)?;
            // The request wakes the server's timers.
            let _ = server.fetch("/readyz").await;
            sleep(Duration::from_millis(pause)).await;
        }
        if self.bucket.is_some() {
            // Time for the server to find the bucket working, and for a pass over its files.
            sleep(Duration::from_secs(25)).await;
        }
        Ok(())
    }

    /// Moves anna and her group out of the search bases, or back.
    pub fn misplace_entries(&self, is_misplaced: bool) -> Result<()> {
        for (entry, base) in [("uid=anna", PEOPLE), ("cn=Class", GROUPS)] {
            let (from, to) = if is_misplaced {
                (base, ROOT)
            } else {
                (ROOT, base)
            };
            self.slapd.change(&format!(
                "dn: {entry},{from}\nchangetype: modrdn\nnewrdn: {entry}\ndeleteoldrdn: 1\nnewsuperior: {to}\n"
            ))?;
        }
        Ok(())
    }

    pub fn shell(&self, script: &str) -> Result<String> {
        shell(&self.server, self.bucket.as_ref(), script)
    }

    /// Saves the keys and writes a backup with the manual's commands. Returns the path of a copy, which has only the database.
    pub fn back_up(&self) -> Result<String> {
        self.shell(&from_manual("tar -cPf")?)?;
        self.shell(&from_manual("restore --list")?)?;
        self.shell("cp $(ls backups/2*.backup | tail -n 1) newest.backup")?;
        Ok(format!("{}/newest.backup", self.server.directory.display()))
    }

    /// Restores the keys, the database and the uploads with the manual's commands.
    pub fn restore(&self) -> Result<()> {
        self.stop();
        self.use_new_database(&self.server)?;
        self.shell(&from_manual("tar -xPf")?)?;
        self.shell(&from_manual("--replace --latest")?).map(drop)
    }
}

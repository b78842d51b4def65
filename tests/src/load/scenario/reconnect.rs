//! Reconnects: TLS, then FAST with inline resumption (XEP-0484, XEP-0198 §9.2), and a connection that breaks. The SCRAM login of
//! `login.rs` is measured beside them.

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use rusqlite::OpenFlags;

use super::Run;
use super::login::{self, ACCOUNTS};
use crate::load::client::Clients;
use crate::load::connection::Management;
use crate::load::fast::Device;
use crate::load::measure::{Meter, Recorder, Subject, Workers, window};
use crate::load::report::Row;
use crate::load::server::{Kind, Plan, Server};
use crate::load::transport::TransportKind;

/// The row of reconnects.
const FAST: &str = "FAST with resumption, direct TLS";
/// The row that it is compared with.
const SCRAM: &str = "SCRAM login, direct TLS";
/// The row of the database writes during the reconnects.
const WRITES: &str = "database commits during reconnects";

/// How often the database is checked for a commit.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A client whose session waits to be resumed.
struct Phone {
    account: u32,
    device: Device,
    management: Option<Management>,
}

/// Measures both kinds of login, each with a server of its own.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let mut scram = login::login_row(run, Kind::Eider, TransportKind::DirectTls).await?;
    SCRAM.clone_into(&mut scram.scenario);
    run.report.add(scram);

    let mut server = Server::start(Kind::Eider, run.site, &Plan::accounts(ACCOUNTS)).await?;
    let clients = server.clients_by(TransportKind::DirectTls);
    let at_once = run.options.at_once.clamp(1, ACCOUNTS);
    let groups = (0..at_once).map(|first| hibernate(&clients, first, at_once));
    let groups = try_join_all(groups).await?;
    let meter = Arc::new(Meter::default());
    let mut workers = Workers::new();
    for phones in groups {
        workers.spawn(reconnect(clients.clone(), phones, meter.recorder()));
    }
    let row = Row::new(FAST, Kind::Eider.name())
        .note(format!("{at_once} at once, one round trip after TLS"));
    let (database, timing) = (
        server.directory().join("eider.sqlite"),
        run.options.timing(),
    );
    let mut subject = Subject::Server(&mut server);
    let reconnects = window(&mut subject, timing, &meter, workers, row);
    let (row, commits) = tokio::try_join!(reconnects, count_commits(&database, timing))?;
    run.report.add(row);
    let row = Row::new(WRITES, Kind::Eider.name()).value(commits.into(), "commits");
    run.report
        .add(row.note(format!("at most one is counted per {POLL_INTERVAL:?}")));
    Ok(())
}

/// Counts the commits to an SQLite database during the window that follows the warm-up.
async fn count_commits(file: &Path, (warmup, time): (Duration, Duration)) -> Result<u32> {
    let database = rusqlite::Connection::open_with_flags(file, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    // It changes when another connection has committed.
    let version = || database.query_row("PRAGMA data_version", [], |row| row.get::<_, i64>(0));
    tokio::time::sleep(warmup).await;
    let (begun, mut last, mut commits) = (Instant::now(), version()?, 0);
    while begun.elapsed() < time {
        tokio::time::sleep(POLL_INTERVAL).await;
        let current = version()?;
        commits += u32::from(current != last);
        last = current;
    }
    Ok(commits)
}

/// Gives one worker's accounts a token and an available session each.
async fn hibernate(clients: &Clients, first: u32, step: u32) -> Result<Vec<Phone>> {
    let mut phones = Vec::new();
    for account in (first..ACCOUNTS).step_by(usize::try_from(step)?) {
        let mut device = Device::new(account);
        let (mut connection, _) = device.log_in(clients, account, None).await?;
        ensure!(device.has_token(), "account {account} got no token");
        connection.push_stanza("<presence/>");
        connection
            .wait_for(|element| element.starts_with(b"<presence"))
            .await?;
        let management = connection.management.take();
        phones.push(Phone {
            account,
            device,
            management,
        });
    }
    Ok(phones)
}

async fn reconnect(
    clients: Clients,
    mut phones: Vec<Phone>,
    recorder: Recorder,
) -> Result<Infallible> {
    loop {
        for Phone {
            account,
            device,
            management,
        } in &mut phones
        {
            let begun = Instant::now();
            let (connection, resumed) = device
                .log_in(&clients, *account, management.as_ref())
                .await?;
            ensure!(resumed, "account {account} could not resume");
            let flights = connection.flights;
            ensure!(
                flights == 1,
                "account {account} needed {flights} round trips"
            );
            recorder.record(u64::try_from(begun.elapsed().as_nanos())?);
        }
    }
}

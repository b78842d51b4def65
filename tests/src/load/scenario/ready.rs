//! Measures startup time and idle memory, also with a million empty rooms, and the size of the
//! binary.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use bytes::Bytes;
use eider_storage::{RoomSettings, Storage, Timestamp};
use tokio::task::JoinSet;

use super::{Run, failed};
use crate::load::report::Row;
use crate::load::server::{HOST, Kind, Plan, ROOMS, Server};

const STARTS: usize = 5;
/// The number of empty rooms.
const IDLE_ROOMS: u32 = 1_000_000;
/// The number of rooms that are created concurrently.
const AT_ONCE: u32 = 16;

/// The row for the startup time.
const READY: &str = "ready after start";
/// The row for the memory after startup.
const RESIDENT: &str = "resident without clients";

/// The name of a row's variant with empty rooms.
fn with_rooms(row: &str) -> String {
    format!("{row}, a million idle rooms")
}

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for kind in run.options.kinds() {
        if let Err(error) = add_rows(run, kind).await {
            failed("ready", kind.name(), &error);
        }
    }
    Ok(())
}

async fn add_rows(run: &mut Run<'_>, kind: Kind) -> Result<()> {
    let plan = Plan::accounts(10);
    let mut server = Server::start(kind, run.site, &plan).await?;
    let first = server.startup_time.as_secs_f64() * 1e3;
    let note = format!("median of {STARTS}; the first start, which makes its files: {first:.0} ms");
    let (ready, resident) = starts(&mut server).await?;
    let row = |name: String, value, unit| Row::new(name, kind.name()).value(value, unit);
    run.report
        .add(row(READY.to_owned(), ready, "ms").note(note));
    run.report.add(row(RESIDENT.to_owned(), resident, "MiB"));
    if kind != Kind::Eider {
        return Ok(());
    }
    run.report
        .add(binary(&run.site.eider, &run.site.directory)?);
    server.stop().await?;
    make_rooms(server.storage(run.site, &plan).await?).await?;
    server.launch().await?;
    let (ready, resident) = starts(&mut server).await?;
    run.report.add(row(with_rooms(READY), ready, "ms"));
    run.report.add(row(with_rooms(RESIDENT), resident, "MiB"));
    Ok(())
}

/// The median startup time in ms, and the memory afterwards in MiB.
async fn starts(server: &mut Server) -> Result<(f64, f64)> {
    let mut times = Vec::new();
    for _ in 0..STARTS {
        server.restart().await?;
        times.push(server.startup_time.as_secs_f64() * 1e3);
    }
    times.sort_by(f64::total_cmp);
    tokio::time::sleep(Duration::from_secs(3)).await;
    let resident = server.resident_kib() as f64 / 1024.0;
    Ok((times[times.len() / 2], resident))
}

#[expect(clippy::disallowed_methods, reason = "the rooms are made now")]
async fn make_rooms(storage: Arc<dyn Storage>) -> Result<()> {
    let now = Timestamp::from_system(SystemTime::now());
    let settings = RoomSettings {
        config: Bytes::from_static(b"{}"),
        subject: Bytes::new(),
        public: true,
        persistent: true,
    };
    let mut making = JoinSet::new();
    for first in 0..AT_ONCE {
        let (storage, settings) = (storage.clone(), settings.clone());
        making.spawn(async move {
            for room in (first..IDLE_ROOMS).step_by(AT_ONCE as usize) {
                let (name, owner) = (format!("idle{room}"), format!("u{}@{HOST}", room % 10));
                let made = storage.room_create(ROOMS, &name, &settings, &owner, u32::MAX, now, &[]);
                made.await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(made) = making.join_next().await {
        made??;
    }
    storage.close().await;
    Ok(())
}

fn binary(path: &Path, directory: &Path) -> Result<Row> {
    let mebibytes =
        |path: &Path| anyhow::Ok(std::fs::metadata(path)?.len() as f64 / 1024.0 / 1024.0);
    let whole = mebibytes(path)?;
    let stripped = directory.join("stripped");
    let done = Command::new("strip")
        .arg("-o")
        .arg(&stripped)
        .arg(path)
        .status();
    let row = Row::new("binary", "eider");
    Ok(match done {
        Ok(status) if status.success() => row
            .value(mebibytes(&stripped)?, "MiB")
            .note(format!("stripped; with line tables {whole:.1} MiB")),
        _ => row.value(whole, "MiB").note("with line tables"),
    })
}

//! Accidents destroy nothing. Each fills a server with every kind of data, lets 48 hours pass in the wrong state, undoes that, and
//! compares the data.

mod data;
mod site;
mod waits;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::is_long;
use eider_tests::harness::postgres::Postgres;

use self::site::{Site, Store, YEAR};
use crate::commands::run;

#[derive(Debug, Clone, Copy)]
enum Accident {
    LostVolume,
    UnmountedUploads,
    EmptyDatabase,
    OlderDatabase,
    TestCopy,
    SharedStore,
    PartialDirectory,
    WrongClock,
    MistypedOption,
}

const ALL: [Accident; 9] = [
    Accident::LostVolume,
    Accident::UnmountedUploads,
    Accident::EmptyDatabase,
    Accident::OlderDatabase,
    Accident::TestCopy,
    Accident::SharedStore,
    Accident::PartialDirectory,
    Accident::WrongClock,
    Accident::MistypedOption,
];

/// The volume is replaced by an empty one, and the daily backups go on.
async fn lose_volume(site: &Site<'_>, directory: &str) -> Result<()> {
    site.back_up()?;
    site.stop();
    site.shell(&format!("rm -rf {directory}; mkdir -m 700 {directory}"))?;
    site.pass_hours(48).await?;
    site.restore()
}

/// The server runs on another database beside the same files, and then gets its own back.
async fn swap_database(site: &Site<'_>, older: Option<&str>) -> Result<()> {
    let newest = site.back_up()?;
    site.stop();
    site.shell("rm -f data/eider.sqlite*")?;
    site.use_new_database(&site.server)?;
    if let Some(older) = older {
        run(&site.server, &format!("restore {older}"), "").await?;
    }
    site.pass_hours(48).await?;

    // The files are not restored, so that their loss would show.
    site.stop();
    site.shell("rm -f data/eider.sqlite*")?;
    site.use_new_database(&site.server)?;
    run(&site.server, &format!("restore {newest}"), "")
        .await
        .map(drop)
}

/// A second server uses the same store while the first is stopped. It is either a copy, or another installation.
async fn share_store(site: &Site<'_>, is_copy: bool) -> Result<()> {
    let backup = site.back_up()?;
    site.stop();
    let other = site.second_server()?;
    if is_copy {
        run(&other, &format!("restore {backup}"), "").await?;
        run(&other, "user erase anna@localhost", "").await?;
    }
    site.pass_hours_on(&other, 48).await
}

async fn happen(site: &Site<'_>, accident: Accident, older: &str) -> Result<()> {
    match accident {
        Accident::LostVolume => lose_volume(site, "data").await,
        Accident::UnmountedUploads => lose_volume(site, "data/uploads").await,
        Accident::EmptyDatabase => swap_database(site, None).await,
        Accident::OlderDatabase => swap_database(site, Some(older)).await,
        Accident::TestCopy => share_store(site, true).await,
        Accident::SharedStore => share_store(site, false).await,
        Accident::PartialDirectory => {
            site.misplace_entries(true)?;
            site.pass_hours(48).await?;
            site.misplace_entries(false)
        }
        Accident::WrongClock => {
            site.stop();
            site.set_clock(10 * YEAR)?;
            site.pass_hours(48).await
        }
        Accident::MistypedOption => {
            site.server
                .change_config("archive = { retention_days = 1, quota_messages = 1 }")?;
            run(&site.server, "reload", "").await?;
            site.pass_hours(48).await?;
            site.server
                .change_config("archive = { retention_days = 365, quota_messages = 0 }")
        }
    }
}

async fn survive(postgres: Option<&Postgres>, has_bucket: bool, accident: Accident) -> Result<()> {
    let store = match accident {
        _ if has_bucket => Store::Bucket,
        Accident::TestCopy | Accident::SharedStore => Store::Directory,
        _ => Store::DataDirectory,
    };
    let site = Site::start(postgres, store)?;
    let older = site
        .server
        .directory
        .join("older.backup")
        .display()
        .to_string();
    run(&site.server, "user add bot@localhost", "pencil").await?;
    run(&site.server, &format!("backup {older}"), "").await?;
    let filled = data::fill(&site).await?;
    let before = data::read(&site, &filled).await?;

    happen(&site, accident, &older).await?;
    site.stop();
    site.set_clock(0)?;
    site.server.run()?;
    let after = data::read(&site, &filled).await?;
    let changed = Vec::from_iter(before.iter().zip(&after).filter(|(old, new)| old != new));
    ensure!(changed.is_empty(), "the data has changed: {changed:#?}");
    Ok(())
}

/// Stages the accidents of the short form, or all in the long form, and reports every failure. The short forms together have each
/// accident once.
async fn stage(postgres: Option<&Postgres>, has_bucket: bool, short: &[Accident]) -> Result<()> {
    let accidents = if is_long() { ALL.as_slice() } else { short };
    let mut failures = Vec::new();
    for accident in accidents {
        let outcome = Box::pin(survive(postgres, has_bucket, *accident)).await;
        failures.extend(outcome.with_context(|| format!("{accident:?}")).err());
    }
    ensure!(failures.is_empty(), "{failures:#?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_destroyed_on_sqlite() -> Result<()> {
    let short = [
        Accident::UnmountedUploads,
        Accident::EmptyDatabase,
        Accident::OlderDatabase,
        Accident::SharedStore,
        Accident::PartialDirectory,
        Accident::MistypedOption,
    ];
    stage(None, false, &short).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_destroyed_on_postgresql() -> Result<()> {
    let postgres = Postgres::start(&["fsync=off"])?;
    let short = [Accident::LostVolume, Accident::WrongClock];
    stage(Some(&postgres), false, &short).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_destroyed_in_a_bucket() -> Result<()> {
    stage(None, true, &[Accident::TestCopy]).await
}

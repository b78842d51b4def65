//! What a planned move costs the database.

use anyhow::{Result, ensure};
use eider_tests::harness::Cluster;
use eider_tests::scripts::run::PASSWORD;

use super::homes::{expect_chats, pin, send_chats, users_at};
use super::log_in;
use crate::statement_counts::StatementCounts;

/// Part of the statement that reads a page of owed messages.
const CATCH_UP: &str = "count(*) OVER () AS candidates";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moved_session_that_is_owed_nothing_does_not_catch_up() -> Result<()> {
    let counts = StatementCounts::start()?;
    let cluster = Cluster::start_on(counts.database.clone(), 2, "")?;
    let first = &cluster.members[0];
    let users = users_at(&cluster, 0, 2).await?;
    first.add_accounts(&users, PASSWORD).await?;
    let jid = format!("{}@localhost", users[0]);

    let mut writer = log_in(first, &users[1], PASSWORD).await?;
    send_chats(&mut writer, &jid, 0..1, "offline").await?;
    let mut reader = log_in(first, &users[0], PASSWORD).await?;
    reader.enable_sm(true, true).await?;
    reader.send(b"<presence/>").await?;
    expect_chats(&mut reader, 0..1).await?;
    ensure!(
        counts.calls(CATCH_UP)? > 0,
        "the login's catch-up is not counted"
    );
    counts.reset()?;

    for (id, home) in [(1, 1), (2, 0)] {
        // The newest row is then above the watermark, but is no debt.
        let writer_jid = format!("{}@localhost", users[1]);
        send_chats(&mut reader, &writer_jid, id..id + 1, "sent").await?;
        pin(&cluster, &jid, home).await?;
        // A live message would wait for a catch-up.
        send_chats(&mut writer, &jid, id..id + 1, "live").await?;
        expect_chats(&mut reader, id..id + 1).await?;
    }
    let pages = counts.calls(CATCH_UP)?;
    ensure!(pages == 0, "the moves have read {pages} pages");
    Ok(())
}

//! The time of `eider restore` against that of `eider backup`, for a large archive on each engine.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use eider_storage::{
    Commit, MessageKind, NewMessage, OwnerRow, Position, RowFlags, Storage, Timestamp,
};

use super::{Run, failed};
use crate::harness;
use crate::load::client::localpart;
use crate::load::report::Row;
use crate::load::server::{Engine, HOST, Kind, Plan, Server};

/// Ends the name of the row that compares the two times.
const RATIO: &str = "restore against backup";

const ACCOUNTS: u32 = 1_000;
/// Messages in one commit.
const BATCH: u32 = 1_000;

/// Fills a database, backs it up and restores it, on each engine.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let options = run.options;
    for engine in &options.engine {
        if let Err(error) = add_rows(run, *engine).await {
            failed("restore", engine.name(), &error);
        }
    }
    Ok(())
}

async fn add_rows(run: &mut Run<'_>, engine: Engine) -> Result<()> {
    let messages = run.options.backup_messages;
    let plan = Plan {
        engine,
        ..Plan::accounts(ACCOUNTS)
    };
    let mut server = Server::start(Kind::Eider, run.site, &plan).await?;
    server.stop().await?;
    let storage = server.storage(run.site, &plan).await?;
    fill(&*storage, messages).await?;
    storage.close().await;
    let (eider, directory) = (&run.site.eider, server.directory());
    if engine == Engine::Postgres {
        let postgres = run.site.postgres()?;
        postgres
            .query_number_in(Kind::Eider.name(), "VACUUM ANALYZE")
            .await?;
        postgres.query_number("CHECKPOINT").await?;
    }
    let backup = seconds(eider, directory, "backup")?;
    match engine {
        Engine::Sqlite => std::fs::remove_file(directory.join("eider.sqlite"))?,
        Engine::Postgres => drop(run.site.postgres()?.database(Kind::Eider.name()).await?),
    }
    let restore = seconds(eider, directory, "restore")?;
    std::fs::remove_file(directory.join("large.backup"))?;
    for (name, value, unit) in [
        ("backup", backup, "s"),
        ("restore", restore, "s"),
        (RATIO, restore / backup, "times"),
    ] {
        let name = format!("{messages} messages, {}: {name}", engine.name());
        run.report.add(Row::new(name, "eider").value(value, unit));
    }
    Ok(())
}

/// Runs `eider backup` or `eider restore` for a stopped server, and returns its time.
fn seconds(eider: &Path, directory: &Path, verb: &str) -> Result<f64> {
    let mut command = harness::isolated(eider);
    command
        .args(["--config", "eider.toml", verb, "large.backup"])
        .current_dir(directory);
    let began = Instant::now();
    let output = command.output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(began.elapsed().as_secs_f64())
}

/// Stores searchable messages between changing pairs of accounts, each in both archives.
async fn fill(storage: &dyn Storage, messages: u32) -> Result<()> {
    let mut accounts = Vec::new();
    for index in 0..ACCOUNTS {
        let name = localpart(index);
        let id = storage
            .account_id(HOST, &name)
            .await?
            .context("no account")?;
        accounts.push((id, format!("{name}@{HOST}")));
    }
    let mut commit = Commit::default();
    for number in 0..messages {
        let mixed = number.wrapping_mul(2_654_435_761) >> 8;
        let sender = mixed % ACCOUNTS;
        let recipient = (sender + 1 + mixed / ACCOUNTS % 10) % ACCOUNTS;
        let (from, to) = (&accounts[sender as usize], &accounts[recipient as usize]);
        for (owner, peer, outgoing) in [(from.0, &to.1, true), (to.0, &from.1, false)] {
            commit.rows.push(OwnerRow {
                owner,
                at: Timestamp(1_700_000_000_000_000 + i64::from(number)),
                message: commit.messages.len(),
                own_bytes: None,
                peer: peer.clone(),
                peer_resource: Some("phone".to_owned()),
                flags: RowFlags {
                    archived: true,
                    debt: false,
                    outgoing,
                },
                kind: MessageKind::Chat,
                acked_up_to: Position(0),
            });
        }
        let text = format!(
            "shall we meet at place{} with friend{} later today",
            mixed % 20_011,
            mixed % 1_009
        );
        let stanza = format!(
            "<message type='chat' id='m{number}' from='{}/phone' to='{}'><body>{text}</body>\
             <origin-id xmlns='urn:xmpp:sid:0' id='m{number}'/><request xmlns='urn:xmpp:receipts'/></message>",
            from.1, to.1
        );
        commit.messages.push(NewMessage {
            bytes: stanza.into(),
            text: Some(text),
        });
        if (number + 1) % BATCH == 0 || number + 1 == messages {
            storage.archive_commit(std::mem::take(&mut commit)).await?;
        }
    }
    Ok(())
}

//! Inserts archive rows directly into PostgreSQL from a separate process. Each commit is one
//! statement of binary UNNESTs, with the same number of messages as the server's commits.
//!
//! This is a baseline for the load tests: it shows what storing the messages costs without a server around it. The inserts run
//! in a child process so that their CPU time can be measured alone.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_storage::{Config, PostgresConfig};
use serde::{Deserialize, Serialize};
use sqlx::postgres::PgArguments;
use sqlx::query::Query;
use sqlx::{Connection, PgConnection, Postgres as Database};

use crate::load::process;
use crate::load::report::Row;
use crate::load::server::Site;
use crate::load::stats::per_op_us;

/// The number of accounts that send and receive the messages.
const ACCOUNTS: u64 = 100;

/// The child process's result.
#[derive(Debug, Serialize, Deserialize)]
struct Done {
    messages: u64,
    seconds: f64,
    /// The child's own CPU time per message, in microseconds.
    own_us: f64,
}

/// Runs in the child process: inserts rows for `seconds`, and prints the result. `rate` is in messages per second, or 0 for no
/// limit.
pub async fn insert(url: &str, batch: u32, seconds: u32, rate: u32) -> Result<()> {
    let mut connection = PgConnection::connect(url).await?;
    let cpu = process::cpu(std::process::id());
    let (begun, mut messages) = (Instant::now(), 0_u64);
    let limit = Duration::from_secs(seconds.into());
    while begun.elapsed() < limit {
        statement(messages, batch).execute(&mut connection).await?;
        messages += u64::from(batch);
        if rate > 0 {
            let due = Duration::from_secs_f64(messages as f64 / f64::from(rate));
            // The runtime's timer would add up to a millisecond to each wait. This process has no other task.
            std::thread::sleep(due.saturating_sub(begun.elapsed()));
        }
    }
    let own_us = per_op_us(process::cpu(std::process::id()) - cpu, messages);
    let done = Done {
        messages,
        seconds: begun.elapsed().as_secs_f64(),
        own_us,
    };
    println!("{}", serde_json::to_string(&done)?);
    Ok(())
}

/// One statement with the rows of `batch` messages. As in Eider's own, each message has a row in the sender's archive and one in
/// the recipient's. `owner` identifies the archive, `peer` the other party, and `words` is the text for searching.
fn statement<'q>(first: u64, batch: u32) -> Query<'q, Database, PgArguments> {
    let (mut owners, mut positions, mut stanzas) = (Vec::new(), Vec::new(), Vec::new());
    let (mut peers, mut resources, mut words) = (Vec::new(), Vec::new(), Vec::new());
    for n in (first..).take(batch as usize) {
        // The accounts form pairs, in which the even one writes to the odd one.
        let from = n % (ACCOUNTS / 2) * 2;
        let to = from + 1;
        for (owner, peer, resource) in [(from, to, None), (to, from, Some("load"))] {
            owners.push(owner as i64);
            positions.push(n as i64);
            peers.push(format!("u{peer}@localhost"));
            resources.push(resource);
            stanzas.push(packed_stanza(n, from, to).into_bytes());
            words.push(format!("{n:012} {WORDS}"));
        }
    }
    let query = sqlx::query(STATEMENT).bind(owners).bind(positions);
    query.bind(peers).bind(resources).bind(stanzas).bind(words)
}

/// The text of [`packed_stanza`] as words.
const WORDS: &str = "at for harbour is late meet or seven shall that the too we you";

/// Imitates the length of a stanza as the archive stores it, with two or three bytes (here dots) for each piece of markup.
fn packed_stanza(n: u64, from: u64, to: u64) -> String {
    format!(
        "..u{from}@localhost/load'..u{to}...'....m{n}'>..{n:012} \
         Shall we meet at the harbour at seven, or is that too late for you?.."
    )
}

/// Inserts into Eider's own archive table. Each parameter is an array with one element per row. The last five columns are the
/// same in all rows. `month` selects the partition, and counts from the year 0, so 24000 is January 2000, whose rows go to the
/// default partition. `at` is a time in microseconds, `flags` 1 means archived, `kind` 0 is a normal message, and
/// `unpacked_size` stands for the stanza's length before compression.
const STATEMENT: &str = "
    INSERT INTO archive (owner, pos, peer, peer_resource, own_bytes, words, month, at, flags, kind, unpacked_size)
    SELECT unnest($1::bigint[]), unnest($2::bigint[]), unnest($3::text[]), unnest($4::text[]),
        unnest($5::bytea[]), unnest($6::text[]), 24000, 1700000000000000, 1, 0, 170";

/// Runs the helper process with this batch size, and returns the scenario's baseline row.
pub async fn measure(
    site: &Site,
    scenario: &str,
    batch: f64,
    seconds: u32,
    rate: u32,
) -> Result<Row> {
    let postgres = site.postgres()?;
    let url = postgres.database("bare").await?;
    // Opening the storage creates the tables.
    drop(eider_storage::open(&Config::Postgres(PostgresConfig::new(&url))).await?);
    let whole_batch = batch.round().max(1.0);
    let arguments = [
        "insert",
        &url,
        &whole_batch.to_string(),
        &seconds.to_string(),
        &rate.to_string(),
    ]
    .map(str::to_owned);
    let before = process::cpu(postgres.pid()?);
    let output = tokio::task::spawn_blocking(move || {
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        super::helper_command(&arguments)?
            .stderr(std::process::Stdio::inherit())
            .output()
            .context("inserting bare")
    })
    .await??;
    ensure!(output.status.success(), "inserting bare: {}", output.status);
    let done: Done = serde_json::from_str(&super::first_line(output.stdout.as_slice())?)?;
    Ok(Row {
        server_us: Some(done.own_us),
        database_us: Some(per_op_us(
            process::cpu(postgres.pid()?) - before,
            done.messages,
        )),
        per_second: Some(done.messages as f64 / done.seconds),
        batch: Some(whole_batch),
        ..Row::new(scenario, "bare insert").note("the same rows, binary UNNEST, same batch size")
    })
}

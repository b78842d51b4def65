//! The database space of an archived message, the rate at which PostgreSQL commits messages, and the time of archive queries.

mod moved;
mod queries;
mod service;
mod sizes;
pub(super) mod traffic;

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result};

use self::service::Service;
use self::sizes::Database;
use self::traffic::{ACCOUNTS, Content, Traffic};
use super::{Run, failed};
use crate::load::report::Row;
use crate::load::server::Kind;
use crate::load::stats::per_op_us;

/// Ends the name of a row that compares the stored bytes with those of the other binary.
const STORED_RATIO: &str = "stored against other binary";
/// Ends the name of a row that compares the time of a query with that of the other binary.
const QUERY_RATIO: &str = "query time against other binary";

/// In the order in which they are sent.
const CONTENTS: [Content; 3] = [Content::Receipt, Content::Omemo, Content::Plain];

/// A cluster whose archives have been filled.
struct Filled {
    kind: Kind,
    service: Service,
    /// Bytes in tables and indexes per message, for each of [`CONTENTS`].
    stored: Vec<f64>,
    /// When the first OMEMO message was sent, as in XEP-0082.
    omemo_since: String,
}

/// Measures Eider, and the other binary if there is one.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    if let Err(error) = moved::measure(run).await {
        failed("space of moved messages", "eider", &error);
    }
    if let Err(error) = compare(run).await {
        failed("space", "eider", &error);
    }
    Ok(())
}

async fn compare(run: &mut Run<'_>) -> Result<()> {
    let site = run.site;
    let mut all = vec![fill(run, Kind::Eider, &site.eider).await?];
    if run.options.other.is_some() {
        let other = fill(run, Kind::Other, &site.other).await;
        all.push(other.context(Kind::Other.name())?);
    }
    if let [own, other] = &all[..] {
        for (index, content) in CONTENTS.iter().enumerate() {
            let row = Row::new(format!("{}: {STORED_RATIO}", content.name()), "eider");
            let ratio = own.stored[index] / other.stored[index];
            run.report.add(row.value(ratio, "times"));
        }
    }
    queries::measure(run, &all).await
}

/// Starts a cluster of this binary, and sends the same messages as to any other.
async fn fill(run: &mut Run<'_>, kind: Kind, binary: &Path) -> Result<Filled> {
    let (mut traffic, count) = (Traffic::new(), run.options.space_messages);
    let mut service = Service::start(run.site, binary, &traffic).await?;
    let mut database = Database::connect(&service.cluster.dsn).await?;
    service.log_in(&traffic).await?;
    service.idle(run.options.warm_up_time()).await?;
    // A new search index grows by its pending list and by the common words, which it does only once.
    service.send(&mut traffic, Content::Plain, count).await?;
    database.flush_search_indexes().await?;
    database.execute("VACUUM ANALYZE").await?;
    let (mut stored, mut omemo_since) = (Vec::new(), String::new());
    for content in CONTENTS {
        if content == Content::Omemo {
            omemo_since = database.now().await?;
        }
        stored.push(
            add_rows(
                run,
                kind,
                content,
                &mut service,
                &mut database,
                &mut traffic,
            )
            .await?,
        );
    }
    // The first change to a page after a checkpoint logs the whole page. Few of these messages share an account's pages.
    database.execute("CHECKPOINT").await?;
    let (wal, few) = (database.wal().await?, ACCOUNTS as u32 / 2);
    service.send(&mut traffic, Content::Plain, few).await?;
    let wal = (database.wal().await? - wal) as f64 / f64::from(few);
    let row = Row::new("plain: WAL just after a checkpoint", kind.name());
    run.report.add(row.value(wal, "bytes"));
    database.flush_search_indexes().await?;
    service.log_out().await?;
    Ok(Filled {
        kind,
        service,
        stored,
        omemo_since,
    })
}

/// Sends messages of one content and reports what each has cost. Returns its bytes in tables and indexes.
async fn add_rows(
    run: &mut Run<'_>,
    kind: Kind,
    content: Content,
    service: &mut Service,
    database: &mut Database,
    traffic: &mut Traffic,
) -> Result<f64> {
    let count = run.options.space_messages;
    let per_message = |bytes: i64| bytes as f64 / f64::from(count);
    let row = |name: &str| Row::new(format!("{}: {name}", content.name()), kind.name());
    let (sizes, wal) = (database.sizes().await?, database.wal().await?);
    let (commits, cpu, began) = (database.commits().await?, service.cpu(), Instant::now());
    let sent = service.send(traffic, content, count).await?;
    let seconds = began.elapsed().as_secs_f64();
    let commits = database.commits().await? - commits;
    database.flush_search_indexes().await?;
    let (cpu_after, wal) = (service.cpu(), database.wal().await? - wal);
    database.execute("VACUUM ANALYZE").await?;
    let database_us = per_op_us(cpu_after.database - cpu.database, count.into());
    let commit = Row {
        server_us: Some(per_op_us(cpu_after.server - cpu.server, count.into())),
        database_us: Some(database_us),
        per_second: Some(f64::from(count) / seconds),
        batch: Some(f64::from(count) / commits as f64),
        ..row("commits of one PostgreSQL core")
    };
    run.report.add(commit.value(1e6 / database_us, "msg/s"));
    let (mut heap, mut indexes) = (0.0, 0.0);
    for (table, after) in database.sizes().await? {
        let before = sizes.get(&table).copied().unwrap_or_default();
        let table_heap = per_message(after.heap - before.heap);
        let table_indexes = per_message(after.indexes - before.indexes);
        heap += table_heap;
        indexes += table_indexes;
        if (table_heap + table_indexes).abs() >= 1.0 {
            let note = format!("heap {table_heap:.0}, indexes {table_indexes:.0}");
            let row = row(&format!("table {table}")).note(note);
            run.report
                .add(row.value(table_heap + table_indexes, "bytes"));
        }
    }
    for (name, bytes) in [
        ("sent by the client", sent as f64 / f64::from(count)),
        ("heap", heap),
        ("indexes", indexes),
        ("stored", heap + indexes),
        ("WAL", per_message(wal)),
    ] {
        run.report.add(row(name).value(bytes, "bytes"));
    }
    Ok(heap + indexes)
}

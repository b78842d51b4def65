//! Old history moves to an archive database beside archived chat: the rate, memory, disk load on both sides, and chat's latency.
//!
//! The server's *mover* task begins when a reload adds the archive database. Chat is measured in *windows* of five seconds. The
//! old history is in January 2026, which the tables call month 24312 (2026 × 12).

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};

use super::chat::{Chat, Pace};
use super::import::{BASELINE_WINDOWS, LOGIN_TIMEOUT, spawn_eider, wait_timed, window_p99};
use super::{Run, failed};
use crate::harness::archives::{PROGRESS, UNFINISHED};
use crate::load::client::Features;
use crate::load::postgres::Postgres;
use crate::load::process;
use crate::load::report::Row;
use crate::load::server::{Archive, Engine, Kind, Plan, Server};

/// Ends the name of the row that compares the server's peak memory with that for a tenth of the rows.
const MEMORY_RATIO: &str = "peak memory against a tenth of the rows";
/// Ends the name of the row that compares the p99 of chat during the move with that before it. Each is a median of windows.
const LATENCY_RATIO: &str = "p99 during the move against before";

const ROWS_PER_ACCOUNT: u32 = 1_000;
/// The names of the two databases.
const MAIN: &str = "eider";
const ARCHIVE: &str = "archive";
const TABLE_BYTES: &str =
    "SELECT sum(pg_total_relation_size(relid))::bigint FROM pg_stat_user_tables";
/// The scenario fails after this many windows without progress.
const STALLED_WINDOWS: usize = 36;

/// Moves a tenth of the rows, and then all of them on a new server, and with the other binary if there is one.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    if let Err(error) = both_sizes(run).await {
        failed("moving to an archive database", "eider", &error);
    }
    Ok(())
}

async fn both_sizes(run: &mut Run<'_>) -> Result<()> {
    let rows = run.options.moved_rows;
    let tenth = one_size(run, Kind::Eider, rows / 10).await?;
    let memory = one_size(run, Kind::Eider, rows).await?;
    report(
        run,
        Kind::Eider,
        rows,
        MEMORY_RATIO,
        memory / tenth,
        "times",
    );
    if run.options.other.is_some() {
        one_size(run, Kind::Other, rows).await?;
    }
    Ok(())
}

fn report(run: &mut Run<'_>, kind: Kind, rows: u32, name: &str, value: f64, unit: &'static str) {
    let name = format!("moving {rows} rows: {name}");
    run.report
        .add(Row::new(name, kind.name()).value(value, unit));
}

/// Returns the server's peak memory during the move.
async fn one_size(run: &mut Run<'_>, kind: Kind, rows: u32) -> Result<f64> {
    let (site, options) = (run.site, run.options);
    let plan = Plan {
        engine: Engine::Postgres,
        archive: Archive::On,
        ..Plan::accounts((rows / ROWS_PER_ACCOUNT).max(2 * options.pairs))
    };
    let (main, archive) = (site.postgres()?, Postgres::start(&site.directory).await?);
    let url = archive.database(ARCHIVE).await?;
    let mut server = Server::start(kind, site, &plan).await?;
    let rows_each = rows / plan.accounts;
    ensure!(rows_each > 1, "{rows} rows are too few for so many pairs");
    fill(main, rows_each).await?;

    let clients = server.clients();
    let connections = clients.login_all(0..2 * options.pairs, 8, Features::ALL, LOGIN_TIMEOUT);
    let pace = Pace::Rate(*options.rate.first().context("no rate")?);
    let mut chat = Chat::begin(&clients, connections.await?, pace)?;
    sleep(options.warm_up_time()).await;
    let (baseline, mut before) = (WriteTotals::read(main).await?, Vec::new());
    for _ in 0..BASELINE_WINDOWS {
        before.push(window_p99(&mut chat, &mut server).await?);
    }
    let archive_start = WriteTotals::read(&archive).await?;
    let move_start = WriteTotals::read(main).await?;

    let pid = server.pid().context("the server has exited")?;
    process::reset_peak(pid)?;
    let (resident, began) = (server.resident_kib() as f64, Instant::now());
    let processes = [pid, main.pid()?, archive.pid()?];
    let cpu_before = processes.map(process::cpu);
    add_archive_database(run, &server, &url).await?;
    let during = chat_until_moved(main, &mut chat, &mut server).await?;
    let seconds = began.elapsed().as_secs_f64();
    let cpu = processes.map(process::cpu);
    let peak = process::peak_kib(pid).context("the server has exited")?;
    drop(chat);
    let chat_seconds = move_start.at.elapsed().as_secs_f64();
    let moved = count_moved(main, &archive, plan.accounts, rows_each).await?;

    let mut add =
        |name: &str, value: f64, unit: &'static str| report(run, kind, rows, name, value, unit);
    add("rate", moved / seconds, "rows/s");
    let names = ["server", "main database", "archive database"];
    for (index, name) in names.iter().enumerate() {
        let micros = (cpu[index] - cpu_before[index]).as_micros() as f64;
        add(
            &format!("{name}'s CPU time, with chat"),
            micros / moved,
            "µs/row",
        );
    }
    add("memory before", resident / 1024.0, "MiB");
    add("peak memory", peak / 1024.0, "MiB");
    add_latencies(&mut add, before, during);

    // Autovacuum would do this later, so it is part of the cost.
    main.query_number_in(MAIN, "VACUUM archive_2026_01").await?;
    archive.query_number_in(ARCHIVE, "VACUUM").await?;
    let end = WriteTotals::read(main).await?;
    let archive_end = WriteTotals::read(&archive).await?;
    // The chat's own writes are estimated from the baseline windows, and subtracted.
    let chat_share = chat_seconds / (move_start.at - baseline.at).as_secs_f64();
    for (index, kind) in ["WAL", "table writes"].into_iter().enumerate() {
        let of_chat = (move_start.bytes[index] - baseline.bytes[index]) * chat_share;
        let bytes = end.bytes[index] - move_start.bytes[index] - of_chat;
        add(&format!("main database's {kind}"), bytes / moved, "B/row");
        let bytes = archive_end.bytes[index] - archive_start.bytes[index];
        let name = format!("archive database's {kind}");
        add(&name, bytes / moved, "B/row");
    }
    let size = archive.query_number_in(ARCHIVE, TABLE_BYTES).await? as f64;
    add("archive database's size", size / moved, "B/row");
    Ok(peak)
}

fn add_latencies(
    add: &mut impl FnMut(&str, f64, &'static str),
    before: Vec<f64>,
    during: Vec<f64>,
) {
    let [before, during] = [("before", before), ("during", during)].map(|(name, mut all)| {
        all.sort_by(f64::total_cmp);
        add(&format!("p99 {name}"), all[all.len() / 2], "ms");
        add(&format!("highest p99 {name}"), all[all.len() - 1], "ms");
        all[all.len() / 2]
    });
    add(LATENCY_RATIO, during / before, "times");
}

/// Gives each account delivered messages from January 2026. Every round of messages has its own order of accounts, so that an
/// account's rows are scattered as on a real service, and the mover gains nothing from reading neighbours.
async fn fill(main: &Postgres, rows_each: u32) -> Result<()> {
    // A span records the range of an archive's positions in one past month, for one peer or for all (''). The server computes
    // spans when it closes a month. Wait until it has closed the past months, or it would do that work beside the chat.
    let began = Instant::now();
    let closed = "SELECT closed_below::bigint FROM archive_months";
    while main.query_number_in(MAIN, closed).await? == 0 {
        ensure!(began.elapsed() < LOGIN_TIMEOUT, "past months stay open");
        sleep(Duration::from_millis(100)).await;
    }
    // Fill the month's partition, record its spans, give each archive an empty first row in the search index, and mark all
    // messages as acknowledged.
    let sql = format!(
        "CREATE TABLE archive_2026_01 PARTITION OF archive FOR VALUES FROM (24312) TO (24313);
         ALTER TABLE archive_2026_01 DISABLE TRIGGER USER;
         INSERT INTO archive_2026_01 (owner, pos, month, at, flags, kind, peer, own_bytes, words)
         SELECT owner, n, 24312, 1767225600000000 + n, 1, 1, peer, stanza::bytea, text
         FROM (SELECT n, 'friend' || n % 10 || '@localhost' AS peer, 'at meet place' || n || ' shall today we' AS text
         FROM generate_series(1, {rows_each}) n) m,
         format('<message xmlns=\"jabber:client\" from=\"%s\" id=\"%s\"><body>%s</body></message>',
         peer, repeat(md5(n::text), 3), text) stanza,
         LATERAL (SELECT owner FROM archive_owner ORDER BY hashint8extended(owner, n)) o;
         ALTER TABLE archive_2026_01 ENABLE TRIGGER USER;
         INSERT INTO archive_span SELECT owner, 1, {rows_each}, 1767225600000000, 24312, peer FROM archive_owner,
         (SELECT 'friend' || n || '@localhost' FROM generate_series(0, 9) n UNION SELECT '') p (peer);
         INSERT INTO archive_words SELECT owner, -1, 0, '' FROM archive_owner;
         UPDATE archive_owner SET acked_up_to = {rows_each}"
    );
    // Statistics of the tables that are still empty would give them sequential scans until the next autovacuum.
    let vacuum = "VACUUM (FREEZE, ANALYZE) archive_2026_01, archive_span, archive_owner";
    for statement in [sql.as_str(), vacuum, "CHECKPOINT"] {
        main.query_number_in(MAIN, statement).await?;
    }
    Ok(())
}

async fn add_archive_database(run: &Run<'_>, server: &Server, url: &str) -> Result<()> {
    // The file ends with the section `storage`.
    let file = server.directory().join("eider.toml");
    let more = format!("move_grace_hours = 0\n[[storage.archives]]\nname = 'one'\ndsn = '{url}'\n");
    std::fs::write(&file, std::fs::read_to_string(&file)? + &more)?;
    wait_timed(spawn_eider(run, server, &["reload"])?)
        .await
        .map(drop)
}

/// Returns the p99 of each window.
async fn chat_until_moved(
    main: &Postgres,
    chat: &mut Chat,
    server: &mut Server,
) -> Result<Vec<f64>> {
    // This yields -1 when all moves have finished, and until then a number that grows with each step of a move.
    let sql = format!("SELECT CASE WHEN {UNFINISHED} = 0 THEN -1 ELSE {PROGRESS} END::bigint");
    let (mut windows, mut progress, mut last_progress_window) = (Vec::new(), 0, 0);
    while progress >= 0 {
        windows.push(window_p99(chat, server).await?);
        let now = main.query_number_in(MAIN, &sql).await?;
        if now != progress {
            (progress, last_progress_window) = (now, windows.len());
        }
        let is_moving = windows.len() - last_progress_window < STALLED_WINDOWS;
        ensure!(is_moving, "the mover has stalled");
    }
    Ok(windows)
}

/// Fails unless each row is in one database, and at most each account's newest one has stayed.
async fn count_moved(
    main: &Postgres,
    archive: &Postgres,
    accounts: u32,
    rows_each: u32,
) -> Result<f64> {
    let count = "SELECT count(*) FROM archive WHERE month = 24312";
    let stayed = main.query_number_in(MAIN, count).await?;
    let has_blocks = "SELECT count(to_regclass('archive_block'))";
    let count = match archive.query_number_in(ARCHIVE, has_blocks).await? {
        0 => count,
        _ => "SELECT sum(row_count) FROM archive_block",
    };
    let moved = archive.query_number_in(ARCHIVE, count).await?;
    let all = i64::from(accounts) * i64::from(rows_each);
    ensure!(
        stayed <= i64::from(accounts) && moved + stayed == all,
        "of {all} rows, {moved} have moved and {stayed} have stayed"
    );
    Ok(moved as f64)
}

/// The totals of a PostgreSQL server.
struct WriteTotals {
    at: Instant,
    /// The bytes of WAL, and those written to the files of tables and indexes. The kernel may merge some of the latter.
    bytes: [f64; 2],
}

impl WriteTotals {
    /// Reads them after a checkpoint, so that they include all changed pages.
    async fn read(server: &Postgres) -> Result<Self> {
        server.query_number("CHECKPOINT").await?;
        // Statistics are published with a delay.
        sleep(Duration::from_secs(1)).await;
        let version = "SELECT current_setting('server_version_num')::bigint";
        let pages = if server.query_number(version).await? < 160_000 {
            "SELECT buffers_checkpoint + buffers_clean + buffers_backend FROM pg_stat_bgwriter"
        } else {
            "SELECT (sum(writes) + sum(extends))::bigint FROM pg_stat_io WHERE object = 'relation'"
        };
        let wal = "SELECT (pg_current_wal_lsn() - '0/0')::bigint";
        let bytes = [
            server.query_number(wal).await?,
            8192 * server.query_number(pages).await?,
        ];
        Ok(Self {
            at: Instant::now(),
            bytes: bytes.map(|bytes| bytes as f64),
        })
    }
}

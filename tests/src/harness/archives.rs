//! Archive databases for a server or a cluster, and old history to move there.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::postgres::Postgres;

/// A wait fails after this long without progress.
const STALLED: Duration = Duration::from_secs(180);

/// A PostgreSQL server with the archive databases `a0`, `a1` and so on.
pub struct Archives {
    /// It is separate from the main database's, so that it can fail alone.
    pub server: Postgres,
    /// The name and URL of each database.
    pub urls: Vec<(String, String)>,
}

impl Archives {
    /// Starts the server without databases.
    pub fn start(settings: &[&str]) -> Result<Self> {
        Ok(Self {
            server: Postgres::start(settings)?,
            urls: Vec::new(),
        })
    }

    /// Adds databases, and returns the configuration of all. Moves have no grace time.
    pub fn add(&mut self, count: usize) -> Result<String> {
        for _ in 0..count {
            let name = format!("a{}", self.urls.len());
            let url = self.server.database(&name)?;
            self.urls.push((name, url));
        }
        let mut config = "[storage]\nmove_grace_hours = 0\n".to_owned();
        for (name, url) in &self.urls {
            config += &format!("[[storage.archives]]\nname = '{name}'\ndsn = '{url}'\n");
        }
        Ok(config)
    }
}

/// SQL that gives each owner delivered messages from January 2026, at the positions 1 to `rows`. Owners' rows are interleaved.
///
/// The month is 24312 (2026 × 12), and begins at 1767225600000000 µs. The statements, in order:
/// 1. Create the month's partition, and fill it with its triggers disabled.
/// 2. Record each owner's range of positions in that month, for all peers (`""`) and for the one sender.
/// 3. Give each owner an empty first row in the search index.
/// 4. Mark all messages as acknowledged.
pub fn old_history(rows: u32) -> String {
    format!(
        "CREATE TABLE archive_2026_01 PARTITION OF archive FOR VALUES FROM (24312) TO (24313);
         ALTER TABLE archive_2026_01 DISABLE TRIGGER USER;
         INSERT INTO archive (owner, pos, month, at, flags, kind, peer, own_bytes, unpacked_size, words)
         SELECT unnest(owners), n, 24312, 1767225600000000 + n, 1, 1, 'old@localhost', stanza::bytea, length(stanza), 'old ' || n
         FROM (SELECT array_agg(owner) AS owners FROM archive_owner) o, generate_series(1, {rows}) n, format(
         '<message xmlns=\"jabber:client\" type=\"chat\" from=\"old@localhost/a\" id=\"%s\"><body>old %s</body></message>',
         repeat(md5(n::text), 4), n) stanza;
         ALTER TABLE archive_2026_01 ENABLE TRIGGER USER;
         INSERT INTO archive_span SELECT owner, 1, {rows}, 1767225600000000, 24312, unnest('{{\"\",old@localhost}}'::text[])
         FROM archive_owner ON CONFLICT DO NOTHING;
         INSERT INTO archive_words SELECT owner, -1, 0, '' FROM archive_owner;
         UPDATE archive_owner SET acked_up_to = {rows}; ANALYZE archive_2026_01"
    )
}

/// SQL for the number of moves and deletions that are not finished, including those of owners without a placement.
///
/// It adds up scheduled placements, pending deletions, databases to revisit, and old history that has no placement yet.
pub const UNFINISHED: &str = "(SELECT count(*) FROM archive_placement WHERE due_at IS NOT NULL)
    + (SELECT count(*) FROM archive_discard WHERE NOT is_done) + (SELECT count(revisit_after) FROM archive_database)
    + (SELECT count(*) FROM archive_span WHERE month = 24312 AND owner NOT IN (SELECT owner FROM archive_placement))";
/// SQL for a number that increases with each step of a move.
pub const PROGRESS: &str = "(SELECT coalesce(sum(version), 0) FROM archive_placement)";

/// Waits until an SQL condition holds in the main database. Fails if the mover stalls.
pub async fn until(main: &Postgres, database: &str, condition: &str) -> Result<()> {
    let (mut last, mut changed) = (String::new(), Instant::now());
    loop {
        let now = tokio::task::block_in_place(|| {
            main.sql(database, &format!("SELECT {condition}, {PROGRESS}"))
        })?;
        if now.starts_with('t') {
            return Ok(());
        }
        if now != last {
            (last, changed) = (now, Instant::now());
        }
        ensure!(
            changed.elapsed() < STALLED,
            "the mover has stalled before {condition}"
        );
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

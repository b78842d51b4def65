//! A fixture of two storages, the *twins*, which get the same changes: PostgreSQL with archive databases, and an SQLite file.
//! SQLite moves nothing, so it shows what each read must return. The twins are compared by their *transcripts*, which are the
//! results of a fixed series of reads.
//!
//! Each owner's positions start at 1.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use eider_storage::{
    AccountId, ArchiveDatabases, ArchiveFilter, ArchiveFormat, ArchiveMover, ArchiveRetention,
    Cause, Commit, Config, Direction, PageRequest, Position, PostgresConfig, SqliteConfig, Storage,
    Synchronous, Timestamp,
};

use crate::conformance::{
    ARCHIVED, ARCHIVED_DEBT, NOW, account, at_second, message, row, store_tombstone,
};
use crate::server::Postgres;

/// The number of rows of each owner, spread evenly over `MONTHS`. The last owner has an undelivered message at position 10.
const ROWS: [i64; 3] = [700, 35, 35];
const MONTHS: i64 = 7;

pub fn days_ago(days: i64) -> Timestamp {
    at_second(-days * 86_400)
}

pub fn page(direction: Direction, limit: u32) -> PageRequest {
    PageRequest {
        direction,
        anchor: None,
        limit,
        bytes_max: u64::MAX,
        count_max: 0,
    }
}

/// Creates the tables of the configured databases in the uncompressed format of earlier releases.
pub async fn create_row_tables(databases: &ArchiveDatabases) {
    let mut mover = ArchiveMover::new(databases);
    mover.format = ArchiveFormat::Rows;
    let step = mover.step(Timestamp(0), Duration::ZERO).await.unwrap();
    assert_eq!(step.failure, None);
}

/// One of the two storages, with the ids of its three accounts.
pub struct Side {
    pub storage: Arc<dyn Storage>,
    pub owners: Vec<AccountId>,
}

impl Side {
    /// Creates the accounts and their history. Months alternate between compact rows, which contain their stanza, and rows that
    /// refer to a shared message.
    pub async fn filled(config: &Config) -> Side {
        let storage = eider_storage::open(config).await.unwrap();
        let mut owners = Vec::new();
        for name in ["busy", "quiet", "absent"] {
            owners.push(account(&storage, name).await);
        }
        for month in 0..MONTHS {
            let time = days_ago(31 * (MONTHS - 1 - month));
            storage.prepare_ahead(time).await.unwrap();
            let mut commit = Commit {
                is_compact: month % 2 == 0,
                ..Commit::default()
            };
            for n in 0..ROWS[0] / MONTHS {
                commit.messages.push(message(&format!(
                    "hello word{} 東京都 {}",
                    n % 4,
                    "x".repeat(400)
                )));
                for index in (0..ROWS.len()).filter(|index| n < ROWS[*index] / MONTHS) {
                    // The last owner has five rows a month, so this is its position 10. A delivery debt marks it as undelivered.
                    let flags = if (index, month, n) == (2, 1, 4) {
                        ARCHIVED_DEBT
                    } else {
                        ARCHIVED
                    };
                    // Half of the messages are with `peer0`. The others are with a peer who is numbered after the month.
                    let peer = format!("peer{}@example.org", n % 2 * month);
                    commit.rows.push(row(
                        owners[index],
                        n as usize,
                        &peer,
                        flags,
                        Timestamp(time.0 + n),
                    ));
                }
            }
            storage.archive_commit(commit).await.unwrap();
        }
        Side { storage, owners }
    }

    /// Pages through the archives with each kind of filter, and returns the results as lines of text.
    pub async fn transcript(&self) -> Vec<String> {
        // The filters select everything, one peer, a period that begins and ends in the middle of a month's rows, two text
        // searches, and single positions. Positions 600 and 601 of the first owner are on either side of the boundary that
        // `move_old_rows` leaves. The two small archives get only the first three filters.
        let mut filters: [ArchiveFilter; 6] = Default::default();
        filters[1].with = Some(("peer0@example.org".into(), Some("phone".into())));
        (filters[2].start, filters[2].end) = (
            Some(Timestamp(days_ago(124).0 + 2)),
            Some(Timestamp(NOW.0 + 2)),
        );
        filters[3].text = Some("hello word1".into());
        (filters[4].text, filters[4].after) = (Some("京都 word2".into()), Some(Position(20)));
        let ids = [700, 2, 33, 600, 601].map(Position);
        filters[5].ids = Some(ids.to_vec());
        let (s, mut transcript) = (&self.storage, Vec::new());
        for &owner in &self.owners {
            for filter in &filters[..if owner == self.owners[0] { 6 } else { 3 }] {
                // The forward pages are also limited by size, and request a count of the matching rows.
                let counted = PageRequest {
                    count_max: 400,
                    bytes_max: 110_000,
                    ..page(Direction::Forward, 300)
                };
                for mut request in [counted, page(Direction::Backward, 160)] {
                    loop {
                        let mut found = s.archive_query(owner, filter, &request).await.unwrap();
                        if request.direction == Direction::Backward {
                            found.rows.reverse();
                        }
                        for row in &found.rows {
                            let head = (row.pos, row.at, row.flags, &row.peer, &row.peer_resource);
                            transcript.push(format!(
                                "{head:?} {}",
                                std::str::from_utf8(&row.bytes).unwrap()
                            ));
                        }
                        transcript.push(format!(
                            "{filter:?} {request:?}: {} {:?}",
                            found.complete, found.count
                        ));
                        request.anchor = found.rows.last().map(|row| row.pos);
                        if found.complete {
                            break;
                        }
                    }
                }
            }
            transcript.push(format!("{:?}", s.archive_exists(owner, &ids).await));
            transcript.push(format!("{:?}", s.archive_metadata(owner).await));
            transcript.push(format!("{:?}", s.archive_peers(owner, "", 5).await));
            transcript.push(format!(
                "{:?}",
                s.archive_debts(owner, Position(0), 9, 9_999)
                    .await
                    .unwrap()
                    .rows
            ));
        }
        transcript
    }
}

pub struct Twins {
    pub server: Postgres,
    pub postgres: Side,
    pub sqlite: Side,
    pub directory: PathBuf,
}

impl Twins {
    pub async fn start() -> Twins {
        let server = Postgres::start(&["fsync=off"]).unwrap();
        let directory = std::env::temp_dir().join(format!(
            "eider-twins-{}-{}",
            std::process::id(),
            server.port
        ));
        std::fs::create_dir_all(&directory).unwrap();
        let mut config = PostgresConfig::new(server.database("main").unwrap());
        config.deadline = crate::waiting::TIMEOUT;
        let mut file = SqliteConfig::new(directory.join("model"));
        (file.synchronous, file.deadline) = (Synchronous::Off, config.deadline);
        let (postgres, sqlite) = (
            Side::filled(&Config::Postgres(config)).await,
            Side::filled(&Config::Sqlite(file)).await,
        );
        Twins {
            server,
            postgres,
            sqlite,
            directory,
        }
    }

    pub fn databases(&self) -> &ArchiveDatabases {
        self.postgres.storage.archive_databases().unwrap()
    }

    /// Configures the archive databases. Each pair is a name in the configuration and a PostgreSQL database, which is created if
    /// necessary.
    pub fn configure(&self, all: &[(&str, &str)]) {
        let mut archives = Vec::new();
        for (name, database) in all {
            if self.count(
                "postgres",
                &format!("pg_database WHERE datname = '{database}'"),
            ) == 0
            {
                self.server.database(database).unwrap();
            }
            archives.push((name.to_string(), self.server.url(database)));
        }
        self.databases().configure(&archives).unwrap();
    }

    /// Configures only this database, and gives it the row format.
    pub async fn create_with_rows(&self, name: &str) {
        self.configure(&[(name, name)]);
        create_row_tables(self.databases()).await;
    }

    /// The number of archive rows in a database of either format.
    pub fn rows_in(&self, database: &str) -> i64 {
        match self.count(database, "pg_tables WHERE tablename = 'archive_block'") {
            0 => self.count(database, "archive"),
            _ => self.count(database, "archive_block, generate_series(1, row_count)"),
        }
    }

    /// Counts rows in a database. `rows` is the SQL that follows `FROM`.
    pub fn count(&self, database: &str, rows: &str) -> i64 {
        self.server
            .sql(database, &format!("SELECT count(*) FROM {rows}"))
            .unwrap()
            .parse()
            .unwrap()
    }

    pub fn clone_database(&self, from: &str, to: &str) {
        let dump = self.directory.join(to);
        self.server.dump(from, &dump).unwrap();
        self.server.database(to).unwrap();
        self.server
            .load(to, std::fs::File::open(dump).unwrap())
            .unwrap();
    }

    pub async fn compare(&self, side: &Side) {
        let (found, expected) = (side.transcript().await, self.sqlite.transcript().await);
        for (found, expected) in found.iter().zip(&expected) {
            assert_eq!(found, expected);
        }
        assert_eq!(found.len(), expected.len());
    }

    pub async fn assert_reads_agree(&self) {
        self.compare(&self.postgres).await;
    }

    /// Runs a new mover for at most `steps`, on rows older than `days`.
    pub async fn run_mover(&self, days: i64, grace: Duration, steps: usize) {
        // `due_at` is the time at which the mover next works on an owner, for example after a grace time or a failure. Setting it
        // to 0 skips those waits.
        self.server
            .sql(
                "main",
                "UPDATE archive_placement SET due_at = 0 WHERE due_at > 0",
            )
            .unwrap();
        let mut mover = ArchiveMover::new(self.databases());
        for _ in 0..steps {
            let step = mover.step(days_ago(days), grace).await.unwrap();
            assert_eq!(step.failure, None);
            if !step.more {
                break;
            }
        }
    }

    /// Moves everything but the last month.
    pub async fn move_old_rows(&self) {
        self.run_mover(10, Duration::ZERO, 100).await;
    }

    /// Replaces a message with a tombstone on both sides. `owner` is an index into `Side::owners`.
    pub async fn retract(&self, owner: usize, pos: i64) {
        for side in [&self.postgres, &self.sqlite] {
            store_tombstone(&side.storage, side.owners[owner], pos).await;
        }
    }

    /// Applies retention limits to one owner on both sides, in batches of 90 rows until nothing more exceeds them.
    pub async fn expire(&self, owner: usize, not_before: Option<Timestamp>, rows_max: Option<u64>) {
        let keep = ArchiveRetention {
            not_before,
            rows_max,
        };
        for Side { storage, owners } in [&self.postgres, &self.sqlite] {
            for due in storage.archive_due(&[(owners[owner], keep)]).await.unwrap() {
                while storage
                    .archive_retain(due, keep, 90, Cause::Request)
                    .await
                    .unwrap()
                    .more
                {}
            }
        }
    }
}

impl Drop for Twins {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

//! `--archives`: old history moves between archive databases while the mover, a member and those databases are killed.
//!
//! Archive databases (`a0` to `a3`) are additional PostgreSQL databases for old messages. The mover runs on the keeper. The old
//! messages must read the same throughout.
//!
//! `UNFINISHED` and `PROGRESS` are SQL expressions: the number of unfinished moves, and a number that each step increases.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use eider_storage::{
    AccountId, ArchiveFilter, Config, Direction, PageRequest, Position, PostgresConfig,
    SqliteConfig, Storage,
};
use tokio::task::block_in_place;

use super::crowd::Crowd;
use crate::harness::Cluster;
use crate::harness::archives::{self, Archives, PROGRESS, UNFINISHED};

/// The accounts' old messages, and the databases that they move to.
pub struct History {
    archives: Archives,
    /// The number of old messages per account.
    rows: u32,
    /// The name of the main database.
    main: String,
    /// The [`digest`] of the old messages before the first move.
    expected: u64,
}

/// Opens the cluster's database with its archive databases, if it has any.
pub async fn open(cluster: &Cluster, history: Option<&History>) -> Result<Arc<dyn Storage>> {
    let mut config = PostgresConfig::new(&cluster.dsn);
    config.archives = history
        .map(|history| history.archives.urls.clone())
        .unwrap_or_default();
    Ok(eider_storage::open(&Config::Postgres(config)).await?)
}

/// A digest of every account's old messages. It closes the storage.
async fn digest(storage: Arc<dyn Storage>, rows: u32) -> Result<u64> {
    let mut digest = DefaultHasher::new();
    let old = ArchiveFilter {
        before: Some(Position(i64::from(rows) + 1)),
        ..ArchiveFilter::default()
    };
    for owner in storage.account_ids(AccountId(0), u32::MAX).await? {
        let mut request = PageRequest {
            direction: Direction::Forward,
            anchor: None,
            limit: 700,
            bytes_max: u64::MAX,
            count_max: 0,
        };
        loop {
            let page = storage.archive_query(owner, &old, &request).await?;
            for row in &page.rows {
                (owner, row.pos, row.at, &row.peer, &row.bytes).hash(&mut digest);
                request.anchor = Some(row.pos);
            }
            if page.complete {
                break;
            }
        }
    }
    storage.close().await;
    Ok(digest.finish())
}

impl History {
    /// Gives each account `rows` old messages, if that is set.
    pub async fn start(cluster: &Cluster, rows: Option<u32>) -> Result<Option<History>> {
        let Some(rows) = rows else { return Ok(None) };
        let main = cluster
            .dsn
            .rsplit('/')
            .next()
            .context("no database")?
            .to_owned();
        cluster.database.sql(&main, &archives::old_history(rows))?;
        let expected = digest(open(cluster, None).await?, rows).await?;
        let archives = Archives::start(&["fsync=off"])?;
        Ok(Some(History {
            archives,
            rows,
            main,
            expected,
        }))
    }

    /// Fills three databases, adds a fourth, drains the first, and restores a backup. Returns the number of kills.
    pub async fn move_under_kills(&mut self, cluster: &Cluster, crowd: &Crowd) -> Result<u32> {
        self.add(cluster, 3).await?;
        let mut kills = self.kill_while_moving(cluster, crowd).await?;
        self.add(cluster, 1).await?;
        block_in_place(|| cluster.members[0].json_rows(&["archive-db", "drain", "a0"]))?;
        kills += self.kill_while_moving(cluster, crowd).await?;
        let is_empty = |name| {
            self.archives
                .server
                .sql(name, "SELECT count(*) = 0 FROM archive_block")
        };
        ensure!(
            is_empty("a0")? == "t" && is_empty("a3")? == "f",
            "the first database did not move to the fourth"
        );

        let directory = &cluster.members[0].directory;
        let (backup, file) = (
            directory.join("backup"),
            Config::Sqlite(SqliteConfig::new(directory.join("restored"))),
        );
        open(cluster, Some(self))
            .await?
            .backup(&backup, &|_, _| {})
            .await?;
        eider_storage::restore(&backup, &file, &|_, _| {}).await?;
        let restored = digest(eider_storage::open(&file).await?, self.rows).await?;
        ensure!(restored == self.expected, "the restored history differs");
        Ok(kills)
    }

    async fn add(&mut self, cluster: &Cluster, count: usize) -> Result<()> {
        let config = self.archives.add(count)?;
        for member in &cluster.members {
            member.change_config(&config)?;
            member.command(&["reload".to_owned()], "").await?;
        }
        Ok(())
    }

    async fn kill_while_moving(&mut self, cluster: &Cluster, crowd: &Crowd) -> Result<u32> {
        let (database, finished) = (&cluster.database, format!("{UNFINISHED} = 0"));
        let victims = ["the archive databases", "the mover", "another member"];
        for victim in victims {
            let before = database.sql(&self.main, &format!("SELECT {PROGRESS}"))?;
            archives::until(
                database,
                &self.main,
                &format!("{PROGRESS} > {before} OR {finished}"),
            )
            .await?;
            let keeper = block_in_place(|| cluster.await_keeper())?;
            let left = database.sql(&self.main, &format!("SELECT {UNFINISHED}"))?;
            println!("    killing {victim} with {left} moves unfinished");
            crowd.note_event(&format!("killing {victim}"));
            if victim == victims[0] {
                self.archives.server.kill();
                crowd.wait_for_answers().await?;
                block_in_place(|| self.archives.server.run())?;
                continue;
            }
            let member = if victim == victims[1] {
                keeper
            } else {
                cluster.other_than(keeper)
            };
            cluster.members[member].kill();
            self.check(cluster).await?;
            block_in_place(|| cluster.run(&[member]))?;
            block_in_place(|| cluster.wait_until_fault_tolerant())?;
        }
        archives::until(database, &self.main, &finished).await?;
        self.check(cluster).await?;
        Ok(victims.len() as u32)
    }

    async fn check(&self, cluster: &Cluster) -> Result<()> {
        let found = digest(open(cluster, Some(self)).await?, self.rows).await?;
        ensure!(found == self.expected, "the old history has changed");
        Ok(())
    }
}

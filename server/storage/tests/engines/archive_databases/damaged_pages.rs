//! One page of each kind of database becomes zeros or noise. The damage must be reported, and no incomplete backup may succeed.
//!
//! `SEEDS=n FIRST=k tests/run cargo damaged_pages` runs n seeds.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use eider_storage::{
    ArchiveMover, Config, Error, PostgresConfig, SqliteConfig, Synchronous, TableCount,
};

use super::restores::{Random, env_number};
use super::twins::{Side, Twins, days_ago};
use crate::sqlite::Directory;
use crate::waiting::TIMEOUT;

const SQLITE_PAGE_BYTES: usize = 4096;
const POSTGRES_PAGE_BYTES: usize = 8192;
/// More archive rows than one page of SQLite holds or refers to.
const PAGE_ROWS_MAX: u64 = 150;

fn seeds() -> Range<u64> {
    let is_long = env_number("EIDER_TESTS_LONG") == Some(1);
    let first = env_number("FIRST").unwrap_or(1);
    first..first + env_number("SEEDS").unwrap_or(if is_long { 10 } else { 1 })
}

/// Odd seeds give zeros, and even ones noise.
fn bad_page(seed: u64, bytes: usize) -> Vec<u8> {
    let mut random = Random(seed);
    let limit = if seed.is_multiple_of(2) { 256 } else { 1 };
    (0..bytes).map(|_| random.below(limit) as u8).collect()
}

/// Overwrites a page, which is counted from 0, and returns its former content.
fn replace_page(path: &Path, page: usize, content: &[u8]) -> Vec<u8> {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let mut former = vec![0; content.len()];
    let offset = (page * content.len()) as u64;
    file.read_exact_at(&mut former, offset).unwrap();
    file.write_all_at(content, offset).unwrap();
    former
}

fn rows(counts: &[TableCount], table: &str) -> u64 {
    counts.iter().find(|one| one.table == table).unwrap().rows
}

fn sqlite(path: &Path) -> Config {
    let mut config = SqliteConfig::new(path);
    (config.synchronous, config.deadline) = (Synchronous::Off, TIMEOUT);
    Config::Sqlite(config)
}

/// Checks the backup and the report of a damaged file, and then follows the manual. Returns the restored database's counts.
async fn report_and_salvage(directory: &Directory, intact: &[TableCount]) -> Vec<TableCount> {
    let path = directory.file("eider.db");
    let salvaged = directory.file("salvaged");
    let config = sqlite(&path);
    match eider_storage::open(&config).await {
        Err(error) => assert!(matches!(error, Error::Corrupt(_)), "{error}"),
        Ok(storage) => {
            let backup = storage.backup(&directory.file("backup"), &|_, _| {}).await;
            storage.close().await;
            if let Ok(counts) = backup {
                // The page was unused.
                assert_eq!(counts, intact);
            } else {
                let storage = eider_storage::open(&config).await.unwrap();
                assert!(storage.damage().await.unwrap().is_some(), "{backup:?}");
                assert!(storage.verify(&|_, _| {}).await.is_err());
                storage.close().await;
            }
        }
    }

    eider_storage::salvage(&path, &salvaged).await.unwrap();
    for suffix in ["", "-wal", "-shm"] {
        let _ = std::fs::remove_file(directory.file(&format!("eider.db{suffix}")));
    }
    eider_storage::restore(&salvaged, &config, &|_, _| {})
        .await
        .unwrap();
    let storage = eider_storage::open(&config).await.unwrap();
    assert_eq!(storage.damage().await, Ok(None));
    let counts = storage.verify(&|_, _| {}).await.unwrap();
    storage.close().await;
    counts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_sqlite() {
    let home = Directory::new();
    let original = home.file("eider.db");
    let side = Side::filled(&sqlite(&original)).await;
    let intact = side.storage.verify(&|_, _| {}).await.unwrap();
    side.storage.close().await;
    let pages = original.metadata().unwrap().len() as usize / SQLITE_PAGE_BYTES;
    let root = "SELECT rootpage - 1 FROM sqlite_schema WHERE name = 'message'";
    let root: u32 = rusqlite::Connection::open(&original)
        .and_then(|file| file.query_row(root, [], |row| row.get(0)))
        .unwrap();

    for seed in seeds() {
        let mut random = Random(seed);
        // The first two are inner pages without rows: those of the schema and of the messages.
        let chosen = [0, root as usize, random.below(pages), random.below(pages)];
        for (index, page) in chosen.into_iter().enumerate() {
            println!("FIRST={seed} SEEDS=1: page {page}");
            let directory = Directory::new();
            let path = directory.file("eider.db");
            std::fs::copy(&original, &path).unwrap();
            replace_page(&path, page, &bad_page(seed, SQLITE_PAGE_BYTES));

            let saved = report_and_salvage(&directory, &intact).await;
            assert!(rows(&saved, "archive") + PAGE_ROWS_MAX > rows(&intact, "archive"));
            if index < 2 {
                let history = |counts: &[TableCount]| {
                    let mut counts = counts.to_vec();
                    counts.retain(|one| ["archive", "message"].contains(&one.table.as_str()));
                    counts
                };
                assert_eq!(history(&saved), history(&intact));
            }
        }
    }
}

/// A page of a PostgreSQL table that has rows.
struct TablePage {
    file: PathBuf,
    number: usize,
}

impl TablePage {
    fn choose(twins: &Twins, database: &str, table: &str, seed: u64) -> TablePage {
        let sql = |sql: &str| twins.server.sql(database, sql).unwrap();
        // The manual says that a page of zeros can go unnoticed until it has been vacuumed.
        sql(&format!("VACUUM {table}"));
        let pages = sql(&format!(
            "SELECT DISTINCT pg_relation_filepath(tableoid), (ctid::text::point)[0]::bigint FROM {table} ORDER BY 1, 2"
        ));
        let pages: Vec<&str> = pages.lines().collect();
        let chosen = pages[Random(seed).below(pages.len())];
        println!("FIRST={seed} SEEDS=1: {table}, {chosen}");
        let (file, number) = chosen.split_once('|').unwrap();
        TablePage {
            file: Path::new(&sql("SHOW data_directory")).join(file),
            number: number.parse().unwrap(),
        }
    }

    /// PostgreSQL is stopped meanwhile, so that it has no copy in memory.
    fn replace(&self, twins: &mut Twins, content: &[u8]) -> Vec<u8> {
        twins.server.sql("main", "CHECKPOINT").unwrap();
        twins.server.kill();
        let former = replace_page(&self.file, self.number, content);
        twins.server.run().unwrap();
        former
    }
}

fn postgres(twins: &Twins, archives: &[&str]) -> Config {
    let mut config = PostgresConfig::new(twins.server.url("main"));
    config.deadline = TIMEOUT;
    for name in archives {
        let archive = ((*name).to_owned(), twins.server.url(name));
        config.archives.push(archive);
    }
    Config::Postgres(config)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_the_main_database() {
    for seed in seeds() {
        let mut twins = Twins::start().await;
        twins.postgres.storage.close().await;
        let config = postgres(&twins, &[]);
        let file = twins.directory.join("backup");
        let table = ["account", "archive", "message"][seed as usize % 3];
        let page = TablePage::choose(&twins, "main", table, seed);
        let former = page.replace(&mut twins, &bad_page(seed, POSTGRES_PAGE_BYTES));

        let storage = eider_storage::open(&config).await.unwrap();
        // An earlier record must not hide a loss.
        storage.meta_set("damage", b"a bad index").await.unwrap();
        let backup = storage.backup(&file, &|_, _| {}).await;
        assert!(matches!(backup, Err(Error::Corrupt(_))), "{backup:?}");
        assert!(!file.exists());
        storage.close().await;

        // The report outlasts a restart, and ends only when the repair is verified.
        page.replace(&mut twins, &former);
        let storage = eider_storage::open(&config).await.unwrap();
        let findings = storage.describe().await.unwrap().findings;
        assert!(format!("{findings:?}").contains("the database is damaged"));
        // Zeros prove a loss. Its record outlasts the evidence, until the loss is accepted.
        if !seed.is_multiple_of(2) {
            storage.backup(&file, &|_, _| {}).await.unwrap();
            let refusal = storage.verify(&|_, _| {}).await.unwrap_err();
            assert!(refusal.to_string().contains("accept-loss"), "{refusal}");
            let loss = storage.damage().await.unwrap().unwrap();
            assert_eq!(eider_storage::accept_loss(&*storage).await, Ok(Some(loss)));
        }
        assert_eq!(eider_storage::accept_loss(&*storage).await, Ok(None));
        assert!(storage.damage().await.unwrap().is_some());
        storage.verify(&|_, _| {}).await.unwrap();
        assert_eq!(storage.damage().await, Ok(None));
        storage.close().await;
    }
}

async fn damage_archive_database(mut twins: Twins, table: &str, seed: u64) {
    twins.move_old_rows().await;
    twins.postgres.storage.close().await;
    let page = TablePage::choose(&twins, "a", table, seed);
    page.replace(&mut twins, &bad_page(seed, POSTGRES_PAGE_BYTES));

    let config = postgres(&twins, &["a"]);
    let storage = eider_storage::open(&config).await.unwrap();
    let file = twins.directory.join("backup");
    assert!(storage.backup(&file, &|_, _| {}).await.is_err());
    assert!(storage.verify(&|_, _| {}).await.is_err());
    // The step may meet the damage too.
    let mut mover = ArchiveMover::new(storage.archive_databases().unwrap());
    let _ = mover.step(days_ago(10), Duration::ZERO).await;
    let findings = format!("{:?}", storage.describe().await.unwrap().findings);
    let reports = ["damaged: ", "lacks messages", "damaged block"];
    assert!(
        reports.iter().any(|one| findings.contains(one)),
        "{findings}"
    );
    storage.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_an_archive_database_with_rows() {
    for seed in seeds() {
        let twins = Twins::start().await;
        twins.create_with_rows("a").await;
        damage_archive_database(twins, "archive", seed).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_an_archive_database_with_blocks() {
    for seed in seeds() {
        let twins = Twins::start().await;
        twins.configure(&[("a", "a")]);
        damage_archive_database(twins, "archive_block", seed).await;
    }
}

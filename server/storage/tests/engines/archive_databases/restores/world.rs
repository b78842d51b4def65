//! The fixture of the restore tests: a main database, two archive databases, and the operations that a test can apply to them.
//!
//! Each operation also updates a *model* of what the main database knows: its accounts and rooms, and the messages in their
//! archives. `checks.rs` compares the databases with that model. A *dump* is a copy of one database, with the model at that time.
//! Restoring the main database restores the model too.
//!
//! The mover waits for the grace time before it deletes anything, so that restoring the main database can undo a mistake.
//!
//! A restore can lose messages in two ways. A restored archive database lacks the rows that were moved to it after the dump. A
//! restored main database may refer to rows that have been deleted for good since the dump. `loss_events` counts the operations
//! that can do the latter, and each dump records that count. In either case, `restore` sets `may_lack_rows`. The server may
//! report missing messages only while that flag is set.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_storage::{
    AccountId, ArchiveDatabases, ArchiveFilter, ArchiveMover, ArchiveRetention, Cause, Commit,
    Config, Direction, ErasedRooms, Error, Position, PostgresConfig, Storage, Timestamp,
};

use super::super::twins::{create_row_tables, days_ago, page};
use crate::conformance::{ARCHIVED, NOW, account, message, rooms, row, store_tombstone};
use crate::server::Postgres;
use crate::server::recovery::{Recoverable, RestorePoint};
use crate::waiting::{OtherClient, TIMEOUT};

/// The databases are numbered in this order.
pub const NAMES: [&str; 3] = ["main", "a", "b"];
pub const MAIN: usize = 0;
/// The index of the first room in the model. Two accounts follow.
pub const ROOM: usize = 0;
/// A mover that needs more steps is going in circles.
const STEPS_MAX: usize = 60;

#[derive(Clone)]
pub struct Message {
    pub text: String,
    pub sender: String,
    pub is_retracted: bool,
    pub is_deleted: bool,
}

#[derive(Clone)]
pub struct Archive {
    /// The id of the account or room that owns the archive.
    pub id: AccountId,
    pub address: String,
    pub is_room: bool,
    pub is_removed: bool,
    pub is_erased: bool,
    /// By position. Deleted messages stay here, and are only marked.
    pub messages: BTreeMap<i64, Message>,
}

/// What the main database knows. It is restored together with that database.
#[derive(Clone, Default)]
pub struct Model {
    pub archives: Vec<Archive>,
    /// Whether a restore may have lost messages. `check_at_rest` resets it once all archives are complete.
    pub may_lack_rows: bool,
}

pub struct Dump {
    database: usize,
    /// The name of the database that holds the copy, or of the restore point.
    name: String,
    /// Set instead of making a copy if the database is restored by point-in-time recovery.
    point: Option<RestorePoint>,
    model: Model,
    loss_events: usize,
}

pub struct World {
    pub server: Postgres,
    /// The main database's own server, if it is restored by point-in-time recovery.
    recoverable: Option<Recoverable>,
    admin: OtherClient,
    pub storage: Arc<dyn Storage>,
    pub model: Model,
    /// The first three are the dumps of the initial state, in the order of `NAMES`.
    pub dumps: Vec<Dump>,
    /// The texts and senders that were retracted or erased at any time. A restore does not undo that in archive databases.
    pub retracted_or_erased: HashSet<String>,
    /// The messages that were sent at any time, by owner and position. After a loss, an archive can contain some that the
    /// restored model does not know.
    pub sent: BTreeMap<(i64, i64), Message>,
    /// Counts the erasures, the mover's runs without a grace time, and the restores that may have lost rows.
    loss_events: usize,
    /// Makes names, texts and times unique.
    counter: i64,
    /// The events so far, which are printed if the test fails.
    event_log: Vec<String>,
}

pub fn archives(server: &Postgres) -> Vec<(String, String)> {
    let names = NAMES[1..].iter();
    names
        .map(|name| (name.to_string(), server.url(name)))
        .collect()
}

async fn open(main: String, server: &Postgres) -> Arc<dyn Storage> {
    let mut config = PostgresConfig::new(main);
    config.deadline = TIMEOUT;
    config.archives = archives(server);
    let storage = eider_storage::open(&Config::Postgres(config))
        .await
        .unwrap();
    storage.claim().await.unwrap();
    storage
}

impl World {
    /// A room and two accounts, each with some moved messages.
    pub async fn start(recoverable: Option<Recoverable>) -> World {
        let server = Postgres::start(&[
            "fsync=off",
            "autovacuum=off",
            "wal_level=minimal",
            "max_wal_senders=0",
        ])
        .unwrap();
        let main_server = recoverable.as_ref().map_or(&server, |main| &main.server);
        let main = main_server.database(NAMES[MAIN]).unwrap();
        for name in &NAMES[1..] {
            server.database(name).unwrap();
        }
        let mut world = World {
            storage: open(main, &server).await,
            admin: OtherClient::connect(&server, "postgres").await,
            server,
            recoverable,
            model: Model::default(),
            dumps: Vec::new(),
            retracted_or_erased: HashSet::new(),
            sent: BTreeMap::new(),
            loss_events: 0,
            counter: 0,
            event_log: Vec::new(),
        };
        let both = archives(&world.server);
        world.databases().configure(&both[1..]).unwrap();
        create_row_tables(world.databases()).await;
        world.databases().configure(&both).unwrap();

        world.storage.prepare_ahead(days_ago(100)).await.unwrap();
        for is_room in [true, false, false] {
            world.create(is_room).await;
        }
        world.send(4, true).await;
        world.run_mover(Duration::ZERO, usize::MAX).await;
        for database in 0..NAMES.len() {
            world.dump(database).await;
        }
        world
    }

    /// Restores the initial state for the next seed. The event log starts with the environment variables that repeat that seed.
    pub async fn reset(&mut self, seed: u64) {
        self.storage.close().await;
        for dump in self.dumps.split_off(NAMES.len()) {
            self.admin
                .run(&format!("DROP DATABASE IF EXISTS {}", dump.name))
                .await;
        }
        for dump in 0..NAMES.len() {
            self.load_dump(dump).await;
        }
        self.model = self.dumps[MAIN].model.clone();
        self.loss_events = self.dumps[MAIN].loss_events;
        self.retracted_or_erased.clear();
        self.event_log = vec![format!("FIRST={seed} SEEDS=1")];
        self.open().await;
    }

    pub fn log_event(&mut self, event: String) {
        self.event_log.push(event);
    }

    pub fn databases(&self) -> &ArchiveDatabases {
        self.storage.archive_databases().unwrap()
    }

    fn main_url(&self) -> String {
        let server = self
            .recoverable
            .as_ref()
            .map_or(&self.server, |main| &main.server);
        server.url(NAMES[MAIN])
    }

    pub async fn open(&mut self) {
        self.storage = open(self.main_url(), &self.server).await;
    }

    /// Opens a dump of the main database beside the original.
    pub async fn open_copy(&self, dump: usize) -> Arc<dyn Storage> {
        open(self.server.url(&self.dumps[dump].name), &self.server).await
    }

    pub async fn run_on_archives(&self, sql: &str) {
        for name in &NAMES[1..] {
            OtherClient::connect(&self.server, name)
                .await
                .run(sql)
                .await;
        }
    }

    fn next_number(&mut self) -> i64 {
        self.counter += 1;
        self.counter
    }

    /// The indexes of the archives that exist.
    pub fn live_archives(&self) -> Vec<usize> {
        let all = 0..self.model.archives.len();
        all.filter(|index| !self.model.archives[*index].is_removed)
            .collect()
    }

    async fn create(&mut self, is_room: bool) {
        let name = format!("n{}", self.next_number());
        let id = if is_room {
            rooms::create_room(&self.storage, &name, "owner@example.org").await
        } else {
            account(&self.storage, &name).await
        };
        self.model.archives.push(Archive {
            id,
            address: format!("{name}@example.org"),
            is_room,
            is_removed: false,
            is_erased: false,
            messages: BTreeMap::new(),
        });
    }

    /// Adds `count` messages to each archive, dated 100 days ago so that they are old enough to move. The accounts take turns as
    /// the sender. With `is_compact`, each row contains its own stanza.
    pub async fn send(&mut self, count: usize, is_compact: bool) {
        self.log_event(format!("send {count}, compact: {is_compact}"));
        let live_archives = self.live_archives();
        let accounts = live_archives
            .iter()
            .map(|index| &self.model.archives[*index])
            .filter(|archive| !archive.is_room);
        let senders: Vec<String> = accounts.map(|archive| archive.address.clone()).collect();
        let mut commit = Commit {
            is_compact,
            ..Commit::default()
        };
        let mut sent = Vec::new();
        for turn in 0..count {
            for &index in &live_archives {
                let number = self.next_number();
                let new = Message {
                    // The padding spreads an archive over several blocks.
                    text: format!("hello m{number}")
                        + &".".repeat([0, 0, 3_000, 5_000][number as usize % 4]),
                    sender: senders[turn % senders.len()].clone(),
                    is_retracted: false,
                    is_deleted: false,
                };
                let (owner, at) = (
                    self.model.archives[index].id,
                    Timestamp(days_ago(100).0 + number),
                );
                commit
                    .rows
                    .push(row(owner, sent.len(), &new.sender, ARCHIVED, at));
                commit.messages.push(message(&new.text));
                sent.push((index, new));
            }
        }
        let positions = self.storage.archive_commit(commit).await.unwrap();
        for ((index, new), pos) in sent.into_iter().zip(positions) {
            let archive = &mut self.model.archives[index];
            self.sent.insert((archive.id.0, pos.0), new.clone());
            archive.messages.insert(pos.0, new);
        }
    }

    /// Whether a command has failed because messages are missing. Any other error fails the test, and so does this one if no
    /// restore can explain it.
    fn is_refused<T>(&mut self, result: &Result<T, Error>) -> bool {
        let Err(error) = result else { return false };
        assert!(
            self.model.may_lack_rows && matches!(error, Error::Unavailable(_)),
            "{error}"
        );
        self.log_event(format!("  refused: {error}"));
        true
    }

    /// Deletes all but the newest `kept_count` messages of an archive.
    pub async fn clear(&mut self, archive: usize, kept_count: usize) {
        self.log_event(format!("clear archive {archive}, except {kept_count}"));
        let retention = ArchiveRetention {
            not_before: None,
            rows_max: Some(kept_count as u64),
        };
        loop {
            let step = self
                .storage
                .archive_retain(
                    self.model.archives[archive].id,
                    retention,
                    4,
                    Cause::Request,
                )
                .await;
            if self.is_refused(&step) {
                return;
            }
            if !step.unwrap().more {
                break;
            }
        }
        for message in self.model.archives[archive]
            .messages
            .values_mut()
            .rev()
            .skip(kept_count)
        {
            message.is_deleted = true;
        }
    }

    async fn replace_with_tombstone(&mut self, archive: usize, pos: i64) {
        let archive = &mut self.model.archives[archive];
        store_tombstone(&self.storage, archive.id, pos).await;
        let message = archive
            .messages
            .get_mut(&pos)
            .expect("the main database knows it");
        message.is_retracted = true;
        self.retracted_or_erased.insert(message.text.clone());
    }

    /// Retracts the message with the index `choice` among those that are not deleted. The index wraps around.
    pub async fn retract(&mut self, archive: usize, choice: usize) {
        let messages = self.model.archives[archive].messages.iter();
        let not_deleted = messages.filter(|(_, message)| !message.is_deleted);
        if let Some((&pos, _)) = not_deleted.cycle().nth(choice) {
            self.log_event(format!("retract {pos} in archive {archive}"));
            self.replace_with_tombstone(archive, pos).await;
        }
    }

    /// Removes an account or a room, and creates another.
    pub async fn remove(&mut self, index: usize) {
        self.log_event(format!("remove archive {index}"));
        let archive = &mut self.model.archives[index];
        let removed = if archive.is_room {
            self.storage
                .room_destroy(archive.id, None, &[], Cause::Request)
                .await
        } else {
            self.storage
                .account_remove(archive.id, &[], Cause::Request)
                .await
        };
        assert!(removed.unwrap());
        while self.storage.sweep(NOW).await.unwrap() > 0 {}
        archive.is_removed = true;
        for message in archive.messages.values_mut() {
            message.is_deleted = true;
        }
        let is_room = archive.is_room;
        self.create(is_room).await;
    }

    /// Erases an account with its room messages, by the calls that `eider user erase` makes. It may have been removed already.
    ///
    /// Its messages in the current room become tombstones, whose sender is then replaced with a room's address. Finally the
    /// account is removed, and erased from the archive databases.
    pub async fn erase(&mut self, index: usize) {
        let erased = self.model.archives[index].clone();
        if erased.is_room {
            return;
        }
        self.log_event(format!("erase archive {index}, {}", erased.address));
        let rooms = self.model.archives.iter().rposition(|a| a.is_room);
        let room = rooms.expect("the last room exists");
        let id = self.model.archives[room].id;
        let filter = ArchiveFilter {
            with: Some((erased.address.clone(), None)),
            ..ArchiveFilter::default()
        };
        let found = self
            .storage
            .archive_query(id, &filter, &page(Direction::Forward, 1_000))
            .await;
        if self.is_refused(&found) {
            return;
        }
        let mut last = Position(0);
        for row in found.unwrap().rows {
            self.replace_with_tombstone(room, row.pos.0).await;
            last = row.pos;
        }
        let replaced =
            self.storage
                .erasure_replace_sender(id, &erased.address, "room@example.org", last);
        replaced.await.unwrap();
        if !erased.is_removed {
            self.remove(index).await;
        }
        self.databases()
            .erase(&erased.address, ErasedRooms::All)
            .await
            .unwrap();
        self.model.archives[index].is_erased = true;
        self.retracted_or_erased.insert(erased.address);
        self.loss_events += 1;
    }

    pub async fn drain(&mut self, database: usize, is_draining: bool) {
        self.log_event(format!("{} is draining: {is_draining}", NAMES[database]));
        let changed = self.databases().set_draining(NAMES[database], is_draining);
        assert!(changed.await.unwrap());
    }

    /// Runs a new mover, as after a restart.
    pub async fn run_mover(&mut self, grace: Duration, steps: usize) {
        let storage = self.storage.clone();
        let mut mover = ArchiveMover::new(storage.archive_databases().unwrap());
        self.drive(&mut mover, grace, steps).await;
    }

    /// Lets a mover move the messages that are older than ten days, in at most `steps` steps. If it finishes its work, the
    /// databases are checked.
    ///
    /// A grace time of zero simulates that enough time has passed. The waits that earlier runs have begun are then ended too, by
    /// resetting their `due_at`, so rows can be deleted for good.
    pub async fn drive(&mut self, mover: &mut ArchiveMover<'_>, grace: Duration, steps: usize) {
        self.log_event(format!(
            "move with a grace time of {grace:?}, for {} steps",
            steps.min(STEPS_MAX)
        ));
        if grace.is_zero() {
            self.loss_events += 1;
            let server = self
                .recoverable
                .as_ref()
                .map_or(&self.server, |main| &main.server);
            let due = "UPDATE archive_placement SET due_at = 0 WHERE due_at > 0";
            OtherClient::connect(server, NAMES[MAIN])
                .await
                .run(due)
                .await;
        }
        for step_count in 0..steps {
            assert!(step_count < STEPS_MAX, "the mover never runs out of work");
            let step = mover.step(days_ago(10), grace).await.unwrap();
            assert_eq!(step.failure, None);
            if !step.more {
                return self.check_at_rest().await;
            }
        }
    }

    /// Adds a dump of a database. The storage is closed for a copy, because PostgreSQL cannot copy a database that is in use.
    pub async fn dump(&mut self, database: usize) {
        self.log_event(format!("dump {} of {}", self.dumps.len(), NAMES[database]));
        let name = format!("dump{}", self.next_number());
        let recoverable = self.recoverable.as_ref().filter(|_| database == MAIN);
        let point = recoverable.map(|main| main.restore_point(&name).unwrap());
        if point.is_none() {
            self.storage.close().await;
            self.admin
                .run(&format!(
                    "CREATE DATABASE {name} TEMPLATE {}",
                    NAMES[database]
                ))
                .await;
            self.open().await;
        }
        self.dumps.push(Dump {
            database,
            name,
            point,
            model: self.model.clone(),
            loss_events: self.loss_events,
        });
    }

    async fn load_dump(&mut self, dump: usize) {
        let dump = &self.dumps[dump];
        if let (Some(point), Some(recoverable)) = (&dump.point, &mut self.recoverable) {
            return recoverable.recover(point).unwrap();
        }
        let name = NAMES[dump.database];
        self.admin
            .run(&format!("DROP DATABASE {name} WITH (FORCE)"))
            .await;
        self.admin
            .run(&format!("CREATE DATABASE {name} TEMPLATE {}", dump.name))
            .await;
    }

    /// Takes both archive databases back to the start, while the server keeps running.
    pub async fn restore_archives(&mut self) {
        self.databases().configure(&[]).unwrap();
        for dump in 1..NAMES.len() {
            self.load_dump(dump).await;
        }
        self.databases().configure(&archives(&self.server)).unwrap();
    }

    /// Restores the dump with this index, and reopens the storage.
    pub async fn restore(&mut self, index: usize) {
        self.log_event(format!(
            "restore dump {index} of {}",
            NAMES[self.dumps[index].database]
        ));
        self.storage.close().await;
        self.load_dump(index).await;
        self.open().await;
        let dump = &self.dumps[index];
        if dump.database == MAIN {
            self.model = dump.model.clone();
        }
        // Nothing can be missing only if this is the main database, and no rows were deleted for good since its dump.
        if dump.database != MAIN || dump.loss_events != self.loss_events {
            self.model.may_lack_rows = true;
            self.loss_events += 1;
        }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.event_log.join("\n"));
        }
    }
}

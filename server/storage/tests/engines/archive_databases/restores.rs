//! Any database can be restored, more than once. Afterwards, each message that the main database knows of is either served
//! correctly or reported as missing. A message that it knows as deleted is hidden at once, and its rows leave every database.
//!
//! `SEEDS=n FIRST=k cargo test --workspace --test engines random_restores` runs n seeds. With `EIDER_TESTS_LONG=1` or
//! `SCENARIO=point-in-time`, the main database is also restored by point-in-time recovery.
//!
//! `World` has the main database, the archive databases 1 ("a") and 2 ("b"), and an initial dump of each under the same index.
//! Its archives belong to `ROOM` and the accounts 1 and 2. Each starts with four messages that have already been moved.
//! "a" has blocks, and "b" has rows.
//!
//! `run_mover` takes the mover's grace time and a limit of steps. `GRACE` never passes during a test, whereas zero stands for
//! enough time passing. When the mover runs out of work, `run_mover` checks that any loss is reported, and that erasures and
//! retractions have been applied.
//!
//! `send` takes the number of messages per archive, and whether their rows are compact (contain their stanza). `clear` takes an
//! archive and the number of messages to keep, `retract` an archive and which of its messages, and `restore` the index of a dump.
//! `remove` deletes an account or a room, and `erase` also blanks an account's messages in the room. `drain` starts or stops
//! emptying an archive database.
//!
//! `check_reads` checks all served messages, and returns the archives that report missing ones. `check_final_state` lets the
//! grace time pass, accepts any loss as an operator would, and checks that no deleted or unknown row remains.
//!
//! A server may change an archive database only while it holds the claim on it, which expires unless it is renewed. This protects
//! against servers that run on a copy of the main database. `check` takes or renews the claims, and returns the status of each
//! archive database.

mod checks;
mod world;

use std::time::Duration;

use eider_storage::{
    ArchiveFilter, ArchiveMover, Cause, Config, Direction, ErasedRooms, Error, Members,
    PostgresConfig, Run, Timestamp,
};

use self::world::{Archive, MAIN, ROOM, World, archives};
use super::GRACE;
use super::twins::page;
use crate::conformance::store_tombstone;
use crate::server::recovery::Recoverable;
use crate::waiting::TIMEOUT;

/// Each round has a dump, changes and moves, and a restore.
const ROUNDS: usize = 3;

pub fn env_number(name: &str) -> Option<u64> {
    let value = std::env::var(name).ok()?;
    Some(value.parse().expect("a number"))
}

/// SplitMix64.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }
}

async fn random_change(world: &mut World, random: &mut Random) {
    let live_archives = world.live_archives();
    let archive = live_archives[random.below(live_archives.len())];
    let any = random.below(world.model.archives.len());
    match random.below(12) {
        0..=3 => world.send(1 + random.below(3), random.below(3) > 0).await,
        4 | 5 => world.clear(archive, random.below(3) * 2).await,
        6 | 7 => world.retract(archive, random.below(100)).await,
        8 => world.remove(archive).await,
        9 => world.erase(any).await,
        _ => world.drain(1 + random.below(2), random.below(4) > 0).await,
    }
}

async fn run_seed(world: &mut World, seed: u64) {
    let mut random = Random(seed);
    world.reset(seed).await;
    for _ in 0..ROUNDS {
        let grace = [GRACE, Duration::ZERO, Duration::ZERO][random.below(3)];
        let dump_at = random.below(2);
        for half in 0..2 {
            for _ in 0..3 {
                random_change(world, &mut random).await;
            }
            if half == dump_at {
                world.dump([MAIN, MAIN, 1, 2][random.below(4)]).await;
            }
            let steps = [1, 2, usize::MAX, usize::MAX][random.below(4)];
            world.run_mover(grace, steps).await;
        }
        let newest = world.dumps.len() - 1;
        let choices = [newest, random.below(newest + 1)];
        world.restore(choices[random.below(2)]).await;
        // A failed read tells the mover about a loss, but the mover must also find it without that hint. So even seeds read
        // first, and odd seeds run the mover first.
        if seed % 2 == 1 {
            world.run_mover(GRACE, usize::MAX).await;
        } else {
            world.check_reads().await;
        }
    }
    world.check_final_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_restores_keep_the_rule() {
    let is_long = env_number("EIDER_TESTS_LONG") == Some(1);
    let scenario = std::env::var("SCENARIO").unwrap_or_default();
    let first = env_number("FIRST").unwrap_or(1);
    if scenario != "point-in-time" {
        let mut world = World::start(None).await;
        let seeds = env_number("SEEDS").unwrap_or(if is_long { 200 } else { 4 });
        for seed in first..first + seeds {
            run_seed(&mut world, seed).await;
        }
    }
    if scenario == "point-in-time" || (is_long && scenario.is_empty()) {
        let main = Recoverable::start(&["fsync=off"]).unwrap();
        let mut world = World::start(Some(main)).await;
        for seed in first..first + env_number("SEEDS").unwrap_or(3) {
            run_seed(&mut world, seed).await;
        }
    }
}

/// The room's older messages are deleted for good, and its new ones are moved. A restored main database then expects the deleted
/// messages, and a restored archive database lacks the new ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_loss_by_a_restore_of_either_side_is_reported_before_anybody_reads() {
    let mut world = World::start(None).await;
    // The first dumps have the indexes of their databases.
    for database in [MAIN, 1] {
        world.send(3, true).await;
        world.clear(ROOM, 3).await;
        world.run_mover(Duration::ZERO, usize::MAX).await;
        world.restore(database).await;
        world.run_mover(GRACE, usize::MAX).await;
        assert!(world.check_reads().await.contains(&ROOM));
        world.check_final_state().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restoring_the_main_database_undoes_a_mistake_within_the_grace_time() {
    let mut world = World::start(None).await;
    world.send(3, true).await;
    world.run_mover(Duration::ZERO, usize::MAX).await;
    world.dump(MAIN).await;
    let before_mistake = world.dumps.len() - 1;
    let stored = world.stored_rows().await.len();
    world.clear(ROOM, 0).await;
    world.remove(1).await;
    world.run_mover(GRACE, usize::MAX).await;
    // The first restore goes back too far, to a main database that does not know the newer rows. They must survive it, so that
    // the second restore finds everything.
    for dump in [MAIN, before_mistake] {
        world.restore(dump).await;
        world.run_mover(GRACE, usize::MAX).await;
        assert_eq!(world.stored_rows().await.len(), stored);
    }
    assert!(world.check_reads().await.is_empty());

    // Erasure and retraction also reach deleted rows that are kept for the grace time, which `run_mover` checks.
    world.retract(2, 0).await;
    world.remove(2).await;
    world.clear(ROOM, 0).await;
    world.remove(1).await;
    world.run_mover(GRACE, usize::MAX).await;
    world.erase(1).await;
    world.run_mover(GRACE, usize::MAX).await;
    // Once the grace time has passed, the same restore comes too late, and all three archives lack messages.
    world.run_mover(Duration::ZERO, usize::MAX).await;
    world.restore(before_mistake).await;
    assert_eq!(world.check_reads().await, [ROOM, 1, 2]);
    world.check_final_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_the_main_database_changes_nothing_while_the_original_is_in_use() {
    let mut world = World::start(None).await;
    // Without a recorded location, the copy is like a physical clone, and only the claim keeps it out.
    world.run_on_archives("DELETE FROM archive_holder").await;
    let stored = world.stored_rows().await;
    let copy = world.open_copy(MAIN).await;
    // This gives the copy's mover rows to delete, which the original still needs.
    copy.account_remove(world.model.archives[1].id, &[], Cause::Request)
        .await
        .unwrap();
    let databases = copy.archive_databases().unwrap();
    let is_refused = async || {
        let mut mover = ArchiveMover::new(databases);
        let step = mover.step(Timestamp(i64::MAX), Duration::ZERO).await;
        matches!(step.unwrap().failure, Some(Error::Unavailable(why)) if why.contains("claimed"))
    };
    world.databases().check().await.unwrap();
    assert!(is_refused().await);
    let problem = databases.check().await.unwrap().remove(0).problem;
    assert!(problem.unwrap().contains("another main database"));
    assert!(databases.accept_loss("a").await.is_err());
    // The copy can read. But after a retraction, a read must first write the tombstone to the archive database, and is refused.
    let other = world.model.archives[2].id;
    let (all, oldest) = (ArchiveFilter::default(), page(Direction::Forward, 1));
    let found = copy.archive_query(other, &all, &oldest).await.unwrap();
    store_tombstone(&copy, other, found.rows[0].pos.0).await;
    assert!(copy.archive_query(other, &all, &oldest).await.is_err());

    // A claim is renewed after five seconds, so make it six seconds older. The copy sees the renewal, and so knows that the
    // original is in use. From then on it does not take the claim, not even when the original releases it during a restart.
    world
        .run_on_archives("UPDATE archive_claim SET renewed_at = renewed_at - 6000000")
        .await;
    world.databases().check().await.unwrap();
    assert!(is_refused().await);
    world.storage.close().await;
    assert!(is_refused().await);
    assert_eq!(world.stored_rows().await, stored);
    world.open().await;
    world.check_final_state().await;

    // Other servers have taken the claim during an outage, and renew it. Unlike the copy, the original has held the claim before,
    // so it takes it back without a restart once it has expired (`renewed_at = 0`).
    let take_over = "UPDATE archive_claim SET holder = 'other', renewed_at = renewed_at + 1";
    for _ in 0..2 {
        world.run_on_archives(take_over).await;
        assert!(
            world.databases().check().await.unwrap()[0]
                .problem
                .is_some()
        );
    }
    world
        .run_on_archives("UPDATE archive_claim SET renewed_at = 0")
        .await;
    assert_eq!(world.databases().check().await.unwrap()[0].problem, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_in_another_location_deletes_only_after_an_adoption_even_if_the_original_is_stopped()
{
    let mut world = World::start(None).await;
    let stored = world.stored_rows().await;
    world.storage.close().await;
    let copy = world.open_copy(MAIN).await;
    let erased = world.model.archives[1].clone();
    copy.account_remove(erased.id, &[], Cause::Request)
        .await
        .unwrap();
    while copy.sweep(Timestamp(0)).await.unwrap() > 0 {}
    let databases = copy.archive_databases().unwrap();
    let erasure = databases.erase(&erased.address, ErasedRooms::None);
    erasure.await.unwrap();

    let mut mover = ArchiveMover::new(databases);
    let step = mover.step(Timestamp(0), GRACE).await.unwrap();
    assert!(matches!(step.failure, Some(Error::Unavailable(why)) if why.contains("storage adopt")));
    assert_eq!(world.stored_rows().await, stored);

    assert_eq!(databases.adopt().await.unwrap(), ["a", "b"]);
    while mover.step(Timestamp(0), GRACE).await.unwrap().more {}
    assert_ne!(world.stored_rows().await, stored);

    // The original is now the one that is refused, also after the copy has released its claim.
    copy.close().await;
    world.open().await;
    let problem = world.databases().check().await.unwrap().remove(0).problem;
    assert!(problem.unwrap().contains("storage adopt"));
}

/// A single server releases its claim when it stops. The members of a cluster share one claim, so a member must not release it: a
/// copy of the main database could take it before the others renew it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_stops_leaves_the_claim_to_the_others() {
    let world = World::start(None).await;
    world.run_on_archives("DELETE FROM archive_holder").await;
    world.storage.close().await;
    let copy = world.open_copy(MAIN).await;
    let mut members = Vec::new();
    for incarnation in [1, 2] {
        let mut config = PostgresConfig::new(world.server.url("main"));
        config.deadline = TIMEOUT;
        config.archives = archives(&world.server);
        let run = Run {
            cluster: [1; 16],
            incarnation,
        };
        let registry = Members::open(&config).await.unwrap();
        registry.register(run).await.unwrap();
        config.run = Some(run);
        let member = eider_storage::open(&Config::Postgres(config))
            .await
            .unwrap();
        member.archive_databases().unwrap().check().await.unwrap();
        members.push(member);
    }
    members[0].close().await;
    let mut seen = copy.archive_databases().unwrap().check().await.unwrap();
    let problem = seen.remove(0).problem.unwrap_or_default();
    assert!(problem.contains("another main database"), "{problem}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_mover_applies_each_erasure_in_its_scope_and_again_after_a_restore() {
    let mut world = World::start(None).await;
    let storage = world.storage.clone();
    let databases = storage.archive_databases().unwrap();
    let mut mover = ArchiveMover::new(databases);
    let all = world.model.archives.clone();
    let sender = all[1].address.as_str();
    // Delete all three archives. Their rows stay for the grace time, so only an erasure can remove them below.
    world.clear(ROOM, 0).await;
    world.remove(1).await;
    world.remove(2).await;
    // Each erasure names an account or a whole host, and the rooms from which its messages are erased too. The flags say what is
    // left afterwards: the sender's messages in the room, the sender's archive, and the other account's archive.
    for (name, rooms, expected) in [
        ("other.org", ErasedRooms::None, [true, true, true]),
        (sender, ErasedRooms::None, [true, false, true]),
        (sender, ErasedRooms::Of("other.org"), [true, false, true]),
        (sender, ErasedRooms::Of("example.org"), [false, false, true]),
        ("example.org", ErasedRooms::None, [false, false, false]),
    ] {
        databases.erase(name, rooms).await.unwrap();
        world.drive(&mut mover, GRACE, usize::MAX).await;
        let stored = world.stored_rows().await;
        let is_left = |archive: &Archive| {
            stored
                .iter()
                .any(|row| row.owner == archive.id.0 && row.peer == sender)
        };
        let left: Vec<bool> = all.iter().map(is_left).collect();
        assert_eq!(left, expected, "{name} {rooms:?}");
    }
    let stored = world.stored_rows().await;
    // The restore brings the erased rows back, and the same mover must erase them again.
    world.restore_archives().await;
    world.drive(&mut mover, GRACE, usize::MAX).await;
    assert_eq!(world.stored_rows().await, stored);
}

/// Draining "a" copies the room's rows to "b", while "a" keeps them for the grace time. If "b" loses them meanwhile, the mover
/// must notice that before it deletes the originals.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_copies_rows_again_that_its_target_has_lost() {
    let mut world = World::start(None).await;
    world.drain(1, true).await;
    world.run_mover(GRACE, usize::MAX).await;
    let room = world.model.archives[ROOM].id.0;
    let lose = format!("DELETE FROM archive WHERE owner = {room}");
    world.server.sql("b", &lose).unwrap();
    world.check_final_state().await;
    assert!(world.check_reads().await.is_empty());
}

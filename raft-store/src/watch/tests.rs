//! Applying a watch's events to a scan must equal a new scan, across compaction, backlogs and snapshot installs.
//!
//! The `Hub` delivers events to watches. The hub keeps the most recent events (`recent_bytes`) for watches that start at an
//! earlier revision, and each watch has its own queue of unread events (`backlog_bytes`). If either is too small, the watch gets
//! `Resync`, and must scan again and call `resume`.
//!
//! An *install* replaces the state with a snapshot. `installed` computes the events that lead from the old state to the new one,
//! or returns `None`, for which `Hub::install` sends `Resync`. Either way, the hub forgets its recent events.

use super::*;
use crate::entry::{
    Action, EntryBody, Expect, InternalCommand, MemberInfo, Op, Proposal, Registration, Write,
};
use crate::ids::{BootNonce, MemberId, ProposalId};
use crate::limits::Limits;
use crate::simulation::seed_count;
use crate::snapshot::file;
use crate::state::record::Record;
use crate::state::test_random::Random;
use crate::state::test_world::{World, small_limits};

/// Key, value, revision, owner, orphaned.
type Rows = BTreeMap<Bytes, (Bytes, Revision, Option<Incarnation>, bool)>;

fn scan(state: &State, prefix: &[u8]) -> Rows {
    let items = state.scan(prefix, None, usize::MAX).into_iter();
    let row = |item: state::Item| {
        let found = item.versioned;
        (
            item.key,
            (found.value, found.revision, found.owner, found.orphaned),
        )
    };
    items.map(row).collect()
}

/// A watcher as a user would write it.
struct Watcher {
    prefix: Vec<u8>,
    watch: Watch,
    rows: Rows,
    last: Revision,
    resyncs: u32,
}

impl Watcher {
    fn new(hub: &Hub, state: &State, prefix: &[u8]) -> Self {
        Self {
            prefix: prefix.to_vec(),
            watch: hub.watch(prefix, Some(state.revision())).expect("room"),
            rows: scan(state, prefix),
            last: state.revision(),
            resyncs: 0,
        }
    }

    fn advance_to(&mut self, revision: Revision) {
        assert!(revision >= self.last, "{revision} after {}", self.last);
        self.last = revision;
    }

    /// Takes at most `limit` events.
    fn follow(&mut self, state: &State, limit: usize) {
        for _ in 0..limit {
            let Some(event) = self.watch.try_next() else {
                return;
            };
            match event {
                Event::Put {
                    key,
                    value,
                    revision,
                    owner,
                } => {
                    self.advance_to(revision);
                    assert!(key.starts_with(&self.prefix));
                    self.rows.insert(key, (value, revision, owner, false));
                }
                Event::Removed { key, revision } => {
                    self.advance_to(revision);
                    assert!(key.starts_with(&self.prefix));
                    self.rows.remove(&key);
                }
                Event::Orphaned { owner, revision } => {
                    self.advance_to(revision);
                    let owned = self.rows.values_mut().filter(|row| row.2 == Some(owner));
                    owned.for_each(|row| row.3 = true);
                }
                Event::Resync { at } => {
                    assert!(at <= state.revision() && at > self.last);
                    assert_eq!(self.watch.try_next(), None, "no event may follow a resync");
                    self.rows = scan(state, &self.prefix);
                    self.last = state.revision();
                    self.watch.resume(self.last);
                    self.resyncs += 1;
                }
            }
        }
    }
}

fn restored(state: &State) -> State {
    let mut bytes = Vec::new();
    file::write(state, b"", &mut bytes).expect("writing to a Vec");
    file::read(&mut &bytes[..], small_limits())
        .expect("as written")
        .state
}

/// Checks watchers against random entries, some of which arrive as snapshots. A snapshot that changes more than
/// `difference_changes` keys causes a resync. Returns the number of resyncs.
fn run(seed: u64, limits: HubLimits, difference_changes: usize) -> u32 {
    let mut world = World::new(seed, small_limits());
    let mut random = Random::new(seed ^ 0xff);
    let mut state = State::new(small_limits());
    let hub = Hub::new(state.revision(), limits);
    let prefixes: [&[u8]; 5] = [b"", b"one/", b"two/", b"session/of/somebody/1", b"none"];
    let mut watchers: Vec<_> = prefixes
        .map(|prefix| Watcher::new(&hub, &state, prefix))
        .into();
    for _ in 0..300 {
        if random.below(25) == 0 {
            for _ in 0..random.below(40) {
                world.step();
            }
            let new = restored(&world.state);
            let old = std::mem::replace(&mut state, new);
            let events = installed(&old, &state, difference_changes);
            hub.install(events.as_deref(), state.revision());
        } else {
            let (index, body, _) = world.step();
            let applied = state.apply(index, &body).expect("in order");
            hub.publish(&applied.events);
        }
        for watcher in &mut watchers {
            let limit = [0, 1, 5, 1000][random.below(4) as usize];
            watcher.follow(&state, limit);
        }
        if random.below(40) == 0 {
            let at = random.below(5) as usize;
            let prefix = watchers[at].prefix.clone();
            watchers[at] = Watcher::new(&hub, &state, &prefix);
        }
    }
    for watcher in &mut watchers {
        watcher.follow(&state, usize::MAX);
        assert_eq!(watcher.rows, scan(&state, &watcher.prefix), "seed {seed}");
    }
    watchers.iter().map(|watcher| watcher.resyncs).sum()
}

#[test]
fn a_scan_plus_its_events_equals_a_new_scan() {
    for seed in 0..seed_count(40) {
        let resyncs = run(seed, HubLimits::default(), 10_000);
        assert_eq!(resyncs, 0, "the default limits must cause no resync");
    }
}

#[test]
fn watchers_recover_from_overflows_by_resyncing() {
    let limits = HubLimits {
        watches: 10,
        backlog_bytes: 900,
        recent_bytes: 600,
    };
    let resyncs: u32 = (0..40).map(|seed| run(seed, limits, 20)).sum();
    assert!(resyncs > 40, "{resyncs}");
}

fn put(key: &str, revision: u64) -> state::Event {
    state::Event::Put(Record::new(key.as_bytes(), b"v", Revision(revision), None))
}

/// Takes the queued events and returns their revisions. A `Resync` at revision n is returned as 1000 + n.
fn revisions(watch: &mut Watch) -> Vec<u64> {
    let revision = |event| match event {
        Event::Put { revision, .. }
        | Event::Removed { revision, .. }
        | Event::Orphaned { revision, .. } => revision.0,
        Event::Resync { at } => 1000 + at.0,
    };
    std::iter::from_fn(|| watch.try_next())
        .map(revision)
        .collect()
}

#[test]
fn a_watch_begins_behind_its_scan() {
    let limits = HubLimits {
        // Room for three events. Each counts its key, its value and 64 bytes.
        recent_bytes: 3 * 67,
        ..HubLimits::default()
    };
    let hub = Hub::new(Revision(10), limits);
    hub.publish(&[put("a1", 11), put("b2", 12), put("a3", 13), put("a4", 14)]);
    let from = |from: Option<u64>| {
        let mut watch = hub.watch(b"a", from.map(Revision)).expect("room");
        revisions(&mut watch)
    };
    assert_eq!(from(Some(12)), [13, 14]);
    assert_eq!(
        from(Some(11)),
        [13, 14],
        "event 12 is still kept, but has another prefix"
    );
    assert_eq!(from(Some(10)), [1014], "event 11 is no longer kept");
    assert_eq!(from(Some(14)), [0u64; 0]);
    assert_eq!(from(None), [0u64; 0]);
    // A caller that scanned a newer state on another member receives no event twice.
    let mut ahead = hub.watch(b"a", Some(Revision(15))).expect("room");
    hub.publish(&[put("a5", 15), put("a6", 16)]);
    assert_eq!(revisions(&mut ahead), [16]);
}

#[test]
fn no_events_follow_a_resync_until_the_watch_resumes() {
    let limits = HubLimits {
        // Room for two events.
        backlog_bytes: 2 * 67,
        ..HubLimits::default()
    };
    let hub = Hub::new(Revision(0), limits);
    let mut slow = hub.watch(b"", None).expect("room");
    let mut quick = hub.watch(b"", None).expect("room");
    for at in 1..=5 {
        hub.publish(&[put("k", at)]);
        assert_eq!(revisions(&mut quick), [at]);
    }
    // The third event overflowed the slow watch's queue. The resync replaces the two events before it.
    assert_eq!(revisions(&mut slow), [1003]);
    hub.publish(&[put("k", 6)]);
    hub.install(None, Revision(9));
    assert_eq!(revisions(&mut slow), [0u64; 0]);
    slow.resume(Revision(9));
    hub.publish(&[put("k", 10)]);
    assert_eq!(revisions(&mut slow), [10]);
    assert_eq!(revisions(&mut quick), [1009]);
    // Resuming from revision 3 causes a resync at 10, because the hub has forgotten the events before the install. While that
    // resync is unread, the next install advances it to 20.
    slow.resume(Revision(3));
    hub.install(Some(&[put("k", 20)]), Revision(20));
    assert_eq!(revisions(&mut slow), [1020]);
    // Revision 21 is skipped. The hub cannot know which key it changed, so even a watch of another prefix must resync.
    let mut watch = hub.watch(b"x", None).expect("room");
    hub.publish(&[put("k", 22), put("x", 23)]);
    assert_eq!(revisions(&mut watch), [1022]);
}

#[test]
fn watching_from_before_an_install_needs_a_resync() {
    let hub = Hub::new(Revision(0), HubLimits::default());
    hub.publish(&[put("k", 1), put("k", 2)]);
    hub.install(Some(&[put("k", 7)]), Revision(9));
    hub.publish(&[put("k", 10)]);
    let from = |from| revisions(&mut hub.watch(b"k", Some(Revision(from))).expect("room"));
    assert_eq!(from(1), [1010]);
    assert_eq!(from(8), [1010]);
    assert_eq!(from(9), [10]);
}

fn entry_with(command: InternalCommand, proposals: Vec<Proposal>) -> EntryBody {
    EntryBody {
        proposals,
        command: Some(command),
    }
}

/// An install reports a run that was live in the old state and has died. It also reports a run that the old state never knew, if
/// that run has died and left a key.
#[test]
fn an_install_tells_of_owners_that_came_and_went() {
    // Registers a new run of member 1, which ends its previous run, `latest` (0 for none). The new run's id is the index of the
    // entry, so the entries below start the runs 1, 2 and 3.
    let registration = |latest| {
        InternalCommand::Register(Registration {
            member: MemberId(1),
            nonce: BootNonce(latest),
            latest: (latest > 0).then_some(Incarnation(latest)),
            info: MemberInfo::default(),
        })
    };
    let mut state = State::new(Limits::default());
    let mut apply = |index, body| state.apply(index, &body).map(|_| state.clone());
    let old = apply(1, entry_with(registration(0), Vec::new())).expect("in order");
    apply(2, entry_with(registration(1), Vec::new())).expect("in order");
    let (value, owner) = (Bytes::new(), Some(Incarnation(2)));
    let write = Write {
        key: Bytes::from_static(b"k"),
        expect: Expect::Absent,
        action: Action::Put { value, owner },
    };
    let id = ProposalId {
        incarnation: Incarnation(2),
        sequence: 1,
    };
    let proposal = Proposal {
        id,
        lowest_unanswered: 1,
        op: Op::Write(write),
    };
    // An entry's proposals are applied before its command, so run 2 writes its key just before it is ended.
    let new = apply(3, entry_with(registration(2), vec![proposal])).expect("in order");
    let events = installed(&old, &new, 10).expect("few changes");
    let orphaned = |run| state::Event::Orphaned {
        owner: Incarnation(run),
        revision: new.revision(),
    };
    assert_eq!(events[0].key(), Some(&b"k"[..]));
    assert_eq!(events[1..], [orphaned(1), orphaned(2)]);
}

#[test]
fn watches_are_counted_and_end() {
    let limits = HubLimits {
        watches: 2,
        ..HubLimits::default()
    };
    let hub = Hub::new(Revision(0), limits);
    let one = hub.watch(b"a", None).expect("room");
    let mut two = hub.watch(b"a", None).expect("room");
    assert!(matches!(
        hub.watch(b"b", None),
        Err(Error::TooMany { limit: 2 })
    ));
    drop(one);
    assert_eq!(hub.watches(), 1);
    let _three = hub.watch(b"bb", None).expect("room");
    hub.publish(&[put("a", 1)]);
    hub.close();
    let mut context = Context::from_waker(Waker::noop());
    assert!(matches!(
        two.poll_next(&mut context),
        Poll::Ready(Some(Event::Put { .. }))
    ));
    assert!(matches!(two.poll_next(&mut context), Poll::Ready(None)));
    assert!(matches!(hub.watch(b"b", None), Err(Error::Closed)));
    drop(two);
    drop(_three);
    // Dropped watches leave nothing behind in the hub's indexes of prefixes and of their lengths.
    let inner = hub.0.lock();
    assert!(inner.watchers.is_empty() && inner.lengths.is_empty());
}

#[test]
fn a_waiting_watcher_is_woken() {
    use std::sync::atomic::{AtomicU32, Ordering};
    struct Count(AtomicU32);
    impl std::task::Wake for Count {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
    let count = Arc::new(Count(AtomicU32::new(0)));
    let waker = Waker::from(count.clone());
    let mut context = Context::from_waker(&waker);
    let hub = Hub::new(Revision(0), HubLimits::default());
    let mut watch = hub.watch(b"a", None).expect("room");
    let woken = || count.0.load(Ordering::Relaxed);
    assert!(watch.poll_next(&mut context).is_pending());
    hub.publish(&[put("b", 1)]);
    assert_eq!(woken(), 0, "woken for another prefix");
    hub.publish(&[put("a", 2), put("a", 3)]);
    assert_eq!(woken(), 1);
    assert!(watch.poll_next(&mut context).is_ready() && watch.poll_next(&mut context).is_ready());
    assert!(watch.poll_next(&mut context).is_pending());
    hub.install(None, Revision(9));
    assert_eq!(woken(), 2);
    assert!(watch.poll_next(&mut context).is_ready() && watch.poll_next(&mut context).is_pending());
    hub.close();
    assert_eq!(woken(), 3);
    assert_eq!(watch.poll_next(&mut context), Poll::Ready(None));
}

#[test]
fn an_older_state_installed_is_a_resync() {
    let mut world = World::new(1, Limits::default());
    let old = world.state.clone();
    while world.state.revision() == old.revision() {
        world.step();
    }
    assert_eq!(installed(&world.state, &old, 100), None);
    assert_eq!(
        installed(&world.state, &world.state.clone(), 0),
        Some(Vec::new())
    );
    assert!(!world.state.members().is_removed(MemberId(1)));
}

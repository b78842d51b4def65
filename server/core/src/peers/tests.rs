//! Tests of the real [`Peers`] over in-memory connections, including a seeded simulation.
//!
//! A home *closes* a slot before it moves; messages for a closed slot wait in the sender's gate. A message's *author* is the
//! account or room on whose behalf it is sent. Before a slot moves, its home *flushes* the messages of that slot's authors: it
//! waits until their receivers have accepted them, so that later messages from the new home cannot overtake them.
//!
//! In the simulation, homes start, fail, freeze and lose their connections, and each learns of changes late. The test assigns the
//! slots itself, with the same order of steps as `cluster/src/rebalancer.rs`.
//!
//! `SEEDS=n cargo test --workspace --lib peers` runs n seeds. It checks that a message is handled only where its slot is
//! served, in its sender's order, and only once unless it is marked as repeated, and that every message is answered.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::{NOBODY, Slots, mix_bits};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use raft_store::simulation::seed_count;
use tokio::io::duplex;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

use super::messages::AnyMessage;
use super::*;

const SLOTS: u16 = 4;
const MEMBERS: usize = 3;
/// The number of random events in one simulation: crashes, broken connections, freezes and moves of a slot.
const FAULTS: usize = 12;

#[derive(Default)]
struct State {
    random: u64,
    /// The true assignment of slots to runs. Each home has its own copy, which lags behind.
    table: View,
    homes: BTreeMap<Run, Arc<Home>>,
    /// The run that may write in each slot.
    writers: BTreeMap<Slot, Run>,
    /// The number of the last handled message, by sender and slot.
    last_handled: BTreeMap<(Run, Slot), u64>,
    /// Cancelling it breaks all current connections.
    connections: CancellationToken,
    violations: Vec<String>,
    duplicates: u32,
}

#[derive(Default)]
struct World {
    state: Mutex<State>,
    /// Announces each change of the table.
    revision: watch::Sender<u64>,
}

struct Home {
    run: Run,
    world: Arc<World>,
    peers: Peers,
    /// The slots that it serves. Locked while it applies or changes the slot table, and to simulate a frozen process.
    served: tokio::sync::Mutex<Slots>,
    dead: CancellationToken,
    /// The number of sent messages without an answer.
    unanswered: Mutex<u32>,
}

fn slots() -> impl Iterator<Item = Slot> {
    (0..SLOTS).filter_map(Slot::numbered)
}

impl World {
    fn random_below(&self, bound: u64) -> u64 {
        let mut state = self.state.lock();
        state.random += 1;
        mix_bits(state.random) % bound
    }

    async fn random_sleep(&self, most_ms: u64) {
        sleep(Duration::from_millis(self.random_below(most_ms))).await;
    }

    fn random_home(&self) -> Arc<Home> {
        let homes: Vec<_> = self.state.lock().homes.values().cloned().collect();
        homes[self.random_below(homes.len() as u64) as usize].clone()
    }

    fn change_table(&self, change: impl FnOnce(&mut View)) {
        let table = &mut self.state.lock().table;
        change(table);
        table.revision += 1;
        self.revision.send_replace(table.revision);
    }

    /// Opens a connection with tiny buffers, so that it can break in the middle of a frame.
    fn connect(&self, from: Run, to: Run) -> Option<Box<dyn Pipe>> {
        let state = self.state.lock();
        let (sender, home) = (
            state.homes.get(&from)?.clone(),
            state.homes.get(&to)?.clone(),
        );
        let ((near, mut a), (mut b, far)) = (duplex(64), duplex(64));
        let (broken, ends) = (
            state.connections.clone(),
            [sender.dead.clone(), home.dead.clone()],
        );
        tokio::spawn(async move { home.peers.read(from, Box::new(far)).await });
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = broken.cancelled() => {}
                () = ends[0].cancelled() => {}
                () = ends[1].cancelled() => {}
                _ = tokio::io::copy_bidirectional_with_sizes(&mut a, &mut b, 23, 23) => {}
            }
        });
        Some(Box::new(near))
    }

    fn start(self: &Arc<Self>, run: Run) {
        let (world, config) = (Arc::downgrade(self), watch::channel(Arc::default()).1);
        let connect = Box::new(move |to| world.upgrade()?.connect(run, to));
        let home = Arc::new(Home {
            run,
            world: self.clone(),
            peers: Peers::new(run, 0, config, Arc::new(Metrics::new()), connect),
            served: tokio::sync::Mutex::default(),
            dead: CancellationToken::new(),
            unanswered: Mutex::default(),
        });
        home.peers.open(&(home.clone() as Arc<dyn MessageHandler>));
        self.state.lock().homes.insert(run, home.clone());
        self.change_table(|table| _ = table.runs.insert(run));
        tokio::spawn(home.dead.clone().run_until_cancelled_owned(home.follow()));
    }

    /// Kills a home, revokes its right to write, reassigns its slots, and starts the run `next`.
    async fn kill(self: &Arc<Self>, home: &Home, next: Run) {
        home.dead.cancel();
        self.state.lock().homes.remove(&home.run);
        self.random_sleep(500).await;
        self.state.lock().writers.retain(|_, run| *run != home.run);
        let successor = self.random_home().run;
        self.change_table(|table| {
            table.runs.remove(&home.run);
            let free = table.homes.iter_mut().filter(|run| **run == home.run);
            free.for_each(|run| *run = successor);
        });
        self.start(next);
    }
}

impl Home {
    /// Applies each change of the slot table after a random delay, and opens the slots that this home has gained.
    async fn follow(self: Arc<Self>) {
        let mut revision = self.world.revision.subscribe();
        loop {
            self.world.random_sleep(40).await;
            let mut served = self.served.lock().await;
            revision.mark_unchanged();
            let view = self.world.state.lock().table.clone();
            let is_new = |slot: &Slot| view.home(*slot) == self.run && !served.contains(slot);
            let opened: Slots = slots().filter(is_new).collect();
            self.world.random_sleep(10).await;
            let writers = opened.iter().map(|slot| (*slot, self.run));
            self.world.state.lock().writers.extend(writers);
            served.extend(&opened);
            self.peers.follow(view, &opened);
            drop(served);
            let _ = revision.changed().await;
        }
    }

    /// Closes a slot and assigns it to `to`. If that is this run, it simulates a cancelled move.
    async fn move_slot(&self, to: Run) {
        let Some(slot) = self.served.lock().await.first().copied() else {
            return;
        };
        let closed = self
            .peers
            .close(&Slots::from([slot]), Duration::from_secs(3))
            .await;
        assert_eq!(closed.len(), 1, "the slot must close in time");
        self.world.state.lock().writers.remove(&slot);
        self.world.random_sleep(60).await;
        let mut served = self.served.lock().await;
        self.world
            .change_table(|table| table.homes[slot.index()] = to);
        served.remove(&slot);
    }

    /// Sends numbered messages as a session does. If `enter_slot` succeeds, the slot is served here and no earlier message for it
    /// is waiting, so the message is handled directly.
    async fn send_messages(self: Arc<Self>, stop: CancellationToken) {
        for number in (1..).take_while(|_| !stop.is_cancelled() && !self.dead.is_cancelled()) {
            let slot = slots()
                .nth(self.world.random_below(SLOTS.into()) as usize)
                .expect("a slot");
            if self.peers.enter_slot(slot).is_ok() {
                self.record_handled(self.run, slot, number, false);
            } else {
                // `Bounce` is only a carrier here. The stanza's id holds the slot and the message's number.
                let text = format!(
                    "<presence from='{}@h' id='{} {number}'/>",
                    self.run,
                    slot.index()
                );
                let error = Stanza::parse_stored(text.into()).expect("a stanza");
                *self.unanswered.lock() += 1;
                let home = self.clone();
                let on_reply = move |reply| *home.unanswered.lock() -= u32::from(reply == Some(()));
                self.peers.send(slot, &messages::Bounce { error }, on_reply);
            }
            self.world.random_sleep(30).await;
        }
    }

    /// Records a violation if this home may not write in the slot, or if it gets an old number that is not marked as repeated.
    /// The latter detects both duplicates and a wrong order. Messages from or at a killed run are not checked.
    fn record_handled(&self, sender: Run, slot: Slot, number: u64, is_repeated: bool) {
        let mut state = self.world.state.lock();
        if self.dead.is_cancelled() || !state.homes.contains_key(&sender) {
            return;
        }
        let last = state.last_handled.entry((sender, slot)).or_default();
        let is_duplicate = std::mem::replace(last, number.max(*last)) >= number;
        state.duplicates += u32::from(is_duplicate);
        if (is_duplicate && !is_repeated) || state.writers.get(&slot) != Some(&self.run) {
            let violation = format!(
                "{} wrongly handled message {number} of {sender} for {slot:?}",
                self.run
            );
            state.violations.push(violation);
        }
    }
}

impl MessageHandler for Home {
    fn take(self: Arc<Self>, arrival: Arrival) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let AnyMessage::Bounce(messages::Bounce { error: stanza }) = &arrival.parcel else {
                return;
            };
            if self.world.random_below(8) == 0 {
                // Simulates a database query.
                self.world.random_sleep(30).await;
            }
            let id = stanza.id().expect("an id").into_owned();
            let (slot, number) = id.split_once(' ').expect("two numbers");
            let slot = slot.parse().ok().and_then(Slot::numbered).expect("a slot");
            let number = number.parse().expect("a number");
            let Source { run, repeated } = arrival.source;
            self.record_handled(run, slot, number, repeated.is_some());
            arrival.receipt.answer(&Reply::Done);
        })
    }

    fn pushed(&self, _: Run, _: u64, _: &Push) {}

    fn moved(&self, _: &Slots, _: &[Run]) -> Vec<(Slot, Box<dyn Encode>)> {
        Vec::new()
    }

    fn successors_changed(&self, _: &Slots) {}
}

/// Runs one seed, and returns how many messages were handled twice.
async fn simulate(seed: u64) -> u32 {
    let (world, stop) = (Arc::<World>::default(), CancellationToken::new());
    world.state.lock().random = seed << 32;
    let send_messages = |run| {
        let home = world.state.lock().homes[&run].clone();
        tokio::spawn(home.send_messages(stop.clone()));
    };
    for run in 1..=MEMBERS as Run {
        world.start(run);
        send_messages(run);
    }
    world.change_table(|table| slots().for_each(|slot| table.homes[slot.index()] = 1));
    for next in (MEMBERS as Run + 1..).take(FAULTS) {
        world.random_sleep(200).await;
        let home = world.random_home();
        match world.random_below(6) {
            // A home crashes and is replaced.
            0 => {
                world.kill(&home, next).await;
                send_messages(next);
            }
            // All connections break.
            1 => std::mem::take(&mut world.state.lock().connections).cancel(),
            // A home freezes: it applies no changes of the table for a while.
            2 => {
                let _frozen = home.served.lock().await;
                world.random_sleep(400).await;
            }
            _ => home.move_slot(world.random_home().run).await,
        }
    }
    stop.cancel();
    sleep(Duration::from_secs(5)).await;
    let mut state = world.state.lock();
    assert!(slots().all(|slot| state.table.home(slot) != NOBODY));
    assert_eq!(state.violations, [""; 0], "seed {seed}");
    for home in std::mem::take(&mut state.homes).values() {
        assert_eq!(
            *home.unanswered.lock(),
            0,
            "seed {seed}: {} has unanswered messages",
            home.run
        );
    }
    state.duplicates
}

#[test]
fn messages_are_handled_in_order_whatever_homes_do() {
    let seeds =
        std::env::var("SEEDS").map_or(seed_count(200), |seeds| seeds.parse().expect("a number"));
    let run_seed = |seed| {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build();
        runtime.expect("a runtime").block_on(simulate(seed))
    };
    let duplicates: u32 = (0..seeds).map(run_seed).sum();
    println!("{seeds} seeds; {duplicates} messages were handled again after a failover");
}

const TIMEOUT: Duration = Duration::from_secs(3);

/// Two homes, with a slot each.
async fn two_homes() -> (Arc<World>, [(Peers, Slot); 2]) {
    let world = Arc::<World>::default();
    [1, 2].into_iter().for_each(|run| world.start(run));
    world.change_table(|table| table.homes[..2].copy_from_slice(&[1, 2]));
    sleep(Duration::from_secs(1)).await;
    let home = |run: Run| world.state.lock().homes[&run].peers.clone();
    let homes = [1, 2].map(|run| (home(run), Slot::numbered(run as u16 - 1).expect("a slot")));
    (world, homes)
}

fn subscription(stanza: Stanza) -> messages::Subscription {
    messages::Subscription { stanza }
}

/// A presence from an account whose slot satisfies `fits`.
fn presence(peers: &Peers, fits: impl Fn(Slot) -> bool) -> Stanza {
    let mut names = (0..).map(|number| format!("{number}@h"));
    let name = names.find(|name| fits(peers.slot(name))).expect("a name");
    Stanza::parse_stored(format!("<presence from='{name}'/>").into()).expect("a stanza")
}

/// Two homes move their slots at the same time, and each sends messages to the other's closed slot, where they are not accepted.
/// If a flush waited for all of them, each home would wait for the other. `flush_slots` returns the slots whose authors still
/// have messages waiting.
#[tokio::test(start_paused = true)]
async fn concurrent_moves_wait_only_for_messages_from_the_moving_slots() {
    let (_world, [one, other]) = two_homes().await;
    for (peers, own) in [&one, &other] {
        peers.close(&Slots::from([*own]), TIMEOUT).await;
    }
    for ((peers, own), (_, closed)) in [(&one, &other), (&other, &one)] {
        let slots = Slots::from([*own]);
        let from_staying_slot = presence(peers, |slot| slot != *own);
        let from_moving_slot = presence(peers, |slot| slot == *own);
        peers.send(*closed, &subscription(from_staying_slot), drop);
        // A `Subscription` has its sender as its author. `Arrived` is a remote server's stanza, so it has none, whatever its
        // sender.
        let (stanza, resend_mark) = (from_moving_slot.clone(), None);
        peers.send(
            *closed,
            &messages::Arrived {
                stanza,
                resend_mark,
            },
            drop,
        );
        let began = Instant::now();
        assert_eq!(peers.flush_slots(&slots, TIMEOUT).await, Slots::new());
        assert!(began.elapsed() < TIMEOUT);
        peers.send(*closed, &subscription(from_moving_slot), drop);
        assert_eq!(peers.flush_slots(&slots, TIMEOUT).await, slots);
    }
}

#[tokio::test(start_paused = true)]
async fn work_in_one_slot_does_not_keep_another_open() {
    let (world, [(peers, busy), (_, idle)]) = two_homes().await;
    world.change_table(|table| table.homes[idle.index()] = 1);
    peers.until(|view| view.home(idle) == 1).await;
    // A guard stands for work in progress, which keeps its slot from closing. `close` returns the slots that did close.
    let _guard = peers.try_guard_slot(busy).expect("it is served");
    let closed = peers.close(&Slots::from([busy, idle]), TIMEOUT).await;
    assert_eq!(closed, Slots::from([idle]));
    assert!(peers.keeps(busy) && !peers.keeps(idle));
}

/// The message is for the closed slot, so it gets no answer. `handled` normally waits for one until `SHORT_TIMEOUT`. It must not
/// wait if the author's own slot is closed, because that would delay the move.
#[tokio::test(start_paused = true)]
async fn a_sender_in_a_closed_slot_does_not_wait_for_answers() {
    let (_world, [(peers, own), _]) = two_homes().await;
    peers.close(&Slots::from([own]), TIMEOUT).await;
    for (is_in_closed_slot, waits) in [(true, Duration::ZERO), (false, SHORT_TIMEOUT)] {
        let gone = presence(&peers, |slot| (slot == own) == is_in_closed_slot);
        let began = Instant::now();
        handled([peers.ask(own, &subscription(gone))]).await;
        assert_eq!(began.elapsed(), waits);
    }
}

/// `Kick` is an ordinary request, and times out while its slot is closed. A subscription and a directed presence have no timeout,
/// because nothing else would repair their loss.
#[tokio::test(start_paused = true)]
async fn presence_outlasts_an_outage_in_which_requests_time_out() {
    let (_world, [(peers, _), (other, slot)]) = two_homes().await;
    other.close(&Slots::from([slot]), TIMEOUT).await;
    let stanza = presence(&peers, |_| true);
    let to = stanza.from().expect("a sender").clone();
    let request = peers.ask(slot, &messages::Kick { jid: to.clone() });
    let mut subscribed = peers.ask(slot, &subscription(stanza.clone())).reply;
    let mut reply = peers.ask(slot, &messages::Directed { to, stanza }).reply;
    assert!(request.get().await.is_none());
    tokio::time::sleep(Duration::from_secs(600)).await;
    // A timeout would have produced a reply. There is none, and both messages are still waiting in the gate.
    assert!(reply.try_recv().is_err(), "the presence has timed out");
    assert!(
        subscribed.try_recv().is_err(),
        "the subscription has timed out"
    );
    assert_eq!(
        peers
            .0
            .as_ref()
            .expect("a member")
            .gates
            .lock()
            .unaccepted(u64::MAX)
            .count(),
        2
    );
}

#[tokio::test(start_paused = true)]
async fn nothing_waits_for_a_home_once_the_cluster_is_abandoned() {
    let (_world, [(peers, _), (other, slot)]) = two_homes().await;
    // After `end`, the other home accepts nothing. `abandon` says that the whole cluster is stopping: new messages fail at once,
    // and waiting ones at the next periodic check.
    other.end();
    let (began, request) = (Instant::now(), subscription(presence(&peers, |_| true)));
    let waiting = peers.ask(slot, &request);
    peers.abandon();
    assert!(peers.ask(slot, &request).get().await.is_none());
    assert_eq!(began.elapsed(), Duration::ZERO);
    assert!(waiting.get().await.is_none());
    assert!(began.elapsed() <= Duration::from_secs(1));
}

/// A message that only a newer version declares.
struct Newer;

impl Encode for Newer {
    fn encode(&self) -> Bytes {
        // No message of this version has the number 1000.
        messages::encode(&(1000_u32, "a field")).into()
    }
}

/// Counts the warnings of the receiving side.
struct Warnings(Arc<Mutex<u32>>);

impl<S: tracing::Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        let about = event.metadata();
        if *about.level() == tracing::Level::WARN && about.target().ends_with("peers::receiving") {
            *self.0.lock() += 1;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_message_fails_and_is_logged_and_the_channel_goes_on() {
    let warnings = Arc::new(Mutex::new(0));
    let subscriber = tracing_subscriber::registry().with(Warnings(warnings.clone()));
    let _logging = tracing::subscriber::set_default(subscriber);
    let (_world, [(peers, _), (_, remote_slot)]) = two_homes().await;
    for round in 1..=2 {
        let began = Instant::now();
        peers.notify_run(2, &Newer);
        let (for_run, (for_slot, _)) =
            (peers.ask_run(2, &Newer), peers.ask_raw(remote_slot, &Newer));
        let text = format!("<presence id='{} {round}'/>", remote_slot.index());
        let error = Stanza::parse_stored(text.into()).expect("a stanza");
        let known = peers.ask(remote_slot, &messages::Bounce { error });
        assert!(matches!(for_run.await, Ok(Reply::Failed)));
        assert!(matches!(for_slot.await, Ok(Reply::Failed)));
        assert_eq!(known.get().await, Some(()));
        assert!(began.elapsed() < TIMEOUT, "replies, not timeouts");
        assert_eq!(*warnings.lock(), round, "one line for three messages");
        sleep(receiving::REJECTION_LOG_INTERVAL).await;
    }
}

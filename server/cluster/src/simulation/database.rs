//! A simulated database that tracks runs: their connections, their fencing, and whose writes it accepts.
//!
//! It behaves as `server/storage/src/postgres/fence.rs` describes, with a random delay before each step. It reports a violation
//! as soon as two runs can write to the same slot or act as the keeper.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::{ALL_SLOTS, NOBODY, Slot, Slots};
use eider_storage::Error;
use parking_lot::Mutex;
use raft_store::random::{Random, Seeded};
use raft_store::simulation::Trace;
use tokio::time::sleep;

/// A member's index in the world.
pub type Number = usize;

/// A call that is not answered ends after this.
const DEADLINE: Duration = Duration::from_secs(4);
/// Connections whose other end is gone without a word are ended after this (`connection.rs` sets it).
const KEEPALIVE: Duration = Duration::from_secs(11);
/// Longest transaction.
const TRANSACTION_MS: u64 = 60;

/// A connection, for as long as the database has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Connection(u64);

/// Clones share the same state.
#[derive(Clone)]
pub struct Database(Arc<Shared>);

struct Shared {
    random: Seeded,
    trace: Trace,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The owner of each connection. A run holds its lock while it has one.
    connections: BTreeMap<Connection, (Number, u64)>,
    last: u64,
    dead: BTreeSet<u64>,
    /// The runs that have become the keeper, in order.
    homes: Vec<u64>,
    writes: u64,
    /// Who may write to each slot: it has opened that, and not closed it.
    holders: Vec<u64>,
    /// How often slots were opened.
    opened: u64,
    /// Of some runs: who has the mirrors of each slot.
    heirs: BTreeMap<u64, Vec<u64>>,
    /// Nobody reaches it.
    away: bool,
    /// These members do not reach it.
    cut: BTreeSet<Number>,
    /// The maximum network delay.
    late_ms: u64,
}

impl State {
    fn can_write(&self, run: u64) -> bool {
        let is_connected = self.connections.values().any(|(_, of)| *of == run);
        is_connected || !self.dead.contains(&run)
    }
}

impl Database {
    pub fn new(seed: u64, trace: Trace) -> Database {
        Database(Arc::new(Shared {
            random: Seeded::new(seed, "database"),
            trace,
            state: Mutex::new(State {
                holders: vec![NOBODY; ALL_SLOTS],
                ..State::default()
            }),
        }))
    }

    /// Waits for a one-way network delay.
    async fn road(&self, from: Number) -> Result<(), Error> {
        let reaches = || {
            let state = self.0.state.lock();
            !state.away && !state.cut.contains(&from)
        };
        let late_ms = self.0.state.lock().late_ms;
        sleep(Duration::from_millis(1 + self.0.random.below(late_ms + 2))).await;
        if reaches() {
            return Ok(());
        }
        sleep(DEADLINE).await;
        Err(Error::Unavailable("no answer".into()))
    }

    /// Connects on behalf of a run: takes its lock, and looks in the next statement whether it is dead.
    pub async fn connect(&self, from: Number, run: u64) -> Result<Connection, Error> {
        self.road(from).await?;
        let connection = {
            let mut state = self.0.state.lock();
            state.last += 1;
            let connection = Connection(state.last);
            state.connections.insert(connection, (from, run));
            connection
        };
        self.road(from).await?;
        let mut state = self.0.state.lock();
        if state.dead.contains(&run) {
            state.connections.remove(&connection);
            return Err(Error::Fenced);
        }
        Ok(connection)
    }

    /// Does something in one transaction of a run.
    async fn at_once(
        &self,
        (from, run): (Number, u64),
        work: impl FnOnce(&mut State),
    ) -> Result<(), Error> {
        let connection = self.connect(from, run).await?;
        self.road(from).await?;
        let mut state = self.0.state.lock();
        if state.connections.remove(&connection).is_none() {
            return Err(Error::Unavailable("the connection was ended".into()));
        }
        work(&mut state);
        Ok(())
    }

    /// What a keeper does first: from here on it alone may write to what the service has once.
    pub async fn claim(&self, from: Number, run: u64) -> Result<(), Error> {
        let claim = |state: &mut State| {
            let mut before = state.homes.iter().filter(|home| **home != run);
            if let Some(home) = before.find(|home| state.can_write(**home)) {
                let what = format!("run {run} begins while run {home} can still write");
                self.0.trace.violated(what);
            }
            state.homes.push(run);
        };
        self.at_once((from, run), claim).await
    }

    /// The same for the home of slots.
    pub async fn open(&self, from: Number, run: u64, slots: &Slots) -> Result<(), Error> {
        let open = |state: &mut State| {
            for slot in slots {
                let before = std::mem::replace(&mut state.holders[slot.index()], run);
                if before != NOBODY && before != run && state.can_write(before) {
                    let what = format!("run {run} opens {slot:?}, which run {before} still serves");
                    return self.0.trace.violated(what);
                }
                let heir = state.heirs.get(&before).map(|heirs| heirs[slot.index()]);
                if let Some(heir) = heir.filter(|heir| *heir != run && *slot < Slot::KEEPER) {
                    let what = format!("run {run} takes {slot:?}, whose mirrors run {heir} has");
                    return self.0.trace.violated(what);
                }
            }
            state.opened += 1;
        };
        self.at_once((from, run), open).await
    }

    /// A run is about to die while all others are well: nobody but these may take those of its slots that have sessions.
    pub fn expect_heirs(&self, run: u64, heirs: Vec<u64>) {
        self.0.state.lock().heirs.insert(run, heirs);
    }

    /// A run has written all of these slots.
    pub fn close(&self, run: u64, slots: &Slots) {
        let holders = &mut self.0.state.lock().holders;
        for slot in slots {
            if holders[slot.index()] == run {
                holders[slot.index()] = NOBODY;
            }
        }
    }

    /// Who has each slot open.
    pub fn holders(&self) -> Vec<u64> {
        self.0.state.lock().holders.clone()
    }

    /// How often slots were opened.
    pub fn opened(&self) -> u64 {
        self.0.state.lock().opened
    }

    /// Runs one atomic transaction. With `serves`, it is a write that only the keeper may make.
    pub async fn write(
        &self,
        from: Number,
        connection: Connection,
        serves: bool,
    ) -> Result<(), Error> {
        self.road(from).await?;
        let time = self.0.random.below(TRANSACTION_MS);
        sleep(Duration::from_millis(time)).await;
        self.road(from).await?;
        let mut state = self.0.state.lock();
        let Some((_, run)) = state.connections.get(&connection).copied() else {
            return Err(Error::Unknown("the connection was ended".into()));
        };
        if serves {
            state.writes += 1;
            if state.homes.last() != Some(&run) {
                let homes = &state.homes;
                let what = format!("run {run} writes, but the homes were {homes:?}");
                self.0.trace.violated(what);
            }
        }
        Ok(())
    }

    pub async fn is_connected(&self, from: Number, run: u64) -> Result<bool, Error> {
        self.road(from).await?;
        let connected = {
            let state = self.0.state.lock();
            state.connections.values().any(|(_, of)| *of == run)
        };
        self.road(from).await.map(|()| connected)
    }

    pub async fn kill(&self, from: Number, run: u64) -> Result<(), Error> {
        self.road(from).await?;
        self.0.state.lock().dead.insert(run);
        self.road(from).await?;
        self.hang_up(run);
        self.road(from).await
    }

    /// Ends all connections of a run: its process has ended, or somebody ends them.
    pub fn hang_up(&self, run: u64) {
        let mut state = self.0.state.lock();
        state.connections.retain(|_, (_, of)| *of != run);
    }

    /// Simulates a machine that vanishes without closing its connections.
    pub fn hang_up_late(&self, run: u64) {
        let database = self.clone();
        tokio::spawn(async move {
            sleep(KEEPALIVE).await;
            database.hang_up(run);
        });
    }

    /// All connections are gone, as after a restart of it.
    pub fn restart(&self) {
        self.0.state.lock().connections.clear();
    }

    /// Whether anybody reaches it.
    pub fn set_away(&self, away: bool) {
        self.0.state.lock().away = away;
    }

    /// Answers come late.
    pub fn set_late(&self, late_ms: u64) {
        self.0.state.lock().late_ms = late_ms;
    }

    /// A member does not reach it, and what it had open is ended in time.
    pub fn cut(&self, number: Number) {
        self.0.state.lock().cut.insert(number);
        let database = self.clone();
        tokio::spawn(async move {
            sleep(KEEPALIVE).await;
            let mut state = database.0.state.lock();
            if state.cut.contains(&number) {
                state.connections.retain(|_, (of, _)| *of != number);
            }
        });
    }

    /// Restores a member's access to the database.
    pub fn heal(&self, number: Number) {
        self.0.state.lock().cut.remove(&number);
    }

    /// Who has begun to serve, in this order.
    pub fn homes(&self) -> Vec<u64> {
        self.0.state.lock().homes.clone()
    }

    /// What homes have written.
    pub fn writes(&self) -> u64 {
        self.0.state.lock().writes
    }
}

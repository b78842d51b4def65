//! A simulated database that tracks the connections of runs, and which runs are fenced.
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
pub type MemberIndex = usize;

/// The timeout for a call that gets no answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(4);
/// The database closes a connection this long after its client has vanished (`connection.rs` sets that).
const KEEPALIVE: Duration = Duration::from_secs(11);
/// Longest transaction.
const TRANSACTION_MS: u64 = 60;

/// The id of an open connection.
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
    /// The owner of each connection, as (member, run). Each connection holds the run's advisory lock, by which others see that
    /// the run is connected.
    connections: BTreeMap<Connection, (MemberIndex, u64)>,
    last_connection: u64,
    fenced: BTreeSet<u64>,
    /// Which members have asked about the connections of which runs.
    queried: BTreeSet<(MemberIndex, u64)>,
    /// The runs that have become the keeper, in order.
    keepers: Vec<u64>,
    writes: u64,
    /// For each slot, the run that has opened it and not closed it.
    holders: Vec<u64>,
    /// How often slots were opened.
    opened: u64,
    /// For each run that is about to be killed, the expected successor for each slot.
    successors: BTreeMap<u64, Vec<u64>>,
    /// Whether the database is unreachable for all members.
    is_down: bool,
    /// The members that cannot reach the database.
    cut_off: BTreeSet<MemberIndex>,
    /// The maximum network delay.
    max_delay_ms: u64,
}

impl State {
    /// A fenced run cannot connect again, but can still write on the connections that it has.
    fn can_write(&self, run: u64) -> bool {
        let is_connected = self.connections.values().any(|(_, owner)| *owner == run);
        is_connected || !self.fenced.contains(&run)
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

    /// Waits for a one-way network delay. Fails after `CALL_TIMEOUT` if the member cannot reach the database.
    async fn network_delay(&self, from: MemberIndex) -> Result<(), Error> {
        let reaches = || {
            let state = self.0.state.lock();
            !state.is_down && !state.cut_off.contains(&from)
        };
        let max_delay_ms = self.0.state.lock().max_delay_ms;
        sleep(Duration::from_millis(
            1 + self.0.random.below(max_delay_ms + 2),
        ))
        .await;
        if reaches() {
            return Ok(());
        }
        sleep(CALL_TIMEOUT).await;
        Err(Error::Unavailable("no answer".into()))
    }

    /// Connects on behalf of a run: takes its lock, and checks in the next statement whether it is fenced.
    pub async fn connect(&self, from: MemberIndex, run: u64) -> Result<Connection, Error> {
        self.network_delay(from).await?;
        let connection = {
            let mut state = self.0.state.lock();
            state.last_connection += 1;
            let connection = Connection(state.last_connection);
            state.connections.insert(connection, (from, run));
            connection
        };
        self.network_delay(from).await?;
        let mut state = self.0.state.lock();
        if state.fenced.contains(&run) {
            state.connections.remove(&connection);
            return Err(Error::Fenced);
        }
        Ok(connection)
    }

    /// Applies `work` in one transaction of a run.
    async fn transaction(
        &self,
        from: MemberIndex,
        run: u64,
        work: impl FnOnce(&mut State),
    ) -> Result<(), Error> {
        let connection = self.connect(from, run).await?;
        self.network_delay(from).await?;
        let mut state = self.0.state.lock();
        if state.connections.remove(&connection).is_none() {
            return Err(Error::Unavailable("the connection was ended".into()));
        }
        work(&mut state);
        Ok(())
    }

    /// Records that a run starts as the keeper. Reports a violation if an earlier keeper can still write.
    pub async fn become_keeper(&self, from: MemberIndex, run: u64) -> Result<(), Error> {
        let claim = |state: &mut State| {
            let mut earlier = state.keepers.iter().filter(|keeper| **keeper != run);
            if let Some(keeper) = earlier.find(|keeper| state.can_write(**keeper)) {
                let what = format!("run {run} begins while run {keeper} can still write");
                self.0.trace.violated(what);
            }
            state.keepers.push(run);
        };
        self.transaction(from, run, claim).await
    }

    /// Records that a run opens slots. Reports a violation if their previous owner can still write, or if the run is not the
    /// expected successor.
    pub async fn open(&self, from: MemberIndex, run: u64, slots: &Slots) -> Result<(), Error> {
        let open = |state: &mut State| {
            for slot in slots {
                let previous_home = std::mem::replace(&mut state.holders[slot.index()], run);
                if previous_home != NOBODY && previous_home != run && state.can_write(previous_home)
                {
                    let what =
                        format!("run {run} opens {slot:?}, which run {previous_home} still serves");
                    return self.0.trace.violated(what);
                }
                let successor = state
                    .successors
                    .get(&previous_home)
                    .map(|successors| successors[slot.index()]);
                // Only the slots before `Slot::KEEPER` hold accounts, and so have mirrors.
                if let Some(successor) =
                    successor.filter(|successor| *successor != run && *slot < Slot::KEEPER)
                {
                    let what =
                        format!("run {run} takes {slot:?}, whose mirrors run {successor} has");
                    return self.0.trace.violated(what);
                }
            }
            state.opened += 1;
        };
        self.transaction(from, run, open).await
    }

    /// Sets the successors that must take over the account slots of `run`, which is about to be killed in a healthy cluster.
    pub fn expect_successors(&self, run: u64, successors: Vec<u64>) {
        self.0.state.lock().successors.insert(run, successors);
    }

    /// Records that a run has stopped writing to these slots.
    pub fn close(&self, run: u64, slots: &Slots) {
        let holders = &mut self.0.state.lock().holders;
        for slot in slots {
            if holders[slot.index()] == run {
                holders[slot.index()] = NOBODY;
            }
        }
    }

    /// For each slot, the run that has it open.
    pub fn holders(&self) -> Vec<u64> {
        self.0.state.lock().holders.clone()
    }

    /// How often slots were opened.
    pub fn opened(&self) -> u64 {
        self.0.state.lock().opened
    }

    /// Runs one atomic transaction. With `as_keeper`, it is a write that only the keeper may make.
    pub async fn write(
        &self,
        from: MemberIndex,
        connection: Connection,
        as_keeper: bool,
    ) -> Result<(), Error> {
        self.network_delay(from).await?;
        let time = self.0.random.below(TRANSACTION_MS);
        sleep(Duration::from_millis(time)).await;
        self.network_delay(from).await?;
        let mut state = self.0.state.lock();
        let Some((_, run)) = state.connections.get(&connection).copied() else {
            return Err(Error::Unknown("the connection was ended".into()));
        };
        if as_keeper {
            state.writes += 1;
            if state.keepers.last() != Some(&run) {
                let keepers = &state.keepers;
                let what = format!("run {run} writes, but the keepers were {keepers:?}");
                self.0.trace.violated(what);
            }
        }
        Ok(())
    }

    pub async fn is_connected(&self, from: MemberIndex, run: u64) -> Result<bool, Error> {
        self.network_delay(from).await?;
        let connected = {
            let mut state = self.0.state.lock();
            state.queried.insert((from, run));
            state.connections.values().any(|(_, owner)| *owner == run)
        };
        self.network_delay(from).await.map(|()| connected)
    }

    /// The arguments of `is_connected` since the last call.
    pub fn take_queried(&self) -> BTreeSet<(MemberIndex, u64)> {
        std::mem::take(&mut self.0.state.lock().queried)
    }

    /// Fences a run, and then closes its connections.
    pub async fn kill(&self, from: MemberIndex, run: u64) -> Result<(), Error> {
        self.network_delay(from).await?;
        self.0.state.lock().fenced.insert(run);
        self.network_delay(from).await?;
        self.disconnect(run);
        self.network_delay(from).await
    }

    /// Closes all connections of a run, because it has exited or was fenced.
    pub fn disconnect(&self, run: u64) {
        let mut state = self.0.state.lock();
        state.connections.retain(|_, (_, owner)| *owner != run);
    }

    /// Simulates a machine that vanishes without closing its connections.
    pub fn disconnect_after_keepalive(&self, run: u64) {
        let database = self.clone();
        tokio::spawn(async move {
            sleep(KEEPALIVE).await;
            database.disconnect(run);
        });
    }

    /// Closes all connections, as a restart of the database does.
    pub fn restart(&self) {
        self.0.state.lock().connections.clear();
    }

    /// Makes the database unreachable for all members, or reachable again.
    pub fn set_down(&self, is_down: bool) {
        self.0.state.lock().is_down = is_down;
    }

    pub fn set_max_delay(&self, max_delay_ms: u64) {
        self.0.state.lock().max_delay_ms = max_delay_ms;
    }

    /// Cuts a member off from the database. Its connections are closed after the keepalive time.
    pub fn cut(&self, number: MemberIndex) {
        self.0.state.lock().cut_off.insert(number);
        let database = self.clone();
        tokio::spawn(async move {
            sleep(KEEPALIVE).await;
            let mut state = database.0.state.lock();
            if state.cut_off.contains(&number) {
                state.connections.retain(|_, (owner, _)| *owner != number);
            }
        });
    }

    /// Restores a member's access to the database.
    pub fn heal(&self, number: MemberIndex) {
        self.0.state.lock().cut_off.remove(&number);
    }

    /// The runs that have become the keeper, in order.
    pub fn keepers(&self) -> Vec<u64> {
        self.0.state.lock().keepers.clone()
    }

    /// The number of writes by keepers.
    pub fn writes(&self) -> u64 {
        self.0.state.lock().writes
    }
}

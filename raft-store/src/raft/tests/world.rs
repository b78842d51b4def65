//! A test cluster of Raft cores in one process, with a network that can drop and delay messages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::config::Settings;
use crate::disk::SimDisk;
use crate::entry::{
    Action, EntryBody, Expect, InternalCommand, MemberInfo, Op, Proposal, Registration, Write,
};
use crate::error::Fatal;
use crate::ids::{BootNonce, Incarnation, MemberId, ProposalId};
use crate::limits::Limits;
use crate::link::messages::{Reply, Request};
use crate::link::{Hello, Link, LinkError};
use crate::log::Vote;
use crate::raft::Command;
use crate::raft::compaction::Compaction;
use crate::raft::core::{self, Core, Receipt};
use crate::raft::inbox::Inbox;
use crate::random::{Random, Seeded};
use crate::tasks::{Gate, Tasks};
use crate::test_cluster::{has_log, parts};
use crate::transport::BoxFuture;
use crate::waiters::Waiters;

/// The proposer in these tests. It is registered once, and is not a Raft member.
const CLIENT: MemberId = MemberId(99);
/// The leader and its vote in tests that call an inbox directly.
pub const LEADER: MemberId = MemberId(1);
pub const VOTE: Vote = Vote {
    term: 5,
    node: LEADER.0,
    committed: true,
};

/// The network, shared by all members.
#[derive(Default)]
struct Net {
    /// The inboxes of the running members.
    inboxes: BTreeMap<MemberId, Inbox>,
    /// Blocked directions, as (from, to).
    cut: BTreeSet<(MemberId, MemberId)>,
    delay: Duration,
    /// The number of undelivered requests to each member.
    undelivered: BTreeMap<MemberId, u64>,
    /// Number of delivered snapshot chunks.
    chunks: u64,
    /// Sending to this member panics.
    panic_target: Option<MemberId>,
}

impl Net {
    fn is_cut(&self, from: MemberId, to: MemberId) -> bool {
        self.cut.contains(&(from, to))
    }
}

#[derive(Clone)]
struct TestLink {
    me: MemberId,
    net: Arc<Mutex<Net>>,
}

impl TestLink {
    async fn exchange(&self, to: MemberId, request: Request) -> Result<Reply, LinkError> {
        let (inbox, cut, delay) = {
            let mut net = self.net.lock();
            assert!(net.panic_target != Some(to), "injected panic");
            let inbox = net.inboxes.get(&to).cloned();
            let cut = net.is_cut(self.me, to);
            if inbox.is_none() || cut {
                *net.undelivered.entry(to).or_default() += 1;
            }
            (inbox, cut, net.delay)
        };
        if cut {
            std::future::pending().await
        }
        let inbox = inbox.ok_or(LinkError::Unreachable)?;
        if matches!(request, Request::SnapshotChunk { .. }) {
            self.net.lock().chunks += 1;
        }
        sleep(delay).await;
        let reply = inbox.serve(self.me, request).await;
        sleep(delay).await;
        if self.net.lock().is_cut(to, self.me) {
            std::future::pending().await
        }
        Ok(reply)
    }
}

impl Link for TestLink {
    fn call(
        &self,
        to: MemberId,
        request: Request,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Reply, LinkError>> {
        Box::pin(async move {
            let exchange = timeout(limit, self.exchange(to, request));
            exchange.await.unwrap_or(Err(LinkError::NoReply))
        })
    }

    fn peers(&self) -> Vec<Hello> {
        Vec::new()
    }

    fn greet<'a>(
        &'a self,
        _address: &'a str,
        _limit: Duration,
    ) -> BoxFuture<'a, Result<Hello, LinkError>> {
        Box::pin(std::future::ready(Err(LinkError::Unreachable)))
    }

    fn renew(&self) {}

    fn close(&self) {}

    fn connected(&self, to: MemberId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            loop {
                let connected = {
                    let net = self.net.lock();
                    let cut = net.is_cut(self.me, to) || net.is_cut(to, self.me);
                    !cut && net.inboxes.contains_key(&to)
                };
                if connected {
                    return;
                }
                sleep(Duration::from_millis(10)).await;
            }
        })
    }
}

pub(super) struct Member {
    pub(super) id: MemberId,
    pub(super) core: Core,
    /// Pauses or kills the member's tasks.
    pub(super) gate: Arc<Gate>,
    pub(super) fatal: oneshot::Receiver<Fatal>,
}

pub(super) struct World {
    seed: u64,
    net: Arc<Mutex<Net>>,
    pub(super) disks: BTreeMap<MemberId, SimDisk>,
    pub(super) members: BTreeMap<MemberId, Member>,
    pub(super) settings: Settings,
    client: Option<Incarnation>,
    sequence: u64,
    /// The acknowledged writes.
    puts: BTreeMap<String, Bytes>,
    starts: u64,
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        let mut settings = Settings::new("member");
        settings.segment_bytes = 1 << 20;
        settings.snapshot_entries = u64::MAX;
        Self {
            seed,
            net: Arc::default(),
            disks: BTreeMap::new(),
            members: BTreeMap::new(),
            settings,
            client: None,
            sequence: 0,
            puts: BTreeMap::new(),
            starts: 0,
        }
    }

    /// Creates a cluster of `count` voters, founded by member 1.
    pub(super) async fn with_voters(seed: u64, count: u64) -> Self {
        let mut world = Self::new(seed);
        world.begin(count).await;
        world
    }

    pub(super) async fn begin(&mut self, count: u64) {
        for id in 1..=count {
            self.start(id).await;
        }
        self.member(1).core.found().await.expect("an empty log");
        let leader = self.leader(Duration::from_secs(1)).await;
        for id in 2..=count {
            self.add_learner(leader, id).await;
        }
        self.set_voters(leader, 1..=count).await;
    }

    pub(super) async fn add_learner(&self, leader: u64, id: u64) {
        let core = &self.member(leader).core;
        core.add_learner(MemberId(id)).await.expect("added");
    }

    pub(super) async fn set_voters(&self, leader: u64, voters: impl IntoIterator<Item = u64>) {
        let voters = voters.into_iter().map(MemberId).collect();
        let core = &self.member(leader).core;
        core.replace_voters(voters).await.expect("changed");
    }

    pub(super) async fn start(&mut self, id: u64) {
        let member = MemberId(id);
        self.starts += 1;
        let name = |of: &str| format!("{of}/{id}/{}", self.starts);
        let seed = self.seed;
        let disk = self
            .disks
            .entry(member)
            .or_insert_with(|| SimDisk::new(Arc::new(Seeded::new(seed, &format!("disk/{id}")))));
        let log_exists = has_log(disk);
        let gate = Gate::new(Box::new(Seeded::new(self.seed, &name("gate"))));
        let tasks = Tasks::gated(gate.clone());
        let random = Arc::new(Seeded::new(self.seed, &name("member")));
        let parts = parts(disk, 0, random.clone(), tasks.clone());
        let link = Arc::new(TestLink {
            me: member,
            net: self.net.clone(),
        });
        let waiters = Waiters::new(BootNonce(random.u64()), &Limits::format_1());
        let settings = self.settings.clone();
        let starting = tasks.spawn(async move {
            let recovered = core::recover(&settings, &parts, member, log_exists);
            let recovered = recovered.expect("it is whole");
            let started = core::start(&settings, &parts, recovered, member, link, waiters);
            let (core, fatal) = started.await.expect("it starts");
            let compaction = Compaction::new(core.clone(), settings, parts.spawner.clone());
            parts.tasks.spawn(compaction.run(|| false));
            (core, fatal)
        });
        let (core, fatal) = starting.await.expect("it does not panic");
        let inbox = Inbox::new(core.clone());
        self.net.lock().inboxes.insert(member, inbox);
        let id = member;
        let started = Member {
            id,
            core,
            gate,
            fatal,
        };
        self.members.insert(member, started);
    }

    /// Ends a member as SIGKILL does.
    pub(super) fn kill(&mut self, id: u64) {
        self.stop_process(id).kill();
    }

    /// Stops a member and loses some or all of its unsynced data.
    pub(super) fn power_cut(&mut self, id: u64) {
        self.stop_process(id).power_cut();
    }

    fn stop_process(&mut self, id: u64) -> &SimDisk {
        let id = MemberId(id);
        let member = self.members.remove(&id).expect("it runs");
        self.net.lock().inboxes.remove(&id);
        member.gate.kill();
        &self.disks[&id]
    }

    pub(super) fn member(&self, id: u64) -> &Member {
        &self.members[&MemberId(id)]
    }

    pub(super) fn inbox(&self, id: u64) -> Inbox {
        self.net.lock().inboxes[&MemberId(id)].clone()
    }

    pub(super) fn is_running(&self, id: u64) -> bool {
        self.members.contains_key(&MemberId(id))
    }

    pub(super) fn set_delay(&self, delay: Duration) {
        self.net.lock().delay = delay;
    }

    pub(super) fn panic_when_sending_to(&self, at: u64) {
        self.net.lock().panic_target = Some(MemberId(at));
    }

    /// Drops all messages in one direction.
    pub(super) fn cut_one_way(&self, from: u64, to: u64) {
        let direction = (MemberId(from), MemberId(to));
        self.net.lock().cut.insert(direction);
    }

    pub(super) fn cut_off(&self, id: u64) {
        let all: Vec<_> = self.disks.keys().map(|member| member.0).collect();
        for other in all.into_iter().filter(|other| *other != id) {
            self.cut_one_way(id, other);
            self.cut_one_way(other, id);
        }
    }

    pub(super) fn heal(&self) {
        self.net.lock().cut.clear();
    }

    /// Chunks of snapshots that were delivered.
    pub(super) fn chunks(&self) -> u64 {
        self.net.lock().chunks
    }

    /// The number of undelivered requests to a member.
    pub(super) fn undelivered(&self, to: u64) -> u64 {
        let net = self.net.lock();
        net.undelivered
            .get(&MemberId(to))
            .copied()
            .unwrap_or_default()
    }

    /// The member that leads with a quorum behind it.
    pub(super) async fn leader(&self, limit: Duration) -> u64 {
        let began = Instant::now();
        loop {
            let mut members = self.members.values();
            if let Some(leader) = members.find(|member| member.core.has_quorum()) {
                return leader.id.0;
            }
            assert!(began.elapsed() <= limit, "nobody leads after {limit:?}");
            sleep(Duration::from_millis(5)).await;
        }
    }

    async fn propose(&self, body: EntryBody) -> Receipt {
        let began = Instant::now();
        loop {
            let leader = self.leader(Duration::from_secs(10)).await;
            let command = Command::new(body.clone()).expect("it fits");
            let core = &self.member(leader).core;
            let mut receiver = core.propose(command).await.expect("it runs");
            match timeout(Duration::from_secs(2), receiver.receipt()).await {
                Ok(Receipt::Applied) => return Receipt::Applied,
                // Proposed again under the same id.
                Ok(Receipt::NotLeader | Receipt::Ended) | Err(_) => {}
            }
            assert!(began.elapsed() < Duration::from_secs(20), "no progress");
        }
    }

    /// Puts a new key with a value of this size.
    pub(super) async fn put(&mut self, bytes: usize) {
        let incarnation = match self.client {
            Some(client) => client,
            None => self.register().await,
        };
        self.sequence += 1;
        let key = format!("key {:06}", self.sequence);
        let value = Bytes::from(vec![self.sequence as u8; bytes]);
        let write = Write {
            key: Bytes::from(key.clone().into_bytes()),
            expect: Expect::Any,
            action: Action::Put {
                value: value.clone(),
                owner: None,
            },
        };
        let proposal = Proposal {
            id: ProposalId {
                incarnation,
                sequence: self.sequence,
            },
            lowest_unanswered: self.sequence,
            op: Op::Write(write),
        };
        let body = EntryBody {
            proposals: vec![proposal],
            command: None,
        };
        self.propose(body).await;
        self.puts.insert(key, value);
    }

    async fn register(&mut self) -> Incarnation {
        let registration = Registration {
            member: CLIENT,
            nonce: BootNonce(1),
            latest: None,
            info: MemberInfo {
                formats: (1, 1),
                ..MemberInfo::default()
            },
        };
        let body = EntryBody {
            proposals: Vec::new(),
            command: Some(InternalCommand::Register(registration)),
        };
        self.propose(body).await;
        let leader = self.leader(Duration::from_secs(1)).await;
        let incarnation = {
            let state = self.member(leader).core.machine().read().expect("open");
            state.members().get(CLIENT).expect("registered").incarnation
        };
        self.client = Some(incarnation);
        incarnation
    }

    /// Waits until all running members have the same state, which includes every acknowledged write.
    pub(super) async fn wait_until_settled(&self, limit: Duration) {
        let began = Instant::now();
        while let Err(why) = self.is_settled() {
            assert!(began.elapsed() < limit, "after {limit:?}: {why}");
            sleep(Duration::from_millis(20)).await;
        }
    }

    fn is_settled(&self) -> Result<(), String> {
        let mut hashes = BTreeMap::new();
        for member in self.members.values() {
            let id = member.id;
            let state = member.core.machine().read();
            let state = state.ok_or_else(|| format!("{id} is not open"))?;
            let applied = member.core.machine().progress().next;
            if member.core.last().map_or(0, |last| last.index + 1) != applied {
                return Err(format!("{id} has not applied all"));
            }
            for (key, value) in &self.puts {
                let found = state.get(key.as_bytes()).map(|found| found.value);
                if found.as_ref() != Some(value) {
                    return Err(format!("{id} lacks {key}, applied {applied}"));
                }
            }
            hashes.insert((applied, state.hash()), id);
        }
        match hashes.len() {
            1 => Ok(()),
            _ => Err(format!("different states: {hashes:?}")),
        }
    }

    /// The terms of the running members.
    pub(super) fn terms(&self) -> BTreeSet<u64> {
        let terms = self.members.values().map(|member| member.core.term());
        terms.collect()
    }
}

pub(super) async fn sleep_ms(millis: u64) {
    sleep(Duration::from_millis(millis)).await;
}

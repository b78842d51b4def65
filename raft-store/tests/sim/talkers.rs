//! Checks channels. Each process runs one *talker* per peer, which keeps reopening a channel and
//! sends numbered frames. The frames of one opening must all arrive, once and in order. None may
//! come from an earlier opening or from a run known to be dead, and a lost peer must be reported.
//!
//! An *opening* is one use of a channel, from the call that opens it until it closes.
//!
//! While a talker receives, it also *polls* its own store for the state of the peer's run. The test's time limits are counted in
//! these polls, so that a pause of the talker's own process adds only one poll, however long it lasts.
//!
//! `World` is the simulated cluster, and `trace.violated` fails the test.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_store::ids::{Incarnation, MemberId};
use raft_store::random::{Random, Seeded};
use raft_store::tasks::Tasks;
use raft_store::{Channel, ChannelError, ChannelReceiver, ChannelSender, Store};
use tokio::time::{Instant, sleep, timeout};

use super::model::MemberIndex;
use super::world::{Running, World};

const NAME: &str = "talk";
/// The interval between checks of the peer.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const MAX_PAUSE_MS: u64 = 300;
/// The number of polls for which a channel may stay open although it is silent or its peer's run is
/// dead. A peer times out after 2 s, and its traffic may be delayed by another 2 s.
const STALE_POLLS_MAX: u32 = 16;
/// No frame may arrive once the peer's run has been known to be dead for this many polls.
const DEAD_POLLS_MAX: u32 = 2;
const MAX_PADDING_BYTES: u64 = 3000;

/// Identifies a frame. Frames must arrive in the order of their IDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FrameId {
    run: u64,
    opening: u64,
    number: u64,
}

impl FrameId {
    fn frame(self, random: &Seeded) -> Vec<u8> {
        let fields = [self.run, self.opening, self.number];
        let mut frame: Vec<u8> = fields
            .iter()
            .flat_map(|field| field.to_le_bytes())
            .collect();
        frame.resize(frame.len() + random.below(MAX_PADDING_BYTES) as usize, 0);
        frame
    }

    fn read(frame: &[u8]) -> Option<Self> {
        let field = |index: usize| {
            let bytes = frame.get(8 * index..8 * index + 8)?;
            Some(u64::from_le_bytes(bytes.try_into().ok()?))
        };
        let (run, opening, number) = (field(0)?, field(1)?, field(2)?);
        Some(Self {
            run,
            opening,
            number,
        })
    }
}

/// When a frame last arrived, for each (sender, receiver).
pub type LastFrameTimes = BTreeMap<(MemberIndex, MemberIndex), Instant>;

/// One process's end of the channel to one peer.
struct Talker {
    world: World,
    number: MemberIndex,
    peer: MemberIndex,
    store: Store,
    random: Seeded,
    /// How often the channel has been opened.
    openings: u64,
    /// The last frame that came.
    last: Option<FrameId>,
}

/// Starts the talkers of a process. They end with it.
pub fn spawn(world: &World, number: MemberIndex, process: &Running) {
    for peer in (0..world.count()).filter(|peer| *peer != number) {
        let stream = format!("talker/{number}/{peer}/{}", process.start_number);
        let talker = Talker {
            world: world.clone(),
            number,
            peer,
            store: process.store.clone(),
            random: Seeded::new(world.seed, &stream),
            openings: 0,
            last: None,
        };
        Tasks::gated(process.gate.clone()).spawn(talker.run());
    }
}

impl Talker {
    async fn run(mut self) {
        let peer = self.world.id(self.peer);
        while self.world.trace.violation().is_none() {
            let deadline = Instant::now() + Duration::from_secs(5);
            match self.store.channel(NAME, peer, deadline).await {
                Ok(channel) => self.talk(channel).await,
                Err(ChannelError::Unreachable | ChannelError::NotRegistered) => {}
                Err(other) => self.violated(format!("no channel: {other}")),
            }
            sleep(Duration::from_millis(self.random.below(MAX_PAUSE_MS))).await;
        }
    }

    fn violated(&self, what: String) {
        let (number, peer) = (self.number, self.peer);
        self.world
            .trace
            .violated(format!("channel of {number} with {peer}: {what}"));
    }

    /// Sends and receives until the channel closes.
    async fn talk(&mut self, channel: Channel) {
        let Channel { sender, receiver } = channel;
        self.openings += 1;
        let run = self.store.incarnation().map_or(0, |run| run.0);
        let frame_id = FrameId {
            run,
            opening: self.openings,
            number: 0,
        };
        let stream = format!("{}/{}/{}/{run}", self.number, self.peer, self.openings);
        let random = Seeded::new(self.world.seed, &stream);
        let sending = send(sender, frame_id, random);
        tokio::join!(biased; sending, self.listen(receiver));
    }

    /// Checks the frames of one opening until the channel closes. The channel must close in time if the peer falls silent or its
    /// run dies, and must then report the run that sent the frames.
    async fn listen(&mut self, mut receiver: ChannelReceiver) {
        let mut state = Opening::default();
        let peer = receiver.peer();
        let mut next_poll = Instant::now() + POLL_INTERVAL;
        loop {
            let received = timeout(next_poll - Instant::now(), receiver.receive()).await;
            match received {
                Ok(Ok(frame)) => self.check_frame(&mut state, FrameId::read(&frame)),
                Ok(Err(gone)) => {
                    let run = state.last.map(|frame_id| Incarnation(frame_id.run));
                    if run.is_some() && gone.incarnation != run {
                        self.violated(format!(
                            "{run:?} is gone, but the channel reported {gone:?}"
                        ));
                    }
                    return self.world.history.lock().counts.channels_closed += 1;
                }
                Err(_) => {}
            }
            if Instant::now() >= next_poll {
                state.poll_peer(&self.store, peer);
                next_poll = Instant::now() + POLL_INTERVAL;
            }
            let overdue =
                state.silent_polls > STALE_POLLS_MAX || state.dead_polls > STALE_POLLS_MAX;
            // The channel may stay open if this talker's own run is dead or its store has failed (`should_exit`). Such a process
            // is no longer notified of lost peers, and the test may not have restarted it yet.
            if overdue && !self.world.should_exit(self.number) {
                return self.violated(format!(
                    "still open although the sender of {:?} is gone",
                    state.last
                ));
            }
        }
    }

    fn check_frame(&mut self, state: &mut Opening, frame_id: Option<FrameId>) {
        let Some(frame_id) = frame_id else {
            return self.violated("received a malformed frame".into());
        };
        let last_of_any_opening = self.last.replace(frame_id);
        let previous = state.last.replace(frame_id);
        // Within an opening, each frame has the next number. The first frame has the number 0, and must belong to a later opening
        // or run of the sender than all frames before it.
        let follows = match previous {
            Some(previous) => {
                let number = previous.number + 1;
                frame_id == FrameId { number, ..previous }
            }
            None => frame_id.number == 0 && last_of_any_opening < Some(frame_id),
        };
        if !follows {
            self.violated(format!(
                "{frame_id:?} is out of order after {previous:?} (of any opening: {last_of_any_opening:?})"
            ));
        }
        if state.dead_polls >= DEAD_POLLS_MAX {
            self.violated(format!("{frame_id:?} came from a dead run"));
        }
        state.silent_polls = 0;
        self.world.history.lock().counts.frames += 1;
        let pair = (self.peer, self.number);
        self.world.last_frames.lock().insert(pair, Instant::now());
    }
}

/// Sends small bursts of frames at random intervals.
async fn send(sender: ChannelSender, mut frame_id: FrameId, random: Seeded) {
    loop {
        for _ in 0..1 + random.below(4) {
            if sender.send(&frame_id.frame(&random)).await.is_err() {
                return;
            }
            frame_id.number += 1;
        }
        sleep(Duration::from_millis(random.below(MAX_PAUSE_MS))).await;
    }
}

/// The receiver's state for one opening of a channel.
#[derive(Default)]
struct Opening {
    last: Option<FrameId>,
    silent_polls: u32,
    /// Polls since the peer's run was known to be dead.
    dead_polls: u32,
}

impl Opening {
    /// Counts one poll. Nothing is counted before the first frame, because the peer may not have opened the channel yet.
    fn poll_peer(&mut self, store: &Store, peer: MemberId) {
        let Some(FrameId { run, .. }) = self.last else {
            return;
        };
        self.silent_polls += 1;
        let status = store.status();
        let members = status.into_iter().flat_map(|status| status.members);
        let known = members
            .filter(|member| member.member == peer)
            .find_map(|member| member.run);
        // `known` is the peer's latest run that this store knows of, and whether that run is live. The sender's run is certainly
        // dead only if it is that run and not live, or if a later run has registered. Otherwise it is live, or this store has not
        // learned of it yet.
        let may_be_live = known.is_none_or(|(known, live)| known.0 < run || known.0 == run && live);
        self.dead_polls = if may_be_live { 0 } else { self.dead_polls + 1 };
    }
}

impl World {
    /// Checks that frames flow again between all pairs of members.
    pub async fn wait_for_all_channels(&self, limit: Duration) {
        let since = Instant::now();
        let count = self.count();
        let pairs = || (0..count).flat_map(|from| (0..count).map(move |to| (from, to)));
        let silent_pair = || {
            let last_frames = self.last_frames.lock();
            let is_heard = |pair: &(MemberIndex, MemberIndex)| last_frames.get(pair) > Some(&since);
            pairs().find(|pair| pair.0 != pair.1 && !is_heard(pair))
        };
        if !self.wait(limit, || silent_pair().is_none()).await {
            let what = format!(
                "no frame for {limit:?} between (sender, receiver) {:?}",
                silent_pair()
            );
            self.trace.violated(what);
        }
    }
}

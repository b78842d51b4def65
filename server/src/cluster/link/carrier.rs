//! What carries a link over one connection after another. Each end keeps the frames that the other has not confirmed, and a
//! new connection begins with how many each has had: so frames go on where they stopped.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use raft_store::ids::Incarnation;
use raft_store::{Channel, ChannelReceiver, ChannelSender, SendError};
use tokio::sync::mpsc;

use super::{Link, arrived};
use crate::cluster::wire::WireEnd;
use crate::cluster::wire_frame::{Frame, Word};

/// Frames are confirmed when so many bytes have come; each counts [`FRAME_BYTES`] more.
const CONFIRM_BYTES: usize = 64 * 1024;
/// What keeping a frame takes beside its bytes.
const FRAME_BYTES: usize = 256;

/// Is told of each wire that the peer opens, with what it is for. It must not wait.
pub type Opened = Arc<dyn Fn(Bytes, WireEnd) + Send + Sync>;

/// What has passed on a link.
#[derive(Default)]
struct Passed {
    /// The peer's number for its end, once it has said that.
    peer: Option<u64>,
    /// The peer is of a version whose links end with their connections.
    is_older: bool,
    /// Sent, and not confirmed.
    kept: VecDeque<Frame>,
    confirmed: u64,
    had: u64,
}

impl Passed {
    fn confirm(&mut self, had: u64) {
        let newly = (had.saturating_sub(self.confirmed) as usize).min(self.kept.len());
        self.kept.drain(..newly);
        self.confirmed += newly as u64;
    }
}

/// See the module's documentation. Dropped, it ends the link.
pub struct Carrier {
    link: Arc<Link>,
    waiting: mpsc::UnboundedReceiver<Frame>,
    opened: Opened,
    /// Tells this link from earlier ones to the same run; from 1.
    number: u64,
    passed: Mutex<Passed>,
    /// It has said its hello on the connection that it is about to run on.
    has_greeted: bool,
}

impl Carrier {
    /// Of a new link to this run.
    pub fn new(peer: Incarnation, number: u64, opened: Opened) -> Carrier {
        let (link, waiting) = Link::new(peer);
        Carrier {
            link: Arc::new(link),
            waiting,
            opened,
            number,
            passed: Mutex::default(),
            has_greeted: false,
        }
    }

    /// Where wires are opened.
    pub fn link(&self) -> &Arc<Link> {
        &self.link
    }

    /// Whether the link can go on over another connection.
    pub fn may_go_on(&self) -> bool {
        self.passed.lock().peer.is_some()
    }

    /// The link for a new connection: this one where the peer has kept its end too, else a new one with this number.
    /// Where the connection ends meanwhile, it stays this one.
    pub async fn meet(mut self, channel: &mut Channel, number: u64) -> Carrier {
        let (peer, had) = {
            let passed = self.passed.lock();
            (passed.peer.unwrap_or_default(), passed.had)
        };
        let own = self.number;
        self.has_greeted = true;
        let hello = Word::Hello { own, peer, had }.encode();
        let _ = channel.sender.send(&hello).await;
        let Ok(answer) = channel.receiver.receive().await else {
            return self;
        };
        let peers = match Word::decode(&answer) {
            Some(Word::Hello {
                own: its,
                peer: ours,
                had,
            }) if (its, ours) == (peer, own) => {
                self.passed.lock().confirm(had);
                tracing::info!(run = %self.link.peer, "a link that broke goes on where it stopped");
                return self;
            }
            Some(Word::Hello { own, peer: 0, .. }) => Some(own),
            // It finds the same, and says the hello of a new link next.
            _ => None,
        };
        let new = Carrier::new(self.link.peer, number, self.opened.clone());
        new.passed.lock().peer = peers;
        new
    }

    /// Carries frames until the connection ends.
    pub async fn run(&mut self, channel: Channel) {
        let Channel { sender, receiver } = channel;
        if !std::mem::take(&mut self.has_greeted) {
            let (own, peer, had) = (self.number, 0, 0);
            let _ = sender.send(&Word::Hello { own, peer, had }.encode()).await;
        }
        let ends = Ends {
            link: &self.link,
            passed: &self.passed,
            to: &sender,
        };
        tokio::select! {
            _ = ends.write(&mut self.waiting) => {}
            () = ends.read(receiver, &self.opened) => {}
        }
    }
}

impl Drop for Carrier {
    fn drop(&mut self) {
        // First: who opens a wire from now on finds the link ended.
        self.waiting.close();
        self.link.outbox.lose_all();
    }
}

/// What writing and reading on one connection share.
struct Ends<'a> {
    link: &'a Link,
    passed: &'a Mutex<Passed>,
    to: &'a ChannelSender,
}

impl Ends<'_> {
    /// Sends what the peer lacks, then what gathers. Before it waits for more, other tasks run, which may add to it.
    async fn write(&self, waiting: &mut mpsc::UnboundedReceiver<Frame>) -> Result<(), SendError> {
        let mut bytes = BytesMut::new();
        let lacking = self.passed.lock().kept.clone();
        for frame in lacking {
            frame.encode(&mut bytes);
            self.to.send(&bytes).await?;
        }
        while let Some(frame) = waiting.recv().await {
            frame.encode(&mut bytes);
            let name = frame.name();
            self.keep(frame);
            match self.to.send(&bytes).await {
                // What one client has caused ends its wire, and no other.
                Err(SendError::TooLarge { .. }) => {
                    tracing::error!("a frame to a member is too large: its wire is cut");
                    self.passed.lock().kept.pop_back();
                    self.link.outbox.lose(name);
                }
                sent => sent?,
            }
        }
        Ok(())
    }

    fn keep(&self, frame: Frame) {
        let mut passed = self.passed.lock();
        if !passed.is_older {
            passed.kept.push_back(frame);
        }
    }

    async fn read(&self, mut from: ChannelReceiver, opened: &Opened) {
        let mut unconfirmed = 0;
        while let Ok(bytes) = from.receive().await {
            if let Some(word) = Word::decode(&bytes) {
                self.hear(word);
                continue;
            }
            unconfirmed += FRAME_BYTES + bytes.len();
            // The reader never waits: where there is no room for the word, the next frame brings it.
            if let Some(had) = self.count().filter(|_| unconfirmed >= CONFIRM_BYTES)
                && self.to.try_send(&Word::Had(had).encode()).is_ok()
            {
                unconfirmed = 0;
            }
            if let Some(frame) = Frame::decode(bytes) {
                arrived(frame, &self.link.outbox, &**opened);
            }
        }
    }

    fn hear(&self, word: Word) {
        let mut passed = self.passed.lock();
        match word {
            Word::Hello { own, peer: 0, .. } => passed.peer = Some(own),
            // For a link that this end has given up: the hello of a new one follows.
            Word::Hello { .. } => {}
            Word::Had(had) => passed.confirm(had),
        }
    }

    /// A frame has come; the how many-th, where the peer wants to know.
    fn count(&self) -> Option<u64> {
        let mut passed = self.passed.lock();
        if passed.peer.is_none() {
            (passed.is_older, passed.kept) = (true, VecDeque::new());
        }
        passed.had += 1;
        passed.peer.map(|_| passed.had)
    }
}

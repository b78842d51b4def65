//! Channels carry frames of bytes, in order and without replies, to and from one run of a peer.
//!
//! A channel has a name and, in each direction, a byte credit that its reader returns as it reads, so a slow reader blocks only
//! its own channel. Opening a channel grants the first credit, so nothing is sent without a reader. A channel closes with its
//! connection and reports that immediately; the last frames may or may not have arrived. Frames share buffers, so neither sending
//! nor reading needs an allocation, a system call or a task wake-up per frame.
//!
//! A peer's *floor* is its oldest run that may still be alive.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Buf, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::connection::Connection;
use super::frame::{self, Control, HEAD_BYTES};
use super::outbox::Put;
use crate::ids::{Incarnation, MemberId};
use crate::limits::{CHANNEL_BYTES, CHANNELS, FRAME_BYTES};
use crate::notifier::Notifier;

/// Credit is returned once this many bytes have been read.
const CREDIT_STEP: usize = CHANNEL_BYTES / 4;
/// Copied frames are collected into buffers of about this size.
const COPY_BUFFER_BYTES: usize = 32 * 1024;

/// The peer's process is no longer reachable: the connection has closed, or the peer has restarted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the peer's process has exited")]
pub struct Gone {
    /// The peer's run, if it identified itself on this connection.
    pub incarnation: Option<Incarnation>,
}

/// Why a channel could not be opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChannelError {
    #[error("timed out connecting to the peer")]
    Unreachable,
    #[error("the channel is open already")]
    Taken,
    #[error("a peer has {CHANNELS} channels at most, with names of 1 to 64 bytes")]
    TooMany,
    /// This process is not registered in the cluster yet, or was declared dead.
    #[error("this process is not registered in the cluster")]
    NotRegistered,
}

/// Why a frame was not sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    #[error(transparent)]
    Gone(#[from] Gone),
    /// The reader or the connection is too slow. Only [`ChannelSender::try_send`] returns this.
    #[error("the channel is full")]
    Full,
    /// The frame is too large, and no part of it was sent.
    #[error("a frame over {limit_bytes} bytes")]
    TooLarge { limit_bytes: usize },
}

/// Both directions of a channel.
pub struct Channel {
    pub sender: ChannelSender,
    pub receiver: ChannelReceiver,
}

impl Channel {
    /// Waits until the peer has opened this channel. Returns `false` if the connection closes first.
    pub(super) async fn opened_by_peer(&self) -> bool {
        let outcome = || {
            if self.sender.connection.channels.has_ended() {
                Some(false)
            } else {
                self.receiver.inbox.state.lock().number.map(|_| true)
            }
        };
        self.sender.outgoing.changed.wait(outcome).await
    }
}

/// Sends frames. Clones send on the same channel.
#[derive(Clone)]
pub struct ChannelSender {
    connection: Arc<Connection>,
    outgoing: Arc<Outgoing>,
}

/// Receives frames. After it is dropped, the channel can be reopened, and the new receiver gets the unread frames.
pub struct ChannelReceiver {
    connection: Arc<Connection>,
    inbox: Arc<Inbox>,
    /// The unread frames of the current buffer.
    current: Bytes,
    /// Bytes that were read since credit was last returned to the sender.
    unreturned_credit: usize,
}

/// The sending end. `number` identifies the channel in this side's frames; the peer numbers its own direction independently.
struct Outgoing {
    number: u16,
    /// How many bytes this side may still send: none before the peer has opened the channel.
    credit: Mutex<usize>,
    changed: Notifier,
}

/// The receiving end.
#[derive(Default)]
pub(super) struct Inbox {
    state: Mutex<InboxState>,
    /// Only the receiver waits on this.
    arrived: Notify,
}

#[derive(Default)]
struct InboxState {
    /// Buffers that each hold one or more complete frames.
    buffers: VecDeque<Bytes>,
    /// Copied frames that follow those in `buffers`.
    copied: BytesMut,
    /// The peer's number for this channel, once the peer has opened it.
    number: Option<u16>,
    /// How many bytes the peer may still send: none before the channel is opened here.
    credit: usize,
    connection_closed: bool,
    /// The sending process is dead or replaced, so its frames are dropped.
    stale: bool,
}

/// All channels of one connection.
#[derive(Default)]
pub(super) struct Channels(Mutex<ChannelTable>);

#[derive(Default)]
struct ChannelTable {
    by_name: BTreeMap<String, Endpoint>,
    /// The number of channels opened on this side, which determines the next channel number.
    outgoing_count: u16,
    /// Inboxes in the order of the peer's channel numbers.
    inboxes: Vec<Arc<Inbox>>,
    ended: bool,
    /// The incarnation that the peer announced.
    peer_run: Option<Incarnation>,
}

#[derive(Default)]
struct Endpoint {
    /// `None` while only the peer has opened the channel.
    outgoing: Option<Arc<Outgoing>>,
    inbox: Arc<Inbox>,
    has_receiver: bool,
}

/// A protocol violation by the peer.
#[derive(Debug)]
pub(super) struct ProtocolViolation;

impl Channels {
    /// Opens the channel `name` on a connection. `own` is this process's incarnation.
    pub(super) fn open(
        connection: &Arc<Connection>,
        name: &str,
        own: Incarnation,
    ) -> Result<Channel, ChannelError> {
        let mut table = connection.channels.0.lock();
        let table = &mut *table;
        if table.ended {
            return Err(ChannelError::Unreachable);
        }
        let existing = table.by_name.get(name);
        let is_new = existing.is_none_or(|endpoint| endpoint.outgoing.is_none());
        let is_full = is_new && usize::from(table.outgoing_count) >= CHANNELS;
        if is_full || name.is_empty() || name.len() > frame::NAME_BYTES {
            return Err(ChannelError::TooMany);
        }
        let endpoint = table.by_name.entry(name.to_owned()).or_default();
        if std::mem::replace(&mut endpoint.has_receiver, true) {
            return Err(ChannelError::Taken);
        }
        let outgoing = endpoint.outgoing.get_or_insert_with(|| {
            let number = frame::FIRST_CHANNEL + table.outgoing_count;
            table.outgoing_count += 1;
            let mut inbox_state = endpoint.inbox.state.lock();
            // Each side grants the full credit by opening the channel. The peer has done so if its number is known.
            inbox_state.credit = CHANNEL_BYTES;
            let credit = inbox_state.number.map_or(0, |_| CHANNEL_BYTES);
            drop(inbox_state);
            let name = name.to_owned();
            let token = own.0;
            connection.send_control(&Control::Open {
                number,
                token,
                name,
            });
            Arc::new(Outgoing {
                number,
                credit: Mutex::new(credit),
                changed: Notifier::default(),
            })
        });
        let sender = ChannelSender {
            connection: connection.clone(),
            outgoing: outgoing.clone(),
        };
        let receiver = ChannelReceiver {
            connection: connection.clone(),
            inbox: endpoint.inbox.clone(),
            current: Bytes::new(),
            unreturned_credit: 0,
        };
        Ok(Channel { sender, receiver })
    }

    /// Handles the peer opening a channel. `peer_run` is the peer's incarnation, and `floor` its oldest one that may be alive.
    pub(super) fn handle_open(
        &self,
        number: u16,
        peer_run: Incarnation,
        name: String,
        floor: Incarnation,
    ) -> Result<(), ProtocolViolation> {
        let mut table = self.0.lock();
        let expected = usize::from(number.wrapping_sub(frame::FIRST_CHANNEL));
        if table.peer_run.is_some_and(|known| known != peer_run) {
            return Err(ProtocolViolation);
        }
        // Channel numbers must be assigned consecutively.
        if expected != table.inboxes.len() || expected >= CHANNELS {
            return Err(ProtocolViolation);
        }
        let ended = table.ended;
        let endpoint = table.by_name.entry(name).or_default();
        let inbox = endpoint.inbox.clone();
        if inbox.state.lock().number.replace(number).is_some() {
            return Err(ProtocolViolation);
        }
        if let Some(outgoing) = endpoint.outgoing.as_ref().filter(|_| !ended) {
            *outgoing.credit.lock() = CHANNEL_BYTES;
            outgoing.changed.notify_all();
        }
        let stale = peer_run < floor;
        table.inboxes.push(inbox);
        table.peer_run = Some(peer_run);
        drop(table);
        if stale {
            self.raise_floor(floor);
        }
        Ok(())
    }

    /// Adds credit that the peer has returned.
    pub(super) fn add_credit(&self, number: u16, bytes: u64) -> Result<(), ProtocolViolation> {
        let table = self.0.lock();
        let outgoing = table
            .by_name
            .values()
            .filter_map(|endpoint| endpoint.outgoing.as_ref());
        let outgoing = outgoing.clone().find(|other| other.number == number);
        let outgoing = outgoing.ok_or(ProtocolViolation)?.clone();
        if table.ended {
            return Ok(());
        }
        // Lock before releasing `table`, so that no credit is added after `end` has cleared it.
        let mut credit = outgoing.credit.lock();
        drop(table);
        let sum = usize::try_from(bytes)
            .ok()
            .and_then(|bytes| credit.checked_add(bytes));
        *credit = sum
            .filter(|sum| *sum <= CHANNEL_BYTES)
            .ok_or(ProtocolViolation)?;
        drop(credit);
        outgoing.changed.notify_all();
        Ok(())
    }

    /// The inbox of the channel to which the peer has assigned `number`.
    pub(super) fn inbox(&self, number: u16) -> Option<Arc<Inbox>> {
        let at = usize::from(number.wrapping_sub(frame::FIRST_CHANNEL));
        self.0.lock().inboxes.get(at).cloned()
    }

    /// Closes all channels and wakes their users.
    pub(super) fn end(&self) {
        let mut table = self.0.lock();
        table.ended = true;
        for endpoint in table.by_name.values() {
            endpoint.inbox.state.lock().connection_closed = true;
            endpoint.inbox.arrived.notify_one();
            if let Some(outgoing) = &endpoint.outgoing {
                *outgoing.credit.lock() = 0;
                outgoing.changed.notify_all();
            }
        }
    }

    /// Closes the channels if the peer's run is older than `floor`. Returns the number of dropped frames.
    pub(super) fn raise_floor(&self, floor: Incarnation) -> u64 {
        let table = self.0.lock();
        if table.peer_run.is_none_or(|run| run >= floor) {
            return 0;
        }
        let drop_all = |inbox: &Arc<Inbox>| {
            let mut state = inbox.state.lock();
            state.stale = true;
            let copied = std::mem::take(&mut state.copied);
            let buffers = std::mem::take(&mut state.buffers);
            let buffers = buffers.iter().map(|buffer| frame::count(buffer));
            buffers.sum::<u64>() + frame::count(&copied)
        };
        let dropped = table.inboxes.iter().map(drop_all).sum();
        drop(table);
        self.end();
        dropped
    }

    fn gone(&self) -> Gone {
        let incarnation = self.0.lock().peer_run;
        Gone { incarnation }
    }

    fn has_ended(&self) -> bool {
        self.0.lock().ended
    }

    /// Allows the channel of `inbox` to be opened again, after its receiver was dropped.
    fn release(&self, inbox: &Arc<Inbox>) {
        let mut table = self.0.lock();
        let mut endpoints = table.by_name.values_mut();
        if let Some(endpoint) = endpoints.find(|endpoint| Arc::ptr_eq(&endpoint.inbox, inbox)) {
            endpoint.has_receiver = false;
        }
    }
}

impl InboxState {
    /// With `copy`, the frames are copied, so that they do not keep the whole read buffer allocated.
    fn put(&mut self, frames: &Bytes, copy: bool) {
        if copy {
            self.copied.extend_from_slice(frames);
        }
        // Queue the copied frames if their buffer is full, or if uncopied frames follow, which must not overtake them.
        if !self.copied.is_empty() && (!copy || self.copied.len() >= COPY_BUFFER_BYTES) {
            self.buffers.push_back(self.copied.split().freeze());
        }
        if !copy {
            self.buffers.push_back(frames.clone());
        }
    }

    fn take(&mut self) -> Option<Bytes> {
        let take_copied =
            |copied: &mut BytesMut| (!copied.is_empty()).then(|| copied.split().freeze());
        self.buffers
            .pop_front()
            .or_else(|| take_copied(&mut self.copied))
    }

    fn is_empty(&self) -> bool {
        self.buffers.is_empty() && self.copied.is_empty()
    }
}

#[cfg(test)]
impl Inbox {
    /// Grants the maximum credit.
    pub(super) fn grant(&self) {
        self.state.lock().credit = CHANNEL_BYTES;
    }

    /// Takes all received bytes.
    pub(super) fn read_all(&self) -> Vec<u8> {
        let mut state = self.state.lock();
        std::iter::from_fn(|| state.take()).flatten().collect()
    }
}

impl Inbox {
    /// Queues complete frames of this channel. Returns `Ok(false)` if they are dropped because their run is over.
    pub(super) fn put(&self, frames: &Bytes, copy: bool) -> Result<bool, ProtocolViolation> {
        let mut state = self.state.lock();
        state.credit = state
            .credit
            .checked_sub(frames.len())
            .ok_or(ProtocolViolation)?;
        if state.stale {
            // Dropped frames return no credit, so the sender stops.
            return Ok(false);
        }
        let was_empty = state.is_empty();
        state.put(frames, copy);
        drop(state);
        if was_empty {
            self.arrived.notify_one();
        }
        Ok(true)
    }
}

impl ChannelSender {
    pub fn peer(&self) -> MemberId {
        self.connection.peer
    }

    /// Waits until the peer has opened the channel too, and returns its incarnation, which may be newer than the last known one.
    pub async fn run(&self) -> Result<Incarnation, Gone> {
        let channels = &self.connection.channels;
        let outcome = || match channels.gone().incarnation {
            _ if channels.has_ended() => Some(Err(channels.gone())),
            run => run.map(Ok),
        };
        self.outgoing.changed.wait(outcome).await
    }

    /// Sends a frame of at most 1 MiB minus six bytes. Waits while the reader or the connection is behind.
    pub async fn send(&self, frame: &[u8]) -> Result<(), SendError> {
        self.queue(frame).await.inspect(|()| self.flush())
    }

    /// Sends a frame if there is room for it now.
    pub fn try_send(&self, frame: &[u8]) -> Result<(), SendError> {
        self.try_queue(frame).inspect(|()| self.flush())
    }

    /// Like [`ChannelSender::send`], but the frame may wait for [`ChannelSender::flush`], so that several share one write.
    pub async fn queue(&self, frame: &[u8]) -> Result<(), SendError> {
        loop {
            match self.try_queue(frame) {
                Err(SendError::Full) => self.flush(),
                other => return other,
            }
            self.wait_for_room(HEAD_BYTES + frame.len()).await;
        }
    }

    /// Wakes the writer to send the queued frames.
    pub fn flush(&self) {
        self.connection.out.flush();
    }

    fn try_queue(&self, frame: &[u8]) -> Result<(), SendError> {
        let cost = HEAD_BYTES + frame.len();
        if cost > FRAME_BYTES {
            let limit_bytes = FRAME_BYTES - HEAD_BYTES;
            return Err(SendError::TooLarge { limit_bytes });
        }
        let mut credit = self.outgoing.credit.lock();
        if *credit < cost {
            drop(credit);
            return Err(if self.connection.channels.has_ended() {
                self.connection.channels.gone().into()
            } else {
                SendError::Full
            });
        }
        let put = self
            .connection
            .out
            .put_channel_frame(self.outgoing.number, frame);
        if matches!(put, Put::Done) {
            *credit -= cost;
        }
        drop(credit);
        match put {
            Put::Done => Ok(()),
            Put::Full => Err(SendError::Full),
            Put::Closed => Err(self.connection.channels.gone().into()),
        }
    }

    async fn wait_for_room(&self, cost: usize) {
        let has_credit = || {
            let enough = *self.outgoing.credit.lock() >= cost;
            (enough || self.connection.channels.has_ended()).then_some(())
        };
        self.outgoing.changed.wait(has_credit).await;
        self.connection.out.channel_room().await;
    }
}

impl ChannelReceiver {
    pub fn peer(&self) -> MemberId {
        self.connection.peer
    }

    /// Returns the next frame. Frames received before the connection closed are still returned. Once the peer's run is known to
    /// be over, only the rest of the current buffer is. A frame keeps a buffer of up to 64 KiB allocated, so copy it to keep it
    /// for long. Cancel safe.
    pub async fn receive(&mut self) -> Result<Bytes, Gone> {
        loop {
            if let Some(frame) = self.try_receive() {
                return Ok(frame);
            }
            {
                let state = self.inbox.state.lock();
                if state.is_empty() && (state.connection_closed || state.stale) {
                    drop(state);
                    return Err(self.connection.channels.gone());
                }
            }
            self.inbox.arrived.notified().await;
        }
    }

    /// Returns the next frame, if one has arrived.
    pub fn try_receive(&mut self) -> Option<Bytes> {
        if self.current.is_empty() {
            self.current = self.inbox.state.lock().take()?;
        }
        let length = frame::body_bytes(&self.current);
        self.current.advance(HEAD_BYTES);
        let frame = self.current.split_to(length);
        self.unreturned_credit += HEAD_BYTES + length;
        if self.unreturned_credit >= CREDIT_STEP {
            self.return_credit();
        }
        Some(frame)
    }

    fn return_credit(&mut self) {
        let mut state = self.inbox.state.lock();
        state.credit += self.unreturned_credit;
        let number = state
            .number
            .expect("the peer opened the channel before sending");
        drop(state);
        let bytes = self.unreturned_credit as u64;
        self.connection
            .send_control(&Control::Credit { number, bytes });
        self.unreturned_credit = 0;
    }
}

impl Drop for ChannelReceiver {
    fn drop(&mut self) {
        if !self.current.is_empty() {
            let rest = std::mem::take(&mut self.current);
            self.inbox.state.lock().buffers.push_front(rest);
            self.inbox.arrived.notify_one();
        }
        if self.unreturned_credit > 0 {
            self.return_credit();
        }
        self.connection.channels.release(&self.inbox);
    }
}

/// Frames dropped because the run that sent them was over.
#[derive(Default)]
pub(super) struct Dropped(AtomicU64);

impl Dropped {
    pub(super) fn add(&self, frames: u64) {
        self.0.fetch_add(frames, Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

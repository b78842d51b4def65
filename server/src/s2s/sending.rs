//! The sending side of a server stream. A stanza is kept until the remote server confirms it, and is otherwise sent again on the
//! next stream.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use eider_xmpp::element::Element;
use eider_xmpp::error::{StreamCondition, StreamError};
use eider_xmpp::ns;
use eider_xmpp::payload::ping;
use tokio::time::Instant;

use super::Shared;
use super::channel::{StreamEnd, WRITE_HIGH_BYTES, Writer};
use super::failure::Failure;
use super::handle::StreamHandle;
use super::outgoing::Secure;
use super::pair::{Outcome, Pair};
use super::queue::Waiting;
use crate::fault::{self, Point};
use crate::sessions::answers::Expected;

/// Pairs of domains that one stream sends for; further ones open their own.
const PAIRS_MAX: usize = 16;
/// Between an answer and the next question: each costs both servers about as much as a message.
const ASK_PAUSE: Duration = Duration::from_millis(100);
/// The same where the other server has not handled all yet.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// After so many stanzas nobody waits for these.
const ASK_STANZAS: u64 = 200;

/// Whether the other server acknowledges (XEP-0198).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Acknowledges {
    No,
    /// It has not said yet.
    Asked,
    /// What follows so many stanzas.
    From(u64),
}

/// What the other server was asked.
struct AckRequest {
    /// How many stanzas had been sent.
    sent: u64,
    /// The ping that asks a server which acknowledges nothing.
    ping: Option<Expected>,
}

/// Takes stanzas from the queues of a stream's domain pairs, and tracks which of them the remote server has confirmed.
pub struct Sending {
    shared: Arc<Shared>,
    handle: Arc<StreamHandle>,
    /// Whose stanzas it sends, once it is the turn of this stream.
    pairs: Vec<Arc<Pair>>,
    acknowledges: Acknowledges,
    /// Sent and not confirmed, in order, each with its place in `pairs`.
    unconfirmed: VecDeque<(usize, Waiting)>,
    /// How many stanzas were sent by this stream.
    sent: u64,
    asked: Option<AckRequest>,
    /// They are asked again at this time, or once so many were sent.
    ask_at: (Instant, u64),
    /// Since when they owe an answer that brings us further.
    waits_since: Option<Instant>,
}

impl Sending {
    /// It sends for nobody yet.
    pub fn new(shared: Arc<Shared>, handle: Arc<StreamHandle>) -> Sending {
        Sending {
            shared,
            handle,
            pairs: Vec::new(),
            acknowledges: Acknowledges::No,
            unconfirmed: VecDeque::new(),
            sent: 0,
            asked: None,
            ask_at: (Instant::now(), 0),
            waits_since: None,
        }
    }

    /// Sends for these two domains too, where theirs has its home here. `proof`: how the other server knows us.
    pub fn carry(&mut self, (ours, theirs): (&str, &str), proof: &'static str) {
        let is_known = |pair: &Arc<Pair>| pair.from == ours && pair.to == theirs;
        if self.pairs.len() >= PAIRS_MAX || self.pairs.iter().any(is_known) {
            return;
        }
        let shared = &self.shared;
        let mut offer = |pair: &Arc<Pair>| {
            pair.offer(&self.handle, proof);
            self.pairs.push(pair.clone());
            Ok(())
        };
        // Where there are too many pairs, nothing waits for this one.
        let _ = match shared.peers.stay(shared.peers.slot_of_domain(theirs)) {
            Some(_stay) => shared.pair(ours, theirs, offer),
            // Its slot is about to be opened, or has sent its last.
            None => shared
                .pairs
                .lock()
                .find(ours, theirs)
                .map_or(Ok(()), &mut offer),
        };
    }

    /// Whom it sends for.
    pub fn pairs(&self) -> &[Arc<Pair>] {
        &self.pairs
    }

    /// XEP-0198 §3: asks them to acknowledge. Nothing is sent until they have said whether they do.
    pub fn enable(&mut self, writer: &mut Writer<Secure>) {
        writer.send(Element::new("enable", ns::SM).to_xml().as_bytes());
        self.acknowledges = Acknowledges::Asked;
        self.waits_since = Some(Instant::now());
    }

    /// Whether their answer to that is still to come.
    pub fn is_enabling(&self) -> bool {
        self.acknowledges == Acknowledges::Asked
    }

    /// From now on they acknowledge; or they never will.
    pub fn set_acknowledges(&mut self, acknowledges: bool) {
        self.acknowledges = match acknowledges {
            true => Acknowledges::From(self.sent),
            false => Acknowledges::No,
        };
        (self.asked, self.waits_since) = (None, None);
    }

    /// Gives the writer what waits, and asks what they have of it. Whether there was anything.
    pub fn fill(&mut self, writer: &mut Writer<Secure>, now: Instant) -> bool {
        if self.is_enabling() {
            return false;
        }
        let before = self.sent;
        let mut is_more = true;
        while is_more && writer.waiting() < WRITE_HIGH_BYTES {
            is_more = false;
            for (at, pair) in self.pairs.iter().enumerate() {
                if let Some(waiting) = pair.take(&self.handle) {
                    writer.send(waiting.outbound.stanza.as_bytes());
                    self.unconfirmed.push_back((at, waiting));
                    self.sent += 1;
                    is_more = true;
                }
            }
        }
        let is_due = self.ask_at.0 <= now || self.ask_at.1 <= self.sent;
        if is_due && self.asked.is_none() && !self.unconfirmed.is_empty() {
            self.ask(writer, now);
        }
        self.sent > before
    }

    /// XEP-0198 §4; who does not know that answers a ping, which says as much: all before it was read.
    fn ask(&mut self, writer: &mut Writer<Secure>, now: Instant) {
        let mut ping = None;
        if self.acknowledges == Acknowledges::No {
            let mut unconfirmed = self.unconfirmed.iter().rev();
            let Some((at, _)) = unconfirmed.find(|(_, one)| one.outbound.kept.is_some()) else {
                // Nothing among it is missed if it is lost.
                return self.confirm(self.sent);
            };
            let (pair, expected) = (&self.pairs[*at], self.shared.answers.expect());
            writer.send(ping::request(&expected.id, &pair.from, &pair.to).as_bytes());
            ping = Some(expected);
        } else {
            writer.send(Element::new("r", ns::SM).to_xml().as_bytes());
        }
        let sent = self.sent;
        self.asked = Some(AckRequest { sent, ping });
        self.waits_since.get_or_insert(now);
    }

    /// RFC 6120 §4.6.1: finds out whether the other server is still there. A connection that is gone shows when something is
    /// written.
    pub fn show_life(&mut self, writer: &mut Writer<Secure>, now: Instant) {
        let answers = matches!(self.acknowledges, Acknowledges::From(_));
        match answers && self.asked.is_none() && !self.pairs.is_empty() {
            true => self.ask(writer, now),
            false => writer.send(b" "),
        }
    }

    /// XEP-0198 §4: their `<a/>`.
    ///
    /// # Errors
    /// It cannot be true.
    pub fn on_acknowledged(&mut self, element: &Element, now: Instant) -> Result<(), StreamEnd> {
        let Acknowledges::From(from) = self.acknowledges else {
            return Ok(());
        };
        let handled = element.attr("h").and_then(|h| h.parse::<u32>().ok());
        let handled = handled.ok_or(StreamCondition::BadFormat)?;
        let before = self.confirmed().max(from);
        // The counter has 32 bits and goes round.
        let up_to = before + u64::from(handled.wrapping_sub((before - from) as u32));
        if up_to > self.sent {
            let text = "more stanzas were acknowledged than were sent";
            return Err(StreamError::with_text(StreamCondition::UndefinedCondition, text).into());
        }
        let is_behind = self.asked.take().is_some_and(|asked| asked.sent > up_to);
        self.confirm(up_to);
        let pause = if is_behind { ASK_AGAIN } else { ASK_PAUSE };
        self.ask_at = (now + pause, self.sent + ASK_STANZAS);
        Ok(())
    }

    /// Done once a ping is answered: the other server has what stood before it.
    pub async fn answered(&mut self) {
        match self.asked.as_mut().and_then(|asked| asked.ping.as_mut()) {
            // Whoever would tell is gone: as if it were.
            Some(ping) => drop((&mut ping.answer).await),
            None => std::future::pending().await,
        }
        self.confirm_asked();
    }

    fn confirm_asked(&mut self) {
        if let Some(asked) = self.asked.take() {
            self.confirm(asked.sent);
            self.ask_at = (Instant::now() + ASK_PAUSE, self.sent + ASK_STANZAS);
        }
    }

    fn confirmed(&self) -> u64 {
        self.sent - self.unconfirmed.len() as u64
    }

    /// The other server has the first so many stanzas of this stream.
    fn confirm(&mut self, up_to: u64) {
        if self.confirmed() < up_to || self.unconfirmed.is_empty() {
            self.waits_since = None;
        }
        while self.confirmed() < up_to
            && let Some((at, confirmed)) = self.unconfirmed.pop_front()
        {
            self.pairs[at].queue.done(&confirmed);
            if let Some(number) = confirmed.outbound.kept {
                fault::reached(Point::OutboxConfirmed);
                self.shared.cleared.add(number);
            }
        }
    }

    /// Gives up on an answer that has had its time.
    ///
    /// # Errors
    /// The stream counts as broken.
    pub fn check_answer_timeout(
        &mut self,
        time_limit: Duration,
        now: Instant,
    ) -> Result<(), StreamEnd> {
        if self
            .waits_since
            .is_none_or(|since| now < since + time_limit)
        {
            return Ok(());
        }
        if self.acknowledges != Acknowledges::No {
            let text = "timed out waiting for an acknowledgement";
            return Err(StreamError::with_text(StreamCondition::ConnectionTimeout, text).into());
        }
        // Some answer no ping: then it counts that all was written, and that the stream lives.
        self.confirm_asked();
        self.waits_since = None;
        Ok(())
    }

    /// When there is something to do though nothing happens.
    pub fn wake_at(&self, time_limit: Duration) -> Option<Instant> {
        let asks = self.asked.is_none() && !self.unconfirmed.is_empty();
        let gives_up = self.waits_since.map(|since| since + time_limit);
        let asks = asks.then_some(self.ask_at.0);
        gives_up.into_iter().chain(asks).min()
    }

    /// Whether they have all that was sent.
    pub fn is_settled(&self) -> bool {
        self.unconfirmed.is_empty()
    }

    /// Lets go of the room that a busy time has needed.
    pub fn shrink(&mut self) {
        self.unconfirmed.shrink_to_fit();
    }

    /// The stream has ended: what is not confirmed waits again. `why` is what those are told for whom it was opened, where it
    /// was good for nothing.
    pub fn leave(&mut self, why: Option<Failure>) {
        let is_good = self.confirmed() > 0 || (self.is_settled() && !self.is_enabling());
        for (at, waiting) in self.unconfirmed.drain(..).rev() {
            self.pairs[at].queue.put_back(std::iter::once(waiting));
        }
        for pair in self.pairs.drain(..) {
            let outcome = match &why {
                _ if is_good => Some(Outcome::Good),
                why => why.clone().map(Outcome::Nothing),
            };
            pair.leave(&self.handle, outcome);
        }
        self.asked = None;
    }
}

impl Drop for Sending {
    /// However its task ends.
    fn drop(&mut self) {
        self.leave(None);
    }
}

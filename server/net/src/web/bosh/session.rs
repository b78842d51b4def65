//! XEP-0124: one BOSH session, which converts between numbered HTTP requests and a byte stream.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use eider_xmpp::payload::bosh::{self, Created, Request, Termination};
use eider_xmpp::stream::StreamHeader;
use eider_xmpp::web_framing::{Outgoing, Written};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

/// The maximum concurrent requests of a client: one that is held, and one with new data.
pub const REQUESTS: usize = 2;
/// The number of responses that are cached for a client that repeats a request.
const CACHED_RESPONSES: usize = REQUESTS + 1;
/// The limits for output that the client has not fetched, and for input that the server has not read.
const MAX_UNFETCHED_BYTES: usize = 64 * 1024;
const MAX_UNREAD_BYTES: usize = 1024 * 1024;
/// How long a client may go without an open request.
pub const INACTIVITY: Duration = Duration::from_secs(60);
/// The maximum inactivity if the client has requested a pause.
pub const PAUSE: Duration = Duration::from_secs(120);

/// The state of one BOSH session, shared by its HTTP requests and its byte stream.
#[derive(Debug)]
pub struct Session(Mutex<State>);

#[derive(Debug)]
struct State {
    /// The parameters agreed at the session's creation, such as how long (`wait`) and how many (`hold`) requests are held.
    created: Created,
    /// Whether the session creation response has been sent.
    has_responded: bool,

    /// Input that the server has not read yet.
    incoming: VecDeque<u8>,
    /// Wakes the task that waits for input.
    reader: Option<Waker>,
    /// The client timed out or violated the protocol, and gets no more output.
    is_abandoned: bool,

    /// Splits the server's output into elements.
    outgoing: Outgoing,
    /// The server's stream header. The session creation response reports its domain and its id.
    header: StreamHeader,
    /// Output for the client. The first `complete_bytes` bytes are complete elements.
    elements: Vec<u8>,
    complete_bytes: usize,
    /// The bytes that the server has written since the oldest unfetched element was completed, including the write that completed
    /// it.
    unfetched_bytes: usize,
    /// Wakes the task that waits for the client to fetch output.
    writer: Option<Waker>,
    /// The stream has ended, and how.
    termination: Option<Termination>,

    /// The number (`rid`) of the next request to pass on to the stream. The three collections below use these numbers too.
    next_number: u64,
    /// Requests that arrived before one with a lower number.
    out_of_order: BTreeMap<u64, (Request, oneshot::Sender<Bytes>)>,
    /// Requests that wait for their answers, the oldest first.
    held_requests: VecDeque<(u64, oneshot::Sender<Bytes>)>,
    cached_responses: VecDeque<(u64, Bytes)>,
    last_activity: Instant,
    max_inactivity: Duration,
    /// Whether the latest request asked for a pause, for example because the browser is about to load another page.
    is_paused: bool,
}

impl Session {
    /// Creates a session from its first request. The caller must still pass that request to [`Session::ask`].
    pub fn new(created: Created, first: &Request) -> Arc<Session> {
        Arc::new(Session(Mutex::new(State {
            created,
            has_responded: false,
            incoming: VecDeque::new(),
            reader: None,
            is_abandoned: false,
            outgoing: Outgoing::default(),
            header: StreamHeader::default(),
            elements: Vec::new(),
            complete_bytes: 0,
            unfetched_bytes: 0,
            writer: None,
            termination: None,
            next_number: first.number,
            out_of_order: BTreeMap::new(),
            held_requests: VecDeque::new(),
            cached_responses: VecDeque::new(),
            last_activity: Instant::now(),
            max_inactivity: INACTIVITY,
            is_paused: false,
        })))
    }

    /// Waits for the response to a request. A client that stops waiting may repeat the request.
    pub async fn ask(&self, request: Request) -> Bytes {
        let number = request.number;
        let (waiting, wait) = {
            let mut state = self.0.lock();
            let (answer, waiting) = oneshot::channel();
            state.receive(request, answer);
            (waiting, Duration::from_secs(state.created.wait))
        };
        tokio::pin!(waiting);
        if let Ok(answer) = tokio::time::timeout(wait, &mut waiting).await {
            return answer.unwrap_or_else(|_| superseded_response());
        }
        self.0.lock().expire(number);
        waiting.await.unwrap_or_else(|_| superseded_response())
    }

    /// Waits until the client has been inactive for too long, then ends the session.
    pub async fn watch(&self) {
        loop {
            let left = {
                let mut state = self.0.lock();
                let has_open_request = state.has_open_request();
                let idle_time = state.last_activity.elapsed();
                if !has_open_request && idle_time >= state.max_inactivity {
                    state.abandon(Termination::StreamLost);
                    return;
                }
                if has_open_request {
                    state.max_inactivity
                } else {
                    state.max_inactivity - idle_time
                }
            };
            tokio::time::sleep(left).await;
        }
    }
}

/// The response to a request that was superseded by its repetition, which gets the real response.
fn superseded_response() -> Bytes {
    bosh::answer(None, Some(Termination::Repeated), b"").into()
}

impl State {
    /// Passes requests on to the stream in the order of their numbers, and holds each until it can be answered.
    fn receive(&mut self, request: Request, answer: oneshot::Sender<Bytes>) {
        self.last_activity = Instant::now();
        let number = request.number;
        if number < self.next_number {
            return self.repeat(number, answer);
        }
        // A client cannot be further ahead than the number of requests that it may have open (XEP-0124 §14.2).
        if number - self.next_number >= REQUESTS as u64 {
            self.abandon(Termination::ItemNotFound);
            let _ = answer.send(bosh::answer(None, self.termination, b"").into());
            return;
        }
        self.out_of_order.insert(number, (request, answer));
        while let Some((request, answer)) = self.out_of_order.remove(&self.next_number) {
            let number = self.next_number;
            self.next_number += 1;
            self.max_inactivity = request
                .pause
                .map_or(INACTIVITY, |pause| Duration::from_secs(pause).min(PAUSE));
            self.is_paused = request.pause.is_some();
            self.incoming.extend(request.stream);
            self.held_requests.push_back((number, answer));
            if self.is_paused {
                self.expire(number);
            }
            if self.incoming.len() > MAX_UNREAD_BYTES {
                self.abandon(Termination::PolicyViolation);
            }
        }
        self.wake();
        self.answer_ready_requests();
    }

    /// Handles a repeated request, whose response the client has not received.
    fn repeat(&mut self, number: u64, answer: oneshot::Sender<Bytes>) {
        let mut requests = self.held_requests.iter_mut();
        if let Some((_, waiting)) = requests.find(|(held, _)| *held == number) {
            *waiting = answer;
            return self.answer_ready_requests();
        }
        let mut cached_responses = self.cached_responses.iter();
        let cached = cached_responses.find(|(cached, _)| *cached == number);
        let cached = cached.map(|(_, cached)| cached.clone());
        // The client may have disconnected.
        let _ = answer
            .send(cached.unwrap_or_else(|| {
                bosh::answer(None, Some(Termination::ItemNotFound), b"").into()
            }));
    }

    /// Ends the session after a client's error or timeout.
    fn abandon(&mut self, termination: Termination) {
        self.termination.get_or_insert(termination);
        self.is_abandoned = true;
        self.out_of_order.clear();
        self.wake();
        self.answer_ready_requests();
    }

    fn wake(&mut self) {
        for waker in [self.reader.take(), self.writer.take()]
            .into_iter()
            .flatten()
        {
            waker.wake();
        }
    }

    /// Whether the client still waits for the response to a held request.
    fn has_open_request(&self) -> bool {
        self.held_requests
            .iter()
            .any(|(_, answer)| !answer.is_closed())
    }

    /// Answers held requests if there is output, if the stream has ended, or if more are held than the client's `hold`.
    fn answer_ready_requests(&mut self) {
        while self.has_open_request() {
            let is_input_read = self.incoming.is_empty();
            // Exceeding `hold` does not force the first response, which should carry the stream header. It forces no response
            // while input is unread either, which slows down a client that sends too fast.
            let holds_too_many =
                self.has_responded && is_input_read && self.held_requests.len() > self.created.hold;
            if self.complete_bytes == 0 && self.termination.is_none() && !holds_too_many {
                return;
            }
            self.answer_oldest();
        }
    }

    /// Answers the oldest held request with the complete elements, and caches the response.
    fn answer_oldest(&mut self) {
        let Some((number, waiting)) = self.held_requests.pop_front() else {
            return;
        };
        // The response to a pause request is empty (XEP-0124 §10). So is that to a closed request, because a reloaded page
        // continues with the next request instead of repeating it.
        let byte_count = if waiting.is_closed() || (self.is_paused && self.held_requests.is_empty())
        {
            0
        } else {
            std::mem::take(&mut self.complete_bytes)
        };
        let elements: Vec<u8> = self.elements.drain(..byte_count).collect();
        let created = (!self.has_responded).then_some((&self.created, &self.header));
        let answer = Bytes::from(bosh::answer(created, self.termination, &elements));
        self.has_responded = true;
        self.cached_responses.push_back((number, answer.clone()));
        if self.cached_responses.len() > CACHED_RESPONSES {
            self.cached_responses.pop_front();
        }
        self.last_activity = Instant::now();
        // A client that has disconnected may repeat the request.
        let _ = waiting.send(answer);
        self.wake();
    }

    /// Answers a request that has waited long enough, and those before it.
    fn expire(&mut self, number: u64) {
        while self
            .held_requests
            .front()
            .is_some_and(|(held, _)| *held <= number)
        {
            self.answer_oldest();
        }
    }
}

/// The session as a byte stream, on which the server reads and writes XMPP.
#[derive(Debug)]
pub struct Stream(pub Arc<Session>);

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.0.0.lock();
        if !state.incoming.is_empty() {
            let (first, _) = state.incoming.as_slices();
            let length = first.len().min(buf.remaining());
            buf.put_slice(&first[..length]);
            state.incoming.drain(..length);
            if state.incoming.is_empty() {
                // Free the buffer, so that an idle session has none.
                state.incoming = VecDeque::new();
                state.answer_ready_requests();
            }
        } else if state.termination.is_none() {
            state.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let state = &mut *self.0.0.lock();
        if state.termination.is_some() {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if state.complete_bytes == 0 {
            state.unfetched_bytes = 0;
        }
        // Limit the output that the client has not fetched. A session relies on this limit: it counts a message as written once
        // enough bytes have been accepted after it (`Transport::unconfirmed_bytes`).
        if state.unfetched_bytes >= MAX_UNFETCHED_BYTES {
            state.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let bytes = &bytes[..bytes.len().min(MAX_UNFETCHED_BYTES)];
        state.unfetched_bytes += bytes.len();
        let (elements, complete_bytes) = (&mut state.elements, &mut state.complete_bytes);
        let (header, termination) = (&mut state.header, &mut state.termination);
        state.outgoing.cut(bytes, |written| match written {
            Written::Open(open) => *header = open,
            Written::Element {
                name,
                declared,
                rest,
                ends,
            } => {
                if name == b"<stream:error" {
                    *termination = Some(Termination::StreamError);
                }
                for part in [name, declared.as_bytes(), rest] {
                    elements.extend_from_slice(part);
                }
                if ends {
                    *complete_bytes = elements.len();
                }
            }
            // Responses already serve as keepalives.
            Written::Space => {}
            Written::Close => {
                termination.get_or_insert(Termination::Closed);
            }
        });
        state.answer_ready_requests();
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.0.lock();
        if state.complete_bytes == 0 {
            return Poll::Ready(Ok(()));
        }
        if state.is_abandoned {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        state.writer = Some(cx.waker().clone());
        Poll::Pending
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.0.lock();
        state.termination.get_or_insert(Termination::StreamLost);
        state.answer_ready_requests();
        Poll::Ready(Ok(()))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.termination.get_or_insert(Termination::StreamLost);
        state.answer_ready_requests();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    fn request(number: u64) -> Request {
        Request {
            session: None,
            number,
            stream: Vec::new(),
            pause: None,
            wait: 60,
            hold: 1,
        }
    }

    fn session() -> Arc<Session> {
        let created = Created {
            session: "name".to_owned(),
            wait: 60,
            hold: 1,
            requests: REQUESTS,
            inactivity: 60,
            pause: 120,
        };
        Session::new(created, &request(1))
    }

    #[tokio::test]
    async fn output_waits_for_an_open_request() {
        // The client repeats the closed request, or continues with the next one.
        for next in [1, 2] {
            let session = session();
            let mut stream = Stream(session.clone());
            assert!(session.ask(request(1)).now_or_never().is_none());
            stream.write_all(b"<message id='kept'/>").await.unwrap();
            assert!(stream.flush().now_or_never().is_none());
            let answer = session.ask(request(next)).now_or_never().unwrap();
            assert!(String::from_utf8_lossy(&answer).contains("id='kept'"));
        }
    }

    #[tokio::test]
    async fn writes_block_soon_after_an_unfetched_stanza() {
        let session = session();
        let mut stream = Stream(session.clone());
        let text = "a".repeat(5 * MAX_UNFETCHED_BYTES);
        let output = format!("<message id='small'/><message><body>{text}</body></message>");
        let mut left = output.as_bytes();
        let mut write_until_pending = || {
            while !left.is_empty()
                && let Some(written) = stream.write(left).now_or_never()
            {
                left = &left[written.unwrap()..];
            }
            output.len() - left.len()
        };

        assert!(write_until_pending() <= 2 * MAX_UNFETCHED_BYTES);
        let first = session.ask(request(1)).await;
        assert!(String::from_utf8_lossy(&first).contains("id='small'"));

        // A stanza that is larger than the limit is still taken whole.
        assert_eq!(write_until_pending(), output.len());
        let second = session.ask(request(2)).await;
        assert!(String::from_utf8_lossy(&second).contains(&text));
    }
}

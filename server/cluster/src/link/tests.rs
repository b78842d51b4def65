//! Tests of wires and the relay, on an in-memory link.
//!
//! The *relay* copies between a client's socket and a wire. A sender may have one window of unread bytes. A flush waits for the
//! reader's credit, unless the wire is *relaxed*; `hurry` undoes `relax`. After `give_back`, the relay returns the remaining
//! bytes to its caller instead of sending them to the client.

use std::cell::RefCell;
use std::io::ErrorKind;
use std::time::Duration;

use bytes::BytesMut;
use eider_base::byte_stream::{InputPosition, Interrupted, Mark, Relayed as _};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::*;
use crate::wire::{TakeOutcome, WINDOW_BYTES};
use crate::{RelayEnd, relay, relay_client};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Two members, and the frames in transit between them.
struct Pair {
    here: Link,
    from_here: mpsc::UnboundedReceiver<Queued>,
    there: SendQueue,
    from_there: mpsc::UnboundedReceiver<Queued>,
    opened: RefCell<Vec<WireEnd>>,
}

impl Pair {
    fn new() -> Pair {
        let (here, from_here) = Link::new(Incarnation(7));
        let (
            Link {
                send_queue: there, ..
            },
            from_there,
        ) = Link::new(Incarnation(8));
        Pair {
            here,
            from_here,
            there,
            from_there,
            opened: RefCell::default(),
        }
    }

    /// Delivers frames in both directions until no task produces any more.
    async fn deliver_frames(&mut self) {
        let mut bytes = BytesMut::new();
        let mut idle_rounds = 0;
        while idle_rounds < 20 {
            idle_rounds += 1;
            let open = |_, end| self.opened.borrow_mut().push(end);
            while let Ok(Queued::Now(frame) | Queued::Soon(frame)) = self.from_here.try_recv() {
                frame.encode(&mut bytes);
                let frame = Frame::decode(bytes.split().freeze()).expect("it was written");
                arrived(frame, &self.there, &open);
                idle_rounds = 0;
            }
            while let Ok(Queued::Now(frame) | Queued::Soon(frame)) = self.from_there.try_recv() {
                frame.encode(&mut bytes);
                let frame = Frame::decode(bytes.split().freeze()).expect("it was written");
                arrived(frame, &self.here.send_queue, &open);
                idle_rounds = 0;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Opens a wire. Returns the end on the member with the client's socket, and the end on the home.
    async fn wire(&mut self) -> (WireEnd, WireEnd) {
        let socket = self.here.open(Bytes::new());
        self.deliver_frames().await;
        let home = self.opened.borrow_mut().pop().expect("it is opened");
        (socket, home)
    }

    /// Starts relaying a client whose socket buffers `capacity` bytes. Returns the client, the home's end and the relay task.
    async fn client(
        &mut self,
        capacity: usize,
    ) -> (DuplexStream, WireEnd, JoinHandle<Option<Bytes>>) {
        let (socket, home) = self.wire().await;
        let (client, connection) = duplex(capacity);
        (client, home, tokio::spawn(relay(connection, socket)))
    }

    /// Like [`Pair::client`], for a stream that can follow its session. The client has sent `<a/><b/>`, and the home has handled
    /// the first element and written `<iq/>`, of which the client's socket has accepted only a part.
    async fn marked_client(&mut self) -> (DuplexStream, WireEnd, JoinHandle<RelayEnd>) {
        let socket = self.here.open_for_client(Bytes::new(), b"<a/>");
        self.deliver_frames().await;
        let mut home = self.opened.borrow_mut().pop().expect("it is opened");
        let (mut client, connection) = duplex(4);
        let relaying = tokio::spawn(relay_client(connection, socket));

        client.write_all(b"<b/>").await.unwrap();
        home.name_session("id");
        home.mark_after(5, MARK);
        home.write_all(b"<iq").await.unwrap();
        home.write_all(b"/>").await.unwrap();
        self.deliver_frames().await;
        (client, home, relaying)
    }
}

const MARK: Mark = Mark {
    sent: 1,
    handled: 1,
    input: InputPosition {
        offset: 4,
        stanzas: 1,
    },
    is_inactive: false,
    owes_answer: false,
};

#[tokio::test]
async fn a_client_gets_all_marked_output_before_its_stream_follows() {
    let mut pair = Pair::new();
    let (mut client, home, relaying) = pair.marked_client().await;
    home.abandon();
    drop(home);
    pair.deliver_frames().await;
    pair.here.send_queue.lose_all();

    let mut output = String::new();
    client.read_to_string(&mut output).await.unwrap();
    assert_eq!(output, "<iq/>");
    let expected = Interrupted {
        marked: Some(("id".to_owned(), MARK)),
        input: b"<b/>".to_vec(),
    };
    assert_eq!(relaying.await.unwrap(), RelayEnd::Interrupted(expected));
}

#[tokio::test]
async fn a_stream_does_not_follow_after_half_a_write() {
    let mut pair = Pair::new();
    let (_client, mut home, relaying) = pair.marked_client().await;
    home.mark_after(5, MARK);
    home.write_all(b"<iq").await.unwrap();
    pair.deliver_frames().await;
    pair.here.send_queue.lose_all();
    let end = timeout(TIMEOUT, relaying).await.expect("it ends").unwrap();
    assert_eq!(end, RelayEnd::Over);
}

#[tokio::test]
async fn a_stream_that_its_home_has_dropped_does_not_follow() {
    let mut pair = Pair::new();
    let (_client, home, relaying) = pair.marked_client().await;
    drop(home);
    pair.deliver_frames().await;
    let end = timeout(TIMEOUT, relaying).await.expect("it ends").unwrap();
    assert_eq!(end, RelayEnd::Over);
}

#[tokio::test]
async fn a_widened_wire_carries_several_windows_without_credit() {
    let mut pair = Pair::new();
    let (mut sender, mut receiver) = pair.wire().await;
    receiver.widen();
    pair.deliver_frames().await;
    let sent = vec![7; 4 * WINDOW_BYTES];
    let written = timeout(TIMEOUT, sender.write_all(&sent)).await;
    written.expect("it needs no credit").unwrap();

    pair.deliver_frames().await;
    let mut received = vec![0; sent.len()];
    receiver.read_exact(&mut received).await.unwrap();
    assert_eq!(received, sent);
}

#[tokio::test]
async fn data_sent_before_a_close_is_delivered() {
    let mut pair = Pair::new();
    let (mut client, mut home, relaying) = pair.client(1024).await;
    client.write_all(b"<r/>").await.unwrap();
    pair.deliver_frames().await;
    let mut read = [0; 4];
    home.read_exact(&mut read).await.unwrap();
    assert_eq!(&read, b"<r/>");

    home.write_all(b"<a h='1'/>").await.unwrap();
    let (ended, ()) = tokio::join!(home.shutdown(), pair.deliver_frames());
    ended.unwrap();
    drop(home);
    pair.deliver_frames().await;
    let mut last = String::new();
    client.read_to_string(&mut last).await.unwrap();
    assert_eq!(last, "<a h='1'/>");
    timeout(TIMEOUT, relaying).await.expect("it ends").unwrap();
}

#[tokio::test]
async fn data_after_give_back_does_not_reach_the_client() {
    let mut pair = Pair::new();
    let (mut client, mut home, relaying) = pair.client(1024).await;
    home.write_all(b"<presence/>").await.unwrap();
    home.give_back();
    home.write_all(b"onward").await.unwrap();
    pair.deliver_frames().await;
    assert_eq!(home.read(&mut [0; 1]).await.unwrap(), 0);
    let (ended, ()) = tokio::join!(home.shutdown(), pair.deliver_frames());
    ended.unwrap();
    pair.deliver_frames().await;
    let state = timeout(TIMEOUT, relaying).await.expect("it ends").unwrap();
    assert_eq!(state.as_deref(), Some(&b"onward"[..]));
    let mut got = String::new();
    client.read_to_string(&mut got).await.unwrap();
    assert_eq!(got, "<presence/>");
}

#[tokio::test]
async fn a_flush_waits_until_the_client_has_all() {
    let mut pair = Pair::new();
    let (mut client, mut home, _relaying) = pair.client(4).await;
    home.write_all(b"<presence/>").await.unwrap();
    pair.deliver_frames().await;
    let flushed = timeout(Duration::from_millis(20), home.flush()).await;
    assert!(flushed.is_err(), "the client has 4 bytes");
    client.read_exact(&mut [0; 11]).await.unwrap();
    pair.deliver_frames().await;
    let flushed = timeout(TIMEOUT, home.flush()).await;
    flushed.expect("the client has all").unwrap();
}

#[tokio::test]
async fn a_relaxed_wire_waits_for_a_flush_only_at_its_end() {
    let mut pair = Pair::new();
    let (mut client, mut home, _relaying) = pair.client(4).await;
    home.relax();
    home.write_all(b"<presence/>").await.unwrap();
    home.flush().await.unwrap();
    pair.deliver_frames().await;
    let closed = timeout(Duration::from_millis(20), home.shutdown()).await;
    assert!(closed.is_err(), "the client has 4 bytes");
    pair.deliver_frames().await;
    client.read_exact(&mut [0; 11]).await.unwrap();
    pair.deliver_frames().await;
    let closed = timeout(TIMEOUT, home.shutdown()).await;
    closed.expect("the client has all").unwrap();
}

#[tokio::test]
async fn a_wire_that_is_no_longer_relaxed_waits_for_a_flush_again() {
    let mut pair = Pair::new();
    let (mut client, mut home, _relaying) = pair.client(11).await;
    home.relax();
    home.write_all(b"<presence/>").await.unwrap();
    pair.deliver_frames().await;
    home.hurry();
    home.write_all(b"<message/>").await.unwrap();
    pair.deliver_frames().await;
    let flushed = timeout(Duration::from_millis(20), home.flush()).await;
    assert!(flushed.is_err(), "the client has only the presence");
    client.read_exact(&mut [0; 21]).await.unwrap();
    pair.deliver_frames().await;
    let flushed = timeout(TIMEOUT, home.flush()).await;
    flushed.expect("the client has all").unwrap();
}

#[tokio::test]
async fn a_relaxed_wire_carries_any_amount_with_few_credits() {
    let mut pair = Pair::new();
    let (mut socket, mut home) = pair.wire().await;
    home.relax();
    pair.deliver_frames().await;
    let (mut credits, piece) = (0, [b' '; 1024]);
    for _ in 0..4 * WINDOW_BYTES / piece.len() {
        home.write_all(&piece).await.unwrap();
        pair.deliver_frames().await;
        let taken = std::future::poll_fn(|cx| socket.poll_take(cx)).await;
        assert!(matches!(taken, TakeOutcome::Bytes(bytes) if bytes.len() == piece.len()));
        socket.passed_on(piece.len());
        credits += pair.from_here.len();
        pair.deliver_frames().await;
    }
    assert_eq!(credits, 8, "one for each half of a window");
    socket.write_all(b"<a/>").await.unwrap();
}

#[tokio::test]
async fn dropping_the_wire_disconnects_a_stalled_client() {
    let mut pair = Pair::new();
    let (_client, mut home, relaying) = pair.client(1).await;
    home.write_all(b"<presence/>").await.unwrap();
    pair.deliver_frames().await;
    assert!(!relaying.is_finished());
    drop(home);
    pair.deliver_frames().await;
    timeout(TIMEOUT, relaying).await.expect("it ends").unwrap();
}

#[tokio::test]
async fn an_unread_wire_buffers_at_most_one_window() {
    let mut pair = Pair::new();
    let (mut socket, mut home) = pair.wire().await;
    let more = vec![b' '; 2 * WINDOW_BYTES];
    let written = timeout(Duration::from_millis(20), socket.write_all(&more)).await;
    assert!(written.is_err(), "there is no room for all");
    pair.deliver_frames().await;
    let mut read = vec![0; WINDOW_BYTES];
    home.read_exact(&mut read).await.unwrap();
    pair.deliver_frames().await;
    socket.write_all(b"more").await.unwrap();
}

#[tokio::test]
async fn exceeding_the_window_breaks_the_wire() {
    let mut pair = Pair::new();
    let (mut socket, mut home) = pair.wire().await;
    socket.send(&vec![b' '; WINDOW_BYTES + 1]);
    pair.deliver_frames().await;
    for end in [&mut socket, &mut home] {
        let error = end.read(&mut [0; 1]).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }
    assert!(pair.there.wires.lock().is_empty());
}

#[tokio::test]
async fn closing_a_link_breaks_its_wires() {
    let mut pair = Pair::new();
    let (_client, _home, relaying) = pair.client(1024).await;
    pair.here.send_queue.lose_all();
    timeout(TIMEOUT, relaying).await.expect("it ends").unwrap();
    drop(pair.from_here);
    let mut opened_after_close = pair.here.open(Bytes::new());
    assert!(
        opened_after_close.read(&mut [0; 1]).await.is_err(),
        "it has no peer"
    );
}

//! Invalid input from an authenticated peer.
//!
//! Member A is under test, B is a healthy peer, and C sends raw frames: `[body length 4][channel 2][body]`, little-endian.
//! Channel 0 carries control messages, 1 requests, 2 replies, and 16 and up the application's named channels. `begin` starts a
//! frame with a channel and, for a request or reply, the number that pairs them. `close` fills in the length.
//!
//! The hello has the sender's member id and address, and a nonce that identifies the sender's process: 10 for A, 20 for B and 30
//! for C. It also gives the connection's *class*. A `Raft` connection carries the requests of the consensus protocol, and a
//! `Calls` connection carries other requests and named channels.
//!
//! The simulated transport tells A which member has really connected, as a certificate would. A lists a member in `peers` while
//! it has a connection with an accepted hello. Its fake server records the requests that reach it in `served`.

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::link::encoding;
use crate::link::frame::{Control, begin, close};
use crate::link::messages::ConnectionClass;
use crate::random::Random;
use crate::transport::Stream;
use crate::transport::sim::SimTransport;

/// Starts member A, and returns it with the raw transport through which a test connects as C.
fn hostile(seed: u64) -> (Network, Node, Arc<SimTransport>) {
    let network = network(seed);
    let a = Node::start(&network, A, 10, "a:1");
    let c = network.transport(C, "c:1");
    (network, a, c)
}

async fn dial(from: &SimTransport) -> Box<dyn Stream> {
    from.connect("a:1").await.expect("it listens").stream
}

fn hello_frame(class: ConnectionClass, hello: Hello) -> Vec<u8> {
    Control::Hello(class, hello).frame()
}

/// A connection on which `c` has sent its hello.
async fn greeted(c: &SimTransport, class: ConnectionClass) -> Box<dyn Stream> {
    let mut stream = dial(c).await;
    let data = hello_frame(class, hello(C, 30, "c:1"));
    stream.write_all(&data).await.expect("written");
    stream
}

/// Reads for up to `limit`. Returns the data, and whether the stream has closed.
async fn read_rest(stream: &mut Box<dyn Stream>, limit: Duration) -> (Vec<u8>, bool) {
    let mut all = Vec::new();
    let ended = timeout(limit, async {
        let mut part = [0; 4096];
        while let Ok(count @ 1..) = stream.read(&mut part).await {
            all.extend_from_slice(&part[..count]);
        }
    });
    let ended = ended.await.is_ok();
    (all, ended)
}

#[tokio::test(start_paused = true)]
async fn silence_and_trickles_are_cut_off() {
    let (_network, _a, c) = hostile(1);
    let mut silent = dial(&c).await;
    let mut trickle = dial(&c).await;
    let whole = hello_frame(ConnectionClass::Raft, hello(C, 30, "c:1"));
    trickle
        .write_all(&whole[..whole.len() - 1])
        .await
        .expect("written");
    // The timeout for a hello is five seconds.
    assert_eq!(read_rest(&mut silent, 4 * SECOND).await, (vec![], false));
    assert_eq!(read_rest(&mut silent, 2 * SECOND).await, (vec![], true));
    assert_eq!(read_rest(&mut trickle, SECOND).await, (vec![], true));
}

#[tokio::test(start_paused = true)]
async fn garbage_ends_its_connection_alone() {
    let random = Seeded::new(1, "garbage");
    for seed in 0..200 {
        let (_network, a, c) = hostile(seed);
        let mut stream = dial(&c).await;
        let mut sent_hello = false;
        if seed % 2 == 1 {
            sent_hello = true;
            let data = hello_frame(ConnectionClass::Raft, hello(C, 30, "c:1"));
            stream.write_all(&data).await.expect("written");
        }
        let mut garbage = vec![0; 8 << 10];
        random.fill(&mut garbage);
        // Use a valid length, so that the body is parsed too. The channel is 0 to 4, of which 3 and 4 do not exist.
        garbage[..6].copy_from_slice(&[100, 0, 0, 0, (seed % 5) as u8, 0]);
        let _ = stream.write_all(&garbage).await;
        let (data, ended) = read_rest(&mut stream, 6 * SECOND).await;
        assert!(ended, "seed {seed}");
        assert!(sent_hello || data.is_empty(), "seed {seed}");
        assert!(a.serve.served.lock().is_empty());
        assert!(a.link.peers().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn giant_frames_are_not_waited_for() {
    let (_network, a, c) = hostile(1);
    // Only frame headers are sent. They announce bodies of 4 KiB and 1 MiB, which together with the header exceed the limits for
    // a hello and for any other frame. A must close the connection at once, instead of waiting for the body.
    let mut without_hello = dial(&c).await;
    without_hello
        .write_all(&[0, 0x10, 0, 0, 0, 0])
        .await
        .expect("written");
    assert_eq!(
        read_rest(&mut without_hello, SECOND).await,
        (vec![], true),
        "over 4 KiB"
    );
    let mut with_hello = greeted(&c, ConnectionClass::Calls).await;
    sleep(SECOND / 4).await;
    assert_eq!(a.link.peers().len(), 1);
    with_hello
        .write_all(&[0, 0, 0x10, 0, 1, 0])
        .await
        .expect("written");
    assert!(read_rest(&mut with_hello, SECOND).await.1, "over 1 MiB");
    assert!(a.link.peers().is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_hello_of_another_is_refused() {
    let (network, a, c) = hostile(1);
    let b = Node::start(&network, B, 20, "b:1");
    a.set_addresses(&[(B, "b:1")]);
    assert_eq!(a.send_ping(B, SECOND).await, pong());
    // C claims to be B. It first replays B's hello. It then uses another nonce, which would look like a second process of B and
    // get B refused as a duplicate, if A trusted it.
    for nonce in [20, 99] {
        let mut stream = dial(&c).await;
        let replay = hello_frame(ConnectionClass::Raft, hello(B, nonce, "b:1"));
        stream.write_all(&replay).await.expect("written");
        let (response, ended) = read_rest(&mut stream, 2 * SECOND).await;
        let reason = encoding::reason_byte(Refused::Certificate);
        assert_eq!((response, ended), (Control::Refused(reason).frame(), true));
    }
    assert_eq!(a.send_ping(B, SECOND).await, pong());
    assert_eq!(a.link.peers(), [b.serve.hello()]);
}

#[tokio::test(start_paused = true)]
async fn floods_are_bounded_for_a_member_and_in_all() {
    let (network, a, c) = hostile(1);
    let b = Node::start(&network, B, 20, "b:1");
    b.set_addresses(&[(A, "a:1")]);
    let mut idle = Vec::new();
    for _ in 0..100 {
        idle.push(dial(&c).await);
    }
    let mut cut = 0;
    for stream in &mut idle {
        cut += usize::from(read_rest(stream, SECOND / 100).await.1);
    }
    // Each member may have 16 connections that have not sent a hello.
    assert_eq!(cut, 100 - 16);
    assert_eq!(
        b.send_ping(A, SECOND).await,
        pong(),
        "another member is let in"
    );
    // After the five seconds allowed for a hello, the other 16 are closed too, and C can connect again.
    sleep(6 * SECOND).await;
    let _late = greeted(&c, ConnectionClass::Raft).await;
    sleep(SECOND).await;
    assert_eq!(a.link.peers().len(), 2, "the idle ones are gone");
}

#[tokio::test(start_paused = true)]
async fn a_misplaced_frame_closes_the_connection() {
    let request = |request: &Request| {
        let mut frame = encoding::encode_request(request, begin(1, Some(1))).expect("it fits");
        close(&mut frame);
        frame
    };
    let mut reply = encoding::encode_reply(&Reply::Unfit, begin(2, Some(1))).expect("it fits");
    close(&mut reply);
    let misplaced = [
        // This request belongs on a `Calls` connection.
        request(&Request::ReadIndex),
        // A has sent neither a request for this reply, nor a ping with the number of this pong.
        reply,
        Control::Pong(1000).frame(),
        // A hello may be repeated, but not with another nonce or class.
        hello_frame(ConnectionClass::Raft, hello(C, 31, "c:1")),
        hello_frame(ConnectionClass::Calls, hello(C, 30, "c:1")),
    ];
    for frame in misplaced {
        let (_network, a, c) = hostile(1);
        let mut stream = greeted(&c, ConnectionClass::Raft).await;
        stream.write_all(&frame).await.expect("written");
        assert!(read_rest(&mut stream, SECOND).await.1, "{frame:?}");
        assert!(a.serve.served.lock().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_frame_for_an_unopened_channel_closes_the_connection() {
    let (_network, a, c) = hostile(1);
    // Both sides must open a named channel before it carries data. `open(16, "x")` is C's half: it announces that C sends the
    // channel "x" under the number 16. On the first connection, A's half is missing.
    let mut frame = begin(16, None);
    frame.push(7);
    close(&mut frame);
    let mut stream = greeted(&c, ConnectionClass::Calls).await;
    stream.write_all(&open(16, "x")).await.expect("written");
    sleep(SECOND / 4).await;
    assert_eq!(a.link.peers().len(), 1);
    stream.write_all(&frame).await.expect("written");
    assert!(
        read_rest(&mut stream, SECOND).await.1,
        "A has not opened the channel"
    );
    // A peer may open at most 64 channels.
    let mut stream = greeted(&c, ConnectionClass::Calls).await;
    for number in 0..65 {
        let open = open(16 + number, &format!("channel-{number}"));
        let _ = stream.write_all(&open).await;
    }
    assert!(
        read_rest(&mut stream, SECOND).await.1,
        "65 channels exceed the limit"
    );
    // Once A has opened the channel too, the same frame is delivered. The incarnation is the number of A's process, and its value
    // does not matter here.
    let mut stream = greeted(&c, ConnectionClass::Calls).await;
    sleep(SECOND / 4).await;
    let opened = a.link.channel("x", C, Incarnation(9));
    let mut channel = timeout(SECOND, opened)
        .await
        .expect("in time")
        .expect("opened");
    stream.write_all(&open(16, "x")).await.expect("written");
    stream.write_all(&frame).await.expect("written");
    let received = timeout(SECOND, channel.receiver.receive()).await;
    assert_eq!(received.expect("in time").expect("it exists"), &[7][..]);
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_does_not_read_is_disconnected() {
    let (_network, a, c) = hostile(1);
    let _stream = greeted(&c, ConnectionClass::Raft).await;
    sleep(SECOND / 10).await;
    let calls = (0..10).map(|_| a.link.call(C, append(500_000), SECOND));
    let mut calls: futures_util::stream::FuturesUnordered<_> = calls.collect();
    while let Some(reply) = futures_util::StreamExt::next(&mut calls).await {
        assert!(reply.is_err());
    }
    sleep(2 * SECOND).await;
    assert!(a.link.peers().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_pings_gets_answers_and_stays_connected() {
    let (_network, _a, c) = hostile(1);
    let mut stream = greeted(&c, ConnectionClass::Calls).await;
    for number in 1..=20 {
        let ping = Control::Ping(number).frame();
        stream.write_all(&ping).await.expect("written");
        let (data, ended) = read_rest(&mut stream, SECOND / 2).await;
        let pong = Control::Pong(number).frame();
        assert!(data.windows(pong.len()).any(|frame| frame == pong));
        assert!(!ended);
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_pings_without_reading_is_disconnected() {
    let (_network, a, c) = hostile(1);
    let mut stream = greeted(&c, ConnectionClass::Raft).await;
    let pings = Control::Ping(1).frame().repeat(10_000);
    let asking = async { while stream.write_all(&pings).await.is_ok() {} };
    let cut = timeout(SECOND, asking).await;
    assert!(cut.is_ok(), "it must be closed before the silence timeout");
    assert!(a.link.peers().is_empty());
}

#[tokio::test(start_paused = true)]
async fn concurrent_requests_are_limited_in_bytes() {
    let (_network, a, c) = hostile(1);
    let mut stream = greeted(&c, ConnectionClass::Raft).await;
    let mut frame = encoding::encode_request(&append(500_000), begin(1, Some(1))).expect("it fits");
    close(&mut frame);
    let sending = async {
        for _ in 0..200 {
            stream.write_all(&frame).await?;
        }
        Ok::<_, std::io::Error>(())
    };
    // Each request takes 300 ms to serve, so none finishes within this timeout. A must stop reading, which blocks the sender.
    assert!(timeout(SECOND / 4, sending).await.is_err());
    let served = a.serve.served.lock().len();
    // Reading pauses at 16 MiB, which is about 34 of these requests.
    assert!((30..=34).contains(&served), "{served}");
}

//! Tests the ordering and flow control of channels, and the dropping of frames from dead runs.
//!
//! `near` is a channel's end on member A, and `far` its end on B. A sender may send only as many bytes as the reader has granted
//! it, which is its *credit*. Opening a channel grants the peer `CHANNEL_BYTES` (4 MiB), and the reader returns credit whenever
//! it has read a quarter of that. Each frame has a six-byte header, which uses credit too.
//!
//! Two members normally have two connections, which `network.streams` counts. A *traffic* channel gets a third.
//!
//! An `Incarnation` is the number of a run, and increases with each restart. `runs_over` sets each peer's oldest valid run, so
//! that all earlier ones count as dead.

use super::*;
use crate::limits::CHANNEL_BYTES;
use crate::transport::sim::NetworkEvent;

const RUN_OF_A: Incarnation = Incarnation(100);
const RUN_OF_B: Incarnation = Incarnation(200);

/// Opens one end of a channel to `peer`. `own` is the run of `node` itself.
async fn open(node: &Node, name: &str, peer: MemberId, own: Incarnation) -> Channel {
    let opening = timeout(3 * SECOND, node.link.channel(name, peer, own));
    opening.await.expect("in time").expect("opened")
}

async fn open_both_ends(a: &Node, b: &Node, name: &str) -> (Channel, Channel) {
    tokio::join!(open(a, name, B, RUN_OF_A), open(b, name, A, RUN_OF_B))
}

/// A frame whose content and length depend on its number, so that a lost or reordered frame is noticed.
fn numbered(number: u32) -> Vec<u8> {
    let mut frame = number.to_le_bytes().to_vec();
    frame.resize(4 + number as usize % 300, 7);
    frame
}

#[tokio::test(start_paused = true)]
async fn frames_come_in_order_in_both_directions_of_all_channels() {
    let (network, a, b) = two_nodes(1);
    let ends = [
        open_both_ends(&a, &b, "stanzas").await,
        open_both_ends(&a, &b, "other").await,
    ];
    let mut tasks = Vec::new();
    for (mut near, mut far) in ends {
        let senders = [near.sender.clone(), far.sender.clone()];
        for sender in senders {
            tasks.push(tokio::spawn(async move {
                for number in 0..50_000 {
                    sender.send(&numbered(number)).await.expect("sent");
                }
            }));
        }
        for receiver in [&mut near.receiver, &mut far.receiver] {
            for number in 0..50_000 {
                let frame = timeout(60 * SECOND, receiver.receive()).await;
                assert_eq!(frame.expect("in time").expect("received"), numbered(number));
            }
        }
    }
    for task in tasks {
        task.await.expect("no panic");
    }
    assert_eq!(network.streams(A, B), 2);
    assert_eq!(a.link.dropped_frames() + b.link.dropped_frames(), 0);
}

#[tokio::test(start_paused = true)]
async fn sending_waits_until_the_peer_opens_the_channel() {
    let (_network, a, b) = two_nodes(1);
    let near = open(&a, "stanzas", B, RUN_OF_A).await;
    assert_eq!(near.sender.try_send(b"early"), Err(SendError::Full));
    let early = near.sender.clone();
    let early = tokio::spawn(async move { early.send(b"early").await });
    sleep(SECOND).await;
    assert!(!early.is_finished(), "the peer has not opened the channel");
    let mut far = open(&b, "stanzas", A, RUN_OF_B).await;
    assert_eq!(far.receiver.receive().await.expect("it exists"), "early");
    assert_eq!(early.await.expect("no panic"), Ok(()));
    let opened_twice = b.link.channel("stanzas", A, RUN_OF_B).await;
    assert_eq!(opened_twice.err(), Some(ChannelError::Taken));
    // The receiver is dropped while it has an unread frame.
    near.sender.send(b"one").await.expect("sent");
    near.sender.send(b"two").await.expect("sent");
    assert_eq!(far.receiver.receive().await.expect("it exists"), "one");
    drop(far);
    let mut far = open(&b, "stanzas", A, RUN_OF_B).await;
    assert_eq!(far.receiver.receive().await.expect("it exists"), "two");
}

#[tokio::test(start_paused = true)]
async fn a_slow_reader_stops_its_own_channel_alone() {
    let (_network, a, b) = two_nodes(1);
    let (slow, mut slow_far) = open_both_ends(&a, &b, "slow").await;
    let (fast, mut fast_far) = open_both_ends(&a, &b, "fast").await;
    let frame = vec![0; 1000];
    let mut sent = 0;
    while timeout(SECOND, slow.sender.send(&frame)).await.is_ok() {
        sent += 1006;
    }
    assert!(
        sent <= CHANNEL_BYTES && sent + 1006 > CHANNEL_BYTES,
        "{sent}"
    );
    assert_eq!(slow.sender.try_send(&frame), Err(SendError::Full));
    for _ in 0..10_000 {
        let (sent, got) = tokio::join!(fast.sender.send(&frame), fast_far.receiver.receive());
        assert!(sent.is_ok() && got.is_ok());
    }
    assert_eq!(a.send_ping(B, SECOND).await, pong());
    // These frames are more than half of the credit, so the reader returns enough of it for the largest frame below.
    for _ in 0..3000 {
        slow_far.receiver.receive().await.expect("it exists");
    }
    timeout(SECOND, slow.sender.send(&frame))
        .await
        .expect("in time")
        .expect("reading returns credit");
    // A frame can have 1 MiB, including its header.
    let limit_bytes = (1 << 20) - 6;
    let large = vec![0; limit_bytes + 1];
    assert_eq!(
        slow.sender.try_send(&large),
        Err(SendError::TooLarge { limit_bytes })
    );
    timeout(SECOND, slow.sender.send(&large[1..]))
        .await
        .expect("in time")
        .expect("the largest");
}

#[tokio::test(start_paused = true)]
async fn a_reset_is_reported_immediately_at_both_ends() {
    let (network, a, b) = two_nodes(1);
    let (mut near, mut far) = open_both_ends(&a, &b, "stanzas").await;
    near.sender.send(b"arrives").await.expect("sent");
    sleep(SECOND).await;
    let begin = Instant::now();
    let receiving = timeout(SECOND, near.receiver.receive());
    network.reset(A, B);
    let gone = receiving.await.expect("in time").expect_err("it has ended");
    assert_eq!(gone.incarnation, Some(RUN_OF_B));
    assert!(begin.elapsed() < SECOND / 10);
    let gone = Gone {
        incarnation: Some(RUN_OF_B),
    };
    assert_eq!(near.sender.send(b"x").await, Err(SendError::Gone(gone)));
    assert_eq!(
        far.receiver.receive().await.expect("had arrived"),
        "arrives"
    );
    assert!(far.receiver.receive().await.is_err());
    // The channel can be opened again on the next connection.
    let (near, mut far) = open_both_ends(&a, &b, "stanzas").await;
    near.sender.send(b"again").await.expect("sent");
    assert_eq!(far.receiver.receive().await.expect("received"), "again");
}

#[tokio::test(start_paused = true)]
async fn another_run_ends_the_channels_of_the_one_before() {
    let (network, a, b) = two_nodes(1);
    let (mut near, _far) = open_both_ends(&a, &b, "stanzas").await;
    // B loses power, so its connections are not reset. Killing its `gate` stops its tasks. A learns of the restart only from the
    // handshake of the new run, which has another nonce: 21 instead of the 20 that `two_nodes` gave it.
    network.power_off(B);
    b.gate.kill();
    let begin = Instant::now();
    let b = Node::start(&network, B, 21, "b:1");
    b.set_addresses(&[(A, "a:1")]);
    let received = timeout(3 * SECOND, near.receiver.receive())
        .await
        .expect("in time");
    assert_eq!(
        received,
        Err(Gone {
            incarnation: Some(RUN_OF_B)
        })
    );
    assert!(begin.elapsed() < 2 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn frames_from_a_dead_run_are_dropped_and_counted() {
    let (_network, a, b) = two_nodes(1);
    let (mut near, far) = open_both_ends(&a, &b, "stanzas").await;
    far.sender.send(b"unread").await.expect("sent");
    sleep(SECOND).await;
    a.link
        .runs_over(&BTreeMap::from([(B, Incarnation(RUN_OF_B.0 + 1))]));
    assert!(near.receiver.receive().await.is_err());
    assert!(near.sender.send(b"x").await.is_err());
    assert_eq!(a.link.dropped_frames(), 1);
    // The peer does not know yet that it was declared dead.
    far.sender.send(b"late").await.expect("sent");
    sleep(SECOND).await;
    assert_eq!(a.link.dropped_frames(), 2);
    // That run cannot use another channel either, whichever side opens it first.
    let other = open(&b, "other", A, RUN_OF_B).await;
    let opened = a.link.channel("other", B, RUN_OF_A).await;
    assert_eq!(opened.err(), Some(ChannelError::Unreachable));
    assert_eq!(other.sender.try_send(b"late"), Err(SendError::Full));
    // Naming an older run as the oldest valid one does not revive the dead run.
    a.link.runs_over(&BTreeMap::from([(B, Incarnation(1))]));
    far.sender.send(b"late").await.expect("sent");
    sleep(SECOND).await;
    assert_eq!(a.link.dropped_frames(), 3);
}

#[tokio::test(start_paused = true)]
async fn channels_of_one_peer_are_bounded() {
    let (_network, a, b) = two_nodes(1);
    let mut channels = Vec::new();
    for number in 0..64 {
        channels.push(open(&a, &format!("channel-{number}"), B, RUN_OF_A).await);
    }
    let opened = a.link.channel("one more", B, RUN_OF_A).await;
    assert_eq!(opened.err(), Some(ChannelError::TooMany));
    for name in ["", &"x".repeat(65)] {
        let opened = b.link.channel(name, A, RUN_OF_B).await;
        assert_eq!(opened.err(), Some(ChannelError::TooMany));
    }
    for (number, near) in channels.iter().enumerate() {
        let mut far = open(&b, &format!("channel-{number}"), A, RUN_OF_B).await;
        near.sender.send(b"x").await.expect("sent");
        assert_eq!(far.receiver.receive().await.expect("received"), "x");
    }
}

#[tokio::test(start_paused = true)]
async fn the_peers_channels_do_not_count_towards_the_local_limit() {
    let (_network, a, b) = two_nodes(1);
    let mut channels = Vec::new();
    for number in 0..64 {
        channels.push(open(&b, &format!("theirs-{number}"), A, RUN_OF_B).await);
    }
    sleep(SECOND).await;
    for number in 0..64 {
        channels.push(open(&a, &format!("ours-{number}"), B, RUN_OF_A).await);
    }
    let opened = a.link.channel("theirs-0", B, RUN_OF_A).await;
    assert_eq!(opened.err(), Some(ChannelError::TooMany));
}

/// A frame that is a slice of the connection's read buffer keeps all of that buffer allocated until it is read. The channel's
/// `Inbox`, which queues the received frames, can therefore copy frames instead. This checks that copying releases the buffer,
/// and that copied and uncopied frames stay in order.
#[tokio::test(start_paused = true)]
async fn small_frames_do_not_keep_their_read_buffer_allocated() {
    let inbox = super::super::channel::Inbox::default();
    let one_byte_frame = |bytes: u8| {
        // The header of a one-byte frame on channel 16, which is the first channel number.
        let mut frame = super::super::frame::head(16, 1).to_vec();
        frame.push(bytes);
        frame
    };
    // Without credit, the inbox would refuse the frames.
    inbox.grant();
    for number in 0..200_u8 {
        let mut read = bytes::BytesMut::with_capacity(64 << 10);
        read.extend_from_slice(&one_byte_frame(number));
        let slice = read.split_to(7).freeze();
        drop(read);
        // The second argument says whether the inbox copies the frames.
        inbox.put(&slice, true).expect("credit");
        assert!(slice.is_unique(), "the read buffer is still referenced");
        let large: Vec<u8> = one_byte_frame(number).repeat(usize::from(number % 3) * 1_000);
        if !large.is_empty() {
            inbox.put(&large.into(), false).expect("credit");
        }
    }
    let all = inbox.read_all();
    let numbers: Vec<_> = all.chunks(7).map(|frame| frame[6]).collect();
    assert!(numbers.is_sorted(), "in order");
    // Each number has one copied frame. Divided by 3, 67 of the numbers leave a remainder of 1 and have 1,000 more frames, and 66
    // leave a remainder of 2 and have 2,000 more.
    assert_eq!(numbers.len(), 200 + 67 * 1_000 + 66 * 2_000);
}

async fn open_for_traffic(node: &Node, peer: MemberId, own: Incarnation) -> Channel {
    let runtime = tokio::runtime::Handle::current();
    let opening = node.link.traffic_channel(("stanzas", &runtime), peer, own);
    let opened = timeout(3 * SECOND, opening).await;
    opened.expect("in time").expect("opened")
}

async fn exchange(near: &mut Channel, far: &mut Channel) {
    near.sender.send(b"there").await.expect("sent");
    far.sender.send(b"back").await.expect("sent");
    assert_eq!(far.receiver.receive().await.expect("received"), "there");
    assert_eq!(near.receiver.receive().await.expect("received"), "back");
}

#[tokio::test(start_paused = true)]
async fn traffic_has_its_own_connection_which_ends_with_the_others() {
    let (network, a, b) = two_nodes(1);
    for _ in 0..2 {
        let (mut near, mut far) = tokio::join!(
            open_for_traffic(&a, B, RUN_OF_A),
            open_for_traffic(&b, A, RUN_OF_B)
        );
        exchange(&mut near, &mut far).await;
        sleep(SECOND).await;
        assert_eq!(network.streams(A, B), 3);
        network.cut(A, B);
        for end in [&mut near, &mut far] {
            let ended = timeout(3 * SECOND, end.receiver.receive()).await;
            assert!(
                ended
                    .expect("it closes with the connection for calls")
                    .is_err()
            );
        }
        network.heal(A, B);
    }
}

#[tokio::test(start_paused = true)]
async fn idle_connections_carry_only_keepalives() {
    let (network, a, b) = two_nodes(1);
    let (mut near, mut far) = tokio::join!(
        open_for_traffic(&a, B, RUN_OF_A),
        open_for_traffic(&b, A, RUN_OF_B)
    );
    sleep(SECOND).await;

    let received = Arc::new(Mutex::new(0_usize));
    let counted = received.clone();
    network.observe(Box::new(move |event| {
        if let NetworkEvent::Delivered { to: B, bytes, .. } = event {
            *counted.lock() += bytes.len();
        }
    }));
    sleep(100 * SECOND).await;

    // Two connections have two keepalives a second, and the one for traffic has two in five seconds.
    let frames = *received.lock() / Control::Pong(0).frame().len();
    assert!((437..=443).contains(&frames), "{frames}");
    exchange(&mut near, &mut far).await;
}

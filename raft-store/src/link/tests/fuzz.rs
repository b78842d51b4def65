//! Fuzzes a whole connection. Bad input may close that connection, but must not affect others.
//!
//! Member A is under test, B is a healthy peer, and C sends raw frames: `[body length 4][channel 2][body]`, little-endian.
//! Channel 0 carries control messages such as the opening hello, 1 requests, 2 replies, and 16 and up the named channels. A
//! request and its reply start with the same number. `begin` starts a frame, and `close` fills in its length.

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::fuzz;
use crate::link::encoding;
use crate::link::frame::{Control, begin, close};

fn request(number: u64, request: &Request) -> Vec<u8> {
    let mut frame = encoding::encode_request(request, begin(1, Some(number))).expect("it fits");
    close(&mut frame);
    frame
}

fn reply(number: u64, reply: &Reply) -> Vec<u8> {
    let mut frame = encoding::encode_reply(reply, begin(2, Some(number))).expect("it fits");
    close(&mut frame);
    frame
}

fn data(channel: u16, bytes: usize) -> Vec<u8> {
    let mut frame = begin(channel, None);
    frame.extend(vec![7; bytes]);
    close(&mut frame);
    frame
}

/// The valid inputs that the fuzzer mutates: everything that C sends on a connection for Raft, on one for other calls and named
/// channels, and on one for snapshots, which C refuses after its hello.
fn conversations() -> Vec<Vec<u8>> {
    // The hello has no addresses, so that no outgoing dial competes with the fuzzed connection. 30 is the nonce that identifies
    // C's process.
    let hello = Hello {
        addresses: Vec::new(),
        ..hello(C, 30, "")
    };
    let hello_frame = |class| Control::Hello(class, hello.clone()).frame();
    let (number, bytes) = (16, 1 << 20);
    // Flow control: this allows A to send more bytes on channel 16.
    let credit = Control::Credit { number, bytes };
    let raft = [
        hello_frame(ConnectionClass::Raft),
        request(1, &ping(9)),
        Control::Ping(1).frame(),
        request(2, &append(300)),
        hello_frame(ConnectionClass::Raft),
        Control::Pong(1).frame(),
    ];
    let calls = [
        hello_frame(ConnectionClass::Calls),
        open(16, "stanzas"),
        open(17, "other"),
        data(16, 10),
        data(16, 0),
        data(17, 200),
        data(16, 1000),
        request(1, &Request::ReadIndex),
        credit.frame(),
        reply(1, &Reply::ReadIndex(Ok(1))),
    ];
    let refused = [
        hello_frame(ConnectionClass::Snapshot),
        // The number is the code of the reason.
        Control::Refused(4).frame(),
    ];
    vec![raft.concat(), calls.concat(), refused.concat()]
}

/// Sends `input` on a new connection. Checks that no more is delivered than was sent, and that other peers still work.
async fn converse(network: &Network, a: &Node, c: &dyn Transport, input: &[u8]) {
    let mut stream = c.connect("a:1").await.expect("it listens").stream;
    // A opens its end of the named channel while C talks, so that the fuzzed data has a receiver. The incarnation is an arbitrary
    // number for A's own process.
    let channel = timeout(SECOND, a.link.channel("stanzas", C, Incarnation(9)));
    let talks = async {
        let written = stream.write_all(input).await;
        let mut part = [0; 4096];
        let reading = async { while let Ok(1..) = stream.read(&mut part).await {} };
        let _ = timeout(SECOND, reading).await;
        written
    };
    let (channel, _) = tokio::join!(channel, talks);
    if let Ok(Ok(mut channel)) = channel {
        let mut bytes = 0;
        while let Ok(Ok(frame)) = timeout(SECOND / 10, channel.receiver.receive()).await {
            bytes += frame.len();
        }
        assert!(bytes <= input.len());
    }
    drop(stream);
    // A's fake server records every request that it gets. That list must not grow with each input.
    a.serve.served.lock().clear();
    assert_eq!(a.send_ping(B, SECOND).await, pong());
    assert!(network.streams(A, B) >= 1);
}

#[test]
fn fuzz_connection() {
    let runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = { runtime }.enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime");
    let (network, a, _b, c) = runtime.block_on(async {
        let (network, a, b) = two_nodes(1);
        let c = network.transport(C, "c:1");
        assert_eq!(a.send_ping(B, SECOND).await, pong());
        (network, a, b, c)
    });
    fuzz::run(
        "connection",
        &conversations(),
        fuzz::SHORT_RUN / 4,
        |input| {
            runtime.block_on(converse(&network, &a, &*c, input));
        },
    );
}

//! Tests how links handle several runs of one member, after a restart or from a copied disk, and refusals.
//!
//! A run is identified by the nonce in its hello message: 20 for B's first run, and 21 for its second. Closing a node's `gate`
//! pauses it like SIGSTOP. `two_nodes` starts members A and B. A healthy link between them has two connections (`streams`).

use super::*;

#[tokio::test(start_paused = true)]
async fn a_restart_is_let_in_at_once() {
    for (seed, sends_reset) in (0..20).flat_map(|seed| [(seed, true), (seed, false)]) {
        let (network, a, b) = two_nodes(seed);
        assert_eq!(a.send_ping(B, SECOND).await, pong());
        if sends_reset {
            network.crash(B);
        } else {
            network.power_off(B);
        }
        b.gate.kill();
        let b = Node::start(&network, B, 21, "b:1");
        b.set_addresses(&[(A, "a:1"), (B, "b:1")]);
        assert_eq!(b.send_ping(A, 2 * SECOND).await, pong(), "seed {seed}");
        assert_eq!(a.send_ping(B, SECOND).await, pong(), "seed {seed}");
        assert_eq!(a.link.peers(), [b.serve.hello()]);
        sleep(SECOND).await;
        assert_eq!(network.streams(A, B), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn two_live_runs_are_both_refused_until_one_is_gone() {
    for seed in 0..10 {
        let (network, a, b) = two_nodes(seed);
        assert_eq!(a.send_ping(B, SECOND).await, pong());
        let copy = Node::start(&network, B, 21, "copy:1");
        copy.set_addresses(&[(A, "a:1")]);
        sleep(3 * SECOND).await;
        let refused = Err(LinkError::Refused(Refused::TwoRuns));
        for _ in 0..20 {
            assert_eq!(copy.send_ping(A, 2 * SECOND).await, refused, "seed {seed}");
            assert_eq!(b.send_ping(A, 2 * SECOND).await, refused, "seed {seed}");
            assert!(a.link.peers().is_empty());
            sleep(SECOND).await;
        }
        // Either of the two may be the one that remains.
        let (gone, stays) = match seed % 2 {
            0 => (&b, &copy),
            _ => (&copy, &b),
        };
        gone.gate.close();
        sleep(10 * SECOND).await;
        assert_eq!(stays.send_ping(A, 2 * SECOND).await, pong(), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_resumed_run_conflicts_with_its_replacement() {
    let (network, a, b) = two_nodes(1);
    assert_eq!(a.send_ping(B, SECOND).await, pong());
    b.gate.close();
    sleep(SECOND).await;
    let other = Node::start(&network, B, 21, "copy:1");
    other.set_addresses(&[(A, "a:1")]);
    assert_eq!(
        other.send_ping(A, 2 * SECOND).await,
        pong(),
        "the old run does not answer"
    );
    sleep(5 * SECOND).await;
    b.gate.open();
    sleep(3 * SECOND).await;
    assert!(
        a.link.peers().is_empty(),
        "two live runs must both be refused"
    );
}

#[test]
fn a_run_that_is_over_changes_nothing_any_more() {
    use super::super::connection::Connection;
    use super::super::peer::Peer;
    let peer = Peer::new(B);
    let connection = |nonce| Connection::new(B, BootNonce(nonce), ConnectionClass::Calls);
    let (old, new) = (connection(20), connection(21));
    let installed = peer.install(&old, hello(B, 20, "b:1"), None);
    assert_eq!(installed, Ok(()));
    peer.renew(&old, hello(B, 20, "b:2"));
    assert_eq!(peer.hello(), Some(hello(B, 20, "b:2")));
    assert_eq!(peer.install(&new, hello(B, 21, "b:1"), None), Ok(()));
    // A hello that is read from the old, closed connection is ignored.
    peer.renew(&old, hello(B, 20, "b:3"));
    assert_eq!(peer.hello(), Some(hello(B, 21, "b:1")));
}

#[tokio::test(start_paused = true)]
async fn another_cluster_is_refused_with_a_reason() {
    let (_network, a, b) = two_nodes(1);
    a.serve.hello.lock().cluster = Some(ClusterId([2; 16]));
    let refused = Err(LinkError::Refused(Refused::Cluster));
    assert_eq!(a.send_ping(B, SECOND).await, refused);
    assert_eq!(b.send_ping(A, SECOND).await, refused);
    assert!(a.link.peers().is_empty() && b.link.peers().is_empty());
    sleep(3 * SECOND).await;
    let refusal = |node: &Node, by| {
        node.serve
            .refused_by
            .lock()
            .contains(&(by, Refused::Cluster as u8))
    };
    assert!(refusal(&a, B) || refusal(&b, A));
}

#[tokio::test(start_paused = true)]
async fn a_newly_refused_peer_receives_the_reason() {
    let (network, a, b) = two_nodes(1);
    assert_eq!(a.send_ping(B, SECOND).await, pong());
    b.serve.refuses.lock().insert(A, Refused::Removed);
    let pending_append = a.link.call(B, append(10), SECOND);
    let refusal = async {
        sleep(SECOND / 10).await;
        b.link.renew();
    };
    let (reply, ()) = tokio::join!(pending_append, refusal);
    let refused = Err(LinkError::Refused(Refused::Removed));
    assert!(
        a.serve
            .refused_by
            .lock()
            .contains(&(B, Refused::Removed as u8))
    );
    assert_eq!(reply, refused.clone());
    assert_eq!(a.send_ping(B, SECOND).await, refused);
    sleep(2 * SECOND).await;
    assert!(b.link.peers().is_empty());
    assert!(
        network.streams(A, B) <= 1,
        "at most one that is being refused"
    );
    b.serve.refuses.lock().clear();
    sleep(2 * SECOND).await;
    assert_eq!(a.send_ping(B, SECOND).await, pong());
}

#[tokio::test(start_paused = true)]
async fn requests_never_reach_the_wrong_member_at_an_address() {
    let network = network(1);
    let a = Node::start(&network, A, 10, "a:1");
    let b = Node::start(&network, B, 20, "b:1");
    let c = Node::start(&network, C, 30, "c:1");
    // Each member is listed with the other's address.
    a.set_addresses(&[(B, "c:1"), (C, "b:1")]);
    assert_eq!(a.send_ping(B, SECOND).await, Err(LinkError::Unreachable));
    assert!(b.serve.served.lock().is_empty() && c.serve.served.lock().is_empty());
    // A hint is used once no other member claims that address.
    a.set_addresses(&[(C, "c:1")]);
    a.book.hint("b:1");
    assert_eq!(a.send_ping(B, SECOND).await, pong());
    assert_eq!(a.send_ping(C, SECOND).await, pong());
}

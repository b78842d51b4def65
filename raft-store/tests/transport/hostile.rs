//! Sends garbage, partial and oversized handshakes, replays and idle connections to the member
//! port. Members must keep working, and leak nothing.
//!
//! A member's `port` is its TLS transport. A *join* is the connection on which a new member obtains its certificate,
//! and a *greeting* opens a connection between members.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::member::{Cluster, Member, eventually, exchange};

/// Sends `bytes`, waits until the member closes the connection, and returns the size of its reply.
async fn send_until_closed(to: &Member, bytes: &[u8]) -> usize {
    let mut stream = TcpStream::connect(to.address()).await.expect("open");
    let _ = stream.write_all(bytes).await;
    let mut answer = Vec::new();
    let read = timeout(Duration::from_secs(60), stream.read_to_end(&mut answer)).await;
    // Closed or reset, not left open.
    let _ = read.expect("the member closes it");
    answer.len()
}

/// A TLS handshake record whose declared length can differ from that of `body`.
fn record(length: u16, body: &[u8]) -> Vec<u8> {
    // Content type 22 (handshake), record version 3.1.
    let mut bytes = vec![22, 3, 1];
    bytes.extend(length.to_be_bytes());
    bytes.extend(body);
    bytes
}

#[tokio::test]
async fn garbage_halves_and_giants_end_alone() {
    let cluster = Cluster::found("founder").await;
    let member = cluster.member("member").await;
    let mut pair = member.exchange_with(&cluster.founder).await;
    let before = cluster.founder.port.counters().failed;
    // A ClientHello (type 1) that declares a length of 16 MiB.
    let giant_hello = [&[1, 0xff, 0xff, 0xff][..], &[0; 12_000]].concat();
    let inputs = [
        b"GET / HTTP/1.1\r\nHost: member\r\n\r\n".to_vec(),
        vec![0; 100_000],
        vec![0xff; 100_000],
        record(0xffff, &[1; 60_000]),
        record(0, &[]),
        record(12_004, &giant_hello),
        // An incomplete ClientHello, which times out after five seconds.
        record(200, &[1, 0, 0, 196, 3, 3]),
        vec![22],
        Vec::new(),
    ];
    let (count, founder) = (inputs.len() as u64, std::sync::Arc::new(cluster.founder));
    let inputs = inputs.map(|bytes| {
        let founder = founder.clone();
        tokio::spawn(async move { send_until_closed(&founder, &bytes).await })
    });
    for sending in inputs {
        // An alert at most.
        let answered = sending.await.expect("closed");
        assert!(answered <= 64, "{answered}");
        exchange(&mut pair).await;
    }
    eventually(|| founder.port.counters().failed == before + count).await;
    member.exchange_with(&founder).await;
}

/// A relay that records the bytes from the connecting side.
async fn relay(to: String) -> (String, tokio::task::JoinHandle<Vec<u8>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound").to_string();
    let run = async move {
        let (mut from, _) = listener.accept().await.expect("accepted");
        let mut upstream = TcpStream::connect(to).await.expect("open");
        let (mut recorded, mut buffer, mut answer) = (Vec::new(), [0; 4096], [0; 4096]);
        loop {
            tokio::select! {
                biased;
                read = from.read(&mut buffer) => match read {
                    Ok(count @ 1..) => {
                        recorded.extend(&buffer[..count]);
                        if upstream.write_all(&buffer[..count]).await.is_err() { break; }
                    }
                    _ => break,
                },
                read = upstream.read(&mut answer) => match read {
                    Ok(count @ 1..) => {
                        if from.write_all(&answer[..count]).await.is_err() { break; }
                    }
                    _ => break,
                },
            }
        }
        recorded
    };
    (address, tokio::spawn(run))
}

#[tokio::test]
async fn a_recorded_join_or_greeting_is_worth_nothing() {
    use raft_store::transport::Transport;
    let cluster = Cluster::found("founder").await;
    let joiner = cluster.unjoined_member("joiner").await;
    let (join, join_relay) = relay(cluster.founder.address()).await;
    // The relay accepts only the join's connection, so the greeting after it fails.
    let _ = joiner.port.connect(&join).await;
    assert!(joiner.port.has_certificate());
    let join = join_relay.await.expect("recorded");
    let (greeting, greeting_relay) = relay(cluster.founder.address()).await;
    let (connected, accepted) =
        tokio::join!(joiner.port.connect(&greeting), cluster.founder.accept());
    let mut pair = (connected.expect("connected"), accepted);
    exchange(&mut pair).await;
    drop(pair);
    let greeting = greeting_relay.await.expect("recorded");
    let keys = cluster.registry.key_count();
    for recorded in [join, greeting] {
        assert!(recorded.len() > 500);
        let before = cluster.founder.port.counters().failed;
        send_until_closed(&cluster.founder, &recorded).await;
        eventually(|| cluster.founder.port.counters().failed == before + 1).await;
    }
    assert_eq!(cluster.registry.key_count(), keys);
    let nobody = timeout(Duration::from_millis(200), cluster.founder.port.accept()).await;
    assert!(nobody.is_err(), "a replay was taken for a member");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_thousand_idle_connections_harm_nobody() {
    let cluster = Cluster::found("founder").await;
    let member = cluster.member("member").await;
    let mut pair = member.exchange_with(&cluster.founder).await;
    let address = cluster.founder.address();
    let mut idle = Vec::new();
    for count in 0..5_000 {
        let stream = TcpStream::connect(&address).await.expect("open");
        idle.push(stream);
        if count % 1_000 == 999 {
            exchange(&mut pair).await;
            let joiner = cluster.unjoined_member(&format!("joiner {count}")).await;
            joiner.exchange_with(&cluster.founder).await;
        }
    }
    // The port limits the connections that have not finished their handshake, and closes (*displaces*) older ones to make room
    // for new ones.
    eventually(|| cluster.founder.port.counters().displaced >= 4_900).await;
    let mut closed = 0;
    for stream in &mut idle {
        let read = timeout(Duration::from_millis(20), stream.read_u8()).await;
        closed += usize::from(read.is_ok());
    }
    // The port never writes to these connections, so each read that ended before its timeout found a closed one.
    assert!(closed >= 4_980, "{closed}");
    exchange(&mut pair).await;
    member.exchange_with(&cluster.founder).await;
}

/// Marks the child process in which the test runs, because the open file limit is per process.
const CHILD: &str = "RAFT_STORE_TEST_OUT_OF_FILES";

#[tokio::test]
async fn out_of_files_the_port_waits_and_goes_on() {
    if std::env::var_os(CHILD).is_some() {
        return out_of_files().await;
    }
    let this = std::env::current_exe().expect("this test");
    let name = "hostile::out_of_files_the_port_waits_and_goes_on";
    let mut child = tokio::process::Command::new(this);
    child
        .args(["--exact", name])
        .env(CHILD, "1")
        .kill_on_drop(true);
    let output = timeout(Duration::from_secs(120), child.output()).await;
    let output = output.expect("it ends").expect("it runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && text.contains("1 passed"),
        "{text}"
    );
}

/// Uses up the process's file descriptors. An existing connection must keep working meanwhile, and the port must accept new ones
/// afterwards.
async fn out_of_files() {
    let cluster = Cluster::found("founder").await;
    let member = cluster.member("member").await;
    let mut pair = member.exchange_with(&cluster.founder).await;
    let open = std::fs::read_dir("/proc/self/fd").expect("listed").count() as u64;
    let resource = rustix::process::Resource::Nofile;
    let before = rustix::process::getrlimit(resource);
    let mut limit = before;
    // Leave about 25 descriptors free, with the limit rounded to an odd number. Both ends of each connection are in this process,
    // so the loop below also uses up the descriptors that the founder needs for accepting connections.
    limit.current = Some(open + 24 + 1 - open % 2);
    rustix::process::setrlimit(resource, limit).expect("lowered");
    let mut idle = Vec::new();
    while let Ok(stream) = TcpStream::connect(cluster.founder.address()).await {
        idle.push(stream);
        assert!(idle.len() < 1_000);
    }
    assert!(idle.len() > 5, "{}", idle.len());
    exchange(&mut pair).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    drop(idle);
    rustix::process::setrlimit(resource, before).expect("raised");
    exchange(&mut pair).await;
    member.exchange_with(&cluster.founder).await;
}

//! Tests of the turns that TLS handshakes take while CPU time is short.

use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::client::{HEADER, STARTTLS, Server};

/// The handshakes that may begin at once.
const BURST: usize = 50;
const START_OF_RECORD: &str = "\x16\x03\x01";

/// The server takes late timers for a shortage. Each login sets one, and the test's runtime has a single thread.
fn make_cpu_time_short(server: &Server) {
    for _ in 0..16 {
        assert!(server.parts.logins.try_enter(&[]));
    }
    std::thread::sleep(Duration::from_millis(200));
}

#[tokio::test]
async fn connections_without_a_whole_client_hello_use_up_no_turn() {
    let server = Server::start(|_| {}).await;
    make_cpu_time_short(&server);

    let mut connections = Vec::new();
    for _ in 0..BURST / 2 {
        let mut direct = TcpStream::connect(server.direct).await.expect("connects");
        let written = direct.write_all(START_OF_RECORD.as_bytes()).await;
        written.expect("writes");

        let mut clear = server.connect().await;
        clear.send(HEADER).await;
        clear.until("</stream:features>").await;
        clear.send(STARTTLS).await;
        clear.until("<proceed").await;
        clear.send(START_OF_RECORD).await;
        connections.push((direct, clear));
    }

    let turns = (0..BURST).filter_map(|_| server.parts.logins.wait_for_handshake().now_or_never());
    assert_eq!(turns.count(), BURST);
}

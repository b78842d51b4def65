//! Tests how the results of discovery sources are filtered and passed on.
//!
//! A *source* finds the addresses of possible members. A `Search` polls each source and keeps its latest result. It also adds the
//! usable addresses to the `AddressBook` as *hints*: addresses at which any member may be dialled.

use std::sync::atomic::{AtomicU32, Ordering};

use super::*;
use crate::clock::RuntimeClock;
use crate::random::Seeded;
use crate::transport::BoxFuture;

#[test]
fn an_address_is_a_host_and_a_port() {
    for good in [
        "a:1",
        "10.0.0.1:5300",
        "[::1]:65535",
        "m-1.raft_x.example.:80",
    ] {
        assert!(is_address(good), "{good}");
    }
    let long = format!("{}:1", "a".repeat(ADDRESS_BYTES));
    let bad = [
        "", ":", "a", "a:", ":1", "a:0", "a:65536", "a:+1", "::1:80", "[::1:80", "[a]:80", "a b:1",
        "a\n:1", "ä:1", "[]:1", &long,
    ];
    for bad in bad {
        assert!(!is_address(bad), "{bad}");
    }
}

#[test]
fn discovered_addresses_are_limited() {
    let found: Vec<String> = (0..1000).map(|n| format!("host-{}:1", n / 2)).collect();
    let usable = usable(&found);
    assert_eq!(usable.len(), DISCOVERED_ADDRESSES);
    assert_eq!(usable[..2], ["host-0:1", "host-1:1"]);
}

/// Hangs, then fails twice, then answers.
struct Slow(Arc<AtomicU32>);

impl Discovery for Slow {
    fn name(&self) -> &str {
        "slow"
    }

    fn find(&self) -> BoxFuture<'_, Result<Vec<String>, DiscoveryError>> {
        let call = self.0.fetch_add(1, Ordering::Relaxed);
        Box::pin(async move {
            match call {
                0 => std::future::pending().await,
                1 | 2 => Err(DiscoveryError("not yet".into())),
                _ => Ok(vec!["late:1".into(), "no address".into()]),
            }
        })
    }
}

#[tokio::test(start_paused = true)]
async fn a_failing_source_is_retried_with_backoff() {
    let calls = Arc::new(AtomicU32::new(0));
    // The search has room for the result of one source, which `poll_source` stores at index 0.
    let search = Search(Arc::new(Mutex::new(vec![Source::default()])));
    let (task_search, source, book) = (search.clone(), Slow(calls.clone()), AddressBook::default());
    let hints = book.clone();
    let task = tokio::spawn(async move {
        let (clock, random) = (RuntimeClock::new(0), Seeded::new(1, "search"));
        task_search
            .poll_source(0, &source, &book, &clock, &random)
            .await;
    });
    sleep(QUERY_TIMEOUT).await;
    // The first query hangs until its timeout. `found` returns all addresses, and whether every source has answered.
    assert_eq!(search.found(), (vec![], false));
    assert_eq!(calls.load(Ordering::Relaxed), 1);
    // The timeout and the two errors cause delays of 1, 2 and 4 times the first pause. With up to 50% jitter, they add up to less
    // than 11 times that pause.
    sleep(FIRST_PAUSE * 11).await;
    assert_eq!(search.found(), (vec!["late:1".to_owned()], true));
    assert_eq!(hints.hints(), ["late:1"]);
    assert_eq!(calls.load(Ordering::Relaxed), 4);
    task.abort();
}

/// Every accepted address has a valid host and port.
#[test]
fn fuzz_addresses() {
    let text = "one:1 # first\n[2001:db8::1]:5269\r\n192.0.2.7:65535\n\n# none\nxn--bcher-kva.example.:7\n";
    crate::fuzz::run(
        "addresses",
        &[text.into()],
        crate::fuzz::SHORT_RUN,
        |input| {
            let Ok(found) = crate::discovery::file::lines(&String::from_utf8_lossy(input)) else {
                return;
            };
            let usable = usable(&found);
            assert!(usable.len() <= DISCOVERED_ADDRESSES);
            for address in usable {
                let (host, port) = address.rsplit_once(':').expect("a port");
                assert!(port.parse::<u16>().is_ok_and(|port| port > 0) && !host.is_empty());
                assert!(address.len() <= ADDRESS_BYTES && address.is_ascii());
                assert!(!address.contains(char::is_whitespace));
            }
        },
    );
}

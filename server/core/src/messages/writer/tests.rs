//! Tests of the archive writer against a real database.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use eider_storage::SqliteConfig;
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::Stanza;
use smallvec::SmallVec;

use super::*;
use crate::messages::message::Row;

/// Messages after which the load ends in any case.
const LOAD_MESSAGES: u32 = 200;

/// Keeps the writer busy by submitting a new message for each one delivered, until the writer collects acknowledgements.
#[derive(Default)]
struct EndlessLoad {
    writer: OnceLock<Writer>,
    owner: OnceLock<AccountId>,
    delivered: AtomicU32,
    acknowledgement_reads: AtomicU32,
    failed: AtomicU32,
}

impl EndlessLoad {
    fn submit(&self) {
        let (Some(writer), Some(owner)) = (self.writer.get(), self.owner.get()) else {
            return;
        };
        // The result is not needed.
        drop(writer.submit(message(*owner), 1));
    }
}

impl Deliver for EndlessLoad {
    fn committed(&self, _: &Message, _: &[Position]) {
        let delivered = self.delivered.fetch_add(1, Ordering::Relaxed);
        if delivered < LOAD_MESSAGES && self.acknowledgement_reads.load(Ordering::Relaxed) == 0 {
            self.submit();
        }
        // This panics on purpose for the first message. The writer must then call `failed` and continue.
        assert!(delivered > 0, "the first delivery panics");
    }

    fn failed(&self, _: &Message, positions: &[Position]) {
        assert_eq!(positions.len(), 1);
        self.failed.fetch_add(1, Ordering::Relaxed);
    }

    fn paid(&self) -> Vec<(AccountId, Acknowledged)> {
        self.acknowledgement_reads.fetch_add(1, Ordering::Relaxed);
        Vec::new()
    }

    fn acknowledged(&self, _: &str, _: AccountId) -> Position {
        Position(0)
    }

    fn number(&self, _: &str) -> i64 {
        unreachable!("nothing is for another server")
    }
}

fn message(owner: AccountId) -> Message {
    let xml = b"<message from='b@h/1' to='a@h' type='chat'><body>x</body></message>";
    let row = Row {
        owner,
        outgoing: false,
        archived: true,
        debt: true,
    };
    let stanza = Stanza::parse_stored(Bytes::from_static(xml)).expect("well-formed");
    let [from, to] = ["b@h/1", "a@h"].map(|jid| Jid::parse(jid).expect("a JID"));
    Message {
        rows: SmallVec::from([row]),
        ..Message::new(stanza, from, to)
    }
}

#[tokio::test]
async fn acknowledgements_are_written_under_continuous_load() {
    let directory = std::env::temp_dir().join(format!("eider-writer-{}", std::process::id()));
    std::fs::create_dir_all(&directory).expect("a directory for the test");
    let config = eider_storage::Config::Sqlite(SqliteConfig::new(directory.join("test.db")));
    let storage = eider_storage::open(&config).await.expect("a new database");
    let no_keys = eider_storage::Credentials::default();
    let created = storage.account_create("h", "a", &no_keys, eider_storage::Timestamp(0), &[]);
    let load = Arc::new(EndlessLoad::default());
    let owner = created.await.expect("a new account");
    assert!(load.owner.set(owner).is_ok());
    let metrics = Arc::new(Metrics::new());
    let (writer, mut task) = Writer::new(storage, load.clone(), metrics, 10, 1_000_000);
    // Collect acknowledgements in every iteration.
    task.ledger_period = Duration::ZERO;
    assert!(load.writer.set(writer).is_ok());
    load.submit();
    let running = tokio::spawn(task.run());
    while load.acknowledgement_reads.load(Ordering::Relaxed) == 0
        || load.failed.load(Ordering::Relaxed) == 0
    {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    // The writer has collected acknowledgements before the load ended by itself, and has survived the one panic.
    assert!(load.delivered.load(Ordering::Relaxed) < LOAD_MESSAGES);
    assert_eq!(load.failed.load(Ordering::Relaxed), 1);
    running.abort();
    let _ = std::fs::remove_dir_all(&directory);
}

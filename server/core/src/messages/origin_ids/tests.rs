//! Tests, with a real writer and database, that no stored message passes as new.

use std::path::PathBuf;

use bytes::Bytes;
use eider_base::metrics::Metrics;
use eider_storage::{Config, Credentials, Position, SqliteConfig};
use eider_xmpp::jid::Jid;

use super::*;
use crate::messages::message::Row;
use crate::messages::writer::Deliver;
use crate::sessions::ledger::Acknowledged;
use crate::sessions::resends::resend_key;

const BARE: &str = "a@h";

struct NoRecipients;

impl Deliver for NoRecipients {
    fn committed(&self, _: &Message, _: &[Position]) {}

    fn failed(&self, _: &Message, _: &[Position]) {}

    fn paid(&self) -> Vec<(AccountId, Acknowledged)> {
        Vec::new()
    }

    fn acknowledged(&self, _: &str, _: AccountId) -> Position {
        Position(0)
    }

    fn number(&self, _: &str) -> i64 {
        unreachable!("nothing is for another server")
    }
}

fn stanza(id: &str) -> Stanza {
    let xml = format!(
        "<message from='a@h/1' to='b@h' type='chat'><body>x</body><origin-id xmlns='urn:xmpp:sid:0' id='{id}'/></message>"
    );
    Stanza::parse_stored(Bytes::from(xml)).expect("well-formed")
}

fn unarchived(id: &str) -> Message {
    let [from, to] = ["a@h/1", "b@h"].map(|jid| Jid::parse(jid).expect("a JID"));
    Message::new(stanza(id), from, to)
}

struct Home {
    directory: PathBuf,
    storage: Arc<dyn Storage>,
    writer: Writer,
    owner: AccountId,
}

impl Home {
    async fn start(name: &str) -> Home {
        let name = format!("eider-origin-ids-{name}-{}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&directory).expect("a directory for the test");
        let config = Config::Sqlite(SqliteConfig::new(directory.join("test.db")));
        let storage = eider_storage::open(&config).await.expect("a new database");

        let no_keys = Credentials::default();
        let created = storage.account_create("h", "a", &no_keys, Timestamp(0), &[]);
        let owner = created.await.expect("a new account");

        let deliver = Arc::new(NoRecipients);
        let metrics = Arc::new(Metrics::new());
        let (writer, task) = Writer::new(storage.clone(), deliver, metrics, 1_000, 1_000_000);
        tokio::spawn(task.run());
        Home {
            directory,
            storage,
            writer,
            owner,
        }
    }

    fn ids(&self) -> &OriginIds {
        self.writer.origin_ids()
    }

    /// Queues a message, and does not wait for its commit.
    fn submit(&self, id: &str) {
        let mut message = unarchived(id);
        message.rows.push(Row {
            owner: self.owner,
            outgoing: true,
            archived: true,
            debt: false,
        });
        drop(self.writer.submit(message, 1));
    }

    fn start_read(&self) -> Vec<AccountId> {
        self.ids().prepare(self.owner, BARE);
        self.ids().start_batch()
    }

    async fn read(&self, owners: &[AccountId]) {
        let read = self.ids().read(&*self.storage, &self.writer, owners);
        read.await.expect("reads");
    }

    fn is_new(&self, id: &str, session: u64) -> bool {
        self.ids().is_new(self.owner, BARE, &stanza(id), session)
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

#[tokio::test]
async fn messages_from_before_and_after_the_read_are_not_new() {
    let home = Home::start("read").await;
    home.submit("before");
    assert!(!home.is_new("other", 1), "nothing is known yet");
    home.read(&home.start_read()).await;
    home.submit("after");

    assert!(!home.is_new("before", 1));
    assert!(!home.is_new("after", 1));
    assert!(!home.is_new("", 1), "it has no origin-id");
    assert!(home.is_new("other", 1));

    let ids = home.ids();
    let is_new_ever = ids.is_new_since(home.owner, BARE, &stanza("old"), 1, Timestamp(0));
    assert!(!is_new_ever, "the read does not reach back so far");
}

#[tokio::test]
async fn a_message_that_the_read_misses_is_not_new() {
    let home = Home::start("during").await;
    home.start_read();
    home.submit("during");
    home.ids()
        .finish(home.owner, Some(Vec::new()), Timestamp(0));

    assert!(!home.is_new("during", 1));
    assert!(home.is_new("other", 1));
}

#[tokio::test]
async fn only_another_session_can_resend() {
    let home = Home::start("sessions").await;
    home.read(&home.start_read()).await;
    assert!(home.is_new("twice", 1));
    assert!(!home.is_new("twice", 2), "it may be on its way");

    home.submit("twice");
    assert!(home.is_new("twice", 1));
    assert!(!home.is_new("twice", 2));
}

#[tokio::test]
async fn messages_with_only_a_resend_key_are_not_new() {
    let home = Home::start("keys").await;
    home.read(&home.start_read()).await;
    let mut message = unarchived("key");
    message.resend_key = resend_key(home.owner, &message.stanza, clock::timestamp());
    drop(home.writer.submit(message, 1));
    assert!(!home.is_new("key", 1));

    home.ids().forget(home.owner);
    home.read(&home.start_read()).await;
    assert!(!home.is_new("key", 1));
}

#[tokio::test]
async fn a_read_from_before_a_move_does_not_count() {
    let home = Home::start("move").await;
    let outdated = home.start_read();
    home.ids().forget_where(|bare| bare == BARE);
    home.ids().prepare(home.owner, BARE);
    home.read(&outdated).await;
    assert!(!home.is_new("other", 1));

    home.read(&home.start_read()).await;
    assert!(home.is_new("other", 1));
}

#[tokio::test]
async fn messages_beyond_the_limit_are_not_new() {
    let home = Home::start("limit").await;
    home.read(&home.start_read()).await;
    for number in 0..=IDS_MAX {
        home.submit(&number.to_string());
    }
    assert!(!home.is_new(&IDS_MAX.to_string(), 1));

    home.read(&home.start_read()).await;
    assert!(!home.is_new("0", 1));
    assert!(home.ids().state.lock().owners[&home.owner].ids.is_empty());
}

//! Tests of deletions against a real database, with sizes and delays that a running server would take too long to reach.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_config::Config;
use eider_storage::{
    AccountId, Commit, Credentials, DeletedChat, NewMessage, Position, RoomSettings, SqliteConfig,
    Storage, Timestamp,
};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::searchable;
use eider_xmpp::stanza::Stanza;
use futures_util::FutureExt;
use tokio::time::timeout;

use super::file_use::WantedFile;
use super::message::{Message, Row};
use super::retraction::store_private_copy;
use super::versions::Version;
use super::writer::{Deliver, Writer};
use super::{deletion, file_use};
use crate::account::cache::AccountCache;
use crate::conversations::States;
use crate::peers::Peers;
use crate::sessions::ledger::Acknowledged;

const ANNA: &str = "anna@a.example";
const BERT: &str = "bert@a.example";
const ROOMS: &str = "conference.a.example";
const FILE: &str = "0123456789abcdef0123456789abcdef";
const OTHER_FILE: &str = "ffffffffffffffffffffffffffffffff";
const RETRACTED: &str = "<retracted xmlns='urn:xmpp:message-retract:1'/>";

/// A database with the account `ANNA`.
struct World {
    storage: Arc<dyn Storage>,
    anna: AccountId,
    directory: PathBuf,
}

impl Drop for World {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

impl World {
    async fn new(name: &str) -> World {
        let name = format!("eider-messages-{name}-{}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&directory).unwrap();
        let database = eider_storage::Config::Sqlite(SqliteConfig::new(directory.join("test.db")));
        let storage = eider_storage::open(&database).await.unwrap();

        let no_keys = Credentials::default();
        let created = storage.account_create("a.example", "anna", &no_keys, Timestamp(0), &[]);
        let anna = created.await.unwrap();
        World {
            storage,
            anna,
            directory,
        }
    }

    fn cache(&self) -> Arc<AccountCache> {
        let config = tokio::sync::watch::channel(Arc::new(config())).1;
        let cache = AccountCache::new(self.storage.clone(), config, Peers::default());
        Arc::new(cache)
    }

    /// Archives a message once for each of `owners`, and returns the last position.
    async fn store(&self, owners: &[AccountId], outgoing: bool, message: &Message) -> Position {
        let rows = owners.iter().map(|owner| {
            archived(*owner, outgoing).owner_row(message, 0, Timestamp(1), |_, _| Position(0))
        });
        let commit = Commit {
            messages: vec![NewMessage {
                bytes: message.stanza.as_bytes().clone(),
                text: searchable::indexed_text(&message.stanza),
            }],
            rows: rows.collect(),
            ..Commit::default()
        };
        let positions = self.storage.archive_commit(commit).await.unwrap();
        *positions.last().unwrap()
    }

    /// Stores a message from Anna to Bert, and removes it as the deletion of their chat does.
    async fn send_and_delete(&self, content: &str) {
        let sent = message(ANNA, BERT, content);
        let up_to = self.store(&[self.anna], true, &sent).await;
        let added = self.storage.deleted_chat_add(self.anna, BERT, up_to);
        added.await.unwrap();

        let mut chat = DeletedChat {
            account: self.anna,
            host: "a.example".to_owned(),
            peer: BERT.to_owned(),
            up_to,
            done_up_to: Position(up_to.0 - 1),
        };
        let emptied = deletion::empty_next(&*self.storage, &mut chat, false);
        emptied.await.unwrap();
    }

    /// Marks Anna's chat with Bert as deleted, and a number of other chats that sort before it.
    async fn mark_deleted(&self, others: u32) {
        let peers = (0..others).map(|number| format!("{number}@a.example"));
        let peers = peers.chain([BERT.to_owned()]);
        let marks = String::from_iter(peers.map(|jid| format!("<chat jid='{jid}' deleted='x'/>")));
        let (name, namespace) = ("conversations", States::NAMESPACE);
        let xml = format!("<{name} xmlns='{namespace}'>{marks}</{name}>");
        let stored = self
            .storage
            .private_set(self.anna, namespace, name, &xml, 1 << 20);
        stored.await.unwrap();
    }

    async fn create_room(&self, name: &str) -> AccountId {
        let settings = RoomSettings {
            config: "{}".into(),
            subject: "".into(),
            public: false,
            persistent: true,
        };
        self.storage
            .room_create_with(ROOMS, name, &settings, ANNA, &[], Timestamp(0), &[])
            .await
            .unwrap()
    }

    /// Asserts that the search reaches Anna's message with `FILE`, and that it ends without a match for `OTHER_FILE`, with and
    /// without the index.
    async fn assert_search_is_complete(&self) {
        let anna = BareJid::parse(ANNA).unwrap();
        for scan_from in [None, Some(Timestamp(0))] {
            for (id, expected) in [(FILE, true), (OTHER_FILE, false)] {
                let file = WantedFile { id, scan_from };
                let is_used = file_use::is_used(&*self.storage, (&anna, self.anna), ROOMS, file);
                assert_eq!(is_used.await, Ok(expected), "{id}, from {scan_from:?}");
            }
        }
    }
}

fn config() -> Config {
    let text = "hosts = [{ name = 'a.example' }]";
    eider_config::load::from_text(Path::new("eider.toml"), text).unwrap()
}

fn archived(owner: AccountId, outgoing: bool) -> Row {
    Row {
        owner,
        outgoing,
        archived: true,
        debt: false,
    }
}

fn message(from: &str, to: &str, content: &str) -> Message {
    let xml = format!("<message from='{from}' to='{to}' type='chat'>{content}</message>");
    let stanza = Stanza::parse_stored(xml.into()).unwrap();
    Message::new(stanza, Jid::parse(from).unwrap(), Jid::parse(to).unwrap())
}

fn body_with(files: &[&str]) -> String {
    let links = files.iter().map(|id| format!("https://a.example/{id}/a "));
    format!("<body>{}</body>", String::from_iter(links))
}

#[tokio::test]
async fn the_search_for_a_file_reads_all_deleted_chats() {
    let world = World::new("chats").await;
    world.send_and_delete(&body_with(&[FILE])).await;
    world.mark_deleted(1_000).await;
    world.assert_search_is_complete().await;
}

#[tokio::test]
async fn the_search_for_a_file_reads_all_deleted_messages() {
    let world = World::new("tombstones").await;
    let (owners, tombstone) = (vec![world.anna; 1_000], message(ANNA, BERT, RETRACTED));
    for _ in 0..21 {
        world.store(&owners, true, &tombstone).await;
    }
    world.send_and_delete(&body_with(&[FILE])).await;
    world.mark_deleted(0).await;
    world.assert_search_is_complete().await;
}

#[tokio::test]
async fn a_deleted_message_with_many_files_keeps_no_other_file() {
    let world = World::new("links").await;
    let ids = Vec::from_iter((0..30).map(|number| format!("{number:032x}")));
    let files = Vec::from_iter(ids.iter().map(String::as_str).chain([FILE]));
    world.send_and_delete(&body_with(&files)).await;
    world.mark_deleted(0).await;
    world.assert_search_is_complete().await;
}

#[tokio::test]
async fn the_search_for_a_file_reads_past_the_messages_of_others() {
    let world = World::new("forwards").await;
    let received = message(BERT, ANNA, &body_with(&[FILE, OTHER_FILE]));
    world.store(&[world.anna; 1_010], false, &received).await;
    let sent = message(ANNA, BERT, &body_with(&[FILE]));
    world.store(&[world.anna], true, &sent).await;
    world.assert_search_is_complete().await;
}

#[tokio::test]
async fn the_search_for_a_file_reads_all_rooms() {
    let world = World::new("rooms").await;
    let mut rooms = Vec::new();
    for number in 0..1_000 {
        rooms.push(world.create_room(&number.to_string()).await);
    }
    let greeting = message(ANNA, ROOMS, "<body>Hello</body>");
    world.store(&rooms, false, &greeting).await;

    let last = world.create_room("last").await;
    let shared = message(ANNA, ROOMS, &body_with(&[FILE]));
    world.store(&[last], false, &shared).await;
    world.assert_search_is_complete().await;
}

#[tokio::test]
async fn the_searches_of_an_account_wait_for_each_other_and_let_others_pass() {
    let world = World::new("turns").await;
    let (storage, config) = (&*world.storage, config());
    // The locks belong to the process, so no other test searches for these addresses.
    let busy = BareJid::parse("busy@a.example").unwrap();
    let other = BareJid::parse("other@a.example").unwrap();
    let room = world.create_room("room").await;
    let file = WantedFile {
        id: FILE,
        scan_from: None,
    };

    let running = file_use::SearchPermit::acquire(&busy).await;
    let mut requested = file_use::is_used(storage, (&busy, world.anna), ROOMS, file);
    let mut moderated = file_use::delete_moderated(storage, &config, room, &busy, FILE);
    assert_eq!((&mut requested).now_or_never(), None);
    assert_eq!((&mut moderated).now_or_never(), None);

    let passing = file_use::is_used(storage, (&other, world.anna), ROOMS, file);
    tokio::select! {
        biased;
        _ = &mut requested => panic!("a request ran beside the account's other search"),
        _ = &mut moderated => panic!("a moderation ran beside the account's other search"),
        passed = timeout(Duration::from_secs(300), passing) => assert_eq!(passed, Ok(Ok(false))),
    }

    drop(running);
    assert_eq!(tokio::join!(requested, moderated), (Ok(false), Ok(())));
}

struct NoSessions;

impl Deliver for NoSessions {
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

#[tokio::test]
async fn the_search_for_a_file_finds_a_private_message_in_a_room() {
    let world = World::new("private").await;
    let (storage, metrics) = (world.storage.clone(), Arc::new(Metrics::new()));
    let (writer, task) = Writer::new(storage, Arc::new(NoSessions), metrics, 10, 1_000_000);
    let running = tokio::spawn(task.run());

    let mut own = message(ANNA, &format!("room@{ROOMS}/Bert"), &body_with(&[FILE]));
    own.rows.push(archived(world.anna, true));
    assert!(store_private_copy(&world.cache(), &writer, own).await);
    world.assert_search_is_complete().await;
    running.abort();
}

#[tokio::test]
async fn a_private_retraction_fails_during_an_outage_and_can_be_repeated() {
    let world = World::new("outage").await;
    let storage = world.storage.clone();
    let cache = world.cache();
    let metrics = Arc::new(Metrics::new());
    let (writer, task) = Writer::new(storage, Arc::new(NoSessions), metrics, 10, 1_000_000);

    let occupant = format!("room@{ROOMS}/Bert");
    let content = "<body>Secret</body><origin-id xmlns='urn:xmpp:sid:0' id='one'/>";
    let sent = message(ANNA, &occupant, content);
    let position = world.store(&[world.anna], true, &sent).await;
    let content = "<retract xmlns='urn:xmpp:message-retract:1' id='one'/>";
    let retraction = || {
        let mut own = message(ANNA, &occupant, content);
        own.rows.push(archived(world.anna, true));
        own
    };

    // Until the writer runs, nothing is committed, as when the database hangs.
    tokio::time::pause();
    let stored = store_private_copy(&cache, &writer, retraction());
    assert_eq!(timeout(Duration::from_secs(60), stored).await, Ok(false));
    tokio::time::resume();

    let running = tokio::spawn(task.run());
    assert!(store_private_copy(&cache, &writer, retraction()).await);
    let row = world.storage.archive_row(world.anna, position).await;
    let version = Version::parse(&row.unwrap().unwrap()).unwrap();
    assert!(version.is_retracted());
    running.abort();
}

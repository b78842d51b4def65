//! Tests a room together with real mailboxes and a database: full mailboxes, catching up, and loading after a crash.
//!
//! A session remembers the rooms that it is in as recipients of its *directed presence* (`add_directed`). A room that is loaded
//! readmits a stored occupant only if its session still has that record. The argument `9` is always an arbitrary limit.

use bytes::Bytes;
use eider_base::metrics::Metrics;
use eider_config::Config;
use eider_core::account::assigned_names::store_profile;
use eider_core::account::cache::AccountCache;
use eider_core::account::profile;
use eider_core::messages::delivery::LocalDelivery;
use eider_core::messages::federation::RemoteDomains;
use eider_core::messages::writer::Writer;
use eider_core::roster::Rosters;
use eider_core::sessions::Sessions;
use eider_core::sessions::mailbox::Queued;
use eider_core::sessions::step::Step;
use eider_storage::{
    ArchiveRetention, Cause, Commit, Credentials, MessageKind, NewMessage, OwnerRow, RoomOccupant,
    RoomsListed, RowFlags, Storage,
};
use tokio::sync::watch;

use super::*;
use crate::{Rooms, RoomsParts, abandoned_rooms, delivery};

const SERVICE: &str = "conference.localhost";

/// The stanzas queued for a client, in order.
fn take_queued(client: &SessionHandle) -> Vec<String> {
    let stanzas = client.mailbox.take_stanzas().into_iter();
    let stanzas = stanzas.filter_map(Queued::into_stanza);
    let text = |stanza: Stanza| String::from_utf8_lossy(stanza.as_bytes()).into_owned();
    stanzas.map(|delivery| text(delivery.stanza)).collect()
}

fn stanza_of(xml: &str) -> Stanza {
    Stanza::parse_stored(xml.to_owned().into()).expect("test input")
}

#[test]
fn a_full_mailbox_still_gets_the_leave_presence_in_order() {
    let anna = client("anna@x/1");
    let address = format!("{ROOM}/anna").parse().expect("a JID");
    anna.add_directed(address, 9);
    let message = stanza_of(&format!(
        "<message from='{ROOM}/bert'><body>hi</body></message>"
    ));
    while delivery::send(&anna, message.clone(), Step::NONE).is_ok() {}

    let error = format!("<presence type='error' from='{ROOM}/anna'/>");
    delivery::answer(&anna, stanza_of(&error));
    assert!(
        anna.has_directed(ROOM),
        "who is refused something stays inside"
    );
    let outside = format!("<presence type='unavailable' from='{ROOM}/anna'/>");
    assert!(delivery::send(&anna, stanza_of(&outside), Step::NONE).is_ok());
    assert!(!anna.has_directed(ROOM));
    assert_eq!(take_queued(&anna).last(), Some(&outside));
}

fn new_rooms(config: Config, storage: &Arc<dyn Storage>, sessions: &Arc<Sessions>) -> Rooms {
    let config = watch::channel(Arc::new(config)).1;
    let ids = Arc::new(StanzaIds::new(SealedIds::new(&[1; KEY_LEN_BYTES])));
    let (cache, metrics) = (
        AccountCache::new(storage.clone(), config.clone(), Default::default()),
        Arc::new(Metrics::new()),
    );
    let remote_domains = Arc::new(RemoteDomains::new(config.clone(), Default::default()));
    let delivery = LocalDelivery::new(sessions.clone(), ids.clone(), remote_domains.clone());
    let delivery = Arc::new(delivery);
    let (writer, _) = Writer::new(storage.clone(), delivery.clone(), metrics.clone(), 9, 9_000);
    Rooms::new(RoomsParts {
        config,
        storage: storage.clone(),
        sessions: sessions.clone(),
        cache: Arc::new(cache),
        rosters: Arc::new(Rosters::new(storage.clone(), 9, Default::default())),
        delivery,
        writer,
        remote_domains,
        ids,
        occupant_key: vec![2; 32],
        metrics,
    })
}

async fn temporary_rooms(storage: &dyn Storage) -> Vec<String> {
    let rooms = storage.room_list(SERVICE, RoomsListed::Temporary, None, 9);
    let rooms = rooms.await.expect("read").into_iter();
    rooms.map(|room| room.name).collect()
}

/// A new database in its own directory.
async fn database(name: &str) -> (Config, Arc<dyn Storage>) {
    let directory = std::env::temp_dir().join(format!("eider-{name}-{}", std::process::id()));
    std::fs::create_dir_all(&directory).expect("a folder");
    let config = Config {
        data_directory: directory,
        ..Config::default()
    };
    let storage = eider_storage::open(&config.storage_config()).await;
    (config, storage.expect("a new database"))
}

/// Adds a message to the room's archive.
async fn archive(storage: &dyn Storage, room: AccountId, n: i64) {
    let message = format!("<message type='groupchat' id='{n}'><body>{n}</body></message>");
    let row = OwnerRow {
        owner: room,
        at: Timestamp(n),
        message: 0,
        own_bytes: None,
        peer: "a@x".into(),
        peer_resource: None,
        flags: RowFlags {
            archived: true,
            ..RowFlags::default()
        },
        kind: MessageKind::Groupchat,
        acked_up_to: Position(0),
    };
    let commit = Commit {
        messages: vec![NewMessage {
            bytes: message.into(),
            text: None,
        }],
        rows: vec![row],
        ..Commit::default()
    };
    storage.archive_commit(commit).await.expect("stored");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_whose_missed_messages_were_deleted_is_removed() {
    let (config, storage) = database("gaps").await;
    let directory = config.data_directory.clone();
    let settings = RoomConfig {
        is_open: true,
        persistent: true,
        ..RoomConfig::default()
    };
    let settings = settings.stored(None);
    let created = storage.room_create(SERVICE, "coven", &settings, "a@x", 9, Timestamp(0), &[]);
    let room = created.await.expect("a room");
    for n in 1..=4 {
        archive(&*storage, room, n).await;
    }
    let keep = ArchiveRetention {
        rows_max: Some(2),
        ..ArchiveRetention::default()
    };
    let deleted = storage.archive_retain(room, keep, 9, Cause::Request).await;
    assert_eq!(deleted.expect("deleted").rows_deleted, 2);
    let sessions = Arc::new(Sessions::default());
    let mut inside = Vec::new();
    let mut clients = Vec::new();
    // Only messages 3 and 4 are left. `first` has missed message 2, so it is removed with status 333. `second` can catch up.
    for (nick, heard) in [("first", 1), ("second", 2)] {
        let client = client(&format!("{nick}@localhost/1"));
        let address = format!("coven@{SERVICE}/{nick}");
        client.add_directed(address.parse().expect("a JID"), 9);
        assert!(sessions.insert(&client, Default::default(), 9).is_ok());
        inside.push(RoomOccupant {
            jid: client.full.as_str().to_owned(),
            nick: nick.to_owned(),
            role: "participant".to_owned(),
            presence: Bytes::from_static(b"<presence/>"),
            sent_up_to: Position(heard),
            knows_occupants: true,
            arrival: 0,
            known_below: 1,
        });
        clients.push(client);
    }
    let written = storage.room_occupants_set(room, &inside).await;
    written.expect("written");

    let rooms = new_rooms(config, &storage, &sessions);
    let presence = rooms.for_presence();
    let coven = BareJid::parse(&format!("coven@{SERVICE}")).expect("a JID");
    let mut delivered = [Vec::new(), Vec::new()];
    while delivered[0].is_empty() || delivered[1].len() < 2 {
        // Reporting a client as active makes the room load.
        presence.awake(&clients[0], &coven).await;
        for (delivered, client) in delivered.iter_mut().zip(&clients) {
            delivered.extend(take_queued(client));
        }
        tokio::task::yield_now().await;
    }
    assert!(
        delivered[0][0].contains("<status code='333'/>"),
        "{delivered:?}"
    );
    let sent = delivered[1]
        .iter()
        .filter(|sent| sent.starts_with("<message"));
    let ids: Vec<bool> = sent
        .zip([3, 4])
        .map(|(sent, id)| sent.contains(&format!("id='{id}'")))
        .collect();
    assert_eq!(ids, [true, true], "{delivered:?}");
    rooms.close().await;
    storage.close().await;
    std::fs::remove_dir_all(&directory).expect("its own folder");
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_temporary_rooms_are_destroyed_after_a_crash() {
    let (config, storage) = database("rooms").await;
    let directory = config.data_directory.clone();
    let settings = RoomConfig {
        is_open: true,
        ..RoomConfig::default()
    };
    let settings = settings.stored(None);
    for name in ["deserted", "coven"] {
        let created = storage.room_create(SERVICE, name, &settings, "a@x", 9, Timestamp(0), &[]);
        let room = created.await.expect("a room");
        let inside = ["first", "second"].map(|nick| RoomOccupant {
            jid: format!("{nick}@localhost/1"),
            nick: nick.to_owned(),
            role: "participant".to_owned(),
            presence: Bytes::from_static(b"<presence/>"),
            sent_up_to: Position(0),
            knows_occupants: true,
            arrival: 0,
            known_below: 1,
        });
        let written = storage.room_occupants_set(room, &inside).await;
        written.expect("written");
    }
    // One occupant's session has been restored, with the nick that it had requested.
    let (sessions, first) = (Arc::new(Sessions::default()), client("first@localhost/1"));
    first.add_directed(format!("coven@{SERVICE}/First").parse().expect("a JID"), 9);
    assert!(sessions.insert(&first, Default::default(), 9).is_ok());

    let rooms = new_rooms(config, &storage, &sessions);
    abandoned_rooms::sweep(&rooms.0).await.expect("read");
    assert_eq!(temporary_rooms(&*storage).await, ["coven"]);
    let delivered = take_queued(&first);
    let [gone] = delivered.as_slice() else {
        panic!("{delivered:?}");
    };
    assert!(gone.contains("unavailable") && gone.contains(&format!("coven@{SERVICE}/second")));

    // The session closes, which clears its directed presence before the room is notified.
    drop(first.take_directed());
    let last = format!("<presence type='unavailable' to='coven@{SERVICE}/First'/>");
    let presence = rooms.for_presence();
    presence.presence(&first, parse(&last, &first)).await;
    rooms.close().await;
    assert!(temporary_rooms(&*storage).await.is_empty());
    storage.close().await;
    std::fs::remove_dir_all(&directory).expect("its own folder");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_room_refuses_joins_and_requests() {
    let (config, storage) = database("closed-room").await;
    let directory = config.data_directory.clone();
    let rooms = new_rooms(config, &storage, &Arc::new(Sessions::default()));
    rooms.close().await;
    let anna = client("anna@localhost/1");
    let join = format!(
        "<presence to='coven@{SERVICE}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    let request =
        format!("<iq type='set' id='1' to='coven@{SERVICE}'><query xmlns='urn:xmpp:mam:2'/></iq>");
    let leave = format!("<presence type='unavailable' to='coven@{SERVICE}/anna'/>");
    for (stanza, errors) in [(join, 1), (request, 1), (leave, 0)] {
        rooms.ask(&anna, parse(&stanza, &anna), None).await;
        let replies = take_queued(&anna);
        assert_eq!(replies.len(), errors, "{stanza}");
        assert!(
            replies
                .iter()
                .all(|reply| reply.contains("resource-constraint"))
        );
    }
    storage.close().await;
    std::fs::remove_dir_all(&directory).expect("its own folder");
}

// With one thread, all stanzas are queued before the room's task takes the first.
#[tokio::test]
async fn joins_that_arrive_together_keep_their_order_and_respect_assigned_names() {
    let (config, storage) = database("joins").await;
    let directory = config.data_directory.clone();
    let no_keys = Credentials::default();
    let teacher = storage.account_create("localhost", "wang", &no_keys, Timestamp(0), &[]);
    let teacher = teacher.await.expect("an account");
    // This assigns the name to the room's owner, so nobody else may use it or a look-alike as a nickname.
    let stored = store_profile(&*storage, teacher, &profile::named("王老师")).await;
    stored.expect("a profile");
    let settings = RoomConfig {
        is_open: true,
        persistent: true,
        ..RoomConfig::default()
    };
    let settings = settings.stored(None);
    let created = storage.room_create(
        SERVICE,
        "class",
        &settings,
        "wang@localhost",
        9,
        Timestamp(0),
        &[],
    );
    created.await.expect("a room");

    let rooms = new_rooms(config, &storage, &Arc::new(Sessions::default()));
    let [wang, anna, bert] =
        ["wang", "anna", "bert"].map(|name| client(&format!("{name}@localhost/1")));
    let join = |nick: &str| {
        format!(
            "<presence to='class@{SERVICE}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        )
    };
    let ping = format!(
        "<iq type='get' id='1' to='class@{SERVICE}/bert'><ping xmlns='urn:xmpp:ping'/></iq>"
    );
    // The first request loads the room.
    rooms.iq(&bert, parse(&ping, &bert)).await;
    drop(take_queued(&bert));
    for (from, nick) in [(&anna, "王 老师"), (&bert, "bert"), (&wang, "王老师")] {
        rooms.ask(from, parse(&join(nick), from), None).await;
    }
    rooms.iq(&bert, parse(&ping, &bert)).await;

    let refused = take_queued(&anna);
    assert!(
        matches!(&*refused, [error] if error.contains("<conflict")),
        "{refused:?}"
    );
    let seen = take_queued(&bert);
    let [.., newcomer, pong] = &*seen else {
        panic!("{seen:?}");
    };
    assert!(
        newcomer.contains("/王老师") && pong.contains("result"),
        "{seen:?}"
    );
    rooms.close().await;
    storage.close().await;
    std::fs::remove_dir_all(&directory).expect("its own folder");
}

#[test]
fn slow_mode_ignores_a_message_that_was_not_stored() {
    let config = RoomConfig {
        slow_mode_seconds: 60,
        ..RoomConfig::default()
    };
    let mut bench = Bench::new(config, &[]);
    let anna = client("anna@x/1");
    bench.add_client(&anna, "anna", Role::Participant);
    let say = |bench: &mut Bench| {
        let message = format!("<message type='groupchat' to='{ROOM}'><body>hail</body></message>");
        let input = Incoming {
            from: anna.clone(),
            stanza: parse(&message, &anna),
        };
        let Effects(effects) = bench.room.apply(Event::Received(input, None), Timestamp(1));
        effects.into_iter().find_map(|effect| match effect {
            Effect::Commit { stanza, .. } => Some(stanza),
            _ => None,
        })
    };
    let sent = say(&mut bench).expect("she may speak");
    assert!(say(&mut bench).is_none(), "she has to wait");
    bench.room.reset_slow_mode(&sent);
    assert!(say(&mut bench).is_some(), "she has said nothing yet");
}

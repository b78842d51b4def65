//! Tests of which session gets a stored message that no client has acknowledged yet.
//!
//! Messages are identified by their archive position. In the account's ledger, `claim` records that a session has read a message
//! from storage, and `pay` that a client has acknowledged it. `caught_up(n, 0)` records that the archive was read to its end at
//! position `n`. `Control::CatchUp` tells a session to read the unacknowledged messages from storage.

use std::time::SystemTime;

use bytes::Bytes;
use eider_base::sealed_ids::{KEY_LEN_BYTES, SealedIds};

use super::*;
use crate::sessions::Entry;
use crate::sessions::control::Control;
use crate::sessions::ledger::{Acknowledged, Ledger};

const OWNER: AccountId = AccountId(1);

fn online(sessions: &Sessions, jid: &str) -> Arc<SessionHandle> {
    let full: FullJid = jid.parse().expect("a full JID");
    let handle = SessionHandle::new(full, Some(OWNER), None, SystemTime::UNIX_EPOCH, 10_000);
    let presence = Bytes::from_static(b"<presence/>");
    let presence = Stanza::parse_stored(presence).expect("well-formed");
    handle.set_presence(Some((presence, 0)));
    let handle = Arc::new(handle);
    let inserted = sessions.insert(&handle, Acknowledged::default(), 9);
    assert!(inserted.is_ok());
    handle
}

fn deliver(delivery: &LocalDelivery, position: i64) -> bool {
    let stanza = Bytes::from_static(b"<message to='a@h'><body>x</body></message>");
    let stanza = Stanza::parse_stored(stanza).expect("well-formed");
    let to = stanza.to().cloned().expect("it has one");
    let delivered = delivery.deliver_incoming(&Incoming {
        stanza: &stanza,
        to: &to,
        recipients: Recipients::Account,
        carbons: false,
        stored: Some(Stored {
            owner: OWNER,
            position: Position(position),
            at: None,
            archived: true,
            debt: true,
        }),
    });
    delivered.is_ok()
}

fn setup() -> (Arc<Sessions>, LocalDelivery) {
    let sessions = Arc::new(Sessions::default());
    let ids = Arc::new(StanzaIds::new(SealedIds::new(&[1; KEY_LEN_BYTES])));
    let (_, config) = tokio::sync::watch::channel(Arc::default());
    let remote_domains = Arc::new(RemoteDomains::new(config, sessions.peers.clone()));
    (
        sessions.clone(),
        LocalDelivery::new(sessions, ids, remote_domains),
    )
}

#[test]
fn a_message_read_from_storage_before_its_delivery_arrives_once() {
    let (sessions, delivery) = setup();
    let reading = online(&sessions, "a@h/reading");
    let other = online(&sessions, "a@h/other");
    let claim = |entry: Option<&mut Entry>| {
        entry.is_some_and(|entry| entry.claim(Position(1), reading.key))
    };
    assert!(sessions.with("a@h", claim));
    assert!(deliver(&delivery, 1));
    assert!(deliver(&delivery, 2));
    let queued = |handle: &SessionHandle| handle.mailbox.take_stanzas().len();
    assert_eq!((queued(&reading), queued(&other)), (1, 2));
}

#[test]
fn a_message_acknowledged_before_its_delivery_still_reaches_the_other_sessions() {
    let (sessions, delivery) = setup();
    let reading = online(&sessions, "a@h/reading");
    let other = online(&sessions, "a@h/other");
    sessions.with("a@h", |entry| {
        let entry = entry.expect("it has sessions");
        assert!(entry.claim(Position(1), reading.key));
        entry.ledger.pay(Position(1));
    });
    assert!(deliver(&delivery, 1));
    let queued = |handle: &SessionHandle| handle.mailbox.take_stanzas().len();
    assert_eq!((queued(&reading), queued(&other)), (0, 1));
}

#[test]
fn a_message_refused_by_a_closing_session_goes_to_the_next_session() {
    let (sessions, delivery) = setup();
    let ending = online(&sessions, "a@h/ending");
    sessions.with("a@h", |entry| {
        if let Some(entry) = entry {
            entry.ledger.caught_up(Position(0), 0);
        }
    });
    ending.mailbox.close();
    assert!(!deliver(&delivery, 1));
    let successor = online(&sessions, "a@h/successor");
    sessions.remove(&ending, |_| {});
    let controls = successor.mailbox.close().controls;
    assert!(matches!(controls.as_slice(), [Control::CatchUp]));
}

#[test]
fn an_undelivered_message_stays_unacknowledged_and_is_read_from_storage() {
    let (sessions, delivery) = setup();
    let successor = online(&sessions, "a@h/successor");
    let ledger = |check: &dyn Fn(&mut Ledger)| {
        sessions.with("a@h", |entry| {
            check(&mut entry.expect("it has sessions").ledger)
        });
    };
    ledger(&|ledger| assert!(ledger.caught_up(Position(10), 0)));
    delivery.owe("a@h", Position(11));
    assert!(deliver(&delivery, 12));
    ledger(&|ledger| {
        ledger.pay(Position(12));
        // The watermark stays at 10, because message 11 is still unacknowledged.
        let acknowledged = ledger.take_dirty().map(|acknowledged| acknowledged.up_to);
        assert_eq!(acknowledged, Some(Position(10)));
    });
    let controls = successor.mailbox.close().controls;
    assert!(matches!(controls.as_slice(), [Control::CatchUp]));
}

#[test]
fn messages_of_a_panicked_session_can_go_to_another_session() {
    let (sessions, delivery) = setup();
    let panicked = online(&sessions, "a@h/panicked");
    assert!(deliver(&delivery, 1));
    // The session's task had taken the message from its mailbox, and lost it in the panic.
    panicked.mailbox.close();
    let successor = online(&sessions, "a@h/successor");
    sessions.remove(&panicked, |_| {});
    let claim = |entry: Option<&mut Entry>| {
        entry.is_some_and(|entry| entry.claim(Position(1), successor.key))
    };
    assert!(sessions.with("a@h", claim));
}

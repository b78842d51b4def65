//! Tests of the session registry: which session is added, which is closed to make room, and which reads unacknowledged messages.
//!
//! The last argument of `insert` is the account's session limit. A session is disconnected if its `waits_until` (expiry time) is
//! not 0, and `waits_since` is the time of the disconnection.

use std::time::SystemTime;

use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::Stanza;

use super::*;

fn session(account: i64) -> Arc<SessionHandle> {
    let full = "anna@localhost/a".parse().unwrap();
    let account = Some(AccountId(account));
    let since = SystemTime::UNIX_EPOCH;
    Arc::new(SessionHandle::new(full, account, None, since, 1024))
}

/// The next reader is the session that reads the account's unacknowledged messages. Among connected ones, the highest priority
/// wins.
#[test]
fn a_connected_session_is_preferred_for_unacknowledged_messages() {
    let sessions = Sessions::default();
    let add_available = |full: &str, priority| {
        let full = full.parse().unwrap();
        let since = SystemTime::UNIX_EPOCH;
        let handle = SessionHandle::new(full, Some(AccountId(1)), None, since, 1024);
        let presence = bytes::Bytes::from_static(b"<presence/>");
        let presence = Stanza::parse_stored(presence).unwrap();
        handle.set_presence(Some((presence, priority)));
        let handle = Arc::new(handle);
        let inserted = sessions.insert(&handle, Acknowledged::default(), 2);
        assert!(inserted.is_ok());
        handle
    };
    let (away, here) = (
        add_available("anna@h/away", 5),
        add_available("anna@h/here", 0),
    );
    let next_reader = || sessions.with("anna@h", |entry| entry?.next_reader().map(|next| next.key));
    assert_eq!(next_reader(), Some(away.key));
    away.about.waits_until.store(1, Ordering::Relaxed);
    assert_eq!(next_reader(), Some(here.key));
}

#[test]
fn only_the_longest_disconnected_session_is_evicted() {
    let sessions = Sessions::default();
    let session = |full: &str| {
        let since = SystemTime::UNIX_EPOCH;
        let full = full.parse().unwrap();
        Arc::new(SessionHandle::new(full, None, None, since, 1024))
    };
    let all = ["a@h/1", "a@h/2", "a@h/3"].map(session);
    for handle in &all {
        assert!(sessions.insert(handle, Acknowledged::default(), 3).is_ok());
    }
    let evicted = || match sessions.insert(&session("a@h/4"), Acknowledged::default(), 3) {
        Err(InsertSessionError::Full(away)) => away.map(|away| away.key),
        _ => panic!("there is no place"),
    };
    assert_eq!(evicted(), None);
    // The session that expires first need not be the one that has been disconnected longest.
    for (handle, since, until) in [(&all[1], 20, 80), (&all[2], 10, 600)] {
        handle.about.waits_since.store(since, Ordering::Relaxed);
        handle.about.waits_until.store(until, Ordering::Relaxed);
    }
    assert_eq!(evicted(), Some(all[2].key));
}

#[test]
fn a_recreated_account_does_not_inherit_acknowledgements() {
    let sessions = Sessions::default();
    let old = session(1);
    let paid = Acknowledged {
        up_to: Position(500),
        above: Vec::new(),
    };
    assert!(sessions.insert(&old, paid, 9).is_ok());
    let new = session(2);
    let enter = || sessions.insert(&new, Acknowledged::default(), 9);
    assert!(matches!(enter(), Err(InsertSessionError::Taken(holder)) if holder.key == old.key));
    sessions.remove(&old, |_| {});
    assert!(enter().is_ok());
    let claimed = sessions.with("anna@localhost", |entry| {
        entry.is_some_and(|entry| entry.claim(Position(1), new.key))
    });
    assert!(claimed, "its first message is not paid");
}

#[test]
fn directed_presence_recipients_are_unique_and_limited() {
    let session = session(1);
    let jid = |text: &str| text.parse::<Jid>().unwrap();
    for to in ["b@x/2", "a@x", "b@x/1"] {
        assert!(session.add_directed(jid(to), 3));
    }
    assert!(session.add_directed(jid("a@x"), 3), "it is noted already");
    assert!(!session.add_directed(jid("c@x"), 3));
    session.remove_directed(&jid("b@x/1"));
    assert_eq!(session.directed(), [jid("a@x"), jid("b@x/2")]);
    assert!(session.has_directed("b@x") && !session.has_directed("c@x"));
}

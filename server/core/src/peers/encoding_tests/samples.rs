//! The values that the pinned messages and replies contain.

use eider_base::slots::Slot;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;

use crate::peers::messages::{Doubt, MirrorUpdate, MovingSession, SenderCopy, SessionDescriptor};
use crate::peers::payload::*;

pub fn jid(text: &str) -> Jid {
    Jid::parse(text).expect("a JID")
}

pub fn bare(text: &str) -> BareJid {
    BareJid::parse(text).expect("a bare JID")
}

pub fn stanza() -> Stanza {
    let text = "<message from='a@h/1' to='b@h/2'/>";
    Stanza::parse_stored(text.into()).expect("a stanza")
}

/// A stanza whose sender is neither an account nor a room, so its route has no `author`.
pub fn from_domain() -> Stanza {
    let text = "<iq from='far' type='result' id='1'/>";
    Stanza::parse_stored(text.into()).expect("a stanza")
}

pub fn slot(number: u16) -> Slot {
    Slot::numbered(number).expect("a slot")
}

pub fn who() -> SessionDescriptor {
    SessionDescriptor {
        key: 300,
        epoch: 2,
        full: jid("w@h/3"),
        account: Some(4),
        weight: 5,
        is_awake: true,
        peer: Some([192, 0, 2, 1].into()),
    }
}

pub fn doubt() -> Option<Doubt> {
    Some(Doubt {
        by: 6,
        since: 7,
        failed: vec![(8, 9)],
    })
}

pub fn kept() -> SenderCopy {
    SenderCopy {
        archive: Some(10),
        carbons: true,
    }
}

pub fn news() -> MirrorUpdate {
    MirrorUpdate {
        key: 1,
        state: Some((slot(300), "id".into(), 2, "{}".into())),
        is_whole: true,
        is_inactive: false,
        handled: 3,
        acknowledged: 4,
        sent: vec![("<a/>".into(), Some(5), true)],
        heard: vec![(6, 7)],
        paid: (8, vec![(9, 10)]),
    }
}

pub fn moving() -> MovingSession {
    MovingSession {
        slot: slot(300),
        epoch: 2,
        id: "id".into(),
        state: "{}".into(),
    }
}

pub fn session_info() -> SessionInfo {
    SessionInfo {
        jid: "a@h/1".into(),
        address: Some("192.0.2.1:4711".into()),
        listener: Some("5222 starttls".into()),
        tls: Some("TLSv1.3".into()),
        mechanism: "PLAIN".into(),
        age_seconds: 1,
        idle_seconds: 2,
        waiting_seconds: Some(3),
        priority: Some(-4),
        stream_management: true,
        carbons: false,
        inactive: true,
        queue_bytes: 5,
        stanzas_in: 6,
        stanzas_out: 7,
    }
}

pub fn federation_done() -> FederationReply {
    let pair = PairInfo {
        from: "h".into(),
        to: "far".into(),
        proof: Some("external".into()),
        their_proof: Some("dialback".into()),
        waiting: 1,
        oldest_seconds: 2,
        failure: Some("timeout".into()),
        cursor: None,
    };
    FederationReply {
        pairs: vec![pair],
        count: 3,
    }
}

pub fn follows() -> [Option<SenderEffects>; 6] {
    [
        None,
        Some((None, Presence::Nothing)),
        Some((Some(Request::Subscribe), Presence::Nothing)),
        Some((Some(Request::Subscribed), Presence::Current)),
        Some((Some(Request::Unsubscribe), Presence::Nothing)),
        Some((Some(Request::Unsubscribed), Presence::Unavailable)),
    ]
}

pub fn change_results() -> impl Iterator<Item = Result<usize, ChangeError>> {
    let errors = [
        ChangeError::Exists,
        ChangeError::Missing,
        ChangeError::Password,
        ChangeError::Failed,
        ChangeError::Unavailable,
        ChangeError::Unknown,
    ];
    errors
        .into_iter()
        .map(|error| Err(error("why".into())))
        .chain([Ok(2)])
}

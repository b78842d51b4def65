//! Sample values for the tests that pin the encoding of peer messages and their replies.
//!
//! Those tests encode the samples, and compare the bytes with `encoding.txt`, so that a new version stays compatible with older
//! members. Changing a value here therefore fails them. The numbers and texts are arbitrary, and need not make sense together.
//! Neighbouring fields mostly have different values, so that swapping two fields changes the bytes.

use eider_base::slots::Slot;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;

use crate::peers::messages::{
    DepartedSession, Handover, MirrorState, MirrorUpdate, PaidPositions, PossibleResend,
    RetractPageUntil, SenderCopy, SentStanza, SessionDescriptor,
};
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

/// A stanza from a bare domain. The tests also pin each message's *route*, the addresses by which it is ordered and counted. This
/// sender is neither an account nor a room, so the route has no `author`.
pub fn from_domain() -> Stanza {
    let text = "<iq from='far' type='result' id='1'/>";
    Stanza::parse_stored(text.into()).expect("a stanza")
}

pub fn slot(number: u16) -> Slot {
    Slot::numbered(number).expect("a slot")
}

/// A session, as it is described to other members.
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

/// The mark on a message that may be a resend. `failed` has the sessions that the client could not resume, each as the digest of
/// its JID and its start time.
pub fn resend_mark() -> Option<PossibleResend> {
    Some(PossibleResend {
        by: 6,
        since: 7,
        failed: vec![(8, 9)],
    })
}

/// What a sender's account does with its own copy of a private message in a room: it is archived for account 10, and sent as a
/// carbon copy.
pub fn kept() -> SenderCopy {
    SenderCopy {
        archive: Some(10),
        carbons: true,
    }
}

/// An update of a session's mirror, its backup on another member.
pub fn news() -> MirrorUpdate {
    MirrorUpdate {
        key: 1,
        state: Some(MirrorState {
            slot: slot(300),
            resumption_id: "id".into(),
            account: 2,
            saved_json: "{}".into(),
        }),
        is_whole: true,
        is_inactive: false,
        handled: 3,
        acknowledged: 4,
        sent: vec![SentStanza {
            xml: "<a/>".into(),
            debt: Some(5),
            is_generated: true,
        }],
        // The index of one of the session's rooms, and the position of the last message received from it.
        heard: vec![(6, 7)],
        paid: PaidPositions {
            up_to: 8,
            above: vec![(9, 10)],
        },
    }
}

pub fn handover() -> Handover {
    let session = DepartedSession {
        key: 4,
        id: "id".into(),
        account: Some(5),
        saved_json: "{}".into(),
    };
    Handover {
        slot: slot(300),
        epoch: 2,
        next_home: 3,
        sessions: vec![session],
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

/// The reply to an administrator's request for the list of federated pairs of domains.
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

/// The replies to a presence subscription stanza. Each pair says what follows for the sender: the automatic answer, if any, and
/// which of the recipient's presence it gets. Every variant of both types occurs.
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

/// The replies to a change of an account: each kind of error, and a success.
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

pub fn retract_page_until() -> RetractPageUntil {
    RetractPageUntil {
        room: bare("r@c"),
        sender: bare("a@h"),
        reason: None,
        after: 1,
        erase: false,
        until: 2,
    }
}

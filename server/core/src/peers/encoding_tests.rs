//! Pins the bytes of every message, reply and frame between members, so that a rolling upgrade keeps working.
//!
//! `encoding.txt` has the expected bytes and routes. They were written by the encoder of release 5b4d526, or by the first release
//! that had the message, and never change. The name at the start of a line is only a label, and follows the name of the struct.

mod samples;

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use eider_base::metrics::history::{Period, Row};

use self::samples::*;
use super::frame::{Address, Frame};
use super::messages::{self, AnyMessage};
use super::payload::*;
use super::protocol::{DecodeError, PeerMessage};
use super::reply::{Reply, ReplyKind, Verdict};

/// The lines of `encoding.txt`, as this version encodes them.
#[derive(Default)]
struct Lines(Vec<String>);

impl Lines {
    /// Adds a message and its replies, and checks that their bytes decode to the same values again.
    fn add<M: PeerMessage>(
        &mut self,
        message: M,
        replies: impl IntoIterator<Item = <M::Reply as ReplyKind>::Value>,
    ) {
        let name = std::any::type_name::<M>()
            .rsplit("::")
            .next()
            .expect("a name");
        let bytes = message.encode();
        let decoded = AnyMessage::decode(&bytes).expect(name);
        assert_eq!(decoded.message().encode(), bytes, "{name}");
        self.0.push(format!("{name} request {}", escaped(&bytes)));
        let route = decoded.message().route();
        let [sender, author, addressee] =
            [route.sender, route.author, route.addressee].map(|name| name.unwrap_or("-"));
        let stream = route.is_from_stream;
        self.0.push(format!(
            "{name} route sender={sender} author={author} addressee={addressee} stream={stream}"
        ));
        for value in replies {
            let bytes = messages::encode(&M::Reply::encode(value));
            let decoded = messages::decode(&bytes).and_then(M::Reply::decode);
            let again = M::Reply::encode(decoded.expect(name));
            assert_eq!(messages::encode(&again), bytes, "{name}");
            self.0.push(format!("{name} reply {}", escaped(&bytes)));
        }
        assert!(M::Reply::decode(Reply::Failed).is_none(), "{name}");
    }

    fn acked(&mut self, message: impl PeerMessage<Reply = ()>) {
        self.add(message, [()]);
    }
}

fn pinned() -> Vec<String> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/peers/encoding.txt");
    let text = std::fs::read_to_string(path).expect(path);
    text.lines().map(str::to_owned).collect()
}

#[test]
fn messages_and_replies_keep_their_bytes_and_routes() {
    let mut lines = Lines::default();
    for add in [
        stanzas, presence, rooms, accounts, clients, federation, sessions, refusals,
    ] {
        add(&mut lines);
    }
    let failed = escaped(&messages::encode(&Reply::Failed));
    lines.0.push(format!("* failure {failed}"));
    let (now, pinned) = (BTreeSet::from_iter(lines.0), BTreeSet::from_iter(pinned()));
    let lost = pinned.difference(&now).map(|line| format!("- {line}\n"));
    let added = now.difference(&pinned).map(|line| format!("+ {line}\n"));
    let difference: String = lost.chain(added).collect();
    assert!(
        difference.is_empty(),
        "this version differs from encoding.txt; a line with - breaks rolling upgrades:\n{difference}"
    );
}

#[test]
fn every_message_is_pinned() {
    let pinned = pinned();
    for name in AnyMessage::NAMES {
        for part in ["request", "reply"] {
            let start = format!("{name} {part} ");
            let is_pinned = pinned.iter().any(|line| line.starts_with(&start));
            assert!(is_pinned, "encoding.txt has no {part} of {name}");
        }
    }
}

#[test]
fn decoding_tells_unknown_messages_from_invalid_ones() {
    // A message starts with its number as a varint: 1000 (unknown), 17 (`Kick`) or 40 (`Federation`). A string follows, as its
    // length and its bytes. The first `Kick` is shorter than its length says, and `{}` is no valid request.
    let error = |bytes: &[u8]| AnyMessage::decode(bytes).err();
    assert_eq!(error(b"\xe8\x07fields"), Some(DecodeError::Unknown(1000)));
    assert_eq!(error(b"\x11\x05a@h"), Some(DecodeError::Invalid(17)));
    assert_eq!(error(b"\x28\x02{}"), Some(DecodeError::Invalid(40)));
    assert_eq!(error(b""), Some(DecodeError::NoNumber));
    assert_eq!(error(b"\x11\x03a@h and more"), None);
}

/// The sender's roster has changed already, so a client cannot repeat an approval that timed out.
#[test]
fn subscription_stanzas_do_not_time_out() {
    let message = messages::Subscription { stanza: stanza() };
    assert!(super::protocol::Encode::route(&message).is_lasting);
}

#[test]
fn frames_keep_their_bytes() {
    let address = Address {
        slot: slot(0x0102),
        revision: 3,
        is_repeated: true,
    };
    let x = || Bytes::from_static(b"x");
    let frames: [(Frame, u8, &[u8]); 7] = [
        (
            Frame::Ask(9, address, x()),
            0,
            b"\x01\x02\0\0\0\0\0\0\0\x03\x01x",
        ),
        (Frame::Tell(9, x()), 1, b"x"),
        (Frame::Begun(9), 2, b""),
        (Frame::Answer(9, x()), 3, b"x"),
        (Frame::NotHere(9), 4, b""),
        (Frame::Push(9, 2, 3, x()), 5, b"\x02\0\0\0\0\0\0\0\x03x"),
        (Frame::PushAgain(9), 6, b""),
    ];
    for (frame, kind, rest) in frames {
        // Four bytes for the length of what follows, one for the kind, and eight for the number, which is 9 in all samples.
        let head = [0, 0, 0, 9 + rest.len() as u8, kind, 0, 0, 0, 0, 0, 0, 0, 9];
        let mut bytes = BytesMut::new();
        frame.encode(&mut bytes);
        assert_eq!(bytes, [&head[..], rest].concat(), "{frame:?}");
        assert_eq!(Frame::take(&mut bytes), Some(frame));
    }
}

fn stanzas(lines: &mut Lines) {
    let message = messages::Message {
        stanza: stanza(),
        weight: 300,
        is_behind: true,
        resend_mark: resend_mark(),
    };
    lines.add(
        message,
        [
            Verdict::Accepted,
            Verdict::Refused(None),
            Verdict::Refused(Some(stanza())),
        ],
    );
    let message = messages::Message {
        stanza: from_domain(),
        weight: 1,
        is_behind: false,
        resend_mark: None,
    };
    lines.add(message, []);
    lines.acked(messages::RoomMessage {
        who: who(),
        stanza: stanza(),
        kept: kept(),
        resend_mark: resend_mark(),
    });
    lines.acked(messages::Whispered {
        stanza: stanza(),
        kept: kept(),
    });
    lines.acked(messages::SessionStanza {
        who: who(),
        stanza: stanza(),
    });
    lines.acked(messages::Bounce { error: stanza() });
}

fn presence(lines: &mut Lines) {
    lines.acked(messages::Presence {
        to: bare("c@h"),
        stanza: stanza(),
    });
    lines.acked(messages::Directed {
        to: jid("c@h/4"),
        stanza: stanza(),
    });
    lines.acked(messages::Show {
        viewer: who(),
        contact: bare("c@h"),
        before: 2,
    });
    let message = messages::Subscription { stanza: stanza() };
    lines.add(message, follows());
    lines.acked(messages::ShowAccount {
        from: bare("a@h"),
        to: bare("b@h"),
        gone: true,
        is_news: false,
    });
    lines.acked(messages::UndeliveredPresence {
        from: jid("a@h/1"),
        to: jid("b@far"),
    });
    let message = messages::Resources {
        account: bare("a@h"),
        node: "node".into(),
    };
    lines.add(message, [vec![(jid("a@h/1"), true)]]);
    lines.acked(messages::Notice {
        to: jid("c@h/4"),
        stanza: stanza(),
        is_pep: true,
    });
    let message = messages::Notices {
        stanza: stanza(),
        to: vec![(jid("c@h"), vec!["s".into()], vec!["top".into()])],
        only_online: true,
    };
    lines.add(message, [vec![0]]);
    lines.acked(messages::NoticesPending {});
    lines.acked(messages::LastItems {
        viewer: bare("b@h"),
        account: bare("a@h"),
    });
}

fn rooms(lines: &mut Lines) {
    let (service, counts) = ("c".to_owned(), vec![("r".to_owned(), 2)]);
    lines.add(messages::OccupantCounts { service }, [counts]);
    let page = messages::RetractPage {
        room: bare("r@c"),
        sender: bare("a@h"),
        reason: None,
        after: 1,
        erase: false,
    };
    lines.add(retract_page_until(), [(2, Some(3))]);
    lines.add(page, [(2, Some(3))]);
    let one = messages::RetractMessage {
        room: bare("r@c"),
        position: 1,
        reason: None,
    };
    lines.add(one, [(1, Some(1))]);
    lines.acked(messages::Back {
        who: who(),
        address: jid("r@m/n"),
        position: 300,
    });
    lines.acked(messages::BackAtStep {
        who: who(),
        address: jid("r@m/n"),
        position: 300,
        step: 7,
    });
    lines.acked(messages::Awake {
        who: who(),
        room: bare("r@m"),
    });
    room_orders(lines);
    lines.acked(messages::BanList {
        reader: "m".into(),
        list: "list".into(),
        added: vec![1, 200],
        gone: vec![3],
        is_purged: true,
    });
    let (account, room) = (bare("a@h"), bare("r@m"));
    lines.acked(messages::SubscriptionChanged {
        account,
        room,
        by: 300,
    });
    let (account, room) = (bare("a@h"), bare("r@m"));
    lines.acked(messages::Unfollow {
        account,
        room,
        key: 300,
    });
    lines.acked(messages::ReplayFailed { key: 300 });
    lines.acked(messages::Seated {
        key: 300,
        address: jid("r@m/n"),
        position: 2,
    });
    lines.acked(messages::Missed {
        room: bare("r@m"),
        visitor: jid("b@far/2"),
    });
}

fn room_orders(lines: &mut Lines) {
    lines.acked(messages::RoomOrder {
        room: bare("r@m"),
        order: Order::End(1, Some("s@m".into()), Some("why".into())),
    });
    lines.acked(messages::RoomOrder {
        room: bare("r@m"),
        order: Order::Set(
            vec![("field".into(), "1".into())],
            vec![("a@h".into(), "owner".into())],
        ),
    });
    lines.acked(messages::RoomOrder {
        room: bare("r@m"),
        order: Order::Admit("a@h".into()),
    });
    lines.acked(messages::RoomOrder {
        room: bare("r@m"),
        order: Order::Mute {
            fields: Vec::new(),
            affiliations: Vec::new(),
            subscriptions: Vec::new(),
            mutes: vec![("a@h".into(), true)],
        },
    });
    lines.acked(messages::RoomOrder {
        room: bare("r@m"),
        order: Order::Data {
            fields: Vec::new(),
            affiliations: Vec::new(),
            subscriptions: Vec::new(),
            mutes: Vec::new(),
            data: "{}".into(),
        },
    });
    lines.acked(messages::RoomOrder {
        room: bare("r@m"),
        order: Order::Invite {
            fields: Vec::new(),
            affiliations: Vec::new(),
            subscriptions: Vec::new(),
            mutes: Vec::new(),
            data: None,
            invited: BTreeSet::from(["a@h".into()]),
        },
    });
    lines.acked(messages::RoomOrder {
        room: bare("r@m"),
        order: Order::Include(vec!["a@h".into()]),
    });
    lines.acked(messages::RoomOrder {
        room: bare("r@m"),
        order: Order::Regroup {
            joined: vec!["a@h".into()],
            left: vec!["b@h".into()],
        },
    });
    lines.acked(messages::EntryChanged {
        account: bare("a@h"),
        room: bare("r@m"),
    });
}

fn accounts(lines: &mut Lines) {
    let message = messages::Change {
        account: bare("a@h"),
        change: Change::Add("secret".into()),
    };
    lines.add(message, change_results());
    let message = messages::Change {
        account: bare("a@h"),
        change: Change::Password("secret".into()),
    };
    lines.add(message, []);
    let message = messages::Change {
        account: bare("a@h"),
        change: Change::Remove,
    };
    lines.add(message, []);
    let message = messages::Change {
        account: bare("a@h"),
        change: Change::Enable(true),
    };
    lines.add(message, []);
    let message = messages::Redeem {
        account: bare("a@h"),
        change: Change::Add("secret".into()),
        invitation: "id".into(),
    };
    lines.add(message, [Ok(0)]);
    let message = messages::AddContact {
        account: bare("a@h"),
        contact: bare("b@h"),
        is_mutual: true,
    };
    lines.add(message, [true]);
    lines.add(messages::Kick { jid: jid("a@h/1") }, [2]);
    lines.add(messages::ResetSessions { jid: jid("a@h") }, [2]);
    lines.acked(messages::FactsChanged {
        account: bare("a@h"),
    });
    lines.acked(messages::RosterChanged { account: 300 });
    lines.acked(messages::AccountGone {
        account: bare("a@h"),
    });
}

fn clients(lines: &mut Lines) {
    let stream = serde_json::json!({ "hash": "a", "host": "h", "account": "a@h", "peer": "b@h" });
    let stream = serde_json::from_value(stream).unwrap();
    let over = super::payload::Activation::Over("l".into());
    lines.add(messages::ActivateBytestream { stream }, [over]);
    let message = messages::Clients {
        account: bare("a@h"),
        revoke: Some("id".into()),
    };
    let client = Client {
        id: "id".into(),
        software: Some("s".into()),
        device: None,
        resource: Some("r".into()),
        first_seen: 1,
        last_seen: 2,
        connected: true,
        has_token: false,
        is_password: false,
        password_id: None,
        has_record: false,
    };
    lines.add(message, [vec![client]]);
    lines.acked(messages::Wake {
        account: bare("a@h"),
        devices: vec![1],
        summary: "{}".into(),
        is_marked: true,
    });
}

fn federation(lines: &mut Lines) {
    lines.acked(messages::Arrived {
        stanza: stanza(),
        resend_mark: resend_mark(),
    });
    lines.acked(messages::Outward {
        stanza: stanza(),
        is_kept: true,
    });
    let message = messages::Returned { error: stanza() };
    lines.add(message, [Some(true), None]);
    lines.acked(messages::Answer {
        stanza: from_domain(),
    });
    lines.acked(messages::Outage {
        domain: "far".into(),
    });
    lines.acked(messages::StreamOpened {
        domain: "far".into(),
    });
    lines.acked(messages::HalfEmpty {
        domain: "far".into(),
    });
    lines.acked(messages::ComponentsChanged {});
    lines.acked(messages::NoticesChanged {});
    let state = super::payload::HookState {
        queue: "q".into(),
        waiting: 1,
        is_failing: true,
        last_error: Some((2, "e".into())),
    };
    lines.add(messages::HookStates { reload: true }, [vec![state]]);
    let account = bare("a@h");
    lines.add(messages::ApplyGroups { account }, [()]);
    lines.acked(messages::GroupsChanged { host: "h".into() });
    lines.acked(messages::RefreshGroups { host: "h".into() });
    lines.acked(messages::NewcomersPossible { host: "h".into() });
    lines.add(messages::HostsChanged { host: "h".into() }, [true]);
    let (host, text) = ("h".to_owned(), "t".to_owned());
    lines.add(messages::Announce { host, text }, [7]);
    lines.add(messages::AlertReport {}, [serde_json::json!({})]);
    let (account, text) = ("a@h".to_owned(), "t".to_owned());
    lines.add(messages::Headline { account, text }, [true]);
    let message = messages::Federation {
        request: FederationRequest::List,
    };
    lines.add(message, [federation_done()]);
    let message = messages::Federation {
        request: FederationRequest::Test {
            domain: "far".into(),
            from: Some("h".into()),
        },
    };
    lines.add(message, []);
    let message = messages::Federation {
        request: FederationRequest::Retry {
            domain: "far".into(),
        },
    };
    lines.add(message, []);
    let message = messages::Federation {
        request: FederationRequest::Close {
            domain: "far".into(),
        },
    };
    lines.add(message, []);
}

fn sessions(lines: &mut Lines) {
    let message = messages::Sessions {
        account: Some("a@h".into()),
    };
    lines.add(message, [vec![session_info()]]);
    lines.add(
        messages::LoginState {
            account: "a@h".into(),
        },
        [Default::default()],
    );
    let (account, address) = ("a@h".into(), [1, 2, 3, 4].into());
    let message = messages::LoginStateFrom { account, address };
    lines.add(message, [Default::default()]);
    let (host, after, limit) = (Some("h".into()), Some("a".into()), 2);
    lines.add(messages::SessionPage { host, after, limit }, [Vec::new()]);
    lines.acked(messages::Full {
        account: bare("a@h"),
        key: 300,
        is_full: true,
    });
    lines.acked(messages::Gone {
        account: bare("a@h"),
        key: 300,
    });
    lines.acked(messages::Mirror { news: news() });
    lines.acked(messages::MirrorShared {
        news: news(),
        serials: vec![Some(7)],
    });
    lines.acked(messages::Unmirror { key: 300 });
    lines.add(messages::Relayed { stanza: stanza() }, [true]);
    lines.acked(messages::Reopened {
        slots: [slot(1), slot(300)].into(),
    });
    lines.acked(handover());
    lines.acked(messages::HandoverDone {
        slots: [slot(300)].into(),
        revision: 2,
    });
    lines.acked(messages::CleanExit {});
    let message = messages::Talkers {};
    lines.add(message, [vec![("a@h".into(), 1.5)]]);
    let rates = HostRates {
        stanzas: 2.0,
        internal: 1.5,
        bytes: 9.0,
    };
    lines.add(messages::HostTraffic {}, [[("h".to_owned(), rates)].into()]);
    lines.add(messages::Scrape {}, [(Some("m".into()), "a 1".into())]);
    let (keys, period) = (vec!["k".to_owned()], Period::covering(10, 30, 10));
    let (start, seconds, values) = (10, 9, vec![Some(1.5), None]);
    let reply = (
        None,
        vec![Row {
            start,
            seconds,
            values,
        }],
    );
    lines.add(messages::RecentMetrics { keys, period }, [reply]);
}

fn refusals(lines: &mut Lines) {
    let (address, id) = (bare("a@h"), "1".into());
    let reply = vec![RefusedMessage::default()];
    lines.add(messages::RecentRefusals { address, id }, [reply]);
    let account = bare("a@h");
    lines.acked(messages::ForgetRefusals { account });
    let account = bare("a@h");
    lines.add(messages::SourcePasswordChanged { account, at: 1 }, [Ok(())]);
    let (client, room, id) = (bare("a@h").to_jid(), bare("r@m"), "1".into());
    lines.add(messages::MarkRead { client, room, id }, [true]);
}

/// Printable ASCII as it is, and every other byte as `\xNN`.
fn escaped(bytes: &[u8]) -> String {
    let escape = |byte: &u8| match byte {
        b' '..=b'~' if *byte != b'\\' => char::from(*byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    };
    bytes.iter().map(escape).collect()
}

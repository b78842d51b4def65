//! Tests which members count as absent for a message, and which of them it mentions.

use eider_xmpp::element::Element;

use super::*;
use crate::absent_members::Missed;
use crate::affiliation::Affiliations;
use crate::imposed_nicks::AssignedNames;
use crate::unloading::StoredOccupants;

fn stanza_of(content: &str) -> Stanza {
    let message = format!("<message type='groupchat' from='{ROOM}/a'>{content}</message>");
    Stanza::parse_stored(message.into()).expect("test input")
}

fn reference(uri: &str) -> String {
    format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{uri}'/>")
}

/// Anna and Emil are occupants. Bert and Carl are absent members with reserved nicknames, and the only ones whom `mentioned` can
/// return: it leaves out occupants, outcasts (Dora) and whole domains (`y`).
fn bench() -> Bench {
    let mut bench = Bench::new(
        RoomConfig::default(),
        &[
            ("anna@x", Affiliation::Owner),
            ("dora@y", Affiliation::Outcast),
            ("y", Affiliation::Member),
        ],
    );
    for (jid, nick) in [("bert@x", "Bert"), ("carl@y", "Third Witch")] {
        let entry = Entry {
            affiliation: Affiliation::Member,
            nick: Some(nick.to_owned()),
            ..Entry::default()
        };
        bench.room.affiliations.set(&entry.stored(jid));
    }
    bench.add_client(&client("anna@x/1"), "anna", Role::Moderator);
    bench.add_client(&client("emil@x/1"), "emil", Role::Participant);
    bench
}

fn missed<'a>(bench: &'a Bench, message: &'a Stanza) -> Missed<'a> {
    Missed {
        room: &bench.room,
        message,
        at: Timestamp(0),
    }
}

#[test]
fn members_without_a_client_inside_are_away() {
    let mut bench = bench();
    let message = stanza_of("<body>Bert?</body>");
    let away: Vec<_> = missed(&bench, &message).mentioned().into_iter().collect();
    assert_eq!(away, ["bert@x"]);
    bench.add_client(&client("bert@x/1"), "b", Role::Participant);
    assert!(missed(&bench, &message).mentioned().is_empty());
}

#[test]
fn people_are_mentioned_by_address_and_by_nick() {
    let bench = bench();
    let body = |text: &str| format!("<body>{text}</body>");
    for (content, expected) in [
        (reference("bert@x"), &["bert@x"][..]),
        (reference(&format!("{ROOM}/third%20witch")), &["carl@y"][..]),
        (reference("anna@x") + &reference("dora@y"), &[][..]),
        (reference("emil@x") + &reference("y"), &[][..]),
        (body("bert: hail!"), &["bert@x"][..]),
        (
            body("Hail @third witch, and BERT"),
            &["bert@x", "carl@y"][..],
        ),
        (body("Bertha, the third of witches, and Albert"), &[][..]),
        (body(""), &[][..]),
    ] {
        let message = stanza_of(&content);
        let mentioned: Vec<_> = missed(&bench, &message).mentioned().into_iter().collect();
        assert_eq!(mentioned, expected, "{content}");
    }
}

#[test]
fn replies_and_explicit_mentions_count() {
    let bench = bench();
    let id = bench.room.occupant_id(&BareJid::parse("bert@x").unwrap());
    let id = Element::parse(id.as_str()).unwrap();
    let id = id.attr("id").unwrap();
    // XEP-0513: `<active/>` addresses only active users. `<noping/>` notifies nobody, and turns off the search in the text.
    let mention = |modifier: &str| {
        format!("<mention xmlns='urn:xmpp:mentions:0' occupantid='{id}'>{modifier}</mention>")
    };
    let reply = format!("<reply xmlns='urn:xmpp:reply:0' to='{ROOM}/third witch' id='1'/>");
    for (content, expected) in [
        (reply, &["carl@y"][..]),
        (mention(""), &["bert@x"][..]),
        (mention("<active/>"), &[][..]),
        (mention("<noping/>") + "<body>Ask Bert</body>", &[][..]),
    ] {
        let message = stanza_of(&content);
        let mentioned: Vec<_> = missed(&bench, &message).mentioned().into_iter().collect();
        assert_eq!(mentioned, expected, "{content}");
    }
}

#[test]
fn a_link_replaces_no_affiliation() {
    use eider_core::presence::RoomOrder;

    let known = [
        ("owner@x", Affiliation::Owner),
        ("admin@x", Affiliation::Admin),
        ("banned@x", Affiliation::Outcast),
        ("spam.example", Affiliation::Outcast),
    ];
    let mut bench = Bench::new(RoomConfig::default(), &known);
    for (account, expected) in [
        ("new@x", Affiliation::Member),
        ("admin@x", Affiliation::Admin),
        ("banned@x", Affiliation::Outcast),
        ("any@spam.example", Affiliation::Outcast),
    ] {
        bench.apply(Event::Ordered(RoomOrder::Admit(account.to_owned())));
        let jid = BareJid::parse(account).unwrap();
        assert_eq!(bench.room.affiliations.of(&jid), expected, "{account}");
    }
}

#[test]
fn including_everybody_replaces_no_affiliation() {
    use eider_core::presence::RoomOrder;

    let known = [
        ("owner@x", Affiliation::Owner),
        ("admin@x", Affiliation::Admin),
        ("banned@x", Affiliation::Outcast),
        ("spam.example", Affiliation::Outcast),
        ("staff.example", Affiliation::Member),
    ];
    let mut bench = Bench::new(RoomConfig::default(), &known);
    let expected = [
        ("new@x", Affiliation::Member),
        ("admin@x", Affiliation::Admin),
        ("banned@x", Affiliation::Outcast),
        ("any@spam.example", Affiliation::None),
        ("any@staff.example", Affiliation::Member),
    ];
    let accounts = expected.map(|(account, _)| account.to_owned());
    bench.apply(Event::Ordered(RoomOrder::Include(accounts.to_vec())));
    for (account, own) in expected {
        assert_eq!(bench.room.affiliations.own(account), own, "{account}");
    }
}

#[test]
fn an_imposed_nickname_is_readmitted_unless_the_room_has_become_anonymous_meanwhile() {
    let config = RoomConfig {
        anonymity_changes: 1,
        ..RoomConfig::default()
    };
    let mut bench = Bench::new(config, &[]);
    let anna = client("anna@x/a");
    bench.add_client(&anna, "Anna Berg", Role::Participant);
    let mut stored = StoredOccupants::client(&bench.room, anna.key).expect("a client");
    let names = annas_name();
    assert!(!bench.room.may_be_exposed(&stored, &anna.bare, &names));

    bench.room.config.anonymity_changes = 3;
    for (nick, expected) in [("Anna Berg", true), ("anna@x", true), ("Fox", false)] {
        stored.nick = nick.to_owned();
        let is_exposed = bench.room.may_be_exposed(&stored, &anna.bare, &names);
        assert_eq!(is_exposed, expected, "{nick}");
    }
}

fn annas_name() -> AssignedNames {
    AssignedNames([("anna@x".to_owned(), "Anna Berg".to_owned())].into())
}

#[test]
fn only_imposed_reservations_end_when_a_room_becomes_anonymous() {
    for (jid, nick, is_replaced) in [
        ("anna@x", "anna@x (2)", true),
        ("anna@x", "Anna Berg (2)", true),
        ("anna@x", "anna", false),
        ("anna@x", "Fox", false),
        ("bert@x", "Anna Berg", false),
    ] {
        let entry = Entry {
            nick: Some(nick.to_owned()),
            ..Entry::default()
        };
        let mut rows = Vec::new();
        Affiliations::new(&[entry.stored(jid)]).end_imposed_nicks(&annas_name(), &mut rows);

        let new = rows.first().and_then(|row| row.nick.as_deref());
        let is_random = new.map(|new| new.starts_with("anon-"));
        assert_eq!(is_random, is_replaced.then_some(true), "{nick}");
    }
}

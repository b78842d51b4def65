//! The limits that concern muted users.

use super::*;
use crate::affiliation::Affiliations;

fn muted_row(jid: &str) -> RoomAffiliation {
    let entry = Entry {
        is_muted: true,
        ..Entry::default()
    };
    entry.stored(jid)
}

/// Each retraction makes the room's task search the archive.
#[test]
fn a_muted_users_retractions_are_rate_limited() {
    let mut bench = Bench::new(RoomConfig::default(), &[]);
    bench.room.limits.changes = 3;
    bench.room.affiliations.set(&muted_row("tybalt@x"));
    let tybalt = client("tybalt@x/a");
    bench.add_client(&tybalt, "tybalt", Role::Visitor);

    let retract = "<retract xmlns='urn:xmpp:message-retract:1' id='unknown'/>";
    let xml = format!("<message type='groupchat' id='r' to='{ROOM}'>{retract}</message>");
    let mut searches = 0;
    for _ in 0..10 {
        let input = Incoming {
            from: tybalt.clone(),
            stanza: parse(&xml, &tybalt),
        };
        let Effects(effects) = bench.room.apply(Event::Received(input, None), Timestamp(0));
        searches += u32::from(matches!(effects.as_slice(), [Effect::Retract(_)]));
    }
    assert_eq!(searches, 3);
}

#[test]
fn mutes_of_users_without_an_affiliation_have_a_limit() {
    let member = Entry {
        affiliation: Affiliation::Member,
        ..Entry::default()
    };
    let mut rows: Vec<_> = (0..1_000).map(|n| muted_row(&format!("u{n}@x"))).collect();
    rows.push(member.stored("member@x"));
    let known = Affiliations::new(&rows);

    let may_mute = |jid: &str| {
        let wanted = [(jid.to_owned(), true)];
        known.set_mutes(&wanted, &mut Vec::new()).is_ok()
    };
    assert!(!may_mute("new@x"));
    assert!(may_mute("u7@x"));
    assert!(may_mute("member@x"));
}

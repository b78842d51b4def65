//! Tests every cell of tables 3 to 7 of XEP-0045 (roles and affiliations) by attempting the action.

use super::*;
use crate::affiliation;

const OWNER: (&str, Affiliation) = ("owner@x", Affiliation::Owner);

fn admin(item: &str) -> String {
    format!("<query xmlns='http://jabber.org/protocol/muc#admin'><item {item}/></query>")
}

fn yes(holds: bool) -> &'static str {
    if holds { "yes" } else { "no" }
}

/// Whether an occupant with this role has a privilege. `Role::None` is a non-occupant.
fn can(privilege: &str, role: Role) -> bool {
    let config = RoomConfig {
        moderated: true,
        ..RoomConfig::default()
    };
    let mut bench = Bench::new(config, &[OWNER]);
    let (requester, other) = (client("asker@x/a"), client("other@x/a"));
    if role != Role::None {
        bench.add_client(&requester, "asker", role);
    }
    bench.add_client(&other, "other", Role::Participant);
    let received = |delivered: &[Delivered], to: &SessionHandle, has: &str| {
        let mut delivered = delivered
            .iter()
            .filter(|delivered| delivered.to == to.full.as_str());
        delivered
            .any(|delivered| String::from_utf8_lossy(delivered.stanza.as_bytes()).contains(has))
    };
    let say = format!("<message type='groupchat' to='{ROOM}'><body>hail</body></message>");
    match privilege {
        "present" => {
            let delivered = bench.ask(
                &requester,
                &format!(
                    "<iq type='get' id='p' to='{ROOM}/asker'><ping xmlns='urn:xmpp:ping'/></iq>"
                ),
            );
            outcome(&delivered, &requester) == "result"
        }
        "receive messages" => received(&bench.ask(&other, &say), &requester, "hail"),
        "receive presence" | "broadcast presence" => {
            let (from, to, name) = match privilege {
                "receive presence" => (&other, &requester, "other"),
                _ => (&requester, &other, "asker"),
            };
            let away = format!("<presence to='{ROOM}/{name}'><show>away</show></presence>");
            received(&bench.ask(from, &away), to, "away")
        }
        "change nick" => {
            let delivered = bench.ask(&requester, &format!("<presence to='{ROOM}/oldhag'/>"));
            received(&delivered, &other, "code='303'")
        }
        "whisper" => {
            let whisper =
                format!("<message type='chat' to='{ROOM}/other'><body>psst</body></message>");
            received(&bench.ask(&requester, &whisper), &other, "psst")
        }
        "invite" => {
            let x = "<x xmlns='http://jabber.org/protocol/muc#user'><invite to='new@x'/></x>";
            let delivered = bench.ask(&requester, &format!("<message to='{ROOM}'>{x}</message>"));
            delivered.iter().any(|delivered| delivered.to == "new@x")
        }
        "speak" => received(&bench.ask(&requester, &say), &other, "hail"),
        "change the subject" => {
            let subject =
                format!("<message type='groupchat' to='{ROOM}'><subject>fire</subject></message>");
            received(&bench.ask(&requester, &subject), &other, "fire")
        }
        "kick" => bench.iq(&requester, "set", &admin("nick='other' role='none'")) == "result",
        "grant voice" => {
            bench.add_client(&client("third@x/a"), "third", Role::Visitor);
            bench.iq(&requester, "set", &admin("nick='third' role='participant'")) == "result"
        }
        _ => bench.iq(&requester, "set", &admin("nick='other' role='visitor'")) == "result",
    }
}

#[test]
fn table_3_privileges_of_roles() {
    // Columns: none, visitor, participant, moderator. In this room, participants may not change the subject.
    let table = [
        ("present", "no yes yes yes"),
        ("receive messages", "no yes yes yes"),
        ("receive presence", "no yes yes yes"),
        ("broadcast presence", "no yes yes yes"),
        ("change nick", "no yes yes yes"),
        ("whisper", "no yes yes yes"),
        ("invite", "no yes yes yes"),
        ("speak", "no no yes yes"),
        ("change the subject", "no no no yes"),
        ("kick", "no no no yes"),
        ("grant voice", "no no no yes"),
        ("revoke voice", "no no no yes"),
    ];
    for (privilege, expected) in table {
        let found = Role::ALL.map(|role| yes(can(privilege, role))).join(" ");
        assert_eq!(found, expected, "{privilege}");
    }
    println!("table 3: {} cells", table.len() * Role::ALL.len());
}

#[test]
fn table_4_initial_roles() {
    let plain = RoomConfig::default;
    let table = [
        (
            RoomConfig {
                moderated: true,
                ..plain()
            },
            "visitor participant moderator moderator",
        ),
        (plain(), "participant participant moderator moderator"),
        (
            RoomConfig {
                members_only: true,
                ..plain()
            },
            "- participant moderator moderator",
        ),
    ];
    let mut cells = 0;
    for (config, expected) in table {
        let mut found = Vec::new();
        for affiliation in &Affiliation::ALL[1..] {
            let mut bench = Bench::new(config.clone(), &[OWNER, ("who@x", *affiliation)]);
            let who = client("who@x/a");
            let join = format!(
                "<presence to='{ROOM}/who'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
            );
            bench.ask(&who, &join);
            let inside = bench.room.occupants().of(who.key);
            found.push(inside.map_or("-", |occupant| occupant.role.as_str()));
            cells += 1;
        }
        assert_eq!(found.join(" "), expected);
    }
    println!("table 4: {cells} cells");
}

#[test]
fn table_5_changes_of_roles() {
    // Each row has the old role, the outcomes for a plain moderator, and those for an admin. The outcomes are for the new roles
    // none, visitor, participant and moderator.
    let table = [
        (
            Role::Visitor,
            "result result result forbidden",
            "result result result result",
        ),
        (
            Role::Participant,
            "result result result forbidden",
            "result result result result",
        ),
        (
            Role::Moderator,
            "not-allowed not-allowed not-allowed forbidden",
            "result result result result",
        ),
    ];
    let mut cells = 0;
    for (was, mere, admins) in table {
        for (requester, expected) in [("mere@x", mere), ("admin@x", admins)] {
            let found = Role::ALL.map(|role| {
                let affiliations = [OWNER, ("admin@x", Affiliation::Admin)];
                let mut bench = Bench::new(RoomConfig::default(), &affiliations);
                let (requester, target) = (client(&format!("{requester}/a")), client("target@x/a"));
                bench.add_client(&requester, "asker", Role::Moderator);
                bench.add_client(&target, "target", was);
                cells += 1;
                let item = format!("nick='target' role='{}'", role.as_str());
                bench.iq(&requester, "set", &admin(&item))
            });
            assert_eq!(found.join(" "), expected, "{was:?} by {requester}");
        }
    }
    println!("table 5: {cells} cells");
}

/// Whether an account with this affiliation has a privilege.
fn affiliation_can(privilege: &str, affiliation: Affiliation) -> bool {
    let config = RoomConfig {
        members_only: privilege == "enter members-only",
        shows_jids: privilege == "member list",
        ..RoomConfig::default()
    };
    let mut bench = Bench::new(
        config,
        &[
            OWNER,
            ("who@x", affiliation),
            ("other@x", Affiliation::Member),
        ],
    );
    let (who, other) = (client("who@x/a"), client("other@x/a"));
    let query = |ns: &str, inner: &str| format!("<query xmlns='{ns}'>{inner}</query>");
    let owner = "http://jabber.org/protocol/muc#owner";
    let join =
        format!("<presence to='{ROOM}/who'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    let mut set = |payload: String| bench.iq(&who, "set", &payload) == "result";
    match privilege {
        "ban" => set(admin("jid='other@x' affiliation='outcast'")),
        "edit members" => set(admin("jid='new@x' affiliation='member'")),
        "edit admins" => set(admin("jid='new@x' affiliation='admin'")),
        "edit owners" => set(admin("jid='new@x' affiliation='owner'")),
        "destroy" => set(query(owner, "<destroy/>")),
        "configure" => set(query(owner, "<x xmlns='jabber:x:data' type='submit'/>")),
        "member list" => bench.iq(&who, "get", &admin("affiliation='member'")) == "result",
        "make moderators" => {
            bench.ask(&who, &join);
            bench.add_client(&other, "other", Role::Participant);
            bench.iq(&who, "set", &admin("nick='other' role='moderator'")) == "result"
        }
        _ => {
            bench.ask(&who, &join);
            bench.room.occupants().of(who.key).is_some()
        }
    }
}

#[test]
fn table_6_privileges_of_affiliations() {
    // Outcast, none, member, admin, owner.
    let table = [
        ("enter open", "no yes yes yes yes"),
        ("enter members-only", "no no yes yes yes"),
        ("member list", "no no yes yes yes"),
        ("ban", "no no no yes yes"),
        ("edit members", "no no no yes yes"),
        ("make moderators", "no no no yes yes"),
        ("edit admins", "no no no no yes"),
        ("edit owners", "no no no no yes"),
        ("configure", "no no no no yes"),
        ("destroy", "no no no no yes"),
    ];
    for (privilege, expected) in table {
        let found = Affiliation::ALL.map(|one| yes(affiliation_can(privilege, one)));
        assert_eq!(found.join(" "), expected, "{privilege}");
    }
    println!("table 6: {} cells", table.len() * Affiliation::ALL.len());
}

#[test]
fn only_removing_the_last_owner_is_a_conflict() {
    let without_owner = [("admin@x", Affiliation::Admin)];
    for (affiliations, requester, items, expected) in [
        (
            &without_owner[..],
            "admin@x",
            "jid='new@x' affiliation='member'",
            "result",
        ),
        (
            &[OWNER],
            "owner@x",
            "jid='owner@x' affiliation='none'",
            "conflict",
        ),
        (
            &[OWNER],
            "owner@x",
            "jid='new@x' affiliation='owner'/><item jid='owner@x' affiliation='none'",
            "result",
        ),
        (
            &[OWNER],
            "owner@x",
            "jid='owner@x' affiliation='owner'/><item jid='owner@x' affiliation='none'",
            "conflict",
        ),
    ] {
        let mut bench = Bench::new(RoomConfig::default(), affiliations);
        let requester = client(&format!("{requester}/a"));
        assert_eq!(
            bench.iq(&requester, "set", &admin(items)),
            expected,
            "{items}"
        );
    }
}

#[test]
fn table_7_changes_of_affiliations() {
    let mut cells = 0;
    let found = |requester| {
        let row = |was| {
            // `false`: the target is not the requester.
            let may = |is| match affiliation::may_change(requester, false, was, is) {
                Ok(()) => "yes",
                Err(condition) => condition.as_str(),
            };
            Affiliation::ALL.map(may).join(" ")
        };
        Affiliation::ALL.map(row)
    };
    // Rows are the target's old affiliation and columns the new one, both in the order outcast, none, member, admin, owner.
    let below = "yes yes yes forbidden forbidden";
    let above = "not-allowed not-allowed not-allowed forbidden forbidden";
    let all = "yes yes yes yes yes";
    let none = ["forbidden"; 5].join(" ");
    for (requester, expected) in [
        (Affiliation::Member, [none.as_str(); 5]),
        (Affiliation::Admin, [below, below, below, above, above]),
        (Affiliation::Owner, [all; 5]),
    ] {
        assert_eq!(found(requester), expected, "{requester:?}");
        cells += 25;
    }
    println!("table 7: {cells} cells");
}

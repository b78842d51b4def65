//! Tests of the planner, each with a configuration, a stored state, and the lines that `eider config plan` would print.

use eider_core::presence::RoomChange;
use eider_storage::{AccountId, ApiToken, Creator, DisabledBy, RoomAffiliation, SharedGroup};

use super::*;
use crate::declared::stored::{Claim, PasswordState, StoredAccount};
use crate::declared::validate;
use crate::grant::hash;
use crate::operations::tokens::declared::NEVER;

const ROOM: &str = "a@conference.localhost";
const BOT: &str = "[[accounts]]\nname = 'bot@localhost'\npassword = 'hunter2'\n";

fn load(text: &str) -> Result<Config, eider_config::Error> {
    eider_config::load::from_text("a.toml".as_ref(), text).and_then(validate)
}

fn lines_after(text: &str, stored: &Stored, failures: &Failures) -> Vec<String> {
    let plan = plan(&load(text).unwrap(), stored, failures).describe();
    let changes = plan.changes.into_iter().map(|one| one.what);
    let conflicts = plan.conflicts.iter().map(|one| format!("! {}", one.what));
    let lines = changes.chain(conflicts);
    lines
        .map(|line| line.replace(ROOM, "R").replace("@localhost", ""))
        .collect()
}

fn lines(text: &str, stored: &Stored) -> Vec<String> {
    lines_after(text, stored, &Failures::new())
}

fn room(keys: &str) -> String {
    format!(
        "[[rooms]]\nname = '{ROOM}'\n{}\n",
        keys.replace("@'", "@localhost'")
    )
}

/// Trusted accounts, and a claimed room with rows such as `anna=owner`.
fn with_room(rows: &str) -> Stored {
    let mut stored = Stored::default();
    for name in ["anna", "bert", "carl"] {
        stored
            .people
            .insert(format!("{name}@localhost"), Person::default());
    }
    let row = |text: &str| {
        let (name, affiliation) = text.split_once('=').unwrap();
        let suffix = if name.contains('.') { "" } else { "@localhost" };
        RoomAffiliation {
            jid: format!("{name}{suffix}"),
            affiliation: affiliation.to_owned(),
            ..RoomAffiliation::default()
        }
    };
    let room = StoredRoom {
        id: Some(AccountId(7)),
        settings: eider_muc::settings_of_command(&Config::default().hosts[0]),
        rows: rows.split(' ').map(row).collect(),
        claim: Claim::Current,
        password: PasswordState::Unchanged,
    };
    stored.rooms.insert(ROOM.to_owned(), Holder::Exists(room));
    stored
}

fn room_in(stored: &mut Stored) -> &mut StoredRoom {
    match stored.rooms.get_mut(ROOM) {
        Some(Holder::Exists(room)) => room,
        _ => panic!("no room"),
    }
}

fn with_bot(bot: Holder<StoredAccount>) -> Stored {
    let mut stored = with_room("anna=owner");
    stored.accounts.insert("bot@localhost".to_owned(), bot);
    stored
}

#[test]
fn an_empty_database_gets_everything_in_the_order_of_dependence() {
    let groups =
        "[[groups]]\nname = 'A@localhost'\nshown_to = ['B']\n[[groups]]\nname = 'B@localhost'\n";
    let text = format!(
        "{}{groups}{BOT}display_name = 'Bot'",
        room("owners = ['bot@']")
    );
    let expected = [
        "create account bot",
        "change account bot: display_name",
        "create group A",
        "create group B",
        "change group A: shown_to",
        "create room R",
    ];
    assert_eq!(lines(&text, &Stored::default()), expected);

    let failure = Failure::usage("the host is full");
    let failures = Failures::from([(Entry::new(Kind::Account, "bot@localhost"), failure)]);
    let expected = [
        "! not added (no such account): bot",
        "! it cannot be created without an owner",
        "! the last attempt failed: the host is full",
    ];
    assert_eq!(
        lines_after(&text, &Stored::default(), &failures)[3..],
        expected
    );
}

#[test]
fn a_password_is_set_only_if_it_is_new() {
    for (password, printed, steps) in [
        (PasswordState::Unchanged, 0, 0),
        (PasswordState::Unrecorded, 0, 1),
        (PasswordState::New, 1, 2),
        (PasswordState::Void, 1, 0),
    ] {
        let stored = with_bot(Holder::Exists(StoredAccount {
            claim: Claim::Current,
            password,
            ..StoredAccount::default()
        }));
        assert_eq!(lines(BOT, &stored).len(), printed);
        let plan = plan(&load(BOT).unwrap(), &stored, &Failures::new());
        assert_eq!(plan.steps.len(), steps);
        assert!(!format!("{plan:?}").contains("hunter2"));
    }
}

#[test]
fn an_account_that_is_not_the_declared_one_gets_nothing() {
    let text = format!("{}{BOT}", room("admins = ['bot@']"));
    let mut registered = StoredAccount {
        password: PasswordState::New,
        ..StoredAccount::default()
    };
    registered.named_by = NamedBy::User;
    let old = StoredAccount {
        named_by: NamedBy::Unknown,
        ..registered.clone()
    };
    let later = StoredAccount {
        claim: Claim::Earlier,
        ..registered.clone()
    };
    let found = lines(
        &format!("{text}adopt = true"),
        &with_bot(Holder::Exists(later)),
    );
    assert!(found[0].ends_with("an earlier one"), "{found:?}");
    assert_eq!(found[1..], ["! not added (self-registered): bot"]);
    let mut disabled = StoredAccount::default();
    disabled.status.disabled_by = Some(DisabledBy::Administrator);

    for (bot, why) in [
        (Holder::Exists(registered.clone()), "self-registered"),
        (Holder::Exists(old), "self-registered"),
        (Holder::Exists(disabled), "disabled"),
        (Holder::Gone { is_claimed: true }, "no such account"),
    ] {
        let found = lines(&text, &with_bot(bot));
        assert!(found[0].starts_with('!'), "{found:?}");
        assert_eq!(found[1..], [format!("! not added ({why}): bot")]);
    }
    let adopted = lines(
        &format!("{text}adopt = true"),
        &with_bot(Holder::Exists(registered)),
    );
    assert_eq!(
        adopted,
        ["change account bot: password", "change room R: admin bot"]
    );
}

#[test]
fn an_account_of_unknown_origin_gets_no_rank() {
    let mut stored = with_room("anna=owner");
    for person in stored.people.values_mut() {
        person.named_by = NamedBy::Unknown;
    }
    let expected = [
        "change room R: member carl",
        "! not added (imported or older than version 0.7.0, and may be self-registered): bert",
    ];
    let text = room("owners = ['anna@']\nadmins = ['bert@']\nmembers = ['carl@']");
    assert_eq!(lines(&text, &stored), expected);
}

#[test]
fn lists_add_people_and_remove_them_only_if_complete() {
    let rows = "anna=owner bert=admin carl=member dora=outcast spam.example=outcast";
    let stays = "! its owners stay, because it would have no other";
    for (keys, expected) in [
        ("members = ['bert@']", vec!["change room R: member bert"]),
        ("members = ['anna@']", vec![stays]),
        (
            "owners = ['carl@']\nmembers = ['anna@']",
            vec!["change room R: owner carl, member anna"],
        ),
        ("admins = ['carl@']", vec!["change room R: admin carl"]),
        (
            "members = []\ncomplete = true",
            vec!["change room R: remove carl"],
        ),
        (
            "admins = []\nmembers = ['bert@', 'carl@']\ncomplete = true",
            vec!["change room R: member bert"],
        ),
        (
            "owners = ['bert@']\ncomplete = true",
            vec!["change room R: remove anna, owner bert"],
        ),
        ("owners = []\ncomplete = true", vec![stays]),
        (
            "owners = ['dora@']\ncomplete = true",
            vec!["! not added (banned): dora", stays],
        ),
        (
            "members = ['x@spam.example']",
            vec!["! not added (banned): x@spam.example"],
        ),
        (
            "members = ['x@far.example']",
            vec!["change room R: member x@far.example"],
        ),
    ] {
        assert_eq!(lines(&room(keys), &with_room(rows)), expected, "{keys}");
    }
}

#[test]
fn a_complete_list_leaves_the_members_of_the_rooms_group() {
    let mut stored = with_room(&format!("{ROOM}=owner anna=admin bert=member carl=member"));
    let group = SharedGroup {
        room: Some((ROOM.to_owned(), AccountId(7))),
        members: vec!["anna".to_owned(), "bert".to_owned()],
        ..SharedGroup::default()
    };
    stored.groups.insert("A@localhost".to_owned(), group);
    let text = room("owners = []\nadmins = []\nmembers = []\ncomplete = true");
    assert_eq!(
        lines(&text, &stored),
        ["change room R: member anna, remove carl"]
    );

    let group = format!(
        "[[groups]]\nname = 'A@localhost'\nroom = '{ROOM}'\nmembers = ['carl@localhost']\n"
    );
    assert_eq!(lines(&group, &stored), ["change group A: add carl"]);
    let complete = lines(&format!("{group}complete = true"), &stored);
    assert_eq!(
        complete,
        ["change group A: remove anna, remove bert, add carl"]
    );
}

#[test]
fn only_named_settings_are_compared() {
    let text = room("settings = { membersonly = true, maxusers = 50 }");
    let mut stored = with_room("anna=owner");
    assert_eq!(lines(&text, &stored), ["change room R: maxusers"]);

    let fields = [("maxusers", "50"), ("roomname", "By hand")];
    let change = RoomChange {
        fields: fields
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        ..RoomChange::default()
    };
    let settings = &mut room_in(&mut stored).settings;
    *settings = eider_muc::change_stored(ROOM, settings, &[], &change, true)
        .unwrap()
        .0;
    assert_eq!(lines(&text, &stored), [""; 0]);

    let error = load(&room("settings.colour = 'red'")).unwrap_err();
    assert!(error.to_string().contains("colour is not a room setting"));
}

#[test]
fn only_an_administrators_room_is_adopted() {
    let group = format!("[[groups]]\nname = 'A@localhost'\nroom = '{ROOM}'\n");
    let (text, refused) = (room("members = ['bert@']"), "! R may be a user's own room");
    for (owner, hats, expected) in [
        ("anna", "", refused),
        ("anna", "added-by-user", refused),
        ("stranger", "added-by-operator", refused),
        ("anna", "added-by-operator", "change room R: member bert"),
    ] {
        let mut stored = with_room(&format!("{owner}=owner"));
        let found = room_in(&mut stored);
        (found.claim, found.rows[0].hats) = (Claim::Nobody, hats.to_owned());
        assert_eq!(lines(&text, &stored), [expected], "{owner} {hats}");
        assert_eq!(
            lines(&format!("{text}adopt = true"), &stored),
            ["change room R: member bert"]
        );
        assert!(lines(&group, &stored)[1].starts_with('!'));

        room_in(&mut stored).claim = Claim::Earlier;
        let later = lines(&format!("{text}adopt = true"), &stored);
        assert!(
            later.len() == 1 && later[0].starts_with(expected),
            "{later:?}"
        );
    }

    let mut stored = Stored::default();
    assert_eq!(
        lines(&format!("{group}{}", room("")), &stored),
        ["create group A"]
    );
    stored
        .rooms
        .insert(ROOM.to_owned(), Holder::Gone { is_claimed: true });
    let destroyed =
        "! R was destroyed, or lost with its bans in a restore, and is not created again";
    assert_eq!(lines(&group, &stored), ["create group A", destroyed]);
    assert_eq!(lines(&text, &stored), [destroyed]);
}

#[test]
fn a_token_follows_its_value() {
    let declared = |value: &str| {
        format!(
            "[[tokens]]\nname = 'ci'\nscopes = ['all']\nsecret = '{}'\n",
            value.repeat(32)
        )
    };
    let with = |name: &str, created_by: &str| Stored {
        tokens: vec![ApiToken {
            id: hash(&"a".repeat(32)),
            name: name.to_owned(),
            scopes: vec!["all".to_owned()],
            hosts: Vec::new(),
            created_by: created_by.to_owned(),
            created_at: NEVER,
            expires_at: NEVER,
        }],
        ..Stored::default()
    };
    let (a, b) = (declared("a"), declared("b"));
    let (active, by_hand) = (
        with("ci", Creator::CONFIGURATION),
        with("ci", "system user"),
    );
    let taken_out = with("ci", Creator::TAKEN_OUT);
    let replaced = with(
        &format!("ci.old-{:.6}", active.tokens[0].id),
        Creator::REPLACED,
    );
    let mut removed = Stored::default();
    removed.former_tokens.insert(active.tokens[0].id.clone());

    assert_eq!(lines(&a, &active), [""; 0]);
    assert_eq!(
        lines(&a.replace("all", "all:read"), &active),
        ["change token ci: scopes"]
    );
    assert_eq!(lines("", &active), ["stop token ci"]);
    assert_eq!(lines("", &taken_out), [""; 0]);
    assert_eq!(lines("", &by_hand), [""; 0]);
    assert_eq!(lines("", &replaced).len(), 1);
    assert_eq!(lines(&a, &taken_out), ["restore token ci"]);
    assert_eq!(lines(&a, &replaced), ["restore token ci"]);
    assert_eq!(
        lines(&b, &active),
        ["stop token ci: its earlier value", "create token ci"]
    );
    assert_eq!(lines(&b, &replaced), ["create token ci"]);
    assert_eq!(lines(&a, &by_hand), ["adopt token ci"]);
    assert_eq!(
        lines(&b, &by_hand),
        ["! a token of this name was created by hand"]
    );
    assert_eq!(lines(&a, &removed), ["! its value was revoked for good"]);
    assert!(
        load(&a.replace("all", "any"))
            .unwrap_err()
            .to_string()
            .contains("not a scope")
    );
}

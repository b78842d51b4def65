//! Tests of room storage, which run on both engines.
//!
//! A destroyed room's name stays reserved for a while (`RoomGone`). `sweep` deletes one batch of obsolete rows, such as the
//! archives of destroyed rooms and the reservations that ended before the given time, so the tests repeat it until it returns 0.
//! `at_second(n)` is `n` seconds after the fixed time `NOW`. A `Position` numbers the messages of one archive, starting at 1.
//!
//! If a call needs a limit that does not matter to the test, it gets 9 or 99. A final argument `&[]` is the list of hook events
//! to store with the change.

use eider_storage::{
    ArchiveFilter, Cause, Direction, Error, MembershipFilter, PageRequest, Revocation,
    RoomAffiliation, RoomFound, RoomGone, RoomOccupant, RoomRecord, RoomSettings, RoomSubscription,
    RoomsListed,
};

use super::*;

const SERVICE: &str = "conference.example.org";

fn settings(config: &'static str) -> RoomSettings {
    RoomSettings {
        config: Bytes::from_static(config.as_bytes()),
        subject: Bytes::new(),
        public: true,
        persistent: false,
    }
}

/// Creates a room with one owner.
pub async fn create_room(s: &Arc<dyn Storage>, name: &str, owner: &str) -> AccountId {
    let settings = settings("{}");
    let created = s.room_create(SERVICE, name, &settings, owner, 99, NOW, &[]);
    created.await.expect("makes a room")
}

fn affiliated(jid: &str, affiliation: &str, nick: Option<&str>) -> RoomAffiliation {
    RoomAffiliation {
        jid: jid.into(),
        affiliation: affiliation.into(),
        nick: nick.map(str::to_owned),
        ..RoomAffiliation::default()
    }
}

async fn find(s: &Arc<dyn Storage>, name: &str, now: Timestamp) -> Option<RoomFound> {
    s.room_find(SERVICE, name, now).await.expect("reads")
}

async fn load_room(
    s: &Arc<dyn Storage>,
    name: &str,
) -> (RoomRecord, Vec<RoomAffiliation>, Vec<RoomOccupant>) {
    match find(s, name, NOW).await {
        Some(RoomFound::Room(room, affiliations, occupants)) => (room, affiliations, occupants),
        other => panic!("{other:?}"),
    }
}

pub async fn room_life(bench: &mut Bench) {
    let s = &bench.storage;
    assert_eq!(find(s, "coven", NOW).await, None);
    let coven = create_room(s, "coven", "alice@example.org").await;
    // Rooms get their ids from a range above those of accounts.
    assert!(coven.0 >= 1 << 40, "{coven}");
    let plain = settings("{}");
    let duplicate = s.room_create(SERVICE, "coven", &plain, "b@example.org", 9, NOW, &[]);
    assert!(matches!(duplicate.await, Err(Error::Conflict(_))));
    // It owns an archive as accounts do.
    let rows = vec![row(coven, 0, "alice@example.org", ARCHIVED, at_second(0))];
    let assigned = s
        .archive_commit(commit_of("double toil", rows))
        .await
        .unwrap();
    assert_eq!(assigned, positions(&[1]));
    bench.reopen().await;
    let s = &bench.storage;
    let (room, affiliations, occupants) = load_room(s, "coven").await;
    assert_eq!((room.id, room.settings), (coven, settings("{}")));
    assert_eq!(
        affiliations,
        [affiliated("alice@example.org", "owner", None)]
    );
    assert_eq!(occupants, []);
    let gone = RoomGone {
        until: at_second(60),
        address: Some("heath@conference.example.org".into()),
        reason: Some("Macbeth doth come".into()),
        owner: Some("alice@example.org".into()),
    };
    assert_eq!(s.room_get(coven).await.unwrap().unwrap().name, "coven");
    assert!(
        s.room_destroy(coven, Some(&gone), &[], Cause::Request)
            .await
            .unwrap()
    );
    assert_eq!(s.room_get(coven).await.unwrap(), None);
    assert!(
        !s.room_destroy(coven, None, &[], Cause::Request)
            .await
            .unwrap()
    );
    let held = find(s, "coven", at_second(59)).await;
    assert_eq!(held, Some(RoomFound::Gone(gone)));
    assert_eq!(find(s, "coven", at_second(60)).await, None);
    while s.sweep(Timestamp(0)).await.unwrap() > 0 {}
    let counts = s.counts(&|_, _| {}).await.unwrap();
    let archive = counts.iter().find(|count| count.table == "archive");
    assert_eq!(archive.unwrap().rows, 0);
    // A new room with the same name does not inherit the archive.
    let other = create_room(s, "coven", "bob@example.org").await;
    assert!(other > coven);
    let page = PageRequest {
        direction: Direction::Forward,
        anchor: None,
        limit: 9,
        bytes_max: u64::MAX,
        count_max: 0,
    };
    let all = ArchiveFilter::default();
    let found = s.archive_query(other, &all, &page).await.unwrap();
    assert_eq!(found.rows, []);

    a_lost_room_is_reserved_for_its_owner(s, other).await;
    a_private_past_survives_a_change_by_0_6(s).await;
}

async fn a_private_past_survives_a_change_by_0_6(s: &Arc<dyn Storage>) {
    const PLAIN: &str = r#"{"name":"ü"}"#;
    const OPENED: &str = r#"{"name":"ü","past":{"private_up_to":7,"unlogged_up_to":null}}"#;
    const LOGGED: &str = r#"{"name":"ü","past":{"private_up_to":null,"unlogged_up_to":9}}"#;
    const TRIMMED: &str = r#"{"name":"ü","past":{"private_up_to":null,"archived_up_to":3}}"#;

    let heath = create_room(s, "heath", "alice@example.org").await;
    for (before, expected) in [(OPENED, OPENED), (LOGGED, LOGGED), (TRIMMED, PLAIN)] {
        for config in [settings(before), settings(PLAIN)] {
            let changed = s.room_change(heath, Some(&config), &[], &[]);
            changed.await.unwrap();
        }
        let (room, ..) = load_room(s, "heath").await;
        assert_eq!(room.settings, settings(expected));
    }
}

async fn a_lost_room_is_reserved_for_its_owner(s: &Arc<dyn Storage>, coven: AccountId) {
    s.meta_set("stanza_id_key", b"secret").await.unwrap();
    let persistent = RoomSettings {
        persistent: true,
        ..settings("{}")
    };
    let changed = s.room_change(coven, Some(&persistent), &[], &[]);
    changed.await.unwrap();
    let mut times = s.revocation_times(None).await.unwrap().into_iter();
    let (subject, at) = times.find(|one| one.0.starts_with("address ")).unwrap();
    let access = s.revocation_access(&subject).await.unwrap().unwrap();
    let lost = Revocation {
        subject,
        at,
        access,
    };
    assert_eq!(s.revocation_effects(&lost).await.unwrap(), []);

    let destroyed = s.room_destroy(coven, None, &[], Cause::Request);
    assert!(destroyed.await.unwrap());
    s.revocation_apply(&lost, Cause::Consequence).await.unwrap();
    let Some(RoomFound::Gone(gone)) = find(s, "coven", at).await else {
        panic!("the name is free");
    };
    assert_eq!(gone.owner.as_deref(), Some("bob@example.org"));
}

/// One batch of a sweep cannot finish 40 rooms. Half of them have no archive, and must not make the sweep report that nothing is
/// left.
pub async fn a_sweep_reaches_every_destroyed_room(bench: &mut Bench) {
    let s = &bench.storage;
    for number in 0..40 {
        let room = create_room(s, &format!("room{number}"), "alice@example.org").await;
        if number % 2 == 1 {
            let rows = vec![row(room, 0, "alice@example.org", ARCHIVED, at_second(0))];
            s.archive_commit(commit_of("minutes", rows)).await.unwrap();
        }
        let gone = RoomGone {
            until: at_second(number),
            address: None,
            reason: None,
            owner: Some("alice@example.org".into()),
        };
        s.room_destroy(room, Some(&gone), &[], Cause::Request)
            .await
            .unwrap();
    }
    while s.sweep(at_second(39)).await.unwrap() > 0 {}
    let counts = s.counts(&|_, _| {}).await.unwrap();
    let rows = |table: &str| counts.iter().find(|one| one.table == table).unwrap().rows;
    // `removed_account` also lists the rooms whose archives have yet to be deleted. Only the reservation of room39 remains in
    // `room_gone`, because it did not end before the time of the sweep.
    let left = ["archive", "message", "removed_account", "room_gone"].map(rows);
    assert_eq!(left, [0, 0, 0, 1]);
    // The owner who destroyed a room is stored separately in the table `meta`, and must be deleted with the reservation.
    for (name, is_kept) in [("room38", false), ("room39", true)] {
        let key = format!("room_destroyed_by/{name}@{SERVICE}");
        assert_eq!(s.meta_get(&key).await.unwrap().is_some(), is_kept);
    }
}

/// The spam limits record which strangers an account has written to, here the occupant of a room. A sweep deletes such a record
/// once it is more than six days older than the time that the sweep is given.
pub async fn a_sweep_forgets_occupants_who_were_strangers(bench: &mut Bench) {
    let s = &bench.storage;
    let eve = super::account(s, "eve").await;
    let attempt = super::account_status::stranger_attempt(eve, "hall@rooms.example.org/Anna");
    s.stranger_approach(&attempt).await.unwrap();
    for (seconds, left) in [(6 * 86_400, 1), (6 * 86_400 + 1, 0)] {
        while s.sweep(at_second(seconds)).await.unwrap() > 0 {}
        assert_eq!(s.stranger_list(eve, "", 9).await.unwrap().len(), left);
    }
}

fn occupant(jid: &str) -> RoomOccupant {
    RoomOccupant {
        jid: jid.into(),
        nick: "secondwitch".into(),
        role: "visitor".into(),
        presence: Bytes::from_static(b"<presence/>"),
        sent_up_to: Position(7),
        knows_occupants: true,
        arrival: 5,
        known_below: i64::MAX,
    }
}

pub async fn room_changes_are_stored(bench: &mut Bench) {
    let s = &bench.storage;
    let coven = create_room(s, "coven", "alice@example.org").await;
    let new = RoomSettings {
        subject: Bytes::from_static(b"<message/>"),
        public: false,
        persistent: true,
        ..settings("{\"name\":\"A Dark Cave\"}")
    };
    let changes = [
        affiliated("bob@example.org", "member", Some("secondwitch")),
        affiliated("elsewhere.example", "outcast", None),
        affiliated("alice@example.org", "none", None),
    ];
    s.room_change(coven, Some(&new), &changes, &[])
        .await
        .unwrap();
    let (room, affiliations, _) = load_room(s, "coven").await;
    assert_eq!(room.settings, new);
    assert_eq!(affiliations, changes[..2]);
    let admin = affiliated("bob@example.org", "admin", None);
    let changed = s.room_change(coven, None, std::slice::from_ref(&admin), &[]);
    changed.await.unwrap();
    assert_eq!(load_room(s, "coven").await.1[0], admin);
    // A user with a hat, which is a custom title in a room (XEP-0317), is stored even without an affiliation.
    let with_hat = RoomAffiliation {
        hats: "scribe".into(),
        ..affiliated("bob@example.org", "none", None)
    };
    let changed = s.room_change(coven, None, std::slice::from_ref(&with_hat), &[]);
    changed.await.unwrap();
    assert_eq!(load_room(s, "coven").await.1[0], with_hat);
    s.room_vcard_set(coven, Some("<vCard/>"), &new)
        .await
        .unwrap();
    let vcard = s.room_vcard(coven).await.unwrap();
    assert_eq!(vcard.as_deref(), Some("<vCard/>"));
    let inside = ["alice@example.org/a", "bob@example.org/b"].map(occupant);
    s.room_occupants_set(coven, &inside).await.unwrap();
    assert_eq!(load_room(s, "coven").await.2, inside);
    s.room_occupants_set(coven, &inside[1..]).await.unwrap();
    assert_eq!(load_room(s, "coven").await.2, inside[1..]);
    let renamed = [RoomOccupant {
        nick: "thirdwitch".into(),
        role: "participant".into(),
        presence: Bytes::new(),
        sent_up_to: Position(8),
        knows_occupants: false,
        ..occupant("bob@example.org/b")
    }];
    s.room_occupants_set(coven, &renamed).await.unwrap();
    assert_eq!(load_room(s, "coven").await.2, renamed);
    s.room_occupants_set(coven, &[]).await.unwrap();
    assert!(load_room(s, "coven").await.2.is_empty());
    s.room_occupants_set(coven, &inside).await.unwrap();
    assert!(
        s.room_destroy(coven, None, &[], Cause::Request)
            .await
            .unwrap()
    );
    let after_destroy = s.room_change(coven, Some(&new), &changes, &[]).await;
    assert!(matches!(after_destroy, Err(Error::Conflict(_))));
    let after_destroy = s.room_vcard_set(coven, None, &new).await;
    assert!(matches!(after_destroy, Err(Error::Conflict(_))));
    // Saving the occupants of a destroyed room succeeds, but stores nothing.
    s.room_occupants_set(coven, &inside).await.unwrap();
    let counts = s.counts(&|_, _| {}).await.unwrap();
    let left = counts
        .iter()
        .filter(|count| count.table.starts_with("room"));
    assert_eq!(left.map(|count| count.rows).sum::<u64>(), 0);
}

pub async fn a_room_is_loaded_with_its_last_position(bench: &mut Bench) {
    let s = &bench.storage;
    let id = create_room(s, "one", "alice@example.org").await;
    let inside = [
        occupant("alice@example.org/1"),
        occupant("bob@example.org/1"),
    ];
    s.room_occupants_set(id, &inside).await.unwrap();

    for last in 0..3 {
        let loaded = s.room_load(SERVICE, "one", NOW).await.unwrap();
        let Some((RoomFound::Room(room, affiliations, occupants), position)) = loaded else {
            panic!("{loaded:?}");
        };
        assert_eq!(
            (room.id, affiliations.len(), position),
            (id, 1, Position(last))
        );
        assert_eq!(occupants, inside);

        let rows = vec![row(id, 0, "bob@example.org", SENT, at_second(1))];
        s.archive_commit(commit_of("m", rows)).await.unwrap();
    }
    assert!(s.room_load(SERVICE, "two", NOW).await.unwrap().is_none());
}

pub async fn single_occupants_are_changed(bench: &mut Bench) {
    let s = &bench.storage;
    let coven = create_room(s, "coven", "alice@example.org").await;
    let [alice, bob, carol] = ["alice@x/a", "bob@x/b", "carol@x/c"].map(occupant);
    let inside = [alice.clone(), bob.clone()];
    s.room_occupants_set(coven, &inside).await.unwrap();

    let renamed = RoomOccupant {
        nick: "thirdwitch".into(),
        ..bob
    };
    let changed = [renamed, carol];
    s.room_occupants_change(coven, &changed, &[]).await.unwrap();
    let all = [&inside[..1], &changed].concat();
    assert_eq!(load_room(s, "coven").await.2, all);

    let removed = [alice.jid, "nobody@x/n".into()];
    s.room_occupants_change(coven, &[], &removed).await.unwrap();
    assert_eq!(load_room(s, "coven").await.2, changed);
}

pub async fn concurrent_changes_of_occupants_stay_in_their_rooms(bench: &mut Bench) {
    let s = &bench.storage;
    let inside = ["alice@x/a", "bob@x/b"].map(occupant);
    let mut rooms = Vec::new();
    for number in 0..70 {
        let room = create_room(s, &format!("r{number}"), "alice@example.org").await;
        s.room_occupants_set(room, &inside).await.unwrap();
        rooms.push((number, room));
    }
    // A room that is gone is skipped. PostgreSQL refuses a NUL, which must fail only that room's change.
    let (_, destroyed) = rooms.remove(0);
    s.room_destroy(destroyed, None, &[], Cause::Request)
        .await
        .unwrap();
    let (_, refused) = rooms.remove(0);

    let joiner = [occupant("carol@x/c")];
    let changes = rooms.iter().map(async |(number, room)| {
        let leaver = [inside[number % 2].jid.clone()];
        s.room_occupants_change(*room, &joiner, &leaver).await
    });
    let invalid = [occupant("nul\0@x/n")];
    let (_, skipped, outcomes) = tokio::join!(
        s.room_occupants_change(refused, &invalid, &[]),
        s.room_occupants_change(destroyed, &joiner, &[]),
        futures_util::future::try_join_all(changes),
    );
    skipped.unwrap();
    outcomes.unwrap();

    for (number, _) in rooms {
        let expected = [inside[1 - number % 2].clone(), joiner[0].clone()];
        assert_eq!(load_room(s, &format!("r{number}")).await.2, expected);
    }
}

pub async fn the_last_affiliation_of_a_change_wins(bench: &mut Bench) {
    let s = &bench.storage;
    let coven = create_room(s, "coven", "alice@example.org").await;
    let repeated = [
        affiliated("alice@example.org", "none", None),
        affiliated("alice@example.org", "admin", None),
        affiliated("bob@example.org", "member", None),
        affiliated("bob@example.org", "none", None),
    ];
    s.room_change(coven, None, &repeated, &[]).await.unwrap();
    assert_eq!(load_room(s, "coven").await.1, repeated[1..2]);
}

/// An account's *memberships* are the rooms in which it is an owner, admin, member or MUC/Sub subscriber. Bob subscribes to room
/// `c`, is banned from `b`, and is a member of `a`.
pub async fn the_rooms_of_an_account(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = ("alice@example.org", "bob@example.org");
    // The positions and `nodes`, a bit mask of the subscribed kinds of event, only have to be read back unchanged.
    let subscriber = RoomAffiliation {
        since: Position(1),
        subscription: Some(RoomSubscription {
            nodes: 3,
            after: Position(2),
        }),
        ..affiliated(bob, "none", Some("Bob"))
    };
    let (settings, mut ids) = (settings("{}"), Vec::new());
    for (name, entry) in [
        ("c", subscriber.clone()),
        ("b", affiliated(bob, "outcast", None)),
        ("a", affiliated(bob, "member", None)),
    ] {
        ids.push(
            s.room_create_with(SERVICE, name, &settings, alice, &[entry], NOW, &[])
                .await
                .unwrap(),
        );
    }
    let room = ids[0];
    let rows = vec![row(room, 0, alice, ARCHIVED, NOW); 3];
    let stored = s.archive_commit(commit_of("hello", rows)).await.unwrap();
    // `delivered` is the position up to which a subscriber has received the room's messages. Bob's must stay at the second
    // message: it never goes back, Alice has her own, and storing his entry again does not reset it.
    for (jid, position) in [(bob, stored[1]), (bob, stored[0]), (alice, stored[2])] {
        s.room_delivered(jid, &[(room, position)]).await.unwrap();
    }
    s.room_change(room, None, std::slice::from_ref(&subscriber), &[])
        .await
        .unwrap();
    let all = s
        .room_memberships(bob, MembershipFilter::All, "", 9)
        .await
        .unwrap();
    assert!(all.iter().map(|one| one.room.id).eq([ids[2], room]));
    assert_eq!(all[1].entry, subscriber);
    assert_eq!((all[1].delivered, all[1].last), (stored[1], stored[2]));
    let found = s.room_affiliation_of(SERVICE, "c", bob).await;
    assert_eq!(found.unwrap(), Some(subscriber));
    for (name, expected) in [("a", None), ("c", all.get(1))] {
        let found = s.room_subscription(SERVICE, name, bob).await;
        assert_eq!(found.unwrap().as_ref(), expected);
    }
    // Both the filter for subscriptions and the page after room `a` leave only room `c`.
    for (filter, after) in [
        (MembershipFilter::Subscribed, ""),
        (MembershipFilter::All, all[0].jid.as_str()),
    ] {
        let page = s.room_memberships(bob, filter, after, 1).await;
        assert_eq!(page.unwrap(), all[1..]);
    }
    // A replay of the newest `count` messages starts after the returned position.
    for (count, start) in [(0, stored[2]), (2, stored[0]), (3, Position(0))] {
        let found = s.room_replay_start(room, Position(0), count).await;
        assert_eq!(found.unwrap(), start);
    }
}

pub async fn lists_of_rooms(bench: &mut Bench) {
    let s = &bench.storage;
    for name in ["b", "a", "d"] {
        create_room(s, name, "alice@example.org").await;
    }
    let hidden = RoomSettings {
        public: false,
        persistent: true,
        ..settings("{}")
    };
    let created = s.room_create(SERVICE, "c", &hidden, "alice@example.org", 99, NOW, &[]);
    created.await.unwrap();
    let names = async |listed, after: Option<&str>, limit| {
        let rooms = s.room_list(SERVICE, listed, after, limit).await.unwrap();
        rooms.into_iter().map(|room| room.name).collect::<String>()
    };
    assert_eq!(names(RoomsListed::All, None, 9).await, "abcd");
    assert_eq!(names(RoomsListed::Public, Some("a"), 9).await, "bd");
    assert_eq!(names(RoomsListed::Temporary, None, 2).await, "ab");
    let elsewhere = s.room_list("conference.example.com", RoomsListed::All, None, 9);
    assert_eq!(elsewhere.await.unwrap(), []);

    let member = [affiliated("bob@example.org", "member", None)];
    for (name, config, members) in [
        ("e", "one two", &member[..]),
        ("f", "one", &member[..]),
        ("g", "one two", &[]),
    ] {
        let room = create_room(s, name, "alice@example.org").await;
        let config = settings(config);
        let changed = s.room_change(room, Some(&config), members, &[]);
        changed.await.unwrap();
    }
    let with_members = s.room_list_with_members(SERVICE, b"one", b"two", 9);
    assert_eq!(with_members.await.unwrap(), ["e"]);
}

/// The limit on rooms applies to each owner, and removing an account removes its affiliations but not its rooms.
pub async fn accounts_and_rooms(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    create_room(s, "a", "alice@example.org").await;
    let create_second = |owner, max| {
        let settings = settings("{}");
        async move {
            s.room_create(SERVICE, "b", &settings, owner, max, NOW, &[])
                .await
        }
    };
    let refused = create_second("alice@example.org", 1).await;
    assert!(matches!(refused, Err(Error::Full(_))), "{refused:?}");
    create_second("bob@example.org", 1).await.unwrap();
    assert!(s.account_remove(alice, &[], Cause::Request).await.unwrap());
    assert_eq!(load_room(s, "a").await.1, []);
    assert_eq!(load_room(s, "b").await.1.len(), 1);
}

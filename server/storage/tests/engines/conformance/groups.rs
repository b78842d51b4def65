//! Shared groups and the user search on either engine.
//!
//! The members of a shared group are automatically each other's contacts. Writing a group does not update its members' rooms. It
//! only raises a counter, `changed`, for each affected account. The server applies the changes later, and records with
//! `group_progress_put` up to which value of the counter it has done so. Until it has caught up, the account is due.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{
    Cause, ContactPolicy, Error, InvitationLimit, InvitationTerms, RosterChange, RosterItem,
    SearchEntry, SharedContact, SharedGroup, StatusUpdate,
};

use super::*;

const HOST: &str = "example.org";

/// Creates or replaces a group, and returns it as `group_list` should. The storage ignores `pending` on writing; on reading it is
/// the number of due members. The directory entry and the room are arbitrary values.
pub async fn put(s: &Arc<dyn Storage>, name: &str, members: &[&str]) -> SharedGroup {
    let group = SharedGroup {
        name: name.into(),
        from_directory: true,
        entry_id: Some("entry".into()),
        room: Some(("room@conference.example.org".into(), AccountId(7))),
        members: members.iter().map(ToString::to_string).collect(),
        pending: members.len() as u32,
        ..SharedGroup::default()
    };
    s.group_put(HOST, name, Some(&group)).await.unwrap();
    group
}

/// An entry for the user search. Terms are looked for in `words`, and a result shows `card`.
pub fn entry(words: &str) -> SearchEntry {
    SearchEntry {
        card: vec!["Näme".into()],
        words: words.into(),
    }
}

/// `group_progress_put` also stores JSON about the account's rooms, as it is given. `group_list` starts at
/// the given name, and `group_due` after the given account id.
pub async fn members_stay_due_until_the_last_change_is_applied(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let (first, empty) = (put(s, "A", &["alice", "bob"]).await, put(s, "B", &[]).await);
    assert_eq!(
        s.group_list(HOST, "", 9).await.unwrap(),
        [first.clone(), empty.clone()]
    );
    assert_eq!(s.group_list(HOST, "B", 1).await.unwrap(), [empty]);
    assert_eq!(s.group_memberships(bob).await.unwrap()[0].name, first.name);
    // alice is removed from the group while the first change is being applied to her, so she stays due. "nobody" has no account,
    // and is left out.
    let read = s.group_progress(alice).await.unwrap().unwrap();
    put(s, "A", &["bob", "nobody"]).await;
    s.group_progress_put(alice, read.changed, "[1]")
        .await
        .unwrap();
    let due = s.group_due(AccountId(0), 1).await.unwrap();
    assert_eq!(due, [(alice, "alice@example.org".to_owned())]);
    // Once the second change is applied too, the first due account is bob.
    let read = s.group_progress(alice).await.unwrap().unwrap();
    assert_eq!(read.rooms, "[1]");
    s.group_progress_put(alice, read.changed, "[]")
        .await
        .unwrap();
    assert_eq!(s.group_due(AccountId(0), 1).await.unwrap()[0].0, bob);
    // A group is reported when a member's account is removed. A new account with the same name is not a member.
    assert!(s.groups_with_removed(9).await.unwrap().is_empty());
    s.account_remove(bob, &[], Cause::Request).await.unwrap();
    let removed = s.groups_with_removed(9).await.unwrap();
    assert_eq!(removed, [(HOST.to_owned(), "A".to_owned())]);
    account(s, "bob").await;
    assert!(
        s.group_list(HOST, "A", 1).await.unwrap()[0]
            .members
            .is_empty()
    );
}

/// `roster_write` takes the version that the roster must have, the items to put and the JIDs to remove. It gives them consecutive
/// versions in that order, and returns the first.
pub async fn a_batch_gives_each_roster_change_its_version(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    // This records what shared groups have changed in a roster item. Here it only has to be read back unchanged.
    let shared = SharedContact {
        groups: vec!["A".into()],
        own_groups: Vec::new(),
        before: Some((true, false)),
    };
    let item = |jid: &str, version| RosterItem {
        jid: jid.into(),
        shared: Some(shared.clone()),
        version,
        ..RosterItem::default()
    };
    let first = s
        .roster_write(alice, 0, &[item("a@x", 0), item("b@x", 0)], &[])
        .await
        .unwrap();
    let stored = s.roster_items(alice).await.unwrap();
    assert_eq!(stored.items, [item("a@x", first), item("b@x", first + 1)]);
    let (put, remove) = ([item("c@x", 0)], ["a@x".to_owned()]);
    let stale = s.roster_write(alice, first, &put, &remove).await;
    assert!(matches!(stale, Err(Error::Conflict(_))));
    let next = s
        .roster_write(alice, stored.version, &put, &remove)
        .await
        .unwrap();
    let removed = RosterChange::Removed {
        jid: "a@x".into(),
        version: next + 1,
    };
    let changes = s.roster_changes(alice, stored.version).await.unwrap();
    assert_eq!(
        changes.unwrap(),
        [RosterChange::Set(item("c@x", next)), removed]
    );
    assert_eq!(s.roster_items(alice).await.unwrap().version, next + 1);
}

/// alice finds bob, who shares a group with her, and carol, who has agreed to be listed. A search matches substrings, so the
/// spaces and digits in the words have no special meaning here.
pub async fn a_search_finds_the_listed_and_fellow_members(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for (name, is_listed) in [("bob", None), ("carol", Some(true)), ("dora", Some(false))] {
        let id = account(s, name).await;
        // The last argument is whether the user agrees to be listed. `None` keeps that setting, which is false at first.
        s.search_put(id, &entry(""), is_listed).await.unwrap();
        s.search_put(id, &entry(&format!(" 0{name} 1ö")), None)
            .await
            .unwrap();
        assert_eq!(
            s.search_is_listed(id).await.unwrap(),
            Some(is_listed == Some(true))
        );
    }
    put(s, "A", &["alice", "bob"]).await;
    put(s, "B", &["bob", "dora"]).await;
    // Each case has the terms that must all match, separated by commas, a limit, and the accounts found. dora is never found,
    // because she shares a group only with bob. `%` must not act as a wildcard.
    for (terms, limit, names) in [
        ("", 9, "bob carol"),
        (" 1ö", 1, "bob"),
        (" 1ö, 0car", 9, "carol"),
        (" 0%", 9, ""),
    ] {
        let terms: Vec<String> = terms.split_terminator(',').map(str::to_owned).collect();
        let found = s.search_find(alice, &terms, false, limit).await.unwrap();
        assert_eq!(
            Vec::from_iter(found.into_iter().map(|(name, _)| name)).join(" "),
            names
        );
    }
}

/// `group_edit` creates a group, or writes only the differences between an old and a new version of it. The references to the
/// renamed group are in an invitation, and in the `shown_to` of another group, which lists the groups that see it.
pub async fn an_edit_keeps_invited_members_and_a_rename_keeps_references(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let before = put(s, "5a", &["alice"]).await;
    let teachers = SharedGroup {
        name: "Teachers".into(),
        shown_to: vec!["5a".into()],
        everybody: true,
        ..SharedGroup::default()
    };
    s.group_edit(HOST, None, &teachers).await.unwrap();
    // This invitation can be used twice, and its new accounts join 5a. Only one without an inviter can have extra uses.
    let mut link = invitations::invitation("link", alice);
    link.inviter = None;
    link.terms = InvitationTerms {
        groups: vec!["5a".into()],
        extra_uses: 1,
        note: Some("note".into()),
        room: Some(eider_storage::AccountId(77)),
    };
    s.invitation_add(&link, InvitationLimit::NONE)
        .await
        .unwrap();
    assert_eq!(s.invitation_get("link").await.unwrap(), Some(link));
    assert!(invitations::register(s, "link", "bob").await.unwrap());
    // The edit renames the group and removes alice. bob stays, because he joined after `before` was read.
    let after = SharedGroup {
        name: "6a".into(),
        members: Vec::new(),
        ..before.clone()
    };
    s.group_edit(HOST, Some(&before), &after).await.unwrap();
    // carol joins the group under its new name, and uses the invitation up. She and bob are due.
    assert!(invitations::register(s, "link", "carol").await.unwrap());
    assert!(!invitations::register(s, "link", "dora").await.unwrap());
    let all = s.group_list(HOST, "", 9).await.unwrap();
    assert_eq!(all[0].members, ["bob", "carol"]);
    assert_eq!((&all[0].room, all[0].pending), (&before.room, 2));
    assert!(all[1].everybody && all[1].shown_to == ["6a"]);
    // `group_people` returns the members of groups, and the host's first accounts up to the given number, which adds alice.
    assert_eq!(s.group_people(HOST, 0).await.unwrap().len(), 2);
    assert_eq!(s.group_people(HOST, 9).await.unwrap().len(), 3);
    // Removing 6a also removes the reference to it in Teachers, which is now the first group.
    s.group_put(HOST, "6a", None).await.unwrap();
    assert!(
        s.group_list(HOST, "", 9).await.unwrap()[0]
            .shown_to
            .is_empty()
    );
}

/// The contact policy in effect, and whether it is inherited from a group or the host.
async fn policy(s: &Arc<dyn Storage>, id: AccountId) -> (ContactPolicy, bool) {
    let status = s.account_by_id(id).await.unwrap().unwrap().status;
    (status.contact_policy, status.inherits_policy)
}

/// A contact policy limits whom an account may talk to: `Host` to its own host, and `Server` to all hosts of this server.
/// `Exempt` allows everyone despite a default, whereas `Everyone` means that no policy is set. An account's own policy comes
/// first, then the strictest of its groups, and then that of its host.
pub async fn the_strictest_default_policy_applies(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    s.host_policy_put(HOST, &ContactPolicy::Server)
        .await
        .unwrap();
    assert_eq!(s.group_hosts().await.unwrap(), [HOST]);
    assert_eq!(policy(s, alice).await, (ContactPolicy::Server, true));
    for (name, talks_to) in [("A", ContactPolicy::Exempt), ("B", ContactPolicy::Host)] {
        let mut group = put(s, name, &["alice"]).await;
        group.talks_to = Some(talks_to.clone());
        s.group_put(HOST, name, Some(&group)).await.unwrap();
        assert_eq!(policy(s, alice).await, (talks_to, true));
    }
    let own = StatusUpdate::ContactPolicy(ContactPolicy::Exempt);
    s.account_update(alice, &own, &[]).await.unwrap();
    assert_eq!(policy(s, alice).await, (ContactPolicy::Exempt, false));
    assert_eq!(s.default_policy(alice).await.unwrap(), ContactPolicy::Host);
    let unset = StatusUpdate::ContactPolicy(ContactPolicy::Everyone);
    s.account_update(alice, &unset, &[]).await.unwrap();
    assert_eq!(policy(s, alice).await, (ContactPolicy::Host, true));
}

pub async fn imported_grants_are_found_and_replaced(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    let (imported, bound) = (r#"[{"room_id":5},{"room_id":0}]"#, r#"[{"room_id":5}]"#);
    s.group_progress_set_rooms(alice, imported).await.unwrap();
    s.group_progress_set_rooms(bob, bound).await.unwrap();
    let found =
        async |host: &str, after: AccountId| s.group_imported_grants(host, after, 9).await.unwrap();
    let start = AccountId(0);
    assert_eq!(found(HOST, start).await, [(alice, imported.to_owned())]);
    assert!(found(HOST, alice).await.is_empty());
    assert!(found("other.example", start).await.is_empty());

    let before = s.group_progress(alice).await.unwrap().unwrap();
    for (old, rooms, changes) in [("[]", imported, 0), (imported, bound, 1)] {
        let replaced = s.group_progress_replace_rooms(alice, old, bound);
        replaced.await.unwrap();
        let after = s.group_progress(alice).await.unwrap().unwrap();
        assert_eq!(after.rooms, rooms);
        assert_eq!(after.changed, before.changed + changes);
    }
}

pub async fn a_channel_finds_the_accounts_that_it_lacks(bench: &mut Bench) {
    let s = &bench.storage;
    let (alice, bob) = (account(s, "alice").await, account(s, "bob").await);
    account(s, "carol").await;
    super::rooms::create_room(s, "plain", "alice@example.org").await;
    let room = super::rooms::create_room(s, "news", "alice@example.org").await;
    let mut settings = s.room_get(room).await.unwrap().unwrap().settings;
    settings.config = r#"{"includes_everybody":true}"#.into();
    settings.persistent = true;
    let ban = eider_storage::RoomAffiliation {
        jid: "carol@example.org".into(),
        affiliation: "outcast".into(),
        ..Default::default()
    };
    s.room_change(room, Some(&settings), &[ban], &[])
        .await
        .unwrap();
    let channels = s.channel_list().await.unwrap();
    assert_eq!(Vec::from_iter(channels.iter().map(|one| one.0)), [room]);

    let newcomers = async |after: &str| {
        let found = s.channel_newcomers(HOST, room, after, 9).await.unwrap();
        Vec::from_iter(
            found
                .iter()
                .map(|one| format!("{} {}", one.localpart, one.affiliation)),
        )
    };
    assert_eq!(newcomers("").await, ["alice owner", "bob none"]);
    assert_eq!(newcomers("alice").await, ["bob none"]);

    // Only a grant of this channel that has admitted its account counts, in any order of its keys.
    let id = room.0;
    let other = format!(r#"{{"is_admitted":true,"channel":{}}}"#, id + 1);
    let admitted = format!(r#"{{"channel":{id},"name":"News","is_admitted":true}}"#);
    let grants = [
        (
            alice,
            format!(r#"[{{"channel":{id}}},{{"is_admitted":true}}]"#),
        ),
        (bob, format!("[{other},{admitted}]")),
    ];
    s.group_progress_set_all(&grants).await.unwrap();
    assert_eq!(newcomers("").await, ["alice owner"]);
    assert_eq!(s.channel_grants(alice, 9).await.unwrap(), grants[1..]);
    s.group_progress_set_rooms(bob, "[{}]").await.unwrap();
    assert!(s.channel_grants(alice, 9).await.unwrap().is_empty());

    // Each removal leaves a later time, although no row remains.
    let mut before = 0;
    for _ in 0..2 {
        for affiliation in ["member", "none"] {
            let row = eider_storage::RoomAffiliation {
                jid: "bob@example.org".into(),
                affiliation: affiliation.into(),
                ..Default::default()
            };
            s.room_change(room, None, &[row], &[]).await.unwrap();
        }
        let accounts = [alice, bob];
        let times = s.revocation_member_times(room, &accounts).await.unwrap();
        assert!(times[&alice] == 0 && times[&bob] > before, "{times:?}");
        before = times[&bob];
    }
}

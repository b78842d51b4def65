//! Invitations on either engine.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{
    ApiToken, Cause, ContactPolicy, Creator, Error, Expect, InvitationKind, InvitationLimit,
    InvitationRecord, InvitationTerms, KnownLinks, PendingContact, RosterItem, StatusUpdate,
};

use super::*;

const HOST: &str = "example.org";
const ALICE: &str = "alice@example.org";

/// A contact invitation of alice, created at `NOW` and valid for a minute.
pub fn invitation(id: &str, alice: AccountId) -> InvitationRecord {
    InvitationRecord {
        terms: Default::default(),
        creator: None,
        id: id.into(),
        kind: InvitationKind::Contact,
        host: HOST.into(),
        localpart: None,
        account: Some(alice),
        inviter: Some(ALICE.into()),
        created_at: NOW,
        expires_at: at_second(60),
    }
}

pub fn reset(id: &str, alice: AccountId) -> InvitationRecord {
    InvitationRecord {
        kind: InvitationKind::Reset,
        localpart: Some("alice".into()),
        inviter: None,
        ..invitation(id, alice)
    }
}

/// A limit that counts no expired link.
fn limit(places: u32) -> InvitationLimit {
    InvitationLimit {
        places,
        ..InvitationLimit::NONE
    }
}

fn for_several(id: &str, alice: AccountId, people: u32) -> InvitationRecord {
    InvitationRecord {
        terms: InvitationTerms {
            extra_uses: people - 1,
            ..InvitationTerms::default()
        },
        ..invitation(id, alice)
    }
}

pub async fn add(s: &Arc<dyn Storage>, new: &InvitationRecord) {
    assert!(s.invitation_add(new, InvitationLimit::NONE).await.unwrap());
}

pub async fn register(s: &Arc<dyn Storage>, id: &str, name: &str) -> Result<bool, Error> {
    s.invitation_register(id, (HOST, name), &keys(7), NOW, None, &[])
        .await
}

pub async fn an_invitation_creates_one_account(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let new = invitation("i", alice);
    add(s, &new).await;
    assert!(matches!(
        register(s, "i", "alice").await,
        Err(Error::Conflict(_))
    ));
    assert_eq!(s.invitation_get("i").await.unwrap(), Some(new));
    let tasks = (0..8).map(|n| {
        let s = s.clone();
        tokio::spawn(async move {
            let name = format!("guest{n}");
            register(&s, "i", &name).await.unwrap().then_some(name)
        })
    });
    let mut created = Vec::new();
    for task in tasks.collect::<Vec<_>>() {
        created.extend(task.await.unwrap());
    }
    assert_eq!(created.len(), 1);
    assert_eq!(s.account_count(HOST).await.unwrap(), 2);
    let login = s.account_login(HOST, &created[0]).await.unwrap();
    assert_eq!(login.unwrap().credentials, keys(7));
    assert_eq!(s.invitation_get("i").await.unwrap(), None);
    assert!(!s.invitation_revoke("i", None).await.unwrap());

    bench.reopen().await;
    let s = &bench.storage;
    let pending = PendingContact {
        id: "i".into(),
        inviter: ALICE.into(),
        invitee: format!("{}@{HOST}", created[0]),
        has_registered: true,
        room: None,
    };
    assert_eq!(
        s.invitation_sweep(at_second(99), 9, Cause::Request)
            .await
            .unwrap(),
        0
    );
    assert_eq!(
        s.invitation_pending(9).await.unwrap(),
        std::slice::from_ref(&pending)
    );
    s.invitation_finish(&pending).await.unwrap();
    assert_eq!(s.invitation_pending(9).await.unwrap(), []);
    assert!(!register(s, "i", "late").await.unwrap());
    assert_eq!(
        s.invitation_sweep(at_second(60), 9, Cause::Request)
            .await
            .unwrap(),
        0
    );
    assert_eq!(
        s.invitation_sweep(at_second(61), 9, Cause::Request)
            .await
            .unwrap(),
        1
    );
}

pub async fn an_invitation_can_fix_the_name(bench: &mut Bench) {
    let s = &bench.storage;
    let named = InvitationRecord {
        kind: InvitationKind::Account,
        localpart: Some("bob".into()),
        account: None,
        inviter: None,
        ..invitation("i", AccountId(0))
    };
    add(s, &named).await;
    let reserves = async |name, now| s.invitation_reserves(HOST, name, now).await.unwrap();
    assert!(reserves("bob", at_second(59)).await);
    assert!(!reserves("bob", at_second(60)).await && !reserves("eve", NOW).await);
    let list = async |host, now| s.invitation_list(host, None, now, 9).await.unwrap();
    for (id, left) in [("j", 1), ("i", 0)] {
        let page = s.invitation_list(None, Some((named.created_at, id)), NOW, 9);
        assert_eq!(page.await.unwrap().len(), left);
    }
    assert_eq!(list(None, NOW).await, [named]);
    assert_eq!(list(Some("example.net"), NOW).await, []);
    assert_eq!(list(Some(HOST), at_second(60)).await, []);
    assert!(!register(s, "i", "eve").await.unwrap());
    let other_host = ("example.net", "bob");
    let created = s
        .invitation_register("i", other_host, &keys(7), NOW, None, &[])
        .await;
    assert!(!created.unwrap());
    assert!(register(s, "i", "bob").await.unwrap());
    assert!(!reserves("bob", NOW).await);
    assert_eq!(list(None, NOW).await, []);
    assert_eq!(s.invitation_pending(9).await.unwrap(), []);
}

pub async fn invitations_of_an_inviter_are_limited(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    add(s, &reset("reset", alice)).await;
    add(s, &invitation("used", alice)).await;
    assert!(register(s, "used", "bob").await.unwrap());
    let tasks = (0..8).map(|n| {
        let (s, new) = (s.clone(), invitation(&format!("i{n}"), alice));
        tokio::spawn(async move { s.invitation_add(&new, limit(3)).await.unwrap() })
    });
    let mut added = 0;
    for task in tasks.collect::<Vec<_>>() {
        added += u32::from(task.await.unwrap());
    }
    assert_eq!(added, 2);
    let later = InvitationRecord {
        created_at: at_second(60),
        ..invitation("later", alice)
    };
    assert!(s.invitation_add(&later, limit(3)).await.unwrap());
}

pub async fn an_exclusion_covers_the_earlier_links_of_one_room(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let link = |id: &str, room: i64| {
        let mut new = for_several(id, alice, 3);
        new.terms.room = Some(AccountId(room));
        new
    };
    for new in [link("used", 1), link("earlier", 1), link("other", 2)] {
        add(s, &new).await;
    }
    assert!(
        s.invitation_subscribe("used", alice, "b@far")
            .await
            .unwrap()
    );
    let places = s
        .invitation_places_left(alice, limit(99), NOW)
        .await
        .unwrap();

    s.invitation_exclude(AccountId(1), &["b@far"])
        .await
        .unwrap();
    let left = s
        .invitation_places_left(alice, limit(99), NOW)
        .await
        .unwrap();
    assert_eq!(left, places);
    assert_eq!(s.invitation_pending(9).await.unwrap()[0].room, None);
    let earlier = s.invitation_get("earlier").await.unwrap().unwrap();
    assert_eq!(earlier.terms.room, None);
    add(s, &link("later", 1)).await;
    for (id, room) in [
        ("earlier", Some(AccountId(1))),
        ("later", None),
        ("other", None),
    ] {
        assert_eq!(s.invitation_closed_room(id).await.unwrap(), room, "{id}");
    }
    for (id, invitee, is_usable) in [
        ("earlier", "b@far", false),
        ("earlier", "c@far", true),
        ("other", "b@far", true),
        ("later", "b@far", true),
    ] {
        let is_used = s.invitation_subscribe(id, alice, invitee).await.unwrap();
        assert_eq!(is_used, is_usable, "{id} {invitee}");
    }

    // A ban takes the room out of its links, and out of their pending uses.
    s.invitation_exclude(AccountId(1), &[]).await.unwrap();
    for (id, room) in [("later", None), ("other", Some(AccountId(2)))] {
        let found = s.invitation_get(id).await.unwrap().unwrap();
        assert_eq!(found.terms.room, room, "{id}");
    }
    let pending = s.invitation_pending(9).await.unwrap();
    let rooms = Vec::from_iter(pending.iter().filter_map(|one| one.room));
    assert_eq!(rooms, [AccountId(2)]);
}

pub async fn an_exclusion_pauses_the_links_that_an_account_has_used(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let plain = InvitationRecord {
        kind: InvitationKind::Account,
        account: None,
        inviter: None,
        ..for_several("plain", alice, 3)
    };
    let mut unused = for_several("unused", alice, 3);
    unused.terms.room = Some(AccountId(1));
    for link in [plain, unused, for_several("contact", alice, 3)] {
        add(s, &link).await;
    }
    assert!(register(s, "plain", "bob").await.unwrap());
    assert_eq!(s.invitation_pending(9).await.unwrap(), []);
    let jid = "bob@example.org";
    assert!(s.invitation_subscribe("contact", alice, jid).await.unwrap());
    s.invitation_exclude(AccountId(1), &[jid]).await.unwrap();

    let bob = s.account_show(HOST, "bob").await.unwrap().unwrap().id;
    let excluded = s.invitation_exclude_account(bob, KnownLinks::All);
    excluded.await.unwrap();
    for (id, is_paused) in [("plain", true), ("contact", true), ("unused", false)] {
        assert_eq!(s.invitation_is_paused(id).await.unwrap(), is_paused, "{id}");
    }
}

pub async fn each_use_of_a_link_is_pending_by_itself(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    add(s, &for_several("i", alice, 4)).await;
    assert!(s.invitation_subscribe("i", alice, "b@far").await.unwrap());
    assert!(!s.invitation_subscribe("i", alice, "b@far").await.unwrap());
    assert!(matches!(
        register(s, "i", "alice").await,
        Err(Error::Conflict(_))
    ));

    let tasks = (0..8).map(|n| {
        let s = s.clone();
        tokio::spawn(async move { register(&s, "i", &format!("guest{n}")).await.unwrap() })
    });
    let mut created = 0;
    for task in tasks.collect::<Vec<_>>() {
        created += u32::from(task.await.unwrap());
    }
    assert_eq!(created, 3);
    assert_eq!(s.invitation_get("i").await.unwrap(), None);

    let mut pending = s.invitation_pending(9).await.unwrap();
    assert_eq!(pending.len(), 4);
    while let Some(one) = pending.pop() {
        assert_eq!((&*one.id, &*one.inviter), ("i", ALICE));
        assert_eq!(one.has_registered, one.invitee != "b@far");
        s.invitation_finish(&one).await.unwrap();
        assert_eq!(s.invitation_pending(9).await.unwrap(), pending);
    }
}

pub async fn each_person_of_a_link_counts_against_the_limit(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let five = InvitationLimit {
        places: 5,
        used_since: NOW.minus_seconds(1),
    };
    let left = async |limit, now| s.invitation_places_left(alice, limit, now).await.unwrap();
    for (id, people, fits) in [("large", 6, false), ("i", 4, true), ("more", 2, false)] {
        let link = for_several(id, alice, people);
        assert_eq!(s.invitation_add(&link, five).await.unwrap(), fits, "{id}");
    }
    assert!(register(s, "i", "bob").await.unwrap());
    assert_eq!(left(five, NOW).await, 1);
    let own = s.invitation_list_own(alice, NOW, 9).await.unwrap();
    assert_eq!(own, [for_several("i", alice, 3)]);

    // Expiring or revoking gives only the unused places back.
    assert_eq!(left(five, at_second(60)).await, 4);
    assert!(s.invitation_revoke("i", None).await.unwrap());
    assert_eq!(left(five, NOW).await, 4);
    assert_eq!(s.invitation_pending(9).await.unwrap().len(), 1);
    let later = InvitationRecord {
        created_at: at_second(60),
        ..for_several("later", alice, 5)
    };
    assert!(!s.invitation_add(&later, five).await.unwrap());
    assert_eq!(left(limit(5), at_second(60)).await, 5);
}

pub async fn invitations_depend_on_their_account(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    add(s, &invitation("i", alice)).await;
    add(s, &reset("r", alice)).await;
    s.account_set_disabled(alice, true, &[]).await.unwrap();
    assert_eq!(s.invitation_get("i").await.unwrap(), None);
    assert!(!register(s, "i", "bob").await.unwrap());
    assert!(!s.invitation_subscribe("i", alice, "b@far").await.unwrap());
    assert!(!s.invitation_reset("r", alice, &keys(7), &[]).await.unwrap());
    s.account_set_disabled(alice, false, &[]).await.unwrap();
    assert!(s.invitation_get("i").await.unwrap().is_some());
    s.account_remove(alice, &[], Cause::Request).await.unwrap();
    assert_eq!(s.invitation_list(None, None, NOW, 9).await.unwrap(), []);
}

pub async fn a_token_works_once_and_only_for_its_purpose(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for new in [
        invitation("i", alice),
        reset("r", alice),
        reset("old", alice),
    ] {
        add(s, &new).await;
    }
    assert!(!s.invitation_reset("i", alice, &keys(7), &[]).await.unwrap());
    assert!(!s.invitation_subscribe("r", alice, "b@far").await.unwrap());
    assert!(!register(s, "r", "alice").await.unwrap());
    assert!(s.invitation_reset("r", alice, &keys(8), &[]).await.unwrap());
    assert!(!s.invitation_reset("r", alice, &keys(9), &[]).await.unwrap());
    s.invitation_revoke_resets(alice).await.unwrap();
    assert!(
        !s.invitation_reset("old", alice, &keys(9), &[])
            .await
            .unwrap()
    );
    let login = s.account_by_id(alice).await.unwrap();
    assert_eq!(login.unwrap().credentials, keys(8));
    assert!(s.invitation_subscribe("i", alice, "b@far").await.unwrap());
    assert!(!s.invitation_subscribe("i", alice, "c@far").await.unwrap());
    let pending = s.invitation_pending(9).await.unwrap().remove(0);
    assert_eq!(
        (&*pending.invitee, pending.has_registered),
        ("b@far", false)
    );
    add(s, &invitation("revoked", alice)).await;
    let other_host = s.invitation_revoke("revoked", Some("example.net"));
    assert!(!other_host.await.unwrap());
    assert!(s.invitation_revoke("revoked", Some(HOST)).await.unwrap());
    assert!(!register(s, "revoked", "bob").await.unwrap());
}

/// Tries alice's invitations with eve's key, and returns each call with whether it had no effect.
pub async fn calls_of_a_stranger(
    s: &Arc<dyn Storage>,
    alice: AccountId,
    eve: AccountId,
) -> [(&'static str, bool); 7] {
    add(s, &invitation("i", alice)).await;
    add(s, &reset("r", alice)).await;
    let places = s.invitation_places_left(eve, limit(1), NOW).await.unwrap();
    let listed = s.invitation_list_own(eve, NOW, 9).await.unwrap();
    let has_room = s
        .invitation_add(&invitation("eves", eve), limit(1))
        .await
        .unwrap();
    let is_reset = s.invitation_reset("r", eve, &keys(9), &[]).await.unwrap();
    let is_used = s.invitation_subscribe("i", eve, "b@far").await.unwrap();
    s.invitation_revoke_resets(eve).await.unwrap();
    s.invitation_revoke_created_resets(eve).await.unwrap();
    let is_left = s.invitation_get("r").await.unwrap().is_some();
    [
        ("invitation_add", has_room),
        ("invitation_places_left", places == 1),
        ("invitation_list_own", listed.is_empty()),
        ("invitation_reset", !is_reset),
        ("invitation_subscribe", !is_used),
        ("invitation_revoke_resets", is_left),
        ("invitation_revoke_created_resets", is_left),
    ]
}

pub async fn a_link_is_deleted_with_its_creator(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let root = account(s, "root").await;
    let token = ApiToken {
        id: "hash".into(),
        name: "app".into(),
        scopes: vec!["all".into()],
        hosts: Vec::new(),
        created_by: "system user".into(),
        created_at: NOW,
        expires_at: at_second(60),
    };
    s.token_add(&token, 9).await.unwrap();
    for (id, creator) in [
        ("account", Creator::account("root@example.org", root)),
        ("token", Creator::token(&token)),
        ("operator", Creator::named("system user")),
    ] {
        let link = InvitationRecord {
            creator: Some(creator),
            ..invitation(id, alice)
        };
        add(s, &link).await;
        assert_eq!(s.invitation_get(id).await.unwrap(), Some(link));
    }
    add(s, &invitation("adopted", alice)).await;
    for creator in [
        Creator::account("root@example.org", root),
        Creator::token(&token),
    ] {
        assert!(!s.invitation_adopt("unknown", &creator).await.unwrap());
        assert!(s.invitation_adopt("adopted", &creator).await.unwrap());
        let link = s.invitation_get("adopted").await.unwrap().unwrap();
        assert_eq!(link.creator, Some(creator));
    }
    assert!(s.account_remove(root, &[], Cause::Request).await.unwrap());
    assert!(s.token_remove(None, "app").await.unwrap());
    let left = s.invitation_list(None, None, NOW, 9).await.unwrap();
    assert!(left.len() == 1 && left[0].id == "operator", "{left:?}");
}

pub async fn a_creators_reset_links_for_used_accounts_are_revoked(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let newcomer = account(s, "newcomer").await;
    let root = account(s, "root").await;
    s.account_set_last_logins(&[alice, root], NOW)
        .await
        .unwrap();

    let recipient = account(s, "recipient").await;
    let commit = commit_of("hello", vec![row(recipient, 0, ALICE, ARCHIVED, NOW)]);
    s.archive_commit(commit).await.unwrap();
    let friend = account(s, "friend").await;
    let contact = RosterItem {
        jid: ALICE.into(),
        ..Default::default()
    };
    s.roster_put(friend, &contact, Expect::Any, 9)
        .await
        .unwrap();

    add(s, &reset("by-another", alice)).await;
    for mut link in [
        reset("used", alice),
        reset("with-message", recipient),
        reset("with-contact", friend),
        reset("first", newcomer),
        reset("own", root),
        invitation("invitation", alice),
    ] {
        link.creator = Some(Creator::account("root@example.org", root));
        add(s, &link).await;
    }

    s.invitation_revoke_created_resets(root).await.unwrap();
    let left = s.invitation_list(None, None, NOW, 9).await.unwrap();
    let ids = Vec::from_iter(left.iter().map(|link| link.id.as_str()));
    assert_eq!(ids, ["own", "invitation", "first", "by-another"]);

    // The spared link survives a message and another new password, but not the first login. A later link works.
    s.invitation_revoke_created_resets(root).await.unwrap();
    let commit = commit_of("welcome", vec![row(newcomer, 0, ALICE, ARCHIVED, NOW)]);
    s.archive_commit(commit).await.unwrap();
    assert!(s.invitation_get("first").await.unwrap().is_some());

    let mut later = reset("later", newcomer);
    later.creator = Some(Creator::account("root@example.org", root));
    add(s, &later).await;
    s.account_set_last_logins(&[newcomer], NOW).await.unwrap();
    assert_eq!(s.invitation_get("first").await.unwrap(), None);
    assert_eq!(s.invitation_get("later").await.unwrap(), Some(later));
    let left = s.invitation_list(None, None, NOW, 9).await.unwrap();
    assert!(left.iter().all(|link| link.id != "first"), "{left:?}");
}

pub async fn an_invitee_inherits_the_contact_policy(bench: &mut Bench) {
    use ContactPolicy::{Everyone, Exempt, Host, Server};
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for (name, creator, own, of_host, expected) in [
        ("restricted", ALICE, Host, Everyone, Host),
        ("stricter", ALICE, Host, Server, Host),
        ("looser", ALICE, Server, Host, Host),
        ("exempt", ALICE, Exempt, Server, Server),
        ("by-operator", "system user", Host, Everyone, Everyone),
        ("adopted", ALICE, Host, Everyone, Host),
        ("adopted-too", "system user", Host, Everyone, Everyone),
    ] {
        let update = StatusUpdate::ContactPolicy(own);
        s.account_update(alice, &update, &[]).await.unwrap();
        s.host_policy_put(HOST, &of_host).await.unwrap();
        let link = InvitationRecord {
            creator: Some(Creator::named(creator)),
            ..invitation(name, alice)
        };
        add(s, &link).await;
        if name.starts_with("adopted") {
            for adopter in ["first", "second"].map(Creator::named) {
                assert!(s.invitation_adopt(name, &adopter).await.unwrap());
            }
        }
        assert!(register(s, name, name).await.unwrap());
        let shown = s.account_show(HOST, name).await.unwrap().unwrap();
        assert_eq!(shown.status.contact_policy, expected, "{name}");
    }
}

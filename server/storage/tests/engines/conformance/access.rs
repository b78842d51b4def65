//! API tokens, console logouts and the audit log on either engine.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{
    ApiToken, AuditEntry, Cause, Creator, Error, InvitationLimit, InvitationRecord, Revocation,
};

use super::*;

pub fn token(name: &str, hosts: &[&str]) -> ApiToken {
    ApiToken {
        id: format!("hash of {name}"),
        name: name.into(),
        scopes: vec!["accounts:read".into(), "rooms:write".into()],
        hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
        created_by: "system user".into(),
        created_at: at_second(0),
        expires_at: at_second(9),
    }
}

pub async fn a_tokens_creators_change_when_one_of_them_is_adopted(bench: &mut Bench) {
    let s = &bench.storage;
    let created_by = |name: &str, creator: &str| ApiToken {
        created_by: creator.into(),
        ..token(name, &[])
    };
    let parent = created_by("parent", "root@example.org");
    let child = created_by("child", "token parent");
    let grandchild = created_by("grandchild", "token child");
    for token in [&parent, &child, &grandchild] {
        s.token_add(token, 9).await.unwrap();
    }
    assert_eq!(
        s.token_creators(&parent).await.unwrap(),
        ["root@example.org"]
    );
    let mut creators = s.token_creators(&grandchild).await.unwrap();
    creators.sort();
    assert_eq!(
        creators,
        ["root@example.org", "token child", "token parent"]
    );

    let renamed = ApiToken {
        name: "renamed".into(),
        scopes: vec!["all".into()],
        expires_at: at_second(5),
        ..child.clone()
    };
    s.token_rewrite(&renamed).await.unwrap();
    assert_eq!(s.token_get(&child.id).await.unwrap(), Some(renamed));
    let follower = s.token_get(&grandchild.id).await.unwrap().unwrap();
    assert_eq!(follower.created_by, "token renamed");
    s.token_rewrite(&child).await.unwrap();

    assert!(!s.token_adopt("unknown", "system user").await.unwrap());
    assert!(s.token_adopt(&child.id, "system user").await.unwrap());
    assert!(s.token_remove(None, "parent").await.unwrap());
    assert!(s.token_was_removed(&parent.id).await.unwrap());
    assert!(!s.token_was_removed(&child.id).await.unwrap());
    let mut creators = s.token_creators(&grandchild).await.unwrap();
    creators.sort();
    assert_eq!(creators, ["system user", "token child"]);
}

pub fn entry(n: i64, host: Option<&str>) -> AuditEntry {
    AuditEntry {
        id: format!("id{n}"),
        at: at_second(n),
        host: host.map(str::to_owned),
        caller: "token a".into(),
        front_end: "api".into(),
        address: Some("192.0.2.1".into()),
        operation: "user-add".into(),
        arguments: "{}".into(),
        outcome: None,
        detail: None,
    }
}

/// Given a host, `token_list` and `token_remove` see only the tokens for that host alone. Removing a token also removes those
/// that were created with it.
pub async fn tokens_are_unique_limited_and_removed(bench: &mut Bench) {
    let s = &bench.storage;
    let (a, b, c) = (
        token("a", &[]),
        token("b", &["one"]),
        token("c", &["one", "two"]),
    );
    for token in [&c, &a, &b] {
        s.token_add(token, 3).await.unwrap();
    }
    let same_name = ApiToken {
        id: "other".into(),
        ..a.clone()
    };
    assert!(matches!(
        s.token_add(&same_name, 9).await,
        Err(Error::Conflict(_))
    ));
    assert!(matches!(
        s.token_add(&token("d", &[]), 3).await,
        Err(Error::Full(_))
    ));
    assert_eq!(s.token_get(&a.id).await.unwrap(), Some(a));
    assert_eq!(s.token_list(None, "a", 9).await.unwrap(), [b.clone(), c]);
    assert_eq!(s.token_list(None, "", 1).await.unwrap().len(), 1);
    assert!(!s.token_remove(Some("one"), "c").await.unwrap());
    assert_eq!(s.token_list(Some("one"), "", 9).await.unwrap(), [b]);
    assert!(s.token_remove(Some("one"), "b").await.unwrap());
    for (name, creator) in [("child", "token c"), ("grandchild", "token child")] {
        let mut created = token(name, &[]);
        created.created_by = creator.into();
        s.token_add(&created, 9).await.unwrap();
    }
    assert!(s.token_remove(None, "c").await.unwrap());
    assert_eq!(s.token_list(None, "", 9).await.unwrap(), [token("a", &[])]);
    assert_eq!(s.token_get("hash of c").await.unwrap(), None);
}

/// `logout_add` takes the session, its expiry and the current time, and deletes the logouts that have expired.
pub async fn logouts_stay_until_their_session_expires(bench: &mut Bench) {
    let s = &bench.storage;
    s.logout_add("a", at_second(5), at_second(0)).await.unwrap();
    s.logout_add("a", at_second(5), at_second(1)).await.unwrap();
    assert!(s.logout_exists("a").await.unwrap() && !s.logout_exists("b").await.unwrap());
    s.logout_add("b", at_second(9), at_second(6)).await.unwrap();
    assert!(!s.logout_exists("a").await.unwrap() && s.logout_exists("b").await.unwrap());

    // The database now lacks the first logout, like one that was restored. Its revocation brings it back.
    let mut times = s.revocation_times(None).await.unwrap().into_iter();
    let (subject, at) = times.find(|one| one.0.starts_with("logout a ")).unwrap();
    let access = s.revocation_access(&subject).await.unwrap().unwrap();
    let lost = Revocation {
        subject,
        at,
        access,
    };
    s.revocation_apply(&lost, Cause::Consequence).await.unwrap();
    assert!(s.logout_exists("a").await.unwrap());
}

/// `audit_list` and `audit_sweep` apply to the ids below the given one. `audit_drop` deletes the oldest entries of a share.
pub async fn audit_entries_keep_their_first_outcome(bench: &mut Bench) {
    let s = &bench.storage;
    let begun = entry(1, Some("one"));
    let done = AuditEntry {
        outcome: Some("done".into()),
        ..begun.clone()
    };
    for entry in [
        &begun,
        &done,
        &begun,
        &entry(2, None),
        &entry(3, Some("one")),
    ] {
        s.audit_put(entry).await.unwrap();
    }
    let list = async |host, before, limit| s.audit_list(host, before, limit).await.unwrap();
    assert_eq!(
        list(Some("one"), "z", 9).await,
        [entry(3, Some("one")), done]
    );
    assert_eq!(list(None, "id3", 1).await, [entry(2, None)]);
    let mut counts = s.audit_counts().await.unwrap();
    counts.sort();
    let share = |host: Option<&str>, has_failed, entries| eider_storage::AuditShare {
        host: host.map(str::to_owned),
        operation: begun.operation.clone(),
        has_failed,
        entries,
    };
    let shares = [share(None, false, 1), share(Some("one"), false, 2)];
    assert_eq!(counts, shares);
    assert_eq!(s.audit_sweep("id3", 1, Cause::Request).await.unwrap(), 1);
    assert_eq!(s.audit_sweep("id3", 9, Cause::Request).await.unwrap(), 1);
    assert_eq!(list(None, "z", 9).await, [entry(3, Some("one"))]);
    s.audit_put(&entry(2, None)).await.unwrap();
    s.audit_put(&entry(4, Some("one"))).await.unwrap();
    let message = AuditEntry {
        operation: "message-send".into(),
        ..entry(5, Some("one"))
    };
    s.audit_put(&message).await.unwrap();
    let failure = AuditEntry {
        outcome: Some("failed".into()),
        ..entry(6, Some("one"))
    };
    s.audit_put(&failure).await.unwrap();
    let failures = share(Some("one"), true, 1);
    let messages = eider_storage::AuditShare {
        operation: message.operation,
        ..share(Some("one"), false, 1)
    };
    let counts = s.audit_counts().await.unwrap();
    assert!(counts.contains(&messages) && counts.contains(&failures));
    for (share, count) in [
        (&messages, 9),
        (&failures, 9),
        (&shares[1], 1),
        (&shares[0], 9),
    ] {
        assert_eq!(s.audit_drop(share, count, Cause::Request).await, Ok(1));
    }
    assert_eq!(list(None, "z", 9).await, [entry(4, Some("one"))]);
}

pub async fn grants_that_name_an_account_are_revoked(bench: &mut Bench) {
    let s = &bench.storage;
    let inviter = account(s, "inviter").await;
    for (name, creator) in [("a", "anna@one"), ("b", "token a"), ("c", "anna@two")] {
        let mut created = token(name, &[]);
        created.created_by = creator.into();
        s.token_add(&created, 9).await.unwrap();
    }
    for host in ["one", "two"] {
        let named = InvitationRecord {
            host: host.into(),
            localpart: Some("anna".into()),
            ..invitations::invitation(host, inviter)
        };
        s.invitation_add(&named, InvitationLimit::NONE)
            .await
            .unwrap();
    }
    let mut revoked = s.access_revoke("one", "anna").await.unwrap();
    revoked.sort();
    assert_eq!(revoked, ["a", "b"]);
    assert!(s.invitation_get("one").await.unwrap().is_none());
    assert!(s.invitation_get("two").await.unwrap().is_some());

    tokens_and_links_outlast_a_removal_but_no_erasure(s).await;
}

async fn tokens_and_links_outlast_a_removal_but_no_erasure(s: &Arc<dyn Storage>) {
    let (root, jid) = (account(s, "root").await, "root@example.org");
    let created_by = |name: &str, creator: &str| ApiToken {
        created_by: creator.into(),
        ..token(name, &["shop"])
    };
    let child = created_by("child", "token erased");
    for one in [&created_by("erased", jid), &child, &created_by("own", jid)] {
        s.token_add(one, 9).await.unwrap();
    }
    for (id, inviter) in [("adopted", None), ("erased", None), ("contact", Some(root))] {
        let link = InvitationRecord {
            creator: Some(Creator::account(jid, root)),
            account: inviter,
            ..invitations::invitation(id, root)
        };
        let added = s.invitation_add(&link, InvitationLimit::NONE).await;
        assert_eq!(added, Ok(true));
    }

    s.access_revoke("example.org", "root").await.unwrap();
    assert!(s.account_remove(root, &[], Cause::Request).await.unwrap());
    let removed = "removed account root@example.org";
    let paused = [
        child,
        created_by("erased", removed),
        created_by("own", removed),
    ];
    assert_eq!(s.token_list(Some("shop"), "", 9).await.unwrap(), paused);
    let all = s.token_list(None, "", 9).await.unwrap();
    assert!(all.iter().all(|one| one.id != Creator::STAND_IN), "{all:?}");
    let link = s.invitation_get("adopted").await.unwrap().unwrap();
    assert_eq!(link.creator.unwrap().name, removed);
    assert!(s.invitation_get("contact").await.unwrap().is_none());

    let operator = Creator::named("system user");
    assert!(s.token_adopt("hash of own", &operator.name).await.unwrap());
    assert!(s.invitation_adopt("adopted", &operator).await.unwrap());
    s.erasure_forget(jid, Cause::Request).await.unwrap();
    let left = s.token_list(Some("shop"), "", 9).await.unwrap();
    assert_eq!(left, [token("own", &["shop"])]);
    assert!(s.invitation_get("adopted").await.unwrap().is_some());
    assert!(s.invitation_get("erased").await.unwrap().is_none());

    let of_erased_host = Creator::named("removed account root@gone");
    let adopted = s.invitation_adopt("adopted", &of_erased_host).await;
    assert_eq!(adopted, Ok(true));
    assert_eq!(s.host_erase_step("gone", 9, Cause::Request).await, Ok(1));
}

pub async fn values_are_swapped_removed_and_erased_with_their_host(bench: &mut Bench) {
    let s = &bench.storage;
    let (own, other) = ("name/one/held/a", "name/one.two/held/a");
    s.meta_set(own, b"1").await.unwrap();
    s.meta_set(other, b"1").await.unwrap();
    assert!(s.meta_swap(own, b"1", b"2").await.unwrap());
    assert!(!s.meta_swap(own, b"1", b"3").await.unwrap());
    assert_eq!(
        s.host_erase_step("one", 9, Cause::Request).await.unwrap(),
        1
    );
    assert!(!s.meta_remove(own).await.unwrap());
    assert!(s.meta_remove(other).await.unwrap());
}

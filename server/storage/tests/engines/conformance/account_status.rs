//! The status of accounts, the filters of the account list, and the daily limits on writing to strangers.
//!
//! An account is *new* for a period after its creation, and then *ordinary*. Both kinds may write to only a few strangers a day,
//! and all new accounts of a host also share one limit (`shared_max`). A *trusted* account has no such limits.
//! `stranger_approach` decides on an attempt and counts it: `First` allows it and counts another stranger, and `Again` allows it
//! for a known one.
//!
//! `at_second(n)` is `n` seconds after `NOW`. Where a call needs a limit that does not matter to the test, it gets 9.

use std::sync::Arc;

use eider_storage::{
    AccountFilter, AccountId, AccountOrigin, AccountSource, Cause, ContactPolicy, DisabledBy,
    Expect, ImportMark, InvitationLimit, InvitationRecord, RosterItem, StatusUpdate, Storage,
    StrangerAttempt, StrangerVerdict, Subscription, Trust,
};

use super::{Bench, NOW, account, at_second, invitations, keys};

const HOST: &str = "example.org";
const DAY: i64 = 86_400;

/// An ordinary account may write two messages to each of two strangers.
pub fn stranger_attempt(account: AccountId, stranger: &str) -> StrangerAttempt {
    StrangerAttempt {
        account,
        host: HOST.to_owned(),
        stranger: stranger.to_owned(),
        is_message: true,
        has_text: true,
        now: NOW,
        strangers_max: 2,
        messages_max: 2,
        shared_max: None,
    }
}

async fn update(s: &Arc<dyn Storage>, id: AccountId, update: StatusUpdate) -> bool {
    s.account_update(id, &update, &[]).await.unwrap()
}

/// The names of the accounts that match the filter which `set` fills in, separated by spaces.
async fn selected(s: &Arc<dyn Storage>, set: impl FnOnce(&mut AccountFilter)) -> String {
    let mut filter = AccountFilter::default();
    set(&mut filter);
    let found = s.account_select(HOST, None, &filter, 9).await.unwrap();
    Vec::from_iter(found.into_iter().map(|one| one.localpart)).join(" ")
}

/// `update` returns whether the change applied. `Subject`, the account's id in its source, cannot replace a different id until
/// `Rebind` clears that. A source can neither disable nor enable an account that awaits approval.
pub async fn status_is_stored_and_selects_accounts(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let origin = AccountOrigin {
        source: AccountSource::Oidc,
        subject: Some("first".to_owned()),
        trust: Trust::NewSince(at_second(10)),
        awaits_approval: true,
    };
    let keys = keys(1);
    let created = s.account_create_within((HOST, "bob"), &keys, &origin, at_second(10), None, &[]);
    let bob = created.await.unwrap();
    assert!(!update(s, bob, StatusUpdate::Subject("second".to_owned())).await);
    assert!(update(s, bob, StatusUpdate::Subject("first".to_owned())).await);
    assert!(update(s, bob, StatusUpdate::Rebind(None)).await);
    assert!(update(s, bob, StatusUpdate::Subject("second".to_owned())).await);
    assert!(!update(s, bob, StatusUpdate::Suspend).await);
    assert!(!update(s, bob, StatusUpdate::DisabledBySource(true)).await);
    assert!(!update(s, bob, StatusUpdate::DisabledBySource(false)).await);
    let policy = ContactPolicy::Domains(vec!["far.example".to_owned()]);
    assert!(update(s, bob, StatusUpdate::ContactPolicy(policy.clone())).await);
    let login = s.account_by_id(bob).await.unwrap().unwrap();
    assert!(login.disabled);
    assert_eq!(login.status.disabled_by, Some(DisabledBy::Approval));
    assert_eq!(
        (login.status.trust, login.status.contact_policy),
        (origin.trust, policy)
    );

    assert!(update(s, alice, StatusUpdate::LastLogin(at_second(20))).await);
    assert!(update(s, alice, StatusUpdate::DisabledBySource(true)).await);
    assert_eq!(
        selected(s, |f| f.created_after = Some(at_second(10))).await,
        "bob"
    );
    assert_eq!(
        selected(s, |f| f.created_before = Some(at_second(10))).await,
        "alice"
    );
    assert_eq!(
        selected(s, |f| f.login_after = Some(at_second(5))).await,
        "alice"
    );
    // Bob has never logged in, so his creation at second 10 counts instead. Alice logged in at second 20.
    assert_eq!(
        selected(s, |f| f.login_before = Some(at_second(5))).await,
        ""
    );
    assert_eq!(
        selected(s, |f| f.login_before = Some(at_second(15))).await,
        "bob"
    );
    assert_eq!(
        selected(s, |f| f.source = Some(AccountSource::Oidc)).await,
        "bob"
    );
    assert_eq!(
        selected(s, |f| f.disabled_by = Some(DisabledBy::Source)).await,
        "alice"
    );
    assert!(update(s, alice, StatusUpdate::DisabledBySource(false)).await);
}

/// Bob gets the trust of his inviter, Alice. Carol is invited by an administrator, so she is trusted at once.
pub async fn an_invitee_inherits_trust(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let trust = Trust::NewSince(at_second(-5));
    assert!(update(s, alice, StatusUpdate::Trust(trust)).await);
    let by_administrator = InvitationRecord {
        account: None,
        inviter: None,
        ..invitations::invitation("carol", alice)
    };
    let by_alice = invitations::invitation("bob", alice);
    for (invitation, trust) in [(by_alice, trust), (by_administrator, Trust::Trusted)] {
        let (name, keys) = (invitation.id.as_str(), keys(1));
        assert!(
            s.invitation_add(&invitation, InvitationLimit::NONE)
                .await
                .unwrap()
        );
        let registered = s.invitation_register(name, (HOST, name), &keys, NOW, None, &[]);
        assert!(registered.await.unwrap());
        let shown = s.account_show(HOST, name).await.unwrap().unwrap();
        assert_eq!(shown.status.trust, trust);

        let named_by = s.account_named_by(&[alice, shown.id]).await.unwrap();
        assert_eq!(named_by[&alice], eider_storage::NamedBy::User);
        assert_eq!(named_by[&shown.id], eider_storage::NamedBy::User);
    }

    // Nothing but her trust says that Alice has chosen her name.
    assert!(update(s, alice, StatusUpdate::Trust(Trust::Trusted)).await);
    let named_by = s.account_named_by(&[alice]).await.unwrap();
    assert_eq!(named_by[&alice], eider_storage::NamedBy::Administrator);

    // An account is in use after a login or an import. Carol has had neither.
    let bob = s.account_show(HOST, "bob").await.unwrap().unwrap().id;
    assert!(update(s, bob, StatusUpdate::LastLogin(NOW)).await);
    let marks = [ImportMark::seen("password".to_owned())];
    s.import_mark(alice, 1, &marks).await.unwrap();
    let jids = ["alice@example.org", "bob@example.org", "carol@example.org"];
    let in_use = s.account_in_use(HOST, &jids).await.unwrap();
    assert_eq!(jids.map(|jid| in_use.contains(jid)), [true, true, false]);
}

pub async fn strangers_count_for_a_day(bench: &mut Bench) {
    use StrangerVerdict::{Again, First, TooManyMessages, TooManyStrangers};
    let s = &bench.storage;
    let eve = account(s, "eve").await;
    assert!(update(s, eve, StatusUpdate::Trust(Trust::ORDINARY)).await);
    let writes = async |stranger: &str, seconds: i64| {
        let now = at_second(seconds);
        let attempt = StrangerAttempt {
            now,
            ..stranger_attempt(eve, stranger)
        };
        s.stranger_approach(&attempt).await.unwrap()
    };
    assert_eq!(writes("a@x", 0).await, First);
    assert_eq!(writes("a@x", 0).await, Again);
    assert_eq!(writes("b@x", 0).await, First);
    assert_eq!(writes("a@x", 0).await, TooManyMessages);
    // `limited_after` selects the accounts that have exceeded the limit on strangers. Too many messages to one do not count.
    assert_eq!(selected(s, |f| f.limited_after = Some(NOW)).await, "");
    assert_eq!(writes("c@x", 0).await, TooManyStrangers);
    assert_eq!(selected(s, |f| f.limited_after = Some(NOW)).await, "eve");

    // Once b is a contact, b no longer counts as a stranger, which makes room for c.
    let contact = RosterItem {
        jid: "b@x".to_owned(),
        subscription: Subscription::To,
        ..RosterItem::default()
    };
    s.roster_put(eve, &contact, Expect::Any, 9).await.unwrap();
    assert_eq!(writes("c@x", 0).await, First);
    // After exactly one day, a and c still count. A second later they do not, and a is counted as a new stranger.
    assert_eq!(writes("d@x", DAY).await, TooManyStrangers);
    assert_eq!(writes("a@x", DAY + 1).await, First);
    assert_eq!(writes("d@x", 7 * DAY + 1).await, First);
    // A sweep deletes the strangers from more than six days before its argument. Here those are b and c, from second 0; the entry
    // of a was renewed a day later.
    while s.sweep(at_second(6 * DAY + 1)).await.unwrap() > 0 {}
    assert_eq!(s.stranger_list(eve, "", 9).await.unwrap(), ["a@x", "d@x"]);
    s.host_erase_step(HOST, 9, Cause::Request).await.unwrap();
    assert!(s.stranger_list(eve, "", 9).await.unwrap().is_empty());
}

pub async fn new_accounts_share_a_limit_in_a_race(bench: &mut Bench) {
    let s = &bench.storage;
    let as_new = |id: AccountId| StrangerAttempt {
        shared_max: Some(3),
        ..stranger_attempt(id, "a@x")
    };
    let mut accounts = Vec::new();
    for n in 0..10 {
        accounts.push(account(s, &format!("eve{n}")).await);
    }
    let tasks = Vec::from_iter(accounts.iter().map(|id| {
        let (s, attempt) = (s.clone(), as_new(*id));
        tokio::spawn(async move { s.stranger_approach(&attempt).await.unwrap() })
    }));
    let mut winners = Vec::new();
    for (task, id) in tasks.into_iter().zip(accounts) {
        if task.await.unwrap() == StrangerVerdict::First {
            winners.push(id);
        }
    }
    assert_eq!(winners.len(), 3);

    // Only the removal of a disabled account frees its part of the limit. Otherwise a spammer could free it by removing each
    // account after use.
    let newcomer = as_new(account(s, "late").await);
    assert!(
        s.account_remove(winners[0], &[], Cause::Request)
            .await
            .unwrap()
    );
    assert!(s.stranger_list(winners[0], "", 9).await.unwrap().is_empty());
    assert_eq!(
        s.stranger_approach(&newcomer).await.unwrap(),
        StrangerVerdict::SharedLimit
    );
    // The two remaining winners are listed by name, and the removed one without a name.
    let shares = s.stranger_shares(HOST, NOW, 9).await.unwrap();
    let shares = shares
        .iter()
        .map(|one| (one.localpart.is_some(), one.strangers));
    assert_eq!(Vec::from_iter(shares), [(true, 1), (true, 1), (false, 1)]);
    assert!(s.account_set_disabled(winners[1], true, &[]).await.unwrap());
    assert!(
        s.account_remove(winners[1], &[], Cause::Request)
            .await
            .unwrap()
    );
    assert_eq!(
        s.stranger_approach(&newcomer).await.unwrap(),
        StrangerVerdict::First
    );
}

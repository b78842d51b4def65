//! Tests, on either engine, of an account's client records, password keys, device passwords and OpenID Connect grant.
//!
//! `account_upgrade_keys` and the `_swap` methods take the expected old value and then the new one. They change nothing and
//! return false if the stored value is not the expected one.

use eider_storage::{Cause, ClientLogout, ClientRecord, OwnPassword, PushRegistration};

use super::*;

/// A client record that was last seen at the second `seen`.
pub fn client(id: &str, seen: i64) -> ClientRecord {
    ClientRecord {
        id: id.into(),
        software: "Conversations".into(),
        device: String::new(),
        resource: format!("Conversations/{id}"),
        first_seen: at_second(0),
        last_seen: at_second(seen),
        keys_fingerprint: -7,
        token_expiry: Some(at_second(99)),
        previous_expiry: None,
        password_tag: Some(5),
    }
}

pub async fn clients_are_kept_updated_and_forgotten(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    // Only the two most recently seen clients are kept.
    for (id, seen) in [("a", 1), ("b", 2), ("a", 3), ("c", 4)] {
        s.client_add(alice, &client(id, seen), 2).await.unwrap();
    }
    assert_eq!(
        s.client_list(alice).await.unwrap(),
        [client("c", 4), client("a", 3)]
    );

    // `rotated` is client "a" with a new login token. Only `client_set_resource` changes the resource of an existing client, so
    // it must still be "new" after the `client_add` and `client_update` that follow.
    let mut rotated = client("a", 5);
    (rotated.token_expiry, rotated.previous_expiry) = (Some(at_second(100)), Some(at_second(99)));
    let replaced = s.client_set_resource(alice, "a", "new").await.unwrap();
    assert_eq!(replaced.as_deref(), Some("Conversations/a"));
    s.client_add(alice, &client("a", 3), 2).await.unwrap();
    assert!(s.client_update(alice, &rotated).await.unwrap());
    // Another `first_seen` marks the record of a revoked client that had the same id. It must not overwrite the current one.
    let of_a_revoked_one = ClientRecord {
        first_seen: at_second(1),
        ..client("a", 6)
    };
    assert!(!s.client_update(alice, &of_a_revoked_one).await.unwrap());
    rotated.resource = "new".into();
    assert_eq!(s.client_get(alice, "a").await.unwrap(), Some(rotated));

    // This forgets up to 9 clients that were last seen before second 5. That is only "c", because "a" was seen at second 5.
    assert_eq!(
        s.clients_forget(at_second(5), 9, Cause::Request)
            .await
            .unwrap(),
        1
    );
    assert_eq!(
        s.client_remove(alice, "a", Cause::Request)
            .await
            .unwrap()
            .as_deref(),
        Some("new")
    );
    assert_eq!(
        s.client_remove(alice, "a", Cause::Request).await.unwrap(),
        None
    );

    // A browser that another of its tabs has registered for push outlasts newer clients.
    s.client_add(alice, &client("d#tab1", 7), 2).await.unwrap();
    let registration = PushRegistration {
        device: 1,
        resource: "Conversations/d#tab2".to_owned(),
        request: "<enable/>".to_owned(),
        enabled_at: at_second(7),
        refusals: 0,
    };
    s.push_register(alice, &registration, 9).await.unwrap();
    for (id, seen) in [("e", 8), ("f", 9)] {
        s.client_add(alice, &client(id, seen), 2).await.unwrap();
    }
    assert_eq!(
        s.client_list(alice).await.unwrap(),
        [client("f", 9), client("d#tab1", 7)]
    );

    s.account_remove(alice, &[], Cause::Request).await.unwrap();
    assert_eq!(s.client_list(alice).await.unwrap(), []);
}

pub async fn keys_are_upgraded_only_if_unchanged(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let keys = async || s.account_by_id(alice).await.unwrap().unwrap().credentials;
    let old = keys().await;
    let mut new = old.clone();
    new.sha512 = Some(eider_storage::ScramKeys {
        salt: vec![9; 16],
        iterations: 4097,
        stored_key: vec![8; 64],
        server_key: vec![7; 64],
    });
    assert!(s.account_upgrade_keys(alice, &old, &new).await.unwrap());
    assert!(!s.account_upgrade_keys(alice, &old, &old).await.unwrap());
    assert_eq!(keys().await, new);
}

pub fn device_password(id: i64) -> eider_storage::DevicePassword {
    eider_storage::DevicePassword {
        id,
        name: format!("Téléphone {id}"),
        created: at_second(1),
        last_used: at_second(2),
        credentials: super::keys(3),
    }
}

pub async fn device_passwords_and_grants_are_replaced_only_if_unchanged(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let login = async || s.account_by_id(alice).await.unwrap().unwrap();
    let two = [device_password(-1), device_password(2)];
    assert!(s.device_passwords_swap(alice, &[], &two).await.unwrap());
    assert!(!s.device_passwords_swap(alice, &[], &[]).await.unwrap());
    assert_eq!(login().await.device_passwords, two);
    // A password change deletes the device passwords.
    let keys = super::keys(4);
    assert!(s.account_set_keys(alice, &keys, &[]).await.unwrap());
    assert!(login().await.device_passwords.is_empty());

    assert!(s.oidc_grant_get(alice).await.unwrap().is_empty());
    assert!(s.oidc_grant_swap(alice, b"", b"one").await.unwrap());
    assert!(!s.oidc_grant_swap(alice, b"", b"two").await.unwrap());
    assert_eq!(s.oidc_grant_get(alice).await.unwrap(), b"one");
    let grants = s.oidc_grants_after(eider_storage::AccountId(0), 9).await;
    assert_eq!(grants.unwrap(), [(alice, b"one".to_vec())]);
    assert!(s.oidc_grants_after(alice, 9).await.unwrap().is_empty());
}

pub async fn a_source_ends_logins_only_with_a_later_time(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let login = async || s.account_by_id(alice).await.unwrap().unwrap();
    let ends = async |second| {
        s.account_end_logins(alice, at_second(second), &[])
            .await
            .unwrap()
    };
    s.device_passwords_swap(alice, &[], &[device_password(1)])
        .await
        .unwrap();
    let mut phone = client("phone", 1);
    phone.previous_expiry = Some(at_second(98));
    s.client_add(alice, &phone, 2).await.unwrap();
    assert!(!ends(5).await);
    for second in [5, 9] {
        s.account_first_password_time(alice, at_second(second))
            .await
            .unwrap();
    }
    assert!(!ends(4).await && !ends(5).await);
    assert_eq!(login().await.device_passwords.len(), 1);
    assert_eq!(s.client_get(alice, "phone").await.unwrap(), Some(phone));
    assert!(ends(6).await);
    // Version 0.6.0 sees expired tokens, and a later logout can still derive them.
    let ended = s.client_get(alice, "phone").await.unwrap().unwrap();
    for (stored, issued) in [(ended.token_expiry, 99), (ended.previous_expiry, 98)] {
        let stored = stored.unwrap();
        assert!(stored.0 < 0);
        assert_eq!(ClientRecord::issued_expiry(stored), at_second(issued));
    }
    assert!(login().await.device_passwords.is_empty());
    assert_eq!(login().await.status.logins_ended_at, Some(at_second(6)));

    // A retired password keeps its keys, and a new one is current.
    s.account_set_keys(alice, &keys(3), &[]).await.unwrap();
    s.account_retire_password(alice, true).await.unwrap();
    assert_eq!(login().await.status.own_password, OwnPassword::Retired);
    assert_eq!(login().await.credentials, keys(3));
    s.account_set_keys(alice, &keys(4), &[]).await.unwrap();
    assert_eq!(login().await.status.own_password, OwnPassword::Current);
    s.account_set_keys(alice, &Default::default(), &[])
        .await
        .unwrap();
    assert_eq!(login().await.status.own_password, OwnPassword::Missing);
}

fn logout(account: AccountId, id: &str, second: i64) -> ClientLogout {
    ClientLogout {
        account,
        client: ClientRecord {
            software: String::new(),
            resource: String::new(),
            ..client(id, second)
        },
        at: at_second(second),
        refuses_password: true,
    }
}

pub async fn logouts_outlast_their_account_within_limits(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    for second in 0..=100 {
        s.client_logout_add(&logout(alice, &second.to_string(), second))
            .await
            .unwrap();
    }
    let swept = s.client_logouts_sweep(at_second(100), 90).await;
    assert_eq!(swept.unwrap(), 0, "a saved password must stay refused");
    s.account_remove(alice, &[], Cause::Request).await.unwrap();
    assert_eq!(s.client_logout_get("0").await.unwrap(), None);
    assert_eq!(
        s.client_logout_get("1").await.unwrap(),
        Some(logout(alice, "1", 1))
    );

    for expected in [90, 9, 0] {
        let swept = s.client_logouts_sweep(at_second(100), 90).await;
        assert_eq!(swept.unwrap(), expected);
    }
    assert!(s.client_logout_get("100").await.unwrap().is_some());

    // The logouts of browsers do not let a lost phone return.
    let bob = account(s, "bob").await;
    s.client_logout_add(&logout(bob, "phone", 0)).await.unwrap();
    for second in 1..=100 {
        let browser = ClientLogout {
            refuses_password: false,
            ..logout(bob, &format!("browser{second}"), second)
        };
        s.client_logout_add(&browser).await.unwrap();
    }
    assert!(s.client_logout_get("phone").await.unwrap().is_some());
    assert_eq!(s.client_logout_get("browser1").await.unwrap(), None);
}

/// Makes each call for one account, and returns its name and whether another account's status is unchanged.
pub async fn as_stranger(s: &Arc<dyn Storage>, eve: AccountId) -> [(&'static str, bool); 4] {
    let other = account(s, "sourced").await;
    let status = async || s.account_by_id(other).await.unwrap().unwrap().status;
    s.account_set_keys(other, &keys(3), &[]).await.unwrap();
    let before = status().await;
    s.account_first_password_time(eve, at_second(1))
        .await
        .unwrap();
    let is_unchanged = status().await == before;
    s.account_first_password_time(other, at_second(1))
        .await
        .unwrap();
    let before = status().await;
    s.account_end_logins(eve, at_second(2), &[]).await.unwrap();
    s.account_retire_password(eve, true).await.unwrap();
    s.account_set_absent(eve, Some(at_second(3))).await.unwrap();
    let after = status().await;
    [
        ("account_first_password_time", is_unchanged),
        ("account_end_logins", after.logins_ended_at.is_none()),
        (
            "account_retire_password",
            after.own_password == before.own_password,
        ),
        ("account_set_absent", after.absent_since.is_none()),
    ]
}

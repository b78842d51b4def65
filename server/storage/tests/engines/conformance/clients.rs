//! Tests, on either engine, of an account's client records, password keys, device passwords and OpenID Connect grant.
//!
//! `account_upgrade_keys` and the `_swap` methods take the expected old value and then the new one. They change nothing and
//! return false if the stored value is not the expected one.

use eider_storage::{Cause, ClientRecord};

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

    s.client_add(alice, &client("d", 7), 2).await.unwrap();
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
}

//! The devices for which an account's password is refused, because they were logged out.
//!
//! A stored logout names the password by a fingerprint, which can differ on the next server. So an export has only the logouts
//! that apply to the current password, and an import ties them to the password that it has stored.

use eider_net::stream::{is_same_password, password_fingerprint};
use eider_storage::{ClientLogout, ClientRecord, Error, LoginRecord, Storage, Timestamp};

const CLIENT_ID_BYTES: usize = 16;

/// The id of each client, with the time of its logout.
pub(super) type Logouts = Vec<(String, Timestamp)>;

pub(super) async fn get(storage: &dyn Storage, login: &LoginRecord) -> Result<Logouts, Error> {
    let mut logouts = Vec::new();
    for logout in storage.client_logouts_refusing(login.id).await? {
        if is_same_password(login, logout.keys_fingerprint)
            && login.status.source_password_at < Some(logout.at)
        {
            logouts.push((logout.client, logout.at));
        }
    }
    logouts.sort_unstable();
    Ok(logouts)
}

/// Adds the logouts, except those of clients that this server knows. They have no tokens, so no device deletes its data.
pub(super) async fn put(
    storage: &dyn Storage,
    login: &LoginRecord,
    logouts: Logouts,
) -> Result<(), Error> {
    let known = get(storage, login).await?;
    for (id, at) in logouts {
        if id.len() != CLIENT_ID_BYTES || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(Error::Impossible("the id of a device is invalid"));
        }
        if known.iter().any(|(other, _)| *other == id)
            || storage.client_get(login.id, &id).await?.is_some()
        {
            continue;
        }
        let client = ClientRecord {
            id,
            software: String::new(),
            device: String::new(),
            resource: String::new(),
            first_seen: at,
            last_seen: at,
            keys_fingerprint: password_fingerprint(login),
            token_expiry: None,
            previous_expiry: None,
            password_tag: None,
        };
        let logout = ClientLogout {
            account: login.id,
            client,
            at,
            refuses_password: true,
        };
        storage.client_logout_add(&logout).await?;
    }
    Ok(())
}

//! Forgets the clients that have not logged in for `login.client_days`.
//!
//! A browser's login ends with its token, and so must its notifications, which show the texts of messages. Phones keep their push
//! registrations, because an app may be in use for months without a login. So does a browser without a token, whose login belongs
//! to its web app.

use eider_base::tasks::run_to_completion;
use eider_core::account::changes::AccountChanges;
use eider_core::account::clients::is_same_client;
use eider_core::automatic::{self, CLIENT_DAYS, Pace};
use eider_storage::{AccountId, Cause, ClientRecord, Error, Storage, Timestamp};
use eider_xmpp::jid::BareJid;
use serde_json::json;

use crate::{ROWS_PER_STEP, until_done};

/// Returns the number of deleted rows.
pub(crate) async fn forget(
    storage: &dyn Storage,
    changes: &AccountChanges,
    pace: &Pace,
) -> Result<u64, Error> {
    let Some((before, now)) = pace.cutoff(CLIENT_DAYS).zip(pace.now) else {
        return Ok(0);
    };
    // This comes first, because only its record shows that a browser's login has expired.
    let browsers = end_notifications(storage, changes, before, now).await?;
    let cause = Cause::Rule(CLIENT_DAYS);
    let devices = until_done(|| storage.clients_forget(before, ROWS_PER_STEP, cause)).await?;

    if devices + browsers > 0 {
        let deleted = json!({ "devices": devices, "push_registrations": browsers });
        let details = json!({ "cause": "age or number", "deleted": deleted });
        automatic::record(storage, None, "records-expired", details).await;
    }
    Ok(devices + browsers)
}

/// Removes the push registrations of the browsers whose logins have expired, and returns their number.
async fn end_notifications(
    storage: &dyn Storage,
    changes: &AccountChanges,
    before: Timestamp,
    now: Timestamp,
) -> Result<u64, Error> {
    let (mut after, mut removed) = (AccountId(0), 0);
    loop {
        let accounts = storage
            .clients_expired_with_push(before, now, after, ROWS_PER_STEP)
            .await?;
        if accounts.is_empty() {
            return Ok(removed);
        }

        for (id, address) in accounts {
            after = id;
            let Ok(account) = BareJid::parse(&address) else {
                continue;
            };
            let (clients, push) = (storage.client_list(id).await?, changes.push().clone());
            let removal = async move {
                let is_match = |resource: &str| has_expired(&clients, resource, before, now);
                push.remove_browsers(&account, is_match).await
            };
            removed += run_to_completion(removal).await? as u64;
        }
    }
}

/// Whether the client with this resource had a token, and has not logged in since `before`, or since that token expired.
fn has_expired(
    clients: &[ClientRecord],
    resource: &str,
    before: Timestamp,
    now: Timestamp,
) -> bool {
    let own = clients
        .iter()
        .filter(|client| is_same_client(&client.resource, resource));
    own.max_by_key(|client| client.last_seen)
        .and_then(|client| {
            Some((
                client.last_seen,
                ClientRecord::issued_expiry(client.token_expiry?),
            ))
        })
        .is_some_and(|(seen, expiry)| seen < before || (seen..now).contains(&expiry))
}

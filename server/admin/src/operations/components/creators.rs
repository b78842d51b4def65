//! Finds the creators of components in the audit log, because 0.6.0 did not store them in the list.

use eider_storage::{AccountId, AuditEntry, Creator, Error, Storage};
use eider_xmpp::jid::prepare_domain;
use serde_json::Value;

const ADD: &str = "component-add";
const ADOPT: &str = "component-adopt";
const REMOVE: &str = "component-remove";
/// Only this many of the newest changes are read.
const CHANGES_MAX: u32 = 10_000;

/// The changes of the list that may have taken effect, newest first.
pub(super) async fn changes(storage: &dyn Storage) -> Result<Vec<AuditEntry>, Error> {
    let operations = [ADD, ADOPT, REMOVE].map(str::to_owned);
    storage.audit_of_server(&operations, CHANGES_MAX).await
}

/// The caller who added or adopted a component. `None` unless its newest entry in `changes` is a successful addition or adoption.
pub(super) async fn find(
    storage: &dyn Storage,
    changes: &[AuditEntry],
    name: &str,
) -> Result<Option<Creator>, Error> {
    match changes.iter().find(|entry| is_about(entry, name)) {
        Some(last) if last.operation != REMOVE && last.outcome.as_deref() == Some("done") => {
            caller_of(storage, last).await.map(Some)
        }
        _ => Ok(None),
    }
}

fn is_about(entry: &AuditEntry, name: &str) -> bool {
    let arguments: Value = serde_json::from_str(&entry.arguments).unwrap_or_default();
    let given = arguments["name"].as_str().unwrap_or_default();
    prepare_domain(given).is_ok_and(|domain| domain == name)
}

/// The log has only a name. A token or account that is newer than the entry has merely taken that name over, so the creator then
/// gets an id that nothing has, and counts as revoked or removed.
async fn caller_of(storage: &dyn Storage, entry: &AuditEntry) -> Result<Creator, Error> {
    let caller = entry.caller.as_str();
    if let Some(name) = caller.strip_prefix(Creator::TOKEN_PREFIX) {
        let tokens = storage.token_list(None, "", u32::MAX).await?;
        let token = tokens
            .into_iter()
            .find(|token| token.name == name && token.created_at <= entry.at);
        return Ok(Creator {
            token: Some(token.map(|token| token.id).unwrap_or_default()),
            ..Creator::named(caller)
        });
    }

    let Some((localpart, host)) = caller.split_once('@') else {
        return Ok(Creator::named(caller));
    };
    let account = storage.account_show(host, localpart).await?;
    Ok(match account {
        Some(account) if account.created_at <= entry.at => Creator::account(caller, account.id),
        // It may have been erased, so its address is not stored again.
        _ => Creator::account("a removed account", AccountId(0)),
    })
}

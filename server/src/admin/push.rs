//! Sends test notifications for `eider push test`.

use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};

use super::accounts::{self, date};
use super::commands::{Commands, Live};
use super::protocol::{Failure, FailureKind};
use crate::account::push::{Outcome, Tested};
use crate::config::Feature;

/// A registered device, and what its app server answered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PushTest {
    /// The resource that registered the device.
    pub resource: String,
    /// The address of the app server.
    pub app_server: String,
    /// When the device was registered: `2026-03-01T12:00:00Z`.
    pub registered: String,
    /// Whether its notifications are encrypted.
    pub encrypted: bool,
    /// `accepted`, `refused` or `failed`.
    pub outcome: String,
    /// The stanza error, unless the notification was accepted.
    pub error: Option<String>,
}

/// Sends a notification to each device of an account.
///
/// # Errors
/// Fails if the account does not exist, its host has push disabled, or a query fails.
pub async fn test(
    commands: &Commands,
    live: &Live,
    account: &str,
) -> Result<Vec<PushTest>, Failure> {
    let config = commands.config.get();
    let account = accounts::named(account, &config)?;
    accounts::show(&*commands.storage, &account).await?;
    if !(config.host(&account.host)).is_some_and(|host| host.has(Feature::Push)) {
        let what = format!("push notifications are disabled for {}", account.host);
        let hint = "remove \"push\" from the host's features_off, and run eider reload";
        return Err(Failure::new(FailureKind::Failed, what).hint(hint));
    }
    let jid = BareJid::parse(&account.jid());
    let jid = jid.map_err(|error| Failure::new(FailureKind::Usage, error.to_string()))?;
    let tested = live.accounts.push().test(&jid).await?;
    Ok(tested.into_iter().map(describe).collect())
}

fn describe(tested: Tested) -> PushTest {
    PushTest {
        resource: tested.resource,
        app_server: tested.app_server,
        registered: date(tested.enabled_at),
        encrypted: tested.is_encrypted,
        outcome: tested.outcome.name().to_owned(),
        error: match tested.outcome {
            Outcome::Accepted => None,
            Outcome::Refused(error) | Outcome::Failed(error) => Some(error.to_string()),
        },
    }
}

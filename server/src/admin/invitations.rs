//! Creates, lists and revokes invitations, for `eider invite` and `eider user reset`.

use std::sync::Arc;
use std::time::Duration;

use eider_storage::InvitationRecord;
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::accounts::{self, date};
use super::commands::Commands;
use super::paging::cursor;
use super::protocol::{Failure, FailureKind};
use crate::access::Policy;
use crate::account::invitations::{Error, Invitations, Kind, NewInvitation};
use crate::config::Config;
use crate::config::invitations::VALID_HOURS_MAX;

/// An invitation without its token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct InvitationInfo {
    /// The id by which it can be revoked.
    pub id: String,
    /// `account`, `contact` or `reset`.
    pub kind: String,
    /// The host of the account that it creates or resets.
    pub host: String,
    /// The user name, unless the invitee may choose it.
    pub name: Option<String>,
    /// The account that becomes a contact of the invitee.
    pub inviter: Option<String>,
    /// When it expires: `2026-03-01T12:00:00Z`.
    pub expires: String,
    /// In a list, the value of `after` that continues it after this invitation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

/// A new invitation with its links, which cannot be shown again later.
#[derive(Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Created {
    /// The invitation.
    #[serde(flatten)]
    pub info: InvitationInfo,
    /// The URL of its web page, if the server has a web listener.
    pub link: Option<String>,
    /// The `xmpp:` URI for clients.
    pub uri: String,
}

impl Commands {
    /// Links of a disabled account do not work, so none is created.
    pub(super) async fn enabled_account(
        &self,
        text: &str,
        config: &Config,
    ) -> Result<BareJid, Failure> {
        let info =
            accounts::describe(&*self.storage, config, &accounts::named(text, config)?).await?;
        if !info.enabled {
            let what = format!("{} is disabled", info.account);
            let hint = format!("to enable it, run: eider user enable {}", info.account);
            return Err(Failure::new(FailureKind::Failed, what).hint(hint));
        }
        BareJid::parse(&info.account).map_err(|e| Failure::new(FailureKind::Usage, e.to_string()))
    }

    pub(super) async fn create_invitation(
        &self,
        config: Arc<Config>,
        new: NewInvitation<'_>,
    ) -> Result<Created, Failure> {
        let policy = Arc::new(Policy::new(&config));
        let (_, config) = watch::channel(config);
        let invitations = Invitations::new(config, self.storage.clone(), self.accounts(), policy);
        let created = invitations.create(new).await.map_err(failure)?;
        Ok(Created {
            info: InvitationInfo {
                id: created.id,
                kind: kind_name(created.kind),
                host: created.host,
                name: created.name,
                inviter: created.inviter.map(|inviter| inviter.as_str().to_owned()),
                expires: date(created.expires),
                cursor: None,
            },
            link: created.link,
            uri: created.uri,
        })
    }
}

/// The prepared name of a configured host. The default is the first host.
pub(super) fn served(host: Option<&str>, config: &Config) -> Result<String, Failure> {
    let found = match host {
        Some(host) => BareJid::new(None, host)
            .ok()
            .and_then(|jid| config.host(jid.domain())),
        None => config.hosts.first(),
    };
    found.map(|host| host.name.clone()).ok_or_else(|| {
        let hosts = accounts::hosts_for_hint(host.unwrap_or_default(), config);
        let hosts: Vec<_> = hosts.map(|host| host.name.as_str()).collect();
        let what = format!("{} is not a host of this server", host.unwrap_or_default());
        let hint = format!("the configured hosts are: {}", hosts.join(", "));
        Failure::new(FailureKind::NotFound, what).hint(hint)
    })
}

pub(super) fn validity(seconds: Option<u64>) -> Result<Option<Duration>, Failure> {
    let valid_for = seconds.map(Duration::from_secs);
    if valid_for > Some(Duration::from_hours(VALID_HOURS_MAX.into())) {
        let what = "a link can be valid for at most 365 days";
        return Err(Failure::new(FailureKind::Usage, what));
    }
    Ok(valid_for)
}

fn failure(error: Error) -> Failure {
    let what = error.to_string();
    match error {
        Error::Account(error) => error.into(),
        Error::BadName => {
            Failure::new(FailureKind::Usage, what).hint("give the name without @ and the host")
        }
        Error::NameTaken => Failure::new(
            FailureKind::Exists,
            "an account with this name already exists",
        )
        .hint("for a forgotten password, run: eider user reset ACCOUNT"),
        Error::NameHasRights => Failure::new(FailureKind::Exists, what)
            .hint("take it out of `admins` and other options, or pass the rights on with: eider user release ACCOUNT"),
        Error::NotAllowed => Failure::new(FailureKind::Failed, "invitations are off for this host")
            .hint("set invitations = \"admins\" in its [[hosts]] section; a host with an account source has none"),
        _ => Failure::new(FailureKind::Failed, what),
    }
}

fn kind_name(kind: Kind) -> String {
    let name = match kind {
        Kind::Account => "account",
        Kind::Contact => "contact",
        Kind::Reset => "reset",
    };
    name.to_owned()
}

pub(super) fn info(record: InvitationRecord) -> InvitationInfo {
    InvitationInfo {
        cursor: Some(cursor(record.created_at, &record.id)),
        id: record.id,
        kind: kind_name(record.kind),
        host: record.host,
        name: record.localpart,
        inviter: record.inviter,
        expires: date(record.expires_at),
    }
}

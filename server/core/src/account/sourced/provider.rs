//! The periodic check of an account whose source is an OpenID Connect provider.

use eider_net::stream::Kick;
use eider_sources::oidc::{Oidc, Standing};
use eider_sources::{Fault, HostSource};
use eider_storage::{AccountSource, AccountSummary, StatusUpdate};
use eider_xmpp::jid::Jid;

use super::SourcedAccounts;
use super::binding::own_subject;
use super::recheck::Answer;
use crate::peers::messages;

impl SourcedAccounts {
    /// Takes the place of a lookup by name, which a provider does not offer.
    pub(super) async fn ask_provider(
        &self,
        source: &HostSource,
        oidc: &Oidc,
        account: &AccountSummary,
    ) -> Result<Answer, Fault> {
        // The host has changed to a provider. Its current users may claim their accounts, but those of former users stay bound.
        let status = &account.status;
        if !account.disabled
            && status.subject.is_some()
            && own_subject(status, source.kind).is_none()
        {
            let (storage, unbind) = (&self.changes.storage, StatusUpdate::Rebind(None));
            let updated = storage.account_update(account.id, &unbind, &[]).await;
            updated.map_err(Fault::new)?;
        }
        let grants = self.grants.get();
        let grants = grants.ok_or_else(|| Fault::new("the server is still starting"))?;
        let checked = grants.check(oidc, account.id).await;
        let standing = checked.inspect_err(|fault| source.record(Some(fault)))?;
        match standing {
            Standing::Renewed => return Ok(Answer::Allowed),
            Standing::Unexpired => return Ok(Answer::Unexpired),
            Standing::Refused => return Ok(Answer::Refused),
            Standing::Revoked => return Ok(Answer::Revoked),
            Standing::Undecided => return Ok(Answer::CannotTell),
            Standing::Lapsed | Standing::Unknown if account.disabled => {
                return Ok(Answer::CannotTell);
            }
            Standing::Lapsed | Standing::Unknown => {}
        }
        // Without a refresh token, nothing would ever end a device password, or a session from before the host had the provider.
        let login = self.changes.storage.account_by_id(account.id).await;
        if login.map_err(Fault::new)?.is_some_and(|login| {
            !login.device_passwords.is_empty() || login.status.source != AccountSource::Oidc
        }) {
            return Ok(Answer::Unverifiable);
        }
        if standing == Standing::Lapsed {
            self.reset_sessions(account).await;
        }
        Ok(Answer::CannotTell)
    }

    /// Makes an account's clients log in again, with a new access token. If its home does not answer, the next round does.
    async fn reset_sessions(&self, account: &AccountSummary) {
        let Ok(jid) = Jid::parse(&format!("{}@{}", account.localpart, account.host)) else {
            return;
        };
        let peers = &self.changes.sessions.peers;
        let _ = match peers.remote_slot(&jid) {
            Some(slot) => {
                peers
                    .ask(slot, &messages::ResetSessions { jid })
                    .get()
                    .await
            }
            None => Some(
                self.changes
                    .kick_locally(&jid, Kick::CredentialsChanged)
                    .await,
            ),
        };
    }
}

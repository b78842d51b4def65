//! The periodic check of an account whose source is an OpenID Connect provider.
//!
//! The *grant* is what this server has stored from the user's sign-in, mainly the refresh token.

use eider_net::stream::{Confirmation, Kick, PausedPasswords, SourceAccounts as _};
use eider_sources::oidc::{GrantStatus, Grants, Oidc};
use eider_sources::{Fault, HostSource};
use eider_storage::{AccountId, AccountSource, AccountSummary, LoginRecord, StatusUpdate};
use eider_xmpp::jid::{BareJid, Jid};

use super::SourcedAccounts;
use super::binding::own_subject;
use super::recheck::Answer;
use super::unclaimed;
use crate::account::changes::{Change, Error};
use crate::peers::messages;

impl SourcedAccounts {
    /// Checks an account by using its refresh token, because a provider offers no lookup by name.
    pub(super) async fn ask_provider(
        &self,
        source: &HostSource,
        oidc: &Oidc,
        account: &AccountSummary,
    ) -> Result<Answer, Fault> {
        // The account is bound to an id from the host's previous source. Unbind it, so that its user can claim it through the
        // provider. Disabled accounts belong to former users, and stay bound.
        let status = &account.status;
        if !account.disabled
            && status.subject.is_some()
            && own_subject(status, source.kind).is_none()
        {
            let (storage, unbind) = (&self.changes.storage, StatusUpdate::Rebind(None));
            let updated = storage.account_update(account.id, &unbind, &[]).await;
            updated.map_err(Fault::new)?;
        }
        let jid = BareJid::new(Some(&account.localpart), &account.host).map_err(Fault::new)?;
        let grants = self.ready_grants()?;
        if let Some(token) = grants.claim_replaced(account.id).await? {
            self.check_earlier_logins(&jid, account.id, token).await?;
        }
        let checked = grants.check(oidc, account.id).await;
        let standing = checked.inspect_err(|fault| source.record(Some(fault)))?;
        self.note_standing(account, &standing).await?;
        match &standing {
            GrantStatus::Renewed(person) => {
                if let Some(person) = person
                    && person.id == status.subject
                {
                    self.copy_details(source, &jid, account.id, person).await;
                }
                return Ok(Answer::Allowed);
            }
            GrantStatus::Unexpired => return Ok(Answer::Unexpired),
            GrantStatus::Refused => return Ok(Answer::Refused),
            GrantStatus::Revoked => return Ok(Answer::Revoked),
            GrantStatus::Undecided => return Ok(Answer::CannotTell),
            // `Lapsed`: there is no refresh token, and all access tokens have expired. `Unknown`: there is no readable grant.
            GrantStatus::Lapsed | GrantStatus::Unknown if account.disabled => {
                return Ok(Answer::CannotTell);
            }
            GrantStatus::Lapsed | GrantStatus::Unknown => {}
        }
        // There is no refresh token to check. Device passwords, and sessions from before the host used the provider, would
        // otherwise stay valid forever.
        let login = self.changes.storage.account_by_id(account.id).await;
        if let Some(login) = login.map_err(Fault::new)? {
            // Both answers disable the account.
            if login.status.source != AccountSource::Oidc {
                let offered = unclaimed::offer(&*self.changes.storage, &account.host, account.id);
                offered.await.map_err(Fault::new)?;
                return Ok(Answer::Unclaimed);
            }
            if self.has_unpaused_password(&account.host, &login).await? {
                return Ok(Answer::Unverifiable);
            }
        }
        if standing == GrantStatus::Lapsed {
            self.reset_sessions(account).await;
        }
        Ok(Answer::CannotTell)
    }

    pub(super) fn ready_grants(&self) -> Result<&Grants, Fault> {
        let grants = self.grants.get();
        grants.ok_or_else(|| Fault::new("the server is still starting"))
    }

    /// Does what a refusal and the next sign-in do together. Disabling the account closes its sessions, and ends its logins to
    /// the console and the account page. If this is interrupted, the periodic check repeats it, and then enables the account.
    pub(super) async fn pause_earlier_logins(
        &self,
        account: &BareJid,
        id: AccountId,
    ) -> Result<(), Error> {
        let storage = &self.changes.storage;
        let login = storage.account_by_id(id).await?;
        let is_enabled = login.is_some_and(|login| !login.disabled);
        if is_enabled {
            let suspend = Change::Update(StatusUpdate::Suspend);
            self.change(account, suspend).await?;
        }
        // A device password may have been created until the account was disabled.
        if let Some(login) = storage.account_by_id(id).await? {
            self.pause_device_passwords(account, &login).await?;
        }
        if is_enabled {
            let enable = Change::Update(StatusUpdate::DisabledBySource(false));
            self.change(account, enable).await?;
        }
        Ok(())
    }

    async fn has_unpaused_password(&self, host: &str, login: &LoginRecord) -> Result<bool, Fault> {
        if login.device_passwords.is_empty() {
            return Ok(false);
        }
        let paused = PausedPasswords::of(&*self.changes.storage, host, login.id);
        let paused = paused.get().await.map_err(Fault::new)?;
        let mut passwords = login.device_passwords.iter();
        Ok(passwords.any(|one| !paused.contains(&one.id)))
    }

    /// Starts or ends the time after which an account that cannot be checked gets notifications without their texts.
    async fn note_standing(
        &self,
        account: &AccountSummary,
        standing: &GrantStatus,
    ) -> Result<(), Fault> {
        let jid = BareJid::new(Some(&account.localpart), &account.host).map_err(Fault::new)?;
        let (config, storage) = (self.config.borrow().clone(), &*self.changes.storage);
        let Some(confirmation) = Confirmation::of(&config, &jid, account.id) else {
            return Ok(());
        };
        let noted = match standing {
            GrantStatus::Renewed(_) | GrantStatus::Unexpired => confirmation.record(storage).await,
            GrantStatus::Lapsed | GrantStatus::Unknown => confirmation.lapse(storage).await,
            GrantStatus::Refused | GrantStatus::Revoked | GrantStatus::Undecided => Ok(()),
        };
        noted.map_err(Fault::new)
    }

    /// Makes an account's clients log in again. If the account's home member does not answer, the next periodic check tries
    /// again.
    pub(super) async fn reset_sessions(&self, account: &AccountSummary) {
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

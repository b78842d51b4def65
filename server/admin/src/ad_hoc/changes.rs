//! The ad-hoc commands that change accounts, close sessions and send notices.

use eider_net::stream::Kick;
use eider_xep::commands::Outcome;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;

use super::client::Submission;
use super::{ACCOUNT, ACCOUNTS, ANNOUNCEMENT, PASSWORD, VERIFY};
use crate::operations::notices::{Announce, MotdSet, WelcomeSet};
use crate::operations::sessions::{SessionKick, SessionList};
use crate::operations::users::{UserAdd, UserEnable, UserFind, UserPasswd, UserRemove};
use crate::protocol::{FailureKind, Password};

/// The maximum number of users in one command.
const MAX_USERS: usize = 100;

fn done(text: &str) -> Outcome {
    Outcome::Done(text.to_owned())
}

impl Submission<'_> {
    pub(super) async fn add_user(&self) -> Result<Outcome, Outcome> {
        let (account, password) = (self.account(ACCOUNT)?, Some(self.password()?));
        self.client.call(UserAdd { account, password }).await?;
        Ok(done("The account has been created."))
    }

    pub(super) async fn change_password(&self) -> Result<Outcome, Outcome> {
        let (account, password) = (self.account(ACCOUNT)?, self.password()?);
        self.client.call(UserPasswd { account, password }).await?;
        Ok(done("The password has been changed."))
    }

    fn password(&self) -> Result<Password, Outcome> {
        let password = self.form.value(PASSWORD).unwrap_or_default();
        let minimum = self.request.config.registration.password_min_characters as usize;
        if password.chars().count() < minimum {
            let text = format!("the password needs at least {minimum} characters");
            return Err(Outcome::Failed(text));
        }
        if self
            .form
            .value(VERIFY)
            .is_some_and(|again| again != password)
        {
            return Err(Outcome::Failed("the passwords do not match".to_owned()));
        }
        Ok(Password(password.to_owned()))
    }

    /// The addresses in the form, without repetitions. Unless `keeps_resources` is set, they are reduced to bare JIDs.
    fn users(&self, keeps_resources: bool) -> Result<Vec<Jid>, Outcome> {
        let texts = self.values(ACCOUNTS);
        if texts.is_empty() || texts.len() > MAX_USERS {
            return Err(Outcome::Failed(format!(
                "enter between 1 and {MAX_USERS} accounts"
            )));
        }
        let mut users = Vec::new();
        for text in texts {
            let mut jid = self.user(text)?;
            if !keeps_resources {
                jid = jid.bare().to_jid();
            }
            if !users.contains(&jid) {
                users.push(jid);
            }
        }
        Ok(users)
    }

    /// Enables or disables accounts, or removes them if `enabled` is `None`. If one does not exist, none is changed.
    pub(super) async fn change_users(&self, enabled: Option<bool>) -> Result<Outcome, Outcome> {
        let users = self.users(false)?;
        for jid in &users {
            let account = jid.as_str().to_owned();
            self.client.call(UserFind { account }).await?;
        }
        for jid in &users {
            let account = jid.as_str().to_owned();
            match enabled {
                Some(enabled) => {
                    self.client
                        .call(UserEnable {
                            account,
                            enabled,
                            withdraw_mechanisms: None,
                        })
                        .await?;
                }
                None => {
                    self.client
                        .call(UserRemove {
                            account,
                            withdraw_messages: None,
                        })
                        .await?;
                }
            }
            // If the caller has disabled or removed its own account, the operation has left its session open. Close that session
            // after the answer has been sent.
            if enabled != Some(true)
                && let Some(own) = &self.request.session
                && own.bare.as_str() == jid.as_str()
            {
                let (changes, own) = (self.client.commands.accounts(), own.clone());
                self.request.afterwards.set(async move {
                    changes.kick(own.full.as_str(), Kick::AccountGone).await;
                });
            }
        }
        Ok(done("Done."))
    }

    /// XEP-0133 §4.5: a full JID names one session. The caller's own session is closed after the answer.
    pub(super) async fn end_sessions(&self) -> Result<Outcome, Outcome> {
        let users = self.users(true)?;
        for jid in &users {
            self.require_user(jid).await?;
        }
        let mut deferred_kicks = Vec::new();
        for jid in users {
            let jid = jid.as_str().to_owned();
            let own = self.request.session.as_ref();
            if own.is_some_and(|own| jid == own.full.as_str() || jid == own.bare.as_str()) {
                deferred_kicks.push(SessionKick { jid });
            } else if let Err(failure) = self.client.call(SessionKick { jid }).await
                && failure.kind != FailureKind::NotFound
            {
                return Err(failure.into());
            }
        }
        if !deferred_kicks.is_empty() {
            let client = self.client.clone();
            self.request.afterwards.set(async move {
                for kick in deferred_kicks {
                    // The session may have ended already.
                    let _ = client.call(kick).await;
                }
            });
        }
        Ok(done("Done."))
    }

    /// Fails unless the address has a session, or is an existing account. Anonymous users have only sessions.
    async fn require_user(&self, jid: &Jid) -> Result<(), Outcome> {
        let account = jid.bare_str().to_owned();
        let list = SessionList {
            account: Some(account.clone()),
            host: None,
            after: None,
            limit: None,
        };
        let sessions = self.client.call(list).await?;
        if sessions
            .iter()
            .any(|session| jid.is_bare() || session.jid == jid.as_str())
        {
            return Ok(());
        }
        if !jid.is_bare() {
            let error = StanzaError::new(StanzaCondition::ItemNotFound);
            return Err(Outcome::Refused(
                error.text(format!("{} has no session", jid.as_str())),
            ));
        }
        self.client.call(UserFind { account }).await?;
        Ok(())
    }

    pub(super) async fn announce(&self) -> Result<Outcome, Outcome> {
        let (host, text) = (self.host(), self.text(ANNOUNCEMENT));
        let count = self.client.call(Announce { host, text }).await?.count;
        Ok(Outcome::Done(format!("Sessions reached: {count}.")))
    }

    pub(super) async fn set_motd(&self, text: Option<String>) -> Result<Outcome, Outcome> {
        let host = self.host();
        self.client.call(MotdSet { host, text }).await?;
        Ok(done("Done."))
    }

    pub(super) async fn set_welcome(&self, text: Option<String>) -> Result<Outcome, Outcome> {
        let host = self.host();
        self.client.call(WelcomeSet { host, text }).await?;
        Ok(done("Done."))
    }
}

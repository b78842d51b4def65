//! XEP-0012: Last Activity
//!
//! A query to the server returns its uptime. A query to an account returns the seconds since the account went offline, with its
//! last status text, or 0 if it is online. A session can hide its presence from the requester, with a privacy list or by being
//! invisible, and then does not count as online.

use std::sync::{Arc, Weak};
use std::time::Instant;

use eider_config::Feature;
use eider_core::account::cache::CachedAccount;
use eider_core::account::reach::PrivacyList;
use eider_core::presence::Presence;
use eider_core::sessions::Sessions;
use eider_pubsub::Audience;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::last_activity;
use eider_xmpp::payload::privacy::Traffic;

use crate::pep::audience::Accounts;
use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler, storage_error};

pub(crate) const SPEC: Spec = Spec {
    number: 12,
    name: "Last Activity",
    version: "2.0",
    status: Status::Complete,
    note: "",
    features: &[(Target::Server, ns::LAST), (Target::Account, ns::LAST)],
    switch: Some(Feature::LastActivity),
};

/// Answers queries for the server's uptime and for the time since an account was last online.
pub struct LastActivities {
    /// Provides the recorded time at which each account was last available.
    pub presence: Weak<Presence>,
    pub sessions: Arc<Sessions>,
    /// Provides an account's contacts, privacy lists and available sessions.
    pub accounts: Arc<Accounts>,
    /// When the server was started.
    pub started: Instant,
}

impl LastActivities {
    /// The routes for the server and for accounts.
    pub fn routes(self: &Arc<Self>) -> Vec<Route> {
        [Target::Server, Target::Account]
            .map(|target| Route {
                target,
                ns: ns::LAST,
                name: "query",
                access: Access::Anyone,
                switch: Some(Feature::LastActivity),
                handler: handler(self, move |this, request| async move {
                    this.answer(target, &request).await
                }),
            })
            .into()
    }

    async fn answer(&self, target: Target, request: &Request) -> Answer {
        if request.set {
            return Err(StanzaError::new(StanzaCondition::NotAllowed));
        }
        match target {
            Target::Server => Ok(Some(last_activity::result(
                self.started.elapsed().as_secs(),
                "",
            ))),
            Target::Account => self.account(request).await,
            Target::Component(_) => Err(StanzaError::new(StanzaCondition::ServiceUnavailable)),
        }
    }

    /// §3: answers only those who may see the account's presence. Nobody else learns whether the account exists.
    async fn account(&self, request: &Request) -> Answer {
        let requester = request.from.bare();
        if requester != request.to {
            let contact = self.accounts.contact(&request.to, &requester).await;
            let contact = contact.map_err(|error| storage_error(&error))?;
            if !contact.sees_presence || contact.blocked {
                return Err(StanzaError::new(StanzaCondition::Forbidden));
            }
        }
        // The account is online if a session has sent available presence, and does not hide it from the requester.
        let online_answer = Ok(Some(last_activity::result(0, "")));
        if !self
            .accounts
            .available(&request.to, &request.from)
            .is_empty()
        {
            return online_answer;
        }
        // Otherwise the account appears offline, and its default privacy list decides. If that list hides its presence from the
        // requester, the time of its last presence is hidden too.
        let account = self.accounts.cache.load(&request.to).await;
        let account = account.map_err(|error| storage_error(&error))?;
        let denies = |account: &CachedAccount| {
            !account.allows(&request.from, PrivacyList::Default(Traffic::PresenceOut))
        };
        if account.as_deref().is_some_and(denies) {
            return Err(StanzaError::new(StanzaCondition::Forbidden));
        }
        let last = match (account, self.presence.upgrade()) {
            (Some(account), Some(presence)) => presence.last_activity(account.id).await,
            _ => Ok(None),
        };
        // A recorded time is reported even if a session is still connected, because an account that has sent unavailable presence
        // wants to appear offline. Without a recorded time, a connected session counts as online although it has sent no
        // presence, unless it hides from the requester.
        let Some(last) = last.map_err(|error| storage_error(&error))? else {
            let sessions = self.sessions.of(request.to.as_str());
            return if sessions.iter().all(|one| !one.shows_to(&request.from)) {
                // No time is recorded and no session is visible, so there is nothing to report.
                Err(StanzaError::new(StanzaCondition::ItemNotFound))
            } else {
                online_answer
            };
        };
        let now = eider_base::clock::timestamp();
        // Timestamps are in microseconds. The difference is negative if the clock was set back.
        let seconds = u64::try_from((now.0 - last.at.0) / 1_000_000).unwrap_or(0);
        Ok(Some(last_activity::result(seconds, &last.status)))
    }
}

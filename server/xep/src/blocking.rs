//! XEP-0191: Blocking Command

use std::sync::Arc;

use eider_config::Feature;
use eider_core::account::cache::AccountCache;
use eider_core::hooks::report_events;
use eider_core::messages::stanza_ids::StanzaIds;
use eider_core::presence::Presence;
use eider_core::sessions::known_versions::BLOCK_LIST_PUSH;
use eider_core::sessions::mailbox::Delivery;
use eider_core::sessions::{SessionHandle, Sessions};
use eider_core::spam::remote_strangers::PerMinute;
use eider_storage::{AccountId, BlockList, Report, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::blocking::{Change, Error, block_list};
use eider_xmpp::payload::reporting::{Report as Submitted, reports};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use crate::{
    Access, Answer, Request, Route, Spec, Status, Target, handler, privacy, reported_messages,
    storage_error,
};

pub(crate) const SPEC: Spec = Spec {
    number: 191,
    name: "Blocking Command",
    version: "1.3",
    status: Status::Complete,
    note: "",
    features: &[(Target::Server, ns::BLOCKING)],
    switch: Some(Feature::Blocking),
};

/// XEP-0377: abuse reports for administrators, sent with a block request.
pub(crate) const REPORTS_SPEC: Spec = Spec {
    number: 377,
    name: "Blocking Command Reports",
    version: "0.4.1",
    status: Status::Complete,
    note: "administrators can forward a report if the reporter has agreed",
    features: &[(Target::Server, ns::REPORTING)],
    switch: Some(Feature::Blocking),
};

/// The limit on reports per account and minute. Beyond it, the block applies but the report is discarded.
const REPORTS_PER_MINUTE: u32 = 20;

/// Finds out whom a report about a room's messages concerns. The group chat service implements it.
pub trait RoomReports: Send + Sync {
    /// Removes the messages of rooms that the reporter may not read. If the reporter may know who wrote them, replaces the
    /// nickname with that person. Returns whether the originally reported address should still be blocked.
    fn examine<'a>(
        &'a self,
        reporter: &'a SessionHandle,
        report: &'a mut Submitted,
    ) -> BoxFuture<'a, Result<bool, eider_storage::Error>>;

    /// Resolves the ids that a report names.
    fn stanza_ids(&self) -> &StanzaIds;
}

/// Handles block list requests.
pub struct Blocking {
    pub rooms: Box<dyn RoomReports>,
    pub storage: Arc<dyn Storage>,
    /// The cached lists, against which every stanza is checked.
    pub cache: Arc<AccountCache>,
    /// Updates presence after a change.
    pub presence: Arc<Presence>,
    /// The sessions that are notified of changes.
    pub sessions: Arc<Sessions>,
    /// Counts each account's reports.
    pub reported: Mutex<PerMinute<BareJid>>,
}

fn refusal(error: Error) -> StanzaError {
    let condition = match error {
        Error::Malformed => StanzaCondition::BadRequest,
        Error::Jid => StanzaCondition::JidMalformed,
    };
    StanzaError::new(condition).text(error.to_string())
}

impl Blocking {
    /// The routes for reading the list, blocking and unblocking.
    pub fn routes(self: &Arc<Self>) -> Vec<Route> {
        ["blocklist", "block", "unblock"]
            .map(|name| Route {
                target: Target::Account,
                ns: ns::BLOCKING,
                name,
                access: Access::Own,
                switch: Some(Feature::Blocking),
                handler: handler(
                    self,
                    |this, request| async move { this.answer(&request).await },
                ),
            })
            .into()
    }

    async fn answer(&self, request: &Request) -> Answer {
        let session = request.own_session()?;
        let account = session
            .account
            .ok_or_else(|| StanzaError::new(StanzaCondition::ServiceUnavailable))?;
        match (request.payload.name(), request.set) {
            ("blocklist", false) => self.list(session, account).await,
            ("block" | "unblock", true) => {
                let mut change = Change::parse(&request.payload).map_err(refusal)?;
                let mut reports = Vec::new();
                if let Change::Block(jids) = &mut change {
                    let examined = self.examine_reports(request, session, jids).await;
                    reports = examined.map_err(|error| storage_error(&error))?;
                }
                self.change(request, session, account, change).await?;
                self.store_reports(request, session, reports).await?;
                Ok(None)
            }
            _ => Err(StanzaError::new(StanzaCondition::BadRequest)),
        }
    }

    /// §3.2: returns the list, and subscribes the session to its changes.
    async fn list(&self, session: &SessionHandle, account: AccountId) -> Answer {
        session.set_blocking_interest();
        let list = self.storage.blocking_list(account).await;
        let list = list.map_err(|error| storage_error(&error))?;
        session.change_known_versions(|known| known.block_list = Some(list.version));
        Ok(Some(block_list(list.jids.iter().map(String::as_str))))
    }

    /// §3.3 to §3.5: blocks or unblocks addresses. The change takes effect before the result is sent.
    async fn change(
        &self,
        request: &Request,
        session: &SessionHandle,
        account: AccountId,
        change: Change,
    ) -> Answer {
        let texts = |jids: &[Jid]| jids.iter().map(|jid| jid.as_str().to_owned()).collect();
        // On success, this holds the list's new version and the addresses that were unblocked.
        let changed = match &change {
            Change::Block(jids) => {
                if jids
                    .iter()
                    .any(|jid| jid.bare_str() == session.bare.as_str())
                {
                    return Err(StanzaError::new(StanzaCondition::NotAllowed));
                }
                let limit = request.config.limits.blocked_jids;
                let jids: Vec<String> = texts(jids);
                let added = self.storage.blocking_add(account, &jids, limit).await;
                added.map(|list| (list.version, Vec::new()))
            }
            Change::Unblock(jids) => {
                let removed: Vec<String> = texts(jids);
                let removed = self.storage.blocking_remove(account, Some(&removed));
                removed.await.map(|list| (list.version, jids.clone()))
            }
            Change::UnblockAll => self.unblock_all(account).await,
        };
        // The cache is invalidated even after an error, because the change may have been stored.
        self.invalidate(&session.bare);
        let (version, unblocked) = changed.map_err(|error| match error {
            eider_storage::Error::Conflict(_) => StanzaError::over("blocked_jids"),
            other => storage_error(&other),
        })?;
        let hidden = match &change {
            Change::Block(jids) => self.presence.blocked(&session.bare, jids).await,
            Change::Unblock(_) | Change::UnblockAll => Ok(()),
        };
        privacy::push_default(self, session).await;
        let (sessions, presence) = (self.sessions.clone(), self.presence.clone());
        let account = session.bare.clone();
        request.afterwards.set(async move {
            for session in sessions.of(account.as_str()) {
                if session.blocking_interest() {
                    push_version(&session, version, &change);
                }
            }
            log_presence(&account, presence.unblocked(&account, &unblocked).await);
        });
        hidden.map_err(|error| incomplete(&error))?;
        Ok(None)
    }

    /// Drops the cached copy of a block list that may have changed. It also sets `may_block` on the account's sessions, because
    /// rooms skip the block list for a session without that flag.
    pub(crate) fn invalidate(&self, account: &BareJid) {
        self.cache.forget(account.as_str());
        for session in self.sessions.of(account.as_str()) {
            session.set_may_block(true);
        }
    }

    /// The reports of a block request that are within the limit. If a report's nickname is resolved to a person,
    /// `blocked` is updated to match.
    async fn examine_reports(
        &self,
        request: &Request,
        session: &SessionHandle,
        blocked: &mut Vec<Jid>,
    ) -> Result<Vec<Submitted>, eider_storage::Error> {
        let account = &session.bare;
        let now = eider_base::clock::timestamp();
        let mut accepted = Vec::new();
        for mut report in reports(&request.payload) {
            if !self
                .reported
                .lock()
                .count(account.clone(), 1, REPORTS_PER_MINUTE, now)
            {
                tracing::info!(%account, "too many abuse reports from one account in a minute; the rest are discarded");
                break;
            }
            let given = report.jid.clone();
            if !self.rooms.examine(session, &mut report).await? {
                blocked.retain(|jid| *jid != given);
            }
            if !blocked.contains(&report.jid) {
                blocked.push(report.jid.clone());
            }
            accepted.push(report);
        }
        Ok(accepted)
    }

    /// XEP-0377 §6: stores the reports of a block request. The block applies even if this fails.
    async fn store_reports(
        &self,
        request: &Request,
        session: &SessionHandle,
        reports: Vec<Submitted>,
    ) -> Result<(), StanzaError> {
        let account = &session.bare;
        let now = eider_base::clock::timestamp();
        for submitted in reports {
            let report = Report {
                id: crate::pep::token(),
                host: account.domain().to_owned(),
                at: now,
                reporter: account.as_str().to_owned(),
                reported: submitted.jid.as_str().to_owned(),
                reason: submitted.reason,
                text: submitted.text,
                messages: submitted.messages,
                to_origin: submitted.to_origin,
                to_third_party: submitted.to_third_party,
                ..Report::default()
            };

            let ids = self.rooms.stanza_ids();
            let copies = Box::pin(reported_messages::copies(
                &*self.storage,
                ids,
                &report,
                &submitted.decrypted,
            ))
            .await;
            let copies = match copies {
                Ok(copies) => copies,
                Err(error) if error.is_transient() => return Err(incomplete(&error)),
                Err(error) => {
                    tracing::warn!(%account, %error, "cannot copy the messages of an abuse report");
                    Vec::new()
                }
            };

            let limit = request.config.limits.abuse_reports;
            let added = async {
                let events = report_events(&*self.storage, &request.config, &report).await?;
                self.storage
                    .report_add(&report, &copies, limit, &events)
                    .await
            };
            match added.await {
                Ok(()) => tracing::info!(%account, reported = report.reported, "abuse reported"),
                Err(error) if error.is_transient() => return Err(incomplete(&error)),
                Err(error) => tracing::warn!(%account, %error, "cannot store an abuse report"),
            }
        }
        Ok(())
    }

    /// Empties the list, and returns its new version and the addresses that were on it.
    async fn unblock_all(
        &self,
        account: AccountId,
    ) -> Result<(i64, Vec<Jid>), eider_storage::Error> {
        let before = self.storage.blocking_list(account).await?;
        let after = self.storage.blocking_remove(account, None).await?;
        Ok((after.version, addresses(&before)))
    }
}

fn addresses(list: &BlockList) -> Vec<Jid> {
    let parsed = list.jids.iter().filter_map(|jid| Jid::parse(jid).ok());
    parsed.collect()
}

/// The error for a block that is in force, but whose presence or reports have failed. Repeating the request completes it.
fn incomplete(error: &eider_storage::Error) -> StanzaError {
    storage_error(error)
        .text("the address is blocked, but the request is incomplete: send it again")
}

/// Logs a failure to update presence.
pub(crate) fn log_presence(account: &BareJid, updated: Result<(), eider_storage::Error>) {
    if let Err(error) = updated {
        tracing::warn!(%account, %error, "cannot update presence after a change to the block list");
    }
}

/// §3.3: pushes a change to a session.
pub(crate) fn push(session: &SessionHandle, change: Element) {
    push_with_id(session, crate::pep::token(), change);
}

/// Pushes the change that leads to this version of the block list.
fn push_version(session: &SessionHandle, version: i64, change: &Change) {
    let id = format!("{BLOCK_LIST_PUSH}{version}-{}", crate::pep::token());
    push_with_id(session, id, change.to_element());
}

/// Replaces a client's copy of the block list, whose changes are not recorded one by one.
pub fn push_whole_list(session: &SessionHandle, list: &BlockList) {
    let blocked = addresses(list);
    if blocked.is_empty() {
        push_version(session, list.version, &Change::UnblockAll);
    } else {
        push(session, Change::UnblockAll.to_element());
        push_version(session, list.version, &Change::Block(blocked));
    }
}

fn push_with_id(session: &SessionHandle, id: String, change: Element) {
    let push = Element::new("iq", ns::CLIENT)
        .with_attr("type", "set")
        .with_attr("id", id)
        .with_attr("to", session.full.as_str())
        .with_child(change);
    let _ = session
        .mailbox
        .push(Delivery::push(Stanza::from_element(&push)));
}

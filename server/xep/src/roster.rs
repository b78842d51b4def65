//! RFC 6121 §2: handles the roster requests of clients.

use std::sync::Arc;

use eider_base::errors::unconfirmed;
use eider_config::{Config, Feature};
use eider_core::presence::{Effects, Presence, roster_limits, roster_push};
use eider_core::roster::{RosterReply, Rosters};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::Delivery;
use eider_storage::{AccountId, Subscription};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::roster::{Change, Limits, parse_get, parse_set, query};
use tokio::sync::OwnedMutexGuard;

use crate::{Access, Answer, Request, Route, Target, handler};

/// The route for reading and changing an account's own roster.
pub fn routes(rosters: &Arc<Rosters>, presence: &Arc<Presence>) -> Vec<Route> {
    let parts = (rosters.clone(), presence.clone());
    vec![Route {
        target: Target::Account,
        ns: ns::ROSTER,
        name: "query",
        access: Access::Anyone,
        switch: Some(Feature::Roster),
        handler: handler(&parts, |(rosters, presence), request| async move {
            match (request.is_own(), request.set) {
                (true, false) => get(&rosters, request).await,
                (true, true) => set(rosters, presence, request).await,
                // RFC 6121 §2.3.3
                (false, true) => Err(StanzaError::new(StanzaCondition::Forbidden)),
                (false, false) => Err(StanzaError::new(StanzaCondition::ServiceUnavailable)),
            }
        }),
    }]
}

/// RFC 6121 §2.1.3 and §2.6: returns the roster, or the changes since the client's version. The roster stays locked until the
/// answer is queued, so that the push of a later change cannot overtake it.
async fn get(rosters: &Rosters, request: Request) -> Answer {
    let known_version = parse_get(&request.payload).map_err(|e| e.to_error())?;
    let session = request.own_session()?.clone();
    // RFC 6121 §2.1.6: a session that has requested the roster gets its pushes from now on.
    session.set_interested();
    // An anonymous user has no roster.
    let Some(account) = session.account else {
        return Ok(Some(query(None, [])));
    };
    let lock = rosters.lock(account).await;
    let got = rosters
        .get(
            account,
            known_version.as_deref(),
            request.config.limits.roster_items,
        )
        .await;
    let (result, pushes) = match got.map_err(|e| e.to_error())? {
        RosterReply::Whole(query) => (Some(query), Vec::new()),
        RosterReply::Changes(pushes) => (None, pushes),
    };
    let newest = result.as_ref().or(pushes.last());
    let version = newest.and_then(|newest| newest.attr("ver"));
    if let Some(version) = version.or(known_version.as_deref()) {
        session.change_known_versions(|known| known.note_roster(version));
    }

    request.afterwards.set(async move {
        for push in pushes {
            let push = roster_push(&session, push);
            let _ = session.mailbox.push(Delivery::answer(push));
        }
        drop(lock);
    });
    Ok(result)
}

/// RFC 6121 §2.3 to §2.5: adds, changes or removes a contact. The push and any presence are sent before the result.
async fn set(rosters: Arc<Rosters>, presence: Arc<Presence>, request: Request) -> Answer {
    let limits = Limits {
        max_groups: request.config.limits.roster_groups_per_item as usize,
        ..Limits::default()
    };
    let change = parse_set(&request.payload, &limits).map_err(|e| e.to_error())?;
    let session = request.own_session()?;
    let (Change::Put { jid, .. } | Change::Remove { jid }) = &change;
    // Refuse anonymous users, and an account that names itself as the contact.
    let account = session
        .account
        .filter(|_| jid.as_str() != session.bare.as_str())
        .ok_or_else(|| StanzaError::new(StanzaCondition::NotAllowed))?;
    let roster = RosterEdit {
        rosters: &rosters,
        presence: &presence,
        account,
        bare: &request.to,
        subscription: component_subscription(&request, session, jid),
    };
    let (lock, push, effects) = roster.write(&request.config, change).await?;
    presence.push_roster(&request.to, &push);
    drop(lock);
    if !presence.run_effects(&request.config, effects).await {
        return Err(unconfirmed());
    }
    Ok(None)
}

/// The subscription that a component sets between an account and one of the component's own users. Gateways use this to import
/// contacts who have already agreed. Clients cannot set it.
fn component_subscription(
    request: &Request,
    session: &SessionHandle,
    contact: &Jid,
) -> Option<Subscription> {
    // A component acts for the account (XEP-0356) through a handle without a resource.
    let is_sent_by_component = session.full.resource().is_none();
    let is_of_component = request.config.component(contact.domain()).is_some();
    let item = request.payload.first_child();
    let item = item.filter(|_| is_sent_by_component && is_of_component && contact.is_bare())?;
    match item.attr("subscription")? {
        "none" => Some(Subscription::None),
        "to" => Some(Subscription::To),
        "from" => Some(Subscription::From),
        "both" => Some(Subscription::Both),
        _ => None,
    }
}

/// The roster's lock, the roster push to send while holding it, and the presence to send afterwards.
type Written = (OwnedMutexGuard<()>, Element, Effects);

/// The context for one change to an account's roster.
struct RosterEdit<'a> {
    rosters: &'a Rosters,
    presence: &'a Arc<Presence>,
    account: AccountId,
    bare: &'a BareJid,
    /// The new subscription state, or `None` to keep the current one.
    subscription: Option<Subscription>,
}

impl RosterEdit<'_> {
    async fn write(&self, config: &Config, change: Change) -> Result<Written, StanzaError> {
        let lock = self.rosters.lock(self.account).await;
        match change {
            Change::Put { jid, name, groups } => {
                let limits = roster_limits(config);
                let name = name.as_deref();
                let put =
                    self.rosters
                        .put(self.account, &jid, name, &groups, self.subscription, limits);
                let push = put.await.map_err(|e| e.to_error())?;
                // A contact who is now subscribed gets the account's current presence.
                let effects = match self.subscription {
                    Some(Subscription::From | Subscription::Both) => {
                        self.presence.shown(self.bare, &jid.bare())
                    }
                    _ => Effects::default(),
                };
                Ok((lock, push, effects))
            }
            Change::Remove { jid } => {
                let removal = self.rosters.remove(self.account, &jid).await;
                let removal = removal.map_err(|e| e.to_error())?;
                let effects = self.presence.removed(self.bare, &jid.bare(), &removal);
                Ok((lock, removal.push, effects))
            }
        }
    }
}

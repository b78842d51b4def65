//! XEP-0016: Privacy Lists, which are also the basis of XEP-0126. The lists are applied in `core/src/account/privacy.rs`.
//!
//! A privacy list is a named, ordered list of rules that allow or deny stanzas. A session uses its *active* list if it has
//! selected one, and otherwise the account's *default* list. The block list (XEP-0191) consists of the addresses that the default
//! list denies unconditionally, so a change to one can change the other.

use std::collections::BTreeSet;
use std::sync::Arc;

use eider_config::Feature;
use eider_core::account::privacy::Lists;
use eider_core::sessions::SessionHandle;
use eider_storage::LoginRecord;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::blocking;
use eider_xmpp::payload::privacy::{self, Change, Item, Subject};

use crate::blocking::{Blocking, log_presence, push};
use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler, storage_error};

pub(crate) const SPEC: Spec = Spec {
    number: 16,
    name: "Privacy Lists",
    version: "1.7",
    status: Status::Complete,
    note: "the block list also applies to a session with an active list",
    features: &[(Target::Server, ns::PRIVACY)],
    switch: Some(Feature::PrivacyLists),
};

pub(crate) const INVISIBILITY_SPEC: Spec = Spec {
    number: 126,
    name: "Invisibility",
    version: "1.1",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::PrivacyLists),
};

/// The maximum number of lists per account.
const LISTS_MAX: usize = 32;
/// How often a change is attempted while other sessions change the lists too.
const ATTEMPTS: usize = 5;

/// The route for all privacy list requests. It uses [`Blocking`], because changing the default list changes the block list too.
pub fn routes(parts: &Arc<Blocking>) -> Vec<Route> {
    vec![Route {
        target: Target::Account,
        ns: ns::PRIVACY,
        name: "query",
        access: Access::Own,
        switch: Some(Feature::PrivacyLists),
        handler: handler(parts, |parts, request| async move {
            let session = request.own_session()?;
            if request.set {
                set(&parts, &request, session).await
            } else {
                get(&parts, &request, session).await
            }
        }),
    }]
}

/// XEP-0191 §5: a change to the block list changes the default list. The push has only the list's name, and goes only to
/// clients that have read their lists.
pub(crate) async fn push_default(parts: &Blocking, session: &SessionHandle) {
    let mut sessions = parts.sessions.of(session.bare.as_str());
    sessions.retain(|one| one.privacy.get().is_some_and(|state| state.is_interested));
    if !sessions.is_empty()
        && let Ok((_, lists)) = read(parts, session).await
        && let Some(name) = &lists.default
    {
        for session in &sessions {
            push(session, privacy::list(name, &[]));
        }
    }
}

async fn read(
    parts: &Blocking,
    session: &SessionHandle,
) -> Result<(LoginRecord, Lists), StanzaError> {
    let unavailable = || StanzaError::new(StanzaCondition::ServiceUnavailable);
    let account = session.account.ok_or_else(unavailable)?;
    let record = parts.storage.account_by_id(account).await;
    let record = record.map_err(|error| storage_error(&error))?;
    let record = record.ok_or_else(unavailable)?;
    let lists = Lists::of(&session.bare, &record).map_err(|error| storage_error(&error))?;
    Ok((record, lists))
}

fn find<'a>(lists: &'a Lists, name: &str) -> Result<&'a [Item], StanzaError> {
    let items = lists.lists.get(name).map(Vec::as_slice);
    items.ok_or_else(|| StanzaError::new(StanzaCondition::ItemNotFound))
}

/// §2.3: returns one list, or the names of all lists.
async fn get(parts: &Blocking, request: &Request, session: &SessionHandle) -> Answer {
    let name = privacy::requested(&request.payload)?;
    session.change_privacy(|state| state.is_interested = true);
    let (_, lists) = read(parts, session).await?;
    Ok(Some(match name {
        Some(name) => privacy::list(name, find(&lists, name)?),
        None => privacy::names(
            session.active_list().as_deref(),
            lists.default.as_deref(),
            lists.lists.keys().map(String::as_str),
        ),
    }))
}

/// §2.4 to §2.8: edits, removes or selects a list. The change applies before the result is sent.
async fn set(parts: &Arc<Blocking>, request: &Request, session: &SessionHandle) -> Answer {
    let change = Change::parse(&request.payload)?;
    if let Change::Put(_, items) = &change {
        check_groups(parts, &session.bare, items).await?;
    }
    let (blocked, unblocked) = store(parts, request, session, &change).await?;
    let (account, presence) = (session.bare.clone(), &parts.presence);
    // Repeating the request would not help, because the addresses would no longer be newly blocked.
    if !blocked.is_empty() && presence.blocked(&account, &blocked).await.is_err() {
        presence.blocked_later(account.clone(), blocked.clone());
    }
    let active = match &change {
        Change::Active(name) => Some((session.key, name.clone())),
        _ => None,
    };
    // Load the stored lists into the account's sessions. If the database fails, that is retried in the background.
    let applied = presence.apply_lists(&account, active).await;
    if applied.is_err() {
        presence.apply_lists_later(&account);
    }
    let parts = parts.clone();
    request.afterwards.set(async move {
        for session in parts.sessions.of(account.as_str()) {
            if let Change::Put(name, _) = &change {
                push(&session, privacy::list(name, &[]));
            }
            if session.blocking_interest() && !blocked.is_empty() {
                push(
                    &session,
                    blocking::Change::Block(blocked.clone()).to_element(),
                );
            }
            if session.blocking_interest() && !unblocked.is_empty() {
                push(
                    &session,
                    blocking::Change::Unblock(unblocked.clone()).to_element(),
                );
            }
        }
        log_presence(
            &account,
            parts.presence.unblocked(&account, &unblocked).await,
        );
    });
    applied
        .map(|()| None)
        .map_err(|error| storage_error(&error))
}

/// §2.1: a group must exist in the roster.
async fn check_groups(
    parts: &Blocking,
    account: &BareJid,
    items: &[Item],
) -> Result<(), StanzaError> {
    let contacts = parts.presence.contacts(account).await;
    let contacts = contacts.map_err(|error| storage_error(&error))?;
    let groups = contacts.groups();
    let is_unknown = |item: &Item| matches!(&item.subject, Subject::Group(name) if !groups.contains(name.as_str()));
    if items.iter().any(is_unknown) {
        Err(StanzaError::new(StanzaCondition::ItemNotFound)
            .text("an item names a group that is not in the roster"))
    } else {
        Ok(())
    }
}

/// Stores the changed lists together with their block list. Returns the addresses that this has blocked and unblocked.
async fn store(
    parts: &Arc<Blocking>,
    request: &Request,
    session: &SessionHandle,
    change: &Change,
) -> Result<(Vec<Jid>, Vec<Jid>), StanzaError> {
    let account = &session.bare;
    for _ in 0..ATTEMPTS {
        let (record, before) = read(parts, session).await?;
        let after = changed(parts, session, &before, change)?;
        let json = serde_json::to_string(&after).expect("lists have a JSON form");
        let json = (!after.lists.is_empty()).then_some(json.as_str());
        // Skip the write if nothing has changed. Activating a list can need one: an account that had only a block list gets a
        // default list from it, which is not stored yet.
        if *change == Change::Active(None) || json == record.privacy_lists.as_deref() {
            return Ok((Vec::new(), Vec::new()));
        }
        check_limits(request, &before, &after)?;
        let (old_blocks, new_blocks) = (before.blocks(account), after.blocks(account));
        let jids: BTreeSet<String> = new_blocks
            .iter()
            .map(|jid| jid.as_str().to_owned())
            .collect();
        let (jids, version) = (Vec::from_iter(jids), record.block_list.version);
        // The write succeeds only if the block list still has the version that was read. Every write increments it.
        let stored = parts.storage.privacy_set(record.id, json, &jids, version);
        let stored = stored.await;
        // The cache is invalidated even after an error, because the change may have been stored.
        parts.invalidate(account);
        match stored {
            Ok(true) => {
                let blocked = new_blocks.difference(&old_blocks).cloned().collect();
                return Ok((
                    blocked,
                    old_blocks.difference(&new_blocks).cloned().collect(),
                ));
            }
            // Another request has changed the lists since they were read, so start again.
            Ok(false) => {}
            Err(error) => {
                parts.presence.apply_lists_later(account);
                return Err(storage_error(&error));
            }
        }
    }
    Err(StanzaError::new(StanzaCondition::ResourceConstraint)
        .text("the lists are being changed concurrently"))
}

/// The lists after a change. A list that applies to another session can be edited, but not removed or replaced (§2.2, rule 11).
fn changed(
    parts: &Blocking,
    session: &SessionHandle,
    before: &Lists,
    change: &Change,
) -> Result<Lists, StanzaError> {
    let mut others = parts.sessions.of(session.bare.as_str());
    others.retain(|other| other.key != session.key);
    let active: Vec<Option<String>> = others.iter().map(|other| other.active_list()).collect();
    let mut after = before.clone();
    match change {
        Change::Active(None) => {}
        Change::Active(Some(name)) => _ = find(before, name)?,
        Change::Default(name) => {
            name.as_ref().map(|name| find(before, name)).transpose()?;
            after.default.clone_from(name);
        }
        Change::Put(name, items) => _ = after.lists.insert(name.clone(), items.clone()),
        Change::Remove(name) => {
            find(before, name)?;
            after.lists.remove(name);
            after.default.take_if(|default| default == name);
        }
    }
    // Whether another session loses the list that applies to it. Without an active list, that is the default list.
    let is_lost = |active: &Option<String>| match active {
        Some(name) => before.lists.contains_key(name) && !after.lists.contains_key(name),
        None => before.default.is_some() && before.default != after.default,
    };
    if active.iter().any(is_lost) {
        return Err(StanzaError::new(StanzaCondition::Conflict)
            .text("the list applies to another session of this account"));
    }
    Ok(after)
}

/// Refuses a change that exceeds a limit, unless the lists were at least as large before.
fn check_limits(request: &Request, before: &Lists, after: &Lists) -> Result<(), StanzaError> {
    // The three sizes, in the order of `limits` below. Items that form the block list count only towards its limit.
    let sizes = |lists: &Lists| {
        let items: usize = lists.lists.values().map(Vec::len).sum();
        let blocks = lists.blocks(&request.to).len();
        [lists.lists.len(), items - blocks, blocks]
    };
    let limits = &request.config.limits;
    let limits = [
        ("privacy_lists", LISTS_MAX, "privacy lists"),
        (
            "privacy_list_items",
            limits.privacy_list_items as usize,
            "items in its privacy lists",
        ),
        (
            "blocked_jids",
            limits.blocked_jids as usize,
            "blocked addresses",
        ),
    ];
    let sizes = sizes(before).into_iter().zip(sizes(after));
    for ((limit, max, noun), (old_size, new_size)) in limits.into_iter().zip(sizes) {
        if new_size > max.max(old_size) {
            let text = format!("an account can have at most {max} {noun}");
            return Err(StanzaError::over(limit).kind(ErrorType::Modify).text(text));
        }
    }
    Ok(())
}

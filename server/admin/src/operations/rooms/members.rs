//! Room membership: subscribes and invites the members that an operation adds, and lists the rooms of a user.
//!
//! A *member* here is an account with the affiliation owner, admin or member. A member who is also *subscribed* (MUC/Sub) gets
//! the room's messages without joining it.

use std::collections::{HashMap, HashSet};

use eider_config::Host;
use eider_core::account::changes::AccountChanges;
use eider_core::account::succession;
use eider_core::peers::FeatureLevel;
use eider_core::presence::RoomChange;
use eider_storage::{MembershipFilter, RoomAffiliation};
use eider_xmpp::jid::BareJid;
use futures_util::future::join_all;

use super::{RoomInfo, RoomList, host_of, info};
use crate::address::normal_form;
use crate::declared::removals;
use crate::operations::Context;
use crate::paging::Page;
use crate::protocol::{Failure, FailureKind};
use crate::{acting, grant};

const INVITATIONS_AT_ONCE: usize = 64;
const ACCOUNTS_PER_QUERY: usize = 500;
const ROOMS_PER_QUERY: u32 = 500;

fn is_membership(affiliation: &str) -> bool {
    matches!(affiliation, "owner" | "admin" | "member")
}

/// Treats the new members whose host the caller does not administer as if a user had invited them, and returns them. This needs
/// the real caller, so the operation must not be forwarded to another member.
async fn invite_outsiders(
    context: &Context,
    room: &BareJid,
    known: &HashMap<&str, &RoomAffiliation>,
    change: &mut RoomChange,
) -> Result<Vec<BareJid>, Failure> {
    let is_outsider = |account: &BareJid| {
        account.localpart().is_some()
            && context.config.host(account.domain()).is_some()
            && !context.caller.hosts.allows(account.domain())
            && !known
                .get(account.as_str())
                .is_some_and(|row| row.is_member())
    };
    let members = change
        .affiliations
        .iter()
        .filter(|(_, to)| is_membership(to));
    let mut outsiders: Vec<BareJid> = members
        .filter_map(|(jid, _)| BareJid::parse(jid).ok())
        .filter(is_outsider)
        .collect();
    outsiders.sort_by(|one, other| one.as_str().cmp(other.as_str()));
    outsiders.dedup();
    if outsiders.is_empty() {
        return Ok(outsiders);
    }

    let inviters = inviters(context, room, change).await?;
    for outsider in &outsiders {
        // Somebody who has registered or subscribed has asked for it.
        let has_asked = known
            .get(outsider.as_str())
            .is_some_and(|row| row.nick.is_some());
        if !has_asked {
            check_invitation(context, &inviters, outsider).await?;
        }
    }

    // A room on a member of the previous release would not understand the order.
    let peers = &context.live()?.accounts.sessions.peers;
    if !peers.all_support(FeatureLevel::V0_7) {
        return Ok(Vec::new());
    }
    change.invited = outsiders.iter().map(BareJid::to_string).collect();
    Ok(outsiders)
}

/// The users on whose behalf the caller adds members: its own account, or else the room's owners on its hosts.
async fn inviters(
    context: &Context,
    room: &BareJid,
    change: &RoomChange,
) -> Result<Vec<BareJid>, Failure> {
    if let Some(account) = grant::own_account(&context.caller) {
        return Ok(vec![account]);
    }
    let stored = succession::owners(context.storage(), room)
        .await?
        .unwrap_or_default();
    let changed = change.affiliations.iter().filter(|(_, to)| to == "owner");
    let mut owners = Vec::new();
    for jid in stored.iter().chain(changed.map(|(jid, _)| jid)) {
        if let Ok(owner) = BareJid::parse(jid)
            && context.caller.hosts.allows(owner.domain())
        {
            owners.push(owner);
        }
    }
    Ok(owners)
}

/// Refuses an account that none of the `inviters` could invite, because members get mention and push notifications.
async fn check_invitation(
    context: &Context,
    inviters: &[BareJid],
    account: &BareJid,
) -> Result<(), Failure> {
    if inviters.is_empty() {
        return Ok(());
    }
    let rooms = &context.live()?.rooms;
    for inviter in inviters {
        if rooms.may_invite(inviter, account).await? {
            return Ok(());
        }
    }
    let what = format!("you cannot add {account} to this room");
    Err(Failure::new(FailureKind::Forbidden, what)
        .hint("ask an administrator of that account's host"))
}

/// The names of the host's accounts in a change that exist, and that no account source manages.
async fn local_accounts(
    context: &Context,
    host: &Host,
    change: &RoomChange,
) -> Result<HashSet<String>, Failure> {
    let accounts = change
        .affiliations
        .iter()
        .filter_map(|(jid, _)| BareJid::parse(jid).ok());
    let names = accounts
        .filter(|account| account.domain() == host.name)
        .filter_map(|account| account.localpart().map(str::to_owned));
    let names = Vec::from_iter(names.filter(|name| !host.is_from_source(name)));

    let mut existing = HashSet::new();
    for page in names.chunks(ACCOUNTS_PER_QUERY) {
        existing.extend(context.storage().account_existing(&host.name, page).await?);
    }
    Ok(existing)
}

/// Checks a change, and adds its subscriptions. Returns the new members to invite: those of the room's host, and those of hosts
/// that the caller does not administer. Only the former can be subscribed.
///
/// `known` has the current rows of the addresses in the change. If `subscribe` is true, each member that the change names is
/// subscribed, under its stored nickname or else its user name. If it is false, their subscriptions end. `None` leaves them as
/// they are.
pub(super) async fn prepare(
    context: &Context,
    room: &BareJid,
    known: &[RoomAffiliation],
    change: &mut RoomChange,
    subscribe: Option<bool>,
) -> Result<Vec<BareJid>, Failure> {
    let host = host_of(&context.config, room);
    if subscribe == Some(true) && !host.rooms.subscriptions {
        let what = format!("subscriptions to rooms are disabled for {}", host.name);
        return Err(Failure::new(FailureKind::Failed, what)
            .hint("set the host's option rooms.subscriptions = true"));
    }
    let known: HashMap<&str, &RoomAffiliation> =
        known.iter().map(|one| (one.jid.as_str(), one)).collect();
    for (jid, after) in &change.affiliations {
        if let Some(row) = known.get(normal_form(jid).as_str()) {
            let (config, before) = (&context.config, &row.affiliation);
            removals::check_affiliation(config, room.as_str(), &row.jid, before, after)?;
        }
    }
    let mut added = invite_outsiders(context, room, &known, change).await?;
    let mut existing = HashSet::new();
    if subscribe == Some(true) {
        existing = local_accounts(context, &host, change).await?;
    }
    for (jid, affiliation) in &change.affiliations {
        let Ok(account) = BareJid::parse(jid) else {
            continue;
        };
        let Some(name) = account.localpart() else {
            continue;
        };
        if account.domain() != host.name || !is_membership(affiliation) {
            continue;
        }
        let before = known.get(account.as_str());
        if subscribe == Some(true) {
            // This fails unless the account exists. A user whom only the host's account source knows gets an account now.
            if !existing.contains(name) {
                acting::any_account(context, jid).await?;
            }
            let nick = before
                .and_then(|before| before.nick.as_deref())
                .unwrap_or(name);
            change
                .subscriptions
                .push((jid.clone(), Some(nick.to_owned())));
        } else if subscribe == Some(false) && before.is_some_and(|one| one.subscription.is_some()) {
            // An entry without a nickname ends the subscription.
            change.subscriptions.push((jid.clone(), None));
        }
        if before.is_none_or(|before| !is_membership(&before.affiliation)) {
            added.push(account);
        }
    }
    Ok(added)
}

/// Invites the new members of a members-only room (XEP-0045 §9.5), who could not find it otherwise. Its `creator` is
/// invited in her own name, so that her clients find the room but her phone is not woken. Clients trust an invitation
/// in the room's name, so an account that the caller does not administer gets an anonymous one.
pub(super) async fn invite(
    context: &Context,
    room: &BareJid,
    info: &RoomInfo,
    added: &[BareJid],
    creator: Option<&str>,
) {
    let is_members_only = info
        .settings
        .iter()
        .any(|one| one.name == "membersonly" && one.values == ["1"]);
    let Some(live) = context.commands.live.as_ref().filter(|_| is_members_only) else {
        return;
    };
    for chunk in added.chunks(INVITATIONS_AT_ONCE) {
        read_invitees(&live.accounts, chunk).await;
        let mut invitations = Vec::new();
        for member in chunk {
            let is_creator = creator == Some(member.as_str());
            let inviter = if is_creator {
                Some(member)
            } else if context.caller.hosts.allows(member.domain()) {
                Some(room)
            } else {
                None
            };
            invitations.push(live.rooms.invite_member(room, member, inviter));
        }
        join_all(invitations).await;
    }
}

/// Reads with a few statements what storing the invitations would read for each account. After an error, it still does.
async fn read_invitees(accounts: &AccountChanges, invitees: &[BareJid]) {
    let peers = &accounts.sessions.peers;
    let is_served = |account: &&BareJid| peers.remote_slot(&account.to_jid()).is_none();
    let served = Vec::from_iter(invitees.iter().filter(is_served).cloned());
    accounts.cache.preload_local(served.clone()).await;
    let _ = accounts.cache.read_recipients(served).await;
}

/// One page of a user's rooms on each requested host, in the order of their addresses. `page` supplies the prefix that a room's
/// name must have.
pub(super) async fn rooms_of(
    context: &Context,
    member: &str,
    request: &RoomList,
    page: &Page,
) -> Result<Vec<RoomInfo>, Failure> {
    let member = acting::address(member)?;
    let limit = request.limit.unwrap_or(u32::MAX) as usize;
    let mut all = Vec::new();
    for host in &context.config.hosts {
        if request.host.as_ref().is_some_and(|only| *only != host.name) {
            continue;
        }
        let (service, mut rooms) = (host.rooms_domain(), Vec::new());
        let mut after = request
            .after
            .as_ref()
            .map(|name| format!("{name}@{service}"))
            .unwrap_or_default();
        let mut has_more = true;
        while has_more && rooms.len() < limit {
            // The query returns the user's rooms on all services, so those of this host are picked out below. `false` includes
            // the rooms to which the user is not subscribed.
            let found = context
                .storage()
                .room_memberships(
                    member.bare_str(),
                    MembershipFilter::All,
                    &after,
                    ROOMS_PER_QUERY,
                )
                .await?;
            has_more = found.len() == ROOMS_PER_QUERY as usize;
            for one in found {
                if one.jid.rsplit('@').next() == Some(service.as_str())
                    && page.includes(&one.room.name)
                {
                    rooms.push(info(&one.room, &service, &[]));
                }
                after = one.jid;
            }
        }
        all.extend(rooms.into_iter().take(limit));
    }
    Ok(all)
}

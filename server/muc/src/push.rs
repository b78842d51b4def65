//! Selects the devices of a room's members and occupants that want a push notification for a message (XEP-0357). The server
//! that holds an account's sessions later skips the devices that are connected.
//!
//! A room keeps a list of its accounts with push, so that a message costs nothing for the others.
//!
//! A `Wake` is one notification with the devices of one account that get it. `cache.registered` is the server's set of accounts
//! that may have a push registration.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eider_config::{Config, Feature};
use eider_core::account::cache::CachedAccount;
use eider_core::push::{Mentions, Push, RoomPushContext, Wake};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::visible::{has_custom_payload, is_retraction, visible};
use eider_xmpp::stanza::Stanza;
use tokio::time::{Instant, timeout_at};

use crate::blocking::wake;
use crate::nick;
use crate::room::Room;
use crate::service::Shared;
use crate::task::{RoomState, Task};

/// How long a message waits for accounts that are not cached. The rest are then loaded and woken in the background.
const LOAD_TIMEOUT: Duration = Duration::from_secs(3);
/// After such a timeout, no message waits for this long. Otherwise a stalled database would delay each queued message in turn.
const TIMEOUT_PAUSE: Duration = Duration::from_secs(10);

/// A room's members and occupants that may have registered for push notifications.
#[derive(Default)]
pub(crate) struct Wakeable {
    accounts: Vec<Candidate>,
    /// The [`versions`] for which the list is valid. A change of affiliations resets the whole list.
    built_for: Option<(u64, u64)>,
    /// When a message last waited for the whole [`LOAD_TIMEOUT`].
    timed_out_at: Option<Instant>,
}

struct Candidate {
    account: BareJid,
    /// Its current or reserved nickname.
    nick: Option<String>,
    is_occupant: bool,
}

/// Two counters that change with the server's push registrations and with the room's occupants.
fn versions(shared: &Shared, room: &Room) -> Option<(u64, u64)> {
    let occupants = room.occupants.version();
    Some((shared.cache.registered.version(), occupants))
}

impl Task {
    /// The devices that want to be notified of a message. `retracted` is the message that it retracts, if any.
    pub(crate) async fn wakes(
        &mut self,
        message: &Stanza,
        retracted: Option<&Stanza>,
    ) -> Vec<Wake> {
        let shared = &*self.shared;
        let (RoomState::Room(room), Some(push)) = (&mut self.state, shared.post.delivery.push())
        else {
            return Vec::new();
        };
        let is_current = room.wakeable.built_for == versions(shared, room);
        // Nothing to do if nobody has push, or if the message has no content that a notification could show or withdraw.
        if (is_current && room.wakeable.accounts.is_empty())
            || (visible(message).is_none()
                && !is_retraction(message)
                && !has_custom_payload(message))
        {
            return Vec::new();
        }
        // A retraction concerns those whom its message has mentioned.
        let mentioning = retracted.unwrap_or(message);
        // Boxed, so that the task of every room stays small.
        Box::pin(prepare(shared, room)).await;
        Box::pin(select(shared, push, room, message, mentioning)).await
    }
}

/// Brings the room's list up to date, and loads its accounts into the cache.
async fn prepare(shared: &Shared, room: &mut Room) {
    let (cache, deadline) = (&*shared.cache, Instant::now() + LOAD_TIMEOUT);
    let timed_out_at = room.wakeable.timed_out_at;
    let may_wait = timed_out_at.is_none_or(|at| at.elapsed() >= TIMEOUT_PAUSE);
    if room.wakeable.built_for != versions(shared, room) {
        if may_wait {
            // Waits until the set of registered accounts has been read from the database.
            let _ = timeout_at(deadline, cache.registered.complete()).await;
        }
        room.wakeable = list(shared, room);
    }
    if !may_wait {
        return;
    }
    let mut uncached = Vec::new();
    for Candidate { account, .. } in &room.wakeable.accounts {
        if cache.cached(account.as_str()).is_none() {
            uncached.push(account.clone());
        }
    }
    let _ = timeout_at(deadline, cache.preload_local(uncached)).await;
    room.wakeable.timed_out_at = (Instant::now() >= deadline).then(Instant::now);
    // Keep the accounts that have push, and those not loaded yet. `cached` is `Some(None)` if an account does not exist.
    room.wakeable.accounts.retain(|Candidate { account, .. }| {
        let cached = cache.cached(account.as_str());
        cached.is_none_or(|known| known.is_some_and(|known| known.push.is_some()))
    });
}

/// Lists the local accounts that may have push and are occupants, or want notifications while absent.
fn list(shared: &Shared, room: &Room) -> Wakeable {
    // Read first, so that a concurrent registration makes the list outdated.
    let built_for = versions(shared, room);
    let may_have_push = |account: &str| shared.cache.registered.may_contain(account);
    // Maps each account to its nickname and whether it is an occupant.
    let mut nicks = BTreeMap::new();
    for (account, entry) in room.affiliations.notified() {
        // A non-member whose subscription (MUC/Sub) leaves out the messages wants no notifications of them.
        let is_muted = entry.affiliation < Affiliation::Member
            && entry.subscription.is_some()
            && !room.gets_messages(account);
        if may_have_push(account) && !is_muted {
            nicks.insert(account, (entry.nick.as_deref(), false));
        }
    }
    for (_, occupant) in room.occupants.iter() {
        if may_have_push(occupant.account.as_str()) {
            nicks.insert(occupant.account.as_str(), (Some(occupant.nick()), true));
        }
    }
    let config = shared.config.borrow().clone();
    let local = nicks
        .into_iter()
        .filter_map(|(account, (nick, is_occupant))| {
            let account = BareJid::parse(account).ok()?;
            config.host(account.domain())?;
            Some(Candidate {
                account,
                nick: nick.map(str::to_owned),
                is_occupant,
            })
        });
    let accounts = local.collect();
    Wakeable {
        accounts,
        built_for,
        timed_out_at: room.wakeable.timed_out_at,
    }
}

/// Returns a test for whether an account has sent the message.
fn sender_test<'a>(room: &'a Room, message: &'a Stanza) -> impl Fn(&BareJid) -> bool + 'a {
    let speaker = message.from().and_then(Jid::resource).and_then(nick::key);
    let speaker = speaker.and_then(|key| room.occupants.get(&key));
    // A message from a subscriber or the API has no occupant, but it has the occupant id of its sender's account.
    let id = message.find("occupant-id", ns::OCCUPANT_ID);
    move |account| match (speaker, &id) {
        (Some(speaker), _) => speaker.account == *account,
        (None, Some(id)) => room.occupant_id(account).as_str().as_bytes() == id.bytes,
        (None, None) => false,
    }
}

/// Whether an absent account may read the room. If that cannot be read, the notification counts as dropped.
async fn may_notify(shared: &Shared, config: &Config, room: &Room, account: &BareJid) -> bool {
    let verdict = room.may_notify(&shared.cache, config, account).await;
    verdict.unwrap_or_else(|_| {
        shared.metrics.push("dropped");
        false
    })
}

/// The badge update for a member or subscriber who is not notified of a message, but whose unread count it changes.
fn badge(push: &Push, room: &Room, account: &CachedAccount, message: &Stanza) -> Option<Wake> {
    let jid = account.bare().as_str();
    let wake = push.badge_for_room(account, message, room.gets_messages(jid))?;
    room.affiliations.row(jid)?.takes_part().then_some(wake)
}

/// Returns the devices of cached accounts. Other accounts are loaded and woken in the background.
async fn select(
    shared: &Shared,
    push: &Arc<Push>,
    room: &Room,
    message: &Stanza,
    mentioning: &Stanza,
) -> Vec<Wake> {
    if room.wakeable.accounts.is_empty() {
        return Vec::new();
    }
    let (config, at) = (
        shared.config.borrow().clone(),
        eider_base::clock::timestamp(),
    );
    let (mentioned, mentions) = (room.mentioned(mentioning), Mentions::of(mentioning));
    let is_for_everybody = room.mentions_everybody(mentioning);
    let is_sender = sender_test(room, message);
    let author = room.public_author(message);
    let (mut wakes, mut uncached) = (Vec::new(), Vec::new());
    for Candidate {
        account,
        nick,
        is_occupant,
    } in &room.wakeable.accounts
    {
        let host = config.host(account.domain());
        if !host.is_some_and(|host| host.has(Feature::Push)) || is_sender(account) {
            continue;
        }
        if !is_occupant && !may_notify(shared, &config, room, account).await {
            continue;
        }
        let is_subscribed = room.gets_messages(account.as_str());
        let context = RoomPushContext {
            is_private: room.config.members_only || is_subscribed,
            is_subscribed,
            nick: nick.clone(),
            is_mentioned: is_for_everybody || mentioned.contains(account.as_str()),
            mentions: mentions.clone(),
            author: author.clone(),
        };
        match shared.cache.cached(account.as_str()) {
            Some(Some(cached)) => {
                // The real sender and the recipient, to which the account's policy and block list are applied, if it has any.
                let parties = cached
                    .has_rules()
                    .then(|| room.parties_of_mention(message, account))
                    .flatten();
                let sessions = &shared.sessions;
                let woken = wake(&cached, sessions, parties.as_ref(), message, context, at);
                wakes.extend(woken.or_else(|| badge(push, room, &cached, message)));
            }
            Some(None) => {}
            None => {
                let parties = room.parties_of_mention(message, account);
                let sessions = shared.sessions.clone();
                let message = message.clone();
                let select = move |cached: &CachedAccount| {
                    wake(cached, &sessions, parties.as_ref(), &message, context, at)
                };
                uncached.push((account.clone(), select));
            }
        }
    }
    if !uncached.is_empty() {
        push.wake_after_loading(uncached);
    }
    wakes
}

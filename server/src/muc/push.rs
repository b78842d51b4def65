//! Selects the devices of a room's members and occupants that want to be woken for a message (XEP-0357). The account's home
//! decides which of them have no live stream.

use std::collections::BTreeSet;

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::hints;
use eider_xmpp::stanza::Stanza;

use super::absent_members::Missed;
use super::nick;
use super::room::Room;
use super::service::Shared;
use crate::account::push::{InRoom, Wake, visible};
use crate::config::Feature;

/// The number of a public room's members that are checked for a setting that asks for every message. The others are notified
/// only of mentions.
const PUBLIC_MEMBERS_MAX: usize = 1_000;

/// An account that may have to be woken, and its nickname in the room.
type Candidate<'a> = (&'a str, Option<&'a str>);

/// Returns the devices of cached accounts. Other accounts are loaded and woken in the background, so that the room does not wait.
pub(super) fn select(shared: &Shared, room: &Room, message: &Stanza) -> Vec<Wake> {
    let is_new = visible(message).is_some() && !message.has("retract", ns::RETRACTION);
    let Some(push) = shared.post.delivery.push().filter(|_| is_new) else {
        return Vec::new();
    };
    let (config, at) = (shared.config.borrow().clone(), crate::clock::timestamp());
    let mentioned = room.mentioned(message);
    let mut done = BTreeSet::new();
    if room.config.forwards_mentions && !mentioned.is_empty() {
        // These get a mention notification (XEP-0452), which wakes their devices like any other message.
        done = Missed { room, message, at }.mentioned();
    }
    let speaker = message.from().and_then(Jid::resource).and_then(nick::key);
    let speaker = speaker.and_then(|key| room.occupants.get(&key));
    done.extend(speaker.map(|speaker| speaker.account.as_str()));
    let (mut wakes, mut unknown) = (Vec::new(), Vec::new());
    for (account, nick) in candidates(room, message, &mentioned) {
        let host = account
            .split_once('@')
            .and_then(|(_, host)| config.host(host));
        if !host.is_some_and(|host| host.has(Feature::Push)) {
            continue;
        }
        let known = match shared.facts.cached(account) {
            Some(Some(known)) if known.push.is_some() => Some(known),
            Some(_) => continue,
            None => None,
        };
        let Ok(jid) = BareJid::parse(account) else {
            continue;
        };
        if !done.insert(account) || shared.banned(&jid, room.jid.domain()).is_some() {
            continue;
        }
        let place = InRoom {
            is_private: room.config.members_only,
            nick: nick.map(str::to_owned),
            is_mentioned: mentioned.contains(account),
        };
        match known {
            Some(known) => wakes.extend(Wake::for_room(&known, message, &place, at)),
            None => unknown.push((jid, place)),
        }
    }
    if !unknown.is_empty() {
        push.wake_after_loading(unknown, message.clone(), at);
    }
    wakes
}

/// The occupants whose stream may not be live, and then the members. An account can be listed twice.
fn candidates<'a>(
    room: &'a Room,
    message: &Stanza,
    mentioned: &BTreeSet<&'a str>,
) -> Vec<Candidate<'a>> {
    let is_private = room.config.members_only;
    let text = hints::body_text(message).unwrap_or_default();
    let mut all = Vec::new();
    for (_, occupant) in room.occupants.iter() {
        // Most occupants of a large public room are active and not mentioned. They cost no lookup.
        let sleeps = occupant.clients.iter().any(|one| !one.handle.is_awake());
        if is_private || sleeps || text.contains(occupant.nick()) {
            all.push((occupant.account.as_str(), Some(occupant.nick())));
        }
    }
    let max = match is_private {
        true => usize::MAX,
        false => PUBLIC_MEMBERS_MAX,
    };
    let members = room.affiliations.members().take(max);
    for account in members.chain(mentioned.iter().copied()) {
        let entry = room.affiliations.get(account);
        all.push((account, entry.and_then(|entry| entry.nick.as_deref())));
    }
    all
}

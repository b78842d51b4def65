//! What the devices of a group should show.

use std::collections::{BTreeMap, BTreeSet};

use super::view::{Shown, View};

pub const ACCOUNTS: u32 = 3;
pub const DEVICES: usize = 4;
/// The owner never leaves. The guest can be muted, and follows the owner's presence and PEP node. The deputy can be a moderator,
/// and has a second device, the tablet, which logs in and out.
pub const OWNER: usize = 0;
pub const GUEST: usize = 1;
pub const DEPUTY: usize = 2;
pub const TABLET: usize = 3;
pub const RESOURCES: [&str; DEVICES] = ["owner", "guest", "deputy", "tablet"];

/// The number of a device's account within its group.
pub fn account_of(device: usize) -> usize {
    device.min(DEPUTY)
}

/// An IQ's answer or a PEP item.
pub struct Awaited {
    pub id: String,
    /// Whether a crash can lose it, because it is stored nowhere and no session waits for it.
    pub is_transient: bool,
}

#[derive(Default)]
pub struct Expected {
    pub is_online: bool,
    pub is_inactive: bool,
    /// The nickname and presence, if the device is in the room.
    pub visit: Option<(String, Shown)>,
    pub messages: Vec<String>,
    pub awaited: Vec<Awaited>,
}

#[derive(Default)]
pub struct Model {
    pub devices: [Expected; DEVICES],
    pub subject: String,
    pub is_banned: [bool; ACCOUNTS as usize],
    /// What the owner's contacts see.
    pub owner_status: String,
    pub is_followed: bool,
    pub is_guest_blocked: bool,
    pub has_subscription_request: bool,
}

impl Model {
    pub fn inside(&self) -> Vec<usize> {
        let is_inside = |device: &usize| self.devices[*device].visit.is_some();
        (0..DEVICES).filter(is_inside).collect()
    }

    /// The owner's status, if the guest may see it.
    pub fn shown_status(&self) -> Option<String> {
        (self.is_followed && !self.is_guest_blocked).then(|| self.owner_status.clone())
    }

    /// The first thing that a device shows wrongly, or does not show yet.
    pub fn difference(
        &self,
        device: usize,
        view: &View,
        doubtful: &BTreeSet<String>,
        has_crashed: bool,
    ) -> Option<String> {
        let expected = &self.devices[device];
        if view.is_online != expected.is_online {
            return Some("has not logged in or out".to_owned());
        }
        if !expected.is_online || expected.is_inactive {
            return None;
        }

        let is_missing = |awaited: &&Awaited| {
            let is_excused = awaited.is_transient && has_crashed;
            !is_excused && !view.received.contains(&awaited.id)
        };
        if let Some(awaited) = expected.awaited.iter().find(is_missing) {
            return Some(format!("lacks {}", awaited.id));
        }
        let mut messages = view.messages.clone();
        messages.dedup_by(|next, previous| next == previous && doubtful.contains(next));

        differs("is inside", view.is_inside, expected.visit.is_some())
            .or_else(|| self.room_difference(expected, view))
            .or_else(|| differs("has the messages", &messages, &expected.messages))
            .or_else(|| self.contact_difference(device, view, has_crashed))
            .or_else(|| differs("has unacknowledged stanzas", view.unacknowledged, 0))
    }

    fn room_difference(&self, expected: &Expected, view: &View) -> Option<String> {
        if expected.visit.is_none() {
            return differs("has the occupants", &view.occupants, &BTreeMap::new());
        }

        let visits = self.devices.iter().filter_map(|one| one.visit.clone());
        differs("has the occupants", &view.occupants, &visits.collect())
            .or_else(|| differs("has the subject", &view.subject, &self.subject))
    }

    fn contact_difference(&self, device: usize, view: &View, has_crashed: bool) -> Option<String> {
        if device == OWNER && self.has_subscription_request && !view.has_subscription_request {
            return Some("lacks the subscription request".to_owned());
        }

        let is_subscribed = matches!(view.subscription.as_str(), "to" | "from");
        let status = self.shown_status();
        match device {
            // Presence can stay stale if a member crashes just as it passes it on (`docs/reference/guarantees.md`).
            GUEST if !has_crashed && view.contact_status != status => {
                differs("sees the owner", &view.contact_status, &status)
            }
            OWNER | GUEST => differs("is subscribed", is_subscribed, self.is_followed),
            _ => None,
        }
    }
}

fn differs<T: PartialEq + std::fmt::Debug>(what: &str, shown: T, expected: T) -> Option<String> {
    (shown != expected).then(|| format!("{what}: {shown:?} instead of {expected:?}"))
}

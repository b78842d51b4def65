//! Records where the archive ended when a room's settings last let more people read, so that its audience never grows backwards.
//! `Access::history` in `access.rs` decides what that hides from whom.

use eider_core::peers::{FeatureLevel, Peers};
use eider_storage::{Position, RoomSettings};
use serde::{Deserialize, Serialize};

use crate::config::{RoomConfig, UNTIL_NEXT_MESSAGE};
use crate::importing::{config_of, stored};

/// The parts of a room's past that were written for fewer readers than its settings admit now.
///
/// The database's trigger `room_keeps_past` restores it if an update omits it while one of the first two fields was set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PrivatePast {
    /// The end of the archive when the room was last opened. Messages up to here are not for outsiders.
    pub private_up_to: Option<i64>,
    /// The end of the archive when the public log was last turned on. Messages up to here are not part of that log.
    pub unlogged_up_to: Option<i64>,
    /// Whether the subject was set before outsiders could enter.
    pub has_private_subject: bool,
    /// The same for the data that a backend has attached.
    pub has_private_data: bool,
    /// In a room without an archive, the host's `rooms.history` at the last message. The room stores more messages than that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_history: Option<u32>,
    /// The end of the archive when it was switched off. Messages up to here are not trimmed. A restore stores
    /// `UNTIL_NEXT_MESSAGE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archived_up_to: Option<i64>,
}

impl PrivatePast {
    pub(crate) fn is_empty(&self) -> bool {
        *self == PrivatePast::default()
    }
}

impl RoomConfig {
    /// Whether `hidehistory` hides the whole archive from outsiders, even if they may enter.
    pub(crate) fn hides_history_from_outsiders(&self) -> bool {
        self.hides_history && !self.open_history
    }

    /// The room's own limit on the history on joining. A higher limit of the host applies only from the next message on.
    pub(crate) fn history_limit(&self) -> Option<u32> {
        let limits = [self.history_max, self.past.host_history];
        limits.into_iter().flatten().min()
    }

    /// The private past once a message follows `last` under this history limit of the host. Raising that limit opens a room
    /// without an archive, as raising the room's own does.
    pub(crate) fn past_under(&self, host_history: u32, last: Position) -> PrivatePast {
        let mut past = self.past;
        if self.archived {
            return past;
        }

        if past.archived_up_to == Some(UNTIL_NEXT_MESSAGE) {
            past.archived_up_to = Some(last.0);
        }

        let new_limit = host_history.min(self.history_max.unwrap_or(u32::MAX));
        if past.host_history.is_some_and(|old| old < new_limit) {
            past.private_up_to = past.private_up_to.max(Some(last.0));
        }
        past.host_history = Some(host_history);
        past
    }

    /// Whether people may enter who could not under `before`.
    pub(crate) fn admits_more_than(&self, before: &RoomConfig) -> bool {
        (before.members_only && !self.members_only)
            || (before.password.is_some() && self.password.is_none())
    }

    /// Whether the change from `before` opens the room: outsiders get messages that they did not get before.
    ///
    /// A locked room is not opened by its first configuration, because its owner has written for those who will join (§7.9).
    pub(crate) fn opens(&self, before: &RoomConfig) -> bool {
        let history_max = |config: &RoomConfig| config.history_max.unwrap_or(u32::MAX);
        // A room without an archive stores more messages than it sends on joining.
        let shows_more_stored =
            !before.archived && (self.archived || history_max(self) > history_max(before));
        let stops_hiding =
            before.hides_history_from_outsiders() && !self.hides_history_from_outsiders();

        before.is_open && (self.admits_more_than(before) || shows_more_stored || stops_hiding)
    }

    /// Whether the change from `before` turns on the public log. As for [`RoomConfig::opens`], a first configuration does not.
    fn starts_public_log(&self, before: &RoomConfig) -> bool {
        before.is_open && self.public_log && !before.public_log
    }

    /// Refuses to let more people read while an older cluster member could get the room, and show them its private past.
    pub(crate) fn check_opening(
        &self,
        before: &RoomConfig,
        peers: &Peers,
    ) -> Result<(), &'static str> {
        let has_more_readers = self.opens(before) || self.starts_public_log(before);
        if has_more_readers && !peers.all_support(FeatureLevel::V0_7) {
            return Err(
                "this change would reveal the room's earlier messages; try again once the server's upgrade is finished",
            );
        }
        Ok(())
    }

    /// Takes over the private past of the configuration that this one replaces, and extends it to `last`, the end of the archive,
    /// if this one lets more people read.
    pub(crate) fn keep_past_private(&mut self, before: &RoomConfig, last: Position) {
        self.past = before.past;
        if self.archived {
            self.past.host_history = None;
            self.past.archived_up_to = None;
        } else if before.is_open && before.archived {
            self.past.archived_up_to = Some(last.0).filter(|last| *last > 0);
        }
        if self.opens(before) {
            self.past.private_up_to = Some(last.0);
            self.past.has_private_subject |= self.admits_more_than(before);
            self.past.has_private_data |= self.admits_more_than(before);
        }
        self.past.has_private_data &= !self.data.is_empty() && self.data == before.data;
        if self.starts_public_log(before) {
            self.past.unlogged_up_to = Some(last.0);
        }
    }
}

/// Checks an operator's change, which is stored even if the loaded room refuses it.
///
/// # Errors
/// With the reason, if `wanted` lets more people read than `before` during a rolling upgrade.
pub fn check_opening(
    before: &RoomSettings,
    wanted: &RoomSettings,
    peers: &Peers,
) -> Result<(), &'static str> {
    config_of(wanted).check_opening(&config_of(before), peers)
}

/// The settings to store in place of `before`, for a change that no loaded room has applied. `last` is the end of the archive.
pub fn with_private_past(
    before: &RoomSettings,
    wanted: RoomSettings,
    last: Position,
) -> RoomSettings {
    let mut config = config_of(&wanted);
    config.keep_past_private(&config_of(before), last);
    stored(&config, &wanted)
}

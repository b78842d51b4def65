//! XEP-0045: Multi-User Chat (group chats).
//!
//! `room` is a state machine that turns events into effects and does no I/O. Most other files here implement one part of the
//! specification on it. `task` runs one room and carries out its effects, and `service` finds or starts a room's task.
//!
//! In this crate, "member" alone is the affiliation of XEP-0045. A server of a cluster is a "cluster member", and the one that
//! runs a room or a session is its "home". Section numbers refer to XEP-0045 unless a file names another specification.

mod abandoned_rooms;
mod absent_members;
mod access;
mod admin;
mod affiliation;
mod anonymity;
mod assigned_names;
mod avatar;
mod ban_lists;
mod blocking;
mod bulk_retraction;
mod catch_up;
mod change;
mod channel;
mod config;
mod contact_policies;
mod creating;
mod database_turns;
mod delivery;
mod distant_versions;
mod duplicates;
mod earlier_pseudonyms;
mod effects;
mod erasure;
mod federated_users;
mod forwarded_requests;
mod granted_roles;
mod hats;
mod hidden_history;
mod hidden_members;
mod history;
pub mod importing;
mod imposed_nicks;
mod invitation_links;
mod invite;
mod iq;
mod large_rooms;
mod list_changes;
mod loading;
mod membership_messages;
mod mentions;
mod message;
mod moderation;
mod muted_nicks;
mod mutes;
mod nick_lookups;
mod notifications;
mod occupant;
mod opening;
mod operator_commands;
mod operator_queries;
mod own_names;
mod owner;
mod presence;
mod presence_batches;
mod private_past;
mod pseudonyms;
mod push;
mod queueing;
mod rate_limit;
mod read_position;
mod recent_ids;
mod rejoin;
mod repeated_text;
mod reports;
mod requests;
mod retired_nicks;
mod role;
mod room;
mod routing;
mod search;
mod sending;
mod service;
mod slow_mode;
mod stored_occupants;
mod stored_steps;
mod storing;
mod subscriptions;
mod task;
#[cfg(test)]
mod tests;
mod trimming;
mod unloading;
mod unstored;
mod withheld;

pub use access::readable_after;
pub use channel::is_channel_setting;
pub use config::RoomConfig;
pub use creating::{settings_of_command, settings_of_group};
pub use delivery::is_unavailable_presence;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::nick;
pub use imposed_nicks::end_stored_imposed_nicks;
pub use mentions::is_withdrawn_mention;
pub use mutes::is_muted;
pub use operator_commands::change_stored;
pub use operator_queries::{OccupantSummary, fields_of, open_with_members};
pub use private_past::{PrivatePast, check_opening, with_private_past};
pub use queueing::Queued;
pub use retired_nicks::RetiredNicks;
pub use service::{Rooms, RoomsParts, name_of};
pub use subscriptions::sessions::Follow;

fn refuse(condition: StanzaCondition) -> StanzaError {
    StanzaError::new(condition)
}

//! The state and rules that all protocols share: accounts, sessions, messages, presence, and messages between cluster members.

pub mod account;
pub mod added_by;
pub mod automatic;
pub mod ban_lists;
pub mod conversations;
pub mod destination;
pub mod gateway_permissions;
pub mod hooks;
pub mod messages;
pub mod names;
pub mod peers;
pub mod presence;
pub mod push;
pub mod roster;
pub mod sessions;
pub mod spam;
pub mod spec;

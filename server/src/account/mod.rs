//! Local accounts: their cached data, the storage and delivery of their messages, their rosters and their presence.

pub mod cache;
pub mod changes;
pub mod clients;
pub mod contacts;
pub mod cross_member;
pub mod delivery;
pub mod federation;
pub mod invitations;
pub mod last_login;
mod leftovers;
pub mod message;
pub mod notices;
pub mod presence;
pub mod presence_rules;
pub mod privacy;
pub mod push;
pub mod roster;
pub mod shared_contacts;
pub mod sourced;
pub mod spam;
pub mod stanza_ids;
pub mod strangers;
pub mod subscription;
pub mod user_search;
pub mod writer;

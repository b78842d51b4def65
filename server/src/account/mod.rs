//! Local users: who they are, what they are owed, who may see them.

pub mod apart;
pub mod changes;
pub mod contacts;
pub mod delivery;
pub mod facts;
mod leftovers;
pub mod message;
pub mod outside;
pub mod presence;
pub mod presence_rules;
pub mod roster;
pub mod stanza_ids;
pub mod strangers;
pub mod subscription;
pub mod writer;

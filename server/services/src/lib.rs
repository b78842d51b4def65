//! Stanzas that the built-in services (group chat, pubsub and ban lists) send in their own name.

pub mod acting;
pub mod ban_lists;
pub mod messages;
pub mod pubsub;
mod requests;

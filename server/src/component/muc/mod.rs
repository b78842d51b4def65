//! XEP-0045: Multi-User Chat. `room` is a state machine over the files beside it, `task` feeds it and does what it says,
//! `service` finds it.

mod admin;
mod affiliation;
mod again;
mod anonymity;
mod avatar;
mod away;
mod ban_lists;
mod catching_up;
mod change;
mod closing;
mod config;
mod creating;
mod deserted;
mod granted;
mod hats;
mod hearing;
mod here;
mod history;
mod invite;
mod iq;
mod letters;
mod mentions;
mod message;
mod moderation;
mod nick;
mod occupant;
mod opening;
mod orders;
mod owner;
mod pace;
mod presence;
mod reach;
mod recent;
mod requests;
mod returning;
mod role;
mod room;
mod search;
mod service;
mod slow_mode;
mod storing;
mod task;
#[cfg(test)]
mod tests;
mod visitors;

use eider_xmpp::error::{StanzaCondition, StanzaError};

pub use creating::settings_of_command;
pub use here::is_farewell;
pub use orders::change_stored;
pub use service::{Rooms, RoomsParts, name_of};

fn refuse(condition: StanzaCondition) -> StanzaError {
    StanzaError::new(condition)
}

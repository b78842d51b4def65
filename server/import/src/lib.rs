//! Reads the data of other XMPP servers. A *reader* for each format converts it to `Record`s and passes them to a `Sink`. The sink
//! of `eider import` is in `staging`, which checks and sorts the records before they are sent to the server.

pub mod dump;
pub mod ejabberd;
pub mod erlang;
pub mod files;
pub mod format;
pub mod group_rooms;
mod join_buffer;
pub mod lua;
pub mod openfire;
pub mod passwords;
mod privacy;
pub mod prosody;
pub mod record;
pub mod sink;
pub mod staging;
mod temporary;
pub mod values;
pub mod xep0227;

pub use record::{Kind, Owner, Record};
pub use sink::{Collected, Error, Place, Progress, Sink, Source};

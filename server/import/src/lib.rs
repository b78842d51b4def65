//! Reads the data of other XMPP servers into a neutral form.

pub mod dump;
pub mod ejabberd;
pub mod erlang;
pub mod files;
pub mod format;
mod held;
pub mod lua;
pub mod openfire;
pub mod passwords;
pub mod prosody;
pub mod record;
pub mod sink;
pub mod staging;
pub mod values;
pub mod xep0227;

pub use record::{Kind, Owner, Record};
pub use sink::{Collected, Error, Place, Progress, Sink, Source};

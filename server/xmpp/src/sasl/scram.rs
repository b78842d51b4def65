//! RFC 5802: SCRAM, with SHA-256 (RFC 7677) and SHA-512
//!
//! The server's side has three steps. [`ClientFirst::parse`] reads the first message, [`ClientFirst::challenge`] answers it with
//! the account's [`ScramKeys`], and [`Challenged::finish`] checks the proof. For an unknown account, the caller uses fake keys
//! from [`DecoySecret`], so that the exchange does not reveal which accounts exist.

mod error;
mod exchange;
mod keys;
mod message;
#[cfg(test)]
mod tests;

pub use error::ScramError;
pub use exchange::{Challenged, ChannelBindings, ClientFirst, downgrade_hash};
pub use keys::{DecoySecret, ScramHash, ScramKeys};
pub(super) use message::sasl_name;

/// The length of the salt in new keys and in decoy keys.
pub const SALT_BYTES: usize = 16;

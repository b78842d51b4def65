//! The name of a destroyed room is reserved, so that old bookmarks do not recreate it for someone else.
//!
//! The owner who destroyed the room may use the name again. The stored reservation has no field for that account, so the low bits
//! of its expiry time hold a keyed hash of it. Older versions see an expiry time that is off by about a minute.

use aws_lc_rs::hmac;
use eider_storage::{RoomGone, Timestamp};
use eider_xmpp::jid::BareJid;

use super::room::Ids;
use crate::account::changes::ROOM_HELD_MICROS;

/// The bits of the expiry time, in microseconds, that hold the hash.
const HASH_MASK: i64 = (1 << 26) - 1;

fn owner_hash(ids: &Ids, room: &BareJid, owner: &BareJid) -> i64 {
    let tag = hmac::sign(
        &ids.occupants,
        format!("reservation {room} {owner}").as_bytes(),
    );
    let first = tag.as_ref().first_chunk().expect("SHA-256 has 32 bytes");
    i64::from_be_bytes(*first) & HASH_MASK
}

/// The expiry time of the reservation for a room that `owner` destroys now.
pub fn expiry(ids: &Ids, room: &BareJid, owner: &BareJid, now: Timestamp) -> Timestamp {
    let until = now.0.saturating_add(ROOM_HELD_MICROS);
    Timestamp((until & !HASH_MASK) | owner_hash(ids, room, owner))
}

/// Whether `account` is the owner who destroyed the room.
pub fn is_held_for(ids: &Ids, room: &BareJid, account: &BareJid, gone: &RoomGone) -> bool {
    gone.until.0 & HASH_MASK == owner_hash(ids, room, account)
}

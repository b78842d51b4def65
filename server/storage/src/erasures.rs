//! The list of erased accounts, and the removal of their addresses from rows that they do not own.

use async_trait::async_trait;

use crate::{AccountId, Error, Position, owners};

/// Storage of the erasure list, whose entries the server encodes without any names. An entry is *due* while its account may still
/// exist and has to be erased, for example after a restore.
#[async_trait]
pub trait Erasures {
    /// Adds the entries that are not listed yet, and returns their number.
    async fn erasure_add(&self, entries: &[String], is_due: bool) -> Result<u64, Error>;

    /// At most `limit` entries after `after`, in order: all of them, or only those that are due.
    async fn erasure_list(
        &self,
        only_due: bool,
        after: &str,
        limit: u32,
    ) -> Result<Vec<String>, Error>;

    /// Records that an entry is no longer due.
    async fn erasure_finish(&self, entry: &str) -> Result<(), Error>;

    /// Replaces the address `sender` with `instead` in the rows of a room's archive up to a position.
    async fn erasure_replace_sender(
        &self,
        room: AccountId,
        sender: &str,
        instead: &str,
        up_to: Position,
    ) -> Result<(), Error>;

    /// Deletes the server's own records of a bare JID that are not deleted together with its account. This reads several tables
    /// without an index.
    async fn erasure_forget(&self, account: &str) -> Result<(), Error>;
}

/// The statements of [`Erasures::erasure_forget`]. `jid` is the engine's placeholder, and `bytes` casts an SQL text to bytes.
pub(crate) fn forget_statements(jid: &str, bytes: fn(&str) -> String) -> Vec<String> {
    // The record of who destroyed a room has the value `UNTIL JID` (see `RoomGone`).
    let ending = bytes(&format!("' ' || {jid}"));
    let destroyed = format!(
        "FROM meta WHERE key > 'room_destroyed_by/' AND key < 'room_destroyed_by0'
         AND substr(value, length(value) - length({ending}) + 1) = {ending}"
    );
    let (address, empty) = (bytes(jid), bytes("''"));
    let mut statements = vec![
        format!(
            "UPDATE room_gone SET reason = NULL WHERE 'room_destroyed_by/' || name || '@' || service IN (SELECT key {destroyed})"
        ),
        format!("DELETE {destroyed}"),
        // The row stays, or the next start would create the account again.
        format!(
            "UPDATE meta SET value = {empty} WHERE key = 'first_account' AND value = {address}"
        ),
    ];
    statements.extend(owners::on_erasure(jid));
    statements
}

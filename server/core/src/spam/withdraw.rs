//! Removes the content of a spammer's undelivered messages to local users who are not its contacts (strangers).
//!
//! The archive rows stay, because the in-memory delivery state and the archive positions of clients refer to them.

use eider_storage::{AccountId, Commit, CommitError, Error, Position, Storage, Tombstone};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;

/// The strangers or messages that are read at once.
const PAGE: u32 = 500;
/// The bytes of messages that are read at once.
const PAGE_BYTES: u64 = 1 << 20;

/// Replaces the sender's undelivered messages with empty ones, and returns their number. The sender must be disabled, so that no
/// more follow.
///
/// # Errors
/// If storage fails. Running it again does no harm.
pub async fn withdraw(storage: &dyn Storage, id: AccountId, sender: &str) -> Result<u64, Error> {
    let (mut count, mut after) = (0, String::new());
    loop {
        let strangers = storage.stranger_list(id, &after, PAGE).await?;
        for stranger in &strangers {
            if let Ok(jid) = BareJid::parse(stranger)
                && let Some(name) = jid.localpart()
                && let Some(owner) = storage.account_id(jid.domain(), name).await?
            {
                count += empty_messages(storage, owner, sender, stranger).await?;
            }
        }
        match strangers.into_iter().next_back() {
            Some(last) => after = last,
            None => return Ok(count),
        }
    }
}

async fn empty_messages(
    storage: &dyn Storage,
    owner: AccountId,
    from: &str,
    to: &str,
) -> Result<u64, Error> {
    let message = Element::new("message", ns::CLIENT)
        .with_attr("from", from)
        .with_attr("to", to);
    let bytes = Stanza::from_element(&message).into_bytes();
    let (mut count, mut after) = (0, Position(0));
    loop {
        let page = storage
            .archive_debts(owner, after, PAGE, PAGE_BYTES)
            .await?;
        let rows = page.rows.iter().filter(|row| row.peer == from);
        let tombstones = rows.map(|row| Tombstone {
            owner,
            pos: row.pos,
            bytes: bytes.clone(),
        });
        let commit = Commit {
            tombstones: tombstones.collect(),
            ..Commit::default()
        };
        count += commit.tombstones.len() as u64;
        if !commit.is_empty() {
            let committed = storage.archive_commit(commit).await;
            committed.map_err(|error| match error {
                CommitError::Failed(error) => error,
                unknown @ CommitError::Unknown(_) => Error::Unknown(unknown.to_string()),
            })?;
        }
        if page.complete || page.up_to <= after {
            return Ok(count);
        }
        after = page.up_to;
    }
}

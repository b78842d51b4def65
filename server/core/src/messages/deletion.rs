//! Removes the text of one-to-one messages from an account's archive, after a retraction or the deletion of a chat.
//!
//! The rows become tombstones instead of being deleted. Clients and delivery debts refer to their positions, and an archive
//! database can lose only its oldest rows. If the host keeps deleted texts for its administrators, they are first copied to a table
//! that no query for a user reads.

use std::collections::BTreeSet;

use aws_lc_rs::digest::{SHA256, digest};
use eider_config::{Config, Host};
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Commit, CommitError, DeletedChat, Direction, Error,
    NewMessage, PageRequest, Position, Storage, Tombstone,
};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::mam::EIDER_MAM;
use eider_xmpp::payload::{retraction, searchable};
use eider_xmpp::stanza::{Child, Fragment, Stanza};
use futures_util::future::BoxFuture;

use super::selection;
use super::versions::Version;
use crate::conversations::States;

/// The rows of a deleted chat that one commit replaces. New messages wait for that commit, so it is small.
const STEP: PageRequest = PageRequest {
    direction: Direction::Forward,
    anchor: None,
    limit: 100,
    bytes_max: 1 << 20,
    count_max: 0,
};
/// The steps that the request to delete a chat waits for. Maintenance does the rest.
const REQUEST_STEPS_MAX: u32 = 10;

/// A message without its content, which names the retraction if there is one. It keeps the ids and the delay: duplicate detection
/// needs the origin-id, and an imported message needs the others. A private message in a room also keeps its mark and its
/// occupant id.
pub fn emptied(message: &Stanza, retraction_id: Option<&str>) -> Stanza {
    let now = eider_base::clock::timestamp();
    with_only(message, &retraction::retracted(retraction_id, now.0, None))
}

fn with_only(message: &Stanza, retracted: &Element) -> Stanza {
    let retracted = Fragment::new(retracted);
    let is_content = |child: &Child<'_>| !retraction::stays_in_tombstone(child);
    message
        .rewrite()
        .strip(&is_content)
        .append(&retracted)
        .build()
}

pub(super) fn tombstone(
    owner: AccountId,
    message: &Version,
    retraction_id: Option<&str>,
) -> Tombstone {
    Tombstone {
        owner,
        pos: message.position,
        bytes: emptied(&message.stanza, retraction_id).into_bytes(),
    }
}

/// Identifies a file without allowing its download, which the id itself would.
fn file_hash(id: &str) -> String {
    let hash = digest(&SHA256, id.to_ascii_lowercase().as_bytes());
    hex::encode(&hash.as_ref()[..8])
}

/// A `<file/>` for each upload that a message may have.
fn file_marks(message: &Stanza) -> Vec<Element> {
    let text = searchable::text_with_urls(message).unwrap_or_default();
    let ids = BTreeSet::from_iter(searchable::file_ids(&text));
    let mark = || Element::new("file", ns::EIDER_UPLOAD);
    Vec::from_iter(ids.iter().map(|id| mark().with_attr("hash", file_hash(id))))
}

/// Whether a message has a text that is encrypted with OMEMO 0.3, or is the tombstone of such a message in a deleted chat.
pub fn was_encrypted(message: &Stanza) -> bool {
    let has = |name, ns, inner, inner_ns| {
        let child = message.child(name, ns);
        child.is_some_and(|child| child.has(inner, inner_ns))
    };
    has("encrypted", ns::OMEMO_OLD, "payload", ns::OMEMO_OLD)
        || has("retracted", ns::RETRACTION, "encrypted", EIDER_MAM)
}

/// The tombstone of a message in a deleted chat. That of a sent message records its files, because the contact still has them.
/// Encryption is recorded too, so that a new device does not continue the chat in plain text.
fn deleted_tombstone(owner: AccountId, message: &Version, is_sent: bool) -> Tombstone {
    let mut retracted = retraction::retracted(None, eider_base::clock::timestamp().0, None);
    if is_sent {
        retracted = retracted.with_children(file_marks(&message.stanza));
    }
    if was_encrypted(&message.stanza) {
        retracted.push(Element::new("encrypted", EIDER_MAM));
    }
    Tombstone {
        owner,
        pos: message.position,
        bytes: with_only(&message.stanza, &retracted).into_bytes(),
    }
}

/// Copies archived messages for the administrators. This must succeed before their tombstones are committed. A copy whose
/// tombstone is then refused does no harm, because it is read only in place of a tombstone.
pub(super) async fn keep_for_administrators(
    storage: &dyn Storage,
    owner: AccountId,
    messages: &[Version],
) -> Result<(), Error> {
    let copy = |stanza: &Stanza| NewMessage {
        bytes: stanza.as_bytes().clone(),
        text: searchable::indexed_text(stanza),
    };
    let intact = messages.iter().filter(|one| !one.is_retracted());
    let copies = Vec::from_iter(intact.map(|one| (one.position, copy(&one.stanza))));
    if copies.is_empty() {
        return Ok(());
    }
    storage.deleted_text_put(owner, &copies).await
}

/// The rows of a chat, for [`ArchiveFilter::with`]. An occupant's address selects the private messages with her.
pub fn rows_with(peer: &str) -> (String, Option<String>) {
    match peer.split_once('/') {
        Some((room, nick)) => (room.to_owned(), Some(nick.to_owned())),
        None => (peer.to_owned(), None),
    }
}

/// Records that an account has deleted its chat with `peer` up to a position, and removes the first messages.
pub fn delete_chat<'a>(
    storage: &'a dyn Storage,
    config: &'a Config,
    host: &'a Host,
    account: AccountId,
    peer: &'a str,
    up_to: Position,
) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        let Some(done_up_to) = storage.deleted_chat_add(account, peer, up_to).await? else {
            return Ok(());
        };
        let mut chat = DeletedChat {
            account,
            host: host.name.clone(),
            peer: peer.to_owned(),
            up_to,
            done_up_to,
        };
        for _ in 0..REQUEST_STEPS_MAX {
            if chat.done_up_to < chat.up_to {
                empty_next(storage, &mut chat, config.keeps_deleted_text(host)).await?;
            }
        }
        Ok(())
    })
}

/// Replaces the next messages of a deleted chat with tombstones, and advances `chat`. Repeating a step does no harm.
pub fn empty_next<'a>(
    storage: &'a dyn Storage,
    chat: &'a mut DeletedChat,
    keeps_text: bool,
) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        let filter = ArchiveFilter {
            with: Some(rows_with(&chat.peer)),
            after: Some(chat.done_up_to),
            before: Some(Position(chat.up_to.0.saturating_add(1))),
            ..ArchiveFilter::default()
        };
        let page = storage.archive_query(chat.account, &filter, &STEP).await?;
        let parsed = page.rows.iter().filter_map(Version::parse);
        let messages = Vec::from_iter(parsed.filter(|one| !one.is_retracted()));
        if keeps_text {
            keep_for_administrators(storage, chat.account, &messages).await?;
        }

        let sent = page.rows.iter().filter(|row| row.flags.outgoing);
        let sent = BTreeSet::from_iter(sent.map(|row| row.pos));
        let tombstones = messages
            .iter()
            .map(|one| deleted_tombstone(chat.account, one, sent.contains(&one.position)));
        // A restore finds a deleted chat by its bare JID, so each private message with an occupant needs its own revocation.
        let has_revocation = !chat.peer.contains('/');
        commit(storage, tombstones.collect(), has_revocation).await?;

        chat.done_up_to = match page.rows.last() {
            _ if page.complete => chat.up_to,
            Some(last) => last.pos,
            None => {
                return Err(Error::Unavailable(
                    "an archive database is unavailable".into(),
                ));
            }
        };
        storage.deleted_chat_advance(chat).await
    })
}

/// Commits tombstones that need no new revocation.
pub(super) async fn commit_recorded(
    storage: &dyn Storage,
    tombstones: Vec<Tombstone>,
) -> Result<(), Error> {
    commit(storage, tombstones, true).await
}

async fn commit(
    storage: &dyn Storage,
    tombstones: Vec<Tombstone>,
    has_revocation: bool,
) -> Result<(), Error> {
    if tombstones.is_empty() {
        return Ok(());
    }
    let commit = Commit {
        tombstones,
        has_revocation,
        ..Commit::default()
    };
    match storage.archive_commit(commit).await {
        Ok(_) => Ok(()),
        Err(CommitError::Failed(error)) => Err(error),
        Err(unknown) => Err(Error::Unknown(unknown.to_string())),
    }
}

/// The row at a position, even if it is stored only until its delivery.
///
/// # Errors
/// If the database fails.
pub async fn stored_row(
    storage: &dyn Storage,
    owner: AccountId,
    pos: Position,
) -> Result<Option<ArchivedRow>, Error> {
    if let Some(row) = storage.archive_row(owner, pos).await? {
        return Ok(Some(row));
    }
    let debts = storage.archive_debts(owner, Position(pos.0 - 1), 1, 0);
    Ok(debts.await?.rows.into_iter().find(|row| row.pos == pos))
}

/// Repeats a retraction that a restore has undone, in the archive of an account or a room. Returns whether the row had its text.
///
/// # Errors
/// If the database fails.
pub async fn retract_again(
    storage: &dyn Storage,
    owner: AccountId,
    row: &ArchivedRow,
    keeps_text: bool,
) -> Result<bool, Error> {
    let Some(message) = Version::parse(row).filter(|one| !one.is_retracted()) else {
        return Ok(false);
    };
    let tombstones = vec![tombstone(owner, &message, None)];
    if keeps_text {
        keep_for_administrators(storage, owner, &[message]).await?;
    }
    commit_recorded(storage, tombstones).await.map(|()| true)
}

/// Whether a stanza is the tombstone of a message that had the file with this hash.
fn records_file(message: &Stanza, hash: &str) -> bool {
    let retracted = message.child("retracted", ns::RETRACTION);
    retracted.is_some_and(|retracted| {
        let mut marks = retracted
            .children()
            .filter(|mark| mark.ns() == ns::EIDER_UPLOAD);
        marks.any(|mark| mark.attr("hash") == Some(hash))
    })
}

/// Whether an account has sent its file in a chat that it has since deleted, so that the contact's copy still has it.
pub(super) async fn is_in_deleted_chat(
    storage: &dyn Storage,
    account: AccountId,
    file: &str,
) -> Result<bool, Error> {
    let states = States::read(storage, account).await?;
    let chats = states.deletion_marks(None);
    if chats.is_empty() {
        return Ok(false);
    }

    let start = storage.upload_get(file).await?.map(|upload| upload.made_at);
    let hash = file_hash(file);
    for (peer, _) in chats {
        let filter = ArchiveFilter {
            with: Some(rows_with(peer)),
            start,
            ..ArchiveFilter::default()
        };
        let mut is_found = false;
        let visit = |row: ArchivedRow| {
            let Some(message) = Version::parse(&row) else {
                return true;
            };
            is_found = row.flags.outgoing && records_file(&message.stanza, &hash);
            // A chat is emptied from its oldest message on, so no such tombstone follows an intact message.
            !is_found && message.is_retracted()
        };
        selection::scan(storage, account, &filter, visit).await?;
        if is_found {
            return Ok(true);
        }
    }
    Ok(false)
}

//! Removes the text of one-to-one messages from an account's archive, after a retraction or the deletion of a chat.
//!
//! The rows become tombstones instead of being deleted. Clients and delivery debts refer to their positions, and an archive
//! database can lose only its oldest rows. If the host keeps deleted texts for its administrators, they are first copied to a table
//! that no query for a user reads.

use eider_config::{Config, Host};
use eider_storage::{
    AccountId, ArchiveFilter, Commit, CommitError, DeletedChat, Direction, Error, NewMessage,
    PageRequest, Position, Storage, Tombstone,
};
use eider_xmpp::ns;
use eider_xmpp::payload::{hints, retraction};
use eider_xmpp::stanza::{Child, Fragment, Stanza};
use futures_util::future::BoxFuture;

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
/// The most deleted chats that are searched for messages which may have had a file.
const CHATS_MAX: usize = 1_000;

/// A message without its content, which names the retraction if there is one. It keeps the ids and the delay: duplicate detection
/// needs the origin-id, and an imported message needs the others.
pub fn emptied(message: &Stanza, retraction_id: Option<&str>) -> Stanza {
    let now = eider_base::clock::timestamp();
    let retracted = Fragment::new(&retraction::retracted(retraction_id, now.0, None));
    let is_content = |child: &Child<'_>| !matches!(child.ns.as_ref(), ns::STANZA_ID | ns::DELAY);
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

/// Copies archived messages for the administrators. This must succeed before their tombstones are committed. A copy whose
/// tombstone is then refused does no harm, because it is read only in place of a tombstone.
pub(super) async fn keep_for_administrators(
    storage: &dyn Storage,
    owner: AccountId,
    messages: &[Version],
) -> Result<(), Error> {
    let copy = |stanza: &Stanza| NewMessage {
        bytes: stanza.as_bytes().clone(),
        text: hints::readable_text(stanza),
    };
    let intact = messages.iter().filter(|one| !one.is_retracted());
    let copies = Vec::from_iter(intact.map(|one| (one.position, copy(&one.stanza))));
    if copies.is_empty() {
        return Ok(());
    }
    storage.deleted_text_put(owner, &copies).await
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
            with: Some((chat.peer.clone(), None)),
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

        let tombstones = messages
            .iter()
            .map(|one| tombstone(chat.account, one, None));
        let commit = Commit {
            tombstones: tombstones.collect(),
            ..Commit::default()
        };
        if !commit.is_empty() {
            match storage.archive_commit(commit).await {
                Ok(_) => {}
                Err(CommitError::Failed(error)) => return Err(error),
                Err(unknown) => return Err(Error::Unknown(unknown.to_string())),
            }
        }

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

/// Whether an account has deleted a chat with messages that are newer than its file. The contact's copy may still have that file,
/// and the tombstones cannot tell.
pub(super) async fn may_have_had_file(
    storage: &dyn Storage,
    account: AccountId,
    file: &str,
) -> Result<bool, Error> {
    let states = States::read(storage, account).await?;
    let chats = states.deletion_marks(None);
    if chats.is_empty() || chats.len() > CHATS_MAX {
        return Ok(!chats.is_empty());
    }

    let start = storage.upload_get(file).await?.map(|upload| upload.made_at);
    let names_no_retraction = |one: Version| {
        let mark = one.stanza.find("retracted", ns::RETRACTION);
        mark.is_some_and(|mark| mark.attr("id").is_none())
    };
    for (peer, _) in chats {
        let filter = ArchiveFilter {
            with: Some((peer.to_owned(), None)),
            start,
            ..ArchiveFilter::default()
        };
        // The deleted messages are the oldest of a chat, so one page is enough.
        let page = storage.archive_query(account, &filter, &STEP).await?;
        let mut messages = page.rows.iter().filter_map(Version::parse);
        if messages.any(names_no_retraction) {
            return Ok(true);
        }
    }
    Ok(false)
}

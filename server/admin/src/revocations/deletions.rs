//! Repeats the deletions of messages, chats, archives, temporary rooms and vCard fields that a restore has undone.
//!
//! A row that was stored after a deletion is never touched, even if a restored database has given it the same position.

use eider_base::sealed_ids::{STANZA_ID_KEY, SealedIds};
use eider_core::account::vcard_fields;
use eider_core::conversations::Deletions;
use eider_core::messages::deletion::{retract_again, stored_row};
use eider_core::messages::stanza_ids::StanzaIds;
use eider_maintenance::retention::retain;
use eider_storage::{
    AccountId, ArchiveFilter, ArchiveRetention, Cause, Commit, CommitError, DeletedPeers,
    Direction, Error, LostDeletion, PageRequest, PosRange, Position, Revocation, Storage,
    Timestamp, Watermark,
};

const PEERS_PER_QUERY: u32 = 1_000;
const NEWEST_ROW: PageRequest = PageRequest {
    direction: Direction::Backward,
    ..PageRequest::FIRST_ROW
};

/// Ends the temporary rooms again whose ends are among `lost`, so that their names are free. Returns the deletions of the
/// archives of destroyed persistent rooms, which stay.
pub(super) async fn end_rooms(
    storage: &dyn Storage,
    lost: &[Revocation],
) -> Result<Vec<Revocation>, Error> {
    let mut histories = Vec::new();
    for (history, deletion) in destroyed_histories(storage, lost).await? {
        match deletion {
            LostDeletion::History {
                owner,
                is_temporary_room: true,
                ..
            } => {
                storage
                    .room_destroy(owner, None, &[], Cause::Consequence)
                    .await?;
            }
            _ => histories.push(history),
        }
    }
    Ok(histories)
}

/// The deletions of the archives of destroyed rooms. Rooms that the database lacks are left out, because their records would
/// displace those of deleted chats.
pub(super) async fn destroyed_histories(
    storage: &dyn Storage,
    lost: &[Revocation],
) -> Result<Vec<(Revocation, LostDeletion)>, Error> {
    let mut histories = Vec::new();
    for revocation in lost {
        if let Some(history) = revocation.destroyed_history()
            && let Some(deletion) = storage.revocation_deletion(&history).await?
        {
            histories.push((history, deletion));
        }
    }
    Ok(histories)
}

/// Repeats the deletions, and returns a sentence about them if there were any.
pub(super) async fn repeat(
    storage: &dyn Storage,
    lost: Vec<Revocation>,
) -> Result<Vec<String>, Error> {
    let (mut messages, mut chats, mut waiting) = (0, 0, 0);
    let (mut archives, mut fields) = (0, 0);
    let mut settled = Vec::new();
    for revocation in lost {
        let repeated = match storage.revocation_deletion(&revocation).await? {
            Some(LostDeletion::Message {
                owner,
                pos,
                is_kept,
            }) => {
                let found = retract(storage, (owner, pos), revocation.at, is_kept).await;
                found.map(|was_intact| messages += usize::from(was_intact))
            }
            Some(LostDeletion::Chats {
                account,
                up_to,
                peers,
            }) => {
                let found = delete_chats(storage, (account, up_to), revocation.at, &peers).await;
                found.map(|count| chats += count)
            }
            Some(LostDeletion::History {
                owner,
                is_account,
                delivered,
                ..
            }) => {
                let found = clear(storage, owner, is_account, delivered, revocation.at).await;
                found.map(|was_back| archives += usize::from(was_back))
            }
            Some(LostDeletion::VCardField {
                account,
                address,
                name,
            }) => {
                let found = vcard_fields::remove_again(storage, &address, account, &name).await;
                found.map(|was_back| fields += usize::from(was_back))
            }
            None => Ok(()),
        };
        if let Err(error) = repeated {
            // An archive database that is unavailable must not stop the start.
            storage.ping().await?;
            tracing::debug!(%error, "cannot repeat a deletion");
            waiting += 1;
        } else {
            settled.push(revocation);
        }
    }
    storage.revocations_settle(&settled).await?;
    Ok(summary(messages, chats, archives, fields, waiting))
}

fn summary(
    messages: usize,
    chats: usize,
    archives: usize,
    fields: usize,
    waiting: usize,
) -> Vec<String> {
    let mut sentences = Vec::new();
    if messages + chats > 0 {
        sentences.push(format!(
            "messages and chats that were deleted after the backup stay deleted; copies of messages: {messages}, chats: {chats}"
        ));
    }
    if archives + fields > 0 {
        sentences.push(format!(
            "deleted after the backup, and deleted again: archives of accounts and rooms: {archives}, fields of vCards: {fields}"
        ));
    }
    if waiting > 0 {
        sentences.push(format!(
            "deletions of messages that cannot be repeated now: {waiting}; run `eider check`; the next start tries again"
        ));
    }
    sentences
}

/// Returns whether the archive had messages from before it was cleared.
async fn clear(
    storage: &dyn Storage,
    owner: AccountId,
    is_account: bool,
    delivered: Vec<PosRange>,
    cleared_at: Timestamp,
) -> Result<bool, Error> {
    if is_account {
        acknowledge(storage, owner, delivered, cleared_at).await?;
    }

    let keep = ArchiveRetention {
        not_before: Some(latest(cleared_at)),
        rows_max: None,
    };
    let messages = retain(storage, owner, keep, Cause::Consequence).await?;
    if is_account {
        storage.conversation_cache_put(owner, &[]).await?;
    }
    Ok(messages > 0)
}

/// Marks the messages that were delivered before a clearing as delivered again, because retention keeps all others.
async fn acknowledge(
    storage: &dyn Storage,
    account: AccountId,
    mut delivered: Vec<PosRange>,
    cleared_at: Timestamp,
) -> Result<(), Error> {
    let earlier = ArchiveFilter {
        end: Some(latest(cleared_at)),
        ..ArchiveFilter::default()
    };
    let page = storage
        .archive_query(account, &earlier, &NEWEST_ROW)
        .await?;
    let Some(newest) = page.rows.last().map(|row| row.pos) else {
        return Ok(());
    };

    // A restored database may assign the later positions to new messages.
    delivered.retain(|range| range.first <= newest);
    for range in &mut delivered {
        range.last = range.last.min(newest);
    }

    let stored = storage.archive_watermark(account).await?;
    delivered.extend(stored.into_ranges());
    let commit = Commit {
        watermarks: vec![(account, Watermark::covering(delivered))],
        ..Commit::default()
    };
    match storage.archive_commit(commit).await {
        Ok(_) => Ok(()),
        Err(CommitError::Failed(error)) => Err(error),
        Err(CommitError::Unknown(unknown)) => {
            let outcome = storage.archive_resolve(&unknown).await?;
            outcome
                .map(drop)
                .ok_or_else(|| Error::Unavailable("the commit was lost".into()))
        }
    }
}

/// Returns whether the message had its text.
async fn retract(
    storage: &dyn Storage,
    (owner, pos): (AccountId, Position),
    deleted_at: Timestamp,
    is_kept: bool,
) -> Result<bool, Error> {
    let found = stored_row(storage, owner, pos).await?;
    match found.filter(|row| row.at <= latest(deleted_at)) {
        Some(row) => retract_again(storage, owner, &row, is_kept).await,
        None => Ok(false),
    }
}

/// Returns the number of chats that had come back.
async fn delete_chats(
    storage: &dyn Storage,
    (account, up_to): (AccountId, Position),
    deleted_at: Timestamp,
    deleted: &DeletedPeers,
) -> Result<usize, Error> {
    let ids = StanzaIds::new(SealedIds::load(storage, STANZA_ID_KEY).await?);
    let (mut after, mut count) = (String::new(), 0);
    loop {
        let peers = storage
            .archive_peers(account, &after, PEERS_PER_QUERY)
            .await?;
        let Some((last, _)) = peers.last() else {
            return Ok(count);
        };
        after.clone_from(last);

        for (peer, _) in peers.iter().filter(|(peer, _)| deleted.contains(peer)) {
            let filter = ArchiveFilter {
                with: Some((peer.clone(), None)),
                before: Some(Position(up_to.0.saturating_add(1))),
                end: Some(latest(deleted_at)),
                ..ArchiveFilter::default()
            };
            if let Some(row) = storage
                .archive_query(account, &filter, &NEWEST_ROW)
                .await?
                .rows
                .last()
            {
                let was_back = Deletions::mark_again(storage, &ids, account, peer, row.pos).await?;
                count += usize::from(was_back);
            }
        }
    }
}

/// The latest time of a message that was deleted at this time. The two come from different clocks: a server's and the database's.
fn latest(deleted_at: Timestamp) -> Timestamp {
    const CLOCK_DIFFERENCE_MICROS: i64 = 5_000_000;
    Timestamp(deleted_at.0.saturating_add(CLOCK_DIFFERENCE_MICROS))
}

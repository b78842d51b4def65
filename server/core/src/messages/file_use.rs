//! Finds out whether an uploaded file is still part of a message of its owner. Its id is a word of the search index.

use eider_storage::{
    AccountId, ArchiveFilter, ArchivePage, ArchivedRow, Direction, Error, PageRequest, Storage,
};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::{retraction, visible};
use futures_util::future::BoxFuture;

use super::versions::{Version, changes_of, corrected_id, sender_ids};

/// If the owner has written in more rooms, the file counts as used.
const ROOMS_MAX: u32 = 1_000;
/// The same if an archive has more messages with the file.
const PAGE: PageRequest = PageRequest {
    direction: Direction::Forward,
    anchor: None,
    limit: 50,
    bytes_max: 1 << 20,
    count_max: 0,
};

/// Whether the file with this id may be in a message that `owner` has sent and not retracted. Her own archive is searched, and
/// those of the rooms of `service`.
pub fn is_used<'a>(
    storage: &'a dyn Storage,
    (owner, id): (&'a BareJid, AccountId),
    service: &'a str,
    file: &'a str,
) -> BoxFuture<'a, Result<bool, Error>> {
    Box::pin(async move {
        let mut filter = ArchiveFilter {
            text: Some(file.to_owned()),
            ..ArchiveFilter::default()
        };
        let page = storage.archive_query(id, &filter, &PAGE).await?;
        if is_partial(&page) {
            return Ok(true);
        }
        for row in &page.rows {
            if is_own(row, owner) && !is_retracted(storage, (owner, id), row).await? {
                return Ok(true);
            }
        }

        let rooms = storage
            .room_list_with_sender(service, owner.as_str(), "", ROOMS_MAX)
            .await?;
        filter.with = Some((owner.as_str().to_owned(), None));
        for room in &rooms {
            // A room replaces a retracted message with a tombstone, which has no words.
            let page = storage.archive_query(room.id, &filter, &PAGE).await?;
            if is_partial(&page) || !page.rows.is_empty() {
                return Ok(true);
            }
        }
        Ok(rooms.len() == ROOMS_MAX as usize)
    })
}

fn is_partial(page: &ArchivePage) -> bool {
    !page.complete || page.is_cut_short
}

/// A note to oneself has only the recipient's row.
fn is_own(row: &ArchivedRow, owner: &BareJid) -> bool {
    row.flags.outgoing || row.peer == owner.as_str()
}

/// Whether the owner has retracted a message of a chat. Without `erase_retracted`, its row stays as it is.
async fn is_retracted(
    storage: &dyn Storage,
    (owner, id): (&BareJid, AccountId),
    row: &ArchivedRow,
) -> Result<bool, Error> {
    let Some(message) = Version::parse(row) else {
        return Ok(false);
    };
    let mut ids = sender_ids(&message.stanza);
    ids.extend(corrected_id(&message.stanza));
    ids.extend(visible::announced_file(&message.stanza));

    let later = ArchiveFilter {
        with: Some((row.peer.clone(), None)),
        after: Some(row.pos),
        ..ArchiveFilter::default()
    };
    let changes = changes_of(storage, id, &later, PAGE, &ids).await?;
    let own = changes.rows.iter().filter(|change| is_own(change, owner));
    let mut targets = own.filter_map(|change| retraction::target(&Version::parse(change)?.stanza));
    Ok(targets.any(|target| ids.contains(&target)))
}

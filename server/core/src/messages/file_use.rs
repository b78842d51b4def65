//! Finds out whether an uploaded file is still part of a message of its owner, and deletes those of moderated messages. A file's id
//! is a word of the search index. Without that index, the messages since the upload are read.

use std::sync::LazyLock;

use eider_base::clock;
use eider_base::weak_map::WeakMap;
use eider_config::{Config, Feature};
use eider_storage::{
    AccountId, ArchiveFilter, ArchivePage, ArchivedRow, Cause, Direction, Error, PageRequest,
    Storage, Timestamp, Upload, UploadPurpose,
};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::searchable::{is_file_id, text_with_urls};
use eider_xmpp::payload::{retraction, visible};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;
use tokio::sync::{Mutex, OwnedMutexGuard, Semaphore, SemaphorePermit};

use super::deletion::is_in_deleted_chat;
use super::versions::{Version, changes_of, corrected_id, sender_ids};

/// The rooms that one query lists.
const ROOMS_PER_STEP: u32 = 1_000;
const PAGE: PageRequest = PageRequest {
    direction: Direction::Forward,
    anchor: None,
    limit: 50,
    bytes_max: 1 << 20,
    count_max: 0,
};

/// The rows of one query without the index.
const SCAN_ROWS: u32 = 1_000;
/// A message can be dated before its file's upload, because the clocks of members differ.
const CLOCK_MARGIN_SECONDS: u64 = 3_600;

/// The most files of one message that are considered.
const FILES_MAX: usize = 20;

/// Limits the concurrent searches, because a command can retract thousands of messages.
static SEARCHES: Semaphore = Semaphore::const_new(2);
/// A lock for each account that has a running or waiting search.
static ACCOUNT_LOCKS: LazyLock<WeakMap<BareJid, Mutex<()>>> = LazyLock::new(WeakMap::default);

/// Allows one search in the messages of an account.
pub(super) struct SearchPermit {
    _shared: SemaphorePermit<'static>,
    _account: OwnedMutexGuard<()>,
}

impl SearchPermit {
    /// The account's lock comes first, so that an account holds or waits for at most one of the shared permits.
    pub(super) async fn acquire(owner: &BareJid) -> SearchPermit {
        let lock = ACCOUNT_LOCKS.get_or_insert_with(owner, Mutex::default);
        let account = lock.lock_owned().await;
        let shared = SEARCHES.acquire().await;
        SearchPermit {
            _shared: shared.expect("the semaphore is never closed"),
            _account: account,
        }
    }
}

/// An uploaded file, and how to find the messages that have it.
#[derive(Clone, Copy)]
pub struct WantedFile<'a> {
    pub(super) id: &'a str,
    /// Set if there is no search index, so that all messages from this time on must be read.
    pub(super) scan_from: Option<Timestamp>,
}

impl<'a> WantedFile<'a> {
    pub fn of(config: &Config, upload: &'a Upload) -> WantedFile<'a> {
        let start = upload.made_at.minus_seconds(CLOCK_MARGIN_SECONDS);
        WantedFile {
            id: &upload.id,
            scan_from: (!config.archive.full_text).then_some(start),
        }
    }

    /// Selects the rows that may have the file.
    fn query(self) -> (ArchiveFilter, PageRequest) {
        let (mut filter, mut page) = (ArchiveFilter::default(), PAGE);
        if self.scan_from.is_some() {
            filter.start = self.scan_from;
            page.limit = SCAN_ROWS;
        } else {
            filter.text = Some(self.id.to_owned());
        }
        (filter, page)
    }

    /// Whether a row that the query has selected has the file.
    fn is_in(self, row: &ArchivedRow) -> bool {
        if self.scan_from.is_none() {
            return true;
        }
        let text = Version::parse(row).and_then(|message| text_with_urls(&message.stanza));
        text.is_some_and(|text| text.contains(self.id))
    }
}

/// The parts of a message's links that could be the ids of uploaded files.
pub fn ids_in(message: &Stanza) -> Vec<String> {
    let text = text_with_urls(message).unwrap_or_default();
    let mut ids = Vec::from_iter(
        text.split('/')
            .filter(|part| is_file_id(part))
            .take(FILES_MAX)
            .map(str::to_owned),
    );
    ids.dedup();
    ids
}

/// Deletes a file of a message that a moderator has retracted in `room`, if `writer` has uploaded it for a message, and neither
/// another of her messages nor one in that room has it. The file stays if that is unknown: without an archive, or
/// once her account has been removed with its archive.
///
/// # Errors
/// If a query fails.
pub fn delete_moderated<'a>(
    storage: &'a dyn Storage,
    config: &'a Config,
    room: AccountId,
    writer: &'a BareJid,
    file: &'a str,
) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        let Some(host) = config.host(writer.domain()) else {
            return Ok(());
        };
        if !host.has(Feature::Archive) {
            return Ok(());
        }
        let permit = SearchPermit::acquire(writer).await;
        let Some(upload) = storage.upload_get(file).await? else {
            return Ok(());
        };
        let name = writer.localpart().unwrap_or_default();
        let is_own = storage.account_id(&host.name, name).await? == Some(upload.account);
        if !is_own
            || !matches!(
                upload.purpose,
                UploadPurpose::Message | UploadPurpose::Ephemeral
            )
        {
            return Ok(());
        }

        let wanted = WantedFile::of(config, &upload);
        let service = host.rooms_domain();
        let owner = (writer, upload.account);
        if is_in_room(storage, room, None, wanted).await?
            || search(&permit, storage, owner, &service, wanted).await?
        {
            return Ok(());
        }
        // A removal may have emptied her archive during the search, as in `eider user remove --retract`. It marks her files first.
        if storage.upload_former_owner(file).await?.is_some() {
            return Ok(());
        }

        let expired =
            storage.upload_expire(upload.account, file, clock::timestamp(), Cause::Request);
        expired.await.map(drop)
    })
}

/// Whether the file may be in a message that `owner` has sent and not retracted. Her own archive is searched, and
/// those of the rooms of `service`. The search has no limit, because nothing would delete the file later. It waits for her
/// earlier searches instead.
pub fn is_used<'a>(
    storage: &'a dyn Storage,
    (owner, id): (&'a BareJid, AccountId),
    service: &'a str,
    file: WantedFile<'a>,
) -> BoxFuture<'a, Result<bool, Error>> {
    Box::pin(async move {
        let permit = SearchPermit::acquire(owner).await;
        search(&permit, storage, (owner, id), service, file).await
    })
}

async fn search(
    _: &SearchPermit,
    storage: &dyn Storage,
    (owner, id): (&BareJid, AccountId),
    service: &str,
    file: WantedFile<'_>,
) -> Result<bool, Error> {
    Ok(is_in_chats(storage, (owner, id), file).await?
        || is_in_rooms(storage, owner, service, file).await?
        || is_in_deleted_chat(storage, id, file.id).await?)
}

async fn is_in_chats(
    storage: &dyn Storage,
    (owner, id): (&BareJid, AccountId),
    file: WantedFile<'_>,
) -> Result<bool, Error> {
    let (mut filter, request) = file.query();
    loop {
        let page = storage.archive_query(id, &filter, &request).await?;
        for row in &page.rows {
            if is_own(row, owner)
                && file.is_in(row)
                && !is_retracted(storage, (owner, id), row).await?
            {
                return Ok(true);
            }
        }
        match page.rows.last() {
            Some(last) if has_next(&page) => filter.after = Some(last.pos),
            _ => return Ok(is_partial(&page)),
        }
    }
}

async fn is_in_rooms(
    storage: &dyn Storage,
    owner: &BareJid,
    service: &str,
    file: WantedFile<'_>,
) -> Result<bool, Error> {
    let mut after = String::new();
    loop {
        let rooms = storage
            .room_list_with_sender(service, owner.as_str(), &after, ROOMS_PER_STEP)
            .await?;
        let is_last_step = rooms.len() < ROOMS_PER_STEP as usize;
        for room in rooms {
            if is_in_room(storage, room.id, Some(owner), file).await? {
                return Ok(true);
            }
            after = room.name;
        }
        if is_last_step {
            return Ok(false);
        }
    }
}

/// A room replaces a retracted message with a tombstone, which has no file.
async fn is_in_room(
    storage: &dyn Storage,
    room: AccountId,
    sender: Option<&BareJid>,
    file: WantedFile<'_>,
) -> Result<bool, Error> {
    let (mut filter, request) = file.query();
    filter.with = sender.map(|sender| (sender.as_str().to_owned(), None));
    loop {
        let page = storage.archive_query(room, &filter, &request).await?;
        if page.rows.iter().any(|row| file.is_in(row)) {
            return Ok(true);
        }
        match page.rows.last() {
            Some(last) if has_next(&page) => filter.after = Some(last.pos),
            _ => return Ok(is_partial(&page)),
        }
    }
}

/// Whether the search can go on after this page without missing a row.
fn has_next(page: &ArchivePage) -> bool {
    !page.complete && !page.is_cut_short
}

fn is_partial(page: &ArchivePage) -> bool {
    !page.complete || page.is_cut_short
}

/// A note to oneself has only the recipient's row.
fn is_own(row: &ArchivedRow, owner: &BareJid) -> bool {
    row.flags.outgoing || row.peer == owner.as_str()
}

/// Whether the owner has retracted a message of a chat. Releases before 0.7.0 left its row as it was by default.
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

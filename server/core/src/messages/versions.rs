//! Decides which stanzas are versions of one message: the original and its corrections (XEP-0308).
//!
//! All versions have the same sender. A correction names any earlier version, by its `id` or its origin-id. Some clients reuse
//! ids, so an id means the newest earlier message that has it. Receipts and the like do not take over an id.

use std::borrow::Cow;
use std::collections::HashSet;

use eider_storage::{
    AccountId, ArchiveFilter, ArchivePage, ArchivedRow, Direction, Error, PageRequest, Position,
    Storage, Timestamp,
};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::{retraction, stanza_id, visible};
use eider_xmpp::stanza::{MessageType, Stanza};
use futures_util::future::BoxFuture;

use super::recent::RecentMessages;
use super::retraction::chat_target;
use super::selection;

/// The number of rows after a message that are searched for its corrections.
pub const LATER_ROWS_MAX: u32 = 1_000;
const LATER_BYTES_MAX: u64 = 1 << 20;

/// One stored version of a message. It may be a tombstone.
pub struct Version {
    pub position: Position,
    pub at: Timestamp,
    pub stanza: Stanza,
}

impl Version {
    /// Returns `None` if the row cannot be parsed.
    pub fn parse(row: &ArchivedRow) -> Option<Version> {
        Some(Version {
            position: row.pos,
            at: row.at,
            stanza: Stanza::parse_stored(row.bytes.clone()).ok()?,
        })
    }

    pub fn is_retracted(&self) -> bool {
        retraction::is_tombstone(&self.stanza)
    }

    /// Private messages from a room share its bare JID, and a nickname does not prove who has sent one.
    /// Any sender can add this mark, so it counts only if the original has it.
    pub(super) fn is_marked_private(&self) -> bool {
        self.stanza.has("x", ns::MUC_USER)
    }

    fn can_be_linked(&self) -> bool {
        retraction::target(&self.stanza).is_none()
    }

    /// Whether this is the original with the id `wanted`. If it is a correction with that id, the version that it corrects
    /// becomes the wanted one.
    fn is_original_of(&self, wanted: &mut String) -> bool {
        if !self.can_take_over_id() || !sender_ids(&self.stanza).contains(wanted) {
            return false;
        }
        let Some(earlier) = corrected_id(&self.stanza) else {
            return true;
        };
        *wanted = earlier;
        false
    }

    fn can_take_over_id(&self) -> bool {
        visible::visible(&self.stanza).is_some()
            || visible::has_custom_payload(&self.stanza)
            || self.is_retracted()
    }
}

/// The ids by which a sender can refer to its message.
pub(crate) fn sender_ids(message: &Stanza) -> Vec<String> {
    let id = message.id().map(Cow::into_owned);
    id.into_iter()
        .chain(stanza_id::origin_id(message))
        .collect()
}

/// The occupant id (XEP-0421) of a private message in a room, which proves its sender. A room that adds these ids removes forged
/// ones. In any other room, a message has one only if its own sender has added it.
pub(super) fn private_sender(message: &Stanza) -> Option<String> {
    let is_private =
        message.has("x", ns::MUC_USER) && message.message_type() != MessageType::Groupchat;
    let id = message
        .find("occupant-id", ns::OCCUPANT_ID)
        .filter(|_| is_private)?;
    id.attr("id").map(Cow::into_owned)
}

/// The id of the version that this one corrects.
pub(crate) fn corrected_id(message: &Stanza) -> Option<String> {
    let replace = message.find("replace", ns::CORRECTION)?;
    replace.attr("id").map(Cow::into_owned)
}

/// The original of a message may be older than the search has gone back, so a retraction could leave its text.
#[derive(Debug, Clone, Copy)]
pub struct BeyondSearch;

impl From<BeyondSearch> for StanzaError {
    fn from(_: BeyondSearch) -> StanzaError {
        let text = "the message was not retracted: it is too old to be found by this id, or does not exist";
        StanzaError::new(StanzaCondition::ItemNotFound).text(text)
    }
}

/// Finds all versions, oldest first, given the id that the sender gave to one of them.
///
/// # Errors
/// If the database fails.
pub async fn by_sender_id(
    mut recent: RecentMessages<'_>,
    id: &str,
) -> Result<Result<Vec<Version>, BeyondSearch>, Error> {
    let found = search(&mut recent, id.to_owned(), Vec::new()).await?;
    let has_original = found
        .first()
        .is_some_and(|first| corrected_id(&first.stanza).is_none());
    if !has_original && !recent.is_complete() {
        return Ok(Err(BeyondSearch));
    }
    Ok(Ok(found))
}

/// The indexes of the stanzas in a queue, oldest first, that are versions of the one-to-one message which `stanza` retracts.
pub fn retracted_in_queue<'a>(
    stanza: &Stanza,
    queue: impl Iterator<Item = &'a Stanza>,
) -> Vec<usize> {
    let Some(mut wanted) = chat_target(stanza) else {
        return Vec::new();
    };
    let is_same_chat = |other: &Stanza| {
        other.from().map(Jid::bare_str) == stanza.from().map(Jid::bare_str)
            && other.to().map(Jid::bare_str) == stanza.to().map(Jid::bare_str)
            && other.message_type() != MessageType::Groupchat
    };
    let same_chat = queue.enumerate().filter(|(_, other)| is_same_chat(other));
    let mut older = Vec::from_iter(same_chat.map(queued_version));
    let occupant = private_sender(stanza);
    let is_same_sender = |one: &Version| match occupant {
        Some(_) => private_sender(&one.stanza) == occupant,
        None => !one.is_marked_private(),
    };
    older.retain(|one| one.can_be_linked() && is_same_sender(one));

    let mut later = Vec::new();
    let found = loop {
        let Some(message) = older.pop() else {
            break corrections(vec![wanted], later);
        };
        if message.is_original_of(&mut wanted) {
            break with_corrections(message, later);
        }
        later.push(message);
    };
    Vec::from_iter(found.iter().map(|one| one.position.0 as usize))
}

/// Like [`retracted_in_queue`], for a retraction or moderation that a room has sent to an occupant.
pub fn retracted_by_room<'a>(
    stanza: &Stanza,
    queue: impl Iterator<Item = &'a Stanza>,
) -> Vec<usize> {
    let Some((target, from)) = retraction::target(stanza).zip(stanza.from()) else {
        return Vec::new();
    };
    let room = from.bare_str();
    // A room passes on retractions that it cannot check, and a nickname alone does not prove who has sent one.
    let author = |message: &Stanza| {
        let id = message.find("occupant-id", ns::OCCUPANT_ID)?;
        Some((message.from()?.clone(), id.attr("id")?.into_owned()))
    };
    let is_from_room = |other: &Stanza| {
        other.message_type() == MessageType::Groupchat
            && other.from().map(Jid::bare_str) == Some(room)
    };
    let queued = queue.enumerate().filter(|(_, other)| is_from_room(other));
    let mut messages = Vec::from_iter(queued.map(queued_version).filter(Version::can_be_linked));

    let sender = author(stanza);
    let is_named = |one: &Version| {
        let is_own = sender.is_some() && author(&one.stanza) == sender;
        let has_id = stanza_id::id_by(&one.stanza, room).as_ref() == Some(&target);
        (has_id && (is_own || from.is_bare()))
            || (is_own && sender_ids(&one.stanza).contains(&target))
    };
    let Some(index) = messages.iter().rposition(is_named) else {
        return Vec::new();
    };
    let mut later = messages.split_off(index);
    let original = later.remove(0);
    let writer = author(&original.stanza);
    later.retain(|one| writer.is_some() && author(&one.stanza) == writer);
    later.reverse();

    let found = with_corrections(original, later);
    Vec::from_iter(found.iter().map(|one| one.position.0 as usize))
}

/// A queued stanza, with its index as its position.
fn queued_version((index, stanza): (usize, &Stanza)) -> Version {
    Version {
        position: Position(index as i64),
        at: Timestamp(0),
        stanza: stanza.clone(),
    }
}

/// Finds all versions, oldest first, given the row of one of them in the archive of `owner`.
///
/// # Errors
/// If the database fails.
pub async fn of_row(
    storage: &dyn Storage,
    owner: AccountId,
    row: &ArchivedRow,
) -> Result<Vec<Version>, Error> {
    let Some(named) = Version::parse(row) else {
        return Ok(Vec::new());
    };
    if !named.can_be_linked() {
        return Ok(vec![named]);
    }

    let mut later = later_messages(storage, owner, row).await?;
    let sender = named.stanza.from().cloned();
    let mut found = if let Some(corrected) = corrected_id(&named.stanza) {
        later.push(named);
        let recent = RecentMessages::archived(storage, owner, &row.peer, row.flags.outgoing);
        search(&mut recent.before(row.pos), corrected, later).await?
    } else {
        with_corrections(named, later)
    };

    if found.first().is_some_and(Version::is_marked_private) {
        found.retain(|version| version.stanza.from() == sender.as_ref());
    }
    Ok(found)
}

/// One page of the stanzas that a client needs to update the messages with these ids: their corrections, retractions,
/// reactions, file URLs and errors, and the messages that take over an id. Senders are not compared, because a client does that for
/// every change.
pub fn changes_of<'a>(
    storage: &'a dyn Storage,
    owner: AccountId,
    filter: &'a ArchiveFilter,
    page: PageRequest,
    ids: &[String],
) -> BoxFuture<'a, Result<ArchivePage, Error>> {
    let mut ids: HashSet<String> = ids.iter().cloned().collect();
    selection::query(storage, owner, filter, page, move |row| {
        let Some(message) = Version::parse(row) else {
            return false;
        };
        let own_ids = sender_ids(&message.stanza);
        if corrected_id(&message.stanza).is_some_and(|id| ids.contains(&id)) {
            ids.extend(own_ids);
            return true;
        }

        let target = retraction::target(&message.stanza)
            .or_else(|| reacted_id(&message.stanza))
            .or_else(|| visible::announced_file(&message.stanza));
        let is_about_id = message.can_take_over_id() || message.stanza.is_error();
        target.is_some_and(|id| ids.contains(&id))
            || (is_about_id && own_ids.iter().any(|id| ids.contains(id)))
    })
}

fn reacted_id(message: &Stanza) -> Option<String> {
    let reactions = message.find("reactions", ns::REACTIONS)?;
    reactions.attr("id").map(Cow::into_owned)
}

/// The messages that follow a row and have its sender, newest first.
async fn later_messages(
    storage: &dyn Storage,
    owner: AccountId,
    row: &ArchivedRow,
) -> Result<Vec<Version>, Error> {
    let filter = ArchiveFilter {
        with: Some((row.peer.clone(), None)),
        after: Some(row.pos),
        ..ArchiveFilter::default()
    };
    let request = PageRequest {
        direction: Direction::Forward,
        anchor: None,
        limit: LATER_ROWS_MAX,
        bytes_max: LATER_BYTES_MAX,
        count_max: 0,
    };
    let page = storage.archive_query(owner, &filter, &request).await?;

    Ok(page
        .rows
        .iter()
        .rev()
        .filter(|later| later.flags.outgoing == row.flags.outgoing)
        .filter_map(Version::parse)
        .filter(Version::can_be_linked)
        .collect())
}

/// Goes back from the version `wanted` to the original, and returns that with its corrections. `later` is newest first.
async fn search(
    recent: &mut RecentMessages<'_>,
    mut wanted: String,
    mut later: Vec<Version>,
) -> Result<Vec<Version>, Error> {
    while let Some(message) = recent.older_version().await? {
        if !message.can_be_linked() {
            continue;
        }
        if message.is_original_of(&mut wanted) {
            return Ok(with_corrections(message, later));
        }
        later.push(message);
    }

    // A stanza without content, such as a reaction, is meant only if no other has the id.
    let is_wanted = |message: &Version| {
        !message.can_take_over_id() && sender_ids(&message.stanza).contains(&wanted)
    };
    if let Some(index) = later.iter().position(is_wanted) {
        let original = later.remove(index);
        return Ok(with_corrections(original, later));
    }

    // The original has expired, or is beyond the limit of the search.
    Ok(corrections(vec![wanted], later))
}

fn with_corrections(original: Version, later: Vec<Version>) -> Vec<Version> {
    let mut versions = corrections(sender_ids(&original.stanza), later);
    versions.insert(0, original);
    versions
}

/// Selects the direct and indirect corrections of a message from `later`, which is newest first.
fn corrections(original_ids: Vec<String>, later: Vec<Version>) -> Vec<Version> {
    let mut ids: HashSet<String> = original_ids.into_iter().collect();
    let mut found = Vec::new();
    for message in later.into_iter().rev() {
        let own_ids = sender_ids(&message.stanza);
        if corrected_id(&message.stanza).is_some_and(|id| ids.contains(&id)) {
            ids.extend(own_ids);
            found.push(message);
        } else if message.can_take_over_id() {
            for reused in &own_ids {
                ids.remove(reused);
            }
        }
    }
    found
}

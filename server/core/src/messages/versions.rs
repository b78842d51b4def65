//! Decides which stanzas are versions of one message: the original and its corrections (XEP-0308).
//!
//! All versions have the same sender. A correction names any earlier version, by its `id` or its origin-id. Some clients reuse
//! ids, so an id means the newest earlier message that has it. Receipts and the like do not take over an id.

use std::borrow::Cow;
use std::collections::HashSet;

use eider_storage::{
    AccountId, ArchiveFilter, ArchivePage, ArchivedRow, Error, PageRequest, Position, Storage,
    Timestamp,
};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::{retraction, stanza_id, visible};
use eider_xmpp::stanza::{Child, MessageType, Stanza};
use futures_util::future::BoxFuture;

use super::recent::RecentMessages;
use super::retraction::chat_target;
use super::selection;

/// The versions of a message beyond this many bytes are returned without their content, which their tombstones do not need.
const CONTENT_BYTES_MAX: usize = 16 << 20;
/// The number of rows after a message that [`Reach::Near`] covers.
const NEAR_ROWS: usize = 1_000;
/// With more ids than this, parsing a row is cheaper than looking for each of them.
const SCREENED_IDS_MAX: usize = 16;
/// The most positions in one query.
const POSITIONS_PER_QUERY: usize = 500;

/// How far from one version the others are searched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// Some thousand rows, for a search that anybody can cause.
    Near,
    /// All rows of the sender, for a deletion. From a tombstone it is `Near`, because its retraction can be repeated at will.
    Whole,
}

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

    /// A stanza without content, such as a reaction or a row whose text was not stored, is meant only if no other has the id.
    fn is_empty_with_id(&self, id: &str) -> bool {
        !self.can_take_over_id() && sender_ids(&self.stanza).iter().any(|own| own == id)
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
            break Chain::without_original(wanted).complete(later);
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
    reach: Reach,
) -> Result<Vec<Version>, Error> {
    Search::run(storage, owner, row, reach)
        .await
        .map(Search::into_versions)
}

/// The search of [`of_row`], for a caller that must not wait for a long one, and has it run elsewhere.
pub struct Search {
    owner: AccountId,
    /// The row of the version at which it began.
    row: ArchivedRow,
    chain: Chain,
    read_up_to: Position,
    /// The size of the corrections in `chain`.
    bytes: usize,
    is_complete: bool,
}

impl Search {
    /// Begins at the row of one version in the archive of `owner`.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn run(
        storage: &dyn Storage,
        owner: AccountId,
        row: &ArchivedRow,
        reach: Reach,
    ) -> Result<Search, Error> {
        let mut search = Search {
            owner,
            row: row.clone(),
            chain: Chain::default(),
            read_up_to: row.pos,
            bytes: 0,
            is_complete: true,
        };
        let Some(named) = Version::parse(row) else {
            return Ok(search);
        };
        if !named.can_be_linked() {
            search.chain.versions.push(named);
            return Ok(search);
        }

        let is_tombstone = named.is_retracted();
        let is_whole = reach == Reach::Whole && !is_tombstone;
        let mut earlier =
            RecentMessages::archived(storage, owner, &row.peer, row.flags.outgoing).before(row.pos);
        if is_whole {
            earlier = earlier.unlimited();
        }
        let start = start_of(earlier, named).await?;
        (search.chain, search.read_up_to) = (start.chain, start.after);

        let rows_max = if is_whole { usize::MAX } else { NEAR_ROWS };
        let has_end = search.read_on(storage, rows_max).await?;
        search.is_complete = is_whole || is_tombstone || (start.is_final && has_end);
        Ok(search)
    }

    pub fn owner(&self) -> AccountId {
        self.owner
    }

    /// Whether [`Reach::Whole`] would find no more.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Adds the corrections that have been stored since the search, and drops the versions that are tombstones by now.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn updated(mut self, storage: &dyn Storage) -> Result<Search, Error> {
        let positions = Vec::from_iter(self.chain.versions.iter().map(|one| one.position));
        let mut retracted = HashSet::new();
        for page in positions.chunks(POSITIONS_PER_QUERY) {
            let filter = ArchiveFilter {
                ids: Some(page.to_vec()),
                ..ArchiveFilter::default()
            };
            let visit = |row: ArchivedRow| {
                if Version::parse(&row).is_some_and(|one| one.is_retracted()) {
                    retracted.insert(row.pos.0);
                }
                true
            };
            selection::scan(storage, self.owner, &filter, visit).await?;
        }
        self.chain
            .versions
            .retain(|one| !retracted.contains(&one.position.0));

        self.read_on(storage, usize::MAX).await?;
        Ok(self)
    }

    /// All versions, oldest first.
    pub fn into_versions(self) -> Vec<Version> {
        let mut found = self.chain.versions;
        if found.first().is_some_and(Version::is_marked_private)
            && let Some(named) = Version::parse(&self.row)
        {
            found.retain(|version| version.stanza.from() == named.stanza.from());
        }
        found
    }

    /// Takes in the sender's next rows, but only `rows_max` after the named one. Returns false if it has stopped at that limit.
    async fn read_on(&mut self, storage: &dyn Storage, rows_max: usize) -> Result<bool, Error> {
        let filter = ArchiveFilter {
            with: Some((self.row.peer.clone(), None)),
            after: Some(self.read_up_to),
            ..ArchiveFilter::default()
        };
        let (owner, mut later_rows) = (self.owner, 0);
        let visit = |next: ArchivedRow| {
            if next.flags.outgoing == self.row.flags.outgoing
                && self.chain.may_be_named_in(&next.bytes)
                && let Some(message) = Version::parse(&next).filter(Version::can_be_linked)
                && let Some(version) = self.chain.add(message)
            {
                self.bytes += next.bytes.len();
                if self.bytes > CONTENT_BYTES_MAX {
                    version.stanza = without_content(&version.stanza);
                }
            }
            self.read_up_to = next.pos;
            later_rows += usize::from(next.pos > self.row.pos);
            later_rows < rows_max
        };
        selection::scan(storage, owner, &filter, visit).await?;
        Ok(later_rows < rows_max)
    }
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

/// Whether unparsed XML can have `id` as an attribute's value. Any character may be escaped, and white space is normalised.
fn may_have_id(xml: &[u8], id: &str) -> bool {
    let Ok(xml) = std::str::from_utf8(xml) else {
        return true;
    };
    xml.contains(id) || xml.contains("&#") || id.contains(['&', '<', '>', '"', '\'', ' '])
}

/// The beginning of a chain.
struct Start {
    chain: Chain,
    /// The corrections follow after this position.
    after: Position,
    /// Whether no older row can change it.
    is_final: bool,
}

impl Start {
    fn at(original: Version, is_final: bool) -> Start {
        Start {
            after: original.position,
            chain: Chain::of(original),
            is_final,
        }
    }
}

/// Goes back from a version to the original.
async fn start_of(mut earlier: RecentMessages<'_>, named: Version) -> Result<Start, Error> {
    let mut oldest = named.position;
    let Some(mut wanted) = corrected_id(&named.stanza) else {
        return Ok(Start::at(named, true));
    };
    let mut empty = None;
    loop {
        let found = earlier.older_version_if(|xml| may_have_id(xml, &wanted));
        let Some(message) = found.await? else {
            break;
        };
        if message.can_be_linked() && message.is_original_of(&mut wanted) {
            return Ok(Start::at(message, true));
        }
        if corrected_id(&message.stanza).as_ref() == Some(&wanted) {
            oldest = message.position;
        }
        empty.take_if(|one: &mut Version| !one.is_empty_with_id(&wanted));
        if message.can_be_linked() && message.is_empty_with_id(&wanted) {
            empty.get_or_insert(message);
        }
    }

    let is_final = earlier.is_complete();
    if let Some(original) = empty {
        return Ok(Start::at(original, is_final));
    }
    Ok(Start {
        chain: Chain::without_original(wanted),
        after: Position(oldest.0 - 1),
        is_final,
    })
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

    if let Some(index) = later.iter().position(|one| one.is_empty_with_id(&wanted)) {
        let original = later.remove(index);
        return Ok(with_corrections(original, later));
    }

    // The original has expired, or is beyond the limit of the search.
    Ok(Chain::without_original(wanted).complete(later))
}

fn with_corrections(original: Version, later: Vec<Version>) -> Vec<Version> {
    Chain::of(original).complete(later)
}

/// Collects the direct and indirect corrections of a message.
#[derive(Default)]
struct Chain {
    /// The ids by which the next correction can name a version.
    ids: HashSet<String>,
    /// Oldest first.
    versions: Vec<Version>,
}

impl Chain {
    fn of(original: Version) -> Chain {
        Chain {
            ids: sender_ids(&original.stanza).into_iter().collect(),
            versions: vec![original],
        }
    }

    fn without_original(id: String) -> Chain {
        Chain {
            ids: HashSet::from([id]),
            versions: Vec::new(),
        }
    }

    /// Whether an unparsed message can be a correction, or take over an id.
    fn may_be_named_in(&self, xml: &[u8]) -> bool {
        self.ids.len() > SCREENED_IDS_MAX || self.ids.iter().any(|id| may_have_id(xml, id))
    }

    /// Takes in the sender's next message. Returns it if it is a version.
    fn add(&mut self, message: Version) -> Option<&mut Version> {
        let own_ids = sender_ids(&message.stanza);
        if corrected_id(&message.stanza).is_some_and(|id| self.ids.contains(&id)) {
            self.ids.extend(own_ids);
            self.versions.push(message);
            return self.versions.last_mut();
        }
        if own_ids.iter().any(|id| self.ids.contains(id)) && message.can_take_over_id() {
            for reused in &own_ids {
                self.ids.remove(reused);
            }
        }
        None
    }

    /// Takes in the sender's remaining messages, which are newest first, and returns all versions.
    fn complete(mut self, later: Vec<Version>) -> Vec<Version> {
        for message in later.into_iter().rev() {
            self.add(message);
        }
        self.versions
    }
}

/// Keeps what identifies and dates a version.
fn without_content(message: &Stanza) -> Stanza {
    let kept = [
        ("origin-id", ns::STANZA_ID),
        ("stanza-id", ns::STANZA_ID),
        ("occupant-id", ns::OCCUPANT_ID),
        ("delay", ns::DELAY),
        ("replace", ns::CORRECTION),
        ("x", ns::MUC_USER),
    ];
    let is_content = |child: &Child<'_>| !kept.iter().any(|(name, ns)| child.is(name, ns));
    message.rewrite().strip(&is_content).build()
}

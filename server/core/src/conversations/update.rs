//! Brings a cached conversation list up to date with the archives.
//!
//! A conversation is a one-to-one chat or a room. All chats are in the account's own archive, and each room has its own. An
//! archive's head has its newest position, `last`.
//!
//! The cache has a *summary* of each conversation: its latest and its unread messages. For each archive, it also has a
//! `SummarisedState`, the head as it was then. An update compares this `old` state with the `new` one. `old.precedes(&new)` means
//! that rows have become visible only at the end. That is false after an import, which adds older rows, and after a change to the
//! history or the occupants that the account may see in a room. `old.has_expired` means that retention may have deleted a row
//! that a summary refers to.
//!
//! For each conversation that has changed, a `Scan` reads the rows from the newest backwards, one `Window` (a range of positions)
//! at a time. If the old summary is still valid, `reusing` lets the scan stop where that summary ends. Otherwise it starts
//! afresh.
//!
//! [`run`] takes any number of updates through these steps together, so that they share their statements.

use std::collections::{HashMap, HashSet};

use eider_storage::{
    AccountId, ArchiveHead, ArchivePage, Error, KnownItem, Position, PubsubItem, Timestamp, Window,
};
use eider_xmpp::element::Element;
use eider_xmpp::ns;

use super::cache::{Cache, SummarisedState};
use super::scan::Scan;
use super::{Conversations, Group, WINDOWS_MAX};
use crate::account::cache::CachedAccount;

/// The number of newest chats that a list keeps when it is computed, or has grown to twice this size.
const CHATS_MAX: usize = 10_000;
/// The most rows that one storage call reads.
const BATCH_ROWS: u32 = 1_000;
/// With this many pages of new rows or more, all chats are checked instead.
const NEW_PAGES_MAX: usize = 4;
/// How many new rows of its own archive an update may have, if it is to share the statement that reads them.
const SHARED_ROWS_MAX: u32 = 16;
/// Storing this many conversations costs about as much as reading one archive row again.
const CONVERSATIONS_PER_ROW: usize = 32;

/// A room whose messages the account may read.
pub(super) struct Room {
    pub id: AccountId,
    pub jid: String,
    /// The newest position of its archive.
    pub last: Position,
    /// The newest position that retention has deleted.
    pub floor: Position,
    /// The account may not read the rows up to this position.
    pub hidden_up_to: Position,
    /// Messages up to this position were sent before the account took part, and are never unread.
    pub start: Position,
    /// The addresses of the occupants that the account blocks, in order.
    pub blocked: Vec<String>,
    /// The account's reserved nickname, and the one in its bookmark.
    pub nicks: Vec<String>,
    pub is_subscribed: bool,
    pub is_members_only: bool,
    pub created_at: Timestamp,
    pub group: Group,
}

/// The heads that differ from what an update has cached, by owner.
type Heads = HashMap<AccountId, ArchiveHead>;

/// Limits an update to some conversations. The summaries of the others stay valid, because each records what it covers.
pub(super) struct Selection<'a> {
    pub addresses: &'a HashSet<String>,
    /// Whether any of the addresses may be a chat.
    pub has_chats: bool,
}

/// One update of one account's list.
pub(super) struct Update<'a> {
    service: &'a Conversations,
    pub account: &'a CachedAccount,
    /// The rooms to bring up to date: all of the account's, or the selected ones.
    pub rooms: &'a [Room],
    pub selection: Option<Selection<'a>>,
    pub cache: Cache,
    /// Whether rows were left out because their archive database is unavailable.
    pub is_incomplete: bool,
    /// The unfinished scans. Their conversations are missing from `cache` meanwhile.
    scans: Vec<Scan>,
    /// The work that an update from the stored list repeats unless this result is stored, in rows.
    pub cost: usize,
}

/// Brings the caches up to date: plans a scan for each chat and room that has changed, and runs the scans. The updates must be
/// those of different accounts, at most [`WINDOWS_MAX`].
pub(super) async fn run(service: &Conversations, updates: &mut [Update<'_>]) -> Result<(), Error> {
    let known: HashSet<ArchiveHead> = updates.iter().flat_map(Update::heads_to_check).collect();
    let mut heads = Heads::new();
    if !known.is_empty() {
        let known = Vec::from_iter(known);
        let changed = service.storage.conversation_heads(&known).await?;
        heads.extend(changed.into_iter().map(|head| (head.owner, head)));
    }

    let mut peers = shared_peers(service, updates, &heads).await?;
    for update in updates.iter_mut() {
        if update.has_chats() {
            let changed = peers.remove(&update.account.id);
            update.plan_chats(update.own_state(&heads), changed).await?;
        }
        update.plan_rooms(&heads);
    }

    apply_displayed(service, updates).await?;
    while updates.iter().any(|update| !update.scans.is_empty()) {
        scan_batch(service, updates).await?;
    }
    Ok(())
}

/// Finds the changed chats of several accounts with one statement. An account with many new rows is left out.
async fn shared_peers(
    service: &Conversations,
    updates: &[Update<'_>],
    heads: &Heads,
) -> Result<HashMap<AccountId, HashSet<String>>, Error> {
    let mut windows = Vec::new();
    for update in updates {
        let new = update.own_state(heads);
        let after = update.reusable_up_to(&new).unwrap_or(0);
        if after < new.last {
            windows.push(Window {
                owner: update.account.id,
                peer: None,
                after: Position(after),
                before: Position(new.last + 1),
                limit: SHARED_ROWS_MAX,
            });
        }
    }
    let mut peers = HashMap::new();
    if windows.len() < 2 {
        return Ok(peers);
    }

    let pages = service.storage.conversation_rows(&windows).await?;
    for (window, page) in windows.iter().zip(pages) {
        if page.complete && !page.is_cut_short {
            peers.insert(
                window.owner,
                page.rows.into_iter().map(|row| row.peer).collect(),
            );
        }
    }
    Ok(peers)
}

/// Applies the read positions that the accounts' devices share through XEP-0490. They are items of a PEP node. Each item's id is
/// the address of a conversation, and its payload has the stanza-id of the last message that was read there.
async fn apply_displayed(service: &Conversations, updates: &mut [Update<'_>]) -> Result<(), Error> {
    let known: Vec<KnownItem> = updates.iter().flat_map(Update::items_to_check).collect();
    if known.is_empty() {
        return Ok(());
    }

    let mut by_account = HashMap::<String, Vec<PubsubItem>>::new();
    for (account, item) in service
        .storage
        .conversation_items(ns::DISPLAYED, &known)
        .await?
    {
        by_account.entry(account).or_default().push(item);
    }
    for update in updates {
        if let Some(items) = by_account.remove(update.account.bare().as_str()) {
            update.apply_positions(items).await?;
        }
    }
    Ok(())
}

/// Reads the next window of as many scans as fit into one storage call. The members of a room often need the same window.
async fn scan_batch(service: &Conversations, updates: &mut [Update<'_>]) -> Result<(), Error> {
    let mut windows = Vec::new();
    let mut numbers = HashMap::new();
    let mut batch = Vec::new();
    let mut rows = 0;
    for (index, update) in updates.iter_mut().enumerate() {
        while let Some(scan) = update.scans.pop() {
            if !numbers.contains_key(&scan.window) {
                if rows >= BATCH_ROWS || windows.len() >= WINDOWS_MAX {
                    update.scans.push(scan);
                    break;
                }
                rows += scan.window.limit;
                numbers.insert(scan.window.clone(), windows.len());
                windows.push(scan.window.clone());
            }
            batch.push((index, numbers[&scan.window], scan));
        }
    }

    let pages = service.storage.conversation_rows(&windows).await?;
    for (index, number, scan) in batch {
        updates[index].advance(scan, &pages[number]);
    }
    Ok(())
}

impl<'a> Update<'a> {
    pub fn new(
        service: &'a Conversations,
        account: &'a CachedAccount,
        rooms: &'a [Room],
        cache: Cache,
    ) -> Self {
        Update {
            service,
            account,
            rooms,
            selection: None,
            cache,
            is_incomplete: false,
            scans: Vec::new(),
            cost: 0,
        }
    }

    /// Whether storing the cache saves more work than it costs. An incomplete one is never stored, because it would count the
    /// missing rows as summarised.
    pub fn is_worth_storing(&self) -> bool {
        !self.is_incomplete && self.cost * CONVERSATIONS_PER_ROW > self.cache.size()
    }

    pub fn includes(&self, with: &str) -> bool {
        let selection = self.selection.as_ref();
        selection.is_none_or(|selection| selection.addresses.contains(with))
    }

    fn has_chats(&self) -> bool {
        let selection = self.selection.as_ref();
        selection.is_none_or(|selection| selection.has_chats)
    }

    fn archived_rooms(&self) -> impl Iterator<Item = &'a Room> + use<'a> {
        self.rooms.iter().filter(|room| room.group.has_archive)
    }

    /// `is_current` uses the positions in `room`, which saves checking the head, but does not show imports. An import adds only
    /// older rows, so it changes the latest message only of a room that had none. The head of such a room is always checked.
    fn is_unchanged(&self, room: &Room) -> bool {
        let cached = self.cache.rooms.get(&room.id.0);
        cached.is_some_and(|(old, summary)| summary.latest.is_some() && old.is_current(room))
    }

    /// The cached heads of the archives that may have changed.
    fn heads_to_check(&self) -> Vec<ArchiveHead> {
        let mut heads = Vec::new();
        if self.has_chats() {
            heads.push(self.cache.covered.head(self.account.id));
        }
        for room in self.archived_rooms() {
            if !self.is_unchanged(room) {
                let old = self.cache.rooms.get(&room.id.0).map(|(old, _)| *old);
                heads.push(old.unwrap_or_default().head(room.id));
            }
        }
        heads
    }

    /// The current state of the account's own archive.
    fn own_state(&self, heads: &Heads) -> SummarisedState {
        let old = self.cache.covered.head(self.account.id);
        SummarisedState::new(heads.get(&old.owner).unwrap_or(&old))
    }

    /// The position up to which the cached chats can stand in for the rows of the account's own archive.
    fn reusable_up_to(&self, new: &SummarisedState) -> Option<i64> {
        let old = &self.cache.covered;
        (old.last > 0 && old.precedes(new)).then_some(old.last)
    }

    /// Starts a scan for each room that has changed.
    fn plan_rooms(&mut self, heads: &Heads) {
        if self.selection.is_none() {
            let current: HashSet<i64> = self.archived_rooms().map(|room| room.id.0).collect();
            self.cache.rooms.retain(|id, _| current.contains(id));
        }
        for room in self.archived_rooms() {
            if self.is_unchanged(room) {
                continue;
            }
            let (old, summary) = self.cache.rooms.remove(&room.id.0).unwrap_or_default();
            let head = heads.get(&room.id).copied().unwrap_or(old.head(room.id));
            let new = SummarisedState::of_room(&head, room);
            // The old summary is reusable if rows have only been added at the end, and none that it refers to may be deleted.
            let is_valid = old.precedes(&new) && !old.has_expired(&summary, &new);
            // If a scan takes the summary, the cache gets an empty one until that scan has finished.
            let mut summary = is_valid.then_some(summary);
            if !is_valid || old.last < new.last {
                let scan = Scan::room(room, head.last);
                self.scans.push(scan.reusing(summary.take(), old.last));
            }
            self.cache
                .rooms
                .insert(room.id.0, (new, summary.unwrap_or_default()));
        }
    }

    /// Starts a scan for each chat that has changed. `changed` has their addresses, if they are known already.
    async fn plan_chats(
        &mut self,
        new: SummarisedState,
        mut changed: Option<HashSet<String>>,
    ) -> Result<(), Error> {
        let is_reusable = self.reusable_up_to(&new).is_some();
        let old = std::mem::replace(&mut self.cache.covered, new);
        if !is_reusable {
            self.cache.chats.clear();
            self.cache.is_truncated = false;
        }
        if new.last == 0 {
            return Ok(());
        }
        if is_reusable && changed.is_none() {
            changed = self.peers_between(old.last, new.last).await?;
        }
        // List all chats if the changed ones are unknown, or if the cache has grown too large and must lose its oldest.
        let mut changed = match changed {
            Some(changed) if self.cache.chats.len() <= 2 * CHATS_MAX => changed,
            _ => {
                let all = self.all_peers().await?;
                self.cache.chats.retain(|with, _| all.contains(with));
                all
            }
        };
        let chats = &mut self.cache.chats;
        // A chat whose summary may refer to deleted rows loses that summary, and is scanned afresh.
        let expired = chats.extract_if(|_, summary| old.has_expired(summary, &new));
        changed.extend(expired.map(|(with, _)| with));
        for with in changed {
            let earlier = chats.remove(&with);
            let scan = Scan::chat(self.account.id, with, Position(new.last));
            self.scans.push(scan.reusing(earlier, old.last));
        }
        Ok(())
    }

    /// The addresses in the account's rows above `after`, up to `last`. Returns `None` if there are too many rows, or
    /// some are unavailable.
    async fn peers_between(&self, after: i64, last: i64) -> Result<Option<HashSet<String>>, Error> {
        let mut peers = HashSet::new();
        let mut before = Position(last + 1);
        for _ in 0..NEW_PAGES_MAX {
            if before.0 <= after + 1 {
                return Ok(Some(peers));
            }
            let window = Window {
                owner: self.account.id,
                peer: None,
                after: Position(after),
                before,
                limit: BATCH_ROWS,
            };
            let mut pages = self.service.storage.conversation_rows(&[window]).await?;
            let page = pages.pop().unwrap_or_default();
            if page.is_unavailable() {
                break;
            }
            // A page has the newest rows of its window, oldest first. Continue below it or, if it was the last, empty the range.
            let oldest = page.rows.first().filter(|_| !page.complete);
            before = oldest.map_or(Position(after), |row| row.pos);
            peers.extend(page.rows.into_iter().map(|row| row.peer));
        }
        Ok(None)
    }

    /// The addresses of the `CHATS_MAX` chats in the account's archive that have the newest rows.
    async fn all_peers(&mut self) -> Result<HashSet<String>, Error> {
        let storage = &*self.service.storage;
        let (mut peers, mut after) = (Vec::new(), Some(String::new()));
        self.cache.is_truncated = false;
        while let Some(last) = after {
            let page = match storage
                .archive_peers(self.account.id, &last, BATCH_ROWS)
                .await
            {
                Err(Error::Unavailable(_)) => {
                    self.is_incomplete = true;
                    let available =
                        storage.archive_peers_available(self.account.id, &last, BATCH_ROWS);
                    available.await?
                }
                page => page?,
            };
            // Only a full page can have a next one, which starts after its last address.
            after = page
                .get(BATCH_ROWS as usize - 1)
                .map(|(with, _)| with.clone());
            peers.extend(page);
            peers.sort_by_key(|(_, at)| -at.0);
            self.cache.is_truncated |= peers.len() > CHATS_MAX;
            peers.truncate(CHATS_MAX);
        }
        Ok(peers.into_iter().map(|(with, _)| with).collect())
    }

    /// The read positions that can matter: any for a planned scan, and a new one for a summary with unread messages.
    fn items_to_check(&self) -> Vec<KnownItem> {
        let known = |with: &String, at: Option<i64>| KnownItem {
            service: self.account.bare().as_str().to_owned(),
            id: with.clone(),
            at: at.map(Timestamp),
        };
        let mut items = Vec::from_iter(self.scans.iter().map(|scan| known(&scan.with, None)));
        let rooms = self
            .archived_rooms()
            .filter_map(|room| Some((&room.jid, &self.cache.rooms.get(&room.id.0)?.1)));
        for (with, summary) in rooms.chain(self.cache.chats.iter()) {
            if !summary.unread.is_empty() && self.includes(with) {
                items.push(known(with, summary.displayed_at));
            }
        }
        items
    }

    /// Applies read positions to the cached summaries and to the planned scans.
    async fn apply_positions(&mut self, items: Vec<PubsubItem>) -> Result<(), Error> {
        let service = self.service;
        let owners: HashMap<_, _> = self
            .archived_rooms()
            .map(|room| (&room.jid, room.id))
            .collect();
        let mut read_positions = HashMap::new();
        for item in items {
            // The stanza-id belongs to the room's archive or, for a chat, to the account's. An unknown id marks nothing.
            let owner = owners.get(&item.id).copied().unwrap_or(self.account.id);
            let id = displayed_id(&item);
            let found = service
                .ids
                .find(&*service.storage, owner, id.as_slice())
                .await?;
            let Some(up_to) = found.into_values().next() else {
                continue;
            };
            let room = self
                .cache
                .rooms
                .get_mut(&owner.0)
                .map(|(_, summary)| summary);
            if let Some(summary) = room.or(self.cache.chats.get_mut(&item.id)) {
                summary.mark_read(up_to.0);
                summary.displayed_at = Some(item.at.0);
                self.cost += 1;
            }
            read_positions.insert(item.id, (owner, up_to, item.at));
        }
        for scan in &mut self.scans {
            // A room and a chat can have the same address, and a position is valid only in its own archive.
            if let Some((owner, up_to, at)) = read_positions.get(&scan.with)
                && *owner == scan.window.owner
            {
                scan.read_up_to = scan.read_up_to.max(up_to.0);
                scan.found.displayed_at = Some(at.0);
            }
        }
        Ok(())
    }

    /// Passes the rows of its window to a scan, and puts its result into the cache if it has finished.
    fn advance(&mut self, mut scan: Scan, page: &ArchivePage) {
        self.cost += 1 + page.rows.len();
        self.is_incomplete |= page.is_unavailable();
        scan.advance(page, self.account.bare().as_str(), &self.service.ids);
        if !scan.is_done {
            self.scans.push(scan);
        } else if scan.is_room() {
            self.cache.rooms.entry(scan.window.owner.0).or_default().1 = scan.found;
        } else if scan.found.latest.is_some() {
            self.cache.chats.insert(scan.with, scan.found);
        }
    }
}

/// The stanza-id in an item of XEP-0490.
fn displayed_id(item: &PubsubItem) -> Option<String> {
    let displayed = Element::parse_stored(&item.payload).ok()?;
    Some(
        displayed
            .child("stanza-id", ns::STANZA_ID)?
            .attr("id")?
            .to_owned(),
    )
}

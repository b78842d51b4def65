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

use std::collections::{HashMap, HashSet};

use eider_storage::{AccountId, Error, Position, PubsubItem, Timestamp, Window};
use eider_xmpp::element::Element;
use eider_xmpp::ns;

use super::cache::{Cache, SummarisedState};
use super::scan::Scan;
use super::{Conversations, Group, WINDOWS_MAX};

/// The number of newest chats that a list keeps when it is computed, or has grown to twice this size.
const CHATS_MAX: usize = 10_000;
/// The most rows that one storage call reads.
const BATCH_ROWS: u32 = 1_000;
/// With this many pages of new rows or more, all chats are checked instead.
const NEW_PAGES_MAX: usize = 4;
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

/// One update of one account's list.
pub(super) struct Update<'a> {
    service: &'a Conversations,
    account: AccountId,
    jid: &'a str,
    pub cache: Cache,
    /// Whether rows were left out because their archive database is unavailable.
    pub is_incomplete: bool,
    /// The unfinished scans. Their conversations are missing from `cache` meanwhile.
    scans: Vec<Scan>,
    /// The work that the next update repeats unless this result is stored, in rows.
    cost: usize,
}

impl<'a> Update<'a> {
    pub fn new(service: &'a Conversations, account: AccountId, jid: &'a str, cache: Cache) -> Self {
        Update {
            service,
            account,
            jid,
            cache,
            is_incomplete: false,
            scans: Vec::new(),
            cost: 0,
        }
    }

    /// Whether storing the cache saves more work than it costs. An incomplete one is never stored, because it would count the
    /// missing rows as summarised.
    pub fn is_worth_storing(&self) -> bool {
        !self.is_incomplete
            && self.cost * CONVERSATIONS_PER_ROW > self.cache.chats.len() + self.cache.rooms.len()
    }

    /// Brings the cache up to date: plans a scan for each chat and room that has changed, and runs the scans.
    pub async fn run(&mut self, rooms: &[Room]) -> Result<(), Error> {
        let mut cached_rooms = std::mem::take(&mut self.cache.rooms);
        let mut owners = vec![self.account];
        for room in rooms {
            // `is_current` uses the positions in `room`, which saves reading the head, but does not show imports. An import adds
            // only older rows, so it changes the latest message only of a room that had none. The head of such a room is always
            // read.
            let is_unchanged = cached_rooms
                .get(&room.id.0)
                .is_some_and(|(old, summary)| summary.latest.is_some() && old.is_current(room));
            if is_unchanged {
                self.cache
                    .rooms
                    .extend(cached_rooms.remove_entry(&room.id.0));
            } else {
                owners.push(room.id);
            }
        }
        let heads = self.service.storage.conversation_heads(&owners).await?;
        let heads: HashMap<_, _> = heads.into_iter().map(|head| (head.owner, head)).collect();
        if let Some(head) = heads.get(&self.account) {
            self.plan_chats(SummarisedState::new(head)).await?;
        }
        for room in rooms {
            let Some(head) = heads.get(&room.id) else {
                continue;
            };
            let new = SummarisedState::of_room(head, room);
            let (old, summary) = cached_rooms.remove(&room.id.0).unwrap_or_default();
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
        self.apply_displayed(rooms).await?;
        while !self.scans.is_empty() {
            self.scan_batch().await?;
        }
        Ok(())
    }

    /// Starts a scan for each chat that has changed.
    async fn plan_chats(&mut self, new: SummarisedState) -> Result<(), Error> {
        let old = std::mem::replace(&mut self.cache.covered, new);
        let mut changed = None;
        if old.last > 0 && old.precedes(&new) {
            changed = self.peers_between(old.last, new.last).await?;
        } else {
            self.cache.chats.clear();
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
            let scan = Scan::chat(self.account, with, Position(new.last));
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
                owner: self.account,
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
            let page = match storage.archive_peers(self.account, &last, BATCH_ROWS).await {
                Err(Error::Unavailable(_)) => {
                    self.is_incomplete = true;
                    let available =
                        storage.archive_peers_available(self.account, &last, BATCH_ROWS);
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

    /// Applies the read positions that the account's devices share through XEP-0490, to the cached summaries and to the planned
    /// scans. They are items of a PEP node. Each item's id is the address of a conversation, and its payload has the stanza-id of
    /// the last message that was read there.
    async fn apply_displayed(&mut self, rooms: &[Room]) -> Result<(), Error> {
        let Cache {
            chats,
            rooms: cached_rooms,
            ..
        } = &mut self.cache;
        let owners: HashMap<_, _> = rooms.iter().map(|room| (&room.jid, room.id)).collect();
        let summaries = rooms
            .iter()
            .filter_map(|room| Some((&room.jid, &cached_rooms.get(&room.id.0)?.1)));
        let unread = summaries
            .chain(chats.iter())
            .filter(|(_, summary)| !summary.unread.is_empty());
        let mut wanted: Vec<String> = unread.map(|(with, _)| with.clone()).collect();
        wanted.extend(self.scans.iter().map(|scan| scan.with.clone()));
        if wanted.is_empty() {
            return Ok(());
        }
        let storage = &*self.service.storage;
        let mut read_positions = HashMap::new();
        for item in storage
            .pubsub_items_by_id(self.jid, ns::DISPLAYED, &wanted)
            .await?
        {
            // The stanza-id belongs to the room's archive or, for a chat, to the account's. An unknown id gives 0, which marks
            // nothing.
            let owner = owners.get(&item.id).copied().unwrap_or(self.account);
            let id = displayed_id(&item);
            let found = self.service.ids.find(storage, owner, id.as_slice()).await?;
            let up_to = found.into_values().next().unwrap_or_default().0;
            let room = cached_rooms.get_mut(&owner.0).map(|(_, summary)| summary);
            if let Some(summary) = room.or(chats.get_mut(&item.id)) {
                summary.mark_read(up_to);
                // Once it is stored without unread messages, later updates need not look up its read position.
                self.cost += usize::from(summary.unread.is_empty());
            }
            read_positions.insert(item.id, (owner, up_to));
        }
        for scan in &mut self.scans {
            // A room and a chat can have the same address, and a position is valid only in its own archive.
            let read = read_positions
                .get(&scan.with)
                .filter(|(owner, _)| *owner == scan.window.owner);
            scan.read_up_to = scan.read_up_to.max(read.map_or(0, |(_, up_to)| *up_to));
        }
        Ok(())
    }

    /// Reads the next window of as many scans as fit into one storage call.
    async fn scan_batch(&mut self) -> Result<(), Error> {
        let (mut batch, mut rows) = (Vec::new(), 0);
        while rows < BATCH_ROWS
            && batch.len() < WINDOWS_MAX
            && let Some(scan) = self.scans.pop()
        {
            rows += scan.window.limit;
            batch.push(scan);
        }
        let windows: Vec<Window> = batch.iter().map(|scan| scan.window.clone()).collect();
        let pages = self.service.storage.conversation_rows(&windows).await?;
        for (mut scan, page) in batch.into_iter().zip(pages) {
            self.cost += 1 + page.rows.len();
            self.is_incomplete |= page.is_unavailable();
            scan.advance(&page, self.jid, &self.service.ids);
            if !scan.is_done {
                self.scans.push(scan);
            } else if scan.is_room() {
                self.cache.rooms.entry(scan.window.owner.0).or_default().1 = scan.found;
            } else if scan.found.latest.is_some() {
                self.cache.chats.insert(scan.with, scan.found);
            }
        }
        Ok(())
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

//! Finds one conversation's latest and unread messages by reading its archive rows from the newest to the oldest.
//!
//! Rows are read in windows of positions. Read markers, retractions and corrections are newer than the messages that they name,
//! so the scan meets them first and remembers them until it gets there.
//!
//! The caller reads the rows of `Scan::window` from storage and passes them to `advance`, until the scan `is_done`. That is
//! usually when it has found the latest message and has reached the messages that were read. A message counts as read if the user
//! has sent a marker for it or for a later one, or has replied after it. The result is a `Summary`. An earlier scan's summary can
//! stand in for the older rows, so that only the new rows are read.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use eider_storage::{AccountId, ArchivePage, ArchivedRow, MessageKind, Position, Window};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::retraction;
use eider_xmpp::payload::visible::{announced_file, has_custom_payload, is_retraction, visible};
use eider_xmpp::stanza::{MessageType, Stanza};

use super::UNREAD_MAX;
use super::cache::Summary;
use super::calls::{Call, Calls};
use super::group::is_history_change;
use super::notices::NoticeSearch;
use super::update::Room;
use crate::messages::stanza_ids::StanzaIds;
use crate::messages::versions::{corrected_id, sender_ids};

/// The size of a scan's first window. Each further window is larger, up to [`WINDOW_ROWS_MAX`].
const WINDOW_ROWS_MIN: u32 = 3;
const WINDOW_ROWS_MAX: u32 = 128;
/// The most rows that one scan reads, including receipts and markers.
const SCAN_ROWS_MAX: u32 = 5_000;

fn has_content(stanza: &Stanza) -> bool {
    visible(stanza).is_some() || has_custom_payload(stanza)
}

/// Invitations and private messages are archived under a room's address. Only this mark shows that for a remote room.
fn is_relayed_by_room(stanza: &Stanza) -> bool {
    stanza.has("x", ns::MUC_USER) && stanza.message_type() != MessageType::Groupchat
}

/// Whether a stanza is a message in its own right. Edits, reactions, retractions and the URL of an announced file can have a
/// body, but are not.
fn stands_alone(stanza: &Stanza) -> bool {
    has_content(stanza)
        && !is_retraction(stanza)
        && !stanza.has("replace", ns::CORRECTION)
        && !stanza.has("reactions", ns::REACTIONS)
        && announced_file(stanza).is_none()
}

/// Whether a stanza counts as a message in the list.
pub fn is_message(stanza: &Stanza) -> bool {
    stands_alone(stanza) && !is_relayed_by_room(stanza)
}

/// Whether a message that the user has sent counts as a reply, which marks everything before it as read. Any message does, except
/// an automatic one.
pub fn is_reply(stanza: &Stanza) -> bool {
    stands_alone(stanza) && !stanza.has("automatic", ns::EIDER_CONVERSATIONS)
}

/// The id that a displayed marker (XEP-0333) names.
fn marked_id(stanza: &Stanza) -> Option<String> {
    let find = |name| stanza.find(name, ns::MARKERS);
    let marker = find("displayed").or_else(|| find("acknowledged"))?;
    marker.attr("id").map(Cow::into_owned)
}

/// A correction (XEP-0308).
struct Edit {
    position: i64,
    stanza: Stanza,
}

/// The progress through one conversation.
pub(super) struct Scan {
    /// The contact or the room.
    pub with: String,
    /// The rows to read next.
    pub window: Window,
    /// Rows up to this position are hidden from the account.
    hidden_up_to: Position,
    /// The result of an earlier scan, for the rows below the window.
    earlier: Option<Summary>,
    /// Messages up to this position have been read. In a room, that includes those from before the account took part.
    pub read_up_to: i64,
    /// The ids of the messages that the account's read markers name.
    marked: HashSet<String>,
    /// The ids of retracted messages that have not been reached yet, each with whether the account itself has sent the retraction
    /// in a one-to-one chat (`is_own_side`).
    retracted: HashSet<(String, bool)>,
    /// Whether any row was a retraction, or has announced an erasure. Tombstones do not show what they corrected, so it may have
    /// reached any older row.
    has_retraction: bool,
    /// The newest correction of each message that has not been reached yet, by its id and its author.
    edits: HashMap<(String, String), Edit>,
    calls: Calls,
    /// The occupants whose messages are left out.
    blocked: Vec<String>,
    rows_read: u32,
    notices: NoticeSearch,
    /// The result so far: the time and position of the latest message, the positions of the unread ones (newest first), and
    /// `edits`, which pairs a message's position with that of its newest correction.
    pub found: Summary,
    pub is_done: bool,
}

impl Scan {
    /// Scans the account's own archive for the chat with a contact, from the position `last` down.
    pub fn chat(account: AccountId, with: String, last: Position) -> Scan {
        let mut scan = Scan::new(account, with.clone(), Position(0), last);
        scan.window.peer = Some(with);
        scan
    }

    /// Scans a room's archive from the position `last` down.
    pub fn room(room: &Room, last: Position) -> Scan {
        Scan {
            read_up_to: room.start.0,
            blocked: room.blocked.clone(),
            notices: NoticeSearch::in_room(room.nicks.clone()),
            ..Scan::new(room.id, room.jid.clone(), room.hidden_up_to, last)
        }
    }

    fn new(owner: AccountId, with: String, hidden_up_to: Position, last: Position) -> Scan {
        Scan {
            with,
            window: Window {
                owner,
                peer: None,
                after: hidden_up_to,
                before: Position(last.0 + 1),
                limit: WINDOW_ROWS_MIN,
            },
            hidden_up_to,
            earlier: None,
            read_up_to: 0,
            marked: HashSet::new(),
            retracted: HashSet::new(),
            has_retraction: false,
            edits: HashMap::new(),
            calls: Calls::default(),
            blocked: Vec::new(),
            rows_read: 0,
            notices: NoticeSearch::default(),
            found: Summary::default(),
            is_done: false,
        }
    }

    /// Uses an earlier result instead of the rows up to `covered`, unless a newer row refers to one of them.
    pub fn reusing(mut self, earlier: Option<Summary>, covered: i64) -> Scan {
        if earlier.is_some() {
            self.window.after = self.hidden_up_to.max(Position(covered));
        }
        Scan { earlier, ..self }
    }

    pub fn is_room(&self) -> bool {
        self.window.peer.is_none()
    }

    /// Processes the rows of the current window, and selects the next one. `account` is the bare JID of the user whose
    /// conversation this is, and `ids` computes the stanza-ids by which a room's messages are named.
    pub fn advance(&mut self, page: &ArchivePage, account: &str, ids: &StanzaIds) {
        for row in page.rows.iter().rev() {
            self.process(row, account, ids);
            self.window.before = row.pos;
            self.rows_read += 1;
            if self.needs_no_row_before(row.pos) {
                self.is_done = true;
                return;
            }
        }
        self.window.limit = (self.window.limit * 3).min(WINDOW_ROWS_MAX);
        let is_at_limit = self.rows_read >= SCAN_ROWS_MAX;
        if !page.complete && !page.rows.is_empty() && !is_at_limit {
            return;
        }
        // The range is exhausted, or the limit reached. If a marker, reaction, retraction or correction may name a message that
        // `earlier` covers, discard that summary and read its rows again. Otherwise append it.
        let needs_older_rows = !self.marked.is_empty()
            || self.notices.awaits_target(self.rows_read)
            || self.has_retraction
            || self.calls.awaits_proposal()
            || self.has_edit_of_older_row(account);
        match self.earlier.take() {
            Some(_) if needs_older_rows && !is_at_limit => self.window.after = self.hidden_up_to,
            earlier => {
                self.found.append(earlier.unwrap_or_default());
                self.found.mark_read(self.read_up_to);
                self.is_done = true;
            }
        }
    }

    /// Whether a correction can change what `earlier` says: the latest message, the newest unread one, or the mention.
    fn has_edit_of_older_row(&self, account: &str) -> bool {
        let Some(earlier) = self.earlier.as_ref().filter(|_| !self.edits.is_empty()) else {
            return false;
        };
        if self.found.unread.is_empty() {
            return true;
        }
        if self.found.notices.mention.is_some() || earlier.unread.is_empty() {
            return false;
        }
        let mentions = |edit: &Edit| {
            self.notices
                .is_mention(&edit.stanza, None, account, &self.with)
        };
        earlier.notices.mention.is_some() || self.edits.values().any(mentions)
    }

    /// Whether the result is complete, now that the row at `position` has been processed.
    fn needs_no_row_before(&self, position: Position) -> bool {
        let is_full = self.found.unread.len() == UNREAD_MAX
            && !self
                .notices
                .awaits_mention(self.found.notices, self.rows_read);
        self.found.latest.is_some()
            && (position.0 <= self.read_up_to || is_full)
            && !self.notices.awaits_target(self.rows_read)
    }

    fn add_unread(&mut self, position: i64, message: &Stanza, edit: Option<&Edit>, account: &str) {
        if self.found.unread.len() < UNREAD_MAX {
            self.found.unread.push(position);
        }
        let mention = &mut self.found.notices.mention;
        let edit = edit.map(|edit| &edit.stanza);
        if mention.is_none() && self.notices.is_mention(message, edit, account, &self.with) {
            *mention = Some(position);
        }
    }

    /// Applies the remembered markers, retractions and corrections to a row. Then remembers the row if it is one of those, or
    /// adds it to the result if it is a message.
    fn process(&mut self, row: &ArchivedRow, account: &str, ids: &StanzaIds) {
        let parsed = Stanza::parse_stored(row.bytes.clone());
        let Some(stanza) = parsed.ok().filter(|stanza| !stanza.is_error()) else {
            return;
        };
        let is_room = self.is_room();
        // A chat has such rows only because the host archives everything. They are not unread messages.
        if !is_room && matches!(row.kind, MessageKind::Groupchat | MessageKind::Headline) {
            return;
        }
        // In a room's archive, `peer` is the author. In the account's, it is the contact, or the account for a note to self.
        let is_own = row.peer == account || (!is_room && row.flags.outgoing);
        // In a chat, each side can only retract its own messages, so a retraction must match the side as well as the id. A room
        // checks that itself and replaces the row with a tombstone (`<retracted/>`), so its retractions hide nothing here.
        let is_own_side = is_own && !is_room;
        let (mut is_retracted, mut is_marked) = (false, false);
        let mut reaction = None;
        for id in self.ids_of(row, &stanza, ids) {
            reaction = reaction.max(self.notices.take_reactions(&id));
            // In a chat, the account's markers name the contact's messages, never its own.
            is_marked |= !is_own_side && self.marked.contains(&id);
            is_retracted |= self.retracted.remove(&(id, is_own_side)) && !is_room;
        }
        self.has_retraction |= is_history_change(&stanza);
        if let Some(target) = retraction::target(&stanza) {
            self.has_retraction = true;
            self.retracted.insert((target, is_own_side));
        }
        if is_retracted && let Some(earlier) = corrected_id(&stanza) {
            self.retracted.insert((earlier, is_own_side));
        }
        if is_own {
            self.marked.extend(marked_id(&stanza));
        }
        // The user's own message shows that she has read the earlier ones, even if only its tombstone is left.
        let has_replied = is_own && (is_reply(&stanza) || stanza.has("retracted", ns::RETRACTION));
        if is_marked || has_replied {
            self.read_up_to = self.read_up_to.max(row.pos.0);
        }
        let author = if is_own { account } else { row.peer.as_str() };
        let edit = self.take_edit(&stanza, author);
        let from = stanza.from().map(Jid::as_str);
        if is_retracted || self.blocked.iter().any(|one| from == Some(one.as_str())) {
            return;
        }
        let call = if is_room {
            Call::default()
        } else {
            self.calls.follow(&stanza, is_own, row.at.0)
        };
        if !is_own && self.found.latest.is_none() {
            self.notices.add_reaction(row, &stanza);
        }
        if is_message(&stanza) && !call.is_superseded {
            if self.found.latest.is_none() {
                self.found.latest = Some((row.at.0, row.pos.0));
                self.found.call = call.outcome;
            }
            if is_own {
                self.found.notices.reaction = self.found.notices.reaction.max(reaction);
            }
            if !is_own && !call.is_handled() && row.pos.0 > self.read_up_to {
                self.add_unread(row.pos.0, &stanza, edit.as_ref(), account);
            }
            // Only the latest message and the newest unread one are ever shown, so only their corrections are kept.
            if let Some(edit) = edit.filter(|_| self.found.may_show(row.pos.0)) {
                self.found.edits.push((row.pos.0, edit.position));
            }
        } else if let Some(id) = corrected_id(&stanza).filter(|_| has_content(&stanza)) {
            // Some clients name their previous correction instead of the original, so this one may have been corrected itself.
            let position = row.pos.0;
            self.add_edit(id, author, edit.unwrap_or(Edit { position, stanza }));
        }
    }

    /// Remembers a correction of the message with this id, unless a newer one is known.
    fn add_edit(&mut self, id: String, author: &str, edit: Edit) {
        let key = (id, author.to_owned());
        let known = self.edits.get(&key);
        if known.is_none_or(|known| known.position < edit.position) {
            self.edits.insert(key, edit);
        }
    }

    /// A message's newest correction. Only its author can correct a message.
    fn take_edit(&mut self, stanza: &Stanza, author: &str) -> Option<Edit> {
        if self.edits.is_empty() {
            return None;
        }
        let take = |id: String| self.edits.remove(&(id, author.to_owned()));
        let edits = sender_ids(stanza).into_iter().filter_map(take);
        edits.max_by_key(|edit| edit.position)
    }

    /// The ids by which a newer marker, reaction or retraction can refer to a row: the stanza-id in a room, and the sender's id
    /// and origin-id in a chat. They are not computed if none of those is waiting for a match.
    fn ids_of(&self, row: &ArchivedRow, stanza: &Stanza, ids: &StanzaIds) -> Vec<String> {
        if self.marked.is_empty()
            && self.retracted.is_empty()
            && !self.notices.awaits_target(self.rows_read)
        {
            Vec::new()
        } else if self.is_room() {
            vec![ids.of(self.window.owner, &self.with, row.pos, stanza)]
        } else {
            sender_ids(stanza)
        }
    }
}

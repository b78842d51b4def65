//! Stores imported archives and offline messages. A message and its id are committed together, so none is stored twice.
//!
//! Imported history gets its own range of archive positions, below the live rows (those that Eider archived itself). Messages
//! that are newer than the first live row, and offline messages for an account that is in use, are appended instead. An offline
//! message is stored only as a debt, which archive queries do not return. Clients match it with its archived copy by the
//! stanza-id.

use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, Instant};

use eider_base::clock;
use eider_core::messages::message::kind;
use eider_core::sessions::ledger::Holders;
use eider_import::record::Message;
use eider_maintenance::pace;
use eider_muc::RetiredNicks;
use eider_muc::importing::ImportedOccupantIds;
use eider_storage::{
    Commit, CommitError, Error, ImportMark, ImportPlace, NewMessage, OwnerRow, Position, RowFlags,
    Timestamp,
};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::vcard::hex;
use eider_xmpp::payload::{delay, searchable, stanza_id};
use eider_xmpp::stanza::{Child, Kind, Stanza};

use super::convert::{self, address, check_xml_text};
use super::merge::{Key, digest_of, encode};
use super::owner::{Owner, Values};
use super::whois;
use crate::operations::import::ImportOutcome;

/// The limit on an old id.
const ID_BYTES_MAX: usize = 256;
/// While users are online, messages are stored in steps of this size, so that live messages are barely delayed.
const STEP_ROWS: usize = 32;
/// After a step, the import pauses for this many times as long as the step has taken.
const PAUSE_FACTOR: u32 = 3;
/// The longest pause. The account or room cannot move to another member during a batch, so a batch must stay short.
const PAUSE_MAX: Duration = Duration::from_millis(15);

/// A message from the old server.
pub(super) struct OldMessage<'a> {
    /// The index of its record in the batch.
    index: u32,
    pub message: &'a Message,
    is_offline: bool,
    /// Whether its room may have had another `whois` then. Nothing may then link it to its sender, except for moderators.
    pub is_hidden: bool,
    /// The deduplication key: the old stanza-id, or else U+0001 and a digest. U+0002 before that tells an offline message from
    /// its archived copy. XML forbids both characters, so no stanza-id can collide with such a key.
    pub key: String,
}

impl<'a> OldMessage<'a> {
    pub fn new(index: u32, message: &'a Message, is_offline: bool) -> OldMessage<'a> {
        let id = old_id(message).map(str::to_owned).unwrap_or_else(|| {
            let content = format!("{} {}", message.at, message.xml);
            format!("\u{1}{}", hex(&digest_of(Some(&content))))
        });
        let key = if is_offline { format!("\u{2}{id}") } else { id };
        OldMessage {
            index,
            message,
            is_offline,
            is_hidden: message.hidden_sender.is_some(),
            key,
        }
    }
}

fn old_id(message: &Message) -> Option<&str> {
    let id = message.id.as_deref();
    id.filter(|id| (1..=ID_BYTES_MAX).contains(&id.len()) && check_xml_text(id).is_ok())
}

/// Completes the addresses of an account's message. Returns it with the other party, and whether the account sent it.
fn address_account_message(
    owner: &Owner<'_>,
    old: &OldMessage<'_>,
    stanza: Stanza,
) -> Result<(Stanza, Jid, bool), String> {
    let own = owner.jid.to_jid();
    let stored_peer = old
        .message
        .peer
        .as_deref()
        .and_then(|peer| address(peer).ok());
    if stanza.bad_from() || stanza.bad_to() {
        return Err("its sender or recipient is not a valid address".to_owned());
    }
    let is_outgoing = !old.is_offline
        && stanza
            .from()
            .is_none_or(|from| from.bare_str() == own.as_str());
    let (stanza, other) = match (is_outgoing, stanza.from().cloned()) {
        (true, from) => {
            let to = stanza
                .to()
                .cloned()
                .or(stored_peer)
                .unwrap_or_else(|| own.clone());
            (stanza.addressed(&from.unwrap_or(own), &to), to)
        }
        (false, from) => {
            let from = from.or(stored_peer).ok_or("it has no sender")?;
            let to = stanza.to().cloned().unwrap_or(own);
            (stanza.addressed(&from, &to), from)
        }
    };
    Ok((stanza, other, is_outgoing))
}

/// Adds a message to a commit, as a row with the time `at`. Only rooms have `occupant_ids`.
fn add(
    owner: &Owner<'_>,
    occupant_ids: Option<&ImportedOccupantIds>,
    old: &OldMessage<'_>,
    at: Timestamp,
    commit: &mut Commit,
) -> Result<(), String> {
    let (by, message) = (owner.jid.as_str(), old.message);
    let stanza = convert::stanza(&message.xml, Kind::Message, &owner.config.limits)?;
    let (stanza, peer, outgoing) = match occupant_ids {
        Some(occupant_ids) => {
            let sender = match message.sender() {
                Some(sender) if !message.is_anonymous => address(sender).ok(),
                _ => None,
            };
            let (stanza, sender) = occupant_ids.reflected(&stanza, sender, old.is_hidden)?;
            (stanza, sender, false)
        }
        None => address_account_message(owner, old, stanza)?,
    };
    // An id that appears only in the XML is kept only for offline messages, because the archive could not look it up.
    let id = old_id(message).map(str::to_owned);
    let id = id.or_else(|| stanza_id::id_by(&stanza, by).filter(|_| old.is_offline));
    let id = id.map(|id| stanza_id::fragment(by, &id));
    // An offline message without a time is delivered with that of the import.
    let sent = convert::time((message.is_dated() || !old.is_offline).then_some(message.at));
    // If the row's time is not the original one, a `<delay/>` records the latter, unless a room's message already has one.
    let is_delayed = occupant_ids.is_some() && stanza.has("delay", ns::DELAY);
    let delay = (sent != at && !is_delayed).then(|| delay::fragment(by, sent.0));
    // The old server's stanza-ids for this archive are removed, and so are its own delays in an account's messages.
    let is_replaced = |child: &Child<'_>| {
        stanza_id::is_by(child, by)
            || (occupant_ids.is_none() && delay::is_by_host(child, owner.jid.domain()))
    };
    let mut stored = stanza.rewrite().strip(&is_replaced);
    for fragment in id.iter().chain(&delay) {
        stored = stored.append(fragment);
    }
    let stored = stored.build();
    commit.imported_ids.push(old.key.clone());
    commit.rows.push(OwnerRow {
        owner: owner.id,
        at,
        message: commit.messages.len(),
        own_bytes: None,
        peer: peer.bare_str().to_owned(),
        peer_resource: peer.resource().map(str::to_owned),
        flags: RowFlags {
            archived: !old.is_offline,
            debt: old.is_offline,
            outgoing,
        },
        kind: kind(&stored),
        // 0 means unknown. `append` sets the watermark for late rows, and `import_history` takes it as an argument.
        acked_up_to: Position(0),
    });
    let is_searchable = owner.config.archive.full_text && !old.is_offline;
    commit.messages.push(NewMessage {
        text: is_searchable
            .then(|| searchable::indexed_text(&stored))
            .flatten(),
        bytes: stored.into_bytes(),
    });
    Ok(())
}

/// Makes a room withhold the nicknames of the messages whose senders it has hidden even from moderators.
async fn retire_nicks(owner: &mut Owner<'_>, messages: &[OldMessage<'_>]) -> Result<(), Error> {
    let mut nicks = RetiredNicks::default();
    for old in messages.iter().filter(|old| old.message.is_anonymous) {
        if let Ok(stanza) = convert::stanza(&old.message.xml, Kind::Message, &owner.config.limits)
            && let Some(nick) = stanza.from().and_then(Jid::resource)
        {
            nicks.insert(nick);
        }
    }
    let (Values::Room(room), false) = (&mut owner.values, nicks.is_empty()) else {
        return Ok(());
    };

    room.refresh(owner.storage).await?;
    room.retire_nicks(nicks);
    owner.is_changed |= room.has_changes();
    room.flush(owner.storage).await
}

/// Stores the messages that have not been imported before. `pass` identifies this run of `eider import`.
pub(super) async fn store(
    owner: &mut Owner<'_>,
    found: Option<whois::Found>,
    pass: i64,
    mut messages: Vec<OldMessage<'_>>,
    outcome: &mut ImportOutcome,
) -> Result<(), Error> {
    if messages.is_empty() {
        return Ok(());
    }
    let storage = owner.storage;
    // Each offline message gets a mark, which records that this pass has found it. If a later pass does not find the message on
    // the old server, `removals.rs` cancels its delivery. The marks are written first, so that a crash leaves no message without
    // one. Their digest is never compared, but an empty one would delete the mark, so it is a dummy byte.
    let offline = messages.iter().filter(|old| old.is_offline);
    let offline: BTreeMap<_, _> = offline
        .map(|old| (encode(&Key::Offline(old.key.clone())), vec![1]))
        .collect();
    if !offline.is_empty() {
        let marks = offline
            .into_iter()
            .map(|(key, digest)| ImportMark { key, digest });
        storage
            .import_mark(owner.id, pass, &marks.collect::<Vec<_>>())
            .await?;
    }
    let keys: Vec<String> = messages.iter().map(|old| old.key.clone()).collect();
    let imported = storage.import_positions(owner.id, &keys).await?;
    let imported: HashSet<String> = imported.into_iter().map(|(key, _)| key).collect();
    let mut seen = HashSet::new();
    messages.retain(|old| {
        let is_first = seen.insert(old.key.clone());
        if !is_first {
            outcome.skip(old.index, "an earlier message has the same id".to_owned());
        }
        is_first && !imported.contains(&old.key)
    });
    if messages.is_empty() {
        return Ok(());
    }
    if let Some(oldest) = messages.iter().map(|old| old.message.at).min() {
        let oldest = convert::time(Some(oldest));
        pace::hold_for_import(storage, owner.config, &owner.host.name, oldest).await?;
    }
    owner.is_changed = true;
    retire_nicks(owner, &messages).await?;
    let newest = messages.iter().map(|old| old.message.at).max();
    super::starts::hold_if_opened(owner, convert::time(newest)).await?;
    whois::hide_senders(owner, found, &mut messages);
    super::starts::hold_anonymous_time(owner, &messages).await?;
    if owner.accounts.sessions.is_empty() {
        return store_new(owner, &messages, outcome).await;
    }
    for chunk in messages.chunks(STEP_ROWS) {
        let began = Instant::now();
        store_new(owner, chunk, outcome).await?;
        tokio::time::sleep((began.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX)).await;
    }
    Ok(())
}

/// Stores messages that are known to be new: as imported history if possible, and otherwise after the live rows (`late`).
async fn store_new(
    owner: &Owner<'_>,
    messages: &[OldMessage<'_>],
    outcome: &mut ImportOutcome,
) -> Result<(), Error> {
    let storage = owner.storage;
    let occupant_ids = match &owner.values {
        Values::Room(room) => {
            Some(ImportedOccupantIds::load(storage, &owner.jid, owner.id, &room.settings).await?)
        }
        Values::Account(_) | Values::Service => None,
    };
    // History continues at the position `next`. Times must not decrease with positions, so they must stay between those of the
    // last imported row (`not_before`) and the first live row (`not_after`).
    let ImportPlace {
        next,
        mut not_before,
        not_after,
    } = storage.import_place(owner.id).await?;
    let acked_up_to = storage.archive_watermark(owner.id).await?.acked_up_to;
    // An offline message can be stored in the history only if the account is unused, because delivery looks for debts only above
    // the watermark (`acked_up_to`). That may already cover `next`, or pass it at any time if there are live rows or a session.
    let is_in_use = not_after.is_some()
        || acked_up_to >= next
        || !owner.accounts.sessions.of(owner.jid.as_str()).is_empty();
    let (mut history, mut late) = (Commit::default(), Commit::default());
    for old in messages {
        let at = convert::time(Some(old.message.at)).max(not_before);
        let is_late = not_after.is_some_and(|live| at > live) || (old.is_offline && is_in_use);
        let added = if is_late {
            add(
                owner,
                occupant_ids.as_ref(),
                old,
                clock::timestamp(),
                &mut late,
            )
        } else {
            add(owner, occupant_ids.as_ref(), old, at, &mut history).map(|()| not_before = at)
        };
        match added {
            Ok(()) => outcome.stored.push(old.index),
            Err(reason) => outcome.skip(old.index, reason),
        }
    }
    if !history.rows.is_empty() {
        let rows = history.rows.iter().zip(next.0..);
        let debts: Vec<i64> = rows
            .filter(|(row, _)| row.flags.debt)
            .map(|(_, pos)| pos)
            .collect();
        // Raise the watermark past the history, or the first login would search all of it for undelivered rows. It must stay
        // below the first debt, so it is raised only if a query for one earlier debt proves that there is none.
        let mut raised = acked_up_to;
        if !is_in_use && !owner.is_room() {
            let undelivered = storage.archive_debts(owner.id, acked_up_to, 1, 0).await?;
            let end = next.0 + history.rows.len() as i64;
            if undelivered.complete && undelivered.rows.is_empty() {
                raised = Position(debts.first().copied().unwrap_or(end) - 1);
            }
        }
        storage
            .import_history(owner.id, next, history, raised)
            .await?;
        notify_sessions(owner, &debts);
    }
    append(owner, late, acked_up_to).await
}

/// Commits messages after the owner's live rows.
async fn append(owner: &Owner<'_>, mut late: Commit, acked_up_to: Position) -> Result<(), Error> {
    if late.rows.is_empty() {
        return Ok(());
    }
    late.rows
        .iter_mut()
        .for_each(|row| row.acked_up_to = acked_up_to);
    let is_debt: Vec<bool> = late.rows.iter().map(|row| row.flags.debt).collect();
    let positions = match owner.storage.archive_commit(late).await {
        Ok(positions) => positions,
        Err(CommitError::Failed(error)) => return Err(error),
        Err(CommitError::Unknown(unknown)) => {
            let stored = owner.storage.archive_resolve(&unknown).await?;
            stored.ok_or_else(|| Error::Unavailable("the commit was lost".into()))?
        }
    };
    // Position 0 means that the row was not stored, because the owner has been removed meanwhile.
    let debts = positions
        .iter()
        .zip(is_debt)
        .filter(|(pos, is_debt)| *is_debt && pos.0 > 0);
    notify_sessions(owner, &debts.map(|(pos, _)| pos.0).collect::<Vec<_>>());
    Ok(())
}

/// Makes the account's sessions, if it has any, deliver the offline messages at these positions.
fn notify_sessions(owner: &Owner<'_>, positions: &[i64]) {
    if positions.is_empty() {
        return;
    }
    owner.accounts.sessions.with(owner.jid.as_str(), |entry| {
        let Some(entry) = entry else { return };
        // No session holds these debts yet, so one of them is told to read the messages from the database.
        for position in positions {
            entry.ledger.add(Position(*position), Holders::new());
        }
        entry.request_owed_read();
    });
}

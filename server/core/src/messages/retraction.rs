//! XEP-0424 §4: replaces a retracted one-to-one message and its corrections with tombstones.
//!
//! The tombstones are looked up before the retraction reaches the archive writer, so that only its sender waits. Each archive
//! gets them in the commit that stores the retraction. They are written even if the retraction itself is not stored, because the
//! preferences and hints that applied to the message may have been different.

use std::sync::Arc;

use eider_config::Config;
use eider_storage::{AccountId, ArchivedRow, Error, Position, Storage, Tombstone};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::{retraction, searchable};
use eider_xmpp::stanza::{MessageType, Stanza};
use futures_util::future::BoxFuture;

use super::deletion::{commit_recorded, keep_for_administrators, tombstone};
use super::message::{Message, Row};
use super::pipeline::Sides;
use super::recent::RecentMessages;
use super::versions::{self, BeyondSearch, Version};
use super::writer::Writer;
use crate::account::cache::AccountCache;

/// The tombstones of a retraction. If they cannot be found, the retraction is refused.
pub type Tombstones = Result<Vec<Tombstone>, BeyondSearch>;

/// A retraction that must be applied to at least one archive.
#[derive(Clone)]
pub struct Retraction {
    /// The retraction's own id.
    id: Option<String>,
    /// The id that the sender gave the retracted message.
    target: String,
    /// The occupant id of its sender, if a room has passed it on as a private message.
    occupant: Option<String>,
    /// Whether that room is on this server, so that it passes a refusal on to the sender.
    is_from_local_room: bool,
    /// The recipient of an exempt retraction. Their tombstones are not written again, so that a repetition has none for them.
    exempt_for: Option<AccountId>,
    parties: Vec<(BareJid, Party)>,
}

/// The sender or the recipient, if that is a local account.
#[derive(Clone)]
struct Party {
    /// The bare JID of the other side.
    peer: String,
    is_sender: bool,
    /// The retraction's own row in this account's archive.
    row: Option<Row>,
    /// Whether the account's host keeps deleted texts for its administrators.
    keeps_text: bool,
    /// The position of the retraction, if it is stored already. A later message with the same id is another message.
    stored_at: Option<Position>,
}

/// The id of the one-to-one message that a stanza retracts. In a room, the senders share a bare JID, and the room decides.
pub(super) fn chat_target(stanza: &Stanza) -> Option<String> {
    let target = retraction::target(stanza)?;
    let is_other = matches!(
        stanza.message_type(),
        MessageType::Groupchat | MessageType::Error
    );
    (!is_other).then_some(target)
}

impl Retraction {
    /// `None` if the message is no retraction, or none of the `sides` that this member processes is a local account.
    pub fn of(config: &Config, message: &Message, sides: Sides) -> Option<Retraction> {
        let target = chat_target(&message.stanza)?;
        let (from, to) = (&message.from, &message.to);
        // A note to oneself has only the recipient's row.
        let has_sender = sides != Sides::Recipient && from.bare_str() != to.bare_str();
        let has_recipient = sides != Sides::Sender;

        let mut parties = Vec::new();
        for (is_processed, is_sender, own, peer) in [
            (has_sender, true, from, to),
            (has_recipient, false, to, from),
        ] {
            if is_processed
                && own.localpart().is_some()
                && let Some(host) = config.host(own.domain())
            {
                let mut rows = message.rows.iter();
                let party = Party {
                    peer: peer.bare_str().to_owned(),
                    is_sender,
                    row: rows.find(|row| row.outgoing == is_sender).copied(),
                    keeps_text: config.keeps_deleted_text(host),
                    stored_at: None,
                };
                parties.push((own.bare(), party));
            }
        }
        (!parties.is_empty()).then(|| Retraction {
            id: message.stanza.id().map(String::from),
            target,
            occupant: versions::private_sender(&message.stanza),
            is_from_local_room: config.host_of_room(from.bare_str()).is_some(),
            exempt_for: message.exempt_for,
            parties,
        })
    }

    /// Builds the tombstones, and keeps the texts for administrators if a host does that. There are no tombstones if the archives
    /// do not have the message.
    ///
    /// # Errors
    /// If the database fails.
    pub fn tombstones<'a>(
        &'a self,
        cache: &'a AccountCache,
        writer: &'a Writer,
    ) -> BoxFuture<'a, Result<Tombstones, Error>> {
        Box::pin(async move {
            // The retracted message may still be waiting for its commit.
            if !writer.settled().await {
                return Err(Error::Unavailable(
                    "pending commits did not finish in time".into(),
                ));
            }

            let (storage, mut tombstones) = (&*cache.storage, Vec::new());
            for (account, party) in &self.parties {
                let Some(owner) = cache.load(account).await?.map(|known| known.id) else {
                    continue;
                };
                let Ok(mut found) = self.versions(storage, party, owner).await? else {
                    return Ok(Err(BeyondSearch));
                };
                if self.exempt_for == Some(owner) {
                    found.retain(|one| !one.is_retracted());
                }
                tombstones.extend(
                    found
                        .iter()
                        .map(|one| tombstone(owner, one, self.id.as_deref())),
                );
            }
            Ok(Ok(tombstones))
        })
    }

    /// The versions in an account's archive and among its undelivered messages. The message is probably stored in the same way
    /// as the retraction, so only that search must be complete. Otherwise an old archive would prevent every retraction.
    async fn versions(
        &self,
        storage: &dyn Storage,
        party: &Party,
        owner: AccountId,
    ) -> Result<Result<Vec<Version>, BeyondSearch>, Error> {
        let recent = RecentMessages::archived(storage, owner, &party.peer, party.is_sender);
        let mut found = match self.search(recent.deep(), party).await? {
            Err(BeyondSearch) if party.row.is_some_and(|row| row.archived) => {
                return Ok(Err(BeyondSearch));
            }
            archived => archived.unwrap_or_default(),
        };
        found.retain(|one| one.stanza.message_type() != MessageType::Groupchat);
        if party.keeps_text {
            keep_for_administrators(storage, owner, &found).await?;
        }
        if party.is_sender {
            return Ok(Ok(found));
        }

        let waiting = RecentMessages::undelivered(storage, owner, &party.peer).await?;
        let mut waiting = match self.search(waiting, party).await? {
            Err(BeyondSearch) if party.row.is_some_and(|row| !row.archived) => {
                return Ok(Err(BeyondSearch));
            }
            undelivered => undelivered.unwrap_or_default(),
        };
        waiting.retain(|one| found.iter().all(|other| other.position != one.position));
        found.append(&mut waiting);
        Ok(Ok(found))
    }

    /// Finds the versions that the retraction's own sender has written. In a recipient's archive, the private messages of all
    /// occupants have the room's address, and only an occupant id tells their senders apart.
    async fn search<'a>(
        &'a self,
        mut recent: RecentMessages<'a>,
        party: &Party,
    ) -> Result<Result<Vec<Version>, BeyondSearch>, Error> {
        if let Some(position) = party.stored_at {
            recent = recent.before(position);
        }
        let occupant = self.occupant.as_deref().filter(|_| !party.is_sender);
        let own = recent.clone().of_occupant(occupant);
        let mut found = versions::by_sender_id(own, &self.target).await?;
        // A room replaces its occupant ids when `whois` changes. A message under another id may therefore be the sender's own, and
        // she must not believe that it is gone.
        if occupant.is_some()
            && self.is_from_local_room
            && found.as_ref().is_ok_and(Vec::is_empty)
            && let Ok(others) = versions::by_sender_id(recent, &self.target).await?
            && others.iter().any(|one| !one.is_retracted())
        {
            return Ok(Err(BeyondSearch));
        }
        if let Ok(found) = &mut found
            && !party.is_sender
            && occupant.is_none()
            && found.first().is_some_and(Version::is_marked_private)
        {
            found.clear();
        }
        Ok(found)
    }
}

/// If a row of an account is a retraction, applies it to that account's earlier rows. Returns whether it is one.
///
/// No revocation is recorded, because a restore also sets back the maintenance or the import that calls this.
pub fn apply_stored<'a>(
    storage: &'a dyn Storage,
    owner: AccountId,
    row: &'a ArchivedRow,
    keeps_text: bool,
) -> BoxFuture<'a, Result<bool, Error>> {
    Box::pin(async move {
        if !retraction::may_be_in(&row.bytes) {
            return Ok(false);
        }
        let Some(Version { stanza, .. }) = Version::parse(row) else {
            return Ok(false);
        };
        let Some(target) = chat_target(&stanza) else {
            return Ok(false);
        };

        let party = Party {
            peer: row.peer.clone(),
            is_sender: row.flags.outgoing,
            row: Some(Row {
                owner,
                outgoing: row.flags.outgoing,
                archived: row.flags.archived,
                debt: row.flags.debt,
            }),
            keeps_text,
            stored_at: Some(row.pos),
        };
        let request = Retraction {
            id: stanza.id().map(String::from),
            target,
            occupant: versions::private_sender(&stanza),
            is_from_local_room: false,
            exempt_for: None,
            parties: Vec::new(),
        };
        // Beyond the search, a new retraction would be refused, and so remove nothing either.
        let found = request.versions(storage, &party, owner).await?;
        let mut tombstones = Vec::new();
        for version in found.unwrap_or_default() {
            if !version.is_retracted() {
                tombstones.push(tombstone(owner, &version, request.id.as_deref()));
            }
        }
        commit_recorded(storage, tombstones).await.map(|()| true)
    })
}

/// Stores the sender's copy of a private message that a local room has passed on, and returns whether it is stored. This must run
/// on the sender's member.
///
/// A retraction is stored only with its tombstones. The router has searched for them before the room got it, but the sender's
/// latest messages may still have been in the room's queue then. They are not written earlier, because the room may refuse the
/// retraction, and the sender must not see a message as deleted that its recipient still has.
pub fn store_private_copy(
    cache: &Arc<AccountCache>,
    writer: &Writer,
    mut own: Message,
) -> BoxFuture<'static, bool> {
    let config = cache.config().borrow().clone();
    if config.archive.full_text && !own.rows.is_empty() {
        own.text = searchable::indexed_text(&own.stanza);
    }

    let Some(retraction) = Retraction::of(&config, &own, Sides::Sender) else {
        let stored = writer.submit_private_copy(own);
        return Box::pin(async move { matches!(stored.await, Ok(Ok(_))) });
    };

    let (cache, writer) = (cache.clone(), writer.clone());
    Box::pin(async move {
        // The room must not wait for an archive database, which can be unavailable while messages are still delivered.
        let Ok(Ok(tombstones)) = retraction.tombstones(&cache, &writer).await else {
            return false;
        };
        own.tombstones = tombstones;
        let stored = writer.submit_private_copy(own).await;
        matches!(stored, Ok(Ok(_)))
    })
}

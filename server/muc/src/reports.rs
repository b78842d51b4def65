//! XEP-0377: decides which of a room's messages a user may report, and whether her report concerns a nickname or the person.
//!
//! This reads the database, so it works on the reporter's cluster member, wherever the room runs.

use std::sync::Arc;

use eider_base::clock;
use eider_core::account::assigned_names::holders;
use eider_core::messages::stanza_ids::StanzaIds;
use eider_core::sessions::SessionHandle;
use eider_storage::{AccountId, ArchivedRow, Error, MessageKind, RoomFound};
use eider_xep::blocking::RoomReports;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::reporting::Report;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use crate::access::{Access, History, is_of_same_host};
use crate::affiliation::Affiliations;
use crate::config::RoomConfig;
use crate::nick;
use crate::room::Room;
use crate::service::{Rooms, Shared};

/// The room of a reported message, and the reporter's rights in it.
struct ReportedRoom {
    id: AccountId,
    affiliations: Affiliations,
    /// The archive position after which she may read, if she may. `i64::MIN` stands for the whole archive.
    reads_after: Option<i64>,
    /// The position after which she may see real senders, if she may.
    sees_senders_after: Option<i64>,
    /// Whether the administrators who get her report also administer the room.
    is_on_her_host: bool,
}

impl ReportedRoom {
    fn may_read(&self, row: &ArchivedRow) -> bool {
        self.reads_after.is_some_and(|after| row.pos.0 > after)
    }

    /// The real sender of a message, if the reporter may know it.
    fn writer(&self, row: &ArchivedRow) -> Option<BareJid> {
        let is_shown = self.may_read(row)
            && self
                .sees_senders_after
                .is_some_and(|after| row.pos.0 > after);
        BareJid::parse(&row.peer).ok().filter(|_| is_shown)
    }
}

impl Shared {
    /// Whether a session is in a room. Only a cluster records that in the session, so a single server asks the room.
    async fn is_occupant(self: &Arc<Self>, session: &SessionHandle, room: &BareJid) -> bool {
        if self.sessions.peers.is_member() {
            return session.is_seated(room.as_str());
        }
        let (rooms, key) = (Rooms(self.clone()), session.key);
        let has_joined = move |room: &Room| room.occupants().of(key).is_some();
        self.is_loaded(room) && rooms.inspect(room, has_joined).await == Some(true)
    }

    async fn reported_room(
        self: &Arc<Self>,
        reporter: &SessionHandle,
        jid: &BareJid,
    ) -> Result<Option<ReportedRoom>, Error> {
        let name = jid.localpart().unwrap_or_default();
        let found = self
            .storage
            .room_find(jid.domain(), name, clock::timestamp())
            .await?;
        let Some(RoomFound::Room(record, rows, _)) = found else {
            return Ok(None);
        };
        let Ok(config) = serde_json::from_slice::<RoomConfig>(&record.settings.config) else {
            return Ok(None);
        };
        let affiliations = Affiliations::new(&rows);
        let user = &reporter.bare;
        let is_inside = affiliations.subscribers.contains(user.as_str())
            || self.is_occupant(reporter, jid).await;
        let access = Access {
            jid,
            config: &config,
            affiliations: &affiliations,
        };
        let server = self.config.borrow().clone();
        let may_read = access
            .may_read(&self.cache, &server, user, is_inside)
            .await?;
        let start = match access.history(user, is_inside) {
            History::All => Some(i64::MIN),
            History::After(start) => Some(start.0),
            // An occupant gets new messages even if she may read none of the history.
            History::Hidden => is_inside.then_some(i64::MIN),
        };
        let is_moderator = affiliations.of(user) >= Affiliation::Admin;
        // Messages up to `anonymous_up_to` were sent while the room may have hidden real JIDs. It is 0 if there are none.
        let shown_after = if is_moderator || config.anonymous_up_to == 0 {
            i64::MIN
        } else {
            config.anonymous_up_to
        };
        Ok(Some(ReportedRoom {
            id: record.id,
            reads_after: start.filter(|_| may_read),
            sees_senders_after: (is_moderator || config.shows_jids).then_some(shown_after),
            is_on_her_host: is_of_same_host(jid, user),
            affiliations,
        }))
    }

    /// Whether a nickname belongs to someone other than `user`. It does if another account has reserved it in this room, or if it
    /// is the display name that an administrator or account source has assigned to a member, and not also to `user`.
    async fn is_anothers_nick(
        &self,
        room: &ReportedRoom,
        user: &BareJid,
        nick: &str,
    ) -> Result<bool, Error> {
        let reserved_by = nick::key(nick).and_then(|key| room.affiliations.holder(&key));
        let holders = holders(&*self.storage, nick).await?;
        let is_member = |holder: &BareJid| room.affiliations.of(holder) >= Affiliation::Member;
        Ok(reserved_by.is_some_and(|jid| jid != user.as_str())
            || (!holders.contains(user) && holders.iter().any(is_member)))
    }

    /// Removes from a report the room messages that the reporter may not report. If the report names a nickname, and the reporter
    /// may know the one person who wrote its messages, `report.jid` becomes that person's real JID. Returns whether the address
    /// that was originally reported should still be blocked.
    async fn examine(
        self: &Arc<Self>,
        reporter: &SessionHandle,
        report: &mut Report,
    ) -> Result<bool, Error> {
        let ids = &self.ids.messages;
        // `None` until a room has been looked up, and `Some(None)` if it was not found.
        let mut room = None;
        let mut writers = Vec::new();
        // Each stanza-id encodes the owner of its archive. Unknown ids and those of the reporter's own archive stay unchecked.
        for id in std::mem::take(&mut report.messages) {
            if ids
                .locate(&id)
                .is_none_or(|(owner, _)| Some(owner) == reporter.account)
            {
                report.messages.push(id);
                continue;
            }
            let found = ids.row(&*self.storage, &id).await?;
            // Administrators are shown no other messages from outside the reporter's own archive.
            let Some((owner, row)) = found.filter(|(_, row)| row.kind == MessageKind::Groupchat)
            else {
                report.messages.push(id);
                continue;
            };
            let message = Stanza::parse_stored(row.bytes.clone()).ok();
            let Some(from) = message.as_ref().and_then(|message| message.from()) else {
                continue;
            };
            // Reading a room is expensive, so one report covers one room.
            if room.is_none() {
                room = Some(self.reported_room(reporter, &from.bare()).await?);
            }
            let Some(room) = room
                .as_ref()
                .and_then(Option::as_ref)
                .filter(|room| room.id == owner)
            else {
                continue;
            };
            let writer = room.writer(&row);
            // The report names the sender's occupant JID, the room or the service, rather than a real JID.
            let is_by_nick =
                [from.as_str(), from.bare_str(), from.domain()].contains(&report.jid.as_str());
            // Somebody who has left or was banned can still report to the room's own administrators.
            if (is_by_nick && (room.may_read(&row) || room.is_on_her_host))
                || writer
                    .as_ref()
                    .is_some_and(|writer| writer.as_str() == report.jid.as_str())
            {
                // The writer counts only if the report names exactly the occupant JID that sent this message.
                writers.push(writer.filter(|_| *from == report.jid));
                report.messages.push(id);
            }
        }
        // The report concerns a person only if all its room messages have the same known writer.
        writers.dedup();
        let writer = writers.pop().filter(|_| writers.is_empty()).flatten();
        let writer = writer
            .filter(|writer| *writer != reporter.bare && writer.as_str() != report.jid.bare_str());
        let (Some(writer), Some(Some(room))) = (writer, room) else {
            return Ok(true);
        };
        let given: Jid = std::mem::replace(&mut report.jid, writer.to_jid());
        // Only blocking the nickname hides the writer's messages in the room, so it stays blocked unless it is another user's.
        let nick = given.resource().unwrap_or_default();
        Ok(!self.is_anothers_nick(&room, &writer, nick).await?)
    }
}

impl RoomReports for Rooms {
    fn examine<'a>(
        &'a self,
        reporter: &'a SessionHandle,
        report: &'a mut Report,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(self.0.examine(reporter, report))
    }

    fn stanza_ids(&self) -> &StanzaIds {
        &self.0.ids.messages
    }
}

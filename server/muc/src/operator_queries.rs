//! Reads a room's settings and occupants for administrative operations, and invites the members that they add.

use eider_base::retry;
use eider_storage::{AccountId, Error, RoomSettings, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind};
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use crate::config::RoomConfig;
use crate::invite::ANONYMOUS;
use crate::operator_commands::{is_setting, short_name};
use crate::room::{Event, Room};
use crate::service::Rooms;
use crate::task::{Job, Work};

/// A user who has joined a room.
pub struct OccupantSummary {
    pub nick: String,
    pub account: BareJid,
    pub role: Role,
    pub affiliation: Affiliation,
    pub is_muted: bool,
}

/// The fields that an operator can set, under their short names and with their current values, except for the password.
pub fn fields_of(settings: &RoomSettings) -> Vec<Field> {
    let config: RoomConfig = serde_json::from_slice(&settings.config).unwrap_or_default();
    let mut fields = config.operator_form("").fields;
    fields.retain(is_setting);
    for field in &mut fields {
        field.var = field.var.as_deref().map(|var| short_name(var).to_owned());
        if field.kind == Some(FieldKind::TextPrivate) {
            field.values.clear();
        }
    }
    fields
}

/// The names of a service's rooms that have members although anybody can enter, at most `limit`. The database searches the stored
/// JSON, so that a service with a million private rooms need not send them all. Quotes within a JSON string are escaped, so no
/// name or description can match.
///
/// # Errors
/// If the database fails.
pub async fn open_with_members(
    storage: &dyn Storage,
    service: &str,
    limit: u32,
) -> Result<Vec<String>, Error> {
    let is_open = br#""members_only":false"#;
    let has_no_password = br#""password":null"#;
    storage
        .room_list_with_members(service, is_open, has_no_password, limit)
        .await
}

impl Rooms {
    /// Calls `read` in the room's task. Returns `None` if the room does not exist, cannot be loaded, or runs on another member.
    pub(crate) async fn inspect<T: Send + 'static>(
        &self,
        room: &BareJid,
        read: impl FnOnce(&Room) -> T + Send + Sync + 'static,
    ) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        let work = Work::Event(Event::Inspect(Box::new(move |room: &Room| {
            let _ = reply.send(read(room));
        })));
        self.0.enqueue(room, Job { work, done: None }).await;
        answer.await.ok()
    }

    /// The occupants of a room that runs on this server.
    pub fn occupants_of<'a>(
        &'a self,
        room: &'a BareJid,
    ) -> BoxFuture<'a, Option<Vec<OccupantSummary>>> {
        Box::pin(self.inspect(room, |room: &Room| {
            let all = room.occupants.iter().map(|(_, occupant)| OccupantSummary {
                nick: occupant.nick().to_owned(),
                account: occupant.account.clone(),
                role: occupant.role,
                affiliation: occupant.affiliation,
                is_muted: room.affiliations.is_muted(&occupant.account),
            });
            all.collect::<Vec<_>>()
        }))
    }

    /// The archive of a room that runs on this server, and the nickname that it has reserved for an account.
    pub fn archive_and_nick<'a>(
        &'a self,
        room: &'a BareJid,
        account: &BareJid,
    ) -> BoxFuture<'a, Option<(AccountId, Option<String>)>> {
        let account = account.clone();
        Box::pin(self.inspect(room, move |room: &Room| {
            let entry = room.affiliations.get(account.as_str());
            (room.id, entry.and_then(|entry| entry.nick.clone()))
        }))
    }

    /// §7.8.2: sends an invitation from the room. The membership stands even if the invitation is refused. Without an `inviter`,
    /// it looks like that of an anonymous user.
    pub fn invite_member<'a>(
        &'a self,
        room: &'a BareJid,
        member: &'a BareJid,
        inviter: Option<&'a BareJid>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let from = inviter.map_or_else(|| format!("{room}/{ANONYMOUS}"), BareJid::to_string);
            let invite = Element::new("invite", ns::MUC_USER).with_attr("from", from);
            let message = Element::new("message", ns::CLIENT)
                .with_attr("from", room.as_str())
                .with_attr("id", eider_xep::pep::token())
                .with_child(Element::new("x", ns::MUC_USER).with_child(invite));
            let (message, to) = (Stanza::from_element(&message), member.to_jid());
            if self.send_invitation(&message, &to).await.is_err() {
                let rooms = Rooms(self.0.clone());
                retry::in_background("invite a new member", async move {
                    retry::while_transient(|| rooms.send_invitation(&message, &to)).await
                });
            }
        })
    }

    /// Fails only if the attempt should be repeated.
    pub(crate) async fn send_invitation(&self, message: &Stanza, to: &Jid) -> Result<(), Error> {
        if let Err(error) = self.0.post.send(message, to).await {
            if self.0.should_resend(to, &error) {
                return Err(Error::Unavailable(error.to_string()));
            }
            tracing::debug!(%to, %error, "an invitation into a room was not delivered");
        }
        Ok(())
    }
}

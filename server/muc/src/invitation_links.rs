//! Invites the user of an invitation link into the link's room, with the checks of a mediated invitation (§7.8.2).
//!
//! The inviter is usually absent then, so her stored affiliation decides. Any cluster member can do this, and can repeat it.

use std::sync::Arc;

use eider_base::errors::storage_error;
use eider_config::Feature;
use eider_core::account::changes::exclude_from_links;
use eider_core::presence::{InvitableRoom, RoomChange, RoomOrder, RoomPresence as _};
use eider_storage::{AccountId, Error, MembershipFilter, PendingContact, RoomMembership};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::stanza::Stanza;

use crate::affiliation::Affiliations;
use crate::blocking::{Parties, Party};
use crate::change::Update;
use crate::config::RoomConfig;
use crate::room::{Effects, Room};
use crate::routing::WeakRooms;
use crate::service::{Rooms, Shared};
use crate::{mutes, refuse};

/// The most rooms of an inviter that are considered.
const MEMBERSHIPS_MAX: u32 = 1_000;

/// The room of a membership, if the member may include it in a link.
fn as_invitable(membership: &RoomMembership) -> Option<InvitableRoom> {
    let config: RoomConfig = serde_json::from_slice(&membership.room.settings.config).ok()?;
    // An invitation contains the password, and only an owner is sure to know the current one.
    let needed = if config.password.is_some() {
        Affiliation::Owner
    } else {
        config.affiliation_to_invite()
    };
    let own = Affiliation::from_name(&membership.entry.affiliation)?;
    if !config.is_open
        || own < needed
        || own < Affiliation::Member
        || mutes::is_muted(&membership.entry)
    {
        return None;
    }

    Some(InvitableRoom {
        id: membership.room.id,
        jid: BareJid::parse(&membership.jid).ok()?,
        is_members_only: config.members_only,
        name: if config.name.is_empty() {
            membership.jid.clone()
        } else {
            config.name
        },
    })
}

fn invitation(room: &BareJid, config: &RoomConfig, inviter: &BareJid) -> Stanza {
    let from = if config.shows_jids { inviter } else { room };
    let invite = Element::new("invite", ns::MUC_USER).with_attr("from", from.as_str());
    let password = config
        .password
        .as_deref()
        .map(|word| Element::new("password", ns::MUC_USER).with_text(word));
    let x = Element::new("x", ns::MUC_USER)
        .with_child(invite)
        .with_children(password);
    let message = Element::new("message", ns::CLIENT)
        .with_attr("from", room.as_str())
        .with_attr("id", eider_xep::pep::token())
        .with_child(x);
    Stanza::from_element(&message)
}

/// The host's message to the inviter, after a link that has lost its room was used. A repetition has the same origin-id.
fn closed_link_notice(used: &PendingContact, host: &str, room: &str) -> Stanza {
    let (id, invitee) = (format!("{}/closed", used.use_id()), &used.invitee);
    let text = format!(
        "{invitee} has used your invitation link, but was not added to \"{room}\", because somebody has been removed from that \
         group since you created the link. Add this person yourself if you know who it is, and give others a new link."
    );
    let message = Element::new("message", ns::CLIENT)
        .with_attr("type", "chat")
        .with_attr("from", host)
        .with_attr("to", used.inviter.as_str())
        .with_attr("id", id.as_str())
        .with_child(Element::new("body", ns::CLIENT).with_text(text.as_str()))
        .with_child(Element::new("origin-id", ns::STANZA_ID).with_attr("id", id.as_str()));
    Stanza::from_element(&message)
}

impl Room {
    pub(crate) fn admit_invitee(&self, account: &str, out: &mut Effects) {
        if BareJid::parse(account).is_ok_and(|jid| self.affiliations.of(&jid) == Affiliation::None)
        {
            let membership = RoomChange {
                affiliations: vec![(account.to_owned(), "member".to_owned())],
                ..RoomChange::default()
            };
            self.apply_operator_change(&membership, out);
        }
    }
}

impl Shared {
    /// Applies [`exclude_from_links`] to a change that is about to be stored.
    pub(crate) async fn exclude_from_links(
        &self,
        room: &Room,
        update: &Update,
    ) -> Result<(), StanzaError> {
        let (Update::RankChanges(ranks) | Update::Config(_, ranks)) = update else {
            return Ok(());
        };
        let requester = ranks.by.as_ref().map(|by| by.from.bare.as_str());
        let before = |jid: &str| room.affiliations.row(jid);
        let excluded = exclude_from_links(
            &*self.storage,
            room.id(),
            &ranks.affiliations,
            before,
            requester,
        );
        excluded.await.map_err(|error| storage_error(&error))
    }
}

impl Rooms {
    pub(crate) async fn invitable(&self, inviter: &BareJid) -> Result<Vec<InvitableRoom>, Error> {
        let config = self.0.config.borrow().clone();
        let host = config.host(inviter.domain());
        let Some(host) = host.filter(|host| host.has(Feature::Rooms)) else {
            return Ok(Vec::new());
        };

        let service = host.rooms_domain();
        let memberships = self
            .0
            .storage
            .room_memberships(inviter.as_str(), MembershipFilter::All, "", MEMBERSHIPS_MAX)
            .await?;
        let rooms = memberships.iter().filter_map(as_invitable);
        Ok(rooms
            .filter(|room| room.jid.domain() == service.as_str())
            .collect())
    }

    /// Returns `None` if the attempt should be repeated. A refusal is final.
    pub(crate) async fn invite_by_link(
        &self,
        id: AccountId,
        inviter: &BareJid,
        invitee: &BareJid,
    ) -> Option<()> {
        let rooms = self.invitable(inviter).await.ok()?;
        let Some(room) = rooms.into_iter().find(|room| room.id == id) else {
            tracing::info!(%inviter, %invitee, "the inviter may no longer invite into the room of a link");
            return Some(());
        };
        match self.check_invitee(&room.jid, inviter, invitee).await {
            Ok(()) => {}
            Err(error) if error.kind == ErrorType::Wait => return None,
            Err(error) => {
                tracing::info!(%inviter, %invitee, %error, "the user of a link is not invited into its room");
                return Some(());
            }
        }

        // A filter can take long. The right is checked after this read, so that it covers the password that is sent.
        let record = self.0.storage.room_get(id).await.ok()??;
        let rooms = self.invitable(inviter).await.ok()?;
        let Some(room) = rooms.into_iter().find(|room| room.id == id) else {
            return Some(());
        };

        let affiliation = self.stored_affiliation(&room.jid, invitee).await.ok()?;
        if affiliation == Affiliation::Outcast {
            return Some(());
        }
        if room.is_members_only && affiliation == Affiliation::None {
            self.add_invited_member(&room.jid, invitee).await?;
        }

        let config: RoomConfig = serde_json::from_slice(&record.settings.config).ok()?;
        let message = invitation(&room.jid, &config, inviter);
        self.send_invitation(&message, &invitee.to_jid()).await.ok()
    }

    /// Returns `None` if the attempt should be repeated. An inviter who may no longer invite into the room is not told.
    pub(crate) async fn explain_closed_link(&self, used: &PendingContact) -> Option<()> {
        let Some(id) = self.0.storage.invitation_closed_room(&used.id).await.ok()? else {
            return Some(());
        };
        let inviter = BareJid::parse(&used.inviter).ok()?;
        let rooms = self.invitable(&inviter).await.ok()?;
        let Some(room) = rooms.into_iter().find(|room| room.id == id) else {
            return Some(());
        };

        let notice = closed_link_notice(used, inviter.domain(), &room.name);
        self.send_invitation(&notice, &inviter.to_jid()).await.ok()
    }

    /// Applies the two users' rules and the hooks' filters, as if the inviter had sent the invitation herself.
    async fn check_invitee(
        &self,
        room: &BareJid,
        inviter: &BareJid,
        invitee: &BareJid,
    ) -> Result<(), StanzaError> {
        let parties = Parties {
            sender: Party::named(inviter.to_jid()),
            recipient: Party::named(invitee.to_jid()),
        };
        // An address without a localpart would admit its whole domain.
        if invitee.localpart().is_none() || !self.0.is_accepted(&parties, Traffic::Message).await? {
            return Err(refuse(StanzaCondition::NotAllowed));
        }

        let invite = Element::new("invite", ns::MUC_USER).with_attr("to", invitee.as_str());
        let request = Element::new("message", ns::CLIENT)
            .with_attr("to", room.as_str())
            .with_child(Element::new("x", ns::MUC_USER).with_child(invite));
        let hooks = &self.0.sessions.hooks;
        let question = hooks.about_stanza(&inviter.to_jid(), &Stanza::from_element(&request), None);
        match question {
            Some(question) => question.ask().await,
            None => Ok(()),
        }
    }

    async fn stored_affiliation(
        &self,
        room: &BareJid,
        account: &BareJid,
    ) -> Result<Affiliation, Error> {
        let name = room.localpart().unwrap_or_default();
        let mut rows = Vec::new();
        for jid in [account.as_str(), account.domain()] {
            let row = self.0.storage.room_affiliation_of(room.domain(), name, jid);
            rows.extend(row.await?);
        }
        Ok(Affiliations::new(rows.as_slice()).of(account))
    }

    /// An order reports no failure, so its result is read from the database.
    async fn add_invited_member(&self, room: &BareJid, account: &BareJid) -> Option<()> {
        let order = RoomOrder::Admit(account.as_str().to_owned());
        let router = WeakRooms(Arc::downgrade(&self.0));
        router.order(room, order).await;

        let stored = self.stored_affiliation(room, account).await.ok()?;
        (stored >= Affiliation::Member).then_some(())
    }
}

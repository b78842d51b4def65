//! XEP-0486: a room's vCard, which holds its avatar.

use eider_base::errors::storage_error;
use eider_storage::{AccountId, Error, RoomSettings};
use eider_xep::avatar::Avatars;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::vcard;
use eider_xmpp::stanza::{error_reply, iq_result};

use crate::change::{Change, RankChanges, Update};
use crate::config::RoomConfig;
use crate::delivery;
use crate::room::{Effect, Effects, Incoming, Room};
use crate::service::Shared;

/// The hashes of the images in a room's vCard. §5.1 allows several formats of one image.
pub(crate) fn hashes(card: &Element) -> Vec<String> {
    let photos = card.children().filter(|child| child.is("PHOTO", ns::VCARD));
    let photos = photos.map(|photo| vcard::empty().with_child(photo.clone()));
    let photos = photos.filter_map(|card| vcard::photo(&card));
    photos.map(|photo| Avatars::hash(&photo)).collect()
}

impl Room {
    /// Handles a `vcard-temp` request. Anyone who may join can read the vCard, and owners can set it.
    pub(crate) fn card(
        &self,
        input: &Incoming,
        card: &Element,
        set: bool,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let forbidden = || StanzaError::new(StanzaCondition::Forbidden);
        if !set {
            self.admits(input, None).map_err(|_| forbidden())?;
            out.0.push(Effect::Card(input.clone()));
            return Ok(());
        }
        if self.affiliations.of(&input.from.bare) != Affiliation::Owner {
            return Err(forbidden().text("only the room's owners can change its avatar"));
        }
        let config = RoomConfig {
            avatars: hashes(card),
            ..self.config.clone()
        };
        let settings = config.stored(self.subject.as_ref());
        // §3.2: an empty vCard removes the avatar.
        let card = card.first_child().map(|_| card.to_xml());
        let ranks = RankChanges {
            by: Some(input.clone()),
            ..RankChanges::default()
        };
        let update = Update::Config(Box::new(config), ranks);
        let change = Change::Card(card, settings);
        out.0.push(Effect::Store(change, Box::new(update)));
        Ok(())
    }
}

impl Shared {
    /// Replies with a room's vCard.
    pub(crate) async fn show_card(&self, input: &Incoming, room: AccountId) {
        let found = self.storage.room_vcard(room).await;
        let found = found.map_err(|error| storage_error(&error));
        // Clients keep their cached avatar after an error, and drop it for an empty card.
        let card = found.map(|card| {
            let card = card.and_then(|xml| Element::parse_stored(xml).ok());
            card.unwrap_or_else(vcard::empty)
        });
        let answer = match card {
            Ok(card) => Some(iq_result(&input.stanza, Some(card))),
            Err(error) => error_reply(&input.stanza, &error),
        };
        if let Some(answer) = answer {
            delivery::answer(&input.from, answer);
        }
    }

    /// Stores a room's vCard together with the settings, which contain its avatar hashes.
    pub(crate) async fn set_card(
        &self,
        room: AccountId,
        card: Option<&str>,
        settings: &RoomSettings,
    ) -> Result<(), Error> {
        let bytes_max = self.config.borrow().limits.vcard_bytes as usize;
        if card.is_some_and(|card| card.len() > bytes_max) {
            return Err(Error::Full("vcard_bytes"));
        }
        self.storage.room_vcard_set(room, card, settings).await
    }
}

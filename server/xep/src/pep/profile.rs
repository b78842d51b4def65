//! The rules for the PEP nodes that hold a user's name and avatar.

use eider_core::account::assigned_names::{check_chosen, names_in};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;

use super::Pep;
use crate::{Request, storage_error};

/// XEP-0292: the node of a vCard4.
const VCARD4_NODE: &str = "urn:xmpp:vcard4";

impl Pep {
    /// Refuses a nickname (XEP-0172) or a vCard4 with a name that is assigned to another user.
    pub(super) async fn check_names(&self, request: &Request) -> Result<(), StanzaError> {
        let is_profile = |part: &&Element| {
            part.name() == "publish" && matches!(part.attr("node"), Some(ns::NICK | VCARD4_NODE))
        };
        let items = request
            .payload
            .children()
            .filter(is_profile)
            .flat_map(Element::children);
        let names: Vec<String> = items
            .flat_map(Element::children)
            .flat_map(names_in)
            .collect();
        if names.is_empty() {
            return Ok(());
        }
        let cache = &self.parts.cache;
        let account = cache
            .load(&request.to)
            .await
            .map_err(|error| storage_error(&error))?;
        let Some(account) = account else {
            return Ok(());
        };
        let profile = cache.storage().profile_get(account.id).await;
        let own = Vec::from_iter(profile.map_err(|error| storage_error(&error))?.name);
        let checked = check_chosen(cache.storage(), &request.to, &names, &own).await;
        // The account can appoint other publishers. Strangers must not learn from the error which names are assigned.
        checked.map_err(|error| {
            if request.is_own() {
                error
            } else {
                StanzaError::new(StanzaCondition::Forbidden)
            }
        })
    }

    /// XEP-0398 §7: whether `reader` may read those of the account's avatar nodes that exist.
    pub(crate) async fn shows_avatar(
        &self,
        account: &BareJid,
        reader: &Jid,
    ) -> Result<bool, StanzaError> {
        let engine = &self.parts.engine;
        for node in [ns::AVATAR_DATA, ns::AVATAR_METADATA] {
            let is_shown = engine.shows(&self.call(account, reader, false), node).await;
            if !is_shown.map_err(|problem| problem.to_error())?
                && engine
                    .has_node(account, node)
                    .await
                    .map_err(|error| storage_error(&error))?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

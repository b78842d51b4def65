//! The rules for the PEP nodes that hold a user's name and avatar.

use eider_core::account::assigned_names::{
    assigned_in, check_chosen, is_own, names_in, remove_other_names,
};
use eider_core::account::profile::{choose_name, chosen};
use eider_core::account::vcard_fields::{VCARD4_NODE, VCARD4_NS, record_removed};
use eider_pubsub::AccessModel;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;

use super::Pep;
use crate::avatar::{is_temporary, publish};
use crate::{Request, storage_error};

/// Whether the account itself changes its nickname's node by one of these actions.
fn changes_nickname(request: &Request, actions: &[&str]) -> bool {
    let is_change =
        |part: &Element| part.attr("node") == Some(ns::NICK) && actions.contains(&part.name());
    request.set && request.is_own() && request.payload.children().any(is_change)
}

/// The items that a request publishes or retracts.
fn items_in(request: &Request) -> impl Iterator<Item = &Element> {
    let parts = request.payload.children().flat_map(Element::children);
    parts.filter(|part| part.is("item", ns::PUBSUB))
}

/// Whether all contacts may read a node with this access model, or the node does not exist.
fn admits_contacts(model: Option<&AccessModel>) -> bool {
    matches!(
        model,
        None | Some(AccessModel::Open | AccessModel::Presence)
    )
}

impl Pep {
    /// Refuses a nickname (XEP-0172) or a vCard4 with a name that is assigned to another user, or that differs from the account's
    /// own assigned name.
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
        let profile = profile.map_err(|error| storage_error(&error))?;
        let checked = match assigned_in(&profile) {
            Some(assigned) if !names.iter().all(|name| is_own(assigned, &request.to, name)) => {
                let text = "your name was assigned to you; only an administrator can change it";
                Err(StanzaError::new(StanzaCondition::NotAllowed).text(text))
            }
            _ => {
                check_chosen(
                    cache.storage(),
                    &request.to,
                    &names,
                    profile.name.as_slice(),
                )
                .await
            }
        };
        // The account can appoint other publishers. Strangers must not learn from the error which names are assigned.
        checked.map_err(|error| {
            if request.is_own() {
                error
            } else {
                StanzaError::new(StanzaCondition::Forbidden)
            }
        })
    }

    /// Records the fields that the account is about to remove from its vCard4, so that a restore does not publish them again.
    pub(super) async fn record_removed_fields(&self, request: &Request) -> Result<(), StanzaError> {
        let publish = request.payload.child("publish", ns::PUBSUB);
        let item = publish
            .filter(|publish| publish.attr("node") == Some(VCARD4_NODE))
            .and_then(Element::first_child);
        let id = request.session.as_ref().and_then(|session| session.account);
        let (Some(new), Some(id)) = (item.and_then(Element::first_child), id) else {
            return Ok(());
        };
        if !request.set || !request.is_own() {
            return Ok(());
        }

        let stored = self.latest_item(&request.to, VCARD4_NODE).await?;
        let old = stored.as_ref().and_then(Element::first_child);
        let Some(old) = old.filter(|old| old.ns() == VCARD4_NS) else {
            return Ok(());
        };
        let recorded = record_removed(self.parts.cache.storage(), id, old, new).await;
        recorded.map_err(|error| storage_error(&error))
    }

    async fn nickname_access(&self, account: &BareJid) -> Result<Option<AccessModel>, StanzaError> {
        let model = self.parts.engine.access_model(account, ns::NICK).await;
        model.map_err(|problem| problem.to_error())
    }

    /// Whether all contacts may read the account's nickname, if it has one.
    async fn shares_nickname(&self, account: &BareJid) -> Result<bool, StanzaError> {
        Ok(admits_contacts(
            self.nickname_access(account).await?.as_ref(),
        ))
    }

    /// The current nickname, if the request is about to remove it, or may hide it.
    pub(super) async fn nickname_to_withdraw(
        &self,
        request: &Request,
    ) -> Result<Option<String>, StanzaError> {
        if changes_nickname(request, &["purge", "delete"])
            || (changes_nickname(request, &["retract"]) && self.retracts_latest(request).await?)
            || (changes_nickname(request, &["configure"])
                && self.shares_nickname(&request.to).await?)
        {
            return self.nickname(&request.to).await;
        }
        Ok(None)
    }

    async fn retracts_latest(&self, request: &Request) -> Result<bool, StanzaError> {
        let latest = self.latest_item(&request.to, ns::NICK).await?;
        let id = latest.as_ref().and_then(|item| item.attr("id"));
        Ok(items_in(request).any(|item| item.attr("id") == id))
    }

    /// The nickname that a request has left. The node itself may meanwhile have the earlier one again, because the display name is
    /// copied to it in the background.
    async fn nickname_after(
        &self,
        request: &Request,
        withdrawn: Option<&String>,
    ) -> Result<Option<String>, StanzaError> {
        if changes_nickname(request, &["publish"]) {
            return Ok(items_in(request).find_map(|item| item.child_text("nick", ns::NICK)));
        }
        let left = self.nickname(&request.to).await?;
        Ok(left.filter(|nickname| Some(nickname) != withdrawn))
    }

    /// Makes the nickname the user's display name, after a request that has changed it or its node. The name is restricted unless
    /// the node is open. A nickname that she hides from some of her contacts stays in its node, and is no longer her display name.
    /// `withdrawn` is the result of `nickname_to_withdraw`.
    pub(super) async fn follow_nickname(
        &self,
        request: &Request,
        withdrawn: Option<String>,
    ) -> Result<(), StanzaError> {
        let is_changed = changes_nickname(request, &["publish", "retract", "purge", "delete"]);
        if !is_changed && withdrawn.is_none() {
            return Ok(());
        }
        let (account, cache) = (&request.to, &self.parts.cache);
        let cached = cache.load(account).await;
        let Some(cached) = cached.map_err(|error| storage_error(&error))? else {
            return Ok(());
        };

        let model = self.nickname_access(account).await?;
        let is_shared = admits_contacts(model.as_ref());
        let name = if is_shared && is_changed {
            let nickname = self.nickname_after(request, withdrawn.as_ref()).await?;
            nickname.unwrap_or_default()
        } else {
            let profile = cache.storage().profile_get(cached.id).await;
            let shown = profile.map_err(|error| storage_error(&error))?.name;
            if withdrawn.is_none() || withdrawn != shown {
                return Ok(());
            }
            if is_shared {
                shown.unwrap_or_default()
            } else {
                String::new()
            }
        };
        let is_restricted = !matches!(model, Some(AccessModel::Open));
        let (storage, groups) = (cache.storage(), &self.parts.rosters.groups);
        choose_name(storage, groups, account, cached.id, &name, is_restricted).await
    }

    /// Whether the published nickname differs from the account's `assigned` name.
    pub(crate) async fn has_other_nickname(
        &self,
        account: &BareJid,
        assigned: &str,
    ) -> Result<bool, StanzaError> {
        let nickname = self.nickname(account).await?;
        Ok(nickname.is_some_and(|nickname| !is_own(assigned, account, &nickname)))
    }

    /// Publishes the account's vCard4 again without the names that differ from its `assigned` one. Only a temporary failure is an
    /// error.
    pub(crate) async fn remove_other_vcard4_names(
        &self,
        account: &BareJid,
        assigned: &str,
    ) -> Result<(), StanzaError> {
        let item = self.latest_item(account, VCARD4_NODE).await?;
        let Some((item, old)) = item
            .as_ref()
            .and_then(|item| Some((item, item.first_child()?)))
        else {
            return Ok(());
        };
        let mut card = old.clone();
        remove_other_names(&mut card, assigned, account);
        if card == *old {
            return Ok(());
        }

        let change = publish(VCARD4_NODE, item.attr("id"), card);
        let pubsub = Element::new("pubsub", ns::PUBSUB).with_child(change);
        match self.publish(account, &pubsub).await {
            Err(error) if is_temporary(&error) => return Err(error),
            Err(error) => tracing::debug!(%account, %error, "the vCard4 keeps its names"),
            Ok(()) => {}
        }
        Ok(())
    }

    /// Only a temporary failure is an error.
    async fn latest_item(
        &self,
        account: &BareJid,
        node: &str,
    ) -> Result<Option<Element>, StanzaError> {
        let items = Element::new("items", ns::PUBSUB)
            .with_attr("node", node)
            .with_attr("max_items", "1");
        let pubsub = Element::new("pubsub", ns::PUBSUB).with_child(items);
        let answer = match self.items(account, &pubsub).await {
            Ok(Some(answer)) => answer,
            Err(error) if is_temporary(&error) => return Err(error),
            Ok(None) | Err(_) => return Ok(None),
        };
        let items = answer.child("items", ns::PUBSUB);
        Ok(items.and_then(Element::first_child).cloned())
    }

    /// The account's published nickname, in the form of a display name. Only a temporary failure is an error.
    pub(crate) async fn nickname(&self, account: &BareJid) -> Result<Option<String>, StanzaError> {
        let item = self.latest_item(account, ns::NICK).await?;
        let nick = item.and_then(|item| item.child_text("nick", ns::NICK));
        Ok(nick.and_then(|nick| chosen(&nick).name))
    }

    /// Makes the nickname follow a change of the name that the user has chosen. The node keeps its audience. If the name is
    /// removed, a nickname that differs from it or is hidden stays. Only a temporary failure is an error.
    pub(crate) async fn follow_name(
        &self,
        account: &BareJid,
        old: Option<&str>,
        new: Option<&str>,
    ) -> Result<(), StanzaError> {
        let current = self.nickname(account).await?;
        if current.as_deref() == new || (new.is_none() && current.as_deref() != old) {
            return Ok(());
        }
        if new.is_none() && !self.shares_nickname(account).await? {
            return Ok(());
        }
        self.set_nickname(account, new.unwrap_or_default()).await
    }

    /// Publishes a nickname, whatever the node's audience is. Only a temporary failure is an error.
    pub(crate) async fn set_nickname(
        &self,
        account: &BareJid,
        name: &str,
    ) -> Result<(), StanzaError> {
        let nick = Element::new("nick", ns::NICK).with_text(name);
        let pubsub =
            Element::new("pubsub", ns::PUBSUB).with_child(publish(ns::NICK, Some("current"), nick));
        match self.publish(account, &pubsub).await {
            Err(error) if is_temporary(&error) => return Err(error),
            Err(error) => {
                tracing::debug!(%account, %error, "the nickname does not follow the name")
            }
            Ok(()) => {}
        }
        Ok(())
    }

    /// The access models of the account's two avatar nodes. A node that does not exist has none.
    pub(crate) async fn avatar_access(
        &self,
        account: &BareJid,
    ) -> Result<[Option<AccessModel>; 2], StanzaError> {
        let mut models = [None, None];
        for (model, node) in models
            .iter_mut()
            .zip([ns::AVATAR_DATA, ns::AVATAR_METADATA])
        {
            let found = self.parts.engine.access_model(account, node).await;
            *model = found.map_err(|problem| problem.to_error())?;
        }
        Ok(models)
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

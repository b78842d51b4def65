//! Archived messages that say who has become a member of a private group, or has stopped being one, and what its new name is.
//! Presence would reach only the occupants of the moment.

use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::stanza::Stanza;

use crate::affiliation::Entry;
use crate::change::Update;
use crate::room::{Effect, Room};
use crate::subscriptions::random_id;

/// A larger change would flood the history, and is not announced.
const ROWS_MAX: usize = 20;

impl Room {
    /// The messages for an update that is about to be applied.
    pub(crate) fn membership_messages(&self, update: &Update) -> Vec<Effect> {
        let (Update::RankChanges(ranks) | Update::Config(_, ranks)) = update else {
            return Vec::new();
        };
        let config = &self.config;
        // Only in such a room may everybody who reads the messages see the list of members.
        let is_private_group = config.members_only && config.shows_jids && config.is_permanent();
        let is_announced = config.announces_members && is_private_group && self.is_archived();
        // The messages would follow the change, and so be the first that outsiders read.
        let is_opened = matches!(update, Update::Config(new, _) if !new.members_only);
        if !is_announced || is_opened || ranks.affiliations.len() > ROWS_MAX {
            return Vec::new();
        }

        let requester = ranks.by.as_ref().map(|input| &input.from.bare);
        let mut effects = Vec::new();
        if let (Update::Config(new, _), Some(requester)) = (update, requester)
            && new.name != config.name
            && !new.name.is_empty()
        {
            let renamed =
                Element::new("renamed", ns::EIDER_MEMBERSHIP).with_attr("name", new.name.as_str());
            effects.push(self.event_message(requester, renamed));
        }
        for row in &ranks.affiliations {
            let was_member = self.affiliations.own(&row.jid) >= Affiliation::Member;
            let is_member = Entry::from(row).affiliation >= Affiliation::Member;
            // Domains and the room's own address can have an affiliation too.
            if was_member != is_member
                && let Ok(account) = BareJid::parse(&row.jid)
                && account.localpart().is_some()
                && account != self.jid
            {
                let change = if is_member {
                    "joined"
                } else if requester == Some(&account) {
                    "left"
                } else {
                    "removed"
                };
                effects.push(self.membership_message(&account, change));
            }
        }
        effects
    }

    fn membership_message(&self, account: &BareJid, change: &str) -> Effect {
        let membership = Element::new("membership", ns::EIDER_MEMBERSHIP)
            .with_attr("change", change)
            .with_attr("jid", account.as_str());
        self.event_message(account, membership)
    }

    /// The account counts as the sender, so that erasing its messages removes this one too.
    fn event_message(&self, account: &BareJid, event: Element) -> Effect {
        let message = Element::new("message", ns::CLIENT)
            .with_attr("from", self.jid.as_str())
            .with_attr("type", "groupchat")
            .with_attr("id", random_id())
            .with_child(event);
        Effect::Commit {
            stanza: Stanza::from_element(&message),
            sender: account.to_jid(),
            is_archived: true,
        }
    }
}

//! Reports the changes of a room that its members' conversation lists, member lists and open histories must follow, although no
//! chat message shows them.

use std::collections::BTreeSet;

use eider_core::conversations::history_change;
use eider_storage::RoomAffiliation;
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;

use crate::affiliation::Entry;
use crate::change::Update;
use crate::room::{Event, Room};
use crate::service::Rooms;
use crate::subscriptions::random_id;
use crate::task::{Job, Work};

/// The most people that one notice names.
const NAMED_MAX: usize = 100;

impl Room {
    /// The accounts whose entries for this room may change with an update that is about to be applied.
    pub(crate) fn changed_entries(&self, update: &Update) -> Vec<BareJid> {
        let (ranks, concerns_all) = match update {
            Update::RankChanges(ranks) => (Some(ranks), false),
            Update::Config(config, ranks) => (Some(ranks), **config != self.config),
            Update::Destroyed { .. } => (None, true),
            Update::Boundaries(..)
            | Update::Hats(_)
            | Update::Subject(..)
            | Update::AnonymousSubject(_) => (None, false),
        };

        let mut jids = BTreeSet::new();
        for row in ranks.into_iter().flat_map(|ranks| &ranks.affiliations) {
            if self.affiliations.row(&row.jid).as_ref() != Some(row) {
                jids.insert(row.jid.as_str());
            }
        }
        if concerns_all {
            jids.extend(self.affiliations.notified().map(|(jid, _)| jid));
        }
        jids.into_iter()
            .filter_map(|jid| BareJid::parse(jid).ok())
            .collect()
    }

    /// The message which says that archived messages were deleted or replaced.
    pub(crate) fn history_notice(&self) -> Stanza {
        let message = Element::new("message", ns::CLIENT)
            .with_attr("from", self.jid.as_str())
            .with_attr("type", "groupchat")
            .with_attr("id", random_id())
            .with_child(history_change());
        Stanza::from_element(&message)
    }

    /// The message which says that an affiliation or a mute has changed, with an item for each of `named`. Without any, it also
    /// suits an anonymous room.
    pub(crate) fn members_notice(&self, named: &[&RoomAffiliation]) -> Stanza {
        let mut message = Element::new("message", ns::CLIENT)
            .with_attr("from", self.jid.as_str())
            .with_child(Element::new("members-changed", ns::EIDER_MEMBERSHIP));
        if !named.is_empty() {
            let mut items = Element::new("x", ns::MUC_USER);
            for row in named {
                let item = Element::new("item", ns::MUC_USER)
                    .with_attr("affiliation", Entry::from(*row).affiliation.as_str())
                    .with_attr("jid", row.jid.as_str());
                items.push(item);
            }
            message.push(items);
        }
        Stanza::from_element(&message)
    }

    /// The rows that a notice names, so that a client need not read the member list again. There are none if items could not
    /// describe the whole change, which is about to be applied. A mute is not shown to everybody who sees real JIDs.
    pub(crate) fn named_changes<'a>(
        &self,
        rows: &'a [RoomAffiliation],
    ) -> Vec<&'a RoomAffiliation> {
        let mut named = Vec::new();
        for row in rows.iter().filter(|row| row.jid != self.jid.as_str()) {
            let old = self.affiliations.get(&row.jid).cloned().unwrap_or_default();
            let new = Entry::from(row);
            if old.is_muted || new.is_muted || named.len() == NAMED_MAX {
                return Vec::new();
            }
            if old.affiliation != new.affiliation {
                named.push(row);
            }
        }
        named
    }
}

impl Rooms {
    /// If a room is in use on this server, makes it drop its history from memory, and tell its occupants and followers.
    pub async fn history_cleared(&self, room: &BareJid) {
        self.reload(room).await;
        if !self.0.is_loaded(room) {
            return;
        }
        let work = Work::Event(Event::HistoryCleared);
        self.0.enqueue(room, Job { work, done: None }).await;
    }
}

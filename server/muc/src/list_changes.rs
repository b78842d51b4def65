//! Reports the changes of a room that its members' conversation lists, member lists and open histories must follow, although no
//! chat message shows them.

use std::collections::BTreeSet;

use eider_core::conversations::history_change;
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;

use crate::change::Update;
use crate::room::{Event, Room};
use crate::service::Rooms;
use crate::subscriptions::random_id;
use crate::task::{Job, Work};

impl Room {
    /// The accounts whose entries for this room may change with an update that is about to be applied.
    pub(crate) fn changed_entries(&self, update: &Update) -> Vec<BareJid> {
        let (ranks, concerns_all) = match update {
            Update::RankChanges(ranks) => (Some(ranks), false),
            Update::Config(config, ranks) => (Some(ranks), **config != self.config),
            Update::Destroyed { .. } => (None, true),
            Update::AnonymousUpTo(_) | Update::Hats(_) | Update::Subject(..) => (None, false),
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

    /// The message which says that an affiliation or a mute has changed. It names nobody, so it also suits an anonymous room.
    pub(crate) fn members_notice(&self) -> Stanza {
        let message = Element::new("message", ns::CLIENT)
            .with_attr("from", self.jid.as_str())
            .with_child(Element::new("members-changed", ns::EIDER_MEMBERSHIP));
        Stanza::from_element(&message)
    }
}

impl Rooms {
    /// If a room is loaded on this server, makes it drop its history from memory, and tell its occupants and followers.
    pub async fn history_cleared(&self, room: &BareJid) {
        if self.0.loaded(|loaded| loaded == room).is_empty() {
            return;
        }
        self.reload(room).await;
        let work = Work::Event(Event::HistoryCleared);
        self.0.enqueue(room, Job { work, done: None }).await;
    }
}

//! Hides the messages from before a user became a member or subscriber, in rooms that are configured so.

use eider_storage::Position;
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::Stanza;

use crate::access::History;
use crate::room::Room;

impl Room {
    /// The position up to which the archive is hidden from an account. All of it is hidden from those who take no part.
    pub(crate) fn hidden_up_to(&self, account: &BareJid) -> Option<Position> {
        match self.access().history(account) {
            History::All => None,
            History::After(start) => Some(start),
            History::Hidden => Some(Position(self.live_position().position)),
        }
    }

    /// Removes the messages that are hidden from an account from the history that it gets on joining.
    pub(crate) fn visible_history(
        &self,
        account: &BareJid,
        mut history: Vec<Stanza>,
    ) -> Vec<Stanza> {
        if let Some(hidden) = self.hidden_up_to(account) {
            // Imported messages and those that were not archived have no position to compare, and are left out.
            history.retain(|message| {
                let id = stanza_id::id_by(message, self.jid.as_str());
                id.and_then(|id| self.ids.messages.decode(self.id, &id)) > Some(hidden.0)
            });
        }
        history
    }
}

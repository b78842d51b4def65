//! Keeps senders and texts out of the notifications of somebody who may have left her account source.

use eider_base::clock;
use eider_net::stream::Confirmation;
use eider_storage::AccountId;
use eider_xmpp::jid::BareJid;

use super::Push;

pub(super) const CACHED_MAX: usize = 20_000;

impl Push {
    /// Whether an account's notifications may have a sender and a text. They have none if the database fails. Only a yes is
    /// cached, so that a login takes effect at once.
    pub(super) async fn may_show_content(&self, account: &BareJid, id: AccountId) -> bool {
        let config = self.config.borrow().clone();
        let Some(confirmation) = Confirmation::of(&config, account, id) else {
            return true;
        };
        let minute = clock::timestamp().0 / 60_000_000;
        if self.confirmed.get(&id) == Some(minute) {
            return true;
        }

        let is_confirmed = matches!(confirmation.is_overdue(&*self.storage).await, Ok(false));
        if is_confirmed {
            self.confirmed.insert(id, minute);
        }
        is_confirmed
    }
}

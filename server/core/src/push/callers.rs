//! Decides whose calls may ring on a device that has registered with `known_callers`.
//!
//! The rule is that of the client library, which cannot apply it to a notification: a browser must show each one, and iOS must
//! ring for each one of PushKit. The members of a remote room are unknown here, so they count as strangers.

use eider_storage::{AccountId, ArchiveFilter, Direction, Error, PageRequest};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;

use super::Push;
use crate::account::cache::CachedAccount;

/// The most rooms whose invitation is looked up for one call.
const INVITATIONS_MAX: usize = 8;
/// Besides invitations, the account's archive has only the private messages of a room.
const NEWEST_ROWS: PageRequest = PageRequest {
    direction: Direction::Backward,
    anchor: None,
    limit: 20,
    bytes_max: 256 * 1024,
    count_max: 0,
};

impl Push {
    /// Whether the caller is a contact, or a member of a private room that the user has accepted, or was added to by the operator
    /// or by a contact.
    pub(super) async fn may_ring(
        &self,
        account: &CachedAccount,
        caller: &Jid,
    ) -> Result<bool, Error> {
        let caller = caller.bare_str();
        let contacts = self.rosters.contacts(account.id).await?;
        if contacts.find(caller).is_some() {
            return Ok(true);
        }

        let Some(conversations) = self.conversations.get() else {
            return Ok(false);
        };
        let config = self.config.borrow().clone();
        let rooms = conversations
            .private_rooms_with(&config, account, caller)
            .await?;
        if rooms.iter().any(|room| room.is_accepted) {
            return Ok(true);
        }

        for room in rooms.iter().take(INVITATIONS_MAX) {
            let Some(inviter) = self.inviter(account.id, &room.jid).await? else {
                continue;
            };
            // An operator's invitation names the room itself.
            let is_operator = inviter.as_str() == room.jid && !room.is_added_by_user;
            if is_operator || contacts.state(inviter.bare_str()).from() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The user in whose name a room has sent its newest invitation to an account.
    async fn inviter(&self, account: AccountId, room: &str) -> Result<Option<Jid>, Error> {
        let filter = ArchiveFilter {
            with: Some((room.to_owned(), None)),
            ..ArchiveFilter::default()
        };
        let page = self
            .storage
            .archive_query_available(account, &filter, &NEWEST_ROWS)
            .await?;
        Ok(page.rows.into_iter().rev().find_map(|row| {
            let stanza = Stanza::parse_stored(row.bytes).ok()?;
            // An occupant can write anything into a private message.
            if stanza.from()?.as_str() != room {
                return None;
            }
            let x = stanza.child("x", ns::MUC_USER)?;
            let invite = x.child("invite", ns::MUC_USER)?;
            Jid::parse(invite.attr("from")?).ok()
        }))
    }
}

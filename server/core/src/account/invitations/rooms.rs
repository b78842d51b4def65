//! The room that an invitation can include. The group chat service decides who may invite into which room.

use eider_storage::AccountId;
use eider_xmpp::jid::BareJid;

use super::{Error, Invitation, Invitations};
use crate::account::changes::{self, Account};
use crate::presence::InvitableRoom;

impl Invitations {
    /// The rooms that an account may include in an invitation.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn rooms(&self, inviter: &BareJid) -> Result<Vec<InvitableRoom>, Error> {
        match self.changes.presence.room_service() {
            Some(service) => Ok(service.invitable(inviter).await?),
            None => Ok(Vec::new()),
        }
    }

    /// The id of a room that an account may include in an invitation.
    ///
    /// # Errors
    /// A room that does not exist gets the same error as somebody else's, so that hidden rooms stay hidden.
    pub async fn check_room(&self, inviter: &BareJid, room: &str) -> Result<AccountId, Error> {
        let jid = BareJid::parse(room).map_err(|_| Error::NotAllowed)?;
        let rooms = self.rooms(inviter).await?;
        let found = rooms.iter().find(|room| room.jid == jid);
        found.map(|room| room.id).ok_or(Error::NotAllowed)
    }

    /// An invitation's room, if its inviter may still invite into it.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn room_of(&self, invitation: &Invitation) -> Result<Option<InvitableRoom>, Error> {
        let (Some(inviter), Some(id)) = (&invitation.inviter, invitation.terms.room) else {
            return Ok(None);
        };
        let rooms = self.rooms(inviter).await?;
        Ok(rooms.into_iter().find(|room| room.id == id))
    }

    /// The room that the web client opens for an account that has used an invitation: the invitation's, or its first group's.
    ///
    /// # Errors
    /// If the account is gone, or the database fails.
    pub async fn first_room(
        &self,
        invitation: &Invitation,
        account: &BareJid,
    ) -> Result<Option<String>, Error> {
        if let Some(room) = self.room_of(invitation).await? {
            let name = room.jid.localpart().unwrap_or_default();
            let entry = self
                .storage
                .room_affiliation_of(room.jid.domain(), name, account.as_str())
                .await?;
            if entry.map_or(!room.is_members_only, |entry| {
                entry.affiliation != "outcast"
            }) {
                return Ok(Some(room.jid.as_str().to_owned()));
            }
        }

        let id = changes::id(&*self.storage, &Account::of(account)).await?;
        Ok(self.changes.first_room(id).await?)
    }
}

//! The request with which a client or a backend mutes, pins, archives, reads or deletes a conversation. Reading is also published
//! as a displayed marker (XEP-0490), and a room's pin and notifications in its bookmark (XEP-0469, XEP-0492), so that standard
//! clients see these changes.

use std::collections::HashSet;

use eider_core::account::cache::CachedAccount;
use eider_core::conversations::{Change, Conversation, Target};
use eider_core::messages::deletion::{delete_chat, rows_with};
use eider_core::messages::versions::Version;
use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, Error, PageRequest, Position,
};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::push::Notify;
use eider_xmpp::payload::visible::{Visible, visible};

use super::{Inbox, bad_request, groups, unknown_anchor};
use crate::{Answer, Request, storage_error};

/// The end of the private messages with an occupant, in which the latest one is searched.
const NEWEST: PageRequest = PageRequest {
    direction: Direction::Backward,
    anchor: None,
    limit: 100,
    bytes_max: 1 << 20,
    count_max: 0,
};

impl Inbox {
    pub(super) async fn change(&self, request: Request) -> Answer {
        let account = self.account(&request).await?;
        if !request.set {
            return Err(bad_request("the request must have the type set"));
        }
        let not_bare = || bad_request("jid must be the bare JID of a contact or a room");
        let jid = request.payload.attr("jid").map(Jid::parse);
        let jid = jid.and_then(Result::ok).ok_or_else(not_bare)?;
        let change = Change::parse(&request.payload).map_err(bad_request)?;
        if change == Change::default() {
            return Err(bad_request("the request changes nothing"));
        }
        let Some(chat) = jid.to_bare() else {
            let is_account = request.config.host(jid.domain()).is_some();
            if is_account || !change.deletes {
                return Err(not_bare());
            }
            return self.delete_private(&request, &account, &jid).await;
        };

        let (mut last_id, mut deleted_up_to) = (None, None);
        // Deleting, archiving, and marking as read or unread apply to the messages so far, and not to later ones. The state
        // therefore records the stanza-id of `found.last`, the end of the archive that holds this conversation.
        if change.needs_messages()
            && let Some(found) = self.find(&request, &account, &chat).await?
        {
            if change.deletes && found.has_message() {
                self.refuse_if_newer(&request, found.owner, found.latest)
                    .await?;
            }
            if change.read == Some(true) && found.has_message() {
                self.publish_read(&account, &found).await?;
            }
            last_id = Some(self.conversations.ids.encode(found.owner, found.last.0));
            // A room's messages belong to the room, so they are only hidden.
            deleted_up_to = (change.deletes && found.owner == account.id).then_some(found.last);
        }
        let mut target = Target {
            last_id: last_id.as_deref(),
            is_bookmarked: false,
        };
        // Deleting a conversation also unpins it. If the conversation has a bookmark, `set_extensions` stores these settings
        // there and returns true, so that the conversation's state does not keep a second copy.
        let is_pinned = change.pinned.or(change.deletes.then_some(false));
        let notify = match change.mentions_only {
            Some(true) => Some(Notify::OnMention),
            Some(false) => Some(Notify::Always),
            None => None,
        };
        if is_pinned.is_some() || notify.is_some() {
            target.is_bookmarked = self
                .bookmarks
                .set_extensions(account.bare(), account.id, chat.as_str(), is_pinned, notify)
                .await?;
        }
        self.store(&request, &jid, change, target).await?;
        if let Some(up_to) = deleted_up_to {
            self.remove_messages(&request, &account, &jid, up_to).await;
        }
        Ok(None)
    }

    /// Deletes the private messages with an occupant of a room. They make no entry in the list, so they have no other state.
    async fn delete_private(
        &self,
        request: &Request,
        account: &CachedAccount,
        occupant: &Jid,
    ) -> Answer {
        let turn = self
            .archives
            .turn(&request.config, account.id, request.to.as_str());
        let turn = turn.await?;
        let filter = ArchiveFilter {
            with: Some(rows_with(occupant.as_str())),
            ..ArchiveFilter::default()
        };
        let storage = &*self.conversations.storage;
        let page = storage.archive_query(account.id, &filter, &NEWEST).await;
        let page = page.map_err(|error| storage_error(&error))?;
        drop(turn);
        if page.is_cut_short && page.rows.is_empty() {
            return Err(unknown_anchor(true));
        }

        let is_message = |row: &&ArchivedRow| {
            let stanza = Version::parse(row).map(|version| version.stanza);
            stanza.is_some_and(|stanza| visible(&stanza) == Some(Visible::Message))
        };
        if let Some(latest) = page.rows.iter().rfind(is_message) {
            self.refuse_if_newer(request, account.id, latest.pos)
                .await?;
        }

        let last = page.rows.last().map(|row| row.pos);
        let last_id = last.map(|last| self.conversations.ids.encode(account.id, last.0));
        let target = Target {
            last_id: last_id.as_deref(),
            is_bookmarked: false,
        };
        let change = Change {
            deletes: true,
            ..Change::default()
        };
        self.store(request, occupant, change, target).await?;
        if let Some(last) = last {
            self.remove_messages(request, account, occupant, last).await;
        }
        Ok(None)
    }

    /// The push service stores the new state, because it must then update the badges and notifications on the devices.
    async fn store(
        &self,
        request: &Request,
        chat: &Jid,
        change: Change,
        target: Target<'_>,
    ) -> Result<(), StanzaError> {
        let changed = self.push.change_state(&request.from, chat, change, target);
        changed.await.map_err(|error| match error {
            Error::Full(_) => StanzaError::over("private_bytes"),
            error => storage_error(&error),
        })
    }

    /// Refuses to delete a conversation whose latest message follows the request's `seen`, a stanza-id in the archive of `owner`.
    /// An unknown or empty id covers no message.
    async fn refuse_if_newer(
        &self,
        request: &Request,
        owner: AccountId,
        latest: Position,
    ) -> Result<(), StanzaError> {
        let Some(seen) = request.payload.attr("seen") else {
            return Ok(());
        };
        let storage = &*self.conversations.storage;
        let ids = [seen.to_owned()];
        let positions = self.conversations.ids.find(storage, owner, &ids).await;
        let positions = positions.map_err(|error| storage_error(&error))?;
        if positions.get(seen).is_none_or(|seen| *seen < latest) {
            let conflict = StanzaError::new(StanzaCondition::Conflict);
            return Err(conflict.text("a newer message has arrived, so nothing was deleted"));
        }
        Ok(())
    }

    /// Removes the messages of a deleted chat. Its stored mark already hides them, and lets maintenance finish after a failure.
    async fn remove_messages(
        &self,
        request: &Request,
        account: &CachedAccount,
        chat: &Jid,
        up_to: Position,
    ) {
        let (storage, config) = (&*self.conversations.storage, &request.config);
        let removed = delete_chat(
            storage,
            config,
            request.host(),
            account.id,
            chat.as_str(),
            up_to,
        );
        if let Err(error) = removed.await {
            tracing::warn!(%error, account = %account.bare(), "cannot remove the messages of a deleted chat; will retry");
        }
    }

    /// Finds a conversation in the account's list, even if the user has deleted it. Computing its entry reads archives, so it
    /// counts towards the account's limit on concurrent archive queries. A room without an archive is not found, because no
    /// message would end its marks. The result is `None` for a deleted chat that has no messages left.
    async fn find(
        &self,
        request: &Request,
        account: &CachedAccount,
        chat: &BareJid,
    ) -> Result<Option<Conversation>, StanzaError> {
        let turn = self
            .archives
            .turn(&request.config, account.id, request.to.as_str());
        let _turn = turn.await?;
        let addresses = HashSet::from([chat.as_str().to_owned()]);
        let has_all_groups = groups::is_requested(&request.payload);
        let listing =
            self.conversations
                .select(&request.config, account, &addresses, has_all_groups);
        let listed = listing.await.map_err(|error| storage_error(&error))?;
        let found = listed
            .items
            .into_iter()
            .find(|one| one.with == chat.as_str())
            .filter(|one| one.group.as_ref().is_none_or(|group| group.has_archive));
        let marks = account.states().deletion_marks(Some(chat.as_str()));
        let is_emptied = !marks.is_empty() && !listed.is_incomplete;
        if found.is_some() || is_emptied {
            return Ok(found);
        }
        let text = format!("the conversation list has no entry for {chat}");
        // The error is `item-not-found`, unless the list is incomplete. Then it is a temporary error, because the entry may
        // exist.
        Err(unknown_anchor(listed.is_incomplete).text(text))
    }

    /// Publishes the displayed marker. It names `chat.latest`, the conversation's own latest message, whereas `chat.last` may
    /// belong to another conversation in the same archive.
    async fn publish_read(
        &self,
        account: &CachedAccount,
        chat: &Conversation,
    ) -> Result<(), StanzaError> {
        // A chat's messages are in the account's own archive, and a room's messages in the room's.
        let archive = if chat.owner == account.id {
            account.bare().as_str()
        } else {
            chat.with.as_str()
        };
        let id = self.conversations.ids.encode(chat.owner, chat.latest.0);
        let stanza_id = Element::new("stanza-id", ns::STANZA_ID)
            .with_attr("by", archive)
            .with_attr("id", id);
        self.bookmarks
            .set_displayed(account.bare(), &chat.with, stanza_id)
            .await
    }
}

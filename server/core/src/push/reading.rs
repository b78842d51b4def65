//! Learns what a user reads and changes in her conversations, so that her devices' notifications and badges follow.

use std::sync::Arc;

use eider_base::{retry, tasks};
use eider_storage::Error;
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::calls::answered_call;
use eider_xmpp::stanza::Stanza;

use super::Push;
use super::queue::DeviceKey;
use super::select::Wake;
use super::summary::{Silent, Summary};
use crate::account::cache::CachedAccount;
use crate::conversations::{Change, NO_STATES, Target, is_reply};
use crate::sessions::SessionHandle;

impl Push {
    /// Examines a message that a session sends, for read markers (XEP-0333), declined invitations, answered calls and replies.
    pub fn note_sent(self: &Arc<Self>, session: &Arc<SessionHandle>, to: &Jid, message: &Stanza) {
        if session.account.is_none() {
            return;
        }
        if let Some((id, answer)) = answered_call(message) {
            return self.note_answer(&session.full, to, id, answer);
        }
        for child in message.children() {
            if child.is("displayed", ns::MARKERS) || child.is("acknowledged", ns::MARKERS) {
                return self.note_marker(&session.full, to);
            }
            if child.is("x", ns::MUC_USER) && child.element().has("decline", ns::MUC_USER) {
                return self.note_declined(session, to.bare_str());
            }
        }
        // A user who writes in a chat has read it. `is_reply` is true for any message that counts in the conversation list,
        // unless it is marked as automatic. No device needs an update if the tally shows that nothing in the chat was unread.
        if let Some(account) = self.cached_with_push(session.bare.as_str())
            && is_reply(message)
        {
            let tally = self.tally(&account);
            if !tally.is_some_and(|tally| tally.lock().is_read(&account, to.bare_str())) {
                self.note_read(&session.full, &to.bare().to_jid());
            }
        }
    }

    /// Handles a read marker: clears the chat's notifications, and removes its unread mark in the background.
    fn note_marker(self: &Arc<Self>, client: &Jid, chat: &Jid) {
        self.note_read(client, chat);
        let account = self.accounts.cached(client.bare_str()).flatten();
        // An account that is not cached may have a mark, so the task loads it and checks.
        if account.is_none_or(|one| one.states().has_unread_mark(chat.bare_str())) {
            self.remove_unread_mark_later(client.clone(), chat.clone());
        }
    }

    /// If too many background writes are running, the mark stays.
    fn remove_unread_mark_later(self: &Arc<Self>, client: Jid, chat: Jid) {
        let Ok(permit) = self.record_permits.clone().try_acquire_owned() else {
            return;
        };

        let this = self.clone();
        tasks::spawn(async move {
            let _permit = permit;
            let attempt = || this.remove_unread_mark(&client, &chat);
            if let Err(error) = retry::while_transient(attempt).await {
                tracing::warn!(account = client.bare_str(), %error, "cannot mark a conversation as read");
            }
        });
    }

    /// Examines a client's successful request to its own PEP service, for a chat that it has read (XEP-0490).
    pub async fn note_published(self: &Arc<Self>, client: &Jid, pubsub: &Element) {
        let publish = pubsub.child("publish", ns::PUBSUB);
        let publish = publish.filter(|publish| publish.attr("node") == Some(ns::DISPLAYED));
        let id = publish.and_then(|publish| publish.child("item", ns::PUBSUB)?.attr("id"));
        if let Some(chat) = id.and_then(|id| Jid::parse(id).ok()) {
            self.note_read(client, &chat);
            if self.remove_unread_mark(client, &chat).await.is_err() {
                self.remove_unread_mark_later(client.clone(), chat);
            }
        }
    }

    async fn remove_unread_mark(self: &Arc<Self>, client: &Jid, chat: &Jid) -> Result<(), Error> {
        let account = self.accounts.load(&client.bare()).await?;
        if !account.is_some_and(|one| one.states().has_unread_mark(chat.bare_str())) {
            return Ok(());
        }

        let read = Change {
            read: Some(true),
            ..Change::default()
        };
        let chat = chat.bare().to_jid();
        self.change_state(client, &chat, read, Target::default())
            .await
    }

    /// Changes the state of a conversation at the request of `client`, and updates the account's devices. Call it at the
    /// account's home, from a task that runs to completion.
    ///
    /// # Errors
    /// Fails if a query fails, or the account's private XML is full.
    pub async fn change_state(
        self: &Arc<Self>,
        client: &Jid,
        chat: &Jid,
        change: Change,
        target: Target<'_>,
    ) -> Result<(), Error> {
        let account = client.bare();
        let changing = self.states.change(&account, chat.as_str(), change, target);
        changing.await?;
        self.note_changed_state(&account, &chat.bare()).await;
        if change.deletes || change.read == Some(true) {
            self.note_read(client, chat);
        }
        Ok(())
    }

    /// The list of an account's muted chats.
    ///
    /// # Errors
    /// Fails if the account cannot be read.
    pub async fn muted(&self, account: &BareJid) -> Result<Element, Error> {
        let known = self.accounts.load(account).await?;
        let states = known.as_deref().map_or(&NO_STATES, CachedAccount::states);
        Ok(states.muted_list(eider_base::clock::timestamp()))
    }

    /// Updates an account's notifications and badges after a change of a conversation's state.
    pub async fn note_changed_state(self: &Arc<Self>, account: &BareJid, chat: &BareJid) {
        if let Ok(Some(account)) = self.accounts.load(account).await {
            self.note_changed(&account, &chat.to_jid());
        }
    }

    /// Lets the other devices of a client's account remove their notifications for a chat that it has read.
    fn note_read(self: &Arc<Self>, client: &Jid, chat: &Jid) {
        let Some(account) = self.cached_with_push(client.bare_str()) else {
            return;
        };
        for device in account.push.iter().flat_map(|devices| &devices.all) {
            // `shown` tracks which chats each device shows a notification for. The reading device clears its own, so record that.
            if client.resource() == Some(device.resource.as_str()) {
                self.shown
                    .set_cleared(DeviceKey::new(account.id, device.id), chat, true);
                if let Some(session) = self.session(account.bare(), &device.resource) {
                    session.change_notified_rooms(|rooms| {
                        rooms.retain(|(_, room)| room != chat.bare_str());
                    });
                }
            }
        }
        // Select every device that accepts silent notifications. When the event is queued, those that show nothing for this
        // chat are skipped, which now includes the reading device.
        let summary = Summary::silent(Silent::Clear, chat.clone());
        if let Some(wake) = Wake::silent(&account, summary, |_| true) {
            self.wake(&wake, false);
        }
        self.note_changed(&account, chat);
    }

    /// Handles anything but a new message that may change what is unread in a chat.
    pub(super) fn note_changed(self: &Arc<Self>, account: &CachedAccount, chat: &Jid) {
        for device in account.push.iter().flat_map(|devices| &devices.all) {
            // Have a queued notification for this chat checked against the conversation list before it is sent.
            self.queue
                .lock()
                .mark_stale(DeviceKey::new(account.id, device.id), chat);
        }
        if let Some(wake) = self.badge_wake(account, chat) {
            self.wake(&wake, false);
        }
    }

    pub(super) fn cached_with_push(&self, account: &str) -> Option<Arc<CachedAccount>> {
        let known = self.accounts.cached(account).flatten();
        known.filter(|account| account.push.is_some())
    }
}

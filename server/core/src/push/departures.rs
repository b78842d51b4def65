//! Recognises that a user leaves a room on purpose, or returns. A user usually keeps the room affiliation after leaving, so that
//! does not show whether the room's messages are still wanted. `conversations/state.rs` remembers the result.
//!
//! A session joins a room by sending it directed presence, so `has_directed(room)` means that the session is in the room.

use std::sync::Arc;

use eider_base::tasks;
use eider_storage::{AccountId, Error};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::bookmarks::List;
use eider_xmpp::stanza::{PresenceType, Stanza};

use super::Push;
use crate::account::cache::MaybeAccount;
use crate::conversations::ROOMS_MAX;
use crate::sessions::SessionHandle;

impl Push {
    /// Examines a session's directed presence before it takes effect. Leaving counts only for the last device with push in the
    /// room, because desktop clients also leave their rooms when they quit.
    pub async fn note_directed(
        self: &Arc<Self>,
        known: &MaybeAccount,
        session: &SessionHandle,
        to: &Jid,
        presence: &Stanza,
    ) {
        let Some(account) = known else {
            return;
        };
        let devices = account.push.as_deref();
        let (room, kind) = (to.bare_str(), presence.presence_type());
        let rooms = [room.to_owned()];
        let is_phone_in_room = |client: &SessionHandle| {
            devices.is_some_and(|all| all.has(client)) && client.has_directed(room)
        };
        if kind == Ok(PresenceType::Unavailable) && !to.is_bare() && is_phone_in_room(session) {
            let all = self.sessions.of(session.bare.as_str());
            if all.iter().filter(|client| is_phone_in_room(client)).count() <= 1 {
                self.note_rooms(session, &rooms, &[]).await;
            }
        } else if kind == Ok(PresenceType::Available)
            && (account.states().awaits_join(room)
                || devices.is_some_and(|all| all.awaits_join(room)))
            && presence.has("x", ns::MUC)
        {
            // This is a join, and the room is recorded as left, or as muted until the next join.
            self.note_rooms(session, &[], &rooms).await;
        }
    }

    /// Records the rooms whose bookmark a client has removed, or has changed so that it no longer joins automatically.
    pub async fn note_bookmarks(
        self: &Arc<Self>,
        session: &SessionHandle,
        before: &List,
        after: &List,
    ) {
        let mut left = Vec::new();
        for (room, old) in before {
            if after
                .get(room)
                .is_none_or(|new| old.autojoin && !new.autojoin)
            {
                left.push(room.clone());
            }
        }
        self.note_rooms(session, &left, &[]).await;
    }

    /// Records in the background that the user has declined an invitation (XEP-0045 §7.8.2), unless another client has joined.
    pub(super) fn note_declined(self: &Arc<Self>, session: &Arc<SessionHandle>, room: &str) {
        let all = self.sessions.of(session.bare.as_str());
        if all.iter().any(|session| session.has_directed(room)) {
            return;
        }
        let Ok(permit) = self.record_permits.clone().try_acquire_owned() else {
            return;
        };
        let (this, session, rooms) = (self.clone(), session.clone(), [room.to_owned()]);
        tasks::spawn(async move {
            let _permit = permit;
            this.note_rooms(&session, &rooms, &[]).await;
        });
    }

    /// Handles the start or the end of an account's subscription to a room (MUC/Sub). A user who still has a membership in the
    /// room but no subscription counts as having left it, unless one of her sessions is in the room.
    pub async fn note_subscription(self: &Arc<Self>, account: &BareJid, room: &BareJid) {
        let sessions = self.sessions.of(account.as_str());
        if sessions.iter().any(|one| one.has_directed(room.as_str())) {
            return;
        }
        let recording = async {
            // List all of the account's rooms from the start, and not only the subscribed ones.
            let all = self
                .storage
                .room_memberships(account.as_str(), false, "", ROOMS_MAX);
            let membership = all.await?.into_iter().find(|one| one.jid == room.as_str());
            if membership
                .as_ref()
                .is_some_and(|membership| membership.entry.subscription.is_some())
            {
                return Ok(());
            }
            let left = Vec::from_iter(membership.map(|membership| membership.jid));
            self.states.note_rooms(account, &left, &[]).await?;
            self.note_changed_state(account, room).await;
            Ok::<(), Error>(())
        };
        if let Err(error) = Box::pin(recording).await {
            tracing::warn!(%account, %error, "cannot record that a subscriber has left a room");
        }
    }

    /// Records the rooms that the user has left and joined. A failure must not keep the user from doing so, and is only logged.
    pub(super) async fn note_rooms(
        self: &Arc<Self>,
        session: &SessionHandle,
        left: &[String],
        joined: &[String],
    ) {
        let Some(id) = session.account else {
            return;
        };
        if left.is_empty() && joined.is_empty() {
            return;
        }
        // Boxed, so that the future of every presence stays small.
        if let Err(error) = Box::pin(self.update_left(session, id, left, joined)).await {
            tracing::warn!(account = %session.bare, %error, "cannot record which rooms cause push notifications");
        }
    }

    /// Stores the change, and updates the badges. A join can also unmute a room that an app has *omitted*: left out of the room
    /// list in its push registration. `returned` has the joined rooms that the user had left before.
    async fn update_left(
        self: &Arc<Self>,
        session: &SessionHandle,
        id: AccountId,
        left: &[String],
        joined: &[String],
    ) -> Result<(), Error> {
        let returned = self.states.note_rooms(&session.bare, left, joined).await?;
        if !joined.is_empty() {
            let _guard = self.list_lock(id).lock().await;
            self.forget_omitted(session, id, joined, &returned).await?;
        }
        for room in left.iter().chain(&returned) {
            if let Ok(room) = BareJid::parse(room) {
                self.note_changed_state(&session.bare, &room).await;
            }
        }
        Ok(())
    }
}

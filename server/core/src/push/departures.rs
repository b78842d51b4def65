//! Recognises that a user leaves a room on purpose, or returns. A user usually keeps the room affiliation after leaving, so that
//! does not show whether the room's messages are still wanted.
//!
//! Each account therefore has a list of left rooms, which `states` (`conversations/state.rs`) stores, and which push
//! notifications, the unread badge and the conversation list consult. A room is added when the user leaves it, removes its
//! bookmark, declines an invitation or ends a subscription. It is removed when the user joins again.
//!
//! If a device has omitted a room while it was not in it, the next join unmutes the room. Otherwise only a join after leaving
//! does, because apps also rejoin their muted rooms at each login.
//!
//! A session joins a room by sending it directed presence, so `has_directed(room)` means that the session is in the room.

use std::sync::Arc;
use std::time::Duration;

use eider_base::{retry, tasks};
use eider_storage::{AccountId, Error};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::bookmarks::List;
use eider_xmpp::stanza::{PresenceType, Stanza};
use tokio::time::sleep;

use super::Push;
use crate::account::cache::MaybeAccount;
use crate::sessions::SessionHandle;

/// Lets the presence with which a user leaves take effect before a failed write is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);

fn warn_unrecorded(account: &BareJid, error: &Error) {
    tracing::warn!(%account, %error, "cannot record which rooms cause push notifications");
}

impl Push {
    /// Examines a session's directed presence before it takes effect. `known` is the session's cached account. Leaving counts
    /// only for the last device in the room, because desktop clients, which have no push, also leave their rooms when they quit.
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
            // The presence has not taken effect yet, so the count includes this session.
            if all.iter().filter(|client| is_phone_in_room(client)).count() <= 1 {
                self.note_rooms(session, &rooms, &[]).await;
            }
        } else if kind == Ok(PresenceType::Available)
            && (account.states().awaits_join(room)
                || devices.is_some_and(|all| all.awaits_join(room)))
            && presence.has("x", ns::MUC)
        {
            // This is a join, and the room is in the list of left rooms, or a device has muted it until the next join. Other
            // joins change nothing, and so cause no database access.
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
        if self.is_in_room(&session.bare, room) {
            return;
        }
        // The permits limit the number of background writes. If none is free, the declined invitation is not recorded.
        let Ok(permit) = self.record_permits.clone().try_acquire_owned() else {
            return;
        };
        let (this, session, rooms) = (self.clone(), session.clone(), [room.to_owned()]);
        tasks::spawn(async move {
            let _permit = permit;
            this.note_rooms(&session, &rooms, &[]).await;
        });
    }

    /// Handles the start or the end of an account's subscription to a room (MUC/Sub). A user who is still an owner, admin or
    /// member of the room but has no subscription counts as having left it, unless one of her sessions is in the room.
    pub async fn note_subscription(self: &Arc<Self>, account: &BareJid, room: &BareJid) {
        let attempt = || Box::pin(self.update_subscriber(account, room));
        let mut recorded = attempt().await;
        if recorded.is_err()
            && let Ok(_permit) = self.record_permits.try_acquire()
        {
            recorded = retry::while_transient(attempt).await;
        }

        if let Err(error) = recorded {
            tracing::warn!(%account, %error, "cannot record that a subscriber has left a room");
        }
    }

    async fn update_subscriber(
        self: &Arc<Self>,
        account: &BareJid,
        room: &BareJid,
    ) -> Result<(), Error> {
        if self.is_in_room(account, room.as_str()) {
            return Ok(());
        }

        let name = room.localpart().unwrap_or_default();
        let row = self
            .storage
            .room_affiliation_of(room.domain(), name, account.as_str());
        let membership = row.await?.filter(|row| row.takes_part());
        if membership
            .as_ref()
            .is_some_and(|membership| membership.subscription.is_some())
        {
            return Ok(());
        }

        // Without any membership, nothing is recorded, but the notifications and badges are still updated.
        let left = Vec::from_iter(membership.map(|_| room.as_str().to_owned()));
        self.states.note_rooms(account, &left, &[]).await?;
        self.note_changed_state(account, room).await;
        Ok(())
    }

    fn is_in_room(&self, account: &BareJid, room: &str) -> bool {
        let sessions = self.sessions.of(account.as_str());
        sessions.iter().any(|session| session.has_directed(room))
    }

    /// Records the rooms that the user has left and joined. A failure must not keep the user from doing so.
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
        let Err(error) = Box::pin(self.update_left(&session.bare, id, left, joined)).await else {
            return;
        };
        let Ok(permit) = self.record_permits.clone().try_acquire_owned() else {
            return warn_unrecorded(&session.bare, &error);
        };

        let this = self.clone();
        let account = session.bare.clone();
        let left = left.to_vec();
        let joined = joined.to_vec();
        tasks::spawn(async move {
            let _permit = permit;
            sleep(RETRY_DELAY).await;

            // A late write must not silence a room to which the user has returned.
            let attempt = || async {
                let mut left = left.clone();
                left.retain(|room| !this.is_in_room(&account, room));
                this.update_left(&account, id, &left, &joined).await
            };
            if let Err(error) = retry::while_transient(attempt).await {
                warn_unrecorded(&account, &error);
            }
        });
    }

    /// Updates the list of left rooms, unmutes the omitted rooms that were joined, and refreshes the notifications and badges.
    async fn update_left(
        self: &Arc<Self>,
        account: &BareJid,
        id: AccountId,
        left: &[String],
        joined: &[String],
    ) -> Result<(), Error> {
        // `returned` has the joined rooms that were in the list of left rooms.
        let returned = self.states.note_rooms(account, left, joined).await?;
        if !joined.is_empty() {
            // `forget_omitted` reads and rewrites the account's push registrations, so it needs the lock on their room lists.
            let _guard = self.list_lock(id).lock().await;
            self.forget_omitted(account, id, joined, &returned).await?;
        }
        for room in left.iter().chain(&returned) {
            if let Ok(room) = BareJid::parse(room) {
                self.note_changed_state(account, &room).await;
            }
        }
        Ok(())
    }
}

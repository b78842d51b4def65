//! Determines which members of a room missed a message because they had no client in it. A feature that sends them stanzas
//! about it implements [`AbsenceNotifier`].

use std::collections::BTreeSet;

use eider_storage::{Position, Timestamp};
use eider_xmpp::jid::BareJid;
use eider_xmpp::stanza::Stanza;

use crate::room::{Effect, Effects, Notification, Room};
use crate::task::{RoomState, Task};

/// Is called for each message that belongs in a room's archive or history.
pub trait AbsenceNotifier: Send + Sync {
    /// Returns the notifications to send, in order. The message counts as handled once they are stored. This runs in the room's
    /// task, so it must not block.
    fn notifications_for(&self, missed: &Missed<'_>) -> Vec<Notification>;
}

/// A message that absent members have missed. They are looked up on demand, because a room can have thousands.
pub struct Missed<'a> {
    pub(crate) room: &'a Room,
    /// The message as the occupants received it.
    pub message: &'a Stanza,
    pub at: Timestamp,
}

impl<'a> Missed<'a> {
    pub fn room(&self) -> &'a BareJid {
        &self.room.jid
    }

    /// The absent members, local or remote, that the message mentions. Those who subscribe to the room's messages (MUC/Sub) are
    /// left out, because they get the message itself.
    pub fn mentioned(&self) -> BTreeSet<&'a str> {
        let mut mentioned = self.room.mentioned(self.message);
        mentioned.retain(|account| !self.room.gets_messages(account));
        self.remove_present(&mut mentioned);
        mentioned
    }

    fn remove_present(&self, accounts: &mut BTreeSet<&str>) {
        for (_, occupant) in self.room.occupants.iter() {
            if accounts.is_empty() {
                return;
            }
            accounts.remove(occupant.account.as_str());
        }
    }
}

impl Task {
    /// Tells absent members about a message that the room has sent to its occupants. `position` is its place in the room's
    /// archive, if it was archived.
    ///
    /// Returns the stanzas of all `AbsenceNotifier`s as effects for the room's task to carry out, except those for users who may
    /// not be notified. For a message that was not archived, this also starts the push notifications.
    pub(crate) async fn notify_absent(
        &mut self,
        message: &Stanza,
        position: Option<Position>,
        at: Timestamp,
    ) -> Effects {
        // The push notifications for an archived message are started by its commit instead.
        if position.is_none() {
            let wakes = self.wakes(message, None).await;
            if let Some(push) = self.shared.post.delivery.push() {
                // A *wake* is a push notification for one account. `false` says that no commit has recorded it as pending, so the
                // push code has to store that itself.
                wakes.iter().for_each(|wake| push.wake(wake, false));
            }
        }
        let RoomState::Room(room) = &self.state else {
            return Effects::default();
        };
        let missed = Missed { room, message, at };
        let notifiers = self.shared.absence_notifiers.iter();
        let notifications: Vec<Notification> = notifiers
            .flat_map(|notifier| notifier.notifications_for(&missed))
            .collect();
        let mut out = Effects::default();
        for mut notification in notifications {
            notification.author = message.from().cloned();
            let config = self.shared.config.borrow().clone();
            match room
                .may_notify(&self.shared.cache, &config, &notification.to.bare())
                .await
            {
                Ok(true) => out.0.push(Effect::Post(Box::new(notification))),
                Ok(false) => {}
                Err(error) => {
                    tracing::warn!(room = %self.jid, %error, "cannot notify absent members of a message");
                    break;
                }
            }
        }
        out
    }
}

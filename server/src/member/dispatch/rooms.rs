//! The handlers of messages from other cluster members about rooms and their subscribers. `handlers.rs` explains the parameters.

use std::sync::Arc;

use eider_core::peers::{Handle, Receipt, Source, messages};
use eider_core::sessions::mailbox::Gap;

use super::Dispatcher;
use super::handlers::spawn_handler;

impl Handle<Dispatcher> for messages::SubscriptionChanged {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let rooms = home.parts.router.rooms().clone();
        spawn_handler(receipt, async move {
            rooms.subscription_changed_locally(self).await;
            Some(())
        });
    }
}

/// The session `key` of a room's subscriber (MUC/Sub) wants no more events of the room.
impl Handle<Dispatcher> for messages::Unfollow {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let rooms = home.parts.router.rooms();
        rooms.unfollow_locally(&self.room, self.key).await;
        receipt.done();
    }
}

/// The local session `key` of a subscriber has missed messages that their room no longer has.
impl Handle<Dispatcher> for messages::ReplayFailed {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        if let Some(session) = home
            .parts
            .sessions
            .remote_sessions
            .described_session(self.key)
        {
            session.mailbox.add_gap(Gap::Messages);
        }
        receipt.done();
    }
}

/// A session asks a room to continue after its archive's `position`, for example because one of them has a new home.
impl Handle<Dispatcher> for messages::Back {
    async fn handle(self, home: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        let remote = home.parts.sessions.guest(source.run, self.who);
        let rooms = home.parts.router.rooms();
        rooms
            .report_rejoin(remote, self.address, self.position)
            .await;
        receipt.done();
    }
}

/// A session has become inactive, or wants all traffic of a room again.
impl Handle<Dispatcher> for messages::Awake {
    async fn handle(self, home: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        let remote = home.parts.sessions.guest(source.run, self.who);
        let rooms = home.parts.router.rooms();
        rooms.awake_locally(&remote, &self.room).await;
        receipt.done();
    }
}

/// An administrator changes or destroys a room.
impl Handle<Dispatcher> for messages::RoomOrder {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let router = home.parts.router.clone();
        spawn_handler(receipt, async move {
            router
                .rooms()
                .run_order(&self.room, self.order.into())
                .await;
            Some(())
        });
    }
}

impl Handle<Dispatcher> for messages::OccupantCounts {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(home.parts.router.rooms().occupant_counts(&self.service));
    }
}

impl Handle<Dispatcher> for messages::RetractPage {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let rooms = home.parts.router.rooms().clone();
        spawn_handler(receipt, async move { rooms.retract_page(self).await });
    }
}

impl Handle<Dispatcher> for messages::Seated {
    async fn handle(self, home: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        home.seated(source.run, self.key, self.address, self.position);
        receipt.done();
    }
}

/// A room's stanza did not reach an occupant on a remote server or a component.
impl Handle<Dispatcher> for messages::Missed {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let rooms = home.parts.router.rooms();
        rooms.has_missed(&self.room, self.visitor).await;
        receipt.done();
    }
}

//! The handlers of messages from other cluster members about rooms and their subscribers (MUC/Sub).
//!
//! `home` gives access to this member's services, and `source.run` is the process that sent the message. `receipt` sends the
//! reply: `done` an empty one, and `answer` a value. A receipt that is dropped reports a failure.
//!
//! Most handlers only queue work for a room or update a session. Those that wait for a result use `spawn_handler`, so that they
//! delay neither later messages nor the move of a slot. It replies with the result of the work, or reports a failure if that is
//! `None`.
//!
//! A session on the sending member is described by `who`, from which `remote_session` gets its local stand-in. A `key` is the
//! number that identifies a session.

use std::sync::Arc;

use eider_core::conversations;
use eider_core::peers::{Handle, Receipt, Source, messages};
use eider_core::sessions::mailbox::Gap;
use eider_core::sessions::step::Step;

use super::Dispatcher;
use super::handlers::spawn_handler;

/// An account's subscription to a room has changed, so its sessions on this member must start or stop following the room.
impl Handle<Dispatcher> for messages::SubscriptionChanged {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let rooms = home.parts.router.rooms().clone();
        spawn_handler(receipt, async move {
            rooms.subscription_changed_locally(self).await;
            Some(())
        });
    }
}

/// An account's sessions on this member are told to read a room's entry in their conversation list again.
impl Handle<Dispatcher> for messages::EntryChanged {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        conversations::report_room_locally(&home.parts.sessions, &self.room, &self.account);
        receipt.done();
    }
}

/// A large room has the read marker of an account on this member.
impl Handle<Dispatcher> for messages::MarkRead {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let rooms = home.parts.router.rooms().clone();
        spawn_handler(receipt, async move {
            Some(rooms.mark_read_locally(&self).await)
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

/// The local session `key` of a subscriber has missed messages that their room no longer has. The loss is recorded as a gap, so
/// that the session does not continue as if it had received everything. A session that has ended needs no record.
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
        let remote = home.parts.sessions.remote_session(source.run, self.who);
        let rooms = home.parts.router.rooms();
        rooms
            .report_rejoin(remote, self.address, self.position, None)
            .await;
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::BackAtStep {
    async fn handle(self, home: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        let remote = home.parts.sessions.remote_session(source.run, self.who);
        let rooms = home.parts.router.rooms();
        rooms
            .report_rejoin(remote, self.address, self.position, Some(Step(self.step)))
            .await;
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::Relayed {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(home.parts.router.rooms().deliver_request(self.stanza));
    }
}

/// A session has become inactive, or wants all traffic of a room again (XEP-0352). `who` carries its new state to the stand-in.
/// If it is active again, the room sends the presence that it has held back.
impl Handle<Dispatcher> for messages::Awake {
    async fn handle(self, home: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        let remote = home.parts.sessions.remote_session(source.run, self.who);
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

/// A room search asks for a service's occupied public rooms on this member, with their numbers of occupants.
impl Handle<Dispatcher> for messages::OccupantCounts {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        receipt.answer(home.parts.router.rooms().occupant_counts(&self.service));
    }
}

/// An administrator retracts the next page of one sender's messages in a room. The reply is their number, and the archive
/// position after which to continue.
impl Handle<Dispatcher> for messages::RetractPage {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let rooms = home.parts.router.rooms().clone();
        spawn_handler(receipt, async move { rooms.retract_page(self, None).await });
    }
}

impl Handle<Dispatcher> for messages::RetractPageUntil {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt<Self::Reply>) {
        let rooms = home.parts.router.rooms().clone();
        spawn_handler(receipt, async move { rooms.retract_page_until(self).await });
    }
}

/// A room has admitted the local session `key` as the occupant `address`, when its archive ended at `position`. The session
/// records that, so that it can tell the room where to continue if one of them gets a new home.
impl Handle<Dispatcher> for messages::Seated {
    async fn handle(self, home: Arc<Dispatcher>, source: Source, receipt: Receipt) {
        home.seated(source.run, self.key, self.address, self.position);
        receipt.done();
    }
}

/// A room's stanza did not reach `visitor`, an occupant on a remote server or a component. The room removes that occupant.
impl Handle<Dispatcher> for messages::Missed {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let rooms = home.parts.router.rooms();
        rooms.has_missed(&self.room, self.visitor).await;
        receipt.done();
    }
}

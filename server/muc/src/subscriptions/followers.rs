//! Sends a room's events to its followers, each of which has sent the room its position in its archive. Other users do not see
//! them. All followers share the bytes of an event.
//!
//! A *node* is a kind of event that a subscriber can choose in MUC/Sub, such as messages or subject changes.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::fault::{self, Point};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::{Delivery, Refused};
use eider_core::sessions::outlet::Batch;
use eider_storage::Error;
use eider_xmpp::element::Element;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::muc::sub::{self, Node, Nodes};
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::{Fragment, Kind, MessageType, Stanza};
use foldhash::fast::RandomState;

use super::random_id;
use super::replay::Page;
use crate::delivery;
use crate::message::is_subject;
use crate::room::{Frame, Room};
use crate::service::Shared;
use crate::task::{RoomState, Task};

pub struct Follower {
    pub(super) handle: Arc<SessionHandle>,
    nodes: Nodes,
    sees_jids: bool,
    /// It has been sent all messages up to this archive position.
    pub(super) position: i64,
    /// Whether it has missed messages. It then gets them from the archive (`replay.rs`), and no live ones until it has caught up.
    pub(super) is_behind: bool,
}

/// A room's followers, by the keys of their sessions.
pub type Followers = HashMap<u64, Follower, RandomState>;

pub enum FollowerJob {
    /// The session with this key wants no more events.
    Leave(u64),
    /// A page of missed messages has been read for the session with this key.
    Replay(u64, Page),
}

/// An event for followers.
pub struct Publication {
    pub(crate) node: Node,
    /// The event for those who see real JIDs.
    pub(super) with_jid: Stanza,
    /// The event for all others; `None` if they get no event.
    pub(super) without_jid: Option<Stanza>,
    /// The archive position of the message, or 0 for an event that is not archived.
    pub(super) position: i64,
    /// The message as occupants get it, and its real sender. Block lists are checked against these instead of the event.
    pub(super) original: Option<(Stanza, Option<Jid>)>,
}

impl Publication {
    /// An event that is the same for everyone.
    pub(super) fn new(node: Node, event: Stanza) -> Publication {
        Publication {
            node,
            without_jid: Some(event.clone()),
            with_jid: event,
            position: 0,
            original: None,
        }
    }
}

/// Whether a session has ended or moved, or was lost with its cluster member.
pub(super) fn is_gone(session: &SessionHandle) -> bool {
    session.mailbox.lost_since().is_some() || session.ended().is_cancelled()
}

/// The node of a broadcast. Affiliations are published separately, because occupants learn most of them from presence.
fn node_of(frame: &Frame) -> Option<Node> {
    let stanza = &frame.forms.with_jid;
    if frame.position.is_some() {
        Some(Node::Messages)
    } else if stanza.kind() != Kind::Message || stanza.message_type() != MessageType::Groupchat {
        None
    } else if is_subject(stanza) {
        Some(Node::Subject)
    } else if stanza.has("x", ns::MUC_USER) {
        Some(Node::Config)
    } else {
        Some(Node::Messages)
    }
}

impl Room {
    /// Wraps a message in an event. The item's id is the stanza-id, if there is one.
    pub(super) fn event(&self, node: Node, message: &Stanza) -> Stanza {
        let id = stanza_id::id_by(message, self.jid.as_str());
        sub::wrap(&self.jid, node, &id.unwrap_or_else(random_id), message)
    }

    /// Adds the sender's account to a message, as the archive does. A follower gets no presence from which to learn it.
    fn with_sender(&self, message: &Stanza) -> Option<Stanza> {
        let account = self.real_sender(message)?.bare();
        // The nickname alone is no proof, because it can pass to somebody else.
        let id = self.occupant_id(&account);
        let is_sender = message
            .children()
            .any(|child| child.bytes == id.as_str().as_bytes());
        if !is_sender {
            return None;
        }

        let item = Element::new("item", ns::MUC_USER).with_attr("jid", account.as_str());
        let sender: Fragment = Element::new("x", ns::MUC_USER).with_child(item).into();
        Some(message.rewrite().append(&sender).build())
    }
}

impl Follower {
    /// Applies the account's current subscription and affiliation to this follower. Returns false if the account may no longer
    /// get events: it has no valid subscription, its host does not allow one, or it is on a ban list.
    fn update(&mut self, room: &Room, shared: &Shared) -> bool {
        let account = &self.handle.bare;
        let Some(subscription) = room.active_subscription(account) else {
            return false;
        };
        self.nodes = Nodes(subscription.nodes);
        self.sees_jids =
            room.config.shows_jids || room.affiliations.of(account) >= Affiliation::Admin;
        let live = room.live_position().position;
        // Nothing is replayed from before the subscription, and nothing at all if the subscription does not include messages.
        let start = if subscription.has_messages() {
            subscription.after.0
        } else {
            live
        };
        // An imported subscription has no start, so the room's history may begin later for the account.
        let hidden = room.hidden_up_to(account, true).unwrap_or_default();
        let position = self.position.max(start).max(hidden.0).min(live);
        // A page that is being read for the old position will be discarded. Clearing `is_behind` makes the caller start a new
        // replay if one is needed.
        if position != self.position {
            (self.position, self.is_behind) = (position, false);
        }
        shared.may_subscribe(account) && shared.check_ban_lists(account, room.jid.domain()).is_ok()
    }
}

impl Shared {
    /// Whether block lists, barriers and contact policies let a follower get a message from this real sender.
    pub(super) async fn may_receive(
        &self,
        room: &Room,
        to: &SessionHandle,
        message: &Stanza,
        sender: Option<&Jid>,
    ) -> Result<bool, Error> {
        if let Some(sender) = sender
            && self.are_separated(sender, &to.full).await?
        {
            return Ok(false);
        }
        if room.access().owners_exclude(&self.cache, &to.bare).await? {
            return Ok(false);
        }
        delivery::is_shown(to, message, &self.cache).await
    }
}

impl Task {
    /// Sends a subscriber's session the messages after `position`, and all events from now on.
    pub(crate) fn add_follower(&mut self, session: &Arc<SessionHandle>, position: i64) {
        self.check_followers();
        let RoomState::Room(room) = &self.state else {
            return;
        };
        let mut follower = Follower {
            handle: session.clone(),
            nodes: Nodes(0),
            sees_jids: false,
            position,
            is_behind: false,
        };
        if follower.update(room, &self.shared) {
            self.followers.insert(session.key, follower);
            self.replay(session.key, Duration::ZERO);
        }
    }

    pub(crate) async fn handle_follower_job(&mut self, job: FollowerJob) {
        self.check_followers();
        match job {
            FollowerJob::Leave(key) => drop(self.followers.remove(&key)),
            FollowerJob::Replay(key, page) => self.send_page(key, page).await,
        }
    }

    /// Brings the followers up to date if the room has been changed or reloaded.
    pub(crate) fn check_followers(&mut self) {
        let RoomState::Room(room) = &mut self.state else {
            return;
        };
        if std::mem::replace(&mut room.followers_checked, true) {
            return;
        }
        self.followers
            .retain(|_, follower| follower.update(room, &self.shared));
        let live = self
            .followers
            .iter()
            .filter(|(_, follower)| !follower.is_behind);
        let keys: Vec<u64> = live.map(|(key, _)| *key).collect();
        for key in keys {
            self.replay(key, Duration::ZERO);
        }
    }

    /// Drops the followers whose session has moved, or was lost with its cluster member.
    pub(crate) fn prune_followers(&mut self) {
        self.check_followers();
        self.followers
            .retain(|_, follower| !is_gone(&follower.handle));
    }

    /// Sends followers what has just been broadcast to the occupants.
    pub(crate) async fn publish_frame(&mut self, frame: &Frame) {
        let (RoomState::Room(room), Some(node)) = (&self.state, node_of(frame)) else {
            return;
        };
        let message = &frame.forms.without_jid;
        let mut publication = Publication {
            position: frame.position.unwrap_or_default().0,
            original: Some((message.clone(), room.real_sender(message))),
            ..Publication::new(node, room.event(node, message))
        };
        if node == Node::Messages
            && let Some(named) = room.with_sender(message)
        {
            publication.with_jid = room.event(node, &named);
        }
        self.publish(&publication).await;
    }

    pub(crate) async fn publish(&mut self, publication: &Publication) {
        self.check_followers();
        let RoomState::Room(room) = &self.state else {
            return;
        };
        let refusals = send(&self.shared, room, &mut self.followers, publication).await;
        for (key, refused) in refusals {
            if refused == Refused::Closed {
                self.followers.remove(&key);
            } else if publication.position > 0 {
                self.replay(key, Duration::ZERO);
            }
        }
    }
}

/// Sends an event to all followers that want it, and returns those that did not get it. A mailbox that refuses an event which is
/// not archived records the gap itself.
async fn send(
    shared: &Shared,
    room: &Room,
    followers: &mut Followers,
    publication: &Publication,
) -> Vec<(u64, Refused)> {
    let (mut refusals, mut delivered, mut batch) = (Vec::new(), 0, Batch::default());
    let (node, position) = (publication.node, publication.position);
    for (key, follower) in followers {
        if follower.is_behind && position > 0 {
            continue;
        }
        let to = &*follower.handle;
        let event = if follower.sees_jids {
            Some(&publication.with_jid)
        } else {
            publication.without_jid.as_ref()
        };
        // A session that is also an occupant gets everything in that way, except the events about subscribers.
        let has_joined = node != Node::Subscribers && room.occupants.key_of(*key).is_some();
        let mut outcome = Ok(());
        if follower.nodes.has(node)
            && !has_joined
            && let Some(event) = event
        {
            let (message, sender) = match &publication.original {
                Some((message, sender)) => (message, sender.as_ref()),
                None => (event, None),
            };
            match shared.may_receive(room, to, message, sender).await {
                Ok(true) => {
                    outcome = batch.push(&to.mailbox, Delivery::room(event.clone(), position));
                    delivered += u64::from(outcome.is_ok());
                    fault::reached(Point::RoomHalfTold);
                }
                Ok(false) => {}
                // The database failed. As with a full mailbox, an archived message is replayed later.
                Err(_) => outcome = Err(Refused::Full),
            }
        }
        match outcome {
            Ok(()) => follower.position = follower.position.max(position),
            Err(refused) => refusals.push((*key, refused)),
        }
    }
    shared.metrics.room_deliveries.inc_by(delivered);
    refusals
}

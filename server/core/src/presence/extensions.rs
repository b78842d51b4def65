//! The traits through which extensions and rooms take part in presence.

use std::collections::BTreeSet;
use std::sync::Arc;

use eider_storage::{AccountId, PendingContact, RoomGone, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use crate::peers::payload::Order;
use crate::sessions::SessionHandle;

/// Observes presence, for example to send notifications that match a client's capabilities (XEP-0163 §4.3). It is called by the
/// session whose presence it is.
pub trait PresenceWatcher: Send + Sync {
    /// Called when a resource sends available presence. `initial` is true if it was unavailable before. Must not block.
    fn available(&self, session: &Arc<SessionHandle>, presence: &Stanza, initial: bool);
    /// Called when the resource becomes unavailable. Must not block.
    fn unavailable(&self, session: &Arc<SessionHandle>);
    /// Called when the resource's mailbox has room again after dropping notifications. Must not block.
    fn missed_events(&self, session: &Arc<SessionHandle>);
    /// Called when `contact` gains or loses its subscription to the presence of `account`. May wait for storage, but not for
    /// clients.
    fn subscription_changed<'a>(
        &'a self,
        account: &'a BareJid,
        contact: &'a BareJid,
        sees_presence: bool,
    ) -> BoxFuture<'a, ()>;
    /// Called when a shared group subscribes `contact` to the presence of `account`. Must not block.
    fn subscribed(&self, _account: &BareJid, _contact: &BareJid) {}
    /// An account's roster has changed; `query` is from the push. Called under the roster's lock, so it must not wait.
    fn roster_changed(&self, _account: &BareJid, _query: &Element) {}
    /// Called on the account's home when the sessions of a revoked client have ended. `client` is the id of its record. May wait
    /// for storage, but not for clients.
    fn client_revoked<'a>(&'a self, _account: &'a BareJid, _client: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }
}

/// Adds the avatar hash to a client's presence before others see it (XEP-0398 §4).
pub trait PresenceStamp: Send + Sync {
    /// Returns the presence with the account's avatar hash.
    fn stamp<'a>(&'a self, account: AccountId, presence: &'a Stanza) -> BoxFuture<'a, Stanza>;
}

/// What an administrator of the server does to a room.
#[derive(Debug, Clone)]
pub enum RoomOrder {
    /// Destroys the room.
    End(RoomGone),
    /// Changes its configuration or affiliations.
    Set(RoomChange),
    /// Makes an account a member, unless it has an affiliation, such as a ban.
    Admit(String),
    /// Makes accounts members, except those that have an affiliation of their own or whose domain is banned.
    Include(Vec<String>),
    /// Makes those of `joined` members who have no affiliation of their own, and removes those of `left` who are plain members.
    Regroup {
        joined: Vec<String>,
        left: Vec<String>,
    },
}

impl From<RoomOrder> for Order {
    fn from(order: RoomOrder) -> Order {
        match order {
            RoomOrder::Admit(account) => Order::Admit(account),
            RoomOrder::Include(accounts) => Order::Include(accounts),
            RoomOrder::Regroup { joined, left } => Order::Regroup { joined, left },
            RoomOrder::End(gone) => Order::End(gone.until.0, gone.address, gone.reason),
            RoomOrder::Set(change) if !change.invited.is_empty() => Order::Invite {
                fields: change.fields,
                affiliations: change.affiliations,
                subscriptions: change.subscriptions,
                mutes: change.mutes,
                data: change.data,
                invited: change.invited,
            },
            RoomOrder::Set(change) if change.data.is_some() => Order::Data {
                fields: change.fields,
                affiliations: change.affiliations,
                subscriptions: change.subscriptions,
                mutes: change.mutes,
                data: change.data.unwrap_or_default(),
            },
            RoomOrder::Set(change) => Order::Mute {
                fields: change.fields,
                affiliations: change.affiliations,
                subscriptions: change.subscriptions,
                mutes: change.mutes,
            },
        }
    }
}

impl From<Order> for RoomOrder {
    fn from(order: Order) -> RoomOrder {
        match order {
            Order::Admit(account) => RoomOrder::Admit(account),
            Order::Include(accounts) => RoomOrder::Include(accounts),
            Order::Regroup { joined, left } => RoomOrder::Regroup { joined, left },
            Order::End(until, address, reason) => RoomOrder::End(RoomGone {
                until: Timestamp(until),
                address,
                reason,
                owner: None,
            }),
            Order::Set(fields, affiliations) => RoomOrder::Set(RoomChange {
                fields,
                affiliations,
                ..RoomChange::default()
            }),
            Order::Subscribe {
                fields,
                affiliations,
                subscriptions,
            } => RoomOrder::Set(RoomChange {
                fields,
                affiliations,
                subscriptions,
                ..RoomChange::default()
            }),
            Order::Mute {
                fields,
                affiliations,
                subscriptions,
                mutes,
            } => RoomOrder::Set(RoomChange {
                fields,
                affiliations,
                subscriptions,
                mutes,
                ..RoomChange::default()
            }),
            Order::Data {
                fields,
                affiliations,
                subscriptions,
                mutes,
                data,
            } => RoomOrder::Set(RoomChange {
                fields,
                affiliations,
                subscriptions,
                mutes,
                data: Some(data),
                ..RoomChange::default()
            }),
            Order::Invite {
                fields,
                affiliations,
                subscriptions,
                mutes,
                data,
                invited,
            } => RoomOrder::Set(RoomChange {
                fields,
                affiliations,
                subscriptions,
                mutes,
                data,
                invited,
            }),
        }
    }
}

/// An administrator's changes to a room's configuration and affiliations.
#[derive(Debug, Clone, Default)]
pub struct RoomChange {
    /// Field names, without their common prefix, and values.
    pub fields: Vec<(String, String)>,
    /// JIDs and their affiliations, as XEP-0045 spells them.
    pub affiliations: Vec<(String, String)>,
    /// Accounts to subscribe to the room's messages (MUC/Sub) under a nickname, or to unsubscribe if there is none.
    pub subscriptions: Vec<(String, Option<String>)>,
    /// Accounts to mute (`true`) or unmute.
    pub mutes: Vec<(String, bool)>,
    /// The JSON that replaces the room's. An empty text removes it.
    pub data: Option<String>,
    /// The accounts in `affiliations` whose host the caller does not administer. To them, the caller is an ordinary user.
    pub invited: BTreeSet<String>,
}

/// A room that a user may include in an invitation link.
#[derive(Debug, Clone)]
pub struct InvitableRoom {
    pub id: AccountId,
    pub jid: BareJid,
    /// Its name, or its address if it has none.
    pub name: String,
    pub is_members_only: bool,
}

/// The interface through which presence handling calls the group chat service (XEP-0045).
pub trait RoomPresence: Send + Sync {
    /// Handles a session's presence to a room or one of its occupants. May wait for the room, but not for clients.
    fn presence<'a>(&'a self, from: &'a Arc<SessionHandle>, stanza: Stanza) -> BoxFuture<'a, ()>;
    /// A client is active again, and wants all traffic of a room, including what was held back.
    fn awake<'a>(&'a self, client: &'a Arc<SessionHandle>, room: &'a BareJid) -> BoxFuture<'a, ()>;
    /// Drops the affiliations of an account that is being removed.
    fn account_gone<'a>(&'a self, account: &'a BareJid) -> BoxFuture<'a, ()>;
    /// Makes the sessions of these accounts follow their stored subscriptions to a room.
    fn subscriptions_changed<'a>(
        &'a self,
        room: &'a BareJid,
        accounts: Vec<BareJid>,
    ) -> BoxFuture<'a, ()>;
    /// Destroys or changes a room for a server administrator, and waits until that is done.
    fn order<'a>(&'a self, room: &'a BareJid, order: RoomOrder) -> BoxFuture<'a, ()>;
    /// The rooms that an account may include in an invitation link.
    fn invitable<'a>(
        &'a self,
        inviter: &'a BareJid,
    ) -> BoxFuture<'a, Result<Vec<InvitableRoom>, eider_storage::Error>>;
    /// Invites the user of a link into its room, if the inviter still may. Returns `None` if the attempt should be repeated.
    fn invite_by_link<'a>(
        &'a self,
        room: AccountId,
        inviter: &'a BareJid,
        invitee: &'a BareJid,
    ) -> BoxFuture<'a, Option<()>>;
    /// Tells the inviter if a used link has lost its room. Returns `None` if the attempt should be repeated.
    fn explain_closed_link<'a>(&'a self, used: &'a PendingContact) -> BoxFuture<'a, Option<()>>;
}

impl super::Presence {
    /// The group chat service, if it is running.
    pub(crate) fn room_service(&self) -> Option<&Arc<dyn RoomPresence>> {
        self.rooms.get()
    }

    /// Lets the extensions remove what a revoked client has published.
    pub(crate) async fn client_revoked(&self, account: &BareJid, client: &str) {
        for watcher in self.watchers() {
            watcher.client_revoked(account, client).await;
        }
    }
}

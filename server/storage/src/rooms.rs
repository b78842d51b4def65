//! XEP-0045: rooms, their affiliations, and their occupants at the time the server stopped.

use async_trait::async_trait;
use bytes::Bytes;

use crate::sql::{Dialect, Row, Sql, Workload, statement};
use crate::{AccountId, Cause, Error, HookEvent, Position, Timestamp};

/// A placeholder for an archive position in a room's configuration, which the room replaces at its next message. The position is
/// unknown to a command or a restore, which can run while the server is stopped.
pub const UNTIL_NEXT_MESSAGE: i64 = i64::MAX;
/// How long the name of a destroyed room stays reserved.
pub const ROOM_HELD_MICROS: i64 = 30 * 24 * 3_600 * 1_000_000;

/// What a room's owners have set, and its subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomSettings {
    /// The configuration, in the group chat service's versioned JSON format.
    pub config: Bytes,
    /// The message that set the subject, or empty if there was none.
    pub subject: Bytes,
    /// Whether the room is listed in service discovery.
    pub public: bool,
    /// Whether the room is kept after its last occupant leaves.
    pub persistent: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomRecord {
    /// Rooms and accounts share one id space, because both own archives.
    pub id: AccountId,
    /// The localpart of its address.
    pub name: String,
    pub settings: RoomSettings,
    pub created_at: Timestamp,
}

/// A JID's lasting relation to a room.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RoomAffiliation {
    /// A bare JID, or a domain.
    pub jid: String,
    /// The affiliation's name in XEP-0045. `none` removes it.
    pub affiliation: String,
    /// The reserved nickname. A row with one is kept even with the affiliation `none`.
    pub nick: Option<String>,
    pub reason: Option<String>,
    /// The user's hats (XEP-0317) and mute, in the room's encoding. A row with either is kept even with the affiliation `none`.
    pub hats: String,
    /// The last position of the room's archive at the time when the JID became a member of the room or a subscriber. A room that
    /// hides its earlier history lets the JID read only what follows.
    pub since: Position,
    pub subscription: Option<RoomSubscription>,
}

impl RoomAffiliation {
    /// Whether there is no affiliation, nickname, hat or subscription, so that no row is needed.
    pub fn is_none(&self) -> bool {
        self.affiliation == "none"
            && self.nick.is_none()
            && self.hats.is_empty()
            && self.subscription.is_none()
    }

    /// Whether the JID is an owner, admin or member.
    pub fn is_member(&self) -> bool {
        matches!(self.affiliation.as_str(), "owner" | "admin" | "member")
    }

    /// Whether the JID is an outcast.
    pub fn is_banned(&self) -> bool {
        self.affiliation == "outcast"
    }

    /// Whether the JID is an owner, admin, member or subscriber.
    pub fn takes_part(&self) -> bool {
        self.is_member() || self.subscription.is_some()
    }

    /// Sets `since` and the subscription's `after` for a row that replaces `before`. Each keeps its old value if the JID already
    /// was a member or subscriber, and otherwise starts at `last`, the end of the room's archive.
    pub fn set_positions(&mut self, before: Option<&RoomAffiliation>, last: Position) {
        let before = before.filter(|before| before.takes_part());
        self.since = Position::default();
        if self.takes_part() {
            self.since = before.map_or(last, |before| before.since);
        }
        if let Some(new) = self.subscription.as_mut().filter(|new| new.has_messages()) {
            let old = before.and_then(|before| before.subscription);
            new.after = old
                .filter(|old| old.has_messages())
                .map_or(last, |old| old.after);
        }
    }
}

/// MUC/Sub: an account's subscription to a room, under its reserved nickname.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RoomSubscription {
    /// A bit for each subscribed MUC/Sub node, which is a kind of event in the room. The lowest bit stands for messages.
    pub nodes: i64,
    /// The last position of the room's archive at the time when the account subscribed to messages.
    pub after: Position,
}

impl RoomSubscription {
    pub fn has_messages(self) -> bool {
        self.nodes & 1 != 0
    }
}

/// A room in which an account is an owner, admin, member or subscriber.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomMembership {
    /// The room's address.
    pub jid: String,
    pub room: RoomRecord,
    /// The account's row in the room.
    pub entry: RoomAffiliation,
    /// The newest position in the room's archive.
    pub last: Position,
    /// The newest position that retention has deleted.
    pub floor: Position,
    /// The position up to which the account is known to have received the messages of its subscription.
    pub delivered: Position,
}

/// Which of an account's rooms [`Rooms::room_memberships`] returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembershipFilter {
    /// Those of which it is an owner, an admin, a member or a subscriber.
    All,
    /// Only those to which it is subscribed.
    Subscribed,
}

/// The selection of [`Rooms::room_memberships`].
pub(crate) const MEMBERSHIP_PAGE: &str =
    "(a.nodes IS NOT NULL OR (NOT $2 AND a.affiliation IN ('owner', 'admin', 'member')))
    AND r.name || '@' || r.service > $3 ORDER BY address LIMIT $4";
/// The selection of [`Rooms::room_subscription`].
pub(crate) const ONE_SUBSCRIPTION: &str =
    "a.nodes IS NOT NULL AND a.room = (SELECT id FROM room WHERE service = $2 AND name = $3)";

/// Reads memberships of the JID `$1`. `newest` is an engine's expression for the newest position of the room `r.id`.
pub(crate) fn memberships(newest: &str, selection: &str) -> String {
    format!(
        "SELECT r.id, r.name, r.config, r.subject, r.public, r.persistent, r.created_at,
                a.jid, a.affiliation, a.nick, a.reason, a.hats, a.since, a.nodes, a.subscribed_after,
                r.name || '@' || r.service AS address, coalesce({newest}, o.pos_floor), o.pos_floor, a.delivered
         FROM room_affiliation a JOIN room r ON r.id = a.room JOIN archive_owner o ON o.owner = r.id
         WHERE a.jid = $1 AND {selection}"
    )
}

/// An occupant at the time the server stopped, whose session may be resumed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomOccupant {
    /// Its full JID.
    pub jid: String,
    pub nick: String,
    /// The role's name in XEP-0045.
    pub role: String,
    /// The occupant's last presence.
    pub presence: Bytes,
    /// The occupant was sent all messages up to this position of the room's archive.
    pub sent_up_to: Position,
    /// Whether the occupant was also sent all joins and leaves.
    pub knows_occupants: bool,
    /// Its number among the clients that have joined since the room became large, or 0.
    pub arrival: i64,
    /// The clients whose `arrival` is less than this were sent its presence.
    pub known_below: i64,
}

/// The temporarily reserved name of a destroyed room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomGone {
    pub until: Timestamp,
    /// The address of the replacement room.
    pub address: Option<String>,
    pub reason: Option<String>,
    /// The bare JID of the owner who destroyed the room, and who may use the name again. `None` if an operator did.
    pub owner: Option<String>,
}

/// The table `room_gone` has no column for [`RoomGone::owner`], so that is stored in `meta`, as `UNTIL JID`.
impl RoomGone {
    /// The reason for a room that nobody has destroyed.
    pub const LOST: &str = "this room was lost when the server was restored from a backup";

    /// The key in `meta`.
    pub(crate) fn owner_key(service: &str, name: &str) -> String {
        format!("room_destroyed_by/{name}@{service}")
    }

    /// The value in `meta`, if there is an owner.
    pub(crate) fn owner_value(&self) -> Option<Vec<u8>> {
        Some(format!("{} {}", self.until.0, self.owner.as_ref()?).into_bytes())
    }

    /// Sets the owner from its value in `meta`, if that has the same time. Older versions can leave an outdated value behind.
    pub(crate) fn with_owner(self, value: Option<Vec<u8>>) -> RoomGone {
        let text = String::from_utf8(value.unwrap_or_default()).unwrap_or_default();
        let owner = text.strip_prefix(&format!("{} ", self.until.0));
        RoomGone {
            owner: owner.map(str::to_owned),
            ..self
        }
    }
}

/// The result of looking up a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoomFound {
    /// A room, its affiliations in JID order, and its saved occupants.
    Room(RoomRecord, Vec<RoomAffiliation>, Vec<RoomOccupant>),
    /// The room was destroyed, and its name is still reserved.
    Gone(RoomGone),
}

/// Which rooms are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoomsListed {
    All,
    Public,
    /// Rooms that are destroyed when their last occupant leaves.
    Temporary,
}

/// Rooms are keyed by (service, name): the domain and the localpart of their address. The `events` of a change are stored in its
/// transaction.
#[async_trait]
pub trait Rooms: Sql {
    /// Finds a room with all its rows, or the reservation of a destroyed room's name. Returns `None` if the name is free. A room
    /// can have tens of thousands of rows, so prefer [`Rooms::room_record`] and the queries for some of them.
    async fn room_find(
        &self,
        service: &str,
        name: &str,
        now: Timestamp,
    ) -> Result<Option<RoomFound>, Error>;

    /// [`Rooms::room_find`], with the last position of the room's archive. On PostgreSQL, it is one statement if the room exists.
    async fn room_load(
        &self,
        service: &str,
        name: &str,
        now: Timestamp,
    ) -> Result<Option<(RoomFound, Position)>, Error>;

    /// Finds a room, without its affiliations and occupants.
    async fn room_record(&self, service: &str, name: &str) -> Result<Option<RoomRecord>, Error> {
        let sql = "SELECT id, name, config, subject, public, persistent, created_at FROM room WHERE service = $1 AND name = $2";
        let rows = self.select(statement!(sql, service, name)).await?;
        rows.first(read_record)
    }

    /// The rows that these JIDs have in a room, in JID order.
    async fn room_rows_of(
        &self,
        room: AccountId,
        jids: &[String],
    ) -> Result<Vec<RoomAffiliation>, Error> {
        if jids.is_empty() {
            return Ok(Vec::new());
        }
        let is_named = self.dialect().is_among("$2");
        let sql = format!("{AFFILIATIONS} WHERE room = $1 AND jid {is_named} ORDER BY jid");
        let rows = self.select(statement!(sql, room, jids)).await?;
        rows.all(read_affiliation)
    }

    /// A room's rows in JID order after `after`, at most `limit`.
    async fn room_rows_page(
        &self,
        room: AccountId,
        after: &str,
        limit: u32,
    ) -> Result<Vec<RoomAffiliation>, Error> {
        let sql = format!("{AFFILIATIONS} WHERE room = $1 AND jid > $2 ORDER BY jid LIMIT $3");
        let rows = self.select(statement!(sql, room, after, limit)).await?;
        rows.all(read_affiliation)
    }

    /// The rows of the owners, admins, members and subscribers on `hosts`, in those `rooms` that have at most `members_max` of
    /// them.
    async fn room_members_if_few(
        &self,
        rooms: &[AccountId],
        hosts: &[String],
        members_max: u32,
    ) -> Result<Vec<(AccountId, RoomAffiliation)>, Error> {
        let dialect = self.dialect();
        let at = format!("{}(jid, '@')", dialect.find());
        let is_member = format!(
            "(nodes IS NOT NULL OR affiliation IN ('owner', 'admin', 'member')) AND {at} > 0 AND substr(jid, {at} + 1) {}",
            dialect.is_among("$2")
        );
        let sql = format!(
            "{AFFILIATIONS} WHERE {is_member} AND room IN (SELECT r.id FROM room r WHERE r.id {} AND
             (SELECT count(*) FROM (SELECT 1 FROM room_affiliation WHERE room = r.id AND {is_member} LIMIT $3 + 1) few) <= $3)",
            dialect.is_among("$1")
        );
        let query = statement!(sql, rooms, hosts, members_max);
        let rows = self.select_as(Workload::Slow, query).await?;
        rows.all(|row| Ok((row.get(0)?, read_affiliation(row)?)))
    }

    /// [`RoomMembership::last`] of each of these rooms that exists, with its name.
    async fn room_last_positions(
        &self,
        service: &str,
        names: &[String],
    ) -> Result<Vec<(String, Position)>, Error>;

    /// A room without its affiliations and occupants, or `None` if it has been destroyed.
    async fn room_get(&self, room: AccountId) -> Result<Option<RoomRecord>, Error>;

    /// Creates a room with its first owner, even if the name is reserved. Returns `Conflict` if it exists, and `Full` if the
    /// owner has `rooms_max` rooms of the service already.
    #[allow(
        clippy::too_many_arguments,
        reason = "all are parts of one transaction"
    )]
    async fn room_create(
        &self,
        service: &str,
        name: &str,
        settings: &RoomSettings,
        owner: &str,
        rooms_max: u32,
        now: Timestamp,
        events: &[HookEvent],
    ) -> Result<AccountId, Error>;

    /// Creates a room and changes its affiliations in one transaction. The owner may have any number of rooms.
    #[allow(
        clippy::too_many_arguments,
        reason = "all are parts of one transaction"
    )]
    async fn room_create_with(
        &self,
        service: &str,
        name: &str,
        settings: &RoomSettings,
        owner: &str,
        affiliations: &[RoomAffiliation],
        now: Timestamp,
        events: &[HookEvent],
    ) -> Result<AccountId, Error>;

    /// Changes settings, affiliations or both, all or nothing. `Conflict` if the room is gone.
    async fn room_change(
        &self,
        room: AccountId,
        settings: Option<&RoomSettings>,
        affiliations: &[RoomAffiliation],
        events: &[HookEvent],
    ) -> Result<(), Error>;

    /// XEP-0054: the room's vCard, including its avatar.
    async fn room_vcard(&self, room: AccountId) -> Result<Option<String>, Error>;

    /// Replaces the vCard together with the settings. Returns `Conflict` if the room no longer exists.
    async fn room_vcard_set(
        &self,
        room: AccountId,
        vcard: Option<&str>,
        settings: &RoomSettings,
    ) -> Result<(), Error>;

    /// Deletes a room and its data, and reserves its name according to `gone`. Returns whether it existed.
    async fn room_destroy(
        &self,
        room: AccountId,
        gone: Option<&RoomGone>,
        events: &[HookEvent],
        cause: Cause,
    ) -> Result<bool, Error>;

    /// Reserves a name as if its room had been destroyed, unless a room has it, or it is reserved for longer.
    async fn room_reserve(
        &self,
        service: &str,
        name: &str,
        until: Timestamp,
        address: Option<&str>,
    ) -> Result<(), Error> {
        let sql = "INSERT INTO room_gone (service, name, until, address)
                   SELECT CAST($1 AS text), CAST($2 AS text), CAST($3 AS bigint), CAST($4 AS text)
                   WHERE NOT EXISTS (SELECT 1 FROM room WHERE service = $1 AND name = $2)
                   ON CONFLICT (service, name) DO UPDATE SET until = $3, address = $4, reason = NULL WHERE room_gone.until < $3";
        let insert = statement!(sql, service, name, until, address);
        self.execute(insert).await.map(drop)
    }

    /// A page of the names that are reserved at the time `now`, in order, without reasons and owners.
    async fn room_reserved(
        &self,
        service: &str,
        after: &str,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<(String, RoomGone)>, Error> {
        let sql = "SELECT name, until, address FROM room_gone WHERE service = $1 AND name > $2 AND until > $3
                   ORDER BY name LIMIT $4";
        let query = statement!(sql, service, after, now, limit);
        self.select(query).await?.all(|row| {
            let gone = RoomGone {
                until: row.get(1)?,
                address: row.get(2)?,
                reason: None,
                owner: None,
            };
            Ok((row.get(0)?, gone))
        })
    }

    /// Replaces the stored occupants.
    async fn room_occupants_set(
        &self,
        room: AccountId,
        occupants: &[RoomOccupant],
    ) -> Result<(), Error>;

    /// Inserts or replaces the stored occupants `changed`, and deletes those whose JIDs are in `removed`, all at once. No JID may
    /// be in both lists, or twice in `changed`.
    async fn room_occupants_change(
        &self,
        room: AccountId,
        changed: &[RoomOccupant],
        removed: &[String],
    ) -> Result<(), Error>;

    /// Rooms of a service in the order of names after `after`, at most `limit`.
    async fn room_list(
        &self,
        service: &str,
        listed: RoomsListed,
        after: Option<&str>,
        limit: u32,
    ) -> Result<Vec<RoomRecord>, Error>;

    /// Like [`Rooms::room_list`], for the rooms whose archive has a message from the bare JID `sender`.
    async fn room_list_with_sender(
        &self,
        service: &str,
        sender: &str,
        after: &str,
        limit: u32,
    ) -> Result<Vec<RoomRecord>, Error>;

    /// An account's rooms on all services, in the order of their addresses after `after`.
    async fn room_memberships(
        &self,
        jid: &str,
        filter: MembershipFilter,
        after: &str,
        limit: u32,
    ) -> Result<Vec<RoomMembership>, Error>;

    /// An account's membership of one room, if it is subscribed to it.
    async fn room_subscription(
        &self,
        service: &str,
        name: &str,
        jid: &str,
    ) -> Result<Option<RoomMembership>, Error>;

    /// The affiliation rows of these rooms' owners, whose contact policies apply, and any row for `domain` as a whole. Together
    /// with an account's own row, they decide whether that account may read the room's archive.
    async fn room_owners_and_domain(
        &self,
        rooms: &[AccountId],
        domain: &str,
    ) -> Result<Vec<(AccountId, RoomAffiliation)>, Error> {
        let sql = format!(
            "{AFFILIATIONS} WHERE (affiliation = 'owner' OR jid = $1) AND room {}",
            self.dialect().is_among("$2")
        );
        let rows = self.select(statement!(sql, domain, rooms)).await?;
        rows.all(|row| Ok((row.get(0)?, read_affiliation(row)?)))
    }

    /// The names of a service's persistent rooms that have no owner, at most `limit`.
    async fn room_list_ownerless(&self, service: &str, limit: u32) -> Result<Vec<String>, Error> {
        let sql = "SELECT name FROM room r WHERE service = $1 AND persistent <> 0 AND NOT EXISTS
                   (SELECT 1 FROM room_affiliation a WHERE a.room = r.id AND a.affiliation = 'owner') ORDER BY name LIMIT $2";
        let query = statement!(sql, service, limit);
        let rows = self.select_as(Workload::Maintenance, query).await?;
        rows.all(|row| row.get(0))
    }

    /// The names of a service's rooms that have a member, and whose configuration contains both texts. At most `limit`.
    async fn room_list_with_members(
        &self,
        service: &str,
        first: &[u8],
        second: &[u8],
        limit: u32,
    ) -> Result<Vec<String>, Error> {
        let contains = |text: &str| match self.dialect() {
            Dialect::Sqlite => format!("instr(config, {text}) > 0"),
            Dialect::Postgres => format!("position({text} IN config) > 0"),
        };
        let sql = format!(
            "SELECT name FROM room r WHERE service = $1 AND {} AND {} AND EXISTS
             (SELECT 1 FROM room_affiliation a WHERE a.room = r.id AND a.affiliation = 'member') ORDER BY name LIMIT $4",
            contains("$2"),
            contains("$3")
        );
        let query = statement!(sql, service, first, second, limit);
        let rows = self.select_as(Workload::Maintenance, query).await?;
        rows.all(|row| row.get(0))
    }

    /// The row of one JID in one room.
    async fn room_affiliation_of(
        &self,
        service: &str,
        name: &str,
        jid: &str,
    ) -> Result<Option<RoomAffiliation>, Error> {
        let sql = format!(
            "{AFFILIATIONS} WHERE room = (SELECT id FROM room WHERE service = $1 AND name = $2) AND jid = $3"
        );
        let rows = self.select(statement!(sql, service, name, jid)).await?;
        rows.first(read_affiliation)
    }

    /// The position just before a room's newest `count` messages, or `after` if that is later.
    async fn room_replay_start(
        &self,
        room: AccountId,
        after: Position,
        count: u32,
    ) -> Result<Position, Error>;

    /// Advances [`RoomMembership::delivered`] of an account in these rooms. It never goes back.
    async fn room_delivered(&self, jid: &str, rooms: &[(AccountId, Position)])
    -> Result<(), Error>;

    /// Rooms of a service in which `jid` is an owner, admin or member, and nobody else is.
    async fn room_list_sole(&self, service: &str, jid: &str) -> Result<Vec<RoomRecord>, Error>;
}

pub(crate) const NO_ROOM: Error = Error::Conflict("the room no longer exists");

fn read_record(row: &Row) -> Result<RoomRecord, Error> {
    Ok(RoomRecord {
        id: row.get(0)?,
        name: row.get(1)?,
        settings: RoomSettings {
            config: row.get::<Vec<u8>>(2)?.into(),
            subject: row.get::<Vec<u8>>(3)?.into(),
            public: row.get(4)?,
            persistent: row.get(5)?,
        },
        created_at: row.get(6)?,
    })
}

/// The start of a query for [`read_affiliation`].
const AFFILIATIONS: &str = "SELECT room, jid, affiliation, nick, reason, hats, since, nodes, subscribed_after FROM room_affiliation";

fn read_affiliation(row: &Row) -> Result<RoomAffiliation, Error> {
    let nodes: Option<i64> = row.get(7)?;
    let after = Position(row.get(8)?);
    Ok(RoomAffiliation {
        jid: row.get(1)?,
        affiliation: row.get(2)?,
        nick: row.get(3)?,
        reason: row.get(4)?,
        hats: row.get(5)?,
        since: Position(row.get(6)?),
        subscription: nodes.map(|nodes| RoomSubscription { nodes, after }),
    })
}

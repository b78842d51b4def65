//! Decides who may enter a room and who may read it. Every route asks here: joins, subscriptions, the archive, push
//! notifications, mentions and the conversation list.
//!
//! The room's own rules, [`Access::enter`] and [`Access::read`], need no I/O. [`Access::outer_rules`] adds those that the room's
//! settings do not control. Stanzas to and from the room must also pass the user's own rules (`core/src/account/reach.rs`).
//!
//! To write, a user must also be an occupant or a subscriber (`Room::participant`). To be added by another
//! user, she must accept that user's stanzas (`Shared::check_new_member`).

use std::collections::HashMap;

use eider_base::errors::storage_error;
use eider_config::{Config, Host};
use eider_core::account::cache::AccountCache;
use eider_core::account::reach::PrivacyList;
use eider_core::added_by::AddedBy;
use eider_core::conversations::{Group, ReadableRoom};
use eider_core::spec::Component;
use eider_storage::{AccountId, Error, Position, RoomAffiliation, RoomMembership};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::muc::Affiliation;
use futures_util::future::BoxFuture;

use crate::affiliation::{Affiliations, Entry};
use crate::config::RoomConfig;
use crate::room::{Incoming, Room};
use crate::{contact_policies, refuse};

/// The rule that keeps a user out of a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The owner has not configured the room yet.
    Locked,
    Banned,
    NotMember,
    Password,
    NoPublicLog,
    /// The user is on the ban list with this name.
    BanList(String),
    /// The contact policies of all owners exclude the user. If she could enter or read, she and the owners could bypass those
    /// policies by leaving messages in the room's history.
    OwnersPolicy,
}

impl From<Refusal> for StanzaError {
    /// The errors of §7.2.17.
    fn from(refusal: Refusal) -> StanzaError {
        match refusal {
            Refusal::Locked => refuse(StanzaCondition::ItemNotFound),
            Refusal::Banned => refuse(StanzaCondition::Forbidden),
            Refusal::NotMember => refuse(StanzaCondition::RegistrationRequired),
            Refusal::Password => refuse(StanzaCondition::NotAuthorized),
            Refusal::NoPublicLog => refuse(StanzaCondition::Forbidden)
                .text("this room has no public log; join it to read its archive"),
            Refusal::BanList(list) => refuse(StanzaCondition::Forbidden).text(format!(
                "your address or your server is on a ban list of this service: {list}"
            )),
            Refusal::OwnersPolicy => {
                refuse(StanzaCondition::NotAllowed).text(contact_policies::REASON)
            }
        }
    }
}

/// The part of a room's history that a user can read, if she may read at all.
pub(crate) enum History {
    All,
    /// The messages since she became a member or subscriber, or since the room was opened to her.
    After(Position),
    Hidden,
}

/// Checks that an affiliation lets a user belong to a room with this configuration.
pub(crate) fn check_affiliation(
    affiliation: Affiliation,
    config: &RoomConfig,
) -> Result<(), Refusal> {
    if affiliation == Affiliation::Outcast {
        Err(Refusal::Banned)
    } else if config.members_only && affiliation < Affiliation::Member {
        Err(Refusal::NotMember)
    } else {
        Ok(())
    }
}

/// Checks that no ban list excludes a user from all rooms of a service.
pub(crate) fn check_ban_lists(
    accounts: &AccountCache,
    config: &Config,
    service: &str,
    user: &BareJid,
) -> Result<(), Refusal> {
    let has_lists =
        Component::of(config, service).is_some_and(|(_, host)| !host.rooms.ban_lists.is_empty());
    // `names` returns the name of a list that bans the user.
    let list = has_lists
        .then(|| accounts.ban_lists.names(user, service))
        .flatten();
    list.map_or(Ok(()), |list| Err(Refusal::BanList(list)))
}

/// Whether a user is of the host whose subdomain serves the room.
pub(crate) fn is_of_same_host(room: &BareJid, user: &BareJid) -> bool {
    room.domain()
        .split_once('.')
        .is_some_and(|(_, host)| host == user.domain())
}

/// The parts of a room that decide on access, from memory or from the database.
#[derive(Clone, Copy)]
pub(crate) struct Access<'a> {
    pub(crate) jid: &'a BareJid,
    pub(crate) config: &'a RoomConfig,
    pub(crate) affiliations: &'a Affiliations,
}

impl Access<'_> {
    /// Checks that a user may join or subscribe, and returns her affiliation. `knows_password` is true if she has given the
    /// password, or is inside already.
    pub(crate) fn enter(
        self,
        user: &BareJid,
        knows_password: bool,
    ) -> Result<Affiliation, Refusal> {
        let affiliation = self.affiliations.of(user);
        if !self.config.is_open && affiliation != Affiliation::Owner {
            return Err(Refusal::Locked);
        }
        check_affiliation(affiliation, self.config)?;
        if self.config.password.is_some() && !knows_password {
            return Err(Refusal::Password);
        }
        Ok(affiliation)
    }

    /// Checks that a user may get the room's messages. `is_inside` is true for occupants and subscribers.
    pub(crate) fn read(self, user: &BareJid, is_inside: bool) -> Result<(), Refusal> {
        // Owners can read the password in the room's configuration.
        let knows_password = is_inside || self.affiliations.of(user) == Affiliation::Owner;
        let affiliation = self.enter(user, knows_password)?;
        if is_inside || self.config.public_log || affiliation > Affiliation::None {
            return Ok(());
        }
        Err(Refusal::NoPublicLog)
    }

    /// Decides which earlier messages a user gets, once [`Access::read`] has admitted her. This applies the setting `hidehistory`
    /// and the room's private past (`private_past.rs`). `is_inside` is true for occupants and subscribers.
    pub(crate) fn history(self, user: &BareJid, is_inside: bool) -> History {
        let config = self.config;
        if !config.hides_history && self.affiliations.of(user) >= Affiliation::Member {
            return History::All;
        }
        let start = self.affiliations.start_of(user);
        if config.hides_history && (config.members_only || !config.open_history) {
            return start.map_or(History::Hidden, History::After);
        }

        // `None` hides nothing, and is less than any position.
        let opened = config.past.private_up_to.map(Position);
        let hidden = match start {
            Some(_) => opened.min(start),
            None if is_inside => opened,
            None => opened.max(config.past.unlogged_up_to.map(Position)),
        };
        hidden.map_or(History::All, History::After)
    }

    /// Checks the ban lists and the owners' contact policies. The outer error means that an account cannot be read.
    async fn outer_rules(
        self,
        accounts: &AccountCache,
        config: &Config,
        user: &BareJid,
    ) -> Result<Result<(), Refusal>, Error> {
        if self.owners_exclude(accounts, user).await? {
            return Ok(Err(Refusal::OwnersPolicy));
        }
        Ok(check_ban_lists(accounts, config, self.jid.domain(), user))
    }

    /// Whether the room has owners, and all their contact policies exclude the user. Users of the room's own host are exempt, so
    /// that an owner from another host cannot keep them out.
    pub(crate) async fn owners_exclude(
        self,
        accounts: &AccountCache,
        user: &BareJid,
    ) -> Result<bool, Error> {
        if is_of_same_host(self.jid, user) {
            return Ok(false);
        }
        accounts
            .owners_exclude(&self.affiliations.owners, user)
            .await
    }

    /// Whether all rules let a user who is not an occupant get the room's messages.
    pub(crate) async fn may_read(
        self,
        accounts: &AccountCache,
        config: &Config,
        user: &BareJid,
        is_subscribed: bool,
    ) -> Result<bool, Error> {
        Ok(self.read(user, is_subscribed).is_ok()
            && self.outer_rules(accounts, config, user).await?.is_ok())
    }
}

impl Room {
    pub(crate) fn access(&self) -> Access<'_> {
        Access {
            jid: &self.jid,
            config: &self.config,
            affiliations: &self.affiliations,
        }
    }

    /// Checks that the sender of a request may enter. An occupant or subscriber need not give the password again.
    pub(crate) fn admits(
        &self,
        input: &Incoming,
        password: Option<&str>,
    ) -> Result<Affiliation, Refusal> {
        let knows_password = self.config.password.as_deref() == password || self.is_inside(input);
        self.access().enter(&input.from.bare, knows_password)
    }

    /// Whether a user who is not an occupant may be notified of the room's messages.
    pub(crate) async fn may_notify(
        &self,
        accounts: &AccountCache,
        config: &Config,
        user: &BareJid,
    ) -> Result<bool, Error> {
        let is_subscribed = self.subscription(user.as_str()).is_some();
        self.access()
            .may_read(accounts, config, user, is_subscribed)
            .await
    }

    /// Applies the outer rules to a request from a user who is not an occupant.
    pub(crate) async fn check_outer_rules(
        &self,
        accounts: &AccountCache,
        config: &Config,
        user: &BareJid,
    ) -> Result<(), StanzaError> {
        let verdict = self.access().outer_rules(accounts, config, user).await;
        Ok(verdict.map_err(|error| storage_error(&error))??)
    }
}

/// Returns, for each of an account's rooms, the position after which it may read the messages without joining, or `None` if it
/// may not. This reads the database, so the rooms need not be loaded.
pub fn readable_after<'a>(
    accounts: &'a AccountCache,
    config: &'a Config,
    user: &'a BareJid,
    memberships: &'a [RoomMembership],
) -> BoxFuture<'a, Result<Vec<Option<ReadableRoom>>, Error>> {
    Box::pin(async move {
        let account = accounts.load(user).await?;
        let mut others = deciding_rows(accounts, user, memberships).await?;
        let may_subscribe = config
            .host(user.domain())
            .is_some_and(|host| host.rooms.subscriptions);
        let mut positions = Vec::with_capacity(memberships.len());
        for membership in memberships {
            let (Some((room_config, host)), Ok(jid)) = (
                open_config(config, membership),
                BareJid::parse(&membership.jid),
            ) else {
                positions.push(None);
                continue;
            };
            let mut rows = others.remove(&membership.room.id).unwrap_or_default();
            rows.push(membership.entry.clone());
            let access = Access {
                jid: &jid,
                config: &room_config,
                affiliations: &Affiliations::new(&rows),
            };
            let is_subscribed = membership.entry.subscription.is_some();
            // A membership can cross a barrier, a contact policy or a block list, but the room's messages must not.
            let is_reachable =
                (account.as_ref()).is_some_and(|own| own.allows(&jid.to_jid(), PrivacyList::Skip));
            let may_read = is_reachable
                && access
                    .may_read(accounts, config, user, is_subscribed)
                    .await?;
            let after = match access.history(user, is_subscribed) {
                History::All if may_read => Some(Position::default()),
                History::After(start) if may_read => Some(start),
                _ => None,
            };
            let is_in_effect = is_subscribed && may_subscribe && host.rooms.subscriptions;
            let senders_after = Position(room_config.anonymous_up_to);
            let shows_data = !room_config.past.has_private_data
                || access.affiliations.of(user) >= Affiliation::Member;
            let data = shows_data.then(|| room_config.data.clone());
            let group = Group {
                subscribed_as: membership.entry.nick.clone().filter(|_| is_in_effect),
                added_by: AddedBy::of(&membership.entry),
                has_archive: host.archives() && room_config.archived,
                senders_after: room_config.shows_jids.then_some(senders_after),
                data: data.unwrap_or_default(),
            };
            positions.push(after.map(|after| ReadableRoom {
                after,
                is_members_only: room_config.members_only,
                group,
            }));
        }
        Ok(positions)
    })
}

/// The configuration of a stored room that is not locked, and its host.
fn open_config<'a>(
    config: &'a Config,
    membership: &RoomMembership,
) -> Option<(RoomConfig, &'a Host)> {
    let (_, service) = membership.jid.split_once('@')?;
    let (_, host) = Component::of(config, service)?;
    let room: RoomConfig = serde_json::from_slice(&membership.room.settings.config).ok()?;
    room.is_open.then_some((room, host))
}

/// The configuration of a stored room, if it has an archive that can be read.
pub(crate) fn archive_config(config: &Config, membership: &RoomMembership) -> Option<RoomConfig> {
    let (room, host) = open_config(config, membership)?;
    (host.archives() && room.archived).then_some(room)
}

/// By room, the other affiliation rows that decide on a user's access: those of the owners, whose contact policies apply, and
/// that of her domain. Neither matters if she is herself a member of a room of her own host, so they are not read then.
async fn deciding_rows(
    accounts: &AccountCache,
    user: &BareJid,
    memberships: &[RoomMembership],
) -> Result<HashMap<AccountId, Vec<RoomAffiliation>>, Error> {
    let needs_rows = |one: &&RoomMembership| {
        Entry::from(&one.entry).affiliation < Affiliation::Member
            || !BareJid::parse(&one.jid).is_ok_and(|room| is_of_same_host(&room, user))
    };
    let rooms: Vec<AccountId> = memberships
        .iter()
        .filter(needs_rows)
        .map(|one| one.room.id)
        .collect();
    let mut rows = HashMap::<AccountId, Vec<RoomAffiliation>>::new();
    if !rooms.is_empty() {
        for (room, row) in accounts
            .storage()
            .room_owners_and_domain(&rooms, user.domain())
            .await?
        {
            rows.entry(room).or_default().push(row);
        }
    }
    Ok(rows)
}

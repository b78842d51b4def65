//! Enforces ban lists in rooms. A listed user cannot join any room of a service that uses the list, and is removed from the
//! rooms that it is in. `services/src/ban_lists.rs` subscribes to the lists.

use std::sync::Arc;

use eider_core::ban_lists::{BanListUpdate, BanLists, Hashes, Source, has, restored};
use eider_services::ban_lists::{Bans, Follower, entries_max};
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::muc::Role;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt};

use crate::access::{self, Refusal};
use crate::change::{NO_LONGER_MEMBER, NewRole, RankChanges};
use crate::delivery;
use crate::room::{Effects, Event, Room};
use crate::service::{Rooms, Shared};
use crate::task::{Job, RoomState, Task, Work};

/// Number of rooms that are notified of new entries concurrently.
const ROOMS_AT_ONCE: usize = 16;

impl Rooms {
    /// The ban lists, which rooms and federation rules share.
    pub fn ban_lists(&self) -> &Arc<BanLists> {
        &self.0.cache.ban_lists
    }

    /// Keeps the lists up to date until the server stops. Call it before serving clients, so that the stored entries apply.
    pub fn follow_ban_lists(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let shared = &self.0;
            let Some(routes) = shared.routes() else {
                return;
            };
            // The `Follower` keeps the subscriptions. It reads the lists that are hosted on this server through `routes`.
            let follower = Follower {
                config: shared.config.clone(),
                storage: shared.storage.clone(),
                lists: shared.cache.ban_lists.clone(),
                bans: Arc::new(Enforcer(shared.clone())),
                routes: Arc::downgrade(&routes),
                remote_domains: shared.remote_domains.clone(),
                metrics: shared.metrics.clone(),
                peers: shared.sessions.peers.clone(),
                closing: shared.closing.clone(),
                tasks: shared.tasks.clone(),
            };
            Arc::new(follower).start().await;
        })
    }

    /// Applies a ban list update from the keeper (the cluster member that subscribes to the lists), and removes the newly
    /// banned occupants. `reader` is the domain that uses the list with this `name`. `added` and `gone` are concatenated hashes
    /// of addresses, and `is_purged` means that all earlier entries are removed first.
    pub async fn ban_list_news(
        &self,
        reader: &str,
        name: &str,
        added: &[u8],
        gone: &[u8],
        is_purged: bool,
    ) {
        let Some(list) = Source::new(reader, name) else {
            return;
        };
        let news = BanListUpdate {
            added: restored(added),
            gone: restored(gone),
            is_purged,
        };
        let max = entries_max(&self.0.config.borrow(), &list);
        let new = self.0.cache.ban_lists.change(&list, news, max);
        if !new.is_empty() {
            Enforcer(self.0.clone()).banned(&list, new).await;
        }
    }
}

/// Removes newly banned users from the loaded rooms.
struct Enforcer(Arc<Shared>);

impl Bans for Enforcer {
    fn banned<'a>(&'a self, list: &'a Source, new: Hashes) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (new, name): (_, Arc<str>) = (Arc::new(new), list.name().into());
            let rooms = self.0.loaded(|room| room.domain() == list.reader.as_str());
            stream::iter(rooms)
                .for_each_concurrent(ROOMS_AT_ONCE, |room| {
                    let work = Work::Event(Event::Banned(new.clone(), name.clone()));
                    async move { self.0.enqueue(&room, Job { work, done: None }).await }
                })
                .await;
        })
    }
}

impl Shared {
    /// Checks that no ban list excludes a user from all rooms of a service.
    pub(crate) fn check_ban_lists(&self, user: &BareJid, service: &str) -> Result<(), Refusal> {
        access::check_ban_lists(&self.cache, &self.config.borrow(), service, user)
    }
}

impl Task {
    /// Refuses stanzas from banned users who are not in the room. [`Event::Banned`] removes those who are.
    pub(crate) fn refuse_banned(&self, work: &Work) -> Option<Effects> {
        let (Work::Event(Event::Received(input, _)) | Work::MaybeResent(input, ..)) = work else {
            return None;
        };
        let is_occupant = match &self.state {
            RoomState::Room(room) => room.occupants().key_of(input.from.key).is_some(),
            RoomState::Unloaded(_) | RoomState::Nothing(_) => false,
        };
        if is_occupant || delivery::is_unavailable_presence(&input.stanza) {
            return None;
        }
        let refusal = self
            .shared
            .check_ban_lists(&input.from.bare, self.jid.domain())
            .err()?;
        let error = StanzaError::from(refusal);
        let mut out = Effects::default();
        out.refuse(input, &error.by(self.jid.to_jid()));
        Some(out)
    }
}

impl Room {
    /// Removes newly banned occupants. They keep their affiliations, and can rejoin once they are off the list.
    pub(crate) fn remove_banned(&mut self, banned: &Hashes, list: &str, out: &mut Effects) {
        // Subscribers may be banned too, so the rights of their sessions are checked again before the next event.
        self.followers_checked = false;
        let all = self.occupants.iter();
        let found = all.filter(|(_, occupant)| has(banned, &occupant.account));
        let roles: Vec<NewRole> = found
            .map(|(key, _)| NewRole {
                key: key.clone(),
                role: Role::None,
                reason: Some(format!("on a ban list of this service: {list}")),
            })
            .collect();
        if !roles.is_empty() {
            let ranks = RankChanges {
                roles,
                ..RankChanges::default()
            };
            self.apply_ranks(ranks, NO_LONGER_MEMBER, out);
        }
    }
}

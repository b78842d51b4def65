//! XEP-0433: searches the public rooms of a service.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eider_base::errors::storage_error;
use eider_core::peers::messages;
use eider_core::spec::{Component, Target};
use eider_storage::{RoomRecord, RoomsListed};
use eider_xep::{Access, Answer, Request, Route, handler};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::channel_search::{self, Channel, Error, Query};
use eider_xmpp::payload::rsm;
use tokio::sync::Semaphore;

use crate::config::RoomConfig;
use crate::service::Rooms;
use crate::task::{RoomState, Task};

/// Rooms per query, and the maximum number of results per page.
const PAGE_ROOMS: u32 = 100;
/// Maximum number of rooms for which one cluster member reports occupant counts.
const COUNTED_MAX: usize = 10_000;
/// A slower search fails, because a partial result would look complete.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);
/// Only one search runs at a time. Others wait this long for their turn.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

impl Rooms {
    /// The IQ handler for searches.
    pub(crate) fn search_route(&self) -> Route {
        let turn = Arc::new(Semaphore::new(1));
        Route {
            target: Target::Component(Component::Rooms),
            ns: ns::CHANNEL_SEARCH,
            name: "search",
            access: Access::Anyone,
            switch: None,
            handler: handler(&(self.clone(), turn), |(this, turn), request| async move {
                this.search(&request, &turn).await
            }),
        }
    }

    async fn search(&self, request: &Request, turn: &Semaphore) -> Answer {
        let bad = || StanzaError::new(StanzaCondition::BadRequest);
        if request.set {
            return Err(bad());
        }
        let Some(form) = request.payload.child("x", ns::DATA_FORMS) else {
            return Ok(Some(channel_search::form()));
        };
        let query = Query::parse(form).map_err(Error::to_error)?;
        let set = request.payload.child("set", ns::RSM);
        let set = set.map(rsm::Request::parse).transpose();
        let set = set.map_err(|_| bad())?.unwrap_or_default();
        let after = match &set.position {
            rsm::Position::First => None,
            rsm::Position::After(id) => Some(SortKey::parse(id, &query).ok_or_else(bad)?),
            _ => return Err(StanzaError::new(StanzaCondition::FeatureNotImplemented)),
        };
        let limit = set.max.unwrap_or(PAGE_ROOMS).min(PAGE_ROOMS) as usize;
        let busy = || Error::Busy(QUEUE_TIMEOUT.as_secs() as u32).to_error();
        let turn = tokio::time::timeout(QUEUE_TIMEOUT, turn.acquire()).await;
        let _turn = turn.map_err(|_| busy())?;
        let service = request.to.as_str();
        let found = tokio::time::timeout(SEARCH_TIMEOUT, self.find(service, &query, after, limit));
        let found = found.await.map_err(|_| busy())?;
        let found = found.map_err(|error| storage_error(&error))?;
        let id = |(key, _): &(SortKey, Element)| key.id(service, &query);
        let ends = found.first().map(id).zip(found.last().map(id));
        let set = rsm::Page {
            ends: ends
                .as_ref()
                .map(|(first, last)| (first.as_str(), last.as_str())),
            index: None,
            count: None,
        };
        let set = set.to_element();
        let items = found.into_iter().map(|(_, item)| item);
        let result = Element::new("result", ns::CHANNEL_SEARCH).with_children(items);
        Ok(Some(result.with_child(set)))
    }

    /// The first `limit` matching rooms that sort after `after`, in the query's order.
    async fn find(
        &self,
        service: &str,
        query: &Query,
        after: Option<SortKey>,
        limit: usize,
    ) -> Result<Vec<(SortKey, Element)>, eider_storage::Error> {
        let counts = self.counts(service).await;
        let mut last_name = match &after {
            Some(key) if !query.by_occupants => key.name.clone(),
            _ => String::new(),
        };
        let mut found = Vec::<(SortKey, Element)>::new();
        // The database lists rooms by name, so sorting by occupants has to read all of them.
        while query.by_occupants || found.len() < limit {
            let storage = &self.0.storage;
            let page =
                storage.room_list(service, RoomsListed::Public, Some(&last_name), PAGE_ROOMS);
            let page = page.await?;
            let Some(last) = page.last() else { break };
            last_name = last.name.clone();
            for room in &page {
                let occupants = counts.of(&room.name);
                let key = SortKey {
                    occupants: Reverse(occupants.filter(|_| query.by_occupants).unwrap_or(0)),
                    name: room.name.clone(),
                };
                if after.as_ref().is_none_or(|after| *after < key) {
                    found.extend(item(room, service, query, occupants).map(|item| (key, item)));
                }
            }
            found.sort_by(|a, b| a.0.cmp(&b.0));
            found.truncate(limit);
        }
        Ok(found)
    }

    /// The names of a service's occupied public rooms on this member, with their numbers of occupants, the fullest first.
    pub fn occupant_counts(&self, service: &str) -> Vec<(String, u32)> {
        let mut rooms = self.0.occupied(service);
        rooms.sort_by_key(|(_, count)| Reverse(*count));
        rooms.truncate(COUNTED_MAX);
        let name = |room: &BareJid| room.localpart().unwrap_or_default().to_owned();
        rooms
            .iter()
            .map(|(room, count)| (name(room), *count))
            .collect()
    }

    /// Collects the occupant counts from all cluster members.
    async fn counts(&self, service: &str) -> Counts {
        let message = messages::OccupantCounts {
            service: service.to_owned(),
        };
        let answers = self.0.sessions.peers.ask_all_by_run(&message).await;
        let is_complete = answers.iter().all(|(_, answer)| answer.is_some());
        let others = answers
            .into_iter()
            .filter_map(|(_, answer)| answer)
            .flatten();
        Counts {
            occupied: others.chain(self.occupant_counts(service)).collect(),
            is_complete,
        }
    }
}

impl Task {
    /// Updates the number of occupants that searches show.
    pub(crate) fn list_occupants(&self) {
        if let RoomState::Room(room) = &self.state {
            let count = if room.config.public {
                room.occupants.len()
            } else {
                0
            };
            self.listed_occupants.store(count as u32, Ordering::Relaxed);
        }
    }
}

/// The numbers of occupants of a service's rooms.
struct Counts {
    occupied: HashMap<String, u32>,
    /// Whether all cluster members have answered. If so, a room that is not in `occupied` is empty.
    is_complete: bool,
}

impl Counts {
    fn of(&self, name: &str) -> Option<u32> {
        let count = self.occupied.get(name).copied();
        count.or(self.is_complete.then_some(0))
    }
}

/// The key by which results are sorted. For sorting by address, `occupants` is always 0.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    occupants: Reverse<u32>,
    name: String,
}

impl SortKey {
    /// The id by which a client asks for the next page (XEP-0059).
    fn id(&self, service: &str, query: &Query) -> String {
        if query.by_occupants {
            format!("{} {}@{service}", self.occupants.0, self.name)
        } else {
            format!("{}@{service}", self.name)
        }
    }

    fn parse(id: &str, query: &Query) -> Option<SortKey> {
        let (occupants, address) = if query.by_occupants {
            id.split_once(' ')?
        } else {
            ("0", id)
        };
        let address = BareJid::parse(address).ok()?;
        Some(SortKey {
            occupants: Reverse(occupants.parse().ok()?),
            name: address.localpart().unwrap_or_default().to_owned(),
        })
    }
}

/// The search result for a room, if it matches the query.
fn item(
    room: &RoomRecord,
    service: &str,
    query: &Query,
    occupants: Option<u32>,
) -> Option<Element> {
    let jid = BareJid::new(Some(&room.name), service).ok()?;
    let config: RoomConfig = serde_json::from_slice(&room.settings.config).ok()?;
    let name = match config.name.as_str() {
        "" => &room.name,
        name => name,
    };
    let channel = Channel {
        address: jid.as_str(),
        name,
        description: &config.description,
        language: &config.language,
        is_open: !config.members_only && config.password.is_none(),
        shows_jids: config.shows_jids,
        occupants,
    };
    query
        .finds(&channel, eider_storage::fold)
        .then(|| channel.to_element())
}

//! XEP-0433: searches the public rooms of a service.

use std::sync::Arc;
use std::time::Duration;

use eider_storage::{RoomRecord, RoomsListed};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::channel_search::{self, Channel, Error, Query};
use eider_xmpp::payload::rsm;
use tokio::sync::Semaphore;

use super::config::RoomConfig;
use super::service::Rooms;
use crate::errors::storage_error;
use crate::spec::{Component, Target};
use crate::xep::{Access, Answer, Request, Route, handler};

/// Rooms read in one step, and found at most.
const PAGE_ROOMS: u32 = 100;
/// Rooms that one search looks at.
const LOOKED_AT_MAX: usize = 10_000;
/// Only one search runs at a time. Others wait this long for their turn.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

impl Rooms {
    /// What answers searches.
    pub(super) fn search_route(&self) -> Route {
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
            rsm::Position::After(id) => Some(BareJid::parse(id).map_err(|_| bad())?),
            _ => return Err(StanzaError::new(StanzaCondition::FeatureNotImplemented)),
        };
        let after = after.and_then(|jid| jid.localpart().map(str::to_owned));
        let limit = set.max.unwrap_or(PAGE_ROOMS).min(PAGE_ROOMS) as usize;
        let busy = || Error::Busy(QUEUE_TIMEOUT.as_secs() as u32).to_error();
        let turn = tokio::time::timeout(QUEUE_TIMEOUT, turn.acquire()).await;
        let _turn = turn.map_err(|_| busy())?;
        let found = self.find(request.to.as_str(), &query, after, limit).await;
        let found = found.map_err(|error| storage_error(&error))?;
        let address = |item: &'_ Element| item.attr("address").unwrap_or_default().to_owned();
        let ends = found.first().map(address).zip(found.last().map(address));
        let set = rsm::Page {
            ends: ends
                .as_ref()
                .map(|(first, last)| (first.as_str(), last.as_str())),
            index: None,
            count: None,
        };
        let set = set.to_element();
        let result = Element::new("result", ns::CHANNEL_SEARCH).with_children(found);
        Ok(Some(result.with_child(set)))
    }

    /// The first `limit` rooms behind a name that are meant, in the order of names.
    async fn find(
        &self,
        service: &str,
        query: &Query,
        mut after: Option<String>,
        limit: usize,
    ) -> Result<Vec<Element>, eider_storage::Error> {
        let (mut found, mut looked_at) = (Vec::new(), 0);
        while found.len() < limit && looked_at < LOOKED_AT_MAX {
            let listed = RoomsListed::Public;
            let storage = &self.0.storage;
            let page = storage.room_list(service, listed, after.as_deref(), PAGE_ROOMS);
            let page = page.await?;
            let Some(last) = page.last() else { break };
            after = Some(last.name.clone());
            looked_at += page.len();
            let rooms = page.iter().filter_map(|room| item(room, service, query));
            found.extend(rooms.take(limit - found.len()));
        }
        Ok(found)
    }
}

/// A room as it is shown, where it is meant.
fn item(room: &RoomRecord, service: &str, query: &Query) -> Option<Element> {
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
    };
    query.finds(&channel).then(|| channel.to_element())
}

//! XEP-0313: Message Archive Management, with full-text search (XEP-0431) and preferences (XEP-0441).

mod deleted;
mod encryption;
mod ids;
mod readers;
mod senders;

use std::sync::Arc;

use bytes::Bytes;
use eider_base::waiting::{Overloaded, Place, Queue, WAIT_MAX, wait_for};
use eider_base::weak_map::WeakMap;
use eider_config::{ArchiveDefault as HostDefault, ArchiveForce, Config, Feature, Host};
use eider_core::account::cache::AccountCache;
use eider_core::messages::stanza_ids::{StanzaIds, imported_id, imported_time};
use eider_core::messages::{quotations, versions, with_files, without_markers};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::{Delivery, STANZA_OVERHEAD_BYTES};
use eider_storage::{
    AccountId, ArchiveDefault, ArchiveFilter, ArchivePage, ArchivePreferences, ArchivedRow,
    Direction, PageRequest, Position, Search, SearchPage, Storage, Timestamp,
};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::delay::Delay;
use eider_xmpp::payload::forwarding;
use eider_xmpp::payload::mam::{self, DefaultPolicy, Preferences, Query};
use eider_xmpp::payload::rsm::{self, Page};
use eider_xmpp::stanza::Stanza;
use tokio::sync::Semaphore;

use self::deleted::Deleted;
pub use self::encryption::HiddenEncryption;
pub use self::ids::metadata;
use self::ids::{named_ids, row_id};
use self::senders::sender;
pub use self::senders::{KeptSenders, Senders};
use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler, storage_error};

pub(crate) const SPEC: Spec = Spec {
    number: 313,
    name: "Message Archive Management",
    version: "1.1.3",
    status: Status::Complete,
    note: "",
    features: &[
        (Target::Account, ns::MAM),
        (Target::Account, ns::MAM_EXTENDED),
    ],
    switch: Some(Feature::Archive),
};

pub(crate) const FULLTEXT_SPEC: Spec = Spec {
    number: 431,
    name: "Full Text Search in MAM",
    version: "0.3.0",
    status: Status::Complete,
    note: "",
    features: &[(Target::Account, ns::FULLTEXT)],
    switch: Some(Feature::FullText),
};

pub(crate) const PREFERENCES_SPEC: Spec = Spec {
    number: 441,
    name: "Message Archive Management Preferences",
    version: "0.2.0",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::Archive),
};

/// The size limit of a page. If a page is truncated, the client requests the rest.
const MAX_PAGE_BYTES: usize = 256 * 1024;
/// The bytes that the `<result/>` wrapper adds to an archived message.
const WRAPPING_BYTES: usize = 512 + STANZA_OVERHEAD_BYTES;
/// The most rows that are counted for a query that asks only for the count.
const MAX_COUNTED: u32 = 100_000;

/// The archive that a request addresses, and the requester.
pub struct ArchiveRequest<'a> {
    pub config: &'a Config,
    /// The host of the account or room that owns the archive.
    pub host: &'a Host,
    pub owner: AccountId,
    pub archive: &'a BareJid,
    /// The session that gets the results.
    pub session: &'a SessionHandle,
    /// Set for the archive of a room, `None` for that of an account.
    pub senders: Option<Senders>,
    pub kept_senders: KeptSenders,
    /// Messages up to this position are hidden from the requester.
    pub hidden_up_to: Option<Position>,
    pub hidden_encryption: HiddenEncryption,
}

/// Queries, preferences and metadata of archives.
pub struct Archives {
    storage: Arc<dyn Storage>,
    cache: Arc<AccountCache>,
    ids: Arc<StanzaIds>,
    limiters: WeakMap<AccountId, Semaphore>,
}

fn refuse(condition: StanzaCondition) -> StanzaError {
    StanzaError::new(condition)
}

fn query_error(error: &mam::Error) -> StanzaError {
    let condition = match error {
        mam::Error::UnknownField(_) => StanzaCondition::FeatureNotImplemented,
        mam::Error::Form | mam::Error::Value(_) | mam::Error::Preferences => {
            StanzaCondition::BadRequest
        }
    };
    refuse(condition).text(error.to_string())
}

impl Archives {
    /// Creates the service. `ids` converts between archive positions and stanza-ids.
    pub fn new(
        storage: Arc<dyn Storage>,
        cache: Arc<AccountCache>,
        ids: Arc<StanzaIds>,
    ) -> Archives {
        Archives {
            storage,
            cache,
            ids,
            limiters: WeakMap::default(),
        }
    }

    /// The routes for queries, metadata and preferences.
    pub fn routes(self: &Arc<Self>) -> Vec<Route> {
        ["query", "metadata", "prefs"]
            .map(|name| Route {
                target: Target::Account,
                ns: ns::MAM,
                name,
                access: Access::Own,
                switch: Some(Feature::Archive),
                handler: handler(
                    self,
                    |this, request| async move { this.request(request).await },
                ),
            })
            .into()
    }

    async fn request(&self, request: Request) -> Answer {
        let session = request.own_session()?.clone();
        let account = session
            .account
            .ok_or_else(|| refuse(StanzaCondition::ServiceUnavailable))?;
        if request.payload.name() == "prefs" {
            return if request.set {
                self.set_preferences(&request, account).await
            } else {
                self.preferences(&request).await
            };
        }
        let own_archive = ArchiveRequest {
            config: &request.config,
            host: request.host(),
            owner: account,
            archive: &session.bare,
            session: &session,
            senders: None,
            kept_senders: KeptSenders::None,
            hidden_up_to: None,
            hidden_encryption: HiddenEncryption::Told,
        };
        self.answer(&own_archive, &request.payload, request.set)
            .await
    }

    /// Answers a query or a metadata request for any archive. The caller must have checked access.
    ///
    /// # Errors
    /// The error for the requester.
    pub async fn answer(
        &self,
        request: &ArchiveRequest<'_>,
        payload: &Element,
        set: bool,
    ) -> Answer {
        let deleted = Deleted::read(self, request).await?;
        match (payload.name(), set) {
            ("query", true) => self.query(request, payload, &deleted).await,
            ("query", false) => Ok(Some(mam::query_form(has_fulltext(
                request.config,
                request.host,
            )))),
            ("metadata", false) => metadata(
                &*self.storage,
                &self.ids,
                request.owner,
                request.archive,
                request.hidden_up_to.max(deleted.up_to(None)),
            )
            .await
            .map(Some),
            _ => Err(refuse(StanzaCondition::BadRequest)),
        }
    }

    /// Waits until the account has fewer than `archive.queries_per_account` queries in progress.
    pub(crate) async fn turn(
        &self,
        config: &Config,
        account: AccountId,
        name: &str,
    ) -> Result<Place, Overloaded> {
        let limiter = self.limiter(account, config.archive.queries_per_account);
        let turn = wait_for(Queue::Archive, name, WAIT_MAX, limiter.acquire_owned()).await?;
        Ok(turn.expect("a limiter is never closed"))
    }

    /// The semaphore that limits an account's concurrent queries.
    fn limiter(&self, account: AccountId, at_once: u32) -> Arc<Semaphore> {
        self.limiters
            .get_or_insert_with(&account, || Semaphore::new(at_once.max(1) as usize))
    }

    async fn query(
        &self,
        request: &ArchiveRequest<'_>,
        payload: &Element,
        deleted: &Deleted<'_>,
    ) -> Answer {
        let mut query = Query::parse(payload).map_err(|error| query_error(&error))?;
        if request.senders == Some(Senders::Hidden) && query.with.is_some() {
            // Filtering by sender would reveal the real JID behind a nickname. The room's own address selects all messages.
            let is_all = query
                .with
                .as_ref()
                .is_some_and(|with| *with == *request.archive.as_str());
            query.with = None;
            if !is_all {
                return Err(refuse(StanzaCondition::Forbidden));
            }
        }
        // `node` selects the archive of a pubsub node, which neither an account nor a room has.
        if query.node.is_some() {
            return Err(refuse(StanzaCondition::ItemNotFound));
        }
        if query.text.is_some() && !has_fulltext(request.config, request.host) {
            return Err(refuse(StanzaCondition::FeatureNotImplemented));
        }
        let paging = query.set.as_ref().map(rsm::Request::parse).transpose();
        let paging = paging
            .map_err(|_| refuse(StanzaCondition::BadRequest))?
            .unwrap_or_default();
        let (mut filter, page) = self.plan(request, &query, &paging).await?;
        if let (Some(Senders::After(boundary)), Some(_)) = (request.senders, &filter.with) {
            // A search by sender would identify anonymous messages as well.
            filter.after = filter.after.max(Some(boundary));
        }
        let with = filter.with.as_ref().map(|(with, _)| with.as_str());
        let hidden = request.hidden_up_to.max(deleted.up_to(with));
        filter.after = filter.after.max(hidden);
        let requester = request.session.account.unwrap_or(request.owner);
        let _turn = self
            .turn(request.config, requester, request.archive.as_str())
            .await?;
        let (mut found, addition) = if readers::is_requested(request, &query) {
            let found = readers::query(self, request, &filter, page).await;
            let (found, readers) = found.map_err(|error| storage_error(&error))?;
            (found, Some(readers))
        } else {
            let found = self.read(request.owner, &query, &filter, page).await;
            let found = found.map_err(|error| storage_error(&error))?;
            let whole_words = whole_words_beyond(&found, page.direction)
                .map(|last| mam::whole_words(self.ids.encode(request.owner, last.0)));
            (found.page, whole_words)
        };
        if request.senders.is_some() {
            quotations::remove_deleted(&*self.storage, &self.ids, request.owner, &mut found.rows)
                .await;
        }

        let encryption = match hidden {
            Some(hidden) if query.wants_hidden_encryption && found.complete => {
                encryption::report(self, request, with, hidden).await
            }
            _ => None,
        };
        let fin = self.send(request, &query, &page, found, deleted);
        Ok(Some(fin.with_children(addition).with_children(encryption)))
    }

    async fn read(
        &self,
        owner: AccountId,
        query: &Query,
        filter: &ArchiveFilter,
        page: PageRequest,
    ) -> Result<SearchPage, eider_storage::Error> {
        let storage = &*self.storage;
        let found = if let Some(ids) = &query.changes_of {
            versions::changes_of(storage, owner, filter, page, ids).await
        } else if query.is_only_files {
            with_files::query(storage, owner, filter, page).await
        } else if query.text.is_some() {
            return Search::new(storage, owner, filter).page(page).await;
        } else if query.omits_markers {
            without_markers::query(storage, owner, filter, page).await
        } else {
            storage.archive_query(owner, filter, &page).await
        };
        found.map(SearchPage::from)
    }

    /// Converts the query to a storage filter and page. Ids that are not in the archive are refused (§4.1.3, §4.3.2).
    async fn plan(
        &self,
        request: &ArchiveRequest<'_>,
        query: &Query,
        paging: &rsm::Request,
    ) -> Result<(ArchiveFilter, PageRequest), StanzaError> {
        let account = request.owner;
        let positions = self
            .ids
            .find(&*self.storage, account, &named_ids(query, paging))
            .await;
        let positions = positions.map_err(|error| storage_error(&error))?;
        let position = |id: &String| -> Result<Position, StanzaError> {
            let position = positions.get(id).copied();
            position.ok_or_else(|| refuse(StanzaCondition::ItemNotFound))
        };
        let mut filter = ArchiveFilter {
            with: query
                .with
                .as_ref()
                .map(|jid| (jid.bare_str().to_owned(), jid.resource().map(str::to_owned))),
            start: query.start.map(Timestamp),
            end: query.end.map(Timestamp),
            after: query.after_id.as_ref().map(position).transpose()?,
            before: query.before_id.as_ref().map(position).transpose()?,
            ids: query
                .ids
                .as_ref()
                .map(|ids| ids.iter().map(position).collect())
                .transpose()?,
            text: query.text.clone(),
        };
        let (direction, anchor) = match &paging.position {
            rsm::Position::First => (Direction::Forward, None),
            rsm::Position::After(id) => (Direction::Forward, Some(position(id)?)),
            rsm::Position::Before(id) => (Direction::Backward, Some(position(id)?)),
            rsm::Position::Last => (Direction::Backward, None),
            rsm::Position::Index(_) => {
                return Err(refuse(StanzaCondition::FeatureNotImplemented));
            }
        };
        // `until` is the id in a `<before/>` that comes with an `<after/>`. It selects the messages between the two.
        if let Some(until) = &paging.until {
            let until = position(until)?;
            filter.before = Some(filter.before.map_or(until, |before| before.min(until)));
        }
        let named_positions: Vec<Position> = positions.values().copied().collect();
        // An id that this server has issued is decoded without a query, so its message may have been deleted.
        self.all_exist(account, &named_positions).await?;
        let config = &request.config.archive;
        let limit = paging
            .max
            .unwrap_or(config.page_messages)
            .min(config.page_max_messages);
        // A limit of 0 asks only for the count (XEP-0059 §2.7). For any other page, nothing is counted.
        let count_max = if limit == 0 { MAX_COUNTED } else { 0 };
        Ok((
            filter,
            PageRequest {
                direction,
                anchor,
                limit,
                bytes_max: MAX_PAGE_BYTES as u64,
                count_max,
            },
        ))
    }

    async fn all_exist(&self, account: AccountId, named: &[Position]) -> Result<(), StanzaError> {
        if named.is_empty() {
            return Ok(());
        }
        let exist = self.storage.archive_exists(account, named).await;
        let exist = exist.map_err(|error| storage_error(&error))?;
        if exist.iter().all(|exists| *exists) {
            Ok(())
        } else {
            Err(refuse(StanzaCondition::ItemNotFound))
        }
    }

    /// Sends the results, then answers with `<fin/>`.
    fn send(
        &self,
        request: &ArchiveRequest<'_>,
        query: &Query,
        page: &PageRequest,
        archive_page: ArchivePage,
        deleted: &Deleted<'_>,
    ) -> Element {
        let backwards = page.direction == Direction::Backward;
        let rows = rows_that_fit(&archive_page.rows, backwards, MAX_PAGE_BYTES);
        let complete = archive_page.complete && rows.len() == archive_page.rows.len();
        // With Bind 2, offline messages are fetched from the archive, and acknowledging a result clears its delivery debt.
        let counts_as_delivery =
            request.session.fetches_owed() && request.session.account == Some(request.owner);
        let delivery = |row: &ArchivedRow| {
            Some(Delivery {
                debt: (counts_as_delivery && row.flags.debt).then_some(row.pos),
                ..Delivery::answer(self.result(request, query, row)?)
            })
        };
        let visible = rows.iter().filter(|row| !deleted.hides(row));
        let mut results: Vec<Delivery> = visible.filter_map(delivery).collect();
        if query.flip {
            results.reverse();
        }
        for result in results {
            let _ = request.session.mailbox.push(result);
        }
        let id = |row: &ArchivedRow| row_id(&self.ids, request.owner, request.archive, row);
        let ends = rows.first().map(id).zip(rows.last().map(id));
        let set = Page {
            ends: ends
                .as_ref()
                .map(|(first, last)| (first.as_str(), last.as_str())),
            index: None,
            count: archive_page
                .count
                .and_then(|count| usize::try_from(count).ok()),
        };
        mam::fin(complete, set.to_element())
    }

    /// §4.2: wraps an archived message in a `<result/>` for the requester.
    fn result(
        &self,
        request: &ArchiveRequest<'_>,
        query: &Query,
        row: &ArchivedRow,
    ) -> Option<Stanza> {
        let account = request.owner;
        let Ok(mut stored) = Stanza::parse_stored(row.bytes.clone()) else {
            tracing::error!(%account, position = row.pos.0, "cannot parse an archived message; it is left out of the results");
            return None;
        };
        // An imported message keeps the id and the time that it had on the old server.
        let old_id = imported_id(&stored, request.archive.as_str());
        let is_imported = old_id.is_some() || row.pos.is_imported();
        let original_time = is_imported.then(|| imported_time(&stored, request.archive.as_str()));
        if request.shows_sender(row.pos) || request.keeps_sender(row, &stored) {
            stored = stored.rewrite().append(&sender(row)).build();
        }
        let result = Element::new("result", ns::MAM)
            .with_attr_opt("queryid", query.query_id.as_deref())
            .with_attr(
                "id",
                old_id.unwrap_or_else(|| self.ids.encode(account, row.pos.0)),
            );
        let message = Element::new("message", ns::CLIENT)
            .with_attr("from", request.archive.as_str())
            .with_attr("to", request.session.full.as_str())
            .with_child(result);
        let delay = Delay::new(
            original_time.flatten().unwrap_or(row.at.0),
            request.archive.clone(),
        );
        let mut forwarded = String::with_capacity(row.bytes.len() + WRAPPING_BYTES);
        forwarding::write(&mut forwarded, &stored, Some(&delay));
        let xml = message.to_xml();
        // Insert the forwarded message into the empty `<result/>` as text, which avoids building an element tree for it.
        let (before, after) = xml.split_once("/></message>").expect("the result is empty");
        let xml = format!("{before}>{forwarded}</result></message>{after}");
        Stanza::parse_stored(Bytes::from(xml)).ok()
    }

    async fn preferences(&self, request: &Request) -> Answer {
        let cached = self.cache.load(&request.to).await;
        let cached = cached.map_err(|error| storage_error(&error))?;
        let chosen = cached.and_then(|cached| cached.archive_preferences.clone());
        Ok(Some(effective(request.host(), chosen).to_element()))
    }

    async fn set_preferences(&self, request: &Request, account: AccountId) -> Answer {
        if request.host().archive_force != ArchiveForce::None {
            return Err(refuse(StanzaCondition::NotAllowed));
        }
        let wanted = Preferences::parse(&request.payload).map_err(|error| query_error(&error))?;
        let bytes: usize = wanted
            .always
            .iter()
            .chain(&wanted.never)
            .map(String::len)
            .sum();
        if bytes > request.config.limits.preferences_bytes as usize {
            return Err(StanzaError::over("preferences_bytes"));
        }
        let stored = ArchivePreferences {
            default: match wanted.default {
                DefaultPolicy::Always => ArchiveDefault::Always,
                DefaultPolicy::Never => ArchiveDefault::Never,
                DefaultPolicy::Roster => ArchiveDefault::Roster,
            },
            always: wanted.always.clone(),
            never: wanted.never.clone(),
        };
        let written = self.storage.archive_preferences_set(account, &stored).await;
        self.cache.forget(request.to.as_str());
        written.map_err(|error| storage_error(&error))?;
        Ok(Some(wanted.to_element()))
    }
}

/// Whether archives of a host can be searched by words.
pub fn has_fulltext(config: &Config, host: &Host) -> bool {
    let on = |feature| host.has(feature);
    config.archive.full_text && on(Feature::FullText) && on(Feature::Archive)
}

/// The preferences in effect: those that the host forces, else the account's own, else the host's default.
fn effective(host: &Host, chosen: Option<ArchivePreferences>) -> Preferences {
    let with_default = |default| Preferences {
        default,
        always: Vec::new(),
        never: Vec::new(),
    };
    match (host.archive_force, chosen) {
        (ArchiveForce::On, _) => with_default(DefaultPolicy::Always),
        (ArchiveForce::Off, _) => with_default(DefaultPolicy::Never),
        (ArchiveForce::None, Some(chosen)) => Preferences {
            default: match chosen.default {
                ArchiveDefault::Always => DefaultPolicy::Always,
                ArchiveDefault::Never => DefaultPolicy::Never,
                ArchiveDefault::Roster => DefaultPolicy::Roster,
            },
            always: chosen.always,
            never: chosen.never,
        },
        (ArchiveForce::None, None) => with_default(match host.archive {
            HostDefault::Always => DefaultPolicy::Always,
            HostDefault::Never => DefaultPolicy::Never,
            HostDefault::Roster => DefaultPolicy::Roster,
        }),
    }
}

/// The rows that fit into the size limit, counted in the paging direction. The first always fits.
fn rows_that_fit(rows: &[ArchivedRow], backwards: bool, max_bytes: usize) -> &[ArchivedRow] {
    let mut sum = 0usize;
    let mut fits = |row: &ArchivedRow| {
        sum = sum.saturating_add(row.bytes.len() + WRAPPING_BYTES);
        sum <= max_bytes
    };
    let count = if backwards {
        rows.iter().rev().take_while(|row| fits(row)).count()
    } else {
        rows.iter().take_while(|row| fits(row)).count()
    };
    let count = count.max(1).min(rows.len());
    if backwards {
        &rows[rows.len() - count..]
    } else {
        &rows[..count]
    }
}

/// The row at which a client continues a search, unless the size limit ends the page before it.
fn whole_words_beyond(found: &SearchPage, direction: Direction) -> Option<Position> {
    let last = found.whole_words_beyond?;
    let backwards = direction == Direction::Backward;
    let sent = rows_that_fit(&found.page.rows, backwards, MAX_PAGE_BYTES);
    let is_beyond = |row: &ArchivedRow| match direction {
        Direction::Forward => row.pos > last,
        Direction::Backward => row.pos < last,
    };
    (sent.len() == found.page.rows.len() || sent.iter().any(is_beyond)).then_some(last)
}

#[cfg(test)]
mod tests {
    use eider_storage::{MessageKind, RowFlags};

    use super::*;

    fn rows(sizes: &[usize]) -> Vec<ArchivedRow> {
        let row = |(at, size): (usize, &usize)| ArchivedRow {
            pos: Position(at as i64 + 1),
            at: Timestamp(0),
            flags: RowFlags::default(),
            kind: MessageKind::Chat,
            peer: "a@b".into(),
            peer_resource: None,
            bytes: Bytes::from(vec![b'x'; *size]),
        };
        sizes.iter().enumerate().map(row).collect()
    }

    #[test]
    fn an_oversized_page_is_truncated_in_paging_direction() {
        let rows = rows(&[1000, 1000, 1000]);
        let two = 2 * (1000 + WRAPPING_BYTES);
        let positions = |rows: &[ArchivedRow]| rows.iter().map(|r| r.pos.0).collect::<Vec<_>>();
        assert_eq!(positions(rows_that_fit(&rows, false, two)), [1, 2]);
        assert_eq!(positions(rows_that_fit(&rows, true, two)), [2, 3]);
        assert_eq!(positions(rows_that_fit(&rows, true, 10)), [3]);
        assert!(rows_that_fit(&[], false, 10).is_empty());
    }

    #[test]
    fn a_search_does_not_continue_beyond_results_that_were_not_sent() {
        let beyond = |sizes: &[usize], last| {
            let found = SearchPage {
                page: ArchivePage {
                    rows: rows(sizes),
                    ..ArchivePage::default()
                },
                whole_words_beyond: Some(Position(last)),
            };
            whole_words_beyond(&found, Direction::Backward).map(|pos| pos.0)
        };
        assert_eq!(beyond(&[10, 10, 10], 1), Some(1));
        assert_eq!(beyond(&[MAX_PAGE_BYTES, 10, 10], 1), None);
        assert_eq!(beyond(&[MAX_PAGE_BYTES, 10, 10], 3), Some(3));
    }

    #[test]
    fn a_forced_host_setting_overrides_preferences() {
        let mut host = Host::named("example.org");
        let chosen = ArchivePreferences {
            default: ArchiveDefault::Never,
            ..Default::default()
        };
        assert_eq!(effective(&host, None).default, DefaultPolicy::Always);
        assert_eq!(
            effective(&host, Some(chosen.clone())).default,
            DefaultPolicy::Never
        );
        host.archive_force = ArchiveForce::On;
        assert_eq!(
            effective(&host, Some(chosen)).default,
            DefaultPolicy::Always
        );
    }
}

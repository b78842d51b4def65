//! Searches archives, debts and the outbox for a message. A client's id has no index, so each search has a limit, and notes when
//! it has reached it.

use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, PageRequest, Position, Timestamp,
};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::stanza_id;
use eider_xmpp::stanza::{Kind, Stanza};

use crate::acting;
use crate::operations::messages::MessageStatus;
use crate::operations::{Context, Limit, host_of, rooms};
use crate::protocol::Failure;

const PAGE_ROWS: u32 = 500;
const PAGE_BYTES: u64 = 1 << 20;
/// The most pages that are read from one archive, from one account's debts, or from the outbox.
pub(super) const PAGES_MAX: usize = 10;
/// The most remote domains whose queues are read if the recipient is not known.
const DOMAINS_MAX: usize = 50;
/// The sender's and the recipient's row of a message are written at most this far apart, also by two members.
const COPY_SECONDS: i64 = 60;

/// The state of one request.
pub(super) struct Search<'a> {
    pub context: &'a Context,
    /// The account or the room that the caller has named.
    pub subject: Archive,
    pub is_room: bool,
    /// The other side, if it is known.
    pub with: Option<BareJid>,
    pub id: String,
    pub not_searched: Vec<String>,
}

/// An account or a room.
#[derive(Clone)]
pub(super) struct Archive {
    pub owner: AccountId,
    pub address: BareJid,
}

/// A row with its parsed stanza.
pub(super) struct Found {
    pub row: ArchivedRow,
    pub stanza: Stanza,
}

impl Found {
    pub fn parse(row: ArchivedRow) -> Option<Self> {
        let stanza = Stanza::parse_stored(row.bytes.clone()).ok()?;
        Some(Self { row, stanza })
    }
}

/// What a search looks for.
#[derive(Clone, Copy)]
pub(super) enum Wanted<'a> {
    /// A message that has the requested id as its `id` or its origin-id.
    Id,
    /// The same message as this row of its sender. A client can use an id more than once, so more than the id must be equal.
    CopyOf(&'a Found),
    /// The error that has returned the message in this row.
    ErrorFor(&'a Found),
}

impl<'a> Search<'a> {
    pub async fn new(request: MessageStatus, context: &'a Context) -> Result<Self, Failure> {
        if request.id.is_empty() || request.id.contains('\0') {
            return Err(Failure::usage(
                "the message's id must not be empty or contain NUL",
            ));
        }
        let with = request.with.as_deref().map(acting::address).transpose()?;

        let room = rooms::named(&request.account, &context.config).ok();
        let owner = match &room {
            Some(room) => rooms::record(context.storage(), room).await?.id,
            None => {
                let account = context.account(&request.account)?;
                context.account_id(&account).await?
            }
        };
        let address = acting::address(&request.account)?.bare();
        Ok(Self {
            context,
            subject: Archive { owner, address },
            is_room: room.is_some(),
            with: with.map(|with| with.bare()),
            id: request.id,
            not_searched: Vec::new(),
        })
    }

    /// Whether the caller may learn what the host of this address has stored and decided.
    pub fn administers(&self, address: &str) -> bool {
        let hosts = &self.context.caller.hosts;
        *hosts == Limit::All
            || host_of(address, &self.context.config).is_some_and(|host| hosts.allows(host))
    }

    pub fn note_not_searched(&mut self, what: String) {
        if !self.not_searched.contains(&what) {
            self.not_searched.push(what);
        }
    }

    fn matches(&self, wanted: Wanted<'_>, stanza: &Stanza, at: Timestamp) -> bool {
        match wanted {
            Wanted::Id => {
                stanza.id().as_deref() == Some(self.id.as_str())
                    || stanza_id::origin_id(stanza).as_ref() == Some(&self.id)
            }
            Wanted::CopyOf(sent) => {
                let content =
                    |stanza: &Stanza| Vec::from_iter(stanza.children().map(|one| one.element()));
                let (earliest, latest) = copy_period(sent);
                (earliest..=latest).contains(&at)
                    && stanza.id() == sent.stanza.id()
                    && stanza.from() == sent.stanza.from()
                    && content(stanza) == content(&sent.stanza)
            }
            Wanted::ErrorFor(sent) => {
                let has_id = stanza.id().is_some() && stanza.id() == sent.stanza.id();
                has_id && stanza.is_error() && at >= sent.row.at
            }
        }
    }

    fn newest(&self, wanted: Wanted<'_>, rows: Vec<ArchivedRow>) -> Option<Found> {
        let mut parsed = rows.into_iter().rev().filter_map(Found::parse);
        parsed.find(|found| self.matches(wanted, &found.stanza, found.row.at))
    }

    /// The newest archived message with `peer` that matches, within `pages`.
    pub async fn in_archive(
        &mut self,
        archive: &Archive,
        peer: Option<&BareJid>,
        wanted: Wanted<'_>,
        pages: usize,
    ) -> Result<Option<Found>, Failure> {
        let (start, end) = match wanted {
            Wanted::CopyOf(sent) => Some(copy_period(sent)).unzip(),
            Wanted::Id | Wanted::ErrorFor(_) => (None, None),
        };
        let filter = ArchiveFilter {
            with: peer.map(|peer| (peer.as_str().to_owned(), None)),
            start,
            end,
            ..ArchiveFilter::default()
        };
        let mut request = PageRequest {
            direction: Direction::Backward,
            anchor: None,
            limit: PAGE_ROWS,
            bytes_max: PAGE_BYTES,
            count_max: 0,
        };

        let (storage, address) = (self.context.storage(), &archive.address);
        let mut rest = format!("older messages of {address}; a stanza-id finds those too");
        for _ in 0..pages {
            let page = storage
                .archive_query_available(archive.owner, &filter, &request)
                .await?;
            request.anchor = page.rows.first().map(|row| row.pos);
            let found = self.newest(wanted, page.rows);
            if found.is_some() || page.complete {
                return Ok(found);
            }
            if page.is_cut_short || request.anchor.is_none() {
                rest =
                    format!("older messages of {address}, whose archive database is unavailable");
                break;
            }
        }
        self.note_not_searched(rest);
        Ok(None)
    }

    /// A matching message from `peer` that waits for an account. Unlike the archive, this includes unarchived messages.
    pub async fn in_debts(
        &mut self,
        account: &Archive,
        peer: Option<&BareJid>,
        wanted: Wanted<'_>,
    ) -> Result<Option<Found>, Failure> {
        let (storage, mut after) = (self.context.storage(), Position(0));
        for _ in 0..PAGES_MAX {
            let mut page = storage
                .archive_debts(account.owner, after, PAGE_ROWS, PAGE_BYTES)
                .await?;
            page.rows
                .retain(|row| peer.is_none_or(|peer| row.peer == peer.as_str()));
            let found = self.newest(wanted, page.rows);
            if found.is_some() || page.complete {
                return Ok(found);
            }
            after = page.up_to;
        }
        let address = &account.address;
        self.note_not_searched(format!("the newest messages that wait for {address}"));
        Ok(None)
    }

    /// A matching message of the subject that is queued for the server of `peer`, or else for any server, with its time.
    pub async fn in_outbox(
        &mut self,
        peer: Option<&BareJid>,
        wanted: Wanted<'_>,
    ) -> Result<Option<(Stanza, Timestamp)>, Failure> {
        let (storage, sender) = (self.context.storage(), self.subject.address.clone());
        let mut domains = Vec::from_iter(peer.map(|peer| peer.domain().to_owned()));
        if peer.is_none() {
            let pairs = storage.outbox_pairs().await?.into_iter();
            let own = pairs.filter(|(from, _)| from == sender.domain());
            domains.extend(own.map(|(_, to)| to));
        }

        let is_addressed = |stanza: &Stanza| {
            let (from, to) = (stanza.from(), stanza.to());
            from.is_some_and(|from| from.bare_str() == sender.as_str())
                && peer.is_none_or(|peer| to.is_some_and(|to| to.bare_str() == peer.as_str()))
        };
        let mut is_complete = domains.len() <= DOMAINS_MAX;
        let mut bytes_left = PAGES_MAX as u64 * PAGE_BYTES;
        for domain in domains.iter().take(DOMAINS_MAX) {
            let (mut after, mut has_ended) = (0, false);
            while !has_ended && bytes_left > 0 {
                let page = storage
                    .outbox_read(sender.domain(), domain, after, PAGE_ROWS, PAGE_BYTES)
                    .await?;
                has_ended = page.is_empty();
                for queued in page {
                    after = queued.seq;
                    bytes_left = bytes_left.saturating_sub(queued.bytes.len() as u64);
                    if let Ok(stanza) = Stanza::parse_stored(queued.bytes)
                        && stanza.kind() == Kind::Message
                        && is_addressed(&stanza)
                        && self.matches(wanted, &stanza, queued.at)
                    {
                        return Ok(Some((stanza, queued.at)));
                    }
                }
            }
            is_complete &= has_ended;
        }
        if !is_complete {
            self.note_not_searched("a part of the queues for remote servers".to_owned());
        }
        Ok(None)
    }
}

/// The earliest and the latest time of another copy of a sent message.
fn copy_period(sent: &Found) -> (Timestamp, Timestamp) {
    let (at, margin) = (sent.row.at.0, COPY_SECONDS * 1_000_000);
    (Timestamp(at - margin), Timestamp(at + margin))
}

//! Reads the newest messages of one conversation, to find a message by the id that its sender gave it. That id has no index.

use eider_storage::{
    AccountId, ArchiveFilter, ArchivedRow, Direction, Error, PageRequest, Position, Storage,
};
use eider_xmpp::stanza::Stanza;

use super::versions::{Version, private_sender};

/// The rows of each query. The wanted message is usually among the newest, and the sum limits the search.
const PAGE_ROWS: [u32; 5] = [4, 96, 400, 750, 750];
/// The pages of a search that only the message's sender waits for: 20,000 rows.
const DEEP_PAGE_ROWS: [u32; 29] = {
    let mut rows = [750; 29];
    (rows[0], rows[1], rows[2]) = (PAGE_ROWS[0], PAGE_ROWS[1], PAGE_ROWS[2]);
    rows
};
const PAGE_BYTES: u64 = 1 << 20;

/// The messages that one side of a conversation has sent, newest first.
#[derive(Clone)]
pub struct RecentMessages<'a> {
    storage: &'a dyn Storage,
    owner: AccountId,
    peer: &'a str,
    outgoing: bool,
    /// If set, only the private messages with this occupant id are read.
    occupant: Option<&'a str>,
    /// The rest of the current page, oldest first.
    rows: Vec<ArchivedRow>,
    anchor: Option<Position>,
    pages_left: &'static [u32],
    /// Whether the last page is repeated until the oldest message.
    is_unlimited: bool,
    /// Whether the last page has reached the oldest message.
    is_complete: bool,
}

impl<'a> RecentMessages<'a> {
    /// The archived messages from the bare JID `peer` to `owner`, or the reverse if `outgoing` is set.
    pub fn archived(
        storage: &'a dyn Storage,
        owner: AccountId,
        peer: &'a str,
        outgoing: bool,
    ) -> Self {
        Self {
            storage,
            owner,
            peer,
            outgoing,
            occupant: None,
            rows: Vec::new(),
            anchor: None,
            pages_left: &PAGE_ROWS,
            is_unlimited: false,
            is_complete: false,
        }
    }

    /// Starts below `position` instead of at the newest message.
    pub fn before(mut self, position: Position) -> Self {
        self.anchor = Some(position);
        self.rows.retain(|row| row.pos < position);
        self
    }

    /// Reads only the private messages of one occupant, if an occupant id is given.
    pub(super) fn of_occupant(mut self, occupant: Option<&'a str>) -> Self {
        self.occupant = occupant;
        self
    }

    /// Searches ten times as far back.
    pub(super) fn deep(mut self) -> Self {
        self.pages_left = &DEEP_PAGE_ROWS;
        self
    }

    /// Searches back to the oldest message.
    pub(super) fn unlimited(mut self) -> Self {
        self.is_unlimited = true;
        self
    }

    /// After the end of the search: whether it has seen every message, instead of ending at its limit.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// The messages from `peer` that wait for delivery to `owner`, even if they are not archived.
    pub(super) async fn undelivered(
        storage: &'a dyn Storage,
        owner: AccountId,
        peer: &'a str,
    ) -> Result<Self, Error> {
        let (limit, bytes_max) = (
            PAGE_ROWS.iter().sum::<u32>(),
            PAGE_BYTES * PAGE_ROWS.len() as u64,
        );
        let page = storage
            .archive_debts(owner, Position(0), limit, bytes_max)
            .await?;
        Ok(Self {
            rows: page.rows,
            pages_left: &[],
            is_complete: page.complete,
            ..Self::archived(storage, owner, peer, false)
        })
    }

    /// The next older message, or `None` at the end of the search.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn older(&mut self) -> Result<Option<(Position, Stanza)>, Error> {
        let found = self.older_version().await?;
        Ok(found.map(|version| (version.position, version.stanza)))
    }

    pub(super) async fn older_version(&mut self) -> Result<Option<Version>, Error> {
        self.older_version_if(|_| true).await
    }

    /// Skips the messages whose XML is not wanted, without parsing them.
    pub(super) async fn older_version_if(
        &mut self,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<Option<Version>, Error> {
        loop {
            while let Some(row) = self.rows.pop() {
                if row.peer == self.peer
                    && row.flags.outgoing == self.outgoing
                    && is_wanted(&row.bytes)
                    && let Some(version) = Version::parse(&row)
                    && (self.occupant.is_none()
                        || private_sender(&version.stanza).as_deref() == self.occupant)
                {
                    return Ok(Some(version));
                }
            }
            let Some((&limit, rest)) = self.pages_left.split_first() else {
                return Ok(None);
            };
            let filter = ArchiveFilter {
                with: Some((self.peer.to_owned(), None)),
                ..ArchiveFilter::default()
            };
            let request = PageRequest {
                direction: Direction::Backward,
                anchor: self.anchor,
                limit,
                bytes_max: PAGE_BYTES,
                count_max: 0,
            };
            let page = self
                .storage
                .archive_query(self.owner, &filter, &request)
                .await?;
            self.is_complete = page.complete;
            let is_repeated = self.is_unlimited && rest.is_empty() && !page.rows.is_empty();
            if page.complete {
                self.pages_left = &[];
            } else if !page.is_cut_short && !is_repeated {
                // A page is cut short if an archive database with older rows is unavailable. It does not count, so that the next
                // query reports that failure, and the search does not end as if the message did not exist.
                self.pages_left = rest;
            }
            self.anchor = page.rows.first().map(|row| row.pos);
            self.rows = page.rows;
        }
    }
}

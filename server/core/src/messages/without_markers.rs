//! Reads an archive without its read markers (XEP-0333) and receipts (XEP-0184). In a large group they outnumber the messages.

use eider_storage::{
    AccountId, ArchiveFilter, ArchivePage, ArchivedRow, Error, PageRequest, Storage,
};
use eider_xmpp::ns;
use eider_xmpp::payload::hints;
use eider_xmpp::payload::visible::{is_retraction, visible};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use super::selection;

/// Whether a row is only a marker or a receipt.
pub fn is_marker(row: &ArchivedRow) -> bool {
    Stanza::parse_stored(row.bytes.clone()).is_ok_and(|stanza| {
        hints::has_marker(&stanza)
            && visible(&stanza).is_none()
            && !is_retraction(&stanza)
            && !stanza.has("reactions", ns::REACTIONS)
    })
}

/// One page without markers, within the limits of `selection::query`.
pub fn query<'a>(
    storage: &'a dyn Storage,
    owner: AccountId,
    filter: &'a ArchiveFilter,
    page: PageRequest,
) -> BoxFuture<'a, Result<ArchivePage, Error>> {
    selection::query(storage, owner, filter, page, |row| !is_marker(row))
}

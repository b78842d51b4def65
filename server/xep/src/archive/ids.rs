//! Converts between archive rows and the stanza-ids in queries and answers. An imported message keeps the id from its old
//! server.

use eider_core::messages::stanza_ids::StanzaIds;
use eider_storage::{AccountId, ArchiveFilter, ArchivedRow, PageRequest, Position, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::{mam, rsm};
use eider_xmpp::stanza::Stanza;

use crate::storage_error;

/// All ids that a query refers to.
pub(super) fn named_ids(query: &mam::Query, page: &rsm::Request) -> Vec<String> {
    let anchor = match &page.position {
        rsm::Position::After(id) | rsm::Position::Before(id) => Some(id),
        _ => None,
    };
    let bounds = query
        .after_id
        .iter()
        .chain(&query.before_id)
        .chain(&page.until);
    bounds
        .chain(anchor)
        .chain(query.ids.iter().flatten())
        .cloned()
        .collect()
}

/// The id of a row in the archive of `owner`, whose address is `by`.
pub(super) fn row_id(ids: &StanzaIds, owner: AccountId, by: &BareJid, row: &ArchivedRow) -> String {
    match Stanza::parse_stored(row.bytes.clone()) {
        Ok(stored) => ids.of(owner, by.as_str(), row.pos, &stored),
        Err(_) => ids.encode(owner, row.pos.0),
    }
}

/// The stanza-id of the message at a position. To save a query, the row is read only if the position is in the range for
/// imported history. A message that was imported later thus gets this server's id instead of its old one. Queries accept both.
async fn id_at(
    storage: &dyn Storage,
    ids: &StanzaIds,
    owner: AccountId,
    by: &BareJid,
    position: Position,
) -> Result<String, StanzaError> {
    let mut row = None;
    if position.is_imported() {
        let found = storage.archive_row(owner, position).await;
        row = found.map_err(|error| storage_error(&error))?;
    }
    Ok(match row {
        Some(row) => row_id(ids, owner, by, &row),
        None => ids.encode(owner, position.0),
    })
}

/// §5: the first and the last visible message of the archive of `owner`, whose address is `by`.
pub async fn metadata(
    storage: &dyn Storage,
    ids: &StanzaIds,
    owner: AccountId,
    by: &BareJid,
    hidden_up_to: Option<Position>,
) -> Result<Element, StanzaError> {
    let failed = |error| storage_error(&error);
    let mut found = storage.archive_metadata(owner).await.map_err(failed)?;
    if hidden_up_to.is_some() {
        let visible = ArchiveFilter {
            after: hidden_up_to,
            ..ArchiveFilter::default()
        };
        let page = storage
            .archive_query(owner, &visible, &PageRequest::FIRST_ROW)
            .await;
        found.first = page
            .map_err(failed)?
            .rows
            .pop()
            .map(|row| (row.pos, row.at));
    }
    let Some((first, last)) = found.first.zip(found.last) else {
        return Ok(mam::metadata(None));
    };
    let start = Box::pin(id_at(storage, ids, owner, by, first.0)).await?;
    let end = Box::pin(id_at(storage, ids, owner, by, last.0)).await?;
    Ok(mam::metadata(Some([(&start, first.1.0), (&end, last.1.0)])))
}

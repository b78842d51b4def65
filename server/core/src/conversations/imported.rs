//! Finds the messages that imported marks name. Those have the stanza-ids of another installation, which need a query.

use std::collections::HashMap;

use eider_storage::{AccountId, Error, Position, Storage};

use crate::messages::stanza_ids::StanzaIds;

/// Positions by stanza-id.
pub(super) type ImportedMarks = HashMap<String, Position>;

/// Looks up, in the archive of `owner`, those of the marks that this installation has not issued.
pub(super) async fn find(
    storage: &dyn Storage,
    ids: &StanzaIds,
    owner: AccountId,
    marks: &[&str],
) -> Result<ImportedMarks, Error> {
    let is_foreign = |id: &str| ids.decode(owner, id).is_none() && ids.issuer(id).is_none();
    let foreign = marks.iter().filter(|id| is_foreign(id));
    let foreign = Vec::from_iter(foreign.map(|id| String::from(*id)));
    let mut positions = ids.find(storage, owner, &foreign).await?;
    // A message that was imported late follows this server's own, which the mark must not cover.
    positions.retain(|_, position| position.is_imported());
    Ok(positions)
}

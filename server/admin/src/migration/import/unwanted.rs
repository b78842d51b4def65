//! Finds the records that an import must not store: the messages and pubsub nodes of erased accounts, and the messages that were
//! exported from the same archive.

use std::collections::HashSet;

use eider_base::sealed_ids::{ID_LEN, STANZA_ID_KEY, SealedIds};
use eider_core::messages::stanza_ids::StanzaIds;
use eider_import::record::{Message, Node, Record};
use eider_storage::Error;

use super::convert::address;
use super::owner::{Owner, Values, name_mark};
use crate::erasure::lookup::ErasedAccounts;

pub(super) struct ImportExclusions<'a> {
    erased: &'a ErasedAccounts,
    /// Loaded only if an id looks like one of this server's.
    ids: Option<StanzaIds>,
    /// The nodes of a pubsub service that an erasure would have deleted. Their items are skipped because the node is missing.
    abandoned: HashSet<String>,
}

fn message(record: &Record) -> Option<&Message> {
    match record {
        Record::Archived(message) | Record::Offline(message) => Some(message),
        _ => None,
    }
}

/// Whether an address was erased, and has not been imported again since.
async fn stays_erased(
    owner: &Owner<'_>,
    erased: &ErasedAccounts,
    jid: &str,
) -> Result<bool, Error> {
    let jid = address(jid).ok().map(|jid| jid.bare());
    let Some(jid) = jid.filter(|jid| erased.has(jid.as_str())) else {
        return Ok(false);
    };
    let localpart = jid.localpart().unwrap_or_default();
    let Some(id) = owner.storage.account_id(jid.domain(), localpart).await? else {
        return Ok(true);
    };
    let mark = name_mark(owner.storage, &jid).await?;
    Ok(mark.is_none_or(|mark| mark != id.0.to_be_bytes()))
}

/// Whether only erased accounts own a node, may publish to it and have posted to it. An erasure deletes such nodes, and leaves the
/// account's posts in all others.
async fn is_abandoned(
    owner: &Owner<'_>,
    erased: &ErasedAccounts,
    node: &Node,
) -> Result<bool, Error> {
    let mut publishers = Vec::new();
    for (jid, affiliation) in &node.affiliations {
        if matches!(affiliation.as_str(), "owner" | "publisher" | "publish-only") {
            publishers.push(jid);
        }
    }
    if publishers.is_empty() {
        return Ok(false);
    }
    for jid in publishers.into_iter().chain(&node.posters) {
        if !stays_erased(owner, erased, jid).await? {
            return Ok(false);
        }
    }
    // A node that has outlasted the erasure is used by others here, and skipping it would remove its imported affiliations.
    let stored = owner.storage.pubsub_node(owner.jid.as_str(), &node.node);
    Ok(stored.await?.is_none())
}

impl<'a> ImportExclusions<'a> {
    pub async fn load(
        owner: &Owner<'_>,
        records: &[Record],
        erased: &'a ErasedAccounts,
    ) -> Result<ImportExclusions<'a>, Error> {
        let may_be_own = records.iter().any(|record| {
            let id = message(record).and_then(|message| message.id.as_deref());
            id.is_some_and(|id| id.len() == ID_LEN)
        });
        let mut ids = None;
        if may_be_own {
            let sealed = SealedIds::load(owner.storage, STANZA_ID_KEY).await?;
            ids = Some(StanzaIds::new(sealed));
        }
        let mut abandoned = HashSet::new();
        for record in records {
            if let (Record::Node(node), Values::Service) = (record, &owner.values)
                && is_abandoned(owner, erased, node).await?
            {
                abandoned.insert(node.node.clone());
            }
        }
        Ok(ImportExclusions {
            erased,
            ids,
            abandoned,
        })
    }

    /// Why a record is skipped, if it is.
    pub fn reason(&self, owner: &Owner<'_>, record: &Record) -> Option<&'static str> {
        if matches!(record, Record::Node(node) if self.abandoned.contains(&node.node)) {
            return Some("its owner was erased on Eider, and nobody else publishes to it");
        }
        let message = message(record)?;
        let own = self.ids.as_ref().zip(message.id.as_deref());
        if own.is_some_and(|(ids, id)| ids.decode(owner.id, id).is_some()) {
            return Some("it was exported from this very archive");
        }
        let sender = message.sender().filter(|_| owner.is_room())?;
        let sender = address(sender).ok()?;
        let is_erased = self
            .erased
            .has_messages(sender.bare_str(), &owner.host.name);
        is_erased.then_some("its sender was erased on Eider, with their room messages")
    }
}

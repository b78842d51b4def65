//! Revocations of published content: deleted pubsub nodes, purges and retracted items.
//!
//! The code that deletes records them. A trigger would slow down each publication that replaces an item, and would also see the
//! nodes that go with an account or a host, which come back with their data.

use std::collections::BTreeSet;

use super::payloads::{Item, attribute};
use super::{Plan, Revoked, Stamp, digest_of, record};
use crate::codec::encode_strings;
use crate::pubsub::DELETE_NODE;
use crate::sql::{Dialect, Sql, Statement, statement};
use crate::{Error, Timestamp};

/// XEP-0384 0.3: the node with an account's OMEMO device ids, and the start of the name of a device's node.
const OMEMO_DEVICES: &str = "eu.siacs.conversations.axolotl.devicelist";
const OMEMO_BUNDLE: &str = "eu.siacs.conversations.axolotl.bundles:";

/// What a user or an administrator has deleted of a pubsub node.
#[derive(Debug, Clone, Copy)]
pub enum PubsubDeletion<'a> {
    Node,
    AllItems,
    Items(&'a [String]),
}

/// A [`PubsubDeletion`], as a subject names it.
#[derive(Clone, Copy)]
pub(super) enum Content {
    Node,
    AllItems,
    /// The digest of its id, which may be an address or a title.
    Item(i64),
}

fn item_digest(node: Stamp, id: &str) -> i64 {
    digest_of(format!("{} {id}", node.created_at.0))
}

pub(super) fn record_deletion(
    dialect: Dialect,
    node: Stamp,
    deletion: PubsubDeletion<'_>,
) -> Statement {
    let stamp = format!("{} {}", node.id.0, node.created_at.0);
    let item = |id: &String| format!("item {stamp} {}", item_digest(node, id));
    let subjects: BTreeSet<String> = match deletion {
        PubsubDeletion::Node => [format!("deleted {stamp}")].into(),
        PubsubDeletion::AllItems => [format!("purged {stamp}")].into(),
        PubsubDeletion::Items(ids) => ids.iter().map(item).collect(),
    };
    let query = format!("SELECT value AS subject FROM {}", dialect.json_items("$1"));
    statement!(
        record(dialect, &query),
        encode_strings(&Vec::from_iter(subjects))
    )
}

/// Contacts who still have a session with a listed device encrypt to it, even if it has no bundle.
async fn unlist_device<S: Sql + ?Sized>(
    sql: &S,
    account: &str,
    device: &str,
    plan: &mut Plan,
) -> Result<(), Error> {
    for list in Item::all(sql, account, OMEMO_DEVICES).await? {
        list.edit(plan, |tag| {
            (attribute(&tag, "device", "id").as_deref() != Some(device)).then_some(tag)
        });
    }
    Ok(())
}

/// Plans to repeat a deletion. Items that were published after `deleted_at` stay.
pub(super) async fn delete_again<S: Sql + ?Sized>(
    sql: &S,
    (node, content): (Stamp, Content),
    deleted_at: Timestamp,
    plan: &mut Plan,
) -> Result<(), Error> {
    let text = "SELECT service, node FROM pubsub_node
                WHERE id = $1 AND created_at = $2 AND NOT EXISTS (SELECT 1 FROM pubsub_gone g WHERE g.node = $1)";
    let rows = sql
        .select(statement!(text, node.id, node.created_at))
        .await?;
    let found: Option<(String, String)> = rows.first(|row| Ok((row.get(0)?, row.get(1)?)))?;
    let Some((service, name)) = found else {
        return Ok(());
    };

    let mut deletes = Vec::new();
    if let Content::Node = content {
        deletes.extend(DELETE_NODE.map(|text| statement!(text, node.id)));
        if let Some(device) = name.strip_prefix(OMEMO_BUNDLE) {
            unlist_device(sql, &service, device, plan).await?;
        }
    } else {
        let text = "SELECT id FROM pubsub_item WHERE node = $1 AND at <= $2";
        let rows = sql.select(statement!(text, node.id, deleted_at)).await?;
        let mut ids: Vec<String> = rows.all(|row| row.get(0))?;
        if let Content::Item(digest) = content {
            ids.retain(|id| item_digest(node, id) == digest);
        }
        if ids.is_empty() {
            return Ok(());
        }
        let listed = sql.dialect().json_items("$3");
        let text = format!(
            "DELETE FROM pubsub_item WHERE node = $1 AND at <= $2 AND id IN (SELECT value FROM {listed})"
        );
        deletes.push(statement!(text, node.id, deleted_at, encode_strings(&ids)));
    }

    // Another member may be publishing, and that locks the node before its items.
    if let Dialect::Postgres = sql.dialect() {
        plan.add(statement!(
            "SELECT 1 FROM pubsub_node WHERE id = $1 FOR UPDATE",
            node.id
        ));
    }
    plan.statements.extend(deletes);
    plan.revoked.push(match content {
        Content::Node => Revoked::DeletedNode(service, name),
        _ => Revoked::DeletedItems(service, name),
    });
    Ok(())
}

//! Revocations in pubsub nodes: a lower affiliation, and the end of a subscription that needs approval.

use super::rooms::Member;
use super::{Access, Plan, Revoked, Stamp};
use crate::Error;
use crate::sql::{Sql, statement};

const NONE: &str = "none";
/// The subscriptions of the bare JID `$2` in the node `$1`. The range matches its full JIDs, because '0' follows '/'.
const SUBSCRIPTIONS: &str = "pubsub_subscription WHERE node = $1 AND state = 'subscribed'
                             AND jid >= $2 AND jid < $2 || '0' AND (jid = $2 OR jid > $2 || '/')";

/// A member only reads, and `publish-only` only writes, so a change in either direction takes a right away.
fn rank(affiliation: &str) -> u8 {
    match affiliation {
        "outcast" => 0,
        NONE => 1,
        "member" | "publish-only" => 2,
        "publisher" => 3,
        _ => 4,
    }
}

/// An address's rights in a node.
struct Standing {
    service: String,
    node: String,
    jid: String,
    affiliation: String,
    is_subscribed: bool,
}

/// `None` if the node or the account does not exist.
async fn standing<S: Sql + ?Sized>(
    sql: &S,
    node: Stamp,
    member: Member<'_>,
) -> Result<Option<Standing>, Error> {
    let Some(jid) = member.address(sql).await? else {
        return Ok(None);
    };
    let text = format!(
        "SELECT n.service, n.node, coalesce((SELECT state FROM pubsub_affiliation WHERE node = $1 AND jid = $2), '{NONE}'),
         EXISTS (SELECT 1 FROM {SUBSCRIPTIONS}) FROM pubsub_node n
         WHERE n.id = $1 AND n.created_at = $3 AND NOT EXISTS (SELECT 1 FROM pubsub_gone WHERE node = $1)"
    );
    let query = statement!(text, node.id, jid, node.created_at);
    sql.select(query).await?.first(|row| {
        Ok(Standing {
            service: row.get(0)?,
            node: row.get(1)?,
            jid,
            affiliation: row.get(2)?,
            is_subscribed: row.get(3)?,
        })
    })
}

pub(super) async fn read_affiliate<S: Sql + ?Sized>(
    sql: &S,
    node: Stamp,
    member: Member<'_>,
) -> Result<Option<Access>, Error> {
    let found = standing(sql, node, member).await?;
    Ok(found.map(|found| Access::Member {
        affiliation: found.affiliation,
        is_subscribed: found.is_subscribed,
        is_muted: false,
    }))
}

/// Plans to lower an affiliation to that of `access`, and to end the subscriptions unless it still has one.
pub(super) async fn reduce_affiliate<S: Sql + ?Sized>(
    sql: &S,
    (node, member): (Stamp, Member<'_>),
    access: &Access,
    plan: &mut Plan,
) -> Result<(), Error> {
    let Access::Member {
        affiliation,
        is_subscribed,
        ..
    } = access
    else {
        return Ok(());
    };
    let Some(found) = standing(sql, node, member).await? else {
        return Ok(());
    };

    let is_lower =
        *affiliation != found.affiliation && rank(affiliation) <= rank(&found.affiliation);
    if is_lower && affiliation == NONE {
        let text = "DELETE FROM pubsub_affiliation WHERE node = $1 AND jid = $2";
        plan.add(statement!(text, node.id, found.jid));
    } else if is_lower {
        let text =
            "INSERT INTO pubsub_affiliation (node, jid, state, options) VALUES ($1, $2, $3, $4)
                    ON CONFLICT (node, jid) DO UPDATE SET state = $3";
        let options: Vec<u8> = Vec::new();
        plan.add(statement!(text, node.id, found.jid, affiliation, options));
    }
    let is_unsubscribed = found.is_subscribed && !is_subscribed;
    if is_unsubscribed {
        let text = format!("DELETE FROM {SUBSCRIPTIONS}");
        plan.add(statement!(text, node.id, found.jid));
    }

    if is_lower || is_unsubscribed {
        plan.revoked.push(Revoked::Affiliate {
            service: found.service,
            node: found.node,
            jid: found.jid,
        });
    }
    Ok(())
}

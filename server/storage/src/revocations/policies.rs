//! Revocations of who may reach whom: contact policies, trust, and the access rules of pubsub nodes.
//!
//! They are applied in the order of their subjects, so an account is compared with the defaults that its host and groups keep.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Plan, Revoked, Stamp, digest_of, record};
use crate::account_status::group_policy;
use crate::sql::{Sql, statement};
use crate::{AccountId, ContactPolicy, Error, StatusUpdate, Trust};

/// From the strictest to the loosest.
const PUBLISH_MODELS: [&str; 3] = ["publishers", "subscribers", "open"];
const ROSTER_GROUPS: &str = "roster_groups_allowed";
const ACCOUNT_POLICIES: &str = concat!(
    "SELECT 'set ' || a.localpart || '@' || a.host,
     coalesce(a.contact_policy, CASE a.policy_exempt WHEN 1 THEN 'everyone' END), ",
    group_policy!(),
    ", (SELECT hp.contact_policy FROM host_policy hp WHERE hp.host = a.host) FROM account a WHERE a.id = $1 AND a.created_at = $2"
);
const GROUP_POLICIES: &str = "SELECT 'policy ' || g.host || ' --group \"' || g.name || '\"', g.contact_policy, CAST(NULL AS text),
    (SELECT hp.contact_policy FROM host_policy hp WHERE hp.host = g.host) FROM shared_group g WHERE g.host = $1 AND g.name = $2";
const HOST_POLICIES: &str = "SELECT 'policy ' || CAST($1 AS text), (SELECT contact_policy FROM host_policy WHERE host = $1),
    CAST(NULL AS text), CAST(NULL AS text)";

/// Whom an account, a group, a host or a node admits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Policy {
    /// Without the host's default. An account's includes that of its groups, which it may not be in after a restore.
    TalksTo(ContactPolicy),
    Trust(Trust),
    Node(NodeRules),
}

/// The part of a node's configuration that decides who reads and publishes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRules {
    access_model: String,
    publish_model: String,
    /// A digest of the owner whose roster counts.
    roster: i64,
    /// A digest of each allowed roster group.
    groups: Vec<i64>,
}

/// What has a [`Policy`].
#[derive(Clone, Copy)]
pub(super) enum Holder<'a> {
    Account(Stamp),
    /// An account, for its [`Trust`].
    Sender(Stamp),
    /// The host and the name.
    Group(&'a str, &'a str),
    Host(&'a str),
    Node(Stamp),
}

/// The contact policies that can apply to a holder, in the order of their precedence.
struct Layers {
    /// As in [`Revoked::Policy`].
    arguments: String,
    own: Option<String>,
    of_groups: Option<String>,
    of_host: Option<String>,
}

impl<'a> Holder<'a> {
    pub(super) fn parse(subject: &'a str) -> Option<Holder<'a>> {
        Some(match Vec::from_iter(subject.splitn(3, ' '))[..] {
            ["policy", id, at] => Holder::Account(Stamp::parse(id, at)?),
            ["trust", id, at] => Holder::Sender(Stamp::parse(id, at)?),
            ["default", host, name] => Holder::Group(host, name),
            ["default", host] => Holder::Host(host),
            ["access", id, at] => Holder::Node(Stamp::parse(id, at)?),
            _ => return None,
        })
    }

    async fn layers<S: Sql + ?Sized>(self, sql: &S) -> Result<Option<Layers>, Error> {
        let query = match self {
            Holder::Account(account) => {
                statement!(ACCOUNT_POLICIES, account.id, account.created_at)
            }
            Holder::Group(host, name) => statement!(GROUP_POLICIES, host, name),
            Holder::Host(host) => statement!(HOST_POLICIES, host),
            Holder::Sender(_) | Holder::Node(_) => return Ok(None),
        };
        sql.select(query).await?.first(|row| {
            Ok(Layers {
                arguments: row.get(0)?,
                own: row.get(1)?,
                of_groups: row.get(2)?,
                of_host: row.get(3)?,
            })
        })
    }

    /// `None` if the holder does not exist.
    pub(super) async fn read<S: Sql + ?Sized>(self, sql: &S) -> Result<Option<Policy>, Error> {
        if let Holder::Sender(account) = self {
            let found = read_trust(sql, account).await?;
            return Ok(found.map(|(_, trust)| Policy::Trust(trust)));
        }
        if let Holder::Node(node) = self {
            let found = StoredNode::read(sql, node).await?;
            return Ok(found.map(|found| Policy::Node(found.rules())));
        }
        let Some(found) = self.layers(sql).await? else {
            return Ok(None);
        };
        let policy = ContactPolicy::decode(found.own.or(found.of_groups).as_deref())?;
        Ok(Some(Policy::TalksTo(policy)))
    }

    /// Plans to admit only those whom `newest` admits too.
    pub(super) async fn reduce<S: Sql + ?Sized>(
        self,
        sql: &S,
        newest: &Policy,
        plan: &mut Plan,
    ) -> Result<(), Error> {
        let newest = match (self, newest) {
            (Holder::Node(node), Policy::Node(rules)) => {
                return reduce_node(sql, node, rules, plan).await;
            }
            (Holder::Sender(account), Policy::Trust(trust)) => {
                return reduce_trust(sql, account, *trust, plan).await;
            }
            (_, Policy::TalksTo(policy)) => policy.encode(),
            _ => return Ok(()),
        };
        let Some(found) = self.layers(sql).await? else {
            return Ok(());
        };
        let inherited = found.of_groups.as_deref().or(found.of_host.as_deref());
        let old = ContactPolicy::decode(found.own.as_deref().or(inherited))?;
        let new = ContactPolicy::decode(newest.as_deref().or(found.of_host.as_deref()))?;
        let kept = old.stricter(new);
        if kept == old {
            return Ok(());
        }

        // It follows its default again if that is strict enough.
        let own = kept.encode().filter(|own| Some(own.as_str()) != inherited);
        plan.add(match self {
            Holder::Account(account) => {
                let text =
                    "UPDATE account SET contact_policy = $2, policy_exempt = 0 WHERE id = $1";
                statement!(text, account.id, own)
            }
            Holder::Group(host, name) => {
                let text =
                    "UPDATE shared_group SET contact_policy = $3 WHERE host = $1 AND name = $2";
                statement!(text, host, name, own)
            }
            Holder::Host(host) => statement!(crate::groups::PUT_HOST_POLICY, host, own),
            Holder::Sender(_) | Holder::Node(_) => return Ok(()),
        });
        plan.revoked.push(Revoked::Policy(found.arguments));
        Ok(())
    }
}

/// Records a stored update, if it has changed the account's trust. No trigger watches that column.
pub(crate) async fn record_trust<S: Sql + ?Sized>(
    sql: &S,
    account: AccountId,
    update: &StatusUpdate,
) -> Result<(), Error> {
    if matches!(update, StatusUpdate::Trust(_)) {
        let subjects =
            "SELECT 'trust ' || id || ' ' || created_at AS subject FROM account WHERE id = $1";
        let text = record(sql.dialect(), subjects);
        sql.execute(statement!(text, account)).await?;
    }
    Ok(())
}

/// An account's address and trust, if it exists.
async fn read_trust<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
) -> Result<Option<(String, Trust)>, Error> {
    let text =
        "SELECT localpart || '@' || host, new_since FROM account WHERE id = $1 AND created_at = $2";
    let query = statement!(text, account.id, account.created_at);
    let rows = sql.select(query).await?;
    rows.first(|row| Ok((row.get(0)?, Trust::decode(row.get(1)?))))
}

async fn reduce_trust<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
    newest: Trust,
    plan: &mut Plan,
) -> Result<(), Error> {
    // Full trust is `None`, and a later time keeps an account new for longer.
    if let Some((address, old)) = read_trust(sql, account).await?
        && newest.encode() > old.encode()
    {
        let text = "UPDATE account SET new_since = $2 WHERE id = $1";
        plan.add(statement!(text, account.id, newest.encode()));
        plan.revoked.push(Revoked::Trust(address));
    }
    Ok(())
}

pub(super) struct StoredNode {
    pub(super) stamp: Stamp,
    service: String,
    name: String,
    config: Value,
}

impl StoredNode {
    /// `None` if it does not exist, or its configuration cannot be read.
    async fn read<S: Sql + ?Sized>(sql: &S, node: Stamp) -> Result<Option<StoredNode>, Error> {
        let text = "SELECT service, node, config FROM pubsub_node
                    WHERE id = $1 AND created_at = $2 AND NOT EXISTS (SELECT 1 FROM pubsub_gone g WHERE g.node = $1)";
        let query = statement!(text, node.id, node.created_at);
        let found = sql.select(query).await?.first(|row| {
            Ok(StoredNode {
                stamp: node,
                service: row.get(0)?,
                name: row.get(1)?,
                config: serde_json::from_slice(&row.get::<Vec<u8>>(2)?).unwrap_or_default(),
            })
        })?;
        Ok(found.filter(|found| found.config.is_object()))
    }

    /// The nodes that name groups of an account's roster: its PEP nodes, and those of a service whose rules it has set.
    pub(super) async fn of_roster<S: Sql + ?Sized>(
        sql: &S,
        account: AccountId,
    ) -> Result<Vec<StoredNode>, Error> {
        let text = "SELECT localpart || '@' || host FROM account WHERE id = $1";
        let rows = sql.select(statement!(text, account)).await?;
        let address: String = rows.first(|row| row.get(0))?.unwrap_or_default();

        let text = "SELECT n.id, n.created_at, n.service, n.node, n.config FROM pubsub_node n
                    WHERE n.id IN (SELECT p.id FROM pubsub_node p WHERE p.service = $1
                        UNION SELECT o.node FROM pubsub_affiliation o WHERE o.jid = $1 AND o.state = 'owner')
                    AND NOT EXISTS (SELECT 1 FROM pubsub_gone g WHERE g.node = n.id) ORDER BY n.id";
        let rows = sql.select(statement!(text, address)).await?;
        let mut nodes: Vec<StoredNode> = rows.all(|row| {
            Ok(StoredNode {
                stamp: Stamp {
                    id: row.get(0)?,
                    created_at: row.get(1)?,
                },
                service: row.get(2)?,
                name: row.get(3)?,
                config: serde_json::from_slice(&row.get::<Vec<u8>>(4)?).unwrap_or_default(),
            })
        })?;
        nodes.retain(|node| {
            let is_own = node.service == address || node.config["roster_of"] == address;
            is_own && node.groups().next().is_some()
        });
        Ok(nodes)
    }

    pub(super) fn has_roster_model(&self) -> bool {
        self.config["access_model"] == "roster"
    }

    pub(super) fn group_names(&self) -> impl Iterator<Item = &str> {
        self.groups().filter_map(Value::as_str)
    }

    /// Plans to take the other groups out of the node's rules.
    pub(super) fn keep_groups(mut self, is_kept: impl Fn(&str) -> bool, plan: &mut Plan) {
        if self.group_names().all(&is_kept) {
            return;
        }
        let kept = self.group_names().filter(|name| is_kept(name));
        let kept = Value::from_iter(kept);
        self.config[ROSTER_GROUPS] = kept;
        self.store(plan);
    }

    /// Plans to store a configuration that was restricted.
    fn store(self, plan: &mut Plan) {
        // Items expire only while this row has the node's version.
        let text = "UPDATE pubsub_expiry SET version = version + 1
                    WHERE node = $1 AND version = (SELECT n.version FROM pubsub_node n WHERE n.id = $1)";
        plan.add(statement!(text, self.stamp.id));
        let text = "UPDATE pubsub_node SET config = $2, version = version + 1 WHERE id = $1";
        let config = self.config.to_string().into_bytes();
        plan.add(statement!(text, self.stamp.id, config));
        plan.revoked.push(Revoked::Node(self.service, self.name));
    }

    fn digest(&self, name: &Value) -> i64 {
        digest_of(format!("{} {name}", self.stamp.created_at.0))
    }

    fn groups(&self) -> impl Iterator<Item = &Value> {
        self.config[ROSTER_GROUPS].as_array().into_iter().flatten()
    }

    fn rules(&self) -> NodeRules {
        let word =
            |key: &str, default: &str| self.config[key].as_str().unwrap_or(default).to_owned();
        NodeRules {
            access_model: word("access_model", "presence"),
            publish_model: word("publish_model", "publishers"),
            roster: self.digest(&self.config["roster_of"]),
            groups: self.groups().map(|group| self.digest(group)).collect(),
        }
    }
}

/// No subscription is deleted, because each delivery checks them against the node's rules.
async fn reduce_node<S: Sql + ?Sized>(
    sql: &S,
    node: Stamp,
    newest: &NodeRules,
    plan: &mut Plan,
) -> Result<(), Error> {
    let Some(mut found) = StoredNode::read(sql, node).await? else {
        return Ok(());
    };
    let old = found.rules();
    let is_same_roster = old.roster == newest.roster;
    let access_model = match (old.access_model.as_str(), newest.access_model.as_str()) {
        (kept, "open") | ("open" | "authorize", kept @ "authorize") => kept,
        ("open" | "presence", "presence") if is_same_roster => "presence",
        ("roster", "roster") if is_same_roster => "roster",
        _ => "whitelist",
    };
    found.config["access_model"] = access_model.into();
    if access_model == "roster" && newest.access_model == "roster" {
        let kept = found
            .groups()
            .filter(|group| newest.groups.contains(&found.digest(group)));
        let kept: Vec<Value> = kept.cloned().collect();
        found.config[ROSTER_GROUPS] = kept.into();
    }
    let is_used = |model: &&str| *model == old.publish_model || *model == newest.publish_model;
    if let Some(model) = PUBLISH_MODELS.into_iter().find(is_used) {
        found.config["publish_model"] = model.into();
    }

    // Nobody has approved these subscribers, and the owner may have removed some of them while the node was open.
    if old.access_model == "open" && access_model == "authorize" {
        let text = "UPDATE pubsub_subscription SET state = 'pending' WHERE node = $1 AND state = 'subscribed'";
        plan.add(statement!(text, node.id));
    }
    if found.rules() != old {
        found.store(plan);
    }
    Ok(())
}

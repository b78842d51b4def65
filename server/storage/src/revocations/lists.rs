//! Revocations of links, memberships of shared groups, hooks and components.
//!
//! Most are recorded as the list of what is left. An entry that was added again is therefore never withheld, and a user who
//! creates and revokes links has only one subject.

use serde_json::{Value, json};

use super::{COMPONENTS_KEY, HOOKS_KEY, Plan, Revoked, Stamp, digest_of, meta, now, secret_digest};
use crate::groups::MARK_ACCOUNT;
use crate::invitations::pauses;
use crate::sql::{Sql, Statement, statement};
use crate::{Creator, Error, Timestamp};

/// What has a list.
#[derive(Clone, Copy)]
pub(super) enum List {
    /// The links that invite for an account, or reset its password.
    Links(Stamp),
    /// An account's shared groups.
    Groups(Stamp),
    Hooks,
    Components,
}

impl List {
    /// The digests of its entries, in order. `None` if it does not exist.
    pub(super) async fn read<S: Sql + ?Sized>(self, sql: &S) -> Result<Option<Vec<i64>>, Error> {
        let mut all = Vec::new();
        match self {
            List::Links(Stamp { id, created_at }) => {
                let text = "SELECT i.id FROM account a LEFT JOIN invitation i ON i.account = a.id AND i.id NOT LIKE '%/%'
                            WHERE a.id = $1 AND a.created_at = $2";
                let rows = sql.select(statement!(text, id, created_at)).await?;
                if rows.is_empty() {
                    return Ok(None);
                }
                let ids: Vec<Option<String>> = rows.all(|row| row.get(0))?;
                all.extend(ids.iter().flatten().map(digest_of));
            }
            List::Groups(account) => {
                if account.address(sql).await?.is_none() {
                    return Ok(None);
                }
                let groups = read_groups(sql, account).await?;
                all.extend(groups.into_iter().flat_map(|group| group.digests));
            }
            List::Hooks | List::Components => {
                let Some(mut added) = Added::read(sql, self).await? else {
                    return Ok(None);
                };
                all.extend(added.digests(sql).await?.into_iter().flatten());
            }
        }
        all.sort_unstable();
        Ok(Some(all))
    }

    /// Plans to withhold the entries that were not among `kept` at the time `at`.
    pub(super) async fn reduce<S: Sql + ?Sized>(
        self,
        sql: &S,
        (kept, at): (&[i64], Timestamp),
        plan: &mut Plan,
    ) -> Result<(), Error> {
        match self {
            List::Links(Stamp { id, created_at }) => {
                let condition = "a.id = $1 AND a.created_at = $2 AND i.created_at <= $3";
                let query = statement!(select_links(sql, condition), id, created_at, at);
                revoke_links(sql, query, kept, plan).await
            }
            List::Groups(account) => leave_groups(sql, account, kept, plan).await,
            List::Hooks | List::Components => pause(sql, self, kept, plan).await,
        }
    }
}

/// `None` if the link is revoked or used up.
pub(super) async fn extra_uses<S: Sql + ?Sized>(sql: &S, id: &str) -> Result<Option<u32>, Error> {
    let query = statement!(
        "SELECT extra_uses FROM invitation WHERE id = $1 AND state = 0",
        id
    );
    sql.select(query).await?.first(|row| row.get(0))
}

pub(super) async fn reduce_uses<S: Sql + ?Sized>(
    sql: &S,
    id: &str,
    left: u32,
    plan: &mut Plan,
) -> Result<(), Error> {
    let query = statement!(
        select_links(sql, "i.id = $1 AND i.extra_uses > $2"),
        id,
        left
    );
    if let Some(of) = sql.select(query).await?.first(|row| row.get(1))? {
        plan.add(statement!(
            "UPDATE invitation SET extra_uses = $2 WHERE id = $1",
            id,
            left
        ));
        let id = id.to_owned();
        plan.revoked.push(Revoked::LinkUses { id, of });
    }
    Ok(())
}

pub(super) async fn revoke_link<S: Sql + ?Sized>(
    sql: &S,
    id: &str,
    plan: &mut Plan,
) -> Result<(), Error> {
    let query = statement!(select_links(sql, "i.id = $1"), id);
    revoke_links(sql, query, &[], plan).await
}

/// Selects the id of each usable link that meets a condition, and the account or host that it is for.
fn select_links<S: Sql + ?Sized>(sql: &S, condition: &str) -> String {
    format!(
        "SELECT i.id, coalesce(coalesce(a.localpart, i.localpart) || '@', '') || i.host
         FROM invitation i LEFT JOIN account a ON a.id = i.account WHERE {condition} AND i.state = 0 AND i.expires_at > {}",
        now(sql.dialect())
    )
}

async fn revoke_links<S: Sql + ?Sized>(
    sql: &S,
    query: Statement,
    kept: &[i64],
    plan: &mut Plan,
) -> Result<(), Error> {
    let rows = sql.select(query).await?;
    let links: Vec<(String, String)> = rows.all(|row| Ok((row.get(0)?, row.get(1)?)))?;
    for (id, of) in links {
        if !kept.contains(&digest_of(&id)) {
            let text = "DELETE FROM invitation WHERE id = $1 AND state = 0";
            plan.add(statement!(text, id));
            plan.revoked.push(Revoked::Link { id, of });
        }
    }
    Ok(())
}

struct Group {
    host: String,
    name: String,
    /// Of its name and its id. Version 0.6.0 can rename a group that has no id, so its room and its directory entry count too.
    digests: Vec<i64>,
}

async fn read_groups<S: Sql + ?Sized>(sql: &S, account: Stamp) -> Result<Vec<Group>, Error> {
    let text = "SELECT g.host, g.name, 'name ' || g.name, 'room ' || g.room_id, 'entry ' || g.entry_id,
                'id ' || coalesce(g.permanent_id, g.name)
                FROM group_member m JOIN shared_group g ON g.host = m.host AND g.name = m.name WHERE m.account = $1";
    sql.select(statement!(text, account.id)).await?.all(|row| {
        let identities: [Option<String>; 4] = [row.get(2)?, row.get(3)?, row.get(4)?, row.get(5)?];
        Ok(Group {
            host: row.get(0)?,
            name: row.get(1)?,
            digests: identities.iter().flatten().map(digest_of).collect(),
        })
    })
}

/// The account becomes due, so that it also loses the groups' rooms and bookmarks.
async fn leave_groups<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
    kept: &[i64],
    plan: &mut Plan,
) -> Result<(), Error> {
    let Some(address) = account.address(sql).await? else {
        return Ok(());
    };
    for group in read_groups(sql, account).await? {
        if !group.digests.iter().any(|one| kept.contains(one)) {
            let text = "DELETE FROM group_member WHERE account = $1 AND name = $2";
            plan.add(statement!(text, account.id, group.name));
            plan.add(statement!(MARK_ACCOUNT, account.id));
            plan.add(pauses::of_group(&group.host, &group.name));
            plan.revoked.push(Revoked::Group {
                account: address.clone(),
                group: format!("{}@{}", group.name, group.host),
            });
        }
    }
    Ok(())
}

/// The stored list of hooks or of components.
struct Added {
    key: &'static str,
    stored: Vec<u8>,
    parsed: Value,
}

impl Added {
    /// Nothing runs from a list that cannot be parsed, so it counts as missing.
    async fn read<S: Sql + ?Sized>(sql: &S, list: List) -> Result<Option<Added>, Error> {
        let key = match list {
            List::Components => COMPONENTS_KEY,
            _ => HOOKS_KEY,
        };
        Ok(meta(sql, key).await?.and_then(|stored| {
            let parsed = serde_json::from_slice(&stored).ok()?;
            Some(Added {
                key,
                stored,
                parsed,
            })
        }))
    }

    fn entries(&mut self) -> impl Iterator<Item = &mut Value> {
        let list = match self.key {
            COMPONENTS_KEY => self.parsed.get_mut("components"),
            _ => Some(&mut self.parsed),
        };
        let entries = list.and_then(Value::as_array_mut).into_iter().flatten();
        entries.filter(|entry| entry.is_object())
    }

    /// A digest for each entry, or `None` for one that is withheld and so still counts as removed. A replacement with the same
    /// name differs: a hook by the random suffix of its queue, and a component by its secret.
    async fn digests<S: Sql + ?Sized>(&mut self, sql: &S) -> Result<Vec<Option<i64>>, Error> {
        let (key, mut all) = (self.key, Vec::new());
        for entry in Vec::from_iter(self.entries()) {
            let text = |field: &str| entry[field].as_str().unwrap_or_default().to_owned();
            all.push(match key {
                _ if entry["creator"]["is_withheld"] == true => None,
                COMPONENTS_KEY => Some(secret_digest(sql, &text("name"), &text("secret")).await?),
                _ => Some(digest_of(text("queue"))),
            });
        }
        Ok(all)
    }
}

async fn pause<S: Sql + ?Sized>(
    sql: &S,
    list: List,
    kept: &[i64],
    plan: &mut Plan,
) -> Result<(), Error> {
    let Some(mut added) = Added::read(sql, list).await? else {
        return Ok(());
    };
    let digests = added.digests(sql).await?;
    for (entry, digest) in added.entries().zip(digests) {
        if digest.is_some_and(|digest| !kept.contains(&digest)) {
            let creator = serde_json::from_value(entry["creator"].take());
            entry["creator"] = json!(Creator {
                is_withheld: true,
                ..creator.unwrap_or_else(|_| Creator::named("unknown"))
            });
            let name = entry["name"].as_str().unwrap_or_default().to_owned();
            plan.revoked.push(match list {
                List::Components => Revoked::Component(name),
                _ => Revoked::Hook(name),
            });
        }
    }
    if !plan.revoked.is_empty() {
        let new = added.parsed.to_string().into_bytes();
        let text = "UPDATE meta SET value = $3 WHERE key = $1 AND value = $2";
        plan.add(statement!(text, added.key, added.stored, new));
    }
    Ok(())
}

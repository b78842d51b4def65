//! Revocations of links, hooks and the administrators of stored hosts.
//!
//! Most are recorded as the list of what is left. An entry that was added again is therefore never withheld, and a user who
//! creates and revokes links has only one subject.

use aws_lc_rs::digest::{SHA256, digest};
use serde_json::{Value, json};

use super::{HOOKS_KEY, Plan, Revoked, meta, now};
use crate::sql::{Sql, Statement, statement};
use crate::{AccountId, Creator, Error, HOSTS_VERSION_KEY, Timestamp};

/// The token that is named as the creator of a withheld hook. No token has this id, so the hook is paused until it is adopted.
const WITHHELD: &str = "withheld by a restore";

/// What has a list.
#[derive(Clone, Copy)]
pub(super) enum List {
    /// The links that invite for an account, or reset its password.
    Links(AccountId, Timestamp),
    Hooks,
    /// The stored hosts, and the `admins` of each.
    Admins,
}

impl List {
    /// The digests of its entries, in order. `None` if it does not exist.
    pub(super) async fn read<S: Sql + ?Sized>(self, sql: &S) -> Result<Option<Vec<i64>>, Error> {
        let mut all = Vec::new();
        match self {
            List::Links(id, created_at) => {
                let text = "SELECT i.id FROM account a LEFT JOIN invitation i ON i.account = a.id AND i.id NOT LIKE '%/%'
                            WHERE a.id = $1 AND a.created_at = $2";
                let rows = sql.select(statement!(text, id, created_at)).await?;
                if rows.is_empty() {
                    return Ok(None);
                }
                let ids: Vec<Option<String>> = rows.all(|row| row.get(0))?;
                all.extend(ids.iter().flatten().map(|id| digest_of(id)));
            }
            List::Hooks => {
                let Some((_, hooks)) = read_hooks(sql).await? else {
                    return Ok(None);
                };
                all.extend(hooks.iter().filter_map(hook_digest));
            }
            List::Admins => {
                for (host, options) in read_hosts(sql).await? {
                    let Ok(options) = serde_json::from_str::<Value>(&options) else {
                        continue;
                    };
                    let admins = options["admins"].as_array().into_iter().flatten();
                    all.extend(admins.map(|admin| admin_digest(&host, admin)));
                    all.push(digest_of(&host));
                }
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
            List::Links(id, created_at) => {
                let condition = "a.id = $1 AND a.created_at = $2 AND i.created_at <= $3";
                let query = statement!(select_links(sql, condition), id, created_at, at);
                revoke_links(sql, query, kept, plan).await
            }
            List::Hooks => pause_hooks(sql, kept, plan).await,
            List::Admins => dismiss_admins(sql, kept, plan).await,
        }
    }
}

fn digest_of(text: &str) -> i64 {
    let digest = digest(&SHA256, text.as_bytes());
    i64::from_be_bytes(*digest.as_ref().first_chunk().expect("32 bytes"))
}

pub(super) async fn has_link<S: Sql + ?Sized>(sql: &S, id: &str) -> Result<bool, Error> {
    let query = statement!("SELECT 1 FROM invitation WHERE id = $1", id);
    Ok(!sql.select(query).await?.is_empty())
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

/// The stored list, and its entries. Nothing runs from a list that cannot be parsed, so it counts as missing.
async fn read_hooks<S: Sql + ?Sized>(sql: &S) -> Result<Option<(Vec<u8>, Vec<Value>)>, Error> {
    Ok(meta(sql, HOOKS_KEY).await?.and_then(|bytes| {
        let hooks = serde_json::from_slice(&bytes).ok()?;
        Some((bytes, hooks))
    }))
}

/// A hook's queue has a random suffix, so a replacement with the same name differs. A withheld hook still counts as removed.
fn hook_digest(hook: &Value) -> Option<i64> {
    let queue = hook["queue"].as_str()?;
    (hook["creator"]["token"] != WITHHELD).then(|| digest_of(queue))
}

async fn pause_hooks<S: Sql + ?Sized>(sql: &S, kept: &[i64], plan: &mut Plan) -> Result<(), Error> {
    let Some((old, mut hooks)) = read_hooks(sql).await? else {
        return Ok(());
    };
    for hook in &mut hooks {
        if hook_digest(hook).is_some_and(|digest| !kept.contains(&digest)) {
            hook["creator"] = json!(Creator {
                name: WITHHELD.to_owned(),
                account: None,
                token: Some(WITHHELD.to_owned()),
            });
            let name = hook["name"].as_str().unwrap_or_default();
            plan.revoked.push(Revoked::Hook(name.to_owned()));
        }
    }
    if !plan.revoked.is_empty() {
        let new = Value::Array(hooks).to_string().into_bytes();
        let text = "UPDATE meta SET value = $3 WHERE key = $1 AND value = $2";
        plan.add(statement!(text, HOOKS_KEY, old, new));
    }
    Ok(())
}

async fn read_hosts<S: Sql + ?Sized>(sql: &S) -> Result<Vec<(String, String)>, Error> {
    let query = statement!("SELECT name, options FROM stored_host ORDER BY name");
    let rows = sql.select(query).await?;
    rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
}

fn admin_digest(host: &str, admin: &Value) -> i64 {
    digest_of(&format!("{host} {}", admin.as_str().unwrap_or_default()))
}

async fn dismiss_admins<S: Sql + ?Sized>(
    sql: &S,
    kept: &[i64],
    plan: &mut Plan,
) -> Result<(), Error> {
    for (host, old) in read_hosts(sql).await? {
        let mut options: Value = serde_json::from_str(&old).unwrap_or_default();
        let admins = options.get_mut("admins").and_then(Value::as_array_mut);
        // A host that was erased later comes back as it was, because nobody was taken out of its list.
        let Some(admins) = admins.filter(|_| kept.contains(&digest_of(&host))) else {
            continue;
        };
        let is_dismissed = |admin: &mut Value| !kept.contains(&admin_digest(&host, admin));
        let before = plan.revoked.len();
        for admin in admins.extract_if(.., is_dismissed) {
            let (account, host) = (admin.as_str().unwrap_or_default().to_owned(), host.clone());
            plan.revoked.push(Revoked::Admin { account, host });
        }
        if plan.revoked.len() > before {
            let text = "UPDATE stored_host SET options = $3 WHERE name = $1 AND options = $2";
            plan.add(statement!(text, host, old, options.to_string()));
        }
    }
    if !plan.revoked.is_empty() {
        // Members that already run load the hosts again when the version changes.
        let mut version = vec![0_u8; 16];
        aws_lc_rs::rand::fill(&mut version).expect("the system has randomness");
        let text = "UPDATE meta SET value = $2 WHERE key = $1";
        plan.add(statement!(text, HOSTS_VERSION_KEY, version));
    }
    Ok(())
}

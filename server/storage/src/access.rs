//! Access for administrators: API tokens, and console sessions that have been ended.
//!
//! The tokens and links of a removed account are kept, so that they can be adopted. Version 0.6.0 would accept them, so such a
//! token is *masked*: its row has expired and names no real host, and the true values are in `masked_hosts` and
//! `masked_expires_at`. The account's own links pass to the *stand-in*, a hidden token that is like a masked one.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::revocations::record_logout;
use crate::sql::{Row, Sql, Statement, Transaction, statement};
use crate::values::{joined, split};
use crate::{AccountId, Error, Timestamp};

/// Ends the console session `$1`, which expires at `$2`.
pub(crate) const ADD_LOGOUT: &str =
    "INSERT INTO console_logout (session, expires_at) VALUES ($1, $2) ON CONFLICT DO NOTHING";

/// Who created a hook, a component, an invitation or a password reset link. Names can be reused, so the right of an administrator
/// is tied to the id of their account or API token.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Creator {
    /// The name for people, as in the audit log. For an account, it is the bare JID.
    pub name: String,
    pub account: Option<AccountId>,
    /// The id of an API token.
    pub token: Option<String>,
    /// Set if a restore has brought back this creator's hook or component after its removal. It is paused until it is adopted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_withheld: bool,
}

impl Creator {
    /// Precedes the name of an API token. No other creator's name starts with it.
    pub const TOKEN_PREFIX: &str = "token ";
    /// The creator of a declared token.
    pub const CONFIGURATION: &str = "configuration";
    /// The creator of an earlier value of a declared token.
    pub const REPLACED: &str = "configuration (replaced)";
    /// The creator of a token that is no longer declared.
    pub const TAKEN_OUT: &str = "configuration (taken out)";
    /// Precedes the address of a removed account, so that a new account of that name is not taken for it. The tables `api_token`
    /// and `invitation` repeat it in their conditions for an erasure.
    pub const REMOVED_PREFIX: &str = "removed account ";
    /// The id of the token that stands in for a removed account in its links. It is not the hash of any secret.
    pub const STAND_IN: &str = "stand-in";

    /// A creator with no administrator's right that could end: the operator, or a user who invites a contact.
    pub fn named(name: &str) -> Creator {
        Creator {
            name: name.to_owned(),
            account: None,
            token: None,
            is_withheld: false,
        }
    }

    pub fn account(jid: &str, id: AccountId) -> Creator {
        Creator {
            account: Some(id),
            ..Creator::named(jid)
        }
    }

    /// Replaces the address of an erased account in `creators`, and returns whether it occurred.
    pub fn forget<'a>(creators: impl Iterator<Item = &'a mut Creator>, account: &str) -> bool {
        let mut is_found = false;
        for creator in creators.filter(|creator| creator.name == account) {
            "an erased account".clone_into(&mut creator.name);
            is_found = true;
        }
        is_found
    }

    pub fn token(token: &ApiToken) -> Creator {
        Creator {
            name: format!("{}{}", Creator::TOKEN_PREFIX, token.name),
            account: None,
            token: Some(token.id.clone()),
            is_withheld: false,
        }
    }
}

/// An API token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiToken {
    /// The hash of the secret.
    pub id: String,
    /// Unique among all tokens.
    pub name: String,
    pub scopes: Vec<String>,
    /// Empty if the token is for all hosts.
    pub hosts: Vec<String>,
    /// The [`Creator::name`] of whoever created or adopted it.
    pub created_by: String,
    pub created_at: Timestamp,
    pub expires_at: Timestamp,
}

impl ApiToken {
    /// Whether the configuration declares it, or once did.
    pub fn is_declared(&self) -> bool {
        let creators = [
            Creator::CONFIGURATION,
            Creator::REPLACED,
            Creator::TAKEN_OUT,
        ];
        creators.contains(&self.created_by.as_str())
    }

    /// Its name without the host that the stored name may have.
    pub fn own_name(&self) -> &str {
        self.name.split('@').next().unwrap_or_default()
    }

    /// The name that it gets when a new value is declared under `declared`. It has at most 64 characters.
    pub fn former_name(&self, declared: &str) -> String {
        format!("{declared:.53}.old-{:.6}", self.id)
    }
}

#[async_trait]
pub trait AdminAccess: Sql {
    /// Stores a token. Fails with `Conflict` if its name is taken, and with `Full` if there are already `tokens_max`.
    /// It sets the column `can_pause`, which only version 0.6.0 reads.
    async fn token_add(&self, token: &ApiToken, tokens_max: u32) -> Result<(), Error>;

    /// The token with this id, even if it has expired.
    async fn token_get(&self, id: &str) -> Result<Option<ApiToken>, Error> {
        let sql = format!("{SELECT} WHERE id = $1");
        self.select(statement!(sql, id)).await?.first(read_token)
    }

    /// The names of a token's creator, of that creator's creator if it is a token too, and so on, in any order.
    async fn token_creators(&self, token: &ApiToken) -> Result<Vec<String>, Error> {
        if !token.created_by.starts_with(Creator::TOKEN_PREFIX) {
            return Ok(vec![token.created_by.clone()]);
        }
        let sql = "WITH RECURSIVE creators (created_by) AS (
                       SELECT created_by FROM api_token WHERE id = $1
                       UNION SELECT t.created_by FROM api_token t JOIN creators c
                           ON c.created_by LIKE 'token %' AND t.name = substr(c.created_by, 7))
                   SELECT created_by FROM creators";
        let rows = self.select(statement!(sql, token.id.as_str())).await?;
        rows.all(|row| row.get(0))
    }

    /// The token that a declaration has created, if there is one among these [`AdminAccess::token_creators`].
    async fn token_declared_among(&self, creators: &[String]) -> Result<Option<ApiToken>, Error> {
        for name in creators
            .iter()
            .filter_map(|name| name.strip_prefix(Creator::TOKEN_PREFIX))
        {
            let sql = format!("{SELECT} WHERE name = $1 AND created_by = $2");
            let rows = self
                .select(statement!(sql, name, Creator::CONFIGURATION))
                .await?;
            if !rows.is_empty() {
                return rows.first(read_token);
            }
        }
        Ok(None)
    }

    /// The current value of the declared token of which this is an earlier value.
    async fn token_successor(&self, replaced: &ApiToken) -> Result<Option<ApiToken>, Error> {
        let sql = format!("{SELECT} WHERE created_by = $1");
        let rows = self.select(statement!(sql, Creator::CONFIGURATION)).await?;
        let mut declared = rows.all(read_token)?.into_iter();
        Ok(declared.find(|one| replaced.former_name(one.own_name()) == replaced.name))
    }

    /// Replaces the creator of the token with this id. Returns false if there is no such token.
    async fn token_adopt(&self, id: &str, created_by: &str) -> Result<bool, Error> {
        let sql = "UPDATE api_token SET created_by = $2, can_pause = 1 WHERE id = $1";
        let statements = [unmask(id), statement!(sql, id, created_by)];
        Ok(self.transact(Transaction::of(statements)).await? > 0)
    }

    /// Replaces everything but the time of creation, if a token has this id. The tokens that it has created follow a new name.
    async fn token_rewrite(&self, token: &ApiToken) -> Result<(), Error> {
        let of_children = "UPDATE api_token SET created_by = $2
                           WHERE created_by = (SELECT 'token ' || name FROM api_token WHERE id = $1)";
        let own = "UPDATE api_token SET name = $2, scopes = $3, hosts = $4, created_by = $5, expires_at = $6 WHERE id = $1";
        let (scopes, hosts) = (joined(&token.scopes), joined(&token.hosts));
        let statements = [
            unmask(&token.id),
            statement!(of_children, token.id, Creator::token(token).name),
            statement!(
                own,
                token.id,
                token.name,
                scopes,
                hosts,
                token.created_by,
                token.expires_at
            ),
        ];
        self.transact(Transaction::of(statements)).await.map(drop)
    }

    /// Whether a token with this id has been deleted, as far as the revocations still know.
    async fn token_was_removed(&self, id: &str) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM revocation WHERE subject = $1";
        let subject = format!("token {id}");
        Ok(!self.select(statement!(sql, subject)).await?.is_empty())
    }

    /// At most `limit` tokens whose name comes after `after`, ordered by name. With `host`, only those for that host alone.
    async fn token_list(
        &self,
        host: Option<&str>,
        after: &str,
        limit: u32,
    ) -> Result<Vec<ApiToken>, Error> {
        let sql = format!(
            "{SELECT} WHERE ($1 IS NULL OR coalesce(masked_hosts, hosts) = $1) AND name > $2 AND id <> $4 ORDER BY name LIMIT $3"
        );
        let query = statement!(sql, host, after, limit, Creator::STAND_IN);
        self.select(query).await?.all(read_token)
    }

    /// Deletes a token, and returns whether it existed. With `host`, the token must be for that host alone. Tokens that were
    /// created with it (their `created_by` is `token NAME`) are deleted too, recursively, and so are the links that any of them
    /// created.
    async fn token_remove(&self, host: Option<&str>, name: &str) -> Result<bool, Error> {
        let sql = "WITH RECURSIVE family (name) AS (
                       SELECT name FROM api_token WHERE ($1 IS NULL OR coalesce(masked_hosts, hosts) = $1) AND name = $2
                       UNION SELECT t.name FROM api_token t JOIN family f ON t.created_by = 'token ' || f.name)
                   DELETE FROM api_token WHERE name IN (SELECT name FROM family)";
        Ok(self.execute(statement!(sql, host, name)).await? > 0)
    }

    /// Ends the rights tied to the name of an account that is being removed. It pauses the account's links and tokens
    /// (recursively), and revokes unused invitations for its name and its right to recreate rooms that it destroyed. Returns the
    /// tokens' names.
    async fn access_revoke(&self, host: &str, localpart: &str) -> Result<Vec<String>, Error> {
        let jid = format!("{localpart}@{host}");
        let removed = format!("{}{jid}", Creator::REMOVED_PREFIX);
        let mut statements = vec![
            statement!(REVOKE_INVITATIONS, host, localpart),
            statement!(REVOKE_ROOM_NAMES, format!(" {jid}").into_bytes()),
        ];

        let sql = format!("SELECT 1 FROM invitation WHERE {KEPT_LINKS} LIMIT 1");
        let links = self.select(statement!(sql, host, localpart)).await?;
        if !links.is_empty() {
            let sql = format!(
                "UPDATE invitation SET created_by = $3, creator_account = NULL, creator_token = $4 WHERE {KEPT_LINKS}"
            );
            statements.push(statement!(ADD_STAND_IN, Creator::STAND_IN, NO_HOST));
            statements.push(statement!(sql, host, localpart, removed, Creator::STAND_IN));
        }
        self.transact(Transaction::of(statements)).await?;

        let mask = statement!(MASK_TOKENS, jid, removed, NO_HOST);
        self.execute_returning(mask).await?.all(|row| row.get(0))
    }

    /// Records that a console session has ended, and forgets those that had expired by `now`.
    async fn logout_add(
        &self,
        session: &str,
        expires_at: Timestamp,
        now: Timestamp,
    ) -> Result<(), Error> {
        let statements = [
            statement!("DELETE FROM console_logout WHERE expires_at < $1", now),
            statement!(ADD_LOGOUT, session, expires_at),
            record_logout(self.dialect(), session, expires_at),
        ];
        self.transact(Transaction::of(statements)).await.map(drop)
    }

    /// Whether a console session has been ended.
    async fn logout_exists(&self, session: &str) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM console_logout WHERE session = $1";
        Ok(!self.select(statement!(sql, session)).await?.is_empty())
    }
}

const SELECT: &str =
    "SELECT id, name, scopes, coalesce(masked_hosts, hosts), created_by, created_at,
     coalesce(masked_expires_at, expires_at) FROM api_token";

fn read_token(row: &Row) -> Result<ApiToken, Error> {
    Ok(ApiToken {
        id: row.get(0)?,
        name: row.get(1)?,
        scopes: split(&row.get::<String>(2)?),
        hosts: split(&row.get::<String>(3)?),
        created_by: row.get(4)?,
        created_at: row.get(5)?,
        expires_at: row.get(6)?,
    })
}

/// Unmasks the token with this id, and the tokens that come from it.
fn unmask(id: &str) -> Statement {
    let sql = "WITH RECURSIVE family (name) AS (
                   SELECT name FROM api_token WHERE id = $1
                   UNION SELECT t.name FROM api_token t JOIN family f ON t.created_by = 'token ' || f.name)
               UPDATE api_token
               SET hosts = masked_hosts, expires_at = masked_expires_at, masked_hosts = NULL, masked_expires_at = NULL
               WHERE masked_hosts IS NOT NULL AND name IN (SELECT name FROM family)";
    statement!(sql, id)
}

/// The hosts of a masked token. Version 0.6.0 keeps the links and hooks of an expired token, but only for that token's hosts.
const NO_HOST: &str = "(paused)";
/// Renames the creator `$1` to `$2`, and masks all tokens that come from it with the hosts `$3`.
const MASK_TOKENS: &str = "WITH RECURSIVE family (name) AS (
        SELECT name FROM api_token WHERE created_by = $1
        UNION SELECT t.name FROM api_token t JOIN family f ON t.created_by = 'token ' || f.name)
    UPDATE api_token SET created_by = CASE WHEN created_by = $1 THEN $2 ELSE created_by END,
        masked_hosts = coalesce(masked_hosts, hosts), masked_expires_at = coalesce(masked_expires_at, expires_at),
        hosts = $3, expires_at = 0
    WHERE name IN (SELECT name FROM family) RETURNING name";
/// No other token can have this name, because no host has a name with parentheses.
const ADD_STAND_IN: &str = "INSERT INTO api_token (id, name, scopes, hosts, created_by, created_at, expires_at)
    VALUES ($1, 'links-of-removed-accounts@(paused)', '', $2, 'system user', 0, 0) ON CONFLICT DO NOTHING";
/// The unused links that the account `$2` of the host `$1` has created, except those that invite to it or reset it.
const KEPT_LINKS: &str =
    "creator_account = (SELECT a.id FROM account a WHERE a.host = $1 AND a.localpart = $2)
     AND state = 0 AND (account IS NULL OR account <> creator_account)";
/// `state = 0` means that the invitation is unused.
const REVOKE_INVITATIONS: &str =
    "DELETE FROM invitation WHERE host = $1 AND localpart = $2 AND state = 0";
/// `meta` records who destroyed a room under the key `room_destroyed_by/ROOM`, as an expiry time, a space and the account's JID.
/// This removes the time: `$1` is a space and the JID. Without the time, a record no longer allows recreating the room, but an
/// erasure of the account can still find it. The range of keys matches the prefix, because `0` follows `/` in ASCII.
const REVOKE_ROOM_NAMES: &str =
    "UPDATE meta SET value = $1 WHERE key > 'room_destroyed_by/' AND key < 'room_destroyed_by0'
     AND substr(value, length(value) + 1 - length($1)) = $1";

pub(crate) const NAME_TAKEN: Error = Error::Conflict("the token's name is taken");
pub(crate) const TOO_MANY_TOKENS: Error = Error::Full("too many tokens");

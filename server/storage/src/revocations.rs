//! Revocations: the access that was taken away, so that a restore does not give it back.
//!
//! Triggers record in the table `revocation` when a *subject* last changed, whichever code or version changed it. A subject is
//! `account ID CREATED`, `token ID`, `meta KEY` for the time up to which an account's JWTs are revoked, `links ID CREATED` for an
//! account's links, `link ID` for a link without an account, `list hooks` or `list hosts_version`. An account's id alone
//! would not do, because a restored database assigns ids again. The table does not say what changed. That is read from the
//! subject's own rows, and a restored database is cut down to it.

mod lists;
mod replaced;

use std::time::Duration;

use async_trait::async_trait;
use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use self::lists::List;
pub use self::replaced::{Replaced, read_replaced};
use crate::codec::{decode_credentials, encode_credentials};
use crate::postgres::NOW_US;
use crate::sql::{Dialect, Sql, Statement, Transaction, statement};
use crate::{
    AccountId, Cause, Credentials, DevicePassword, DisabledBy, Error, HOSTS_VERSION_KEY, Timestamp,
    device_passwords,
};

/// The key of `meta` with the salt for the keys that stand for names.
pub const NAME_SALT_KEY: &str = "name_salt";
/// The subject whose time is the last login before the database had the triggers.
pub const UNRECORDED: &str = "unrecorded";
/// The key of `meta` with the hooks that were added at run time.
const HOOKS_KEY: &str = "hooks";
const PAGE: u32 = 1_000;
/// Limits the size of a revocation, which a user can cause as often as she likes.
const LOGOUTS_MAX: u32 = 20;
const BY_ADMINISTRATOR: i16 = DisabledBy::Administrator as i16;

/// A subject's last change, and the access that it has left.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    pub subject: String,
    pub at: Timestamp,
    pub access: Access,
}

/// The access that a subject still gives. It contains no name and no secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Access {
    /// The API token or the link is revoked.
    Nothing,
    /// A digest of each entry that a list still has.
    Only(Vec<i64>),
    Account(AccountAccess),
    /// The values in `meta` of the subject's key, and of [`NAME_SALT_KEY`].
    Jwts {
        until: Vec<u8>,
        salt: Vec<u8>,
    },
}

/// A removed account counts as disabled by an administrator, and its other fields are unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountAccess {
    /// 0, or the number of a [`DisabledBy`].
    pub disabled: i16,
    /// A digest of each of the password's keys. A login can add keys, so one match means the same password.
    pub password: Option<Vec<i64>>,
    pub devices: Option<Devices>,
}

/// The devices that can log in or are notified, and those that are kept out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Devices {
    /// The ids of the device passwords.
    pub passwords: Vec<i64>,
    /// `first_seen` of the clients that have a login token.
    pub tokens: Vec<i64>,
    /// `device` of the push registrations.
    pub push: Vec<i64>,
    /// The latest clients that were logged out and have not returned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logouts: Vec<Logout>,
}

/// The part of a [`crate::ClientLogout`] that refuses a saved password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logout {
    pub client: String,
    pub keys_fingerprint: i64,
    pub at: Timestamp,
}

/// What [`Revocations::revocation_apply`] has taken away. A text is an account's address, or a token's or hook's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Revoked {
    ApiToken(String),
    Account(String),
    Password(String),
    Devices(String),
    /// `of` is the account or the host that it is for.
    Link {
        id: String,
        of: String,
    },
    Hook(String),
    Admin {
        account: String,
        host: String,
    },
}

enum Subject<'a> {
    Account(AccountId, Timestamp),
    Token(&'a str),
    Meta(&'a str),
    Link(&'a str),
    List(List),
}

impl Subject<'_> {
    fn parse(text: &str) -> Option<Subject<'_>> {
        let account = |rest: &str| {
            let (id, created_at) = rest.split_once(' ')?;
            Some((
                AccountId(id.parse().ok()?),
                Timestamp(created_at.parse().ok()?),
            ))
        };
        match text.split_once(' ')? {
            ("account", rest) => account(rest).map(|(id, at)| Subject::Account(id, at)),
            ("links", rest) => account(rest).map(|(id, at)| Subject::List(List::Links(id, at))),
            ("link", id) => Some(Subject::Link(id)),
            ("list", HOOKS_KEY) => Some(Subject::List(List::Hooks)),
            ("list", HOSTS_VERSION_KEY) => Some(Subject::List(List::Admins)),
            ("token", id) => Some(Subject::Token(id)),
            ("meta", key) => Some(Subject::Meta(key)),
            _ => None,
        }
    }
}

#[async_trait]
pub trait Revocations: Sql {
    /// Records that this key of `meta` has been set to revoke an account's JWTs.
    async fn revocation_of_jwts(&self, key: &str) -> Result<(), Error> {
        let sql = format!(
            "INSERT INTO revocation (subject, at) VALUES ($1, {}) ON CONFLICT (subject) DO UPDATE
             SET at = CASE WHEN excluded.at > revocation.at THEN excluded.at ELSE revocation.at + 1 END",
            now(self.dialect())
        );
        let subject = format!("meta {key}");
        self.execute(statement!(sql, subject)).await.map(drop)
    }

    /// The subjects with the times of their last changes, oldest first: all, or those that changed within `age` by the database's
    /// clock. [`Revocations::revocations_forget`] limits their number.
    async fn revocation_times(
        &self,
        age: Option<Duration>,
    ) -> Result<Vec<(String, Timestamp)>, Error> {
        let sql = format!(
            "SELECT subject, at FROM revocation WHERE at > (SELECT {} - $1) AND (at, subject) > ($2, $3)
             ORDER BY at, subject LIMIT $4",
            now(self.dialect())
        );
        let micros = age.map_or(i64::MAX, |age| age.as_micros() as i64);
        let mut all: Vec<(String, Timestamp)> = Vec::new();
        loop {
            let (subject, at) = all.last().cloned().unwrap_or_default();
            let query = statement!(sql.clone(), micros, at, subject, PAGE);
            let rows = self.select(query).await?;
            let page = rows.all(|row| Ok((row.get(0)?, row.get(1)?)))?;
            let is_last = page.len() < PAGE as usize;
            all.extend(page);
            if is_last {
                return Ok(all);
            }
        }
    }

    /// The access that a subject gives now. `None` if there is nothing to take away from an older database.
    async fn revocation_access(&self, subject: &str) -> Result<Option<Access>, Error> {
        Ok(match Subject::parse(subject) {
            Some(Subject::Account(id, created_at)) => {
                let removed = AccountAccess {
                    disabled: BY_ADMINISTRATOR,
                    password: None,
                    devices: None,
                };
                let found = read_account(self, id, created_at).await?;
                let access = found.map_or(removed, |found| AccountAccess {
                    disabled: found.disabled,
                    password: Some(digests(&found.credentials)),
                    devices: Some(found.devices),
                });
                Some(Access::Account(access))
            }
            Some(Subject::Token(id)) => {
                let is_gone = token_name(self, id).await?.is_none();
                is_gone.then_some(Access::Nothing)
            }
            Some(Subject::Meta(key)) => {
                let until = meta(self, key).await?;
                let salt = meta(self, NAME_SALT_KEY).await?;
                let both = until.zip(salt);
                both.map(|(until, salt)| Access::Jwts { until, salt })
            }
            Some(Subject::Link(id)) => {
                (!lists::has_link(self, id).await?).then_some(Access::Nothing)
            }
            Some(Subject::List(list)) => list.read(self).await?.map(Access::Only),
            None => None,
        })
    }

    /// Takes away the access that the subject has beyond that of a newer revocation, and records the revocation's time. It
    /// grants nothing, and does nothing for an account or a token that does not exist.
    async fn revocation_apply(
        &self,
        revocation: &Revocation,
        _cause: Cause,
    ) -> Result<Vec<Revoked>, Error> {
        let mut plan = Plan::default();
        match (Subject::parse(&revocation.subject), &revocation.access) {
            (Some(Subject::Account(id, created_at)), Access::Account(access)) => {
                let Some(found) = read_account(self, id, created_at).await? else {
                    return Ok(Vec::new());
                };
                plan.reduce_account(found, access);
            }
            (Some(Subject::Token(id)), Access::Nothing) => {
                let Some(name) = token_name(self, id).await? else {
                    return Ok(Vec::new());
                };
                plan.add(statement!("DELETE FROM api_token WHERE id = $1", id));
                plan.revoked.push(Revoked::ApiToken(name));
            }
            (Some(Subject::Meta(key)), Access::Jwts { until, salt }) => {
                let sql = "INSERT INTO meta (key, value) VALUES ($1, $2) ON CONFLICT DO NOTHING";
                plan.add(statement!(sql, NAME_SALT_KEY, salt));
                // The times are big-endian, so their bytes compare as they do.
                let sql = "INSERT INTO meta (key, value) VALUES ($1, $2)
                           ON CONFLICT (key) DO UPDATE SET value = $2 WHERE meta.value < $2";
                plan.add(statement!(sql, key, until));
            }
            (Some(Subject::Link(id)), Access::Nothing) => {
                lists::revoke_link(self, id, &mut plan).await?;
            }
            (Some(Subject::List(list)), Access::Only(kept)) => {
                list.reduce(self, (kept, revocation.at), &mut plan).await?;
            }
            _ => return Ok(Vec::new()),
        }

        // This replaces the time that the triggers set, which would hide a later revocation that only another member knows.
        let sql = "INSERT INTO revocation (subject, at) VALUES ($1, $2) ON CONFLICT (subject) DO UPDATE SET at = $2";
        plan.add(statement!(sql, revocation.subject, revocation.at));
        self.transact(Transaction::of(plan.statements)).await?;
        Ok(plan.revoked)
    }

    /// Forgets the subjects that last changed before this time.
    async fn revocations_forget(&self, before: Timestamp) -> Result<(), Error> {
        let delete = statement!("DELETE FROM revocation WHERE at < $1", before);
        let transaction = Transaction::of([delete]).for_maintenance();
        self.transact(transaction).await.map(drop)
    }
}

impl<T: Sql> Revocations for T {}

/// The database's time in microseconds, as the triggers compute it.
fn now(dialect: Dialect) -> &'static str {
    match dialect {
        Dialect::Sqlite => "CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)",
        Dialect::Postgres => NOW_US,
    }
}

/// The parts of an account that decide who can use it.
struct StoredAccount {
    id: AccountId,
    address: String,
    disabled: i16,
    credentials: Credentials,
    device_passwords: Vec<DevicePassword>,
    devices: Devices,
}

async fn read_account<S: Sql + ?Sized>(
    sql: &S,
    id: AccountId,
    created_at: Timestamp,
) -> Result<Option<StoredAccount>, Error> {
    let text = "SELECT localpart || '@' || host, disabled, credentials, device_passwords,
                (SELECT string_agg(CAST(first_seen AS text), ' ') FROM client WHERE account = $1 AND token_expiry IS NOT NULL),
                (SELECT string_agg(CAST(device AS text), ' ') FROM push_registration WHERE account = $1)
                FROM account WHERE id = $1 AND created_at = $2";
    let numbers = |list: Option<String>| -> Vec<i64> {
        let list = list.unwrap_or_default();
        list.split(' ').flat_map(str::parse::<i64>).collect()
    };
    let rows = sql.select(statement!(text, id, created_at)).await?;
    if rows.is_empty() {
        return Ok(None);
    }

    let logouts = read_logouts(sql, id).await?;
    rows.first(|row| {
        let device_passwords = device_passwords::decode(&row.get::<Vec<u8>>(3)?)?;
        Ok(StoredAccount {
            id,
            address: row.get(0)?,
            disabled: row.get(1)?,
            credentials: decode_credentials(&row.get::<Vec<u8>>(2)?)?,
            devices: Devices {
                passwords: device_passwords.iter().map(|one| one.id).collect(),
                tokens: numbers(row.get(4)?),
                push: numbers(row.get(5)?),
                logouts: logouts.clone(),
            },
            device_passwords,
        })
    })
}

async fn read_logouts<S: Sql + ?Sized>(sql: &S, id: AccountId) -> Result<Vec<Logout>, Error> {
    let text = "SELECT id, keys_fingerprint, logged_out_at FROM client_logout
                WHERE account = $1 AND refuses_password = 1 AND id NOT IN (SELECT id FROM client WHERE account = $1)
                ORDER BY logged_out_at DESC LIMIT $2";
    let rows = sql.select(statement!(text, id, LOGOUTS_MAX)).await?;
    rows.all(|row| {
        Ok(Logout {
            client: row.get(0)?,
            keys_fingerprint: row.get(1)?,
            at: row.get(2)?,
        })
    })
}

async fn token_name<S: Sql + ?Sized>(sql: &S, id: &str) -> Result<Option<String>, Error> {
    let query = statement!("SELECT name FROM api_token WHERE id = $1", id);
    sql.select(query).await?.first(|row| row.get(0))
}

async fn meta<S: Sql + ?Sized>(sql: &S, key: &str) -> Result<Option<Vec<u8>>, Error> {
    let query = statement!("SELECT value FROM meta WHERE key = $1", key);
    sql.select(query).await?.first(|row| row.get(0))
}

/// Without the salt, a digest does not help to guess the password.
fn digests(credentials: &Credentials) -> Vec<i64> {
    let all = [&credentials.sha1, &credentials.sha256, &credentials.sha512];
    let digests = all.into_iter().flatten().map(|keys| {
        let digest = digest(&SHA256, &keys.stored_key);
        i64::from_be_bytes(*digest.as_ref().first_chunk().expect("32 bytes"))
    });
    digests.collect()
}

/// Keys that match no password. They keep their hashes, because a host withholds the mechanisms for which an account has none.
fn unusable(mut credentials: Credentials) -> Credentials {
    let Credentials {
        sha1,
        sha256,
        sha512,
    } = &mut credentials;
    for keys in [sha1, sha256, sha512].into_iter().flatten() {
        for key in [&mut keys.stored_key, &mut keys.server_key] {
            aws_lc_rs::rand::fill(key).expect("the system has randomness");
        }
    }
    credentials
}

/// The statements that apply one revocation, and their effects.
#[derive(Default)]
struct Plan {
    statements: Vec<Statement>,
    revoked: Vec<Revoked>,
}

impl Plan {
    fn add(&mut self, statement: Statement) {
        self.statements.push(statement);
    }

    fn reduce_account(&mut self, found: StoredAccount, access: &AccountAccess) {
        let id = found.id;
        // A source can enable what it has disabled, so an administrator's decision replaces its own.
        let is_overruled =
            found.disabled == DisabledBy::Source as i16 && access.disabled == BY_ADMINISTRATOR;
        if (found.disabled == 0 && access.disabled != 0) || is_overruled {
            let sql = "UPDATE account SET disabled = $2 WHERE id = $1";
            self.add(statement!(sql, id, access.disabled));
            self.revoked.push(Revoked::Account(found.address.clone()));
        }

        let own = digests(&found.credentials);
        let differs = |newer: &Vec<i64>| !newer.iter().any(|one| own.contains(one));
        if !own.is_empty() && access.password.as_ref().is_some_and(differs) {
            // As with any new password, the other logins end too. Login tokens are tied to the keys.
            let keys = encode_credentials(&unusable(found.credentials));
            let sql = "UPDATE account SET credentials = $2, device_passwords = $3 WHERE id = $1";
            self.add(statement!(sql, id, keys, device_passwords::encode(&[])));
            let sql = "DELETE FROM push_registration WHERE account = $1";
            self.add(statement!(sql, id));
            self.add(statement!(crate::invitations::REVOKE_RESETS, id));
            self.revoked.push(Revoked::Password(found.address));
        } else if let Some(kept) = &access.devices {
            self.reduce_devices(found, kept);
        }
    }

    fn reduce_devices(&mut self, mut found: StoredAccount, kept: &Devices) {
        let (id, before) = (found.id, self.statements.len());
        let passwords = &mut found.device_passwords;
        passwords.retain(|one| kept.passwords.contains(&one.id));
        if passwords.len() < found.devices.passwords.len() {
            let sql = "UPDATE account SET device_passwords = $2 WHERE id = $1";
            self.add(statement!(sql, id, device_passwords::encode(passwords)));
        }

        let of_tokens = "DELETE FROM client WHERE account = $1 AND first_seen = $2";
        let of_push = "DELETE FROM push_registration WHERE account = $1 AND device = $2";
        for (sql, all, kept) in [
            (of_tokens, &found.devices.tokens, &kept.tokens),
            (of_push, &found.devices.push, &kept.push),
        ] {
            for device in all.iter().filter(|one| !kept.contains(one)) {
                self.add(statement!(sql, id, *device));
            }
        }
        for logout in &kept.logouts {
            if !found.devices.logouts.contains(logout) {
                self.log_out(id, logout);
            }
        }
        if self.statements.len() > before {
            self.revoked.push(Revoked::Devices(found.address));
        }
    }

    /// The row has no tokens, so the device is refused, but not told to delete its data.
    fn log_out(&mut self, account: AccountId, logout: &Logout) {
        let (client, fingerprint) = (&logout.client, logout.keys_fingerprint);
        let sql = "DELETE FROM client WHERE account = $1 AND id = $2";
        self.add(statement!(sql, account, client));
        let sql = "INSERT INTO client_logout (id, account, first_seen, keys_fingerprint, logged_out_at, refuses_password)
                   VALUES ($1, $2, 0, $3, $4, 1) ON CONFLICT (id) DO UPDATE SET account = $2, keys_fingerprint = $3,
                   token_expiry = NULL, previous_expiry = NULL, logged_out_at = $4, refuses_password = 1";
        self.add(statement!(sql, client, account, fingerprint, logout.at));
    }
}

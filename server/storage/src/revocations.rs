//! Revocations: the access that was taken away, so that a restore does not give it back.
//!
//! The table `revocation` records when a *subject* last changed. It does not say what changed. That is read from the subject's
//! own rows, and a restored database is cut down to it. Triggers maintain the table, whichever code or version makes a change,
//! except for the subjects `meta`, `logout`, `host`, `message`, `chat`, `cleared`, `viewers`, `autojoin` and `trust`, those of
//! deleted files, details and pubsub content, marks, and changes of roster groups. `subjects.rs` lists them all.

mod access;
mod accounts;
mod addresses;
mod bookmarks;
mod contacts;
mod details;
mod files;
mod hosts;
mod items;
mod lists;
mod messages;
mod nodes;
mod payloads;
mod policies;
mod poll;
mod privacy_lists;
mod removed;
mod replaced;
mod rooms;
mod roster_groups;
mod subjects;
mod viewers;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

pub use self::access::{Access, AccountAccess, Devices, FormerContacts, Logout, Revoked};
pub(crate) use self::details::{record_profile, record_report};
pub(crate) use self::files::{delete_file, mark_files};
pub(crate) use self::hosts::record_host_erasure;
pub use self::items::PubsubDeletion;
pub use self::messages::{Clearing, DeletedPeers, LostDeletion};
pub(crate) use self::messages::{record_chat, record_tombstones};
pub(crate) use self::policies::record_trust;
pub use self::poll::RevocationPoll;
pub use self::replaced::{Replaced, read_replaced};
pub use self::rooms::VOID_PASSWORD_PREFIX;
pub(crate) use self::roster_groups::GroupChanges;
use self::subjects::Subject;
pub use self::subjects::{RevocationKind, is_temporary_mark};
pub(crate) use self::viewers::record_viewers;
use crate::access::ADD_LOGOUT;
use crate::postgres::NOW_US;
use crate::sql::{Dialect, Sql, Statement, Transaction, statement};
use crate::{AccountId, Cause, Error, ROOM_HELD_MICROS, Timestamp, short_digest};

/// The key of `meta` with the salt for the keys that stand for names.
pub const NAME_SALT_KEY: &str = "name_salt";
/// The subject whose time is the last login before the database had the triggers.
pub const UNRECORDED: &str = "unrecorded";
/// The key of `meta` with the hooks that were added at run time.
pub const HOOKS_KEY: &str = "hooks";
/// The key of `meta` with the components that were added by command.
pub const COMPONENTS_KEY: &str = "components";
/// A random value in `meta` that exists from the first start on, and never changes.
const SECRET_SALT_KEY: &str = "stanza_id_key";
const PAGE: u32 = 1_000;
/// How often a server asks for new revocations.
pub const REVOCATION_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How far each poll looks back beyond the previous one, because a change is dated before its commit.
pub const REVOCATION_OVERLAP: Duration = Duration::from_secs(60);

/// A subject's last change, and the access that it has left.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    pub subject: String,
    pub at: Timestamp,
    pub access: Access,
}

impl Revocation {
    /// Takes over from an earlier revocation of the subject what could no longer be read after its removal.
    pub fn inherit(&mut self, earlier: &Revocation) {
        match (&mut self.access, &earlier.access) {
            // A removed account must not get a replaced password or a revoked device back when it is enabled.
            (Access::Account(new), Access::Account(old)) if new.password.is_none() => {
                new.password.clone_from(&old.password);
                new.devices.clone_from(&old.devices);
            }
            (Access::RoomAddress(new), Access::RoomAddress(old)) if new.is_destroyed => {
                new.address.clone_from(&old.address);
            }
            _ => {}
        }
    }

    /// Drops the address of a destroyed room once its reservation has ended.
    pub fn expire(&mut self, now: Timestamp) {
        if let Access::RoomAddress(room) = &mut self.access
            && room.is_destroyed
            && self.at.0.saturating_add(ROOM_HELD_MICROS) < now.0
        {
            room.address = None;
        }
    }
}

/// Identifies an account, a room or a pubsub node in any copy of the database.
#[derive(Clone, Copy)]
struct Stamp {
    id: AccountId,
    created_at: Timestamp,
}

impl Stamp {
    fn parse(id: &str, created_at: &str) -> Option<Stamp> {
        Some(Stamp {
            id: AccountId(id.parse().ok()?),
            created_at: Timestamp(created_at.parse().ok()?),
        })
    }

    /// The account's bare JID, if it exists.
    async fn address<S: Sql + ?Sized>(self, sql: &S) -> Result<Option<String>, Error> {
        let text = "SELECT localpart || '@' || host FROM account WHERE id = $1 AND created_at = $2";
        let rows = sql
            .select(statement!(text, self.id, self.created_at))
            .await?;
        rows.first(|row| row.get(0))
    }
}

#[async_trait]
pub trait Revocations: Sql {
    /// Records that this key of `meta` has a time that must outlast a restore: of revoked JWTs, a logout or a taken name.
    async fn revocation_of_meta_key(&self, key: &str) -> Result<(), Error> {
        let sql = record(self.dialect(), "SELECT CAST($1 AS text) AS subject");
        let subject = format!("meta {key}");
        self.execute(statement!(sql, subject)).await.map(drop)
    }

    /// The key of `meta` that exists if a restore has lost this account while it was disabled. It has only a digest of the name.
    async fn revocation_disabled_key(&self, address: &str) -> Result<String, Error> {
        accounts::disabled_key(self, address).await
    }

    /// Records a deletion in the pubsub node with this id and time of creation.
    async fn revocation_of_pubsub(
        &self,
        node: i64,
        created_at: Timestamp,
        deletion: PubsubDeletion<'_>,
    ) -> Result<(), Error> {
        let id = AccountId(node);
        let record = items::record_deletion(self.dialect(), Stamp { id, created_at }, deletion);
        self.execute(record).await.map(drop)
    }

    /// Records a deletion in the data of an account or a room.
    async fn revocation_of_clearing(
        &self,
        owner: AccountId,
        what: Clearing<'_>,
    ) -> Result<(), Error> {
        let record = messages::record_clearing(self.dialect(), owner, what);
        self.execute(record).await.map(drop)
    }

    /// Records that a bookmark of the account with this bare JID no longer joins. One that joins only renews an existing record.
    async fn revocation_of_bookmark(&self, account: &str, has_left: bool) -> Result<(), Error> {
        let record = bookmarks::record_change(self.dialect(), account, has_left);
        self.execute(record).await.map(drop)
    }

    /// Records that the subject of a room is cleared.
    async fn revocation_of_subject(&self, room: AccountId) -> Result<(), Error> {
        let record = details::record_subject(self.dialect(), room);
        self.execute(record).await.map(drop)
    }

    /// Precedes an account's removal, so that the servers keep their copies of its block list and other privacy choices.
    async fn revocation_keep_lists(&self, account: AccountId, address: &str) -> Result<(), Error> {
        let mark = removed::keep_lists(self.dialect(), account, address);
        self.execute(mark).await.map(drop)
    }

    /// Makes the servers drop those copies, for the erased bare JID or host `name`.
    async fn revocation_drop_lists(&self, name: &str) -> Result<(), Error> {
        let transaction = removed::drop_lists(self.dialect(), name);
        self.transact(transaction.for_maintenance()).await.map(drop)
    }

    /// Whether the changes within `age` are exactly those with the `known` times, and whether the database still has the
    /// `witness`, a revocation that it had before. It reads one row for any number.
    async fn revocation_poll(
        &self,
        age: Duration,
        known: &[Timestamp],
        witness: &(String, Timestamp),
    ) -> Result<RevocationPoll, Error> {
        poll::run(self, age, known, witness).await
    }

    /// The subjects with the times of their last changes, oldest first: all, or those that changed within `age` by the database's
    /// clock. [`Revocations::revocations_forget`] limits their number.
    async fn revocation_times(
        &self,
        age: Option<Duration>,
    ) -> Result<Vec<(String, Timestamp)>, Error> {
        read_times(self, age, "true").await
    }

    /// The accounts whose logins have changed within `age`, each with whether it is now disabled or removed.
    async fn revocation_accounts(&self, age: Duration) -> Result<Vec<(AccountId, bool)>, Error> {
        // The CASE keeps PostgreSQL on the index of times: that of subjects would read all accounts that have ever changed.
        let is_account = "CASE WHEN subject LIKE 'account %' THEN true ELSE false END";
        let mut changed = Vec::new();
        for (subject, _) in read_times(self, Some(age), is_account).await? {
            if let Some(Subject::Account(account)) = Subject::parse(&subject) {
                changed.push(account.id);
            }
        }

        let is_listed = self.dialect().is_among("$1");
        let sql = format!("SELECT id FROM account WHERE id {is_listed} AND disabled = 0");
        let mut accounts = Vec::new();
        for page in changed.chunks(PAGE as usize) {
            let rows = self.select(statement!(sql.clone(), page)).await?;
            let enabled: Vec<AccountId> = rows.all(|row| row.get(0))?;
            accounts.extend(page.iter().map(|id| (*id, !enabled.contains(id))));
        }
        Ok(accounts)
    }

    /// When each account's affiliation, subscription or mute in a room was last changed, or 0 if no change is recorded. Each
    /// removal raises it, in the same transaction.
    async fn revocation_member_times(
        &self,
        room: AccountId,
        accounts: &[AccountId],
    ) -> Result<BTreeMap<AccountId, i64>, Error> {
        if accounts.is_empty() {
            return Ok(BTreeMap::new());
        }
        let sql = format!(
            "SELECT a.id, coalesce((SELECT at FROM revocation
                 WHERE subject = 'member ' || r.id || ' ' || r.created_at || ' ' || a.id || ' ' || a.created_at), 0)
             FROM room r CROSS JOIN account a WHERE r.id = $1 AND a.id {}",
            self.dialect().is_among("$2")
        );
        let rows = self.select(statement!(sql, room, accounts)).await?;
        let times: Vec<(AccountId, i64)> = rows.all(|row| Ok((row.get(0)?, row.get(1)?)))?;
        Ok(BTreeMap::from_iter(times))
    }

    /// The access that a subject gives now. `None` if there is nothing to take away from an older database.
    async fn revocation_access(&self, subject: &str) -> Result<Option<Access>, Error> {
        Ok(match Subject::parse(subject) {
            Some(Subject::Account(account)) => {
                Some(Access::Account(accounts::read_access(self, account).await?))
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
                let extra_uses = lists::extra_uses(self, id).await?;
                Some(extra_uses.map_or(Access::Nothing, Access::ExtraUses))
            }
            Some(Subject::Room(room)) => Some(rooms::read_room(self, room).await?),
            Some(Subject::RoomAddress(room)) => addresses::read(self, room).await?,
            Some(Subject::Autojoin(account)) => bookmarks::read_joined(self, account).await?,
            Some(Subject::Member(room, member)) => rooms::read_member(self, room, member).await?,
            Some(Subject::Affiliate(node, member)) => {
                nodes::read_affiliate(self, node, member).await?
            }
            Some(Subject::Blocks(account)) => contacts::read_blocks(self, account).await?,
            Some(Subject::Contacts(account)) => contacts::read_contacts(self, account).await?,
            Some(Subject::Policy(holder)) => holder.read(self).await?.map(Access::Policy),
            Some(Subject::Content(..) | Subject::Detail(_) | Subject::ErasedHost) => {
                Some(Access::Destroyed)
            }
            Some(Subject::Cleared(..) | Subject::VCardField(..) | Subject::Logout(..)) => {
                Some(Access::Nothing)
            }
            Some(Subject::Message(owner, pos)) => {
                Some(messages::read_message(self, owner, pos).await?)
            }
            Some(Subject::Chats(account, up_to)) => {
                messages::read_chats(self, account, up_to).await?
            }
            Some(Subject::File(file)) => file.read(self).await?,
            Some(Subject::Viewers(group)) => group.read(self).await?,
            Some(Subject::Hosts) => Some(Access::Hosts(hosts::read_hosts(self).await?)),
            Some(Subject::List(list)) => list.read(self).await?.map(Access::Only),
            None => None,
        })
    }

    /// Takes away the access that the subject has beyond that of a newer revocation, and records the revocation's time. It
    /// grants nothing but the end of a block and a roster group, and does nothing for a local account that does not exist.
    async fn revocation_apply(
        &self,
        revocation: &Revocation,
        _cause: Cause,
    ) -> Result<Vec<Revoked>, Error> {
        let Some(mut plan) = Plan::of(self, revocation, Age::Newest).await? else {
            return Ok(Vec::new());
        };
        plan.add(set_time(revocation));
        self.transact(Transaction::of(plan.statements)).await?;
        Ok(plan.revoked)
    }

    /// Like [`Revocations::revocation_apply`], for a subject that has changed since, without knowing this revocation. The
    /// restrictions of both stay, and the result is recorded as a new revocation.
    async fn revocation_merge(
        &self,
        revocation: &Revocation,
        _cause: Cause,
    ) -> Result<Vec<Revoked>, Error> {
        let Some(mut plan) = Plan::of(self, revocation, Age::Superseded).await? else {
            return Ok(Vec::new());
        };
        let text = record(self.dialect(), "SELECT CAST($1 AS text) AS subject");
        plan.add(statement!(text, revocation.subject));
        self.transact(Transaction::of(plan.statements)).await?;
        Ok(plan.revoked)
    }

    /// What [`Revocations::revocation_apply`] would take away. It changes nothing.
    async fn revocation_effects(&self, revocation: &Revocation) -> Result<Vec<Revoked>, Error> {
        let plan = Plan::of(self, revocation, Age::Newest).await?;
        Ok(plan.unwrap_or_default().revoked)
    }

    /// The deletion of a revocation that [deletes texts](RevocationKind::deletes_texts). `None` if the archive's owner does not
    /// exist.
    async fn revocation_deletion(
        &self,
        revocation: &Revocation,
    ) -> Result<Option<LostDeletion>, Error> {
        messages::deletion(self, revocation).await
    }

    /// Records the times of revocations without applying them, so that they no longer count as lost.
    async fn revocations_settle(&self, revocations: &[Revocation]) -> Result<(), Error> {
        for page in revocations.chunks(PAGE as usize) {
            let transaction = Transaction::of(page.iter().map(set_time));
            self.transact(transaction.for_maintenance()).await?;
        }
        Ok(())
    }

    /// Forgets these subjects, unless they have changed since the given times.
    async fn revocations_forget(&self, times: &[(String, Timestamp)]) -> Result<(), Error> {
        let sql = "DELETE FROM revocation WHERE subject = $1 AND at = $2";
        for page in times.chunks(PAGE as usize) {
            let deletes = page
                .iter()
                .map(|(subject, at)| statement!(sql, subject, at));
            self.transact(Transaction::of(deletes).for_maintenance())
                .await?;
        }
        Ok(())
    }
}

impl<T: Sql> Revocations for T {}

/// Plans to reduce an account to `access`. Returns false if the database lacks it, and no source would create it again.
async fn reduce_account<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
    access: &AccountAccess,
    plan: &mut Plan,
) -> Result<bool, Error> {
    let found = accounts::read_account(sql, account.id, account.created_at).await?;
    match (found, &access.disabled_key) {
        (Some(found), _) => plan.reduce_account(sql, found, access).await?,
        (None, Some(key)) => plan.disable_name(key),
        (None, None) => return Ok(false),
    }
    if access.has_deleted_files {
        files::delete_all(sql, account, plan).await?;
    }
    Ok(true)
}

/// [`Revocations::revocation_times`] for the subjects that meet a condition.
async fn read_times<S: Sql + ?Sized>(
    sql: &S,
    age: Option<Duration>,
    condition: &str,
) -> Result<Vec<(String, Timestamp)>, Error> {
    let text = format!(
        "SELECT subject, at FROM revocation WHERE at > (SELECT {} - $1) AND (at, subject) > ($2, $3)
         AND {condition} ORDER BY at, subject LIMIT $4",
        now(sql.dialect())
    );
    let micros = age.map_or(i64::MAX, |age| age.as_micros() as i64);
    let mut all: Vec<(String, Timestamp)> = Vec::new();
    loop {
        let (subject, at) = all.last().cloned().unwrap_or_default();
        let query = statement!(text.clone(), micros, at, subject, PAGE);
        let rows = sql.select(query).await?;
        let page = rows.all(|row| Ok((row.get(0)?, row.get(1)?)))?;
        let is_last = page.len() < PAGE as usize;
        all.extend(page);
        if is_last {
            return Ok(all);
        }
    }
}

/// The database's time in microseconds, as the triggers compute it.
fn now(dialect: Dialect) -> &'static str {
    match dialect {
        Dialect::Sqlite => "CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)",
        Dialect::Postgres => NOW_US,
    }
}

/// The statement that records a change of the subjects in a query's column `subject`.
fn record(dialect: Dialect, subjects: &str) -> String {
    format!(
        "INSERT INTO revocation (subject, at) SELECT subject, {} FROM ({subjects}) s WHERE subject IS NOT NULL ORDER BY subject
         ON CONFLICT (subject) DO UPDATE
         SET at = CASE WHEN excluded.at > revocation.at THEN excluded.at ELSE revocation.at + 1 END",
        now(dialect)
    )
}

/// The statement that records the end of a console session.
pub(crate) fn record_logout(dialect: Dialect, session: &str, expires_at: Timestamp) -> Statement {
    let sql = record(dialect, "SELECT CAST($1 AS text) AS subject");
    statement!(sql, format!("logout {session} {}", expires_at.0))
}

/// This replaces the time that the triggers have set, which would hide a later revocation that only another member knows.
fn set_time(revocation: &Revocation) -> Statement {
    let sql = "INSERT INTO revocation (subject, at) VALUES ($1, $2) ON CONFLICT (subject) DO UPDATE SET at = $2";
    statement!(sql, revocation.subject, revocation.at)
}

async fn token_name<S: Sql + ?Sized>(sql: &S, id: &str) -> Result<Option<String>, Error> {
    let query = statement!("SELECT name FROM api_token WHERE id = $1", id);
    sql.select(query).await?.first(|row| row.get(0))
}

async fn meta<S: Sql + ?Sized>(sql: &S, key: &str) -> Result<Option<Vec<u8>>, Error> {
    let query = statement!("SELECT value FROM meta WHERE key = $1", key);
    sql.select(query).await?.first(|row| row.get(0))
}

fn digest_of(bytes: impl AsRef<[u8]>) -> i64 {
    short_digest(bytes).cast_signed()
}

/// The digest of a room's or a component's secret. Its salt is in the database, so it does not help to guess the secret.
async fn secret_digest<S: Sql + ?Sized>(sql: &S, name: &str, secret: &str) -> Result<i64, Error> {
    let salt = meta(sql, SECRET_SALT_KEY).await?.unwrap_or_default();
    Ok(digest_of(
        [&salt[..], name.as_bytes(), b" ", secret.as_bytes()].concat(),
    ))
}

/// The statements that apply one revocation, and their effects.
#[derive(Default)]
struct Plan {
    statements: Vec<Statement>,
    revoked: Vec<Revoked>,
}

/// How a revocation relates to the stored state. That matters only for lists which are otherwise replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Age {
    Newest,
    /// The stored state has a later change.
    Superseded,
}

impl Plan {
    /// `None` if the revocation does not concern this database.
    async fn of<S: Sql + ?Sized>(
        sql: &S,
        revocation: &Revocation,
        age: Age,
    ) -> Result<Option<Plan>, Error> {
        let mut plan = Plan::default();
        match (Subject::parse(&revocation.subject), &revocation.access) {
            (Some(Subject::Account(account)), Access::Account(access)) => {
                if !reduce_account(sql, account, access, &mut plan).await? {
                    return Ok(None);
                }
            }
            (Some(Subject::Token(id)), Access::Nothing) => plan.revoke_token(sql, id).await?,
            (Some(Subject::Logout(id, expiry)), Access::Nothing) => plan.end_session(id, expiry),
            (Some(Subject::Meta(key)), Access::Jwts { until, salt }) => {
                plan.revoke_jwts(key, until, salt);
            }
            (Some(Subject::Link(id)), Access::Nothing) => {
                lists::revoke_link(sql, id, &mut plan).await?;
            }
            (Some(Subject::List(list)), Access::Only(kept)) => {
                list.reduce(sql, (kept, revocation.at), &mut plan).await?;
            }
            (Some(Subject::Hosts), Access::Hosts(newest)) => {
                hosts::reduce_hosts(sql, newest, age, &mut plan).await?;
            }
            (Some(Subject::Link(id)), Access::ExtraUses(left)) => {
                lists::reduce_uses(sql, id, *left, &mut plan).await?;
            }
            (Some(Subject::Room(room)), access @ (Access::Room { .. } | Access::Destroyed)) => {
                rooms::reduce_room(sql, room, access, &mut plan).await?;
            }
            (Some(Subject::RoomAddress(_)), Access::RoomAddress(address)) => {
                address.reserve(sql, revocation.at, &mut plan).await?;
            }
            (Some(Subject::Autojoin(account)), Access::Only(joined)) => {
                bookmarks::stop_joining(sql, account, (joined, revocation.at), &mut plan).await?;
            }
            (Some(Subject::Member(room, member)), access) => {
                rooms::reduce_member(sql, (room, member), access, &mut plan).await?;
            }
            (Some(Subject::Affiliate(node, member)), access) => {
                nodes::reduce_affiliate(sql, (node, member), access, &mut plan).await?;
            }
            (Some(Subject::Blocks(account)), Access::Blocks(lists)) => {
                let when = (age, revocation.at);
                contacts::restore_blocks(sql, account, lists, when, &mut plan).await?;
            }
            (Some(Subject::Contacts(account)), Access::Contacts(former)) => {
                contacts::reduce_contacts(sql, account, former, &mut plan).await?;
            }
            (Some(Subject::Policy(holder)), Access::Policy(newest)) => {
                holder.reduce(sql, newest, &mut plan).await?;
            }
            (Some(Subject::Content(node, content)), Access::Destroyed) => {
                items::delete_again(sql, (node, content), revocation.at, &mut plan).await?;
            }
            (Some(Subject::File(file)), Access::Nothing) => {
                file.delete_again(sql, &mut plan).await?;
            }
            (Some(Subject::Viewers(group)), Access::Only(kept)) => {
                group.reduce(sql, kept, &mut plan).await?;
            }
            (Some(Subject::Detail(detail)), Access::Destroyed) => {
                detail.delete_again(sql, revocation.at, &mut plan).await?;
            }
            _ => return Ok(None),
        }
        Ok(Some(plan))
    }

    fn add(&mut self, statement: Statement) {
        self.statements.push(statement);
    }

    /// The time is recorded even without the token, so that a declaration does not create it again.
    async fn revoke_token<S: Sql + ?Sized>(&mut self, sql: &S, id: &str) -> Result<(), Error> {
        let name = token_name(sql, id).await?;
        self.add(statement!("DELETE FROM api_token WHERE id = $1", id));
        self.revoked.extend(name.map(Revoked::ApiToken));
        Ok(())
    }

    fn end_session(&mut self, id: &str, expires_at: Timestamp) {
        self.add(statement!(ADD_LOGOUT, id, expires_at));
    }

    fn revoke_jwts(&mut self, key: &str, until: &[u8], salt: &[u8]) {
        let sql = "INSERT INTO meta (key, value) VALUES ($1, $2) ON CONFLICT DO NOTHING";
        self.add(statement!(sql, NAME_SALT_KEY, salt.to_vec()));
        // The times are big-endian, so their bytes compare as they do.
        let sql = "INSERT INTO meta (key, value) VALUES ($1, $2)
                   ON CONFLICT (key) DO UPDATE SET value = $2 WHERE meta.value < $2";
        self.add(statement!(sql, key, until.to_vec()));
    }
}

//! Accounts on SQLite.

use std::collections::HashMap;

use async_trait::async_trait;
use rusqlite::{Connection, Row, params};

use super::archive_commit::delete_row;
use super::pubsub_changes::forget;
use super::{Sqlite, all, archive_query, blob, execute, hooks, optional, resend_keys};
use crate::account_status::{StatusRow, StatusValue, status_columns};
use crate::codec::{
    decode_archive_preferences, decode_credentials, decode_strings, decode_watermark,
    encode_credentials,
};
use crate::{
    AccountFilter, AccountId, AccountOrigin, AccountStatus, AccountSummary, Accounts, BlockList,
    Cause, Credentials, DebtTotals, Error, HOST_ACCOUNTS, HookEvent, IndexSize, LastActivity,
    LoginRecord, MissingKeyCount, MissingKeys, Position, StatusUpdate, Timestamp,
};

/// Archive rows of a removed account deleted in one transaction.
const REMOVE_STEP_ROWS: u32 = 1000;

/// Everything that a session needs at login; `login` appends the condition. Column 26 says whether the private XML has
/// states of conversations, such as muted or archived ones.
const LOGIN: &str = concat!(
    "SELECT a.id, a.disabled, a.credentials, a.roster_version, a.archive_preferences, a.blocked_version,
     a.blocked, a.last_at, a.last_status, o.acked_up_to, o.acked_above,
     (SELECT count(*) FROM pending_request p WHERE p.account = a.id),
     EXISTS (SELECT 1 FROM push_registration r WHERE r.account = a.id), ",
    status_columns!(),
    ", a.device_passwords, a.privacy_lists,
     EXISTS (SELECT 1 FROM private_xml x WHERE x.account = a.id
     AND x.namespace IN ('urn:eider:push:0', 'urn:eider:conversations:0')),
     (SELECT n.name FROM profile n WHERE n.account = a.id AND n.name_key <> '')
     FROM account a LEFT JOIN archive_owner o ON o.owner = a.id WHERE"
);

fn last_activity(row: &Row<'_>, index: usize) -> rusqlite::Result<Option<LastActivity>> {
    let at: Option<i64> = row.get(index)?;
    let status: Option<String> = row.get(index + 1)?;
    Ok(at.map(|at| LastActivity {
        at: Timestamp(at),
        status: status.unwrap_or_default(),
    }))
}

/// Reads the columns of `status_columns!` from `index` on. Here and below, the inner error is a value that cannot be decoded.
fn status(row: &Row<'_>, index: usize) -> rusqlite::Result<Result<AccountStatus, Error>> {
    let columns = StatusRow {
        source: row.get(index)?,
        subject: row.get(index + 1)?,
        disabled: row.get(index + 2)?,
        new_since: row.get(index + 3)?,
        contact_policy: row.get(index + 4)?,
        last_login: row.get(index + 5)?,
        limited_at: row.get(index + 6)?,
        own_password: row.get(index + 7)?,
        source_password_at: row.get(index + 8)?,
        logins_ended_at: row.get(index + 9)?,
        absent_since: row.get(index + 10)?,
    };
    Ok(columns.decode())
}

fn login(
    connection: &Connection,
    condition: &str,
    params: impl rusqlite::Params,
) -> Result<Option<LoginRecord>, Error> {
    let read = optional(connection, &format!("{LOGIN} {condition}"), params, |row| {
        let record = || -> rusqlite::Result<Result<LoginRecord, Error>> {
            let credentials = decode_credentials(&blob(row, 2)?);
            let device_passwords = crate::device_passwords::decode(&blob(row, 24)?);
            let privacy_lists = row.get(25)?;
            let has_conversation_states = row.get(26)?;
            let assigned_name = row.get(27)?;
            let preferences =
                decode_archive_preferences(row.get::<_, Option<String>>(4)?.as_deref());
            let blocked = decode_strings(&row.get::<_, String>(6)?);
            let watermark =
                decode_watermark(row.get::<_, Option<i64>>(9)?.unwrap_or(0), &blob(row, 10)?);
            let (id, disabled, roster_version) = (AccountId(row.get(0)?), row.get(1)?, row.get(3)?);
            let (version, last_activity, pending_requests) =
                (row.get(5)?, last_activity(row, 7)?, row.get(11)?);
            let (has_push, status) = (row.get(12)?, status(row, 13)?);
            Ok((|| {
                Ok(LoginRecord {
                    id,
                    disabled,
                    credentials: credentials?,
                    device_passwords: device_passwords?,
                    privacy_lists,
                    roster_version,
                    archive_preferences: preferences?,
                    block_list: BlockList {
                        version,
                        jids: blocked?,
                    },
                    watermark: watermark?,
                    pending_requests,
                    has_push,
                    has_conversation_states,
                    assigned_name,
                    last_activity,
                    status: status?,
                })
            })())
        };
        record()
    })?;
    read.transpose()
}

const SUMMARY: &str = concat!(
    "SELECT id, host, localpart, disabled, created_at, last_at, last_status, ",
    status_columns!(),
    " FROM account a WHERE"
);

fn summary(row: &Row<'_>) -> rusqlite::Result<Result<AccountSummary, Error>> {
    let status = match status(row, 7)? {
        Ok(status) => status,
        Err(error) => return Ok(Err(error)),
    };
    Ok(Ok(AccountSummary {
        id: AccountId(row.get(0)?),
        host: row.get(1)?,
        localpart: row.get(2)?,
        disabled: row.get(3)?,
        created_at: Timestamp(row.get(4)?),
        last_activity: last_activity(row, 5)?,
        status,
    }))
}

#[async_trait]
impl Accounts for Sqlite {
    async fn account_create_within(
        &self,
        (host, localpart): (&str, &str),
        credentials: &Credentials,
        origin: &AccountOrigin,
        now: Timestamp,
        accounts_max: Option<u32>,
        events: &[HookEvent],
    ) -> Result<AccountId, Error> {
        let (host, localpart, keys) = (
            host.to_owned(),
            localpart.to_owned(),
            encode_credentials(credentials),
        );
        let (origin, events) = (origin.clone(), events.to_vec());
        self.write(move |c| {
            let id = create(c, &host, &localpart, &keys, &origin, now, accounts_max)?;
            hooks::insert(c, &events).map(|()| id)
        })
        .await
    }

    async fn account_login(
        &self,
        host: &str,
        localpart: &str,
    ) -> Result<Option<LoginRecord>, Error> {
        let (host, localpart) = (host.to_owned(), localpart.to_owned());
        self.read(move |connection| {
            login(
                connection,
                "a.host = ?1 AND a.localpart = ?2",
                [host, localpart],
            )
        })
        .await
    }

    async fn account_logins(
        &self,
        host: &str,
        localparts: &[String],
    ) -> Result<Vec<Option<LoginRecord>>, Error> {
        let (host, localparts) = (host.to_owned(), localparts.to_vec());
        self.read(move |connection| {
            let read = |name| {
                login(
                    connection,
                    "a.host = ?1 AND a.localpart = ?2",
                    [&host, name],
                )
            };
            localparts.iter().map(read).collect()
        })
        .await
    }

    async fn account_debt_bounds(
        &self,
        owners: &[AccountId],
    ) -> Result<HashMap<AccountId, DebtTotals>, Error> {
        let owners = owners.to_vec();
        self.read(move |connection| archive_query::debt_bounds(connection, &owners))
            .await
    }

    async fn account_by_id(&self, id: AccountId) -> Result<Option<LoginRecord>, Error> {
        self.read(move |connection| login(connection, "a.id = ?1", [id.0]))
            .await
    }

    async fn account_id(&self, host: &str, localpart: &str) -> Result<Option<AccountId>, Error> {
        let (host, localpart) = (host.to_owned(), localpart.to_owned());
        let sql = "SELECT id FROM account WHERE host = ?1 AND localpart = ?2";
        self.read(move |c| optional(c, sql, [host, localpart], |row| Ok(AccountId(row.get(0)?))))
            .await
    }

    async fn account_set_keys(
        &self,
        id: AccountId,
        credentials: &Credentials,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        let keys = encode_credentials(credentials);
        let events = events.to_vec();
        self.write(move |c| hooks::insert_if(c, set_keys(c, id, &keys)?, &events))
            .await
    }

    async fn account_set_disabled(
        &self,
        id: AccountId,
        disabled: bool,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        let sql = "UPDATE account SET disabled = ?2 WHERE id = ?1";
        let events = events.to_vec();
        self.write(move |c| {
            hooks::insert_if(c, execute(c, sql, params![id.0, disabled])? > 0, &events)
        })
        .await
    }

    async fn account_update(
        &self,
        id: AccountId,
        update: &StatusUpdate,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        let ((sql, value), events) = (update.statement(), events.to_vec());
        let written = self.write(move |c| {
            let changed = match value {
                StatusValue::Number(value) => optional(c, sql, params![value, id.0], |_| Ok(())),
                StatusValue::Text(value) => optional(c, sql, params![value, id.0], |_| Ok(())),
            };
            hooks::insert_if(c, changed?.is_some(), &events)
        });
        let is_changed = written.await?;
        crate::revocations::record_trust(self, id, update).await?;
        Ok(is_changed)
    }

    async fn account_remove(
        &self,
        id: AccountId,
        events: &[HookEvent],
        _cause: Cause,
    ) -> Result<bool, Error> {
        let events = events.to_vec();
        let removed = self
            .writer
            .run(move |connection, state| {
                // Without its cached archive position, the writer looks the account up again, and stores no more messages for it.
                state.heads.forget(id);
                hooks::insert_if(connection, remove(connection, id)?, &events)
            })
            .await?;
        if removed {
            while self.write(move |c| remove_step(c, id)).await? > 0 {}
            if let Err(error) = self.rebuild_search_index(IndexSize::Small).await {
                tracing::warn!(%error, "the search index keeps a removed account's words until maintenance rebuilds it");
            }
        }
        Ok(removed)
    }

    async fn account_select(
        &self,
        host: &str,
        after: Option<&str>,
        filter: &AccountFilter,
        limit: u32,
    ) -> Result<Vec<AccountSummary>, Error> {
        let (host, after) = (host.to_owned(), after.unwrap_or("").to_owned());
        let search = filter.search.clone().unwrap_or_default();
        let conditions = filter.conditions();
        let sql = format!(
            "{SUMMARY} host = ?1 AND localpart > ?2 AND instr(localpart, ?3) > 0{conditions} ORDER BY localpart LIMIT ?4"
        );
        self.read(move |c| all(c, &sql, params![host, after, search, limit], summary))
            .await?
            .into_iter()
            .collect()
    }

    async fn account_show(
        &self,
        host: &str,
        localpart: &str,
    ) -> Result<Option<AccountSummary>, Error> {
        let (host, localpart) = (host.to_owned(), localpart.to_owned());
        let sql = format!("{SUMMARY} host = ?1 AND localpart = ?2");
        self.read(move |c| optional(c, &sql, [host, localpart], summary))
            .await?
            .transpose()
    }

    async fn account_count(&self, host: &str) -> Result<u64, Error> {
        let host = host.to_owned();
        self.read(move |c| count(c, &host)).await
    }

    async fn missing_key_counts(&self) -> Result<Vec<MissingKeyCount>, Error> {
        self.read(|c| {
            all(c, crate::missing_keys::COUNTS, [], |row| {
                Ok(MissingKeyCount {
                    host: row.get(0)?,
                    missing: MissingKeys(row.get(1)?),
                    accounts: row.get::<_, i64>(2)?.unsigned_abs(),
                })
            })
        })
        .await
    }

    async fn account_set_last_activity(
        &self,
        id: AccountId,
        last: &LastActivity,
    ) -> Result<(), Error> {
        let last = last.clone();
        let sql = "UPDATE account SET last_at = ?2, last_status = ?3 WHERE id = ?1";
        self.write(move |c| execute(c, sql, params![id.0, last.at.0, last.status]).map(drop))
            .await
    }
}

fn count(connection: &Connection, host: &str) -> Result<u64, Error> {
    let sql = "SELECT accounts FROM host_size WHERE host = ?1";
    Ok(optional(connection, sql, [host], |row| row.get::<_, i64>(0))?.unwrap_or(0) as u64)
}

/// Creates an account with an empty archive. `keys` are its encoded credentials, and `missing_keys` records the SCRAM hashes that
/// they lack. After an error, the caller must roll back.
pub(super) fn create(
    connection: &Connection,
    host: &str,
    localpart: &str,
    keys: &[u8],
    origin: &AccountOrigin,
    now: Timestamp,
    accounts_max: Option<u32>,
) -> Result<AccountId, Error> {
    let missing = MissingKeys::of(&decode_credentials(keys)?).bits();
    let id: Option<i64> = optional(
        connection,
        "INSERT INTO account (host, localpart, credentials, created_at, source, subject, new_since, disabled, missing_keys)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9) ON CONFLICT DO NOTHING RETURNING id",
        params![host, localpart, keys, now.0, origin.source as i16, origin.subject, origin.trust.encode(), origin.disabled(), missing],
        |row| row.get(0),
    )?;
    let id = id.ok_or(Error::Conflict("the account already exists"))?;
    // A trigger has already counted the new account.
    if let Some(max) = accounts_max
        && count(connection, host)? > u64::from(max)
    {
        return Err(Error::Full(HOST_ACCOUNTS));
    }
    let sql = "INSERT INTO archive_owner (owner) VALUES (?1)";
    execute(connection, sql, [id])?;
    Ok(AccountId(id))
}

pub(super) fn set_keys(connection: &Connection, id: AccountId, keys: &[u8]) -> Result<bool, Error> {
    let missing = MissingKeys::of(&decode_credentials(keys)?).bits();
    let sql = "UPDATE account SET credentials = ?2, missing_keys = ?3, device_passwords = x'', source = 0 WHERE id = ?1";
    Ok(execute(connection, sql, params![id.0, keys, missing])? > 0)
}

/// Deletes an account with its PEP nodes, and its affiliations and subscriptions in other pubsub nodes. Its row in
/// `removed_account` is the removal mark, which says that `remove_step` still has to delete its archive.
fn remove(connection: &Connection, id: AccountId) -> Result<bool, Error> {
    // The non-contacts that it wrote to must keep counting towards its host's spam limit.
    execute(connection, crate::strangers::KEEP_COUNTING, [id.0])?;
    let jid: Option<String> = optional(
        connection,
        "DELETE FROM account WHERE id = ?1 RETURNING localpart || '@' || host",
        [id.0],
        |row| row.get(0),
    )?;
    let Some(jid) = jid else { return Ok(false) };
    execute(
        connection,
        "DELETE FROM pubsub_node WHERE service = ?1",
        [&jid],
    )?;
    forget(connection, &jid)?;
    for sql in crate::owners::on_removal() {
        execute(connection, &sql, [id.0])?;
    }
    resend_keys::remove(connection, id)?;
    execute(
        connection,
        "INSERT INTO removed_account (id) VALUES (?1)",
        [id.0],
    )?;
    Ok(true)
}

/// Deletes a part of a removed account's archive. Returns 0 once nothing is left and its removal mark is deleted.
pub(super) fn remove_step(connection: &Connection, id: AccountId) -> Result<u64, Error> {
    let rows = all(
        connection,
        "SELECT pos FROM archive WHERE owner = ?1 ORDER BY pos LIMIT ?2",
        params![id.0, REMOVE_STEP_ROWS],
        |row| Ok(Position(row.get(0)?)),
    )?;
    for pos in &rows {
        delete_row(connection, id, *pos)?;
    }
    let mut deleted = rows.len();
    for sql in crate::owners::after_removal() {
        deleted += execute(connection, &sql, params![id.0, REMOVE_STEP_ROWS])?;
    }
    if deleted == 0 {
        execute(
            connection,
            "DELETE FROM removed_account WHERE id = ?1",
            [id.0],
        )?;
    }
    Ok(deleted as u64)
}

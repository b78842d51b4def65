//! Saved stream-management sessions, and session records, on SQLite.

use async_trait::async_trait;
use rusqlite::{Connection, Row, params};

use super::{Sqlite, all, blob, execute};
use crate::codec::{decode_watermark, newest_row_watermark};
use crate::sessions::DEBT_CHECK_ROWS;
use crate::values::joined;
use crate::{
    AccountId, DeliveryProgress, Error, Position, RowFlags, SavedSession, SavedSessions,
    SessionRecord, TakenSession, Timestamp,
};

fn session(row: &Row<'_>) -> rusqlite::Result<SavedSession> {
    Ok(SavedSession {
        id: row.get(0)?,
        account: AccountId(row.get(1)?),
        state: blob(row, 2)?.into(),
        expires_at: Timestamp(row.get(3)?),
    })
}

fn is_owed_nothing(
    connection: &Connection,
    account: AccountId,
    acked_up_to: Position,
) -> Result<bool, Error> {
    let sql = "SELECT flags FROM archive WHERE owner = ?1 AND pos > ?2 ORDER BY pos LIMIT ?3";
    let values = params![account.0, acked_up_to.0, DEBT_CHECK_ROWS];
    let flags: Vec<i16> = all(connection, sql, values, |row| row.get(0))?;
    let has_debt = flags.iter().any(|flags| flags & RowFlags::DEBT != 0);
    Ok(!has_debt && (flags.len() as i64) < DEBT_CHECK_ROWS)
}

/// `None` if there is no such account.
fn progress(
    connection: &Connection,
    account: AccountId,
) -> Result<Option<DeliveryProgress>, Error> {
    let sql = concat!(
        "SELECT max(o.acked_up_to, coalesce(",
        newest_row_watermark!(),
        ", 0)), o.acked_above FROM account a LEFT JOIN archive_owner o ON o.owner = a.id WHERE a.id = ?1"
    );
    let mut rows = all(connection, sql, params![account.0], |row| {
        Ok((row.get::<_, Option<i64>>(0)?, blob(row, 1)?))
    })?;
    let Some((up_to, above)) = rows.pop() else {
        return Ok(None);
    };
    let watermark = decode_watermark(up_to.unwrap_or(0), &above)?;
    Ok(Some(DeliveryProgress {
        is_owed_nothing: is_owed_nothing(connection, account, watermark.acked_up_to)?,
        watermark,
    }))
}

#[async_trait]
impl SavedSessions for Sqlite {
    async fn sessions_save(&self, sessions: &[SavedSession]) -> Result<(), Error> {
        let sessions = sessions.to_vec();
        self.write(move |connection| {
            for session in &sessions {
                execute(
                    connection,
                    "INSERT INTO saved_session (id, account, state, expires_at)
                     SELECT ?1, id, ?3, ?4 FROM account WHERE id = ?2
                     ON CONFLICT (id) DO UPDATE SET account = excluded.account, state = excluded.state,
                     expires_at = excluded.expires_at",
                    params![session.id, session.account.0, &session.state[..], session.expires_at.0],
                )?;
            }
            Ok(())
        })
        .await
    }

    async fn sessions_take(&self, ids: &[String]) -> Result<Vec<TakenSession>, Error> {
        let select = "SELECT id, account, state, expires_at FROM saved_session WHERE id = ?1";
        let ids = ids.to_vec();
        self.write(move |connection| {
            let mut taken = Vec::new();
            for id in &ids {
                for session in all(connection, select, params![id], session)? {
                    let progress = progress(connection, session.account)?.unwrap_or_default();
                    taken.push(TakenSession { session, progress });
                }
                execute(
                    connection,
                    "DELETE FROM saved_session WHERE id = ?1",
                    params![id],
                )?;
            }
            Ok(taken)
        })
        .await
    }

    async fn sessions_progress(
        &self,
        accounts: &[AccountId],
    ) -> Result<Vec<(AccountId, DeliveryProgress)>, Error> {
        let accounts = accounts.to_vec();
        self.read(move |connection| {
            let mut found = Vec::new();
            for account in &accounts {
                found.extend(progress(connection, *account)?.map(|one| (*account, one)));
            }
            Ok(found)
        })
        .await
    }

    async fn session_records_set(
        &self,
        kept: &[SessionRecord],
        removed: &[SessionRecord],
    ) -> Result<(), Error> {
        let (kept, removed) = (kept.to_vec(), removed.to_vec());
        self.write(move |connection| {
            for record in &kept {
                let sql = "INSERT OR REPLACE INTO session_record (account, resource, bare, directed) VALUES (?1, ?2, ?3, ?4)";
                let values = params![record.account.0, record.resource, record.bare, joined(&record.directed)];
                execute(connection, sql, values)?;
            }
            for record in &removed {
                let sql = "DELETE FROM session_record WHERE account = ?1 AND resource = ?2";
                execute(connection, sql, params![record.account.0, record.resource])?;
            }
            Ok(())
        })
        .await
    }
}

//! Saved stream-management sessions, and session records, on PostgreSQL.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use super::archive_scan::newest_row_watermark;
use super::{Postgres, get};
use crate::codec::decode_watermark;
use crate::sessions::DEBT_CHECK_ROWS;
use crate::values::joined;
use crate::{
    AccountId, DeliveryProgress, Error, SavedSession, SavedSessions, SessionRecord, TakenSession,
    Timestamp,
};

fn session(row: &PgRow) -> Result<SavedSession, Error> {
    let state: Vec<u8> = get(row, 2)?;
    Ok(SavedSession {
        id: get(row, 0)?,
        account: AccountId(get(row, 1)?),
        state: state.into(),
        expires_at: Timestamp(get(row, 3)?),
    })
}

/// The rest of a `SELECT` from the relation `t`, which has the column `account`. It adds the three columns for [`progress`]. `$2`
/// is [`DEBT_CHECK_ROWS`].
///
/// One backward scan of the rows above the stored watermark finds both the newest row's watermark and the debts (flag 2).
/// `OFFSET 0` forces a lookup for each account. For a join, PostgreSQL may read all owners.
macro_rules! progress_from_t {
    () => {
        concat!(
            "greatest(o.acked_up_to, r.acked_up_to, 0), coalesce(o.acked_above, ''), r.unacked < $2 AND r.debts = 0
             FROM t LEFT JOIN LATERAL (SELECT * FROM archive_owner WHERE owner = t.account OFFSET 0) o ON true,
             LATERAL (SELECT max(acked_up_to) AS acked_up_to, count(*) FILTER (WHERE pos > acked_up_to) AS unacked,
             count(*) FILTER (WHERE pos > acked_up_to AND flags & 2 = 2) AS debts
             FROM (SELECT n.pos, n.flags, coalesce(first_value(",
            newest_row_watermark!(),
            ") OVER (ORDER BY n.pos DESC), 0) AS acked_up_to
             FROM archive_scan(t.account, coalesce(o.acked_up_to, 0), 9223372036854775807, true, $2) n) above) r"
        )
    };
}

fn progress(row: &PgRow, first_column: usize) -> Result<DeliveryProgress, Error> {
    Ok(DeliveryProgress {
        watermark: decode_watermark(get(row, first_column)?, get(row, first_column + 1)?)?,
        is_owed_nothing: get(row, first_column + 2)?,
    })
}

#[async_trait]
impl SavedSessions for Postgres {
    async fn sessions_save(&self, sessions: &[SavedSession]) -> Result<(), Error> {
        let sql = "INSERT INTO saved_session (id, account, state, expires_at)
                   SELECT u.id, a.id, u.state, u.expires_at
                   FROM unnest($1::text[], $2::bigint[], $3::bytea[], $4::bigint[]) u (id, account, state, expires_at)
                   JOIN account a ON a.id = u.account
                   ON CONFLICT (id) DO UPDATE SET account = excluded.account, state = excluded.state,
                   expires_at = excluded.expires_at";
        let ids: Vec<&str> = sessions.iter().map(|s| s.id.as_str()).collect();
        let accounts: Vec<i64> = sessions.iter().map(|s| s.account.0).collect();
        let states: Vec<&[u8]> = sessions.iter().map(|s| &s.state[..]).collect();
        let expiries: Vec<i64> = sessions.iter().map(|s| s.expires_at.0).collect();
        let statement = sqlx::query(sql)
            .bind(ids)
            .bind(accounts)
            .bind(states)
            .bind(expiries);
        self.write(statement).await.map(drop)
    }

    async fn sessions_take(&self, ids: &[String]) -> Result<Vec<TakenSession>, Error> {
        let sql = concat!(
            "WITH t AS (DELETE FROM saved_session WHERE id = ANY($1) RETURNING id, account, state, expires_at)
             SELECT t.id, t.account, t.state, t.expires_at, ",
            progress_from_t!(),
            " ORDER BY t.id"
        );
        let rows = self
            .write(sqlx::query(sql).bind(ids).bind(DEBT_CHECK_ROWS))
            .await?;
        rows.iter()
            .map(|row| {
                Ok(TakenSession {
                    session: session(row)?,
                    progress: progress(row, 4)?,
                })
            })
            .collect()
    }

    async fn sessions_progress(
        &self,
        accounts: &[AccountId],
    ) -> Result<Vec<(AccountId, DeliveryProgress)>, Error> {
        let sql = concat!(
            "WITH t AS (SELECT a.id AS account FROM unnest((SELECT $1::bigint[])) u (id),
             LATERAL (SELECT id FROM account WHERE id = u.id OFFSET 0) a)
             SELECT t.account, ",
            progress_from_t!()
        );
        let ids: Vec<i64> = accounts.iter().map(|account| account.0).collect();
        let statement = sqlx::query(sql).bind(ids).bind(DEBT_CHECK_ROWS);
        let rows = self.all(statement).await?;
        rows.iter()
            .map(|row| Ok((AccountId(get(row, 0)?), progress(row, 1)?)))
            .collect()
    }

    async fn session_records_set(
        &self,
        kept: &[SessionRecord],
        removed: &[SessionRecord],
    ) -> Result<(), Error> {
        let sql = "WITH removed AS (DELETE FROM session_record
                   WHERE (account, resource) IN (SELECT * FROM unnest((SELECT $5::bigint[]), $6::text[])))
                   INSERT INTO session_record (account, resource, bare, directed)
                   SELECT * FROM unnest($1::bigint[], $2::text[], $3::text[], $4::text[])
                   ON CONFLICT (account, resource) DO UPDATE SET directed = excluded.directed";
        let accounts = |all: &[SessionRecord]| {
            all.iter()
                .map(|record| record.account.0)
                .collect::<Vec<_>>()
        };
        let texts = |all: &[SessionRecord], of: fn(&SessionRecord) -> String| {
            all.iter().map(of).collect::<Vec<_>>()
        };
        let statement = sqlx::query(sql)
            .bind(accounts(kept))
            .bind(texts(kept, |record| record.resource.clone()))
            .bind(texts(kept, |record| record.bare.clone()))
            .bind(texts(kept, |record| joined(&record.directed)))
            .bind(accounts(removed))
            .bind(texts(removed, |record| record.resource.clone()));
        self.write(statement).await.map(drop)
    }
}

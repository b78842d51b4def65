//! Spam limits on SQLite: counts each *approach*, an account's attempt to write to a stranger.

use async_trait::async_trait;
use rusqlite::{Connection, params};

use super::sql::numbered;
use super::{Sqlite, execute, optional};
use crate::strangers::{COUNTS, Counts, PUT, SET_LIMITED_AT, Write};
use crate::tables::check_key;
use crate::{Error, StrangerAttempt, StrangerVerdict, Strangers};

const ADD_MESSAGE: &str =
    "UPDATE stranger SET messages = messages + 1 WHERE account = ?1 AND jid = ?2";

fn decide(c: &Connection, attempt: &StrangerAttempt) -> Result<(StrangerVerdict, Write), Error> {
    let (account, since) = (attempt.account.0, attempt.since());
    let (own, shared) = (attempt.strangers_max > 0, attempt.has_shared_limit());
    let params = params![account, attempt.stranger, attempt.host, since, own, shared];
    let counts = optional(c, &numbered(COUNTS), params, |row| {
        Ok(Counts {
            state: row.get(0)?,
            messages: row.get(1)?,
            of_account: row.get(2)?,
            of_host: row.get(3)?,
            pending_requests: row.get(4)?,
            limited_at: row.get(5)?,
        })
    })?;
    Ok(attempt.decide(counts))
}

fn count(c: &Connection, attempt: &StrangerAttempt) -> Result<StrangerVerdict, Error> {
    let (answer, write) = decide(c, attempt)?;
    let (account, jid, now) = (attempt.account.0, &attempt.stranger, attempt.now.0);
    match write {
        Write::Nothing => {}
        Write::Put { state, messages } => {
            let params = params![account, jid, attempt.host, now, state, messages];
            execute(c, &numbered(PUT), params)?;
        }
        Write::AddMessage => {
            execute(c, ADD_MESSAGE, params![account, jid])?;
        }
        Write::SetLimitedAt => {
            execute(c, &numbered(SET_LIMITED_AT), [account, now])?;
        }
    }
    Ok(answer)
}

#[async_trait]
impl Strangers for Sqlite {
    async fn stranger_approach(&self, attempt: &StrangerAttempt) -> Result<StrangerVerdict, Error> {
        check_key("address", &[&attempt.stranger])?;
        let owned = attempt.clone();
        if let (answer, Write::Nothing) = self.read(move |c| decide(c, &owned)).await? {
            return Ok(answer);
        }
        let owned = attempt.clone();
        self.write(move |c| count(c, &owned)).await
    }
}

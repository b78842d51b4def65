//! Accounts from a table in an organisation's own PostgreSQL or SQLite database.

mod hashes;
mod wordpress;

use std::time::Duration;

use async_trait::async_trait;
use eider_base::waiting::{Queue, wait_for};
use eider_config::Host;
use eider_config::sources::StoredScram;
use eider_storage::{AccountRow, AccountTable};
use eider_xmpp::sasl::ScramHash;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::Semaphore;

use self::hashes::Hash;
use crate::change_time::change_time;
use crate::usability::Usability;
use crate::{Checked, Fault, Found, Person, Source, Steps, permanent_id};

/// The most connections to PostgreSQL. A query takes much less time than the hashing after it.
const CONNECTIONS_MAX: u32 = 4;

/// Limits the threads and the memory that all hosts together spend on hashing.
static HASHING: Semaphore = Semaphore::const_new(4);

pub(crate) struct Sql {
    host: String,
    table: AccountTable,
    /// Whether the table is on PostgreSQL, whose connections are limited.
    is_pooled: bool,
    timeout: Duration,
    wait_max: Duration,
    /// The hash for which the table has every user's SCRAM keys, if the configuration says so.
    scram: Option<StoredScram>,
    /// The last hash that was verified. Unknown names are checked against it, so that the time does not reveal them.
    decoy: Mutex<Option<Hash>>,
    /// Whether any user's hash has been usable, for `eider check`.
    usability: Usability,
}

struct Row {
    /// `None` if the user has no password.
    hash: Option<Result<Hash, Fault>>,
    is_disabled: bool,
    person: Person,
}

impl Row {
    fn read(mut columns: AccountRow) -> Result<Row, Fault> {
        let hash = match columns.remove("password") {
            Some(Value::Null) => None,
            // Many applications write `!` or `*` in place of a hash.
            Some(Value::String(text)) if text.is_empty() || text.starts_with(['!', '*']) => None,
            Some(Value::String(text)) => Some(Hash::parse(text.trim())),
            _ => {
                return Err(Fault::new(
                    "the query returns no text column named password",
                ));
            }
        };
        let is_disabled = match columns.remove("disabled") {
            None | Some(Value::Null) => false,
            Some(Value::Bool(is_disabled)) => is_disabled,
            Some(Value::Number(number)) => number.as_i64() != Some(0),
            Some(_) => {
                return Err(Fault::new(
                    "the column disabled must be a boolean or a number",
                ));
            }
        };
        let display_name = columns.remove("display_name").unwrap_or_default();
        let id = permanent_id(columns.remove("permanent_id"))?;
        let password_changed_at = change_time(columns.remove("password_changed_at"))?;
        // Refuse unknown columns. Ignoring a column such as `enabled` would let disabled users in.
        if let Some(column) = columns.keys().next() {
            return Err(Fault(format!(
                "the query returns the column {column}; only password, disabled, display_name, permanent_id and \
                 password_changed_at are allowed"
            )));
        }
        let mut person = Person::named(display_name.as_str());
        person.id = id;
        person.password_changed_at = password_changed_at;
        if let Some(Ok(Hash::Scram(keys))) = &hash {
            person.keys.push(keys.clone());
        }
        Ok(Row {
            hash,
            is_disabled,
            person,
        })
    }
}

impl Sql {
    pub(crate) fn open(host: &Host) -> Result<Sql, Fault> {
        let settings = &host.source.sql;
        let timeout = Duration::from_millis(host.source.timeout_ms.into());
        let table = match (&settings.dsn, &settings.path) {
            (Some(dsn), _) => {
                AccountTable::postgres(dsn.reveal(), &settings.query, CONNECTIONS_MAX, timeout)
                    .map_err(Fault::new)?
            }
            (None, Some(path)) => AccountTable::sqlite(path, &settings.query, timeout),
            (None, None) => return Err(Fault::new("no database is configured")),
        };
        Ok(Sql {
            host: host.name.clone(),
            table,
            is_pooled: settings.dsn.is_some(),
            timeout,
            wait_max: crate::wait_max(host),
            scram: settings.scram,
            decoy: Mutex::default(),
            usability: Usability::default(),
        })
    }

    async fn row(&self, name: &str, steps: &Steps) -> Result<Option<Row>, Fault> {
        steps.note(|| format!("run the query with $1 = {name} and $2 = {}", self.host));
        let reading = async { self.table.rows(name, &self.host).await.map_err(Fault) };
        let mut rows = crate::within(self.timeout, reading).await?;
        if rows.len() > 1 {
            return Err(Fault(format!("the query returns several rows for {name}")));
        }
        let row = rows.pop().map(Row::read).transpose()?;
        if let Some(hash) = row.as_ref().and_then(|row| row.hash.as_ref()) {
            self.usability.record(hash);
        }
        steps.note(|| match row.as_ref().map(|row| &row.hash) {
            None => "found no row".to_owned(),
            Some(None) => "found a row without a password".to_owned(),
            Some(Some(Ok(hash))) => {
                format!("found a row whose password is hashed with {}", hash.name())
            }
            Some(Some(Err(fault))) => format!("found a row, but {fault}"),
        });
        Ok(row)
    }

    async fn verify(&self, hash: Hash, password: &str) -> Result<bool, Fault> {
        let place = wait_for(Queue::Source, &self.host, self.wait_max, HASHING.acquire()).await?;
        let password = password.to_owned();
        let work = move || {
            // The work cannot be cancelled, so it keeps its place even if the caller gives up.
            let _place = place;
            hash.verify(&password)
        };
        tokio::task::spawn_blocking(work)
            .await
            .map_err(Fault::new)?
    }
}

#[async_trait]
impl Source for Sql {
    async fn check(&self, name: &str, password: &str, steps: &Steps) -> Result<Checked, Fault> {
        let Some(Row {
            hash: Some(hash),
            is_disabled,
            person,
        }) = self.row(name, steps).await?
        else {
            let decoy = self.decoy.lock().clone();
            // Overload must not reveal an unknown name either.
            if let Some(decoy) = decoy
                && let Err(fault) = self.verify(decoy, password).await
                && fault.is_overload()
            {
                return Err(fault);
            }
            return Ok(Checked::Wrong);
        };
        let hash = hash?;
        *self.decoy.lock() = Some(hash.clone());
        Ok(match (self.verify(hash, password).await?, is_disabled) {
            (false, _) => Checked::Wrong,
            (true, true) => Checked::Disabled,
            (true, false) => Checked::Right(person),
        })
    }

    async fn look_up(&self, name: &str, steps: &Steps) -> Result<Found, Fault> {
        Ok(match self.row(name, steps).await? {
            None => Found::Absent,
            Some(row) if row.is_disabled => Found::Disabled(row.person),
            Some(row) => Found::Exists(row.person),
        })
    }

    fn capacity(&self) -> u32 {
        if self.is_pooled {
            CONNECTIONS_MAX
        } else {
            u32::MAX
        }
    }

    /// The time for hashing says nothing about the database. The limits on a hash's cost bound it.
    fn has_own_timeout(&self) -> bool {
        true
    }

    fn unusable(&self) -> Option<Fault> {
        self.usability.problem()
    }

    fn scram_hashes(&self) -> Vec<ScramHash> {
        Vec::from_iter(self.scram.map(|scram| match scram {
            StoredScram::Sha1 => ScramHash::Sha1,
            StoredScram::Sha256 => ScramHash::Sha256,
            StoredScram::Sha512 => ScramHash::Sha512,
        }))
    }
}

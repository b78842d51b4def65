//! Decides which accounts and rooms can be imported, and computes the totals that are checked before the import starts. It works
//! on the temporary SQLite database that holds everything read from the old server.
//!
//! The table `record` has one row for each piece of data, such as a contact or a message. `seq` numbers the rows in the order of
//! reading. `key` identifies a record among those of its `owner` and `kind`, and `digest` is a fingerprint of its whole content.
//! `file` and `line` say where it came from. Each row of the table `file` has the number of its source.
//!
//! In the table `owner`, `head` is the `seq` of the account or room record itself, or NULL if the data has none. `problem` is why
//! the owner is skipped. `hashes` has a bit for each of the three SCRAM hashes with which the account can log in. All three are
//! set, except for an enabled account that has no password and keys for only some hashes. The owner with an empty name is the
//! host, which owns shared groups.
//!
//! A row of `skip` reports records that are left out: their host, kind and number, a file and a line, and the reason. The table
//! `unread` lists the kinds of data that could not be read completely; an empty host or name there stands for all.
//!
//! In SQLite, `CROSS JOIN` is an ordinary join that fixes the order in which the tables are read. And in a query with one `max`
//! or `min`, a group's other columns come from the row that has that value.

use rusqlite::params;

use super::{COUNTS_MAX, Staging};
use crate::record::{Account, Hash, Kind, Owner, Record};
use crate::sink::Error;

/// An export without any of these is probably incomplete.
const USUAL_KINDS: [Kind; 4] = [Kind::Contact, Kind::VCard, Kind::Item, Kind::Archived];

/// Finds repeated records, marks the owners that have data but no account or room record, and ranks the owners for sending.
///
/// Of the records with the same key, the last wins. The table `repeated` gets the last record for each such key, and `replaced`
/// the earlier ones, each with whether it differs from the last and with the last one's file.
///
/// An account's rank is its number of SCRAM hashes; rooms have rank 4, and the host with its groups 5. A host stops offering a
/// login mechanism if some account lacks its hash. Sending the accounts with the fewest hashes first makes that happen at once.
///
/// `known` has the accounts and rooms of the old server. Unlike `owner`, it keeps those that are skipped.
const FINISH: &str = "
    CREATE TABLE repeated AS
        SELECT owner, kind, key, max(seq) AS last, digest, file FROM record GROUP BY 1, 2, 3 HAVING count(*) > 1;
    CREATE INDEX repeated_key ON repeated (owner, kind, key);
    CREATE TABLE replaced AS
        SELECT seq, r.digest != d.digest AS differs, d.file AS later_file
        FROM record r CROSS JOIN repeated d USING (owner, kind, key) WHERE seq < last;
    UPDATE owner SET problem = iif(is_room, 'the data has no such room', 'the data has no such account')
        WHERE head IS NULL AND problem IS NULL AND name != '';
    UPDATE owner SET rank = CASE WHEN name = '' THEN 5 WHEN is_room THEN 4
        ELSE (hashes & 1) + (hashes >> 1 & 1) + (hashes >> 2) END;
    CREATE INDEX owner_order ON owner (rank, id);
    CREATE TABLE known (host TEXT, is_room INTEGER, name TEXT, PRIMARY KEY (host, is_room, name)) WITHOUT ROWID;
    INSERT INTO known SELECT host, is_room, name FROM owner WHERE head IS NOT NULL;";

/// An owner that can be imported.
#[derive(Debug, Clone)]
pub struct Staged {
    pub(super) id: i64,
    rank: i64,
    /// Prepared by RFC 7622.
    pub owner: Owner,
}

impl Staged {
    /// Owners of the same rank can be imported in any order.
    pub fn has_rank_of(&self, other: &Staged) -> bool {
        self.rank == other.rank
    }
}

/// The limits that maintenance applies to each owner: the time of the oldest message and upload that it keeps, the number of
/// messages, and the total size of uploads. `None` is no limit.
#[derive(Debug, Clone, Copy, Default)]
pub struct Limits {
    pub messages_since: Option<i64>,
    pub messages: Option<u64>,
    pub uploads_since: Option<i64>,
    pub upload_bytes: Option<u64>,
}

/// What exceeds the [`Limits`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LimitExcess {
    pub messages: u64,
    pub upload_bytes: u64,
}

impl Staging {
    /// Adds an account for each user of `host` who has data but no account, except those named in `local`. This is for hosts
    /// whose users are in LDAP or another account source, and comes before [`Staging::finish`].
    pub fn add_missing_accounts(&mut self, host: &str, local: &[String]) -> Result<(), Error> {
        // Skip users whose account record could not be read, because that account may be disabled.
        let sql = "SELECT id, name, file, line, min(seq) FROM record CROSS JOIN owner ON id = owner
            WHERE host = ?1 AND NOT is_room AND head IS NULL AND name != ''
            AND name NOT IN (SELECT name FROM unread WHERE host = ?1 AND kind = ?2) GROUP BY id";
        let account = Record::Account(Account::default());
        let json = serde_json::to_string(&account)?;
        self.run(
            &format!("CREATE TABLE headless AS {sql}"),
            params![host, Kind::Account as u8],
        )?;
        let mut query = self
            .db
            .prepare("SELECT id, name, file, line FROM headless")?;
        for row in query.query_map([], |row| <(i64, String, i64, i64)>::try_from(row))? {
            let (id, name, file, line) = row?;
            if !local.contains(&name) {
                self.insert(id, (file, line), &account, &json)?;
                self.run(
                    "UPDATE owner SET head = last_insert_rowid() WHERE id = ?",
                    [id],
                )?;
            }
        }
        self.run("DROP TABLE headless", [])
    }

    /// Ends the reading: drops repeated records, and skips those of owners that are missing, invalid or ambiguous.
    pub fn finish(&mut self) -> Result<(), Error> {
        self.db.execute_batch(FINISH)?;
        // If a source has records of a kind on a host, record that it *covers* that kind, which means that it has all such data.
        // A repeated import removes missing data only for covered kinds.
        self.cover_present_kinds()?;
        // A replaced record is reported only if it differs from the later one. The first statement reports such messages. The
        // second reports the other kinds, but only if the later record comes from another source.
        let sql = "INSERT INTO skip SELECT host, kind, 1, file, line, name || ': a later message has the same id'
            FROM replaced CROSS JOIN record USING (seq) JOIN owner ON id = owner WHERE differs AND kind IN (?, ?)";
        self.add_skips(sql, [Kind::Archived as u8, Kind::Offline as u8])?;
        let sql = "INSERT INTO skip SELECT host, kind, 1, file, line, name || ': a later path has another version of it'
            FROM replaced CROSS JOIN record USING (seq) JOIN owner ON owner.id = owner
            JOIN file one ON one.id = file JOIN file later ON later.id = later_file
            WHERE differs AND one.source != later.source AND kind NOT IN (?, ?)";
        self.add_skips(sql, [Kind::Archived as u8, Kind::Offline as u8])?;
        self.db.execute_batch(
            "DELETE FROM record WHERE seq IN (SELECT seq FROM replaced);
            CREATE INDEX record_order ON record (owner, kind, at);",
        )?;
        self.skip_owners("problem IS NOT NULL", [])
    }

    /// Reports the records of the owners that match the SQL `condition` as skipped, with each owner's problem, and deletes the
    /// owners. Their rows stay in `record`, so queries must join it with `owner`.
    pub(super) fn skip_owners(
        &mut self,
        condition: &str,
        values: impl rusqlite::Params + Copy,
    ) -> Result<(), Error> {
        let sql = format!(
            "INSERT INTO skip SELECT host, kind, count, file, line, iif(name = '', '', name || ': ') || problem FROM (
                SELECT host, name, problem, kind, count(*) AS count, min(seq), file, line
                FROM owner CROSS JOIN record ON owner = id WHERE {condition} GROUP BY id, kind)"
        );
        self.add_skips(&sql, values)?;
        self.run(&format!("DELETE FROM owner WHERE {condition}"), values)
    }

    /// Skips all accounts of a host, or all rooms of a service.
    pub fn reject_domain(
        &mut self,
        domain: &str,
        is_room: bool,
        reason: &str,
    ) -> Result<(), Error> {
        let sql = "UPDATE owner SET problem = ? WHERE host = ? AND is_room = ?";
        self.run(sql, params![reason, domain, is_room])?;
        self.skip_owners("host = ? AND problem IS NOT NULL", [domain])
    }

    /// All domains in the data, each with `true` if it is a room service.
    pub fn domains(&self) -> Result<Vec<(String, bool)>, Error> {
        let mut query = self
            .db
            .prepare("SELECT DISTINCT host, is_room FROM owner ORDER BY 1, 2 LIMIT ?")?;
        let domains = query.query_map([COUNTS_MAX as i64], |row| row.try_into())?;
        Ok(domains.collect::<Result<_, _>>()?)
    }

    /// A page of owners, in the order in which they are imported.
    pub fn owners(&self, after: Option<&Staged>, limit: u32) -> Result<Vec<Staged>, Error> {
        let (rank, id) = after.map_or((0, 0), |staged| (staged.rank, staged.id));
        let sql = "SELECT id, rank, host, name, is_room FROM owner WHERE (rank, id) > (?, ?) ORDER BY rank, id LIMIT ?";
        let mut query = self.db.prepare_cached(sql)?;
        let owners = query.query_map(params![rank, id, limit], |row| {
            Ok(Staged {
                id: row.get(0)?,
                rank: row.get(1)?,
                owner: Owner {
                    host: row.get(2)?,
                    name: row.get(3)?,
                    is_room: row.get(4)?,
                },
            })
        })?;
        Ok(owners.collect::<Result<_, _>>()?)
    }

    pub(super) fn number(&self, sql: &str, values: impl rusqlite::Params) -> Result<u64, Error> {
        let number: i64 = self
            .db
            .prepare_cached(sql)?
            .query_row(values, |row| row.get(0))?;
        Ok(number.max(0) as u64)
    }

    /// The number of records that can be imported.
    pub fn records(&self) -> Result<u64, Error> {
        self.number(
            "SELECT count(*) FROM owner CROSS JOIN record ON owner = id",
            [],
        )
    }

    /// The number of owners that can be imported.
    pub fn owner_count(&self) -> Result<u64, Error> {
        self.number("SELECT count(*) FROM owner", [])
    }

    /// The number of accounts whose keys have to be derived from a password.
    pub fn passwords(&self) -> Result<u64, Error> {
        let sql = "SELECT count(*) FROM owner JOIN record ON seq = head WHERE json ->> '$.account.password' IS NOT NULL";
        self.number(sql, [])
    }

    /// The kinds that nearly every host has, and this one lacks.
    pub fn missing_kinds(&self, host: &str) -> Result<Vec<Kind>, Error> {
        let sql = "SELECT EXISTS (SELECT 1 FROM owner CROSS JOIN record ON owner = id WHERE host = ? AND kind = ?)";
        let mut missing = Vec::new();
        for kind in USUAL_KINDS {
            if self.number(sql, params![host, kind as u8])? == 0 {
                missing.push(kind);
            }
        }
        Ok(missing)
    }

    /// The kinds of this owner's data that could not be read completely. Previously imported data of these kinds must be kept.
    pub fn unread_kinds(&self, owner: &Owner) -> Result<Vec<Kind>, Error> {
        let sql = "SELECT DISTINCT kind FROM unread WHERE host IN (?, '') AND name IN (?, '') ORDER BY kind";
        let mut query = self.db.prepare_cached(sql)?;
        let mut kinds = Vec::new();
        for kind in query.query_map([&owner.host, &owner.name], |row| row.get::<_, u8>(0))? {
            let kind = Kind::ALL[usize::from(kind?)];
            kinds.push(kind);
            // Some sources store these together, or derive one from the other.
            kinds.extend_from_slice(match kind {
                Kind::Contact => &[Kind::Request],
                Kind::Node => &[Kind::Item, Kind::VCard],
                Kind::Item => &[Kind::VCard],
                Kind::PrivacyList => &[Kind::Blocked],
                _ => &[],
            });
        }
        Ok(kinds)
    }

    /// The number of enabled accounts of a host that have keys, but none for this hash.
    pub fn accounts_without(&self, host: &str, hash: Hash) -> Result<u64, Error> {
        let sql = "SELECT count(*) FROM owner WHERE host = ? AND hashes >> ? & 1 = 0";
        self.number(sql, params![host, hash as u8])
    }

    /// How much of the data of a host or a service exceeds `limits`, so that maintenance would delete it after the import.
    pub fn excess(&self, domain: &str, limits: Limits) -> Result<LimitExcess, Error> {
        // Each owner loses the larger of two amounts: what is older than `since`, and what is above `max`. `measure` is the SQL
        // for the amount of one record.
        let beyond = |measure: &str, kind: Kind, since: Option<i64>, max: Option<u64>| {
            let sql = format!(
                "SELECT CAST(total(part) AS INTEGER) FROM (
                    SELECT max(total({measure} * (at < ?)), total({measure}) - ?) AS part
                    FROM owner CROSS JOIN record ON owner = id WHERE host = ? AND kind = ? GROUP BY id)"
            );
            let max = max
                .and_then(|max| i64::try_from(max).ok())
                .unwrap_or(i64::MAX);
            self.number(
                &sql,
                params![since.unwrap_or(i64::MIN), max, domain, kind as u8],
            )
        };
        Ok(LimitExcess {
            messages: beyond("1", Kind::Archived, limits.messages_since, limits.messages)?,
            upload_bytes: beyond(
                "size",
                Kind::Upload,
                limits.uploads_since,
                limits.upload_bytes,
            )?,
        })
    }
}

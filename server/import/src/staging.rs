//! The `Sink` of `eider import`: it stores all records in a temporary SQLite database, to check and sort them with constant memory.
//!
//! SQLite creates the file with private permissions and unlinks it at once, so no password stays behind after `kill -9`.
//!
//! The readers of other servers' data pass each record to the sink with its owner, whose name is empty if it is the host. A
//! *source* is one path on the command line. Records that cannot be imported are *skipped*, and counted for the report.
//!
//! An import can be repeated, and then removes what the old server no longer has. That is safe only if the data is complete, so
//! this file also records which kinds of data a source *covers*, that is, contains completely, and which kinds are *unread*
//! because a record of them was skipped. A source covers a kind on a host if its reader says so with `covers`, or if it has a
//! record of that kind there, other than an account.

mod absence;
mod batches;
mod checks;
mod coverage;
mod remote_users;
mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use aws_lc_rs::digest::{SHA256, digest};
use eider_xmpp::jid::{prepare_domain, prepare_localpart};
use rusqlite::{Connection, OptionalExtension, params};

pub use self::batches::{Cursor, Origin};
pub use self::checks::{LimitExcess, Limits, Staged};
pub use self::report::{Counts, Note, RecordOutcome};
use crate::record::{Account, DEFAULT_POLICY, Kind, Owner, Record};
use crate::sink::{Error, Place, Sink};

/// The size limit of a record, so that a batch with it still fits into one request to the server.
const RECORD_BYTES_MAX: usize = 1024 * 1024;
/// The limit on the report's counters, which are kept in memory for each host and kind.
const COUNTS_MAX: usize = 200_000;

/// The temporary tables. Nothing is ever committed.
///
/// `owner.head` is the `seq` of the owner's account or room record, and `spelling` its name as that record wrote it. `hashes` has
/// a bit for each of the three SCRAM hashes that the account can use, so 7 is all. `rank` is the order of the import, and
/// `problem` is why the owner is skipped. `private_until` is from [`Sink::private_past`].
///
/// `record.key` and `record.digest` are fingerprints of [`Record::key`] and of the whole record. `at` orders messages, items and
/// uploads, and `size` is that of an uploaded file. `member` has the members of shared groups, by the `key` of their group.
/// `poster` has the publishers of the items in each node of a pubsub service.
///
/// `unread` lists the kinds of data that could not be read completely; an empty host or name stands for all. `present` lists the
/// kinds of which each source has records for each owner, and `covered` the kinds that each source covers. A row of `covered`
/// with an empty name applies to those owners on the host for which the same source has a row in `present`.
const SCHEMA: &str = "
    PRAGMA temp_store = FILE;
    PRAGMA page_size = 16384;
    PRAGMA journal_mode = OFF;
    PRAGMA cache_size = -8192;
    BEGIN;
    CREATE TABLE owner (
        id INTEGER PRIMARY KEY, host TEXT, is_room INTEGER, name TEXT, head INTEGER, spelling TEXT,
        hashes INTEGER DEFAULT 7, rank INTEGER, problem TEXT, private_until INTEGER, UNIQUE (host, is_room, name));
    CREATE TABLE record (
        seq INTEGER PRIMARY KEY, owner INTEGER, kind INTEGER, at INTEGER, key INTEGER, digest INTEGER, size INTEGER,
        file INTEGER, line INTEGER, json TEXT);
    CREATE TABLE member (
        owner INTEGER, key INTEGER, name TEXT, is_rejected INTEGER DEFAULT 0, PRIMARY KEY (owner, key, name)) WITHOUT ROWID;
    CREATE TABLE poster (owner INTEGER, node TEXT, jid TEXT, PRIMARY KEY (owner, node, jid)) WITHOUT ROWID;
    CREATE TABLE unread (host TEXT, name TEXT, kind INTEGER, PRIMARY KEY (host, name, kind)) WITHOUT ROWID;
    CREATE TABLE present (owner INTEGER, source INTEGER, kind INTEGER, PRIMARY KEY (owner, source, kind)) WITHOUT ROWID;
    CREATE TABLE covered (host TEXT, name TEXT, source INTEGER, kind INTEGER, PRIMARY KEY (host, name, source, kind)) WITHOUT ROWID;
    CREATE TABLE file (id INTEGER PRIMARY KEY, path TEXT, source INTEGER);
    CREATE TABLE skip (host TEXT, kind INTEGER, count INTEGER, file INTEGER, line INTEGER, reason TEXT);
    CREATE TABLE warning (text TEXT UNIQUE, count INTEGER, file INTEGER, line INTEGER);";

/// The records of all sources, and what has become of them.
pub struct Staging {
    db: Connection,
    /// The value of `--host`. Other hosts are left out.
    only_host: Option<String>,
    /// Caches, because consecutive records usually have the same owner, file and kind. They hold the owner with its id and
    /// prepared host, the path with its id, and the last row added to `present`.
    last_owner: Option<(Owner, i64, String)>,
    last_file: Option<(PathBuf, i64)>,
    last_kind: Option<(i64, i64, u8)>,
    /// The number of the source that is being read.
    source: i64,
    counts: BTreeMap<(String, Kind), Counts>,
    /// The hosts whose account source supplies shared groups.
    hosts_with_directory: Vec<String>,
    /// Whether each host admitted users of any server, if the data shows it.
    federation: BTreeMap<String, bool>,
    partial_hosts: BTreeSet<String>,
    /// The ids of the rooms that were passed to [`Staging::withhold_history`].
    withheld_rooms: BTreeSet<i64>,
    /// The domain of each host's pubsub service, if the data has it.
    pubsub_services: BTreeMap<String, String>,
}

/// A file's id and a line.
type FileLine = (i64, i64);

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Error {
        Error::Sink(error.to_string())
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Error {
        Error::Sink(error.to_string())
    }
}

fn fingerprint(text: &str) -> i64 {
    let hash = digest(&SHA256, text.as_bytes());
    i64::from_le_bytes(std::array::from_fn(|index| hash.as_ref()[index]))
}

/// Normalises a host name. An invalid one is returned unchanged: it matches no host, so its data is reported later.
fn prepared_host(host: &str) -> String {
    prepare_domain(host).map_or_else(|_| host.to_owned(), String::from)
}

/// Sets the directory of all temporary SQLite files of this process. No database may be open yet.
pub fn set_directory(directory: &Path) -> Result<(), Error> {
    crate::temporary::watch(directory);
    let (db, name) = (Connection::open_in_memory()?, directory.to_string_lossy());
    let set = db.pragma_update(None, "temp_store_directory", &*name);
    set.map_err(|error| Error::Sink(format!("{name}: {error}")))
}

impl Staging {
    pub fn new(only_host: Option<&str>) -> Result<Staging, Error> {
        // An empty path makes SQLite create a temporary database.
        let db = Connection::open("")?;
        db.execute_batch(SCHEMA)?;
        db.set_prepared_statement_cache_capacity(32);
        Ok(Staging {
            db,
            only_host: only_host.map(prepared_host),
            last_owner: None,
            last_file: None,
            last_kind: None,
            source: 0,
            counts: BTreeMap::new(),
            hosts_with_directory: Vec::new(),
            federation: BTreeMap::new(),
            partial_hosts: BTreeSet::new(),
            withheld_rooms: BTreeSet::new(),
            pubsub_services: BTreeMap::new(),
        })
    }

    /// Starts the next source, that is, the next path on the command line.
    pub fn next_source(&mut self) {
        self.source += 1;
        self.last_file = None;
    }

    /// The pubsub service whose nodes and items are among the records of this owner. Only a host has one.
    pub fn pubsub_service_of(&self, owner: &Owner) -> Option<Owner> {
        if owner.is_room || !owner.name.is_empty() {
            return None;
        }
        let domain = self.pubsub_services.get(&owner.host)?;
        Some(Owner::host(domain))
    }

    fn run(&self, sql: &str, values: impl rusqlite::Params) -> Result<(), Error> {
        crate::temporary::check_space()?;
        self.db.prepare_cached(sql)?.execute(values)?;
        Ok(())
    }

    /// Whether `--host` selects this host. With `may_be_service`, a direct subdomain such as `conference.HOST` is selected too.
    fn is_wanted(&self, host: &str, may_be_service: bool) -> bool {
        let parent = host.split_once('.').filter(|_| may_be_service);
        self.only_host
            .as_deref()
            .is_none_or(|only| only == host || parent.is_some_and(|(_, parent)| parent == only))
    }

    fn file_line(&mut self, place: Place<'_>) -> Result<FileLine, Error> {
        let line = place.line as i64;
        if let Some((path, id)) = &self.last_file
            && path.as_os_str() == place.file.as_os_str()
        {
            return Ok((*id, line));
        }
        self.run(
            "INSERT INTO file (path, source) VALUES (?, ?)",
            params![place.file.to_string_lossy(), self.source],
        )?;
        let id = self.db.last_insert_rowid();
        self.last_file = Some((place.file.to_owned(), id));
        Ok((id, line))
    }

    /// The owner's id and prepared host. Spellings that RFC 7622 makes equal get the same id.
    fn owner_id(&mut self, owner: &Owner) -> Result<(i64, String), Error> {
        if let Some((last, id, host)) = &self.last_owner
            && last == owner
        {
            return Ok((*id, host.clone()));
        }
        let host = prepared_host(&owner.host);
        let (name, problem) = match prepare_localpart(&owner.name) {
            Ok(name) => (name.into_owned(), None),
            Err(_) if owner.name.is_empty() => (String::new(), None),
            Err(error) => (
                owner.name.clone(),
                Some(format!("the name is not valid (RFC 7622): {error}")),
            ),
        };
        let sql = "SELECT id FROM owner WHERE host = ? AND is_room = ? AND name = ?";
        let known = self
            .db
            .prepare_cached(sql)?
            .query_row(params![host, owner.is_room, name], |row| row.get(0))
            .optional()?;
        let id = match known {
            Some(id) => id,
            None => {
                let sql = "INSERT INTO owner (host, is_room, name, problem) VALUES (?, ?, ?, ?)";
                self.run(sql, params![host, owner.is_room, name, problem])?;
                self.db.last_insert_rowid()
            }
        };
        self.last_owner = Some((owner.clone(), id, host.clone()));
        Ok((id, host))
    }

    /// Prepares to replace the owner's *head*, its account or room record: merges an earlier head into `record`, and deletes it. If
    /// the two may belong to different users or rooms, neither is imported, and the reason is returned.
    fn merge_head(
        &self,
        id: i64,
        name: &str,
        record: &mut Record,
    ) -> Result<Option<String>, Error> {
        let sql = "SELECT spelling, seq, json, source FROM owner JOIN record ON seq = head JOIN file ON file.id = file
            WHERE owner.id = ?";
        let earlier: Option<(String, i64, String, i64)> = self
            .db
            .prepare_cached(sql)?
            .query_row([id], |row| row.try_into())
            .optional()?;
        if let Some((spelling, seq, json, source)) = earlier {
            let earlier: Record = serde_json::from_str(&json)?;
            let problem = if spelling == name {
                conflict(record, &earlier, source == self.source).map(str::to_owned)
            } else {
                Some(format!(
                    "RFC 7622 makes {spelling:?} and {name:?} the same name; rename or remove one of them"
                ))
            };
            if problem.is_some() {
                self.run(
                    "UPDATE owner SET problem = ? WHERE id = ?",
                    params![problem, id],
                )?;
                return Ok(problem);
            }
            if let (Record::Account(account), Record::Account(earlier)) = (&mut *record, earlier) {
                merge(account, earlier);
            }
            self.run("DELETE FROM record WHERE seq = ?", [seq])?;
        }
        if let Record::Account(account) = record {
            account.keys.sort_by_key(|keys| keys.hash);
            account.keys.dedup_by_key(|keys| keys.hash);
            // `hashes` has a bit for each usable SCRAM hash. Only enabled accounts with keys but no password can lack one.
            if !account.disabled && account.password.is_none() && !account.keys.is_empty() {
                let hashes: i64 = account.keys.iter().map(|keys| 1 << keys.hash as u8).sum();
                self.run("UPDATE owner SET hashes = ? WHERE id = ?", [hashes, id])?;
            } else {
                self.run("UPDATE owner SET hashes = 7 WHERE id = ?", [id])?;
            }
        }
        Ok(None)
    }

    fn insert(
        &self,
        id: i64,
        file_line: FileLine,
        record: &Record,
        json: &str,
    ) -> Result<(), Error> {
        let (at, size) = match record {
            Record::Archived(message) | Record::Offline(message) => (message.at, 0),
            Record::Item(item) => (item.at.unwrap_or(0), 0),
            Record::Upload(upload) => (upload.at, upload.size as i64),
            _ => (0, 0),
        };
        let digest = fingerprint(json);
        // A record without a key of its own is identified by its whole content.
        let key = record.key().map_or(digest, |key| fingerprint(&key));
        let sql = "INSERT INTO record VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
        self.run(
            sql,
            params![
                id,
                record.kind() as u8,
                at,
                key,
                digest,
                size,
                file_line.0,
                file_line.1,
                json
            ],
        )
    }
}

/// Why two records with one name cannot be merged. Within a source, an account may have one record for each hash.
fn conflict(record: &Record, earlier: &Record, is_same_source: bool) -> Option<&'static str> {
    let (Record::Account(one), Record::Account(other)) = (record, earlier) else {
        return (!is_same_source && record != earlier).then_some(
            "two paths have this room with different settings; import only the current one",
        );
    };
    let passwords = one.password.as_ref().zip(other.password.as_ref());
    // One entry for each credential that both records have: whether it is the same.
    let mut agreements = Vec::from_iter(passwords.map(|(first, second)| first == second));
    for keys in &one.keys {
        let same_hash = other.keys.iter().find(|known| known.hash == keys.hash);
        agreements.extend(same_hash.map(|known| known == keys));
    }
    // Without a credential to compare, two sources may have different people under this name.
    let is_unproven = agreements.is_empty()
        && !is_same_source
        && one.has_credentials()
        && other.has_credentials();
    (is_unproven || agreements.contains(&false))
        .then_some("the data has this account twice, with different passwords or keys; import only the current one")
}

/// Whether a record belongs to a host or a service. Everything else needs an account or a room.
fn is_of_host(record: &Record) -> bool {
    match record {
        Record::Group { .. } | Record::DirectoryGroup(_) | Record::HeldName(_) => true,
        Record::Upload(upload) => upload.former_owner.is_some(),
        Record::Setting { name, .. } => name.starts_with(DEFAULT_POLICY),
        _ => false,
    }
}

fn merge(account: &mut Account, earlier: Account) {
    account.password = account.password.take().or(earlier.password);
    account.keys.extend(earlier.keys);
    account.disabled |= earlier.disabled;
    account.created_at = account.created_at.or(earlier.created_at);
}

impl Sink for Staging {
    fn record(&mut self, place: Place<'_>, owner: &Owner, mut record: Record) -> Result<(), Error> {
        let kind = record.kind();
        let (id, host) = self.owner_id(owner)?;
        if !self.is_wanted(&host, owner.is_room) {
            return self.warn(place, &format!("{host} is left out because of --host"));
        }
        // The `name` of the host is empty.
        let is_of_service =
            matches!(kind, Kind::Node | Kind::Item) && self.pubsub_services.contains_key(&host);
        if owner.name.is_empty() != is_of_host(&record) && !is_of_service {
            return self.skip(place, &host, kind, "it names no account or room");
        }
        // The members go to their own table, where those of several records for one group are merged.
        if let Record::Group { name, members, .. } = &mut record {
            let key = fingerprint(name);
            for member in members.drain(..) {
                let member = prepare_localpart(&member).unwrap_or(member.as_str().into());
                self.run(
                    "INSERT OR IGNORE INTO member (owner, key, name) VALUES (?, ?, ?)",
                    params![id, key, member],
                )?;
            }
        }
        if let (Record::Item(item), true) = (&record, owner.name.is_empty()) {
            let publisher = item.publisher.as_deref().unwrap_or_default();
            let bare = publisher.split('/').next();
            let sql = "INSERT OR IGNORE INTO poster VALUES (?, ?, ?)";
            self.run(sql, params![id, item.node, bare])?;
        }
        let is_head = matches!(kind, Kind::Account | Kind::Room);
        if is_head && let Some(problem) = self.merge_head(id, &owner.name, &mut record)? {
            return self.skip_of(place, owner, kind, &format!("{}: {problem}", owner.name));
        }
        // This adds the kind to `present`.
        self.note_kind(id, kind)?;
        let json = match serde_json::to_string(&record) {
            Ok(json) if json.len() <= RECORD_BYTES_MAX => json,
            Ok(_) => return self.skip_of(place, owner, kind, "it is larger than 1 MiB"),
            Err(error) => return self.skip_of(place, owner, kind, &error.to_string()),
        };
        let file_line = self.file_line(place)?;
        self.insert(id, file_line, &record, &json)?;
        if is_head {
            let sql = "UPDATE owner SET head = last_insert_rowid(), spelling = ? WHERE id = ?";
            self.run(sql, params![owner.name, id])?;
        }
        Ok(())
    }

    fn skip(
        &mut self,
        place: Place<'_>,
        host: &str,
        kind: Kind,
        reason: &str,
    ) -> Result<(), Error> {
        self.skip_of(place, &Owner::host(host), kind, reason)
    }

    fn skip_of(
        &mut self,
        place: Place<'_>,
        owner: &Owner,
        kind: Kind,
        reason: &str,
    ) -> Result<(), Error> {
        let host = prepared_host(&owner.host);
        if !host.is_empty() && !self.is_wanted(&host, true) {
            return Ok(());
        }
        // A skipped record makes its kind unread, for its owner or, if it has none, for the whole host. The exception is a single
        // offline message without an owner. A repeated import would otherwise keep all of the host's offline messages, including
        // those that the old server has since delivered. A whole skipped file (line 0) does count.
        if kind != Kind::Offline || !owner.name.is_empty() || place.line == 0 {
            let name = prepare_localpart(&owner.name).unwrap_or(owner.name.as_str().into());
            let sql = "INSERT OR IGNORE INTO unread VALUES (?, ?, ?)";
            self.run(sql, params![host, name, kind as u8])?;
        }
        self.omit(place, &host, kind, reason)
    }

    fn omit(
        &mut self,
        place: Place<'_>,
        host: &str,
        kind: Kind,
        reason: &str,
    ) -> Result<(), Error> {
        let host = prepared_host(host);
        if !host.is_empty() && !self.is_wanted(&host, true) {
            return Ok(());
        }
        if self.counts.len() > COUNTS_MAX {
            return Err(Error::invalid(place, "the data names too many hosts"));
        }
        let file_line = self.file_line(place)?;
        self.add_skip(&host, kind, file_line, reason)
    }

    fn covers(&mut self, owner: &Owner, kinds: &[Kind]) -> Result<(), Error> {
        self.cover(owner, kinds)
    }

    /// Records that the owner's records so far may be only a part of its data, so that their absence proves nothing.
    fn excerpt(&mut self, owner: &Owner) -> Result<(), Error> {
        let (id, _) = self.owner_id(owner)?;
        // Without rows in `present`, the kinds that this source covers for the whole host do not apply to this owner.
        self.last_kind = None;
        self.run(
            "DELETE FROM present WHERE owner = ? AND source = ?",
            [id, self.source],
        )
    }

    fn pubsub_service(&mut self, host: &str, domain: &str) -> Result<(), Error> {
        let prepared = prepared_host(host);
        if self.is_wanted(&prepared, false) && self.pubsub_services.len() < COUNTS_MAX {
            // The host is an owner even without records, because a repeated import must remove the service's last node too.
            self.owner_id(&Owner::host(host))?;
            self.pubsub_services.insert(prepared, prepared_host(domain));
        }
        Ok(())
    }

    fn federation(&mut self, host: &str, is_open: bool) {
        if self.federation.len() < COUNTS_MAX {
            *self.federation.entry(prepared_host(host)).or_insert(true) &= is_open;
        }
    }

    fn partial_host(&mut self, host: &str) {
        if self.partial_hosts.len() < COUNTS_MAX {
            self.partial_hosts.insert(prepared_host(host));
        }
    }

    fn private_past(&mut self, room: &Owner, until: i64) -> Result<(), Error> {
        let (id, _) = self.owner_id(room)?;
        let sql =
            "UPDATE owner SET private_until = max(coalesce(private_until, ?1), ?1) WHERE id = ?2";
        self.run(sql, [until, id])
    }

    fn warn(&mut self, place: Place<'_>, text: &str) -> Result<(), Error> {
        let file_line = self.file_line(place)?;
        self.add_warning(file_line, text)
    }
}

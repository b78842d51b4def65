//! Reads an owner's records back from the staging database, in batches for the server to import.
//!
//! The *staging* database is a temporary SQLite file that holds everything that was read from the old server. An owner's records
//! are ordered by kind, then by time (`at`), and then by the order in which they were read (`seq`).

use std::ops::RangeInclusive;

use rusqlite::params;

use super::{FileLine, Staged, Staging, fingerprint};
use crate::record::{Kind, Record};
use crate::sink::Error;

/// A batch ends with the record that takes it to one of these limits, so that it does not delay live chat traffic.
const BATCH_BYTES: usize = 256 * 1024;
const BATCH_RECORDS: usize = 1_000;

/// A record's kind, time and sequence number.
type Position = (u8, i64, i64);

/// Where a record was found, and how large it is.
#[derive(Debug, Clone, Copy)]
pub struct Origin {
    pub kind: Kind,
    pub bytes: usize,
    pub(super) file_line: FileLine,
}

impl Origin {
    /// The same place, for reporting a part of the record.
    #[must_use]
    pub fn other(self) -> Origin {
        Origin {
            kind: Kind::Other,
            ..self
        }
    }
}

/// A position among an owner's records.
#[derive(Debug)]
pub struct Cursor {
    owner: i64,
    /// A host's nodes are those of its pubsub service. Only they have posters.
    is_host: bool,
    last_kind: u8,
    /// The position of the last record of the latest batch. The next batch starts after it.
    after: Position,
    /// The value of `after` before the latest batch was read. `reject` needs it to find that batch again.
    before: Position,
    is_done: bool,
}

impl Cursor {
    /// A cursor at the start of the records of the owner `staged` that have one of these kinds.
    pub fn new(staged: &Staged, kinds: RangeInclusive<Kind>) -> Cursor {
        let start = (*kinds.start() as u8, i64::MIN, 0);
        Cursor {
            owner: staged.id,
            is_host: staged.owner.name.is_empty(),
            last_kind: *kinds.end() as u8,
            after: start,
            before: start,
            is_done: false,
        }
    }

    /// Whether the latest batch was the last.
    pub fn is_done(&self) -> bool {
        self.is_done
    }
}

impl Staging {
    /// The next records, and the origin of each.
    pub fn batch(&self, cursor: &mut Cursor) -> Result<(Vec<Record>, Vec<Origin>), Error> {
        let (mut records, mut origins, mut bytes) = (Vec::new(), Vec::new(), 0);
        // The condition on `(kind, at)` is implied by the next one. It matches the columns of the index `record_order`.
        let sql = "SELECT kind, at, seq, key, file, line, json FROM record
            WHERE owner = ?1 AND (kind, at) >= (?2, ?3) AND (kind, at, seq) > (?2, ?3, ?4) AND kind <= ?5 ORDER BY kind, at, seq";
        let mut query = self.db.prepare_cached(sql)?;
        cursor.before = cursor.after;
        let (kind, at, seq) = cursor.after;
        let mut rows = query.query(params![cursor.owner, kind, at, seq, cursor.last_kind])?;
        while let Some(row) = rows.next()? {
            if bytes >= BATCH_BYTES || records.len() >= BATCH_RECORDS {
                return Ok((records, origins));
            }
            let (kind, at, seq, key, file, line, json): (u8, i64, i64, i64, i64, i64, String) =
                row.try_into()?;
            let mut record: Record = serde_json::from_str(&json)?;
            // A group's members are not in its JSON, but in the table `member`, under the group's `key`.
            if let Record::Group { name, members, .. } = &mut record {
                *members = self.members(cursor.owner, key, name, (file, line))?;
            }
            if cursor.is_host
                && let Record::Node(node) = &mut record
            {
                node.posters = self.posters(cursor.owner, &node.node)?;
            }
            if let Record::Room(room) = &mut record {
                let last = self.last_private_message(cursor.owner)?;
                room.past.private_until = room.past.private_until.max(last);
                room.past.is_withheld = self.withheld_rooms.contains(&cursor.owner);
            }
            cursor.after = (kind, at, seq);
            let Some(record) = self.without_shared_part(cursor.owner, record)? else {
                continue;
            };
            bytes += json.len();
            origins.push(Origin {
                kind: record.kind(),
                bytes: json.len(),
                file_line: (file, line),
            });
            records.push(record);
        }
        cursor.is_done = true;
        Ok((records, origins))
    }

    fn posters(&self, host: i64, node: &str) -> Result<Vec<String>, Error> {
        let sql = "SELECT jid FROM poster WHERE owner = ? AND node = ? LIMIT 100";
        let mut query = self.db.prepare_cached(sql)?;
        let jids = query.query_map(params![host, node], |row| row.get(0))?;
        Ok(jids.collect::<Result<_, _>>()?)
    }

    /// The time of the last message in a room's private past. A later time could also hide what has been written on Eider.
    fn last_private_message(&self, room: i64) -> Result<Option<i64>, Error> {
        let sql = "SELECT max(at) FROM record
            WHERE owner = ?1 AND kind = ?2 AND at <= (SELECT private_until FROM owner WHERE id = ?1)";
        let mut query = self.db.prepare_cached(sql)?;
        Ok(query.query_row(params![room, Kind::Archived as u8], |row| row.get(0))?)
    }

    /// Leaves to the imported groups what they give an account's contact, so that it ends with a membership. `None` if nothing
    /// else remains. Other records are returned as they are.
    fn without_shared_part(&self, account: i64, record: Record) -> Result<Option<Record>, Error> {
        let Record::SharedContact {
            merged,
            own,
            mut groups,
            from_directory,
        } = record
        else {
            return Ok(Some(record));
        };

        if !from_directory.is_empty() && self.has_directory(account)? {
            groups.retain(|group| !from_directory.contains(group));
        }

        // A group that gives somebody a contact has members, and their table has an index for this.
        let sql = "SELECT EXISTS (SELECT 1 FROM member WHERE key = ?2 AND NOT is_rejected AND owner = (
            SELECT id FROM owner WHERE host = (SELECT host FROM owner WHERE id = ?1) AND is_room = 0 AND name = ''))";
        for group in &groups {
            if self.number(sql, [account, fingerprint(group)])? == 0 {
                return Ok(Some(Record::Contact(merged)));
            }
        }
        Ok(own.map(Record::Contact))
    }

    /// Records that a host gets shared groups from its account source, which then gives their contacts again.
    pub fn expect_directory(&mut self, host: &str) {
        self.hosts_with_directory.push(host.to_owned());
    }

    fn has_directory(&self, account: i64) -> Result<bool, Error> {
        let mut query = self
            .db
            .prepare_cached("SELECT host FROM owner WHERE id = ?")?;
        let host: String = query.query_row([account], |row| row.get(0))?;
        Ok(self.hosts_with_directory.contains(&host))
    }

    /// Records that the server has refused a group of `host`, or its viewers. Later batches have the contacts that it gave.
    pub fn reject_group(&self, host: &Staged, name: &str) -> Result<(), Error> {
        let sql = "UPDATE member SET is_rejected = 1 WHERE owner = ? AND key = ?";
        self.run(sql, [host.id, fingerprint(name)])
    }

    /// Whether any contact in the data owes something to a shared group of Eider's own export.
    pub fn has_shared_contacts(&self) -> Result<bool, Error> {
        let sql = r#"SELECT EXISTS (SELECT 1 FROM record WHERE kind = ? AND json GLOB '{"shared_contact":*')"#;
        Ok(self.number(sql, [Kind::Contact as u8])? > 0)
    }

    /// The members of a group, without those whose accounts were skipped.
    fn members(
        &self,
        owner: i64,
        key: i64,
        group: &str,
        file_line: FileLine,
    ) -> Result<Vec<String>, Error> {
        // A group's owner is its host. The second join looks for each member's account on that host. An account that was
        // skipped has been deleted from `owner`, so it is not found.
        let sql = "SELECT member.name, account.id IS NOT NULL FROM member JOIN owner host ON host.id = member.owner
            LEFT JOIN owner account ON (account.host, account.is_room, account.name) = (host.host, 0, member.name)
            WHERE member.owner = ? AND key = ?";
        let mut query = self.db.prepare_cached(sql)?;
        let mut members = Vec::new();
        for member in query.query_map([owner, key], |row| <(String, bool)>::try_from(row))? {
            match member? {
                (name, true) => members.push(name),
                _ => self.add_warning(
                    file_line,
                    &format!("a member of the group {group} has no imported account"),
                )?,
            }
        }
        Ok(members)
    }

    /// Skips the latest batch, which the server has refused, and all records of its owner that follow it.
    pub fn reject(&mut self, cursor: &Cursor, reason: &str) -> Result<(), Error> {
        // `skip_owners` reports all records that the owner still has, with its `problem` as the reason. The earlier batches
        // were already sent, so their records are deleted first to keep them out of that report.
        let (kind, at, seq) = cursor.before;
        let sql = "DELETE FROM record WHERE owner = ? AND (kind, at, seq) <= (?, ?, ?)";
        self.run(sql, params![cursor.owner, kind, at, seq])?;
        self.run(
            "UPDATE owner SET problem = ? WHERE id = ?",
            params![reason, cursor.owner],
        )?;
        self.skip_owners("id = ?", [cursor.owner])
    }
}

//! Decides which kinds of an account's or room's data the sources *cover*, that is, contain completely. Only for these kinds may
//! a repeated import remove data that is no longer in the source.
//!
//! A source covers a kind on a host if it has a record of that kind there, or if its reader says so. That applies only to the
//! owners of which the same source has records.
//!
//! The table `present` lists the kinds of which a source has records for an owner, `covered` the kinds that it covers, and
//! `unread` those with skipped rows. An empty `name` stands for the whole host.

use eider_xmpp::jid::prepare_localpart;
use rusqlite::params;

use super::{Staging, prepared_host};
use crate::record::{Kind, Owner};
use crate::sink::Error;

impl Staging {
    pub(super) fn note_kind(&mut self, owner: i64, kind: Kind) -> Result<(), Error> {
        let row = (owner, self.source, kind as u8);
        if self.last_kind.replace(row) == Some(row) {
            return Ok(());
        }
        self.run("INSERT OR IGNORE INTO present VALUES (?, ?, ?)", row)
    }

    pub(super) fn cover(&self, owner: &Owner, kinds: &[Kind]) -> Result<(), Error> {
        let host = prepared_host(&owner.host);
        let name = prepare_localpart(&owner.name).unwrap_or(owner.name.as_str().into());
        let sql = "INSERT OR IGNORE INTO covered VALUES (?, ?, ?, ?)";
        for kind in kinds {
            self.run(sql, params![host, name, self.source, *kind as u8])?;
        }
        Ok(())
    }

    /// Marks the kinds that have records as covered, except accounts: not every format shows that an account is disabled.
    pub(super) fn cover_present_kinds(&self) -> Result<(), Error> {
        let sql = "INSERT OR IGNORE INTO covered SELECT host, '', source, kind FROM present JOIN owner ON id = owner WHERE kind != ?";
        self.run(sql, [Kind::Account as u8])
    }

    /// The kinds that no source covers for this owner. Earlier imports of them must stay.
    pub fn uncovered_kinds(&self, owner: &Owner) -> Result<Vec<Kind>, Error> {
        let sql = "SELECT kind FROM covered WHERE host = ?1 AND name = ?2
            UNION SELECT kind FROM covered WHERE host = ?1 AND name = '' AND source IN (
                SELECT source FROM owner JOIN present ON owner = id WHERE host = ?1 AND is_room = ?3 AND name = ?2)";
        let mut query = self.db.prepare_cached(sql)?;
        let rows = query.query_map(params![owner.host, owner.name, owner.is_room], |row| {
            Ok(Kind::ALL[usize::from(row.get::<_, u8>(0)?)])
        })?;
        let mut covered = rows.collect::<Result<Vec<_>, _>>()?;
        // If a skipped row's host and kind are both unknown, any kind may be incomplete.
        let sql = "SELECT count(*) FROM unread WHERE host = '' AND kind = ?";
        if self.number(sql, [Kind::Other as u8])? > 0 {
            covered.clear();
        }
        if !covered.contains(&Kind::Item) {
            // Items that may not be removed still need their nodes.
            covered.retain(|kind| *kind != Kind::Node);
        }
        Ok(Kind::ALL
            .into_iter()
            .filter(|kind| !covered.contains(kind))
            .collect())
    }
}

//! Decides whether the data shows that an account, a room or a membership has ended on the old server.

use rusqlite::params;

use super::{Staging, fingerprint};
use crate::record::{Kind, Owner};
use crate::sink::Error;

/// The held names of the host or service `?1`. `?2` is whether it is a service, and `?3` their kind.
const HELD_NAMES: &str = "SELECT 1 FROM owner CROSS JOIN record ON owner = id
    WHERE host = ?1 AND is_room = ?2 AND name = '' AND kind = ?3";

impl Staging {
    fn exists(&self, query: &str, values: impl rusqlite::Params) -> Result<bool, Error> {
        Ok(self.number(&format!("SELECT EXISTS ({query})"), values)? > 0)
    }

    /// Whether the data has this account or room, even if it is skipped.
    pub fn has(&self, owner: &Owner) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM known WHERE host = ? AND is_room = ? AND name = ?";
        self.exists(sql, params![owner.host, owner.is_room, owner.name])
    }

    /// Whether an account or a room no longer exists. Its held name shows that, and so does absence from complete data.
    pub fn is_gone(&self, owner: &Owner, is_complete: bool) -> Result<bool, Error> {
        let Owner {
            host,
            name,
            is_room,
        } = owner;
        let head = if *is_room { Kind::Room } else { Kind::Account };
        if self.has(owner)? || self.unread_kinds(owner)?.contains(&head) {
            return Ok(false);
        }

        // Data without any account or room of the domain has more likely lost that table.
        let any = "SELECT 1 FROM known WHERE host = ? AND is_room = ?";
        let is_complete = is_complete && !self.partial_hosts.contains(host);
        if is_complete && self.exists(any, params![host, is_room])? {
            return Ok(true);
        }
        let values = params![host, is_room, Kind::HeldName as u8, fingerprint(name)];
        self.exists(&format!("{HELD_NAMES} AND key = ?4"), values)
    }

    /// Whether the data has this account, but not as a member of this group.
    pub fn is_outside(&self, account: &Owner, group: &str) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM known WHERE host = ?1 AND is_room = 0 AND name = ?2 AND NOT EXISTS (
            SELECT 1 FROM owner CROSS JOIN member ON member.owner = owner.id
            WHERE owner.host = ?1 AND owner.is_room = 0 AND owner.name = '' AND member.key = ?3 AND member.name = ?2)";
        self.exists(sql, params![account.host, account.name, fingerprint(group)])
    }
}

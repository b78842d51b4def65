//! Finds the rooms and profiles that are open to anybody. The old server may have kept strangers out only by not federating.

use rusqlite::params;

use super::Staging;
use crate::record::{Fields, Kind, Owner, Record};
use crate::sink::{Error, Sink as _};

impl Staging {
    /// Whether a host admitted users of any server, or `None` if the data does not show it.
    pub fn was_open(&self, host: &str) -> Option<bool> {
        self.federation.get(host).copied()
    }

    /// Keeps what this pass and later ones import into a room for its members.
    pub fn withhold_history(&mut self, room: &Owner) -> Result<(), Error> {
        let (id, _) = self.owner_id(room)?;
        self.withheld_rooms.insert(id);
        self.private_past(room, i64::MAX)
    }

    /// The sorted names of a service's rooms that need neither a membership nor a password.
    pub fn open_rooms(&self, service: &str) -> Result<Vec<String>, Error> {
        let sql = "SELECT name, json FROM owner JOIN record ON seq = head WHERE host = ? AND is_room ORDER BY name";
        let mut query = self.db.prepare(sql)?;
        let mut names = Vec::new();
        for row in query.query_map([service], |row| <(String, String)>::try_from(row))? {
            let (name, json) = row?;
            let record: Record = serde_json::from_str(&json)?;
            if matches!(record, Record::Room(room) if is_open(&room.config)) {
                names.push(name);
            }
        }
        Ok(names)
    }

    /// Whether a host has a vCard, or a PEP or pubsub node that anybody may read.
    pub fn has_open_profiles(&self, host: &str) -> Result<bool, Error> {
        let sql = "SELECT json FROM owner CROSS JOIN record ON owner = id WHERE host = ? AND NOT is_room AND kind IN (?, ?)";
        let mut query = self.db.prepare(sql)?;
        let values = params![host, Kind::VCard as u8, Kind::Node as u8];
        for json in query.query_map(values, |row| row.get::<_, String>(0))? {
            let record: Record = serde_json::from_str(&json?)?;
            let Record::Node(node) = record else {
                return Ok(true);
            };
            let model = node.config.get("pubsub#access_model");
            if model.is_some_and(|values| *values == ["open"]) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn is_open(config: &Fields) -> bool {
    let value = |field: &str| {
        let values = config.get(&format!("muc#roomconfig_{field}"));
        values
            .and_then(|values| values.first())
            .map_or("", String::as_str)
    };
    // Other servers keep the password of a room whose protection is switched off.
    let has_password =
        !value("roomsecret").is_empty() && !matches!(value("passwordprotectedroom"), "0" | "false");
    !has_password && !matches!(value("membersonly"), "1" | "true")
}

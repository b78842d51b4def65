//! The addresses of persistent rooms. A restore that loses a room reserves its address, because bookmarks still join it.
//!
//! A reservation needs the name itself, so a digest would not do. The address and the owner are encrypted instead.

use serde::{Deserialize, Serialize};

use super::contacts::{decrypt, encrypt};
use super::{Access, Plan, Revoked, SECRET_SALT_KEY, Stamp, meta, now};
use crate::sql::{Sql, statement};
use crate::{Error, ROOM_HELD_MICROS, RoomGone, Timestamp};

/// The address of a persistent room, and who may create it again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomAddress {
    /// The service and the name. After the room's destruction, only an earlier revocation has them.
    pub(super) address: Option<String>,
    /// The longest-standing owner: an account as `ID CREATED`, or else an address.
    owner: Option<String>,
    pub(super) is_destroyed: bool,
}

/// [`Access::Nothing`] for a room that has become temporary, whose name is free once it is empty.
pub(super) async fn read<S: Sql + ?Sized>(sql: &S, room: Stamp) -> Result<Option<Access>, Error> {
    let at = format!("{}(m.jid, '@')", sql.dialect().find());
    let text = format!(
        "SELECT service, name, persistent = 1, (SELECT coalesce((SELECT a.id || ' ' || a.created_at FROM account a
             WHERE a.host = substr(m.jid, {at} + 1) AND a.localpart = substr(m.jid, 1, nullif({at}, 0) - 1)), m.jid)
             FROM room_affiliation m WHERE m.room = $1 AND m.affiliation = 'owner' ORDER BY m.since, m.jid LIMIT 1)
         FROM room WHERE id = $1 AND created_at = $2"
    );
    let query = statement!(text, room.id, room.created_at);
    let found = sql.select(query).await?.first(|row| {
        let address: (String, String) = (row.get(0)?, row.get(1)?);
        Ok((address, row.get::<bool>(2)?, row.get::<Option<String>>(3)?))
    })?;
    let Some((address, is_persistent, owner)) = found else {
        return Ok(Some(Access::RoomAddress(RoomAddress {
            is_destroyed: true,
            ..RoomAddress::default()
        })));
    };
    if !is_persistent {
        return Ok(Some(Access::Nothing));
    }

    let secret = meta(sql, SECRET_SALT_KEY).await?;
    Ok(secret.map(|secret| {
        Access::RoomAddress(RoomAddress {
            address: encrypt(&secret, &address),
            owner: owner.and_then(|owner| encrypt(&secret, &owner)),
            is_destroyed: false,
        })
    }))
}

/// `None` for an account that the database lacks, because somebody else may get its name.
async fn owner_address<S: Sql + ?Sized>(sql: &S, owner: String) -> Result<Option<String>, Error> {
    let account = owner.split_once(' ');
    match account.and_then(|(id, created_at)| Stamp::parse(id, created_at)) {
        Some(account) => account.address(sql).await,
        None => Ok(Some(owner)),
    }
}

impl RoomAddress {
    /// Plans to reserve the address, unless a persistent room has it, or it is reserved for longer. The reservation waits for
    /// the end of a temporary room. That of a room which was destroyed at `at` ends when it would have ended without the restore.
    pub(super) async fn reserve<S: Sql + ?Sized>(
        &self,
        sql: &S,
        at: Timestamp,
        plan: &mut Plan,
    ) -> Result<(), Error> {
        let secret = meta(sql, SECRET_SALT_KEY).await?.unwrap_or_default();
        let address = self.address.as_ref();
        let address: Option<(String, String)> = address.and_then(|one| decrypt(&secret, one));
        let Some((service, name)) = address else {
            return Ok(());
        };

        // The rooms of an erased host count as destroyed, and their names must not return.
        let text = format!(
            "SELECT {}, (SELECT until FROM room_gone WHERE service = $1 AND name = $2),
             EXISTS (SELECT 1 FROM host_size WHERE host = $3)
             WHERE NOT EXISTS (SELECT 1 FROM room WHERE service = $1 AND name = $2 AND persistent = 1)",
            now(sql.dialect())
        );
        let host = service.split_once('.').map_or("", |(_, host)| host);
        let rows = sql.select(statement!(text, service, name, host)).await?;
        let found: Option<(i64, Option<i64>, bool)> =
            rows.first(|row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))?;
        let Some((time, reserved_until, has_host)) = found else {
            return Ok(());
        };
        let since = if self.is_destroyed { at.0 } else { time };
        let until = since.saturating_add(ROOM_HELD_MICROS);
        if until <= time || Some(until) <= reserved_until || (self.is_destroyed && !has_host) {
            return Ok(());
        }

        let owner = match self.owner.as_ref().and_then(|one| decrypt(&secret, one)) {
            Some(owner) => owner_address(sql, owner).await?,
            None => None,
        };
        let gone = RoomGone {
            until: Timestamp(until),
            address: None,
            reason: (!self.is_destroyed).then(|| RoomGone::LOST.to_owned()),
            owner,
        };
        let text = "INSERT INTO room_gone (service, name, until, reason) VALUES ($1, $2, $3, $4)
                    ON CONFLICT (service, name) DO UPDATE SET until = $3, address = NULL, reason = $4";
        plan.add(statement!(text, service, name, gone.until, gone.reason));
        if let Some(value) = gone.owner_value() {
            let text = "INSERT INTO meta (key, value) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = $2";
            let key = RoomGone::owner_key(&service, &name);
            plan.add(statement!(text, key, value));
        }
        if !self.is_destroyed {
            let room = format!("{name}@{service}");
            plan.revoked.push(Revoked::LostRoom(room));
        }
        Ok(())
    }
}

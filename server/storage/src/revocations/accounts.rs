//! Revocations of an account's logins: its disabling or removal, its password and its devices.

use super::{
    AccountAccess, Devices, Logout, Plan, Revoked, Stamp, digest_of, files, secret_digest,
};
use crate::clients::refusing_logouts;
use crate::codec::{decode_credentials, encode_credentials};
use crate::invitations::{KnownLinks, pauses};
use crate::sql::{Sql, statement};
use crate::{
    AccountId, Credentials, DevicePassword, DisabledBy, Error, Timestamp, device_passwords,
};

/// Limits the size of a revocation, which a user can cause as often as she likes.
const LOGOUTS_MAX: u32 = 20;
const BY_ADMINISTRATOR: i16 = DisabledBy::Administrator as i16;

pub(super) async fn read_access<S: Sql + ?Sized>(
    sql: &S,
    account: Stamp,
) -> Result<AccountAccess, Error> {
    let found = read_account(sql, account.id, account.created_at).await?;
    let Some(found) = found else {
        return Ok(AccountAccess {
            disabled: BY_ADMINISTRATOR,
            password: None,
            devices: None,
            disabled_key: None,
            has_deleted_files: files::went_with(sql, account).await?,
        });
    };
    let mut key = None;
    if found.is_sourced && found.disabled == BY_ADMINISTRATOR {
        key = Some(disabled_key(sql, &found.address).await?);
    }
    Ok(AccountAccess {
        disabled: found.disabled,
        password: Some(digests(&found.credentials)),
        devices: Some(found.devices),
        disabled_key: key,
        has_deleted_files: false,
    })
}

/// Erasing a host deletes the keys that start with `name/HOST/`.
pub(super) async fn disabled_key<S: Sql + ?Sized>(sql: &S, address: &str) -> Result<String, Error> {
    let (_, host) = address.split_once('@').unwrap_or_default();
    let digest = secret_digest(sql, "disabled account", address).await?;
    Ok(format!("name/{host}/lost/{digest:016x}"))
}

/// The parts of an account that decide who can use it.
pub(super) struct StoredAccount {
    id: AccountId,
    address: String,
    disabled: i16,
    is_sourced: bool,
    credentials: Credentials,
    device_passwords: Vec<DevicePassword>,
    devices: Devices,
}

pub(super) async fn read_account<S: Sql + ?Sized>(
    sql: &S,
    id: AccountId,
    created_at: Timestamp,
) -> Result<Option<StoredAccount>, Error> {
    let text = "SELECT localpart || '@' || host, disabled, credentials, device_passwords,
                (SELECT string_agg(CAST(first_seen AS text), ' ') FROM client WHERE account = $1 AND token_expiry IS NOT NULL),
                (SELECT string_agg(CAST(device AS text), ' ') FROM push_registration WHERE account = $1),
                source <> 0 FROM account WHERE id = $1 AND created_at = $2";
    let numbers = |list: Option<String>| -> Vec<i64> {
        let list = list.unwrap_or_default();
        list.split(' ').flat_map(str::parse::<i64>).collect()
    };
    let rows = sql.select(statement!(text, id, created_at)).await?;
    if rows.is_empty() {
        return Ok(None);
    }

    let logouts = refusing_logouts(sql, id, LOGOUTS_MAX).await?;
    rows.first(|row| {
        let device_passwords = device_passwords::decode(&row.get::<Vec<u8>>(3)?)?;
        Ok(StoredAccount {
            id,
            address: row.get(0)?,
            disabled: row.get(1)?,
            is_sourced: row.get(6)?,
            credentials: decode_credentials(&row.get::<Vec<u8>>(2)?)?,
            devices: Devices {
                passwords: device_passwords.iter().map(|one| one.id).collect(),
                tokens: numbers(row.get(4)?),
                push: numbers(row.get(5)?),
                logouts: logouts.clone(),
            },
            device_passwords,
        })
    })
}

/// Without the salt, a digest does not help to guess the password.
fn digests(credentials: &Credentials) -> Vec<i64> {
    let all = [&credentials.sha1, &credentials.sha256, &credentials.sha512];
    let keys = all.into_iter().flatten();
    keys.map(|keys| digest_of(&keys.stored_key)).collect()
}

impl Plan {
    pub(super) fn disable_name(&mut self, key: &str) {
        let sql = "INSERT INTO meta (key, value) VALUES ($1, $2) ON CONFLICT DO NOTHING";
        self.add(statement!(sql, key, vec![1_u8]));
        let host = key.split('/').nth(1).unwrap_or_default();
        self.revoked.push(Revoked::LaterAccount(host.to_owned()));
    }

    pub(super) async fn reduce_account<S: Sql + ?Sized>(
        &mut self,
        database: &S,
        found: StoredAccount,
        access: &AccountAccess,
    ) -> Result<(), Error> {
        let id = found.id;
        // A source can enable what it has disabled, so an administrator's decision replaces its own.
        let is_overruled =
            found.disabled == DisabledBy::Source as i16 && access.disabled == BY_ADMINISTRATOR;
        if (found.disabled == 0 && access.disabled != 0) || is_overruled {
            let sql = "UPDATE account SET disabled = $2 WHERE id = $1";
            self.add(statement!(sql, id, access.disabled));
            // This includes the links from during a suspension: she may have returned after the backup, and received them.
            let exclusion = pauses::account_exclusion(database, id, KnownLinks::All).await?;
            self.statements.extend(exclusion);
            self.revoked.push(Revoked::Account(found.address.clone()));
        }

        let own = digests(&found.credentials);
        let differs = |newer: &Vec<i64>| !newer.iter().any(|one| own.contains(one));
        if !own.is_empty() && access.password.as_ref().is_some_and(differs) {
            // As with any new password, the other logins end too. Login tokens are tied to the keys.
            let keys = encode_credentials(&found.credentials.unusable());
            let sql = "UPDATE account SET credentials = $2, device_passwords = $3 WHERE id = $1";
            self.add(statement!(sql, id, keys, device_passwords::encode(&[])));
            let sql = "DELETE FROM push_registration WHERE account = $1";
            self.add(statement!(sql, id));
            self.add(statement!(crate::invitations::REVOKE_RESETS, id));
            self.revoked.push(Revoked::Password(found.address));
        } else if let Some(kept) = &access.devices {
            self.reduce_devices(found, kept);
        }
        Ok(())
    }

    fn reduce_devices(&mut self, mut found: StoredAccount, kept: &Devices) {
        let (id, before) = (found.id, self.statements.len());
        let passwords = &mut found.device_passwords;
        passwords.retain(|one| kept.passwords.contains(&one.id));
        if passwords.len() < found.devices.passwords.len() {
            let sql = "UPDATE account SET device_passwords = $2 WHERE id = $1";
            self.add(statement!(sql, id, device_passwords::encode(passwords)));
        }

        let of_tokens = "DELETE FROM client WHERE account = $1 AND first_seen = $2";
        let of_push = "DELETE FROM push_registration WHERE account = $1 AND device = $2";
        for (sql, all, kept) in [
            (of_tokens, &found.devices.tokens, &kept.tokens),
            (of_push, &found.devices.push, &kept.push),
        ] {
            for device in all.iter().filter(|one| !kept.contains(one)) {
                self.add(statement!(sql, id, *device));
            }
        }
        for logout in &kept.logouts {
            if !found.devices.logouts.contains(logout) {
                self.log_out(id, logout);
            }
        }
        if self.statements.len() > before {
            self.revoked.push(Revoked::Devices(found.address));
        }
    }

    /// The row has no tokens, so the device is refused, but not told to delete its data.
    fn log_out(&mut self, account: AccountId, logout: &Logout) {
        let (client, fingerprint) = (&logout.client, logout.keys_fingerprint);
        let sql = "DELETE FROM client WHERE account = $1 AND id = $2";
        self.add(statement!(sql, account, client));
        let sql = "INSERT INTO client_logout (id, account, first_seen, keys_fingerprint, logged_out_at, refuses_password)
                   VALUES ($1, $2, 0, $3, $4, 1) ON CONFLICT (id) DO UPDATE SET account = $2, keys_fingerprint = $3,
                   token_expiry = NULL, previous_expiry = NULL, logged_out_at = $4, refuses_password = 1, name_hash = NULL";
        self.add(statement!(sql, client, account, fingerprint, logout.at));
    }
}

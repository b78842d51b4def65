//! Reads the LDAP attributes that show whether an entry was replaced by another of the same name, and whether its password has
//! changed.

use ldap3::SearchEntry;

use super::search::{binary, values};

/// The attributes with an entry's permanent id in Active Directory, 389 Directory Server and RFC 4530. `entryUUID` is last,
/// because 389 Directory Server can add it to existing entries later.
pub(super) const ID_ATTRIBUTES: [&str; 3] = ["objectGUID", "nsUniqueId", "entryUUID"];
/// The attributes that change with the password or a lockout, but not with each failed bind.
pub(super) const PASSWORD_ATTRIBUTES: [&str; 6] = [
    "pwdChangedTime",
    "pwdLastSet",
    "krbLastPwdChange",
    "lockoutTime",
    // Unlike `lockoutTime`, this also changes when a lockout expires.
    "msDS-User-Account-Control-Computed",
    "accountUnlockTime",
];

/// The permanent id of an entry, if the service account can read one.
pub(super) fn id(entry: &SearchEntry) -> Option<String> {
    let [guid, others @ ..] = ID_ATTRIBUTES;
    if let Some(bytes) = binary(entry, guid).and_then(|bytes| <[u8; 16]>::try_from(bytes).ok()) {
        return Some(format!("{:032x}", u128::from_be_bytes(bytes)));
    }
    let text = others.iter().find_map(|name| values(entry, name).first());
    text.map(|text| text.to_lowercase())
}

/// The value for `Person::password_version`.
pub(super) fn password_version(entry: &SearchEntry) -> String {
    // `pwdAccountLockedTime` is not in the list above, because searches already request it as a status attribute.
    let names = PASSWORD_ATTRIBUTES
        .into_iter()
        .chain(["pwdAccountLockedTime"]);
    Vec::from_iter(names.map(|name| values(entry, name).concat())).join(" ")
}

/// Whether the entry may be locked out. It is not certain, because OpenLDAP and 389 Directory Server keep these attributes after
/// a lockout has expired.
pub(super) fn may_be_locked(entry: &SearchEntry) -> bool {
    ["pwdAccountLockedTime", "accountUnlockTime"]
        .iter()
        .any(|name| !values(entry, name).is_empty())
}

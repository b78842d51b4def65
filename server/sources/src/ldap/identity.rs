//! Reads the LDAP attributes that show whether an entry was replaced by another of the same name, and whether its password has
//! changed.

use eider_storage::Timestamp;
use eider_xmpp::datetime;
use ldap3::SearchEntry;

use super::search::{binary, values};
use super::status::SECONDS_FROM_1601_TO_1970;

/// The attributes with an entry's permanent id in Active Directory, 389 Directory Server and RFC 4530. `entryUUID` is last,
/// because 389 Directory Server can add it to existing entries later.
pub(super) const ID_ATTRIBUTES: [&str; 3] = ["objectGUID", "nsUniqueId", "entryUUID"];
/// The attributes that change with the password or a lockout, but not with each failed bind.
pub(super) const PASSWORD_ATTRIBUTES: [&str; 7] = [
    "pwdChangedTime",
    "pwdUpdateTime",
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

/// When the password was last set. A lockout does not count, because anybody can cause one.
pub(super) fn password_changed_at(entry: &SearchEntry) -> Option<Timestamp> {
    let all = |name| values(entry, name).iter();
    let dates = all("pwdChangedTime")
        .chain(all("pwdUpdateTime"))
        .chain(all("krbLastPwdChange"));
    let dates = dates.filter_map(|text| generalized_time(text));
    let counts = all("pwdLastSet").filter_map(|text| windows_time(text));
    // Directories write 0 or 1970 for a password that must be changed.
    dates
        .chain(counts)
        .filter(|micros| *micros > 0)
        .max()
        .map(Timestamp)
}

/// Reads a GeneralizedTime with seconds (RFC 4517 §3.3.13), as Unix microseconds.
fn generalized_time(text: &str) -> Option<i64> {
    let (digits, rest) = text.split_at_checked(14).filter(|_| text.is_ascii())?;
    let (fraction, zone) = rest.split_at(rest.find(['Z', '+', '-'])?);
    let zone = match zone.len() {
        3 => format!("{zone}:00"),
        5 => format!("{}:{}", &zone[..3], &zone[3..]),
        _ => zone.to_owned(),
    };
    let [month, day, hour, minute, second] = [4, 6, 8, 10, 12].map(|at| &digits[at..at + 2]);
    let (year, fraction) = (&digits[..4], fraction.replace(',', "."));
    datetime::parse(&format!(
        "{year}-{month}-{day}T{hour}:{minute}:{second}{fraction}{zone}"
    ))
    .ok()
}

/// Reads a time of Active Directory, as Unix microseconds.
fn windows_time(text: &str) -> Option<i64> {
    let micros = text.parse::<i64>().ok()? / 10;
    Some(micros - SECONDS_FROM_1601_TO_1970.cast_signed() * 1_000_000)
}

/// Whether the entry may be locked out. It is not certain, because OpenLDAP and 389 Directory Server keep these attributes after
/// a lockout has expired.
pub(super) fn may_be_locked(entry: &SearchEntry) -> bool {
    ["pwdAccountLockedTime", "accountUnlockTime"]
        .iter()
        .any(|name| !values(entry, name).is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_of_a_new_password_is_a_change() {
        let time = Some(Timestamp(1_700_000_000_000_000));
        for (attribute, value, expected) in [
            ("pwdChangedTime", "20231114221320Z", time),
            ("pwdChangedTime", "20231114231320.000+0100", time),
            ("pwdChangedTime", "yesterday, at noon", None),
            ("pwdUpdateTime", "20231114221320Z", time),
            ("krbLastPwdChange", "20231114221320Z", time),
            ("krbLastPwdChange", "19700101000000Z", None),
            ("pwdLastSet", "133444736000000000", time),
            ("pwdLastSet", "0", None),
            ("lockoutTime", "133444736000000000", None),
            ("pwdAccountLockedTime", "20231114221320Z", None),
        ] {
            // Directories return an operational attribute only if the search names it.
            assert!(expected.is_none() || PASSWORD_ATTRIBUTES.contains(&attribute));
            let entry = SearchEntry {
                dn: String::new(),
                attrs: [(attribute.to_owned(), vec![value.to_owned()])].into(),
                bin_attrs: Default::default(),
            };
            assert_eq!(
                password_changed_at(&entry),
                expected,
                "{attribute}: {value}"
            );
        }
    }
}

//! The ways in which directories disable an entry, and in which they say why a bind failed.

use std::time::{SystemTime, UNIX_EPOCH};

use ldap3::controls::RawControl;
use ldap3::{LdapResult, SearchEntry};
use time::OffsetDateTime;

use super::search::values;
use super::servers::describe;
use crate::{Checked, Fault, Person};

/// The attributes that [`disabled_by`] reads. Most are operational, so a search must ask for them.
pub(super) const ATTRIBUTES: [&str; 8] = [
    "userAccountControl",
    "accountExpires",
    "pwdAccountLockedTime",
    "pwdEndTime",
    "shadowExpire",
    "nsAccountLock",
    "krbPrincipalExpiration",
    "ak-active",
];

/// The control of draft-behera-ldap-password-policy, with which OpenLDAP says why it refuses a bind.
const PASSWORD_POLICY: &str = "1.3.6.1.4.1.42.2.27.8.5.1";
/// Active Directory counts time in units of 100 ns since 1601.
pub(super) const SECONDS_FROM_1601_TO_1970: u64 = 11_644_473_600;

/// The attribute that disables the entry, if one does. A lockout after wrong passwords does not count, because anybody can
/// cause one.
pub(super) fn disabled_by(entry: &SearchEntry, now: SystemTime) -> Option<&'static str> {
    let seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let disables = |attribute: &str, value: &str| {
        // Zero and negative numbers mean "never".
        let number = value.parse::<u64>().ok().filter(|number| *number > 0);
        match attribute {
            // The value 2 is the flag ACCOUNTDISABLE.
            "userAccountControl" => number.is_some_and(|flags| flags & 2 != 0),
            "accountExpires" => {
                number.is_some_and(|end| end / 10_000_000 <= seconds + SECONDS_FROM_1601_TO_1970)
            }
            // A time in the year 0 marks an administrator's permanent lock. Any other time is a lockout.
            "pwdAccountLockedTime" => value.starts_with("00000101"),
            "ak-active" => value.eq_ignore_ascii_case("false"),
            "pwdEndTime" | "krbPrincipalExpiration" => {
                value.ends_with('Z') && value <= generalized_time(now).as_str()
            }
            "shadowExpire" => number.is_some_and(|day| day <= seconds / 86_400),
            // `nsAccountLock`.
            _ => value.eq_ignore_ascii_case("true"),
        }
    };
    ATTRIBUTES.into_iter().find(|attribute| {
        let mut all = values(entry, attribute).iter();
        all.any(|value| disables(attribute, value))
    })
}

/// Whether an attribute that [`disabled_by`] has returned is a date.
pub(super) fn is_expiry(attribute: &str) -> bool {
    matches!(
        attribute,
        "accountExpires" | "pwdEndTime" | "shadowExpire" | "krbPrincipalExpiration"
    )
}

/// Formats a time as an LDAP GeneralizedTime (RFC 4517 §3.3.13).
fn generalized_time(time: SystemTime) -> String {
    let time = OffsetDateTime::from(time);
    let (year, month, day) = (time.year(), u8::from(time.month()), time.day());
    let (hour, minute, second) = time.to_hms();
    format!("{year:04}{month:02}{day:02}{hour:02}{minute:02}{second:02}Z")
}

pub(super) fn password_policy() -> RawControl {
    RawControl {
        ctype: PASSWORD_POLICY.to_owned(),
        crit: false,
        val: None,
    }
}

/// What the result of a user's bind means.
pub(super) fn of_bind(
    result: &LdapResult,
    is_disabled: bool,
    person: Person,
) -> Result<Checked, Fault> {
    let mut controls = result.ctrls.iter().map(|control| &control.1);
    let policy = controls.find(|control| control.ctype == PASSWORD_POLICY);
    // The BER encoding of a response with only the error passwordExpired (0) or changeAfterReset (2).
    let must_change = matches!(
        policy.and_then(|control| control.val.as_deref()),
        Some([0x30, 3, 0x81, 1, 0 | 2])
    );
    // Active Directory's message contains a Windows error code, as in "AcceptSecurityContext error, data 533, v4563".
    let after_data = result.text.split_once(", data ");
    let windows_code = after_data.and_then(|(_, rest)| rest.split(',').next());
    // The result codes of RFC 4511: 0 success, 19 constraintViolation, 48 inappropriateAuthentication, 49 invalidCredentials,
    // 50 insufficientAccessRights and 53 unwillingToPerform.
    match (result.rc, windows_code) {
        (0, _) if is_disabled => Ok(Checked::Disabled),
        (0 | 49, _) if must_change => Ok(Checked::Expired),
        (0, _) => Ok(Checked::Right(person)),
        // No such user, a wrong password, or a lockout.
        (49, None | Some("525" | "52e" | "775")) => Ok(Checked::Wrong),
        // The account is disabled, or has expired.
        (49, Some("533" | "701")) => Ok(Checked::Disabled),
        // Logins are not allowed at this time or from this machine, or the password must be changed.
        (49, Some("530" | "531" | "532" | "773")) => Ok(Checked::Expired),
        // 389 Directory Server reports a lockout, an entry without a password and a disabled entry in these ways.
        (19 | 48, _) => Ok(Checked::Wrong),
        (53, _) if is_disabled => Ok(Checked::Wrong),
        // FreeIPA's lockout. Otherwise 53 says that the server cannot serve the request.
        (53, _)
            if ["Too many failed logins", "Entry permanently locked"]
                .into_iter()
                .any(|text| result.text.contains(text)) =>
        {
            Ok(Checked::Wrong)
        }
        // authentik denies the user access to the application.
        (50, _) => Ok(Checked::Wrong),
        _ => Err(Fault(format!(
            "the user's bind failed: {}",
            describe(result)
        ))),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn entries_are_disabled_by_flags_and_dates_but_not_by_lockouts() {
        // 2023-11-14 22:13:20 UTC, day 19675.
        let now = UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        for (attribute, disabling, harmless) in [
            ("userAccountControl", "514 66050", "512 66048"),
            (
                "accountExpires",
                "133444735990000000",
                "0 9223372036854775807 133444736010000000",
            ),
            ("pwdAccountLockedTime", "000001010000Z", "20231114221000Z"),
            ("pwdEndTime", "20231114221319Z", "20231114221321Z"),
            ("shadowExpire", "1 19675", "-1 0 19676"),
            ("nsAccountLock", "TRUE true", "FALSE"),
            (
                "krbPrincipalExpiration",
                "20231114221319Z",
                "20231114221321Z",
            ),
            ("ak-active", "FALSE false", "TRUE"),
        ] {
            let verdict = |value: &str| {
                let entry = SearchEntry {
                    dn: String::new(),
                    attrs: [(attribute.to_lowercase(), vec![value.to_owned()])].into(),
                    bin_attrs: Default::default(),
                };
                disabled_by(&entry, now)
            };
            for value in disabling.split(' ') {
                assert_eq!(verdict(value), Some(attribute), "{value}");
            }
            for value in harmless.split(' ') {
                assert_eq!(verdict(value), None, "{value}");
            }
        }
    }

    #[test]
    fn unknown_bind_errors_are_faults() {
        let answer = |rc: u32, code: &str| {
            let result = LdapResult {
                rc,
                matched: String::new(),
                text: format!(
                    "80090308: LdapErr: DSID-0C09044E, comment: AcceptSecurityContext error, data {code}, v4563\0"
                ),
                refs: Vec::new(),
                ctrls: Vec::new(),
            };
            of_bind(&result, false, Person::default()).ok()
        };
        assert_eq!(answer(49, "52e"), Some(Checked::Wrong));
        assert_eq!(answer(49, "775"), Some(Checked::Wrong));
        assert_eq!(answer(49, "533"), Some(Checked::Disabled));
        assert_eq!(answer(49, "701"), Some(Checked::Disabled));
        assert_eq!(answer(49, "773"), Some(Checked::Expired));
        // No domain controller is available, the server is busy, and it refers to another.
        assert_eq!(
            [answer(49, "51f"), answer(51, "0"), answer(10, "0")],
            [None, None, None]
        );
    }
}

//! Tells whether an account still has the password of an earlier login.
//!
//! A password change replaces all SCRAM keys of an account, while a SCRAM upgrade (XEP-0480) only adds one. The password is
//! therefore the same as long as the account has a key that it had at the login.
//!
//! A password in an account source has no keys here. The time of its last change is mixed into the fingerprint instead.

use aws_lc_rs::digest::{SHA256, digest};
use eider_storage::{Credentials, LoginRecord};

/// A short value that identifies the account's current password. It is 0 if the account has never had one.
pub fn password_fingerprint(login: &LoginRecord) -> i64 {
    of_each_key(&login.credentials).next().unwrap_or_default() ^ source_change(login)
}

/// Whether `fingerprint` was taken of the account's current password.
pub fn is_same_password(login: &LoginRecord, fingerprint: i64) -> bool {
    password_fingerprint(login) == fingerprint
        || of_each_key(&login.credentials).any(|own| own ^ source_change(login) == fingerprint)
}

fn source_change(login: &LoginRecord) -> i64 {
    login.status.logins_ended_at.map_or(0, |at| at.0)
}

fn of_each_key(credentials: &Credentials) -> impl Iterator<Item = i64> {
    let all = [&credentials.sha1, &credentials.sha256, &credentials.sha512];
    all.into_iter().flatten().map(|keys| {
        let digest = digest(&SHA256, &keys.stored_key);
        i64::from_be_bytes(*digest.as_ref().first_chunk().expect("32 bytes"))
    })
}

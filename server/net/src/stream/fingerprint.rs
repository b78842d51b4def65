//! Tells whether an account still has the password of an earlier login.
//!
//! A password change replaces all SCRAM keys of an account, while a SCRAM upgrade (XEP-0480) only adds one. The password is
//! therefore the same as long as the account has a key that it had at the login.

use aws_lc_rs::digest::{SHA256, digest};
use eider_storage::Credentials;

/// A short value that identifies the account's current password. It is 0 if the account has none.
pub fn password_fingerprint(credentials: &Credentials) -> i64 {
    of_each_key(credentials).next().unwrap_or_default()
}

/// Whether `fingerprint` was taken of the password that these keys belong to.
pub fn is_same_password(credentials: &Credentials, fingerprint: i64) -> bool {
    password_fingerprint(credentials) == fingerprint
        || of_each_key(credentials).any(|own| own == fingerprint)
}

fn of_each_key(credentials: &Credentials) -> impl Iterator<Item = i64> {
    let all = [&credentials.sha1, &credentials.sha256, &credentials.sha512];
    all.into_iter().flatten().map(|keys| {
        let digest = digest(&SHA256, &keys.stored_key);
        i64::from_be_bytes(*digest.as_ref().first_chunk().expect("32 bytes"))
    })
}

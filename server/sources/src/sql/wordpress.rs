//! The password hashes of WordPress: bcrypt of an HMAC since 6.8, and phpass before. No maintained crate has phpass.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};

use crate::Fault;

const ALPHABET: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// Tries a password as it is, and as WordPress's forms hash it: with a backslash before each quote and backslash.
pub(super) fn verify(
    password: &str,
    matches: impl Fn(&str) -> Result<bool, Fault>,
) -> Result<bool, Fault> {
    let slashed = password
        .replace('\\', r"\\")
        .replace('\'', r"\'")
        .replace('"', r#"\""#);
    Ok(matches(password)? || (slashed != password && matches(&slashed)?))
}

/// The HMAC of the password, which WordPress passes to bcrypt instead of the password.
pub(super) fn prehash(password: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA384, b"wp-sha384");
    STANDARD.encode(hmac::sign(&key, password.as_bytes()))
}

/// The binary logarithm of the rounds, if this is a phpass hash: `$P$`, the cost, 8 characters of salt and 22 of digest.
pub(super) fn phpass_cost(hash: &str) -> Option<usize> {
    let rest = hash.strip_prefix("$P$").filter(|rest| rest.len() == 31)?;
    ALPHABET
        .iter()
        .position(|digit| *digit == rest.as_bytes()[0])
}

pub(super) fn matches_phpass(password: &str, hash: &str) -> bool {
    let Some(cost) = phpass_cost(hash) else {
        return false;
    };
    let (salt, expected) = hash.as_bytes()[4..].split_at(8);
    let round = |before: &[u8]| -> [u8; 16] {
        Md5::new()
            .chain_update(before)
            .chain_update(password)
            .finalize()
            .into()
    };
    let digest = (0..1_u64 << cost).fold(round(salt), |digest, _| round(&digest));
    let bits = u128::from_le_bytes(digest);
    let encoded =
        Vec::from_iter((0..22_u32).map(|place| ALPHABET[((bits >> (6 * place)) & 63) as usize]));
    verify_slices_are_equal(&encoded, expected).is_ok()
}

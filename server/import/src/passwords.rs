//! Derives SCRAM keys for accounts whose old server kept their passwords.

use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use eider_xmpp::sasl::{ScramHash, ScramKeys, prepare_password};

use crate::record::{Account, Hash, Keys};

/// Replaces the account's password, if it has one, with SCRAM keys for every hash and a fingerprint. This takes milliseconds.
///
/// The salts must be random, because predictable ones would distinguish real accounts from the fake replies for unknown names. The
/// keys therefore differ in every run, and the server needs the fingerprint to see whether the password has changed. Guessing the
/// password from the fingerprint costs as much as guessing it from the keys.
///
/// # Errors
/// If SASL does not allow the password, which is then removed.
pub fn replace_with_keys(
    account: &mut Account,
    address: &str,
    salts: [[u8; 16]; 3],
    iterations: NonZeroU32,
) -> Result<(), &'static str> {
    let Some(text) = account.password.take() else {
        return Ok(());
    };
    let password = prepare_password(&text)
        .map_err(|_| "its password is empty or has characters that SASL forbids")?;
    let derived = ScramKeys::derive_all(&password, salts, iterations);
    let keys = |(hash, keys): (Hash, ScramKeys)| Keys {
        hash,
        salt: keys.salt,
        iterations: iterations.get(),
        stored_key: keys.stored_key,
        server_key: keys.server_key,
    };
    account.keys = [Hash::Sha1, Hash::Sha256, Hash::Sha512]
        .into_iter()
        .zip(derived)
        .map(keys)
        .collect();
    let fingerprint = ScramKeys::derive(ScramHash::Sha256, &text, address.as_bytes(), iterations);
    account.password = Some(STANDARD.encode(fingerprint.stored_key));
    Ok(())
}

//! RFC 4086: unguessable random tokens.

use aws_lc_rs::rand::SecureRandom;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

/// `N` random bytes in base64url, for nonces and ids.
pub fn token<const N: usize>(random: &dyn SecureRandom) -> String {
    let mut bytes = [0u8; N];
    random
        .fill(&mut bytes)
        .expect("the system's random source does not fail once seeded");
    URL_SAFE_NO_PAD.encode(bytes)
}

/// A localpart of 128 random bits, in hexadecimal.
pub fn localpart(random: &dyn SecureRandom) -> String {
    let mut bytes = [0u8; 16];
    random
        .fill(&mut bytes)
        .expect("the system's random source does not fail once seeded");
    format!("{:032x}", u128::from_be_bytes(bytes))
}

/// `N` bytes from the system's random source.
pub fn bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system has randomness");
    bytes
}

/// A random fraction from 0 up to 1, for jitter.
pub fn random_fraction() -> f64 {
    f64::from(u32::from_ne_bytes(bytes())) / (f64::from(u32::MAX) + 1.0)
}

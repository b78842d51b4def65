//! Encrypts secrets that are stored where others might read them, with a key that only this server or its cluster has.

use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use parking_lot::RwLock;

/// The secrets from which keys are derived: one, or more during a rotation. The first writes, and any of them reads. Clones see
/// the same secrets.
#[derive(Clone)]
pub struct KeyRing(Arc<RwLock<Arc<[Vec<u8>]>>>);

impl KeyRing {
    pub fn new(secret: &[u8]) -> Self {
        KeyRing(Arc::new(RwLock::new([secret.to_vec()].into())))
    }

    /// Replaces the secrets.
    pub fn set<'a>(&self, writing: &'a [u8], others: impl IntoIterator<Item = &'a [u8]>) {
        let all = [writing].into_iter().chain(others);
        *self.0.write() = all.map(<[u8]>::to_vec).collect();
    }

    /// The secret for new data and tokens.
    pub fn writing(&self) -> Vec<u8> {
        self.0.read()[0].clone()
    }

    /// All current secrets, beginning with [`KeyRing::writing`].
    pub fn secrets(&self) -> Arc<[Vec<u8>]> {
        self.0.read().clone()
    }
}

/// Encrypts and decrypts texts.
pub struct Seal {
    ring: KeyRing,
    purpose: &'static str,
}

impl Seal {
    /// Derives the encryption key from a secret. Each `purpose` yields a different key.
    pub fn new(secret: &[u8], purpose: &'static str) -> Self {
        Seal::of(&KeyRing::new(secret), purpose)
    }

    /// Like [`Seal::new`], with secrets that can change.
    pub fn of(ring: &KeyRing, purpose: &'static str) -> Self {
        let ring = ring.clone();
        Seal { ring, purpose }
    }

    fn key(&self, secret: &[u8]) -> RandomizedNonceKey {
        let mut key = [0; 32];
        Salt::new(HKDF_SHA256, self.purpose.as_bytes())
            .extract(secret)
            .expand(&[b"seal"], HKDF_SHA256)
            .and_then(|derived| derived.fill(&mut key))
            .expect("32 bytes are one block");
        RandomizedNonceKey::new(&AES_256_GCM, &key).expect("a key of 32 bytes")
    }

    /// Encrypts a text.
    pub fn seal(&self, text: &str) -> Vec<u8> {
        let mut bytes = text.as_bytes().to_vec();
        let nonce = self
            .key(&self.ring.writing())
            .seal_in_place_append_tag(Aad::empty(), &mut bytes)
            .expect("the system has randomness");
        [&nonce.as_ref()[..], &bytes].concat()
    }

    /// Decrypts a text. Returns `None` if it was encrypted with another key, or is damaged.
    pub fn open(&self, sealed: &[u8]) -> Option<String> {
        self.open_with(&self.ring.secrets(), sealed)
    }

    /// Encrypts a text again if one of the secrets that only read has encrypted it. Returns `None` for any other.
    pub fn reseal(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let text = self.open_with(&self.ring.secrets()[1..], sealed)?;
        Some(self.seal(&text))
    }

    fn open_with(&self, secrets: &[Vec<u8>], sealed: &[u8]) -> Option<String> {
        let (nonce, bytes) = sealed.split_at_checked(NONCE_LEN)?;
        secrets.iter().find_map(|secret| {
            let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
            let (key, mut bytes) = (self.key(secret), bytes.to_vec());
            let text = key.open_in_place(nonce, Aad::empty(), &mut bytes).ok()?;
            String::from_utf8(text.to_vec()).ok()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decryption_needs_the_same_secret_and_purpose() {
        let seal = Seal::new(b"ab12", "a test");
        let sealed = seal.seal("the key");
        assert_eq!(seal.open(&sealed).as_deref(), Some("the key"));
        assert_eq!(Seal::new(b"ab13", "a test").open(&sealed), None);
        assert_eq!(Seal::new(b"ab12", "another").open(&sealed), None);
        assert_eq!(seal.open(b"short"), None);
    }

    #[test]
    fn a_text_survives_a_rotation_only_if_it_is_encrypted_again() {
        let ring = KeyRing::new(b"old");
        let seal = Seal::of(&ring, "a test");
        let before = seal.seal("the key");
        ring.set(b"new", [&b"old"[..]]);
        assert_eq!(seal.open(&before).as_deref(), Some("the key"));
        let after = seal.reseal(&before).unwrap();
        assert_eq!(seal.reseal(&after), None);
        ring.set(b"new", []);
        assert_eq!(seal.open(&before), None);
        assert_eq!(seal.open(&after).as_deref(), Some("the key"));
    }
}

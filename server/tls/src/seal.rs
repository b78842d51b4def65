//! Encrypts secrets that are stored where others might read them, with a key that only this server or its cluster has.

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};

/// Encrypts and decrypts texts.
pub struct Seal(RandomizedNonceKey);

impl Seal {
    /// Derives the encryption key from a secret. Each `purpose` yields a different key.
    pub fn new(secret: &[u8], purpose: &str) -> Self {
        let mut key = [0; 32];
        Salt::new(HKDF_SHA256, purpose.as_bytes())
            .extract(secret)
            .expand(&[b"seal"], HKDF_SHA256)
            .and_then(|derived| derived.fill(&mut key))
            .expect("32 bytes are one block");
        Seal(RandomizedNonceKey::new(&AES_256_GCM, &key).expect("a key of 32 bytes"))
    }

    /// Encrypts a text.
    pub fn seal(&self, text: &str) -> Vec<u8> {
        let mut bytes = text.as_bytes().to_vec();
        let nonce = self
            .0
            .seal_in_place_append_tag(Aad::empty(), &mut bytes)
            .expect("the system has randomness");
        [&nonce.as_ref()[..], &bytes].concat()
    }

    /// Decrypts a text. Returns `None` if it was encrypted with another key, or is damaged.
    pub fn open(&self, sealed: &[u8]) -> Option<String> {
        let (nonce, bytes) = sealed.split_at_checked(NONCE_LEN)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        let mut bytes = bytes.to_vec();
        let text = self.0.open_in_place(nonce, Aad::empty(), &mut bytes).ok()?;
        String::from_utf8(text.to_vec()).ok()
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
}

//! Decrypts `ofUser.encryptedPassword`: UTF-16 in Blowfish-CBC, as hex digits with the IV first.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use blowfish::Blowfish;
use blowfish::cipher::{BlockCipherDecrypt, KeyInit};

use crate::values;

const SAMPLES: usize = 20;
/// Encrypts properties, such as `passwordKey` itself, unless `security.xml` has a key.
const DEFAULT_KEY: &str = "Blowfish-CBC";

#[derive(Default)]
pub(super) struct Passwords {
    samples: Vec<String>,
    cipher: Option<Box<Blowfish>>,
}

impl Passwords {
    pub fn sample(&mut self, encrypted: &str) {
        if !encrypted.is_empty() && self.samples.len() < SAMPLES {
            self.samples.push(encrypted.to_owned());
        }
    }

    /// Finds the key in the property `passwordKey`, which may itself be encrypted. Returns false if it does not fit the samples.
    /// A wrong key yields valid padding now and then, so most samples must decrypt before any result is trusted.
    pub fn choose_key(&mut self, property: Option<&String>) -> bool {
        let decrypted = property.and_then(|key| decrypt(&*cipher(DEFAULT_KEY)?, key));
        let mut ciphers = property
            .into_iter()
            .chain(&decrypted)
            .filter_map(|key| cipher(key));
        self.cipher = ciphers.find(|cipher| {
            let fitting = self.samples.iter().filter_map(|text| decrypt(cipher, text));
            2 * fitting.count() >= self.samples.len()
        });
        self.cipher.is_some() || self.samples.is_empty()
    }

    pub fn decrypt(&self, encrypted: &str) -> Option<String> {
        decrypt(self.cipher.as_ref()?, encrypted)
    }
}

fn cipher(key: &str) -> Option<Box<Blowfish>> {
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, key.as_bytes());
    Blowfish::new_from_slice(hash.as_ref()).ok().map(Box::new)
}

fn decrypt(cipher: &Blowfish, encrypted: &str) -> Option<String> {
    let bytes = values::hex(encrypted)?;
    let (blocks, []) = bytes.as_chunks::<8>() else {
        return None;
    };
    let mut plain = Vec::new();
    for pair in blocks.windows(2) {
        let mut block = pair[1].into();
        cipher.decrypt_block(&mut block);
        plain.extend(
            block
                .iter()
                .zip(pair[0])
                .map(|(byte, previous)| byte ^ previous),
        );
    }
    let padding = *plain
        .last()
        .filter(|length| matches!(length, 2 | 4 | 6 | 8))?;
    let text = plain.strip_suffix(&[padding; 8][..usize::from(padding)])?;
    let units = text
        .as_chunks()
        .0
        .iter()
        .map(|pair| u16::from_be_bytes(*pair));
    char::decode_utf16(units).collect::<Result<_, _>>().ok()
}

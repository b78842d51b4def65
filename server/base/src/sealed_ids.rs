//! Opaque ids that encode two numbers in one encrypted AES block. The server can decode them, and nobody can guess them without
//! the key.

use aws_lc_rs::cipher::{
    AES_256, DecryptingKey, DecryptionContext, EncryptingKey, UnboundCipherKey,
};
use aws_lc_rs::rand;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eider_storage::{Error, Storage};

/// The database entry with the key for stanza-ids. The key must last as long as the archive.
pub const STANZA_ID_KEY: &str = "stanza_id_key";

/// Length of the key, in bytes.
pub const KEY_LEN_BYTES: usize = 32;

/// Length of an id, in characters of the URL-safe base64 alphabet.
pub const ID_LEN: usize = 22;

/// Encodes and decodes ids with this installation's key.
pub struct SealedIds {
    encrypting: EncryptingKey,
    decrypting: DecryptingKey,
}

impl SealedIds {
    /// Uses `key`, which must not change while the ids are in use.
    pub fn new(key: &[u8; KEY_LEN_BYTES]) -> SealedIds {
        let unbound =
            || UnboundCipherKey::new(&AES_256, key).expect("the key has AES-256's length");
        SealedIds {
            encrypting: EncryptingKey::ecb(unbound()).expect("ECB takes any AES key"),
            decrypting: DecryptingKey::ecb(unbound()).expect("ECB takes any AES key"),
        }
    }

    /// Uses the key that is stored under `name`. The first call generates it.
    pub async fn load(storage: &dyn Storage, name: &str) -> Result<SealedIds, Error> {
        let mut fresh = [0u8; KEY_LEN_BYTES];
        rand::fill(&mut fresh).expect("the system has randomness");
        let stored = storage.meta_init(name, &fresh).await?;
        let key = stored.as_slice().try_into();
        let key = key.map_err(|_| Error::Corrupt(format!("{name} has the wrong length")))?;
        Ok(SealedIds::new(key))
    }

    /// The id of two numbers, of [`ID_LEN`] characters.
    pub fn seal(&self, first: u64, second: u64) -> String {
        let mut block = [0u8; 16];
        block[..8].copy_from_slice(&first.to_be_bytes());
        block[8..].copy_from_slice(&second.to_be_bytes());
        self.encrypting
            .encrypt(&mut block)
            .expect("one whole block");
        URL_SAFE_NO_PAD.encode(block)
    }

    /// Decodes an id. One that was not created with this key yields meaningless numbers or `None`.
    pub fn open(&self, id: &str) -> Option<(u64, u64)> {
        let mut block: [u8; 16] = URL_SAFE_NO_PAD.decode(id).ok()?.try_into().ok()?;
        self.decrypting
            .decrypt(&mut block, DecryptionContext::None)
            .ok()?;
        let both = u128::from_be_bytes(block);
        Some(((both >> 64) as u64, both as u64))
    }
}

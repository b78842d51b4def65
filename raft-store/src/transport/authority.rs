//! The stored form of the cluster CA: its certificate, and its key encrypted with a join secret.
//!
//! The layout, with sizes in bytes, is `[format 2][salt 32][nonce 12][certificate][sealed key]`. The last two fields are
//! length-prefixed, and *sealed* means encrypted. The cipher is AES-256-GCM, keyed with HKDF-SHA-256 of the secret and salt, with
//! all preceding bytes as associated data. Any member that knows the secret can sign for new members, but read access to the
//! store, a snapshot or a disk is not enough. Rotating the secret re-encrypts the same key.
//!
//! The member that founds the cluster creates the CA before consensus starts. Until it is in the store, it is kept in the
//! founder's directory, encrypted in the same way.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use bytes::Bytes;
use rcgen::KeyPair;

use super::certificate::{self, Authority, CERTIFICATE_BYTES};
use super::secret::JoinSecret;
use crate::codec::{self, Reader, Writer};
use crate::random::Random;

const FORMAT: u16 = 1;
const SALT_BYTES: usize = 32;
/// Upper limit. An encrypted key has 83 bytes of PKCS #8 and a 16-byte tag.
const KEY_BYTES: usize = 512;
/// Maximum size of the encrypted CA.
pub(crate) const SEALED_BYTES: usize = 4096;
const PURPOSE: &[u8] = b"raft-store authority";

/// Why the CA cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the encrypted cluster CA is damaged: {0}")]
    Damaged(#[from] codec::Error),
    #[error("the encrypted cluster CA has format {0}, which this build cannot read")]
    Format(u16),
    #[error("the cluster CA is encrypted with a different join secret")]
    OtherSecret,
    #[error("no join secret is set")]
    NoSecret,
    #[error("invalid certificate or key of the cluster CA: {0}")]
    Certificate(#[from] certificate::Error),
}

/// The CA with its decrypted private key. It is kept in memory only while it is used.
pub(crate) struct Signer {
    pub(crate) authority: Authority,
    pub(crate) key: KeyPair,
}

/// A decrypted CA.
pub(crate) struct Opened {
    pub(crate) signer: Signer,
    /// Whether the first secret decrypted it. If not, it should be re-encrypted.
    pub(crate) used_first_secret: bool,
}

impl Signer {
    pub(crate) fn new(now: i64, random: &dyn Random) -> Result<Self, Error> {
        let key = certificate::new_key()?;
        let authority = certificate::new_authority(&key, now, random)?;
        Ok(Self { authority, key })
    }

    /// Encrypts the CA for storage.
    pub(crate) fn seal(&self, secret: &JoinSecret, random: &dyn Random) -> Result<Bytes, Error> {
        let (mut salt, mut nonce) = ([0; SALT_BYTES], [0; NONCE_LEN]);
        random.fill(&mut salt);
        random.fill(&mut nonce);
        let mut to = Writer::new(SEALED_BYTES);
        to.u16(FORMAT);
        to.raw(&salt);
        to.raw(&nonce);
        to.bytes(&self.authority.der);
        let mut sealed = to.finish("the authority")?;
        let mut key = self.key.serialized_der().to_vec();
        sealing_key(secret, &salt)
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(&sealed),
                &mut key,
            )
            .expect("a key is shorter than what may be sealed");
        let mut to = Writer::with_buffer(std::mem::take(&mut sealed), SEALED_BYTES);
        to.bytes(&key);
        Ok(to.finish("the authority")?.into())
    }
}

fn sealing_key(secret: &JoinSecret, salt: &[u8]) -> LessSafeKey {
    let key = UnboundKey::new(&AES_256_GCM, &secret.derive(salt, PURPOSE));
    LessSafeKey::new(key.expect("a key of 32 bytes"))
}

/// Decrypts the CA with the first of `secrets` that works.
pub(crate) fn open(sealed: &[u8], secrets: &[JoinSecret]) -> Result<Opened, Error> {
    if secrets.is_empty() {
        return Err(Error::NoSecret);
    }
    let mut from = Reader::new(sealed);
    let format = from.u16("format")?;
    if format != FORMAT {
        return Err(Error::Format(format));
    }
    let salt: [u8; SALT_BYTES] = from.array("salt")?;
    let nonce: [u8; NONCE_LEN] = from.array("nonce")?;
    let authority = from.bytes(CERTIFICATE_BYTES, "certificate")?;
    let associated_data = &sealed[..from.position()];
    let sealed_key = from.bytes(KEY_BYTES, "key")?;
    from.finish("the authority")?;
    for (at, secret) in secrets.iter().enumerate() {
        let mut key = sealed_key.to_vec();
        let nonce = Nonce::assume_unique_for_key(nonce);
        let opened =
            sealing_key(secret, &salt).open_in_place(nonce, Aad::from(associated_data), &mut key);
        if let Ok(key) = opened {
            let signer = Signer {
                authority: Authority::parse(authority)?,
                key: certificate::read_key(key)?,
            };
            let used_first_secret = at == 0;
            return Ok(Opened {
                signer,
                used_first_secret,
            });
        }
    }
    Err(Error::OtherSecret)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::SystemRandom;

    fn secrets(count: usize) -> Vec<JoinSecret> {
        (0..count)
            .map(|_| JoinSecret::mint(&SystemRandom))
            .collect()
    }

    #[test]
    fn only_the_right_secret_decrypts_the_ca() {
        let [old, new, other] = &secrets(3)[..] else {
            unreachable!("three")
        };
        let signer = Signer::new(1_000_000, &SystemRandom).expect("made");
        let sealed = signer.seal(old, &SystemRandom).expect("sealed");
        let opened = open(&sealed, std::slice::from_ref(old)).expect("opened");
        assert!(opened.used_first_secret);
        assert_eq!(opened.signer.authority.der, signer.authority.der);
        assert_eq!(
            opened.signer.key.serialized_der(),
            signer.key.serialized_der()
        );
        // During a rotation, a member with both secrets can decrypt the CA, and learns that it must be re-encrypted.
        let both = [new.clone(), old.clone()];
        let opened = open(&sealed, &both).expect("opened");
        assert!(!opened.used_first_secret);
        let sealed = opened.signer.seal(new, &SystemRandom).expect("sealed");
        assert!(open(&sealed, &both).expect("opened").used_first_secret);
        let refused = |secrets: &[JoinSecret]| open(&sealed, secrets).err();
        for wrong in [old, other] {
            let error = refused(std::slice::from_ref(wrong));
            assert!(matches!(error, Some(Error::OtherSecret)));
        }
        assert!(matches!(refused(&[]), Some(Error::NoSecret)));
    }

    #[test]
    fn any_damage_to_the_ca_is_detected() {
        let secrets = secrets(1);
        let signer = Signer::new(1_000_000, &SystemRandom).expect("made");
        let sealed = signer.seal(&secrets[0], &SystemRandom).expect("sealed");
        for at in 0..sealed.len() {
            let mut damaged = sealed.to_vec();
            damaged[at] ^= 1 << (at % 8);
            assert!(open(&damaged, &secrets).is_err(), "byte {at}");
            assert!(open(&sealed[..at], &secrets).is_err(), "cut at {at}");
        }
        assert!(open(&[&sealed[..], &[0]].concat(), &secrets).is_err());
    }
}

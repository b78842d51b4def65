//! The secrets from which decoy salts and FAST tokens are derived. A single server stores them in its data directory.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use aws_lc_rs::rand::SecureRandom;
use eider_sources::oidc::Grants;
use eider_storage::Storage;
use eider_tls::{KeyRing, Seal};
use eider_xmpp::sasl::DecoySecret;

use super::fast::TokenKey;

const SECRET_BYTES: usize = 32;

/// The secrets that logins need.
pub struct LoginKeys {
    /// Generates decoy keys for accounts that do not exist.
    pub decoys: DecoySecret,
    /// The secrets from which FAST tokens are derived.
    secrets: KeyRing,
    /// Encrypts the refresh tokens from OpenID Connect providers.
    seal: Arc<Seal>,
}

impl LoginKeys {
    /// Derives the keys. `secrets` must not be stored in the database.
    pub fn new(decoy_key: &[u8], secrets: &KeyRing) -> LoginKeys {
        LoginKeys {
            decoys: DecoySecret::new(decoy_key),
            secrets: secrets.clone(),
            seal: Arc::new(Seal::of(secrets, "eider refresh tokens")),
        }
    }

    /// The key for new tokens.
    pub(super) fn token_key(&self) -> TokenKey {
        TokenKey::new(&self.secrets.writing())
    }

    /// That key, and after it the other one that is valid during a rotation.
    pub(super) fn token_keys(&self) -> Vec<TokenKey> {
        let secrets = self.secrets.secrets();
        secrets.iter().map(|secret| TokenKey::new(secret)).collect()
    }

    /// The refresh tokens in this database.
    pub fn grants(&self, storage: &Arc<dyn Storage>) -> Grants {
        Grants {
            storage: storage.clone(),
            seal: self.seal.clone(),
        }
    }

    /// Reads `decoy.key` and `token.key`, or creates them with mode 0600.
    ///
    /// # Errors
    /// If a file cannot be read or written.
    pub fn in_directory(directory: &Path, random: &dyn SecureRandom) -> io::Result<LoginKeys> {
        let decoy_key = read_or_create(&directory.join("decoy.key"), random)?;
        let secret = read_or_create(&directory.join("token.key"), random)?;
        Ok(LoginKeys::new(&decoy_key, &KeyRing::new(&secret)))
    }
}

fn read_or_create(file: &Path, random: &dyn SecureRandom) -> io::Result<Vec<u8>> {
    match fs::read(file) {
        Ok(secret) if secret.len() >= SECRET_BYTES => return Ok(secret),
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let mut secret = [0u8; SECRET_BYTES];
    random
        .fill(&mut secret)
        .map_err(|_| io::Error::other("the random number generator failed"))?;
    let temporary = file.with_extension("new");
    let mut out = fs::OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&temporary)?;
    out.write_all(&secret)?;
    out.sync_all()?;
    fs::rename(&temporary, file)?;
    Ok(secret.to_vec())
}

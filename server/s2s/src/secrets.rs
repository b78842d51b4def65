//! XEP-0185: the secret from which dialback keys are derived. It is rotated daily, and stored in the database because the query
//! about a key can reach a different member than the one that generated it.

use std::time::Duration;

use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use eider_base::clock;
use eider_storage::{Error, Storage, Timestamp};
use parking_lot::Mutex;

/// The database entry with the secrets.
const NAME: &str = "dialback_secrets";
const SECRET_BYTES: usize = 32;
/// How long a secret is used.
const LIFE_SECONDS: u64 = 86_400;
/// How often the secrets are read again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);

type Secret = [u8; SECRET_BYTES];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct StoredSecret {
    since: Timestamp,
    /// The current and the previous secret. A key generated just before a rotation is verified after it.
    secrets: [Secret; 2],
}

impl StoredSecret {
    fn fresh(since: Timestamp) -> StoredSecret {
        let mut secrets = [[0; SECRET_BYTES]; 2];
        let filled = SystemRandom::new().fill(secrets.as_flattened_mut());
        filled.expect("the system has randomness");
        StoredSecret { since, secrets }
    }

    /// Both secrets, starting with the one for new keys. A new secret is used only once every member has read it.
    fn in_order(&self, now: Timestamp) -> [Secret; 2] {
        let [new, old] = self.secrets;
        if self.since <= now.minus_seconds(2 * REFRESH_INTERVAL.as_secs()) {
            [new, old]
        } else {
            [old, new]
        }
    }

    /// The rotated secrets, if rotation is due.
    fn next(&self, now: Timestamp) -> Option<StoredSecret> {
        (self.since <= now.minus_seconds(LIFE_SECONDS)).then(|| {
            let mut next = StoredSecret::fresh(now);
            next.secrets[1] = self.secrets[0];
            next
        })
    }

    fn to_bytes(self) -> Vec<u8> {
        [&self.since.0.to_be_bytes(), self.secrets.as_flattened()].concat()
    }

    fn parse(bytes: &[u8]) -> Option<StoredSecret> {
        let (since, secrets) = bytes.split_first_chunk()?;
        let (now, before) = secrets.split_first_chunk()?;
        Some(StoredSecret {
            since: Timestamp(i64::from_be_bytes(*since)),
            secrets: [*now, before.try_into().ok()?],
        })
    }
}

/// This process's copy of the current and the previous dialback secret.
pub struct Secrets(Mutex<StoredSecret>);

impl Secrets {
    /// Loads the secrets from the database, generating them at the first start.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn open(storage: &dyn Storage) -> Result<Secrets, Error> {
        Ok(Secrets(Mutex::new(read(storage).await?)))
    }

    /// The secret for new keys, and the other one that is accepted in verification.
    pub fn both(&self) -> [Secret; 2] {
        self.0.lock().in_order(clock::timestamp())
    }

    /// Reads the secrets periodically. One cluster member, the keeper, also rotates them when they are a day old.
    pub async fn follow(&self, storage: &dyn Storage, is_keeper: impl Fn() -> bool) {
        loop {
            if let Err(error) = self.refresh(storage, is_keeper()).await {
                tracing::warn!(%error, "cannot refresh the dialback secret, will retry");
            }
            tokio::time::sleep(REFRESH_INTERVAL).await;
        }
    }

    async fn refresh(&self, storage: &dyn Storage, may_rotate: bool) -> Result<(), Error> {
        let mut stored = read(storage).await?;
        if let Some(next) = stored.next(clock::timestamp()).filter(|_| may_rotate) {
            storage.meta_set(NAME, &next.to_bytes()).await?;
            stored = next;
        }
        *self.0.lock() = stored;
        Ok(())
    }
}

async fn read(storage: &dyn Storage) -> Result<StoredSecret, Error> {
    let fresh = StoredSecret::fresh(clock::timestamp()).to_bytes();
    let stored = StoredSecret::parse(&storage.meta_init(NAME, &fresh).await?);
    stored.ok_or_else(|| Error::Corrupt(format!("{NAME} has the wrong length")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_used_for_a_day_and_known_for_another() {
        let days = |days: i64| Timestamp(days * 86_400_000_000);
        let first = StoredSecret::fresh(days(10));
        assert_eq!(StoredSecret::parse(&first.to_bytes()), Some(first));
        assert_eq!(first.next(Timestamp(days(11).0 - 1)), None);
        let second = first.next(days(11)).expect("due");
        assert_ne!(second.secrets[0], first.secrets[0]);
        assert_eq!(second.secrets[1], first.secrets[0]);
        assert_eq!(second.in_order(days(11))[0], first.secrets[0]);
        assert_eq!(second.in_order(days(12)), second.secrets);
        let third = second.next(days(12)).expect("due");
        assert!(!third.secrets.contains(&first.secrets[0]));
    }
}

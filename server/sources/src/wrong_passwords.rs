//! Limits how many wrong passwords reach an account source. A directory locks a user out after a few, and a phone may retry an
//! old password for days. So a refused password is "held" for a while: it is refused again without being sent.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_config::sources::SourceKind;
use futures_util::future::BoxFuture;
use quick_cache::sync::Cache;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::{Checked, Fault, Found, HostSource, Person, Steps};

/// The most names that are remembered for one host, and the most passwords for one name.
const NAMES_MAX: usize = 16_384;
const PASSWORDS_MAX: usize = 8;
/// How many minutes a password is held after each successive refusal. After that it is sent again, because it may have become
/// right.
const HOLD_MINUTES: [u64; 5] = [1, 10, 60, 8 * 60, 24 * 60];
const HOUR: Duration = Duration::from_secs(3_600);

/// Why a login's password was not checked.
#[derive(Debug)]
pub enum Unchecked {
    /// The source gave no answer.
    Fault(Fault),
    /// `wrong_passwords_per_hour` is used up for this long.
    Wait(Duration),
}

impl From<Fault> for Unchecked {
    fn from(fault: Fault) -> Unchecked {
        Unchecked::Fault(fault)
    }
}

/// A refused password.
#[derive(Clone, Copy)]
struct Refused {
    /// A keyed hash, shortened so that it is of little use for recovering the password.
    password: u32,
    /// The hash of the user's entry in the source at that time. The hold ends if it changes.
    entry: u64,
    at: Instant,
    /// The index in [`HOLD_MINUTES`]. `None` if only another cluster member has sent the password to the source.
    hold_index: Option<usize>,
}

impl Refused {
    /// Whether the password is still refused without being sent. If only another member has sent it, it is held for at most an
    /// hour, and only while logins report it as a repeat (see `check_login`).
    fn is_held(&self, is_repeat: bool) -> bool {
        match self.hold_index {
            Some(hold_index) => self.at.elapsed().as_secs() < HOLD_MINUTES[hold_index] * 60,
            None => is_repeat && self.at.elapsed() < HOUR,
        }
    }
}

/// The index in [`HOLD_MINUTES`] after another refusal. Holds stay short if the password can become right unnoticed: they stop
/// growing at 10 minutes if a lockout may expire by itself, and at an hour if the source does not show password changes.
fn next_hold_index(last: Option<usize>, person: &Person) -> usize {
    let highest = if person.may_be_locked {
        1
    } else if person.password_version.trim().is_empty() {
        2
    } else {
        HOLD_MINUTES.len() - 1
    };
    last.map_or(0, |last| last + usize::from(last < highest))
}

/// The wrong passwords of one name.
#[derive(Default)]
struct History {
    refused: Vec<Refused>,
    /// The times at which wrong passwords were sent since the last right one. Empty if there is no limit.
    sent_at: Vec<Instant>,
}

impl History {
    fn remember(&mut self, password: u32, entry: u64, hold_index: Option<usize>) {
        let at = Instant::now();
        self.refused.retain(|refused| refused.password != password);
        self.refused.insert(
            0,
            Refused {
                password,
                entry,
                at,
                hold_index,
            },
        );
        self.refused.truncate(PASSWORDS_MAX);
    }

    /// The time until the hourly limit allows another password, if it is used up.
    fn wait(&mut self, limit: usize) -> Option<Duration> {
        self.sent_at.retain(|at| at.elapsed() < HOUR);
        let oldest = self
            .sent_at
            .first()
            .filter(|_| self.sent_at.len() >= limit)?;
        Some(HOUR.saturating_sub(oldest.elapsed()))
    }
}

/// The wrong passwords of one host, in memory only.
pub(crate) struct WrongPasswords {
    hasher: RandomState,
    names: Cache<u64, Arc<Mutex<History>>>,
}

impl WrongPasswords {
    pub(crate) fn new() -> WrongPasswords {
        WrongPasswords {
            hasher: RandomState::new(),
            names: Cache::new(NAMES_MAX),
        }
    }
}

impl HostSource {
    /// Checks a login's password, unless the source has recently refused it. `is_repeat` says that some member of the cluster has
    /// just found it wrong.
    pub fn check_login<'a>(
        &'a self,
        name: &'a str,
        password: &'a str,
        is_repeat: bool,
    ) -> BoxFuture<'a, Result<Checked, Unchecked>> {
        Box::pin(async move {
            let steps = Steps::default();
            // These kinds of source are never sent the password, so they cannot lock the user out.
            if matches!(self.kind, SourceKind::Sql | SourceKind::Oidc) {
                return Ok(self.check(name, password, &steps).await?);
            }
            let WrongPasswords { hasher, names } = &self.wrong_passwords;
            let empty = || Ok::<_, Fault>(Arc::default());
            let limit = self.settings.wrong_passwords_per_hour as usize;
            let mut key = hasher.hash_one(name);
            // An LDAP entry can have several user names. They share one limit, under the preferred name.
            if limit > 0 && self.kind == SourceKind::Ldap {
                let (_, person) = self.entry_hash(name).await?;
                key = person
                    .names
                    .first()
                    .map_or(key, |first| hasher.hash_one(first));
            }
            let shared = names.get_or_insert_with(&key, empty)?;
            // Check the logins of one name one at a time, because several devices may have the same old password.
            let time = Duration::from_millis(self.settings.timeout_ms.into());
            let locked = timeout(time, shared.lock()).await;
            let mut history = locked
                .map_err(|_| Fault::new("earlier logins of this user still wait for the source"))?;

            let hash = hasher.hash_one((name, password)) as u32;
            let earlier = history
                .refused
                .iter()
                .find(|refused| refused.password == hash)
                .copied();
            // Refuse a held password unless the user's entry has changed, and hold one that only another member has sent.
            if let Some(earlier) = earlier {
                if earlier.is_held(is_repeat) && earlier.entry == self.entry_hash(name).await?.0 {
                    return Ok(Checked::Wrong);
                }
            } else if is_repeat {
                let (entry, _) = self.entry_hash(name).await?;
                history.remember(hash, entry, None);
                return Ok(Checked::Wrong);
            }
            if let Some(wait) = history.wait(limit) {
                return Err(Unchecked::Wait(wait));
            }
            let checked = self.check(name, password, &steps).await?;
            if checked == Checked::Wrong {
                history.sent_at.extend((limit > 0).then(Instant::now));
                let (entry, person) = self.entry_hash(name).await.unwrap_or_default();
                let hold_index =
                    next_hold_index(earlier.and_then(|refused| refused.hold_index), &person);
                history.remember(hash, entry, Some(hold_index));
            } else {
                history.sent_at.clear();
                history.refused.retain(|refused| refused.password != hash);
            }
            Ok(checked)
        })
    }

    /// Looks a user up, which cannot cause a lockout, and also returns a hash of their entry. The hash changes when the user is
    /// created, enabled, unlocked or given a new password.
    async fn entry_hash(&self, name: &str) -> Result<(u64, Person), Fault> {
        let steps = Steps::default();
        let Found::Exists(person) = self.look_up(name, &steps).await? else {
            return Ok((0, Person::default()));
        };
        let hash = self
            .wrong_passwords
            .hasher
            .hash_one((&person.id, &person.password_version));
        Ok((hash, person))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holds_stay_short_if_a_password_can_become_right_unnoticed() {
        for (version, may_be_locked, minutes) in
            [("1", false, 1_440), (" ", false, 60), ("1", true, 10)]
        {
            let person = Person {
                password_version: version.to_owned(),
                may_be_locked,
                ..Person::default()
            };
            let hold_index = (0..9).fold(0, |last, _| next_hold_index(Some(last), &person));
            assert_eq!(HOLD_MINUTES[hold_index], minutes);
        }
    }
}

//! The last stage of a rotation: encrypts the stored data with the new join secret, and counts the logins that need the old one.
//!
//! Login tokens and web sessions are held by clients, so they cannot be encrypted again. They are recognised by their expiry.

use std::sync::Arc;
use std::time::Duration;

use eider_admin::accounts::date;
use eider_admin::grant::later;
use eider_admin::member_record::{JoinSecrets, OldLogins};
use eider_base::clock;
use eider_net::stream::StreamParts;
use eider_sources::oidc::Grants;
use eider_storage::{Members, Timestamp};
use eider_tls::{Seal, acme};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::member::{Member, local_ca, saved_pins};

/// The database entry with the last [`Finished`] rotation.
const KEY: &str = "join_secret_rotation";
/// The pause between two passes over the data, in which writes that began with the old secret arrive.
const PASS_INTERVAL: Duration = Duration::from_secs(1);
/// Counting tokens reads all clients, so the next count waits this many times as long as the last one took.
const COUNT_PAUSE_FACTOR: u32 = 100;
const COUNT_PAUSE_MAX: Duration = Duration::from_secs(600);

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Database(#[from] eider_storage::Error),
    #[error(transparent)]
    Records(#[from] acme::Error),
}

/// States that all data in the database is encrypted with a secret. Times are in microseconds.
#[derive(Serialize, Deserialize)]
struct Finished {
    /// The secret's digest.
    secret: String,
    /// No web session of an older secret lasts longer.
    sessions_end: i64,
    /// No login token of an older secret expires later.
    tokens_end: i64,
}

impl Finished {
    fn decode(json: Vec<u8>) -> Option<Finished> {
        serde_json::from_slice(&json).ok()
    }
}

/// The name of the secret to which the database's last rotation has led.
pub(super) async fn last_finished(
    members: &Members,
) -> Result<Option<String>, eider_storage::Error> {
    let finished = members.meta_get(KEY).await?.and_then(Finished::decode);
    Ok(finished.map(|finished| finished.secret))
}

pub(super) struct Resealer {
    member: Arc<Member>,
    grants: Grants,
    /// The list of secrets for which this process has done the work. Each process repeats it, because a restore of the database or
    /// of the cluster's state can bring back older data.
    done_for: Vec<String>,
    count_at: Instant,
}

impl Resealer {
    pub fn new(member: &Arc<Member>, streams: &StreamParts) -> Resealer {
        Resealer {
            member: member.clone(),
            grants: streams.keys.grants(&member.storage),
            done_for: Vec::new(),
            count_at: Instant::now(),
        }
    }

    /// Notes that no rotation is in progress.
    pub fn forget(&mut self) {
        self.done_for.clear();
        self.count_at = Instant::now();
    }

    /// Does what is due for a member with this report.
    pub async fn advance(&mut self, own: &JoinSecrets) -> Result<(), Error> {
        let [new, _old] = &own.listed[..] else {
            return Ok(());
        };
        // The member that orders certificates does it, because it is the only one that writes their records.
        if self.done_for != own.listed
            && self.all_use(new)
            && self.member.acme_records.try_lock().await
        {
            self.reseal(own, new).await?;
        }
        if own.authority.as_ref() == Some(new) && self.count_at <= Instant::now() {
            let began = Instant::now();
            let logins = self.old_logins(new).await;
            self.count_at =
                Instant::now() + COUNT_PAUSE_MAX.min(began.elapsed() * COUNT_PAUSE_FACTOR);
            let mut state = self.member.rotation.state.lock();
            if state.report.listed == own.listed {
                state.report.old_logins = logins?;
            }
        }
        Ok(())
    }

    fn all_use(&self, secret: &str) -> bool {
        let rotation = &self.member.rotation;
        let Ok(mut all) = rotation.others() else {
            return false;
        };
        all.push(Some(rotation.report()));
        all.iter()
            .all(|one| one.as_ref().is_some_and(|one| one.in_use == secret))
    }

    async fn reseal(&mut self, own: &JoinSecrets, new: &str) -> Result<(), Error> {
        let (storage, rotation) = (&self.member.storage, &self.member.rotation);
        let hours = self.member.setup.reloader.current().admin.session_hours;
        let finished = Finished {
            secret: new.to_owned(),
            sessions_end: later(clock::timestamp(), hours * 3_600).0,
            tokens_end: storage.client_tokens_end().await?.map_or(0, |end| end.0),
        };
        self.pass().await?;
        loop {
            sleep(PASS_INTERVAL).await;
            if !self.pass().await? {
                break;
            }
        }
        if !self.all_use(new) {
            return Ok(());
        }

        if self.finished(new).await?.is_none() {
            let json = serde_json::to_vec(&finished).expect("a text and numbers");
            storage.meta_set(KEY, &json).await?;
        }
        let state = rotation.state.lock();
        if state.report.listed == own.listed
            && let Ok(secrets) = state.cluster.parsed_secrets()
        {
            // The port encrypts the CA with the first secret in the background, and retries until it has.
            rotation.port.set_secrets(secrets);
            self.done_for.clone_from(&own.listed);
        }
        Ok(())
    }

    /// Encrypts everything again that the old secret has encrypted. Returns whether there was anything.
    async fn pass(&self) -> Result<bool, Error> {
        let (storage, secrets) = (&self.member.storage, &self.member.setup.secrets);
        let mut has_found = self.grants.reseal().await?;
        let seal = Seal::of(secrets, acme::PURPOSE);
        has_found |= self.member.acme_records.reseal(&seal).await?;
        for (key, purpose) in [
            (local_ca::KEY, local_ca::PURPOSE),
            (saved_pins::KEY, saved_pins::PURPOSE),
        ] {
            let stored = storage.meta_get(key).await?.unwrap_or_default();
            if let Some(sealed) = Seal::of(secrets, purpose).reseal(&stored) {
                storage.meta_swap(key, &stored, &sealed).await?;
                has_found = true;
            }
        }
        Ok(has_found)
    }

    async fn finished(&self, secret: &str) -> Result<Option<Finished>, Error> {
        let stored = self.member.storage.meta_get(KEY).await?;
        let finished = stored.and_then(Finished::decode);
        Ok(finished.filter(|finished| finished.secret == secret))
    }

    /// `None` if stored data still needs the old secret.
    async fn old_logins(&self, new: &str) -> Result<Option<OldLogins>, Error> {
        let Some(finished) = self.finished(new).await? else {
            return Ok(None);
        };
        let (now, tokens_end) = (clock::timestamp(), Timestamp(finished.tokens_end));
        let devices = self
            .member
            .storage
            .client_tokens_count(now, tokens_end)
            .await?;
        let mut end = Timestamp(finished.sessions_end);
        if devices > 0 {
            end = end.max(tokens_end);
        }
        let until = (now < end).then(|| date(end));
        Ok(Some(OldLogins { devices, until }))
    }
}

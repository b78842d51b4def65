//! Counts the bytes of transfers against the monthly quotas, and maintains their usage records. A transfer reserves bytes from
//! its quotas in the database before it relays them, and returns the unused rest when it ends.

use std::sync::Arc;
use std::time::Duration;

use eider_base::{clock, random};
use eider_config::{Config, ConfigWatch};
use eider_core::automatic;
use eider_core::automatic::{Pace, PaceWatch, RECORD_DAYS};
use eider_core::hooks;
use eider_core::peers::Takeovers;
use eider_core::peers::payload::{Activation, Bytestream};
use eider_storage::{
    Allowance, Cause, Error, Reservation, Storage, Timestamp, Transfer, TransferQuota,
    TransferQuotas,
};
use time::OffsetDateTime;
use tokio::time::{Instant, sleep, timeout};

use super::FileProxy;

/// How often the record of a running transfer is stored.
pub(super) const UPDATE_INTERVAL: Duration = Duration::from_secs(60);
const MIN_RESERVATION_BYTES: u64 = 16 << 20;
/// Each reservation stores the record, so this is also the most that a crash can leave out of it.
const MAX_RESERVATION_BYTES: u64 = 64 << 20;
/// How long a transfer waits for a database that fails.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// A running transfer whose record is not updated for this long has died with its server, even if nobody has fenced that one.
const STALE_SECONDS: u64 = 600;
/// The time between two rounds of maintenance if the proxy is off, and only old records can be left.
const DISABLED_INTERVAL: Duration = Duration::from_secs(24 * 3_600);
const ROWS_PER_STEP: u32 = 500;

/// How a transfer ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Both parties closed their connections.
    Closed,
    /// A connection failed or was reset.
    Broken,
    /// Nothing was relayed for `file_proxy.idle_seconds`.
    Idle,
    /// A quota is used up.
    Quota,
    /// The server stopped or crashed, its database failed, the host no longer has the proxy, or the account is disabled or gone.
    Interrupted,
}

impl Outcome {
    fn as_str(self) -> &'static str {
        match self {
            Outcome::Closed => "closed",
            Outcome::Broken => "broken",
            Outcome::Idle => "idle",
            Outcome::Quota => "quota",
            Outcome::Interrupted => "interrupted",
        }
    }
}

/// The calendar month in UTC, for example 202603.
pub fn month(at: Timestamp) -> i64 {
    let at = OffsetDateTime::from(at.to_system());
    i64::from(at.year()) * 100 + i64::from(u8::from(at.month()))
}

/// The option that sets a quota.
fn option(quota: TransferQuota) -> &'static str {
    match quota {
        TransferQuota::AccountTransfers => "file_proxy.monthly_transfers_per_account",
        TransferQuota::AccountBytes => "file_proxy.monthly_bytes_per_account",
        TransferQuota::HostBytes => "file_proxy_monthly_bytes",
        TransferQuota::ServerBytes => "file_proxy.monthly_bytes",
    }
}

fn quotas(config: &Config, host: &str) -> TransferQuotas {
    let host = config.host(host);
    TransferQuotas {
        account_transfers: config.file_proxy.monthly_transfers_per_account.into(),
        account_bytes: config.file_proxy.monthly_bytes_per_account,
        host_bytes: host.map_or(0, |host| host.file_proxy_monthly_bytes),
        server_bytes: config.file_proxy.monthly_bytes,
    }
}

/// The usage of one running transfer.
pub(super) struct Meter {
    proxy: Arc<FileProxy>,
    record: Transfer,
    /// The total that the transfer may relay before it has to reserve more.
    reserved: u64,
    is_by_peer: bool,
}

impl Meter {
    /// Creates the record, with a first reservation.
    pub async fn start(proxy: &Arc<FileProxy>, stream: &Bytestream) -> Result<Meter, Activation> {
        let now = clock::timestamp();
        let mut meter = Meter {
            proxy: proxy.clone(),
            record: Transfer {
                id: proxy
                    .storage
                    .transfer_id(u128::from_be_bytes(random::bytes())),
                host: stream.host.clone(),
                account: stream.account.clone(),
                peer: stream.peer.clone(),
                month: month(now),
                started_at: now,
                updated_at: now,
                bytes: 0,
                outcome: None,
            },
            reserved: 0,
            is_by_peer: stream.is_by_peer,
        };
        match meter.reserve(MIN_RESERVATION_BYTES).await {
            Ok(Allowance::UpTo(_)) => Ok(meter),
            Ok(Allowance::Exhausted(quota)) => Err(proxy.refuse_by_limit(option(quota))),
            Ok(Allowance::Ended) | Err(_) => Err(Activation::Failed),
        }
    }

    pub fn bytes(&self) -> u64 {
        self.record.bytes
    }

    /// Counts bytes that [`Meter::allowed`] has allowed.
    pub fn count(&mut self, bytes: usize) {
        self.record.bytes += bytes as u64;
        self.proxy.metrics.file_proxy_bytes.inc_by(bytes as u64);
    }

    /// How many of the `wanted` bytes may be relayed now: at least one. The error says why the transfer must end.
    pub async fn allowed(&mut self, wanted: usize) -> Result<usize, Outcome> {
        let mut failing_since = None;
        while self.reserved <= self.record.bytes {
            // Reservations grow with the transfer, so that a large one needs fewer queries.
            let bytes = self.bytes().saturating_mul(4);
            let bytes = bytes.clamp(MIN_RESERVATION_BYTES, MAX_RESERVATION_BYTES);
            match self.reserve(bytes).await {
                Ok(Allowance::UpTo(_)) => {}
                Ok(Allowance::Exhausted(quota)) => {
                    self.proxy.metrics.refused(option(quota));
                    return Err(Outcome::Quota);
                }
                Err(_) if may_retry(&mut failing_since) => sleep(RETRY_PAUSE).await,
                Ok(Allowance::Ended) | Err(_) => return Err(Outcome::Interrupted),
            }
        }
        Ok((self.reserved - self.record.bytes).min(wanted as u64) as usize)
    }

    /// Stores the record. If the database fails, the transfer can go on with what it has reserved.
    pub async fn update(&mut self) -> Result<(), Outcome> {
        match self.reserve(0).await {
            Ok(Allowance::Ended) => Err(Outcome::Interrupted),
            _ => Ok(()),
        }
    }

    /// Stores the record, and reserves `bytes` beyond those already relayed. With 0, the reservation stays as it is. `Ended`
    /// means that the host no longer has the proxy, that the account is disabled or gone, or that the record was ended or deleted
    /// meanwhile.
    async fn reserve(&mut self, bytes: u64) -> Result<Allowance, Error> {
        let config = self.proxy.config.borrow().clone();
        let host = config.host(&self.record.host);
        if host.is_none_or(|host| config.file_proxy_domain(host).is_none()) {
            return Ok(Allowance::Ended);
        }
        let is_first = self.reserved == 0;
        if !is_first && !self.is_account_enabled().await? {
            return Ok(Allowance::Ended);
        }
        let reservation = Reservation {
            is_first,
            bytes,
            spares_credit: self.is_by_peer,
            quotas: quotas(&config, &self.record.host),
        };
        self.record.updated_at = clock::timestamp();
        let storage = &self.proxy.storage;
        let allowance = storage.transfer_store(&self.record, reservation, &[]).await;
        match &allowance {
            Ok(Allowance::UpTo(total)) => self.reserved = *total,
            Ok(_) => {}
            Err(error) => tracing::debug!("cannot store the record of a transfer: {error}"),
        }
        allowance
    }

    async fn is_account_enabled(&self) -> Result<bool, Error> {
        let (localpart, host) = self.record.account.split_once('@').unwrap_or_default();
        let login = self.proxy.storage.account_login(host, localpart).await?;
        Ok(login.is_some_and(|login| !login.disabled))
    }

    /// Stores the final record. If that fails, [`maintain`] completes the last one that was stored.
    pub async fn end(mut self, outcome: Outcome) {
        self.proxy.metrics.file_proxy_transfers.inc();
        self.record.updated_at = clock::timestamp();
        let config = self.proxy.config.borrow().clone();
        let mut failing_since = None;
        while let Err(error) = end(&*self.proxy.storage, &config, &mut self.record, outcome).await {
            if !may_retry(&mut failing_since) {
                let (id, bytes) = (&self.record.id, self.record.bytes);
                tracing::warn!(%id, bytes, "cannot store the final record of a transfer: {error}");
                return;
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

fn may_retry(failing_since: &mut Option<Instant>) -> bool {
    failing_since.get_or_insert_with(Instant::now).elapsed() < RETRY_TIMEOUT
}

/// Stores the outcome with its webhook events, and returns the unused bytes to the quotas.
async fn end(
    storage: &dyn Storage,
    config: &Config,
    record: &mut Transfer,
    outcome: Outcome,
) -> Result<(), Error> {
    record.outcome = Some(outcome.as_str().to_owned());
    let events = hooks::transfer_events(storage, config, record).await?;
    let nothing_more = Reservation {
        quotas: quotas(config, &record.host),
        ..Reservation::default()
    };
    let stored = storage.transfer_store(record, nothing_more, &events);
    stored.await.map(drop)
}

/// Ends the records of transfers that died with their server, and deletes old records. Runs until it is dropped.
///
/// `started` is when this process began to serve. On a single server, no transfer from before can still be running.
pub async fn maintain(
    storage: Arc<dyn Storage>,
    watch: ConfigWatch,
    pace: PaceWatch,
    started: Timestamp,
    mut takeovers: Takeovers,
) {
    loop {
        let config = watch.borrow().clone();
        let stale = clock::timestamp().minus_seconds(STALE_SECONDS);
        let stale = if config.cluster.is_on() {
            stale
        } else {
            stale.max(started)
        };
        let allowed = pace.borrow().clone();
        if let Err(error) = clean_up(&*storage, &config, &allowed, stale).await {
            // The health check reports a database outage.
            tracing::debug!("cannot clean up the records of transfers: {error}");
        }
        let pause = if config.file_proxy.enabled {
            UPDATE_INTERVAL
        } else {
            DISABLED_INTERVAL
        };
        let _ = timeout(pause, takeovers.completed()).await;
    }
}

/// Ends the transfers of fenced members, and those whose records were last updated before `stale`. Then deletes old records and
/// quota counters.
async fn clean_up(
    storage: &dyn Storage,
    config: &Config,
    pace: &Pace,
    stale: Timestamp,
) -> Result<(), Error> {
    loop {
        let records = storage.transfer_stale(stale, ROWS_PER_STEP).await?;
        let is_last_step = records.len() < ROWS_PER_STEP as usize;
        for mut record in records {
            end(storage, config, &mut record, Outcome::Interrupted).await?;
        }
        if is_last_step {
            break;
        }
    }

    let (Some(now), Some(before)) = (pace.now, pace.cutoff(RECORD_DAYS)) else {
        return Ok(());
    };
    // A transfer is charged to the month in which it started, so the counters of the previous month stay too.
    let oldest_month = month(now.minus_seconds(31 * 86_400));
    let (cause, mut rows) = (Cause::Rule(RECORD_DAYS), 0);
    loop {
        match storage
            .transfer_sweep(before, oldest_month, ROWS_PER_STEP, cause)
            .await?
        {
            0 => break,
            deleted => rows += deleted,
        }
        sleep(RETRY_PAUSE).await;
    }
    if rows > 0 {
        let details = serde_json::json!({ "cause": RECORD_DAYS, "records": rows });
        automatic::record(storage, None, "transfers-expired", details).await;
    }
    Ok(())
}

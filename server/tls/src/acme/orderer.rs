//! Orders, renews and stores the certificates of all hosts, by performing the steps that `orders` decides on.
//!
//! Each step starts from the stored record, so it does not matter which process performed the previous step. Hosts do not wait for
//! each other. The calls of `fault::reached` mark the points at which tests can make the process crash.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use eider_aws::route53::Change;
use eider_base::fault::Point;
use eider_base::{clock, fault};
use eider_config::{Acme, Config, ConfigWatch, Proof};
use futures_util::future::BoxFuture;
use instant_acme::{Account, CertificateIdentifier, Identifier, NewOrder};
use tokio::task::{AbortHandle, JoinSet};

use super::account::Identity;
use super::client::{Http, Refusal};
use super::orders::{Answer, Order, OrderAction, Pause, Record, Step};
use super::protocol::{random, seconds};
use super::records::{self, Vault};
use super::renewal_time::Window;
use super::{dns, host_key, names_of, protocol, reachable};

const FIRST_POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The retry delay after a failed read or write of a record.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The maximum sleep, because the wall clock can be changed meanwhile.
const MAX_SLEEP: Duration = Duration::from_secs(60 * 60);
/// The minimum and maximum interval between requests for renewal information (RFC 9773 §4.3).
const RENEWAL_INFO_MIN_SECONDS: u64 = 60;
const RENEWAL_INFO_MAX_SECONDS: u64 = 86_400;
/// The interval if the CA provides no renewal information.
const RENEWAL_INFO_DEFAULT_SECONDS: u64 = 6 * 60 * 60;

/// Runs one ordering task for each configured host, until this future is dropped.
pub fn run(vault: Vault, mut config: ConfigWatch) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut hosts: HashMap<String, AbortHandle> = HashMap::new();
        let mut tasks = JoinSet::new();
        loop {
            let current = config.borrow_and_update().clone();
            let is_wanted = |name: &str| current.acme.agree_terms && current.host(name).is_some();
            hosts.retain(|name, task| {
                let keep = is_wanted(name) && !task.is_finished();
                if !keep {
                    task.abort();
                }
                keep
            });
            for host in current.hosts.iter().filter(|host| is_wanted(&host.name)) {
                hosts.entry(host.name.clone()).or_insert_with(|| {
                    let host = HostOrderer::new(host.name.clone(), vault.clone(), config.clone());
                    tasks.spawn(host.run())
                });
            }
            if config.changed().await.is_err() {
                return;
            }
            // A task only ends by itself if it has panicked. It is restarted after the next change of the configuration.
            while tasks.try_join_next().is_some() {}
        }
    })
}

enum StepError {
    Records(records::Error),
    Refused(Refusal),
}

impl From<records::Error> for StepError {
    fn from(error: records::Error) -> Self {
        StepError::Records(error)
    }
}

impl From<Refusal> for StepError {
    fn from(refusal: Refusal) -> Self {
        StepError::Refused(refusal)
    }
}

/// A client and an account for a CA, with the configuration that they were created from.
struct Session {
    config: Acme,
    http: Http,
    account: Account,
}

/// The task that orders and renews one host's certificates.
struct HostOrderer {
    name: String,
    vault: Vault,
    config: ConfigWatch,
    session: Option<Session>,
    /// The tokens of the challenges that this process has reported as ready.
    ready_tokens: HashSet<String>,
    /// The time until the order is polled again.
    poll_interval: Duration,
}

/// A host's record, with the version at which it was read.
struct HostRecord {
    record: Record,
    version: u64,
}

impl HostOrderer {
    fn new(name: String, vault: Vault, config: ConfigWatch) -> Self {
        HostOrderer {
            name,
            vault,
            config,
            session: None,
            ready_tokens: HashSet::new(),
            poll_interval: FIRST_POLL_INTERVAL,
        }
    }

    async fn run(mut self) {
        let (mut changes, mut config) = (self.vault.changes(), self.config.clone());
        loop {
            changes.mark_unchanged();
            let current = config.borrow_and_update().clone();
            let wait = match self.run_once(&current).await {
                Ok(wait) => wait,
                Err(records::Error::Changed) => Duration::ZERO,
                Err(records::Error::Unavailable(what)) => {
                    tracing::warn!(host = self.name, "certificate orders are paused: {what}");
                    RETRY_DELAY
                }
            };
            if wait.is_zero() {
                continue;
            }
            tokio::select! {
                () = tokio::time::sleep(wait.min(MAX_SLEEP)) => {}
                _ = changes.changed() => {}
                _ = config.changed() => {}
            }
        }
    }

    async fn save(&self, stored: &mut HostRecord) -> Result<(), records::Error> {
        let key = host_key(&self.name);
        stored.version = self
            .vault
            .write(&key, &stored.record, stored.version)
            .await?;
        Ok(())
    }

    /// Performs one step, and returns the time to wait before the next.
    async fn run_once(&mut self, config: &Config) -> Result<Duration, records::Error> {
        let now = seconds(clock::now());
        let (record, version) = self.vault.read::<Record>(&host_key(&self.name)).await?;
        let mut stored = HostRecord { record, version };
        let profile = config.acme.profile.as_deref().unwrap_or_default();
        let issuer = format!("{} {profile}", config.acme.directory_url);
        let is_other_issuer = stored.record.follow_issuer(&issuer);
        if stored.record.clamp_future_times(now) || is_other_issuer {
            self.save(&mut stored).await?;
        }
        let wanted = names_of(config, &self.name);
        let step = stored.record.next(&wanted, now);
        if let Step::Sleep(until) = step {
            return Ok(Duration::from_secs(until.saturating_sub(now).max(1)));
        }
        match self.step(step, &mut stored, config, now).await {
            Ok(wait) => Ok(wait),
            Err(StepError::Records(error)) => Err(error),
            Err(StepError::Refused(refusal)) => {
                self.record_refusal(refusal, &mut stored).await?;
                Ok(Duration::ZERO)
            }
        }
    }

    async fn step(
        &mut self,
        step: Step,
        stored: &mut HostRecord,
        config: &Config,
        now: u64,
    ) -> Result<Duration, StepError> {
        match step {
            Step::Sleep(_) => {}
            Step::Abandon => {
                stored.record.order = None;
                self.save(stored).await?;
            }
            Step::Begin(names) => {
                tracing::info!(
                    host = self.name,
                    "ordering a certificate for {}",
                    names.join(", ")
                );
                stored.record.order = Some(Order {
                    names,
                    key: protocol::new_key(),
                    began: now,
                    replaces: !stored.record.certificates.is_empty(),
                    url: None,
                    answers: Vec::new(),
                });
                self.save(stored).await?;
                fault::reached(Point::OrderKept);
            }
            Step::Submit => {
                // A CA that cannot be reached gets no order, so that attempt does not count.
                self.session(&config.acme).await?;
                // Count the order against the daily limit first, so that a crash cannot leave it uncounted.
                stored.record.count(now);
                self.save(stored).await?;
                self.submit_order(stored, &config.acme, now).await?;
            }
            Step::Poll => return self.poll_order(stored, config, now).await,
            Step::FetchRenewalInfo => self.fetch_renewal_info(stored, &config.acme, now).await?,
        }
        Ok(Duration::ZERO)
    }

    /// Submits the order to the CA.
    async fn submit_order(
        &mut self,
        stored: &mut HostRecord,
        acme: &Acme,
        now: u64,
    ) -> Result<(), StepError> {
        let session = self.session(acme).await?;
        let Some(order) = &mut stored.record.order else {
            return Ok(());
        };
        let names: Vec<_> = order.names.iter().cloned().map(Identifier::Dns).collect();
        let newest = stored.record.certificates.first();
        let leaf = newest.filter(|_| order.replaces).and_then(protocol::leaf);
        let replaced = leaf.as_ref();
        let replaced = replaced.and_then(|leaf| CertificateIdentifier::try_from(leaf).ok());
        let mut new_order = NewOrder::new(&names);
        if let Some(replaced) = &replaced {
            new_order = new_order.replaces(replaced.clone());
        }
        if let Some(profile) = &acme.profile {
            new_order = new_order.profile(profile);
        }
        match session.account.new_order(&new_order).await {
            Ok(created) => {
                fault::reached(Point::OrderMade);
                order.url = Some(created.url().to_owned());
            }
            Err(error) => {
                let is_unsupported = matches!(error, instant_acme::Error::Unsupported(_));
                let refusal = session.http.refusal(error);
                let is_suspect = refusal.retry_after.is_none()
                    && stored
                        .record
                        .suspects_replaces(refusal.kind.as_deref(), now);
                let falls_back = replaced.is_some() && (is_unsupported || is_suspect);
                // If the order also fails without the old certificate, that was not the cause, and it is named again.
                if let Some(order) = &mut stored.record.order {
                    order.replaces = !falls_back;
                }
                if !falls_back {
                    return Err(refusal.into());
                }
                // The next step submits the order again without naming the old certificate. That certificate may already be
                // replaced or be from another CA, or this CA may not support replacement.
                tracing::debug!(
                    host = self.name,
                    "orders without naming the old certificate: {refusal}"
                );
            }
        }
        self.save(stored).await?;
        fault::reached(Point::OrderNoted);
        Ok(())
    }

    /// Polls the order, and performs its next step.
    async fn poll_order(
        &mut self,
        stored: &mut HostRecord,
        config: &Config,
        now: u64,
    ) -> Result<Duration, StepError> {
        let acme = &config.acme;
        let proof = acme.challenge();
        let session = self.session(acme).await?;
        let (http, account) = (session.http.clone(), session.account.clone());
        let Some(order) = &mut stored.record.order else {
            return Ok(Duration::ZERO);
        };
        let url = order.url.clone().unwrap_or_default();
        let ca_order = account.order(url).await;
        let mut ca_order = ca_order.map_err(|error| http.refusal(error))?;
        let ca_state = protocol::ca_state(&mut ca_order, proof, &self.ready_tokens).await;
        let ca_state = ca_state.map_err(|error| http.refusal(error))?;
        let next = order.next(&ca_state, now);
        if next != OrderAction::Wait {
            self.poll_interval = FIRST_POLL_INTERVAL;
        }
        match next {
            OrderAction::Wait => {
                // A challenge that is still pending after so long is reported again, in case the CA has lost the report.
                if self.poll_interval == MAX_POLL_INTERVAL {
                    self.ready_tokens.clear();
                }
                let wait = http.take_retry_after().unwrap_or(self.poll_interval);
                self.poll_interval = (self.poll_interval * 2).min(MAX_POLL_INTERVAL);
                return Ok(wait.max(FIRST_POLL_INTERVAL));
            }
            OrderAction::Answer(answers) => {
                order.answers = answers;
                self.save(stored).await?;
                fault::reached(Point::AnswersKept);
            }
            OrderAction::ReportReady => {
                reachable::wait(config, &order.answers).await;
                self.report_ready(&mut ca_order, &order.answers, acme, &http)
                    .await?;
                fault::reached(Point::ChallengesTold);
            }
            OrderAction::Finalise => {
                let request = protocol::request(order)?;
                let done = ca_order.finalize_csr(&request).await;
                done.map_err(|error| http.refusal(error))?;
                fault::reached(Point::Finalised);
            }
            OrderAction::Fetch => {
                let chain = ca_order.certificate().await;
                let chain = chain.map_err(|error| http.refusal(error))?;
                fault::reached(Point::Fetched);
                let (chain, answers) = (chain.unwrap_or_default(), order.answers.clone());
                let issued = protocol::issued(chain, order.key.clone(), now)?;
                let names = issued.names.join(", ");
                tracing::info!(host = self.name, "obtained a new certificate for {names}");
                stored.record.issue(issued, now);
                self.save(stored).await?;
                fault::reached(Point::CertificateKept);
                self.clean_up(acme, &answers).await;
            }
            OrderAction::GiveUp(names, what) => {
                let answers = order.answers.clone();
                self.give_up(names, what, stored, now).await?;
                self.clean_up(acme, &answers).await;
            }
        }
        Ok(Duration::ZERO)
    }

    /// Sets any DNS records, and asks the CA to validate the challenges.
    async fn report_ready(
        &mut self,
        ca_order: &mut instant_acme::Order,
        answers: &[Answer],
        acme: &Acme,
        http: &Http,
    ) -> Result<(), Refusal> {
        let proof = acme.challenge();
        if proof == Proof::Dns01
            && let Err(refusal) = dns::change(acme, Change::Set, answers).await
        {
            self.clean_up(acme, answers).await;
            return Err(refusal);
        }
        if let Err(error) = protocol::report_ready(ca_order, proof).await {
            // The next poll reports permanent errors, for all challenges together.
            let refusal = http.refusal(error);
            if refusal.retry_after.is_some() || is_temporary(refusal.kind.as_deref()) {
                return Err(refusal);
            }
        }
        self.ready_tokens = answers.iter().map(|answer| answer.token.clone()).collect();
        Ok(())
    }

    /// Removes the DNS records. Leftovers are harmless.
    async fn clean_up(&self, acme: &Acme, answers: &[Answer]) {
        if acme.challenge() == Proof::Dns01
            && let Err(error) = dns::change(acme, Change::Remove, answers).await
        {
            tracing::warn!(host = self.name, "cannot remove the DNS record: {error}");
        }
    }

    /// Logs why the order failed, drops the order, and stores the backoff. `names` are the failed names, each with its error.
    async fn give_up(
        &mut self,
        names: Vec<(String, String)>,
        what: String,
        stored: &mut HostRecord,
        now: u64,
    ) -> Result<(), records::Error> {
        for (name, what) in &names {
            tracing::warn!(
                host = self.name,
                "validation of {name} failed; it is left out of the certificate and retried later: {what}"
            );
        }
        if names.is_empty() {
            tracing::warn!(
                host = self.name,
                "the certificate order failed and is retried later: {what}"
            );
        }
        stored.record.give_up(names, what, now);
        self.save(stored).await
    }

    /// Records a backoff after a failure: for individual names, an unreachable CA, or a rate limit.
    async fn record_refusal(
        &mut self,
        refusal: Refusal,
        stored: &mut HostRecord,
    ) -> Result<(), records::Error> {
        let now = seconds(clock::now());
        // Drop the session, so that the next attempt opens the account again.
        let session = self.session.take();
        let order = stored.record.order.as_ref();
        let ordered = order.map_or(&[][..], |order| &order.names);
        let names = refusal.rejected_names(ordered);
        let Refusal {
            what,
            kind,
            retry_after,
            ..
        } = refusal;
        if !names.is_empty() && retry_after.is_none() {
            return self.give_up(names, what, stored, now).await;
        }
        let record = &mut stored.record;
        match kind.as_deref() {
            // Without a problem document or a `Retry-After`, the CA counts as unreachable. The order is kept.
            None if retry_after.is_none() => record.back_off_unreachable(what, now),
            kind => {
                // The account or the order may be gone, for example because the CA was reset.
                if kind == Some("accountDoesNotExist")
                    && let Some(session) = session
                {
                    self.forget_account(&session.config).await?;
                }
                if !is_temporary(kind) {
                    record.order = None;
                }
                record.refuse(what, now, retry_after);
            }
        }
        if let Some(refused) = &record.refused {
            let seconds = refused.pause.seconds;
            tracing::warn!(
                host = self.name,
                "no new certificate yet, next attempt in {seconds} s: {}",
                refused.what
            );
        }
        self.save(stored).await
    }

    /// The session with the CA. Creates the account if necessary.
    async fn session(&mut self, acme: &Acme) -> Result<&Session, StepError> {
        if self
            .session
            .as_ref()
            .is_none_or(|session| session.config != *acme)
        {
            self.session = Some(self.open_session(acme).await?);
        }
        Ok(self.session.as_ref().expect("it was just opened"))
    }

    async fn open_session(&self, acme: &Acme) -> Result<Session, StepError> {
        let http = Http::new(acme.ca_file.as_deref())?;
        let key = super::account_key(acme);
        let (mut identity, mut version) = self.vault.read::<Identity>(&key).await?;
        if !identity.has_key() {
            identity = Identity::new();
            version = self.vault.write(&key, &identity, version).await?;
            fault::reached(Point::AccountKept);
        }
        let url = match &identity.url {
            Some(url) => url.clone(),
            None => {
                let url = identity.register(acme, &http).await?;
                fault::reached(Point::AccountMade);
                identity.url = Some(url.clone());
                self.vault.write(&key, &identity, version).await?;
                url
            }
        };
        let account = identity.open(&url, acme, &http).await?;
        let config = acme.clone();
        Ok(Session {
            config,
            http,
            account,
        })
    }

    /// Forgets the account's URL but keeps its key, so that the next session registers the account again.
    async fn forget_account(&self, acme: &Acme) -> Result<(), records::Error> {
        let key = super::account_key(acme);
        let (mut identity, version) = self.vault.read::<Identity>(&key).await?;
        identity.url = None;
        self.vault.write(&key, &identity, version).await?;
        Ok(())
    }

    /// Requests renewal information (RFC 9773). A failure causes no backoff.
    async fn fetch_renewal_info(
        &mut self,
        stored: &mut HostRecord,
        acme: &Acme,
        now: u64,
    ) -> Result<(), StepError> {
        let Some(leaf) = stored.record.certificates.first().and_then(protocol::leaf) else {
            return Ok(());
        };
        let response = match (
            self.session(acme).await,
            CertificateIdentifier::try_from(&leaf),
        ) {
            (Err(StepError::Records(error)), _) => return Err(error.into()),
            (Ok(session), Ok(id)) => session.account.renewal_info(&id).await.ok(),
            _ => None,
        };
        let Some(newest) = stored.record.certificates.first_mut() else {
            return Ok(());
        };
        let mut seconds = RENEWAL_INFO_DEFAULT_SECONDS;
        if let Some((info, interval)) = response {
            let at = |time: time::OffsetDateTime| time.unix_timestamp().max(0).unsigned_abs();
            let window = info.suggested_window;
            let (start, end) = (at(window.start), at(window.end));
            // `renewed_at` is the scheduled renewal time. It stays if it is within the CA's window, and is otherwise drawn at
            // random from the window.
            let renew_at = Window { start, end }.moment(Some(newest.renewed_at), random());
            if renew_at <= now {
                let why = info.explanation_url.unwrap_or_default();
                tracing::info!(
                    host = self.name,
                    why,
                    "the CA asks for the certificate to be renewed now"
                );
            }
            newest.renewed_at = renew_at;
            seconds = interval
                .as_secs()
                .clamp(RENEWAL_INFO_MIN_SECONDS, RENEWAL_INFO_MAX_SECONDS);
        }
        // Schedule the next request for renewal information.
        newest.asked_at = Pause {
            began: now,
            seconds,
        };
        self.save(stored).await?;
        Ok(())
    }
}

/// Whether a request that failed with this ACME error type, or without one, may succeed later.
fn is_temporary(kind: Option<&str>) -> bool {
    matches!(
        kind,
        None | Some("rateLimited" | "serverInternal" | "badNonce")
    )
}

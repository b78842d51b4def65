//! Periodically checks accounts against their host's account source, such as LDAP. It disables those that the source no longer
//! allows, and enables those that it allows again.
//!
//! It runs on the keeper. It stores no state, so a new keeper starts a new round.
//!
//! A misconfigured source reports every user as absent, and must not lock everybody out. A *round* therefore has up to two
//! *passes* through a host's accounts. The first disables no absent account until the source has recognised somebody, and counts
//! the accounts that it spares. If it has spared any, `check_host` decides whether the source works. If so, a second pass
//! disables them.
//!
//! There are two ways to disable an account. `DisabledBySource(true)` also revokes its devices. `Suspend` keeps them, and is used
//! if the source may be mistaken; see `suspension.rs`. "The provider" is a source of the kind OpenID Connect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_config::Config;
use eider_config::sources::{SourceKind, SourceSettings};
use eider_sources::{Fault, Found, HostSource, Source, Steps};
use eider_storage::{
    AccountId, AccountSource, AccountStatus, AccountSummary, DisabledBy, StatusUpdate, Timestamp,
};
use eider_xmpp::jid::BareJid;
use futures_util::future::{BoxFuture, join_all};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::suspension::{Shares, Suspension};
use super::{MISMATCH, SourcedAccounts, activation_updates, binding, suspension};
use crate::account::changes::Change;
use crate::automatic;
use crate::automatic::PaceWatch;

/// The number of accounts that are read at once. A round also fails after this many consecutive errors of the source.
const PAGE_SIZE: u32 = 50;
/// If the source knows no account, and at least this many would be disabled, it is assumed to be misconfigured.
const IMPLAUSIBLE_MISSING_ACCOUNTS: u32 = 5;
/// The longest wait after a round that has failed.
const RETRY_DELAY: Duration = Duration::from_secs(30);

const KNOWS_NOBODY: &str = "the source knows none of the accounts, so none is disabled; check its settings, \
                            or run `eider user rebind` for the host if the source was rebuilt";
const REFUSES_ALL: &str = "the provider refuses the refresh tokens of all users, who are disabled if that lasts for an hour";

/// What a source says about an account.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Allowed,
    Disabled,
    /// Disabled by a date.
    Expired,
    Absent,
    /// Somebody else has the name now.
    Mismatch,
    CannotTell,
    /// The provider was not asked, because the user's access token is still valid.
    Unexpired,
    /// The provider has begun to refuse the user's refresh token.
    Refused,
    /// The provider has refused it for a long time.
    Revoked,
    /// The user has device passwords, but no token with which the provider could be asked. Its key may have been lost.
    Unverifiable,
    /// The account is from before the host used the provider, and its user has not signed in since.
    Unclaimed,
}

/// What a pass through a host's accounts has found so far.
#[derive(Default)]
struct Pass {
    /// Whether the source is known to work, usually because it has recognised a person. Until then, an answer such as "absent"
    /// disables no account, because a broken source would give it too.
    source_works: bool,
    /// The number of accounts that stayed enabled only because the source was not yet known to work.
    deferred_disables: u32,
    /// The number of suspended accounts that kept their devices, or were not recorded as absent, for the same reason.
    deferred_revocations: u32,
    /// The time of the pace, by which suspensions end.
    now: Option<Timestamp>,
    /// The number of accounts that are absent or expired, and were suspended within the last seven days.
    recent_suspensions: u64,
    /// The number of accounts for each kind of change that the round has made.
    changes: BTreeMap<&'static str, u64>,
    /// The accounts that a web service is asked about in this round, even if they are not active.
    unbound: Vec<String>,
}

/// The accounts that a pass has yet to check.
enum RemainingAccounts {
    /// All of the host, after this name.
    After(Option<String>),
    Named(BTreeSet<String>),
}

impl SourcedAccounts {
    /// Checks every host that has a source, until it is dropped. Only the keeper runs this.
    pub fn recheck(self: Arc<Self>, pace: PaceWatch, metrics: &Metrics) -> BoxFuture<'static, ()> {
        let shares = suspension::measure(metrics);
        let retiring = self.clone().retire_passwords();
        let checking = async move {
            let mut config = self.config.clone();
            loop {
                let hosts = checked_hosts(&config.borrow_and_update());
                shares
                    .lock()
                    .retain(|name, _| hosts.iter().any(|(host, _)| host == name));
                let mut tasks = JoinSet::new();
                for (host, _) in &hosts {
                    let this = self.clone();
                    tasks.spawn(this.check_periodically(
                        host.clone(),
                        pace.clone(),
                        shares.clone(),
                    ));
                }
                let changed = config.wait_for(|now| checked_hosts(now) != hosts);
                if changed.await.is_err() {
                    return;
                }
                drop(tasks);
                for (host, _) in &hosts {
                    self.report_if_removed(host).await;
                }
            }
        };
        Box::pin(async move {
            tokio::join!(retiring, checking);
        })
    }

    /// Tells the operator if a host that had a source has none now, because that may be a mistake in the configuration.
    async fn report_if_removed(&self, host: &str) {
        let is_removed = self
            .config
            .borrow()
            .host(host)
            .is_some_and(|now| now.source.kind.is_none());
        if is_removed {
            tracing::warn!(
                host,
                "the host no longer has an account source, so the accounts of that source need new passwords"
            );
            let details = json!({ "cause": "the configuration" });
            automatic::record(
                &*self.changes.storage,
                Some(host),
                "source-removed",
                details,
            )
            .await;
        }
    }

    /// Checks a host's accounts in rounds. One starts every half `recheck_seconds`, which leaves the other half for the round
    /// itself.
    async fn check_periodically(self: Arc<Self>, host: String, pace: PaceWatch, shares: Shares) {
        let mut after = None;
        while let Some(source) = self.sources.of(&host) {
            let seconds = source.settings.recheck_seconds.max(1);
            let (began, interval) = (Instant::now(), Duration::from_secs(seconds.into()) / 2);
            let now = pace.borrow().now;
            let mut pass = Pass {
                now,
                ..Pass::default()
            };
            let result = self.check_host(&source, &mut after, &mut pass).await;
            drop(source);
            self.record_changes(&host, &pass).await;
            if result.is_ok() {
                self.measure_share(&host, pass.recent_suspensions, &shares)
                    .await;
            }
            match result {
                Ok(()) if began.elapsed() > interval => {
                    tracing::warn!(
                        host,
                        "checking all accounts with their source takes more than half of source.recheck_seconds"
                    );
                    sleep(interval.min(RETRY_DELAY)).await;
                }
                Ok(()) => sleep_until(began + interval).await,
                Err(fault) => {
                    tracing::warn!(host, %fault, "cannot check the accounts with their source; will retry");
                    sleep(interval.min(RETRY_DELAY)).await;
                }
            }
        }
    }

    async fn record_changes(&self, host: &str, pass: &Pass) {
        if !pass.changes.is_empty() {
            let details = json!({ "cause": "the account source", "accounts": pass.changes });
            automatic::record(
                &*self.changes.storage,
                Some(host),
                "accounts-rechecked",
                details,
            )
            .await;
        }
    }

    async fn measure_share(&self, host: &str, suspended: u64, shares: &Shares) {
        if suspended == 0 {
            shares.lock().remove(host);
        } else if let Ok(all) = self.changes.storage.account_count(host).await {
            shares.lock().insert(host.to_owned(), (suspended, all));
        }
    }

    /// Checks a host's accounts once. If the first pass left accounts enabled because the source was not yet known to work, a
    /// second pass disables them, unless the source seems to be broken. `after` is where the rounds are among the inactive accounts.
    async fn check_host(
        &self,
        source: &HostSource,
        after: &mut Option<String>,
        pass: &mut Pass,
    ) -> Result<(), Fault> {
        if can_poll_web_service(source) {
            pass.unbound = self.next_unbound_names(source, after).await?;
        }
        self.check_all_accounts(source, pass).await?;
        // A web service has been asked only about the active accounts, so ask it about some others before distrusting it.
        let has_deferred = pass.deferred_disables + pass.deferred_revocations > 0;
        if source.kind == SourceKind::Http && !pass.source_works && has_deferred {
            pass.source_works = self.knows_anybody(source).await?;
        }
        let is_provider = source.oidc().is_some();
        // If the source has recognised nobody, all users of a small host may have left. But a wrong LDAP base or filter looks the
        // same. The source is therefore believed only if few accounts are affected and it passes its test. A provider is not
        // tested.
        let seems_broken = !pass.source_works
            && pass.deferred_disables > 0
            && (pass.deferred_disables >= IMPLAUSIBLE_MISSING_ACCOUNTS
                || !(is_provider || passes_test(source).await?));
        let suspected_fault = seems_broken.then(|| {
            Fault::new(if is_provider {
                REFUSES_ALL
            } else {
                KNOWS_NOBODY
            })
        });
        source.set_suspected_fault(suspected_fault.clone());
        if let Some(suspected_fault) = suspected_fault {
            return Err(suspected_fault);
        }
        if pass.deferred_disables > 0 || (pass.source_works && has_deferred) {
            pass.source_works = true;
            pass.recent_suspensions = 0;
            self.check_all_accounts(source, pass).await?;
        }
        if source.settings.confirms_only_at_login() {
            self.reset_overdue_sessions(source).await?;
        }
        Ok(())
    }

    /// Whether the source knows any of a sample of the host's accounts. The few active ones may all belong to users who have left.
    async fn knows_anybody(&self, source: &HostSource) -> Result<bool, Fault> {
        let sample = self
            .changes
            .storage
            .account_list(&source.host, None, None, PAGE_SIZE)
            .await;
        for account in sample.map_err(Fault::new)? {
            if let Some(Answer::Allowed | Answer::Disabled | Answer::Expired) =
                ask_source(self, source, &account).await.transpose()?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Selects the accounts to check. A web service is asked only about some (see `active.rs`), and JWTs allow no lookup.
    /// `local_accounts` are always included, so that `local_updates` sees them.
    async fn to_check(&self, source: &HostSource, pass: &Pass) -> Result<RemainingAccounts, Fault> {
        let mut names = match source.kind {
            _ if can_poll_web_service(source) => self.active_names(source).await?,
            SourceKind::Http | SourceKind::Jwt => BTreeSet::new(),
            _ => return Ok(RemainingAccounts::After(None)),
        };
        names.extend(pass.unbound.iter().cloned());
        names.extend(source.settings.local_accounts.clone());
        Ok(RemainingAccounts::Named(names))
    }

    async fn next_page(
        &self,
        host: &str,
        remaining: &mut RemainingAccounts,
    ) -> Result<Vec<AccountSummary>, eider_storage::Error> {
        let storage = &self.changes.storage;
        match remaining {
            RemainingAccounts::After(after) => {
                let page = storage
                    .account_list(host, after.as_deref(), None, PAGE_SIZE)
                    .await?;
                *after = page.last().map(|last| last.localpart.clone());
                Ok(page)
            }
            RemainingAccounts::Named(names) => {
                let mut page = Vec::new();
                while page.len() < PAGE_SIZE as usize
                    && let Some(name) = names.pop_first()
                {
                    page.extend(storage.account_show(host, &name).await?);
                }
                Ok(page)
            }
        }
    }

    /// Asks the source about each account once, and applies the answers.
    async fn check_all_accounts(&self, source: &HostSource, pass: &mut Pass) -> Result<(), Fault> {
        // Use only a quarter of the source's concurrent queries, and leave the rest for logins.
        let concurrency = source.settings.concurrent_queries.div_ceil(4) as usize;
        let mut remaining = self.to_check(source, pass).await?;
        let (mut faults, mut has_answer) = (Vec::new(), false);
        loop {
            let page = self.next_page(&source.host, &mut remaining).await;
            let page = page.map_err(Fault::new)?;
            if page.is_empty() {
                // The pass is over. Errors for single accounts fail it only if the source has answered for none.
                return faults.pop().filter(|_| !has_answer).map_or(Ok(()), Err);
            }
            let mut answers = Vec::new();
            for chunk in page.chunks(concurrency) {
                let lookups: Vec<_> = chunk
                    .iter()
                    .map(|account| ask_source(self, source, account))
                    .collect();
                answers.extend(join_all(lookups).await);
            }
            for (account, answer) in page.iter().zip(answers) {
                match answer {
                    None => {
                        self.update(account, local_updates(source, account), pass)
                            .await
                    }
                    Some(Ok(answer)) => {
                        has_answer = true;
                        faults.clear();
                        self.note_absence(source, account, answer, pass).await?;
                        let mut updates =
                            pass.updates(super::stored_kind(source.kind), account, answer);
                        updates.extend(self.end_suspension(account, answer, pass).await);
                        self.update(account, updates, pass).await;
                    }
                    Some(Err(fault)) => faults.push(fault),
                }
            }
            if faults.len() >= PAGE_SIZE as usize {
                return Err(faults.swap_remove(0));
            }
        }
    }

    /// Asks a source other than a provider about an account. If the account is allowed, this also copies the person's details.
    pub(super) async fn look_up(
        &self,
        source: &HostSource,
        account: &BareJid,
        id: AccountId,
        status: &AccountStatus,
    ) -> Result<Answer, Fault> {
        let (person, answer) = match self.find(source, account).await? {
            Found::Exists(person) => (person, Answer::Allowed),
            Found::Disabled(person) if person.is_expired => (person, Answer::Expired),
            Found::Disabled(person) => (person, Answer::Disabled),
            Found::Absent => return Ok(Answer::Absent),
            Found::CannotTell => return Ok(Answer::CannotTell),
        };
        // A source need not show the id of a disabled user.
        if answer != Answer::Allowed && person.id.is_none() {
            if !binding::has_lapsed(status) {
                self.end_absence(id, status).await?;
            }
            return Ok(answer);
        }
        // An account is bound to the id of its person in the source, because a name can be given to somebody else. `claim`
        // compares the ids, and binds an account that has none yet.
        let is_own = self
            .claim(account, id, status, source.kind, &person)
            .await?;
        if is_own && answer == Answer::Allowed {
            self.copy_details(source, account, id, &person).await;
            let followed = self.follow_password(account, id, status, &person).await;
            followed.map_err(Fault::new)?;
        }
        Ok(if is_own { answer } else { Answer::Mismatch })
    }

    /// Records that an account is absent, once the source is known to work.
    async fn note_absence(
        &self,
        source: &HostSource,
        summary: &AccountSummary,
        answer: Answer,
        pass: &mut Pass,
    ) -> Result<(), Fault> {
        if answer != Answer::Absent || !binding::is_new_absence(&summary.status, source.kind) {
            return Ok(());
        }
        if !pass.source_works {
            pass.deferred_revocations += u32::from(summary.disabled);
            return Ok(());
        }
        let account = BareJid::new(Some(&summary.localpart), &summary.host).map_err(Fault::new)?;
        self.begin_absence(&account, summary.id, &summary.status)
            .await
    }

    /// The update that revokes the devices of an account which has been suspended for long enough.
    async fn end_suspension(
        &self,
        account: &AccountSummary,
        answer: Answer,
        pass: &mut Pass,
    ) -> Option<StatusUpdate> {
        let is_doubtful = matches!(answer, Answer::Absent | Answer::Expired);
        if !account.disabled || !(is_doubtful || answer == Answer::Disabled) {
            return None;
        }
        // The next round tries again.
        let found = suspension::of(&*self.changes.storage, account, pass.now)
            .await
            .ok()?;
        match found {
            Suspension::Recent => pass.recent_suspensions += u64::from(is_doubtful),
            Suspension::Overdue if pass.source_works => {
                return Some(StatusUpdate::DisabledBySource(true));
            }
            Suspension::Overdue => pass.deferred_revocations += 1,
            Suspension::Old => {}
        }
        None
    }

    async fn update(&self, account: &AccountSummary, updates: Vec<StatusUpdate>, pass: &mut Pass) {
        for update in updates {
            let Ok(jid) = BareJid::new(Some(&account.localpart), &account.host) else {
                return;
            };
            let kind = match update {
                StatusUpdate::Suspend => "suspended",
                StatusUpdate::DisabledBySource(true) => "revoked",
                StatusUpdate::DisabledBySource(false) => "enabled",
                _ => "reassigned",
            };
            match self.change(&jid, Change::Update(update)).await {
                Ok(()) => *pass.changes.entry(kind).or_default() += 1,
                Err(error) => {
                    tracing::warn!(account = %jid, %error, "cannot apply the source's answer to an account; will retry");
                }
            }
        }
    }
}

/// Whether the source passes the test of `eider check`. An error if it is too busy to be tested.
pub(super) async fn passes_test(source: &HostSource) -> Result<bool, Fault> {
    let probe = |source: Arc<dyn Source>| async move { source.probe(&Steps::default()).await };
    // The test may take three times `timeout_ms`.
    match source.ask(3, probe).await {
        Err(fault) if fault.is_overload() => Err(fault),
        tested => Ok(tested.is_ok()),
    }
}

fn can_poll_web_service(source: &HostSource) -> bool {
    source.kind == SourceKind::Http && source.settings.http.lookup_url.is_some()
}

fn checked_hosts(config: &Config) -> Vec<(String, SourceSettings)> {
    let hosts = config.hosts.iter();
    hosts
        .filter(|host| host.source.kind.is_some() && host.source.recheck_seconds > 0)
        .map(|host| (host.name.clone(), host.source.clone()))
        .collect()
}

fn is_local(source: &HostSource, account: &AccountSummary) -> bool {
    source.settings.local_accounts.contains(&account.localpart)
}

/// Looks an account up. `None` if the source has no say in whether it is enabled.
async fn ask_source(
    accounts: &SourcedAccounts,
    source: &HostSource,
    account: &AccountSummary,
) -> Option<Result<Answer, Fault>> {
    let may_change = matches!(account.status.disabled_by, None | Some(DisabledBy::Source));
    if !may_change || is_local(source, account) {
        return None;
    }
    if let Some(oidc) = source.oidc() {
        return Some(accounts.ask_provider(source, oidc, account).await);
    }
    let jid = BareJid::new(Some(&account.localpart), &account.host).ok()?;
    Some(
        accounts
            .look_up(source, &jid, account.id, &account.status)
            .await,
    )
}

/// Gives an account back to this server if it has been added to `local_accounts`.
fn local_updates(source: &HostSource, account: &AccountSummary) -> Vec<StatusUpdate> {
    if is_local(source, account) {
        activation_updates(&account.status, AccountSource::Local)
    } else {
        Vec::new()
    }
}

impl Pass {
    /// The status changes that follow from the source's answer about an account.
    fn updates(
        &mut self,
        kind: AccountSource,
        account: &AccountSummary,
        answer: Answer,
    ) -> Vec<StatusUpdate> {
        self.source_works |= matches!(answer, Answer::Allowed | Answer::Disabled | Answer::Expired);
        match answer {
            // This assigns the account to this kind of source, and enables it if a source had disabled it.
            Answer::Allowed | Answer::Unexpired => activation_updates(&account.status, kind),
            Answer::CannotTell => Vec::new(),
            _ if account.disabled => Vec::new(),
            Answer::Absent | Answer::Mismatch | Answer::Refused if !self.source_works => {
                self.deferred_disables += 1;
                Vec::new()
            }
            Answer::Mismatch => {
                let account = format!("{}@{}", account.localpart, account.host);
                tracing::warn!(account, "{MISMATCH}");
                vec![StatusUpdate::Suspend]
            }
            Answer::Refused | Answer::Revoked | Answer::Unverifiable => vec![StatusUpdate::Suspend],
            Answer::Absent | Answer::Expired => {
                self.recent_suspensions += 1;
                vec![StatusUpdate::Suspend]
            }
            Answer::Disabled | Answer::Unclaimed => vec![StatusUpdate::DisabledBySource(true)],
        }
    }
}

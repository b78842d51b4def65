//! Writes the audit log. An entry is stored before its operation runs and gets its outcome afterwards, so a crash in between
//! leaves an entry whose outcome is unknown.
//!
//! An operation that changes something runs even if its entry cannot be stored, because draining a member or closing a session
//! must work during a database outage. The entry then goes to the server's log at once, and to the database when it is back. An
//! audited read is refused instead.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use eider_base::{clock, random, retry, tasks};
use eider_config::Config;
use eider_net::access::Windows;
use eider_storage::{AuditEntry, Storage, Timestamp};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::commands::{Commands, Replies};
use crate::operations::{Caller, Identity, Limit, Request, authorize, host_of};
use crate::protocol::{Failure, FailureKind, Reply};

/// How long a change waits for each write of its entry.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// The entries that a member keeps in memory while the database is unavailable.
const BACKLOG_ENTRIES: usize = 10_000;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Longer arguments and details are shortened.
const TEXT_CHARACTERS: usize = 2_000;
/// Replies on their way from an audited operation to its caller.
const REPLIES_WAITING: usize = 16;
/// The most refusals of one caller that a member records per `REFUSALS_WINDOW`. More could push other entries out of the log.
const REFUSALS_MAX: u32 = 500;
const REFUSALS_WINDOW: Duration = Duration::from_hours(24);

/// The number of refusals by the caller's name.
static REFUSALS: LazyLock<Mutex<Windows<String>>> = LazyLock::new(Mutex::default);

/// The length of an entry's own id: 14 hexadecimal digits of the time, and 8 random ones.
const ID_DIGITS: usize = 22;

/// Identifies an API request in its response, the server's log and the audit log.
///
/// It has the form of an entry's id. The ids of the request's entries begin with it and are longer, so they still sort by time,
/// the primary key finds them, and the table needs no column for it.
#[derive(Debug, Clone)]
pub struct RequestId(String);

impl RequestId {
    pub fn generate() -> Self {
        Self(with_random_digits(&AuditEntry::id_prefix(
            clock::timestamp(),
        )))
    }

    /// Returns `None` if the text does not have the form of a request id.
    pub fn parse(text: &str) -> Option<Self> {
        let is_valid = text.len() == ID_DIGITS && text.chars().all(|c| c.is_ascii_hexdigit());
        is_valid.then(|| Self(text.to_ascii_lowercase()))
    }

    /// The API request that has caused an entry, if any.
    pub fn of(entry: &AuditEntry) -> Option<Self> {
        let (request, rest) = entry.id.split_at_checked(ID_DIGITS)?;
        (!rest.is_empty()).then(|| Self(request.to_owned()))
    }

    /// Makes a new entry one of this request.
    pub fn mark(&self, entry: &mut AuditEntry) {
        entry.id = with_random_digits(&self.0);
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn with_random_digits(prefix: &str) -> String {
    format!("{prefix}{:08x}", u32::from_ne_bytes(random::bytes()))
}

/// The entries that could not be stored yet.
#[derive(Default)]
pub struct Backlog(Mutex<VecDeque<AuditEntry>>);

impl Backlog {
    /// Stores a finished entry, now or when the database is back.
    pub async fn record(self: &Arc<Self>, storage: &Arc<dyn Storage>, entry: AuditEntry) {
        if put(&**storage, &entry).await {
            log(&entry, true);
        } else {
            self.retry(storage, entry);
        }
    }

    /// Writes an entry to the server's log, and queues it until the database is back.
    fn retry(self: &Arc<Self>, storage: &Arc<dyn Storage>, entry: AuditEntry) {
        log(&entry, false);
        let mut waiting = self.0.lock();
        if waiting.len() >= BACKLOG_ENTRIES {
            tracing::error!(
                id = entry.id,
                "too many audit entries are waiting for the database; this one is only in this log"
            );
            return;
        }
        waiting.push_back(entry);
        // The task runs for as long as there are entries.
        if waiting.len() == 1 {
            tasks::spawn(self.clone().flush(storage.clone()));
        }
    }

    async fn flush(self: Arc<Self>, storage: Arc<dyn Storage>) {
        let mut next = self.0.lock().front().cloned();
        while let Some(entry) = next {
            // An entry that the database refuses stays only in the server's log.
            while let Err(error) = storage.audit_put(&entry).await
                && retry::should_retry("store an audit entry", &error)
            {
                sleep(RETRY_INTERVAL).await;
            }
            let mut waiting = self.0.lock();
            waiting.pop_front();
            next = waiting.front().cloned();
        }
    }
}

async fn put(storage: &dyn Storage, entry: &AuditEntry) -> bool {
    matches!(
        timeout(WRITE_TIMEOUT, storage.audit_put(entry)).await,
        Ok(Ok(()))
    )
}

fn log(entry: &AuditEntry, is_stored: bool) {
    let AuditEntry {
        id,
        caller,
        front_end,
        address,
        operation,
        arguments,
        outcome,
        ..
    } = entry;
    if is_stored {
        tracing::debug!(
            id,
            caller,
            front_end,
            address,
            operation,
            arguments,
            outcome,
            "audit entry"
        );
    } else {
        tracing::warn!(
            id,
            caller,
            front_end,
            address,
            operation,
            arguments,
            outcome,
            "an audit entry is waiting for the database"
        );
    }
}

/// A new entry, without a host or an outcome.
pub fn entry(
    caller: String,
    front_end: &str,
    peer: Option<IpAddr>,
    operation: &str,
    mut arguments: Value,
) -> AuditEntry {
    // Arguments are shortened one by one, so that a long one cannot hide the others.
    for argument in arguments
        .as_object_mut()
        .into_iter()
        .flat_map(|all| all.values_mut())
    {
        let text = argument
            .as_str()
            .map_or_else(|| argument.to_string(), str::to_owned);
        if text.chars().count() > TEXT_CHARACTERS {
            *argument = Value::from(shortened(&text) + "…");
        }
    }
    let at = clock::timestamp();
    AuditEntry {
        id: with_random_digits(&AuditEntry::id_prefix(at)),
        at,
        host: None,
        caller,
        front_end: front_end.to_owned(),
        address: peer.map(|peer| peer.to_canonical().to_string()),
        operation: operation.to_owned(),
        arguments: arguments.to_string(),
        outcome: None,
        detail: None,
    }
}

/// The finished entry for something that the server did by itself. Its id depends only on `at`, so every member may store it.
pub fn server_entry(operation: &str, arguments: Value, at: Timestamp) -> AuditEntry {
    let mut entry = AuditEntry {
        id: format!("{}00000000", AuditEntry::id_prefix(at)),
        at,
        ..entry("server".to_owned(), "server", None, operation, arguments)
    };
    finish(&mut entry, None);
    entry
}

fn shortened(text: &str) -> String {
    let printable = text.chars().filter(|c| !c.is_control());
    printable.take(TEXT_CHARACTERS).collect()
}

/// Sets an entry's outcome. Only the text of a refusal is kept: other failures can quote a secret argument.
pub fn finish(entry: &mut AuditEntry, failure: Option<&Failure>) {
    use FailureKind::{Forbidden, Throttled, Unauthenticated};
    let (outcome, detail) = match failure {
        None => ("done", None),
        Some(failure) if failure.is_outcome_unknown() => ("unknown", None),
        Some(failure) if matches!(failure.kind, Forbidden | Throttled | Unauthenticated) => {
            ("refused", Some(shortened(&failure.what)))
        }
        Some(failure) => {
            let kind = serde_json::to_value(failure.kind).unwrap_or_default();
            ("failed", kind.as_str().map(str::to_owned))
        }
    };
    (entry.outcome, entry.detail) = (Some(outcome.to_owned()), detail);
}

fn entry_for(caller: &Caller, request: &Request, config: &Config) -> AuditEntry {
    let front_end = match caller.identity {
        Identity::SystemUser | Identity::Member => "control-socket",
        Identity::Configuration => "server",
        Identity::Account(_) => "ad-hoc",
        Identity::Token { .. } => "api",
        Identity::Console { .. } => "console",
    };
    let (name, arguments) = (request.declaration().name, request.0.audited_arguments());
    let addresses = request.0.addresses();
    let mut hosts = addresses
        .iter()
        .filter_map(|address| host_of(address, config));
    // The entry's host decides whose administrators can read it. Never choose a host that the caller does not administer, because
    // that would show another tenant who sent the request.
    let host = match &caller.hosts {
        Limit::All => hosts.next(),
        Limit::Only(own) => hosts
            .find(|host| caller.hosts.allows(host))
            .or(own.first().map(String::as_str)),
    };
    let mut entry = entry(caller.name(), front_end, caller.peer, name, arguments);
    entry.host = host.map(str::to_owned);
    if let Some(request) = &caller.request_id {
        request.mark(&mut entry);
    }
    entry
}

/// Counts a forbidden request against its caller. Beyond `REFUSALS_MAX`, returns the refusal, which is then sent without an audit
/// entry. Otherwise returns `None`, and the request is audited as usual.
fn unrecorded_refusal(caller: &Caller, request: &Request, config: &Config) -> Option<Failure> {
    let failure = authorize(
        caller,
        &request.declaration(),
        &request.0.addresses(),
        config,
    )
    .err()?;
    let count = REFUSALS
        .lock()
        .count(caller.name(), REFUSALS_WINDOW, Instant::now());
    if count == REFUSALS_MAX + 1 {
        tracing::warn!(
            caller = caller.name(),
            "too many refused requests; the audit log omits this caller's refusals for up to a day"
        );
    }
    (count > REFUSALS_MAX).then(|| failure.before_running())
}

/// Runs a request and records it. The last reply is sent after the outcome has been stored.
pub(crate) async fn run(
    commands: Arc<Commands>,
    caller: Caller,
    request: Request,
    replies: Replies,
) {
    if let Some(failure) = unrecorded_refusal(&caller, &request, &commands.config.get()) {
        // The caller may be gone.
        let _ = replies.send(Reply::Failed { failure }).await;
        return;
    }
    let (storage, changes) = (&commands.storage, request.declaration().changes);
    let mut entry = entry_for(&caller, &request, &commands.config.get());
    if !changes && let Err(error) = storage.audit_put(&entry).await {
        let what = format!(
            "this request is refused because it cannot be recorded in the audit log: {error}"
        );
        let failure = Failure::new(FailureKind::Database, what);
        // The caller may be gone.
        let _ = replies.send(Reply::Failed { failure }).await;
        return;
    }
    // The entry of a read was stored above. A change runs even if storing its entry fails.
    let is_stored = !changes || put(&**storage, &entry).await;
    let withheld = caller.withheld_fields(&request.declaration());
    let describe = request.declaration().audited_result;
    let (sender, mut own) = mpsc::channel(REPLIES_WAITING);
    let (running, replies) = (&commands, &replies);
    // The sender is dropped with this future, which ends the loop below.
    let work = async move { running.dispatch(caller, request, &sender).await };
    let forward_replies = async move {
        while let Some(reply) = own.recv().await {
            if matches!(reply, Reply::Done { .. } | Reply::Failed { .. }) {
                return Some(reply);
            }
            // A change is followed to its end even if its caller is gone.
            if replies.send(reply).await.is_err() && !changes {
                break;
            }
        }
        None
    };
    let ((), Some(mut last)) = tokio::join!(work, forward_replies) else {
        return;
    };
    match &last {
        Reply::Failed { failure } => finish(&mut entry, Some(failure)),
        _ => finish(&mut entry, None),
    }
    if let Reply::Done { result } = &mut last {
        entry.detail = describe.map(|describe| shortened(&describe(result)));
        // The member that ran a forwarded request does not know its caller, so the result is filtered here.
        overwrite(result, withheld.unwrap_or_default());
    }
    match &commands.live {
        Some(live) if is_stored => live.audit.record(storage, entry).await,
        Some(live) => live.audit.retry(storage, entry),
        // Without a running server, the process exits after the command and cannot retry.
        None => drop(storage.audit_put(&entry).await),
    }
    // The caller may be gone.
    let _ = replies.send(last).await;
}

/// Replaces some fields of a JSON object.
fn overwrite(object: &mut Value, fields: Value) {
    if let (Value::Object(object), Value::Object(fields)) = (object, fields) {
        object.extend(fields);
    }
}

#[cfg(test)]
mod tests {
    use eider_storage::Error;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_long_argument_is_shortened_and_leaves_the_others() {
        let arguments = json!({ "account": "ä".repeat(9_000), "reason": "a court order" });
        let entry = entry("anna".to_owned(), "api", None, "test", arguments);
        assert!(entry.arguments.len() < 5_000 && entry.arguments.contains("a court order"));
    }

    #[test]
    fn only_refusals_beyond_the_limit_are_not_recorded() {
        let request = json!({ "request": "user-remove", "account": "anna@localhost" });
        let request: Request = serde_json::from_value(request).unwrap();
        let (config, mut caller) = (Config::default(), Caller::CONTROL_SOCKET);
        caller.scopes = crate::operations::Limit::Only(Vec::new());
        for _ in 0..REFUSALS_MAX {
            assert!(unrecorded_refusal(&caller, &request, &config).is_none());
        }
        assert!(unrecorded_refusal(&caller, &request, &config).is_some());
        assert!(unrecorded_refusal(&Caller::CONTROL_SOCKET, &request, &config).is_none());
    }

    #[test]
    fn only_the_text_of_a_refusal_is_kept() {
        let outcome = |failure: Failure| {
            let mut entry = entry("anna".to_owned(), "api", None, "test", Value::Null);
            finish(&mut entry, Some(&failure));
            format!(
                "{} {}",
                entry.outcome.unwrap(),
                entry.detail.unwrap_or_default()
            )
        };
        assert_eq!(
            outcome(Failure::new(FailureKind::Usage, "hunter2")),
            "failed usage"
        );
        assert_eq!(
            outcome(Failure::new(FailureKind::Forbidden, "no\0 scope")),
            "refused no scope"
        );
        assert_eq!(
            outcome(Failure::new(FailureKind::OutcomeUnknown, "lost")),
            "unknown "
        );
        assert_eq!(
            outcome(Error::Unknown("lost".to_owned()).into()),
            "unknown "
        );
        assert_eq!(
            outcome(Error::Unavailable("down".to_owned()).into()),
            "failed database"
        );
    }
}

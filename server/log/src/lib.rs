//! Logging: writes `tracing` events to standard error, as text or JSON. Levels can be changed while the server runs.
//!
//! A line is formatted by the task that logs it, so this is a crate of its own that the default build optimises.

mod repeats;
mod targets;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::tasks;
use eider_config::{Level, LogFormat, Logging};
use parking_lot::Mutex;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::{Registry, reload};

use self::targets::{Filter, Output};

/// Changes levels of the running log. Cheap to clone.
#[derive(Clone)]
pub struct LogControl {
    handle: reload::Handle<Filter, Registry>,
    state: Arc<Mutex<State>>,
}

struct State {
    configured: Logging,
    /// Overrides set by command: the module (empty for all), the level, and a sequence number.
    changed: BTreeMap<String, (Level, u64)>,
    /// The last sequence number. A timed override is reverted only if its entry still has its number.
    changes: u64,
}

/// Sets up the log for the whole process. A second call, as in tests, changes nothing and returns a control without effect.
pub fn start(logging: &Logging) -> LogControl {
    let (filter, handle) = reload::Layer::new(Filter(filter(logging, &BTreeMap::new())));
    let human = (logging.format == LogFormat::Human).then(|| {
        tracing_subscriber::fmt::layer()
            .with_writer(Output::TEXT)
            .with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr()))
    });
    let json = (logging.format == LogFormat::Json).then(|| {
        tracing_subscriber::fmt::layer()
            .json()
            .with_writer(Output::JSON)
    });
    let repeats = repeats::Repeats::default();
    let subscriber = Registry::default()
        .with(filter)
        .with(repeats.clone())
        .with(human)
        .with(json);
    if tracing::subscriber::set_global_default(subscriber).is_ok() {
        // A thread, because the log starts before the runtime.
        std::thread::spawn(|| repeats.report_ended());
    }
    let state = State {
        configured: logging.clone(),
        changed: BTreeMap::new(),
        changes: 0,
    };
    LogControl {
        handle,
        state: Arc::new(Mutex::new(state)),
    }
}

impl LogControl {
    /// Applies the levels of a reloaded configuration. Levels that were set by command stay in effect.
    pub fn configure(&self, logging: &Logging) {
        let mut state = self.state.lock();
        state.configured = logging.clone();
        self.apply(&state);
    }

    /// Changes the level of all modules or of one, either until the restart or for a duration. A duration needs a Tokio runtime.
    pub fn set(&self, level: Level, module: Option<&str>, duration: Option<Duration>) {
        let module = module.unwrap_or_default().to_owned();
        let number = {
            let mut state = self.state.lock();
            state.changes += 1;
            let number = state.changes;
            state.changed.insert(module.clone(), (level, number));
            self.apply(&state);
            number
        };
        if let Some(duration) = duration {
            let control = self.clone();
            tasks::spawn(async move {
                tokio::time::sleep(duration).await;
                control.revert(&module, number);
            });
        }
    }

    /// The current levels, for example `info, eider::stream=debug`.
    pub fn levels(&self) -> String {
        let state = self.state.lock();
        let (all, modules) = effective(&state.configured, &state.changed);
        let modules = modules
            .into_iter()
            .map(|(module, level)| format!(", {module}={level}"));
        std::iter::once(all.to_string()).chain(modules).collect()
    }

    /// Reverts a change, unless a later one has replaced it.
    fn revert(&self, module: &str, number: u64) {
        let mut state = self.state.lock();
        if state.changed.get(module).is_some_and(|(_, n)| *n == number) {
            state.changed.remove(module);
            self.apply(&state);
        }
    }

    fn apply(&self, state: &State) {
        // Fails only if the subscriber has been dropped.
        let _ = self
            .handle
            .reload(Filter(filter(&state.configured, &state.changed)));
    }
}

fn effective(
    logging: &Logging,
    changed: &BTreeMap<String, (Level, u64)>,
) -> (Level, BTreeMap<String, Level>) {
    let mut modules = logging.modules.clone();
    let mut all = logging.level;
    for (module, (level, _)) in changed {
        if module.is_empty() {
            all = *level;
        } else {
            modules.insert(module.clone(), *level);
        }
    }
    (all, modules)
}

fn filter(logging: &Logging, changed: &BTreeMap<String, (Level, u64)>) -> Targets {
    let (all, modules) = effective(logging, changed);
    let modules = modules
        .into_iter()
        .map(|(module, level)| (module, level_filter(level)));
    Targets::new()
        .with_default(level_filter(all))
        // openraft logs every heartbeat, sent or missed. Our own modules log the consequences.
        .with_target(
            "openraft",
            library_level(all, LevelFilter::OFF, LevelFilter::WARN),
        )
        // PostgreSQL sends a notice for each statement that it skips.
        .with_target(
            "sqlx::postgres::notice",
            library_level(all, LevelFilter::WARN, LevelFilter::INFO),
        )
        // Anyone could make this library log warnings, by sending malformed packets.
        .with_target("stun_types", LevelFilter::OFF)
        .with_targets(modules)
        // sqlx logs unknown parameters of the database URL, which could be a password under a mistyped name.
        .with_target("sqlx_postgres::options::parse", LevelFilter::OFF)
}

/// The level for a noisy library: `when_debugging` if the log is at debug or trace, and otherwise at most `most`.
fn library_level(all: Level, most: LevelFilter, when_debugging: LevelFilter) -> LevelFilter {
    match all {
        Level::Debug | Level::Trace => when_debugging,
        _ => level_filter(all).min(most),
    }
}

fn level_filter(level: Level) -> LevelFilter {
    match level {
        Level::Off => LevelFilter::OFF,
        Level::Error => LevelFilter::ERROR,
        Level::Warn => LevelFilter::WARN,
        Level::Info => LevelFilter::INFO,
        Level::Debug => LevelFilter::DEBUG,
        Level::Trace => LevelFilter::TRACE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timed_changes_are_taken_back() {
        let control = start(&Logging::default());
        assert_eq!(control.levels(), "info");
        control.set(
            Level::Debug,
            Some("eider::stream"),
            Some(Duration::from_millis(1)),
        );
        control.set(Level::Warn, None, None);
        while control.levels() != "warn" {
            tokio::task::yield_now().await;
        }
    }

    #[test]
    fn unknown_database_url_parameters_are_never_logged() {
        let all = Logging {
            level: Level::Trace,
            ..Logging::default()
        };
        let filter = filter(&all, &BTreeMap::new());
        let writes = |target| filter.would_enable(target, &tracing::Level::WARN);
        assert!(writes("sqlx_postgres::connection") && !writes("sqlx_postgres::options::parse"));
    }

    #[test]
    fn openraft_warnings_appear_only_when_debugging() {
        let writes = |level| {
            let logging = Logging {
                level,
                ..Logging::default()
            };
            let filter = filter(&logging, &BTreeMap::new());
            filter.would_enable("openraft::replication", &tracing::Level::WARN)
        };
        assert!(!writes(Level::Info) && writes(Level::Debug));
    }

    #[test]
    fn an_expired_override_does_not_revert_a_later_one() {
        let control = start(&Logging::default());
        control.set(Level::Debug, None, None);
        control.set(Level::Trace, None, None);
        control.revert("", 1);
        assert_eq!(control.levels(), "trace");
        control.configure(&Logging {
            level: Level::Error,
            ..Logging::default()
        });
        assert_eq!(control.levels(), "trace");
        control.revert("", 2);
        assert_eq!(control.levels(), "error");
    }
}

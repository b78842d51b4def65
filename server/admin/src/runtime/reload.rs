//! Reloads the configuration: reads all its sources again and replaces it as a whole.
//! If the new configuration is invalid, the old one stays in effect.

use std::collections::BTreeMap;
use std::sync::Arc;

use eider_config::{
    Changes, Config, ConfigWatch, Error, ExternalComponent, Problem, Secrets, Sources,
};
use eider_log::LogControl;
use eider_storage::{StoredHostList, StoredHostState};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::protocol::PendingChanges;

/// Applies a configuration, and returns warnings.
type ReloadCallback = Box<dyn Fn(&Config) -> Vec<String> + Send + Sync>;

/// Finds a problem that only the running server can see in a configuration.
type Objection = Box<dyn Fn(&Config) -> Option<Problem> + Send + Sync>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reload {
    pub changes: Changes,
    /// Warnings that do not invalidate the configuration, such as an unreadable certificate.
    pub findings: Vec<String>,
}

/// What the start or the last successful reload has read.
struct LastRead {
    /// The result of [`load_without_secrets`].
    config: Option<Config>,
    /// The options in it that wait for a restart.
    restart: Vec<String>,
}

/// Reads no secret, so that it neither asks a secret store nor depends on one.
fn load_without_secrets(sources: &Sources) -> Option<Config> {
    let sources = Sources {
        secrets: Secrets::None,
        ..sources.clone()
    };
    sources.load().ok()
}

/// Holds the running configuration, and replaces it on a reload or when stored hosts or components change.
pub struct Reloader {
    sources: Sources,
    config: watch::Sender<Arc<Config>>,
    log: LogControl,
    callbacks: Mutex<Vec<ReloadCallback>>,
    objections: Mutex<Vec<Objection>>,
    /// Components that were added by command. Configured ones take precedence.
    stored_components: Mutex<Vec<ExternalComponent>>,
    /// Held from a read of those components until they are applied, so that an older list cannot replace a newer one.
    pub(crate) loading_components: tokio::sync::Mutex<()>,
    /// Hosts that were added by command.
    stored_hosts: Mutex<StoredHostList>,
    /// Held from a read of those hosts until they are applied, so that an older list cannot replace a newer one.
    pub(crate) loading_hosts: tokio::sync::Mutex<()>,
    /// Serialises reloads, so that an older file cannot be installed last.
    reloading: Mutex<()>,
    last_read: Mutex<LastRead>,
    /// Whether federation was enabled at startup. If not, `listeners.s2s` were never opened.
    opened_s2s: bool,
}

impl Reloader {
    /// Starts with a configuration that was loaded from `sources`.
    pub fn new(sources: Sources, config: Config, log: LogControl) -> Self {
        Self {
            last_read: Mutex::new(LastRead {
                config: load_without_secrets(&sources),
                restart: Vec::new(),
            }),
            sources,
            opened_s2s: config.federation.enabled,
            config: watch::Sender::new(Arc::new(config)),
            log,
            callbacks: Mutex::default(),
            objections: Mutex::default(),
            stored_components: Mutex::default(),
            loading_components: tokio::sync::Mutex::default(),
            stored_hosts: Mutex::default(),
            loading_hosts: tokio::sync::Mutex::default(),
            reloading: Mutex::default(),
        }
    }

    /// Registers `callback`, which is called with each new configuration before it is published, and returns warnings.
    pub fn before_publish(
        &self,
        callback: impl Fn(&Config) -> Vec<String> + Send + Sync + 'static,
    ) {
        self.callbacks.lock().push(Box::new(callback));
    }

    /// Registers `objection`, which can make a reload fail.
    pub fn refuse_if(
        &self,
        objection: impl Fn(&Config) -> Option<Problem> + Send + Sync + 'static,
    ) {
        self.objections.lock().push(Box::new(objection));
    }

    fn unless_refused(&self, config: Config) -> Result<Config, Error> {
        let objections = self.objections.lock();
        match objections.iter().find_map(|objection| objection(&config)) {
            Some(problem) => Err(Error::Problems(vec![problem])),
            None => Ok(config),
        }
    }

    /// Runs `work` with the current configuration, and blocks reloads meanwhile.
    pub fn with_config_locked<T>(&self, work: impl FnOnce(&Config) -> T) -> T {
        let _guard = self.reloading.lock();
        work(&self.current())
    }

    pub fn watch(&self) -> ConfigWatch {
        self.config.subscribe()
    }

    /// Reads the database password again. This blocks on files or a secret store, so do not call it on an async worker.
    pub fn database_password(&self) -> Option<String> {
        let config = self.sources.load();
        let config = config
            .inspect_err(|error| tracing::warn!("cannot reload the database password: {error}"));
        Some(config.ok()?.storage.password?.reveal().to_owned())
    }

    /// Reads a database URL again, like [`Reloader::database_password`]. `original` is the URL that its option had at startup.
    pub fn database_url(&self, original: &str) -> Option<String> {
        let (old, new) = (self.current(), self.sources.load());
        let new = new
            .inspect_err(|error| tracing::warn!("cannot reload the database's URL: {error}"))
            .ok()?;
        let (option, _) = old
            .storage
            .urls()
            .into_iter()
            .find(|(_, url)| url == original)?;
        let (_, url) = new
            .storage
            .urls()
            .into_iter()
            .find(|(name, _)| *name == option)?;
        Some(url)
    }

    pub fn sources(&self) -> &Sources {
        &self.sources
    }

    pub fn current(&self) -> Arc<Config> {
        self.config.borrow().clone()
    }

    /// Reads all sources again. If there are problems, they are logged and nothing changes. It blocks briefly on files, so async
    /// workers must not run many reloads at once.
    ///
    /// # Errors
    /// Every problem found.
    pub fn reload(&self) -> Result<Reload, Error> {
        let _guard = self.reloading.lock();
        // This comes first, so that an edit between the two reads is reported as pending.
        let read = load_without_secrets(&self.sources);
        let loaded = self.sources.load().and_then(crate::declared::validate);
        let loaded = loaded.and_then(|new| self.with_stored(new));
        let new = match loaded.and_then(|new| self.unless_refused(new)) {
            Ok(new) => new,
            Err(e) => {
                tracing::error!("configuration not reloaded; keeping the old one: {e}");
                return Err(e);
            }
        };
        for warning in new.warnings() {
            tracing::warn!("{warning}");
        }
        let running = self.current();
        let mut changes = Changes::between(&running, &new);
        if new.federation.enabled && !self.opened_s2s {
            changes.restart.push("listeners.s2s".to_owned());
        }
        // Options that need a restart keep their running values.
        let new = new.with_startup_options(&running);
        self.log.configure(&new.logging);
        let findings = self.install(new);
        tracing::info!(
            changed = changes.applied.join(", "),
            "configuration reloaded"
        );
        if !changes.restart.is_empty() {
            tracing::warn!(
                "these options take effect after a restart: {}",
                changes.restart.join(", ")
            );
        }
        *self.last_read.lock() = LastRead {
            config: read,
            restart: changes.restart.clone(),
        };
        Ok(Reload { changes, findings })
    }

    /// The edits of the configuration file that are not in effect. It blocks briefly on that file.
    pub fn pending(&self) -> PendingChanges {
        let now = load_without_secrets(&self.sources);
        let last = self.last_read.lock();
        let mut pending = PendingChanges {
            restart: last.restart.clone(),
            ..PendingChanges::default()
        };
        match (&last.config, &now) {
            (Some(last), Some(now)) => {
                let changes = Changes::between(last, now);
                pending.reload = [changes.applied, changes.restart].concat();
            }
            (Some(_), None) => pending.is_invalid = true,
            (None, _) => {}
        }
        pending
    }

    /// Adds the stored components and hosts to a newly loaded configuration. Fails if a served host would become invalid, for
    /// example because its traffic class is gone, or if the file adds a host that is being erased.
    fn with_stored(&self, config: Config) -> Result<Config, Error> {
        let config = with_components(config, &self.stored_components.lock());
        let (config, mut problems) = config.with_stored_hosts(&self.stored_hosts.lock().hosts);
        let running = self.current();
        // Only a stored host that is served now can fail the reload. One that was already invalid stays left out.
        problems.retain(|name, _| running.host(name).is_some_and(|host| host.is_stored));
        for row in &self.stored_hosts.lock().hosts {
            let name = &row.name;
            let is_new = config.host(name).is_some() && running.host(name).is_none();
            if is_new && row.state == StoredHostState::Erasing {
                let what = format!(
                    "is being erased, so the file cannot add it: first run `eider host remove {name} --erase`"
                );
                problems.insert(name.clone(), what);
            }
        }
        let problems = problems.into_iter().map(|(name, what)| Problem {
            place: format!("the stored host {name}"),
            key: String::new(),
            value: String::new(),
            what,
        });
        let problems: Vec<_> = problems.collect();
        if problems.is_empty() {
            Ok(config)
        } else {
            Err(Error::Problems(problems))
        }
    }

    /// The version of the stored hosts that is in effect.
    pub fn hosts_version(&self) -> Vec<u8> {
        self.stored_hosts.lock().version.clone()
    }

    /// The `admins` of each host that the file defines and that also has a served row.
    pub(crate) fn overriding_admins(&self) -> BTreeMap<String, Vec<String>> {
        let config = self.current();
        let stored = self.stored_hosts.lock();
        let served = stored
            .hosts
            .iter()
            .filter(|row| row.state == StoredHostState::Served);
        served
            .filter_map(|row| config.host(&row.name))
            .filter(|host| !host.is_stored)
            .map(|host| (host.name.clone(), host.admins.clone()))
            .collect()
    }

    /// Replaces the hosts that were added by command. This reads certificates, so it blocks.
    pub(crate) fn set_hosts(&self, list: StoredHostList) {
        let _guard = self.reloading.lock();
        if *self.stored_hosts.lock() != list {
            self.install(with_hosts((*self.current()).clone(), &list));
            *self.stored_hosts.lock() = list;
        }
    }

    /// Publishes a configuration, and returns warnings.
    fn install(&self, new: Config) -> Vec<String> {
        let mut findings = Vec::new();
        for callback in self.callbacks.lock().iter() {
            findings.extend(callback(&new));
        }
        for finding in &findings {
            tracing::warn!("{finding}");
        }
        self.config.send_replace(Arc::new(new));
        findings
    }

    pub(crate) fn added_components(&self) -> Vec<ExternalComponent> {
        self.stored_components.lock().clone()
    }

    /// Replaces the components that were added by command.
    pub(crate) fn set_components(&self, all: Vec<ExternalComponent>) {
        let _guard = self.reloading.lock();
        let mut added = self.stored_components.lock();
        let mut config = (*self.current()).clone();
        config.components.retain(|one| !added.contains(one));
        let config = with_components(config, &all);
        *added = all;
        drop(added);
        let config = with_hosts(config, &self.stored_hosts.lock());
        self.install(config);
    }
}

fn with_hosts(config: Config, list: &StoredHostList) -> Config {
    let (config, problems) = config.with_stored_hosts(&list.hosts);
    for (host, problem) in problems {
        tracing::error!(
            host,
            "a stored host is invalid and is not served: {problem}"
        );
    }
    config
}

/// Adds components to a configuration. A configured component with the same name takes precedence.
pub(crate) fn with_components(mut config: Config, added: &[ExternalComponent]) -> Config {
    let is_new = |one: &&ExternalComponent| config.component(&one.name).is_none();
    let new: Vec<_> = added.iter().filter(is_new).cloned().collect();
    config.components.extend(new);
    config
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reloader_of(file: &std::path::Path) -> Reloader {
        let sources = Sources {
            file: Some(file.to_owned()),
            ..Sources::default()
        };
        let config = sources.load().unwrap();
        let log = eider_log::start(&config.logging);
        Reloader::new(sources, config, log)
    }

    #[test]
    fn enabling_federation_needs_a_restart_only_if_it_was_off_at_startup() {
        let path = std::env::temp_dir().join(format!("eider-s2s-{}.toml", std::process::id()));
        let set = |on: bool| std::fs::write(&path, format!("federation.enabled = {on}")).unwrap();
        for (at_startup, restart) in [(false, vec!["listeners.s2s"]), (true, vec![])] {
            set(at_startup);
            let reloader = reloader_of(&path);
            set(false);
            assert!(reloader.reload().unwrap().changes.restart.is_empty());
            set(true);
            assert_eq!(reloader.reload().unwrap().changes.restart, restart);
        }
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn an_invalid_file_is_rejected_and_a_valid_one_is_applied() {
        let path = std::env::temp_dir().join(format!("eider-reload-{}.toml", std::process::id()));
        std::fs::write(&path, "[archive]\nretention_days = 1\n").unwrap();
        let reloader = reloader_of(&path);
        let mut watch = reloader.watch();
        assert!(!watch.has_changed().unwrap());

        std::fs::write(&path, "[archive]\nretention = 2\n").unwrap();
        assert!(reloader.reload().is_err());
        assert!(!watch.has_changed().unwrap());

        std::fs::write(&path, "[archive]\nretention_days = 2\n").unwrap();
        assert_eq!(
            reloader.reload().unwrap().changes.applied,
            ["archive.retention_days"]
        );
        assert_eq!(watch.borrow_and_update().archive.retention_days, 2);

        let text = "data_directory = \"other\"\n[archive]\nretention_days = 3\n";
        std::fs::write(&path, text).unwrap();
        let changes = reloader.reload().unwrap().changes;
        assert_eq!(changes.restart, ["data_directory"]);
        let now = watch.borrow_and_update().clone();
        assert_eq!(now.archive.retention_days, 3);
        assert_eq!(now.data_directory, Config::default().data_directory);
        assert_eq!(
            reloader.reload().unwrap().changes,
            Changes {
                applied: Vec::new(),
                ..changes
            }
        );
        reloader.before_publish(|_| vec!["a certificate is broken".to_owned()]);
        let found = reloader.reload().unwrap().findings;
        assert_eq!(found, ["a certificate is broken"]);
        std::fs::remove_file(path).unwrap();
    }
}

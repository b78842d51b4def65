//! Loads the configuration: reads and checks each layer, merges the layers and validates the result. All problems of a step
//! are reported together, each with its location, key and value.

use std::fmt;
use std::path::{Path, PathBuf};

use eider_base::text;
use figment::value::{Dict, Map, Value};
use figment::{Figment, Metadata, Profile, Provider};

use crate::layers::{
    Layer, ReadSecret, commandline, credentials, environment, file, leave_unread, read_text,
};
use crate::{Config, validate};

/// A problem with one option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// Where the option was set: `eider.toml:12`, `environment` or `command line`.
    pub place: String,
    /// The full dotted key, for example `storage.login_connections`.
    pub key: String,
    /// The value as written. It is empty if there is none, or if it must not be shown.
    pub value: String,
    /// The message, which says what is wrong and how to fix it.
    pub what: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            place,
            key,
            value,
            what,
        } = self;
        if !place.is_empty() {
            write!(f, "{place}: ")?;
        }
        if !key.is_empty() {
            write!(f, "{key}")?;
            if !value.is_empty() {
                write!(f, " = {value}")?;
            }
            write!(f, ": ")?;
        }
        write!(f, "{what}")
    }
}

/// Why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file cannot be read.
    #[error("{}: {source}", path.display())]
    Read {
        path: PathBuf,
        source: std::io::Error,
    },
    /// Keys or values are wrong.
    #[error("{}", lines(.0))]
    Problems(Vec<Problem>),
}

fn lines(problems: &[Problem]) -> String {
    let lines: Vec<_> = problems.iter().map(Problem::to_string).collect();
    lines.join("\n")
}

/// Where the configuration comes from.
#[derive(Debug, Clone, Default)]
pub struct Sources {
    /// The TOML file.
    pub file: Option<PathBuf>,
    /// Environment variables. Only those that begin with `EIDER_` are used: `EIDER_STORAGE__DSN` sets `storage.dsn`.
    pub environment: Vec<(String, String)>,
    /// Directory of credentials (systemd): a file `storage.dsn` there is the value of that key.
    pub credentials: Option<PathBuf>,
    /// Keys and values of the command line, as `("storage.engine", "postgres")`.
    pub overrides: Vec<(String, String)>,
    /// Which secrets are read.
    pub secrets: Secrets,
}

/// Which secrets are read along with the configuration. The others keep their references.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Secrets {
    /// All secrets, including those that are stored externally (`aws-secret:`).
    #[default]
    All,
    /// Only those in files and credentials.
    Local,
    /// No secrets, so that a configuration can be checked on another machine.
    None,
}

impl Sources {
    /// The process's own environment, with a file and overrides from the command line.
    pub fn of_process(file: Option<PathBuf>, overrides: Vec<(String, String)>) -> Self {
        let text = |s: std::ffi::OsString| s.to_string_lossy().into_owned();
        Self {
            file,
            environment: std::env::vars_os()
                .map(|(k, v)| (text(k), text(v)))
                .collect(),
            credentials: std::env::var_os("CREDENTIALS_DIRECTORY").map(PathBuf::from),
            overrides,
            ..Self::default()
        }
    }

    /// Whether a file, the environment or the command line says where the server's data is.
    pub fn locate_data(&self) -> bool {
        let layers = [
            environment(&self.environment, leave_unread),
            commandline(&self.overrides, leave_unread),
        ];
        let locates = |layer: &Layer| layer.sets("data_directory") || layer.sets("storage.engine");
        self.file.is_some() || layers.iter().any(locates)
    }

    /// Reads all layers, merges them, and validates the result.
    ///
    /// # Errors
    /// [`Error::Read`] if the file cannot be read. Otherwise, all problems that were found.
    pub fn load(&self) -> Result<Config, Error> {
        let read: ReadSecret = match self.secrets {
            Secrets::None => leave_unread,
            Secrets::All | Secrets::Local => read_text,
        };
        merge(self.layers(read)?, self.credentials.as_deref(), read)
    }

    /// The data directory alone, even if other options are invalid or secrets are missing.
    pub fn data_directory(&self) -> Option<PathBuf> {
        let sources = Sources {
            secrets: Secrets::None,
            ..self.clone()
        };
        let mut layers = sources.layers(leave_unread).ok()?;
        // A syntax error elsewhere in the file would hide this line.
        if let Some(path) = &self.file
            && let Ok(text) = std::fs::read_to_string(path)
            && let Some(line) = text
                .lines()
                .find(|line| line.trim_start().starts_with("data_directory"))
        {
            layers.insert(0, file(path, line, leave_unread));
        }
        let last = layers
            .iter()
            .rev()
            .find_map(|layer| layer.values.get("data_directory"));
        match last {
            Some(value) => value.as_str().map(PathBuf::from),
            None => Some(Config::default().data_directory),
        }
    }

    fn layers(&self, read: ReadSecret) -> Result<Vec<Layer>, Error> {
        let mut layers = Vec::new();
        let directory = self.credentials.as_deref();
        layers.extend(directory.map(|directory| credentials(directory, read)));
        if let Some(path) = &self.file {
            let bytes = std::fs::read(path).map_err(|source| Error::Read {
                path: path.clone(),
                source,
            })?;
            let text = text::decode(bytes).map_err(|what| {
                Error::Problems(vec![Problem {
                    place: path.display().to_string(),
                    key: String::new(),
                    value: String::new(),
                    what,
                }])
            })?;
            layers.push(file(path, &text, read));
        }
        layers.push(environment(&self.environment, read));
        layers.push(commandline(&self.overrides, read));
        if self.secrets == Secrets::All {
            layers.iter_mut().for_each(Layer::resolve_external_secrets);
        }
        Ok(layers)
    }
}

/// Loads a configuration from the text of a file alone, for tests and tools.
///
/// # Errors
/// Every problem found.
pub fn from_text(path: &Path, text: &str) -> Result<Config, Error> {
    merge(vec![file(path, text, read_text)], None, read_text)
}

fn merge(
    layers: Vec<Layer>,
    credentials: Option<&Path>,
    read: ReadSecret,
) -> Result<Config, Error> {
    let problems: Vec<_> = layers
        .iter()
        .flat_map(|l| l.problems.iter().cloned())
        .collect();
    if !problems.is_empty() {
        return Err(Error::Problems(problems));
    }
    let mut figment = Figment::new();
    for layer in &layers {
        figment = figment.merge(Values(layer));
    }
    // `Figment::extract` would compile every section for six deserializers, and `Value` needs only one.
    let merged = figment.find_value("").expect("checked layers always merge");
    let mut config: Config = merged.deserialize().map_err(|e| {
        let problems = e
            .into_iter()
            .map(|e| type_problem(&e, &figment, &layers))
            .collect();
        Error::Problems(problems)
    })?;
    config.normalise();
    let overridden = layers.iter().flat_map(|layer| &layer.overridden_secrets);
    config.overridden_secrets = overridden.cloned().collect();
    let unreadable = credentials.map(|directory| config.read_named_credentials(directory, read));
    let mut problems = unreadable.unwrap_or_default();
    problems.extend(validate::problems(&config, |key| place(&layers, key)));
    problems.extend(missing_engine(&config, &layers));
    if problems.is_empty() {
        Ok(config)
    } else {
        Err(Error::Problems(problems))
    }
}

/// With the default engine, the data would go to SQLite, and be missing from the backups of the database that the DSN names.
fn missing_engine(config: &Config, layers: &[Layer]) -> Option<Problem> {
    let has_engine = layers.iter().any(|layer| layer.sets("storage.engine"));
    let what = "needs storage.engine = \"postgres\". If the server has run without that, its data is in SQLite: set \
                storage.engine = \"sqlite\", and move the data with `eider storage copy`";
    (config.storage.dsn.is_some() && !has_engine).then(|| Problem {
        place: place(layers, "storage.dsn"),
        key: "storage.dsn".to_owned(),
        value: String::new(),
        what: what.to_owned(),
    })
}

/// Adapts a checked layer for figment, the library that merges the layers.
struct Values<'a>(&'a Layer);

impl Provider for Values<'_> {
    fn metadata(&self) -> Metadata {
        Metadata::named(self.0.name.clone())
    }

    fn data(&self) -> Result<Map<Profile, Dict>, figment::Error> {
        Ok(Map::from([(Profile::Default, self.0.values.clone())]))
    }
}

fn type_problem(error: &figment::Error, figment: &Figment, layers: &[Layer]) -> Problem {
    let key = error.path.join(".");
    let value = figment
        .find_value(&key)
        .ok()
        .map(|v| shown(&key, &v))
        .unwrap_or_default();
    let what = match &error.kind {
        figment::error::Kind::InvalidType(_, expected) => format!("must be {expected}"),
        figment::error::Kind::InvalidValue(_, expected) => format!("must be {expected}"),
        figment::error::Kind::UnknownVariant(_, words) => {
            format!("must be one of {}", words.join(", "))
        }
        other => other.to_string(),
    };
    Problem {
        place: place(layers, &key),
        key,
        value,
        what,
    }
}

/// The location of a key in the last layer that sets it.
fn place(layers: &[Layer], key: &str) -> String {
    let set = layers.iter().rev().find(|l| l.sets(key));
    set.map(|l| l.place(key)).unwrap_or_default()
}

/// Formats a value for an error message, and hides it if it may be a secret. Sections are never shown, because any of their keys
/// could hold a secret.
pub(crate) fn shown(key: &str, value: &Value) -> String {
    let is_section = |value: &Value| matches!(value, Value::Dict(..) | Value::Array(..));
    let text = match value {
        Value::Dict(..) => return String::new(),
        Value::Array(_, items) if items.iter().any(is_section) => return String::new(),
        Value::String(_, text) => format!("{text:?}"),
        other => match serde_json::to_string(other) {
            Ok(text) => text,
            Err(_) => return String::new(),
        },
    };
    let is_secret = ["dsn", "dns", "secret", "password", "token", "key"]
        .iter()
        .any(|word| key.contains(word));
    if is_secret || text.contains("password") || (text.contains("://") && text.contains('@')) {
        return crate::secret::HIDDEN.to_owned();
    }
    text
}

#[cfg(test)]
mod tests;

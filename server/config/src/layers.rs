//! The sources of the configuration, called layers: credentials, file, environment and command line.
//!
//! Each layer is checked against the schema on its own, so that an error can name its source. The result is a tree that has
//! only known keys, with secrets read from their files and relative paths resolved.
//!
//! A secret such as `dsn` can be written directly, as the path of a file (`dsn_file`), or as a *reference* to AWS Secrets Manager
//! (`aws-secret:…`).
//!
//! A `Shape` is an option's type in the schema. `Table` is a section, `Tables` a list of sections, and `Map` a table whose keys
//! the operator chooses. A `List` is written as an array or as a comma-separated string. `AnyOf` is one text or an array of
//! texts, and is never split at commas. A *key* is the dotted path of an option, with numbers for list entries: `hosts.0.name`.

use std::path::{Path, PathBuf};

use eider_base::text;
use figment::value::{Dict, Tag, Value};

use crate::advice::{Syntax, holds_secret, must_be_hidden};
use crate::load::{Problem, shown};
use crate::schema::{Describe, Field, Shape};
use crate::secret::HIDDEN;
use crate::{Config, syntax, values};

/// Reads the file of a secret: [`read_text`] or [`leave_unread`].
pub(crate) type ReadSecret = fn(&Path) -> Result<String, String>;

/// One source of configuration, with its values and the problems found in them.
pub struct Layer {
    /// The name of the source in error messages.
    pub name: String,
    /// The checked values.
    pub values: Dict,
    pub problems: Vec<Problem>,
    /// The keys of secrets that it sets both directly and with `_file`.
    pub overridden_secrets: Vec<String>,
    source_syntax: Syntax,
    read: ReadSecret,
    /// The text of the file, for finding line numbers. It is empty for other layers.
    text: String,
    /// The directory from which relative paths start.
    base: Option<PathBuf>,
}

impl Layer {
    fn new(name: &str, source_syntax: Syntax, read: ReadSecret) -> Self {
        Self {
            name: name.to_owned(),
            source_syntax,
            read,
            values: Dict::new(),
            problems: Vec::new(),
            overridden_secrets: Vec::new(),
            text: String::new(),
            base: None,
        }
    }

    /// Whether the layer sets the key or something below it.
    pub fn sets(&self, key: &str) -> bool {
        contains_key(&self.values, key)
    }

    /// The layer's name and, in a file, the line of the key.
    pub fn place(&self, key: &str) -> String {
        match line_of(&self.text, key) {
            Some(line) => format!("{}:{line}", self.name),
            None => self.name.clone(),
        }
    }

    fn add_problem(&mut self, key: &str, value: &str, what: String) {
        let place = self.place(key);
        self.problems.push(Problem {
            place,
            key: key.to_owned(),
            value: value.to_owned(),
            what,
        });
    }

    /// Checks all keys of the section `prefix`, reads its secrets, and resolves its paths.
    fn check(&mut self, prefix: &str, values: Dict, fields: &[Field]) -> Dict {
        let mut checked = Dict::new();
        for (name, value) in values {
            let key = join(prefix, &name);
            let Some(field) = fields.iter().find(|f| f.name == name) else {
                match secret_of_file_key(&name, fields) {
                    Some(secret) => self.read_secret(&key, &value, secret, &mut checked),
                    None => self.report_unknown(&key, &name, &value, fields),
                }
                continue;
            };
            if checked.contains_key(field.name) {
                self.add_problem(&key, "", set_twice(field));
            }
            let value = self.check_value(&key, value, &field.shape);
            checked.insert(field.name, value);
        }
        checked
    }

    fn check_value(&mut self, key: &str, value: Value, shape: &Shape) -> Value {
        match (value, shape) {
            (Value::Dict(tag, dict), Shape::Table(fields)) => {
                Value::Dict(tag, self.check(key, dict, fields))
            }
            (Value::Dict(tag, dict), Shape::Map(of)) => {
                let check = |(name, value): (String, Value)| {
                    let value = self.check_value(&join(key, &name), value, of);
                    (name, value)
                };
                Value::Dict(tag, dict.into_iter().map(check).collect())
            }
            (Value::Array(tag, items), Shape::Tables(fields)) => {
                self.check_items(key, tag, items, &Shape::Table(fields.clone()))
            }
            (Value::Array(tag, items), Shape::AnyOf) => {
                self.check_items(key, tag, items, &Shape::Text)
            }
            (value, Shape::List(of)) => match values::entries(value) {
                Ok(items) => self.check_items(key, Tag::Default, items, of),
                Err(value) => self.check_single(key, value, shape),
            },
            (value, _) => self.check_single(key, value, shape),
        }
    }

    fn check_items(&mut self, key: &str, tag: Tag, items: Vec<Value>, of: &Shape) -> Value {
        let items = items.into_iter().enumerate();
        let checked = items.map(|(i, item)| self.check_value(&format!("{key}.{i}"), item, of));
        Value::Array(tag, checked.collect())
    }

    /// Converts one value to the type of its option. If that fails, it records a problem and returns the value unchanged.
    fn check_single(&mut self, key: &str, value: Value, shape: &Shape) -> Value {
        match values::coerce(key, value.clone(), shape) {
            Ok(Value::String(tag, path)) if *shape == Shape::Path => {
                Value::String(tag, self.path(&path).to_string_lossy().into_owned())
            }
            Ok(value) => value,
            Err(what) => {
                // If the option is a section and the layer is not TOML, advice in that layer's syntax replaces the general
                // message.
                let what = self
                    .source_syntax
                    .section(key, &value, shape)
                    .unwrap_or(what);
                let written = if must_be_hidden(key, &value, shape) {
                    HIDDEN.to_owned()
                } else {
                    shown(key, &value)
                };
                self.add_problem(key, &written, what);
                value
            }
        }
    }

    /// Replaces references to external secrets with their values.
    pub fn resolve_external_secrets(&mut self) {
        let mut failed = Vec::new();
        for (key, text) in secret_values("", &mut self.values, &Config::fields()) {
            let Some(reference) = text.strip_prefix(eider_aws::secrets::REFERENCE) else {
                continue;
            };
            match eider_aws::secrets::read(reference) {
                Ok(secret) => *text = secret,
                Err(what) => failed.push((key, text.clone(), what)),
            }
        }
        for (key, written, what) in failed {
            self.add_problem(&key, &written, what);
        }
    }

    /// Resolves a path relative to the file's directory, or to the home directory if it starts with `~`.
    fn path(&self, text: &str) -> PathBuf {
        let from = |path: &str| match &self.base {
            Some(base) => base.join(path),
            None => PathBuf::from(path),
        };
        match (text.strip_prefix("~/"), std::env::home_dir()) {
            // An existing directory named `~` is already in use, and takes precedence.
            (Some(below), Some(home)) if !from("~").exists() => home.join(below),
            _ => from(text),
        }
    }

    /// Reads the file that `key` names, such as `dsn_file`, and stores its text in `into` under the name `secret`, such as `dsn`.
    fn read_secret(&mut self, key: &str, value: &Value, secret: &str, into: &mut Dict) {
        let Some(path) = value.as_str() else {
            return self.add_problem(
                key,
                &shown(key, value),
                "must be a path, in quotes".to_owned(),
            );
        };
        match (self.read)(&self.path(path)) {
            Ok(text) => {
                // Keys are checked in alphabetical order, so a direct `dsn` is already stored. The file's text replaces it, and
                // the key is recorded so that the operator can be told.
                let direct = into.insert(secret, text.trim_end());
                let key = direct.and(key.strip_suffix("_file"));
                self.overridden_secrets.extend(key.map(str::to_owned));
            }
            // This looks like a URL or a connection string. It is probably the secret itself, so it must not be shown.
            Err(_) if path.contains("://") || path.contains('=') => {
                let what =
                    format!("must be the path of a file; to set the secret itself, use {secret}");
                self.add_problem(key, HIDDEN, what);
            }
            Err(what) => self.add_problem(key, &self.path(path).display().to_string(), what),
        }
    }

    fn report_unknown(&mut self, key: &str, name: &str, value: &Value, fields: &[Field]) {
        let hint = self.source_syntax.hint(name, fields, &Config::fields());
        // Strings are never shown, because one may be a secret under a mistyped key. For the same reason, numbers and booleans
        // are shown only in a section that has no secrets.
        let is_plain = matches!(value, Value::Num(..) | Value::Bool(..));
        let written = if is_plain && !fields.iter().any(|f| holds_secret(&f.shape)) {
            shown(key, value)
        } else {
            String::new()
        };
        self.add_problem(key, &written, format!("unknown key{hint}"));
    }
}

fn set_twice(field: &Field) -> String {
    let name = field.name;
    format!("is set twice, as {name} and as {name}_file: remove one")
}

/// The layer of a TOML file.
pub(crate) fn file(path: &Path, text: &str, read: ReadSecret) -> Layer {
    let mut layer = Layer::new(&path.display().to_string(), Syntax::Toml, read);
    layer.text = text.to_owned();
    layer.base = path
        .parent()
        .map(Path::to_path_buf)
        .filter(|p| !p.as_os_str().is_empty());
    match toml::from_str::<Dict>(text) {
        Ok(values) => layer.values = layer.check("", values, &Config::fields()),
        Err(e) => {
            let before = e.span().map(|span| &text[..span.start.min(text.len())]);
            let line = before.map_or(0, |before| before.matches('\n').count());
            let written = text.lines().nth(line).unwrap_or_default();
            let what = syntax::fault(written, e.message(), &Config::fields());
            layer.problems.push(Problem {
                place: format!("{}:{}", layer.name, line + 1),
                key: String::new(),
                value: String::new(),
                what,
            });
        }
    }
    layer
}

/// The layer of the environment. It uses the `EIDER_` variables that have `__` between section and key, or that name a top-level
/// key. Others are ignored, because Kubernetes also sets `EIDER_` variables for services.
pub(crate) fn environment(variables: &[(String, String)], read: ReadSecret) -> Layer {
    let fields = Config::fields();
    let pairs = variables.iter().filter_map(|(name, value)| {
        let key = name
            .strip_prefix("EIDER_")?
            .to_ascii_lowercase()
            .replace("__", ".");
        let is_option = key.contains('.') || fields.iter().any(|f| f.name == key);
        is_option.then(|| (key, value.clone()))
    });
    from_pairs("environment", Syntax::Environment, pairs, read)
}

/// The layer of `--set KEY=VALUE`.
pub(crate) fn commandline(overrides: &[(String, String)], read: ReadSecret) -> Layer {
    let pairs = overrides.iter().cloned();
    from_pairs("command line", Syntax::CommandLine, pairs, read)
}

/// The layer of systemd's credentials directory, in which each file is named after the key of a secret.
pub(crate) fn credentials(directory: &Path, read: ReadSecret) -> Layer {
    let fields = Config::fields();
    let mut pairs = Vec::new();
    let mut unreadable = Vec::new();
    for key in secrets("", &fields) {
        let file = directory.join(&key);
        match file.exists().then(|| read(&file)) {
            Some(Ok(text)) => pairs.push((key, text.trim_end().to_owned())),
            Some(Err(what)) => unreadable.push((key, what)),
            None => {}
        }
    }
    let name = format!("credentials in {}", directory.display());
    let mut layer = from_pairs(&name, Syntax::Toml, pairs.into_iter(), read);
    for (key, what) in unreadable {
        layer.add_problem(&key, "", what);
    }
    layer
}

/// The text of a file.
///
/// # Errors
/// If it cannot be read or decoded.
pub(crate) fn read_text(path: &Path) -> Result<String, String> {
    let bytes = std::fs::read(path).map_err(|e| format!("cannot be read: {e}"))?;
    text::decode(bytes).map_err(|e| format!("cannot be read: {e}"))
}

/// Replaces [`read_text`] if secrets must not be read. Returns an unresolved secret reference, which validation skips.
pub(crate) fn leave_unread(_: &Path) -> Result<String, String> {
    Ok(format!("{}unread", eider_aws::secrets::REFERENCE))
}

/// The layer with the options of a host that is stored in the database. `fields` has the allowed keys. No file is read.
pub(crate) fn host_options(
    pairs: impl Iterator<Item = (String, String)>,
    fields: &[Field],
) -> Layer {
    load_pairs(
        Layer::new("", Syntax::CommandLine, leave_unread),
        pairs,
        fields,
    )
}

fn from_pairs(
    name: &str,
    source_syntax: Syntax,
    pairs: impl Iterator<Item = (String, String)>,
    read: ReadSecret,
) -> Layer {
    load_pairs(
        Layer::new(name, source_syntax, read),
        pairs,
        &Config::fields(),
    )
}

/// Fills a layer from dotted keys and their texts, and checks it. The value of an option that takes a text stays a string, even
/// if it looks like a number. Other values are parsed as TOML.
fn load_pairs(
    mut layer: Layer,
    pairs: impl Iterator<Item = (String, String)>,
    fields: &[Field],
) -> Layer {
    let mut values = Dict::new();
    for (key, text) in pairs {
        let value = match shape_of(&key, fields) {
            Some(Shape::Secret | Shape::Path | Shape::Choice(_) | Shape::Text) => {
                Value::String(Tag::Default, unquote(&text))
            }
            Some(Shape::AnyOf) if !text.starts_with('[') => {
                Value::String(Tag::Default, unquote(&text))
            }
            // Parse a string again, because some environment files keep the quotes around a value.
            _ => match parse_value(&text) {
                Value::String(_, inner) => parse_value(&inner),
                value => value,
            },
        };
        let path: Vec<_> = key.split('.').collect();
        if !insert(&mut values, &path, value) {
            layer.add_problem(
                &key,
                "",
                "is set twice, or as both a section and a value".to_owned(),
            );
        }
    }
    layer.values = layer.check("", values, fields);
    layer
}

/// The type of the option with this dotted key. The `_file` variant of a secret is a path.
fn shape_of(key: &str, fields: &[Field]) -> Option<Shape> {
    let (first, rest) = match key.split_once('.') {
        Some((first, rest)) => (first, Some(rest)),
        None => (key, None),
    };
    let Some(field) = fields.iter().find(|f| f.name == first) else {
        return secret_of_file_key(first, fields).map(|_| Shape::Path);
    };
    match (rest, &field.shape) {
        (None, shape) => Some(shape.clone()),
        (Some(rest), Shape::Table(fields)) => shape_of(rest, fields),
        (Some(_), Shape::Map(of)) => Some((**of).clone()),
        _ => None,
    }
}

/// The keys of all secrets.
pub fn secret_keys() -> Vec<String> {
    secrets("", &Config::fields())
}

/// The keys of the secrets within a `[[hosts]]` section.
pub fn host_secret_keys() -> Vec<String> {
    match shape_of("hosts", &Config::fields()) {
        Some(Shape::Tables(fields)) => secrets("", &fields),
        _ => Vec::new(),
    }
}

/// The keys of all secrets in the schema, except those in lists of sections such as `[[hosts]]`.
fn secrets(prefix: &str, fields: &[Field]) -> Vec<String> {
    let mut keys = Vec::new();
    for field in fields {
        let key = join(prefix, field.name);
        match &field.shape {
            Shape::Secret => keys.push(key),
            Shape::Table(fields) => keys.extend(secrets(&key, fields)),
            _ => {}
        }
    }
    keys
}

/// The key and value of each secret that is set in `values`, including those in lists of sections.
fn secret_values<'v>(
    prefix: &str,
    values: &'v mut Dict,
    fields: &[Field],
) -> Vec<(String, &'v mut String)> {
    let mut found = Vec::new();
    for (name, value) in values {
        let Some(field) = fields.iter().find(|field| field.name == name) else {
            continue;
        };
        let key = join(prefix, name);
        match (value, &field.shape) {
            (Value::String(_, text), Shape::Secret) => found.push((key, text)),
            (Value::Dict(_, below), Shape::Table(fields)) => {
                found.extend(secret_values(&key, below, fields));
            }
            (Value::Array(_, items), Shape::Tables(fields)) => {
                for (place, item) in items.iter_mut().enumerate() {
                    if let Value::Dict(_, below) = item {
                        found.extend(secret_values(&format!("{key}.{place}"), below, fields));
                    }
                }
            }
            _ => {}
        }
    }
    found
}

/// The name of the secret, if `name` is its `_file` variant: `dsn` for `dsn_file`.
fn secret_of_file_key<'a>(name: &'a str, fields: &[Field]) -> Option<&'a str> {
    let secret = name.strip_suffix("_file")?;
    fields
        .iter()
        .any(|f| f.name == secret && f.shape == Shape::Secret)
        .then_some(secret)
}

/// Sets the value at this path. Returns false if it is already set, or if a part of the path is not a section.
fn insert(values: &mut Dict, path: &[&str], value: Value) -> bool {
    match path {
        [] => false,
        [name] => values.insert(*name, value).is_none(),
        [name, rest @ ..] => {
            let section = values.entry(*name);
            match section.or_insert_with(|| Value::Dict(Tag::Default, Dict::new())) {
                Value::Dict(_, section) => insert(section, rest, value),
                _ => false,
            }
        }
    }
}

/// Whether `values` sets this dotted key or something below it. A list counts as setting every key below it, because merging
/// replaces a list as a whole: none of its entries can come from an earlier layer.
fn contains_key(values: &Dict, key: &str) -> bool {
    let (first, rest) = match key.split_once('.') {
        Some((first, rest)) => (first, Some(rest)),
        None => (key, None),
    };
    match (values.get(first), rest) {
        (Some(_), None) | (Some(Value::Array(..)), _) => true,
        (Some(Value::Dict(_, below)), Some(rest)) => contains_key(below, rest),
        _ => false,
    }
}

pub(crate) fn join(prefix: &str, name: &str) -> String {
    if prefix.is_empty() {
        name.to_owned()
    } else {
        format!("{prefix}.{name}")
    }
}

/// Parses a TOML value. Anything else is taken as a string.
fn parse_value(text: &str) -> Value {
    let parsed = toml::from_str::<Dict>(&format!("value = {text}"));
    match parsed
        .ok()
        .as_mut()
        .and_then(|values| values.remove("value"))
    {
        Some(value) => value,
        None => text.into(),
    }
}

fn unquote(text: &str) -> String {
    let within = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    within('"').or(within('\'')).unwrap_or(text).to_owned()
}

/// The number of the line that sets a dotted key in a TOML text.
fn line_of(text: &str, key: &str) -> Option<usize> {
    use toml::de::{DeTable, DeValue};
    let root = DeTable::parse(text).ok()?;
    let mut at = None;
    let mut value = DeValue::Table(root.into_inner());
    for part in key.split('.') {
        let next = match value {
            DeValue::Table(mut table) => {
                let name = table.keys().find(|k| k.get_ref() == part)?.clone();
                let found = table.remove(&name)?;
                at = Some(name.span().start);
                found
            }
            DeValue::Array(array) => {
                let found = array.into_iter().nth(part.parse().ok()?)?;
                at = Some(found.span().start);
                found
            }
            _ => break,
        };
        value = next.into_inner();
    }
    at.map(|at| text[..at].matches('\n').count() + 1)
}

//! Hints for configuration errors: the key that was probably meant, and the right syntax for the file, the environment or the
//! command line.

use figment::value::Value;

use crate::layers::join;
use crate::schema::{Field, Shape};

/// Section names that other programs use, each with Eider's name for it.
const OTHER_NAMES: &[(&str, &str)] = &[
    ("log", "logging"),
    ("logs", "logging"),
    ("database", "storage"),
    ("db", "storage"),
    ("ssl", "tls"),
    ("certificates", "tls"),
    ("domains", "hosts"),
    ("ports", "listeners"),
];

/// The syntax of a configuration source. Hints use the same syntax as the source of the mistake.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Syntax {
    Toml,
    Environment,
    CommandLine,
}

impl Syntax {
    /// Formats a key and its value as an environment variable or a `--set` argument.
    fn assignment(self, key: &str, value: &str) -> String {
        match self {
            Self::Environment => {
                let name = key.to_ascii_uppercase().replace('.', "__");
                format!("EIDER_{name}={value}")
            }
            _ => format!("--set {key}={value}"),
        }
    }

    /// Explains how to set a section in the environment or on the command line, which have no section headers.
    pub fn section(self, key: &str, value: &Value, shape: &Shape) -> Option<String> {
        // `Shape::Table` is one section, and `Shape::Tables` a list of sections. A key such as `hosts.0` is an entry of a list.
        let (list, index) = key.rsplit_once('.').unwrap_or((key, ""));
        let is_entry = index.parse::<usize>().is_ok();
        let entry = |key: &str, fields: &[Field]| {
            let first = fields.first().map_or("", |field| field.name);
            let value = match value.as_str() {
                Some(text) if !must_be_hidden(key, value, shape) => format!("{text:?}"),
                _ => "…".to_owned(),
            };
            let example = self.assignment(key, &format!("'[{{{first} = {value}}}]'"));
            format!("is a list of sections: write {example}")
        };
        match shape {
            _ if self == Self::Toml => None,
            Shape::Table(fields) if is_entry => Some(entry(list, fields)),
            Shape::Tables(fields) => Some(entry(key, fields)),
            Shape::Table(fields) => {
                let first = fields.first().map_or("", |field| field.name);
                let example = self.assignment(&join(key, first), "…");
                Some(format!(
                    "is a section: set its keys one by one, for example {example}"
                ))
            }
            Shape::Map(_) => {
                let example = self.assignment(key, "'{NAME = …}'");
                Some(format!("is a table of names and values: write {example}"))
            }
            _ => None,
        }
    }

    /// A hint for an unknown key: the key that was probably meant, or the section that it belongs in.
    pub fn hint(self, name: &str, fields: &[Field], root: &[Field]) -> String {
        let meant = OTHER_NAMES.iter().find(|(other, _)| *other == name);
        let meant = meant.and_then(|(_, own)| fields.iter().find(|field| field.name == *own));
        if let Some(field) = meant {
            return format!("; did you mean \"{}\"?", field.name);
        }
        let closest = fields
            .iter()
            .map(|field| (strsim::levenshtein(field.name, name), field.name));
        match closest.min() {
            Some((distance, closest)) if distance <= 2.max(closest.len() / 3) => {
                return format!("; did you mean \"{closest}\"?");
            }
            _ => {}
        }
        match section_of(name, "", root) {
            Some((_, header)) if self == Self::Toml => format!("; it belongs under {header}"),
            Some((section, _)) => format!("; it belongs in the section {section}"),
            None => "; `eider config example` lists all options".to_owned(),
        }
    }
}

/// Whether a value of the wrong type must be hidden in the error, because it may be a secret. A bare domain given in place of a
/// `[[hosts]]` section is safe to show.
pub(crate) fn must_be_hidden(key: &str, value: &Value, shape: &Shape) -> bool {
    let is_host = key.trim_end_matches(|c: char| c == '.' || c.is_ascii_digit()) == "hosts";
    let is_domain = value
        .as_str()
        .is_some_and(|text| !text.contains(['=', ':']));
    holds_secret(shape) && !(is_host && is_domain)
}

/// Whether a value of this shape can have a secret in it.
pub(crate) fn holds_secret(shape: &Shape) -> bool {
    match shape {
        Shape::Secret => true,
        Shape::Table(fields) | Shape::Tables(fields) => {
            fields.iter().any(|field| holds_secret(&field.shape))
        }
        _ => false,
    }
}

/// The section that has a key of this name, and its header.
fn section_of(name: &str, path: &str, fields: &[Field]) -> Option<(String, String)> {
    fields.iter().find_map(|field| {
        let path = join(path, field.name);
        let (below, header) = match &field.shape {
            Shape::Table(below) => (below, format!("[{path}]")),
            Shape::Tables(below) => (below, format!("[[{path}]]")),
            _ => return None,
        };
        let is_here = below.iter().any(|field| field.name == name);
        if is_here {
            Some((path, header))
        } else {
            section_of(name, &path, below)
        }
    })
}

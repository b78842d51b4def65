//! Hints for configuration errors: the key that was probably meant, and the right syntax for the file, the environment or the
//! command line.

use figment::value::Value;

use crate::layers::{distance, join};
use crate::schema::{Field, Shape};

/// What people call sections in other programs.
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

/// How a layer is written, for advice that fits it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Writing {
    Toml,
    Environment,
    CommandLine,
}

impl Writing {
    /// A key with its value, outside of a file.
    fn assignment(self, key: &str, value: &str) -> String {
        match self {
            Self::Environment => {
                let name = key.to_ascii_uppercase().replace('.', "__");
                format!("EIDER_{name}={value}")
            }
            _ => format!("--set {key}={value}"),
        }
    }

    /// What to write for a section outside of a file, where there are no headers.
    pub fn section(self, key: &str, value: &Value, shape: &Shape) -> Option<String> {
        let (list, place) = key.rsplit_once('.').unwrap_or((key, ""));
        let is_entry = place.parse::<usize>().is_ok();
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

    /// What is meant by a key that is not among the fields, or where it belongs.
    pub fn hint(self, name: &str, fields: &[Field], root: &[Field]) -> String {
        let meant = OTHER_NAMES.iter().find(|(other, _)| *other == name);
        let meant = meant.and_then(|(_, own)| fields.iter().find(|field| field.name == *own));
        if let Some(field) = meant {
            return format!("; did you mean \"{}\"?", field.name);
        }
        let near = fields
            .iter()
            .map(|field| (distance(field.name, name), field.name));
        match near.min() {
            Some((distance, near)) if distance <= 2.max(near.len() / 3) => {
                return format!("; did you mean \"{near}\"?");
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

/// Whether a value that does not fit its shape may be a secret. A domain in place of a host's section is none.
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

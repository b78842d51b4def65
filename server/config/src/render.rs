//! Generates the example configuration file from the schema.
//!
//! The first characters of a line, called its `mark` here, tell three kinds of comments apart: `# text` is documentation,
//! `#key = value` is a default, and `##key = value` is an example that is not a default.

use std::fmt::Write;

use crate::Config;
pub use crate::reference::reference;
use crate::schema::{Describe, Field, Shape};

const HEAD: &str = "\
# Eider's configuration: every option, with its default.
#
# All options are optional, and the commented-out values are the defaults. To change one, remove the #
# before its key. Lines that start with ## are examples, not defaults.
# Check the file with: eider --config FILE config check
#
# Environment variables (EIDER_STORAGE__ENGINE=postgres sets storage.engine) override this file, and the
# command line (--set storage.engine=postgres) overrides both. Options marked as secret can be read from a
# file (`dsn_file = \"/run/secrets/dsn\"`) or from a systemd credential named after the key (`storage.dsn`).
# Relative paths start from the directory of this file.
# Sizes and durations can have a unit, in quotes: \"16 MiB\", \"10 minutes\".
";

/// The documented example: TOML in which every option is commented out with its default.
pub fn example() -> String {
    let mut text = HEAD.to_owned();
    section(&mut text, "", &Config::fields(), None);
    text
}

/// Writes a section's keys, then its subsections. `shown` has values to show instead of the defaults.
fn section(out: &mut String, path: &str, fields: &[Field], shown: Option<&toml::Table>) {
    let mark = if path.is_empty() || shown.is_none() {
        "#"
    } else {
        "##"
    };
    for field in fields {
        if !matches!(field.shape, Shape::Table(_) | Shape::Tables(_)) {
            leaf(out, field, mark);
        }
    }
    for field in fields {
        let path = if path.is_empty() {
            field.name.to_owned()
        } else {
            format!("{path}.{}", field.name)
        };
        match &field.shape {
            Shape::Table(below) => {
                out.push('\n');
                doc(out, &field.doc);
                let _ = writeln!(
                    out,
                    "{}[{path}]",
                    if mark == "#" && shown.is_none() {
                        ""
                    } else {
                        mark
                    }
                );
                section(out, &path, below, shown);
            }
            Shape::Tables(below) => tables(out, &path, field, below),
            _ => {}
        }
    }
}

/// Writes a list of sections: the default entries, or one made of defaults to show the keys.
fn tables(out: &mut String, path: &str, field: &Field, below: &[Field]) {
    out.push('\n');
    doc(out, &field.doc);
    let empty = Vec::new();
    let entries = match &field.default {
        Some(toml::Value::Array(entries)) => entries,
        _ => &empty,
    };
    let Some(toml::Value::Table(first)) = entries.first() else {
        let _ = writeln!(out, "##[[{path}]]");
        entry(out, path, below, &toml::Table::new(), "##");
        return;
    };
    let _ = writeln!(out, "#[[{path}]]");
    entry(out, path, below, first, "#");
    for other in entries.iter().skip(1).filter_map(toml::Value::as_table) {
        let _ = writeln!(out, "\n#[[{path}]]");
        for field in below {
            let value = other.get(field.name);
            if value != field.default.as_ref() {
                assignment(out, field, value, "#");
            }
        }
    }
}

/// Writes the keys of one entry in a list of sections, with its `values` or else the defaults.
fn entry(out: &mut String, path: &str, fields: &[Field], values: &toml::Table, mark: &str) {
    let mut tables = Vec::new();
    for field in fields {
        if let Shape::Table(below) | Shape::Tables(below) = &field.shape {
            tables.push((field, below));
            continue;
        }
        doc(out, &full_doc(field));
        let value = values.get(field.name).or(field.default.as_ref());
        assignment(out, field, value, mark);
    }
    // Tables come last, because every key after a table's header belongs to it.
    for (field, below) in tables {
        let path = format!("{path}.{}", field.name);
        doc(out, &field.doc);
        let _ = match &field.shape {
            Shape::Tables(_) => writeln!(out, "{mark}[[{path}]]"),
            _ => writeln!(out, "{mark}[{path}]"),
        };
        let empty = toml::Table::new();
        let values = values.get(field.name).and_then(toml::Value::as_table);
        entry(out, &path, below, values.unwrap_or(&empty), mark);
    }
}

fn leaf(out: &mut String, field: &Field, mark: &str) {
    doc(out, &full_doc(field));
    assignment(out, field, field.default.as_ref(), mark);
}

/// The documentation, and the words of a choice with their meanings.
pub(crate) fn full_doc(field: &Field) -> String {
    let mut text = field.doc.clone();
    let choices = match &field.shape {
        Shape::Choice(choices) => choices,
        Shape::List(of) | Shape::Map(of) => match &**of {
            Shape::Choice(choices) => choices,
            _ => return text,
        },
        _ => return text,
    };
    for (word, meaning) in choices {
        let _ = write!(text, "\n  \"{word}\": {meaning}");
    }
    text
}

fn doc(out: &mut String, text: &str) {
    for line in text.lines() {
        let _ = writeln!(out, "# {line}");
    }
}

fn assignment(out: &mut String, field: &Field, value: Option<&toml::Value>, mark: &str) {
    let name = field.name;
    let _ = match (value, &field.shape) {
        (Some(toml::Value::Table(empty)), Shape::Map(_)) if empty.is_empty() => {
            writeln!(out, "{mark}{name} = {{}}")
        }
        (Some(value), _) => writeln!(out, "{mark}{name} = {value}"),
        (None, Shape::Secret) => writeln!(
            out,
            "##{name} = \"…\"   # secret; or {name}_file = \"PATH\""
        ),
        (None, shape) => writeln!(out, "##{name} = <{}>", shape.words()),
    };
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::Config;
    use crate::load::from_text;

    /// The example with the `#` removed before each default. Documentation and `##` examples stay comments.
    fn uncommented() -> String {
        let lines = example();
        let lines = lines.lines().map(|line| match line.strip_prefix('#') {
            Some(rest) if !rest.starts_with([' ', '#']) => rest,
            _ => line,
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn example_is_valid_and_says_the_defaults() {
        let as_is = from_text(Path::new("eider.toml"), &example()).unwrap();
        assert_eq!(as_is, Config::default());
        let all = from_text(Path::new("eider.toml"), &uncommented());
        let all = all.unwrap_or_else(|e| panic!("{e}\n{}", uncommented()));
        assert_eq!(
            all,
            Config {
                data_directory: all.data_directory.clone(),
                ..Config::default()
            }
        );
    }

    #[test]
    fn example_names_every_key() {
        fn check(path: &str, fields: &[Field], text: &str) {
            for field in fields {
                assert!(
                    !field.doc.trim().is_empty(),
                    "{path}.{} is not documented",
                    field.name
                );
                match &field.shape {
                    Shape::Table(below) | Shape::Tables(below) => {
                        assert!(
                            text.contains(&format!("{}]", field.name)),
                            "{path}.{}",
                            field.name
                        );
                        check(field.name, below, text);
                    }
                    _ => assert!(
                        text.contains(&format!("#{} = ", field.name)),
                        "{path}.{} is not in the example",
                        field.name
                    ),
                }
            }
        }
        check("", &Config::fields(), &example());
    }

    /// Collects the source code that may use options. Leaves out tests, and code that only validates or lists options.
    fn code(folder: &Path, text: &mut String) {
        const SKIPPED: &[&str] = &["tests", "validate", "import", "storage", "xmpp", "turn"];
        const SKIPPED_FILES: &[&str] = &[
            "tests.rs",
            "validate.rs",
            "address_syntax.rs",
            "render.rs",
            "reference.rs",
            "reload.rs",
        ];
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_str().unwrap();
            if path.is_dir() && !SKIPPED.contains(&name) {
                code(&path, text);
            } else if name.ends_with(".rs") && !SKIPPED_FILES.contains(&name) {
                let file = std::fs::read_to_string(&path).unwrap();
                text.push_str(file.split("#[cfg(test)]\nmod tests {").next().unwrap());
            }
        }
    }

    /// Whether the code reads a field of this name. Fields of different structs with the same name are not distinguished.
    fn is_read(name: &str, code: &str) -> bool {
        let ends =
            |rest: &str| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_' || c == '(');
        let field = format!(".{name}");
        let reads = code.match_indices(&field);
        reads.map(|(at, found)| &code[at + found.len()..]).any(ends)
    }

    #[test]
    fn every_option_is_obeyed() {
        fn check(path: &str, fields: &[Field], code: &str) {
            for field in fields {
                let path = format!("{path}.{}", field.name);
                match &field.shape {
                    Shape::Table(below) | Shape::Tables(below) => check(&path, below, code),
                    _ => assert!(is_read(field.name, code), "nothing reads {path}"),
                }
            }
        }
        let mut text = String::new();
        code(
            Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/..")),
            &mut text,
        );
        assert!(!is_read("no_such_option", &text));
        check("", &Config::fields(), &text);
    }
}

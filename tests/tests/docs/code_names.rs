//! Checks that the files and identifiers in the code spans of the developers' pages still exist.
//!
//! The source is split into words, not parsed. A name therefore passes as long as any code uses it, unless the page also names
//! its type, its module or its file. Single words in lower case are not checked.

use std::collections::HashSet;
use std::fs;

use anyhow::{Context, Result};
use eider_tests::harness::repository;

use super::{pages, report, tracked_files};

const PAGES: &[&str] = &[
    "CONTRIBUTING.md",
    "docs/develop/*.md",
    "docs/internals/*.md",
    "raft-store/*.md",
];

/// The files that are searched for names. The scripts of the tests are included for their environment variables.
const SOURCES: &[&str] = &[
    "*.rs",
    "server/*.sql",
    "web/chat/*.js",
    "web/client/*.js",
    "tests/*.js",
    "tests/*.py",
    "tests/*run",
    "docker/Dockerfile",
    "packaging/push",
    "packaging/release",
    ":!tests/tests/docs/code_names.rs",
    ":!web/chat/dist",
    ":!web/chat/vendor",
    ":!web/client/cjs",
    ":!web/client/vendor",
];

/// Code spans that only look like a path or a name in this repository.
const EXCEPTIONS: &[&str] = &[
    "CLOCK_BOOTTIME",
    "arrivals/",
    "close_notify",
    "schema/N/usable_from",
    "service/node",
    "vVERSION",
];

/// The word after one of these counts as declared. So does the first word of a line, which covers fields and variants.
const KEYWORDS: &[&str] = &[
    "const", "crate", "enum", "fn", "for", "impl", "pub", "static", "struct", "super", "trait",
    "type",
];

/// The names in one source file, without its `//` comments.
#[derive(Default)]
struct Source {
    path: String,
    /// Has `a::b` as well as `a` and `b`.
    used: HashSet<String>,
    declared: HashSet<String>,
}

impl Source {
    fn parse(path: &str, text: &str) -> Source {
        let mut source = Source {
            path: path.to_owned(),
            ..Source::default()
        };
        for line in text.lines() {
            if line.trim_start().starts_with("//") {
                continue;
            }
            let words = line
                .split(|c: char| !is_name_character(c) && c != ':')
                .map(|word| word.trim_matches(':'))
                .filter(|word| !word.is_empty());
            let mut is_declared = true;
            for word in words {
                source.used.insert(word.to_owned());
                if word.contains(':') {
                    source.used.extend(word.split(':').map(str::to_owned));
                }
                if is_declared {
                    source.declared.insert(word.to_owned());
                }
                is_declared = KEYWORDS.contains(&word);
            }
        }
        source
    }

    /// Whether the file uses `name` as it is written, or declares its last part and belongs to the parts before that.
    fn has(&self, name: &str) -> bool {
        if self.used.contains(name) {
            return true;
        }
        let Some((owners, item)) = name.rsplit_once("::") else {
            return false;
        };
        let is_owner = |owner: &str| {
            owner == "tests" || self.declared.contains(owner) || self.path.contains(owner)
        };
        self.declared.contains(item) && owners.split("::").all(is_owner)
    }
}

fn is_name_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// Whether a code span looks like a file or a directory in the repository.
fn is_path(span: &str) -> bool {
    let is_outside = span.starts_with('/') || span.starts_with("target/");
    let is_plain = span
        .chars()
        .all(|c| is_name_character(c) || "./-".contains(c));
    is_plain && !is_outside && (span.contains('/') || span.ends_with(".rs"))
}

/// Whether `path` names `file` or a directory above it. Pages leave out the start of a path, such as `server/`.
fn is_within(file: &str, path: &str) -> bool {
    let path = path.trim_start_matches("../").trim_end_matches('/');
    format!("/{file}/").contains(&format!("/{path}/"))
}

/// The identifier in a code span, without arguments, if it is more than a word in lower case.
fn identifier(span: &str) -> Option<&str> {
    let name = span.split(['(', '<']).next()?;
    let is_word = |part: &str| !part.is_empty() && part.chars().all(is_name_character);
    let is_distinctive = name.contains(|c: char| c.is_ascii_uppercase() || c == '_' || c == ':');
    (is_distinctive && name.split("::").all(is_word)).then_some(name)
}

/// A code span that refers to the repository.
#[derive(Debug)]
enum Mention<'a> {
    Path(&'a str),
    Name(&'a str),
    /// Two spans with the word "in" between them.
    NameInPath {
        name: &'a str,
        path: &'a str,
    },
}

impl Mention<'_> {
    fn exists(&self, files: &[String], sources: &[Source]) -> bool {
        match self {
            Mention::Path(path) => files.iter().any(|file| is_within(file, path)),
            Mention::Name(name) => sources.iter().any(|source| source.has(name)),
            Mention::NameInPath { name, path } => sources
                .iter()
                .any(|source| source.has(name) && is_within(&source.path, path)),
        }
    }
}

fn mentions(line: &str) -> Vec<Mention<'_>> {
    let parts: Vec<&str> = line.split('`').collect();
    let mut found = Vec::new();
    for (index, span) in parts.iter().copied().enumerate().skip(1).step_by(2) {
        if EXCEPTIONS.contains(&span) {
            continue;
        }
        if is_path(span) {
            found.push(Mention::Path(span));
        } else if let Some(name) = identifier(span) {
            found.push(match parts[index + 1..] {
                [" in ", path, ..] if is_path(path) => Mention::NameInPath { name, path },
                _ => Mention::Name(name),
            });
        }
    }
    found
}

#[test]
fn named_code_exists() -> Result<()> {
    let files = tracked_files(&["*"])?;
    let mut sources = Vec::new();
    for path in tracked_files(SOURCES)? {
        let text = fs::read_to_string(repository().join(&path));
        let text = text.with_context(|| format!("cannot read {path}"))?;
        sources.push(Source::parse(&path, &text));
    }
    let mut checked = 0;
    let mut faults = Vec::new();
    for page in pages(PAGES)? {
        for (number, line) in &page.prose {
            for mention in mentions(line) {
                checked += 1;
                if !mention.exists(&files, &sources) {
                    faults.push(format!(
                        "{}:{number}: {mention:?} not found; if it is not code, add it to EXCEPTIONS in {}",
                        page.name,
                        file!()
                    ));
                }
            }
        }
    }
    report("paths and names", checked, &faults);
    Ok(())
}

#[test]
fn moved_code_is_found() {
    let router = "mod blocked;\n// OldName\nimpl Router {\n    fn check_blocking() {}\n}";
    let sources = [
        Source::parse("server/c2s/router.rs", router),
        Source::parse("server/config/keys.rs", "const OWN: Keys = Keys::new();"),
    ];
    let files: Vec<String> = sources.iter().map(|source| source.path.clone()).collect();
    for (line, exists) in [
        ("`c2s/router.rs`", true),
        ("`server/config/`", true),
        ("`Router::check_blocking(…)`", true),
        ("`keys::OWN`", true),
        ("`Keys::new`", true),
        ("`OWN` in `config/keys.rs`", true),
        ("`config/router.rs`", false),
        ("`outer.rs`", false),
        ("`Router::blocked`", false),
        ("`Session::check_blocking`", false),
        ("`OldName`", false),
        ("`OWN` in `c2s/router.rs`", false),
    ] {
        assert_eq!(mentions(line)[0].exists(&files, &sources), exists, "{line}");
    }
    assert!(
        mentions("Run `eider check`, `psql`, `/usr/bin/eider` or `target/debug/loss`.").is_empty()
    );
}

//! Checks that the tests, files and sections named in documents, comments and manifests exist.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn sources(dir: &Path, into: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).expect("the source directory is readable") {
        let path = entry.expect("listed").path();
        if path.is_dir() {
            sources(&path, into);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            into.push(path);
        }
    }
}

fn all(dirs: &[&str]) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    dirs.iter()
        .for_each(|dir| sources(&root().join(dir), &mut paths));
    assert!(
        paths.len() > 10,
        "too few source files found: {}",
        paths.len()
    );
    paths
}

/// The code spans of a Markdown text.
fn spans(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Functions, the simulation's scenarios and scripts, and modules.
fn names() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for path in all(&["src", "tests"]) {
        let ends = |letter: char| !letter.is_alphanumeric() && letter != '_';
        for line in read(&path).lines() {
            let words: Vec<&str> = line.split(ends).filter(|word| !word.is_empty()).collect();
            let after = |what: &str| words.windows(2).find(|pair| pair[0] == what);
            names.extend(after("fn").map(|pair| pair[1].to_owned()));
            names.extend(after("script").map(|pair| pair[1].to_owned()));
            // A line of `scenarios!`: its name, its constant, how many seeds.
            if let [name, constant, seeds] = words[..]
                && constant
                    .chars()
                    .all(|letter| letter == '_' || letter.is_uppercase())
                && seeds.parse::<u32>().is_ok()
            {
                names.insert(name.to_owned());
            }
        }
        let parts = path.iter().map(|part| part.to_string_lossy());
        names.extend(parts.map(|part| part.trim_end_matches(".rs").to_owned()));
    }
    names
}

/// A code span with `::` names a test, or a module if it ends in `*`.
#[test]
fn tests_that_a_page_names_are_there() {
    let names = names();
    let is_there = |name: &str| {
        let name = name.trim_end_matches("::*");
        let last = name.rsplit("::").next().unwrap_or_default();
        match last.strip_suffix('…') {
            Some(beginning) => names.iter().any(|name| name.starts_with(beginning)),
            None => names.contains(last),
        }
    };
    let page = read(&root().join("tests/README.md"));
    let named: Vec<&str> = spans(&page).filter(|span| span.contains("::")).collect();
    for name in &named {
        assert!(is_there(name), "tests/README.md names {name}");
    }
    assert!(named.len() > 100, "only {} test names found", named.len());
}

#[test]
fn files_that_a_page_names_are_there() {
    let mut named = 0;
    for page in ["DESIGN.md", "tests/README.md"] {
        let text = read(&root().join(page));
        let is_path = |span: &&str| {
            let named = span.contains('/') || span.ends_with(".rs");
            // Not a pattern, a command, or a line of openraft's source.
            named && !span.contains([' ', '*', ':'])
        };
        for path in spans(&text).filter(is_path) {
            named += 1;
            let within = ["", "src", "tests"].map(|dir| root().join(dir).join(path));
            let found = within.iter().any(|path| path.exists());
            assert!(found, "{page} names {path}");
        }
    }
    assert!(named > 40, "only {named} references found");
}

/// The form of a reference: raft-store/DESIGN.md, "Leases".
#[test]
fn sections_that_comments_name_are_there() {
    let page = read(&root().join("DESIGN.md"));
    let titles: Vec<&str> = page
        .lines()
        .filter_map(|line| line.strip_prefix("## "))
        .collect();
    let mut files = all(&["src", "examples", "tests"]);
    files.push(root().join("../Cargo.toml"));
    let mut named = 0;
    for path in files {
        let text = read(&path);
        // A reference may go on in the next line of a comment.
        let lines = text
            .lines()
            .map(|line| line.trim_start().trim_start_matches(['/', '!', '#']).trim());
        let text = lines.collect::<Vec<_>>().join(" ");
        for after in text.split("raft-store/DESIGN.md, \"").skip(1) {
            named += 1;
            let title = after.split('"').next().unwrap_or_default();
            let found = titles.contains(&title);
            assert!(found, "{} names \"{title}\"", path.display());
        }
    }
    assert!(named > 2, "only {named} references found");
}

/// openraft is pinned to the version whose source was reviewed, and is used only in `src/raft`.
#[test]
fn openraft_is_pinned_and_named_in_one_place() {
    let workspace = read(&root().join("../Cargo.toml"));
    assert!(workspace.contains("openraft = { version = \"=0.9.26\""));
    let lock = read(&root().join("../Cargo.lock"));
    assert!(lock.contains("name = \"openraft\"\nversion = \"0.9.26\"\n"));
    for path in all(&["src", "examples", "tests"]) {
        let inside = path.starts_with(root().join("src/raft"));
        let code = read(&path);
        let mut lines = code.lines().map(|line| {
            let code = line.split("//").next();
            code.unwrap_or_default()
        });
        let names = lines.any(|line| line.contains("openraft::") || line.contains("use openraft"));
        let this = path.ends_with(file!().rsplit('/').next().unwrap_or_default());
        assert!(
            inside || this || !names,
            "{} names openraft",
            path.display()
        );
    }
}

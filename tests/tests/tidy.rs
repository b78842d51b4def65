//! Checks the repository's conventions that the compiler cannot: sizes, file headers, specification
//! references and stated reasons.

use std::fs;
use std::path::{Path, PathBuf};

use eider_tests::harness::repository;

const FUNCTION_LINES: usize = 70;
const FILE_LINES: usize = 600;
const FILE_LINES_AT_MOST: usize = 1_000;

/// Files over the limit that wait to be split. This list only shrinks.
const LONG_FILES: [&str; 0] = [];
/// Functions over the limit that wait to be split, each with its file. This list only shrinks.
const LONG_FUNCTIONS: [(&str, &str); 1] = [(
    "server/pubsub/src/tests/flow.rs",
    "access_models_say_what_is_missing",
)];
/// Files that may hold `unsafe`.
const UNSAFE_FILES: [&str; 0] = [];

/// The layers inside the two crates that have several, from the bottom up. A module may import its own layer and lower ones.
const LAYERS: [(&str, &[&str]); 2] = [
    (
        "server/net/src/",
        &["access", "stream", "listener", "calls web"],
    ),
    (
        "server/core/src/",
        &[
            "added_by automatic ban_lists destination spec",
            "peers",
            "hooks",
            "sessions",
            "account conversations gateway_permissions messages names presence push roster spam",
        ],
    ),
];

struct Source {
    /// Relative to the repository.
    name: String,
    text: String,
}

fn collect(directory: &Path, ending: &str, found: &mut Vec<PathBuf>) {
    let entries = fs::read_dir(directory).expect("the tree is readable");
    for entry in entries {
        let path = entry.expect("the tree is readable").path();
        let name = path
            .file_name()
            .and_then(|name| name.to_str())
            .unwrap_or_default();
        if path.is_dir() {
            if name != "target" && !name.starts_with('.') {
                collect(&path, ending, found);
            }
        } else if name.ends_with(ending) {
            found.push(path);
        }
    }
}

fn sources(ending: &str) -> Vec<Source> {
    let mut paths = Vec::new();
    collect(repository(), ending, &mut paths);
    paths.sort();
    let read = |path: PathBuf| {
        let text = fs::read_to_string(&path).expect("sources are UTF-8");
        let name = path.strip_prefix(repository()).expect("below the root");
        Source {
            name: name.display().to_string(),
            text,
        }
    };
    paths.into_iter().map(read).collect()
}

/// Fails with all findings at once.
fn report(findings: Vec<String>) {
    assert!(
        findings.is_empty(),
        "{} findings:\n{}",
        findings.len(),
        findings.join("\n")
    );
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn begins_function(line: &str) -> bool {
    let words: Vec<&str> = line.split_whitespace().collect();
    let before = words.iter().take_while(|word| **word != "fn").count();
    let qualifier = |word: &&str| {
        ["pub", "async", "const", "extern", "unsafe"].contains(word)
            || word.starts_with("pub(")
            || word.starts_with("crate::")
    };
    before < words.len() && words[..before].iter().all(qualifier)
}

/// The number of lines that are neither blank nor only a comment.
fn lines_of_code(lines: &[&str]) -> usize {
    lines
        .iter()
        .map(|line| line.trim_start())
        .filter(|line| !line.is_empty() && !line.starts_with("//"))
        .count()
}

/// The lines of code of the function that starts at line `at`, up to the closing brace with the same
/// indentation.
fn function_length(lines: &[&str], at: usize) -> usize {
    let depth = indent(lines[at]);
    for (offset, line) in lines[at..].iter().enumerate() {
        let closes = indent(line) == depth && line.trim_start().starts_with('}');
        let declared = line.ends_with(';') && indent(line) == depth;
        if closes || declared || (offset == 0 && line.ends_with('}')) {
            return lines_of_code(&lines[at..=at + offset]);
        }
    }
    0
}

/// The name of the function that begins in this line.
fn function_name(line: &str) -> &str {
    let behind = line.split_once("fn ").map_or("", |(_, behind)| behind);
    let end = behind.find(|c: char| !c.is_alphanumeric() && c != '_');
    &behind[..end.unwrap_or(behind.len())]
}

#[test]
fn functions_are_short() {
    let mut findings = Vec::new();
    let mut stale = LONG_FUNCTIONS.to_vec();
    for source in sources(".rs") {
        let lines: Vec<&str> = source.text.lines().collect();
        for at in 0..lines.len() {
            if !begins_function(lines[at]) {
                continue;
            }
            let (length, name) = (function_length(&lines, at), function_name(lines[at]));
            let listed = (source.name.as_str(), name);
            if length > FUNCTION_LINES && !LONG_FUNCTIONS.contains(&listed) {
                findings.push(format!(
                    "{}:{}: {length} lines of code",
                    source.name,
                    at + 1
                ));
            }
            stale.retain(|entry| length <= FUNCTION_LINES || *entry != listed);
        }
    }
    for (file, name) in stale {
        findings.push(format!(
            "{file}: {name} is no longer long, take it off the list"
        ));
    }
    report(findings);
}

/// Each supported specification has a protocol script that names it, in its own name or in a comment.
#[test]
fn specifications_have_scripts() {
    let named: Vec<String> = sources(".script")
        .into_iter()
        .map(|script| {
            let comments = script.text.lines().filter(|line| line.starts_with('#'));
            let comments: String = comments.collect();
            format!("{} {comments}", script.name).to_uppercase()
        })
        .collect();
    let mut findings = Vec::new();
    for source in sources(".rs")
        .iter()
        .filter(|source| source.name.starts_with("server/") && source.text.contains(": Spec = "))
    {
        let numbers = source.text.lines().filter_map(|line| {
            let number = line.trim().strip_prefix("number: ")?.strip_suffix(',')?;
            number.parse::<u32>().ok()
        });
        for number in numbers {
            let wanted = format!("XEP-{number:04}");
            if !named.iter().any(|script| script.contains(&wanted)) {
                findings.push(format!("{}: no script names {wanted}", source.name));
            }
        }
    }
    report(findings);
}

/// The library in `tests/src` is not compiled as a test, so a unit test there would never run.
#[test]
fn the_test_tools_have_no_unit_tests_in_their_library() {
    // The storage crate's tests include these by path, and run their unit tests.
    let included = ["tests/src/harness/port.rs", "tests/src/harness/template.rs"];
    let misplaced = sources(".rs").into_iter().filter(|source| {
        source.name.starts_with("tests/src/")
            && source.text.contains("#[cfg(test)]")
            && !included.contains(&source.name.as_str())
    });
    let advice = |source: Source| format!("{}: move its tests to tests/tests/tools", source.name);
    report(misplaced.map(advice).collect());
}

#[test]
fn files_are_short() {
    let mut findings = Vec::new();
    for source in sources(".rs") {
        let all_lines: Vec<&str> = source.text.lines().collect();
        let lines = lines_of_code(&all_lines);
        let listed = LONG_FILES.contains(&source.name.as_str());

        if lines > FILE_LINES_AT_MOST || (lines > FILE_LINES && !listed) {
            findings.push(format!("{}: {lines} lines of code", source.name));
        }
        if listed && lines <= FILE_LINES {
            findings.push(format!(
                "{}: no longer long, take it off the list",
                source.name
            ));
        }
    }
    report(findings);
}

#[test]
fn files_begin_with_what_they_are() {
    let mut findings = Vec::new();
    for source in sources(".rs") {
        let first = source.text.lines().next().unwrap_or_default();
        if !first.starts_with("//! ") {
            findings.push(format!("{}: no module line", source.name));
        }
    }
    for source in sources(".script") {
        if !source.text.starts_with("# ") {
            findings.push(format!(
                "{}: no first line that says what it is about",
                source.name
            ));
        }
    }
    report(findings);
}

/// The first name in a module path or a file path.
fn top_module(path: &str) -> &str {
    let end = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    path.split(end).next().unwrap_or_default()
}

/// The top modules that a line names by `crate::`.
fn imported(line: &str) -> Vec<&str> {
    let code = line.split("//").next().unwrap_or_default();
    let parts = code.split("crate::").skip(1).flat_map(|path| {
        let list = path
            .strip_prefix('{')
            .and_then(|list| list.split('}').next());
        list.map_or(vec![path], |list| list.split(',').map(str::trim).collect())
    });
    parts
        .map(top_module)
        .filter(|part| !part.is_empty())
        .collect()
}

#[test]
fn modules_import_no_higher_layer() {
    let mut findings = Vec::new();
    for source in sources(".rs") {
        let inside = |(directory, layers)| Some((source.name.strip_prefix(directory)?, layers));
        let Some((path, layers)) = LAYERS.into_iter().find_map(inside) else {
            continue;
        };
        if path.contains("tests") || path == "lib.rs" {
            continue;
        }
        let layer = |module: &str| {
            layers
                .iter()
                .position(|names| names.split(' ').any(|name| name == module))
        };
        let own = layer(top_module(path));
        if own.is_none() {
            findings.push(format!("{}: add its module to LAYERS", source.name));
        }
        let code = source.text.split("#[cfg(test)]\nmod tests").next();
        for other in code.unwrap_or_default().lines().flat_map(imported) {
            if layer(other) > own {
                findings.push(format!("{}: must not import {other}", source.name));
            }
        }
    }
    report(findings);
}

/// Checks that a line cites specifications in the form `RFC 6121 §8.5.3` or `XEP-0280 §6`.
fn bad_reference(line: &str) -> Option<&'static str> {
    for (at, _) in line.match_indices("XEP") {
        let after = &line[at + 3..];
        let digits = after.trim_start_matches(['-', ' ']);
        let count = digits.chars().take_while(char::is_ascii_digit).count();
        if count > 0 && (!after.starts_with('-') || after.starts_with("- ") || count != 4) {
            return Some("a XEP is written XEP-0280");
        }
        if count == 4 && by_word(&digits[4..]) {
            return Some("a section is written §6");
        }
    }
    for (at, _) in line.match_indices("RFC") {
        let after = &line[at + 3..];
        let digits = after.trim_start_matches(['-', ' ']);
        let count = digits.chars().take_while(char::is_ascii_digit).count();
        if count > 0 && (!after.starts_with(' ') || after.starts_with("  ")) {
            return Some("an RFC is written RFC 6121");
        }
        if count > 0 && by_word(&digits[count..]) {
            return Some("a section is written §8.5.3");
        }
    }
    let loose = line.contains("§ ").then_some("§ stands before its number");
    loose.filter(|_| !line.contains('"'))
}

fn by_word(after: &str) -> bool {
    let after = after.trim_start_matches([',', ' ']).to_lowercase();
    ["section", "sec.", "chapter"]
        .iter()
        .any(|word| after.starts_with(word))
}

#[test]
fn references_have_one_form() {
    let mut findings = Vec::new();
    for source in sources(".rs") {
        if source.name.ends_with("tidy.rs") {
            continue;
        }
        for (at, line) in source.text.lines().enumerate() {
            let Some((_, comment)) = line.split_once("//") else {
                continue;
            };
            if let Some(why) = bad_reference(comment) {
                findings.push(format!(
                    "{}:{}: {why}: {}",
                    source.name,
                    at + 1,
                    line.trim()
                ));
            }
        }
    }
    report(findings);
}

/// The lines on which a log macro begins that formats a value with `Debug`.
fn debug_formatted_logs(text: &str) -> Vec<usize> {
    let mut lines = Vec::new();
    for level in ["trace", "debug", "info", "warn", "error", "span"] {
        for (at, _) in text.match_indices(&format!("{level}!(")) {
            let mut depth = 0;
            let length = text[at..].find(|c| {
                depth += i32::from(c == '(') - i32::from(c == ')');
                c == ')' && depth == 0
            });
            let call = &text[at..at + length.unwrap_or_default()];
            let call: String = call.split_whitespace().collect();
            if ["(?", ",?", "=?", "?}", "debug("]
                .iter()
                .any(|sign| call.contains(sign))
            {
                lines.push(text[..at].matches('\n').count() + 1);
            }
        }
    }
    lines
}

/// Log collectors parse the fields, and operators do not read Rust.
#[test]
fn logs_have_no_debug_formatting() {
    let sample =
        "info!(%a, b = c()?, \"d?\");\nwarn!(\n    ?a);\ninfo!(a = ?b);\nerror!(\"{a:?}\");";
    assert_eq!(debug_formatted_logs(sample), [4, 2, 5]);

    let mut findings = Vec::new();
    for source in sources(".rs") {
        if source.name.starts_with("server/") || source.name.starts_with("raft-store/src/") {
            let lines = debug_formatted_logs(&source.text).into_iter();
            findings.extend(lines.map(|line| format!("{}:{line}", source.name)));
        }
    }
    report(findings);
}

/// Whether a string has `(a, b) IN (SELECT … LIMIT n)`. SQLite reads the whole table for that, unless the limit is in an inner query.
fn has_limited_row_list(literal: &str) -> bool {
    let sql = Vec::from_iter(literal.split_whitespace()).join(" ");
    let mut lists = sql.split(") IN (SELECT ").skip(1);
    lists.any(|list| {
        list.split(['(', ')'])
            .next()
            .is_some_and(|outer| outer.contains(" LIMIT "))
    })
}

#[test]
fn batches_of_rows_use_their_index_on_sqlite() {
    assert!(has_limited_row_list(
        "(a, b) IN\n (SELECT a, b FROM t LIMIT 5)"
    ));

    let mut findings = Vec::new();
    for source in sources(".rs") {
        let is_for_sqlite =
            source.name.starts_with("server/storage/src/") && !source.name.contains("/postgres");
        if is_for_sqlite && source.text.split('"').any(has_limited_row_list) {
            let fix = "write `IN (SELECT * FROM (SELECT … LIMIT n) AS batch)`";
            findings.push(format!("{}: {fix}", source.name));
        }
    }
    report(findings);
}

#[test]
fn nothing_is_left_undone_or_unsafe() {
    // In parts, so that this file does not find itself.
    let banned = [
        concat!("todo", "!("),
        concat!("#[ig", "nore"),
        concat!("unimpl", "emented!("),
    ];
    let uncertain = concat!("uns", "afe ");
    let mut findings = Vec::new();
    for source in sources(".rs") {
        for (at, line) in source.text.lines().enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            let place = format!("{}:{}", source.name, at + 1);
            if let Some(word) = banned.iter().find(|word| code.contains(**word)) {
                findings.push(format!("{place}: {word}"));
            }
            let block = code.contains(uncertain) && !code.contains('"');
            if block && !UNSAFE_FILES.contains(&source.name.as_str()) {
                findings.push(format!("{place}: {uncertain}"));
            }
        }
    }
    report(findings);
}

#[test]
fn exceptions_to_lints_have_reasons() {
    let mut findings = Vec::new();
    for source in sources(".rs") {
        let lines: Vec<&str> = source.text.lines().collect();
        for (at, line) in lines.iter().enumerate() {
            let line = line.trim();
            let inner = ["#[allow(", "#![allow(", "#[expect(", "#![expect("];
            if !inner.iter().any(|start| line.starts_with(start)) {
                continue;
            }
            let above = at.checked_sub(1).map_or("", |above| lines[above].trim());
            let within = lines[at..]
                .iter()
                .take(5)
                .take_while(|line| !line.trim().is_empty());
            let reason = within.clone().any(|line| line.contains("reason = "));
            let remark = above.starts_with("// ") || line.contains("// ");
            if !reason && !remark {
                findings.push(format!("{}:{}: {line}", source.name, at + 1));
            }
        }
    }
    report(findings);
}

#[test]
fn dependencies_have_reasons() {
    let text = fs::read_to_string(repository().join("Cargo.toml")).expect("the manifest");
    let mut findings = Vec::new();
    let (mut inside, mut above) = (false, "");
    for line in text.lines() {
        if line.starts_with('[') {
            inside = line == "[workspace.dependencies]";
        } else if inside
            && line.contains(" = ")
            && !line.contains("path = ")
            && !above.starts_with("# ")
        {
            findings.push(format!("Cargo.toml: {line}"));
        }
        above = line;
    }
    for source in sources("Cargo.toml") {
        if source.name == "Cargo.toml" {
            continue;
        }
        for (at, line) in source.text.lines().enumerate() {
            if line.contains("version = \"") && line.contains('{') {
                findings.push(format!(
                    "{}:{}: versions stand in the root",
                    source.name,
                    at + 1
                ));
            }
        }
    }
    report(findings);
}

#[test]
fn the_checks_can_fail() {
    assert!(bad_reference(" see RFC6121").is_some());
    assert!(bad_reference(" see RFC 6121, section 8").is_some());
    assert!(bad_reference(" XEP 0280").is_some());
    assert!(bad_reference(" XEP-280").is_some());
    assert!(bad_reference(" RFC 6121 §8.5.3 and XEP-0280 §6, XEP-0198").is_none());
    assert!(begins_function("    pub(crate) async fn long() {"));
    assert!(!begins_function("    // the fn of it"));
    assert_eq!(function_name("    pub(crate) async fn long<T>() {"), "long");
    assert_eq!(imported("use crate::{tls, xep::disco};"), ["tls", "xep"]);
    assert_eq!(
        imported("let x = crate::clock::now(); // crate::c2s"),
        ["clock"]
    );
    let lines = ["fn a() {", "    x();", "}", "fn b() {}"];
    assert_eq!(function_length(&lines, 0), 3);
    assert_eq!(function_length(&lines, 3), 1);

    let spaced = ["fn a() {", "    // Why.", "", "    x(); // Why.", "}"];
    assert_eq!(function_length(&spaced, 0), 3);
}

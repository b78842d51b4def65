//! Tests the runner of the protocol scripts: its command line, the script language, patterns and the XML parser.
//! `tests/scripts/README.md` describes the options and the language.
//!
//! A *pass* is one run over the scripts: by TCP, WebSocket or BOSH, or on a cluster. A word on the command line selects the pass
//! of that name, or else the scripts whose names contain it. By default, the passes other than TCP run only a *sample* of the
//! scripts. In a `long` run, they also run the scripts that have their own configuration.

use anyhow::Result;
use eider_tests::scripts::options::{Options, Pass, runs_other_tests};
use eider_tests::scripts::parse::parse;
use eider_tests::scripts::pattern::{Values, matches};
use eider_tests::scripts::xml::{Item, parse_all, take};

fn options_of(line: &str) -> Result<Options> {
    Options::parse(line.split_whitespace().map(str::to_owned))
}

#[test]
fn words_select_passes_or_scripts() {
    let options = options_of("bosh --exact --nocapture").unwrap();
    assert_eq!(options.passes, [Pass::Bosh]);
    assert!(options.selects("xep-0045") && !options.long);

    let options = options_of("xep-0045 --test-threads 1 --skip=admin --skip cluster").unwrap();
    assert_eq!(options.passes, [Pass::Tcp, Pass::WebSocket, Pass::Bosh]);
    assert!(options.selects("xep-0045-enter"));
    assert!(!options.selects("xep-0045-admin") && !options.selects("xep-0060"));

    let options = options_of("--members").unwrap();
    assert!(options.passes == [Pass::Cluster] && options.long);
}

#[test]
fn only_the_default_run_samples() {
    assert!(options_of("--quiet").unwrap().samples());
    for line in ["bosh", "xep-0045", "--members"] {
        assert!(!options_of(line).unwrap().samples(), "{line}");
    }
}

#[test]
fn unknown_options_are_rejected() {
    assert!(options_of("--member").is_err());
    assert!(options_of("--format").is_err());
}

#[test]
fn a_filter_is_shared_only_when_cargo_runs_other_tests() {
    // A filter is *shared* if Cargo also passes it to other test binaries, for which it may be meant. The runner tells that from
    // its parent's command line in `/proc`, where the words are separated by NUL.
    let shared = |line: &str| runs_other_tests(&line.replace(' ', "\0"));
    assert!(shared("/usr/bin/cargo test --workspace roster"));
    assert!(!shared("cargo test --test scripts -- roster"));
    assert!(!shared("cargo test --test=scripts roster"));
    assert!(!shared("bash"));
}

#[test]
fn rows_become_scripts() {
    // `define` declares the step `say`. Each line under `rows` becomes a script of its own: the common steps, followed by those
    // after the row's name. Row "two" thus logs in, sends `<iq/>` and expects nothing.
    let text = "# config: a = 1\nromeo/x logs in\ndefine say $what\n    romeo/x sends\n        <$what/>\n\
        rows\n    one | say message\n    two | say iq | romeo/x gets nothing\n";
    let scripts = parse("f", text).unwrap();
    assert_eq!(scripts.len(), 2);
    assert_eq!(scripts[1].name, "f: two");
    assert_eq!(scripts[1].row, 1);
    assert_eq!(scripts[1].config, "a = 1\n");
    assert_eq!(scripts[1].steps.len(), 3);
    assert_eq!(scripts[1].steps[1].body, "<iq/>");
    assert!(scripts[1].accounts.contains("romeo"));
}

/// Whether `got` matches the pattern `expected`. In a pattern, `{name}` captures a value into `values`, or must equal the one
/// captured earlier. `{any}` matches anything, and `...` allows additional children and attributes.
fn check(expected: &str, got: &str, values: &mut Values) -> bool {
    let expected = parse_all(expected).unwrap().remove(0);
    let got = parse_all(got).unwrap().remove(0);
    matches(&expected, &got, values).is_ok()
}

#[test]
fn placeholders_take_and_compare() {
    let mut values = Values::new();
    assert!(check(
        "<a x='p/{r}'>{any}</a>",
        "<a x='p/q'>t</a>",
        &mut values
    ));
    assert_eq!(values["r"], "q");
    assert!(check("<a x='{r}'/>", "<a x='q'/>", &mut values));
    assert!(!check("<a x='{r}'/>", "<a x='z'/>", &mut values));
}

#[test]
fn children_are_a_set() {
    let mut values = Values::new();
    assert!(check("<a><b/><c/></a>", "<a><c/><b/></a>", &mut values));
    assert!(!check("<a><b/></a>", "<a><c/><b/></a>", &mut values));
    assert!(check(
        "<a>...<b/></a>",
        "<a y='1'><c/><b/></a>",
        &mut values
    ));
    assert!(!check("<a><b/><b/></a>", "<a><b/></a>", &mut values));
    let pair = "<a><i n='{x}'/><i n='2'/></a>";
    assert!(check(pair, "<a><i n='2'/><i n='1'/></a>", &mut values));
    assert_eq!(values["x"], "1");
}

#[test]
fn takes_items_as_they_complete() {
    let mut buffer = b"<?xml version='1.0'?><stream:stream xmlns='jabber:client' \
        xmlns:stream='http://etherx.jabber.org/streams' id='1'><message a='&lt;&#x41;'>"
        .to_vec();
    let header = take(&mut buffer).unwrap().unwrap();
    assert!(matches!(header, Item::Header(ref node) if node.attr("id") == Some("1")));
    assert_eq!(take(&mut buffer).unwrap(), None);
    buffer.extend_from_slice(b"x &amp; <b xmlns='urn:b'/></message></stream:stream>");
    let Some(Item::Node(node)) = take(&mut buffer).unwrap() else {
        panic!("no element");
    };
    assert_eq!(node.attr("a"), Some("<A"));
    assert_eq!(node.text(), "x & ");
    assert!(node.child("b", "urn:b").is_some());
    assert_eq!(take(&mut buffer).unwrap(), Some(Item::End));
}

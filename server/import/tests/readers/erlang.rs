//! Erlang terms.

use eider_import::erlang::{MAX_BYTES, MAX_DEPTH, MAX_TERMS, Term, parse};

fn text(input: &[u8]) -> String {
    parse(input).unwrap().text().unwrap().to_owned()
}

#[test]
fn text_is_read_in_every_spelling() {
    let spellings: [&[u8]; 7] = [
        "<<\"Gärten\">>".as_bytes(),
        "<<\"Gärten\"/utf8>>".as_bytes(),
        b"<<\"G\xe4rten\"/utf8>>",
        b"<<71,195,164,\n  114,116,101,110>>",
        br#"<<"G\303\244r", 116, "en">>"#,
        br#""G\xc3\x{a4}rten"."#,
        b"'G\xe4rten'",
    ];
    for spelling in spellings {
        assert_eq!(text(spelling), "Gärten");
    }
    assert_eq!(text(br#"<<"\"a\\\n\s\x{1F339}">>"#), "\"a\\\n 🌹");
    assert_eq!(text(b"<<>>"), "");
    assert_eq!(text(b"-1.5e3."), "-1.5e3");
}

#[test]
fn lists_and_maps_have_properties() {
    for input in ["[{a,1}, odd, {b,[x,{}]}]", "#{a => 1,b => [x,{}]}"] {
        let term = parse(input.as_bytes()).unwrap();
        assert_eq!(term.property("a").and_then(Term::text), Some("1"));
        assert_eq!(term.property("b").unwrap().elements().len(), 2);
        assert_eq!(term.properties().count(), 2);
    }
}

#[test]
fn anything_but_a_literal_is_refused() {
    for input in [
        "",
        "lists:seq(1,2)",
        "X",
        "[1,]",
        "[1 2]",
        "{a",
        "<<256>>",
        "<<\"a",
        "1+1",
        "a b",
    ] {
        assert!(parse(input.as_bytes()).is_err(), "{input}");
    }
    let error = parse(b"[{password,<<\"secret\">>} x]").unwrap_err();
    assert_eq!(error, "an Erlang term has no `,` at byte 25");
}

#[test]
fn the_limits_are_named() {
    let nested = |depth| "[".repeat(depth) + "a" + &"]".repeat(depth);
    assert!(parse(nested(MAX_DEPTH).as_bytes()).is_ok());
    for (input, limit) in [
        (nested(MAX_DEPTH + 1), MAX_DEPTH),
        (format!("[{}a]", "a,".repeat(MAX_TERMS)), MAX_TERMS),
        ("a".repeat(MAX_BYTES + 1), MAX_BYTES),
    ] {
        let error = parse(input.as_bytes()).unwrap_err();
        assert!(error.contains(&limit.to_string()), "{error}");
    }
}

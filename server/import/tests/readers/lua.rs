//! Lua literals as data.

use eider_import::lua::{List, MAX_BYTES, MAX_DEPTH, MAX_ENTRIES, Value, parse_file};

fn problem(text: &str) -> &'static str {
    parse_file(text.as_bytes()).unwrap_err().problem
}

/// For each item of a `.list` file: its first line and its field `n`, or the line of its error.
fn items(text: &str) -> Vec<Result<(u64, f64), u64>> {
    let mut list = List::new(text.as_bytes());
    std::iter::from_fn(|| list.next_item().unwrap())
        .map(|(line, item)| match item {
            Ok(item) => Ok((line, item.get("n").number().unwrap())),
            Err(error) => Err(error.line),
        })
        .collect()
}

#[test]
fn literals() {
    let text = "-- by hand\r\nreturn {\r\n[2] = 'b'; \"a\", count = 4096.0; [false] = { true };
        [\"text\"] = \"\\195\\188\\0011\\n\\\"\\\\\"; [\"most\"] = (1/0); gone = nil };";
    let table = parse_file(text.as_bytes()).unwrap();
    assert_eq!(table.list(), [&Value::from("a"), &Value::from("b")]);
    assert_eq!(table.get("count").number(), Some(4096.0));
    assert_eq!(table.get("text").text(), Some("ü\u{1}1\n\"\\"));
    assert_eq!(table.get("most").number(), Some(f64::INFINITY));
    assert_eq!(table.metadata().list(), [&Value::Bool(true)]);
    assert_eq!(table.entries().len(), 6);
}

#[test]
fn code_is_refused() {
    assert!(problem("return { os.time() }").contains("never run"));
    assert!(problem("return { 1 + 1 }").contains("expected"));
    assert!(problem("print(1) return {}").contains("return"));
    assert!(problem("return {}; print(1)").contains("more text"));
    assert!(problem("return { \"\\999\" }").contains("escape"));
    assert!(problem("return { [\"a\"] = ").contains("cut short"));
}

#[test]
fn limits() {
    let nested = |depth| format!("return {}{}", "{".repeat(depth), "}".repeat(depth));
    assert!(parse_file(nested(MAX_DEPTH).as_bytes()).is_ok());
    assert!(problem(&nested(MAX_DEPTH + 1)).contains("nested"));
    assert!(problem(&format!("return {}", "{[".repeat(100_000))).contains("nested"));
    assert!(problem(&format!("return {{{}}}", "'';".repeat(MAX_ENTRIES + 1))).contains("entries"));
    let large = format!(
        "item({{ '{}' }});\nitem({{ n = 1 }});",
        "x".repeat(MAX_BYTES)
    );
    assert_eq!(items(&large), [Err(1), Ok((2, 1.0))]);
}

#[test]
fn a_damaged_item_does_not_hide_the_next() {
    let text = "item({\n n = 1 });\nitem({\n n = \"cut item({\n n = 2 });\n    item({\n n = 3; s = 'item({' });\nitem({\n n";
    let expected = [Ok((1, 1.0)), Err(4), Ok((4, 2.0)), Ok((6, 3.0)), Err(9)];
    assert_eq!(items(text), expected);
}

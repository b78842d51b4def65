//! The JSON objects that a backend attaches to rooms and messages.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::protocol::Failure;

/// Every member's conversation list carries a room's data.
const ROOM_DATA_BYTES_MAX: usize = 2048;

/// The compact JSON of an object. XML cannot hold two characters that JSON need not escape.
pub(super) fn to_text(data: &BTreeMap<String, Value>) -> String {
    serde_json::to_string(data)
        .expect("its keys are texts")
        .replace('\u{fffe}', "\\ufffe")
        .replace('\u{ffff}', "\\uffff")
}

/// The text that a room stores, which is empty for an empty object.
pub(crate) fn of_room(data: &BTreeMap<String, Value>) -> Result<String, Failure> {
    if data.is_empty() {
        return Ok(String::new());
    }
    let text = to_text(data);
    if text.len() > ROOM_DATA_BYTES_MAX {
        let bytes = text.len();
        let what =
            format!("data has {bytes} bytes as JSON, and the limit is {ROOM_DATA_BYTES_MAX}");
        return Err(Failure::usage(what).hint("store an id, and let the app load the rest"));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(text: &str) -> BTreeMap<String, Value> {
        BTreeMap::from([("a".to_owned(), Value::from(text))])
    }

    #[test]
    fn characters_that_xml_forbids_are_escaped() {
        let data = object("\u{1}\u{ffff}车");
        let text = to_text(&data);
        assert_eq!(text, r#"{"a":"\u0001\uffff车"}"#);
        let parsed: BTreeMap<String, Value> = serde_json::from_str(&text).unwrap();
        assert_eq!(parsed, data);
    }

    #[test]
    fn a_room_has_at_most_two_kibibytes() {
        let fitting = "x".repeat(ROOM_DATA_BYTES_MAX - r#"{"a":""}"#.len());
        assert!(of_room(&object(&fitting)).is_ok());
        assert!(of_room(&object(&format!("{fitting}x"))).is_err());
        assert_eq!(of_room(&BTreeMap::new()).ok(), Some(String::new()));
    }
}

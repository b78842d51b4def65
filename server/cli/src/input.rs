//! Reads a text that is given either as an argument or on standard input, and JSON in an argument.

use std::collections::BTreeMap;
use std::io::Read;

use eider_admin::protocol::{Failure, FailureKind};
use serde_json::Value;

/// The longest text. Even with JSON escapes, it fits into one line of the control socket.
const TEXT_BYTES: u64 = 512 * 1024;

/// The argument itself or, if it is `-`, standard input without its final line breaks.
pub(crate) fn text(argument: String) -> Result<String, Failure> {
    if argument != "-" {
        return Ok(argument);
    }
    let mut bytes = Vec::new();
    let read = std::io::stdin()
        .take(TEXT_BYTES + 1)
        .read_to_end(&mut bytes);
    let problem = match (read, String::from_utf8(bytes)) {
        (Err(error), _) => format!("cannot read standard input: {error}"),
        (Ok(length), _) if length as u64 > TEXT_BYTES => {
            format!("standard input is longer than {TEXT_BYTES} bytes")
        }
        (Ok(_), Err(_)) => "standard input is not UTF-8".to_owned(),
        (Ok(_), Ok(text)) => return Ok(text.trim_end_matches(['\r', '\n']).to_owned()),
    };
    Err(Failure::new(FailureKind::Usage, problem))
}

/// The object in the option `--data`.
pub(crate) fn data(argument: Option<&str>) -> Result<Option<BTreeMap<String, Value>>, Failure> {
    let Some(text) = argument else {
        return Ok(None);
    };
    match serde_json::from_str(text) {
        Ok(object) => Ok(Some(object)),
        Err(error) => Err(Failure::usage(format!(
            "--data is not a JSON object: {error}"
        ))),
    }
}

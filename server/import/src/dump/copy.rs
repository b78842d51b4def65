//! The text format of PostgreSQL's `COPY`: one row per line, with tabs between the values.

use super::literal::{Literal, Literals, too_large};
use super::{MAX_COLUMNS, MAX_ROW_BYTES};

pub(super) fn row(line: &[u8]) -> Literals {
    if line.len() > MAX_ROW_BYTES {
        return Err(too_large());
    }
    let fields = line.split(|byte| *byte == b'\t').take(MAX_COLUMNS + 1);
    let value = |field: &[u8]| match field {
        b"\\N" => Literal::Null,
        _ => Literal::Text(unescape(field)),
    };
    Ok(fields.map(value).collect())
}

/// Decodes the backslash escapes of a value. This also handles the `escape` format of `bytea`, which has only `\\` and octal
/// escapes.
pub(super) fn unescape(mut rest: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(rest.len());
    while let Some(at) = memchr::memchr(b'\\', rest) {
        text.extend_from_slice(&rest[..at]);
        rest = &rest[at + 1..];
        let octal = rest
            .iter()
            .take(3)
            .take_while(|byte| matches!(byte, b'0'..=b'7'));
        let length = octal.clone().count().max(1).min(rest.len());
        text.push(match rest.first() {
            Some(b'0'..=b'7') => octal.fold(0, |value, digit| (value << 3) | (digit - b'0')),
            Some(b'b') => 0x08,
            Some(b'f') => 0x0c,
            Some(b'n') => b'\n',
            Some(b'r') => b'\r',
            Some(b't') => b'\t',
            Some(b'v') => 0x0b,
            Some(other) => *other,
            None => b'\\',
        });
        rest = &rest[length..];
    }
    text.extend_from_slice(rest);
    text
}

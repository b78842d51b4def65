//! Keys and numbers, in the many ways in which servers and their export tools write them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::record::Hash;

/// Decodes a SCRAM key from hex, base64 or base64 applied twice. The length of the result tells the hash.
///
/// The encodings cannot be confused: all three lengths need padding in base64, and the inner text of a doubly encoded key
/// has 28, 44 or 88 bytes.
pub fn key(text: &str) -> Option<(Hash, Vec<u8>)> {
    let sized = |bytes: Vec<u8>| Some((Hash::of_length(bytes.len())?, bytes));
    hex(text)
        .and_then(sized)
        .or_else(|| sized(base64(text)?))
        .or_else(|| sized(STANDARD.decode(base64(text)?).ok()?))
}

/// Whether [`key`] had to decode twice. The salt beside such a key is encoded twice as well.
pub fn is_encoded_twice(key_text: &str) -> bool {
    hex(key_text).is_none()
        && base64(key_text).is_some_and(|bytes| matches!(bytes.len(), 28 | 44 | 88))
}

/// Decodes base64, and ignores white space.
pub fn base64(text: &str) -> Option<Vec<u8>> {
    STANDARD
        .decode(text.split_ascii_whitespace().collect::<String>())
        .ok()
}

/// Decodes hexadecimal digits of either case.
pub fn hex(text: &str) -> Option<Vec<u8>> {
    hex::decode(text.trim()).ok()
}

/// The path of a URL, without a final slash. A URL parser would refuse a bare path, and ejabberd's `https://@HOST@:5443/upload`.
pub(crate) fn url_path(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest[rest.find('/').unwrap_or(rest.len())..].trim_end_matches('/')
}

/// Parses a whole number, also one written as `4096.0`, `4.096e3` or `0004096`.
pub fn integer(text: &str) -> Option<i64> {
    /// Floating-point numbers are exact up to 2^53.
    const EXACT: f64 = 9_007_199_254_740_992.0;
    let text = text.trim();
    text.parse().ok().or_else(|| {
        let number: f64 = text.parse().ok()?;
        (number.fract() == 0.0 && number.abs() <= EXACT).then_some(number as i64)
    })
}

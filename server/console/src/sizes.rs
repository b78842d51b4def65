//! Sizes in forms. They need a unit, because somebody who types `20` hardly ever means 20 bytes.

use eider_base::units;

/// Whether an argument or an option with this name is a number of bytes.
pub fn is_size(name: &str) -> bool {
    name.split(['_', '.']).any(|word| word == "bytes")
}

/// Refuses a number without a unit, except for 0. The error is the end of a sentence about the text.
pub fn require_unit(text: &str) -> Result<(), String> {
    if text.contains(char::is_alphabetic) || !text.contains(|c: char| matches!(c, '1'..='9')) {
        return Ok(());
    }
    Err("needs a unit, for example `500 MB` or `5 GiB`".to_owned())
}

/// Parses a size, which can be negative. The error is the end of a sentence about the text.
pub fn parse(text: &str) -> Result<i64, String> {
    require_unit(text)?;
    let (sign, size) = match text.trim().strip_prefix('-') {
        Some(size) => (-1, size),
        None => (1, text),
    };
    // The message of `parse_size` offers a number without a unit.
    let bytes = units::parse_size(size).map_err(|_| {
        "must be a size such as `500 MB` or `1.5 GiB`, without separators of thousands".to_owned()
    })?;
    let bytes = i64::try_from(bytes).map_err(|_| "is too large".to_owned())?;
    Ok(sign * bytes)
}

/// A size for a field. It is not rounded.
pub fn exact(bytes: u64) -> String {
    let texts = [
        units::size(bytes as f64).replace(',', ""),
        format!("{} MiB", bytes >> 20),
    ];
    let mut texts = texts.into_iter();
    let found = texts.find(|text| units::parse_size(text) == Ok(bytes));
    found.unwrap_or_else(|| format!("{bytes} B"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_needs_a_unit_and_is_shown_without_rounding() {
        for text in ["20", "-5", " 1_000 ", "1.5", "20 M"] {
            assert!(parse(text).is_err(), "{text}");
        }
        assert_eq!(parse("-2 kB"), Ok(-2_000));
        assert_eq!(parse("0"), Ok(0));
        for text in ["500 MB", "5 GiB", "1000 MiB", "1281 MiB", "1234567 B"] {
            assert_eq!(exact(parse(text).unwrap().unsigned_abs()), text);
        }
    }
}

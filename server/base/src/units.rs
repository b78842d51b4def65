//! Parses and formats sizes and durations, for options, commands, the console and the pages for users.
//!
//! The usual crates would change the meaning of options: `10M` is months to `humantime`, and `bytesize` guesses what `1M` means.

use std::time::Duration;

const SIZE_UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
const DECIMAL_UNITS: [(f64, &str); 3] = [(1e12, "TB"), (1e9, "GB"), (1e6, "MB")];

/// The names of each unit in lower case, with its milliseconds or bytes.
type Spellings = &'static [(&'static [&'static str], u128)];

const TIMES: Spellings = &[
    (&["ms", "millisecond", "milliseconds"], 1),
    (&["s", "sec", "second", "seconds"], 1_000),
    (&["m", "min", "minute", "minutes"], 60_000),
    (&["h", "hour", "hours"], 3_600_000),
    (&["d", "day", "days"], 86_400_000),
    (&["w", "week", "weeks"], 604_800_000),
];

/// Only unambiguous units: a bare `M` can be decimal or binary.
const SIZES: Spellings = &[
    (&["b", "byte", "bytes"], 1),
    (&["kb"], 1_000),
    (&["mb"], 1_000_000),
    (&["gb"], 1_000_000_000),
    (&["tb"], 1_000_000_000_000),
    (&["kib"], 1 << 10),
    (&["mib"], 1 << 20),
    (&["gib"], 1 << 30),
    (&["tib"], 1 << 40),
];

/// The unit in which a value is stored. It may be written in any unit of the same kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unit {
    /// The word in an option's name, such as `seconds` in `idle_seconds`.
    name: &'static str,
    /// Its milliseconds or bytes.
    size: u128,
    example: &'static str,
    spellings: Spellings,
}

const SECONDS: Unit = Unit::new("seconds", 1_000, "\"10 minutes\"", TIMES);
const BYTES: Unit = Unit::new("bytes", 1, "\"16 MiB\" or \"16 MB\"", SIZES);
const UNITS: [Unit; 5] = [
    Unit::new("ms", 1, "\"2 seconds\"", TIMES),
    SECONDS,
    Unit::new("hours", 3_600_000, "\"2 days\"", TIMES),
    Unit::new("days", 86_400_000, "\"2 weeks\"", TIMES),
    BYTES,
];

impl Unit {
    const fn new(
        name: &'static str,
        size: u128,
        example: &'static str,
        spellings: Spellings,
    ) -> Self {
        Unit {
            name,
            size,
            example,
            spellings,
        }
    }

    /// The unit in an option's name.
    pub fn of_option(name: &str) -> Option<Unit> {
        UNITS
            .into_iter()
            .find(|unit| name.split('_').any(|word| word == unit.name))
    }
}

/// The end of a sentence that says how to write a value.
pub fn expected(unit: Option<Unit>) -> String {
    match unit {
        Some(unit) => format!(
            "must be a number of {}, or have a unit, for example {}",
            unit.name, unit.example
        ),
        None => "must be a number".to_owned(),
    }
}

/// Parses a text such as "600", "10 minutes" or "1.5 GiB", and converts it to `unit`. A fraction of a byte is dropped.
///
/// # Errors
/// The end of a sentence about the text, which says how to write it.
pub fn parse(text: &str, unit: Option<Unit>) -> Result<u128, String> {
    let text = text.trim();
    let (number, written) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let number = number.trim_end().replace('_', "");
    if written.is_empty() {
        return number.parse().map_err(|_| expected(unit));
    }

    let unit = unit.ok_or_else(|| expected(None))?;
    let invalid = || expected(Some(unit));
    let written = written.to_ascii_lowercase();
    let mut spellings = unit.spellings.iter();
    let (_, size) = spellings
        .find(|(names, _)| names.contains(&written.as_str()))
        .ok_or_else(invalid)?;

    // In many countries, "1.500 MB" means 1500 MB, and in others "1,500 MB" does.
    let (whole, decimals) = number.split_once('.').unwrap_or((&number, ""));
    if decimals.len() > 2 || number.contains(',') {
        return Err(
            "must have no separators of thousands, and at most two decimals after a point"
                .to_owned(),
        );
    }
    if !whole.ends_with(|c: char| c.is_ascii_digit()) {
        return Err(invalid());
    }
    let hundredths = format!("{whole}{decimals:0<2}").parse::<u128>().ok();
    let hundredths = hundredths
        .and_then(|all| all.checked_mul(*size))
        .ok_or_else(invalid)?;
    if unit != BYTES && !hundredths.is_multiple_of(100 * unit.size) {
        return Err(format!("must be a whole number of {}", unit.name));
    }
    Ok(hundredths / (100 * unit.size))
}

/// Parses a size, such as "1024" or "16 MiB".
///
/// # Errors
/// As for [`parse`].
pub fn parse_size(text: &str) -> Result<u64, String> {
    u64::try_from(parse(text, Some(BYTES))?).map_err(|_| "is too large".to_owned())
}

/// Parses the duration in a command's argument. Unlike an option, that has no unit in its name, so the text needs one.
///
/// # Errors
/// A message for the user if the text is not a positive number of whole seconds.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    // `--login-before 6M` probably means months, and would select nearly every account as minutes.
    let has_clear_unit = text
        .trim_end()
        .ends_with(|c: char| c.is_alphabetic() && c != 'M');
    let seconds = parse(text, Some(SECONDS))
        .ok()
        .and_then(|seconds| u64::try_from(seconds).ok());
    match seconds {
        Some(seconds @ 1..) if has_clear_unit => Ok(Duration::from_secs(seconds)),
        _ => Err(format!(
            "\"{text}\" is not a duration such as 30s, 10m, 2h or 7d"
        )),
    }
}

/// A number with separators for thousands, and with decimals only if it is small.
pub fn number(value: f64) -> String {
    let decimals = match value.abs() {
        ..1.0 => 2,
        1.0..100.0 => 1,
        _ => 0,
    };
    let mut text = format!("{value:.decimals$}");
    if decimals > 0 {
        return text.trim_end_matches('0').trim_end_matches('.').to_owned();
    }
    let mut at = text.len();
    while at > 3 + usize::from(value < 0.0) {
        at -= 3;
        text.insert(at, ',');
    }
    text
}

/// The number of bytes in the binary unit that fits this value, and the name of that unit.
pub fn size_unit(bytes: f64) -> (f64, &'static str) {
    let power = (bytes.max(1.0).log2() as usize / 10).min(SIZE_UNITS.len() - 1);
    (1024_f64.powi(power as i32), SIZE_UNITS[power])
}

/// For example `1.5 MiB`. A size that is round only in a decimal unit, such as `500 MB`, was entered that way and keeps its unit.
/// `sizeText` in `web/chat/texts/texts.js` follows the same rule.
pub fn size(bytes: f64) -> String {
    if let Some((unit, name)) = DECIMAL_UNITS.into_iter().find(|(unit, _)| bytes >= *unit)
        && bytes % (unit / 100.0) == 0.0
        && bytes % f64::from(1 << 20) != 0.0
    {
        return format!("{} {name}", bytes / unit);
    }
    let (unit, name) = size_unit(bytes);
    format!("{} {name}", number(bytes / unit))
}

/// For example `2.5 ms` or `3 days`.
pub fn duration(seconds: f64) -> String {
    let (value, unit) = match seconds {
        ..=0.0 => (0.0, "s"),
        ..1.0 => (seconds * 1000.0, "ms"),
        ..60.0 => (seconds, "s"),
        ..3_570.0 => ((seconds / 60.0).round(), "min"),
        ..171_000.0 => ((seconds / 3_600.0).round(), "h"),
        _ => ((seconds / 86_400.0).round(), "days"),
    };
    format!("{} {unit}", number(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn option(name: &str, text: &str) -> Result<u128, String> {
        parse(text, Unit::of_option(name))
    }

    /// Configurations and scripts depend on these. Never change a line.
    #[test]
    fn released_spellings_keep_their_meaning() {
        for (name, units, expected) in [
            ("wait_ms", "ms millisecond milliseconds MS", 10),
            ("idle_seconds", "s sec second seconds S", 10),
            ("idle_seconds", "m min minute minutes M Minutes", 600),
            ("idle_seconds", "h hour hours H", 36_000),
            ("valid_hours", "d day days D", 240),
            ("retention_days", "w week weeks W", 70),
            ("bytes_per_second", "b B byte bytes", 10),
            ("max_bytes", "kb kB KB", 10_000),
            ("max_bytes", "mb MB Mb", 10_000_000),
            ("max_bytes", "gb GB", 10_000_000_000),
            ("max_bytes", "tb TB", 10_000_000_000_000),
            ("max_bytes", "kib KiB", 10 << 10),
            ("max_bytes", "mib MiB", 10 << 20),
            ("max_bytes", "gib GiB", 10 << 30),
            ("max_bytes", "tib TiB", 10 << 40),
        ] {
            for unit in units.split(' ') {
                for number in ["10", "10 ", " 010  ", "1_0", "10\u{a0}"] {
                    let text = format!("{number}{unit} ");
                    assert_eq!(option(name, &text), Ok(expected), "{text}");
                }
            }
        }
        assert_eq!(option("port", " 5_222 "), Ok(5_222));
        assert_eq!(option("valid_hours", "0"), Ok(0));
        assert_eq!(parse_size("18446744073709551615 B"), Ok(u64::MAX));
        for (text, seconds) in [
            ("30s", 30),
            ("10m", 600),
            ("+10m", 600),
            ("02h", 7_200),
            ("7d", 604_800),
        ] {
            assert_eq!(
                parse_duration(text),
                Ok(Duration::from_secs(seconds)),
                "{text}"
            );
        }
    }

    #[test]
    fn decimals_and_words_are_accepted() {
        assert_eq!(parse_size("1.5GB"), Ok(1_500_000_000));
        assert_eq!(parse_size("0.05 MB"), Ok(50_000));
        assert_eq!(parse_size("1.1 KiB"), Ok(1_126));
        assert_eq!(option("valid_hours", "1.5 days"), Ok(36));
        assert_eq!(parse_duration("10 minutes"), Ok(Duration::from_secs(600)));
    }

    #[test]
    fn unclear_texts_are_refused() {
        for text in [
            "", "MB", ".MB", "1M", "1.5", "1.500 MB", "1,5 GB", "1 000 MB", "1e3", "-1 MB",
            "1..5 MB", "1 day",
        ] {
            assert!(parse_size(text).is_err(), "{text}");
        }
        for text in [
            "",
            "m",
            "10",
            "6M",
            "-1s",
            "0s",
            "500ms",
            "10ä",
            "1h 30m",
            "99999999999999999999h",
        ] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
        assert!(option("retention_days", "1.5 days").is_err());
        assert!(option("port", "1 kB").is_err());
    }

    #[test]
    fn a_size_is_shown_as_it_was_entered() {
        for text in [
            "500 MB", "1.25 GB", "1 TB", "3 MiB", "625 MiB", "1.5 GiB", "40 B",
        ] {
            assert_eq!(size(parse_size(text).unwrap() as f64), text);
        }
        assert_eq!(size(6_000_001.0), "5.7 MiB");
    }

    #[test]
    fn values_are_rounded_and_get_a_fitting_unit() {
        let written = [0.0, 0.256, 10.0, 99.96, 1_234_567.0, -123.0].map(number);
        assert_eq!(written, ["0", "0.26", "10", "100", "1,234,567", "-123"]);
        let written = [0.0, 1023.0, 1536.0].map(size);
        assert_eq!(written, ["0 B", "1,023 B", "1.5 KiB"]);
        let written = [0.0025, 59.0, 3_599.0, 604_800.0].map(duration);
        assert_eq!(written, ["2.5 ms", "59 s", "1 h", "7 days"]);
    }
}

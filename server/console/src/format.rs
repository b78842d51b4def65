//! Writes numbers, sizes and times for people to read.

use eider_base::units;
pub use eider_base::units::{number, size_unit};

/// A size that is not broken across lines.
pub fn size(bytes: f64) -> String {
    units::size(bytes).replace(' ', "\u{a0}")
}

/// A duration that is not broken across lines.
pub fn duration(seconds: f64) -> String {
    units::duration(seconds).replace(' ', "\u{a0}")
}

/// For example `5 min ago` or `in 3 days`.
pub fn relative(seconds_from_now: i64) -> String {
    let length = duration(seconds_from_now.unsigned_abs() as f64);
    match seconds_from_now {
        ..-59 => format!("{length} ago"),
        -59..=1 => "just now".to_owned(),
        _ => format!("in {length}"),
    }
}

/// Turns a key such as `valid_seconds` into the label `Valid seconds`.
pub fn label(key: &str) -> String {
    let words = key.split(['_', '-']).map(|word| match word {
        "dns" | "id" | "jid" | "uri" | "url" | "xml" => word.to_uppercase(),
        _ => word.to_owned(),
    });
    capitalized(&Vec::from_iter(words).join(" "))
}

/// Begins a sentence with a capital letter, unless its first word is an address or the name of an option.
pub fn capitalized(sentence: &str) -> String {
    let mut text = sentence.to_owned();
    let word = sentence.split(' ').next().unwrap_or_default();
    if word.bytes().all(|byte| byte.is_ascii_lowercase())
        && let Some(first) = text.get_mut(..1)
    {
        first.make_ascii_uppercase();
    }
    text
}

/// Completes a name without `@` to an address.
pub fn with_domain(name: &str, domain: &str) -> String {
    let name = name.trim();
    if name.is_empty() || name.contains('@') {
        name.to_owned()
    } else {
        format!("{name}@{domain}")
    }
}

/// The part of an address before the `@`, which is the key in the lists of one host.
pub fn localpart(address: &str) -> String {
    address.split('@').next().unwrap_or_default().to_owned()
}

/// Appends a query to a path. Empty values are left out.
pub fn url(path: &str, query: &[(&str, &str)]) -> String {
    let mut encoded = form_urlencoded::Serializer::new(String::new());
    encoded.extend_pairs(query.iter().filter(|(_, value)| !value.is_empty()));
    match encoded.finish().as_str() {
        "" => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

/// The target of a redirect: `url` if it is one of the console's pages, or else the overview.
pub fn own_page(url: Option<&str>) -> &str {
    let is_own = |url: &&str| {
        let is_printable = url.bytes().all(|byte| byte.is_ascii_graphic());
        is_printable && url.starts_with("/console") && !url.contains('#')
    };
    url.filter(is_own).unwrap_or("/console")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_relative_to_now() {
        let plain = |text: String| text.replace('\u{a0}', " ");
        let written = [-300, -5, 7_200].map(relative).map(plain);
        assert_eq!(written, ["5 min ago", "just now", "in 2 h"]);
    }
}

//! Matching received elements against the expected ones of a protocol script.
//!
//! Attributes and children are compared as sets, and must be equal with these exceptions:
//! - `...` among the children allows additional children and attributes.
//! - A top-level `to`, `xml:lang` or `<stanza-id/>`, and an IQ's `from`, are compared only if the
//!   pattern has them.
//! - So is Eider's `<stored/>`, at any depth.
//! - `{name}` in an attribute or text matches a known value, or else captures one. `{any}` matches
//!   anything.

use super::tolerance::Tolerance;
use super::xml::{Content, Node};
use std::collections::HashMap;

pub type Values = HashMap<String, String>;

const STANZA_ID: &str = "urn:xmpp:sid:0";
const EIDER_MAM: &str = "urn:eider:mam:0";

/// Matches an element against a pattern. Adds captured values to `values`, or returns the first
/// difference.
pub fn matches(expected: &Node, got: &Node, values: &mut Values) -> Result<(), String> {
    matches_within(&Tolerance::default(), expected, got, values)
}

/// Like [`matches()`], but ignores the differences that `tolerance` allows.
pub fn matches_within(
    tolerance: &Tolerance,
    expected: &Node,
    got: &Node,
    values: &mut Values,
) -> Result<(), String> {
    let mut trial = values.clone();
    compare(tolerance, expected, got, &mut trial, true)?;
    *values = trial;
    Ok(())
}

fn compare(
    tolerance: &Tolerance,
    expected: &Node,
    got: &Node,
    values: &mut Values,
    is_root: bool,
) -> Result<(), String> {
    if expected.name != got.name || expected.ns != got.ns {
        return Err(format!(
            "expected <{} xmlns='{}'>, got <{} xmlns='{}'>",
            expected.name, expected.ns, got.name, got.ns
        ));
    }
    let has_ellipsis = expected
        .content
        .iter()
        .any(|part| matches!(part, Content::Text(text) if text.trim() == "..."));
    compare_attributes(tolerance, expected, got, values, is_root || has_ellipsis)?;
    compare_text(tolerance, expected, got, values, has_ellipsis)?;
    let wanted: Vec<&Node> = expected.children().collect();
    let ids_matter = wanted.iter().any(|node| node.is("stanza-id", STANZA_ID));
    let times_matter = wanted.iter().any(|node| node.is("stored", EIDER_MAM));
    let present: Vec<&Node> = got
        .children()
        .filter(|node| times_matter || !node.is("stored", EIDER_MAM))
        .filter(|node| !is_root || ids_matter || !node.is("stanza-id", STANZA_ID))
        .collect();
    let mut used = vec![false; present.len()];
    children(tolerance, &wanted, &present, &mut used, values)?;
    let is_unexpected =
        |at: &usize| !has_ellipsis && !used[*at] && !tolerance.allows_element(present[*at]);
    if let Some(extra) = (0..present.len()).find(is_unexpected) {
        return Err(format!(
            "not expected in <{}>: {}",
            got.name, present[extra]
        ));
    }
    Ok(())
}

fn compare_attributes(
    tolerance: &Tolerance,
    expected: &Node,
    got: &Node,
    values: &mut Values,
    lenient: bool,
) -> Result<(), String> {
    for (key, pattern) in &expected.attrs {
        let is_optional = tolerance.waives_attribute(expected, key, pattern);
        let Some(value) = got.attr(key) else {
            if is_optional {
                continue;
            }
            return Err(format!("<{}> lacks {key}='{pattern}'", got.name));
        };
        if !fits(pattern, value, values) && !is_optional && !tolerance.equates(pattern, value) {
            let (name, pattern) = (&got.name, resolved(pattern, values));
            return Err(format!("<{name}> has {key}='{value}', not '{pattern}'"));
        }
    }
    for (key, value) in &got.attrs {
        let is_implicit = key == "to" || key == "xml:lang" || (key == "from" && got.name == "iq");
        let is_allowed = (lenient && is_implicit) || tolerance.allows_attribute(got, key, value);
        if expected.attr(key).is_none() && !is_allowed && !has_dots(expected) {
            return Err(format!("<{}> has unexpected {key}='{value}'", got.name));
        }
    }
    Ok(())
}

fn has_dots(node: &Node) -> bool {
    node.text().trim() == "..."
}

fn compare_text(
    tolerance: &Tolerance,
    expected: &Node,
    got: &Node,
    values: &mut Values,
    has_ellipsis: bool,
) -> Result<(), String> {
    let pattern = expected.text();
    let (pattern, value) = (pattern.trim(), got.text());
    if has_ellipsis
        || fits(pattern, value.trim(), values)
        || tolerance.equates(pattern, value.trim())
    {
        return Ok(());
    }
    let (name, pattern) = (&got.name, resolved(pattern, values));
    Err(format!(
        "<{name}> has text '{}', not '{pattern}'",
        value.trim()
    ))
}

/// Matches each expected child with a received one, with backtracking.
fn children(
    tolerance: &Tolerance,
    wanted: &[&Node],
    present: &[&Node],
    used: &mut Vec<bool>,
    values: &mut Values,
) -> Result<(), String> {
    let Some((first, rest)) = wanted.split_first() else {
        return Ok(());
    };
    let mut reason = format!("lacks {first}");
    let mut has_matched_first = false;
    for (at, candidate) in present.iter().enumerate() {
        if used[at] {
            continue;
        }
        let mut trial = values.clone();
        match compare(tolerance, first, candidate, &mut trial, false) {
            // This arm only chooses the error message. How a child of the same name differs says more than "lacks", except among
            // the many `<feature/>` elements of a discovery result. Once `first` has matched, the error of a later child is kept.
            Err(why)
                if candidate.name == first.name
                    && !has_matched_first
                    && first.name != "feature" =>
            {
                reason = why;
            }
            Err(_) => {}
            Ok(()) => {
                used[at] = true;
                match children(tolerance, rest, present, used, &mut trial) {
                    Ok(()) => {
                        *values = trial;
                        return Ok(());
                    }
                    Err(why) => {
                        used[at] = false;
                        has_matched_first = true;
                        reason = why;
                    }
                }
            }
        }
    }
    if !has_matched_first && tolerance.waives_element(first) {
        return children(tolerance, rest, present, used, values);
    }
    Err(reason)
}

/// The pattern with its known placeholders filled in, for messages.
pub(super) fn resolved(pattern: &str, values: &Values) -> String {
    let mut out = pattern.to_owned();
    for (key, value) in values {
        out = out.replace(&format!("{{{key}}}"), value);
    }
    out
}

/// Whether `value` matches `pattern`. Placeholders are non-greedy.
pub(super) fn fits(pattern: &str, value: &str, values: &mut Values) -> bool {
    let Some((before, name, after)) = placeholder(pattern) else {
        return pattern == value;
    };
    let Some(rest) = value.strip_prefix(before) else {
        return false;
    };
    if let Some(known) = values.get(name) {
        let Some(rest) = rest.strip_prefix(known.as_str()) else {
            return false;
        };
        let rest = rest.to_owned();
        return fits(after, &rest, values);
    }
    let ends = rest.char_indices().map(|(at, _)| at).chain([rest.len()]);
    for end in ends {
        let mut trial = values.clone();
        if name != "any" {
            if end == 0 {
                continue;
            }
            trial.insert(name.to_owned(), rest[..end].to_owned());
        }
        if fits(after, &rest[end..], &mut trial) {
            *values = trial;
            return true;
        }
    }
    false
}

/// Splits at the first `{name}`.
pub fn placeholder(pattern: &str) -> Option<(&str, &str, &str)> {
    let open = pattern.find('{')?;
    let close = pattern[open..].find('}')? + open;
    Some((
        &pattern[..open],
        &pattern[open + 1..close],
        &pattern[close + 1..],
    ))
}

//! Explains TOML syntax errors in terms of what to type, which the parser's own messages do not.

use crate::schema::{Field, Shape};

/// Typographic and other quotation marks that TOML does not accept.
const QUOTES: &[char] = &['“', '”', '„', '‟', '‘', '’', '«', '»', '`'];

/// Advice for a line that the parser rejected with `error`. Values and unknown keys are not quoted, because they may be secrets
/// or parts of one.
pub(crate) fn fault(line: &str, error: &str, fields: &[Field]) -> String {
    let line = line.trim_ascii();
    let (name, rest) = key(line);
    let last = name.rsplit('.').next().unwrap_or(name);
    let shape = shape_of(last, fields).or_else(|| shape_of(last.strip_suffix("_file")?, fields));
    let prefix = match shape {
        Some(_) => format!("{name}: "),
        None => String::new(),
    };
    let value = rest.trim_start().strip_prefix('=').map(str::trim);
    if let Some(quote) = value
        .and_then(|value| value.chars().next())
        .filter(|first| QUOTES.contains(first))
    {
        return format!("{prefix}{quote} is not a valid quotation mark: write \"");
    }
    if let Some(space) = stray_space(line) {
        let code = u32::from(space);
        return format!(
            "{prefix}this line contains a special space character (U+{code:04X}): retype its spaces"
        );
    }
    if error.contains("duplicate key") {
        return match (line.starts_with('['), shape) {
            (true, _) => "this section appears twice: put its keys under one header".to_owned(),
            (_, Some(_)) => format!("{name} is set twice: remove one"),
            _ => "this key is set twice: remove one".to_owned(),
        };
    }
    if line.starts_with('[') {
        let example = if line.starts_with("[[") {
            "[[hosts]]"
        } else {
            "[login]"
        };
        return format!(
            "a section header must be complete and on its own line, for example {example}"
        );
    }
    if error.contains("array") || value.is_some_and(|value| value.starts_with('[')) {
        return format!(
            "{prefix}a quote, a comma or the ] is missing: write a list as [\"one\", \"two\"]"
        );
    }
    match value {
        Some(value) => format!("{prefix}{}", value_fault(value, shape.as_ref())),
        None if shape.is_some() && !rest.is_empty() => {
            format!("write = between key and value: {name} = …")
        }
        None => {
            "expected a section header such as [login], or a key and a value such as port = 5222"
                .to_owned()
        }
    }
}

/// Splits a line into its leading key and the rest. A quoted key is returned as an empty string.
fn key(line: &str) -> (&str, &str) {
    if let Some(quote) = line
        .chars()
        .next()
        .filter(|first| matches!(first, '"' | '\''))
    {
        let end = line[1..].find(quote).map_or(line.len(), |end| end + 2);
        return ("", &line[end..]);
    }
    let is_key_char = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    line.split_at(line.find(|c| !is_key_char(c)).unwrap_or(line.len()))
}

/// Advice for a value that is not valid TOML.
fn value_fault(value: &str, shape: Option<&Shape>) -> String {
    let word = value.to_ascii_lowercase();
    let switch = match word.as_str() {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        _ => None,
    };
    let is_choice = |shape: &Shape| match shape {
        Shape::Choice(choices) => choices.iter().any(|(choice, _)| *choice == word),
        _ => false,
    };
    match (switch, shape) {
        (_, Some(shape)) if is_choice(shape) => return format!("write \"{word}\", in quotes"),
        (Some(on), Some(Shape::Switch)) => return format!("write {on}"),
        (Some(on), None) => return format!("write {on}, or \"{word}\" in quotes"),
        _ => {}
    }
    let Some(first) = value.chars().next().filter(|first| *first != '#') else {
        return "the value is missing".to_owned();
    };
    let quotes = |quote: char| value.matches(quote).count();
    let what = match first {
        '"' if value.contains('\\') => "write \\\\ for each \\, or put the text between ' and '",
        '"' | '\'' if quotes(first) == 1 => "the closing quote is missing",
        '"' | '\'' => "unexpected text after the value; put each key on its own line",
        _ if quotes('"') == 1 => "the opening quote is missing",
        _ if word.starts_with("true") || word.starts_with("false") => {
            "unexpected text after the value; a comment begins with #"
        }
        '0'..='9' => "a number with a unit needs quotes, for example \"16 MiB\"",
        _ => "a string must be in quotes: \"…\"",
    };
    what.to_owned()
}

/// Finds a special space or invisible character outside strings and comments, as often copied from web pages.
fn stray_space(line: &str) -> Option<char> {
    let outside = line.split('"').step_by(2).flat_map(str::chars);
    let is_stray = |c: &char| match c {
        '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => true,
        c => c.is_whitespace() && !c.is_ascii(),
    };
    outside.take_while(|c| *c != '#').find(is_stray)
}

/// The type of an option with this name in any section. A section of that name is returned only if there is no such option.
fn shape_of(name: &str, fields: &[Field]) -> Option<Shape> {
    let mut section = None;
    for field in fields {
        let below = match &field.shape {
            Shape::Table(below) | Shape::Tables(below) => below,
            _ if field.name == name => return Some(field.shape.clone()),
            _ => continue,
        };
        match shape_of(name, below) {
            None if field.name == name => section = Some(field.shape.clone()),
            None => {}
            Some(found @ (Shape::Table(_) | Shape::Tables(_))) => section = Some(found),
            found => return found,
        }
    }
    section
}

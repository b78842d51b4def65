//! Converts a value to its option's type if the meaning is clear, for example "10 minutes" to seconds. Otherwise it says what
//! is expected.

use std::net::IpAddr;

use eider_base::units::{self, Unit};
use figment::value::{Num, Value};
use ipnet::{IpNet, Ipv4Net};

use crate::schema::Shape;

/// Converts a value to its shape. Accepts quoted numbers and booleans, "10 minutes" for seconds, an address for a network, and
/// choices in upper case.
///
/// # Errors
/// A description of the expected value.
pub(crate) fn coerce(key: &str, value: Value, shape: &Shape) -> Result<Value, String> {
    match shape {
        Shape::Switch => switch(value),
        Shape::Number(max) => number(key, value, *max),
        Shape::Choice(choices) => choice(value, choices.iter().map(|(word, _)| *word)),
        Shape::Network => network(&value),
        Shape::FormValue => form_value(value),
        Shape::Text | Shape::AnyOf | Shape::Path => text(value),
        Shape::Secret => text(value).map_err(|_| "must be a string, in quotes".to_owned()),
        Shape::List(of) => Err(format!("must be a list of {}, in [ ]", of.words())),
        Shape::Map(of) => Err(format!(
            "must be a section: write [{key}], followed by lines of the form NAME = {}",
            of.words()
        )),
        Shape::Table(fields) | Shape::Tables(fields) => Err(match (value, shape) {
            (Value::Dict(..), _) => {
                format!("is a list of sections: write [[{key}]], in double brackets")
            }
            (Value::Array(..), Shape::Table(_)) => {
                format!("is one section: write [{key}], in single brackets")
            }
            _ => {
                let header = match key.rsplit_once('.') {
                    Some((list, index)) if index.parse::<usize>().is_ok() => format!("[[{list}]]"),
                    _ if matches!(shape, Shape::Tables(_)) => format!("[[{key}]]"),
                    _ => format!("[{key}]"),
                };
                let first = fields.first().map_or("", |field| field.name);
                format!(
                    "must be a section: write {header}, followed by one key per line, for example {first} = …"
                )
            }
        }),
    }
}

/// The entries of a list, which is an array or a comma-separated string. Any other value is returned as the error.
pub(crate) fn entries(value: Value) -> Result<Vec<Value>, Value> {
    match value {
        Value::Array(_, items) => Ok(items),
        Value::String(tag, text) => {
            let entries = text
                .split(',')
                .map(str::trim)
                .filter(|entry| !entry.is_empty());
            Ok(entries
                .map(|entry| Value::String(tag, entry.to_owned()))
                .collect())
        }
        other => Err(other),
    }
}

fn switch(value: Value) -> Result<Value, String> {
    let word = value.as_str().map(|text| text.trim().to_ascii_lowercase());
    match (value, word.as_deref()) {
        (Value::Bool(tag, on), _) => Ok(Value::Bool(tag, on)),
        (Value::String(tag, _), Some("true")) => Ok(Value::Bool(tag, true)),
        (Value::String(tag, _), Some("false")) => Ok(Value::Bool(tag, false)),
        _ => Err("must be true or false".to_owned()),
    }
}

fn text(value: Value) -> Result<Value, String> {
    match value {
        Value::String(..) => Ok(value),
        Value::Dict(..) | Value::Array(..) => Err("must be a single string, in quotes".to_owned()),
        other => Err(format!(
            "must be a string: write \"{}\", in quotes",
            unquoted(&other)
        )),
    }
}

fn form_value(value: Value) -> Result<Value, String> {
    let single = |value: Value| match value {
        Value::Bool(_, on) => Ok(u8::from(on).to_string()),
        Value::String(..) | Value::Num(..) => Ok(unquoted(&value)),
        _ => Err("must be a string, a number, true or false, or a list of strings".to_owned()),
    };
    let items = match value {
        Value::Array(_, items) => items,
        other => vec![other],
    };
    let texts: Result<Vec<String>, String> = items.into_iter().map(single).collect();
    texts.map(Value::from)
}

fn choice<'a>(value: Value, words: impl Iterator<Item = &'a str> + Clone) -> Result<Value, String> {
    let written = unquoted(&value);
    if let Some(word) = words
        .clone()
        .find(|word| word.eq_ignore_ascii_case(written.trim()))
    {
        return Ok(Value::String(value.tag(), word.to_owned()));
    }
    let near = words
        .clone()
        .map(|word| {
            (
                strsim::levenshtein(&word.to_lowercase(), &written.to_lowercase()),
                word,
            )
        })
        .min();
    let hint = match near {
        Some((changes, word)) if changes <= 2 => format!("; did you mean \"{word}\"?"),
        _ => String::new(),
    };
    let words: Vec<_> = words.map(|word| format!("\"{word}\"")).collect();
    Err(format!("must be one of {}{hint}", words.join(", ")))
}

/// A value without quotes.
fn unquoted(value: &Value) -> String {
    use figment::error::Actual;
    match value {
        Value::String(_, text) => text.clone(),
        Value::Bool(_, on) => on.to_string(),
        Value::Num(_, number) => match number.to_actual() {
            Actual::Unsigned(number) => number.to_string(),
            Actual::Signed(number) => number.to_string(),
            Actual::Float(number) => number.to_string(),
            _ => String::new(),
        },
        _ => String::new(),
    }
}

/// Parses a network or a single address. IPv4-mapped addresses become IPv4, as those of clients do.
fn network(value: &Value) -> Result<Value, String> {
    let text = value.as_str().unwrap_or_default().trim();
    let address = || {
        text.trim_matches(['[', ']'])
            .parse::<IpAddr>()
            .ok()
            .map(IpNet::from)
    };
    let with_mask = || {
        let (address, mask) = text.split_once('/')?;
        Ipv4Net::with_netmask(address.parse().ok()?, mask.parse().ok()?)
            .ok()
            .map(IpNet::V4)
    };
    let network = text
        .parse::<IpNet>()
        .ok()
        .or_else(address)
        .or_else(with_mask);
    let what =
        "must be an IP address or a network, for example 192.0.2.7, 192.0.2.0/24 or 2001:db8::/32";
    let network = network.ok_or(what)?;
    let inner = match network {
        IpNet::V6(six) => six
            .addr()
            .to_ipv4_mapped()
            .zip(six.prefix_len().checked_sub(96)),
        IpNet::V4(_) => None,
    };
    let inner = inner.and_then(|(address, prefix)| Ipv4Net::new(address, prefix).ok());
    Ok(inner.map_or(network, IpNet::V4).to_string().into())
}

fn number(key: &str, value: Value, max: u64) -> Result<Value, String> {
    let name = key.rsplit('.').next().unwrap_or(key);
    let unit = Unit::of_option(name);
    let number = match &value {
        Value::Num(_, Num::F32(_) | Num::F64(_)) => {
            return Err(format!("must be a whole number, not {}", unquoted(&value)));
        }
        Value::Num(_, number) => number.to_u128_lossy().ok_or("must be 0 or more")?,
        Value::String(_, text) => units::parse(text, unit)?,
        _ => return Err(units::expected(unit)),
    };
    match u64::try_from(number) {
        Ok(number) if number <= max => Ok(number.into()),
        _ => Err(format!("must be at most {max}")),
    }
}

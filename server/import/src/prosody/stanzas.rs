//! Converts XML that is stored as Lua tables, `{ name = …, attr = { … }, CHILD… }`, to elements.

use eider_xmpp::{Element, ns};

use crate::lua::Value;

const MAX_ATTRIBUTES: usize = 256;

/// The element that a table stands for. Prosody leaves out the namespace if it is the parent's, or `jabber:client`.
pub(super) fn element(table: &Value) -> Result<Element, String> {
    element_in(table, ns::CLIENT)
}

/// The element as text that declares its namespace.
pub(super) fn xml(element: &Element) -> String {
    let mut text = String::new();
    element.write(&mut text, "");
    text
}

/// [`xml`] of the element that a table stands for.
pub(super) fn xml_of(table: &Value) -> Result<String, String> {
    element(table).map(|element| xml(&element))
}

fn element_in(table: &Value, parent_ns: &str) -> Result<Element, String> {
    // SQL storage keeps some elements as text, which `database` wraps like this.
    if let Some(text) = table.metadata().bytes() {
        return parse(text);
    }
    let name = table.get("name").text().ok_or("it is not an XML element")?;
    let namespace = table.get("attr").get("xmlns").text().unwrap_or(parent_ns);
    let mut element = Element::new(checked_name(name)?, namespace.to_owned());
    // Sort the attributes: Lua's order changes whenever the file is written, and a second import must find the same text.
    let mut attributes: Vec<_> = table.get("attr").named().collect();
    if attributes.len() > MAX_ATTRIBUTES {
        return Err(format!("an element has over {MAX_ATTRIBUTES} attributes"));
    }
    attributes.sort_by(|a, b| a.0.cmp(&b.0));
    for (name, value) in attributes {
        let value = text(value)?;
        let qualified = name.rsplit_once(['\u{1}', '|']);
        match qualified.or_else(|| Some((ns::XML, name.strip_prefix("xml:")?))) {
            Some((ns::XML, local)) => {
                element.set_attr(format!("xml:{}", checked_name(local)?), value)
            }
            Some((space, local)) => {
                element.push_attr_ns(checked_name(local)?, space.to_owned(), value)
            }
            None if name == "xmlns" || name.starts_with("xmlns:") => {}
            None => element.set_attr(checked_name(&name)?, value),
        }
    }
    for child in table.list() {
        match child {
            Value::Table(_) => element.push(element_in(child, namespace)?),
            _ => element.push_text(&text(child)?),
        }
    }
    Ok(element)
}

/// Parses XML that SQL storage keeps as text.
pub(super) fn parse(text: &[u8]) -> Result<Element, String> {
    Element::parse_stored(text).map_err(|error| format!("its XML is invalid: {error}"))
}

fn text(value: &Value) -> Result<String, String> {
    match value {
        Value::Number(number) => Ok(number.to_string()),
        _ => super::string(value).ok_or_else(|| "its XML is not UTF-8 text".to_owned()),
    }
}

/// Rejects a name that contains markup. Names are written without escaping, so it would change the XML around it.
fn checked_name(name: &str) -> Result<String, String> {
    let allowed = |c: char| !c.is_ascii() || c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.is_empty() || !name.chars().all(allowed) {
        return Err("its XML has an invalid name".to_owned());
    }
    Ok(name.to_owned())
}

//! Derives the inputs of a form from an operation's JSON Schema, and turns what was entered into the operation's arguments.

use std::collections::HashMap;
use std::sync::LazyLock;

use eider_admin::operations::{Entry, table};
use serde_json::{Map, Value, json};

use crate::cell::Prose;
use crate::field::Field;
use crate::visit::ROWS;
use crate::{format, sizes};

/// How a value is entered.
#[derive(Clone, PartialEq)]
pub enum Kind {
    Text,
    LongText,
    Password,
    Integer,
    /// A number of bytes, which is entered with a unit.
    Size,
    /// A text that is a size with a unit, or a word such as `unlimited`.
    Quota,
    Boolean,
    /// One of these values, each with its label. An empty value labels the default.
    Choice(Vec<(String, String)>),
    /// A number of seconds, chosen from [`DURATIONS`].
    Duration,
    /// Any of these values.
    Several(Vec<String>),
    /// A list of strings, one per line.
    Lines,
    /// An object, with one `key = value` per line.
    Assignments,
    Json,
}

const DURATIONS: [u32; 7] = [
    600, 3_600, 86_400, 604_800, 2_592_000, 7_776_000, 31_536_000,
];

/// One argument, or one part of a nested argument.
#[derive(Clone)]
pub struct Input {
    /// The keys that lead to it, separated by `/`. `0` and `1` are indexes.
    pub path: String,
    pub label: String,
    pub help: String,
    pub kind: Kind,
    pub is_required: bool,
    /// The argument if nothing is entered. Without it, the argument is left out.
    pub when_empty: Option<Value>,
    /// What the form contains at first.
    pub initial: String,
    /// Whether `initial` is the current value, so that a form without a change has nothing to do.
    pub is_current: bool,
    pub is_hidden: bool,
    pub is_advanced: bool,
}

impl Input {
    pub fn new(path: &str, help: &str, kind: Kind) -> Self {
        let name = path.rsplit('/').next().unwrap_or_default();
        Self {
            path: path.to_owned(),
            label: format::label(name),
            help: help.to_owned(),
            kind,
            is_required: false,
            when_empty: None,
            initial: String::new(),
            is_current: false,
            is_hidden: false,
            is_advanced: false,
        }
    }

    /// Its control, with this content.
    pub fn field(&self, value: &str) -> Field {
        let mut field = Field::new(&self.path, &self.label, value);
        field.help = Prose::new(&self.help);
        field.is_required = self.is_required;
        field.is_advanced = self.is_advanced;
        field.is_optional = !self.is_required;
        let pair = |value: &str, label: &str| (value.to_owned(), label.to_owned());
        let choices = match &self.kind {
            Kind::Text | Kind::Size | Kind::Quota => return field,
            Kind::Integer => return field.control("number"),
            Kind::Password => {
                field.value.clear();
                return field.control("password");
            }
            Kind::LongText | Kind::Lines | Kind::Assignments | Kind::Json => {
                return field.control("textarea");
            }
            Kind::Several(values) => {
                let choices = values.iter().map(|value| pair(value, value)).collect();
                return field.select(choices).control("checkboxes");
            }
            Kind::Boolean => vec![pair("false", "No"), pair("true", "Yes")],
            Kind::Choice(choices) => choices.clone(),
            Kind::Duration => DURATIONS
                .map(|seconds| (seconds.to_string(), format::duration(seconds.into())))
                .to_vec(),
        };
        let has_default = choices.iter().any(|(value, _)| value.is_empty());
        let default = (!self.is_required && !has_default).then(|| pair("", "Default"));
        field.select(default.into_iter().chain(choices).collect())
    }

    /// Adds what was entered to the arguments.
    pub fn apply(&self, entered: &str, arguments: &mut Value) -> Result<(), String> {
        let value = match (entered.is_empty(), &self.when_empty) {
            (false, _) => self.parse(&entered.replace("\r\n", "\n"))?,
            (true, Some(value)) => value.clone(),
            (true, None) if self.is_required => return Err(self.problem("is required")),
            (true, None) => return Ok(()),
        };
        *value_at(arguments, &self.path) = value;
        Ok(())
    }

    fn parse(&self, text: &str) -> Result<Value, String> {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        match self.kind {
            Kind::Text | Kind::LongText | Kind::Password | Kind::Choice(_) => Ok(json!(text)),
            Kind::Integer | Kind::Duration => {
                let number = text.trim().parse::<i64>().map(Value::from);
                number.map_err(|_| self.problem("must be a whole number"))
            }
            Kind::Size => {
                let bytes = sizes::parse(text).map(Value::from);
                bytes.map_err(|problem| self.problem(&problem))
            }
            Kind::Quota => {
                sizes::require_unit(text).map_err(|problem| self.problem(&problem))?;
                Ok(json!(text))
            }
            Kind::Boolean => {
                let flag = text.parse::<bool>().map(Value::from);
                flag.map_err(|_| self.problem("must be true or false"))
            }
            Kind::Several(_) | Kind::Lines => Ok(lines.map(Value::from).collect()),
            Kind::Assignments => {
                let mut object = Map::new();
                for line in lines {
                    let pair = line.split_once('=');
                    let (key, value) = pair.ok_or_else(|| self.problem("has a line without ="))?;
                    let key = key.trim();
                    if sizes::is_size(key) {
                        sizes::require_unit(value).map_err(|problem| format!("{key} {problem}"))?;
                    }
                    object.insert(key.to_owned(), json!(value.trim()));
                }
                Ok(Value::Object(object))
            }
            Kind::Json => {
                serde_json::from_str(text).map_err(|e| self.problem(&format!("is not JSON: {e}")))
            }
        }
    }

    fn problem(&self, what: &str) -> String {
        format!("the field \"{}\" {what}", self.label)
    }
}

/// The JSON value at `path`, which is created if necessary.
fn value_at<'a>(mut at: &'a mut Value, path: &str) -> &'a mut Value {
    for key in path.split('/') {
        at = if key == "0" || key == "1" {
            let index = usize::from(key == "1");
            let mut items = at.as_array().cloned().unwrap_or_default();
            items.resize(items.len().max(index + 1), Value::Null);
            *at = Value::Array(items);
            &mut at[index]
        } else {
            if !at.is_object() {
                *at = json!({});
            }
            &mut at[key]
        };
    }
    at
}

/// The inputs of an operation, in the order of its declaration.
pub fn of(entry: &Entry) -> &'static [Input] {
    static ALL: LazyLock<HashMap<&str, Vec<Input>>> = LazyLock::new(|| {
        let rows = table().map(|entry| (entry.declaration.name, derive(entry)));
        rows.collect()
    });
    let inputs = ALL.get(entry.declaration.name);
    inputs.map(Vec::as_slice).unwrap_or_default()
}

fn derive(entry: &Entry) -> Vec<Input> {
    let mut definitions = Vec::new();
    let schema = (entry.input)(&mut definitions);
    let definitions = definitions
        .into_iter()
        .map(|(name, one)| (name, json!(one)));
    let definitions: HashMap<String, Value> = definitions.collect();
    let mut inputs = Vec::new();
    for (name, help) in entry.fields {
        // The schema leaves out the arguments that only the server sets.
        if schema["properties"].get(name).is_some() {
            add(&mut inputs, name, help.trim(), &schema, &definitions);
        }
    }
    inputs
}

/// Adds the inputs for one property of `parent`.
fn add(
    inputs: &mut Vec<Input>,
    path: &str,
    help: &str,
    parent: &Value,
    definitions: &HashMap<String, Value>,
) {
    let name = path.rsplit('/').next().unwrap_or_default();
    let schema = resolve(&parent["properties"][name], definitions);
    let is_required = strings(&parent["required"]).iter().any(|one| one == name);
    if let Some(properties) = schema["properties"].as_object().filter(|_| is_required) {
        let mut keys: Vec<&String> = properties.keys().collect();
        keys.sort_by_key(|key| (*key != "name", !strings(&schema["required"]).contains(key)));
        for key in keys {
            let help = properties[key]["description"].as_str().unwrap_or_default();
            add(inputs, &format!("{path}/{key}"), help, schema, definitions);
        }
        return;
    }
    let mut input = Input::new(path, help, kind(name, schema, definitions));
    input.when_empty = match input.kind {
        // Without a limit, some operations read a whole table.
        Kind::Integer if name == "limit" => Some(json!(ROWS)),
        Kind::Assignments => Some(json!({})),
        _ if is_required && has_type(schema, "array") => Some(json!([])),
        _ => None,
    };
    input.is_required = is_required && input.when_empty.is_none();
    input.help.push_str(match input.kind {
        Kind::Lines => " One per line.",
        Kind::Assignments => " One `key = value` per line.",
        Kind::Json => " As JSON.",
        Kind::Size => " With a unit, for example `500 MB`.",
        _ => "",
    });
    if input.kind == Kind::Duration {
        input.label = input
            .label
            .replace(" seconds", " for")
            .replace("For for", "For");
    }
    inputs.push(input);
}

fn kind(name: &str, schema: &Value, definitions: &HashMap<String, Value>) -> Kind {
    let is = |kind: &str| has_type(schema, kind);
    let items = resolve(&schema["items"], definitions);
    if schema["enum"].is_array() {
        let values = strings(&schema["enum"]).into_iter();
        let labelled = values.map(|value| (value.clone(), format::label(&value)));
        return Kind::Choice(labelled.collect());
    }
    match name {
        "password" | "secret" if is("string") => Kind::Password,
        "text" | "body" | "xml" if is("string") => Kind::LongText,
        "data" if is("object") => Kind::Json,
        _ if is("string") => Kind::Text,
        _ if is("integer") && matches!(name, "valid_seconds" | "for_seconds") => Kind::Duration,
        _ if is("integer") && sizes::is_size(name) => Kind::Size,
        _ if is("integer") => Kind::Integer,
        _ if is("boolean") => Kind::Boolean,
        _ if items["enum"].is_array() => Kind::Several(strings(&items["enum"])),
        _ if has_type(items, "string") => Kind::Lines,
        _ if is("object") && schema["properties"].is_null() => Kind::Assignments,
        _ => Kind::Json,
    }
}

/// Follows a reference, and skips the alternative `null` of an optional value.
fn resolve<'a>(schema: &'a Value, definitions: &'a HashMap<String, Value>) -> &'a Value {
    let target = schema["$ref"].as_str().and_then(|to| to.rsplit('/').next());
    if let Some(target) = target.and_then(|name| definitions.get(name)) {
        return resolve(target, definitions);
    }
    let alternatives = schema["oneOf"].as_array().or(schema["anyOf"].as_array());
    match alternatives.map(Vec::as_slice) {
        Some([null, other] | [other, null]) if null["type"] == "null" => {
            resolve(other, definitions)
        }
        _ => schema,
    }
}

fn has_type(schema: &Value, kind: &str) -> bool {
    schema["type"] == kind || strings(&schema["type"]).iter().any(|one| one == kind)
}

fn strings(array: &Value) -> Vec<String> {
    let items = array.as_array().into_iter().flatten();
    items.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Sample arguments in which every address is `host`. `Visit::may` authorizes them to find out whether that host's administrator
/// may run the operation.
pub fn sample(entry: &Entry, host: &str) -> Value {
    let (mut arguments, group) = (json!({}), format!("group@{host}"));
    for input in of(entry) {
        let is_needed = input.is_required || matches!(input.path.as_str(), "host" | "hosts");
        let entered = match &input.kind {
            _ if !is_needed => "",
            Kind::Integer | Kind::Duration => "1",
            Kind::Size => "1 B",
            Kind::Boolean => "false",
            Kind::Choice(choices) => choices.first().map_or("", |choice| choice.0.as_str()),
            _ if input.path == "group" => &group,
            _ => host,
        };
        // After an error, the arguments are incomplete. The operation then rejects them, and is not offered.
        let _ = input.apply(entered, &mut arguments);
    }
    arguments
}

#[cfg(test)]
mod tests {
    use eider_admin::operations::FrontEnd;

    use super::*;

    #[test]
    fn every_operation_accepts_what_its_form_requires() {
        for entry in table().filter(|one| one.declaration.front_ends.contains(&FrontEnd::Http)) {
            let arguments = sample(entry, "example.org");
            let problem = (entry.parse)(arguments.clone()).err();
            let name = entry.declaration.name;
            assert!(problem.is_none(), "{name} {arguments}: {problem:?}");
        }
    }

    #[test]
    fn paths_build_nested_arguments_and_mistakes_name_the_field() {
        let mut arguments = json!({});
        for (path, kind, entered) in [
            ("pairs/0/0", Kind::Text, "a"),
            ("pairs/0/1", Kind::Integer, "2"),
            ("options", Kind::Assignments, "a.b = c=d\r\n"),
            ("nested/names", Kind::Lines, " x\r\n\r\ny"),
            ("unset", Kind::Boolean, ""),
        ] {
            let input = Input::new(path, "", kind);
            input.apply(entered, &mut arguments).unwrap();
        }
        let expected = json!({"pairs": [["a", 2]], "options": {"a.b": "c=d"}, "nested": {"names": ["x", "y"]}});
        assert_eq!(arguments, expected);
        let problem = Input::new("max_rows", "", Kind::Integer).apply("many", &mut arguments);
        let expected = "the field \"Max rows\" must be a whole number";
        assert_eq!(problem.unwrap_err(), expected);
    }
}

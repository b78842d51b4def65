//! Prepares the JSON Schema of an operation's arguments, and checks arguments against it. Serde alone would ignore unknown
//! fields, and would not say which field has the wrong type.

use serde_json::{Map, Value, json};

/// Makes a schema self-contained and strict: references are replaced from `named`, and unknown fields are forbidden.
pub(super) fn strict(schema: &Value, named: &Map<String, Value>) -> Value {
    let mut strict = match referenced(schema, named).or_else(|| optional(schema)) {
        Some(inner) => self::strict(inner, named),
        None => schema.clone(),
    };
    if optional(schema).is_some() {
        if strict["type"].is_string() {
            strict["type"] = json!([strict["type"], "null"]);
        }
        if let Some(values) = strict.get_mut("enum").and_then(Value::as_array_mut) {
            values.push(Value::Null);
        }
    }
    if let Some(description) = schema.get("description") {
        strict["description"] = description.clone();
    }
    for key in ["items", "additionalProperties"] {
        if schema[key].is_object() {
            strict[key] = self::strict(&schema[key], named);
        }
    }
    if let Some(fields) = schema["properties"].as_object() {
        for (name, field) in fields {
            strict["properties"][name] = self::strict(field, named);
        }
        strict["additionalProperties"] = false.into();
    }
    if let Some(items) = schema["prefixItems"].as_array() {
        strict["minItems"] = items.len().into();
        strict["maxItems"] = items.len().into();
    }
    strict
}

/// The schema that a `$ref` points to.
pub(super) fn referenced<'a>(schema: &Value, named: &'a Map<String, Value>) -> Option<&'a Value> {
    named.get(schema["$ref"].as_str()?.rsplit('/').next()?)
}

/// The other alternative of a `oneOf` that allows null.
pub(super) fn optional(schema: &Value) -> Option<&Value> {
    match schema["oneOf"].as_array()?.as_slice() {
        [null, other] | [other, null] if null["type"] == "null" => Some(other),
        _ => None,
    }
}

/// The type that a schema allows besides null; empty if it allows any.
pub(super) fn type_of(schema: &Value) -> &str {
    let first = schema["type"].get(0).unwrap_or(&schema["type"]);
    first.as_str().unwrap_or_default()
}

/// The fields of an object's schema, each with its schema and whether it is required.
pub(super) fn fields(schema: &Value) -> impl Iterator<Item = (&str, &Value, bool)> {
    let required = schema["required"].as_array();
    let fields = schema["properties"].as_object().into_iter().flatten();
    fields.map(move |(name, field)| {
        let is_required = required.is_some_and(|names| names.iter().any(|one| one == name));
        (name.as_str(), field, is_required)
    })
}

/// Checks a value against a [`strict`] schema. `path` names it in the error.
pub(super) fn check(value: &Value, schema: &Value, path: &str) -> Result<(), String> {
    let kind = type_of(schema);
    // A nullable type is written as a pair, with "null" second.
    let fits = match value {
        Value::Null => schema["type"][1] == "null",
        Value::Bool(_) => kind == "boolean",
        Value::Number(number) => {
            let is_whole = number.as_f64().is_some_and(|number| number.fract() == 0.0);
            kind == "number" || (kind == "integer" && is_whole)
        }
        Value::String(_) => kind == "string",
        Value::Array(_) => kind == "array",
        Value::Object(_) => kind == "object",
    };
    if !fits && !kind.is_empty() {
        return Err(format!("{path} must be of the type {kind}"));
    }
    if let Some(values) = schema["enum"].as_array()
        && !values.contains(value)
    {
        return Err(format!("{path} must be one of {}", schema["enum"]));
    }
    let (size, least, most, unit) = match value {
        Value::String(text) => {
            let length = text.chars().count() as f64;
            (Some(length), "minLength", "maxLength", " characters")
        }
        Value::Array(items) => (Some(items.len() as f64), "minItems", "maxItems", " items"),
        _ => (value.as_f64(), "minimum", "maximum", ""),
    };
    let verb = if unit.is_empty() { "be" } else { "have" };
    if let Some((size, least)) = size.zip(schema[least].as_f64())
        && size < least
    {
        return Err(format!("{path} must {verb} at least {least}{unit}"));
    }
    if let Some((size, most)) = size.zip(schema[most].as_f64())
        && size > most
    {
        return Err(format!("{path} must {verb} at most {most}{unit}"));
    }
    match value {
        Value::Array(items) => items.iter().enumerate().try_for_each(|(index, item)| {
            let schema = schema["prefixItems"].get(index).unwrap_or(&schema["items"]);
            check(item, schema, &format!("{path}[{index}]"))
        }),
        Value::Object(object) => check_fields(object, schema, &format!("{path}.")),
        _ => Ok(()),
    }
}

/// Checks the fields of an object. `prefix` stands before their names in the error.
pub(super) fn check_fields(
    object: &Map<String, Value>,
    schema: &Value,
    prefix: &str,
) -> Result<(), String> {
    for (name, value) in object {
        let field = schema["properties"].get(name);
        let field = field.unwrap_or(&schema["additionalProperties"]);
        // The schema `false` allows nothing. `strict` sets it as `additionalProperties`.
        if *field == false {
            let known: Vec<_> = fields(schema).map(|(name, ..)| name).collect();
            let known = known.join(", ");
            return Err(format!(
                "{prefix}{name} is unknown; the known fields are [{known}]"
            ));
        }
        check(value, field, &format!("{prefix}{name}"))?;
    }
    match fields(schema).find(|(name, _, required)| *required && !object.contains_key(*name)) {
        Some((name, ..)) => Err(format!("{prefix}{name} is missing")),
        None => Ok(()),
    }
}

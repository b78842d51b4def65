//! Generates the JSON Schema of the configuration file. The NixOS module, the Helm chart and the Terraform module check options
//! against its committed copy, `server/options.schema.json`, so it uses only draft 7 and no references.
//!
//! One keyword is Eider's own: `x-restart` marks an option whose change needs a restart.

use serde_json::{Map, Value, json};

use crate::Config;
use crate::schema::{Describe, Field, Shape};

/// The schema, as indented JSON with a final newline.
pub fn json_schema() -> String {
    let mut schema = table(&Config::fields());
    schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    schema["title"] = "Eider's configuration file".into();
    format!("{schema:#}\n")
}

fn table(fields: &[Field]) -> Value {
    let mut properties = Map::new();
    for field in fields {
        let name = field.name;
        let mut property = of_shape(&field.shape);
        let is_section = matches!(field.shape, Shape::Table(_) | Shape::Tables(_));
        if !is_section && field.rules.needs_restart {
            property["x-restart"] = true.into();
        }
        if field.shape == Shape::Secret {
            let description = format!("A file that contains the value of `{name}`.");
            let file = json!({ "type": "string", "description": description });
            properties.insert(format!("{name}_file"), file);
            if name.ends_with("dsn") {
                property["format"] = "dsn".into();
            }
        }
        property["description"] = field.doc.replace('\n', " ").into();
        // The options of a section have their own defaults.
        if let Some(default) = field.default.as_ref().filter(|_| !is_section) {
            property["default"] = json!(default);
        }
        properties.insert(name.to_owned(), property);
    }
    json!({ "type": "object", "additionalProperties": false, "properties": properties })
}

fn of_shape(shape: &Shape) -> Value {
    match shape {
        Shape::Switch => json!({ "type": "boolean" }),
        // A string is a number with a unit, such as "10 minutes".
        Shape::Number(max) => {
            json!({ "type": ["integer", "string"], "minimum": 0, "maximum": max })
        }
        Shape::Text | Shape::Network | Shape::Path => json!({ "type": "string" }),
        Shape::AnyOf => json!({ "type": ["array", "string"], "items": of_shape(&Shape::Text) }),
        Shape::FormValue => {
            json!({ "type": ["array", "boolean", "integer", "string"], "items": of_shape(&Shape::Text) })
        }
        Shape::Secret => json!({ "type": "string", "writeOnly": true }),
        Shape::Choice(choices) => {
            let words: Vec<_> = choices.iter().map(|(word, _)| word).collect();
            json!({ "type": "string", "enum": words })
        }
        // A string is a list separated by commas.
        Shape::List(of) => json!({ "type": ["array", "string"], "items": of_shape(of) }),
        Shape::Table(fields) => table(fields),
        Shape::Tables(fields) => json!({ "type": "array", "items": table(fields) }),
        Shape::Map(of) => json!({ "type": "object", "additionalProperties": of_shape(of) }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_committed_schema_is_current() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../options.schema.json");
        assert!(
            std::fs::read_to_string(path).unwrap_or_default() == json_schema(),
            "the schema is out of date; run: eider config schema > server/options.schema.json"
        );
    }

    #[test]
    fn secrets_and_restarts_are_marked() {
        let schema: Value = serde_json::from_str(&json_schema()).unwrap();
        let sections = &schema["properties"];
        let component = &sections["components"]["items"]["properties"];
        assert_eq!(component["secret"]["writeOnly"], true);
        assert_eq!(component["secret_file"]["writeOnly"], Value::Null);
        assert_eq!(component["additional_names"]["default"], json!([]));
        assert_eq!(sections["data_directory"]["x-restart"], true);
        assert_eq!(
            sections["logging"]["properties"]["level"]["x-restart"],
            Value::Null
        );
        assert_eq!(sections["storage"]["properties"]["dsn"]["format"], "dsn");
    }
}

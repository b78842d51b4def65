//! Makes a form that shows current values change only what its user has changed.
//!
//! A hidden field holds the values that the form showed. When it is submitted, the differences from those are applied to the
//! values that are current then, so the changes that another administrator has made meanwhile stay.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::field::Field;
use crate::visit::Pairs;

/// The name of the hidden field.
const FIELD: &str = "shown";

/// The values of one field that are not empty.
type Values = BTreeSet<String>;

fn normal<'a>(values: impl IntoIterator<Item = &'a str>) -> Values {
    let filled = values.into_iter().filter(|value| !value.is_empty());
    filled.map(|value| value.replace("\r\n", "\n")).collect()
}

/// The values that a browser submits for a field that its user has not touched.
fn untouched(field: &Field) -> Values {
    let mut selected = field.choices.iter().filter(|choice| choice.is_selected);
    match field.control {
        "checkboxes" | "radios" => normal(selected.map(|choice| choice.value.as_str())),
        "select" => {
            let choice = selected.next_back().or(field.choices.first());
            normal(choice.map(|choice| choice.value.as_str()))
        }
        "textarea" | "hidden" => normal([field.value.as_str()]),
        _ => normal([field.value.replace(['\r', '\n'], "").as_str()]),
    }
}

/// The hidden field for a form with these fields.
pub fn shown_field(fields: &[Field]) -> Field {
    let shown = fields.iter().map(|field| (&field.name, untouched(field)));
    let shown = json!(BTreeMap::from_iter(shown)).to_string();
    Field::new(FIELD, "", &shown).control("hidden")
}

fn shown(entered: &Pairs) -> Option<BTreeMap<String, Values>> {
    serde_json::from_str(entered.get(FIELD)?).ok()
}

/// Whether a form showed current values, and its user has changed none.
pub fn is_untouched(entered: &Pairs) -> bool {
    shown(entered).is_some_and(|shown| {
        let mut fields = shown.iter();
        fields.all(|(name, values)| normal(entered.all(name)) == *values)
    })
}

/// Replaces the entered values by the current ones in `fields`, with the user's changes.
fn rebase(fields: &[Field], entered: &mut Pairs) {
    let Some(shown) = shown(entered) else {
        return;
    };
    for field in fields.iter().filter(|field| field.name != FIELD) {
        let before = shown.get(&field.name).cloned().unwrap_or_default();
        let after = normal(entered.all(&field.name));
        let mut values = untouched(field);
        if field.control == "checkboxes" {
            values.retain(|value| after.contains(value) || !before.contains(value));
            values.extend(after.difference(&before).cloned());
        } else if after != before {
            continue;
        }
        entered.0.retain(|(name, _)| *name != field.name);
        for value in values {
            entered.0.push((field.name.clone(), value));
        }
    }
}

/// Fills what was entered into a form with the current values, in case it is shown again. Returns the names of the fields that
/// now differ from the current values.
pub fn apply(fields: &mut [Field], entered: &mut Pairs) -> Vec<String> {
    rebase(fields, entered);
    let mut changed = Vec::new();
    for field in fields.iter_mut().filter(|field| field.name != FIELD) {
        let values = entered.all(&field.name);
        if normal(values.iter().copied()) != untouched(field) {
            changed.push(field.name.clone());
        }
        field.refill(&values);
    }
    changed
}

//! One control of a form, with its label.

use askama::Template;

use crate::cell::{Prose, Text};

#[derive(Default, Template)]
#[template(path = "console/field.html")]
pub struct Field {
    pub id: String,
    pub name: String,
    pub label: Text,
    pub help: Prose,
    /// `select`, `textarea`, `checkboxes`, or the type of an `input` element.
    pub control: &'static str,
    pub value: String,
    pub choices: Vec<Choice>,
    pub is_required: bool,
    /// Whether the label says that it may stay empty.
    pub is_optional: bool,
}

pub struct Choice {
    pub value: String,
    pub label: Text,
    pub is_selected: bool,
}

impl Field {
    /// A line of text.
    pub fn new(name: &str, label: &str, value: &str) -> Self {
        Self {
            id: format!("field-{name}"),
            name: name.to_owned(),
            label: Text::new(label),
            control: "text",
            value: value.to_owned(),
            ..Self::default()
        }
    }

    pub fn control(self, control: &'static str) -> Self {
        Self { control, ..self }
    }

    /// Turns the field into a `select` with these values and labels. A choice is selected if it is a line of the field's value.
    pub fn select(mut self, choices: Vec<(String, String)>) -> Self {
        for (value, label) in choices {
            self.choices.push(Choice {
                is_selected: self.value.lines().any(|line| line == value),
                value,
                label: Text::new(label),
            });
        }
        self.control("select")
    }
}

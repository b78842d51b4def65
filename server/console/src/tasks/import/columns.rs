//! The controls with which the administrator answers the doubts about a list, and assigns its columns.
//!
//! An assigned column is exempt from the import's checks. A column therefore stays *automatic* until the administrator chooses a
//! meaning for it, and no answer to a doubt is preselected.

use eider_admin::operations::spreadsheets::UserImport;
use eider_admin::protocol::Failure;
use eider_spreadsheet::{Assignments, Column, ColumnInfo, Doubt};
use serde_json::json;

use crate::field::Field;
use crate::format::capitalized;
use crate::tasks::SubmittedForm;

/// The field of a column is named by this and its number.
const COLUMN_PREFIX: &str = "column-";
/// The same for a doubt. Its value is a list of assignments, such as `1=name 3=ignore`.
const DOUBT_PREFIX: &str = "doubt-";

/// How a list is read, and what is unclear about it.
pub(super) struct Reading {
    columns: Vec<ColumnInfo>,
    doubts: Vec<Doubt>,
    assigned: Assignments,
}

fn word(column: Column) -> String {
    json!(column).as_str().unwrap_or_default().to_owned()
}

fn description(column: Column) -> String {
    let word = word(column);
    let found = Column::choices().into_iter().find(|(one, _)| *one == word);
    found.map(|(_, text)| text).unwrap_or_default()
}

/// The meanings that the administrator has chosen. The answer to a doubt replaces earlier choices, as an added `--column` does.
pub(super) fn assignments(entered: &SubmittedForm) -> Assignments {
    let fields = || entered.values.0.iter();
    let chosen = fields()
        .filter_map(|(name, value)| Some((name.strip_prefix(COLUMN_PREFIX)?, value.as_str())));
    let answered = fields()
        .filter(|(name, _)| name.starts_with(DOUBT_PREFIX))
        .flat_map(|(_, value)| value.split(' ').filter_map(|one| one.split_once('=')));
    let parse = |(number, word): (&str, &str)| {
        Some((number.to_owned(), serde_json::from_value(json!(word)).ok()?))
    };
    chosen.chain(answered).filter_map(parse).collect()
}

impl Reading {
    /// Examines the CSV text of an import. This can take a second.
    pub fn new(csv: &str, input: &UserImport) -> Result<Self, Failure> {
        Ok(Self {
            columns: eider_spreadsheet::describe(csv, &input.host, &input.columns)?,
            doubts: eider_spreadsheet::doubts(csv, &input.host, &input.options()),
            assigned: input.columns.clone(),
        })
    }

    pub fn has_doubts(&self) -> bool {
        !self.doubts.is_empty()
    }

    /// A question for each doubt, and then a choice for each column.
    pub fn fields(&self) -> Vec<Field> {
        let doubts = self.doubts.iter().enumerate();
        let questions = doubts.map(|(at, doubt)| self.question(at, doubt));
        let choices = self.columns.iter().map(|column| self.choice(column));
        questions.chain(choices).collect()
    }

    /// Passes the assignments on to the import.
    pub fn hidden_fields(&self) -> impl Iterator<Item = Field> {
        self.assigned.iter().map(|(number, column)| {
            Field::new(&format!("{COLUMN_PREFIX}{number}"), "", &word(*column)).control("hidden")
        })
    }

    fn question(&self, at: usize, doubt: &Doubt) -> Field {
        let label = format!("{}.", capitalized(&doubt.what));
        let mut field = Field::new(&format!("{DOUBT_PREFIX}{at}"), &label, "").control("radios");
        for answer in [&doubt.using, &doubt.leaving] {
            let (mut values, mut labels) = (Vec::new(), Vec::new());
            for &(index, column) in answer {
                values.push(format!("{}={}", index + 1, word(column)));
                labels.push(format!(
                    "{}: {}",
                    self.title(index + 1),
                    description(column)
                ));
            }
            if !answer.is_empty() {
                field.add_choice(&values.join(" "), &labels.join(" · "), false);
            }
        }
        field
    }

    fn title(&self, number: usize) -> String {
        let column = self.columns.iter().find(|one| one.number == number);
        format!("{number}. {}", column.map_or("", |one| &one.heading))
    }

    fn choice(&self, column: &ColumnInfo) -> Field {
        let number = column.number;
        let (value, automatic) = match self.assigned.get(&number.to_string()) {
            Some(assigned) => (word(*assigned), "Automatic".to_owned()),
            None => {
                let meaning = description(column.meaning);
                (String::new(), format!("{meaning} (auto)"))
            }
        };
        let mut choices = vec![(String::new(), automatic)];
        choices.extend(Column::choices());
        let name = format!("{COLUMN_PREFIX}{number}");
        Field::new(&name, &self.title(number), &value)
            .select(choices)
            .help(&column.example)
    }
}

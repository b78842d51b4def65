//! One row of a table, with its values by column name.

use std::sync::Arc;

/// The name and columns of a table, in lower case.
#[derive(Debug, Default)]
pub(super) struct Table {
    pub name: String,
    pub columns: Vec<String>,
    /// Columns that are declared as `bytea`, `blob` or the like.
    pub binary: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) enum Value {
    Null,
    /// Also numbers, as they were written.
    Text(String),
    /// The bytes in the dump, and the text that they stand for in another character set.
    Converted(Vec<u8>, String),
    Binary(Vec<u8>),
}

/// A row. If it is damaged or too large, each accessor returns the reason, so that the caller
/// reports it like any other row that it cannot use.
#[derive(Clone, Debug)]
pub struct Row {
    table: Arc<Table>,
    line: u64,
    values: Result<Vec<Value>, String>,
}

impl Row {
    pub(super) fn new(table: &Arc<Table>, line: u64, values: Result<Vec<Value>, String>) -> Self {
        let columns = table.columns.len();
        let values = values.and_then(|values| match values.len() {
            count if count == columns => Ok(values),
            count => Err(format!("the row has {count} values for {columns} columns")),
        });
        Self {
            table: Arc::clone(table),
            line,
            values,
        }
    }

    /// The table's name in lower case, without a schema.
    pub fn table(&self) -> &str {
        &self.table.name
    }

    /// The line on which the row starts. In an SQLite file, its rowid.
    pub fn line(&self) -> u64 {
        self.line
    }

    /// The names of the columns, in lower case.
    pub fn columns(&self) -> &[String] {
        &self.table.columns
    }

    /// The text of a column that must have a value.
    ///
    /// # Errors
    /// The row is damaged, or the value is NULL, missing or binary.
    pub fn text(&self, column: &str) -> Result<&str, String> {
        self.optional_text(column)?
            .ok_or_else(|| self.lacks(column))
    }

    /// The text of a column, unless it is NULL or missing.
    ///
    /// # Errors
    /// The row is damaged, or the value is binary.
    pub fn optional_text(&self, column: &str) -> Result<Option<&str>, String> {
        match self.value(column)? {
            Value::Null => Ok(None),
            Value::Text(text) | Value::Converted(_, text) => Ok(Some(text)),
            Value::Binary(bytes) => std::str::from_utf8(bytes)
                .map(Some)
                .map_err(|_| format!("{}.{column} is not UTF-8 text", self.table())),
        }
    }

    /// The bytes of a column without any conversion, or none if it is NULL or missing.
    ///
    /// # Errors
    /// The row is damaged.
    pub fn bytes(&self, column: &str) -> Result<&[u8], String> {
        Ok(match self.value(column)? {
            Value::Null => &[],
            Value::Text(text) => text.as_bytes(),
            Value::Converted(bytes, _) | Value::Binary(bytes) => bytes,
        })
    }

    /// A whole number, also if it is quoted, padded or written as `4096.0`.
    ///
    /// # Errors
    /// The row is damaged, or the value is NULL, missing or not a whole number.
    pub fn integer(&self, column: &str) -> Result<i64, String> {
        self.optional_integer(column)?
            .ok_or_else(|| self.lacks(column))
    }

    /// A whole number, unless the column is NULL, empty or missing.
    ///
    /// # Errors
    /// The row is damaged, or the value is not a whole number.
    pub fn optional_integer(&self, column: &str) -> Result<Option<i64>, String> {
        let text = self.optional_text(column)?.unwrap_or_default().trim();
        if text.is_empty() {
            return Ok(None);
        }
        crate::values::integer(text)
            .map(Some)
            .ok_or_else(|| format!("{}.{column} is not a whole number", self.table()))
    }

    /// A boolean in any engine's spelling. NULL and a missing column are false.
    ///
    /// # Errors
    /// The row is damaged, or the value is not a boolean.
    pub fn boolean(&self, column: &str) -> Result<bool, String> {
        let text = self.optional_text(column)?.unwrap_or_default();
        match text.trim().to_ascii_lowercase().as_str() {
            "1" | "1.0" | "t" | "true" | "\u{1}" => Ok(true),
            "0" | "0.0" | "f" | "false" | "\0" | "" => Ok(false),
            _ => Err(format!("{}.{column} is not a boolean", self.table())),
        }
    }

    pub(super) fn texts(&self) -> impl Iterator<Item = &str> {
        self.values
            .iter()
            .flatten()
            .filter_map(|value| match value {
                Value::Text(text) | Value::Converted(_, text) => Some(text.as_str()),
                Value::Null | Value::Binary(_) => None,
            })
    }

    fn index(&self, column: &str) -> Option<usize> {
        let mut columns = self.table.columns.iter();
        columns.position(|name| name.eq_ignore_ascii_case(column))
    }

    fn value(&self, column: &str) -> Result<&Value, String> {
        let values = self.values.as_ref().map_err(String::clone)?;
        Ok(self.index(column).map_or(&Value::Null, |at| &values[at]))
    }

    fn lacks(&self, column: &str) -> String {
        format!("{}.{column} has no value", self.table())
    }
}

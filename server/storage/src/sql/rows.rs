//! The result of a shared statement, and the conversion of its columns to Rust types.

use crate::tables::Cell;
use crate::{AccountId, Error, Timestamp};

/// All rows that a statement has returned.
pub struct Rows(pub(crate) Vec<Row>);

impl Rows {
    /// Decodes every row.
    pub(crate) fn all<T>(self, decode: impl Fn(&Row) -> Result<T, Error>) -> Result<Vec<T>, Error> {
        self.0.into_iter().map(|row| decode(&row)).collect()
    }

    /// Decodes the first row, if there is one.
    pub(crate) fn first<T>(
        self,
        decode: impl FnOnce(&Row) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        self.0.first().map(decode).transpose()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// One row. Booleans and integers of every width are [`Cell::Integer`].
pub(crate) struct Row(pub(crate) Vec<Cell>);

impl Row {
    /// The value of a column, counted from 0.
    pub(crate) fn get<T: FromCell>(&self, index: usize) -> Result<T, Error> {
        self.0.get(index).and_then(T::from_cell).ok_or_else(|| {
            let expected = std::any::type_name::<T>();
            Error::Corrupt(format!("column {index} cannot be read as {expected}"))
        })
    }
}

/// A Rust type that a column can be read as.
pub(crate) trait FromCell: Sized {
    /// Returns `None` if the cell has another type, or is out of range.
    fn from_cell(cell: &Cell) -> Option<Self>;
}

impl<T: FromCell> FromCell for Option<T> {
    fn from_cell(cell: &Cell) -> Option<Self> {
        match cell {
            Cell::Null => Some(None),
            _ => T::from_cell(cell).map(Some),
        }
    }
}

/// Implements [`FromCell`] for each type, given its variant of [`Cell`] and the conversion.
macro_rules! columns {
    ($($type:ty: $variant:ident($value:ident) => $converted:expr;)*) => {$(
        impl FromCell for $type {
            fn from_cell(cell: &Cell) -> Option<Self> {
                match cell {
                    Cell::$variant($value) => $converted,
                    _ => None,
                }
            }
        }
    )*};
}

columns! {
    bool: Integer(number) => Some(*number != 0);
    i16: Integer(number) => i16::try_from(*number).ok();
    i64: Integer(number) => Some(*number);
    u32: Integer(number) => u32::try_from(*number).ok();
    AccountId: Integer(number) => Some(AccountId(*number));
    Timestamp: Integer(number) => Some(Timestamp(*number));
    String: Text(text) => Some(text.clone());
    Vec<u8>: Bytes(bytes) => Some(bytes.clone());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_column_of_the_right_type_and_range_is_read() {
        let row = Row(vec![Cell::Null, Cell::Integer(-1)]);
        assert_eq!(row.get::<Option<String>>(0), Ok(None));
        assert_eq!(row.get::<Option<i64>>(1), Ok(Some(-1)));
        assert!(row.get::<String>(0).is_err());
        assert!(row.get::<Option<String>>(1).is_err());
        assert!(row.get::<u32>(1).is_err());
        assert!(row.get::<Option<i64>>(2).is_err());
    }
}

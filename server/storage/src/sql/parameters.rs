//! The parameters of a shared statement.

use crate::{AccountId, Timestamp};

/// A parameter with its PostgreSQL type. NULL has a type too, because a prepared statement keeps the types of its first use.
#[derive(PartialEq)]
pub(crate) enum Value {
    /// For conditions. Columns store flags as integers, which PostgreSQL does not compare with a boolean.
    Boolean(Option<bool>),
    SmallInteger(Option<i16>),
    Integer(Option<i64>),
    Text(Option<String>),
    Bytes(Option<Vec<u8>>),
    /// A list is an array on PostgreSQL, and JSON on SQLite.
    Integers(Option<Vec<i64>>),
    Texts(Option<Vec<String>>),
}

/// A Rust type that can be a parameter.
pub(crate) trait Parameter {
    /// The value of `None`.
    const NULL: Value;

    fn value(&self) -> Value;
}

impl<T: Parameter + ?Sized> Parameter for &T {
    const NULL: Value = T::NULL;

    fn value(&self) -> Value {
        T::value(self)
    }
}

impl<T: Parameter> Parameter for Option<T> {
    const NULL: Value = T::NULL;

    fn value(&self) -> Value {
        self.as_ref().map_or(T::NULL, T::value)
    }
}

/// Implements [`Parameter`] for each type, given its variant of [`Value`] and the conversion.
macro_rules! parameters {
    ($($type:ty => $variant:ident, |$this:ident| $converted:expr;)*) => {$(
        impl Parameter for $type {
            const NULL: Value = Value::$variant(None);

            fn value(&self) -> Value {
                let $this = self;
                Value::$variant(Some($converted))
            }
        }
    )*};
}

parameters! {
    bool => Boolean, |flag| *flag;
    i16 => SmallInteger, |number| *number;
    i64 => Integer, |number| *number;
    u32 => Integer, |number| i64::from(*number);
    AccountId => Integer, |id| id.0;
    Timestamp => Integer, |time| time.0;
    str => Text, |text| text.to_owned();
    String => Text, |text| text.clone();
    [u8] => Bytes, |bytes| bytes.to_vec();
    Vec<u8> => Bytes, |bytes| bytes.clone();
    [AccountId] => Integers, |ids| ids.iter().map(|id| id.0).collect();
    [String] => Texts, |texts| texts.to_vec();
}

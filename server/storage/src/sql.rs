//! Plain SQL that is written once for both engines.
//!
//! A topic's trait has [`Sql`] as its supertrait, and gives each plain query a body. Only methods without a body are implemented
//! per engine: those that read and then decide in one transaction, and those for which an engine needs its own approach.

mod parameters;
mod rows;

use std::borrow::Cow;

use async_trait::async_trait;

pub(crate) use self::parameters::{Parameter, Value};
pub(crate) use self::rows::{Row, Rows};
use crate::{Error, HookEvent};

/// Builds a [`Statement`] from its text and the values of `$1`, `$2` and so on.
macro_rules! statement {
    ($text:expr $(, $value:expr)* $(,)?) => {
        $crate::sql::Statement {
            text: ::std::borrow::Cow::from($text),
            values: vec![$($crate::sql::Parameter::value(&$value)),*],
        }
    };
}
pub(crate) use statement;

/// One statement with its parameters. Each connection prepares a text once, so anything that varies belongs in a parameter.
#[derive(PartialEq)]
pub struct Statement {
    /// It must not contain input from outside, or a `$` that is not a placeholder.
    pub(crate) text: Cow<'static, str>,
    pub(crate) values: Vec<Value>,
}

/// The kind of a query, which selects its connections, so that slow queries do not delay logins.
#[derive(Debug, Clone, Copy)]
pub enum Workload {
    /// A small read. It shares the connections for logins.
    Short,
    /// A read that someone waits for, but that may be slow. It shares the connections for archive queries, and uses no replica.
    Slow,
    /// A read for a background task. PostgreSQL uses its pool for long operations, with the usual timeout.
    Maintenance,
    /// Like `Maintenance`, but on PostgreSQL it may take hours.
    FullScan,
}

/// Statements that take effect together or not at all.
pub struct Transaction {
    pub(crate) statements: Vec<Statement>,
    pub(crate) events: Vec<HookEvent>,
    pub(crate) is_maintenance: bool,
}

impl Transaction {
    pub(crate) fn of(statements: impl IntoIterator<Item = Statement>) -> Transaction {
        Transaction {
            statements: statements.into_iter().collect(),
            events: Vec::new(),
            is_maintenance: false,
        }
    }

    /// Adds the hook events that describe the change. They are written only if a statement has changed a row.
    pub(crate) fn with_events(mut self, events: &[HookEvent]) -> Transaction {
        self.events.extend_from_slice(events);
        self
    }

    /// Makes PostgreSQL use its pool for long operations instead of the one for logins.
    pub(crate) fn for_maintenance(mut self) -> Transaction {
        self.is_maintenance = true;
        self
    }
}

/// The engine that runs a statement, for the parts of SQL that differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    Sqlite,
    Postgres,
}

impl Dialect {
    /// The name of the function that returns the position of a substring, or 0.
    pub(crate) fn find(self) -> &'static str {
        match self {
            Dialect::Sqlite => "instr",
            Dialect::Postgres => "strpos",
        }
    }

    /// The name of the collation that compares bytes.
    pub(crate) fn bytewise(self) -> &'static str {
        match self {
            Dialect::Sqlite => "BINARY",
            Dialect::Postgres => "\"C\"",
        }
    }

    /// The keywords that skip a number of rows and return all others.
    pub(crate) fn offset(self) -> &'static str {
        match self {
            Dialect::Sqlite => "LIMIT -1 OFFSET",
            Dialect::Postgres => "OFFSET",
        }
    }

    /// A table `item` whose column `value` has the items of a list parameter.
    pub(crate) fn items(self, placeholder: &str) -> String {
        match self {
            Dialect::Sqlite => format!("json_each({placeholder}) item"),
            Dialect::Postgres => format!("unnest({placeholder}) item (value)"),
        }
    }

    /// The condition, after a column's name, that the column equals an item of a list parameter.
    pub(crate) fn is_among(self, placeholder: &str) -> String {
        match self {
            Dialect::Sqlite => format!("IN (SELECT value FROM json_each({placeholder}))"),
            Dialect::Postgres => format!("= ANY({placeholder})"),
        }
    }

    /// A table whose column `value` has the strings of a text parameter that holds a JSON array.
    pub(crate) fn json_items(self, placeholder: &str) -> String {
        match self {
            Dialect::Sqlite => format!("json_each({placeholder})"),
            Dialect::Postgres => format!("json_array_elements_text({placeholder}::json)"),
        }
    }
}

/// Runs statements on one engine. Nothing is retried: a write whose outcome is uncertain returns [`Error::Unknown`]. Other crates
/// cannot build statements.
#[async_trait]
pub trait Sql: Send + Sync {
    fn dialect(&self) -> Dialect;

    /// Runs a statement that only reads.
    async fn select_as(&self, workload: Workload, statement: Statement) -> Result<Rows, Error>;

    /// Runs a small statement that only reads.
    async fn select(&self, statement: Statement) -> Result<Rows, Error> {
        self.select_as(Workload::Short, statement).await
    }

    /// Runs and commits a statement without `RETURNING`, and returns the number of changed rows.
    async fn execute(&self, statement: Statement) -> Result<u64, Error>;

    /// Runs and commits a statement with `RETURNING`.
    async fn execute_returning(&self, statement: Statement) -> Result<Rows, Error>;

    /// Runs and commits a transaction, and returns the number of rows that its statements have changed.
    async fn transact(&self, transaction: Transaction) -> Result<u64, Error>;
}

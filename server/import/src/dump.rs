//! Reads the rows of an SQL dump or an SQLite file, by table and column name.
//!
//! A dump is parsed as data and never executed. Only one row is in memory at a time, so a reader that has to join tables reads the
//! file several times. Each reading is a *pass*.

mod charset;
mod copy;
mod input;
mod lexer;
mod literal;
mod row;
mod sqlite;
mod statements;

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::sink::{self, Place};
use charset::Charset;
use lexer::Dialect;
pub use row::Row;
use statements::{Namespace, Statements};

/// A larger row is returned as damaged.
pub const MAX_ROW_BYTES: usize = 16 << 20;
const MAX_COLUMNS: usize = 1_000;
const MAX_TABLES: usize = 2_000;
/// How much of a dump is sampled to detect its escaping and encoding (see [`Survey`]).
const SURVEY_BYTES: u64 = 16 << 20;

/// Why a dump cannot be read any further.
#[derive(Debug)]
pub struct Error {
    pub path: PathBuf,
    /// Zero if the error concerns the whole file.
    pub line: u64,
    /// The cause, and what to do about it.
    pub reason: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "{}: {}", self.path.display(), self.reason),
            line => write!(f, "{}:{line}: {}", self.path.display(), self.reason),
        }
    }
}

impl std::error::Error for Error {}

impl From<Error> for sink::Error {
    fn from(error: Error) -> Self {
        let (file, line) = (&error.path, error.line);
        Self::invalid(Place { file, line }, &error.reason)
    }
}

/// Whether the file starts like a dump or an SQLite file. This includes formats that [`Dump::open`] rejects with advice on how to
/// convert them.
pub fn is_dump(path: &Path) -> bool {
    input::looks_like_dump(path)
}

/// An SQL dump, plain or compressed with gzip, or an SQLite file.
pub struct Dump {
    path: PathBuf,
    size: u64,
    is_sqlite: bool,
    survey: OnceLock<Survey>,
    /// Collects the signs of encoding problems from all passes.
    charset: Arc<Charset>,
}

/// The properties of a dump that it does not declare, and that are guessed from a sample of its values.
#[derive(Clone, Copy, Default)]
struct Survey {
    /// Whether backslashes in strings are literal. `export2sql` writes such strings only if ejabberd's `sql_type` is `sqlite`.
    plain_strings: bool,
    /// Whether UTF-8 was read as Windows-1252 and encoded again, so that "é" appears as "Ã©".
    doubly_encoded: bool,
}

impl Dump {
    /// Checks the file's format.
    ///
    /// # Errors
    /// The file cannot be read, or has to be converted first.
    pub fn open(path: &Path) -> Result<Self, Error> {
        let error = |reason| Error {
            path: path.to_owned(),
            line: 0,
            reason,
        };
        let is_sqlite = input::is_sqlite(path);
        if !is_sqlite {
            input::Input::open(path).map_err(error)?;
        }
        let metadata = path.metadata().map_err(|e| error(e.to_string()))?;
        Ok(Self {
            path: path.to_owned(),
            size: metadata.len(),
            is_sqlite,
            survey: OnceLock::new(),
            charset: Arc::default(),
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The first of these tables that the dump has. It reads no further than that table.
    ///
    /// # Errors
    /// The dump is unreadable or truncated before any of them.
    pub fn find_table(&self, names: &[&str]) -> Result<Option<String>, Error> {
        // An empty list wants no rows, so the pass only collects table names.
        let mut rows = self.pass(Some(Vec::new()), Survey::default())?;
        loop {
            let step = rows.step();
            let known = |name: &&&str| rows.tables().contains(**name);
            if let Some(name) = names.iter().find(known) {
                return Ok(Some((*name).to_owned()));
            }
            if matches!(step?, Step::End) {
                return Ok(None);
            }
        }
    }

    /// One pass over the rows of these tables, or of all if none is named, in the file's order.
    /// Names are in lower case, without a schema.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn rows(&self, tables: &[&str]) -> Result<Rows, Error> {
        let wanted = tables.iter().map(|name| name.to_lowercase()).collect();
        let survey = *self.survey.get_or_init(|| self.run_survey());
        self.pass((!tables.is_empty()).then_some(wanted), survey)
    }

    /// Warnings for the operator, mostly about the encoding of the text that has been read so far.
    pub fn warnings(&self) -> Vec<String> {
        self.charset.warnings()
    }

    fn pass(&self, wanted: Option<Vec<String>>, survey: Survey) -> Result<Rows, Error> {
        let charset = Arc::clone(&self.charset);
        let source = if self.is_sqlite {
            sqlite::Tables::open(&self.path, self.size, wanted.as_deref(), charset)
                .map(|tables| Source::Sqlite(Box::new(tables)))
        } else {
            Statements::open(&self.path, wanted, survey, charset)
                .map(|statements| Source::Text(Box::new(statements)))
        };
        let path = self.path.clone();
        match source {
            Ok(source) => Ok(Rows {
                path,
                source,
                ended: false,
                is_imported: |_| false,
                namespace: None,
            }),
            Err(reason) => Err(Error {
                path,
                line: 0,
                reason,
            }),
        }
    }

    /// Samples the start of the dump. Errors are ignored, because the real pass reports them.
    fn run_survey(&self) -> Survey {
        let mut survey = Survey::default();
        if self.is_sqlite {
            return survey;
        }
        let as_written = Survey {
            plain_strings: true,
            doubly_encoded: false,
        };
        let Ok(mut dump) = Statements::open(&self.path, None, as_written, Arc::default()) else {
            return survey;
        };
        let (mut garbled, mut intact) = (0_u32, 0_u32);
        while dump.consumed() < SURVEY_BYTES {
            let row = match dump.step() {
                Ok(Step::Row(row)) => row,
                Ok(Step::Other) => continue,
                Ok(Step::End) | Err(_) => break,
            };
            let is_ejabberd = dump.dialect() == Dialect::Ejabberd;
            for text in row.texts() {
                survey.plain_strings |= is_ejabberd && !lexer::could_be_escaped(text);
                if charset::undo_double_encoding(text).is_some() {
                    garbled += 1;
                } else if !text.is_ascii() {
                    intact += 1;
                }
            }
            // That is enough to judge the encoding. In ejabberd's output, a later string may still reveal the escaping.
            if garbled + intact >= 200 && !is_ejabberd {
                break;
            }
        }
        // One match could be a coincidence: "Gruß…" is also valid UTF-8 when written as Windows-1252.
        survey.doubly_encoded = garbled > 1 && garbled > intact;
        survey
    }
}

enum Source {
    Text(Box<Statements>),
    Sqlite(Box<sqlite::Tables>),
}

enum Step {
    Row(Row),
    /// Something other than a wanted row was read.
    Other,
    End,
}

/// One pass over a dump. It ends after the first error.
pub struct Rows {
    path: PathBuf,
    source: Source,
    ended: bool,
    /// See [`Rows::of_one_database`].
    is_imported: fn(&str) -> bool,
    /// The database and schema of the first imported row.
    namespace: Option<Namespace>,
}

impl Rows {
    /// Makes the pass fail if the imported tables have rows in several databases or schemas. They could belong to another
    /// application, or to another host.
    #[must_use]
    pub fn of_one_database(self, is_imported: fn(&str) -> bool) -> Self {
        Self {
            is_imported,
            ..self
        }
    }

    fn check_namespace(&mut self, step: Step) -> Result<Step, String> {
        if let (Step::Row(row), Source::Text(statements)) = (&step, &self.source)
            && (self.is_imported)(row.table())
            && *self
                .namespace
                .get_or_insert_with(|| statements.namespace.clone())
                != statements.namespace
        {
            return Err(format!(
                "the table {} is in another database or schema than the rows before it. Dump only the XMPP server's database",
                row.table()
            ));
        }
        Ok(step)
    }

    /// How many bytes of the file have been read. For an SQLite file this is an estimate.
    pub fn position(&self) -> u64 {
        match &self.source {
            Source::Text(statements) => statements.position(),
            Source::Sqlite(tables) => tables.position(),
        }
    }

    /// The tables seen so far, including those that this pass skips.
    pub fn tables(&self) -> &BTreeSet<String> {
        match &self.source {
            Source::Text(statements) => &statements.seen_tables,
            Source::Sqlite(tables) => &tables.all,
        }
    }

    fn step(&mut self) -> Result<Step, Error> {
        let (step, line) = match &mut self.source {
            Source::Text(statements) => (statements.step(), statements.line()),
            Source::Sqlite(tables) => (tables.step(), 0),
        };
        let step = step.and_then(|step| self.check_namespace(step));
        step.map_err(|reason| Error {
            path: self.path.clone(),
            line,
            reason,
        })
    }
}

impl Iterator for Rows {
    type Item = Result<Row, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.ended {
            match self.step() {
                Ok(Step::Row(row)) => return Some(Ok(row)),
                Ok(Step::Other) => {}
                Ok(Step::End) => self.ended = true,
                Err(error) => {
                    self.ended = true;
                    return Some(Err(error));
                }
            }
        }
        None
    }
}

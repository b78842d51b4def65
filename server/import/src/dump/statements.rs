//! Finds the tables and rows among the statements of a dump, and skips everything else.
//!
//! Each call of `Statements::step` reads at most one row, so `State` records where in an `INSERT` or a `COPY` it has stopped.
//! Column names come from the statement itself, or else from the table's earlier `CREATE TABLE`. Input that could make rows go
//! missing unnoticed is an error.
//!
//! The dump can come from PostgreSQL, MySQL, SQLite, HSQLDB or ejabberd's `export2sql`. This *dialect* is not known in advance.
//! The first thing that is typical of one tool, such as its header, leads to a call of `Lexer::recognise`, which sets the dialect
//! and whether backslashes escape characters in strings. Later calls of `recognise` have no effect.
//!
//! The lexer holds the last token that was read. `name` returns its text in lower case, `required` reads the next token and fails
//! at the end of the file, and `take_word` consumes the next token only if it is one of the given words.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;

use super::charset::{Charset, CharsetHint};
use super::input::{Input, TRUNCATED};
use super::lexer::{Dialect, Lexer, Token};
use super::literal::{self, Literal, Literals};
use super::row::{Row, Table, Value};
use super::{MAX_COLUMNS, MAX_ROW_BYTES, MAX_TABLES, Step, Survey, copy};

enum State {
    BetweenStatements,
    /// Before a row of an `INSERT`.
    Values(Arc<Table>),
    /// After a row of an `INSERT`.
    AfterRow(Arc<Table>),
    /// In the data of a `COPY`, without a table if it is skipped.
    Copy(Option<Arc<Table>>),
}

/// Distinguishes tables of the same name. The caller compares it between rows, to refuse a dump that mixes several databases.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Namespace {
    database: String,
    schema: String,
    /// How often a table was defined again. This reveals concatenated dumps, which name no database.
    redefinitions: u64,
}

pub(super) struct Statements {
    lexer: Lexer,
    state: State,
    /// The tables whose rows are returned. `None` stands for all tables.
    wanted: Option<Vec<String>>,
    /// What a sample of the values has shown: whether ejabberd's strings have literal backslashes (`plain_strings`), and whether
    /// the text was encoded as UTF-8 twice (`doubly_encoded`).
    survey: Survey,
    /// Decodes text values, and collects warnings for the operator.
    charset: Arc<Charset>,
    /// The wanted tables of the current database, from their `CREATE TABLE` statements.
    definitions: HashMap<String, Arc<Table>>,
    pub seen_tables: BTreeSet<String>,
    /// The database and schema of the table that was named last.
    pub namespace: Namespace,
    /// Whether the dump tool's header has been read but not its trailer. If the file ends now, it is truncated.
    awaits_trailer: bool,
}

impl Statements {
    pub fn open(
        path: &Path,
        wanted: Option<Vec<String>>,
        survey: Survey,
        charset: Arc<Charset>,
    ) -> Result<Self, String> {
        Ok(Self {
            lexer: Lexer::new(Input::open(path)?),
            state: State::BetweenStatements,
            wanted,
            survey,
            charset,
            definitions: HashMap::new(),
            seen_tables: BTreeSet::new(),
            namespace: Namespace::default(),
            awaits_trailer: false,
        })
    }

    /// How many bytes of the file itself have been read.
    pub fn position(&self) -> u64 {
        self.lexer.input.position()
    }

    /// How many bytes have been read after decompression and decoding.
    pub fn consumed(&self) -> u64 {
        self.lexer.input.consumed
    }

    pub fn line(&self) -> u64 {
        self.lexer.line
    }

    pub fn dialect(&self) -> Dialect {
        self.lexer.dialect
    }

    pub fn step(&mut self) -> Result<Step, String> {
        match std::mem::replace(&mut self.state, State::BetweenStatements) {
            State::BetweenStatements => self.statement(),
            State::Copy(table) => self.copy_row(table),
            State::Values(table) => {
                if self.lexer.required()? != Token::Symbol(b'(') {
                    return Err(format!("an INSERT into {} lacks its values", table.name));
                }
                let line = self.lexer.line;
                let values = literal::row(&mut self.lexer)?;
                let row = self.row(&table, line, values);
                self.state = State::AfterRow(table);
                Ok(Step::Row(row))
            }
            State::AfterRow(table) => {
                // A comma leads to the next row. After the last one, `ON CONFLICT` or `ON DUPLICATE KEY` may follow.
                if self.lexer.take_symbol(b',')? {
                    self.state = State::Values(table);
                } else if self.dialect() == Dialect::Hsqldb {
                    // The statement ends with its row.
                } else if self.ends_at_newline() || self.lexer.take_word(&["on"])? {
                    self.skip_statement()?;
                } else if self.lexer.required()? != Token::Symbol(b';') {
                    // Skipping to the next semicolon could drop any number of rows unnoticed.
                    return Err(format!("an INSERT into {} is malformed", table.name));
                }
                Ok(Step::Other)
            }
        }
    }

    fn statement(&mut self) -> Result<Step, String> {
        match self.lexer.token_or_comment()? {
            Token::End if self.awaits_trailer => return Err(TRUNCATED.to_owned()),
            Token::End => return Ok(Step::End),
            Token::Comment => self.comment()?,
            Token::Word => match self.lexer.name().as_str() {
                "insert" | "replace" => self.insert()?,
                "copy" => self.copy()?,
                "create" => self.create()?,
                "set" => self.set()?,
                "use" => {
                    self.lexer.required()?;
                    self.enter_database(self.lexer.name());
                    self.skip_statement()?;
                }
                "delimiter" => self.skip_routines()?,
                // A message from the dump tool, which `2>&1` or a terminal has put into the dump. The limit 0 discards the line.
                "mysqldump" | "pg_dump" | "mariadb" => {
                    self.lexer.input.rest_of_line(&mut Vec::new(), 0)?;
                }
                // Not handled by `skip_unknown`, because partition definitions may contain `VALUES`.
                "alter" => self.skip_statement()?,
                word => {
                    match word {
                        // SQLite's `.dump` starts with a `PRAGMA`. The data follows between `BEGIN` and `COMMIT`, its trailer.
                        "pragma" => self.tool_header(Dialect::Sqlite, false)?,
                        "begin" | "commit" if self.dialect() == Dialect::Sqlite => {
                            self.awaits_trailer = word == "begin";
                        }
                        _ => {}
                    }
                    self.skip_unknown()?;
                }
            },
            _ => {}
        }
        Ok(Step::Other)
    }

    fn enter_database(&mut self, name: String) {
        if self.namespace.database != name {
            self.namespace.database = name;
            self.definitions.clear();
        }
    }

    /// Handles the first line of a tool's output. `backslashes` is whether they escape characters in its strings. Fails if
    /// another dialect was recognised earlier, because tools differ in their escaping, and the lexer keeps the first.
    fn tool_header(&mut self, dialect: Dialect, backslashes: bool) -> Result<(), String> {
        self.lexer.recognise(dialect, backslashes);
        if self.dialect() == dialect {
            return Ok(());
        }
        Err("the dump of another tool starts here. Do not join the files, but name each of them in one command".to_owned())
    }

    /// Looks for the headers and trailers of dump tools, and for settings, in the comment that was just read.
    fn comment(&mut self) -> Result<(), String> {
        let comment = self.lexer.name();
        // The lexer also returns psql's commands as comments, and `\connect` changes the database.
        if let Some(database) = comment.strip_prefix("connect ") {
            self.enter_database(database.to_owned());
        }
        let comment = comment.trim();
        let starts = |prefixes: &[&str]| prefixes.iter().any(|start| comment.starts_with(start));
        if starts(&["postgresql database"]) {
            self.tool_header(Dialect::Postgres, false)?;
            self.awaits_trailer = !comment.ends_with("complete");
        } else if starts(&["mysql dump", "mariadb dump"]) {
            self.tool_header(Dialect::Mysql, true)?;
            self.awaits_trailer = true;
        } else if starts(&["dump completed"]) {
            self.awaits_trailer = false;
        } else if starts(&["mnesia table"]) {
            self.tool_header(Dialect::Ejabberd, !self.survey.plain_strings)?;
        } else if starts(&["!", "m!"]) {
            // An executable comment of MySQL or MariaDB, such as `/*!40101 SET NAMES utf8 */`.
            self.lexer.recognise(Dialect::Mysql, true);
            if let Some((_, rest)) = comment.split_once(" set names ") {
                let name = rest.split_whitespace().next().unwrap_or_default();
                self.charset.declare(name, true, self.line())?;
            }
        }
        Ok(())
    }

    fn set(&mut self) -> Result<(), String> {
        self.lexer.required()?;
        let setting = self.lexer.name();
        match setting.as_str() {
            // Only HSQLDB has `SET DATABASE` and `SET FILES`.
            "database" | "files" => self.lexer.recognise(Dialect::Hsqldb, false),
            "names" | "client_encoding" | "standard_conforming_strings" => {
                self.lexer.take_symbol(b'=')?;
                self.lexer.take_word(&["to"])?;
                self.lexer.required()?;
                let value = self.lexer.name();
                if setting == "standard_conforming_strings" {
                    self.lexer.recognise(Dialect::Postgres, false);
                    self.lexer.backslashes = value == "off";
                } else {
                    // `SET NAMES` is MySQL's, and `client_encoding` is PostgreSQL's.
                    self.charset
                        .declare(&value, setting == "names", self.line())?;
                }
            }
            _ => {}
        }
        self.skip_statement()
    }

    /// Whether the dialect has one statement on each line, so that no semicolon is needed to end it.
    fn ends_at_newline(&self) -> bool {
        matches!(self.dialect(), Dialect::Hsqldb | Dialect::Ejabberd)
    }

    fn skip_statement(&mut self) -> Result<(), String> {
        self.skip_unless(&[]).map(drop)
    }

    /// Skips an unknown statement. Fails if it looks like a damaged `INSERT` or `COPY`, whose rows would be lost unnoticed.
    fn skip_unknown(&mut self) -> Result<(), String> {
        // If an editor has put no-break spaces into `INSERT INTO`, the lexer reads it as one unknown word. Other damage to the
        // start shows in a later `VALUES`, or in the `stdin` of a `COPY`.
        if !self.lexer.name().starts_with("insert") && self.skip_unless(&["values", "stdin"])? {
            return Ok(());
        }
        Err("the start of this INSERT or COPY is damaged. Remove the text before it, or make the dump again".to_owned())
    }

    /// Skips the rest of a statement. Returns false if it meets one of these words first, and stops there.
    fn skip_unless(&mut self, words: &[&str]) -> Result<bool, String> {
        loop {
            let token = self.lexer.token()?;
            let is_end = token == Token::End;
            if self.ends_at_newline() && self.lexer.starts_line {
                self.lexer.unread(token);
                return Ok(true);
            }
            if is_end {
                return Err(TRUNCATED.to_owned());
            }
            if token == Token::Symbol(b';') {
                return Ok(true);
            }
            if token == Token::Word && self.lexer.is_any(words) {
                return Ok(false);
            }
        }
    }

    /// Skips MySQL's triggers and procedures, whose `INSERT` statements are not data. They stand between a `DELIMITER` line that
    /// sets another delimiter and the `DELIMITER ;` that restores the semicolon.
    fn skip_routines(&mut self) -> Result<(), String> {
        let mut line = Vec::new();
        self.lexer.input.rest_of_line(&mut line, 80)?;
        let mut done = line.trim_ascii() == b";";
        while !done {
            let complete = self.lexer.input.rest_of_line(&mut line, 80)?;
            done = line.trim_ascii().eq_ignore_ascii_case(b"delimiter ;");
            if !done && !complete {
                return Err(TRUNCATED.to_owned());
            }
        }
        Ok(())
    }

    /// Reads a table's name, and notes that the dump has this table. A schema before the name goes into `namespace`.
    fn table_name(&mut self) -> Result<String, String> {
        self.namespace.schema.clear();
        loop {
            self.lexer.required()?;
            let name = self.lexer.name();
            if self.lexer.take_symbol(b'.')? {
                self.namespace.schema = name;
                continue;
            }
            if !self.seen_tables.contains(&name) {
                self.seen_tables.insert(name.clone());
            }
            if self.seen_tables.len() > MAX_TABLES {
                return Err(format!(
                    "the dump has more than {MAX_TABLES} tables. Dump only the XMPP server's database"
                ));
            }
            return Ok(name);
        }
    }

    fn is_wanted(&self, name: &String) -> bool {
        self.wanted
            .as_ref()
            .is_none_or(|names| names.contains(name))
    }

    /// Consumes these words in order until one does not match. Returns true if all match.
    fn take_words(&mut self, words: &[&str]) -> Result<bool, String> {
        for word in words {
            if !self.lexer.take_word(&[*word])? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn create(&mut self) -> Result<(), String> {
        let is_cached = self.lexer.take_word(&["cached"])?;
        // A script of HSQLDB 1.8 has no `SET DATABASE`, and starts with one of these.
        if is_cached
            || self.lexer.take_word(&["memory"])?
            || self.take_words(&["schema", "public", "authorization", "dba"])?
        {
            self.lexer.recognise(Dialect::Hsqldb, false);
        }
        self.lexer.take_word(&["unlogged"])?;
        // The statements in a trigger's body, up to `END`, are not data.
        if self.dialect() == Dialect::Sqlite && self.lexer.take_word(&["trigger"])? {
            self.skip_statement()?;
            while !self.lexer.take_word(&["end"])? {
                self.skip_statement()?;
            }
        } else if self.lexer.take_word(&["table"])? {
            while self.lexer.take_word(&["if", "not", "exists"])? {}
            let line = self.line();
            let name = self.table_name()?;
            if self.is_wanted(&name) && self.lexer.take_symbol(b'(')? {
                let table = Arc::new(self.columns(name.clone())?);
                if self.definitions.insert(name, table).is_some() {
                    self.namespace.redefinitions += 1;
                }
                // HSQLDB keeps the rows of a `CACHED` table in another file, so the operator is warned that they are missing.
                if is_cached {
                    self.charset.note(CharsetHint::CachedTable, line);
                }
            }
        }
        self.skip_statement()
    }

    /// Reads a list of columns or their definitions, from after its opening parenthesis.
    fn columns(&mut self, name: String) -> Result<Table, String> {
        const CONSTRAINTS: [&str; 5] = ["constraint", "primary", "unique", "foreign", "check"];
        // These start an index only in MySQL. Other engines do not reserve them, and Prosody has a column named `key`.
        const INDEXES: [&str; 4] = ["key", "index", "fulltext", "spatial"];
        const BINARY: [&str; 7] = [
            "bytea",
            "blob",
            "tinyblob",
            "mediumblob",
            "longblob",
            "binary",
            "varbinary",
        ];
        let mut table = Table {
            name,
            ..Table::default()
        };
        // An entry starts after a comma outside any nested parentheses. Its first token names a column, unless it is the keyword
        // of a constraint or an index.
        let (mut depth, mut starts_entry) = (1_usize, true);
        while depth > 0 {
            let token = self.lexer.required()?;
            let is_keyword = token == Token::Word
                && (self.lexer.is_any(&CONSTRAINTS)
                    || self.dialect() == Dialect::Mysql && self.lexer.is_any(&INDEXES));
            match token {
                Token::Symbol(b'(') => depth += 1,
                Token::Symbol(b')') => depth -= 1,
                Token::Symbol(b';') => {
                    return Err(format!("the columns of {} are malformed", table.name));
                }
                Token::Symbol(_) => {}
                _ if starts_entry && !is_keyword => {
                    let column = self.lexer.name();
                    if self.lexer.take_word(&BINARY)? {
                        table.binary.push(column.clone());
                    }
                    table.columns.push(column);
                }
                _ => {}
            }
            starts_entry = depth == 1 && token == Token::Symbol(b',');
            if table.columns.len() > MAX_COLUMNS {
                return Err(format!(
                    "{} has more than {MAX_COLUMNS} columns",
                    table.name
                ));
            }
        }
        Ok(table)
    }

    /// Reads the table name and column list of an `INSERT` or `COPY`. Returns `None` if the table is to be skipped.
    fn target_table(&mut self) -> Result<Option<Arc<Table>>, String> {
        let name = self.table_name()?;
        if !self.is_wanted(&name) {
            return Ok(None);
        }
        let definition = self.definitions.get(&name).cloned();
        if self.lexer.take_symbol(b'(')? {
            let mut table = self.columns(name)?;
            table.binary = definition
                .map(|known| known.binary.clone())
                .unwrap_or_default();
            return Ok(Some(Arc::new(table)));
        }
        // The schema tables of SQLite and HSQLDB, and some system tables of MySQL, are filled without being created. They are
        // skipped unless the caller has asked for them by name.
        if definition.is_none() && self.wanted.is_none() && self.has_internal_tables() {
            return Ok(None);
        }
        let definition = definition.or_else(|| self.internal_table(&name));
        definition.map(Some).ok_or_else(|| {
            format!(
                "the dump does not name the columns of {name}. Make it again with the CREATE TABLE \
                 statements, that is without --data-only or --no-create-info"
            )
        })
    }

    fn has_internal_tables(&self) -> bool {
        matches!(self.dialect(), Dialect::Sqlite | Dialect::Hsqldb)
            || self.namespace.database == "mysql"
    }

    /// The tables in which HSQLDB records where the values of `CLOB` columns are.
    fn internal_table(&self, name: &str) -> Option<Arc<Table>> {
        let columns = match (self.dialect(), name) {
            (Dialect::Hsqldb, "lobs") => ["block_addr", "block_count", "block_offset", "lob_id"],
            (Dialect::Hsqldb, "lob_ids") => ["lob_id", "lob_length", "lob_usage_count", "lob_type"],
            _ => return None,
        };
        Some(Arc::new(Table {
            name: name.to_owned(),
            columns: columns.map(String::from).into(),
            binary: Vec::new(),
        }))
    }

    fn insert(&mut self) -> Result<(), String> {
        while self
            .lexer
            .take_word(&["or", "replace", "ignore", "delayed", "into"])?
        {}
        let Some(table) = self.target_table()? else {
            return self.skip_statement();
        };
        while self.lexer.take_word(&["overriding", "system", "value"])? {}
        if self.lexer.required()? != Token::Word || !self.lexer.is("values") {
            // If the file ends here, report it as truncated instead.
            self.lexer.required()?;
            return Err(format!("an INSERT into {} lacks its values", table.name));
        }
        self.state = State::Values(table);
        Ok(())
    }

    fn copy(&mut self) -> Result<(), String> {
        self.lexer.recognise(Dialect::Postgres, false);
        let table = self.target_table()?;
        self.skip_statement()?;
        self.lexer.input.rest_of_line(&mut Vec::new(), 0)?;
        self.state = State::Copy(table);
        Ok(())
    }

    fn copy_row(&mut self, table: Option<Arc<Table>>) -> Result<Step, String> {
        let Lexer {
            input, text, line, ..
        } = &mut self.lexer;
        *line = input.line;
        // Of a skipped row, keep only enough to recognise the end marker `\.`.
        let limit = if table.is_some() { MAX_ROW_BYTES } else { 3 };
        let complete = input.rest_of_line(text, limit)?;
        if text == b"\\." {
            return Ok(Step::Other);
        }
        // A backslash in a value is doubled, so this line can only be a damaged end marker.
        if text.starts_with(b"\\.") {
            let reason = "the end of the COPY data has trailing characters, so an editor may have changed the rows too. Make or copy the dump again";
            return Err(reason.to_owned());
        }
        if !complete {
            return Err(TRUNCATED.to_owned());
        }
        let step = table.as_ref().map_or(Step::Other, |table| {
            Step::Row(self.row(table, self.line(), copy::row(&self.lexer.text)))
        });
        self.state = State::Copy(table);
        Ok(step)
    }

    /// Builds a row, and decodes each value according to whether its column is binary. Binary values in strings are hexadecimal
    /// in HSQLDB. In PostgreSQL they are either hexadecimal after `\x`, or have backslash escapes.
    fn row(&self, table: &Arc<Table>, line: u64, literals: Literals) -> Row {
        let value = |(at, literal): (usize, Literal)| {
            let is_binary = table
                .columns
                .get(at)
                .is_some_and(|name| table.binary.contains(name));
            match literal {
                Literal::Null => Value::Null,
                Literal::Text(text) if is_binary && self.dialect() == Dialect::Postgres => {
                    let hex = text.strip_prefix(b"\\x").and_then(literal::hex);
                    Value::Binary(hex.unwrap_or_else(|| copy::unescape(&text)))
                }
                Literal::Text(text) if is_binary && self.dialect() == Dialect::Hsqldb => {
                    Value::Binary(literal::hex(&text).unwrap_or(text))
                }
                Literal::Text(bytes) if !is_binary => {
                    self.charset.value(bytes, self.survey.doubly_encoded, line)
                }
                Literal::Text(bytes) | Literal::Binary(bytes) => Value::Binary(bytes),
            }
        };
        let values = literals.map(|all| all.into_iter().enumerate().map(value).collect());
        Row::new(table, line, values)
    }
}

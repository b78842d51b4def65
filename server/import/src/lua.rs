//! Reads Lua literals as data, as Prosody and Metronome store them. Nothing is run.
//!
//! A `.dat` file is `return VALUE;`, and a `.list` file repeats `item(VALUE);`. A value is a
//! string, a number, a boolean, `nil` or a table of values. Any other expression is an error.

use std::io::{self, BufRead, Read};

/// How deep tables may be nested. Prosody writes at most 127 levels.
pub const MAX_DEPTH: usize = 128;
/// The size of a `.dat` file, or of one item of a `.list` file.
pub const MAX_BYTES: usize = 64 << 20;
/// The entries of all tables in one value, which bounds the memory that it takes.
pub const MAX_ENTRIES: usize = 2_000_000;

#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// `nil`, which also stands for a missing entry.
    Nil,
    Bool(bool),
    /// An integer or a float. Times in seconds and counts fit without loss.
    Number(f64),
    /// A string, which need not be UTF-8.
    Bytes(Vec<u8>),
    /// Keys and values in the order of the file. Entries without a key are numbered from 1.
    Table(Vec<(Value, Value)>),
}

impl Value {
    /// The entries of a table. Other values have none.
    pub fn entries(&self) -> &[(Value, Value)] {
        match self {
            Value::Table(entries) => entries,
            _ => &[],
        }
    }

    /// The value under a string key, or `Nil`.
    pub fn get(&self, name: &str) -> &Value {
        self.find(|key| key.bytes() == Some(name.as_bytes()))
    }

    /// The value under the key `false`, where Prosody keeps data about the table itself.
    pub fn metadata(&self) -> &Value {
        self.find(|key| *key == Value::Bool(false))
    }

    fn find(&self, wanted: impl Fn(&Value) -> bool) -> &Value {
        let found = self.entries().iter().rfind(|(key, _)| wanted(key));
        found.map_or(&Value::Nil, |(_, value)| value)
    }

    /// The entries with a string key. Bytes that are not UTF-8 become U+FFFD, which no JID allows.
    pub fn named(&self) -> impl Iterator<Item = (std::borrow::Cow<'_, str>, &Value)> {
        let entries = self.entries().iter();
        entries.filter_map(|(key, value)| Some((String::from_utf8_lossy(key.bytes()?), value)))
    }

    /// The values with a numeric key, in the order of their keys.
    pub fn list(&self) -> Vec<&Value> {
        let entries = self.entries().iter();
        let mut found: Vec<_> = entries
            .filter_map(|(key, value)| match key {
                Value::Number(index) => Some((*index, value)),
                _ => None,
            })
            .collect();
        found.sort_by(|a, b| a.0.total_cmp(&b.0));
        found.into_iter().map(|(_, value)| value).collect()
    }

    pub fn bytes(&self) -> Option<&[u8]> {
        match self {
            Value::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// A string that is UTF-8.
    pub fn text(&self) -> Option<&str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    /// A number, also one that is written as a string.
    pub fn number(&self) -> Option<f64> {
        match self {
            Value::Number(number) => Some(*number),
            _ => self.text()?.trim().parse().ok(),
        }
    }

    /// Whether Lua takes it as true: everything but `nil` and `false`.
    pub fn is_true(&self) -> bool {
        !matches!(self, Value::Nil | Value::Bool(false))
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Bytes(text.into())
    }
}

/// Why a value cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not Lua data: {problem}")]
pub struct Error {
    /// The line of the file, from 1.
    pub line: u64,
    /// What was found there.
    pub problem: &'static str,
}

const TOO_LARGE: &str = "the value is larger than 64 MiB";

/// Reads a `.dat` file.
///
/// # Errors
/// If it is anything but `return VALUE`, or exceeds a limit.
pub fn parse_file(input: &[u8]) -> Result<Value, Error> {
    let mut parser = Parser::new(input, 1);
    if input.len() > MAX_BYTES {
        return Err(parser.error(TOO_LARGE));
    }
    parser.expect("return", "the file does not start with `return`")?;
    let value = parser.value(0)?;
    parser.end()?;
    Ok(value)
}

/// Reads a `.list` file one item at a time.
///
/// Line breaks in strings are always escaped, so items can be told apart before they are parsed.
/// A damaged item, such as one that a crash cut short, therefore does not hide those after it.
pub struct List<R> {
    input: R,
    /// The text of the next item's first line, which was read while looking for the end of the item before it.
    next_start: Vec<u8>,
    /// The number of the line at which the next item starts.
    line: u64,
}

impl<R: BufRead> List<R> {
    pub fn new(input: R) -> List<R> {
        List {
            input,
            next_start: Vec::new(),
            line: 1,
        }
    }

    /// The next item and its first line, or `None` at the end of the file.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn next_item(&mut self) -> io::Result<Option<(u64, Result<Value, Error>)>> {
        loop {
            let first_line = self.line;
            let text = self.next_text()?;
            if text.is_empty() {
                return Ok(None);
            }
            let mut parser = Parser::new(&text, first_line);
            if text.len() > MAX_BYTES {
                return Ok(Some((first_line, Err(parser.error(TOO_LARGE)))));
            }
            // Prosody overwrites a failed write with spaces.
            if parser.peek().is_some() {
                return Ok(Some((parser.line(), parser.item())));
            }
        }
    }

    /// The text up to the next item, cut off soon after [`MAX_BYTES`].
    fn next_text(&mut self) -> io::Result<Vec<u8>> {
        let mut text = std::mem::take(&mut self.next_start);
        self.line += u64::from(text.ends_with(b"\n"));
        loop {
            let start = text.len();
            let mut limited = (&mut self.input).take(MAX_BYTES as u64 + 1);
            if limited.read_until(b'\n', &mut text)? == 0 {
                return Ok(text);
            }
            let line = text[start..].trim_ascii_end();
            // An item starts a line, unless a crash cut the one before it short. Then its `item({` ends the broken line.
            let item = if line.starts_with(b"item(") {
                Some(start)
            } else {
                line.strip_suffix(b"item({").map(|rest| start + rest.len())
            };
            // Offset 0 is the start of the current item, not of the next.
            if let Some(at @ 1..) = item {
                self.next_start = text.split_off(at);
                return Ok(text);
            }
            self.line += u64::from(text.ends_with(b"\n"));
            text.truncate(MAX_BYTES + 1);
        }
    }
}

struct Parser<'a> {
    input: &'a [u8],
    /// The offset of the next unread byte.
    at: usize,
    /// The number of the file's line at which `input` starts.
    first_line: u64,
    /// The table entries read so far, which count towards `MAX_ENTRIES`.
    entries: usize,
}

impl<'a> Parser<'a> {
    fn new(input: &'a [u8], first_line: u64) -> Parser<'a> {
        Parser {
            input,
            at: 0,
            first_line,
            entries: 0,
        }
    }

    fn rest(&self) -> &'a [u8] {
        &self.input[self.at..]
    }

    fn line(&self) -> u64 {
        self.first_line + memchr::memchr_iter(b'\n', &self.input[..self.at]).count() as u64
    }

    fn error(&self, problem: &'static str) -> Error {
        Error {
            line: self.line(),
            problem,
        }
    }

    fn take_while(&mut self, limit: usize, wanted: impl Fn(u8) -> bool) -> &'a [u8] {
        let rest = self.rest();
        let length = rest.iter().take(limit).take_while(|b| wanted(**b)).count();
        self.at += length;
        &rest[..length]
    }

    /// The next byte that is neither white space nor part of a comment.
    fn peek(&mut self) -> Option<u8> {
        loop {
            self.take_while(usize::MAX, |b| b.is_ascii_whitespace());
            if !self.rest().starts_with(b"--") {
                return self.rest().first().copied();
            }
            self.take_while(usize::MAX, |b| b != b'\n');
        }
    }

    fn accept(&mut self, token: &str) -> bool {
        let found = self.peek().is_some() && self.rest().starts_with(token.as_bytes());
        if found {
            self.at += token.len();
        }
        found
    }

    fn expect(&mut self, token: &str, problem: &'static str) -> Result<(), Error> {
        if self.accept(token) {
            Ok(())
        } else {
            Err(self.unexpected(problem))
        }
    }

    fn unexpected(&self, problem: &'static str) -> Error {
        match self.rest() {
            [] => self.error("the value is cut short"),
            _ => self.error(problem),
        }
    }

    fn end(&mut self) -> Result<(), Error> {
        self.accept(";");
        match self.peek() {
            None => Ok(()),
            Some(_) => Err(self.error("more text follows the value")),
        }
    }

    fn item(&mut self) -> Result<Value, Error> {
        self.expect("item(", "expected `item(`")?;
        let value = self.value(0)?;
        self.expect(")", "expected `)` after the item")?;
        self.end()?;
        Ok(value)
    }

    fn value(&mut self, depth: usize) -> Result<Value, Error> {
        match self.peek() {
            Some(b'{') => self.table(depth),
            Some(quote @ (b'"' | b'\'')) => self.string(quote).map(Value::Bytes),
            Some(b'0'..=b'9' | b'-' | b'.') => {
                let text = self.take_while(64, |b| b.is_ascii_digit() || b"+-.eE".contains(&b));
                let number = String::from_utf8_lossy(text).parse().map(Value::Number);
                number.map_err(|_| self.error("a number is malformed"))
            }
            _ if self.accept("true") => Ok(Value::Bool(true)),
            _ if self.accept("false") => Ok(Value::Bool(false)),
            _ if self.accept("nil") => Ok(Value::Nil),
            // Lua has no literals for infinity and NaN, so Prosody writes these divisions. NaN is read as a missing value.
            _ if self.accept("(1/0)") => Ok(Value::Number(f64::INFINITY)),
            _ if self.accept("(-1/0)") => Ok(Value::Number(f64::NEG_INFINITY)),
            _ if self.accept("(0/0)") => Ok(Value::Nil),
            _ => Err(self.unexpected("found code where a value should be; code is never run")),
        }
    }

    fn table(&mut self, depth: usize) -> Result<Value, Error> {
        if depth >= MAX_DEPTH {
            return Err(self.error("tables are nested more than 128 deep"));
        }
        self.at += 1;
        let (mut entries, mut index) = (Vec::new(), 0.0);
        while !self.accept("}") {
            self.entries += 1;
            if self.entries > MAX_ENTRIES {
                return Err(self.error("the value has more than 2 million entries"));
            }
            let key = self.key(depth + 1)?.unwrap_or_else(|| {
                index += 1.0;
                Value::Number(index)
            });
            match self.value(depth + 1)? {
                Value::Nil => {}
                value => entries.push((key, value)),
            }
            if !self.accept(";") && !self.accept(",") && self.peek() != Some(b'}') {
                return Err(self.unexpected("expected `;` or `}` after an entry"));
            }
        }
        Ok(Value::Table(entries))
    }

    /// Reads `[KEY] =` or `NAME =`, if the entry has a key.
    fn key(&mut self, depth: usize) -> Result<Option<Value>, Error> {
        if self.accept("[") {
            let key = self.value(depth)?;
            self.expect("]", "expected `]` after a key")?;
            self.expect("=", "expected `=` after a key")?;
            return Ok(Some(key));
        }
        let start = self.at;
        let name = self.take_while(usize::MAX, |b| b.is_ascii_alphanumeric() || b == b'_');
        if name.first().is_some_and(|b| !b.is_ascii_digit()) && self.accept("=") {
            return Ok(Some(Value::Bytes(name.to_vec())));
        }
        self.at = start;
        Ok(None)
    }

    fn string(&mut self, quote: u8) -> Result<Vec<u8>, Error> {
        self.at += 1;
        let mut text = Vec::new();
        loop {
            let rest = self.rest();
            let length = memchr::memchr3(quote, b'\\', b'\n', rest).unwrap_or(rest.len());
            text.extend_from_slice(&rest[..length]);
            self.at += length;
            match rest.get(length) {
                None | Some(b'\n') => return Err(self.error("a string is cut short")),
                Some(b'\\') => text.push(self.escape()?),
                Some(_) => {
                    self.at += 1;
                    return Ok(text);
                }
            }
        }
    }

    fn escape(&mut self) -> Result<u8, Error> {
        self.at += 1;
        let digits = self.take_while(3, |b| b.is_ascii_digit());
        let byte = match digits {
            [] => match self.take_while(1, |_| true) {
                b"a" => Some(7),
                b"b" => Some(8),
                b"t" => Some(9),
                b"n" => Some(10),
                b"v" => Some(11),
                b"f" => Some(12),
                b"r" => Some(13),
                [byte @ (b'\\' | b'"' | b'\'')] => Some(*byte),
                _ => None,
            },
            _ => String::from_utf8_lossy(digits).parse().ok(),
        };
        byte.ok_or_else(|| self.unexpected("a string has an unknown escape sequence"))
    }
}

//! The values of an `INSERT`: literals, and the few functions in which dump tools wrap them.

use super::lexer::{Lexer, Token, unescape_unicode};
use super::{MAX_COLUMNS, MAX_ROW_BYTES};

const MAX_DEPTH: usize = 8;

/// A value before its character set is known.
pub(super) enum Literal {
    Null,
    Text(Vec<u8>),
    Binary(Vec<u8>),
}

impl Literal {
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Null => &[],
            Self::Text(bytes) | Self::Binary(bytes) => bytes,
        }
    }
}

/// The values of a row, or why they cannot be used.
pub(super) type Literals = Result<Vec<Literal>, String>;

pub(super) fn too_large() -> String {
    format!("the row is larger than {} MiB", MAX_ROW_BYTES >> 20)
}

enum Failure {
    /// Only this row is skipped.
    Row(String),
    /// The rest of the file is unreadable too.
    Dump(String),
}

impl From<String> for Failure {
    fn from(reason: String) -> Self {
        Self::Dump(reason)
    }
}

fn not_literal() -> Failure {
    Failure::Row("the row has an SQL expression that is not a plain value".to_owned())
}

/// Reads a row from after its opening parenthesis through the closing one. The outer error ends the pass. With the inner error,
/// the rest of the row has been skipped, and reading can continue.
pub(super) fn row(lexer: &mut Lexer) -> Result<Literals, String> {
    let mut parser = Parser { lexer, depth: 0 };
    match parser.list() {
        Ok(values) => Ok(Ok(values)),
        Err(Failure::Dump(reason)) => Err(reason),
        Err(Failure::Row(reason)) => {
            while parser.depth > 0 {
                match parser.lexer.required()? {
                    Token::Symbol(b'(') => parser.depth += 1,
                    Token::Symbol(b')') => parser.depth -= 1,
                    end @ Token::Symbol(b';') => {
                        parser.lexer.unread(end);
                        break;
                    }
                    _ => {}
                }
            }
            Ok(Err(reason))
        }
    }
}

struct Parser<'a> {
    lexer: &'a mut Lexer,
    /// Parentheses that are open.
    depth: usize,
}

impl Parser<'_> {
    fn list(&mut self) -> Result<Vec<Literal>, Failure> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(not_literal());
        }
        let (mut values, mut size) = (Vec::new(), 0);
        loop {
            let value = self.value()?;
            size += value.bytes().len();
            values.push(value);
            if size > MAX_ROW_BYTES || values.len() > MAX_COLUMNS {
                return Err(Failure::Row(too_large()));
            }
            // The type in `CAST(… AS type)` or `…::type` does not matter.
            if self.lexer.take_word(&["as"])? || self.lexer.take_symbol(b':')? {
                self.skip_type()?;
            }
            match self.lexer.required()? {
                Token::Symbol(b',') => {}
                Token::Symbol(b')') => break,
                other => {
                    self.lexer.unread(other);
                    return Err(not_literal());
                }
            }
        }
        self.depth -= 1;
        Ok(values)
    }

    fn skip_type(&mut self) -> Result<(), String> {
        loop {
            let token = self.lexer.required()?;
            if !matches!(
                token,
                Token::Word | Token::QuotedName | Token::Symbol(b':' | b'.')
            ) {
                self.lexer.unread(token);
                return Ok(());
            }
        }
    }

    fn value(&mut self) -> Result<Literal, Failure> {
        match self.lexer.required()? {
            Token::String => Ok(Literal::Text(self.lexer.text.clone())),
            Token::Word => self.word(),
            Token::Symbol(b'-') => match self.lexer.required()? {
                Token::Word => Ok(Literal::Text([b"-", &self.lexer.text[..]].concat())),
                other => {
                    self.lexer.unread(other);
                    Err(not_literal())
                }
            },
            // A value in parentheses is read like a cast, which returns its one argument.
            Token::Symbol(b'(') => self.call("cast"),
            other => {
                self.lexer.unread(other);
                Err(not_literal())
            }
        }
    }

    fn word(&mut self) -> Result<Literal, Failure> {
        let text = &self.lexer.text;
        if let Some(digits) = text.strip_prefix(b"0x") {
            return hex_literal(digits);
        }
        if text.first().is_some_and(u8::is_ascii_digit) || self.lexer.is_any(&["true", "false"]) {
            return Ok(Literal::Text(text.clone()));
        }
        if self.lexer.is_any(&["null", "default"]) {
            return Ok(Literal::Null);
        }
        let word = self.lexer.name();
        let token = self.lexer.required()?;
        let text = &self.lexer.text;
        match (token, word.as_str()) {
            (Token::Symbol(b'('), _) => self.call(&word),
            (Token::String, "x") => hex_literal(text),
            (Token::String, "_binary") => Ok(Literal::Binary(text.clone())),
            // A prefix such as N, _utf8mb4 or TIMESTAMP.
            (Token::String, _) => Ok(Literal::Text(text.clone())),
            (Token::Word, "_binary") if text.starts_with(b"0x") => hex_literal(&text[2..]),
            _ => {
                self.lexer.unread(token);
                Err(not_literal())
            }
        }
    }

    /// Evaluates a function, from after its opening parenthesis. SQLite writes control characters with `replace` and `char`, or
    /// with `unistr`.
    fn call(&mut self, function: &str) -> Result<Literal, Failure> {
        let mut arguments = self.list()?;
        let text = match (function, &arguments[..]) {
            ("cast", [_]) => return Ok(arguments.remove(0)),
            ("char" | "chr", [code]) => {
                let code = String::from_utf8_lossy(code.bytes()).parse().ok();
                let character = code.and_then(char::from_u32).ok_or_else(not_literal)?;
                character.to_string().into_bytes()
            }
            ("unistr", [text]) => unescape_unicode(text.bytes(), true),
            ("replace", [text, from, to]) if !from.bytes().is_empty() => {
                replace(text.bytes(), from.bytes(), to.bytes())?
            }
            _ => return Err(not_literal()),
        };
        Ok(Literal::Text(text))
    }
}

fn replace(text: &[u8], from: &[u8], to: &[u8]) -> Result<Vec<u8>, Failure> {
    let (mut result, mut done) = (Vec::new(), 0);
    for at in memchr::memmem::find_iter(text, from) {
        result.extend_from_slice(&text[done..at]);
        result.extend_from_slice(to);
        done = at + from.len();
        if result.len() > MAX_ROW_BYTES {
            return Err(Failure::Row(too_large()));
        }
    }
    result.extend_from_slice(&text[done..]);
    Ok(result)
}

fn hex_literal(digits: &[u8]) -> Result<Literal, Failure> {
    if digits.len() >= MAX_ROW_BYTES {
        return Err(Failure::Row(too_large()));
    }
    hex(digits).map(Literal::Binary).ok_or_else(not_literal)
}

pub(super) fn hex(digits: &[u8]) -> Option<Vec<u8>> {
    crate::values::hex(std::str::from_utf8(digits).ok()?)
}

//! Splits SQL text into tokens. The dialects differ in how strings are escaped. The dialect is unknown at first, and is set by
//! the first clue in the dump, such as a tool's header or a backtick.
//!
//! Strings and comments are read with `Input::until(stops, text, limit)`. It reads through the next of two stop bytes, or the
//! next line feed, and returns that byte; `None` means the end of the file. A caller that needs only one stop byte names it
//! twice. The bytes before the stop are appended to `text`, until it is one byte longer than `limit`. The rest is discarded, so
//! that a huge value cannot exhaust the memory, and the extra byte shows that the limit was exceeded.

use super::MAX_ROW_BYTES;
use super::input::{Input, TRUNCATED};

/// How much of a comment is kept.
const COMMENT_BYTES: usize = 200;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    Unknown,
    Postgres,
    Mysql,
    Sqlite,
    /// One statement per line, without a semicolon.
    Hsqldb,
    /// The output of ejabberd's `export2sql` command.
    Ejabberd,
}

/// The kind of a token. Its content is in [`Lexer::text`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Token {
    /// A keyword, a name or a number.
    Word,
    QuotedName,
    String,
    Symbol(u8),
    Comment,
    End,
}

pub(super) struct Lexer {
    pub input: Input,
    pub dialect: Dialect,
    /// Whether a backslash escapes the next character of an ordinary string.
    pub backslashes: bool,
    /// The last token's content. If it is longer than [`MAX_ROW_BYTES`], it may have been truncated.
    pub text: Vec<u8>,
    /// The line on which the last token starts.
    pub line: u64,
    /// Whether the last token is the first of its line. In some dialects, that ends the previous statement.
    pub starts_line: bool,
    /// A token that was put back, and is returned next. Its content is still in `text`.
    unread: Option<Token>,
}

impl Lexer {
    pub fn new(input: Input) -> Self {
        Self {
            input,
            dialect: Dialect::Unknown,
            backslashes: false,
            text: Vec::new(),
            line: 1,
            starts_line: true,
            unread: None,
        }
    }

    /// Sets the dialect, unless an earlier call has set one.
    pub fn recognise(&mut self, dialect: Dialect, backslashes: bool) {
        if self.dialect == Dialect::Unknown {
            self.dialect = dialect;
            self.backslashes = backslashes;
        }
    }

    /// Makes the last token the next one again.
    pub fn unread(&mut self, token: Token) {
        self.unread = Some(token);
    }

    pub fn is(&self, word: &str) -> bool {
        self.text.eq_ignore_ascii_case(word.as_bytes())
    }

    pub fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    /// The last token as a name: in lower case, and cut to a length that no engine exceeds.
    pub fn name(&self) -> String {
        String::from_utf8_lossy(&self.text[..self.text.len().min(128)]).to_lowercase()
    }

    /// The next token that is not a comment.
    pub fn token(&mut self) -> Result<Token, String> {
        loop {
            match self.token_or_comment()? {
                Token::Comment => {}
                token => return Ok(token),
            }
        }
    }

    /// The next token within a statement. The end of the file is an error.
    pub fn required(&mut self) -> Result<Token, String> {
        match self.token()? {
            Token::End => Err(TRUNCATED.to_owned()),
            token => Ok(token),
        }
    }

    pub fn take_symbol(&mut self, symbol: u8) -> Result<bool, String> {
        let token = self.token()?;
        let found = token == Token::Symbol(symbol);
        self.unread = (!found).then_some(token);
        Ok(found)
    }

    pub fn take_word(&mut self, words: &[&str]) -> Result<bool, String> {
        let token = self.token()?;
        let found = token == Token::Word && self.is_any(words);
        self.unread = (!found).then_some(token);
        Ok(found)
    }

    pub fn token_or_comment(&mut self) -> Result<Token, String> {
        if let Some(token) = self.unread.take() {
            return Ok(token);
        }
        self.text.clear();
        let line_before = self.input.line;
        let byte = loop {
            self.line = self.input.line;
            self.starts_line = self.line > line_before;
            match self.input.take()? {
                None => return Ok(Token::End),
                // Brackets quote names in SQLite. They are skipped like whitespace, so the name is read as a word.
                Some(b'[' | b']') => {}
                Some(byte) if byte.is_ascii_whitespace() => {}
                Some(byte) => break byte,
            }
        };
        match byte {
            b'\'' => self.string(self.backslashes),
            b'"' | b'`' => {
                if byte == b'`' {
                    self.recognise(Dialect::Mysql, true);
                }
                self.quoted(byte, false)?;
                Ok(Token::QuotedName)
            }
            b'-' if self.input.take_if(b'-')? => self.line_comment(),
            b'/' if self.input.take_if(b'*')? => self.block_comment(),
            // A command of psql, such as \connect, is treated as a comment.
            b'\\' => self.line_comment(),
            b'$' if self.dialect == Dialect::Postgres => self.dollar_quoted(),
            _ if is_word(byte) => self.word(byte),
            _ => Ok(Token::Symbol(byte)),
        }
    }

    fn push(&mut self, bytes: &[u8]) {
        if self.text.len() <= MAX_ROW_BYTES {
            self.text.extend_from_slice(bytes);
        }
    }

    fn word(&mut self, first: u8) -> Result<Token, String> {
        self.text.push(first);
        let is_number = first.is_ascii_digit();
        while let Some(byte) = self.input.peek()? {
            let in_exponent = || matches!(self.text.last(), Some(b'e' | b'E'));
            let in_number = is_number && (byte == b'.' || b"+-".contains(&byte) && in_exponent());
            if !(is_word(byte) || byte == b'$' || in_number) {
                break;
            }
            self.input.take()?;
            self.push(&[byte]);
        }
        // PostgreSQL's E'…', in which backslashes always escape.
        if self.is("e") && self.input.take_if(b'\'')? {
            self.text.clear();
            return self.string(true);
        }
        Ok(Token::Word)
    }

    fn string(&mut self, backslashes: bool) -> Result<Token, String> {
        self.quoted(b'\'', backslashes)?;
        if self.dialect == Dialect::Hsqldb && self.text.len() <= MAX_ROW_BYTES {
            self.text = unescape_unicode(&self.text, false);
        }
        Ok(Token::String)
    }

    /// Reads the rest of a string or a quoted name into `text`, and resolves its escapes.
    fn quoted(&mut self, quote: u8, backslashes: bool) -> Result<(), String> {
        let stops = [quote, if backslashes { b'\\' } else { quote }];
        loop {
            let stop = self.input.until(stops, &mut self.text, MAX_ROW_BYTES)?;
            match stop.ok_or(TRUNCATED)? {
                b'\n' => {
                    // If the file's line ends were converted to CRLF, so were those within strings. Undo that.
                    if self.input.crlf && self.text.len() <= MAX_ROW_BYTES {
                        self.text.pop_if(|byte| *byte == b'\r');
                    }
                    self.push(b"\n");
                }
                b'\\' => self.escape()?,
                // A doubled quote stands for one quote.
                _ if self.input.take_if(quote)? => self.push(&[quote]),
                _ => return Ok(()),
            }
        }
    }

    fn escape(&mut self) -> Result<(), String> {
        let is_postgres = self.dialect == Dialect::Postgres;
        let byte = match self.input.take()?.ok_or(TRUNCATED)? {
            digit @ b'0'..=b'7' if is_postgres => {
                let mut value = digit - b'0';
                for _ in 0..2 {
                    if let Some(digit @ b'0'..=b'7') = self.input.peek()? {
                        self.input.take()?;
                        value = (value << 3) | (digit - b'0');
                    }
                }
                value
            }
            b'0' => 0,
            b'b' => 0x08,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'f' if is_postgres => 0x0c,
            b'Z' if !is_postgres => 0x1a,
            other => other,
        };
        self.push(&[byte]);
        Ok(())
    }

    fn line_comment(&mut self) -> Result<Token, String> {
        self.input.rest_of_line(&mut self.text, COMMENT_BYTES)?;
        Ok(Token::Comment)
    }

    fn block_comment(&mut self) -> Result<Token, String> {
        loop {
            let stop = self.input.until([b'*'; 2], &mut self.text, COMMENT_BYTES)?;
            if stop.ok_or(TRUNCATED)? == b'*' && self.input.take_if(b'/')? {
                return Ok(Token::Comment);
            }
        }
    }

    /// Skips `$tag$ … $tag$`, in which `pg_dump` writes the bodies of functions. The content is not needed, so it is read with a
    /// limit of 0, and the whole is returned as one `$` symbol.
    fn dollar_quoted(&mut self) -> Result<Token, String> {
        let tag = self.dollar_tag()?;
        if self.input.take_if(b'$')? {
            loop {
                let stop = self.input.until([b'$'; 2], &mut self.text, 0)?;
                let is_dollar = stop.ok_or(TRUNCATED)? == b'$';
                if is_dollar && self.dollar_tag()? == tag && self.input.take_if(b'$')? {
                    break;
                }
            }
        }
        Ok(Token::Symbol(b'$'))
    }

    fn dollar_tag(&mut self) -> Result<Vec<u8>, String> {
        let mut tag = Vec::new();
        while tag.len() < 64 && self.input.peek()?.is_some_and(is_word) {
            tag.extend(self.input.take()?);
        }
        Ok(tag)
    }
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte >= 0x80
}

/// Whether this raw string is consistent with ejabberd's backslash escaping: each backslash starts one of its escapes, and no
/// double quote, line feed or tab is unescaped. If not, the dump's backslashes are literal.
pub(super) fn could_be_escaped(text: &str) -> bool {
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        let possible = match byte {
            b'\\' => bytes
                .next()
                .is_some_and(|next| b"0ntbr\"\\".contains(&next)),
            _ => !b"\"\n\t".contains(&byte),
        };
        if !possible {
            return false;
        }
    }
    true
}

/// Replaces `\uXXXX`, which may be half of a surrogate pair. With `doubled`, two backslashes stand for one, as in SQLite's
/// `unistr`. HSQLDB keeps a backslash unchanged unless a `u` follows.
pub(super) fn unescape_unicode(mut rest: &[u8], doubled: bool) -> Vec<u8> {
    fn unit(bytes: &[u8]) -> Option<u16> {
        let digits = std::str::from_utf8(bytes.strip_prefix(b"\\u")?.get(..4)?).ok()?;
        u16::from_str_radix(digits, 16).ok()
    }
    let mut text = Vec::with_capacity(rest.len());
    while let Some(at) = memchr::memchr(b'\\', rest) {
        text.extend_from_slice(&rest[..at]);
        rest = &rest[at..];
        let mut units = Vec::new();
        while let Some(unit) = unit(rest) {
            units.push(unit);
            rest = &rest[6..];
        }
        if units.is_empty() {
            text.push(b'\\');
            rest = &rest[1 + usize::from(doubled && rest.starts_with(b"\\\\"))..];
        }
        text.extend_from_slice(String::from_utf16_lossy(&units).as_bytes());
    }
    text.extend_from_slice(rest);
    text
}

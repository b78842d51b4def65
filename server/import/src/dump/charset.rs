//! Decodes the bytes of a value as text, and collects signs of encoding problems to warn the operator about.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::row::Value;

/// Windows-1252 from 0x80 to 0x9F, which is also MySQL's `latin1`. The rest equals Latin-1.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// An observation about a dump that may lead to a warning.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CharsetHint {
    /// MySQL converted the text to a character set without emoji.
    NarrowConnection,
    Emoji,
    QuestionMark,
    /// An emoji that was lost leaves one question mark for each of its four bytes.
    FourQuestionMarks,
    /// A value was not UTF-8, and was read as Windows-1252.
    Latin1,
    DoublyEncoded,
    /// UTF-8 was read in the code page of a Windows console.
    ConsoleCodePage,
    /// Not about encoding: an HSQLDB table is `CACHED`, so its rows are in another file than the script.
    CachedTable,
}

/// The first line on which each hint was seen, in all passes over a dump.
#[derive(Default)]
pub(super) struct Charset(Mutex<BTreeMap<CharsetHint, u64>>);

impl Charset {
    fn hints(&self) -> MutexGuard<'_, BTreeMap<CharsetHint, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn note(&self, hint: CharsetHint, line: u64) {
        let mut hints = self.hints();
        let first = hints.entry(hint).or_insert(line);
        *first = line.min(*first);
    }

    /// Refuses a declared character set that cannot be decoded. MySQL's `utf8` stops at three bytes, so it has no emoji.
    pub fn declare(&self, name: &str, is_mysql: bool, line: u64) -> Result<(), String> {
        match name.to_ascii_lowercase().replace('-', "").as_str() {
            "utf8" | "utf8mb3" | "latin1" | "ascii" if is_mysql => {
                self.note(CharsetHint::NarrowConnection, line);
            }
            "utf8" | "utf8mb4" | "unicode" | "binary" | "sql_ascii" | "latin1" | "win1252" => {}
            _ => {
                return Err(format!(
                    "the character set {name:?} is not supported. Make the dump again with `pg_dump \
                     --encoding=UTF8` or `mysqldump --default-character-set=utf8mb4`"
                ));
            }
        }
        Ok(())
    }

    /// Decodes a value as UTF-8, or else as Windows-1252 or binary data. With `doubly_encoded`, it repairs double encoding.
    pub fn value(&self, bytes: Vec<u8>, doubly_encoded: bool, line: u64) -> Value {
        let text = match String::from_utf8(bytes) {
            Ok(text) => text,
            Err(error) => return self.not_utf8(error.into_bytes(), line),
        };
        if memchr::memchr(b'?', text.as_bytes()).is_some() {
            self.note(CharsetHint::QuestionMark, line);
            if text.contains("????") {
                self.note(CharsetHint::FourQuestionMarks, line);
            }
        }
        if text.is_ascii() {
            return Value::Text(text);
        }
        let repaired = doubly_encoded
            .then(|| undo_double_encoding(&text))
            .flatten();
        if repaired.is_some() {
            self.note(CharsetHint::DoublyEncoded, line);
        }
        let text = repaired.unwrap_or(text);
        // Any four-byte character shows that emoji have survived.
        if text.bytes().any(|byte| byte >= 0xf0) {
            self.note(CharsetHint::Emoji, line);
        }
        // An emoji's first bytes, ä, ü and é, in the code pages 437 and 850.
        let garbled = ["≡ƒ", "\u{ad}ƒ", "├ñ", "├╝", "├⌐", "├®"];
        if garbled.iter().any(|pair| text.contains(pair)) {
            self.note(CharsetHint::ConsoleCodePage, line);
        }
        Value::Text(text)
    }

    fn not_utf8(&self, bytes: Vec<u8>, line: u64) -> Value {
        // Text has no control characters below the tab.
        if bytes.iter().any(|byte| *byte < b'\t') {
            return Value::Binary(bytes);
        }
        self.note(CharsetHint::Latin1, line);
        let mut text = String::new();
        for chunk in bytes.utf8_chunks() {
            text.push_str(chunk.valid());
            text.extend(chunk.invalid().iter().map(|byte| match byte {
                0x80..=0x9f => WINDOWS_1252[usize::from(byte - 0x80)],
                _ => char::from(*byte),
            }));
        }
        if text.contains('?') {
            self.note(CharsetHint::QuestionMark, line);
        }
        Value::Converted(bytes, text)
    }

    pub fn warnings(&self) -> Vec<String> {
        let hints = self.hints();
        let has = |hint| hints.contains_key(&hint);
        let warning = |(hint, line): (&CharsetHint, &u64)| {
            let text = match hint {
                CharsetHint::NarrowConnection
                    if has(CharsetHint::QuestionMark) && !has(CharsetHint::Emoji) =>
                {
                    "the dump's character set has no emoji, so any emoji became \"?\". Make the \
                     dump again with `--default-character-set=utf8mb4`"
                }
                CharsetHint::FourQuestionMarks if !has(CharsetHint::Emoji) => {
                    "the text has \"????\" and no emoji. Emoji probably became \"?\" in the old \
                     database or while it was dumped"
                }
                CharsetHint::Latin1 => {
                    "some text is not UTF-8, and was read as Latin-1 (Windows-1252). If that is \
                     wrong, make the dump again in UTF-8"
                }
                CharsetHint::DoublyEncoded => {
                    "the text was encoded as UTF-8 twice, such as \"Ã©\" for \"é\", and was repaired"
                }
                CharsetHint::ConsoleCodePage => {
                    "the text seems to be garbled by PowerShell's `>`. Make the dump again with \
                     `pg_dump --file` or `mysqldump --result-file`"
                }
                CharsetHint::CachedTable => {
                    "the script has no rows for CACHED tables. Write a complete one with HSQLDB's \
                     statement `SCRIPT 'FILE'`"
                }
                _ => return None,
            };
            Some(format!("line {line}: {text}"))
        };
        hints.iter().filter_map(warning).collect()
    }
}

/// The original text, if this is what UTF-8 looks like after it was read as Windows-1252.
pub(super) fn undo_double_encoding(text: &str) -> Option<String> {
    if text.is_ascii() {
        return None;
    }
    let byte = |c: char| {
        u8::try_from(c).ok().or_else(|| {
            let at = WINDOWS_1252.iter().position(|known| *known == c)?;
            u8::try_from(0x80 + at).ok()
        })
    };
    String::from_utf8(text.chars().map(byte).collect::<Option<_>>()?).ok()
}

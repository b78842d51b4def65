//! Turns a CSV file into text. Excel saves "CSV" in the code page of its country without recording it, so it must be named.

use encoding_rs::{Encoding, UTF_8};

use crate::Error;

/// The usual encodings besides Unicode, each with the languages that use it.
pub const CODE_PAGES: [(&str, &str); 16] = [
    ("windows-1252", "Western European"),
    ("macintosh", "Western European, from a Mac"),
    ("windows-1250", "Central European"),
    ("windows-1257", "Baltic"),
    ("windows-1251", "Cyrillic"),
    ("ibm866", "Cyrillic, from DOS"),
    ("windows-1253", "Greek"),
    ("windows-1254", "Turkish"),
    ("windows-1255", "Hebrew"),
    ("windows-1256", "Arabic"),
    ("windows-874", "Thai"),
    ("windows-1258", "Vietnamese"),
    ("gbk", "Simplified Chinese"),
    ("big5", "Traditional Chinese"),
    ("shift_jis", "Japanese"),
    ("euc-kr", "Korean"),
];

/// Decodes a file by its byte order mark, else by the encoding `label`, else as UTF-8.
pub(super) fn decode(bytes: &[u8], label: Option<&str>) -> Result<String, Error> {
    let (text, encoding, _) = label.map_or(Ok(UTF_8), named)?.decode(bytes);
    // This also finds the characters that an earlier conversion has lost. Zeros are UTF-16 without a byte order mark, or no text.
    let Some(at) = text.find([char::REPLACEMENT_CHARACTER, '\0']) else {
        return Ok(text.into_owned());
    };

    let line = text[..at]
        .replace("\r\n", "\n")
        .matches(['\r', '\n'])
        .count()
        + 1;
    let what = format!(
        "line {line} is not text in {}; save the file as \"CSV UTF-8\" or .xlsx, or name its encoding",
        encoding.name()
    );
    Err(Error::new(what)
        .hint("for example --encoding windows-1252, gbk or utf-16le; in the API, set `encoding`"))
}

fn named(label: &str) -> Result<&'static Encoding, Error> {
    Encoding::for_label_no_replacement(label.as_bytes()).ok_or_else(|| {
        let known = CODE_PAGES.map(|(label, _)| label).join(" ");
        Error::new(format!("{label:?} is not a known encoding"))
            .hint(format!("use one of: utf-8 utf-16le {known}"))
    })
}

//! Decodes text files, and tells which characters can be shown.

/// Decodes a file as UTF-8, and removes the byte order mark with which Windows programs start it.
///
/// # Errors
/// If it is not UTF-8, or has a zero byte, as UTF-16 does. The message says how to convert it.
pub fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let at = match str::from_utf8(&bytes) {
        Ok(text) => match text.find('\0') {
            None => return Ok(text.strip_prefix('\u{feff}').unwrap_or(text).to_owned()),
            Some(at) => at,
        },
        Err(error) => error.valid_up_to(),
    };
    let line = bytes[..at].split(|byte| *byte == b'\n').count();
    Err(format!(
        "line {line} is not text in UTF-8: save the file as UTF-8, or name its encoding to iconv, for example \
         iconv -f UTF-16 -t UTF-8 OLD > NEW"
    ))
}

/// Whether a character is safe on one line of XML and of a terminal.
pub fn is_printable(c: char) -> bool {
    !c.is_control() && !matches!(c, '\u{fffe}' | '\u{ffff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_utf8_without_zeros_is_text() {
        assert_eq!(decode("\u{feff}Müller\n".into()).as_deref(), Ok("Müller\n"));
        for (bytes, line) in [
            (&b"\xff\xfes\0"[..], "line 1 "),
            (b"s\0e\0", "line 1 "),
            (b"one\nM\xfcller", "line 2 "),
            (b"one\ntwo\nsec\0ret", "line 3 "),
        ] {
            let what = decode(bytes.to_vec()).unwrap_err();
            assert!(what.starts_with(line), "{what}");
        }
    }
}

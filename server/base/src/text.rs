//! Decodes text files as editors and shells save them: removes byte-order marks, and reports encodings other than UTF-8.
//! Also tells which characters can be shown.

/// The byte-order mark, which Windows programs put at the start of a text file.
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Decodes a file. Removes byte-order marks at the start of any line, because files may have been concatenated.
///
/// # Errors
/// If it is not UTF-8. The message says how to convert it.
pub fn decode(bytes: Vec<u8>) -> Result<String, String> {
    if is_utf16(&bytes) {
        return Err(
            "it is saved as UTF-16 (\"Unicode\" on Windows): save it as UTF-8, or run \
             iconv -f UTF-16 -t UTF-8 OLD > NEW"
                .to_owned(),
        );
    }
    let text = String::from_utf8(bytes).map_err(|error| {
        let (at, bytes) = (error.utf8_error().valid_up_to(), error.as_bytes());
        let line = bytes[..at].iter().filter(|byte| **byte == b'\n').count() + 1;
        format!("line {line} is not in UTF-8: save the file as UTF-8, or run iconv -f WINDOWS-1252 -t UTF-8 OLD > NEW")
    })?;
    if !text.contains(BYTE_ORDER_MARK) {
        return Ok(text);
    }
    let lines = text.split_inclusive('\n');
    Ok(lines
        .map(|line| line.trim_start_matches(BYTE_ORDER_MARK))
        .collect())
}

/// Detects UTF-16 by its byte-order mark, or by the zero in every other byte of Latin text.
pub fn is_utf16(bytes: &[u8]) -> bool {
    match bytes {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => true,
        [0, second, ..] => *second != 0,
        [first, 0, ..] => *first != 0,
        _ => false,
    }
}

/// Whether a character is safe on one line of XML and of a terminal.
pub fn is_printable(c: char) -> bool {
    !c.is_control() && !matches!(c, '\u{fffe}' | '\u{ffff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_marks_are_removed_at_line_starts() {
        let joined = "\u{feff}one\n\u{feff}two\u{feff}\n";
        assert_eq!(decode(joined.into()).as_deref(), Ok("one\ntwo\u{feff}\n"));
        assert_eq!(decode(b"plain".to_vec()).as_deref(), Ok("plain"));
    }

    #[test]
    fn other_encodings_are_named() {
        let little: Vec<u8> = "secret".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = "\u{feff}secret"
            .encode_utf16()
            .flat_map(u16::to_be_bytes)
            .collect();
        for bytes in [little, big] {
            assert!(decode(bytes).unwrap_err().contains("UTF-16"));
        }
        let latin = decode(b"one\nM\xfcller".to_vec()).unwrap_err();
        assert!(latin.starts_with("line 2 "), "{latin}");
    }
}

//! Derives the localpart of an address from the name of a person or a room.

use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

const NAME_CHARACTERS: usize = 40;

/// Turns "Zoë Berg" into `zoe.berg`, and "Işık Yılmaz" into `isik.yilmaz`. A name in another script keeps its letters.
pub fn localpart_from_name(display_name: &str) -> String {
    localpart_with_dotless_i(&display_name.replace('ı', "i"))
}

/// Like [`localpart_from_name`], but keeps the Turkish `ı`. Existing accounts have such names, and an import must find them.
pub fn localpart_with_dotless_i(display_name: &str) -> String {
    let lower: String = display_name
        .replace('İ', "i")
        .to_lowercase()
        .replace('ß', "ss")
        .replace(['\'', '’'], "")
        .nfc()
        .take(NAME_CHARACTERS)
        .collect();
    let plain: String = lower
        .nfd()
        .filter(|c| !('\u{300}'..='\u{36f}').contains(c))
        .collect();
    let letters = if plain.is_ascii() { plain } else { lower };
    // Indic scripts and Thai have marks within their words. The marks in later blocks decorate emoji and symbols.
    let is_mark = |c: char| is_combining_mark(c) && c < '\u{1800}';
    let words = letters
        .split(|c: char| !c.is_alphanumeric() && !is_mark(c))
        .filter(|word| !word.is_empty());
    Vec::from_iter(words).join(".")
}

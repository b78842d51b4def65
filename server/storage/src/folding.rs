//! The rule by which every search compares text. The client library has the same one, and `tests/cases/words.json` tests both.
//!
//! Addresses, passwords and nicknames have rules of their own.

use unicode_normalization::UnicodeNormalization;

/// Characters that people leave out when they type a word.
pub(crate) fn is_ignored(letter: char) -> bool {
    matches!(letter,
        // The accents of Latin, Greek and Cyrillic letters.
        '\u{300}'..='\u{36f}'
        // The vowel signs of Hebrew and Arabic, and the tatweel.
        | '\u{591}'..='\u{5bd}' | '\u{5bf}' | '\u{5c1}' | '\u{5c2}' | '\u{5c4}' | '\u{5c5}' | '\u{5c7}'
        | '\u{64b}'..='\u{65f}' | '\u{670}' | '\u{640}'
        // The soft hyphen, joiners, variation selectors and skin tones.
        | '\u{ad}' | '\u{200c}' | '\u{200d}' | '\u{fe00}'..='\u{fe0f}' | '\u{1f3fb}'..='\u{1f3ff}')
}

/// The usual replacements of lower-case letters that Unicode does not decompose.
fn replaced(letter: char) -> impl Iterator<Item = char> {
    let digit = |zero: char| char::from_digit(u32::from(letter) - u32::from(zero), 10);
    let (first, second) = match letter {
        'ß' => ('s', Some('s')),
        'æ' => ('a', Some('e')),
        'œ' => ('o', Some('e')),
        'ı' => ('i', None),
        'ø' => ('o', None),
        'ł' => ('l', None),
        'đ' => ('d', None),
        'ς' => ('σ', None),
        '’' => ('\'', None),
        // Arabic letters that differ by keyboard or by habit: teh marbuta, alef maksura, Farsi yeh and keheh.
        '\u{629}' => ('\u{647}', None),
        '\u{649}' | '\u{6cc}' => ('\u{64a}', None),
        '\u{6a9}' => ('\u{643}', None),
        '\u{660}'..='\u{669}' => (digit('\u{660}').unwrap_or(letter), None),
        '\u{6f0}'..='\u{6f9}' => (digit('\u{6f0}').unwrap_or(letter), None),
        _ => (letter, None),
    };
    std::iter::once(first).chain(second)
}

/// The characters of [`fold`], for a caller that may need only the first ones.
pub(crate) fn folded(text: &str) -> impl Iterator<Item = char> {
    // Each of these ligatures would become a whole phrase, and so multiply the work.
    let letters = text
        .chars()
        .filter(|one| !matches!(one, '\u{fdfa}' | '\u{fdfb}'));
    letters
        .nfkd()
        .flat_map(char::to_lowercase)
        .filter(|letter| !is_ignored(*letter))
        .flat_map(replaced)
        .nfc()
}

/// A text in lower case, without accents, and with the usual form of each letter and digit: `Grüße ２` becomes `grusse 2`.
pub fn fold(text: &str) -> String {
    let is_ideograph = |letter: char| ('\u{4e00}'..='\u{9fff}').contains(&letter);
    if text.chars().all(|one| one.is_ascii() || is_ideograph(one)) {
        return text.to_ascii_lowercase();
    }
    folded(text).collect()
}

/// The spellings for which an index of names is searched: folded, and if that differs, in lower case. The second finds user
/// names, which are not folded, and the entries of earlier versions.
pub fn name_spellings(text: &str) -> Vec<String> {
    let mut spellings = vec![fold(text), text.to_lowercase()];
    spellings.dedup();
    spellings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shared_cases_are_folded() {
        let cases: serde_json::Value =
            serde_json::from_str(include_str!("../../../tests/cases/words.json")).unwrap();
        let folds: Vec<(String, String)> = serde_json::from_value(cases["folds"].clone()).unwrap();
        for (text, expected) in folds {
            assert_eq!(fold(&text), expected, "{text}");
        }
    }
}

//! XEP-0045 §17.1: compares nicknames and display names so that look-alikes count as the same, which prevents impersonation.

use unicode_normalization::UnicodeNormalization;
use unicode_security::confusable_detection::skeleton;

/// The blank Braille pattern looks like a space, but is not Unicode whitespace.
const BLANK: char = '\u{2800}';

/// Unicode's default ignorable code points. Emoji sequences contain some, and RFC 6122 allows most of them in a nick.
fn is_invisible(c: char) -> bool {
    matches!(c,
        '\u{AD}' | '\u{34F}' | '\u{61C}' | '\u{115F}'..='\u{1160}' | '\u{17B4}'..='\u{17B5}' | '\u{180B}'..='\u{180F}'
        | '\u{200B}'..='\u{200F}' | '\u{202A}'..='\u{202E}' | '\u{2060}'..='\u{206F}' | '\u{FE00}'..='\u{FE0F}' | '\u{FEFF}'
        | '\u{FFF0}'..='\u{FFF8}' | '\u{1BCA0}'..='\u{1BCA3}' | '\u{1D173}'..='\u{1D17A}' | '\u{E0000}'..='\u{E0FFF}')
}

/// Appends the form of a character outside ASCII. Its two cases can look like different letters: the Cyrillic capital "М" looks
/// like "M", but the small "м" like nothing in ASCII. So its own shape decides first, and then that of the other case.
fn push_lookalike(folded: &mut String, c: char) {
    let shape = |text: String| skeleton(&text).collect::<String>();
    let lower = shape(c.to_lowercase().collect());
    // The table has "l" for all capitals that look like "I".
    let capital = |text: String| {
        Some(shape(text))
            .filter(|shape| shape.is_ascii())
            .map(|shape| shape.replace('l', "i"))
    };
    let chosen = if c.is_uppercase() {
        capital(c.into())
    } else if c.is_lowercase() && !lower.is_ascii() {
        capital(c.to_uppercase().collect())
    } else {
        None
    };
    folded.extend(chosen.unwrap_or(lower).chars().flat_map(char::to_lowercase));
}

/// Maps look-alike texts to the same text. ASCII is only lowercased, because Unicode's table of confusable characters would
/// equate "Arnie" and "Amie".
pub fn fold(text: &str) -> String {
    let mut folded = String::with_capacity(text.len());
    for c in text.nfkc() {
        match c {
            _ if c.is_whitespace() || c == BLANK => {
                if !folded.ends_with(' ') {
                    folded.push(' ');
                }
            }
            _ if c.is_control() || is_invisible(c) => {}
            _ if c.is_ascii() => folded.push(c.to_ascii_lowercase()),
            _ => push_lookalike(&mut folded, c),
        }
    }
    folded
}

/// The key by which nicks are compared, or `None` for an invisible nick.
pub fn key(nick: &str) -> Option<String> {
    let folded = fold(nick);
    let key = folded.trim();
    (!key.is_empty()).then(|| key.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nicks_that_look_alike_are_one() {
        for (one, other) in [
            ("thirdwitch", "ThirdWitch"),
            ("thirdwitch", "thirdwitch "),
            ("paypal", "p\u{430}ypal"),
            ("third witch", "third \u{2003}witch"),
            ("admin", "\u{430}dmin"),
            ("Ms Weber", "\u{41c}s Weber"),
            ("Nina", "\u{39d}ina"),
            ("Ida", "\u{406}da"),
            ("МАРТЫН", "мартын"),
            ("ÖZGÜR", "özgür"),
            ("admin", "ad\u{AD}min\u{3164}"),
            ("\u{2764}", "\u{2764}\u{FE0F}"),
        ] {
            assert_eq!(key(one), key(other), "{one} {other}");
        }
    }

    #[test]
    fn ordinary_different_names_stay_different() {
        for (one, other) in [
            ("anna", "hanna"),
            ("Arnie", "Amie"),
            ("Ann A", "Anna"),
            ("Pau1", "Paul"),
            ("王小明", "王晓明"),
            ("Мила", "Нила"),
            ("Ann 🦊", "Ann 🐺"),
        ] {
            assert_ne!(key(one), key(other), "{one} {other}");
        }
    }

    #[test]
    fn invisible_nicks_are_none() {
        assert_eq!([" ", "\u{2003}", "\u{2800} "].map(key), [None, None, None]);
        assert!(key("☺").is_some());
    }
}

//! Splits text into words for full-text search. Both engines index and search exactly these words, so their results agree. A
//! *run* is a sequence of letters and digits: one word in most scripts, but a whole phrase in scripts without spaces. Each
//! emoji is a word too.
//!
//! A combining mark belongs to the letter before it: `ệ` is one, two or three code points depending on the keyboard, and Thai
//! tone marks distinguish words. Earlier versions split words at marks, so a search also looks for the words that they would
//! have stored.

use std::borrow::Cow;
use std::cell::LazyCell;

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;
use unicode_properties::emoji::{UnicodeEmoji, is_regional_indicator};

use crate::folding::{fold, folded, is_ignored};

/// The limits on the number and total size of a text's words. PostgreSQL indexes at most 1 MiB. That includes a pseudo-word `:ID`
/// for each account or room that has the message in its archive, by which a search is limited to one archive.
const WORDS_MAX: usize = 4000;
const BYTES_MAX: usize = 960 << 10;
/// The maximum characters kept of a word, and of a run in a script without spaces.
const WORD_CHARS_MAX: usize = 64;
const UNSPACED_CHARS_MAX: usize = 500;
/// Each term is compared with each stored word, so a long search could occupy a core for a minute. It was probably pasted, and
/// is found by its whole words.
const LOOSE_TERMS_MAX: usize = 12;
/// A shorter term does not find a file's id, which no reader sees.
const ID_TERM_BYTES_MIN: usize = 8;
const ID_BYTES: usize = 32;
/// A pseudo-word indexed with unspaced text to show that its combining marks were kept. No text or owner produces it.
pub(crate) const MARKED: &str = ":m";

/// Letters of scripts that put no spaces between words, or write particles together with them: Thai, Lao, Tibetan, Burmese,
/// Khmer, Chinese, Japanese, Korean.
pub fn is_unspaced(letter: char) -> bool {
    matches!(letter, '\u{0e00}'..='\u{109f}' | '\u{1100}'..='\u{11ff}' | '\u{1780}'..='\u{17ff}'
        | '\u{2e80}'..='\u{a4cf}' | '\u{a960}'..='\u{a97f}' | '\u{ac00}'..='\u{d7ff}'
        | '\u{f900}'..='\u{faff}' | '\u{ff66}'..='\u{ffdc}' | '\u{20000}'..='\u{3ffff}')
}

/// Whether a character belongs to a run. In scripts with spaces, a non-letter mark splits a word, but it splits search terms in
/// the same way.
fn is_run_char(letter: char) -> bool {
    letter.is_alphanumeric() || (is_unspaced(letter) && is_combining_mark(letter))
}

/// Whether a run contains an unspaced script. Most texts are ASCII, which has a fast path here and below.
fn has_unspaced(run: &str) -> bool {
    !run.is_ascii() && run.chars().any(is_unspaced)
}

/// Normalises text to NFC, and removes the characters that would split a word, such as a stress mark or a soft hyphen.
fn composed(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return text.into();
    }
    let stays = |letter: &char| !is_ignored(*letter) || letter.is_alphanumeric();
    text.nfc().filter(stays).collect()
}

fn is_emoji(one: char) -> bool {
    !one.is_ascii() && one.is_emoji_char() && !one.is_alphanumeric() && !is_ignored(one)
}

/// The emojis of a text, without their skin tones. A flag is one emoji, and a joined sequence several.
fn emojis(text: &str) -> Vec<String> {
    let characters = text.chars().filter(|one| is_emoji(*one));
    let mut characters = characters.take(WORDS_MAX).peekable();
    let mut emojis = Vec::new();
    while let Some(first) = characters.next() {
        let mut emoji = String::from(first);
        if is_regional_indicator(first) {
            emoji.extend(characters.next_if(|second| is_regional_indicator(*second)));
        }
        emojis.push(emoji);
    }
    emojis
}

/// The runs of characters that satisfy `belongs`, in lower case.
fn runs(text: &str, belongs: fn(char) -> bool) -> impl Iterator<Item = String> {
    let run = move |run: &str| {
        if run.is_ascii() {
            return run[..run.len().min(WORD_CHARS_MAX)].to_ascii_lowercase();
        }
        let chars_max = if run.chars().any(is_unspaced) {
            UNSPACED_CHARS_MAX
        } else {
            WORD_CHARS_MAX
        };
        run.chars()
            .take(chars_max)
            .flat_map(char::to_lowercase)
            .filter(|c| belongs(*c))
            .collect()
    };
    let runs = text.split(move |c: char| !belongs(c));
    runs.filter(|run| !run.is_empty()).map(run).take(WORDS_MAX)
}

fn sorted_unique<T: Ord>(mut words: Vec<T>) -> Vec<T> {
    words.sort_unstable();
    words.dedup();
    words
}

/// The words to index for a text: its runs, and any words of other scripts that are embedded in an unspaced run.
pub(crate) fn words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    for run in runs(&composed(text), is_run_char) {
        if has_unspaced(&run) {
            words.push(MARKED.to_owned());
            let others = run.split(is_unspaced).filter(|word| !word.is_empty());
            words.extend(others.map(|word| word.chars().take(WORD_CHARS_MAX).collect()));
        }
        words.push(run);
    }
    words.extend(emojis(text));
    let mut bytes = 0;
    words.retain(|word: &String| {
        bytes += word.len();
        bytes <= BYTES_MAX
    });
    sorted_unique(words)
}

/// The [`words`] of a text, separated by spaces. For ASCII it allocates nothing per word.
pub(crate) fn joined_words(text: &str) -> String {
    if !text.is_ascii() {
        return words(text).join(" ");
    }
    let text = text.to_ascii_lowercase();
    let runs = text.split(|c: char| !c.is_ascii_alphanumeric());
    let runs = runs.filter(|run| !run.is_empty()).take(WORDS_MAX);
    sorted_unique(
        runs.map(|run| &run[..run.len().min(WORD_CHARS_MAX)])
            .collect(),
    )
    .join(" ")
}

/// The terms of a search, all of which must match.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SearchTerms {
    /// Whole words, which are looked up in the index.
    pub words: Vec<String>,
    /// Terms in scripts without spaces. They are matched as substrings, because the word boundaries are unknown.
    pub parts: Vec<String>,
    /// Whether the terms were split at combining marks, as earlier versions did. `parts` then match only texts that were indexed
    /// without [`MARKED`].
    pub is_unmarked: bool,
}

impl SearchTerms {
    /// The alternative searches for a text: in the current index format, and in that of earlier versions.
    pub(crate) fn new(text: &str) -> Vec<SearchTerms> {
        let current = SearchTerms::of(runs(&composed(text), is_run_char).chain(emojis(text)));
        let mut earlier = SearchTerms::of(runs(text, char::is_alphanumeric).chain(emojis(text)));
        if current == earlier {
            return vec![current];
        }
        earlier.is_unmarked = true;
        vec![current, earlier]
    }

    fn of(runs: impl Iterator<Item = String>) -> SearchTerms {
        let (parts, words) = runs.partition(|run| has_unspaced(run));
        SearchTerms {
            words: sorted_unique(words),
            parts: sorted_unique(parts),
            is_unmarked: false,
        }
    }

    /// Whether the [`joined_words`] of a text have all terms.
    pub(crate) fn are_in(&self, joined: &str) -> bool {
        let has_part = |part: &String| joined.contains(part.as_str());
        let has_word = |word: &String| has_part(word) && joined.split(' ').any(|one| one == word);
        self.words.iter().all(has_word) && self.parts.iter().all(has_part)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.words.is_empty() && self.parts.is_empty()
    }
}

/// A folded term of a search that users see.
enum LooseTerm {
    Beginning(String),
    /// The script has no spaces, or attaches articles and prepositions to a word, as Hebrew and Arabic do.
    Anywhere(String),
}

impl LooseTerm {
    fn new(word: &str) -> Option<LooseTerm> {
        let term = fold(word);
        let is_found_anywhere =
            |letter: char| is_unspaced(letter) || ('\u{590}'..='\u{6ff}').contains(&letter);
        if term.is_empty() {
            None
        } else if term.contains(is_found_anywhere) {
            Some(LooseTerm::Anywhere(term))
        } else {
            Some(LooseTerm::Beginning(term))
        }
    }

    fn is_in(&self, joined: &str, folded: &LazyCell<String, impl FnOnce() -> String>) -> bool {
        match self {
            LooseTerm::Beginning(term) => joined.split(' ').any(|word| begins(word, term)),
            LooseTerm::Anywhere(term) => !joined.is_ascii() && folded.contains(term),
        }
    }
}

fn begins(word: &str, term: &str) -> bool {
    if word.is_ascii() {
        let is_id = || word.len() == ID_BYTES && word.bytes().all(|one| one.is_ascii_hexdigit());
        return word.starts_with(term) && (term.len() >= ID_TERM_BYTES_MIN || !is_id());
    }
    let mut letters = folded(word);
    term.chars().all(|one| letters.next() == Some(one))
}

/// The terms of a search that compares folded text, and finds the beginnings of words. All of them must match.
pub(crate) struct LooseTerms {
    terms: Vec<LooseTerm>,
    /// Earlier versions stored no emojis, so these are compared only if a text has any, or if there is no other term.
    emojis: Vec<LooseTerm>,
    /// The terms as earlier versions would have stored them, if that differs.
    earlier: Option<SearchTerms>,
}

impl LooseTerms {
    /// `None` if the text is left to its [`SearchTerms`], because it has no words or too many.
    pub(crate) fn new(text: &str) -> Option<LooseTerms> {
        let mut alternatives = SearchTerms::new(text).into_iter();
        let current = alternatives.next()?;
        if current.words.len() + current.parts.len() > LOOSE_TERMS_MAX {
            return None;
        }

        let words = current.words.iter().chain(&current.parts);
        let (emojis, others): (Vec<&String>, Vec<&String>) =
            words.partition(|word| word.starts_with(is_emoji));
        let loose = |words: Vec<&String>| {
            Vec::from_iter(words.into_iter().filter_map(|word| LooseTerm::new(word)))
        };
        let (mut terms, mut emojis) = (loose(others), loose(emojis));
        if terms.is_empty() {
            terms.append(&mut emojis);
        }
        if terms.is_empty() {
            return None;
        }
        Some(LooseTerms {
            terms,
            emojis,
            earlier: alternatives.find(|terms| !terms.is_empty()),
        })
    }

    /// Whether the stored words of a text have all terms. No term begins with a colon, so pseudo-words do not matter.
    pub(crate) fn are_in(&self, joined: &str) -> bool {
        let is_in_earlier_format = |terms: &SearchTerms| {
            terms.are_in(joined) && (terms.parts.is_empty() || !joined.contains(MARKED))
        };
        let folded = LazyCell::new(|| fold(joined));
        let has_all = |terms: &[LooseTerm]| terms.iter().all(|term| term.is_in(joined, &folded));
        (has_all(&self.terms) && (has_all(&self.emojis) || !joined.contains(is_emoji)))
            || self.earlier.as_ref().is_some_and(is_in_earlier_format)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_embedded_in_unspaced_text_are_found() {
        assert_eq!(words("Hello, WORLD hello"), ["hello", "world"]);
        assert_eq!(
            words("我买了iPhone手机"),
            [MARKED, "iphone", "我买了iphone手机"]
        );
        let wanted = SearchTerms {
            words: vec!["iphone".to_owned()],
            parts: vec!["手机".to_owned()],
            is_unmarked: false,
        };
        assert_eq!(SearchTerms::new("手机 iPhone, 手机"), [wanted]);
    }

    #[test]
    fn joined_words_are_the_same_words() {
        let ascii: String = (0..128_u8).map(char::from).collect();
        let many: String = (0..5000).map(|n| format!("W{n} ")).collect();
        let long = "Ab".repeat(WORD_CHARS_MAX);
        for text in ["", "?", "b a_B, 1", "Größe", &ascii, &many, &long] {
            assert_eq!(joined_words(text), words(text).join(" "));
        }
    }

    #[test]
    fn marks_belong_to_their_letters() {
        for typed in ["Vi\u{1ec7}t", "Vi\u{ea}\u{323}t", "Vie\u{323}\u{302}t"] {
            assert_eq!(words(typed), ["vi\u{1ec7}t"]);
        }
        assert_eq!(words("ข้าว, ขาว"), [MARKED, "ขาว", "ข้าว"]);
        let alternatives = SearchTerms::new("ข้าว");
        let parts = alternatives.iter().map(|wanted| wanted.parts.join(" "));
        assert_eq!(parts.collect::<Vec<_>>(), ["ข้าว", "ข าว"]);
        assert_eq!(SearchTerms::new("größe हिन्दी").len(), 1);
    }

    #[test]
    fn the_shared_cases_are_found() {
        let cases: serde_json::Value =
            serde_json::from_str(include_str!("../../../tests/cases/words.json")).unwrap();
        let searches: Vec<(String, String, bool)> =
            serde_json::from_value(cases["searches"].clone()).unwrap();
        for (typed, text, is_found) in searches {
            let finds = |terms: LooseTerms| terms.are_in(&joined_words(&text));
            assert_eq!(
                LooseTerms::new(&typed).is_some_and(finds),
                is_found,
                "{typed} in {text}"
            );
        }
    }

    #[test]
    fn only_a_long_term_finds_the_id_of_a_file() {
        let id = "cafe456789abcdef0123456789abcdef";
        for (typed, is_found) in [("cafe", false), ("cafe4567", true), (id, true)] {
            assert_eq!(LooseTerms::new(typed).unwrap().are_in(id), is_found);
        }
    }

    #[test]
    fn the_words_of_earlier_versions_are_found() {
        for (typed, stored) in [
            ("Vie\u{323}\u{302}t", "t vie"),
            ("за\u{301}мок", "за мок"),
            ("Happy birthday 🎂", "birthday happy"),
        ] {
            assert!(LooseTerms::new(typed).unwrap().are_in(stored), "{typed}");
        }
    }

    #[test]
    fn a_long_search_is_left_to_the_index() {
        assert!(LooseTerms::new("a b c d e f g h i j k l").is_some());
        assert!(LooseTerms::new("a b c d e f g h i j k l 手机").is_none());
    }

    #[test]
    fn words_stay_within_the_index_limits() {
        for letter in ["X", "É"] {
            let kept = letter.to_lowercase().repeat(WORD_CHARS_MAX);
            assert_eq!(words(&letter.repeat(WORD_CHARS_MAX + 1)), [kept]);
        }
        let long = "\u{20000}".repeat(600);
        assert!(words(&long)[1].len() <= 2046, "a word of a tsvector");
        let many: String = (0..5000).map(|n| format!("{n}{long} ")).collect();
        assert!(words(&many).iter().map(String::len).sum::<usize>() < 1 << 20);
    }
}

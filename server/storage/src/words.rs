//! Splits text into words for full-text search. Both engines index and search exactly these words, so their results agree.
//!
//! A combining mark belongs to the letter before it: `ệ` is one, two or three code points depending on the keyboard, and Thai
//! tone marks distinguish words. Earlier versions split words at marks, so a search also looks for the words that they would
//! have stored.

use std::borrow::Cow;

use unicode_normalization::char::is_combining_mark;
use unicode_normalization::{IsNormalized, UnicodeNormalization, is_nfc_quick};

/// Words kept of one text, and their bytes: PostgreSQL indexes 1 MiB of them at most, their owners included.
const WORDS_MAX: usize = 4000;
const BYTES_MAX: usize = 960 << 10;
/// The maximum characters kept of a word, and of a run in a script without spaces.
const WORD_CHARS_MAX: usize = 64;
const UNSPACED_CHARS_MAX: usize = 500;
/// A pseudo-word indexed with unspaced text to show that its combining marks were kept. No text or owner produces it.
pub(crate) const MARKED: &str = ":m";

/// Letters of scripts that put no spaces between words, or write particles together with them: Thai, Lao, Tibetan, Burmese,
/// Khmer, Chinese, Japanese, Korean.
fn is_unspaced(letter: char) -> bool {
    matches!(letter, '\u{0e00}'..='\u{109f}' | '\u{1100}'..='\u{11ff}' | '\u{1780}'..='\u{17ff}'
        | '\u{2e80}'..='\u{a4cf}' | '\u{a960}'..='\u{a97f}' | '\u{ac00}'..='\u{d7ff}'
        | '\u{f900}'..='\u{faff}' | '\u{ff66}'..='\u{ffdc}' | '\u{20000}'..='\u{3ffff}')
}

/// Whether it is in a run. Scripts with spaces are split at marks that are no letters, which finds them all the same.
fn is_of_run(letter: char) -> bool {
    letter.is_alphanumeric() || (is_unspaced(letter) && is_combining_mark(letter))
}

/// Whether a run contains an unspaced script. Most texts are ASCII, which has a fast path here and below.
fn has_unspaced(run: &str) -> bool {
    !run.is_ascii() && run.chars().any(is_unspaced)
}

/// Normalises text to NFC.
fn composed(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return text.into();
    }
    match is_nfc_quick(text.chars()) {
        IsNormalized::Yes => text.into(),
        _ => text.nfc().collect(),
    }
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

fn each_once<T: Ord>(mut words: Vec<T>) -> Vec<T> {
    words.sort_unstable();
    words.dedup();
    words
}

/// What is indexed of a text: its runs, and the words of other scripts within those that have no spaces.
pub(crate) fn words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    for run in runs(&composed(text), is_of_run) {
        if has_unspaced(&run) {
            words.push(MARKED.to_owned());
            let others = run.split(is_unspaced).filter(|word| !word.is_empty());
            words.extend(others.map(|word| word.chars().take(WORD_CHARS_MAX).collect()));
        }
        words.push(run);
    }
    let mut bytes = 0;
    words.retain(|word: &String| {
        bytes += word.len();
        bytes <= BYTES_MAX
    });
    each_once(words)
}

/// The [`words`] of a text, separated by spaces. For ASCII it allocates nothing per word.
pub(crate) fn joined_words(text: &str) -> String {
    if !text.is_ascii() {
        return words(text).join(" ");
    }
    let text = text.to_ascii_lowercase();
    let runs = text.split(|c: char| !c.is_ascii_alphanumeric());
    let runs = runs.filter(|run| !run.is_empty()).take(WORDS_MAX);
    each_once(
        runs.map(|run| &run[..run.len().min(WORD_CHARS_MAX)])
            .collect(),
    )
    .join(" ")
}

/// What a search asks for: all of it has to be there.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Wanted {
    /// Words that the index knows.
    pub words: Vec<String>,
    /// Parts of runs without spaces, in which no index knows where a word begins.
    pub parts: Vec<String>,
    /// Whether this applies only to texts indexed without [`MARKED`].
    pub is_unmarked: bool,
}

impl Wanted {
    /// The alternative searches for a text: in the current index format, and in that of earlier versions.
    pub(crate) fn new(text: &str) -> Vec<Wanted> {
        let today = Wanted::of(runs(&composed(text), is_of_run));
        let mut earlier = Wanted::of(runs(text, char::is_alphanumeric));
        if today == earlier {
            return vec![today];
        }
        earlier.is_unmarked = true;
        vec![today, earlier]
    }

    fn of(runs: impl Iterator<Item = String>) -> Wanted {
        let (parts, words) = runs.partition(|run| has_unspaced(run));
        Wanted {
            words: each_once(words),
            parts: each_once(parts),
            is_unmarked: false,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.words.is_empty() && self.parts.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_of_other_scripts_are_found_in_what_has_no_spaces() {
        assert_eq!(words("Hello, WORLD hello"), ["hello", "world"]);
        assert_eq!(
            words("我买了iPhone手机"),
            [MARKED, "iphone", "我买了iphone手机"]
        );
        let wanted = Wanted {
            words: vec!["iphone".to_owned()],
            parts: vec!["手机".to_owned()],
            is_unmarked: false,
        };
        assert_eq!(Wanted::new("手机 iPhone, 手机"), [wanted]);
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
        let ways = Wanted::new("ข้าว");
        let parts = ways.iter().map(|wanted| wanted.parts.join(" "));
        assert_eq!(parts.collect::<Vec<_>>(), ["ข้าว", "ข าว"]);
        assert_eq!(Wanted::new("größe हिन्दी").len(), 1);
    }

    #[test]
    fn an_index_takes_whatever_a_text_has() {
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

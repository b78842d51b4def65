//! Finds the encoding of a CSV file. Excel saves "CSV" in the code page of its country, and does not record which that is.

use std::collections::HashSet;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use super::file::{Answer, Decoded, Question};
use super::{DELIMITERS, vocabulary};
use crate::protocol::Failure;

/// The encodings that are offered if the guess is uncertain.
const CODE_PAGES: &str = "windows-1252 gbk big5 shift_jis euc-kr windows-1250 windows-1251 windows-1253 windows-1254 \
                          windows-1255 windows-1256 windows-1257 windows-1258 windows-874 macintosh ibm866";
/// These have the same bytes in the Western, Central European and Turkish code pages.
const COMMON_LATIN: &str = "ÁÄÇÉËÍÓÔÖÚÜßáäçéëíóôöúü’–\u{a0}";
/// The fewest different non-ASCII cells for which the detector is trusted. It is often wrong with fewer.
const CELLS_FOR_GUESS: usize = 20;
const SAMPLE_CHARACTERS: usize = 40;

/// Decodes a file by its byte order mark, else by the encoding `label` that the administrator chose, else by detection. Returns
/// a question for the administrator if the detection is uncertain.
pub(super) fn decode(bytes: &[u8], label: Option<&str>) -> Result<Decoded, Failure> {
    let chosen = label.map(named).transpose()?;
    let marked = Encoding::for_bom(bytes).map(|(encoding, _)| encoding);
    let encoding = match marked.or(chosen).or_else(|| unicode(bytes)) {
        Some(encoding) => encoding,
        None => {
            let cells = non_ascii_cells(bytes);
            match certain_code_page(&cells) {
                Some(encoding) => encoding,
                None => return Ok(Decoded::Ambiguous(question(&cells))),
            }
        }
    };
    let (text, _) = encoding.decode_with_bom_removal(bytes);
    let is_broken = |line: &str| line.contains([char::REPLACEMENT_CHARACTER, '\0']);
    if let Some(at) = text.lines().position(is_broken) {
        let what = format!(
            "line {} of the file is not text in {}",
            at + 1,
            encoding.name()
        );
        return Err(Failure::usage(what).hint("save it as .xlsx or \"CSV UTF-8\""));
    }
    Ok(Decoded::Text(text.into_owned()))
}

fn named(label: &str) -> Result<&'static Encoding, Failure> {
    Encoding::for_label_no_replacement(label.as_bytes()).ok_or_else(|| {
        let hint = format!("use one of: utf-8 {CODE_PAGES}");
        Failure::usage(format!("{label:?} is not a known encoding")).hint(hint)
    })
}

pub(super) fn code_pages() -> impl Iterator<Item = &'static Encoding> {
    CODE_PAGES.split(' ').filter_map(|label| named(label).ok())
}

/// Recognises Unicode without a byte order mark. A few lines of a Chinese file are valid UTF-8 by chance, so the majority decides.
fn unicode(bytes: &[u8]) -> Option<&'static Encoding> {
    let lines = bytes
        .split(|byte| b"\r\n".contains(byte))
        .filter(|line| !line.is_ascii());
    let valid = lines.clone().filter(|line| str::from_utf8(line).is_ok());
    match bytes {
        // In UTF-16, an ASCII character at the start has a zero byte.
        [_, 0, ..] => Some(UTF_16LE),
        [0, ..] => Some(UTF_16BE),
        // A file with other zero bytes is binary. It counts as UTF-8, so that `decode` rejects it instead of asking.
        _ => (valid.count() * 2 >= lines.count() || bytes.contains(&0)).then_some(UTF_8),
    }
}

/// The different cells that depend on the encoding. `|` can be the second byte of a Chinese character, so it separates nothing.
fn non_ascii_cells(bytes: &[u8]) -> Vec<&[u8]> {
    let separates =
        |byte: &u8| b"\r\n\"".contains(byte) || (DELIMITERS.contains(byte) && *byte != b'|');
    let mut seen = HashSet::new();
    let cells = bytes.split(separates);
    cells
        .filter(|cell| !cell.is_ascii() && seen.insert(*cell))
        .collect()
}

fn guess(cells: &[&[u8]]) -> &'static Encoding {
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(&cells.join(&b'\n'), true);
    detector.guess(None, Utf8Detection::Deny)
}

/// The cells as lines of text, if they are valid in this encoding.
fn reading(cells: &[&[u8]], encoding: &'static Encoding) -> Option<String> {
    let bytes = cells.join(&b'\n');
    let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes)?;
    // The decoder maps bytes that a code page does not assign to these control characters.
    let is_unassigned = |c: char| matches!(c, '\u{80}'..='\u{9f}');
    (!text.contains(is_unassigned)).then(|| text.into_owned())
}

/// Whether a letter is followed by a symbol, or a small letter by a capital, as in `Ma³gorzata` and `JŸrgen RenŽ`.
fn looks_garbled(text: &str) -> bool {
    text.chars().zip(text.chars().skip(1)).any(|(before, c)| {
        let is_symbol = matches!(
            c,
            '\u{a1}'..='\u{bf}' | '×' | '÷' | '‚' | '„' | '†' | '‡' | 'Ÿ'
        ) && !"ªº°·´»".contains(c);
        let is_capital = before.is_lowercase() && c.is_uppercase() && !c.is_ascii();
        is_capital || (before.is_alphabetic() && is_symbol)
    })
}

/// Whether a Western reading has letters that other code pages produce, and that the detector overlooks: Hungarian `Szûcs` and
/// `Gergõ`, Romanian `Mãdãlina`, Turkish `Yýlmaz`, Lithuanian `Eglë`, or `Jšrg` from a Mac.
fn is_doubtful_western(text: &str) -> bool {
    let letters = Vec::from_iter(format!(" {text} ").to_lowercase().chars());
    letters.windows(3).any(|around| match around[1] {
        // These letters are ordinary in Portuguese `ão` and `õe`, and after a vowel as in `Zoë`.
        'ã' | 'õ' => !"eo".contains(around[2]),
        'ë' => !"aeiou".contains(around[0]),
        letter => "ûðýþšž".contains(letter),
    })
}

/// The code page, if one of three tests makes it certain. First, only one code page yields a known heading in a non-Latin script.
/// Second, the text has only letters on which the Latin code pages agree. Third, the list is long, and the detector reads each
/// half as it reads the whole.
fn certain_code_page(cells: &[&[u8]]) -> Option<&'static Encoding> {
    let is_heading = |cell: &str| {
        let is_latin = cell.contains(|c: char| c.is_ascii_alphabetic());
        !is_latin && cell.chars().count() > 1 && vocabulary::heading(cell).is_some()
    };
    let has_heading = |text: String| text.lines().take(CELLS_FOR_GUESS).any(is_heading);
    let by_heading = code_pages().filter(|one| reading(cells, one).is_some_and(has_heading));
    if let [only] = Vec::from_iter(by_heading)[..] {
        return Some(only);
    }
    let is_common = |cell: &str| {
        cell.contains(|c: char| c.is_ascii_alphabetic())
            && cell
                .chars()
                .all(|c| c.is_ascii() || COMMON_LATIN.contains(c))
    };
    let guessed = guess(cells);
    let text = reading(cells, guessed).filter(|text| !looks_garbled(text))?;
    let is_western = reading(cells, WINDOWS_1252).as_ref() == Some(&text);
    if is_western && is_doubtful_western(&text) {
        return None;
    }
    if is_western && text.lines().all(is_common) {
        return Some(WINDOWS_1252);
    }
    let agrees = |half: &[&[u8]]| reading(half, guess(half)) == reading(half, guessed);
    let (first, second) = cells.split_at(cells.len() / 2);
    (cells.len() >= CELLS_FOR_GUESS && agrees(first) && agrees(second)).then_some(guessed)
}

/// Asks the administrator to choose among the encodings that give different texts, garbled ones last. Each answer has a sample
/// that starts with the cells in which it differs from the most likely other answer.
fn question(cells: &[&[u8]]) -> Question {
    let mut readings: Vec<(&Encoding, String)> = Vec::new();
    for encoding in [guess(cells)].into_iter().chain(code_pages()) {
        let text =
            reading(cells, encoding).filter(|text| readings.iter().all(|(_, other)| other != text));
        readings.extend(text.map(|text| (encoding, text)));
    }
    readings.sort_by_cached_key(|(_, text)| looks_garbled(text));
    let answers = readings.iter().map(|(encoding, text)| {
        let rival = readings
            .iter()
            .map(|(_, other)| other)
            .find(|other| *other != text);
        let mut lines = Vec::from_iter(text.lines().zip(rival.unwrap_or(text).lines()));
        lines.sort_by_key(|(own, other)| own == other);
        let sample = Vec::from_iter(lines.iter().map(|(own, _)| *own)).join(", ");
        let sample = String::from_iter(
            sample
                .chars()
                .filter(|c| !c.is_control())
                .take(SAMPLE_CHARACTERS),
        );
        let value = encoding.name().to_lowercase();
        Answer {
            label: format!("{value}: {sample}"),
            value,
        }
    });
    Question {
        argument: "encoding",
        reason: "the file's encoding is uncertain",
        answers: answers.collect(),
    }
}

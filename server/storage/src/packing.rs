//! Lossless compression of single stanzas for the archive's compact rows.
//!
//! A stanza is too short for a general compressor, but most of it is well-known markup, UUIDs and base64. These are replaced by
//! codes that begin with a control character, which XML cannot contain. So an unpacked stanza is also a valid packed one.

use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use crate::Error;
use crate::codec::corrupt;

/// Followed by a byte that would otherwise be read as a code.
const ESCAPE: u8 = 0;
/// Followed by the number of a phrase, which is written with single or with double quotes.
const PHRASE: u8 = 1;
const PHRASE_DOUBLE_QUOTED: u8 = 2;
/// Followed by 16 bytes.
const UUID: u8 = 3;
const UUID_UPPER_CASE: u8 = 4;
/// Followed by a number of groups, and three bytes for each.
const BASE64: u8 = 5;
/// Followed by the offset and the length of earlier text.
const REPEAT: u8 = 6;
/// The codes up to this one are reserved.
const CODE_MAX: u8 = 8;

const UUID_CHARS: usize = 36;
const UUID_HYPHENS: [usize; 4] = [8, 13, 18, 23];
/// Shorter runs of base64 and shorter repeats save too little.
const BASE64_GROUPS_MIN: usize = 4;
const REPEAT_MIN: usize = 6;
/// The maximum number of *anchors*: the offsets of earlier attribute values and domains, to which a repeat can refer.
const ANCHORS_MAX: usize = 12;

/// One phrase per line, at most 256. Stored rows refer to them by number: never change a line, and remember that the previous
/// release cannot read a new one.
const PHRASES: &str = include_str!("packing/phrases.txt");

struct Phrase {
    text: Vec<u8>,
    code: [u8; 2],
}

/// All phrases, each with single and then with double quotes.
static BY_NUMBER: LazyLock<Vec<Phrase>> = LazyLock::new(|| {
    let mut all = Vec::new();
    for (line, number) in PHRASES.lines().zip(0..=u8::MAX) {
        for (quote, code) in [("'", PHRASE), ("\"", PHRASE_DOUBLE_QUOTED)] {
            all.push(Phrase {
                text: line.replace('\'', quote).into_bytes(),
                code: [code, number],
            });
        }
    }
    all
});

/// The phrases by their [`bucket`], longest first.
static BY_START: LazyLock<Vec<Vec<&'static Phrase>>> = LazyLock::new(|| {
    let mut buckets = vec![Vec::<&'static Phrase>::new(); BUCKETS];
    for phrase in BY_NUMBER.iter() {
        buckets[bucket(&phrase.text)].push(phrase);
    }
    for phrases in &mut buckets {
        phrases.sort_by_key(|phrase| std::cmp::Reverse(phrase.text.len()));
    }
    buckets
});

/// Whether a phrase begins with this byte. Few do, and this table takes far less of the CPU's cache than [`BY_START`].
static BEGINS_PHRASE: LazyLock<[bool; 256]> = LazyLock::new(|| {
    let mut begins = [false; 256];
    for phrase in BY_NUMBER.iter() {
        begins[usize::from(phrase.text[0])] = true;
    }
    begins
});

const BUCKETS: usize = 1024;

/// A hash of the first three bytes.
fn bucket(text: &[u8]) -> usize {
    match *text {
        [a, b, c, ..] => (usize::from(a) * 961 + usize::from(b) * 31 + usize::from(c)) % BUCKETS,
        _ => 0,
    }
}

/// Compresses a stanza, in linear time.
pub(crate) fn pack(stanza: &[u8]) -> Vec<u8> {
    let (by_start, begins_phrase) = (&*BY_START, &*BEGINS_PHRASE);
    let mut out = Vec::with_capacity(stanza.len());
    let (mut anchors, mut anchor_count) = ([0_u8; ANCHORS_MAX], 0_usize);
    let (mut at, mut previous_byte) = (0_usize, b' ');
    while let Some(&byte) = stanza.get(at) {
        let (earlier, rest) = stanza.split_at(at);
        let mut consumed = None;
        // A domain or an attribute value may begin here. It can repeat an earlier one, and becomes an anchor if its offset fits
        // into a byte.
        if byte == b'@' || matches!(previous_byte, b'\'' | b'"') {
            consumed = pack_repeat(earlier, &anchors[..anchor_count], rest, &mut out);
            let is_value = byte == b'@' || byte.is_ascii_alphanumeric();
            if let Ok(offset) = u8::try_from(at)
                && is_value
                && anchor_count < ANCHORS_MAX
            {
                anchors[anchor_count] = offset;
                anchor_count += 1;
            }
        }
        if consumed.is_none() && begins_phrase[usize::from(byte)] {
            let mut phrases = by_start[bucket(rest)].iter();
            if let Some(phrase) = phrases.find(|phrase| rest.starts_with(&phrase.text)) {
                out.extend_from_slice(&phrase.code);
                consumed = Some(phrase.text.len());
            }
        }
        if consumed.is_none() && matches!(previous_byte, b'\'' | b'"' | b'>' | b'\n') {
            consumed = pack_uuid(rest, &mut out).or_else(|| pack_base64(rest, &mut out));
        }
        if consumed.is_none() {
            if byte <= CODE_MAX {
                out.push(ESCAPE);
            }
            out.push(byte);
        }
        at += consumed.unwrap_or(1);
        previous_byte = stanza[at - 1];
    }
    out
}

/// Packs the start of `rest` as a reference to earlier text at one of the offsets in `anchors`. Like the other `pack_` functions,
/// it returns the number of bytes consumed, or `None` if it does not apply.
fn pack_repeat(earlier: &[u8], anchors: &[u8], rest: &[u8], out: &mut Vec<u8>) -> Option<usize> {
    let common = |offset: &u8| {
        let pairs = earlier[usize::from(*offset)..].iter().zip(rest).take(255);
        (pairs.take_while(|(a, b)| a == b).count(), *offset)
    };
    let (length, offset) = anchors.iter().map(common).max()?;
    if length < REPEAT_MIN {
        return None;
    }
    out.extend([REPEAT, offset, length as u8]);
    Some(length)
}

fn pack_uuid(rest: &[u8], out: &mut Vec<u8>) -> Option<usize> {
    let text = rest.first_chunk::<UUID_CHARS>()?;
    if UUID_HYPHENS.iter().any(|at| text[*at] != b'-') {
        return None;
    }
    let mut number = 0_u128;
    for digit in text.iter().filter(|byte| **byte != b'-') {
        number = (number << 4) | u128::from(char::from(*digit).to_digit(16)?);
    }
    let is_upper_case = text.iter().any(u8::is_ascii_uppercase);
    let code = if is_upper_case { UUID_UPPER_CASE } else { UUID };
    if uuid_text(number, code) != *text {
        return None;
    }
    out.push(code);
    out.extend(number.to_be_bytes());
    Some(UUID_CHARS)
}

fn uuid_text(mut number: u128, code: u8) -> [u8; UUID_CHARS] {
    let digits = match code {
        UUID => b"0123456789abcdef",
        _ => b"0123456789ABCDEF",
    };
    let mut text = [b'-'; UUID_CHARS];
    for (at, digit) in text.iter_mut().enumerate().rev() {
        if !matches!(at, 8 | 13 | 18 | 23) {
            *digit = digits[(number & 15) as usize];
            number >>= 4;
        }
    }
    text
}

/// Packs base64 text. It consumes only whole groups without padding, because those have exactly one encoding.
fn pack_base64(rest: &[u8], out: &mut Vec<u8>) -> Option<usize> {
    let is_digit = |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(**byte, b'+' | b'/');
    let groups = rest.iter().take_while(is_digit).count() / 4;
    if groups < BASE64_GROUPS_MIN {
        return None;
    }
    let bytes = STANDARD.decode(&rest[..groups * 4]).ok()?;
    for chunk in bytes.chunks(255 * 3) {
        out.extend([BASE64, (chunk.len() / 3) as u8]);
        out.extend_from_slice(chunk);
    }
    Some(groups * 4)
}

/// The stanza of a row, whose `unpacked_size` is set if it is packed.
///
/// # Errors
/// If a packed stanza is damaged.
pub fn stanza_of(stored: Vec<u8>, unpacked_size: Option<i32>) -> Result<Bytes, Error> {
    let Some(size) = unpacked_size else {
        return Ok(stored.into());
    };
    let mut out = Vec::with_capacity(size.clamp(0, 1 << 20) as usize);
    unpack(&stored, &mut out).ok_or_else(|| corrupt("a compact archive row is damaged"))?;
    Ok(out.into())
}

fn unpack(mut packed: &[u8], out: &mut Vec<u8>) -> Option<()> {
    while let Some(at) = packed.iter().position(|byte| *byte <= CODE_MAX) {
        out.extend_from_slice(&packed[..at]);
        let (code, rest) = (packed[at], &packed[at + 1..]);
        let operand = usize::from(*rest.first()?);
        let consumed = match code {
            ESCAPE => {
                out.push(rest[0]);
                1
            }
            PHRASE | PHRASE_DOUBLE_QUOTED => {
                let phrase = BY_NUMBER.get(2 * operand + usize::from(code - PHRASE))?;
                out.extend_from_slice(&phrase.text);
                1
            }
            UUID | UUID_UPPER_CASE => {
                out.extend(uuid_text(u128::from_be_bytes(*rest.first_chunk()?), code));
                16
            }
            BASE64 => {
                out.extend_from_slice(STANDARD.encode(rest.get(1..=3 * operand)?).as_bytes());
                1 + 3 * operand
            }
            REPEAT => {
                let earlier = operand..operand + usize::from(*rest.get(1)?);
                if earlier.end > out.len() {
                    return None;
                }
                out.extend_from_within(earlier);
                2
            }
            _ => return None,
        };
        packed = &rest[consumed..];
    }
    out.extend_from_slice(packed);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const STANZA: &str = "<message from=\"anna@example.org/phone\" to='bert@example.org' type='chat' \
        id='0f8fad5b-d9cb-469f-a165-70867728950e'><origin-id xmlns='urn:xmpp:sid:0' id='0f8fad5b-d9cb-469f-a165-70867728950e'/>\
        <replace xmlns=\"urn:xmpp:message-correct:0\" id=\"7C9E6679-7425-40DE-944B-E07FC1F90AE7\"/>\
        <key rid='12'>MwohBc2lZ+9x/QkMqR3dXzY0aA==</key><body>Grüße</body></message>";

    fn unpacked(packed: &[u8]) -> Result<Bytes, Error> {
        stanza_of(packed.to_vec(), Some(0))
    }

    #[test]
    fn a_stanza_shrinks_to_less_than_half() {
        let packed = pack(STANZA.as_bytes());
        assert!(packed.len() < STANZA.len() / 2, "{}", packed.len());
        assert_eq!(unpacked(&packed).unwrap(), STANZA);
        assert_eq!(unpacked(STANZA.as_bytes()).unwrap(), STANZA);
    }

    #[test]
    fn any_bytes_round_trip() {
        let long = format!("<a>{}</a><b c='{}'/>", "QUJD".repeat(600), "'@".repeat(300));
        let mut inputs = vec![long.into_bytes(), (0..=u8::MAX).collect()];
        for at in 0..STANZA.len() {
            inputs.push(STANZA.as_bytes()[..at].to_vec());
            for byte in [0, REPEAT, b'-', b'A', b'a', b'\'', b'=', b'@', 0xff] {
                let mut changed = STANZA.as_bytes().to_vec();
                changed[at] = byte;
                inputs.push(changed);
            }
        }
        for input in inputs {
            assert_eq!(unpacked(&pack(&input)).unwrap(), input);
        }
    }

    #[test]
    fn damage_is_an_error() {
        let damaged: [&[u8]; 6] = [
            &[ESCAPE],
            &[PHRASE, 255],
            &[UUID, 1, 2],
            &[BASE64, 2, 1, 2, 3],
            &[b'a', REPEAT, 0, 2],
            &[CODE_MAX, 0],
        ];
        for packed in damaged {
            assert!(matches!(unpacked(packed), Err(Error::Corrupt(_))));
        }
    }

    #[test]
    fn the_stored_format_never_changes() {
        let digest = crate::tables::row_digest(&[crate::tables::Cell::Text(PHRASES.into())]);
        assert_eq!(digest, 0xb8b8_6423_69ee_c35e);
        let stored = b"\x01\x00\x05\x01ABC\x06\x01\x03\x00\x01\x040123456789:;<=>?";
        let stanza = "<messageQUJDmes\x0130313233-3435-3637-3839-3A3B3C3D3E3F";
        assert_eq!(unpacked(stored).unwrap(), stanza);
    }
}

//! The stored form of a block: one zstd frame with its content's size and checksum.
//!
//! The content is the version, the owner, and the rows in ascending order. Numbers are LEB128. The fields of a row are in the
//! order that compresses best: those that vary come first, so that the peer and the start of the stanza repeat as one string.

use std::cell::RefCell;

use zstd::bulk::{Compressor, Decompressor};
use zstd::zstd_safe::get_frame_content_size;

use crate::postgres::word_index::{put_number, take_number};
use crate::{AccountId, Error};

const VERSION: u64 = 1;
/// Higher levels take much longer, and gain nothing on so little data.
const LEVEL: i32 = 6;
/// Larger blocks are hardly smaller, and a page of scattered rows decompresses one for each row.
pub(super) const BLOCK_BYTES: usize = 8 << 10;
const BLOCK_ROWS_MAX: usize = 256;
/// The limit of a block's content. Only a block with a single row exceeds `BLOCK_BYTES`.
const CONTENT_BYTES_MAX: usize = 128 << 20;

// Creating a context takes longer than decompressing a block.
thread_local! {
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::default();
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// A compact archive row in a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry<'a> {
    pub pos: i64,
    pub at: i64,
    pub flags: i16,
    pub kind: i16,
    pub peer: &'a str,
    pub peer_resource: Option<&'a str>,
    pub stanza: &'a [u8],
    pub unpacked_size: Option<i32>,
    pub words: Option<&'a str>,
}

impl Entry<'_> {
    /// Its bytes without the numbers.
    pub(super) fn size(&self) -> usize {
        self.peer.len()
            + self.peer_resource.map_or(0, str::len)
            + self.stanza.len()
            + self.words.map_or(0, str::len)
    }
}

/// Divides rows into blocks.
pub(super) fn split<'a>(entries: &'a [Entry<'a>]) -> Vec<&'a [Entry<'a>]> {
    let mut blocks = Vec::new();
    let mut start = 0;
    let mut bytes = 0;
    for (index, entry) in entries.iter().enumerate() {
        let is_full = bytes + entry.size() > BLOCK_BYTES || index - start == BLOCK_ROWS_MAX;
        if is_full && index > start {
            blocks.push(&entries[start..index]);
            start = index;
            bytes = 0;
        }
        bytes += entry.size();
    }

    if start < entries.len() {
        blocks.push(&entries[start..]);
    }
    blocks
}

/// Writes 0 for none, or else the length plus 1 and the text.
fn put_text(out: &mut Vec<u8>, text: Option<&str>) {
    put_number(out, text.map_or(0, |text| text.len() as u64 + 1));
    out.extend_from_slice(text.unwrap_or_default().as_bytes());
}

fn take_bytes<'a>(input: &mut &'a [u8], length: u64) -> Option<&'a [u8]> {
    let (bytes, rest) = input.split_at_checked(length as usize)?;
    *input = rest;
    Some(bytes)
}

/// The outer `None` means damage.
fn take_text<'a>(input: &mut &'a [u8]) -> Option<Option<&'a str>> {
    match take_number(input)? {
        0 => Some(None),
        length => Some(Some(str::from_utf8(take_bytes(input, length - 1)?).ok()?)),
    }
}

pub(super) fn encode(owner: AccountId, entries: &[Entry<'_>]) -> Result<Vec<u8>, Error> {
    let mut content = Vec::with_capacity(2 * BLOCK_BYTES);
    put_number(&mut content, VERSION);
    put_number(&mut content, owner.0 as u64);

    let mut pos = 0;
    let mut at = 0;
    for entry in entries {
        let unpacked_size = entry
            .unpacked_size
            .map_or(0, |size| u64::from(size as u32) + 1);
        put_number(&mut content, entry.at.wrapping_sub(at) as u64);
        put_number(&mut content, entry.flags as u64);
        put_number(&mut content, unpacked_size);
        put_number(&mut content, entry.stanza.len() as u64);
        put_number(&mut content, entry.pos.wrapping_sub(pos) as u64);
        put_number(&mut content, entry.kind as u64);
        put_text(&mut content, Some(entry.peer));
        put_text(&mut content, entry.peer_resource);
        content.extend_from_slice(entry.stanza);
        put_text(&mut content, entry.words);
        pos = entry.pos;
        at = entry.at;
    }
    if content.len() > CONTENT_BYTES_MAX {
        return Err(Error::Full(
            "a message is too large for an archive database",
        ));
    }

    let compressed = COMPRESSOR.with_borrow_mut(|compressor| {
        compressor.set_compression_level(LEVEL)?;
        compressor.include_checksum(true)?;
        compressor.compress(&content)
    });
    compressed.map_err(|error| Error::Other(format!("cannot compress messages: {error}")))
}

/// Returns a block's content, or `None` if it is damaged.
pub(super) fn decompress(data: &[u8]) -> Option<Vec<u8>> {
    let size = usize::try_from(get_frame_content_size(data).ok()??).ok()?;
    if size > CONTENT_BYTES_MAX {
        return None;
    }
    DECOMPRESSOR.with_borrow_mut(|decompressor| decompressor.decompress(data, size).ok())
}

/// Whether a later release has written this content. It must not be taken for damage, which an operator may delete.
pub(super) fn is_newer(mut content: &[u8]) -> bool {
    take_number(&mut content) > Some(VERSION)
}

/// Returns `None` if the content is damaged, or is another owner's.
pub(super) fn decode(owner: AccountId, mut content: &[u8]) -> Option<Vec<Entry<'_>>> {
    let input = &mut content;
    if take_number(input)? != VERSION || take_number(input)? != owner.0 as u64 {
        return None;
    }

    let mut entries = Vec::with_capacity(BLOCK_ROWS_MAX / 4);
    let mut pos = 0_i64;
    let mut at = 0_i64;
    while !input.is_empty() && entries.len() < BLOCK_ROWS_MAX {
        at = at.wrapping_add(take_number(input)? as i64);
        let flags = take_number(input)? as i16;
        let unpacked_size = take_number(input)?.checked_sub(1).map(|size| size as i32);
        let stanza_length = take_number(input)?;
        pos = pos.checked_add_unsigned(take_number(input)?)?;
        entries.push(Entry {
            pos,
            at,
            flags,
            unpacked_size,
            kind: take_number(input)? as i16,
            peer: take_text(input)??,
            peer_resource: take_text(input)?,
            stanza: take_bytes(input, stanza_length)?,
            words: take_text(input)?,
        });
    }
    input.is_empty().then_some(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: AccountId = AccountId(300);
    const ENTRY: Entry<'static> = Entry {
        pos: 7,
        at: 9,
        flags: 3,
        kind: 1,
        peer: "a@b",
        peer_resource: None,
        stanza: b"<m/>",
        unpacked_size: Some(4),
        words: Some("hi"),
    };

    #[test]
    fn the_stored_format_never_changes() {
        let content = decompress(&encode(OWNER, &[ENTRY]).unwrap()).unwrap();
        assert_eq!(
            content,
            b"\x01\xac\x02\x09\x03\x05\x04\x07\x01\x04a@b\x00<m/>\x03hi"
        );
        assert_eq!(decode(OWNER, &content).unwrap(), [ENTRY]);
        assert_eq!(decode(AccountId(301), &content), None);
    }

    #[test]
    fn no_flipped_bit_or_lost_end_changes_a_row() {
        let extreme = Entry {
            pos: i64::MAX,
            at: i64::MIN,
            flags: -1,
            peer: "",
            peer_resource: Some(""),
            stanza: &[0xff; 200],
            unpacked_size: None,
            words: None,
            ..ENTRY
        };
        let data = encode(OWNER, &[ENTRY, extreme]).unwrap();
        let content = decompress(&data).unwrap();
        assert_eq!(decode(OWNER, &content).unwrap(), [ENTRY, extreme]);

        for bit in 0..data.len() * 8 {
            let mut damaged = data.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(decompress(&damaged).is_none_or(|found| found == content));
            assert_eq!(decompress(&data[..bit / 8]), None);
        }
    }

    #[test]
    fn a_large_row_gets_its_own_block() {
        let mut entries = vec![ENTRY; 300];
        entries[2].stanza = &[0; BLOCK_BYTES];
        let lengths: Vec<usize> = split(&entries).iter().map(|block| block.len()).collect();
        assert_eq!(lengths, [2, 1, BLOCK_ROWS_MAX, 41]);
    }
}

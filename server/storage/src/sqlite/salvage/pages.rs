//! Reads rows straight from the pages of an SQLite file (<https://www.sqlite.org/fileformat2.html>), because SQLite itself stops
//! at the first damaged page. It follows only the pointers of a table's B-tree, so deleted rows never come back.

use std::collections::HashSet;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rusqlite::types::Value;

const HEADER_BYTES: usize = 100;
const DEFAULT_PAGE_BYTES: usize = 4096;
/// SQLite leaves the page at this offset unused.
const LOCK_BYTE: usize = 1 << 30;
/// The type of a pointer map's entry whose page is a B-tree's, but not its root.
const CHILD_PAGE: u8 = 5;

/// A row. Only a table that is not `WITHOUT ROWID` has a `rowid`.
pub(super) struct Record {
    pub rowid: Option<i64>,
    pub values: Vec<Value>,
}

/// What could not be read of a table.
#[derive(Default)]
pub(super) struct Losses {
    pub pages: u64,
    pub rows: u64,
}

#[derive(Default)]
struct Page {
    children: Vec<u32>,
    records: Vec<Record>,
    unreadable_cells: u64,
}

pub(super) struct PageFile {
    file: File,
    page_bytes: usize,
    /// The part of a page that SQLite uses.
    usable_bytes: usize,
    page_count: u32,
    /// Whether the file records each page's parent, as one with incremental vacuum does.
    has_pointer_map: bool,
    /// The schema version, unless the header is damaged.
    pub version: Option<i64>,
}

fn u16_at(bytes: &[u8], at: usize) -> Option<usize> {
    Some(u16::from_be_bytes(*bytes.get(at..)?.first_chunk::<2>()?).into())
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk::<4>()?))
}

fn take<'a>(input: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (head, tail) = input.split_at_checked(length)?;
    *input = tail;
    Some(head)
}

fn varint(input: &mut &[u8]) -> Option<u64> {
    let mut value = 0_u64;
    for _ in 0..8 {
        let byte = take(input, 1)?[0];
        value = (value << 7) | u64::from(byte & 0x7f);
        if byte < 0x80 {
            return Some(value);
        }
    }
    Some((value << 8) | u64::from(take(input, 1)?[0]))
}

/// Decodes a record. Eider stores no floating-point numbers, so one counts as damage.
fn values(payload: &[u8]) -> Option<Vec<Value>> {
    let mut after_size = payload;
    let header_bytes = usize::try_from(varint(&mut after_size)?).ok()?;
    let (header, mut body) = payload.split_at_checked(header_bytes)?;
    let mut types = header.get(payload.len() - after_size.len()..)?;

    let mut values = Vec::new();
    while !types.is_empty() {
        let serial_type = usize::try_from(varint(&mut types)?).ok()?;
        values.push(match serial_type {
            0 => Value::Null,
            1..=6 => {
                let bytes = take(&mut body, [1, 2, 3, 4, 6, 8][serial_type - 1])?;
                let sign: i64 = if bytes[0] < 0x80 { 0 } else { -1 };
                let append = |value: i64, byte: &u8| (value << 8) | i64::from(*byte);
                Value::Integer(bytes.iter().fold(sign, append))
            }
            8 => Value::Integer(0),
            9 => Value::Integer(1),
            7 | 10 | 11 => return None,
            _ => {
                let bytes = take(&mut body, (serial_type - 12) / 2)?.to_vec();
                if serial_type.is_multiple_of(2) {
                    Value::Blob(bytes)
                } else {
                    Value::Text(String::from_utf8(bytes).ok()?)
                }
            }
        });
    }
    (body.is_empty() && !values.is_empty()).then_some(values)
}

impl PageFile {
    /// If the header is damaged, the file is assumed to have the settings with which Eider creates one.
    pub(super) fn open(path: &Path) -> io::Result<PageFile> {
        let file = File::open(path)?;
        let mut header = [0_u8; HEADER_BYTES];
        let was_read = file.read_exact_at(&mut header, 0).is_ok();
        let stated_bytes = match u16_at(&header, 16) {
            Some(1) => 65_536,
            bytes => bytes.unwrap_or(0),
        };
        let is_intact = was_read
            && header.starts_with(b"SQLite format 3\0")
            && stated_bytes >= 512
            && stated_bytes.is_power_of_two();
        let (page_bytes, reserved) = if is_intact {
            (stated_bytes, usize::from(header[20]))
        } else {
            (DEFAULT_PAGE_BYTES, 0)
        };
        let version = u32_at(&header, 60).map(i64::from);
        Ok(PageFile {
            page_count: u32::try_from(file.metadata()?.len() / page_bytes as u64)
                .unwrap_or(u32::MAX),
            file,
            page_bytes,
            usable_bytes: page_bytes - reserved,
            has_pointer_map: !is_intact || u32_at(&header, 52) != Some(0),
            version: if is_intact { version } else { None },
        })
    }

    /// Calls `each` with every readable row of the B-tree that starts at `root`, in no particular order.
    pub(super) fn visit<E>(
        &self,
        root: u32,
        mut each: impl FnMut(Record) -> Result<(), E>,
    ) -> Result<Losses, E> {
        let mut waiting = vec![root];
        let mut losses = Losses::default();
        // Damaged pointers can form a cycle.
        let mut seen = HashSet::new();
        while let Some(number) = waiting.pop() {
            if !seen.insert(number) {
                continue;
            }
            let Some(page) = self.tree_page(number) else {
                losses.pages += 1;
                waiting.extend(self.children_of(number));
                continue;
            };
            if page.unreadable_cells > 0 {
                losses.rows += page.unreadable_cells;
                waiting.extend(self.children_of(number));
            }
            waiting.extend(page.children.into_iter().rev());
            for record in page.records {
                each(record)?;
            }
        }
        Ok(losses)
    }

    fn read(&self, number: u32) -> Option<Vec<u8>> {
        let offset = u64::from(number.checked_sub(1)?) * self.page_bytes as u64;
        let mut page = vec![0; self.usable_bytes];
        self.file.read_exact_at(&mut page, offset).ok()?;
        Some(page)
    }

    /// The pages whose parent is this one, according to the pointer map.
    fn children_of(&self, parent: u32) -> Vec<u32> {
        let mut children = Vec::new();
        if !self.has_pointer_map {
            return children;
        }
        // Each page of the map has five bytes for each of the pages that follow it.
        let group_pages = self.usable_bytes / 5 + 1;
        let lock_page = (LOCK_BYTE / self.page_bytes + 1) as u32;
        for first in (2..=self.page_count).step_by(group_pages) {
            let map_page = first + u32::from(first == lock_page);
            let map = self.read(map_page).unwrap_or_default();
            for (child, entry) in (map_page + 1..=self.page_count).zip(map.as_chunks::<5>().0) {
                if entry[0] == CHILD_PAGE && u32_at(entry, 1) == Some(parent) {
                    children.push(child);
                }
            }
        }
        children
    }

    fn tree_page(&self, number: u32) -> Option<Page> {
        let bytes = self.read(number)?;
        let start = if number == 1 { HEADER_BYTES } else { 0 };
        let (is_leaf, has_rowid) = match bytes[start] {
            2 => (false, false),
            5 => (false, true),
            10 => (true, false),
            13 => (true, true),
            _ => return None,
        };
        let first_pointer = start + if is_leaf { 8 } else { 12 };
        let pointers = bytes.get(first_pointer..first_pointer + 2 * u16_at(&bytes, start + 3)?)?;

        let mut page = Page::default();
        for pointer in pointers.as_chunks::<2>().0 {
            let cell = bytes.get(usize::from(u16::from_be_bytes(*pointer))..);
            let read = cell.and_then(|cell| self.read_cell(cell, is_leaf, has_rowid, &mut page));
            page.unreadable_cells += u64::from(read.is_none());
        }
        if !is_leaf {
            page.children.push(u32_at(&bytes, start + 8)?);
        }
        Some(page)
    }

    /// Adds a cell's child and row to `page`. The inner pages of a table without rowids have both.
    fn read_cell(
        &self,
        mut cell: &[u8],
        is_leaf: bool,
        has_rowid: bool,
        page: &mut Page,
    ) -> Option<()> {
        if !is_leaf {
            page.children.push(u32_at(take(&mut cell, 4)?, 0)?);
            if has_rowid {
                return Some(());
            }
        }
        let size = usize::try_from(varint(&mut cell)?).ok()?;
        let rowid = if has_rowid {
            Some(varint(&mut cell)?.cast_signed())
        } else {
            None
        };
        let values = values(&self.payload(cell, size, has_rowid)?)?;
        page.records.push(Record { rowid, values });
        Some(())
    }

    /// The `size` bytes that start in `cell`, and may continue in a chain of overflow pages.
    fn payload(&self, cell: &[u8], size: usize, has_rowid: bool) -> Option<Vec<u8>> {
        let usable = self.usable_bytes;
        let local_max = if has_rowid {
            usable - 35
        } else {
            (usable - 12) * 64 / 255 - 23
        };
        if size <= local_max {
            return cell.get(..size).map(<[u8]>::to_vec);
        }
        let local_min = (usable - 12) * 32 / 255 - 23;
        let filling = local_min + (size - local_min) % (usable - 4);
        let local = if filling <= local_max {
            filling
        } else {
            local_min
        };

        let mut payload = cell.get(..local)?.to_vec();
        let mut next = u32_at(cell, local)?;
        let mut seen = HashSet::new();
        while payload.len() < size && seen.insert(next) {
            let page = self.read(next)?;
            let length = (size - payload.len()).min(usable - 4);
            payload.extend_from_slice(&page[4..4 + length]);
            next = u32_at(&page, 0)?;
        }
        (payload.len() == size).then_some(payload)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_decoded_only_if_it_is_whole() {
        let record = [6, 0, 2, 9, 17, 14, 0xff, 0xfe, b'h', b'i', 7];
        let expected = vec![
            Value::Null,
            Value::Integer(-2),
            Value::Integer(1),
            Value::Text("hi".into()),
            Value::Blob(vec![7]),
        ];
        assert_eq!(values(&record), Some(expected));
        for end in 0..record.len() {
            assert_eq!(values(&record[..end]), None);
        }
    }
}

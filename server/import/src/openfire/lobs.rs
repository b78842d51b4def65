//! Reads large objects (LOBs) of Openfire's embedded HSQLDB. Its script has only their ids; the text is in the `.lobs` file.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use super::{Failure, Reader};
use crate::dump::MAX_ROW_BYTES;
use crate::files;

/// HSQLDB's default, which Openfire does not change.
const BLOCK_BYTES: u64 = 32 << 10;

impl Reader<'_> {
    /// The text of a LOB, which is stored as UTF-16. The table `lob_ids` has its length in characters, and `lobs` its extents:
    /// runs of `count` blocks that start at block `address` of the file, and at block `offset` of the LOB.
    pub(super) fn lob(&self, id: &str) -> Result<String, Failure> {
        let characters = self.held_values("lob_ids", id)?.concat().parse::<usize>();
        let characters = characters.map_err(|_| "the script does not describe its payload")?;
        if characters > MAX_ROW_BYTES {
            return Err("its payload is too large".into());
        }
        let mut extents = Vec::new();
        for row in self.held.with_key("lobs", id)? {
            let [address, count, offset] =
                row.values().map(|text| text.parse::<u32>().unwrap_or(0));
            extents.push([offset, address, count].map(u64::from));
        }
        extents.sort_unstable();
        let path = self.source.path.with_extension("lobs");
        let bytes = read(&path, &extents, 2 * characters).map_err(|error| {
            format!(
                "its payload cannot be read from {}: {error}",
                path.display()
            )
        })?;
        let units = bytes
            .as_chunks()
            .0
            .iter()
            .map(|pair| u16::from_be_bytes(*pair));
        Ok(String::from_utf16_lossy(&units.collect::<Vec<_>>()))
    }
}

fn read(path: &Path, extents: &[[u64; 3]], length: usize) -> io::Result<Vec<u8>> {
    let path = files::inside(path.parent().unwrap_or(Path::new(".")), path)?;
    if !path.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut file = File::open(path)?;
    let mut bytes = Vec::new();
    for [_, address, count] in extents {
        file.seek(SeekFrom::Start(address * BLOCK_BYTES))?;
        let missing = (length - bytes.len()) as u64;
        file.by_ref()
            .take(missing.min(count * BLOCK_BYTES))
            .read_to_end(&mut bytes)?;
    }
    if bytes.len() < length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(bytes)
}

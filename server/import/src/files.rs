//! Opens the files of a source: decompresses them, counts progress, and keeps paths inside the source's directory.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;

use crate::sink::Progress;

const BUFFER_BYTES: usize = 64 * 1024;

/// Opens a regular file, and decompresses it if its content is gzip. A truncated gzip file fails with `UnexpectedEof`.
pub fn open(path: &Path, progress: &Progress) -> io::Result<Box<dyn BufRead>> {
    // Opening a named pipe would wait for ever.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let counted = Counted {
        file: File::open(path)?,
        progress: progress.clone(),
    };
    let mut plain = BufReader::with_capacity(BUFFER_BYTES, counted);
    if !plain.fill_buf()?.starts_with(&[0x1f, 0x8b]) {
        return Ok(Box::new(plain));
    }
    Ok(Box::new(BufReader::with_capacity(
        BUFFER_BYTES,
        MultiGzDecoder::new(plain),
    )))
}

/// Resolves `path`, and fails if `..` or a symbolic link leads out of the directory `root`. A relative `path` is not joined to
/// `root`, so the caller must do that.
pub fn inside(root: &Path, path: &Path) -> io::Result<PathBuf> {
    // The parent of a bare file name is empty.
    let root = Path::new(".").join(root).canonicalize()?;
    let resolved = path.canonicalize()?;
    if !resolved.starts_with(&root) {
        return Err(io::Error::other(format!(
            "it leaves the directory {}",
            root.display()
        )));
    }
    Ok(resolved)
}

struct Counted {
    file: File,
    progress: Progress,
}

impl Read for Counted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read(buffer)?;
        self.progress.add(read as u64);
        Ok(read)
    }
}

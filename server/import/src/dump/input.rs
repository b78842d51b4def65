//! The bytes of a dump after gzip, UTF-16 and the byte order mark are removed, with a line count.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;

use crate::files;
use crate::sink::Progress;

const SQLITE: &[u8] = b"SQLite format 3\0";
const HEAD_BYTES: u64 = 512;

pub(super) const TRUNCATED: &str =
    "the dump is truncated. Make or copy it again, and repeat the command";

type Bytes = Box<dyn Read>;

pub(super) struct Input {
    reader: BufReader<Bytes>,
    /// The bytes read from the file itself, before decompression.
    position: Progress,
    pub line: u64,
    /// The number of bytes read after decompression and decoding.
    pub consumed: u64,
    /// Whether the file's line ends were converted to CRLF, including those within strings.
    pub crlf: bool,
}

impl Input {
    pub fn open(path: &Path) -> Result<Self, String> {
        // A directory with this file is in pg_dump's directory format.
        if path.join("toc.dat").is_file() {
            return Err(archive_advice(path));
        }
        let position = Progress::default();
        let (head, bytes) = decoded(path, &position).map_err(describe)?;
        if let Some(advice) = other_format(&head, path) {
            return Err(advice);
        }
        let line_end = memchr::memchr(b'\n', &head);
        if line_end.is_none() && head.trim_ascii_end().contains(&b'\r') {
            return Err(format!(
                "its lines end with CR alone. Convert it with `tr '\\r' '\\n' < {} > new.sql`",
                path.display()
            ));
        }
        Ok(Self {
            reader: BufReader::with_capacity(64 << 10, bytes),
            position,
            line: 1,
            consumed: 0,
            crlf: line_end.is_some_and(|at| head[..at].ends_with(b"\r")),
        })
    }

    pub fn position(&self) -> u64 {
        self.position.bytes()
    }

    pub fn peek(&mut self) -> Result<Option<u8>, String> {
        Ok(self.reader.fill_buf().map_err(describe)?.first().copied())
    }

    pub fn take(&mut self) -> Result<Option<u8>, String> {
        let byte = self.peek()?;
        if let Some(byte) = byte {
            self.line += u64::from(byte == b'\n');
            self.consumed += 1;
            self.reader.consume(1);
        }
        Ok(byte)
    }

    pub fn take_if(&mut self, byte: u8) -> Result<bool, String> {
        Ok(self.peek()? == Some(byte) && self.take()?.is_some())
    }

    /// Reads through the next `first`, `second` or line feed, and returns which it was, or `None` at the end of the file. The
    /// bytes before it are appended to `output`, which grows to at most `limit + 1`, so that the caller can see an excess.
    pub fn until(
        &mut self,
        [first, second]: [u8; 2],
        output: &mut Vec<u8>,
        limit: usize,
    ) -> Result<Option<u8>, String> {
        loop {
            let buffer = self.reader.fill_buf().map_err(describe)?;
            let found = memchr::memchr3(first, second, b'\n', buffer);
            let length = found.unwrap_or(buffer.len());
            let room = (limit + 1).saturating_sub(output.len());
            output.extend_from_slice(&buffer[..length.min(room)]);
            self.reader.consume(length);
            self.consumed += length as u64;
            if found.is_some() || length == 0 {
                return self.take();
            }
        }
    }

    /// Replaces `output` with the rest of the line. False if the file ends without a line feed.
    pub fn rest_of_line(&mut self, output: &mut Vec<u8>, limit: usize) -> Result<bool, String> {
        output.clear();
        let complete = self.until([b'\n'; 2], output, limit)?.is_some();
        if output.len() <= limit && output.ends_with(b"\r") {
            output.pop();
        }
        Ok(complete)
    }
}

fn describe(error: io::Error) -> String {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => TRUNCATED.to_owned(),
        _ => format!("cannot read the dump: {error}"),
    }
}

pub(super) fn is_sqlite(path: &Path) -> bool {
    let mut head = [0; SQLITE.len()];
    path.is_file()
        && File::open(path).is_ok_and(|mut file| file.read_exact(&mut head).is_ok())
        && head == SQLITE
}

pub(super) fn looks_like_dump(path: &Path) -> bool {
    const STARTS: [&str; 16] = [
        "--",
        "/*",
        "\\",
        "set ",
        "create ",
        "insert ",
        "replace ",
        "pragma ",
        "begin",
        "start ",
        "delete ",
        "drop ",
        "copy ",
        "lock ",
        "use ",
        "mysqldump:",
    ];
    if path.is_dir() {
        return path.join("toc.dat").is_file();
    }
    decoded(path, &Progress::default()).is_ok_and(|(head, _)| {
        let text = head.trim_ascii_start().to_ascii_lowercase();
        other_format(&head, path).is_some()
            || STARTS
                .iter()
                .any(|start| text.starts_with(start.as_bytes()))
    })
}

fn archive_advice(path: &Path) -> String {
    format!(
        "this is an archive of pg_dump, not SQL text. Convert it with `pg_restore --file=dump.sql {}`",
        path.display()
    )
}

/// If the start of the file shows an archive or an unsupported compression, the advice on how to convert it.
fn other_format(head: &[u8], path: &Path) -> Option<String> {
    const PACKERS: [(&[u8], &str); 5] = [
        (b"\xfd7zXZ\0", "unxz"),
        (b"\x28\xb5\x2f\xfd", "unzstd"),
        (b"BZh", "bunzip2"),
        (b"PK\x03\x04", "unzip"),
        // An uncompressed SQLite file does not get here.
        (SQLITE, "gunzip"),
    ];
    if head.starts_with(b"PGDMP") || head.starts_with(b"toc.dat\0") {
        return Some(archive_advice(path));
    }
    if head
        .get(257..)
        .is_some_and(|rest| rest.starts_with(b"ustar\0") || rest.starts_with(b"ustar  \0"))
    {
        return Some(format!(
            "this is a tar archive. Unpack it with `tar -xf {}`, and import its content",
            path.display()
        ));
    }
    let (_, program) = PACKERS.iter().find(|(magic, _)| head.starts_with(magic))?;
    Some(format!(
        "the file is compressed. Unpack it with `{program} {}`",
        path.display()
    ))
}

/// The start of the text, and a reader of all of it.
fn decoded(path: &Path, position: &Progress) -> io::Result<(Vec<u8>, Bytes)> {
    let (mut head, mut bytes) = with_head(Box::new(files::open(path, position)?))?;
    // UTF-16 shows by its byte order mark, or by two ASCII characters that each have a zero byte.
    let to_u16: Option<fn([u8; 2]) -> u16> = match head[..] {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, 1..=0x7f, 0, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] => Some(u16::from_be_bytes),
        _ => None,
    };
    if let Some(to_u16) = to_u16 {
        let text = Cursor::default();
        (head, bytes) = with_head(Box::new(Utf16 {
            bytes,
            to_u16,
            text,
        }))?;
    }
    if head.starts_with("\u{feff}".as_bytes()) {
        bytes.read_exact(&mut [0; 3])?;
        head.drain(..3);
    }
    Ok((head, bytes))
}

fn with_head(mut bytes: Bytes) -> io::Result<(Vec<u8>, Bytes)> {
    let mut head = Vec::new();
    bytes.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok((head.clone(), Box::new(Cursor::new(head).chain(bytes))))
}

/// Converts UTF-16, which Windows PowerShell writes, to UTF-8.
struct Utf16 {
    bytes: Bytes,
    to_u16: fn([u8; 2]) -> u16,
    text: Cursor<String>,
}

impl Read for Utf16 {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.text.read(buffer)?;
        if length > 0 || buffer.is_empty() {
            return Ok(length);
        }
        let mut block = Vec::new();
        self.bytes.by_ref().take(32 << 10).read_to_end(&mut block)?;
        let last = block.last_chunk().map(|pair| (self.to_u16)(*pair));
        // Do not end the block within a surrogate pair.
        if matches!(last, Some(0xd800..=0xdbff)) {
            self.bytes.by_ref().take(2).read_to_end(&mut block)?;
        }
        let (pairs, _) = block.as_chunks::<2>();
        let units: Vec<u16> = pairs.iter().map(|pair| (self.to_u16)(*pair)).collect();
        self.text = Cursor::new(String::from_utf16_lossy(&units));
        self.text.read(buffer)
    }
}

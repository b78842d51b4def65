//! Recognises which server's data a file or a directory holds.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use crate::dump::{self, Dump};
use crate::{Error, Place, Progress, Sink, Source, ejabberd, files, openfire, prosody, xep0227};

/// How deep a directory is searched. Metronome keeps `HOST/pep/USER/NODE.dat`.
const DEPTH_MAX: usize = 3;

/// The tables by which a database is recognised.
const TABLES: [(&str, Format); 7] = [
    ("prosody", Format::Prosody),
    ("prosodyarchive", Format::Prosody),
    ("metronome", Format::Prosody),
    ("rosterusers", Format::Ejabberd),
    ("archive_prefs", Format::Ejabberd),
    ("muc_room", Format::Ejabberd),
    ("ofuser", Format::Openfire),
];

/// Other applications have such tables too, so they count only without any of [`TABLES`]. The reader checks their columns.
const AMBIGUOUS_TABLES: [&str; 3] = ["users", "archive", "spool"];

/// The first bytes of a Mnesia text dump, and of a Mnesia backup.
const MNESIA_STARTS: [&[u8]; 2] = [b"{tables,", b"\x01\x02\x03\x04"];

/// The supported source formats, each of which has a reader module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Also Snikket and Metronome.
    Prosody,
    Ejabberd,
    Openfire,
    Xep0227,
}

/// A source that has been recognised.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecognisedSource {
    pub format: Format,
    /// The path to pass to the reader.
    pub path: PathBuf,
    /// The size of the files that it will read.
    pub bytes: u64,
}

impl Format {
    pub fn label(self) -> &'static str {
        match self {
            Format::Prosody => "Prosody",
            Format::Ejabberd => "ejabberd",
            Format::Openfire => "Openfire",
            Format::Xep0227 => "XEP-0227",
        }
    }

    pub fn read(self, source: &Source, sink: &mut dyn Sink) -> Result<(), Error> {
        match self {
            Format::Prosody => prosody::read(source, sink),
            Format::Ejabberd => ejabberd::read(source, sink),
            Format::Openfire => openfire::read(source, sink),
            Format::Xep0227 => xep0227::read(source, sink),
        }
    }
}

/// Recognises a source by its content, and a directory by the names of its files.
pub fn recognise(path: &Path) -> Result<RecognisedSource, Error> {
    let unreadable = |error| Error::read(path, error);
    let refused = |reason| {
        Error::invalid(
            Place {
                file: path,
                line: 0,
            },
            reason,
        )
    };
    let metadata = path.metadata().map_err(unreadable)?;
    let found = |format, bytes| {
        Ok(RecognisedSource {
            format,
            path: path.to_owned(),
            bytes,
        })
    };
    if metadata.is_dir() {
        if dump::is_dump(path) {
            // This is pg_dump's directory format. Opening it fails with instructions for converting it.
            Dump::open(path)?;
        }
        let mut contents = DirectoryContents::default();
        contents.visit(path, 0).map_err(unreadable)?;
        return match contents {
            _ if prosody::is_directory(path) => found(Format::Prosody, contents.prosody),
            DirectoryContents {
                openfire: Some(script),
                ..
            } => recognise(&script),
            DirectoryContents {
                xml: Some(bytes), ..
            } => found(Format::Xep0227, bytes),
            DirectoryContents {
                has_mnesia: true, ..
            } => Err(refused(
                "this is a Mnesia database; export it with `ejabberdctl export2sql HOST FILE`",
            )),
            _ => Err(refused(
                "this directory holds neither Prosody's data nor XEP-0227 files; Prosody's is the directory above those of its hosts",
            )),
        };
    }
    let mut start = Vec::new();
    let file = files::open(path, &Progress::default()).map_err(unreadable)?;
    file.take(1024)
        .read_to_end(&mut start)
        .map_err(unreadable)?;
    // Byte-order marks and the zeros of UTF-16 come before the first character.
    let first = start.iter().find(|byte| byte.is_ascii_graphic());
    if first == Some(&b'<') {
        return found(Format::Xep0227, metadata.len());
    } else if MNESIA_STARTS.iter().any(|magic| start.starts_with(magic)) {
        return Err(refused(
            "this is a backup or dump of ejabberd's Mnesia database; export that with `ejabberdctl export2sql HOST FILE`",
        ));
    } else if !dump::is_dump(path) {
        return Err(refused(
            "this is not an SQL dump, an SQLite database or an XEP-0227 file; for Prosody, name its data directory",
        ));
    }
    let unknown =
        || refused("this database has none of the tables of Prosody, ejabberd or Openfire");
    found(database_format(path)?.ok_or_else(unknown)?, metadata.len())
}

fn database_format(path: &Path) -> Result<Option<Format>, Error> {
    let dump = Dump::open(path)?;
    let table = dump.find_table(&TABLES.map(|(name, _)| name))?;
    if let Some((_, format)) = TABLES
        .iter()
        .find(|(name, _)| Some(*name) == table.as_deref())
    {
        return Ok(Some(*format));
    }
    Ok(dump
        .find_table(&AMBIGUOUS_TABLES)?
        .map(|_| Format::Ejabberd))
}

/// The files found in a directory. `prosody` and `xml` are the total sizes of Prosody's files and of XML files. `openfire` is the
/// script of Openfire's embedded database. Mnesia is ejabberd's built-in database, which cannot be read directly.
#[derive(Default)]
struct DirectoryContents {
    prosody: u64,
    xml: Option<u64>,
    openfire: Option<PathBuf>,
    has_mnesia: bool,
}

impl DirectoryContents {
    /// Scans a directory tree, without following links. Unreadable subdirectories are ignored here, and reported by the reader.
    fn visit(&mut self, directory: &Path, depth: usize) -> io::Result<()> {
        for entry in directory.read_dir()? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            if metadata.is_dir() {
                if depth < DEPTH_MAX {
                    let _ = self.visit(&entry.path(), depth + 1);
                }
                continue;
            }
            let name = entry.file_name();
            let name = name.to_string_lossy();
            match name.trim_end_matches(".gz").rsplit_once('.') {
                Some((_, "dat" | "list" | "sqlite" | "sql")) => self.prosody += metadata.len(),
                Some((_, "xml")) => *self.xml.get_or_insert(0) += metadata.len(),
                Some(("openfire", "script")) if metadata.is_file() => {
                    self.openfire = Some(entry.path())
                }
                Some(("schema", "DAT")) => self.has_mnesia = true,
                _ => {}
            }
        }
        Ok(())
    }
}

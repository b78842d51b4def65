//! The input ([`Source`]) and the output ([`Sink`]) of the reader for each format. An import can be repeated: a later run also
//! removes data that has disappeared from the source, if the source is known to be complete.
//!
//! Each reader has an entry point `read(source: &Source, sink: &mut dyn Sink) -> Result<(), Error>`.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fmt, io};

use crate::record::{Kind, Owner, Record};

/// The data to read.
#[derive(Debug, Clone, Default)]
pub struct Source {
    /// A file or a directory.
    pub path: PathBuf,
    /// The value of `--host`: the host of data that does not name one. The command leaves out other hosts, not the reader.
    pub host: Option<String>,
    /// The value of `--uploads`: the directory of uploaded files, which a database does not mention.
    pub uploads: Option<PathBuf>,
    /// The value of `--upload-url`: how the old server's upload URLs start. Only its path counts.
    pub upload_url: Option<String>,
    /// The value of `--mixed-storage`: Prosody's files are current, unless its database has rows of the same store.
    pub has_mixed_storage: bool,
    /// Whether the command reads other paths too.
    pub is_one_of_several: bool,
    pub progress: Progress,
}

impl Source {
    pub fn new(path: impl Into<PathBuf>, host: Option<&str>) -> Source {
        Source {
            path: path.into(),
            host: host.map(str::to_owned),
            ..Source::default()
        }
    }
}

/// Counts the bytes that have been read from disk. [`crate::files::open`] does so by itself.
#[derive(Debug, Clone, Default)]
pub struct Progress(Arc<AtomicU64>);

impl Progress {
    pub fn add(&self, bytes: u64) {
        self.0.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Where a record was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place<'a> {
    pub file: &'a Path,
    /// From 1; in a database file, the row id. 0 stands for the whole file.
    pub line: u64,
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "{}", self.file.display()),
            line => write!(f, "{}:{line}", self.file.display()),
        }
    }
}

/// Why reading cannot go on. A bad row or a bad file among many is not an error, but a [`Sink::skip`].
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    /// The input is truncated, malformed or refused. Nothing is imported from it.
    #[error("{place}: {reason}")]
    Invalid { place: String, reason: String },
    #[error("the data does not name its host: add --host NAME")]
    HostNeeded,
    /// The sink failed, for example because the disk is full.
    #[error("cannot write the temporary file: {0}")]
    Sink(String),
}

impl Error {
    pub fn read(path: &Path, source: io::Error) -> Error {
        Error::Read {
            path: path.to_owned(),
            source,
        }
    }

    pub fn invalid(place: Place<'_>, reason: impl fmt::Display) -> Error {
        Error::Invalid {
            place: place.to_string(),
            reason: reason.to_string(),
        }
    }
}

/// Receives what a reader finds. Reasons and warnings are printed, so they must not contain passwords, keys or messages.
pub trait Sink {
    fn record(&mut self, place: Place<'_>, owner: &Owner, record: Record) -> Result<(), Error>;

    /// Reports data that was found but is not imported, which sets the command's exit code. `host` is empty if it is unknown.
    fn skip(&mut self, place: Place<'_>, host: &str, kind: Kind, reason: &str)
    -> Result<(), Error>;

    /// Like [`Sink::skip`], with a known owner. A repeated import removes no data of a kind that it could not read completely.
    /// Naming the owner limits that restriction to one account or room, instead of the whole host.
    fn skip_of(
        &mut self,
        place: Place<'_>,
        owner: &Owner,
        kind: Kind,
        reason: &str,
    ) -> Result<(), Error> {
        self.skip(place, &owner.host, kind, reason)
    }

    /// Like [`Sink::skip`], for data that was read completely, and that Eider has no place for. It does not keep a repeated
    /// import from removing data of that kind.
    fn omit(
        &mut self,
        place: Place<'_>,
        host: &str,
        kind: Kind,
        reason: &str,
    ) -> Result<(), Error> {
        self.skip(place, host, kind, reason)
    }

    /// Declares that the source has all of an owner's or a host's data of these kinds, even if it has no such record. A repeated
    /// import may then remove what is absent. For [`Kind::Account`], it means that the source would show a disabled account.
    fn covers(&mut self, _owner: &Owner, _kinds: &[Kind]) -> Result<(), Error> {
        Ok(())
    }

    /// Declares that the owner's records so far may be incomplete. By default, one record of a kind implies that the source has
    /// all data of that kind. For this owner, a repeated import then removes data only after [`Sink::covers`].
    fn excerpt(&mut self, _owner: &Owner) -> Result<(), Error> {
        Ok(())
    }

    /// Declares that a room's messages up to the time `until` are only for its members, because the old server stored them, but
    /// may not have shown them to everybody who could join.
    fn private_past(&mut self, _room: &Owner, _until: i64) -> Result<(), Error> {
        Ok(())
    }

    /// Declares that a host admitted users of any server, or that it did not. Most formats do not tell.
    fn federation(&mut self, _host: &str, _is_open: bool) {}

    /// Declares that the source has only some of a host's accounts, so that a missing one proves nothing.
    fn partial_host(&mut self, _host: &str) {}

    /// Declares that the source has a host's whole pubsub service, even if that is empty. Its nodes and items follow as records
    /// of the host.
    fn pubsub_service(&mut self, _host: &str, _domain: &str) -> Result<(), Error> {
        Ok(())
    }

    /// Reports something that loses no record, such as an unknown field. Equal texts are printed once, with their number.
    fn warn(&mut self, place: Place<'_>, text: &str) -> Result<(), Error>;
}

/// A sink that keeps everything in memory, for tests.
#[derive(Debug, Default)]
pub struct Collected {
    pub records: Vec<(Owner, Record)>,
    /// Each with the text `FILE:LINE: REASON`.
    pub skips: Vec<(Kind, String)>,
    /// `FILE:LINE: TEXT`.
    pub warnings: Vec<String>,
}

impl Collected {
    /// The records of one kind that belong to `address`, which is `NAME@HOST`.
    pub fn of(&self, address: &str, kind: Kind) -> Vec<&Record> {
        let wanted = address.rsplit_once('@').unwrap_or(("", address));
        self.records
            .iter()
            .filter(|(owner, record)| {
                (&*owner.name, &*owner.host) == wanted && record.kind() == kind
            })
            .map(|(_, record)| record)
            .collect()
    }
}

impl Sink for Collected {
    fn record(&mut self, _: Place<'_>, owner: &Owner, record: Record) -> Result<(), Error> {
        self.records.push((owner.clone(), record));
        Ok(())
    }

    fn skip(&mut self, place: Place<'_>, _: &str, kind: Kind, reason: &str) -> Result<(), Error> {
        self.skips.push((kind, format!("{place}: {reason}")));
        Ok(())
    }

    fn warn(&mut self, place: Place<'_>, text: &str) -> Result<(), Error> {
        self.warnings.push(format!("{place}: {text}"));
        Ok(())
    }
}

/// Why a row did not become a record.
pub(crate) enum Failure {
    /// The row is left out for this reason.
    Skipped(String),
    Fatal(Error),
}

impl From<String> for Failure {
    fn from(reason: String) -> Failure {
        Failure::Skipped(reason)
    }
}

impl From<&str> for Failure {
    fn from(reason: &str) -> Failure {
        Failure::Skipped(reason.to_owned())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Fatal(error)
    }
}

pub(crate) type Outcome = Result<(), Failure>;

//! Reads Prosody 0.12 and 13, Snikket and Metronome: a data directory, its SQLite file, or an SQL dump.
//!
//! Prosody keeps named *stores* for each host, such as `roster`. A store has either one Lua *table* for each user, or an
//! *archive* of XML elements. It is kept in files or in an SQL database, and one installation can use both. The modules
//! `directory` and `database` read these two kinds of storage, and `stores` turns the tables and the archives' entries into
//! records for the `Sink`.
//!
//! All tables are read before the archives, whose meaning depends on them. The database is read before the directory, so that the
//! files of a store that has moved into the database can be ignored.

mod accounts;
mod archives;
mod circles;
mod database;
mod directory;
mod metronome;
mod pep;
mod privacy;
mod profiles;
mod rooms;
mod snikket;
mod stanzas;
mod stores;
mod uploads;

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use eider_xmpp::Element;
use rusqlite::Connection;

use crate::dump::Dump;
use crate::lua::Value;
use crate::{Error, Kind, Owner, Place, Record, Sink, Source, files};

/// The database files that are read together with the directory that they are in.
const DATABASES: [&str; 6] = [
    "prosody.sqlite",
    "prosody.sql",
    "prosody.sql.gz",
    "metronome.sqlite",
    "metronome.sql",
    "metronome.sql.gz",
];

/// Whether `path` looks like a data directory: it has a database, or a host with accounts, rosters or rooms. The store for rooms
/// is named `config`.
pub fn is_directory(path: &Path) -> bool {
    let has_store = |host: PathBuf| {
        ["accounts", "roster", "config"]
            .iter()
            .any(|store| host.join(store).is_dir())
    };
    let mut hosts = std::fs::read_dir(path).into_iter().flatten().flatten();
    DATABASES.iter().any(|name| path.join(name).exists())
        || hosts.any(|host| has_store(host.path()))
}

/// Reads a data directory, an SQLite file or an SQL dump.
///
/// # Errors
/// If a directory or the database cannot be read, or the sink fails.
pub fn read(source: &Source, sink: &mut dyn Sink) -> Result<(), Error> {
    let (root, database, stores) = if source.path.is_dir() {
        let root = source.path.clone();
        let database = database_in(&root)?;
        let stores = directory::stores(&root, sink)?;
        (root, database, stores)
    } else {
        // Only a database was given, and its directory counts as the data directory. The `.` keeps that path from being empty.
        let root = Path::new(".").join(source.path.with_file_name(""));
        (root, Some(source.path.clone()), Vec::new())
    };
    let database = database.as_deref().map(Dump::open).transpose()?;
    let mut reader = Reader {
        source,
        sink,
        root,
        scratch: Rc::new(scratch().map_err(scratch_error)?),
        in_database: HashSet::new(),
        is_metronome: false,
        has_prosody_store: stores.iter().any(privacy::is_prosody_store),
        reported: HashSet::new(),
        has_block_list: HashSet::new(),
        has_vcard: HashSet::new(),
        has_account_roles: HashSet::new(),
        open_profile_nodes: HashSet::new(),
        senders: HashMap::new(),
        circles: HashMap::new(),
    };
    if let Some(dump) = &database {
        reader.database_tables(dump)?;
    } else {
        // Tell the sink which stores are complete, so that a repeated import removes what has been deleted since. That is safe
        // only without a database, because only then does a missing file prove that there is no data.
        reader.cover_stores(&stores)?;
    }
    reader.directory_tables(&stores)?;
    if let Some(dump) = &database {
        reader.database_archives(dump)?;
    }
    reader.directory_archives(&stores)?;
    reader.circle_rooms()?;
    reader.vcards_from_pep()
}

/// The database file in a data directory, if any. Fails if there are several, or if it is a link that leads out of the directory.
fn database_in(root: &Path) -> Result<Option<PathBuf>, Error> {
    let paths = DATABASES.iter().map(|name| root.join(name));
    let found: Vec<_> = paths.filter(|path| path.exists()).collect();
    match &found[..] {
        [] => Ok(None),
        [path] => match files::inside(root, path) {
            Ok(_) => Ok(Some(path.clone())),
            Err(error) => Err(Error::read(path, error)),
        },
        [file, other, ..] => {
            let reason = format!("{} is there too: move the older one away", other.display());
            Err(Error::invalid(Place { file, line: 0 }, reason))
        }
    }
}

/// Creates a temporary database, which SQLite deletes by itself. It sorts related rows without holding them in memory: `entry`
/// has the rows of SQL storage, and `profile` the PEP items that vCards are made from.
fn scratch() -> rusqlite::Result<Connection> {
    let scratch = Connection::open("")?;
    // The contents never need to survive, so there is no journal, and the transaction is never committed.
    scratch.execute_batch(
        "PRAGMA journal_mode = OFF;
         BEGIN;
         CREATE TABLE entry (host, store, user, line, key, type, value);
         CREATE TABLE profile (host, user, node, id, at, xml, file, line);
         CREATE INDEX profile_by_node ON profile (host, user, node, at);",
    )?;
    Ok(scratch)
}

fn scratch_error(error: rusqlite::Error) -> Error {
    Error::Sink(error.to_string())
}

/// The reader's current location: the host, store and user, and the file and line.
#[derive(Clone, Copy)]
struct ReadLocation<'a> {
    host: &'a str,
    store: &'a str,
    /// The account or the room. Empty for data of the host.
    user: &'a str,
    place: Place<'a>,
}

impl ReadLocation<'_> {
    fn account(&self) -> Owner {
        Owner::account(self.user, self.host)
    }

    fn room(&self) -> Owner {
        Owner::room(self.user, self.host)
    }
}

/// One entry of an archive store.
struct Entry {
    /// The entry's id, for example a stanza-id or the id of a PEP item.
    key: Option<String>,
    /// Microseconds since 1970.
    at: i64,
    /// Prosody's search field. In a personal archive, it is the other party.
    with: Option<String>,
    element: Element,
}

struct Reader<'a> {
    source: &'a Source,
    sink: &'a mut dyn Sink,
    /// The data directory, which has the uploaded files even if everything else is in a database.
    root: PathBuf,
    scratch: Rc<Connection>,
    /// The hosts and stores that the database has rows for. Their files are left over from before the move to SQL, and reading
    /// them would bring back deleted data.
    in_database: HashSet<(String, String)>,
    /// Whether the database is Metronome's.
    is_metronome: bool,
    /// Whether the data directory has a store that Metronome does not use.
    has_prosody_store: bool,
    /// The hosts and stores that have been reported as left out, so that each is reported only once.
    reported: HashSet<(String, String)>,
    /// The accounts with a block list, whose old privacy lists are therefore ignored.
    has_block_list: HashSet<Owner>,
    /// The owners with a stored vCard. No vCard is made from their PEP items.
    has_vcard: HashSet<Owner>,
    /// The hosts with the store `account_roles`, whose older store `roles` is therefore ignored.
    has_account_roles: HashSet<String>,
    /// The PEP nodes that anybody may read, of those that a vCard is made from.
    open_profile_nodes: HashSet<(Owner, String)>,
    /// An entry for each room that has been read, to identify the senders in its archive.
    senders: HashMap<Owner, rooms::Senders>,
    /// Snikket's circles (its shared groups). The key's `name` is the circle's id.
    circles: HashMap<Owner, circles::Circle>,
}

impl Reader<'_> {
    /// Passes on a record, or reports why there is none.
    fn emit(
        &mut self,
        at: ReadLocation<'_>,
        owner: &Owner,
        kind: Kind,
        record: Result<Record, String>,
    ) -> Result<(), Error> {
        match record {
            Ok(record) => self.sink.record(at.place, owner, record),
            Err(reason) => self.skip(at, kind, &reason),
        }
    }

    /// Reports that data of this kind is not imported, and why.
    fn skip(&mut self, at: ReadLocation<'_>, kind: Kind, reason: &str) -> Result<(), Error> {
        // Metronome names a user's PEP store `pep/USER`, with the user name encoded as in a file name.
        let user = at.store.strip_prefix("pep/").map(directory::decode);
        // The "user" of a circle is its id, and any account of the host may be a member.
        let name = if kind == Kind::Group { "" } else { at.user };
        let owner = Owner::account(user.as_deref().unwrap_or(name), at.host);
        self.sink.skip_of(at.place, &owner, kind, reason)
    }

    /// Warns of the fields of a table that are not among the space-separated `known` ones.
    fn unknown_fields(
        &mut self,
        at: ReadLocation<'_>,
        what: &str,
        table: &Value,
        known: &str,
    ) -> Result<(), Error> {
        for (name, _) in table.named() {
            if !is_among(&name, known) {
                let text = format!("the field {name:?} of {what} is not imported");
                self.sink.warn(at.place, &text)?;
            }
        }
        Ok(())
    }
}

fn is_among(word: &str, words: &str) -> bool {
    words.split_ascii_whitespace().any(|other| other == word)
}

/// Converts a time in seconds since 1970 to microseconds. Returns `None` for a negative time, or one after about the year 5000.
fn time(value: &Value) -> Option<i64> {
    let seconds = value.number().filter(|n| (0.0..1e11).contains(n))?;
    Some((seconds * 1e6).round() as i64)
}

fn string(value: &Value) -> Option<String> {
    value.text().map(str::to_owned)
}

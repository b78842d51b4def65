//! Reads file storage: `HOST/STORE/USER.dat` and `USER.list`, and `HOST/STORE.dat` and `STORE.list` for the host itself.

use std::io::{self, BufRead, Read};
use std::path::{Path, PathBuf};

use eider_xmpp::datetime;

use super::{Entry, ReadLocation, Reader, stanzas, stores, string, time};
use crate::lua::{self, Value};
use crate::{Error, Kind, Owner, Place, Sink, files};

/// A directory with one file for each user, or the file of a host.
pub(super) struct Store {
    host: String,
    pub name: String,
    path: PathBuf,
    is_directory: bool,
}

/// Lists the stores of all hosts, in the order of their names.
pub(super) fn stores(root: &Path, sink: &mut dyn Sink) -> Result<Vec<Store>, Error> {
    let mut found = Vec::new();
    for host_path in children(root)? {
        // Other characters are encoded in a host's name, so this leaves out `_global`, `http_upload` and the like.
        let encoded = |b: u8| b.is_ascii_alphanumeric() || b == b'%';
        let name = file_name(&host_path);
        if !name.bytes().all(encoded) || name == "certs" || !host_path.is_dir() {
            continue;
        }
        let host = decode(&name);
        if !is_inside(root, &host_path, &host, "", sink)? {
            continue;
        }
        for path in children(&host_path)? {
            let is_directory = path.is_dir();
            let name = if is_directory {
                decode(&file_name(&path))
            } else {
                decode(&file_name(&path.with_extension("")))
            };
            if !is_inside(root, &path, &host, &name, sink)? {
                continue;
            }
            let store = |name, path| Store {
                host: host.clone(),
                name,
                path,
                is_directory,
            };
            found.push(store(name.clone(), path.clone()));
            // Metronome has stores named `pep/USER` and `stanza_log/DATE`.
            if is_directory && matches!(&*name, "pep" | "stanza_log") {
                for inner in children(&path)? {
                    if inner.is_dir() && is_inside(root, &inner, &host, &name, sink)? {
                        found.push(store(format!("{name}/{}", file_name(&inner)), inner));
                    }
                }
            }
        }
    }
    Ok(found)
}

/// Returns false, and reports a skip, if `file` is a symbolic link that leads out of the data directory.
fn is_inside(
    root: &Path,
    file: &Path,
    host: &str,
    store: &str,
    sink: &mut dyn Sink,
) -> Result<bool, Error> {
    let Some(Err(error)) = file.is_symlink().then(|| files::inside(root, file)) else {
        return Ok(true);
    };
    let reason = format!("the link is not followed: {error}");
    sink.skip(Place { file, line: 0 }, host, stores::kind(store), &reason)?;
    Ok(false)
}

fn children(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let listed: io::Result<Vec<_>> = std::fs::read_dir(directory)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths = listed.map_err(|error| Error::read(directory, error))?;
    paths.sort();
    Ok(paths)
}

fn file_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Decodes the `%xx` in a file name.
pub(super) fn decode(name: &str) -> String {
    percent_encoding::percent_decode_str(name)
        .decode_utf8_lossy()
        .into_owned()
}

/// Encodes a part of a file name as Prosody does.
pub(super) fn encode(name: &str) -> String {
    let encoded = name.bytes().map(|byte| {
        if byte.is_ascii_alphanumeric() {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02x}")
        }
    });
    encoded.collect()
}

impl Reader<'_> {
    /// Declares a host's offline messages, block lists and private XML complete if their directory exists, so that a repeated
    /// import removes what is gone. Prosody deletes empty files, so a missing one means no data.
    pub(super) fn cover_stores(&mut self, stores: &[Store]) -> Result<(), Error> {
        for store in stores.iter().filter(|store| store.is_directory) {
            let kind = stores::kind(&store.name);
            if matches!(kind, Kind::Offline | Kind::Blocked | Kind::Private) {
                self.sink.covers(&Owner::host(&store.host), &[kind])?;
            }
        }
        Ok(())
    }

    pub(super) fn directory_tables(&mut self, stores: &[Store]) -> Result<(), Error> {
        self.each_file(stores, "dat", |reader, mut at, input| {
            let mut text = Vec::new();
            let read = input.take(lua::MAX_BYTES as u64 + 1).read_to_end(&mut text);
            read.map_err(|error| Error::read(at.place.file, error))?;
            match lua::parse_file(&text) {
                Ok(table) => reader.table(at, &table),
                Err(error) => {
                    at.place.line = error.line;
                    reader.skip(at, stores::kind(at.store), &error.to_string())
                }
            }
        })
    }

    pub(super) fn directory_archives(&mut self, stores: &[Store]) -> Result<(), Error> {
        self.each_file(stores, "list", |reader, mut at, input| {
            let (file, mut list) = (at.place.file, lua::List::new(input));
            while let Some((line, item)) = list.next_item().map_err(|e| Error::read(file, e))? {
                at.place.line = item.as_ref().err().map_or(line, |error| error.line);
                match item {
                    // The items of the older mod_http_upload describe files, and are not XML elements.
                    Ok(item) if at.store == "http_upload" => reader.legacy_upload(at, &item)?,
                    Ok(item) => reader.entry(at, entry(&item))?,
                    Err(error) => reader.entry(at, Err(error.to_string()))?,
                }
            }
            Ok(())
        })
    }

    fn each_file(
        &mut self,
        stores: &[Store],
        extension: &str,
        read: impl Fn(&mut Self, ReadLocation<'_>, Box<dyn BufRead>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        for store in stores {
            let mut paths = if store.is_directory {
                children(&store.path)?
            } else {
                vec![store.path.clone()]
            };
            paths.retain(|path| path.extension().is_some_and(|found| found == extension));
            for file in &paths {
                let user = if store.is_directory {
                    decode(&file_name(&file.with_extension("")))
                } else {
                    String::new()
                };
                let at = ReadLocation {
                    host: &store.host,
                    store: &store.name,
                    user: &user,
                    place: Place { file, line: 0 },
                };
                if !self.is_wanted(at)?
                    || self.is_superseded(at)?
                    || !is_inside(&self.root, file, at.host, at.store, self.sink)?
                {
                    continue;
                }
                match files::open(file, &self.source.progress) {
                    Ok(input) => read(self, at, input)?,
                    // The old server may still be running, and deletes a file when it becomes empty.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) => {
                        let reason = format!("the file cannot be read: {error}");
                        self.skip(at, stores::kind(at.store), &reason)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether the file may have been left behind by a move to SQL storage. Reading it would bring back deleted data.
    fn is_superseded(&mut self, at: ReadLocation<'_>) -> Result<bool, Error> {
        let has = |store: &str| (self.in_database).contains(&(at.host.into(), store.into()));
        if has(at.store) {
            let host = at.host;
            let text = format!("a file of {host} is ignored, because the database replaces it");
            self.sink.warn(at.place, &text)?;
            return Ok(true);
        }

        // mod_http_upload writes files whatever the storage is, and so does Metronome for offline messages.
        let is_current = self.source.has_mixed_storage
            || at.store == "http_upload"
            || at.store == "offline" && self.is_metronome;
        // If a host's accounts or rooms (`config`) have moved, a store without rows may have moved too, and been emptied since.
        let has_moved = has("accounts") || has("config");
        if is_current || !has_moved {
            return Ok(false);
        }
        let reason = format!(
            "the file may be outdated, because its host uses the database; if the old server keeps the store {:?} in files, \
             add --mixed-storage, and otherwise delete the store's files from your copy",
            at.store
        );
        self.skip(at, stores::kind(at.store), &reason)?;
        Ok(true)
    }
}

/// Converts an item of a `.list` file. File storage adds its own fields to the element's table, and a `stamp` attribute.
fn entry(item: &Value) -> Result<Entry, String> {
    let mut element = stanzas::element(item)?;
    let stamp = || datetime::parse(element.attr("stamp")?).ok();
    let at = time(item.get("when")).or_else(stamp);
    element.remove_attr("stamp");
    element.remove_attr("stamp_legacy");
    Ok(Entry {
        key: string(item.get("key")),
        at: at.ok_or("it has no time")?,
        with: string(item.get("with")),
        element,
    })
}

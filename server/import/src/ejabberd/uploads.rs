//! Uploaded files. ejabberd stores each as `DOCROOT/USER/SECRET/NAME`, which is also the end of its URL, and has no table of
//! them.
//!
//! `USER` is derived from the account in a way that cannot be reversed. While the accounts are read, the possible directory names
//! of each are therefore recorded in `held`, the reader's temporary database. After the whole dump, `uploads` walks the docroot,
//! and looks up each file's `USER` there to find its owner.

use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use super::Reader;
use crate::files;
use crate::record::{Kind, Owner, Record, Upload};
use crate::sink::{Error, Place};

/// The table in `held` that maps a directory name to the host and localpart of each account that may own it.
const DIRECTORIES: &str = "upload directories";
const DEFAULT_URL_PATH: &str = "/upload";
/// The number of names in the path of a file below the docroot.
const DEPTH: usize = 3;

impl Reader<'_> {
    /// Remembers the account's directory for both values of ejabberd's option `jid_in_url`, because the reader does not know
    /// which was in use. With `sha1`, the name is the hash of the bare JID. With `node`, it is the localpart, with special
    /// characters replaced.
    pub(super) fn hold_upload_directories(&mut self, owner: &Owner) -> Result<(), Error> {
        if self.source.uploads.is_none() {
            return Ok(());
        }
        let address = format!("{}@{}", owner.name, owner.host);
        let hashed = hex::encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, address.as_bytes()));
        let is_special = |c: char| !c.is_alphanumeric() && !"_.-".contains(c);
        for name in [hashed, owner.name.replace(is_special, "_")] {
            let values = [owner.host.as_str(), &owner.name];
            self.held.add(DIRECTORIES, &name, self.line, &values)?;
        }
        Ok(())
    }

    /// Imports the files in the directory that `--uploads` names. All accounts must have been read.
    pub(super) fn uploads(&mut self) -> Result<(), Error> {
        // The warnings below concern no particular line of the dump.
        self.line = 0;
        let Some(root) = &self.source.uploads else {
            return self
                .warn("uploaded files are not imported: name ejabberd's docroot with --uploads");
        };
        // An unreadable docroot fails the import. An unreadable directory below it is only reported as skipped.
        root.read_dir().map_err(|error| Error::read(root, error))?;
        // The command can read several dumps, each with its own reader. If this dump had no table `users`, walking the docroot
        // would only report every file as having no account.
        if self.source.is_one_of_several && !self.checked_tables.contains("users") {
            return self
                .warn("this file has no accounts, so --uploads applies only to the other paths");
        }
        self.walk(root, root, &[])
    }

    /// Imports the files at or below `path`. `names` are the components of `path` relative to the docroot.
    fn walk(&mut self, root: &Path, path: &Path, names: &[&str]) -> Result<(), Error> {
        let place = Place {
            file: path,
            line: 0,
        };
        let host = self.source.host.as_deref().unwrap_or_default();
        let found = match names.len() {
            DEPTH => self.upload(root, path, names)?,
            _ => match entries(root, path) {
                Ok(entries) => {
                    for entry in entries {
                        let entry = entry.map_err(|error| Error::read(path, error))?;
                        let name = entry.file_name().to_string_lossy().into_owned();
                        self.walk(root, &entry.path(), &[names, &[&name]].concat())?;
                    }
                    return Ok(());
                }
                Err(error) => Err(error),
            },
        };
        match found {
            Ok((owner, upload)) => self.sink.record(place, &owner, Record::Upload(upload)),
            Err(error) => self
                .sink
                .skip(place, host, Kind::Upload, &error.to_string()),
        }
    }

    /// Finds the owner of the file at `path`, and describes the file. The outer error ends the import. The inner error is the
    /// reason to skip only this file.
    fn upload(
        &self,
        root: &Path,
        path: &Path,
        names: &[&str],
    ) -> Result<io::Result<(Owner, Upload)>, Error> {
        let accounts = self.held.with_key(DIRECTORIES, names[0])?;
        let accounts = || accounts.iter().map(|row| row.values::<2>());
        // Several accounts can have the same directory name: `anna` on two hosts, or `a+b` and `a_b` on one. An account on the
        // host that `--host` names is preferred.
        let named_host = self.source.host.as_deref();
        let preferred = accounts().find(|[host, _]| Some(*host) == named_host);
        let Some([host, user]) = preferred.or(accounts().next()) else {
            return Ok(Err(io::Error::other("its directory belongs to no account")));
        };
        // The owner is ambiguous if another account matches too, unless `--host` rules that account out.
        if accounts()
            .any(|other| other != [host, user] && (preferred.is_none() || other[0] == host))
        {
            return Ok(Err(io::Error::other(
                "its directory could belong to several accounts; if their hosts differ, add --host",
            )));
        }
        let prefix = crate::values::url_path(
            self.source
                .upload_url
                .as_deref()
                .unwrap_or(DEFAULT_URL_PATH),
        );
        Ok(describe(root, path).map(|(file, size, at)| {
            let upload = Upload {
                url_path: format!("{prefix}/{}", names.join("/")),
                name: names[DEPTH - 1].to_owned(),
                content_type: None,
                size,
                at,
                file,
                ..Upload::default()
            };
            (Owner::account(user, host), upload)
        }))
    }
}

/// Lists a directory. `files::inside` resolves symbolic links, and fails if the path then leaves the docroot.
fn entries(root: &Path, directory: &Path) -> io::Result<std::fs::ReadDir> {
    files::inside(root, directory)?.read_dir()
}

/// The resolved path, the size and the modification time (in microseconds since 1970) of a regular file.
fn describe(root: &Path, path: &Path) -> io::Result<(PathBuf, u64, i64)> {
    let file = files::inside(root, path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let age = metadata.modified()?.duration_since(UNIX_EPOCH);
    let at = i64::try_from(age.unwrap_or_default().as_micros()).unwrap_or_default();
    Ok((file, metadata.len(), at))
}

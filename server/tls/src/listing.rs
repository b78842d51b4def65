//! Lists the files in the certificate directory and its direct subdirectories, with the metadata that reveals a change.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use eider_config::Config;

use crate::{Error, local};

/// The maximum number of files. A larger directory is probably the wrong one.
const FILES_MAX: usize = 100_000;
/// The maximum file size. A bundle of all public CAs is about a quarter of this.
const BYTES_MAX: u64 = 1024 * 1024;

/// A file, or a subdirectory that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Listed {
    pub path: PathBuf,
    /// Its metadata, or why that cannot be read.
    pub state: Result<State, String>,
}

/// A file's metadata. `changed` is its ctime, which changes with the contents, owner or permissions even if the mtime is
/// preserved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct State {
    inode: u64,
    changed: (i64, i64),
    bytes: u64,
    mode: u32,
}

/// Lists the certificate directory, sorted by path. A missing directory is reported only if it was configured explicitly.
pub(crate) fn list(config: &Config) -> Result<Vec<Listed>, Error> {
    let directory = config.certificate_directory();
    let mut listed = Vec::new();
    match visit(&directory, &mut listed, true) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            if config.tls.certificate_directory.is_some() {
                let state =
                    Err("it is set as tls.certificate_directory, but does not exist".to_owned());
                listed.push(Listed {
                    path: directory,
                    state,
                });
            }
        }
        Err(source) => {
            return Err(Error::Io {
                path: directory,
                source,
            });
        }
        Ok(()) => {}
    }
    // Skip the local CA's directory, because its certificates are renewed separately.
    let local = local::directory(&config.data_directory);
    listed.retain(|file| !file.path.starts_with(&local));
    listed.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(listed)
}

fn visit(directory: &Path, listed: &mut Vec<Listed>, recurse: bool) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        // Only root can read this directory.
        if path.ends_with("lost+found") {
            continue;
        }
        let state = match fs::metadata(&path) {
            Ok(found) if found.is_dir() && recurse => match visit(&path, listed, false) {
                Ok(()) => continue,
                Err(error) => Err(describe_error(&error)),
            },
            Ok(found) if found.is_file() => Ok(State {
                inode: found.ino(),
                changed: (found.ctime(), found.ctime_nsec()),
                bytes: found.len(),
                mode: found.mode(),
            }),
            // Skip deeper directories, sockets, and pipes, which could block forever.
            Ok(_) => continue,
            Err(error) => match fs::read_link(&path) {
                Ok(target) if error.kind() == ErrorKind::NotFound => Err(format!(
                    "it is a link to {}, which does not exist; copy the files with `cp -L`",
                    target.display()
                )),
                _ => Err(describe_error(&error)),
            },
        };
        if listed.len() >= FILES_MAX {
            let message = format!("more than {FILES_MAX} files; check tls.certificate_directory");
            return Err(io::Error::other(message));
        }
        listed.push(Listed { path, state });
    }
    Ok(())
}

impl State {
    /// Whether the file is longer than certificates ever are.
    pub fn is_too_long(&self) -> bool {
        self.bytes > BYTES_MAX
    }
}

/// A file's bytes.
///
/// # Errors
/// If the file cannot be read or is too large.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes));
    read.map_err(|error| describe_error(&error))?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err("it grew beyond the size limit while being read".to_owned());
    }
    Ok(bytes)
}

/// The operating system's error, with a suggested command if permissions are the cause.
fn describe_error(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::PermissionDenied => {
            "the server's user may not read it; chown it to that user, or use `setfacl -m u:USER:rX`"
                .to_owned()
        }
        _ => format!("it cannot be read: {error}"),
    }
}

//! The list of erased accounts.
//!
//! The list is in the database, which all members share. Restoring a backup loses its newest entries, so every server also keeps
//! a copy in its data directory. An entry that only such a copy has is marked as due, so that its erasure is repeated.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use aws_lc_rs::hmac;
use eider_base::{clock, random};
use eider_config::Config;
use eider_storage::{Storage, Timestamp};
use eider_xmpp::payload::vcard::hex;
use tokio::sync::Mutex;

use super::{RoomScope, waiting};
use crate::backups::blocking;
use crate::protocol::{Failure, FailureKind};

/// The copy in the data directory, with one entry per line.
pub const FILE: &str = "erased-accounts";
/// The database entry that changes whenever the list does.
pub(super) const VERSION_KEY: &str = "erasures_version";
/// The entries that are read or written at once.
const PAGE: u32 = 1_000;
/// The maximum length of the list, which is read into memory as a whole.
const ENTRIES_MAX: usize = 500_000;

/// Held while the file is rewritten.
static WRITING: Mutex<()> = Mutex::const_new(());

/// One erasure. Its text is `TIME SALT DIGEST ROOMS`.
pub(super) struct Entry<'a> {
    /// The time of the erasure. An account of the same name that was created later is not affected.
    pub at: Timestamp,
    pub salt: &'a str,
    /// The [`digest`] of the address.
    pub digest: &'a str,
    pub rooms: Option<RoomScope>,
}

impl<'a> Entry<'a> {
    pub(super) fn parse(text: &'a str) -> Option<Entry<'a>> {
        let words: Vec<&str> = text.split(' ').collect();
        let [at, salt, digest, rooms] = words[..] else {
            return None;
        };
        let rooms = match rooms {
            "none" => None,
            "host" => Some(RoomScope::Host),
            "all" => Some(RoomScope::All),
            _ => return None,
        };
        let at = Timestamp(at.parse().ok()?);
        let is_hex =
            |word: &str| word.len() <= 64 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        (is_hex(salt) && is_hex(digest)).then_some(Entry {
            at,
            salt,
            digest,
            rooms,
        })
    }
}

/// The salted hash that the list stores instead of an address.
pub(super) fn digest(salt: &str, account: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, salt.as_bytes());
    hex(&hmac::sign(&key, account.as_bytes()).as_ref()[..16])
}

/// The database's entries: all of them, or only those that are due.
pub(super) async fn read(storage: &dyn Storage, only_due: bool) -> Result<Vec<String>, Failure> {
    let mut all: Vec<String> = Vec::new();
    loop {
        let after = all.last().cloned().unwrap_or_default();
        let page = storage.erasure_list(only_due, &after, PAGE).await?;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page);
    }
}

/// Records that an account has just been erased, in the database and in the data directory.
pub(super) async fn add(
    storage: &dyn Storage,
    config: &Config,
    account: &str,
    rooms: Option<RoomScope>,
) -> Result<(), Failure> {
    let known = read(storage, false).await?;
    if known.len() >= ENTRIES_MAX {
        let what = format!("the list of erased accounts is full with {ENTRIES_MAX} entries");
        return Err(Failure::new(FailureKind::Failed, what));
    }
    // Entries share their salt, so that the search after a restore computes one digest per account.
    let salt = match known.first().and_then(|first| Entry::parse(first)) {
        Some(first) => first.salt.to_owned(),
        None => hex(&random::bytes::<16>()),
    };
    // The account's own host is served, so only an erasure in all rooms can have to wait.
    let is_waiting =
        rooms == Some(RoomScope::All) && waiting::has_messages(storage, config, account).await?;
    let rooms = match rooms {
        None => "none",
        Some(RoomScope::Host) => "host",
        Some(RoomScope::All) => "all",
    };
    let entry = [format!(
        "{} {salt} {} {rooms}",
        clock::timestamp().0,
        digest(&salt, account)
    )];
    // This comes before the new version, which makes the keeper look again in case the host has been added meanwhile.
    if is_waiting {
        waiting::update(storage, &entry, &[]).await?;
    }
    // The entry is not due (`false`), because the account has just been erased.
    storage.erasure_add(&entry, false).await?;
    bump_version(storage).await?;
    merge(storage, &config.data_directory).await.map(drop)
}

async fn bump_version(storage: &dyn Storage) -> Result<(), Failure> {
    let version = random::bytes::<16>();
    Ok(storage.meta_set(VERSION_KEY, &version).await?)
}

/// Adds the entries that only the copy in `directory` has to the database, and the reverse. Returns how many the database lacked.
///
/// # Errors
/// If a query fails, or the file is damaged or cannot be written.
pub async fn merge(storage: &dyn Storage, directory: &Path) -> Result<u64, Failure> {
    let _writing = WRITING.lock().await;
    let path = directory.join(FILE);
    let failed = |error: io::Error| {
        let what = format!(
            "cannot update the list of erased accounts, {}: {error}",
            path.display()
        );
        Failure::new(FailureKind::Failed, what)
    };
    let reading = path.clone();
    let in_file = blocking(move || read_file(&reading))
        .await
        .map_err(failed)?;
    let mut all = BTreeSet::from_iter(read(storage, false).await?);
    let only_in_file: Vec<String> = in_file.difference(&all).cloned().collect();
    let mut added = 0;
    for page in only_in_file.chunks(PAGE as usize) {
        added += storage.erasure_add(page, true).await?;
    }
    if !only_in_file.is_empty() {
        bump_version(storage).await?;
    }
    all.extend(only_in_file);
    if all.len() > in_file.len() {
        let writing = path.clone();
        blocking(move || write_file(&writing, &all))
            .await
            .map_err(failed)?;
    }
    Ok(added)
}

/// Adds the entries of another copy, which must exist, to the copy in `directory`. No server may be running.
///
/// # Errors
/// If a file is damaged, or cannot be read or written.
pub fn adopt(other: &Path, directory: &Path) -> io::Result<()> {
    File::open(other)?;
    let path = directory.join(FILE);
    let mut all = read_file(&path)?;
    all.extend(read_file(other)?);
    write_file(&path, &all)
}

/// Like [`adopt`], for the entries of certain times. Damaged lines of `other` are skipped, and their number is returned.
pub(crate) fn adopt_some(
    other: &Path,
    directory: &Path,
    is_wanted: impl Fn(Timestamp) -> bool,
) -> io::Result<usize> {
    let path = directory.join(FILE);
    let mut all = read_file(&path)?;
    let mut damaged = 0;
    for line in String::from_utf8_lossy(&std::fs::read(other)?).lines() {
        match Entry::parse(line) {
            Some(entry) => all.extend(is_wanted(entry.at).then(|| line.to_owned())),
            None => damaged += 1,
        }
    }
    write_file(&path, &all).map(|()| damaged)
}

fn read_file(path: &Path) -> io::Result<BTreeSet<String>> {
    let text = match std::fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        other => other?,
    };
    match text.lines().position(|line| Entry::parse(line).is_none()) {
        Some(index) => Err(io::Error::other(format!("line {} is damaged", index + 1))),
        None => Ok(text.lines().map(str::to_owned).collect()),
    }
}

fn write_file(path: &Path, entries: &BTreeSet<String>) -> io::Result<()> {
    let draft = path.with_extension("new");
    let mut file = io::BufWriter::new(File::create(&draft)?);
    for entry in entries {
        writeln!(file, "{entry}")?;
    }
    file.flush()?;
    file.get_ref().sync_all()?;
    std::fs::rename(&draft, path)?;
    File::open(path.parent().unwrap_or(path))?.sync_all()
}

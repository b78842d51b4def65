//! Shortens a copy of the file `revocations` that no server follows, such as the one beside the backups.

use std::fs::File;
use std::io;
use std::path::Path;

use super::{Entries, FILE, Horizon, write};

/// Drops the outdated lines of the file in `directory`, and those beyond the limits.
pub(crate) fn compact(directory: &Path) -> io::Result<()> {
    let path = directory.join(FILE);
    let mut entries = Entries::read(&path)?.all;
    let all = entries.iter();
    let all = all.map(|((_, subject), entry)| (subject.clone(), entry.revocation.at));
    let mut times = Vec::from_iter(all);
    times.sort_by_key(|(_, at)| *at);

    let horizon = Horizon::of(&times);
    entries.retain(|(_, subject), entry| horizon.keeps(subject, entry.revocation.at));
    write(File::create(path)?, entries.into_values())
}

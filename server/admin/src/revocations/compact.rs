//! Shortens a copy of the file `revocations` that no server follows, such as the one beside the backups.

use std::fs::File;
use std::io;
use std::path::Path;

use eider_base::clock;

use super::{Entries, FILE, Horizon, write};

/// Drops the outdated lines of the file in `directory`, and those beyond the limits.
pub(crate) fn compact(directory: &Path) -> io::Result<()> {
    let path = directory.join(FILE);
    let mut entries = Entries::read(&path)?;
    let all = entries.all.iter();
    let all = all.map(|((_, subject), history)| (subject.clone(), history.newest.at));
    let mut times = Vec::from_iter(all);
    times.sort_by_key(|(_, at)| *at);

    let horizon = Horizon::of(&times);
    entries
        .all
        .retain(|(_, subject), history| horizon.keeps(subject, history.newest.at));
    entries.trim(clock::timestamp());
    write(File::create(path)?, entries.into_lines())
}

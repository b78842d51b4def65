//! `eider restore --replace` moves an SQLite database aside, because the container image has no `mv`.

use std::io;
use std::path::Path;

use eider_admin::backups::REPLACED_PREFIX;
use eider_admin::protocol::{Failure, FailureKind};
use eider_admin::revocations;
use eider_base::clock;
use eider_config::Config;

use crate::output;

/// The database itself comes last: SQLite would delete a write-ahead log that is left without it.
const SUFFIXES: [&str; 4] = ["-wal", "-shm", "-damage", ""];

/// Copies the database's revocations to the data directory. Returns whether it knew all since `backup`. A damaged database must
/// still be replaceable, so a failure is only reported.
pub async fn keep_revocations(config: &Config, backup: &Path) -> bool {
    let database = config.sqlite_file();
    if !database.exists() {
        return false;
    }

    let adopted = revocations::adopt_replaced(&database, backup, &config.data_directory).await;
    adopted.unwrap_or_else(|error| {
        output::warn(format_args!(
            "cannot read from the previous database what was revoked since the backup: {error}"
        ));
        false
    })
}

/// Moves the database's files into a new directory beside them, if there are any.
pub fn set_aside(config: &Config) -> Result<(), Failure> {
    let database = config.sqlite_file();
    if !database.exists() {
        return Ok(());
    }

    let name = format!("{REPLACED_PREFIX}{}", clock::timestamp().0);
    let aside = config.data_directory.join(name);
    move_files(&database, &aside).map_err(|e| {
        let what = format!("cannot move the database to {}: {e}", aside.display());
        Failure::new(FailureKind::Failed, what)
    })?;
    output::note(format_args!(
        "eider: the previous database is in {}; delete it when you no longer need it",
        aside.display()
    ));
    Ok(())
}

fn move_files(database: &Path, aside: &Path) -> io::Result<()> {
    std::fs::create_dir(aside)?;
    for suffix in SUFFIXES {
        let mut name = database.file_name().unwrap_or_default().to_owned();
        name.push(suffix);
        let file = database.with_file_name(&name);
        if file.exists() {
            std::fs::rename(file, aside.join(name))?;
        }
    }
    Ok(())
}

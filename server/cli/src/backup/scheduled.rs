//! The commands for the server's own backups: `eider backup` without a file, and `eider restore --list`.

use eider_admin::backups::catalog::{Entry, Kind};
use eider_admin::backups::restore;
use eider_admin::operations::backups::BackupRun;
use eider_admin::protocol::Failure;

use super::{Summary, ask_with_progress};
use crate::{Global, output};

/// The characters of a database's id that are shown, which are enough to tell it from others.
const ID_CHARS: usize = 8;

/// Writes the daily backup now.
pub(super) async fn run(global: &Global) -> Result<(), Failure> {
    let written = ask_with_progress(global, BackupRun {}).await?;
    written.warnings.iter().for_each(output::warn);
    if global.json {
        output::json(&written);
        return Ok(());
    }
    let summary = Summary {
        uploads: written.copied_uploads,
        ..Summary::from(written.tables)
    };
    output::line(format_args!(
        "{} {} in {}: {}",
        written.name,
        summary.verdict(),
        written.destination,
        summary.totals()
    ));
    Ok(())
}

/// Lists the backups of the configured destination, the oldest first.
pub(crate) async fn list(global: &Global) -> Result<(), Failure> {
    let (destination, all) = restore::list(&global.load()?).await?;
    if global.json {
        all.iter().for_each(output::json);
        return Ok(());
    }
    let row = |one: &Entry| {
        let database = one.owners.first().map_or("unknown", |id| &id[..ID_CHARS]);
        let kind = match one.kind {
            Kind::Good => "good",
            Kind::Doubtful => "doubtful",
            Kind::BeforeUpgrade => "before an upgrade",
        };
        let size = output::bytes(one.bytes);
        vec![one.name.clone(), database.to_owned(), size, kind.to_owned()]
    };
    let rows = Vec::from_iter(all.iter().map(row));
    let none = format!("{destination} has no backups");
    output::table(&["name", "database", "size", "kind"], &rows, &none);
    Ok(())
}

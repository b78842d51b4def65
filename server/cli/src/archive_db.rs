//! `eider archive-db`: shows and empties the archive databases of `[[storage.archives]]`.

use clap::Subcommand;
use eider_admin::operations::archive_databases::{
    self as operations, ArchiveDbAcceptLoss, ArchiveDbDrain, ArchiveDbList, ArchiveDbResume,
};
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

/// Manage the databases that hold older messages
#[derive(Debug, Subcommand)]
pub enum ArchiveDb {
    /// List the archive databases with their state and progress
    List,
    /// Empty an archive database in the background
    ///
    /// Its messages move to the other archive databases, or to the main database if all are drained.
    Drain {
        /// Its name in storage.archives
        name: String,
    },
    /// Stop draining an archive database, so that it receives messages again
    Resume {
        /// Its name in storage.archives
        name: String,
    },
    /// Give up the messages that an archive database has lost, if no backup has them
    AcceptLoss {
        /// Its name in storage.archives
        name: String,
    },
}

pub async fn run(global: &Global, command: ArchiveDb) -> Result<(), Failure> {
    let all = match command {
        ArchiveDb::List => ask(global, ArchiveDbList {}).await?,
        ArchiveDb::Drain { name } => ask(global, ArchiveDbDrain { name }).await?,
        ArchiveDb::Resume { name } => ask(global, ArchiveDbResume { name }).await?,
        ArchiveDb::AcceptLoss { name } => {
            let accepted = ask(global, ArchiveDbAcceptLoss { name }).await?;
            let summary = format!(
                "accounts and rooms that have lost messages: {}",
                accepted.archives
            );
            output::result(global, &accepted, summary);
            return Ok(());
        }
    };
    if global.json {
        all.databases.iter().for_each(output::json);
    } else {
        let rows: Vec<_> = all.databases.into_iter().map(row).collect();
        let heading = [
            "name",
            "state",
            "archives",
            "moving",
            "waiting",
            "size",
            "compressed",
            "problem",
        ];
        output::table(&heading, &rows, "no archive databases");
    }
    Ok(())
}

fn row(one: operations::ArchiveDb) -> Vec<String> {
    vec![
        one.name,
        one.state,
        one.archives.to_string(),
        one.moving.to_string(),
        one.waiting.to_string(),
        one.size_bytes.map(output::bytes).unwrap_or_default(),
        if one.compressed { "yes" } else { "no" }.to_owned(),
        one.problem.unwrap_or_default(),
    ]
}

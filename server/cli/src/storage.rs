//! `eider storage`: verifies, salvages or copies all data, adopts the stores beside the database, confirms large deletions, or
//! accepts a restored PostgreSQL server.

use std::fs::File;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use eider_admin::commands::new_file;
use eider_admin::operations::deletions::DeletionsConfirm;
use eider_admin::operations::integrity::{DatabaseVerify, StorageAcceptLoss};
use eider_admin::operations::stores::StorageAdopt;
use eider_admin::protocol::{Failure, FailureKind, Tables};
use eider_base::lifecycle::with_extended_timeout;
use eider_config::{Config, Engine, Sources};
use eider_maintenance::ownership;
use eider_storage::Location;
use eider_uploads::store::holder;

use crate::backup::{
    STDIO_PATH, Summary, cannot_write, progress_bar, require_stopped, stdout, temporary_file,
    with_not_empty_hint,
};
use crate::locate::{announce_if_new, require_database};
use crate::request::{ask, lock_data_directory};
use crate::{Global, output};

/// Verify or salvage the database, move the data to another one, or put a restored one into service
#[derive(Debug, Subcommand)]
pub enum Storage {
    /// Copy all data into an empty database, for example from SQLite to PostgreSQL
    ///
    /// The server must be stopped. If the copy is interrupted, run the same command again to continue. At the end, the row
    /// counts and checksums of both databases are compared.
    Copy {
        /// A configuration file whose `[storage]` section names the target; start the server with this file afterwards
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
    },
    /// Read all data to find damage; if there is none, the alert about damage ends
    ///
    /// This makes the checks of a backup without writing one, also in the archive databases. The server may be running.
    Verify,
    /// Give up the rows that PostgreSQL has lost, if you do not restore a backup
    ///
    /// After a check has found lost rows, `eider storage verify` fails and no older backup is deleted. Repair the table, run
    /// this command, and then verify again. The backups that still have the rows are then deleted as usual.
    AcceptLoss,
    /// Write all that can still be read of a damaged SQLite database into a backup
    ///
    /// The server must be stopped. The output names what is lost. Afterwards, run `eider restore --replace` with the backup.
    Salvage {
        /// The backup to write, which must not exist, or - for standard output
        file: PathBuf,
    },
    /// Let this database delete in the upload store, the archive databases and the backups, in place of the one that held them
    ///
    /// Run this once after the database was restored or moved to another location, and never on a test server that shares the
    /// original's stores. The deletions that have waited are then made. The server may be running.
    Adopt {
        /// Start again: let this database have a data directory and an upload store that belong to another installation, or
        /// whose database or marker is lost. No uploaded file is deleted
        #[arg(long)]
        new: bool,
    },
    /// Start the deletions that wait after a lower retention or quota, an import, or a step of the clock
    ///
    /// Without this command, they start after the server has run for 72 hours. Check the options and the clock first.
    ConfirmDeletions {
        /// Only show what waits
        #[arg(long)]
        dry_run: bool,
    },
    /// Accept a restored PostgreSQL server that Eider refuses as an old primary
    ///
    /// Eider forgets the promotions that it has seen, for all databases. Run this on each machine, and restart Eider. If the
    /// server really is an old primary, everything that was written to its successor is lost.
    AcceptRestore,
}

pub async fn run(global: &Global, command: Storage) -> Result<(), Failure> {
    match command {
        Storage::Copy { to } => copy(global, to).await,
        Storage::Verify => verify(global).await,
        Storage::AcceptLoss => accept_loss(global).await,
        Storage::Salvage { file } => salvage(global, file).await,
        Storage::Adopt { new } => adopt(global, new).await,
        Storage::ConfirmDeletions { dry_run } => confirm_deletions(global, dry_run).await,
        Storage::AcceptRestore => accept_restore(global),
    }
}

async fn verify(global: &Global) -> Result<(), Failure> {
    let tables = ask(global, DatabaseVerify {}).await?;
    Summary::from(tables).print(global, "no damage found");
    crate::upload::warn_of_missing_files(global).await;
    Ok(())
}

async fn accept_loss(global: &Global) -> Result<(), Failure> {
    let accepted = ask(global, StorageAcceptLoss {}).await?;
    let summary = match accepted.first() {
        Some(loss) => format!("accepted: {loss}; now run `eider storage verify`"),
        None => "no loss of rows is recorded".to_owned(),
    };
    let result = serde_json::json!({ "accepted": accepted });
    output::result(global, &result, summary);
    Ok(())
}

async fn adopt(global: &Global, new: bool) -> Result<(), Failure> {
    let config = global.load_without_secrets()?;
    // A running server has already accepted its data directory.
    if require_stopped(&config, "adopting").await.is_ok() {
        if new {
            let _directory = lock_data_directory(&config.data_directory).await?;
            ownership::forget(&config)?;
        } else {
            require_database(&global.load()?).await?;
        }
    }

    let adopted = ask(global, StorageAdopt { new }).await?;
    let mut stores = Vec::from_iter(adopted.uploads.clone());
    let archives = adopted.archive_databases.iter();
    stores.extend(archives.map(|name| format!("the archive database {name}")));
    let summary = if stores.is_empty() {
        "there is no upload store or archive database to adopt".to_owned()
    } else {
        format!("this database now holds {}", stores.join(", "))
    };
    output::result(global, &adopted, summary);
    Ok(())
}

async fn confirm_deletions(global: &Global, dry_run: bool) -> Result<(), Failure> {
    let waiting = ask(global, DeletionsConfirm { dry_run }).await?;
    let summary = if waiting.steps.is_empty() {
        "no deletions wait".to_owned()
    } else if dry_run {
        waiting.to_string()
    } else {
        format!("confirmed: {}", waiting.summary())
    };
    output::result(global, &waiting, summary);
    Ok(())
}

async fn salvage(global: &Global, file: PathBuf) -> Result<(), Failure> {
    let config = global.load()?;
    if config.storage.engine != Engine::Sqlite {
        let hint = "for PostgreSQL, see \"A damaged database\" in the manual";
        return Err(
            Failure::usage("only an SQLite database can be salvaged".to_owned()).hint(hint),
        );
    }
    let output_file = if file == Path::new(STDIO_PATH) {
        Some(stdout(global)?)
    } else {
        None
    };
    let target = match output_file {
        Some(_) => temporary_file(&config.data_directory)?,
        None => new_file(&file)?,
    };
    require_stopped(&config, "salvaging the database").await?;
    require_database(&config).await?;
    let _directory = lock_data_directory(&config.data_directory).await?;
    let saved = eider_storage::salvage(&config.sqlite_file(), &target).await?;
    let summary = Summary::from(Tables::from(saved));
    let Some(mut to) = output_file else {
        summary.print(global, &format!("salvaged into {}", target.display()));
        return Ok(());
    };

    let opened = File::open(&target);
    let _ = std::fs::remove_file(&target);
    let copied = opened.and_then(|mut backup| std::io::copy(&mut backup, &mut to));
    copied.map_err(|e| cannot_write(&file, &e))?;
    for lost in summary
        .tables
        .tables
        .iter()
        .flat_map(|table| &table.left_out)
    {
        output::note(format_args!("skipped: {lost}"));
    }
    output::note(format_args!("eider: salvaged: {}", summary.totals()));
    Ok(())
}

fn accept_restore(global: &Global) -> Result<(), Failure> {
    let directory = global.load()?.data_directory;
    let forgotten = eider_storage::forget_primaries(&directory)
        .map_err(|e| Failure::new(FailureKind::Failed, format!("{}: {e}", directory.display())))?;
    let summary = if forgotten {
        "earlier primaries are forgotten; restart Eider if it is running"
    } else {
        "no primary was recorded on this machine"
    };
    let result = serde_json::json!({ "forgotten": forgotten });
    output::result(global, &result, summary);
    Ok(())
}

async fn copy(global: &Global, to: PathBuf) -> Result<(), Failure> {
    let from = global.load()?;
    // Read only the file, because the environment and the command line configure the source database.
    let target = Sources {
        file: Some(to.clone()),
        ..Sources::default()
    };
    let target = target
        .load()
        .map_err(|e| Failure::new(FailureKind::Configuration, e.to_string()))?;
    let same = from.storage.engine == target.storage.engine
        && match from.storage.engine {
            Engine::Sqlite => from.sqlite_file() == target.sqlite_file(),
            Engine::Postgres => from.storage.dsn == target.storage.dsn,
        };
    if same {
        let what = format!(
            "the target in {} is the same database as the source",
            to.display()
        );
        return Err(Failure::new(FailureKind::Usage, what)
            .hint("set a different storage.engine, storage.dsn or data_directory in that file"));
    }
    require_stopped(&from, "copying the database").await?;
    require_stopped(&target, "copying the database").await?;
    require_database(&from).await?;
    announce_if_new(&target).await?;
    let _target = lock_data_directory(&target.data_directory).await?;
    // Both engines may be configured for the same directory.
    let _source = if from.data_directory == target.data_directory {
        None
    } else {
        Some(lock_data_directory(&from.data_directory).await?)
    };
    let show = progress_bar(global, "Copying");
    let (source, copy) = (from.storage_config(), target.storage_config());
    let copied = with_extended_timeout(eider_storage::copy(&source, &copy, &show)).await;
    drop(show);
    let tables = Tables::from(copied.map_err(|e| with_not_empty_hint(e, &target))?);
    hand_over(&from, &target).await?;
    Summary::from(tables).print(global, "copied and verified");
    Ok(())
}

/// Lets the target hold the upload store from its first start, if the source held it and has not run since.
async fn hand_over(source: &Config, target: &Config) -> Result<(), Failure> {
    let location = Location::of(&source.storage_config()).await?;
    let storage = eider_storage::open(&target.storage_config()).await?;
    let recorded = holder::succeed(&*storage, &location).await;
    let recorded = recorded.and(eider_admin::backups::holder::forget_location(&*storage).await);
    storage.close().await;
    Ok(recorded?)
}

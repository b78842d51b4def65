//! `eider storage`: verifies, salvages or copies all data, or accepts a restored PostgreSQL server.

use std::path::PathBuf;

use clap::Subcommand;
use eider_admin::commands::new_file;
use eider_admin::operations::integrity::DatabaseVerify;
use eider_admin::protocol::{Failure, FailureKind, Tables};
use eider_base::lifecycle::with_extended_timeout;
use eider_config::{Engine, Sources};

use crate::backup::{Summary, progress_bar, require_stopped, with_not_empty_hint};
use crate::locate::{announce_if_new, require_database};
use crate::request::{ask, lock_data_directory};
use crate::{Global, output};

/// Verify or salvage the database, move the data to another one, or accept a restored one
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
    /// Write all that can still be read of a damaged SQLite database into a backup
    ///
    /// The server must be stopped. The output names what is lost. Afterwards, move the damaged file away, and run
    /// `eider restore` with the backup.
    Salvage {
        /// The backup to write, which must not exist
        file: PathBuf,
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
        Storage::Salvage { file } => salvage(global, file).await,
        Storage::AcceptRestore => accept_restore(global),
    }
}

async fn verify(global: &Global) -> Result<(), Failure> {
    let tables = ask(global, DatabaseVerify {}).await?;
    Summary::from(tables).print(global, "no damage found");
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
    let target = new_file(&file)?;
    require_stopped(&config, "salvaging the database").await?;
    require_database(&config).await?;
    let _directory = lock_data_directory(&config.data_directory).await?;
    let saved = eider_storage::salvage(&config.sqlite_file(), &target).await?;
    let done = format!("salvaged into {}", target.display());
    Summary::from(Tables::from(saved)).print(global, &done);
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
    Summary::from(tables).print(global, "copied and verified");
    Ok(())
}

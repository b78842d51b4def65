//! Opens the database at startup, and waits for it while it is unavailable.
//!
//! A single server calls `open`. That also *claims* the database: it takes the archive writer's lock, and fails if another server
//! does not release it. A cluster member first calls `members` to find the other members, and then `open_for` with its run.
//!
//! `Lifecycle::begin` records the current step of the startup, so that an operator can see what the server is waiting for.

use std::sync::Arc;
use std::time::Duration;

use eider_admin::backups;
use eider_admin::runtime::reload::Reloader;
use eider_base::lifecycle;
use eider_base::lifecycle::Lifecycle;
use eider_config::Secret;
use eider_storage::{Config, Error, Members, Password, Run, Storage};

/// The delay between attempts to open an unavailable database.
const RETRY: Duration = Duration::from_secs(1);
/// The most distinct errors that are logged while waiting. The first is often a timeout, and a later one its cause.
const REASONS_MAX: usize = 8;

/// The database settings. `run` identifies a cluster member's process. If PostgreSQL rejects the credentials, they may have been
/// rotated, so the settings have callbacks that read the password or the URL from the configuration again.
fn settings(reloader: &Arc<Reloader>, run: Option<Run>) -> Config {
    let config = reloader.current();
    let mut settings = match run {
        Some(run) => config.storage_config_of(run),
        None => config.storage_config(),
    };
    if let (Config::Postgres(postgres), Some(password)) = (&mut settings, &config.storage.password)
    {
        let reloader = reloader.clone();
        let reread = move || reloader.database_password();
        postgres.password = Some(Password::new(Secret::reveal(password), reread));
    }
    if let Config::Postgres(postgres) = &mut settings {
        let reloader = reloader.clone();
        // The server records on disk which PostgreSQL server is the primary, so that it refuses a former primary even after a
        // restart. Commands only read that record, because they may run as another user.
        postgres.records_primaries = true;
        postgres.reread_url = Some(Arc::new(move |url: &str| reloader.database_url(url)));
    }
    settings
}

/// Opens and claims the database. A migration can take long, so there is no timeout, and systemd's start timeout is extended for
/// as long as it takes. Returns `None` if the server is told to stop meanwhile.
pub(crate) async fn open(
    reloader: &Arc<Reloader>,
    lifecycle: &Lifecycle,
) -> Result<Option<Arc<dyn Storage>>, Error> {
    lifecycle.begin("opening the database".to_owned());
    let opening = async {
        match backups::local::before_migration(&reloader.current()).await {
            Ok(None) => {}
            Ok(Some(file)) => tracing::info!(file, "backup written"),
            Err(failure) => tracing::warn!("{failure}; migrating without a backup"),
        }
        wait_for(lifecycle, || open_and_claim(reloader)).await
    };
    tokio::select! {
        opened = lifecycle::with_extended_timeout(opening) => opened.map(Some),
        () = lifecycle.soft_stop().cancelled() => {
            tracing::info!("stopped before the database was open");
            Ok(None)
        }
    }
}

/// Waits for a database that is unavailable, for example after a reboot or during a failover.
async fn wait_for<T, F>(lifecycle: &Lifecycle, open: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut reasons: Vec<String> = Vec::new();
    loop {
        let error = match open().await {
            Ok(storage) => {
                if !reasons.is_empty() {
                    tracing::info!("the database is available");
                }
                return Ok(storage);
            }
            Err(error) if !error.is_transient() => return Err(error),
            Err(error) => error.to_string(),
        };
        lifecycle.begin(format!("waiting for the database: {error}"));
        if reasons.len() < REASONS_MAX && !reasons.contains(&error) {
            tracing::error!("waiting for the database: {error}");
            reasons.push(error);
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Opens the database for a cluster member's process.
pub(crate) async fn open_for(
    reloader: &Arc<Reloader>,
    run: Run,
) -> Result<Arc<dyn Storage>, Error> {
    eider_storage::open(&settings(reloader, Some(run))).await
}

/// Waits for the database, and opens the tables through which cluster members find each other.
pub(crate) async fn members(
    reloader: &Arc<Reloader>,
    lifecycle: &Lifecycle,
) -> Result<Arc<Members>, Error> {
    lifecycle.begin("opening the database".to_owned());
    let eider_storage::Config::Postgres(postgres) = settings(reloader, None) else {
        return Err(Error::Other(
            "a cluster needs a PostgreSQL database that all members share".to_owned(),
        ));
    };
    let open = || Members::open(&postgres);
    Ok(Arc::new(wait_for(lifecycle, open).await?))
}

async fn open_and_claim(reloader: &Arc<Reloader>) -> Result<Arc<dyn Storage>, Error> {
    let storage = eider_storage::open(&settings(reloader, None)).await?;
    match storage.claim().await {
        Ok(()) => Ok(storage),
        Err(error) => {
            storage.close().await;
            Err(error)
        }
    }
}

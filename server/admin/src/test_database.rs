//! An SQLite database for unit tests.

use std::sync::Arc;

use eider_config::Config;
use eider_storage::{AccountId, Credentials, Storage, Timestamp};

/// All have the same secret and the same account, like copies of one database.
pub(crate) struct TestDatabase {
    pub config: Config,
    pub storage: Arc<dyn Storage>,
    pub anna: AccountId,
    directory: std::path::PathBuf,
}

impl TestDatabase {
    /// The data directory is inside a new temporary directory, which has room for other stores.
    pub(crate) async fn open(name: &str) -> TestDatabase {
        let directory = std::env::temp_dir().join(format!("{name}-{}", std::process::id()));
        let config = Config {
            data_directory: directory.join("data"),
            ..Config::default()
        };
        std::fs::create_dir_all(&config.data_directory).unwrap();

        let storage = eider_storage::open(&config.storage_config()).await.unwrap();
        storage.meta_set("stanza_id_key", b"secret").await.unwrap();
        let none = Credentials::default();
        let created = storage.account_create("localhost", "anna", &none, Timestamp(0), &[]);
        let anna = created.await.unwrap();
        TestDatabase {
            config,
            storage,
            anna,
            directory,
        }
    }

    pub(crate) async fn remove(self) {
        self.storage.close().await;
        std::fs::remove_dir_all(self.directory).unwrap();
    }
}

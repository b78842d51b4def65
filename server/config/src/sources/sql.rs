//! The `[hosts.source.sql]` section.

use std::path::PathBuf;

use super::Checks;
use crate::Secret;
use crate::schema::{choice, section};

section! {
    /// A table in a PostgreSQL or SQLite database. It has exactly one of `dsn` and `path`.
    pub struct SqlSettings {
        /// The URL of a PostgreSQL database, as in `storage.dsn`.
        pub dsn: Option<Secret> = None,
        /// An SQLite file.
        pub path: Option<PathBuf> = None,
        /// A SELECT statement, in which `$1` is the user name and `$2` the host. It returns at most one row, with the column
        /// `password`, and optionally `disabled`, `display_name`, `permanent_id` and `password_changed_at`. The password is an
        /// argon2, bcrypt, SHA-crypt or SSHA hash, a hash of Django or WordPress, or SCRAM keys.
        pub query: String = String::new(),
        /// The SCRAM mechanism for which every row has keys. Clients are then offered this mechanism.
        pub scram: Option<StoredScram> = None,
    }
}

choice! {
    /// The mechanism of the SCRAM keys in a table.
    pub enum StoredScram {
        /// Keys for SHA-1.
        Sha1 = "SCRAM-SHA-1",
        /// Keys for SHA-256.
        Sha256 = "SCRAM-SHA-256",
        /// Keys for SHA-512.
        Sha512 = "SCRAM-SHA-512",
    }
}

impl SqlSettings {
    pub(super) fn mistakes(&self) -> Checks {
        let is_url = |dsn: &Secret| {
            let scheme = dsn.reveal().split("://").next();
            dsn.is_reference() || matches!(scheme, Some("postgres" | "postgresql"))
        };
        vec![
            (
                "dsn",
                self.dsn.is_some() == self.path.is_some(),
                "or path must be set, but not both",
            ),
            (
                "dsn",
                !self.dsn.iter().all(is_url),
                "must begin with postgres://; for an SQLite file, set path instead",
            ),
            (
                "query",
                !self.query.contains("$1"),
                "must contain $1 for the user name, for example SELECT password FROM users WHERE name = $1",
            ),
        ]
    }
}

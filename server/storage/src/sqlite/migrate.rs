//! SQLite schema migrations. Each commits in its own transaction with its version number.

use rusqlite::Connection;

use super::{error, open_error, optional};
use crate::{Error, schema_version};

const MIGRATIONS: &[&str] = &[
    include_str!("../../migrations/sqlite/0001_initial.sql"),
    include_str!("../../migrations/sqlite/0002_text_of_messages.sql"),
    include_str!("../../migrations/sqlite/0003_debts_without_archive.sql"),
    include_str!("../../migrations/sqlite/0004_bytes_of_pubsub.sql"),
    include_str!("../../migrations/sqlite/0005_resend_keys_by_time.sql"),
    include_str!("../../migrations/sqlite/0006_members.sql"),
    include_str!("../../migrations/sqlite/0007_uploads.sql"),
    include_str!("../../migrations/sqlite/0008_cluster_of_members.sql"),
    include_str!("../../migrations/sqlite/0009_rooms.sql"),
    include_str!("../../migrations/sqlite/0010_pubsub_service.sql"),
    include_str!("../../migrations/sqlite/0011_pubsub_subscribers.sql"),
    include_str!("../../migrations/sqlite/0012_outbox.sql"),
    include_str!("../../migrations/sqlite/0013_collections_and_reports.sql"),
    include_str!("../../migrations/sqlite/0014_session_records.sql"),
    include_str!("../../migrations/sqlite/0015_clients.sql"),
    include_str!("../../migrations/sqlite/0016_invitations.sql"),
    include_str!("../../migrations/sqlite/0017_push.sql"),
    include_str!("../../migrations/sqlite/0018_hook_events.sql"),
    include_str!("../../migrations/sqlite/0019_idempotency_keys.sql"),
    include_str!("../../migrations/sqlite/0020_metric_history.sql"),
    include_str!("../../migrations/sqlite/0021_access.sql"),
    include_str!("../../migrations/sqlite/0022_hosts.sql"),
    include_str!("../../migrations/sqlite/0023_account_status.sql"),
    include_str!("../../migrations/sqlite/0024_device_passwords.sql"),
    include_str!("../../migrations/sqlite/0025_privacy_lists.sql"),
    include_str!("../../migrations/sqlite/0026_transfers.sql"),
    include_str!("../../migrations/sqlite/0027_groups.sql"),
    include_str!("../../migrations/sqlite/0028_moderation.sql"),
    include_str!("../../migrations/sqlite/0029_missing_keys_and_erasures.sql"),
    include_str!("../../migrations/sqlite/0030_imports.sql"),
    include_str!("../../migrations/sqlite/0031_resend_key_log.sql"),
    include_str!("../../migrations/sqlite/0032_compact_archive.sql"),
    include_str!("../../migrations/sqlite/0033_group_entries.sql"),
    include_str!("../../migrations/sqlite/0034_archive_spans.sql"),
    include_str!("../../migrations/sqlite/0035_source_admins.sql"),
    include_str!("../../migrations/sqlite/0036_push_tokens.sql"),
    include_str!("../../migrations/sqlite/0037_room_subscriptions.sql"),
    include_str!("../../migrations/sqlite/0038_conversation_cache.sql"),
    include_str!("../../migrations/sqlite/0039_people.sql"),
    include_str!("../../migrations/sqlite/0040_assigned_names.sql"),
    include_str!("../../migrations/sqlite/0041_creators.sql"),
];

pub(crate) const NEWEST: i64 = MIGRATIONS.len() as i64;

/// Runs the pending migrations. SQLite's write lock serialises concurrent attempts.
pub(crate) fn run(connection: &mut Connection) -> Result<(), Error> {
    if (1..NEWEST).contains(&usable_version(connection)?) {
        tracing::info!(to = NEWEST, "migrating the database schema");
    }
    for (index, sql) in MIGRATIONS.iter().enumerate() {
        let version = index as i64 + 1;
        let transaction = connection
            .transaction_with_behavior(rusqlite::TransactionBehavior::Immediate)
            .map_err(open_error)?;
        let done: i64 = transaction
            .pragma_query_value(None, "user_version", |row| row.get(0))
            .map_err(error)?;
        if done < version {
            transaction.execute_batch(sql).map_err(error)?;
            transaction
                .pragma_update(None, "user_version", version)
                .map_err(error)?;
            transaction.commit().map_err(error)?;
        }
    }
    Ok(())
}

/// Like [`version`], but fails if this binary cannot use that schema.
pub(crate) fn usable_version(connection: &Connection) -> Result<i64, Error> {
    let version = version(connection)?;
    if version > NEWEST {
        let key = [schema_version::key(version)];
        let entry = optional(connection, schema_version::SELECT, key, |row| row.get(0))?;
        schema_version::check(version, NEWEST, entry)?;
    }
    Ok(version)
}

/// The newest migration that has run.
pub(crate) fn version(connection: &Connection) -> Result<i64, Error> {
    connection
        .pragma_query_value(None, "user_version", |row| row.get(0))
        .map_err(error)
}

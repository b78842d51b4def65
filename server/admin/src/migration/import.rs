//! Stores the records that `eider import` has read from another server, without sending stanzas or calling hooks. Each pass sends
//! records in batches, each for one owner.
//!
//! A batch can be repeated at any time. Messages are deduplicated by their old ids (`messages.rs`). Other records become
//! key-value pairs, each with a mark (`merge.rs`).
//!
//! After an owner's last batch, values with a stale mark are removed, because the old server no longer has them (`removals.rs`).
//!
//! The `ImportOutcome` lists records by their index in the batch: as `stored`, as `skipped` with a reason, or in `notes` if they
//! were stored with a change. A record that is neither stored nor skipped had been imported before.

mod account;
mod convert;
pub mod failure;
mod files;
pub mod group_marks;
mod held_names;
mod holders;
mod merge;
mod messages;
mod owner;
mod pep;
pub mod policies;
mod removals;
mod retractions;
mod room;
mod service;
mod starts;
mod unwanted;
mod whois;

use eider_import::record::Record;
use eider_storage::Error;

pub use self::files::file;
pub use self::held_names::held_names;
pub use self::holders::note_hosts;
use self::owner::Owner;
pub(crate) use self::owner::imported_accounts;
pub use self::owner::imported_owners;
pub use self::removals::compare;
pub(crate) use self::service::forget_service;
use self::unwanted::ImportExclusions;
use crate::erasure::lookup::ErasedAccounts;
use crate::groups::channels;
use crate::operations::Context;
use crate::operations::import::{ImportBatch, ImportOutcome, ImportSkip};
use crate::protocol::{Failure, FailureKind};

/// The limit on the records of one batch.
const RECORDS_MAX: usize = 10_000;

/// Why a record was not stored.
enum Problem {
    /// It is skipped for this reason.
    Skip(String),
    /// The database has failed. The batch ends, and can be repeated.
    Storage(Error),
}

impl From<Error> for Problem {
    fn from(error: Error) -> Problem {
        match error {
            Error::Full(_) | Error::TooLong(_) | Error::Impossible(_) => {
                Problem::Skip(error.to_string())
            }
            error => Problem::Storage(error),
        }
    }
}

impl From<String> for Problem {
    fn from(reason: String) -> Problem {
        Problem::Skip(reason)
    }
}

/// Reports any storage error as a database failure. That includes conflicts, which come from concurrent changes and go away if
/// the batch is retried.
fn failure(error: Error) -> Failure {
    Failure {
        kind: FailureKind::Database,
        ..Failure::from(error)
    }
}

fn exceeds_limit(limit: &str) -> String {
    format!("it exceeds the option limits.{limit}")
}

impl ImportOutcome {
    fn skip(&mut self, index: u32, reason: String) {
        self.skipped.push(ImportSkip { index, reason });
    }

    /// The result for an owner that cannot be opened. Unless the database has failed, the whole batch is refused with the reason.
    fn refusal(problem: Problem) -> Result<ImportOutcome, Failure> {
        match problem {
            Problem::Skip(reason) => Ok(ImportOutcome {
                refused: Some(reason),
                ..ImportOutcome::default()
            }),
            Problem::Storage(error) => Err(failure(error)),
        }
    }

    /// Lists each record once. A record with several values counts as skipped only if none of its values was stored. If some
    /// were, the reasons for skipping the others become notes. Notes about records that were not stored now are dropped.
    fn deduplicated(mut self) -> ImportOutcome {
        self.stored.sort_unstable();
        self.stored.dedup();
        let stored = &self.stored;
        let partly = self
            .skipped
            .extract_if(.., |one| stored.binary_search(&one.index).is_ok());
        self.notes.extend(partly);
        self.notes
            .retain(|one| stored.binary_search(&one.index).is_ok());
        self.skipped.sort_by_key(|one| one.index);
        self.skipped.dedup_by_key(|one| one.index);
        self
    }
}

/// Stores a batch. This runs on the cluster member that serves the batch's account or room.
///
/// # Errors
/// If the database fails, or the owner is moving to another member.
pub async fn batch(context: &Context, batch: ImportBatch) -> Result<ImportOutcome, Failure> {
    if batch.records.len() > RECORDS_MAX {
        return Err(Failure::usage(format!(
            "a batch can have at most {RECORDS_MAX} records"
        )));
    }
    let accounts = context.accounts();
    let peers = &accounts.sessions.peers;
    // The guard keeps the owner's slot on this member until the batch is stored.
    let Some(_slot_guard) = peers.try_guard_slot(peers.slot(&batch.owner)) else {
        let what = format!("{} is moving to another member", batch.owner);
        return Err(Failure::new(FailureKind::Database, what).hint("run the command again"));
    };
    let erased = ErasedAccounts::load(context.storage()).await?;
    let mut outcome = ImportOutcome::default();
    let mut owner = match Owner::open(context, &accounts, &batch, &erased, &mut outcome).await {
        Ok(owner) => owner,
        Err(problem) => return ImportOutcome::refusal(problem),
    };
    let stored = Box::pin(store(&mut owner, &batch, &erased, &mut outcome)).await;
    // Caches are invalidated even after an error, because part of the batch may have been stored.
    owner.invalidate().await;
    stored.map_err(failure)?;
    Ok(outcome.deduplicated())
}

fn is_channel(value: &merge::Value) -> bool {
    value.key == merge::Key::Configuration && eider_muc::importing::is_channel(&value.text)
}

async fn store(
    owner: &mut Owner<'_>,
    batch: &ImportBatch,
    erased: &ErasedAccounts,
    outcome: &mut ImportOutcome,
) -> Result<(), Error> {
    let (mut values, mut messages) = (Vec::new(), Vec::new());
    // Messages of erased accounts must not be stored, nor those that were exported from this same archive.
    let unwanted = ImportExclusions::load(owner, &batch.records, erased).await?;
    for (record, index) in batch.records.iter().zip(0..) {
        if let Some(reason) = unwanted.reason(owner, record) {
            outcome.skip(index, reason.to_owned());
            continue;
        }
        // The flag of `OldMessage::new` is whether it is an offline message.
        match record {
            Record::Archived(message) => {
                messages.push(messages::OldMessage::new(index, message, false))
            }
            Record::Offline(message) if !batch.is_room => {
                messages.push(messages::OldMessage::new(index, message, true));
            }
            record => match convert::values(owner, index, record, &mut outcome.notes) {
                Ok(converted) => values.extend(converted),
                Err(reason) => {
                    // `Owner::open` may have counted this record as stored when it created the owner. A room whose configuration is
                    // unusable then exists, but stays locked.
                    outcome.stored.retain(|stored| *stored != index);
                    outcome.skip(index, reason);
                    // The old server still has this record, so a version that an earlier pass has imported must not become stale.
                    removals::protect(owner, batch.pass, record).await?;
                }
            },
        }
    }
    if values.iter().any(is_channel) {
        channels::set_importing(owner.storage, owner.id, true).await?;
    }
    outcome.awaited = holders::check(owner, erased, &mut values).await?;
    removals::protect_blocks(owner, batch.pass, &values).await?;
    let found = whois::note(owner, &batch.records).await?;
    whois::end_pseudonyms(owner, found, batch.pass, &mut values, outcome).await?;
    policies::hold_inherited(owner, batch, &mut values).await?;
    merge::values(owner, batch.pass, values, outcome).await?;
    // If the import has created the owner, record that its creation is complete now that it has its first values.
    owner.finish().await?;
    starts::hold(owner, &batch.records).await?;
    messages::store(owner, found, batch.pass, messages, outcome).await?;
    retractions::apply(owner, &batch.records).await?;
    // The pass has sent all of the owner's records, so values that only earlier passes had are removed, except the kinds in
    // `keep`.
    if batch.last {
        removals::remove_stale(owner, batch.pass, &batch.keep, outcome).await?;
        starts::resolve(owner).await?;
        if batch.is_room {
            whois::finish(owner, found).await?;
            channels::set_importing(owner.storage, owner.id, false).await?;
        }
    }
    Ok(())
}

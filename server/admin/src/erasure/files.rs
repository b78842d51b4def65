//! Deletes the files that were kept at an account's removal, if the account has been erased since.
//!
//! An erasure deletes them itself. But a restore can bring back their rows without an account for the search after a restore to
//! find, and an erasure by the previous release does not know them.

use eider_storage::{Cause, Storage};

use super::PAGE;
use super::lookup::ErasedAccounts;
use crate::protocol::Failure;

/// Files that are newer than the erasure are those of a later holder of the name, and stay.
pub(super) async fn end_kept_of_erased(storage: &dyn Storage) -> Result<(), Failure> {
    let mut after = String::new();
    loop {
        let owners = storage.upload_former_owners(&after, PAGE).await?;
        let Some(last) = owners.last() else {
            return Ok(());
        };
        let erased = ErasedAccounts::load(storage).await?;
        for owner in &owners {
            if let Some(at) = erased.last_at(owner) {
                storage.upload_end_kept(owner, at, Cause::Request).await?;
            }
        }
        after.clone_from(last);
    }
}

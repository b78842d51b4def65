//! Makes accounts inherit the contact policies that they have inherited on the old server, and that were imported as their own.

use eider_admin::operations::import::ImportInheritedPolicy;
use eider_admin::protocol::Failure;
use eider_import::record::INHERITED_POLICY;
use eider_import::staging::{Cursor, Origin, Staged, Staging};
use eider_import::{Kind, Record};

use super::Job;
use super::send::{OWNERS_PER_PAGE, address};

const STAYS_OWN: &str = "an inherited contact policy is now the account's own, because its groups and host give it another here; \
                         if its group comes from a directory, import again once the account is in that group";

/// This must run last, when groups, their members and the defaults are as on the old server.
pub async fn release(job: Job<'_>, staging: &Staging) -> Result<(), Failure> {
    let mut page = staging.owners(None, OWNERS_PER_PAGE)?;
    while !page.is_empty() {
        for staged in &page {
            let Some(origin) = inherited_policy(staging, staged)? else {
                continue;
            };
            let owner = address(&staged.owner);
            if job.ask(&ImportInheritedPolicy { owner }).await? {
                staging.remark(origin, STAYS_OWN)?;
            }
        }
        page = staging.owners(page.last(), OWNERS_PER_PAGE)?;
    }
    Ok(())
}

fn inherited_policy(staging: &Staging, staged: &Staged) -> Result<Option<Origin>, Failure> {
    let mut cursor = Cursor::new(staged, Kind::Setting..=Kind::Setting);
    while !cursor.is_done() {
        let (records, origins) = staging.batch(&mut cursor)?;
        for (record, origin) in records.iter().zip(origins) {
            if matches!(record, Record::Setting { name, .. } if name == INHERITED_POLICY) {
                return Ok(Some(origin));
            }
        }
    }
    Ok(None)
}

//! Reports the records that a repeated import removes because the old server no longer has them. A dry run predicts them.
//!
//! *Staged* records are those that this import has read from the old server. A record whose owner has an empty name belongs to
//! the host.

use std::collections::BTreeMap;

use eider_admin::operations::import::{ImportCompare, ImportedValue};
use eider_admin::protocol::Failure;
use eider_import::staging::{Cursor, Staged, Staging};
use eider_import::{Kind, Owner, Record};
use serde_json::json;

use super::Job;
use super::report::{printable, warn};
use super::send::{OWNERS_PER_PAGE, address};
use super::target::Target;
use crate::{Global, output};

/// Without `--json`, at most this many removals are listed for each kind.
const LINES_MAX: usize = 20;

/// The records that an earlier import stored, and that are missing from the data of this import.
#[derive(Default)]
pub struct Removals {
    pub removed: u64,
    /// The number of missing records that are not removed, because this import's data may be incomplete for their kind.
    pub kept: u64,
    lines: BTreeMap<Kind, Vec<String>>,
    /// The number of missing accounts and rooms that stay usable, and the first warnings about them.
    missing: usize,
    missing_lines: Vec<String>,
}

impl Removals {
    /// Lists a removed value. JSON is printed at once, so that memory does not grow with the list.
    pub fn list(&mut self, global: &Global, owner: &Owner, value: &ImportedValue) {
        let owner = address(owner);
        if global.json {
            output::json(
                &json!({ "removal": { "owner": owner, "kind": value.kind, "what": value.label } }),
            );
            return;
        }
        let lines = self.lines.entry(value.kind).or_default();
        if lines.len() < LINES_MAX {
            lines.push(printable(&format!("{owner}: {}", value.label)));
        }
    }

    /// Lists an account or a room that the data lacks, and that stays usable.
    pub fn list_missing(&mut self, global: &Global, owner: &Owner) {
        let (state, effect) = if owner.is_room {
            ("stays open", "close")
        } else {
            ("can still log in", "disable")
        };
        let text = format!(
            "{} is from an earlier import and not in this data, but {state}; if this is all of the old server's data, add --complete to {effect} it",
            address(owner)
        );
        if global.json {
            return warn(global, &text);
        }
        self.missing += 1;
        if self.missing <= LINES_MAX {
            self.missing_lines.push(text);
        }
    }

    pub fn print(&self, global: &Global, dry_run: bool) {
        let (removed, kept) = (self.removed, self.kept);
        if removed > 0 && !global.json {
            let verb = if dry_run { "To be removed" } else { "Removed" };
            output::line(format_args!(
                "{verb} because the old server no longer has them: {removed}"
            ));
            let mut unlisted = removed;
            for line in self.lines.values().flatten() {
                output::line(format_args!("  {line}"));
                unlisted = unlisted.saturating_sub(1);
            }
            if unlisted > 0 {
                let hint = if dry_run { "; --json lists all" } else { "" };
                output::line(format_args!("  and {unlisted} more{hint}"));
            }
        }
        for line in &self.missing_lines {
            warn(global, line);
        }
        if self.missing > LINES_MAX {
            let more = self.missing - LINES_MAX;
            let what = format!("more such accounts and rooms: {more}; --json lists all");
            warn(global, &what);
        }
        if kept > 0 {
            let what = format!(
                "this data lacks {kept} of the records of earlier imports, which stay because it may be partial; if it is all of the old server's data and all is readable, add --complete"
            );
            warn(global, &what);
        }
    }
}

/// The kinds of records that must not be removed from this account or room, because the data may be incomplete for them.
pub fn kinds_to_keep(job: Job<'_>, staging: &Staging, owner: &Owner) -> Result<Vec<Kind>, Failure> {
    let mut keep = staging.unread_kinds(owner)?;
    if !job.import.complete {
        keep.extend(staging.uncovered_kinds(owner)?);
    }
    // An import removes no held name, and a cluster member of 0.6.0 would refuse a batch that names this kind.
    keep.retain(|kind| *kind != Kind::HeldName);
    Ok(keep)
}

/// The same for a host's pubsub service, which the data has either as a whole or not at all.
pub fn kinds_to_keep_in_service(staging: &Staging, host: &Owner) -> Result<Vec<Kind>, Failure> {
    let mut keep = staging.unread_kinds(host)?;
    keep.retain(|kind| matches!(kind, Kind::Node | Kind::Item));
    Ok(keep)
}

/// Finds the removals without writing.
pub async fn predict(job: Job<'_>, staging: &Staging) -> Result<Removals, Failure> {
    let mut removals = Removals::default();
    if matches!(job.target, Target::New) {
        return Ok(removals);
    }
    let mut page = staging.owners(None, OWNERS_PER_PAGE)?;
    while !page.is_empty() {
        for staged in &page {
            let owner = &staged.owner;
            let (owner, keep) = match staging.pubsub_service_of(owner) {
                Some(service) => (service, kinds_to_keep_in_service(staging, owner)?),
                None if owner.name.is_empty() => continue,
                None => (owner.clone(), kinds_to_keep(job, staging, owner)?),
            };
            for value in absent(job, staging, staged, &owner).await? {
                if keep.contains(&value.kind) {
                    removals.kept += 1;
                } else {
                    removals.removed += 1;
                    removals.list(job.global, &owner, &value);
                }
            }
        }
        page = staging.owners(page.last(), OWNERS_PER_PAGE)?;
    }
    Ok(removals)
}

/// The values that an earlier import stored for `owner`, and that are missing from the records of `staged`.
async fn absent(
    job: Job<'_>,
    staging: &Staging,
    staged: &Staged,
    owner: &Owner,
) -> Result<Vec<ImportedValue>, Failure> {
    let request = |records, after| ImportCompare {
        owner: address(owner),
        is_room: owner.is_room,
        records,
        after,
    };
    // First list the values that earlier imports stored, and that have not been changed in Eider since.
    let (mut values, mut after) = (BTreeMap::new(), Some(String::new()));
    while after.is_some() {
        let page = job.target.ask(request(Vec::new(), after)).await?;
        values.extend(
            page.removable
                .into_iter()
                .map(|value| (value.key.clone(), value)),
        );
        after = page.next;
    }
    // Then send the staged records. The server returns their keys, and those values are not absent. The two ranges skip
    // `Kind::Archived`, because archived messages are never removed.
    for kinds in [Kind::Account..=Kind::Setting, Kind::Offline..=Kind::Offline] {
        let mut cursor = Cursor::new(staged, kinds);
        while !cursor.is_done() && !values.is_empty() {
            let (mut records, _) = staging.batch(&mut cursor)?;
            if let Some(Record::Account(account)) = records.first_mut() {
                // Passwords never reach the server.
                account.password = None;
            }
            for key in job.target.ask(request(records, None)).await?.found {
                values.remove(&key);
            }
        }
    }
    Ok(values.into_values().collect())
}

//! Counts the data that the [large deletions that wait](super::pace) would delete.

use std::collections::BTreeMap;
use std::fmt;

use eider_base::clock;
use eider_config::Config;
use eider_core::automatic::{
    AUDIT_DAYS, AUDIT_ENTRIES, CLIENT_DAYS, PENDING_DAYS, Pace, RECORD_DAYS,
};
use eider_storage::{
    AccountId, Aged, ArchiveFilter, ArchiveRetention, Error, PageRequest, RoomsListed, Storage,
    Timestamp,
};
use serde::{Deserialize, Serialize};

use super::pace::Record;
use super::retention;
use super::retention::OWNERS_PER_STEP;

/// Counting stops at about this number for each kind of data.
const COUNT_MAX: u32 = 100_000;
/// The same for one archive, whose query must not time out.
const ARCHIVE_COUNT_MAX: u32 = 10_000;

/// An archive, with the limits that apply and those that wait.
struct Archive {
    owner: AccountId,
    from: ArchiveRetention,
    to: ArchiveRetention,
}

/// The deletions that wait.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct WaitingDeletions {
    /// What has changed. It is empty if nothing waits.
    pub steps: Vec<String>,
    /// The running time after which the first step is taken without a confirmation.
    pub hours_left: u64,
    /// About how much of each kind of data would be deleted, if that could be counted in time.
    pub counts: Option<BTreeMap<String, u64>>,
}

impl WaitingDeletions {
    /// The causes and the counts, as one phrase.
    pub fn summary(&self) -> String {
        let amount = match &self.counts {
            None => "data that has not been counted yet".to_owned(),
            Some(counts) if counts.is_empty() => "nothing so far".to_owned(),
            Some(counts) => {
                let kinds = counts
                    .iter()
                    .map(|(kind, count)| format!("{kind}: {count}"));
                Vec::from_iter(kinds).join(", ")
            }
        };
        format!("{} (to be deleted: {amount})", self.steps.join("; "))
    }
}

impl fmt::Display for WaitingDeletions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "deletions wait for {} hours, or for `eider storage confirm-deletions`: {}",
            self.hours_left,
            self.summary()
        )
    }
}

/// The large deletions of a record, without counts.
pub fn describe(record: &Record) -> WaitingDeletions {
    WaitingDeletions {
        steps: record.large_deletions(),
        hours_left: record.hours_left(),
        counts: None,
    }
}

/// The kinds of data that would be deleted, with their approximate numbers.
pub async fn count(
    storage: &dyn Storage,
    config: &Config,
    record: &Record,
) -> Result<BTreeMap<String, u64>, Error> {
    let mut counts = BTreeMap::new();
    if record.large_deletions().is_empty() {
        return Ok(counts);
    }
    let from = record.pace();
    let mut to = Pace::configured(config, Some(clock::timestamp()));
    // What has expired since the record was read does not wait.
    if to.now.map(|now| now.minus_seconds(86_400)) < from.now {
        to.now = from.now;
    }

    let mut found = vec![("messages", messages(storage, config, &from, &to).await?)];
    let cutoffs = |rule: &str| (from.cutoff(rule), to.cutoff(rule));
    let kinds = [
        ("files", Aged::Files, (from.now, to.now)),
        ("audit entries", Aged::AuditEntries, cutoffs(AUDIT_DAYS)),
        ("devices", Aged::Clients, cutoffs(CLIENT_DAYS)),
        (
            "unapproved accounts",
            Aged::UnapprovedAccounts,
            cutoffs(PENDING_DAYS),
        ),
        ("transfer records", Aged::Transfers, cutoffs(RECORD_DAYS)),
    ];
    for (name, kind, (old, new)) in kinds {
        let (old, new) = (old.unwrap_or_default(), new.unwrap_or_default());
        if old < new {
            found.push((name, storage.aged_count(kind, old, new, COUNT_MAX).await?));
        }
    }
    if let Some(limit) = to.limit(AUDIT_ENTRIES)
        && from.limit(AUDIT_ENTRIES) != Some(limit)
    {
        let excesses = crate::audit::excesses(storage.audit_counts().await?, limit);
        let total: u64 = excesses.iter().map(|(_, count)| count.unsigned_abs()).sum();
        found.push(("audit entries", total));
    }

    for (name, count) in found {
        if count > 0 {
            let known: &mut u64 = counts.entry(name.to_owned()).or_default();
            *known = count.max(*known);
        }
    }
    Ok(counts)
}

async fn messages(
    storage: &dyn Storage,
    config: &Config,
    from: &Pace,
    to: &Pace,
) -> Result<u64, Error> {
    let mut total = 0;
    for host in &config.hosts {
        let (old, new) = (retention::of_host(from, host), retention::of_host(to, host));
        let mut after: Option<String> = None;
        while old != new && total < u64::from(COUNT_MAX) {
            let page = storage
                .account_list(&host.name, after.as_deref(), None, OWNERS_PER_STEP)
                .await?;
            let Some(last) = page.last() else { break };
            after = Some(last.localpart.clone());
            let archives = Vec::from_iter(page.iter().map(|account| Archive {
                owner: account.id,
                from: old,
                to: new,
            }));
            total += in_archives(storage, archives).await?;
        }

        // A room can have a retention of its own.
        let service = host.rooms_domain();
        let mut after: Option<String> = None;
        while (old != new || from.now != to.now) && total < u64::from(COUNT_MAX) {
            let page = storage
                .room_list(
                    &service,
                    RoomsListed::All,
                    after.as_deref(),
                    OWNERS_PER_STEP,
                )
                .await?;
            let Some(last) = page.last() else { break };
            after = Some(last.name.clone());
            let archives = Vec::from_iter(page.iter().map(|room| Archive {
                owner: room.id,
                from: retention::of_room(room, old, from.now),
                to: retention::of_room(room, new, to.now),
            }));
            total += in_archives(storage, archives).await?;
        }
    }
    Ok(total)
}

async fn in_archives(storage: &dyn Storage, mut archives: Vec<Archive>) -> Result<u64, Error> {
    archives.retain(|archive| archive.from != archive.to);
    if archives.is_empty() {
        return Ok(0);
    }
    let owners = Vec::from_iter(archives.iter().map(|archive| (archive.owner, archive.to)));
    let due = storage.archive_due(&owners).await?;
    archives.retain(|archive| due.contains(&archive.owner));

    let mut total = 0;
    for Archive { owner, from, to } in archives {
        let mut by_age = 0;
        if to.not_before > from.not_before {
            by_age = rows(storage, owner, (from.not_before, to.not_before), 0).await?;
        }
        let mut by_number = 0;
        if let Some(quota) = to.rows_max
            && from.rows_max != to.rows_max
        {
            by_number = rows(storage, owner, (None, None), quota).await?;
        }
        total += by_age.max(by_number);
    }
    Ok(total)
}

/// The number of an archive's rows between two times, beyond the first `kept`.
async fn rows(
    storage: &dyn Storage,
    owner: AccountId,
    times: (Option<Timestamp>, Option<Timestamp>),
    kept: u64,
) -> Result<u64, Error> {
    let filter = ArchiveFilter {
        start: times.0,
        end: times.1,
        ..ArchiveFilter::default()
    };
    let count_max = u32::try_from(kept + u64::from(ARCHIVE_COUNT_MAX)).unwrap_or(u32::MAX);
    let page = PageRequest {
        count_max,
        ..PageRequest::FIRST_ROW
    };
    let found = storage
        .archive_query_available(owner, &filter, &page)
        .await?;
    Ok(found
        .count
        .unwrap_or(u64::from(count_max))
        .saturating_sub(kept))
}

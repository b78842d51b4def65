//! Counts the data that the [steps that wait](super::pace) would delete.

use std::collections::BTreeMap;

use eider_base::clock;
use eider_config::Config;
use eider_core::automatic::{
    AUDIT_DAYS, AUDIT_ENTRIES, CLIENT_DAYS, PENDING_DAYS, Pace, RECORD_DAYS,
};
use eider_storage::{
    AccountId, Aged, ArchiveFilter, ArchiveRetention, Error, PageRequest, RoomsListed, Storage,
    Timestamp,
};

use super::pace::Record;
use super::retention;
use super::retention::OWNERS_PER_STEP;
use crate::operations::deletions::WaitingDeletions;

/// Counting stops at about this number for each kind of data.
const COUNT_MAX: u32 = 100_000;
/// The same for one archive, whose query must not time out.
const ARCHIVE_COUNT_MAX: u32 = 10_000;

/// An archive, with the limits that apply and those that wait.
struct Step {
    owner: AccountId,
    from: ArchiveRetention,
    to: ArchiveRetention,
}

/// The steps of a record, without counts.
pub(crate) fn describe(record: &Record) -> WaitingDeletions {
    WaitingDeletions {
        steps: record.steps(),
        hours_left: record.hours_left(),
        counts: None,
    }
}

/// The kinds of data that would be deleted, with their approximate numbers.
pub(crate) async fn count(
    storage: &dyn Storage,
    config: &Config,
    record: &Record,
) -> Result<BTreeMap<String, u64>, Error> {
    let mut counts = BTreeMap::new();
    if record.steps().is_empty() {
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
        let of_hosts = storage.audit_counts().await?;
        let total: u64 = of_hosts.iter().map(|(_, count)| count.unsigned_abs()).sum();
        found.push(("audit entries", total.saturating_sub(u64::from(limit))));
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
            let steps = Vec::from_iter(page.iter().map(|account| Step {
                owner: account.id,
                from: old,
                to: new,
            }));
            total += in_archives(storage, steps).await?;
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
            let steps = Vec::from_iter(page.iter().map(|room| Step {
                owner: room.id,
                from: retention::of_room(room, old, from.now),
                to: retention::of_room(room, new, to.now),
            }));
            total += in_archives(storage, steps).await?;
        }
    }
    Ok(total)
}

async fn in_archives(storage: &dyn Storage, mut steps: Vec<Step>) -> Result<u64, Error> {
    steps.retain(|step| step.from != step.to);
    if steps.is_empty() {
        return Ok(0);
    }
    let owners = Vec::from_iter(steps.iter().map(|step| (step.owner, step.to)));
    let due = storage.archive_due(&owners).await?;
    steps.retain(|step| due.contains(&step.owner));

    let mut total = 0;
    for Step { owner, from, to } in steps {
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

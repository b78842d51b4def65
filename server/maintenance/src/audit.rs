//! Deletes old entries of the audit log.

use eider_core::automatic::{AUDIT_DAYS, AUDIT_ENTRIES, Pace};
use eider_storage::{AuditEntry, AuditShare, Cause, Error, Storage};
use tokio::time::sleep;

use super::{PAUSE, ROWS_PER_STEP, until_done};

/// Applies `admin.audit_days` and `admin.audit_entries`, and returns the number of deleted entries.
pub(super) async fn sweep(storage: &dyn Storage, pace: &Pace) -> Result<u64, Error> {
    let before = oldest_to_keep(pace);
    let rows =
        until_done(|| storage.audit_sweep(&before, ROWS_PER_STEP, Cause::Rule(AUDIT_DAYS))).await?;
    Ok(rows + trim(storage, pace).await?)
}

/// The id below which entries have expired.
fn oldest_to_keep(pace: &Pace) -> String {
    let cutoff = pace.cutoff(AUDIT_DAYS);
    cutoff.map(AuditEntry::id_prefix).unwrap_or_default()
}

/// Deletes the entries beyond `admin.audit_entries`.
async fn trim(storage: &dyn Storage, pace: &Pace) -> Result<u64, Error> {
    let Some(limit) = pace.limit(AUDIT_ENTRIES) else {
        return Ok(0);
    };
    let mut dropped = 0;
    for (share, mut excess) in excesses(storage.audit_counts().await?, limit) {
        while excess > 0 {
            let rows = excess.min(i64::from(ROWS_PER_STEP));
            dropped += storage
                .audit_drop(&share, rows as u32, Cause::Rule(AUDIT_ENTRIES))
                .await?;
            excess -= rows;
            sleep(PAUSE).await;
        }
    }
    Ok(dropped)
}

/// Each share with the number of entries that it loses. The limit is divided among the hosts, and each host's part among its
/// shares, so that no tenant can push out another one's entries, and no operation those of another.
pub(super) fn excesses(mut shares: Vec<AuditShare>, limit: u32) -> Vec<(AuditShare, i64)> {
    shares.sort();
    let hosts: Vec<&[AuditShare]> = shares
        .chunk_by(|one, other| one.host == other.host)
        .collect();
    let entries_of_host =
        |host: &&[AuditShare]| host.iter().map(|share| share.entries).sum::<i64>();

    let mut all = Vec::new();
    for (host, capacity) in divide(i64::from(limit), hosts, entries_of_host) {
        for (share, kept) in divide(capacity, host.to_vec(), |share| share.entries) {
            let excess = share.entries - kept;
            all.push((share, excess));
        }
    }
    all
}

/// Each rival with the number of entries that it keeps. Starting with the smallest, each keeps at most an equal part of the
/// remaining capacity.
fn divide<T>(mut capacity: i64, mut rivals: Vec<T>, entries: impl Fn(&T) -> i64) -> Vec<(T, i64)> {
    rivals.sort_by_key(&entries);
    let count = rivals.len();
    let mut parts = Vec::new();
    for (at, rival) in rivals.into_iter().enumerate() {
        let kept = (capacity / (count - at) as i64).min(entries(&rival));
        capacity -= kept;
        parts.push((rival, kept));
    }
    parts
}

#[cfg(test)]
mod tests {
    use eider_config::Config;
    use eider_storage::Timestamp;

    use super::*;

    #[test]
    fn floods_displace_only_their_own_kind() {
        let share = |host: &str, operation: &str, has_failed, entries| AuditShare {
            host: Some(host.to_owned()),
            operation: operation.to_owned(),
            has_failed,
            entries,
        };
        let messages = share("one", "message-send", false, 5_000);
        let failures = share("one", "user-add", true, 6_000);
        let shares = vec![
            messages.clone(),
            share("two", "message-send", false, 500),
            share("one", "user-add", false, 100),
            failures.clone(),
        ];
        let mut losses = excesses(shares, 1_000);
        losses.retain(|(_, excess)| *excess > 0);
        assert_eq!(losses, [(messages, 4_800), (failures, 5_800)]);
    }

    #[test]
    fn entries_expire_only_if_the_time_is_known() {
        let day = |number: i64| Timestamp((20_000 + number) * 86_400_000_000);
        let id = AuditEntry::id_prefix(day(0));
        // By default, entries are kept for 365 days.
        for (days, is_kept) in [(None, true), (Some(364), true), (Some(366), false)] {
            let oldest = oldest_to_keep(&Pace::configured(&Config::default(), days.map(day)));
            assert_eq!(id >= oldest, is_kept, "{days:?}");
        }
    }
}

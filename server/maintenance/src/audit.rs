//! Deletes old entries of the audit log.

use eider_core::automatic::{AUDIT_DAYS, AUDIT_ENTRIES, Pace};
use eider_storage::{AuditEntry, Cause, Error, Storage};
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

/// Deletes the entries beyond `admin.audit_entries`. The hosts with the most entries lose their oldest, so that no tenant can
/// push another one's out.
async fn trim(storage: &dyn Storage, pace: &Pace) -> Result<u64, Error> {
    let Some(limit) = pace.limit(AUDIT_ENTRIES) else {
        return Ok(0);
    };
    let mut counts = storage.audit_counts().await?;
    counts.sort_by_key(|(_, count)| *count);
    let (mut capacity_left, mut dropped) = (i64::from(limit), 0);
    // Starting with the host that has the fewest entries, each keeps at most an equal share of the remaining capacity.
    for (at, (host, count)) in counts.iter().enumerate() {
        let kept = (capacity_left / (counts.len() - at) as i64).min(*count);
        capacity_left -= kept;
        let mut excess = count - kept;
        while excess > 0 {
            let rows = excess.min(i64::from(ROWS_PER_STEP));
            dropped += storage
                .audit_drop(host.as_deref(), rows as u32, Cause::Rule(AUDIT_ENTRIES))
                .await?;
            excess -= rows;
            sleep(PAUSE).await;
        }
    }
    Ok(dropped)
}

#[cfg(test)]
mod tests {
    use eider_config::Config;
    use eider_storage::Timestamp;

    use super::*;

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

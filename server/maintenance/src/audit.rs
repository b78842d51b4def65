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

/// Each share with the number of entries that it loses. The limit applies to the entries of messages and to all others
/// separately. The hosts with the most entries lose theirs, so that no tenant can push another one's out.
pub(super) fn excesses(mut shares: Vec<AuditShare>, limit: u32) -> Vec<(AuditShare, i64)> {
    shares.sort_by_key(|share| (share.is_of_messages, share.entries));
    let mut all = Vec::new();
    for rivals in shares.chunk_by(|one, other| one.is_of_messages == other.is_of_messages) {
        // Starting with the host that has the fewest entries, each keeps at most an equal part of the remaining capacity.
        let mut capacity_left = i64::from(limit);
        for (at, share) in rivals.iter().enumerate() {
            let kept = (capacity_left / (rivals.len() - at) as i64).min(share.entries);
            capacity_left -= kept;
            all.push((share.clone(), share.entries - kept));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use eider_config::Config;
    use eider_storage::Timestamp;

    use super::*;

    #[test]
    fn messages_displace_only_the_messages_of_their_own_host() {
        let share = |host: &str, is_of_messages, entries| AuditShare {
            host: Some(host.to_owned()),
            is_of_messages,
            entries,
        };
        let flood = share("one", true, 5_000);
        let shares = vec![
            share("one", false, 900),
            flood.clone(),
            share("two", true, 100),
        ];
        let mut losses = excesses(shares, 1_000);
        losses.retain(|(_, excess)| *excess > 0);
        assert_eq!(losses, [(flood, 4_100)]);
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

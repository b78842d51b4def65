//! Applies the retention and quota of archives (XEP-0313 §3.2) to the accounts and rooms of a host.

use eider_base::retry;
use eider_config::Host;
use eider_core::automatic::{Pace, QUOTA_MESSAGES, RETENTION_DAYS, retention_of};
use eider_muc::RoomConfig;
use eider_storage::{
    AccountId, ArchiveRetention, Cause, Error, Position, RoomRecord, RoomsListed, Storage,
    Timestamp,
};

use super::{PAUSE, ROWS_PER_STEP};

pub(super) const OWNERS_PER_STEP: u32 = 200;

/// The time of the oldest message to keep. There is none if `days` is 0, or if the clock is not trusted.
fn oldest_to_keep(days: u32, now: Option<Timestamp>) -> Option<Timestamp> {
    now.filter(|_| days > 0)
        .map(|now| now.minus_seconds(u64::from(days) * 86_400))
}

/// The retention and quota for the archives of a host.
pub(super) fn of_host(pace: &Pace, host: &Host) -> ArchiveRetention {
    ArchiveRetention {
        not_before: pace.cutoff(&retention_of(&host.name)),
        rows_max: pace.limit(QUOTA_MESSAGES).map(u64::from),
    }
}

/// The retention and quota for a room's archive. A room's owners can shorten the retention of its host, but not extend it.
pub(super) fn of_room(
    room: &RoomRecord,
    host: ArchiveRetention,
    now: Option<Timestamp>,
) -> ArchiveRetention {
    let config: RoomConfig = serde_json::from_slice(&room.settings.config).unwrap_or_default();
    ArchiveRetention {
        not_before: host
            .not_before
            .max(oldest_to_keep(config.retention_days, now)),
        ..host
    }
}

pub(super) async fn retain_accounts(
    storage: &dyn Storage,
    host: &str,
    keep: ArchiveRetention,
) -> Result<u64, Error> {
    if keep == ArchiveRetention::default() {
        return Ok(0);
    }
    let (mut rows, mut after) = (0, None::<String>);
    loop {
        let page = storage
            .account_list(host, after.as_deref(), None, OWNERS_PER_STEP)
            .await?;
        let Some(last) = page.last() else {
            return Ok(rows);
        };
        after = Some(last.localpart.clone());
        let owners: Vec<_> = page.iter().map(|account| (account.id, keep)).collect();
        rows += retain_all(storage, host, owners).await?;
    }
}

pub(super) async fn retain_rooms(
    storage: &dyn Storage,
    service: &str,
    keep: ArchiveRetention,
    now: Option<Timestamp>,
) -> Result<u64, Error> {
    let (mut rows, mut after) = (0, None::<String>);
    loop {
        let page = storage
            .room_list(service, RoomsListed::All, after.as_deref(), OWNERS_PER_STEP)
            .await?;
        let Some(last) = page.last() else {
            return Ok(rows);
        };
        after = Some(last.name.clone());
        let owners: Vec<_> = page
            .iter()
            .map(|room| (room.id, of_room(room, keep, now)))
            .collect();
        rows += retain_all(storage, service, owners).await?;
    }
}

/// Deletes the expired copies in abuse reports. A room's own retention does not apply, because its owner may be the writer.
pub(super) async fn retain_reported(
    storage: &dyn Storage,
    host: &str,
    keep: ArchiveRetention,
) -> Result<u64, Error> {
    let Some(before) = keep.not_before else {
        return Ok(0);
    };

    let mut rows = 0;
    loop {
        let step =
            storage.report_copies_expire(host, before, ROWS_PER_STEP, Cause::Rule(RETENTION_DAYS));
        match step.await? {
            0 => return Ok(rows),
            deleted => rows += deleted,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Applies retention and quota to several archives. An archive that is unreadable, or in an archive database that is down, does not
/// stop the others.
async fn retain_all(
    storage: &dyn Storage,
    host: &str,
    mut owners: Vec<(AccountId, ArchiveRetention)>,
) -> Result<u64, Error> {
    owners.retain(|(_, keep)| *keep != ArchiveRetention::default());
    if owners.is_empty() {
        return Ok(0);
    }
    let due = storage.archive_due(&owners).await?;
    owners.retain(|(owner, _)| due.contains(owner));
    let (mut rows, mut failure) = (0, None);
    for (owner, keep) in owners {
        match retain(storage, owner, keep, Cause::Rule(RETENTION_DAYS)).await {
            Ok(deleted) => rows += deleted,
            Err(error) => {
                storage.ping().await?;
                retry::report_if_permanent("apply retention and quota to an archive", &error);
                failure = Some((owner.0, error));
            }
        }
    }
    if let Some((owner, error)) = failure {
        tracing::warn!(%error, owner, host, "cannot apply retention and quota to an archive");
    }
    Ok(rows)
}

/// Deletes the messages of one archive beyond `keep` in small steps, and returns their number.
pub async fn retain(
    storage: &dyn Storage,
    owner: AccountId,
    keep: ArchiveRetention,
    cause: Cause,
) -> Result<u64, Error> {
    let mut rows = 0;
    loop {
        let step = storage
            .archive_retain(owner, keep, ROWS_PER_STEP, cause)
            .await?;
        rows += step.rows_deleted;
        if !step.more {
            remove_deleted_texts(storage, owner).await?;
            return Ok(rows);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Deletes the texts that were kept for administrators, if their rows are gone.
async fn remove_deleted_texts(storage: &dyn Storage, owner: AccountId) -> Result<(), Error> {
    let mut after = Position(0);
    loop {
        let kept = storage
            .deleted_text_below_floor(owner, after, ROWS_PER_STEP)
            .await?;
        let Some(last) = kept.last() else {
            return Ok(());
        };
        after = *last;

        // Undelivered messages outlast retention, and a restore raises the floor above existing rows.
        let exists = storage.archive_exists(owner, &kept).await?;
        let gone = kept.iter().zip(exists).filter(|(_, exists)| !exists);
        let gone = Vec::from_iter(gone.map(|(pos, _)| *pos));
        storage
            .deleted_text_remove(owner, &gone, Cause::Consequence)
            .await?;
    }
}

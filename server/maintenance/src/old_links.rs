//! Closes the invitation links by which a member who was disabled or banned before 0.7.0 could return with a new account.
//!
//! Those releases changed no link. They stored when an account was disabled, but not a ban's time. Repeating a step does no harm.

use eider_core::account::changes::{Account, Mark};
use eider_storage::{AccountFilter, DisabledBy, Error, KnownLinks, Storage, Timestamp};

use super::{PAUSE, ROWS_PER_STEP};

/// Includes the hosts that are not served, because no setting matters here.
pub(super) async fn close(storage: &dyn Storage, upgraded_at: Timestamp) -> Result<(), Error> {
    storage.invitation_exclude_banned(upgraded_at).await?;
    for host in storage.erasure_hosts().await? {
        close_for_host(storage, &host).await?;
    }
    Ok(())
}

async fn close_for_host(storage: &dyn Storage, host: &str) -> Result<(), Error> {
    let filter = AccountFilter {
        disabled_by: Some(DisabledBy::Administrator),
        ..AccountFilter::default()
    };
    let mut after: Option<String> = None;
    loop {
        let page = storage
            .account_select(host, after.as_deref(), &filter, ROWS_PER_STEP)
            .await?;
        let Some(last) = page.last() else {
            return Ok(());
        };
        after = Some(last.localpart.clone());

        for found in page {
            let account = Account {
                localpart: found.localpart,
                host: found.host,
            };
            // Without the time, for example after an import, it is unknown whether she was given any link.
            if let Some(since) = Mark::Disabled(&account).get(storage).await? {
                let links = KnownLinks::UpTo(since);
                storage.invitation_exclude_account(found.id, links).await?;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

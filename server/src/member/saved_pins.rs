//! Keeps a copy of the pins in the database, and restores it in a cluster that has replaced a lost one.
//!
//! A *pin* fixes a slot to one member.

use std::sync::Arc;
use std::time::Duration;

use eider_admin::commands::ClusterCommands as _;
use eider_admin::commands::StatusFrom;
use eider_admin::protocol::{ClusterStatus, Failure};
use eider_tls::Seal;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::Member;

/// The database entry with the pins, encrypted with a key derived from the join secret.
pub(super) const KEY: &str = "cluster_pins";
pub(super) const PURPOSE: &str = "eider pins";
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long a new cluster waits for its members before it puts the pins of several old members on one.
const JOIN_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(PartialEq, Serialize, Deserialize)]
struct SavedPins {
    cluster: String,
    /// The number of members that were up.
    size: usize,
    members: Vec<MemberPins>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct MemberPins {
    address: String,
    names: Vec<String>,
}

impl SavedPins {
    fn of(status: ClusterStatus) -> SavedPins {
        let size = status.members.iter().filter(|member| member.up).count();
        let members = status
            .members
            .into_iter()
            .filter(|member| !member.pinned.is_empty());
        let members = members.map(|member| MemberPins {
            address: member.address,
            names: member.pinned,
        });
        SavedPins {
            cluster: status.cluster,
            size,
            members: members.collect(),
        }
    }
}

/// Restores and saves the pins once this member is the keeper.
pub(super) async fn keep(member: Arc<Member>) {
    let _ = member
        .is_keeper
        .subscribe()
        .wait_for(|is_keeper| *is_keeper)
        .await;
    let seal = Seal::of(&member.setup.secrets, PURPOSE);
    while let Err(failure) = restore_and_save(&member, &seal).await {
        tracing::debug!("cannot save the pins in the database: {}", failure.what);
        sleep(POLL_INTERVAL).await;
    }
}

async fn restore_and_save(member: &Member, seal: &Seal) -> Result<(), Failure> {
    let sealed = member.storage.meta_get(KEY).await?;
    let text = sealed.and_then(|sealed| seal.open(&sealed));
    let mut saved: Option<SavedPins> = text.and_then(|text| serde_json::from_str(&text).ok());
    let mut waited = Duration::ZERO;
    loop {
        sleep(POLL_INTERVAL).await;
        let mut current = SavedPins::of(
            member
                .cluster_commands
                .status(StatusFrom::ThisMember)
                .await?,
        );
        if let Some(lost) = saved
            .as_ref()
            .filter(|saved| saved.cluster != current.cluster)
        {
            waited += POLL_INTERVAL;
            if current.size < lost.size && waited < JOIN_TIMEOUT {
                continue;
            }
            restore(member, &lost.members).await?;
            current = SavedPins::of(
                member
                    .cluster_commands
                    .status(StatusFrom::ThisMember)
                    .await?,
            );
        }
        let current = Some(current).filter(|pins| !pins.members.is_empty());
        match &current {
            _ if current == saved => {}
            Some(pins) => {
                let text = serde_json::to_string(pins).expect("pins are plain data");
                member.storage.meta_set(KEY, &seal.seal(&text)).await?;
            }
            None => _ = member.storage.meta_remove(KEY).await?,
        }
        saved = current;
    }
}

/// Pins the names of each old member to the member at its address. If there is none, the members at other addresses take turns.
async fn restore(member: &Member, lost: &[MemberPins]) -> Result<(), Failure> {
    let mut running = member
        .cluster_commands
        .status(StatusFrom::ThisMember)
        .await?
        .members;
    running.retain(|new| new.up);
    running.sort_by_key(|new| lost.iter().any(|old| old.address == new.address));
    let mut substitutes = running.iter().cycle();
    for old in lost {
        let same = running.iter().find(|new| new.address == old.address);
        let Some(new) = same.or_else(|| substitutes.next()) else {
            continue;
        };
        for name in &old.names {
            if running.iter().any(|new| new.pinned.contains(name)) {
                continue;
            }
            if let Err(failure) = member.cluster_commands.pin(name, Some(&new.member)).await {
                tracing::warn!("cannot restore the pin of {name}: {}", failure.what);
            }
        }
    }
    Ok(())
}

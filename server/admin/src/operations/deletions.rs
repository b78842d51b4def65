//! Operations on what Eider leaves to the operator: large deletions that wait, and decisions that are still open.

use std::collections::BTreeMap;
use std::time::Duration;

use eider_config::{Config, Host};
use eider_maintenance::pace::Record;
use eider_maintenance::waiting::WaitingDeletions;
use eider_maintenance::{pace, waiting};
use eider_storage::{AccountFilter, AccountSource, Error, OwnPassword, Storage};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{Context, Declaration, Entry, Needs, Operation, Placement};
use crate::protocol::Failure;

/// How long a command waits for the counts. The alert gets them later.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);
/// The rooms without an owner that are listed for one host.
const ROOMS_MAX: u32 = 20;
/// The open rooms that are listed for one host.
const OPEN_ROOMS_MAX: u32 = 1_000;

pub(super) const OPERATIONS: &[Entry] =
    &[Entry::of::<DeletionsConfirm>(), Entry::of::<DecisionList>()];

inputs! {
    /// Ends the wait of the deletions that follow from a lower limit, an import or a step of the clock.
    pub struct DeletionsConfirm {
        /// Only shows what waits.
        #[serde(default)]
        pub dry_run: bool,
    }

    /// Lists the decisions that Eider does not make by itself.
    pub struct DecisionList {}
}

/// What the operator still has to decide.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct OpenDecisions {
    /// Some of the persistent rooms that have no owner.
    pub ownerless_rooms: Vec<String>,
    /// The rooms that have members although anybody can enter them, up to 1,000 for each host.
    #[serde(default)]
    pub open_rooms: Vec<String>,
    /// The rooms of shared groups that have other members too, each with some of those.
    #[serde(default)]
    pub room_outsiders: BTreeMap<String, Vec<String>>,
    /// The channels for everybody that some accounts are not members of yet.
    #[serde(default)]
    pub incomplete_channels: Vec<String>,
    /// The hosts that have accounts of an account source, but no source.
    #[serde(default)]
    pub hosts_without_source: Vec<String>,
    /// Those of them on which passwords from before the source work again.
    #[serde(default)]
    pub hosts_with_old_passwords: Vec<String>,
}

/// Whether a host without a source has an account that a source has managed, and that the operator has not declared local.
/// With `own_password`, only accounts whose password is in that state count.
async fn has_lost_source(
    storage: &dyn Storage,
    host: &Host,
    own_password: Option<OwnPassword>,
) -> Result<bool, Error> {
    if host.source.kind.is_some() {
        return Ok(false);
    }
    let declared = &host.source.local_accounts;
    let limit = u32::try_from(declared.len() + 1).unwrap_or(u32::MAX);
    for source in AccountSource::ALL {
        if source == AccountSource::Local {
            continue;
        }
        let filter = AccountFilter {
            source: Some(source),
            own_password,
            ..AccountFilter::default()
        };
        let accounts = storage
            .account_select(&host.name, None, &filter, limit)
            .await?;
        if accounts
            .iter()
            .any(|account| !declared.contains(&account.localpart))
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// What waits with this configuration.
pub(super) async fn waiting_now(
    storage: &dyn Storage,
    config: &Config,
) -> Result<WaitingDeletions, Error> {
    let record = Record::read(storage, config).await?;
    let counted = timeout(COUNT_TIMEOUT, waiting::count(storage, config, &record)).await;
    Ok(WaitingDeletions {
        counts: counted.ok().and_then(Result::ok),
        ..waiting::describe(&record)
    })
}

impl Operation for DeletionsConfirm {
    type Output = WaitingDeletions;
    // The keeper's clock and configuration are those that count.
    const DECLARATION: Declaration = Declaration::changes("server", "deletions-confirm")
        .freeing_space()
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .control_socket_only();
    audit!(dry_run);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let found = waiting_now(context.storage(), &context.config).await?;
        if !self.dry_run {
            pace::confirm(context.storage(), &context.config).await?;
        }
        Ok(found)
    }
}

impl Operation for DecisionList {
    type Output = OpenDecisions;
    const DECLARATION: Declaration = Declaration::reads("server", "decision-list")
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (storage, config) = (context.storage(), &*context.config);
        let mut open = OpenDecisions {
            incomplete_channels: crate::groups::channels::incomplete(storage, config).await?,
            ..OpenDecisions::default()
        };
        for host in &config.hosts {
            let service = host.rooms_domain();
            for name in storage.room_list_ownerless(&service, ROOMS_MAX).await? {
                open.ownerless_rooms.push(format!("{name}@{service}"));
            }
            for name in eider_muc::open_with_members(storage, &service, OPEN_ROOMS_MAX).await? {
                open.open_rooms.push(format!("{name}@{service}"));
            }
            let outsiders = crate::groups::outsiders::of_host(storage, &host.name);
            open.room_outsiders.extend(outsiders.await?);
            if has_lost_source(storage, host, None).await? {
                open.hosts_without_source.push(host.name.clone());
                if has_lost_source(storage, host, Some(OwnPassword::Current)).await? {
                    open.hosts_with_old_passwords.push(host.name.clone());
                }
            }
        }
        Ok(open)
    }
}

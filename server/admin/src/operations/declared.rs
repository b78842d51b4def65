//! Operations on the accounts, groups, rooms and tokens that the configuration declares.

use std::path::PathBuf;
use std::time::Duration;

use eider_base::tasks;
use eider_config::{Config, Sources};
use eider_core::peers::FeatureLevel;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::{Caller, Context, Declaration, Entry, Needs, Operation, Placement};
use crate::declared::plan::{Failures, plan};
use crate::declared::stored::Stored;
use crate::declared::{apply, members, validate};
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ConfigPlan>(),
    Entry::of::<ConfigStatus>(),
    Entry::of::<ConfigApply>(),
];

/// How long a reload waits for the declarations. It must also work while the database is down.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(20);
/// A member's new digest takes a moment to reach the keeper.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const ATTEMPTS: u32 = 50;

inputs! {
    /// Compares the declarations in the configuration file, as it is now, with the database.
    pub struct ConfigPlan {
        /// The file to read instead of the server's own.
        #[schema(value_type = Option<String>)]
        pub file: Option<PathBuf>,
    }

    /// Compares the declarations in effect with the database. Failed changes count as conflicts.
    pub struct ConfigStatus {}

    /// Applies the declarations in effect now, and returns the conflicts.
    pub struct ConfigApply {}
}

/// The difference between the declarations and the database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ConfigChanges {
    /// What the server changes, in that order.
    pub changes: Vec<PlannedChange>,
    /// What it leaves as it is.
    pub conflicts: Vec<Conflict>,
}

/// One operation of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PlannedChange {
    /// The declaration, for example `account bot@example.org`.
    pub entry: String,
    /// The operation's name, as in the audit log.
    pub operation: String,
    /// Its description.
    pub what: String,
}

/// A part of a declaration that is not applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Conflict {
    /// The declaration, for example `account bot@example.org`.
    pub entry: String,
    /// What is in its way.
    pub what: String,
    /// How to resolve that.
    pub cure: String,
}

impl Conflict {
    pub fn line(&self) -> String {
        let Conflict { entry, what, cure } = self;
        format!("conflict: {entry}: {what}. Fix: {cure}")
    }
}

async fn compare(
    context: &Context,
    config: &Config,
    failures: &Failures,
) -> Result<ConfigChanges, Failure> {
    let stored = Stored::read(context.storage(), config).await?;
    Ok(plan(config, &stored, failures).describe())
}

impl Operation for ConfigPlan {
    type Output = ConfigChanges;
    const DECLARATION: Declaration = Declaration::reads("server", "config-plan")
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let Ok(live) = context.live() else {
            return compare(context, &context.config, &Failures::new()).await;
        };
        // The server reads the file, because the command may lack its credentials.
        let own = live.reloader.sources().clone();
        let sources = Sources {
            file: self.file.or(own.file.clone()),
            ..own
        };
        let loaded = tasks::compute(move || sources.load().and_then(validate)).await;
        let config = loaded.map_err(|e| Failure::new(FailureKind::Configuration, e.to_string()))?;
        let config = crate::hosts::offline_config(context.storage(), config).await?;
        compare(context, &config, &Failures::new()).await
    }
}

impl Operation for ConfigStatus {
    type Output = ConfigChanges;
    const DECLARATION: Declaration = Declaration::reads("server", "config-status")
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        compare(context, &context.config, &apply::last_failures()).await
    }
}

impl Operation for ConfigApply {
    type Output = Vec<Conflict>;
    const DECLARATION: Declaration = Declaration::changes("server", "config-apply")
        .on(Placement::Keeper)
        .unaudited()
        .control_socket_only();

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        for _ in 0..ATTEMPTS {
            if let Some(applied) = apply::pass(context.commands.clone()).await? {
                return Ok(applied.conflicts);
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(members_differ())
    }
}

fn members_differ() -> Failure {
    Failure::new(
        FailureKind::Failed,
        "the members do not all declare the same",
    )
}

/// Waits until a reloaded configuration is applied, and returns a line for each part that is not. `before` is the one it replaced.
pub(super) async fn after_reload(context: &Context, before: &Config) -> Vec<String> {
    let (commands, config) = (&context.commands, context.commands.config.get());
    if !before.has_declarations() && !config.has_declarations() {
        return Vec::new();
    }
    let applying = async {
        let are_alike = loop {
            let digests = members::Digests::read(commands).await?;
            if digests
                .is_published(context.storage(), &commands.config.get())
                .await?
            {
                break digests.are_alike();
            }
            sleep(POLL_INTERVAL).await;
        };
        let peers = &context.live()?.accounts.sessions.peers;
        if !are_alike || !peers.all_support(FeatureLevel::V0_7) {
            return Err(members_differ());
        }
        commands.call(Caller::MEMBER, ConfigApply {}, drop).await
    };
    match timeout(RELOAD_TIMEOUT, applying).await {
        Ok(Ok(conflicts)) => conflicts.iter().map(Conflict::line).collect(),
        Ok(Err(failure)) => vec![format!("the declarations are applied later: {failure}")],
        Err(_) => vec!["the declarations are still being applied".to_owned()],
    }
}

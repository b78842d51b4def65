//! The operation behind `eider user rebind`. It binds an account from an external source, such as LDAP, to the subject of whoever
//! has its user name now.

use eider_config::sources::SourceKind;
use eider_core::account::changes;
use eider_core::account::changes::{Account, Change};
use eider_core::account::sourced::binding::{has_lapsed, subject};
use eider_core::account::sourced::{self_named, unclaimed};
use eider_sources::{Found, HostSource, Steps};
use eider_storage::{AccountSummary, DisabledBy, StatusUpdate};
use eider_xmpp::jid::prepare_domain;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation, Placement, sources};
use crate::groups;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<UserRebind>()];

/// The accounts that are read at once.
const PAGE: u32 = 200;

inputs! {
    /// Gives accounts, with their data, to the people who have their names in the account source now.
    pub struct UserRebind {
        /// An account's bare JID, or a host for its enabled accounts and its groups.
        pub target: String,
        /// For a host: also its disabled accounts, which may be those of people who have left.
        pub include_disabled: Option<bool>,
    }
}

/// The numbers of accounts, by what was done with them.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Rebound {
    /// Bound to another id, or released for the next sign-in.
    pub rebound: u64,
    /// Already bound as the source shows them.
    pub unchanged: u64,
    /// Left alone, because the source has no such name or they are local accounts.
    pub absent: u64,
    /// Left alone although their id differs, because they are disabled.
    pub disabled: u64,
}

/// One run of the operation.
struct Rebinding<'a> {
    context: &'a Context,
    source: HostSource,
    include_disabled: bool,
    counts: Rebound,
}

impl Rebinding<'_> {
    /// Binds one account to the id that the source has for its name now, and counts the outcome. An account that the source had
    /// disabled is enabled again if that person is active.
    async fn account(&mut self, stored: AccountSummary) -> Result<(), Failure> {
        let (context, source, steps) = (self.context, &self.source, Steps::default());
        let account = Account {
            localpart: stored.localpart,
            host: stored.host,
        };
        let jid = account.jid();
        let found = if source.settings.local_accounts.contains(&account.localpart) {
            Ok(Found::Absent)
        } else {
            source.look_up(&account.localpart, &steps).await
        };
        let found = found.map_err(|fault| {
            let what = format!("stopped at {jid}, because the source failed: {fault}");
            Failure::new(FailureKind::Failed, what)
                .hint("run the command again when `eider check` passes")
        })?;
        let new = match &found {
            Found::Exists(person) | Found::Disabled(person) => subject(source.kind, person),
            // The source has no lookups. Clear the subject, so that the next login binds the account.
            Found::CannotTell => None,
            Found::Absent => {
                self.counts.absent += 1;
                return Ok(());
            }
        };
        let (storage, id, status) = (context.storage(), stored.id, &stored.status);
        let is_waiting = self_named::awaits_rebind(storage, &account, id, status).await?;
        let offered =
            unclaimed::offered_at(storage, source.kind, &account.host, id, status).await?;
        let needs_renewal = has_lapsed(status) || offered.is_some();
        if new == status.subject && !is_waiting && !needs_renewal {
            self.counts.unchanged += 1;
            return Ok(());
        }
        if stored.disabled && !self.include_disabled {
            self.counts.disabled += 1;
            return Ok(());
        }
        if source.kind == SourceKind::Oidc {
            unclaimed::offer(storage, &account.host, id).await?;
        }
        let update = StatusUpdate::Rebind(new);
        storage.account_update(id, &update, &[]).await?;
        storage.account_set_absent(id, None).await?;
        if is_waiting {
            self_named::confirm(storage, &account.host, id).await?;
        }
        tracing::info!(account = jid, "account rebound by command");
        self.counts.rebound += 1;
        if matches!(found, Found::Exists(_)) && status.disabled_by == Some(DisabledBy::Source) {
            let enable = Change::Update(StatusUpdate::DisabledBySource(false));
            let (changes, config) = (context.accounts(), context.config.clone());
            changes.change(config, account, enable, None).await?;
        }
        Ok(())
    }

    /// Rebinds all accounts of a host, and then its groups.
    async fn host(&mut self, host: &str) -> Result<(), Failure> {
        let (storage, mut after) = (self.context.storage(), None::<String>);
        loop {
            let page = storage
                .account_list(host, after.as_deref(), None, PAGE)
                .await?;
            let Some(last) = page.last() else { break };
            after = Some(last.localpart.clone());
            for stored in page {
                self.account(stored).await?;
            }
        }
        // A group with a room is not taken over by a directory entry with another id, whose members would get the room's history.
        // Clear the id of such groups, so that the next read of the directory binds each to the entry that has its name now.
        let _editing = groups::lock_editing(host).await;
        for mut group in groups::list(storage, host, "", usize::MAX).await? {
            if group.room.is_some() && group.entry_id.take().is_some() {
                storage.group_put(host, &group.name, Some(&group)).await?;
            }
        }
        Ok(())
    }
}

impl Operation for UserRebind {
    type Output = Rebound;
    const DECLARATION: Declaration = Declaration::changes("accounts", "user-rebind")
        .on(Placement::Keeper)
        .needs(Needs::Database)
        .title("Rebind to account source")
        .warning("Whoever has the name in the account source now can read the account's messages.");
    audit!(target, include_disabled);

    /// Only administrators of the whole server may run this, because a source's errors reveal the server's configuration.
    fn concerns(&self) -> Vec<&str> {
        Vec::new()
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let target = self.target.as_str();
        let account = target
            .contains('@')
            .then(|| context.account(target))
            .transpose()?;
        let host = match &account {
            Some(account) => account.host.clone(),
            None => prepare_domain(target).map_or_else(|_| target.to_owned(), String::from),
        };
        context.require_host(&host)?;
        let mut rebinding = Rebinding {
            context,
            source: sources::open(&context.config, &host)?,
            include_disabled: account.is_some() || self.include_disabled == Some(true),
            counts: Rebound::default(),
        };
        let Some(account) = account else {
            rebinding.host(&host).await?;
            return Ok(rebinding.counts);
        };
        let jid = account.jid();
        let stored = context
            .storage()
            .account_show(&host, &account.localpart)
            .await?;
        let stored = stored.ok_or_else(|| changes::Error::Missing(jid.clone()))?;
        rebinding.account(stored).await?;
        if rebinding.counts.absent > 0 {
            let what = format!("{jid} is not a user of the host's account source");
            return Err(
                Failure::new(FailureKind::NotFound, what).hint(format!("eider user test {jid}"))
            );
        }
        Ok(rebinding.counts)
    }
}

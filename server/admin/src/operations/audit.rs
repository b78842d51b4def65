//! The operation that reads the audit log.

use eider_core::account::changes::Mark;
use eider_storage::AuditEntry;
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Context, Declaration, Entry, Limit, Needs, Operation, Paging};
use crate::accounts::date;
use crate::audit::RequestId;
use crate::protocol::{Failure, FailureKind};

const DEFAULT_ENTRIES: u32 = 100;
pub const ENTRIES_MAX: u32 = 1_001;

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<AuditList>()];

inputs! {
    /// Lists entries of the audit log, newest first.
    pub struct AuditList {
        /// Only the entries of this host, which may have been removed; by default, all.
        pub host: Option<String>,
        /// Only the entries of the API request that had this `X-Request-Id`.
        pub request_id: Option<String>,
        /// Continues after the entry with this id.
        pub after: Option<String>,
        /// The maximum number to list: 100 by default, and at most 1,001.
        pub limit: Option<u32>,
    }
}

/// One entry of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct AuditInfo {
    /// Its id, for continuing the list.
    pub id: String,
    /// When the request arrived: `2026-03-01T12:00:00Z`.
    pub at: String,
    /// Who sent it: a bare JID, `token NAME`, `link ID` or `system user`.
    pub caller: String,
    /// `control-socket`, `ad-hoc`, `api`, `console`, or `server` for an automatic action.
    pub front_end: String,
    /// The caller's IP address.
    pub address: Option<String>,
    /// The name of the operation, or `console-login`, `console-logout` or `api-login`.
    pub operation: String,
    /// Its arguments, without secrets and message texts.
    pub arguments: Value,
    /// The host that it concerns; null for the whole server.
    pub host: Option<String>,
    /// `done`, `refused`, `failed`, or `unknown` if it is still running or its process stopped.
    pub outcome: String,
    /// The reason for a refusal, the kind of a failure, or the name and the owner of a deleted file.
    pub detail: Option<String>,
    /// The `X-Request-Id` of its API request; null for other front ends.
    #[serde(default)]
    pub request_id: Option<String>,
}

impl From<AuditEntry> for AuditInfo {
    fn from(entry: AuditEntry) -> Self {
        Self {
            request_id: RequestId::of(&entry).map(|id| id.as_str().to_owned()),
            id: entry.id,
            at: date(entry.at),
            caller: entry.caller,
            front_end: entry.front_end,
            address: entry.address,
            operation: entry.operation,
            arguments: serde_json::from_str(&entry.arguments).unwrap_or_default(),
            host: entry.host,
            outcome: entry.outcome.unwrap_or_else(|| "unknown".to_owned()),
            detail: entry.detail,
        }
    }
}

/// Normalises the name of a host, which need not be served any more.
pub(super) fn domain(host: Option<String>) -> Result<Option<String>, Failure> {
    let Some(host) = host else { return Ok(None) };
    match BareJid::new(None, &host) {
        Ok(jid) => Ok(Some(jid.domain().to_owned())),
        Err(_) => Err(Failure::new(
            FailureKind::Usage,
            format!("{host:?} is not a domain"),
        )),
    }
}

impl Operation for AuditList {
    type Output = Vec<AuditInfo>;
    const DECLARATION: Declaration = Declaration::reads("audit", "audit-list")
        .paged(Paging::By("id"))
        .needs(Needs::Database);
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let host = domain(self.host)?;
        if self
            .after
            .as_ref()
            .is_some_and(|id| !id.chars().all(|c| c.is_ascii_hexdigit()))
        {
            return Err(Failure::new(
                FailureKind::Usage,
                "`after` is not the id of an audit entry",
            ));
        }
        let parse = |text: &str| {
            RequestId::parse(text)
                .ok_or_else(|| Failure::usage(format!("{text:?} is not a request id")))
        };
        let request = self.request_id.as_deref().map(parse).transpose()?;
        let prefix = request.as_ref().map_or("", RequestId::as_str);
        // Without `after`, start at the newest entry with that prefix: ids are hexadecimal, so all digits sort before "g".
        let end = format!("{prefix}g");
        let before = self.after.as_deref().unwrap_or(&end).min(&end);
        let limit = self.limit.unwrap_or(DEFAULT_ENTRIES).min(ENTRIES_MAX);
        let mut entries = context
            .storage()
            .audit_list(host.as_deref(), before, limit)
            .await?;
        entries.retain(|entry| entry.id.starts_with(prefix));
        // If the host was erased and added again, its new administrators must not see the previous owner's entries.
        if context.caller.hosts != Limit::All
            && let Some(host) = &host
            && let Some(erased) = Mark::HostErased(host).get(context.storage()).await?
        {
            entries.retain(|entry| entry.at > erased);
        }
        Ok(entries.into_iter().map(AuditInfo::from).collect())
    }
}

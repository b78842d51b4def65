//! Lists the usage records of the SOCKS5 proxy.

use eider_storage::{Transfer, TransferFilter};
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation, Paging};
use crate::accounts::date;
use crate::paging::{cursor, parse_cursor};
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<TransferList>()];

inputs! {
    /// Lists the usage records of file transfers through the proxy, newest first.
    pub struct TransferList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Only the transfers that were charged to this account.
        pub account: Option<String>,
        /// Only the transfers that started in this month (UTC), for example `2026-03`.
        pub month: Option<String>,
        /// Continues after the item with this cursor, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list.
        pub limit: u32,
    }
}

/// The usage record of one transfer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct TransferInfo {
    /// Its unique id, which the hook event has too.
    pub id: String,
    /// The account that is charged.
    pub account: String,
    /// The other party, as the requester named it.
    pub peer: String,
    /// When it was activated: `2026-03-01T12:00:00Z`.
    pub started: String,
    /// When it ended, unless it is running.
    pub ended: Option<String>,
    /// The bytes relayed in both directions together.
    pub bytes: u64,
    /// `running`, `closed`, `broken`, `idle`, `quota` or `interrupted`.
    pub outcome: String,
    /// The value of `after` that continues the list after this record.
    pub cursor: String,
}

fn info(record: Transfer) -> TransferInfo {
    TransferInfo {
        cursor: cursor(record.started_at, &record.id),
        id: record.id,
        account: record.account,
        peer: record.peer,
        started: date(record.started_at),
        ended: record.outcome.is_some().then(|| date(record.updated_at)),
        bytes: record.bytes,
        outcome: record.outcome.unwrap_or_else(|| "running".to_owned()),
    }
}

fn parse_month(text: &str) -> Result<i64, Failure> {
    let parsed = text.split_once('-').and_then(|(year, month)| {
        let (year, month) = (year.parse::<u16>().ok()?, month.parse::<i64>().ok()?);
        (1..=12)
            .contains(&month)
            .then(|| i64::from(year) * 100 + month)
    });
    parsed.ok_or_else(|| {
        Failure::new(FailureKind::Usage, format!("{text:?} is not a month"))
            .hint("for example, write 2026-03")
    })
}

/// Normalises an account's address or a domain. Neither has to exist, because usage records outlive accounts and hosts.
fn parse_address(text: &str) -> Result<String, Failure> {
    match BareJid::parse(text) {
        Ok(address) => Ok(address.as_str().to_owned()),
        Err(_) => {
            let what = format!("{text:?} is neither an account address nor a domain");
            Err(Failure::new(FailureKind::Usage, what))
        }
    }
}

impl Operation for TransferList {
    type Output = Vec<TransferInfo>;
    const DECLARATION: Declaration = Declaration::reads("transfers", "transfer-list")
        .paged(Paging::By("cursor"))
        .needs(Needs::Database);
    concerns!(host, account);
    audit!(host, account, month);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let filter = TransferFilter {
            host: self.host.as_deref().map(parse_address).transpose()?,
            account: self.account.as_deref().map(parse_address).transpose()?,
            month: self.month.as_deref().map(parse_month).transpose()?,
        };
        let after = self.after.as_deref().map(parse_cursor).transpose()?;
        let found = context.storage().transfer_list(&filter, after, self.limit);
        Ok(found.await?.into_iter().map(info).collect())
    }
}

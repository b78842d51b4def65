//! Reads spam and abuse reports (XEP-0377) for `eider report list`.

use eider_storage::Storage;
use serde::{Deserialize, Serialize};

use super::accounts::date;
use super::paging::{cursor, parse_cursor};
use super::protocol::Failure;

/// One report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ReportInfo {
    /// When: `2026-03-01T12:00:00Z`.
    pub at: String,
    /// Who has reported it: bare JID.
    pub reporter: String,
    /// Who was blocked.
    pub reported: String,
    /// `spam`, `abuse`, or another reason's whole name.
    pub reason: String,
    /// In the words of who has reported it.
    pub text: String,
    /// Ids of the messages, in the archive of who has reported them.
    pub messages: Vec<String>,
    /// The value of `after` that continues the list after this report.
    #[serde(default)]
    pub cursor: String,
}

/// The newest reports of a host, or of all.
///
/// # Errors
/// What the database says.
pub async fn list(
    storage: &dyn Storage,
    host: Option<&str>,
    after: Option<&str>,
    limit: u32,
) -> Result<Vec<ReportInfo>, Failure> {
    let after = after.map(parse_cursor).transpose()?;
    let found = storage.report_list(host, after, limit).await?;
    let info = |report: eider_storage::Report| {
        let reason = report.reason.strip_prefix("urn:xmpp:reporting:");
        ReportInfo {
            cursor: cursor(report.at, &report.id),
            at: date(report.at),
            reporter: report.reporter,
            reported: report.reported,
            reason: reason.unwrap_or(&report.reason).to_owned(),
            text: report.text,
            messages: report.messages,
        }
    };
    Ok(found.into_iter().map(info).collect())
}

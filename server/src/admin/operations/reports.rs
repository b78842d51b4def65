//! Operations on spam and abuse reports.

use eider_storage::ReportMark;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation, Paging};
use crate::admin::paging::parse_cursor;
use crate::admin::protocol::Failure;
use crate::admin::reports::{self, ReportInfo, ReportedMessage};
use crate::clock;

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ReportList>(),
    Entry::of::<ReportShow>(),
    Entry::of::<ReportClose>(),
    Entry::of::<ReportForward>(),
];

inputs! {
    /// Lists reports, newest first.
    pub struct ReportList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Also lists closed reports.
        pub all: Option<bool>,
        /// Continues after the item with this cursor, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list.
        pub limit: u32,
    }

    /// Shows a report with the messages that it names.
    pub struct ReportShow {
        /// The report's id.
        pub id: String,
        /// Only if it is a report of this host.
        pub host: Option<String>,
    }

    /// Closes a report, which removes it from the list of open reports.
    pub struct ReportClose {
        /// The report's id.
        pub id: String,
        /// Only if it is a report of this host.
        pub host: Option<String>,
    }

    /// Forwards a report to the reported account's server, if the reporter has agreed.
    pub struct ReportForward {
        /// The report's id.
        pub id: String,
        /// Only if it is a report of this host.
        pub host: Option<String>,
        /// The address of a third party to send it to instead. The reporter must have agreed to that.
        pub to: Option<String>,
    }
}

impl Operation for ReportList {
    type Output = Vec<ReportInfo>;
    const DECLARATION: Declaration = Declaration::reads("reports", "report-list")
        .paged(Paging::By("cursor"))
        .needs(Needs::Database);
    concerns!(host);
    audit!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let after = self.after.as_deref().map(parse_cursor).transpose()?;
        let (host, all) = (self.host.as_deref(), self.all == Some(true));
        let found = context
            .storage()
            .report_list(host, after, all, self.limit)
            .await?;
        Ok(found.into_iter().map(ReportInfo::from).collect())
    }
}

impl Operation for ReportShow {
    type Output = ReportDetails;
    const DECLARATION: Declaration = Declaration::reads("reports", "report-show").audited();
    concerns!(host);
    audit!(id, host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let report = reports::find(context, &self.id, self.host.as_deref()).await?;
        let messages = reports::messages(context, &report).await?;
        Ok(ReportDetails {
            report: report.into(),
            messages: messages.iter().filter_map(ReportedMessage::of).collect(),
        })
    }
}

impl Operation for ReportClose {
    type Output = ReportInfo;
    const DECLARATION: Declaration =
        Declaration::changes("reports", "report-close").needs(Needs::Database);
    concerns!(host);
    audit!(id, host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let mut report = reports::find(context, &self.id, self.host.as_deref()).await?;
        if report.closed_at.is_none() {
            let (storage, now) = (context.storage(), clock::timestamp());
            storage
                .report_mark(&self.id, ReportMark::Closed, now)
                .await?;
            report.closed_at = Some(now);
        }
        Ok(report.into())
    }
}

impl Operation for ReportForward {
    type Output = ForwardedReport;
    const DECLARATION: Declaration = Declaration::changes("reports", "report-forward");
    concerns!(host);
    audit!(id, host, to);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let report = reports::find(context, &self.id, self.host.as_deref()).await?;
        let to = reports::forward::send(context, &report, self.to.as_deref()).await?;
        Ok(ForwardedReport { to })
    }
}

/// A report with its messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ReportDetails {
    /// The report.
    pub report: ReportInfo,
    /// The named messages that are still archived, or those that another server has sent with the report.
    pub messages: Vec<ReportedMessage>,
}

/// A report that is on its way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ForwardedReport {
    /// Its recipient.
    pub to: String,
}

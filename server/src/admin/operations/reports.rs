//! Operations on spam and abuse reports.

use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation, Paging};
use crate::admin::protocol::Failure;
use crate::admin::reports::{self, ReportInfo};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<ReportList>()];

inputs! {
    /// Lists reports, newest first.
    pub struct ReportList {
        /// Only this host; by default, all hosts.
        pub host: Option<String>,
        /// Continues after the item with this cursor, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list.
        pub limit: u32,
    }
}

impl Operation for ReportList {
    type Output = Vec<ReportInfo>;
    const DECLARATION: Declaration = Declaration::reads("reports", "report-list")
        .paged(Paging::By("cursor"))
        .needs(Needs::Database);

    fn concerns(&self) -> Vec<&str> {
        Vec::from_iter(self.host.as_deref())
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let (host, after) = (self.host.as_deref(), self.after.as_deref());
        reports::list(context.storage(), host, after, self.limit).await
    }
}

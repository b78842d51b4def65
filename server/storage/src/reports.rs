//! XEP-0377: spam and abuse reports that users send when they block someone. They are stored for administrators.

use async_trait::async_trait;

use crate::{Error, HookEvent, Timestamp};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Report {
    /// Unique, and chosen by the caller.
    pub id: String,
    /// The host whose administrators see it.
    pub host: String,
    pub at: Timestamp,
    /// A bare JID, or the domain of the server that has forwarded it.
    pub reporter: String,
    pub reported: String,
    /// The reason's URI from XEP-0377, for example `urn:xmpp:reporting:spam`.
    pub reason: String,
    /// The reporter's comment, which may be empty.
    pub text: String,
    /// Stanza-ids of the messages that it is about, in the account's archive.
    pub messages: Vec<String>,
    /// Whether the reporter allows forwarding it to the reported account's server.
    pub to_origin: bool,
    /// Whether the reporter allows forwarding it to third parties.
    pub to_third_party: bool,
    /// Whether another server has forwarded it.
    pub is_received: bool,
    /// The `<forwarded/>` messages that came with a received report.
    pub evidence: String,
    pub forwarded_at: Option<Timestamp>,
    pub closed_at: Option<Timestamp>,
}

impl Report {
    /// The column `consent`.
    pub(crate) fn consent(&self) -> i64 {
        i64::from(self.to_origin) + 2 * i64::from(self.to_third_party)
    }
}

/// What an administrator has done with a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReportMark {
    Forwarded,
    Closed,
}

#[async_trait]
pub trait Reports {
    /// Stores a report, and keeps only the host's newest `reports_max`. Reports from other servers are counted separately.
    async fn report_add(
        &self,
        report: &Report,
        reports_max: u32,
        events: &[HookEvent],
    ) -> Result<(), Error>;

    /// The newest reports of a host, or of all, at most `limit`, the newest first. `after` is the time and the id of the last
    /// report of the previous page. Closed reports are left out unless `with_closed` is set.
    async fn report_list(
        &self,
        host: Option<&str>,
        after: Option<(Timestamp, &str)>,
        with_closed: bool,
        limit: u32,
    ) -> Result<Vec<Report>, Error>;

    async fn report_get(&self, id: &str) -> Result<Option<Report>, Error>;

    /// Records when a report was forwarded or closed.
    async fn report_mark(&self, id: &str, mark: ReportMark, at: Timestamp) -> Result<(), Error>;
}

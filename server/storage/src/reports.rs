//! XEP-0377: spam and abuse reports that users send when they block someone. They are stored for administrators.

use async_trait::async_trait;

use crate::{Error, HookEvent, Timestamp};

/// One report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Given by who stores it: no other report has it.
    pub id: String,
    /// The host of the account that reports.
    pub host: String,
    pub at: Timestamp,
    /// Bare JID.
    pub reporter: String,
    /// Whom it has blocked.
    pub reported: String,
    /// As XEP-0377 names it, `urn:xmpp:reporting:spam`.
    pub reason: String,
    /// In the words of who reports; empty: none.
    pub text: String,
    /// Stanza-ids of the messages that it is about, in the account's archive.
    pub messages: Vec<String>,
}

/// Storage of the spam and abuse reports that administrators can list.
#[async_trait]
pub trait Reports {
    /// Keeps a report; of its host the newest `reports_max` stay.
    async fn report_add(
        &self,
        report: &Report,
        reports_max: u32,
        events: &[HookEvent],
    ) -> Result<(), Error>;

    /// The newest reports of a host, or of all, at most `limit`, the newest first. `after` is the time and the id of the last
    /// report of the previous page.
    async fn report_list(
        &self,
        host: Option<&str>,
        after: Option<(Timestamp, &str)>,
        limit: u32,
    ) -> Result<Vec<Report>, Error>;
}

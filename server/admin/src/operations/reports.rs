//! Operations on spam and abuse reports.

mod files;
mod forward;

use eider_base::clock;
use eider_storage::{Report, ReportMark, Timestamp};
use eider_xep::reported_messages::{self, Disclosed};
use eider_xmpp::element::Element;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::forwarding;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub use self::files::ReportedFile;
use super::{Context, Declaration, Entry, Needs, Operation, Paging, host_of};
use crate::accounts::date;
use crate::paging::{cursor, parse_cursor};
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<ReportList>(),
    Entry::of::<ReportShow>(),
    Entry::of::<ReportClose>(),
    Entry::of::<ReportForward>(),
];

inputs! {
    /// Lists reports, newest first.
    #[derive(Default)]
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
        let report = find(context, &self.id, self.host.as_deref()).await?;
        let mut shown = Vec::new();
        for evidence in messages(context, &report).await? {
            let Some(mut message) = ReportedMessage::of(&evidence) else {
                continue;
            };
            if report.closed_at.is_none() {
                let supplied = message.reporter_text.as_deref().unwrap_or_default();
                let text = format!("{} {supplied}", message.xml);
                let writer_host = evidence.writer.as_ref().map(Jid::domain);
                message.deleted_files = files::deleted(context, &text, writer_host).await?;
            }
            shown.push(message);
        }
        Ok(ReportDetails {
            report: report.into(),
            messages: shown,
        })
    }
}

/// The parts of a report that only a caller who may read reports gets.
fn report_details() -> Value {
    json!({ "reporter": "", "reported": "", "reason": "", "text": "", "messages": [] })
}

impl Operation for ReportClose {
    type Output = ReportInfo;
    const DECLARATION: Declaration = Declaration::changes("reports", "report-close")
        .withholding(report_details)
        .needs(Needs::Database)
        .title("Close report")
        .success("The report was closed.");
    concerns!(host);
    audit!(id, host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let mut report = find(context, &self.id, self.host.as_deref()).await?;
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
    const DECLARATION: Declaration = Declaration::changes("reports", "report-forward")
        .title("Forward report")
        .success("The report was forwarded.");
    concerns!(host);
    audit!(id, host, to);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let report = find(context, &self.id, self.host.as_deref()).await?;
        let to = forward::send(context, &report, self.to.as_deref()).await?;
        Ok(ForwardedReport { to })
    }
}

/// A report with its messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ReportDetails {
    /// The report.
    pub report: ReportInfo,
    /// The named messages with their edits, or those that another server has sent with the report.
    pub messages: Vec<ReportedMessage>,
}

/// A report that is on its way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ForwardedReport {
    /// Its recipient.
    pub to: String,
}

/// One report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ReportInfo {
    /// Its id.
    #[serde(default)]
    pub id: String,
    /// The host whose administrators see it.
    #[serde(default)]
    pub host: String,
    /// When: `2026-03-01T12:00:00Z`.
    pub at: String,
    /// Who has reported it: a bare JID, or the domain of the server that has forwarded it.
    pub reporter: String,
    /// Who was blocked.
    pub reported: String,
    /// `spam`, `abuse`, or another reason's whole name.
    pub reason: String,
    /// The reporter's comment.
    pub text: String,
    /// The ids of the reported messages in the reporter's archive.
    pub messages: Vec<String>,
    /// Whether the reporter allows forwarding it to the reported account's server.
    #[serde(default)]
    pub to_origin: bool,
    /// Whether the reporter allows forwarding it to third parties.
    #[serde(default)]
    pub to_third_party: bool,
    /// When it was last forwarded.
    pub forwarded: Option<String>,
    /// When it was closed.
    pub closed: Option<String>,
    /// The value of `after` that continues the list after this report.
    #[serde(default)]
    pub cursor: String,
}

impl From<Report> for ReportInfo {
    fn from(report: Report) -> Self {
        let reason = report.reason.strip_prefix("urn:xmpp:reporting:");
        Self {
            cursor: cursor(report.at, &report.id),
            id: report.id,
            host: report.host,
            at: date(report.at),
            reporter: report.reporter,
            reported: report.reported,
            reason: reason.unwrap_or(&report.reason).to_owned(),
            text: report.text,
            messages: report.messages,
            to_origin: report.to_origin,
            to_third_party: report.to_third_party,
            forwarded: report.forwarded_at.map(date),
            closed: report.closed_at.map(date),
        }
    }
}

/// A message that a report names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ReportedMessage {
    /// When it was sent.
    pub at: Option<String>,
    /// Its sender.
    pub from: String,
    /// Its text. An end-to-end encrypted message has none, or only a notice.
    pub body: Option<String>,
    /// The text of an encrypted message according to the reporter. The server cannot verify it.
    pub reporter_text: Option<String>,
    /// The whole stanza.
    pub xml: String,
    /// Who wrote it, if it is in a room of a host that the caller administers.
    pub in_room: Option<RoomMessageOrigin>,
    /// Its files that have been deleted, while the report is open. Their links in the message no longer work.
    #[serde(default)]
    pub deleted_files: Vec<ReportedFile>,
}

/// Identifies a reported message in a room, for a retraction or a ban.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RoomMessageOrigin {
    /// The room's address.
    pub room: String,
    /// The message's id in the room's archive.
    pub id: String,
    /// The writer's bare JID.
    pub writer: String,
    /// Whether the message has been retracted or deleted.
    pub retracted: bool,
}

/// A reported message. Only `forwarded` may be sent to another server.
struct Evidence {
    forwarded: Element,
    /// `None` in a report from another server, which can name anybody.
    writer: Option<Jid>,
    reporter_text: Option<String>,
    in_room: Option<RoomMessageOrigin>,
}

impl ReportedMessage {
    fn of(evidence: &Evidence) -> Option<Self> {
        let (message, delay) = forwarding::read(&evidence.forwarded)?;
        // Another server may name any time.
        let at =
            delay.map(|delay| Timestamp(delay.unix_micros.min(eider_base::clock::timestamp().0)));
        Some(Self {
            at: at.map(date),
            from: message.attr("from").unwrap_or_default().to_owned(),
            body: message.child_text("body", ns::CLIENT),
            reporter_text: evidence.reporter_text.clone(),
            xml: message.to_xml(),
            in_room: evidence.in_room.clone(),
            deleted_files: Vec::new(),
        })
    }
}

/// Reads a report, which must belong to `host` if that is given.
async fn find(context: &Context, id: &str, host: Option<&str>) -> Result<Report, Failure> {
    // PostgreSQL rejects a text with NUL.
    let found = context
        .storage()
        .report_get(&id.replace(char::is_control, " "))
        .await?;
    let found = found.filter(|report| host.is_none_or(|host| host == report.host));
    found.ok_or_else(|| {
        Failure::new(FailureKind::NotFound, "there is no such report")
            .hint("eider report list --all")
    })
}

/// The messages of a report that still exist, as `<forwarded/>` elements without their recipient (XEP-0377 §5).
async fn messages(context: &Context, report: &Report) -> Result<Vec<Evidence>, Failure> {
    // A report that another server has forwarded brings its messages along.
    if report.is_received {
        let all = Element::parse_stored(format!("<x>{}</x>", report.evidence));
        let evidence = |forwarded: Element| Evidence {
            forwarded,
            writer: None,
            reporter_text: None,
            in_room: None,
        };
        return Ok(all.map_or_else(
            |_| Vec::new(),
            |all| all.children().cloned().map(evidence).collect(),
        ));
    }

    let ids = &context.live()?.stanza_ids;
    let mut found = Vec::new();
    for disclosed in reported_messages::read(context.storage(), ids, report).await? {
        let Ok(message) = Element::parse_stored(disclosed.version.xml.as_str()) else {
            continue;
        };
        let in_room = origin(context, &message, &disclosed);
        let stamp = eider_xmpp::datetime::format(disclosed.version.at.0);
        let forwarded = Element::new("forwarded", ns::FORWARD)
            .with_child(Element::new("delay", ns::DELAY).with_attr("stamp", stamp))
            .with_child(message);
        found.push(Evidence {
            forwarded,
            writer: Jid::parse(disclosed.version.writer.as_str()).ok(),
            reporter_text: disclosed.reporter_text,
            in_room,
        });
    }
    Ok(found)
}

/// The room and the real sender of a reported room message. Returns `None` unless the caller administers the room's host, because
/// only its administrators may see the real addresses behind nicknames.
fn origin(
    context: &Context,
    message: &Element,
    disclosed: &Disclosed,
) -> Option<RoomMessageOrigin> {
    let version = &disclosed.version;
    let from = Jid::parse(message.attr("from")?).ok()?;
    let room = from.bare_str();
    let host = host_of(room, &context.config)?;

    let is_known = version.is_in_room && !version.writer.is_empty() && version.writer != room;
    (is_known && context.caller.hosts.allows(host)).then(|| RoomMessageOrigin {
        room: room.to_owned(),
        id: version.stanza_id.clone(),
        writer: version.writer.clone(),
        retracted: disclosed.is_retracted,
    })
}

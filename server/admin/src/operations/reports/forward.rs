//! XEP-0377 §5: forwards a report to the reported account's server or to a third party, without the reporter's address.

use std::time::Duration;

use eider_base::clock;
use eider_storage::{Report, ReportMark};
use eider_xep::pep::token;
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::{disco, reporting};

use crate::acting;
use crate::operations::{Context, host_of};
use crate::protocol::{Failure, FailureKind};

/// The timeout for querying a remote server for its report address. After a timeout, the report goes to the server's domain.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The most bytes of reported messages that are sent along.
const MESSAGES_BYTES: usize = 16 * 1024;

/// Sends a report to `third_party`, or else to its origin. Returns the recipient once the message is stored for delivery.
///
/// # Errors
/// If the reporter has not agreed, the recipient is on this server, or the message is refused.
pub async fn send(
    context: &Context,
    report: &Report,
    third_party: Option<&str>,
) -> Result<String, Failure> {
    let (has_agreed, whom) = match third_party {
        Some(_) => (report.to_third_party, "third parties"),
        None => (report.to_origin, "the reported account's server"),
    };
    if !has_agreed {
        let what = format!("the reporter has not agreed to forwarding this report to {whom}");
        return Err(Failure::new(FailureKind::Failed, what));
    }
    let host = acting::address(&report.host)?.bare();
    let named = acting::address(third_party.unwrap_or(&report.reported))?;
    if host_of(named.domain(), &context.config).is_some() {
        let what = format!(
            "{named} belongs to this server, and reports are forwarded only to other servers"
        );
        return Err(Failure::new(FailureKind::Failed, what));
    }
    let to = match third_party {
        Some(_) => named.as_str().to_owned(),
        None => {
            let published = published_address(context, &host, named.domain()).await;
            published.unwrap_or_else(|| named.domain().to_owned())
        }
    };
    let evidence = super::messages(context, report).await?;
    let mut messages = Vec::from_iter(evidence.into_iter().map(|one| one.forwarded));
    reporting::retain_within(&mut messages, MESSAGES_BYTES);
    let (reported, reason) = (&report.reported, &report.reason);
    let body = format!(
        "A user of {host} has reported {reported} ({reason}). The details are attached (XEP-0377)."
    );
    let message = Element::new("message", ns::CLIENT)
        .with_attr("id", token())
        .with_attr("to", to.as_str())
        .with_child(Element::new("body", ns::CLIENT).with_text(body))
        .with_child(reporting::to_forward(reported, reason, &report.text))
        .with_children(messages);
    acting::send(context, &host, message).await?;
    let (storage, now) = (context.storage(), clock::timestamp());
    storage
        .report_mark(&report.id, ReportMark::Forwarded, now)
        .await?;
    Ok(to)
}

/// The XMPP address at which a domain takes reports (XEP-0157), if it has one outside this server.
async fn published_address(context: &Context, host: &BareJid, domain: &str) -> Option<String> {
    let remote_domains = &context.live().ok()?.remote_domains;
    let asked = remote_domains.ask(|id| disco::request(id, host.as_str(), domain, None));
    let answer = tokio::time::timeout(LOOKUP_TIMEOUT, asked)
        .await
        .ok()?
        .ok()??;
    let info = disco::Info::parse(&answer).ok()?;
    let form = info
        .forms
        .iter()
        .find(|form| form.form_type() == Some(ns::SERVER_INFO))?;
    let fields = ["report-addresses", "abuse-addresses"].map(|var| form.field(var));
    let mut uris = fields.into_iter().flatten().flat_map(|field| &field.values);
    uris.find_map(|uri| {
        // A URI with a query, such as `?join`, does not take messages.
        let address = uri
            .strip_prefix("xmpp:")
            .filter(|rest| !rest.contains('?'))?;
        let address = BareJid::parse(address).ok()?;
        host_of(address.domain(), &context.config)
            .is_none()
            .then(|| address.as_str().to_owned())
    })
}

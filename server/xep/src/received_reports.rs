//! XEP-0377 §5: stores the abuse reports that other servers forward to a host about its users.

use std::sync::Arc;

use eider_base::clock;
use eider_base::errors::storage_error;
use eider_config::{Config, Feature, Host};
use eider_core::hooks::report_events;
use eider_core::spam::remote_strangers::PerMinute;
use eider_storage::{Report, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::reporting;
use eider_xmpp::stanza::{Kind, Stanza};
use parking_lot::Mutex;

use crate::pep::token;

/// Reports per minute from one domain, and for one host from all domains.
const PER_DOMAIN_MAX: u32 = 10;
const PER_HOST_MAX: u32 = 60;
/// The most received reports that a host keeps. They never displace those of its own users.
const KEPT_MAX: u32 = 1_000;
/// The most bytes of messages that are kept with one report.
const EVIDENCE_BYTES: usize = 16 * 1024;

/// Validates, rate-limits and stores forwarded reports.
pub struct ReceivedReports {
    storage: Arc<dyn Storage>,
    /// Report counts by sending domain and by receiving host. One map serves both, because a local host is never a sender.
    counts: Mutex<PerMinute<String>>,
}

/// Whether a stanza for a host is a forwarded report.
pub fn is_report(stanza: &Stanza, host: &Host) -> bool {
    stanza.kind() == Kind::Message
        && !stanza.is_error()
        && stanza.has("report", ns::REPORTING)
        && host.has(Feature::Blocking)
}

impl ReceivedReports {
    pub fn new(storage: Arc<dyn Storage>) -> Self {
        let counts = Mutex::default();
        Self { storage, counts }
    }

    /// Stores the report in a message from another server.
    pub async fn take(
        &self,
        config: &Config,
        host: &Host,
        from: &Jid,
        message: &Stanza,
    ) -> Result<(), StanzaError> {
        if !from.is_domain() {
            let text = "only servers can forward reports";
            return Err(StanzaError::new(StanzaCondition::Forbidden).text(text));
        }
        let parsed = message.child("report", ns::REPORTING);
        let parsed = parsed
            .as_ref()
            .and_then(reporting::received)
            .filter(|parsed| {
                let domain = parsed.jid.domain();
                domain == host.name || host.service_domains().any(|service| service == domain)
            });
        let parsed = parsed.ok_or_else(|| {
            let text = "a report needs a reason, and an address on this host in <jid xmlns='urn:xmpp:jid:0'/>";
            StanzaError::new(StanzaCondition::BadRequest).text(text)
        })?;
        let now = clock::timestamp();
        let admits = |name: &str, max: u32| self.counts.lock().count(name.to_owned(), 1, max, now);
        if !admits(from.domain(), PER_DOMAIN_MAX) || !admits(&host.name, PER_HOST_MAX) {
            let error = StanzaError::over("received_reports").kind(ErrorType::Wait);
            return Err(error.text("too many reports; try again in a minute"));
        }
        let report = Report {
            id: token(),
            host: host.name.clone(),
            at: now,
            reporter: from.domain().to_owned(),
            reported: parsed.jid.as_str().to_owned(),
            reason: parsed.reason,
            text: parsed.text,
            is_received: true,
            evidence: evidence(message),
            ..Report::default()
        };
        let events = report_events(&*self.storage, config, &report).await;
        let events = events.map_err(|error| storage_error(&error))?;
        let limit = config.limits.abuse_reports.min(KEPT_MAX);
        let added = self.storage.report_add(&report, &[], limit, &events).await;
        added.map_err(|error| storage_error(&error))?;
        tracing::info!(
            server = report.reporter,
            reported = report.reported,
            "abuse reported"
        );
        Ok(())
    }
}

/// The XML of as many reported messages as fit into [`EVIDENCE_BYTES`].
fn evidence(message: &Stanza) -> String {
    let forwarded = message
        .children()
        .filter(|child| child.is("forwarded", ns::FORWARD));
    let mut forwarded: Vec<Element> = forwarded.map(|child| child.element()).collect();
    reporting::retain_within(&mut forwarded, EVIDENCE_BYTES);
    forwarded.iter().map(Element::to_xml).collect()
}

//! The requests inside a SASL2 login: resumption (XEP-0198 §9) and Bind 2 (XEP-0386). Only the account's home can answer them.

use eider_config::{Config, Host};
use eider_xmpp::element::Element;
use eider_xmpp::{boolean, ns};
use serde::{Deserialize, Serialize};

use super::features;

/// The most characters of a client's tag that become part of its resource.
const TAG_CHARS: usize = 64;

/// The requests, and the parts of the answer that are already known. Members send this to each other as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inline {
    /// The `previd` and `h` of a request to resume. `h` is `None` if the request is malformed.
    pub resume: Option<(String, Option<u32>)>,
    /// The request to bind, which applies unless the session is resumed.
    pub bind: Option<BindRequest>,
    /// The children of `<success/>` before the authorization identifier, as XML.
    before: String,
    /// The children of `<success/>` after the authorization identifier, as XML.
    after: String,
    /// The host's additional stream features, as XML.
    pub(super) more_features: String,
}

/// A Bind 2 request (XEP-0386 §3.2).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindRequest {
    /// The prefix for the resource. It may be empty or invalid.
    pub tag: String,
    /// The client's id, which is the stable rest of the resource. Without one, the rest is random.
    pub client_id: Option<String>,
    /// Whether to enable carbons.
    pub carbons: bool,
    /// Whether the client starts as inactive (XEP-0352).
    pub inactive: bool,
    /// Set if stream management is to be enabled.
    pub sm: Option<SmRequest>,
}

/// The attributes of `<enable/>` (XEP-0198 §3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SmRequest {
    /// Whether the session is to be resumable.
    pub resume: bool,
    /// The preferred resumption time in seconds.
    pub max: Option<u32>,
}

impl SmRequest {
    /// Reads an `<enable/>`.
    pub fn of(enable: &Element) -> SmRequest {
        SmRequest {
            resume: boolean::is_true(enable.attr("resume")),
            max: enable.attr("max").and_then(|max| max.parse().ok()),
        }
    }
}

impl Inline {
    /// Reads the requests in `<authenticate/>`. `data` and `token` become children of `<success/>`.
    pub(super) fn new(
        request: &Element,
        client_id: Option<String>,
        data: Option<Element>,
        token: Option<Element>,
    ) -> Inline {
        let resume = request.child("resume", ns::SM).map(|resume| {
            let previd = resume.attr("previd");
            let h = previd.and(resume.attr("h")).and_then(|h| h.parse().ok());
            (previd.unwrap_or_default().to_owned(), h)
        });
        let bind = request.child("bind", ns::BIND2).map(|bind| {
            let tag = bind.child_text("tag", ns::BIND2).unwrap_or_default();
            BindRequest {
                tag: tag.trim().chars().take(TAG_CHARS).collect(),
                client_id,
                carbons: bind.has("enable", ns::CARBONS),
                inactive: bind.has("inactive", ns::CSI),
                sm: bind.child("enable", ns::SM).map(SmRequest::of),
            }
        });
        Inline {
            resume,
            bind,
            before: xml(data.as_ref()),
            after: xml(token.as_ref()),
            more_features: String::new(),
        }
    }

    /// Whether there is any request.
    pub(super) fn needs_home(&self) -> bool {
        self.resume.is_some() || self.bind.is_some()
    }

    /// Adds a child to `<success/>`.
    pub fn add(&mut self, result: &Element) {
        result.write(&mut self.after, ns::SASL2);
    }

    /// The whole `<success/>` for this address, with `last` as its last child (XEP-0388 §2.6.1).
    pub fn success(&self, jid: &str, last: Option<&Element>) -> String {
        let identifier = Element::new("authorization-identifier", ns::SASL2).with_text(jid);
        let (identifier, last) = (xml(Some(&identifier)), xml(last));
        let (before, after) = (&self.before, &self.after);
        format!(
            "<success xmlns='{}'>{before}{identifier}{after}{last}</success>",
            ns::SASL2
        )
    }

    /// The stream features that follow `<success/>` if no resource was bound.
    pub fn features_unbound(&self, config: &Config, host: &Host) -> String {
        features::after_login(config, host, &self.more_features)
    }

    /// The stream features that follow `<success/>` after Bind 2. They leave out what is already done.
    pub fn features_bound(&self, config: &Config, host: &Host, is_managed: bool) -> String {
        features::after_bind(config, host, is_managed, &self.more_features)
    }
}

fn xml(child: Option<&Element>) -> String {
    let mut out = String::new();
    if let Some(child) = child {
        child.write(&mut out, ns::SASL2);
    }
    out
}

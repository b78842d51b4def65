//! XEP-0313: Message Archive Management, queries; XEP-0431: full text; XEP-0441: preferences

use std::collections::HashSet;

use crate::datetime;
use crate::element::Element;
use crate::jid::Jid;
use crate::payload::data_forms::{Form, FormKind};
use crate::{boolean, ns};

/// XEP-0431 §3.1: the field for full text.
pub const FULLTEXT: &str = "{urn:xmpp:fulltext:0}fulltext";
/// Eider's own field, which leaves out read markers and receipts.
const OMIT_MARKERS: &str = "{urn:eider:mam:0}omit-markers";
/// Eider's own field, which selects the changes of some messages.
const CHANGES_OF: &str = "{urn:eider:mam:0}changes-of";
/// Eider's own field, which selects the messages with files.
const ONLY_FILES: &str = "{urn:eider:mam:0}only-files";
/// The namespace of Eider's additions.
pub const EIDER_MAM: &str = "urn:eider:mam:0";
/// Eider's own element in a query and in its `<fin/>`: whether the history that the requester cannot read is encrypted.
pub const HIDDEN_ENCRYPTION: &str = "hidden-encryption";

/// The most ids that one query may name.
pub const MAX_IDS: usize = 256;
/// The longest text searched for, in bytes.
const MAX_TEXT_BYTES: usize = 1024;
/// The most JIDs in a preference list.
pub const MAX_PREFERENCE_JIDS: usize = 1024;

/// An archive query (§4). The caller parses the paging request (XEP-0059) in `set`.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Query {
    /// Repeated in each result.
    pub query_id: Option<String>,
    /// The pubsub node whose archive is queried. `None` for a user's archive.
    pub node: Option<String>,
    /// Only messages exchanged with this JID. A bare JID matches all its resources.
    pub with: Option<Jid>,
    /// Received at or after, in microseconds since 1970.
    pub start: Option<i64>,
    /// Received at or before, in microseconds since 1970.
    pub end: Option<i64>,
    /// Older than this message.
    pub before_id: Option<String>,
    /// Newer than this message.
    pub after_id: Option<String>,
    /// Only the messages with these ids.
    pub ids: Option<Vec<String>>,
    /// Messages that hold this text.
    pub text: Option<String>,
    /// Whether messages that are only a read marker or a receipt are left out.
    pub omits_markers: bool,
    /// Whether a room's markers are replaced by a list of readers. It is an element and not a field, so other servers ignore it.
    pub wants_readers: bool,
    /// Whether the query has [`HIDDEN_ENCRYPTION`].
    pub wants_hidden_encryption: bool,
    /// Whether only the messages that may have, describe or change a file are wanted.
    pub is_only_files: bool,
    /// Only the corrections, retractions and reactions that name one of these ids.
    pub changes_of: Option<Vec<String>>,
    /// §4.3.4: the page is sent newest first.
    pub flip: bool,
    /// XEP-0059's `<set/>`.
    pub set: Option<Element>,
}

/// Why a query or preferences are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The form is not a MAM query: `bad-request`.
    #[error("not a query form")]
    Form,
    /// An unknown field: `feature-not-implemented`. Ignoring it would return other results than the client asked for.
    #[error("unknown field {0}")]
    UnknownField(String),
    /// A value that the field cannot have: `bad-request`.
    #[error("invalid value for {0}")]
    Value(&'static str),
    /// Not preferences of XEP-0441: `bad-request`.
    #[error("not archive preferences")]
    Preferences,
}

impl Query {
    /// Reads `<query/>` of an iq set.
    pub fn parse(query: &Element) -> Result<Query, Error> {
        let mut read = Query {
            query_id: query.attr("queryid").map(str::to_owned),
            node: query.attr("node").map(str::to_owned),
            wants_readers: query.has("readers", EIDER_MAM),
            wants_hidden_encryption: query.has(HIDDEN_ENCRYPTION, EIDER_MAM),
            flip: query.has("flip-page", ns::MAM),
            set: query.child("set", ns::RSM).cloned(),
            ..Query::default()
        };
        let Some(x) = query.child("x", ns::DATA_FORMS) else {
            return Ok(read);
        };
        let form = Form::parse(x).map_err(|_| Error::Form)?;
        if form.kind != FormKind::Submit || form.form_type() != Some(ns::MAM) {
            return Err(Error::Form);
        }
        for field in &form.fields {
            match field.var.as_deref() {
                Some(var) => read.field(var, &field.values)?,
                None => return Err(Error::Form),
            }
        }
        Ok(read)
    }

    fn field(&mut self, var: &str, values: &[String]) -> Result<(), Error> {
        match var {
            "FORM_TYPE" => {}
            "with" => {
                let jid = single(values, "with")?.map(Jid::parse);
                self.with = jid.transpose().map_err(|_| Error::Value("with"))?;
            }
            "start" => self.start = time(values, "start")?,
            "end" => self.end = time(values, "end")?,
            "before-id" => self.before_id = single(values, "before-id")?.map(str::to_owned),
            "after-id" => self.after_id = single(values, "after-id")?.map(str::to_owned),
            "ids" => {
                if values.len() > MAX_IDS {
                    return Err(Error::Value("ids"));
                }
                self.ids = Some(values.to_vec());
            }
            FULLTEXT => {
                let text = single(values, "fulltext")?;
                if text.is_some_and(|text| text.len() > MAX_TEXT_BYTES) {
                    return Err(Error::Value("fulltext"));
                }
                self.text = text.map(str::to_owned);
            }
            CHANGES_OF => {
                if values.len() > MAX_IDS {
                    return Err(Error::Value("changes-of"));
                }
                self.changes_of = Some(values.to_vec());
            }
            OMIT_MARKERS => self.omits_markers = flag(values, "omit-markers")?,
            ONLY_FILES => self.is_only_files = flag(values, "only-files")?,
            other => return Err(Error::UnknownField(other.to_owned())),
        }
        Ok(())
    }
}

/// The value of a single-valued field, or `None` if it is missing or empty.
fn single<'a>(values: &'a [String], field: &'static str) -> Result<Option<&'a str>, Error> {
    match values {
        [] => Ok(None),
        [value] => Ok(Some(value.as_str()).filter(|value| !value.is_empty())),
        _ => Err(Error::Value(field)),
    }
}

fn flag(values: &[String], field: &'static str) -> Result<bool, Error> {
    match single(values, field)? {
        Some(text) => boolean::parse(text).ok_or(Error::Value(field)),
        None => Ok(false),
    }
}

fn time(values: &[String], field: &'static str) -> Result<Option<i64>, Error> {
    let parsed = single(values, field)?.map(datetime::parse);
    parsed.transpose().map_err(|_| Error::Value(field))
}

/// §4.1.5: the `<query/>` that lists the supported form fields. It includes the search field if `fulltext` is true.
pub fn query_form(fulltext: bool) -> Element {
    let field = |var: &'static str, kind: &'static str| {
        Element::new("field", ns::DATA_FORMS)
            .with_attr("type", kind)
            .with_attr("var", var)
    };
    let open = Element::new("validate", ns::DATA_VALIDATE)
        .with_attr("datatype", "xs:string")
        .with_child(Element::new("open", ns::DATA_VALIDATE));
    let value = Element::new("value", ns::DATA_FORMS).with_text(ns::MAM);
    let form = Element::new("x", ns::DATA_FORMS)
        .with_attr("type", "form")
        .with_child(field("FORM_TYPE", "hidden").with_child(value))
        .with_child(field("with", "jid-single"))
        .with_child(field("start", "text-single"))
        .with_child(field("end", "text-single"))
        .with_child(field("before-id", "text-single"))
        .with_child(field("after-id", "text-single"))
        .with_child(field("ids", "list-multi").with_child(open.clone()))
        .with_child(field(CHANGES_OF, "list-multi").with_child(open))
        .with_child(field(OMIT_MARKERS, "boolean"))
        .with_child(field(ONLY_FILES, "boolean"))
        .with_children(fulltext.then(|| field(FULLTEXT, "text-single")));
    Element::new("query", ns::MAM).with_child(form)
}

/// §4.3: the `<fin/>` that ends a page of results. `complete` means that there are no more pages.
pub fn fin(complete: bool, set: Element) -> Element {
    let fin = Element::new("fin", ns::MAM);
    let fin = if complete {
        fin.with_attr("complete", "true")
    } else {
        fin
    };
    fin.with_child(set)
}

/// A child of `<fin/>`: beyond the message with this id, the search has found only whole words with their accents.
pub fn whole_words(beyond: String) -> Element {
    Element::new("whole-words", EIDER_MAM).with_attr("beyond", beyond)
}

/// §5: `<metadata/>`. `ends` has the id and time (in microseconds) of the first and last message, unless the archive is empty.
pub fn metadata(ends: Option<[(&str, i64); 2]>) -> Element {
    let metadata = Element::new("metadata", ns::MAM);
    let Some([first, last]) = ends else {
        return metadata;
    };
    let end = |name: &'static str, (id, at): (&str, i64)| {
        Element::new(name, ns::MAM)
            .with_attr("id", id)
            .with_attr("timestamp", datetime::format_millis(at))
    };
    metadata
        .with_child(end("start", first))
        .with_child(end("end", last))
}

/// XEP-0441 §2.1.1: what happens with messages of JIDs in neither list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefaultPolicy {
    /// They are archived.
    Always,
    /// They are not archived.
    Never,
    /// They are archived if the JID is in the roster.
    Roster,
}

impl DefaultPolicy {
    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            DefaultPolicy::Always => "always",
            DefaultPolicy::Never => "never",
            DefaultPolicy::Roster => "roster",
        }
    }
}

/// XEP-0441 §2.1: archive preferences.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preferences {
    /// For JIDs in neither list.
    pub default: DefaultPolicy,
    /// Always archived.
    pub always: Vec<String>,
    /// Never archived.
    pub never: Vec<String>,
}

impl Preferences {
    /// Reads `<prefs/>` of an iq set.
    pub fn parse(prefs: &Element) -> Result<Preferences, Error> {
        let default = match prefs.attr("default") {
            Some("always") => DefaultPolicy::Always,
            Some("never") => DefaultPolicy::Never,
            Some("roster") => DefaultPolicy::Roster,
            _ => return Err(Error::Preferences),
        };
        let list = |name| jids(prefs.child(name, ns::MAM));
        Ok(Preferences {
            default,
            always: list("always")?,
            never: list("never")?,
        })
    }

    /// `<prefs/>` of an iq result.
    pub fn to_element(&self) -> Element {
        let list = |name: &'static str, jids: &[String]| {
            let jids = jids
                .iter()
                .map(|jid| Element::new("jid", ns::MAM).with_text(jid));
            Element::new(name, ns::MAM).with_children(jids)
        };
        Element::new("prefs", ns::MAM)
            .with_attr("default", self.default.as_str())
            .with_child(list("always", &self.always))
            .with_child(list("never", &self.never))
    }
}

fn jids(list: Option<&Element>) -> Result<Vec<String>, Error> {
    let (mut jids, mut seen) = (Vec::new(), HashSet::new());
    for jid in list.iter().flat_map(|list| list.children()) {
        if !jid.is("jid", ns::MAM) || jids.len() == MAX_PREFERENCE_JIDS {
            return Err(Error::Preferences);
        }
        let jid = Jid::parse(jid.text().trim()).map_err(|_| Error::Preferences)?;
        let jid = jid.as_str().to_owned();
        if seen.insert(jid.clone()) {
            jids.push(jid);
        }
    }
    Ok(jids)
}

#[cfg(test)]
mod tests;

//! XEP-0433: Extended Channel Search

use crate::element::Element;
use crate::error::{ErrorType, StanzaCondition, StanzaError};
use crate::ns;
use crate::payload::data_forms::{Field, FieldKind, Form, FormKind};

/// §6.1: the default order.
const BY_ADDRESS: &str = "{urn:xmpp:channel-search:0:order}address";
/// §6.1: the rooms with the most occupants come first.
const BY_OCCUPANTS: &str = "{urn:xmpp:channel-search:0:order}nusers";
/// §6.2: the service type of MUC rooms, which are the only channels here.
const ROOMS: &str = "xep-0045";
/// §6.1: the name and label of each form field that selects a text to search in.
const SEARCH_IN_FIELDS: [(&str, &str); 3] = [
    ("sinname", "Search in name"),
    ("sindescription", "Search in description"),
    ("sinaddress", "Search in address"),
];

/// A search request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Query {
    /// The search terms in lower case, all of which must match. If there are none, every channel matches.
    pub words: Vec<String>,
    /// Whether to search in the name, the description and the address, in that order.
    pub search_in: [bool; 3],
    /// Whether rooms are wanted (XEP-0045).
    pub rooms: bool,
    /// Whether the results are ordered by their number of occupants instead of their address.
    pub by_occupants: bool,
}

/// §4.2.2: why a search is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Error {
    /// Not a form for a search.
    Form,
    /// An unsupported sort key.
    SortKey,
    /// No usable search terms.
    Words,
    /// The request asks for all channels, but also has search terms.
    Conflict,
    /// The request has neither search terms nor `all`.
    Nothing,
    /// The service is busy with other searches. The client may retry after this many seconds.
    Busy(u32),
}

impl Error {
    /// The stanza error.
    pub fn to_error(self) -> StanzaError {
        use StanzaCondition as C;
        let specific = |name: &'static str| Element::new(name, ns::CHANNEL_SEARCH_ERRORS);
        let var = |name: &str| specific("var").with_text(name);
        let (condition, kind, specific) = match self {
            Error::Form => return StanzaError::new(C::BadRequest),
            Error::SortKey => (
                C::FeatureNotImplemented,
                ErrorType::Modify,
                specific("invalid-sort-key"),
            ),
            Error::Words => (
                C::BadRequest,
                ErrorType::Modify,
                specific("invalid-search-terms"),
            ),
            Error::Conflict => (
                C::BadRequest,
                ErrorType::Modify,
                specific("conflicting-fields").with_children([var("all"), var("q")]),
            ),
            Error::Nothing => (
                C::BadRequest,
                ErrorType::Cancel,
                specific("no-search-conditions"),
            ),
            Error::Busy(seconds) => (
                C::ResourceConstraint,
                ErrorType::Wait,
                specific("rate-limit").with_attr("retry-after", seconds.to_string()),
            ),
        };
        let error = StanzaError::new(condition).kind(kind);
        let error = error.application(specific);
        match self {
            Error::Words => error.text("a search needs a letter or a digit"),
            Error::Conflict => {
                error.text("a search for words cannot be combined with a request for all entries")
            }
            _ => error,
        }
    }
}

/// §4.2.1: the form to fill in.
pub fn form() -> Element {
    let field = |var: &str, kind, label: &str| Field::new(var, kind).label(label);
    let form = Form::typed(FormKind::Form, ns::CHANNEL_SEARCH_PARAMS)
        .with(field("q", FieldKind::TextSingle, "Search for"))
        .with(field("all", FieldKind::Boolean, "Return all entries"));
    let search_in = SEARCH_IN_FIELDS.into_iter();
    let search_in =
        search_in.map(|(var, label)| field(var, FieldKind::Boolean, label).value("true"));
    let types = field("types", FieldKind::ListMulti, "Service types");
    let key = field("key", FieldKind::ListSingle, "Sort results by");
    let form = search_in.fold(form, Form::with);
    let form = form.with(types.value(ROOMS).option(ROOMS));
    let form = form.with(
        key.value(BY_ADDRESS)
            .option(BY_ADDRESS)
            .option(BY_OCCUPANTS),
    );
    Element::new("search", ns::CHANNEL_SEARCH).with_child(form.to_element())
}

impl Query {
    /// Parses a submitted form. Missing fields get the defaults of [`form`].
    ///
    /// # Errors
    /// Returns an [`Error`] if the form is invalid or asks for a search that is not supported.
    pub fn parse(x: &Element) -> Result<Query, Error> {
        let form = Form::parse(x).map_err(|_| Error::Form)?;
        let is_typed = form.form_type() == Some(ns::CHANNEL_SEARCH_PARAMS);
        if !is_typed || form.kind != FormKind::Submit {
            return Err(Error::Form);
        }
        let by_occupants = match form.value("key") {
            None | Some(BY_ADDRESS) => false,
            Some(BY_OCCUPANTS) => true,
            Some(_) => return Err(Error::SortKey),
        };
        let text = form.value("q").filter(|text| !text.is_empty());
        let wants_all = form.boolean("all").unwrap_or(false);
        let words = match (text, wants_all) {
            (Some(_), true) => return Err(Error::Conflict),
            (None, false) => return Err(Error::Nothing),
            (None, true) => Vec::new(),
            (Some(text), false) => {
                let words = text.split_whitespace();
                let words = words.filter(|word| word.contains(char::is_alphanumeric));
                let words: Vec<String> = words.map(str::to_owned).collect();
                if words.is_empty() {
                    return Err(Error::Words);
                }
                words
            }
        };
        let types = form.field("types").map(|field| &field.values);
        Ok(Query {
            words,
            by_occupants,
            search_in: SEARCH_IN_FIELDS.map(|(var, _)| form.boolean(var).unwrap_or(true)),
            rooms: types.is_none_or(|types| types.iter().any(|one| one == ROOMS)),
        })
    }

    /// Whether a channel matches, if the words and its texts are compared in the form that `fold` gives them.
    pub fn finds(&self, channel: &Channel<'_>, fold: fn(&str) -> String) -> bool {
        let texts = [channel.name, channel.description, channel.address];
        let texts = texts.into_iter().zip(self.search_in);
        let texts = texts
            .filter(|(_, is_searched)| *is_searched)
            .map(|(text, _)| fold(text));
        let texts: Vec<String> = texts.collect();
        let is_there = |word: String| texts.iter().any(|text| text.contains(&word));
        self.rooms && self.words.iter().map(|word| fold(word)).all(is_there)
    }
}

/// §6.2: a room in the search results. Empty strings are left out of the XML.
#[derive(Debug, Clone, Copy)]
pub struct Channel<'a> {
    pub address: &'a str,
    pub name: &'a str,
    pub description: &'a str,
    pub language: &'a str,
    /// Whether anybody may enter.
    pub is_open: bool,
    /// Whether occupants see each other's real JIDs.
    pub shows_jids: bool,
    /// Its number of occupants, if that is known.
    pub occupants: Option<u32>,
}

impl Channel<'_> {
    /// `<item/>`.
    pub fn to_element(&self) -> Element {
        let anonymity = if self.shows_jids {
            "{urn:xmpp:channel-search:0:anonymity}none"
        } else {
            "muc_semianonymous"
        };
        let occupants = self
            .occupants
            .map(|count| count.to_string())
            .unwrap_or_default();
        let texts = [
            ("name", self.name),
            ("description", self.description),
            ("language", self.language),
            ("nusers", occupants.as_str()),
            ("service-type", ROOMS),
            ("is-open", if self.is_open { "true" } else { "" }),
            ("anonymity-mode", anonymity),
        ];
        let details = texts.into_iter().filter(|(_, text)| !text.is_empty());
        let details =
            details.map(|(name, text)| Element::new(name, ns::CHANNEL_SEARCH).with_text(text));
        Element::new("item", ns::CHANNEL_SEARCH)
            .with_attr("address", self.address)
            .with_children(details)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(fields: &[(&str, &str)]) -> Result<Query, Error> {
        let form = Form::typed(FormKind::Submit, ns::CHANNEL_SEARCH_PARAMS);
        let form = fields.iter().fold(form, |form, (var, value)| {
            form.with(Field::new(*var, FieldKind::TextSingle).value(*value))
        });
        Query::parse(&form.to_element())
    }

    #[test]
    fn conditions() {
        assert_eq!(parse(&[]), Err(Error::Nothing));
        assert_eq!(parse(&[("q", " - ")]), Err(Error::Words));
        let both = [("q", "witch"), ("all", "1")];
        assert_eq!(parse(&both), Err(Error::Conflict));
        assert_eq!(parse(&[("key", "age")]), Err(Error::SortKey));
        // An unchanged template has an empty field.
        assert!(parse(&[("q", ""), ("all", "true")]).is_ok_and(|query| query.words.is_empty()));
        assert_eq!(Query::parse(&form()), Err(Error::Form));
    }

    #[test]
    fn words_match_only_in_the_selected_fields() {
        let cave = Channel {
            address: "coven@x",
            name: "A Dark Cave",
            description: "Of witches",
            language: "",
            is_open: true,
            shows_jids: false,
            occupants: None,
        };
        let finds = |fields: &[(&str, &str)]| {
            parse(fields)
                .expect("valid")
                .finds(&cave, str::to_lowercase)
        };
        assert!(finds(&[("q", "DARK witches coven")]));
        assert!(!finds(&[("q", "dark wizards")]));
        assert!(!finds(&[("q", "dark"), ("sinname", "0")]));
        assert!(finds(&[("all", "1")]));
        assert!(!finds(&[("all", "1"), ("types", "xep-0369")]));
    }
}

//! XEP-0077: In-Band Registration

use crate::element::Element;
use crate::error::{StanzaCondition, StanzaError};
use crate::ns;
use crate::payload::data_forms::{Field, FieldKind, Form, FormKind};

/// The maximum length of a user name or password, in bytes. It is RFC 7622's limit for a localpart.
const MAX_BYTES: usize = 1023;

/// What an iq set asks for.
#[derive(Clone, PartialEq, Eq)]
pub enum Request {
    /// Registers an account (§3.1) or, if the sender has one, changes its password (§3.3).
    Set {
        /// The localpart as typed, not prepared.
        username: String,
        /// The password as typed.
        password: String,
    },
    /// §3.2: remove the sender's account.
    Remove,
}

impl std::fmt::Debug for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Request::Set { username, .. } => {
                f.debug_struct("Set").field("username", username).finish()
            }
            Request::Remove => f.write_str("Remove"),
        }
    }
}

/// Why an iq set is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// `<remove/>` beside something else: `bad-request`.
    #[error("a request to remove the account must not contain other elements")]
    RemoveNotAlone,
    /// A field is missing: `bad-request` (§3.3), which a registration turns into `not-acceptable`.
    #[error("user name and password are required")]
    Incomplete,
    /// A field is too long: `not-acceptable`.
    #[error("user name or password too long")]
    TooLong,
}

impl Error {
    /// Converts to a stanza error. `registering` is true if the sender has no account yet (§3.1).
    pub fn to_error(self, registering: bool) -> StanzaError {
        let condition = match self {
            Error::RemoveNotAlone => StanzaCondition::BadRequest,
            Error::Incomplete if !registering => StanzaCondition::BadRequest,
            Error::Incomplete | Error::TooLong => StanzaCondition::NotAcceptable,
        };
        StanzaError::new(condition).text(self.to_string())
    }
}

impl Request {
    /// Reads `<query/>` of an iq set, plain fields or a submitted form.
    pub fn parse(query: &Element) -> Result<Request, Error> {
        if query.has("remove", ns::REGISTER) {
            return match query.children().count() {
                1 => Ok(Request::Remove),
                _ => Err(Error::RemoveNotAlone),
            };
        }
        let field = |name: &str| {
            let plain = query.child_text(name, ns::REGISTER);
            plain.or_else(|| form_value(query.child("x", ns::DATA_FORMS)?, name))
        };
        let username = field("username").filter(|text| !text.is_empty());
        let password = field("password").filter(|text| !text.is_empty());
        let (Some(username), Some(password)) = (username, password) else {
            return Err(Error::Incomplete);
        };
        if username.len() > MAX_BYTES || password.len() > MAX_BYTES {
            return Err(Error::TooLong);
        }
        Ok(Request::Set { username, password })
    }
}

fn form_value(form: &Element, var: &str) -> Option<String> {
    let field = form
        .children()
        .find(|field| field.attr("var") == Some(var))?;
    field.child_text("value", ns::DATA_FORMS)
}

/// `<query/>` for an unregistered user: the instructions, if any, and the fields to fill in (§3.1).
pub fn form(instructions: &str) -> Element {
    let mut query = Element::new("query", ns::REGISTER);
    if !instructions.is_empty() {
        query = query.with_child(part("instructions").with_text(instructions));
    }
    query
        .with_child(part("username"))
        .with_child(part("password"))
}

/// A CAPTCHA (XEP-0158) with a PNG image.
pub struct Captcha {
    /// The id that the client sends back.
    pub id: String,
    /// The image in base64.
    pub image: String,
    /// The image's SHA-1 hash in hexadecimal.
    pub sha1: String,
    /// The image's width and height.
    pub size: (usize, usize),
}

/// XEP-0158 §4: `<query/>` with a CAPTCHA. `sid` is the id of the request.
///
/// It has no plain `<username/>` and `<password/>`, because Conversations would then ignore the form.
pub fn captcha_form(instructions: &str, sid: &str, captcha: &Captcha) -> Element {
    let field = |var: &str, kind, label: &str| Field::new(var, kind).label(label).required();
    let mut form = Form::typed(FormKind::Form, ns::REGISTER)
        .with(Field::new("challenge", FieldKind::Hidden).value(captcha.id.as_str()))
        .with(Field::new("sid", FieldKind::Hidden).value(sid))
        .with(field("username", FieldKind::TextSingle, "User name"))
        .with(field("password", FieldKind::TextPrivate, "Password"));
    form.instructions = (!instructions.is_empty()).then(|| instructions.to_owned());
    let cid = format!("sha1+{}@bob.xmpp.org", captcha.sha1);
    let uri = Element::new("uri", ns::MEDIA).with_attr("type", "image/png");
    let media = Element::new("media", ns::MEDIA)
        .with_attr("width", captcha.size.0.to_string())
        .with_attr("height", captcha.size.1.to_string())
        .with_child(uri.with_text(format!("cid:{cid}")));
    let ocr = Element::new("field", ns::DATA_FORMS)
        .with_attr("var", "ocr")
        .with_attr("type", "text-single")
        .with_attr("label", "Enter the text you see")
        .with_child(Element::new("required", ns::DATA_FORMS))
        .with_child(media);
    let data = Element::new("data", ns::BOB)
        .with_attr("cid", cid)
        .with_attr("type", "image/png")
        .with_attr("max-age", "0")
        .with_text(&captcha.image);
    Element::new("query", ns::REGISTER)
        .with_child(form.to_element().with_child(ocr))
        .with_child(data)
}

/// The id of the CAPTCHA that a submitted `<query/>` answers, and the answer.
pub fn captcha_answer(query: &Element) -> Option<(String, String)> {
    let form = query.child("x", ns::DATA_FORMS)?;
    form_value(form, "challenge").zip(form_value(form, "ocr"))
}

/// `<query/>` for a registered user, with the account's name (§3.3).
pub fn registered(username: &str) -> Element {
    Element::new("query", ns::REGISTER)
        .with_child(part("registered"))
        .with_child(part("username").with_text(username))
        .with_child(part("password"))
}

fn part(name: &'static str) -> Element {
    Element::new(name, ns::REGISTER)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(inner: &str) -> Result<Request, Error> {
        let xml = format!("<query xmlns='jabber:iq:register'>{inner}</query>");
        Request::parse(&Element::parse(xml).expect("test input"))
    }

    fn set() -> Result<Request, Error> {
        Ok(Request::Set {
            username: "bill".into(),
            password: "Calliope".into(),
        })
    }

    #[test]
    fn fields_come_plain_or_in_a_form() {
        assert_eq!(
            parse("<username>bill</username><password>Calliope</password>"),
            set()
        );
        assert_eq!(
            parse(
                "<x xmlns='jabber:x:data' type='submit'>\
                 <field var='username'><value>bill</value></field>\
                 <field var='password'><value>Calliope</value></field></x>"
            ),
            set()
        );
    }

    #[test]
    fn missing_and_long_fields_are_refused() {
        let empty = parse("<username>bill</username><password/>");
        assert_eq!(empty, Err(Error::Incomplete));
        let error = Error::Incomplete;
        assert_eq!(
            error.to_error(true).condition,
            StanzaCondition::NotAcceptable
        );
        assert_eq!(error.to_error(false).condition, StanzaCondition::BadRequest);
        let long = "x".repeat(MAX_BYTES + 1);
        let long = parse(&format!(
            "<username>{long}</username><password>p</password>"
        ));
        assert_eq!(long, Err(Error::TooLong));
    }

    #[test]
    fn remove_stands_alone() {
        assert_eq!(parse("<remove/>"), Ok(Request::Remove));
        assert_eq!(
            parse("<remove/><username>bill</username>"),
            Err(Error::RemoveNotAlone)
        );
    }

    #[test]
    fn passwords_do_not_reach_logs() {
        assert!(!format!("{:?}", set()).contains("Calliope"));
    }

    #[test]
    fn only_registered_users_get_the_registered_element() {
        assert!(registered("bill").has("registered", ns::REGISTER));
        let form = form("Ask Anna.");
        assert!(!form.has("registered", ns::REGISTER));
        let shown = form.child_text("instructions", ns::REGISTER);
        assert_eq!(shown.as_deref(), Some("Ask Anna."));
    }
}

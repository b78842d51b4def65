//! XEP-0045: requests to configure or destroy a room

use crate::element::Element;
use crate::ns;
use crate::payload::data_forms::{Form, FormKind};
use crate::payload::muc::user::Destroy;

/// A room owner's request of type `set`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// §10.1.2, §10.2: a submitted configuration form. An empty form accepts the current settings.
    Submit(Form),
    /// §10.2: cancels the configuration. A new room that was never configured is then destroyed.
    Cancel,
    /// §10.9.
    Destroy(Destroy),
}

/// The query is not a valid [`Request`]: `bad-request`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected a submitted form, a cancelled form or a request to destroy the room")]
pub struct Error;

impl Request {
    /// Reads `<query/>` of an iq set.
    ///
    /// # Errors
    /// Returns an [`Error`] if the query contains neither a submitted or cancelled form nor `<destroy/>`.
    pub fn parse(query: &Element) -> Result<Request, Error> {
        if let Some(destroy) = query.child("destroy", ns::MUC_OWNER) {
            return Ok(Request::Destroy(Destroy::parse(destroy)));
        }
        let form = query.child("x", ns::DATA_FORMS).ok_or(Error)?;
        let form = Form::parse(form).map_err(|_| Error)?;
        match form.kind {
            FormKind::Submit => Ok(Request::Submit(form)),
            FormKind::Cancel => Ok(Request::Cancel),
            FormKind::Form | FormKind::Result => Err(Error),
        }
    }
}

/// `<query/>` with the form.
pub fn form(form: &Form) -> Element {
    Element::new("query", ns::MUC_OWNER).with_child(form.to_element())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_requests_are_parsed() {
        let parse = |inner: &str| {
            let xml =
                format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{inner}</query>");
            Request::parse(&Element::parse(xml).expect("test input"))
        };
        let instant = Request::Submit(Form::new(FormKind::Submit));
        assert_eq!(
            parse("<x xmlns='jabber:x:data' type='submit'/>"),
            Ok(instant)
        );
        assert_eq!(
            parse("<x xmlns='jabber:x:data' type='cancel'/>"),
            Ok(Request::Cancel)
        );
        let destroy = Destroy {
            jid: Some("a@b".into()),
            password: None,
            reason: Some("over".into()),
        };
        assert_eq!(
            parse("<destroy jid='a@b'><reason>over</reason></destroy>"),
            Ok(Request::Destroy(destroy))
        );
        assert_eq!(parse(""), Err(Error));
        assert_eq!(parse("<x xmlns='jabber:x:data' type='form'/>"), Err(Error));
    }
}

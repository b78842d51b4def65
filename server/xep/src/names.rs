//! The request for the names and pictures of several people, which saves a client one vCard request for each member of a group.

use eider_config::Feature;
use eider_core::conversations::Conversations;
use eider_core::names;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;

use crate::{Access, Answer, Request, Route, Target, handler, storage_error};

const PEOPLE_MAX: usize = 100;

/// The route for `<names/>`.
pub fn route(conversations: &Conversations) -> Route {
    Route {
        target: Target::Account,
        ns: ns::EIDER_NAMES,
        name: "names",
        access: Access::Own,
        switch: Some(Feature::Vcard),
        handler: handler(conversations, |conversations, request| async move {
            answer(&conversations, &request).await
        }),
    }
}

fn requested_people(request: &Request) -> Result<Vec<BareJid>, StanzaError> {
    let items = request.payload.children();
    let people: Option<Vec<BareJid>> = items
        .map(|item| BareJid::parse(item.attr("jid")?).ok())
        .collect();
    match people {
        Some(people) if !request.set && people.len() <= PEOPLE_MAX => Ok(people),
        _ => {
            let text =
                format!("the request must have the type get, and at most {PEOPLE_MAX} bare JIDs");
            Err(StanzaError::new(StanzaCondition::BadRequest).text(text))
        }
    }
}

async fn answer(conversations: &Conversations, request: &Request) -> Answer {
    let session = request.own_session()?;
    let people = requested_people(request)?;
    let viewer = conversations.accounts.load(&session.bare).await;
    let viewer = viewer.map_err(|error| storage_error(&error))?;
    let viewer = viewer.ok_or_else(|| StanzaError::new(StanzaCondition::ServiceUnavailable))?;

    let found = names::of_people(conversations, &request.config, &viewer, &people).await;
    let mut found = found.map_err(|error| storage_error(&error))?;

    let mut result = Element::new("names", ns::EIDER_NAMES);
    for person in &people {
        if let Some(label) = found.remove(person.as_str()) {
            let item = Element::new("item", ns::EIDER_NAMES)
                .with_attr("jid", person.as_str())
                .with_attr_opt("name", label.name)
                .with_attr_opt("picture", label.picture_url);
            result.push(item);
        }
    }
    Ok(Some(result))
}

//! The request with which a client turns on duplicate detection before it sends a message again.

use eider_base::clock;
use eider_storage::Timestamp;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::{datetime, ns};
use tokio::time::Instant;

use crate::{Access, Answer, Handler, Request, Route, Target};

pub(crate) fn route() -> Route {
    Route {
        target: Target::Account,
        ns: ns::EIDER_RESEND,
        name: "resend",
        access: Access::Own,
        switch: None,
        handler: Handler::at_once(|request| announce(&request)),
    }
}

fn announce(request: &Request) -> Answer {
    let session = request.own_session()?;
    let bad_request = |text: &'static str| StanzaError::new(StanzaCondition::BadRequest).text(text);
    if !request.set {
        return Err(bad_request("the request must have the type set"));
    }
    let Some(Ok(since)) = request.payload.attr("since").map(datetime::parse) else {
        return Err(bad_request(
            "since must be a time such as 2030-01-31T08:00:00Z",
        ));
    };

    let since = Timestamp(since.max(0));
    let mut check = session.resends.lock();
    check.announce(&session.bare, since, Instant::now(), clock::timestamp());
    Ok(None)
}

//! Hands a login over to the web client at `/chat`, after a sign-up or a sign-in at an OpenID Connect provider.
//!
//! The credentials travel encrypted in a short-lived cookie, which the client redeems when it starts. They are never in a URL.
//! Only the end of the encrypted text is, in the fragment: browsers send a cookie to every port of a name, so the cookie alone
//! must be useless.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use eider_base::clock;
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::html::{Html, html};
use crate::language::Texts;
use crate::layout::with_cookie;
use crate::request::Form;
use crate::{Pages, sign_in};

const COOKIE: &str = "__Host-eider-chat";
const COOKIE_SECONDS: u32 = 120;
/// The length of the part in the fragment, which covers the authentication tag.
const TAIL_LENGTH: usize = 24;

#[derive(Serialize, Deserialize)]
struct Login {
    jid: BareJid,
    password: String,
    room: Option<String>,
    chat: Option<BareJid>,
}

/// The chat that the client opens first.
#[derive(Default)]
pub struct Start {
    /// A room, which the client joins.
    pub room: Option<String>,
    /// The person whose chat opens if there is no room.
    pub chat: Option<BareJid>,
}

/// Encrypts a login for [`redirect`].
pub fn seal(pages: &Pages, account: &BareJid, password: &str, start: Start) -> String {
    let login = Login {
        jid: account.clone(),
        password: password.to_owned(),
        room: start.room,
        chat: start.chat,
    };
    pages.tickets.seal(&login, clock::timestamp())
}

/// The invitation page's button that opens the client. The cookie is set only when it is pressed, so that a user who prefers an
/// app leaves no login behind on a shared computer.
pub fn button(
    pages: &Pages,
    texts: &Texts,
    account: &BareJid,
    password: &str,
    start: Start,
) -> Html {
    html!(
        "<form method='post' action='../chat/open'>\
         <label class='trust'><input type='checkbox' name='trusted' checked>{trusted} <small>{hint}</small></label>\
         <input type='hidden' name='login' value='{login}'><button>{text}</button></form>",
        trusted = texts.trusted,
        hint = texts.trusted_hint,
        login = seal(pages, account, password, start),
        text = texts.open_chat,
    )
}

/// Sends the browser to the client, at this relative URL. Without `is_trusted`, the choice from the client's login form applies.
pub fn redirect(url: &str, sealed: &str, is_trusted: Option<bool>) -> Response {
    let (head, tail) = sealed.split_at(sealed.len().saturating_sub(TAIL_LENGTH));
    let choice = is_trusted.map_or_else(String::new, |value| format!("&trusted={value}"));
    let response = Redirect::to(&format!("{url}#login={tail}{choice}")).into_response();
    with_cookie(response, COOKIE, head, COOKIE_SECONDS)
}

/// Answers [`button`]. If its login has expired, the client asks for the password.
pub async fn open(State(pages): State<Arc<Pages>>, form: Form) -> Response {
    let sealed = form.get("login");
    let login: Option<Login> = pages.tickets.unseal(sealed, clock::timestamp());
    let sealed = if login.is_some() { sealed } else { "" };
    let is_trusted = !form.get("trusted").is_empty();
    redirect("./", sealed, Some(is_trusted))
}

/// Gives the client its login, and deletes the cookie. The form has the part from the fragment.
pub async fn redeem(State(pages): State<Arc<Pages>>, headers: HeaderMap, form: Form) -> Response {
    let head = sign_in::cookie(&headers, COOKIE).unwrap_or_default();
    let sealed = format!("{head}{}", form.get("login"));
    let Some(login) = pages.tickets.unseal::<Login>(&sealed, clock::timestamp()) else {
        return StatusCode::NO_CONTENT.into_response();
    };
    let json = serde_json::to_string(&login).expect("only texts");
    let response = ([(header::CONTENT_TYPE, "application/json")], json).into_response();
    with_cookie(response, COOKIE, "", 0)
}

//! XEP-0379 §3.3: the landing page of an invitation, with the forms for creating an account and for resetting a password.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use eider_config::Config;
use eider_core::account::invitations::{Error, Invitation, Kind};
use eider_xmpp::error::ErrorType;
use eider_xmpp::jid::BareJid;

use crate::html::{Html, html};
use crate::language::Texts;
use crate::layout::{Problem, page, section};
use crate::request::{Form, Visitor};
use crate::{Pages, apps, layout};

pub async fn show(
    State(pages): State<Arc<Pages>>,
    Path(token): Path<String>,
    visitor: Visitor,
) -> Response {
    match pages.parts.invitations.find(&token).await {
        Ok(invitation) => landing(&pages.config(), &visitor, &invitation, "", None),
        Err(error) => unusable(visitor.texts, error),
    }
}

pub async fn submit(
    State(pages): State<Arc<Pages>>,
    Path(token): Path<String>,
    visitor: Visitor,
    form: Form,
) -> Response {
    let (invitations, texts) = (&pages.parts.invitations, visitor.texts);
    let invitation = match invitations.find(&token).await {
        Ok(invitation) => invitation,
        Err(error) => return unusable(texts, error),
    };
    // Phone keyboards add a space after a completed word.
    let name = form.get("name").trim();
    let again = |problem| landing(&pages.config(), &visitor, &invitation, name, Some(problem));
    let password = match form.new_password(texts) {
        Ok(password) => password,
        Err(problem) => return again(problem),
    };
    let peer = visitor.address.ip();
    let done = match invitation.kind {
        Kind::Reset => invitations.reset(&token, password, peer).await,
        Kind::Account | Kind::Contact => invitations.redeem(&token, name, password, peer).await,
    };
    match done {
        Ok(account) => finished(&visitor, invitation.kind, &account),
        Err(Error::Invalid) => unusable(texts, Error::Invalid),
        Err(error) => again(explain(texts, error)),
    }
}

pub fn explain(texts: &Texts, error: Error) -> Problem {
    match error {
        Error::Invalid => Problem::new(StatusCode::NOT_FOUND, &texts.invalid_link_hint),
        Error::NotAllowed => Problem::new(StatusCode::FORBIDDEN, &texts.not_allowed),
        Error::TooMany(limit) => Problem::new(
            StatusCode::TOO_MANY_REQUESTS,
            texts.too_many_invitations.with("number", limit),
        ),
        Error::BadName => Problem::input(&texts.bad_name),
        Error::NameTaken | Error::NameHasRights => Problem::input(&texts.name_taken),
        Error::ShortPassword(minimum) => {
            Problem::input(texts.short_password.with("number", minimum))
        }
        Error::BadPassword(_) => Problem::input(&texts.bad_password),
        Error::Filtered(error) if error.kind == ErrorType::Wait => {
            Problem::unavailable(texts, &error)
        }
        Error::Filtered(error) => {
            Problem::new(StatusCode::FORBIDDEN, error.text.unwrap_or_default())
        }
        Error::Account(error) => Problem::unavailable(texts, &error),
    }
}

/// The page for a link that is invalid, or that cannot be looked up now.
fn unusable(texts: &Texts, error: Error) -> Response {
    let problem = explain(texts, error);
    page(texts, &texts.invalid_link, Some(problem), Html::default())
}

/// The page of a valid link. After a problem with the form, `name` is the user name that was entered.
fn landing(
    config: &Config,
    visitor: &Visitor,
    invitation: &Invitation,
    name: &str,
    problem: Option<Problem>,
) -> Response {
    let texts = visitor.texts;
    let form = form(config, texts, invitation, name);
    let until = layout::time(invitation.expires);
    let validity = html!(
        "<footer>{text}</footer>",
        text = texts.valid_until.with("time", until)
    );
    let mut response = if invitation.kind == Kind::Reset {
        let body = html!(
            "<section>{form}</section>{validity}",
            form = form,
            validity = validity
        );
        page(texts, &texts.choose_password, problem, body)
    } else {
        let title = match &invitation.inviter {
            Some(inviter) => texts.invited_by.with("inviter", inviter),
            None => texts.invited_to.with("host", &invitation.host),
        };
        let form = html!(
            "<p>{hint}</p>{form}",
            hint = texts.sign_up_hint,
            form = form
        );
        let mut choices = [
            app_section(visitor, invitation),
            section(&texts.sign_up_here, form),
        ];
        // Phone apps accept an invitation by themselves; most desktop clients need an existing account.
        if !visitor.platform.is_mobile() || problem.is_some() {
            choices.reverse();
        }
        let body = html!(
            "<p>{about}</p>{choices}{scan}{validity}",
            about = texts.about.with("host", &invitation.host),
            choices = Html::from_iter(choices),
            scan = scan_section(texts, invitation),
            validity = validity,
        );
        page(texts, title, problem, body)
    };
    // Conversations reads this header when it scans the link.
    if let Ok(link) = HeaderValue::try_from(format!("<{}>; rel=\"alternate\"", invitation.uri)) {
        response.headers_mut().insert(header::LINK, link);
    }
    response
}

fn app_section(visitor: &Visitor, invitation: &Invitation) -> Html {
    let texts = visitor.texts;
    let adds_contact = invitation.kind == Kind::Contact;
    let existing =
        adds_contact.then(|| html!("<p><small>{text}</small></p>", text = texts.have_account));
    let is_desktop = matches!(
        visitor.platform,
        apps::Platform::Windows | apps::Platform::Linux
    );
    let caveat = is_desktop.then(|| html!("<p>{text}</p>", text = texts.desktop_apps));
    let body = html!(
        "<p>{install}</p>{apps}{caveat}<p>{back}</p><a class='button' href='{uri}'>{open}</a>{existing}",
        install = texts.install_app,
        apps = apps::list(texts, visitor.platform),
        caveat = caveat.unwrap_or_default(),
        back = texts.return_here,
        uri = invitation.uri,
        open = texts.open_app,
        existing = existing.unwrap_or_default(),
    );
    section(&texts.use_app, body)
}

fn scan_section(texts: &Texts, invitation: &Invitation) -> Html {
    let link = invitation.link.as_ref().unwrap_or(&invitation.uri);
    let body = html!(
        "<p>{scan}</p>{code}",
        scan = texts.scan,
        code = layout::qr_code(&texts.qr_code, link)
    );
    section(&texts.use_phone, body)
}

fn form(config: &Config, texts: &Texts, invitation: &Invitation, name: &str) -> Html {
    // A fixed name is a field too, so that password managers store it.
    let (name, state) = match &invitation.name {
        Some(fixed) => (fixed.as_str(), "readonly"),
        None => (name, "required"),
    };
    let button = match invitation.kind {
        Kind::Reset => &texts.change_password,
        Kind::Account | Kind::Contact => &texts.sign_up,
    };
    html!(
        "<form method='post'><label>{label}<span class='address'>\
         <input name='name' value='{name}' autocomplete='username' autocapitalize='none' spellcheck='false' {state}>\
         <span>@{host}</span></span></label>{passwords}<button>{button}</button></form>",
        label = texts.user_name,
        name = name,
        state = state,
        host = invitation.host,
        passwords = layout::new_password_fields(texts, config),
        button = button,
    )
}

/// The page after the account was created, or its password was reset.
fn finished(visitor: &Visitor, kind: Kind, account: &BareJid) -> Response {
    let texts = visitor.texts;
    let (title, note) = match kind {
        Kind::Reset => (&texts.password_changed, &texts.log_in_again),
        Kind::Account | Kind::Contact => (&texts.welcome, &texts.log_in_with_app),
    };
    // The links are relative, because a proxy may serve the pages below another path.
    let body = html!(
        "<section><p>{label}</p><p class='copy'>{account}</p><a class='button' href='../chat/'>{chat}</a></section>\
         <section><p>{note}</p>{apps}</section><footer><a href='../account'>{manage}</a></footer>",
        label = texts.your_address,
        account = account.as_str(),
        chat = texts.open_chat,
        note = note,
        apps = apps::list(texts, visitor.platform),
        manage = texts.manage_account,
    );
    page(texts, title, None, body)
}

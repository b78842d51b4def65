//! XEP-0379 §3.3: the landing page of an invitation, with the forms for creating an account and for resetting a password.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use eider_config::Config;
use eider_core::account::invitations::{Error, Invitation, Kind, Names};
use eider_core::account::{assigned_names, changes, profile};
use eider_core::names;
use eider_core::presence::InvitableRoom;
use eider_net::web::host_for;
use eider_xmpp::error::ErrorType;
use eider_xmpp::jid::{BareJid, localpart_from_name};

use crate::account::login;
use crate::html::{Html, html};
use crate::language::Texts;
use crate::layout::{Problem, page, section};
use crate::request::{Form, Visitor};
use crate::{Pages, apps, chat, layout};

/// How many numbers are tried after a derived user name that is taken.
const NAME_ATTEMPTS: u32 = 20;

/// A link that is copied from a sentence can include what follows it, such as a full stop or a bracket.
fn trimmed(token: &str) -> &str {
    let mut parts = token.split(|c: char| !c.is_ascii_alphanumeric());
    parts.next().unwrap_or_default()
}

/// Redirects, because the page's links are relative.
pub async fn without_slash(Path(token): Path<String>) -> Redirect {
    Redirect::to(&format!("../{}", trimmed(&token)))
}

pub async fn show(
    State(pages): State<Arc<Pages>>,
    Path(token): Path<String>,
    visitor: Visitor,
) -> Response {
    let start = trimmed(&token);
    if !start.is_empty() && start != token {
        return Redirect::to(start).into_response();
    }
    match pages.parts.invitations.find(&token).await {
        Ok(invitation) => landing(&pages, &visitor, &invitation, &Form::parse(b""), None).await,
        Err(error) => unusable(visitor.texts, error),
    }
}

/// The QR code of a valid link, as a picture for the web client.
pub async fn qr_code(
    State(pages): State<Arc<Pages>>,
    Path(token): Path<String>,
    visitor: Visitor,
) -> Response {
    match pages.parts.invitations.find(&token).await {
        Ok(invitation) => {
            let link = invitation.link.unwrap_or(invitation.uri);
            let picture = layout::qr_code(&visitor.texts.qr_code, &link);
            ([(header::CONTENT_TYPE, "image/svg+xml")], picture.0).into_response()
        }
        Err(error) => unusable(visitor.texts, error),
    }
}

pub async fn submit(
    State(pages): State<Arc<Pages>>,
    Path(token): Path<String>,
    visitor: Visitor,
    headers: HeaderMap,
    form: Form,
) -> Response {
    let (invitations, texts) = (&pages.parts.invitations, visitor.texts);
    let invitation = match invitations.find(&token).await {
        Ok(invitation) => invitation,
        Err(Error::Invalid) => return used_up(&pages, &visitor, &headers, &form).await,
        Err(error) => return unusable(texts, error),
    };
    let password = match form.new_password(texts) {
        Ok(password) => password,
        Err(problem) => return landing(&pages, &visitor, &invitation, &form, Some(problem)).await,
    };
    let (peer, is_reset) = (visitor.address.ip(), invitation.kind == Kind::Reset);
    if !is_reset && let Err(problem) = check_display_name(&pages, texts, &invitation, &form).await {
        return landing(&pages, &visitor, &invitation, &form, Some(problem)).await;
    }
    let is_new = !is_reset || invitations.is_first_password(&invitation).await;
    let done = if is_reset {
        invitations.reset(&token, password, peer).await
    } else {
        sign_up(&pages, &visitor, &invitation, &form, password).await
    };
    let account = match done {
        Ok(account) => account,
        Err(Error::Invalid) => return used_up(&pages, &visitor, &headers, &form).await,
        Err(error) => {
            return landing(
                &pages,
                &visitor,
                &invitation,
                &form,
                Some(explain(texts, error)),
            )
            .await;
        }
    };
    let room = invitations.first_room(&invitation, &account).await;
    let room = room.unwrap_or_else(|error| {
        tracing::warn!(%account, %error, "cannot find an invited account's room");
        None
    });
    let start = chat::Start {
        room,
        chat: invitation.inviter.clone(),
    };
    let button = chat::button(&pages, texts, &account, password, start);
    finished(&pages.config(), &visitor, is_new, &account, button)
}

/// Answers a form whose link cannot be used. The same form may have used it up, if it is sent twice.
async fn used_up(pages: &Pages, visitor: &Visitor, headers: &HeaderMap, form: &Form) -> Response {
    let (config, password) = (pages.config(), form.get("new_password"));
    let host = config.host(form.get("host")).or(host_for(&config, headers));
    let host = host.map_or("", |host| &host.name);
    for name in user_names(form) {
        if let Some(account) = created_before(pages, visitor, form, &name, host).await {
            let start = chat::Start::default();
            let button = chat::button(pages, visitor.texts, &account, password, start);
            return finished(&config, visitor, true, &account, button);
        }
    }
    unusable(visitor.texts, Error::Invalid)
}

/// The account of this name, if an earlier submission of the form has created it or set its password. The password is checked as
/// in a login, so this admits nobody who could not log in.
async fn created_before(
    pages: &Pages,
    visitor: &Visitor,
    form: &Form,
    name: &str,
    host: &str,
) -> Option<BareJid> {
    let jid = BareJid::new(Some(name), host).ok()?;
    if form.get("reset").is_empty() && !pages.parts.invitations.is_recent(&jid).await {
        return None;
    }
    let password = form.get("new_password");
    let verified = login(pages, visitor, &jid).verify(password).await;
    verified.is_ok().then_some(jid)
}

/// The user name that was entered, or else those that are derived from the display name, in the order in which they are tried.
fn user_names(form: &Form) -> Vec<String> {
    // Phone keyboards add a space after a completed word.
    let (entered, base) = (
        form.get("name").trim(),
        localpart_from_name(form.get("display_name")),
    );
    if !entered.is_empty() || base.is_empty() {
        return vec![entered.to_owned()];
    }
    let numbered = (2..=NAME_ATTEMPTS).map(|number| format!("{base}{number}"));
    std::iter::once(base.clone()).chain(numbered).collect()
}

/// Refuses a display name that is assigned to somebody else.
async fn check_display_name(
    pages: &Pages,
    texts: &Texts,
    invitation: &Invitation,
    form: &Form,
) -> Result<(), Problem> {
    let name = profile::chosen(form.get("display_name"))
        .name
        .unwrap_or_default();
    let storage = &*pages.parts.streams.storage;
    match assigned_names::is_taken(storage, &invitation.host, None, &name).await {
        Ok(false) => Ok(()),
        Ok(true) => Err(Problem::input(&texts.display_name_taken)),
        Err(error) => Err(explain(texts, error.into())),
    }
}

/// Creates the account with the user name that was entered, or else with a free one that is derived from the display name.
async fn sign_up(
    pages: &Pages,
    visitor: &Visitor,
    invitation: &Invitation,
    form: &Form,
    password: &str,
) -> Result<BareJid, Error> {
    let (invitations, token, peer) = (
        &pages.parts.invitations,
        &invitation.token,
        visitor.address.ip(),
    );
    let candidates = match &invitation.name {
        Some(fixed) => vec![fixed.clone()],
        None => user_names(form),
    };
    for user in &candidates {
        let display = form.get("display_name");
        match invitations
            .redeem(token, Names { user, display }, password, peer)
            .await
        {
            Err(Error::NameTaken) => {}
            done => return done,
        }
        // A form that is submitted twice must not fail, or create a second account.
        if let Some(jid) = created_before(pages, visitor, form, user, &invitation.host).await {
            return Ok(jid);
        }
    }
    Err(Error::NameTaken)
}

pub fn explain(texts: &Texts, error: Error) -> Problem {
    match error {
        Error::Invalid => Problem::new(StatusCode::NOT_FOUND, &texts.invalid_link_hint),
        Error::NotAllowed => Problem::new(StatusCode::FORBIDDEN, &texts.not_allowed),
        Error::TooMany(limit) => Problem::new(
            StatusCode::TOO_MANY_REQUESTS,
            texts.too_many_invitations.with("number", limit),
        ),
        Error::BadUses(max) | Error::BadValidity(max) => {
            Problem::input(texts.bad_number.with("number", max))
        }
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
        Error::Account(changes::Error::HostFull) => {
            Problem::new(StatusCode::FORBIDDEN, &texts.host_full)
        }
        Error::Account(error) => Problem::unavailable(texts, &error),
    }
}

/// The page for a link that is invalid, or that cannot be looked up now.
fn unusable(texts: &Texts, error: Error) -> Response {
    let problem = explain(texts, error);
    let link = html!(
        "<a class='button' href='../chat/'>{text}</a>",
        text = texts.log_in
    );
    page(texts, &texts.invalid_link, Some(problem), link)
}

/// The page of a valid link. After a problem with the form, `entered` has its values.
async fn landing(
    pages: &Pages,
    visitor: &Visitor,
    invitation: &Invitation,
    entered: &Form,
    problem: Option<Problem>,
) -> Response {
    let texts = visitor.texts;
    let is_first = pages.parts.invitations.is_first_password(invitation).await;
    let form = form(&pages.config(), texts, invitation, entered, is_first);
    let validity = html!(
        "<footer>{text}</footer>",
        text = validity(texts, invitation)
    );
    let mut response = if invitation.kind == Kind::Reset {
        let body = html!(
            "<section>{form}</section>{validity}",
            form = form,
            validity = validity
        );
        let title = if is_first {
            &texts.first_password
        } else {
            &texts.choose_password
        };
        page(texts, title, problem, body)
    } else {
        let title = title(pages, texts, invitation).await;
        let room = pages
            .parts
            .invitations
            .room_of(invitation)
            .await
            .ok()
            .flatten();
        let form = html!(
            "<p>{hint}</p>{form}{existing}",
            hint = texts.sign_up_hint,
            form = form,
            existing = existing_account(&pages.config(), texts, invitation, room.as_ref()),
        );
        let choices = [
            section(&texts.sign_up_here, form),
            app_section(&pages.config(), visitor, invitation),
        ];
        let body = html!(
            "<p>{about}</p>{room}{choices}{scan}{validity}",
            room = room.map(|room| room_note(texts, &room)).unwrap_or_default(),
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

pub fn validity(texts: &Texts, invitation: &Invitation) -> String {
    let text = if invitation.terms.extra_uses > 0 {
        &texts.valid_for_several
    } else {
        &texts.valid_until
    };
    text.with("time", layout::time(invitation.expires))
}

/// Anybody can choose a name, so the inviter's address is shown too.
async fn title(pages: &Pages, texts: &Texts, invitation: &Invitation) -> String {
    let Some(inviter) = &invitation.inviter else {
        return texts.invited_to.with("host", &invitation.host);
    };
    let storage = &*pages.parts.streams.storage;
    match names::of_account(storage, inviter).await {
        Ok(Some(name)) => texts
            .invited_by
            .with("inviter", format!("{name} ({inviter})")),
        Ok(None) | Err(_) => texts.invited_by.with("inviter", inviter),
    }
}

fn room_note(texts: &Texts, room: &InvitableRoom) -> Html {
    html!(
        "<p>{text}</p>",
        text = texts.invited_to_room.with("name", &room.name)
    )
}

/// The way for somebody who already has an account in the web client. The fragment keeps the token out of the logs of proxies.
fn existing_account(
    config: &Config,
    texts: &Texts,
    invitation: &Invitation,
    room: Option<&InvitableRoom>,
) -> Html {
    let has_own_client = config.web.chat_directory.is_none()
        && !config.needs_converse(config.host(&invitation.host));
    if invitation.kind != Kind::Contact || !has_own_client {
        return Html::default();
    }

    let mut fragment = form_urlencoded::Serializer::new(String::new());
    fragment.append_pair("invitation", &invitation.uri);
    if let Some(room) = room {
        fragment.append_pair("group", room.jid.as_str());
    }
    html!(
        "<p><a href='../chat/#{fragment}'>{text}</a></p>",
        fragment = fragment.finish(),
        text = texts.have_account_here.with("host", &invitation.host),
    )
}

/// Tells app users to turn encryption off, if the host's web client cannot decrypt.
fn encryption_note(config: &Config, texts: &Texts, host: &str) -> Html {
    let can_decrypt = config.web.omemo_directory.is_some()
        || config
            .host(host)
            .is_some_and(|host| config.chat_encrypts(host));
    if can_decrypt {
        return Html::default();
    }
    html!("<p>{text}</p>", text = texts.turn_encryption_off)
}

fn app_section(config: &Config, visitor: &Visitor, invitation: &Invitation) -> Html {
    let texts = visitor.texts;
    let encryption = encryption_note(config, texts, &invitation.host);
    let adds_contact = invitation.kind == Kind::Contact;
    let existing =
        adds_contact.then(|| html!("<p><small>{text}</small></p>", text = texts.have_account));
    if !visitor.platform.opens_invitations() {
        let body = html!(
            "<p>{text}</p>{apps}{encryption}",
            text = texts.desktop_apps,
            apps = apps::list(texts, visitor.platform, false),
            encryption = encryption,
        );
        return section(&texts.use_app, body);
    }
    let body = html!(
        "<p>{install}</p>{apps}<p>{back}</p><a class='button' href='{uri}'>{open}</a>{existing}{encryption}",
        install = texts.install_app,
        apps = apps::list(texts, visitor.platform, true),
        back = texts.return_here,
        uri = invitation.uri,
        open = texts.open_app,
        existing = existing.unwrap_or_default(),
        encryption = encryption,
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

fn form(
    config: &Config,
    texts: &Texts,
    invitation: &Invitation,
    entered: &Form,
    is_first: bool,
) -> Html {
    // A fixed name is a field too, so that password managers store it.
    let (name, state, hint) = match &invitation.name {
        Some(fixed) => (fixed.as_str(), "readonly", ""),
        None => (
            entered.get("name").trim(),
            "",
            texts.user_name_hint.as_ref(),
        ),
    };
    let is_reset = invitation.kind == Kind::Reset;
    let display_name = (!is_reset).then(|| html!(
        "<label>{label}<input name='display_name' value='{value}' autocomplete='name' maxlength='200' required></label>",
        label = texts.your_name,
        value = entered.get("display_name"),
    ));
    let minimum = config.registration.password_min_characters;
    html!(
        "<form method='post'><input type='hidden' name='host' value='{host}'><input type='hidden' name='reset' value='{reset}'>\
         {display_name}<label>{label} <small>{hint}</small><span class='address'>\
         <input name='name' value='{name}' autocomplete='username' autocapitalize='none' spellcheck='false' {state}>\
         <span>@{host}</span></span></label><label>{password} <small>{length}</small>\
         <input type='password' name='new_password' autocomplete='new-password' minlength='{minimum}' required></label>\
         <button>{button}</button></form>",
        display_name = display_name.unwrap_or_default(),
        reset = if is_reset { "1" } else { "" },
        label = texts.user_name,
        hint = hint,
        name = name,
        state = state,
        host = invitation.host,
        password = texts.password,
        length = texts.password_hint.with("number", minimum),
        minimum = minimum.to_string(),
        button = if is_reset && !is_first {
            &texts.change_password
        } else {
            &texts.sign_up
        },
    )
}

/// The page after the account was created, or its password was reset.
fn finished(
    config: &Config,
    visitor: &Visitor,
    is_new: bool,
    account: &BareJid,
    button: Html,
) -> Response {
    let texts = visitor.texts;
    let (title, note) = if is_new {
        (&texts.welcome, &texts.log_in_with_app)
    } else {
        (&texts.password_changed, &texts.log_in_again)
    };
    // On an iPhone, the installed client does not share the browser's login, and the user name may have been derived.
    let user_name = account.localpart().unwrap_or_default();
    // The link is relative, because a proxy may serve the pages below another path.
    let body = html!(
        "<section><p>{label}</p><p class='copy'>{account}</p><p>{again}</p>{button}</section>\
         <section><p>{note}</p>{apps}{encryption}</section><footer><a href='../account'>{manage}</a></footer>",
        label = texts.your_address,
        account = account.as_str(),
        again = texts.remember_user_name.with("name", user_name),
        button = button,
        note = note,
        apps = apps::list(texts, visitor.platform, false),
        encryption = encryption_note(config, texts, account.domain()),
        manage = texts.manage_account,
    );
    page(texts, title, None, body)
}

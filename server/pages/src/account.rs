//! The account page, on which users change their password, manage devices and their passwords, and invite others.
//!
//! The server keeps no session for this page. After the login, each form carries a *ticket* in a hidden field: an encrypted,
//! short-lived proof of the login. A `Visitor` is the browser that sent the request, with its address and language.
//!
//! A user *logs in* with a password, or *signs in* at an OpenID Connect provider. An *account source* is an external system, such
//! as LDAP or that provider, which authenticates a host's users.
//!
//! `Clients` returns device passwords (`is_password`) in one list with the apps that have logged in, and revokes both kinds.

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use eider_base::clock;
use eider_config::sources::OfferScram;
use eider_config::{Config, Feature, Host};
use eider_core::account::changes;
use eider_core::account::changes::{Account, Change, Mark};
use eider_core::account::clients::{Clients, DEVICE_PASSWORDS_MAX};
use eider_net::stream::{PausedPasswords, WebLogin, WebRefusal};
use eider_net::web::host_for;
use eider_sources::oidc::PendingSignIn;
use eider_storage::{LoginRecord, Timestamp};
use eider_xmpp::jid::BareJid;

use crate::html::{Html, html};
use crate::language::{Text, Texts};
use crate::layout::{Problem, page, section};
use crate::request::{Form, Visitor};
use crate::sign_in::SignInCookie;
use crate::ticket::Ticket;
use crate::{
    Pages, chat, device_passwords, devices, download, files, form_time, invite, layout, logout,
    omemo_devices, own_invitations, sign_in, user_search,
};

/// The name of the device passwords that sign-ins to the web client create.
const BROWSER_PASSWORD: &str = "Web chat";
/// Beyond this number of them, a sign-in revokes the one that was used least recently.
const BROWSER_PASSWORDS_MAX: usize = 5;

/// A request from a user who is logged in.
struct Session<'a> {
    pages: &'a Pages,
    visitor: &'a Visitor,
    config: Arc<Config>,
    account: BareJid,
    record: LoginRecord,
    ticket: String,
    logged_out_at: Timestamp,
}

/// Shows the login page, or begins or completes a sign-in at an OpenID Connect provider.
///
/// The parameter `sign_in=HOST` begins a sign-in, which is remembered in a cookie. With `then=chat`, it ends in the web client
/// instead of on this page. The provider sends the browser back here with the parameter `state`, which must match the cookie.
pub async fn show(
    State(pages): State<Arc<Pages>>,
    visitor: Visitor,
    headers: HeaderMap,
    RawQuery(query): RawQuery,
) -> Response {
    let (texts, config) = (visitor.texts, pages.config());
    let ask_for_login = |host: Option<&Host>, problem: Option<Problem>| {
        login_page(texts, &config, host, "", Timestamp::default(), problem)
    };
    let query = Form::parse(query.unwrap_or_default().as_bytes());
    let named = config.host(query.get("sign_in"));
    if let Some(host) = named.filter(|host| sign_in::has_provider(host)) {
        let opens_chat = query.get("then") == "chat";
        let begun = sign_in::begin(&pages, texts, &headers, &host.name, opens_chat).await;
        return begun.unwrap_or_else(|problem| ask_for_login(Some(host), Some(problem)));
    }
    let host = config
        .host(query.get("host"))
        .or(host_for(&config, &headers));
    if query.get("state").is_empty() {
        return ask_for_login(host, None);
    }
    let Some(SignInCookie {
        pending,
        opens_chat,
    }) = sign_in::begun(&pages, &headers, query.get("state"))
    else {
        let expired = Problem::new(StatusCode::FORBIDDEN, &texts.login_expired);
        return ask_for_login(host, Some(expired));
    };
    let session = Session::sign_in(&pages, &visitor, &pending, &query).await;
    let has_succeeded = session.is_ok();
    let response = match session {
        Ok(session) if opens_chat => match session.open_chat().await {
            Ok(redirect) => redirect,
            Err(problem) => session.overview(Err(problem)).await,
        },
        Ok(session) => session.overview(Ok(Html::default())).await,
        Err(problem) => ask_for_login(config.host(&pending.host), Some(problem)),
    };
    sign_in::end(response, &pending, has_succeeded)
}

/// Handles all forms of the page. Each names its `action`, and all but the login form carry a ticket.
pub async fn submit(
    State(pages): State<Arc<Pages>>,
    visitor: Visitor,
    headers: HeaderMap,
    form: Form,
) -> Response {
    let texts = visitor.texts;
    let ask_for_login = |address: &str, logged_out_at: Timestamp, problem: Option<Problem>| {
        let (config, typed) = (pages.config(), BareJid::parse(address.trim()).ok());
        let host = typed.and_then(|jid| config.host(jid.domain()));
        let host = host.or(host_for(&config, &headers));
        login_page(texts, &config, host, address, logged_out_at, problem)
    };
    let (action, ticket) = (form.get("action"), form.get("ticket"));
    if action == "log_out" {
        let recorded = logout::record(&pages, ticket).await;
        return form_time::log_out(|| match recorded {
            Ok(at) => ask_for_login("", at, None),
            Err(error) => logout::failed(texts, ticket, &error),
        });
    }
    let expired = || Some(Problem::new(StatusCode::FORBIDDEN, &texts.login_expired));
    if let Some(at) = form_time::later_logout(&headers, &form) {
        return ask_for_login("", at, expired());
    }

    let session = match action {
        "login" => Session::log_in(&pages, &visitor, &headers, &form).await,
        _ => Session::resume(&pages, &visitor, ticket).await,
    };
    match session {
        // The password is checked first, so that a stranger cannot learn the time of a logout.
        Ok(session) if action == "login" && form_time::precedes(&form, session.logged_out_at) => {
            ask_for_login("", session.logged_out_at, expired())
        }
        Ok(session) => session.act(&form).await,
        Err(problem) => match changed_before(&pages, &visitor, &form).await {
            Some(account) => password_changed(texts, &account),
            None => ask_for_login(form.get("address"), Timestamp::default(), Some(problem)),
        },
    }
}

/// The account whose password this form has already changed, which has invalidated its ticket.
async fn changed_before(pages: &Pages, visitor: &Visitor, form: &Form) -> Option<BareJid> {
    let password = Some(form.get("new_password")).filter(|text| !text.is_empty())?;
    let ticket: Ticket = pages
        .tickets
        .unseal(form.get("ticket"), clock::timestamp())?;
    let verified = login(pages, visitor, &ticket.account)
        .verify(password)
        .await;
    verified.is_ok().then_some(ticket.account)
}

/// The login page. The password form is left out if all of the server's accounts sign in through a provider.
fn login_page(
    texts: &Texts,
    config: &Config,
    host: Option<&Host>,
    address: &str,
    logged_out_at: Timestamp,
    problem: Option<Problem>,
) -> Response {
    let provider_host = host.filter(|host| sign_in::has_provider(host));
    let is_provider_only = provider_host
        .is_some_and(|host| host.source.local_accounts.is_empty() && config.hosts.len() == 1);
    let button = provider_host.map(|host| sign_in::button(texts, config, &host.name));
    let form = (!is_provider_only).then(|| login_form(texts, address, logged_out_at));
    page(
        texts,
        &texts.account,
        problem,
        button.into_iter().chain(form).collect(),
    )
}

/// The new password has invalidated the ticket, so the user has to log in again.
fn password_changed(texts: &Texts, account: &BareJid) -> Response {
    let body = html!(
        "<p>{note}</p>{form}",
        note = texts.log_in_again,
        form = login_form(texts, account.as_str(), Timestamp::default()),
    );
    page(texts, &texts.password_changed, None, body)
}

fn login_form(texts: &Texts, address: &str, logged_out_at: Timestamp) -> Html {
    html!(
        "<section><form method='post'><label>{label}<input name='address' value='{address}' inputmode='email' \
         autocomplete='username' autocapitalize='none' spellcheck='false' required></label>\
         <label>{password}<input type='password' name='password' autocomplete='current-password' required></label>\
         <input type='hidden' name='action' value='login'>{shown}<button>{log_in}</button></form></section>\
         <footer>{forgot}</footer>",
        label = texts.address,
        address = address,
        password = texts.password,
        shown = form_time::field(logged_out_at),
        log_in = texts.log_in,
        forgot = texts.forgot_password,
    )
}

fn explain(texts: &Texts, refusal: WebRefusal) -> Problem {
    match refusal {
        WebRefusal::Wrong => Problem::new(StatusCode::FORBIDDEN, &texts.wrong_password),
        WebRefusal::Throttled { seconds } => Problem::new(
            StatusCode::TOO_MANY_REQUESTS,
            texts.throttled.with("number", seconds),
        ),
        WebRefusal::Forbidden(_) => Problem::new(StatusCode::FORBIDDEN, &texts.login_forbidden),
        WebRefusal::Unavailable(error) => Problem::unavailable(texts, &error),
    }
}

/// Prepares the checks of a login to this account from the visitor's address.
pub fn login<'a>(pages: &'a Pages, visitor: &Visitor, account: &'a BareJid) -> WebLogin<'a> {
    WebLogin {
        parts: &pages.parts.streams,
        account,
        peer: visitor.address,
    }
}

async fn last_disabled(
    pages: &Pages,
    visitor: &Visitor,
    account: &BareJid,
) -> Result<Option<Timestamp>, Problem> {
    let (account, storage) = (Account::of(account), &*pages.parts.streams.storage);
    let found = Mark::Disabled(&account).get(storage).await;
    found.map_err(|error| Problem::unavailable(visitor.texts, &error))
}

impl<'a> Session<'a> {
    /// Checks the address and the password from the login form. A user name alone belongs to the host that the page is for.
    async fn log_in(
        pages: &'a Pages,
        visitor: &'a Visitor,
        headers: &HeaderMap,
        form: &Form,
    ) -> Result<Session<'a>, Problem> {
        let (config, address) = (pages.config(), form.get("address").trim());
        let account = match host_for(&config, headers) {
            Some(host) if !address.contains('@') => BareJid::new(Some(address), &host.name),
            _ => BareJid::parse(address),
        };
        let account = account.map_err(|_| explain(visitor.texts, WebRefusal::Wrong))?;
        let checked = login(pages, visitor, &account)
            .verify(form.get("password"))
            .await;
        let record = checked.map_err(|refusal| explain(visitor.texts, refusal))?;
        Session::new(pages, visitor, account, record, form_time::shown_at(form)).await
    }

    /// Checks the response of a provider.
    async fn sign_in(
        pages: &'a Pages,
        visitor: &'a Visitor,
        pending: &PendingSignIn,
        query: &Form,
    ) -> Result<Session<'a>, Problem> {
        let vouched = sign_in::finish(pages, visitor, pending, query).await?;
        let admitted = login(pages, visitor, &vouched.account)
            .sign_in(&vouched)
            .await;
        let record = admitted.map_err(|refusal| explain(visitor.texts, refusal))?;
        Session::new(
            pages,
            visitor,
            vouched.account,
            record,
            Timestamp::default(),
        )
        .await
    }

    async fn new(
        pages: &'a Pages,
        visitor: &'a Visitor,
        account: BareJid,
        record: LoginRecord,
        shown_at: Timestamp,
    ) -> Result<Session<'a>, Problem> {
        let disabled_at = last_disabled(pages, visitor, &account).await?;
        let logged_out_at = logout::last(pages, &account).await;
        let logged_out_at =
            logged_out_at.map_err(|error| Problem::unavailable(visitor.texts, &error))?;
        let ticket = Ticket::new(&account, &record, disabled_at, logged_out_at, shown_at);
        Ok(Session {
            pages,
            visitor,
            config: pages.config(),
            account,
            record,
            ticket: pages.tickets.seal(&ticket, clock::timestamp()),
            logged_out_at,
        })
    }

    /// Checks a ticket, and that its account has not logged out since and could still log in with the same password.
    async fn resume(
        pages: &'a Pages,
        visitor: &'a Visitor,
        text: &str,
    ) -> Result<Session<'a>, Problem> {
        let expired = || Problem::new(StatusCode::FORBIDDEN, &visitor.texts.login_expired);
        let ticket: Option<Ticket> = pages.tickets.unseal(text, clock::timestamp());
        let ticket = ticket.ok_or_else(expired)?;
        let logged_out_at = logout::last(pages, &ticket.account).await;
        let logged_out_at =
            logged_out_at.map_err(|error| Problem::unavailable(visitor.texts, &error))?;
        if logged_out_at != ticket.logged_out_at {
            return Err(expired());
        }

        let found = login(pages, visitor, &ticket.account).recheck().await;
        let disabled_at = last_disabled(pages, visitor, &ticket.account).await?;
        match found {
            Ok(record) if ticket.is_valid_for(&record, disabled_at) => Ok(Session {
                pages,
                visitor,
                config: pages.config(),
                account: ticket.account,
                record,
                ticket: text.to_owned(),
                logged_out_at,
            }),
            Ok(_) | Err(WebRefusal::Wrong) => Err(expired()),
            Err(refusal) => Err(explain(visitor.texts, refusal)),
        }
    }

    /// Runs the action of a form.
    async fn act(&self, form: &Form) -> Response {
        let (pages, texts, account) = (self.pages, self.visitor.texts, &self.account);
        let done = match form.get("action") {
            "invite" => {
                let peer = self.visitor.address.ip();
                own_invitations::create(pages, texts, (account, self.record.id), peer, form).await
            }
            "revoke_invitation" => {
                let id = form.get("invitation");
                let revoked = own_invitations::revoke(pages, texts, self.record.id, id).await;
                revoked.map_err(|error| invite::explain(texts, error))
            }
            "search" => {
                let set = user_search::set(pages, account, form.get("listed")).await;
                set.map_err(|error| Problem::unavailable(texts, &error))
            }
            "download" => match download::start(pages, self.visitor, account).await {
                Ok(file) => return file,
                Err(problem) => Err(problem),
            },
            "revoke" if form.get("new_password").is_empty() => {
                self.revoke(form.get("client")).await
            }
            "revoke" => match self.revoke_with_new_password(form).await {
                Ok(()) => return password_changed(texts, account),
                Err(problem) => Err(problem),
            },
            "delete_key" => omemo_devices::delete(pages, texts, account, form.get("device")).await,
            "delete_file" => {
                let deleted = files::delete(pages, texts, self.record.id, form.get("file")).await;
                deleted.map_err(|error| Problem::unavailable(texts, &error))
            }
            "add_password" => self.add_password(form).await,
            "resume_password" => self.resume_password(form.get("client")).await,
            "password" => match self.change_password(form).await {
                Ok(()) => return password_changed(texts, account),
                Err(problem) => Err(problem),
            },
            _ => Ok(Html::default()),
        };
        self.overview(done).await
    }

    /// This depends on the `registration` feature, which also lets clients change passwords (XEP-0077 §3.3).
    fn may_change_password(&self) -> bool {
        let host = self.config.host(self.account.domain());
        host.is_some_and(|host| host.has(Feature::Registration)) && !self.is_from_source()
    }

    /// Asks for the current password again, so that a page left open is not enough to take over the account.
    async fn change_password(&self, form: &Form) -> Result<(), Problem> {
        let texts = self.visitor.texts;
        if !self.may_change_password() {
            return Err(Problem::new(StatusCode::FORBIDDEN, &texts.not_allowed));
        }
        let password = form.new_password(texts)?;
        let minimum = self.config.registration.password_min_characters;
        if password.chars().count() < minimum as usize {
            return Err(Problem::input(texts.short_password.with("number", minimum)));
        }
        let login = login(self.pages, self.visitor, &self.account);
        let checked = login.verify(form.get("password")).await;
        checked.map_err(|refusal| match refusal {
            WebRefusal::Wrong => Problem::new(StatusCode::FORBIDDEN, &texts.wrong_current_password),
            refusal => explain(texts, refusal),
        })?;
        let account = Account::of(&self.account);
        let (changes, change) = (
            &self.pages.parts.changes,
            Change::Password(password.to_owned()),
        );
        match changes
            .change(self.config.clone(), account, change, None)
            .await
        {
            Ok(_) => {
                tracing::info!(account = %self.account, peer = %self.visitor.address, "password changed on the account page");
                Ok(())
            }
            Err(changes::Error::Password(_)) => Err(Problem::input(&texts.bad_password)),
            Err(error) => Err(Problem::unavailable(texts, &error)),
        }
    }

    /// The form for a new invitation if the user may invite, and her open links.
    async fn invitations(&self) -> Result<Html, Problem> {
        let (pages, texts) = (self.pages, self.visitor.texts);
        let peer = self.visitor.address.ip();
        let mut sections = Vec::new();
        if pages
            .parts
            .invitations
            .may_invite(&self.account, Some(peer))
            .await
        {
            let fields = own_invitations::fields(pages, texts, &self.account, peer).await;
            let fields = fields.map_err(|error| invite::explain(texts, error))?;
            let form = self.form("invite", fields, &texts.create_invitation);
            sections.push(section(&texts.invite, form));
        }

        let form = |fields: Html| self.form("revoke_invitation", fields, &texts.revoke_invitation);
        let list = own_invitations::list(pages, texts, &self.account, self.record.id, form).await;
        sections.push(list.map_err(|error| invite::explain(texts, error))?);
        Ok(Html::from_iter(sections))
    }

    /// Revokes a client, and returns the confirmation. A client that is already gone is no error, so the form can be resent.
    async fn revoke(&self, id: &str) -> Result<Html, Problem> {
        let (texts, clients) = (self.visitor.texts, Clients::new(&self.pages.parts.changes));
        let revoked = clients.revoke(&self.account, id).await;
        let revoked = revoked.map_err(|error| Problem::unavailable(texts, &error))?;
        Ok(html!(
            "<section role='status'><p>{text}</p></section>",
            text = devices::outcome(texts, revoked.as_ref())
        ))
    }

    /// The password changes first, so that the device cannot return between the two steps.
    async fn revoke_with_new_password(&self, form: &Form) -> Result<(), Problem> {
        self.change_password(form).await?;
        self.revoke(form.get("client")).await.map(drop)
    }

    /// The fields for a change of the password, if the user may make one.
    fn password_fields(&self) -> Option<Html> {
        let texts = self.visitor.texts;
        // The hidden address tells password managers which entry to update.
        self.may_change_password().then(|| {
            html!(
                "<p><small>{effect}</small></p><input name='address' value='{account}' autocomplete='username' hidden>\
                 <label>{current}<input type='password' name='password' autocomplete='current-password' required></label>{new}",
                account = self.account.as_str(),
                effect = texts.password_change_effect,
                current = texts.current_password,
                new = layout::new_password_fields(texts, &self.config),
            )
        })
    }

    /// Whether an external account source, such as LDAP, checks the account's password.
    fn is_from_source(&self) -> bool {
        let (host, name) = (
            self.config.host(self.account.domain()),
            self.account.localpart(),
        );
        host.is_some_and(|host| host.is_from_source(name.unwrap_or_default()))
    }

    /// Whether device passwords can be added. A SCRAM challenge has only one salt, so all passwords of an account must share it.
    /// That is impossible if the account source supplies the SCRAM keys, because the source then chooses the salt.
    fn may_add_password(&self) -> bool {
        let source = self
            .pages
            .parts
            .streams
            .accounts
            .sources()
            .of(self.account.domain());
        !self.is_from_source() || source.is_some_and(|source| source.scram_hashes().is_empty())
    }

    /// Creates a device password, and returns the section that shows it.
    async fn add_password(&self, form: &Form) -> Result<Html, Problem> {
        let (texts, name) = (self.visitor.texts, form.get("name"));
        let _turn = self.pages.locks.lock(self.record.id).await;
        let storage = &self.pages.parts.streams.storage;
        let current = storage.account_by_id(self.record.id).await;
        let current = current.map_err(|error| Problem::unavailable(texts, &error))?;
        if current.is_some_and(|login| device_passwords::is_repeated(&login, form)) {
            return Err(Problem::new(StatusCode::CONFLICT, &texts.already_created));
        }

        let password = self.create_password(name).await?;
        Ok(device_passwords::created(texts, &self.account, &password))
    }

    fn paused_passwords(&self) -> PausedPasswords<'a> {
        let storage = &*self.pages.parts.streams.storage;
        PausedPasswords::of(storage, self.account.domain(), self.record.id)
    }

    /// Lets a paused device password work again. One that is gone or not paused is no error, so the form can be resent.
    async fn resume_password(&self, id: &str) -> Result<Html, Problem> {
        let (texts, clients) = (self.visitor.texts, Clients::new(&self.pages.parts.changes));
        let listed = clients.list(&self.account).await;
        let listed = listed.map_err(|error| Problem::unavailable(texts, &error))?;
        let found = listed.iter().find(|one| one.is_password && one.id == id);
        if let Some(password) = found.and_then(|one| one.password_id) {
            let resumed = self.paused_passwords().resume(password).await;
            resumed.map_err(|error| Problem::unavailable(texts, &error))?;
        }
        Ok(Html::default())
    }

    /// Sends the browser to the web client. A user who has signed in at a provider has typed no password that the client could
    /// use, so it gets a device password of its own, in encrypted form.
    async fn open_chat(&self) -> Result<Response, Problem> {
        let (texts, clients) = (self.visitor.texts, Clients::new(&self.pages.parts.changes));
        let listed = clients.list(&self.account).await;
        let mut browsers = listed.map_err(|error| Problem::unavailable(texts, &error))?;
        browsers.retain(|one| one.is_password && one.device.as_deref() == Some(BROWSER_PASSWORD));
        browsers.sort_by_key(|one| one.last_seen);
        if browsers.len() >= BROWSER_PASSWORDS_MAX {
            let evicted = clients.evict_password(&self.account, self.record.id, &browsers[0]);
            let evicted = evicted.await;
            evicted.map_err(|error| Problem::unavailable(texts, &error))?;
        }
        let password = self.create_password(BROWSER_PASSWORD).await?;
        let login = chat::seal(self.pages, &self.account, &password, chat::Start::default());
        Ok(chat::redirect("chat/", &login, None))
    }

    async fn create_password(&self, name: &str) -> Result<String, Problem> {
        let texts = self.visitor.texts;
        if !self.may_add_password() {
            return Err(Problem::new(StatusCode::FORBIDDEN, &texts.not_allowed));
        }
        let name = device_passwords::name(name);
        let name = name.ok_or_else(|| Problem::input(&texts.no_device_name))?;
        let login = login(self.pages, self.visitor, &self.account);
        let generated = login.device_password(&self.record, name).await;
        let (text, stored) = generated.map_err(|refusal| explain(texts, refusal))?;
        let clients = Clients::new(&self.pages.parts.changes);
        let added = clients.add_password(self.record.id, &stored).await;
        if !added.map_err(|error| Problem::unavailable(texts, &error))? {
            let full = &texts.too_many_device_passwords;
            return Err(Problem::input(full.with("number", DEVICE_PASSWORDS_MAX)));
        }
        tracing::info!(account = %self.account, peer = %self.visitor.address, "device password created");
        Ok(text)
    }

    /// The sections that list the account's clients, OMEMO devices and device passwords.
    async fn devices(&self) -> Result<Html, Problem> {
        let (texts, clients) = (self.visitor.texts, Clients::new(&self.pages.parts.changes));
        let listed = clients.list(&self.account).await;
        let listed = listed.map_err(|error| Problem::unavailable(texts, &error))?;
        let (passwords, others): (Vec<_>, Vec<_>) =
            listed.into_iter().partition(|one| one.is_password);
        let password_fields = self.password_fields();
        let form = |fields: Html| self.form("revoke", fields, &texts.revoke_device);
        let mut sections = vec![devices::list(
            texts,
            &others,
            password_fields.as_ref(),
            form,
        )];

        let keys = self.pages.parts.pep.omemo_devices(&self.account).await;
        let keys = keys.map_err(|error| Problem::unavailable(texts, &error))?;
        let form = |fields: Html| self.form("delete_key", fields, &texts.delete_key);
        sections.push(omemo_devices::list(texts, &keys, &others, form));

        if self.may_add_password() || !passwords.is_empty() {
            // With `offer_scram = "auto"`, an account from a source is offered SCRAM once it has a device password. Most apps
            // then try only SCRAM, which the source cannot check, so they need device passwords too. The form warns about this
            // before the first one is created. A provider checks no passwords in any case, so its users need no warning.
            let host = self.config.host(self.account.domain());
            let switches_to_scram = |host: &Host| {
                !sign_in::has_provider(host) && host.source.offer_scram == OfferScram::Auto
            };
            let warns = passwords.is_empty()
                && self.is_from_source()
                && host.is_some_and(switches_to_scram);
            let fields = device_passwords::fields(texts, warns);
            let create = self.form("add_password", fields, &texts.create_device_password);
            let mut paused = Vec::new();
            if host.is_some_and(sign_in::has_provider) {
                let found = self.paused_passwords().get().await;
                paused = found.map_err(|error| Problem::unavailable(texts, &error))?;
            }
            let form =
                |action: &str, fields: Html, button: &Text| self.form(action, fields, button);
            sections.push(device_passwords::list(
                texts, &passwords, &paused, form, create,
            ));
        }
        Ok(Html::from_iter(sections))
    }

    /// A form that carries the ticket.
    fn form(&self, action: &str, fields: Html, button: impl AsRef<str>) -> Html {
        html!(
            "<form method='post'><input type='hidden' name='ticket' value='{ticket}'>\
             <input type='hidden' name='action' value='{action}'>{shown}{fields}<button>{button}</button></form>",
            ticket = self.ticket,
            action = action,
            shown = form_time::field(Timestamp::default()),
            fields = fields,
            button = button.as_ref(),
        )
    }

    /// The page with everything that the user may do, below the outcome of the last action.
    async fn overview(&self, outcome: Result<Html, Problem>) -> Response {
        let texts = self.visitor.texts;
        let (mut parts, mut problem) = match outcome {
            Ok(result) => (vec![result], None),
            Err(problem) => (Vec::new(), Some(problem)),
        };
        match self.invitations().await {
            Ok(invitations) => parts.push(invitations),
            Err(failure) => problem = problem.or(Some(failure)),
        }
        match self.devices().await {
            Ok(devices) => parts.push(devices),
            Err(failure) => problem = problem.or(Some(failure)),
        }
        let form = |fields: Html| self.form("delete_file", fields, &texts.confirm_delete_file);
        match files::list(self.pages, texts, self.record.id, form).await {
            Ok(list) => parts.push(list),
            Err(error) => problem = problem.or(Some(Problem::unavailable(texts, &error))),
        }
        let form = |fields: Html, button: &str| self.form("search", fields, button);
        match user_search::show(self.pages, texts, &self.account, form).await {
            Ok(setting) => parts.push(setting),
            Err(error) => problem = problem.or(Some(Problem::unavailable(texts, &error))),
        }
        if let Some(fields) = self.password_fields() {
            let form = self.form("password", fields, &texts.change_password);
            parts.push(section(&texts.password, form));
        }
        let hint = html!("<p>{hint}</p>", hint = texts.download_hint);
        let form = self.form("download", hint, &texts.download);
        parts.push(section(&texts.your_data, form));
        parts.push(self.form("log_out", Html::default(), &texts.log_out));
        parts.push(html!(
            "<footer><p>{text}</p></footer>",
            text = texts.login_lifetime
        ));
        page(
            texts,
            self.account.as_str(),
            problem,
            Html::from_iter(parts),
        )
    }
}

//! Protocol extensions: the list of supported specifications, and the routes of IQ requests.
//!
//! Each extension has one file here, whose `SPEC` declares what it supports. Those that other crates implement are listed in
//! `declarations.rs`. Service discovery, the table in
//! `docs/reference/specifications.md` and the DOAP file are generated from these declarations.

mod amp;
pub mod archive;
pub mod avatar;
pub mod blocking;
pub mod bookmarks;
pub mod bytestreams;
pub mod capabilities;
mod captcha;
pub mod carbons;
pub mod clients;
pub mod commands;
mod components;
mod declarations;
pub mod disco;
pub mod error_codes;
mod etag;
pub mod external_services;
pub mod file_proxy;
pub mod inbox;
pub mod invisible;
pub mod last_activity;
pub mod names;
pub mod pep;
pub mod ping;
pub mod preauth;
pub mod privacy;
pub mod private;
pub mod published;
pub mod push;
pub mod received_reports;
pub mod register;
pub mod reported_messages;
mod resend;
mod result_sets;
pub mod roster;
pub mod session;
mod skip_fetch;
pub mod time;
pub mod upload;
pub mod user_search;
pub mod vcard;
pub mod version;

use std::collections::HashMap;
use std::sync::Arc;

use eider_base::errors::storage_error;
use eider_base::metrics::Metrics;
use eider_base::tasks;
use eider_base::tasks::run_to_completion;
use eider_config::{Config, Feature, Host};
use eider_core::messages::stanza_ids;
use eider_core::sessions::SessionHandle;
use eider_core::spec::{Component, Spec, Status, Target};
use eider_net::calls::Calls;
use eider_storage::Storage;
use eider_uploads::store::Files;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::{Child, IqType, Stanza};
use foldhash::fast::RandomState;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

/// All supported specifications, ordered by XEP number.
pub(crate) const SPECS: &[&Spec] = &[
    &last_activity::SPEC,
    &privacy::SPEC,
    &disco::SPEC,
    &declarations::ROOMS,
    &private::SPEC,
    &commands::SPEC,
    &vcard::SPEC,
    &user_search::SPEC,
    &result_sets::SPEC,
    &pep::PUBSUB_SPEC,
    &bytestreams::SPEC,
    &register::SPEC,
    &amp::SPEC,
    &avatar::AVATAR_SPEC,
    &error_codes::SPEC,
    &version::SPEC,
    &pep::CAPABILITIES_SPEC,
    &components::SPEC,
    &privacy::INVISIBILITY_SPEC,
    &disco::EXTENSIONS_SPEC,
    &declarations::ADMINISTRATION,
    &avatar::UPDATE_SPEC,
    &disco::CONTACT_SPEC,
    &disco::SOFTWARE_SPEC,
    &captcha::SPEC,
    &declarations::OFFLINE,
    &pep::SPEC,
    &pep::NICK_SPEC,
    &invisible::SPEC,
    &blocking::SPEC,
    &ping::SPEC,
    &time::SPEC,
    &declarations::STREAM_MANAGEMENT,
    &external_services::SPEC,
    &pep::COLLECTIONS_SPEC,
    &declarations::ROOM_INVITATIONS,
    &carbons::SPEC,
    &archive::SPEC,
    &declarations::HATS,
    &declarations::HINTS,
    &declarations::CLIENT_STATE,
    &components::DELEGATION_SPEC,
    &components::PRIVILEGE_SPEC,
    &push::SPEC,
    &stanza_ids::SPEC,
    &upload::SPEC,
    &blocking::REPORTS_SPEC,
    &preauth::SUBSCRIPTION_SPEC,
    &pep::OMEMO_SPEC,
    &declarations::BIND2,
    &declarations::SASL2,
    &avatar::SPEC,
    &commands::invitations::SPEC,
    &bookmarks::SPEC,
    &bookmarks::PRIVATE_SPEC,
    &declarations::SELF_PING,
    &declarations::OCCUPANT_ID,
    &declarations::RETRACTION,
    &declarations::MODERATION,
    &inbox::SPEC,
    &archive::FULLTEXT_SPEC,
    &declarations::CHANNEL_SEARCH,
    &archive::PREFERENCES_SPEC,
    &preauth::SPEC,
    &declarations::MENTIONS,
    &declarations::SASL_UPGRADE,
    &declarations::FAST,
    &declarations::ROOM_AVATARS,
    &pep::DISPLAYED_SPEC,
    &push::SETTINGS_SPEC,
    &declarations::OAUTH,
    &clients::SPEC,
    &declarations::SLOW_MODE,
];

/// Whether a host offers a specification, according to its feature switch and the options that can disable it.
fn is_served(spec: &Spec, config: &Config, host: &Host) -> bool {
    spec.switch.is_none_or(|feature| host.has(feature))
        && match spec.number {
            // Offline messages.
            160 => host.offline_messages,
            // External services, which lists the relay for calls.
            215 => config.calls.is_on(),
            // Namespace delegation to components.
            355 => components::is_delegating(config, host),
            // Avatar conversion and bookmarks, whose switches can be those of vCards and private XML.
            398 | 402 => host.has(Feature::Pep),
            // Full-text search.
            431 => archive::has_fulltext(config, host),
            _ => true,
        }
}

/// The routes of the extensions that depend on no other extension.
pub fn plain_routes(
    storage: &Arc<dyn Storage>,
    files: Option<&Arc<Files>>,
    calls: &Arc<Calls>,
    metrics: &Arc<Metrics>,
) -> Vec<Route> {
    let mut routes = ping::routes();
    routes.extend(carbons::routes());
    routes.push(resend::route());
    routes.push(skip_fetch::route());
    routes.extend(session::routes());
    routes.extend(version::routes());
    routes.extend(time::routes());
    routes.extend(external_services::routes(calls));
    routes.extend(upload::routes(storage, files, metrics));
    routes
}

/// The features that `host` announces for `target`, sorted and without duplicates.
pub fn features(config: &Config, host: &Host, target: Target) -> Vec<&'static str> {
    let mut features: Vec<&str> = SPECS
        .iter()
        .filter(|spec| is_served(spec, config, host))
        .flat_map(|spec| spec.features.iter())
        .filter(|(of, _)| *of == target)
        .map(|(_, feature)| *feature)
        .collect();
    if matches!(target, Target::Server | Target::Account) {
        features.extend([
            eider_xmpp::ns::RETRACTION,
            eider_xmpp::ns::RETRACTION_TOMBSTONE,
        ]);
    }
    features.sort_unstable();
    features.dedup();
    features
}

/// An iq of type get or set for the server or one of its accounts.
pub struct Request {
    /// The whole stanza, with `from` set by the server.
    pub stanza: Stanza,
    /// The IQ's only child element.
    pub payload: Element,
    /// Whether it is of type set.
    pub set: bool,
    pub from: Jid,
    /// The recipient: the domain of a host or of one of its components, or an account's bare JID.
    pub to: BareJid,
    /// The requester's session. A federated user has a stand-in without an `account`, and a component or an administrator that
    /// acts for an account has one without a resource. `None` if the server makes the request itself, for example when a room
    /// passes on a query for an occupant's vCard.
    pub session: Option<Arc<SessionHandle>>,
    /// The configuration at the time when the request arrived.
    pub config: Arc<Config>,
    /// Work to run after the answer is sent.
    pub afterwards: DeferredWork,
}

/// Work that a handler defers until its answer is sent, such as pushes and notifications that must not precede it. It also runs
/// if the requesting session ends before the answer.
#[derive(Clone, Default)]
pub struct DeferredWork(Arc<Pending>);

#[derive(Default)]
struct Pending(Mutex<Option<BoxFuture<'static, ()>>>);

impl Drop for Pending {
    /// Runs the work if the request was dropped without an answer.
    fn drop(&mut self) {
        if let Some(work) = self.0.get_mut().take() {
            tasks::spawn(work);
        }
    }
}

impl DeferredWork {
    /// Schedules `work` to run after the answer.
    pub fn set(&self, work: impl Future<Output = ()> + Send + 'static) {
        *self.0.0.lock() = Some(Box::pin(work));
    }

    /// Runs the deferred work. Call this after sending the answer.
    pub async fn run(&self) {
        let work = self.0.0.lock().take();
        if let Some(work) = work {
            run_to_completion(work).await;
        }
    }
}

impl Request {
    /// The settings of the host to which the recipient belongs.
    pub fn host(&self) -> &Host {
        let domain = self.to.domain();
        let component = || Component::of(&self.config, domain).map(|(_, host)| host);
        let host = self.config.host(domain).or_else(component);
        host.expect("routed only for hosts that are served")
    }

    /// Whether a session addresses its own account.
    pub fn is_own(&self) -> bool {
        self.session.is_some() && self.from.bare_str() == self.to.as_str()
    }

    /// The requester's session.
    ///
    /// # Errors
    /// `not-allowed` if the requester has no session here.
    pub(crate) fn own_session(&self) -> Result<&Arc<SessionHandle>, StanzaError> {
        self.session
            .as_ref()
            .ok_or_else(|| StanzaError::new(StanzaCondition::NotAllowed))
    }
}

/// The result's payload, or the error.
pub type Answer = Result<Option<Element>, StanzaError>;

/// How a route answers requests.
pub enum Handler {
    /// With an empty result, so the payload need not be parsed.
    Empty,
    /// By calling this function.
    By(Box<dyn Fn(Request) -> BoxFuture<'static, Answer> + Send + Sync>),
}

impl Handler {
    /// Wraps a synchronous function as a handler.
    pub fn at_once(answer: impl Fn(Request) -> Answer + Send + Sync + 'static) -> Handler {
        Handler::By(Box::new(move |request| {
            Box::pin(std::future::ready(answer(request)))
        }))
    }
}

/// Wraps an async function as a handler. It is called with a clone of `parts`, its dependencies, and the request.
pub fn handler<P, F>(parts: &P, answer: impl Fn(P, Request) -> F + Send + Sync + 'static) -> Handler
where
    P: Clone + Send + Sync + 'static,
    F: Future<Output = Answer> + Send + 'static,
{
    let parts = parts.clone();
    Handler::By(Box::new(move |request| {
        Box::pin(answer(parts.clone(), request))
    }))
}

/// Who may send a request to an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// The account itself.
    Own,
    /// Anyone. The handler does its own access checks.
    Anyone,
}

/// Maps an IQ payload and a kind of recipient to a handler.
pub struct Route {
    pub target: Target,
    pub ns: &'static str,
    pub name: &'static str,
    /// Who may send the request. It is ignored for `Target::Server`, to which anyone may send requests.
    pub access: Access,
    /// The feature that a host must have enabled.
    pub switch: Option<Feature>,
    pub handler: Handler,
}

impl Route {
    fn is(&self, target: Target, name: &str) -> bool {
        self.target == target && self.name == name
    }

    fn serves(&self, target: Target, is_own: bool) -> bool {
        target == Target::Server || self.access == Access::Anyone || is_own
    }
}

/// All routes, by the payload's namespace.
pub struct Routes {
    routes: HashMap<&'static str, Vec<Route>, RandomState>,
}

impl Routes {
    /// Indexes the routes of all extensions. Panics if two have the same target, namespace and element name.
    pub fn new(routes: impl IntoIterator<Item = Route>) -> Routes {
        let mut map: HashMap<&str, Vec<Route>, RandomState> = HashMap::default();
        for route in routes {
            let of_namespace = map.entry(route.ns).or_default();
            let (target, name) = (route.target, route.name);
            let same = of_namespace.iter().any(|other| other.is(target, name));
            assert!(!same, "two routes for {name} of {} to {target:?}", route.ns);
            of_namespace.push(route);
        }
        Routes { routes: map }
    }

    fn find(&self, target: Target, ns: &str, name: &str, host: &Host) -> Option<&Route> {
        let mut of_namespace = self.routes.get(ns)?.iter();
        let found = of_namespace.find(|route| route.is(target, name));
        found.filter(|route| route.switch.is_none_or(|feature| host.has(feature)))
    }

    /// Whether a request with this payload always gets an empty result. `is_own` means that a session addresses its own account.
    pub fn answers_empty(
        &self,
        target: Target,
        payload: &Child<'_>,
        host: &Host,
        is_own: bool,
    ) -> bool {
        let found = self.find(target, &payload.ns, payload.name, host);
        found.is_some_and(|route| {
            matches!(route.handler, Handler::Empty) && route.serves(target, is_own)
        })
    }

    /// Every route, for tests and tables.
    pub fn all(&self) -> impl Iterator<Item = &Route> {
        self.routes.values().flatten()
    }

    /// Answers a request. The error is `service-unavailable` if no route matches (RFC 6121 §8.5.1, RFC 6120 §8.4), or if the
    /// route is only for the account itself. A set request runs to completion even if the session ends meanwhile.
    pub fn answer(&self, target: Target, request: Request) -> BoxFuture<'static, Answer> {
        let unavailable = || StanzaError::new(StanzaCondition::ServiceUnavailable);
        let (ns, name) = (request.payload.ns(), request.payload.name());
        let found = self.find(target, ns, name, request.host());
        let Some(route) = found.filter(|route| route.serves(target, request.is_own())) else {
            return Box::pin(std::future::ready(Err(unavailable())));
        };
        let Handler::By(handler) = &route.handler else {
            return Box::pin(std::future::ready(Ok(None)));
        };
        let set = request.set;
        let known_tag = request.payload.attr(etag::ATTRIBUTE).map(str::to_owned);
        let answer = handler(request);
        if set {
            return Box::pin(async move { run_to_completion(answer).await });
        }
        let Some(known_tag) = known_tag else {
            return answer;
        };
        Box::pin(async move {
            let result = answer.await;
            result.map(|payload| payload.map(|payload| etag::apply(payload, &known_tag)))
        })
    }
}

/// `Some(true)` for an IQ set, `Some(false)` for a get, and `None` otherwise.
pub fn request_kind(stanza: &Stanza) -> Option<bool> {
    match stanza.iq_type() {
        Ok(IqType::Get) => Some(false),
        Ok(IqType::Set) => Some(true),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use eider_xmpp::ns;
    use tokio::sync::Notify;

    use super::*;

    fn set() -> Request {
        let payload = Element::new("query", ns::ROSTER);
        let iq = Element::new("iq", ns::CLIENT)
            .with_attr("type", "set")
            .with_attr("id", "1")
            .with_child(payload.clone());
        Request {
            stanza: Stanza::from_element(&iq),
            payload,
            set: true,
            from: Jid::parse("localhost").unwrap(),
            to: BareJid::parse("localhost").unwrap(),
            session: None,
            config: Arc::new(Config::default()),
            afterwards: DeferredWork::default(),
        }
    }

    /// A session that is replaced or kicked drops the future of its pending request.
    #[tokio::test]
    async fn a_set_request_completes_after_its_requester_is_gone() {
        let (storage, finished) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let (written, deferred) = (storage.clone(), finished.clone());
        let routes = Routes::new([Route {
            target: Target::Server,
            ns: ns::ROSTER,
            name: "query",
            access: Access::Own,
            switch: None,
            handler: handler(
                &(written, deferred),
                |(written, deferred), request| async move {
                    written.notified().await;
                    request.afterwards.set(async move { deferred.notify_one() });
                    Ok(None)
                },
            ),
        }]);
        let mut answer = routes.answer(Target::Server, set());
        assert!(futures_util::poll!(&mut answer).is_pending());
        drop(answer);
        storage.notify_one();
        finished.notified().await;
    }
}

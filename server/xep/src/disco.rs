//! XEP-0030: Service Discovery, with XEP-0128 and XEP-0157

use std::sync::Arc;

use eider_config::{Config, Feature, Host};
use eider_core::messages::federation::RemoteDomains;
use eider_core::spec::Component;
use eider_pubsub::{ACCOUNT_IDENTITY, Audience};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::caps::{Caps, Hash};
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use eider_xmpp::payload::disco::{Identity, Info, Item, items};

use crate::commands::Commands;
use crate::components::{is_delegating, with_delegated_features};
use crate::pep::Pep;
use crate::pep::audience::Accounts;
use crate::{
    Access, Answer, Request, Route, Spec, Status, Target, amp, bytestreams, features, handler,
    result_sets, storage_error, upload, version,
};

pub(crate) const SPEC: Spec = Spec {
    number: 30,
    name: "Service Discovery",
    version: "2.5.0",
    status: Status::Complete,
    note: "",
    features: &[
        (Target::Server, ns::DISCO_INFO),
        (Target::Server, ns::DISCO_ITEMS),
        (Target::Account, ns::DISCO_INFO),
        (Target::Account, ns::DISCO_ITEMS),
    ],
    switch: None,
};

pub(crate) const EXTENSIONS_SPEC: Spec = Spec {
    number: 128,
    name: "Service Discovery Extensions",
    version: "1.0.1",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: None,
};

pub(crate) const CONTACT_SPEC: Spec = Spec {
    number: 157,
    name: "Contact Addresses for XMPP Services",
    version: "1.1.1",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: None,
};

pub(crate) const SOFTWARE_SPEC: Spec = Spec {
    number: 232,
    name: "Software Information",
    version: "0.3",
    status: Status::Partial,
    note: "only the server's name and version; no icon or operating system",
    features: &[],
    switch: Some(Feature::Version),
};

/// The `node` of our own capabilities (XEP-0115 §4): names the software.
pub(crate) const CAPS_NODE: &str = "urn:eider";

/// The resource under which a host lists its user search. The host itself answers searches too, but Pidgin looks only among
/// the items, and a host that listed itself would send other clients into a loop.
const SEARCH_RESOURCE: &str = "search";
const SEARCH_NAME: &str = "User Search";

/// Answers service discovery requests for hosts and accounts.
pub struct Disco {
    /// Lists the pubsub nodes of accounts.
    pub pep: Arc<Pep>,
    /// Decides who may query an account.
    pub accounts: Arc<Accounts>,
    /// Lists the ad-hoc commands of hosts.
    pub commands: Arc<Commands>,
    /// Reaches the components to which hosts delegate.
    pub remote_domains: Arc<RemoteDomains>,
}

/// The service discovery information of a host.
pub(crate) fn host_info(config: &Config, host: &Host) -> Info {
    let mut identities = vec![Identity::new("server", "im").named("Eider")];
    // Psi+ and Pidgin look for PEP here instead of at the account.
    identities.extend(pep_identity(host));
    Info {
        node: None,
        identities,
        features: features(config, host, Target::Server)
            .into_iter()
            .map(Into::into)
            .collect(),
        forms: contacts(host).into_iter().chain(software(host)).collect(),
    }
}

fn pep_identity(host: &Host) -> Option<Identity> {
    let (category, kind) = ACCOUNT_IDENTITY;
    host.has(Feature::Pep)
        .then(|| Identity::new(category, kind))
}

/// The host's capabilities, for stream features (XEP-0115 §6.3).
pub fn host_caps(config: &Config, host: &Host) -> Option<Element> {
    // The features that components add are known only by querying them.
    if is_delegating(config, host) {
        return None;
    }
    let caps = Caps::new(CAPS_NODE, Hash::Sha1, &host_info(config, host)).ok()?;
    Some(caps.to_element())
}

/// The service discovery information of an account (XEP-0163 §6.1).
fn account_info(config: &Config, host: &Host) -> Info {
    let mut identities = vec![Identity::new("account", "registered")];
    identities.extend(pep_identity(host));
    Info {
        node: None,
        identities,
        features: features(config, host, Target::Account)
            .into_iter()
            .map(Into::into)
            .collect(),
        forms: Vec::new(),
    }
}

/// XEP-0157 §3: the form with the host's configured contact addresses, if there are any.
fn contacts(host: &Host) -> Option<Form> {
    let contact = &host.contact;
    let fields = [
        ("abuse-addresses", &contact.abuse),
        ("admin-addresses", &contact.admin),
        ("feedback-addresses", &contact.feedback),
        ("sales-addresses", &contact.sales),
        ("security-addresses", &contact.security),
        ("status-addresses", &contact.status),
        ("support-addresses", &contact.support),
    ];
    let mut form = Form::typed(FormKind::Result, ns::SERVER_INFO);
    for (var, addresses) in fields {
        if !addresses.is_empty() {
            form = form.with(Field::new(var, FieldKind::ListMulti).values(addresses.clone()));
        }
    }
    // The first field is `FORM_TYPE`.
    (form.fields.len() > 1).then_some(form)
}

/// XEP-0232 §3: the software's name and version, if the host discloses them.
fn software(host: &Host) -> Option<Form> {
    let field = |var, value: &str| Field::new(var, FieldKind::TextSingle).value(value);
    let form = Form::typed(FormKind::Result, ns::SOFTWARE_INFO)
        .with(field("software", version::NAME))
        .with(field("software_version", env!("CARGO_PKG_VERSION")));
    host.has(Feature::Version).then_some(form)
}

/// The `disco#items` entries for a host's built-in services and external components.
fn components(config: &Config, host: &Host) -> Vec<Item> {
    let served = Component::ALL.into_iter();
    let served = served.filter(|component| component.is_served(config, host));
    let item = |component: Component| {
        let jid = Jid::parse(&component.domain(host)).ok()?;
        Some(Item {
            name: Some(component.name().to_owned()),
            ..Item::new(jid)
        })
    };
    // External components report their own names.
    let external = config.components_of(&host.name);
    let external = external.filter_map(|name| Jid::parse(name).ok().map(Item::new));
    served
        .filter_map(item)
        .chain(search_item(host))
        .chain(external)
        .collect()
}

fn search_item(host: &Host) -> Option<Item> {
    let jid = Jid::parse(&format!("{}/{SEARCH_RESOURCE}", host.name)).ok()?;
    host.has(Feature::Search).then(|| Item {
        name: Some(SEARCH_NAME.to_owned()),
        ..Item::new(jid)
    })
}

/// The answer of the user search, which has no nodes and no items.
fn search_answer(is_info: bool, request: &Request) -> Result<Element, StanzaError> {
    if request.payload.attr("node").is_some() || !request.host().has(Feature::Search) {
        return Err(StanzaError::new(StanzaCondition::ItemNotFound));
    }
    if !is_info {
        return Ok(items(None, []));
    }
    let info = Info {
        identities: vec![Identity::new("directory", "user").named(SEARCH_NAME)],
        features: vec![ns::DISCO_INFO.into(), ns::SEARCH.into()],
        ..Info::default()
    };
    Ok(info.to_element())
}

/// The answer of the upload service or the proxy. They have no nodes.
fn service_answer(
    service: Component,
    is_info: bool,
    request: &Request,
) -> Result<Element, StanzaError> {
    if request.payload.attr("node").is_some() {
        return Err(StanzaError::new(StanzaCondition::ItemNotFound));
    }
    Ok(if !is_info {
        items(None, [])
    } else if service == Component::Proxy {
        bytestreams::info(&request.config, request.host()).to_element()
    } else {
        upload::info(&request.config, request.host()).to_element()
    })
}

impl Disco {
    /// The routes of `disco#info` and `disco#items` for hosts, accounts, uploads and the proxy. Rooms have their own.
    pub fn routes(self: &Arc<Self>) -> Vec<Route> {
        let mut routes = Vec::new();
        let [upload, proxy] = [Component::Upload, Component::Proxy].map(Target::Component);
        for target in [Target::Server, Target::Account, upload, proxy] {
            for namespace in [ns::DISCO_INFO, ns::DISCO_ITEMS] {
                routes.push(Route {
                    target,
                    ns: namespace,
                    name: "query",
                    access: Access::Anyone,
                    switch: None,
                    handler: handler(self, move |this, request| async move {
                        this.answer(target, &request).await
                    }),
                });
            }
        }
        routes
    }

    async fn answer(&self, target: Target, request: &Request) -> Answer {
        if request.set {
            return Err(StanzaError::new(StanzaCondition::BadRequest));
        }
        let is_info = request.payload.ns() == ns::DISCO_INFO;
        let is_search = request.stanza.to().and_then(Jid::resource) == Some(SEARCH_RESOURCE);
        match (target, is_info) {
            (Target::Server, _) if is_search => search_answer(is_info, request).map(Some),
            (Target::Server, true) => self.host_info(request).await.map(Some),
            (Target::Server, false) => result_sets::page(self.host_items(request).await?, request),
            (Target::Component(service), _) => service_answer(service, is_info, request).map(Some),
            (Target::Account, true) => self.account_info(request).await.map(Some),
            (Target::Account, false) => self.account_items(request).await,
        }
    }

    async fn host_info(&self, request: &Request) -> Result<Element, StanzaError> {
        let info = host_info(&request.config, request.host());
        let Some(node) = request.payload.attr("node") else {
            // XEP-0355 §7.2: `::` queries the components for the features of the host, and `:bare:` for those of an account.
            return Ok(with_delegated_features(&self.remote_domains, request, "::", info).await);
        };
        if node == ns::AMP {
            return Ok(amp::info().to_element());
        }
        // XEP-0115 §6.2: a client that does not know the host's capabilities hash queries the node that is named after it.
        let own = Caps::new(CAPS_NODE, Hash::Sha1, &info).ok();
        if own.is_some_and(|caps| caps.disco_node() == node) {
            return Ok(Info {
                node: Some(node.to_owned()),
                ..info
            }
            .to_element());
        }
        self.commands
            .info(request, node)
            .await
            .map(|info| info.to_element())
            .ok_or_else(|| StanzaError::new(StanzaCondition::ItemNotFound))
    }

    async fn host_items(&self, request: &Request) -> Result<Element, StanzaError> {
        match request.payload.attr("node") {
            None => Ok(items(None, components(&request.config, request.host()))),
            Some(ns::COMMANDS) => Ok(items(
                Some(ns::COMMANDS),
                self.commands.items(request).await,
            )),
            Some(_) => Err(StanzaError::new(StanzaCondition::ItemNotFound)),
        }
    }

    /// XEP-0030 §8: only those who may see an account's presence may query it.
    async fn may_query(&self, request: &Request) -> Result<bool, StanzaError> {
        if request.is_own() {
            return Ok(true);
        }
        let contact = self
            .accounts
            .contact(&request.to, &request.from.bare())
            .await;
        let contact = contact.map_err(|error| storage_error(&error))?;
        Ok(contact.sees_presence && !contact.blocked)
    }

    async fn account_info(&self, request: &Request) -> Result<Element, StanzaError> {
        if !self.may_query(request).await? {
            return Err(StanzaError::new(StanzaCondition::ServiceUnavailable));
        }
        match request.payload.attr("node") {
            None => {
                let info = account_info(&request.config, request.host());
                Ok(with_delegated_features(&self.remote_domains, request, ":bare:", info).await)
            }
            Some(_) if request.host().has(Feature::Pep) => self.pep.disco(request).await,
            Some(_) => Err(StanzaError::new(StanzaCondition::ItemNotFound)),
        }
    }

    /// The pubsub nodes that the requester may see, or the items of one. Presence subscribers also get the available resources.
    async fn account_items(&self, request: &Request) -> Answer {
        let has_pep = request.host().has(Feature::Pep);
        let may_query = self.may_query(request).await?;
        if let Some(node) = request.payload.attr("node") {
            let is_shown = has_pep && (may_query || self.pep.shows(request, node).await?);
            return if is_shown {
                self.pep.disco(request).await.map(Some)
            } else if may_query {
                Err(StanzaError::new(StanzaCondition::ItemNotFound))
            } else {
                // §8: a non-contact must not be able to distinguish a hidden node, a missing node and a missing account.
                result_sets::page(items(Some(node), []), request)
            };
        }
        let mut answer = if has_pep {
            self.pep.nodes(request).await?
        } else {
            items(None, [])
        };
        if may_query {
            for resource in self.accounts.available(&request.to, &request.from) {
                answer.push(Item::new(resource).to_element());
            }
        }
        result_sets::page(answer, request)
    }
}

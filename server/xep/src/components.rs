//! XEP-0114: Jabber Component Protocol, with namespace delegation (XEP-0355) and privileges (XEP-0356).
//!
//! This file has their service discovery. Components connect in `gateways/`, and `c2s/src/router/` routes their stanzas.
//!
//! A host can *delegate* a namespace to a component, which then answers the requests in that namespace instead of the server.

use std::time::Duration;

use eider_config::{Config, Host};
use eider_core::messages::federation::RemoteDomains;
use eider_core::spec::{Spec, Status, Target};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::disco::{self, Info};
use futures_util::future::join_all;

use crate::Request;

/// The timeout for querying the features that components add to a host's.
const DISCO_TIMEOUT: Duration = Duration::from_secs(5);

pub const SPEC: Spec = Spec {
    number: 114,
    name: "Jabber Component Protocol",
    version: "1.6",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: None,
};

pub const DELEGATION_SPEC: Spec = Spec {
    number: 355,
    name: "Namespace Delegation",
    version: "0.5",
    status: Status::Partial,
    note: "only delegations in the configuration; users cannot delegate, and discovery of nodes is not delegated",
    features: &[(Target::Server, ns::DELEGATION)],
    switch: None,
};

pub const PRIVILEGE_SPEC: Spec = Spec {
    number: 356,
    name: "Privileged Entity",
    version: "0.4.1",
    status: Status::Partial,
    note: "components do not receive the presence of users' contacts",
    features: &[],
    switch: None,
};

/// Whether a host delegates any namespace to an external component.
pub fn is_delegating(config: &Config, host: &Host) -> bool {
    let mut components = config.components.iter();
    components.any(|one| !one.delegations.is_empty() && config.trusts(one, &host.name))
}

/// XEP-0355 §7.2: the discovery information of a host or an account, in which the components' features replace the server's for
/// delegated namespaces. `separator` tells the components which of the two is queried.
pub async fn with_delegated_features(
    remote_domains: &RemoteDomains,
    request: &Request,
    separator: &str,
    mut info: Info,
) -> Element {
    let (config, host) = (&request.config, &request.host().name);
    let trusted = config
        .components
        .iter()
        .filter(|one| config.trusts(one, host));
    let mut queries = Vec::new();
    for (component, delegation) in
        trusted.flat_map(|one| one.delegations.iter().map(move |d| (one, d)))
    {
        let namespace = delegation.namespace.as_str();
        // A delegation with attributes covers only part of the namespace.
        if delegation.attributes.is_empty() {
            // Remove the server's features that are the namespace itself, or the namespace followed by `#` and a suffix.
            let rest = |feature: &str| {
                feature
                    .strip_prefix(namespace)
                    .map(|rest| rest.chars().next())
            };
            info.features
                .retain(|feature| !matches!(rest(feature), Some(None | Some('#'))));
        }
        let node = format!("{}{separator}{namespace}", ns::DELEGATION);
        let request = move |id: &str| disco::request(id, host, &component.name, Some(&node));
        queries.push(tokio::time::timeout(
            DISCO_TIMEOUT,
            remote_domains.ask_now(request),
        ));
    }
    // Skip timeouts, errors and results without a payload.
    let answers = join_all(queries)
        .await
        .into_iter()
        .flatten()
        .flatten()
        .flatten();
    for component_info in answers.filter_map(|query| Info::parse(&query).ok()) {
        add_new(&mut info.identities, component_info.identities);
        add_new(&mut info.features, component_info.features);
        add_new(&mut info.forms, component_info.forms);
    }
    info.to_element()
}

fn add_new<T: PartialEq>(all: &mut Vec<T>, more: Vec<T>) {
    for one in more {
        if !all.contains(&one) {
            all.push(one);
        }
    }
}

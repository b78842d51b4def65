//! The `[[components]]` sections: gateways and other external services that have their own domain and connect with XEP-0114.

use eider_xmpp::jid::{BareJid, prepare_domain};
use eider_xmpp::ns;
use serde_json::Value;

use crate::address_syntax::domain_fault;
use crate::federation::Fault;
use crate::schema::{choice, section};
use crate::{Config, Host, Secret, is_within};

/// The largest allowed value of `instances`.
const INSTANCES_MAX: u32 = 64;

section! {
    /// One external component (XEP-0114), for example an IRC gateway.
    pub struct ExternalComponent {
        /// The component's domain, for example `irc.example.org`.
        pub name: String = String::new(),
        /// The shared secret with which the component authenticates; most components call it a password. As a credential, it
        /// is named after the domain: `components.irc.example.org.secret`.
        pub secret: Option<Secret> = None,
        /// Additional domains that the component serves over the same connections.
        pub additional_names: Vec<String> = Vec::new(),
        /// The hosts that list the component in service discovery, and to whose accounts `privileges` and `delegations`
        /// apply. If unset, it is the closest host of which the component's domain is a subdomain.
        pub hosts: Option<Vec<String>> = None,
        /// Addresses at which the component listens, for example `127.0.0.1:5348`, if the server should connect to it. The
        /// server opens one connection to each address. In a cluster, only one member (the keeper) connects.
        pub connect: Vec<String> = Vec::new(),
        /// The number of connections that share the component's traffic. An extra connection replaces the one that has been
        /// silent longest, which is often dead. Stanzas for a missing connection wait until it returns. 0 allows any number,
        /// and the remaining connections then take over from one that closes. If unset, it is 1, or 0 with `balancing` or
        /// with several `connect` addresses.
        #[option(counted_per_cluster)]
        pub instances: Option<u32> = None,
        /// How stanzas are distributed if the component has several connections. If unset, it is "local".
        pub balancing: Option<Balancing> = None,
        /// The traffic class of the component's connections. If unset, it is "component".
        pub class: Option<String> = None,
        /// Lets the component upload files in its own name, as slidge does for login QR codes. The value is an existing
        /// account, for example `gateway@example.org`: the files belong to that account and count against its upload limits.
        /// If unset, the component cannot upload in its own name.
        pub upload_account: Option<String> = None,
        /// Whether the component's addresses may create rooms on its `hosts`.
        pub create_rooms: bool = false,
        /// What the component may do on behalf of accounts (XEP-0356). Grant privileges only to a component that you trust as
        /// much as the server.
        pub privileges: Privileges = Privileges::default(),
        /// IQ requests to the hosts or to their accounts' bare JIDs that the component answers instead of the server
        /// (XEP-0355).
        pub delegations: Vec<Delegation> = Vec::new(),
    }
}

section! {
    /// What a component may do on behalf of the accounts of its hosts. The server announces this when the component connects.
    pub struct Privileges {
        /// The component's access to rosters.
        pub roster: Permission = Permission::None,
        /// Whether the component is notified of changes to the rosters that it may read.
        pub roster_push: bool = true,
        /// Whether the component may send messages on behalf of accounts. They are archived and carbon-copied as if the
        /// account had sent them.
        pub messages: bool = false,
        /// Whether the component is notified when the accounts' clients go online or offline.
        pub presence: bool = false,
        /// IQ requests that the component may send on behalf of accounts.
        pub requests: Vec<RequestPrivilege> = Vec::new(),
    }
}

section! {
    /// A kind of IQ request that a component may send on behalf of accounts.
    pub struct RequestPrivilege {
        /// The namespace of the request's payload, for example `http://jabber.org/protocol/pubsub`.
        pub namespace: String = String::new(),
        /// The types of request that are allowed.
        pub allow: Permission = Permission::Both,
    }
}

section! {
    /// A kind of IQ request to a host or an account's bare JID that a component answers instead of this server.
    pub struct Delegation {
        /// The namespace of the request's payload.
        pub namespace: String = String::new(),
        /// Attributes that the payload must have. If one is missing, the server answers the request itself.
        pub attributes: Vec<String> = Vec::new(),
    }
}

choice! {
    /// Which requests are allowed.
    pub enum Permission {
        /// No access.
        None = "none",
        /// Read only.
        Get = "get",
        /// Write only.
        Set = "set",
        /// Read and write.
        Both = "both",
    }
}

impl Permission {
    /// Whether this permits writing (if `set` is true) or reading (if it is false).
    pub fn allows(self, set: bool) -> bool {
        match self {
            Permission::None => false,
            Permission::Get => !set,
            Permission::Set => set,
            Permission::Both => true,
        }
    }
}

choice! {
    /// How stanzas are distributed over a component's connections. Stanzas that must stay in order use the same connection.
    pub enum Balancing {
        /// Like "random", but in a cluster it prefers connections made directly to the keeper.
        Local = "local",
        /// By the bare JIDs of both parties.
        Random = "random",
        /// By the user's full JID.
        Source = "source",
        /// By the full JID at the component.
        Destination = "destination",
        /// By the user's bare JID.
        BareSource = "bare-source",
        /// By the bare JID at the component.
        BareDestination = "bare-destination",
    }
}

impl ExternalComponent {
    /// The number of connections that share the component's traffic. 0 means any number.
    pub fn instances(&self) -> u32 {
        let is_shared = self.balancing.is_some() || self.connect.len() > 1;
        self.instances.unwrap_or(u32::from(!is_shared))
    }

    /// How stanzas are distributed among the connections.
    pub fn balancing(&self) -> Balancing {
        self.balancing.unwrap_or(Balancing::Local)
    }

    /// All domains of the component.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.name)
            .chain(&self.additional_names)
            .map(String::as_str)
    }
}

impl Config {
    /// The external component that serves a domain.
    pub fn component(&self, domain: &str) -> Option<&ExternalComponent> {
        let mut all = self.components.iter();
        all.find(|component| component.names().any(|name| name == domain))
    }

    /// The domains of the external components that a host lists in service discovery.
    pub fn components_of<'a>(&'a self, host: &'a str) -> impl Iterator<Item = &'a str> {
        self.components.iter().flat_map(move |component| {
            let names = component.names();
            names.filter(move |name| self.belongs(component, name, host))
        })
    }

    /// Whether privileges and delegations of a component apply to the accounts of a host.
    pub fn trusts(&self, component: &ExternalComponent, host: &str) -> bool {
        self.belongs(component, &component.name, host)
    }

    fn belongs(&self, component: &ExternalComponent, name: &str, host: &str) -> bool {
        match &component.hosts {
            Some(hosts) => hosts.iter().any(|one| one == host),
            None => {
                let hosts = self.hosts.iter().map(|host| host.name.as_str());
                let parents = hosts.filter(|host| is_within(name, host));
                parents.max_by_key(|host| host.len()) == Some(host)
            }
        }
    }
}

/// Validates the components beyond the types of their options.
pub(crate) fn faults(config: &Config) -> Vec<Fault> {
    let mut faults = Vec::new();
    let classes = config.traffic.all_classes();
    for (index, component) in config.components.iter().enumerate() {
        let mut fault = |key: &str, value: Value, what: String| {
            faults.push((format!("components.{index}.{key}"), value, what));
        };
        for name in component.names() {
            let key = if name == component.name {
                "name"
            } else {
                "additional_names"
            };
            if let Some(what) = name_fault(config, index, name) {
                fault(key, name.into(), what);
            }
        }
        if component.secret.as_ref().is_none_or(Secret::is_empty) {
            let what = "is missing: set the component's password as secret, secret_file or the credential components.NAME.secret";
            fault("secret", Value::Null, what.to_owned());
        }
        let has_port = |address: &&String| {
            let port = address
                .rsplit_once(':')
                .map(|(_, port)| port.parse::<u16>());
            matches!(port, Some(Ok(1..)))
        };
        if let Some(address) = component.connect.iter().find(|address| !has_port(address)) {
            let what = "must be an IP address or host name with a port, for example 127.0.0.1:5348";
            fault("connect", address.as_str().into(), what.to_owned());
        }
        let instances = component.instances();
        if instances > INSTANCES_MAX {
            let what = format!("must be at most {INSTANCES_MAX}");
            fault("instances", instances.into(), what);
        } else if instances > 0 && (instances as usize) < component.connect.len() {
            let what = "must be 0 or at least the number of addresses in connect, or the connections would replace each other";
            fault("instances", instances.into(), what.to_owned());
        }
        let delegations = component.delegations.iter().map(|one| &one.namespace);
        let requests = component.privileges.requests.iter();
        let requests = requests.map(|one| &one.namespace);
        for (key, namespace) in delegations
            .map(|namespace| ("delegations", namespace))
            .chain(requests.map(|namespace| ("privileges.requests", namespace)))
        {
            // XEP-0355 §8: the delegation namespace itself cannot be delegated.
            if namespace.is_empty() || namespace == ns::DELEGATION {
                let what = "needs the namespace of a request, for example http://jabber.org/protocol/pubsub";
                fault(key, namespace.as_str().into(), what.to_owned());
            }
        }
        let account = component.upload_account.as_ref();
        if let Some(text) = account.filter(|text| !is_local_account(config, text)) {
            let what = "must be an account on one of the hosts, for example gateway@example.org";
            fault("upload_account", text.as_str().into(), what.to_owned());
        }
        let known = |name: &String| classes.iter().any(|class| class.name == *name);
        if let Some(class) = component.class.as_ref().filter(|name| !known(name)) {
            let names: Vec<_> = classes.iter().map(|one| one.name.as_str()).collect();
            let what = format!("must be one of the traffic classes: {}", names.join(", "));
            fault("class", class.as_str().into(), what);
        }
    }
    faults
}

fn is_local_account(config: &Config, text: &str) -> bool {
    let jid = BareJid::parse(text);
    jid.is_ok_and(|jid| jid.localpart().is_some() && config.host(jid.domain()).is_some())
}

/// Why the component at this index cannot use a name.
pub fn name_fault(config: &Config, index: usize, name: &str) -> Option<String> {
    if prepare_domain(name).is_err() {
        return Some(domain_fault(name));
    }
    if config.host(name).is_some() {
        return Some("is a host of this server".to_owned());
    }
    let mut hosts = config.hosts.iter();
    if hosts.any(|host| is_service(config, host, name)) {
        let what = "is a service of this server: choose another domain, or change the host's rooms.label, pubsub.label or \
                    features_off";
        return Some(what.to_owned());
    }
    let others = config.components.iter().take(index);
    let is_taken = others
        .flat_map(ExternalComponent::names)
        .any(|other| other == name);
    is_taken.then(|| "is already used by another component".to_owned())
}

fn is_service(config: &Config, host: &Host, name: &str) -> bool {
    let takes_uploads = config.takes_uploads(host) && name == format!("upload.{}", host.name);
    let is_proxy = config.file_proxy_domain(host).as_deref() == Some(name);
    takes_uploads || is_proxy || host.service_domains().any(|service| service == name)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::load::from_text;

    fn config(text: &str) -> Result<Config, Vec<String>> {
        let hosts = "hosts = [{ name = 'a.example' }, { name = 'b.a.example' }]\n";
        match from_text(Path::new("eider.toml"), &format!("{hosts}{text}")) {
            Ok(config) => Ok(config),
            Err(crate::Error::Problems(all)) => Err(all.into_iter().map(|one| one.key).collect()),
            Err(other) => panic!("{other}"),
        }
    }

    #[test]
    fn errors_name_the_invalid_keys() {
        let wrong = "[[components]]\nname = 'irc.a.example'\n\
                     [[components]]\nname = 'a.example'\nsecret = 's'\nclass = 'fast'\nupload_account = 'x@c.example'\n\
                     [[components]]\nname = 'conference.a.example'\nsecret = 's'\nadditional_names = ['irc.a.example', 'a b']\n\
                     hosts = ['c.example']";
        let mut found = config(wrong).expect_err("much");
        found.sort();
        // `conference.a.example` is the service for rooms.
        let expected = [
            "components.0.secret",
            "components.1.class",
            "components.1.name",
            "components.1.upload_account",
            "components.2.additional_names",
            "components.2.additional_names",
            "components.2.hosts",
            "components.2.name",
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn a_host_lists_the_components_on_its_subdomains() {
        let text = "[[components]]\nname = 'IRC.a.example'\nsecret = 's'\nadditional_names = ['sms.b.a.example']\n\
                    [[components]]\nname = 'far.example'\nsecret = 's'\n\
                    [[components]]\nname = 'near.example'\nsecret = 's'\nhosts = ['b.a.example']";
        let config = config(text).expect("valid");
        let of = |host| config.components_of(host).collect::<Vec<_>>().join(" ");
        assert_eq!(of("a.example"), "irc.a.example");
        assert_eq!(of("b.a.example"), "sms.b.a.example near.example");
        assert_eq!(
            config
                .component("sms.b.a.example")
                .map(|one| one.name.as_str()),
            Some("irc.a.example")
        );
        assert!(config.component("a.example").is_none());
    }
}

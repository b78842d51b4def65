//! The [`Spec`] with which each extension declares what it supports. All of them are listed in `xep/src/lib.rs`.

use eider_config::{Config, Feature, Host};

/// How much of a specification is supported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// All of it that concerns a server.
    Complete,
    /// Some of it; the note says what.
    Partial,
}

/// The kind of entity that handles a request or announces a disco feature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Target {
    /// A host itself.
    Server,
    /// An account, by its bare JID.
    Account,
    /// A service of a host.
    Component(Component),
}

/// A built-in service of a host with its own domain, for example `upload.example.org`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Component {
    /// Files of the host's accounts (XEP-0363).
    Upload,
    /// Group chats (XEP-0045).
    Rooms,
    /// Publish-subscribe (XEP-0060).
    Pubsub,
    /// The SOCKS5 proxy for file transfers (XEP-0065).
    Proxy,
}

impl Component {
    pub const ALL: [Component; 4] = [
        Component::Upload,
        Component::Rooms,
        Component::Pubsub,
        Component::Proxy,
    ];

    /// The first label of its domain. The rest is the host's name.
    fn label(self, host: &Host) -> &str {
        match self {
            Component::Upload => "upload",
            Component::Rooms => &host.rooms.label,
            Component::Pubsub => &host.pubsub.label,
            Component::Proxy => "proxy",
        }
    }

    pub fn domain(self, host: &Host) -> String {
        format!("{}.{}", self.label(host), host.name)
    }

    /// What it is called in service discovery.
    pub fn name(self) -> &'static str {
        match self {
            Component::Upload => "HTTP File Upload",
            Component::Rooms => "Group Chats",
            Component::Pubsub => "Publish-Subscribe",
            Component::Proxy => "SOCKS5 Bytestreams",
        }
    }

    /// Whether the service is enabled for the host.
    pub fn is_served(self, config: &Config, host: &Host) -> bool {
        match self {
            Component::Upload => config.takes_uploads(host),
            Component::Rooms => host.has(Feature::Rooms),
            Component::Pubsub => host.has(Feature::Pubsub),
            Component::Proxy => config.file_proxy_domain(host).is_some(),
        }
    }

    /// The service that has this domain, if any.
    pub fn of<'c>(config: &'c Config, domain: &str) -> Option<(Component, &'c Host)> {
        let (label, name) = domain.split_once('.')?;
        let host = config.host(name)?;
        let component = Component::ALL
            .into_iter()
            .find(|one| one.label(host) == label && one.is_served(config, host))?;
        Some((component, host))
    }
}

/// One supported specification.
#[derive(Debug)]
pub struct Spec {
    /// XEP number.
    pub number: u16,
    /// Title as published.
    pub name: &'static str,
    /// Version implemented.
    pub version: &'static str,
    pub status: Status,
    /// A remark for readers, for example which parts are not supported.
    pub note: &'static str,
    /// Disco features, each with the kind of entity that announces it.
    pub features: &'static [(Target, &'static str)],
    /// The feature switch that disables it for a host.
    pub switch: Option<Feature>,
}

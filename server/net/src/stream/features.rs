//! RFC 6120 §4.3.2: the stream features before and after login

use eider_config::sources::SourceKind;
use eider_config::{Config, Feature, Host};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::sasl::{BindingKind, ChannelBindings, Mechanism, ScramHash};

use super::withheld::configured_hashes;

/// The features before TLS: only STARTTLS, which is required.
pub fn before_tls() -> String {
    let starttls = Element::new("starttls", ns::TLS).with_child(Element::new("required", ns::TLS));
    wrap([starttls], "")
}

/// The mechanisms for a stream, strongest first, and the channel binding types.
#[derive(Debug, Clone)]
pub struct Offer {
    pub mechanisms: Vec<Mechanism>,
    pub bindings: Vec<BindingKind>,
    /// Whether SASL2 is offered too, with the same mechanisms.
    pub sasl2: bool,
    /// The mechanisms for FAST tokens, which only SASL2 can use.
    pub tokens: Vec<Mechanism>,
    /// The hashes for which a client can supply keys (XEP-0480), including those that are not offered yet.
    pub upgrades: Vec<ScramHash>,
}

impl Offer {
    /// Builds the offer, with SCRAM only for the `usable` hashes. `external` is true if the client certificate names an account
    /// of the host.
    pub fn new(
        config: &Config,
        host: &Host,
        usable: &[ScramHash],
        bindings: &ChannelBindings,
        external: bool,
    ) -> Self {
        let mut mechanisms = Vec::new();
        if host.external && external {
            mechanisms.push(Mechanism::External);
        }
        let mut hashes = configured_hashes(config);
        hashes.retain(|hash| usable.contains(hash));
        let scram = |plus| {
            hashes
                .iter()
                .map(move |&hash| Mechanism::Scram { hash, plus })
        };
        let wanted = config.login.channel_binding;
        let bindings: Vec<_> = bindings.kinds().filter(|_| wanted).collect();
        if !bindings.is_empty() {
            mechanisms.extend(scram(true));
        }
        mechanisms.extend(scram(false));
        let has_jwt = host.source.kind == Some(SourceKind::Jwt);
        if has_jwt
            || (host.source.kind == Some(SourceKind::Oidc) && host.source.oidc.audience.is_some())
        {
            mechanisms.push(Mechanism::OAuthBearer);
        }
        if config.login.plain {
            mechanisms.push(Mechanism::Plain);
        }
        if host.anonymous {
            mechanisms.push(Mechanism::Anonymous);
        }
        let any_plus = mechanisms.iter().any(|mechanism| mechanism.is_plus());
        let is_usable = |mechanism: &Mechanism| match mechanism {
            Mechanism::Token(Some(kind)) => bindings.contains(kind),
            _ => true,
        };
        let tokens = Mechanism::TOKENS.into_iter().filter(is_usable);
        Offer {
            sasl2: config.login.sasl2 && !mechanisms.is_empty(),
            // A JWT host offers no FAST tokens, because such a token would outlive the JWT.
            tokens: tokens.filter(|_| config.login.tokens && !has_jwt).collect(),
            mechanisms,
            bindings: if any_plus { bindings } else { Vec::new() },
            upgrades: hashes,
        }
    }

    /// Removes the SCRAM mechanisms of all other hashes. This withholds hashes for which some accounts have no keys, because most
    /// clients try only the strongest mechanism. They stay in `upgrades`, so that clients can supply the missing keys.
    pub fn keep_scram(&mut self, hashes: &[ScramHash]) {
        self.mechanisms.retain(|mechanism| match mechanism {
            Mechanism::Scram { hash, .. } => hashes.contains(hash),
            _ => true,
        });
        if !self.has_plus() {
            self.bindings.clear();
        }
    }

    /// Whether any mechanism with channel binding is offered.
    pub fn has_plus(&self) -> bool {
        self.mechanisms.iter().any(|mechanism| mechanism.is_plus())
    }
}

/// The features after TLS and before login.
pub fn before_login(offer: &Offer, config: &Config, host: &Host, register: Vec<Element>) -> String {
    let names = offer
        .mechanisms
        .iter()
        .map(|m| Element::new("mechanism", ns::SASL).with_text(m.as_str()));
    let mut features = vec![Element::new("mechanisms", ns::SASL).with_children(names)];
    if offer.sasl2 {
        features.push(super::sasl2::feature(offer, host));
    }
    if !offer.bindings.is_empty() {
        let kinds = offer.bindings.iter().map(|kind| {
            Element::new("channel-binding", ns::SASL_CHANNEL_BINDING)
                .with_attr("type", kind.as_str())
        });
        let bindings = Element::new("sasl-channel-binding", ns::SASL_CHANNEL_BINDING);
        features.push(bindings.with_children(kinds));
    }
    features.extend(register);
    features.push(limits(config.limits.stanza_bytes_before_login, None));
    wrap(features, "")
}

/// The features after login. `extra_xml` contains additional features as XML.
pub fn after_login(config: &Config, host: &Host, extra_xml: &str) -> String {
    let optional = |name, ns| Element::new(name, ns).with_child(Element::new("optional", ns));
    let binding = vec![
        Element::new("bind", ns::BIND),
        optional("session", ns::SESSION),
    ];
    with_session_features(binding, config, host, false, extra_xml)
}

/// The features after Bind 2, which may also have enabled stream management (`is_managed`).
pub fn after_bind(config: &Config, host: &Host, is_managed: bool, extra_xml: &str) -> String {
    with_session_features(Vec::new(), config, host, is_managed, extra_xml)
}

fn with_session_features(
    mut features: Vec<Element>,
    config: &Config,
    host: &Host,
    is_managed: bool,
    extra_xml: &str,
) -> String {
    if host.has(Feature::StreamManagement) && !is_managed {
        features.push(Element::new("sm", ns::SM));
    }
    if host.has(Feature::Roster) {
        features.push(Element::new("ver", ns::ROSTER_VERSIONING));
        features.push(Element::new("sub", ns::PRE_APPROVAL));
    }
    if host.has(Feature::ClientState) {
        features.push(Element::new("csi", ns::CSI));
    }
    let idle = config.keepalive.interval_seconds;
    features.push(limits(
        config.limits.stanza_bytes,
        (idle != 0).then_some(idle),
    ));
    wrap(features, extra_xml)
}

/// The stream limits feature (XEP-0478 §3.1).
fn limits(max_bytes: u32, idle_seconds: Option<u32>) -> Element {
    let child =
        |name, value: u32| Element::new(name, ns::STREAM_LIMITS).with_text(value.to_string());
    let mut limits =
        Element::new("limits", ns::STREAM_LIMITS).with_child(child("max-bytes", max_bytes));
    if let Some(seconds) = idle_seconds {
        limits.push(child("idle-seconds", seconds));
    }
    limits
}

fn wrap(features: impl IntoIterator<Item = Element>, extra_xml: &str) -> String {
    let mut out = String::from("<stream:features>");
    for feature in features {
        feature.write(&mut out, ns::CLIENT);
    }
    out.push_str(extra_xml);
    out.push_str("</stream:features>");
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(offer: &Offer) -> Vec<&'static str> {
        offer
            .mechanisms
            .iter()
            .map(|mechanism| mechanism.as_str())
            .collect()
    }

    #[test]
    fn mechanisms_follow_configuration_host_and_tls() {
        let mut config = Config::default();
        let mut host = Host::named("localhost");
        let tls_1_3 = ChannelBindings {
            tls_exporter: Some([0; 32]),
            tls_server_end_point: Some(vec![0; 32]),
        };
        let full = Offer::new(&config, &host, &ScramHash::ALL, &tls_1_3, true);
        assert_eq!(
            names(&full),
            [
                "SCRAM-SHA-512-PLUS",
                "SCRAM-SHA-256-PLUS",
                "SCRAM-SHA-1-PLUS",
                "SCRAM-SHA-512",
                "SCRAM-SHA-256",
                "SCRAM-SHA-1",
                "PLAIN"
            ]
        );
        assert_eq!(full.bindings.len(), 2);

        config.login.channel_binding = false;
        let behind_proxy = Offer::new(&config, &host, &ScramHash::ALL, &tls_1_3, true);
        assert_eq!(names(&behind_proxy), names(&full)[3..]);
        assert!(behind_proxy.bindings.is_empty());

        config.login.plain = false;
        config.login.mechanisms = vec![eider_config::Mechanism::ScramSha256];
        (host.anonymous, host.external) = (true, true);
        let none = Offer::new(
            &config,
            &host,
            &ScramHash::ALL,
            &ChannelBindings::default(),
            true,
        );
        assert_eq!(names(&none), ["EXTERNAL", "SCRAM-SHA-256", "ANONYMOUS"]);
        assert!(none.bindings.is_empty() && !none.has_plus());
        let no_certificate = Offer::new(
            &config,
            &host,
            &ScramHash::ALL,
            &ChannelBindings::default(),
            false,
        );
        assert_eq!(names(&no_certificate), ["SCRAM-SHA-256", "ANONYMOUS"]);
    }

    #[test]
    fn features_are_switched_off_per_host() {
        let config = Config::default();
        let mut host = Host::named("localhost");
        let all = after_login(&config, &host, "<c/>");
        for part in [
            "<bind ",
            "<sm ",
            "<ver ",
            "<sub ",
            "<csi ",
            "<max-bytes>262144<",
            "<c/>",
        ] {
            assert!(all.contains(part), "{part} is not in {all}");
        }
        host.features_off = vec![
            Feature::StreamManagement,
            Feature::Roster,
            Feature::ClientState,
        ];
        let few = after_login(&config, &host, "");
        for part in ["<sm ", "<ver ", "<sub ", "<csi "] {
            assert!(!few.contains(part), "{part} is in {few}");
        }
    }
}

//! XEP-0388: SASL2. One `<authenticate/>` carries the login, names the client, and may ask for a token, resumption and binding.
//!
//! The *user agent* identifies a client installation, of which the server keeps a record. A *token* (FAST, XEP-0484) is a secret
//! that the server issues to such a client, and that replaces the password at later logins. The *inline* requests (`Inline`) ask
//! to resume a session or to bind a resource (Bind 2, XEP-0386). Their results are part of `<success/>`, and only the account's
//! home can produce them.

use eider_config::{Feature, Host};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::sasl::{self, Mechanism};

use super::authenticate::VerifiedLogin;
use super::client_record::UserAgent;
use super::features::Offer;
use super::inline::Inline;
use super::negotiation::Negotiation;
use super::sasl::{Failed, Refusal};
use super::{fast, scram_upgrade};

/// The features that Bind 2 can enable: the host's setting for each, and the namespace that is advertised if it is on.
const BIND_FEATURES: [(Feature, &str); 3] = [
    (Feature::Carbons, ns::CARBONS),
    (Feature::ClientState, ns::CSI),
    (Feature::StreamManagement, ns::SM),
];

/// The `<authentication/>` stream feature (XEP-0388 §2.1).
pub fn feature(offer: &Offer, host: &Host) -> Element {
    let names = |mechanisms: &[Mechanism], ns: &'static str| -> Vec<Element> {
        let name = |m: &Mechanism| Element::new("mechanism", ns).with_text(m.as_str());
        mechanisms.iter().map(name).collect()
    };
    let enabled = BIND_FEATURES
        .into_iter()
        .filter(|(switch, _)| host.has(*switch));
    let enabled = enabled.map(|(_, var)| Element::new("feature", ns::BIND2).with_attr("var", var));
    let bind = Element::new("bind", ns::BIND2)
        .with_child(Element::new("inline", ns::BIND2).with_children(enabled));
    let mut inline = Element::new("inline", ns::SASL2).with_child(bind);
    if host.has(Feature::StreamManagement) {
        inline.push(Element::new("sm", ns::SM));
    }
    if !offer.tokens.is_empty() {
        inline.push(Element::new("fast", ns::FAST).with_children(names(&offer.tokens, ns::FAST)));
    }
    Element::new("authentication", ns::SASL2)
        .with_children(names(&offer.mechanisms, ns::SASL2))
        .with_child(inline)
        .with_children(scram_upgrade::features(offer))
}

/// A mechanism's last message, for `<success/>` or `<continue/>`.
fn additional_data(data: &[u8]) -> Element {
    Element::new("additional-data", ns::SASL2).with_text(sasl::encode(data))
}

impl Negotiation<'_> {
    /// Runs the exchange that `request` starts. If it asks to bind or resume, the account's home sends `<success/>`.
    pub async fn sasl2(
        &mut self,
        host: &Host,
        offer: &Offer,
        mechanism: Mechanism,
        request: &Element,
    ) -> Result<VerifiedLogin, Failed> {
        // A missing element means that there is no initial response, and an empty one is an empty response.
        let initial = request.child_text("initial-response", ns::SASL2);
        let initial =
            initial.map(|text| sasl::decode(text.trim_ascii()).map(Option::unwrap_or_default));
        let initial = initial.transpose().map_err(Refusal::malformed)?;
        let agent = UserAgent::of(request);
        // `used` is the token with which the client has logged in, if any. `data` is the mechanism's last message, such as
        // SCRAM's server signature.
        let (mut verified, used, data) = match mechanism {
            Mechanism::Token(binding) => {
                let message = self.initial(initial).await?;
                let (verified, used, data) =
                    self.token(host, binding, agent.as_ref(), &message).await?;
                (verified, Some(used), Some(additional_data(&data)))
            }
            _ => {
                let (mut verified, data) =
                    self.authenticate(host, offer, mechanism, initial).await?;
                let mut data = data.map(|data| additional_data(data.as_bytes()));
                // The client may add SCRAM keys for hashes that the account lacks (XEP-0480). That exchange starts with a
                // `<continue/>`, which then takes `data` and leaves none for `<success/>`.
                self.upgrade(offer, request, &mut verified, &mut data)
                    .await?;
                (verified, None, data)
            }
        };
        // Recording the login may issue a new token, which is sent in `<success/>`.
        let token = match &agent {
            Some(agent) => {
                let options = fast::TokenOptions::of(request, offer);
                self.record_client(&mut verified, agent, used, options)
                    .await?
            }
            None => None,
        };
        let account = &verified.identity.account;
        let client_id = agent.map(|agent| agent.client_id(account));
        let mut inline = Inline::new(request, client_id, data, token);
        if inline.needs_home() {
            // The home also sends the stream features that follow `<success/>`, so it gets the host's additional ones.
            inline.more_features = (self.parts.features)(&host.name);
            verified.inline = Some(Box::new(inline));
        } else {
            self.connection
                .send(&inline.success(account.as_str(), None));
        }
        Ok(verified)
    }
}

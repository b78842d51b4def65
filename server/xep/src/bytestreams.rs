//! XEP-0065: SOCKS5 Bytestreams. Answers requests for the proxy's address and for activations; `file_proxy/` relays the bytes.

use std::sync::Arc;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use eider_base::errors::storage_error;
use eider_config::{Config, Feature, Host};
use eider_core::peers::payload::{Activation, Bytestream};
use eider_core::spec::{Component, Spec, Status, Target};
use eider_pubsub::Audience as _;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::bytestreams::{Activate, streamhost};
use eider_xmpp::payload::disco::{Identity, Info};
use eider_xmpp::payload::vcard::hex;

use crate::file_proxy::{FileProxy, public_name};
use crate::pep::audience::Accounts;
use crate::{Access, Answer, Request, Route, features, handler};

const TARGET: Target = Target::Component(Component::Proxy);

pub(crate) const SPEC: Spec = Spec {
    number: 65,
    name: "SOCKS5 Bytestreams",
    version: "1.8.2",
    status: Status::Complete,
    note: "The proxy, if `file_proxy.enabled` is set. Without the optional UDP mode.",
    features: &[
        (TARGET, ns::DISCO_INFO),
        (TARGET, ns::DISCO_ITEMS),
        (TARGET, ns::BYTESTREAMS),
    ],
    switch: Some(Feature::FileProxy),
};

/// The service discovery information of the proxy (XEP-0065 §4).
pub fn info(config: &Config, host: &Host) -> Info {
    let features = features(config, host, TARGET);
    Info {
        node: None,
        identities: vec![Identity::new("proxy", "bytestreams").named(Component::Proxy.name())],
        features: features.into_iter().map(Into::into).collect(),
        forms: Vec::new(),
    }
}

/// The route for both requests.
pub fn routes(proxy: &Arc<FileProxy>, accounts: &Arc<Accounts>) -> Vec<Route> {
    let parts = (proxy.clone(), accounts.clone());
    vec![Route {
        target: TARGET,
        ns: ns::BYTESTREAMS,
        name: "query",
        access: Access::Anyone,
        switch: Some(Feature::FileProxy),
        handler: handler(&parts, |(proxy, accounts), request| async move {
            if request.set {
                activate(&proxy, &accounts, &request).await
            } else {
                address(&request)
            }
        }),
    }]
}

/// Whether the request comes from an account of the proxy's host. Anonymous users have none.
fn is_from_account(request: &Request) -> bool {
    let account = request.session.as_ref().and_then(|session| session.account);
    account.is_some() && request.from.domain() == request.host().name
}

fn forbidden(request: &Request) -> StanzaError {
    let text = format!("This proxy is for accounts of {}", request.host().name);
    StanzaError::new(StanzaCondition::Forbidden).text(text)
}

/// §4: answers with the proxy's address. Clients use only the first `<streamhost/>`, so other cluster members are not listed.
fn address(request: &Request) -> Answer {
    if !is_from_account(request) {
        return Err(forbidden(request));
    }
    let name = public_name(&request.config, &request.host().name).ok_or_else(|| {
        StanzaError::new(StanzaCondition::NotAllowed).text("The proxy has no public address")
    })?;
    let port = request.config.file_proxy.port;
    Ok(Some(streamhost(request.to.as_str(), &name, port)))
}

/// Returns the account whose quota the transfer uses, and the other party. A requester without an account here must be a
/// contact of the target. The target's JID is unverified, so anybody could otherwise use up any account's quota.
async fn parties(
    accounts: &Accounts,
    request: &Request,
    target: &Jid,
) -> Result<(BareJid, BareJid), StanzaError> {
    let (requester, target) = (request.from.bare(), target.bare());
    if is_from_account(request) {
        return Ok((requester, target));
    }
    if target.domain() == request.host().name {
        let contact = accounts.contact(&target, &requester).await;
        let contact = contact.map_err(|error| storage_error(&error))?;
        if contact.sees_presence && !contact.blocked {
            return Ok((target, requester));
        }
    }
    Err(forbidden(request))
}

/// §6.3.5: starts relaying between the two connections of a bytestream.
async fn activate(proxy: &Arc<FileProxy>, accounts: &Accounts, request: &Request) -> Answer {
    let Activate { sid, target } = Activate::parse(&request.payload)?;
    let (account, peer) = parties(accounts, request, &target).await?;
    let hooks = &accounts.sessions.hooks;
    hooks.check_transfer(&account, &peer, &request.from).await?;
    let hash_input = format!("{sid}{}{}", request.from.as_str(), target.as_str());
    let stream = Bytestream {
        hash: hex(digest(&SHA1_FOR_LEGACY_USE_ONLY, hash_input.as_bytes()).as_ref()),
        host: account.domain().to_owned(),
        account: account.as_str().to_owned(),
        peer: peer.as_str().to_owned(),
        is_by_peer: !is_from_account(request),
    };
    let retry_error = StanzaError::new(StanzaCondition::ResourceConstraint).kind(ErrorType::Wait);
    Err(match proxy.activate(stream).await {
        Activation::Started => return Ok(None),
        Activation::Unknown => StanzaError::new(StanzaCondition::NotAuthorized)
            .text("No connection to the proxy matches this sid, requester and target"),
        Activation::OneParty => StanzaError::new(StanzaCondition::NotAllowed)
            .text("Only one party is connected to the proxy"),
        Activation::Over(limit) => {
            retry_error.text(format!("The proxy's limit {limit} is reached"))
        }
        Activation::Failed => {
            retry_error.text("The proxy is temporarily unavailable. Try again later")
        }
    })
}

//! Records how a remote server has authenticated its domains, and checks whether that satisfies the federation rules.

use std::collections::HashMap;
use std::sync::Arc;

use eider_base::clock;
use eider_config::{Direction, ServerProof, TlsVersion};
use eider_tls::PeerChain;
use eider_xmpp::error::{StreamCondition, StreamError};
use rustls::ProtocolVersion;

use crate::channel::StreamEnd;
use crate::rules::Terms;
use crate::{Shared, rules};

/// The most domains that one stream may authenticate, or try to.
pub const DOMAINS_MAX: usize = 1_000;

/// How a remote server has authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthMethod {
    /// By the certificate of the stream.
    Certificate,
    /// By a key that a server with a certificate for the domain has confirmed.
    Dialback,
    /// Only by a dialback key or an address, without a valid certificate.
    Unproven,
}

impl AuthMethod {
    /// The name in logs, metrics and command output.
    pub fn as_str(self) -> &'static str {
        match self {
            AuthMethod::Certificate => "certificate",
            AuthMethod::Dialback => "dialback",
            AuthMethod::Unproven => "unproven-dialback",
        }
    }

    fn meets(self, required: ServerProof) -> bool {
        match required {
            ServerProof::Certificate => self == AuthMethod::Certificate,
            ServerProof::Dialback => self != AuthMethod::Unproven,
            ServerProof::UnprovenDialback => true,
        }
    }
}

/// Records that a remote domain is authenticated for a local one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    pub theirs: String,
    pub ours: String,
    pub how: AuthMethod,
}

/// The remote server's certificate chain and TLS version.
pub struct Peer {
    chain: PeerChain,
    version: ProtocolVersion,
    /// Caches whether the certificate is valid for a domain.
    certified: HashMap<String, bool>,
}

impl Peer {
    pub fn new(chain: PeerChain, version: ProtocolVersion) -> Peer {
        Peer {
            chain,
            version,
            certified: HashMap::new(),
        }
    }

    /// Whether the certificate is valid for a domain.
    ///
    /// # Errors
    /// Closes the stream after too many domains, because the check is expensive.
    pub fn is_certified(&mut self, shared: &Shared, domain: &str) -> Result<bool, StreamEnd> {
        if let Some(known) = self.certified.get(domain) {
            return Ok(*known);
        }
        if self.certified.len() >= DOMAINS_MAX {
            return Err(too_many());
        }
        let authorities = shared.tls.server_authorities();
        let proven = self.chain.validate_for(domain, &authorities, clock::now());
        if let Err(error) = &proven {
            tracing::debug!(domain, "no proof: {error}");
        }
        self.certified.insert(domain.to_owned(), proven.is_ok());
        Ok(proven.is_ok())
    }

    /// The requirements for a stream between these domains. `None` if it is forbidden, or its TLS version is too old.
    pub fn terms(
        &self,
        shared: &Shared,
        theirs: &str,
        ours: &str,
        direction: Direction,
    ) -> Option<Terms> {
        let config: Arc<_> = shared.config.borrow().clone();
        let terms = rules::terms(&config, ours, theirs, direction)?;
        let is_old =
            terms.min_version == TlsVersion::V1_3 && self.version != ProtocolVersion::TLSv1_3;
        (!is_old).then_some(terms)
    }

    /// The terms if the current rules allow stanzas in this direction with this proof. Dialback counts as unproven for outgoing
    /// stanzas, because a key does not rule out an eavesdropper.
    pub fn allowed(&self, shared: &Shared, proof: &Proof, direction: Direction) -> Option<Terms> {
        let terms = self.terms(shared, &proof.theirs, &proof.ours, direction)?;
        let how = match (direction, proof.how) {
            (Direction::Outgoing, AuthMethod::Dialback) => AuthMethod::Unproven,
            (_, how) => how,
        };
        let is_allowed = how.meets(terms.proof)
            && shared.is_local_domain(&proof.ours)
            && !shared.is_local_domain(&proof.theirs);
        is_allowed.then_some(terms)
    }
}

/// The stream error for too many domains or authentication attempts.
pub fn too_many() -> StreamEnd {
    let text = "too many domains or authentication attempts on one stream";
    StreamError::with_text(StreamCondition::PolicyViolation, text).into()
}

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
pub enum How {
    /// By the certificate of the stream.
    Certificate,
    /// By a key that a server with a certificate for the domain has confirmed.
    Dialback,
    /// Only by a dialback key or an address, without a valid certificate.
    Unproven,
}

impl How {
    /// The name in logs, metrics and command output.
    pub fn as_str(self) -> &'static str {
        match self {
            How::Certificate => "certificate",
            How::Dialback => "dialback",
            How::Unproven => "unproven-dialback",
        }
    }

    fn meets(self, asked: ServerProof) -> bool {
        match asked {
            ServerProof::Certificate => self == How::Certificate,
            ServerProof::Dialback => self != How::Unproven,
            ServerProof::UnprovenDialback => true,
        }
    }
}

/// Records that a remote domain is authenticated for a local one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    pub theirs: String,
    pub ours: String,
    pub how: How,
}

/// The remote server's certificate chain and TLS version.
pub struct Peer {
    shown: PeerChain,
    version: ProtocolVersion,
    /// Caches whether the certificate is valid for a domain.
    certified: HashMap<String, bool>,
}

impl Peer {
    pub fn new(shown: PeerChain, version: ProtocolVersion) -> Peer {
        Peer {
            shown,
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
        let proven = self.shown.proves(domain, &authorities, clock::now());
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
        (theirs, ours): (&str, &str),
        way: Direction,
    ) -> Option<Terms> {
        let config: Arc<_> = shared.config.borrow().clone();
        let terms = rules::terms(&config, ours, theirs, way)?;
        let is_old =
            terms.min_version == TlsVersion::V1_3 && self.version != ProtocolVersion::TLSv1_3;
        Some(terms).filter(|_| !is_old)
    }

    /// The terms if the current rules allow stanzas in this direction with this proof. Dialback counts as unproven for outgoing
    /// stanzas, because a key does not rule out an eavesdropper.
    pub fn allowed(&self, shared: &Shared, proof: &Proof, way: Direction) -> Option<Terms> {
        let terms = self.terms(shared, (&proof.theirs, &proof.ours), way)?;
        let how = match (way, proof.how) {
            (Direction::Outgoing, How::Dialback) => How::Unproven,
            (_, how) => how,
        };
        let is_allowed =
            how.meets(terms.proof) && shared.is_ours(&proof.ours) && !shared.is_ours(&proof.theirs);
        is_allowed.then_some(terms)
    }
}

/// The stream error for too many domains or authentication attempts.
pub fn too_many() -> StreamEnd {
    let text = "too many domains or authentication attempts on one stream";
    StreamError::with_text(StreamCondition::PolicyViolation, text).into()
}

//! RFC 9325: builds the rustls configurations, with protocol versions, cipher suites, tickets, ALPN and client certificates.

mod clients;
mod resumption;
mod servers;

use std::sync::Arc;

pub(crate) use clients::{ClientAuthorities, add_authorities};
use eider_config::{Config, TlsVersion};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::server::{
    NoServerSessionStorage, ProducesTickets, ServerSessionMemoryCache, StoresServerSessions,
};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ServerConfig, SupportedProtocolVersion};
pub(crate) use servers::ServerConfigs;

use crate::Error;

/// ALPN protocol of client streams with direct TLS (XEP-0368 §4).
pub(crate) const ALPN_CLIENT: &[u8] = b"xmpp-client";
/// The ALPN protocol of federation streams with direct TLS.
pub(crate) const ALPN_SERVER: &[u8] = b"xmpp-server";
/// The ALPN protocol for browsers. HTTP/2 is not offered, because each WebSocket would still need its own connection.
pub const ALPN_HTTP: &[u8] = b"http/1.1";

static BOTH_VERSIONS: &[&SupportedProtocolVersion] = &[&TLS13, &TLS12];
static TLS13_ONLY: &[&SupportedProtocolVersion] = &[&TLS13];

/// The rustls configurations that present one certificate, for each kind of connection.
pub(crate) struct Configs {
    pub starttls: Arc<ServerConfig>,
    pub direct: Arc<ServerConfig>,
    /// For browsers, and for XMPP clients that send no ALPN.
    pub web: Arc<ServerConfig>,
    /// Like `starttls` and `direct`, but they request a client certificate (SASL EXTERNAL).
    pub starttls_external: Option<Arc<ServerConfig>>,
    pub direct_external: Option<Arc<ServerConfig>>,
    /// For federation.
    pub servers: ServerConfigs,
}

/// The state that all configurations share, so that tickets and cached sessions survive a reload if their certificate is
/// unchanged.
pub(crate) struct ConfigFactory {
    provider: Arc<CryptoProvider>,
    versions: &'static [&'static SupportedProtocolVersion],
    tickets: Arc<dyn ProducesTickets>,
    sessions: Arc<dyn StoresServerSessions>,
    pub client_authorities: Option<Arc<ClientAuthorities>>,
}

impl ConfigFactory {
    /// Reads the TLS settings that only a restart can change.
    pub fn new(config: &Config) -> Result<Self, Error> {
        // The provider's defaults are ECDHE with AEAD only.
        let provider = Arc::new(aws_lc_rs::default_provider());
        let versions = match config.tls.min_version {
            TlsVersion::V1_2 => BOTH_VERSIONS,
            TlsVersion::V1_3 => TLS13_ONLY,
        };
        let sessions: Arc<dyn StoresServerSessions> = match config.tls.session_cache_entries {
            0 => Arc::new(NoServerSessionStorage {}),
            entries => ServerSessionMemoryCache::new(entries as usize),
        };
        let client_authorities = match &config.tls.client_ca_file {
            Some(file) => Some(Arc::new(ClientAuthorities::load(file, &provider)?)),
            None => None,
        };
        let tickets = aws_lc_rs::Ticketer::new()?;
        Ok(ConfigFactory {
            provider,
            versions,
            tickets,
            sessions,
            client_authorities,
        })
    }

    /// The configurations for one certificate.
    pub fn configs(&self, key: Arc<CertifiedKey>) -> Result<Configs, Error> {
        let external = |alpn| match &self.client_authorities {
            Some(authorities) => self.config(&key, alpn, Some(authorities)).map(Some),
            None => Ok(None),
        };
        Ok(Configs {
            starttls: self.config(&key, None, None)?,
            direct: self.config(&key, Some(ALPN_CLIENT), None)?,
            web: self.config(&key, Some(ALPN_HTTP), None)?,
            starttls_external: external(None)?,
            direct_external: external(Some(ALPN_CLIENT))?,
            servers: ServerConfigs::new(&self.provider, self.versions, &key)?,
        })
    }

    fn config(
        &self,
        key: &Arc<CertifiedKey>,
        alpn: Option<&[u8]>,
        client_authorities: Option<&Arc<ClientAuthorities>>,
    ) -> Result<Arc<ServerConfig>, Error> {
        let builder = ServerConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(self.versions)?;
        let builder = match client_authorities {
            Some(authorities) => builder.with_client_cert_verifier(authorities.clone()),
            None => builder.with_no_client_auth(),
        };
        let resolver = Arc::new(SingleCertAndKey::from(key.clone()));
        let mut config = builder.with_cert_resolver(resolver);
        let leaf = key.end_entity_cert()?;
        let asks_client = client_authorities.is_some();
        resumption::allow(
            &mut config,
            leaf,
            asks_client,
            &self.tickets,
            &self.sessions,
        );
        // One ticket is enough for the client's next connection, and each costs a write and an encryption.
        config.send_tls13_tickets = 1;
        config.alpn_protocols = alpn.into_iter().map(<[u8]>::to_vec).collect();
        Ok(Arc::new(config))
    }
}

//! RFC 8446 §4.6.1, RFC 5246 §7.3: ties TLS session resumption to the certificate that the client originally saw.
//!
//! rustls resumes by server name alone, so tickets and cached sessions are tagged with the certificate they were created for.
//! A client with an outdated tag does a full handshake, sees the current certificate, and binds its login to that one
//! (RFC 5929 §4). The tag also records whether a client certificate was requested; otherwise a client that was once not asked
//! for one would never be asked.

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::digest;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::server::{ProducesTickets, StoresServerSessions};

/// The maximum size of a cached session or ticket. Sessions contain the client's certificates, so without a limit the cache could
/// take a gigabyte. A client that exceeds it does a full handshake each time.
const MAX_BYTES: usize = 4 * 1024;

/// The certificate's hash, followed by one byte for whether a client certificate was requested.
#[derive(Debug, Clone)]
struct Tag(Vec<u8>);

/// Tickets for one certificate, from a producer that all share.
#[derive(Debug)]
struct Tickets {
    tag: Tag,
    shared: Arc<dyn ProducesTickets>,
}

/// Cached sessions for one certificate, in a cache that all share.
struct Cached {
    tag: Tag,
    shared: Arc<dyn StoresServerSessions>,
}

/// Enables resumption, but only of sessions that began with this certificate.
pub fn allow(
    config: &mut ServerConfig,
    certificate: &CertificateDer<'_>,
    asks_client: bool,
    tickets: &Arc<dyn ProducesTickets>,
    sessions: &Arc<dyn StoresServerSessions>,
) {
    let mut tag = digest::digest(&digest::SHA256, certificate)
        .as_ref()
        .to_vec();
    tag.push(asks_client.into());
    let tag = Tag(tag);
    config.ticketer = Arc::new(Tickets {
        tag: tag.clone(),
        shared: tickets.clone(),
    });
    config.session_storage = Arc::new(Cached {
        tag,
        shared: sessions.clone(),
    });
}

impl Tag {
    fn prepend_to(&self, bytes: &[u8]) -> Vec<u8> {
        [&self.0, bytes].concat()
    }
}

impl ProducesTickets for Tickets {
    fn enabled(&self) -> bool {
        self.shared.enabled()
    }

    fn lifetime(&self) -> u32 {
        self.shared.lifetime()
    }

    fn encrypt(&self, plain: &[u8]) -> Option<Vec<u8>> {
        let is_short = plain.len() <= MAX_BYTES;
        is_short.then(|| self.shared.encrypt(&self.tag.prepend_to(plain)))?
    }

    fn decrypt(&self, cipher: &[u8]) -> Option<Vec<u8>> {
        let plain = self.shared.decrypt(cipher)?;
        plain.strip_prefix(&self.tag.0[..]).map(<[u8]>::to_vec)
    }
}

impl fmt::Debug for Cached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cached").finish_non_exhaustive()
    }
}

impl StoresServerSessions for Cached {
    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> bool {
        value.len() <= MAX_BYTES && self.shared.put(self.tag.prepend_to(&key), value)
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.shared.get(&self.tag.prepend_to(key))
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.shared.take(&self.tag.prepend_to(key))
    }

    fn can_cache(&self) -> bool {
        self.shared.can_cache()
    }
}

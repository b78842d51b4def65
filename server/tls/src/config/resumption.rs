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

/// Tells apart what may be resumed from what may not.
#[derive(Debug, Clone)]
struct Mark(Vec<u8>);

/// Tickets for one certificate, from a producer that all share.
#[derive(Debug)]
struct Tickets {
    mark: Mark,
    all: Arc<dyn ProducesTickets>,
}

/// Cached sessions for one certificate, in a cache that all share.
struct Cached {
    mark: Mark,
    all: Arc<dyn StoresServerSessions>,
}

/// Lets clients resume what they began with this certificate and with nothing else.
pub fn allow(
    config: &mut ServerConfig,
    certificate: &CertificateDer<'_>,
    asks_client: bool,
    tickets: &Arc<dyn ProducesTickets>,
    sessions: &Arc<dyn StoresServerSessions>,
) {
    let mut mark = digest::digest(&digest::SHA256, certificate)
        .as_ref()
        .to_vec();
    mark.push(asks_client.into());
    let mark = Mark(mark);
    config.ticketer = Arc::new(Tickets {
        mark: mark.clone(),
        all: tickets.clone(),
    });
    config.session_storage = Arc::new(Cached {
        mark,
        all: sessions.clone(),
    });
}

impl Mark {
    fn put_before(&self, bytes: &[u8]) -> Vec<u8> {
        [&self.0, bytes].concat()
    }
}

impl ProducesTickets for Tickets {
    fn enabled(&self) -> bool {
        self.all.enabled()
    }

    fn lifetime(&self) -> u32 {
        self.all.lifetime()
    }

    fn encrypt(&self, plain: &[u8]) -> Option<Vec<u8>> {
        let is_short = plain.len() <= MAX_BYTES;
        is_short.then(|| self.all.encrypt(&self.mark.put_before(plain)))?
    }

    fn decrypt(&self, cipher: &[u8]) -> Option<Vec<u8>> {
        let plain = self.all.decrypt(cipher)?;
        plain.strip_prefix(&self.mark.0[..]).map(<[u8]>::to_vec)
    }
}

impl fmt::Debug for Cached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cached").finish_non_exhaustive()
    }
}

impl StoresServerSessions for Cached {
    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> bool {
        value.len() <= MAX_BYTES && self.all.put(self.mark.put_before(&key), value)
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.all.get(&self.mark.put_before(key))
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.all.take(&self.mark.put_before(key))
    }

    fn can_cache(&self) -> bool {
        self.all.can_cache()
    }
}

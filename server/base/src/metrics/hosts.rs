//! Counters per host. Hosts come and go at run time, so each scrape reports those that are served at that moment.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;

use super::{ByKind, Level, Metrics};

/// The counters of one host.
#[derive(Debug, Default)]
pub struct HostCounters {
    /// Its sessions on this member.
    pub sessions: Level,
    /// Stanzas received from its clients.
    pub stanzas_in: ByKind<Counter>,
    /// Upload slots granted to its users.
    pub uploads: Counter,
    /// The total size of those uploads.
    pub upload_bytes: Counter,
}

pub(super) type Hosts = Mutex<HashMap<String, Arc<HostCounters>>>;

impl Metrics {
    /// The counters of a host of this server. This takes a lock, so keep the result if it is needed for each stanza.
    pub fn host(&self, name: &str) -> Arc<HostCounters> {
        self.hosts
            .lock()
            .entry(name.to_owned())
            .or_default()
            .clone()
    }

    /// Reports these hosts during a scrape, and forgets the others once their sessions have closed.
    pub fn report_hosts(&self, served: &[&str]) {
        let mut hosts = self.hosts.lock();
        let mut before = std::mem::take(&mut *hosts);
        for &name in served {
            let host = before.remove(name).unwrap_or_default();
            self.host_sessions.set(&[name], host.sessions.get() as f64);
            for (kind, counter) in [
                ("message", &host.stanzas_in.message),
                ("presence", &host.stanzas_in.presence),
                ("iq", &host.stanzas_in.iq),
            ] {
                self.host_stanzas_in
                    .set(&[name, kind], counter.get() as f64);
            }
            self.uploads.set(&[name], host.uploads.get() as f64);
            self.upload_bytes
                .set(&[name], host.upload_bytes.get() as f64);
            hosts.insert(name.to_owned(), host);
        }
        before.retain(|_, host| host.sessions.get() > 0 || Arc::strong_count(host) > 1);
        hosts.extend(before);
    }
}

//! Builds what the listeners for clients need: the routes of the web listeners, and the parts of stream negotiation.

use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use axum::Router;
use eider_net::access::overload::LoginQueue;
use eider_net::access::{Admission, Policy};
use eider_net::stream::{BeforeLogin, PasswordWorkers, StreamParts};
use eider_net::web::Bosh;
use eider_net::{stream, web};
use eider_tls::TlsContext;
use eider_uploads::http::UploadHttpState;
use eider_uploads::store::Files;
use eider_xep::disco;
use eider_xep::preauth::TokenRegistration;

use super::core::Core;
use super::home_state;
use super::{Setup, extensions};

impl Setup {
    /// The HTTP routes of the web listeners: the web client, ACME challenges, the invitation and account pages, host-meta,
    /// WebSocket and BOSH. The routes for uploads are added if there is a store for `files`.
    pub(crate) fn pages(
        &self,
        streams: &Arc<StreamParts>,
        extensions: Arc<extensions::Extensions>,
        files: Option<&Arc<Files>>,
        bosh: Arc<Bosh>,
    ) -> Router {
        let chat = eider_chat::routes(self.reloader.watch());
        let chat = chat.merge(web::plain::challenge_routes(streams.tls.clone()));
        let chat = chat.merge(eider_pages::routes(eider_pages::PageParts {
            streams: streams.clone(),
            changes: extensions.changes.clone(),
            invitations: extensions.invitations.clone(),
            pep: extensions.pep.clone(),
            secrets: self.secrets.clone(),
        }));
        let pages = chat.merge(web::routes(self.reloader.watch(), bosh));
        let Some(files) = files else {
            return pages;
        };
        pages.merge(eider_uploads::http::routes(UploadHttpState {
            config: self.reloader.watch(),
            storage: streams.storage.clone(),
            files: files.clone(),
        }))
    }

    /// The parts that stream negotiation (TLS and login) needs. `open` handles registration without an invitation.
    pub(crate) fn streams(
        &self,
        core: &Core,
        tls: Arc<TlsContext>,
        policy: Arc<Policy>,
        keys: stream::LoginKeys,
        open: Arc<dyn BeforeLogin>,
    ) -> StreamParts {
        let storage = core.parts.storage.clone();
        // The accounts from external sources need `grants`, the store for refresh tokens from OpenID Connect providers. They were
        // built before the login keys were known, so it is added now. `set` fails only if it is there already.
        let accounts = core.extensions.sourced.clone();
        let _ = accounts.grants.set(keys.grants(&storage));
        let workers = std::thread::available_parallelism().map_or(1, usize::from);
        let (admission, passwords) = (
            Arc::new(Admission::default()),
            PasswordWorkers::new(workers),
        );
        // Each scrape of the metrics reports the use of the connection limits, and the queue of password checks.
        let (counted, queued, config) =
            (admission.clone(), passwords.clone(), self.reloader.watch());
        self.metrics.on_scrape(move |metrics| {
            counted.measure(metrics, &config.borrow().limits);
            queued.measure(metrics);
        });
        StreamParts {
            config: self.reloader.watch(),
            tls,
            attempts: policy.attempts.clone(),
            policy,
            admission,
            logins: LoginQueue::new(
                home_state::ask(core.parts.sessions.clone(), self.metrics.clone()),
                self.metrics.sessions_catching_up.clone(),
                tokio::runtime::Handle::current().metrics().num_workers(),
            ),
            storage,
            accounts,
            revocations: core.parts.sessions.revocations.clone(),
            metrics: self.metrics.clone(),
            passwords,
            keys,
            // The SCRAM keys that some accounts of each host lack. The mechanisms that need them are not offered.
            withheld: self.withheld.clone(),
            random: Arc::new(SystemRandom::new()),
            features: self.host_features(),
            before_login: Some(Arc::new(TokenRegistration {
                config: self.reloader.watch(),
                invitations: core.extensions.invitations.clone(),
                open,
                metrics: self.metrics.clone(),
            })),
            // `None` means that writing to clients is always allowed. A cluster member replaces it with a check of its lease.
            may_write: None,
            // When a graceful shutdown begins, this closes the streams that are still negotiating.
            stop: self.lifecycle.soft_stop().clone(),
        }
    }

    /// The stream features that depend on the host: its entity capabilities (XEP-0115 §6.3).
    fn host_features(&self) -> Arc<dyn Fn(&str) -> String + Send + Sync> {
        let config = self.reloader.watch();
        Arc::new(move |host| {
            let config = config.borrow();
            let caps = config.host(host);
            let caps = caps.and_then(|host| disco::host_caps(&config, host));
            caps.map(|caps| caps.to_xml()).unwrap_or_default()
        })
    }
}

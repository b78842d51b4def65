//! Resumes or binds as part of a SASL2 login (XEP-0198 §9.2, XEP-0386), and records which resource belongs to which client.

use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use eider_base::random;
use eider_base::tasks::run_to_completion;
use eider_config::{Config, Feature, Host};
use eider_core::account::clients::{is_same_client, is_session_of};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::control::{Control, Resume};
use eider_net::stream::{BindRequest, Inline, Kick};
use eider_storage::AccountId;
use eider_xep::archive;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError, StreamCondition, StreamError};
use eider_xmpp::jid::prepare_resource;
use eider_xmpp::ns;
use tokio::sync::oneshot;

use super::{Binding, Outcome, failed};

impl Binding {
    /// Tries the resumption first, and then the binding. Returns `None` if the client must still bind in the classic way.
    pub(super) async fn answer_inline(&mut self) -> Option<Outcome> {
        let mut inline = self.inline.take()?;
        match inline.resume.take() {
            // `previd` is the id of the session, and `h` the number of stanzas that the client has handled.
            Some((previd, Some(h))) => {
                if let Some(outcome) = self.resume(&previd, h, Some(inline.clone())).await {
                    return Some(outcome);
                }
                inline.add(&failed(StanzaCondition::ItemNotFound));
            }
            // The request is malformed.
            Some((_, None)) => inline.add(&failed(StanzaCondition::BadRequest)),
            None => {}
        }
        let config = self.parts.config.borrow().clone();
        let Some(host) = config.host(self.identity.account.domain()) else {
            return Some(Outcome::Ended(Some(StreamError::new(
                StreamCondition::HostGone,
            ))));
        };
        // Bind 2 cannot report an error. The login then succeeds unbound, and the client gets the error from its classic request.
        if let Some(request) = &inline.bind
            && let Ok(handle) = self.bind_inline(request, &config, host).await
        {
            self.inline = Some(inline);
            return Some(Outcome::Bound(handle));
        }
        self.send(
            inline
                .success(self.identity.account.as_str(), None)
                .as_bytes(),
        );
        self.send(inline.features_unbound(&config, host).as_bytes());
        None
    }

    /// Passes the stream to its session. Returns `None` if the resumption failed and the stream is back.
    pub(super) async fn resume(
        &mut self,
        previd: &str,
        h: u32,
        inline: Option<Box<Inline>>,
    ) -> Option<Outcome> {
        let (failed, returned) = oneshot::channel();
        let resume = Resume::Asked {
            previd: previd.to_owned(),
            h,
            inline,
            failed,
        };
        match self.pass_to_session(previd, resume) {
            // The session sends the stream back if it cannot resume. It drops the channel if it keeps the stream.
            Some(Outcome::HandedOver) => match returned.await {
                Ok(stream) => self.stream = Some(stream),
                Err(_) => return Some(Outcome::HandedOver),
            },
            Some(outcome) => return Some(outcome),
            None => {}
        }
        self.on_resume_failed(previd)
    }

    /// Binds the resource `tag/id` (XEP-0386 §3.2.1), or only `id` without a usable tag. The tag names the client's software, and
    /// the id its installation. A session that has this resource therefore belongs to the same client, and is replaced.
    async fn bind_inline(
        &mut self,
        request: &BindRequest,
        config: &Config,
        host: &Host,
    ) -> Result<Arc<SessionHandle>, StanzaError> {
        let id =
            (request.client_id.clone()).unwrap_or_else(|| random::token::<9>(&SystemRandom::new()));
        let tagged = format!("{}/{id}", request.tag);
        let tagged = prepare_resource(&tagged)
            .ok()
            .filter(|_| !request.tag.is_empty());
        let full = self
            .identity
            .account
            .with_resource(tagged.as_deref().unwrap_or(&id));
        let full = full.map_err(|_| StanzaError::new(StanzaCondition::BadRequest))?;
        self.prepare_account().await;
        let handle = self.register_session(full, config).await?;
        handle.set_carbons(request.carbons && host.has(Feature::Carbons));
        if self.account.is_some() && host.has(Feature::Archive) {
            // A Bind 2 client is expected to fetch its offline ("owed") messages from the archive itself (XEP-0386 §3.2).
            handle.set_fetches_owed(true);
        }
        Ok(handle)
    }

    /// Returns `<bound/>` with the state of the archive, if the session was bound by Bind 2.
    pub(super) async fn bound_element(&self, handle: &SessionHandle) -> Option<Element> {
        self.inline.as_ref()?;
        let bound = Element::new("bound", ns::BIND2);
        if self.account.is_some() {
            // Done now, so that the inline `<enabled/>` announces the longer resumption time of a device with push.
            self.parts.presence.push.extend_resumption(handle).await;
        }
        let Some(account) = self.account.filter(|_| handle.fetches_owed()) else {
            return Some(bound);
        };
        // The metadata is optional, so the binding succeeds without it.
        let (storage, ids) = (&*self.parts.storage, &self.parts.stanza_ids);
        let metadata = archive::metadata(storage, ids, account, &handle.bare, None).await;
        Some(bound.with_children(metadata.ok()))
    }

    /// After a resumption, closes the session if its login was revoked meanwhile, and stores the client's resource if that has
    /// changed. The session may have been bound by a classic login, which stores no resource.
    pub(super) async fn record_resumed(&self) {
        // If the device password was revoked between login and resumption, the revocation missed this session, which may have
        // been recorded under a different password at that time.
        if let Some(handle) = self.resumed.as_ref()
            && self.login_basis.device_password.is_some()
            && let Some(kick) = self.revoked().await
        {
            let _ = handle.mailbox.control(Control::Kick(kick));
        }
        if let Some((handle, client)) = self.resumed.as_ref().zip(self.login_basis.client.as_ref())
            && handle.full.resource() != Some(client.resource.as_str())
            && let Some(kick) = self.record_resource(handle).await
        {
            let _ = handle.mailbox.control(Control::Kick(kick));
        }
    }

    /// Stores a SASL2 client's new resource, and ends its sessions with the old one, so that revoking the client reaches all its
    /// sessions. Returns why the new session must end, if the client was revoked meanwhile or a revocation would miss it.
    pub(super) async fn record_resource(&self, handle: &Arc<SessionHandle>) -> Option<Kick> {
        let (account, client) = self.account.zip(self.login_basis.client.as_ref())?;
        let resource = handle.full.resource()?;
        let old = match self.replace_resource(account, &client.id, resource).await {
            Ok(Some(old)) => old,
            Ok(None) => return Some(Kick::ClientRevoked),
            Err(error) => {
                tracing::warn!(jid = %handle.full, %error, "cannot store a client's resource");
                if error.is_transient() && !is_session_of(handle, &client.resource) {
                    return Some(Kick::DatabaseFailed);
                }
                client.resource.clone()
            }
        };
        // The tabs of one browser count as the same client, and keep their sessions.
        if old.is_empty() || is_same_client(&old, resource) {
            return None;
        }
        for session in self.parts.sessions.of(handle.bare.as_str()) {
            if is_session_of(&session, &old) {
                let _ = session.mailbox.control(Control::Replaced);
            }
        }
        let (push, new) = (self.parts.presence.push.clone(), handle.clone());
        run_to_completion(push.change_resource(new, old)).await;
        None
    }

    /// Whether a session is an earlier one of the SASL2 client that is binding, which may always replace it.
    pub(super) fn is_same_client_session(&self, session: &SessionHandle) -> bool {
        let client = self.login_basis.client.as_ref();
        client.is_some_and(|client| is_session_of(session, &client.resource))
    }

    /// Stores a client's resource if it is new. Returns the previous one, or `None` if the client was revoked. Its record
    /// is read again, because another login of the same client may have bound a resource since this one was authenticated.
    async fn replace_resource(
        &self,
        account: AccountId,
        id: &str,
        resource: &str,
    ) -> Result<Option<String>, eider_storage::Error> {
        let storage = &self.parts.storage;
        let stored = storage.client_get(account, id).await?;
        match stored.map(|client| client.resource) {
            Some(old) if old != resource => {
                storage.client_set_resource(account, id, resource).await
            }
            unchanged => Ok(unchanged),
        }
    }
}

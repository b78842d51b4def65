//! RFC 6120 §7 and XEP-0198 §5: an authenticated stream binds a resource for a new session, or resumes an existing one.

mod carried;
mod inline;
mod memory;
mod replace;
mod watermark;

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use eider_base::fault::Pause;
use eider_base::lifecycle::close_promptly;
use eider_base::random;
use eider_config::{Config, ResourceConflict};
use eider_core::account::sourced::revocation::check_new_session;
use eider_core::peers::BindingGuard;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::control::{Control, Resume};
use eider_core::sessions::ledger::Acknowledged;
use eider_core::sessions::resumable::Lineage;
use eider_net::stream::client_stream::{ClientStream, Read};
use eider_net::stream::{Authenticated, Identity, Inline, Kick, LoginBasis, MovedSession};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError, StreamCondition, StreamError};
use eider_xmpp::framing::Frame;
use eider_xmpp::jid::{BareJid, FullJid, prepare_resource};
use eider_xmpp::ns;
use eider_xmpp::stanza::{IqType, Kind, Received, Stanza, error_reply, iq_result};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use rustls::ProtocolVersion;
use tokio::time::Instant;

pub use self::replace::BindQueues;
use self::replace::insert_session;
pub use self::watermark::acknowledged;
use crate::session::{Session, SessionParts, after_panic};

/// How long a client has to receive the last bytes after its stream is closed.
const CLOSE_TIME: Duration = Duration::from_secs(2);
/// The most input that is discarded during that time.
const CLOSE_BYTES: usize = 1024 * 1024;

/// Serves an authenticated stream until it ends.
pub fn serve(
    parts: Arc<SessionParts>,
    authenticated: Authenticated,
    slot_guard: Option<BindingGuard>,
) -> impl Future<Output = ()> + Send {
    // Box these before creating the future. A future keeps space for its arguments for its whole life, and every byte of an idle
    // session counts.
    let binding = Box::new(Binding::new(parts.clone(), authenticated, slot_guard));
    let binding = run_binding(parts.clone(), binding);
    async move {
        if let Some(session) = binding.await {
            run(parts, session).await;
        }
    }
}

/// Runs resource binding and returns the new session. Returns `None` if the stream ended or resumed another session.
fn run_binding(
    parts: Arc<SessionParts>,
    mut binding: Box<Binding>,
) -> BoxFuture<'static, Option<Box<Session>>> {
    Box::pin(async move {
        let deadline = binding.deadline;
        let negotiated = tokio::select! {
            negotiated = tokio::time::timeout_at(deadline, binding.negotiate()) => negotiated,
            () = parts.draining.cancelled() => Ok(Outcome::Unfinished),
        };

        let is_leaving = binding.is_leaving();
        binding.slot_guard = None;

        match negotiated {
            Ok(Outcome::Bound(handle)) => {
                let config = parts.config.borrow().clone();
                let account = &handle.bare;
                // A revocation between login and binding could not close this session, so check the client, the account and the
                // token of an account source again.
                if let Some(kick) = binding
                    .record_resource(&handle)
                    .await
                    .or(binding.revoked().await)
                    .or(check_new_session(&*parts.storage, &config, account, deadline).await)
                {
                    let _ = handle.mailbox.control(Control::Kick(kick));
                }

                let bound = binding.bound_element(&handle).await;
                let Binding {
                    stream,
                    identity,
                    inline,
                    ..
                } = *binding;
                let mut session = Session::new(parts, handle, identity, stream?);
                if let Some((inline, bound)) = inline.zip(bound) {
                    session.complete_login(&inline, bound);
                }

                // The shutdown or slot move may have begun before this session was registered, so the session drains itself.
                if is_leaving {
                    session.drain();
                }
                Some(session)
            }
            Ok(Outcome::Unfinished | Outcome::Full) => {
                if let Some(stream) = binding.stream {
                    close_promptly(&parts.draining, flush_and_close(stream).boxed()).await;
                }
                None
            }
            Ok(Outcome::HandedOver) => {
                binding.record_resumed().await;
                None
            }
            Ok(Outcome::Ended(error)) => {
                end(*binding, error).await;
                None
            }
            Err(_) => {
                let timeout = StreamError::new(StreamCondition::ConnectionTimeout);
                end(*binding, Some(timeout)).await;
                None
            }
        }
    })
}

/// Runs a session. A panic ends only this session.
pub async fn run(parts: Arc<SessionParts>, session: Box<Session>) {
    let handle = session.handle();
    let running = std::panic::AssertUnwindSafe(session.run()).catch_unwind();
    if running.await.is_err() {
        Box::pin(after_panic(&parts, &handle)).await;
    }
}

async fn end(binding: Binding, error: Option<StreamError>) {
    let Some(mut stream) = binding.stream else {
        return;
    };
    stream.end(error.as_ref());
    let closing = match error {
        Some(error) => {
            binding.parts.metrics.stream_error(&error);
            close_and_drain(stream).boxed()
        }
        None => close_after_client(stream).boxed(),
    };
    close_promptly(&binding.parts.draining, closing).await;
}

/// Writes the pending output, then close_notify and FIN, with a timeout.
pub(crate) async fn flush_and_close(mut stream: ClientStream) {
    let closing = async {
        std::future::poll_fn(|cx| stream.poll_write(cx)).await?;
        std::future::poll_fn(|cx| stream.poll_shutdown(cx)).await
    };
    let _ = tokio::time::timeout(CLOSE_TIME, closing).await;
}

/// Like `flush_and_close`, for a client that may still be sending: its input is discarded for a while. Closing a socket with
/// unread input resets the connection, and the client might never see the stream error.
pub(crate) async fn close_and_drain(mut stream: ClientStream) {
    let closing = async {
        std::future::poll_fn(|cx| stream.poll_write(cx)).await?;
        std::future::poll_fn(|cx| stream.poll_shutdown(cx)).await?;
        drain(&mut stream).await;
        Ok::<_, std::io::Error>(())
    };
    let _ = tokio::time::timeout(CLOSE_TIME, closing).await;
}

/// Like `flush_and_close`, for a client that closed its stream first and should therefore close the connection (RFC 6120 §4.4).
/// Some clients miss the server's closing tag if the connection closes right after it.
pub(crate) async fn close_after_client(mut stream: ClientStream) {
    let closing = async {
        std::future::poll_fn(|cx| stream.poll_write(cx)).await?;
        drain(&mut stream).await;
        Ok::<_, std::io::Error>(())
    };
    let _ = tokio::time::timeout(CLOSE_TIME, closing).await;
    flush_and_close(stream).await;
}

/// Discards input until the client disconnects, up to `CLOSE_BYTES`.
async fn drain(stream: &mut ClientStream) {
    let mut discarded = 0;
    while discarded < CLOSE_BYTES {
        match std::future::poll_fn(|cx| stream.poll_read(cx)).await {
            Read::Some(bytes) => discarded += bytes,
            Read::End | Read::Broken(_) => break,
        }
        stream.forget();
    }
}

/// Wraps an authenticated stream in a `ClientStream`, the session's buffered connection. The limits after login already apply.
pub fn client_stream(authenticated: Authenticated) -> ClientStream {
    let Authenticated {
        transport,
        framer,
        buffered,
        context,
        peer,
        is_on_web_listener,
        meter,
        ..
    } = authenticated;
    ClientStream::new(
        transport,
        framer,
        buffered,
        context,
        peer,
        is_on_web_listener,
        meter,
    )
}

/// Redirects the client to `address` with the stream error `see-other-host` (RFC 6120 §4.9.3.19), and closes the stream.
pub async fn send_on(authenticated: Authenticated, address: String) {
    let mut stream = client_stream(authenticated);
    stream.end(Some(&StreamError::see_other_host(address)));
    close_and_drain(stream).await;
}

/// Closes a stream whose session was resumed on a newer stream (XEP-0198 §5).
pub(crate) async fn superseded(mut stream: ClientStream) {
    stream.end(Some(&StreamError::new(StreamCondition::Conflict)));
    flush_and_close(stream).await;
}

/// Handles a stream whose session ended before the stream could resume it. A client that sent `<resume/>` can bind a new resource
/// instead. A stream that was moved here from another cluster member is closed.
pub(crate) async fn resume_failed((mut stream, resume): (ClientStream, Resume)) {
    match resume {
        Resume::Asked { failed, .. } => drop(failed.send(stream)),
        Resume::Carried(_) => {
            stream.end(None);
            flush_and_close(stream).await;
        }
    }
}

/// The `<failed/>` of stream management.
pub(crate) fn failed(condition: StanzaCondition) -> Element {
    Element::new("failed", ns::SM).with_child(Element::new(condition.as_str(), ns::STANZA_ERRORS))
}

/// How the negotiation ended.
enum Outcome {
    Bound(Arc<SessionHandle>),
    /// The stream was passed to the existing session that it resumes.
    HandedOver,
    /// The server is shutting down. The connection closes silently, because the client may have a session to resume, and would
    /// discard it after an error or a closing tag.
    Unfinished,
    /// There is no memory for the session, and the client has been told.
    Full,
    /// The stream ends with this error, or without one if the client has closed it or disconnected.
    Ended(Option<StreamError>),
}

/// An authenticated stream that has no session yet.
struct Binding {
    parts: Arc<SessionParts>,
    identity: Identity,
    /// When the time for binding or resuming ends.
    deadline: Instant,
    /// The credentials of the login, for checking whether they were revoked since.
    login_basis: LoginBasis,
    /// The account as the login has read it, until it is passed to the account cache.
    login: Option<eider_storage::LoginRecord>,
    watermark: Acknowledged,
    /// `None` for an anonymous login.
    account: Option<eider_storage::AccountId>,
    /// The TLS version and the cipher suite.
    tls: (ProtocolVersion, &'static str),
    /// The session that the client failed to resume, and its predecessors. The client may resend their messages.
    unresumed: Lineage,
    /// `None` while a session has the stream.
    stream: Option<ClientStream>,
    /// Set if the stream is following its session from another cluster member.
    transfer: Option<Box<MovedSession>>,
    /// The requests of a SASL2 login, until `<success/>` is sent.
    inline: Option<Box<Inline>>,
    /// The session that the stream was last passed to.
    resumed: Option<Arc<SessionHandle>>,
    /// Dropped before any wait for the client, which could otherwise keep the slot from moving.
    slot_guard: Option<BindingGuard>,
}

impl Binding {
    fn new(
        parts: Arc<SessionParts>,
        mut authenticated: Authenticated,
        slot_guard: Option<BindingGuard>,
    ) -> Binding {
        let identity = authenticated.identity.clone();
        let deadline = Instant::from_std(authenticated.deadline);
        let account = authenticated.login.as_ref().map(|login| login.id);
        if let Some(login) = &authenticated.login {
            parts.last_logins.note(login);
        }

        let watermark = authenticated
            .login
            .as_ref()
            .map(|login| acknowledged(&login.watermark))
            .unwrap_or_default();
        let tls = (authenticated.tls.version, authenticated.tls.suite);
        let proof = (parts.sessions.peers.is_member()).then(|| authenticated.login_proof());
        let login_basis = std::mem::take(&mut authenticated.login_basis);
        let login = authenticated.login.take();
        let transfer = authenticated.moved_session.take();
        let inline = authenticated.inline.take();
        let mut stream = client_stream(authenticated);
        if let Some(proof) = proof.flatten() {
            stream.prepare_following(proof, transfer.is_some());
        }

        Binding {
            inline,
            resumed: None,
            slot_guard,
            transfer,
            tls,
            unresumed: Lineage::new(),
            parts,
            identity,
            deadline,
            login_basis,
            login,
            watermark,
            account,
            stream: Some(stream),
        }
    }

    /// Whether this member is shutting down, or has begun to move the account's slot without this stream.
    fn is_leaving(&self) -> bool {
        let peers = &self.parts.sessions.peers;
        let is_admitted =
            self.slot_guard.is_some() || peers.admits(peers.slot(self.identity.account.as_str()));
        self.parts.draining.is_cancelled() || !is_admitted
    }

    /// Returns why the new session must end, if the account has changed since the login.
    async fn revoked(&self) -> Option<Kick> {
        let parts = &self.parts;
        let revocations = &parts.sessions.revocations;
        let storage = parts.storage.as_ref();
        let account = &self.identity.account;
        self.login_basis
            .revoked(account, revocations, storage)
            .await
    }

    /// Runs the negotiation until the stream has bound a resource, was passed to an existing session, or has ended.
    async fn negotiate(&mut self) -> Outcome {
        if let Some(transfer) = self.transfer.take() {
            // Boxed, so that other logins need no memory for it.
            return Box::pin(self.continue_session(*transfer)).await;
        }
        if let Some(outcome) = self.answer_inline().await {
            return outcome;
        }

        loop {
            let frame = match self.next_frame().await {
                Ok(Some(frame)) => frame,
                Ok(None) => return Outcome::Ended(None),
                Err(error) => return Outcome::Ended(Some(error)),
            };
            let outcome = match frame {
                Frame::Close => return Outcome::Ended(None),
                Frame::Open(_) => {
                    return Outcome::Ended(Some(StreamError::new(StreamCondition::BadFormat)));
                }
                Frame::Stanza(bytes) => self.on_element(bytes).await,
            };
            match outcome {
                Ok(Some(outcome)) => return outcome,
                Ok(None) => {}
                Err(error) => return Outcome::Ended(Some(error)),
            }
        }
    }

    /// Reads the next frame. Returns `None` if the client has disconnected.
    async fn next_frame(&mut self) -> Result<Option<Frame>, StreamError> {
        let Some(stream) = self.stream.as_mut() else {
            return Ok(None);
        };
        loop {
            if let Some(frame) = stream.next_frame()? {
                return Ok(Some(frame));
            }

            self.slot_guard = None;
            let written = std::future::poll_fn(|cx| stream.poll_write(cx)).await;
            if written.is_err() {
                return Ok(None);
            }
            match std::future::poll_fn(|cx| stream.poll_read(cx)).await {
                Read::Some(_) => {}
                Read::End | Read::Broken(_) => return Ok(None),
            }
        }
    }

    fn send(&mut self, bytes: &[u8]) {
        if let Some(stream) = self.stream.as_mut() {
            stream.send(bytes);
        }
    }

    async fn on_element(&mut self, bytes: bytes::Bytes) -> Result<Option<Outcome>, StreamError> {
        let Some(stream) = self.stream.as_ref() else {
            return Ok(Some(Outcome::Ended(None)));
        };
        match Received::parse(bytes, &stream.context, stream.limits())? {
            Received::Stanza(stanza) => self.on_stanza(&stanza).await,
            Received::Other(element) if element.is("resume", ns::SM) => {
                Ok(self.on_resume(&element).await)
            }
            Received::Other(element) if element.is("enable", ns::SM) => {
                let answer = failed(StanzaCondition::UnexpectedRequest);
                self.send(answer.to_xml().as_bytes());
                Ok(None)
            }
            Received::Other(_) => Err(StreamError::new(StreamCondition::UnsupportedStanzaType)),
        }
    }

    /// RFC 6120 §7.1: before a resource is bound, the only stanza allowed is the bind request.
    async fn on_stanza(&mut self, stanza: &Stanza) -> Result<Option<Outcome>, StreamError> {
        let is_set = stanza.kind() == Kind::Iq && stanza.iq_type() == Ok(IqType::Set);
        let Some(bind) = is_set.then(|| stanza.child("bind", ns::BIND)).flatten() else {
            return Err(StreamError::new(StreamCondition::NotAuthorized));
        };
        if stanza.id().is_none() {
            self.refuse(stanza, &StanzaError::new(StanzaCondition::BadRequest));
            return Ok(None);
        }

        match self.bind(&bind).await {
            Ok(handle) => {
                let jid = Element::new("jid", ns::BIND).with_text(handle.full.as_str());
                let bound = Element::new("bind", ns::BIND).with_child(jid);
                self.send(iq_result(stanza, Some(bound)).as_bytes());
                Ok(Some(Outcome::Bound(handle)))
            }
            Err(error) => {
                self.refuse(stanza, &error);
                Ok(self.end_if_full(&error))
            }
        }
    }

    fn refuse(&mut self, stanza: &Stanza, error: &StanzaError) {
        self.parts.metrics.stanza_error(error);
        if let Some(reply) = error_reply(stanza, error) {
            self.send(reply.as_bytes());
        }
    }

    /// Chooses the resource for a bind request, applies `login.resource_conflict`, and registers the session.
    async fn bind(&mut self, bind: &Element) -> Result<Arc<SessionHandle>, StanzaError> {
        Pause::Bind.sleep().await;

        let requested = bind
            .child_text("resource", ns::BIND)
            .filter(|resource| !resource.is_empty());
        let account = self.identity.account.clone();
        let mut full = match &requested {
            Some(resource) => prepare_resource(resource)
                .and_then(|resource| account.with_resource(&resource))
                .map_err(|_| {
                    StanzaError::new(StanzaCondition::BadRequest).kind(ErrorType::Modify)
                })?,
            None => random_resource(&account),
        };

        let config = self.parts.config.borrow().clone();
        let _queue_guard = match config.login.resource_conflict {
            ResourceConflict::ReplaceOld => self.wait_for_resource(&full).await,
            ResourceConflict::NewResource | ResourceConflict::Refuse => None,
        };
        self.prepare_account().await;

        let sessions = self.parts.sessions.of(account.as_str());
        let is_taken = sessions
            .iter()
            .any(|session| session.full == *full.as_str() && !self.is_same_client_session(session));
        if is_taken {
            match config.login.resource_conflict {
                ResourceConflict::ReplaceOld => {}
                ResourceConflict::NewResource => full = random_resource(&account),
                ResourceConflict::Refuse => {
                    return Err(StanzaError::new(StanzaCondition::Conflict));
                }
            }
        }

        self.register_session(full, &config).await
    }

    /// Registers the new session, after any session that it replaces has ended.
    async fn register_session(
        &mut self,
        full: FullJid,
        config: &Config,
    ) -> Result<Arc<SessionHandle>, StanzaError> {
        self.check_memory(&full, config)?;

        let peer = self.stream.as_ref().map(|stream| stream.peer.ip());
        let limit = config.limits.session_queue_bytes as usize;
        let handle = Arc::new(SessionHandle::new(
            full,
            self.account,
            peer,
            eider_base::clock::now(),
            limit,
        ));
        let max = config.limits.sessions_per_account as usize;
        insert_session(&self.parts.sessions, &handle, &self.watermark, max).await?;

        if let Some(account) = self.account {
            let unresumed = std::mem::take(&mut self.unresumed);
            let time = eider_base::clock::timestamp();
            let watch = self
                .parts
                .resends
                .check_for(account, unresumed, Instant::now(), time);
            *handle.resends.lock() = watch;
            let origin_ids = self.parts.writer.origin_ids();
            origin_ids.prepare(account, handle.bare.as_str());
        }
        self.record_login_details(&handle);
        handle.set_device_password(self.login_basis.device_password);

        self.parts.metrics.session_added(handle.bare.domain());
        self.parts.metrics.sessions_started.inc();
        tracing::info!(
            jid = %handle.full,
            mechanism = self.identity.mechanism.as_str(),
            peer = peer.map(tracing::field::display),
            "session started"
        );
        let hooks = &self.parts.sessions.hooks;
        hooks.login(&handle.full, peer, self.identity.mechanism.as_str());
        Ok(handle)
    }

    /// Records the SASL mechanism and TLS parameters in the session's handle.
    fn record_login_details(&self, handle: &SessionHandle) {
        *handle.about.mechanism.lock() = self.identity.mechanism.as_str();
        *handle.about.tls.lock() = Some(self.tls);
    }

    /// Passes the stream to the task of the session with this id. Returns `None` if there is no such session.
    fn pass_to_session(&mut self, id: &str, resume: Resume) -> Option<Outcome> {
        let account = self.identity.account.as_str();
        let handle = self.parts.resumables.find(id, account)?;
        self.record_login_details(&handle);
        // A stream that has followed its session from another cluster member has not logged in again.
        if matches!(resume, Resume::Asked { .. }) {
            handle.set_device_password(self.login_basis.device_password);
        }

        let resume = Control::Resume(Box::new((self.stream.take()?, resume)));
        match handle.mailbox.control(resume) {
            Ok(()) => {
                self.resumed = Some(handle);
                Some(Outcome::HandedOver)
            }
            Err(Control::Resume(refused)) => {
                self.stream = Some(refused.0);
                None
            }
            Err(_) => Some(Outcome::Ended(None)),
        }
    }

    /// Handles `<resume/>` (XEP-0198 §5).
    async fn on_resume(&mut self, element: &Element) -> Option<Outcome> {
        Pause::Resume.sleep().await;
        let h = element.attr("h").and_then(|h| h.parse().ok());
        let (Some(previd), Some(h)) = (element.attr("previd"), h) else {
            self.send(failed(StanzaCondition::BadRequest).to_xml().as_bytes());
            return None;
        };

        let outcome = self.resume(previd, h, None).await;
        if outcome.is_none() {
            self.send(failed(StanzaCondition::ItemNotFound).to_xml().as_bytes());
        }
        outcome
    }

    /// Records a failed resumption. Returns an outcome if the client must try again on a new connection instead.
    fn on_resume_failed(&mut self, previd: &str) -> Option<Outcome> {
        if self.is_leaving() {
            // The session may already be saved, and the next process or home will have it.
            return Some(Outcome::Unfinished);
        }
        self.parts.metrics.resumption_failures.inc();
        self.unresumed = self.parts.resumables.read(previd);
        None
    }
}

/// Generates a unique resource from 72 random bits.
fn random_resource(account: &BareJid) -> FullJid {
    account
        .with_resource(&random::token::<9>(&SystemRandom::new()))
        .expect("the base64 alphabet is a resource's")
}

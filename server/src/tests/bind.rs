//! XEP-0198 §5: tests of races with the end of a session.
//!
//! A stream that tries to resume a session just as it ends can still bind, whichever comes first. The presence of a session that
//! replaces another is seen after the old session's end.
//!
//! `Server` has the account `juliet@localhost`. It serves a stream only up to its login, and then passes it to the test.

use std::sync::Arc;
use std::time::Duration;

use eider_c2s::bind::{client_stream, serve};
use eider_c2s::saved;
use eider_c2s::stream_management::StreamManagement;
use eider_core::sessions::control::{Control, Resume};
use eider_core::sessions::ledger::Acknowledged;
use eider_core::sessions::mailbox::Queued;
use eider_core::sessions::{InsertSessionError, SessionHandle};
use eider_net::stream::{Authenticated, Kick};
use eider_storage::{AccountId, SavedSession, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;

use crate::server::core::{Core, CoreParts};
use crate::tests::login::client::{Client, HEADER, PASSWORD, Server};

type Tls = tokio_rustls::client::TlsStream<tokio::net::TcpStream>;

/// A client that has logged in, and the server's side of its stream.
async fn log_in(server: &mut Server) -> (Client<Tls>, Authenticated) {
    let mut client = server.connect_tls().await;
    let success = client.auth("PLAIN", &format!("\0juliet\0{PASSWORD}")).await;
    assert!(success.starts_with("<success"), "{success}");
    client.send(HEADER).await;
    client.until("</stream:features>").await;
    let authenticated = server.logins.recv().await.expect("it logged in");
    (client, authenticated)
}

async fn core(server: &Server) -> Core {
    let parts = &server.parts;
    let core = Core::build(CoreParts::alone(
        parts.config.clone(),
        parts.storage.clone(),
        parts.tls.clone(),
    ));
    core.await.expect("a core over a new database")
}

/// A session whose client has gone, and its id.
async fn hibernating_session(server: &mut Server, core: &Core) -> (Arc<SessionHandle>, String) {
    let (mut client, authenticated) = log_in(server).await;
    tokio::spawn(serve(core.parts.clone(), authenticated, None));
    client
        .send("<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>")
        .await;
    client.until("</iq>").await;
    client
        .send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>")
        .await;
    client.until("<enabled").await;
    let enabled = client.until("/>").await;
    let id = enabled
        .split(" id='")
        .nth(1)
        .and_then(|rest| rest.split('\'').next());
    let id = id.expect("an id").to_owned();
    let handle = core.parts.sessions.all().pop().expect("a session");
    drop(client);
    while core.parts.metrics.sessions_waiting.get() == 0 {
        tokio::task::yield_now().await;
    }
    (handle, id)
}

/// Sends a session both a resumption and the command `end`, and checks that the resumption fails cleanly. The session's task runs
/// on this thread, so it receives both commands together.
async fn race_resumption(resume_first: bool, end: impl Fn() -> Control) {
    let mut server = Server::start(|_| {}).await;
    let core = core(&server).await;
    let (handle, previd) = hibernating_session(&mut server, &core).await;
    assert_eq!(handle.account, Some::<AccountId>(server.account));
    let (_client, authenticated) = log_in(&mut server).await;
    let (failed, returned) = tokio::sync::oneshot::channel();
    // `previd` and `h` are the attributes of `<resume/>`. If the resumption fails, the stream comes back through `failed`.
    let resume = Resume::Asked {
        previd,
        h: 0,
        inline: None,
        failed,
    };
    let resume = Control::Resume(Box::new((client_stream(authenticated), resume)));
    let mut commands = vec![end(), resume];
    if resume_first {
        commands.reverse();
    }
    for command in commands {
        assert!(handle.mailbox.control(command).is_ok(), "it still waits");
    }
    assert!(returned.await.is_ok(), "the stream returns to its binding");
    handle.ended().cancelled().await;
    assert!(core.parts.sessions.all().is_empty());
}

#[tokio::test]
async fn a_resumption_just_after_a_kick_fails_cleanly() {
    race_resumption(false, || Control::Kick(Kick::Administrator)).await;
}

#[tokio::test]
async fn a_resumption_just_before_a_kick_fails_cleanly() {
    race_resumption(true, || Control::Kick(Kick::Administrator)).await;
}

#[tokio::test]
async fn a_resumption_that_races_with_a_replacement_fails_cleanly() {
    race_resumption(false, || Control::Replaced).await;
    race_resumption(true, || Control::Replaced).await;
}

/// A session with available presence. No task serves it, so stanzas for it stay in its mailbox.
fn available(full: &str, account: AccountId) -> Arc<SessionHandle> {
    let full = full.parse().expect("a full JID");
    let handle = SessionHandle::new(full, Some(account), None, eider_base::clock::now(), 100_000);
    let presence = Element::new("presence", ns::CLIENT).with_attr("from", handle.full.as_str());
    handle.set_presence(Some((Stanza::from_element(&presence), 0)));
    Arc::new(handle)
}

#[tokio::test]
async fn an_expired_session_goes_offline_before_its_resource_is_reused() {
    let server = Server::start(|_| {}).await;
    let core = core(&server).await;
    let saved = |full: &str, expires_at| {
        let sm = StreamManagement::new(Some(full.to_owned()), Duration::from_secs(600));
        let session = available(full, server.account);
        let saved = saved::Saved::whole(&session, &sm, "PLAIN", (0, 0), Vec::new(), None);
        let saved = saved
            .stored(full.to_owned(), server.account)
            .expect("texts and numbers");
        SavedSession {
            expires_at: Timestamp(expires_at),
            ..saved
        }
    };
    // The session `late` expired long ago, and `back` can still be resumed. `viewer` observes the account's presence.
    let last_run = [
        saved("juliet@localhost/late", 10),
        saved("juliet@localhost/back", i64::MAX),
    ];
    let written = core.parts.storage.sessions_save(&last_run);
    written.await.expect("written");
    let sessions = &core.parts.sessions;
    let viewer = available("juliet@localhost/viewer", server.account);
    assert!(sessions.insert(&viewer, Acknowledged::default(), 9).is_ok());

    let restored = core.restore_sessions().await;
    assert_eq!(restored.expect("read"), 1);
    // A new login takes the resource `late` once the expired session has ended. The 9 is the account's session limit.
    let again = available("juliet@localhost/late", server.account);
    while let Err(InsertSessionError::Taken(before)) =
        sessions.insert(&again, Acknowledged::default(), 9)
    {
        before.ended().cancelled().await;
    }
    let shown = viewer.mailbox.take_stanzas().into_iter();
    let shown: Vec<Stanza> = shown
        .filter_map(Queued::into_stanza)
        .map(|delivery| delivery.stanza)
        .collect();
    let [gone] = shown.as_slice() else {
        panic!("{shown:?}");
    };
    assert_eq!(gone.from(), Some(&again.full.clone()));
    assert_eq!(gone.type_attr().as_deref(), Some("unavailable"));
}

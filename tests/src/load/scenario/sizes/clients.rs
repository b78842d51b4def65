//! What the clients of the large sizes do. Their messages have numbers as bodies, so that a gap or a duplicate shows.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::super::room;
use crate::load::client::{Clients, Features, is_temporary, shown};
use crate::load::connection::{Connection, Management};
use crate::load::scanner::{attribute, contains, text_after};

/// Clients that are busy at once.
pub const AT_ONCE: usize = 256;
/// How long one client may take for its part of a phase.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(300);
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_secs(2);

/// Runs the work of many clients, and returns their results in order.
pub async fn run_all<T, F>(work: impl Iterator<Item = F>) -> Result<Vec<T>>
where
    T: Send + 'static,
    F: Future<Output = Result<T>> + Send + 'static,
{
    let tasks = stream::iter(work.enumerate()).map(|(number, work)| async move {
        let outcome = tokio::spawn(tokio::time::timeout(CLIENT_TIMEOUT, work)).await?;
        let outcome = outcome.unwrap_or_else(|elapsed| Err(elapsed.into()));
        outcome.with_context(|| format!("client {number}"))
    });
    tasks.buffered(AT_ONCE).try_collect().await
}

/// So many clients saturate the members, which then ask some to try again later.
async fn until_admitted<T, F>(attempt: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    loop {
        match attempt().await {
            Err(error) if is_temporary(&error) => {}
            outcome => return outcome,
        }
        tokio::time::sleep(PAUSE_AFTER_REFUSAL).await;
    }
}

pub async fn log_in(clients: &Clients, account: u32, enable: Features) -> Result<Connection> {
    until_admitted(|| clients.login(account, enable)).await
}

/// A message with this number.
pub fn message(to: &str, kind: &str, number: u32) -> String {
    format!("<message to='{to}' type='{kind}' id='m{number}'><body>{number}</body></message>")
}

/// Whether a stanza is an error, or says that this client has been removed from a room (status 333).
pub fn is_failure(stanza: &[u8]) -> bool {
    attribute(stanza, "type") == Some("error") || contains(stanza, "code='333'")
}

/// Reads exactly the messages with these numbers, in order.
pub async fn read(connection: &mut Connection, numbers: Range<u32>) -> Result<()> {
    for number in numbers {
        let next = connection.wait_for(|stanza| contains(stanza, "<body") || is_failure(stanza));
        let next = next.await?;
        let is_expected = text_after(&next, "<body") == Some(number.to_string().as_str());
        ensure!(
            is_expected && !is_failure(&next),
            "expected message {number}: {}",
            shown(&next)
        );
    }
    Ok(())
}

/// Waits until the server has handled everything that was sent. No message or error may arrive meanwhile.
pub async fn ping(connection: &mut Connection) -> Result<()> {
    connection.push_stanza("<iq type='get' id='ping'><ping xmlns='urn:xmpp:ping'/></iq>");
    let is_pong = |stanza: &[u8]| attribute(stanza, "id") == Some("ping");
    let next = connection
        .wait_for(|stanza| is_pong(stanza) || contains(stanza, "<body") || is_failure(stanza));
    let next = next.await?;
    ensure!(is_pong(&next), "unexpected {}", shown(&next));
    Ok(())
}

/// Joins a room.
pub async fn join(connection: &mut Connection, room: &str, nick: u32) -> Result<()> {
    connection.push_stanza(&room::join_presence(room, nick));
    let last = connection.wait_for(|stanza| room::is_subject(stanza) || is_failure(stanza));
    let last = last.await?;
    ensure!(!is_failure(&last), "joining {room}: {}", shown(&last));
    Ok(())
}

/// Acknowledges everything and drops the connection, as a phone does that goes to sleep. Returns the state to resume with.
pub async fn disconnect(mut connection: Connection) -> Result<Management> {
    let management = connection.management.as_ref();
    let received = management.context("no stream management")?.received;
    connection.push(&format!("<a xmlns='urn:xmpp:sm:3' h='{received}'/>"));
    ping(&mut connection).await?;
    connection.management.context("no stream management")
}

/// Resumes a session, which must still exist.
pub async fn resume(clients: &Clients, account: u32, old: &Management) -> Result<Connection> {
    let (connection, has_resumed) = until_admitted(|| clients.resume(account, old)).await?;
    ensure!(has_resumed, "account {account} could not resume");
    Ok(connection)
}

/// Resumes a session, reads these messages and nothing else, and disconnects again.
pub async fn fetch(
    clients: Clients,
    account: u32,
    old: Management,
    numbers: Range<u32>,
) -> Result<Management> {
    let mut connection = resume(&clients, account, &old).await?;
    read(&mut connection, numbers).await?;
    disconnect(connection).await
}

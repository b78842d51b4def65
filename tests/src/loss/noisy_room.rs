//! A component that is both the phones' app server and a busy public room. For the server it is a remote room: its messages are
//! not stored, and cause no push notification of their own. They fill the queue of a sleeping phone's session, and the server
//! must wake the phone before that overflows.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use tokio::time::{Instant, sleep};

use super::phones::Phone;
use crate::harness::free_port;
use crate::load::certs;
use crate::load::server::{HOST, Server};
use crate::scripts::client::Received;
use crate::scripts::component;
use crate::scripts::run::PASSWORD;
use crate::scripts::xml::Node;

/// The component's domain.
pub const DOMAIN: &str = "noisy.test";
/// The room's address.
pub const ROOM: &str = "channel@noisy.test";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
/// With this much padding in a message every `INTERVAL`, a session's queue of the default size is full in about six seconds.
const PADDING_BYTES: usize = 8_000;
const INTERVAL: Duration = Duration::from_millis(100);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// The configuration that lets the component connect.
pub fn section() -> String {
    format!("[[components]]\nname = '{DOMAIN}'\nsecret = '{PASSWORD}'\n")
}

/// Runs forever, and connects to the next listener whenever the stream breaks.
pub async fn run(listeners: Vec<(Ipv4Addr, u16)>, phones: Vec<Arc<Phone>>) {
    let mut round = 0;
    for listener in listeners.into_iter().cycle() {
        let _ = serve(listener, &phones, &mut round).await;
        sleep(INTERVAL).await;
    }
}

async fn serve(listener: (Ipv4Addr, u16), phones: &[Arc<Phone>], round: &mut u32) -> Result<()> {
    let tls = Arc::unwrap_or_clone(certs::client_config()?);
    let mut client = component::connect(listener, DOMAIN, tls).await?;
    let padding = "x".repeat(PADDING_BYTES);
    loop {
        *round += 1;
        let (body, sent_at) = (format!("noise-{round}"), Instant::now());
        let mut occupants = phones.to_vec();
        occupants.retain(|phone| phone.is_in_noisy_room());
        for phone in &occupants {
            let message = format!(
                "<message type='groupchat' from='{ROOM}/talker' to='{}' id='{body}'><body>{body}</body>\
                 <padding xmlns='urn:example:padding'>{padding}</padding></message>",
                phone.jid
            );
            client.send(message.as_bytes()).await?;
        }
        // Stanzas of one sender are handled in order, so the answer to this ping confirms the messages above.
        let ping = format!(
            "<iq type='get' id='{body}' from='{ROOM}' to='{HOST}'><ping xmlns='urn:xmpp:ping'/></iq>"
        );
        client.send(ping.as_bytes()).await?;
        loop {
            let Received::Node(node) = client.read(ANSWER_TIMEOUT).await? else {
                bail!("the stream has ended");
            };
            if node.attr("id") == Some(body.as_str()) && node.name == "iq" {
                break;
            }
            // This error reports a failover, in which the message may have been lost.
            ensure!(
                !node.to_string().contains("resource-constraint"),
                "not confirmed"
            );
            if let Some(answer) = answer(&node, phones) {
                client.send(answer.as_bytes()).await?;
            }
        }
        // The phone must get each message, even one that the server has bounced: only the room would know of that error.
        for phone in &occupants {
            phone.expect(body.clone(), sent_at);
            phone.session.lock().noise_bytes += PADDING_BYTES;
        }
        client.log.clear();
        sleep(INTERVAL).await;
    }
}

/// Admits a phone to the room without an affiliation, or accepts a push notification.
fn answer(node: &Node, phones: &[Arc<Phone>]) -> Option<String> {
    let (from, to) = (node.attr("from")?, node.attr("to")?);
    if node.name == "presence" && node.attr("type").is_none() {
        return Some(format!(
            "<presence id='public' from='{to}' to='{from}'><x xmlns='http://jabber.org/protocol/muc#user'>\
             <item affiliation='none' role='participant'/><status code='110'/></x></presence>"
        ));
    }
    let device = node
        .child("pubsub", PUBSUB)?
        .child("publish", PUBSUB)?
        .attr("node")?;
    let phone = phones.iter().find(|phone| phone.jid == device)?;
    phone.session.lock().is_woken = true;
    let id = node.attr("id")?;
    Some(format!(
        "<iq type='result' id='{id}' from='{to}' to='{from}'/>"
    ))
}

/// Lets the component connect to a single server, and returns the listener.
pub async fn configure(server: &mut Server) -> Result<(Ipv4Addr, u16)> {
    let port = free_port()?;
    let listener = format!("[[listeners.component]]\naddress = '127.0.0.1'\nport = {port}\n");
    server.configure(&(listener + &section())).await?;
    Ok((Ipv4Addr::LOCALHOST, port))
}

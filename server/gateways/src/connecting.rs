//! XEP-0114: connects to components that listen for the server (`jabber:component:connect`), and reconnects when a stream ends.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use eider_base::random;
use eider_config::{Config, ExternalComponent};
use eider_net::stream::limits_after_login;
use eider_s2s::channel::{Channel, StreamEnd};
use eider_xmpp::element::Element;
use eider_xmpp::error::StreamCondition;
use eider_xmpp::ns;
use eider_xmpp::stanza::attribute;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::Shared;
use crate::stream::{ComponentChannel, Origin, handshake, serve_as};

/// Starts a task for each configured outbound connection that has none.
pub fn begin(shared: &Arc<Shared>, config: &Config) {
    for component in &config.components {
        for address in &component.connect {
            let target = (component.name.clone(), address.clone());
            if shared.targets.lock().insert(target.clone()) {
                shared.tasks.spawn(keep_connected(shared.clone(), target));
            }
        }
    }
}

/// Connects and reconnects to an address for as long as it is configured.
async fn keep_connected(shared: Arc<Shared>, target: (String, String)) {
    let (name, address) = (target.0.as_str(), target.1.as_str());
    let mut failures = 0;
    loop {
        let config = shared.parts.config.borrow().clone();
        let component = config.component(name);
        let configured = component.filter(|one| one.connect.iter().any(|other| other == address));
        let Some(component) = configured else { break };
        let seconds = config.federation.connect_timeout_seconds.into();
        let opening = timeout(
            Duration::from_secs(seconds),
            open(&config, component, address),
        );
        let why = match shared.stop.run_until_cancelled(opening).await {
            None => break,
            Some(Ok(Ok((channel, peer)))) => {
                failures = 0;
                serve_as(&shared, component, channel, peer, Origin::Outgoing).await;
                "the stream has ended".to_owned()
            }
            Some(Ok(Err(end))) => end.to_string(),
            Some(Err(_)) => "no answer".to_owned(),
        };
        tracing::info!(name, address, "will reconnect to a component: {why}");
        failures += 1;
        let pausing = sleep(config.federation.pause(failures, random::random_fraction()));
        if shared.stop.run_until_cancelled(pausing).await.is_none() {
            break;
        }
    }
    shared.targets.lock().remove(&target);
}

/// Connects and authenticates as in XEP-0114 §3, but with the server sending the handshake.
async fn open(
    config: &Config,
    component: &ExternalComponent,
    address: &str,
) -> Result<(ComponentChannel, SocketAddr), StreamEnd> {
    let socket = TcpStream::connect(address)
        .await
        .map_err(StreamEnd::Broken)?;
    socket.set_nodelay(true).map_err(StreamEnd::Broken)?;
    let peer = socket.peer_addr().map_err(StreamEnd::Broken)?;
    let mut channel: ComponentChannel = Channel::new(Box::new(socket), limits_after_login(config));
    let open = format!(
        "<?xml version='1.0'?><stream:stream xmlns:stream='{}' xmlns='{}'{}{}>",
        ns::STREAM,
        ns::COMPONENT_CONNECT,
        attribute("from", &component.name),
        attribute("to", &component.name)
    );
    channel.writer.send(open.as_bytes());
    channel.writer.flush().await?;
    let header = channel.reader.any_header().await?;
    let id = header.id.ok_or(StreamCondition::BadFormat)?;
    let secret = component.secret.as_ref().map(|secret| secret.reveal());
    let proof = handshake(&id, secret.unwrap_or_default());
    let proof = Element::new("handshake", ns::CLIENT).with_text(proof);
    channel.writer.send(proof.to_xml().as_bytes());
    channel.writer.flush().await?;
    match channel.reader.element().await?.name() {
        "handshake" => Ok((channel, peer)),
        _ => Err(StreamCondition::NotAuthorized.into()),
    }
}

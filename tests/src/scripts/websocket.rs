//! A WebSocket adapter (RFC 7395) for the script client. It converts the client's XML stream to
//! messages, and back.
//!
//! It uses tungstenite and roxmltree, so it shares no code with the server.

use super::client::Io;
use super::xml::{self, Item};
use anyhow::{Context, Result, ensure};
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::{WebSocketStream, client_async};

const FRAMING: &str = "urn:ietf:params:xml:ns:xmpp-framing";
const BUFFER_BYTES: usize = 64 * 1024;

/// Returns an XML stream that is carried by a WebSocket on this connection.
pub async fn connect(tls: Box<dyn Io>, domain: &str) -> Result<DuplexStream> {
    let mut request = format!("wss://{domain}/ws").into_client_request()?;
    let protocol = "xmpp".parse()?;
    request
        .headers_mut()
        .insert("Sec-WebSocket-Protocol", protocol);
    let (socket, answer) = client_async(request, tls).await?;
    let agreed = answer.headers().get("Sec-WebSocket-Protocol");
    ensure!(agreed.is_some_and(|agreed| agreed == "xmpp"), "{answer:?}");
    let (own, other) = tokio::io::duplex(BUFFER_BYTES);
    tokio::spawn(async move {
        let mut stream = other;
        if let Err(why) = relay(socket, &mut stream).await {
            // An unexpected element makes the script fail with this error.
            let report = format!(
                "<broken xmlns='urn:test'>{}</broken>",
                xml::escape(&format!("{why:#}"))
            );
            let _ = stream.write_all(report.as_bytes()).await;
        }
    });
    Ok(own)
}

async fn relay(mut socket: WebSocketStream<Box<dyn Io>>, stream: &mut DuplexStream) -> Result<()> {
    let (mut written, mut chunk) = (Vec::new(), vec![0; BUFFER_BYTES]);
    loop {
        tokio::select! {
            read = stream.read(&mut chunk) => {
                let read = read?;
                if read == 0 {
                    // The server's close frame ends the loop below.
                    socket.close(None).await?;
                    while let Some(Ok(_)) = socket.next().await {}
                    return Ok(());
                }
                written.extend_from_slice(&chunk[..read]);
                while let Some(message) = message(&mut written)? {
                    socket.send(Message::text(message)).await?;
                }
            }
            got = socket.next() => match got {
                // A connection that ends without a close frame also counts as closed.
                None | Some(Err(_) | Ok(Message::Close(_))) => return Ok(()),
                Some(Ok(Message::Text(text))) => {
                    let element = element(&text).with_context(|| text.to_string())?;
                    stream.write_all(element.as_bytes()).await?;
                }
                Some(Ok(_)) => {}
            },
        }
    }
}

/// Builds the next message from the written bytes. `None` if no item is complete.
fn message(written: &mut Vec<u8>) -> Result<Option<String>> {
    let mut rest = written.clone();
    let item = xml::take(&mut rest)?;
    let used = written.len() - rest.len();
    let text = String::from_utf8(written.drain(..used).collect())?;
    Ok(match item {
        None => None,
        Some(Item::Header(header)) => {
            let attrs = header.attrs.iter();
            // `<open/>` omits the header's namespace declarations (RFC 7395 §3.3).
            let attrs = attrs.filter(|(name, _)| !name.starts_with("xmlns"));
            let attrs = attrs.map(|(name, value)| format!(" {name}=\"{}\"", xml::escape(value)));
            Some(format!(
                "<open xmlns=\"{FRAMING}\"{}/>",
                attrs.collect::<String>()
            ))
        }
        Some(Item::End) => Some(format!("<close xmlns=\"{FRAMING}\"/>")),
        Some(Item::Node(_)) => Some(with_default_namespace(text.trim())),
    })
}

/// Adds the default namespace that an element would inherit from a stream header.
pub(crate) fn with_default_namespace(element: &str) -> String {
    let (tag, _) = element.split_once('>').unwrap_or((element, ""));
    if tag.contains(" xmlns=") {
        return element.to_owned();
    }
    let name = tag.find([' ', '/', '\n']).unwrap_or(tag.len());
    format!(
        "{} xmlns='{}'{}",
        &element[..name],
        xml::CLIENT,
        &element[name..]
    )
}

/// Converts a message to stream syntax. Each message must be a complete XML document
/// (RFC 7395 §3.3.3).
fn element(message: &str) -> Result<String> {
    ensure!(message.starts_with('<'), "not an element");
    let document = roxmltree::Document::parse(message)?;
    let root = document.root_element();
    if root.tag_name().namespace() != Some(FRAMING) {
        ensure!(
            root.tag_name().namespace().is_some(),
            "an element of no namespace"
        );
        return Ok(message.to_owned());
    }
    if root.tag_name().name() == "close" {
        return Ok("</stream:stream>".to_owned());
    }
    let attrs = root.attributes().map(|attr| {
        let prefix = if attr.namespace().is_some() {
            "xml:"
        } else {
            ""
        };
        format!(" {prefix}{}='{}'", attr.name(), xml::escape(attr.value()))
    });
    let (client, streams) = (xml::CLIENT, xml::STREAMS);
    let attrs: String = attrs.collect();
    Ok(format!(
        "<stream:stream xmlns='{client}' xmlns:stream='{streams}'{attrs}>"
    ))
}

//! A client that logs in as a phone does: SASL2 (XEP-0388) with inline resumption or Bind 2 (XEP-0386), first by SCRAM and from
//! then on with a token (XEP-0484).

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::client::{Clients, localpart, shown};
use super::connection::{Connection, Management, connect};
use super::scanner::{attribute, text_after};
use super::scram::{Exchange, Hash};

const MECHANISM: &str = "HT-SHA-256-NONE";
const BIND: &str = "<bind xmlns='urn:xmpp:bind:0'><tag>load</tag><enable xmlns='urn:xmpp:sm:3' resume='true'/></bind>";

/// The client's message of an HT-SHA-256 mechanism, in base64. `binding` is its channel binding data.
pub fn initial_response(user: &str, token: &str, binding: &[u8]) -> String {
    let proof = Hash::Sha256.mac(token.as_bytes(), &[b"Initiator", binding].concat());
    BASE64.encode([user.as_bytes(), b"\0", &proof].concat())
}

/// The server's message that must follow, in base64.
pub fn additional_data(token: &str, binding: &[u8]) -> String {
    BASE64.encode(Hash::Sha256.mac(token.as_bytes(), &[b"Responder", binding].concat()))
}

/// What a client installation remembers between its connections.
#[derive(Debug, Clone)]
pub struct Device {
    id: String,
    token: Option<String>,
}

impl Device {
    /// A device without a token. Its ID depends only on the number.
    pub fn new(number: u32) -> Self {
        Self {
            id: format!("{number:08x}-4d72-4749-b3d3-740edbf87770"),
            token: None,
        }
    }

    /// Whether its next login uses FAST.
    pub fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// Logs in, and resumes `old` or binds a resource. Returns whether it resumed. A token that is refused is discarded.
    pub async fn log_in(
        &mut self,
        clients: &Clients,
        account: u32,
        old: Option<&Management>,
    ) -> Result<(Connection, bool)> {
        let mut connection = connect(&clients.endpoint, account).await?;
        let from = format!(" from='{}'", clients.jid(account));
        connection.push_header(&clients.endpoint.host, &from);
        let mut inline = format!("<user-agent id='{}'/>{BIND}", self.id);
        if let Some(Management {
            id: Some(id),
            received,
            ..
        }) = old
        {
            inline += &format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='{received}'/>");
        }
        let user = localpart(account);
        let outcome = match &self.token {
            Some(token) => {
                inline += "<fast xmlns='urn:xmpp:fast:0'/>";
                let response = initial_response(&user, token, b"");
                authenticate(&mut connection, MECHANISM, &response, &inline).await?
            }
            None => by_password(&mut connection, clients, &user, &inline).await?,
        };
        if !outcome.starts_with(b"<success") {
            self.token = None;
            anyhow::bail!("login: {}", shown(&outcome));
        }
        if let Some(token) = child_attribute(&outcome, "<token", "token") {
            self.token = Some(token.to_owned());
        }
        if let Some((old, h)) = old.zip(child_attribute(&outcome, "<resumed", "h")) {
            connection.management = Some(Management {
                acknowledged: h.parse()?,
                ..old.clone()
            });
            return Ok((connection, true));
        }
        let id = child_attribute(&outcome, "<enabled", "id").with_context(|| shown(&outcome))?;
        connection.management = Some(Management {
            id: Some(id.to_owned()),
            ..Management::default()
        });
        Ok((connection, false))
    }
}

/// Sends the request together with the stream header, and returns the element that follows the features.
async fn authenticate(
    connection: &mut Connection,
    mechanism: &str,
    response: &str,
    inline: &str,
) -> Result<Vec<u8>> {
    connection.push(&format!(
        "<authenticate xmlns='urn:xmpp:sasl:2' mechanism='{mechanism}'>\
         <initial-response>{response}</initial-response>{inline}</authenticate>"
    ));
    let features = connection.answer().await?;
    ensure!(
        features.starts_with(b"<stream:features"),
        "{}",
        shown(&features)
    );
    connection.answer().await
}

/// Runs SCRAM, requests a token, and returns the outcome.
async fn by_password(
    connection: &mut Connection,
    clients: &Clients,
    user: &str,
    inline: &str,
) -> Result<Vec<u8>> {
    let inline =
        format!("{inline}<request-token xmlns='urn:xmpp:fast:0' mechanism='{MECHANISM}'/>");
    let (exchange, first) = Exchange::begin(Hash::Sha256, user)?;
    let challenge = authenticate(connection, Hash::Sha256.mechanism(), &first, &inline).await?;
    let challenge = text_after(&challenge, "<challenge").with_context(|| shown(&challenge))?;
    let response = exchange.answer(challenge, &clients.keys)?;
    connection.push(&format!(
        "<response xmlns='urn:xmpp:sasl:2'>{response}</response>"
    ));
    connection.answer().await
}

/// An attribute of the first descendant that starts with `tag`.
fn child_attribute<'a>(element: &'a [u8], tag: &str, name: &str) -> Option<&'a str> {
    let at = memchr::memmem::find(element, tag.as_bytes())?;
    attribute(&element[at..], name)
}

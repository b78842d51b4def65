//! The other ways of logging in to a site: the account page, device passwords and login tokens.

use axum::body::Body;
use axum::http::Request;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::*;
use crate::harness::exchange;
use crate::load::fast::initial_response;
use crate::scripts::client::SASL;

/// The name of the device that has a person's login token and device password.
pub const DEVICE: &str = "spare";
const SASL2: &str = "urn:xmpp:sasl:2";
const FAST: &str = "urn:xmpp:fast:0";
const TOKEN_MECHANISM: &str = "HT-SHA-256-NONE";

/// The text between `start` and the next `end`.
pub fn between<'a>(text: &'a str, start: &str, end: &[char]) -> Result<&'a str> {
    let (_, rest) = text
        .split_once(start)
        .with_context(|| format!("no {start} in {text}"))?;
    rest.split(end).next().context("no end")
}

/// The login that the forms of the account page carry.
pub fn ticket_in(page: &str) -> Result<&str> {
    between(page, "name='ticket' value='", &['\''])
}

/// The token in the `xmpp:` URI of an invitation or a reset link.
pub fn link_token_in(text: &str) -> Result<String> {
    between(text, "preauth=", &[';', '<', '"']).map(str::to_owned)
}

fn user_of(jid: &str) -> &str {
    jid.split('@').next().unwrap_or(jid)
}

fn plain(jid: &str, password: &str) -> String {
    STANDARD.encode(format!("\0{}\0{password}", user_of(jid)))
}

impl Site {
    /// Sends a request to the public web listener.
    pub async fn web(&self, method: &str, path: &str, form: &str) -> Result<Answer> {
        let server = &self.members[0];
        let tcp = TcpStream::connect((server.address, server.web_port)).await?;
        let name = ServerName::try_from(server.domain.clone())?;
        let connector = TlsConnector::from(Arc::new(server.tls_config()?));
        let tls = connector.connect(name, tcp).await?;

        let request = Request::builder().method(method).uri(path);
        let request = request.header("host", &server.domain);
        let request = request.body(Body::from(form.to_owned()))?;
        Answer::read(exchange(tls, request).await?).await
    }

    /// Submits a form of the account page.
    pub async fn account_page(&self, form: &str) -> Result<String> {
        Ok(self.web("POST", "/account", form).await?.body)
    }

    /// Logs in to the account page, and returns the ticket.
    pub async fn page_login(&self, jid: &str, password: &str) -> Result<String> {
        let form = format!("action=login&address={jid}&password={password}");
        ticket_in(&self.account_page(&form).await?).map(str::to_owned)
    }

    /// Sends one request to authenticate, and returns the answer. No resource is bound, so this opens no session.
    async fn authenticate(&self, jid: &str, element: &str) -> Result<Node> {
        let mut client = self.open_stream(jid, 0, true).await?;
        client.send(element.as_bytes()).await?;
        client
            .until(|node| node.ns == SASL || node.ns == SASL2)
            .await
    }

    async fn authenticate_device(
        &self,
        jid: &str,
        mechanism: &str,
        response: &str,
        inline: &str,
    ) -> Result<Node> {
        let element = format!(
            "<authenticate xmlns='{SASL2}' mechanism='{mechanism}'><initial-response>{response}</initial-response>\
             <user-agent id='d4565fa7-4d72-4749-b3d3-740edbf87770'><device>{DEVICE}</device></user-agent>{inline}</authenticate>"
        );
        self.authenticate(jid, &element).await
    }

    pub async fn accepts_password(&self, jid: &str, password: &str) -> Result<bool> {
        let response = plain(jid, password);
        let element = format!("<auth xmlns='{SASL}' mechanism='PLAIN'>{response}</auth>");
        Ok(self.authenticate(jid, &element).await?.name == "success")
    }

    pub async fn new_login_token(&self, jid: &str, password: &str) -> Result<String> {
        let inline = format!("<request-token xmlns='{FAST}' mechanism='{TOKEN_MECHANISM}'/>");
        let response = plain(jid, password);
        let answer = self.authenticate_device(jid, "PLAIN", &response, &inline);
        let answer = answer.await?;
        let token = answer.child("token", FAST);
        let token = token.and_then(|token| token.attr("token"));
        let token = token.with_context(|| format!("no token in {answer}"))?;
        Ok(token.to_owned())
    }

    pub async fn accepts_login_token(&self, jid: &str, token: &str) -> Result<bool> {
        let inline = format!("<fast xmlns='{FAST}'/>");
        let response = initial_response(user_of(jid), token, b"");
        let answer = self.authenticate_device(jid, TOKEN_MECHANISM, &response, &inline);
        Ok(answer.await?.name == "success")
    }
}

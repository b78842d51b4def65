//! The row for an account source, and what a login is told while the source is overloaded.

use anyhow::{Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use eider_tests::harness::{Kind, Server, Webhook};
use eider_tests::scripts::client::{Client, Received, SASL, Transport};
use eider_tests::scripts::run::PASSWORD;

use super::{ANSWER_TIMEOUT, Outcome, Row};
use crate::sourced::{lenient_status, with_token};

/// An extauth program that accepts all but the server's random login. A burst takes two of them longer than the source's timeout.
const SLOW_PROGRAM: &str = "import sys, time
while length := sys.stdin.buffer.read(2):
    request = sys.stdin.buffer.read(int.from_bytes(length, 'big'))
    time.sleep(0.2)
    sys.stdout.buffer.write(bytes([0, 2, 0, b'eider-check-' not in request]))
    sys.stdout.buffer.flush()";

/// Connects, and sends the first element of a login.
async fn begin(server: &Server, user: &str, element: &str) -> Result<Client> {
    let mut client = Client::connect_by(Transport::Direct, server, user).await?;
    client.sends_from = true;
    client.open().await?;
    client.send(element.as_bytes()).await?;
    Ok(client)
}

async fn attempt(server: &Server, user: &str, element: &str) -> Result<Outcome> {
    let mut client = begin(server, user, element).await?;
    match client.read(ANSWER_TIMEOUT).await? {
        Received::Node(node) if node.name == "success" => Ok(Outcome::Served),
        Received::Node(node)
            if node.name == "error" && node.to_string().contains("the server is busy") =>
        {
            Ok(Outcome::Refused)
        }
        other => bail!("{user}: {other:?}"),
    }
}

fn plain(user: &str) -> String {
    let response = BASE64.encode(format!("\0{user}\0{PASSWORD}"));
    format!("<auth xmlns='{SASL}' mechanism='PLAIN'>{response}</auth>")
}

async fn log_in(server: &Server, user: &str) -> Result<Outcome> {
    attempt(server, user, &plain(user)).await
}

pub struct Program(Server);

impl Row for Program {
    const SIZE: usize = 16;
    const AT_ONCE: usize = 2;

    async fn start() -> Result<Self> {
        let options = format!(
            "[[hosts]]\nname = 'localhost'
             [hosts.source]\nkind = 'command'\ntimeout_ms = 3000\nrecheck_seconds = 0
             command = {{ program = ['python3', '-c', {SLOW_PROGRAM:?}], processes = {} }}",
            Self::AT_ONCE
        );
        Server::start(Kind::Eider, &options).map(Program)
    }

    fn server(&self) -> &Server {
        &self.0
    }

    fn slow_down(&self) {}

    async fn request(&self, number: usize) -> Result<Outcome> {
        log_in(&self.0, &format!("u{number}")).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overload_is_neither_an_outage_nor_a_wrong_password() -> Result<()> {
    let mut service = Webhook::start().await?;
    let options = format!(
        "login = {{ attempts_per_account = 1, deadline_seconds = 120 }}
         [[hosts]]\nname = 'localhost'
         [hosts.source]\nkind = 'http'\ntimeout_ms = 60000\nrecheck_seconds = 3600\nconcurrent_queries = 1
         http = {{ url = '{0}', lookup_url = '{0}' }}",
        service.url
    );
    let server = Server::start(Kind::Eider, &options)?;
    let (_anna, token) = answering(&mut service, with_token(&server)).await?;

    // Carl's login keeps the only place.
    let _carl = begin(&server, "carl", &plain("carl")).await?;
    let held = service.call().await?;

    // During an outage, a token would be accepted without the source.
    let by_token = format!(
        "<authenticate xmlns='urn:xmpp:sasl:2' mechanism='HT-SHA-256-NONE'><initial-response>{token}</initial-response>\
         <user-agent id='d4565fa7-4d72-4749-b3d3-740edbf87770'/><fast xmlns='urn:xmpp:fast:0'/></authenticate>"
    );
    let outcomes = tokio::try_join!(log_in(&server, "bert"), attempt(&server, "anna", &by_token))?;
    assert_eq!(outcomes, (Outcome::Refused, Outcome::Refused));
    let metrics = server.metrics().await?;
    ensure!(metrics.contains("eider_source_failing{host=\"localhost\"} 0"));

    held.answer(200, "");
    assert_eq!(
        answering(&mut service, log_in(&server, "bert")).await?,
        Outcome::Served
    );
    Ok(())
}

/// Runs `work`, and meanwhile accepts every password and knows everybody.
async fn answering<T>(service: &mut Webhook, work: impl Future<Output = Result<T>>) -> Result<T> {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return done,
            call = service.call() => {
                let call = call?;
                let status = lenient_status(&call.headers).as_u16();
                call.answer(status, r#"{"exists": true}"#);
            }
        }
    }
}

//! Push notifications (XEP-0357) from Eider to app servers behind Prosody. The requests and their answers cross federation.
//!
//! The app servers are mocks of fpush (Monal) and p2 (Conversations). A `Verdict` is what one did with a notification: it refuses
//! those for a device that it was told to `forget`.

use std::path::PathBuf;
use std::process::Output;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::app_server::{AppServer, Kind, Verdict};
use super::service::authenticate;
use super::testbed::Testbed;
use super::{Host, ServerKind, eider};
use crate::scripts::client::{Client, SM};

/// Eider's `push.refusals` in these tests: the number of refused notifications that ends a device's registration. Eider sends a
/// device at most one notification per second, so the default takes long.
pub const REFUSALS: usize = 3;

/// Part of the name of each account that sends.
const SENDER: &str = "mercutio";
/// Part of the name of each account that is woken.
const OWNER: &str = "benvolio";
/// Part of the text of each message, and of the ID of each call.
const CONTENT: &str = "harbour";
/// How long a test waits for something that it has to poll.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Offline,
    /// The connection is broken, and the session can be resumed.
    Hibernating,
}

#[derive(Debug, Clone, Copy)]
enum Event {
    Message,
    Call,
}

/// A registered device. Each has its own account, so that no other test's event can wake it.
struct Phone {
    user: String,
    account: String,
    node: String,
    client: Client,
}

/// The tests with one app server.
struct Tests {
    /// Eider's directory.
    directory: PathBuf,
    /// Eider's host.
    domain: String,
    app_server: AppServer,
    sender: Client,
    /// The number of phones so far.
    phones: usize,
}

/// Runs the tests with each kind of app server, and returns their failures. Eider and Prosody must be running.
pub async fn run(testbed: &Testbed) -> Vec<String> {
    let mut failures = Vec::new();
    for kind in Kind::ALL {
        println!("\n== push through {} behind prosody", kind.name());
        let outcome = async { Tests::new(testbed, kind).await?.all().await };
        if let Err(error) = outcome.await {
            failures.push(format!("push through {}: {error:#}", kind.name()));
        }
    }
    failures
}

fn report(name: &str, outcome: Result<()>) -> Result<()> {
    outcome.with_context(|| name.to_owned())?;
    println!("ok  {name}");
    Ok(())
}

impl Tests {
    async fn new(testbed: &Testbed, kind: Kind) -> Result<Self> {
        let directory = testbed.directory.join(ServerKind::Eider.name());
        let domain = Host::primary(ServerKind::Eider).name;
        let user = format!("{SENDER}-{}", kind.name());
        eider::add_account(&directory, &format!("{user}@{domain}"))?;
        let mut sender = authenticate(ServerKind::Eider, &domain, &user).await?;
        sender.bind("desk").await?;
        Ok(Self {
            directory,
            domain,
            app_server: AppServer::connect(kind).await?,
            sender,
            phones: 0,
        })
    }

    async fn all(&mut self) -> Result<()> {
        for state in [State::Offline, State::Hibernating] {
            for event in [Event::Message, Event::Call] {
                let name = format!("a {event:?} wakes a device that is {state:?}").to_lowercase();
                report(&name, self.wakes(state, event).await)?;
            }
        }
        let name = "eider push test prints the app server's answer";
        report(name, self.command_prints_answers().await)?;
        let name = "repeated refusals end a registration";
        report(name, self.refusals_end_a_registration().await)?;
        let name = "no notification has a sender, a recipient or content";
        report(name, self.nothing_is_revealed())
    }

    async fn wakes(&mut self, state: State, event: Event) -> Result<()> {
        let phone = self.phone(state).await?;
        self.send(&phone, event).await?;
        let verdict = self.app_server.next_for(&phone.node).await?;
        ensure!(verdict == Verdict::Woken, "{verdict:?}");
        // The woken app fetches what is waiting.
        let mut client = authenticate(ServerKind::Eider, &self.domain, &phone.user).await?;
        if state == State::Hibernating {
            let (id, h) = (&phone.client.management.id, phone.client.management.h);
            let resume = format!("<resume xmlns='{SM}' previd='{id}' h='{h}'/>");
            client.send(resume.as_bytes()).await?;
            let answer = client.until(|node| node.ns == SM).await?;
            ensure!(answer.name == "resumed", "not resumed: {answer}");
        } else {
            client.bind("phone").await?;
            client.send(b"<presence/>").await?;
        }
        let message = client.until(|node| node.name == "message").await?;
        ensure!(message.to_string().contains(CONTENT), "{message}");
        Ok(())
    }

    async fn command_prints_answers(&mut self) -> Result<()> {
        let (phone, kind) = (self.phone(State::Offline).await?, self.app_server.kind);
        // fpush also answers with `result` when its rate limit holds a notification back or drops it.
        let last = match kind {
            Kind::Fpush => Verdict::Dropped,
            Kind::P2 => Verdict::Woken,
        };
        let deadline = Instant::now() + TIMEOUT;
        while self.verdicts(&phone).last() != Some(&last) {
            ensure!(Instant::now() < deadline, "{:?}", self.verdicts(&phone));
            let (text, output) = self.push_test(&phone).await?;
            let is_accepted = text.contains(&kind.domain()) && text.contains("accepted");
            ensure!(is_accepted && output.status.success(), "{output:?}");
        }
        self.app_server.forget(&phone.node);
        let (text, output) = self.push_test(&phone).await?;
        let is_refused = text.contains(&format!("refused: {} (cancel)", kind.refusal()));
        ensure!(is_refused && !output.status.success(), "{output:?}");
        Ok(())
    }

    async fn refusals_end_a_registration(&mut self) -> Result<()> {
        let phone = self.phone(State::Offline).await?;
        self.app_server.forget(&phone.node);
        // Each notification shows that the refusals before it have not ended the registration.
        for _ in 0..REFUSALS {
            self.send(&phone, Event::Message).await?;
            let verdict = self.app_server.next_for(&phone.node).await?;
            ensure!(verdict == Verdict::Refused, "{verdict:?}");
        }
        // The last refusal is still on its way. The answers to test notifications do not count as refusals.
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let (text, output) = self.push_test(&phone).await?;
            if text.contains("no device has enabled push notifications") {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "still registered: {output:?}");
        }
    }

    fn nothing_is_revealed(&self) -> Result<()> {
        for notification in &self.app_server.history {
            for secret in [SENDER, OWNER, CONTENT] {
                let xml = &notification.xml;
                ensure!(!xml.contains(secret), "{secret} is in {xml}");
            }
        }
        Ok(())
    }

    /// Creates an account with a registered device in this state.
    async fn phone(&mut self, state: State) -> Result<Phone> {
        self.phones += 1;
        let label = format!("{}-{}", self.app_server.kind.name(), self.phones);
        let (user, node) = (format!("{OWNER}-{label}"), format!("device-{label}"));
        let account = format!("{user}@{}", self.domain);
        eider::add_account(&self.directory, &account)?;
        let mut client = authenticate(ServerKind::Eider, &self.domain, &user).await?;
        client.bind("phone").await?;
        // Stream management, with resumption and with acknowledgements.
        client.enable_sm(true, true).await?;
        client.send(b"<presence/>").await?;
        let enable = self.app_server.register(&node);
        let answer = client.ask("set", "push", &enable).await?;
        ensure!(answer.attr("type") == Some("result"), "{answer}");
        match state {
            State::Offline => client.close().await?,
            State::Hibernating => client.cut(),
        }
        Ok(Phone {
            user,
            account,
            node,
            client,
        })
    }

    async fn send(&mut self, phone: &Phone, event: Event) -> Result<()> {
        let payload = match event {
            Event::Message => format!("<body>Meet me at the {CONTENT}</body>"),
            Event::Call => format!(
                "<propose xmlns='urn:xmpp:jingle-message:0' id='{CONTENT}'>\
                 <description xmlns='urn:xmpp:jingle:apps:rtp:1' media='audio'/></propose><store xmlns='urn:xmpp:hints'/>"
            ),
        };
        let to = &phone.account;
        let message = format!("<message type='chat' to='{to}'>{payload}</message>");
        self.sender.send(message.as_bytes()).await
    }

    /// What the app server has done with the notifications for a device.
    fn verdicts(&self, phone: &Phone) -> Vec<Verdict> {
        let all = self.app_server.history.iter();
        let own = all.filter(|notification| notification.node == phone.node);
        own.map(|notification| notification.verdict).collect()
    }

    /// Runs `eider push test` while the app server answers. Returns its standard output as text, and its whole result.
    async fn push_test(&mut self, phone: &Phone) -> Result<(String, Output)> {
        let mut command = tokio::process::Command::from(eider::command(&self.directory)?);
        command.args(["push", "test"]).arg(&phone.account);
        command.kill_on_drop(true);
        let output = tokio::select! {
            output = command.output() => output?,
            failed = self.app_server.serve() => match failed? {},
        };
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        Ok((text, output))
    }
}

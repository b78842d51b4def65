//! The rows for a filter that is a program and for one that is a URL, and what tells a busy filter from one that hangs.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use eider_tests::harness::{Kind, Server, Webhook};
use eider_tests::load::client::Features;
use eider_tests::load::scram::PASSWORD;
use futures_util::future::try_join_all;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::caller::{self, Caller};
use super::{Outcome, Row};
use crate::commands::run;
use crate::waiting::until;

/// The default of `concurrent_calls`.
const PLACES: usize = 32;
/// It refuses every message. A burst takes it longer than [`IMPATIENT`] allows.
const SLOW_PROGRAM: &str = "import json, sys, time
for line in sys.stdin:
    time.sleep(0.03)
    print(json.dumps({'id': json.loads(line)['id'], 'allow': False}), flush=True)";
const IMPATIENT: &str = "timeout_ms = 2000";
const OPTIONAL: &str = "filters = ['message']\non_failure = 'allow'";
const REFUSE: &str = r#"{"allow": false}"#;

/// What became of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Delivered,
    Forbidden,
    Overloaded,
    /// Refused because of `on_failure`.
    Unanswered,
}

/// A server with the hook `gate`, and sessions that write to themselves.
struct Site {
    server: Server,
    senders: Vec<Caller>,
}

impl Site {
    async fn start(hook: &str, sessions: usize) -> Result<Site> {
        let options = format!(
            "login.logins_per_account_per_minute = 0\nlimits.sessions_per_account = 1000\n{hook}"
        );
        let server = Server::start(Kind::Eider, &options)?;
        server.add_accounts(&["u0".to_owned()], PASSWORD).await?;

        let (clients, mut senders) = (caller::clients(&server)?, Vec::new());
        for number in 0..sessions {
            let (mut connection, features) = clients.authenticate(0).await?;
            let resource = number.to_string();
            clients
                .start_session(&mut connection, &features, &resource, Features::LOGIN)
                .await?;
            senders.push(Caller::new(connection));
        }
        Ok(Site { server, senders })
    }

    async fn write(&self, number: usize) -> Result<Fate> {
        let number = number % self.senders.len();
        let message = format!(
            "<message type='headline' to='u0@localhost/{number}' id='{{id}}'><body>casino</body></message>"
        );
        let answer = String::from_utf8(self.senders[number].answer(&message).await?)?;
        let is_temporary =
            answer.contains("<resource-constraint") && answer.contains("type='wait'");
        Ok(match is_temporary {
            true if answer.contains("did not answer") => Fate::Unanswered,
            true => Fate::Overloaded,
            false if answer.contains("<policy-violation") => Fate::Forbidden,
            false if answer.contains("type='headline'") => Fate::Delivered,
            false => bail!("{answer}"),
        })
    }

    /// A request to a filter that works, and that forbids everything.
    async fn request(&self, number: usize) -> Result<Outcome> {
        match self.write(number).await? {
            Fate::Forbidden => Ok(Outcome::Served),
            Fate::Overloaded => Ok(Outcome::Refused),
            fate => bail!("a forbidden message is {fate:?}"),
        }
    }

    async fn has_metric(&self, line: &str) -> Result<bool> {
        Ok(self.server.metrics().await?.lines().any(|one| one == line))
    }
}

fn program(options: &str, code: &str) -> String {
    format!("[[hooks]]\nname = 'gate'\n{options}\ncommand = ['python3', '-c', {code:?}]")
}

pub struct Program(Site);

impl Row for Program {
    const SIZE: usize = PLACES;
    const AT_ONCE: usize = 1;

    async fn start() -> Result<Self> {
        let hook = program(&format!("{OPTIONAL}\n{IMPATIENT}"), SLOW_PROGRAM);
        let site = Site::start(&hook, 4 * Self::SIZE).await?;
        until("the program runs", async || {
            Ok(run(&site.server, "hook test gate", "").await.is_ok())
        })
        .await?;
        Ok(Program(site))
    }

    fn server(&self) -> &Server {
        &self.0.server
    }

    fn slow_down(&self) {}

    async fn request(&self, number: usize) -> Result<Outcome> {
        self.0.request(number).await
    }
}

/// A web service that works on one call at a time. Even the calls that have a place take it longer than the timeout.
pub struct Url {
    site: Site,
    _service: JoinSet<()>,
}

impl Row for Url {
    const SIZE: usize = 2 * PLACES;
    const AT_ONCE: usize = 1;

    async fn start() -> Result<Self> {
        let mut hook = Webhook::start().await?;
        let options = format!("{OPTIONAL}\nconcurrent_calls = {}", Self::SIZE);
        let section = hook
            .section("gate", &options)
            .replace("timeout_ms = 60000", IMPATIENT);
        let site = Site::start(&section, 4 * Self::SIZE).await?;

        let mut service = JoinSet::new();
        service.spawn(async move {
            while let Ok(call) = hook.call().await {
                sleep(Duration::from_millis(35)).await;
                call.answer(200, REFUSE);
            }
        });
        Ok(Url {
            site,
            _service: service,
        })
    }

    fn server(&self) -> &Server {
        &self.site.server
    }

    fn slow_down(&self) {}

    async fn request(&self, number: usize) -> Result<Outcome> {
        self.site.request(number).await
    }
}

#[tokio::test]
async fn overload_is_not_a_failure() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let section = hook.section("gate", &format!("{OPTIONAL}\nconcurrent_calls = 1"));
    let site = Site::start(&section, 2).await?;

    let crowding = async {
        let held = hook.call().await?;
        let waiter = site.write(1).await?;
        held.answer(429, "");
        Ok(waiter)
    };
    let fates = tokio::try_join!(site.write(0), crowding)?;
    assert_eq!(fates, (Fate::Overloaded, Fate::Overloaded));

    for line in [
        r#"eider_hook_events_total{hook="gate",outcome="overloaded"} 2"#,
        r#"eider_hook_events_total{hook="gate",outcome="failed"} 0"#,
        r#"eider_hook_failing{hook="gate"} 0"#,
    ] {
        ensure!(site.has_metric(line).await?, "no {line}");
    }
    Ok(())
}

#[tokio::test]
async fn a_message_does_not_pass_a_filter_that_answers_others() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let section = hook.section("gate", OPTIONAL);
    let site = Site::start(
        &section.replace("timeout_ms = 60000", "timeout_ms = 4000"),
        2,
    )
    .await?;

    let overtaking = async {
        let held = hook.call().await?;
        let answering = async { Ok(hook.call().await?.answer(200, REFUSE)) };
        let (later, _) = tokio::try_join!(site.write(1), answering)?;
        Ok((held, later))
    };
    let (first, (_held, later)) = tokio::try_join!(site.write(0), overtaking)?;
    assert_eq!((first, later), (Fate::Overloaded, Fate::Forbidden));
    Ok(())
}

#[tokio::test]
async fn a_filter_hangs_although_its_hook_accepts_events() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let section = hook.section("gate", OPTIONAL);
    let section = section.replace("timeout_ms = 60000", "timeout_ms = 4000");
    let site = Site::start(&section, 1).await?;
    let token = site.server.token("app --scope hooks:write").await?;

    let overtaking = async {
        let held = hook.call().await?;
        let accepting = async { Ok(hook.call().await?.answer(204, "")) };
        let event = site
            .server
            .api(&token, "hook-test", serde_json::json!({ "name": "gate" }));
        tokio::try_join!(event, accepting)?;
        Ok(held)
    };
    let (fate, _held) = tokio::try_join!(site.write(0), overtaking)?;
    assert_eq!(fate, Fate::Delivered);
    Ok(())
}

#[tokio::test]
async fn an_added_filter_can_have_more_places_than_the_default() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let site = Site::start("hook_api.networks = ['127.0.0.1/32']", PLACES + 1).await?;
    let add = |places: usize| {
        format!(
            "hook add gate --filters message --on-failure allow --timeout-ms 60000 --concurrent-calls {places} --url {}",
            hook.url
        )
    };
    crate::commands::refused(&site.server, &add(0), "concurrent_calls").await?;
    run(&site.server, &add(PLACES + 1), "").await?;

    let answering = async {
        let mut held = Vec::new();
        for _ in 0..=PLACES {
            held.push(hook.call().await?);
        }
        for call in held {
            call.answer(200, REFUSE);
        }
        Ok(())
    };
    let writing = try_join_all((0..=PLACES).map(|number| site.write(number)));
    let (fates, ()) = tokio::try_join!(writing, answering)?;
    assert_eq!(fates, [Fate::Forbidden; PLACES + 1]);
    Ok(())
}

/// One after the other, the timeouts of these senders would add up to more than anybody may wait for a place.
#[tokio::test]
async fn on_failure_applies_to_all_who_wait_for_a_hung_filter() -> Result<()> {
    for (on_failure, expected) in [("allow", Fate::Delivered), ("refuse", Fate::Unanswered)] {
        let options = format!(
            "filters = ['message']\non_failure = '{on_failure}'\ntimeout_ms = 1000\nconcurrent_calls = 1"
        );
        let site = Site::start(&program(&options, "import sys; sys.stdin.read()"), 24).await?;

        let fates = try_join_all((0..24).map(|number| site.write(number))).await?;
        assert_eq!(fates, [expected; 24]);
        ensure!(
            site.has_metric(r#"eider_hook_failing{hook="gate"} 1"#)
                .await?
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_bot_gets_a_crowd_in_portions() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let section = hook.section("bot", "account = 'bot@localhost'\nevents = ['message']");
    let server = Server::start(Kind::Eider, &section)?;
    let senders = Vec::from_iter((0..PLACES + 2).map(|number| format!("u{number}")));
    server
        .add_accounts(&[&senders[..], &["bot".to_owned()]].concat(), PASSWORD)
        .await?;
    let token = server.token("app --scope messages:write").await?;
    for sender in &senders {
        let message = serde_json::json!({ "from": format!("{sender}@localhost"), "to": "bot@localhost", "body": "?" });
        let sent = server.api(&token, "message-send", message).await?;
        ensure!(sent.status == 200, "{sent:?}");
    }

    let mut held = Vec::new();
    for _ in 0..PLACES {
        held.push(hook.call().await?);
    }
    for _ in PLACES..senders.len() {
        // Twice the interval at which the server looks for events.
        sleep(Duration::from_millis(500)).await;
        ensure!(hook.is_idle(), "the bot gets more than {PLACES} at once");
        held.remove(0).answer(204, "");
        held.push(hook.call().await?);
    }
    Ok(())
}

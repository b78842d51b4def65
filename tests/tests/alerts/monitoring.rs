//! `tests/run monitoring`: Prometheus scrapes three members under load. Every dashboard query has a value, and each alert fires
//! and clears once from a real cause, in Prometheus and in Eider's log, webhook and messages.

mod blocked;
mod integrity;

use std::collections::BTreeSet;
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use eider_base::metrics::conditions::CONDITIONS;
use eider_tests::harness::network::{self, DATABASE, Network};
use eider_tests::harness::{Cluster, Prometheus, Server, WEBHOOK_SECRET, free_port, require_root};
use eider_tests::scripts::client::{Client, Received, Transport};
use eider_tests::scripts::run::PASSWORD;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::task::{JoinSet, block_in_place};

use super::{BEGUN, ENDED, TIMEOUT, body, command, logged, online};
use crate::waiting::until_within;

const OPTIONS: &str = "
hosts = [{ name = 'localhost' }, { name = 'second.localhost' }]
login = { attempts_per_account = 0, attempts_per_address = 0, deadline_seconds = 300 }
limits.connections_before_login = 100
cluster = { auto_recover = true, auto_recover_seconds = 20 }
[federation]
[alerts]
recipients = ['admin@localhost']
interval_seconds = 1
window_seconds = 12
clear_seconds = 15
thresholds = { cluster-recovered = 60, commits-slow = 1000, logins-failing = 5, permanent-error = 15, work-stuck = 1 }
[alerts.for_seconds]
";
const USERS: [&str; 7] = ["admin", "u0", "u1", "u2", "u3", "u4", "u5"];

/// What has arrived, as text.
type Inbox = Arc<Mutex<Vec<String>>>;

struct Setup {
    prometheus: Prometheus,
    cluster: Cluster,
    /// The administrator's messages.
    messages: Inbox,
    /// The bodies of the webhook's requests.
    events: Inbox,
    /// Whether the second webhook answers with an error.
    is_hook_broken: Arc<Mutex<bool>>,
    cleared: BTreeSet<&'static str>,
    _tasks: JoinSet<()>,
}

/// One alert's turn. Its cause may set off other alerts too, so only what happens from here on is counted.
struct Stage {
    alert: &'static str,
    began: Instant,
    announced_before: [usize; 6],
}

/// Keeps a user online and, if it has a partner, chatting. After a disconnect, it tries the next member.
async fn chat(members: Vec<Arc<Server>>, user: &str, partner: Option<&str>, inbox: Inbox) {
    let mut ids = BTreeSet::new();
    for server in members.iter().cycle() {
        let session = async {
            let mut client = online(server, user).await?;
            loop {
                match client.receive(Duration::from_millis(200)).await? {
                    Received::Node(node) => {
                        // A message that was delivered just before its home died can come again, with the same stanza-id.
                        let id = node.child("stanza-id", "urn:xmpp:sid:0");
                        let id = id.and_then(|id| id.attr("id"));
                        if id.is_none_or(|id| ids.insert(id.to_owned())) {
                            inbox.lock().extend(body(&node));
                        }
                    }
                    Received::Silence => {
                        let Some(to) = partner else { continue };
                        let stanzas = format!(
                            "<message type='chat' to='{to}@localhost'><body>hi</body></message>\
                             <iq type='get' id='p' to='localhost'><ping xmlns='urn:xmpp:ping'/></iq><presence/>"
                        );
                        client.send(stanzas.as_bytes()).await?;
                    }
                    _ => return anyhow::Ok(()),
                }
            }
        };
        let _ = session.await;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

fn webhooks(events: Inbox, is_broken: Arc<Mutex<bool>>) -> Router {
    let record = move |text: String| {
        events.lock().push(text);
        std::future::ready(StatusCode::OK)
    };
    let answer = move || {
        std::future::ready(match *is_broken.lock() {
            true => StatusCode::INTERNAL_SERVER_ERROR,
            false => StatusCode::OK,
        })
    };
    let router = Router::new().route("/alerts", post(record));
    router.route("/messages", post(answer))
}

/// `disk-filling` is `EiderDiskFilling` in Prometheus.
fn prometheus_name_pattern(alert: &str) -> String {
    format!("(?i)Eider{}", alert.replace('-', ""))
}

impl Setup {
    async fn start() -> Result<Self> {
        let (events, messages) = (Inbox::default(), Inbox::default());
        let (is_hook_broken, mut tasks) = (Arc::default(), JoinSet::new());
        let port = free_port()?;
        let listener = tokio::net::TcpListener::bind((DATABASE, port)).await?;
        let router = webhooks(events.clone(), Arc::clone(&is_hook_broken));
        tasks.spawn(async move { axum::serve(listener, router).await.expect("it never ends") });
        let mut options = OPTIONS.to_owned();
        for condition in CONDITIONS {
            options += &format!("{} = 5\n", condition.name);
        }
        for (name, event) in [("alerts", "alert"), ("messages", "message")] {
            options += &format!(
                "[[hooks]]\nname = '{name}'\nevents = ['{event}']\nurl = 'http://{DATABASE}:{port}/{name}'\n\
                 secret = '{WEBHOOK_SECRET}'\n"
            );
        }
        options += &format!(
            "[[push.services]]\nkind = 'webhook'\nurl = 'http://{DATABASE}:{port}/messages'\nkey = '{WEBHOOK_SECRET}'\n"
        );
        let cluster = Cluster::start_on_own_hosts(3, &options)?;
        block_in_place(|| cluster.wait_until_fault_tolerant())?;
        let first = &cluster.members[0];
        first
            .add_accounts(&USERS.map(str::to_owned), PASSWORD)
            .await?;
        let mut members = cluster.members.clone();
        tasks.spawn(chat(members.clone(), "admin", None, messages.clone()));
        for number in 0..6 {
            let (user, partner) = (USERS[1 + number], USERS[1 + (number + 1) % 6]);
            members.rotate_left(1);
            tasks.spawn(chat(members.clone(), user, Some(partner), Inbox::default()));
        }
        let rules = command(first, "config prometheus-rules").await?;
        super::check_rules(first, &rules)?;
        let prometheus = Prometheus::start(&cluster.members, &rules)?;
        until_within(TIMEOUT, "Prometheus scrapes all members", async || {
            Ok(prometheus
                .query("sum(up)")
                .await
                .is_ok_and(|up| up == [3.0]))
        })
        .await?;
        Ok(Self {
            prometheus,
            cluster,
            messages,
            events,
            is_hook_broken,
            cleared: BTreeSet::new(),
            _tasks: tasks,
        })
    }

    fn network(&self) -> Result<&Network> {
        self.cluster.network.as_ref().context("no network")
    }

    fn sql(&self, sql: &str) -> Result<String> {
        let (_, name) = self.cluster.dsn.rsplit_once('/').context("no database")?;
        let name = name.split('?').next().unwrap_or(name);
        Ok(self.cluster.database.sql(name, sql)?)
    }

    /// Counts the announcements of an alert: its beginning in the logs, the webhook and the messages, then its end in the same
    /// three.
    fn announced(&self, alert: &str) -> Result<[usize; 6]> {
        let mut counts = [0; 6];
        for member in &self.cluster.members {
            counts[0] += logged(member, BEGUN, alert)?;
            counts[3] += logged(member, ENDED, alert)?;
        }
        let mut ids = BTreeSet::new();
        for text in self.events.lock().iter() {
            let event: Value = serde_json::from_str(text)?;
            // A hook may get an event again, with the same id.
            if event["data"]["name"] == alert && ids.insert(event["id"].to_string()) {
                counts[if event["data"]["state"] == "firing" {
                    1
                } else {
                    4
                }] += 1;
            }
        }
        let (messages, start) = (self.messages.lock(), format!("Alert {alert} "));
        for line in messages.iter().flat_map(|text| text.lines()) {
            if line.starts_with(&start) {
                counts[if line.contains("has ended") { 5 } else { 2 }] += 1;
            }
        }
        Ok(counts)
    }

    /// Waits until no alert is left from the stage before.
    async fn next_stage(&self, alert: &'static str) -> Result<Stage> {
        until_within(TIMEOUT, "all is quiet", async || {
            let listed = command(&self.cluster.members[0], "alert list").await?;
            Ok(listed == "no alerts\n" && self.prometheus.query("ALERTS").await?.is_empty())
        })
        .await?;
        self.begin_stage(alert)
    }

    fn begin_stage(&self, alert: &'static str) -> Result<Stage> {
        println!("stage {alert}");
        Ok(Stage {
            alert,
            began: Instant::now(),
            announced_before: self.announced(alert)?,
        })
    }

    /// Waits until Prometheus has seen the alert change this often during the stage.
    async fn changed_in_prometheus(&self, stage: &Stage, alert: &str, times: f64) -> Result<()> {
        let firing = format!(
            "ALERTS{{alertname=~\"{}\",alertstate=\"firing\"}}",
            prometheus_name_pattern(alert)
        );
        until_within(
            TIMEOUT,
            &format!("{alert} changes in Prometheus"),
            async || {
                let seconds = stage.began.elapsed().as_secs() + 1;
                let query = format!("changes((group({firing}) or vector(0))[{seconds}s:1s])");
                let changes: f64 = self.prometheus.query(&query).await?.iter().sum();
                ensure!(changes <= times, "it has changed {changes} times");
                Ok(changes == times)
            },
        )
        .await
    }

    async fn await_announcements(&self, stage: &Stage, wanted: [usize; 6]) -> Result<()> {
        let mut seen = [0; 6];
        let waiting = until_within(TIMEOUT, stage.alert, async || {
            let now = self.announced(stage.alert)?;
            seen = std::array::from_fn(|at| now[at] - stage.announced_before[at]);
            ensure!(
                seen.iter()
                    .zip(wanted)
                    .all(|(seen, wanted)| *seen <= wanted)
            );
            Ok(seen == wanted)
        });
        let outcome = waiting.await;
        outcome.with_context(|| format!("announced {seen:?} instead of {wanted:?}"))
    }

    async fn await_firing(&self, stage: &Stage) -> Result<()> {
        self.await_announcements(stage, [1, 1, 1, 0, 0, 0]).await?;
        for member in self.cluster.running() {
            let listed = command(&self.cluster.members[member], "alert list").await?;
            let times = listed.matches(&format!(": {} ", stage.alert)).count();
            ensure!(times == 1, "member {member} lists: {listed}");
        }
        self.changed_in_prometheus(stage, stage.alert, 1.0).await
    }

    async fn await_clearing(&mut self, stage: &Stage) -> Result<()> {
        self.await_announcements(stage, [1; 6]).await?;
        self.changed_in_prometheus(stage, stage.alert, 2.0).await?;
        self.cleared.insert(stage.alert);
        Ok(())
    }

    /// `fault(true)` causes the alert, and `fault(false)` removes the cause.
    async fn fire_and_clear(
        &mut self,
        alert: &'static str,
        mut fault: impl AsyncFnMut(&Setup, bool) -> Result<()>,
    ) -> Result<()> {
        let stage = self.next_stage(alert).await?;
        fault(self, true).await?;
        self.await_firing(&stage).await?;
        fault(self, false).await?;
        self.await_clearing(&stage).await
    }

    /// Makes the database run a statement whenever messages are stored, or stop doing so.
    fn on_commit(&self, statement: Option<&str>) -> Result<()> {
        let statement = statement.unwrap_or("NULL");
        self.sql(&format!(
            "CREATE OR REPLACE FUNCTION fault() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {statement}; RETURN NULL; END'"
        ))?;
        Ok(())
    }

    /// Gives each member a 90-day certificate for the second host.
    async fn install_certificate(&self, days_left: u64) -> Result<()> {
        const DAY: u64 = 86_400;
        let mut params = rcgen::CertificateParams::new(["second.localhost".to_owned()])?;
        let now = rcgen::date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed()?;
        params.not_after = now + Duration::from_secs(days_left * DAY);
        params.not_before = now - Duration::from_secs((90 - days_left) * DAY);
        let key = rcgen::KeyPair::generate()?;
        let pem = params.self_signed(&key)?.pem() + &key.serialize_pem();
        for (number, member) in self.cluster.members.iter().enumerate() {
            let directory = member.directory.join("data/certificates");
            let directory = self.network()?.inside(number, &directory)?;
            std::fs::create_dir_all(&directory)?;
            std::fs::write(directory.join("second.pem"), &pem)?;
            command(member, "reload").await?;
        }
        Ok(())
    }
}

async fn faults_of_the_database(setup: &mut Setup) -> Result<()> {
    setup.on_commit(None)?;
    setup.sql("CREATE TRIGGER fault AFTER INSERT ON archive EXECUTE FUNCTION fault()")?;
    for (alert, statement) in [
        ("commits-slow", "PERFORM pg_sleep(1.3)"),
        ("work-stuck", "PERFORM pg_sleep(3.5)"),
        ("messages-refused", "RAISE disk_full"),
    ] {
        let fault = async |setup: &Setup, on: bool| setup.on_commit(on.then_some(statement));
        setup.fire_and_clear(alert, fault).await?;
    }
    let refuse_audit = async |setup: &Setup, on: bool| {
        if on {
            setup.sql("ALTER TABLE audit_entry ADD CONSTRAINT refuse CHECK (false) NOT VALID")?;
            command(&setup.cluster.members[0], "reload").await?;
        } else {
            setup.sql("ALTER TABLE audit_entry DROP CONSTRAINT refuse")?;
        }
        anyhow::Ok(())
    };
    setup
        .fire_and_clear("permanent-error", refuse_audit)
        .await?;
    setup.cluster.database.database("older")?;
    let misdirect = async |setup: &Setup, on: bool| {
        let (port, name) = (
            setup.cluster.database.port,
            if on { "none" } else { "older" },
        );
        let dsn = format!("postgres://postgres@{DATABASE}:{port}/{name}");
        for member in &setup.cluster.members {
            member.change_config(&format!(
                "storage.archives = [{{ name = 'older', dsn = '{dsn}' }}]"
            ))?;
            command(member, "reload").await?;
        }
        anyhow::Ok(())
    };
    setup
        .fire_and_clear("archive-database-down", misdirect)
        .await?;
    let outage = async |setup: &Setup, on: bool| match on {
        true => setup.network()?.refuse(setup.cluster.database.port),
        false => setup.network()?.cut(&[]),
    };
    setup.fire_and_clear("database-down", outage).await
}

async fn faults_of_one_machine(setup: &mut Setup) -> Result<()> {
    let renew = async |setup: &Setup, on: bool| {
        let days_left = if on { 2 } else { 89 };
        setup.install_certificate(days_left).await
    };
    setup.fire_and_clear("certificate-expiring", renew).await?;

    let file = setup.cluster.members[1].directory.join("data/filling");
    let file = setup.network()?.inside(1, &file)?;
    let fill = async |_: &Setup, on: bool| {
        // The disk has 512 MiB. With none left, the member could not take part in the cluster.
        let bytes = if on { 470 << 20 } else { 0 };
        let mut zeros = std::io::Read::take(std::io::repeat(0), bytes);
        std::io::copy(&mut zeros, &mut std::fs::File::create(&file)?)?;
        anyhow::Ok(())
    };
    setup.fire_and_clear("disk-filling", fill).await?;

    let shrink = async |setup: &Setup, on: bool| {
        let (member, bytes) = (&setup.cluster.members[2], if on { 1 << 20 } else { 0 });
        member.change_config(&format!("limits.memory_bytes = {bytes}"))?;
        command(member, "reload").await.map(drop)
    };
    setup.fire_and_clear("failover-memory-low", shrink).await?;

    let mut idle = Vec::new();
    let connect = async |setup: &Setup, on: bool| {
        let member = &setup.cluster.members[2];
        idle.clear();
        while on && idle.len() < 95 {
            idle.push(TcpStream::connect((member.address, member.port))?);
        }
        anyhow::Ok(())
    };
    setup.fire_and_clear("limit-near", connect).await
}

async fn a_failing_push_service(setup: &mut Setup) -> Result<()> {
    let member = setup.cluster.members[0].clone();
    member.add_accounts(&["phone".to_owned()], PASSWORD).await?;
    let mut phone = online(&member, "phone").await?;
    let enable = "<iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='localhost'><x xmlns='jabber:x:data' type='submit'>\
                  <field var='service'><value>webhook</value></field><field var='device_id'><value>1</value></field>\
                  </x></enable></iq>";
    phone.send(enable.as_bytes()).await?;
    let test = "push test phone@localhost";
    until_within(TIMEOUT, "the phone is registered", async || {
        Ok(command(&member, test).await?.contains("accepted"))
    })
    .await?;
    let break_service = async |setup: &Setup, on: bool| {
        *setup.is_hook_broken.lock() = on;
        let tested = command(&member, test).await;
        *setup.is_hook_broken.lock() = false;
        ensure!(tested.is_err() == on, "{tested:?}");
        anyhow::Ok(())
    };
    setup.fire_and_clear("push-failing", break_service).await
}

async fn faults_of_hooks_sources_and_logins(setup: &mut Setup) -> Result<()> {
    let break_hook = async |setup: &Setup, on: bool| {
        *setup.is_hook_broken.lock() = on;
        anyhow::Ok(())
    };
    setup.fire_and_clear("hook-failing", break_hook).await?;

    let break_source = async |setup: &Setup, on: bool| {
        let source = match on {
            true => ", source = { kind = 'command', command.program = ['false'] }",
            false => "",
        };
        let hosts =
            format!("hosts = [{{ name = 'localhost' }}, {{ name = 'second.localhost'{source} }}]");
        // The periodic check asks the source about this account.
        if on {
            let add = ["user", "add", "u0@second.localhost"].map(str::to_owned);
            setup.cluster.members[0].command(&add, PASSWORD).await?;
        }
        for member in &setup.cluster.members {
            member.change_config(&hosts)?;
            command(member, "reload").await?;
        }
        anyhow::Ok(())
    };
    setup.fire_and_clear("source-failing", break_source).await?;

    let stage = setup.next_stage("logins-failing").await?;
    let server = setup.cluster.members[1].clone();
    let guessing = tokio::spawn(async move {
        loop {
            let _ = Client::log_in(Transport::Starttls, &server, ("u0", "wrong"), "desk").await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
    setup.await_firing(&stage).await?;
    guessing.abort();
    setup.await_clearing(&stage).await
}

async fn a_partition_of_two_members(setup: &mut Setup) -> Result<()> {
    let mut followers = Vec::new();
    for (number, member) in setup.cluster.members.iter().enumerate() {
        let status = setup.cluster.status(number).await?;
        if status["leader"] != status["member"] {
            followers.push(member.address);
        }
    }
    let links = [(followers[0], followers[1]), (followers[1], followers[0])];
    let cut = async |setup: &Setup, on: bool| match on {
        true => setup.network()?.cut(&links),
        false => setup.network()?.cut(&[]),
    };
    setup.fire_and_clear("members-partitioned", cut).await
}

/// The keeper dies while it has an alert, which its successor must end without having announced it again.
async fn the_loss_of_the_keeper(setup: &mut Setup) -> Result<()> {
    let component = setup.next_stage("component-disconnected").await?;
    for member in &setup.cluster.members {
        member.change_config(&super::gateway())?;
        command(member, "reload").await?;
    }
    setup.await_firing(&component).await?;
    until_within(TIMEOUT, "the alert is saved", async || {
        let saved = setup.sql("SELECT encode(value, 'escape') FROM meta WHERE key = 'alerts'")?;
        Ok(saved.contains(component.alert))
    })
    .await?;

    let keeper = block_in_place(|| setup.cluster.await_keeper())?;
    let member = setup.begin_stage("member-missing")?;
    setup.cluster.members[keeper].kill();
    setup.await_firing(&member).await?;
    setup.changed_in_prometheus(&member, "down", 1.0).await?;
    block_in_place(|| setup.cluster.run(&[keeper]))?;
    setup.await_clearing(&member).await?;
    setup.changed_in_prometheus(&member, "down", 2.0).await?;

    let _gateway = super::connect_gateway(&setup.cluster.members[0]).await?;
    setup.await_clearing(&component).await
}

async fn the_loss_of_all_members(setup: &mut Setup) -> Result<()> {
    let stage = setup.next_stage("cluster-recovered").await?;
    setup.cluster.await_armed()?;
    setup.cluster.replace(&[0, 1, 2])?;
    setup.cluster.await_all_members().await?;
    setup.await_firing(&stage).await?;
    setup.await_clearing(&stage).await
}

#[test]
fn each_alert_fires_and_clears_once_as_root() -> Result<()> {
    require_root("a network namespace")?;
    network::enter()?;
    tokio::runtime::Runtime::new()?.block_on(async {
        let mut setup = Setup::start().await?;
        for query in super::dashboard_queries(&setup.cluster.members[0]).await? {
            until_within(TIMEOUT, &format!("{query} has a value"), async || {
                let values = setup.prometheus.query(&query).await?;
                Ok(values.len() == 1 && values[0].is_finite())
            })
            .await?;
        }
        the_loss_of_all_members(&mut setup).await?;
        faults_of_one_machine(&mut setup).await?;
        faults_of_hooks_sources_and_logins(&mut setup).await?;
        a_failing_push_service(&mut setup).await?;
        faults_of_the_database(&mut setup).await?;
        integrity::faults(&mut setup).await?;
        blocked::faults(&mut setup).await?;
        a_partition_of_two_members(&mut setup).await?;
        the_loss_of_the_keeper(&mut setup).await?;
        let all: BTreeSet<_> = CONDITIONS.iter().map(|one| one.name).collect();
        ensure!(setup.cleared == all, "only {:?} were caused", setup.cleared);
        Ok(())
    })
}

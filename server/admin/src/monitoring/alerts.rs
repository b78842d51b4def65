//! Evaluates the [conditions](eider_base::metrics::conditions), and announces in the log, to hooks and by XMPP when an alert
//! begins or ends.
//!
//! Each member measures its own values, and reports the alerts about itself. One member, the keeper, also collects the others'
//! values, and reports the alerts about the cluster. A single server does both.

pub mod grafana;
mod measuring;
mod messages;
pub mod prometheus;
mod report;
mod saved;
pub(crate) mod tracker;

use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_base::clock;
use eider_base::lifecycle::{Lifecycle, Readiness};
use eider_base::metrics::Metrics;
use eider_base::metrics::conditions::{DATABASE_UP, Scope, Urgency};
use eider_config::Config;
use eider_core::peers::Peers;
use eider_core::peers::messages::AlertReport;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};

use self::measuring::Meter;
use self::messages::Outbox;
pub use self::report::{Alert, LatestReport, LimitUse, Report};
use self::saved::Saved;
pub use self::saved::forget_saved;
use self::tracker::{Change, Moment, State, Tracker};
use crate::accounts::date;
use crate::commands::{Answers, Commands};
use crate::socket::Starting;

/// The file in the data directory with the alerts about this member.
const FILE: &str = "alerts.json";

struct Evaluator {
    metrics: Arc<Metrics>,
    meter: Meter,
    member_alerts: Saved,
    /// Only the keeper has these.
    cluster_alerts: Saved,
    /// The XMPP messages about alerts that are not delivered yet. They wait in memory, not in the federation outbox.
    outbox: Outbox,
}

/// Evaluates the conditions from the moment the server is ready until its shutdown begins. `answers` watches the handler for
/// administrative requests, which gives access to the running server.
pub fn run(
    answers: Starting,
    metrics: Arc<Metrics>,
    lifecycle: Lifecycle,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let evaluating = async {
            let mut readiness = lifecycle.readiness();
            let _ = readiness.wait_for(|now| *now != Readiness::Starting).await;
            let mut evaluator = None;
            loop {
                // Drop the commands before sleeping, because a shutdown waits until the parts that they refer to are dropped.
                let Answers::Everything(commands) = answers.borrow().clone() else {
                    return;
                };
                let config = commands.config.get();
                let evaluator = evaluator.get_or_insert_with(|| Evaluator::new(&metrics, &config));
                evaluator.evaluate(&commands, &config).await;
                drop(commands);
                let interval = Duration::from_secs(config.alerts.interval_seconds.into());
                tokio::time::sleep(interval).await;
            }
        };
        lifecycle.soft_stop().run_until_cancelled(evaluating).await;
    })
}

/// The reports of the other members, each with its run (the id of the member's process). `None` means no answer.
pub async fn ask_others(peers: &Peers) -> Vec<(u64, Option<Report>)> {
    let replies = peers.ask_all_by_run(&AlertReport {}).await.into_iter();
    let parse = |reply: Value| serde_json::from_value(reply).ok();
    replies
        .map(|(run, reply)| (run, reply.and_then(parse)))
        .collect()
}

/// This member's reply to [`ask_others`]. While it starts or stops, its report is empty.
pub fn answer(answers: &Starting) -> Value {
    match &*answers.borrow() {
        Answers::Everything(commands) => {
            let report = commands.live.as_ref().map(|live| live.alerts.report());
            json!(report.unwrap_or_default())
        }
        _ => json!({}),
    }
}

impl Evaluator {
    fn new(metrics: &Arc<Metrics>, config: &Config) -> Self {
        let member_alerts = Tracker::new(Scope::Member, metrics.values().member);
        Self {
            metrics: metrics.clone(),
            meter: Meter::default(),
            member_alerts: Saved::new(member_alerts, Some(config.data_directory.join(FILE))),
            cluster_alerts: Saved::new(Tracker::new(Scope::Cluster, None), None),
            outbox: Outbox::default(),
        }
    }

    async fn evaluate(&mut self, commands: &Commands, config: &Config) {
        let Some(live) = &commands.live else { return };
        let (metrics, options) = (self.metrics.values(), &config.alerts);
        let values = self.meter.measure(options, &metrics, Instant::now());
        // While the database is down, the cluster's alerts are neither loaded nor saved, and no message is stored.
        let can_store = metrics.get(DATABASE_UP, &[]) != Some(0.0);
        let storage = can_store.then_some(&*commands.storage);
        let now = || Moment {
            instant: Instant::now(),
            date: date(clock::timestamp()),
        };

        self.member_alerts.load(storage).await;
        let mut changes = self.member_alerts.update(options, &values, &now());
        // This tests for the keeper or a single server: only they serve components.
        if live.components.is_some() {
            self.cluster_alerts.load(storage).await;
            let others = ask_others(&live.accounts.sessions.peers).await.into_iter();
            let others = others.filter_map(|(_, report)| report);
            let mut all: Vec<_> = others.flat_map(|report| report.values).collect();
            all.extend(values.iter().cloned());
            changes.extend(self.cluster_alerts.update(options, &all, &now()));
        }
        live.alerts.publish(Report {
            alerts: [
                self.member_alerts.tracker.alerts(),
                self.cluster_alerts.tracker.alerts(),
            ]
            .concat(),
            limits: measuring::limits(&metrics),
            values,
        });

        // Changes are announced before they are saved. A crash in between repeats an announcement instead of losing it.
        for change in &changes {
            log(change);
            // No host is named, so only the hooks for the whole server get the event.
            live.hooks.alert(None, json!(change));
        }
        self.outbox.add(&options.recipients, &changes);
        self.outbox.flush(live, config, can_store).await;
        self.member_alerts.save(storage).await;
        self.cluster_alerts.save(storage).await;
    }
}

fn log(change: &Change) {
    let (summary, remedy) = (&change.alert.summary, &change.alert.remedy);
    let alert = &change.alert.name;
    match (change.state, change.alert.severity) {
        (State::Resolved, _) => tracing::info!(%alert, "an alert has ended: {summary}"),
        (State::Firing, Urgency::Warning) => {
            tracing::warn!(%alert, "an alert has begun: {summary} {remedy}");
        }
        (State::Firing, Urgency::Critical) => {
            tracing::error!(%alert, "an alert has begun: {summary} {remedy}");
        }
    }
}

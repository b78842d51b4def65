//! Chat at a steady rate while a member joins, and while the store makes snapshots, each beside the quiet before.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::chat::{Chat, Pace};
use super::{Run, failed};
use crate::load::client::Wishes;
use crate::load::measure::Subject;
use crate::load::report::Row;
use crate::load::server::{Members, Plan};

/// The number of pairs of a quiet and a disturbed window. The median pair is reported.
const PAIRS: u8 = 5;
/// How long logins may take.
const PATIENCE: Duration = Duration::from_secs(120);

/// What the cluster does beside the chat.
#[derive(Debug, Clone, Copy)]
enum Work {
    Snapshots,
    Join,
}

/// Clients at all members chat, and the cluster works.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    if let Err(error) = all(run).await {
        failed("disturbed", "eider", &error);
    }
    Ok(())
}

async fn all(run: &mut Run<'_>) -> Result<()> {
    let rate = run.options.rate.first().context("no rate")?;
    let pace = Pace::Rate(*rate);
    let plan = Plan::accounts(2 * run.options.pairs);
    let members = Members::start(run.site, &plan, PAIRS).await?;
    let mut connections = Vec::new();
    for (member, range) in Members::shares(plan.accounts) {
        let clients = members.clients_at(member);
        let logins = clients.login_all(range, 8, Wishes::ALL, PATIENCE);
        connections.extend(logins.await?);
    }
    let mut chat = Chat::begin(&members.clients_at(members.home), 0, connections, pace)?;
    sleep(run.options.timing().0).await;
    for work in [Work::Snapshots, Work::Join] {
        let mut pairs = Vec::new();
        for _ in 0..PAIRS {
            pairs.push(pair(run, &members, &mut chat, work).await?);
        }
        pairs.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (times, quiet, disturbed) = pairs.swap_remove(pairs.len() / 2);
        let what = match work {
            Work::Snapshots => "the store saves",
            Work::Join => "a member joins",
        };
        let scenario = format!("chat, {}, while {what}", pace.name());
        let named = |row: Row, server: &str| Row {
            scenario: scenario.clone(),
            server: server.to_owned(),
            ..row
        };
        run.report.add(named(quiet, "the quiet before"));
        run.report
            .add(named(disturbed, "eider").value(times, "times its p99"));
    }
    Ok(())
}

/// Measures a quiet and a disturbed window, and the ratio of the disturbed p99 to the quiet one.
async fn pair(
    run: &Run<'_>,
    members: &Members,
    chat: &mut Chat,
    work: Work,
) -> Result<(f64, Row, Row)> {
    let time = run.options.timing().1;
    let mut subject = Subject::Members(members);
    let quiet = chat.stretch(&mut subject, time, Row::default()).await?;
    let disturbed = chat.stretch(&mut subject, time, Row::default());
    let (disturbed, done) = tokio::join!(disturbed, work.done(members, run.options.seconds));
    done.with_context(|| format!("{work:?}"))?;
    let disturbed = disturbed?;
    let both = disturbed.p99_ms.zip(quiet.p99_ms);
    let (after, before) = both.context("nothing arrived")?;
    Ok((after / before, quiet, disturbed))
}

impl Work {
    /// One member joins, or the home saves what the store holds, each second.
    async fn done(self, members: &Members, seconds: u32) -> Result<()> {
        let all = &members.cluster.members;
        match self {
            Self::Join => {
                let new = all.iter().find(|member| !member.runs());
                let new = new.context("all have joined")?.clone();
                spawn_blocking(move || new.run()).await?
            }
            Self::Snapshots => {
                for _ in 0..seconds {
                    let save = ["cluster", "save"].map(str::to_owned);
                    all[members.home].command(&save, "").await?;
                    sleep(Duration::from_secs(1)).await;
                }
                Ok(())
            }
        }
    }
}

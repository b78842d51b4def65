//! A member is frozen with SIGSTOP: how soon the others notice, and how long a message to one of its accounts waits.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::{Run, failed};
use crate::harness::{Cluster, Server};
use crate::load::client::{Features, shown};
use crate::load::connection::Connection;
use crate::load::report::Row;
use crate::load::scanner::attribute;
use crate::load::server::{Archive, Members, Plan};

/// The roles of the members that are frozen, in order.
const ROLES: [&str; 3] = ["member", "leader", "keeper"];
/// The row with the members that were not frozen and exited.
const BYSTANDERS: &str = "others that exited while one was frozen";
/// Enough for every member to be the home of some.
const ACCOUNTS: u32 = 60;
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The row with the seconds until a frozen member with this role is declared dead.
fn detection_row_name(role: &str) -> String {
    format!("a frozen {role} is noticed")
}

/// Freezes one member in each role, and lets it rejoin before the next.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    if let Err(error) = freeze_each_role(run).await {
        failed("frozen", "eider", &error);
    }
    Ok(())
}

async fn freeze_each_role(run: &mut Run<'_>) -> Result<()> {
    let plan = Plan {
        archive: Archive::On,
        ..Plan::accounts(ACCOUNTS)
    };
    let members = Members::start_balanced(run.site, &plan, 3, true).await?;
    let cluster = &members.cluster;
    for (nth, role) in ROLES.into_iter().enumerate() {
        let keeper = block_in_place(|| cluster.await_keeper())?;
        let leader = timeout(TIMEOUT, leader(cluster)).await??;
        let ordinary = (0..3).find(|member| ![leader, keeper].contains(member));
        let frozen = [ordinary.context("no ordinary member")?, leader, keeper][nth];
        let (detected, acknowledged) = timeout(TIMEOUT, freeze(&members, frozen)).await??;
        let note = match frozen == leader && frozen == keeper {
            true => "the leader is also the keeper",
            false => "",
        };
        let wait_row_name = format!("a message to an account of a frozen {role} waits");
        for (name, time) in [
            (detection_row_name(role), detected),
            (wait_row_name, acknowledged),
        ] {
            let row = Row::new(name, "eider").value(time.as_secs_f64(), "s");
            run.report.add(row.note(note));
        }
        timeout(TIMEOUT, thaw(cluster, frozen)).await??;
    }
    let others = f64::from(members.self_exits()) - ROLES.len() as f64;
    let row = Row::new(BYSTANDERS, "eider").value(others, "members");
    run.report.add(row);
    Ok(())
}

async fn leader(cluster: &Cluster) -> Result<usize> {
    loop {
        for member in cluster.running() {
            let status = cluster.status(member).await?;
            if status["leader"] == status["member"] {
                return Ok(member);
            }
        }
    }
}

/// The time until another member logs the death, and until it acknowledges a message that was sent right after the signal.
async fn freeze(members: &Members, frozen: usize) -> Result<(Duration, Duration)> {
    let witness = members.cluster.other_than(frozen);
    let clients = members.clients_at(witness);
    let jids: Vec<String> = (0..ACCOUNTS).map(|index| clients.jid(index)).collect();
    let homes = members.homes_of(&jids).await?;
    let account_of = |member: usize| {
        let found = homes.iter().position(|home| *home == member);
        found.context("a member is the home of no account")
    };
    let (from, to) = (account_of(witness)?, &jids[account_of(frozen)?]);
    let mut sender = clients.login(u32::try_from(from)?, Features::ALL).await?;
    let witness = &members.cluster.members[witness];
    let before = deaths(witness);
    members.cluster.members[frozen].freeze(true)?;
    let began = Instant::now();
    let detected = async {
        while deaths(witness) == before {
            sleep(POLL_INTERVAL).await;
        }
        began.elapsed()
    };
    let acknowledged = async { send(&mut sender, to).await.map(|()| began.elapsed()) };
    let (detected, acknowledged) = tokio::join!(detected, acknowledged);
    let acknowledged = acknowledged?;
    sender.close().await?;
    Ok((detected, acknowledged))
}

fn deaths(witness: &Server) -> usize {
    witness.log_of_run().matches("a member is gone").count()
}

/// Sends a message and waits for its acknowledgement, which follows the commit at the recipient's home.
async fn send(sender: &mut Connection, to: &str) -> Result<()> {
    sender.push_stanza(&format!(
        "<message type='chat' to='{to}'><body>Are you there?</body></message>"
    ));
    let management = sender.management.as_ref();
    let sent = management.context("no stream management")?.sent;
    let is_refusal = |element: &[u8]| attribute(element, "type") == Some("error");
    loop {
        sender.push("<r xmlns='urn:xmpp:sm:3'/>");
        let answer = sender.wait_for(|element| element.starts_with(b"<a ") || is_refusal(element));
        let answer = answer.await?;
        ensure!(!is_refusal(&answer), "{}", shown(&answer));
        if attribute(&answer, "h")
            .context("no count")?
            .parse::<u32>()?
            >= sent
        {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Lets the member find out that it is dead, and waits until its next run has its slots.
async fn thaw(cluster: &Cluster, frozen: usize) -> Result<()> {
    let member = &cluster.members[frozen];
    let exits = member.restart_exits();
    member.freeze(false)?;
    while member.restart_exits() == exits {
        sleep(POLL_INTERVAL).await;
    }
    block_in_place(|| {
        member.await_readiness()?;
        cluster.await_balanced()?;
        cluster.wait_until_fault_tolerant()
    })
}

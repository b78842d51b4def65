//! Many sessions, of which a third lose their home. They are disconnected and resumable, because one process cannot always open
//! that many sockets.

use std::time::Duration;

use anyhow::Result;
use tokio::task::block_in_place;

use super::clients::{disconnect, fetch, log_in, message, ping, run_all};
use super::{Trial, add_accounts, clients_of, settled};
use crate::load::client::Features;
use crate::load::connection::Management;
use crate::load::server::Members;

/// Additional accounts that send the messages.
const SENDERS: u32 = 30;
/// Messages that a sender has in progress.
const WINDOW: usize = 100;
/// One in this many sessions is resumed after the failover, and another after the member's return.
const SAMPLE_STEP: usize = 10;
const IDLE_TIME: Duration = Duration::from_secs(5);

/// Logs in, sends each session a message, kills the keeper and starts it again.
pub async fn run(trial: &mut Trial<'_>, size: u32) -> Result<()> {
    let members = trial.members;
    add_accounts(members, size + SENDERS)?;
    let logins = (0..size).map(|account| {
        let clients = clients_of(members, account);
        async move { disconnect(log_in(&clients, account, Features::ALL).await?).await }
    });
    let title = ("login", "sessions, each then disconnected and resumable");
    let resumable = trial.phase(title, size, run_all(logins)).await?;

    let idle = async {
        tokio::time::sleep(IDLE_TIME).await;
        anyhow::Ok(())
    };
    trial.phase(("idle", "sessions"), size, idle).await?;
    let all: Vec<u32> = (0..size).collect();
    let title = ("message", "archived messages, one to each session");
    trial
        .phase(title, size, send(members, size, &all, 0))
        .await?;

    let keeper = block_in_place(|| members.cluster.await_keeper())?;
    trial.kill(keeper, size).await?;
    resume_sample(trial, "resume after the failover", &resumable, 0).await?;

    let restart = async {
        block_in_place(|| {
            members.cluster.run(&[keeper])?;
            members.cluster.await_balanced()
        })?;
        settled(members, size).await
    };
    let title = (
        "rebalance",
        "sessions, until the restarted member has its share",
    );
    trial.phase(title, size, restart).await?;
    resume_sample(trial, "resume after the rebalance", &resumable, 1).await
}

/// Sends the message with this number to these accounts. The senders' accounts begin at `first`.
async fn send(members: &Members, first: u32, accounts: &[u32], number: u32) -> Result<()> {
    let shares = accounts.chunks(accounts.len().div_ceil(SENDERS as usize));
    let senders = (first..).zip(shares).map(|(sender, share)| {
        let (clients, share) = (clients_of(members, sender), share.to_vec());
        async move {
            let mut connection = log_in(&clients, sender, Features::LOGIN).await?;
            for window in share.chunks(WINDOW) {
                for account in window {
                    connection.push_stanza(&message(&clients.jid(*account), "chat", number));
                }
                ping(&mut connection).await?;
            }
            connection.close().await
        }
    });
    run_all(senders).await.map(drop)
}

/// Sends a second message to a sample that begins at account `first`. Each then resumes, and must get both messages once.
async fn resume_sample(
    trial: &mut Trial<'_>,
    name: &'static str,
    resumable: &[Management],
    first: u32,
) -> Result<()> {
    let (members, size) = (trial.members, u32::try_from(resumable.len())?);
    let sample: Vec<u32> = (first..size).step_by(SAMPLE_STEP).collect();
    send(members, size, &sample, 1).await?;
    let fetches = sample.iter().map(|&account| {
        let old = resumable[account as usize].clone();
        fetch(clients_of(members, account), account, old, 0..2)
    });
    let title = (
        name,
        "sessions, each with a message from before and one from after",
    );
    let count = u32::try_from(sample.len())?;
    trial.phase(title, count, run_all(fetches)).await.map(drop)
}

//! Many sessions, of which a third lose their home. They are disconnected and resumable, because one process cannot always open
//! that many sockets.

use std::time::Duration;

use anyhow::Result;
use tokio::task::block_in_place;

use super::clients::{disconnect, each, fetch, message, ping};
use super::{Trial, add_accounts, door, settled};
use crate::load::client::Wishes;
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
        let clients = door(members, account);
        async move { disconnect(clients.login(account, Wishes::ALL).await?).await }
    });
    let what = ("login", "sessions, each then disconnected and resumable");
    let states = trial.phase(what, size, each(logins)).await?;

    let idle = async {
        tokio::time::sleep(IDLE_TIME).await;
        anyhow::Ok(())
    };
    trial.phase(("idle", "sessions"), size, idle).await?;
    let all: Vec<u32> = (0..size).collect();
    let what = ("message", "archived messages, one to each session");
    trial
        .phase(what, size, send(members, size, &all, 0))
        .await?;

    let keeper = block_in_place(|| members.cluster.agreed())?;
    trial.kill(keeper, size).await?;
    check(trial, "resume after the failover", &states, 0).await?;

    let returns = async {
        block_in_place(|| {
            members.cluster.run(&[keeper])?;
            members.cluster.spread()
        })?;
        settled(members, size).await
    };
    let what = (
        "rebalance",
        "sessions, until the restarted member has its share",
    );
    trial.phase(what, size, returns).await?;
    check(trial, "resume after the rebalance", &states, 1).await
}

/// Sends the message with this number to these accounts. The senders' accounts begin at `first`.
async fn send(members: &Members, first: u32, accounts: &[u32], number: u32) -> Result<()> {
    let shares = accounts.chunks(accounts.len().div_ceil(SENDERS as usize));
    let senders = (first..).zip(shares).map(|(sender, share)| {
        let (clients, share) = (door(members, sender), share.to_vec());
        async move {
            let mut connection = clients.login(sender, Wishes::LOGIN).await?;
            for window in share.chunks(WINDOW) {
                for account in window {
                    connection.push_stanza(&message(&clients.jid(*account), "chat", number));
                }
                ping(&mut connection).await?;
            }
            connection.close().await
        }
    });
    each(senders).await.map(drop)
}

/// Sends a second message to a sample that begins at account `first`. Each then resumes, and must get both messages once.
async fn check(
    trial: &mut Trial<'_>,
    name: &'static str,
    states: &[Management],
    first: u32,
) -> Result<()> {
    let (members, size) = (trial.members, u32::try_from(states.len())?);
    let sample: Vec<u32> = (first..size).step_by(SAMPLE_STEP).collect();
    send(members, size, &sample, 1).await?;
    let fetches = sample.iter().map(|&account| {
        let old = states[account as usize].clone();
        fetch(door(members, account), account, old, 0..2)
    });
    let what = (
        name,
        "sessions, each with a message from before and one from after",
    );
    let count = u32::try_from(sample.len())?;
    trial.phase(what, count, each(fetches)).await.map(drop)
}

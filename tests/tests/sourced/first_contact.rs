//! Stanzas create the accounts of people who have never logged in, and stanzas for random names cause few queries.

use std::time::Instant;

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};

use super::{config, directory, gateway, gets, online, refusal, say};
use crate::commands::{refused, run};

pub const USERS: [&str; 7] = ["anna", "bert", "carl", "dora", "jörg", "zoe", "idle"];
const UNKNOWN: &str = "cancel service-unavailable";
pub const LATER: &str = "wait resource-constraint";

pub async fn scenario([first, second, third]: [&Server; 3]) -> Result<()> {
    let mut anna = online(first, "anna").await?;
    for name in ["bert", "jörg", "zoe"] {
        say(&mut anna, name).await?;
    }
    let request = "<presence type='subscribe' to='carl@localhost' id='carl'/>";
    anna.send(request.as_bytes()).await?;
    assert_eq!(refusal(&mut anna, "nobody").await?, UNKNOWN);

    let mut remote = gateway(second).await?;
    say(&mut remote, "dora").await?;
    assert_eq!(refusal(&mut remote, "nobody2").await?, UNKNOWN);

    refused(third, "user show nobody@localhost", "no account").await?;
    refused(third, "user show idle@localhost", "no account").await?;
    let shown = run(third, "user show bert@localhost", "").await?;
    ensure!(shown.contains("ldap"), "{shown}");
    for name in ["bert", "carl", "dora", "jörg", "zoe"] {
        gets(&mut online(third, name).await?, name).await?;
    }
    anna.close().await
}

#[tokio::test]
async fn a_stanza_creates_its_recipient() -> Result<()> {
    let slapd = directory(&USERS)?;
    let server = Server::start(Kind::Eider, &config(&slapd, ""))?;
    scenario([&server; 3]).await?;

    slapd.disable("idle", true)?;
    let mut anna = online(&server, "anna").await?;
    assert_eq!(refusal(&mut anna, "idle").await?, UNKNOWN);
    refused(&server, "user show idle@localhost", "no account").await
}

#[tokio::test]
async fn random_names_cause_a_bounded_number_of_queries() -> Result<()> {
    let slapd = directory(&["anna", "bert", "carl", "dora", "emil"])?;
    let options = "unknown_names_per_minute = 3\nrecheck_seconds = 0";
    let server = Server::start(Kind::Eider, &config(&slapd, options))?;
    let (mut anna, mut remote) = (online(&server, "anna").await?, gateway(&server).await?);
    let (before, began) = (slapd.searches()?, Instant::now());
    let minutes = || 1 + began.elapsed().as_secs() as usize / 60;

    for _ in 0..10 {
        assert_eq!(refusal(&mut remote, "nobody").await?, UNKNOWN);
    }
    ensure!((1..=minutes()).contains(&(slapd.searches()? - before)));
    let mut postponed = 0;
    for number in 0..100 {
        let error = refusal(&mut remote, &format!("random{number}")).await?;
        postponed += usize::from(error == LATER);
    }
    ensure!(slapd.searches()? - before <= 3 * minutes());
    ensure!(postponed >= 100 - 3 * minutes(), "{postponed}");

    // Colleagues have their own limit, and names that exist do not count against it.
    for name in ["bert", "carl", "dora", "emil"] {
        say(&mut anna, name).await?;
    }
    assert_eq!(refusal(&mut anna, "typo").await?, UNKNOWN);
    gets(&mut online(&server, "emil").await?, "emil").await
}

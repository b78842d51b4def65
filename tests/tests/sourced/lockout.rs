//! Devices that repeat a wrong password do not lock their owner out of the directory.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server, Slapd};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use futures_util::future::try_join_all;

use super::{config, directory, failure, online};
use crate::commands::run;

/// A directory that locks a user at the third wrong password, and a server for it.
fn start(options: &str) -> Result<(Slapd, Server)> {
    let slapd = directory(&["anna", "bert"])?;
    slapd.change("dn: cn=policy,dc=example,dc=org\nchangetype: modify\nadd: pwdMaxFailure\npwdMaxFailure: 3\n")?;
    let server = Server::start(Kind::Eider, &config(&slapd, options))?;
    Ok((slapd, server))
}

#[tokio::test]
async fn repeated_and_device_passwords_do_not_reach_the_directory() -> Result<()> {
    let (slapd, server) = start("")?;
    let repeated = (0..4).map(|_| failure(&server, "anna", "other"));
    for refusal in try_join_all(repeated).await? {
        ensure!(refusal.contains("not-authorized"), "{refusal}");
    }
    online(&server, "anna").await?;
    // These have the form of a device password: five groups of five characters.
    for group in ["aaaaa", "bbbbb", "ccccc"] {
        failure(&server, "bert", &[group; 5].join("-")).await?;
    }
    online(&server, "bert").await?;

    // A refused password works as soon as it has become right.
    slapd.set("anna", "userPassword", Some("other"))?;
    Client::log_in(Transport::Direct, &server, ("anna", "other"), "desk").await?;
    failure(&server, "carl", PASSWORD).await?;
    slapd.add_user("carl", PASSWORD)?;
    online(&server, "carl").await.map(drop)
}

#[tokio::test]
async fn guesses_stop_below_the_directorys_threshold() -> Result<()> {
    let (_slapd, server) = start("wrong_passwords_per_hour = 2")?;
    for (guess, is_checked) in [("one", true), ("two", true), ("three", false)] {
        let refusal = failure(&server, "anna", guess).await?;
        assert_eq!(refusal.contains("not-authorized"), is_checked, "{refusal}");
    }
    run(
        &server,
        "user test anna@localhost --with-password",
        PASSWORD,
    )
    .await?;
    online(&server, "bert").await.map(drop)
}

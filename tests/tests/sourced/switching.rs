//! A host with local accounts gets a source.
//!
//! `config` gives localhost the directory as its source, and lists only `bot` in `local_accounts`. A source that knows none of
//! the accounts counts as failing, and disables nobody.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::load::scram::Hash;
use eider_tests::scripts::client::{Client, SASL, Transport};
use eider_tests::scripts::run::PASSWORD;

use super::reused_names::BCRYPT_OF_PENCIL;
use super::{
    config, directory, failure, gets, is_disabled, online, say, token_login, until, until_failing,
    with_token,
};
use crate::commands::{refused, run};
use crate::device_passwords::scram;
use crate::invitations::register_by_invitation;

const IN_DIRECTORY: &str = "directory-password";

async fn reload(server: &Server, config: &str) -> Result<()> {
    server.change_config(config)?;
    run(server, "reload", "").await.map(drop)
}

/// Whether a client is offered SCRAM if its stream header names this user.
async fn is_offered_scram(server: &Server, user: Option<&str>) -> Result<bool> {
    let mut client = Client::connect(server, user.unwrap_or_default(), true).await?;
    client.sends_from = user.is_some();
    client.open().await?;
    let features = client.features.context("no features")?;
    let offered = features.child("mechanisms", SASL).context("no SASL")?;
    let names: Vec<_> = offered.children().map(|name| name.text()).collect();
    ensure!(names.iter().any(|name| name == "PLAIN"), "{names:?}");
    Ok(names.iter().any(|name| name.starts_with("SCRAM")))
}

async fn passwords_cannot_be_set(server: &Server, anna: &mut Client) -> Result<()> {
    for command in ["user add new@localhost", "user passwd anna@localhost"] {
        let error = run(server, command, PASSWORD).await.err();
        let error = error.context(command)?.to_string();
        ensure!(error.contains("source.local_accounts"), "{error}");
    }
    refused(server, "user reset anna@localhost", "account source").await?;
    refused(server, "invite --host localhost", "account source").await?;
    run(server, "user reset bot@localhost", "").await?;
    let change = "<query xmlns='jabber:iq:register'><username>anna</username><password>a-new-password</password></query>";
    let reply = anna.ask("set", "change", change).await?.to_string();
    ensure!(reply.contains("not-allowed"), "{reply}");
    let remove = "<query xmlns='jabber:iq:register'><remove/></query>";
    let reply = anna.ask("set", "remove", remove).await?.to_string();
    ensure!(reply.contains("not-allowed"), "{reply}");
    Ok(())
}

#[tokio::test]
async fn people_keep_their_data_and_only_listed_accounts_keep_their_passwords() -> Result<()> {
    let slapd = directory(&[])?;
    slapd.add_user("anna", IN_DIRECTORY)?;
    let server = Server::start(Kind::Eider, "[federation]")?;
    let users = ["anna", "bot", "u1", "u2", "u3", "u4"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let (mut phone, token) = with_token(&server).await?;
    phone.close().await?;
    let mut bot = online(&server, "bot").await?;
    say(&mut bot, "anna").await?;
    bot.barrier().await?;

    // With a wrong base, the directory knows nobody.
    let right = config(&slapd, "recheck_seconds = 1");
    reload(&server, &right.replace("ou=people", "ou=groups")).await?;
    until_failing(&server, true).await?;
    ensure!(!is_disabled(&server, "u1").await?);

    reload(&server, &right).await?;
    until("u4 is disabled", async || is_disabled(&server, "u4").await).await?;
    let old = failure(&server, "anna", PASSWORD).await?;
    ensure!(old.contains("not-authorized"), "{old}");
    let mut anna =
        Client::log_in(Transport::Direct, &server, ("anna", IN_DIRECTORY), "desk").await?;
    anna.send(b"<presence/>").await?;
    gets(&mut anna, "anna").await?;
    assert_eq!(token_login(&server, &token).await?, "success");
    bot.barrier().await?;
    passwords_cannot_be_set(&server, &mut anna).await?;

    for (user, expected) in [(None, false), (Some("anna"), false), (Some("bot"), true)] {
        assert_eq!(is_offered_scram(&server, user).await?, expected, "{user:?}");
    }
    let listed = right.replace("['bot']", "['bot', 'u4']\noffer_scram = 'always'");
    reload(&server, &listed).await?;
    ensure!(is_offered_scram(&server, None).await?);
    until(
        "u4 is back",
        async || Ok(!is_disabled(&server, "u4").await?),
    )
    .await?;
    online(&server, "u4").await.map(drop)
}

#[tokio::test]
async fn an_account_whose_user_chose_its_name_waits_for_the_administrator() -> Result<()> {
    let slapd = directory(&["bert"])?;
    slapd.add_user("anna", IN_DIRECTORY)?;
    let short_passwords = "registration.password_min_characters = 6\n[federation]";
    let server = Server::start(Kind::Eider, short_passwords)?;
    server.add_accounts(&["bert".to_owned()], PASSWORD).await?;
    ensure!(register_by_invitation(&server, "anna", PASSWORD).await?);
    let (mut phone, token) = with_token(&server).await?;
    phone.close().await?;

    // Neither the invitee nor the directory's Anna gets in, because they may be two people.
    reload(&server, &config(&slapd, "recheck_seconds = 1")).await?;
    until("anna is disabled", async || {
        is_disabled(&server, "anna").await
    })
    .await?;
    failure(&server, "anna", IN_DIRECTORY).await?;
    assert_ne!(token_login(&server, &token).await?, "success");
    refused(&server, "user test anna@localhost", "eider user rebind").await?;
    online(&server, "bert").await?;

    run(&server, "user rebind localhost --include-disabled", "").await?;
    Client::log_in(Transport::Direct, &server, ("anna", IN_DIRECTORY), "desk").await?;
    assert_eq!(token_login(&server, &token).await?, "success");
    Ok(())
}

/// Starts a host without a source. Anna's account is as version 0.6.0 leaves a registration: not trusted, and without a record
/// of who has chosen its name.
async fn with_old_registration() -> Result<Server> {
    let server = Server::start(Kind::Eider, "[federation]")?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    run(&server, "user set anna@localhost --trust ordinary", "").await?;
    Ok(server)
}

#[tokio::test]
async fn an_old_registration_waits_for_the_administrator_too() -> Result<()> {
    let server = with_old_registration().await?;
    // This source has no ids, so the account has no subject even after `rebind`.
    let file = server.directory.join("people");
    let people = "CREATE TABLE people (name); INSERT INTO people VALUES ('anna'), ('bert')";
    rusqlite::Connection::open(&file)?.execute_batch(people)?;
    let query = format!("SELECT '{BCRYPT_OF_PENCIL}' AS password FROM people WHERE name = $1");
    let with_source = format!(
        "[[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'sql'\nrecheck_seconds = 0\ntimeout_ms = 20000\n\
         sql = {{ path = {file:?}, query = {query:?} }}"
    );
    reload(&server, &with_source).await?;
    online(&server, "bert").await?;

    // A restart is no upgrade.
    server.terminate()?;
    server.run()?;
    let refusal = failure(&server, "anna", PASSWORD).await?;
    ensure!(refusal.contains("somebody else"), "{refusal}");
    refused(&server, "user test anna@localhost", "eider user rebind").await?;

    run(&server, "user rebind anna@localhost", "").await?;
    online(&server, "anna").await.map(drop)
}

#[tokio::test]
async fn a_source_from_before_the_upgrade_still_binds_old_registrations() -> Result<()> {
    let slapd = directory(&["bert"])?;
    slapd.add_user("anna", IN_DIRECTORY)?;
    let server = with_old_registration().await?;
    reload(&server, &config(&slapd, "recheck_seconds = 0")).await?;
    online(&server, "bert").await?;

    // The next start is the first one after version 0.6.0. Anna has not logged in since the host got its source.
    server.terminate()?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.execute("DELETE FROM meta WHERE key = 'old_sources'", [])?;
    server.run()?;
    Client::log_in(Transport::Direct, &server, ("anna", IN_DIRECTORY), "desk").await?;
    Ok(())
}

#[tokio::test]
async fn a_wrong_base_spares_the_only_account_of_a_host() -> Result<()> {
    let slapd = directory(&["anna"])?;
    let right = config(&slapd, "recheck_seconds = 1");
    let server = Server::start(Kind::Eider, &right)?;
    let mut anna = online(&server, "anna").await?;
    reload(&server, &right.replace("ou=people", "ou=groups")).await?;
    until_failing(&server, true).await?;
    ensure!(!is_disabled(&server, "anna").await?);
    anna.barrier().await.map(drop)
}

#[tokio::test]
async fn the_operator_sees_a_binding_and_the_removal_of_a_source() -> Result<()> {
    let slapd = directory(&[])?;
    slapd.add_user("anna", IN_DIRECTORY)?;
    let server = Server::start(Kind::Eider, "[federation]")?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let without_source = std::fs::read_to_string(server.config_file())?;
    let is_reported = || -> Result<bool> {
        let findings = server.json_rows(&["check", "--no-dns"])?;
        Ok(findings.iter().any(|one| one["id"] == "source-removed"))
    };
    ensure!(!is_reported()?);

    reload(&server, &config(&slapd, "recheck_seconds = 1")).await?;
    until("the binding is audited", async || {
        Ok(run(&server, "audit", "").await?.contains("account-bound"))
    })
    .await?;
    Client::log_in(Transport::Direct, &server, ("anna", IN_DIRECTORY), "desk").await?;
    ensure!(!is_reported()?);

    std::fs::write(server.config_file(), without_source)?;
    run(&server, "reload", "").await?;
    until("the removal is audited", async || {
        Ok(run(&server, "audit", "").await?.contains("source-removed"))
    })
    .await?;
    ensure!(is_reported()?);
    ensure!(
        failure(&server, "anna", PASSWORD)
            .await?
            .contains("not-authorized")
    );

    let confirmed = "[[hosts]]\nname = 'localhost'\n[hosts.source]\nlocal_accounts = ['anna']";
    reload(&server, confirmed).await?;
    ensure!(!is_reported()?);
    online(&server, "anna").await.map(drop)
}

fn has_finding(server: &Server, id: &str) -> Result<bool> {
    let findings = server.json_rows(&["check", "--no-dns"])?;
    Ok(findings.iter().any(|one| one["id"] == id))
}

/// The number of accounts whose password keys an export has.
async fn exported_passwords(server: &Server, name: &str) -> Result<usize> {
    let directory = server.directory.join(name);
    run(server, &format!("export {}", directory.display()), "").await?;
    let (mut pending, mut count) = (vec![directory], 0);
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(std::fs::read_dir(path)?.flatten().map(|entry| entry.path()));
        } else {
            count += std::fs::read_to_string(path)?
                .matches("SCRAM-SHA-256")
                .count();
        }
    }
    Ok(count)
}

#[tokio::test]
async fn removing_a_source_revives_no_password_but_the_upgrade_locks_nobody_out() -> Result<()> {
    let slapd = directory(&[])?;
    slapd.add_user("anna", IN_DIRECTORY)?;
    let server = Server::start(Kind::Eider, "[federation]")?;
    server
        .add_accounts(&["anna", "bert", "bot"].map(str::to_owned), PASSWORD)
        .await?;
    let (without, with) = (
        "[[hosts]]\nname = 'localhost'",
        config(&slapd, "recheck_seconds = 0"),
    );

    // A source that has recognised nobody changes nothing.
    reload(&server, &with).await?;
    reload(&server, without).await?;
    online(&server, "anna").await?;

    // The source is never asked about bert.
    reload(&server, &with).await?;
    Client::log_in(Transport::Direct, &server, ("anna", IN_DIRECTORY), "desk").await?;
    assert_eq!(exported_passwords(&server, "with").await?, 1);
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    let retired = "SELECT count(retired_credentials) = 2 FROM account";
    until("both passwords are retired", async || {
        Ok(database.query_row(retired, [], |row| row.get(0))?)
    })
    .await?;
    reload(&server, without).await?;
    for user in ["anna", "bert"] {
        ensure!(
            failure(&server, user, PASSWORD)
                .await?
                .contains("not-authorized")
        );
    }
    assert_eq!(
        scram(&server, Hash::Sha256, PASSWORD).await?,
        "not-authorized"
    );
    online(&server, "bot").await?;
    assert_eq!(exported_passwords(&server, "without").await?, 1);
    ensure!(!has_finding(&server, "source-old-passwords")?);

    // This is the state in which version 0.6 leaves such a host.
    server.terminate()?;
    database.execute_batch("UPDATE account SET retired_credentials = NULL")?;
    server.run()?;
    online(&server, "anna").await?;
    ensure!(has_finding(&server, "source-old-passwords")?);
    run(&server, "user passwd anna@localhost", "a-new-password").await?;
    ensure!(!has_finding(&server, "source-removed")?);
    Ok(())
}

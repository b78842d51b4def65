//! A new password in the source ends what was obtained with the old one. Only a later change time is a new password.

use anyhow::{Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server, Slapd};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;

use super::reused_names::BCRYPT_OF_PENCIL;
use super::{config, directory, ended, failure, online, token_login, until, with_token};
use crate::commands::run;
use crate::device_passwords::{self, create};
use crate::pages::{act, log_in};

const NEW_PASSWORD: &str = "a-new-password";

/// OpenLDAP records whole seconds, so this waits for the next one.
async fn change_password(slapd: &Slapd, password: &str) -> Result<()> {
    tokio::time::sleep(std::time::Duration::from_millis(1_100)).await;
    slapd.set("anna", "userPassword", Some(password))
}

/// The periodic check finds the change. In a cluster, each step uses another member.
pub async fn scenario(slapd: &Slapd, [first, second, third]: [&Server; 3]) -> Result<()> {
    // OpenLDAP shows no time until the password is first changed.
    slapd.set("anna", "userPassword", Some(PASSWORD))?;
    let (mut session, token) = with_token(first).await?;
    let page = log_in(second, "anna", PASSWORD).await?;
    let device = create(second, page.ticket()?, "Laptop").await?;
    Client::log_in(Transport::Direct, third, ("anna", &device), "laptop").await?;

    change_password(slapd, NEW_PASSWORD).await?;
    assert_eq!(ended(&mut session).await?, "reset");
    assert_eq!(token_login(second, &token).await?, "failure");
    ensure!(
        failure(third, "anna", &device)
            .await?
            .contains("not-authorized")
    );
    act(second, page.ticket()?, "none")
        .await?
        .expect(403, &["has expired"]);

    let (_, token) = device_passwords::with_token(third, NEW_PASSWORD).await?;
    assert_eq!(token_login(first, &token).await?, "success");
    // The login with the new password either ends the others itself, or follows the check that has.
    change_password(slapd, PASSWORD).await?;
    online(second, "anna").await?;
    assert_eq!(token_login(first, &token).await?, "failure");
    Ok(())
}

#[tokio::test]
async fn a_new_password_in_the_directory_ends_all_logins() -> Result<()> {
    let slapd = directory(&["anna"])?;
    let server = Server::start(Kind::Eider, &config(&slapd, "recheck_seconds = 1"))?;
    scenario(&slapd, [&server; 3]).await
}

/// Without periodic checks, each login with the password shows the server the row.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_later_time_in_a_table_ends_logins() -> Result<()> {
    let postgres = Postgres::start(&["fsync=off"])?;
    let dsn = postgres.database("app")?;
    let change = |sql: &str| postgres.sql("app", sql);
    change("CREATE TABLE people AS SELECT 'anna' AS name, NULL::timestamptz AS changed")?;
    let query = format!(
        "SELECT '{BCRYPT_OF_PENCIL}' AS password, changed AS password_changed_at FROM people WHERE name = $1"
    );
    let config = format!(
        "[[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'sql'\nrecheck_seconds = 0\ntimeout_ms = 20000\n\
         sql = {{ dsn = '{dsn}', query = {query:?} }}"
    );
    let server = Server::start(Kind::Eider, &config)?;
    let (mut phone, token) = with_token(&server).await?;

    // A first time, a missing one, an older one, and the first again.
    for time in ["'2020-05-05'", "NULL", "'2020-05-04'", "'2020-05-05'"] {
        change(&format!("UPDATE people SET changed = {time}"))?;
        online(&server, "anna").await?;
        phone.barrier().await?;
    }
    change("ALTER TABLE people RENAME TO away")?;
    ensure!(
        failure(&server, "anna", PASSWORD)
            .await?
            .contains("internal-server-error")
    );
    phone.barrier().await?;
    change("ALTER TABLE away RENAME TO people")?;

    change("UPDATE people SET changed = '2020-05-05 00:00:00.5'")?;
    let mut desk = online(&server, "anna").await?;
    assert_eq!(ended(&mut phone).await?, "reset");
    assert_eq!(token_login(&server, &token).await?, "failure");
    until("the change is audited", async || {
        Ok(run(&server, "audit", "").await?.contains("logins-ended"))
    })
    .await?;
    // The same change ends nothing a second time.
    with_token(&server).await?;
    desk.barrier().await.map(drop)
}

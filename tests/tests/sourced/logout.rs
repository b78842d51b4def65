//! People who are disabled in the source, or removed from it, are logged out. They come back with their data.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server, Slapd};
use eider_tests::scripts::run::PASSWORD;

use super::{
    config, directory, ended, gets, is_disabled, online, say, token_login, until, with_token,
};
use crate::commands::run;
use crate::device_passwords::by_token;
use crate::web::web_reply;

async fn account_page(server: &Server, form: &str) -> Result<String> {
    let length = form.len();
    let request = format!("POST /account HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{form}");
    web_reply(server, &[], &request, "").await
}

/// The entry keeps its permanent id.
fn rename(slapd: &Slapd, from: &str, to: &str) -> Result<()> {
    let dn = Slapd::dn(from);
    slapd.change(&format!(
        "dn: {dn}\nchangetype: modrdn\nnewrdn: uid={to}\ndeleteoldrdn: 1\n"
    ))
}

pub async fn scenario(slapd: &Slapd, [first, second, third]: [&Server; 3]) -> Result<()> {
    let (mut phone, token) = with_token(first).await?;
    phone.cut();
    let (mut anna, mut bert) = (online(second, "anna").await?, online(third, "bert").await?);
    let (mut carl, mut zoe) = (online(first, "carl").await?, online(second, "zoe").await?);
    let login = format!("action=login&address=anna&password={PASSWORD}");
    let page = account_page(third, &login).await?;
    let ticket = page.split("name='ticket' value='").nth(1);
    let ticket = ticket.and_then(|rest| rest.split('\'').next());
    let visit = format!("ticket={}", ticket.unwrap_or_default());
    ensure!(
        account_page(third, &visit).await?.contains(" 200 OK"),
        "{page}"
    );
    ensure!(!page.contains("new_password"), "{page}");
    // The directory would accept an empty password.
    let page = account_page(third, "action=login&address=anna&password=").await?;
    ensure!(page.contains("password is wrong"), "{page}");
    let refusal = super::failure(third, "anna", "").await?;
    ensure!(refusal.contains("malformed-request"), "{refusal}");

    slapd.disable("anna", true)?;
    slapd.disable("bert", true)?;
    rename(slapd, "zoe", "away")?;
    for client in [&mut anna, &mut bert, &mut zoe] {
        assert_eq!(ended(client).await?, "not-authorized");
    }
    until("the resumable session ends", async || {
        Ok(!run(first, "session list", "").await?.contains("anna@"))
    })
    .await?;
    assert_eq!(token_login(third, &token).await?, "failure");
    ensure!(account_page(third, &visit).await?.contains(" 403 "));
    say(&mut carl, "anna").await?;
    carl.barrier().await?;

    run(second, "user disable bert@localhost", "").await?;
    slapd.disable("bert", false)?;
    slapd.disable("anna", false)?;
    gets(&mut online(third, "anna").await?, "anna").await?;
    assert_eq!(token_login(first, &token).await?, "failure");
    rename(slapd, "away", "zoe")?;
    until("zoe is enabled without a login", async || {
        Ok(!is_disabled(first, "zoe").await?)
    })
    .await?;
    let refusal = super::failure(third, "bert", PASSWORD).await?;
    ensure!(refusal.contains("account-disabled"), "{refusal}");
    ensure!(is_disabled(first, "bert").await?);
    carl.close().await
}

#[tokio::test]
async fn a_clear_no_logs_somebody_out_until_the_source_says_yes() -> Result<()> {
    let slapd = directory(&["anna", "bert", "carl", "zoe"])?;
    let server = Server::start(Kind::Eider, &config(&slapd, "recheck_seconds = 1"))?;
    scenario(&slapd, [&server; 3]).await
}

#[tokio::test]
async fn an_erasure_logs_out_the_devices_of_somebody_whom_the_source_has_disabled() -> Result<()> {
    for is_removed_first in [false, true] {
        let slapd = directory(&["anna", "bert"])?;
        let server = Server::start(Kind::Eider, &config(&slapd, "recheck_seconds = 1"))?;
        let (mut phone, token) = with_token(&server).await?;
        let is_logged_out = async || {
            let (_, answer) = by_token(&server, &token, "").await?;
            anyhow::Ok(answer.to_string().contains("<logged-out"))
        };
        slapd.disable("anna", true)?;
        ended(&mut phone).await?;
        if is_removed_first {
            run(&server, "user remove anna@localhost", "").await?;
        }
        ensure!(!is_logged_out().await?);

        run(&server, "user erase anna@localhost", "").await?;
        ensure!(is_logged_out().await?);
    }
    Ok(())
}

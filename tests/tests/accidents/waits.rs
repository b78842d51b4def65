//! Each wait ends: by a command, or when its time has passed.

use anyhow::{Result, ensure};

use super::data;
use super::site::{HOUR, Site, Store, YEAR};
use crate::commands::run;
use crate::uploads::bench::{Browser, log_in};
use crate::waiting::until;

async fn messages(site: &Site<'_>) -> Result<usize> {
    let mut anna = log_in(&site.server, "anna").await?;
    let count = data::archived(&mut anna, "anna@localhost").await?;
    anna.close().await?;
    Ok(count)
}

async fn until_audited(site: &Site<'_>, operation: &str) -> Result<()> {
    until(operation, async || {
        Ok(run(&site.server, "audit", "").await?.contains(operation))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_ends_the_wait_of_a_lower_quota() -> Result<()> {
    let site = Site::start(None, Store::DataDirectory)?;
    data::fill(&site).await?;
    site.server.change_config("archive.quota_messages = 1")?;
    let said = run(&site.server, "reload", "").await?;
    ensure!(
        said.contains("deletions wait for 72 hours") && said.contains("messages: "),
        "{said}"
    );
    until("the alert", async || {
        Ok(run(&site.server, "alert list", "")
            .await?
            .contains("deletions-waiting"))
    })
    .await?;
    ensure!(messages(&site).await? == 3);

    run(&site.server, "storage confirm-deletions", "").await?;
    until_audited(&site, "messages-expired").await?;
    ensure!(messages(&site).await? < 3);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_is_followed_after_72_hours_despite_a_restart() -> Result<()> {
    let site = Site::start(None, Store::DataDirectory)?;
    let filled = data::fill(&site).await?;
    site.stop();
    site.set_clock(2 * YEAR)?;
    site.pass_hours(48).await?;
    site.stop();
    let audit = run(&site.server, "audit", "").await?;
    ensure!(!audit.contains("-expired"), "{audit}");

    site.pass_hours(36).await?;
    for operation in ["deletions-resumed", "messages-expired", "files-deleted"] {
        until_audited(&site, operation).await?;
    }
    site.stop();
    site.set_clock(0)?;
    site.server.run()?;
    let browser = Browser::new(&site.server, None)?;
    ensure!(browser.get(&filled.files[0], "").await?.status == 404);
    ensure!(messages(&site).await? == 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expired_user_keeps_her_devices_at_first() -> Result<()> {
    let site = Site::start(None, Store::DataDirectory)?;
    let filled = data::fill(&site).await?;
    site.slapd.set("anna", "shadowExpire", Some("1"))?;
    until_audited(&site, "accounts-rechecked").await?;
    site.pass_hours(48).await?;
    ensure!(!data::has_device(&site, &filled).await?);

    site.slapd.set("anna", "shadowExpire", None)?;
    log_in(&site.server, "anna").await?;
    ensure!(data::has_device(&site, &filled).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_absent_user_loses_her_devices_after_seven_days() -> Result<()> {
    let site = Site::start(None, Store::DataDirectory)?;
    let filled = data::fill(&site).await?;
    site.misplace_entries(true)?;
    until_audited(&site, "accounts-rechecked").await?;
    site.set_clock(6 * 24 * HOUR)?;
    site.pass_hours(36).await?;
    until("the devices are revoked", async || {
        Ok(run(&site.server, "--json audit", "")
            .await?
            .contains("revoked"))
    })
    .await?;

    site.misplace_entries(false)?;
    log_in(&site.server, "anna").await?;
    ensure!(!data::has_device(&site, &filled).await?);
    Ok(())
}

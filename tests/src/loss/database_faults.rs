//! Faults of a single server's PostgreSQL: crashes, and promotions of a standby.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use raft_store::random::{Random as _, Seeded};
use tokio::time::Instant;

use super::crowd::Crowd;
use crate::load::server::Site;

/// How long it may take until messages are stored again after a standby's promotion.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(60);

/// Kills PostgreSQL `kills` times while the server keeps running.
pub async fn kill_database(
    site: &mut Site,
    crowd: &Crowd,
    kills: u32,
    random: &Seeded,
) -> Result<u32> {
    let postgres = site
        .postgres
        .as_mut()
        .context("this fault needs PostgreSQL")?;
    crowd.expect_refusals().await?;
    for kill in 0..kills {
        // Every second kill waits for traffic, however slow the machine is. The others may hit a server that is reconnecting.
        if kill % 2 == 0 {
            crowd.wait_for_answers().await?;
        }
        tokio::time::sleep(Duration::from_millis(500 + random.below(1_500))).await;
        postgres.crash().await?;
    }
    Ok(kills)
}

/// Promotes a standby repeatedly while the server keeps running, and prints the time until messages are stored again.
pub async fn promote(
    site: &mut Site,
    crowd: &Crowd,
    promotions: u32,
    random: &Seeded,
) -> Result<u32> {
    let primary = site.postgres.as_mut();
    let primary = primary.context("this fault needs PostgreSQL")?;
    crowd.expect_refusals().await?;
    for promotion in 0..promotions {
        let standby = primary.standby().await?;
        tokio::time::sleep(Duration::from_millis(500 + random.below(1_500))).await;
        let old_keeps_running = promotion % 2 == 1;
        let begun = Instant::now();
        if !old_keeps_running {
            primary.kill();
        }
        standby.query_number("SELECT 1 FROM pg_promote()").await?;
        let stored = "SELECT count(*) FROM archive";
        let before = standby.query_number_in("eider", stored).await?;
        while standby.query_number_in("eider", stored).await? == before {
            ensure!(
                begun.elapsed() < PROMOTION_TIMEOUT,
                "nothing is stored any more"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let old = if old_keeps_running {
            "goes on"
        } else {
            "was killed"
        };
        let outage_ms = begun.elapsed().as_millis();
        println!("    the old primary {old}: messages are stored again after {outage_ms} ms");
        if old_keeps_running {
            // Give Eider time to check the old primary, and to reconnect to it by mistake.
            tokio::time::sleep(Duration::from_secs(5)).await;
            let count_lingering = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'eider'
                         AND wait_event IS DISTINCT FROM 'SyncRep' AND backend_start < now() - interval '4 s'";
            let lingering = primary.query_number(count_lingering).await?;
            ensure!(
                lingering == 0,
                "{lingering} connections stay at the old primary"
            );
            primary.kill();
        }
        *primary = standby;
    }
    Ok(promotions)
}

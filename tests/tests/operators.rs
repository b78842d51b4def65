//! Tests that operators get the same view of a cluster from every member.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Server};
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::task::block_in_place;

/// The timeout for a change to become visible on all members.
const SEEN: Duration = Duration::from_secs(60);
/// The polling interval.
const LOOK: Duration = Duration::from_millis(100);

/// Waits until the findings of `eider check` about members are exactly `wanted`.
fn finds(server: &Server, wanted: &[&str]) -> Result<()> {
    let began = Instant::now();
    loop {
        let all = server.json_rows(&["check", "--no-dns"])?;
        let found: Vec<_> = all
            .iter()
            .filter_map(|finding| finding["id"].as_str())
            .filter(|id| id.contains("member") || *id == "nobody-serves")
            .collect();
        if found == wanted {
            return Ok(());
        }
        ensure!(began.elapsed() < SEEN, "not {wanted:?}, but {all:?}");
        std::thread::sleep(LOOK);
    }
}

fn reload(server: &Server) -> Result<()> {
    ensure!(!server.json_rows(&["reload"])?.is_empty(), "no reload");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_member_tells_how_all_are() -> Result<()> {
    block_in_place(look)
}

fn look() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    cluster.wait_until_fault_tolerant()?;
    let everywhere = |wanted: &[&str]| {
        let mut members = cluster.members.iter().filter(|member| member.runs());
        members.try_for_each(|member| finds(member, wanted))
    };
    everywhere(&[])?;
    let mut serving = 0;
    for member in &cluster.members {
        let metrics = Handle::current().block_on(member.metrics())?;
        // `deaths_borne` is the number of failures that the cluster tolerates, and `members_unheard` counts unreachable members.
        for level in ["members_up{} 3", "deaths_borne{} 1", "members_unheard{} 0"] {
            let shown = metrics.contains(&format!("eider_cluster_{level}"));
            ensure!(shown, "{level} is not in {metrics}");
        }
        // `eider_cluster_serves` is 1 on the keeper.
        serving += usize::from(metrics.contains("eider_cluster_serves{} 1"));
        let status = member.json_rows(&["cluster", "status"])?;
        let status = status.first().context("no status")?;
        ensure!(status["next"].is_string(), "what comes next? {status}");
        let members = status["members"].as_array().context("no members")?;
        let is_known = |one: &Value| one["version"].is_string() && one["behind"].is_u64();
        let all = members.len() == cluster.members.len() && members.iter().all(is_known);
        ensure!(all, "not all is known of all: {status}");
    }
    ensure!(serving == 1, "{serving} members serve the accounts");

    let odd = &cluster.members[1];
    odd.change_config("archive.retention_days = 9")?;
    reload(odd)?;
    everywhere(&["member-configuration"])?;
    odd.change_config("archive.retention_days = 0")?;
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let folder = odd
        .config_file()
        .with_file_name("data")
        .join("certificates");
    let both = format!("{}{}", made.cert.pem(), made.signing_key.serialize_pem());
    std::fs::write(folder.join("localhost.pem"), both)?;
    reload(odd)?;
    everywhere(&["member-certificate"])?;

    odd.kill();
    // The first finding means that the cluster cannot tolerate another failure.
    everywhere(&["no-member-may-end", "member-down"])?;
    // A change behind the back of the running members is refused.
    let refused = odd.json_rows(&["room", "set", "cave@conference.localhost", "roomname=Cave"])?;
    let refused = refused.first().context("no answer")?.to_string();
    ensure!(
        refused.contains("members of the cluster are running"),
        "{refused}"
    );
    Ok(())
}

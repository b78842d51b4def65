//! Tests that operators get the same view of a cluster from every member, and learn of edits that are not in effect.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::task::block_in_place;

/// The timeout for a change to become visible on all members.
const SEEN: Duration = Duration::from_secs(60);
/// The polling interval.
const LOOK: Duration = Duration::from_millis(100);

/// Waits until the findings of `eider check` about members and reloads are exactly `wanted`.
fn finds(server: &Server, wanted: &[&str]) -> Result<()> {
    let began = Instant::now();
    loop {
        let all = server.json_rows(&["check", "--no-dns"])?;
        let found: Vec<_> = all
            .iter()
            .filter_map(|finding| finding["id"].as_str())
            .filter(|id| {
                id.contains("member") || id.starts_with("configuration-n") || *id == "nobody-serves"
            })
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

/// An invalid file is reported at the other members, and does not keep them from reloading.
fn edit_one_file_badly(cluster: &Cluster) -> Result<()> {
    let (asked, odd) = (&cluster.members[0], &cluster.members[1]);
    let valid = std::fs::read(odd.config_file())?;
    odd.change_config("archive.no_such_option = 1")?;
    finds(
        asked,
        &["member-configuration", "configuration-not-reloaded"],
    )?;
    let output = asked.command_line()?.args(["reload", "--all"]).output()?;
    let (printed, errors) = (
        String::from_utf8(output.stdout)?,
        String::from_utf8(output.stderr)?,
    );
    ensure!(
        printed.matches("certificates reloaded").count() == 2,
        "{printed}"
    );
    ensure!(
        output.status.code() == Some(6) && errors.contains("no_such_option"),
        "{errors}"
    );
    Ok(std::fs::write(odd.config_file(), valid)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edit_is_reported_until_it_is_in_effect() -> Result<()> {
    let server = Server::start(Kind::Eider, "logging.format = 'json'")?;
    let text = std::fs::read_to_string(server.config_file())?;
    std::fs::write(
        server.config_file(),
        format!("# A comment changes nothing.\n{text}"),
    )?;
    finds(&server, &[])?;
    server.change_config("archive.retention_days = 9\nworker_threads = 1")?;
    finds(&server, &["configuration-not-reloaded"])?;
    server.json_rows(&["reload", "--all"])?;
    finds(&server, &["configuration-needs-restart"])?;
    server.terminate()?;
    server.run()?;
    finds(&server, &[])?;

    // Log collectors read this field as an address.
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let mut anna = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    anna.barrier().await?;
    let log = server.log_of_run();
    let started = log.lines().find(|line| line.contains("session started"));
    let started: Value = serde_json::from_str(started.context("no session")?)?;
    ensure!(started["fields"]["peer"] == "127.0.0.1", "{started}");
    Ok(())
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
        for level in ["members_up 3", "deaths_borne 1", "members_unheard 0"] {
            let shown = metrics.contains(&format!("\neider_cluster_{level}"));
            ensure!(shown, "{level} is not in {metrics}");
        }
        // `eider_cluster_serves` is 1 on the keeper.
        serving += usize::from(metrics.contains("\neider_cluster_serves 1"));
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
    everywhere(&["configuration-not-reloaded"])?;
    let reloaded = cluster.members[0].json_rows(&["reload", "--all"])?;
    let changed = reloaded
        .iter()
        .filter(|one| one["applied"][0] == "archive.retention_days");
    let changed = Vec::from_iter(changed.map(|one| one["member"].as_str()));
    let id = Handle::current().block_on(cluster.id_of(1))?;
    ensure!(
        reloaded.len() == 3 && changed == [Some(id.as_str())],
        "{reloaded:?}"
    );
    everywhere(&["member-configuration"])?;
    edit_one_file_badly(&cluster)?;
    // Each member may have its own value of the second option.
    odd.change_config("archive.retention_days = 0\nadmin.host_names = ['odd.example']")?;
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

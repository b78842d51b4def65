//! Tests cloud deployments: rotated secrets, and members that leave when their instance is
//! terminated.
//!
//! `Cloud` is a local mock of the AWS APIs and of one instance's metadata service. An autoscaling group has two lifecycle hooks:
//! `begins` for the launch, and `ends` for the termination. "The machine counts" once its member has completed `begins`.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cloud, Cluster, Kind, Server, temporary_directory};
use eider_tests::scripts::client::Client;
use serde_json::{Value, json};

use crate::waiting::until_within;

/// A generous timeout for each wait.
const TIMEOUT: Duration = Duration::from_secs(120);
const SECRET: &str = "arn:aws:secretsmanager:eu-west-1:123456789012:secret:database-AbCdEf";

async fn log_in(server: &Server) -> Result<Client> {
    let mut client = Client::connect(server, "anna", true).await?;
    client.open().await?;
    client.authenticate("pencil").await?;
    client.bind("phone").await?;
    Ok(client)
}

/// Also checks that the first account is created from its own secret, and that commands work
/// without AWS credentials.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_database_gets_another_password() -> Result<()> {
    let (cloud, postgres) = (Cloud::start()?, Postgres::start(&["fsync=off"])?);
    postgres.add_role("managed", "first")?;
    let url = postgres.database("eider")?.replace("postgres@", "managed@");
    cloud.set_secret(
        SECRET,
        &json!({ "password": "first", "port": 5432 }).to_string(),
    );
    cloud.set_secret(&format!("{SECRET}-anna"), "pencil");

    let server = Server::start(Kind::Eider, "")?;
    server.terminate()?;
    // A used data directory refuses an empty database.
    std::fs::remove_file(server.directory.join("data/owner"))?;
    server.environment(cloud.environment());
    server.change_config(&format!(
        "[storage]\nengine = 'postgres'\ndsn = '{url}'\npassword = 'aws-secret:{SECRET}#password'\n\
         [first_account]\naddress = 'anna@localhost'\npassword = 'aws-secret:{SECRET}-anna'\n"
    ))?;
    server.run()?;
    until_within(TIMEOUT, "the first account can log in", async || {
        Ok(log_in(&server).await.is_ok())
    })
    .await?;
    let mut client = log_in(&server).await?;

    postgres.sql("postgres", "ALTER ROLE managed PASSWORD 'second'")?;
    cloud.set_secret(SECRET, &json!({ "password": "second" }).to_string());
    let terminate_backends =
        "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE usename = 'managed'";
    ensure!(postgres.sql("postgres", terminate_backends)? != "0");
    until_within(TIMEOUT, "the server is ready again", async || {
        Ok(server.fetch("/readyz").await?.contains(" 200 "))
    })
    .await?;
    // The client is still connected, and requests that need the database work.
    client
        .send(b"<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>")
        .await?;
    client.until(|node| node.attr("id") == Some("r")).await?;
    log_in(&server).await?;

    // Commands for a running server do not need its secrets.
    drop(cloud);
    let status = ["status"].map(str::to_owned);
    ensure!(server.command(&status, "").await?.contains("ready"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotated_dsn_changes_the_password_but_not_the_database() -> Result<()> {
    let postgres = Postgres::start(&["fsync=off"])?;
    postgres.add_role("managed", "first")?;
    let url = postgres
        .database("eider")?
        .replace("postgres@", "managed:first@");
    let config = |url: &str| format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::start(Kind::Eider, &config(&url))?;
    server.add_accounts(&["anna".to_owned()], "pencil").await?;
    server.change_config(&config(
        &url.replace(":first@", ":second@")
            .replace("/eider", "/other"),
    ))?;
    postgres.sql("postgres", "ALTER ROLE managed PASSWORD 'second'")?;
    let terminate_backends = "SELECT count(pg_terminate_backend(pid, 20000)) FROM pg_stat_activity WHERE usename = 'managed'";
    ensure!(postgres.sql("postgres", terminate_backends)? != "0");
    until_within(TIMEOUT, "anna can log in", async || {
        Ok(log_in(&server).await.is_ok())
    })
    .await
}

/// The start fails and names the missing secret. The next start succeeds once it exists.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_comes_late() -> Result<()> {
    let (cloud, server) = (Cloud::start()?, Server::plan(Kind::Eider, "")?);
    server.environment(cloud.environment());
    server.change_config(&format!(
        "[first_account]\naddress = 'anna@localhost'\npassword = 'aws-secret:{SECRET}'"
    ))?;
    let refused = server.run().err().context("it starts without its secret")?;
    let refused = refused.to_string();
    for expected in [
        "exit status: 6",
        "first_account.password",
        "ResourceNotFoundException",
    ] {
        ensure!(refused.contains(expected), "no {expected} in {refused}");
    }
    cloud.set_secret(SECRET, "pencil");
    server.run()?;
    until_within(TIMEOUT, "the first account can log in", async || {
        Ok(log_in(&server).await.is_ok())
    })
    .await
}

/// The log explains why the lifecycle hook cannot be completed, and a hook that is created later is
/// used.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hook_comes_late() -> Result<()> {
    let postgres = Postgres::start(&["fsync=off", "max_connections=300"])?;
    let cluster = Cluster::plan(postgres.into(), 1, "")?;
    let (cloud, member) = (Cloud::start()?, &cluster.members[0]);
    cloud.reject_hook_requests(true);
    member.environment(cloud.environment());
    member.change_config("[cluster]\ncloud_provider = 'aws'\nautoscaling_group = 'chat'")?;
    cluster.run(&[0])?;
    until_within(TIMEOUT, "the log says why", async || {
        Ok(member.log_of_run().contains("No hook of this name"))
    })
    .await?;
    ensure!(cloud.hook_requests("CompleteLifecycleAction", "begins") == 0);
    cloud.reject_hook_requests(false);
    until_within(TIMEOUT, "the machine counts", async || {
        Ok(cloud.hook_requests("CompleteLifecycleAction", "begins") == 1)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_logs_the_metric_that_the_scaling_policy_tracks() -> Result<()> {
    let postgres = Postgres::start(&["fsync=off"])?;
    let cluster = Cluster::plan(postgres.into(), 1, "limits.memory_bytes = 200_000_000")?;
    let (cloud, member) = (Cloud::start()?, &cluster.members[0]);
    member.environment(cloud.environment());
    member.change_config("[cluster]\ncloud_provider = 'aws'\nautoscaling_group = 'chat'")?;
    cluster.run(&[0])?;
    until_within(TIMEOUT, "the metric is logged", async || {
        Ok(member.log_of_run().contains("_aws"))
    })
    .await?;
    let log = member.log_of_run();
    let line = log.lines().find(|line| line.contains("_aws"));
    let event: Value = serde_json::from_str(line.context("no line")?)?;
    let declared = &event["_aws"]["CloudWatchMetrics"][0];
    let (metric, dimension) = (&declared["Metrics"][0], &declared["Dimensions"][0][0]);
    let policy = include_str!("../../terraform/aws/scaling.tf");
    for name in [&declared["Namespace"], &metric["Name"], dimension] {
        ensure!(policy.contains(&format!("= {name}\n")), "{name}");
    }
    let value = |name: &Value| &event[name.as_str().unwrap_or_default()];
    let percent = value(&metric["Name"]).as_f64().context("no value")?;
    ensure!(value(dimension) == "chat" && (1.0..100.0).contains(&percent));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_leaves_with_its_machine() -> Result<()> {
    let cluster = Cluster::plan(
        Postgres::start(&["fsync=off", "max_connections=300"])?.into(),
        4,
        "",
    )?;
    let clouds: Vec<Cloud> = cluster
        .members
        .iter()
        .map(|_| Cloud::start())
        .collect::<Result<_>>()?;
    for (member, cloud) in cluster.members.iter().zip(&clouds) {
        cloud.close_hook("begins");
        cloud.close_hook("ends");
        member.environment(cloud.environment());
        member.change_config("[cluster]\ncloud_provider = 'aws'\nautoscaling_group = 'chat'")?;
    }
    cluster.run(&[0, 1, 2, 3])?;
    for cloud in &clouds {
        until_within(TIMEOUT, "the member finds the hook closed", async || {
            Ok(cloud.early_requests("begins") > 0)
        })
        .await?;
        cloud.open_hook("begins");
    }
    for cloud in &clouds {
        until_within(TIMEOUT, "the machine counts", async || {
            Ok(cloud.hook_requests("CompleteLifecycleAction", "begins") == 1)
        })
        .await?;
    }
    cluster.wait_until_fault_tolerant()?;

    // Terminate the keeper, which has the most to hand over.
    let keeper = cluster.await_keeper()?;
    let (member, cloud) = (&cluster.members[keeper], &clouds[keeper]);
    cloud.terminate_instance();
    serves_while_the_hook_is_closed(member, cloud).await?;
    cloud.open_hook("ends");
    until_within(TIMEOUT, "its process has ended", async || {
        member.has_ended()
    })
    .await?;
    ensure!(member.await_exit()? == Some(0), "{}", member.log_of_run());
    ensure!(cloud.hook_requests("RecordLifecycleActionHeartbeat", "ends") > 0);
    ensure!(
        cloud.hook_requests("CompleteLifecycleAction", "ends") == 1,
        "the machine may end"
    );
    let other = &cluster.members[cluster.await_keeper()?];
    until_within(
        TIMEOUT,
        "the others are three, who can do without one",
        async || {
            let status = ["--json", "cluster", "status"].map(str::to_owned);
            let status: Value = serde_json::from_str(&other.command(&status, "").await?)?;
            let members = status["members"].as_array().context("members")?;
            Ok(members.len() == 3 && status["deaths_borne"] == 1)
        },
    )
    .await
}

/// The load balancer still sends clients to a terminated instance until its hook opens.
async fn serves_while_the_hook_is_closed(member: &Server, cloud: &Cloud) -> Result<()> {
    until_within(TIMEOUT, "the member has asked again", async || {
        Ok(cloud.early_requests("ends") > 1)
    })
    .await?;
    let readiness = member.fetch("/readyz").await?;
    ensure!(
        readiness.contains(" 503 ") && readiness.contains("leaving"),
        "{readiness}"
    );
    Client::connect(member, "anna", true).await?.open().await?;
    Ok(())
}

/// Marks the process that runs in a developer's environment, and every value there that must not reach a server.
const AMBIENT: &str = "ambient";
/// The only key that [`Cloud`] accepts.
const KEY: &str = "AKIAEXAMPLE";

/// Runs itself again in an environment full of made-up settings, because a test cannot safely change its own.
#[test]
fn servers_inherit_no_settings_of_the_caller() -> Result<()> {
    if std::env::var_os("EIDER_TESTS_AMBIENT").is_some() {
        return with_ambient_settings();
    }
    let home = temporary_directory()?;
    std::fs::create_dir(home.join(".aws"))?;
    let keys = format!("[default]\naws_access_key_id = {KEY}\naws_secret_access_key = made-up\n");
    for file in [".aws/credentials", ".aws/config"] {
        std::fs::write(home.join(file), &keys)?;
    }
    let nowhere = format!("http://127.0.0.1:0/{AMBIENT}");
    let addresses = [
        "AWS_ENDPOINT_URL",
        "AWS_EC2_METADATA_SERVICE_ENDPOINT",
        "HTTPS_PROXY",
        "http_proxy",
        "all_proxy",
    ];
    let words = [
        "EIDER_TESTS_AMBIENT",
        "EIDER_STORAGE__ENGINE",
        "eider_storage__engine",
        "AWS_SECRET_ACCESS_KEY",
        "PGPASSWORD",
    ];
    let child = Command::new(std::env::current_exe()?)
        .args([
            "--exact",
            "cloud::servers_inherit_no_settings_of_the_caller",
        ])
        .env_clear()
        .envs(std::env::vars_os().filter(|(name, _)| name == "EIDER_BINARY" || name == "TMPDIR"))
        .envs(addresses.map(|name| (name, &nowhere)))
        .envs(words.map(|name| (name, AMBIENT)))
        .env("AWS_ACCESS_KEY_ID", KEY)
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("HOME", &home)
        .output();
    std::fs::remove_dir_all(home)?;
    let output = String::from_utf8(child?.stdout)?;
    ensure!(output.contains(" 1 passed"), "{output}");
    Ok(())
}

fn with_ambient_settings() -> Result<()> {
    let (cloud, server) = (Cloud::start()?, Server::start(Kind::Eider, "")?);
    let id = server.process_id().context("no process")?;
    let inherited = std::fs::read_to_string(format!("/proc/{id}/environ"))?;
    let leaks = inherited.split('\0').filter(|one| one.ends_with(AMBIENT));
    let leaks: Vec<_> = leaks.collect();
    ensure!(leaks.is_empty(), "the server has inherited {leaks:?}");
    server.kill();

    // Keys from the environment, from `~/.aws` or from the metadata service would each unlock this secret.
    cloud.set_secret(SECRET, "pencil");
    server.change_config(&format!(
        "[first_account]\naddress = 'anna@localhost'\npassword = 'aws-secret:{SECRET}'"
    ))?;
    let mut addresses = cloud.environment();
    addresses.retain(|(name, _)| *name != "AWS_EC2_METADATA_DISABLED");
    server.environment(addresses);
    let refused = server.run().err().context("the server has found keys")?;
    let refused = refused.to_string();
    ensure!(refused.contains("first_account.password"), "{refused}");

    server.environment(cloud.environment());
    server.run().context("with the test's own metadata service")
}

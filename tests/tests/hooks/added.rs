//! Hooks that are added at run time: their allowed targets, their host, and the members of a cluster.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Server, Webhook};
use eider_tests::scripts::run::PASSWORD;
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::{fails, listed, online, start};
use crate::commands::run;

const HOSTS: &str = "hosts = [{ name = 'localhost' }, { name = 'other.localhost' }]\n";
const LOOPBACK: &str = "hook_api.networks = ['127.0.0.1/32']\n";

/// A token for localhost reaches the hook app, but neither the configured hook own nor the server's hook numeric.
async fn is_confined_to_its_host(server: &Server, url: &str) -> Result<()> {
    let token = server.token("app --scope all --host localhost").await?;
    let seen = server
        .api(&token, "hook-list?host=localhost", Value::Null)
        .await?
        .body;
    ensure!(
        seen.contains("\"app\"") && !seen.contains("\"own\"") && !seen.contains("numeric"),
        "{seen}"
    );
    let listed: Value = serde_json::from_str(&seen)?;
    let target = listed["result"][0]["target"]
        .as_str()
        .context("no target")?;
    ensure!(
        target.matches('/').count() == 2,
        "a path is shown: {target}"
    );
    for (operation, arguments, status) in [
        (
            "hook-remove",
            json!({ "name": "numeric", "host": "localhost" }),
            404,
        ),
        (
            "hook-test",
            json!({ "name": "own", "host": "localhost" }),
            404,
        ),
        (
            "hook-add",
            json!({ "name": "a", "events": ["login"], "url": url }),
            403,
        ),
        (
            "hook-add",
            json!({ "name": "a", "host": "localhost", "events": ["login"], "command": ["true"] }),
            400,
        ),
    ] {
        let answer = server.api(&token, operation, arguments).await?;
        ensure!(answer.status == status, "{answer:?}");
    }
    Ok(())
}

#[tokio::test]
async fn added_hooks_reach_only_what_the_configuration_allows() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let server = start(&format!("{HOSTS}[[hooks]]\nname = 'own'\nhosts = ['localhost']\nevents = ['report']\ncommand = ['cat']")).await?;
    let add = format!(
        "hook add app --events account --host localhost --url {}",
        hook.url.replace("127.0.0.1", "localhost")
    );
    fails(&server, &add, "hook_api.networks is not set").await?;
    fails(
        &server,
        "hook add app --events account --jid anna@localhost",
        "hook_api.allow_jids",
    )
    .await?;

    server.change_config("hook_api.networks = ['127.0.0.2/32']")?;
    run(&server, "reload", "").await?;
    run(&server, &add, "").await?;
    fails(&server, &add, "already exists").await?;
    let numeric = format!("hook add numeric --events report --url {}", hook.url);
    fails(&server, &numeric, "outside hook_api.networks").await?;
    // An address that was allowed when the hook was added is checked again for each connection.
    server.change_config(LOOPBACK)?;
    run(&server, "reload", "").await?;
    run(&server, &numeric, "").await?;
    server.change_config("hook_api.networks = ['127.0.0.2/32']")?;
    run(&server, "reload", "").await?;
    for name in ["app", "numeric"] {
        fails(
            &server,
            &format!("hook test {name}"),
            "no address in hook_api.networks",
        )
        .await?;
        ensure!(listed(&server, name).await?["failing"] == false);
    }
    ensure!(hook.is_idle());

    is_confined_to_its_host(&server, &hook.url).await?;

    for account in ["carl@other.localhost", "dora@localhost"] {
        run(
            &server,
            &format!("user add {account}"),
            &format!("{PASSWORD}\n"),
        )
        .await?;
    }
    ensure!(listed(&server, "app").await?["pending"] == 1);
    server.change_config(LOOPBACK)?;
    server.kill();
    server.run()?;
    ensure!(hook.call().await?.answer(200, "")["data"]["account"] == "dora@localhost");
    fails(&server, "hook remove own", "defined in the configuration").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_added_hook_reaches_every_member() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let cluster = block_in_place(|| Cluster::start(2, LOOPBACK))?;
    let other = &cluster.members[cluster.other_than(block_in_place(|| cluster.await_keeper())?)];
    let add = format!(
        "--json hook add app --events account,login --timeout-ms 60000 --url {}",
        hook.url
    );
    let added: Value = serde_json::from_str(&run(other, &add, "").await?)?;
    let secret = added["secret"].as_str().context("no secret")?;
    for member in &cluster.members {
        let answering = async {
            let call = hook.call().await?;
            call.verify(secret)?;
            anyhow::Ok(call.answer(200, ""))
        };
        let (_, event) = tokio::try_join!(run(member, "hook test app", ""), answering)?;
        ensure!(event["type"] == "test", "{event}");
    }

    other.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let _anna = online(other, "anna").await?;
    let _held = [hook.call().await?, hook.call().await?];
    for member in &cluster.members {
        let hook = listed(member, "app").await?;
        ensure!(
            hook["pending"] == 2,
            "one stored event, and one in memory: {hook}"
        );
    }
    run(other, "hook remove app", "").await?;
    for member in &cluster.members {
        fails(member, "hook test app", "there is no hook app").await?;
    }
    Ok(())
}

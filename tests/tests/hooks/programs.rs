//! Programs as the target of a hook, and custom commands.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use futures_util::future::select_all;
use serde_json::{Value, json};

use super::{fails, until};
use crate::commands::run;

/// The script of each hook, and the error that it causes.
const BROKEN: [(&str, &str, &str); 5] = [
    ("dies", "read event; exit 3", "ended with exit status: 3"),
    (
        "floods",
        "read event; cat /dev/zero",
        "wrote a line of 65536 bytes or more",
    ),
    ("babbles", "read event; yes", "not a JSON object"),
    (
        "invents",
        r#"read event; yes "{\"id\":\"1\"}""#,
        "an event that it was not sent",
    ),
    (
        "declines",
        r#"sed -u "s/^{/{\"error\":\"busy\",/""#,
        "the program answered: busy",
    ),
];

fn section(name: &str, script: &str) -> String {
    format!(
        "[[hooks]]\nname = '{name}'\nevents = ['report']\ntimeout_ms = 60000\ncommand = ['sh', '-c', '{script}']\n"
    )
}

#[tokio::test]
async fn a_broken_program_is_reported_and_restarted() -> Result<()> {
    let config: String = BROKEN
        .iter()
        .map(|(name, script, _)| section(name, script))
        .collect();
    let server = Server::start(Kind::Eider, &config)?;
    for (name, _, error) in BROKEN {
        fails(&server, &format!("hook test {name}"), error).await?;
    }

    // An event is a valid answer to itself, so cat accepts everything.
    let (repaired, id) = (
        server.directory.join("repaired"),
        server.directory.join("pid"),
    );
    let script = format!(
        "test -e {} && echo $$ > {} && exec cat",
        repaired.display(),
        id.display()
    );
    server.change_config(&section("later", &script))?;
    run(&server, "reload", "").await?;
    fails(&server, "hook test later", "ended with exit status: 1").await?;
    std::fs::write(repaired, "")?;
    until("the restart", async || {
        Ok(run(&server, "hook test later", "").await.is_ok())
    })
    .await?;

    let process = format!("/proc/{}/cmdline", std::fs::read_to_string(id)?.trim());
    server.change_config("hooks = []")?;
    run(&server, "reload", "").await?;
    let is_gone = async || Ok(std::fs::read(&process).unwrap_or_default().is_empty());
    until("the end of the removed hook's program", is_gone).await
}

const COMMANDS: &str = r#"
hosts = [{ name = 'localhost' }, { name = 'other.localhost' }]
[[commands]]
name = 'greet'
command = ['sh', '-c', 'printf "%s, %s\033" "$ARG_WHOM" "$COMMAND_HOST"']
hosts = ['localhost']
arguments = [{ name = 'whom' }]
[[commands]]
name = 'fail'
command = ['sh', '-c', 'echo no disk >&2; exit 4']
[[commands]]
name = 'hang'
command = ['sleep', '1000']
timeout_seconds = 1
[[commands]]
name = 'flood'
command = ['sh', '-c', 'yes | head -c 1000000']
"#;

#[tokio::test]
async fn a_custom_command_without_a_place_is_refused_temporarily() -> Result<()> {
    let config = "[[commands]]\nname = 'wait'\ncommand = ['sleep', '60']\ntimeout_seconds = 60";
    let server = Server::start(Kind::Eider, config)?;
    let token = server.token("app --scope all").await?;

    let call = |_| Box::pin(server.api(&token, "command-run", json!({ "name": "wait" })));
    let (first, _, _) = select_all((0..9).map(call)).await;
    assert_eq!(first?.status, 429);
    // This ends the programs.
    server.terminate().map(drop)
}

#[tokio::test]
async fn custom_commands_run_within_their_limits() -> Result<()> {
    let server = Server::start(Kind::Eider, COMMANDS)?;
    ensure!(run(&server, "run greet whom=$(id) --host localhost", "").await? == "$(id), localhost");
    for (arguments, error) in [
        ("greet whom=a", "needs a host"),
        ("greet --host other.localhost", "offered for the host"),
        ("greet --host localhost", "the argument whom is missing"),
        (
            "greet whom=a path=b --host localhost",
            "has no argument path",
        ),
        ("fail", "exit status: 4: no disk"),
        ("hang", "killed after 1 s"),
        ("other", "there is no command other"),
    ] {
        fails(&server, &format!("run {arguments}"), error).await?;
    }
    let flood: Value = serde_json::from_str(&run(&server, "--json run flood", "").await?)?;
    ensure!(flood["truncated"] == true && flood["output"].as_str().map(str::len) == Some(65_536));

    let token = server.token("app --scope all --host localhost").await?;
    let listed = server
        .api(&token, "command-list?host=localhost", Value::Null)
        .await?;
    ensure!(
        listed.body.contains("greet") && !listed.body.contains("flood"),
        "{listed:?}"
    );
    let request = |name: &str, host: Option<&str>| json!({ "name": name, "host": host, "arguments": { "whom": "Anna" } });
    let greeted = server
        .api(&token, "command-run", request("greet", Some("localhost")))
        .await?;
    ensure!(
        greeted.json()["result"]["output"] == "Anna, localhost",
        "{greeted:?}"
    );
    for (name, host, status) in [
        ("fail", Some("localhost"), 404),
        ("greet", Some("other.localhost"), 403),
        ("greet", None, 403),
    ] {
        let answer = server
            .api(&token, "command-run", request(name, host))
            .await?;
        ensure!(answer.status == status, "{answer:?}");
    }
    Ok(())
}

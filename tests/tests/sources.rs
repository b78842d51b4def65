//! The kinds of account source, against the real programs. Most cases use `eider user test`, which needs no running server.

mod hashes;
mod ldap;
mod rows;
mod table;

use std::io::Write as _;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Kind, Server};

use self::rows::{Row as _, State, WebService};

/// A stopped server with one host. `source` has the lines of `[hosts.source]`.
fn stopped(host: &str, source: &str) -> Result<Server> {
    let config =
        format!("[[hosts]]\nname = '{host}'\n[hosts.source]\ntimeout_ms = 20000\n{source}");
    Server::plan(Kind::Eider, &config)
}

/// Checks that `eider user test` prints this text, and no secret. The password may be empty.
fn expect(server: &Server, user: &str, password: &str, text: &str) -> Result<()> {
    let mut command = server.command_line()?;
    command.args(["user", "test", &format!("{user}@{}", server.domain)]);
    command.args((!password.is_empty()).then_some("--with-password"));
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn()?;
    child
        .stdin
        .take()
        .context("no input")?
        .write_all(password.as_bytes())?;
    let output = child.wait_with_output()?;
    let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(
        printed.contains(text),
        "{user}: {text:?} is not in:\n{printed}"
    );
    let has_passed = matches!(text, "the user exists" | "the password is right");
    ensure!(output.status.success() == has_passed, "{printed}");
    let has_password = !password.is_empty() && printed.contains(password);
    ensure!(!has_password && !printed.contains("-secret"), "{printed}");
    Ok(())
}

/// What `eider check` finds about sources.
fn findings(server: &Server) -> Result<Vec<String>> {
    let all = server.json_rows(&["check", "--no-dns"])?;
    ensure!(!all.is_empty(), "a test server always has findings");
    let lines = all
        .iter()
        .map(|one| format!("{} {}", one["id"], one["what"]));
    Ok(lines.filter(|line| line.starts_with("\"source-")).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_web_services_json_says_that_a_user_is_gone() -> Result<()> {
    let mut service = WebService::start().await?;
    let server = stopped(service.host(), &service.source())?;
    expect(&server, "anna", "", "the user exists")?;
    expect(&server, "dora", "", "the user is disabled")?;
    expect(&server, "anna+user=anna", "", "no such user")?;
    let source = service.source().replace("lookup-secret", "old-secret");
    expect(
        &stopped(service.host(), &source)?,
        "anna",
        "",
        "responded with 401",
    )?;
    service.set(State::Down)?;
    expect(&server, "anna", "", "responded with 404")
}

#[test]
fn a_program_must_give_exactly_one_reply() -> Result<()> {
    let program = |script: &str| {
        let source = format!("kind = 'command'\ncommand.program = ['sh', '-c', '''{script}''']");
        stopped("localhost", &source)
    };
    // Reads one request. Those of this test are shorter than 256 bytes.
    let read = "n=$(head -c 2 | od -An -j1 -tu1); request=$(head -c $n)";
    let (yes, no) = (r"\0\2\0\1", r"\0\2\0\0");

    // It exits after each reply, and the password has colons.
    let once = program(&format!(
        "{read}; case $request in isuser:anna:localhost|auth:anna:localhost:p:w:d) printf \"{yes}\";; *) printf \"{no}\";; esac"
    ))?;
    expect(&once, "anna", "p:w:d", "the password is right")?;
    expect(&once, "anna", "p:w:x", "the password is wrong")?;

    let twice = program(&format!("{read}; printf \"{no}{yes}\"; sleep 60"))?;
    expect(&twice, "anna", "", "other than an extauth reply")?;
    expect(&program("exit 3")?, "anna", "", "exit status: 3")?;

    let careless = program(&format!("{read}; printf \"{yes}\""))?;
    let found = findings(&careless)?;
    assert!(found[0].contains("accepts a random name"), "{found:?}");
    expect(&careless, "anna", "p:w:x", "accepts a random name")
}

#[test]
fn a_doubtful_row_is_a_fault() -> Result<()> {
    let server = stopped("localhost", "")?;
    let file = server.directory.join("people");
    rusqlite::Connection::open(&file)?.execute_batch("CREATE TABLE people (name)")?;
    for (query, text) in [
        (
            "SELECT '!' AS password WHERE $1 = 'anna'",
            "the password is wrong",
        ),
        (
            "SELECT 'pencil' AS password WHERE $1 = 'anna'",
            "neither an argon2",
        ),
        (
            "SELECT '' AS password, 0 AS enabled WHERE $1 = 'anna'",
            "the column enabled",
        ),
        ("SELECT '' AS password UNION ALL SELECT $1", "several rows"),
        (
            "SELECT password FROM users WHERE name = $1",
            "no such table: users",
        ),
    ] {
        let source = format!("kind = 'sql'\nsql = {{ path = {file:?}, query = {query:?} }}");
        expect(&stopped("localhost", &source)?, "anna", "pencil", text)?;
    }
    Ok(())
}

//! What the audit log records, who can read it, and how large it gets.

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::{parse, run};
use rusqlite::Connection;
use serde_json::{Value, json};

use super::{HOSTS, audit_log, eider, expect, is_audited, until};

#[tokio::test]
async fn changes_are_recorded_without_secrets_and_listed_by_host() -> Result<()> {
    let server = Server::plan(Kind::Eider, HOSTS)?;
    eider(&server, "user add anna@two.example").await?;
    server.run()?;
    let token = server.token("app --scope all --host one.example").await?;
    for (account, status) in [
        ("bert@one.example", 200),
        ("bert@one.example", 409),
        ("bert@two.example", 403),
    ] {
        let arguments = json!({ "account": account, "password": "hunter2" });
        expect(
            &server.api(&token, "user-add", arguments).await?,
            status,
            "",
        )?;
    }
    expect(
        &server
            .api(&token, "user-list?host=one.example", Value::Null)
            .await?,
        200,
        "bert",
    )?;
    let expected = [
        "token app api user-add one.example refused",
        "token app api user-add one.example failed",
        "token app api user-add one.example done",
        "system user control-socket token-add one.example done",
        "system user control-socket user-add two.example done",
    ];
    ensure!(
        audit_log(&server)? == expected,
        "{:#?}",
        audit_log(&server)?
    );
    let printed = eider(&server, "audit").await?;
    ensure!(
        printed.contains("api 127.0.0.1") && printed.contains("bert@two.example"),
        "{printed}"
    );
    ensure!(
        !printed.contains("hunter2") && !printed.contains(&token),
        "{printed}"
    );

    let list = async |query: &str| {
        server
            .api(&token, &format!("audit-list?{query}"), Value::Null)
            .await
    };
    expect(&list("limit=9").await?, 403, "all hosts")?;
    expect(&list("host=two.example").await?, 403, "two.example")?;
    let first = list("host=one.example&limit=3").await?.json();
    let last = first["result"][2]["id"]
        .as_str()
        .context("no third entry")?;
    let rest = list(&format!("host=one.example&after={last}"))
        .await?
        .json();
    ensure!(
        rest["result"][0]["operation"] == "token-add" && rest["result"][1].is_null(),
        "{rest}"
    );
    Ok(())
}

#[tokio::test]
async fn ad_hoc_commands_are_recorded() -> Result<()> {
    let server = Server::start(
        Kind::Eider,
        "hosts = [{ name = 'localhost', admins = ['romeo-0@localhost'] }]",
    )?;
    let text = "romeo/orchard logs in
romeo/orchard sends
    <iq type='set' id='c1' to='localhost'>
        <command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#add-user'/>
    </iq>
romeo/orchard gets
    <iq type='result' id='c1' from='localhost'>
        <command xmlns='http://jabber.org/protocol/commands' node='{any}' sessionid='{session}' status='executing'>...</command>
    </iq>
romeo/orchard sends
    <iq type='set' id='c2' to='localhost'>
        <command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#add-user' sessionid='{session}'>
            <x xmlns='jabber:x:data' type='submit'>
                <field var='accountjid'><value>anna@localhost</value></field>
                <field var='password'><value>long enough</value></field>
                <field var='password-verify'><value>long enough</value></field>
            </x>
        </command>
    </iq>
romeo/orchard gets
    <iq type='result' id='c2' from='localhost'>...</iq>
";
    for script in parse::parse("audit", text)? {
        run::run(&script, &server, 0).await?;
    }
    is_audited(&server, "romeo-0@localhost ad-hoc user-add localhost done")
}

#[tokio::test]
async fn the_oldest_entries_beyond_the_limit_are_deleted() -> Result<()> {
    let server = Server::plan(Kind::Eider, "admin.audit_entries = 1000")?;
    eider(&server, "user add anna@localhost").await?;
    let database = Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.execute_batch(
        "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1600)
         INSERT INTO audit_entry (id, at, caller, front_end, operation, arguments, outcome)
         SELECT printf('%022x', i), i, 'somebody', 'api', 'reload', 'null', 'failed' FROM n",
    )?;
    // The failed calls must not push out the oldest entries: those of another host, another operation and a successful call.
    database.execute_batch(
        "UPDATE audit_entry SET host = 'quiet.example' WHERE at = 1;
         UPDATE audit_entry SET operation = 'token-add' WHERE at = 2;
         UPDATE audit_entry SET outcome = 'done' WHERE at = 3",
    )?;
    server.run()?;
    until(async || {
        let sql = "SELECT count(*), min(at) FILTER (WHERE at > 3) FROM audit_entry WHERE caller <> 'server'";
        let left: (i64, i64) = database.query_row(sql, [], |row| Ok((row.get(0)?, row.get(1)?)))?;
        // Those three and the entry of `user add` stay, which leaves room for the 996 entries from 605 to 1,600.
        ensure!(left == (1_000, 605), "{left:?}");
        Ok(())
    })
    .await
}

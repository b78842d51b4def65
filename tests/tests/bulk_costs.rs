//! The statements that operations on many items take for each of them. Only statements that run about once per item are counted,
//! so that background work cannot disturb the result.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::json;
use tokio::task::block_in_place;

use crate::commands::run;
use crate::statement_counts::StatementCounts;

const ITEMS: u32 = 20;
/// Timers run these too, so their number depends on how long the test takes.
const NOT_COUNTED: &str =
    "pg_stat|pg_postmaster|pg_is_in|key_gap|BEGIN|COMMIT|^SELECT value FROM meta WHERE key = ";

/// The statements since the last reset that ran for at least every item, divided by the items. Those of timers are left out.
fn per_item(counts: &StatementCounts) -> Result<(u32, String)> {
    let frequent =
        format!("FROM pg_stat_statements WHERE calls >= {ITEMS} AND query !~ '{NOT_COUNTED}'");
    let sql = |sql: &str| block_in_place(|| counts.database.sql("postgres", sql));
    let sum = sql(&format!(
        "SELECT coalesce(sum(calls / {ITEMS}), 0) {frequent}"
    ))?;
    let list = sql(&format!("SELECT calls, left(query, 100) {frequent}"))?;
    Ok((sum.trim().parse()?, list))
}

async fn until_applied(counts: &StatementCounts) -> Result<()> {
    let sql = "SELECT count(*) FROM group_account WHERE changed > applied /* pg_stat */";
    let began = Instant::now();
    while block_in_place(|| counts.database.sql("eider", sql))?.trim() != "0" {
        ensure!(
            began.elapsed() < Duration::from_secs(120),
            "accounts stay due"
        );
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_names_and_contacts_take_few_statements() -> Result<()> {
    let counts = StatementCounts::start()?;
    let url = counts.database.database("eider")?;
    let config = format!("[storage]\nengine = 'postgres'\ndsn = '{url}'");
    let server = Server::start(Kind::Eider, &config)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let token = server.token("backend --scope all").await?;

    let rows = String::from_iter((0..ITEMS).map(|n| format!("\nu{n},Person {n},Class")));
    let sheet = json!({ "host": "localhost", "text": format!("User name,Name,Group{rows}") });
    counts.reset()?;
    let imported = server.api(&token, "user-import", sheet).await?;
    ensure!(imported.status == 200, "{}", imported.body);
    until_applied(&counts).await?;
    // The keeper's timer may apply some names before their group exists, and those accounts again afterwards.
    let (statements, list) = per_item(&counts)?;
    let repeated = counts.calls("INSERT INTO search_entry")? > u64::from(ITEMS);
    ensure!(
        statements <= if repeated { 40 } else { 30 },
        "{statements}: {list}"
    );

    let add = format!(
        "INSERT INTO account (id, host, localpart, credentials, created_at)
         SELECT n, host, 'v' || n, credentials, created_at FROM account, generate_series(1, {ITEMS}) n WHERE localpart = 'anna';
         INSERT INTO archive_owner (owner) SELECT generate_series(1, {ITEMS});
         INSERT INTO vcard (account, xml, photo_hash)
         SELECT n, '<vCard xmlns=\"vcard-temp\"><FN>Card</FN></vCard>', '' FROM generate_series(1, {ITEMS}) n"
    );
    block_in_place(|| counts.database.sql("eider", &add))?;
    let mut anna = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    let items = String::from_iter((1..=ITEMS).map(|n| format!("<item jid='v{n}@localhost'/>")));
    counts.reset()?;
    let request =
        format!("<iq type='get' id='names'><names xmlns='urn:eider:names:0'>{items}</names></iq>");
    anna.send(request.as_bytes()).await?;
    let answer = anna.until(|node| node.attr("id") == Some("names")).await?;
    ensure!(
        answer.attr("type") == Some("result"),
        "{}",
        answer.summary()
    );
    ensure!(counts.calls("FROM vcard WHERE account")? == 1);

    for n in 1..=ITEMS {
        let arguments = json!({ "account": "anna@localhost", "contact": format!("v{n}@localhost"), "mutual": true });
        let set = server.api(&token, "roster-set", arguments).await?;
        ensure!(set.status == 200, "{}", set.body);
    }
    drop(anna);
    counts.reset()?;
    run(&server, "user remove anna@localhost", "").await?;
    let (statements, list) = per_item(&counts)?;
    ensure!(statements <= 19, "{statements}: {list}");
    Ok(())
}

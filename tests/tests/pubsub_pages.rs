//! A stored notification reads its subscribers' accounts in pages, and still obeys each account's limits and rules.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::Client;
use eider_tests::scripts::run::PASSWORD;
use tokio::task::block_in_place;

use crate::statement_counts::StatementCounts;
use crate::waiting::until;

/// More than one page of 1,000.
const SUBSCRIBERS: u64 = 1_100;

/// Counts how often the lookups for many owners read a whole partition, once the planner knows that the archive is tiny.
const WHOLE_SCANS: &str = "ANALYZE archive;
    SELECT count(*) FROM archive_newest_of(ARRAY(SELECT id FROM account));
    SELECT count(*) FROM archive_debt_bounds(ARRAY(SELECT id FROM account), 100);
    SELECT sum(seq_scan) FROM pg_stat_xact_user_tables JOIN pg_partition_tree('archive') USING (relid)";

async fn log_in(server: &Server) -> Result<Client> {
    let mut owner = Client::connect(server, "owner", true).await?;
    owner.open().await?;
    owner.authenticate(PASSWORD).await?;
    owner.bind("r").await?;
    Ok(owner)
}

async fn request(owner: &mut Client, body: &str) -> Result<()> {
    let iq = format!(
        "<iq type='set' id='q' to='pubsub.localhost'><pubsub xmlns='http://jabber.org/protocol/pubsub'>{body}</pubsub></iq>"
    );
    owner.send(iq.as_bytes()).await?;
    let answer = owner.until(|node| node.attr("id") == Some("q")).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_notifications_read_their_subscribers_in_pages() -> Result<()> {
    let counts = StatementCounts::start()?;
    let dsn = counts.database.database("eider")?;
    let options =
        format!("storage = {{ engine = 'postgres', dsn = '{dsn}' }}\nlimits.offline_messages = 2");
    let server = Server::start(Kind::Eider, &options)?;
    server.add_accounts(&["owner".to_owned()], PASSWORD).await?;
    let mut owner = log_in(&server).await?;
    let creation = "<create node='news'/><configure><x xmlns='jabber:x:data' type='submit'>\
                    <field var='pubsub#notification_type'><value>normal</value></field></x></configure>";
    request(&mut owner, creation).await?;

    // `u1` blocks the service, and `u2` already has as many offline messages as it may.
    let sql = |sql: &str| anyhow::Ok(block_in_place(|| counts.database.sql("eider", sql))?);
    sql(&format!(
        "INSERT INTO account (host, localpart, created_at, credentials)
         SELECT host, 'u' || n, created_at, credentials FROM account, generate_series(1, {SUBSCRIBERS}) n;
         INSERT INTO archive_owner (owner) SELECT id FROM account ON CONFLICT DO NOTHING;
         UPDATE account SET blocked = '[\"pubsub.localhost\"]' WHERE localpart = 'u1';
         INSERT INTO pubsub_subscription (node, jid, subid, state, options)
         SELECT n.id, a.localpart || '@localhost', '1', 'subscribed', '' FROM pubsub_node n, account a
         WHERE n.node = 'news' AND a.localpart <> 'owner'"
    ))?;
    let message = "<message to='u2@localhost'><body>hi</body><no-permanent-store xmlns='urn:xmpp:hints'/></message>";
    owner.send(message.repeat(2).as_bytes()).await?;
    owner.barrier().await?;
    // A restart empties the cache.
    server.terminate()?;
    assert_eq!(sql(WHOLE_SCANS)?.trim().lines().last(), Some("0"));
    server.run()?;
    let mut owner = log_in(&server).await?;

    // The second item shows that the first has left the accounts out of the cache.
    for item in 1..=2 {
        counts.reset()?;
        request(
            &mut owner,
            "<publish node='news'><item><x xmlns='urn:x'/></item></publish>",
        )
        .await?;
        until("all are notified", async || {
            Ok(sql("SELECT count(*) FROM pubsub_event")?.trim() == "0")
        })
        .await?;

        let stored: u64 = sql("SELECT count(*) FROM archive")?.trim().parse()?;
        assert_eq!(stored, 2 + item * (SUBSCRIBERS - 2));
        assert_eq!(counts.calls("a.localpart = ANY")?, 2);
        assert_eq!(counts.calls("FROM archive_debt_bounds(")?, 2);
        // Only a full backlog is read exactly.
        ensure!(counts.calls("FILTER (WHERE s.archived)")? <= 1);
        ensure!(counts.calls("a.localpart = $")? <= 1);
    }
    Ok(())
}

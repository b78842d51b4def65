//! Pubsub and room lists with stored data that a test cannot create by requests, or not quickly.

use anyhow::Result;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::{parse, run};
use rusqlite::Connection;

const STEPS: &str = "define does $who $type $body
    $who sends
        <iq type='$type' id='q' to='pubsub.{host}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>$body</pubsub></iq>
define succeeds $who $body
    does $who set $body
    $who gets
        <iq type='result' id='q'>...</iq>
define shows $who $body
    $who gets
        <iq type='result' id='q'><pubsub xmlns='http://jabber.org/protocol/pubsub'>$body</pubsub></iq>
define hears $who $id
    $who gets
        <message type='headline' id='{any}' from='pubsub.{host}'><event xmlns='http://jabber.org/protocol/pubsub#event'>
            <items node='news'><item id='$id'>...</item></items></event></message>
juliet/r logs in
";

const SETUP: &str = "
succeeds juliet/r <create node='news'/><configure><x xmlns='jabber:x:data' type='submit'><field var='pubsub#publish_model'><value>open</value></field></x></configure>
succeeds juliet/r <create node='closed'/><configure><x xmlns='jabber:x:data' type='submit'><field var='pubsub#access_model'><value>whitelist</value></field></x></configure>
eider room create zoo@conference.{host} --owner {juliet}
";

/// Plays [`SETUP`], runs `sql`, and plays `script`, whose accounts end in `-1`.
async fn play_after(sql: &str, script: &str) -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    for setup in parse::parse("setup", &format!("{STEPS}{SETUP}"))? {
        run::run(&setup, &server, 0).await?;
    }
    Connection::open(server.directory.join("data/eider.sqlite"))?.execute_batch(sql)?;
    for script in parse::parse("pubsub", &format!("{STEPS}{script}"))? {
        run::run(&script, &server, 1).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_subscription_that_is_stored_twice_is_one() -> Result<()> {
    let sql = "INSERT INTO pubsub_subscription (node, jid, subid, state, options)
               SELECT n.id, who.column1 || '-1@localhost', ids.column1, 'subscribed', x''
               FROM pubsub_node n, (VALUES ('anna'), ('bert'), ('carl')) who, (VALUES ('a'), ('b')) ids WHERE n.node = 'news'";
    let script = "anna/r logs in
bert/r logs in
carl/r logs in
does anna/r get <subscriptions/>
shows anna/r <subscriptions><subscription node='news' jid='{anna}' subscription='subscribed' subid='a'/></subscriptions>
succeeds anna/r <unsubscribe node='news' jid='{anna}'/>
succeeds bert/r <unsubscribe node='news' jid='{bert}' subid='b'/>
succeeds juliet/r <publish node='news'><item id='1'><x xmlns='urn:x'/></item></publish>
hears carl/r 1
does carl/r set <subscribe node='news' jid='{carl}'/>
shows carl/r <subscription node='news' jid='{carl}' subscription='subscribed' subid='a'/>
the server has stored
    SELECT 1 FROM pubsub_node WHERE node = 'news' AND subscriptions = 1
";
    play_after(sql, script).await
}

#[tokio::test]
async fn an_interrupted_page_continues_without_repeats() -> Result<()> {
    // The first event looks as if its node had moved while Bert's copy waited for a retry.
    let sql = "CREATE TRIGGER interrupted AFTER INSERT ON pubsub_event WHEN instr(CAST(new.message AS TEXT), 'interrupted') BEGIN
               UPDATE pubsub_event SET told = 'anna-1@localhost' || char(10) || 'carl-1@localhost'; END";
    let script = "anna/r logs in
bert/r logs in
carl/r logs in
succeeds anna/r <subscribe node='news' jid='{anna}'/>
succeeds bert/r <subscribe node='news' jid='{bert}'/>
succeeds carl/r <subscribe node='news' jid='{carl}'/>
succeeds juliet/r <publish node='news'><item id='interrupted'><x xmlns='urn:x'/></item></publish>
succeeds juliet/r <publish node='news'><item id='next'><x xmlns='urn:x'/></item></publish>
hears anna/r next
hears bert/r interrupted
hears bert/r next
hears carl/r next
";
    play_after(sql, script).await
}

#[tokio::test]
async fn hidden_nodes_do_not_make_the_list_look_empty() -> Result<()> {
    let sql = "WITH RECURSIVE numbers (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers WHERE i < 700)
               INSERT INTO pubsub_node (service, node, config, created_at)
               SELECT service, node || i, config, created_at FROM pubsub_node, numbers WHERE node = 'closed'";
    let script = "juliet/r sends
    <iq type='get' id='d' to='pubsub.{host}'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>
juliet/r gets
    <iq type='result' id='d'><query xmlns='http://jabber.org/protocol/disco#items'><item jid='pubsub.{host}' node='news'/></query></iq>
";
    play_after(sql, script).await
}

#[tokio::test]
async fn shortened_lists_of_pending_requests_say_so() -> Result<()> {
    let sql = "WITH RECURSIVE numbers (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers WHERE i < 1000)
               INSERT INTO pubsub_node (service, node, config, created_at)
               SELECT service, node || i, config, created_at FROM pubsub_node, numbers WHERE node = 'closed';
               INSERT INTO pubsub_affiliation (node, jid, state, options) SELECT id, 'juliet-1@localhost', 'owner', x'' FROM pubsub_node;
               INSERT INTO pubsub_subscription (node, jid, subid, state, options)
               SELECT n.id, other.node || '@localhost', 'a', 'pending', x'' FROM pubsub_node n, pubsub_node other WHERE n.node = 'news'";
    let script = "define executes $form
    juliet/r sends
        <iq type='set' id='c' to='pubsub.{host}'><command xmlns='http://jabber.org/protocol/commands'
            node='http://jabber.org/protocol/pubsub#get-pending'>$form</command></iq>
define answers $content
    juliet/r gets
        <iq type='result' id='c'><command xmlns='http://jabber.org/protocol/commands'>...$content</command></iq>
executes {repeat 0 x}
answers <x xmlns='jabber:x:data'>...<instructions>You own too many{any}</instructions></x>
executes <x xmlns='jabber:x:data' type='submit'><field var='pubsub#node'><value>news</value></field></x>
answers <note type='info'>More requests{any}</note>
";
    let requests = "    <message>...</message>\n".repeat(100);
    play_after(sql, &format!("{script}juliet/r gets\n{requests}")).await
}

#[tokio::test]
async fn a_search_finds_the_last_of_many_rooms() -> Result<()> {
    let sql = "UPDATE room SET public = 1;
               WITH RECURSIVE numbers (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers WHERE i < 10000)
               INSERT INTO room (service, name, config, subject, public, persistent, created_at)
               SELECT service, 'room' || i, config, subject, 1, 1, created_at FROM room, numbers";
    let script = "juliet/r sends
    <iq type='get' id='s' to='conference.{host}'><search xmlns='urn:xmpp:channel-search:0:search'><x xmlns='jabber:x:data' type='submit'>
        <field var='FORM_TYPE'><value>urn:xmpp:channel-search:0:search-params</value></field>
        <field var='q'><value>zoo</value></field></x></search></iq>
juliet/r gets
    <iq type='result' id='s'><result xmlns='urn:xmpp:channel-search:0:search'>...<item address='zoo@conference.{host}'>...</item></result></iq>
";
    play_after(sql, script).await
}

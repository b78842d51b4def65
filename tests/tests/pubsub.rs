//! Tests of pubsub and room lists that need stored data which a test cannot create by requests, or not quickly.
//!
//! Each test runs the protocol script `SETUP`, changes the server's SQLite database directly, and then runs its own script. In a
//! script, `define` declares a macro, `{anna}` is an account's bare JID, and `{any}` and `...` match any text and any elements.
//!
//! The script runner appends the script's number to each account name. `SETUP` has the number 0, so `juliet-0` owns the nodes and
//! the room. A test's script has the number 1, so its `{anna}` is `anna-1@localhost` in SQL, and its Juliet is another account,
//! which owns nothing unless the SQL makes it an owner.

use anyhow::Result;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::{parse, run};
use rusqlite::Connection;

/// The macros and the login with which every script starts.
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

/// Creates the node `news`, to which anybody may publish, the node `closed`, which is hidden from strangers, and the room `zoo`.
const SETUP: &str = "
succeeds juliet/r <create node='news'/><configure><x xmlns='jabber:x:data' type='submit'><field var='pubsub#publish_model'><value>open</value></field></x></configure>
succeeds juliet/r <create node='closed'/><configure><x xmlns='jabber:x:data' type='submit'><field var='pubsub#access_model'><value>whitelist</value></field></x></configure>
eider room create zoo@conference.{host} membersonly=0 publicroom=1 --owner {juliet}
";

/// Plays [`SETUP`], runs `sql`, and plays `script`.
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
    // Anna, Bert and Carl are each subscribed twice, with the ids `a` and `b`. The server must show only the first id, notify
    // once, and remove both rows on unsubscribing. In the end, the node counts only Carl's subscription.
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
    // Subscribers are notified in the order of their JIDs, in batches called *pages*. The column `told` of a queued event records
    // the progress: its first line is the JID up to which all were notified, and other lines are later JIDs that were notified
    // too. The trigger makes the first event look as if sending had stopped while Bert's notification waited for a retry, after
    // Anna and Carl had got theirs. So only Bert may get that event.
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
    // The 700 copies of `closed` sort before `news`. The server reads 300 nodes per query, so its first queries find nothing that
    // Juliet may see.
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
    // Juliet gets 1,002 nodes, and `news` as many subscription requests that await her approval. The command `get-pending`
    // (XEP-0060 §8.7) examines at most 1,000 nodes for its form, and sends at most 100 requests, each as a message. The script
    // first executes it without a form: `{repeat 0 x}` is a way to pass an empty argument to the macro.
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
    // The 10,000 new rooms sort before `zoo`, so the search must read through all of them to find it.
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

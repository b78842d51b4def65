//! After a failover, a sleeping device resumes only if it has missed nothing.
//!
//! A *sleeping* device is disconnected, and its session waits to be resumed.
//!
//! Four phones are disconnected when their home crashes. It has just committed a message from Romeo's desktop to Juliet, which
//! no mirror has yet. Only Juliet's phone can resume, because the message is still a delivery debt, and is read from the
//! archive. Romeo's has missed the carbon copy, which nothing sends again. The nurse's queue has overflowed: it holds 64 KiB,
//! and she was sent three headlines of 30,000 bytes, which are not stored. Tybalt's is in a component's room, for which the
//! server cannot check what was missed.
//!
//! The component `push.localhost` serves both as the phones' push service and as the domain of that room.

use std::collections::BTreeMap;

use anyhow::Result;
use eider_tests::harness::Cluster;
use eider_tests::harness::postgres::Postgres;
use eider_tests::scripts::run::{Exchange, PASSWORD, Run};
use tokio::task::block_in_place;

use super::homes::users_at;
use super::push::{play, until_killed};

const CONFIG: &str = "limits = { stanza_bytes = 65536, session_queue_bytes = 65536 }\n[federation]\n\
                      [[components]]\nname = 'push.localhost'\nsecret = 'pencil'\n";
const ACCOUNTS: [&str; 4] = ["romeo", "juliet", "nurse", "tybalt"];
/// Each chat message queues two push events: one clears the chat on the phone of Romeo, and one wakes that of Juliet. The home
/// kills itself before the sixteenth. That is for the message `last`, after its commit and before its carbon copy.
const KILL_POINT: &str = "push-due:16";

/// The script up to the crash. `sleeps` logs a phone in, enables push notifications for it, and drops its connection.
const BEFORE: &str = "
define sleeps $who $presence
    $who logs in with sm, carbons
    $who sends
        $presence
        <iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='push.localhost' node='phone'/></iq>
    $who finds
        <iq type='result' id='e'/>
    $who drops
push.localhost/a connects as component
nurse/phone logs in with sm
nurse/phone drops
romeo/desktop logs in
romeo/desktop sends 3 times
    <message type='headline' to='{nurse}'><body>{repeat 30000 x}</body></message>
everyone settles
sleeps romeo/phone <presence/>
sleeps juliet/phone <presence/>
sleeps tybalt/phone <presence to='hall@push.localhost/Tybalt'><x xmlns='http://jabber.org/protocol/muc'/></presence>
romeo/desktop sends 7 times
    <message type='chat' to='{juliet}'><body>Good night</body></message>
everyone settles
romeo/desktop sends
    <message type='chat' to='{juliet}' id='last'><body>Good night</body></message>
";

/// The script after the failover. `is-refused` tries to resume a phone's session with its id and count, and expects a failure.
const AFTER: &str = "
romeo/desktop drops
juliet/back resumes juliet/phone
juliet/back finds
    <message type='chat' id='last'>...</message>
define is-refused $name
    $name/back logs in with until authenticated
    $name/back sends
        <resume xmlns='urn:xmpp:sm:3' previd='{$name/phone.sm}' h='{$name/phone.h}'/>
    $name/back gets
        <failed xmlns='urn:xmpp:sm:3'>...</failed>
is-refused romeo
is-refused nurse
is-refused tybalt
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mirror_that_lacks_a_message_is_not_resumed() -> Result<()> {
    let database = Postgres::start(&["fsync=off", "max_connections=300"])?;
    let cluster = Cluster::plan(database.into(), 3, CONFIG)?;
    for member in &cluster.members {
        member.kill_at(KILL_POINT);
    }
    block_in_place(|| {
        cluster
            .run(&[0, 1, 2])
            .and_then(|()| cluster.await_keeper())
    })?;
    block_in_place(|| {
        cluster
            .await_balanced()
            .and_then(|_| cluster.wait_until_fault_tolerant())
    })?;
    // The clients connect to the keeper, which serves components, and all accounts have their home on another member. The
    // component therefore stays connected when the home crashes.
    let keeper = cluster.await_keeper()?;
    let home = cluster.other_than(keeper);
    let servers = [&*cluster.members[keeper]];
    let users = users_at(&cluster, home, ACCOUNTS.len()).await?;
    servers[0].add_accounts(&users, PASSWORD).await?;
    let mut run = Run {
        servers: &servers,
        remote: None,
        transport: Default::default(),
        server_cursor: 0,
        values: [("host", "localhost"), ("push.localhost", "push.localhost")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        clients: BTreeMap::new(),
        exchange: Exchange::default(),
    };
    // The user names were chosen for their home, so the scripts' names are mapped to them.
    for (name, user) in ACCOUNTS.into_iter().zip(users) {
        run.values
            .insert(name.to_owned(), format!("{user}@localhost"));
        run.values.insert(format!("{name}.user"), user);
    }
    play(&mut run, BEFORE).await?;
    until_killed(&cluster.members[home]).await?;
    cluster.members[home].kill();
    block_in_place(|| {
        cluster
            .await_keeper()
            .and_then(|_| cluster.await_balanced())
    })?;
    play(&mut run, AFTER).await
}

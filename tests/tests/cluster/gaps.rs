//! After a failover, a sleeping device resumes only if it has missed nothing.
//!
//! The *keeper* is the one member that runs the cluster's singleton services. `Cluster::await_keeper` returns its index.
//!
//! Four phones are disconnected when their home crashes, and only Juliet's can resume: the message that its mirror lacks is still
//! a delivery debt. Romeo's has missed a carbon copy, and the nurse's queue has overflowed. Tybalt's is in a component's room,
//! for which the server cannot check what was missed.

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
/// The home dies at the eighth message for Juliet, between its commit and its carbon copy.
const KILL_POINT: &str = "push-due:8";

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

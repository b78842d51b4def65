//! A session that is resumed after a failover gets the roster and block list changes that its home stored but did not push.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use eider_tests::harness::Cluster;
use eider_tests::scripts::run::{Exchange, PASSWORD, Run};
use tokio::task::block_in_place;

use super::homes::users_at;
use super::push::play;

const BEFORE: &str = "
juliet/phone logs in with sm
define asks $type $payload
    juliet/phone sends
        <iq type='$type' id='q'>$payload</iq>
    juliet/phone finds
        <iq type='result' id='q'>...</iq>
asks get <query xmlns='jabber:iq:roster'/>
asks get <blocklist xmlns='urn:xmpp:blocking'/>
asks set <block xmlns='urn:xmpp:blocking'><item jid='paris@localhost'/></block>
asks set <query xmlns='jabber:iq:roster'><item jid='tybalt@localhost'/></query>
asks set <query xmlns='jabber:iq:roster'><item jid='nurse@localhost'/></query>
asks set <query xmlns='jabber:iq:roster'><item jid='romeo@localhost'/></query>
everyone settles
juliet/phone drops
";

/// The home stores these changes and crashes: Romeo gets a name, and Tybalt is removed, and blocked instead of Paris.
const CHANGES: &str = "
UPDATE roster SET name = 'Romeo', version = (SELECT max(roster_version) + 1 FROM account) WHERE jid = 'romeo@localhost';
INSERT INTO roster_removed (account, jid, version)
    SELECT account, jid, (SELECT max(roster_version) + 2 FROM account) FROM roster WHERE jid = 'tybalt@localhost';
DELETE FROM roster WHERE jid = 'tybalt@localhost';
UPDATE account SET roster_version = roster_version + 2, blocked_version = blocked_version + 1,
    blocked = replace(blocked, 'paris', 'tybalt');
";

/// The nurse's item has not changed, and is not pushed again.
const AFTER: &str = "
juliet/back resumes juliet/phone
juliet/back gets
    <iq type='set' id='{any}'><query xmlns='jabber:iq:roster' ver='{any}'>
        <item jid='romeo@localhost' name='Romeo' subscription='none'/>
    </query></iq>
    <iq type='set' id='{any}'><query xmlns='jabber:iq:roster' ver='{any}'>
        <item jid='tybalt@localhost' subscription='remove'/>
    </query></iq>
    <iq type='set' id='{any}'><unblock xmlns='urn:xmpp:blocking'/></iq>
    <iq type='set' id='{any}'><block xmlns='urn:xmpp:blocking'><item jid='tybalt@localhost'/></block></iq>
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_home_pushes_changes_that_the_mirror_lacks() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let keeper = cluster.await_keeper()?;
    let home = cluster.other_than(keeper);
    let servers = [&*cluster.members[keeper]];
    let users = users_at(&cluster, home, 1).await?;
    servers[0].add_accounts(&users, PASSWORD).await?;
    let values = [
        ("host", "localhost".to_owned()),
        ("juliet", format!("{}@localhost", users[0])),
        ("juliet.user", users[0].clone()),
    ];
    let mut run = Run {
        servers: &servers,
        remote: None,
        transport: Default::default(),
        server_cursor: 0,
        values: values.map(|(name, value)| (name.to_owned(), value)).into(),
        clients: BTreeMap::new(),
        exchange: Exchange::default(),
    };
    play(&mut run, BEFORE).await?;

    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    block_in_place(|| cluster.database.sql(database, CHANGES))?;
    cluster.members[home].kill();
    block_in_place(|| cluster.await_balanced())?;
    play(&mut run, AFTER).await
}

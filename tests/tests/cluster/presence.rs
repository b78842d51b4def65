//! Presence and occupant lists stay correct when homes move or fail.
//!
//! `pin` moves an account's or a room's home to a given member, and waits for the move. A client can be connected to another
//! member than its home. If the home is killed, the session continues from its mirror, and such a client stays connected.
//! `barrier` returns once the server has handled the client's earlier stanzas.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use eider_tests::harness::Cluster;
use eider_tests::scripts::client::{Client, Received, TIMEOUT};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml::Node;
use tokio::task::block_in_place;
use tokio::time::timeout;

use super::homes::{pin, resume_session, until_cut, users_at};
use super::{authenticated, log_in};
use crate::statement_counts::StatementCounts;

/// Logs in a new account at each of two different members, which is also its home.
async fn log_in_at_homes(cluster: &Cluster, members: [usize; 2]) -> Result<[Client; 2]> {
    let users = [
        users_at(cluster, members[0], 1).await?,
        users_at(cluster, members[1], 1).await?,
    ]
    .concat();
    cluster.members[0].add_accounts(&users, PASSWORD).await?;
    Ok([
        log_in(&cluster.members[members[0]], &users[0], PASSWORD).await?,
        log_in(&cluster.members[members[1]], &users[1], PASSWORD).await?,
    ])
}

fn bare_jid(client: &Client) -> String {
    client.jid.split('/').next().unwrap_or_default().to_owned()
}

/// Subscribes `viewer` to the presence of `contact`, which becomes available.
async fn subscribe(viewer: &mut Client, contact: &mut Client) -> Result<()> {
    let request = format!("<presence type='subscribe' to='{}'/>", bare_jid(contact));
    let approval = format!("<presence type='subscribed' to='{}'/>", bare_jid(viewer));
    contact.send(b"<presence/>").await?;
    contact.barrier().await?;
    viewer.send(request.as_bytes()).await?;
    contact
        .until(|node| node.attr("type") == Some("subscribe"))
        .await?;
    contact.send(approval.as_bytes()).await?;
    contact.barrier().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_contacts_home_reads_the_viewers_account_only_if_it_blocks_somebody() -> Result<()> {
    let counts = StatementCounts::start()?;
    let cluster = Cluster::start_on(counts.database.clone(), 2, "")?;
    let [mut viewer, mut contact] = log_in_at_homes(&cluster, [0, 1]).await?;
    subscribe(&mut viewer, &mut contact).await?;

    let mut reads = Vec::new();
    // Each change drops the viewer's account from the caches of both members. The first round fills the other caches.
    for change in ["unblock", "block", "unblock"] {
        let request = format!(
            "<{change} xmlns='urn:xmpp:blocking'><item jid='nurse@elsewhere.invalid'/></{change}>"
        );
        viewer.ask("set", change, &request).await?;
        viewer.send(b"<presence type='unavailable'/>").await?;
        viewer.barrier().await?;

        counts.reset()?;
        viewer.send(b"<presence/>").await?;
        let from = Some(contact.jid.as_str());
        viewer.until(|node| node.attr("from") == from).await?;
        reads.push(counts.calls("a.device_passwords, a.privacy_lists")?);
    }
    ensure!(reads[1..] == [1, 0], "{reads:?} reads of accounts");
    Ok(())
}

/// The next home learns from the session record that it must send unavailable presence for a lost session. Without the record, a
/// crash of the contact's home would leave the contact online for the viewer. A trigger delays the insert, so that presence which
/// did not wait for it would arrive first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn initial_presence_is_shown_only_after_its_session_record_is_stored() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let [mut viewer, mut contact] = log_in_at_homes(&cluster, [0, 1]).await?;
    subscribe(&mut viewer, &mut contact).await?;
    viewer.send(b"<presence/>").await?;
    viewer.barrier().await?;
    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let sql = |sql: &str| block_in_place(|| cluster.database.sql(database, sql));
    sql("CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1); RETURN NEW; END';
         CREATE TRIGGER slow BEFORE INSERT ON session_record FOR EACH ROW EXECUTE FUNCTION slow()")?;
    let (user, _) = contact.jid.split_once('@').context("no localpart")?;
    let mut second = authenticated(&cluster.members[1], user, PASSWORD).await?;
    second.bind("second").await?;
    second.send(b"<presence/>").await?;
    let from = Some(second.jid.as_str());
    viewer.until(|node| node.attr("from") == from).await?;
    let records = sql("SELECT count(*) FROM session_record WHERE resource = 'second'")?;
    ensure!(records.trim() == "1", "{records} records");
    Ok(())
}

/// The contact's home cannot know whether the presence reached the viewer's mirror before the crash, so it sends the presence
/// again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recent_presence_is_repeated_when_the_viewers_home_fails() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let [first_session, mut contact] = log_in_at_homes(&cluster, [0, 1]).await?;
    let (user, _) = first_session.jid.split_once('@').context("no localpart")?;
    let mut viewer = authenticated(&cluster.members[1], user, PASSWORD).await?;
    viewer.bind("viewer").await?;
    viewer.enable_sm(true, true).await?;
    subscribe(&mut viewer, &mut contact).await?;
    viewer.send(b"<presence/>").await?;
    viewer.barrier().await?;
    contact.send(b"<presence type='unavailable'/>").await?;
    let has_left = |node: &Node| {
        node.attr("from") == Some(&contact.jid) && node.attr("type") == Some("unavailable")
    };
    viewer.until(has_left).await?;
    cluster.members[0].kill();
    viewer.until(has_left).await.map(drop)
}

/// The room and the newcomer have the same home. It is killed, normally before it has stored the new list of occupants, so the
/// room's next home may not know the newcomer whom the watcher has seen.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_occupant_who_joined_just_before_a_crash_is_reported_as_gone() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    block_in_place(|| cluster.await_balanced())?;
    let room = "hall@conference.localhost";
    pin(&cluster, room, 2).await?;
    let [mut watcher, mut newcomer] = log_in_at_homes(&cluster, [0, 2]).await?;
    let join = |nick: &str| {
        format!(
            "<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        )
    };
    watcher.send(join("watcher").as_bytes()).await?;
    watcher.until(|node| node.name == "presence").await?;
    let unlock = format!(
        "<iq type='set' id='unlock' to='{room}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
         <x xmlns='jabber:x:data' type='submit'/></query></iq>"
    );
    watcher.send(unlock.as_bytes()).await?;
    let answer = watcher
        .until(|node| node.attr("id") == Some("unlock"))
        .await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    newcomer.send(join("newcomer").as_bytes()).await?;
    let address = format!("{room}/newcomer");
    let from = Some(address.as_str());
    watcher.until(|node| node.attr("from") == from).await?;
    newcomer.barrier().await?;
    cluster.members[2].kill();
    loop {
        // If the newcomer was stored after all, the room first waits for it to return.
        match watcher.read(4 * TIMEOUT).await? {
            Received::Node(node) if node.attr("from") == from => {
                ensure!(node.attr("type") == Some("unavailable"), "{node}");
                return Ok(());
            }
            Received::Node(_) => {}
            other => bail!("the newcomer is still shown: {other:?}"),
        }
    }
}

/// The viewer goes online again and again while the contact moves back and forth, and must get the contact's presence each time.
/// A member clears its cached rosters whenever a slot arrives, so this also covers a cache that is cleared in the meantime.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn initial_presence_shows_a_contact_that_is_moving() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    block_in_place(|| cluster.await_balanced())?;
    let [mut viewer, mut contact] = log_in_at_homes(&cluster, [0, 1]).await?;
    let account = bare_jid(&contact);
    subscribe(&mut viewer, &mut contact).await?;
    let mut moves = Box::pin(async {
        for member in [0, 1, 0, 1] {
            pin(&cluster, &account, member).await?;
        }
        anyhow::Ok(())
    });
    let from = Some(contact.jid.as_str());
    loop {
        viewer.send(b"<presence/>").await?;
        viewer.until(|node| node.attr("from") == from).await?;
        viewer.send(b"<presence type='unavailable'/>").await?;
        if let Ok(moved) = timeout(Duration::from_millis(2), &mut moves).await {
            return moved;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscription_request_that_another_home_cannot_store_is_returned() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let [mut sender, contact] = log_in_at_homes(&cluster, [0, 1]).await?;
    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    // This makes every insert fail. `NOT VALID` skips the check of existing rows.
    let refuse = "ALTER TABLE pending_request ADD CHECK (false) NOT VALID";
    block_in_place(|| cluster.database.sql(database, refuse))?;
    let request = format!("<presence type='subscribe' to='{}'/>", bare_jid(&contact));
    sender.send(request.as_bytes()).await?;
    let error = sender.until(|node| node.name == "presence").await?;
    ensure!(error.to_string().contains("it may have arrived"), "{error}");
    Ok(())
}

/// A subscription stanza changes the sender's roster first, and the recipient's side afterwards. A home that fails in between
/// leaves only the first change. Temporary constraints in the database produce that state here, for a request and then for an
/// approval.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscription_stanzas_that_a_failover_interrupts_are_completed() -> Result<()> {
    let cluster = Cluster::start(3, "federation.reconnect_grace_seconds = 1")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let [mut sender, mut contact] = log_in_at_homes(&cluster, [0, 1]).await?;
    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let sql = |sql: &str| block_in_place(|| cluster.database.sql(database, sql));
    let is = |kind: &'static str| move |node: &Node| node.attr("type") == Some(kind);
    let (account, other) = (bare_jid(&sender), bare_jid(&contact));
    let (user, _) = account.split_once('@').context("no localpart")?;
    sender.enable_sm(true, true).await?;
    for client in [&mut sender, &mut contact] {
        client.send(b"<presence/>").await?;
        client.barrier().await?;
    }
    let request = |to: &str| format!("<presence type='subscribe' to='{to}'/>");
    // The contact's request arrives normally, and stays unanswered.
    contact.send(request(&account).as_bytes()).await?;
    sender.until(is("subscribe")).await?;
    // The sender's request is recorded in its own roster, but cannot be stored for the contact.
    sql("ALTER TABLE pending_request ADD CONSTRAINT stop CHECK (false) NOT VALID")?;
    sender.send(request(&other).as_bytes()).await?;
    sender.until(is("error")).await?;
    sql("ALTER TABLE pending_request DROP CONSTRAINT stop")?;
    sender.barrier().await?;
    cluster.members[0].kill();
    until_cut(&mut sender).await?;
    let (mut again, _) = resume_session(&cluster.members[1], user, &sender).await?;
    // The sender's new home finds the unanswered request in the roster, and sends it again. It first waits for lost sessions to
    // return, which is why `reconnect_grace_seconds` is short.
    contact.until(is("subscribe")).await?;
    // The new home cannot know whether the client got the contact's request, so it delivers that again too.
    again.until(is("subscribe")).await?;

    // The approval changes the contact's roster, but the sender's roster cannot store its item for the contact.
    sql(&format!(
        "ALTER TABLE roster ADD CONSTRAINT stop CHECK (jid <> '{other}') NOT VALID"
    ))?;
    let approval = format!("<presence type='subscribed' to='{account}'/>");
    contact.send(approval.as_bytes()).await?;
    contact.until(is("error")).await?;
    // A repeated approval is normally ignored. This one must be routed, because the sender's roster still awaits it. The sender
    // then gets the contact's presence.
    sql("ALTER TABLE roster DROP CONSTRAINT stop")?;
    contact.send(approval.as_bytes()).await?;
    let from = Some(contact.jid.as_str());
    again
        .until(|node| node.attr("from") == from)
        .await
        .map(drop)
}

/// Checks that `hidden` sends `viewer` no presence, and that its active privacy list refuses the viewer's message. `hidden` sends
/// a message after its presence, so a leaked presence would arrive before that message.
async fn stays_hidden(hidden: &mut Client, viewer: &mut Client, id: &str) -> Result<()> {
    let message =
        |to: &str| format!("<message type='chat' to='{to}' id='{id}'><body>hi</body></message>");
    hidden
        .send(b"<presence><status>here</status></presence>")
        .await?;
    hidden.send(message(&bare_jid(viewer)).as_bytes()).await?;
    let from = Some(hidden.jid.as_str());
    let shows = |node: &Node| node.attr("from") == from && node.attr("type") != Some("unavailable");
    let first = viewer.until(shows).await?;
    ensure!(first.name == "message", "{id}: {first}");
    viewer.send(message(&hidden.jid).as_bytes()).await?;
    let answer =
        viewer.until(|node| node.attr("id") == Some(id) && node.attr("type") == Some("error"));
    let answer = answer.await?.to_string();
    ensure!(answer.contains("service-unavailable"), "{id}: {answer}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_active_list_and_invisibility_survive_a_move_and_a_failover() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    block_in_place(|| cluster.await_balanced())?;
    let [mut viewer, mut hidden] = log_in_at_homes(&cluster, [0, 1]).await?;
    let account = bare_jid(&hidden);
    hidden.enable_sm(true, true).await?;
    subscribe(&mut viewer, &mut hidden).await?;
    for request in [
        "<query xmlns='jabber:iq:privacy'><list name='l'>\
         <item type='subscription' value='from' action='deny' order='1'><message/></item></list></query>",
        "<query xmlns='jabber:iq:privacy'><active name='l'/></query>",
        "<invisible xmlns='urn:xmpp:invisible:1'/>",
    ] {
        let answer = hidden.ask("set", "set", request).await?;
        ensure!(answer.attr("type") == Some("result"), "{answer}");
    }
    viewer.send(b"<presence/>").await?;
    viewer.barrier().await?;
    pin(&cluster, &account, 2).await?;
    stays_hidden(&mut hidden, &mut viewer, "moved").await?;
    hidden.barrier().await?;
    cluster.members[2].kill();
    stays_hidden(&mut hidden, &mut viewer, "failed-over").await
}

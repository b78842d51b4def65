//! Tests of the host option `keep_together`, which puts all of a host's accounts, rooms and pubsub nodes into one slot, so that
//! one member serves them. Without it, a host is *spread* over many slots.
//!
//! Members must never disagree about a host's slots. The option can therefore be set only by the command that adds a new host,
//! and the host keeps it until it is erased. A host that was only removed still has its data, and is not new.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::Client;
use serde_json::{Value, json};

use super::{eider, eider_json, gets, log_in, refuses};

const ADD: &str = "host add shop.test keep_together=true --no-dns";
const NOT_NEW: &str = "only when a host is new";
const WITH_SHOP: &str = "hosts = [{ name = 'localhost' }, { name = 'shop.test' }]";
const WITHOUT_SHOP: &str = "hosts = [{ name = 'localhost' }]";

async fn reload(server: &Server, hosts: &str) -> Result<()> {
    server.change_config(hosts)?;
    eider(server, "reload").await.map(drop)
}

async fn is_together(server: &Server) -> Result<bool> {
    let shown = eider_json(server, "host show shop.test").await?;
    let option = shown["options"]["keep_together"].as_bool();
    option.with_context(|| shown.to_string())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_new_host_gets_the_option_and_only_an_erasure_ends_it() -> Result<()> {
    let server = Server::start(Kind::Eider, WITH_SHOP)?;
    eider(&server, "user add anna@shop.test").await?;
    server.change_config("hosts = [{ name = 'shop.test', keep_together = true }]")?;
    refuses(&server, "reload", "cannot be set in the configuration file").await?;
    reload(&server, WITHOUT_SHOP).await?;
    refuses(&server, ADD, NOT_NEW).await?;
    eider(&server, "host add shop.test --no-dns").await?;
    refuses(&server, "host set shop.test keep_together=true", NOT_NEW).await?;
    eider(&server, "host remove shop.test").await?;
    refuses(&server, ADD, NOT_NEW).await?;

    eider(&server, "host remove shop.test --erase").await?;
    refuses(
        &server,
        &format!("{ADD} traffic_class=x"),
        "traffic classes",
    )
    .await?;
    refuses(&server, "host show shop.test", "there is no host").await?;
    eider(&server, ADD).await?;
    refuses(&server, "host set shop.test --unset keep_together", NOT_NEW).await?;
    let label = "host set shop.test rooms.label=muc";
    refuses(&server, label, "cannot be changed").await?;
    eider(&server, "host set shop.test max_accounts=5").await?;
    eider(&server, "host remove shop.test").await?;
    refuses(&server, "host add shop.test keep_together=false", NOT_NEW).await?;
    eider(&server, "host add shop.test --no-dns").await?;
    ensure!(is_together(&server).await?);
    reload(&server, WITH_SHOP).await?;
    ensure!(is_together(&server).await?, "the file does not end it");
    reload(&server, WITHOUT_SHOP).await?;
    eider(&server, "host remove shop.test --erase").await?;

    // Adding a host with the option first reserves its name with a row in the state "erasing", in which no member begins to serve
    // it. This recreates what a crash after that step leaves behind.
    server.terminate()?;
    // The state 2 is "erasing".
    rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?
        .execute_batch("INSERT INTO stored_host VALUES ('shop.test', 2, '{}')")?;
    server.run()?;
    server.change_config(WITH_SHOP)?;
    refuses(&server, "reload", "is being erased").await?;
    eider(&server, "host remove shop.test --erase").await?;
    eider(&server, "reload").await?;
    ensure!(!is_together(&server).await?);
    Ok(())
}

/// The distinct slots of some accounts, rooms and pubsub nodes of a host, on which all members must agree.
async fn slots(cluster: &Cluster, host: &str) -> Result<BTreeSet<u64>> {
    let names =
        (0..20).map(|n| format!("user{n}@{host} room{n}@conference.{host} pubsub.{host}/node{n}"));
    let asked = format!("cluster home {}", Vec::from_iter(names).join(" "));
    let mut seen = BTreeSet::new();
    for member in &cluster.members {
        let homes = eider_json(member, &asked).await?;
        let homes = homes.as_array().context("no list")?.iter();
        seen.insert(Vec::from_iter(homes.filter_map(|one| one["slot"].as_u64())));
    }
    ensure!(seen.len() == 1, "the members disagree: {seen:?}");
    Ok(seen.into_iter().flatten().collect())
}

/// Logs in two new accounts at different members, and has them enter one room.
async fn join_room(cluster: &Cluster, accounts: [&str; 2]) -> Result<Vec<Client>> {
    let mut clients = Vec::new();
    for (member, account) in cluster.members.iter().zip(accounts) {
        let (user, host) = account.split_once('@').context("not an account")?;
        let room = format!("hall@conference.{host}");
        eider(member, &format!("user add {account}")).await?;
        if clients.is_empty() {
            eider(
                member,
                &format!("room create {room} membersonly=0 --owner {account}"),
            )
            .await?;
        }
        let mut client = log_in(member, account, "desk").await?;
        let join = format!(
            "<presence to='{room}/{user}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        );
        client.send(join.as_bytes()).await?;
        gets(&mut client, "<subject").await?;
        clients.push(client);
    }
    Ok(clients)
}

/// The first client writes to the second, directly and in their room.
async fn talk(clients: &mut [Client], word: &str) -> Result<()> {
    let room = format!("hall@conference.{}", clients[0].domain);
    for (kind, to) in [("chat", clients[1].jid.clone()), ("groupchat", room)] {
        let body = format!("{word}-{kind}");
        let message = format!("<message to='{to}' type='{kind}'><body>{body}</body></message>");
        clients[0].send(message.as_bytes()).await?;
        gets(&mut clients[1], &body).await?;
    }
    Ok(())
}

/// Of two hosts whose users talk only to each other, only the spread one (`localhost`) has traffic between members. The caller
/// has already had the users of `shop.test` talk.
async fn check_traffic(cluster: &Cluster) -> Result<()> {
    let names: Vec<_> = (0..40).map(|n| format!("user{n}@localhost")).collect();
    let homes = cluster.homes_of(&names).await?;
    let apart = homes.iter().position(|home| *home != homes[0]);
    let mut clients = join_room(cluster, [&names[0], &names[apart.context("one home")?]]).await?;
    talk(&mut clients, "spread").await?;
    let member = &cluster.members[2];
    let traffic = eider_json(member, "cluster traffic").await?;
    let [only] = traffic.as_array().context("no list")?.as_slice() else {
        anyhow::bail!("{traffic}");
    };
    let is_positive = |key: &str| only[key].as_f64() > Some(0.0);
    ensure!(
        only["host"] == "localhost"
            && is_positive("internal_per_second")
            && is_positive("bytes_per_second"),
        "{traffic}"
    );
    let cookie = member.console_cookie("").await?;
    let headers = [("cookie", cookie.as_str())];
    let page = member.http("GET", "/console/members?tab=traffic", &headers, "");
    let page = page.await?.body;
    for text in ["Within the host", "Spread", &names[0]] {
        ensure!(page.contains(text), "{text}: {page}");
    }
    Ok(())
}

async fn pin(cluster: &Cluster, member: &Value) -> Result<()> {
    let member = member.as_str().context("no id")?;
    let pin = format!("cluster pin shop.test {member}");
    eider(&cluster.members[0], &pin).await?;
    let moved = async {
        while cluster.homes_of(&["anna@shop.test".to_owned()]).await? != [member] {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    };
    tokio::time::timeout(Duration::from_secs(120), moved).await?
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_give_the_host_one_slot_however_they_learn_of_it() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    let [first, second, third] = [0, 1, 2].map(|at| &*cluster.members[at]);
    cluster.wait_until_fault_tolerant()?;

    // One member serves the host from its configuration file, so it cannot confirm that it does not, and nothing is added.
    reload(second, WITH_SHOP).await?;
    refuses(first, ADD, "every running member must first confirm").await?;
    refuses(first, "host show shop.test", "there is no host").await?;
    reload(second, WITHOUT_SHOP).await?;

    // The third member learns of the host at its start, from its file and from the database at once.
    eider(first, ADD).await?;
    third.terminate()?;
    third.change_config(WITH_SHOP)?;
    cluster.run(&[2])?;
    cluster.await_balanced()?;
    let slot = slots(&cluster, "shop.test").await?;
    ensure!(slot.len() == 1, "{slot:?}");
    ensure!(slots(&cluster, "localhost").await?.len() > 30);
    reload(third, WITHOUT_SHOP).await?;

    let mut clients = join_room(&cluster, ["anna@shop.test", "bert@shop.test"]).await?;
    talk(&mut clients, "before").await?;
    check_traffic(&cluster).await?;
    // Pinning the host to another member moves its accounts and its room together.
    let home = cluster.homes_of(&["shop.test".to_owned()]).await?;
    let status = cluster.status(0).await?;
    let mut members = status["members"].as_array().context("no members")?.iter();
    let other = members.find(|one| one["member"] != json!(home[0]));
    pin(&cluster, &other.context("no other member")?["member"]).await?;
    talk(&mut clients, "after").await?;

    // The host keeps its slot if it is removed and added again. After an erasure, it is spread like any other.
    eider(second, "host remove shop.test").await?;
    eider(third, "host add shop.test --no-dns").await?;
    ensure!(slots(&cluster, "shop.test").await? == slot);
    eider(second, "host remove shop.test --erase").await?;
    eider(third, "host add shop.test --no-dns").await?;
    ensure!(slots(&cluster, "shop.test").await?.len() > 30);
    eider(first, "cluster unpin shop.test").await.map(drop)
}

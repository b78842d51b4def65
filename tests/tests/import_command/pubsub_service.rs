//! The nodes of a pubsub service move from one Eider to another.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::Client;
use eider_tests::scripts::run::PASSWORD;

use super::{database, import, import_path};
use crate::commands::{log_in, run};

const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
/// A node that only its members read. Its name comes before that of its collection.
const DIARY: &str = "a 日记";

/// Sends a request to the service, and returns the payload or the error. `suffix` ends the namespace.
async fn ask(client: &mut Client, kind: &str, suffix: &str, action: &str) -> Result<String> {
    let iq = format!(
        "<iq type='{kind}' id='q' to='pubsub.localhost'><pubsub xmlns='{PUBSUB}{suffix}'>{action}</pubsub></iq>"
    );
    client.send(iq.as_bytes()).await?;
    let reply = client.until(|node| node.attr("id") == Some("q")).await?;
    Ok(reply.children().map(ToString::to_string).collect())
}

async fn set(client: &mut Client, suffix: &str, action: &str) -> Result<()> {
    let reply = ask(client, "set", suffix, action).await?;
    ensure!(!reply.contains("<error"), "{action}: {reply}");
    Ok(())
}

fn form(fields: &[(&str, &str)]) -> String {
    let field = |(var, value): &(&str, &str)| {
        format!("<field var='pubsub#{var}'><value>{value}</value></field>")
    };
    let fields: String = fields.iter().map(field).collect();
    format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>")
}

async fn create(client: &mut Client, node: &str, fields: &[(&str, &str)]) -> Result<()> {
    let form = form(fields);
    let action = format!("<create node='{node}'/><configure>{form}</configure>");
    set(client, "", &action).await
}

async fn publish(client: &mut Client, node: &str, id: &str) -> Result<()> {
    let item = format!("<item id='{id}'><note xmlns='urn:example'>text-{id}</note></item>");
    let action = format!("<publish node='{node}'>{item}</publish>");
    set(client, "", &action).await
}

async fn affiliate(owner: &mut Client, user: &str, affiliation: &str) -> Result<()> {
    let entry = format!("<affiliation jid='{user}@localhost' affiliation='{affiliation}'/>");
    let action = format!("<affiliations node='{DIARY}'>{entry}</affiliations>");
    set(owner, "#owner", &action).await
}

async fn items(server: &Server, user: &str, node: &str) -> Result<String> {
    let mut client = log_in(server, user, "reader").await?;
    ask(&mut client, "get", "", &format!("<items node='{node}'/>")).await
}

/// The answers that Anna and Bert get about the nodes.
async fn describe(server: &Server) -> Result<Vec<String>> {
    let (mut anna, mut answers) = (log_in(server, "anna", "reader").await?, Vec::new());
    for node in [DIARY, "tree", "friends"] {
        for part in ["configure", "affiliations", "subscriptions"] {
            let action = format!("<{part} node='{node}'/>");
            answers.push(ask(&mut anna, "get", "#owner", &action).await?);
        }
        answers.push(ask(&mut anna, "get", "", &format!("<items node='{node}'/>")).await?);
    }
    let mut bert = log_in(server, "bert", "reader").await?;
    let options = format!("<options node='{DIARY}' jid='bert@localhost'/>");
    answers.push(ask(&mut bert, "get", "", &options).await?);
    Ok(answers)
}

/// A server on which Anna owns three nodes, with her client. Bert is her contact and a member of the diary, and Carl is neither.
async fn old_server() -> Result<(Server, Client)> {
    let server = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "carl"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let befriend = "roster set anna@localhost bert@localhost --mutual";
    run(&server, befriend, "").await?;
    let mut anna = log_in(&server, "anna", "desk").await?;
    create(&mut anna, "tree", &[("node_type", "collection")]).await?;
    let private = [("access_model", "whitelist"), ("collection", "tree")];
    create(&mut anna, DIARY, &private).await?;
    create(&mut anna, "friends", &[("access_model", "presence")]).await?;
    for (node, id) in [(DIARY, "first"), (DIARY, "second"), ("friends", "news")] {
        publish(&mut anna, node, id).await?;
    }

    affiliate(&mut anna, "bert", "member").await?;
    let options = form(&[("deliver", "0"), ("expire", "2999-01-01T00:00:00Z")]);
    let subscribe =
        format!("<subscribe node='{DIARY}' jid='bert@localhost'/><options>{options}</options>");
    set(&mut log_in(&server, "bert", "desk").await?, "", &subscribe).await?;
    Ok((server, anna))
}

async fn export(server: &Server, name: &str) -> Result<PathBuf> {
    let directory = server.directory.join(name);
    run(server, &format!("export {}", directory.display()), "").await?;
    Ok(directory)
}

async fn moves_in_two_passes(new: &Server) -> Result<()> {
    let (old, mut anna) = old_server().await?;
    let first = export(&old, "first").await?;
    for expected in [[3, 0, 0], [0, 3, 0]] {
        let report = import_path(new, &first, &[])?;
        ensure!(report.code == Some(0), "{report:?}");
        assert_eq!(
            [report.counts("node"), report.counts("item")],
            [expected; 2]
        );
    }
    assert_eq!(describe(new).await?, describe(&old).await?);
    for node in [DIARY, "friends"] {
        ensure!(items(new, "bert", node).await?.contains("text-"));
        ensure!(items(new, "carl", node).await?.contains("<error"));
    }

    affiliate(&mut anna, "bert", "none").await?;
    let retract = format!("<retract node='{DIARY}'><item id='first'/></retract>");
    set(&mut anna, "", &retract).await?;
    set(&mut anna, "#owner", "<delete node='friends'/>").await?;
    publish(&mut anna, DIARY, "third").await?;
    let second = export(&old, "second").await?;
    for flags in [&["--dry-run"][..], &[]] {
        ensure!(items(new, "bert", DIARY).await?.contains("text-first"));
        let report = import_path(new, &second, flags)?;
        let is_listed = report.has("removal", "pubsub node friends");
        ensure!(report.code == Some(0) && is_listed, "{report:?}");
    }
    let diary = items(new, "anna", DIARY).await?;
    let kept = ["first", "second", "third"].map(|id| diary.contains(id));
    assert_eq!(kept, [false, true, true]);
    ensure!(items(new, "bert", DIARY).await?.contains("<error"));
    let friends = items(new, "anna", "friends").await?;
    ensure!(friends.contains("item-not-found"), "{friends}");

    // Data without a pubsub service removes nothing from it.
    let groups = "<group xmlns='urn:eider:export:0' name='team'/>".to_owned();
    import(new, &super::document(&[groups]), &["--complete"])?;
    assert_eq!(items(new, "anna", DIARY).await?, diary);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_keep_their_rights_and_follow_a_second_pass() -> Result<()> {
    moves_in_two_passes(&Server::start(Kind::Eider, "")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_arrive_in_a_cluster() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    moves_in_two_passes(&cluster.members[1]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_somebody_else_has_created_gets_nothing() -> Result<()> {
    let (old, _) = old_server().await?;
    let directory = export(&old, "export").await?;
    let new = Server::start(Kind::Eider, "")?;
    new.add_accounts(&["dora".to_owned()], PASSWORD).await?;
    let mut dora = log_in(&new, "dora", "desk").await?;
    create(&mut dora, DIARY, &[]).await?;
    let report = import_path(&new, &directory, &[])?;
    let is_reported = report.has("skipped", "was created on Eider");
    ensure!(report.code == Some(8) && is_reported, "{report:?}");
    ensure!(!items(&new, "dora", DIARY).await?.contains("text-"));

    set(&mut dora, "#owner", &format!("<delete node='{DIARY}'/>")).await?;
    let report = import_path(&new, &directory, &[])?;
    ensure!(report.code == Some(0), "{report:?}");
    assert_eq!(describe(&new).await?, describe(&old).await?);
    Ok(())
}

/// A service as version 0.6.0 exports it, which does not say whose roster gives access.
fn released_export(host: &str, service: &str) -> String {
    let node = |(name, model)| {
        format!(
            "<configure node='{name}'>{}</configure><affiliations node='{name}'>\
             <affiliation jid='anna@localhost' affiliation='owner'/></affiliations>",
            form(&[("access_model", model)])
        )
    };
    let nodes = [("friends", "presence"), ("news", "open")]
        .map(node)
        .concat();
    format!(
        "<server-data xmlns='urn:xmpp:pie:0'><host jid='{host}'><pubsub-service xmlns='urn:eider:export:0' jid='{service}'>\
         <pubsub xmlns='{PUBSUB}#owner'>{nodes}</pubsub><pubsub xmlns='{PUBSUB}'><items node='news'>\
         <item id='1' publisher='anna@localhost'><note xmlns='urn:example'>text-1</note></item></items></pubsub>\
         </pubsub-service></host></server-data>"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_earlier_export_is_imported_without_a_guess() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    run(&server, "user add anna@localhost", PASSWORD).await?;
    let report = import(
        &server,
        &released_export("localhost", "feeds.localhost"),
        &[],
    )?;
    let is_reported = report.has("skipped", "pubsub.label");
    ensure!(report.code == Some(8) && is_reported, "{report:?}");

    let report = import(
        &server,
        &released_export("localhost", "pubsub.localhost"),
        &[],
    )?;
    let has_warned = report.has("warning", "whose contacts may read the node friends");
    ensure!(report.code == Some(0) && has_warned, "{report:?}");
    server.run()?;
    ensure!(items(&server, "anna", "news").await?.contains("text-1"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erased_host_leaves_no_names_and_can_be_imported_again() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let database = rusqlite::Connection::open(database(&server))?;
    let sql = "SELECT 1 FROM imported_mark WHERE key LIKE '%news%'";
    for _ in 0..2 {
        run(&server, "host add shop.test --no-dns", "").await?;
        let report = import(
            &server,
            &released_export("shop.test", "pubsub.shop.test"),
            &[],
        )?;
        let is_stored = report.has("counts", "\"imported\":2");
        ensure!(report.code == Some(0) && is_stored, "{report:?}");
        ensure!(database.prepare(sql)?.exists([])?);
        run(&server, "host remove shop.test --erase", "").await?;
        ensure!(!database.prepare(sql)?.exists([])?);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_nodes_that_an_erasure_deletes_do_not_come_back() -> Result<()> {
    let (old, mut anna) = old_server().await?;
    create(&mut anna, "wall", &[("publish_model", "open")]).await?;
    publish(&mut anna, "wall", "hers").await?;
    publish(&mut log_in(&old, "bert", "desk").await?, "wall", "his").await?;
    let directory = export(&old, "export").await?;
    let new = Server::start(Kind::Eider, "")?;
    new.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    run(&new, "user erase anna@localhost", "").await?;

    for _ in 0..2 {
        let report = import_path(&new, &directory, &[])?;
        for node in [DIARY, "friends", "tree"] {
            let answer = items(&new, "bert", node).await?;
            ensure!(answer.contains("item-not-found"), "{answer}");
        }
        ensure!(report.has("skipped", "its owner was erased"), "{report:?}");
        let wall = items(&new, "bert", "wall").await?;
        ensure!(wall.contains("text-hers") && wall.contains("text-his"));
    }
    Ok(())
}

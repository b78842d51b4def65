//! A move keeps the state, options and expiry of subscriptions to PEP nodes, and pre-approvals of presence subscriptions.

use anyhow::Result;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::run::PASSWORD;

use super::anonymity::{log_in, transfer};

const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const EXPIRY: &str = "2099-01-02T03:04:05";

/// Sends a request to Anna's PEP service, and returns the result.
async fn ask(server: &Server, user: &str, kind: &str, payload: &str) -> Result<String> {
    let mut client = log_in(server, user).await?;
    let request = format!("<iq type='{kind}' id='r' to='anna@localhost'>{payload}</iq>");
    client.send(request.as_bytes()).await?;
    let answer = client.until(|node| node.attr("id") == Some("r")).await?;
    assert_eq!(answer.attr("type"), Some("result"), "{answer}");
    client.close().await?;
    Ok(String::from_iter(
        answer.children().map(ToString::to_string),
    ))
}

fn form(kind: &str, fields: &[(&str, &str)]) -> String {
    let field = |(var, value): &(&str, &str)| {
        format!("<field var='pubsub#{var}'><value>{value}</value></field>")
    };
    format!(
        "<x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE' type='hidden'><value>{PUBSUB}#{kind}</value></field>{}</x>",
        String::from_iter(fields.iter().map(field))
    )
}

async fn subscribe(server: &Server, user: &str, options: &[(&str, &str)]) -> Result<String> {
    let form = form("subscribe_options", options);
    let request = format!(
        "<pubsub xmlns='{PUBSUB}'><subscribe node='diary' jid='{user}@localhost'/><options>{form}</options></pubsub>"
    );
    ask(server, user, "set", &request).await
}

async fn approve(server: &Server, user: &str) -> Result<String> {
    let request = format!(
        "<pubsub xmlns='{PUBSUB}#owner'><subscriptions node='diary'>\
         <subscription jid='{user}@localhost' subscription='subscribed'/></subscriptions></pubsub>"
    );
    ask(server, "anna", "set", &request).await
}

/// What Bert, Cleo and Dora are told about their subscriptions and options.
async fn subscriptions(server: &Server) -> Result<Vec<String>> {
    let mut answers = Vec::new();
    for user in ["bert", "cleo", "dora"] {
        let mut both = String::new();
        for query in [
            "<subscriptions node='diary'/>",
            &format!("<options node='diary' jid='{user}@localhost'/>"),
        ] {
            let request = format!("<pubsub xmlns='{PUBSUB}'>{query}</pubsub>");
            both += &ask(server, user, "get", &request).await?;
        }
        answers.push(both);
    }
    Ok(answers)
}

#[tokio::test]
async fn pep_subscriptions_keep_their_state_options_and_expiry() -> Result<()> {
    let old = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "cleo", "dora"].map(str::to_owned);
    old.add_accounts(&users, PASSWORD).await?;
    let config = form("node_config", &[("access_model", "authorize")]);
    let create = format!(
        "<pubsub xmlns='{PUBSUB}'><create node='diary'/><configure>{config}</configure></pubsub>"
    );
    ask(&old, "anna", "set", &create).await?;
    let expiry = format!("{EXPIRY}Z");
    subscribe(&old, "bert", &[("deliver", "0"), ("expire", &expiry)]).await?;
    approve(&old, "bert").await?;
    subscribe(&old, "cleo", &[]).await?;
    subscribe(&old, "dora", &[("expire", &expiry)]).await?;

    let new = Server::start(Kind::Eider, "")?;
    transfer(&old, &new, "first").await?;
    let moved = subscriptions(&new).await?;
    assert_eq!(moved, subscriptions(&old).await?);
    assert!(
        moved[0].contains(EXPIRY) && moved[1].contains("'pending'"),
        "{moved:?}"
    );

    // A second pass changes the subscriptions that the first has stored.
    approve(&old, "cleo").await?;
    subscribe(&old, "bert", &[("deliver", "1")]).await?;
    transfer(&old, &new, "second").await?;
    let changed = subscriptions(&new).await?;
    assert_eq!(changed, subscriptions(&old).await?);
    assert!(
        changed[0] != moved[0] && changed[1] != moved[1],
        "{changed:?}"
    );
    Ok(())
}

#[tokio::test]
async fn a_pre_approval_of_somebody_who_was_no_contact_is_kept() -> Result<()> {
    let old = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert"].map(str::to_owned);
    old.add_accounts(&users, PASSWORD).await?;
    let mut anna = log_in(&old, "anna").await?;
    let get = "<query xmlns='jabber:iq:roster'/>";
    anna.ask("get", "roster", get).await?;
    anna.send(b"<presence type='subscribed' to='bert@localhost'/>")
        .await?;
    anna.until(|node| node.to_string().contains("approved='true'"))
        .await?;

    let new = Server::start(Kind::Eider, "")?;
    transfer(&old, &new, "export").await?;
    let mut anna = log_in(&new, "anna").await?;
    let roster = anna.ask("get", "roster", get).await?.to_string();
    assert!(roster.contains("approved='true'"), "{roster}");
    Ok(())
}

#[tokio::test]
async fn requests_above_the_limit_are_exported_and_imported() -> Result<()> {
    let limit = "[limits]\npending_requests = 1\n";
    let old = Server::start(Kind::Eider, limit)?;
    let users = ["anna", "bert", "cleo"].map(str::to_owned);
    old.add_accounts(&users, PASSWORD).await?;
    for user in ["bert", "cleo"] {
        let mut client = log_in(&old, user).await?;
        let request = b"<presence type='subscribe' to='anna@localhost'/>";
        client.send(request).await?;
        client.barrier().await?;
    }

    let new = Server::start(Kind::Eider, limit)?;
    transfer(&old, &new, "first").await?;
    let mut anna = log_in(&new, "anna").await?;
    anna.ask("get", "roster", "<query xmlns='jabber:iq:roster'/>")
        .await?;
    anna.send(b"<presence/>").await?;
    // The answer to the first request makes room for the second.
    for user in ["bert", "cleo"] {
        let request = anna
            .until(|node| node.attr("type") == Some("subscribe"))
            .await?;
        let sender = format!("{user}@localhost");
        assert_eq!(request.attr("from"), Some(sender.as_str()));
        let answer = format!("<presence type='subscribed' to='{sender}'/>");
        anna.send(answer.as_bytes()).await?;
    }
    Ok(())
}

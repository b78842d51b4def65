//! The steps of `removals.rs` for what users take away from each other: presence, pubsub rights and a voice in a room.

use anyhow::{Result, ensure};
use eider_tests::harness::Server;
use eider_tests::scripts::client::Client;

use super::removals::{TEAM, log_in, run_all};

const PUBSUB: &str = "http://jabber.org/protocol/pubsub";

async fn ask(client: &mut Client, kind: &str, payload: &str) -> Result<String> {
    let answer = client.ask(kind, "own", payload).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(answer.to_string())
}

/// `suffix` is `#owner` for an owner's request.
pub(super) async fn pubsub(
    client: &mut Client,
    kind: &str,
    suffix: &str,
    action: &str,
) -> Result<String> {
    let request = format!(
        "<iq type='{kind}' id='p' to='pubsub.localhost'><pubsub xmlns='{PUBSUB}{suffix}'>{action}</pubsub></iq>"
    );
    client.send(request.as_bytes()).await?;
    let answer = client.until(|node| node.attr("id") == Some("p")).await?;
    ensure!(answer.attr("type") == Some("result"), "{answer}");
    Ok(answer.to_string())
}

/// Sets an `affiliation` or a `subscription` in Bert's node.
async fn set(bert: &mut Client, what: &str, user: &str, state: &str) -> Result<()> {
    let action =
        format!("<{what}s node='club'><{what} jid='{user}@localhost' {what}='{state}'/></{what}s>");
    pubsub(bert, "set", "#owner", &action).await.map(drop)
}

async fn presence(client: &mut Client, kind: &str, to: &str) -> Result<()> {
    let stanza = format!("<presence type='{kind}' to='{to}@localhost'/>");
    client.send(stanza.as_bytes()).await?;
    client.barrier().await
}

async fn blocking(bert: &mut Client, action: &str, jid: &str) -> Result<()> {
    let payload = format!("<{action} xmlns='urn:xmpp:blocking'><item jid='{jid}'/></{action}>");
    ask(bert, "set", &payload).await.map(drop)
}

/// Sets whether the user search lists a user, and returns the form with the previous choice.
async fn set_listed(server: &Server, user: &str, value: u8) -> Result<String> {
    let mut client = log_in(server, user).await?;
    let mut command = async |rest: String| {
        let request = format!(
            "<iq type='set' id='c' to='localhost'><command xmlns='http://jabber.org/protocol/commands' node='user-search' {rest}</iq>"
        );
        client.send(request.as_bytes()).await?;
        let answer = client.until(|node| node.attr("id") == Some("c")).await?;
        ensure!(answer.attr("type") == Some("result"), "{answer}");
        Ok(answer)
    };
    let form = command("action='execute'/>".to_owned()).await?;
    let session = form.children().find_map(|one| one.attr("sessionid"));
    command(format!(
        "sessionid='{}'><x xmlns='jabber:x:data' type='submit'><field var='listed'><value>{value}</value></field></x></command>",
        session.unwrap_or_default()
    ))
    .await?;
    Ok(form.to_string())
}

pub(super) async fn fill(server: &Server) -> Result<()> {
    let mut bert = log_in(server, "bert").await?;
    let create = "<create node='club'/><configure><x xmlns='jabber:x:data' type='submit'>\
                  <field var='pubsub#access_model'><value>authorize</value></field></x></configure>";
    pubsub(&mut bert, "set", "", create).await?;
    set(&mut bert, "affiliation", "dora", "publisher").await?;
    for user in ["carl", "dora", "emil"] {
        let mut contact = log_in(server, user).await?;
        presence(&mut contact, "subscribe", "bert").await?;
        presence(&mut bert, "subscribed", user).await?;
        if user != "dora" {
            let subscribe = format!("<subscribe node='club' jid='{user}@localhost'/>");
            pubsub(&mut contact, "set", "", &subscribe).await?;
            set(&mut bert, "subscription", user, "subscribed").await?;
        }
    }
    set_listed(server, "dora", 1).await?;
    blocking(&mut bert, "block", "pardoned.test").await
}

pub(super) async fn take_away(server: &Server) -> Result<()> {
    let mut bert = log_in(server, "bert").await?;
    set(&mut bert, "affiliation", "dora", "none").await?;
    set(&mut bert, "affiliation", "anna", "outcast").await?;
    set(&mut bert, "subscription", "carl", "none").await?;
    presence(&mut bert, "unsubscribed", "dora").await?;
    let remove = "<query xmlns='jabber:iq:roster'><item jid='carl@localhost' subscription='remove'/></query>";
    ask(&mut bert, "set", remove).await?;
    for (action, jid) in [
        ("block", "carl@localhost"),
        ("block", "briefly.test"),
        ("unblock", "briefly.test"),
        ("unblock", "pardoned.test"),
    ] {
        blocking(&mut bert, action, jid).await?;
    }

    // Each choice is its user's only one, so that no other change records it.
    set_listed(server, "dora", 0).await?;
    let never = "<prefs xmlns='urn:xmpp:mam:2' default='always'><always/><never><jid>doctor@remote.test</jid></never></prefs>";
    ask(&mut log_in(server, "carl").await?, "set", never).await?;

    for (action, jid) in [
        ("mute", "dora@localhost"),
        ("mute", "loud@remote.test"),
        ("mute", "quiet@remote.test"),
        ("unmute", "quiet@remote.test"),
    ] {
        run_all(server, &[&format!("room {action} {TEAM} {jid}")]).await?;
    }
    Ok(())
}

/// Emil's account was removed, so he comes back with his subscriptions.
pub(super) async fn check(server: &Server) -> Result<()> {
    let mut bert = log_in(server, "bert").await?;
    let blocked = ask(&mut bert, "get", "<blocklist xmlns='urn:xmpp:blocking'/>").await?;
    ensure!(
        blocked.contains("carl@") && !blocked.contains(".test"),
        "{blocked}"
    );

    let form = set_listed(server, "dora", 0).await?;
    ensure!(form.contains("<value>0</value>"), "{form}");
    let mut carl = log_in(server, "carl").await?;
    let preferences = ask(&mut carl, "get", "<prefs xmlns='urn:xmpp:mam:2'/>").await?;
    ensure!(preferences.contains("doctor@"), "{preferences}");

    let roster = bert
        .ask("get", "r", "<query xmlns='jabber:iq:roster'/>")
        .await?;
    let items = roster.children().flat_map(|query| query.children());
    let mut states = Vec::from_iter(items.map(|item| {
        let state = item.attr("subscription").unwrap_or("none");
        (item.attr("jid").unwrap_or_default(), state)
    }));
    states.sort_unstable();
    assert_eq!(
        states,
        [("dora@localhost", "none"), ("emil@localhost", "from")]
    );

    let found = pubsub(&mut bert, "get", "#owner", "<affiliations node='club'/>").await?;
    ensure!(
        found.contains("outcast") && !found.contains("dora@"),
        "{found}"
    );
    let found = pubsub(&mut bert, "get", "#owner", "<subscriptions node='club'/>").await?;
    ensure!(
        found.contains("emil@") && !found.contains("carl@"),
        "{found}"
    );

    let rows = server.json_rows(&["room", "affiliations", TEAM])?;
    let muted = rows.iter().filter(|row| row["muted"] == true);
    let muted = Vec::from_iter(muted.filter_map(|row| row["jid"].as_str()));
    assert_eq!(muted, ["dora@localhost", "loud@remote.test"]);
    Ok(())
}

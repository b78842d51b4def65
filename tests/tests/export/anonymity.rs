//! After a move, a room shows nobody's address beside what she wrote anonymously.

use anyhow::{Context as _, Result};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;

use super::run;

const ROOM: &str = "lounge@conference.localhost";

pub(super) async fn log_in(server: &Server, user: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk").await
}

/// Asks for a nickname, and returns the one that the room gives.
async fn join(client: &mut Client, nick: &str) -> Result<String> {
    let join = format!(
        "<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    client.send(join.as_bytes()).await?;
    let own = client
        .until(|node| node.to_string().contains("code='110'"))
        .await?;
    client
        .until(|node| node.to_string().contains("<subject"))
        .await?;
    let from = own.attr("from").and_then(|from| from.split_once('/'));
    Ok(from.context("no nickname")?.1.to_owned())
}

async fn leave(mut client: Client) -> Result<()> {
    let leave = format!("<presence to='{ROOM}' type='unavailable'/>");
    client.send(leave.as_bytes()).await?;
    client
        .until(|node| node.attr("type") == Some("unavailable"))
        .await?;
    client.close().await
}

/// Writes a message, and returns the nickname that the room has given instead of `nick`.
async fn say(server: &Server, user: &str, nick: &str, text: &str) -> Result<String> {
    let mut client = log_in(server, user).await?;
    let given = join(&mut client, nick).await?;
    let message =
        format!("<message type='groupchat' id='{text}' to='{ROOM}'><body>{text}</body></message>");
    client.send(message.as_bytes()).await?;
    client.until(|node| node.attr("id") == Some(text)).await?;
    leave(client).await?;
    Ok(given)
}

/// The results of a user's query of the archive, oldest first.
async fn archive(server: &Server, user: &str) -> Result<Vec<String>> {
    let mut client = log_in(server, user).await?;
    join(&mut client, user).await?;
    let query = format!("<iq type='set' id='q' to='{ROOM}'><query xmlns='urn:xmpp:mam:2'/></iq>");
    client.send(query.as_bytes()).await?;

    let mut results = Vec::new();
    loop {
        let stanza = client.until(|_| true).await?;
        if stanza.attr("id") == Some("q") {
            break;
        }
        let result = stanza.child("result", "urn:xmpp:mam:2");
        results.extend(result.map(ToString::to_string));
    }
    leave(client).await?;
    Ok(results)
}

/// For each message in the archive, whether the user sees Bert's address on it.
async fn names_bert(server: &Server, user: &str) -> Result<Vec<bool>> {
    let results = archive(server, user).await?;
    let is_named = |result: &String| result.contains("jid='bert@localhost");
    Ok(results.iter().map(is_named).collect())
}

fn occupant_id(result: &str) -> Option<&str> {
    let (_, rest) = result.split_once("<occupant-id ")?;
    Some(rest.split_once("/>")?.0)
}

/// For each message in the archive, whether it has the occupant id of the last one.
async fn has_last_id(server: &Server) -> Result<Vec<bool>> {
    let results = archive(server, "cleo").await?;
    let last = results.last().and_then(|result| occupant_id(result));
    let last = last.context("no occupant id")?;
    let is_same = |result: &String| occupant_id(result) == Some(last);
    Ok(results.iter().map(is_same).collect())
}

/// Exports `from` to a new directory, and imports that into `to`.
pub(super) async fn transfer(from: &Server, to: &Server, name: &str) -> Result<()> {
    let directory = from.directory.join(name).display().to_string();
    run(from, &["export", &directory]).await?;
    run(to, &["import", &directory]).await?;
    Ok(())
}

async fn set_whois(server: &Server, whois: &str) -> Result<String> {
    run(server, &["room", "set", ROOM, &format!("whois={whois}")]).await
}

async fn server_with_room(whois: &str) -> Result<Server> {
    let server = Server::start(Kind::Eider, "")?;
    let users = ["anna", "bert", "cleo"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let create = format!("room create {ROOM} membersonly=0 whois={whois} --owner anna@localhost");
    run(&server, &Vec::from_iter(create.split(' '))).await?;
    Ok(server)
}

#[tokio::test]
async fn a_room_that_was_anonymous_still_hides_its_earlier_authors() -> Result<()> {
    let old = server_with_room("moderators").await?;
    assert_eq!(say(&old, "bert", "Owl", "alpha").await?, "Owl");
    set_whois(&old, "anyone").await?;
    assert_eq!(say(&old, "bert", "bert", "beta").await?, "bert");

    let new = Server::start(Kind::Eider, "")?;
    transfer(&old, &new, "first").await?;
    assert_eq!(say(&new, "bert", "Owl", "gamma").await?, "bert@localhost");
    assert_eq!(names_bert(&new, "cleo").await?, [false, true, true]);
    assert_eq!(names_bert(&new, "anna").await?, [true, true, true]);
    assert_eq!(has_last_id(&new).await?, [false, true, true]);

    // An importer that knows only `sender` learns nothing about the anonymous message.
    let file = old.directory.join("first/conference.localhost/lounge.xml");
    let exported = std::fs::read_to_string(file)?;
    assert_eq!(exported.matches(" sender=").count(), 1, "{exported}");

    // The configuration is the same in the second pass, which appends this message to those of the new server.
    set_whois(&old, "moderators").await?;
    say(&old, "bert", "Lark", "delta").await?;
    set_whois(&old, "anyone").await?;
    transfer(&old, &new, "second").await?;
    assert_eq!(say(&new, "bert", "Lark", "omega").await?, "bert@localhost");
    assert_eq!(names_bert(&new, "cleo").await?[3..], [false, true]);
    Ok(())
}

#[tokio::test]
async fn a_room_stops_being_anonymous_between_two_passes() -> Result<()> {
    let old = server_with_room("moderators").await?;
    say(&old, "bert", "Owl", "alpha").await?;
    let new = Server::start(Kind::Eider, "")?;
    transfer(&old, &new, "first").await?;

    say(&old, "bert", "Owl", "beta").await?;
    set_whois(&old, "anyone").await?;
    let mut anna = log_in(&new, "anna").await?;
    join(&mut anna, "Lark").await?;
    transfer(&old, &new, "second").await?;
    say(&new, "bert", "bert", "gamma").await?;

    // An occupant does not stay under her pseudonym, beside which the room would now show her address.
    let lark = format!("{ROOM}/Lark");
    anna.until(|node| {
        node.attr("type") == Some("unavailable") && node.attr("from") == Some(lark.as_str())
    })
    .await?;
    assert_eq!(names_bert(&new, "cleo").await?, [false, false, true]);

    let directory = old.directory.join("prosody").display().to_string();
    run(&old, &["export", "--for", "prosody", &directory]).await?;
    let exported = std::fs::read_to_string(format!("{directory}/conference.localhost/lounge.xml"))?;
    assert!(exported.contains("alpha"), "{exported}");
    assert!(!exported.contains("sender="), "{exported}");
    Ok(())
}

#[tokio::test]
async fn whois_is_changed_on_the_new_server_between_two_passes() -> Result<()> {
    let old = server_with_room("moderators").await?;
    say(&old, "bert", "Owl", "alpha").await?;
    let new = Server::start(Kind::Eider, "")?;
    transfer(&old, &new, "first").await?;

    // One message is older than the first that is written on the new server, and the other is appended after that.
    say(&old, "bert", "Owl", "beta").await?;
    set_whois(&new, "anyone").await?;
    say(&new, "bert", "bert", "gamma").await?;
    say(&old, "bert", "Lark", "delta").await?;
    transfer(&old, &new, "second").await?;
    assert_eq!(say(&new, "bert", "Lark", "omega").await?, "bert@localhost");
    let named = names_bert(&new, "cleo").await?;
    assert_eq!(named, [false, false, false, false, true]);
    assert_eq!(names_bert(&new, "anna").await?, [true; 5]);
    assert_eq!(has_last_id(&new).await?, [false, false, true, false, true]);

    // In the other direction, the message was shown with its address, and must not get the id of anonymous ones.
    set_whois(&old, "anyone").await?;
    transfer(&old, &new, "third").await?;
    set_whois(&new, "moderators").await?;
    say(&old, "bert", "bert", "kappa").await?;
    transfer(&old, &new, "fourth").await?;
    say(&new, "bert", "Wren", "sigma").await?;
    assert_eq!(has_last_id(&new).await?[5..], [false, true]);
    Ok(())
}

#[tokio::test]
async fn no_occupant_id_links_anonymous_messages_to_a_time_with_addresses() -> Result<()> {
    let old = server_with_room("anyone").await?;
    say(&old, "bert", "bert", "alpha").await?;
    set_whois(&old, "moderators").await?;
    say(&old, "bert", "Owl", "beta").await?;

    let new = Server::start(Kind::Eider, "")?;
    transfer(&old, &new, "export").await?;
    assert_eq!(say(&new, "bert", "Owl", "gamma").await?, "Owl");
    assert_eq!(has_last_id(&new).await?, [false, true, true]);
    assert_eq!(names_bert(&new, "anna").await?, [true; 3]);

    // The periods stay apart in the next move too.
    let directory = new.directory.join("export").display().to_string();
    run(&new, &["export", &directory]).await?;
    let exported = std::fs::read_to_string(format!("{directory}/conference.localhost/lounge.xml"))?;
    assert_eq!(exported.matches(" hidden-sender=").count(), 1, "{exported}");
    Ok(())
}

#[tokio::test]
async fn data_that_marks_no_periods_links_no_nicknames() -> Result<()> {
    let old = server_with_room("anyone").await?;
    say(&old, "bert", "bert", "alpha").await?;
    set_whois(&old, "moderators").await?;
    say(&old, "bert", "Owl", "beta").await?;

    // The room as 0.6.0 exports it.
    let directory = old.directory.join("export").display().to_string();
    run(&old, &["export", &directory]).await?;
    let file = format!("{directory}/conference.localhost/lounge.xml");
    let exported = std::fs::read_to_string(&file)?;
    let unmarked = exported.replace(" marks-periods=", " unknown=");
    std::fs::write(&file, unmarked.replace(" hidden-sender=", " sender="))?;
    let new = Server::start(Kind::Eider, "")?;
    run(&new, &["import", &directory]).await?;
    assert_eq!(has_last_id(&new).await?, [false, true]);
    assert_eq!(names_bert(&new, "anna").await?, [true; 2]);

    // This server gave no occupant ids, so a reader could not tell that two nicknames were the same person's.
    let other = Server::start(Kind::Eider, "")?;
    import_room(&other, "moderators", "", &["alpha"]).await?;
    say(&other, "bert", "Lark", "beta").await?;
    assert_eq!(has_last_id(&other).await?, [false, true]);
    Ok(())
}

/// A fully anonymous room from Tigase, in which Bert has reserved the nickname "Owl" and written under it.
fn tigase_export(name: &str) -> String {
    let user = |name| format!("<user name='{name}' password='{PASSWORD}'/>");
    let users = ["anna", "bert", "cleo"].map(user).concat();
    format!(
        "<server-data xmlns='urn:xmpp:pie:0'><host jid='localhost'>{users}<muc xmlns='tigase:xep-0227:muc:0'><room jid='{ROOM}'>\
         <config><x xmlns='jabber:x:data' type='form'><field var='muc#roomconfig_roomname'><value>{name}</value></field>\
         <field var='muc#roomconfig_anonymity'><value>fullanonymous</value></field></x></config>\
         <affiliations><affiliation jid='anna@localhost' affiliation='owner'/>\
         <affiliation jid='bert@localhost' affiliation='member' nick='Owl'/></affiliations>\
         <archive xmlns='urn:xmpp:pie:0#mam'><result xmlns='urn:xmpp:mam:2' id='one' sender='bert@localhost/desk'>\
         <forwarded xmlns='urn:xmpp:forward:0'><delay xmlns='urn:xmpp:delay' stamp='2024-05-02T09:00:00Z'/>\
         <message xmlns='jabber:client' type='groupchat' from='{ROOM}/Owl'><body>alpha</body></message>\
         </forwarded></result></archive></room></muc></host></server-data>"
    )
}

async fn ask_room(server: &Server, user: &str, kind: &str, payload: &str) -> Result<String> {
    let mut client = log_in(server, user).await?;
    let request = format!("<iq type='{kind}' id='r' to='{ROOM}'>{payload}</iq>");
    client.send(request.as_bytes()).await?;
    let answer = client.until(|node| node.attr("id") == Some("r")).await?;
    assert_eq!(answer.attr("type"), Some("result"), "{answer}");
    client.close().await?;
    Ok(answer.to_string())
}

/// Imports a room from a server that keeps reservations when `whois` changes. Bert has written `texts` as "Owl".
async fn import_room(
    server: &Server,
    whois: &str,
    affiliations: &str,
    texts: &[&str],
) -> Result<()> {
    let user = |name| format!("<user name='{name}' password='{PASSWORD}'/>");
    let users = ["anna", "bert", "cleo"].map(user).concat();
    let results = String::from_iter(texts.iter().map(|text| {
        format!(
            "<result xmlns='urn:xmpp:mam:2' id='{text}' sender='bert@localhost/desk'>\
             <forwarded xmlns='urn:xmpp:forward:0'><delay xmlns='urn:xmpp:delay' stamp='2024-05-02T09:00:00Z'/>\
             <message xmlns='jabber:client' type='groupchat' from='{ROOM}/Owl'><body>{text}</body></message></forwarded></result>"
        )
    }));
    let export = format!(
        "<server-data xmlns='urn:xmpp:pie:0'><host jid='localhost'>{users}<muc xmlns='tigase:xep-0227:muc:0'><room jid='{ROOM}'>\
         <config><x xmlns='jabber:x:data' type='form'>\
         <field var='muc#roomconfig_whois'><value>{whois}</value></field></x></config>\
         <affiliations><affiliation jid='anna@localhost' affiliation='owner'/>{affiliations}</affiliations>\
         <archive xmlns='urn:xmpp:pie:0#mam'>{results}</archive></room></muc></host></server-data>"
    );
    let file = server.directory.join("room.xml");
    std::fs::write(&file, export)?;
    run(server, &["import", &file.to_string_lossy()]).await?;
    Ok(())
}

fn member(user: &str, nick: &str) -> String {
    format!("<affiliation jid='{user}@localhost' affiliation='member' nick='{nick}'/>")
}

/// The list of an affiliation as the owner sees it, with the reserved nicknames.
async fn listed(server: &Server, affiliation: &str) -> Result<String> {
    let query = format!(
        "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='{affiliation}'/></query>"
    );
    ask_room(server, "anna", "get", &query).await
}

#[tokio::test]
async fn a_pass_that_shows_addresses_ends_reserved_pseudonyms() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let bert = member("bert", "Owl");
    let both = bert.clone() + &member("cleo", "Lark");
    import_room(&server, "moderators", &both, &["alpha"]).await?;
    let register = "<query xmlns='jabber:iq:register'><x xmlns='jabber:x:data' type='submit'>\
        <field var='muc#register_roomnick'><value>Wren</value></field></x></query>";
    ask_room(&server, "anna", "set", register).await?;
    assert!(listed(&server, "owner").await?.contains("nick='Wren'"));
    assert!(listed(&server, "member").await?.contains("nick='Owl'"));

    // Cleo's removal applies, although the pass has first ended her reservation. The next pass does not bring Bert's back.
    for _ in 0..2 {
        import_room(&server, "anyone", &bert, &["alpha"]).await?;
        let members = listed(&server, "member").await?;
        assert!(
            members.contains("jid='bert@") && !members.contains("cleo@"),
            "{members}"
        );
        assert!(!members.contains("nick="), "{members}");
    }
    assert!(!listed(&server, "owner").await?.contains("nick="));
    assert_eq!(say(&server, "bert", "Owl", "beta").await?, "bert@localhost");

    let ban = "<affiliation jid='bert@localhost' affiliation='outcast'/>";
    import_room(&server, "anyone", ban, &["alpha"]).await?;
    assert!(listed(&server, "outcast").await?.contains("jid='bert@"));
    Ok(())
}

#[tokio::test]
async fn a_pass_brings_no_pseudonym_into_a_room_that_shows_addresses() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    import_room(&server, "moderators", "", &["alpha"]).await?;
    set_whois(&server, "anyone").await?;

    let both = member("bert", "Owl") + &member("cleo", "cleo");
    import_room(&server, "moderators", &both, &["alpha"]).await?;
    let members = listed(&server, "member").await?;
    assert!(
        members.contains("jid='bert@") && members.contains("nick='cleo'"),
        "{members}"
    );
    assert!(!members.contains("Owl"), "{members}");
    assert_eq!(say(&server, "bert", "Owl", "beta").await?, "bert@localhost");

    // Both servers now show addresses, but the new message may be older than the change on the old one.
    import_room(&server, "anyone", &both, &["alpha", "gamma"]).await?;
    assert_eq!(names_bert(&server, "cleo").await?, [false, false, true]);
    assert_eq!(names_bert(&server, "anna").await?, [true; 3]);
    assert!(!listed(&server, "member").await?.contains("Owl"));
    Ok(())
}

#[tokio::test]
async fn nobody_gets_a_nickname_from_a_fully_anonymous_room() -> Result<()> {
    let admin = |item: &str| {
        format!("<query xmlns='http://jabber.org/protocol/muc#admin'><item {item}/></query>")
    };
    let server = Server::start(Kind::Eider, "")?;
    let file = server.directory.join("tigase.xml");
    // The second pass changes the configuration.
    for name in ["Lounge", "Lobby"] {
        std::fs::write(&file, tigase_export(name))?;
        run(&server, &["import", &file.to_string_lossy()]).await?;
    }

    let given = say(&server, "bert", "Owl", "beta").await?;
    assert!(given.starts_with("User "), "{given}");
    assert_eq!(say(&server, "bert", "owl", "gamma").await?, given);
    assert_eq!(say(&server, "bert", "Lark", "delta").await?, "Lark");
    let other = say(&server, "cleo", "Owl", "omega").await?;
    assert!(other.starts_with("User "), "{other}");

    let members = listed(&server, "member").await?;
    assert!(
        members.contains("bert@") && !members.contains("Owl"),
        "{members}"
    );
    let register = "<query xmlns='jabber:iq:register'><x xmlns='jabber:x:data' type='submit'>\
        <field var='muc#register_roomnick'><value>Owl</value></field></x></query>";
    ask_room(&server, "bert", "set", register).await?;
    let members = listed(&server, "member").await?;
    assert!(members.contains(&format!("nick='{given}'")), "{members}");

    let next = Server::start(Kind::Eider, "")?;
    transfer(&server, &next, "export").await?;
    assert_eq!(say(&next, "bert", "Owl", "beta").await?, given);
    let reserve = admin("affiliation='member' jid='bert@localhost' nick='Owl'");
    ask_room(&next, "anna", "set", &reserve).await?;
    assert_eq!(say(&next, "bert", "Owl", "gamma").await?, "Owl");
    Ok(())
}

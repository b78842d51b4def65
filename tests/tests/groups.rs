//! Shared groups from a directory, at their limits, and across crashes. `tests/scripts/shared-groups*` show what clients see.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server, Slapd, is_long};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use eider_tests::scripts::control;
use eider_tests::scripts::xml::Node;
use tokio::task::block_in_place;

use crate::commands::{refused, run};
use crate::pages::{get, link, post};

const PASSWORD: &str = "first-password";
const ROOM: &str = "team@conference.localhost";
const TEAM: &str = "cn=Team,ou=groups,dc=example,dc=org";

/// The names of the contacts with subscriptions in both directions.
fn contacts(server: &Server, name: &str) -> Result<Vec<String>> {
    let listed = server.json_rows(&["roster", "list", &format!("{name}@localhost")])?;
    let mutual = listed.iter().filter(|one| one["subscription"] == "both");
    let jids = mutual.filter_map(|one| one["jid"].as_str());
    Ok(jids.map(|jid| jid.replace("@localhost", "")).collect())
}

/// Waits until the last change of `Team` is applied to all its members. A large group may take long, but must make progress.
async fn until_applied(server: &Server) -> Result<()> {
    let (mut last, mut since) = (None, Instant::now());
    loop {
        let shown = server.json_rows(&["group", "show", "Team@localhost"])?;
        let pending = shown.first().and_then(|group| group["pending"].as_u64());
        if pending == Some(0) {
            return Ok(());
        }
        if pending.is_some() && pending != last {
            (last, since) = (pending, Instant::now());
        }
        ensure!(since.elapsed() < 4 * TIMEOUT, "{shown:?}");
        // Each poll reads all members, which takes the server as long as updating several of them.
        tokio::time::sleep(Duration::from_millis(100 + pending.unwrap_or(0))).await;
    }
}

/// Creates accounts, and returns their names and the command that makes them a group with a room.
async fn prepare_team(server: &Server, size: usize) -> Result<(Vec<String>, String)> {
    let names: Vec<String> = (0..size).map(|number| format!("m{number:04}")).collect();
    control::add_accounts(server, &names, PASSWORD).await?;
    let members = names.join("@localhost ");
    let room = "--room team@conference.localhost";
    Ok((
        names,
        format!("group add Team@localhost {members}@localhost {room}"),
    ))
}

#[tokio::test]
async fn an_invitation_to_a_group_needs_its_scope_and_free_places() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    run(&server, "group add Team@localhost", "").await?;
    let token = server.token("inviter --scope invitations:write").await?;
    let arguments = serde_json::json!({ "groups": ["Team"] });
    let answer = server.api(&token, "invitation-create", arguments).await?;
    ensure!(
        answer.status == 403 && answer.body.contains("groups:write"),
        "{answer:?}"
    );
    run(&server, "invite --group Team --uses 1999", "").await?;
    run(&server, "invite --group Team", "").await?;
    refused(&server, "invite --group Team", "more than 2000 members").await
}

#[tokio::test]
async fn an_invitation_is_paused_by_a_removal_from_its_group() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let (_, add) = prepare_team(&server, 7).await?;
    run(&server, &add, "").await?;
    until_applied(&server).await?;
    let invite = |options: &str| {
        let command = format!("invite --group Team --from m0000@localhost {options}");
        link(&server, &Vec::from_iter(command.split_whitespace()))
    };
    let form = format!("display_name=Other+Name&new_password={PASSWORD}");
    let named = invite("--name late")?;

    for removal in [
        "group set Team@localhost --remove m0001@localhost".to_owned(),
        format!("room set {ROOM} --outcast m0002@localhost"),
        format!("room set {ROOM} --none m0003@localhost"),
        "user disable m0004@localhost".to_owned(),
        "user remove m0005@localhost".to_owned(),
        "user erase m0006@localhost".to_owned(),
    ] {
        let shared = invite("--uses 30")?;
        until_applied(&server).await?;
        get(&server, &shared, "").await?.expect(200, &[]);
        run(&server, &removal, "").await?;
        let page = post(&server, &shared, &form).await?;
        ensure!(!page.is_ok(), "{removal}");
        page.expect(404, &[]);
    }
    let mut inviter = Client::log_in(Transport::Direct, &server, ("m0000", PASSWORD), "x").await?;
    inviter.send(b"<presence/>").await?;
    let is_notice = |node: &Node| node.to_string().contains("eider invite adopt");
    inviter.until(is_notice).await?;
    get(&server, &named, "").await?.expect(200, &[]);

    let mut paused = server.json_rows(&["invite", "list"])?;
    paused.retain(|one| one["paused"].is_string());
    assert_eq!(paused.len(), 6);
    let id = paused[0]["id"].as_str().unwrap_or_default();
    run(&server, &format!("invite adopt {id}"), "").await?;
    let listed = server.json_rows(&["invite", "list"])?;
    ensure!(
        listed
            .iter()
            .any(|one| one["id"] == id && one["paused"].is_null())
    );

    let plain = link(&server, &["invite", "--uses", "30"])?;
    post(&server, &plain, &form).await?.expect(200, &[]);
    run(&server, "user disable other.name@localhost", "").await?;
    get(&server, &plain, "").await?.expect(404, &[]);

    let shared = invite("--uses 30")?;
    run(&server, "group remove Team@localhost", "").await?;
    get(&server, &shared, "").await?.expect(404, &[]);
    Ok(())
}

#[tokio::test]
async fn an_invitation_loses_its_room_when_a_member_is_disabled() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    prepare_team(&server, 3).await?;
    let create = format!("room create {ROOM} --owner m0000@localhost --member m0001@localhost");
    run(&server, &create, "").await?;
    link(
        &server,
        &["invite", "--from", "m0000@localhost", "--room", ROOM],
    )?;

    for (account, has_room) in [("m0002", true), ("m0001", false)] {
        run(&server, &format!("user disable {account}@localhost"), "").await?;
        let listed = server.json_rows(&["invite", "list"])?;
        assert_eq!(listed[0]["room"] == ROOM, has_room);
    }
    Ok(())
}

fn with_directory(slapd: &Slapd) -> String {
    format!(
        "[[hosts]]\nname = 'localhost'\nsource.kind = 'ldap'\nsource.timeout_ms = 20000\n\
         [hosts.source.ldap]\n{}group_base = 'ou=groups,dc=example,dc=org'\n",
        slapd.options()
    )
}

#[tokio::test]
async fn groups_follow_the_directory_but_not_its_faults() -> Result<()> {
    let mut slapd = Slapd::start("sizelimit 4")?;
    for name in ["anna", "bert", "carl", "dora"] {
        slapd.add_user(name, PASSWORD)?;
    }
    let member = |name: &str| format!("member: {}\n", Slapd::dn(name));
    let (anna, bert, carl) = (member("anna"), member("bert"), member("carl"));
    slapd.change(&format!(
        "dn: {TEAM}\nobjectClass: groupOfNames\n{anna}{bert}{}",
        member("gone")
    ))?;
    let server = Server::start(Kind::Eider, &with_directory(&slapd))?;
    // Nobody has logged in, and no command has asked for this.
    until_applied(&server).await?;
    ensure!(contacts(&server, "anna")? == ["bert"]);
    refused(
        &server,
        "group set Team@localhost --remove anna@localhost",
        "come from the directory",
    )
    .await?;
    run(
        &server,
        "group set Team@localhost --room team@conference.localhost",
        "",
    )
    .await?;

    slapd.change(&format!(
        "dn: {TEAM}\nchangetype: modify\nreplace: member\n{anna}{carl}"
    ))?;
    run(&server, "group sync localhost", "").await?;
    until_applied(&server).await?;
    ensure!(contacts(&server, "anna")? == ["carl"]);
    let room = run(&server, "room affiliations team@conference.localhost", "").await?;
    ensure!(room.contains("carl@") && !room.contains("bert@"), "{room}");

    slapd.kill();
    refused(&server, "group sync localhost", "left unchanged").await?;
    slapd.run()?;
    slapd.change(&format!(
        "dn: {TEAM}\nchangetype: modify\nreplace: member\n{}",
        member("gone")
    ))?;
    refused(&server, "group sync localhost", "no members in any group").await?;
    slapd.change(&format!("dn: {TEAM}\nchangetype: delete\n"))?;
    refused(&server, "group sync localhost", "no groups at all").await?;
    let other = |number: u8| format!("dn: cn=g{number},ou=groups,dc=example,dc=org\n");
    for number in 0..5 {
        slapd.change(&format!(
            "{}objectClass: groupOfNames\n{bert}",
            other(number)
        ))?;
    }
    refused(&server, "group sync localhost", "left unchanged").await?;
    ensure!(contacts(&server, "anna")? == ["carl"]);

    slapd.change(&format!("{}changetype: delete\n", other(4)))?;
    slapd.change(&format!("{}changetype: delete\n", other(3)))?;
    run(&server, "group sync localhost", "").await?;
    let roster = run(&server, "--json roster list anna@localhost", "").await?;
    ensure!(!roster.contains("both"), "{roster}");
    run(&server, "group add Own@localhost dora@localhost", "").await?;
    Ok(())
}

#[tokio::test]
async fn the_contacts_of_a_directory_group_still_end_after_a_move() -> Result<()> {
    let slapd = Slapd::start("")?;
    for name in ["anna", "bert", "carl"] {
        slapd.add_user(name, PASSWORD)?;
    }
    let member = |name: &str| format!("member: {}\n", Slapd::dn(name));
    let (anna, bert, carl) = (member("anna"), member("bert"), member("carl"));
    slapd.change(&format!(
        "dn: {TEAM}\nobjectClass: groupOfNames\n{anna}{bert}{carl}"
    ))?;
    let old = Server::start(Kind::Eider, &with_directory(&slapd))?;
    until_applied(&old).await?;
    let export = old.directory.join("export").display().to_string();
    run(&old, &format!("export {export}"), "").await?;
    slapd.change(&format!(
        "dn: {TEAM}\nchangetype: modify\ndelete: member\n{bert}"
    ))?;

    // Without a directory, nothing else would give the contacts.
    for (config, expected) in [
        (with_directory(&slapd), &["carl"][..]),
        (String::new(), &["bert", "carl"][..]),
    ] {
        let new = Server::plan(Kind::Eider, &config)?;
        run(&new, &format!("import {export}"), "").await?;
        new.run()?;
        if !config.is_empty() {
            until_applied(&new).await?;
        }
        assert_eq!(contacts(&new, "anna")?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn somebody_who_left_a_directory_group_during_a_move_loses_its_room() -> Result<()> {
    let mut slapd = Slapd::start("")?;
    for name in ["anna", "bert", "carl"] {
        slapd.add_user(name, PASSWORD)?;
    }
    let member = |name: &str| format!("member: {}\n", Slapd::dn(name));
    let (anna, bert, carl) = (member("anna"), member("bert"), member("carl"));
    slapd.change(&format!(
        "dn: {TEAM}\nobjectClass: groupOfNames\n{anna}{bert}\n\
         dn: cn=Other,ou=groups,dc=example,dc=org\nobjectClass: groupOfNames\n{bert}{carl}"
    ))?;
    let give_room = format!("group set Team@localhost --room {ROOM} --everybody --shown-to Other");
    let members = |server: &Server| {
        let shown = server.json_rows(&["room", "show", ROOM])?;
        anyhow::Ok(shown[0]["members"].to_string().replace("@localhost", ""))
    };
    let old = Server::start(Kind::Eider, &with_directory(&slapd))?;
    run(&old, "group sync localhost", "").await?;
    run(&old, &give_room, "").await?;
    until_applied(&old).await?;
    // The room has admitted him, not the group.
    let admit = format!("room set {ROOM} --member carl@localhost");
    run(&old, &admit, "").await?;
    let export = old.directory.join("export").display().to_string();
    run(&old, &format!("export {export}"), "").await?;
    // The directory's first answer has no members, as if Eider could not read them.
    let replace = |dn: &str, members: &str| {
        format!("dn: {dn}\nchangetype: modify\nreplace: member\n{members}")
    };
    for dn in [TEAM, "cn=Other,ou=groups,dc=example,dc=org"] {
        slapd.change(&replace(dn, &member("gone")))?;
    }

    let new = Server::plan(Kind::Eider, &with_directory(&slapd))?;
    run(&new, &format!("import {export}"), "").await?;
    let team = new
        .json_rows(&["group", "show", "Team@localhost"])?
        .remove(0);
    ensure!(
        team["room"] == ROOM && team["everybody"] == true && team["shown_to"][0] == "Other",
        "{team}"
    );
    new.run()?;
    run(&new, "group sync localhost", "").await?;
    slapd.kill();
    refused(&new, "group sync localhost", "left unchanged").await?;
    assert_eq!(members(&new)?, r#"["anna","bert","carl"]"#);

    slapd.run()?;
    slapd.change(&replace(TEAM, &anna))?;
    run(&new, "group sync localhost", "").await?;
    assert_eq!(members(&new)?, r#"["anna","carl"]"#);
    Ok(())
}

#[tokio::test]
async fn a_second_directory_group_of_the_same_name_does_not_freeze_the_first() -> Result<()> {
    let slapd = Slapd::start("")?;
    for name in ["anna", "bert", "carl"] {
        slapd.add_user(name, PASSWORD)?;
    }
    let [anna, bert, carl] =
        ["anna", "bert", "carl"].map(|name| format!("member: {}\n", Slapd::dn(name)));
    slapd.change(&format!(
        "dn: {TEAM}\nobjectClass: groupOfNames\n{anna}{bert}"
    ))?;
    let server = Server::start(Kind::Eider, &with_directory(&slapd))?;
    until_applied(&server).await?;

    let unit = "ou=other,ou=groups,dc=example,dc=org";
    slapd.change(&format!("dn: {unit}\nobjectClass: organizationalUnit\n"))?;
    slapd.change(&format!(
        "dn: cn=Team,{unit}\nobjectClass: groupOfNames\n{bert}"
    ))?;
    slapd.change(&format!(
        "dn: {TEAM}\nchangetype: modify\nreplace: member\n{anna}{carl}"
    ))?;
    run(&server, "group sync localhost", "").await?;
    ensure!(contacts(&server, "anna")? == ["carl"]);
    let findings = server.json_rows(&["check", "--no-dns"])?;
    let is_reported = findings
        .iter()
        .any(|one| one["id"] == "source-group-skipped");
    ensure!(is_reported, "{findings:?}");
    Ok(())
}

#[tokio::test]
async fn a_directory_over_a_limit_still_removes_members() -> Result<()> {
    let slapd = Slapd::start("sizelimit unlimited")?;
    let names = Vec::from_iter((0..2_002).map(|number| format!("m{number}")));
    let users = names.iter().map(|name| {
        let dn = Slapd::dn(name);
        format!("dn: {dn}\nobjectClass: inetOrgPerson\ncn: {name}\nsn: {name}\n\n")
    });
    slapd.change(&String::from_iter(users))?;
    let members = |names: &[String]| {
        let line = |name: &String| format!("member: {}\n", Slapd::dn(name));
        String::from_iter(names.iter().map(line))
    };
    let replace = |names: &[String]| {
        let members = members(names);
        slapd.change(&format!(
            "dn: {TEAM}\nchangetype: modify\nreplace: member\n{members}"
        ))
    };
    let first = members(&names[..4]);
    slapd.change(&format!("dn: {TEAM}\nobjectClass: groupOfNames\n{first}"))?;
    let server = Server::start(Kind::Eider, &with_directory(&slapd))?;
    until_applied(&server).await?;
    let stored = || {
        let shown = server.json_rows(&["group", "show", "Team@localhost"])?;
        anyhow::Ok(shown[0]["members"].to_string().replace("@localhost", ""))
    };

    replace(&names[1..])?;
    run(&server, "group sync localhost", "").await?;
    assert_eq!(stored()?, r#"["m1","m2","m3"]"#);

    replace(&names[2..5])?;
    let member = members(&names[..1]);
    let groups = (0..1_000).map(|number| {
        format!(
            "dn: cn=g{number},ou=groups,dc=example,dc=org\nobjectClass: groupOfNames\n{member}\n"
        )
    });
    slapd.change(&String::from_iter(groups))?;
    refused(&server, "group sync localhost", "more than 1000 groups").await?;
    assert_eq!(stored()?, r#"["m2","m3"]"#);
    Ok(())
}

#[tokio::test]
async fn bad_changes_are_refused_and_a_full_roster_takes_what_fits() -> Result<()> {
    let config =
        "hosts = [{ name = 'localhost' }, { name = 'other.test' }]\nlimits.roster_items = 2";
    let server = Server::start(Kind::Eider, config)?;
    let (_, add) = prepare_team(&server, 4).await?;
    run(&server, &add, "").await?;
    until_applied(&server).await?;
    ensure!(contacts(&server, "m0000")? == ["m0001", "m0002"]);
    for (command, reason) in [
        ("add Team@localhost", "exists already"),
        ("add Team", "not a group's name and host"),
        ("add Team@far.example", "not a host"),
        ("set Nobody@localhost", "there is no group"),
        (
            "set Team@localhost --add nobody@localhost",
            "nobody@localhost",
        ),
        (
            "set Team@localhost --add anna@other.test",
            "the group's host",
        ),
        ("set Team@localhost --remove anna@localhost", "not a member"),
        (
            "set Team@localhost --room team@conference.other.test",
            "team@conference.localhost",
        ),
    ] {
        refused(&server, &format!("group {command}"), reason).await?;
    }
    run(
        &server,
        "group set Team@localhost --remove m0001@localhost",
        "",
    )
    .await?;
    until_applied(&server).await?;
    ensure!(contacts(&server, "m0000")? == ["m0002", "m0003"]);
    Ok(())
}

/// Kills `victim` when the first member gets a roster push, and returns the names of the members.
async fn interrupt(server: &Server, victim: &Server, size: usize) -> Result<Vec<String>> {
    let (names, add) = prepare_team(server, size).await?;
    let mut first =
        Client::log_in(Transport::Direct, server, (&names[0], PASSWORD), "phone").await?;
    first
        .ask("get", "r", "<query xmlns='jabber:iq:roster'/>")
        .await?;
    let killing = async {
        let pushed = first
            .until(|node| node.child("query", "jabber:iq:roster").is_some())
            .await;
        victim.kill();
        pushed
    };
    let (_, pushed) = tokio::join!(run(server, &add, ""), killing);
    pushed?;
    Ok(names)
}

async fn check_complete(server: &Server, names: &[String]) -> Result<()> {
    until_applied(server).await?;
    for name in names.iter().step_by(names.len() / 6) {
        let others = names.iter().filter(|other| *other != name);
        ensure!(
            contacts(server, name)?.iter().eq(others),
            "the roster of {name}"
        );
    }
    let room = server.json_rows(&["room", "show", "team@conference.localhost"])?;
    let members = room.first().and_then(|room| room["members"].as_array());
    ensure!(members.map(Vec::len) == Some(names.len()), "{room:?}");
    Ok(())
}

/// The long form uses the largest group.
fn size() -> usize {
    if is_long() { 2_000 } else { 18 }
}

#[tokio::test]
async fn a_change_is_completed_after_a_crash() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let names = interrupt(&server, &server, size()).await?;
    server.run()?;
    check_complete(&server, &names).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_room_keeps_a_removal_that_precedes_the_bookmark() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let (_, add) = prepare_team(&server, 2).await?;
    block_in_place(|| server.terminate())?;
    server.kill_at("room-changed:1");
    block_in_place(|| server.run())?;
    // The crash interrupts the command.
    let _ = run(&server, &add, "").await;
    block_in_place(|| server.await_exit())?;
    server.kill_at("");

    let remove = format!("room set {ROOM} --none m0000@localhost");
    run(&server, &remove, "").await?;
    block_in_place(|| server.run())?;
    until_applied(&server).await?;
    let shown = server.json_rows(&["room", "show", ROOM])?;
    assert_eq!(shown[0]["members"], serde_json::json!(["m0001@localhost"]));
    Ok(())
}

#[tokio::test]
async fn a_room_keeps_a_ban_that_is_newer_than_what_a_group_has_read() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let (names, _) = prepare_team(&server, 3).await?;
    let add = format!("group add Team@localhost m0001@localhost --room {ROOM}");
    run(&server, &add, "").await?;
    until_applied(&server).await?;
    let bans = "--outcast m0001@localhost --outcast m0002@localhost";
    let set = format!("room set {ROOM} --owner m0000@localhost {bans}");
    run(&server, &set, "").await?;

    // An occupant keeps the room in memory, while its rows are set back to their state before the bans.
    let mut owner =
        Client::log_in(Transport::Direct, &server, (&names[0], PASSWORD), "desk").await?;
    let join = format!(
        "<presence to='{ROOM}/owner'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    owner.send(join.as_bytes()).await?;
    owner.until(|node| node.name == "presence").await?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.busy_timeout(4 * TIMEOUT)?;
    database.execute_batch(
        "UPDATE room_affiliation SET affiliation = 'member' WHERE jid = 'm0001@localhost';
         DELETE FROM room_affiliation WHERE jid = 'm0002@localhost'",
    )?;
    let change = "group set Team@localhost --remove m0001@localhost --add m0002@localhost";
    run(&server, change, "").await?;

    let list = format!(
        "<iq type='get' id='bans' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
         <item affiliation='outcast'/></query></iq>"
    );
    owner.send(list.as_bytes()).await?;
    let banned = owner.until(|node| node.attr("id") == Some("bans")).await?;
    let banned = banned.to_string();
    ensure!(
        banned.contains("m0001@") && banned.contains("m0002@"),
        "{banned}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_is_completed_after_the_keeper_fails() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let keeper = block_in_place(|| cluster.await_keeper())?;
    let other = &cluster.members[cluster.other_than(keeper)];
    let names = interrupt(other, &cluster.members[keeper], size()).await?;
    check_complete(other, &names).await
}

//! An imported group had several rooms. Somebody who leaves it loses them all, except those that she has for another reason.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::database::wait_for_row;

use super::ended::row;
use super::import;

fn run(server: &Server, command: &str) -> Result<()> {
    let rows = server.json_rows(&Vec::from_iter(command.split(' ')))?;
    ensure!(rows.iter().all(|row| row["failure"].is_null()), "{rows:?}");
    Ok(())
}

/// The names of a room's members and admins.
fn people(server: &Server, room: &str) -> Result<String> {
    let shown = server.json_rows(&["room", "show", &format!("{room}@conference.localhost")])?;
    let lists = ["members", "admins"].map(|key| shown[0][key].as_array());
    let jids = lists.into_iter().flatten().flatten();
    let mut names = Vec::from_iter(jids.filter_map(|jid| jid.as_str()?.strip_suffix("@localhost")));
    names.sort_unstable();
    Ok(names.join(" "))
}

/// Waits until no account is due for an update of its groups.
async fn wait_until_applied(server: &Server) -> Result<()> {
    let query = "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM group_account WHERE changed > applied)";
    wait_for_row(server, query).await
}

fn import_twice(server: &Server, data: &str) -> Result<()> {
    for _ in 0..2 {
        let report = import(server, data, &[])?;
        ensure!(report.code == Some(0), "{report:?}");
    }
    Ok(())
}

#[tokio::test]
async fn leaving_a_circle_ends_the_membership_of_all_its_rooms() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let names = ["anna", "bert", "cleo", "dora"];
    let mut data = names
        .map(|name| row("localhost", name, "accounts", "created", "1"))
        .concat();
    for room in ["home", "more", "both"] {
        let config = |key: &str, json| row("conference.localhost", room, "config", key, json);
        data += &config("_data", r#"{"persistent":true,"members_only":true}"#);
        for name in names {
            data += &config(&format!("{name}@localhost"), r#""member""#);
        }
    }
    for (id, name, rooms, members) in [
        ("a", "Family", &["home", "more", "both"][..], &names[..3]),
        ("b", "Friends", &["both"], &["cleo"]),
    ] {
        let rooms = Vec::from_iter(
            rooms
                .iter()
                .map(|room| format!("{room}@conference.localhost")),
        );
        let info = |key, json: &str| row("localhost", id, "group_info", key, json);
        data += &info("name", &format!("{name:?}"));
        data += &info("mucs", &format!("{rooms:?}"));
        for member in members {
            data += &row("localhost", id, "groups", member, "{}");
        }
    }
    import_twice(&server, &data)?;
    wait_until_applied(&server).await?;
    assert_eq!(people(&server, "more")?, "anna bert cleo dora");

    run(
        &server,
        "group set Family@localhost --remove bert@localhost",
    )?;
    for room in ["home", "more", "both"] {
        assert_eq!(people(&server, room)?, "anna cleo dora", "{room}");
    }

    // Cleo still has the room through Family, whatever that is called and whether it has a room of its own.
    run(
        &server,
        "group set Friends@localhost --remove cleo@localhost",
    )?;
    run(
        &server,
        "group set Family@localhost --no-room --rename 家人",
    )?;
    for room in ["more", "both"] {
        assert_eq!(people(&server, room)?, "anna cleo dora", "{room}");
    }

    run(&server, "group set 家人@localhost --remove cleo@localhost")?;
    assert_eq!(people(&server, "both")?, "anna dora");
    run(&server, "group remove 家人@localhost")?;
    assert_eq!(people(&server, "more")?, "dora");
    Ok(())
}

/// The sample dump, with the additional rooms `feast` (8), `tomb` (9) and `vault` (10).
fn openfire_dump() -> String {
    let sample = include_str!("../../../server/import/tests/data/openfire.sql");
    let mut dump = sample.replace("example.org", "localhost");
    let lines = dump
        .lines()
        .skip_while(|line| !line.contains("INTO ofMucRoom"));
    let ball = Vec::from_iter(lines.take(2)).join("\n");
    for (id, name) in [(8, "feast"), (9, "tomb"), (10, "vault")] {
        dump += &ball
            .replace("(1, 7,", &format!("(1, {id},"))
            .replace("ball", name);
    }
    dump
}

#[tokio::test]
async fn leaving_a_group_of_openfire_takes_away_only_what_it_gave() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let mut dump = openfire_dump();
    // The groups `capulets` and `a`, in base32hex. The latter is not shared, and so is not imported.
    let [capulets, unshared] =
        ["cdgn0tbcclq76===", "c4======"].map(|id| format!("{id}@localhost/0"));
    dump += &format!(
        "INSERT INTO ofGroupUser (groupName, username, administrator) VALUES
           ('capulets', 'romeo', 0), ('capulets', 'nurse', 0), ('a', 'nurse', 0);
         INSERT INTO ofMucMember (roomID, jid, nickname) VALUES
           (8, '{capulets}', NULL), (8, 'romeo@localhost', NULL), (9, '{capulets}', NULL), (9, '{unshared}', NULL);
         INSERT INTO ofMucAffiliation (roomID, jid, affiliation) VALUES
           (7, 'nurse@localhost', 20), (9, 'tybalt@localhost', 20), (10, '{capulets}', 20);\n"
    );
    import_twice(&server, &dump)?;
    wait_until_applied(&server).await?;
    for room in ["feast", "tomb", "vault"] {
        assert_eq!(
            people(&server, room)?,
            "juliet nurse romeo tybalt",
            "{room}"
        );
    }

    let leave = ["nurse", "romeo", "tybalt"].map(|name| format!("--remove {name}@localhost"));
    run(
        &server,
        &format!("group set Capulets@localhost {}", leave.join(" ")),
    )?;
    assert_eq!(people(&server, "feast")?, "juliet romeo");
    assert_eq!(people(&server, "tomb")?, "juliet nurse tybalt");
    assert_eq!(people(&server, "vault")?, "juliet");
    assert_eq!(people(&server, "ball")?, "nurse romeo");
    Ok(())
}

/// A room's owners, admins and members, without their domains.
fn ranks(server: &Server, room: &str) -> Result<[String; 3]> {
    let shown = server.json_rows(&["room", "show", &format!("{room}@conference.localhost")])?;
    Ok(["owners", "admins", "members"].map(|key| {
        let jids = shown[0][key].as_array().into_iter().flatten();
        let mut names = Vec::from_iter(jids.filter_map(|jid| jid.as_str()?.split('@').next()));
        names.sort_unstable();
        names.join(" ")
    }))
}

#[tokio::test]
async fn leaving_a_group_of_openfire_ends_the_ranks_that_it_gave() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let mut dump = openfire_dump();
    // The groups `capulets`, which has Juliet and Tybalt too, and `a`.
    let [capulets, a] = ["cdgn0tbcclq76===", "c4======"].map(|id| format!("{id}@localhost/0"));
    dump += &format!(
        "INSERT INTO ofGroup (groupName) VALUES ('a');
         INSERT INTO ofGroupProp (groupName, name, propValue) VALUES ('a', 'sharedRoster.showInRoster', 'onlyGroup');
         INSERT INTO ofGroupUser (groupName, username, administrator) VALUES
           ('capulets', 'romeo', 0), ('capulets', 'nurse', 0), ('a', 'nurse', 0);
         INSERT INTO ofMucMember (roomID, jid, nickname) VALUES (8, 'romeo@localhost', NULL), (9, 'romeo@localhost', NULL);
         INSERT INTO ofMucAffiliation (roomID, jid, affiliation) VALUES
           (8, '{capulets}', 10), (8, '{a}', 20), (8, 'juliet@localhost', 10), (9, '{capulets}', 20), (10, '{capulets}', 10);\n"
    );
    import_twice(&server, &dump)?;
    wait_until_applied(&server).await?;
    run(
        &server,
        "room set tomb@conference.localhost --owner tybalt@localhost",
    )?;
    run(&server, "group set Capulets@localhost --rename House")?;
    assert_eq!(
        ranks(&server, "feast")?,
        ["juliet nurse romeo tybalt", "", ""]
    );

    run(&server, "group remove House@localhost")?;
    assert_eq!(ranks(&server, "feast")?, ["juliet", "nurse", "romeo"]);
    assert_eq!(ranks(&server, "tomb")?, ["tybalt", "", "romeo"]);
    // Whoever was updated last stays, and the room does not start to accept groups.
    let [last, admins, members] = ranks(&server, "vault")?;
    let capulets = ["juliet", "nurse", "romeo", "tybalt"];
    assert!(capulets.contains(&last.as_str()), "{last}");
    assert_eq!([admins, members], ["", ""]);

    run(&server, "group set a@localhost --remove nurse@localhost")?;
    assert_eq!(ranks(&server, "feast")?, ["juliet", "", "romeo"]);

    let next = if last == "juliet" { "romeo" } else { "juliet" };
    run(
        &server,
        &format!("room set vault@conference.localhost --owner {next}@localhost"),
    )?;
    run(
        &server,
        &format!("group set a@localhost --add {last}@localhost"),
    )?;
    assert_eq!(ranks(&server, "vault")?, [next, "", ""]);
    Ok(())
}

/// A dump in which Romeo and the nurse are the shared group `a`, which owns `tomb` and has the affiliation `in_feast` in `feast`.
/// Juliet owns both rooms.
fn dump_with_group(in_feast: u8) -> String {
    let a = "c4======@localhost/0";
    let rows = format!(
        "INSERT INTO ofGroup (groupName) VALUES ('a');
         INSERT INTO ofGroupProp (groupName, name, propValue) VALUES ('a', 'sharedRoster.showInRoster', 'onlyGroup');
         INSERT INTO ofGroupUser (groupName, username, administrator) VALUES ('a', 'romeo', 0), ('a', 'nurse', 0);
         INSERT INTO ofMucAffiliation (roomID, jid, affiliation) VALUES
           (8, '{a}', {in_feast}), (8, 'juliet@localhost', 10), (9, '{a}', 10), (9, 'juliet@localhost', 10);\n"
    );
    openfire_dump() + rows.as_str()
}

#[tokio::test]
async fn leaving_a_group_before_the_first_start_ends_what_it_gave() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    import_twice(&server, &dump_with_group(20))?;
    run(&server, "group set a@localhost --remove romeo@localhost")?;
    run(
        &server,
        "group set Capulets@localhost --remove tybalt@localhost",
    )?;

    server.run()?;
    wait_until_applied(&server).await?;
    assert_eq!(ranks(&server, "feast")?, ["juliet", "nurse", ""]);
    assert_eq!(ranks(&server, "tomb")?, ["juliet nurse", "", ""]);
    assert_eq!(people(&server, "ball")?, "romeo");
    Ok(())
}

#[tokio::test]
async fn a_later_pass_replaces_the_ranks_that_a_group_gave() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    import_twice(&server, &dump_with_group(20))?;
    wait_until_applied(&server).await?;

    // The group has become an owner of `feast`, and the nurse an owner of both rooms in person.
    let mut dump = dump_with_group(10);
    dump += "INSERT INTO ofMucAffiliation (roomID, jid, affiliation) VALUES
               (8, 'nurse@localhost', 10), (9, 'nurse@localhost', 10);\n";
    import_twice(&server, &dump)?;
    assert_eq!(ranks(&server, "feast")?, ["juliet nurse romeo", "", ""]);

    run(&server, "group remove a@localhost")?;
    wait_until_applied(&server).await?;
    assert_eq!(ranks(&server, "feast")?, ["juliet nurse", "", ""]);
    assert_eq!(ranks(&server, "tomb")?, ["juliet nurse", "", ""]);
    Ok(())
}

#[tokio::test]
async fn a_later_pass_ends_a_personal_rank_in_a_groups_own_room() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    // `vault` is the group's own room.
    let dump = dump_with_group(20)
        + "INSERT INTO ofMucMember (roomID, jid, nickname) VALUES (10, 'c4======@localhost/0', NULL);\n";
    let personal =
        "INSERT INTO ofMucAffiliation (roomID, jid, affiliation) VALUES (9, 'nurse@localhost', 10);
        INSERT INTO ofMucMember (roomID, jid, nickname) VALUES (10, 'nurse@localhost', NULL);\n";
    import_twice(&server, &format!("{dump}{personal}"))?;
    wait_until_applied(&server).await?;

    // The nurse now owns `tomb`, and is in `vault`, only through the group.
    import_twice(&server, &dump)?;
    run(&server, "group set a@localhost --remove nurse@localhost")?;
    wait_until_applied(&server).await?;
    assert_eq!(ranks(&server, "tomb")?, ["juliet romeo", "", ""]);
    assert_eq!(people(&server, "vault")?, "romeo");
    Ok(())
}

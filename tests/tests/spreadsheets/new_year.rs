//! `eider user import --match-groups`: next year's list.
//!
//! A school's classes are shared groups with rooms. The import recognises a class by its members, and proposes to rename it, so
//! that 5a becomes 6a and keeps its room. Leavers are disabled. Only confirmed changes are made. The administrator `head` is
//! never a leaver, and `teacher` is spared by default because the whole group Staff is missing.

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Kind, Server};
use serde_json::Value;

use super::{export, import_with, run};

const ALL: &str = "--match-groups --confirm-proposed";
const FIRST_YEAR: &str = "5a: a b c d head teacher; 6a: e f g; Staff: teacher";
/// `d` and `g` repeat their year, `n`, `o` and `p` arrive, and `e` and `f` leave.
const SECOND_YEAR: &str = "5a: d n o p; 6a: a b c g";

/// Imports classes that are written as `5a: anna bob; 6a: carl`, where each word is one person. `heading` is that of the people's
/// column: with `User` the words are user names, and with `Name` they are personal names, from which the import derives
/// addresses.
async fn import(server: &Server, heading: &str, classes: &str, options: &str) -> Result<String> {
    let mut people = std::collections::BTreeMap::<&str, Vec<&str>>::new();
    for (class, members) in classes.split("; ").filter_map(|one| one.split_once(": ")) {
        for member in members.split(' ') {
            people.entry(member).or_default().push(class);
        }
    }
    let rows = people
        .iter()
        .map(|(person, groups)| format!("{person},{}\n", groups.join(";")));
    let file = format!("{heading},Groups\n{}", String::from_iter(rows));
    import_with(server, file.as_bytes(), options).await
}

fn group(server: &Server, name: &str) -> Result<Value> {
    let mut found = server.json_rows(&["group", "show", &format!("{name}@localhost")])?;
    found.pop().context("no such group")
}

fn user_names<'a>(accounts: impl IntoIterator<Item = &'a Value>) -> String {
    Vec::from_iter(accounts.into_iter().filter_map(Value::as_str))
        .join(" ")
        .replace("@localhost", "")
}

fn members(server: &Server, name: &str) -> Result<String> {
    Ok(user_names(
        group(server, name)?["members"]
            .as_array()
            .context("no members")?,
    ))
}

fn disabled(server: &Server) -> Result<String> {
    let all = server.json_rows(&["user", "list"])?;
    Ok(user_names(
        all.iter()
            .filter(|one| one["enabled"] == false)
            .map(|one| &one["account"]),
    ))
}

async fn school() -> Result<Server> {
    let server = Server::start(Kind::Eider, "admin.accounts = ['head@localhost']")?;
    import(&server, "User", FIRST_YEAR, "").await?;
    Ok(server)
}

#[tokio::test]
async fn classes_move_up_with_their_rooms_also_after_an_interruption() -> Result<()> {
    // These commands imitate the first steps of an import that was then interrupted. `done` is the number of steps that it made.
    let first_steps = [
        "user disable e@localhost",
        "user disable f@localhost",
        "group set 6a@localhost --rename old --remove g@localhost",
    ];
    for done in [0, 2, 3] {
        let server = school().await?;
        let rooms = [
            group(&server, "5a")?["room"].take(),
            group(&server, "6a")?["room"].take(),
        ];
        // Without `--match-groups`, the import would only add members, so it warns that the list looks like a new year.
        let added = import(&server, "User", SECOND_YEAR, "--dry-run --json").await?;
        ensure!(added.contains("new year"), "{added}");
        for step in &first_steps[..done] {
            run(&server, step).await?;
        }
        let matched = import(&server, "User", SECOND_YEAR, &format!("{ALL} --json")).await?;
        // The import warns that one member, the teacher, is not in the list but stays enabled and in the class.
        ensure!(matched.contains("1, such as teacher@"), "{matched}");
        assert_eq!(members(&server, "5a")?, "d n o p");
        assert_eq!(members(&server, "6a")?, "a b c g head teacher");
        assert_eq!(disabled(&server)?, "e f");
        // The old 5a has taken its room along, and the new 5a has a new room. Repeating the import changes nothing.
        assert_eq!(group(&server, "6a")?["room"], rooms[0]);
        ensure!(!rooms.contains(&group(&server, "5a")?["room"]));
        let before = export(&server).await?;
        import(&server, "User", SECOND_YEAR, ALL).await?;
        assert_eq!(export(&server).await?, before);
    }
    Ok(())
}

#[tokio::test]
async fn next_years_list_is_only_added_if_that_is_confirmed() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    import(&server, "User", "5a: a b; 6a: c d", "").await?;
    let next_year = "6a: a b";
    let refused = import(&server, "User", next_year, "").await;
    ensure!(refused.is_err_and(|error| error.to_string().contains("--confirm-adding")));
    assert_eq!(members(&server, "6a")?, "c d");

    import(&server, "User", next_year, "--confirm-adding").await?;
    assert_eq!(members(&server, "6a")?, "a b c d");
    Ok(())
}

#[tokio::test]
async fn only_what_is_confirmed_is_changed() -> Result<()> {
    let server = school().await?;
    let before = export(&server).await?;
    // Each of these is refused. Something must be confirmed; 5a can become 6a only if 6a gives up its name; and neither an
    // administrator nor a listed person can be a leaver.
    for (options, expected) in [
        ("", "--confirm-proposed"),
        ("--confirm-group 5a", "the change of 6a is confirmed too"),
        ("--confirm-group 9z", "no group \"9z\""),
        ("--confirm-leaver head@localhost", "cannot be a leaver"),
        ("--confirm-leaver a@localhost", "cannot be a leaver"),
    ] {
        let result = import(
            &server,
            "User",
            SECOND_YEAR,
            &format!("--match-groups {options}"),
        )
        .await;
        let error = result.err().context(options)?;
        ensure!(error.to_string().contains(expected), "{error}");
    }
    assert_eq!(export(&server).await?, before);
    // Only leavers are confirmed, so no class changes. The name of a group that the list lacks stands for its members.
    import(
        &server,
        "User",
        SECOND_YEAR,
        "--match-groups --confirm-leaver e@localhost --confirm-leaver Staff",
    )
    .await?;
    assert_eq!(disabled(&server)?, "e teacher");
    assert_eq!(members(&server, "5a")?, "a b c d head teacher");
    assert_eq!(members(&server, "6a")?, "e f g");
    // The list moves only `g` out of 6a. At the second import, 6a has no listed member left, like Staff above. The same
    // confirmation must not then disable `f`.
    for _ in 0..2 {
        import(
            &server,
            "User",
            "7a: g",
            "--match-groups --confirm-group 6a",
        )
        .await?;
        assert_eq!(members(&server, "6a")?, "e f");
        assert_eq!(disabled(&server)?, "e teacher");
    }
    Ok(())
}

#[tokio::test]
async fn groups_can_exchange_their_names_and_merged_classes_get_a_new_room() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    import(&server, "User", "x: a b; y: c d", "").await?;
    let rooms = [
        group(&server, "x")?["room"].take(),
        group(&server, "y")?["room"].take(),
    ];
    import(&server, "User", "y: a b; x: c d", ALL).await?;
    assert_eq!(group(&server, "y")?["room"], rooms[0]);
    assert_eq!(members(&server, "x")?, "c d");
    // Neither old group continues as `z`, because the other's members would get its room's history.
    import(&server, "User", "z: a b c d", ALL).await?;
    ensure!(!rooms.contains(&group(&server, "z")?["room"]));
    Ok(())
}

#[tokio::test]
async fn merged_classes_and_a_new_first_class_keep_the_contact_policy() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    import(
        &server,
        "User",
        "5a: a b; 5b: c d; Chess: a c; Staff: t",
        "",
    )
    .await?;
    for class in ["5a", "5b"] {
        let set = format!("user policy localhost --group {class} --talks-to host");
        run(&server, &set).await?;
    }

    let next_year = "5a: n o; 6: a b c d; Chess: a c; Staff: t; Office: u";
    let options = format!("{ALL} --confirm-group 5b --json");
    let said = import(&server, "User", next_year, &options).await?;
    ensure!(said.contains("the group 6 gets the contact"), "{said}");
    assert_eq!(members(&server, "6")?, "a b c d");
    assert_eq!(members(&server, "5b")?, "");
    ensure!(group(&server, "6")?["room"].is_string());
    ensure!(group(&server, "Chess")?["talks_to"].is_null());
    for account in server.json_rows(&["user", "list"])? {
        let is_adult = ["t", "u"].contains(&&*user_names([&account["account"]]));
        let expected = if is_adult { "everyone" } else { "host" };
        assert_eq!(account["talks_to"], expected, "{account}");
    }
    Ok(())
}

#[tokio::test]
async fn a_name_alone_gives_nobody_the_account_of_a_leaver() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    import(&server, "Name", "5a: Al Bo; 6a: Cy Di", "").await?;
    // The Cy in the new 5a may be a newcomer with the same name as the Cy of the old 6a, so the import is refused.
    let refused = import(&server, "Name", "5a: Cy Ed; 6a: Al Bo", ALL).await;
    ensure!(refused.is_err_and(|error| error.to_string().contains("such as cy@localhost")));
    // With a user name of their own, the newcomer gets a new account, and the old one is disabled.
    import_with(
        &server,
        b"User,Name,Class\ncy2,Cy,5a\n,Ed,5a\n,Al,6a\n,Bo,6a",
        ALL,
    )
    .await?;
    assert_eq!(disabled(&server)?, "cy di");
    // A row whose derived address belongs to a disabled account is skipped.
    let later = import(&server, "Name", "5a: Di", "").await?;
    ensure!(
        later.contains("Changed: 0.") && later.contains("Skipped rows: 1."),
        "{later}"
    );
    // Ed changes class, and could be a namesake too. `--confirm-names` says that it is the same person.
    import(
        &server,
        "Name",
        "6a: Al Bo Ed",
        &format!("{ALL} --confirm-names"),
    )
    .await?;
    assert_eq!(members(&server, "6a")?, "al bo ed");
    Ok(())
}

#[tokio::test]
async fn a_new_year_pauses_the_links_that_a_leaver_may_have() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let room = "club@conference.localhost";
    let invite = |note| {
        server.json_rows(&["invite", "--group", "5a", "--uses", "9", "--note", note])?;
        server.json_rows(&[
            "invite",
            "--from",
            "a@localhost",
            "--room",
            room,
            "--note",
            note,
        ])
    };
    import(&server, "User", "5a: a b c", "").await?;
    server.json_rows(&["room", "create", room, "--owner", "a@localhost"])?;
    invite("old")?;
    import(&server, "User", "5a: a b c d", "").await?;
    server.json_rows(&["room", "set", room, "--member", "d@localhost"])?;
    invite("fresh")?;

    for options in ["--match-groups --dry-run", ALL] {
        let options = format!("{options} --json");
        let printed = import(&server, "User", "5a: a b c", &options).await?;
        ensure!(printed.contains("groups are paused"), "{printed}");
    }
    assert_eq!(members(&server, "5a")?, "a b c");
    let listed = server.json_rows(&["invite", "list"])?;
    assert_eq!(listed.len(), 4);
    let paused = listed.iter().filter(|link| link["paused"].is_string());
    assert_eq!(paused.count(), 2);
    assert!(listed.iter().all(|link| link["room"] != room));

    let repeated = import(&server, "User", "5a: a b c", &format!("{ALL} --json")).await?;
    ensure!(!repeated.contains("groups are paused"), "{repeated}");
    Ok(())
}

#[tokio::test]
async fn a_change_of_class_pauses_the_links_into_the_old_one() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    import(&server, "User", "5a: a b c d", "").await?;
    let class = group(&server, "5a")?;
    let room = class["room"].as_str().context("no room")?;
    server.json_rows(&["room", "set", room, "--owner", "a@localhost"])?;
    // A change to a group waits until its room has followed.
    let await_room = || server.json_rows(&["group", "set", "5a@localhost", "--add", "a@localhost"]);
    await_room()?;
    server.json_rows(&["invite", "--from", "a@localhost", "--room", room])?;
    server.json_rows(&["invite", "--group", "5a", "--uses", "9"])?;

    import(&server, "User", "5a: a b c; 5b: d e f", ALL).await?;
    await_room()?;
    assert_eq!(members(&server, "5a")?, "a b c");
    let listed = server.json_rows(&["invite", "list"])?;
    assert_eq!(listed.len(), 2);
    let paused = listed.iter().filter(|link| link["paused"].is_string());
    assert_eq!(paused.count(), 1);
    assert!(listed.iter().all(|link| link["room"] != room));
    Ok(())
}

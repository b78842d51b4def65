//! A company's directory provides names, groups, admission and administrators, and is edited without damage.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server, Slapd};
use eider_tests::scripts::client::Client;
use eider_tests::scripts::run::PASSWORD;

use super::{config, directory, ended, failure, is_disabled, online, until};
use crate::commands::run;

const GROUPS: &str = "ou=groups,dc=example,dc=org";
const VCARD: &str = "<vCard xmlns='vcard-temp'/>";

fn start(slapd: &Slapd, options: &str) -> Result<Server> {
    let config = config(slapd, "recheck_seconds = 2\nlist_users = true")
        .replace("[hosts.source]", "console_login = true\n[hosts.source]")
        .replace(
            "bind_dn",
            &format!("group_base = '{GROUPS}'\n{options}\nbind_dn"),
        );
    Server::start(Kind::Eider, &config)
}

fn add_group(slapd: &Slapd, name: &str, members: &[String]) -> Result<()> {
    slapd.change(&format!(
        "dn: cn={name},{GROUPS}\nobjectClass: groupOfNames\nmember: {}\n",
        members.join("\nmember: ")
    ))
}

fn change_group(slapd: &Slapd, name: &str, change: &str) -> Result<()> {
    slapd.change(&format!("dn: cn={name},{GROUPS}\nchangetype: {change}\n"))
}

/// Repeats a request until its answer contains the text, and returns that answer.
async fn until_answer(
    client: &mut Client,
    kind: &str,
    to: &str,
    payload: &str,
    text: &str,
) -> Result<String> {
    let (request, mut answer) = (
        format!("<iq type='{kind}' id='q' to='{to}'>{payload}</iq>"),
        String::new(),
    );
    until(text, async || {
        client.send(request.as_bytes()).await?;
        answer = client
            .until(|node| node.attr("id") == Some("q"))
            .await?
            .to_string();
        Ok(answer.contains(text))
    })
    .await?;
    Ok(answer)
}

#[tokio::test]
async fn an_outdated_vcard_shows_strangers_no_earlier_photo_from_the_directory() -> Result<()> {
    let slapd = directory(&["anna"])?;
    let (current, earlier) = ("/9j/4AAQSkZJRgAB", "/9j/4AAQSkZJRgAC");
    let entry = Slapd::dn("anna");
    slapd.change(&format!(
        "dn: {entry}\nchangetype: modify\nadd: jpegPhoto\njpegPhoto:: {current}\n"
    ))?;
    let config = config(&slapd, "").replace("bind_dn", "photo_attribute = 'jpegPhoto'\nbind_dn");
    let server = Server::start(Kind::Eider, &config)?;
    let mut anna = online(&server, "anna").await?;
    until_answer(&mut anna, "get", "anna@localhost", VCARD, current).await?;
    let outdated = format!(
        "<vCard xmlns='vcard-temp'><DESC>Gardener</DESC><PHOTO><TYPE>image/jpeg</TYPE><BINVAL>{earlier}</BINVAL></PHOTO></vCard>"
    );
    until_answer(&mut anna, "set", "anna@localhost", &outdated, "result").await?;

    run(
        &server,
        "user add boss@second.localhost",
        &format!("{PASSWORD}\n"),
    )
    .await?;
    let mut boss = crate::hosts::log_in(&server, "boss@second.localhost", "desk").await?;
    let card = until_answer(&mut boss, "get", "anna@localhost", VCARD, "Gardener").await?;
    ensure!(!card.contains(earlier), "{card}");
    Ok(())
}

#[tokio::test]
async fn colleagues_are_found_by_their_current_names_before_their_first_login() -> Result<()> {
    let slapd = directory(&["anna", "s1002"])?;
    for (attribute, value) in [
        ("cn", "Bert Olsen"),
        ("mail", "bert@example.org"),
        ("telephoneNumber", "555 0100"),
    ] {
        slapd.set("s1002", attribute, Some(value))?;
    }
    let photo = "/9j/4AAQSkZJRgAB";
    slapd.change(&format!(
        "dn: {}\nchangetype: modify\nadd: jpegPhoto\njpegPhoto:: {photo}\n",
        Slapd::dn("s1002")
    ))?;
    let server = start(
        &slapd,
        "mail_attribute = 'mail'\nphoto_attribute = 'jpegPhoto'",
    )?;
    let mut anna = online(&server, "anna").await?;
    let search =
        |name: &str| format!("<query xmlns='jabber:iq:search'><last>{name}</last></query>");
    until_answer(
        &mut anna,
        "set",
        "localhost",
        &search("olsen"),
        "s1002@localhost",
    )
    .await?;
    let card = until_answer(
        &mut anna,
        "get",
        "s1002@localhost",
        VCARD,
        "bert@example.org",
    )
    .await?;
    ensure!(card.contains(photo) && !card.contains("555 0100"), "{card}");

    // The directory replaces only the fields that it is configured to supply.
    server.json_rows(&["user", "profile", "s1002@localhost", "--phone=555 0199"])?;
    slapd.set("s1002", "mail", None)?;
    slapd.set("s1002", "cn", Some("Bert Lind"))?;
    let found = until_answer(
        &mut anna,
        "set",
        "localhost",
        &search("lind"),
        "s1002@localhost",
    )
    .await?;
    ensure!(!found.contains("bert@example.org"), "{found}");
    let card = until_answer(&mut anna, "get", "s1002@localhost", VCARD, "555 0199").await?;
    ensure!(!card.contains("bert@example.org"), "{card}");

    // Without its option, a copied value is withdrawn, and the administrator's stays.
    let (bert, mail) = ("s1002@localhost", "lind@example.org");
    slapd.set("s1002", "mail", Some(mail))?;
    until_answer(&mut anna, "get", bert, VCARD, mail).await?;
    server.terminate()?;
    let settings = std::fs::read_to_string(server.config_file())?;
    let settings = settings.replace("mail_attribute", "# mail_attribute");
    std::fs::write(server.config_file(), settings)?;
    slapd.set("s1002", "cn", Some("Bert Moe"))?;
    server.run()?;
    let mut anna = online(&server, "anna").await?;
    let card = until_answer(&mut anna, "get", bert, VCARD, "Bert Moe").await?;
    ensure!(card.contains("555 0199") && !card.contains(mail), "{card}");
    Ok(())
}

#[tokio::test]
async fn turning_list_users_off_unlists_everybody() -> Result<()> {
    let slapd = directory(&["anna", "bert", "carl"])?;
    let server = Server::start(Kind::Eider, &config(&slapd, "list_users = true"))?;
    let database = || rusqlite::Connection::open(server.directory.join("data/eider.sqlite"));
    let search = "<query xmlns='jabber:iq:search'><nick/></query>";
    let mut anna = online(&server, "anna").await?;
    for user in ["bert@", "carl@"] {
        until_answer(&mut anna, "set", "localhost", search, user).await?;
    }

    let count = |rows: &str| {
        let sql = format!("SELECT count(*) FROM {rows}");
        database()?.query_row(&sql, [], |row| row.get::<_, i64>(0))
    };
    let pending = "meta WHERE key = 'old_listings' AND length(value) > 0";

    // A new installation has only its users' own agreements, so none is due to be withdrawn.
    let checked = "meta WHERE key = 'old_listings'";
    until("the first maintenance", async || Ok(count(checked)? == 1)).await?;
    assert_eq!(count(pending)?, 0);

    // This is how 0.6.0 has listed them. The upgrade and a login leave that as it is.
    server.terminate()?;
    database()?.execute_batch(
        "UPDATE search_entry SET is_listed = 1; DELETE FROM meta WHERE key IN ('old_listings', 'old_retractions')",
    )?;
    server.run()?;
    online(&server, "anna").await?;
    until("the upgrade", async || Ok(count(pending)? == 1)).await?;
    assert_eq!(count("search_entry WHERE is_listed = 0")?, 0);

    server.terminate()?;
    server.change_config(&config(&slapd, ""))?;
    server.run()?;
    until("the withdrawal", async || Ok(count(pending)? == 0)).await?;
    let mut anna = online(&server, "anna").await?;
    let found = until_answer(&mut anna, "set", "localhost", search, "result").await?;
    ensure!(!found.contains("<item"), "{found}");
    Ok(())
}

#[tokio::test]
async fn new_aliases_and_renamed_groups_keep_their_data() -> Result<()> {
    let slapd = directory(&["anna", "bert"])?;
    for (user, group) in [("anna", "5a"), ("bert", "6a")] {
        slapd.set(user, "mail", Some(&format!("{user}@example.org")))?;
        add_group(&slapd, group, &[Slapd::dn(user)])?;
    }
    let server = start(
        &slapd,
        "name_attribute = 'mail'\nname_domain = 'example.org'",
    )?;
    run(&server, "group sync localhost", "").await?;
    run(
        &server,
        "group set 5a@localhost --room young@conference.localhost",
        "",
    )
    .await?;
    run(
        &server,
        "group set 6a@localhost --room old@conference.localhost",
        "",
    )
    .await?;

    // The server sees all edits at once: an alias that sorts first, and two groups that have swapped their names.
    server.terminate()?;
    slapd.set(
        "anna",
        "mail",
        Some("anna@example.org\nmail: a.berg@example.org"),
    )?;
    for (from, to) in [("6a", "7a"), ("5a", "6a"), ("7a", "5a")] {
        change_group(
            &slapd,
            from,
            &format!("modrdn\nnewrdn: cn={to}\ndeleteoldrdn: 1"),
        )?;
    }
    server.run()?;
    run(&server, "group sync localhost", "").await?;
    for (group, member, room) in [("6a", "anna@", "young@"), ("5a", "bert@", "old@")] {
        let shown = run(&server, &format!("group show {group}@localhost"), "").await?;
        ensure!(shown.contains(member) && shown.contains(room), "{shown}");
    }
    ensure!(!is_disabled(&server, "anna").await?);
    online(&server, "anna").await?;
    ensure!(
        failure(&server, "a.berg", PASSWORD)
            .await?
            .contains("your user name is anna")
    );
    assert_eq!(
        run(&server, "user list --names", "").await?.lines().count(),
        2
    );
    Ok(())
}

#[tokio::test]
async fn groups_admit_users_and_name_administrators() -> Result<()> {
    let slapd = directory(&["anna", "bert", "carl"])?;
    let [anna, bert] = ["anna", "bert"].map(Slapd::dn);
    add_group(&slapd, "Admins", std::slice::from_ref(&anna))?;
    add_group(&slapd, "Chat", &[format!("cn=Admins,{GROUPS}"), bert])?;
    let server = start(
        &slapd,
        &format!(
            "login_group = 'cn=Chat,{GROUPS}'\nadmin_group = '(cn=Admins)'\nnested_groups = true"
        ),
    )?;
    let console = async |user: &str| {
        let form = format!("account={user}@localhost&password={PASSWORD}");
        server.http("POST", "/console/login", &[], &form).await
    };
    let cookie = console("anna").await?.cookie()?;
    assert_eq!(console("bert").await?.status, 403);
    let audit = run(&server, "audit", "").await?;
    ensure!(audit.contains("admin-changed"), "{audit}");
    ensure!(
        failure(&server, "carl", PASSWORD)
            .await?
            .contains("not-authorized")
    );
    let page = server
        .http("GET", "/console", &[("cookie", &cookie)], "")
        .await?;
    ensure!(
        page.status < 400 && !page.body.contains("second.localhost"),
        "{page:?}"
    );

    let (mut stays, mut leaves) = (
        online(&server, "anna").await?,
        online(&server, "bert").await?,
    );
    change_group(
        &slapd,
        "Chat",
        &format!("modify\nreplace: member\nmember: {anna}"),
    )?;
    ended(&mut leaves).await?;
    change_group(&slapd, "Admins", "delete")?;
    until("anna loses the console", async || {
        Ok(server
            .http("GET", "/console", &[("cookie", &cookie)], "")
            .await?
            .status
            == 403)
    })
    .await?;
    stays.barrier().await
}

#[tokio::test]
async fn a_failed_search_for_the_admin_group_is_an_outage() -> Result<()> {
    // The overlay answers every request for cn=Busy with the result code 51, busy.
    let slapd = Slapd::start(
        "moduleload retcode\noverlay retcode\nretcode-parent ou=errors,dc=example,dc=org\nretcode-item cn=Busy 51",
    )?;
    slapd.add_user("anna", PASSWORD)?;
    let busy = start(
        &slapd,
        "admin_group = 'cn=Busy,ou=errors,dc=example,dc=org'",
    )?;
    let refusal = failure(&busy, "anna", PASSWORD).await?;
    ensure!(refusal.contains("cannot check passwords now"), "{refusal}");
    // A missing group prevents no login.
    let missing = start(&slapd, &format!("admin_group = 'cn=Missing,{GROUPS}'"))?;
    online(&missing, "anna").await?;
    Ok(())
}

//! A restore gives back no access that was taken away after its backup.

mod clearings;
mod contacts;
mod details;
mod hosts;
mod items;
mod names;
mod policies;
mod removals;
mod roster_groups;
mod settings;
mod snapshots;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::load::scram::Hash;
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use serde_json::json;
use tokio::task::block_in_place;

use crate::commands::{refused, run};
use crate::device_passwords::{by_token, create, outcome, revoke, scram, with_token};
use crate::fast::one_round_trip;
use crate::pages::act;

const PASSWORD: &str = "first-password";
const CONFIG: &str = "login = { attempts_per_account = 0, attempts_per_address = 0 }
hook_api.allow_jids = true";
const USERS: [&str; 5] = ["anna", "disabled", "removed", "phished", "pardoned"];
/// The warning of a restore that knows nothing.
const NOT_KNOWN: &str = "it is not known what was revoked";

fn file(server: &Server) -> PathBuf {
    server.directory.join("data/revocations")
}

async fn back_up(server: &Server, name: &str) -> Result<PathBuf> {
    let backup = server.directory.join(name);
    run(server, &format!("backup {}", backup.display()), "").await?;
    Ok(backup)
}

/// Creates the accounts, and API tokens, links, hooks and administrators to keep and to revoke.
async fn fill(server: &Server) -> Result<()> {
    let users = USERS.map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    for command in [
        "token add kept --scope accounts:read",
        "token add leaked --scope accounts:read",
        "invite --note kept",
        "invite --note revoked",
        "invite --from anna@localhost --note kept",
        "invite --from anna@localhost --note revoked",
        "user reset pardoned@localhost",
        "hook add kept --events report --jid anna@localhost",
        "hook add spy --events report --jid anna@localhost",
        "host add shop.test --no-dns admins=anna@localhost,pardoned@localhost,former@localhost",
    ] {
        run(server, command, "").await?;
    }
    Ok(())
}

async fn take_away(server: &Server) -> Result<()> {
    run(server, "hook remove spy", "").await?;
    take_away_offline(server).await
}

/// The part of [`take_away`] that needs no running server.
async fn take_away_offline(server: &Server) -> Result<()> {
    for link in server.json_rows(&["invite", "list"])? {
        if link["note"] != "kept" {
            let id = link["id"].as_str().unwrap_or_default();
            run(server, &format!("invite revoke -- {id}"), "").await?;
        }
    }
    for command in [
        "host set shop.test admins=anna@localhost",
        "host set shop.test admins=anna@localhost,pardoned@localhost",
        "user disable pardoned@localhost",
        "user enable pardoned@localhost",
        "user disable disabled@localhost",
        "user remove removed@localhost",
        "user passwd phished@localhost",
        "token remove leaked",
    ] {
        run(server, command, "second-password\n").await?;
    }
    Ok(())
}

/// Restores a backup, and returns the command's warnings.
fn restore(server: &Server, backup: &Path, flags: &[&str]) -> Result<String> {
    let mut command = server.command_line()?;
    let output = command.arg("restore").arg(backup).args(flags).output()?;
    let warnings = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "{warnings}");
    Ok(warnings)
}

async fn admitted(server: &Server) -> Vec<&'static str> {
    let mut all = Vec::new();
    for user in USERS {
        let login = Client::log_in(Transport::Direct, server, (user, PASSWORD), "desk");
        all.extend(login.await.is_ok().then_some(user));
    }
    all
}

async fn check_taken_away(server: &Server) -> Result<()> {
    assert_eq!(admitted(server).await, ["anna", "pardoned"]);
    let tokens = server.json_rows(&["token", "list"])?;
    ensure!(
        tokens.len() == 1 && tokens[0]["name"] == "kept",
        "{tokens:?}"
    );
    let links = server.json_rows(&["invite", "list"])?;
    let notes = Vec::from_iter(links.iter().map(|link| &link["note"]));
    assert_eq!(notes, ["kept", "kept"]);
    assert_eq!(running_hooks(server)?, ["kept"]);
    let hooks = run(server, "--json hook list", "").await?;
    ensure!(hooks.contains("removed after the backup"), "{hooks}");
    let expected = json!(["anna@localhost", "pardoned@localhost"]);
    assert_eq!(admins(server)?, expected);
    Ok(())
}

fn running_hooks(server: &Server) -> Result<Vec<serde_json::Value>> {
    let hooks = server.json_rows(&["hook", "list"])?;
    let running = hooks.iter().filter(|hook| hook["paused"].is_null());
    Ok(running.map(|hook| hook["name"].clone()).collect())
}

fn admins(server: &Server) -> Result<serde_json::Value> {
    let shown = server.json_rows(&["host", "show", "shop.test"])?;
    Ok(shown[0]["options"]["admins"].clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_data_directory_keeps_people_and_devices_out() -> Result<()> {
    let server = Server::start(Kind::Eider, CONFIG)?;
    fill(&server).await?;
    let page = crate::pages::log_in(&server, "anna", PASSWORD).await?;
    let phone = create(&server, page.ticket()?, "Phone").await?;
    let laptop = create(&server, page.ticket()?, "Laptop").await?;
    let (_, token) = with_token(&server, &phone).await?;
    let backup = back_up(&server, "backup").await?;
    revoke(&server, "Phone")?;
    act(&server, page.ticket()?, "log_out").await?;
    run(&server, "hook remove spy", "").await?;
    server.terminate()?;
    take_away_offline(&server).await?;

    // As on a new machine, only the file is left.
    let kept = server.directory.join("kept");
    std::fs::rename(file(&server), &kept)?;
    ensure!(!std::fs::read_to_string(&kept)?.contains("phished"));
    ensure!(std::fs::read_to_string(&kept)?.contains("page-logout"));
    std::fs::remove_file(server.directory.join("data/eider.sqlite"))?;
    let wrong = format!("restore {0} --revocations {0}", backup.display());
    refused(&server, &wrong, "not a list of revocations").await?;
    let said = restore(
        &server,
        &backup,
        &["--revocations", &kept.to_string_lossy()],
    )?;
    for text in [
        "leaked",
        "removed@localhost",
        "phished@localhost",
        "of pardoned@localhost",
        "hook adopt spy",
        "former@localhost",
    ] {
        ensure!(said.contains(text), "{said}");
    }
    ensure!(!said.contains(NOT_KNOWN), "{said}");

    server.run()?;
    check_taken_away(&server).await?;
    assert_eq!(scram(&server, Hash::Sha1, &phone).await?, "not-authorized");
    assert_eq!(scram(&server, Hash::Sha1, &laptop).await?, "success");
    ensure!(!act(&server, page.ticket()?, "show").await?.is_ok());
    assert_ne!(outcome(&by_token(&server, &token, "").await?.1), "success");

    // A later start does not undo what an administrator has decided since.
    run(&server, "user enable removed@localhost", "").await?;
    run(&server, "user passwd phished@localhost", PASSWORD).await?;
    run(&server, "hook adopt spy", "").await?;
    run(&server, "host set shop.test admins=former@localhost", "").await?;
    server.kill();
    server.run()?;
    assert_eq!(running_hooks(&server)?.len(), 2);
    assert_eq!(admins(&server)?, json!(["former@localhost"]));
    let expected = ["anna", "removed", "phished", "pardoned"];
    assert_eq!(admitted(&server).await, expected);
    Ok(())
}

#[tokio::test]
async fn a_delayed_command_copies_its_own_revocations_and_no_others() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    for user in ["anna", "bert"] {
        run(&server, &format!("user add {user}@localhost"), PASSWORD).await?;
    }
    // To its last query, each command then seems to have paused for five seconds.
    let delay = "CREATE TRIGGER delay AFTER INSERT ON revocation
                 BEGIN UPDATE revocation SET at = at - 5000000 WHERE subject = new.subject; END";
    rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?.execute_batch(delay)?;

    for (user, count) in [("anna", 1), ("bert", 2)] {
        run(&server, &format!("user disable {user}@localhost"), "").await?;
        let copied = std::fs::read_to_string(file(&server))?;
        assert_eq!(copied.matches("\"account ").count(), count, "{copied}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_replaced_database_knows_and_without_it_the_command_warns() -> Result<()> {
    let server = Server::start(Kind::Eider, CONFIG)?;
    fill(&server).await?;
    let backup = back_up(&server, "backup").await?;
    take_away(&server).await?;
    server.terminate()?;
    std::fs::remove_file(file(&server))?;
    restore(&server, &backup, &["--replace"])?;
    server.run()?;
    check_taken_away(&server).await?;

    server.terminate()?;
    std::fs::remove_file(file(&server))?;
    std::fs::remove_file(server.directory.join("data/eider.sqlite"))?;
    let said = restore(&server, &backup, &[])?;
    ensure!(said.contains(NOT_KNOWN), "{said}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_phone_that_was_logged_out_cannot_return_with_its_saved_password() -> Result<()> {
    let server = Server::start(Kind::Eider, CONFIG)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let plain = BASE64_STANDARD.encode(format!("\0anna\0{PASSWORD}"));
    let phone = async || {
        let (_, answer) = one_round_trip(&server, "PLAIN", &plain, "").await?;
        anyhow::Ok(outcome(&answer))
    };
    assert_eq!(phone().await?, "success");
    let backup = back_up(&server, "backup").await?;
    let listed = server.json_rows(&["client", "list", "anna@localhost"])?;
    let id = listed[0]["id"].as_str().unwrap_or_default();
    run(&server, &format!("client revoke anna@localhost {id}"), "").await?;
    server.terminate()?;

    std::fs::remove_file(server.directory.join("data/eider.sqlite"))?;
    restore(&server, &backup, &[])?;
    server.run()?;
    assert_eq!(phone().await?, "not-authorized");
    assert_eq!(admitted(&server).await, ["anna"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_upgrade_disables_nobody_if_the_restored_database_was_used() -> Result<()> {
    let release = Path::new(env!("CARGO_MANIFEST_DIR")).join("released/29d7d762");
    let server = Server::start(Kind::Eider, CONFIG)?;
    let database = server.directory.join("data/eider.sqlite");
    let roll_back = || {
        server.terminate()?;
        anyhow::Ok(std::fs::copy(release.join("eider.sqlite"), &database)?)
    };
    let admits_bert = async || {
        server.run()?;
        let bert = ("bert", "compat-pass-1");
        let login = Client::log_in(Transport::Direct, &server, bert, "desk");
        anyhow::Ok(login.await.is_ok())
    };
    roll_back()?;
    server.run()?;
    run(&server, "user disable bert@localhost", "").await?;
    roll_back()?;
    ensure!(!admits_bert().await?);

    // This time, 0.6.0 has recorded a login.
    roll_back()?;
    let now = eider_base::clock::timestamp().0;
    rusqlite::Connection::open(&database)?.execute("UPDATE account SET last_login = ?1", [now])?;
    ensure!(admits_bert().await?);

    // The database that is replaced may be one of 0.6.0 too.
    roll_back()?;
    let said = restore(&server, &release.join("backup"), &["--replace"])?;
    ensure!(!said.contains("cannot read"), "{said}");
    Ok(())
}

/// Version 0.6.0 records no revocations, so its database is compared with the backup.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_without_records_counts_only_if_it_is_newer_than_the_backup() -> Result<()> {
    let server = Server::plan(Kind::Eider, CONFIG)?;
    let database = server.directory.join("data/eider.sqlite");
    let older = server.directory.join("older");
    run(&server, "user add first@localhost", PASSWORD).await?;
    std::fs::copy(&database, &older)?;
    server.run()?;
    fill(&server).await?;
    let room = "team@conference.localhost";
    run(
        &server,
        &format!("room create {room} --owner anna@localhost --member pardoned@localhost"),
        "",
    )
    .await?;
    let backup = back_up(&server, "backup").await?;
    take_away(&server).await?;
    run(
        &server,
        &format!("room set {room} --outcast pardoned@localhost"),
        "",
    )
    .await?;
    server.terminate()?;
    for path in [&database, &older, &backup] {
        let sql = "DROP TRIGGER revocation_of_list; DROP TABLE revocation";
        rusqlite::Connection::open(path)?.execute_batch(sql)?;
    }
    std::fs::remove_file(file(&server))?;
    restore(&server, &backup, &["--replace"])?;
    server.run()?;
    check_taken_away(&server).await?;
    let shown = server.json_rows(&["room", "show", room])?;
    assert_eq!(shown[0]["banned"], json!(["pardoned@localhost"]));

    // The accounts that an older database lacks were not removed.
    server.terminate()?;
    std::fs::remove_file(file(&server))?;
    std::fs::rename(older, database)?;
    let said = restore(&server, &backup, &["--replace"])?;
    ensure!(said.contains(NOT_KNOWN), "{said}");
    ensure!(!said.contains("@localhost"), "{said}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_member_keeps_people_out_after_a_restore_with_other_tools() -> Result<()> {
    let cluster = Cluster::start(2, CONFIG)?;
    let (one, other) = (&*cluster.members[0], &*cluster.members[1]);
    fill(one).await?;
    let dump = one.directory.join("dump");
    let name = cluster.dsn.rsplit('/').next().unwrap_or_default();
    cluster.database.dump(name, &dump)?;
    take_away(one).await?;
    // The token is revoked last.
    let began = Instant::now();
    while !std::fs::read_to_string(file(other))?.contains("\"token ") {
        ensure!(began.elapsed() < 4 * TIMEOUT, "{}", other.log_of_run());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    let dsn = cluster.database.database("restored")?;
    let database = &cluster.database;
    database.load("restored", std::fs::File::open(dump)?)?;
    for member in &cluster.members {
        member.kill();
        member.change_config(&format!("storage.dsn = '{dsn}'"))?;
    }
    std::fs::remove_file(file(one))?;
    block_in_place(|| cluster.run(&[0, 1]))?;
    // The member without the file may have read the hooks and the hosts first, and then learns of the change by polling.
    let began = Instant::now();
    let is_dismissed = |admins: serde_json::Value| !admins.to_string().contains("former@");
    while running_hooks(one)? != ["kept"] || !is_dismissed(admins(one)?) {
        ensure!(began.elapsed() < 4 * TIMEOUT, "{}", one.log_of_run());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    check_taken_away(one).await
}

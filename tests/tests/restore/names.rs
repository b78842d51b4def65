//! A restore frees no name of an account or a room that it loses, because other servers still trust the address.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};

use super::removals::{invite, log_in, register};
use super::{CONFIG, PASSWORD, back_up, file, restore};
use crate::commands::{refused, run};

async fn admits(server: &Server, user: &str, room: &str) -> Result<bool> {
    let mut client = log_in(server, user).await?;
    let own = format!("{room}/{user}");
    let join =
        format!("<presence to='{own}'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    client.send(join.as_bytes()).await?;
    let answer = client.until(|node| node.attr("from") == Some(&own)).await?;
    Ok(answer.attr("type") != Some("error"))
}

async fn only_owners_get_lost_rooms(server: &Server) -> Result<()> {
    for (user, name, is_free) in [
        ("bert", "handed", false),
        ("bert", "orphan", false),
        ("bert", "ended", false),
        ("anna", "handed", true),
    ] {
        let room = format!("{name}@conference.localhost");
        assert_eq!(admits(server, user, &room).await?, is_free, "{name}");
    }
    let create = "room create orphan@conference.localhost --owner bert@localhost";
    run(server, create, "").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_names_of_newer_accounts_stay_held() -> Result<()> {
    let server = Server::start(Kind::Eider, CONFIG)?;
    run(&server, "user add anna@localhost", PASSWORD).await?;
    run(&server, "user add bert@localhost", PASSWORD).await?;
    let backup = back_up(&server, "backup").await?;
    server.terminate()?;
    for command in [
        "user add carla@localhost",
        "user add dagmar@localhost",
        "user add removed@localhost",
        "user remove removed@localhost",
        "user add released@localhost",
        "user remove released@localhost",
        "user release released@localhost",
        "user add reused@localhost",
        "user remove reused@localhost",
        "user release reused@localhost",
        "user add reused@localhost",
        "room create handed@conference.localhost --owner bert@localhost --member anna@localhost",
        "room set handed@conference.localhost --owner anna@localhost --none bert@localhost",
        "room create orphan@conference.localhost --owner dagmar@localhost",
        "room create ended@conference.localhost --owner bert@localhost",
        "room destroy ended@conference.localhost",
    ] {
        run(&server, command, PASSWORD).await?;
    }
    let lines = std::fs::read_to_string(file(&server))?;
    ensure!(!lines.contains("carla") && !lines.contains("handed"));

    // Undoing an accident brings no account back that the backup lacks, so it frees no name either.
    std::fs::remove_file(server.directory.join("data/eider.sqlite"))?;
    let said = restore(&server, &backup, &["--undo-since", "2020-01-01T00:00:00Z"])?;
    ensure!(said.contains("names that are held: 4"), "{said}");
    ensure!(
        said.contains("handed@conference.localhost is new"),
        "{said}"
    );
    server.run()?;
    only_owners_get_lost_rooms(&server).await?;

    let token = invite(&server, "9")?;
    for (name, is_free) in [
        ("carla", false),
        ("removed", false),
        ("reused", false),
        ("released", true),
        ("unused", true),
    ] {
        assert_eq!(register(&server, &token, name).await?, is_free, "{name}");
    }

    // A start does not take back what an administrator has given since.
    run(&server, "user add dagmar@localhost", PASSWORD).await?;
    run(&server, "user release carla@localhost", "").await?;
    server.terminate()?;
    server.run()?;
    refused(&server, "user release carla@localhost", "not held back").await?;
    ensure!(register(&server, &token, "carla").await?);

    // A release also outlasts the restore of a backup that holds the lost name.
    let backup = back_up(&server, "second").await?;
    server.terminate()?;
    run(&server, "user release reused@localhost", "").await?;
    std::fs::remove_file(server.directory.join("data/eider.sqlite"))?;
    let said = restore(&server, &backup, &[])?;
    ensure!(!said.contains("names that are held"), "{said}");
    server.run()?;
    ensure!(register(&server, &token, "reused").await?);
    Ok(())
}

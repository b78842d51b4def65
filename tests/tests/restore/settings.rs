//! A restore keeps the stricter settings of rooms and stored hosts.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use serde_json::json;

use super::removals::{run_all, show};
use super::{back_up, file, restore};

const TEAM: &str = "team@conference.localhost";
const NEWS: &str = "news@conference.localhost";
const STRICTER: &str = "onlyadminswrite=1 changesubject=0 registration=0 reservednick=1 canchangenick=0 enablearchiving=0 \
                        allowpm=moderators presencebroadcast=moderator getmemberlist=moderator maxhistoryfetch=5 duration=30 \
                        retentiondays=7";

fn check_room(server: &Server, room: &str, expected: &str) -> Result<()> {
    let shown = show(server, "room", room)?;
    let settings = shown["settings"].as_array().cloned().unwrap_or_default();
    for (name, value) in expected.split(' ').filter_map(|one| one.split_once('=')) {
        let setting = settings.iter().find(|one| one["name"] == name);
        assert_eq!(
            setting.map(|one| &one["values"]),
            Some(&json!([value])),
            "{name}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_and_hosts_keep_their_stricter_settings() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let commands = [
        "user add anna@localhost",
        "host add shop.test --no-dns registration=true invitations=accounts allowlist=a.test registration_approval=true",
        &format!("room create {TEAM} --owner anna@localhost changesubject=1 maxhistoryfetch=20"),
        &format!(
            "room create {NEWS} --owner anna@localhost everybody=1 allowpm=none retentiondays=30"
        ),
    ];
    run_all(&server, &commands).await?;
    let backup = back_up(&server, "backup").await?;
    let commands = [
        "host set shop.test registration=false invitations=admins isolated=true blocklist=pest@localhost allowlist=b.test \
         registration_approval=false anonymous=true archive_retention_days=14 archive=roster archive_force=off erase_retracted=true",
        &format!("room set {TEAM} {STRICTER}"),
        &format!("room set {NEWS} everybody=0 allowpm=anyone retentiondays=0"),
    ];
    run_all(&server, &commands).await?;
    server.terminate()?;

    let said = restore(&server, &backup, &["--replace"])?;
    ensure!(said.contains("shop.test was restricted"), "{said}");
    ensure!(!std::fs::read_to_string(file(&server))?.contains("pest@"));
    check_room(&server, TEAM, STRICTER)?;
    check_room(&server, NEWS, "everybody=0 allowpm=none retentiondays=30")?;
    let host = show(&server, "host", "shop.test")?;
    for (key, value) in [
        ("registration", json!(false)),
        ("registration_approval", json!(true)),
        ("invitations", json!("admins")),
        ("isolated", json!(true)),
        ("anonymous", json!(false)),
        ("allowlist", json!(["b.test"])),
        ("blocklist", json!(["pest@localhost"])),
        ("archive_retention_days", json!(14)),
        ("archive", json!("roster")),
        ("archive_force", json!("off")),
        ("erase_retracted", json!(true)),
    ] {
        assert_eq!(host["options"][key], value, "{key}");
    }

    let undo = ["--replace", "--undo-since", "2020-01-01T00:00:00Z"];
    restore(&server, &backup, &undo)?;
    check_room(&server, TEAM, "retentiondays=0")?;
    let host = show(&server, "host", "shop.test")?;
    assert_eq!(host["options"]["archive_retention_days"], json!(null));
    Ok(())
}

//! The steps of `removals.rs` for contact policies, trust, who sees a shared group, and the access rules of pubsub nodes.

use anyhow::{Result, ensure};
use eider_tests::harness::Server;
use serde_json::json;

use super::PASSWORD;
use super::contacts::pubsub;
use super::removals::{log_in, run_all, show};

/// Each account, and its policy after the restore.
const ACCOUNTS: [(&str, &str); 6] = [
    ("child", "host"),
    ("listed", "b.test"),
    ("grown", "server"),
    ("pardoned", "everyone"),
    ("pupil", "host"),
    ("newcomer", "host"),
];
/// Each node, and its access model in the backup, after it, and after the restore.
const NODES: [(&str, [&str; 3]); 3] = [
    ("closed", ["open", "whitelist", "whitelist"]),
    ("vetted", ["open", "authorize", "authorize"]),
    ("opened", ["whitelist", "open", "whitelist"]),
];

fn form(access_model: &str) -> String {
    format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='pubsub#access_model'><value>{access_model}</value></field></x>"
    )
}

pub(super) async fn fill(server: &Server) -> Result<()> {
    let users = ACCOUNTS.map(|(user, _)| user.to_owned());
    server.add_accounts(&users, PASSWORD).await?;
    let commands = [
        "user set listed@localhost --talks-to a.test,b.test",
        "user set grown@localhost --talks-to server",
        "user set grown@localhost --trust new",
        "user set listed@localhost --trust ordinary",
        "group add Class@localhost pupil@localhost",
        "group add Office@localhost grown@localhost",
        "group add Board@localhost listed@localhost --shown-to Class --shown-to Office",
        "group add Helpdesk@localhost listed@localhost --everybody",
        "host add school.test --no-dns",
    ];
    run_all(server, &commands).await?;

    let mut bert = log_in(server, "bert").await?;
    for (node, [model, ..]) in NODES {
        let create = format!(
            "<create node='{node}'/><configure>{}</configure>",
            form(model)
        );
        pubsub(&mut bert, "set", "", &create).await?;
    }
    Ok(())
}

pub(super) async fn take_away(server: &Server) -> Result<()> {
    let commands = [
        "user set child@localhost --talks-to host",
        "user set listed@localhost --talks-to b.test,c.test",
        "user set grown@localhost --talks-to everyone",
        "user set pardoned@localhost --talks-to host",
        "user set pardoned@localhost --talks-to default",
        "user set child@localhost --trust ordinary",
        "user set listed@localhost --trust new",
        "user set grown@localhost --trust trusted",
        "user set pardoned@localhost --trust new",
        "user set pardoned@localhost --trust trusted",
        "user policy localhost --group Class --talks-to host",
        "group set Class@localhost --add newcomer@localhost",
        "group set Board@localhost --rename Council --shown-to Office",
        "group set Office@localhost --rename Bureau",
        "group set Helpdesk@localhost --not-everybody",
        "user policy school.test --talks-to server",
    ];
    run_all(server, &commands).await?;

    let mut bert = log_in(server, "bert").await?;
    for (node, [_, model, _]) in NODES {
        let configure = format!("<configure node='{node}'>{}</configure>", form(model));
        pubsub(&mut bert, "set", "#owner", &configure).await?;
    }
    Ok(())
}

/// `said` is the output of the restore.
pub(super) async fn check(server: &Server, said: &str) -> Result<()> {
    for hint in [
        "eider user set child@localhost --talks-to",
        "eider user policy localhost --group \"Class\" --talks-to",
        "eider user policy school.test --talks-to",
        "eider user set child@localhost --trust",
        "\"closed\" of pubsub.localhost was restricted",
    ] {
        ensure!(said.contains(hint), "{hint}: {said}");
    }
    for (user, policy) in ACCOUNTS {
        let shown = show(server, "user", &format!("{user}@localhost"))?;
        assert_eq!(shown["talks_to"], policy, "{user}");
        let is_default = ["pardoned", "pupil"].contains(&user);
        assert_eq!(shown["talks_to_is_default"], is_default, "{user}");
    }
    for (user, trust) in [
        ("child", "ordinary"),
        ("listed", "new"),
        ("grown", "new"),
        ("pardoned", "trusted"),
    ] {
        let shown = show(server, "user", &format!("{user}@localhost"))?;
        assert_eq!(shown["trust"], trust, "{user}");
    }
    let host = server.json_rows(&["user", "policy", "school.test"])?;
    assert_eq!(host[0]["talks_to"], "server");
    let board = show(server, "group", "Board@localhost")?;
    assert_eq!(board["shown_to"], json!(["Office"]));
    assert_eq!(
        show(server, "group", "Helpdesk@localhost")?["everybody"],
        false
    );

    let mut bert = log_in(server, "bert").await?;
    for (node, [.., model]) in NODES {
        let found = pubsub(
            &mut bert,
            "get",
            "#owner",
            &format!("<configure node='{node}'/>"),
        )
        .await?;
        let field = found
            .split("pubsub#access_model")
            .nth(1)
            .unwrap_or_default();
        let field = field.split("</field>").next().unwrap_or_default();
        // The value appears a second time beside that of its option.
        assert_eq!(field.matches(&format!(">{model}<")).count(), 2, "{found}");
    }
    Ok(())
}

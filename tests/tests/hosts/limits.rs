//! The quotas of a host, and who may change them.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::run::PASSWORD;
use serde_json::json;

use super::{connect, eider, eider_json, log_in, refuses, request};

async fn register(server: &Server, token: Option<&str>) -> Result<String> {
    let mut client = connect(server, "new@shop.test").await?;
    if let Some(token) = token {
        let preauth = format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>");
        request(&mut client, "set", "shop.test", &preauth).await?;
    }
    let form = format!(
        "<query xmlns='jabber:iq:register'><username>new</username><password>{PASSWORD} again</password></query>"
    );
    request(&mut client, "set", "shop.test", &form).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quotas_hold_and_the_hosts_administrator_cannot_raise_them() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let options = "max_accounts=2 upload_quota_bytes=100 registration=true isolated=true";
    eider(&server, &format!("host add shop.test {options}")).await?;
    eider(&server, "user add anna@shop.test").await?;
    eider(&server, "user add bert@shop.test").await?;

    let invitation = eider_json(&server, "invite --host shop.test").await?;
    let uri = invitation["uri"].as_str().unwrap_or_default();
    let token = uri.split_once("preauth=").map(|(_, token)| token);
    ensure!(token.is_some(), "{invitation}");
    let full = "maximum number of accounts";
    refuses(&server, "user add carl@shop.test", full).await?;
    for token in [None, token] {
        let reply = register(&server, token).await?;
        ensure!(reply.contains(full), "{reply}");
    }

    for (account, size, is_refused) in
        [("anna", 60, false), ("bert", 41, true), ("bert", 40, false)]
    {
        let mut client = log_in(&server, &format!("{account}@shop.test"), "desk").await?;
        let slot = format!("<request xmlns='urn:xmpp:http:upload:0' filename='a' size='{size}'/>");
        let reply = request(&mut client, "get", "upload.shop.test", &slot).await?;
        ensure!(
            reply.contains("upload quota of shop.test") == is_refused,
            "{size}: {reply}"
        );
    }
    let shown = eider_json(&server, "host show shop.test").await?;
    ensure!(
        shown["accounts"] == 2 && shown["upload_bytes"] == 100,
        "{shown}"
    );

    let own = server.token("shop --scope all --host shop.test").await?;
    for (operation, options, status) in [
        (
            "host-set",
            json!({ "contact.admin": ["mailto:a@shop.test"] }),
            200,
        ),
        ("host-set", json!({ "max_accounts": null }), 403),
        ("host-set", json!({ "upload_quota_bytes": 999 }), 403),
        ("host-set", json!({ "isolated": false }), 403),
        ("host-set", json!({ "traffic_class": "vip" }), 403),
        ("host-set", json!({ "rooms": "{ occupants = 99999 }" }), 403),
        ("host-set", json!({ "admins": ["anna@shop.test"] }), 403),
        ("host-add", json!({}), 403),
    ] {
        let arguments = json!({ "host": "shop.test", "options": options });
        let answer = server.api(&own, operation, arguments).await?;
        ensure!(answer.status == status, "{operation} {options}: {answer:?}");
    }

    // The refusal has not used up the invitation.
    eider(
        &server,
        "host set shop.test max_accounts=3 registration=false",
    )
    .await?;
    let reply = register(&server, token).await?;
    ensure!(!reply.contains("error"), "{reply}");
    Ok(())
}

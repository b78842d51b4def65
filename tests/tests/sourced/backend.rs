//! A product's web service as the source: which accounts are polled, and what its backend can do before their first login.

use std::sync::Arc;

use anyhow::{Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server, free_port};
use parking_lot::Mutex;
use serde_json::json;

use super::{ended, is_disabled, online, token_login, until, with_token};
use crate::commands::{refused, run};

/// It accepts every password, and knows everybody who is not `gone`.
#[derive(Default)]
struct Service {
    gone: Vec<&'static str>,
    lookups: Vec<String>,
}

/// Returns the service, and the configuration of a server that uses it.
async fn start() -> Result<(Arc<Mutex<Service>>, String)> {
    let service = Arc::new(Mutex::new(Service::default()));
    let shared = service.clone();
    let router = axum::Router::new().fallback(move |uri: axum::http::Uri| {
        let user = uri
            .query()
            .and_then(|query| query.split(['=', '&']).nth(1))
            .unwrap_or_default();
        let mut service = shared.lock();
        service.lookups.push(user.to_owned());
        std::future::ready(
            json!({ "exists": service.gone.iter().all(|gone| *gone != user) }).to_string(),
        )
    });
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", free_port()?)).await?;
    let url = format!("http://{}/", listener.local_addr()?);
    tokio::spawn(async move { axum::serve(listener, router).await });
    let config = format!(
        "components = [{{ name = 'push.localhost', secret = 'unused-secret-of-the-app-server' }}]\n[federation]\n\
         [[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'http'\nrecheck_seconds = 1\ntimeout_ms = 20000\n\
         http = {{ url = '{url}', lookup_url = '{url}' }}"
    );
    Ok((service, config))
}

async fn scenario(service: &Mutex<Service>, [a, b, c]: [&Server; 3]) -> Result<()> {
    let lookups = |name: &str| {
        service
            .lock()
            .lookups
            .iter()
            .filter(|user| *user == name)
            .count()
    };
    let rounds_pass = async || {
        let goal = lookups("stays") + 3;
        until("rounds pass", async || Ok(lookups("stays") >= goal)).await
    };
    service.lock().gone = vec!["nobody"];
    refused(
        a,
        "user add nobody@localhost --from-source",
        "no active user",
    )
    .await?;
    let api = a
        .token("app --host localhost --scope messages:write")
        .await?;
    for (to, status) in [("idle@localhost", 200), ("nobody@localhost", 404)] {
        let sent = b
            .api(&api, "message-send", json!({ "to": to, "body": "Welcome" }))
            .await?;
        assert_eq!(sent.status, status, "{sent:?}");
    }
    let (_stays, mut phone) = (online(a, "stays").await?, online(b, "asleep").await?);
    let enabled = phone
        .ask(
            "set",
            "e",
            "<enable xmlns='urn:xmpp:push:0' jid='push.localhost' node='phone'/>",
        )
        .await?;
    ensure!(enabled.attr("type") == Some("result"), "{enabled}");
    phone.close().await?;
    let (_anna, token) = with_token(c).await?;
    run(c, "session kick anna@localhost", "").await?;
    let mut leavers = [
        online(a, "bert").await?,
        online(b, "carl").await?,
        online(c, "dora").await?,
    ];
    rounds_pass().await?;

    let before = lookups("idle") + lookups("anna");
    service.lock().gone = vec!["anna", "asleep", "bert", "carl", "dora"];
    for leaver in &mut leavers {
        ended(leaver).await?;
    }
    rounds_pass().await?;
    ensure!(is_disabled(a, "asleep").await?);
    assert_eq!(lookups("idle") + lookups("anna"), before);
    assert_eq!(token_login(a, &token).await?, "failure");
    service.lock().gone.clear();
    assert_eq!(token_login(b, &token).await?, "success");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_active_accounts_are_polled() -> Result<()> {
    let (service, config) = start().await?;
    let server = Server::start(Kind::Eider, &config)?;
    scenario(&service, [&server; 3]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sessions_on_three_members_are_polled() -> Result<()> {
    let (service, config) = start().await?;
    let cluster = Cluster::start(3, &config)?;
    cluster.await_balanced()?;
    scenario(&service, [0, 1, 2].map(|at| &*cluster.members[at])).await
}

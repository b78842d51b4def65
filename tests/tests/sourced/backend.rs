//! A product's web service as the account source: which accounts are polled, and what the product's backend can do with an
//! account before its first login.
//!
//! The server periodically asks the service whether its users still exist, and disables the accounts of those who do not. A
//! service may have millions of users, so a round of these checks covers only the accounts with a session or a push registration,
//! and the administrators. Any other account is checked when it next logs in, unless it has no permanent id.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU32};

use anyhow::{Context as _, Result, ensure};
use axum::http::{HeaderMap, StatusCode};
use eider_tests::harness::{Cluster, Kind, Server, free_port};
use eider_tests::load::scram::Hash;
use eider_tests::scripts::run::PASSWORD;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::unconfirmed::{Phone, backdate};
use super::{
    basic_login, ended, failure, is_disabled, lenient_status, online, token_login, until,
    with_token,
};
use crate::commands::{refused, run};
use crate::device_passwords;

/// A fake web service. It accepts every password, and knows everybody who is not `gone`. Only "mia" has no permanent id.
#[derive(Default)]
struct Service {
    gone: Vec<&'static str>,
    /// The user name in the query string of each request so far.
    lookups: Vec<String>,
    password_changed_at: Value,
}

/// Returns the service, and the configuration of a server that uses it.
async fn start() -> Result<(Arc<Mutex<Service>>, String)> {
    let service = Arc::new(Mutex::new(Service::default()));
    let shared = service.clone();
    let router = axum::Router::new().fallback(move |uri: axum::http::Uri, headers: HeaderMap| {
        // The user name is the value of the first query parameter.
        let user = uri
            .query()
            .and_then(|query| query.split(['=', '&']).nth(1))
            .unwrap_or_default();
        let mut service = shared.lock();
        service.lookups.push(user.to_owned());
        let mut answer = json!({ "exists": service.gone.iter().all(|gone| *gone != user) });
        if user != "mia" {
            answer["permanent_id"] = json!(user);
        }
        if !service.password_changed_at.is_null() {
            answer["password_changed_at"] = service.password_changed_at.clone();
        }
        std::future::ready((lenient_status(&headers), answer.to_string()))
    });
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", free_port()?)).await?;
    let url = format!("http://{}/", listener.local_addr()?);
    tokio::spawn(async move { axum::serve(listener, router).await });
    // The component only provides an address for the push registration. Nothing connects as it.
    let config = format!(
        "components = [{{ name = 'push.localhost', secret = 'unused-secret-of-the-app-server' }}]\n[federation]\n\
         [[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'http'\nrecheck_seconds = 1\ntimeout_ms = 20000\n\
         http = {{ url = '{url}', lookup_url = '{url}' }}"
    );
    Ok((service, config))
}

/// `a`, `b` and `c` are the members of a cluster, or the same server three times.
///
/// The user "stays" remains online, and is looked up in every round. `rounds_pass` waits for three more of those lookups, which
/// ensures that a whole round has begun and ended. The three `leavers` are active because they are online, and "asleep" because
/// of a push registration. "idle" and "anna" are not active.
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
    // The backend can write to somebody who has never logged in, but only if the service knows the user.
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
    // "anna" gets a login token (XEP-0484), and then loses her session.
    let (_anna, token) = with_token(c).await?;
    run(c, "session kick anna@localhost", "").await?;
    let mut leavers = [
        online(a, "bert").await?,
        online(b, "carl").await?,
        online(c, "dora").await?,
    ];
    rounds_pass().await?;

    // All active users but "stays" leave the service, so their sessions are closed and their accounts disabled. "anna" leaves
    // too, but the server does not notice, because it polls neither her nor "idle".
    let before = lookups("idle") + lookups("anna");
    service.lock().gone = vec!["anna", "asleep", "bert", "carl", "dora"];
    for leaver in &mut leavers {
        ended(leaver).await?;
    }
    rounds_pass().await?;
    ensure!(is_disabled(a, "asleep").await?);
    assert_eq!(lookups("idle") + lookups("anna"), before);
    // Her login is checked, and refused. A single lookup does not prove that the service works, so her account is only suspended
    // and keeps its token. The token therefore works again once the service knows her.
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

/// The tokens, hooks and links of a disabled account are paused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_administrator_is_polled_while_she_is_offline() -> Result<()> {
    let (service, config) = start().await?;
    let config = config.replace(
        "[hosts.source]",
        "admins = ['boss@localhost']\n[hosts.source]",
    );
    let server = Server::start(Kind::Eider, &config)?;
    let _stays = online(&server, "stays").await?;
    run(&server, "user add boss@localhost --from-source", "").await?;
    service.lock().gone = vec!["boss"];
    until("boss is disabled", async || {
        is_disabled(&server, "boss").await
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_absence_of_an_inactive_user_without_an_id_is_recorded() -> Result<()> {
    let (service, config) = start().await?;
    let server = Server::start(Kind::Eider, &config)?;
    let _stays = online(&server, "stays").await?;
    run(&server, "user add mia@localhost --from-source", "").await?;
    service.lock().gone = vec!["mia"];
    until("mia is disabled", async || {
        is_disabled(&server, "mia").await
    })
    .await?;

    server.terminate()?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    let sql =
        "UPDATE account SET absent_since = absent_since - 8 * 86400000000 WHERE localpart = 'mia'";
    database.execute(sql, ())?;
    drop(database);
    service.lock().gone.clear();
    server.run()?;
    let refusal = failure(&server, "mia", "any-password").await?;
    ensure!(refusal.contains("account-disabled"), "{refusal}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_suspension_pauses_earlier_links_into_a_room_and_a_removal_closes_them() -> Result<()> {
    const ROOM: &str = "team@conference.other.localhost";
    let (service, config) = start().await?;
    // Only a host without a source has invitations.
    let config = format!("{config}\n[[hosts]]\nname = 'other.localhost'");
    let server = Server::start(Kind::Eider, &config)?;
    let _stays = online(&server, "stays").await?;
    run(&server, "user add mia@localhost --from-source", "").await?;
    run(
        &server,
        "user add olga@other.localhost",
        "long-enough-password\n",
    )
    .await?;
    let create = format!("room create {ROOM} --owner olga@other.localhost --member mia@localhost");
    run(&server, &create, "").await?;
    let invite = format!("invite --from olga@other.localhost --room {ROOM}");
    run(&server, &invite, "").await?;
    service.lock().gone = vec!["mia"];
    until("mia is suspended", async || {
        is_disabled(&server, "mia").await
    })
    .await?;
    run(&server, &invite, "").await?;

    // The newest link is listed first.
    let have_room = || {
        let listed = server.json_rows(&["invite", "list"])?;
        anyhow::Ok(Vec::from_iter(
            listed.iter().map(|link| link["room"] == ROOM),
        ))
    };
    let are_paused = || {
        let listed = server.json_rows(&["invite", "list"])?;
        anyhow::Ok(Vec::from_iter(
            listed.iter().map(|link| link["paused"].is_string()),
        ))
    };
    assert_eq!(have_room()?, [true, true]);
    assert_eq!(are_paused()?, [false, true]);
    let findings = server.json_rows(&["check", "--no-dns"])?;
    let has_finding = |id: &str| findings.iter().any(|one| one["id"] == id);
    ensure!(
        has_finding("invitations-member-suspended") && !has_finding("invitations-paused"),
        "{findings:?}"
    );
    run(&server, "user remove mia@localhost", "").await?;
    assert_eq!(have_room()?, [true, false]);
    assert_eq!(are_paused()?, [false, false]);
    Ok(())
}

/// Nothing else would end the token of somebody who has left.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_lookups_only_the_password_renews_a_token() -> Result<()> {
    let (_, config) = start().await?;
    let (without_lookups, _) = config.split_once(", lookup_url").context("no URL")?;
    for (config, days, is_renewed) in [
        (format!("{without_lookups} }}"), 7, false),
        (config.clone(), 30, true),
    ] {
        let server = Server::start(Kind::Eider, &config)?;
        let (_, token) = device_passwords::with_token(&server, "any").await?;
        let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
        let sql = "SELECT (token_expiry - first_seen) / 86400000000 FROM client";
        let lifetime: i64 = database.query_row(sql, [], |row| row.get(0))?;
        assert_eq!(lifetime, days);

        let (_, outcome) =
            device_passwords::by_token(&server, &token, device_passwords::REQUEST_TOKEN).await?;
        assert_eq!(outcome.name, "success");
        assert_eq!(
            outcome.child("token", "urn:xmpp:fast:0").is_some(),
            is_renewed
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_lookups_devices_are_paused_until_the_password_is_accepted() -> Result<()> {
    let (_, config) = start().await?;
    let (without_lookups, _) = config.split_once(", lookup_url").context("no URL")?;
    let mut phone = Phone::start().await?;
    let config = format!(
        "{without_lookups} }}\noffer_scram = 'always'\n{}",
        phone.service()
    );
    let server = Server::start(Kind::Eider, &config)?;
    let page = crate::pages::log_in(&server, "anna", "any").await?;
    let password = device_passwords::create(&server, page.ticket()?, "phone").await?;
    let (app, token) = device_passwords::with_token(&server, &password).await?;
    Phone::register(app).await?;
    let outcomes = async || {
        let scram = device_passwords::scram(&server, Hash::Sha256, &password).await?;
        let by_token = token_login(&server, &token).await?;
        anyhow::Ok([scram, by_token])
    };

    // The time counts from the upgrade at the earliest.
    backdate(&server, "confirmed/%", 99).await?;
    backdate(&server, "confirming", 29).await?;
    assert_eq!(outcomes().await?, ["success", "success"]);

    backdate(&server, "confirming", 31).await?;
    assert_eq!(outcomes().await?, ["account-disabled", "failure"]);
    let refusal = failure(&server, "anna", &password).await?;
    ensure!(refusal.contains("paused"), "{refusal}");
    ensure!(!phone.shows_content(&server).await?);

    crate::pages::log_in(&server, "anna", "any")
        .await?
        .ticket()?;
    ensure!(phone.shows_content(&server).await?);
    assert_eq!(outcomes().await?, ["success", "success"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_lookups_an_overdue_session_ends_but_not_during_an_outage() -> Result<()> {
    static IS_DOWN: AtomicBool = AtomicBool::new(false);
    static FAILURES: AtomicU32 = AtomicU32::new(0);
    let router = axum::Router::new().fallback(|headers: HeaderMap| {
        let login = basic_login(&headers);
        std::future::ready(if IS_DOWN.load(SeqCst) {
            FAILURES.fetch_add(1, SeqCst);
            StatusCode::SERVICE_UNAVAILABLE
        } else if login.ends_with(PASSWORD.as_bytes()) {
            StatusCode::OK
        } else {
            StatusCode::UNAUTHORIZED
        })
    });
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", free_port()?)).await?;
    let config = format!(
        "[[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'http'\nrecheck_seconds = 1\ntimeout_ms = 20000\n\
         http.url = 'http://{}/'",
        listener.local_addr()?
    );
    tokio::spawn(async move { axum::serve(listener, router).await });
    let server = Server::start(Kind::Eider, &config)?;

    // Only Bert's last login is old. Anna's name comes first in each round.
    let mut bert = online(&server, "bert").await?;
    backdate(&server, "confirmed/%", 31).await?;
    let mut anna = online(&server, "anna").await?;
    IS_DOWN.store(true, SeqCst);
    backdate(&server, "confirming", 31).await?;
    until("three rounds have failed", async || {
        Ok(FAILURES.load(SeqCst) >= 3)
    })
    .await?;
    bert.barrier().await?;

    IS_DOWN.store(false, SeqCst);
    assert_eq!(ended(&mut bert).await?, "reset");
    anna.barrier().await?;
    online(&server, "bert").await.map(drop)
}

/// The periodic check is too rare to find the changes, so each is found by the login that follows it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_password_in_the_service_ends_the_login_that_finds_it() -> Result<()> {
    let (service, config) = start().await?;
    let config = config.replace("recheck_seconds = 1", "recheck_seconds = 3600");
    let server = Server::start(Kind::Eider, &config)?;
    let change = |time: Value| service.lock().password_changed_at = time;

    // A time in another format is no outage, which would fail the lookup of a new account.
    change(json!({ "day": "Tuesday" }));
    run(&server, "user add anna@localhost --from-source", "").await?;
    let (_phone, token) = with_token(&server).await?;
    for time in [json!("2020-05-05T00:00:00Z"), json!("05/06/2020")] {
        change(time);
        assert_eq!(token_login(&server, &token).await?, "success");
    }

    let mut desk = online(&server, "anna").await?;
    change(json!(1_700_000_000));
    assert_eq!(token_login(&server, &token).await?, "failure");
    assert_eq!(ended(&mut desk).await?, "reset");

    // An old login on the account page could otherwise create a device password that outlasts the change.
    let page = crate::pages::log_in(&server, "anna", PASSWORD).await?;
    change(json!(1_700_000_001));
    crate::pages::act(&server, page.ticket()?, "add_password&name=thief")
        .await?
        .expect(403, &["has expired"]);

    change(json!(1_700_000_002));
    let (_phone, token) = with_token(&server).await?;
    assert_eq!(token_login(&server, &token).await?, "success");
    Ok(())
}

/// The service shows no time of a password's change.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_password_lets_an_app_return_after_a_logout() -> Result<()> {
    let (_, config) = start().await?;
    let server = Server::start(Kind::Eider, &config)?;
    let log_out = || {
        let listed = server.json_rows(&["client", "list", "anna@localhost"])?;
        let id = listed[0]["id"].as_str().context("no id")?;
        server.json_rows(&["client", "revoke", "anna@localhost", id])
    };
    let log_in = async |password: &str| device_passwords::with_token(&server, password).await;

    // A login with the token does not forget the saved password.
    let (_, token) = log_in("saved").await?;
    assert_eq!(token_login(&server, &token).await?, "success");
    log_out()?;
    let refusal = log_in("saved").await.err().context("it has returned")?;
    ensure!(
        refusal.to_string().contains("needs a new password"),
        "{refusal}"
    );
    // One new password in 65,536 has the tag of the saved one.
    if log_in("new").await.is_err() {
        log_in("newer").await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sessions_on_three_members_are_polled() -> Result<()> {
    let (service, config) = start().await?;
    let cluster = Cluster::start(3, &config)?;
    cluster.await_balanced()?;
    scenario(&service, [0, 1, 2].map(|at| &*cluster.members[at])).await
}

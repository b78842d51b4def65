//! Logins to the console, and the end of its sessions.
//!
//! `HOSTS` makes `root` the administrator of one.example and of two.example, but only one.example has `console_login`. `eider`
//! sets the password `pencil`. The console answers a successful login or logout with a redirect (303).

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Answer, Kind, Server};
use serde_json::json;

use super::{HOSTS, eider, expect, is_audited, page};

const ENDED: &str = "session has ended";

async fn log_in(server: &Server, form: &str) -> Result<Answer> {
    server
        .http(
            "POST",
            "/console/login",
            &[("origin", &server.http_url())],
            form,
        )
        .await
}

/// A browser sends its cookie to every web server on the console's address, whatever the port.
#[tokio::test]
async fn a_browsers_cookie_is_useless_without_the_key_in_its_urls() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let link = server.console_link("").await?;
    let (path, form) = link.split_once('?').context("no query")?;
    let browser = [("accept", "text/html,*/*;q=0.8")];
    let login = server.http("POST", path, &browser, form).await?;
    let cookie = login.cookie()?;
    let home = login.header("location");
    let headers = [("cookie", cookie.as_str())];

    for start in ["/console", "/console/~", "/console/~guess"] {
        for (method, rest, form) in [
            ("GET", "", ""),
            ("GET", "/", ""),
            ("GET", "/accounts/export", ""),
            ("POST", "/run/token-add", "name=stolen&scopes=all"),
        ] {
            let path = format!("{start}{rest}");
            let answer = server.http(method, &path, &headers, form).await?;
            expect(&answer, 200, "Log in to Eider")?;
            ensure!(!format!("{answer:?}").contains(home), "{answer:?}");
        }
    }
    ensure!(page(&server, "", home).await?.header("location") == "/console/login");

    // Links, forms, downloads and redirects keep the key, without a script.
    let accounts = page(&server, &cookie, &format!("{home}/accounts")).await?;
    expect(&accounts, 200, &format!("href=\"{home}/rooms"))?;
    expect(&accounts, 200, &format!("action=\"{home}/logout"))?;
    let export = page(&server, &cookie, &format!("{home}/accounts/export")).await?;
    ensure!(export.header("content-type").starts_with("text/csv"));
    let redirect = page(&server, &cookie, &format!("{home}/")).await?;
    ensure!(redirect.header("location") == home, "{redirect:?}");

    let logout = format!("{home}/logout");
    expect(&server.http("POST", &logout, &headers, "").await?, 303, "")?;
    expect(&page(&server, &cookie, home).await?, 403, ENDED)
}

#[tokio::test]
async fn a_link_survives_a_preview_and_works_once() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let printed = eider(&server, "console").await?;
    let tunnel = format!("ssh -N -L 127.0.0.1:{0}:127.0.0.1:{0} ", server.http_port);
    ensure!(printed.contains(&tunnel), "{printed}");
    let link = printed
        .split_whitespace()
        .find_map(|word| word.strip_prefix(&server.http_url()));
    let link = link.context("no link")?;
    let (_, form) = link.split_once('?').context("no query")?;
    ensure!(page(&server, "", "/console").await?.header("location") == "/console/login");
    ensure!(page(&server, "", link).await?.cookie().is_err());

    let answer = log_in(&server, form).await?;
    ensure!(
        answer
            .header("set-cookie")
            .ends_with("; Path=/console; HttpOnly; SameSite=Strict"),
        "{answer:?}"
    );
    let cookie = answer.cookie()?;
    expect(&page(&server, &cookie, "/console").await?, 200, "")?;
    expect(&page(&server, &cookie, "/api/v1/status").await?, 401, "")?;
    expect(&log_in(&server, form).await?, 403, "already been used")?;
    expect(
        &log_in(&server, "account=a@localhost&password=pencil").await?,
        403,
        "console_login",
    )?;

    let web_client = format!("https://127.0.0.1:{}", server.web_port);
    let log_out = async |origin: &str| {
        server
            .http(
                "POST",
                "/console/logout",
                &[("cookie", &cookie), ("origin", origin)],
                "",
            )
            .await
    };
    expect(&log_out(&web_client).await?, 403, "another site")?;
    expect(&page(&server, &cookie, "/console").await?, 200, "")?;
    expect(&log_out(&server.http_url()).await?, 303, "")?;
    expect(&page(&server, &cookie, "/console").await?, 403, ENDED)?;
    for line in [
        "console-link - done",
        "console-login - done",
        "console-login - refused",
        "console-logout - done",
    ] {
        is_audited(&server, line)?;
    }

    let token = server.token("app --scope all").await?;
    let link = server.api(&token, "console-link", json!({})).await?.json();
    let form = link["result"]["path"]
        .as_str()
        .and_then(|path| path.split_once('?'));
    let cookie = log_in(&server, form.context("no link")?.1)
        .await?
        .cookie()?;
    eider(&server, "token remove app").await?;
    expect(&page(&server, &cookie, "/console").await?, 403, ENDED)
}

#[tokio::test]
async fn an_administrator_gets_their_host_for_as_long_as_their_login_would_succeed() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    for account in ["root@one.example", "root@two.example", "anna@one.example"] {
        eider(&server, &format!("user add {account}")).await?;
    }
    for (form, refusal) in [
        (
            "account=root@one.example&password=wrong",
            "Wrong address or password",
        ),
        ("account=hunter2&password=", "Wrong address or password"),
        (
            "account=anna@one.example&password=pencil",
            "does not administer",
        ),
        (
            "account=root@two.example&password=pencil",
            "does not administer",
        ),
    ] {
        expect(&log_in(&server, form).await?, 403, refusal)?;
    }
    is_audited(
        &server,
        "root@one.example console console-login one.example refused",
    )?;
    ensure!(!eider(&server, "audit").await?.contains("hunter2"));

    let session = async || {
        log_in(&server, "account=root@one.example&password=pencil")
            .await?
            .cookie()
    };
    let cookie = session().await?;
    expect(
        &page(&server, &cookie, "/console/accounts?host=one.example").await?,
        200,
        "anna@one.example",
    )?;
    let other = page(&server, &cookie, "/console/accounts?host=two.example").await?;
    ensure!(!other.body.contains("root@two.example"), "{other:?}");

    eider(&server, "user passwd root@one.example").await?;
    expect(&page(&server, &cookie, "/console").await?, 403, ENDED)?;

    let (cookie, idle) = (session().await?, session().await?);
    eider(&server, "user disable root@one.example").await?;
    expect(&page(&server, &cookie, "/console").await?, 403, ENDED)?;
    eider(&server, "user enable root@one.example").await?;
    expect(&page(&server, &idle, "/console").await?, 403, ENDED)?;
    expect(&page(&server, &cookie, "/console").await?, 403, ENDED)?;

    let cookie = session().await?;
    server.change_config(
        "hosts = [{ name = 'one.example', console_login = true }, { name = 'two.example' }]",
    )?;
    eider(&server, "reload").await?;
    expect(&page(&server, &cookie, "/console").await?, 403, ENDED)
}

#[tokio::test]
async fn the_rights_of_a_host_do_not_reach_a_server_administrator() -> Result<()> {
    let config = format!("{HOSTS}admin.accounts = ['op@one.example', 'future@one.example']");
    let server = Server::start(Kind::Eider, &config)?;
    eider(&server, "user add op@one.example").await?;
    let (op, future, password) = ("OP@one.example", "future@one.example", "another-password");
    let token = server
        .token("tenant --scope all --host one.example")
        .await?;
    for (operation, arguments) in [
        (
            "user-passwd",
            json!({ "account": op, "password": password }),
        ),
        ("user-remove", json!({ "account": op })),
        ("user-enable", json!({ "account": op, "enabled": false })),
        ("invitation-reset", json!({ "account": op })),
        ("message-send", json!({ "from": op, "to": op, "body": "x" })),
        (
            "conversation-set",
            json!({ "account": op, "with": future, "delete": true }),
        ),
        (
            "user-add",
            json!({ "account": future, "password": password }),
        ),
        (
            "invitation-create",
            json!({ "host": "one.example", "name": "Future" }),
        ),
    ] {
        expect(
            &server.api(&token, operation, arguments).await?,
            403,
            "administers the whole server",
        )?;
    }
    let for_accounts = server.token("accounts --scope accounts:write").await?;
    for target in ["one.example", op] {
        let answer = server
            .api(&for_accounts, "user-rebind", json!({ "target": target }))
            .await?;
        expect(&answer, 403, "administers the whole server")?;
    }
    let import = json!({ "host": "one.example", "text": "User\nfuture" });
    expect(
        &server.api(&token, "user-import", import).await?,
        422,
        "administers the whole server",
    )?;
    expect(
        &server
            .api(&token, "message-send", json!({ "to": op, "body": "x" }))
            .await?,
        200,
        "",
    )?;

    Ok(())
}

#[tokio::test]
async fn a_server_administrator_logs_in_to_the_page_that_they_asked_for() -> Result<()> {
    let server = Server::start(
        Kind::Eider,
        &format!("{HOSTS}admin.accounts = ['op@one.example']"),
    )?;
    eider(&server, "user add op@one.example").await?;
    let login = page(&server, "", "/console/members").await?;
    let (_, next) = login
        .header("location")
        .split_once('?')
        .context("no query")?;
    let answer = log_in(
        &server,
        &format!("account=op@one.example&password=pencil&{next}"),
    )
    .await?;
    ensure!(answer.header("location") == "/console/members");
    let cookie = answer.cookie()?;
    expect(&page(&server, &cookie, "/console/members").await?, 200, "")?;
    expect(
        &page(&server, &cookie, "/console/run/user-remove?account=op").await?,
        200,
        "your own account",
    )?;
    server.change_config("admin.accounts = []")?;
    eider(&server, "reload").await?;
    expect(&page(&server, &cookie, "/console").await?, 403, ENDED)
}

#[tokio::test]
async fn only_a_trusted_proxy_names_the_client() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    let headers = [
        ("x-forwarded-for", "198.51.100.1, 192.0.2.7"),
        ("x-forwarded-proto", "http"),
    ];
    let logged_address = async || {
        server
            .http(
                "POST",
                "/console/login",
                &headers[..1],
                "account=root@one.example&password=wrong",
            )
            .await?;
        anyhow::Ok(server.json_rows(&["audit"])?[0]["address"].clone())
    };
    ensure!(logged_address().await? == "127.0.0.1");
    server.change_config("listeners.http.http_proxy_networks = ['127.0.0.1']")?;
    eider(&server, "reload").await?;
    ensure!(logged_address().await? == "192.0.2.7");
    expect(&server.http("GET", "/metrics", &[], "").await?, 200, "")?;
    expect(
        &server.http("GET", "/metrics", &headers[..1], "").await?,
        404,
        "",
    )?;
    expect(
        &server.http("GET", "/console/login", &headers, "").await?,
        403,
        "without TLS",
    )
}

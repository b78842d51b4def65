//! A name passes no rights to its next owner, and tenants share neither names nor limits.
//!
//! `HOSTS` configures one.example, the default host, and two.example. It names `root` at each as its administrator, whether or
//! not that account exists. The name of a removed account is *held* until `eider user release`. A *tenant* has the rights for one
//! host only. `eider` gives new accounts the password `pencil`.

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Kind, Server};
use rusqlite::Connection;
use serde_json::{Value, json};

use super::{HOSTS, eider, expect, page};

fn start() -> Result<Server> {
    Server::start(Kind::Eider, &format!("{HOSTS}hook_api.allow_jids = true"))
}

/// The sorted names that `eider WORDS` lists.
fn listed(server: &Server, words: &str) -> Result<String> {
    let rows = server.json_rows(&Vec::from_iter(words.split(' ')))?;
    let mut names = Vec::from_iter(rows.iter().filter_map(|row| row["name"].as_str()));
    names.sort_unstable();
    Ok(names.join(" "))
}

/// An invitation for an administrator's name (root) or a held name needs the scope `accounts:write`. A name that is both is
/// refused until it is released. `preauth` is part of the URI of a new invitation.
#[tokio::test]
async fn an_invitation_does_not_pass_on_the_rights_of_a_name() -> Result<()> {
    let server = start()?;
    let signup = server.token("signup --scope invitations:write").await?;
    let full = server.token("full --scope all").await?;
    let invite = async |token: &str, name: &str| {
        server
            .api(token, "invitation-create", json!({ "name": name }))
            .await
    };
    expect(&invite(&signup, "Root").await?, 403, "accounts:write")?;
    for name in ["root", "anna"] {
        eider(&server, &format!("user add {name}@one.example")).await?;
        eider(&server, &format!("user remove {name}@one.example")).await?;
    }
    expect(&invite(&signup, "anna").await?, 403, "accounts:write")?;
    expect(&invite(&signup, "bert").await?, 200, "preauth")?;
    expect(&invite(&full, "anna").await?, 200, "preauth")?;
    expect(&invite(&full, "root").await?, 409, "user release")?;
    eider(&server, "user release root@one.example --with-rights").await?;
    expect(&invite(&full, "root").await?, 200, "preauth")
}

/// The invitation and the hook `own` name root, who also creates the token `own`, which is kept until it is revoked. At the
/// end, a new root can log in to the console, which answers with a redirect (303).
#[tokio::test]
async fn hooks_and_invitations_for_a_name_end_with_its_account() -> Result<()> {
    let server = start()?;
    for words in [
        "invite --name root",
        "user add root@one.example",
        "hook add own --events report --jid root@one.example",
        "hook add other --events report --jid root@two.example",
        "token add other --scope all",
    ] {
        eider(&server, words).await?;
    }
    let login = "account=root@one.example&password=pencil";
    let cookie = server
        .http("POST", "/console/login", &[], login)
        .await?
        .cookie()?;
    let (headers, form) = (
        [("cookie", cookie.as_str())],
        "name=own&scopes=all&hosts=one.example",
    );
    expect(
        &server
            .http("POST", "/console/run/token-add", &headers, form)
            .await?,
        200,
        "eider_",
    )?;

    eider(&server, "user remove root@one.example").await?;
    eider(&server, "token remove own --host one.example").await?;
    let left = [
        listed(&server, "token list")?,
        listed(&server, "hook list")?,
        listed(&server, "invite list")?,
    ];
    ensure!(left == ["other", "other", ""], "{left:?}");
    eider(&server, "user release root@one.example --with-rights").await?;
    eider(&server, "user add root@one.example").await?;
    expect(
        &server.http("POST", "/console/login", &[], login).await?,
        303,
        "",
    )
}

#[tokio::test]
async fn the_owners_of_a_domain_get_nothing_from_each_other() -> Result<()> {
    let server = start()?;
    for words in [
        "host add shop.test --no-dns",
        "host add other.test --no-dns admins=anna@shop.test,bert@other.test",
        "user add anna@shop.test",
    ] {
        eider(&server, words).await?;
    }
    // The first owner of shop.test has a console session and an unused login link. The host is then erased and added again, as
    // for a new owner, which ends both. A new link works.
    let cookie = server.console_cookie("--host shop.test").await?;
    let link = server.console_link("--host shop.test").await?;
    eider(&server, "host remove shop.test --erase").await?;
    eider(&server, "host add shop.test --no-dns").await?;

    expect(&page(&server, &cookie, "/console").await?, 403, "has ended")?;
    let (path, form) = link.split_once('?').context("no query")?;
    expect(
        &server.http("POST", path, &[], form).await?,
        403,
        "has ended",
    )?;
    server.console_cookie("--host shop.test").await?;
    let token = server.token("app --scope all --host shop.test").await?;
    // The new owner sees only the audit entries since the erasure. The operator still sees the older ones, which mention anna.
    let log = server
        .api(&token, "audit-list?host=shop.test", Value::Null)
        .await?;
    ensure!(
        log.body.contains("token-add") && !log.body.contains("anna"),
        "{log:?}"
    );
    ensure!(
        eider(&server, "audit --host shop.test")
            .await?
            .contains("anna")
    );
    // A new anna@shop.test must not administer other.test, so the erasure has removed her from its administrators.
    let other = eider(&server, "host show other.test").await?;
    ensure!(
        other.contains("bert@") && !other.contains("anna@"),
        "{other}"
    );
    // The new owner does not inherit the held name of the erased account either.
    let anna = json!({ "account": "anna@shop.test" });
    expect(
        &server.api(&token, "user-release", anna).await?,
        404,
        "not held",
    )
}

#[tokio::test]
async fn each_host_has_its_own_names_and_its_own_limit() -> Result<()> {
    let server = start()?;
    for (kind, options) in [
        ("token", "--scope all"),
        ("hook", "--events report --jid bot@one.example"),
    ] {
        // The name `ci` can be used once for each host, and once for the whole server.
        for host in [" --host one.example", " --host two.example", ""] {
            let add = format!("{kind} add ci {options}{host}");
            eider(&server, &add).await?;
            ensure!(eider(&server, &add).await.is_err(), "{add} works twice");
        }
        // The plain name belongs to the one for the whole server, which the first `remove` deletes. After that, the name is
        // ambiguous unless `--host` or the form `NAME@HOST` selects a host.
        let (list, remove) = (format!("{kind} list"), format!("{kind} remove ci"));
        ensure!(listed(&server, &list)? == "ci ci@one.example ci@two.example");
        eider(&server, &remove).await?;
        let ambiguous = eider(&server, &remove).await;
        ensure!(ambiguous.is_err_and(|error| error.to_string().contains("several hosts")));
        ensure!(listed(&server, &format!("{list} --host two.example"))? == "ci");
        eider(&server, &format!("{remove} --host two.example")).await?;
        eider(&server, &format!("{remove}@one.example")).await?;
        ensure!(listed(&server, &list)?.is_empty());
    }
    // Fill the limit of 1,000 tokens for one.example. The columns are id, name, scopes, hosts, creator, creation and expiry.
    Connection::open(server.directory.join("data/eider.sqlite"))?.execute_batch(
        "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000)
         INSERT INTO api_token SELECT i, i, 'all', 'one.example', 'system user', 0, 0, 1, NULL, NULL FROM n",
    )?;
    ensure!(
        server
            .token("more --scope all --host one.example")
            .await
            .is_err()
    );
    server.token("more --scope all --host two.example").await?;
    server.token("more --scope all").await.map(drop)
}

#[tokio::test]
async fn a_tenant_can_protect_its_registration_but_not_undo_that() -> Result<()> {
    let server = start()?;
    eider(&server, "host add shop.test --no-dns registration=true").await?;
    let token = server.token("app --scope all --host shop.test").await?;
    for (is_on, status) in [(true, 200), (false, 403)] {
        let arguments =
            json!({ "host": "shop.test", "options": { "registration_captcha": is_on } });
        expect(
            &server.api(&token, "host-set", arguments).await?,
            status,
            "",
        )?;
    }
    Ok(())
}

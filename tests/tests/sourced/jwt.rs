//! Logins with a product's own JWT. The server gets its keys in one of three ways: as a `secret`, *listed* in the option
//! `keys`, or *published* at `jwks_url`. npm's `jose` signs the tokens for published keys, and OpenSSL the others.

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD as BASE64_URL};
use eider_tests::harness::{Kind, OidcProvider, Server, external};
use eider_tests::scripts::client::{Client, Transport};
use serde_json::{Value, json};

use super::unconfirmed::{Phone, backdate};
use super::{FAST, ended, failure, gets};
use crate::commands::run;
use crate::device_passwords::REQUEST_TOKEN;
use crate::fast::one_round_trip;
use crate::oidc::with_bearer;

const SECRET: &str = "0123456789abcdef0123456789abcdef";
const FUTURE: u64 = 9_000_000_000;

fn config(options: &str) -> String {
    format!(
        "[[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'jwt'\ntimeout_ms = 20000\nlocal_accounts = ['bot']\n\
             [hosts.source.jwt]\n{options}"
    )
}

async fn configure(server: &Server, options: &str) -> Result<()> {
    server.change_config(&config(options))?;
    run(server, "reload", "").await.map(drop)
}

async fn log_in(server: &Server, user: &str, token: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (user, token), "app").await
}

/// Checks that a token is refused with this SASL condition and reason, both as a password and with OAUTHBEARER.
async fn refused(
    server: &Server,
    user: &str,
    token: &str,
    condition: &str,
    reason: &str,
) -> Result<()> {
    for answer in [
        failure(server, user, token).await?,
        with_bearer(server, token).await?.1,
    ] {
        ensure!(
            answer.contains(condition) && answer.contains(reason),
            "{answer} instead of {condition}: {reason}"
        );
    }
    Ok(())
}

fn openssl(server: &Server, arguments: &str) -> Result<Vec<u8>> {
    let output = external("openssl")
        .args(arguments.split(' '))
        .current_dir(&server.directory)
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(output.stdout)
}

/// Builds a JWT whose header names `algorithm`. `how` has the arguments with which `openssl dgst` signs it.
fn sign(server: &Server, algorithm: &str, how: &str, claims: &Value) -> Result<String> {
    let parts = [json!({ "alg": algorithm }).to_string(), claims.to_string()];
    let text = parts.map(|part| BASE64_URL.encode(part)).join(".");
    std::fs::write(server.directory.join("unsigned"), &text)?;
    let signature = openssl(server, &format!("dgst -binary {how} unsigned"))?;
    Ok(format!("{text}.{}", BASE64_URL.encode(signature)))
}

#[tokio::test]
async fn a_backend_welcomes_a_user_who_then_logs_in_with_its_token() -> Result<()> {
    let server = Server::start(Kind::Eider, &config(&format!("secret = '{SECRET}'")))?;
    let api = server
        .token("app --host localhost --scope accounts:write,messages:write")
        .await?;
    // A user of the source can be added without a password, but only once. `bot` is a local account, so it needs a password.
    for (account, status) in [
        ("anna@localhost", 200),
        ("anna@localhost", 409),
        ("bot@localhost", 422),
    ] {
        let added = server
            .api(&api, "user-add", json!({ "account": account }))
            .await?;
        assert_eq!(added.status, status, "{added:?}");
    }
    let sent = server
        .api(
            &api,
            "message-send",
            json!({ "to": "anna@localhost", "body": "Welcome" }),
        )
        .await?
        .json();
    let hmac = format!("-sha256 -hmac {SECRET}");
    let token = |claims: Value| sign(&server, "HS256", &hmac, &claims);

    // An expired token must not count as a wrong password. Each call makes two attempts, so together they exceed the limit of
    // 20.
    let expired = token(json!({ "sub": "anna", "exp": 1_000 }))?;
    for _ in 0..12 {
        refused(&server, "anna", &expired, "credentials-expired", "expired").await?;
    }
    // `roles` only makes the token several kilobytes long, as real ones can be.
    let claims =
        json!({ "sub": "anna", "exp": FUTURE, "name": "Anna Berg", "roles": "x".repeat(5_000) });
    let valid = token(claims)?;
    let mut anna = log_in(&server, "anna", &valid).await?;
    anna.send(b"<presence/>").await?;
    gets(&mut anna, sent["result"]["id"].as_str().context("no id")?).await?;
    let card = anna.ask("get", "v", "<vCard xmlns='vcard-temp'/>").await?;
    ensure!(card.to_string().contains("Anna Berg"), "{card}");
    // The client requests a FAST token (XEP-0484), but gets none, because it would outlive the JWT.
    let plain = BASE64_STANDARD.encode(format!("\0anna\0{valid}"));
    let (_, success) = one_round_trip(&server, "PLAIN", &plain, REQUEST_TOKEN).await?;
    ensure!(
        success.name == "success" && success.child("token", FAST).is_none(),
        "{success}"
    );

    Ok(())
}

#[tokio::test]
async fn a_revocation_or_a_removal_ends_only_the_older_tokens_of_that_user() -> Result<()> {
    let server = Server::start(Kind::Eider, &config(&format!("secret = '{SECRET}'")))?;
    let hmac = format!("-sha256 -hmac {SECRET}");
    let token = |user: &str, issued: Option<i64>| {
        let mut claims = json!({ "sub": user, "exp": FUTURE });
        if let Some(issued) = issued {
            claims["iat"] = issued.into();
        }
        sign(&server, "HS256", &hmac, &claims)
    };
    let now = || eider_base::clock::timestamp().0 / 1_000_000;
    let is_revoked = async |user: &str, token: &str| {
        refused(&server, user, token, "credentials-expired", "revoked").await
    };

    let old = token("anna", Some(now()))?;
    let _session = log_in(&server, "anna", &old).await?;
    // This stream logs in before the revocation, and binds its resource after it. The revocation finds only the session above,
    // so the stream must be closed when it binds.
    let mut unbound = Client::connect(&server, "anna", true).await?;
    unbound.open().await?;
    unbound.authenticate(&old).await?;
    let closed = run(&server, "--json user revoke-tokens anna@localhost", "").await?;
    assert_eq!(serde_json::from_str::<Value>(&closed)?["count"], 1);
    unbound.bind("late").await?;
    let error = unbound.until(|node| node.name == "error").await?;
    ensure!(error.to_string().contains("reset"), "{error}");
    is_revoked("anna", &old).await?;
    // A token without `iat` counts as old. An old `iat` in milliseconds must not be mistaken for a time in the future.
    is_revoked("anna", &token("anna", None)?).await?;
    is_revoked("anna", &token("anna", Some((now() - 60) * 1_000))?).await?;
    // `iat` has whole seconds, but the revocation has waited for one, so this token is newer.
    log_in(&server, "anna", &token("anna", Some(now()))?).await?;

    let old = token("bert", None)?;
    log_in(&server, "bert", &old).await?;
    run(&server, "user erase bert@localhost", "").await?;
    is_revoked("bert", &old).await?;
    // Delete the stored times of Anna's and Bert's revocations, as the restore of an older backup would. The list of erased
    // accounts still keeps Bert's token out.
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.busy_timeout(std::time::Duration::from_secs(60))?;
    assert_eq!(
        database.execute(
            "DELETE FROM meta WHERE key LIKE 'name/localhost/tokens/%'",
            []
        )?,
        2
    );
    is_revoked("bert", &old).await?;
    log_in(&server, "bert", &token("bert", Some(now() + 1))?).await?;

    let old = token("carl", Some(now()))?;
    log_in(&server, "carl", &old).await?;
    run(&server, "user remove carl@localhost", "").await?;
    is_revoked("carl", &old).await?;
    log_in(&server, "carl", &token("carl", Some(now() + 1))?)
        .await
        .map(drop)
}

#[tokio::test]
async fn a_revocation_outlasts_a_move() -> Result<()> {
    let config = config(&format!("secret = '{SECRET}'"));
    let old = Server::start(Kind::Eider, &config)?;
    let hmac = format!("-sha256 -hmac {SECRET}");
    let token = |user: &str| sign(&old, "HS256", &hmac, &json!({ "sub": user, "exp": FUTURE }));
    for user in ["anna", "bert"] {
        log_in(&old, user, &token(user)?).await?;
    }
    run(&old, "user revoke-tokens anna@localhost", "").await?;
    run(&old, "user erase bert@localhost", "").await?;

    // Only the export of the host knows of Bert.
    let new = Server::start(Kind::Eider, &config)?;
    for (only, user) in [("anna@localhost", "anna"), ("localhost", "bert")] {
        let export = old.directory.join(user).display().to_string();
        run(&old, &format!("export {only} {export}"), "").await?;
        run(&new, &format!("import {export}"), "").await?;
        refused(&new, user, &token(user)?, "credentials-expired", "revoked").await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_revocation_outlasts_a_restore() -> Result<()> {
    let server = Server::start(Kind::Eider, &config(&format!("secret = '{SECRET}'")))?;
    let hmac = format!("-sha256 -hmac {SECRET}");
    let token = sign(
        &server,
        "HS256",
        &hmac,
        &json!({ "sub": "anna", "exp": FUTURE }),
    )?;
    log_in(&server, "anna", &token).await?;
    let backup = server.directory.join("backup").display().to_string();
    run(&server, &format!("backup {backup}"), "").await?;
    run(&server, "user revoke-tokens anna@localhost", "").await?;
    // The backup has neither Bert nor Carl.
    let of = |user: &str| {
        sign(
            &server,
            "HS256",
            &hmac,
            &json!({ "sub": user, "exp": FUTURE }),
        )
    };
    for user in ["bert", "carl"] {
        log_in(&server, user, &of(user)?).await?;
        run(&server, &format!("user disable {user}@localhost"), "").await?;
    }
    run(&server, "user enable carl@localhost", "").await?;
    server.terminate()?;
    run(&server, &format!("restore --replace {backup}"), "").await?;
    server.run()?;
    log_in(&server, "carl", &of("carl")?).await?;
    refused(&server, "bert", &of("bert")?, "account-disabled", "").await?;
    run(&server, "user enable bert@localhost", "").await?;
    log_in(&server, "bert", &of("bert")?).await?;
    refused(&server, "anna", &token, "credentials-expired", "revoked").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn notifications_lose_their_text_after_a_month_without_a_login() -> Result<()> {
    let mut phone = Phone::start().await?;
    let config = config(&format!("secret = '{SECRET}'\n{}", phone.service()));
    let server = Server::start(Kind::Eider, &config)?;
    let claims = json!({ "sub": "anna", "exp": FUTURE });
    let token = sign(
        &server,
        "HS256",
        &format!("-sha256 -hmac {SECRET}"),
        &claims,
    )?;
    Phone::register(log_in(&server, "anna", &token).await?).await?;

    backdate(&server, "confirmed/%", 31).await?;
    backdate(&server, "confirming", 31).await?;
    ensure!(!phone.shows_content(&server).await?);
    log_in(&server, "anna", &token).await?.close().await?;
    ensure!(phone.shows_content(&server).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_ends_after_a_month_without_a_login() -> Result<()> {
    let config = config(&format!("secret = '{SECRET}'"));
    let config = config.replace("timeout_ms", "recheck_seconds = 1\ntimeout_ms");
    let server = Server::start(Kind::Eider, &config)?;
    let hmac = format!("-sha256 -hmac {SECRET}");
    let claims = json!({ "sub": "anna", "exp": FUTURE });
    let token = sign(&server, "HS256", &hmac, &claims)?;
    let mut anna = log_in(&server, "anna", &token).await?;

    backdate(&server, "confirmed/%", 31).await?;
    backdate(&server, "confirming", 31).await?;
    assert_eq!(ended(&mut anna).await?, "reset");
    log_in(&server, "anna", &token).await.map(drop)
}

#[tokio::test]
async fn an_expiry_in_milliseconds_applies() -> Result<()> {
    let server = Server::start(Kind::Eider, &config(&format!("secret = '{SECRET}'")))?;
    let hmac = format!("-sha256 -hmac {SECRET}");
    let token = |seconds: u64| {
        sign(
            &server,
            "HS256",
            &hmac,
            &json!({ "sub": "anna", "exp": seconds * 1_000 }),
        )
    };
    log_in(&server, "anna", &token(FUTURE)?).await?;
    refused(
        &server,
        "anna",
        &token(1_700_000_000)?,
        "credentials-expired",
        "expired",
    )
    .await
}

#[tokio::test]
async fn a_token_needs_the_right_name_key_and_claims() -> Result<()> {
    let server = Server::start(Kind::Eider, &config(&format!("secret = '{SECRET}'")))?;
    let hmac = format!("-sha256 -hmac {SECRET}");
    let token = |claims: Value| sign(&server, "HS256", &hmac, &claims);
    let claims = json!({ "sub": "anna", "exp": FUTURE });
    let valid = token(claims.clone())?;
    ensure!(
        failure(&server, "bert", &valid)
            .await?
            .contains("is for anna@localhost")
    );
    let of_bot = token(json!({ "sub": "bot", "exp": FUTURE }))?;
    ensure!(
        with_bearer(&server, &of_bot)
            .await?
            .1
            .contains("local account")
    );
    for (token, reason) in [
        (token(json!({ "sub": "anna" }))?, "no `exp`"),
        (
            sign(&server, "HS256", "-sha256 -hmac other", &claims)?,
            "signature",
        ),
        (
            sign(&server, "HS512", &hmac.replace("sha256", "sha512"), &claims)?,
            "algorithm",
        ),
    ] {
        refused(&server, "anna", &token, "not-authorized", reason).await?;
    }
    log_in(&server, "42", &token(json!({ "sub": 42, "exp": FUTURE }))?)
        .await
        .map(drop)
}

#[tokio::test]
async fn listed_keys_accept_the_tokens_of_ejabberd() -> Result<()> {
    let newer = SECRET.to_uppercase();
    let keys =
        [SECRET, newer.as_str()].map(|key| json!({ "kty": "oct", "k": BASE64_URL.encode(key) }));
    let server = Server::start(
        Kind::Eider,
        &config(&format!(
            "name_claim = 'jid'\nkeys = '{}'",
            json!({ "keys": keys })
        )),
    )?;
    let claims = json!({ "jid": "anna@localhost", "exp": FUTURE });
    let old = sign(
        &server,
        "HS256",
        &format!("-sha256 -hmac {SECRET}"),
        &claims,
    )?;
    log_in(&server, "anna", &old).await?;
    log_in(
        &server,
        "anna",
        &sign(&server, "HS512", &format!("-sha512 -hmac {newer}"), &claims)?,
    )
    .await?;

    openssl(&server, "genrsa -out rsa.key 2048")?;
    let pem = String::from_utf8(openssl(&server, "pkey -in rsa.key -pubout")?)?;
    configure(&server, &format!("name_claim = 'jid'\nkeys = {pem:?}")).await?;
    log_in(
        &server,
        "anna",
        &sign(&server, "RS256", "-sha256 -sign rsa.key", &claims)?,
    )
    .await?;
    refused(&server, "anna", &old, "not-authorized", "algorithm").await
}

#[tokio::test]
async fn published_keys_accept_the_tokens_of_firebase_auth0_and_cognito() -> Result<()> {
    let provider = OidcProvider::start()?;
    let published = format!("jwks_url = '{0}/jwks'\nissuer = '{0}'\n", provider.issuer());
    let server = Server::start(
        Kind::Eider,
        &config(&format!("{published}audience = ['ios', 'xmpp:localhost']")),
    )?;
    // `forge` returns a valid token for anna, but with the given claims or `header` fields replaced.
    let forge = |changes| provider.command("forge", changes);
    // Firebase's user ids are case-sensitive, but XMPP user names are not. The account stays bound to the id that used it
    // first.
    log_in(&server, "Xk3Tq9", &forge(json!({ "sub": "Xk3Tq9" }))?).await?;
    refused(
        &server,
        "xk3tq9",
        &forge(json!({ "sub": "xk3tq9" }))?,
        "account-disabled",
        "somebody else",
    )
    .await?;
    let auth0 = forge(
        json!({ "sub": "auth0|5f7c", "aud": ["xmpp:localhost", "https://id.example/userinfo"] }),
    )?;
    log_in(&server, "auth0|5f7c", &auth0).await?;
    assert_eq!(with_bearer(&server, &auth0).await?.1, "success");
    for (changes, reason) in [
        (json!({ "iss": "https://other.example" }), "another issuer"),
        (json!({ "aud": "other" }), "another audience"),
        (json!({ "header": { "alg": "none" } }), "not a signed JWT"),
        (json!({ "header": { "alg": "HS256" } }), "algorithm"),
    ] {
        refused(&server, "anna", &forge(changes)?, "not-authorized", reason).await?;
    }
    // The server has fetched the published keys only once so far.
    assert_eq!(provider.count("keys")?, 1);
    // The provider replaces its key, and the server must fetch the new one. An expired token of the old key must still be
    // reported as expired, so that the client gets a new one.
    let expired = forge(json!({ "exp": 1_000 }))?;
    provider.command("rotate", json!(null))?;
    log_in(&server, "anna", &forge(json!({}))?).await?;
    refused(&server, "anna", &expired, "credentials-expired", "expired").await?;

    configure(
        &server,
        &format!(
            "{published}required_claims = {{ client_id = ['web', 'app'], token_use = 'access' }}"
        ),
    )
    .await?;
    // Cognito's access tokens have no audience, and name the app in `client_id` instead.
    let cognito =
        |client: &str| forge(json!({ "aud": null, "client_id": client, "token_use": "access" }));
    log_in(&server, "anna", &cognito("app")?).await?;
    refused(
        &server,
        "anna",
        &cognito("other")?,
        "not-authorized",
        "client_id",
    )
    .await
}

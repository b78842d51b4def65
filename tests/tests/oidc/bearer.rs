//! OAUTHBEARER: which tokens are accepted, and when the provider's keys are fetched.
//!
//! `forge` returns a valid token for anna, with the given changes to its claims and its `header`. The provider publishes the key
//! `first`; `next` signs with an unpublished key, and `rotate` swaps the two. `count("keys")` is the number of fetches. The
//! subject `anna#2` is another person with the name anna, and `config` makes `bot` a local account.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, OidcProvider, Server};
use serde_json::json;

use super::{config, response, with_bearer};
use crate::device_passwords::REQUEST_TOKEN;
use crate::fast::one_round_trip;
use crate::sourced::unconfirmed::{Phone, backdate};

async fn expect(server: &Server, token: &str, outcome: &str, reason: &str) -> Result<()> {
    let (_, told) = with_bearer(server, token).await?;
    let is_expected = told.starts_with(outcome) && told.contains(reason);
    ensure!(is_expected, "{told} instead of {outcome}: {reason}");
    Ok(())
}

#[tokio::test]
async fn tokens_are_checked_and_keys_rotate() -> Result<()> {
    let provider = OidcProvider::start()?;
    let server = Server::start(Kind::Eider, &config(&provider))?;
    let forge = |changes| provider.command("forge", changes);
    let token = provider.token("anna", 3_600)?;
    let (client, success) =
        one_round_trip(&server, "OAUTHBEARER", &response(&token), REQUEST_TOKEN).await?;
    ensure!(client.jid.starts_with("anna@localhost/"), "{success}");
    ensure!(
        success.child("token", "urn:xmpp:fast:0").is_none(),
        "{success}"
    );

    expect(&server, &forge(json!({}))?, "success", "").await?;
    for (changes, reason) in [
        (json!({ "iss": "https://other.example" }), "another issuer"),
        (json!({ "aud": "eider" }), "another audience"),
        (json!({ "aud": null }), "no `aud`"),
        (json!({ "exp": 1_000 }), "expired"),
        (json!({ "exp": null }), "no `exp`"),
        (json!({ "nbf": 9_000_000_000_u64 }), "not valid yet"),
        (json!({ "header": { "alg": "none" } }), "not a signed JWT"),
        (json!({ "header": { "alg": "HS256" } }), "algorithm"),
        (json!({ "header": { "alg": "PS256" } }), "algorithm"),
        (json!({ "header": { "typ": "logout+jwt" } }), "type"),
        (
            json!({ "header": { "kid": "first" }, "next": true }),
            "signature",
        ),
        (json!({ "scope": "xmpp:account:read" }), "scope"),
        (
            json!({ "preferred_username": "anna@other.example" }),
            "not an address at localhost",
        ),
    ] {
        expect(&server, &forge(changes)?, "not-authorized", reason).await?;
    }
    for (subject, reason) in [("anna#2", "somebody else"), ("bot", "local account")] {
        expect(
            &server,
            &provider.token(subject, 60)?,
            "account-disabled",
            reason,
        )
        .await?;
    }

    provider.command("state", json!("down"))?;
    expect(&server, &token, "success", "").await?;
    provider.command("state", json!("up"))?;
    assert_eq!(provider.count("keys")?, 1);

    provider.command("rotate", json!(null))?;
    expect(&server, &provider.token("anna", 60)?, "success", "").await?;
    // The first key is now unknown, like any other. It might be a new one, so the client is not told that it is wrong.
    for unknown in [token, forge(json!({ "header": { "kid": "third" } }))?] {
        expect(&server, &unknown, "internal-server-error", "").await?;
    }
    assert_eq!(provider.count("keys")?, 2);

    // A server that has no keys yet must ask the provider.
    provider.command("state", json!("down"))?;
    let fresh = Server::start(Kind::Eider, &config(&provider))?;
    let token = provider.token("anna", 3_600)?;
    expect(&fresh, &token, "internal-server-error", "").await?;
    Ok(())
}

#[tokio::test]
async fn notifications_lose_their_content_a_week_after_the_last_token() -> Result<()> {
    let (provider, mut phone) = (OidcProvider::start()?, Phone::start().await?);
    let config = format!("{}\n{}", config(&provider), phone.service());
    let server = Server::start(Kind::Eider, &config)?;
    let token = response(&provider.token("anna", 3_600)?);
    let (app, _) = one_round_trip(&server, "OAUTHBEARER", &token, "").await?;
    Phone::register(app).await?;

    // Without its grant, the account is like one whose tokens have expired.
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.execute("UPDATE account SET oidc_grant = x''", [])?;
    backdate(&server, "confirmed/%", 8).await?;
    ensure!(!phone.shows_content(&server).await?);

    let (mut app, _) = one_round_trip(&server, "OAUTHBEARER", &token, "").await?;
    app.close().await?;
    ensure!(phone.shows_content(&server).await?);
    Ok(())
}

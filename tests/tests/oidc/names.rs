//! Which first sign-ins may claim an account or a name. Accounts that leave `local_accounts` stand for those of a host that
//! switches to the provider.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, OidcProvider, Server};
use eider_tests::scripts::client::TIMEOUT;
use serde_json::json;

use super::config;
use super::sign_in::sign_in;
use crate::commands::run;
use crate::waiting::until;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_a_reused_name_nor_a_rename_claims_an_account() -> Result<()> {
    let provider = OidcProvider::start()?;
    let admins = "admins = ['boss@localhost']\n[hosts.source]";
    let after = config(&provider).replace("[hosts.source]", admins);
    let users = ["anna", "bert", "carl", "dora"].map(str::to_owned);
    let server = Server::start(
        Kind::Eider,
        &after.replace("['bot']", &format!("{users:?}")),
    )?;
    server.add_accounts(&users, "pencil and paper").await?;
    server.change_config(&after)?;
    run(&server, "reload", "").await?;
    until("all accounts are unclaimed", async || {
        let disabled = run(&server, "user list --disabled-by source --names", "").await?;
        Ok(disabled.lines().count() == users.len())
    })
    .await?;
    run(&server, "user add emil@localhost --from-source", "").await?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.busy_timeout(TIMEOUT)?;
    let signs_in = async |subject: &str, status| {
        let page = sign_in([&server; 3], &provider, subject).await?;
        page.expect(status, &[]);
        anyhow::Ok(())
    };

    // Carl and dora have no offer, like accounts that 0.6.0 or the previous source has disabled. The upgrade offers those.
    let offers =
        "SELECT 'name/localhost/offered/' || id FROM account WHERE localpart IN ('carl', 'dora')";
    database.execute(&format!("DELETE FROM meta WHERE key IN ({offers})"), [])?;
    signs_in("dora", 200).await?;
    database.execute("DELETE FROM meta WHERE key LIKE '%/old-provider'", [])?;
    signs_in("carl", 403).await?;
    // An open offer is renewed. Emil's account waits without a limit, and gets none.
    for (name, outcome) in [("anna", "rebound: 1"), ("emil", "rebound: 0")] {
        let printed = run(&server, &format!("user rebind {name}@localhost"), "").await?;
        ensure!(printed.contains(outcome), "{name}: {printed}");
    }
    signs_in("anna", 200).await?;

    let expire = "UPDATE meta SET value = zeroblob(8) WHERE key LIKE 'name/localhost/offered/%'";
    database.execute(expire, [])?;
    signs_in("bert", 403).await?;
    run(&server, "user rebind localhost", "").await?;
    signs_in("bert", 403).await?;
    for name in ["bert", "carl"] {
        run(&server, &format!("user rebind {name}@localhost"), "").await?;
        signs_in(name, 200).await?;
    }

    for (name, status) in [("emil", 403), ("boss", 403), ("berta", 200)] {
        let renamed = json!({ "subject": "bert", "preferred_username": name });
        provider.command("describe", renamed)?;
        signs_in("bert", status).await?;
    }
    run(&server, "user disable carl@localhost", "").await?;
    let renamed = json!({ "subject": "carl", "preferred_username": "carla" });
    provider.command("describe", renamed)?;
    signs_in("carl", 403).await?;
    run(&server, "user rebind carl@localhost", "").await?;
    signs_in("carl", 200).await?;
    signs_in("emil", 200).await?;
    signs_in("boss", 200).await
}

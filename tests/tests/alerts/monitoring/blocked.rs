//! The faults for the alerts about a blocked or overloaded database, the upload store and tokens.

use anyhow::Result;
use sqlx::{Connection, PgConnection};
use tokio::task::JoinSet;

use super::{Setup, online};

pub(super) async fn faults(setup: &mut Setup) -> Result<()> {
    let mut other = PgConnection::connect(&setup.cluster.dsn).await?;
    let lock = async |_: &Setup, on: bool| {
        let sql = if on {
            "BEGIN; LOCK TABLE archive"
        } else {
            "COMMIT"
        };
        sqlx::raw_sql(sql).execute(&mut other).await?;
        anyhow::Ok(())
    };
    setup.fire_and_clear("database-locked", lock).await?;

    let require_standby = async |setup: &Setup, on: bool| {
        let name = if on { "absent" } else { "" };
        setup.sql(&format!(
            "ALTER SYSTEM SET synchronous_standby_names = '{name}'"
        ))?;
        setup.sql("SELECT pg_reload_conf()").map(drop)
    };
    setup
        .fire_and_clear("standby-missing", require_standby)
        .await?;

    let present = setup.cluster.members[0].directory.join("uploads");
    let absent = present.with_extension("away");
    let unmount = async |_: &Setup, on: bool| {
        if on {
            std::fs::rename(&present, &absent)?;
        } else {
            std::fs::rename(&absent, &present)?;
        }
        anyhow::Ok(())
    };
    setup.fire_and_clear("uploads-failing", unmount).await?;

    let displace = async |setup: &Setup, on: bool| {
        if on {
            for entry in present.join("ma").read_dir()? {
                let path = entry?.path();
                if path.extension().is_some_and(|ending| ending == "holder") {
                    std::fs::write(path, "token\npostgres 1 elsewhere\n")?;
                }
            }
        } else {
            super::command(&setup.cluster.members[0], "storage adopt").await?;
        }
        anyhow::Ok(())
    };
    setup
        .fire_and_clear("uploads-not-adopted", displace)
        .await?;

    setup.cluster.members[0].token("old --scope all").await?;
    let age = async |setup: &Setup, on: bool| {
        setup
            .sql(if on {
                "UPDATE api_token SET created_at = 0, expires_at = created_at + 3600000000"
            } else {
                "DELETE FROM api_token"
            })
            .map(drop)
    };
    setup.fire_and_clear("token-expiring", age).await?;

    automatic_changes(setup).await?;
    slow_writes_fill_a_pool(setup).await
}

async fn reconfigure(setup: &Setup, options: &str) -> Result<()> {
    for member in &setup.cluster.members {
        member.change_config(options)?;
        super::command(member, "reload").await?;
    }
    Ok(())
}

async fn automatic_changes(setup: &mut Setup) -> Result<()> {
    let mistype = async |setup: &Setup, on: bool| {
        let quota = if on { 100 } else { 0 };
        reconfigure(setup, &format!("archive.quota_messages = {quota}")).await
    };
    setup.fire_and_clear("deletions-waiting", mistype).await?;

    // The second host has one account, which this source does not know.
    let forget = async |setup: &Setup, on: bool| {
        let mut source = String::new();
        if on {
            let (dsn, query) = (
                &setup.cluster.dsn,
                "SELECT host AS password FROM account WHERE host = $1",
            );
            source = format!(
                ", source = {{ kind = 'sql', sql = {{ dsn = '{dsn}', query = '{query}' }} }}"
            );
        }
        let hosts =
            format!("hosts = [{{ name = 'localhost' }}, {{ name = 'second.localhost'{source} }}]");
        reconfigure(setup, &hosts).await
    };
    setup.fire_and_clear("accounts-suspended", forget).await
}

async fn slow_writes_fill_a_pool(setup: &mut Setup) -> Result<()> {
    setup.sql(
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.2); RETURN NULL; END';
         CREATE TRIGGER slow BEFORE INSERT ON private_xml EXECUTE FUNCTION slow()",
    )?;
    let member = setup.cluster.members[0].clone();
    let users: Vec<_> = (0..60).map(|number| format!("busy{number}")).collect();
    member.add_accounts(&users, super::PASSWORD).await?;
    let mut clients = Vec::new();
    for user in &users {
        clients.push(online(&member, user).await?);
    }

    let mut writers = JoinSet::new();
    let write = async |_: &Setup, on: bool| {
        if !on {
            writers.shutdown().await;
        }
        for mut client in clients.drain(..) {
            let note = "<query xmlns='jabber:iq:private'><note xmlns='urn:example'/></query>";
            writers.spawn(async move { while client.ask("set", "note", note).await.is_ok() {} });
        }
        anyhow::Ok(())
    };
    setup.fire_and_clear("database-overloaded", write).await
}

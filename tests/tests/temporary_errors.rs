//! Makes single tables of PostgreSQL fail as if their statements had timed out. A request that needs such a table must get a
//! temporary error, and must succeed when it is repeated.

use anyhow::{Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};

const PASSWORD: &str = "pencil";
const TRY_AGAIN: &str = "iq error wait resource-constraint";
const DONE: &str = "iq result";

struct Setup {
    server: Server,
    database: Postgres,
}

impl Setup {
    fn sql(&self, sql: &str) -> Result<String> {
        Ok(self.database.sql("eider", sql)?.trim().to_owned())
    }

    fn fail_writes(&self, operations: &str, table: &str) -> Result<()> {
        self.sql(&format!(
            "CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE query_canceled; END $$;
             CREATE TRIGGER fail BEFORE {operations} ON {table} FOR EACH ROW EXECUTE FUNCTION fail()"
        ))?;
        Ok(())
    }

    fn recover(&self) -> Result<()> {
        self.sql("DROP FUNCTION fail CASCADE").map(drop)
    }

    async fn log_in(&self, user: &str, resource: &str) -> Result<Client> {
        Client::log_in(Transport::Direct, &self.server, (user, PASSWORD), resource).await
    }
}

async fn set(client: &mut Client, payload: &str, expected: &str) -> Result<()> {
    let answer = client.ask("set", "request", payload).await?;
    ensure!(answer.summary() == expected, "{payload}: {answer}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_is_only_partly_done_is_not_confirmed() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let config = format!(
        "[storage]\nengine = 'postgres'\ndsn = '{url}'\n\
         [[components]]\nname = 'push.localhost'\nsecret = 'not-used-here'"
    );
    let server = Server::start(Kind::Eider, &config)?;
    let users = ["anna", "bert", "carol", "dave"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;

    let setup = Setup { server, database };
    a_new_password_ends_push(&setup).await?;
    a_removal_cancels_subscriptions(&setup).await?;
    an_unreadable_vcard_is_not_replaced(&setup).await?;
    an_abuse_report_is_stored(&setup).await
}

async fn a_new_password_ends_push(setup: &Setup) -> Result<()> {
    let mut phone = setup.log_in("anna", "phone").await?;
    let enable = "<enable xmlns='urn:xmpp:push:0' jid='push.localhost' node='phone'/>";
    set(&mut phone, enable, DONE).await?;
    phone.close().await?;

    let mut desk = setup.log_in("anna", "desk").await?;
    let change = "<query xmlns='jabber:iq:register'><username>anna</username><password>a-new-password</password></query>";
    setup.fail_writes("DELETE", "push_registration")?;
    set(&mut desk, change, TRY_AGAIN).await?;
    // The old password still applies.
    setup.log_in("anna", "tablet").await?.close().await?;

    setup.recover()?;
    set(&mut desk, change, DONE).await?;
    ensure!(setup.sql("SELECT count(*) FROM push_registration")? == "0");
    Ok(())
}

async fn a_removal_cancels_subscriptions(setup: &Setup) -> Result<()> {
    let mut bert = setup.log_in("bert", "desk").await?;
    let mut carol = setup.log_in("carol", "desk").await?;
    bert.send(b"<presence to='carol@localhost' type='subscribe'/>")
        .await?;
    bert.barrier().await?;
    carol
        .send(b"<presence to='bert@localhost' type='subscribed'/>")
        .await?;
    carol.barrier().await?;
    let subscriptions = "SELECT count(*) FROM roster WHERE subscription <> 0";
    ensure!(setup.sql(subscriptions)? == "2");

    let remove = "<query xmlns='jabber:iq:register'><remove/></query>";
    setup.fail_writes("INSERT OR UPDATE", "roster")?;
    set(&mut bert, remove, TRY_AGAIN).await?;

    setup.recover()?;
    set(&mut bert, remove, DONE).await?;
    ensure!(setup.sql(subscriptions)? == "0");
    Ok(())
}

/// The earlier photo decides who may see the new one.
async fn an_unreadable_vcard_is_not_replaced(setup: &Setup) -> Result<()> {
    let mut dave = setup.log_in("dave", "desk").await?;
    let card = "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>AAAA</BINVAL></PHOTO></vCard>";
    // The view still accepts writes. A stable function is called even if there are no rows.
    setup.sql(
        "CREATE FUNCTION fail() RETURNS boolean STABLE LANGUAGE plpgsql AS $$ BEGIN RAISE query_canceled; END $$;
         ALTER TABLE vcard RENAME TO stored_vcard;
         CREATE VIEW vcard AS SELECT * FROM stored_vcard WHERE fail()",
    )?;
    set(&mut dave, card, TRY_AGAIN).await?;
    ensure!(setup.sql("SELECT count(*) FROM stored_vcard")? == "0");

    setup.recover()?;
    setup.sql("ALTER TABLE stored_vcard RENAME TO vcard")?;
    set(&mut dave, card, DONE).await
}

async fn an_abuse_report_is_stored(setup: &Setup) -> Result<()> {
    let mut dave = setup.log_in("dave", "phone").await?;
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='carol@localhost'>\
                 <report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/></item></block>";
    setup.fail_writes("INSERT", "abuse_report")?;
    set(&mut dave, block, TRY_AGAIN).await?;

    setup.recover()?;
    set(&mut dave, block, DONE).await?;
    ensure!(setup.sql("SELECT count(*) FROM abuse_report")? == "1");
    Ok(())
}

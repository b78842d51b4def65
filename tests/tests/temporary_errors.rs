//! Makes single tables of PostgreSQL fail as if their statements had timed out. A request that needs such a table must get a
//! temporary error, and must succeed when it is repeated. Work that has no request to answer must be repeated by the server.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::xml::Node;

use crate::pages::post;

use crate::waiting::until;

const PASSWORD: &str = "pencil";
const TRY_AGAIN: &str = "iq error wait resource-constraint";
const DONE: &str = "iq result";
const ROOM: &str = "room@conference.localhost";
const TIMEOUT: Duration = Duration::from_secs(60);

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

    async fn commit_failures(&self) -> Result<f64> {
        let metrics = self.server.metrics().await?;
        let count = metrics
            .lines()
            .find_map(|line| line.strip_prefix("eider_commit_failures_total "));
        Ok(count.context("no count of failed commits")?.parse()?)
    }

    /// Refuses the archive rows that match `condition`. The trigger is never dropped, because that locks the table and its
    /// partitions, and could deadlock with the server.
    fn refuse_archive_rows(&self, condition: &str) -> Result<()> {
        self.sql(&format!(
            "CREATE OR REPLACE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS
             $$ BEGIN IF {condition} THEN RAISE query_canceled; END IF; RETURN NEW; END $$"
        ))
        .map(drop)
    }

    /// Sends a stanza, and refuses the archive rows that match `condition` until a commit has failed.
    async fn fail_commit(&self, client: &mut Client, stanza: &str, condition: &str) -> Result<()> {
        let before = self.commit_failures().await?;
        self.refuse_archive_rows(condition)?;

        client.send(stanza.as_bytes()).await?;
        let began = Instant::now();
        while self.commit_failures().await? == before {
            ensure!(began.elapsed() < TIMEOUT, "no commit has failed");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        self.refuse_archive_rows("false")
    }

    /// Unlike `recover`, this locks no table, so it cannot deadlock with the server's next attempt.
    fn replace_failure(&self, returns: &str, body: &str) -> Result<()> {
        self.sql(&format!(
            "CREATE OR REPLACE FUNCTION fail() RETURNS {returns} STABLE LANGUAGE plpgsql AS $$ BEGIN {body}; END $$"
        ))
        .map(drop)
    }

    /// Replaces `pending_request`, which every read of an account counts, by a view that calls `fail()`.
    fn fail_requests(&self, condition: &str, view: &str) -> Result<()> {
        let body = format!("IF {condition} THEN RAISE query_canceled; END IF; RETURN true");
        self.replace_failure("boolean", &body)?;
        self.sql(&format!(
            "ALTER TABLE pending_request RENAME TO stored; CREATE VIEW pending_request AS {view}"
        ))
        .map(drop)
    }

    fn recover_requests(&self) -> Result<()> {
        self.sql("DROP FUNCTION fail CASCADE; ALTER TABLE stored RENAME TO pending_request")
            .map(drop)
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
async fn work_is_repeated_or_its_client_is_told() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let config = format!(
        "[storage]\nengine = 'postgres'\ndsn = '{url}'\n\
         [[components]]\nname = 'push.localhost'\nsecret = 'not-used-here'"
    );
    let server = Server::start(Kind::Eider, &config)?;
    let users = ["anna", "bert", "carol", "dave", "erin", "fred"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;

    let setup = Setup { server, database };
    setup.refuse_archive_rows("false")?;
    setup.sql(
        "CREATE TRIGGER refuse BEFORE INSERT ON archive FOR EACH ROW EXECUTE FUNCTION refuse()",
    )?;

    a_new_password_ends_push(&setup).await?;
    a_departure_and_a_read_mark_are_stored_later(&setup).await?;
    a_removal_cancels_subscriptions(&setup).await?;
    an_unreadable_vcard_is_not_replaced(&setup).await?;
    an_abuse_report_is_stored(&setup).await?;
    an_invitee_keeps_her_name(&setup).await?;

    let mut erin = setup.log_in("erin", "desk").await?;
    let mut fred = setup.log_in("fred", "desk").await?;
    a_photo_reaches_pep(&setup, &mut erin).await?;
    a_pending_request_arrives(&setup, &mut erin, &mut fred).await?;
    a_room_stores_notices_and_copies(&setup, &mut erin, &mut fred).await?;
    a_new_member_is_invited(&setup, &mut fred).await?;
    a_privacy_list_hides_presence(&setup, &mut erin, &mut fred).await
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

async fn a_departure_and_a_read_mark_are_stored_later(setup: &Setup) -> Result<()> {
    let mut carol = setup.log_in("carol", "phone").await?;
    let pubsub = |request: &str| {
        format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{request}</pubsub>")
    };
    let is_stored = |text: &str| {
        let query = format!("SELECT count(*) FROM private_xml p WHERE p::text LIKE '%{text}%'");
        setup.sql(&query).map(|count| count == "1")
    };

    let enable = "<enable xmlns='urn:xmpp:push:0' jid='push.localhost' node='phone'/>";
    set(&mut carol, enable, DONE).await?;
    let join_and_chat = "<presence to='team@conference.localhost/carol'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
                         <message type='chat' to='anna@localhost'><body>hello</body></message>";
    carol.send(join_and_chat.as_bytes()).await?;
    carol.barrier().await?;
    let mark =
        "<conversation xmlns='urn:eider:conversations:0' jid='anna@localhost' read='false'/>";
    set(&mut carol, mark, DONE).await?;
    ensure!(is_stored("unread=")?);

    setup.fail_writes("INSERT OR UPDATE", "private_xml")?;
    carol
        .send(b"<presence type='unavailable' to='team@conference.localhost/carol'/>")
        .await?;
    carol.barrier().await?;
    let read = "<publish node='urn:xmpp:mds:displayed:0'><item id='anna@localhost'>\
                <displayed xmlns='urn:xmpp:mds:displayed:0'/></item></publish>";
    set(&mut carol, &pubsub(read), DONE).await?;
    ensure!(is_stored("unread=")? && !is_stored("team@")?);

    setup.recover()?;
    until("both are stored", async || {
        Ok(!is_stored("unread=")? && is_stored("team@")?)
    })
    .await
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
                 <report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'>\
                 <stanza-id xmlns='urn:xmpp:sid:0' by='dave@localhost' id='imported'/></report></item></block>";
    setup.replace_failure("boolean", "RAISE query_canceled")?;
    setup.sql(
        "ALTER TABLE imported_id RENAME TO stored_id;
         CREATE VIEW imported_id AS SELECT * FROM stored_id WHERE fail()",
    )?;
    set(&mut dave, block, TRY_AGAIN).await?;
    setup.sql("DROP FUNCTION fail CASCADE; ALTER TABLE stored_id RENAME TO imported_id")?;

    setup.fail_writes("INSERT", "abuse_report")?;
    set(&mut dave, block, TRY_AGAIN).await?;

    setup.recover()?;
    set(&mut dave, block, DONE).await?;
    ensure!(setup.sql("SELECT count(*) FROM abuse_report")? == "1");
    Ok(())
}

async fn an_invitee_keeps_her_name(setup: &Setup) -> Result<()> {
    let created = setup.server.json_rows(&["invite"])?;
    let link = created[0]["link"].as_str().context("no link")?;
    let path = &link[link.find("/invite/").context("no token")?..];
    let form = "display_name=Gina&new_password=a-long-password&repeat_password=a-long-password";
    setup.fail_writes("INSERT", "profile")?;
    post(&setup.server, path, form)
        .await?
        .expect(200, &["gina@localhost"]);

    setup.recover()?;
    let began = Instant::now();
    while setup.sql("SELECT count(*) FROM profile WHERE name = 'Gina'")? != "1" {
        ensure!(began.elapsed() < TIMEOUT, "the name was not stored");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

fn contains(text: &str) -> impl Fn(&Node) -> bool {
    move |node| node.to_string().contains(text)
}

async fn a_photo_reaches_pep(setup: &Setup, erin: &mut Client) -> Result<()> {
    let card = "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>AAAA</BINVAL></PHOTO></vCard>";
    setup.fail_writes("INSERT", "pubsub_item")?;
    set(erin, card, TRY_AGAIN).await?;

    setup.recover()?;
    set(erin, card, DONE).await?;
    let items = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:avatar:metadata'/></pubsub>";
    let answer = erin.ask("get", "items", items).await?;
    ensure!(answer.to_string().contains("image/png"), "{answer}");
    Ok(())
}

async fn a_pending_request_arrives(
    setup: &Setup,
    erin: &mut Client,
    fred: &mut Client,
) -> Result<()> {
    fred.send(b"<presence/><presence to='erin@localhost' type='subscribe'/>")
        .await?;
    fred.barrier().await?;

    let view = "SELECT account, sender, at, CASE WHEN fail() THEN stanza END AS stanza FROM stored";
    setup.fail_requests("true", view)?;
    erin.send(b"<presence/>").await?;
    erin.barrier().await?;

    setup.replace_failure("boolean", "RETURN true")?;
    erin.until(|node| node.attr("type") == Some("subscribe"))
        .await?;
    setup.recover_requests()
}

async fn a_room_stores_notices_and_copies(
    setup: &Setup,
    erin: &mut Client,
    fred: &mut Client,
) -> Result<()> {
    let create = [
        "room",
        "create",
        ROOM,
        "membersonly=0",
        "--owner",
        "erin@localhost",
    ]
    .map(str::to_owned);
    setup.server.command(&create, "").await?;
    join(erin, "erin").await?;
    let add = format!(
        "<iq type='set' id='add' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
         <item affiliation='member' jid='fred@localhost' nick='fred'/></query></iq>"
    );
    erin.send(add.as_bytes()).await?;
    fred.until(contains("code='101'")).await?;

    let id = setup.sql("SELECT id FROM account WHERE localpart = 'fred'")?;
    let is_freds = format!("NEW.owner = {id}");
    let mention = format!(
        "<message type='groupchat' to='{ROOM}'><body>fred, are you there?</body></message>"
    );
    setup.fail_commit(erin, &mention, &is_freds).await?;
    fred.until(contains("urn:xmpp:mmn:0")).await?;

    join(fred, "fred").await?;
    let private =
        format!("<message type='chat' to='{ROOM}/erin'><body>only for you</body></message>");
    setup.fail_commit(fred, &private, &is_freds).await?;
    erin.until(contains("only for you")).await?;
    fred.barrier().await?;
    fred.send(b"<iq type='set' id='all'><query xmlns='urn:xmpp:mam:2'/></iq>")
        .await?;
    fred.until(contains("only for you")).await.map(drop)
}

async fn a_new_member_is_invited(setup: &Setup, fred: &mut Client) -> Result<()> {
    const CLUB: &str = "club@conference.localhost";
    let before = setup.commit_failures().await?;
    setup.refuse_archive_rows("true")?;
    let create = [
        "room",
        "create",
        CLUB,
        "membersonly=1",
        "--owner",
        "fred@localhost",
    ];
    setup.server.command(&create.map(str::to_owned), "").await?;

    setup.refuse_archive_rows("false")?;
    fred.until(|node| node.attr("from") == Some(CLUB)).await?;
    ensure!(setup.commit_failures().await? > before);
    Ok(())
}

async fn join(client: &mut Client, nick: &str) -> Result<()> {
    let presence = format!(
        "<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    client.send(presence.as_bytes()).await?;
    client.until(contains("<subject")).await.map(drop)
}

async fn a_privacy_list_hides_presence(
    setup: &Setup,
    erin: &mut Client,
    fred: &mut Client,
) -> Result<()> {
    let is_from_erin = |node: &Node| node.attr("from") == Some("erin@localhost/desk");
    erin.send(b"<presence to='fred@localhost' type='subscribed'/>")
        .await?;
    fred.until(is_from_erin).await?;
    let list = "<query xmlns='jabber:iq:privacy'><list name='quiet'>\
                <item type='jid' value='fred@localhost' action='deny' order='1'/></list></query>";
    set(erin, list, DONE).await?;

    // Accounts become unreadable as soon as the change is stored.
    let version = "SELECT blocked_version FROM account WHERE localpart = 'erin'";
    let is_stored = format!("({version}) > {}", setup.sql(version)?);
    setup.fail_requests(&is_stored, "SELECT * FROM stored WHERE fail()")?;
    let default = "<query xmlns='jabber:iq:privacy'><default name='quiet'/></query>";
    set(erin, default, TRY_AGAIN).await?;

    setup.replace_failure("boolean", "RETURN true")?;
    fred.until(|node| is_from_erin(node) && node.attr("type") == Some("unavailable"))
        .await
        .map(drop)
}

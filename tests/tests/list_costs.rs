//! The cost in statements and rows of a list entry, a read mark and a group's first badges. A long list is served from what the
//! server has kept in memory, so these tests also check that each kind of change still reaches it.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Kind, Server, WEBHOOK_SECRET, Webhook};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml::Node;
use eider_xmpp::ns;
use serde_json::{Value, json};

use crate::statement_counts::StatementCounts;

const ANNA: &str = "anna@localhost";
const BERT: &str = "bert@localhost";
/// The most rows for one request. The account has more groups than that.
const ROWS_MAX: u64 = 15;
const GROUPS: usize = 20;
const PHONES: usize = 20;
/// Parts of the statements that read for a list, and that no background task runs.
const LIST_READS: [&str; 5] = [
    "FROM room_affiliation a JOIN room r",
    "JOIN pubsub_item i",
    "FROM pubsub_item i",
    "next_imported",
    "rows_max, number",
];

fn room(number: usize) -> String {
    format!("order{number}@conference.localhost")
}

/// A server, with a backend that acts through its API.
struct Site {
    server: Server,
    token: String,
}

impl Site {
    async fn start(counts: Option<&StatementCounts>, more: &str, users: &[String]) -> Result<Site> {
        let mut config = more.to_owned();
        if let Some(counts) = counts {
            let dsn = counts.database.database("eider")?;
            config.push_str(&format!("[storage]\nengine = 'postgres'\ndsn = '{dsn}'"));
        }
        let server = Server::start(Kind::Eider, &config)?;
        server.add_accounts(users, PASSWORD).await?;
        let token = server.token("app --scope all").await?;
        Ok(Site { server, token })
    }

    async fn call(&self, operation: &str, arguments: Value) -> Result<()> {
        let answer = self.server.api(&self.token, operation, arguments).await?;
        ensure!(answer.status == 200, "{answer:?}");
        Ok(())
    }

    async fn log_in(&self, user: &str) -> Result<Client> {
        Client::log_in(Transport::Direct, &self.server, (user, PASSWORD), "phone").await
    }

    async fn create(&self, room: &str, members: &[String]) -> Result<()> {
        let rows = Vec::from_iter(members.iter().map(|jid| json!([jid, "member"])));
        let fields = json!([["membersonly", "1"]]);
        let room = json!({ "room": room, "owner": BERT, "fields": fields, "affiliations": rows });
        self.call("room-create", room).await
    }

    async fn say(&self, room: &str) -> Result<()> {
        let message = json!({ "from": BERT, "to": room, "body": "Hello" });
        self.call("message-send", message).await
    }

    fn unread(&self) -> Result<Value> {
        let counts = self.server.json_rows(&["user", "unread", ANNA])?;
        Ok(counts[0]["unread"].clone())
    }
}

async fn change(client: &mut Client, payload: &str) -> Result<()> {
    let answer = client.ask("set", "change", payload).await?;
    ensure!(
        answer.attr("type") == Some("result"),
        "{}",
        answer.summary()
    );
    Ok(())
}

async fn mark_read(client: &mut Client, room: &str) -> Result<()> {
    let namespace = ns::EIDER_CONVERSATIONS;
    let request = format!("<conversation xmlns='{namespace}' jid='{room}' read='true'/>");
    change(client, &request).await
}

/// Publishes an item as apps do for bookmarks and read positions.
async fn publish(client: &mut Client, node: &str, id: &str, payload: &str) -> Result<()> {
    let request = format!(
        "<pubsub xmlns='{pubsub}'><publish node='{node}'><item id='{id}'>{payload}</item></publish><publish-options>\
         <x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>{pubsub}#publish-options</value></field>\
         <field var='pubsub#access_model'><value>whitelist</value></field>\
         <field var='pubsub#max_items'><value>max</value></field></x></publish-options></pubsub>",
        pubsub = ns::PUBSUB
    );
    change(client, &request).await
}

/// Returns a room's entry, and the `total` and `all-unread` of the whole list.
async fn select(
    client: &mut Client,
    room: &str,
    has_totals: bool,
) -> Result<(Node, [Option<usize>; 2])> {
    let request = format!(
        "<inbox xmlns='{}'><select xmlns='{}' groups='all' totals='{has_totals}'><item jid='{room}'/></select></inbox>",
        ns::INBOX,
        ns::EIDER_CONVERSATIONS
    );
    let result = client.ask("get", "list", &request).await?;
    let fin = result.child("fin", ns::INBOX).context("no result")?;
    let totals = ["total", "all-unread"].map(|name| fin.attr(name)?.parse().ok());
    let mut received = client.queue.drain(..);
    let entry = received.find_map(|node| node.child("entry", ns::INBOX).cloned());
    Ok((entry.context("no entry")?, totals))
}

/// Awaits a request, and checks the rows that it reads if they can be counted.
async fn cheap<T>(
    counts: Option<&StatementCounts>,
    what: &str,
    request: impl Future<Output = Result<T>>,
) -> Result<T> {
    let Some(counts) = counts else {
        return request.await;
    };
    counts.reset()?;
    let answer = request.await?;
    let rows = LIST_READS
        .iter()
        .map(|part| counts.rows(part))
        .sum::<Result<u64>>()?;
    ensure!((1..=ROWS_MAX).contains(&rows), "{what} reads {rows} rows");
    Ok(answer)
}

/// Anna has groups with one read and one unread message each, and as many empty ones.
async fn check_long_list(counts: Option<&StatementCounts>) -> Result<()> {
    let site = Site::start(counts, "", &["anna", "bert"].map(String::from)).await?;
    let mut anna = site.log_in("anna").await?;
    for number in 0..2 * GROUPS {
        site.create(&room(number), &[ANNA.to_owned()]).await?;
    }
    for number in 0..GROUPS {
        site.say(&room(number)).await?;
        mark_read(&mut anna, &room(number)).await?;
        site.say(&room(number)).await?;
    }
    let first = room(0);
    let (_, totals) = select(&mut anna, &first, true).await?;
    ensure!(totals == [Some(2 * GROUPS), Some(GROUPS)], "{totals:?}");

    // The totals follow the rooms that are not selected.
    site.say(&room(1)).await?;
    site.say(&room(GROUPS)).await?;
    let (entry, totals) = cheap(counts, "an entry", select(&mut anna, &first, true)).await?;
    ensure!(totals[1] == Some(GROUPS + 2), "{totals:?}");
    let (alone, totals) = cheap(counts, "it alone", select(&mut anna, &first, false)).await?;
    let version = |entry: &Node| {
        entry
            .child("version", ns::EIDER_CONVERSATIONS)
            .map(Node::text)
    };
    ensure!(version(&alone) == version(&entry) && totals == [None, None]);

    cheap(counts, "a read mark", mark_read(&mut anna, &room(1))).await?;
    let unread = cheap(counts, "user-unread", async { site.unread() }).await?;
    ensure!(unread == GROUPS, "{unread}");

    let id = entry.attr("id").context("no message")?;
    let displayed = format!(
        "<displayed xmlns='{}'><stanza-id xmlns='{}' by='{first}' id='{id}'/></displayed>",
        ns::DISPLAYED,
        ns::STANZA_ID
    );
    counts.map(StatementCounts::reset).transpose()?;
    publish(&mut anna, ns::DISPLAYED, &first, &displayed).await?;
    if let Some(counts) = counts {
        let parts = [
            "pubsub_publish",
            "pubsub_item",
            "AND node = $2",
            "OR n.node = $2",
        ];
        let statements = parts
            .iter()
            .map(|part| counts.calls(part))
            .sum::<Result<u64>>()?;
        ensure!(
            statements == 3,
            "a read position takes {statements} statements"
        );
    }
    ensure!(site.unread()? == GROUPS - 1, "a device has read a room");
    check_changes(&site, &mut anna).await
}

/// Each of these changes takes one unread message off the total.
async fn check_changes(site: &Site, anna: &mut Client) -> Result<()> {
    let removal = json!({ "room": room(2), "affiliations": [[ANNA, "none"]] });
    site.call("room-set", removal).await?;
    ensure!(site.unread()? == GROUPS - 2, "a membership has ended");
    let muted = format!(
        "<conference xmlns='{}'><extensions><notify xmlns='urn:xmpp:notification-settings:1'><never/></notify></extensions></conference>",
        ns::BOOKMARKS
    );
    for (number, left) in [(3, GROUPS - 3), (4, GROUPS - 4)] {
        publish(anna, ns::BOOKMARKS, &room(number), &muted).await?;
        ensure!(site.unread()? == left, "a bookmark mutes a room");
    }
    site.call("room-clear-history", json!({ "room": room(5) }))
        .await?;
    ensure!(site.unread()? == GROUPS - 5, "a history was cleared");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_list_reads_only_the_rows_that_have_changed() -> Result<()> {
    check_long_list(Some(&StatementCounts::start()?)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_list_follows_each_change_on_sqlite() -> Result<()> {
    check_long_list(None).await
}

/// Each member has a sleeping phone. Every second one also has an unread chat, and the first has muted hers.
async fn check_first_badges(counts: Option<&StatementCounts>, phones: usize) -> Result<()> {
    let mut service = Webhook::start().await?;
    let config = format!(
        "[[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['text', 'badge']\n",
        service.url
    );
    let mut users = Vec::from_iter((0..phones).map(|number| format!("u{number}")));
    let members = Vec::from_iter(users.iter().map(|user| format!("{user}@localhost")));
    users.push("bert".to_owned());
    let site = Site::start(counts, &config, &users).await?;
    site.create(&room(0), &members).await?;
    for member in members.iter().step_by(2) {
        site.say(member).await?;
    }
    let mute = json!({ "account": members[0], "with": BERT, "muted": true });
    site.call("conversation-set", mute).await?;
    for (number, user) in users[..phones].iter().enumerate() {
        let mut phone = site.log_in(user).await?;
        let enable = format!(
            "<enable xmlns='urn:xmpp:push:0' jid='localhost' node='n'><x xmlns='jabber:x:data' type='submit'>\
             <field var='service'><value>webhook</value></field><field var='device_id'><value>{number}</value></field></x></enable>"
        );
        change(&mut phone, &enable).await?;
        phone.close().await?;
    }
    site.server.terminate()?;
    site.server.run()?;

    counts.map(StatementCounts::reset).transpose()?;
    site.say(&room(0)).await?;
    for _ in 0..phones {
        let push = service.call().await?.answer(200, "");
        let number: usize = push["device_id"].as_str().context("no token")?.parse()?;
        let badge = 1 + usize::from(number > 0 && number.is_multiple_of(2));
        ensure!(push["notification"]["badge"] == badge, "{push}");
    }
    if let Some(counts) = counts {
        for part in [
            "FROM conversation_cache",
            "enabled_at, refusals",
            "next_imported",
        ] {
            let statements = counts.calls(part)?;
            ensure!(
                (1..phones as u64 / 2).contains(&statements),
                "{statements} statements with {part}"
            );
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_badges_of_a_group_share_their_statements() -> Result<()> {
    check_first_badges(Some(&StatementCounts::start()?), PHONES).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_alerts_of_a_group_have_their_badges_on_sqlite() -> Result<()> {
    check_first_badges(None, 6).await
}

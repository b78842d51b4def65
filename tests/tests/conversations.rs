//! Checks the conversation list (XEP-0430) against one that is computed from the whole archives, after random sequences of
//! messages.
//!
//! The server updates its list incrementally, from a cache. This test reads the archives like a client, and derives the same list
//! in the simplest way, in `expected`. All lists are Anna's. She has two one-to-one chats and one room, and `is_own` means that
//! she sent a message.
//!
//! Only *texts*, which are ordinary messages, count as the latest or as unread messages. The test recognises them by their ids,
//! which begin with `text`. Markers, receipts, reactions, corrections and retractions refer to a text. Anna has read a chat up to
//! the latest of three points: her own last text, the text that her `displayed` marker names (XEP-0333), and the one that she has
//! published as displayed for her other devices (XEP-0490).

use std::collections::HashMap;

use anyhow::{Context, Result, ensure};
use eider_tests::fuzz::Random;
use eider_tests::harness::{Cluster, Kind, Server, is_long};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::control;
use eider_tests::scripts::xml::Node;
use eider_xmpp::ns;

const CONFIG: &str = "archive.admin_access = true\n";
const PASSWORD: &str = "first-password";
const NAMES: [&str; 3] = ["anna", "bert", "carl"];
const ANNA: &str = "anna@localhost";
const ROOM: &str = "team@conference.localhost";
/// Anna's conversations, each with the index in `NAMES` of the other person who writes in it.
const CHATS: [(&str, usize); 3] = [("bert@localhost", 1), ("carl@localhost", 2), (ROOM, 1)];

/// An address, the stanza-id of its latest message, and the unread count.
type Entry = (String, String, usize);

/// One row of an archive.
struct Archived {
    stanza_id: String,
    /// The id by which other messages refer to this one: the stanza-id in a room, and the message's own id in a chat.
    reference: String,
    stamp: String,
    is_own: bool,
    message: Node,
}

struct Scenario {
    /// One client for each of `NAMES`, so Anna's comes first.
    people: Vec<Client>,
    /// Anna's second device, which sends only IQs.
    reader: Client,
    /// The number of messages sent so far, which makes their ids unique.
    sent: usize,
    /// The index of the archive row that Anna has published as displayed, for each chat.
    displayed: HashMap<&'static str, usize>,
    /// The archives at the last check.
    archives: HashMap<&'static str, Vec<Archived>>,
}

fn attribute(node: &Node, name: &str) -> String {
    node.attr(name).unwrap_or_default().to_owned()
}

impl Archived {
    fn parse(wrapper: &Node) -> Option<Archived> {
        let result = wrapper.child("result", ns::MAM)?;
        let forwarded = result.children().next()?;
        let message = forwarded.child("message", ns::CLIENT)?;
        let from = message.attr("from")?;
        Some(Archived {
            stanza_id: attribute(result, "id"),
            reference: attribute(
                if from.starts_with(ROOM) {
                    result
                } else {
                    message
                },
                "id",
            ),
            stamp: attribute(forwarded.child("delay", ns::DELAY)?, "stamp"),
            is_own: from.contains("anna"),
            message: message.clone(),
        })
    }

    /// The id of the message that this one refers to in its child element `name`, if it has one.
    fn target(&self, name: &str, namespace: &str) -> Option<&str> {
        self.message.child(name, namespace)?.attr("id")
    }

    /// Whether it was sent as an ordinary message, even if it has been retracted since.
    fn is_text(&self) -> bool {
        attribute(&self.message, "id").starts_with("text")
    }
}

/// Returns the latest text and the unread count, by reading a chat's archive from its beginning. `displayed` is the index of the
/// row that Anna has published as displayed. `None` if the chat has no text, or only retracted ones.
fn expected(rows: &[Archived], displayed: Option<usize>) -> Option<(&Archived, usize)> {
    // `read` is the index of the last row that Anna has read, and `messages` has the indexes of the texts that are not retracted.
    // `None` is less than any index, so `max` only moves `read` forward.
    let (mut read, mut messages) = (displayed, Vec::new());
    for (index, row) in rows.iter().enumerate() {
        let find = |id: &str| rows.iter().position(|other| other.reference == id);
        if row.is_text() {
            messages.push(index);
            read = read.max(row.is_own.then_some(index));
        }
        if row.is_own {
            read = read.max(row.target("displayed", ns::MARKERS).and_then(find));
        }
        // A retraction counts only if it comes from the author of the text.
        let retracted = row.target("retract", ns::RETRACTION).and_then(find);
        messages.retain(|at| Some(*at) != retracted || rows[*at].is_own != row.is_own);
    }
    // The server counts at most 100 unread messages.
    let unread = messages.iter().filter(|at| Some(**at) > read).count();
    Some((&rows[*messages.last()?], unread.min(100)))
}

impl Scenario {
    async fn begin(server: &Server) -> Result<Scenario> {
        control::add_accounts(server, &NAMES.map(String::from), PASSWORD).await?;
        let reader = Client::log_in(Transport::Direct, server, ("anna", PASSWORD), "web").await?;
        let mut people = Vec::new();
        for name in NAMES {
            let mut client =
                Client::log_in(Transport::Direct, server, (name, PASSWORD), "phone").await?;
            let join = format!(
                "<presence/><presence to='{ROOM}/{name}'><x xmlns='{}'/></presence>",
                ns::MUC
            );
            client.send(join.as_bytes()).await?;
            client
                .until(|node| node.child("subject", ns::CLIENT).is_some())
                .await?;
            if name == "anna" {
                let form = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>\
                            <field var='muc#roomconfig_persistentroom'><value>1</value></field></x></query>";
                request(&mut client, "set", ROOM, form).await?;
            }
            people.push(client);
        }
        Ok(Scenario {
            people,
            reader,
            sent: 0,
            displayed: HashMap::new(),
            archives: HashMap::new(),
        })
    }

    /// Sends a message from Anna if `is_own` is set, and otherwise from the other person. Its id is `label` and a number. Waits
    /// until it has arrived, and so is archived.
    async fn send(
        &mut self,
        (chat, other): (&str, usize),
        is_own: bool,
        label: &str,
        content: &str,
    ) -> Result<()> {
        self.sent += 1;
        let id = format!("{label}{}", self.sent);
        let (sender, recipient) = if is_own { (0, other) } else { (other, 0) };
        let to = if is_own || chat == ROOM { chat } else { ANNA };
        let kind = if chat == ROOM { "groupchat" } else { "chat" };
        let message = format!("<message type='{kind}' to='{to}' id='{id}'>{content}</message>");
        self.people[sender].send(message.as_bytes()).await?;
        let arrived = self.people[recipient]
            .until(|node| node.attr("id") == Some(&id))
            .await;
        arrived.context(message)?;
        self.people[sender].barrier().await
    }

    /// Takes one of 16 actions in a random chat.
    ///
    /// Actions 0 to 7 send a text. Only 0 is from Anna, so that unread messages accumulate. The others refer to one of the chat's
    /// last four texts, and send a text instead if the chosen one does not exist.
    ///
    /// The text's recipient marks it as displayed (8 and 9), confirms its receipt (10), reacts to it (11), or tries to retract
    /// it, which must have no effect (13). Its author corrects it (12) or retracts it (14). With action 15, and if 12 or 13 does
    /// not apply, Anna publishes the text as displayed.
    async fn take_random_action(&mut self, random: &mut Random) -> Result<()> {
        let (chat, action) = (*random.pick(&CHATS), random.below(16));
        let rows = self.archives.get(chat.0).map_or(&[][..], Vec::as_slice);
        let texts = rows.iter().enumerate().filter(|(_, row)| row.is_text());
        let target = texts.rev().nth(random.below(4)).filter(|_| action >= 8);
        let Some((index, row)) = target else {
            // A large stanza takes another path through the storage.
            let text = "x".repeat(if action == 1 { 20_000 } else { 5 });
            return self
                .send(chat, action == 0, "text", &format!("<body>{text}</body>"))
                .await;
        };
        let (name, namespace, is_own) = match action {
            8 | 9 => ("displayed", ns::MARKERS, !row.is_own),
            10 => ("received", ns::RECEIPTS, !row.is_own),
            11 => ("reactions", ns::REACTIONS, !row.is_own),
            12 if row.message.child("body", ns::CLIENT).is_some() && chat.0 != ROOM => {
                ("replace", ns::CORRECTION, row.is_own)
            }
            13 if chat.0 != ROOM => ("retract", ns::RETRACTION, !row.is_own),
            14 => ("retract", ns::RETRACTION, row.is_own),
            _ => return self.publish_displayed(chat.0, index).await,
        };
        // Reactions, corrections and retractions get a body too. They must not count as texts because of it.
        let fallback = if action > 10 {
            "<body>fallback</body>"
        } else {
            ""
        };
        let content = format!(
            "<{name} xmlns='{namespace}' id='{}'/>{fallback}",
            row.reference
        );
        self.send(chat, is_own, name, &content).await
    }

    /// Publishes that Anna has displayed the row `index` of a chat (XEP-0490), or a later row if she has already published that.
    async fn publish_displayed(&mut self, chat: &'static str, index: usize) -> Result<()> {
        let newest = self.displayed.entry(chat).or_default();
        *newest = index.max(*newest);
        let (id, node) = (&self.archives[chat][*newest].stanza_id, ns::DISPLAYED);
        let by = if chat == ROOM { ROOM } else { ANNA };
        let publish = format!(
            "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='{node}'><item id='{chat}'>\
             <displayed xmlns='{node}'><stanza-id xmlns='urn:xmpp:sid:0' by='{by}' id='{id}'/></displayed></item></publish>\
             <publish-options><x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'>\
             <value>http://jabber.org/protocol/pubsub#publish-options</value></field>\
             <field var='pubsub#max_items'><value>max</value></field></x></publish-options></pubsub>"
        );
        request(&mut self.reader, "set", ANNA, &publish)
            .await
            .map(drop)
    }

    /// Reads the new rows of a chat's archive.
    async fn read_archive(&mut self, chat: &'static str) -> Result<()> {
        let rows = self.archives.entry(chat).or_default();
        let with = format!(
            "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>{}</value></field>\
             <field var='with'><value>{chat}</value></field></x>",
            ns::MAM
        );
        let (to, with) = if chat == ROOM {
            (ROOM, "")
        } else {
            (ANNA, with.as_str())
        };
        loop {
            let after = rows.last().map_or("", |row| &row.stanza_id);
            let query = format!(
                "<query xmlns='{}'>{with}<set xmlns='{}'><after>{after}</after></set></query>",
                ns::MAM,
                ns::RSM
            );
            let found = request(&mut self.reader, "set", to, &query).await?;
            if found.is_empty() {
                return Ok(());
            }
            rows.extend(found.iter().filter_map(Archived::parse));
        }
    }

    /// Checks that the server's list has the expected entries, with the newest first, and returns it.
    async fn check_list(&mut self) -> Result<Vec<Entry>> {
        let mut wanted = Vec::new();
        for (chat, _) in CHATS {
            self.read_archive(chat).await?;
            if let Some((row, unread)) =
                expected(&self.archives[chat], self.displayed.get(chat).copied())
            {
                wanted.push((
                    row.stamp.clone(),
                    (chat.to_owned(), row.stanza_id.clone(), unread),
                ));
            }
        }
        let mut listed = Vec::new();
        for message in request(
            &mut self.reader,
            "get",
            ANNA,
            "<inbox xmlns='urn:xmpp:inbox:1'/>",
        )
        .await?
        {
            let entry = message.child("entry", ns::INBOX).context("no entry")?;
            let latest = Archived::parse(&message).context("no latest message")?;
            ensure!(entry.attr("id") == Some(&latest.stanza_id), "{message}");
            let unread: usize = attribute(entry, "unread").parse()?;
            listed.push((
                latest.stamp,
                (attribute(entry, "jid"), latest.stanza_id, unread),
            ));
        }
        let is_same = listed.len() == wanted.len() && wanted.iter().all(|row| listed.contains(row));
        ensure!(
            is_same,
            "after {} messages: {listed:?} instead of {wanted:?}",
            self.sent
        );
        let times = listed
            .iter()
            .rev()
            .map(|(stamp, _)| eider_xmpp::datetime::parse(stamp).ok());
        ensure!(times.is_sorted(), "{listed:?}");
        Ok(listed.into_iter().map(|(_, entry)| entry).collect())
    }
}

/// Sends a request, and returns the messages that precede its result.
async fn request(client: &mut Client, kind: &str, to: &str, payload: &str) -> Result<Vec<Node>> {
    let iq = format!("<iq type='{kind}' to='{to}' id='q'>{payload}</iq>");
    client.send(iq.as_bytes()).await?;
    let mut messages = Vec::new();
    loop {
        let is_wanted =
            |node: &Node| node.attr("id") == Some("q") || node.child("result", ns::MAM).is_some();
        let node = client.until(is_wanted).await?;
        if node.name == "iq" {
            ensure!(node.attr("type") == Some("result"), "{node}");
            return Ok(messages);
        }
        messages.push(node);
    }
}

async fn play(server: &Server, seed: u64) -> Result<()> {
    let (mut scenario, mut random) = (Scenario::begin(server).await?, Random::new(seed));
    for _ in 0..if is_long() { 600 } else { 40 } {
        for _ in 0..=random.below(8) {
            scenario.take_random_action(&mut random).await?;
        }
        scenario.check_list().await?;
    }
    // Exceed the limit of 100 unread messages. This chat is then the first in the list.
    for _ in 0..103 {
        scenario
            .send(CHATS[0], false, "text", "<body>more</body>")
            .await?;
    }
    ensure!(scenario.check_list().await?[0].2 == 100);
    // Retract the last of them. The count must stay at 100, because an older unread message takes its place.
    let retract = format!(
        "<retract xmlns='{}' id='text{}'/>",
        ns::RETRACTION,
        scenario.sent
    );
    scenario.send(CHATS[0], false, "retract", &retract).await?;
    let listed = scenario.check_list().await?;

    // The administrator's command must show the same list.
    let shown = server.json_rows(&["archive", "inbox", ANNA, "--reason", "test"])?;
    ensure!(shown.len() == listed.len(), "{shown:?}");
    for (row, (with, id, unread)) in shown.iter().zip(listed) {
        ensure!(
            row["with"] == with && row["stanza_id"] == id && row["unread"] == unread,
            "{row}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn the_list_follows_the_archive_on_one_server() -> Result<()> {
    play(&Server::start(Kind::Eider, CONFIG)?, 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_list_follows_the_archive_in_a_cluster() -> Result<()> {
    let cluster = Cluster::start(3, CONFIG)?;
    tokio::task::block_in_place(|| cluster.wait_until_fault_tolerant())?;
    play(&cluster.members[0], 2).await
}

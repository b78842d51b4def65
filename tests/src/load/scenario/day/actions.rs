//! The things that users do in a day, played by the clients of one group of contacts.
//!
//! A *group* is `GROUP_SIZE` consecutive accounts that are in each other's rosters and share a room. Two strangers write to it:
//! the *newcomer*, who stays within the spam limits, and the *spammer*, a new account that may send a stranger only one message.

use anyhow::{Context, Result, ensure};

use super::history::{GROUP_SIZE, History, jid, room};
use crate::load::client::{Clients, Features, shown};
use crate::load::connection::{Connection, Management};
use crate::load::receivers::enable_push;
use crate::load::scanner::{attribute, contains};
use crate::load::scenario::space::traffic::word;
use crate::load::server::HOST;

/// Messages in a page of an archive.
const PAGE_SIZE: usize = 20;
/// How far users scroll back before they return to the newest page.
const SCROLLED_PAGES: u32 = 3;
const BODY: &str =
    "<body>Are we still meeting for lunch tomorrow?</body><request xmlns='urn:xmpp:receipts'/>";
const STORE: &str = "<store xmlns='urn:xmpp:hints'/>";
const FULL_TEXT: &str = "{urn:xmpp:fulltext:0}fulltext";
const MUC: &str = "http://jabber.org/protocol/muc";

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Action {
    Chat,
    Receipts,
    Presence,
    RoomMessage,
    RoomJoin,
    WakePhone,
    CatchUp,
    Scroll,
    ScrollRoom,
    JumpToDate,
    Search,
    RareSearch,
    Stranger,
    StrangerTyping,
    Spam,
}

impl Action {
    /// All actions with their names, in the order in which they are played.
    pub const ALL: [(Action, &'static str); 15] = [
        (Action::Scroll, "scroll back in a chat"),
        (Action::ScrollRoom, "scroll back in a room"),
        (Action::JumpToDate, "jump to a date"),
        (Action::Search, "search for a common word"),
        (Action::RareSearch, "search for a rare word"),
        (Action::Chat, "chat message"),
        (Action::Receipts, "receipt and read marker"),
        (Action::Presence, "presence"),
        (Action::RoomMessage, "room message"),
        (Action::RoomJoin, "leave and join a room"),
        (Action::WakePhone, "message, push and resumption"),
        (Action::CatchUp, "offline message, login and catch-up"),
        (Action::Stranger, "message to a stranger"),
        (Action::StrangerTyping, "chat state to a stranger"),
        (Action::Spam, "refused spam"),
    ];

    /// ejabberd has no spam limits, and searches only MySQL.
    pub fn needs_eider(self) -> bool {
        matches!(self, Action::Search | Action::RareSearch | Action::Spam)
    }
}

/// The next stanza that contains this text. An error before it fails the run.
async fn expect(client: &mut Connection, text: &str) -> Result<Vec<u8>> {
    let stanza = client
        .wait_for(|stanza| contains(stanza, text) || contains(stanza, "<error"))
        .await?;
    ensure!(!contains(&stanza, "<error"), "{}", shown(&stanza));
    Ok(stanza)
}

async fn send(client: &mut Connection, to: &str, id: &str, content: &str) -> Result<()> {
    client.push_stanza(&format!(
        "<message type='chat' to='{to}' id='{id}'>{content}</message>"
    ));
    client.flush().await
}

fn acknowledge(client: &mut Connection) {
    let received = client
        .management
        .as_ref()
        .map_or(0, |counts| counts.received);
    client.push(&format!("<a xmlns='urn:xmpp:sm:3' h='{received}'/>"));
}

/// Waits until the server has handled everything that the client has sent.
async fn ping(client: &mut Connection) -> Result<()> {
    acknowledge(client);
    client
        .ask(&format!(
            "<iq type='get' id='p' to='{HOST}'><ping xmlns='urn:xmpp:ping'/></iq>"
        ))
        .await
}

async fn log_out(mut client: Connection) -> Result<()> {
    acknowledge(&mut client);
    client.close().await
}

async fn join(client: &mut Connection, room: &str, nick: &str) -> Result<()> {
    client.push_stanza(&format!("<presence to='{room}/{nick}'><x xmlns='{MUC}'><history maxstanzas='{PAGE_SIZE}'/></x></presence>"));
    expect(client, "<subject").await.map(drop)
}

fn mam_query(archive: &str, field: Option<(&str, &str)>, paging: &str) -> String {
    let field =
        field.map(|(name, value)| format!("<field var='{name}'><value>{value}</value></field>"));
    format!(
        "<iq type='set' id='q' to='{archive}'><query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field>{}</x>\
         <set xmlns='http://jabber.org/protocol/rsm'>{paging}</set></query></iq>",
        field.unwrap_or_default()
    )
}

/// Reads a page of an archive, and returns the ids of its messages.
async fn query(
    client: &mut Connection,
    archive: &str,
    field: Option<(&str, &str)>,
    paging: &str,
) -> Result<Vec<String>> {
    client.push_stanza(&mam_query(
        archive,
        field,
        &format!("<max>{PAGE_SIZE}</max>{paging}"),
    ));
    let mut ids = Vec::new();
    loop {
        let stanza = expect(client, "urn:xmpp:mam:2").await?;
        let Some(result) = memchr::memmem::find(&stanza, b"<result") else {
            return Ok(ids);
        };
        ids.push(
            attribute(&stanza[result..], "id")
                .context("a result has no id")?
                .to_owned(),
        );
    }
}

/// The clients of one group. Its first two accounts are online, the third has a sleeping phone, and the fourth is offline.
pub struct Group {
    number: u32,
    /// For connecting to each member.
    members: Vec<Clients>,
    user: Connection,
    contact: Connection,
    newcomer: Connection,
    spammer: Connection,
    /// The state with which the sleeping phone resumes.
    phone: Management,
    /// The newest message that the offline account has seen.
    caught_up_to: String,
    /// The oldest message of the page on the user's screen.
    scrolled_to: String,
    /// The time in the middle of the history.
    middle_date: String,
}

fn member_of(members: &[Clients], account: u32) -> &Clients {
    &members[account as usize % members.len()]
}

impl Group {
    pub(super) async fn log_in(
        members: &[Clients],
        history: History,
        number: u32,
        has_push: bool,
    ) -> Result<Group> {
        let log_in = |account: u32| member_of(members, account).login(account, Features::ALL);
        let (first, room) = (number * GROUP_SIZE, room(number));
        let (mut user, mut contact) = (log_in(first).await?, log_in(first + 1).await?);
        join(&mut user, &room, "user").await?;
        // On ejabberd, the first join has created the room.
        user.ask(&format!(
            "<iq type='set' id='c' to='{room}'><query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'>\
             <field var='muc#roomconfig_persistentroom'><value>1</value></field></x></query></iq>"
        )).await?;
        join(&mut contact, &room, "contact").await?;
        let (mut phone, mut offline) = (log_in(first + 2).await?, log_in(first + 3).await?);
        if has_push {
            phone.ask(&enable_push()).await?;
            offline.ask(&enable_push()).await?;
        }
        let newest = query(&mut offline, &jid(first + 3), None, "<before/>")
            .await?
            .pop();
        log_out(offline).await?;
        // This uses up the spammer's limit.
        let mut spammer = log_in(history.newcomer(number) + 1).await?;
        send(&mut spammer, &jid(first + 1), "first", BODY).await?;
        ping(&mut spammer).await?;
        let middle =
            eider_base::clock::timestamp().minus_seconds(u64::from(history.months) * 15 * 86_400);
        Ok(Group {
            number,
            members: members.to_vec(),
            user,
            contact,
            newcomer: log_in(history.newcomer(number)).await?,
            spammer,
            phone: phone.management.take().context("no stream management")?,
            caught_up_to: newest.context("the history is too small")?,
            scrolled_to: String::new(),
            middle_date: eider_xmpp::datetime::format_seconds(middle.0),
        })
    }

    pub async fn log_out(self) -> Result<()> {
        let phone = self.resume().await?;
        for client in [phone, self.user, self.contact, self.newcomer, self.spammer] {
            log_out(client).await?;
        }
        Ok(())
    }

    /// Reads and acknowledges all that has arrived.
    pub(super) async fn settle(&mut self) -> Result<()> {
        for client in [
            &mut self.user,
            &mut self.contact,
            &mut self.newcomer,
            &mut self.spammer,
        ] {
            ping(client).await?;
        }
        Ok(())
    }

    async fn resume(&self) -> Result<Connection> {
        let account = self.number * GROUP_SIZE + 2;
        let (phone, is_resumed) = member_of(&self.members, account)
            .resume(account, &self.phone)
            .await?;
        ensure!(is_resumed, "the phone's session was lost");
        Ok(phone)
    }

    /// Plays an action, and waits for its effect. `turn` counts its repetitions from 0.
    pub(super) async fn act(&mut self, action: Action, turn: u32) -> Result<()> {
        let (first, room) = (self.number * GROUP_SIZE, room(self.number));
        let contact = jid(first + 1);
        let id = format!("m{}", eider_base::clock::timestamp().0);
        match action {
            Action::Chat => send(&mut self.user, &contact, &id, BODY).await?,
            Action::Stranger => send(&mut self.newcomer, &contact, &id, BODY).await?,
            Action::StrangerTyping => {
                let state = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
                send(&mut self.newcomer, &contact, &id, state).await?;
            }
            Action::Receipts => {
                let receipt = format!("<received xmlns='urn:xmpp:receipts' id='{turn}'/>{STORE}");
                let marker =
                    format!("<displayed xmlns='urn:xmpp:chat-markers:0' id='{turn}'/>{STORE}");
                send(&mut self.user, &contact, &id.replace('m', "r"), &receipt).await?;
                send(&mut self.user, &contact, &id, &marker).await?;
            }
            Action::Presence => {
                self.user
                    .push_stanza(&format!("<presence><status>{id}</status></presence>"));
                expect(&mut self.user, &id).await?;
            }
            Action::RoomMessage => {
                self.user.push_stanza(&format!(
                    "<message type='groupchat' to='{room}' id='{id}'>{BODY}</message>"
                ));
                expect(&mut self.user, &id).await?;
            }
            Action::RoomJoin => {
                self.contact.push_stanza(&format!(
                    "<presence type='unavailable' to='{room}/contact'/>"
                ));
                return join(&mut self.contact, &room, "contact").await;
            }
            Action::Spam => {
                send(&mut self.spammer, &contact, &id, BODY).await?;
                return self
                    .spammer
                    .wait_for(|stanza| contains(stanza, "<policy-violation"))
                    .await
                    .map(drop);
            }
            Action::WakePhone => return self.wake_phone(&id).await,
            Action::CatchUp => return self.catch_up(&id).await,
            Action::Scroll
            | Action::ScrollRoom
            | Action::Search
            | Action::RareSearch
            | Action::JumpToDate => {
                return self.read_archive(action, turn).await;
            }
        }
        expect(&mut self.contact, &id).await.map(drop)
    }

    async fn read_archive(&mut self, action: Action, turn: u32) -> Result<()> {
        let (first, room) = (self.number * GROUP_SIZE, room(self.number));
        // `word(1)` is the most frequent word of the generated history. An empty `<before/>` requests the newest page.
        let (user, contact, common) = (jid(first), jid(first + 1), word(1));
        if turn.is_multiple_of(SCROLLED_PAGES) {
            self.scrolled_to.clear();
        }
        let earlier = format!("<before>{}</before>", self.scrolled_to);
        let (archive, field, paging) = match action {
            Action::Scroll => (user, Some(("with", contact.as_str())), earlier.as_str()),
            Action::ScrollRoom => (room, None, earlier.as_str()),
            Action::Search => (user, Some((FULL_TEXT, common.as_str())), "<before/>"),
            Action::RareSearch => (user, Some((FULL_TEXT, "quixotic")), "<before/>"),
            _ => (room, Some(("start", self.middle_date.as_str())), ""),
        };
        let mut page = query(&mut self.user, &archive, field, paging).await?;
        if action == Action::RareSearch {
            return Ok(());
        }
        ensure!(
            page.len() == PAGE_SIZE,
            "the page has {} messages",
            page.len()
        );
        self.scrolled_to = page.swap_remove(0);
        Ok(())
    }

    async fn wake_phone(&mut self, id: &str) -> Result<()> {
        send(&mut self.user, &jid(self.number * GROUP_SIZE + 2), id, BODY).await?;
        ping(&mut self.user).await?;
        let mut phone = self.resume().await?;
        expect(&mut phone, id).await?;
        ping(&mut phone).await?;
        self.phone = phone.management.take().context("no stream management")?;
        Ok(())
    }

    async fn catch_up(&mut self, id: &str) -> Result<()> {
        let account = self.number * GROUP_SIZE + 3;
        send(&mut self.user, &jid(account), id, BODY).await?;
        ping(&mut self.user).await?;
        let mut client = member_of(&self.members, account)
            .login(account, Features::ALL)
            .await?;
        let after = format!("<after>{}</after>", self.caught_up_to);
        let newest = query(&mut client, &jid(account), None, &after).await?.pop();
        self.caught_up_to = newest.context("the message is not in the archive")?;
        log_out(client).await
    }
}

//! A whole login as apps do it: roster, presence with an interest in PEP, the own archive, rooms, and their archives.
//!
//! Each [`CIRCLE`] consecutive accounts are each other's contacts, and share their rooms.

use std::collections::HashSet;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::client::{Clients, Features, shown};
use super::connection::Connection;
use super::scanner::{attribute, contains, is_error};
use super::scenario::room;
use super::scram::Hash;
use super::server::ROOMS;

pub const CONTACTS: u32 = 50;
/// An account and its contacts.
pub const CIRCLE: u32 = CONTACTS + 1;
const ROOMS_PER_CIRCLE: u32 = 10;

const DISCO_INFO: &str = "http://jabber.org/protocol/disco#info";
/// The PEP node that every account publishes, and that every app is interested in (XEP-0107).
const MOOD: &str = "http://jabber.org/protocol/mood";
const LAST_PAGE: &str = "<query xmlns='urn:xmpp:mam:2'>\
     <set xmlns='http://jabber.org/protocol/rsm'><max>20</max><before/></set></query>";

/// The rooms of this account's circle.
pub fn rooms_of(account: u32) -> Vec<String> {
    let circle = account / CIRCLE;
    (0..ROOMS_PER_CIRCLE)
        .map(|number| format!("c{circle}-{number}@{ROOMS}"))
        .collect()
}

/// Gives each of the first `accounts` a PEP item and an archived message, and creates the rooms of their circles.
pub async fn populate(clients: &Clients, accounts: u32) -> Result<()> {
    for account in 0..accounts {
        let mut app = App::connect(clients, account, 0).await?;
        app.publish().await?;
        app.write_to_self().await?;

        if account.is_multiple_of(CIRCLE) {
            for address in rooms_of(account) {
                app.create_room(&address).await?;
            }
        }

        app.close().await?;
    }

    Ok(())
}

/// A client with a session. Each step fails at the first error that the server sends.
pub struct App {
    pub connection: Connection,
    account: u32,
    jid: String,
    /// The resource, and the nickname in rooms.
    device: u32,
}

impl App {
    /// Authenticates, binds, and enables stream management.
    pub async fn connect(clients: &Clients, account: u32, device: u32) -> Result<Self> {
        let (mut connection, features) = clients.authenticate(account).await?;
        let resource = device.to_string();
        clients
            .start_session(&mut connection, &features, &resource, Features::ALL)
            .await?;

        Ok(Self {
            connection,
            account,
            jid: clients.jid(account),
            device,
        })
    }

    /// Runs all steps of a login that follow [`Self::connect`].
    pub async fn catch_up(&mut self) -> Result<()> {
        self.come_online().await.context("roster and presence")?;
        self.read_own_archive().await.context("own archive")?;
        self.join_rooms().await.context("joins")?;
        self.read_room_archives().await.context("room archives")
    }

    /// Reads the roster, sends presence, and waits for the PEP item of each contact.
    pub async fn come_online(&mut self) -> Result<()> {
        let roster = "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>";
        self.connection.ask(roster).await?;

        let carbons = "<iq type='set' id='c'><enable xmlns='urn:xmpp:carbons:2'/></iq>";
        self.connection.push_stanza(carbons);
        self.connection.push_stanza(&presence());

        let own = self.jid.clone();
        self.receive_from(CONTACTS, move |stanza| {
            contains(stanza, "pubsub#event") && attribute(stanza, "from") != Some(own.as_str())
        })
        .await
    }

    pub async fn read_own_archive(&mut self) -> Result<()> {
        let query = format!("<iq type='set' id='q'>{LAST_PAGE}</iq>");
        self.connection.push_stanza(&query);

        self.receive_from(1, ends_page).await
    }

    /// Joins all rooms at once.
    pub async fn join_rooms(&mut self) -> Result<()> {
        for address in rooms_of(self.account) {
            let join = room::join_presence(&address, self.device);
            self.connection.push_stanza(&join);
        }

        self.receive_from(ROOMS_PER_CIRCLE, room::is_subject).await
    }

    /// Queries the archives of all rooms at once.
    pub async fn read_room_archives(&mut self) -> Result<()> {
        for address in rooms_of(self.account) {
            let query = format!("<iq type='set' id='{address}' to='{address}'>{LAST_PAGE}</iq>");
            self.connection.push_stanza(&query);
        }

        self.receive_from(ROOMS_PER_CIRCLE, ends_page).await
    }

    /// Publishes the account's PEP item.
    pub async fn publish(&mut self) -> Result<()> {
        let request = format!(
            "<iq type='set' id='p'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='{MOOD}'>\
             <item id='current'><mood xmlns='{MOOD}'><happy/></mood></item></publish></pubsub></iq>"
        );
        self.connection.ask(&request).await
    }

    /// Creates a persistent room with one message, and stays in it.
    pub async fn create_room(&mut self, address: &str) -> Result<()> {
        let join = room::join_presence(address, self.device);
        self.connection.push_stanza(&join);
        self.receive_from(1, room::is_subject).await?;

        let field = "<field var='muc#roomconfig_persistentroom'><value>1</value></field>";
        room::configure(&mut self.connection, address, field).await?;

        self.write("groupchat", address, address).await?;
        self.read(address).await
    }

    /// Puts a message into the account's archive.
    pub async fn write_to_self(&mut self) -> Result<()> {
        let own = format!("{}/{}", self.jid, self.device);
        self.write("chat", &own, "note").await?;
        self.read("note").await
    }

    /// Sends a message of this type. Its origin-id makes it subject to the check for duplicates.
    pub async fn write(&mut self, kind: &str, to: &str, id: &str) -> Result<()> {
        self.connection.push_stanza(&format!(
            "<message type='{kind}' to='{to}' id='{id}'><body>Hello</body>\
             <origin-id xmlns='urn:xmpp:sid:0' id='{id}'/></message>"
        ));
        self.connection.flush().await
    }

    /// Waits for the message with this id.
    pub async fn read(&mut self, id: &str) -> Result<()> {
        self.receive_from(1, |stanza| attribute(stanza, "id") == Some(id))
            .await
    }

    /// Acknowledges everything, so that no message is delivered again, and logs out.
    pub async fn close(mut self) -> Result<()> {
        if let Some(management) = &self.connection.management {
            let answer = format!("<a xmlns='urn:xmpp:sm:3' h='{}'/>", management.received);
            self.connection.push(&answer);
        }

        self.connection.close().await
    }

    /// Waits for a matching stanza from each of so many senders, and meanwhile answers the query for the app's capabilities.
    async fn receive_from(
        &mut self,
        senders: u32,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<()> {
        let mut seen = HashSet::new();

        while seen.len() < senders as usize {
            let stanza = self.connection.wait_for(|_| true).await?;
            ensure!(!is_error(&stanza), "{}", shown(&stanza));

            if is_wanted(&stanza) {
                seen.insert(attribute(&stanza, "from").map(str::to_owned));
            } else if let Some(answer) = capabilities(&stanza) {
                self.connection.push_stanza(&answer);
            }
        }

        Ok(())
    }
}

fn ends_page(stanza: &[u8]) -> bool {
    contains(stanza, "<fin ")
}

/// Initial presence, with the hash of [`capabilities`] (XEP-0115 §5.1).
fn presence() -> String {
    let description = format!("client/phone//<{DISCO_INFO}<{MOOD}+notify<");
    let hash = BASE64.encode(Hash::Sha1.digest(description.as_bytes()));

    format!(
        "<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='urn:example:app' ver='{hash}'/></presence>"
    )
}

/// The answer, if this stanza is a query for the app's capabilities.
fn capabilities(stanza: &[u8]) -> Option<String> {
    if attribute(stanza, "type") != Some("get") || !contains(stanza, DISCO_INFO) {
        return None;
    }

    let id = attribute(stanza, "id")?;
    let from = attribute(stanza, "from")?;
    let node = attribute(stanza, "node")?;

    Some(format!(
        "<iq type='result' id='{id}' to='{from}'><query xmlns='{DISCO_INFO}' node='{node}'>\
         <identity category='client' type='phone'/><feature var='{DISCO_INFO}'/><feature var='{MOOD}+notify'/></query></iq>"
    ))
}

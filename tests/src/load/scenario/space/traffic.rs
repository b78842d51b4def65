//! Accounts and messages that look like those of real users and clients. They are the same in every run.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::fuzz::mutate::Random;

/// A host name of ordinary length.
pub const HOST: &str = "chat.example.org";
/// The number of accounts.
pub const ACCOUNTS: usize = 200;
/// An account's contacts are this many accounts before it, and as many after it.
const NEIGHBOURS: usize = 5;
/// The number of different words.
const VOCABULARY: f64 = 50_000.0;
/// Letters in about their English frequency.
const LETTERS: &[u8] = b"eeeeeetttttaaaaoooiiiinnnnssshhhrrrddllccuummwfgypbvk";

const RECEIPT_REQUEST: &str =
    "<request xmlns='urn:xmpp:receipts'/><markable xmlns='urn:xmpp:chat-markers:0'/>";
const RECEIPTS: [&str; 2] = [
    "received xmlns='urn:xmpp:receipts'",
    "displayed xmlns='urn:xmpp:chat-markers:0'",
];
const ACTIVE: &str = "<active xmlns='http://jabber.org/protocol/chatstates'/>";
const STORE: &str = "<store xmlns='urn:xmpp:hints'/>";
const OMEMO: &str = "eu.siacs.conversations.axolotl";
/// The version and first field of a Signal message, which is what an OMEMO key element holds.
const KEY_PREFIX: [u8; 4] = [0x33, 0x0a, 0x21, 0x05];
const KEY_BYTES: usize = 98;

/// What a message carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    /// Readable text.
    Plain,
    /// The same text encrypted for each device of both accounts (XEP-0384).
    Omemo,
    /// A delivery receipt (XEP-0184) or a read marker (XEP-0333). Clients ask for these to be archived too.
    Receipt,
}

impl Content {
    /// For the name of a row.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Omemo => "OMEMO",
            Self::Receipt => "receipt",
        }
    }
}

/// The kind of traffic that fills an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conversation {
    /// Messages from and to contacts, each with its receipt and read marker.
    Plain,
    Omemo,
    /// Messages from all accounts, of which a few write most.
    Room,
}

/// A stanza as an archive stores it.
pub struct Archived {
    pub peer: String,
    pub peer_resource: Option<String>,
    pub xml: String,
    /// The searchable text.
    pub text: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Client {
    Conversations,
    Monal,
    Gajim,
    Dino,
}

impl Client {
    /// The body of its encrypted messages.
    fn fallback(self) -> &'static str {
        match self {
            Self::Conversations => {
                "I sent you an OMEMO encrypted message but your client doesn’t seem to support that. \
                 Find more information on https://conversations.im/omemo"
            }
            Self::Gajim => {
                "You received a message encrypted with OMEMO but your client doesn't support OMEMO."
            }
            Self::Monal | Self::Dino => "[This message is OMEMO encrypted]",
        }
    }
}

/// An account and its connected client.
pub struct User {
    /// The localpart.
    pub name: String,
    /// The resource of the client.
    pub resource: String,
    client: Client,
    /// One to three OMEMO device IDs. The first is that of the client.
    devices: Vec<usize>,
}

impl User {
    fn new(index: usize, random: &mut Random) -> Self {
        let (client, prefix, digits) = match index % 5 {
            0 => (Client::Monal, "Monal-iOS", 8),
            1 => (Client::Gajim, "gajim", 8),
            2 => (Client::Dino, "dino", 8),
            _ => (Client::Conversations, "Conversations", 10),
        };
        let suffix = format!("{:016x}", random.number());
        Self {
            name: format!("{}.{}", letters(random, 5), letters(random, 3 + index % 7)),
            resource: format!("{prefix}.{}", &suffix[..digits]),
            client,
            devices: (0..=index % 3).map(|_| random.below(1 << 31)).collect(),
        }
    }
}

/// Generates messages between contacts.
pub struct Traffic {
    /// All accounts.
    pub users: Vec<User>,
    random: Random,
}

impl Traffic {
    /// Starts the sequence of messages from its beginning.
    pub fn new() -> Self {
        let mut random = Random::new(0);
        let users = (0..ACCOUNTS).map(|index| User::new(index, &mut random));
        let users = users.collect();
        Self { users, random }
    }

    /// The bare JIDs in an account's roster.
    pub fn contacts(&self, account: usize) -> Vec<String> {
        let jid = |number| format!("{}@{HOST}", self.users[contact(account, number)].name);
        (0..2 * NEIGHBOURS).map(jid).collect()
    }

    /// The next message, and the account that sends it.
    pub fn message(&mut self, content: Content) -> (usize, String) {
        let random = &mut self.random;
        // Accounts differ in activity, so that their index pages do not all split at the same time.
        let sender = random.below(ACCOUNTS).min(random.below(ACCOUNTS * 2));
        let from = &self.users[sender];
        let to = &self.users[contact(sender, random.below(2 * NEIGHBOURS))];
        let id = uuid(random, from.client);
        let mut address = format!("{}@{HOST}", to.name);
        let children = match content {
            Content::Plain => format!("<body>{}</body>{RECEIPT_REQUEST}", text(random)),
            Content::Omemo => encrypted(random, from, to) + RECEIPT_REQUEST,
            Content::Receipt => {
                address = format!("{address}/{}", to.resource);
                let element = *random.pick(&RECEIPTS);
                format!("<{element} id='{}'/>{STORE}", uuid(random, to.client))
            }
        };
        (
            sender,
            stanza(from, &format!("to='{address}'"), &id, content, children),
        )
    }

    /// The stanzas that the next message adds to an account's archive.
    pub fn archived(&mut self, account: usize, conversation: Conversation) -> Vec<Archived> {
        let random = &mut self.random;
        let is_room = conversation == Conversation::Room;
        let peer = if is_room {
            zipf(random, ACCOUNTS as f64)
        } else {
            contact(account, random.below(2 * NEIGHBOURS))
        };
        let peer = &self.users[peer];
        let own = &self.users[account];
        let [from, to] = if is_room || random.below(2) == 0 {
            [peer, own]
        } else {
            [own, peer]
        };
        let archived = |xml: String, text: Option<String>| Archived {
            peer: format!("{}@{HOST}", peer.name),
            peer_resource: xml.contains(&peer.resource).then(|| peer.resource.clone()),
            xml,
            text,
        };
        let full = |user: &User| format!("{}@{HOST}/{}", user.name, user.resource);

        let id = uuid(random, from.client);
        let text = (conversation != Conversation::Omemo).then(|| text(random));
        let body = match &text {
            Some(text) => format!("<body>{text}</body>"),
            None => encrypted(random, from, to),
        };
        let addresses = format!("from='{}' to='{}@{HOST}'", full(from), to.name);
        let mut all = vec![archived(
            stanza(
                from,
                &addresses,
                &id,
                Content::Plain,
                body + RECEIPT_REQUEST,
            ),
            text,
        )];
        if is_room {
            return all;
        }

        let addresses = format!("from='{}' to='{}'", full(to), full(from));
        for element in RECEIPTS {
            let children = format!("<{element} id='{id}'/>{STORE}");
            all.push(archived(
                stanza(
                    to,
                    &addresses,
                    &uuid(random, to.client),
                    Content::Receipt,
                    children,
                ),
                None,
            ));
        }
        all
    }
}

fn stanza(
    from: &User,
    addresses: &str,
    id: &str,
    content: Content,
    mut children: String,
) -> String {
    // Conversations uses an origin-id only in some rooms.
    if from.client != Client::Conversations {
        if content != Content::Receipt {
            children.push_str(ACTIVE);
        }
        children.push_str(&format!("<origin-id xmlns='urn:xmpp:sid:0' id='{id}'/>"));
    }
    format!("<message {addresses} type='chat' id='{id}'>{children}</message>")
}

fn contact(account: usize, number: usize) -> usize {
    let offset = number + usize::from(number >= NEIGHBOURS);
    (account + ACCOUNTS - NEIGHBOURS + offset) % ACCOUNTS
}

fn letters(random: &mut Random, count: usize) -> String {
    (0..count)
        .map(|_| char::from(*random.pick(LETTERS)))
        .collect()
}

/// The word of this rank in the vocabulary, from 1. Common words are short.
pub fn word(rank: usize) -> String {
    let length = 2 + rank.ilog2() as usize * 2 / 5 + rank % 2;
    letters(&mut Random::new(rank as u64), length)
}

/// A number from 1 to below `end` by Zipf's law: its probability falls in proportion to its size.
pub fn zipf(random: &mut Random, end: f64) -> usize {
    end.powf(random.below(1 << 30) as f64 / f64::from(1 << 30)) as usize
}

/// A sentence of 1 to 39 words, ten on average.
pub fn text(random: &mut Random) -> String {
    let words = (0..zipf(random, 40.0)).map(|_| word(zipf(random, VOCABULARY)));
    let mut text = words.collect::<Vec<_>>().join(" ");
    text[..1].make_ascii_uppercase();
    text + *random.pick(&["", ".", "?", "!", " 🙂"])
}

fn uuid(random: &mut Random, client: Client) -> String {
    let hex = format!("{:016x}{:016x}", random.number(), random.number());
    let variant = *random.pick(&['8', '9', 'a', 'b']);
    let (a, b, c, d) = (&hex[..8], &hex[8..12], &hex[13..16], &hex[17..20]);
    let id = format!("{a}-{b}-4{c}-{variant}{d}-{}", &hex[20..]);
    match client {
        Client::Monal => id.to_uppercase(),
        _ => id,
    }
}

/// Base64 of `length` bytes, which are random after the prefix.
fn ciphertext(random: &mut Random, prefix: &[u8], length: usize) -> String {
    let mut bytes = prefix.to_vec();
    bytes.resize_with(length, || random.below(256) as u8);
    BASE64.encode(bytes)
}

fn encrypted(random: &mut Random, from: &User, to: &User) -> String {
    let mut keys = String::new();
    for device in to.devices.iter().chain(&from.devices[1..]) {
        let key = ciphertext(random, &KEY_PREFIX, KEY_BYTES);
        keys.push_str(&format!("<key rid='{device}'>{key}</key>"));
    }
    let (iv, length) = (ciphertext(random, &[], 12), text(random).len());
    format!(
        "<encrypted xmlns='{OMEMO}'><header sid='{}'>{keys}<iv>{iv}</iv></header><payload>{}</payload></encrypted>\
         <body>{}</body>{STORE}<encryption xmlns='urn:xmpp:eme:0' name='OMEMO' namespace='{OMEMO}'/>",
        from.devices[0],
        ciphertext(random, &[], length),
        from.client.fallback(),
    )
}

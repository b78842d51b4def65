//! The rooms' owner changes affiliations continuously. A confirmed change must survive any fault; an unconfirmed one may or may
//! not take effect.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};

use super::channel::{self, Endpoints, LoginOptions};
use super::record::is_outcome_unknown;
use crate::load::connection::Connection;
use crate::load::scanner::{attribute, text_after};

/// The affiliations that each person cycles through.
const AFFILIATIONS: [&str; 3] = ["member", "admin", "none"];
/// The pause between changes, and between connection attempts.
const PAUSE: Duration = Duration::from_millis(50);
/// The timeout for a response, after which the stream is abandoned.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// The id of the next request.
static NEXT_ID: AtomicU64 = AtomicU64::new(0);

/// The account that created the rooms.
pub struct Owner {
    pub endpoints: Endpoints,
    pub account: u32,
    /// Addresses of the rooms, by their numbers.
    pub rooms: Vec<(u32, String)>,
    /// The JIDs whose affiliations it changes.
    pub people: Vec<String>,
    /// Set when it must stop.
    pub stop: Arc<AtomicBool>,
}

/// The expected affiliation lists.
#[derive(Default, Clone)]
pub struct Lists {
    /// A person's allowed affiliations in a room: the last confirmed one, and any unconfirmed ones since.
    allowed: BTreeMap<(u32, String), Vec<String>>,
    /// The history of a person's changes in a room, for error reports.
    histories: BTreeMap<(u32, String), Vec<String>>,
    requested: usize,
    /// Changes that were answered with success.
    pub answered: usize,
    /// Confirmed changes that were lost.
    pub lost_affiliation_changes: Vec<String>,
}

/// The affiliations in one room, by JID.
pub type Listed = HashMap<String, String>;

/// An affiliation with its reason, which identifies the change.
pub fn affiliation_with_reason(affiliation: &str, reason: Option<&str>) -> String {
    match affiliation {
        "none" => "none".to_owned(),
        _ => format!("{affiliation} by {}", reason.unwrap_or_default()),
    }
}

impl Lists {
    /// Checks a room's lists against the allowed values, and expects the listed ones from now on.
    pub fn check_room(&mut self, room: u32, listed: &Listed) {
        let in_room = self
            .allowed
            .iter_mut()
            .filter(|((number, _), _)| *number == room);
        for (key @ (_, person), allowed) in in_room {
            let actual = listed.get(person).cloned();
            let actual = actual.unwrap_or_else(|| affiliation_with_reason("none", None));
            if !allowed.contains(&actual) {
                let history = self
                    .histories
                    .get(key)
                    .map_or(String::new(), |all| all.join("; "));
                let finding = format!(
                    "{person} is {actual} in room {room}, not one of {allowed:?}: {history}"
                );
                self.lost_affiliation_changes.push(finding);
            }
            *allowed = vec![actual];
        }
    }
}

impl Owner {
    /// Changes affiliations until `stop` is set.
    pub async fn run(self) -> Lists {
        let login_options = LoginOptions {
            resource: "owner",
            management: false,
            carbons: false,
            priority: None,
        };
        let mut lists = Lists::default();
        while !self.stop.load(Ordering::Relaxed) {
            let opened = channel::open(&self.endpoints, self.account, &login_options, None).await;
            if let Ok(mut channel) = opened {
                // This returns when the stream ends or the lists cannot be read. The next attempt checks them again.
                let _ = self.work(&mut channel.connection, &mut lists).await;
            }
            tokio::time::sleep(PAUSE).await;
        }
        lists
    }

    /// Checks the lists first, because the server may have crashed since the last response.
    async fn work(&self, connection: &mut Connection, lists: &mut Lists) -> Result<()> {
        for (room, address) in &self.rooms {
            let listed = read(connection, address).await?;
            lists.check_room(*room, &listed);
        }
        while !self.stop.load(Ordering::Relaxed) {
            self.change(connection, lists).await?;
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Gives the next person in the next room the next affiliation.
    async fn change(&self, connection: &mut Connection, lists: &mut Lists) -> Result<()> {
        let turn = lists.requested;
        lists.requested += 1;
        let (room, address) = &self.rooms[turn % self.rooms.len()];
        let turn = turn / self.rooms.len();
        let person = &self.people[turn % self.people.len()];
        let affiliation = AFFILIATIONS[turn / self.people.len() % AFFILIATIONS.len()];
        let reason = format!("change {}", lists.requested);
        let new = affiliation_with_reason(affiliation, Some(&reason));
        let none = || vec![affiliation_with_reason("none", None)];
        let allowed = lists.allowed.entry((*room, person.clone()));
        let allowed = allowed.or_insert_with(none);
        allowed.push(new.clone());
        let item = format!(
            "<item jid='{person}' affiliation='{affiliation}'><reason>{reason}</reason></item>"
        );
        let answer = ask(connection, address, "set", &item).await;
        let outcome = match &answer {
            Ok(answer) if attribute(answer, "type") == Some("result") => {
                *allowed = vec![new];
                lists.answered += 1;
                return Ok(());
            }
            Ok(error) => {
                allowed.pop_if(|_| !is_outcome_unknown(error));
                String::from_utf8_lossy(error).into_owned()
            }
            Err(error) => error.to_string(),
        };
        let history = lists.histories.entry((*room, person.clone()));
        history.or_default().push(format!("{reason}: {outcome}"));
        answer.map(drop)
    }
}

/// Reads a room's affiliation lists.
async fn read(connection: &mut Connection, room: &str) -> Result<Listed> {
    let mut listed = Listed::new();
    for affiliation in AFFILIATIONS.into_iter().filter(|one| *one != "none") {
        let item = format!("<item affiliation='{affiliation}'/>");
        let answer = ask(connection, room, "get", &item).await?;
        let is_list = attribute(&answer, "type") == Some("result");
        ensure!(is_list, "{}", String::from_utf8_lossy(&answer));
        let starts: Vec<usize> = memchr::memmem::find_iter(&answer, "<item ").collect();
        let ends = starts.iter().skip(1).copied().chain([answer.len()]);
        for item in starts.iter().zip(ends).map(|(from, to)| &answer[*from..to]) {
            let actual = affiliation_with_reason(affiliation, text_after(item, "<reason"));
            listed.extend(attribute(item, "jid").map(|jid| (jid.to_owned(), actual)));
        }
    }
    Ok(listed)
}

async fn ask(connection: &mut Connection, room: &str, kind: &str, item: &str) -> Result<Vec<u8>> {
    // A cluster member that crashes after responding causes a second response, which must not match the next request.
    let id = NEXT_ID.fetch_add(1, Ordering::Relaxed).to_string();
    connection.push(&format!(
        "<iq type='{kind}' id='{id}' to='{room}'><query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query></iq>"
    ));
    let is_answer =
        |element: &[u8]| element.starts_with(b"<iq") && attribute(element, "id") == Some(&id);
    tokio::time::timeout(ANSWER_TIMEOUT, connection.wait_for(is_answer)).await?
}

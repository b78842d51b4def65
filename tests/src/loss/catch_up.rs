//! The archive queries with which a Bind 2 client catches up (XEP-0386 §3.2, XEP-0313 §4).

use super::channel::Endpoints;
use super::crowd::SENDERS;
use super::receiver::ReceiverBehaviour;
use crate::load::connection::Connection;
use crate::load::scanner::{attribute, text_after};

const QUERY_ID: &str = "catch-up";
/// Few enough that sessions also end between two pages.
const PAGE_MESSAGES: u32 = 25;

/// How much of its archive a client fetches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Share {
    /// Everything that it has not fetched before.
    All,
    /// Only the messages of every other sender, which leaves gaps throughout the archive.
    Half,
    /// It sends no query.
    Nothing,
}

/// A query that each new session continues.
#[derive(Debug, Clone, Default)]
struct Query {
    /// The data form with its filter.
    form: String,
    /// The last archive ID that it has returned.
    last: Option<String>,
}

/// A client's progress through its archive.
#[derive(Debug, Clone)]
pub struct CatchUp {
    queries: Vec<Query>,
    /// The query that this session is at.
    current: usize,
    is_waiting: bool,
}

impl CatchUp {
    /// The queries for a receiver with this behaviour. Most behaviours have none.
    pub fn new(behaviour: ReceiverBehaviour, endpoints: &Endpoints) -> Self {
        let with = |sender| Query {
            form: format!(
                "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'>\
                 <value>urn:xmpp:mam:2</value></field><field var='with'><value>{}</value></field></x>",
                endpoints.jid(sender)
            ),
            last: None,
        };
        let queries = match behaviour {
            ReceiverBehaviour::Bind2(Share::All) => vec![Query::default()],
            ReceiverBehaviour::Bind2(Share::Half) => (0..SENDERS).step_by(2).map(with).collect(),
            _ => Vec::new(),
        };
        Self {
            queries,
            current: 0,
            is_waiting: false,
        }
    }

    /// Starts the queries for a new session.
    pub fn begin(&mut self) {
        (self.current, self.is_waiting) = (0, false);
    }

    /// Requests the next page, unless one is awaited. Returns false once all queries are complete.
    pub fn ask(&mut self, connection: &mut Connection) -> bool {
        let Some(Query { form, last }) = self.queries.get(self.current) else {
            return false;
        };
        if !std::mem::replace(&mut self.is_waiting, true) {
            let after = last.as_ref().map(|id| format!("<after>{id}</after>"));
            connection.push_stanza(&format!(
                "<iq type='set' id='{QUERY_ID}'><query xmlns='urn:xmpp:mam:2'>{form}\
                 <set xmlns='http://jabber.org/protocol/rsm'><max>{PAGE_MESSAGES}</max>{}</set></query></iq>",
                after.unwrap_or_default()
            ));
        }
        true
    }

    /// Notes the end of a page, if this stanza is one. After an error, the next session starts that query from the beginning.
    pub fn note(&mut self, stanza: &[u8]) {
        let is_answer = stanza.starts_with(b"<iq") && attribute(stanza, "id") == Some(QUERY_ID);
        let Some(query) = self.queries.get_mut(self.current).filter(|_| is_answer) else {
            return;
        };
        let has_failed = attribute(stanza, "type") != Some("result");
        let last = text_after(stanza, "<last").map(str::to_owned);
        if has_failed || last.is_some() {
            query.last = last;
        }
        self.current += usize::from(has_failed || attribute(stanza, "complete") == Some("true"));
        self.is_waiting = false;
    }
}

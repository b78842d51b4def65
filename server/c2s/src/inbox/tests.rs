//! Tests of the order in which an inbox starts and completes stanzas.

use std::task::Waker;

use bytes::Bytes;

use super::lanes::ROOM_LANES;
use super::*;

const BOB: &str = "bob@h";
const HALL: &str = "hall@rooms.h";
const YARD: &str = "yard@rooms.h";

fn presence(id: &str, room: &str) -> String {
    format!("<presence id='{id}' to='{room}/anna'/>")
}

fn message(id: &str, to: &str) -> String {
    format!("<message id='{id}' to='{to}'/>")
}

fn query(id: &str, to: &str) -> String {
    format!("<iq type='get' id='{id}' to='{to}'><query xmlns='urn:example'/></iq>")
}

/// An inbox whose stanzas are in progress until the test finishes them.
#[derive(Default)]
struct Bench {
    inbox: Inbox,
    /// The senders that finish the started stanzas, each with the stanza's id.
    started: Vec<(String, oneshot::Sender<Stored>)>,
}

impl Bench {
    fn with(stanzas: &[String]) -> Bench {
        let sender = eider_xmpp::jid::Jid::parse("anna@h/phone").unwrap();
        let mut bench = Bench::default();
        for xml in stanzas {
            let stanza = Stanza::parse_stored(Bytes::from(xml.clone())).unwrap();
            let scope = Scope::of(&stanza, &sender, |to| to.domain() == "rooms.h");
            bench.inbox.push(stanza, scope, true, None);
        }
        bench
    }

    /// Starts all that may start, and returns their ids.
    fn start(&mut self) -> Vec<String> {
        let mut ids = Vec::new();
        while let Some((entry, _)) = self.inbox.startable() {
            let (finish, finished) = oneshot::channel();
            entry.state = match entry.stanza.kind() {
                Kind::Message => State::Committing(finished),
                _ => State::Running(Box::pin(async move {
                    let _ = finished.await;
                    StepOutcome::Done
                })),
            };

            let id = entry.stanza.id().unwrap_or_default().into_owned();
            ids.push(id.clone());
            self.started.push((id, finish));
        }
        ids
    }

    /// Finishes a stanza, and returns the ids of those that start because of it.
    fn finish(&mut self, id: &str) -> Vec<String> {
        let index = self.started.iter().position(|(other, _)| other == id);
        let (_, finish) = self.started.remove(index.unwrap());
        let _ = finish.send(Ok(None));

        let mut cx = Context::from_waker(Waker::noop());
        while self.inbox.poll_lanes(&mut cx).is_some() {}
        self.start()
    }

    fn complete(&mut self) -> usize {
        std::iter::from_fn(|| self.inbox.pop_handled()).count()
    }
}

#[test]
fn a_room_holds_up_only_its_own_stanzas_and_the_count() {
    let mut bench = Bench::with(&[
        presence("join", HALL),
        message("hello", HALL),
        query("history", HALL),
        presence("other room", YARD),
        query("roster", "anna@h"),
        message("chat", BOB),
    ]);
    assert_eq!(bench.start(), ["join", "other room", "roster"]);
    assert_eq!(bench.finish("roster"), ["chat"]);
    assert!(bench.finish("chat").is_empty() && bench.finish("other room").is_empty());
    assert_eq!(bench.complete(), 0);
    assert_eq!(bench.inbox.counted(), 6);

    assert_eq!(bench.finish("join"), ["hello"]);
    assert_eq!(bench.complete(), 1);
    assert_eq!(bench.finish("hello"), ["history"]);
    assert!(bench.finish("history").is_empty());
    assert_eq!(bench.complete(), 5);
    assert!(bench.inbox.is_empty());
}

#[test]
fn stanzas_for_rooms_wait_for_the_general_lane() {
    let mut bench = Bench::with(&[
        query("request", "h"),
        message("chat", BOB),
        message("hello", YARD),
        presence("join", HALL),
    ]);
    assert_eq!(bench.start(), ["request"]);
    assert_eq!(bench.finish("request"), ["chat", "hello"]);
    assert_eq!(bench.finish("chat"), ["join"]);
}

#[test]
fn a_stanza_that_concerns_everything_passes_no_room() {
    for stanza in [
        "<presence id='all' type='unavailable'/>".to_owned(),
        "<iq id='all' type='set'><block xmlns='urn:xmpp:blocking'/></iq>".to_owned(),
        "<iq id='all' type='set'><query xmlns='jabber:iq:privacy'/></iq>".to_owned(),
        query("all", "anna@h/phone"),
    ] {
        let mut bench = Bench::with(&[presence("first", HALL), stanza, presence("last", YARD)]);
        assert_eq!(bench.start(), ["first"]);
        assert_eq!(bench.finish("first"), ["all"]);
        assert_eq!(bench.finish("all"), ["last"]);
    }
}

#[test]
fn a_ping_waits_for_the_messages_to_a_room_and_holds_up_nothing() {
    let ping = |id| format!("<iq type='get' id='{id}' to='h'><ping xmlns='urn:xmpp:ping'/></iq>");
    let mut bench = Bench::with(&[
        presence("join", HALL),
        ping("alive"),
        message("hello", HALL),
        ping("stored"),
        message("chat", BOB),
    ]);
    assert_eq!(bench.start(), ["join", "alive"]);
    assert_eq!(bench.finish("alive"), ["chat"]);
    assert!(bench.finish("chat").is_empty());
    assert_eq!(bench.finish("join"), ["hello"]);
    assert_eq!(bench.finish("hello"), ["stored"]);
}

#[test]
fn many_rooms_share_the_lanes_and_each_keeps_its_order() {
    let room = |number: usize| format!("r{number}@rooms.h");
    let mut stanzas: Vec<String> = (0..ROOM_LANES + 2)
        .map(|number| presence(&number.to_string(), &room(number)))
        .collect();
    let last = ROOM_LANES + 1;
    stanzas.extend([message("hello", &room(last)), message("chat", BOB)]);
    let mut bench = Bench::with(&stanzas);

    let started = bench.start();
    assert_eq!(started.len(), ROOM_LANES + 1);
    assert_eq!(started[ROOM_LANES], "chat");
    assert_eq!(bench.finish("1"), [last.to_string()]);
    assert_eq!(bench.finish(&last.to_string()), ["hello"]);
}

/// The kinds of the stanzas that start, in order, when two messages are held and then `event` happens.
fn started_after(event: impl FnOnce(&mut Inbox)) -> Vec<Kind> {
    let mut inbox = Inbox::default();
    inbox.push_held(Stanza::empty(Kind::Message), Scope::General);
    inbox.push_held(Stanza::empty(Kind::Message), Scope::General);
    event(&mut inbox);
    let mut started = Vec::new();
    while let Some((entry, _)) = inbox.startable() {
        started.push(entry.stanza.kind());
        entry.state = State::Handled;
    }
    started
}

#[test]
fn held_stanzas_start_as_soon_as_anything_else_follows() {
    let both = [Kind::Message, Kind::Message];
    assert_eq!(started_after(|_| ()), []);
    assert_eq!(started_after(Inbox::release), both);
    assert_eq!(
        started_after(|inbox| inbox.push_end(SessionEnd::Closed)),
        both
    );
    let with_iq =
        started_after(|inbox| inbox.push(Stanza::empty(Kind::Iq), Scope::General, true, None));
    assert_eq!(with_iq, [Kind::Message, Kind::Message, Kind::Iq]);
}

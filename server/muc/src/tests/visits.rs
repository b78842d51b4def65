//! Tests what a room does for a client whose session has changed, and what it keeps of forwarded requests.

use eider_core::sessions::remote_sessions::placeholder_session;
use eider_core::sessions::step::Step;

use super::*;
use crate::forwarded_requests::ForwardedRequests;
use crate::read_position::DeliveryState;
use crate::rejoin::SeatReport;

fn join(bench: &mut Bench, session: &Arc<SessionHandle>, nick: &str) -> Vec<Delivered> {
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    bench.ask(
        session,
        &format!("<presence to='{ROOM}/{nick}'>{x}</presence>"),
    )
}

fn leave(bench: &mut Bench, session: &Arc<SessionHandle>, nick: &str) -> Vec<Delivered> {
    bench.ask(
        session,
        &format!("<presence type='unavailable' to='{ROOM}/{nick}'/>"),
    )
}

fn report(session: &Arc<SessionHandle>, nick: &str, step: Step) -> SeatReport {
    SeatReport {
        session: session.clone(),
        address: format!("{ROOM}/{nick}").parse().expect("a JID"),
        position: 0,
        step: Some(step),
    }
}

/// The presence that a client got: each nickname, with a minus sign if it is unavailable.
fn presences<'a>(stanzas: impl Iterator<Item = &'a Stanza>) -> Vec<String> {
    let presences = stanzas.filter(|stanza| stanza.kind() == eider_xmpp::stanza::Kind::Presence);
    let describe = |stanza: &Stanza| {
        let sign = if stanza.type_attr().is_some() {
            "-"
        } else {
            ""
        };
        let nick = stanza.from().and_then(|from| from.resource());
        format!("{sign}{}", nick.expect("a nick"))
    };
    presences.map(describe).collect()
}

fn seen_by(delivered: &[Delivered], jid: &str) -> Vec<String> {
    let own = delivered.iter().filter(|one| one.to == jid);
    presences(own.map(|one| &one.stanza))
}

#[test]
fn a_report_adds_no_occupant() {
    let mut bench = Bench::new(RoomConfig::default(), &[]);
    let Effects(effects) = bench
        .room
        .reattach(&report(&client("anna@x/1"), "anna", Step::FIRST));

    assert!(bench.room.occupants.is_empty());
    assert!(
        matches!(&effects[..], [Effect::Send(_, gone)] if crate::is_unavailable_presence(gone))
    );
}

#[test]
fn a_session_that_has_moved_gets_only_what_it_has_missed() {
    let mut bench = Bench::new(RoomConfig::default(), &[]);
    let [anna, bert, carl] = ["anna@x/1", "bert@x/1", "carl@x/1"].map(client);
    for (session, nick) in [(&anna, "anna"), (&bert, "bert"), (&carl, "carl")] {
        join(&mut bench, session, nick);
    }
    leave(&mut bench, &bert, "bert");
    let received = bench.room.live_position().step;
    leave(&mut bench, &carl, "carl");

    // The report names a nickname that is out of date.
    let moved = client("anna@x/1");
    bench.room.reattach(&report(&moved, "anne", received));
    let state = bench.room.delivery_state(moved.key);
    assert_eq!(state, Some(DeliveryState::Inactive(received)));
    let missed = bench.room.missed_broadcasts(moved.key, received);
    let missed = missed.expect("she is inside");
    assert_eq!(
        presences(missed.iter().map(|(_, stanza)| stanza)),
        ["-carl"]
    );
}

#[test]
fn a_client_that_is_behind_gets_its_own_change_of_nickname_only_once() {
    let mut bench = Bench::new(RoomConfig::default(), &[]);
    let anna = client("anna@x/1");
    join(&mut bench, &anna, "anna");
    let received = bench.room.live_position().step;

    let delivered = bench.ask(&anna, &format!("<presence to='{ROOM}/anne'/>"));
    assert_eq!(seen_by(&delivered, "anna@x/1"), ["-anna", "anne"]);
    let missed = bench.room.missed_broadcasts(anna.key, received);
    let missed = missed.expect("she is inside");
    assert_eq!(presences(missed.iter().map(|(_, stanza)| stanza)), ["anne"]);
}

#[test]
fn a_new_session_ends_the_visit_of_its_predecessor() {
    let mut bench = Bench::new(RoomConfig::default(), &[]);
    join(&mut bench, &client("anna@x/1"), "anna");
    join(&mut bench, &client("bert@x/1"), "old");

    let delivered = join(&mut bench, &client("bert@x/1"), "new");
    assert_eq!(seen_by(&delivered, "anna@x/1"), ["-old", "new"]);
    assert_eq!(bench.room.occupants.clients_len(), 2);
}

#[test]
fn a_session_that_has_not_reported_can_leave() {
    let mut bench = Bench::new(RoomConfig::default(), &[]);
    join(&mut bench, &client("anna@x/1"), "anna");
    let bert = client("bert@x/1");
    let absent = Arc::new(placeholder_session(bert.full.clone()));
    bench.add_client(&absent, "bert", Role::Participant);

    let delivered = leave(&mut bench, &bert, "bert");
    assert_eq!(seen_by(&delivered, "bert@x/1"), ["-bert"]);
    assert_eq!(seen_by(&delivered, "anna@x/1"), ["-bert"]);
}

#[test]
fn a_room_that_has_moved_passes_a_response_back_once() {
    let mut bench = Bench::new(RoomConfig::default(), &[]);
    let [anna, bert, carl] = ["anna@x/1", "bert@x/1", "carl@x/1"].map(client);
    for (session, nick) in [(&anna, "anna"), (&bert, "bert"), (&carl, "carl")] {
        bench.add_client(session, nick, Role::Participant);
    }
    let request = format!("<iq type='get' id='a.1' to='{ROOM}/bert'><query xmlns='urn:x'/></iq>");
    let forwarded = bench.ask(&anna, &request);
    let id = forwarded[0].stanza.id().expect("an id");
    bench.room.forwarded = ForwardedRequests::default();

    let response = format!("<iq type='result' id='{id}' to='{ROOM}/anna'/>");
    assert!(bench.ask(&carl, &response).is_empty(), "he was not asked");
    let passed = bench.ask(&bert, &response);
    assert_eq!(outcome(&passed, &anna), "result");
    assert_eq!(passed[0].stanza.id().as_deref(), Some("a.1"));
    assert!(bench.ask(&bert, &response).is_empty());
}

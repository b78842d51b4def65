//! Tests the rules of a large room at their real threshold.

use super::*;
use crate::large_rooms::{LARGE_ABOVE, MESSAGE_BURST, SMALL_UP_TO};
use crate::read_position::DeliveryState;
use crate::stored_steps::StoredSteps;
use crate::unloading::StoredOccupants;

type Session = Arc<SessionHandle>;

/// A large room. Its owner and the `early` occupants have joined while it was small.
struct Hall {
    bench: Bench,
    owner: Session,
    early: Vec<Session>,
}

fn bench(shows_jids: bool) -> Bench {
    let config = RoomConfig {
        shows_jids,
        ..RoomConfig::default()
    };
    let mut bench = Bench::new(config, &[("owner@x", Affiliation::Owner)]);
    bench.room.limits.occupants = u32::MAX;
    bench
}

/// The presence among these stanzas that is not the recipient's own, as `+nick` and `-nick`.
fn describe<'a>(to: &Session, stanzas: impl Iterator<Item = &'a Stanza>) -> Vec<String> {
    let presences = stanzas.filter(|stanza| stanza.kind() == eider_xmpp::stanza::Kind::Presence);
    let describe = |stanza: &Stanza| {
        let nick = stanza.from()?.resource()?;
        let sign = if stanza.type_attr().is_some() {
            '-'
        } else {
            '+'
        };
        (Some(nick) != to.bare.localpart()).then(|| format!("{sign}{nick}"))
    };
    presences.filter_map(describe).collect()
}

fn seen(to: &Session, delivered: &[Delivered]) -> Vec<String> {
    let own = delivered.iter().filter(|one| one.to == to.full.as_str());
    describe(to, own.map(|one| &one.stanza))
}

impl Hall {
    fn new(shows_jids: bool) -> Hall {
        let (mut bench, owner) = (bench(shows_jids), client("owner@x/1"));
        bench.add_client(&owner, "owner", Role::Moderator);
        let early = Vec::from_iter((0..LARGE_ABOVE).map(|n| client(&format!("e{n}@x/1"))));
        for (n, one) in early.iter().enumerate() {
            bench.add_client(one, &format!("e{n}"), Role::Participant);
        }
        bench.apply(Event::Tick);
        Hall {
            bench,
            owner,
            early,
        }
    }

    fn join(&mut self, nick: &str) -> (Session, Vec<Delivered>) {
        let from = client(&format!("{nick}@x/1"));
        let join = format!(
            "<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        );
        let delivered = self.bench.ask(&from, &join);
        (from, delivered)
    }

    fn leave(&mut self, who: &Session) -> Vec<Delivered> {
        self.bench.ask(
            who,
            &format!("<presence to='{ROOM}/x' type='unavailable'/>"),
        )
    }

    /// Sends a message without advancing the clock.
    fn say(&mut self, who: &Session, content: &str) -> Vec<Delivered> {
        self.bench.now -= 1_000_000;
        self.bench.ask(
            who,
            &format!("<message to='{ROOM}' type='groupchat' id='m'>{content}</message>"),
        )
    }

    fn set_role(&mut self, nick: &str, role: &str) -> Vec<Delivered> {
        let request = format!(
            "<iq type='set' id='q' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
             <item nick='{nick}' role='{role}'/></query></iq>"
        );
        self.bench.ask(&self.owner, &request)
    }

    /// Replaces the room with one that is built from its stored rows.
    fn reload(&mut self) {
        let old = &self.bench.room;
        let rows = StoredOccupants::of(old, old.live_position()).occupants;
        let sessions = old.occupants.clients().map(|(_, one)| one.handle.clone());
        let readmitted = Vec::from_iter(sessions.zip(&rows));
        let mut new = bench(old.config.shows_jids);
        for (session, row) in &readmitted {
            new.add_client(
                session,
                &row.nick,
                Role::from_name(&row.role).expect("a role"),
            );
        }
        new.room.load_acquaintances(&readmitted);
        new.room
            .load_steps(StoredSteps::default(), Timestamp(self.bench.now));
        self.bench = new;
    }
}

#[test]
fn a_join_and_a_departure_reach_only_the_moderators() {
    let mut hall = Hall::new(false);
    let (anna, joined) = hall.join("anna");
    assert_eq!(seen(&anna, &joined), ["+owner"]);
    assert_eq!(seen(&hall.owner, &joined), ["+anna"]);
    // The other two are her own presence and the subject.
    assert_eq!(joined.len(), 4);

    let status = format!("<presence to='{ROOM}/e0'><show>away</show></presence>");
    assert_eq!(hall.bench.ask(&hall.early[0], &status).len(), 2);
    assert!(seen(&hall.early[0].clone(), &hall.say(&anna, "<body>hi</body>")).is_empty());
    let left = hall.leave(&anna);
    assert_eq!(
        (left.len(), seen(&hall.owner, &left)),
        (2, vec!["-anna".to_owned()])
    );
}

#[test]
fn those_who_know_an_occupant_learn_her_new_nickname_and_her_departure() {
    for must_reload in [false, true] {
        let mut hall = Hall::new(true);
        let [first, second] = [0, 1].map(|n| hall.early[n].clone());
        let [anna, bert, carl] = ["anna", "bert", "carl"].map(|nick| hall.join(nick).0);
        let said = hall.say(&anna, "<body>one</body>");
        let to_bert = said.iter().filter(|one| one.to == bert.full.as_str());
        let has_body =
            Vec::from_iter(to_bert.map(|one| one.stanza.has("body", eider_xmpp::ns::CLIENT)));
        assert_eq!(has_body, [false, true]);
        if must_reload {
            hall.reload();
        }

        let dora = hall.join("dora").0;
        let said = hall.say(&anna, "<body>two</body>");
        assert!(seen(&bert, &said).is_empty());
        assert_eq!(seen(&dora, &said), ["+anna"]);

        let emil = hall.join("emil").0;
        let renamed = hall
            .bench
            .ask(&anna, &format!("<presence to='{ROOM}/zoe'/>"));
        assert_eq!(seen(&dora, &renamed), ["-anna", "+zoe"]);
        let left = [&anna, &carl, &first].map(|one| hall.leave(one));
        let left = Vec::from_iter(left.into_iter().flatten());
        assert_eq!(seen(&second, &left), ["-zoe", "-e0"]);
        assert_eq!(seen(&dora, &left), ["-zoe"]);
        assert!(seen(&emil, &renamed).is_empty() && seen(&emil, &left).is_empty());
    }
}

#[test]
fn a_room_that_shrinks_announces_everybody() {
    let mut hall = Hall::new(false);
    let [anna, bert] = ["anna", "bert"].map(|nick| hall.join(nick).0);
    while hall.bench.room.occupants.len() > SMALL_UP_TO + 1 {
        let one = hall.early.pop().expect("an occupant");
        assert!(seen(&anna, &hall.leave(&one)).is_empty());
    }

    let last = hall.early.pop().expect("an occupant");
    let mut announced = seen(&anna, &hall.leave(&last));
    announced.retain(|one| one.starts_with('+'));
    // She knew the owner and herself.
    assert_eq!(announced.len(), SMALL_UP_TO - 2);
    assert_eq!(seen(&anna, &hall.leave(&bert)), ["-bert"]);
}

#[test]
fn a_moderator_knows_everybody_for_as_long_as_she_is_one() {
    let mut hall = Hall::new(false);
    let [anna, bert] = ["anna", "bert"].map(|nick| hall.join(nick).0);
    let promoted = hall.set_role("anna", "moderator");
    assert_eq!(seen(&anna, &promoted).len(), LARGE_ABOVE + 2);
    assert_eq!(seen(&bert, &promoted), ["+anna"]);

    // She is inactive while Bert leaves.
    let step = hall.bench.room.live_position().step;
    hall.bench
        .room
        .set_delivery_state(anna.key, DeliveryState::Inactive(step));
    hall.leave(&bert);
    let carl = hall.join("carl").0;
    let demoted = hall.set_role("anna", "participant");
    let gone = seen(&anna, &demoted);
    assert_eq!(gone.len(), LARGE_ABOVE + 2);
    assert!(gone.contains(&"-bert".to_owned()) && gone.iter().all(|one| one.starts_with('-')));
    assert_eq!(seen(&carl, &hall.leave(&anna)), ["-anna"]);
}

#[test]
fn a_passing_crowd_costs_an_inactive_occupant_nothing() {
    let mut hall = Hall::new(false);
    let anna = hall.join("anna").0;
    let since = hall.bench.room.live_position().step;
    hall.join("bert");
    hall.leave(&anna);
    let missed = |hall: &Hall, who: &Session| {
        let missed = hall.bench.room.missed_broadcasts(who.key, since)?;
        Some(describe(who, missed.iter().map(|(_, stanza)| stanza)))
    };
    assert_eq!(
        missed(&hall, &hall.owner).expect("notes"),
        ["+bert", "-anna"]
    );

    for n in 0..crate::read_position::NOTES_MAX {
        let one = hall.join(&format!("p{n}")).0;
        hall.leave(&one);
    }
    assert_eq!(missed(&hall, &hall.early[0]), Some(Vec::new()));
}

#[test]
fn ordinary_occupants_share_one_limit() {
    let mut hall = Hall::new(false);
    let (owner, writers) = (hall.owner.clone(), hall.early.clone());
    let send = |hall: &mut Hall, who: &Session, content: &str| {
        let delivered = hall.say(who, content);
        (outcome(&delivered, who), delivered.len())
    };
    let everybody = ("nothing".to_owned(), LARGE_ABOVE + 1);
    for writer in &writers[..MESSAGE_BURST as usize] {
        assert_eq!(send(&mut hall, writer, "<body>hi</body>"), everybody);
    }
    let late = &writers[LARGE_ABOVE - 1];
    assert_eq!(
        send(&mut hall, late, "<body>hi</body>"),
        ("resource-constraint".to_owned(), 1)
    );

    assert_eq!(send(&mut hall, &owner, "<body>hi</body>"), everybody);
    let retraction = "<retract xmlns='urn:xmpp:message-retract:1' id='m'/>";
    assert_eq!(send(&mut hall, late, retraction).0, "nothing");
    let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>";
    let position = hall.bench.position;
    assert_eq!(send(&mut hall, late, marker), ("nothing".to_owned(), 1));
    assert_eq!(hall.bench.position, position);
    assert_eq!(send(&mut hall, &owner, marker), everybody);

    hall.bench.now += 1_000_000;
    assert_eq!(send(&mut hall, late, "<body>hi</body>"), everybody);
}

//! The steps of a room's recent broadcasts, which are stored with its occupants. A room that is loaded again can therefore send
//! each client exactly what it has missed. Only the last step of each *topic* is stored: a nickname, the subject, or the settings.
//!
//! A topic is a row of the occupant list, with its step in place of an archive position. A list that Eider 0.4.0 has
//! stored has such rows only for departures, and without a step.

use std::collections::BTreeMap;

use bytes::Bytes;
use eider_core::sessions::step::Step;
use eider_storage::{Position, RoomOccupant};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Kind;

use crate::message::is_subject;
use crate::room::Frame;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// The presence or the departure of the occupant with this nickname.
    Nick(String),
    /// The same, if a large room has sent it only to its moderators.
    NickForModerators(String),
    Subject,
    /// A message from the room itself, which a client that has missed it gets as a change of the configuration.
    Settings,
    /// Not a broadcast: the steps up to this one are no longer known.
    Dropped,
    /// The same for the broadcasts to moderators, which no other client needs.
    DroppedForModerators,
}

/// What precedes the nickname in the key of a [`Topic::NickForModerators`].
const FOR_MODERATORS: &str = "#moderators/";

impl Topic {
    /// `None` for a broadcast that is replayed from the archive or not at all, such as a chat state.
    pub fn of(frame: &Frame) -> Option<Topic> {
        let stanza = &frame.forms.with_jid;
        match (stanza.kind(), stanza.from().and_then(Jid::resource)) {
            _ if frame.position.is_some() => None,
            (Kind::Presence, nick) if frame.audience.is_only_moderators() => {
                Some(Topic::NickForModerators(nick?.to_owned()))
            }
            (Kind::Presence, nick) => Some(Topic::Nick(nick?.to_owned())),
            _ if is_subject(stanza) => Some(Topic::Subject),
            (_, None) => Some(Topic::Settings),
            (_, Some(_)) => None,
        }
    }

    /// What follows the room's address in the key of its row.
    fn suffix(&self) -> String {
        match self {
            Topic::Nick(nick) => format!("/{nick}"),
            Topic::NickForModerators(nick) => format!("{FOR_MODERATORS}{nick}"),
            Topic::Subject => "#subject".to_owned(),
            Topic::Settings => "#settings".to_owned(),
            Topic::Dropped => "#dropped".to_owned(),
            Topic::DroppedForModerators => "#dropped-moderators".to_owned(),
        }
    }

    fn from_suffix(suffix: &str) -> Option<Topic> {
        if let Some(nick) = suffix.strip_prefix(FOR_MODERATORS) {
            return Some(Topic::NickForModerators(nick.to_owned()));
        }
        let nick = suffix.strip_prefix('/');
        let mut others = [
            Topic::Subject,
            Topic::Settings,
            Topic::Dropped,
            Topic::DroppedForModerators,
        ]
        .into_iter();
        nick.map(|nick| Topic::Nick(nick.to_owned()))
            .or_else(|| others.find(|topic| topic.suffix() == suffix))
    }

    pub fn row(&self, room: &BareJid, step: Step) -> RoomOccupant {
        // Eider 0.6.0 would take a row with an unknown key and a nickname for a client.
        let nick = match self {
            Topic::Nick(nick) => nick.clone(),
            _ => String::new(),
        };
        RoomOccupant {
            nick,
            sent_up_to: Position(step.0.cast_signed()),
            ..marker_row(format!("{room}{}", self.suffix()))
        }
    }
}

fn marker_row(jid: String) -> RoomOccupant {
    RoomOccupant {
        jid,
        nick: String::new(),
        role: String::new(),
        presence: Bytes::new(),
        sent_up_to: Position::default(),
        knows_occupants: true,
        arrival: 0,
        known_below: 1,
    }
}

/// Whether a row of the occupant list belongs to this module, and not to a client or a granted role.
pub fn is_step_row(room: &BareJid, row: &RoomOccupant) -> bool {
    let suffix = row.jid.strip_prefix(room.as_str());
    suffix.is_some_and(|suffix| suffix.is_empty() || Topic::from_suffix(suffix).is_some())
}

/// The last step of each topic that some client may have missed.
#[derive(Default)]
pub struct StoredSteps {
    steps: BTreeMap<Topic, Step>,
    /// The keys of the rows that the next write must delete.
    obsolete: Vec<String>,
}

impl StoredSteps {
    /// Reads the steps in a stored occupant list.
    pub fn read(room: &BareJid, rows: &[RoomOccupant]) -> StoredSteps {
        let mut stored = StoredSteps::default();
        for row in rows {
            let suffix = row.jid.strip_prefix(room.as_str());
            if let Some(topic) = suffix.and_then(Topic::from_suffix) {
                let step = Step(u64::try_from(row.sent_up_to.0).unwrap_or_default());
                stored.steps.insert(topic, step.max(Step::FIRST));
            }
        }

        // A row with the room's own address says that no client has missed the subject or the settings.
        if rows.iter().any(|row| row.jid == room.as_str()) {
            stored.obsolete.push(room.as_str().to_owned());
        } else if !rows.is_empty() {
            for topic in [Topic::Subject, Topic::Settings] {
                stored.steps.entry(topic).or_insert(Step::FIRST);
            }
        }
        stored
    }

    pub fn rows(&self, room: &BareJid) -> Vec<RoomOccupant> {
        let steps = self.steps.iter();
        let mut rows: Vec<_> = steps.map(|(topic, step)| topic.row(room, *step)).collect();
        if !self.steps.contains_key(&Topic::Subject) && !self.steps.contains_key(&Topic::Settings) {
            rows.push(marker_row(room.as_str().to_owned()));
        }
        rows
    }

    /// All topics, the oldest step first.
    pub fn in_order(&self) -> Vec<(Step, Topic)> {
        let steps = self.steps.iter();
        let mut steps: Vec<_> = steps.map(|(topic, step)| (*step, topic.clone())).collect();
        steps.sort();
        steps
    }

    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    pub fn set(&mut self, topic: Topic, step: Step) {
        self.steps.insert(topic, step);
    }

    /// Forgets a topic before the whole list is written.
    pub fn forget(&mut self, topic: &Topic) {
        self.steps.remove(topic);
    }

    /// Forgets the topics up to this step.
    pub fn forget_up_to(&mut self, room: &BareJid, last: Step) {
        self.forget_where(room, |_, step| step <= last);
    }

    pub fn forget_where(&mut self, room: &BareJid, is_old: impl Fn(&Topic, Step) -> bool) {
        let forgotten = self
            .steps
            .extract_if(.., |topic, step| is_old(topic, *step));
        let keys = forgotten.map(|(topic, _)| format!("{room}{}", topic.suffix()));
        self.obsolete.extend(keys);
    }

    pub fn take_obsolete(&mut self) -> Vec<String> {
        std::mem::take(&mut self.obsolete)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room() -> BareJid {
        BareJid::parse("hall@rooms.x").expect("a JID")
    }

    #[test]
    fn steps_are_read_as_they_were_written() {
        let mut steps = StoredSteps::default();
        let topics = [
            Topic::Nick("王 /#subject".into()),
            Topic::Settings,
            Topic::Subject,
            Topic::NickForModerators("#dropped".into()),
        ];
        for (topic, step) in topics.into_iter().zip(7..) {
            steps.set(topic, Step(step));
        }

        let rows = steps.rows(&room());
        assert!(rows.iter().all(|row| is_step_row(&room(), row)));
        assert_eq!(
            StoredSteps::read(&room(), &rows).in_order(),
            steps.in_order()
        );

        steps.forget_up_to(&room(), Step(10));
        assert_eq!(steps.take_obsolete().len(), rows.len());
        assert!(StoredSteps::read(&room(), &steps.rows(&room())).is_empty());
    }

    #[test]
    fn a_list_of_version_0_4_has_departures_without_steps() {
        let departure = RoomOccupant {
            nick: "anna".into(),
            ..marker_row("hall@rooms.x/anna".into())
        };
        let topics = [Topic::Nick("anna".into()), Topic::Subject, Topic::Settings];
        assert_eq!(
            StoredSteps::read(&room(), &[departure]).in_order(),
            topics.map(|topic| (Step::FIRST, topic))
        );
        assert!(!is_step_row(
            &room(),
            &marker_row("hall@rooms.xyz/1".into())
        ));
    }
}

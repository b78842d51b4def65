//! The people, hosts and rooms of a life, and the names that keep one life apart from the others.
//!
//! People and rooms are indexes into the arrays here.

use std::collections::BTreeSet;
use std::ops::Range;

pub type Person = usize;
pub type RoomId = usize;
/// A unique text, named by the number of the step that wrote it. The numbers therefore also serve as times.
pub type ValueId = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host {
    /// Has a ban list and a shared group, and keeps deleted chat messages for its administrators.
    A,
    /// Erases deleted chat messages, has a hook, and can be isolated.
    B,
    Remote,
}

pub const PEOPLE: usize = 6;
pub const EVERYBODY: Range<Person> = 0..PEOPLE;
pub const LOCALS: Range<Person> = 0..PEOPLE - 1;
pub const NAME: [&str; PEOPLE] = ["anna", "bert", "cara", "dora", "emil", "finn"];
pub const HOST: [Host; PEOPLE] = [Host::A, Host::A, Host::A, Host::B, Host::B, Host::Remote];
/// The first person of each local host. They have a tablet too, and stand for their hosts' tokens and hooks.
pub const FIRST: [Person; 2] = [0, 3];

pub const ROOMS: usize = 3;
pub const ROOM_NAME: [&str; ROOMS] = ["lounge", "harbour", "class"];
pub const ROOM_HOST: [Host; ROOMS] = [Host::A, Host::B, Host::A];
pub const GROUP_ROOM: RoomId = 2;

pub const INTRODUCTION: &str = "\
    Host A has anna, bert, cara and the rooms lounge and class. Host B has dora, emil and the room harbour.\n\
    finn is on a remote server. Everybody is online at first.";

impl Host {
    pub fn domain(self) -> &'static str {
        ["a.example", "b.example", "far.example"][self as usize]
    }
}

pub fn is_local(person: Person) -> bool {
    LOCALS.contains(&person)
}

/// The recipient of a message, or an entry of a block list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Address {
    Person(Person),
    Room(RoomId),
}

/// The names of one life, which all contain its number.
#[derive(Clone, Copy)]
pub struct Names(pub usize);

impl Names {
    /// The user name, which is also the nickname in rooms.
    pub fn user(self, person: Person) -> String {
        format!("{}{}", NAME[person], self.0)
    }

    pub fn jid(self, person: Person) -> String {
        format!("{}@{}", self.user(person), HOST[person].domain())
    }

    pub fn room(self, room: RoomId) -> String {
        let domain = ROOM_HOST[room].domain();
        format!("{}{}@conference.{domain}", ROOM_NAME[room], self.0)
    }

    pub fn address(self, address: Address) -> String {
        match address {
            Address::Person(person) => self.jid(person),
            Address::Room(room) => self.room(room),
        }
    }

    pub fn group(self) -> String {
        format!("group{}@{}", self.0, Host::A.domain())
    }

    /// The text of a value. It is one word, and with twelve characters also the Base64 form of an avatar.
    pub fn value(self, value: ValueId) -> String {
        format!("zq{:06}x{value:03}", self.0)
    }

    /// The values of this life that occur in a text.
    pub fn values_in(self, text: &str) -> BTreeSet<ValueId> {
        let prefix = format!("zq{:06}x", self.0);
        let number = |rest: &str| rest.get(..3)?.parse().ok();
        text.split(&prefix).skip(1).filter_map(number).collect()
    }
}

//! The kinds of step. A new kind is one line in [`KINDS`], and one function that does four things:
//!
//! 1. It returns at once if the step makes no sense now (`require!`). Shrinking relies on that.
//! 2. It adds a sentence to the story ([`Life::narrate`]).
//! 3. It makes the request, and compares the outcome with the model's verdict.
//! 4. It updates the model if the request has succeeded.
//!
//! A life's *story* is the readable log that a failure prints. After each step, the test reads the step's *topic*, the part of
//! the data that the step can affect, and compares it with the model. *Shrinking* replays a failed life with fewer steps, so a
//! step can come up in a state for which it was not drawn.
//!
//! A `Person` and a `RoomId` are indexes into the fixed lists of people and rooms. `FIRST` has the first person of each local
//! host, and `ROOM_HOST` the host of each room.

/// Ends the step unless the condition holds.
macro_rules! require {
    ($condition:expr) => {
        let true = ($condition) else { return Ok(()) };
    };
}

mod accounts;
mod audiences;
mod conversations;
mod messages;
mod profiles;
mod rights;
mod roles;
mod rooms;

use futures_util::future::LocalBoxFuture;

use super::*;

pub struct Kind {
    pub name: &'static str,
    /// How often it is drawn, relative to the others.
    pub weight: usize,
    topic: Topic,
    /// The function that takes a step of this kind.
    pub take: for<'a> fn(&'a mut Life<'_>, Step) -> LocalBoxFuture<'a, Result<()>>,
}

macro_rules! kinds {
    ($($module:ident::$name:ident $weight:literal $topic:ident,)*) => {
        &[$(Kind {
            name: stringify!($name),
            weight: $weight,
            topic: Topic::$topic,
            take: |life, step| Box::pin($module::$name(life, step)),
        }),*]
    };
}

/// Each kind with its weight, and the topic that is read after it.
pub static KINDS: &[Kind] = kinds![
    accounts::login 5 Chat, accounts::logout 5 Nothing, accounts::contact 4 Profile, accounts::block 4 All,
    accounts::policy 4 All, accounts::group 4 All, accounts::disable 2 Profile, accounts::remove 2 All, accounts::reuse 4 All,
    accounts::blockroom 2 All, accounts::isolate 2 All, accounts::blocking 3 All, accounts::restart 1 All,
    rooms::create 2 Room, rooms::destroy 1 Room, rooms::configure 8 Room, rooms::affiliate 8 Room, rooms::invite 3 Room,
    rooms::join 8 Room, rooms::leave 3 Room, rooms::subscribe 6 Room, rooms::register 5 Room, rooms::banlist 3 All,
    rooms::filter 2 Nothing, roles::kick 4 Room, roles::voice 8 Nothing,
    messages::chat 6 Chat, messages::say 14 Room, messages::edit 3 Room, messages::retract 4 Room, messages::moderate 4 All,
    messages::clear 2 Room, messages::forget 2 Chat, conversations::arrange 6 All,
    profiles::card 3 Profile, profiles::publish 4 Profile, profiles::restrict 2 Profile, profiles::assign 4 Profile,
    profiles::node 2 Profile, accounts::upload 3 Nothing, accounts::bot 4 Nothing,
    audiences::reveal 24 Room, audiences::chatgroup 2 Room, audiences::subject 2 Nothing, audiences::data 3 Room,
    audiences::pseudonym 3 Room, audiences::squat 1 Nothing, audiences::recruit 4 Room, audiences::link 8 Nothing,
    audiences::redeem 4 Room,
    rights::equip 6 Nothing, rights::delegate 8 Nothing, rights::promote 2 Profile, rights::inviting 2 Nothing,
    rights::password 2 Nothing, rights::revoke 3 Nothing, accounts::restore 2 All,
];

/// The kinds after which a queued push notification must still be sent. Any other kind may replace or cancel it.
pub const KEEPS_PUSH_QUEUE: [&str; 4] = ["login", "logout", "chat", "say"];

/// What is read after a step. `Chat` is the archives of `who` and `whom`, `Room` the step's room, and `Profile` the profile of
/// `who`. `All` is everything except the accounts' exports, which are read only at the end of a life.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub enum Topic {
    Nothing,
    Chat,
    Room,
    Profile,
    All,
    AllAndExports,
}

/// How a step is taken: by the person's client, or by an administrator through the HTTP API or the command line. If only an
/// administrator can take a step, `Client` means the API.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Via {
    Client,
    Api,
    Command,
}

/// A kind with random arguments, of which it uses those that it needs.
#[derive(Clone, Copy)]
pub struct Step {
    pub kind: &'static Kind,
    pub topic: Topic,
    pub who: Person,
    pub whom: Person,
    pub room: RoomId,
    pub via: Via,
    /// Whether to do or to undo something. It is true two times out of three.
    on: bool,
    /// Selects a variant.
    pick: usize,
    /// Whether to try something that should be refused, such as configuring somebody else's room.
    tries_forbidden: bool,
}

impl Step {
    pub fn draw(kind: &'static Kind, random: &Seeded) -> Step {
        let below = |limit: usize| random.below(limit as u64) as usize;
        Step {
            kind,
            topic: kind.topic,
            who: below(PEOPLE),
            whom: below(PEOPLE),
            room: below(ROOMS),
            // Of eight steps, one uses a command, two the API, and five a client.
            via: [Via::Command, Via::Api, Via::Api, Via::Client][below(8).min(3)],
            on: below(3) > 0,
            // Divisible by 1 to 8, so that `choose` is uniform for up to eight options.
            pick: below(840),
            tries_forbidden: below(5) == 0,
        }
    }

    fn named(name: &str, who: Person, room: RoomId, random: &Seeded) -> Step {
        let kind = KINDS.iter().find(|kind| kind.name == name);
        let step = Step::draw(kind.expect("the table has this kind"), random);
        Step { who, room, ..step }
    }

    /// A step that an administrator takes through the API, with the same `whom`.
    fn by_api(self, name: &str, who: Person, on: bool, pick: usize, random: &Seeded) -> Step {
        Step {
            whom: self.whom,
            via: Via::Api,
            on,
            pick,
            tries_forbidden: false,
            ..Step::named(name, who, self.room, random)
        }
    }

    fn choose<T: Copy>(self, options: &[T]) -> T {
        options[self.pick % options.len()]
    }

    /// Chooses by `on`.
    pub fn or<T>(self, if_on: T, if_off: T) -> T {
        if self.on { if_on } else { if_off }
    }
}

/// The `pick` with which `affiliate` makes a person a member, and that with which it removes her.
const ADD_MEMBER: usize = 1;
const REMOVE_MEMBER: usize = 4;

/// The steps that a step needs, if they rarely meet by chance: for example, the joins of a moderator and another occupant.
pub fn preparations(step: Step, model: &Model, random: &Seeded) -> Vec<Step> {
    let manager = rooms::manager(model, step);
    let turn_on = |name, who, pick| step.by_api(name, who, true, pick, random);
    // With these arguments, a join gives the password, and uses one's own nickname.
    let join = |who| turn_on("join", who, 1);
    match step.kind.name {
        "kick" | "voice" => vec![join(manager), join(step.whom)],
        "reveal" => {
            let (picks, _) = audiences::barrier_of(step);
            let raise = |pick: &usize| turn_on("configure", manager, *pick);
            let writes = ["subject", "say"].map(|name| turn_on(name, manager, 0));
            picks.iter().map(raise).chain(writes).collect()
        }
        "subject" => vec![join(manager)],
        "link" if !model.rooms[step.room].is_members_only => vec![turn_on("configure", manager, 0)],
        "pseudonym" if model.profile(step.who, Field::Name).is_none() => {
            vec![turn_on("assign", step.who, 0)]
        }
        "delegate" => vec![turn_on("promote", step.who, 0)],
        _ => Vec::new(),
    }
}

/// The steps that put a step's effect to the test, if chance would rarely draw them.
pub fn follow_ups(step: Step, random: &Seeded) -> Vec<Step> {
    let by_api = |name, who, on, pick| step.by_api(name, who, on, pick, random);
    // Takes a right away and, if that is possible, returns it. `on` is the value of the flag that takes it away.
    let lose = |(name, on): (&'static str, bool)| {
        let undo = match name {
            "remove" => "reuse",
            "password" => "login",
            _ => name,
        };
        vec![
            by_api(name, step.who, on, 0),
            by_api(undo, step.who, !on, 0),
        ]
    };
    let for_all = [
        ("password", true),
        ("disable", true),
        ("remove", true),
        ("revoke", true),
    ];
    match step.kind.name {
        "reveal" => vec![by_api("join", step.whom, true, 1)],
        "link" => vec![
            by_api("affiliate", step.who, true, ADD_MEMBER),
            by_api("affiliate", step.who, true, REMOVE_MEMBER),
            by_api("redeem", step.whom, true, 0),
        ],
        "equip" => lose(step.choose(&[&for_all[..], &[("inviting", true); 2]].concat())),
        "delegate" => lose(step.choose(&[&for_all[..], &[("promote", false); 3]].concat())),
        _ => replies(step, random),
    }
}

/// The follow-ups that `whom` takes with a client.
fn replies(step: Step, random: &Seeded) -> Vec<Step> {
    let names: &[&str] = match step.kind.name {
        "voice" => &["say", "leave", "join", "say"],
        "kick" => &["say"],
        "bot" => &["chat"],
        "disable" if step.on => &["chat"],
        _ => &[],
    };
    let by_other_party = |name: &&str| Step {
        whom: step.who,
        via: Via::Client,
        // A join gives the password, and a chat keeps its two people.
        on: *name == "join",
        tries_forbidden: true,
        ..Step::named(name, step.whom, step.room, random)
    };
    names.iter().map(by_other_party).collect()
}

/// A life begins with the creation of a room on each host.
pub fn opening(random: &Seeded) -> [Step; 2] {
    [0, 1].map(|room| Step::named("create", FIRST[room], room, random))
}

/// Every life clears one history that certainly has a message.
pub fn first_deletion(random: &Seeded) -> [Step; 2] {
    ["chat", "forget"].map(|name| Step {
        whom: FIRST[1],
        via: Via::Client,
        ..Step::named(name, FIRST[0], 0, random)
    })
}

/// A life ends with a message to each room that mentions everybody, and with everybody fetching their offline messages.
pub fn closing(random: &Seeded) -> impl Iterator<Item = Step> {
    let say = |room: RoomId| Step::named("say", FIRST[ROOM_HOST[room] as usize], room, random);
    // Through the API, a message can be sent even if its author is offline. `on` makes it mention everybody.
    let via = Via::Api;
    let on = true;
    let messages = (0..ROOMS).map(say).map(move |say| Step { via, on, ..say });
    messages.chain(EVERYBODY.map(|who| Step::named("login", who, 0, random)))
}

//! Compares what people can read with the model.
//!
//! A *sighting* is one reader seeing one value by one route. `Model::expect` gives its *verdict*: `Must`, `May` or `MustNot`
//! appear.
//!
//! There are three kinds of routes. `read` sends the requests, such as archive queries, that can find values of a *topic*: the
//! part of the data that a step can affect. `check_sessions` checks the routes in `streams()`, on which sessions get stanzas
//! without asking. `check_receivers` checks what the test's push service and hook have received. Only host B has a hook, and
//! `FIRST[1]`, that host's first person, counts as its reader.
//!
//! No result depends on timing. A value that must appear is awaited. A stanza that arrives late is allowed if its session was
//! entitled to it at any time, so a lost right is tested by the next login or request. `Life::permitted` has those entitlements,
//! and `Life::received` the sightings that have arrived without a request.

use super::*;

/// The text of a message that each enabled local account gets at the end of a life. Its push notification is the last one.
const SENTINEL: &str = "the-end";
/// How long the queue of a device may take. It sends one notification a second.
const PUSH_TIMEOUT: Duration = Duration::from_secs(90);
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Who reads which value by which route. The hook of host B counts as its first person.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sighting(pub Person, pub Route, pub ValueId);

/// The server has done something that the model forbids.
#[derive(Debug)]
pub struct Violation {
    /// What is wrong, without names. When a failing life is shrunk to fewer steps, it must still fail with this same text.
    pub sort: String,
    details: String,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}\n      {:.1500}", self.sort, self.details)
    }
}

impl Violation {
    pub fn error(sort: String, details: &str) -> anyhow::Error {
        let details = details.to_owned();
        anyhow::Error::msg(Violation { sort, details })
    }
}

const LEAK: &str = "a value leaks";
const MISSING: &str = "a value is missing";

impl Sighting {
    fn fault(self, fault: &str, evidence: &str) -> anyhow::Error {
        let Sighting(reader, route, value) = self;

        let reader = NAME[reader];
        let name = route.name();
        let of = match route {
            Route::RoomArchive(id)
            | Route::RoomSearch(id)
            | Route::RoomChanges(id)
            | Route::RoomFiles(id)
            | Route::RoomReaders(id)
            | Route::ApiRoom(id) => ROOM_NAME[id],
            Route::Card(owner) | Route::Pep(owner, _) => NAME[owner],
            _ => reader,
        };
        let details = format!("step {value} wrote it; {reader} reads {name} of {of}: {evidence}");
        Violation::error(format!("{fault} on the route {name}"), &details)
    }
}

/// Polls for a condition that has no event of its own.
pub struct Wait(Instant);

impl Wait {
    pub fn new(timeout: Duration) -> Wait {
        Wait(Instant::now() + timeout)
    }

    /// Pauses, and returns whether there is time for another attempt.
    pub async fn retry(&self) -> bool {
        tokio::time::sleep(POLL_INTERVAL).await;
        Instant::now() < self.0
    }
}

impl Life<'_> {
    /// Runs all checks that are due after a step.
    pub async fn check_step(&mut self) -> Result<()> {
        self.check_sessions().await?;
        for room in 0..ROOMS {
            let wait = Wait::new(self.timeout);
            while let Some(fault) = self.wrong_occupant(room).await? {
                let error = Violation::error("the occupants are wrong".to_owned(), &fault);
                ensure!(wait.retry().await, error);
            }
        }
        // Now that the real occupants are known, the model updates the rights that depend on them.
        self.model.settle();
        let topic = self.reads_everything.then_some(Topic::All);
        self.read(topic.unwrap_or(self.step.topic)).await?;
        self.check_grants().await?;
        // Push notifications and hook events are only checked for leaks here. `check_end` waits for the required ones.
        self.check_receivers(&mut Vec::new(), &mut Vec::new())
    }

    /// Reads a topic by every route that takes a request.
    pub async fn read(&mut self, topic: Topic) -> Result<()> {
        // The sessions are moved out, so that all readers can use theirs concurrently while they share `self`.
        let mut sessions = std::mem::take(&mut self.sessions);
        let readers = EVERYBODY.zip(&mut sessions);
        let counts =
            join_all(readers.map(|(who, clients)| self.read_as(who, clients, topic))).await;
        self.sessions = sessions;
        self.reads += counts.into_iter().sum::<Result<usize>>()?;
        Ok(())
    }

    /// Repeats each request until everything that must appear has done so. Returns the number of routes.
    async fn read_as(&self, who: Person, clients: &mut [Client], topic: Topic) -> Result<usize> {
        let mut routes = requests(&self.model, who, topic, self.step);
        routes.retain(|route| !self.site.unchecked_routes.contains(&route.name()));
        for &route in &routes {
            self.count(who, route);
            let wait = Wait::new(self.timeout);
            let mut found = BTreeSet::new();
            loop {
                let parts = self.fetch(who, route, clients.first_mut()).await?;
                for part in &parts {
                    found.extend(self.allowed_in(part, who, route)?);
                }
                let missing = self.required(who, route).find(|one| !found.contains(one));
                let mut fault = missing.map(|missing| missing.fault(MISSING, &parts.concat()));
                if fault.is_none() {
                    let sort = format!("an answer is wrong on the route {}", route.name());
                    fault = self
                        .wrong_answer(who, route, &parts)
                        .map(|wrong| Violation::error(sort, &wrong));
                }
                let Some(fault) = fault else {
                    break;
                };
                ensure!(wait.retry().await, fault);
            }
        }
        Ok(routes.len())
    }

    fn count(&self, reader: Person, route: Route) {
        self.site.tally.lock().count(&self.model, reader, route);
    }

    fn required(&self, reader: Person, route: Route) -> impl Iterator<Item = Sighting> {
        let all = self.model.sightings(reader, route);
        all.filter(|one| self.model.expect(*one) == Must)
    }

    /// The values in a text. Fails if one of them must not be there, unless the checks of this route are turned off.
    fn allowed_in(&self, text: &str, reader: Person, route: Route) -> Result<Vec<Sighting>> {
        let is_unchecked = || self.site.unchecked_routes.contains(&route.name());
        let check = |value| match Sighting(reader, route, value) {
            one if self.permitted.contains(&one) || self.model.expect(one) != MustNot => Ok(one),
            one if is_unchecked() => Ok(one),
            one => Err(one.fault(LEAK, text)),
        };
        self.names.values_in(text).into_iter().map(check).collect()
    }

    /// Checks the stanzas that sessions have got without asking, and waits for those that they must get.
    async fn check_sessions(&mut self) -> Result<()> {
        let mut required = Vec::new();
        let wait = Wait::new(self.timeout);
        // Each join gets its own history, so the entitlements from an earlier join must not excuse a leak in this one.
        self.permitted.retain(|one| one.1 != Route::History);
        // A stanza that is required now must arrive in this step. Push notifications and hook events are kept for `check_end`.
        self.received.retain(|one| streams().all(|of| of != one.1));
        for person in EVERYBODY.filter(|person| self.model.is_online(*person)) {
            streams().for_each(|route| self.count(person, route));
            for one in streams().flat_map(|route| self.model.sightings(person, route)) {
                let verdict = self.model.expect(one);
                self.permitted.extend((verdict != MustNot).then_some(one));
                required.extend((verdict == Must).then_some(one));
            }
        }
        loop {
            // `barrier` makes a round trip, during which each client queues the stanzas that were sent to it.
            try_join_all(self.sessions.iter_mut().flatten().map(Client::barrier)).await?;
            for person in EVERYBODY {
                self.take_stanzas(person)?;
            }
            let Some(missing) = required.iter().find(|one| !self.received.contains(one)) else {
                return Ok(());
            };
            ensure!(wait.retry().await, missing.fault(MISSING, "nothing"));
        }
    }

    /// Checks the queued stanzas of a person's sessions for leaks, and records their values as received.
    fn take_stanzas(&mut self, person: Person) -> Result<()> {
        for at in 0..self.sessions[person].len() {
            self.sessions[person][at].log.clear();
            for stanza in std::mem::take(&mut self.sessions[person][at].queue) {
                // A second session is the tablet, whose chat messages count as carbons. Room messages count as history if the
                // person has joined a room in this step.
                let route = route_of(&stanza, at > 0, self.model.joined[person].is_some());
                let found = self.allowed_in(&stanza.to_string(), person, route)?;
                self.received.extend(found);
            }
        }
        Ok(())
    }

    /// Compares the occupants of a room with the model, and describes the first difference. The model adopts the outcome if it
    /// has left it open.
    async fn wrong_occupant(&mut self, id: RoomId) -> Result<Option<String>> {
        let room = &mut self.model.rooms[id];
        let name = ROOM_NAME[id];
        if !room.exists {
            return Ok(None);
        }
        let query = format!("room-occupants?room={}", self.names.room(id));
        let answer = self.site.api(Host::A, &query, Value::Null).await?;
        // The removal of its last member may delete a members-only room.
        let has_members = room
            .people
            .iter()
            .any(|standing| standing.rank >= Rank::Member);
        if answer.status == 404 && room.is_members_only && !has_members {
            self.model.destroy(id);
            return Ok(None);
        }
        for (person, standing) in room.people.iter_mut().enumerate() {
            match (
                standing.occupancy,
                answer.body.contains(&self.names.jid(person)),
            ) {
                _ if answer.status != 200 => return Ok(Some(answer.body)),
                (MustNot, true) => return Ok(Some(format!("{} is in {name}", NAME[person]))),
                (Must, false) => return Ok(Some(format!("{} is not in {name}", NAME[person]))),
                // `May` becomes `MustNot` if the person is absent. Every other verdict stays as it is.
                (occupancy, is_there) => standing.occupancy = occupancy & is_there,
            }
        }
        Ok(None)
    }

    /// Checks what the push service and the hook have received. Removes those from `waiting` whose sentinel has arrived
    /// with its badge. On a busy machine the badge follows separately, and the person is in `badge_due` until then.
    fn check_receivers(
        &mut self,
        waiting: &mut Vec<Person>,
        badge_due: &mut Vec<Person>,
    ) -> Result<()> {
        let mut records = self.site.records.lock();
        for event in std::mem::take(&mut records.hook_events) {
            let found = self.allowed_in(&event, FIRST[1], Route::Hook)?;
            self.received.extend(found);
        }
        // Until this life has a bot, the hook is that of an earlier life, and the model allows it nothing.
        let bot = self.model.bot.unwrap_or_default();
        for event in std::mem::take(&mut records.bot_events) {
            let found = self.allowed_in(&event, bot, Route::BotHook)?;
            self.received.extend(found);
        }
        for push in std::mem::take(&mut records.notifications) {
            let text = push.to_string();
            let is_for = |one: &Person| push["account"] == self.names.jid(*one);
            let Some(person) = LOCALS.into_iter().find(is_for) else {
                continue;
            };
            let found = self.allowed_in(&text, person, Route::Push)?;
            // A phone that has registered with an earlier password gets nothing that was written after the change.
            let since = self.model.accounts[person].password_since;
            if let Some(late) = found.iter().find(|one| one.2 > since) {
                ensure!(
                    push["device_id"] == self.phone_id(person),
                    late.fault(LEAK, &text)
                );
            }
            self.received.extend(found);
            if text.contains(SENTINEL) {
                badge_due.push(person);
            }
            if badge_due.contains(&person)
                && let Some(badge) = push["notification"]["badge"].as_u64()
            {
                badge_due.retain(|one| *one != person);
                waiting.retain(|one| *one != person);
                // The badge is the number of unread messages. The model gives a range for it, but does not count the sentinel.
                let expected = self.model.badge(person);
                let sort = "the last badge is wrong on the route Push".to_owned();
                ensure!(
                    badge > 0 && expected.contains(&(badge - 1)),
                    Violation::error(
                        sort,
                        &format!("expected one more than {expected:?}: {text}")
                    )
                );
            }
        }
        Ok(())
    }

    /// Reads by every route, including the slow ones: exports, downloads, push notifications and the hook.
    pub async fn check_end(&mut self) -> Result<()> {
        let mut waiting = Vec::from_iter(LOCALS.filter(|one| self.model.is_enabled(*one)));
        let mut required = Vec::from_iter(self.required(FIRST[1], Route::Hook));
        // A device's notifications are sent in order, so none is left once the sentinel's has arrived.
        for &person in &waiting {
            let message = json!({ "to": self.names.jid(person), "body": SENTINEL });
            self.site.call(Host::A, "message-send", message).await?;
            required.extend(self.required(person, Route::Push));
        }
        if let Some(bot) = self.model.bot {
            required.extend(self.required(bot, Route::BotHook));
            self.count(bot, Route::BotHook);
        }
        self.count(FIRST[1], Route::Hook);
        LOCALS.for_each(|person| self.count(person, Route::Push));
        self.read(Topic::AllAndExports).await?;
        let mut badge_due = Vec::new();
        let wait = Wait::new(PUSH_TIMEOUT);
        while !waiting.is_empty() {
            ensure!(wait.retry().await, "the last push notification is missing");
            self.check_receivers(&mut waiting, &mut badge_due)?;
        }
        let wait = Wait::new(self.timeout);
        while let Some(missing) = required.iter().find(|one| !self.received.contains(one)) {
            ensure!(wait.retry().await, missing.fault(MISSING, "nothing"));
            self.check_receivers(&mut waiting, &mut badge_due)?;
        }
        Ok(())
    }
}

//! The state of one life, and the helpers with which its steps send requests.
//!
//! Lives share their servers (the `Site`), so all their `Names` contain the life's number. A step has a kind, whose function
//! `take` carries it out, and random arguments: who acts (`who`), on whom (`whom`), in which room, and whether by a client, the
//! API or a command (`via`). The *story* is the readable log of the steps.
//!
//! The *model* is the test's own account of what the servers should do. It predicts each outcome as a *verdict*: `Must`, `May` or
//! `MustNot`. A value is identified by the number of the step that wrote it (`model.now` for the current step). A `Sighting` is a
//! reader, a way of reading, and a value.

use std::sync::atomic::Ordering;

use super::*;
use crate::scripts::run::PASSWORD;

pub struct Life<'a> {
    pub site: &'a Site,
    pub names: Names,
    pub model: Model,
    /// For each person who is online, the main session and perhaps a tablet.
    pub sessions: [Vec<Client>; PEOPLE],
    /// The current step. It can change its arguments, for example to act as a room's owner.
    pub step: Step,
    /// The steps that were taken. The story has a line for each.
    pub steps: Vec<Step>,
    pub story: String,
    /// The sightings that a person's current sessions were entitled to at some time. Their stanzas may still be under way, so
    /// they are no leak if they arrive after the right has ended.
    pub permitted: BTreeSet<Sighting>,
    /// What sessions, the push service and the hook have received.
    pub received: BTreeSet<Sighting>,
    /// How long a value that must appear may take.
    pub timeout: Duration,
    /// The number of reads that the checks have made, for the life's summary.
    pub reads: usize,
    /// Whether the checks after a step read everything, instead of only what the step can affect.
    pub reads_everything: bool,
    /// The answer to the last request, for the report of an unexpected outcome.
    pub answer: String,
}

impl<'a> Life<'a> {
    /// Creates the accounts, and logs everybody in.
    pub async fn begin(site: &'a Site, timeout: Duration) -> Result<Self> {
        let mut life = Self {
            site,
            names: Names(site.lives.fetch_add(1, Ordering::Relaxed)),
            model: Model::default(),
            sessions: Default::default(),
            // A placeholder, which the first step replaces.
            step: Step::draw(&KINDS[0], &Seeded::new(0, "")),
            steps: Vec::new(),
            story: String::new(),
            permitted: BTreeSet::new(),
            received: BTreeSet::new(),
            timeout,
            reads: 0,
            reads_everything: false,
            answer: String::new(),
        };
        try_join_all(EVERYBODY.map(|person| life.add_account(person))).await?;
        life.log_in(&Vec::from_iter(EVERYBODY)).await?;
        Ok(life)
    }

    pub fn password(&self, person: Person) -> String {
        format!("{PASSWORD}-{}", self.model.accounts[person].password_since)
    }

    /// The id with which a person's phone has registered for push notifications under the current password.
    pub fn phone_id(&self, person: Person) -> String {
        let since = self.model.accounts[person].password_since;
        format!("{}-{since}", self.names.jid(person))
    }

    pub async fn add_account(&self, person: Person) -> Result<()> {
        let jid = self.names.jid(person);
        let password = self.password(person);
        self.site.add_account(HOST[person], &jid, &password).await?;
        self.register_phone(person).await
    }

    /// Registers a local person's phone for push notifications, and lets it sleep.
    pub async fn register_phone(&self, person: Person) -> Result<()> {
        let jid = self.names.jid(person);
        let host = HOST[person].domain();
        if is_local(person) {
            let password = self.password(person);
            let mut phone = self.site.connect(&jid, &password, "phone", person).await?;
            let id = self.phone_id(person);
            let fields = [("service", "webhook"), ("device_id", &id)];
            let x = form(&format!("{PUBSUB}#publish-options"), &fields);
            let xml = format!("<enable xmlns='urn:xmpp:push:0' jid='{host}' node='n'>{x}</enable>");
            request(&mut phone, "set", &jid, &xml).await?;
            phone.close().await?;
        }
        Ok(())
    }

    /// Opens a person's main session, the desk. The first person of each local host (`FIRST`) also gets a tablet, with a lower
    /// priority. All sessions enable carbons.
    async fn open_sessions(&self, person: Person) -> Result<Vec<Client>> {
        let jid = self.names.jid(person);
        let password = self.password(person);
        let mut sessions = Vec::new();
        let carbons = "<enable xmlns='urn:xmpp:carbons:2'/>";
        for at in 0..=usize::from(FIRST.contains(&person)) {
            let resource = ["desk", "tablet"][at];
            // `person + at` selects the cluster member, so that the sessions are spread over the members.
            let mut client = self
                .site
                .connect(&jid, &password, resource, person + at)
                .await?;
            request(&mut client, "set", &jid, carbons).await?;
            let presence = format!("<presence><priority>{}</priority></presence>", 1 - at);
            client.send(presence.as_bytes()).await?;
            client.barrier().await?;
            sessions.push(client);
        }
        Ok(sessions)
    }

    pub async fn log_in(&mut self, people: &[Person]) -> Result<()> {
        let opened = try_join_all(people.iter().map(|person| self.open_sessions(*person))).await?;
        for (&person, sessions) in people.iter().zip(opened) {
            self.sessions[person] = sessions;
            self.model.accounts[person].status = Status::Online;
            // The rights of the person's earlier sessions do not carry over to the new ones.
            self.permitted.retain(|sighting| sighting.0 != person);
        }
        Ok(())
    }

    pub async fn log_out(&mut self, person: Person) -> Result<()> {
        for mut client in std::mem::take(&mut self.sessions[person]) {
            client.close().await?;
        }
        self.model.log_out(person, Status::Offline);
        Ok(())
    }

    /// Waits until the server has closed the sessions of a person who has lost the right to them.
    pub async fn await_closed_sessions(&mut self, person: Person) -> Result<()> {
        let wait = Wait::new(self.timeout);
        for mut client in std::mem::take(&mut self.sessions[person]) {
            while client.barrier().await.is_ok() {
                let sort = "a session outlasts its right".to_owned();
                ensure!(wait.retry().await, Violation::error(sort, &client.jid));
            }
        }
        Ok(())
    }

    /// Takes a step and checks the result. Returns false if the step makes no sense now, and was skipped.
    pub async fn take(&mut self, step: Step) -> Result<bool> {
        let story_length = self.story.len();
        self.step = step;
        self.model.advance(self.steps.len() + 1);
        let outcome = (step.kind.take)(self, step).await;
        // A step that does not skip itself always adds a sentence to the story.
        if self.story.len() == story_length {
            return outcome.map(|()| false);
        }
        self.steps.push(step);
        self.site.tally.lock().kinds_taken.insert(step.kind.name);
        outcome?;
        // Most kinds of step can replace or cancel a push notification that is still queued. After such a step, the model no
        // longer requires the notifications of the messages so far.
        if !KEEPS_PUSH_QUEUE.contains(&step.kind.name) {
            self.model.push_replaced_at = self.model.now;
        }
        // `settle` works out the step's consequences for the occupants and subscribers of all rooms.
        self.model.settle();
        self.check_step().await?;

        Ok(true)
    }

    /// Adds the current step to the story. `$who`, `$whom` and `$room` stand for its arguments, and `$admin` for the API or a
    /// command. `$actor` is `$who` if a client takes the step, and otherwise `$admin`. `[a|b]` is a choice by the step's flag
    /// `on`, which says whether it does or undoes something.
    pub fn narrate(&mut self, sentence: &str) {
        let step = self.step;
        let admin = ["the API", "a command"][usize::from(step.via == Via::Command)];
        let actor = ["$admin", "$who"][usize::from(step.via == Via::Client)];
        let text = sentence.replace("$actor", actor).replace("$admin", admin);
        let text = text.replace("$whom", NAME[step.whom]);
        let text = text.replace("$who", NAME[step.who]);
        self.story += &format!("\n{:>4}. ", self.model.now);
        for part in text
            .replace("$room", ROOM_NAME[step.room])
            .split(['[', ']'])
        {
            self.story += part.split_once('|').map_or(part, |(a, b)| step.or(a, b));
        }
    }

    /// Fails if the outcome of a request contradicts the model's verdict. Returns `is_accepted`.
    pub fn judge(&mut self, verdict: Verdict, is_accepted: bool) -> Result<bool> {
        self.story += if is_accepted { "" } else { " (refused)" };
        let fault = match (verdict, is_accepted) {
            (Must, false) => "is refused, but must succeed",
            (MustNot, true) => "succeeds, but must be refused",
            _ => return Ok(is_accepted),
        };
        // `sort` describes the failure without names, so that it stays the same while a failing life is shortened.
        let sort = format!("the step {} {fault}", self.step.kind.name);
        Err(Violation::error(sort, &self.answer))
    }

    /// Sends an IQ of the type `set` as `$who`, judges the outcome, and returns whether it succeeded.
    pub async fn set(&mut self, to: &str, payload: &str, verdict: Verdict) -> Result<bool> {
        let answer = request(&mut self.sessions[self.step.who][0], "set", to, payload).await?;
        self.answer = answer.to_string();
        self.judge(verdict, answer.attr("type") == Some("result"))
    }

    /// Sends a message or presence as `$who`, and returns whether it caused no error. `tag` is the element's name with any
    /// attributes. Success has no reply, so a ping is sent along the same path. Once that is answered, and `barrier` has fetched
    /// the stanzas queued for the client, any error has arrived.
    pub async fn send(&mut self, tag: &str, to: &str, payload: &str) -> Result<bool> {
        let id = self.message_id(self.model.now);
        let name = tag.split(' ').next();
        let name = name.unwrap_or(tag);
        let stanza = format!("<{tag} id='{id}' to='{to}'>{payload}</{name}>");
        let desk = &mut self.sessions[self.step.who][0];
        desk.send(stanza.as_bytes()).await?;
        let bare = to.split('/').next().unwrap_or(to);
        request(desk, "get", bare, "<ping xmlns='urn:xmpp:ping'/>").await?;
        desk.barrier().await?;
        let mut answers = desk.queue.iter().filter(|one| one.attr("id") == Some(&id));
        let error = answers.find(|one| one.attr("type") == Some("error"));
        self.answer = error.map(Node::to_string).unwrap_or_default();
        Ok(error.is_none())
    }

    /// Picks a name for an attempt at impersonation: the assigned display name of somebody other than `$who` for whom `fits` is
    /// true. Also sets `$whom` to that person, for the story.
    pub fn steal_name(&mut self, fits: impl Fn(Person) -> bool) -> Option<String> {
        let mut others = EVERYBODY.filter(|one| *one != self.step.who && fits(*one));
        let name = others.find_map(|one| self.model.profile(one, Field::Name))?;
        self.step.whom = self.model.profiles[&name].owner;
        // The refusal can quote the name.
        self.permitted
            .insert(Sighting(self.step.who, Route::OtherStanza, name));
        Some(self.names.value(name))
    }

    /// The `id` of the message that a step has sent.
    pub fn message_id(&self, step: ValueId) -> String {
        format!("m{}-{step}", self.names.0)
    }

    /// Runs an operation through the API, or as the equivalent command, and returns whether it succeeded.
    pub async fn try_administer(
        &mut self,
        name: &str,
        fields: Value,
        command: &str,
    ) -> Result<bool> {
        if self.step.via == Via::Command {
            let words = Vec::from_iter(command.split_whitespace().map(str::to_owned));
            let outcome = self.site.members[0].command(&words, "").await;
            self.answer = format!("{outcome:?}");
            return Ok(outcome.is_ok());
        }
        let answer = self.site.api(Host::A, name, fields).await?;
        self.answer = answer.body;
        Ok(answer.status == 200)
    }

    /// The same for an operation that must succeed.
    pub async fn administer(&mut self, name: &str, fields: Value, command: &str) -> Result<()> {
        let is_accepted = self.try_administer(name, fields, command).await?;
        self.judge(Must, is_accepted).map(drop)
    }

    /// Leaves the servers as the next life expects them. The group and the accounts may be gone already.
    pub async fn clean_up(mut self) -> Result<()> {
        let site = self.site;
        let options = json!({ "isolated": false, "features_off": [], "admins": [], "invitations": "accounts" });
        self.sessions = Default::default();
        // The hosts' options are reset only if a step has left them changed.
        let model = &self.model;
        let changes = [
            &model.without_blocking[..],
            &model.only_admins_invite,
            &model.is_admin,
        ];
        if model.is_isolated || changes.concat().contains(&true) {
            for host in [Host::A, Host::B] {
                let arguments = json!({ "host": host.domain(), "options": options });
                site.call(host, "host-set", arguments).await?;
            }
        }
        for hook in model.grants.iter().filter(|one| one.thing == Thing::Hook) {
            let hook = json!({ "name": hook.secret, "host": HOST[hook.maker].domain() });
            site.call(Host::A, "hook-remove", hook).await?;
        }
        let group = json!({ "group": self.names.group() });
        site.api(Host::A, "group-remove", group).await?;
        for person in EVERYBODY {
            let account = json!({ "account": self.names.jid(person) });
            site.api(HOST[person], "user-remove", account).await?;
        }
        *site.records.lock() = Records::default();
        Ok(())
    }
}

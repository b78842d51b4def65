//! The steps of a group. Each sends its stanzas, and changes the model as the server should change the room.

use anyhow::Result;
use raft_store::random::Random as _;

use super::device::Command;
use super::group::Group;
use super::model::{Awaited, DEPUTY, DEVICES, GUEST, OWNER, RESOURCES, TABLET, account_of};
use super::view::{self, Shown};

const MUC: &str = "http://jabber.org/protocol/muc";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const NODE: &str = "urn:example:mood";

#[derive(Debug, Clone, Copy)]
enum Step {
    Join,
    Leave,
    Kick,
    Ban,
    Rename,
    Status,
    Role,
    Subject,
    Message,
    Edit,
    PrivateMessage,
    Request,
    Subscription,
    ContactStatus,
    Block,
    Publish,
    Inactive,
    SecondDevice,
}

/// Each step with its weight. Joins make up for three kinds of departure.
const STEPS: [(Step, usize); 18] = [
    (Step::Join, 12),
    (Step::Leave, 3),
    (Step::Kick, 3),
    (Step::Ban, 2),
    (Step::Rename, 3),
    (Step::Status, 3),
    (Step::Role, 3),
    (Step::Subject, 1),
    (Step::Message, 4),
    (Step::Edit, 1),
    (Step::PrivateMessage, 2),
    (Step::Request, 3),
    (Step::Subscription, 1),
    (Step::ContactStatus, 1),
    (Step::Block, 1),
    (Step::Publish, 1),
    (Step::Inactive, 2),
    (Step::SecondDevice, 3),
];

fn form(kind: &str, fields: &[(&str, &str)]) -> String {
    let all = [&[("FORM_TYPE", kind)], fields].concat();
    let field = |(name, value)| format!("<field var='{name}'><value>{value}</value></field>");
    let fields: String = all.into_iter().map(field).collect();
    format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>")
}

impl Group {
    pub async fn set_up(&mut self) -> Result<()> {
        for device in [OWNER, GUEST, DEPUTY] {
            self.log_in(device);
            let roster = "<query xmlns='jabber:iq:roster'/>";
            self.ask(device, "get", &self.jid(device), roster);
            self.send(device, "<presence/>".to_owned());
        }
        self.join(OWNER);
        self.settle().await?;

        let fields = [
            ("muc#roomconfig_persistentroom", "1"),
            ("muc#roomconfig_whois", "anyone"),
        ];
        let config = form(&format!("{MUC}#roomconfig"), &fields);
        self.ask_room(&format!("<query xmlns='{MUC}#owner'>{config}</query>"));
        self.publish();
        self.settle().await?;

        let subscribe = format!("<subscribe node='{NODE}' jid='{}'/>", self.jid(GUEST));
        let subscribe = format!("<pubsub xmlns='{PUBSUB}'>{subscribe}</pubsub>");
        self.ask(GUEST, "set", &self.jid(OWNER), &subscribe);
        self.settle().await
    }

    /// Takes a random step that is possible now, and waits for its effects.
    pub async fn step(&mut self) -> Result<()> {
        let weighted = STEPS.iter().flat_map(|(step, weight)| vec![*step; *weight]);
        let weighted: Vec<Step> = weighted.collect();
        if self.random.below(8) == 0 {
            return self.step_together().await;
        }
        loop {
            let step = weighted[self.random.below(weighted.len() as u64) as usize];
            let device = self.random.below(DEVICES as u64) as usize;
            if self.is_possible(step, device) {
                self.take(step, device).await?;
                return self.settle().await;
            }
        }
    }

    /// All devices send a presence at once, so that the room handles them in one batch. Only the last may leave, because it can
    /// still get the events of the others.
    async fn step_together(&mut self) -> Result<()> {
        let (inside, outside): (Vec<usize>, Vec<usize>) =
            (0..DEVICES).partition(|device| self.model.devices[*device].visit.is_some());
        let mut steps: Vec<_> = outside
            .into_iter()
            .map(|device| (Step::Join, device))
            .collect();
        for device in &inside {
            let kinds = if inside.last() == Some(device) { 3 } else { 2 };
            let step = [Step::Status, Step::Rename, Step::Leave][self.random.below(kinds) as usize];
            steps.push((step, *device));
        }

        for (step, device) in steps {
            if self.is_possible(step, device) {
                self.take(step, device).await?;
            }
        }
        self.settle().await
    }

    /// Checks that a newcomer sees the same as the others, and that each of them is still attached to the room.
    pub async fn finish(&mut self) -> Result<()> {
        let inactive = (0..DEVICES).find(|device| self.model.devices[*device].is_inactive);
        if let Some(device) = inactive {
            self.take(Step::Inactive, device).await?;
        }
        for step in [Step::Leave, Step::Join, Step::Message] {
            self.settle().await?;
            if self.is_possible(step, DEPUTY) {
                self.take(step, DEPUTY).await?;
            }
        }
        self.settle().await?;
        self.write(OWNER, "");
        self.settle().await
    }

    pub fn undo_everything(&mut self) {
        self.ask_room(&format!("<query xmlns='{MUC}#owner'><destroy/></query>"));
        let unblock = "<unblock xmlns='urn:xmpp:blocking'/>";
        self.ask(OWNER, "set", &self.jid(OWNER), unblock);
        self.send_subscription(GUEST, "unsubscribe");
    }

    fn is_possible(&self, step: Step, device: usize) -> bool {
        let model = &self.model;
        let expected = &self.model.devices[device];
        let role = expected.visit.as_ref().map(|(_, shown)| &shown.role[..]);
        let is_active = expected.is_online && !expected.is_inactive;
        // The mute of a visitor would outlast the visit, and restricts its presence.
        let has_voice = role.is_some_and(|role| role != "visitor");

        match step {
            Step::Join => is_active && role.is_none() && !model.is_banned[account_of(device)],
            Step::Leave => is_active && has_voice && device != OWNER,
            Step::Kick => has_voice && device != OWNER,
            Step::Ban => device != OWNER && role != Some("visitor"),
            Step::Role => role.is_some() && matches!(device, GUEST | DEPUTY),
            Step::Rename
            | Step::Status
            | Step::Message
            | Step::Edit
            | Step::PrivateMessage
            | Step::Request => is_active && has_voice,
            Step::Subject
            | Step::Subscription
            | Step::ContactStatus
            | Step::Block
            | Step::Publish => true,
            Step::Inactive => device == DEPUTY,
            Step::SecondDevice => device >= DEPUTY,
        }
    }

    async fn take(&mut self, step: Step, device: usize) -> Result<()> {
        match step {
            Step::Join => self.join(device),
            Step::Leave => {
                let id = self.unique("presence");
                let to = self.address(device);
                self.depart(device);
                self.send(
                    device,
                    format!("<presence id='{id}' to='{to}' type='unavailable'/>"),
                );
            }
            Step::Kick => {
                let item = format!("nick='{}' role='none'", self.nick(device));
                self.depart(device);
                self.administer(&item);
            }
            Step::Ban => self.toggle_ban(device),
            Step::Rename => self.rename(device),
            Step::Status => {
                let status = self.unique("status");
                self.command(device, Command::AwaitStatus(status.clone()));
                self.shown(device).status.clone_from(&status);
                self.send_presence(device, &status, "");
            }
            Step::Role => self.toggle_role(device),
            Step::Subject => self.change_subject(),
            Step::Message => drop(self.write(device, "")),
            Step::Edit => {
                let id = self.write(device, "");
                self.settle().await?;
                let replace = format!("<replace xmlns='urn:xmpp:message-correct:0' id='{id}'/>");
                self.write(device, &replace);
            }
            Step::PrivateMessage => self.whisper(device),
            Step::Request => {
                let to = self.address(self.any_occupant());
                self.ask(device, "get", &to, "<query xmlns='urn:example:request'/>");
            }
            Step::Subscription => self.toggle_subscription().await?,
            Step::ContactStatus => {
                self.model.owner_status = self.unique("status");
                let status = &self.model.owner_status;
                let presence = format!("<presence><status>{status}</status></presence>");
                self.send(OWNER, presence);
            }
            Step::Block => self.block_briefly().await?,
            Step::Publish => {
                let id = self.publish();
                let is_transient = true;
                let awaited = &mut self.model.devices[GUEST].awaited;
                awaited.push(Awaited { id, is_transient });
            }
            Step::Inactive => {
                self.model.devices[device].is_inactive ^= true;
                let is_inactive = self.model.devices[device].is_inactive;
                self.command(device, Command::SetInactive(is_inactive));
            }
            Step::SecondDevice => self.toggle_tablet(),
        }
        Ok(())
    }

    fn nick(&self, device: usize) -> String {
        let visit = self.model.devices[device].visit.as_ref();
        visit.expect("it is inside").0.clone()
    }

    fn shown(&mut self, device: usize) -> &mut Shown {
        let visit = self.model.devices[device].visit.as_mut();
        &mut visit.expect("it is inside").1
    }

    fn address(&self, device: usize) -> String {
        format!("{}/{}", self.room, self.nick(device))
    }

    fn any_occupant(&self) -> usize {
        let inside = self.model.inside();
        inside[self.random.below(inside.len() as u64) as usize]
    }

    /// Often the same, so that an old event can be confused with a new visit.
    fn new_nick(&self, device: usize) -> String {
        format!("{}{}", RESOURCES[device], self.random.below(3))
    }

    /// Allows each device in the room to get an event once more.
    fn announce(&self, event: &str) {
        let mut observations = self.observations.lock();
        for device in self.model.inside() {
            let expected = &mut observations.views[device].expected_events;
            *expected.entry(event.to_owned()).or_default() += 1;
        }
    }

    fn send_presence(&mut self, device: usize, id: &str, children: &str) {
        let to = self.address(device);
        let status = &self.shown(device).status;
        let presence =
            format!("<presence id='{id}' to='{to}'><status>{status}</status>{children}</presence>");
        self.send(device, presence);
    }

    fn ask_room(&mut self, payload: &str) {
        self.ask(OWNER, "set", &self.room.clone(), payload);
    }

    fn administer(&mut self, item: &str) {
        self.ask_room(&format!(
            "<query xmlns='{MUC}#admin'><item {item}/></query>"
        ));
    }

    fn join(&mut self, device: usize) {
        let role = if device == OWNER {
            "moderator"
        } else {
            "participant"
        };
        let shown = Shown {
            role: role.to_owned(),
            status: self.unique("status"),
        };
        self.model.devices[device].visit = Some((self.new_nick(device), shown));
        self.observations.lock().views[device].expected_events = [(view::joined(), 1)].into();

        let join = format!("<x xmlns='{MUC}'><history maxstanzas='0'/></x>");
        self.send_presence(device, &self.unique("join"), &join);
    }

    fn depart(&mut self, device: usize) {
        if self.model.devices[device].visit.is_some() {
            self.announce(&view::departure(&self.nick(device)));
            self.model.devices[device].visit = None;
        }
    }

    fn toggle_ban(&mut self, device: usize) {
        let account = account_of(device);
        self.model.is_banned[account] ^= true;
        let affiliation = if self.model.is_banned[account] {
            "outcast"
        } else {
            "none"
        };

        // Both devices of the account may be told about each other.
        let banned = self.model.inside().into_iter();
        let banned: Vec<usize> = banned.filter(|one| account_of(*one) == account).collect();
        for device in &banned {
            self.announce(&view::departure(&self.nick(*device)));
        }
        for device in banned {
            self.model.devices[device].visit = None;
        }
        self.administer(&format!(
            "jid='{}' affiliation='{affiliation}'",
            self.jid(device)
        ));
    }

    fn rename(&mut self, device: usize) {
        let old = self.nick(device);
        let new = self.new_nick(device);
        if old != new {
            self.announce(&view::departure(&old));
            let shown = self.shown(device).clone();
            self.model.devices[device].visit = Some((new, shown));
            self.send_presence(device, &self.unique("rename"), "");
        }
    }

    fn toggle_role(&mut self, device: usize) {
        let role = match (self.shown(device).role.as_str(), device) {
            ("participant", GUEST) => "visitor",
            ("participant", _) => "moderator",
            _ => "participant",
        };
        role.clone_into(&mut self.shown(device).role);
        if role == "visitor" {
            self.shown(device).status.clear();
        }
        self.administer(&format!("nick='{}' role='{role}'", self.nick(device)));
    }

    fn change_subject(&mut self) {
        let subject = self.unique("subject");
        let room = &self.room;
        self.announce(&view::subject_change(&subject));
        let message = format!(
            "<message type='groupchat' id='{subject}' to='{room}'><subject>{subject}</subject></message>"
        );
        self.send(OWNER, message);
        self.model.subject = subject;
    }

    /// Sends a message whose body is its id, and returns that.
    fn send_message(&self, device: usize, kind: &str, to: &str, children: &str) -> String {
        let id = self.unique("message");
        let origin = format!("<origin-id xmlns='urn:xmpp:sid:0' id='{id}'/>");
        let message = format!(
            "<message type='{kind}' id='{id}' to='{to}'><body>{id}</body>{origin}{children}</message>"
        );
        self.send(device, message);
        id
    }

    fn write(&mut self, device: usize, children: &str) -> String {
        let id = self.send_message(device, "groupchat", &self.room, children);
        for reader in self.model.inside() {
            self.model.devices[reader].messages.push(id.clone());
        }
        id
    }

    /// The recipient has only one device, because an unacknowledged message can also reach an account's other one.
    fn whisper(&mut self, device: usize) {
        let reader = self.any_occupant();
        if reader != device && reader < DEPUTY {
            let id = self.send_message(device, "chat", &self.address(reader), "");
            self.model.devices[reader].messages.push(id);
        }
    }

    fn send_subscription(&self, device: usize, kind: &str) {
        let to = self.jid(if device == OWNER { GUEST } else { OWNER });
        self.send(device, format!("<presence type='{kind}' to='{to}'/>"));
    }

    async fn toggle_subscription(&mut self) -> Result<()> {
        if self.model.is_followed {
            self.send_subscription(GUEST, "unsubscribe");
        } else {
            self.observations.lock().views[OWNER].has_subscription_request = false;
            self.model.has_subscription_request = true;
            self.send_subscription(GUEST, "subscribe");
            self.settle().await?;
            self.send_subscription(OWNER, "subscribed");
        }
        self.model.is_followed ^= true;
        Ok(())
    }

    async fn block_briefly(&mut self) -> Result<()> {
        for name in ["block", "unblock"] {
            let item = format!("<item jid='{}'/>", self.jid(GUEST));
            let request = format!("<{name} xmlns='urn:xmpp:blocking'>{item}</{name}>");
            self.ask(OWNER, "set", &self.jid(OWNER), &request);
            self.model.is_guest_blocked ^= true;
            self.settle().await?;
        }
        Ok(())
    }

    /// Publishes a PEP item, and returns its id.
    fn publish(&mut self) -> String {
        let id = self.unique("item");
        let item = format!("<item id='{id}'><mood xmlns='{NODE}'/></item>");
        let options = [("pubsub#access_model", "open")];
        let options = form(&format!("{PUBSUB}#publish-options"), &options);
        let request = format!(
            "<pubsub xmlns='{PUBSUB}'><publish node='{NODE}'>{item}</publish>\
             <publish-options>{options}</publish-options></pubsub>"
        );
        self.ask(OWNER, "set", &self.jid(OWNER), &request);
        id
    }

    fn toggle_tablet(&mut self) {
        if self.model.devices[TABLET].is_online {
            self.depart(TABLET);
            self.model.devices[TABLET].is_online = false;
            self.command(TABLET, Command::LogOut);
        } else {
            self.log_in(TABLET);
        }
    }
}

//! XEP-0317: hats (titles shown beside a nickname), which admins create and assign with ad-hoc commands to the room (XEP-0050).

use std::borrow::Cow;

use aws_lc_rs::digest;
use bytes::Bytes;
use eider_storage::RoomAffiliation;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::commands::{Action, Error, Reply, Request};
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use eider_xmpp::payload::disco::{Identity, Info, Item};
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::vcard;
use eider_xmpp::stanza::{Child, Fragment, Stanza};
use serde::{Deserialize, Serialize};

use crate::affiliation::Entry;
use crate::change::{Change, Update};
use crate::config::RoomConfig;
use crate::room::{Effect, Effects, Incoming, Room};

/// Maximum number of hats per room.
const HATS_MAX: usize = 64;
/// Maximum length of a title or URI.
const TEXT_BYTES_MAX: usize = 256;
const HUE_BYTES_MAX: usize = 32;
/// Maximum number of hats per account. Each of its presences includes them.
const ASSIGNED_MAX: usize = 8;

const CREATE: &str = "urn:xmpp:hats:commands:create";
const DESTROY: &str = "urn:xmpp:hats:commands:destroy";
const LIST: &str = "urn:xmpp:hats:commands:list";
const ASSIGN: &str = "urn:xmpp:hats:commands:assign";
const UNASSIGN: &str = "urn:xmpp:hats:commands:unassign";
const LIST_ASSIGNED: &str = "urn:xmpp:hats:commands:list-assigned";

/// The node and the display name of each command.
const COMMANDS: [(&str, &str); 6] = [
    (CREATE, "Create or change a hat"),
    (DESTROY, "Delete a hat"),
    (LIST, "List all hats"),
    (ASSIGN, "Assign a hat to a user"),
    (UNASSIGN, "Remove a hat from a user"),
    (LIST_ASSIGNED, "List assigned hats"),
];

const JID: &str = "hats#jid";
const URI: &str = "hats#uri";
const TITLE: &str = "hats#title";
const HUE: &str = "hats#hue";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hat {
    pub uri: String,
    pub title: String,
    /// The hue of its colour, in degrees.
    pub hue: Option<String>,
}

/// A change to a room's hats or their assignments.
pub struct HatChange {
    /// The room's new configuration, which contains the list of hats.
    config: RoomConfig,
    /// The changed entries. An account's hats are stored in its affiliation entry.
    affiliations: Vec<RoomAffiliation>,
    /// The request that caused the change.
    pub by: Incoming,
    /// The command's result, which is sent once the change has been stored.
    answer: Element,
}

fn malformed(text: &str) -> StanzaError {
    Error::BadPayload.to_error().text(text)
}

impl Hat {
    fn submitted(form: &Form) -> Result<Hat, StanzaError> {
        let text = |var| form.value(var).unwrap_or_default().trim();
        let (uri, title, hue) = (text(URI), text(TITLE), text(HUE));
        if !uri.contains(':') || uri.contains(char::is_whitespace) {
            return Err(malformed("the hat needs a valid URI"));
        }
        if title.is_empty() || uri.len().max(title.len()) > TEXT_BYTES_MAX {
            return Err(malformed(
                "the title is missing, or the title or URI is too long",
            ));
        }
        let is_angle = |hue: f64| (0.0..=360.0).contains(&hue);
        let is_long = hue.len() > HUE_BYTES_MAX;
        if !hue.is_empty() && (is_long || !hue.parse().is_ok_and(is_angle)) {
            return Err(malformed("the hue must be a number from 0 to 360"));
        }
        Ok(Hat {
            uri: uri.to_owned(),
            title: title.to_owned(),
            hue: Some(hue.to_owned()).filter(|hue| !hue.is_empty()),
        })
    }

    fn to_element(&self) -> Element {
        Element::new("hat", ns::HATS)
            .with_attr("title", self.title.as_str())
            .with_attr("uri", self.uri.as_str())
            .with_attr_opt("hue", self.hue.as_deref())
    }

    fn cells(&self) -> [Field; 3] {
        let cell = |var| Field::new(var, FieldKind::TextSingle);
        [
            cell(TITLE).value(self.title.as_str()),
            cell(URI).value(self.uri.as_str()),
            cell(HUE).values(self.hue.clone()),
        ]
    }
}

impl Entry {
    /// The URIs of the assigned hats.
    fn hat_uris(&self) -> impl Iterator<Item = &str> {
        self.hats.split_whitespace()
    }

    /// A copy of the entry with this hat added or removed.
    fn with_hat(&self, uri: &str, is_assigned: bool) -> Entry {
        let others = self.hat_uris().filter(|assigned| *assigned != uri);
        let hats: Vec<&str> = others.chain(is_assigned.then_some(uri)).collect();
        Entry {
            hats: hats.join(" "),
            ..self.clone()
        }
    }
}

/// A result form with these columns and rows.
fn table(title: &str, columns: &[&str], rows: Vec<Vec<Field>>) -> Form {
    let column = |var: &&str| match *var {
        JID => Field::new(JID, FieldKind::JidSingle),
        var => Field::new(var, FieldKind::TextSingle),
    };
    Form {
        reported: Some(columns.iter().map(column).collect()),
        items: rows,
        ..Form::new(FormKind::Result).title(title)
    }
}

impl Room {
    fn may_use(&self, input: &Incoming, command: &str) -> bool {
        match command {
            // Anyone who joins sees the hats anyway.
            LIST => self.admits(input, None).is_ok(),
            _ => self.affiliations.of(&input.from.bare) >= Affiliation::Admin,
        }
    }

    /// XEP-0050 §2.2: the commands that somebody may use.
    pub(crate) fn commands(&self, input: &Incoming) -> impl Iterator<Item = Item> {
        let all = COMMANDS.into_iter();
        let usable = all.filter(|(node, _)| self.may_use(input, node));
        usable.map(|(node, name)| Item {
            node: Some(node.to_owned()),
            name: Some(name.to_owned()),
            ..Item::new(self.jid.clone())
        })
    }

    /// XEP-0050 §2.2: describes the command list or one command. Returns `None` for other nodes.
    pub(crate) fn command_info(&self, input: &Incoming, node: &str) -> Option<Info> {
        let identity = if node == ns::COMMANDS {
            Identity::new("automation", "command-list")
        } else {
            let command = self
                .commands(input)
                .find(|item| item.node.as_deref() == Some(node))?;
            let name = command.name.unwrap_or_default();
            Identity::new("automation", "command-node").named(name)
        };
        Some(Info {
            node: Some(node.to_owned()),
            identities: vec![identity],
            features: vec![ns::COMMANDS.into(), ns::DATA_FORMS.into()],
            forms: Vec::new(),
        })
    }

    /// Executes a command. No state is kept between its steps, so a client can submit the form without requesting it (§3.3).
    pub(crate) fn command(
        &self,
        input: &Incoming,
        command: &Element,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let request = Request::parse(command).map_err(Error::to_error)?;
        let mut all = COMMANDS.into_iter();
        let found = all.find(|(node, _)| *node == request.node);
        let (node, name) = found.ok_or_else(|| Error::NoSuchCommand.to_error())?;
        if !self.may_use(input, node) {
            return Err(Error::Forbidden.to_error());
        }
        let form = request.form.as_ref().map(Form::parse).transpose();
        let form = form.map_err(|_| Error::BadPayload.to_error())?;
        // No state is kept, so any session id will do: the client's, or else the id of its IQ.
        let id = request.session_id.map(Cow::Owned).or(input.stanza.id());
        let reply = |status, actions, form: Option<Form>| {
            Reply {
                node,
                session_id: id.as_deref().unwrap_or_default(),
                status,
                actions,
                form: form.map(|form| form.to_element()),
                note: None,
            }
            .into_element()
        };
        let answer = match (request.action, node, form) {
            (Action::Prev | Action::Next, ..) => return Err(Error::BadAction.to_error()),
            (Action::Cancel, ..) => reply("canceled", &[], None),
            (_, LIST, _) => reply("completed", &[], Some(self.list_hats())),
            (_, LIST_ASSIGNED, _) => reply("completed", &[], Some(self.list_wearers())),
            (_, _, None) => {
                let form = self.hat_form(node, name);
                reply("executing", &[Action::Complete], Some(form))
            }
            (_, _, Some(form)) => {
                let (config, affiliations) = self.change_hats(node, &form)?;
                let settings = config.stored(self.subject.as_ref());
                let change = Change::Set(Some(settings), affiliations.clone());
                let hat_change = HatChange {
                    config,
                    affiliations,
                    by: input.clone(),
                    answer: reply("completed", &[], None),
                };
                let update = Update::Hats(Box::new(hat_change));
                out.0.push(Effect::Store(change, Box::new(update)));
                return Ok(());
            }
        };
        out.result(input, Some(answer));
        Ok(())
    }

    fn hat_form(&self, command: &str, name: &str) -> Form {
        let field = |var, kind, label: &str| Field::new(var, kind).label(label);
        let form = Form::typed(FormKind::Form, ns::HATS_COMMANDS).title(name);
        if command == CREATE {
            return form
                .with(field(TITLE, FieldKind::TextSingle, "Title").required())
                .with(field(URI, FieldKind::TextSingle, "URI").required())
                .with(field(HUE, FieldKind::TextSingle, "Hue, from 0 to 360"));
        }
        let hats = self.config.hats.iter();
        let hats = hats.map(|hat| (Some(hat.title.clone()), hat.uri.clone()));
        let hat = Field {
            options: hats.collect(),
            ..field(URI, FieldKind::ListSingle, "Hat").required()
        };
        if command == DESTROY {
            return form.with(hat);
        }
        let account = field(JID, FieldKind::JidSingle, "Account");
        form.with(account.required()).with(hat)
    }

    /// §3.4: the table of the room's hats.
    fn list_hats(&self) -> Form {
        let rows = self.config.hats.iter().map(|hat| hat.cells().into());
        table("Hats", &[TITLE, URI, HUE], rows.collect())
    }

    /// §3.7: the table of the users who have hats.
    fn list_wearers(&self) -> Form {
        let mut rows = Vec::new();
        for (jid, entry) in self.affiliations.with_hats() {
            for hat in entry.hat_uris().filter_map(|uri| self.hat(uri)) {
                let mut row = vec![Field::new(JID, FieldKind::JidSingle).value(jid)];
                row.extend(hat.cells());
                rows.push(row);
            }
        }
        table("Assigned hats", &[JID, TITLE, URI, HUE], rows)
    }

    fn hat(&self, uri: &str) -> Option<&Hat> {
        self.config.hats.iter().find(|hat| hat.uri == uri)
    }

    /// Computes the configuration and the changed affiliation entries that result from a command.
    fn change_hats(
        &self,
        command: &str,
        form: &Form,
    ) -> Result<(RoomConfig, Vec<RoomAffiliation>), StanzaError> {
        let mut config = self.config.clone();
        let uri = form.value(URI).unwrap_or_default().trim();
        let known = config.hats.iter().position(|hat| hat.uri == uri);
        if command == CREATE {
            let hat = Hat::submitted(form)?;
            match known {
                Some(at) => config.hats[at] = hat,
                None if config.hats.len() < HATS_MAX => config.hats.push(hat),
                None => {
                    let text = format!("a room can have at most {HATS_MAX} hats");
                    return Err(StanzaError::over("room_hats").text(text));
                }
            }
            return Ok((config, Vec::new()));
        }
        let known = known.ok_or_else(|| StanzaError::new(StanzaCondition::ItemNotFound))?;
        if command == DESTROY {
            config.hats.remove(known);
            let entries = self.affiliations.with_hats();
            let wearers =
                entries.filter(|(_, entry)| entry.hat_uris().any(|assigned| assigned == uri));
            let bare = wearers.map(|(jid, entry)| entry.with_hat(uri, false).stored(jid));
            return Ok((config, bare.collect()));
        }
        let jid = form.value(JID).and_then(|jid| Jid::parse(jid.trim()).ok());
        let account = jid.map(|jid| jid.bare());
        let account = account.filter(|account| account.localpart().is_some());
        let account =
            account.ok_or_else(|| malformed("the account address is missing or invalid"))?;
        let entry = self.affiliations.get(account.as_str());
        let entry = entry.cloned().unwrap_or_default();
        let entry = entry.with_hat(uri, command == ASSIGN);
        if entry.hat_uris().count() > ASSIGNED_MAX {
            let text = format!("a user can have at most {ASSIGNED_MAX} hats");
            return Err(StanzaError::over("room_hats").text(text));
        }
        Ok((config, vec![entry.stored(account.as_str())]))
    }

    /// Applies a stored change, and broadcasts the presence of occupants whose hats changed. Returns the old configuration.
    pub(crate) fn apply_hat_change(
        &mut self,
        hat_change: HatChange,
        out: &mut Effects,
    ) -> RoomConfig {
        let before = std::mem::replace(&mut self.config, hat_change.config);
        for new in &hat_change.affiliations {
            self.affiliations.set(new);
        }
        out.result(&hat_change.by, Some(hat_change.answer));
        let keys: Vec<String> = self.occupants.iter().map(|(key, _)| key.clone()).collect();
        for key in keys {
            let Some(occupant) = self.occupants.get(&key) else {
                continue;
            };
            let clients = occupant.clients.iter();
            let updated =
                clients.map(|client| self.with_hats(&client.last_presence(), &occupant.account));
            let updated: Vec<Bytes> = updated.map(Stanza::into_bytes).collect();
            let mut both = occupant.clients.iter().zip(&updated);
            let role = occupant.role;
            if both.all(|(client, presence)| client.presence == *presence) {
                continue;
            }
            if let Some(occupant) = self.occupants.get_mut(&key) {
                for (client, presence) in occupant.clients.iter_mut().zip(updated) {
                    client.presence = presence;
                }
                occupant.clear_cached_presence();
            }
            self.announce_presence(&key, role, None, out);
        }
        before
    }

    /// §3.1: adds the account's hats to a presence, replacing any that the client included.
    pub(crate) fn with_hats(&self, presence: &Stanza, account: &BareJid) -> Stanza {
        let is_hats = |child: &Child<'_>| child.is("hats", ns::HATS);
        let bare = presence.rewrite().strip(&is_hats);
        let entry = self.affiliations.get(account.as_str());
        let assigned = entry.into_iter().flat_map(Entry::hat_uris);
        let assigned = assigned.filter_map(|uri| self.hat(uri));
        let assigned: Vec<Element> = assigned.map(Hat::to_element).collect();
        if assigned.is_empty() {
            return bare.build();
        }
        let hats = Element::new("hats", ns::HATS).with_children(assigned);
        bare.append(&Fragment::new(&hats)).build()
    }

    /// §2: the hash with which clients validate their cached list of hats.
    pub(crate) fn hats_hash(&self) -> Option<String> {
        if self.config.hats.is_empty() {
            return None;
        }
        let list = serde_json::to_vec(&self.config.hats).expect("texts");
        let hash = digest::digest(&digest::SHA256, &list);
        Some(vcard::hex(hash.as_ref()))
    }
}

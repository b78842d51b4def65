//! XEP-0045 §10.1.3 and §16.5.3: a room's configuration, and the form with which owners change it.

mod roles;

use eider_storage::RoomSettings;
pub use eider_storage::UNTIL_NEXT_MESSAGE;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use eider_xmpp::payload::muc::entrants;
use eider_xmpp::stanza::Stanza;
use eider_xmpp::{boolean, ns};
use serde::{Deserialize, Serialize};

use self::roles::{PrivateSenders, Roles};
use crate::channel::ADMINS_WRITE;
use crate::hats::Hat;
use crate::private_past::PrivatePast;
use crate::retired_nicks::RetiredNicks;
use crate::slow_mode;

/// Maximum length of a field's value.
const TEXT_BYTES_MAX: usize = 4096;
/// Maximum number of owners or admins in a form.
const JIDS_MAX: usize = 1024;

/// A room's configuration. Fields that an older version did not store get their defaults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoomConfig {
    /// Whether the room is unlocked, so that users other than its owners may join.
    pub is_open: bool,
    pub name: String,
    pub description: String,
    pub language: String,
    /// The address of an associated pubsub node.
    pub pubsub: String,
    /// Whether the room appears in the room list and in searches.
    pub public: bool,
    /// Whether the room remains after its last occupant has left.
    pub persistent: bool,
    pub members_only: bool,
    pub moderated: bool,
    pub password: Option<String>,
    /// Whether everybody sees real JIDs, or moderators alone.
    pub shows_jids: bool,
    /// Messages up to this archive position may have been sent while real JIDs were hidden. [`UNTIL_NEXT_MESSAGE`] until the
    /// first message after the room became non-anonymous.
    pub anonymous_up_to: i64,
    /// How often `shows_jids` has changed since the room was unlocked. Occupant ids depend on it.
    pub anonymity_changes: u32,
    /// Whether participants may change the subject.
    pub open_subject: bool,
    /// Whether members may invite into a members-only room.
    pub open_invitations: bool,
    pub private_messages: PrivateSenders,
    /// If `None`, the host's limit applies.
    pub occupants_max: Option<u32>,
    /// Number of history messages sent on joining. If `None`, the host's limit applies.
    pub history_max: Option<u32>,
    /// The roles whose presence is broadcast.
    pub broadcast: Roles,
    /// The roles that may read the member list of a non-anonymous room.
    pub member_list: Roles,
    /// Whether the room has an archive. `public_log` and `hides_history` limit who can read what.
    pub archived: bool,
    /// Whether users without an affiliation may read the archive without joining. See [`RoomConfig::is_publicly_logged`].
    pub public_log: bool,
    /// Whether users with a reserved nickname must use it.
    pub reserved_nicks: bool,
    /// Whether occupants may change their nicknames.
    pub nick_changes: bool,
    /// Whether people may ask to become members.
    pub registration: bool,
    /// XEP-0452: whether absent members are notified of mentions.
    pub forwards_mentions: bool,
    /// XEP-0500: the minimum time between an account's messages. 0 disables slow mode.
    pub slow_mode_seconds: u32,
    /// XEP-0317: the hats that can be assigned.
    pub hats: Vec<Hat>,
    /// XEP-0486: the hashes of the images in the room's vCard.
    pub avatars: Vec<String>,
    /// Whether members see only the messages since they were added. Like the fields below, it is not stored with its default
    /// value, because older cluster members and repeated imports compare the JSON.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub hides_history: bool,
    /// Whether `hides_history` spares the messages since the room was opened, for as long as it is not members-only.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub open_history: bool,
    /// Not a setting: [`RoomConfig::keep_past_private`] derives it from the changes of the settings.
    #[serde(skip_serializing_if = "PrivatePast::is_empty")]
    pub past: PrivatePast,
    /// Not a setting either: only an import adds to it.
    #[serde(skip_serializing_if = "RetiredNicks::is_empty")]
    pub retired_nicks: RetiredNicks,
    /// MUC/Sub: whether users may subscribe, if the host allows it. `Clone::clone` omits the field when it is true.
    #[serde(skip_serializing_if = "Clone::clone")]
    pub open_subscriptions: bool,
    /// Whether occupants may send requests to each other, for example for a vCard.
    #[serde(skip_serializing_if = "Clone::clone")]
    pub open_queries: bool,
    /// The age at which messages are deleted. With 0, only the server's limit applies.
    #[serde(skip_serializing_if = "is_zero")]
    pub retention_days: u32,
    /// Whether a message reports each change of the members. See `membership_messages.rs`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub announces_members: bool,
    /// Whether the room is a channel, in which members are visitors too. See `channel.rs`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub admins_write: bool,
    /// Whether all accounts of the host are made members. The database has an index on this key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub includes_everybody: bool,
    /// A JSON object that only operators can set, and that the members' conversation lists carry. Empty if there is none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub data: String,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Default for RoomConfig {
    fn default() -> RoomConfig {
        RoomConfig {
            is_open: false,
            name: String::new(),
            description: String::new(),
            language: String::new(),
            pubsub: String::new(),
            public: true,
            persistent: false,
            members_only: false,
            moderated: false,
            password: None,
            shows_jids: false,
            anonymous_up_to: 0,
            anonymity_changes: 0,
            open_subject: false,
            open_invitations: false,
            private_messages: PrivateSenders::Anyone,
            occupants_max: None,
            history_max: None,
            broadcast: Roles::default(),
            member_list: Roles::default(),
            archived: true,
            // Rooms that were stored without this field have a public log. New rooms get the host's default.
            public_log: true,
            reserved_nicks: false,
            nick_changes: true,
            registration: true,
            forwards_mentions: true,
            slow_mode_seconds: 0,
            hats: Vec::new(),
            avatars: Vec::new(),
            hides_history: false,
            open_history: false,
            past: PrivatePast::default(),
            retired_nicks: RetiredNicks::default(),
            open_subscriptions: true,
            open_queries: true,
            retention_days: 0,
            announces_members: false,
            admins_write: false,
            includes_everybody: false,
            data: String::new(),
        }
    }
}

/// The result of applying a configuration form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Submitted {
    pub config: RoomConfig,
    /// §10.8: the complete new list of admins, or `None` to keep the current one.
    pub admins: Option<Vec<BareJid>>,
    /// §10.5: the same for owners.
    pub owners: Option<Vec<BareJid>>,
}

const PASSWORD_PROTECTED: &str = "muc#roomconfig_passwordprotectedroom";
/// The name that ejabberd uses.
pub const ALLOW_SUBSCRIPTION: &str = "allow_subscription";
const SECRET: &str = "muc#roomconfig_roomsecret";
const WHOIS: &str = "muc#roomconfig_whois";
const MAX_USERS: &str = "muc#roomconfig_maxusers";
const HISTORY: &str = "muc#maxhistoryfetch";
const RETENTION: &str = "x-muc#roomconfig_retentiondays";
pub const HIDE_HISTORY: &str = "x-muc#roomconfig_hidehistory";
const ADMINS: &str = entrants::ADMINS_FIELD;
const OWNERS: &str = entrants::OWNERS_FIELD;
const PRIVATE: &str = "muc#roomconfig_allowpm";
const BROADCAST: &str = "muc#roomconfig_presencebroadcast";
pub const MEMBER_LIST: &str = "muc#roomconfig_getmemberlist";
/// Alternative names of the field that enables the archive. The form shows the first. All are accepted, and one whose value
/// differs from the current setting wins.
const ARCHIVE: [&str; 3] = [
    "muc#roomconfig_enablearchiving",
    "muc#roomconfig_mam",
    "mam",
];

/// A field of the configuration form: its name, its label, and the setting that it edits.
type Switch = (&'static str, &'static str, fn(&mut RoomConfig) -> &mut bool);
type Text = (
    &'static str,
    &'static str,
    fn(&mut RoomConfig) -> &mut String,
);

const TEXTS: [Text; 4] = [
    ("muc#roomconfig_roomname", "Name", |c| &mut c.name),
    ("muc#roomconfig_roomdesc", "Description", |c| {
        &mut c.description
    }),
    ("muc#roomconfig_lang", "Language", |c| &mut c.language),
    ("muc#roomconfig_pubsub", "Associated pubsub node", |c| {
        &mut c.pubsub
    }),
];

const SWITCHES: [Switch; 17] = [
    (
        "muc#roomconfig_enablelogging",
        "Public log: if the room is open, anyone may read its archive without joining",
        |c| &mut c.public_log,
    ),
    (
        "muc#roomconfig_publicroom",
        "Show the room in the public room list",
        |c| &mut c.public,
    ),
    (
        "muc#roomconfig_persistentroom",
        "Persistent: keep the room when the last occupant leaves",
        |c| &mut c.persistent,
    ),
    ("muc#roomconfig_membersonly", "Only members may join", |c| {
        &mut c.members_only
    }),
    (
        "muc#roomconfig_moderatedroom",
        "Moderated: non-members need permission to speak",
        |c| &mut c.moderated,
    ),
    (
        ADMINS_WRITE,
        "Channel: only admins write, and the others can react",
        |c| &mut c.admins_write,
    ),
    (
        "muc#roomconfig_changesubject",
        "Participants may change the subject",
        |c| &mut c.open_subject,
    ),
    (
        "muc#roomconfig_allowinvites",
        "Members may invite others",
        |c| &mut c.open_invitations,
    ),
    (
        "x-muc#roomconfig_reservednick",
        "Users with a reserved nickname must use it",
        |c| &mut c.reserved_nicks,
    ),
    (
        "x-muc#roomconfig_canchangenick",
        "Occupants may change their nicknames",
        |c| &mut c.nick_changes,
    ),
    (
        "x-muc#roomconfig_registration",
        "Users may request membership",
        |c| &mut c.registration,
    ),
    (
        "muc#roomconfig_forwardmentions",
        "Notify absent members when they are mentioned",
        |c| &mut c.forwards_mentions,
    ),
    (
        HIDE_HISTORY,
        "Members see only the messages sent after they were added",
        |c| &mut c.hides_history,
    ),
    (
        "x-muc#roomconfig_openhistory",
        "Even then, while the room is open, everybody sees the messages since it was opened",
        |c| &mut c.open_history,
    ),
    (
        "x-muc#roomconfig_announcemembers",
        "Record in the history who has joined or left a private group",
        |c| &mut c.announces_members,
    ),
    (
        "x-muc#roomconfig_allowqueries",
        "Occupants may query each other, for example for a profile or a photo",
        |c| &mut c.open_queries,
    ),
    (
        ALLOW_SUBSCRIPTION,
        "Users may subscribe to the room without joining it",
        |c| &mut c.open_subscriptions,
    ),
];

fn refuse(text: impl Into<String>) -> StanzaError {
    StanzaError::new(StanzaCondition::NotAcceptable).text(text)
}

fn boolean(field: &Field) -> Option<bool> {
    boolean::parse(field.values.first()?)
}

impl RoomConfig {
    /// The settings to store, including the message that set the subject.
    pub fn stored(&self, subject: Option<&Stanza>) -> RoomSettings {
        let config = serde_json::to_vec(self).expect("texts, numbers and switches");
        let subject = subject.map(|stanza| stanza.as_bytes().clone());
        RoomSettings {
            config: config.into(),
            subject: subject.unwrap_or_default(),
            public: self.public && self.is_open,
            persistent: self.is_permanent(),
        }
    }

    /// Whether the room remains without occupants. A locked room never does, whatever the host's defaults are.
    pub fn is_permanent(&self) -> bool {
        self.persistent && self.is_open
    }

    /// §7.2.12: whether anyone at all can read the archive, provided that the host allows archives.
    pub fn is_publicly_logged(&self) -> bool {
        self.archived
            && self.public_log
            && !self.members_only
            && self.password.is_none()
            && !self.hides_history_from_outsiders()
    }

    /// The configuration form with the current values.
    pub fn form(&self, room: &str, admins: &[&str], owners: &[&str]) -> Form {
        let mut this = self.clone();
        let mut form = Form::typed(FormKind::Form, ns::MUC_ROOM_CONFIG)
            .title(format!("Configuration of {room}"))
            .instructions("Settings that you leave out keep their current values.");
        for (var, label, get) in TEXTS {
            let field = Field::new(var, FieldKind::TextSingle).label(label);
            form = form.with(field.value(get(&mut this).clone()));
        }
        let switch = |var: &str, label: &str, on: bool| {
            let field = Field::new(var, FieldKind::Boolean).label(label);
            field.value(if on { "1" } else { "0" })
        };
        for (var, label, get) in SWITCHES {
            form = form.with(switch(var, label, *get(&mut this)));
        }
        form = form.with(switch(ARCHIVE[0], "Archive messages", self.archived));
        let is_protected = self.password.is_some();
        form.with(switch(
            PASSWORD_PROTECTED,
            "Require a password",
            is_protected,
        ))
        .with(
            Field::new(SECRET, FieldKind::TextPrivate)
                .label("Password")
                .values(self.password.clone()),
        )
        .with(self.whois())
        .with(self.private_senders())
        .with(roles(
            BROADCAST,
            "Roles that are visible in the occupant list",
            self.broadcast,
        ))
        .with(roles(
            MEMBER_LIST,
            "Roles that may view the member list",
            self.member_list,
        ))
        .with(occupants(self.occupants_max))
        .with(number(
            HISTORY,
            "Number of recent messages shown on joining",
            self.history_max,
        ))
        .with(number(
            slow_mode::FIELD,
            "Slow mode: seconds between a user's messages (0 turns it off)",
            Some(self.slow_mode_seconds),
        ))
        .with(number(
            RETENTION,
            "Days after which messages are deleted (0 uses the limit of the server)",
            Some(self.retention_days),
        ))
        .with(jids(ADMINS, "Admins", admins))
        .with(jids(OWNERS, "Owners", owners))
    }

    fn whois(&self) -> Field {
        let current = if self.shows_jids {
            "anyone"
        } else {
            "moderators"
        };
        Field::new(WHOIS, FieldKind::ListSingle)
            .label("Who may see occupants' real addresses (JIDs)")
            .value(current)
            .option("moderators")
            .option("anyone")
    }

    fn private_senders(&self) -> Field {
        let field = Field::new(PRIVATE, FieldKind::ListSingle)
            .label("Who may send private messages")
            .value(self.private_messages.as_str());
        let options = PrivateSenders::ALL.into_iter();
        options.fold(field, |field, (name, _)| field.option(name))
    }

    /// Applies a submitted form to a copy. Omitted fields keep their values, and unknown fields are ignored.
    ///
    /// # Errors
    /// `not-acceptable` with the reason, if the form is invalid.
    pub fn submit(&self, form: &Form) -> Result<Submitted, StanzaError> {
        if form
            .form_type()
            .is_some_and(|kind| kind != ns::MUC_ROOM_CONFIG)
        {
            return Err(refuse("this is not a room configuration form"));
        }
        let mut new = Submitted {
            config: self.clone(),
            admins: None,
            owners: None,
        };
        new.config.is_open = true;
        for field in &form.fields {
            let var = field.var.as_deref().unwrap_or_default();
            if !self.apply(var, field, &mut new)? {
                return Err(refuse(format!("invalid value for {var}")));
            }
        }
        if new.config.shows_jids && !self.shows_jids {
            new.config.anonymous_up_to = UNTIL_NEXT_MESSAGE;
        }
        if self.is_open && new.config.shows_jids != self.shows_jids {
            new.config.anonymity_changes = self.anonymity_changes.wrapping_add(1);
        }
        new.config.password = self.submitted_password(form)?;
        new.config.check_channel()?;
        Ok(new)
    }

    /// The password that results from a form. Clients send back both the checkbox and the text, so the one that changed wins.
    fn submitted_password(&self, form: &Form) -> Result<Option<String>, StanzaError> {
        let current = self.password.as_deref();
        let secret = form
            .value(SECRET)
            .or(current)
            .filter(|secret| !secret.is_empty());
        let password = match form.boolean(PASSWORD_PROTECTED) {
            Some(true) if secret.is_none() => {
                return Err(refuse("enter a password, or switch the password off"));
            }
            // The checkbox is off, and the text is empty or unchanged. If the room had no password, a new text sets one.
            Some(false) if secret.is_none() || secret == current => None,
            Some(false) if current.is_some() => {
                return Err(refuse(
                    "the form sets a new password and also switches the password off",
                ));
            }
            // Without the checkbox, a password field that has no value removes the password.
            None if form
                .field(SECRET)
                .is_some_and(|field| field.values.is_empty()) =>
            {
                None
            }
            _ => secret,
        };
        Ok(password.map(str::to_owned))
    }

    /// Applies one field. Returns false if its value is invalid. The password's fields are only validated here, and
    /// `submitted_password` applies them.
    fn apply(&self, var: &str, field: &Field, new: &mut Submitted) -> Result<bool, StanzaError> {
        let value = field.values.first().map(String::as_str);
        if field.values.iter().any(|text| text.len() > TEXT_BYTES_MAX) {
            return Ok(false);
        }
        if let Some((.., get)) = TEXTS.into_iter().find(|(name, ..)| *name == var) {
            *get(&mut new.config) = value.unwrap_or_default().to_owned();
            return Ok(true);
        }
        let config = &mut new.config;
        let switch = SWITCHES.into_iter().find(|(name, ..)| *name == var);
        if let Some((.., get)) = switch {
            let on = boolean(field);
            *get(config) = on.unwrap_or(*get(config));
            return Ok(on.is_some());
        }
        if ARCHIVE.contains(&var) {
            let on = boolean(field);
            config.archived = on
                .filter(|on| *on != self.archived)
                .unwrap_or(config.archived);
            return Ok(on.is_some());
        }
        match var {
            PASSWORD_PROTECTED => return Ok(value.is_none() || boolean(field).is_some()),
            WHOIS => match value {
                Some("anyone") => config.shows_jids = true,
                Some("moderators") => config.shows_jids = false,
                _ => return Ok(false),
            },
            PRIVATE => {
                let mut all = PrivateSenders::ALL.into_iter();
                let Some((_, found)) = all.find(|(name, _)| Some(*name) == value) else {
                    return Ok(false);
                };
                config.private_messages = found;
            }
            BROADCAST | MEMBER_LIST => {
                let Some(roles) = Roles::parse(&field.values) else {
                    return Ok(false);
                };
                match var {
                    BROADCAST => config.broadcast = roles,
                    _ => config.member_list = roles,
                }
            }
            MAX_USERS | HISTORY => {
                let number = value.filter(|text| !matches!(*text, "" | "none"));
                let number = number.map(str::parse::<u32>).transpose();
                let Ok(number) = number else { return Ok(false) };
                match var {
                    MAX_USERS => config.occupants_max = number,
                    _ => config.history_max = number,
                }
            }
            slow_mode::FIELD | RETENTION => {
                let Some(Ok(number)) = value.map(str::parse) else {
                    return Ok(false);
                };
                match var {
                    RETENTION => config.retention_days = number,
                    _ => config.slow_mode_seconds = number,
                }
            }
            ADMINS => new.admins = Some(bare_jids(&field.values)?),
            OWNERS => new.owners = Some(bare_jids(&field.values)?),
            _ => {}
        }
        Ok(true)
    }
}

fn bare_jids(values: &[String]) -> Result<Vec<BareJid>, StanzaError> {
    let filled = values.iter().filter(|text| !text.trim().is_empty());
    let parse = |text: &String| {
        let jid = eider_xmpp::jid::Jid::parse(text.trim()).ok();
        let jid = jid
            .map(|jid| jid.bare())
            .filter(|jid| jid.localpart().is_some());
        jid.ok_or_else(|| refuse(format!("{text} is not a valid account address")))
    };
    let jids: Vec<BareJid> = filled
        .take(JIDS_MAX + 1)
        .map(parse)
        .collect::<Result<_, _>>()?;
    if jids.len() > JIDS_MAX {
        return Err(refuse("the form lists too many owners or admins"));
    }
    Ok(jids)
}

fn roles(var: &'static str, label: &str, current: Roles) -> Field {
    let field = Field::new(var, FieldKind::ListMulti)
        .label(label)
        .values(current.names());
    let all = Roles::default().names();
    all.fold(field, |field, name| field.option(name))
}

/// The field is a list, as in §16.5.3. Strict clients reject the form if it has another type.
fn occupants(current: Option<u32>) -> Field {
    let mut numbers = vec![10, 20, 50, 100, 200, 500, 1_000, 5_000];
    numbers.extend(current.filter(|current| !numbers.contains(current)));
    let mut field = number(MAX_USERS, "Maximum number of occupants", current);
    field.kind = Some(FieldKind::ListSingle);
    let options = numbers.iter().map(u32::to_string);
    let field = options.fold(field, |field, number| field.option(number));
    field.option("none")
}

fn number(var: &'static str, label: &str, current: Option<u32>) -> Field {
    let value = current.map_or_else(|| "none".to_owned(), |number| number.to_string());
    Field::new(var, FieldKind::TextSingle)
        .label(label)
        .value(value)
}

fn jids(var: &'static str, label: &str, current: &[&str]) -> Field {
    let field = Field::new(var, FieldKind::JidMulti).label(label);
    field.values(current.iter().copied())
}

#[cfg(test)]
mod tests;

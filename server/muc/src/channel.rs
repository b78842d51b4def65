//! Channels: rooms in which only admins and owners write. All others are visitors (§5.1), who may still react.
//!
//! A channel can also include everybody on its host. The room only keeps that setting, and the others that it needs. Its members
//! are ordinary ones, whom `admin/src/groups/channels.rs` adds.

use eider_core::peers::FeatureLevel;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form};
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::payload::visible::is_retraction;
use eider_xmpp::stanza::{Fragment, Stanza};

use crate::change::Update;
use crate::config::{HIDE_HISTORY, RoomConfig, Submitted};
use crate::granted_roles::GrantedRoles;
use crate::operator_commands::short_name;
use crate::room::{Effects, Room};
use crate::service::Shared;
use crate::{mutes, refuse, role};

pub(crate) const ADMINS_WRITE: &str = "x-muc#roomconfig_onlyadminswrite";
/// Only operators can set it, so the owners' form does not have it.
pub(crate) const EVERYBODY: &str = "x-muc#roomconfig_everybody";

/// The settings of a channel for everybody. Nicknames are mostly user names, so presence would give the addresses away.
const IMPLIED: [(&str, &str); 8] = [
    (ADMINS_WRITE, "1"),
    (HIDE_HISTORY, "1"),
    ("muc#roomconfig_membersonly", "1"),
    ("muc#roomconfig_allowinvites", "0"),
    ("muc#roomconfig_persistentroom", "1"),
    ("muc#roomconfig_passwordprotectedroom", "0"),
    ("muc#roomconfig_whois", "moderators"),
    ("muc#roomconfig_presencebroadcast", "moderator"),
];

const REACTIONS_MAX: usize = 20;
const EMOJI_BYTES_MAX: usize = 64;
const EMOJI_STYLE: char = '\u{fe0f}';
const JOINER: char = '\u{200d}';
const KEYCAP: char = '\u{20e3}';

/// Whether a field, under its full or short name, is one that a member below `FeatureLevel::V0_7` does not know.
pub fn is_channel_setting(name: &str) -> bool {
    [ADMINS_WRITE, EVERYBODY]
        .into_iter()
        .any(|var| name == var || name == short_name(var))
}

impl RoomConfig {
    /// Whether some people join without voice.
    pub(crate) fn is_moderated(&self) -> bool {
        self.moderated || self.admins_write
    }

    /// The configuration form for operators, without admins and owners.
    pub fn operator_form(&self, room: &str) -> Form {
        let field = Field::new(EVERYBODY, FieldKind::Boolean)
            .label("Channel for everybody: all accounts of the host are members, now and later")
            .value(if self.includes_everybody { "1" } else { "0" });
        self.form(room, &[], &[]).with(field)
    }

    /// Like [`RoomConfig::submit`], for [`RoomConfig::operator_form`].
    pub(crate) fn submit_by_operator(&self, mut form: Form) -> Result<Submitted, StanzaError> {
        let mut config = self.clone();
        if form.field(EVERYBODY).is_some() {
            config.includes_everybody = form.boolean(EVERYBODY).ok_or_else(|| {
                refuse(StanzaCondition::NotAcceptable)
                    .text(format!("invalid value for {EVERYBODY}"))
            })?;
        }
        if config.includes_everybody && !self.includes_everybody {
            for (var, value) in IMPLIED {
                if form.field(var).is_none() {
                    form = form.with(Field::new(var, FieldKind::TextSingle).value(value));
                }
            }
        }
        config.submit(&form)
    }

    /// Checks that a channel for everybody has the settings of [`IMPLIED`].
    pub(crate) fn check_channel(&self) -> Result<(), StanzaError> {
        if !self.includes_everybody {
            return Ok(());
        }
        let form = self.form("", &[], &[]);
        for (var, value) in IMPLIED {
            if form.field(var).is_none_or(|field| field.values != [value]) {
                let name = short_name(var);
                let text = format!("a channel for everybody needs the setting {name}={value}");
                return Err(refuse(StanzaCondition::NotAcceptable).text(text));
            }
        }
        Ok(())
    }
}

/// Whether a character is one of the letters of which two make a country's flag. Any other number of them is shown as letters.
fn is_flag_letter(one: char) -> bool {
    ('🇦'..='🇿').contains(&one)
}

/// Whether a character is in a block of pictographs, or is one of the emojis outside them. No such block has an alphabet.
fn is_pictograph(one: char) -> bool {
    matches!(one,
        '\u{2194}'..='\u{21aa}' | '\u{231a}'..='\u{23fa}' | '\u{25aa}'..='\u{2767}' | '\u{2795}'..='\u{27bf}'
        | '\u{2b05}'..='\u{2b55}' | '\u{1f191}'..='\u{1f19a}' | '\u{1f232}'..='\u{1f23a}' | '\u{1f300}'..='\u{1faff}')
        || "©®‼⁉™ℹⓂ⤴⤵〰〽㊗㊙🀄🃏🅰🅱🅾🅿🆎🈁🈂🈚🈯🉐🉑".contains(one)
}

/// Whether a text has the form of a single emoji (Unicode's UTS #51): a keycap, a flag, or joined pictographs.
fn is_emoji(text: &str) -> bool {
    if text.len() > EMOJI_BYTES_MAX {
        return false;
    }
    let is_skin_tone = |one: char| ('\u{1f3fb}'..='\u{1f3ff}').contains(&one);
    let is_tag = |one: &char| ('\u{e0061}'..='\u{e007a}').contains(one);
    let chars = Vec::from_iter(text.chars().filter(|one| *one != EMOJI_STYLE));
    match &chars[..] {
        ['0'..='9' | '#' | '*', KEYCAP] => true,
        [one, other] if is_flag_letter(*one) => is_flag_letter(*other),
        // The flag of a region, such as Wales.
        ['🏴', tags @ .., '\u{e007f}'] => tags.len() == 5 && tags.iter().all(is_tag),
        all => all.split(|one| *one == JOINER).all(|part| match *part {
            [base] => is_pictograph(base),
            [base, tone] => is_pictograph(base) && is_skin_tone(tone),
            _ => false,
        }),
    }
}

/// Whether a user's reactions to one message cannot spell a text. Some systems show every flag as two letters, so only one is
/// allowed.
fn is_wordless(emojis: &[String]) -> bool {
    let flags = emojis.iter().filter(|one| one.contains(is_flag_letter));
    emojis.len() <= REACTIONS_MAX && flags.count() <= 1 && emojis.iter().all(|one| is_emoji(one))
}

/// A message's reactions (XEP-0444), built again so that they carry nothing but emojis.
fn only_emojis(message: &Stanza) -> Option<Element> {
    let sent = message.child("reactions", ns::REACTIONS)?;
    let emojis = Vec::from_iter(sent.children().map(|reaction| reaction.text()));
    if !is_wordless(&emojis) {
        return None;
    }

    let mut reactions = Element::new("reactions", ns::REACTIONS).with_attr("id", sent.attr("id")?);
    for emoji in emojis {
        reactions.push(Element::new("reaction", ns::REACTIONS).with_text(emoji));
    }
    Some(reactions)
}

/// The part of a visitor's message that a channel passes on: reactions, and what a muted user may send.
pub(crate) fn permitted_part(message: Stanza) -> Result<Stanza, StanzaError> {
    if !is_retraction(&message)
        && let Some(reactions) = only_emojis(&message)
    {
        return Ok(mutes::with_only(&message, &Fragment::new(&reactions)));
    }
    mutes::permitted_part(message).map_err(|_| {
        refuse(StanzaCondition::Forbidden).text("only admins can write in this channel")
    })
}

impl Room {
    /// Takes the occupants' voice when the room has become a channel, and gives it back when it has stopped being one.
    pub(crate) fn follow_channel(&mut self, before: &RoomConfig, out: &mut Effects) {
        if before.admins_write == self.config.admins_write {
            return;
        }
        self.granted = GrantedRoles::default();

        let mut changes = Vec::new();
        for (key, occupant) in self.occupants.iter() {
            let initial = role::initial(occupant.affiliation, &self.config);
            let is_changed = if self.config.admins_write {
                occupant.role != initial
            } else {
                occupant.role < initial && !self.affiliations.is_muted(&occupant.account)
            };
            if is_changed {
                changes.push((key.clone(), occupant.role, initial));
            }
        }
        for (key, _, role) in &changes {
            if let Some(occupant) = self.occupants.get_mut(key) {
                occupant.set_role(*role, &self.affiliations);
            }
        }
        self.occupants.reindex(&self.config);
        for (key, was, _) in changes {
            self.announce_presence(&key, was, None, out);
        }
    }

    /// The role with which a stored occupant returns, if it is not the initial one. The room may have become a channel while
    /// the server was stopped.
    pub(crate) fn restored_role(&self, stored: &str) -> Option<Role> {
        if self.config.admins_write {
            return None;
        }
        Role::from_name(stored)
    }

    /// Whether an affiliation is that of everybody on the host, whose beginning is not announced.
    pub(crate) fn is_everybodys(&self, affiliation: Affiliation) -> bool {
        self.config.includes_everybody && affiliation == Affiliation::Member
    }
}

impl Shared {
    /// Refuses a new channel while an older cluster member could get the room, and let everybody write.
    pub(crate) fn check_new_channel(
        &self,
        room: &Room,
        update: &Update,
    ) -> Result<(), StanzaError> {
        let is_new = matches!(update, Update::Config(new, _) if new.admins_write && !room.config.admins_write);
        if is_new && !self.sessions.peers.all_support(FeatureLevel::V0_7) {
            let text = "channels are available once the server's upgrade is finished";
            return Err(refuse(StanzaCondition::NotAllowed).text(text));
        }
        Ok(())
    }
}

//! Applies an operator's changes to a room's configuration and affiliations, whether or not the server is running.
//!
//! `apply_change` computes the result for both cases: `change_stored` calls it with a room's database rows, and
//! `Room::apply_operator_change` with a loaded room. The operator's settings are turned into a submitted configuration form
//! (XEP-0045 §10.2), so that they are validated exactly like those from an owner's client.

use eider_core::added_by::AddedBy;
use eider_core::presence::RoomChange;
use eider_storage::{RoomAffiliation, RoomSettings};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::stanza::Stanza;

use crate::affiliation::{Affiliations, Entry, check_holder};
use crate::change::{Change, RankChanges, Update};
use crate::config::RoomConfig;
use crate::room::{Effect, Effects, Room};

fn refuse(text: impl Into<String>) -> StanzaError {
    StanzaError::new(StanzaCondition::NotAcceptable).text(text)
}

/// A field's name without its prefix, such as `muc#roomconfig_`.
pub(crate) fn short_name(var: &str) -> &str {
    var.rsplit(['_', '#']).next().unwrap_or(var)
}

/// Whether an operator can set a field of the configuration form. Owners and admins are set as affiliations, and the hidden field
/// is the form's type.
pub(crate) fn is_setting(field: &Field) -> bool {
    !matches!(field.kind, Some(FieldKind::JidMulti | FieldKind::Hidden))
}

/// An operator's settings as a submitted configuration form.
fn form_of(config: &RoomConfig, change: &RoomChange) -> Result<Form, StanzaError> {
    // The form is built only for the names of its fields, so it needs no room address.
    let mut fields = config.operator_form("").fields;
    fields.retain(is_setting);
    let vars: Vec<&str> = fields
        .iter()
        .filter_map(|field| field.var.as_deref())
        .collect();
    let mut form = Form::new(FormKind::Submit);
    for (name, value) in &change.fields {
        let var = vars
            .iter()
            .find(|var| short_name(var) == name || *var == name);
        let Some(var) = var else {
            let names: Vec<&str> = vars.iter().map(|var| short_name(var)).collect();
            let names = names.join(", ");
            return Err(refuse(format!(
                "{name} is not a room setting; the settings are {names}"
            )));
        };
        // A setting that is given several times becomes one field with several values.
        let mut taken = form.fields.iter_mut();
        match taken.find(|field| field.var.as_deref() == Some(*var)) {
            Some(field) => field.values.push(value.clone()),
            None => form = form.with(Field::new(*var, FieldKind::TextSingle).value(value)),
        }
    }
    Ok(form)
}

/// Returns the configuration after a change, and the affiliation rows that the change has to write. `known` has the current
/// affiliations, and `archives` is whether the host allows archives.
///
/// Besides the affiliation, a user's row holds a reserved nickname, hats (titles in the room) and a subscription to the room's
/// messages (MUC/Sub). A change of the configuration alone can therefore produce rows too.
fn apply_change(
    room: &str,
    config: &RoomConfig,
    known: &Affiliations,
    change: &RoomChange,
    archives: bool,
) -> Result<(RoomConfig, Vec<RoomAffiliation>), StanzaError> {
    let before = config;
    let mut form = form_of(before, change)?;
    let hides_members = before.hide_members_for_operator(room, known, &mut form);
    let mut config = before.submit_by_operator(form.clone())?.config;
    config.narrow_member_list_for_operator(before, known, &form);
    // Archiving cannot be turned on if the host forbids archives. If it is already on, it may stay on.
    config.archived &= before.archived || archives;
    if let Some(data) = &change.data {
        config.data.clone_from(data);
    }
    let mut affiliations = Vec::new();
    for (jid, affiliation) in &change.affiliations {
        let affiliation = Affiliation::from_name(affiliation).ok_or_else(|| {
            refuse(format!(
                "{affiliation} is not an affiliation; use owner, admin, member, none or outcast"
            ))
        })?;
        let jid = BareJid::parse(jid)
            .map_err(|_| refuse(format!("{jid} is not a valid account address")))?;
        check_holder(&jid, affiliation)?;
        let old = known.get(jid.as_str());
        let nick = known.nick_as_member(jid.as_str());
        // The user keeps any hats. Only members, admins and owners also keep their nickname, and with it their subscription.
        let entry = Entry {
            affiliation,
            nick: nick.filter(|_| affiliation > Affiliation::None),
            ..Entry::unaffiliated(old)
        };
        affiliations.push(entry.stored(jid.as_str()));
    }
    if known.would_lose_last_owner(&affiliations) {
        return Err(refuse("a room must keep at least one owner"));
    }
    if hides_members {
        known.reserve_neutral_nicks(room, &mut affiliations);
    }
    // These four add to the rows. A new password ends all subscriptions except those of the owners. Users without an affiliation
    // who can no longer join lose their subscriptions and reserved nicknames. The operator's own changes to subscriptions and
    // mutes come last.
    known.end_for_password(before, &config, &mut affiliations);
    known.end_lapsed(&config, &mut affiliations);
    known.add_subscriptions(&config, &change.subscriptions, &mut affiliations)?;
    known.set_mutes(&change.mutes, &mut affiliations)?;
    record_origins(known, change, &mut affiliations);
    Ok((config, affiliations))
}

/// Records who has begun the new memberships among `rows`.
fn record_origins(known: &Affiliations, change: &RoomChange, rows: &mut [RoomAffiliation]) {
    for row in rows {
        let origin = if change.invited.contains(&row.jid) {
            AddedBy::User
        } else {
            AddedBy::Operator
        };
        known.record_new_members(std::slice::from_mut(row), origin);
    }
}

/// Computes the settings and the affiliations of a stored room after a change.
///
/// # Errors
/// The reason why the change is invalid.
pub fn change_stored(
    room: &str,
    settings: &RoomSettings,
    known: &[RoomAffiliation],
    change: &RoomChange,
    archives: bool,
) -> Result<(RoomSettings, Vec<RoomAffiliation>), String> {
    let text = |error: StanzaError| error.text.unwrap_or_default();
    let before = serde_json::from_slice(&settings.config).unwrap_or_default();
    let known = Affiliations::new(known);
    let result = apply_change(room, &before, &known, change, archives);
    let (config, mut affiliations) = result.map_err(text)?;
    if config.reveals_jids(&before) {
        known.end_pseudonyms(&mut affiliations, |_, _| true);
    }
    let subject = Stanza::parse_stored(settings.subject.clone()).ok();
    Ok((config.stored(subject.as_ref()), affiliations))
}

impl Room {
    /// Makes the unaffiliated among `accounts` members, unless their domain is banned.
    pub(crate) fn include(&self, mut accounts: Vec<String>, out: &mut Effects) {
        accounts.retain(|account| {
            BareJid::parse(account)
                .is_ok_and(|jid| self.affiliations.of(&jid) != Affiliation::Outcast)
        });
        self.regroup(accounts, Vec::new(), out);
    }

    /// Makes the unaffiliated among `joined` members, and removes the members and admins among `left`. Only the room can decide that
    /// without overwriting a concurrent ban or promotion.
    pub(crate) fn regroup(&self, joined: Vec<String>, left: Vec<String>, out: &mut Effects) {
        let mut change = RoomChange::default();
        for (accounts, before, after) in [
            (&joined, Affiliation::None, Affiliation::Member),
            (&left, Affiliation::Member, Affiliation::None),
            (&left, Affiliation::Admin, Affiliation::None),
        ] {
            for account in accounts {
                if self.affiliations.own(account) == before {
                    let after = after.as_str().to_owned();
                    change.affiliations.push((account.clone(), after));
                }
            }
        }
        if !change.affiliations.is_empty() {
            self.apply_operator_change(&change, out);
        }
    }

    /// Applies an operator's change. An invalid one is ignored, because the command has already validated it.
    pub(crate) fn apply_operator_change(&self, change: &RoomChange, out: &mut Effects) {
        let (room, archives) = (self.jid.as_str(), self.limits.archives);
        let result = apply_change(room, &self.config, &self.affiliations, change, archives);
        let Ok((config, affiliations)) = result else {
            return;
        };
        let settings = config.stored(self.subject.as_ref());
        let ranks = RankChanges {
            affiliations: affiliations.clone(),
            ..RankChanges::default()
        };
        // `change` is written to the database first. `update` is applied to the room in memory once that has succeeded.
        let update = Update::Config(Box::new(config), ranks);
        let change = Change::Set(Some(settings), affiliations);
        out.0.push(Effect::Store(change, Box::new(update)));
    }
}

#[cfg(test)]
mod tests {
    use eider_xmpp::payload::muc::Role;

    use super::*;

    const ROOM: &str = "team@conference.x";

    /// Changes a members-only room that shows addresses.
    fn changed(owner: &str, fields: &[(&str, &str)]) -> RoomConfig {
        let config = RoomConfig {
            is_open: true,
            members_only: true,
            shows_jids: true,
            ..RoomConfig::default()
        };
        let entry = Entry {
            affiliation: Affiliation::Owner,
            ..Entry::default()
        };
        let fields = fields
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()));
        let change = RoomChange {
            fields: fields.collect(),
            ..RoomChange::default()
        };

        let result = change_stored(
            ROOM,
            &config.stored(None),
            &[entry.stored(owner)],
            &change,
            true,
        );
        let (settings, _) = result.expect("a valid change");
        serde_json::from_slice(&settings.config).expect("a configuration")
    }

    #[test]
    fn opening_a_room_keeps_its_member_list_from_strangers_unless_the_change_names_it() {
        let config = changed("anna@x", &[("membersonly", "0")]);
        assert!(config.shows_jids);
        assert!(config.member_list.has(Role::Moderator));
        assert!(!config.member_list.has(Role::Participant));
        assert!(!config.member_list.has(Role::Visitor));

        let mut fields = vec![("membersonly", "0")];
        fields.extend(["moderator", "participant", "visitor"].map(|role| ("getmemberlist", role)));
        let config = changed("anna@x", &fields);
        assert!(config.member_list.has(Role::Visitor));
    }

    #[test]
    fn opening_the_room_of_a_shared_group_hides_its_members() {
        let config = changed(ROOM, &[("membersonly", "0")]);
        assert!(config.hides_members());
    }

    #[test]
    fn the_error_for_an_unknown_setting_lists_only_settings() {
        for name in ["colour", "TYPE"] {
            let change = RoomChange {
                fields: vec![(name.to_owned(), "1".to_owned())],
                ..RoomChange::default()
            };
            let settings = RoomConfig::default().stored(None);
            let error =
                change_stored("a@b", &settings, &[], &change, true).expect_err("no setting");

            let (_, names) = error.split_once("the settings are ").expect("a list");
            let names: Vec<&str> = names.split(", ").collect();
            assert!(names.contains(&"roomname"), "{error}");
            assert!(!names.contains(&"TYPE"), "{error}");
        }
    }
}

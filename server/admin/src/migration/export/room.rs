//! A room with its configuration, subject, affiliations, vCard and archive, which XEP-0227 leaves to extensions.

use eider_muc::RoomConfig;
use eider_storage::{RoomAffiliation, RoomRecord};
use eider_xmpp::element::Element;
use eider_xmpp::payload::muc::sub::Nodes;
use eider_xmpp::{datetime, ns};

use super::archive::HiddenSenders;
use super::boundaries::Boundaries;
use super::output::Output;
use super::{Error, Export, form, settings};

impl Export {
    /// Writes the `room` element.
    pub(super) async fn room(
        &mut self,
        out: &mut Output,
        jid: &str,
        room: &RoomRecord,
        config: &RoomConfig,
        affiliations: Vec<RoomAffiliation>,
    ) -> Result<(), Error> {
        let created = datetime::format(room.created_at.0);
        let storage = self.storage.clone();
        let mut boundaries = Boundaries::new(&*storage, room.id);
        let past = private_past(config, &mut boundaries).await?;
        let mut attributes = vec![
            ("xmlns", ns::EIDER_EXPORT),
            ("jid", jid),
            ("created", created.as_str()),
            ("marks-periods", "true"),
        ];
        attributes.extend(past.iter().map(|(name, value)| (*name, value.as_str())));
        out.open("room", &attributes);
        out.element(&configuration(jid, config), ns::EIDER_EXPORT);
        let subject = Some(&room.settings.subject).filter(|subject| !subject.is_empty());
        if let Some(message) = subject.and_then(|subject| self.parse(jid, subject)) {
            let subject = Element::new("subject", ns::EIDER_EXPORT).with_child(message);
            out.element(&subject, ns::EIDER_EXPORT);
        }
        out.open("affiliations", &[]);
        for one in affiliations
            .into_iter()
            .filter(|one| one.affiliation != "none" || one.nick.is_some())
        {
            let hidden_until = boundaries.time_of(Some(one.since.0)).await?;
            out.element(&affiliation(one, hidden_until), ns::EIDER_EXPORT);
            out.drain().await?;
        }
        out.close("affiliations");
        let vcard = self.storage.room_vcard(room.id).await?;
        if let Some(vcard) = vcard.and_then(|xml| self.parse(jid, xml.as_bytes())) {
            out.element(&vcard, ns::EIDER_EXPORT);
        }
        self.settings(out, jid, room.id, settings::OF_ROOM).await?;
        let hidden = HiddenSenders::of(&*storage, jid, room, config).await?;
        self.archive(out, room.id, jid, Some(hidden)).await?;
        out.close("room");
        self.done.rooms += 1;
        Ok(())
    }
}

/// The attributes that say what outsiders do not read.
async fn private_past(
    config: &RoomConfig,
    boundaries: &mut Boundaries<'_>,
) -> Result<Vec<(&'static str, String)>, Error> {
    let mut attributes = Vec::new();
    for (name, position) in [
        ("private-until", config.past.private_up_to),
        ("unlogged-until", config.past.unlogged_up_to),
    ] {
        let until = boundaries.time_of(position).await?;
        attributes.extend(until.map(|until| (name, datetime::format(until))));
    }
    if config.past.has_private_subject {
        attributes.push(("private-subject", "true".to_owned()));
    }
    if config.past.has_private_data {
        attributes.push(("private-data", "true".to_owned()));
    }
    Ok(attributes)
}

/// The form of XEP-0045 §10.1.3, without its lists of owners and admins.
fn configuration(jid: &str, config: &RoomConfig) -> Element {
    const OMITTED: [&str; 3] = [
        "FORM_TYPE",
        "muc#roomconfig_roomadmins",
        "muc#roomconfig_roomowners",
    ];
    let fields = config.operator_form(jid).fields.into_iter();
    let fields = fields
        .filter_map(|field| Some((field.var?, field.values)))
        .filter(|(var, _)| !OMITTED.contains(&var.as_str()));
    Element::new("config", ns::EIDER_EXPORT).with_child(form(ns::MUC_ROOM_CONFIG, fields.collect()))
}

fn affiliation(one: RoomAffiliation, hidden_until: Option<i64>) -> Element {
    let nodes = one
        .subscription
        .map(|subscription| Vec::from_iter(Nodes(subscription.nodes).uris()).join(" "));
    Element::new("affiliation", ns::EIDER_EXPORT)
        .with_attr("jid", one.jid)
        .with_attr("affiliation", one.affiliation)
        .with_attr_opt("nick", one.nick)
        .with_attr_opt("reason", one.reason)
        .with_attr_opt("nodes", nodes)
        .with_attr_opt("hidden-until", hidden_until.map(datetime::format))
}

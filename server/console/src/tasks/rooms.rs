//! Creates a room, and changes its settings and who may use it.

use eider_admin::operations::rooms::{RoomCreate, RoomSet, RoomSetting, RoomShow};
use eider_admin::protocol::Failure;
use eider_xmpp::jid::localpart_from_name;

use super::{Outcome, SubmittedForm, TaskForm};
use crate::field::Field;
use crate::format::{label, url, with_domain};
use crate::visit::Visit;

/// The settings that are not folded away.
const COMMON: [&str; 9] = [
    "roomname",
    "roomdesc",
    "publicroom",
    "membersonly",
    "moderatedroom",
    "onlyadminswrite",
    "everybody",
    "enablearchiving",
    "whois",
];
pub const AFFILIATIONS: [(&str, &str); 5] = [
    ("member", "Member"),
    ("admin", "Admin"),
    ("owner", "Owner"),
    ("outcast", "Banned"),
    ("none", "Not a member"),
];

pub(super) async fn add_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let own = Some(visit.caller.name()).filter(|name| name.contains('@'));
    let fields = vec![
        Field::new("name", "Name", "").required(),
        Field::new("owner", "Owner", &own.unwrap_or_default())
            .required()
            .help("The user who manages it from a chat app."),
        Field::checkbox("membersonly", "Only members may join", true),
        Field::checkbox("publicroom", "List the room publicly", false),
        Field::checkbox("onlyadminswrite", "Channel: only admins write", false),
        Field::checkbox("everybody", "Channel for everybody", false)
            .help("All accounts of this host are members, now and later, and only admins write."),
        Field::new("room", "Address", "")
            .optional()
            .help("By default, it is made from the name.")
            .advanced(),
    ];
    Ok(TaskForm::new(
        "Create room",
        format!("A group chat on {}.", visit.host()),
        fields,
    ))
}

fn switch(entered: &SubmittedForm, name: &str) -> &'static str {
    if entered.is_on(name) { "1" } else { "0" }
}

pub(super) async fn add(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let name = entered.text("name");
    let address = entered
        .optional("room")
        .unwrap_or_else(|| localpart_from_name(name));
    let mut fields = vec![
        ("roomname", name),
        ("membersonly", switch(entered, "membersonly")),
        ("publicroom", switch(entered, "publicroom")),
    ];
    for setting in ["onlyadminswrite", "everybody"] {
        if entered.is_on(setting) {
            fields.push((setting, "1"));
        }
    }
    let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    let room = RoomCreate {
        room: with_domain(&address, &visit.host_options()?.rooms_domain()),
        owner: visit.address(entered.text("owner")),
        fields: fields.into_iter().map(owned).collect(),
        ..RoomCreate::default()
    };
    let created = visit.call(room).await?;
    Ok(Outcome::Open(
        url("/console/rooms/show", &[("room", &created.room)]),
        RoomCreate::NAME,
    ))
}

fn field(setting: &RoomSetting) -> Field {
    let value = setting.values.join("\n");
    let text = Field::new(&setting.name, &setting.label, &value);
    let unlisted = setting
        .values
        .iter()
        .filter(|value| !setting.options.contains(value));
    let choices = setting
        .options
        .iter()
        .chain(unlisted)
        .map(|one| (one.clone(), label(one)))
        .collect();
    let field = match setting.kind.as_str() {
        "boolean" => Field::checkbox(&setting.name, &setting.label, value == "1"),
        "text-private" => text
            .control("password")
            .help("Leave it empty to keep the current one."),
        "list-single" => text.select(choices),
        "list-multi" => text.select(choices).control("checkboxes"),
        _ => text,
    };
    Field {
        is_advanced: !COMMON.contains(&setting.name.as_str()),
        ..field
    }
}

pub(super) async fn edit_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let room = visit.require("room")?.to_owned();
    let info = visit.call(RoomShow { room }).await?;
    let fields = info.settings.iter().map(field).collect();
    Ok(TaskForm::edit("Room settings", info.room, fields))
}

pub(super) async fn edit(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let room = visit.require("room")?.to_owned();
    let info = visit.call(RoomShow { room }).await?;
    let mut fields = Vec::new();
    for setting in info.settings {
        let values = match setting.kind.as_str() {
            _ if !entered.changed.contains(&setting.name) => continue,
            "boolean" => vec![switch(entered, &setting.name)],
            _ if entered.is_on(&setting.name) => entered.values.all(&setting.name),
            _ => vec![""],
        };
        for value in values {
            fields.push((setting.name.clone(), value.to_owned()));
        }
    }
    let change = RoomSet {
        room: info.room,
        fields,
        ..RoomSet::default()
    };
    visit.call(change).await?;
    Ok(Outcome::Done(RoomSet::NAME))
}

pub(super) async fn access_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let (room, jid) = (visit.require("room")?, visit.query.get("jid"));
    let help = "A user name, a whole address, or `@example.org` for everybody at a domain.";
    let mut fields = Vec::from_iter(
        jid.is_none()
            .then(|| Field::new("jid", "Who", "").required().help(help)),
    );
    let current = visit.query.get("affiliation").unwrap_or("member");
    fields.push(
        Field::new("affiliation", "Access", current)
            .one_of(&AFFILIATIONS)
            .control("radios"),
    );
    let summary = jid.map_or_else(|| room.to_owned(), |jid| format!("{jid} in {room}"));
    Ok(TaskForm::new("Access to the room", summary, fields).submit("Save"))
}

pub(super) async fn set_access(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    // The access that the form showed can be older than a ban, so it is not set again.
    if visit.query.get("affiliation") == Some(entered.text("affiliation")) {
        return Ok(Outcome::Done(""));
    }
    let jid = match (visit.query.get("jid"), entered.text("jid")) {
        (Some(jid), _) => jid.to_owned(),
        (None, typed) if typed.contains('@') => typed.trim_start_matches('@').to_owned(),
        // A bare name must be an existing account, so that entering a nickname by mistake does not ban the wrong address.
        (None, name) => visit.account(&visit.address(name)).await?.account,
    };
    let change = RoomSet {
        room: visit.require("room")?.to_owned(),
        affiliations: vec![(jid, entered.text("affiliation").to_owned())],
        ..RoomSet::default()
    };
    visit.call(change).await?;
    Ok(Outcome::Done(RoomSet::NAME))
}

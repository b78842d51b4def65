//! Creates and changes shared groups.

use eider_admin::operations::contact_policies::ContactPolicySet;
use eider_admin::operations::groups::{GroupAdd, GroupList, GroupSet, GroupShow};
use eider_admin::operations::spreadsheets::new_room_address;
use eider_admin::protocol::{Failure, FailureKind};

use super::plan::Plan;
use super::{Outcome, SubmittedForm, TaskForm, contact_policy};
use crate::field::Field;
use crate::format::{localpart, url};
use crate::visit::Visit;

const EVERYBODY: &str = "Show its members to everybody on this host";
const HAS_ROOM: &str = "The group has its own chat room";

/// The names of the current host's groups.
pub(super) async fn names(visit: &Visit, with_directory: bool) -> Result<Vec<String>, Failure> {
    let list = GroupList {
        host: Some(visit.host()),
        after: None,
        limit: None,
    };
    let mut groups = visit.call(list).await?;
    groups.retain(|group| with_directory || !group.from_directory);
    Ok(groups.iter().map(|group| localpart(&group.group)).collect())
}

/// The names of the groups whose members the caller can change.
pub(super) async fn editable(visit: &Visit) -> Result<Vec<String>, Failure> {
    if visit.may(GroupList::NAME) && visit.may(GroupSet::NAME) {
        names(visit, false).await
    } else {
        Ok(Vec::new())
    }
}

/// The ticked groups. One that has been renamed or removed since the form was shown is refused.
pub(super) fn selected(
    entered: &SubmittedForm,
    editable: &[String],
) -> Result<Vec<String>, Failure> {
    let selected = entered.selected("groups");
    match selected.iter().find(|name| !editable.contains(name)) {
        Some(name) => {
            let what = format!("the group {name} has been renamed or removed");
            Err(Failure::new(FailureKind::NotFound, what))
        }
        None => Ok(selected),
    }
}

fn members_field() -> Field {
    Field::new("members", "Members", "")
        .control("textarea")
        .help("User names, one per line or separated by commas.")
}

fn members(visit: &Visit, entered: &SubmittedForm) -> Vec<String> {
    entered
        .words("members")
        .into_iter()
        .map(|name| visit.address(name))
        .collect()
}

fn page_of(group: &str) -> String {
    url("/console/groups/show", &[("group", group)])
}

pub(super) async fn add_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let fields = vec![
        Field::new("name", "Name", "").required(),
        members_field().optional(),
        Field::checkbox("room", HAS_ROOM, true),
        Field::checkbox("everybody", EVERYBODY, false),
    ];
    let summary = format!(
        "The members of a group on {} have each other as contacts.",
        visit.host()
    );
    Ok(TaskForm::new("Create group", summary, fields))
}

pub(super) async fn add(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let name = entered.text("name");
    let group = GroupAdd {
        group: visit.address(name),
        members: members(visit, entered),
        room: new_room_address(name, &visit.host_options()?).filter(|_| entered.is_on("room")),
        shown_to: Vec::new(),
        everybody: entered.is_on("everybody"),
    };
    let added = visit.call(group).await?;
    Ok(Outcome::Open(page_of(&added.group), GroupAdd::NAME))
}

pub(super) async fn edit_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let group = visit.require("group")?.to_owned();
    let info = visit.call(GroupShow { group }).await?;
    let (name, mut others) = (localpart(&info.group), names(visit, true).await?);
    others.retain(|other| *other != name);
    let rename = Field::new("name", "Name", &name)
        .required()
        .help("A renamed group keeps its members and its room.");
    let mut fields = Vec::from_iter((!info.from_directory).then_some(rename));
    fields.extend([
        Field::checkbox("room", HAS_ROOM, info.room.is_some())
            .help("Turning this off takes the members out of the room. Turning it on creates a new, empty room."),
        Field::checkbox("everybody", EVERYBODY, info.everybody),
        Field::new(
            "shown_to",
            "Show its members to these groups",
            &info.shown_to.join("\n"),
        )
        .any_of(others),
    ]);
    if visit.may(ContactPolicySet::NAME) {
        let policy = info.talks_to.as_deref().unwrap_or("default");
        fields.extend(contact_policy::fields(
            "Members may talk to",
            policy,
            Some("As set for the host"),
        ));
    }
    Ok(TaskForm::edit("Edit group", name, fields))
}

pub(super) async fn edit(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let (group, host) = (visit.require("group")?, visit.host_options()?);
    let name = localpart(group);
    let mut plan = Plan::default();
    if let Some(talks_to) = contact_policy::change(entered)? {
        let policy = ContactPolicySet {
            host: host.name.clone(),
            group: Some(name.clone()),
            talks_to,
        };
        plan.add(policy);
    }
    let has_room = entered.if_changed("room").map(|_| entered.is_on("room"));
    let change = GroupSet {
        group: group.to_owned(),
        rename: entered.if_changed("name"),
        room: new_room_address(&name, &host).filter(|_| has_room == Some(true)),
        no_room: has_room == Some(false),
        everybody: entered
            .if_changed("everybody")
            .map(|_| entered.is_on("everybody")),
        shown_to: entered
            .if_changed("shown_to")
            .map(|_| entered.selected("shown_to")),
        ..GroupSet::default()
    };
    let page = page_of(&visit.address(change.rename.as_ref().unwrap_or(&name)));
    // The new name comes last, because the form cannot be sent again with the old one.
    plan.add(change);
    plan.run(visit).await?;
    Ok(Outcome::Open(page, GroupSet::NAME))
}

pub(super) async fn add_members_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let summary = format!(
        "Adds existing accounts to {}.",
        localpart(visit.require("group")?)
    );
    Ok(TaskForm::new(
        "Add members",
        summary,
        vec![members_field().required()],
    ))
}

pub(super) async fn add_members(
    visit: &Visit,
    entered: &SubmittedForm,
) -> Result<Outcome, Failure> {
    let change = GroupSet {
        group: visit.require("group")?.to_owned(),
        add: members(visit, entered),
        ..GroupSet::default()
    };
    visit.call(change).await?;
    Ok(Outcome::Done(GroupSet::NAME))
}

pub(super) async fn remove_member_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let (account, group) = (
        visit.require("account")?,
        localpart(visit.require("group")?),
    );
    let summary = format!("{account} leaves {group} and its room. The account stays.");
    Ok(TaskForm::new("Remove from group", summary, Vec::new()))
}

pub(super) async fn remove_member(visit: &Visit, _: &SubmittedForm) -> Result<Outcome, Failure> {
    let change = GroupSet {
        group: visit.require("group")?.to_owned(),
        remove: vec![visit.require("account")?.to_owned()],
        ..GroupSet::default()
    };
    visit.call(change).await?;
    Ok(Outcome::Done(GroupSet::NAME))
}

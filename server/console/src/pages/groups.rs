//! Shared groups and their members.

use eider_admin::operations::groups::{GroupInfo, GroupList, GroupRemove, GroupShow, GroupSync};
use eider_admin::operations::rooms::RoomShow;
use eider_admin::protocol::Failure;

use crate::cell;
use crate::cell::{Action, Cell, text};
use crate::format::{localpart, url};
use crate::tasks::contact_policy;
use crate::view::{Details, Page, Section, Table};
use crate::visit::{LIMIT, Visit};

fn source(group: &GroupInfo) -> Cell {
    if group.from_directory {
        text("Directory")
    } else {
        text("Administrators")
    }
}

fn audience(group: &GroupInfo) -> Cell {
    if group.everybody {
        text("Everybody")
    } else if group.shown_to.is_empty() {
        text("Its members")
    } else {
        text(format!("Its members, {}", group.shown_to.join(", ")))
    }
}

fn policy(group: &GroupInfo) -> Cell {
    text(group.talks_to.as_deref().map_or_else(
        || "As set for the host".to_owned(),
        contact_policy::describe,
    ))
}

fn room(visit: &Visit, group: &GroupInfo) -> Cell {
    let link = group
        .room
        .as_deref()
        .and_then(|room| visit.link(RoomShow::NAME, "/console/rooms/show", &[("room", room)]));
    cell::optional(group.room.clone()).link(link)
}

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let host = visit.host();
    let list = GroupList {
        host: Some(host.clone()),
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let mut groups = visit.call(list).await?;
    let pages = visit.pages(&mut groups, |one| localpart(&one.group));
    // Unlike `group-show`, the list has rooms that have been destroyed.
    for group in &mut groups {
        if let Some((name, service)) = group.room.as_deref().and_then(|room| room.split_once('@')) {
            let found = visit.commands.storage.room_record(service, name).await?;
            if found.is_none() {
                group.room = None;
            }
        }
    }

    let rows = groups.iter().map(|one| {
        let link = url("/console/groups/show", &[("group", one.group.as_str())]);
        [
            text(localpart(&one.group)).link(Some(link)),
            cell::number(one.size),
            audience(one),
            policy(one),
            room(&visit, one),
        ]
    });
    let columns = ["Group", "Members", "Shown to", "May talk to", "Room"];
    let table = Table::new(&columns, rows, "This host has no groups yet.").pages(pages);
    let summary = format!("Groups of {host} whose members are contacts of each other.");
    Ok(Page::new("Groups", &summary)
        .action(
            visit
                .action(
                    "Read directory",
                    GroupSync::NAME,
                    &[("host", host.as_str())],
                )
                .filter(|_| visit.has_source()),
        )
        .action(visit.task("Host settings", "edit-host", &[]))
        .action(
            visit
                .task("Print QR codes", "print-codes", &[])
                .filter(|_| !visit.has_source()),
        )
        .action(
            visit
                .task("Create group", "add-group", &[])
                .map(Action::primary),
        )
        .filter(visit.host_filter(false))
        .section(Section::new("", table)))
}

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    let group = visit.require("group")?.to_owned();
    let info = visit.call(GroupShow { group }).await?;
    let group = ("group", info.group.as_str());
    let mut details = vec![
        ("Members", cell::number(info.size)),
        ("Shown to", audience(&info)),
        ("May talk to", policy(&info)),
        ("Room", room(&visit, &info)),
        ("Managed by", source(&info)),
    ];
    if !info.room_outsiders.is_empty() {
        let people = text(info.room_outsiders.join(", "));
        details.push(("In the room, but not in the group", people));
    }
    if info.pending > 0 {
        details.push(("Members still to be updated", cell::number(info.pending)));
    }
    let after = visit.query.get("after").unwrap_or_default();
    let mut members = info.members.clone();
    members.retain(|member| member.as_str() > after);
    members.sort();
    let pages = visit.pages(&mut members, String::clone);
    let rows = members.iter().map(|member| {
        let name = info.names.get(member).map(String::as_str);
        let remove = visit.task(
            "Remove",
            "remove-member",
            &[group, ("account", member.as_str())],
        );
        [
            cell::person(member, name, false).link(visit.account_link(member)),
            cell::buttons(member, [remove.filter(|_| !info.from_directory)]),
        ]
    });
    let members = Table::new(&["Account", ""], rows, "This group has no members.").pages(pages);
    let members = Section::new("Members", members)
        .action(
            visit
                .task("Print QR codes", "print-codes", &[group])
                .filter(|_| !visit.has_source()),
        )
        .action(
            visit
                .task("Invite", "invite", &[group])
                .filter(|_| !visit.has_source()),
        )
        .action(
            visit
                .task("Add members", "add-members", &[group])
                .filter(|_| !info.from_directory),
        );
    let list = url("/console/groups", &[("host", &visit.host())]);
    Ok(Page::new(
        &localpart(group.1),
        &format!("A group of {}.", visit.host()),
    )
    .action(visit.action("Remove group", GroupRemove::NAME, &[group, ("back", &list)]))
    .action(
        visit
            .task("Edit or rename", "edit-group", &[group])
            .map(Action::primary),
    )
    .section(Section::new("", Details::new(details)))
    .section(members))
}

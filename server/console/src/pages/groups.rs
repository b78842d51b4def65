//! Shared groups and their members.

use eider_admin::operations::groups::{GroupInfo, GroupList, GroupShow};
use eider_admin::protocol::Failure;
use serde_json::json;

use crate::cell;
use crate::cell::{Cell, text};
use crate::format::url;
use crate::view::{Details, Page, Section, Table};
use crate::visit::{LIMIT, Visit};

fn source(group: &GroupInfo) -> Cell {
    if group.from_directory {
        text("Directory")
    } else {
        text("Administrators")
    }
}

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let host = visit.host();
    let arguments = json!({ "host": host, "after": visit.query.get("after"), "limit": LIMIT });
    let mut groups = visit.ask::<GroupList>(arguments).await?;
    let pages = visit.pages(&mut groups, |one| super::localpart(&one.group));
    let rows = groups.iter().map(|one| {
        let link = url("/console/groups/show", &[("group", one.group.as_str())]);
        [
            text(&one.group).link(Some(link)),
            source(one),
            cell::number(one.size),
            cell::optional(one.room.clone()),
        ]
    });
    let columns = ["Group", "Managed by", "Members", "Room"];
    let table = Table::new(&columns, rows, "This host has no shared groups yet.").pages(pages);
    let summary = format!("Groups of {host} whose members are contacts of each other.");
    Ok(Page::new("Shared groups", &summary)
        .action(visit.action("Read directory", "group-sync", &[("host", host.as_str())]))
        .action(visit.primary("Create group", "group-add", &[]))
        .filter(visit.host_filter(false))
        .section(Section::new("", table)))
}

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    let arguments = json!({ "group": visit.require("group")? });
    let info = visit.ask::<GroupShow>(arguments).await?;
    let group = ("group", info.group.as_str());
    let details = Details::new([
        ("Managed by", source(&info)),
        ("Room", cell::optional(info.room.clone())),
        ("Members still to be updated", cell::number(info.pending)),
    ]);
    let rows = info
        .members
        .iter()
        .map(|member| [text(member).link(visit.account_link(member))]);
    let members = Table::new(&["Account"], rows, "This group has no members.");
    Ok(Page::new(group.1, "")
        .action(visit.action(
            "Remove",
            "group-remove",
            &[group, ("back", "/console/groups")],
        ))
        .action(visit.primary("Change", "group-set", &[group]))
        .section(Section::new("", details))
        .section(Section::new("Members", members)))
}

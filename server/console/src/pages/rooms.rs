//! Rooms and pubsub nodes.

use std::collections::HashMap;

use eider_admin::operations::clear_history::RoomClearHistory;
use eider_admin::operations::messages::MessageSend;
use eider_admin::operations::pubsub::{PubsubDelete, PubsubList, PubsubPublish, PubsubShow};
use eider_admin::operations::retraction::RoomRetract;
use eider_admin::operations::rooms::{
    RoomAffiliations, RoomDestroy, RoomInfo, RoomList, RoomMute, RoomOccupants, RoomShow,
    RoomUnmute,
};
use eider_admin::protocol::Failure;

use super::accounts::look_up;
use crate::cell::{Action, Cell, Tone, text};
use crate::format::url;
use crate::tasks::rooms::AFFILIATIONS;
use crate::view::{Details, Page, Section, Table};
use crate::visit::{LIMIT, Visit};
use crate::{cell, format};

fn visibility_badge(is_public: bool) -> Cell {
    if is_public {
        cell::badge(Tone::Good, "Public")
    } else {
        cell::badge(Tone::Neutral, "Hidden")
    }
}

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let host = visit.host();
    let prefix = visit.query.get("prefix").map(str::to_lowercase);
    let list = RoomList {
        host: Some(host.clone()),
        prefix: prefix.clone(),
        member: None,
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let mut rooms = visit.call(list).await?;
    let pages = visit.pages(&mut rooms, |one| super::localpart(&one.room));
    let rows = rooms.iter().map(|one| {
        let room = one.room.as_str();
        let send = visit.action("Send message", MessageSend::NAME, &[("to", room)]);
        [
            text(room).link(Some(url("/console/rooms/show", &[("room", room)]))),
            text(&one.name),
            visibility_badge(one.public),
            cell::yes_no(one.persistent),
            cell::time(&one.created),
            cell::buttons(room, [send]),
        ]
    });
    let empty = match prefix {
        Some(_) => "No room's address starts with this text.",
        None => "This host has no rooms yet. Create one here or in a client.",
    };
    let columns = ["Room", "Name", "Listing", "Persistent", "Created", ""];
    let table = Table::new(&columns, rows, empty).pages(pages);
    let search = visit.filter("prefix", "Address starts with");
    Ok(Page::new("Rooms", &format!("The group chats of {host}."))
        .action(visit.action("Retract messages", RoomRetract::NAME, &[("host", &host)]))
        .action(
            visit
                .task("Create room", "add-room", &[])
                .map(Action::primary),
        )
        .filter(visit.host_filter(false))
        .filter(Some(search.control("search")))
        .section(Section::new("", table)))
}

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    let room = visit.require("room")?.to_owned();
    let info = visit.call(RoomShow { room }).await?;
    let room = ("room", info.room.as_str());
    let list = url("/console/rooms", &[("host", &visit.host())]);
    let title = if info.name.is_empty() {
        room.1
    } else {
        info.name.as_str()
    };
    let mut page = Page::new(title, room.1)
        .action(visit.action("Clear history", RoomClearHistory::NAME, &[room]))
        .action(visit.action("Destroy", RoomDestroy::NAME, &[room, ("back", &list)]))
        .action(visit.action("Send message", MessageSend::NAME, &[("to", room.1)]))
        .action(
            visit
                .task("Edit settings", "edit-room", &[room])
                .map(Action::primary),
        );
    page.tabs = visit.tabs(
        "tab",
        &[("summary", "Overview"), ("members", "Members and bans")],
    );
    if visit.query.get("tab") == Some("members") {
        return Ok(page.section(affiliations(&visit, room.1).await));
    }
    Ok(page
        .section(occupants(&visit, room.1).await)
        .section(settings(&info)))
}

fn settings(info: &RoomInfo) -> Section {
    let mut rows = Vec::new();
    for setting in &info.settings {
        let value = setting.values.join(", ");
        let value = match setting.kind.as_str() {
            "text-private" => continue,
            "boolean" => cell::yes_no(value == "1"),
            "text-single" => text(value),
            _ => text(format::capitalized(&value)),
        };
        rows.push((setting.label.as_str(), value));
    }
    rows.push(("Created", cell::time(&info.created)));
    Section::new("Settings", Details::new(rows)).class("card long-labels")
}

fn change_access(visit: &Visit, room: &str, jid: &str, affiliation: &str, is_muted: bool) -> Cell {
    let user = [("room", room), ("jid", jid)];
    let mute = if is_muted {
        visit.action("Unmute", RoomUnmute::NAME, &user)
    } else if matches!(affiliation, "member" | "none") && jid.contains('@') {
        visit.action("Mute", RoomMute::NAME, &user)
    } else {
        None
    };

    let about = [("room", room), ("jid", jid), ("affiliation", affiliation)];
    cell::buttons(
        jid,
        [mute, visit.task("Change or ban", "room-access", &about)],
    )
}

async fn occupants(visit: &Visit, room: &str) -> Option<Section> {
    let list = RoomOccupants {
        room: room.to_owned(),
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let found = visit.call(list).await;
    Section::of("Occupants", found, |mut found| {
        let pages = visit.pages(&mut found, |one| one.nick.clone());
        let rows = found.iter().map(|one| {
            [
                text(&one.nick),
                text(&one.jid).link(visit.account_link(&one.jid)),
                text(format::label(&one.role)),
                cell::chosen(&AFFILIATIONS, &one.affiliation),
                change_access(visit, room, &one.jid, &one.affiliation, one.muted),
            ]
        });
        Table::new(
            &["Nickname", "Address", "Role", "Access", ""],
            rows,
            "Nobody is in the room now.",
        )
        .pages(pages)
    })
}

async fn affiliations(visit: &Visit, room: &str) -> Option<Section> {
    let list = RoomAffiliations {
        room: room.to_owned(),
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let found = visit.call(list).await;
    let mut people = HashMap::new();
    for one in found.iter().flatten() {
        people.insert(one.jid.clone(), look_up(visit, &one.jid).await);
    }
    let section = Section::of("Members and bans", found, |mut found| {
        let pages = visit.pages(&mut found, |one| one.jid.clone());
        // Hide the room's own address, which the room of a shared group has as its placeholder owner.
        let rows = found.iter().filter(|one| one.jid != room).map(|one| {
            let mute = if one.muted { "Muted" } else { "" };
            [
                people.remove(&one.jid).unwrap_or_else(|| text(&one.jid)),
                cell::chosen(&AFFILIATIONS, &one.affiliation).note(mute),
                cell::optional(one.nick.clone()),
                change_access(visit, room, &one.jid, &one.affiliation, one.muted),
            ]
        });
        let columns = ["Who", "Access", "Reserved nickname", ""];
        Table::new(&columns, rows, "This room has no members and no bans.").pages(pages)
    })?;
    Some(section.action(visit.task("Add or ban", "room-access", &[("room", room)])))
}

pub async fn nodes(visit: Visit) -> Result<Page, Failure> {
    let host = visit.host();
    let list = PubsubList {
        host: Some(host.clone()),
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let mut nodes = visit.call(list).await?;
    let pages = visit.pages(&mut nodes, |one| one.node.clone());
    let rows = nodes.iter().map(|one| {
        let node = [("service", one.service.as_str()), ("node", &one.node)];
        [
            text(&one.node).link(Some(url("/console/pubsub/show", &node))),
            text(&one.title),
            cell::number(one.subscriptions),
            cell::time(&one.created),
            cell::buttons(
                &one.node,
                [visit.action("Publish", PubsubPublish::NAME, &node)],
            ),
        ]
    });
    let columns = ["Node", "Title", "Subscriptions", "Created", ""];
    let empty = "This host has no nodes yet. Clients and bots create them.";
    let table = Table::new(&columns, rows, empty).pages(pages);
    let summary = format!("The nodes of the publish-subscribe service of {host}.");
    Ok(Page::new("Pubsub", &summary)
        .filter(visit.host_filter(false))
        .section(Section::new("", table)))
}

pub async fn node(visit: Visit) -> Result<Page, Failure> {
    let (service, node) = (visit.require("service")?, visit.require("node")?);
    let show = PubsubShow {
        service: service.to_owned(),
        node: node.to_owned(),
    };
    let info = visit.call(show).await?;
    let details = Details::new([
        ("Service", text(service)),
        ("Title", text(info.title)),
        ("Created", cell::time(&info.created)),
        ("Subscriptions", cell::number(info.subscriptions)),
        ("Owners", text(info.owners.join("\n"))),
        ("Publishers", text(info.publishers.join("\n"))),
        ("Members", text(info.members.join("\n"))),
        ("Banned", text(info.banned.join("\n"))),
    ]);
    let fixed = [
        ("service", service),
        ("node", node),
        ("back", "/console/pubsub"),
    ];
    Ok(Page::new(node, "")
        .action(visit.action("Delete", PubsubDelete::NAME, &fixed))
        .action(visit.primary("Publish", PubsubPublish::NAME, &fixed[..2]))
        .section(Section::new("", details)))
}

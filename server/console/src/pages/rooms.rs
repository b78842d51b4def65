//! Rooms and pubsub nodes.

use eider_admin::operations::pubsub::{PubsubList, PubsubShow};
use eider_admin::operations::rooms::{RoomAffiliations, RoomList, RoomShow};
use eider_admin::protocol::Failure;
use serde_json::json;

use crate::cell::{Cell, Tone, text};
use crate::format::url;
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
    let (host, after) = (visit.host(), visit.query.get("after"));
    let prefix = visit.query.get("prefix").map(str::to_lowercase);
    let arguments = json!({ "host": host, "prefix": prefix, "after": after, "limit": LIMIT });
    let mut rooms = visit.ask::<RoomList>(arguments).await?;
    let pages = visit.pages(&mut rooms, |one| super::localpart(&one.room));
    let rows = rooms.iter().map(|one| {
        let room = one.room.as_str();
        let send = visit.action("Send message", "message-send", &[("to", room)]);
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
        .action(visit.action("Retract messages", "room-retract", &[("host", &host)]))
        .action(visit.primary("Create room", "room-create", &[]))
        .filter(visit.host_filter(false))
        .filter(Some(search.control("search")))
        .section(Section::new("", table)))
}

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    let arguments = json!({ "room": visit.require("room")? });
    let info = visit.ask::<RoomShow>(arguments).await?;
    let room = ("room", info.room.as_str());
    let details = Details::new([
        ("Name", text(&info.name)),
        ("Listing", visibility_badge(info.public)),
        ("Persistent", cell::yes_no(info.persistent)),
        ("Created", cell::time(&info.created)),
    ]);
    let settings = Section::new("Settings", details)
        .action(visit.action("Change", "room-set", &[room, ("only", "fields")]))
        .action(visit.action(
            "Destroy",
            "room-destroy",
            &[room, ("back", "/console/rooms")],
        ));
    let arguments = json!({ "room": room.1, "after": visit.query.get("after"), "limit": LIMIT });
    let found = visit.ask::<RoomAffiliations>(arguments).await;
    let only = ("only", "affiliations");
    let affiliations = Section::of("Affiliations", found, |mut found| {
        let pages = visit.pages(&mut found, |one| one.jid.clone());
        let rows = found.into_iter().map(|one| {
            let fixed = [room, only, ("affiliations/0/0", one.jid.as_str())];
            [
                text(&one.jid).link(visit.account_link(&one.jid)),
                text(format::label(&one.affiliation)),
                cell::optional(one.nick),
                cell::buttons(&one.jid, [visit.action("Change", "room-set", &fixed)]),
            ]
        });
        let columns = ["Address", "Affiliation", "Reserved nickname", ""];
        Table::new(&columns, rows, "Nobody is affiliated with this room.").pages(pages)
    });
    let add = visit.action("Add or ban", "room-set", &[room, only]);
    Ok(Page::new(room.1, "")
        .action(visit.primary("Send message", "message-send", &[("to", room.1)]))
        .section(settings)
        .section(affiliations.map(|section| section.action(add))))
}

pub async fn nodes(visit: Visit) -> Result<Page, Failure> {
    let host = visit.host();
    let arguments = json!({ "host": host, "after": visit.query.get("after"), "limit": LIMIT });
    let mut nodes = visit.ask::<PubsubList>(arguments).await?;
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
                [visit.action("Publish", "pubsub-publish", &node)],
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
    let arguments = json!({ "service": service, "node": node });
    let info = visit.ask::<PubsubShow>(arguments).await?;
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
        .action(visit.action("Delete", "pubsub-delete", &fixed))
        .action(visit.primary("Publish", "pubsub-publish", &fixed[..2]))
        .section(Section::new("", details)))
}

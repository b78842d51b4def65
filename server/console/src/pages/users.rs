//! Invitations and announcements.

use eider_admin::operations::invitations::{InvitationAdopt, InvitationList, InvitationRevoke};
use eider_admin::operations::notices::{Announce, MotdSet, NoticeShow, WelcomeSet};
use eider_admin::protocol::Failure;

use crate::cell::{Action, Tone, text};
use crate::view::{Details, Page, Section, Table};
use crate::visit::{LIMIT, Visit};
use crate::{cell, format};

pub async fn invitations(visit: Visit) -> Result<Page, Failure> {
    let list = InvitationList {
        host: visit.host_or_all(),
        after: visit.query.owned("after"),
        limit: LIMIT,
    };
    let mut found = visit.call(list).await?;
    let pages = visit.pages(&mut found, |one| one.cursor.clone().unwrap_or_default());
    let rows = found.iter().map(|one| {
        let invitee = match &one.name {
            Some(name) => format!("{name}@{}", one.host),
            None => format!("Any name at {}", one.host),
        };
        let groups: Vec<String> = one.groups.iter().chain(&one.room).cloned().collect();
        let fixed = [("id", one.id.as_str()), ("host", one.host.as_str())];
        let adopt = visit.action("Adopt", InvitationAdopt::NAME, &fixed);
        [
            text(invitee).note(one.note.as_ref().unwrap_or(&one.id)),
            match &one.paused {
                Some(reason) => cell::badge(Tone::Bad, "Paused").note(reason),
                None => text(format::label(&one.kind)),
            },
            text(groups.join(", ")),
            cell::number(one.uses),
            cell::optional(one.inviter.clone()),
            cell::optional(one.created_by.clone()),
            cell::time(&one.expires),
            cell::buttons(
                &one.id,
                [
                    adopt.filter(|_| one.paused.is_some()),
                    visit.action("Revoke", InvitationRevoke::NAME, &fixed),
                ],
            ),
        ]
    });
    let columns = [
        "For",
        "Kind",
        "Groups",
        "Uses left",
        "Invited by",
        "Created by",
        "Expires",
        "",
    ];
    let empty = "There are no unused invitations. Create one to get a link and a QR code.";
    let summary = "Links with which somebody can create an account, or reset a password.";
    let table = Table::new(&columns, rows, empty).pages(pages);
    Ok(Page::new("Invitations", summary)
        .action(
            visit
                .task("Create invitation", "invite", &[])
                .map(Action::primary),
        )
        .filter(visit.host_filter(true))
        .section(Section::new("", table)))
}

pub async fn announcements(visit: Visit) -> Result<Page, Failure> {
    let host = visit.host();
    let texts = visit.call(NoticeShow { host: host.clone() }).await?;
    let fixed = [("host", host.as_str())];
    let section = |title: &str, when: &str, message: Option<String>, operation: &str| {
        let message = message.map_or_else(|| text("None").class("none"), text);
        let details = Details::new([("Text", message), ("Sent", text(when))]);
        Section::new(title, details).action(visit.action("Change", operation, &fixed))
    };
    let (motd, welcome) = ("To each new session", "At an account's first login");
    let summary =
        format!("Messages to the users of {host}. An announcement reaches everyone who is online.");
    Ok(Page::new("Announcements", &summary)
        .action(visit.primary("Send announcement", Announce::NAME, &fixed))
        .filter(visit.host_filter(false))
        .section(section(
            "Message of the day",
            motd,
            texts.motd,
            MotdSet::NAME,
        ))
        .section(section(
            "Welcome message",
            welcome,
            texts.welcome,
            WelcomeSet::NAME,
        )))
}

//! Acts on a report about messages in a room: retracts them, bans their writer and closes the report.

use eider_admin::operations::reports::{ReportClose, ReportShow, RoomMessageOrigin};
use eider_admin::operations::retraction::RoomModerate;
use eider_admin::operations::rooms::{RoomSet, RoomShow};
use eider_admin::operations::users::UserEnable;
use eider_admin::protocol::Failure;

use super::plan::Plan;
use super::{Outcome, SubmittedForm, TaskForm};
use crate::field::Field;
use crate::visit::Visit;
use crate::wording;

/// The report's unretracted messages by one writer in one room. A nickname can have had several users.
async fn messages(visit: &Visit) -> Result<Vec<RoomMessageOrigin>, Failure> {
    let (writer, room) = (visit.require("writer")?, visit.require("room")?);
    let show = ReportShow {
        id: visit.require("id")?.to_owned(),
        host: Some(visit.host()),
    };
    let report = visit.call(show).await?;
    let origins = report.messages.into_iter().filter_map(|one| one.in_room);
    Ok(origins
        .filter(|one| one.writer == writer && one.room == room && !one.retracted)
        .collect())
}

pub(super) async fn form(visit: &Visit) -> Result<TaskForm, Failure> {
    let (writer, room) = (visit.require("writer")?, visit.require("room")?);
    let mut fields = vec![
        Field::checkbox("retract", "Retract what was reported", true)
            .help("This cannot be undone. The report keeps the text until it is closed."),
        Field::checkbox("ban", "Ban the writer from this room", true)
            .help("You can lift the ban on the room's page."),
    ];
    if visit.may(UserEnable::NAME)
        && visit.account_link(writer).is_some()
        && visit.role(writer).is_none()
    {
        fields.push(Field::checkbox(
            "disable",
            "Disable the writer's account",
            false,
        ));
    }
    if visit.may(ReportClose::NAME) {
        fields.push(Field::checkbox("close", "Close the report", true));
    }
    fields.push(
        Field::new("reason", "Reason for the retraction", "")
            .optional()
            .help("Everybody in the room sees it."),
    );
    let account = visit.account(writer).await;
    let name = account.ok().and_then(|account| account.name);
    let writer = name.map_or_else(|| writer.to_owned(), |name| format!("{name} ({writer})"));
    let show = RoomShow {
        room: room.to_owned(),
    };
    let title = visit.call(show).await.ok().map(|room| room.name);
    let room = title
        .as_deref()
        .filter(|title| !title.is_empty())
        .unwrap_or(room);
    Ok(TaskForm::new(
        "Retract and ban",
        format!("{writer} wrote this in {room}."),
        fields,
    )
    .submit("Apply"))
}

pub(super) async fn run(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let (writer, room) = (visit.require("writer")?, visit.require("room")?);
    let mut plan = Plan::default();
    if entered.is_on("retract") {
        for message in messages(visit).await? {
            let retraction = RoomModerate {
                room: message.room,
                id: message.id,
                reason: entered.optional("reason"),
            };
            plan.add(retraction);
        }
    }
    if entered.is_on("ban") {
        let ban = RoomSet {
            room: room.to_owned(),
            affiliations: vec![(writer.to_owned(), "outcast".to_owned())],
            ..RoomSet::default()
        };
        plan.add(ban);
    }
    if entered.is_on("disable") {
        let disable = UserEnable {
            account: writer.to_owned(),
            enabled: false,
            withdraw_mechanisms: None,
        };
        plan.add(disable);
    }
    if entered.is_on("close") {
        let close = ReportClose {
            id: visit.require("id")?.to_owned(),
            host: Some(visit.host()),
        };
        plan.add(close);
    }
    plan.run(visit).await?;
    Ok(Outcome::Done(wording::REPORT_RESOLVE))
}

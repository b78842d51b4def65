//! Creates an invitation for one person or several, and a group for them.

use eider_admin::operations::groups::{GroupAdd, GroupList, GroupRemove};
use eider_admin::operations::invitations::InvitationCreate;
use eider_admin::operations::profiles::ProfileSet;
use eider_admin::operations::rooms::RoomDestroy;
use eider_admin::operations::spreadsheets::new_room_address;
use eider_admin::protocol::{Failure, FailureKind};
use serde_json::json;

use super::{Outcome, SubmittedForm, TaskForm, groups, validity};
use crate::field::Field;
use crate::format::localpart;
use crate::view::Page;
use crate::visit::Visit;

/// The caller's own account, if it can be in a group of the current host.
fn own_account(visit: &Visit) -> Option<String> {
    Some(visit.caller.name()).filter(|name| name.ends_with(&format!("@{}", visit.host())))
}

/// Whether the caller has an account without a name, which a group would list by its address.
async fn is_nameless(visit: &Visit) -> bool {
    let Some(account) = own_account(visit).filter(|_| visit.may(ProfileSet::NAME)) else {
        return false;
    };
    let profile = visit.profile(&account).await;
    profile.is_ok_and(|profile| profile.name.is_none())
}

pub(super) async fn form(visit: &Visit) -> Result<TaskForm, Failure> {
    let selected = localpart(visit.query.get("group").unwrap_or_default());
    let mut fields = vec![
        Field::new("uses", "Number of people", "1")
            .control("number")
            .required()
            .help("They all use the same link."),
        Field::new("groups", "Add them to these groups", &selected)
            .any_of(groups::editable(visit).await?),
    ];
    if visit.may(GroupAdd::NAME) {
        let help =
            "For example, Family. Its members have each other as contacts, and share a chat room.";
        fields.push(
            Field::new("new_group", "Add them to a new group", "")
                .optional()
                .help(help),
        );
        fields.extend(
            own_account(visit)
                .map(|_| Field::checkbox("join", "Add me to the new group too", true)),
        );
        if is_nameless(visit).await {
            let help = "Your groups see it instead of your address.";
            let field = Field::new("own_name", "Your name", "");
            fields.push(field.optional().help(help));
        }
    }
    fields.extend([
        Field::new("note", "Note", "")
            .optional()
            .help("Reminds you whom the link is for."),
        validity(
            visit.commands.config.get().invitations.valid_hours,
            &[1, 7, 30, 90],
        ),
        Field::new("name", "Fixed user name", "")
            .optional()
            .help("Only for a link for one person.")
            .advanced(),
        Field::new("from", "User who becomes their contact", "")
            .optional()
            .help("This user is told of each new account.")
            .advanced(),
        Field::new("room", "Room into which that user invites them", "")
            .optional()
            .help("Its address. The user must have the right to invite there.")
            .advanced(),
    ]);
    let summary = format!(
        "A link with which people create their own accounts on {}.",
        visit.host()
    );
    Ok(TaskForm::new("Create invitation", summary, fields))
}

/// The request for the form's new group. An existing name is refused, because the link would admit strangers to that group.
async fn new_group(visit: &Visit, entered: &SubmittedForm) -> Result<Option<GroupAdd>, Failure> {
    let Some(name) = entered.optional("new_group") else {
        return Ok(None);
    };
    // Without the list, `GroupAdd` still refuses the exact name.
    if visit.may(GroupList::NAME) {
        let existing = groups::names(visit, true).await?;
        let is_same = |other: &&String| other.to_lowercase() == name.to_lowercase();
        if let Some(same) = existing.iter().find(is_same) {
            let what = format!(
                "the group {same} exists already; choose another name, or tick that group to let these people read its chat"
            );
            return Err(Failure::new(FailureKind::Exists, what));
        }
    }

    Ok(Some(GroupAdd {
        group: visit.address(&name),
        members: Vec::from_iter(own_account(visit).filter(|_| entered.is_on("join"))),
        room: new_room_address(&name, &visit.host_options()?),
        ..GroupAdd::default()
    }))
}

/// Removes the group of a refused invitation, whose name would otherwise be taken when the form is corrected. The user needs the
/// reason for the refusal, so a failure here is not reported.
async fn undo(visit: &Visit, added: GroupAdd) {
    let removed = visit.call(GroupRemove { group: added.group }).await;
    if let (Ok(()), Some(room)) = (removed, added.room) {
        let destroy = RoomDestroy {
            room,
            to: None,
            reason: None,
        };
        let _ = visit.call(destroy).await;
    }
}

pub(super) async fn run(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    // The numbers and the group's name are checked before anything is changed.
    let uses = entered.number("uses")?.filter(|uses| *uses != 1);
    let valid_seconds = entered.valid_seconds()?;
    let new_group = new_group(visit, entered).await?;
    let mut groups = entered.selected("groups");
    if let Some((account, name)) = own_account(visit).zip(entered.optional("own_name")) {
        let profile = ProfileSet {
            account,
            name: Some(name),
            ..ProfileSet::default()
        };
        visit.call(profile).await?;
    }
    if let Some(group) = new_group.clone() {
        let added = visit.call(group).await?;
        groups.push(localpart(&added.group));
    }
    let invitation = InvitationCreate {
        host: Some(visit.host()),
        name: entered.optional("name"),
        from: entered.optional("from").map(|name| visit.address(&name)),
        valid_seconds,
        groups: groups.clone(),
        uses,
        room: entered.optional("room"),
        note: entered.optional("note"),
    };
    let created = visit.call(invitation).await;
    if let (Err(_), Some(added)) = (&created, new_group) {
        undo(visit, added).await;
    }
    let created = created?;
    let (link, info) = (created.link.unwrap_or(created.uri), created.info);
    let shown = json!({
        "link": link,
        "number_of_people": info.uses,
        "groups": groups,
        "room": info.room,
        "expires": info.expires,
    });
    let page = Page::new(
        "Invitation",
        "Send the link, or let people scan the code with a phone's camera.",
    );
    Ok(Outcome::result(visit, page, InvitationCreate::NAME, shown))
}

//! Creates an invitation for one person or several, and a group for them.

use eider_admin::groups::is_name;
use eider_admin::operations::Request;
use eider_admin::operations::groups::{GroupAdd, GroupList};
use eider_admin::operations::invitations::InvitationCreate;
use eider_admin::operations::profiles::ProfileSet;
use eider_admin::operations::spreadsheets::new_room_address;
use eider_admin::protocol::{Failure, FailureKind};
use serde_json::json;

use super::plan::Plan;
use super::{Outcome, SubmittedForm, TaskForm, groups, validity};
use crate::field::Field;
use crate::format::{capitalized, localpart};
use crate::submission::Claim;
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

/// How many more accounts the current host may have, if it has a limit.
async fn free_places(visit: &Visit) -> Result<Option<u64>, Failure> {
    let Some(max) = visit.host_options().ok().and_then(|host| host.max_accounts) else {
        return Ok(None);
    };
    let used = visit.commands.storage.account_count(&visit.host()).await?;
    Ok(Some(u64::from(max).saturating_sub(used)))
}

fn describe_places(free: u64) -> String {
    match free {
        0 => "this host has reached its maximum number of accounts".to_owned(),
        1 => "this host has room for only 1 more account".to_owned(),
        _ => format!("this host has room for only {free} more accounts"),
    }
}

pub(super) async fn form(visit: &Visit) -> Result<TaskForm, Failure> {
    let mut uses_help = "They all use the same link.".to_owned();
    if let Some(free) = free_places(visit).await? {
        uses_help += &format!(" {}.", capitalized(&describe_places(free)));
    }
    let selected = localpart(visit.query.get("group").unwrap_or_default());
    let mut fields = vec![
        Field::new("uses", "Number of people", "1")
            .control("number")
            .required()
            .help(&uses_help),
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

/// Refuses a name that a group has, because the link would admit strangers to that group.
async fn require_new_name(visit: &Visit, name: &str) -> Result<(), Failure> {
    // Without the list, `GroupAdd` still refuses the exact name.
    if !visit.may(GroupList::NAME) {
        return Ok(());
    }
    let existing = groups::names(visit, true).await?;
    let is_same = |other: &&String| other.to_lowercase() == name.to_lowercase();
    let Some(same) = existing.iter().find(is_same) else {
        return Ok(());
    };
    let what = format!(
        "the group {same} exists already; choose another name, or tick that group to let these people read its chat"
    );
    Err(Failure::new(FailureKind::Exists, what))
}

/// Creates the form's new group, unless an interrupted attempt has.
async fn add_group(visit: &Visit, entered: &SubmittedForm, name: &str) -> Result<Claim, Failure> {
    let (host, group) = (visit.host_options()?, visit.address(name));
    let claim = Claim::read(visit, &["group", &group]).await?;
    let found = eider_admin::groups::find(&*visit.commands.storage, &host.name, name).await?;
    if found.is_none() || !claim.is_held {
        require_new_name(visit, name).await?;
    }
    let add = GroupAdd {
        group,
        members: Vec::from_iter(own_account(visit).filter(|_| entered.is_on("join"))),
        room: new_room_address(name, &host),
        ..GroupAdd::default()
    };
    claim
        .create(visit, Request::new(add), found.is_some())
        .await?;
    Ok(claim)
}

/// The checked request for the form's invitation.
async fn invitation(visit: &Visit, entered: &SubmittedForm) -> Result<InvitationCreate, Failure> {
    let uses = entered.number("uses")?.unwrap_or(1);
    if let Some(free) = free_places(visit).await?
        && u64::from(uses) > free
    {
        let hint = "remove accounts, or have the host's `max_accounts` raised";
        return Err(Failure::usage(describe_places(free)).hint(hint));
    }
    let mut groups = groups::selected(entered, &groups::editable(visit).await?)?;
    if let Some(name) = entered.optional("new_group") {
        if !is_name(&name) {
            let what = "a group's name has at most 200 bytes, and no @";
            return Err(Failure::usage(what));
        }
        groups.retain(|other| *other != name);
        groups.push(name);
    }
    let invitation = InvitationCreate {
        host: Some(visit.host()),
        name: entered.optional("name"),
        from: entered.optional("from").map(|name| visit.address(&name)),
        valid_seconds: entered.valid_seconds()?,
        groups,
        uses: Some(uses).filter(|uses| *uses != 1),
        room: entered.optional("room"),
        note: entered.optional("note"),
    };
    visit.check(Request::new(invitation.clone())).await?;
    Ok(invitation)
}

pub(super) async fn run(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let invitation = invitation(visit, entered).await?;
    let mut plan = Plan::default();
    if let Some((account, name)) = own_account(visit).zip(entered.optional("own_name")) {
        plan.add(ProfileSet {
            account,
            name: Some(name),
            ..ProfileSet::default()
        });
    }
    let plan = plan.check(visit).await?;

    let claim = match entered.optional("new_group") {
        Some(name) => Some(add_group(visit, entered, &name).await?),
        None => None,
    };
    plan.run(visit).await?;
    let created = visit.call(invitation).await?;
    if let Some(claim) = claim {
        claim.end(visit).await?;
    }

    let (link, info) = (created.link.unwrap_or(created.uri), created.info);
    let shown = json!({
        "link": link,
        "number_of_people": info.uses,
        "groups": info.groups,
        "room": info.room,
        "expires": info.expires,
    });
    let page = Page::new(
        "Invitation",
        "Send the link, or let people scan the code with a phone's camera.",
    );
    Ok(Outcome::result(visit, page, InvitationCreate::NAME, shown))
}

//! Adds an account, and changes its name, groups, limits and password.

use eider_admin::accounts::named;
use eider_admin::operations::Request;
use eider_admin::operations::groups::GroupSet;
use eider_admin::operations::profiles::ProfileSet;
use eider_admin::operations::users::{UserAdd, UserPasswd, UserSet};
use eider_admin::protocol::{Failure, Password};
use serde_json::json;

use super::plan::Plan;
use super::{Outcome, SubmittedForm, TaskForm, contact_policy, groups};
use crate::field::Field;
use crate::submission::Claim;
use crate::visit::Visit;

pub const TRUST: [(&str, &str); 3] = [
    ("new", "Strict, as for new accounts"),
    ("ordinary", "Normal"),
    ("trusted", "None"),
];

fn password_minimum(visit: &Visit) -> usize {
    visit
        .commands
        .config
        .get()
        .registration
        .password_min_characters as usize
}

fn password_field(visit: &Visit) -> Field {
    let help = format!("At least {} characters.", password_minimum(visit));
    Field::new("password", "Password", "")
        .control("password")
        .required()
        .help(&help)
}

fn password(visit: &Visit, entered: &SubmittedForm) -> Result<Password, Failure> {
    let password = entered.values.owned("password").unwrap_or_default();
    let minimum = password_minimum(visit);
    if password.chars().count() < minimum {
        return Err(Failure::usage(format!(
            "the password needs at least {minimum} characters"
        )));
    }
    Ok(Password(password))
}

/// Plans to save the changed parts of the profile, and to join or leave the groups whose checkboxes differ from `current`.
async fn plan_profile(
    plan: &mut Plan,
    visit: &Visit,
    entered: &SubmittedForm,
    account: &str,
    current: &[String],
) -> Result<(), Failure> {
    let [name, email, phone] = ["name", "email", "phone"].map(|field| entered.if_changed(field));
    if name.is_some() || email.is_some() || phone.is_some() {
        let profile = ProfileSet {
            account: account.to_owned(),
            name,
            email,
            phone,
            picture_url: None,
        };
        plan.add(profile);
    }
    let editable = groups::editable(visit).await?;
    let selected = groups::selected(entered, &editable)?;
    for group in editable {
        let is_selected = selected.contains(&group);
        if is_selected != current.contains(&group) {
            let mut change = GroupSet {
                group: visit.address(&group),
                ..GroupSet::default()
            };
            if is_selected {
                change.add.push(account.to_owned());
            } else {
                change.remove.push(account.to_owned());
            }
            plan.add(change);
        }
    }
    Ok(())
}

pub(super) async fn add_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let fields = vec![
        Field::new("account", "User name", "")
            .required()
            .help("The part of the address before the @."),
        password_field(visit),
        Field::new("name", "Full name", "").optional(),
        Field::new("groups", "Groups", "").any_of(groups::editable(visit).await?),
    ];
    Ok(TaskForm::new(
        "Add account",
        format!("Creates an account on {}.", visit.host()),
        fields,
    ))
}

pub(super) async fn add(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let account = visit.address(entered.text("account"));
    let password = password(visit, entered)?;
    let claim = Claim::read(visit, &["account", &account, &password.0]).await?;
    let mut plan = Plan::default();
    plan_profile(&mut plan, visit, entered, &account, &[]).await?;
    let plan = plan.check(visit).await?;

    let (commands, mut exists) = (&visit.commands, false);
    // `UserAdd` reports an invalid address.
    if let Ok(name) = named(&account, &commands.config.get()) {
        let id = commands.storage.account_id(&name.host, &name.localpart);
        exists = id.await?.is_some();
    }
    let password = Some(password);
    let add = Request::new(UserAdd { account, password });
    claim.create(visit, add, exists).await?;
    plan.run(visit).await?;
    claim.end(visit).await?;
    Ok(Outcome::Done(UserAdd::NAME))
}

pub(super) async fn edit_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let account = visit.require("account")?;
    let info = visit.account(account).await?;
    let profile = visit.profile(account).await?;
    let mut fields = vec![
        Field::new("name", "Full name", &profile.name.unwrap_or_default()).optional(),
        Field::new("email", "Email", &profile.email.unwrap_or_default()).optional(),
        Field::new("phone", "Telephone", &profile.phone.unwrap_or_default()).optional(),
        Field::new("groups", "Groups", &profile.groups.join("\n"))
            .any_of(groups::editable(visit).await?),
    ];
    let policy = if info.talks_to_is_default {
        "default"
    } else {
        info.talks_to.as_str()
    };
    fields.extend(contact_policy::fields(
        "May talk to",
        policy,
        Some("As set for its groups or its host"),
    ));
    fields.push(Field::new("trust", "Spam limits", &info.trust).one_of(&TRUST));
    Ok(TaskForm::edit("Edit account", info.account, fields))
}

pub(super) async fn edit(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let account = visit.require("account")?;
    let talks_to = contact_policy::change(entered)?;
    let trust = serde_json::from_value(json!(entered.if_changed("trust")));
    let change = UserSet {
        account: account.to_owned(),
        trust: trust.map_err(|error| Failure::usage(error.to_string()))?,
        talks_to,
    };
    let mut plan = Plan::default();
    if change.talks_to.is_some() || change.trust.is_some() {
        plan.add(change);
    }
    let profile = visit.profile(account).await?;
    plan_profile(&mut plan, visit, entered, account, &profile.groups).await?;
    plan.run(visit).await?;
    Ok(Outcome::Done(UserSet::NAME))
}

pub(super) async fn password_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let summary = format!(
        "{} is logged out, and needs the new password on each device.",
        visit.require("account")?
    );
    Ok(TaskForm::new(
        "Set password",
        summary,
        vec![password_field(visit)],
    ))
}

pub(super) async fn set_password(
    visit: &Visit,
    entered: &SubmittedForm,
) -> Result<Outcome, Failure> {
    let account = visit.require("account")?.to_owned();
    let password = password(visit, entered)?;
    visit.call(UserPasswd { account, password }).await?;
    Ok(Outcome::Done(UserPasswd::NAME))
}

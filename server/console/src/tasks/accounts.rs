//! Adds an account, and changes its name, groups, limits and password.

use std::collections::HashSet;

use eider_admin::operations::groups::GroupSet;
use eider_admin::operations::profiles::ProfileSet;
use eider_admin::operations::users::{UserAdd, UserPasswd, UserSet};
use eider_admin::protocol::{Failure, Password};
use serde_json::json;

use super::{Outcome, SubmittedForm, TaskForm, contact_policy, groups};
use crate::field::Field;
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

/// Saves the changed parts of the profile, and joins or leaves the groups whose checkboxes differ from `current`.
async fn save_profile(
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
        visit.call(profile).await?;
    }
    let selected: HashSet<&str> = entered.values.all("groups").into_iter().collect();
    for group in groups::editable(visit).await? {
        let is_selected = selected.contains(group.as_str());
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
            visit.call(change).await?;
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
    let password = Some(password(visit, entered)?);
    let added = visit.call(UserAdd { account, password }).await?;
    let saved = save_profile(visit, entered, &added.account, &[]).await;
    saved.map_err(|failure| {
        failure.hint("the account was created; open it to set its name and groups")
    })?;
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
    Ok(TaskForm::new("Edit account", info.account, fields).submit("Save"))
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
    if change.talks_to.is_some() || change.trust.is_some() {
        visit.call(change).await?;
    }
    let profile = visit.profile(account).await?;
    save_profile(visit, entered, account, &profile.groups).await?;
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

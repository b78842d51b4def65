//! Adds a host, and changes its everyday settings.

use std::collections::BTreeMap;

use eider_admin::operations::contact_policies::{ContactPolicySet, ContactPolicyShow};
use eider_admin::operations::hosts::{HostAdd, HostSet, HostShow};
use eider_admin::protocol::Failure;
use serde_json::json;

use super::plan::Plan;
use super::{Outcome, SubmittedForm, TaskForm, contact_policy};
use crate::field::Field;
use crate::format::with_domain;
use crate::result::plain;
use crate::view::Page;
use crate::visit::Visit;

/// An option's key and label, and its values with their labels. A checkbox has no values.
type Setting = (
    &'static str,
    &'static str,
    &'static [(&'static str, &'static str)],
);

#[rustfmt::skip]
pub const SETTINGS: [Setting; 6] = [
    ("invitations", "Who may invite", &[("admins", "Administrators"), ("accounts", "All users"), ("off", "Nobody")]),
    ("rooms.creators", "Who may create rooms", &[
        ("admins", "Administrators"), ("accounts", "Users of this host"), ("local", "Users of this server"), ("anyone", "Anyone"),
    ]),
    ("archive", "Messages to archive", &[("always", "All"), ("roster", "Those with contacts"), ("never", "None")]),
    ("registration", "Anyone may register", &[]),
    ("registration_captcha", "Registration needs a CAPTCHA", &[]),
    ("registration_approval", "Registration needs approval", &[]),
];

pub(super) async fn add_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let admins =
        "User names on the new host. They can log in here when you have added their accounts.";
    let mut fields = vec![
        Field::new("domain", "Domain", "")
            .required()
            .help("For example, `example.org`."),
        Field::new("admins", "Administrators", "")
            .optional()
            .help(admins),
        Field::new("max_accounts", "Maximum number of accounts", "")
            .control("number")
            .optional(),
        Field::new("upload_quota", "Storage for uploads", "")
            .help("For example, `50 GB`.")
            .optional(),
        Field::checkbox(
            "isolated",
            "Isolate it from the other hosts of this server",
            false,
        ),
        Field::checkbox("dns", "Check its DNS records", true),
    ];
    if visit.in_cluster() {
        let help = "This suits a small host, and cannot be changed later.";
        fields.push(
            Field::checkbox("keep_together", "Serve it on one cluster member", false).help(help),
        );
    }
    Ok(TaskForm::new(
        "Add host",
        "Serves another domain, with its own accounts and rooms.",
        fields,
    ))
}

pub(super) async fn add(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let host = entered.text("domain");
    let admins: Vec<String> = entered
        .words("admins")
        .into_iter()
        .map(|name| with_domain(name, host))
        .collect();
    let has_admins = !admins.is_empty();
    let mut options = BTreeMap::new();
    for (key, value) in [
        ("admins", json!(has_admins.then_some(admins))),
        ("console_login", json!(has_admins.then_some(true))),
        ("max_accounts", json!(entered.number("max_accounts")?)),
        ("upload_quota_bytes", json!(entered.size("upload_quota")?)),
        ("isolated", json!(entered.is_on("isolated").then_some(true))),
        (
            "keep_together",
            json!(entered.is_on("keep_together").then_some(true)),
        ),
    ] {
        if !value.is_null() {
            options.insert(key.to_owned(), value);
        }
    }
    let new = HostAdd {
        host: host.to_owned(),
        options,
        no_dns: !entered.is_on("dns"),
    };
    let added = visit.call(new).await?;
    Ok(Outcome::result(
        visit,
        Page::new(host, "The host was added."),
        HostAdd::NAME,
        json!(added),
    ))
}

pub(super) async fn edit_form(visit: &Visit) -> Result<TaskForm, Failure> {
    let host = visit.host_options()?;
    let show = ContactPolicyShow {
        host: host.name.clone(),
    };
    let policy = visit.call(show).await?;
    let mut fields = Vec::from(contact_policy::fields(
        "Users may talk to",
        &policy.talks_to,
        None,
    ));
    let mut summary = format!(
        "Defaults for {}. A group or an account can have its own rule for whom to talk to.",
        host.name
    );
    if !host.is_stored {
        summary.push_str(" The other settings are in the server's configuration file.");
    } else if visit.may(HostSet::NAME) {
        let show = HostShow {
            host: host.name,
            check: false,
            no_usage: true,
        };
        let mut options = visit.call(show).await?.options;
        for (key, label, choices) in SETTINGS {
            let value = options.remove(key).unwrap_or_default();
            fields.push(match value.as_bool() {
                Some(is_on) => Field::checkbox(key, label, is_on),
                None => Field::new(key, label, &plain(&value)).one_of(choices),
            });
        }
    }
    Ok(TaskForm::edit("Host settings", summary, fields))
}

pub(super) async fn edit(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let host = visit.host();
    let mut options = BTreeMap::new();
    for (key, _, choices) in SETTINGS {
        if let Some(value) = entered.if_changed(key) {
            let value = if choices.is_empty() {
                json!(entered.is_on(key))
            } else {
                json!(value)
            };
            options.insert(key.to_owned(), value);
        }
    }

    let mut plan = Plan::default();
    if !options.is_empty() {
        let host = host.clone();
        plan.add(HostSet { host, options });
    }
    if let Some(talks_to) = contact_policy::change(entered)? {
        plan.add(ContactPolicySet {
            host,
            group: None,
            talks_to,
        });
    }
    plan.run(visit).await?;
    Ok(Outcome::Done(HostSet::NAME))
}

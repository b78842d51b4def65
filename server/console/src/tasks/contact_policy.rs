//! The controls for the contact policy of an account, a group or a host.

use eider_admin::protocol::Failure;

use super::SubmittedForm;
use crate::field::Field;

const POLICIES: [(&str, &str); 3] = [
    ("everyone", "Everyone, also on other servers"),
    ("host", "Only people of the same domain"),
    ("server", "Only people of any domain on this server"),
];

/// A policy in words.
pub fn describe(policy: &str) -> String {
    let known = POLICIES.iter().find(|known| known.0 == policy);
    known.map_or_else(
        || format!("Only the same domain and {policy}"),
        |known| known.1.to_owned(),
    )
}

/// The controls for a policy. `inherited` is the label of the choice `default`, if there is something to inherit from.
pub(super) fn fields(label: &str, policy: &str, inherited: Option<&str>) -> [Field; 2] {
    let mut choices = Vec::from_iter(inherited.map(|label| ("default", label)));
    choices.extend(POLICIES);
    let is_named = choices.iter().any(|choice| choice.0 == policy);
    let (selected, domains) = if is_named {
        (policy, "")
    } else {
        ("domains", policy)
    };
    choices.push(("domains", "Only the same domain and certain others"));
    [
        Field::new("talks_to", label, selected).one_of(&choices),
        Field::new("domains", "Allowed domains", domains).help("Separate them with commas."),
    ]
}

/// The new policy, if it was changed.
pub(super) fn change(entered: &SubmittedForm) -> Result<Option<String>, Failure> {
    if entered
        .if_changed("talks_to")
        .or(entered.if_changed("domains"))
        .is_none()
    {
        return Ok(None);
    }
    match entered.optional("talks_to").as_deref() {
        Some("domains") if entered.words("domains").is_empty() => {
            Err(Failure::usage("enter at least one allowed domain"))
        }
        Some("domains") => Ok(Some(entered.words("domains").join(","))),
        _ if entered.if_changed("talks_to").is_none() => Ok(None),
        policy => Ok(policy.map(str::to_owned)),
    }
}

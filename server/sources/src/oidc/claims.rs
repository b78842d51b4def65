//! Reads a person's name, details, groups and rights from the provider's claims.

use eider_config::sources::OidcSettings;
use serde_json::Value;

use crate::tokens::{self, Rejected, claim};
use crate::{Details, Person};

/// The most shared groups of one person.
const GROUPS_MAX: usize = 100;

const GROUPS_OMITTED: &str = "the provider has left out the user's groups, as Microsoft Entra ID does above 200 groups. \
    Let it send only the groups that are assigned to the application, or use app roles with groups_claim = \"roles\"";

/// Whether an option depends on the person's groups, and these claims do not have them.
pub fn lacks_groups(settings: &OidcSettings, claims: &Value) -> bool {
    let are_used = settings.login_group.is_some()
        || settings.admin_group.is_some()
        || !settings.shared_groups.is_empty();
    are_used && claim(claims, &settings.groups_claim).is_null()
}

/// Whether the claims say that the groups are available only elsewhere: as a distributed claim (OpenID Connect Core §5.6.2), or
/// with Microsoft Entra ID's `hasgroups`.
fn refers_to_groups(settings: &OidcSettings, claims: &Value) -> bool {
    let name = settings.groups_claim.as_str();
    let outermost = name.split_once('.').map_or(name, |(outer, _)| outer);
    let distributed = &claims["_claim_names"];
    distributed.get(name).is_some()
        || distributed.get(outermost).is_some()
        || (name == "groups" && tokens::values(&claims["hasgroups"]) == ["true"])
}

/// Strips the leading slash that Keycloak, which writes groups as paths, adds by default.
fn group_name(value: &str) -> &str {
    value.strip_prefix('/').unwrap_or(value)
}

fn is_shared(settings: &OidcSettings, group: &str) -> bool {
    settings.shared_groups.iter().any(|pattern| {
        let pattern = group_name(pattern);
        pattern
            .strip_suffix('*')
            .map_or(pattern == group, |start| group.starts_with(start))
    })
}

/// The person whom the claims describe. Fails if they may not log in. A missing groups claim means no groups, because providers
/// leave out an empty list. If the claims refer to groups elsewhere, everything that depends on the groups is unknown.
pub fn person(settings: &OidcSettings, claims: &Value) -> Result<Person, Rejected> {
    let is_partial = lacks_groups(settings, claims) && refers_to_groups(settings, claims);
    if is_partial {
        let user = claim(claims, &settings.name_claim).as_str();
        tracing::warn!(user, "{GROUPS_OMITTED}");
        if settings.login_group.is_some() {
            return Err(Rejected::Fault(GROUPS_OMITTED.to_owned()));
        }
    }

    let values = tokens::values(claim(claims, &settings.groups_claim));
    let is_in = |group: &str| {
        values
            .iter()
            .any(|value| group_name(value) == group_name(group))
    };
    if !settings.login_group.as_deref().is_none_or(is_in) {
        let name = &settings.groups_claim;
        return Err(Rejected::Invalid(format!(
            "the claim `{name}` does not contain the login_group"
        )));
    }
    let shared = values
        .iter()
        .map(|value| group_name(value))
        .filter(|group| is_shared(settings, group));
    let mut shared = Vec::from_iter(shared.map(str::to_owned));
    shared.sort();
    shared.dedup();
    shared.truncate(GROUPS_MAX);
    let text = |name: &str| claim(claims, name).as_str().map(str::to_owned);
    let text_or_empty = |name: &str| text(name).unwrap_or_default();
    let details = Details {
        email: settings.mail_claim.as_deref().map(text_or_empty),
        phone: settings.phone_claim.as_deref().map(text_or_empty),
        photo: None,
    };
    let is_admin = settings.admin_group.as_deref().is_some_and(is_in);
    Ok(Person {
        id: Some(tokens::subject(claims)?),
        details: Some(Box::new(details)),
        groups: (!is_partial && !settings.shared_groups.is_empty()).then_some(shared),
        is_admin: (!is_partial).then_some(is_admin),
        ..Person::named(text(&settings.display_name_claim).as_deref())
    })
}

/// Combines an ID token's claims with the userinfo, which can be newer. Either may be null.
pub fn merged(mut token: Value, info: &Value) -> Result<Value, Rejected> {
    let Some(fields) = info.as_object() else {
        return Ok(token);
    };
    if !token.is_null() && token["sub"] != info["sub"] {
        return Err(Rejected::invalid("the userinfo is about somebody else"));
    }
    match token.as_object_mut() {
        Some(own) => own.extend(fields.clone()),
        None => token = info.clone(),
    }
    Ok(token)
}

/// The setting `name_claim`, if the userinfo contains that claim. Its later absence reveals a deleted user: Authelia still renews
/// such a user's token, and only drops the name from the userinfo.
pub fn name_claim_in(settings: &OidcSettings, info: &Value) -> Option<String> {
    let name = &settings.name_claim;
    (!claim(info, name).is_null()).then(|| name.clone())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn omitted_groups_are_unknown_instead_of_empty() {
        let shared = OidcSettings {
            admin_group: Some("Admins".to_owned()),
            shared_groups: vec!["*".to_owned()],
            ..OidcSettings::default()
        };
        let restricted = OidcSettings {
            login_group: Some("Staff".to_owned()),
            ..OidcSettings::default()
        };
        let by_roles = OidcSettings {
            groups_claim: "roles".to_owned(),
            ..restricted.clone()
        };
        for mut claims in [
            json!({ "sub": "1", "_claim_names": { "groups": "src1" } }),
            json!({ "sub": "1", "hasgroups": true }),
        ] {
            let partial = person(&shared, &claims).unwrap();
            assert_eq!((partial.groups, partial.is_admin), (None, None));
            let result = person(&restricted, &claims);
            assert!(matches!(result, Err(Rejected::Fault(_))));
            let result = person(&by_roles, &claims);
            assert!(matches!(result, Err(Rejected::Invalid(_))));
            let unaffected = person(&OidcSettings::default(), &claims).unwrap();
            assert_eq!(unaffected.is_admin, Some(false));

            // The userinfo may supply the groups.
            claims["groups"] = json!(["Admins"]);
            assert_eq!(person(&shared, &claims).unwrap().is_admin, Some(true));
        }
    }
}

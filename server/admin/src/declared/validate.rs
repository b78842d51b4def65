//! Checks the parts of the declarations that only the operations understand: names, scopes, contact policies and room settings.

use eider_config::{Config, DeclaredAccount, Error, Problem};
use eider_core::account::profile::{TEXT_MAX, is_picture_url};
use eider_core::presence::RoomChange;

use crate::account_status::parse_policy;
use crate::grant::Grant;
use crate::groups::{MEMBERS_MAX, is_name};
use crate::operations::{Caller, tokens};
use crate::protocol::Failure;

/// Returns the configuration if its declarations are valid.
///
/// # Errors
/// Every problem found.
pub fn validate(config: Config) -> Result<Config, Error> {
    let mut problems = Vec::new();
    let mut check = |entry: &str, key: String, outcome: Result<(), Failure>| {
        if let Err(Failure { what, hint, .. }) = outcome {
            problems.push(Problem {
                place: format!("the declaration of {entry}"),
                key,
                value: String::new(),
                what: Vec::from_iter([what].into_iter().chain(hint)).join("; "),
            });
        }
    };

    for (at, account) in config.accounts.iter().enumerate() {
        let outcome = check_account(account, &config);
        check(&account.name, format!("accounts.{at}"), outcome);
    }
    for (at, group) in config.groups.iter().enumerate() {
        let outcome = if !is_name(group.parts().0) {
            let what = "a group's name has 1 to 200 bytes of printable characters other than @, and does not start or end with a space";
            Err(what.to_owned())
        } else if group.members.as_ref().map_or(0, Vec::len) > MEMBERS_MAX {
            Err(format!("a group can have at most {MEMBERS_MAX} members"))
        } else {
            Ok(())
        };
        let key = format!("groups.{at}");
        check(&group.name, key, outcome.map_err(Failure::usage));
    }
    for (at, room) in config.rooms.iter().enumerate() {
        let host = config.host_of_room(&room.name).cloned().unwrap_or_default();
        let change = RoomChange {
            fields: room.fields(),
            ..RoomChange::default()
        };
        let new = eider_muc::settings_of_command(&host);
        let changed = eider_muc::change_stored(&room.name, &new, &[], &change, host.archives());
        let key = format!("rooms.{at}.settings");
        check(&room.name, key, changed.map(drop).map_err(Failure::usage));
    }
    for (at, token) in config.tokens.iter().enumerate() {
        let scopes = token.scopes.clone();
        let grant = Grant::new(&Caller::CONFIGURATION, scopes, &token.hosts, &config);
        let outcome = tokens::check_name(&token.name).and(grant.map(drop));
        check(&token.name, format!("tokens.{at}"), outcome);
    }

    if problems.is_empty() {
        Ok(config)
    } else {
        Err(Error::Problems(problems))
    }
}

fn check_account(account: &DeclaredAccount, config: &Config) -> Result<(), Failure> {
    let texts = [&account.display_name, &account.email, &account.phone];
    let mut texts = texts.into_iter().flatten();
    if texts.any(|text| text.chars().count() > TEXT_MAX) {
        let what = format!("display_name, email and phone can have at most {TEXT_MAX} characters");
        return Err(Failure::usage(what));
    }
    let url = account.picture_url.as_deref().unwrap_or_default();
    if !url.is_empty() && !is_picture_url(url) {
        return Err(Failure::usage("picture_url must be an https or http URL"));
    }
    let policy = account.talks_to.as_ref();
    policy.map_or(Ok(()), |text| parse_policy(text, config).map(drop))
}

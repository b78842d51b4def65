//! Adapts the inputs of a form to the caller and to the operation.
//!
//! The console generates each operation's form from the schema of its arguments, with one `Input` for each. This file adds what a
//! schema cannot know: the caller's hosts and scopes, current values, and better labels. A `Visit` is the request for the page,
//! with its caller and its query. The *current host*, `visit.host()`, is the one that the page is about.
//!
//! An input's `path` is the name of its argument, or `options/KEY` for a key within the argument `options`. The page's query can
//! fix arguments, and `only=OPTION` reduces the form of `host-set` to that one option.

use std::collections::BTreeSet;

use eider_admin::operations::custom::{CommandList, CommandRun};
use eider_admin::operations::hosts::{HostAdd, HostSet, HostShow};
use eider_admin::operations::messages::MessageSend;
use eider_admin::operations::notices::{MotdSet, NoticeShow, WelcomeSet};
use eider_admin::operations::quotas::QuotaSet;
use eider_admin::operations::tokens::TokenAdd;
use eider_admin::operations::{Entry, FrontEnd, Limit, table};
use eider_admin::protocol::Failure;
use serde_json::Value;

use crate::inputs::{Input, Kind};
use crate::visit::Visit;
use crate::{format, inputs, result, sizes};

/// The inputs of the form for the operation `entry`.
pub async fn inputs(visit: &Visit, entry: &Entry) -> Result<Vec<Input>, Failure> {
    let name = entry.declaration.name;
    let mut all = inputs::of(entry).to_vec();
    for input in &mut all {
        adapt(visit, name, input);
    }
    match (name, visit.query.get("only")) {
        (MotdSet::NAME | WelcomeSet::NAME, _) if visit.query.get("host").is_some() => {
            let texts = visit.call(NoticeShow { host: visit.host() }).await?;
            let is_motd = name == MotdSet::NAME;
            let text = if is_motd { texts.motd } else { texts.welcome };
            if let Some(input) = all.iter_mut().find(|input| input.path == "text") {
                input.initial = text.unwrap_or_default();
                input.is_current = true;
            }
        }
        // With a host in the query, the form restores a removed host. Only the form for a new host offers `keep_together`.
        (HostAdd::NAME, _) if visit.query.get("host").is_none() => {
            let help = "A cluster then serves all its accounts and rooms on one member, which suits a small host. \
                        This cannot be changed later.";
            all.push(Input::new("options/keep_together", help, Kind::Boolean));
        }
        (HostSet::NAME, Some(option)) => {
            all.retain(|input| input.path != "options");
            all.push(host_option(visit, option).await?);
        }
        (CommandRun::NAME, _) if visit.query.get("name").is_some() => {
            all.retain(|input| input.path != "arguments");
            all = [command_arguments(visit).await?, all].concat();
        }
        _ => {}
    }
    Ok(all)
}

/// Adjusts one input by the name of its argument. A caller `is_limited` if they administer only some hosts. Such a caller must
/// name a host, because a request without one concerns the whole server.
fn adapt(visit: &Visit, operation: &str, input: &mut Input) {
    let is_limited = visit.caller.hosts != Limit::All;
    let host = visit.host();
    match input.path.as_str() {
        // The operations on hosts themselves keep their text field, because `host-add`, for example, names a host that is not
        // served yet.
        "host" if input.kind == Kind::Text && !operation.starts_with("host-") => {
            let hosts = visit.hosts().into_iter();
            input.kind = Kind::Choice(hosts.map(|host| (host.clone(), host)).collect());
            input.is_required |= is_limited;
        }
        "hosts" => {
            // The generated help is for a text area, which becomes a list to choose from.
            input.help = input.help.replace(" One per line.", "");
            input.kind = Kind::Several(visit.hosts());
            input.initial = if is_limited { host } else { String::new() };
        }
        "scopes" => {
            input.help = input.help.replace(" One per line.", "");
            input.kind = Kind::Several(scopes(visit));
            input.is_required = operation == TokenAdd::NAME;
        }
        "account" | "owner" => input.help = format!("A user name of {host}, or a whole address."),
        "room" => {
            let config = visit.commands.config.get();
            let service = config.host(&host).map(|host| host.rooms_domain());
            input.help = format!("For example, `team@{}`.", service.unwrap_or_default());
        }
        "enabled" if visit.query.get("enabled").is_some() => input.label = "May log in".to_owned(),
        // This confirms that enabling an account may make its host stop offering a SCRAM mechanism. It does not apply to
        // disabling.
        "withdraw_mechanisms" => {
            input.is_hidden = visit.query.get("enabled") == Some("false");
            input.is_advanced = true;
        }
        "room_messages" => {
            input.help =
                "If you keep them, others still see them under the account's name.".to_owned();
            input.kind = Kind::Choice(room_message_choices(is_limited));
        }
        "upload" | "transfer" if operation == QuotaSet::NAME => input.kind = Kind::Quota,
        "body" => input.label = "Message".to_owned(),
        _ if operation == MessageSend::NAME => input.is_advanced = !input.is_required,
        "withdraw_messages" => input.is_advanced = true,
        "member" => input.is_hidden = !input.is_required && !visit.in_cluster(),
        _ => {}
    }
}

/// What an erasure can do with room messages. Only an administrator of the whole server may erase them on all hosts.
fn room_message_choices(is_limited: bool) -> Vec<(String, String)> {
    let mut choices = vec![
        ("", "Keep them"),
        ("host", "Erase them in this host's rooms"),
    ];
    if !is_limited {
        choices.push(("all", "Erase them in the rooms of all hosts"));
    }
    let owned = |(value, label): (&str, &str)| (value.to_owned(), label.to_owned());
    choices.into_iter().map(owned).collect()
}

/// The scopes that the caller has, and so can give to a token or a login link.
pub fn scopes(visit: &Visit) -> Vec<String> {
    let offered = table().filter(|entry| entry.declaration.front_ends.contains(&FrontEnd::Http));
    let named: BTreeSet<String> = offered.map(|entry| entry.declaration.scope()).collect();
    let all = ["all", "all:read"].map(str::to_owned).into_iter();
    all.chain(named)
        .filter(|scope| visit.caller.has_scope(scope))
        .collect()
}

/// Completes the text that was entered for an argument: a name without a domain gets the current host, or the domain of its
/// rooms.
pub async fn complete(visit: &Visit, operation: &str, argument: &str, entered: &str) -> String {
    match argument {
        // Only the operations on groups name a group by an address. The others take the host separately.
        "group" if !operation.starts_with("group-") => entered.to_owned(),
        "account" | "accounts" | "add" | "group" | "members" | "owner" | "remove" | "sender" => {
            Vec::from_iter(entered.lines().map(|name| visit.address(name))).join("\n")
        }
        "room" => format::with_domain(
            entered,
            &visit.host_options().unwrap_or_default().rooms_domain(),
        ),
        // These can also be domains, which look like user names. A name is therefore completed only if that account exists.
        "contact" | "from" | "jid" | "to" if !entered.is_empty() && !entered.contains('@') => {
            let found = visit.account(&visit.address(entered)).await;
            found.map_or_else(|_| entered.to_owned(), |found| found.account)
        }
        _ => entered.to_owned(),
    }
}

/// The input for one option of a host, with its present value.
async fn host_option(visit: &Visit, option: &str) -> Result<Input, Failure> {
    let show = HostShow {
        host: visit.require("host")?.to_owned(),
        check: false,
        no_usage: true,
    };
    let mut options = visit.call(show).await?.options;
    let value = options.remove(option).unwrap_or_default();
    let (kind, initial, help) = match &value {
        Value::Bool(flag) => (Kind::Boolean, flag.to_string(), ""),
        Value::Array(items) => {
            let lines = Vec::from_iter(items.iter().map(result::plain)).join("\n");
            (Kind::Lines, lines, "One per line.")
        }
        _ if sizes::is_size(option) => (
            Kind::Size,
            value.as_u64().map(sizes::exact).unwrap_or_default(),
            "With a unit, for example `500 MB`. Empty restores the default.",
        ),
        _ => (
            Kind::Text,
            result::plain(&value),
            "Empty restores the default.",
        ),
    };
    Ok(Input {
        label: option.to_owned(),
        // An empty field is sent as null, which restores the default. Otherwise the argument would be left out.
        when_empty: Some(Value::Null),
        initial,
        is_current: true,
        ..Input::new(&format!("options/{option}"), help, kind)
    })
}

/// One input for each argument of a custom command.
async fn command_arguments(visit: &Visit) -> Result<Vec<Input>, Failure> {
    let name = visit.require("name")?;
    let list = CommandList {
        host: visit.host_or_all(),
        after: None,
        limit: None,
    };
    let commands = visit.call(list).await?;
    let named = commands.into_iter().filter(|one| one.name == name);
    let inputs = named.flat_map(|one| one.arguments).map(|one| Input {
        is_required: one.required,
        ..Input::new(
            &format!("arguments/{}", one.name),
            &one.description,
            Kind::Text,
        )
    });
    Ok(inputs.collect())
}

//! `eider hook`: lists, adds, adopts, removes and tests hooks.

use clap::{Args, Subcommand};
use eider_admin::operations::hooks::registry::HookInfo;
use eider_admin::operations::hooks::{HookAdd, HookAdopt, HookList, HookRemove, HookTest};
use eider_admin::protocol::Failure;
use eider_config::{HookEventKind, HookFallback, HookFilter};
use serde::de::DeserializeOwned;

use crate::page::Page;
use crate::request::ask;
use crate::{Global, output};

/// Manage webhooks and other hooks
#[derive(Debug, Subcommand)]
pub enum Hook {
    /// List hooks with their pending events and last error
    List {
        /// List only the hooks that were added for this host
        #[arg(long)]
        host: Option<String>,
        #[command(flatten)]
        page: Page,
    },
    /// Add a hook; prints the secret that signs its requests
    Add(Add),
    /// Take over a hook that somebody else added; a paused hook resumes
    Adopt(HookSelector),
    /// Remove a hook that was added by command, and delete its pending events
    Remove(HookSelector),
    /// Send the event "test" to a hook
    Test(HookSelector),
}

/// Arguments of `eider hook add`.
#[derive(Debug, Args)]
pub struct Add {
    /// A name of lowercase letters, digits and hyphens
    name: String,
    /// The URL that gets the events; its address must be in hook_api.networks
    #[arg(long, required_unless_present = "jid", conflicts_with = "jid")]
    url: Option<String>,
    /// The JID that gets the events as messages; requires hook_api.allow_jids
    #[arg(long)]
    jid: Option<String>,
    /// The events, separated by commas: message, offline_message, room_message, presence, login, logout, account, report, alert,
    /// transfer, room_member
    #[arg(long, value_delimiter = ',', value_parser = parse_choice::<HookEventKind>)]
    events: Vec<HookEventKind>,
    /// The actions to allow or refuse, separated by commas: message, registration, room_join, transfer
    #[arg(long, value_delimiter = ',', value_parser = parse_choice::<HookFilter>, requires = "on_failure")]
    filters: Vec<HookFilter>,
    /// What happens if a filter does not answer: allow or refuse
    #[arg(long, value_parser = parse_choice::<HookFallback>)]
    on_failure: Option<HookFallback>,
    /// Limit it to the events of this host
    #[arg(long)]
    host: Option<String>,
    /// How long to wait for an answer; 5000 by default
    #[arg(long)]
    timeout_ms: Option<u32>,
    /// The most events that it gets at once, and separately the most filter calls; 32 by default
    #[arg(long)]
    concurrent_calls: Option<u32>,
}

/// Names one hook.
#[derive(Debug, Args)]
pub struct HookSelector {
    /// The hook's name
    name: String,
    /// The host for which it was added; required with a token that is limited to some hosts
    #[arg(long)]
    host: Option<String>,
}

/// Parses a word as the configuration file does.
fn parse_choice<T: DeserializeOwned>(text: &str) -> Result<T, serde_json::Error> {
    serde_json::from_value(text.into())
}

pub async fn run(global: &Global, command: Hook) -> Result<(), Failure> {
    match command {
        Hook::List { host, page } => {
            let (after, limit) = page.request();
            let all = ask(global, HookList { host, after, limit }).await?;
            let all = page.cut(all, "hooks", |hook| &hook.name);
            if global.json {
                all.iter().for_each(output::json);
            } else {
                list(&all);
            }
        }
        Hook::Add(new) => add(global, new).await?,
        Hook::Adopt(HookSelector { name, host }) => {
            let done = format!("the hook {name} is now yours");
            ask(global, HookAdopt { name, host }).await?;
            output::remark(global, done);
        }
        Hook::Remove(HookSelector { name, host }) => {
            let done = format!("the hook {name} was removed");
            ask(global, HookRemove { name, host }).await?;
            output::remark(global, done);
        }
        Hook::Test(HookSelector { name, host }) => {
            let tested = ask(global, HookTest { name, host }).await?;
            let summary = format!(
                "the hook accepted the test event in {} ms",
                tested.milliseconds
            );
            output::result(global, &tested, summary);
        }
    }
    Ok(())
}

async fn add(global: &Global, new: Add) -> Result<(), Failure> {
    let request = HookAdd {
        name: new.name,
        host: new.host,
        events: new.events,
        filters: new.filters,
        on_failure: new.on_failure,
        url: new.url,
        jid: new.jid,
        timeout_ms: new.timeout_ms,
        concurrent_calls: new.concurrent_calls,
    };
    let added = ask(global, request).await?;
    if global.json {
        output::json(&added);
        return Ok(());
    }
    let name = &added.name;
    output::line(format_args!(
        "the hook {name} was added; try it with: eider hook test {name}"
    ));
    if let Some(secret) = &added.secret {
        output::line(format_args!(
            "its signing secret, which is not shown again: {}",
            secret.0
        ));
    }
    Ok(())
}

fn list(hooks: &[HookInfo]) {
    let row = |hook: &HookInfo| {
        let events = hook.events.iter().map(ToString::to_string);
        let filters = hook.filters.iter().map(|filter| format!("filter.{filter}"));
        let error = hook.last_error_at.as_ref().zip(hook.last_error.as_ref());
        let state = match hook.paused {
            Some(_) => "paused",
            None if hook.failing || hook.account_error.is_some() => "failing",
            None => "ok",
        };
        vec![
            hook.name.clone(),
            hook.target.clone(),
            if hook.hosts.is_empty() {
                hook.account.as_deref().unwrap_or("all").to_owned()
            } else {
                hook.hosts.join(",")
            },
            events.chain(filters).collect::<Vec<_>>().join(","),
            hook.pending
                .map_or("unknown".to_owned(), |pending| pending.to_string()),
            state.to_owned(),
            hook.created_by.clone().unwrap_or_default(),
            error
                .map(|(at, error)| format!("{at} {error}"))
                .or(hook.account_error.clone())
                .unwrap_or_default(),
        ]
    };
    let rows: Vec<_> = hooks.iter().map(row).collect();
    let head = [
        "hook",
        "target",
        "hosts",
        "events",
        "pending",
        "state",
        "created by",
        "last error",
    ];
    output::table(&head, &rows, "no hooks");
}

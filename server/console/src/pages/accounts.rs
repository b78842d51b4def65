//! The list of accounts, and one account with its sessions, devices, contacts and files.

use eider_admin::accounts::date;
use eider_admin::operations::devices::ClientList;
use eider_admin::operations::rosters::RosterShow;
use eider_admin::operations::sessions::SessionList;
use eider_admin::operations::uploads::UploadList;
use eider_admin::operations::users::{UserFind, UserList};
use eider_admin::protocol::{AccountInfo, Failure, FailureKind};
use eider_storage::AccountSource;
use serde_json::json;

use super::sessions;
use crate::cell;
use crate::cell::{Action, Cell, Tone, text};
use crate::format::url;
use crate::view::{Details, Page, Section, Table};
use crate::visit::{LIMIT, Visit};

/// The tabs of an account: their parameter, label and operation.
const TABS: [(&str, &str, &str); 4] = [
    ("summary", "Summary", "user-find"),
    ("devices", "Devices", "client-list"),
    ("contacts", "Contacts", "roster-show"),
    ("uploads", "Uploads", "upload-list"),
];

/// The choices of the filter "Only": the argument of `user-list`, an age in days, and the label.
const SELECTIONS: [(&str, u64, &str); 7] = [
    ("created_after", 1, "Created in the last day"),
    ("created_after", 7, "Created in the last week"),
    ("login_after", 7, "Logged in in the last week"),
    ("login_before", 90, "No login for 90 days"),
    ("login_before", 365, "No login for a year"),
    ("limited_after", 1, "Over a spam limit in the last day"),
    ("limited_after", 7, "Over a spam limit in the last week"),
];
/// The choice that selects the accounts that await approval.
const APPROVAL: &str = "approval";

/// One page of the selected host's accounts, with the links to other pages.
async fn read(visit: &Visit) -> Result<(Vec<AccountInfo>, Vec<Action>), Failure> {
    let prefix = visit.query.get("prefix");
    let prefix = prefix.map(|text| super::localpart(text).to_lowercase());
    let after = visit.query.get("after");
    let (source, only) = (visit.query.get("source"), visit.query.get("only"));
    let mut arguments = json!({ "host": visit.host(), "prefix": prefix, "source": source, "after": after, "limit": LIMIT });
    for (argument, days, _) in SELECTIONS {
        if only == Some(format!("{argument}-{days}").as_str()) {
            let then = eider_base::clock::timestamp().minus_seconds(days * 86_400);
            arguments[argument] = json!(date(then));
        }
    }
    arguments["disabled_by"] = json!(only.filter(|only| *only == APPROVAL));
    let mut accounts = visit.ask::<UserList>(arguments).await?;
    // Checked after the operation has authorized the caller, so that it does not reveal which hosts exist.
    if let Some(host) = visit.query.get("host")
        && visit.commands.config.get().host(host).is_none()
    {
        let what = format!("{host} is not a host of this server");
        return Err(Failure::new(FailureKind::NotFound, what));
    }
    let pages = visit.pages(&mut accounts, |one| super::localpart(&one.account));
    Ok((accounts, pages))
}

fn with_filters(visit: &Visit, page: Page) -> Page {
    let prefix = visit.filter("prefix", "User name starts with");
    let choice = |value: &str, label: &str| (value.to_owned(), label.to_owned());
    let mut only = vec![
        choice("", "All accounts"),
        choice(APPROVAL, "Awaiting approval"),
    ];
    only.extend(SELECTIONS.map(|(name, days, label)| choice(&format!("{name}-{days}"), label)));
    let mut sources = vec![choice("", "All sources")];
    sources.extend(AccountSource::ALL.map(|one| choice(one.name(), one.name())));
    page.filter(visit.host_filter(false))
        .filter(Some(prefix.control("search")))
        .filter(Some(visit.filter("only", "Only").select(only)))
        .filter(Some(visit.filter("source", "Source").select(sources)))
}

fn empty(visit: &Visit) -> &'static str {
    let is_filtered = visit
        .query
        .get("only")
        .or(visit.query.get("source"))
        .is_some();
    match visit.query.get("prefix") {
        _ if is_filtered => "No account matches these filters.",
        Some(_) => "No user name starts with this text.",
        None => "This host has no accounts yet. Add one, or create an invitation.",
    }
}

fn state(account: &AccountInfo) -> Cell {
    match account.disabled_by.as_deref() {
        None => cell::badge(Tone::Good, "Enabled"),
        Some("approval") => cell::badge(Tone::Warn, "Awaiting approval"),
        Some("source") => cell::badge(Tone::Warn, "Disabled by its source"),
        Some(_) => cell::badge(Tone::Warn, "Disabled"),
    }
}

fn last_seen(account: &AccountInfo) -> Cell {
    cell::time(account.last_seen.as_deref().unwrap_or_default())
}

fn awaits_approval(account: &AccountInfo) -> bool {
    account.disabled_by.as_deref() == Some(APPROVAL)
}

fn toggle(visit: &Visit, account: &AccountInfo) -> Option<Action> {
    let (label, enabled) = match account.enabled {
        true => ("Disable", "false"),
        false if awaits_approval(account) => ("Approve", "true"),
        false => ("Enable", "true"),
    };
    let fixed = [("account", account.account.as_str()), ("enabled", enabled)];
    visit.action(label, "user-enable", &fixed)
}

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let (accounts, pages) = read(&visit).await?;
    let rows = accounts.iter().map(|one| {
        let name = one.account.as_str();
        let first = if awaits_approval(one) {
            visit.action("Reject", "user-remove", &[("account", name)])
        } else {
            visit.action("Set password", "user-passwd", &[("account", name)])
        };
        [
            text(name).link(visit.account_link(name)),
            state(one),
            cell::time(&one.created),
            last_seen(one),
            cell::buttons(name, [first, toggle(&visit, one)]),
        ]
    });
    let columns = ["Account", "State", "Created", "Last logout", ""];
    let table = Table::new(&columns, rows, empty(&visit)).pages(pages);
    let host = visit.host();
    let config = visit.commands.config.get();
    let has_source = config
        .host(&host)
        .is_some_and(|host| host.source.kind.is_some());
    let test = visit.action("Test source", "user-test", &[]);
    let rebind = visit.action("Rebind", "user-rebind", &[]);
    let page = Page::new("Accounts", &format!("The users of {host}."))
        .action(visit.action("Invite", "invitation-create", &[("host", &host)]))
        .action(visit.action("Release name", "user-release", &[]))
        .action(test.filter(|_| has_source))
        .action(rebind.filter(|_| has_source))
        .action(visit.primary("Add account", "user-add", &[]))
        .section(Section::new("", table));
    Ok(with_filters(&visit, page))
}

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    let arguments = json!({ "account": visit.require("account")? });
    let account = visit.ask::<UserFind>(arguments).await?;
    let name = account.account.as_str();
    let fixed = [("account", name)];
    let host = name.rsplit('@').next().unwrap_or_default();
    let list = url("/console/accounts", &[("host", host)]);
    let archive = visit.link("archive-conversations", "/console/accounts/archive", &fixed);
    let details = Details::new([
        ("State", state(&account)),
        ("Created", cell::time(&account.created)),
        (
            "Last login",
            cell::time(account.last_login.as_deref().unwrap_or_default()),
        ),
        ("Last logout", last_seen(&account)),
        ("Source", text(&account.source)),
        ("Trust", text(&account.trust)),
        (
            "Last over a spam limit",
            cell::time(account.limited.as_deref().unwrap_or_default()),
        ),
        ("Talks to", text(&account.talks_to)),
    ]);
    let summary_section = Section::new("Account", details)
        .action(visit.action("Set password", "user-passwd", &fixed))
        .action(visit.action("Reset link", "invitation-reset", &fixed))
        .action(visit.action("Change trust or policy", "user-set", &fixed))
        .action(toggle(&visit, &account))
        .action(visit.action("Retract messages", "room-retract", &[("sender", name)]))
        .action(visit.action("Erase", "user-erase", &[fixed[0], ("back", &list)]))
        .action(visit.action("Remove", "user-remove", &[fixed[0], ("back", &list)]));
    let tabs = TABS.iter().filter(|tab| visit.may(tab.2));
    let tabs: Vec<(&str, &str)> = tabs.map(|tab| (tab.0, tab.1)).collect();
    let selected = visit.query.get("tab").or(tabs.first().map(|tab| tab.0));
    let is_first = selected == tabs.first().map(|tab| tab.0);
    let tab_section = match selected {
        Some("devices") => devices(&visit, name).await,
        Some("contacts") => contacts(&visit, name).await,
        Some("uploads") => files(&visit, name).await,
        _ => sessions_section(&visit, name).await,
    };
    let mut page = Page::new(name, "")
        .action(archive.map(|href| Action::link("Read archive", href)))
        .action(sessions::trace_button(&visit, name))
        .action(visit.primary("Send message", "message-send", &[("to", name)]))
        .section(is_first.then_some(summary_section))
        .section(tab_section);
    page.tabs = visit.tabs("tab", &tabs);
    Ok(page)
}

async fn sessions_section(visit: &Visit, account: &str) -> Option<Section> {
    let after = visit.query.get("after");
    let arguments = json!({ "account": account, "after": after, "limit": LIMIT });
    let found = visit.ask::<SessionList>(arguments).await;
    Section::of("Sessions", found, |found| {
        sessions::table(visit, found, "This account is offline.")
    })
}

async fn devices(visit: &Visit, account: &str) -> Option<Section> {
    let after = visit.query.get("after");
    let arguments = json!({ "account": account, "after": after, "limit": LIMIT });
    let found = visit.ask::<ClientList>(arguments).await;
    let section = Section::of("Devices", found, |mut found| {
        let pages = visit.pages(&mut found, |one| one.id.clone());
        let rows = found.into_iter().map(|one| {
            let (unnamed, button) = if one.device_password {
                ("Device password", "Revoke")
            } else {
                ("Unknown client", "Log out")
            };
            let name = one.software.unwrap_or_else(|| unnamed.to_owned());
            let fixed = [("account", account), ("revoke", one.id.as_str())];
            let revoke = visit.action(button, "client-revoke", &fixed);
            let state = if one.connected {
                cell::badge(Tone::Good, "Connected")
            } else {
                cell::badge(Tone::Neutral, "Offline")
            };
            [
                text(&name).note(one.device.unwrap_or_default()),
                state,
                cell::optional(one.resource),
                cell::time(&one.first_seen),
                cell::time(&one.last_seen),
                cell::buttons(&name, [revoke]),
            ]
        });
        let columns = ["Device", "State", "Resource", "First seen", "Last seen", ""];
        let empty = "No device has identified itself. Clients do so when they log in with SASL2.";
        Table::new(&columns, rows, empty).pages(pages)
    })?;
    Some(section.action(visit.action("Test push", "push-test", &[("account", account)])))
}

async fn contacts(visit: &Visit, account: &str) -> Option<Section> {
    let after = visit.query.get("after");
    let arguments = json!({ "account": account, "after": after, "limit": LIMIT });
    let found = visit.ask::<RosterShow>(arguments).await;
    let section = Section::of("Contacts", found, |mut found| {
        let pages = visit.pages(&mut found, |one| one.jid.clone());
        let rows = found.into_iter().map(|one| {
            let fixed = [("account", account), ("contact", one.jid.as_str())];
            let remove = visit.action("Remove", "roster-remove", &fixed);
            [
                text(&one.jid).link(visit.account_link(&one.jid)),
                cell::optional(one.name),
                text(one.subscription).note(if one.pending { "requested" } else { "" }),
                text(one.groups.join("\n")),
                cell::buttons(&one.jid, [remove]),
            ]
        });
        let columns = ["Contact", "Name", "Subscription", "Groups", ""];
        Table::new(&columns, rows, "This account has no contacts.").pages(pages)
    })?;
    Some(section.action(visit.action("Add contact", "roster-set", &[("account", account)])))
}

async fn files(visit: &Visit, account: &str) -> Option<Section> {
    let after = visit.query.get("after");
    let arguments = json!({ "account": account, "after": after, "limit": LIMIT });
    let found = visit.ask::<UploadList>(arguments).await;
    Section::of("Uploads", found, |mut found| {
        let pages = visit.pages(&mut found, |one| one.id.clone());
        let rows = found.iter().map(|one| {
            let host = account.rsplit('@').next().unwrap_or_default();
            let fixed = [("host", host), ("file", one.id.as_str())];
            [
                text(&one.name),
                cell::size(one.bytes),
                cell::time(&one.created),
                cell::buttons(&one.name, [visit.action("Delete", "upload-delete", &fixed)]),
            ]
        });
        let columns = ["File", "Size", "Uploaded", ""];
        Table::new(&columns, rows, "This account has no files.").pages(pages)
    })
}

/// Files are stored by account, so this page starts with the accounts.
pub async fn uploads(visit: Visit) -> Result<Page, Failure> {
    if let Some(account) = visit.query.get("account") {
        let all = Action::link("Other accounts", "/console/uploads".to_owned());
        return Ok(Page::new("Uploads", &format!("The files of {account}."))
            .action(Some(all))
            .section(files(&visit, account).await));
    }
    let (accounts, pages) = read(&visit).await?;
    let rows = accounts.iter().map(|one| {
        let href = url("/console/uploads", &[("account", &one.account)]);
        [
            text(&one.account).link(visit.account_link(&one.account)),
            last_seen(one),
            cell::buttons(&one.account, [Some(Action::link("Show files", href))]),
        ]
    });
    let table = Table::new(&["Account", "Last logout", ""], rows, empty(&visit)).pages(pages);
    let page = Page::new("Uploads", "Choose an account to see or delete its files.")
        .action(visit.action("Delete by URL", "upload-delete", &[]));
    Ok(with_filters(&visit, page.section(Section::new("", table))))
}

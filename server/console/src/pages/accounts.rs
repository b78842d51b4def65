//! The list of accounts, and one account with its sessions, devices, contacts and files.
//!
//! `visit.call` runs an operation as the logged-in user. `visit.action` builds a button for an operation's generated form, with
//! some arguments `fixed`, and `visit.task` one for a custom form. Both return `None` if the user may not run the operation.

use eider_admin::accounts::date;
use eider_admin::operations::archive::ArchiveConversations;
use eider_admin::operations::clear_history::UserClearHistory;
use eider_admin::operations::devices::{ClientList, ClientRevoke, PushSendTest};
use eider_admin::operations::erasure::UserErase;
use eider_admin::operations::invitations::InvitationReset;
use eider_admin::operations::messages::MessageSend;
use eider_admin::operations::presence::UserPresence;
use eider_admin::operations::quotas::QuotaShow;
use eider_admin::operations::rebind::UserRebind;
use eider_admin::operations::retraction::RoomRetract;
use eider_admin::operations::rosters::{RosterRemove, RosterSet, RosterShow};
use eider_admin::operations::sessions::SessionList;
use eider_admin::operations::sources::UserTest;
use eider_admin::operations::spreadsheets::UserExport;
use eider_admin::operations::uploads::{UploadDelete, UploadList};
use eider_admin::operations::users::{UserAdd, UserEnable, UserFind, UserList, UserRemove};
use eider_admin::protocol::{AccountInfo, Failure, FailureKind};
use eider_storage::AccountSource;

use super::{quotas, sessions};
use crate::cell;
use crate::cell::{Action, Cell, Tone, text};
use crate::format::url;
use crate::tasks::accounts::TRUST;
use crate::tasks::contact_policy;
use crate::view::{Details, Page, Section, Table};
use crate::visit::{LIMIT, Visit};

/// The tabs of an account: their parameter, label and operation.
const TABS: [(&str, &str, &str); 5] = [
    ("summary", "Summary", UserFind::NAME),
    ("devices", "Devices", ClientList::NAME),
    ("contacts", "Contacts", RosterShow::NAME),
    ("uploads", "Uploads", UploadList::NAME),
    ("quotas", "Quotas", QuotaShow::NAME),
];

/// A choice of the filter "Only": its value, its label, and how it narrows the list.
type Selection = (&'static str, &'static str, fn(&mut UserList));

#[rustfmt::skip]
const SELECTIONS: [Selection; 9] = [
    ("", "All accounts", |_| {}),
    (APPROVAL, "Awaiting approval", |list| list.disabled_by = Some(APPROVAL.to_owned())),
    ("created_after-1", "Created in the last day", |list| list.created_after = Some(days_ago(1))),
    ("created_after-7", "Created in the last week", |list| list.created_after = Some(days_ago(7))),
    ("login_after-7", "Logged in in the last week", |list| list.login_after = Some(days_ago(7))),
    ("login_before-90", "No login for 90 days", |list| list.login_before = Some(days_ago(90))),
    ("login_before-365", "No login for a year", |list| list.login_before = Some(days_ago(365))),
    ("limited_after-1", "Over a spam limit in the last day", |list| list.limited_after = Some(days_ago(1))),
    ("limited_after-7", "Over a spam limit in the last week", |list| list.limited_after = Some(days_ago(7))),
];
/// The `disabled_by` of an account that awaits approval.
const APPROVAL: &str = "approval";

fn days_ago(days: u64) -> String {
    date(eider_base::clock::timestamp().minus_seconds(days * 86_400))
}

/// One page of the selected host's accounts, with the links to other pages.
async fn read(visit: &Visit) -> Result<(Vec<AccountInfo>, Vec<Action>), Failure> {
    let mut list = UserList {
        host: Some(visit.host()),
        words: visit.query.get("search").map(super::localpart),
        source: visit.query.owned("source"),
        after: visit.query.owned("after"),
        limit: LIMIT,
        ..UserList::default()
    };
    for (value, _, select) in SELECTIONS {
        if visit.query.get("only") == Some(value) {
            select(&mut list);
        }
    }
    let mut accounts = visit.call(list).await?;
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
    let search = visit.filter("search", "Name or user name");
    let choice = |value: &str, label: &str| (value.to_owned(), label.to_owned());
    let only = Vec::from(SELECTIONS.map(|(value, label, _)| choice(value, label)));
    let mut sources = vec![choice("", "All sources")];
    sources.extend(AccountSource::ALL.map(|one| choice(one.name(), one.name())));
    page.filter(visit.host_filter(false))
        .filter(Some(search.control("search")))
        .filter(Some(visit.filter("only", "Only").select(only)))
        .filter(Some(visit.filter("source", "Source").select(sources)))
}

fn empty(visit: &Visit) -> &'static str {
    let is_filtered = visit
        .query
        .get("only")
        .or(visit.query.get("source"))
        .is_some();
    match visit.query.get("search") {
        _ if is_filtered => "No account matches these filters.",
        Some(_) => "No name has a word that starts with this text.",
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
    let (label, enabled) = if account.enabled {
        ("Disable", "false")
    } else if awaits_approval(account) {
        ("Approve", "true")
    } else {
        ("Enable", "true")
    };
    let fixed = [("account", account.account.as_str()), ("enabled", enabled)];
    visit.action(label, UserEnable::NAME, &fixed)
}

fn role(visit: &Visit, account: &AccountInfo) -> Cell {
    text(visit.role(&account.account).unwrap_or("User")).class("short")
}

fn person(account: &AccountInfo) -> Cell {
    cell::person(
        &account.account,
        account.name.as_deref(),
        account.has_avatar,
    )
}

/// The picture and name behind an address, if it is an account that the caller may see.
pub async fn look_up(visit: &Visit, address: &str) -> Cell {
    match visit.account(address).await {
        Ok(account) => person(&account).link(visit.account_link(address)),
        Err(_) => text(address),
    }
}

fn set_password(visit: &Visit, account: &AccountInfo) -> Option<Action> {
    let action = visit.task(
        "Set password",
        "set-password",
        &[("account", &account.account)],
    );
    action.filter(|_| account.source == "local")
}

/// The buttons that bring people to the current host.
pub fn add_account_buttons(visit: &Visit) -> Vec<Action> {
    let mut actions = vec![visit.task("Import spreadsheet", "import", &[])];
    if visit.has_source() {
        actions.push(visit.action("Test source", UserTest::NAME, &[]));
        actions.push(visit.action("Rebind", UserRebind::NAME, &[]));
        actions.push(visit.action("Add account", UserAdd::NAME, &[]));
    } else {
        actions.push(visit.task("Add account", "add-account", &[]));
        actions.push(visit.task("Invite", "invite", &[]).map(Action::primary));
    }
    actions.into_iter().flatten().collect()
}

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let (accounts, pages) = read(&visit).await?;
    let shown = UserPresence {
        accounts: accounts.iter().map(|one| one.account.clone()).collect(),
    };
    // The list is useful without this, for example to a caller who may not see sessions.
    let presence = visit.call(shown).await.unwrap_or_default();
    let rows = accounts.iter().map(|one| {
        let name = one.account.as_str();
        let first = if awaits_approval(one) {
            visit.action("Reject", UserRemove::NAME, &[("account", name)])
        } else {
            set_password(&visit, one)
        };
        let status = match presence
            .iter()
            .find(|found| found.account == name && one.enabled)
        {
            Some(found) if found.online => cell::badge(Tone::Good, "Online"),
            Some(_) => cell::badge(Tone::Neutral, "Offline"),
            None => state(one),
        };
        [
            person(one).link(visit.account_link(name)),
            role(&visit, one),
            status,
            cell::time(&one.created),
            last_seen(one),
            cell::buttons(name, [first, toggle(&visit, one)]),
        ]
    });
    let columns = ["Account", "Role", "State", "Created", "Last logout", ""];
    let table = Table::new(&columns, rows, empty(&visit)).pages(pages);
    let host = visit.host();
    let export = visit.link(
        UserExport::NAME,
        "/console/accounts/export",
        &[("host", &host)],
    );
    let mut page = Page::new("Accounts", &format!("The users of {host}."))
        .action(export.map(|href| Action::link("Export CSV", href)))
        .section(Section::new("", table));
    page.actions.extend(add_account_buttons(&visit));
    Ok(with_filters(&visit, page))
}

async fn details(visit: &Visit, account: &AccountInfo) -> Result<Details, Failure> {
    let profile = visit.profile(&account.account).await?;
    let when = |time: &Option<String>| cell::time(time.as_deref().unwrap_or_default());
    let inherited = if account.talks_to_is_default {
        "as set for its groups or its host"
    } else {
        ""
    };
    Ok(Details::new([
        ("Name", person(account)),
        ("Role", role(visit, account)),
        ("Groups", text(profile.groups.join(", "))),
        ("Email", cell::optional(profile.email)),
        ("Telephone", cell::optional(profile.phone)),
        (
            "May talk to",
            text(contact_policy::describe(&account.talks_to)).note(inherited),
        ),
        ("State", state(account)),
        ("Created", cell::time(&account.created)),
        ("Last login", when(&account.last_login)),
        ("Last logout", last_seen(account)),
        ("Source", text(&account.source)),
        ("Spam limits", cell::chosen(&TRUST, &account.trust)),
        ("Last over a spam limit", when(&account.limited)),
    ]))
}

pub async fn show(visit: Visit) -> Result<Page, Failure> {
    let address = visit.address(visit.require("account")?);
    let account = visit.account(&address).await?;
    let name = account.account.as_str();
    let fixed = [("account", name)];
    let host = name.rsplit('@').next().unwrap_or_default();
    let list = url("/console/accounts", &[("host", host)]);
    let archive = visit.link(
        ArchiveConversations::NAME,
        "/console/accounts/archive",
        &fixed,
    );
    let summary_section = Section::new("Account", details(&visit, &account).await?)
        .action(visit.task("Edit", "edit-account", &fixed))
        .action(set_password(&visit, &account))
        .action(
            visit
                .action("Reset link", InvitationReset::NAME, &fixed)
                .filter(|_| account.source == "local"),
        )
        .action(toggle(&visit, &account))
        .action(visit.action("Retract messages", RoomRetract::NAME, &[("sender", name)]))
        .action(visit.action("Clear history", UserClearHistory::NAME, &fixed))
        .action(visit.action("Erase", UserErase::NAME, &[fixed[0], ("back", &list)]))
        .action(visit.action("Remove", UserRemove::NAME, &[fixed[0], ("back", &list)]));
    let tabs = TABS.iter().filter(|tab| visit.may(tab.2));
    let tabs: Vec<(&str, &str)> = tabs.map(|tab| (tab.0, tab.1)).collect();
    let selected = visit.query.get("tab").or(tabs.first().map(|tab| tab.0));
    let is_first = selected == tabs.first().map(|tab| tab.0);
    let tab_section = match selected {
        Some("devices") => devices(&visit, name).await,
        Some("contacts") => contacts(&visit, name).await,
        Some("uploads") => files(&visit, name).await,
        Some("quotas") => None,
        _ => sessions_section(&visit, name).await,
    };
    let mut page = Page::new(name, "")
        .action(archive.map(|href| Action::link("Read archive", href)))
        .action(sessions::trace_button(&visit, name))
        .action(visit.primary("Send message", MessageSend::NAME, &[("to", name)]))
        .section(is_first.then_some(summary_section))
        .section(tab_section);
    if selected == Some("quotas") {
        page.sections.extend(quotas::sections(&visit, name).await);
    }
    page.tabs = visit.tabs("tab", &tabs);
    Ok(page)
}

async fn sessions_section(visit: &Visit, account: &str) -> Option<Section> {
    let list = SessionList {
        account: Some(account.to_owned()),
        host: None,
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let found = visit.call(list).await;
    Section::of("Sessions", found, |found| {
        sessions::table(visit, found, "This account is offline.")
    })
}

async fn devices(visit: &Visit, account: &str) -> Option<Section> {
    let list = ClientList {
        account: account.to_owned(),
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let found = visit.call(list).await;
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
            let revoke = visit.action(button, ClientRevoke::NAME, &fixed);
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
    Some(section.action(visit.action("Test push", PushSendTest::NAME, &[("account", account)])))
}

async fn contacts(visit: &Visit, account: &str) -> Option<Section> {
    let list = RosterShow {
        account: account.to_owned(),
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let found = visit.call(list).await;
    let section = Section::of("Contacts", found, |mut found| {
        let pages = visit.pages(&mut found, |one| one.jid.clone());
        let rows = found.into_iter().map(|one| {
            let fixed = [("account", account), ("contact", one.jid.as_str())];
            let remove = visit.action("Remove", RosterRemove::NAME, &fixed);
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
    Some(section.action(visit.action("Add contact", RosterSet::NAME, &[("account", account)])))
}

async fn files(visit: &Visit, account: &str) -> Option<Section> {
    let list = UploadList {
        account: account.to_owned(),
        after: visit.query.owned("after"),
        limit: LIMIT,
    };
    let found = visit.call(list).await;
    Section::of("Uploads", found, |mut found| {
        let pages = visit.pages(&mut found, |one| one.id.clone());
        let rows = found.iter().map(|one| {
            let host = account.rsplit('@').next().unwrap_or_default();
            let fixed = [("host", host), ("file", one.id.as_str())];
            [
                text(&one.name),
                cell::size(one.bytes),
                cell::time(&one.created),
                cell::buttons(
                    &one.name,
                    [visit.action("Delete", UploadDelete::NAME, &fixed)],
                ),
            ]
        });
        let columns = ["File", "Size", "Uploaded", ""];
        Table::new(&columns, rows, "This account has no files.").pages(pages)
    })
}

/// The uploads page. Files are stored by account, so it lists the accounts until one is chosen.
pub async fn uploads(visit: Visit) -> Result<Page, Failure> {
    if let Some(account) = visit.query.get("account") {
        let list = url("/console/uploads", &[("host", &visit.host())]);
        let all = Action::link("Other accounts", list);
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
        .action(visit.action("Delete by URL", UploadDelete::NAME, &[]));
    Ok(with_filters(&visit, page.section(Section::new("", table))))
}

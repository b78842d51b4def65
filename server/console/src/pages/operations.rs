//! The operator's own commands, and every built-in operation that the caller may run.

use eider_admin::operations::custom::{CommandList, CommandRun};
use eider_admin::operations::table;
use eider_admin::protocol::Failure;

use crate::cell;
use crate::cell::text;
use crate::view::{Page, Section, Table};
use crate::visit::{LIMIT, Visit};

pub async fn list(visit: Visit) -> Result<Page, Failure> {
    let host = visit.host_or_all();
    let list = CommandList {
        host: host.clone(),
        after: visit.query.owned("after"),
        limit: Some(LIMIT),
    };
    let commands = visit.call(list).await;
    let commands = Section::of("Custom commands", commands, |mut commands| {
        let pages = visit.pages(&mut commands, |one| one.name.clone());
        let rows = commands.iter().map(|one| {
            let host = host.as_deref().unwrap_or_default();
            let run = visit.action(
                "Run",
                CommandRun::NAME,
                &[("name", &one.name), ("host", host)],
            );
            let name = cell::code(&one.name).note(&one.description);
            [name, cell::buttons(&one.name, [run])]
        });
        let empty = "There are no custom commands. `[[commands]]` in the configuration adds them.";
        Table::new(&["Command", ""], rows, empty).pages(pages)
    });
    let mut entries = Vec::from_iter(table().filter(|entry| !entry.declaration.streams));
    entries.sort_by_key(|entry| entry.declaration.name);
    let rows = entries.iter().filter_map(|entry| {
        let name = entry.declaration.name;
        let run = visit.action("Run", name, &[])?;
        Some([
            cell::code(name).note(entry.summary.trim().replace('`', "")),
            text(entry.declaration.scope()).class("short"),
            cell::buttons(name, [Some(run)]),
        ])
    });
    let built_in = Table::new(&["Operation", "Scope", ""], rows, "You may run none.");
    let summary = "Everything that you may run, including what has no page of its own.";
    Ok(Page::new("Operations", summary)
        .section(commands)
        .section(Section::new("Built-in operations", built_in)))
}

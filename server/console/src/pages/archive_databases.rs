//! The section of the members page that shows the archive databases and the progress of moves.

use eider_admin::operations::archive_databases::{ArchiveDbDrain, ArchiveDbList, ArchiveDbResume};

use crate::cell::{Tone, text};
use crate::view::{Section, Table};
use crate::visit::Visit;
use crate::{cell, format};

pub async fn section(visit: &Visit) -> Option<Section> {
    let all = visit.call(ArchiveDbList {}).await.ok()?.databases;
    if all.is_empty() {
        return None;
    }
    let rows = all.into_iter().map(|one| {
        let fixed = [("name", one.name.as_str())];
        let (tone, action) = if one.state == "active" {
            (
                Tone::Good,
                visit.action("Drain", ArchiveDbDrain::NAME, &fixed),
            )
        } else {
            (
                Tone::Neutral,
                visit.action("Resume", ArchiveDbResume::NAME, &fixed),
            )
        };
        let state = match &one.problem {
            Some(problem) => cell::badge(Tone::Bad, "Unusable").note(problem),
            None => cell::badge(tone, &format::label(&one.state)),
        };
        [
            text(&one.name),
            state,
            cell::number(one.archives),
            cell::number(one.moving),
            cell::number(one.waiting),
            one.size_bytes.map_or_else(|| text("Unknown"), cell::size),
            cell::buttons(&one.name, [action]),
        ]
    });
    let columns = [
        "Database", "State", "Archives", "Moving", "Waiting", "Size", "",
    ];
    Some(Section::new(
        "Archive databases",
        Table::new(&columns, rows, ""),
    ))
}

//! Pages and their sections, which the page functions put together.

use askama::Template;
use eider_admin::protocol::{Failure, FailureKind};

use crate::cell::{Action, Cell, Prose, Text};
use crate::field::Field;
use crate::format::capitalized;

/// The content of a page.
#[derive(Default)]
pub struct Page {
    pub title: Text,
    pub summary: Prose,
    pub actions: Vec<Action>,
    pub tabs: Vec<Action>,
    /// The fields of a form that reloads the page with a query.
    pub filters: Vec<Field>,
    pub sections: Vec<Section>,
    /// Whether the browser refreshes it.
    pub is_live: bool,
    /// Whether it has a button that prints it.
    pub is_printable: bool,
}

impl Page {
    pub fn new(title: &str, summary: &str) -> Self {
        Self {
            title: Text::new(title),
            summary: Prose::new(summary),
            ..Self::default()
        }
    }

    pub fn action(mut self, action: Option<Action>) -> Self {
        self.actions.extend(action);
        self
    }

    pub fn filter(mut self, field: Option<Field>) -> Self {
        self.filters.extend(field);
        self
    }

    pub fn section(mut self, section: impl Into<Option<Section>>) -> Self {
        let section: Option<Section> = section.into();
        self.sections.extend(section);
        self
    }

    pub fn live(mut self) -> Self {
        self.is_live = true;
        self
    }
}

/// A box on a page.
pub struct Section {
    pub title: Text,
    pub class: &'static str,
    pub actions: Vec<Action>,
    /// The output of a template.
    pub html: String,
}

impl Section {
    pub fn new(title: &str, content: impl Template) -> Self {
        Self {
            title: Text::new(title),
            class: "card",
            actions: Vec::new(),
            html: content.to_string(),
        }
    }

    /// Shows the result of an operation, or why it failed. There is no section if the caller may not run the operation.
    pub fn of<T, C: Template>(
        title: &str,
        result: Result<T, Failure>,
        show: impl FnOnce(T) -> C,
    ) -> Option<Self> {
        match result {
            Ok(value) => Some(Self::new(title, show(value))),
            Err(failure) if failure.kind == FailureKind::Forbidden => None,
            Err(failure) => Some(Self::new(title, Notice::failed(&failure))),
        }
    }

    pub fn action(mut self, action: Option<Action>) -> Self {
        self.actions.extend(action);
        self
    }

    pub fn class(self, class: &'static str) -> Self {
        Self { class, ..self }
    }

    /// Takes half the width on a wide screen.
    pub fn half(self) -> Self {
        self.class("card half")
    }
}

/// A sentence in a coloured box.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<p class="notice {{ class }}">{{ text|safe }}</p>"#
)]
pub struct Notice {
    pub class: &'static str,
    pub text: Prose,
}

impl Notice {
    pub fn new(class: &'static str, text: &str) -> Self {
        let text = Prose::new(text);
        Self { class, text }
    }

    pub fn failed(failure: &Failure) -> Self {
        Self::new("bad", &Self::sentence(failure))
    }

    /// The failure's message, with the hint if it suits the console.
    pub fn sentence(failure: &Failure) -> String {
        let mut what = failure.what.trim_end_matches('.').to_owned();
        if failure.kind == FailureKind::Database {
            what = format!("The database is not available: {what}");
        }
        let what = capitalized(&what);
        match failure.hint.as_deref().and_then(console_hint) {
            Some(hint) => format!("{what} ({hint})."),
            None => format!("{what}."),
        }
    }
}

/// A part of a hint that advises a command, and the hint that names the console's button instead.
#[rustfmt::skip]
const BUTTON_HINTS: [(&str, &str); 7] = [
    ("--with-rights", "choose another name, or ask the operator to pass the rights on"),
    ("--withdraw-mechanisms", "set a new password first, or choose \"Withdraw mechanisms\" under \"More options\""),
    ("eider user enable", "open the account, and choose \"Enable\""),
    ("eider user passwd", "to change its password, open the account and choose \"Set password\""),
    ("eider user reset", "for a forgotten password, open the account and choose \"Reset link\""),
    ("eider token list", "remove expired or unused tokens"),
    ("--from", "name one of the room's owners as the inviting user"),
];

/// Other hints that are commands or have flags are only for the command line.
fn console_hint(hint: &str) -> Option<&str> {
    let mut known = BUTTON_HINTS.into_iter();
    match known.find(|(command, _)| hint.contains(command)) {
        Some((_, own)) => Some(own),
        None if hint.starts_with("eider ") || hint.contains("--") => None,
        None => Some(hint),
    }
}

/// A table. On a narrow screen, each row becomes a list with the names of the columns.
#[derive(Template)]
#[template(path = "console/table.html")]
pub struct Table {
    columns: Vec<String>,
    rows: Vec<Vec<(String, Cell)>>,
    empty: Prose,
    pages: Vec<Action>,
}

impl Table {
    /// A column without a name holds buttons. `empty` is shown if there are no rows.
    pub fn new<R: IntoIterator<Item = Cell>>(
        columns: &[&str],
        rows: impl IntoIterator<Item = R>,
        empty: &str,
    ) -> Self {
        // A loop generates much less code for each caller than iterator adapters do.
        let mut cells = Vec::new();
        for row in rows {
            cells.push(Vec::from_iter(row));
        }
        Self::from_cells(columns, cells, empty)
    }

    fn from_cells(columns: &[&str], rows: Vec<Vec<Cell>>, empty: &str) -> Self {
        let columns: Vec<String> = columns.iter().map(|name| (*name).to_owned()).collect();
        let rows = rows
            .into_iter()
            .map(|row| columns.iter().cloned().zip(row).collect())
            .collect();
        Self {
            columns,
            rows,
            empty: Prose::new(empty),
            pages: Vec::new(),
        }
    }

    /// Adds links to other pages of the list.
    pub fn pages(self, pages: Vec<Action>) -> Self {
        Self { pages, ..self }
    }
}

/// Values with their labels.
#[derive(Default, Template)]
#[template(path = "console/details.html")]
pub struct Details {
    pub rows: Vec<(Text, Cell)>,
}

impl Details {
    pub fn new<L: Into<String>>(rows: impl IntoIterator<Item = (L, Cell)>) -> Self {
        let rows = rows
            .into_iter()
            .map(|(label, cell)| (Text::new(label), cell));
        Self {
            rows: rows.collect(),
        }
    }
}

/// Problems with their effects and fixes.
#[derive(Template)]
#[template(path = "console/findings.html")]
pub struct Findings {
    findings: Vec<Finding>,
    empty: &'static str,
}

impl Findings {
    pub fn new(findings: impl IntoIterator<Item = Finding>, empty: &'static str) -> Self {
        let findings = findings.into_iter().collect();
        Self { findings, empty }
    }
}

pub struct Finding {
    badge: Cell,
    what: Prose,
    effect: Prose,
    fix: Prose,
}

impl Finding {
    pub fn new(badge: Cell, what: &str, effect: &str, fix: &str) -> Self {
        Self {
            badge,
            what: Prose::new(&capitalized(what)),
            effect: Prose::new(&capitalized(effect)),
            fix: Prose::new(fix),
        }
    }
}

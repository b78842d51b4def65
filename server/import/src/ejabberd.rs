//! Reads ejabberd 20 to 26: an SQL dump in either schema, or the output of `ejabberdctl export2sql`.
//!
//! The dump is read once. Most rows become a record at once. Those that must be joined with another table are *held* in a temporary
//! database (`JoinBuffer`) until the end of the dump. The records, warnings and skipped rows all go to a `Sink`.
//!
//! ejabberd has two SQL schemas: one for a single host, and one with a `server_host` column. Each of its modules can also keep
//! its data in Mnesia, Erlang's built-in database, instead of SQL. The module's tables are then empty in the dump.

mod accounts;
pub mod compressed;
mod contacts;
mod groups;
mod messages;
mod pep;
mod privacy;
mod rooms;
mod tables;
mod uploads;

use std::collections::BTreeSet;

use eider_xmpp::Element;

use crate::dump::{Dump, Row};
use crate::erlang::Term;
use crate::join_buffer::{HeldRow, JoinBuffer};
use crate::record::{Kind, Owner, Record};
use crate::sink::{Error, Failure, Outcome, Place, Sink, Source};

const MONGOOSEIM: &str = "this is a database of MongooseIM, which Eider cannot import";

pub fn read(source: &Source, sink: &mut dyn Sink) -> Result<(), Error> {
    let held = JoinBuffer::new()?;
    let mut reader = Reader {
        source,
        sink,
        held: &held,
        line: 0,
        checked_tables: BTreeSet::new(),
    };
    let dump = Dump::open(&source.path)?;
    let mut rows = dump
        .rows(&[])?
        .of_one_database(|name| tables::find(name).is_some());
    // The bytes of the file that have been reported as progress.
    let mut counted = 0;
    while let Some(row) = rows.next() {
        reader.row(&row?)?;
        source.progress.add(rows.position().saturating_sub(counted));
        counted = counted.max(rows.position());
    }
    // The following messages concern the whole dump, not a line.
    reader.line = 0;
    if tables::MONGOOSEIM_TABLES
        .iter()
        .any(|name| rows.tables().contains(*name))
    {
        return Err(Error::invalid(reader.place(), MONGOOSEIM));
    }
    for warning in dump.warnings() {
        reader.warn(&warning)?;
    }
    // The output of `export2sql` has no end marker. But ejabberd fills these two tables together, and exports `vcard_search`
    // after all other tables.
    if rows.tables().contains("vcard") && !rows.tables().contains("vcard_search") {
        reader.warn("the dump may be truncated: it lacks vcard_search, the table that export2sql writes last")?;
    }
    // Join the held rows, and convert them to records.
    reader.contacts()?;
    reader.shared_groups()?;
    reader.privacy_lists()?;
    reader.nodes()?;
    reader.rooms()?;
    reader.uploads()
}

struct Reader<'a> {
    source: &'a Source,
    sink: &'a mut dyn Sink,
    held: &'a JoinBuffer,
    /// The line of the row that is being read.
    line: u64,
    /// The known tables whose columns have been checked.
    checked_tables: BTreeSet<&'static str>,
}

impl<'a> Reader<'a> {
    fn row(&mut self, row: &Row) -> Result<(), Error> {
        self.line = row.line();
        let name = row.table();
        let Some(table) = tables::find(name) else {
            if !tables::IGNORED.contains(&name) {
                self.warn(&format!("the table {name} is not imported"))?;
            }
            return Ok(());
        };
        if self.checked_tables.insert(table.name) {
            self.check_columns(table, row.columns())?;
        }
        // `covers` declares that the dump has all of a host's data of these kinds, so a repeated import may remove what the dump
        // lacks. It is declared only once the table has a row, because an empty table may mean that the data is in Mnesia.
        let covered: &[Kind] = match name {
            "rosterusers" => &[Kind::Contact, Kind::Request],
            "privacy_default_list" => &[Kind::Blocked, Kind::PrivacyList],
            // For accounts, it means that the dump would show which ones are disabled. ejabberd marks a ban in this table.
            "private_storage" => &[Kind::Account],
            _ => &[],
        };
        if !covered.is_empty()
            && let Ok(host) = self.host(row)
        {
            self.sink.covers(&Owner::host(host), covered)?;
        }
        let outcome = match name {
            "users" => self.account(row),
            "vcard" => self.vcard(row),
            "private_storage" => self.private(row),
            "last" => self.last_activity(row),
            "archive" => self.archived(row),
            "archive_prefs" => self.preferences(row),
            "spool" => self.offline(row),
            "muc_room" | "muc_room_subscribers" | "muc_registered" => self.hold_room(row),
            "sr_group" | "sr_user" => self.hold_group(row),
            _ if name.starts_with("pubsub") => self.hold_node(row),
            _ if name.starts_with("privacy") => self.hold_privacy(row),
            _ => self.hold_contact(row),
        };
        if outcome.is_ok() {
            return Ok(());
        }
        // The row has failed, so find its owner for the report. In the archive of a room, `username` is the room's address.
        let user = optional(row, "username").unwrap_or_default();
        let owner = match user.split_once('@') {
            Some((name, service)) => Owner::room(name, service),
            None => Owner::account(user, self.host(row).unwrap_or_default()),
        };
        self.report_outcome(&owner, table.kind, outcome)
    }

    fn check_columns(&mut self, table: &tables::Table, columns: &[String]) -> Result<(), Error> {
        let name = table.name;
        if columns.iter().any(|column| column == "pass_details") {
            return Err(Error::invalid(self.place(), MONGOOSEIM));
        }
        if table.is_foreign(columns) {
            let reason = format!(
                "the table {name} is not ejabberd's: it has the columns {}. Dump only the XMPP server's database",
                columns.join(", ")
            );
            return Err(Error::invalid(self.place(), reason));
        }
        for column in columns.iter().filter(|column| !table.knows(column)) {
            self.warn(&format!("the column {name}.{column} is unknown"))?;
        }
        Ok(())
    }

    /// Reports the row if it was skipped.
    fn report_outcome(&mut self, owner: &Owner, kind: Kind, outcome: Outcome) -> Result<(), Error> {
        match outcome {
            Ok(()) => Ok(()),
            Err(Failure::Skipped(reason)) => self.sink.skip_of(self.place(), owner, kind, &reason),
            Err(Failure::Fatal(error)) => Err(error),
        }
    }

    /// Converts each held row of a table. The first two values of each row must be its owner's host and name.
    fn each_held(
        &mut self,
        table: &str,
        kind: Kind,
        convert: fn(&mut Self, &HeldRow) -> Outcome,
    ) -> Result<(), Error> {
        let held = self.held;
        held.each(table, None, &mut |row| {
            self.line = row.line;
            let outcome = convert(self, &row);
            let [host, name] = row.values();
            self.report_outcome(&Owner::account(name, host), kind, outcome)
        })
    }

    /// Keeps `values` until the end of the dump, under the name of the row's table. Other tables are joined with them by `key`.
    fn hold(&self, row: &Row, key: &str, values: &[&str]) -> Outcome {
        Ok(self.held.add(row.table(), key, self.line, values)?)
    }

    fn place(&self) -> Place<'a> {
        Place {
            file: &self.source.path,
            line: self.line,
        }
    }

    fn emit(&mut self, owner: &Owner, record: Record) -> Outcome {
        Ok(self.sink.record(self.place(), owner, record)?)
    }

    fn warn(&mut self, text: &str) -> Result<(), Error> {
        self.sink.warn(self.place(), text)
    }

    /// The row's host. The single-host schema has no `server_host`, so the operator must name it with `--host`.
    fn host<'r>(&self, row: &'r Row) -> Result<&'r str, Failure>
    where
        'a: 'r,
    {
        match row.optional_text("server_host")? {
            Some(host) => Ok(host),
            None => Ok(self.source.host.as_deref().ok_or(Error::HostNeeded)?),
        }
    }

    fn owner(&self, row: &Row) -> Result<Owner, Failure> {
        Ok(Owner::account(row.text("username")?, self.host(row)?))
    }
}

/// The value of a column that may be NULL or missing.
fn optional<'r>(row: &'r Row, column: &str) -> Result<&'r str, String> {
    Ok(row.optional_text(column)?.unwrap_or_default())
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn parse_xml(xml: &[u8]) -> Result<Element, String> {
    Element::parse_stored(xml).map_err(|error| format!("its XML cannot be read: {error}"))
}

/// The element with a declaration of its namespace, even if that is `jabber:client`.
fn standalone(element: &Element) -> String {
    let mut xml = String::new();
    element.write(&mut xml, "");
    xml
}

/// An address that is written as `{User, Server, Resource}`.
fn address(term: &Term) -> Result<String, String> {
    let parts: Option<Vec<&str>> = term.elements().iter().map(Term::text).collect();
    let Some([user, server, resource]) = parts.as_deref() else {
        return Err("an address is not a tuple of three texts".to_owned());
    };
    let at = if user.is_empty() { "" } else { "@" };
    let slash = if resource.is_empty() { "" } else { "/" };
    Ok([*user, at, *server, slash, *resource].concat())
}

/// The values of a form's field for an option of a room or a node.
fn field_values(term: &Term) -> Option<Vec<String>> {
    let value = |term: &Term| match term {
        Term::Atom(name) if name == "true" => Some("1".to_owned()),
        Term::Atom(name) if name == "false" => Some("0".to_owned()),
        other => other.text().map(str::to_owned),
    };
    match term {
        Term::List(terms) => terms.iter().map(value).collect(),
        single => Some(vec![value(single)?]),
    }
}

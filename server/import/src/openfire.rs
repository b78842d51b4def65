//! Reads an SQL dump of Openfire 4 or 5, or the script of its embedded database.
//!
//! The dump is read twice. The *first pass* saves the rows that other rows refer to, such as the domain and the rooms' names, in a
//! temporary database (`JoinBuffer`). The *second pass* emits the records.

mod accounts;
mod contacts;
mod lobs;
mod messages;
mod passwords;
mod pep;
mod rooms;
mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::time::UNIX_EPOCH;

use eider_xmpp::Element;

use crate::dump::{Dump, Row};
use crate::group_rooms::Group;
use crate::join_buffer::JoinBuffer;
use crate::record::{Kind, Owner, Record};
use crate::sink::{Error, Failure, Outcome, Place, Sink, Source};

/// Reads the dump at `source.path`.
///
/// # Errors
/// The dump is unreadable or truncated, it does not name its domain, or the sink fails.
pub fn read(source: &Source, sink: &mut dyn Sink) -> Result<(), Error> {
    let dump = Dump::open(&source.path)?;
    let modified = source.path.metadata().and_then(|file| file.modified());
    let age = modified
        .ok()
        .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    let mut reader = Reader {
        source,
        sink,
        held: JoinBuffer::new()?,
        line: 0,
        host: String::new(),
        dumped_at: age
            .and_then(|age| age.as_micros().try_into().ok())
            .unwrap_or(0),
        properties: BTreeMap::new(),
        passwords: passwords::Passwords::default(),
        groups: BTreeMap::new(),
        served_since: BTreeMap::new(),
    };
    let mut first: Vec<&str> = tables::LOOKUPS
        .iter()
        .map(|held| table_of(held.0))
        .collect();
    first.extend(["ofproperty", "ofmucconversationlog", "ofmucmember"]);
    let tables = reader.pass(&dump, &first, Reader::collect)?;
    reader.prepare(&tables)?;
    let mut seen = BTreeSet::new();
    reader.pass(&dump, &[], |reader, row| {
        if !seen.contains(row.table()) {
            seen.insert(row.table().to_owned());
            reader.check_columns(row)?;
        }
        tables::find(row.table()).map_or(Ok(()), |table| (table.read)(reader, row))
    })?;
    reader.link_rooms()?;
    reader.keep_logs_private()?;
    reader.line = 0;
    dump.warnings()
        .iter()
        .try_for_each(|text| reader.warn(text))
}

struct Reader<'a> {
    source: &'a Source,
    sink: &'a mut dyn Sink,
    /// The rows saved for lookups: those of `tables::LOOKUPS`, `logged` (see `messages`) and four more (see `rooms`).
    held: JoinBuffer,
    /// The line of the current row, or 0 for reports about the whole dump.
    line: u64,
    /// Openfire's domain. Empty during the first pass.
    host: String,
    /// The dump file's modification time, which decides whether a temporary account lockout is in force.
    dumped_at: i64,
    /// The values from `ofProperty` that the import needs.
    properties: BTreeMap<&'static str, String>,
    passwords: passwords::Passwords,
    /// The groups that become shared groups, by their `groupname`.
    groups: BTreeMap<String, Group<'a>>,
    /// For each room, the time of the first message that the monitoring plugin served, or `i64::MAX` if it served none.
    served_since: BTreeMap<Owner, i64>,
}

impl<'a> Reader<'a> {
    /// Visits the rows of the `wanted` tables, or of all if none is given, and returns all table names. Each of the two passes
    /// counts as half of the progress.
    fn pass(
        &mut self,
        dump: &Dump,
        wanted: &[&str],
        mut visit: impl FnMut(&mut Self, &Row) -> Outcome,
    ) -> Result<BTreeSet<String>, Error> {
        // This fails if the dump has Openfire's tables in several databases or schemas.
        let mut rows = dump
            .rows(wanted)?
            .of_one_database(|name| tables::find(name).is_some());
        let mut counted = 0;
        while let Some(row) = rows.next().transpose()? {
            self.source.progress.add(rows.position() / 2 - counted);
            counted = rows.position() / 2;
            self.line = row.line();
            match visit(self, &row) {
                Ok(()) => {}
                // The second pass reports this row, once the host is known.
                Err(Failure::Skipped(_)) if self.host.is_empty() => {}
                Err(Failure::Skipped(reason)) => {
                    let kind = tables::find(row.table()).map_or(Kind::Other, |table| table.kind);
                    // For nodes and items, `serviceID` is an account's address or the name of a service.
                    let column = match kind {
                        Kind::Node | Kind::Item => "serviceid",
                        _ => "username",
                    };
                    let name = optional(&row, column).unwrap_or_default();
                    let owner = Owner::account(name.split('@').next().unwrap_or(name), &self.host);
                    self.sink.skip_of(self.place(), &owner, kind, &reason)?;
                }
                Err(Failure::Fatal(error)) => return Err(error),
            }
        }
        self.source.progress.add(rows.position() / 2 - counted);
        Ok(rows.tables().clone())
    }

    /// Handles a row in the first pass: saves the properties, password samples and rows that the second pass looks up.
    fn collect(&mut self, row: &Row) -> Outcome {
        const PROPERTIES: [&str; 8] = [
            "xmpp.domain",
            "xmpp.server.socket.active",
            "xmpp.server.permission",
            "passwordKey",
            "provider.auth.className",
            "conversation.roomArchiving",
            "conversation.roomsArchived",
            "conversation.maxRetrievable",
        ];
        match row.table() {
            "ofproperty" => {
                let name = row.text("name")?;
                if let Some(name) = PROPERTIES.into_iter().find(|known| *known == name) {
                    self.properties
                        .insert(name, row.text("propvalue")?.to_owned());
                }
            }
            // `prepare` tests the password key on these samples.
            "ofuser" => self.passwords.sample(optional(row, "encryptedpassword")?),
            "ofmucconversationlog" => self.hold_logged(row)?,
            "ofmucmember" => self.hold_member(row)?,
            _ => {}
        }
        for (name, key, columns) in tables::LOOKUPS
            .iter()
            .filter(|held| table_of(held.0) == row.table())
        {
            let text = |columns: &'static str| {
                let values = columns.split(' ').map(|column| optional(row, column));
                values.collect::<Result<Vec<_>, _>>()
            };
            self.held
                .add(name, &text(key)?.join("\n"), row.line(), &text(columns)?)?;
        }
        Ok(())
    }

    /// Runs between the two passes: determines the host and the password key, and warns about data that the dump lacks.
    fn prepare(&mut self, tables: &BTreeSet<String>) -> Result<(), Error> {
        self.line = 0;
        let domain = self
            .properties
            .get("xmpp.domain")
            .or(self.source.host.as_ref());
        let domain = domain.map(|name| name.trim().to_lowercase());
        self.host = domain
            .filter(|name| !name.is_empty())
            .ok_or(Error::HostNeeded)?;
        if self.was_closed() {
            self.sink.federation(&self.host, false);
        }
        if !self
            .passwords
            .choose_key(self.properties.get("passwordKey"))
        {
            self.warn("the passwords cannot be decrypted with the property passwordKey, so only SCRAM keys are imported")?;
        }
        let provider = self.properties.get("provider.auth.className");
        if provider.is_some_and(|class| !class.ends_with(".DefaultAuthProvider")) {
            self.warn(
                "Openfire used an external source of accounts, such as LDAP. Users who are not in ofUser are imported only if that \
                 source is configured as the host's account source before the import",
            )?;
        }
        for (table, kind) in tables::EXPECTED {
            if !tables.contains(&table.to_lowercase()) {
                self.warn(&format!(
                    "the dump has no table {table}, so it has no {}",
                    kind.label()
                ))?;
            }
        }
        for (table, kinds) in tables::COMPLETE_IF_PRESENT {
            if tables.contains(table) {
                self.sink.covers(&Owner::host(&self.host), kinds)?;
            }
        }
        // While it runs, the embedded database appends its changes to `openfire.log`, not to `openfire.script`.
        let log = self.source.path.with_extension("log");
        let is_script = self
            .source
            .path
            .extension()
            .is_some_and(|ending| ending == "script");
        if is_script && log.metadata().is_ok_and(|file| file.len() > 0) {
            self.warn("the latest changes are only in the .log file beside the script. Stop Openfire, and import again")?;
        }
        Ok(())
    }

    /// Whether Openfire did not federate, or only with the servers on its allowlist. It reads any value but `true` as false.
    fn was_closed(&self) -> bool {
        let property = |name: &str| self.properties.get(name).map(|text| text.trim());
        property("xmpp.server.socket.active").is_some_and(|text| !text.eq_ignore_ascii_case("true"))
            || property("xmpp.server.permission") == Some("whitelist")
    }

    fn check_columns(&mut self, row: &Row) -> Result<(), Error> {
        let name = row.table();
        let Some(table) = tables::find(name) else {
            if tables::IGNORED.split(' ').any(|known| known == name) {
                return Ok(());
            }
            return self.warn(&format!("the table {name} is not imported"));
        };
        for column in row.columns() {
            if !table.columns.split(' ').any(|known| known == column) {
                self.warn(&format!(
                    "the column {name}.{column} is unknown, and is ignored"
                ))?;
            }
        }
        Ok(())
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

    fn skip(&mut self, kind: Kind, reason: &str) -> Result<(), Error> {
        self.sink.skip(self.place(), &self.host, kind, reason)
    }

    fn warn(&mut self, text: &str) -> Result<(), Error> {
        self.sink.warn(self.place(), text)
    }

    fn user(&self, row: &Row) -> Result<Owner, String> {
        Ok(Owner::account(row.text("username")?, &self.host))
    }

    /// The local account with this bare JID.
    fn local(&self, jid: &str) -> Option<Owner> {
        let (name, host) = jid.split_once('@')?;
        host.eq_ignore_ascii_case(&self.host)
            .then(|| Owner::account(name, &self.host))
    }

    /// The first value of each row that the first pass held under this key.
    fn held_values(&self, name: &str, key: &str) -> Result<Vec<String>, Error> {
        let rows = self.held.with_key(name, key)?;
        Ok(rows
            .iter()
            .map(|row| row.values::<1>()[0].to_owned())
            .collect())
    }
}

/// The table of an entry in `tables::LOOKUPS`. The entry's name is `TABLE`, or `TABLE by COLUMN` if the table has a second key.
fn table_of(held: &str) -> &str {
    held.split(' ').next().unwrap_or(held)
}

fn optional<'r>(row: &'r Row, column: &str) -> Result<&'r str, String> {
    Ok(row.optional_text(column)?.unwrap_or_default())
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// Reads a time as microseconds. Openfire stores milliseconds, and 0 for none.
fn time(row: &Row, column: &str) -> Result<Option<i64>, String> {
    let millis = row.optional_integer(column)?;
    Ok(millis
        .filter(|millis| *millis > 0)
        .map(|millis| millis.saturating_mul(1000)))
}

/// Parses stored XML. Openfire stores stanzas with no namespace, an empty one, or `jabber:server`; all become `jabber:client`.
fn parse(xml: &str) -> Result<Element, String> {
    let mut xml = xml.trim();
    if xml.starts_with("<?xml") {
        xml = xml
            .split_once("?>")
            .map_or(xml, |(_, rest)| rest.trim_start());
    }
    let (tag, content) = xml.split_once('>').ok_or("it has no XML")?;
    let (mut tag, mut content) = (tag.to_owned(), content.to_owned());
    if tag.starts_with("<message") || tag.starts_with("<presence") {
        for namespace in [r#" xmlns="""#, r#" xmlns="jabber:server""#] {
            tag = tag.replace(namespace, "");
            for child in ["<body", "<subject", "<thread", "<status"] {
                content = content.replace(&format!("{child}{namespace}"), child);
            }
        }
    }
    Element::parse_stored(format!("{tag}>{content}"))
        .map_err(|error| format!("its XML is invalid: {error}"))
}

/// The element with a declaration of its namespace.
fn standalone(element: &Element) -> String {
    let mut xml = String::new();
    element.write(&mut xml, "");
    xml
}

//! Reads SQL storage: the tables `prosody` and `prosodyarchive`, or Metronome's `metronome`.

use std::path::Path;
use std::rc::Rc;

use rusqlite::params;
use serde_json::Value as Json;

use super::{Entry, ReadLocation, Reader, scratch_error, stanzas, stores, time};
use crate::dump::{Dump, Row};
use crate::lua::Value;
use crate::{Error, Kind, Place};

/// The rows of one user in one store, which are one Lua table.
struct Table {
    host: String,
    store: String,
    user: String,
    line: u64,
    entries: Vec<(Value, Value)>,
}

impl Reader<'_> {
    /// Reads the stores that are Lua tables. Each key of a table is one row, in any order, so the rows are sorted first.
    pub(super) fn database_tables(&mut self, dump: &Dump) -> Result<(), Error> {
        let file = dump.path();
        let scratch = Rc::clone(&self.scratch);
        let insert = scratch.prepare("INSERT INTO entry VALUES (?, ?, ?, ?, ?, ?, ?)");
        let mut insert = insert.map_err(scratch_error)?;
        self.each_row(dump, &["prosody", "metronome"], &mut |reader, at, row| {
            reader.is_metronome = row.table() == "metronome";
            let text = |column| row.optional_text(column).ok().flatten().unwrap_or_default();
            let value = row.bytes("value").unwrap_or_default();
            let (line, key, kind) = (at.place.line as i64, text("key"), text("type"));
            let values = params![at.host, at.store, at.user, line, key, kind, value];
            insert.execute(values).map(drop).map_err(scratch_error)
        })?;
        let select = scratch.prepare("SELECT * FROM entry ORDER BY host, store, user, line");
        let mut select = select.map_err(scratch_error)?;
        let rows = select.query_map([], |row| {
            let table = Table {
                host: row.get(0)?,
                store: row.get(1)?,
                user: row.get(2)?,
                line: row.get::<_, i64>(3)? as u64,
                entries: Vec::new(),
            };
            let (key, kind): (String, String) = (row.get(4)?, row.get(5)?);
            Ok((table, key, value(&kind, row.get(6)?)))
        });
        let mut current: Option<Table> = None;
        for row in rows.map_err(scratch_error)? {
            let (next, key, value) = row.map_err(scratch_error)?;
            let differs = |t: &mut Table| {
                (&t.host, &t.store, &t.user) != (&next.host, &next.store, &next.user)
            };
            self.finish_table(file, current.take_if(differs))?;
            let line = next.line;
            let table = current.get_or_insert(next);
            match value {
                // Entries without a string key share one row.
                Ok(Value::Table(entries)) if key.is_empty() => table.entries.extend(entries),
                Ok(value) => table.entries.push((Value::from(&*key), value)),
                Err(reason) => {
                    let (place, kind) = (Place { file, line }, stores::kind(&table.store));
                    let at = ReadLocation {
                        host: &table.host,
                        store: &table.store,
                        user: &table.user,
                        place,
                    };
                    self.skip(at, kind, &reason)?;
                    // Without one of its rows, a disabled account might be enabled, or a private room open. A `Nil` key marks the
                    // table as incomplete.
                    if matches!(kind, Kind::Account | Kind::Room) {
                        table.entries.insert(0, (Value::Nil, Value::Nil));
                    }
                }
            }
        }
        self.finish_table(file, current)
    }

    fn finish_table(&mut self, file: &Path, table: Option<Table>) -> Result<(), Error> {
        let is_whole = |table: &Table| table.entries.first().is_some_and(|e| e.0 != Value::Nil);
        let Some(table) = table.filter(is_whole) else {
            return Ok(());
        };
        let line = table.line;
        let at = ReadLocation {
            host: &table.host,
            store: &table.store,
            user: &table.user,
            place: Place { file, line },
        };
        self.table(at, &Value::Table(table.entries))
    }

    pub(super) fn database_archives(&mut self, dump: &Dump) -> Result<(), Error> {
        self.each_row(dump, &["prosodyarchive"], &mut |reader, at, row| {
            reader.entry(at, entry(row))
        })?;
        let file = dump.path();
        for warning in dump.warnings() {
            self.sink.warn(Place { file, line: 0 }, &warning)?;
        }
        Ok(())
    }

    /// Visits the rows of imported stores in these tables. It is called twice, so each call counts as half of the progress.
    fn each_row(&mut self, dump: &Dump, tables: &[&str], read: ReadRow<'_>) -> Result<(), Error> {
        let file = dump.path();
        // This fails if the dump has these tables in several databases or schemas.
        let (mut rows, mut counted) = (dump.rows(tables)?.of_one_database(|_| true), 0);
        let mut last = (String::new(), String::new());
        while let Some(row) = rows.next() {
            let row = row?;
            let position = (rows.position() / 2).max(counted);
            self.source.progress.add(position - counted);
            counted = position;
            let line = row.line();
            let at = match at(&row, Place { file, line }) {
                Ok(at) => at,
                Err(reason) => {
                    let place = Place { file, line };
                    self.sink.skip(place, "", Kind::Other, &reason)?;
                    continue;
                }
            };
            // Record which stores the database has, so that their leftover files are ignored. `last` avoids repeated inserts.
            if (&*last.0, &*last.1) != (at.host, at.store) {
                last = (at.host.to_owned(), at.store.to_owned());
                self.in_database.insert(last.clone());
            }
            if self.is_wanted(at)? {
                read(self, at, &row)?;
            }
        }
        Ok(())
    }
}

type ReadRow<'a> = &'a mut dyn FnMut(&mut Reader<'_>, ReadLocation<'_>, &Row) -> Result<(), Error>;

fn at<'a>(row: &'a Row, place: Place<'a>) -> Result<ReadLocation<'a>, String> {
    Ok(ReadLocation {
        host: row.text("host")?,
        store: row.text("store")?,
        user: row.optional_text("user")?.unwrap_or_default(),
        place,
    })
}

fn entry(row: &Row) -> Result<Entry, String> {
    let mut at = time(&Value::from(row.text("when")?)).ok_or("its time is invalid")?;
    // Most times are whole seconds, and PostgreSQL dumps rows in any order. Add `sort_id` to keep the order within a second.
    if at % 1_000_000 == 0 {
        let order = row.optional_integer("sort_id")?.unwrap_or_default();
        at += order.rem_euclid(1_000_000);
    }
    let text = row.bytes("value")?;
    Ok(Entry {
        key: row.optional_text("key")?.map(str::to_owned),
        at,
        with: row.optional_text("with")?.map(str::to_owned),
        element: match row.text("type")? {
            "xml" => stanzas::parse(text)?,
            kind => stanzas::element(&value(kind, text.to_vec())?)?,
        },
    })
}

/// Converts a row's `value` column according to its `type`.
fn value(kind: &str, text: Vec<u8>) -> Result<Value, String> {
    match kind {
        "string" | "number" => Ok(Value::Bytes(text)),
        "boolean" => Ok(Value::Bool(text == b"true")),
        // `stanzas::element` parses the text that it finds under the key `false`.
        "xml" => Ok(Value::Table(vec![(Value::Bool(false), Value::Bytes(text))])),
        "json" => match serde_json::from_slice(&text) {
            Ok(json) => Ok(from_json(json)),
            Err(error) => Err(format!("its JSON is invalid: {error}")),
        },
        _ => Err(format!("its value has the unknown type {kind:?}")),
    }
}

/// Converts JSON to a Lua value. Prosody puts a mixed table's numbered entries in `__array`, and its other pairs in `__hash`.
fn from_json(json: Json) -> Value {
    let numbered = |values: Vec<Json>| {
        let values = (1u32..).zip(values);
        values.map(|(index, value)| (Value::Number(index.into()), from_json(value)))
    };
    match json {
        Json::Null => Value::Nil,
        Json::Bool(value) => Value::Bool(value),
        Json::Number(number) => number.as_f64().map_or(Value::Nil, Value::Number),
        Json::String(text) => Value::Bytes(text.into_bytes()),
        Json::Array(values) => Value::Table(numbered(values).collect()),
        Json::Object(fields) => {
            let mut entries = Vec::new();
            for (name, value) in fields {
                match (&*name, value) {
                    ("__array", Json::Array(values)) => entries.extend(numbered(values)),
                    ("__hash", Json::Array(values)) => {
                        let mut values = values.into_iter().map(from_json);
                        entries.extend(std::iter::from_fn(|| values.next().zip(values.next())));
                    }
                    (_, value) => entries.push((Value::from(&*name), from_json(value))),
                }
            }
            Value::Table(entries)
        }
    }
}

//! The rows of an SQLite file, which is never written, even while its server is running.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags};

use super::charset::Charset;
use super::literal::too_large;
use super::row::{Row, Table, Value};
use super::{MAX_ROW_BYTES, MAX_TABLES, Step};

/// Each query reads this much, so that a running server waits only briefly for the lock.
const PAGE_ROWS: usize = 500;
const PAGE_BYTES: usize = 1 << 20;

pub(super) struct Tables {
    connection: Connection,
    charset: Arc<Charset>,
    /// The names of all tables in lower case, wanted or not.
    pub all: BTreeSet<String>,
    /// The wanted tables that have not been finished, and whether they lack a rowid.
    remaining: VecDeque<(String, bool)>,
    /// Where the next page starts: a rowid, or an offset.
    start: Option<i64>,
    /// How many rows of the current table have been read. Without a rowid, it is the offset and the line number.
    number: u64,
    page: VecDeque<Row>,
    /// The size of the values read so far. Compared with `size`, that of the file, it estimates the progress.
    bytes_read: u64,
    size: u64,
}

impl Tables {
    pub fn open(
        path: &Path,
        size: u64,
        wanted: Option<&[String]>,
        charset: Arc<Charset>,
    ) -> Result<Self, String> {
        let connection = connect(path)?;
        let mut remaining = list(&connection).map_err(describe)?;
        let all = remaining
            .iter()
            .map(|(name, _)| name.to_lowercase())
            .collect();
        remaining
            .retain(|(name, _)| wanted.is_none_or(|names| names.contains(&name.to_lowercase())));
        Ok(Self {
            connection,
            charset,
            all,
            remaining,
            start: None,
            number: 0,
            page: VecDeque::new(),
            bytes_read: 0,
            size,
        })
    }

    pub fn position(&self) -> u64 {
        if self.remaining.is_empty() {
            self.size
        } else {
            self.bytes_read.min(self.size)
        }
    }

    pub fn step(&mut self) -> Result<Step, String> {
        if let Some(row) = self.page.pop_front() {
            return Ok(Step::Row(row));
        }
        let Some((name, without_rowid)) = self.remaining.front().cloned() else {
            return Ok(Step::End);
        };
        self.start = self.read_page(&name, without_rowid).map_err(describe)?;
        if self.start.is_none() {
            self.remaining.pop_front();
            self.number = 0;
        }
        Ok(Step::Other)
    }

    /// Reads the next page of a table's rows. Returns where the following page starts, if there are more rows.
    fn read_page(&mut self, name: &str, without_rowid: bool) -> rusqlite::Result<Option<i64>> {
        let quoted = name.replace('"', "\"\"");
        // The first column is the rowid, or a dummy that keeps the other columns in the same places.
        let (query, first) = if without_rowid {
            (
                format!("SELECT 0, * FROM \"{quoted}\" LIMIT -1 OFFSET ?1"),
                0,
            )
        } else {
            let query =
                format!("SELECT _rowid_, * FROM \"{quoted}\" WHERE _rowid_ >= ?1 ORDER BY 1");
            (query, i64::MIN)
        };
        let mut statement = self.connection.prepare(&query)?;
        let columns = statement.column_names().skip(1);
        let table = Arc::new(Table {
            name: name.to_lowercase(),
            columns: columns.map(str::to_lowercase).collect(),
            binary: Vec::new(),
        });
        let mut rows = statement.query([self.start.unwrap_or(first)])?;
        let mut page_bytes = 0;
        while let Some(row) = rows.next()? {
            if self.page.len() == PAGE_ROWS || page_bytes > PAGE_BYTES {
                let offset = self.number.cast_signed();
                return Ok(Some(if without_rowid { offset } else { row.get(0)? }));
            }
            self.number += 1;
            let line = if without_rowid {
                self.number
            } else {
                row.get::<_, i64>(0)?.unsigned_abs()
            };
            let values = (1..=table.columns.len()).map(|at| row.get_ref(at));
            let values = values.collect::<rusqlite::Result<Vec<_>>>()?;
            let size: usize = values
                .iter()
                .map(|value| value.as_bytes().map_or(8, <[u8]>::len))
                .sum();
            page_bytes += size;
            self.bytes_read += size as u64;
            let convert = |value| match value {
                ValueRef::Null => Value::Null,
                ValueRef::Integer(number) => Value::Text(number.to_string()),
                ValueRef::Real(number) => Value::Text(number.to_string()),
                ValueRef::Text(text) => self.charset.value(text.to_vec(), false, line),
                ValueRef::Blob(bytes) => Value::Binary(bytes.to_vec()),
            };
            let values = (size <= MAX_ROW_BYTES).then(|| values.into_iter().map(convert).collect());
            let row = Row::new(&table, line, values.ok_or_else(too_large));
            self.page.push_back(row);
        }
        Ok(None)
    }
}

fn describe(error: rusqlite::Error) -> String {
    format!(
        "cannot read the SQLite file: {error}. If it is a copy, make it again with `sqlite3 FILE \
         '.backup COPY'`"
    )
}

/// Lists the ordinary tables, and whether each lacks a rowid. Views and virtual tables would run SQL that the file defines.
fn list(connection: &Connection) -> rusqlite::Result<VecDeque<(String, bool)>> {
    let mut statement = connection.prepare(&format!(
        "SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND type = 'table' \
         AND name NOT LIKE 'sqlite^_%' ESCAPE '^' ORDER BY name LIMIT {MAX_TABLES}"
    ))?;
    let tables = statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
    tables.collect()
}

/// Opens the file without writing anything. Even a read-only connection would create `-wal` and `-shm` files beside a database in
/// WAL mode. The options below prevent that, and still read the changes that are only in the WAL.
fn connect(path: &Path) -> Result<Connection, String> {
    let mut header = [0; 20];
    let path = path
        .canonicalize()
        .and_then(|path| {
            std::fs::File::open(&path)?
                .read_exact(&mut header)
                .map(|()| path)
        })
        .map_err(|error| format!("cannot read the SQLite file: {error}"))?;
    let exists = |suffix: &str| {
        let mut name = path.clone().into_os_string();
        name.push(suffix);
        Path::new(&name).exists()
    };
    // Byte 18 is the file format's write version: 1 for a rollback journal, 2 for WAL.
    let is_wal = header[18] == 2;
    // Without the WAL index (`-shm`), no server is running. An exclusive connection builds its own index in memory.
    let is_copy_with_wal = is_wal && exists("-wal") && !exists("-shm");
    let mut uri = String::from("file:");
    for byte in path.as_os_str().as_bytes() {
        let _ = write!(uri, "%{byte:02x}");
    }
    uri.push_str(match (is_wal, exists("-wal")) {
        // No file locks: the exclusive lock cannot be taken on a file that is open only for reading.
        _ if is_copy_with_wal => "?vfs=unix-none",
        // A server may be running. Use its WAL index without writing to it.
        (true, true) => "?readonly_shm=1",
        // Without a WAL, the file is complete and no server has it open.
        (true, false) => "?immutable=1",
        (false, _) => "",
    });
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
    let connection = Connection::open_with_flags(uri, flags).map_err(describe)?;
    let locking = if is_copy_with_wal {
        "EXCLUSIVE"
    } else {
        "NORMAL"
    };
    let pragmas = format!("PRAGMA locking_mode = {locking}; PRAGMA trusted_schema = OFF");
    let no_checkpoint = rusqlite::config::DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE;
    connection
        .set_db_config(no_checkpoint, true)
        .map_err(describe)?;
    connection.execute_batch(&pragmas).map_err(describe)?;
    Ok(connection)
}

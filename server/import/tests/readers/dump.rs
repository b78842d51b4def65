//! SQL dumps and SQLite files. The examples in `tests/fuzz/dump` were written by the real tools, from one table.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use eider_import::dump::{Dump, MAX_ROW_BYTES, Row, is_dump};

const NOTES: [Option<&str>; 5] = [
    Some("it's \"quoted\"; (really) -- not /* a comment */"),
    Some("two\nlines\r\nand\ta tab"),
    Some("back\\slash \\n \\u0041 \\"),
    Some("Grüße 😀"),
    None,
];
const BLOB: &[u8] = b"\x00\x01'\\\xff";

/// A directory that is removed when the test ends.
pub struct Scratch(pub PathBuf);

impl Scratch {
    pub fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("eider-dump-{name}-{}", std::process::id()));
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.0.join(name);
        fs::write(&path, content).unwrap();
        path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn example(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../tests/fuzz/dump")
        .join(name)
}

fn rows(path: &Path) -> Result<(Vec<Row>, String), String> {
    let dump = Dump::open(path).map_err(|error| error.to_string())?;
    let rows: Result<_, _> = dump.rows(&["notes"]).unwrap().collect();
    Ok((
        rows.map_err(|error| error.to_string())?,
        dump.warnings().join("\n"),
    ))
}

fn assert_notes(path: &Path, what: &str) {
    assert!(is_dump(path), "{what}");
    let (rows, warnings) = rows(path).unwrap();
    let notes: Vec<_> = rows
        .iter()
        .map(|row| row.optional_text("key").unwrap())
        .collect();
    assert_eq!(notes, NOTES, "{what}");
    assert_eq!(rows[0].integer("id"), Ok(-1), "{what}");
    assert_eq!(rows[0].bytes("data"), Ok(BLOB), "{what}");
    assert_eq!(
        (rows[0].boolean("flag"), rows[1].boolean("flag")),
        (Ok(true), Ok(false)),
        "{what}"
    );
    assert_eq!(warnings, "", "{what}");
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn every_tool_and_encoding_gives_the_same_rows() {
    let scratch = Scratch::new("forms");
    for name in [
        "pg-copy",
        "pg-inserts",
        "pg-column-inserts",
        "mariadb",
        "mariadb-hex",
        "sqlite-replace",
        "sqlite-unistr",
        "hsqldb",
    ] {
        assert_notes(&example(name), name);
        let bytes = fs::read(example(name)).unwrap();
        let crlf = bytes
            .split(|byte| *byte == b'\n')
            .collect::<Vec<_>>()
            .join(&b"\r\n"[..]);
        let mut forms = vec![
            ("gzip", gzip(&bytes)),
            ("BOM", [b"\xef\xbb\xbf", &bytes[..]].concat()),
            ("CRLF", crlf.clone()),
        ];
        if let Ok(text) = String::from_utf8(crlf) {
            let units = [0xfeff].into_iter().chain(text.encode_utf16());
            forms.push(("UTF-16", units.flat_map(u16::to_le_bytes).collect()));
        }
        for (form, content) in forms {
            assert_notes(
                &scratch.write("dump", content),
                &format!("{name} with {form}"),
            );
        }
    }
}

#[test]
fn a_dump_that_is_cut_after_its_first_row_is_refused() {
    let scratch = Scratch::new("cut");
    for (name, trailer) in [
        ("pg-copy", "dump complete"),
        ("pg-inserts", "dump complete"),
        ("mariadb-hex", "Dump completed"),
        ("sqlite-replace", "COMMIT"),
    ] {
        let text = fs::read_to_string(example(name)).unwrap();
        for end in text.find("quoted").unwrap()..text.find(trailer).unwrap() {
            let result = rows(&scratch.write("dump", &text.as_bytes()[..end]));
            let error = result
                .err()
                .unwrap_or_else(|| panic!("{name} passes with {end} bytes"));
            assert!(
                error.contains("truncated"),
                "{name} with {end} bytes: {error}"
            );
        }
        let packed = gzip(text.as_bytes());
        let error = rows(&scratch.write("dump", &packed[..packed.len() - 4])).unwrap_err();
        assert!(error.contains("truncated"), "{error}");
    }
}

#[test]
fn export2sql_is_read_with_either_kind_of_escaping() {
    let scratch = Scratch::new("export2sql");
    for literal in [r#"a\\n \"b\" it''s"#, r#"a\n "b" it''s"#] {
        let text = format!(
            "-- \n-- Mnesia table: notes\n--\ndelete from notes where key=';';update notes set flag=0;\
             INSERT INTO notes(key, flag) VALUES ('{literal}', CAST(1 as boolean));\n"
        );
        let (rows, _) = rows(&scratch.write("dump", text)).unwrap();
        assert_eq!(rows.len(), 1);
        assert_eq!(rows[0].text("key"), Ok(r#"a\n "b" it's"#));
        assert_eq!((rows[0].line(), rows[0].boolean("flag")), (4, Ok(true)));
    }
}

#[test]
fn a_bad_row_names_its_cause_and_the_next_is_read() {
    let scratch = Scratch::new("rows");
    let (large, open, close) = (
        "x".repeat(MAX_ROW_BYTES + 1),
        "(".repeat(99),
        ")".repeat(99),
    );
    let text = format!(
        "INSERT INTO notes (id) VALUES\n(1, 2),\n(now()),\n('{large}'),\n({open}1{close}),\n('many'),\n(4096.0),\n(4.096e+03);"
    );
    let (rows, _) = rows(&scratch.write("dump", text)).unwrap();
    let causes = [
        "2 values for 1 columns",
        "expression",
        "16 MiB",
        "expression",
        "whole number",
    ];
    for (row, cause) in rows.iter().zip(causes) {
        assert!(row.integer("id").unwrap_err().contains(cause), "{cause}");
    }
    assert_eq!(
        (rows[5].integer("id"), rows[6].integer("id")),
        (Ok(4096), Ok(4096))
    );
    assert_eq!(rows[6].line(), 8);
}

#[test]
fn other_character_sets_are_converted_or_reported() {
    let scratch = Scratch::new("charsets");
    let read = |start: &str, values: &[u8]| {
        let text = [
            start.as_bytes(),
            b"INSERT INTO notes (`key`) VALUES ",
            values,
            b";",
        ]
        .concat();
        let (rows, warnings) = rows(&scratch.write("dump", text))?;
        Ok::<_, String>((rows[0].text("key")?.to_owned(), warnings))
    };
    for (start, values, text, warning) in [
        ("", &b"('Gr\xfc\xdfe \x80')"[..], "Grüße €", "Latin-1"),
        (
            "",
            "('GrÃ¼ÃŸe ðŸ˜€'), ('Ã©')".as_bytes(),
            "Grüße 😀",
            "twice",
        ),
        (
            "/*!40101 SET NAMES utf8 */;",
            b"('hi ?')",
            "hi ?",
            "utf8mb4",
        ),
        (
            "/*!40101 SET NAMES utf8mb4 */;",
            b"('hi ????')",
            "hi ????",
            "Emoji",
        ),
        ("", "('Gr├╝├ƒe')".as_bytes(), "Gr├╝├ƒe", "PowerShell"),
    ] {
        let (found, warnings) = read(start, values).unwrap();
        assert_eq!(found, text);
        assert!(warnings.contains(warning), "{text}: {warnings}");
    }
    assert_eq!(
        read("", "('Gruß…'), ('Grüße')".as_bytes()),
        Ok(("Gruß…".to_owned(), String::new()))
    );
    assert!(
        read("SET client_encoding = 'KOI8R';", b"('a')")
            .unwrap_err()
            .contains("--encoding=UTF8")
    );
}

#[test]
fn unusable_files_name_the_remedy() {
    let scratch = Scratch::new("remedy");
    for (content, remedy) in [
        (&b"PGDMP\x01\x0e\x00"[..], "pg_restore --file=dump.sql"),
        (b"--\r-- PostgreSQL database dump\r--\r", "CR alone"),
        (b"COPY notes (id) FROM stdin; \n1 \n\\. \n", "trailing"),
        (
            b"BEGIN; stray\nINSERT INTO notes (id) VALUES (1);",
            "Remove the text",
        ),
        (
            b"BEGIN; INSERT\xc2\xa0INTO\xc2\xa0t\xc2\xa0VALUES(1);",
            "damaged",
        ),
        (b"\xfd7zXZ\0\0", "unxz"),
        (b"INSERT INTO `notes` VALUES (1);", "--no-create-info"),
    ] {
        let path = scratch.write("dump", content);
        assert!(is_dump(&path));
        assert!(rows(&path).unwrap_err().contains(remedy), "{remedy}");
    }
    assert!(!is_dump(
        &scratch.write("dump", "<server-data xmlns='urn:xmpp:pie:0'/>")
    ));
}

#[test]
fn tables_are_found_without_their_rows() {
    for name in ["pg-copy", "mariadb", "sqlite-replace", "hsqldb"] {
        let dump = Dump::open(&example(name)).unwrap();
        assert!(dump.find_table(&["audit"]).unwrap().is_some(), "{name}");
        assert_eq!(
            dump.find_table(&["users", "notes"]).unwrap().as_deref(),
            Some("notes")
        );
        assert_eq!(dump.find_table(&["users"]).unwrap(), None);
        // The only INSERT into this table is in a trigger or a function.
        assert_eq!(dump.rows(&["audit"]).unwrap().count(), 0, "{name}");
    }
}

#[test]
fn an_sqlite_file_is_read_completely_and_left_unchanged() {
    let (live, copy) = (Scratch::new("live ?#%"), Scratch::new("copy"));
    let files = |directory: &Path| {
        let paths = fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let mut files: Vec<_> = paths.map(|path| (fs::read(&path).unwrap(), path)).collect();
        files.sort();
        files
    };
    let check = |directory: &Path| {
        let before = files(directory);
        let (rows, _) = rows(&directory.join("db")).unwrap();
        let ids = rows.iter().map(|row| row.integer("id").unwrap());
        assert!(ids.eq(1..=1200));
        // A running server's index of the WAL is shared memory, in which readers take a slot.
        let kept = |files: Vec<(Vec<u8>, PathBuf)>| {
            files
                .into_iter()
                .map(|(bytes, path)| (!path.ends_with("db-shm")).then_some(bytes))
        };
        assert!(kept(files(directory)).eq(kept(before)));
    };
    let server = rusqlite::Connection::open(live.0.join("db")).unwrap();
    let fill = "PRAGMA journal_mode = WAL; CREATE TABLE Notes (ID REAL);
        WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1200) INSERT INTO Notes SELECT i FROM n";
    server.execute_batch(fill).unwrap();
    check(&live.0);
    for name in ["db", "db-wal"] {
        fs::copy(live.0.join(name), copy.0.join(name)).unwrap();
    }
    check(&copy.0);
    drop(server);
    check(&live.0);
}

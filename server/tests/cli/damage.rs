//! A damaged SQLite file and failing backups: the alerts, `eider check`, and the repair in docs/operate/damaged-database.md.

use std::io::Write as _;
use std::time::{Duration, Instant};

use super::TestDirectory;

/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(120);
const PAGE_BYTES: usize = 4096;
const OLD_BACKUP: &str = "backups/2020-01-01T030000Z.backup";

/// A directory whose server evaluates its alerts quickly, and that has a directory for backups.
fn with_alerts(name: &str, options: &str) -> TestDirectory {
    let dir = TestDirectory::new(name);
    let mut config = std::fs::File::options()
        .append(true)
        .open(&dir.config)
        .unwrap();
    writeln!(
        config,
        "[alerts]\ninterval_seconds = 1\nclear_seconds = 0\n{options}"
    )
    .unwrap();
    std::fs::create_dir(dir.path.join("backups")).unwrap();
    dir
}

fn write_old_backup(dir: &TestDirectory) {
    let file = dir.path.join(OLD_BACKUP);
    dir.json(&["backup", file.to_str().unwrap()], "");
}

fn output(dir: &TestDirectory, arguments: &[&str]) -> String {
    String::from_utf8(dir.eider(arguments, "").stdout).unwrap()
}

fn await_alert(dir: &TestDirectory, name: &str, is_active: bool) {
    let began = Instant::now();
    while output(dir, &["alert", "list"]).contains(name) != is_active {
        assert!(began.elapsed() < TIMEOUT, "{name} is not {is_active}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn scheduled_backup(dir: &TestDirectory, directory: &str) -> bool {
    let directory = dir.path.join(directory);
    let arguments = ["backup", "--keep", "1", directory.to_str().unwrap()];
    dir.eider(&arguments, "").status.success()
}

#[test]
fn damage_is_reported_until_the_file_is_salvaged() {
    let dir = with_alerts("damage", "");
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    write_old_backup(&dir);
    // In the schema, a table's first page follows its type and names. The server does not read this table when it starts.
    let database = dir.path.join("data/eider.sqlite");
    let entry = b"tableprivate_xmlprivate_xml";
    let mut bytes = std::fs::read(&database).unwrap();
    let at = bytes.windows(entry.len()).position(|one| one == entry);
    let page = usize::from(bytes[at.unwrap() + entry.len()]) - 1;
    bytes[page * PAGE_BYTES..][..PAGE_BYTES].fill(0);
    std::fs::write(&database, bytes).unwrap();

    let server = dir.serve();
    assert!(!scheduled_backup(&dir, "backups") && dir.path.join(OLD_BACKUP).exists());
    await_alert(&dir, "database-damaged", true);
    await_alert(&dir, "backup-failed", true);
    assert_eq!(server.terminate(), Some(0));
    let check = || output(&dir, &["check", "--no-dns"]);
    assert!(check().contains("the database is damaged"));
    assert_ne!(dir.failure(&["storage", "verify"], "").0, 0);

    let salvaged = dir.path.join("salvaged.backup");
    let salvaged = salvaged.to_str().unwrap();
    let report = output(&dir, &["storage", "salvage", salvaged]);
    assert!(report.contains("private_xml: damaged pages: 1"), "{report}");
    for name in ["eider.sqlite", "eider.sqlite-wal", "eider.sqlite-shm"] {
        let _ = std::fs::rename(dir.path.join("data").join(name), dir.path.join(name));
    }
    dir.json(&["restore", salvaged], "");

    let _server = dir.serve();
    assert!(!check().contains("the database is damaged:"));
    assert_eq!(
        dir.json(&["user", "list"], "")[0]["account"],
        "anna@localhost"
    );
    assert!(scheduled_backup(&dir, "backups") && !dir.path.join(OLD_BACKUP).exists());
    await_alert(&dir, "database-damaged", false);
    await_alert(&dir, "backup-failed", false);
}

#[test]
fn a_backup_that_never_runs_is_overdue_and_an_empty_one_replaces_none() {
    let options = "thresholds.backup-overdue = 1\nfor_seconds.backup-overdue = 0";
    let dir = with_alerts("overdue", options);
    let _server = dir.serve();
    await_alert(&dir, "backup-overdue", true);
    write_old_backup(&dir);
    assert!(!scheduled_backup(&dir, "backups") && dir.path.join(OLD_BACKUP).exists());
    await_alert(&dir, "backup-failed", true);

    // The empty backup does not count later either.
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    let directory = dir.path.join("backups");
    dir.json(&["backup", "--keep", "2", directory.to_str().unwrap()], "");
    assert!(dir.path.join(OLD_BACKUP).exists());
}

#[test]
fn a_failure_that_a_script_reports_does_not_return_with_a_restore() {
    let dir = with_alerts("reported", "");
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    let server = dir.serve();
    dir.json(&["alert", "backup-failed", "rsync"], "");
    await_alert(&dir, "backup-failed", true);
    write_old_backup(&dir);
    assert_eq!(server.terminate(), Some(0));

    let file = dir.path.join(OLD_BACKUP);
    dir.json(&["restore", "--replace", file.to_str().unwrap()], "");
    let _server = dir.serve();
    // An alert that begins at once shows that the alerts have been evaluated.
    let overdue =
        "[alerts.thresholds]\nbackup-overdue = 1\n[alerts.for_seconds]\nbackup-overdue = 0\n";
    let config = std::fs::read_to_string(&dir.config).unwrap();
    std::fs::write(&dir.config, config + overdue).unwrap();
    dir.json(&["reload"], "");
    await_alert(&dir, "backup-overdue", true);
    assert!(!output(&dir, &["alert", "list"]).contains("backup-failed"));
}

#[test]
fn a_compressed_backup_is_recognised() {
    let dir = TestDirectory::new("compressed");
    let (code, stderr) = dir.failure(&["restore", "-"], [0x1f_u8, 0x8b, 8, 0]);
    assert!(code == 1 && stderr.contains("gzip -dc"), "{stderr}");
}

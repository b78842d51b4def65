//! `eider backup` and `eider restore`: with files and pipes, and with and without uploads.
//!
//! `json` and `failure` run `eider` with these arguments and this standard input. `json` asserts success and returns the output
//! lines. `failure` returns the exit code and standard error: 1 is a general failure, 2 wrong arguments, 3 not found, and 4
//! already exists.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::Value;

use super::TestDirectory;

const UPLOAD: &str = "data/uploads/ab/ab0123456789abcdef0123456789abcd";

#[test]
fn backups_are_written_with_and_without_a_server() {
    let dir = TestDirectory::new("backup");
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    let file = |name: &str| dir.path.join(name).to_string_lossy().into_owned();
    let offline = dir.json(&["backup", &file("offline")], "");
    let server = dir.serve();
    let online = dir.json(&["backup", &file("online")], "");
    for name in ["offline", "online", "data/eider.sqlite"] {
        let mode = dir.path.join(name).metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
    }
    let accounts = |tables: &Value| {
        let tables = tables["tables"].as_array().unwrap().clone();
        tables
            .into_iter()
            .find(|t| t["table"] == "account")
            .unwrap()
    };
    assert_eq!(accounts(&offline[0])["rows"], 1);
    assert_eq!(accounts(&offline[0]), accounts(&online[0]));
    assert_eq!(dir.failure(&["backup", &file("online")], "").0, 4);
    let (code, stderr) = dir.failure(&["restore", &file("online")], "");
    assert_eq!(code, 1);
    assert!(stderr.contains("must be stopped"), "{stderr}");
    assert_eq!(server.terminate(), Some(0));

    let (code, stderr) = dir.failure(&["restore", &file("online")], "");
    assert_eq!(code, 4);
    assert!(stderr.contains("mv "), "{stderr}");
    assert_eq!(dir.failure(&["restore", &file("nothing")], "").0, 3);
    std::fs::remove_dir_all(dir.path.join("data")).unwrap();
    let restored = dir.json(&["restore", &file("online")], "");
    assert_eq!(accounts(&restored[0]), accounts(&online[0]));
    assert_eq!(
        dir.json(&["user", "list"], "")[0]["account"],
        "anna@localhost"
    );
}

/// The names in the data directory that a backup or a restore has left behind.
fn leftovers(dir: &TestDirectory) -> Vec<String> {
    let entries = std::fs::read_dir(dir.path.join("data")).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.contains(".tmp")).collect()
}

fn piped_backup(dir: &TestDirectory, arguments: &[&str]) -> Vec<u8> {
    let output = dir.eider(&[&["backup", "-"], arguments].concat(), "");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && stderr.contains("verified"),
        "{stderr}"
    );
    assert!(leftovers(dir).is_empty());
    output.stdout
}

#[test]
fn a_backup_passes_through_pipes() {
    let source = TestDirectory::new("pipe-source");
    source.json(&["user", "add", "anna@localhost"], "pencil\n");
    let offline = piped_backup(&source, &[]);
    let _server = source.serve();
    for backup in [offline, piped_backup(&source, &[])] {
        let target = TestDirectory::new("pipe-target");
        let (_, stderr) = target.failure(&["restore", "-"], "");
        assert!(stderr.contains("it is empty"), "{stderr}");
        for length in [backup.len() / 2, backup.len() - 1] {
            let (code, stderr) = target.failure(&["restore", "-"], &backup[..length]);
            assert!(code != 0 && stderr.contains("incomplete"), "{stderr}");
        }
        target.json(&["restore", "-"], &backup);
        assert_eq!(
            target.json(&["user", "list"], "")[0]["account"],
            "anna@localhost"
        );
        assert!(leftovers(&target).is_empty());
    }
}

#[test]
fn a_backup_includes_uploads_and_is_refused_if_it_was_cut_short() {
    let source = TestDirectory::new("uploads-source");
    source.json(&["user", "add", "anna@localhost"], "pencil\n");
    let (upload, content) = (source.path.join(UPLOAD), vec![7; 2_048]);
    std::fs::create_dir_all(upload.parent().unwrap()).unwrap();
    std::fs::write(&upload, &content).unwrap();
    std::fs::write(upload.with_extension("0.part"), "incomplete").unwrap();
    // The empty marker file that ties an upload directory to its database. It is backed up, but not counted as an upload.
    let marker = "data/uploads/ma/mark-00000000000000000000000000000001";
    std::fs::create_dir(source.path.join("data/uploads/ma")).unwrap();
    std::fs::write(source.path.join(marker), "").unwrap();
    let file = source.path.join("all.tar");
    let file = file.to_str().unwrap();
    assert_eq!(
        source.json(&["backup", "--uploads", file], "")[0]["uploads"],
        1
    );
    let backup = piped_backup(&source, &["--uploads"]);
    for (name, input) in [(file, &[][..]), ("-", &backup)] {
        let target = TestDirectory::new("uploads-target");
        // Within an upload, right after it, and within the database.
        for length in [1_000, 512 + content.len(), backup.len() / 2] {
            let (code, stderr) = target.failure(&["restore", "-"], &backup[..length]);
            assert!(
                code == 1 && stderr.contains("incomplete"),
                "{length}: {stderr}"
            );
            assert!(!target.path.join("data/eider.sqlite").exists());
        }
        assert_eq!(target.json(&["restore", name], input)[0]["uploads"], 1);
        let restored = target.path.join(UPLOAD);
        assert_eq!(std::fs::read(&restored).unwrap(), content);
        assert_eq!(restored.parent().unwrap().read_dir().unwrap().count(), 1);
        assert!(target.path.join(marker).exists());
        std::fs::remove_file(&restored).unwrap();
        assert_eq!(target.failure(&["restore", name], input).0, 4);
        assert!(!restored.exists());
        assert_eq!(
            target.json(&["user", "list"], "")[0]["account"],
            "anna@localhost"
        );
    }
}

fn back_up(dir: &TestDirectory, file: &Path, flags: &[&str]) {
    dir.json(&[&["backup", file.to_str().unwrap()], flags].concat(), "");
}

#[test]
fn a_schedule_deletes_only_its_own_earlier_backups() {
    let [own, other] = ["rotation-own", "rotation-other"].map(TestDirectory::new);
    let directory = own.path.join("backups");
    std::fs::create_dir(&directory).unwrap();
    let file = |year: u32| directory.join(format!("{year}-01-01T030000Z.backup"));
    let keep = ["backup", "--keep", "2", directory.to_str().unwrap()];
    for dir in [&own, &other] {
        dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    }
    back_up(&other, &file(2001), &[]);
    back_up(&other, &file(2002), &["--uploads"]);

    // After the loss of a volume, all earlier backups are those of another database.
    let (code, stderr) = own.failure(&keep, "");
    assert!(code == 1 && stderr.contains("doubtful"), "{stderr}");

    back_up(&own, &file(2003), &["--uploads"]);
    back_up(&own, &file(2004), &[]);
    back_up(&own, &file(2999), &[]);
    own.json(&keep, "");
    let years = [2001, 2002, 2003, 2004, 2999];
    assert_eq!(
        years.map(|year| file(year).exists()),
        [true, true, false, true, true]
    );
}

#[test]
fn a_lower_keep_makes_room_before_the_backup_unless_the_database_is_doubtful() {
    let dir = TestDirectory::new("lower-keep");
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    let file = |year: u32| dir.path.join(format!("{year}-01-01T030000Z.backup"));
    back_up(&dir, &file(2001), &[]);
    back_up(&dir, &file(2002), &[]);
    // The temporary directory does not exist, so the backup itself fails.
    let absent = dir.path.join("absent");
    let (directory, absent) = (dir.path.to_str().unwrap(), absent.to_str().unwrap());
    let keep = ["backup", "--keep", "1", "--temp-dir", absent, directory];

    dir.json(&["user", "remove", "anna@localhost"], "");
    assert_eq!(dir.failure(&keep, "").0, 2);
    assert!(file(2001).exists());
    dir.json(&["user", "add", "bert@localhost"], "pencil\n");
    assert_eq!(dir.failure(&keep, "").0, 2);
    assert!(!file(2001).exists() && file(2002).exists());
}

#[test]
fn no_database_is_created_in_a_directory_that_has_had_one() {
    let dir = TestDirectory::new("lost");
    let (add, database) = (
        ["user", "add", "anna@localhost"],
        dir.path.join("data/eider.sqlite"),
    );
    dir.json(&add, "pencil\n");
    std::fs::write(&database, "").unwrap();
    assert_eq!(dir.failure(&["serve"], "").0, 7);
    std::fs::remove_file(&database).unwrap();
    for command in [&["serve"][..], &add[..]] {
        let (code, stderr) = dir.failure(command, "pencil\n");
        assert!(code == 7 && stderr.contains("adopt --new"), "{stderr}");
        assert!(!database.exists());
    }
    let check = dir.eider(&["--json", "check", "--no-dns"], "").stdout;
    assert!(String::from_utf8(check).unwrap().contains("database-lost"));

    dir.json(&["storage", "adopt", "--new"], "");
    dir.json(&add, "pencil\n");
}

#[test]
fn a_database_is_salvaged_and_replaced_without_a_shell() {
    let dir = TestDirectory::new("replace");
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    let salvaged = dir.eider(&["storage", "salvage", "-"], "").stdout;
    dir.json(&["user", "add", "bert@localhost"], "pencil\n");

    dir.json(&["restore", "--replace", "--adopt", "-"], salvaged);
    assert_eq!(dir.json(&["user", "list"], "").len(), 1);
    assert!(leftovers(&dir).is_empty());
    let mut entries = std::fs::read_dir(dir.path.join("data")).unwrap();
    assert!(entries.any(|entry| entry.unwrap().path().join("eider.sqlite").exists()));
}

#[test]
fn only_the_newest_backups_are_kept() {
    let dir = TestDirectory::new("keep");
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    let directory = dir.path.join("backups");
    let arguments = ["backup", "--keep", "2", directory.to_str().unwrap()];
    assert_eq!(dir.failure(&arguments, "").0, 2);
    std::fs::create_dir(&directory).unwrap();
    let earlier = [
        "2020-01-01T030000Z.backup",
        "2020-01-02T030000Z.backup",
        "by-hand.backup",
    ];
    for name in earlier {
        back_up(&dir, &directory.join(name), &[]);
    }
    dir.json(&["user", "add", "bert@localhost"], "pencil\n");
    dir.json(&["user", "erase", "bert@localhost"], "");
    dir.json(&["user", "disable", "anna@localhost"], "");
    dir.json(&arguments, "");
    let (code, stderr) = dir.failure(&["restore", arguments[3]], "");
    let listed: Vec<_> = stderr
        .lines()
        .filter(|line| line.ends_with(".backup"))
        .collect();
    assert_eq!((code, listed.len()), (2, 3), "{stderr}");
    assert_eq!([listed[0], listed[2]], earlier[1..]);
    let newest = directory.join(listed[1]);
    TestDirectory::new("keep-target").json(&["restore", newest.to_str().unwrap()], "");

    // After the loss of the data directory, an older backup gets what was erased and revoked before the newest.
    let (target, older) = (TestDirectory::new("keep-older"), directory.join(listed[0]));
    let restored = target.eider(&["restore", older.to_str().unwrap()], "");
    let warnings = String::from_utf8(restored.stderr).unwrap();
    assert!(restored.status.success(), "{warnings}");
    assert!(
        warnings.contains("anna@localhost was disabled"),
        "{warnings}"
    );
    let erased =
        |dir: &TestDirectory| std::fs::read(dir.path.join("data/erased-accounts")).unwrap();
    assert_eq!(erased(&target), erased(&dir));
}

#[test]
fn an_archive_with_other_files_is_refused() {
    let dir = TestDirectory::new("foreign-archive");
    let mut archive = tar::Builder::new(Vec::new());
    archive
        .append_path_with_name(&dir.config, "uploads/ab/eider.toml")
        .unwrap();
    let (code, stderr) = dir.failure(&["restore", "-"], archive.into_inner().unwrap());
    assert!(code == 1 && stderr.contains("did not write it"), "{stderr}");
    assert!(!dir.path.join("data/uploads").exists());
}

//! Tests the command line as people and scripts use it: they run the built binary, with and without a running server.
//!
//! The exit codes are 1 for a general failure, 2 for wrong arguments, 3 for not found, 4 for already exists, 5 for a server that
//! is not running, 6 for an invalid configuration, and 8 for problems that `check` or `reload` found.

#[path = "cli/backup.rs"]
mod backup;
#[path = "cli/damage.rs"]
mod damage;
#[path = "../../tests/src/harness/directory.rs"]
mod directory;
#[path = "../../tests/src/harness/environment.rs"]
mod environment;
#[path = "cli/init.rs"]
mod init;

use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use serde_json::Value;

/// A temporary directory with a configuration file and a data directory. It is removed when dropped.
struct TestDirectory {
    path: PathBuf,
    config: PathBuf,
}

impl TestDirectory {
    fn new(name: &str) -> Self {
        let prefix = format!("eider-cli-{name}");
        let path = directory::new_directory(&std::env::temp_dir(), &prefix).unwrap();
        let config = path.join("eider.toml");
        let text = "data_directory = \"data\"\n[[listeners.c2s]]\naddress = \"127.0.0.1\"\nport = 0\n\
                    [[listeners.web]]\naddress = \"127.0.0.1\"\nport = 0\n[[listeners.component]]\nport = 0\n\
                    [listeners.http]\nport = 0\n[federation]\nenabled = false\n[login]\niterations = 4096\n";
        std::fs::write(&config, text).unwrap();
        Self { path, config }
    }

    fn eider(&self, arguments: &[&str], input: impl AsRef<[u8]>) -> Output {
        let mut child = command(&self.config)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        // A command that does not read its input may be gone by now.
        let _ = child.stdin.take().unwrap().write_all(input.as_ref());
        child.wait_with_output().unwrap()
    }

    /// Runs a command that must succeed, and returns its lines of JSON output.
    fn json(&self, arguments: &[&str], input: impl AsRef<[u8]>) -> Vec<Value> {
        let output = self.eider(&[arguments, &["--json"]].concat(), input);
        let text = String::from_utf8(output.stdout).unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{arguments:?}: {text}{stderr}");
        text.lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }

    /// Runs a command, and returns its exit code and its standard error.
    fn failure(&self, arguments: &[&str], input: impl AsRef<[u8]>) -> (i32, String) {
        let output = self.eider(arguments, input);
        (
            output.status.code().unwrap(),
            String::from_utf8(output.stderr).unwrap(),
        )
    }

    fn serve(&self) -> Server {
        self.serve_with(&mut command(&self.config))
    }

    fn serve_with(&self, command: &mut Command) -> Server {
        let mut child = command
            .arg("serve")
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut startup_lines = Vec::new();
        for line in BufReader::new(child.stdout.take().unwrap()).lines() {
            startup_lines.push(line.unwrap());
            if startup_lines.last().unwrap().starts_with("Next") {
                return Server {
                    child,
                    startup_lines,
                };
            }
        }
        panic!("the server ended: {:?} {startup_lines:?}", child.wait());
    }
}

impl Drop for TestDirectory {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.path).unwrap();
    }
}

fn command(config: &Path) -> Command {
    let mut command = environment::isolated(env!("CARGO_BIN_EXE_eider"));
    command.arg("--config").arg(config);
    command
}

/// A running server, which is killed when dropped.
struct Server {
    child: Child,
    startup_lines: Vec<String>,
}

impl Server {
    fn signal(&self, signal: rustix::process::Signal) {
        let id = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(id, signal).unwrap();
    }

    fn terminate(mut self) -> Option<i32> {
        self.signal(rustix::process::Signal::TERM);
        self.child.wait().unwrap().code()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // These fail only if the server has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Exercises the `user` commands, which must behave the same with and without a running server.
fn check_user_commands(dir: &TestDirectory, host: &str) {
    let anna = format!("anna@{host}");
    let created = dir.json(&["user", "add", &anna], "pencil\n");
    assert_eq!(created[0]["account"], anna);
    let (code, stderr) = dir.failure(&["user", "add", &anna], "pencil\n");
    assert_eq!(code, 4);
    assert!(
        stderr.contains("already exists") && stderr.contains("user passwd"),
        "{stderr}"
    );
    assert_eq!(
        dir.failure(&["user", "add", "bert@elsewhere.example"], "x\n")
            .0,
        3
    );
    assert_eq!(dir.failure(&["user", "add", "bert"], "x\n").0, 2);
    assert_eq!(dir.failure(&["user", "add", "bert@localhost"], "\n").0, 2);

    let file = dir.path.join("password");
    std::fs::write(&file, "crayon\n").unwrap();
    let file = file.to_string_lossy().into_owned();
    dir.json(
        &["user", "add", "Bert@localhost", "--password-file", &file],
        "",
    );
    let listed = dir.json(&["user", "list"], "");
    let names: Vec<_> = listed
        .iter()
        .map(|a| a["account"].as_str().unwrap())
        .collect();
    assert_eq!(names, [anna.as_str(), "bert@localhost"]);
    assert_eq!(dir.json(&["user", "list", "--search", "ert"], "").len(), 1);

    let (passwd, longest) = (["user", "passwd", &anna], "ä".repeat(512));
    assert_eq!(dir.failure(&passwd, format!("{longest}x\n")).0, 2);
    dir.json(&passwd, format!("{longest}\r\n"));
    dir.json(&["user", "disable", &anna], "");
    assert_eq!(dir.json(&["user", "show", &anna], "")[0]["enabled"], false);
    dir.json(&["user", "enable", &anna], "");
    assert_eq!(dir.json(&["user", "show", &anna], "")[0]["enabled"], true);
    dir.json(&["user", "remove", &anna], "");
    let (code, stderr) = dir.failure(&["user", "show", &anna], "");
    assert_eq!(code, 3);
    assert!(stderr.contains("user list"), "{stderr}");
    dir.json(&["user", "remove", "bert@localhost"], "");
    assert!(dir.json(&["user", "list"], "").is_empty());
}

/// Gives two accounts a mutual presence subscription.
fn befriend(database: &Path, one: &str, other: &str) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let config = eider_storage::SqliteConfig::new(database.to_owned());
        let config = eider_storage::Config::Sqlite(config);
        let storage = eider_storage::open(&config).await.unwrap();
        for (owner, contact) in [(one, other), (other, one)] {
            let owner = storage.account_id("localhost", owner).await.unwrap();
            let item = eider_storage::RosterItem {
                jid: format!("{contact}@localhost"),
                subscription: eider_storage::Subscription::Both,
                ..Default::default()
            };
            let any = eider_storage::Expect::Any;
            storage
                .roster_put(owner.unwrap(), &item, any, 10)
                .await
                .unwrap();
        }
        storage.close().await;
    });
}

#[test]
fn contacts_of_an_account_removed_without_a_server_are_not_subscribed_any_more() {
    let dir = TestDirectory::new("removed");
    for user in ["anna", "bert"] {
        dir.json(&["user", "add", &format!("{user}@localhost")], "pencil\n");
    }
    let database = dir.path.join("data/eider.sqlite");
    befriend(&database, "anna", "bert");
    dir.json(&["user", "remove", "bert@localhost"], "");
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let left = runtime.block_on(async {
        let config = eider_storage::SqliteConfig::new(database);
        let config = eider_storage::Config::Sqlite(config);
        let storage = eider_storage::open(&config).await.unwrap();
        let anna = storage.account_id("localhost", "anna").await.unwrap();
        storage.roster_items(anna.unwrap()).await.unwrap().items
    });
    assert_eq!(left.len(), 1);
    assert_eq!(left[0].jid, "bert@localhost");
    assert_eq!(left[0].subscription, eider_storage::Subscription::None);
}

#[test]
fn accounts_without_a_server() {
    let dir = TestDirectory::new("offline");
    check_user_commands(&dir, "localhost");
    for command in [
        &["status"][..],
        &["session", "list"],
        &["log"],
        &["trace", "a@localhost"],
        &["reload"],
    ] {
        let (code, stderr) = dir.failure(command, "");
        assert_eq!(code, 5, "{command:?}");
        assert!(stderr.contains("eider serve"), "{stderr}");
    }
}

#[test]
fn the_server_is_asked_while_it_runs() {
    let dir = TestDirectory::new("running");
    let server = dir.serve();
    assert!(
        server.startup_lines[0].contains("localhost"),
        "{:?}",
        server.startup_lines
    );
    assert!(
        server
            .startup_lines
            .iter()
            .any(|line| line.contains("ca.pem")),
        "{:?}",
        server.startup_lines
    );
    assert!(
        server
            .startup_lines
            .last()
            .unwrap()
            .contains("user add anna@localhost")
    );
    let socket = dir.path.join("data/eider.sock").metadata().unwrap();
    assert_eq!(socket.permissions().mode() & 0o777, 0o600);
    let data = dir.path.join("data").metadata().unwrap();
    assert_eq!(data.permissions().mode() & 0o777, 0o700);

    let status = &dir.json(&["status"], "")[0];
    assert_eq!(status["state"], "ready");
    assert_eq!(status["process_id"], server.child.id());
    check_user_commands(&dir, "localhost");
    assert!(dir.json(&["session", "list"], "").is_empty());
    assert_eq!(dir.failure(&["session", "kick", "anna@localhost"], "").0, 3);

    let levels = dir.json(&["log", "debug", "eider::stream", "--for", "10m"], "");
    assert_eq!(levels[0]["levels"], "info, eider::stream=debug");
    assert_eq!(dir.failure(&["log", "loud"], "").0, 2);
    assert_eq!(dir.failure(&["trace", "nobody@localhost"], "").0, 3);

    let second = dir.eider(&["serve"], "");
    assert_eq!(second.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&second.stderr).contains("another eider"));
    assert_eq!(server.terminate(), Some(0));
    assert!(!dir.path.join("data/eider.sock").exists());
}

#[test]
fn a_reload_says_what_changed_and_keeps_the_old_one_where_it_is_wrong() {
    let dir = TestDirectory::new("reload");
    let server = dir.serve();
    let text = std::fs::read_to_string(&dir.config).unwrap();
    std::fs::write(
        &dir.config,
        format!("{text}[archive]\nretention_days = 30\n"),
    )
    .unwrap();
    let changed = dir.json(&["reload"], "");
    assert_eq!(changed[0]["applied"][0], "archive.retention_days");
    server.signal(rustix::process::Signal::HUP);
    std::fs::write(&dir.config, format!("{text}[archive]\nretention = 30\n")).unwrap();
    // The command reads the file too, before it asks the server.
    let (code, stderr) = dir.failure(&["reload"], "");
    assert_eq!(code, 6);
    assert!(
        stderr.contains("eider.toml:17: archive.retention = 30"),
        "{stderr}"
    );
    std::fs::write(&dir.config, format!("{text}[not TOML\n")).unwrap();
    assert_eq!(dir.json(&["status"], "")[0]["state"], "ready");
    assert!(dir.eider(&["backup", "-"], "").status.success());
    assert_eq!(server.terminate(), Some(0));
}

#[test]
fn a_reload_needs_no_access_to_the_credentials() {
    let dir = TestDirectory::new("reload-credentials");
    let text = std::fs::read_to_string(&dir.config).unwrap();
    let first = "[first_account]\naddress = 'anna@localhost'\n";
    std::fs::write(&dir.config, text + first).unwrap();
    std::fs::write(dir.path.join("first_account.password"), "pencil").unwrap();
    assert_eq!(dir.failure(&["reload"], "").0, 6);
    let _server = dir.serve_with(command(&dir.config).env("CREDENTIALS_DIRECTORY", &dir.path));
    dir.json(&["reload"], "");
}

#[test]
fn a_reload_says_which_certificates_cannot_be_read() {
    let dir = TestDirectory::new("reload-certificates");
    let server = dir.serve();
    let directory = dir.path.join("data/certificates");
    std::fs::create_dir_all(&directory).unwrap();
    std::fs::write(directory.join("example.org.pem"), "no certificate").unwrap();
    let output = dir.eider(&["reload"], "");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.code(), Some(8), "{stdout}");
    assert!(stdout.contains("example.org.pem"), "{stdout}");
    std::fs::remove_file(directory.join("example.org.pem")).unwrap();
    assert_eq!(
        dir.json(&["reload"], "")[0]["findings"]
            .as_array()
            .unwrap()
            .len(),
        0
    );
    assert_eq!(server.terminate(), Some(0));
}

#[test]
fn a_killed_server_leaves_nothing_to_repair() {
    let dir = TestDirectory::new("killed");
    let mut server = dir.serve();
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    server.child.kill().unwrap();
    server.child.wait().unwrap();
    assert!(dir.path.join("data/eider.sock").exists());
    assert_eq!(dir.json(&["user", "list"], "").len(), 1);
    let server = dir.serve();
    assert_eq!(dir.json(&["user", "list"], "").len(), 1);
    assert_eq!(server.terminate(), Some(0));
}

#[test]
fn a_database_is_copied_to_another() {
    let dir = TestDirectory::new("copy");
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    let target = dir.path.join("target.toml");
    std::fs::write(&target, "data_directory = \"other\"\n").unwrap();
    let target = target.to_string_lossy().into_owned();
    let own = dir.config.to_string_lossy().into_owned();
    assert_eq!(dir.failure(&["storage", "copy", "--to", &own], "").0, 2);
    let copied = dir.json(&["storage", "copy", "--to", &target], "");
    assert!(copied[0]["rows"].as_u64().unwrap() >= 1);
    assert_eq!(dir.failure(&["storage", "copy", "--to", &target], "").0, 4);
    let other = dir.path.join("other").to_string_lossy().into_owned();
    let listed = dir.json(&["--data-directory", &other, "user", "list"], "");
    assert_eq!(listed[0]["account"], "anna@localhost");
}

#[test]
fn configuration_is_checked_and_shown() {
    let dir = TestDirectory::new("config");
    let checked = dir.json(&["config", "check"], "");
    assert_eq!(checked[0]["valid"], true);
    let set = checked[0]["set"].as_array().unwrap();
    let listeners = set
        .iter()
        .filter_map(|key| key.as_str()?.strip_prefix("listeners.c2s."));
    assert_eq!(listeners.collect::<Vec<_>>(), ["127.0.0.1:0"]);
    let (code, stderr) = dir.failure(&["config", "check", "--set", "archive.page_massages=3"], "");
    assert_eq!(code, 6);
    assert!(
        stderr.contains("command line: archive.page_massages = 3"),
        "{stderr}"
    );
    assert!(
        stderr.contains("did you mean \"page_messages\"?"),
        "{stderr}"
    );
    let example = dir.eider(&["config", "example"], "");
    let example = String::from_utf8(example.stdout).unwrap();
    assert!(example.contains("[storage]"), "{example}");
}

#[test]
fn a_configuration_is_checked_without_its_secrets() {
    let dir = TestDirectory::new("no-files");
    let text = "[storage]\nengine = 'postgres'\ndsn_file = '/nonexistent/dsn'\n";
    std::fs::write(&dir.config, text).unwrap();
    assert_eq!(dir.failure(&["config", "check"], "").0, 6);
    dir.json(&["config", "check", "--no-files"], "");
    std::fs::write(&dir.config, format!("{text}engin = 'x'\n")).unwrap();
    let (code, stderr) = dir.failure(&["config", "check", "--no-files"], "");
    assert!(code == 6 && stderr.contains("storage.engin"), "{stderr}");
}

#[test]
fn check_says_what_is_wrong_and_what_to_type() {
    let dir = TestDirectory::new("check");
    let output = dir.eider(&["check", "--no-dns", "--json"], "");
    assert_eq!(output.status.code(), Some(8));
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("server-not-running"), "{text}");
    let server = dir.serve();
    let output = dir.eider(&["check", "--no-dns"], "");
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.contains("the host localhost has no accounts"),
        "{text}"
    );
    assert!(
        text.contains("Fix: run `eider user add NAME@localhost`"),
        "{text}"
    );
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    let output = dir.eider(&["check", "--no-dns"], "");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.code(), Some(0), "{text}");
    assert!(!text.contains("no accounts"), "{text}");
    assert_eq!(server.terminate(), Some(0));
}

#[test]
fn a_data_directory_belongs_to_one_process() {
    let dir = TestDirectory::new("owned");
    let server = dir.serve();
    // A server that is starting or stopping has no socket, but still owns the directory.
    std::fs::remove_file(dir.path.join("data/eider.sock")).unwrap();
    let (code, stderr) = dir.failure(&["serve"], "");
    assert!(
        code != 0 && stderr.contains("in use by another eider"),
        "{stderr}"
    );
    let (code, stderr) = dir.failure(&["user", "list"], "");
    assert!(
        code != 0 && stderr.contains("in use by another eider"),
        "{stderr}"
    );
    drop(server);
    dir.json(&["user", "list"], "");
}

#[test]
fn a_database_is_never_created_to_be_read_and_never_silently() {
    let dir = TestDirectory::new("missing");
    let file = |name: &str| dir.path.join(name).to_string_lossy().into_owned();
    let (backup, target) = (file("backup"), file("target.toml"));
    std::fs::write(&target, "data_directory = 'other'").unwrap();
    for command in [
        &["backup", &backup][..],
        &["user", "list"],
        &["user", "remove", "anna@localhost"],
        &["room", "list"],
        &["storage", "copy", "--to", &target],
    ] {
        let (code, stderr) = dir.failure(command, "");
        assert_eq!(code, 3, "{command:?}: {stderr}");
        assert!(stderr.contains(&file("data/eider.sqlite")), "{stderr}");
    }
    assert_eq!(std::fs::read_dir(&dir.path).unwrap().count(), 2);

    let dsn = "storage.dsn=postgres://db.invalid/eider";
    let add = ["user", "add", "anna@localhost", "--set", dsn];
    let (_, stderr) = dir.failure(&add, "pencil\n");
    assert!(stderr.contains("needs storage.engine"), "{stderr}");
    let add = [&add[..], &["--set", "storage.engine=sqlite"]].concat();
    let (code, stderr) = dir.failure(&add, "pencil\n");
    assert_eq!(code, 0);
    assert!(stderr.contains("creating a new database"), "{stderr}");
    assert!(stderr.contains("storage.dsn has no effect"), "{stderr}");
    let again = dir.failure(&["user", "add", "bert@localhost"], "pencil\n");
    assert_eq!(again, (0, String::new()));
}

#[test]
fn commands_find_the_file_in_their_directory() {
    let dir = TestDirectory::new("found");
    dir.json(&["user", "add", "anna@localhost"], "pencil\n");
    let list = |more: &[&str]| {
        let mut command = environment::isolated(env!("CARGO_BIN_EXE_eider"));
        command.current_dir(&dir.path).args(["user", "list"]);
        let output = command.args(more).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    assert!(list(&[]).contains("anna@localhost"));
    let named = list(&["--data-directory", "other"]);
    assert!(named.contains("other/eider.sqlite"), "{named}");
    std::fs::create_dir(dir.path.join("eider-data")).unwrap();
    let both = list(&[]);
    assert!(both.contains("ignoring ./eider.toml"), "{both}");
}

#[test]
fn a_list_says_when_it_is_cut_short() {
    let dir = TestDirectory::new("limit");
    for account in ["anna@localhost", "bert@localhost"] {
        dir.json(&["user", "add", account], "pencil\n");
    }
    assert_eq!(dir.json(&["user", "list", "--limit", "1"], "").len(), 1);
    let warning = |limit| dir.failure(&["user", "list", "--limit", limit], "").1;
    assert!(warning("1").contains("raise --limit"));
    assert_eq!(warning("2"), "");
}

#[test]
fn completions_and_man_pages_need_no_configuration() {
    let dir = TestDirectory::new("manual");
    std::fs::write(&dir.config, "not TOML").unwrap();
    let run = |arguments: &[&str]| {
        let mut command = environment::isolated(env!("CARGO_BIN_EXE_eider"));
        command.current_dir(&dir.path).args(arguments);
        command.output().unwrap()
    };
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let output = run(&["completions", shell]);
        assert!(output.status.success(), "{output:?}");
        let script = String::from_utf8(output.stdout).unwrap();
        assert!(script.contains("password-file"), "{shell}: {script}");
    }
    assert_eq!(run(&["completions", "cmd"]).status.code(), Some(2));
    assert_eq!(run(&["man", "eider.toml"]).status.code(), Some(1));
    assert!(run(&["man", "man/man1"]).status.success());
    let mode = |path: &Path| path.metadata().unwrap().permissions().mode();
    for name in ["eider.1", "eider-user.1", "eider-user-add.1"] {
        let page = dir.path.join("man/man1").join(name);
        assert!(std::fs::read_to_string(&page).unwrap().contains(".SH NAME"));
        // The server's umask would hide the page from other users.
        assert_eq!(mode(&page), mode(&dir.config), "{name}");
    }
    // Only the configuration file and `man`: no data directory.
    assert_eq!(std::fs::read_dir(&dir.path).unwrap().count(), 2);
}

#[test]
fn only_the_long_version_has_the_commit() {
    let dir = TestDirectory::new("version");
    let printed = |flag| String::from_utf8(dir.eider(&[flag], "").stdout).unwrap();
    let (short, long) = (env!("CARGO_PKG_VERSION"), env!("LONG_VERSION"));
    assert_eq!(printed("-V"), format!("eider {short}\n"));
    assert_eq!(printed("--version"), format!("eider {long}\n"));
    assert_eq!(long.split(' ').next(), Some(short));
}

//! `eider init` with options. `tests/packages` runs it on a system with the package installed.
//!
//! `json` and `failure` run `eider` with these arguments and this standard input, which is the administrator's password. `json`
//! asserts success and returns the output lines. `failure` returns the exit code (4 means already exists) and standard error.

use serde_json::json;

use super::TestDirectory;

/// A directory whose configuration sets only the data directory, like that of a package.
fn bare(name: &str) -> TestDirectory {
    let dir = TestDirectory::new(name);
    std::fs::write(&dir.config, "# Run eider init.\ndata_directory = 'data'\n").unwrap();
    dir
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn init_writes_a_configuration_and_names_the_records_and_ports() {
    let dir = bare("init");
    let line = "init --domain Example.ORG --public-name xmpp.example.org --admin Anna --accept-terms --set archive.retention_days=30";
    let done = &dir.json(&words(line), "pencil\n")[0];
    assert_eq!(
        done["tcp_ports"],
        json!([80, 443, 3478, 5222, 5223, 5269, 5270, 5349])
    );
    assert_eq!(done["udp_ports"], json!(["3478", "49152-65535"]));
    assert_eq!(done["web_client"], "https://xmpp.example.org/chat");
    let records = [
        "xmpp.example.org. 3600 IN A SERVER_IP",
        "conference.example.org. 3600 IN A SERVER_IP",
        "pubsub.example.org. 3600 IN A SERVER_IP",
        "_xmpp-client._tcp.example.org. 3600 IN SRV 0 5 5222 xmpp.example.org.",
        "_xmpps-client._tcp.example.org. 3600 IN SRV 0 5 5223 xmpp.example.org.",
        "_xmpps-client._tcp.example.org. 3600 IN SRV 10 5 443 xmpp.example.org.",
        "_xmpp-server._tcp.example.org. 3600 IN SRV 0 5 5269 xmpp.example.org.",
        "_xmpps-server._tcp.example.org. 3600 IN SRV 0 5 5270 xmpp.example.org.",
    ];
    assert_eq!(done["dns_records"], json!(records));
    let text = std::fs::read_to_string(&dir.config).unwrap();
    for setting in [
        "admins = [\"anna@example.org\"]",
        "recipients = [\"anna@example.org\"]",
        "agree_terms = true",
        "retention_days = 30",
    ] {
        assert!(text.contains(setting), "{text}");
    }
    assert!(dir.path.join("data/eider.sqlite").exists());
    assert_eq!(
        dir.json(&["user", "list"], "")[0]["account"],
        "anna@example.org"
    );

    assert_eq!(dir.failure(&words(line), "pencil\n").0, 4);
    std::fs::write(&dir.config, text + "[storage]\nlogin_connections = 7\n").unwrap();
    let again = "init --domain example.org --admin anna@example.org --certificates local --force";
    let done = &dir.json(&words(again), "other\n")[0];
    assert_eq!(done["admin_created"], false);
    let text = std::fs::read_to_string(&dir.config).unwrap();
    assert!(text.contains("login_connections = 7"), "{text}");
    assert!(dir.path.join("eider.toml.old").exists());
    assert_eq!(
        done["tcp_ports"],
        json!([3478, 5222, 5223, 5269, 5270, 5349, 5443])
    );
}

#[test]
fn init_changes_nothing_if_an_answer_is_missing_or_wrong() {
    let dir = bare("init-wrong");
    let before = std::fs::read(&dir.config).unwrap();
    for (line, input, expected) in [
        ("init --admin anna", "pencil", "--domain is missing"),
        (
            "init --domain https://example.org --admin anna",
            "pencil",
            "not a domain name",
        ),
        (
            "init --domain example.org --admin anna@example.net",
            "pencil",
            "is not on example.org",
        ),
        (
            "init --domain example.org --admin anna",
            "pencil",
            "--accept-terms is missing",
        ),
        (
            "init --domain chat.test --admin anna --email anna",
            "pencil",
            "not an email address",
        ),
        (
            "init --domain chat.test --admin anna --set loging.level=debug",
            "pencil",
            "loging",
        ),
        (
            "init --domain chat.test --admin anna",
            "",
            "the password is empty",
        ),
    ] {
        let (code, stderr) = dir.failure(&words(line), input);
        assert!(code != 0 && stderr.contains(expected), "{line}: {stderr}");
        assert_eq!(std::fs::read(&dir.config).unwrap(), before);
        assert_eq!(dir.path.read_dir().unwrap().count(), 1, "{line}");
    }
}

//! Tests of loading the configuration: the order of layers, secrets, unknown keys and error messages.

use super::*;
use crate::{Engine, Level, Listener, TlsMode};

mod mistakes;

fn folder(name: &str) -> PathBuf {
    let folder = std::env::temp_dir().join(format!("eider-config-{name}-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

fn problems_of(text: &str) -> Vec<Problem> {
    match from_text(Path::new("eider.toml"), text) {
        Err(Error::Problems(problems)) => problems,
        other => panic!("{other:?}"),
    }
}

fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs
        .iter()
        .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
        .collect()
}

#[test]
fn empty_sources_give_the_defaults() {
    assert_eq!(Sources::default().load().unwrap(), Config::default());
}

#[test]
fn later_layers_win() {
    let folder = folder("layers");
    let path = folder.join("eider.toml");
    let text = "[logging]\nlevel = \"warn\"\n[archive]\nretention_days = 30\npage_messages = 20\n";
    std::fs::write(&path, text).unwrap();
    let sources = Sources {
        file: Some(path),
        environment: pairs(&[
            ("EIDER_ARCHIVE__RETENTION_DAYS", "31"),
            ("EIDER_LOGGING__LEVEL", "debug"),
            ("EIDER_TLS__MIN_VERSION", "1.3"),
            ("EIDER_PORT_5222_TCP_ADDR", "10.0.0.1"),
            ("EIDER_HOSTS", "[{name=\"a.example\"},{name=\"b.example\"}]"),
            ("HOME", "/root"),
        ]),
        credentials: None,
        overrides: pairs(&[
            ("logging.level", "trace"),
            ("logging.modules.eider", "debug"),
        ]),
        ..Sources::default()
    };
    let config = sources.load().unwrap();
    assert_eq!(config.logging.level, Level::Trace);
    assert_eq!(config.logging.modules["eider"], Level::Debug);
    assert_eq!(config.archive.retention_days, 31);
    assert_eq!(config.archive.page_messages, 20);
    assert_eq!(config.tls.min_version, crate::TlsVersion::V1_3);
    let names: Vec<_> = config.hosts.iter().map(|h| h.name.as_str()).collect();
    assert_eq!(names, ["a.example", "b.example"]);
    std::fs::remove_dir_all(folder).unwrap();
}

#[test]
fn unknown_keys_are_refused_with_place_key_and_value() {
    let problems =
        problems_of("[archive]\n\nretention_dais = 3\n[[hosts]]\nname = \"a\"\ncolour = \"red\"\n");
    let texts: Vec<_> = problems.iter().map(Problem::to_string).collect();
    assert_eq!(
        texts[0],
        "eider.toml:3: archive.retention_dais = 3: unknown key; did you mean \"retention_days\"?"
    );
    assert!(
        texts[1].starts_with("eider.toml:6: hosts.0.colour: unknown key"),
        "{texts:?}"
    );
    let sources = Sources {
        environment: pairs(&[("EIDER_LOGIN__PLANE", "1")]),
        ..Sources::default()
    };
    let text = sources.load().unwrap_err().to_string();
    assert_eq!(
        text,
        "environment: login.plane = 1: unknown key; did you mean \"plain\"?"
    );
}

#[test]
fn wrong_types_and_bounds_are_named() {
    let text = problems_of("[login]\niterations = \"many\"\n")[0].to_string();
    assert!(
        text.starts_with("eider.toml:2: login.iterations = \"many\": must be"),
        "{text}"
    );
    let text = problems_of("[login]\n\niterations = 100\n")[0].to_string();
    assert_eq!(
        text,
        "eider.toml:3: login.iterations = 100: must be between 4096 and 1000000"
    );
    let text = problems_of("[[listeners.c2s]]\ntls = \"ssl\"\n")[0].to_string();
    assert!(
        text.contains("listeners.c2s") && text.contains("starttls"),
        "{text}"
    );
    let text = problems_of("[archive\n")[0].to_string();
    assert!(text.starts_with("eider.toml:1: "), "{text}");
    assert_eq!(
        problems_of("[storage]\nengine = \"postgres\"\n")[0].key,
        "storage.dsn"
    );
}

#[test]
fn secrets_come_from_files_and_credentials_and_are_not_shown() {
    let folder = folder("secrets");
    std::fs::write(folder.join("dsn"), "postgres://eider:hunter2@db/eider\n").unwrap();
    std::fs::write(folder.join("storage.dsn"), "postgres://from-credential\n").unwrap();
    let path = folder.join("eider.toml");
    std::fs::write(
        &path,
        "[storage]\nengine = \"postgres\"\ndsn_file = \"dsn\"\n",
    )
    .unwrap();
    let file = Sources {
        file: Some(path),
        ..Sources::default()
    };
    let dsn = |sources: &Sources| {
        sources
            .load()
            .unwrap()
            .storage
            .dsn
            .unwrap()
            .reveal()
            .to_owned()
    };
    assert_eq!(dsn(&file), "postgres://eider:hunter2@db/eider");

    let mut credential = Sources {
        credentials: Some(folder.clone()),
        ..Sources::default()
    };
    let refusal = credential.load().unwrap_err().to_string();
    assert!(refusal.contains("needs storage.engine"), "{refusal}");
    credential.overrides = vec![("storage.engine".to_owned(), "postgres".to_owned())];
    assert_eq!(dsn(&credential), "postgres://from-credential");

    let both = problems_of("[storage]\ndsn = \"postgres://a\"\ndsn_file = \"/nowhere/at/all\"\n");
    assert!(
        both.iter().any(|p| p.what.contains("cannot be read")),
        "{both:?}"
    );
    let typo =
        problems_of("[storage]\ndns = \"postgres://eider:hunter2@db/eider\"\n")[0].to_string();
    assert!(
        !typo.contains("hunter2") && typo.contains("did you mean \"dsn\""),
        "{typo}"
    );
    std::fs::remove_dir_all(folder).unwrap();
}

#[test]
fn paths_in_a_file_are_relative_to_it() {
    let text = "data_directory = \"data\"\n[tls]\ncertificate_directory = \"/etc/ssl/eider\"\n";
    let config = from_text(Path::new("/etc/eider/eider.toml"), text).unwrap();
    assert_eq!(config.data_directory, Path::new("/etc/eider/data"));
    assert_eq!(config.certificate_directory(), Path::new("/etc/ssl/eider"));
    assert_eq!(
        config.sqlite_file(),
        Path::new("/etc/eider/data/eider.sqlite")
    );
}

#[test]
fn lists_in_a_file_replace_defaults() {
    let text = "[[listeners.c2s]]\nport = 0\ntls = \"direct\"\nproxy_networks = [\"10.0.0.0/8\"]\n";
    let config = from_text(Path::new("eider.toml"), text).unwrap();
    assert_eq!(config.listeners.c2s.len(), 1);
    assert_eq!(config.listeners.c2s[0].tls, TlsMode::Direct);
    assert_eq!(config.storage.engine, Engine::Sqlite);
}

#[test]
fn keys_that_must_fit_each_other_are_checked() {
    for (text, key) in [
        ("hosts = []", "hosts"),
        ("[[hosts]]\nname = \"Exa mple\"", "hosts.0.name"),
        (
            "[[hosts]]\nname = \"a\"\n[[hosts]]\nname = \"a\"",
            "hosts.1.name",
        ),
        (
            "[[hosts]]\nname = \"a\"\nadmins = [\"joe\"]",
            "hosts.0.admins",
        ),
        (
            "[[listeners.c2s]]\naddress = \"here\"",
            "listeners.c2s.0.address",
        ),
        (
            "[[listeners.c2s]]\n[[listeners.c2s]]",
            "listeners.c2s.1.port",
        ),
        ("[[access.rules]]\nallow = false", "access.rules.0.actions"),
        (
            "[[access.rules]]\nactions = [\"login\"]\nhosts = [\"b\"]",
            "access.rules.0.hosts",
        ),
        (
            "[[access.rules]]\nactions = [\"login\"]\nlisteners = [\"c2s\"]",
            "access.rules.0.listeners",
        ),
        (
            "[[traffic.assign]]\nclass = \"gold\"",
            "traffic.assign.0.class",
        ),
        (
            "[stream_management]\nresume_seconds = 0",
            "stream_management.resume_seconds",
        ),
        (
            "[login]\nplain = false\nmechanisms = []",
            "login.mechanisms",
        ),
        ("[limits]\nstanza_bytes = 999", "limits.stanza_bytes"),
        ("[tls]\ndefault_host = \"nowhere\"", "tls.default_host"),
    ] {
        let problems = problems_of(text);
        assert!(
            problems.iter().any(|p| p.key == key),
            "{text}: {problems:?}"
        );
    }
}

#[test]
fn values_are_converted_and_normalised() {
    let text = r#"
data_directory = "/data"
[[hosts]]
name = "bu\u0308cher.Example."
admins = ["Anna@B\u00dcCHER.example", "xmpp:bert@bücher.example"]
archive_retention_days = "2 weeks"
[[listeners.c2s]]
address = "::"
port = "5222"
proxy_networks = "192.0.2.7, 2001:db8::7"
[[listeners.c2s]]
address = "0.0.0.0"
[listeners.http]
address = "localhost"
enabled = "false"
[login]
mechanisms = ["scram-sha-256"]
attempts_window_seconds = "10 minutes"
[limits]
stanza_bytes = "128 KiB"
bytes_before_login_total = "300 MB"
[tls]
min_version = 1.3
default_host = "BÜCHER.example"
[registration]
reserved = ["Root"]
[logging]
level = "DEBUG"
[logging.modules]
"eider::tls" = "Trace"
[[access.rules]]
actions = ["connect"]
accounts = ["ANNA@bücher.example"]
hosts = ["xn--bcher-kva.example"]
networks = ["192.0.2.7", "10.0.0.0/255.0.0.0", "::ffff:198.51.100.0/120"]
"#;
    let config = from_text(Path::new("eider.toml"), text).unwrap_or_else(|e| panic!("{e}"));
    let host = &config.hosts[0];
    assert_eq!(host.name, "bücher.example");
    assert_eq!(host.admins, ["anna@bücher.example", "bert@bücher.example"]);
    assert_eq!(host.archive_retention_days, Some(14));
    let c2s = &config.listeners.c2s;
    assert_eq!(c2s[0].proxy_networks.len(), 2);
    assert_eq!(
        (c2s[0].port, config.listeners.is_ipv6_only(Listener::C2s(0))),
        (5222, true)
    );
    assert!(!config.listeners.http.enabled && !config.listeners.is_ipv6_only(Listener::C2s(1)));
    assert_eq!(config.login.mechanisms, [crate::Mechanism::ScramSha256]);
    assert_eq!(config.login.attempts_window_seconds, 600);
    assert_eq!(config.limits.stanza_bytes, 128 * 1024);
    assert_eq!(config.limits.bytes_before_login_total, 300_000_000);
    assert_eq!(config.tls.min_version, crate::TlsVersion::V1_3);
    assert_eq!(config.tls.default_host.as_deref(), Some("bücher.example"));
    assert_eq!(config.registration.reserved, ["root"]);
    assert_eq!(config.logging.level, Level::Debug);
    assert_eq!(config.logging.modules["eider::tls"], Level::Trace);
    let rule = &config.access.rules[0];
    assert_eq!(rule.accounts, ["anna@bücher.example"]);
    assert_eq!(rule.hosts, ["bücher.example"]);
    let networks: Vec<_> = rule.networks.iter().map(ToString::to_string).collect();
    assert_eq!(networks, ["192.0.2.7/32", "10.0.0.0/8", "198.51.100.0/24"]);
}

#[test]
fn listeners_that_cannot_both_be_opened_are_named() {
    for (one, other, fit) in [
        ("::", "0.0.0.0", true),
        ("192.0.2.1", "192.0.2.2", true),
        ("*", "0.0.0.0", false),
        ("*", "::", false),
        ("0.0.0.0", "127.0.0.1", false),
        ("[::1]", "::1", false),
    ] {
        let text = format!(
            "[[listeners.c2s]]\naddress = \"{one}\"\n[[listeners.c2s]]\naddress = \"{other}\"\n"
        );
        let loaded = from_text(Path::new("eider.toml"), &text);
        assert_eq!(loaded.is_ok(), fit, "{one} and {other}");
    }
}

#[test]
fn byte_order_marks_are_accepted_and_utf16_is_reported() {
    let folder = folder("marks");
    let path = folder.join("eider.toml");
    let text = "\u{feff}data_directory = \"data\"\r\n[storage]\r\nengine = \"postgres\"\r\ndsn_file = \"dsn\"\r\n";
    std::fs::write(&path, text).unwrap();
    std::fs::write(folder.join("dsn"), "\u{feff}postgres://db/eider\r\n").unwrap();
    let sources = Sources {
        file: Some(path.clone()),
        ..Sources::default()
    };
    let dsn = sources.load().unwrap().storage.dsn.unwrap();
    assert_eq!(dsn.reveal(), "postgres://db/eider");

    let wide: Vec<u8> = "\u{feff}postgres://db/eider"
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    std::fs::write(folder.join("dsn"), &wide).unwrap();
    let text = sources.load().unwrap_err().to_string();
    assert!(
        text.contains("eider.toml:4: storage.dsn_file") && text.contains("UTF-16"),
        "{text}"
    );
    std::fs::rename(folder.join("dsn"), folder.join("storage.dsn")).unwrap();
    let credential = Sources {
        credentials: Some(folder.clone()),
        ..Sources::default()
    };
    let text = credential.load().unwrap_err().to_string();
    assert!(
        text.contains("storage.dsn") && text.contains("UTF-16"),
        "{text}"
    );
    std::fs::write(folder.join("storage.dsn"), "postgres://db/\0eider").unwrap();
    let text = credential.load().unwrap_err().to_string();
    assert!(text.contains("line 1 is not text"), "{text}");
    std::fs::write(&path, wide).unwrap();
    assert!(sources.load().unwrap_err().to_string().contains("UTF-16"));
    std::fs::remove_dir_all(folder).unwrap();
}

/// A deterministic pseudo-random generator. Each call returns a number less than its argument.
fn numbers(mut seed: u64) -> impl FnMut(usize) -> usize {
    move |below| {
        seed = seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) as usize % below
    }
}

#[test]
fn no_text_makes_loading_panic() {
    let example = crate::render::example();
    let lines: Vec<&str> = example.lines().map(|l| l.trim_start_matches('#')).collect();
    let mut next = numbers(7);
    for _ in 0..3_000 {
        let mut text: String = (0..next(12))
            .map(|_| format!("{}\n", lines[next(lines.len())]))
            .collect();
        for _ in 0..next(4) {
            let at = (0..=next(text.len() + 1))
                .rev()
                .find(|i| text.is_char_boundary(*i))
                .unwrap_or(0);
            text.insert(
                at,
                ['[', ']', '"', '=', '{', '.', '\n', '\u{fffd}', '-', '0'][next(10)],
            );
        }
        if let Err(e) = from_text(Path::new("eider.toml"), &text) {
            assert!(!e.to_string().is_empty());
        }
    }
}

#[test]
fn a_member_needs_a_secret_and_a_port_of_its_own() {
    let keys = |cluster: &str| -> Vec<String> {
        let text = format!(
            "[storage]\nengine = \"postgres\"\ndsn = \"postgres://a@b/c\"\n[cluster]\n{cluster}\n\
             [[listeners.c2s]]\naddress = \"127.0.0.1\"\n"
        );
        match from_text(Path::new("eider.toml"), &text) {
            Err(Error::Problems(problems)) => problems.into_iter().map(|one| one.key).collect(),
            other => other.map(|_| Vec::new()).unwrap(),
        }
    };
    let good = "join_secret = \"00112233445566778899aabbccddeeff\"";
    assert!(keys(good).is_empty());
    assert_eq!(keys("join_secret = \"secret\""), ["cluster.join_secret"]);
    let address = format!("{good}\naddress = \"node-1\"");
    assert_eq!(keys(&address), ["cluster.address"]);
    let listen = format!("{good}\nlisten_address = \"eth0\"");
    assert_eq!(keys(&listen), ["cluster.listen_address"]);
    for (port, address, conflicts) in [
        (5222, "192.0.2.1", true),
        (5280, "127.0.0.1", true),
        // A different loopback address does not conflict with the client listener.
        (5222, "127.0.0.2", false),
        (5285, "127.0.0.1", false),
    ] {
        let found = keys(&format!("{good}\nport = {port}\naddress = \"{address}\""));
        assert_eq!(!found.is_empty(), conflicts, "{address}:{port}: {found:?}");
    }
}

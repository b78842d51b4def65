//! Tests that the messages for common mistakes say what to write instead, and never reveal a secret.

use super::*;

/// The text of an invalid file, and a part of the expected error message.
const MISTAKES: &[(&str, &str)] = &[
    (
        "[login]\nplain = \"maybe\"",
        "login.plain = \"maybe\": must be true or false",
    ),
    ("[login]\nplain = yes", "plain: write true"),
    ("[login]\nplain = True", "plain: write true"),
    (
        "[hosts]\nname = \"a\"",
        "is a list of sections: write [[hosts]], in double brackets",
    ),
    (
        "[[login]]\nplain = true",
        "is one section: write [login], in single brackets",
    ),
    (
        "hosts = [\"a.example\"]",
        "hosts.0 = \"a.example\": must be a section: write [[hosts]], followed by one key per line, for example name = …",
    ),
    (
        "[[hosts]]\nname = a.example",
        "eider.toml:2: name: a string must be in quotes",
    ),
    (
        "[[hosts]]\nname = \"a.example\nadmins = []",
        "eider.toml:2: name: the closing quote is missing",
    ),
    (
        "[[hosts]]\nname = a.example\"",
        "eider.toml:2: name: the opening quote is missing",
    ),
    (
        "[[hosts]]\nname = “a.example”",
        "eider.toml:2: name: “ is not a valid quotation mark: write \"",
    ),
    (
        "[[hosts]]\nname: \"a.example\"",
        "eider.toml:2: write = between key and value: name = …",
    ),
    (
        "[[hosts]]\nname = \"a\"\nadmins = [\"b@a\" \"c@a\"]",
        "eider.toml:3: admins: a quote, a comma or the ] is missing",
    ),
    (
        "[archive]\npage_messages = 1\npage_messages = 2",
        "eider.toml:3: page_messages is set twice",
    ),
    (
        "data_directory = \"C:\\data\"",
        "data_directory: write \\\\ for each \\",
    ),
    (
        "[limits]\nstanza_bytes = 16k",
        "stanza_bytes: a number with a unit needs quotes",
    ),
    (
        "[login]\nplain =\u{a0}true",
        "plain: this line contains a special space character (U+00A0): retype its spaces",
    ),
    (
        "[login]\u{a0}\nplain = true",
        "eider.toml:1: this line contains a special space character (U+00A0)",
    ),
    (
        "[login]\nplain = true\u{a0}",
        "eider.toml:2: plain: this line contains a special space character (U+00A0)",
    ),
    (
        "[login]\n\u{a0}\nplain = true",
        "eider.toml:2: this line contains a special space character (U+00A0)",
    ),
    (
        "[logging]\nlevel = off",
        "eider.toml:2: level: write \"off\", in quotes",
    ),
    (
        "[logging.modules]\n\"eider::tls\" = off",
        "eider.toml:2: write false, or \"off\" in quotes",
    ),
    (
        "[log]\nlevel = \"debug\"",
        "log: unknown key; did you mean \"logging\"?",
    ),
    (
        "[login]\nplain = true;",
        "plain: unexpected text after the value",
    ),
    (
        "[login\nplain = true",
        "eider.toml:1: a section header must be complete and on its own line",
    ),
    (
        "[[hosts]]\nname = \"https://a.example/\"",
        "must be only the domain: a.example",
    ),
    (
        "[[hosts]]\nname = \"under_score.example\"",
        "'_' is not allowed",
    ),
    (
        "[[hosts]]\nname = \"a\"\nadmins = [\"b c@a\"]",
        "' ' is not allowed before the @",
    ),
    (
        "[[hosts]]\nname = \"a\"\nadmins = [\"b@a/phone\"]",
        "without a resource: b@a",
    ),
    (
        "[[hosts]]\nname = \"a\"\ncontact.abuse = [\"b@a\"]",
        "mailto:b@a",
    ),
    (
        "[[listeners.c2s]]\naddress = \"0.0.0.0:5222\"",
        "must not include the port: write \"0.0.0.0\", and set port = 5222",
    ),
    (
        "[[listeners.c2s]]\nport = 70000",
        "port = 70000: must be at most 65535",
    ),
    ("[[listeners.c2s]]\nport = -1", "must be 0 or more"),
    (
        "[archive]\nretention_days = 1.5",
        "must be a whole number, not 1.5",
    ),
    (
        "[archive]\nretention_days = \"10 MB\"",
        "must be a number of days, or have a unit, for example \"2 weeks\"",
    ),
    (
        "[archive]\nretention_days = \"36 hours\"",
        "must be a whole number of days",
    ),
    (
        "[limits]\nstanza_bytes = \"1M\"",
        "must be a number of bytes, or have a unit, for example \"16 MiB\" or \"16 MB\"",
    ),
    (
        "[storage]\nengine = \"postgresql\"",
        "must be one of \"sqlite\", \"postgres\"; did you mean \"postgres\"?",
    ),
    (
        "port = 5222",
        "unknown key; it belongs under [[listeners.c2s]]",
    ),
    (
        "[[access.rules]]\nactions = [\"connect\"]\nnetworks = [\"home\"]",
        "must be an IP address or a network, for example 192.0.2.7",
    ),
    (
        "[tls]\nlocal_authority = false",
        "tls.local_authority = false: unknown key",
    ),
];

#[test]
fn usual_mistakes_are_named_with_what_to_write() {
    for (text, message) in MISTAKES {
        let problems = problems_of(text);
        let reported = problems.iter().map(Problem::to_string);
        assert!(
            reported.clone().any(|reported| reported.contains(message)),
            "{text}\n{:?}",
            reported.collect::<Vec<_>>()
        );
    }
}

/// The text of an invalid file that contains a password, and a part of the expected error message.
const MISTYPED_SECRETS: &[(&str, &str)] = &[
    (
        "[storage]\ndsn: \"postgres://u:hunter2@h/db?sslmode=require\"",
        "eider.toml:2: write = between key and value: dsn = …",
    ),
    (
        "[storage]\ndsn \"postgres://u:hunter2@h/db?sslmode=require\"",
        "write = between key and value: dsn = …",
    ),
    (
        "[storage]\ndsn = postgres://u:hunter2@h/db?sslmode=require",
        "dsn: a string must be in quotes",
    ),
    (
        "[storage]\ndsn = 'postgres://u:hunter2@h/db",
        "dsn: the closing quote is missing",
    ),
    (
        "[storage]\ndsn = \"postgres://u:\nhunter2=x@h/db\"",
        "dsn: the closing quote is missing",
    ),
    (
        "[storage] dsn = \"postgres://u:hunter2@h/db\"",
        "a section header must be complete and on its own line",
    ),
    (
        "[[storage]]\ndsn = \"host=h password=hunter2\"",
        "storage = (secret): is one section: write [storage]",
    ),
    (
        "[storag]\ndsn = \"host=h user=u pass=hunter2\"",
        "storag: unknown key; did you mean \"storage\"?",
    ),
    (
        "storage = \"host=h user=u pass=hunter2\"",
        "storage = (secret): must be a section",
    ),
    (
        "[storage]\ndatabase = \"host=h user=u pass=hunter2\"",
        "storage.database: unknown key",
    ),
    (
        "[login]\ndsb = \"host=h user=u pass=hunter2\"",
        "login.dsb: unknown key",
    ),
    (
        "[storage]\ndsn = { url = \"hunter2\" }",
        "storage.dsn = (secret): must be a string",
    ),
    (
        "[storage]\ndsn_file = \"postgres://u:hunter2@h/db\"",
        "storage.dsn_file = (secret): must be the path of a file; to set the secret itself, use dsn",
    ),
    (
        "[storage]\nengine = \"postgres://u:hunter2@h/db\"",
        "storage.engine = (secret): must be one of",
    ),
];

#[test]
fn mistakes_do_not_show_secrets() {
    for (text, message) in MISTYPED_SECRETS {
        let reported: Vec<_> = problems_of(text).iter().map(Problem::to_string).collect();
        assert!(
            reported.iter().any(|reported| reported.contains(message)),
            "{text}\n{reported:?}"
        );
        assert!(
            !reported.iter().any(|reported| reported.contains("hunter2")),
            "{reported:?}"
        );
    }
    let numeric = problems_of("[storage]\ndsn = 4711")[0].to_string();
    assert!(!numeric.contains("4711"), "{numeric}");
}

#[test]
fn the_parameters_of_every_database_url_are_checked() {
    let load = |query: &str| {
        let dsn = format!("'postgres://u:hunter2@h/db?{query}'");
        let text = format!(
            "[storage]\nengine = 'postgres'\ndsn = {dsn}\nreader_dsn = {dsn}\narchives = [{{ name = 'a', dsn = {dsn} }}]\n\
             [[hosts]]\nname = 'example.org'\nsource = {{ kind = 'sql', sql = {{ dsn = {dsn}, query = 'SELECT $1' }} }}\n"
        );
        from_text(Path::new("eider.toml"), &text)
    };
    let refused = load("channel_binding=require").unwrap_err().to_string();
    assert!(!refused.contains("hunter2"), "{refused}");
    let warnings = load("keepalives=1").unwrap().warnings();
    for key in [
        "storage.dsn",
        "storage.reader_dsn",
        "storage.archives.0.dsn",
        "hosts.0.source.sql.dsn",
    ] {
        assert!(refused.contains(key), "{refused}");
        let warning = format!("{key} has the parameter keepalives, which Eider ignores");
        assert!(warnings.contains(&warning), "{warnings:?}");
    }
}

#[test]
fn database_urls_are_validated() {
    let load = |engine: &str, dsn: &str| {
        let text = format!("[storage]\nengine = \"{engine}\"\ndsn = '{dsn}'\n");
        from_text(Path::new("eider.toml"), &text)
    };
    for good in [
        "postgres://u:hunter2@h/db",
        "postgresql://u:hun%23ter2@[::1]:5432/db?sslmode=require",
        "postgres:///db?host=/run/postgresql",
        "postgres://[::1]/db?user=u@h",
        "postgres://h:5432/db?user=u@h#x",
        "postgres://u:hunter2@a:5432,[::1]:5433,c/db?target_session_attrs=read-write",
    ] {
        assert!(load("postgres", good).is_ok(), "{good}");
    }
    for (bad, what) in [
        ("host=h password=hunter2", "must be written as postgres://"),
        ("\"postgres://u:hunter2@h/db\"", "without quotes in it"),
        ("postgres://u:hunter2#x@h/db", "write %23 for #"),
        ("postgres://u:42#x@h/db", "write %23 for #"),
        ("postgres://u:hunter2/x@h:5432/db", "%2F for /"),
        ("postgres://u:hunter2@h:54321234/db", "has an invalid port"),
        ("postgres://u:hunter2@h:5432,i:x/db", "has an invalid port"),
        ("postgres://u:hunter2@h:5432,/db", "an empty entry"),
    ] {
        let reported = load("postgres", bad).unwrap_err().to_string();
        assert!(reported.contains(what), "{reported}");
        assert!(!reported.contains("hunter2"), "{reported}");
        assert!(load("sqlite", bad).is_ok(), "nobody reads it");
    }
}

#[test]
fn advice_fits_where_a_value_came_from() {
    let environment = |name: &str, value: &str| Sources {
        environment: pairs(&[(name, value)]),
        ..Sources::default()
    };
    let overrides = |key: &str, value: &str| Sources {
        overrides: pairs(&[(key, value)]),
        ..Sources::default()
    };
    for (sources, advice) in [
        (
            environment("EIDER_HOSTS", "a.example"),
            "environment: hosts = \"a.example\": is a list of sections: write EIDER_HOSTS='[{name = \"a.example\"}]'",
        ),
        (
            environment("EIDER_HOSTS__0__NAME", "a.example"),
            "write EIDER_HOSTS='[{name = …}]'",
        ),
        (
            environment("EIDER_HOSTS", "[\"a.example\"]"),
            "write EIDER_HOSTS='[{name = \"a.example\"}]'",
        ),
        (
            overrides("hosts", "a.example"),
            "write --set hosts='[{name = \"a.example\"}]'",
        ),
        (
            environment("EIDER_HOSTS", "[{source.http.lookup_token = 'hunter2'"),
            "hosts = (secret): ",
        ),
        (
            environment("EIDER_LOGGING", "debug"),
            "set its keys one by one, for example EIDER_LOGGING__LEVEL=…",
        ),
        (
            environment("EIDER_STORAGE", "postgres://u:hunter2@h/db"),
            "storage = (secret): is a section: set its keys one by one, for example EIDER_STORAGE__ENGINE=…",
        ),
        (
            overrides("port", "5222"),
            "it belongs in the section listeners.c2s",
        ),
    ] {
        let text = sources.load().unwrap_err().to_string();
        assert!(text.contains(advice), "{text}");
    }
    // The suggested value works, even if the surrounding quotes are passed along.
    for value in ["[{name = \"a.example\"}]", "'[{name = \"a.example\"}]'"] {
        let config = environment("EIDER_HOSTS", value).load().unwrap();
        assert_eq!(config.hosts[0].name, "a.example");
    }
}

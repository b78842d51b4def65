//! Tests of the exposition and its reference page.

use super::*;

#[test]
fn shows_what_was_counted() {
    let metrics = Metrics::new();
    metrics.sessions.set(3);
    metrics.stanzas_in.message.inc_by(7);
    metrics.login("SCRAM-SHA-256", LoginOutcome::Success);
    metrics.refused("roster_items");
    metrics.commit(Duration::from_micros(900), 12);
    metrics.on_scrape(|m| {
        m.queue_bytes.set(5);
    });
    assert!(!metrics.render().contains("eider_cluster"), "of no member");
    metrics.members("voter", 2);
    metrics.cluster_serves.get_or_create(&[]).set(1);
    let text = metrics.render();
    for line in [
        "eider_sessions 3",
        "eider_stanzas_in_total{kind=\"message\"} 7",
        "eider_logins_total{mechanism=\"SCRAM-SHA-256\",outcome=\"success\"} 1",
        "eider_refused_total{limit=\"roster_items\"} 1",
        "eider_commit_messages_count 1",
        "eider_queue_bytes 5",
        "eider_cluster_members{role=\"voter\"} 2",
        "eider_cluster_serves 1",
        "# HELP eider_sessions_started Sessions started.\n",
    ] {
        assert!(text.contains(line), "{line} is not in\n{text}");
    }
    assert!(text.ends_with("# EOF\n"));
}

#[test]
fn the_reference_has_the_labels_that_are_exported() {
    let metrics = Metrics::new();
    metrics.login("PLAIN", LoginOutcome::Success);
    metrics.session_ended("closed");
    metrics.refused("roster_items");
    metrics.server_streams("incoming", "dialback").inc();
    metrics.server_not_reached("dns");
    metrics.pool("login").busy.inc();
    metrics.members("voter", 2);
    let (text, page) = (metrics.render(), reference());
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    for (name, labels) in samples.filter_map(|line| line.split_once('{')) {
        if name.ends_with("_bucket") {
            continue;
        }
        let name = name.trim_end_matches("_sum").trim_end_matches("_count");
        let start = format!("| `{name}` |");
        let row = page.lines().find(|row| row.starts_with(&start));
        let column = row.expect(name).split('|').nth(3).unwrap();
        for (label, _) in labels.split(',').filter_map(|pair| pair.split_once('=')) {
            assert!(column.contains(&format!("`{label}`")), "{name}: {label}");
        }
    }
}

#[test]
fn reference_is_not_stale() {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/reference/metrics.md"
    );
    let written = std::fs::read_to_string(path).unwrap_or_default();
    assert!(
        written == reference(),
        "docs/reference/metrics.md is out of date; run: eider config metrics > docs/reference/metrics.md"
    );
}

#[test]
fn a_value_that_is_no_longer_read_is_absent() {
    let metrics = Metrics::new();
    let is_first = std::sync::atomic::AtomicBool::new(true);
    metrics.on_scrape(move |metrics| {
        if is_first.swap(false, std::sync::atomic::Ordering::Relaxed) {
            metrics.disk_free_bytes.set(&[], 7.0);
            metrics.limit("a \"b\", c", 3_u32, 4_u32);
        }
    });
    let text = metrics.render();
    assert!(text.contains("\neider_disk_free_bytes 7\n"), "{text}");
    assert!(text.contains("eider_limit_used{limit=\"a _b__ c\"} 3\n"));
    assert!(!metrics.render().contains("eider_disk_free_bytes"));
}

#[test]
fn the_process_knows_its_own_resources() {
    let values = Metrics::new().values();
    assert!(values.get("eider_resident_bytes", &[]).unwrap() > 100_000.0);
    assert!(values.get("eider_open_files", &[]).unwrap() > 2.0);
    assert!(values.get("eider_cpu_seconds_total", &[]).unwrap() > 0.0);
}

#[test]
fn only_the_hosts_that_are_served_are_shown() {
    let metrics = Metrics::new();
    metrics.host("gone.example").sessions.inc();
    metrics.host("example.org").sessions.inc_by(2);
    metrics.on_scrape(|metrics| metrics.report_hosts(&["example.org", "new.example"]));
    let values = metrics.values();
    let sessions = |host| values.get("eider_host_sessions", &[("host", host)]);
    assert_eq!(sessions("example.org"), Some(2.0));
    assert_eq!(sessions("new.example"), Some(0.0));
    assert_eq!(sessions("gone.example"), None);
    // Its sessions are still closing, and must find the counter that they raised.
    assert_eq!(metrics.host("gone.example").sessions.get(), 1);
}

//! These tests open no connection.

use super::*;

const REMOTE: &str = "postgres://eider@192.0.2.1:5432/eider";

fn hosts(url: &str, config: &PostgresConfig) -> Arc<Hosts> {
    Hosts::new(url, true, config, |options| options).unwrap()
}

fn accepts(hosts: &Hosts, timeline: u32) -> bool {
    let seen = Lineage {
        system: 7,
        timeline,
    };
    hosts.record_primary(0, seen, true).is_ok()
}

#[test]
fn one_ip_address_is_checked_without_polling_unless_it_is_loopback() {
    let config = PostgresConfig::new(REMOTE);
    let remote = hosts(REMOTE, &config);
    assert!(remote.may_fail_over && !remote.needs_polling);
    assert!(accepts(&remote, 2) && !accepts(&remote, 1));
    assert!(!hosts("postgres://eider@127.0.0.1/eider", &config).may_fail_over);
}

#[test]
fn one_ip_address_ignores_the_record_of_a_former_list_of_hosts() {
    let directory = std::env::temp_dir().join(format!("eider-one-ip-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    let mut config = PostgresConfig::new(REMOTE);
    config.primaries_directory = Some(directory.clone());

    for (file, is_accepted) in [("primary-", true), ("primary-single-", false)] {
        let file = directory.join(format!("{file}192.0.2.1-5432-eider"));
        std::fs::write(file, "7 2\n").unwrap();
        assert_eq!(accepts(&hosts(REMOTE, &config), 1), is_accepted);
    }
    std::fs::remove_dir_all(directory).unwrap();
}

//! Tests the LDAP account source against a real OpenLDAP server (`Slapd`): names, limits, TLS, failover and groups.
//!
//! Most tests never start Eider's server, and only run commands with its configuration. `expect(server, user, password, text)`
//! runs `eider user test`, and checks that its output contains the text. With an empty password, it only looks the user up.
//! `findings` returns what `eider check` reports about the source.
//!
//! `Slapd::options` returns working options, one per line. The tests append lines or replace text in them. Replacing a key with
//! `#` turns its line into a TOML comment, which removes the option.

use anyhow::Result;
use eider_tests::harness::{Server, Slapd, external, free_port};

use super::{expect, findings, stopped};
use crate::commands::run;

const RIGHT: &str = "the password is right";
const ABSENT: &str = "no such user";

/// A stopped Eider server whose host has an LDAP source with these options.
fn server(options: &str) -> Result<Server> {
    stopped(
        "localhost",
        &format!("kind = 'ldap'\n[hosts.source.ldap]\n{options}"),
    )
}

#[test]
fn an_entry_has_exactly_one_name() -> Result<()> {
    let slapd = Slapd::start("")?;
    let server = server(&slapd.options())?;
    // Characters that are special in an LDAP filter must be taken literally. `\66` would be the escape for `f`.
    for name in ["a*", "(b)", "c\\d", "Jürgen", "fine", "twin"] {
        slapd.add_user(name, "pencil")?;
        expect(&server, name, "pencil", RIGHT)?;
    }
    for name in ["*", "fi*", "x)(uid=fine", "\\66ine"] {
        expect(&server, name, "pencil", ABSENT)?;
    }

    // If an entry has a second `uid`, only the one in its DN gets an account.
    let fine = Slapd::dn("fine");
    slapd.change(&format!(
        "dn: {fine}\nchangetype: modify\nadd: uid\nuid: alias\n"
    ))?;
    expect(&server, "alias", "pencil", "is not exactly alias")?;
    expect(&server, "fine", "pencil", RIGHT)?;

    // A name that two entries share is an error. An email address is a user name only if its domain is the host.
    slapd.change(
        "dn: cn=Other,ou=people,dc=example,dc=org\nobjectClass: inetOrgPerson\nsn: Other\nuid: twin\n\
         mail: other@localhost\nmail: foreign@example.com\n",
    )?;
    expect(&server, "twin", "pencil", "have the name twin")?;
    let by_mail = self::server(&(slapd.options() + "name_attribute = 'mail'"))?;
    expect(&by_mail, "other", "", "the user exists")?;
    expect(&by_mail, "foreign", "", ABSENT)
}

#[test]
fn the_password_policy_disables_locks_and_expires() -> Result<()> {
    let slapd = Slapd::start("")?;
    let server = server(&slapd.options())?;
    slapd.add_user("anna", "pencil")?;
    slapd.disable("anna", true)?;
    expect(&server, "anna", "", "disabled by pwdAccountLockedTime")?;

    // `disable` has set this attribute to the year 0, which means a permanent lock. Any other time is a lockout after wrong
    // passwords: the user is not disabled, but cannot log in.
    slapd.set("anna", "pwdAccountLockedTime", Some("20200101000000Z"))?;
    expect(&server, "anna", "", "the user exists")?;
    expect(&server, "anna", "pencil", "the source has locked")?;

    slapd.disable("anna", false)?;
    slapd.change("dn: cn=policy,dc=example,dc=org\nchangetype: modify\nadd: pwdMustChange\npwdMustChange: TRUE\n")?;
    slapd.set("anna", "pwdReset", Some("TRUE"))?;
    expect(&server, "anna", "pencil", "the password has expired")
}

/// A *fault* is a failure of the source, as opposed to an answer such as "no such user". This directory returns at most one entry
/// for a search, so any search that matches more exceeds its size limit.
#[test]
fn limits_and_wrong_settings_are_faults() -> Result<()> {
    let slapd = Slapd::start("sizelimit 1")?;
    slapd.add_user("anna", "pencil")?;
    slapd.add_user("bert", "pencil")?;
    let options = slapd.options();
    for (from, to, reason) in [
        ("service-secret", "old-secret", "bind_password failed"),
        ("ou=people", "ou=nobody", "noSuchObject"),
        ("ca_file", "#", "UnknownIssuer"),
        ("//localhost", "//127.0.0.1", "not valid for name"),
    ] {
        let server = server(&options.replace(from, to))?;
        expect(&server, "anna", "pencil", reason)?;
    }

    // If the option is missing, the password is read from a systemd credential that is named after the option.
    let elsewhere = server(&options.replace("bind_password", "#"))?;
    let credential = elsewhere
        .directory
        .join("hosts.localhost.source.ldap.bind_password");
    std::fs::write(credential, "service-secret\n")?;
    elsewhere.environment(vec![(
        "CREDENTIALS_DIRECTORY",
        elsewhere.directory.display().to_string(),
    )]);
    expect(&elsewhere, "anna", "pencil", RIGHT)?;

    // Unlike some other servers, Eider does not substitute `%u`, so this filter matches nobody.
    let unmatched = findings(&server(&format!("{options}user_filter = '(uid=%u)'"))?)?;
    assert!(unmatched[0].contains("no visible entry"), "{unmatched:?}");
    let limited = findings(&server(&format!(
        "{options}group_base = 'dc=example,dc=org'"
    ))?)?;
    assert!(limited[0].contains("source-groups-failing"), "{limited:?}");
    assert!(limited[0].contains("sizeLimitExceeded"), "{limited:?}");

    // Two entries now match. The truncated result must not be taken for a unique match.
    slapd.set("anna", "sn", Some("bert"))?;
    let by_surname = server(&format!("{options}name_attribute = 'sn'"))?;
    expect(&by_surname, "bert", "", "sizeLimitExceeded")
}

#[test]
fn the_next_server_is_used_if_one_is_down_or_hangs() -> Result<()> {
    let (hanging, working) = (Slapd::start("")?, Slapd::start("")?);
    working.add_user("anna", "pencil")?;
    hanging.freeze(true)?;
    // Nothing listens on the first port, and the second server never answers.
    let urls = format!(
        "'ldap://localhost:{}', 'ldap://localhost:{}', 'ldaps://localhost:{}'",
        free_port()?,
        hanging.port,
        working.ldaps_port
    );
    let own = format!("'ldap://localhost:{}'", working.port);
    let options = working
        .options()
        .replace(&own, &urls)
        .replace("ca_file", "#");
    let pem = std::fs::read_to_string(&working.authority)?;
    let server = server(&format!("{options}ca_pem = {pem:?}"))?;
    expect(&server, "anna", "pencil", RIGHT)
}

#[test]
fn names_are_escaped_and_the_check_needs_a_user_who_can_log_in() -> Result<()> {
    let slapd = Slapd::start("")?;
    slapd.add_user("kim o'neil", "pencil")?;
    let plain = server(&slapd.options())?;
    expect(&plain, r"kim\20o\27neil", "pencil", RIGHT)?;
    assert_eq!(findings(&plain)?, [""; 0]);
    slapd.set("kim o'neil", "mail", Some("kim@example.org"))?;
    slapd.change(
        "dn: cn=Chat,ou=people,dc=example,dc=org\nobjectClass: groupOfNames\nmember: cn=gone\n",
    )?;
    // Each option leaves nobody who can log in: the only address has another domain than the host, the group's only member does
    // not exist, or the group itself does not.
    for (option, reason) in [
        ("name_attribute = 'mail'", "name_domain"),
        ("login_group = '(cn=Chat)'", "not in login_group"),
        ("login_group = '(cn=Renamed)'", "matches 0 entries"),
    ] {
        let found = findings(&server(&(slapd.options() + option))?)?;
        assert!(found.concat().contains(reason), "{found:?}");
    }
    Ok(())
}

#[test]
fn certificates_can_be_pinned_and_presented() -> Result<()> {
    let scratch = stopped("localhost", "")?;
    let at = scratch.directory.display();
    // They are self-signed, and like Samba's have only a common name.
    for name in ["server", "client"] {
        let arguments = format!(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -keyout {name}.key -out {name}.pem"
        );
        let output = external("openssl")
            .args(arguments.split(' '))
            .current_dir(&scratch.directory)
            .output()?;
        assert!(output.status.success(), "{output:?}");
    }
    let slapd = Slapd::start(&format!(
        "TLSCertificateFile {at}/server.pem\nTLSCertificateKeyFile {at}/server.key\n\
         TLSCACertificateFile {at}/client.pem\nTLSVerifyClient demand"
    ))?;
    slapd.add_user("anna", "pencil")?;
    let options = format!(
        "urls = ['ldaps://localhost:{}']\nbase = 'ou=people,dc=example,dc=org'\nca_file = '{at}/server.pem'\n\
         client_certificate_file = '{at}/client.pem'\nclient_key_file = '{at}/client.key'",
        slapd.ldaps_port
    );
    expect(&server(&options)?, "anna", "pencil", RIGHT)?;
    expect(
        &server(&options.replace("client_", "#"))?,
        "anna",
        "",
        "the source failed",
    )?;
    expect(
        &server(&options.replace("server.pem", "client.pem"))?,
        "anna",
        "",
        "invalid peer certificate",
    )
}

/// Three kinds of group. `Outer` and `Inner` contain each other, and `Inner` contains `Unix`. Anna's DN is spelled differently
/// from her entry's, and `root` has no entry.
const GROUPS: &str = "\
dn: cn=Outer,ou=groups,dc=example,dc=org
objectClass: groupOfNames
member: cn=Inner,ou=groups,dc=example,dc=org
member: UID=Anna, ou=people,dc=example,dc=org
member: uid=dora,ou=people,dc=example,dc=org

dn: cn=Inner,ou=groups,dc=example,dc=org
objectClass: groupOfUniqueNames
uniqueMember: cn=Outer,ou=groups,dc=example,dc=org
uniqueMember: cn=Unix,ou=groups,dc=example,dc=org

dn: cn=Unix,ou=groups,dc=example,dc=org
objectClass: posixGroup
gidNumber: 1
memberUid: bert
memberUid: root
";

#[tokio::test]
async fn nested_groups_have_only_users_who_may_log_in() -> Result<()> {
    let slapd = Slapd::start("")?;
    for name in ["anna", "bert", "carl", "dora"] {
        slapd.add_user(name, "pencil")?;
    }
    slapd.disable("dora", true)?;
    slapd.change(GROUPS)?;
    let groups = "group_base = 'ou=groups,dc=example,dc=org'\ngroup_filter = '(cn=Outer)'\nnested_groups = true";
    let server = server(&(slapd.options() + groups))?;
    server.run()?;
    run(&server, "group sync localhost", "").await?;
    let shown = run(&server, "group show Outer@localhost", "").await?;
    let members = shown
        .lines()
        .filter_map(|line| line.strip_suffix("@localhost"));
    assert_eq!(Vec::from_iter(members), ["anna", "bert"], "{shown}");
    Ok(())
}

//! The attributes of Active Directory, added to the schema of OpenLDAP.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server, Slapd};
use eider_tests::scripts::run::PASSWORD;

use super::{config, failure, online};
use crate::commands::run;

const COMPUTED: &str = "msDS-User-Account-Control-Computed";

#[tokio::test]
async fn binary_ids_and_expired_lockouts_are_recognised() -> Result<()> {
    let slapd = Slapd::start(&format!(
        "attributetype ( 1.2.840.113556.1.4.2 NAME 'objectGUID' SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 )\n\
         attributetype ( 1.2.840.113556.1.4.1460 NAME '{COMPUTED}' SYNTAX 1.3.6.1.4.1.1466.115.121.1.27 )"
    ))?;
    slapd.add_user("anna", PASSWORD)?;
    let modify = format!("dn: {}\nchangetype: modify", Slapd::dn("anna"));
    slapd.change(&format!(
        "{modify}\nadd: objectClass\nobjectClass: extensibleObject\n"
    ))?;
    let server = Server::start(Kind::Eider, &config(&slapd, ""))?;
    // Only the first is valid UTF-8.
    for (guid, id) in [
        (
            "AEFCQ0RFRkdISUpLTE3DhA==",
            "004142434445464748494a4b4c4dc384",
        ),
        (
            "/0FCQ0RFRkdISUpLTE3DhA==",
            "ff4142434445464748494a4b4c4dc384",
        ),
    ] {
        slapd.change(&format!(
            "{modify}\nreplace: objectGUID\nobjectGUID:: {guid}\n"
        ))?;
        let printed = run(&server, "user test anna@localhost", "").await?;
        ensure!(printed.contains(id), "{printed}");
    }

    // Like the global catalog, this directory has no `pwdLastSet`.
    let findings = server.json_rows(&["check", "--no-dns"])?;
    let has_finding = findings
        .iter()
        .any(|one| one["id"] == "source-attribute-missing");
    ensure!(has_finding, "{findings:?}");

    // Eider does not read `pwdStartTime`, which makes the directory refuse the right password.
    slapd.set("anna", "pwdStartTime", Some("20991231000000Z"))?;
    slapd.set("anna", COMPUTED, Some("16"))?;
    failure(&server, "anna", PASSWORD).await?;
    slapd.set("anna", "pwdStartTime", None)?;
    slapd.set("anna", COMPUTED, Some("0"))?;
    online(&server, "anna").await.map(drop)
}

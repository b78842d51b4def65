//! Tests the protocol comparison, `tests/run --server`, with Eider in the place of the server that a user would name.
//!
//! That command runs (*plays*) protocol scripts against any XMPP server, with accounts that the user provides, and writes an HTML
//! page with the outcome and the transcript of each *case*, which is a script or one row of it. The server may be in real use, so
//! a case is `LeftOut` unless `tests/scripts/compare.toml` lists it as harmless and none of its steps looks risky. A case is
//! `NotApplicable` if it needs something that is not available, such as more accounts or control over the server.

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use eider_tests::harness::{Kind, Server, repository};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::compare::page::{self, Case, Outcome, Report};
use eider_tests::scripts::compare::rules::Rules;
use eider_tests::scripts::pattern::{self, Values};
use eider_tests::scripts::{parse, xml};
use std::process::Command;

const PASSWORD: &str = "un&mistakable";

/// Runs the command in the server's directory. An argument that is not an option selects scripts by name. If the command fails,
/// the error is its output.
fn compare_with(server: &Server, arguments: &[&str]) -> Result<()> {
    let output = Command::new(env!("CARGO_BIN_EXE_compare"))
        .args(["--server=localhost", "--timeout=60"])
        .args(["--accounts=accounts", "--output=page.html"])
        .arg(format!("--address={}:{}", server.address, server.port))
        .args(arguments)
        .current_dir(&server.directory)
        .output()?;
    let [told, error] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    ensure!(output.status.success(), "{told}{error}");
    Ok(())
}

fn case<'a>(report: &'a Report, name: &str) -> Result<&'a Case> {
    let found = report.cases.iter().find(|case| case.name == name);
    found.with_context(|| format!("{name} is not on the page"))
}

#[tokio::test]
async fn two_runs_share_accounts_and_a_page() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server
        .add_accounts(&["one", "two"].map(str::to_owned), PASSWORD)
        .await?;
    let accounts = format!("one {PASSWORD}\r\ntwo@localhost {PASSWORD}\n");
    std::fs::write(server.directory.join("accounts"), accounts)?;
    // The server's certificate is from a test CA, so the command must fail, and name the option that makes it trust the CA.
    let untrusted = compare_with(&server, &["xep-0199"]).unwrap_err();
    assert!(
        format!("{untrusted:#}").contains("--ca-file"),
        "{untrusted:#}"
    );

    // These scripts leave contacts, a block list, archived messages and a room. They must not disturb the second run.
    let played = ["xep-0191", "xep-0059", "xep-0045-talk"];
    let path = server.directory.join("page.html");
    let trust = format!("--ca-file={}", server.authority.display());
    let beside = format!("--beside={}", path.display());
    let mut arguments = vec![trust.as_str(), "xep-0077", "reload"];
    arguments.extend(played);
    compare_with(&server, &arguments)?;
    // With `--beside`, the second run's page also shows the first run.
    arguments.push(&beside);
    compare_with(&server, &arguments)?;
    let reports = page::read(&path)?;
    assert_eq!(reports.len(), 2);
    for report in &reports {
        for name in played {
            let case = case(report, name)?;
            assert_eq!(case.outcome, Outcome::Passed, "{name}: {}", case.reason);
        }
        // `xep-0077` changes passwords and removes accounts, and `reload` changes the server's configuration. `xep-0191-rooms`
        // was selected along with `xep-0191`, but only two accounts were provided.
        assert_eq!(case(report, "xep-0077")?.outcome, Outcome::LeftOut);
        assert_eq!(case(report, "reload")?.outcome, Outcome::NotApplicable);
        assert_eq!(case(report, "xep-0191-rooms")?.reason, "Needs 3 accounts.");
    }
    // `psst` is the text of a message in `xep-0045-talk`. The page stores its transcripts compressed, so the text must appear
    // only in the decoded reports. They must not contain the password, whose end is `mistakable` however the `&` is escaped, nor
    // its SASL encoding. Nor may they contain `bad-request`, because the scripts' invalid requests must not have been sent.
    assert!(!std::fs::read_to_string(&path)?.contains("<body>psst"));
    let text = serde_json::to_string(&reports)?;
    assert!(text.contains("mechanism='PLAIN'>[removed]") && text.contains("<body>psst"));
    assert!(!text.contains("mistakable") && !text.contains("bad-request"));
    assert!(!text.contains(&BASE64.encode(format!("\0one\0{PASSWORD}"))));

    // The command deletes the accounts' data. It must refuse an account that looks real, because it has a contact that is not one
    // of the provided accounts.
    let mut two = Client::log_in(Transport::Direct, &server, ("two", PASSWORD), "desk").await?;
    let contact = "<query xmlns='jabber:iq:roster'><item jid='anna@localhost'/></query>";
    two.ask("set", "add", contact).await?;
    let refusal = compare_with(&server, &arguments).unwrap_err();
    assert!(refusal.to_string().contains("throwaway"), "{refusal:#}");
    Ok(())
}

#[test]
fn only_scripts_known_to_be_harmless_are_played() -> Result<()> {
    let rules = Rules::load()?;
    for name in &rules.harmless {
        let path = repository().join(format!("tests/scripts/{name}.script"));
        assert!(
            path.exists(),
            "compare.toml lists {name}, which does not exist"
        );
    }
    // Whether a script of this name is played, if its client `a/r` logs in and then does `step` with the XML in `block`.
    let is_played = |name: &str, step: &str, block: &str| -> Result<bool> {
        let scripts = parse::parse(name, &format!("a/r logs in\na/r {step}\n    {block}\n"))?;
        Ok(rules.excludes(&scripts[0]).is_none())
    };
    let message = "<message to='{a}'/>";
    assert!(is_played("xep-0199", "sends", message)?);
    assert!(!is_played("xep-0199-new", "sends", message)?);
    // Even in a script that is listed as harmless, each of these steps must exclude it: a flood, sending byte by byte, provoking
    // an error for invalid input, malformed XML, a huge stanza, writing to two strangers, and removing the account.
    for (step, block) in [
        ("sends 1000 times", message),
        ("trickles", message),
        (
            "gets",
            "<iq type='error'><error><bad-request/></error></iq>",
        ),
        ("sends", "<message to='{a}'>"),
        ("sends", "<message>{repeat 99999 x}</message>"),
        ("sends", "<message to='anna@{host}'/>"),
        ("sends", "<message to='a@other.example'/>"),
        (
            "sends",
            "<iq type='set'><query xmlns='jabber:iq:register'><remove/></query></iq>",
        ),
    ] {
        assert!(!is_played("xep-0199", step, block)?, "{step} {block}");
    }
    Ok(())
}

/// Another server may add elements and attributes to an expected stanza, unless they change its meaning or reveal something. It
/// may not omit a required one. The strict comparison, which Eider's own tests use, rejects every one of these stanzas.
#[test]
fn harmless_additions_are_no_failures() -> Result<()> {
    let tolerance = Rules::load()?.tolerance;
    let expected = xml::parse_all("<presence><x xmlns='urn:x'><item role='none'/></x></presence>")?;
    for (is_harmless, got) in [
        (
            true,
            "<presence id='1'><x xmlns='urn:x'><item role='none'/><status code='100'/></x></presence>",
        ),
        (
            false,
            "<presence type='error'><x xmlns='urn:x'><item role='none'/></x></presence>",
        ),
        (
            false,
            "<presence><x xmlns='urn:x'><item role='none' jid='a@b'/></x></presence>",
        ),
        (
            false,
            "<presence><x xmlns='urn:x'><item role='none'/><item/></x></presence>",
        ),
        (false, "<presence><x xmlns='urn:x'/></presence>"),
    ] {
        let (node, values) = (&xml::parse_all(got)?[0], &mut Values::new());
        let compared = pattern::matches_within(&tolerance, &expected[0], node, values);
        assert_eq!(compared.is_ok(), is_harmless, "{got}");
        assert!(
            pattern::matches(&expected[0], node, values).is_err(),
            "{got}"
        );
    }
    Ok(())
}

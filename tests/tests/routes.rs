//! Requests a user's data through every IQ route: as a stranger, as a blocked contact, and for
//! comparison from another resource of the user. A route that is missing from the table fails the
//! test.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use eider::server::core::{Core, CoreParts, TlsContext};
use eider_config::load::from_text;
use eider_core::spec::{Component, Target};
use eider_tests::harness::{Kind, Server, temporary_directory};
use eider_tests::scripts::client::{Client, Received, TIMEOUT};

const PASSWORD: &str = "a-long-password";
/// Marks all of juliet's private data.
const SECRET: &str = "SECRET";

#[derive(Clone, Copy, Debug, PartialEq)]
enum ExpectedAnswer {
    /// This error.
    Refused(&'static str),
    NoUserData,
    /// Her public data, which is her vCard.
    Public,
    /// Any result.
    Result,
    /// The request is skipped, because it would remove the account.
    Skipped,
}
use ExpectedAnswer::{NoUserData, Public, Refused};

/// One request to one route.
struct Case {
    target: Target,
    kind: &'static str,
    ns: &'static str,
    name: &'static str,
    /// Attributes and content of the payload.
    attributes: &'static str,
    content: &'static str,
    /// The answers to a stranger, to a blocked contact, and to another resource of juliet.
    stranger: ExpectedAnswer,
    blocked: ExpectedAnswer,
    own: ExpectedAnswer,
}

const UNAVAILABLE: ExpectedAnswer = Refused("service-unavailable");

/// A request to juliet's account.
fn account(kind: &'static str, ns: &'static str, name: &'static str) -> Case {
    Case {
        target: Target::Account,
        kind,
        ns,
        name,
        attributes: "",
        content: "",
        stranger: UNAVAILABLE,
        blocked: UNAVAILABLE,
        own: ExpectedAnswer::Result,
    }
}

/// A request to the host.
fn server(kind: &'static str, ns: &'static str, name: &'static str) -> Case {
    Case {
        target: Target::Server,
        stranger: NoUserData,
        blocked: NoUserData,
        ..account(kind, ns, name)
    }
}

/// A request to the upload service.
fn upload(kind: &'static str, ns: &'static str, name: &'static str) -> Case {
    Case {
        target: Target::Component(Component::Upload),
        ..server(kind, ns, name)
    }
}

/// A request to the SOCKS5 proxy.
fn proxy(kind: &'static str, ns: &'static str, name: &'static str) -> Case {
    Case {
        target: Target::Component(Component::Proxy),
        ..server(kind, ns, name)
    }
}

/// A request to the room service.
fn rooms(kind: &'static str, ns: &'static str, name: &'static str) -> Case {
    Case {
        target: Target::Component(Component::Rooms),
        ..server(kind, ns, name)
    }
}

/// A request to the publish-subscribe service.
fn pubsub(kind: &'static str, ns: &'static str, name: &'static str) -> Case {
    Case {
        target: Target::Component(Component::Pubsub),
        ..server(kind, ns, name)
    }
}

impl Case {
    fn content(self, content: &'static str) -> Self {
        Case { content, ..self }
    }

    fn attributes(self, attributes: &'static str) -> Self {
        Case { attributes, ..self }
    }

    fn stranger(self, stranger: ExpectedAnswer) -> Self {
        Case { stranger, ..self }
    }

    fn own(self, own: ExpectedAnswer) -> Self {
        Case { own, ..self }
    }

    fn everyone(self, expected: ExpectedAnswer) -> Self {
        Case {
            stranger: expected,
            blocked: expected,
            own: expected,
            ..self
        }
    }

    fn payload(&self) -> String {
        let Case {
            ns,
            name,
            attributes,
            content,
            ..
        } = self;
        format!("<{name} xmlns='{ns}' {attributes}>{content}</{name}>")
    }
}

const INFO: &str = "http://jabber.org/protocol/disco#info";
const ITEMS: &str = "http://jabber.org/protocol/disco#items";
const LAST: &str = "jabber:iq:last";
const PING: &str = "urn:xmpp:ping";
const REGISTER: &str = "jabber:iq:register";
const SESSION: &str = "urn:ietf:params:xml:ns:xmpp-session";
const BIND: &str = "urn:ietf:params:xml:ns:xmpp-bind";
const COMMANDS: &str = "http://jabber.org/protocol/commands";
const CLIENTS: &str = "urn:xmpp:cam:0";
const MAM: &str = "urn:xmpp:mam:2";
const CARBONS: &str = "urn:xmpp:carbons:2";
const PUSH: &str = "urn:xmpp:push:0";
const BLOCKING: &str = "urn:xmpp:blocking";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const OWNER: &str = "http://jabber.org/protocol/pubsub#owner";
const ROSTER: &str = "jabber:iq:roster";
const PRIVATE: &str = "jabber:iq:private";
const VCARD: &str = "vcard-temp";

fn server_cases() -> Vec<Case> {
    let other = "<username>juliet</username><password>stolen-password</password>";
    vec![
        server("get", INFO, "query"),
        server("get", ITEMS, "query"),
        server("get", ITEMS, "query").attributes("node='http://jabber.org/protocol/commands'"),
        server("get", LAST, "query"),
        server("get", PING, "ping"),
        server("get", "jabber:iq:version", "query"),
        server("get", "jabber:iq:search", "query"),
        server("set", "jabber:iq:search", "query"),
        server("get", "urn:xmpp:time", "time"),
        server("get", "urn:xmpp:extdisco:2", "services").everyone(UNAVAILABLE),
        server("get", "urn:xmpp:extdisco:2", "credentials").everyone(UNAVAILABLE),
        server("set", SESSION, "session"),
        server("set", BIND, "bind").everyone(Refused("not-allowed")),
        server("get", REGISTER, "query"),
        server("set", REGISTER, "query")
            .content(other)
            .everyone(Refused("not-allowed"))
            .own(ExpectedAnswer::Result),
        server("set", COMMANDS, "command")
            .attributes("node='http://jabber.org/protocol/admin#delete-user' action='execute'")
            .everyone(Refused("forbidden")),
        server("set", COMMANDS, "command")
            .attributes("node='urn:xmpp:invite#invite' action='execute'")
            .everyone(Refused("forbidden")),
        server("set", COMMANDS, "command")
            .attributes("node='urn:xmpp:invite#create-account' action='execute'")
            .everyone(Refused("forbidden")),
    ]
}

fn upload_cases() -> Vec<Case> {
    vec![
        upload("get", INFO, "query"),
        upload("get", ITEMS, "query"),
        upload("get", "urn:xmpp:http:upload:0", "request").attributes("filename='a' size='1'"),
        upload("set", "urn:eider:upload:0", "delete")
            .attributes("url='https://localhost/files/none/a'")
            .everyone(Refused("item-not-found")),
        proxy("get", INFO, "query"),
        proxy("get", ITEMS, "query"),
        proxy("get", "http://jabber.org/protocol/bytestreams", "query"),
    ]
}

fn account_cases() -> Vec<Case> {
    let item = "<item jid='eve@elsewhere.example' subscription='both'/>";
    let block = "<item jid='nurse@localhost'/>";
    let prefs = "<always/><never/>";
    vec![
        account("get", PING, "ping"),
        account("set", SESSION, "session"),
        account("set", BIND, "bind").own(Refused("not-allowed")),
        account("set", CARBONS, "enable"),
        account("set", CARBONS, "disable"),
        account("set", PUSH, "enable")
            .attributes("jid='push.example' node='n'")
            .own(Refused("not-allowed")),
        account("set", PUSH, "disable").attributes("jid='push.example'"),
        account("get", "urn:eider:push:0", "vapid").own(Refused("item-not-found")),
        account("set", "urn:eider:mucsub:0", "skip-replay"),
        account("get", "urn:eider:push:0", "mute"),
        account("set", "urn:eider:push:0", "mute").attributes("jid='a@b.example'"),
        account("get", REGISTER, "query"),
        account("set", REGISTER, "query")
            .content("<remove/>")
            .own(ExpectedAnswer::Skipped),
        account("get", LAST, "query").stranger(Refused("forbidden")),
        account("get", ROSTER, "query"),
        account("set", ROSTER, "query")
            .content(item)
            .stranger(Refused("forbidden")),
        account("get", PRIVATE, "query").content("<x xmlns='urn:p'/>"),
        account("set", PRIVATE, "query").content("<x xmlns='urn:p'>forged</x>"),
        account("get", VCARD, "vCard").stranger(Public),
        account("set", VCARD, "vCard")
            .content("<FN>forged</FN>")
            .stranger(Refused("forbidden")),
        account("get", "urn:xmpp:inbox:1", "inbox"),
        account("get", "urn:eider:conversations:0", "compare"),
        account("set", "urn:eider:offline:0", "skip-fetch"),
        account("get", "urn:eider:names:0", "names"),
        account("set", "urn:eider:resend:0", "resend").attributes("since='2020-01-01T00:00:00Z'"),
        account("set", "urn:eider:conversations:0", "conversation")
            .attributes("jid='a@b.example' pinned='true'"),
        account("get", MAM, "query"),
        account("set", MAM, "query").attributes("queryid='q'"),
        account("get", MAM, "metadata"),
        account("get", MAM, "prefs"),
        account("set", MAM, "prefs")
            .attributes("default='never'")
            .content(prefs),
        account("get", CLIENTS, "list"),
        account("set", CLIENTS, "revoke")
            .attributes("id='unknown'")
            .own(Refused("item-not-found")),
        account("get", "jabber:iq:privacy", "query"),
        account("set", "jabber:iq:privacy", "query").content("<active/>"),
        account("set", "urn:xmpp:invisible:1", "invisible"),
        account("set", "urn:xmpp:invisible:1", "visible"),
        account("set", "urn:xmpp:invisible:0", "invisible"),
        account("set", "urn:xmpp:invisible:0", "visible"),
        account("set", "urn:xmpp:visible:0", "visible"),
        account("get", BLOCKING, "blocklist"),
        account("set", BLOCKING, "block").content(block),
        account("set", BLOCKING, "unblock").content("<item jid='paris@localhost'/>"),
        account("get", INFO, "query"),
        account("get", INFO, "query").attributes("node='urn:SECRET'"),
        account("get", ITEMS, "query").stranger(NoUserData),
        account("get", ITEMS, "query")
            .attributes("node='urn:SECRET'")
            .stranger(NoUserData),
    ]
}

/// Reads and writes of a PEP node that contacts see, and changes of it.
fn pep_cases() -> Vec<Case> {
    let forged =
        "<publish node='urn:SECRET'><item id='i'><x xmlns='urn:p'>forged</x></item></publish>";
    let options = "<configure node='urn:SECRET'/>";
    let affiliation = "<affiliations node='urn:SECRET'>\
        <affiliation jid='eve@localhost' affiliation='outcast'/></affiliations>";
    let refused = |condition, case: Case| case.stranger(Refused(condition));
    vec![
        refused(
            "not-authorized",
            account("get", PUBSUB, "pubsub").content("<items node='urn:SECRET'/>"),
        ),
        refused(
            "not-authorized",
            account("set", PUBSUB, "pubsub")
                .content("<subscribe node='urn:SECRET' jid='eve@localhost'/>")
                .own(Refused("bad-request")),
        ),
        refused(
            "forbidden",
            account("set", PUBSUB, "pubsub").content(forged),
        ),
        refused(
            "forbidden",
            account("set", PUBSUB, "pubsub")
                .content("<retract node='urn:SECRET'><item id='none'/></retract>")
                .own(Refused("item-not-found")),
        ),
        refused(
            "service-unavailable",
            account("set", PUBSUB, "pubsub").content("<create node='urn:eve'/>"),
        ),
        refused(
            "forbidden",
            account("get", OWNER, "pubsub").content(options),
        ),
        refused(
            "forbidden",
            account("get", OWNER, "pubsub").content("<affiliations node='urn:SECRET'/>"),
        ),
        refused(
            "forbidden",
            account("get", OWNER, "pubsub").content("<subscriptions node='urn:SECRET'/>"),
        ),
        refused(
            "forbidden",
            account("set", OWNER, "pubsub").content(affiliation),
        ),
        refused(
            "forbidden",
            account("set", OWNER, "pubsub").content("<purge node='urn:SECRET'/>"),
        ),
        refused(
            "forbidden",
            account("set", OWNER, "pubsub").content("<delete node='urn:SECRET'/>"),
        ),
    ]
}

/// Requests for the same node at the pubsub service, where it does not exist.
fn pubsub_service_cases() -> Vec<Case> {
    let missing = |case: Case| case.everyone(Refused("item-not-found"));
    vec![
        pubsub("get", INFO, "query"),
        pubsub("get", ITEMS, "query"),
        missing(pubsub("get", PUBSUB, "pubsub").content("<items node='urn:SECRET'/>")),
        missing(pubsub("get", OWNER, "pubsub").content("<configure node='urn:SECRET'/>")),
        pubsub("set", "http://jabber.org/protocol/commands", "command")
            .attributes("node='http://jabber.org/protocol/pubsub#get-pending'")
            .everyone(Refused("forbidden")),
    ]
}

fn cases() -> Vec<Case> {
    let mut cases = server_cases();
    cases.extend(upload_cases());
    cases.extend([
        rooms("get", INFO, "query"),
        rooms("get", ITEMS, "query"),
        rooms("get", "urn:xmpp:mucsub:0", "subscriptions"),
        rooms("get", "urn:xmpp:channel-search:0:search", "search"),
    ]);
    cases.extend(account_cases());
    cases.extend(pep_cases());
    cases.extend(pubsub_service_cases());
    cases
}

fn key(target: Target, ns: &str, name: &str) -> String {
    format!("{target:?} {ns} {name}")
}

/// The IQ routes that a real server registers.
async fn routes() -> Result<BTreeSet<String>> {
    let directory = temporary_directory()?;
    let text = format!("data_directory = '{}'", directory.display());
    let config = from_text(Path::new("routes.toml"), &text)?;
    let storage = eider_storage::open(&config.storage_config()).await?;
    let (tls, _) = TlsContext::load(&config, UNIX_EPOCH + Duration::from_secs(1_800_000_000))?;
    let (_sender, watch) = tokio::sync::watch::channel(Arc::new(config));
    let core = Core::build(CoreParts::alone(watch, storage.clone(), Arc::new(tls))).await?;
    let routes = core.parts.router.routes().all();
    let keys = routes
        .map(|route| key(route.target, route.ns, route.name))
        .collect();
    core.stop().await;
    storage.close().await;
    std::fs::remove_dir_all(directory)?;
    Ok(keys)
}

#[tokio::test]
async fn every_route_is_in_the_table() {
    let listed: BTreeSet<String> = cases()
        .iter()
        .map(|case| key(case.target, case.ns, case.name))
        .collect();
    let routes = routes().await.expect("a core is built");
    let missing: Vec<&String> = routes.difference(&listed).collect();
    let unknown: Vec<&String> = listed.difference(&routes).collect();
    assert!(missing.is_empty(), "not in the table: {missing:#?}");
    assert!(unknown.is_empty(), "no such routes: {unknown:#?}");
}

async fn log_in(server: &Server, user: &str, resource: &str) -> Result<Client> {
    let mut client = Client::connect(server, user, false).await?;
    client.open().await?;
    client.start_tls().await?;
    client.authenticate(PASSWORD).await?;
    client.bind(resource).await?;
    client.send(b"<presence/>").await?;
    client.barrier().await?;
    Ok(client)
}

/// Sends a request. Returns a summary of the response, and the XML of everything received.
async fn ask(client: &mut Client, kind: &str, to: &str, payload: &str) -> Result<(String, String)> {
    client.queue.clear();
    let iq = format!("<iq type='{kind}' id='cell' to='{to}'>{payload}</iq>");
    client.send(iq.as_bytes()).await?;
    let mut xml = String::new();
    loop {
        match client.read(TIMEOUT).await? {
            Received::Node(node) if node.attr("id") == Some("cell") => {
                xml.push_str(&node.to_string());
                return Ok((node.summary(), xml));
            }
            Received::Node(node) => xml.push_str(&node.to_string()),
            other => anyhow::bail!("got {other:?}"),
        }
    }
}

async fn ask_own_account(client: &mut Client, kind: &str, payload: &str) -> Result<()> {
    let own = client.jid.split('/').next().unwrap_or_default().to_owned();
    let (summary, xml) = ask(client, kind, &own, payload).await?;
    ensure!(summary == "iq result", "{payload}: {xml}");
    Ok(())
}

/// Stores data of every kind for juliet. Only the vCard is public.
async fn store_user_data(juliet: &mut Client, host: &str) -> Result<()> {
    for payload in [
        "<query xmlns='jabber:iq:private'><x xmlns='urn:p'>SECRET</x></query>",
        "<vCard xmlns='vcard-temp'><FN>Juliet</FN></vCard>",
        "<query xmlns='jabber:iq:roster'><item jid='SECRET@elsewhere.example' name='SECRET'/></query>",
        "<block xmlns='urn:xmpp:blocking'><item jid='SECRET@elsewhere.example'/></block>",
        "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:SECRET'><item id='i'>\
         <x xmlns='urn:p'>SECRET</x></item></publish></pubsub>",
    ] {
        ask_own_account(juliet, "set", payload).await?;
    }
    let message = format!("<message to='{}'><body>SECRET</body></message>", juliet.jid);
    juliet.send(message.as_bytes()).await?;
    juliet.barrier().await?;
    // Paris is a contact, then blocked.
    let paris = format!("<presence type='subscribed' to='paris@{host}'/>");
    juliet.send(paris.as_bytes()).await?;
    juliet.barrier().await?;
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='paris@{host}'/></block>");
    ask_own_account(juliet, "set", &block).await
}

/// Reads, as juliet, all data that the requests could have changed.
async fn read_user_data(juliet: &mut Client) -> Result<Vec<String>> {
    let own = juliet.jid.split('/').next().unwrap_or_default().to_owned();
    let mut all = Vec::new();
    for payload in [
        "<query xmlns='jabber:iq:private'><x xmlns='urn:p'/></query>",
        "<vCard xmlns='vcard-temp'/>",
        "<query xmlns='jabber:iq:roster'/>",
        "<blocklist xmlns='urn:xmpp:blocking'/>",
        "<prefs xmlns='urn:xmpp:mam:2'/>",
        "<metadata xmlns='urn:xmpp:mam:2'/>",
        "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:SECRET'/></pubsub>",
        "<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><affiliations node='urn:SECRET'/></pubsub>",
        "<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><configure node='urn:SECRET'/></pubsub>",
        "<query xmlns='http://jabber.org/protocol/disco#items'/>",
    ] {
        all.push(ask(juliet, "get", &own, payload).await?.1);
    }
    Ok(all)
}

/// Describes how a response differs from the expected one, if it does.
fn mismatch(expected: ExpectedAnswer, summary: &str, xml: &str) -> Option<String> {
    let fits = match expected {
        Refused(condition) => {
            summary.starts_with("iq error") && summary.ends_with(condition) && !xml.contains(SECRET)
        }
        NoUserData => summary == "iq result" && !xml.contains(SECRET),
        Public => summary == "iq result" && xml.contains("Juliet") && !xml.contains(SECRET),
        ExpectedAnswer::Result | ExpectedAnswer::Skipped => summary == "iq result",
    };
    (!fits).then(|| format!("expected {expected:?}, got {xml}"))
}

async fn run_all_cases(
    client: &mut Client,
    who: &str,
    host: &str,
    expected: impl Fn(&Case) -> ExpectedAnswer,
) -> Result<Vec<String>> {
    let mut failures = Vec::new();
    for case in cases() {
        let to = match case.target {
            Target::Server => host.to_owned(),
            Target::Account => format!("juliet@{host}"),
            Target::Component(Component::Upload) => format!("upload.{host}"),
            Target::Component(Component::Rooms) => format!("conference.{host}"),
            Target::Component(Component::Pubsub) => format!("pubsub.{host}"),
            Target::Component(Component::Proxy) => format!("proxy.{host}"),
        };
        if expected(&case) == ExpectedAnswer::Skipped {
            continue;
        }
        let payload = case.payload();
        let (summary, xml) = ask(client, case.kind, &to, &payload)
            .await
            .with_context(|| format!("{who}: {payload}"))?;
        if let Some(why) = mismatch(expected(&case), &summary, &without_echo(&xml, &payload)) {
            failures.push(format!("{who}, {} {payload}: {why}", case.kind));
        }
    }
    Ok(failures)
}

/// Masks the requested node name. Responses echo it, which is not a leak.
fn without_echo(xml: &str, payload: &str) -> String {
    if payload.contains("urn:SECRET") {
        xml.replace("node='urn:SECRET'", "node='asked'")
    } else {
        xml.to_owned()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_gets_at_another_account() -> Result<()> {
    let server = Server::start(Kind::Eider, "[file_proxy]\nenabled = true")?;
    let users = ["juliet", "eve", "paris"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let host = server.domain.clone();
    let mut paris = log_in(&server, "paris", "x").await?;
    let ask_juliet = format!("<presence type='subscribe' to='juliet@{host}'/>");
    paris.send(ask_juliet.as_bytes()).await?;
    paris.barrier().await?;
    let mut juliet = log_in(&server, "juliet", "balcony").await?;
    store_user_data(&mut juliet, &host).await?;
    let mut eve = log_in(&server, "eve", "x").await?;
    let before = read_user_data(&mut juliet).await?;

    let mut failures = run_all_cases(&mut eve, "stranger", &host, |case| case.stranger).await?;
    failures.extend(run_all_cases(&mut paris, "blocked", &host, |case| case.blocked).await?);
    assert_eq!(
        before,
        read_user_data(&mut juliet).await?,
        "something has changed"
    );
    let mut other = log_in(&server, "juliet", "orchard").await?;
    failures.extend(run_all_cases(&mut other, "own resource", &host, |case| case.own).await?);
    assert!(
        failures.is_empty(),
        "{}\n{} cells",
        failures.join("\n"),
        failures.len()
    );
    Ok(())
}

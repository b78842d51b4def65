//! Tests ACME against pebble, a real CA, and checks which certificates the server presents.
//!
//! An `Authority` is pebble together with the DNS server that it queries, whose records a test can set.

mod failed_requests;
mod growing;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{
    Authority, ChallengePorts, Cloud, Cluster, Kind, ReverseProxy, Server, free_port, require_root,
    trusting,
};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName, pem::PemObject as _};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::block_in_place;
use tokio_rustls::TlsConnector;

/// The host of every server in these tests.
const HOST: &str = "eider.example";
const TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A TLS client that trusts both the ACME CA and the server's private CA.
struct TrustingClient(Arc<ClientConfig>);

/// The kind of certificate that the server presents for a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Presented {
    Nothing,
    PrivateCa,
    Public,
}

impl TrustingClient {
    async fn new(server: &Server, authority: &Authority) -> Result<Self> {
        let own = CertificateDer::from_pem_file(&server.authority)?;
        Ok(TrustingClient(trusting(vec![
            own,
            authority.root().await?,
        ])?))
    }

    async fn look(&self, server: &Server, name: &str) -> Presented {
        let own = b"Eider local authority";
        match certificate(server, name, &self.0).await {
            Ok(leaf) if leaf.windows(own.len()).any(|part| part == own) => Presented::PrivateCa,
            Ok(_) => Presented::Public,
            Err(_) => Presented::Nothing,
        }
    }

    /// Waits until the server presents a public certificate for a name.
    async fn await_public(&self, server: &Server, name: &str) -> Result<()> {
        let began = Instant::now();
        while self.look(server, name).await != Presented::Public {
            ensure!(
                began.elapsed() < TIMEOUT,
                "none for {name}: {}",
                server.log_of_run()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// The certificate that a client gets and trusts for a name, at the port for direct TLS.
async fn certificate(
    server: &Server,
    name: &str,
    tls_config: &Arc<ClientConfig>,
) -> Result<CertificateDer<'static>> {
    certificate_at((server.address, server.direct_port), name, tls_config).await
}

async fn certificate_at(
    address: (Ipv4Addr, u16),
    name: &str,
    tls_config: &Arc<ClientConfig>,
) -> Result<CertificateDer<'static>> {
    let socket = TcpStream::connect(address).await?;
    let connector = TlsConnector::from(tls_config.clone());
    let stream = connector.connect(ServerName::try_from(name.to_owned())?, socket);
    let stream = tokio::time::timeout(Duration::from_secs(10), stream).await??;
    let chain = stream.get_ref().1.peer_certificates();
    let leaf = chain
        .and_then(|chain| chain.first())
        .context("no certificate")?;
    Ok(leaf.clone().into_owned())
}

async fn command(server: &Server, arguments: &str) -> Result<String> {
    let arguments: Vec<String> = arguments.split(' ').map(str::to_owned).collect();
    server.command(&arguments, "").await
}

/// Logs in one client each with STARTTLS, direct TLS and WebSocket.
async fn log_in_by_each_transport(server: &Server, user: &str) -> Result<Vec<Client>> {
    server.add_accounts(&[user.to_owned()], PASSWORD).await?;
    let mut all = Vec::new();
    for way in [Transport::Starttls, Transport::Direct, Transport::WebSocket] {
        let client = Client::log_in(way, server, (user, PASSWORD), &format!("{way:?}")).await?;
        all.push(client);
    }
    Ok(all)
}

/// Checks that all sessions are still open.
async fn assert_connected(clients: &mut [Client]) -> Result<()> {
    for client in clients {
        let outcome = client.barrier().await;
        outcome.with_context(|| client.jid.clone())?;
    }
    Ok(())
}

/// Starts a server for `eider.example`, and a CA that validates it with the challenge type `challenge`.
fn start_server_and_ca(challenge: &str, settings: Value) -> Result<(Server, Authority)> {
    let server = Server::start(Kind::Eider, "hosts = [{ name = 'eider.example' }]")?;
    let ports = ChallengePorts {
        tls_port: server.direct_port,
        http_port: free_port()?,
    };
    let authority = Authority::start(ports, settings)?;
    server.change_config(&authority.config())?;
    server.change_config(&format!(
        "[acme]\nchallenge = '{challenge}'\n[listeners.plain]\naddress = '127.0.0.1'\nport = {}\n",
        ports.http_port
    ))?;
    Ok((server, authority))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_gets_a_certificate_by_itself() -> Result<()> {
    let (server, authority) = start_server_and_ca("tls-alpn-01", json!({}))?;
    let probe = TrustingClient::new(&server, &authority).await?;
    ensure!(probe.look(&server, HOST).await == Presented::PrivateCa);
    let mut clients = log_in_by_each_transport(&server, "juliet").await?;
    command(&server, "reload").await?;
    probe.await_public(&server, HOST).await?;
    assert_connected(&mut clients).await?;
    // The certificate is stored, so the next start presents it immediately without a new order.
    server.terminate()?;
    server.run()?;
    ensure!(probe.look(&server, HOST).await == Presented::Public);
    let (orders, issued) = (authority.orders(), authority.issued());
    ensure!(
        (orders, issued) == (1, 1),
        "{orders} orders, {issued} certificates"
    );
    // An early renewal tells the CA which certificate it replaces. Pebble cannot find a serial
    // number with a leading zero, which is one in 256, so renew again in that case.
    let mut attempts = 0;
    while authority.count("is a replacement of") == 0 {
        attempts += 1;
        ensure!(attempts <= 3, "{}", authority.log());
        let last = certificate(&server, HOST, &probe.0).await?;
        command(&server, "certificate renew").await?;
        let began = Instant::now();
        while certificate(&server, HOST, &probe.0).await? == last {
            ensure!(
                began.elapsed() < TIMEOUT,
                "no next one: {}",
                server.log_of_run()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    // The operator's own certificate file takes precedence.
    let own = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
    let pem = format!("{}{}", own.cert.pem(), own.signing_key.serialize_pem());
    std::fs::write(server.directory.join("data/certificates/own.pem"), pem)?;
    command(&server, "reload").await?;
    ensure!(
        certificate(&server, HOST, &trusting(vec![own.cert.der().clone()])?)
            .await
            .is_ok()
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_web_listener_behind_a_proxy_answers_challenges() -> Result<()> {
    let http_port = free_port()?;
    let config = format!(
        "hosts = [{{ name = '{HOST}' }}]\nlisteners.plain.enabled = false\n\
         [[listeners.web]]\naddress = '127.0.0.1'\nport = {http_port}\ntls = 'none'\nhttp_proxy_networks = ['127.0.0.1']"
    );
    let server = Server::start(Kind::Eider, &config)?;
    let tls_port = server.direct_port;
    // The second CA stands for the switch from staging to production.
    for _ in 0..2 {
        let authority = Authority::start(
            ChallengePorts {
                tls_port,
                http_port,
            },
            json!({}),
        )?;
        server.change_config(&authority.config())?;
        command(&server, "reload").await?;
        let probe = TrustingClient::new(&server, &authority).await?;
        probe.await_public(&server, HOST).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_that_is_refused_holds_up_no_other() -> Result<()> {
    let profiles = json!({
        "default": { "description": "long", "validityPeriod": 90 * 86_400 },
        "shortlived": { "description": "short", "validityPeriod": 6 * 86_400 },
    });
    let (server, authority) = start_server_and_ca("http-01", json!({ "profiles": profiles }))?;
    // The CA rejects one name, and the other resolves to an address without a listener.
    let elsewhere = json!({ "host": "elsewhere.example.", "addresses": ["127.0.0.250"] });
    authority.dns("add-a", elsewhere).await?;
    server.change_config(
        "[acme]\nprofile = 'shortlived'\n[[hosts]]\nname = 'eider.example'\n\
         additional_names = ['refused.example', 'elsewhere.example', 'www.eider.example']\n",
    )?;
    command(&server, "reload").await?;
    let probe = TrustingClient::new(&server, &authority).await?;
    probe.await_public(&server, "www.eider.example").await?;
    ensure!(probe.look(&server, HOST).await == Presented::Public);
    ensure!(probe.look(&server, "refused.example").await == Presented::PrivateCa);
    for row in server.json_rows(&["certificate", "list"])? {
        let name = row["name"].as_str().context("no name")?;
        let is_left_out = ["refused.example", "elsewhere.example"].contains(&name);
        ensure!(row["problem"].is_string() == is_left_out, "{row}");
        ensure!(row["next_try"].is_string() == is_left_out, "{row}");
    }
    // A six-day certificate causes no expiry warning, but the missing names are reported.
    let report = format!("{:?}", server.json_rows(&["check", "--no-dns"])?);
    ensure!(report.contains("public-certificate-missing"), "{report}");
    ensure!(!report.contains("certificate-ends-soon"), "{report}");
    plain_port_sends_to_https(&server).await
}

/// Uses names with typical misconfigurations, each at its own address, and the real challenge
/// ports.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_says_before_the_first_order_what_stands_in_its_way_as_root() -> Result<()> {
    require_root("ports 80 and 443")?;
    let ports = ChallengePorts {
        tls_port: 443,
        http_port: 80,
    };
    let authority = Authority::start(ports, json!({}))?;
    let [elsewhere, closed, forbidden] =
        ["upload", "closed", "forbidden"].map(|name| format!("{name}.{HOST}"));
    let address = authority.assign_address(&[HOST, &forbidden]).await?;
    authority.assign_address(&[&closed]).await?;
    let policies = json!([{ "tag": "issue", "value": "other.example" }]);
    let record = json!({ "host": format!("{forbidden}."), "policies": policies });
    authority.dns("add-caa", record).await?;
    let server = Server::start(
        Kind::Eider,
        &format!(
            "[[hosts]]\nname = '{HOST}'\nadditional_names = ['{elsewhere}', '{closed}', '{forbidden}']\n\
             [listeners.plain]\nenabled = true\naddress = '{address}'\n"
        ),
    )?;
    let other = authority.assign_address(&[&elsewhere]).await?;
    let certificate = server
        .directory
        .join("data/local-authority/eider.example.pem");
    let _other = ReverseProxy::nginx(other, 443, &certificate, &format!("listen {other}:80;"))?;
    server.change_config(&authority.config())?;
    let findings = || -> Result<BTreeSet<(String, String)>> {
        let all = server.json_rows(&["check", "--dns-server", &authority.dns_server])?;
        let text = |row: &Value, key: &str| row[key].as_str().unwrap_or_default().to_owned();
        let challenge_findings = all
            .iter()
            .filter(|row| text(row, "id").starts_with("proof-"));
        let names = [&elsewhere, &closed, &forbidden];
        let findings = challenge_findings.map(|row| {
            let what = text(row, "what");
            let name = names.iter().find(|name| what.contains(**name));
            (text(row, "id"), name.map_or(what, |name| (*name).clone()))
        });
        Ok(findings.collect())
    };
    let expected = [
        ("proof-caa-forbids", &forbidden),
        ("proof-name-elsewhere", &elsewhere),
        ("proof-port-closed", &closed),
    ];
    let expected = expected.map(|(id, name)| (id.to_owned(), name.clone()));
    let before = findings()?;
    ensure!(before == BTreeSet::from(expected), "{before:?}");
    ensure!(authority.orders() == 0, "a check orders nothing");
    // The other names still get their certificate. Pebble does not check CAA records.
    command(&server, "reload").await?;
    let probe = TrustingClient::new(&server, &authority).await?;
    probe.await_public(&server, HOST).await?;
    for name in [&elsewhere, &closed] {
        ensure!(
            probe.look(&server, name).await == Presented::PrivateCa,
            "{name}"
        );
    }
    let after = findings()?;
    ensure!(after.len() == 2, "{after:?}");
    Ok(())
}

async fn plain_port_sends_to_https(server: &Server) -> Result<()> {
    let config: toml::Table = std::fs::read_to_string(server.config_file())?.parse()?;
    let port = config["listeners"]["plain"]["port"].as_integer();
    let port = u16::try_from(port.context("no port")?)?;
    let ask = async |host: &str, path: &str| {
        let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n");
        socket.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer).await?;
        anyhow::Ok(answer.to_lowercase())
    };
    let moved = ask(HOST, "/chat?a=b").await?;
    let web = &config["listeners"]["web"][0]["port"];
    ensure!(
        moved.contains(&format!(
            "location: https://eider.example:{web}/chat?a=b\r\n"
        )),
        "{moved}"
    );
    let strange = ask("other.example", "/").await?;
    ensure!(strange.starts_with("http/1.1 404 "), "{strange}");
    let none = ask(HOST, "/.well-known/acme-challenge/none").await?;
    ensure!(none.starts_with("http/1.1 404 "), "{none}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_proves_names_by_the_dns() -> Result<()> {
    let binding = json!({ "externalAccountBindingRequired": true, "externalAccountMACKeys": {
        "eider": "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W",
    }});
    let (server, authority) = start_server_and_ca("dns-01", binding)?;
    let probe = TrustingClient::new(&server, &authority).await?;
    server
        .change_config("[acme]\ndns_command = ['sh', '-c', 'echo no zone for $2; exit 1', 'sh']")?;
    // This CA requires external account binding.
    command(&server, "reload").await?;
    await_problem(&server, "externalAccountBinding").await?;
    server.change_config(
        "[acme]\nexternal_account = 'eider'\ncontact = ['mailto:me@eider.example']\n\
         external_account_key = 'zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W'\n",
    )?;
    command(&server, "reload").await?;
    command(&server, "certificate renew").await?;
    await_problem(&server, "no zone for _acme-challenge.eider.example").await?;
    let command_words = json!(authority.dns_command()?);
    server.change_config(&format!("[acme]\ndns_command = {command_words}"))?;
    command(&server, "reload").await?;
    command(&server, "certificate renew eider.example").await?;
    probe.await_public(&server, HOST).await?;
    ensure!(
        authority.count("accounts in memory") == 1,
        "{}",
        authority.log()
    );
    Ok(())
}

/// A zone of the wrong domain is reported, and the next attempt succeeds with the right one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_zone_of_the_cloud_proves_its_names() -> Result<()> {
    let (server, authority) = start_server_and_ca("dns-01", json!({}))?;
    let (probe, cloud) = (
        TrustingClient::new(&server, &authority).await?,
        Cloud::start()?,
    );
    cloud.serve_zone("other.example", authority.dns_command()?);
    block_in_place(|| server.terminate())?;
    server.environment(cloud.environment());
    server.change_config("[acme]\ndns = 'route53'\ndns_zone = 'Z1'")?;
    block_in_place(|| server.run())?;
    await_problem(&server, "is not permitted in zone other.example").await?;
    cloud.serve_zone("example", authority.dns_command()?);
    command(&server, "certificate renew").await?;
    probe.await_public(&server, HOST).await
}

/// Waits until `certificate list` reports this problem for the host.
async fn await_problem(server: &Server, wanted: &str) -> Result<()> {
    let began = Instant::now();
    loop {
        let all = server.json_rows(&["certificate", "list"])?;
        let has_problem = |row: &Value| {
            row["problem"]
                .as_str()
                .is_some_and(|problem| problem.contains(wanted))
        };
        if all.iter().any(has_problem) {
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "not {wanted}, but {all:?}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Each kill point, a step after which the server kills itself, with the expected number of orders. `kept` and `noted` mean that
/// the server has stored something, and `made` that the CA has created it. A second order is needed if the first was
/// not recorded yet, or if the CA validated it while the server was down.
const KILLS: [(&str, usize); 10] = [
    ("account-kept", 1),
    ("account-made", 1),
    ("order-kept", 1),
    ("order-made", 2),
    ("order-noted", 1),
    ("answers-kept", 1),
    ("challenges-told", 2),
    ("finalised", 1),
    ("fetched", 1),
    ("certificate-kept", 1),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_at_any_step_costs_no_certificate() -> Result<()> {
    println!(
        "{:16} {:>6} {:>12} {:>8}  shown",
        "killed at", "orders", "certificates", "accounts"
    );
    for (point, expected) in KILLS {
        let (server, authority) = start_server_and_ca("tls-alpn-01", json!({}))?;
        let probe = TrustingClient::new(&server, &authority).await?;
        server.kill_at(&format!("{point}:1"));
        server.terminate()?;
        // The server may reach the kill point before it is ready.
        let _ = server.run();
        let began = Instant::now();
        while !server.has_ended()? {
            ensure!(
                began.elapsed() < TIMEOUT,
                "{point} is not reached: {}",
                server.log_of_run()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        ensure!(
            server.await_exit()?.is_none(),
            "{point}: {}",
            server.log_of_run()
        );
        server.kill_at("");
        server.run()?;
        let (began, mut shown) = (Instant::now(), BTreeSet::new());
        while !shown.contains(&Presented::Public) {
            ensure!(
                began.elapsed() < TIMEOUT,
                "{point}: none: {}",
                server.log_of_run()
            );
            shown.insert(probe.look(&server, HOST).await);
        }
        let (orders, issued) = (authority.orders(), authority.issued());
        let accounts = authority.count("accounts in memory");
        println!("{point:16} {orders:6} {issued:12} {accounts:8}  {shown:?}");
        ensure!(
            (orders, issued, accounts) == (expected, 1, 1),
            "{point}: {}",
            authority.log()
        );
        ensure!(
            !shown.contains(&Presented::Nothing),
            "{point}: a client was shown nothing"
        );
    }
    Ok(())
}

/// Makes the names resolve to exactly these members.
async fn set_dns(authority: &Authority, names: &[&str], members: &[&Arc<Server>]) -> Result<()> {
    let addresses = members.iter().map(|member| member.address.to_string());
    let addresses: Vec<_> = addresses.collect();
    for name in names {
        let host = format!("{name}.");
        authority.dns("clear-a", json!({ "host": host })).await?;
        let record = json!({ "host": host, "addresses": addresses });
        authority.dns("add-a", record).await?;
    }
    Ok(())
}

/// Each name resolves to a different member, so every member must answer a challenge.
const MEMBER_NAMES: [&str; 3] = ["a.eider.example", "b.eider.example", "c.eider.example"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_member_orders_for_all() -> Result<()> {
    let cluster = block_in_place(|| {
        let names = json!(MEMBER_NAMES);
        let hosts = format!("hosts = [{{ name = '{HOST}', additional_names = {names} }}]");
        let cluster = Cluster::start(3, &hosts)?;
        cluster.wait_until_fault_tolerant()?;
        anyhow::Ok(cluster)
    })?;
    let members = &cluster.members;
    let ports = ChallengePorts {
        tls_port: members[0].direct_port,
        http_port: 0,
    };
    let authority = Authority::start(ports, json!({}))?;
    set_dns(&authority, &[HOST], &members.iter().collect::<Vec<_>>()).await?;
    let mut sessions = Vec::new();
    for (number, (member, name)) in members.iter().zip(MEMBER_NAMES).enumerate() {
        set_dns(&authority, &[name], &[member]).await?;
        sessions.extend(log_in_by_each_transport(member, &format!("client-{number}")).await?);
    }
    let probe = TrustingClient::new(&members[0], &authority).await?;
    for member in members {
        member.change_config(&authority.config())?;
        member.change_config("[acme]\nchallenge = 'tls-alpn-01'\n")?;
        command(member, "reload").await?;
    }
    let mut serials = BTreeSet::new();
    for member in members {
        for name in [&[HOST], &MEMBER_NAMES[..]].concat() {
            probe.await_public(member, name).await?;
            serials.insert(certificate(member, name, &probe.0).await?.to_vec());
        }
    }
    let (shown, orders, issued) = (serials.len(), authority.orders(), authority.issued());
    ensure!(
        (shown, orders, issued) == (1, 1, 1),
        "{shown} certificates shown, {orders} orders, {issued} issued: {}",
        authority.log()
    );
    assert_connected(&mut sessions).await?;
    println!(
        "three members: 1 order, 1 serial number, {} sessions held",
        sessions.len()
    );
    check_order_after_failover(&cluster, &authority, &probe).await
}

/// Kills the member that placed the order, and checks that another places the next.
async fn check_order_after_failover(
    cluster: &Cluster,
    authority: &Authority,
    probe: &TrustingClient,
) -> Result<()> {
    let members = &cluster.members;
    let orders = |member: &&Arc<Server>| member.log_of_run().contains("ordering a certificate");
    let orderer = members.iter().find(orders).context("nobody has ordered")?;
    orderer.kill();
    let survivors: Vec<_> = members.iter().filter(|member| member.runs()).collect();
    let names = [&[HOST], &MEMBER_NAMES[..]].concat();
    set_dns(authority, &names, &survivors).await?;
    let other = survivors.first().context("all are dead")?;
    let first = certificate(other, HOST, &probe.0).await?;
    let began = Instant::now();
    command(other, "certificate renew").await?;
    for member in survivors {
        while certificate(member, HOST, &probe.0).await? == first {
            ensure!(
                began.elapsed() < TIMEOUT,
                "no second one: {}",
                member.log_of_run()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    ensure!(authority.issued() == 2, "{}", authority.log());
    Ok(())
}

//! Tests of DNS resolution and connection order, against a local name server that also gives failing and hostile answers.
//!
//! A `Finder` turns a domain into *targets*, the servers to try. It merges the SRV records of `_xmpp-server` (STARTTLS) and
//! `_xmpps-server` (direct TLS). The SRV target `.` means that the service is not offered. Without any SRV record, the domain's
//! own address is used, with port 5269.
//!
//! There are two kinds of failure. `nothing` is permanent: DNS has said that no server exists. `unknown` may be temporary, for
//! example because a lookup has failed.

use std::path::Path;

use eider_config::load::from_text;
use hickory_resolver::proto::op::{Message, OpCode, ResponseCode};
use hickory_resolver::proto::rr::Record;
use hickory_resolver::proto::rr::rdata::{A, CNAME};
use tokio::net::{TcpListener, TcpSocket, UdpSocket};

use super::*;

/// The name server's response; `None` means that it does not respond.
type DnsAnswer = Option<(ResponseCode, Vec<RData>)>;

fn answer_with(records: Vec<RData>) -> DnsAnswer {
    Some((ResponseCode::NoError, records))
}

fn srv(priority: u16, port: u16, target: &str) -> RData {
    let target = Name::from_ascii(target).expect("a name");
    RData::SRV(SRV::new(priority, 1, port, target))
}

fn ipv4(address: &str) -> RData {
    RData::A(A(address.parse().expect("an address")))
}

/// A resolver whose name server answers each question by calling `zone` with the name, without its trailing dot, and the type.
async fn finder(zone: impl Fn(&str, RecordType) -> DnsAnswer + Send + 'static) -> Finder {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let server = socket.local_addr().expect("bound");
    tokio::spawn(async move {
        let mut packet = [0; 4096];
        while let Ok((n, from)) = socket.recv_from(&mut packet).await {
            let asked = Message::from_vec(&packet[..n]).expect("a question");
            let query = asked.queries[0].clone();
            let name = query.name().to_ascii().to_ascii_lowercase();
            let Some((code, records)) = zone(name.trim_end_matches('.'), query.query_type()) else {
                continue;
            };
            let mut answer = Message::response(asked.metadata.id, OpCode::Query);
            answer.metadata.response_code = code;
            answer.metadata.recursion_available = true;
            // As in a real answer, the records after a CNAME belong to the name that it points to.
            let mut owner = query.name().clone();
            answer.add_query(query);
            for data in records {
                answer.add_answer(Record::from_rdata(owner.clone(), 60, data.clone()));
                if let RData::CNAME(alias) = data {
                    owner = alias.0;
                }
            }
            let answer = answer.to_vec().expect("an answer");
            socket.send_to(&answer, from).await.expect("sent");
        }
    });
    Finder::new(Some(server))
}

/// The resolved targets as `name:port`, prefixed with `tls` for direct TLS; or `nothing` or `unknown`.
async fn find(finder: &Finder, domain: &str) -> String {
    match finder.targets(&Config::default(), domain).await {
        Ok(targets) => {
            let all = targets.iter().map(|target| {
                let kind = if target.direct { "tls " } else { "" };
                format!("{kind}{}:{}", target.host, target.port)
            });
            all.collect::<Vec<_>>().join(", ")
        }
        Err(NotFound::Nothing(_)) => "nothing".to_owned(),
        Err(NotFound::Unknown(_)) => "unknown".to_owned(),
    }
}

#[tokio::test]
async fn records_of_both_kinds_are_one_list() {
    let finder = finder(|name, kind| match (name, kind) {
        ("_xmpp-server._tcp.both.example", _) => answer_with(vec![
            srv(5, 5269, "One.Example."),
            srv(20, 5269, "three.example."),
        ]),
        ("_xmpps-server._tcp.both.example", _) => answer_with(vec![srv(10, 443, "two.example.")]),
        ("_xmpps-server._tcp.plain.example", _) => answer_with(vec![srv(0, 0, ".")]),
        ("_xmpp-server._tcp.plain.example", _) => answer_with(vec![srv(0, 5269, "one.example.")]),
        ("_xmpp-server._tcp.xn--bcher-kva.example", _) => {
            answer_with(vec![srv(0, 1, "one.example.")])
        }
        _ => answer_with(vec![]),
    })
    .await;
    let found = find(&finder, "both.example").await;
    assert_eq!(
        found,
        "one.example:5269, tls two.example:443, three.example:5269"
    );
    assert_eq!(find(&finder, "plain.example").await, "one.example:5269");
    assert_eq!(find(&finder, "bücher.example").await, "one.example:1");
}

#[tokio::test]
async fn address_records_are_used_only_without_srv_records() {
    let finder = finder(|name, kind| match (name, kind) {
        ("_xmpp-server._tcp.closed.example", _) => answer_with(vec![srv(0, 0, ".")]),
        ("closed.example" | "address.example", RecordType::A) => {
            answer_with(vec![ipv4("192.0.2.7")])
        }
        ("gone.example", _) => Some((ResponseCode::NXDomain, vec![])),
        _ => answer_with(vec![]),
    })
    .await;
    assert_eq!(find(&finder, "closed.example").await, "nothing");
    assert_eq!(
        find(&finder, "address.example").await,
        "address.example:5269"
    );
    assert_eq!(find(&finder, "gone.example").await, "nothing");
    assert_eq!(find(&finder, "empty.example").await, "nothing");
    assert_eq!(find(&finder, "a..example").await, "nothing");
    assert_eq!(
        find(&finder, &format!("{}.example", "a".repeat(64))).await,
        "nothing"
    );
}

#[tokio::test]
async fn an_srv_name_may_be_an_alias() {
    let alias = |name: &str| RData::CNAME(CNAME(Name::from_ascii(name).expect("a name")));
    let finder = finder(move |name, kind| {
        let (provider, record) = (
            alias("_xmpp-server._tcp.provider.example."),
            srv(0, 5269, "box.example."),
        );
        match (name, kind) {
            ("_xmpp-server._tcp.hosted.example", RecordType::SRV) => {
                answer_with(vec![provider, record])
            }
            ("_xmpp-server._tcp.hosted.example", _) => answer_with(vec![provider]),
            ("_xmpp-server._tcp.provider.example", RecordType::SRV) => answer_with(vec![record]),
            ("_xmpp-server._tcp.loop.example", RecordType::CNAME) => {
                answer_with(vec![alias("_xmpp-server._tcp.loop.example.")])
            }
            _ => answer_with(vec![]),
        }
    })
    .await;
    assert_eq!(find(&finder, "hosted.example").await, "box.example:5269");
    assert_eq!(find(&finder, "loop.example").await, "unknown");
}

#[tokio::test]
async fn a_dns_failure_is_not_permanent() {
    let failure = || Some((ResponseCode::ServFail, vec![]));
    let finder = finder(move |name, kind| match (name, kind) {
        ("_xmpps-server._tcp.half.example", _) => failure(),
        ("_xmpp-server._tcp.half.example", _) => answer_with(vec![srv(0, 5269, "one.example.")]),
        ("_xmpps-server._tcp.ill.example", _) => failure(),
        ("_xmpp-server._tcp.ill.example", _) => Some((ResponseCode::NXDomain, vec![])),
        ("_xmpp-server._tcp.old.example" | "_xmpps-server._tcp.old.example", _) => failure(),
        ("old.example", RecordType::A) => answer_with(vec![ipv4("192.0.2.7")]),
        ("addressless.example", RecordType::AAAA) => failure(),
        _ => answer_with(vec![]),
    })
    .await;
    // One of the two SRV lookups fails. That is harmless if the other finds a server. If it does not, and the domain has no
    // address, the failed lookup might have found one.
    assert_eq!(find(&finder, "half.example").await, "one.example:5269");
    assert_eq!(find(&finder, "ill.example").await, "unknown");
    // Both SRV lookups fail, so the domain's own address is used.
    assert_eq!(find(&finder, "old.example").await, "old.example:5269");
    // There is no SRV or A record, but the failed AAAA lookup might have found an address.
    assert_eq!(find(&finder, "addressless.example").await, "unknown");
}

/// The clock is paused, and advances only when all tasks are idle.
#[tokio::test(start_paused = true)]
async fn a_dns_timeout_is_not_permanent() {
    let finder = finder(|_, _| None).await;
    assert_eq!(find(&finder, "silent.example").await, "unknown");
}

#[tokio::test]
async fn configured_addresses_override_dns() {
    let text = "[[federation.domains]]\nname = 'x.example'\naddress = '127.0.0.9'\nport = 7\ntls = 'direct'\n\
                [[federation.domains]]\nname = 'y.example'\nport = 8";
    let config = from_text(Path::new("eider.toml"), text).expect("valid");
    let finder = finder(|_, _| answer_with(vec![])).await;
    let target = |host: &str, port, direct| Target {
        host: host.to_owned(),
        port,
        direct,
        // This means that the operator has set `address`. Here that happens to be the one domain with direct TLS.
        is_configured: direct,
    };
    // A domain's entry also applies to its subdomains.
    let found = finder.targets(&config, "rooms.x.example").await;
    assert_eq!(found, Ok(vec![target("127.0.0.9", 7, true)]));
    let found = finder.targets(&config, "y.example").await;
    assert_eq!(found, Ok(vec![target("y.example", 8, false)]));
}

#[tokio::test]
async fn private_addresses_from_dns_are_refused() {
    // The name has two addresses. On the first, the port is bound but not listening, so a connection must use the second.
    let not_listening = TcpSocket::new_v4().expect("a socket");
    not_listening
        .bind("127.0.0.1:0".parse().expect("an address"))
        .expect("a free port");
    let port = not_listening.local_addr().expect("bound").port();
    let listener = TcpListener::bind(("127.0.0.2", port))
        .await
        .expect("a free port");
    let finder = finder(|name, kind| match (name, kind) {
        ("two.example", RecordType::A) => answer_with(vec![ipv4("127.0.0.1"), ipv4("127.0.0.2")]),
        _ => answer_with(vec![]),
    })
    .await;
    let mut config = Config::default();
    let mut target = Target {
        host: "two.example".to_owned(),
        port,
        direct: false,
        is_configured: false,
    };
    let refused = finder.connect(&config, &target).await.expect_err("refused");
    assert!(
        refused.to_string().contains("federation.networks"),
        "{refused}"
    );
    let literal = Target {
        host: "127.0.0.2".to_owned(),
        ..target.clone()
    };
    assert!(finder.connect(&config, &literal).await.is_err());
    config.federation.networks = vec!["127.0.0.0/8".parse().expect("a network")];
    for _ in 0..2 {
        let connected = finder.connect(&config, &target).await.expect("connects");
        assert_eq!(connected.peer_addr().ok(), listener.local_addr().ok());
        // The second round shows that an address that the operator has configured is used even if its network is not allowed.
        config.federation.networks.clear();
        target.is_configured = true;
    }
    target.host = "none.example".to_owned();
    let missing = finder
        .connect(&config, &target)
        .await
        .expect_err("no address");
    assert!(matches!(missing, NotFound::Nothing(_)), "{missing}");
}

#[test]
fn srv_records_are_shuffled_by_weight() {
    let record = |weight, target: &str| {
        let target = Name::from_ascii(target).expect("a name");
        (SRV::new(1, weight, 5269, target), false)
    };
    let all = || {
        vec![
            record(0, "none."),
            record(10, "light."),
            record(60, "heavy."),
        ]
    };
    // `in_order` draws one random number for each record, and sorts by `-ln(1 - draw) / weight`, with 0.01 for a weight of 0.
    // With equal draws, the heaviest record is first. A small enough draw puts any record first.
    let order = |draws: [f64; 3]| {
        let mut draws = draws.into_iter();
        let targets = in_order(all(), || draws.next().expect("one for each"));
        targets.into_iter().map(|one| one.host).collect::<Vec<_>>()
    };
    assert_eq!(order([0.5; 3]), ["heavy", "light", "none"]);
    assert_eq!(order([0.5, 0.01, 0.9]), ["light", "heavy", "none"]);
    assert_eq!(order([0.0, 0.5, 0.5]), ["none", "heavy", "light"]);
    // The number of targets is limited, and repeated ones are listed once.
    let many = (0..500).map(|at| record(1, &format!("m{at}.")));
    assert_eq!(in_order(many.collect(), random_fraction).len(), MAX_TARGETS);
    let same = (0..500).map(|_| record(1, "same."));
    assert_eq!(in_order(same.collect(), random_fraction).len(), 1);
}

#[test]
fn only_public_or_configured_networks_are_allowed() {
    let own = ["10.1.0.0/16".parse().expect("a network")];
    for (address, open) in [
        ("9.9.9.9", true),
        ("10.0.0.1", false),
        ("10.1.0.1", true),
        ("127.0.0.1", false),
        ("169.254.169.254", false),
        ("172.31.255.1", false),
        ("192.168.1.1", false),
        ("0.0.0.0", false),
        ("255.255.255.255", false),
        ("::ffff:127.0.0.1", false),
        ("::ffff:9.9.9.9", true),
        ("64:ff9b::9.9.9.9", true),
        ("64:ff9b::10.0.0.1", false),
        ("::1", false),
        ("::", false),
        ("fe80::1", false),
        ("fd00:ec2::254", false),
        ("ff02::1", false),
        ("2002:a00:1::1", false),
        ("2620:fe::fe", true),
    ] {
        let ip = address.parse().expect("an address");
        assert_eq!(is_allowed(ip, &own), open, "{address}");
    }
}

#[test]
fn ipv6_and_ipv4_alternate() {
    let all = [
        "192.0.2.1",
        "192.0.2.2",
        "2001:db8::1",
        "192.0.2.3",
        "2001:db8::2",
    ];
    let all = all.map(|ip| ip.parse().expect("an address")).into();
    let turns = interleave_families(all, 1)
        .into_iter()
        .map(|one| one.ip().to_string());
    let expected = [
        "2001:db8::1",
        "192.0.2.1",
        "2001:db8::2",
        "192.0.2.2",
        "192.0.2.3",
    ];
    assert_eq!(turns.collect::<Vec<_>>(), expected);
}

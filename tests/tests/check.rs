//! Tests that `eider check` connects as a browser does: by host name, and through any reverse
//! proxy.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{
    Authority, ChallengePorts, Kind, ReverseProxy, Server, free_port, require_root,
};
use serde_json::{Value, json};

const HOST: &str = "eider.example";
const HTTPS: u16 = 443;
const OPEN: &str = "add_header Access-Control-Allow-Origin *;";

/// Checks that the findings about the web listener are exactly `wanted`.
fn finds(server: &Server, dns: &Authority, wanted: &[&str]) -> Result<Vec<Value>> {
    let mut all = server.json_rows(&["check", "--dns-server", &dns.dns_server])?;
    let id = |one: &Value| one["id"].as_str().unwrap_or_default().to_owned();
    let about = |id: &str| {
        ["web-", "cors-", "host-meta-"]
            .iter()
            .any(|area| id.starts_with(area))
    };
    all.retain(|one| about(&id(one)));
    let found: Vec<_> = all.iter().map(id).collect();
    ensure!(found == wanted, "not {wanted:?}, but {all:#?}");
    Ok(all)
}

/// Starts a server with one web listener, and a DNS server. Also returns the host's address.
async fn server(listener: &str, port: u16) -> Result<(Server, Authority, Ipv4Addr)> {
    let dns = Authority::start(ChallengePorts::default(), json!({}))?;
    let address = dns.assign_address(&[HOST]).await?;
    let config = format!(
        "hosts = [{{ name = '{HOST}' }}]\n[[listeners.web]]\naddress = '{address}'\nport = {port}\n{listener}"
    );
    Ok((Server::start(Kind::Eider, &config)?, dns, address))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_web_site_elsewhere_has_to_lead_here_as_root() -> Result<()> {
    require_root("port 443")?;
    let (server, dns, address) = server("", 5443).await?;
    let found = finds(&server, &dns, &["host-meta-missing"; 2])?;
    let folder = server.directory.join("site");
    let known = folder.join(".well-known");
    std::fs::create_dir_all(&known)?;
    let site = |headers: &str| {
        let certificate = server
            .directory
            .join("data/local-authority/eider.example.pem");
        let block = format!("root {};\n{headers}", folder.display());
        ReverseProxy::nginx(address, HTTPS, &certificate, &block)
    };
    let _running = site(OPEN)?;
    finds(&server, &dns, &["host-meta-missing"; 2])?;
    // A stale file that points to a previous server, with slashes escaped as some JSON encoders do.
    let old = r#"{"links":[{"rel":"urn:xmpp:alt-connections:websocket","href":"wss:\/\/old.example\/ws"}]}"#;
    for name in ["host-meta", "host-meta.json"] {
        std::fs::write(known.join(name), old)?;
    }
    finds(&server, &dns, &["host-meta-elsewhere"; 2])?;
    // Install exactly the content that the finding suggests.
    for (name, one) in ["host-meta", "host-meta.json"].iter().zip(&found) {
        let remedy = one["remedy"].as_str().context("no remedy")?;
        let (_, file) = remedy.split_once("this content: ").context("no file")?;
        std::fs::write(known.join(name), file)?;
    }
    finds(&server, &dns, &[])?;
    drop(_running);
    let _closed = site("")?;
    finds(&server, &dns, &["host-meta-without-cors"; 2])?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_in_front_leaves_answers_as_they_are_as_root() -> Result<()> {
    require_root("port 443")?;
    let port = free_port()?;
    let plain = "tls = 'none'\nhttp_proxy_networks = ['127.0.0.0/8']";
    let (server, dns, address) = server(plain, port).await?;
    finds(&server, &dns, &["web-unreachable"])?;
    let proxy = |further: &str| {
        let certificate = server
            .directory
            .join("data/local-authority/eider.example.pem");
        let block = ReverseProxy::block_from_manual(address, port)?;
        ReverseProxy::nginx(address, HTTPS, &certificate, &format!("{further}\n{block}"))
    };
    let documented = proxy("")?;
    finds(&server, &dns, &[])?;
    drop(documented);
    let adding = proxy(OPEN)?;
    let found = finds(&server, &dns, &["cors-header-not-once"])?;
    let what = found[0]["what"].as_str().unwrap_or_default();
    ensure!(
        what.contains("access-control-allow-origin 2 times"),
        "{what}"
    );
    drop(adding);
    let _other = proxy("location = /.well-known/host-meta { return 404; }")?;
    finds(&server, &dns, &["web-elsewhere"])?;
    Ok(())
}

//! Tests which client `/chat` serves, and how browsers may cache it. `tests/clients` runs the clients themselves.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Kind, Server};

use crate::web::web_reply;

const CONVERSE: &str = "<converse-root>";

async fn get(server: &Server, path: &str) -> Result<String> {
    let request = format!("GET /chat/{path} HTTP/1.0\r\nHost: localhost\r\n\r\n");
    web_reply(server, &[], &request, "").await
}

#[tokio::test]
async fn only_the_current_version_of_the_script_is_immutable() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let page = get(&server, "").await?;
    ensure!(page.contains("cache-control: no-cache"), "{page}");

    let script = page.split('"').find(|url| url.starts_with("main.js?v="));
    let script = script.context("web/chat was not linked; see the build's warning")?;
    ensure!(
        get(&server, script)
            .await?
            .contains("max-age=31536000, immutable")
    );
    ensure!(
        get(&server, "main.js?v=0")
            .await?
            .contains("cache-control: no-cache")
    );

    // The classic page and the service worker ask for these.
    for path in [
        "chat.js",
        "chat.css",
        "plugins/login.js",
        "worker.js",
        "icon.svg",
    ] {
        ensure!(
            get(&server, path).await?.starts_with("HTTP/1.0 200"),
            "{path}"
        );
    }
    ensure!(get(&server, "classic").await?.contains(CONVERSE));
    Ok(())
}

#[tokio::test]
async fn encryption_is_a_second_script_that_may_use_webassembly() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    ensure!(get(&server, "").await?.contains("'wasm-unsafe-eval'"));

    let main = get(&server, "main.js").await?;
    ensure!(
        !main.contains("WebAssembly.instantiate("),
        "the first script has OMEMO"
    );
    let (_, rest) = main
        .split_once("import('./")
        .context("nothing is loaded on demand")?;
    let (name, _) = rest.split_once('\'').context("no file name")?;
    let second = get(&server, name).await?;
    ensure!(second.contains("max-age=31536000, immutable"), "{name}");
    ensure!(second.contains("WebAssembly.instantiate(") && !second.contains("class ChatError"));
    Ok(())
}

#[tokio::test]
async fn converse_is_served_if_the_configuration_needs_it() -> Result<()> {
    for config in [
        "web.classic_chat = true",
        "web.omemo_directory = '/'",
        "login.tokens = false",
        "login.sasl2 = false",
        "login.plain = false",
        "hosts = [{ name = 'localhost', features_off = ['archive'] }]",
        "hosts = [{ name = 'localhost', features_off = ['stream-management'] }]",
    ] {
        let server = Server::start(Kind::Eider, config)?;
        ensure!(get(&server, "").await?.contains(CONVERSE), "{config}");
    }
    Ok(())
}

//! Tests which client `/chat` serves, and how browsers may cache it. `tests/clients` runs the clients themselves.

use std::collections::BTreeSet;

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
    let script = script.context("the page names no version of its script")?;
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
async fn a_share_that_no_worker_has_taken_opens_the_page() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    ensure!(
        get(&server, "manifest.json")
            .await?
            .contains("share_target")
    );
    ensure!(
        get(&server, "share-worker.js")
            .await?
            .starts_with("HTTP/1.0 200")
    );

    let request = "POST /chat/share HTTP/1.0\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n";
    let reply = web_reply(&server, &[], request, "").await?;
    ensure!(
        reply.starts_with("HTTP/1.0 303") && reply.contains("location: ./#share"),
        "{reply}"
    );
    Ok(())
}

/// The file names that follow `prefix` in a page or a minified script.
fn names_after<'a>(text: &'a str, prefix: &str) -> BTreeSet<&'a str> {
    let rests = text.split(prefix).skip(1);
    rests.filter_map(|rest| rest.split('"').next()).collect()
}

fn static_imports(script: &str) -> BTreeSet<&str> {
    let mut names = names_after(script, "from\"./");
    names.extend(names_after(script, "import\"./"));
    names
}

#[tokio::test]
async fn the_page_preloads_its_chunks_and_they_are_immutable() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let page = get(&server, "").await?;
    let main = get(&server, "main.js").await?;
    let preloaded = names_after(&page, "rel=\"modulepreload\" href=\"");
    ensure!(!preloaded.is_empty(), "{page}");
    ensure!(preloaded == static_imports(&main), "{page}");

    for name in &preloaded {
        let chunk = get(&server, name).await?;
        ensure!(chunk.contains("max-age=31536000, immutable"), "{name}");
        // Another import would cost a round trip, and one of `main.js` would run it a second time.
        ensure!(static_imports(&chunk).is_subset(&preloaded), "{name}");
    }

    let of_another_version = get(&server, "chunk-AAAAAAAA.js").await?;
    ensure!(of_another_version.starts_with("HTTP/1.0 404"));
    ensure!(of_another_version.contains("cache-control: no-cache"));
    Ok(())
}

#[tokio::test]
async fn encryption_loads_on_demand_and_may_use_webassembly() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    ensure!(get(&server, "").await?.contains("'wasm-unsafe-eval'"));

    let main = get(&server, "main.js").await?;
    let mut first_load = main.clone();
    for name in static_imports(&main) {
        first_load.push_str(&get(&server, name).await?);
    }
    ensure!(
        !first_load.contains("WebAssembly.instantiate("),
        "the first load has OMEMO"
    );

    let name = names_after(&first_load, "import(\"./")
        .into_iter()
        .find(|name| name.starts_with("encryption-"))
        .context("encryption is not loaded on demand")?;
    let encryption = get(&server, name).await?;
    ensure!(encryption.contains("max-age=31536000, immutable"), "{name}");
    ensure!(encryption.contains("WebAssembly.instantiate("));
    // A second copy of the library's error class would break `instanceof`.
    ensure!(first_load.contains("\"ChatError\"") && !encryption.contains("\"ChatError\""));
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
        let manifest = get(&server, "manifest.json").await?;
        ensure!(
            manifest.contains("start_url") && !manifest.contains("share_target"),
            "{manifest}"
        );
    }
    Ok(())
}

//! `eider upload` lists and deletes the files of an account.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::bench::{Bench, FileLocation, slot};
use crate::commands::{pages, refused, run};

#[tokio::test]
async fn files_are_listed_and_deleted() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let (server, mut urls) = (&bench.server, Vec::new());
    for name in ["a.txt", "b.txt", "c.txt"] {
        let slot = slot(&mut anna, name, 3, "").await?;
        browser.exchange(&slot, b"abc").await?;
        urls.push(slot.get);
    }
    let ids = pages(server, "upload list anna@localhost", "id", "id")?;
    ensure!(ids.len() == 3 && ids.is_sorted(), "{ids:?}");

    let by_id = &ids[0];
    let by_url = urls
        .iter()
        .find(|url| url.contains(&ids[1]))
        .context("no URL")?;
    let of_other_host = format!("upload delete {by_url} --host other.localhost");
    refused(server, &of_other_host, "no such file").await?;
    refused(
        server,
        "upload delete https://localhost/a.txt",
        "neither the URL",
    )
    .await?;
    run(server, &format!("upload delete {by_id}"), "").await?;
    // This is how clients link to an encrypted file.
    let encrypted = format!("{}#00ff", by_url.replace("https:", "aesgcm:"));
    run(server, &format!("upload delete {encrypted}"), "").await?;
    refused(server, &format!("upload delete {by_url}"), "no such file").await?;
    ensure!(pages(server, "upload list anna@localhost", "id", "id")? == ids[2..]);
    for url in &urls {
        let expected = if url.contains(&ids[2]) { 200 } else { 404 };
        ensure!(browser.get(url, "").await?.status == expected, "{url}");
    }
    bench.until_files(1).await
}

#[tokio::test]
async fn only_a_reader_of_archives_learns_the_links() -> Result<()> {
    let config = "[archive]\nadmin_access = true\n";
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, config).await?;
    let server = &bench.server;
    for name in ["a.txt", "b.txt"] {
        let slot = slot(&mut anna, name, 3, "").await?;
        browser.exchange(&slot, b"abc").await?;
    }
    let ids = pages(server, "upload list anna@localhost", "id", "id")?;
    let first_after = async |token: &str, after: &str| {
        let list = format!("upload-list?account=anna@localhost&limit=1&after={after}");
        let answer = server.api(token, &list, Value::Null).await?;
        anyhow::Ok(answer.json()["result"][0]["id"].clone())
    };

    let reader = server.token("reader --scope all,archive:read").await?;
    assert_eq!(first_after(&reader, "0").await?, ids[0]);
    let token = server.token("other --scope all").await?;
    let (first, second) = (&ids[0][..16], &ids[1][..16]);
    assert_eq!(first_after(&token, "0").await?, first);
    assert_eq!(first_after(&token, first).await?, second);
    // Paging does not tell whether a guess is below the id.
    assert_eq!(first_after(&token, &ids[0][..31]).await?, second);

    let file = json!({ "file": first });
    let deleted = server.api(&token, "upload-delete", file).await?;
    ensure!(deleted.status == 200, "{deleted:?}");
    ensure!(pages(server, "upload list anna@localhost", "id", "id")? == ids[1..]);
    Ok(())
}

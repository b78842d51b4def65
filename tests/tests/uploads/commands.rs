//! `eider upload` lists and deletes the files of an account.

use anyhow::{Result, ensure};

use super::bench::{Bench, Place, slot};
use crate::commands::{pages, refused, run};

#[tokio::test]
async fn files_are_listed_and_deleted() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(Place::Folder, "").await?;
    let (server, mut urls) = (&bench.server, Vec::new());
    for name in ["a.txt", "b.txt", "c.txt"] {
        let slot = slot(&mut anna, name, 3, "").await?;
        browser.exchange(&slot, b"abc").await?;
        urls.push(slot.get);
    }
    let ids = pages(server, "upload list anna@localhost", "id", "id")?;
    ensure!(ids.len() == 3 && ids.is_sorted(), "{ids:?}");

    run(server, "user add bert@localhost", "pencil\n").await?;
    let (delete, id) = ("upload delete", &ids[0]);
    refused(
        server,
        &format!("{delete} bert@localhost -- {id}"),
        "no such file",
    )
    .await?;
    run(server, &format!("{delete} anna@localhost -- {id}"), "").await?;
    ensure!(pages(server, "upload list anna@localhost", "id", "id")? == ids[1..]);
    for url in &urls {
        let expected = if url.contains(id) { 404 } else { 200 };
        ensure!(browser.get(url, "").await?.status == expected, "{url}");
    }
    Ok(())
}

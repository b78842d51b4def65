//! The console's pages and forms for sizes, files, the rooms of groups, the selected host and the audit log.

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Kind, Server};

use super::forms::{Form, json_of};
use super::{Browser, HOSTS, PASSWORD, links};
use crate::commands::run;
use crate::uploads::bench::{Bench, FileLocation, slot};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_size_needs_a_unit_and_is_shown_as_it_was_entered() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    run(&server, "host add club.localhost --no-dns", "").await?;
    let admin = Browser::log_in(&server, "").await?;
    let send = async |path: &str, fields: &[(&str, &str)], status: u16| {
        let form = Form::open(&admin, path).await?.with(fields);
        anyhow::Ok(form.send(&admin, status).await?.body)
    };
    let quotas = "do/edit-quotas?account=anna@localhost";
    let credit = "do/add-credit?account=anna@localhost";
    let option = "run/host-set?host=club.localhost&only=upload_quota_bytes";
    let invoice = ("reference", "invoice-1");

    #[rustfmt::skip]
    let without_unit = [
        (quotas, vec![("upload", "5")]),
        (credit, vec![("size", "20"), invoice]),
        (option, vec![("options/upload_quota_bytes", "5")]),
        ("do/add-host", vec![("domain", "new.localhost"), ("upload_quota", "5")]),
        ("run/host-set?host=club.localhost", vec![("options", "upload_quota_bytes = 5")]),
        ("run/quota-set?account=anna@localhost", vec![("transfer", "5")]),
        ("run/credit-add?account=anna@localhost", vec![("bytes", "20"), invoice]),
    ];
    for (path, fields) in without_unit {
        let page = send(path, &fields, 422).await?;
        ensure!(page.contains("needs a unit"), "{path}: {page}");
    }

    let limits = [("upload", "500 MB"), ("transfer", "Unlimited")];
    send(quotas, &limits, 303).await?;
    send(credit, &[("size", "1 TB"), invoice], 303).await?;
    let too_much = [("size", "-2 TB"), ("reference", "refund-1")];
    ensure!(send(credit, &too_much, 422).await?.contains("-1 TB"));
    let tab = "/console/accounts/show?account=anna@localhost&tab=quotas";
    let page = admin.get(tab, 200).await?;
    for text in ["500\u{a0}MB", "Unlimited", "+1\u{a0}TB", "invoice-1"] {
        ensure!(page.contains(text), "{text}: {page}");
    }
    ensure!(!page.contains("refund-1"));

    send(option, &[("options/upload_quota_bytes", "50 GB")], 303).await?;
    for (path, size) in [(quotas, "500 MB"), (option, "50 GB")] {
        let page = admin.get(&format!("/console/{path}"), 200).await?;
        ensure!(page.contains(&format!("value=\"{size}\"")), "{page}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_a_file_names_it_and_asks() -> Result<()> {
    let (bench, client, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let server = &bench.server;
    let slot = slot(&mut anna, "holiday.txt", 3, "").await?;
    client.exchange(&slot, b"abc").await?;
    let admin = Browser::log_in(server, "").await?;

    let by_url = Form::open(&admin, "run/upload-delete").await?;
    let by_url = by_url.with(&[("file", &slot.get)]);
    let answer = by_url.send(&admin, 303).await?;
    let files = admin.get("/console/uploads?account=anna@localhost", 200);
    let button = links(&files.await?, "/console/run/upload-delete").pop();
    let button = button.context("the file was deleted without a question")?;
    for path in [answer.header("location"), button.as_str()] {
        let page = admin.get(path, 200).await?;
        for text in ["holiday.txt", ">anna@localhost<", "cannot be undone"] {
            ensure!(page.contains(text), "{text}: {page}");
        }
    }

    admin.request("POST", &button, "", 303).await?;
    ensure!(client.get(&slot.get, "").await?.status == 404);
    let entry = server.json_rows(&["audit"])?.remove(0);
    ensure!(
        entry["detail"] == "\"holiday.txt\" of anna@localhost",
        "{entry}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_groups_room_follows_its_name_and_can_be_replaced() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let admin = Browser::log_in(&server, "").await?;
    let invite = "uses=2&new_group=Famly";
    admin
        .request("POST", "/console/do/invite", invite, 200)
        .await?;
    let form = Form::open(&admin, "do/edit-group?group=Famly@localhost").await?;
    form.with(&[("name", "Family")]).send(&admin, 303).await?;
    let room = server.json_rows(&["room", "list"])?.remove(0);
    ensure!(room["name"] == "Family", "{room}");

    let room = room["room"].as_str().context("no address")?;
    let destroy = format!("/console/run/room-destroy?room={room}");
    let page = admin.get(&destroy, 200).await?;
    ensure!(page.contains("Room of the group") && page.contains(">Family<"));
    admin.request("POST", &destroy, "", 303).await?;
    for page in ["groups", "groups/show?group=Family@localhost"] {
        let page = admin.get(&format!("/console/{page}"), 200).await?;
        ensure!(!page.contains(room), "{page}");
    }

    let form = Form::open(&admin, "do/edit-group?group=Family@localhost").await?;
    form.with(&[("room", "1")]).send(&admin, 303).await?;
    let group = json_of(&server, "group show Family@localhost").await?;
    ensure!(
        group["room"].is_string() && group["room"] != room,
        "{group}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_menu_keeps_the_host_and_messages_use_the_consoles_words() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let admin = Browser::log_in(&server, "").await?;
    let page = admin.get("/console/accounts?host=other.example", 200);
    let groups = links(&page.await?, "/console/groups");
    ensure!(
        groups == ["/console/groups?host=other.example"],
        "{groups:?}"
    );

    let disable = "user-enable?account=anna@localhost&enabled=false";
    admin.run(disable, "", 303).await?;
    let log = admin.get("/console/audit", 200).await?;
    ensure!(log.contains("user-disable") && !log.contains("user-enable"));
    let refused = admin.run("invitation-reset?account=anna@localhost", "", 409);
    let refused = refused.await?.body;
    ensure!(refused.contains("open the account") && !refused.contains("eider user"));
    Ok(())
}

//! `eider user import` and `eider user export`, with files as spreadsheet programs save them.

mod addresses;
mod new_year;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_tests::harness::{Cluster, Kind, Server};
use serde_json::json;

async fn run(server: &Server, command: &str) -> Result<String> {
    let words = Vec::from_iter(command.split(' ').map(str::to_owned));
    server.command(&words, "").await
}

async fn import_with(server: &Server, file: &[u8], options: &str) -> Result<String> {
    let path = server.directory.join("people.csv");
    std::fs::write(&path, file)?;
    let mut words =
        Vec::from(["user", "import", "localhost", &path.to_string_lossy()].map(str::to_owned));
    words.extend(options.split_whitespace().map(str::to_owned));
    server.command(&words, "").await
}

async fn import(server: &Server, file: &[u8]) -> Result<String> {
    import_with(server, file, "").await
}

async fn export(server: &Server) -> Result<String> {
    run(server, "user export localhost").await
}

#[tokio::test]
async fn an_account_whose_user_chose_its_name_joins_a_class_only_if_confirmed() -> Result<()> {
    use crate::invitations::register_by_invitation;

    let server = Server::start(Kind::Eider, "")?;
    for name in ["anna.berg", "bo"] {
        ensure!(register_by_invitation(&server, name, "first-password").await?);
    }
    let (anna, bo) = ("Name,Class\nAnna Berg,5a", "User name,Class\nbo,5b");
    let before = export(&server).await?;
    for file in [anna, bo, "User name,Name\nbo,Bo Lind"] {
        for options in ["", "--match-groups --confirm-proposed"] {
            let error = import_with(&server, file.as_bytes(), options).await.err();
            let error = error.with_context(|| format!("{file} is imported"))?;
            ensure!(error.to_string().contains("--confirm-names"), "{error}");
        }
    }
    assert_eq!(export(&server).await?, before);

    for file in [anna, bo] {
        import_with(&server, file.as_bytes(), "--confirm-names").await?;
        import(&server, file.as_bytes()).await?;
    }
    // Anna now has an assigned name, like any other pupil.
    import(&server, b"User name,Groups\nanna.berg,\"5a, Choir\"").await?;
    let list = export(&server).await?;
    ensure!(
        list.contains("anna.berg,Anna Berg,5a,Choir") && list.contains("bo,,5b"),
        "{list}"
    );
    Ok(())
}

#[tokio::test]
async fn a_code_page_and_an_unknown_heading_must_be_named() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    // The name is 张伟 in GBK. `Nimi` is a heading that the import does not know.
    let file = b"User,Nimi\ns1,\xd5\xc5\xce\xb0";
    let error = import(&server, file)
        .await
        .err()
        .context("imported")?
        .to_string();
    ensure!(
        error.contains("line 2 is not text in UTF-8")
            && error.contains("CSV UTF-8")
            && error.contains("--encoding"),
        "{error}"
    );
    let token = server.token("accounts --scope accounts:write").await?;
    let mut input = json!({ "host": "localhost", "file_base64": BASE64_STANDARD.encode(file), "columns": { "2": "name" } });
    let answer = server.api(&token, "user-import", input.clone()).await?;
    ensure!(
        answer.status == 422
            && answer.body.contains("line 2")
            && answer.body.contains("`encoding`"),
        "{answer:?}"
    );
    input["encoding"] = "gbk".into();
    server.api(&token, "user-import", input).await?;
    ensure!(export(&server).await?.contains("s1,张伟"));
    // The command line can name both too. In Windows-1250, the byte E8 is `č`.
    import_with(
        &server,
        b"User,Nimi\ns1,Ku\xe8era",
        "--encoding cp1250 --column Nimi=name",
    )
    .await?;
    ensure!(export(&server).await?.contains("s1,Kučera"));
    Ok(())
}

#[tokio::test]
async fn every_dialect_gives_the_same_people_and_an_export_has_no_formulas() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    import(&server, "Name,Class\nZoë Berg,5a\n".as_bytes()).await?;
    let utf16 = "\u{feff}NAME\tclass\r\nZoë Berg\t5A\r\n"
        .encode_utf16()
        .flat_map(u16::to_le_bytes);
    // The same person in UTF-16 with tabs; with a title and empty rows; and with Excel's `sep=` line, CR as the line ending,
    // extra spaces and an unused column.
    for file in [
        Vec::from_iter(utf16),
        "Pupils, by class;;\r\n\r\nLast name;First name;Class\r\n;;\r\nBerg;Zoë;5a".into(),
        "\u{feff}sep=;\rClass;\"Name\";Born\r5a; Zoë  Berg ;2015\r"
            .as_bytes()
            .to_vec(),
    ] {
        let printed = import(&server, &file).await?;
        ensure!(
            printed.contains("New accounts: 0. Changed: 0. Unchanged: 1."),
            "{printed}"
        );
    }
    // A spreadsheet would run this name as a formula. The export defuses it with apostrophes, which an import removes again.
    import(
        &server,
        b"User,Name,Groups\nbob,=1+1;@SUM(A1),\"5a, Choir\"",
    )
    .await?;
    let list = export(&server).await?;
    ensure!(
        list.contains("\nbob,'=1+1;'@SUM(A1),5a,Choir\nzoe.berg,Zoë Berg,5a,"),
        "{list}"
    );
    ensure!(
        import(&server, list.as_bytes())
            .await?
            .contains("Unchanged: 2.")
    );
    Ok(())
}

#[tokio::test]
async fn a_mistake_is_named_with_its_line_before_anything_is_written() -> Result<()> {
    let server = Server::start(
        Kind::Eider,
        "hosts = [{ name = 'localhost', max_accounts = 2 }]",
    )?;
    for (file, expected) in [
        ("anna,Anna Berg", "no header row"),
        (
            "User,Name\n,Anna\nbo,Bo",
            "line 2: the user name is missing",
        ),
        ("User,Login\nanna,berg", "line 1: the columns"),
        (
            "User\r\nanna\r\n\r\nANNA",
            "line 4: anna@localhost is also in line 2",
        ),
        (
            "User,Name\nanna,Anna\nbob,Stone, Bob",
            "line 3: the header has 2 columns",
        ),
        (
            "User,Name\nanna,\"Anna\nbob,Bob",
            "line 2: a quotation mark",
        ),
        (
            "User\nanna\nbob@example.org",
            "line 3: bob@example.org is not an address",
        ),
        (
            "User\nanna\n1.2E+11",
            "line 3: the spreadsheet has replaced",
        ),
        ("User,Class\nanna,1-May", "looks like a date"),
        ("User\n1001.0", "line 2: the spreadsheet has formatted"),
        ("User,Password\nanna,\nbob,x", "line 3: the password needs"),
        (
            "User\nanna\nbob\ncarla",
            "line 4: the host can have at most 2",
        ),
    ] {
        let error = import(&server, file.as_bytes()).await.err().context(file)?;
        ensure!(format!("{error:#}").contains(expected), "{error:#}");
    }
    let token = server
        .token("accounts --scope accounts:write,groups:read")
        .await?;
    let with_group = json!({ "host": "localhost", "text": "User,Group\nanna,5a" });
    let answer = server.api(&token, "user-import", with_group).await?;
    ensure!(
        answer.status == 403 && answer.body.contains("groups:write"),
        "{answer:?}"
    );
    ensure!(export(&server).await?.lines().count() == 1);
    Ok(())
}

#[tokio::test]
async fn a_second_list_names_the_accounts_that_it_may_take_over() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    import(&server, b"User,Name,Class\nal.ek,Al Ek,5a\n1,Bo,5a").await?;
    let token = server
        .token("lists --scope accounts:read,accounts:write,groups:read,groups:write")
        .await?;

    for (text, expected) in [
        (
            "Name,Class\nAl Ek,9b",
            "al.ek@localhost, which is already in 5a",
        ),
        (
            "User,Name,Class\n1,Cy,9b",
            r#"renames 1@localhost from \"Bo\""#,
        ),
        ("Name,Class\nAl Ek,5a", r#""warnings":[]"#),
    ] {
        let input = json!({ "host": "localhost", "text": text, "dry_run": true });
        let answer = server.api(&token, "user-import", input).await?;
        ensure!(
            answer.body.contains(expected) && !answer.body.contains("--match-groups"),
            "{answer:?}"
        );
    }

    for list in ["Name,Class\nAl Ek,9b", "User,Name,Class\n1,Cy,9b"] {
        let refused = import(&server, list.as_bytes()).await;
        ensure!(refused.is_err_and(|error| error.to_string().contains("--confirm-names")));
    }
    ensure!(!export(&server).await?.contains("9b"));
    import_with(&server, b"Name,Class\nAl Ek,9b", "--confirm-names").await?;
    ensure!(export(&server).await?.contains("al.ek,Al Ek,5a,9b"));
    removed_and_imported_people_have_namesakes(&server).await
}

async fn removed_and_imported_people_have_namesakes(server: &Server) -> Result<()> {
    run(server, "user remove al.ek@localhost").await?;
    let path = server.directory.join("old.xml");
    let document = "<server-data xmlns='urn:xmpp:pie:0'><host jid='localhost'>\
                    <user name='di.ek' password='long-password'/></host></server-data>";
    std::fs::write(&path, document)?;
    run(server, &format!("import {}", path.display())).await?;

    for (name, warning) in [
        ("Al Ek", "which was the address of an earlier account"),
        ("Di Ek", "di.ek@localhost, which is already in use"),
    ] {
        let list = format!("Name,Class\n{name},7c");
        let preview = import_with(server, list.as_bytes(), "--dry-run --json").await?;
        ensure!(preview.contains(warning), "{preview}");
        let refused = import(server, list.as_bytes()).await;
        ensure!(refused.is_err_and(|error| error.to_string().contains("--confirm-names")));
        ensure!(!export(server).await?.contains(name));

        import_with(server, list.as_bytes(), "--confirm-names").await?;
        import(server, list.as_bytes()).await?;
        ensure!(export(server).await?.contains(&format!("{name},7c")));
    }
    Ok(())
}

async fn doubts_are_left_to_the_administrator([first, second, third]: [&Server; 3]) -> Result<()> {
    let file = b"Child,Class,Section,Name\nTim Ek,V,A,Eva Ek\nBo Berg,V,B,Ann Berg";
    let names = "--column 1=name --column 4=ignore";
    let classes = "--column 2=grade --column 3=group";
    for (options, column, choice) in [("", "Child", names), (names, "Section", classes)] {
        let error = import_with(first, file, options).await.err();
        let error = error.context("imported")?.to_string();
        ensure!(error.contains(column) && error.contains(choice), "{error}");
    }
    let token = second
        .token("lists --scope accounts:read,accounts:write,groups:read,groups:write")
        .await?;
    let input = json!({ "host": "localhost", "file_base64": BASE64_STANDARD.encode(file) });
    let answer = second.api(&token, "user-import", input).await?;
    ensure!(
        answer.status == 422 && answer.body.contains("Child"),
        "{answer:?}"
    );
    ensure!(export(third).await?.lines().count() == 1);

    import_with(first, file, &format!("{names} {classes}")).await?;
    let list = export(third).await?;
    ensure!(
        list.contains("\nbo.berg,Bo Berg,VB\ntim.ek,Tim Ek,VA") && !list.contains("Eva"),
        "{list}"
    );

    let text = "Name,Class\nCy,5a\nDi,05a\nEd,V-A";
    let input = json!({ "host": "localhost", "text": text, "dry_run": true });
    let answer = second.api(&token, "user-import", input).await?;
    for spellings in [r#"\"05a\" and \"5a\""#, r#"\"V-A\" and \"VA\""#] {
        ensure!(answer.body.contains(spellings), "{answer:?}");
    }
    Ok(())
}

#[tokio::test]
async fn an_import_does_not_guess_on_one_server() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    doubts_are_left_to_the_administrator([&server; 3]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_does_not_guess_on_three_members() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    doubts_are_left_to_the_administrator([0, 1, 2].map(|n: usize| &*cluster.members[n])).await
}

fn skipped_lines(report: &str) -> Result<Vec<u64>> {
    let report: serde_json::Value = serde_json::from_str(report)?;
    let rows = report["skipped"].as_array().context("no rows")?;
    Ok(rows.iter().filter_map(|row| row["line"].as_u64()).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_import_undoes_no_erasure_and_no_ban() -> Result<()> {
    let server = Server::start(Kind::Eider, "admin.accounts = ['head@localhost']")?;
    let list =
        b"User name,Class\nanna,5a\nerased,5a\nbanned,5a\nexpelled,5a\nremoved,5a\nhead,5a\n";
    import(&server, list).await?;
    let group = || {
        anyhow::Ok(
            server
                .json_rows(&["group", "show", "5a@localhost"])?
                .remove(0),
        )
    };
    let room = group()?["room"].as_str().context("no room")?.to_owned();
    let ban = format!("room set {room} --outcast banned@localhost --outcast expelled@localhost");
    for command in [
        ban.as_str(),
        "group set 5a@localhost --remove banned@localhost",
        "user erase erased@localhost",
        "user remove expelled@localhost",
        "user remove removed@localhost",
        "user remove head@localhost",
    ] {
        run(&server, command).await?;
    }

    let report = import_with(&server, list, "--json").await?;
    assert_eq!(skipped_lines(&report)?, [3, 4, 5, 7]);
    let members = json!(["anna@localhost", "removed@localhost"]);
    assert_eq!(group()?["members"], members);

    crate::commands::run(&server, "user add erased@localhost", "long-password\n").await?;
    let report = import_with(&server, list, "--json").await?;
    assert_eq!(skipped_lines(&report)?, [4, 5, 7]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exported_list_does_not_enable_a_disabled_account() -> Result<()> {
    let old = Server::plan(Kind::Eider, "")?;
    import(&old, b"User name\nanna\nbert\n").await?;
    run(&old, "user disable bert@localhost").await?;
    let new = Server::plan(Kind::Eider, "")?;
    import(&new, export(&old).await?.as_bytes()).await?;
    assert_eq!(run(&new, "user list --names").await?, "anna@localhost\n");
    Ok(())
}

//! The addresses that an import gives to Turkish names, and to people from another domain.

use anyhow::{Result, ensure};
use eider_tests::harness::{Kind, Server};

use super::{import, import_with, run, skipped_lines};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn turkish_names_get_plain_addresses_and_keep_existing_ones() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    // Version 0.6.0 has created these for the first row of each list, and for the erased person.
    let old = "User\nışık.can\ni\u{307}lker\nsıla.ak";
    import(&server, old.as_bytes()).await?;
    run(&server, "user erase sıla.ak@localhost").await?;

    for _ in 0..2 {
        let names = "ADI SOYADI\nışık Can\nIşık Yılmaz\nSıla Ak\nIsik Can";
        let report = import_with(&server, names.as_bytes(), "--json").await?;
        assert_eq!(skipped_lines(&report)?, [4]);
        import(&server, "User\nİlker\nİpek".as_bytes()).await?;
        let listed = run(&server, "user list --names").await?;
        let mut listed = Vec::from_iter(listed.lines().map(|one| one.replace("@localhost", "")));
        listed.sort();
        let expected = [
            "ipek",
            "isik.can",
            "isik.yilmaz",
            "i\u{307}lker",
            "ışık.can",
        ];
        assert_eq!(listed, expected);
    }

    let alike = import(&server, "Name\nYıldız\nYildiz".as_bytes()).await;
    ensure!(alike.is_err_and(|error| error.to_string().contains("is also in line 2")));
    Ok(())
}

#[tokio::test]
async fn another_domains_admin_does_not_become_the_administrator() -> Result<()> {
    let config = "hosts = [{ name = 'localhost', admins = ['admin@localhost'] }]";
    let server = Server::start(Kind::Eider, config)?;
    let list = b"User principal name\nanna@tenant.example\nadmin@partner.example";
    let report = import_with(&server, list, "--json").await?;
    assert_eq!(skipped_lines(&report)?, [3]);
    assert_eq!(run(&server, "user list --names").await?, "anna@localhost\n");

    import(&server, b"User principal name\nadmin@localhost").await?;
    let report = import_with(&server, list, "--json").await?;
    ensure!(skipped_lines(&report)?.is_empty());
    ensure!(report.contains("has special rights"), "{report}");
    Ok(())
}

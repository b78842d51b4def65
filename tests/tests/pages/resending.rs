//! Forms that are sent twice, links that are copied badly, and the logout.

use anyhow::{Result, ensure};
use eider_tests::harness::Cluster;

use super::{
    EVERYONE_INVITES, NEW_PASSWORD, PASSWORD, Page, act, change_password_action, get, link, log_in,
    post, request, with_anna,
};

/// The hidden field with the time at which a page's forms were shown.
fn shown(page: &Page) -> Result<String> {
    let time = page.between("name='shown' value='", '\'')?;
    Ok(format!("shown={time}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_double_tap_creates_one_account_and_shows_it_twice() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    let [one, other] = [0, 1].map(|n: usize| &*cluster.members[n]);
    let path = link(one, &["invite", "--uses", "2"])?;
    // The second person takes the link's last use.
    for (names, address) in [
        ("display_name=Bert&name=bertie", "bertie@localhost"),
        ("display_name=I%C5%9F%C4%B1k+Can", "isik.can@localhost"),
    ] {
        let form = format!("host=localhost&{names}&new_password={PASSWORD}");
        let (first, second) = tokio::join!(post(one, &path, &form), post(other, &path, &form));
        for page in [first?, second?, post(one, &path, &form).await?] {
            page.expect(200, &["account is ready", address, "chat/open"]);
        }
    }
    ensure!(one.json_rows(&["user", "list"])?.len() == 2);
    let stranger = format!("display_name=Bert&name=bertie&new_password={NEW_PASSWORD}");
    let page = post(one, &path, &stranger).await?;
    page.expect(404, &["href='../chat/'"]).lacks("chat/open");

    let card = link(one, &["user", "reset", "bertie@localhost"])?;
    let form = format!("host=localhost&reset=1&name=bertie&new_password={NEW_PASSWORD}");
    for server in [one, other] {
        let page = post(server, &card, &form).await?;
        page.expect(200, &["bertie@localhost", "chat/open"]);
    }
    Ok(())
}

#[tokio::test]
async fn a_full_host_says_so_and_keeps_the_link() -> Result<()> {
    let server = with_anna("hosts = [{ name = 'localhost', max_accounts = 1 }]").await?;
    let path = link(&server, &["invite"])?;
    let form = format!("display_name=Bert&new_password={PASSWORD}");
    let page = post(&server, &path, &form).await?;
    page.expect(403, &["no room for more accounts"]);
    server.json_rows(&["user", "remove", "anna@localhost"])?;
    post(&server, &path, &form).await?.expect(200, &["bert@"]);
    Ok(())
}

#[tokio::test]
async fn a_link_can_end_with_punctuation() -> Result<()> {
    let server = with_anna("").await?;
    let path = link(&server, &["invite"])?;
    let token = path.trim_start_matches("/invite/");
    for (end, up) in [(".", ""), (").", ""), ("%E3%80%82", ""), ("/", "../")] {
        let page = get(&server, &format!("{path}{end}"), "").await?;
        page.expect(303, &[&format!("location: {up}{token}\r\n")]);
    }
    get(&server, &format!("{path}x"), "")
        .await?
        .expect(404, &[]);
    Ok(())
}

#[tokio::test]
async fn a_form_of_the_account_page_takes_effect_once() -> Result<()> {
    let server = with_anna(EVERYONE_INVITES).await?;
    let mut page = log_in(&server, "anna", PASSWORD).await?;
    let ticket = page.ticket()?.to_owned();
    // A form that is shown afterwards creates another one.
    for count in 1..=2 {
        for action in ["add_password&name=Phone", "invite"] {
            let form = format!("{action}&{}", shown(&page)?);
            let send = || act(&server, &ticket, &form);
            let (first, second) = tokio::join!(send(), send());
            ensure!(first?.is_ok() != second?.is_ok(), "{action}");
            page = send().await?;
            page.expect(409, &["already created"]);
        }
        ensure!(
            server
                .json_rows(&["client", "list", "anna@localhost"])?
                .len()
                == count
        );
        ensure!(server.json_rows(&["invite", "list"])?.len() == count);
    }

    page.expect(409, &["deletes your device passwords"]);
    for _ in 0..2 {
        let change = change_password_action(PASSWORD, NEW_PASSWORD);
        let page = act(&server, &ticket, &change).await?;
        page.expect(200, &["was changed", "device passwords were deleted"]);
    }
    let another = change_password_action(NEW_PASSWORD, "third-password");
    let page = act(&server, &ticket, &another).await?;
    page.expect(403, &["has expired"]);
    Ok(())
}

#[tokio::test]
async fn after_a_logout_the_browsers_older_forms_are_refused() -> Result<()> {
    let server = with_anna("").await?;
    let login = |page: &Page| {
        let form = format!(
            "action=login&address=anna&password={PASSWORD}&{}",
            shown(page)?
        );
        anyhow::Ok(form)
    };
    let old_login = login(&get(&server, "/account", "").await?)?;
    let page = post(&server, "/account", &old_login).await?;
    let old_form = format!("ticket={}&{}", page.ticket()?, shown(&page)?);
    let out = post(&server, "/account", &format!("{old_form}&action=log_out")).await?;
    let cookie = format!("Cookie: {}\r\n", out.between("set-cookie: ", ';')?);

    // Deleting the cookie does not help the next person.
    let download = format!("ticket={}&action=download", page.ticket()?);
    for headers in [cookie.as_str(), ""] {
        for form in [&old_login, &format!("{download}&{}", shown(&page)?)] {
            let page = request(&server, "POST /account", headers, form).await?;
            page.expect(403, &["has expired"]).lacks("ticket");
        }
    }
    let page = post(&server, "/account", &download).await?;
    page.expect(403, &["has expired"]);
    let page = request(&server, "POST /account", &cookie, &login(&out)?).await?;
    page.expect(200, &["Log out of this page"]);

    // This form is from a member whose clock is half an hour ahead.
    let now: i64 = page.between("name='shown' value='", '\'')?.parse()?;
    let ahead = now + 1_800_000_000;
    let ahead = format!("action=login&address=anna&password={PASSWORD}&shown={ahead}");
    let page = post(&server, "/account", &ahead).await?;
    let out = act(&server, page.ticket()?, "log_out").await?;
    let refused = post(&server, "/account", &ahead).await?;
    refused.expect(403, &["has expired"]).lacks("ticket");
    for shown_after in [out, refused] {
        let page = post(&server, "/account", &login(&shown_after)?).await?;
        let form = format!("ticket={}&{}", page.ticket()?, shown(&page)?);
        post(&server, "/account", &form).await?.expect(200, &[]);
    }

    // The name's next owner inherits no logout, even if an old ticket sends one.
    server.json_rows(&["user", "remove", "anna@localhost"])?;
    act(&server, page.ticket()?, "log_out").await?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    post(&server, "/account", &old_login)
        .await?
        .expect(200, &[]);
    Ok(())
}

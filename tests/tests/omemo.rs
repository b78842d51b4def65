//! The server's part in the web client's end-to-end encryption. `tests/clients` runs the encryption itself.

use anyhow::Result;
use eider_tests::harness::{Kind, Server};

use crate::pages::{get, link, post};

const PASSWORD: &str = "first-password";

#[tokio::test]
async fn app_users_are_told_if_the_web_client_cannot_decrypt() -> Result<()> {
    const NOTE: &str = "turn encryption (OMEMO) off";
    for (config, encrypts, has_note) in [
        ("", true, false),
        (
            "hosts = [{ name = 'localhost', chat_encryption = false }]",
            false,
            true,
        ),
        ("web.omemo_directory = '/'", false, false),
    ] {
        let server = Server::start(Kind::Eider, config)?;
        let settings = get(&server, "/chat/server.json", "Host: localhost\r\n").await?;
        settings.expect(200, &[&format!("\"encryption\":{encrypts}")]);

        let path = link(&server, &["invite"])?;
        let form = format!("display_name=Anna&new_password={PASSWORD}");
        for page in [
            get(&server, &path, "User-Agent: Android\r\n").await?,
            get(&server, &path, "User-Agent: Linux\r\n").await?,
            post(&server, &path, &form).await?,
        ] {
            if has_note {
                page.expect(200, &[NOTE]);
            } else {
                page.expect(200, &[]).lacks(NOTE);
            }
        }
    }
    Ok(())
}

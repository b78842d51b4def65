//! `eider client`: lists and revokes the apps and devices that use an account.

use clap::Subcommand;
use eider_admin::operations::devices::{ClientInfo, ClientList, ClientRevoke};
use eider_admin::protocol::Failure;

use crate::page::Page;
use crate::request::ask;
use crate::{Global, output};

/// List or revoke the devices of an account
#[derive(Debug, Subcommand)]
pub enum Client {
    /// List the apps, devices and device passwords of an account, with their last use
    List {
        /// The account, such as anna@example.org
        account: String,
        #[command(flatten)]
        page: Page,
    },
    /// End a device's token, push notifications and session, or delete a device password
    ///
    /// The device can no longer log in with its saved password, if Eider can recognise it. `/chat` deletes its encryption keys.
    Revoke {
        /// The account, such as anna@example.org
        account: String,
        /// The id from `eider client list`
        id: String,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// If there is no such account or client, or the server fails.
pub async fn run(global: &Global, command: Client) -> Result<(), Failure> {
    let (clients, revoked) = match command {
        Client::List { account, page } => {
            let (after, limit) = page.request();
            let clients = ask(
                global,
                ClientList {
                    account,
                    after,
                    limit,
                },
            )
            .await?;
            (page.cut(clients, "clients", |client| &client.id), None)
        }
        Client::Revoke { account, id } => {
            let request = ClientRevoke {
                account: account.clone(),
                revoke: id.clone(),
            };
            (ask(global, request).await?, Some((account, id)))
        }
    };
    if global.json {
        clients.iter().for_each(output::json);
    } else if revoked.is_some() && clients.iter().any(|one| one.device_password) {
        output::line(format_args!("device password revoked"));
    } else if let Some((account, id)) = revoked {
        output::line(format_args!(
            "client {id} revoked\nIf the device is lost and has saved the password, also change that: eider user passwd {account}"
        ));
    } else {
        let rows: Vec<_> = clients.into_iter().map(row).collect();
        let heading = [
            "id", "software", "device", "resource", "login", "last use", "session",
        ];
        output::table(&heading, &rows, "no clients");
    }
    Ok(())
}

fn row(client: ClientInfo) -> Vec<String> {
    let login = match (client.device_password, client.token) {
        (true, _) => "device password",
        (false, true) => "token",
        (false, false) => "password",
    };
    vec![
        client.id,
        client.software.unwrap_or_default(),
        client.device.unwrap_or_default(),
        client.resource.unwrap_or_default(),
        login.to_owned(),
        client.last_seen,
        if client.connected { "yes" } else { "no" }.to_owned(),
    ]
}

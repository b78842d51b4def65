//! `eider invite`: creates, lists, adopts and revokes invitation links.

use std::io::IsTerminal;
use std::time::Duration;

use clap::{Args, Subcommand};
use eider_admin::operations::Operation;
use eider_admin::operations::invitations::{
    Created, InvitationAdopt, InvitationCreate, InvitationInfo, InvitationList, InvitationRevoke,
};
use eider_admin::protocol::{Count, Failure, FailureKind};
use qrcode::QrCode;
use qrcode::render::unicode::Dense1x2;

use crate::page::Page;
use crate::request::ask;
use crate::{Global, output};

/// The arguments of `eider invite`.
#[derive(Debug, Args)]
pub struct Invite {
    #[command(subcommand)]
    command: Option<Manage>,
    #[command(flatten)]
    new: InviteOptions,
}

#[derive(Debug, Default, PartialEq, Args)]
struct InviteOptions {
    /// The host of the new account; the default is the host of --from, or else the first host
    #[arg(long)]
    host: Option<String>,
    /// The user name of the new account; without it, the invitee chooses one
    #[arg(long)]
    name: Option<String>,
    /// An account that becomes a contact of the invitee, for example anna@example.org
    #[arg(long, value_name = "ACCOUNT")]
    from: Option<String>,
    /// How long the link is valid, for example 2h or 30d; the default is `invitations.valid_hours`
    #[arg(long, value_name = "DURATION", value_parser = crate::parse_duration)]
    valid_for: Option<Duration>,
    /// A shared group that the new accounts join, without @ and the host; can be repeated
    #[arg(long, value_name = "NAME")]
    group: Vec<String>,
    /// How many accounts the link can create; the default is one
    #[arg(long, value_name = "NUMBER")]
    uses: Option<u32>,
    /// A group chat into which the account of --from also invites, for example trip@conference.example.org
    #[arg(long, value_name = "ROOM")]
    room: Option<String>,
    /// A note that `eider invite list` shows
    #[arg(long)]
    note: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Manage {
    /// List unused invitations and password reset links, newest first
    List {
        /// List only those of this host
        #[arg(long)]
        host: Option<String>,
        /// Continue after this cursor, which a list that --limit cuts short ends with
        #[arg(long, value_name = "CURSOR")]
        after: Option<String>,
        /// The maximum number to list
        #[arg(long, default_value_t = 1_000)]
        limit: u32,
    },
    /// Take over a link that somebody else created; a paused link works again
    Adopt {
        /// Its id, as `eider invite list` shows it
        id: String,
        /// Adopt it only if it belongs to this host; needed with a token that is limited to some hosts
        #[arg(long)]
        host: Option<String>,
    },
    /// Revoke an invitation or a password reset link
    Revoke {
        /// Its id, as `eider invite list` shows it
        id: String,
        /// Revoke it only if it belongs to this host; needed with a token that is limited to some hosts
        #[arg(long)]
        host: Option<String>,
    },
}

/// Runs the command.
///
/// # Errors
/// If the arguments are wrong, or the server or the database fails.
pub async fn run(global: &Global, Invite { command, new }: Invite) -> Result<(), Failure> {
    match command {
        None => {
            let request = InvitationCreate {
                host: new.host,
                name: new.name,
                from: new.from,
                groups: new.group,
                uses: new.uses,
                room: new.room,
                note: new.note,
                valid_seconds: new.valid_for.map(|time| time.as_secs()),
            };
            create(global, request).await
        }
        Some(_) if new != InviteOptions::default() => {
            let what = "the options before list, adopt or revoke apply only to new invitations";
            Err(Failure::new(FailureKind::Usage, what))
        }
        Some(Manage::List { host, after, limit }) => {
            let limit = Some(limit);
            list(global, host, Page { after, limit }).await
        }
        Some(Manage::Adopt { id, host }) => {
            let summary = format!("the link {id} is now yours");
            let adopted: Count = ask(global, InvitationAdopt { id, host }).await?;
            output::result(global, &adopted, summary);
            Ok(())
        }
        Some(Manage::Revoke { id, host }) => {
            let request = InvitationRevoke {
                id: id.clone(),
                host,
            };
            let revoked: Count = ask(global, request).await?;
            output::result(global, &revoked, format_args!("{id} was revoked"));
            Ok(())
        }
    }
}

/// Requests an invitation or a password reset link, and prints it.
pub(crate) async fn create(
    global: &Global,
    request: impl Operation<Output = Created>,
) -> Result<(), Failure> {
    let created: Created = ask(global, request).await?;
    if global.json {
        output::json(&created);
        return Ok(());
    }
    print_qr_code(created.link.as_ref().unwrap_or(&created.uri));
    if let Some(link) = &created.link {
        output::line(format_args!("link     {link}"));
    }
    output::line(format_args!("uri      {}", created.uri));
    output::line(format_args!("expires  {}", created.info.expires));
    output::line(format_args!("id       {}", created.info.id));
    let times = match created.info.uses {
        0 | 1 => "once".to_owned(),
        uses => format!("{uses} times"),
    };
    output::line(format_args!(
        "The link works {times}, for anyone who has it, and cannot be shown again."
    ));
    Ok(())
}

fn print_qr_code(text: &str) {
    let Ok(code) = QrCode::new(text) else {
        return output::warn("the link is too long for a QR code");
    };
    // Scanners expect black on white, whatever the terminal's colours are.
    let (colours, reset) = if std::io::stdout().is_terminal() {
        ("\x1b[30;107m", "\x1b[0m")
    } else {
        ("", "")
    };
    for line in code.render::<Dense1x2>().build().lines() {
        output::text(format_args!("{colours}{line}{reset}\n"));
    }
}

async fn list(global: &Global, host: Option<String>, page: Page) -> Result<(), Failure> {
    let (after, limit) = page.request();
    let limit = limit.unwrap_or_default();
    let all = ask(global, InvitationList { host, after, limit }).await?;
    let all = page.cut(all, "invitations", |one| {
        one.cursor.as_deref().unwrap_or_default()
    });
    if global.json {
        all.iter().for_each(output::json);
        return Ok(());
    }
    let row = |info: InvitationInfo| {
        let (name, inviter) = (
            info.name.unwrap_or_default(),
            info.inviter.unwrap_or_default(),
        );
        vec![
            info.id,
            info.kind,
            info.host,
            name,
            inviter,
            info.expires,
            info.uses.to_string(),
            info.groups.join(", "),
            info.room.unwrap_or_default(),
            info.created_by.unwrap_or_default(),
            info.paused
                .map_or_else(|| "ok".to_owned(), |why| format!("paused: {why}")),
            info.note.unwrap_or_default(),
        ]
    };
    let rows: Vec<_> = all.into_iter().map(row).collect();
    let heading = [
        "id",
        "kind",
        "host",
        "name",
        "inviter",
        "expires",
        "uses",
        "groups",
        "room",
        "created by",
        "state",
        "note",
    ];
    output::table(&heading, &rows, "no unused invitations");
    Ok(())
}

//! `eider session`: lists and closes client sessions.

use clap::Subcommand;
use eider_admin::operations::sessions::listing::SessionInfo;
use eider_admin::operations::sessions::{SessionKick, SessionList};
use eider_admin::protocol::{Count, Failure};

use crate::page::Page;
use crate::request::ask;
use crate::{Global, output};

/// List or close client sessions
#[derive(Debug, Subcommand)]
pub enum Session {
    /// List sessions, including disconnected ones that can still be resumed
    List {
        /// List only the sessions of this account
        account: Option<String>,
        /// List only the sessions of this host
        #[arg(long, conflicts_with = "account")]
        host: Option<String>,
        #[command(flatten)]
        page: Page,
    },
    /// Close one session, or all sessions of an account
    Kick {
        /// A session (anna@example.org/phone) or an account (anna@example.org)
        jid: String,
    },
}

pub async fn run(global: &Global, command: Session) -> Result<(), Failure> {
    match command {
        Session::List {
            account,
            host,
            page,
        } => {
            let (after, limit) = page.request();
            let sessions = ask(
                global,
                SessionList {
                    account,
                    host,
                    after,
                    limit,
                },
            )
            .await?;
            list(
                global,
                &page.cut(sessions, "sessions", |session| &session.jid),
            );
        }
        Session::Kick { jid } => {
            let ended: Count = ask(global, SessionKick { jid }).await?;
            let summary = format!("sessions closed: {}", ended.count);
            output::result(global, &ended, summary);
        }
    }
    Ok(())
}

/// Prints sessions.
pub fn list(global: &Global, sessions: &[SessionInfo]) {
    if global.json {
        for session in sessions {
            output::json(session);
        }
        return;
    }
    let rows: Vec<_> = sessions.iter().map(row).collect();
    let heading = ["session", "address", "TLS", "login", "age", "idle", "state"];
    output::table(&heading, &rows, "no sessions");
}

fn row(session: &SessionInfo) -> Vec<String> {
    let mut state = match (session.waiting_seconds, session.priority) {
        (Some(left), _) => format!("disconnected, resumable for {}", output::seconds(left)),
        (None, Some(priority)) => format!("available (priority {priority})"),
        (None, None) => "not available".to_owned(),
    };
    for (on, word) in [
        (session.stream_management, "sm"),
        (session.carbons, "carbons"),
        (session.inactive, "inactive"),
    ] {
        if on {
            state = format!("{state} {word}");
        }
    }
    vec![
        session.jid.clone(),
        session.address.clone().unwrap_or_default(),
        session.tls.clone().unwrap_or_default(),
        session.mechanism.clone(),
        output::seconds(session.age_seconds),
        output::seconds(session.idle_seconds),
        state,
    ]
}

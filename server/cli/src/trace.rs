//! `eider trace`: prints the headers of an account's incoming and outgoing stanzas until it is interrupted.

use eider_admin::accounts::date;
use eider_admin::operations::Request;
use eider_admin::operations::sessions::Trace;
use eider_admin::protocol::{Failure, Reply};
use eider_base::trace::{Direction, TraceEvent};
use tokio_util::sync::CancellationToken;

use crate::request::ask_with;
use crate::{Global, output};

/// Prints the account's stanzas until the command is interrupted.
///
/// # Errors
/// If the server is not running, or there is no such account.
pub async fn run(global: &Global, account: String) -> Result<(), Failure> {
    if !global.json {
        output::note(format_args!("tracing {account}; press Ctrl-C to stop"));
    }
    let closed = CancellationToken::new();
    let following = ask_with(global, Request::new(Trace { account }), |reply| {
        match reply {
            Reply::Event { event } if global.json => output::json(&event),
            Reply::Event { event } => output::one_line(line(&event)),
            _ => {}
        }
        if output::is_closed() {
            closed.cancel();
        }
    });
    closed.run_until_cancelled(following).await.transpose()?;
    Ok(())
}

fn line(event: &TraceEvent) -> String {
    let arrow = match event.direction {
        Direction::In => "->",
        Direction::Out => "<-",
    };
    let at = date(eider_storage::Timestamp(event.at_us));
    let mut text = format!("{at} {} {arrow} {}", event.session, event.kind);
    for (name, value) in [
        ("type", &event.stanza_type),
        ("id", &event.id),
        ("from", &event.from),
        ("to", &event.to),
    ] {
        if let Some(value) = value {
            text = format!("{text} {name}={value}");
        }
    }
    format!(
        "{text} [{}] {} bytes",
        event.payloads.join(", "),
        event.bytes
    )
}

//! `eider component`: gateways and other services that connect to the server.

use clap::{Subcommand, ValueEnum};

use super::password::PasswordSource;
use super::request::ask;
use super::{Global, output};
use crate::admin::components::{Added, ComponentInfo, ComponentRequest};
use crate::admin::protocol::{Failure, Request};
use crate::config::Balancing;

/// External components, as gateways (XEP-0114)
#[derive(Debug, Subcommand)]
pub enum Component {
    /// Lists them, with who is connected and what waits
    List,
    /// Lets a component connect from now on; asks for the password that it has to know
    Add {
        /// Its domain, as irc.example.org
        name: String,
        #[command(flatten)]
        password: PasswordSource,
        /// Another domain that its connections speak for; may be given more than once
        #[arg(long = "further-name", value_name = "DOMAIN")]
        further_names: Vec<String>,
        /// Connections that serve at once; 0 for any number. Without it 1, with --balancing 0
        #[arg(long)]
        instances: Option<u32>,
        /// By what each of them gets its share
        #[arg(long, value_enum)]
        balancing: Option<Share>,
    },
    /// Lets a component connect no more; what waits for it is returned
    Remove {
        /// Its domain
        name: String,
    },
}

/// [`Balancing`], as typed.
#[derive(Debug, Clone, Copy, ValueEnum)]
#[expect(missing_docs, reason = "each is documented where it is configured")]
pub enum Share {
    Local,
    Random,
    Source,
    Destination,
    BareSource,
    BareDestination,
}

impl From<Share> for Balancing {
    fn from(share: Share) -> Self {
        match share {
            Share::Local => Balancing::Local,
            Share::Random => Balancing::Random,
            Share::Source => Balancing::Source,
            Share::Destination => Balancing::Destination,
            Share::BareSource => Balancing::BareSource,
            Share::BareDestination => Balancing::BareDestination,
        }
    }
}

/// Runs the subcommand.
///
/// # Errors
/// Why it was not done.
pub async fn run(global: &Global, command: Component) -> Result<(), Failure> {
    let (request, done) = match command {
        Component::List => (ComponentRequest::List, None),
        Component::Add {
            name,
            password,
            further_names,
            instances,
            balancing,
        } => {
            let component = Added {
                secret: password.read(&name)?,
                name,
                further_names,
                instances,
                balancing: balancing.map(Into::into),
            };
            (ComponentRequest::Add { component }, Some("may connect"))
        }
        Component::Remove { name } => (ComponentRequest::Remove { name }, Some("is no more")),
    };
    let found: Vec<ComponentInfo> = ask(global, Request::Component(request)).await?;
    match done {
        _ if global.json => found.iter().for_each(output::json),
        Some(done) => {
            for one in &found {
                output::line(format_args!("{} {done}", one.component));
            }
        }
        None => list(&found),
    }
    Ok(())
}

fn list(components: &[ComponentInfo]) {
    let row = |one: &ComponentInfo| {
        let connections = one.connections.iter();
        let connections: Vec<_> = connections
            .map(|from| format!("{}, {} s", from.address, from.seconds))
            .collect();
        let connected = match connections.is_empty() {
            true => "not connected".to_owned(),
            false => connections.join("; "),
        };
        let oldest = match one.waiting {
            0 => String::new(),
            _ => format!("{} s", one.oldest_seconds),
        };
        let made = if one.configured {
            "configuration"
        } else {
            "command"
        };
        vec![
            one.component.clone(),
            made.to_owned(),
            one.waiting.to_string(),
            oldest,
            connected,
        ]
    };
    let rows: Vec<_> = components.iter().map(row).collect();
    let head = ["component", "from", "waiting", "oldest", "connected"];
    output::table(&head, &rows, "no components");
}

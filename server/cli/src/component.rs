//! `eider component`: lists, adds, adopts and removes gateways and other external components (XEP-0114) while the server runs.

use clap::{Subcommand, ValueEnum};
use eider_admin::operations::components::{
    Added, ComponentAdd, ComponentAdopt, ComponentInfo, ComponentList, ComponentRemove,
};
use eider_admin::protocol::Failure;
use eider_config::Balancing;

use crate::page::Page;
use crate::password::PasswordSource;
use crate::request::ask;
use crate::{Global, output};

/// Manage gateways and other external components
#[derive(Debug, Subcommand)]
pub enum Component {
    /// List components with their connections and queued stanzas
    List {
        #[command(flatten)]
        page: Page,
    },
    /// Allow a component to connect (XEP-0114); prompts for its password, the shared secret
    Add {
        /// The component's domain, for example irc.example.org
        name: String,
        #[command(flatten)]
        password: PasswordSource,
        /// An additional domain that the component serves; can be repeated
        #[arg(long = "further-name", value_name = "DOMAIN")]
        further_names: Vec<String>,
        /// The number of connections that share the load, or 0 for any number; by default 1, or 0 with `--balancing`
        #[arg(long)]
        instances: Option<u32>,
        /// The addresses by which stanzas are distributed over several connections; by default `local`
        #[arg(long, value_enum)]
        balancing: Option<BalancingArg>,
    },
    /// Take over a component that somebody else added; a paused component can connect again
    Adopt {
        /// The component's domain
        name: String,
    },
    /// Remove a component that was added by command; its queued stanzas are returned to their senders
    Remove {
        /// The component's domain
        name: String,
    },
}

/// The command-line spelling of [`Balancing`].
#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum BalancingArg {
    Local,
    Random,
    Source,
    Destination,
    BareSource,
    BareDestination,
}

impl From<BalancingArg> for Balancing {
    fn from(arg: BalancingArg) -> Self {
        match arg {
            BalancingArg::Local => Balancing::Local,
            BalancingArg::Random => Balancing::Random,
            BalancingArg::Source => Balancing::Source,
            BalancingArg::Destination => Balancing::Destination,
            BalancingArg::BareSource => Balancing::BareSource,
            BalancingArg::BareDestination => Balancing::BareDestination,
        }
    }
}

pub async fn run(global: &Global, command: Component) -> Result<(), Failure> {
    let (found, done) = match command {
        Component::List { page } => {
            let (after, limit) = page.request();
            let all = ask(global, ComponentList { after, limit }).await?;
            (page.cut(all, "components", |one| &one.component), None)
        }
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
            (
                ask(global, ComponentAdd { component }).await?,
                Some("was added and can connect"),
            )
        }
        Component::Adopt { name } => {
            let done = format!("the component {name} is now yours");
            ask(global, ComponentAdopt { name }).await?;
            output::remark(global, done);
            return Ok(());
        }
        Component::Remove { name } => (
            ask(global, ComponentRemove { name }).await?,
            Some("was removed"),
        ),
    };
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
        let connected = if let Some(reason) = &one.paused {
            format!("paused: {reason}")
        } else if connections.is_empty() {
            "not connected".to_owned()
        } else {
            connections.join("; ")
        };
        let oldest = match one.waiting {
            0 => String::new(),
            _ => format!("{} s", one.oldest_seconds),
        };
        let defined_by = if one.configured {
            "configuration"
        } else {
            "command"
        };
        vec![
            one.component.clone(),
            defined_by.to_owned(),
            one.waiting.to_string(),
            oldest,
            connected,
        ]
    };
    let rows: Vec<_> = components.iter().map(row).collect();
    let head = ["component", "defined by", "queued", "oldest", "connections"];
    output::table(&head, &rows, "no components");
}

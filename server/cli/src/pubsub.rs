//! `eider pubsub`: manages and publishes to the nodes of the publish-subscribe services (XEP-0060).

use clap::{Args, Subcommand};
use eider_admin::operations::pubsub::{
    NodeInfo, PubsubDelete, PubsubList, PubsubPublish, PubsubShow, PubsubSubscribe,
    PubsubUnsubscribe,
};
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, input, output};

/// Manage publish-subscribe nodes
#[derive(Debug, Subcommand)]
pub enum Pubsub {
    /// List nodes
    List {
        /// List only the nodes of this host's service
        #[arg(long)]
        host: Option<String>,
        /// Continue after this node
        #[arg(long, value_name = "NAME", requires = "host")]
        after: Option<String>,
        /// The maximum number of nodes to list per host
        #[arg(long)]
        limit: Option<u32>,
    },
    /// Show a node with its owners, publishers, members and banned users
    Show {
        /// The service, for example pubsub.example.org
        service: String,
        /// The name of the node
        node: String,
    },
    /// Publish an item in the name of an account
    Publish {
        /// The service, for example pubsub.example.org, or an account for one of its own nodes (PEP)
        service: String,
        /// The name of the node
        node: String,
        /// The payload as one XML element, or - to read it from standard input
        xml: String,
        /// The publishing account, which needs the right to publish to the node; for PEP, the default is its owner
        #[arg(long, value_name = "ACCOUNT")]
        from: Option<String>,
        /// The id of the item, which replaces an item with the same id; by default, a random one
        #[arg(long)]
        id: Option<String>,
        /// Anybody on any server may read the item: required for a service's open node, and creates a missing node as open
        #[arg(long)]
        public: bool,
    },
    /// Subscribe an account to a node
    Subscribe(Subscription),
    /// End an account's subscription
    Unsubscribe(Subscription),
    /// Delete a node with its items, and notify its subscribers
    Delete {
        /// The service, for example pubsub.example.org
        service: String,
        /// The name of the node
        node: String,
    },
}

/// The arguments of `eider pubsub subscribe` and `unsubscribe`.
#[derive(Debug, Args)]
pub struct Subscription {
    /// The service, for example pubsub.example.org
    service: String,
    /// The name of the node
    node: String,
    /// The account, for example anna@example.org
    account: String,
}

pub async fn run(global: &Global, command: Pubsub) -> Result<(), Failure> {
    match command {
        Pubsub::List { host, after, limit } => {
            let nodes: Vec<NodeInfo> = ask(global, PubsubList { host, after, limit }).await?;
            list(global, &nodes);
        }
        Pubsub::Show { service, node } => {
            let request = PubsubShow { service, node };
            let info: NodeInfo = ask(global, request).await?;
            show(global, &info);
        }
        Pubsub::Publish {
            service,
            node,
            xml,
            from,
            id,
            public,
        } => {
            let xml = input::text(xml)?;
            let request = PubsubPublish {
                from,
                service,
                node,
                id,
                xml,
                public: public.then_some(true),
            };
            let item = ask(global, request).await?;
            let summary = format!("item {} was published", item.id);
            output::result(global, &item, summary);
        }
        Pubsub::Subscribe(named) => {
            let request = PubsubSubscribe {
                service: named.service,
                node: named.node,
                account: named.account,
            };
            ask(global, request).await?;
            output::remark(global, "the account was subscribed");
        }
        Pubsub::Unsubscribe(named) => {
            let request = PubsubUnsubscribe {
                service: named.service,
                node: named.node,
                account: named.account,
            };
            ask(global, request).await?;
            output::remark(global, "the account was unsubscribed");
        }
        Pubsub::Delete { service, node } => {
            let request = PubsubDelete { service, node };
            let info: NodeInfo = ask(global, request).await?;
            if global.json {
                output::json(&info);
            } else {
                output::one_line(format_args!("{} was deleted", info.node));
            }
        }
    }
    Ok(())
}

fn list(global: &Global, nodes: &[NodeInfo]) {
    if global.json {
        return nodes.iter().for_each(output::json);
    }
    let row = |node: &NodeInfo| {
        let (service, name) = (node.service.clone(), node.node.clone());
        let (title, created) = (node.title.clone(), node.created.clone());
        vec![
            service,
            name,
            title,
            created,
            node.subscriptions.to_string(),
        ]
    };
    let rows: Vec<_> = nodes.iter().map(row).collect();
    let head = ["service", "node", "title", "created", "subscriptions"];
    output::table(&head, &rows, "no nodes");
}

fn show(global: &Global, info: &NodeInfo) {
    if global.json {
        return output::json(info);
    }
    output::line(format_args!("service        {}", info.service));
    output::one_line(format_args!("node           {}", info.node));
    output::one_line(format_args!("title          {}", info.title));
    output::line(format_args!("created        {}", info.created));
    output::line(format_args!("subscriptions  {}", info.subscriptions));
    for (what, jids) in [
        ("owners    ", &info.owners),
        ("publishers", &info.publishers),
        ("members   ", &info.members),
        ("banned    ", &info.banned),
    ] {
        output::line(format_args!("{what}     {}", jids.join(", ")));
    }
}

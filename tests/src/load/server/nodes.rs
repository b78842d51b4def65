//! An ejabberd cluster under load: Mnesia replicates accounts and sessions, and one PostgreSQL holds the archive.

use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use super::{Kind, Plan, Server, Site};
use crate::harness::free_port;
use crate::load::stats::CpuTime;

/// One node's place in the cluster.
#[derive(Clone, Copy)]
pub(super) struct Node {
    /// From 1. The node's name and its address on the loopback network end in this number.
    number: u8,
    port: u16,
    cookie: u128,
}

impl Node {
    /// The Erlang expression with which every node but the first joins the cluster.
    pub(super) fn join(self) -> Option<String> {
        let number = self.number;
        (number > 1).then(|| {
            format!(
                "ok = ejabberd_cluster:join('ejabberd@127.0.0.1'), {number} = length(ejabberd_cluster:get_nodes())"
            )
        })
    }

    /// Enables the Erlang distribution, on loopback only. All nodes use the same port, so they need no epmd.
    pub(super) fn distribute(self, command: &mut Command, home: &Path) -> Result<()> {
        let mut file = std::fs::File::options();
        file.write(true).create_new(true).mode(0o400);
        write!(file.open(home.join(".erlang.cookie"))?, "{:X}", self.cookie)?;
        let (number, port) = (self.number, self.port);
        let arguments = format!(
            "-name ejabberd@127.0.0.{number} -start_epmd false -erl_epmd_port {port} \
             -kernel inet_dist_use_interface {{127,0,0,{number}}}"
        );
        command.args(arguments.split(' '));
        Ok(())
    }
}

/// The nodes of an ejabberd cluster. They are stopped when this value is dropped.
pub struct Nodes {
    pub servers: Vec<Server>,
    /// The port on which they connect to each other.
    pub port: u16,
}

impl Nodes {
    /// Starts `count` nodes in turn, with the accounts of `plan`.
    pub async fn start(site: &Site, plan: &Plan, count: u8) -> Result<Self> {
        let (port, mut random) = (free_port()?, [0; 16]);
        aws_lc_rs::rand::fill(&mut random).context("random bytes")?;
        let (cookie, mut servers) = (u128::from_be_bytes(random), Vec::new());
        for number in 1..=count {
            let node = Node {
                number,
                port,
                cookie,
            };
            servers.push(Server::start_as(Kind::Ejabberd, site, plan, Some(node)).await?);
        }
        Ok(Self { servers, port })
    }

    /// CPU time so far: of all nodes, and of their database.
    pub fn cpu(&self) -> CpuTime {
        let all: Vec<_> = self.servers.iter().map(Server::cpu).collect();
        CpuTime {
            server: all.iter().map(|cpu| cpu.server).sum(),
            database: all[0].database,
        }
    }
}

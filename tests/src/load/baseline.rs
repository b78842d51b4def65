//! Baselines, measured in the same run: the cost of the machine, TLS and the databases without an
//! XMPP server.

pub mod echo;
pub mod insert;

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context, Result};

/// A command that runs this binary as a helper process.
fn helper_command(arguments: &[&str]) -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(arguments).stdout(Stdio::piped());
    Ok(command)
}

/// The first line that a helper process prints.
fn first_line(output: impl std::io::Read) -> Result<String> {
    let mut line = String::new();
    BufReader::new(output)
        .read_line(&mut line)
        .context("reading from a helper process")?;
    Ok(line.trim().to_owned())
}

//! `eider run`: lists and runs the custom commands of the configuration.

use clap::Args;
use eider_admin::operations::custom::{CommandInfo, CommandList, CommandRun};
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

/// Arguments of `eider run`.
#[derive(Debug, Args)]
pub struct Run {
    /// The command to run; without it, the commands are listed
    name: Option<String>,
    /// The command's arguments
    #[arg(value_name = "KEY=VALUE", value_parser = pair)]
    arguments: Vec<(String, String)>,
    /// Run it for this host, which the command's `hosts` must name
    #[arg(long)]
    host: Option<String>,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// Runs the command, or lists all.
pub async fn run(global: &Global, run: Run) -> Result<(), Failure> {
    let Some(name) = run.name else {
        return list(global, run.host).await;
    };
    let request = CommandRun {
        name,
        host: run.host,
        arguments: run.arguments.into_iter().collect(),
    };
    let done = ask(global, request).await?;
    if global.json {
        output::json(&done);
    } else {
        output::text(&done.output);
    }
    if done.truncated {
        output::warn("the output was too long and has been cut");
    }
    Ok(())
}

async fn list(global: &Global, host: Option<String>) -> Result<(), Failure> {
    let (after, limit) = (None, None);
    let all = ask(global, CommandList { host, after, limit }).await?;
    if global.json {
        all.iter().for_each(output::json);
        return Ok(());
    }
    let row = |one: &CommandInfo| {
        let arguments = one.arguments.iter().map(|argument| {
            if argument.required {
                format!("{}=VALUE", argument.name)
            } else {
                format!("[{}=VALUE]", argument.name)
            }
        });
        let arguments = arguments.collect::<Vec<_>>().join(" ");
        vec![one.name.clone(), arguments, one.description.clone()]
    };
    let rows: Vec<_> = all.iter().map(row).collect();
    output::table(
        &["command", "arguments", "description"],
        &rows,
        "no custom commands",
    );
    Ok(())
}

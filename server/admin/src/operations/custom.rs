//! Operations that list and run the operator's `[[commands]]`.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use eider_base::programs;
use eider_base::text::is_printable;
use eider_config::{Config, CustomCommand};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;
use tokio::sync::Semaphore;

use super::{Context, Declaration, Entry, Operation, Paging};
use crate::paging::slice;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<CommandList>(), Entry::of::<CommandRun>()];

/// The longest value of an argument.
const VALUE_BYTES: usize = 8 * 1024;
/// The most output that is returned. The rest is read and discarded.
const OUTPUT_BYTES: u64 = 64 * 1024;
/// The most commands that run at once in this process.
const RUNNING_MAX: usize = 8;

static RUNNING: Semaphore = Semaphore::const_new(RUNNING_MAX);

inputs! {
    /// Lists the custom commands of the configuration, with their arguments.
    pub struct CommandList {
        /// Only the commands that this host's administrators may run; by default, all.
        pub host: Option<String>,
        /// Continues after this name, the last of the previous page.
        pub after: Option<String>,
        /// The maximum number to list; by default, all.
        pub limit: Option<u32>,
    }

    /// Runs a custom command on the member that gets the request, and returns its output.
    pub struct CommandRun {
        /// The command's name.
        pub name: String,
        /// The host for which it runs. The administrator of one host must give it.
        pub host: Option<String>,
        /// The values of its arguments, by name.
        #[serde(default)]
        pub arguments: BTreeMap<String, String>,
    }
}

/// A custom command.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CommandInfo {
    /// Its name.
    pub name: String,
    /// What it does.
    pub description: String,
    /// The values that it takes.
    pub arguments: Vec<CommandArgumentInfo>,
}

/// An argument of a custom command.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CommandArgumentInfo {
    /// Its name.
    pub name: String,
    /// What to enter.
    pub description: String,
    /// Whether the command is refused without it.
    pub required: bool,
}

/// The result of a custom command that succeeded.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct CommandOutput {
    /// Its standard output, without control characters other than line feeds and tabs.
    pub output: String,
    /// Whether the output was longer than 64 KiB, and has been cut.
    pub truncated: bool,
}

/// All commands, or those that a host's administrators may run.
pub fn offered<'a>(
    config: &'a Config,
    host: Option<&'a str>,
) -> impl Iterator<Item = &'a CustomCommand> {
    let all = config.commands.iter();
    all.filter(move |command| host.is_none_or(|host| command.hosts.iter().any(|one| one == host)))
}

impl Operation for CommandList {
    type Output = Vec<CommandInfo>;
    const DECLARATION: Declaration =
        Declaration::reads("commands", "command-list").paged(Paging::By("name"));
    concerns!(host);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let info = |command: &CustomCommand| {
            let arguments = command
                .arguments
                .iter()
                .map(|argument| CommandArgumentInfo {
                    name: argument.name.clone(),
                    description: argument.description.clone(),
                    required: argument.required,
                });
            CommandInfo {
                name: command.name.clone(),
                description: command.description.clone(),
                arguments: arguments.collect(),
            }
        };
        let all: Vec<_> = offered(&context.config, self.host.as_deref())
            .map(info)
            .collect();
        Ok(slice(all, self.after.as_deref(), self.limit, |one| {
            &one.name
        }))
    }
}

impl Operation for CommandRun {
    type Output = CommandOutput;
    const DECLARATION: Declaration = Declaration::changes("commands", "command-run")
        .ad_hoc()
        .title("Run command");
    concerns!(host);

    fn audit(&self) -> Value {
        // Any value may be a secret.
        let arguments: Vec<_> = self.arguments.keys().collect();
        json!({ "name": self.name, "host": self.host, "arguments": arguments })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let name = &self.name;
        let found = offered(&context.config, self.host.as_deref()).find(|one| one.name == *name);
        let missing = |what: String| Failure::new(FailureKind::NotFound, what);
        let command = found.ok_or_else(|| match &self.host {
            // Another host's command gets the same error, because this caller must not learn that it exists.
            Some(host) => missing(format!("no command {name} is offered for the host {host}"))
                .hint("check the name, and that the command's `hosts` include this host"),
            None => missing(format!("there is no command {name}")).hint("eider run"),
        })?;
        if self.host.is_none() && !command.hosts.is_empty() {
            let what = format!("the command {name} needs a host");
            let hint = format!("name one with --host: {}", command.hosts.join(", "));
            return Err(Failure::new(FailureKind::Usage, what).hint(hint));
        }
        let program = self
            .program(command)
            .map_err(|what| Failure::new(FailureKind::Usage, what))?;
        let failed =
            |what: String| Failure::new(FailureKind::Failed, format!("the command {name} {what}"));
        let busy = |_| {
            let what = format!(
                "the command {name} was not started, because {RUNNING_MAX} commands are running"
            );
            Failure::new(FailureKind::Throttled, what).before_running()
        };
        let _permit = RUNNING.try_acquire().map_err(busy)?;
        let seconds = command.timeout_seconds;
        let ended =
            tokio::time::timeout(Duration::from_secs(seconds.into()), execute(program)).await;
        let ended = ended.unwrap_or_else(|_| Err(format!("was killed after {seconds} s")));
        ended.map_err(failed)
    }
}

impl CommandRun {
    /// Checks the arguments, and prepares the process to start. The arguments are passed as environment variables, so that they
    /// cannot be interpreted as options or shell code.
    fn program(&self, command: &CustomCommand) -> Result<Command, String> {
        let (name, fixed) = command
            .command
            .split_first()
            .ok_or("the command has no program")?;
        let mut program = Command::new(name);
        program
            .args(fixed)
            .env("COMMAND_HOST", self.host.as_deref().unwrap_or_default());
        let is_unknown =
            |given: &&String| command.arguments.iter().all(|known| known.name != **given);
        if let Some(unknown) = self.arguments.keys().find(is_unknown) {
            return Err(format!(
                "the command {} has no argument {unknown}",
                command.name
            ));
        }
        for argument in &command.arguments {
            let name = &argument.name;
            let value = self.arguments.get(name).map_or("", String::as_str);
            if value.is_empty() && argument.required {
                return Err(format!("the argument {name} is missing"));
            }
            if value.len() > VALUE_BYTES || value.contains('\0') {
                return Err(format!(
                    "the argument {name} must have at most {VALUE_BYTES} bytes and no NUL character"
                ));
            }
            program.env(format!("ARG_{}", name.to_uppercase()), value);
        }
        Ok(program)
    }
}

/// Converts a program's output to text without the control characters that XML forbids or terminals interpret.
fn text(bytes: &[u8]) -> String {
    let mut text = String::from_utf8_lossy(bytes).into_owned();
    text.retain(|c| matches!(c, '\n' | '\t') || is_printable(c));
    text
}

/// Runs a program to its end. If this future is dropped, the program is killed.
async fn execute(mut program: Command) -> Result<CommandOutput, String> {
    program
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let (mut child, group) =
        programs::spawn(&mut program).map_err(|error| format!("failed: {error}"))?;
    let (mut stdout, stderr) = (child.stdout.take().expect("a pipe"), child.stderr.take());
    let (mut output, mut rest, mut errors) = (Vec::new(), Vec::new(), Vec::new());
    let reading = async {
        let _ = (&mut stdout)
            .take(OUTPUT_BYTES)
            .read_to_end(&mut output)
            .await;
        // Read on to the end, so that the program does not block on a full pipe. `tail` keeps only the last bytes.
        programs::tail(Some(stdout), &mut rest).await;
    };
    let waiting = async {
        let status = child.wait().await;
        // Kill the program's remaining child processes, which would keep its output pipes open.
        drop(group);
        status
    };
    let ((), (), status) = tokio::join!(reading, programs::tail(stderr, &mut errors), waiting);
    let status = status.map_err(|error| format!("failed: {error}"))?;
    if !status.success() {
        let errors = text(&errors).trim().replace('\n', "; ");
        let separator = if errors.is_empty() { "" } else { ": " };
        return Err(format!("failed with {status}{separator}{errors}"));
    }
    Ok(CommandOutput {
        output: text(&output),
        truncated: !rest.is_empty(),
    })
}

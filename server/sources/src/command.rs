//! Accounts from a program that speaks ejabberd's extauth protocol.
//!
//! Requests and replies are packets with a two-byte length prefix, and carry no id. A process is therefore reused only after it
//! has given exactly one reply. In every other case it is killed, and the next query starts a new one.

use std::process::Stdio;
use std::time::Duration;

use async_trait::async_trait;
use eider_base::programs;
use eider_base::programs::Group;
use eider_config::Host;
use eider_config::sources::CommandSettings;
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::{Checked, Fault, Found, Person, Source, Steps};

/// How long to wait for the exit status of a program that has closed a pipe.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Extauth {
    host: String,
    settings: CommandSettings,
    idle: Mutex<Vec<Process>>,
}

/// A running program. It is killed when it is dropped.
struct Process {
    /// Kills the process group when dropped, including everything that the program has started.
    _group: Group,
    child: Child,
    stdin: ChildStdin,
    stdout: ChildStdout,
}

impl Process {
    fn start(program: &str, arguments: &[String]) -> Result<Process, Fault> {
        let mut command = Command::new(program);
        command.args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let (mut child, _group) = programs::spawn(&mut command).map_err(Fault)?;
        let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
        let (stdin, stdout) = stdin.zip(stdout).expect("both are pipes");
        Ok(Process {
            _group,
            child,
            stdin,
            stdout,
        })
    }

    /// Whether the program has exited, or has written something that would be mistaken for the next reply.
    fn is_unusable(&mut self) -> bool {
        self.stdout.read_u8().now_or_never().is_some()
    }

    /// Sends one request. A valid reply is four bytes: the length 2, and then 1 for yes or 0 for no, both as 16-bit big-endian.
    async fn ask(&mut self, packet: &[u8]) -> Result<bool, String> {
        // The buffer is larger than a reply, so that extra output is noticed.
        let (mut reply, mut length) = ([0_u8; 16], 0);
        let mut is_open = self.stdin.write_all(packet).await.is_ok();
        while is_open && length < 4 {
            let read = self.stdout.read(&mut reply[length..]).await.unwrap_or(0);
            length += read;
            is_open = read > 0;
        }
        match reply[..length] {
            [0, 2, 0, answer @ (0 | 1)] => Ok(answer == 1),
            [] => Err(match timeout(EXIT_TIMEOUT, self.child.wait()).await {
                Ok(Ok(status)) => format!("ended with {status}"),
                _ => "closed its input or output".to_owned(),
            }),
            _ => Err("wrote something other than an extauth reply to standard output".to_owned()),
        }
    }
}

impl Extauth {
    pub(crate) fn open(host: &Host) -> Extauth {
        Extauth {
            host: host.name.clone(),
            settings: host.source.command.clone(),
            idle: Mutex::default(),
        }
    }

    /// Sends a request to an idle process, or to a new one, and returns its yes or no. If a reused process fails, retries once.
    async fn ask(&self, request: &str, steps: &Steps) -> Result<bool, Fault> {
        // Most scripts read the length as a signed number, so a longer request is answered with no instead of being sent.
        let Ok(length) = i16::try_from(request.len()) else {
            return Ok(false);
        };
        let packet = [&length.to_be_bytes()[..], request.as_bytes()].concat();
        let [program, arguments @ ..] = self.settings.program.as_slice() else {
            return Err(Fault::new("no program is configured"));
        };
        let mut idle = self.idle.lock().pop();
        idle.take_if(Process::is_unusable);
        loop {
            let is_new = idle.is_none();
            let mut process = match idle.take() {
                Some(process) => process,
                None => {
                    steps.note(|| format!("start {program}"));
                    Process::start(program, arguments)?
                }
            };
            match process.ask(&packet).await {
                Ok(answer) => {
                    steps.note(|| format!("the reply is {}", if answer { "yes" } else { "no" }));
                    self.idle.lock().push(process);
                    return Ok(answer);
                }
                Err(how) if is_new => return Err(Fault(format!("{program} {how}"))),
                // It may have exited, or lost its own database connection, while it was idle.
                Err(how) => tracing::info!(program, how, "a login program is replaced"),
            }
        }
    }
}

#[async_trait]
impl Source for Extauth {
    async fn check(&self, name: &str, password: &str, steps: &Steps) -> Result<Checked, Fault> {
        // Reject these characters, which could inject a request into a script that passes the password on in lines.
        if password.contains(['\0', '\n', '\r']) {
            return Ok(Checked::Wrong);
        }
        // A localpart has no colon. The password may have some, because it is the last field.
        let head = format!("auth:{name}:{}", self.host);
        steps.note(|| format!("send {head}:(password)"));
        let request = format!("{head}:{password}");
        Ok(if self.ask(&request, steps).await? {
            Checked::Right(Person::default())
        } else {
            Checked::Wrong
        })
    }

    async fn look_up(&self, name: &str, steps: &Steps) -> Result<Found, Fault> {
        if !self.settings.isuser {
            steps.note(|| "isuser is set to false".to_owned());
            return Ok(Found::CannotTell);
        }
        let request = format!("isuser:{name}:{}", self.host);
        steps.note(|| format!("send {request}"));
        Ok(if self.ask(&request, steps).await? {
            Found::Exists(Person::default())
        } else {
            Found::Absent
        })
    }

    /// Each query in progress has a process, so this limits their number.
    fn capacity(&self) -> u32 {
        self.settings.processes
    }
}

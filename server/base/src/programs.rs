//! Starts external programs that the operator has configured, each in a process group, so that their child processes can be
//! killed too.

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::{Child, Command};

/// How much of a program's output is shown in an error: the end, where programs say what went wrong.
const SHOWN_BYTES: usize = 500;

/// Kills a program and all that it has started when dropped.
pub struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Starts a program in its own process group.
///
/// # Errors
/// Why it cannot be started, with its name.
pub fn spawn(command: &mut Command) -> Result<(Child, Group), String> {
    let child = command.process_group(0).spawn().map_err(|error| {
        let program = command.as_std().get_program().display();
        format!("{program} cannot be started: {error}")
    })?;
    let id = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    Ok((child, Group(id)))
}

/// Reads `from` until EOF, and keeps its last `SHOWN_BYTES` bytes in `output`.
pub async fn tail(from: Option<impl AsyncRead + Unpin>, output: &mut Vec<u8>) {
    let Some(mut from) = from else { return };
    let mut buffer = [0; 4096];
    while let Ok(read @ 1..) = from.read(&mut buffer).await {
        output.extend_from_slice(&buffer[..read]);
        output.drain(..output.len().saturating_sub(SHOWN_BYTES));
    }
}

//! The control socket: a Unix socket in the data directory that only the server's own user can open.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use eider_base::lifecycle::Lifecycle;
use eider_base::tasks;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, mpsc, watch};

use crate::commands::Answers;
use crate::operations::{Caller, Request};
use crate::protocol::{Failure, FailureKind, LINE_BYTES, Reply};

/// Commands that run at once; further ones wait.
const COMMANDS_AT_ONCE: usize = 32;

/// The most replies that are queued for one connection.
const REPLIES_WAITING: usize = 64;

/// How long a request waits for the server to start. It then fails with an error that names the current startup phase.
const STARTUP_WAIT: Duration = Duration::from_secs(3);

/// Watches the request handler, which changes as the server starts and stops.
pub type Starting = watch::Receiver<Answers>;

/// Opens the socket. An existing socket file is deleted: this process owns the data directory, so a killed server left it.
///
/// # Errors
/// If the socket file cannot be replaced, or its permissions cannot be set.
pub fn bind(path: &Path) -> io::Result<ControlSocket> {
    match std::fs::remove_file(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    // No other user can connect between bind and chmod, because the data directory has mode 0700.
    let listener = UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600))?;
    Ok(ControlSocket {
        listener,
        path: path.to_owned(),
    })
}

/// The listening socket. Dropping it deletes its file.
pub struct ControlSocket {
    listener: UnixListener,
    path: PathBuf,
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        // The file may have been deleted already.
        let _ = std::fs::remove_file(&self.path);
    }
}

impl ControlSocket {
    /// Serves requests until `Lifecycle::hard_stop` is cancelled, at the end of a shutdown.
    pub fn serve(self, answers: Starting, lifecycle: Lifecycle) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let stop = lifecycle.hard_stop();
            let slots = Arc::new(Semaphore::new(COMMANDS_AT_ONCE));
            loop {
                let accepted = tokio::select! {
                    accepted = self.listener.accept() => accepted,
                    () = stop.cancelled() => return,
                };
                let stream = match accepted {
                    Ok((stream, _)) => stream,
                    Err(e) => {
                        tracing::warn!("cannot accept a connection on the control socket: {e}");
                        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
                        continue;
                    }
                };
                let Ok(slot) = slots.clone().acquire_owned().await else {
                    return;
                };
                let (answers, lifecycle) = (answers.clone(), lifecycle.clone());
                tasks::spawn(async move {
                    tokio::select! {
                        () = connection(stream, Caller::CONTROL_SOCKET, answers, &lifecycle) => {}
                        () = lifecycle.hard_stop().cancelled() => {}
                    }
                    drop(slot);
                });
            }
        })
    }
}

/// The start of the error for a request that arrives too early. Other members recognise the error by it.
pub const NOT_STARTED: &str = "the server has not started yet";

/// Waits up to `STARTUP_WAIT` until the server can handle this request, and returns the handler.
async fn wait_for_handler(
    mut answers: Starting,
    request: &Request,
    lifecycle: &Lifecycle,
) -> Result<Answers, Failure> {
    let started = answers.wait_for(|answers| answers.can_handle(request));
    let started = tokio::time::timeout(STARTUP_WAIT, started).await;
    let answers = started.ok().and_then(Result::ok);
    answers.map(|handler| handler.clone()).ok_or_else(|| {
        let what = format!("{NOT_STARTED}: it is {}", lifecycle.phase());
        Failure::new(FailureKind::Database, what).hint("see its log: journalctl -u eider -e")
    })
}

/// Answers the one request of a connection.
pub async fn connection<S: AsyncRead + AsyncWrite>(
    stream: S,
    caller: Caller,
    answers: Starting,
    lifecycle: &Lifecycle,
) {
    let (read, mut write) = tokio::io::split(stream);
    let mut reader = BufReader::new(read).take(LINE_BYTES as u64);
    let mut line = String::new();
    match reader.read_line(&mut line).await {
        Ok(n) if n > 0 => {}
        _ => return,
    }
    let (sender, mut replies) = mpsc::channel(REPLIES_WAITING);
    let work = async move {
        match serde_json::from_str::<Request>(&line) {
            Ok(request) => match wait_for_handler(answers, &request, lifecycle).await {
                Ok(answers) => answers.run(caller, request, &sender).await,
                // The caller may be gone.
                Err(failure) => drop(sender.send(Reply::Failed { failure }).await),
            },
            Err(e) => {
                let what = format!("the server cannot parse the request: {e}");
                let failure = Failure::new(FailureKind::Usage, what)
                    .hint("check that this binary has the same version as the running server");
                // The caller may be gone.
                let _ = sender.send(Reply::Failed { failure }).await;
            }
        }
    };
    let answer = async move {
        let mut buffer = [0; 1];
        loop {
            let reply = tokio::select! {
                reply = replies.recv() => reply,
                // The caller sends nothing after its request, so a completed read means that it has disconnected.
                _ = reader.read(&mut buffer) => None,
            };
            let Some(reply) = reply else { return };
            let Ok(mut line) = serde_json::to_vec(&reply) else {
                return;
            };
            line.push(b'\n');
            if write.write_all(&line).await.is_err() {
                return;
            }
        }
    };
    // An operation runs to completion even if its caller disconnects, unless it watches the reply channel, as a trace does.
    tokio::join!(work, answer);
}

/// The command line's connection to the control socket, for one request.
pub struct ControlClient {
    lines: tokio::io::Lines<BufReader<tokio::net::unix::OwnedReadHalf>>,
    /// Kept open, because the server takes the end of the input for a disconnection and stops replying.
    _write: tokio::net::unix::OwnedWriteHalf,
}

impl ControlClient {
    /// Sends a request to the server at `path`. Returns `None` if no server is listening.
    ///
    /// # Errors
    /// If connecting or writing fails, for example for lack of permission.
    pub async fn start(path: &Path, request: &Request) -> io::Result<Option<Self>> {
        let stream = match UnixStream::connect(path).await {
            Ok(stream) => stream,
            Err(e)
                if matches!(
                    e.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused
                ) =>
            {
                return Ok(None);
            }
            Err(e) => return Err(e),
        };
        let (read, mut write) = stream.into_split();
        let mut line = serde_json::to_vec(request)?;
        line.push(b'\n');
        write.write_all(&line).await?;
        Ok(Some(Self {
            lines: BufReader::new(read).lines(),
            _write: write,
        }))
    }

    /// The next reply, or `None` if the server has closed the connection.
    ///
    /// # Errors
    /// If reading fails, or a line is not a valid reply.
    pub async fn next(&mut self) -> io::Result<Option<Reply>> {
        match self.lines.next_line().await? {
            Some(line) => Ok(Some(serde_json::from_str(&line)?)),
            None => Ok(None),
        }
    }
}

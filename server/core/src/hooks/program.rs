//! Runs a hook's command, which reads one JSON event per line and answers each with one line, in any order.
//!
//! A program that exits, hangs or writes anything else is killed and restarted with backoff.

use std::collections::VecDeque;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eider_base::{programs, tasks};
use eider_config::Hook;
use eider_storage::HookEvent;
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::target::{Backoff, CallError, HANG_MARGIN};

/// The longest answer.
const LINE_BYTES: u64 = 64 * 1024;
/// The most events that wait to be written to the program.
const QUEUED_MAX: usize = 64;
/// The most events that a program may have read without answering.
const UNANSWERED_MAX: usize = 1_024;
/// After running this long, a program is restarted without the backoff of earlier failures.
const STABLE_AFTER: Duration = Duration::from_secs(30);

type Reply = oneshot::Sender<Result<Bytes, String>>;

/// An event that has been written to the program.
struct Unanswered {
    id: String,
    /// When it was written, or when the program last answered an earlier event.
    since: Instant,
    reply: Reply,
}

#[derive(Deserialize)]
struct Answer {
    id: String,
    error: Option<String>,
}

pub(super) struct Program {
    requests: mpsc::Sender<(HookEvent, Reply)>,
    problem: Arc<Mutex<Option<String>>>,
}

impl Program {
    pub(super) fn start(hook: &Hook, stop: &CancellationToken) -> Program {
        let (requests, receiver) = mpsc::channel(QUEUED_MAX);
        let problem = Arc::<Mutex<Option<String>>>::default();
        let work = supervise(hook.clone(), receiver, problem.clone());
        tasks::spawn(stop.clone().run_until_cancelled_owned(work));
        Program { requests, problem }
    }

    /// Why the program is not running, while it waits to be restarted.
    pub(super) fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }

    pub(super) async fn call(&self, event: &HookEvent) -> Result<Bytes, CallError> {
        let (reply, answer) = oneshot::channel();
        // If this fails, `reply` is dropped.
        let _ = self.requests.send((event.clone(), reply)).await;
        // A reload that replaces the program is not a failure, so it lets nothing pass a filter.
        let stopped = |_| CallError::Busy("the hook was stopped".to_owned());
        Ok(answer.await.map_err(stopped)??)
    }
}

async fn supervise(
    hook: Hook,
    mut requests: mpsc::Receiver<(HookEvent, Reply)>,
    problem: Arc<Mutex<Option<String>>>,
) {
    let mut backoff = Backoff::default();
    loop {
        let (started, unanswered) = (Instant::now(), Mutex::default());
        *problem.lock() = None;
        let error = run(&hook, &mut requests, &unanswered).await;
        tracing::warn!(
            hook = hook.name,
            error,
            "the program of a hook failed and will be restarted"
        );
        *problem.lock() = Some(error.clone());
        for event in unanswered.into_inner() {
            let _ = event.reply.send(Err(error.clone()));
        }
        if started.elapsed() >= STABLE_AFTER {
            backoff.reset();
        }
        // During the backoff, calls fail at once instead of waiting for the restart.
        let refusing = async {
            while let Some((_, reply)) = requests.recv().await {
                let _ = reply.send(Err(error.clone()));
            }
        };
        tokio::select! {
            () = backoff.wait() => {}
            () = refusing => return,
        }
    }
}

/// Runs the program once, and returns why it has to be restarted.
async fn run(
    hook: &Hook,
    requests: &mut mpsc::Receiver<(HookEvent, Reply)>,
    unanswered: &Mutex<VecDeque<Unanswered>>,
) -> String {
    let [program, arguments @ ..] = hook.command.as_slice() else {
        return "the hook has no target".to_owned();
    };
    let mut command = Command::new(program);
    command
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    // Dropping `_group` when this function returns kills the program and its child processes.
    let (mut child, _group) = match programs::spawn(&mut command) {
        Ok(started) => started,
        Err(error) => return error,
    };
    let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
    let (stdin, stdout) = stdin.zip(stdout).expect("both are pipes");
    let limit = Duration::from_millis(hook.timeout_ms.into()) + HANG_MARGIN;
    let hanging = async {
        while unanswered
            .lock()
            .front()
            .is_none_or(|oldest| oldest.since.elapsed() < limit)
        {
            sleep(Duration::from_secs(1)).await;
        }
        format!(
            "did not answer for {} s; it must flush its output after each line",
            limit.as_secs()
        )
    };
    let failure = tokio::select! {
        failure = write(stdin, requests, unanswered) => failure,
        failure = read(stdout, &mut child, unanswered) => failure,
        failure = hanging => failure,
    };
    format!("{program} {failure}")
}

async fn write(
    mut stdin: ChildStdin,
    requests: &mut mpsc::Receiver<(HookEvent, Reply)>,
    unanswered: &Mutex<VecDeque<Unanswered>>,
) -> String {
    while let Some((event, reply)) = requests.recv().await {
        // The caller has stopped waiting, for example after its timeout.
        if reply.is_closed() {
            continue;
        }
        let (id, since) = (event.id, Instant::now());
        unanswered.lock().push_back(Unanswered { id, since, reply });
        if unanswered.lock().len() > UNANSWERED_MAX {
            return format!("left more than {UNANSWERED_MAX} events unanswered");
        }
        if stdin
            .write_all(&[&event.body[..], b"\n"].concat())
            .await
            .is_err()
        {
            break;
        }
    }
    // The program has probably exited. `read` reports its exit status.
    std::future::pending().await
}

async fn read(
    stdout: ChildStdout,
    child: &mut Child,
    unanswered: &Mutex<VecDeque<Unanswered>>,
) -> String {
    let mut stdout = BufReader::new(stdout);
    loop {
        let mut line = Vec::new();
        let read = (&mut stdout)
            .take(LINE_BYTES)
            .read_until(b'\n', &mut line)
            .await;
        if !matches!(read, Ok(1..)) {
            return match timeout(Duration::from_secs(1), child.wait()).await {
                Ok(Ok(status)) => format!("ended with {status}"),
                _ => "closed its output".to_owned(),
            };
        }
        if line.len() as u64 == LINE_BYTES {
            return format!("wrote a line of {LINE_BYTES} bytes or more");
        }
        let Ok(answer) = serde_json::from_slice::<Answer>(&line) else {
            return "wrote a line that is not a JSON object with an id".to_owned();
        };
        let mut waiting = unanswered.lock();
        let at = waiting.iter().position(|event| event.id == answer.id);
        let Some((at, event)) = at.and_then(|at| Some((at, waiting.remove(at)?))) else {
            return "answered an event that it was not sent".to_owned();
        };
        let now = Instant::now();
        waiting.range_mut(at..).for_each(|later| later.since = now);
        let _ = event.reply.send(match answer.error {
            Some(error) => Err(format!(
                "the program answered: {}",
                super::events::printable(&error)
            )),
            None => Ok(line.into()),
        });
    }
}

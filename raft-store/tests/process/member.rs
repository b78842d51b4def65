//! Starts, kills, pauses and resumes one daemon process.
//!
//! The daemon is this binary, which `Launcher` starts with other arguments.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::cell::{self, Launcher};

/// The timeout for a daemon to listen, which it does before it has peers.
const START_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    Up,
    /// SIGSTOP.
    Stopped,
    Down,
}

pub struct Member {
    /// The data directory. The log file is next to it.
    pub dir: PathBuf,
    /// The wrapper command.
    pub wrapper: Vec<String>,
    pub arguments: Vec<String>,
    process: Option<Child>,
    stopped: bool,
    starts: u64,
    /// When the process closed its output, which marks its exit.
    exited_at: Arc<Mutex<Option<Instant>>>,
}

impl Member {
    pub fn new(dir: PathBuf, wrapper: Vec<String>, arguments: Vec<String>) -> Self {
        Self {
            dir,
            wrapper,
            arguments,
            process: None,
            stopped: false,
            starts: 0,
            exited_at: Arc::default(),
        }
    }

    pub fn condition(&self) -> Condition {
        match (&self.process, self.stopped) {
            (None, _) => Condition::Down,
            (Some(_), true) => Condition::Stopped,
            (Some(_), false) => Condition::Up,
        }
    }

    /// Starts the daemon, waits until it listens, and returns its address.
    pub fn start(&mut self, launcher: Launcher) -> Result<String, String> {
        assert!(self.process.is_none(), "the daemon is already running");
        let log = std::fs::OpenOptions::new()
            .append(true)
            .create(true)
            .open(self.dir.with_extension("log"))
            .expect("a file beside its directory");
        // Each run gets another clock offset, to expose code that compares the clocks of two
        // members.
        self.starts += 1;
        let wrapper = [
            self.wrapper.clone(),
            cell::clock_offset_wrapper(self.ahead_seconds()),
        ]
        .concat();
        let mut command = launcher.daemon(&wrapper, &self.arguments);
        command.stdout(Stdio::piped()).stderr(log);
        let mut process = command.spawn().expect("it starts");
        let output = process.stdout.take().expect("piped");
        let (sender, receiver) = mpsc::channel();
        let exited_at = Arc::default();
        self.exited_at = Arc::clone(&exited_at);
        std::thread::spawn(move || {
            // Keep reading, or the daemon would block once the pipe is full.
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if let Some((_, address)) = line.split_once("listening ") {
                    // The receiver is gone after `START_TIMEOUT`.
                    let _ = sender.send(address.to_owned());
                }
            }
            *exited_at.lock().expect("not poisoned") = Some(Instant::now());
        });
        self.process = Some(process);
        self.stopped = false;
        receiver.recv_timeout(START_TIMEOUT).map_err(|_| {
            self.kill();
            format!(
                "{} does not listen: {}",
                self.dir.display(),
                self.log_tail()
            )
        })
    }

    /// The tail of the daemon's log.
    pub fn log_tail(&self) -> String {
        let text = std::fs::read_to_string(self.dir.with_extension("log")).unwrap_or_default();
        let from = text.len().saturating_sub(2000);
        text.get(from..).unwrap_or(&text).to_owned()
    }

    /// The clock offset of this run: up to eleven days, and different for each run.
    fn ahead_seconds(&self) -> u64 {
        let name = self.dir.to_string_lossy();
        let name = name.bytes().map(u64::from);
        // An ad hoc hash of the directory and the start count. The primes are arbitrary.
        let name = name.fold(0, |sum, byte| sum * 31 % 1_000_003 + byte);
        (name + self.starts * 104_729) % 1_000_000
    }

    /// When the last run exited, once the thread that reads its output has noticed.
    pub fn exited_at(&self) -> Option<Instant> {
        *self.exited_at.lock().expect("not poisoned")
    }

    fn signal(&mut self, signal: Signal) {
        if let Some(process) = &self.process {
            // The process may have exited already.
            let _ = kill_process(Pid::from_child(process), signal);
        }
    }

    /// SIGKILL.
    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        if let Some(mut process) = self.process.take() {
            // The exit status is irrelevant after SIGKILL.
            let _ = process.wait();
        }
    }

    /// Sends SIGTERM, and SIGKILL after the timeout. Returns the status if the process exited
    /// before that.
    pub fn terminate(&mut self, timeout: Duration) -> Option<ExitStatus> {
        self.signal(Signal::TERM);
        let began = Instant::now();
        while began.elapsed() < timeout && self.exit_status().is_none() {
            std::thread::sleep(Duration::from_millis(10));
        }
        let status = self.exit_status();
        self.kill();
        status
    }

    /// The exit status, if the process has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        let process = self.process.as_mut()?;
        process.try_wait().expect("its own child")
    }

    pub fn stop(&mut self) {
        self.signal(Signal::STOP);
        self.stopped = true;
    }

    pub fn resume(&mut self) {
        self.signal(Signal::CONT);
        self.stopped = false;
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

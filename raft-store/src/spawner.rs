//! Runs the jobs that own files: on threads in production, and step by step in simulation.

use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::thread::{JoinHandle, Thread};
use std::time::Duration;

/// When a job's next step should run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Another step at once.
    Again,
    /// Another step after this time: a pause that limits the job's rate, or a simulated disk's latency. A wake-up does not
    /// shorten it.
    After(Duration),
    /// Another step when woken, at the latest after this time.
    Wait(Option<Duration>),
    /// The job is finished, and is dropped.
    Done,
}

/// Work that proceeds in steps, which may block on I/O but never on other jobs. Spurious steps must be harmless.
pub trait Job: Send {
    /// Performs one step. The job itself reports failures to its waiters.
    fn step(&mut self) -> Next;
}

/// A handle to a running job.
pub struct Spawned {
    /// Interrupts the current `Next::Wait`, or else the next one.
    pub waker: Waker,
    thread: Option<JoinHandle<()>>,
}

impl Spawned {
    /// A handle without a thread to join.
    pub fn new(waker: Waker) -> Self {
        let thread = None;
        Self { waker, thread }
    }

    /// Waits for the end of the job's thread, if it has one of its own.
    pub fn join(mut self) {
        if let Some(thread) = self.thread.take() {
            // A job that panics reports the failure to its callers when it is dropped.
            let _ = thread.join();
        }
    }
}

/// Runs jobs independently of each other.
pub trait Spawner: Send + Sync {
    /// Steps `job` until it is done. `name` is for diagnostics. On error, the job is dropped without running.
    fn spawn(&self, name: &'static str, job: Box<dyn Job>) -> io::Result<Spawned>;
}

/// A job that only drops its value.
struct Freed<T>(T);

impl<T: Send> Job for Freed<T> {
    fn step(&mut self) -> Next {
        Next::Done
    }
}

/// Drops an expensive value in a background job.
pub(crate) fn free(spawner: &dyn Spawner, what: impl Send + 'static) {
    // If spawning fails, the value is dropped here.
    let _ = spawner.spawn("free", Box::new(Freed(what)));
}

/// A thread for each job.
pub struct Threads;

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.unpark();
    }
}

impl Spawner for Threads {
    fn spawn(&self, name: &'static str, mut job: Box<dyn Job>) -> io::Result<Spawned> {
        let run = move || {
            loop {
                match job.step() {
                    Next::Again => {}
                    Next::After(time) => std::thread::sleep(time),
                    Next::Wait(None) => std::thread::park(),
                    Next::Wait(Some(limit)) => std::thread::park_timeout(limit),
                    Next::Done => break,
                }
            }
        };
        let builder = std::thread::Builder::new().name(name.to_owned());
        let thread = builder.spawn(run)?;
        Ok(Spawned {
            waker: Waker::from(Arc::new(Unpark(thread.thread().clone()))),
            thread: Some(thread),
        })
    }
}

/// A spawner for tests, whose jobs run only during [`Inline::run`]. Their delays are ignored.
#[derive(Default)]
pub struct Inline {
    jobs: Mutex<Vec<Box<dyn Job>>>,
}

impl Inline {
    /// Steps all jobs until they are idle twice in a row, because one job may create work for another.
    pub fn run(&self) {
        let mut quiet_rounds = 0;
        while quiet_rounds < 2 {
            let worked = self.round();
            quiet_rounds = if worked { 0 } else { quiet_rounds + 1 };
        }
    }

    /// Steps each job until it waits. Returns whether any job made progress.
    fn round(&self) -> bool {
        let mut jobs = self.jobs.lock();
        let mut worked = false;
        jobs.retain_mut(|job| {
            loop {
                match job.step() {
                    Next::Again | Next::After(_) => worked = true,
                    Next::Wait(_) => break true,
                    Next::Done => break false,
                }
            }
        });
        worked
    }

    /// One step of the job that was spawned first.
    pub fn step_once(&self) -> Option<Next> {
        self.jobs.lock().first_mut().map(|job| job.step())
    }

    /// Drops all jobs immediately, as if the process was killed.
    pub fn kill(&self) {
        let jobs = std::mem::take(&mut *self.jobs.lock());
        drop(jobs);
    }
}

impl Spawner for Inline {
    fn spawn(&self, _name: &'static str, job: Box<dyn Job>) -> io::Result<Spawned> {
        self.jobs.lock().push(job);
        Ok(Spawned::new(Waker::noop().clone()))
    }
}

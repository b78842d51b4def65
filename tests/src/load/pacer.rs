//! A schedule for fixed rates. A dedicated thread wakes each task when its next send is due,
//! because the runtime's timer has only millisecond resolution. Latency counts from the scheduled
//! time, so a client that a stalled server holds up cannot hide the stall.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::Context;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use futures_util::task::AtomicWaker;

/// Sends that are due for one task.
#[derive(Debug, Default)]
pub struct Slot {
    due: AtomicU64,
    waker: AtomicWaker,
}

impl Slot {
    /// How many sends were due since the start of the schedule.
    pub fn due(&self) -> u64 {
        self.due.load(Ordering::Acquire)
    }

    /// Like [`Slot::due`], and wakes the task when another send is due.
    pub fn poll_due(&self, context: &Context<'_>) -> u64 {
        self.waker.register(context.waker());
        self.due.load(Ordering::Acquire)
    }
}

/// The schedule of all tasks: `rate` sends per second in all, each task in turn.
#[derive(Debug, Clone)]
pub struct Pacer {
    /// When it begins.
    pub start: Instant,
    rate: f64,
    in_step: bool,
    /// One for each task.
    pub slots: Arc<Vec<Slot>>,
}

impl Pacer {
    /// A schedule in which the tasks send in turn or, with `in_step`, simultaneously like clients
    /// that were started together.
    pub fn new(tasks: usize, rate: f64, in_step: bool) -> Self {
        let slots = Arc::new((0..tasks).map(|_| Slot::default()).collect());
        Self {
            start: Instant::now() + Duration::from_millis(50),
            rate,
            in_step,
            slots,
        }
    }

    /// Nanoseconds from the start at which send number `nth` of task `slot` is due.
    pub fn due_at(&self, slot: usize, nth: u64) -> u64 {
        self.due_at_position(nth * self.slots.len() as u64 + slot as u64)
    }

    /// Nanoseconds from the start at which a send is due. `position` counts the sends of all tasks.
    fn due_at_position(&self, position: u64) -> u64 {
        let tasks = self.slots.len() as u64;
        let position = if self.in_step {
            position / tasks * tasks
        } else {
            position
        };
        (position as f64 * 1e9 / self.rate) as u64
    }

    /// Nanoseconds since the start.
    pub fn now(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Starts the thread; it ends when the value is dropped.
    pub fn run(&self) -> Schedule {
        let pacer = self.clone();
        Schedule::spawn(move |stopped| {
            let mut sent: u64 = 0;
            let tasks = pacer.slots.len() as u64;
            while !stopped.load(Ordering::Relaxed) {
                let due = pacer.start + Duration::from_nanos(pacer.due_at_position(sent));
                let wait = due.saturating_duration_since(Instant::now());
                if !wait.is_zero() {
                    std::thread::sleep(wait);
                }
                let now = pacer.now();
                while pacer.due_at_position(sent) <= now && !stopped.load(Ordering::Relaxed) {
                    let slot = &pacer.slots[(sent % tasks) as usize];
                    slot.due.store(sent / tasks + 1, Ordering::Release);
                    slot.waker.wake();
                    sent += 1;
                }
            }
        })
    }
}

/// The thread of a running schedule.
pub struct Schedule {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Schedule {
    /// Runs `play` on a thread of its own. It must return soon after its flag is set.
    pub fn spawn(play: impl FnOnce(&AtomicBool) + Send + 'static) -> Self {
        let stop = Arc::<AtomicBool>::default();
        let stopped = stop.clone();
        let thread = Some(std::thread::spawn(move || play(&stopped)));
        Self { stop, thread }
    }
}

impl Drop for Schedule {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

//! One group: its devices, its model, and the loop that compares them after each step.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Result, bail};
use parking_lot::Mutex;
use raft_store::random::{Random as _, Seeded};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Site;
use super::device::{Command, Device, Observations};
use super::model::{ACCOUNTS, Awaited, DEVICES, Expected, GUEST, Model, RESOURCES, account_of};
use super::view::View;
use crate::load::server::HOST;

/// Longer than it takes to replace a frozen member, with pause points and on a busy machine.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The longest pause between two steps.
const PAUSE_MILLIS_MAX: u64 = 1_500;

pub fn room(group: u32) -> String {
    format!("group-{group}@conference.{HOST}")
}

pub struct Group {
    site: Arc<Site>,
    number: u32,
    pub room: String,
    pub random: Seeded,
    pub model: Model,
    pub observations: Arc<Mutex<Observations>>,
    commands: [Option<mpsc::UnboundedSender<Command>>; DEVICES],
    devices: JoinSet<()>,
    step_began: Instant,
}

/// Takes steps until the run is over. After a failure the group starts afresh, so that one fault does not hide others.
pub async fn run(site: Arc<Site>, number: u32, random: Seeded) {
    while !site.is_over.load(Ordering::Relaxed) {
        let mut group = Group {
            site: site.clone(),
            number,
            room: room(number),
            random: Seeded::new(random.u64(), "steps"),
            model: Model::default(),
            observations: Arc::default(),
            commands: Default::default(),
            devices: JoinSet::new(),
            step_began: Instant::now(),
        };
        let Err(error) = group.live().await else {
            return;
        };

        let trace = Vec::from(group.observations.lock().trace.clone());
        site.report(format!("group {number}: {error:#}"), &trace.join("\n"));
        if let Err(error) = group.clean_up().await {
            return println!("group {number} ends, because its state is unknown: {error:#}");
        }
    }
}

impl Group {
    async fn live(&mut self) -> Result<()> {
        self.set_up().await?;
        while !self.site.is_over.load(Ordering::Relaxed) {
            self.step_began = Instant::now();
            self.step().await?;
            self.count_step();

            sleep(Duration::from_millis(self.random.below(PAUSE_MILLIS_MAX))).await;
            if let Some(difference) = self.difference()?
                && !self.has_crashed()
            {
                bail!("the last step was undone: {difference}");
            }
            self.settle().await?;
            self.forget_settled();
        }
        self.step_began = Instant::now();
        self.finish().await
    }

    fn has_crashed(&self) -> bool {
        self.site.timeline.has_crash_since(self.step_began)
    }

    fn count_step(&self) {
        let has_crashed = self.has_crashed();
        let mut tally = self.site.tally.lock();
        tally.steps += 1;
        if !has_crashed {
            tally.longest_step = tally.longest_step.max(self.step_began.elapsed());
        }
    }

    /// Drops what has arrived as expected. A message that arrives again then differs from the model. A contact's presence
    /// that a crash has left stale is corrected.
    fn forget_settled(&mut self) {
        let mut observations = self.observations.lock();
        observations.views[GUEST].contact_status = self.model.shown_status();
        for (expected, view) in self.model.devices.iter_mut().zip(&mut observations.views) {
            if !expected.is_inactive && view.messages == expected.messages {
                expected.awaited.clear();
                expected.messages.clear();
                view.messages.clear();
            }
        }
    }

    /// The first difference from the model, which time may still remove.
    ///
    /// # Errors
    /// A device has received something that it never should.
    fn difference(&self) -> Result<Option<String>> {
        let has_crashed = self.has_crashed();
        let observations = self.observations.lock();
        let mut first = None;
        for (device, view) in observations.views.iter().enumerate() {
            let name = RESOURCES[device];
            if let Some(violation) = view.violations.first() {
                bail!("the {name} {violation}");
            }
            let doubtful = &observations.doubtful;
            let difference = self.model.difference(device, view, doubtful, has_crashed);
            first = first.or(difference.map(|text| format!("the {name} {text}")));
        }
        Ok(first)
    }

    /// Waits until all devices agree with the model.
    pub async fn settle(&self) -> Result<()> {
        let began = Instant::now();
        while let Some(difference) = self.difference()? {
            if began.elapsed() > STEP_TIMEOUT {
                bail!("{difference}");
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    fn account(&self, device: usize) -> u32 {
        self.number * ACCOUNTS + account_of(device) as u32
    }

    pub fn jid(&self, device: usize) -> String {
        self.site.endpoints[0].jid(self.account(device))
    }

    /// A text that occurs only once in the run.
    pub fn unique(&self, prefix: &str) -> String {
        format!("{prefix}-{:x}", self.random.u64() >> 16)
    }

    pub fn log_in(&mut self, device: usize) {
        let (sender, commands) = mpsc::unbounded_channel();
        self.commands[device] = Some(sender);
        self.observations.lock().views[device] = View::default();
        self.model.devices[device] = Expected {
            is_online: true,
            ..Expected::default()
        };

        let client = Device {
            site: self.site.clone(),
            observations: self.observations.clone(),
            number: device,
            account: self.account(device),
            room: self.room.clone(),
            random: Seeded::new(self.random.u64(), "members"),
            commands,
        };
        while self.devices.try_join_next().is_some() {}
        self.devices.spawn(client.run());
    }

    pub fn command(&self, device: usize, command: Command) {
        if let Some(commands) = &self.commands[device] {
            let _ = commands.send(command);
        }
    }

    pub fn send(&self, device: usize, stanza: String) {
        self.observations.lock().views[device].unacknowledged += 1;
        self.command(device, Command::Send(stanza));
    }

    /// Sends an IQ, whose answer the device then awaits. A request to an occupant is transient.
    pub fn ask(&mut self, device: usize, kind: &str, to: &str, payload: &str) {
        let id = self.unique("iq");
        let request = format!("<iq type='{kind}' id='{id}' to='{to}'>{payload}</iq>");
        self.send(device, request);

        let is_transient = to.contains('/');
        let awaited = Awaited { id, is_transient };
        self.model.devices[device].awaited.push(awaited);
    }

    /// Undoes whatever the steps have stored, with sessions of which nothing is expected.
    async fn clean_up(&mut self) -> Result<()> {
        self.devices.shutdown().await;
        self.model = Model::default();
        self.observations = Arc::default();
        (0..DEVICES).for_each(|device| self.log_in(device));
        self.undo_everything();

        let began = Instant::now();
        let is_busy = |view: &View| !view.is_online || view.unacknowledged > 0;
        while self.observations.lock().views.iter().any(is_busy) {
            if began.elapsed() > STEP_TIMEOUT {
                bail!("the requests are not acknowledged");
            }
            sleep(POLL_INTERVAL).await;
        }
        self.commands = Default::default();
        while self.devices.join_next().await.is_some() {}
        Ok(())
    }
}

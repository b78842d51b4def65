//! Injects a seeded sequence of faults, some of which overlap.
//!
//! `World` is the simulated cluster, and a member's `number` is its index there. `pause(number, false)` resumes a process, and
//! the flag of `kill` adds a power cut.

use std::io;
use std::path::Path;
use std::time::Duration;

use raft_store::disk::{Disk as _, Fault as DiskFault, Open, SimDisk};
use raft_store::ids::MemberId;
use raft_store::tasks::Tasks;
use tokio::time::{Instant, sleep};

use super::model::MemberIndex;
use super::talkers;
use super::watcher;
use super::world::{DIR, World};

/// Kinds of faults a scenario may draw from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL: the disk keeps all that was written.
    Kill,
    /// A power cut: the disk keeps synced data, and some unsynced data.
    PowerCut,
    /// All members die at once, some by a power cut.
    KillAll,
    /// SIGSTOP, sometimes for longer than a lease.
    Pause,
    /// One member is cut off from all others.
    Isolate,
    /// A partition into two groups.
    Split,
    /// Two members cannot reach each other, but all others reach both.
    Partial,
    /// One direction of one link drops everything.
    OneWayLink,
    /// One member can only send, or only receive.
    OneWay,
    /// Streams break now and then.
    Loss,
    /// A member's traffic is delayed.
    Hold,
    /// A link that comes and goes.
    Flap,
    /// All streams between two members are reset.
    Reset,
    SlowDisk,
    FullDisk,
    FailingSync,
    /// A write stops in its middle.
    ShortWrite,
    /// A disk operation fails.
    BadDisk,
    /// A follower is cut off in one or both directions, and then reconnected.
    CutOff,
    /// A disk takes 150 or 400 ms for every sync.
    FixedSlowDisk,
    /// A bit of a log or a snapshot flips while its member is down.
    FlippedBit,
    /// The address of a member leads to another for a while.
    MovedAddress,
    /// A leadership transfer. It is not a fault, but runs concurrently with them.
    HandOver,
}

pub const ALL: &[Fault] = &[
    Fault::Kill,
    Fault::PowerCut,
    Fault::KillAll,
    Fault::Pause,
    Fault::Isolate,
    Fault::Split,
    Fault::Partial,
    Fault::OneWayLink,
    Fault::OneWay,
    Fault::Loss,
    Fault::Hold,
    Fault::Flap,
    Fault::Reset,
    Fault::SlowDisk,
    Fault::FullDisk,
    Fault::FailingSync,
    Fault::ShortWrite,
    Fault::BadDisk,
    Fault::FlippedBit,
    Fault::MovedAddress,
    Fault::HandOver,
];

/// The file's length without trailing zeros.
fn used_bytes(disk: &SimDisk, path: &Path) -> io::Result<u64> {
    let file = disk.open(path, Open::Read)?;
    let mut bytes = vec![0; file.len()? as usize];
    file.read_at(&mut bytes, 0)?;
    let last = bytes.iter().rposition(|byte| *byte != 0);
    Ok(last.map_or(0, |last| last as u64 + 1))
}

impl World {
    fn pick_member(&self) -> MemberIndex {
        // Prefer the leader, whose failure matters most.
        match self.leader() {
            Some(leader) if self.chance(1, 2) => leader,
            _ => self.random_below(self.count() as u64) as usize,
        }
    }

    fn other_ids(&self, number: MemberIndex) -> Vec<MemberId> {
        let all = (0..self.count()).filter(|other| *other != number);
        all.map(|other| self.id(other)).collect()
    }

    fn pick_pair(&self) -> Option<(MemberId, MemberId)> {
        let one = self.pick_member();
        let other_ids = self.other_ids(one);
        let other = other_ids.get(self.random_below(other_ids.len().max(1) as u64) as usize)?;
        Some((self.id(one), *other))
    }

    /// Starts a member's process unless it has one, with the tasks that check its watches and channels.
    pub async fn ensure_started(&self, number: MemberIndex) {
        if self.members.lock()[number].running.is_some() {
            return;
        }
        if self.start(number).await
            && let Some(process) = self.active_process(number)
        {
            watcher::spawn(self, number, &process);
            if self.shape.uses_channels {
                talkers::spawn(self, number, &process);
            }
        }
    }

    /// Injects faults from `kinds` for `time`. They last until [`World::heal`] at the latest.
    pub async fn inject_faults(&self, kinds: &[Fault], time: Duration) {
        let until = Instant::now() + time;
        while Instant::now() < until && self.trace.violation().is_none() {
            let pause = 200 + self.random_below(2500);
            sleep(Duration::from_millis(pause)).await;
            self.restart_failed().await;
            let kind = kinds[self.random_below(kinds.len() as u64) as usize];
            self.inject(kind).await;
            // Now and then something heals by itself.
            if self.chance(1, 3) {
                let number = self.random_below(self.count() as u64) as usize;
                self.heal_links_of(number);
            }
            if self.chance(1, 2) {
                self.revive_random_member().await;
            }
        }
    }

    fn heal_links_of(&self, number: MemberIndex) {
        let id = self.id(number);
        self.trace.note(format_args!("{number} is reachable again"));
        for other in self.other_ids(number) {
            self.network.heal(id, other);
        }
    }

    /// Resumes or restarts a random member, and repairs its disk.
    async fn revive_random_member(&self) {
        let number = self.random_below(self.count() as u64) as usize;
        self.pause(number, false);
        self.repair_disk(number);
        self.ensure_started(number).await;
    }

    fn repair_disk(&self, number: MemberIndex) {
        let disk = {
            let member = &mut self.members.lock()[number];
            member.disk_faulty = false;
            member.disk.clone()
        };
        let (least, most) = self.shape.sync_ms;
        disk.set_sync_time(Duration::from_millis(least), Duration::from_millis(most));
        disk.set_capacity_bytes(u64::MAX);
        disk.cancel_faults();
    }

    async fn inject(&self, kind: Fault) {
        let number = self.pick_member();
        let id = self.id(number);
        self.trace.note(format_args!("fault {kind:?} of {number}"));
        match kind {
            Fault::Kill | Fault::PowerCut => {
                self.kill(number, kind == Fault::PowerCut).await;
                let downtime_ms = self.random_below(3000);
                if self.chance(3, 4) {
                    sleep(Duration::from_millis(downtime_ms)).await;
                    self.ensure_started(number).await;
                }
            }
            Fault::KillAll => self.kill_all().await,
            Fault::Pause => self.pause_for_a_while(number),
            Fault::Isolate => self.network.cut_groups(&[id], &self.other_ids(number)),
            Fault::Split => self.split(),
            Fault::Partial => {
                if let Some((one, other)) = self.pick_pair() {
                    self.network.cut(one, other);
                }
            }
            Fault::OneWayLink => {
                if let Some((one, other)) = self.pick_pair() {
                    let (from, to) = match self.chance(1, 2) {
                        true => (one, other),
                        false => (other, one),
                    };
                    self.network.black_hole(from, to);
                }
            }
            Fault::OneWay => self.cut_off_randomly_one_way(number),
            Fault::Loss => {
                for other in self.other_ids(number) {
                    let loss = self.random_below(100_000) as u32;
                    self.network.set_loss(id, other, loss);
                }
            }
            Fault::Hold => {
                for other in self.other_ids(number) {
                    let time = Duration::from_millis(self.random_below(2000));
                    self.network.hold(id, other, time);
                    self.network.hold(other, id, time);
                }
            }
            Fault::Flap => self.flap(),
            Fault::Reset => {
                if let Some((one, other)) = self.pick_pair() {
                    self.network.reset(one, other);
                }
            }
            Fault::SlowDisk
            | Fault::FullDisk
            | Fault::FailingSync
            | Fault::ShortWrite
            | Fault::BadDisk => self.inject_disk_fault(kind, number),
            Fault::CutOff => self.cut_off_follower().await,
            Fault::FixedSlowDisk => self.slow_down_disk(number),
            Fault::FlippedBit => self.flip_bit(number).await,
            Fault::MovedAddress => self.move_address(number),
            Fault::HandOver => self.hand_over(),
        }
    }

    fn pause_for_a_while(&self, number: MemberIndex) {
        self.pause(number, true);
        let max_ms = if self.chance(1, 4) { 12_000 } else { 2500 };
        let time = Duration::from_millis(self.random_below(max_ms));
        let world = self.clone();
        tokio::spawn(async move {
            sleep(time).await;
            world.pause(number, false);
        });
    }

    async fn kill_all(&self) {
        for number in 0..self.count() {
            let power_cut = self.chance(1, 2);
            self.kill(number, power_cut).await;
        }
        sleep(Duration::from_millis(self.random_below(2000))).await;
        for number in 0..self.count() {
            self.ensure_started(number).await;
            sleep(Duration::from_millis(self.random_below(300))).await;
        }
    }

    fn split(&self) {
        let (mut left, mut right) = (Vec::new(), Vec::new());
        for number in 0..self.count() {
            let side = if self.chance(1, 2) {
                &mut left
            } else {
                &mut right
            };
            side.push(self.id(number));
        }
        self.network.cut_groups(&left, &right);
    }

    fn cut_off_randomly_one_way(&self, number: MemberIndex) {
        self.cut_off_one_way(number, self.chance(1, 2));
    }

    /// Lets the member only send if `can_send` is set, and otherwise only receive.
    fn cut_off_one_way(&self, number: MemberIndex, can_send: bool) {
        let id = self.id(number);
        for other in self.other_ids(number) {
            match can_send {
                true => self.network.black_hole(other, id),
                false => self.network.black_hole(id, other),
            }
        }
    }

    fn flap(&self) {
        let Some((one, other)) = self.pick_pair() else {
            return;
        };
        let delays_ms: Vec<_> = (0..12).map(|_| self.random_below(700)).collect();
        let world = self.clone();
        tokio::spawn(async move {
            for (turn, delay_ms) in delays_ms.into_iter().enumerate() {
                sleep(Duration::from_millis(delay_ms)).await;
                match turn % 2 {
                    0 => world.network.cut(one, other),
                    _ => world.network.heal(one, other),
                }
            }
        });
    }

    fn inject_disk_fault(&self, kind: Fault, number: MemberIndex) {
        let disk = {
            let member = &mut self.members.lock()[number];
            member.disk_faulty = true;
            member.disk.clone()
        };
        let upcoming_operation = || disk.operations() + self.random_below(20);
        match kind {
            Fault::SlowDisk => {
                let max_ms = if self.chance(1, 2) { 150 } else { 400 };
                disk.set_sync_time(
                    Duration::from_millis(max_ms / 2),
                    Duration::from_millis(max_ms),
                );
            }
            Fault::FullDisk => disk.set_capacity_bytes(0),
            Fault::ShortWrite => disk.fail_at(upcoming_operation(), DiskFault::ShortWrite),
            Fault::BadDisk => disk.fail_at(upcoming_operation(), DiskFault::Refused),
            _ => disk.fail_at(upcoming_operation(), DiskFault::FailedSync),
        }
    }

    async fn cut_off_follower(&self) {
        let Some(leader) = self.leader() else {
            return;
        };
        let number =
            (leader + 1 + self.random_below(self.count() as u64 - 1) as usize) % self.count();
        let id = self.id(number);
        match self.random_below(3) {
            0 => self.cut_off_one_way(number, true),
            1 => self.cut_off_one_way(number, false),
            _ => self.network.cut_groups(&[id], &self.other_ids(number)),
        }
        sleep(Duration::from_millis(500 + self.random_below(8000))).await;
        self.heal_links_of(number);
    }

    /// Damages at most one member, and only if a majority remains.
    async fn flip_bit(&self, number: MemberIndex) {
        let damaged = self.members.lock().iter().any(|member| member.damaged);
        if damaged || self.count() < 3 || self.active_process(number).is_none() {
            return;
        }
        self.kill(number, false).await;
        let disk = self.members.lock()[number].disk.clone();
        let dirs = ["log", "snapshots"].map(|dir| Path::new(DIR).join(dir));
        let paths = dirs.iter().filter_map(|dir| disk.list(dir).ok()).flatten();
        let paths: Vec<_> = paths.collect();
        let path = &paths[self.random_below(paths.len() as u64) as usize];
        let used = used_bytes(&disk, path).unwrap_or(0);
        if used >= 2 {
            // Use the first half, because a damaged last frame looks like a torn write.
            let offset = self.random_below(used / 2) as usize;
            disk.flip(path, offset, 1 << self.random_below(8));
            self.trace.note(format_args!(
                "{number}: byte {offset} of {path:?} is damaged"
            ));
            self.members.lock()[number].damaged = true;
        }
        self.ensure_started(number).await;
    }

    fn slow_down_disk(&self, number: MemberIndex) {
        let disk = self.members.lock()[number].disk.clone();
        let time = Duration::from_millis(if self.chance(1, 2) { 150 } else { 400 });
        disk.set_sync_time(time, time);
        self.members.lock()[number].disk_faulty = true;
    }

    fn move_address(&self, number: MemberIndex) {
        let other = (number + 1) % self.count();
        let (address, host) = {
            let members = self.members.lock();
            (
                members[number].address.clone(),
                members[other].address.clone(),
            )
        };
        self.network.move_address(&address, &host);
        let (world, time) = (self.clone(), 500 + self.random_below(3000));
        tokio::spawn(async move {
            sleep(Duration::from_millis(time)).await;
            world.network.move_address(&address, &address);
        });
    }

    fn hand_over(&self) {
        let Some(leader) = self.leader() else {
            return;
        };
        let Some(process) = self.active_process(leader) else {
            return;
        };
        let (trace, store) = (self.trace.clone(), process.store.clone());
        Tasks::gated(process.gate).spawn(async move {
            let deadline = Instant::now() + Duration::from_secs(1);
            let handed = store.hand_over(None, deadline).await;
            trace.note(format_args!("{leader} hands over: {handed:?}"));
        });
    }

    /// Ends all faults, and starts all members.
    pub async fn heal(&self) {
        self.trace.note(format_args!("all is healed"));
        // Heal twice, because timed faults such as flapping continue for a while.
        for number in 0..self.count() {
            self.repair_disk(number);
            self.pause(number, false);
        }
        self.network.heal_all();
        sleep(Duration::from_secs(13)).await;
        self.network.heal_all();
        for number in 0..self.count() {
            self.pause(number, false);
        }
        self.restart_failed().await;
        for number in 0..self.count() {
            self.ensure_started(number).await;
        }
    }
}

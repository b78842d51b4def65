//! The cluster of a test with real processes: its members, their links, and who could reach whom at what time.
//!
//! Members are numbered from 1. Each is a daemon: this binary, which `Launcher` starts with other arguments.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use raft_store::random::SystemRandom;
use raft_store::transport::JoinSecret;

use super::cell::Launcher;
use super::client::{self, field};
use super::member::{Condition, Member};
use super::net::Net;
use super::stalls::Situation;
use crate::daemon::LEASE_LOST;

mod waits;

/// The default number of members whose addresses every member is given.
const INITIAL_MEMBERS: usize = 3;
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// A running daemon that is silent for this long counts as hung. It answers `status` even before
/// its store is open.
const HUNG_AFTER: Duration = Duration::from_secs(15);

/// The client addresses of the current members.
pub type Targets = Arc<Mutex<Vec<SocketAddr>>>;

/// Assigns members to three zones in turn.
pub fn zone(number: usize) -> String {
    format!("zone-{}", number % 3)
}

/// A daemon that exited by itself.
#[derive(Debug, Clone)]
pub struct Exit {
    /// Nanoseconds since the test began.
    pub at: u64,
    pub number: usize,
    pub line: String,
}

pub struct World {
    pub net: Net,
    pub members: BTreeMap<usize, Member>,
    pub targets: Targets,
    /// The command line options that all members share.
    pub options: Vec<String>,
    /// The number of members whose addresses every member is given.
    pub seed_members: usize,
    /// Every change of voters, processes and links since the start.
    pub situations: Vec<Situation>,
    /// Daemons that exited because they lost their lease.
    pub lease_exits: Vec<Exit>,
    /// Unexpected exits and other violations.
    pub violations: Vec<String>,
    /// Since when a daemon that runs has answered nothing.
    silent_since: BTreeMap<usize, Instant>,
    /// The highest member number so far. Numbers are not reused.
    pub highest_number: usize,
    /// Members that are being removed, and are expected to exit.
    pub leaving: BTreeSet<usize>,
    launcher: Launcher,
    dir: PathBuf,
    pub began: Instant,
    voters: Option<BTreeSet<usize>>,
}

impl World {
    pub fn new(net: Net, launcher: Launcher, dir: PathBuf) -> Self {
        let secret = JoinSecret::mint(&SystemRandom).text();
        std::fs::write(dir.join("secret"), secret).expect("a file in a directory of ours");
        Self {
            net,
            members: BTreeMap::new(),
            targets: Targets::default(),
            options: Vec::new(),
            seed_members: INITIAL_MEMBERS,
            situations: Vec::new(),
            lease_exits: Vec::new(),
            violations: Vec::new(),
            silent_since: BTreeMap::new(),
            highest_number: 0,
            leaving: BTreeSet::new(),
            launcher,
            dir,
            began: Instant::now(),
            voters: None,
        }
    }

    /// Adds a new member with an empty disk, without starting it.
    pub fn add(&mut self, number: usize) {
        self.net.add(number);
        let dir = self.dir.join(format!("m{number}"));
        let own = [
            ("--dir", dir.display().to_string()),
            ("--client", self.net.client_address(number).to_string()),
        ];
        let shared = [
            ("--listen", self.net.member_address(number).to_string()),
            ("--peers", self.peers()),
            ("--founding", self.founding().display().to_string()),
            (
                "--join-secret-file",
                self.dir.join("secret").display().to_string(),
            ),
            // The clock runs 1% fast, 1% slow, or correctly.
            ("--clock-ppm", [10_000, -10_000, 0][number % 3].to_string()),
            ("--zone", zone(number)),
            ("--wall-file", self.wall_file(number).display().to_string()),
        ];
        let own = own
            .into_iter()
            .chain(shared)
            .flat_map(|(name, value)| [name.to_owned(), value]);
        let arguments = own.chain(self.options.iter().cloned()).collect();
        let member = Member::new(dir, self.net.wrapper(number), arguments);
        self.members.insert(number, member);
        self.highest_number = self.highest_number.max(number);
        self.update_targets();
        self.record_situation();
    }

    fn wall_file(&self, number: usize) -> PathBuf {
        self.dir.join(format!("m{number}.wall"))
    }

    /// Sets the offset of a member's wall clock.
    pub fn step_clock(&self, number: usize, seconds: i64) {
        // Rename, so that the daemon never reads a partial file.
        let (file, temporary) = (self.wall_file(number), self.dir.join("wall"));
        let written = std::fs::write(&temporary, seconds.to_string());
        let done = written.and_then(|()| std::fs::rename(&temporary, file));
        done.expect("a file in a directory of ours");
    }

    /// The path of the shared founding record.
    pub fn founding(&self) -> PathBuf {
        self.dir.join("founding")
    }

    /// The `--peers` value for a new member: the addresses of the initial and the current members.
    fn peers(&self) -> String {
        let numbers: BTreeSet<usize> = (1..=self.seed_members)
            .chain(self.members.keys().copied())
            .collect();
        let addresses = numbers
            .iter()
            .map(|member| self.net.member_address(*member).to_string());
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Kills a member and deletes its data.
    pub fn discard(&mut self, number: usize) {
        if let Some(mut member) = self.members.remove(&number) {
            member.kill();
            std::fs::remove_dir_all(&member.dir).expect("its directory is there");
        }
        self.update_targets();
        self.record_situation();
    }

    fn update_targets(&self) {
        let addresses = self
            .members
            .keys()
            .map(|member| self.net.client_address(*member));
        *self.targets.lock().expect("not poisoned") = addresses.collect();
    }

    fn member(&mut self, number: usize) -> &mut Member {
        self.members.get_mut(&number).expect("a member of this run")
    }

    pub fn start(&mut self, number: usize) {
        let launcher = self.launcher;
        let started = self.member(number).start(launcher);
        started.unwrap_or_else(|error| panic!("{error}"));
        self.record_situation();
    }

    /// Starts all members concurrently.
    pub fn start_all(&mut self) {
        let launcher = self.launcher;
        let started: Vec<_> = std::thread::scope(|scope| {
            let members = self.members.values_mut();
            let starts: Vec<_> = members
                .map(|member| scope.spawn(move || member.start(launcher)))
                .collect();
            starts
                .into_iter()
                .map(|start| start.join().expect("it does not panic"))
                .collect()
        });
        started
            .into_iter()
            .for_each(|started| drop(started.unwrap_or_else(|error| panic!("{error}"))));
        self.record_situation();
    }

    /// Kills all members, and returns the network for reuse.
    pub fn end(self) -> Net {
        drop(self.members);
        self.net
    }

    /// Whether all voters at the last poll are current members.
    fn voters_are_members(&self) -> bool {
        let voters = self.voters.as_ref();
        voters.is_some_and(|voters| voters.iter().all(|voter| self.members.contains_key(voter)))
    }

    pub fn kill(&mut self, number: usize) {
        self.member(number).kill();
        self.record_situation();
    }

    /// Sends SIGTERM. Records a violation unless the member exits cleanly or because it lost its
    /// lease.
    pub fn terminate(&mut self, number: usize, timeout: Duration) {
        let status = self.member(number).terminate(timeout);
        let code = status.map(|status| status.code());
        if !matches!(code, Some(Some(0))) && code != Some(Some(i32::from(LEASE_LOST))) {
            let log = self.members[&number].log_tail();
            let last = log.lines().last().unwrap_or_default();
            let line = format!("member {number} after SIGTERM: {status:?}: {last}");
            self.violations.push(line);
        }
        self.record_situation();
    }

    pub fn stop(&mut self, number: usize) {
        self.member(number).stop();
        self.record_situation();
    }

    pub fn resume(&mut self, number: usize) {
        self.member(number).resume();
        self.record_situation();
    }

    pub fn cut(&mut self, links: impl IntoIterator<Item = (usize, usize)>) {
        self.net.cut(links);
        self.record_situation();
    }

    pub fn set_packet_loss(&mut self, member: usize, percent: u32) {
        self.net.set_packet_loss(member, percent);
        self.record_situation();
    }

    /// Restores all links.
    pub fn heal_links(&mut self) {
        self.net.heal();
        self.record_situation();
    }

    /// Restores all links, and starts or resumes all members.
    pub fn heal(&mut self) {
        self.net.heal();
        let numbers: Vec<usize> = self.members.keys().copied().collect();
        for number in numbers {
            match self.members[&number].condition() {
                Condition::Stopped => self.resume(number),
                Condition::Down => self.start(number),
                Condition::Up => {}
            }
        }
        self.record_situation();
    }

    /// Restarts members that have exited, and records their exits.
    pub fn restart_exited(&mut self) {
        let staying = self
            .members
            .keys()
            .copied()
            .filter(|number| !self.leaving.contains(number));
        for number in staying.collect::<Vec<usize>>() {
            if let Some(status) = self.member(number).exit_status() {
                let (exited_at, log) = (
                    self.members[&number].exited_at(),
                    self.members[&number].log_tail(),
                );
                let at = exited_at
                    .unwrap_or_else(Instant::now)
                    .duration_since(self.began);
                let last = log.lines().last().unwrap_or_default();
                let line = format!(
                    "{:.1} s: member {number}: {status}: {last}",
                    at.as_secs_f64()
                );
                let at = at.as_nanos() as u64;
                match status.code() == Some(i32::from(LEASE_LOST)) {
                    true => self.lease_exits.push(Exit { at, number, line }),
                    false => self.violations.push(line),
                }
                self.kill(number);
                self.start(number);
            }
            self.restart_if_hung(number);
        }
        self.poll_voters();
    }

    /// If the member hangs, records a violation and restarts it.
    fn restart_if_hung(&mut self, number: usize) {
        if self.members[&number].condition() != Condition::Up || self.status(number).is_some() {
            self.silent_since.remove(&number);
            return;
        }
        let since = *self.silent_since.entry(number).or_insert_with(Instant::now);
        if since.elapsed() > HUNG_AFTER {
            let at = self.began.elapsed().as_secs_f64();
            let line = format!("{at:.1} s: member {number} runs and answers nothing");
            self.violations.push(line);
            self.silent_since.remove(&number);
            self.kill(number);
            self.start(number);
        }
    }

    /// The voters at the last poll.
    pub fn voters(&self) -> BTreeSet<usize> {
        self.voters.clone().unwrap_or_default()
    }

    /// The status and log tail of every member, for failure messages.
    pub fn describe(&self) -> String {
        let lines = self.members.iter().map(|(number, member)| {
            let status = self.status(*number).unwrap_or_default();
            format!(
                "\n{number} {:?} {status}\n{}",
                member.condition(),
                member.log_tail()
            )
        });
        lines.collect()
    }

    pub fn status(&self, number: usize) -> Option<String> {
        let address = self.net.client_address(number);
        let answer = client::ask(address, "status", STATUS_TIMEOUT).ok()?;
        answer.starts_with("status ").then_some(answer)
    }

    /// The running members.
    fn up(&self) -> impl Iterator<Item = usize> {
        let members = self.members.iter();
        let up = members.filter(|(_, member)| member.condition() == Condition::Up);
        up.map(|(number, _)| *number)
    }

    /// The member that claims leadership in the highest term.
    pub fn leader(&self) -> Option<usize> {
        let leading = self.up().filter_map(|number| {
            let status = self.status(number)?;
            let term = field(&status, "term").and_then(|term| term.parse().ok());
            (field(&status, "leading") == Some("true")).then_some((term.unwrap_or(0u64), number))
        });
        leading.max().map(|(_, number)| number)
    }

    /// Polls the leader for the voters. Until one answers, all members count as voters.
    fn poll_voters(&mut self) {
        let Some(leader) = self.leader() else { return };
        let Some(status) = self.status(leader) else {
            return;
        };
        let Some(voters) = field(&status, "voters") else {
            return;
        };
        let ids: BTreeSet<&str> = voters.split(',').collect();
        let is_voter = |number: &usize| {
            let status = self.status(*number).unwrap_or_default();
            field(&status, "member").is_some_and(|id| ids.contains(id))
        };
        let voter_numbers: BTreeSet<usize> = self.up().filter(is_voter).collect();
        if voter_numbers.len() == ids.len() && self.voters.as_ref() != Some(&voter_numbers) {
            self.voters = Some(voter_numbers);
            self.record_situation();
        }
    }

    /// Appends the current voters, running members and working links to `situations`.
    fn record_situation(&mut self) {
        let up: BTreeSet<usize> = self.up().collect();
        let mut links = BTreeSet::new();
        for from in &up {
            links.extend(
                up.iter()
                    .filter(|to| self.net.is_link_healthy(*from, **to))
                    .map(|to| (*from, *to)),
            );
        }
        let all = || self.members.keys().copied().collect();
        self.situations.push(Situation {
            at: self.began.elapsed().as_nanos() as u64,
            voters: self.voters.clone().unwrap_or_else(all),
            up,
            links,
        });
    }
}

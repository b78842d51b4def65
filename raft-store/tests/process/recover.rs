//! Tests manual recovery with `kvctl` and real daemons: after the permanent loss of a majority,
//! from a saved snapshot, and after the only member has lost its disk.
//!
//! `World` holds the members, which are real daemon processes numbered from 1.
//!
//! `kvctl` is the daemon's administration tool. Incarnations serve as fencing tokens.
//!
//! `kvctl` exits with 1 after an error, and with 3 if a write's outcome is unknown. A daemon's status has the field `other` to
//! report that the founding record names another cluster.

use std::path::Path;
use std::time::{Duration, Instant};

use super::Directory;
use super::cell::{Launcher, NetworkMode};
use super::client::{self, field};
use super::net::Net;
use super::run::{ANSWER_TIMEOUT, SERVE_TIMEOUT, start_cluster_on};
use super::world::World;
use crate::daemon::REMOVED;

const KEYS: usize = 40;
/// A recovery advances fencing tokens and versions by at least this much, past all earlier ones.
const RECOVERY_JUMP: u64 = 1 << 40;

/// Runs the recovery cases and collects violations.
struct Script {
    launcher: Launcher,
    violations: Vec<String>,
}

/// Runs all cases, and returns the violations.
pub fn run(mode: NetworkMode, launcher: Launcher) -> Vec<String> {
    let violations = Vec::new();
    let mut script = Script {
        launcher,
        violations,
    };
    let net = script.check_majority_loss(Net::new(mode));
    let net = script.check_restore(net);
    script.check_refound(net);
    script.violations
}

fn path_text(path: &Path) -> &str {
    path.to_str().expect("a path of ours")
}

fn status_field(world: &World, number: usize, name: &str) -> String {
    let status = world.status(number).unwrap_or_default();
    field(&status, name).unwrap_or_default().to_owned()
}

impl Script {
    fn check(&mut self, holds: bool, what: impl FnOnce() -> String) {
        if !holds {
            let what = what();
            eprintln!("{what}");
            self.violations.push(what);
        }
    }

    /// Runs `kvctl`, and checks that it exits with `code` and prints `wanted`.
    fn kvctl(&mut self, arguments: &[&str], code: i32, wanted: &str) {
        let (actual_code, printed) = self.launcher.control(arguments);
        let as_expected = actual_code == Some(code) && printed.contains(wanted);
        println!("kvctl {}: {actual_code:?}", arguments.join(" "));
        self.check(as_expected, || {
            format!("kvctl {arguments:?}: {actual_code:?}: {printed}")
        });
    }

    fn put(&mut self, world: &World, member_number: usize, key: &str) {
        let request = format!("put {key} {key}");
        let answer = client::ask(
            world.net.client_address(member_number),
            &request,
            ANSWER_TIMEOUT,
        );
        let done = answer
            .as_ref()
            .is_ok_and(|line| line.starts_with("written "));
        self.check(done, || format!("{request} at {member_number}: {answer:?}"));
    }

    /// Checks at a member that each key has its own name as its value or, unless `present`, is
    /// absent.
    fn check_keys(&mut self, world: &World, member_number: usize, keys: &[String], present: bool) {
        for key in keys {
            let answer = client::ask(
                world.net.client_address(member_number),
                &format!("get {key}"),
                ANSWER_TIMEOUT,
            );
            let as_expected = answer.as_ref().is_ok_and(|line| match present {
                true => line.starts_with("value ") && line.ends_with(&format!(" {key}")),
                false => line == "none",
            });
            self.check(as_expected, || {
                format!("{key} at {member_number}: {answer:?}, there: {present}")
            });
        }
    }

    fn check_serving(&mut self, world: &World) {
        let not_serving = world.await_serving(SERVE_TIMEOUT);
        let all = || format!("{not_serving:?} do not serve: {}", world.describe());
        self.check(not_serving.is_empty(), all);
    }

    /// Waits until a field of a member's status satisfies `holds`.
    fn await_field(
        &mut self,
        world: &World,
        member_number: usize,
        name: &str,
        holds: impl Fn(&str) -> bool,
    ) {
        let began = Instant::now();
        while !holds(&status_field(world, member_number, name)) && began.elapsed() < SERVE_TIMEOUT {
            std::thread::sleep(Duration::from_millis(100));
        }
        let actual = status_field(world, member_number, name);
        self.check(holds(&actual), || {
            format!("{name} of {member_number} is {actual}")
        });
    }

    /// Two of three members are lost. The survivor is recovered as a new cluster, and empty members
    /// join. Then the majority is lost again.
    fn check_majority_loss(&mut self, net: Net) -> Net {
        let directory = Directory::new("majority-lost");
        let mut world = start_cluster_on(net, 3, self.launcher, &directory.0);
        let keys: Vec<String> = (0..KEYS).map(|number| format!("key/{number}")).collect();
        for (number, key) in keys.iter().enumerate() {
            self.put(&world, 1 + number % 3, key);
        }
        let leader = world.await_leader(SERVE_TIMEOUT).unwrap_or(1);
        let others: Vec<usize> = (1..=3).filter(|number| *number != leader).collect();
        let (survivor, old) = (others[0], others[1]);
        self.check_keys(&world, survivor, &keys, true);
        let old_cluster = status_field(&world, survivor, "cluster");
        let dir = world.members[&survivor].dir.clone();
        let founding = world.founding();
        let arguments = ["recover", path_text(&dir), path_text(&founding)];
        self.kvctl(&arguments, 1, "a daemon runs in");

        world.discard(leader);
        world.kill(old);
        let address = world.net.client_address(survivor).to_string();
        let (code, printed) = self.launcher.control(&[&address, "put", "late", "late"]);
        self.check(matches!(code, Some(1 | 3)), || {
            format!("without a majority: {printed}")
        });
        world.terminate(survivor, SERVE_TIMEOUT);
        self.kvctl(&arguments, 0, "cluster ");
        world.start(survivor);
        self.check_serving(&world);
        self.check_keys(&world, survivor, &keys, true);
        let cluster = status_field(&world, survivor, "cluster");
        self.check(cluster != old_cluster, || "the same cluster".into());
        let incarnation: u64 = status_field(&world, survivor, "incarnation")
            .parse()
            .unwrap_or(0);
        self.check(incarnation > RECOVERY_JUMP, || {
            format!("incarnation {incarnation}")
        });

        for number in [4, 5] {
            world.add(number);
            world.start(number);
        }
        let voting = world.await_voters(3, 2 * SERVE_TIMEOUT);
        self.check(voting, || format!("no three voters: {}", world.describe()));
        self.put(&world, 4, "joined");
        let joined = [keys.clone(), vec!["joined".to_owned()]].concat();
        for number in [4, 5, survivor] {
            self.check_keys(&world, number, &joined, true);
        }
        self.check_drain(&mut world, 4);
        self.check_leave(&mut world, 5);
        self.check_old_member_returns(&mut world, old, &cluster);

        // Recovery also works if an earlier one has left its old directory behind.
        [4, 6].into_iter().for_each(|number| world.discard(number));
        world.terminate(survivor, SERVE_TIMEOUT);
        self.kvctl(&arguments, 0, "member-before-recovery-2");
        world.start(survivor);
        self.check_serving(&world);
        self.check_keys(&world, survivor, &joined, true);
        self.put(&world, survivor, "again");
        self.violations.append(&mut world.violations);
        world.end()
    }

    /// A drained member gives up leadership and refuses writes, while the others accept them.
    fn check_drain(&mut self, world: &mut World, number: usize) {
        let address = world.net.client_address(number).to_string();
        self.put(world, number, "true");
        self.kvctl(
            &["--json", &address, "get", "true"],
            0,
            "\"value\":\"true\"",
        );
        self.kvctl(&[&address, "drain"], 0, "drained");
        self.kvctl(&[&address, "put", "drained", "x"], 1, "error refused");
        self.kvctl(&["--json", &address, "status"], 0, "\"leading\":false");
        self.put(world, 5, "meanwhile");
        world.terminate(number, SERVE_TIMEOUT);
        world.start(number);
        self.check_serving(world);
    }

    /// A member that leaves exits with a dedicated code, also on every later start.
    fn check_leave(&mut self, world: &mut World, number: usize) {
        world.add(6);
        world.start(6);
        world.leaving.insert(number);
        let address = world.net.client_address(number).to_string();
        let (began, mut printed) = (Instant::now(), (None, String::new()));
        let exit_code = |world: &mut World| {
            let member = world.members.get_mut(&number).expect("it was there");
            member.exit_status().map(|status| status.code())
        };
        // Retry until the new member can replace it. The member may exit between two requests.
        while printed.0 != Some(0) && exit_code(world).is_none() && began.elapsed() < SERVE_TIMEOUT
        {
            printed = self.launcher.control(&[&address, "leave"]);
        }
        for phase in ["leaves", "is started again"] {
            let (began, mut code) = (Instant::now(), None);
            while code.is_none() && began.elapsed() < SERVE_TIMEOUT {
                std::thread::sleep(Duration::from_millis(50));
                code = exit_code(world);
            }
            let as_expected = code == Some(Some(i32::from(REMOVED)));
            self.check(as_expected, || {
                format!("{number} {phase}: {code:?}, {printed:?}")
            });
            world.kill(number);
            if phase == "leaves" {
                world.start(number);
            }
        }
        world.discard(number);
        let voting = world.await_voters(3, SERVE_TIMEOUT);
        self.check(voting, || format!("no three voters: {}", world.describe()));
    }

    /// A member of the old cluster reports the mismatch, serves no request, and does not disturb
    /// the new cluster.
    fn check_old_member_returns(&mut self, world: &mut World, old: usize, cluster: &str) {
        let leader = world.await_leader(SERVE_TIMEOUT).unwrap_or(4);
        let term = status_field(world, leader, "term");
        world.start(old);
        self.await_field(world, old, "other", |other| other == cluster);
        let read = client::ask(world.net.client_address(old), "get key/1", ANSWER_TIMEOUT);
        let refused = read.as_ref().is_ok_and(|line| line.starts_with("error "));
        self.check(refused, || format!("the old one answers {read:?}"));
        let new_term = status_field(world, leader, "term");
        self.check(new_term == term, || {
            format!("term {term} has become {new_term}")
        });
        self.put(world, leader, "beside");
        world.discard(old);
    }

    /// Restores a new cluster from another cluster's snapshot.
    fn check_restore(&mut self, net: Net) -> Net {
        let directory = Directory::new("restored");
        let mut world = start_cluster_on(net, 1, self.launcher, &directory.0);
        self.put(&world, 1, "before");
        let address = world.net.client_address(1).to_string();
        self.kvctl(&[&address, "save", "../elsewhere"], 1, "error usage");
        self.kvctl(&[&address, "save", "kept"], 0, "saved ");
        self.kvctl(&[&address, "save", "kept"], 1, "error refused");
        self.put(&world, 1, "behind");
        let cluster = status_field(&world, 1, "cluster");
        world.kill(1);

        world.add(2);
        let (file, founding) = (world.members[&1].dir.join("kept"), world.founding());
        let dir = world.members[&2].dir.clone();
        let arguments = [
            "restore",
            path_text(&dir),
            path_text(&file),
            path_text(&founding),
        ];
        self.kvctl(&arguments, 1, "the founding record names cluster");
        self.kvctl(&[&arguments[..], &[&cluster]].concat(), 0, "with 1 keys");
        world.start(2);
        self.check_serving(&world);
        self.check_keys(&world, 2, &["before".to_owned()], true);
        self.check_keys(&world, 2, &["behind".to_owned()], false);
        self.put(&world, 2, "goes-on");
        world.end()
    }

    /// The only member has lost its disk. An empty member founds no cluster until `kvctl refound`
    /// allows it.
    fn check_refound(&mut self, net: Net) {
        let directory = Directory::new("refounded");
        let mut world = start_cluster_on(net, 1, self.launcher, &directory.0);
        self.put(&world, 1, "lost");
        let cluster = status_field(&world, 1, "cluster");
        let (dir, founding) = (world.members[&1].dir.clone(), world.founding());
        let arguments = ["refound", path_text(&dir), path_text(&founding), &cluster];
        self.kvctl(&arguments, 1, "a daemon runs in");
        world.kill(1);
        self.kvctl(&arguments, 1, "contains a Raft log");
        std::fs::remove_dir_all(&dir).expect("it is there");
        world.start(1);
        self.await_field(&world, 1, "waiting", |waiting| {
            waiting.contains("must_replace_it")
        });
        world.kill(1);
        self.kvctl(&arguments, 0, "is founded when");
        world.start(1);
        self.check_serving(&world);
        let new_cluster = status_field(&world, 1, "cluster");
        self.check(new_cluster != cluster && !new_cluster.is_empty(), || {
            format!("cluster {new_cluster}")
        });
        self.check_keys(&world, 1, &["lost".to_owned()], false);
        self.put(&world, 1, "new");
    }
}

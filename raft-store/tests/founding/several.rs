//! Tests members on a simulated network: concurrent first starts, lost disks and restored disks.
//!
//! `founding_status()` reports a member's cluster, what it waits for, and the `other` cluster if the founding record names a
//! different one.
//!
//! The numbers passed to `start_three_voters`, `all_ready`, `id` and, first, to `World::new` are random seeds.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use raft_store::discovery::{Discovery, Fixed};
use raft_store::disk::SimDisk;
use raft_store::founding::Founding;
use raft_store::ids::{ClusterId, MemberId};
use raft_store::offline::recover;
use raft_store::random::{Random, Seeded};
use raft_store::simulation::seed_count;
use raft_store::transport::sim::Network;
use raft_store::{Error, Expect, Parts, Role, open};
use tokio::time::{Instant, sleep};

use super::member::{Date, Member, deadline_in, parts, settings, with_transport};
use super::record::Record;

/// The network and founding record that the machines share.
struct World {
    seed: u64,
    network: Network,
    record: Record,
    addresses: Vec<String>,
}

/// A machine's disk, address and random stream.
#[derive(Clone)]
struct Machine {
    disk: SimDisk,
    address: String,
    stream: String,
    starts: u64,
}

impl World {
    fn new(seed: u64, machines: usize) -> (World, Vec<Machine>) {
        let network = Network::new(Arc::new(Seeded::new(seed, "net")));
        let addresses: Vec<_> = (0..machines)
            .map(|index| format!("machine-{index}:1"))
            .collect();
        let new = |index: usize| Machine::new(seed, &addresses[index], &format!("machine/{index}"));
        let machines = (0..machines).map(new).collect();
        let world = World {
            seed,
            network,
            record: Record::default(),
            addresses,
        };
        (world, machines)
    }

    fn parts(&self, machine: &Machine, id: MemberId) -> (Parts, Arc<raft_store::tasks::Gate>) {
        let transport = self.network.transport(id, &machine.address);
        let (mut parts, gate) = with_transport(&machine.disk, &self.record, self.seed, transport);
        let stream = match machine.starts {
            0 => machine.stream.clone(),
            start_count => format!("{}/{start_count}", machine.stream),
        };
        parts.random = Arc::new(Seeded::new(self.seed, &stream));
        let fixed: Box<dyn Discovery> = Box::new(Fixed(self.addresses.clone()));
        parts.discovery = Arc::new([fixed]);
        (parts, gate)
    }

    /// Starts a member on a machine.
    async fn start(&self, machine: &mut Machine) -> Member {
        let id = machine.id(self.seed);
        let (parts, gate) = self.parts(machine, id);
        machine.starts += 1;
        let mut settings = settings("member");
        settings.info.addresses = vec![machine.address.clone()];
        settings.snapshot_interval = Duration::ZERO;
        settings.snapshot_entries = 50;
        let tasks = parts.tasks.clone();
        let opened = tasks.spawn(open(settings, parts)).await;
        let (store, fatal) = opened.expect("no panic").expect("it opens");
        Member {
            disk: machine.disk.clone(),
            gate,
            store,
            _fatal: fatal,
        }
    }

    fn kill(&self, machine: &Machine, member: Member) {
        self.network.crash(machine.id(self.seed));
        member.kill();
    }

    async fn start_all(&self, machines: &mut [Machine]) -> Vec<Member> {
        let mut members = Vec::new();
        for machine in machines {
            members.push(self.start(machine).await);
        }
        members
    }
}

impl Machine {
    fn new(seed: u64, address: &str, stream: &str) -> Self {
        Self {
            disk: SimDisk::new(Arc::new(Seeded::new(seed, &format!("{stream}/disk")))),
            address: address.to_owned(),
            stream: stream.to_owned(),
            starts: 0,
        }
    }

    /// The member ID, which is the first number of the machine's random stream.
    fn id(&self, seed: u64) -> MemberId {
        MemberId(Seeded::new(seed, &self.stream).u64())
    }
}

async fn all_ready(members: &[Member], seed: u64) {
    for (index, member) in members.iter().enumerate() {
        let ready = member.store.ready(deadline_in(120)).await;
        let founding_status = member.store.founding_status();
        ready.unwrap_or_else(|error| {
            panic!("seed {seed}, member {index}: {error}, {founding_status:?}")
        });
    }
}

fn clusters(members: &[Member]) -> BTreeSet<Option<ClusterId>> {
    let all = members.iter();
    all.map(|member| member.store.founding_status().cluster)
        .collect()
}

async fn ten_found_one(seed: u64, prepare: impl Fn(&Record)) {
    let (world, mut machines) = World::new(seed, 10);
    prepare(&world.record);
    let members = world.start_all(&mut machines).await;
    all_ready(&members, seed).await;
    let found = clusters(&members);
    assert_eq!(found.len(), 1, "seed {seed}: {found:?}");
    let row = world.record.row().expect("a row");
    assert_eq!(found.first(), Some(&Some(row.uuid)), "seed {seed}");
    assert_eq!(world.record.created(), 1, "seed {seed}");
    members[3].put("key", "value").await;
    for member in &members {
        let read = member.store.get_linearizable(b"key", deadline_in(10)).await;
        let (found, _) = read.expect("a quorum");
        assert!(found.is_some(), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn ten_at_once_found_one_cluster() {
    for seed in 0..seed_count(10) {
        ten_found_one(seed, |_| {}).await;
    }
}

#[tokio::test(start_paused = true)]
async fn ten_at_once_over_a_bad_record() {
    for seed in 10..10 + seed_count(10) {
        let add_faults = |record: &Record| {
            record.lose_replies(1 + seed as u32 % 5);
            record.serve_stale_reads(seed as u32 % 3);
        };
        ten_found_one(seed, add_faults).await;
    }
}

/// Three members, all of them voters.
async fn start_three_voters(seed: u64) -> (World, Vec<Machine>, Vec<Member>) {
    let (world, mut machines) = World::new(seed, 3);
    let members = world.start_all(&mut machines).await;
    all_ready(&members, seed).await;
    wait_for_voters(&members, 3).await;
    (world, machines, members)
}

fn voters_seen(member: &Member) -> usize {
    let status = member.store.status();
    let members = status.map(|status| status.members).unwrap_or_default();
    let votes = |role| matches!(role, Role::Leader | Role::Voter);
    members.iter().filter(|entry| votes(entry.role)).count()
}

/// Waits until some member reports `count` voters.
async fn wait_for_voters(members: &[Member], count: usize) {
    for _ in 0..300 {
        if members.iter().any(|member| voters_seen(member) == count) {
            return;
        }
        sleep(Duration::from_secs(1)).await;
    }
    panic!("no {count} voters: {:?}", members[0].store.status());
}

#[tokio::test(start_paused = true)]
async fn a_wiped_disk_comes_back_as_a_stranger_under_its_address() {
    for seed in 30..34 {
        let (world, machines, mut members) = start_three_voters(seed).await;
        let cluster = members[0].cluster();
        members[0].put_keys(0..20).await;
        let index = seed as usize % 3;
        world.kill(&machines[index], members.remove(index));
        let address = machines[index].address.clone();
        let mut wiped = Machine::new(seed, &address, &format!("wiped/{index}"));
        let member = world.start(&mut wiped).await;
        member.store.ready(deadline_in(60)).await.expect("it joins");
        assert_eq!(member.cluster(), cluster, "seed {seed}");
        assert_ne!(member.id(), machines[index].id(seed));
        let barrier = member.store.read_barrier(deadline_in(10)).await;
        barrier.expect("a quorum");
        member.assert_has_keys(0..20);
        assert_eq!(world.record.created(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn the_founders_wiped_disk_founds_nothing_even_if_the_record_forgets() {
    let (world, machines, mut members) = start_three_voters(40).await;
    let cluster = members[0].cluster();
    world.kill(&machines[0], members.remove(0));
    world.record.set(None);
    let mut wiped = Machine::new(40, &machines[0].address, "wiped");
    let member = world.start(&mut wiped).await;
    member.store.ready(deadline_in(60)).await.expect("it joins");
    assert_eq!(member.cluster(), cluster);
    sleep(Duration::from_secs(61)).await;
    assert_eq!(world.record.row().map(|row| row.uuid), Some(cluster));
}

#[tokio::test(start_paused = true)]
async fn an_old_backup_is_found_out() {
    for seed in 50..50 + seed_count(4) {
        let (world, mut machines, mut members) = start_three_voters(seed).await;
        members[0].put_keys(0..20).await;
        let leads = |member: &Member| member.store.inspect().leading;
        let index = members.iter().position(|member| !leads(member));
        let index = index.expect("there is a follower");
        sleep(Duration::from_secs(1)).await;
        let backup = members[index].disk.copy();
        members[0].put_keys(20..60).await;
        sleep(Duration::from_secs(1)).await;
        world.kill(&machines[index], members.remove(index));
        machines[index].disk = backup;
        let restored = world.start(&mut machines[index]).await;
        let ready = restored.store.ready(deadline_in(60)).await;
        assert!(ready.is_err(), "seed {seed}: {ready:?}");
        let waiting = restored
            .store
            .founding_status()
            .waiting
            .expect("a reason for waiting");
        assert!(
            waiting.what.contains("restored to an earlier state"),
            "seed {seed}: {waiting:?}"
        );
        let id = machines[index].id(seed);
        let barred = |member: &Member| {
            let members = member.store.status().expect("open").members;
            let seen = members.into_iter().find(|entry| entry.member == id);
            seen.and_then(|entry| entry.seen)
                .is_some_and(|seen| seen.barred)
        };
        assert!(members.iter().any(barred), "seed {seed}");
        // No acknowledged write is lost.
        members[0].put("key/60", "60").await;
        members[0].assert_has_keys(0..61);
        // Once its run is dead, all members bar it permanently, even with no replacement available.
        sleep(Duration::from_secs(15)).await;
        for member in &members {
            let status = member.store.status().expect("open");
            let role = status.members.iter().find(|entry| entry.member == id);
            assert_eq!(
                role.map(|entry| entry.role),
                Some(Role::Removed),
                "seed {seed}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_is_listed_as_live_until_its_lease_expires() {
    let (world, machines, mut members) = start_three_voters(56).await;
    let leads = |member: &Member| member.store.inspect().leading;
    let index = members.iter().position(|member| !leads(member));
    let index = index.expect("there is a follower");
    let follower = members[index].store.status().expect("open");
    world.kill(&machines[index], members.remove(index));

    let mut runs = members[0].store.live_runs().expect("open");
    assert_eq!(runs.len(), 3);
    assert_eq!(runs.remove(&follower.member), follower.incarnation);

    sleep(Duration::from_secs(15)).await;
    assert_eq!(members[0].store.live_runs().expect("open"), runs);
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_a_quorum_says_so_at_once() {
    let (world, machines, members) = start_three_voters(56).await;
    sleep(Duration::from_secs(3)).await;
    let leads = |member: &Member| member.store.inspect().leading;
    let index = members.iter().position(leads).expect("somebody leads");
    let ids: Vec<_> = machines.iter().map(|machine| machine.id(56)).collect();
    for other in (0..3).filter(|other| *other != index) {
        world.network.cut(ids[index], ids[other]);
    }
    sleep(Duration::from_millis(1_300)).await;
    assert!(
        leads(&members[index]),
        "it still considers itself the leader"
    );
    let (began, value) = (Instant::now(), "value".into());
    let put = members[index]
        .store
        .put_if(b"key", value, Expect::Any, None, deadline_in(60));
    let refused = put.await;
    assert!(matches!(refused, Err(Error::NoQuorum)), "{refused:?}");
    assert_eq!(began.elapsed(), Duration::ZERO);
    let read = members[index].store.read_barrier(deadline_in(5)).await;
    assert!(matches!(read, Err(Error::NoQuorum)), "{read:?}");
}

#[tokio::test(start_paused = true)]
async fn the_address_of_another_cluster_leads_nobody_astray() {
    let (world, mut machines) = World::new(60, 6);
    let (mut first_machines, mut second_machines) = (machines.split_off(3), machines);
    let first_members = world.start_all(&mut first_machines).await;
    all_ready(&first_members, 60).await;
    // A second cluster with its own founding record.
    let second = World {
        seed: world.seed,
        network: world.network.clone(),
        record: Record::default(),
        addresses: second_machines
            .iter()
            .map(|machine| machine.address.clone())
            .collect(),
    };
    let second_members = second.start_all(&mut second_machines).await;
    all_ready(&second_members, 60).await;
    let second_knowing_all = World {
        addresses: world.addresses.clone(),
        ..second
    };
    assert_eq!(
        (
            clusters(&first_members).len(),
            clusters(&second_members).len()
        ),
        (1, 1)
    );
    assert_ne!(clusters(&first_members), clusters(&second_members));
    // Swap two addresses between the clusters, and restart all members with the addresses of both.
    let swapped = first_machines[0].address.clone();
    first_machines[0].address = second_machines[0].address.clone();
    second_machines[0].address = swapped;
    for (world, machines, members) in [
        (&world, &mut first_machines, first_members),
        (&second_knowing_all, &mut second_machines, second_members),
    ] {
        let before = clusters(&members);
        for (machine, member) in machines.iter().zip(members) {
            world.kill(machine, member);
        }
        sleep(Duration::from_secs(1)).await;
        let restarted = world.start_all(machines).await;
        all_ready(&restarted, 60).await;
        assert_eq!(clusters(&restarted), before);
        restarted[1].put("key", "value").await;
        for member in restarted {
            assert_eq!(member.store.founding_status().other, None);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_cluster_behind_a_partition_is_noticed() {
    let (world, mut machines) = World::new(70, 2);
    let first = world.start(&mut machines[0]).await;
    first.store.ready(deadline_in(60)).await.expect("founded");
    let own = first.cluster();
    // The record loses its row while the cluster's only member is unreachable.
    let ids = [machines[0].id(70), machines[1].id(70)];
    world.network.cut(ids[0], ids[1]);
    world.record.set(None);
    let second = world.start(&mut machines[1]).await;
    second.store.ready(deadline_in(60)).await.expect("founded");
    let other = second.cluster();
    assert_ne!(own, other, "the partition causes a second cluster");
    sleep(Duration::from_secs(70)).await;
    assert_eq!(first.store.founding_status().other, Some(other));
    let ready = first.store.ready(deadline_in(1)).await;
    assert!(matches!(ready, Err(Error::OtherCluster(_))), "{ready:?}");
    assert_eq!(first.cluster(), own);
    assert_eq!(second.store.founding_status().other, None);
    world.network.heal_all();
    sleep(Duration::from_secs(70)).await;
    assert_eq!((first.cluster(), second.cluster()), (own, other));
}

#[tokio::test(start_paused = true)]
async fn any_survivor_of_three_recovers_what_all_had() {
    for survivor in 0..3 {
        let seed = 80 + survivor as u64;
        let (world, machines, members) = start_three_voters(seed).await;
        members[0].put_keys(0..100).await;
        let old = members[0].cluster();
        sleep(Duration::from_secs(2)).await;
        for (machine, member) in machines.iter().zip(members) {
            world.kill(machine, member);
        }
        let disk = machines[survivor].disk.clone();
        let into = std::path::Path::new("new");
        let (offline, _gate) = parts(&disk, &world.record, seed + 1000);
        let recovered = recover(&settings("member"), &offline, &Date(1), into, None).await;
        recovered.expect("recovered");
        // Recover again, as after a power cut. Nothing has been written in between.
        let newer = std::path::Path::new("newer");
        let recovered = recover(&settings("new"), &offline, &Date(2), newer, None).await;
        let recovered = recovered.expect("recovered again");
        assert_eq!(recovered.uncertain_entries, 0);
        let row: Option<Founding> = world.record.row();
        assert_eq!(row.map(|row| row.uuid), Some(recovered.cluster));
        let member = Member::ready(&disk, &world.record, "newer", seed + 2000).await;
        member.assert_has_keys(0..100);
        assert!(member.cluster() == recovered.cluster && recovered.cluster != old);
        member.put("key/100", "100").await;
        let status = member.store.status().expect("open");
        assert_eq!(
            status.removed, 4,
            "the three original IDs and the first recovered one are removed"
        );
    }
}

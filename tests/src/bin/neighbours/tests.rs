//! Each method on graphs so small that a debug build is quick.

use crate::accounts::{Counters, Placement, by_community, learn};
use crate::balance::{Balance, UNEVEN};
use crate::graph::Graph;
use crate::parse;
use crate::report::cpu_saved;
use crate::slots::Slots;

const ACCOUNTS: usize = 2_000;

fn hashed(members: usize) -> Vec<u8> {
    let slots = Slots::new(4_096, 1);
    slots.homes(&slots.hashed(members), ACCOUNTS)
}

fn learnt(graph: &Graph, start: Vec<u8>, share: f64, seed: u64) -> Vec<u8> {
    let mut placements = [Placement::new(graph, start, 3, share, seed)];
    learn(graph, &mut placements, seed);
    let [placement] = placements;
    placement.homes
}

#[test]
fn hashing_ignores_communities_and_mixing_says_what_leaves_them() {
    for mixing in [0.0, 0.5] {
        let graph = Graph::made(ACCOUNTS, mixing, 1);
        assert!((graph.between(&hashed(9)) - 8.0 / 9.0).abs() < 0.04);
        let known = graph.between(&by_community(&graph, 9));
        assert!((known - mixing * 8.0 / 9.0).abs() < 0.04, "{known}");
    }
}

#[test]
fn a_new_member_takes_its_share_and_nothing_else_moves() {
    let slots = Slots::new(4_096, 1);
    let pairs = slots.hashed(3).into_iter().zip(slots.hashed(4));
    let moved: Vec<_> = pairs.filter(|(before, after)| before != after).collect();
    assert!(moved.iter().all(|(_, after)| *after == 3));
    assert!((900..1_150).contains(&moved.len()));
}

#[test]
fn whole_slots_save_less_the_fuller_they_are() {
    let slots = Slots::new(128, 1);
    let saved = |accounts| {
        let graph = Graph::made(accounts, 0.1, 1);
        let table = slots.traffic(&graph).search(slots.hashed(3), 3, 1);
        let homes = slots.homes(&table, accounts);
        assert!(Balance::of(&graph.loads, &homes, 3).worst() <= UNEVEN);
        cpu_saved(2.0 / 3.0, graph.between(&homes))
    };
    let (empty, full) = (saved(128), saved(30_000));
    assert!(empty > 0.15 && full < 0.04, "{empty} {full}");
}

#[test]
fn learning_halves_the_traffic_and_evens_out_a_bad_start() {
    let graph = Graph::made(ACCOUNTS, 0.1, 1);
    // The third member begins with nothing.
    let homes = learnt(&graph, hashed(2), 1.0, 1);
    assert!(graph.between(&homes) < 1.0 / 3.0);
    assert!(Balance::of(&graph.loads, &homes, 3).worst() <= UNEVEN);
}

#[test]
fn few_move_where_few_may_and_the_seed_decides_which() {
    let graph = Graph::made(ACCOUNTS, 0.1, 1);
    let run = |seed| learnt(&graph, hashed(3), 0.1, seed);
    let homes = run(1);
    let away = homes.iter().zip(hashed(3)).filter(|(a, b)| *a != b);
    assert!((1..=ACCOUNTS / 10).contains(&away.count()));
    assert!(homes == run(1) && homes != run(2));
}

#[test]
fn no_move_takes_a_member_beyond_the_limit() {
    let balance = Balance::of(&[110.0, 100.0, 90.0], &[0, 1, 2], 3);
    assert!(balance.allows(4.0, 2, 0));
    assert!(!balance.allows(6.0, 1, 0) && !balance.allows(6.0, 2, 1));
}

#[test]
fn counters_keep_a_frequent_peer_among_many_strangers() {
    let mut counters = Counters::default();
    for stranger in 100..1_000 {
        counters.count(stranger);
        if stranger >= 500 {
            counters.count(7);
        }
    }
    let (peer, count) = counters.seen().max_by_key(|seen| seen.1).expect("a peer");
    assert!(peer == 7 && (400..=500).contains(&count), "{peer} {count}");
}

#[test]
fn at_best_half_of_the_cpu_is_saved() {
    assert_eq!(cpu_saved(1.0, 0.0), 0.5);
    assert_eq!(cpu_saved(1.0, 0.5), 0.25);
}

#[test]
fn options_are_read_or_refused() {
    let read = |line: &str| parse(line.split(' ').map(str::to_owned));
    let options = read("--accounts 10000 --mixing=0,1 --seed 5").expect("good options");
    let options = options.map(|options| (options.accounts, options.mixings, options.seed));
    assert_eq!(options, Some((10_000, vec![0.0, 1.0], 5)));
    assert_eq!(read("--help"), Ok(None));
    for bad in [
        "--accounts 1",
        "--mixing NaN",
        "--mixing 0,2",
        "--seed",
        "x",
    ] {
        assert!(read(bad).is_err(), "{bad}");
    }
}

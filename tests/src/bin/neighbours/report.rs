//! Runs the methods and writes their tables.

use crate::Options;
use crate::accounts::{COUNTER_BYTES, PEERS, Placement, ROUNDS, SAMPLES, by_community, learn};
use crate::balance::{Balance, UNEVEN};
use crate::graph::{BUSIEST, COMMUNITY, Graph};
use crate::slots::Slots;
use std::io::{Result, Write};

const SLOTS: usize = 4_096;
const MEMBERS: [usize; 3] = [3, 9, 30];
const LEARNERS: [(&str, f64); 2] = [("accounts", 1.0), ("busiest 10%", 0.1)];
/// A message between homes, in local messages.
const APART_CPU: f64 = 2.0;
/// 8 bytes of the name's hash and the member, in a hash table with its spare room.
const RECORD_BYTES: usize = 16;
const LARGE: f64 = 10_000_000.0;
/// The second table grows a service up to this size; the ties of a larger one take too much memory.
const GROWN_AT_MOST: usize = 2_000_000;

/// The share of the CPU for messages that goes when fewer of them pass between members.
pub fn cpu_saved(before: f64, after: f64) -> f64 {
    let cpu = |between: f64| 1.0 + between * (APART_CPU - 1.0);
    1.0 - cpu(after) / cpu(before)
}

pub fn write(options: &Options, out: &mut impl Write) -> Result<()> {
    introduce(options, out)?;
    for mixing in &options.mixings {
        writeln!(
            out,
            "\nMixing {mixing:<61}| at 10 million accounts\n\
             members method       between CPU saved uneven  away  moves  late | \
             away M moves M counters MB records MB"
        )?;
        compare(options, *mixing, out)?;
    }
    grow(options, out)
}

fn introduce(options: &Options, out: &mut impl Write) -> Result<()> {
    writeln!(
        out,
        "\
THE GRAPH IS MADE UP: {accounts} accounts, seed {seed}. No figure comes from a real service.
Communities have {least} to at most {most} accounts, activity differs up to {BUSIEST} times, both with heavy
tails. An account starts 4 ties or more and writes most to the first few. Mixing is the share of
ties that ignore communities: what is saved at mixing 1 comes from those few close contacts alone.

hashing      {SLOTS} slots by rendezvous hashing, as it is
whole slots  the best table of slots that annealing finds, knowing all traffic exactly
accounts     label propagation in {ROUNDS} rounds, each with {SAMPLES} sampled messages per account
busiest 10%  the same, but only the busiest tenth may move
communities  a yardstick: the true communities, which no service knows, each at one member

between      messages whose ends have different homes; each costs {APART_CPU} local ones
CPU saved    of the CPU for messages of two people, against hashing; learning is not charged
uneven       the member furthest from an even load; no move may take one beyond {uneven:.0}%
away         accounts that end away from their hashed home: each was interrupted at least once
moves, late  interruptions per 100 accounts: in all, and in the last round alone
counters     {COUNTER_BYTES} bytes per account ({PEERS} peers) at its home, or 4 per pair of slots; all members together
records      {RECORD_BYTES} bytes per account that is away, on EVERY member
Costs at 10 million are scaled in proportion. What whole slots save is not: see the last table.

In favour of moving: ties never change, and loads and homes are known at once everywhere. Logins,
presence, rooms, mirrors and the hop from a socket to its home are left out.",
        accounts = options.accounts,
        seed = options.seed,
        least = COMMUNITY.start,
        most = COMMUNITY.end,
        uneven = 100.0 * UNEVEN,
    )
}

/// What a method needs beyond hashing.
enum Cost<'a> {
    Nothing,
    Slots,
    /// With the moves of each round.
    Learning(&'a [usize]),
    Records,
}

/// One graph on one number of members.
struct Case<'a> {
    graph: &'a Graph,
    members: usize,
    hashed: Vec<u8>,
}

impl Case<'_> {
    fn row(&self, method: &str, homes: &[u8], cost: Cost) -> String {
        let share = |count: usize| count as f64 / homes.len() as f64;
        let between = self.graph.between(homes);
        let saved = cpu_saved(self.graph.between(&self.hashed), between);
        let uneven = Balance::of(&self.graph.loads, homes, self.members).worst();
        let pairs = homes.iter().zip(&self.hashed);
        let away = share(pairs.filter(|(now, before)| now != before).count());
        let records = away * LARGE * RECORD_BYTES as f64;
        let (moves, late, counters, records) = match cost {
            Cost::Nothing => (0.0, 0.0, 0.0, 0.0),
            Cost::Slots => (away, 0.0, (SLOTS * (SLOTS - 1) / 2 * 4) as f64, 0.0),
            Cost::Learning(rounds) => {
                let late = share(rounds.last().copied().unwrap_or_default());
                let counters = LARGE * COUNTER_BYTES as f64;
                (share(rounds.iter().sum()), late, counters, records)
            }
            Cost::Records => (away, 0.0, 0.0, records),
        };
        let large = [away * LARGE, moves * LARGE, counters, records];
        let [all_away, all_moves, counters, records] = large.map(|figure| figure / 1e6);
        let shares = [between, saved, uneven, away, moves, late];
        let [between, saved, uneven, away, moves, late] = shares.map(|share| 100.0 * share);
        format!(
            "{:>7} {method:<12} {between:>6.1}% {saved:>8.1}% {uneven:>5.1}% {away:>4.0}% \
             {moves:>6.0} {late:>5.1} | {all_away:>6.1} {all_moves:>7.1} {counters:>11.0} \
             {records:>10.0}",
            self.members
        )
    }
}

fn compare(options: &Options, mixing: f64, out: &mut impl Write) -> Result<()> {
    let Options { accounts, seed, .. } = *options;
    let graph = Graph::made(accounts, mixing, seed);
    let slots = Slots::new(SLOTS, seed);
    let traffic = slots.traffic(&graph);
    let cases = MEMBERS.map(|members| Case {
        graph: &graph,
        members,
        hashed: slots.homes(&slots.hashed(members), accounts),
    });
    let mut placements = Vec::new();
    for case in &cases {
        let start = |share| Placement::new(&graph, case.hashed.clone(), case.members, share, seed);
        placements.extend(LEARNERS.map(|(_, share)| start(share)));
    }
    learn(&graph, &mut placements, seed);
    for (case, learnt) in cases.iter().zip(placements.chunks(LEARNERS.len())) {
        let table = traffic.search(slots.hashed(case.members), case.members, seed);
        let mut rows = vec![
            case.row("hashing", &case.hashed, Cost::Nothing),
            case.row("whole slots", &slots.homes(&table, accounts), Cost::Slots),
        ];
        for ((method, _), placement) in LEARNERS.iter().zip(learnt) {
            rows.push(case.row(method, &placement.homes, Cost::Learning(&placement.moves)));
        }
        let known = by_community(&graph, case.members);
        rows.push(case.row("communities", &known, Cost::Records));
        writeln!(out, "{}", rows.join("\n"))?;
    }
    Ok(())
}

/// Slots gain only from chance lumps in their traffic, which even out as the slots fill.
fn grow(options: &Options, out: &mut impl Write) -> Result<()> {
    let Options { accounts, seed, .. } = *options;
    let mixing = options.mixings.iter().copied().fold(1.0, f64::min);
    let [few, some, many] = MEMBERS;
    writeln!(
        out,
        "\nCPU saved by moving whole slots as the service grows, mixing {mixing}\n \
         accounts per slot {few:>3} members {some:>3} members {many:>3} members"
    )?;
    let slots = Slots::new(SLOTS, seed);
    let sizes = [accounts / 10, accounts, accounts * 10].into_iter();
    for size in sizes.filter(|size| *size <= GROWN_AT_MOST.max(accounts)) {
        let graph = Graph::made(size, mixing, seed);
        let traffic = slots.traffic(&graph);
        write!(out, "{size:>9} {:>8.1}", size as f64 / SLOTS as f64)?;
        for members in MEMBERS {
            let hashed = slots.hashed(members);
            let before = graph.between(&slots.homes(&hashed, size));
            let after = graph.between(&slots.homes(&traffic.search(hashed, members, seed), size));
            write!(out, " {:>10.1}%", 100.0 * cpu_saved(before, after))?;
        }
        writeln!(out)?;
    }
    Ok(())
}

//! Homes by account: learnt from samples as a running service could, and a yardstick for that.

use crate::balance::Balance;
use crate::graph::Graph;
use crate::random::Random;

pub const PEERS: usize = 8;
/// A service would keep 8 bytes of the hash of each peer's name, and 2 of count.
pub const COUNTER_BYTES: usize = PEERS * (8 + 2);
pub const ROUNDS: usize = 24;
/// Messages sampled in a round, per account of the service.
pub const SAMPLES: f64 = 2.0;
/// A service must forget, because people change whom they talk with.
const ROUNDS_TO_HALVE: usize = 8;
/// A move interrupts somebody, so it needs this many samples and must win this share of them.
const EVIDENCE: u32 = 6;
const WORTH: f64 = 0.1;

/// An account's most frequent peers, after Misra and Gries: a count is never too high.
#[derive(Clone, Default)]
pub struct Counters {
    peers: [u32; PEERS],
    counts: [u16; PEERS],
}

impl Counters {
    pub fn count(&mut self, peer: u32) {
        let known = self.peers.iter().position(|known| *known == peer);
        match known.or_else(|| self.counts.iter().position(|count| *count == 0)) {
            Some(at) => {
                self.peers[at] = peer;
                self.counts[at] = self.counts[at].saturating_add(1);
            }
            None => self.counts = self.counts.map(|count| count - 1),
        }
    }

    pub fn seen(&self) -> impl Iterator<Item = (usize, u32)> {
        let pairs = self.peers.iter().zip(&self.counts);
        let used = pairs.filter(|(_, count)| **count > 0);
        used.map(|(peer, count)| (*peer as usize, u32::from(*count)))
    }
}

/// Label propagation with members as labels.
pub struct Placement {
    pub homes: Vec<u8>,
    /// Moves in each round so far.
    pub moves: Vec<usize>,
    balance: Balance,
    movable: Vec<usize>,
    towards: Vec<u32>,
}

impl Placement {
    /// Only the busiest `share` of the accounts may move.
    pub fn new(graph: &Graph, homes: Vec<u8>, members: usize, share: f64, seed: u64) -> Self {
        let mut movable: Vec<usize> = (0..homes.len()).collect();
        movable.sort_by(|a, b| graph.loads[*b].total_cmp(&graph.loads[*a]));
        movable.truncate((homes.len() as f64 * share) as usize);
        // A service does not meet its accounts by community or by load.
        Random::new(seed, "order").shuffle(&mut movable);
        Self {
            balance: Balance::of(&graph.loads, &homes, members),
            homes,
            moves: Vec::new(),
            movable,
            towards: vec![0; members],
        }
    }

    fn round(&mut self, loads: &[f64], counters: &[Counters]) {
        let mut moves = 0;
        for at in 0..self.movable.len() {
            let account = self.movable[at];
            let (load, from) = (loads[account], usize::from(self.homes[account]));
            if let Some(to) = self.better(&counters[account], load, from) {
                self.balance.shift(load, from, to);
                self.homes[account] = to as u8;
                moves += 1;
            }
        }
        self.moves.push(moves);
    }

    fn better(&mut self, counters: &Counters, load: f64, from: usize) -> Option<usize> {
        self.towards.fill(0);
        for (peer, count) in counters.seen() {
            self.towards[usize::from(self.homes[peer])] += count;
        }
        let all: u32 = self.towards.iter().sum();
        if all < EVIDENCE {
            return None;
        }
        let score = |to| f64::from(self.towards[to]) / f64::from(all) - self.balance.price(to);
        let of_peers = counters.seen().map(|(at, _)| usize::from(self.homes[at]));
        // The lightest is always on offer, or a member that nobody talks with would never fill.
        let offers = of_peers.chain([self.balance.lightest()]);
        let open = offers.filter(|to| *to != from && self.balance.allows(load, from, *to));
        let scores = open.map(|to| (to, score(to)));
        let (to, best) = scores.max_by(|a, b| a.1.total_cmp(&b.1))?;
        (best > score(from) + WORTH).then_some(to)
    }
}

/// Lets all placements learn from the same samples. None of them sees ties or communities.
pub fn learn(graph: &Graph, placements: &mut [Placement], seed: u64) {
    let mut random = Random::new(seed, "samples");
    let mut counters = vec![Counters::default(); graph.loads.len()];
    for round in 1..=ROUNDS {
        for [a, b] in sample(graph, &mut random) {
            counters[a as usize].count(b);
            counters[b as usize].count(a);
        }
        for placement in placements.iter_mut() {
            placement.round(&graph.loads, &counters);
        }
        if round % ROUNDS_TO_HALVE == 0 {
            for counters in &mut counters {
                counters.counts = counters.counts.map(|count| count / 2);
            }
        }
    }
}

/// Independent messages: the ties lie end to end, and the gaps between samples are exponential.
fn sample(graph: &Graph, random: &mut Random) -> Vec<[u32; 2]> {
    let mean = graph.messages() / (SAMPLES * graph.loads.len() as f64);
    let mut gap = || -mean * (1.0 - random.unit()).ln();
    let (mut samples, mut ahead) = (Vec::new(), gap());
    for tie in &graph.ties {
        ahead -= f64::from(tie.messages);
        while ahead < 0.0 {
            samples.push(tie.ends);
            ahead += gap();
        }
    }
    // What bounded counters keep depends on the order.
    random.shuffle(&mut samples);
    samples
}

/// Whole communities, the heaviest first, each to the lightest member. No service knows them.
pub fn by_community(graph: &Graph, members: usize) -> Vec<u8> {
    let communities = graph.communities.iter().cloned();
    let weighed = communities.map(|range| (graph.loads[range.clone()].iter().sum(), range));
    let mut weighed: Vec<(f64, _)> = weighed.collect();
    weighed.sort_by(|a, b| b.0.total_cmp(&a.0));
    let (mut carried, mut homes) = (vec![0.0_f64; members], vec![0; graph.loads.len()]);
    for (load, community) in weighed {
        let lightest = (0..members).min_by(|a, b| carried[*a].total_cmp(&carried[*b]));
        let lightest = lightest.unwrap_or_default();
        carried[lightest] += load;
        homes[community].fill(lightest as u8);
    }
    homes
}

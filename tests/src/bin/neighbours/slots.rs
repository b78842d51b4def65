//! Homes by slot: as hashing gives them, and as good as a search can make them.

use crate::balance::Balance;
use crate::graph::Graph;
use crate::random::{Random, hash};

const COOLING_SWEEPS: usize = 40;
const COLD_SWEEPS: usize = 5;

pub struct Slots {
    count: usize,
    seed: u64,
}

impl Slots {
    pub fn new(count: usize, seed: u64) -> Self {
        Self { count, seed }
    }

    fn of(&self, account: usize) -> usize {
        (hash(self.seed, account as u64) % self.count as u64) as usize
    }

    /// The member of each slot by rendezvous hashing.
    pub fn hashed(&self, members: usize) -> Vec<u8> {
        let winner = |slot| {
            let key = hash(!self.seed, slot as u64);
            let member = (0..members).max_by_key(|member| hash(key, *member as u64));
            member.unwrap_or_default() as u8
        };
        (0..self.count).map(winner).collect()
    }

    /// The member of each account, given that of each slot.
    pub fn homes(&self, table: &[u8], accounts: usize) -> Vec<u8> {
        (0..accounts).map(|at| table[self.of(at)]).collect()
    }

    pub fn traffic(&self, graph: &Graph) -> Traffic {
        let mut pairs = vec![vec![0.0; self.count]; self.count];
        let mut loads = vec![0.0; self.count];
        for tie in &graph.ties {
            let [a, b] = tie.ends.map(|end| self.of(end as usize));
            loads[a] += f64::from(tie.messages);
            loads[b] += f64::from(tie.messages);
            // What stays within a slot is local wherever the slot goes.
            if a != b {
                pairs[a][b] += tie.messages;
                pairs[b][a] += tie.messages;
            }
        }
        Traffic { pairs, loads }
    }
}

/// Exact traffic between all slots: more than a service would know, which flatters the method.
pub struct Traffic {
    pairs: Vec<Vec<f32>>,
    loads: Vec<f64>,
}

impl Traffic {
    /// Simulated annealing from `table`. The true optimum is out of reach: the problem is NP-hard.
    pub fn search(&self, mut table: Vec<u8>, members: usize, seed: u64) -> Vec<u8> {
        let mut random = Random::new(seed, "slots");
        let mut balance = Balance::of(&self.loads, &table, members);
        let mut towards = vec![vec![0.0; table.len()]; members];
        for (row, member) in self.pairs.iter().zip(&table) {
            add(&mut towards[usize::from(*member)], row, 1.0);
        }
        let hottest = 3.0 * self.scatter(members);
        for sweep in 0..COOLING_SWEEPS + COLD_SWEEPS {
            let heat = hottest * (1.0 - sweep as f64 / COOLING_SWEEPS as f64).max(0.0);
            for (slot, home) in table.iter_mut().enumerate() {
                let (load, from) = (self.loads[slot], usize::from(*home));
                let open = (0..members).filter(|to| *to == from || balance.allows(load, from, *to));
                let scores = open.map(|to| {
                    let gain = f64::from(towards[to][slot]) - load * balance.price(to);
                    (to, gain + heat * random.unit())
                });
                let best = scores.max_by(|a, b| a.1.total_cmp(&b.1));
                let to = best.map_or(from, |(to, _)| to);
                if to != from && load > 0.0 {
                    add(&mut towards[from], &self.pairs[slot], -1.0);
                    add(&mut towards[to], &self.pairs[slot], 1.0);
                    balance.shift(load, from, to);
                    *home = to as u8;
                }
            }
        }
        table
    }

    /// By how much chance alone makes a slot's traffic with two members differ: the scale of heat.
    fn scatter(&self, members: usize) -> f64 {
        let count = self.pairs.len() as f64;
        let of_row = |row: &Vec<f32>| {
            let mean = row.iter().sum::<f32>() / count as f32;
            f64::from(row.iter().map(|pair| (pair - mean).powi(2)).sum::<f32>())
        };
        (self.pairs.iter().map(of_row).sum::<f64>() / count / members as f64).sqrt()
    }
}

fn add(sums: &mut [f32], row: &[f32], sign: f32) {
    for (sum, pair) in sums.iter_mut().zip(row) {
        *sum += sign * pair;
    }
}

//! A made-up service: communities, and who writes how much to whom.

use crate::random::Random;
use std::ops::Range;

pub const COMMUNITY: Range<f64> = 8.0..5_000.0;
/// How many times more the busiest account starts than the quietest.
pub const BUSIEST: f64 = 200.0;

/// Two accounts that talk; `messages` counts both directions.
pub struct Tie {
    pub ends: [u32; 2],
    pub messages: f32,
}

pub struct Graph {
    pub communities: Vec<Range<usize>>,
    pub ties: Vec<Tie>,
    /// Messages sent and received by each account: what it weighs on its home.
    pub loads: Vec<f64>,
}

impl Graph {
    /// `mixing` is the share of ties that lead to anybody at all instead of into the own community.
    pub fn made(accounts: usize, mixing: f64, seed: u64) -> Self {
        let mut random = Random::new(seed, "graph");
        let mut graph = Self {
            communities: communities(accounts, &mut random),
            ties: Vec::new(),
            loads: vec![0.0; accounts],
        };
        for community in graph.communities.clone() {
            for account in community.clone() {
                graph.add_ties(account, &community, mixing, &mut random);
            }
        }
        graph
    }

    fn add_ties(&mut self, account: usize, own: &Range<usize>, mixing: f64, random: &mut Random) {
        let activity = random.heavy(1.0, BUSIEST, 1.2);
        // Busy people have more contacts, and everybody writes most to a few of them.
        let contacts = (4.0 * activity.sqrt()) as usize;
        let all: f64 = (1..=contacts).map(|rank| 1.0 / rank as f64).sum();
        let everybody = 0..self.loads.len();
        for rank in 1..=contacts {
            let outside = random.unit() < mixing;
            let among = if outside { &everybody } else { own };
            let other = among.start + random.below(among.len() - 1);
            let other = other + usize::from(other >= account);
            let messages = (activity / rank as f64 / all) as f32;
            self.loads[account] += f64::from(messages);
            self.loads[other] += f64::from(messages);
            let ends = [account as u32, other as u32];
            self.ties.push(Tie { ends, messages });
        }
    }

    pub fn messages(&self) -> f64 {
        self.loads.iter().sum::<f64>() / 2.0
    }

    /// The share of messages whose ends have different homes. It counts all traffic, not a sample.
    pub fn between(&self, homes: &[u8]) -> f64 {
        let apart = |tie: &&Tie| homes[tie.ends[0] as usize] != homes[tie.ends[1] as usize];
        let ties = self.ties.iter().filter(apart);
        // An empty `sum` of floats would print as -0.
        ties.fold(0.0, |sum, tie| sum + f64::from(tie.messages)) / self.messages()
    }
}

fn communities(accounts: usize, random: &mut Random) -> Vec<Range<usize>> {
    // In a small service one community must not outweigh a member.
    let most = (accounts as f64 / 40.0).clamp(COMMUNITY.start, COMMUNITY.end);
    let (mut found, mut start) = (Vec::new(), 0);
    while start < accounts {
        let mut end = start + random.heavy(COMMUNITY.start, most, 1.0) as usize;
        if end + COMMUNITY.start as usize > accounts {
            end = accounts;
        }
        found.push(start..end);
        start = end;
    }
    found
}

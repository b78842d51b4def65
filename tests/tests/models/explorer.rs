//! Visits every state of a model, nearest first, so that the way to a fault is a shortest one.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt::{self, Arguments, Debug, Display};
use std::hash::{BuildHasherDefault, Hash, Hasher};
use std::rc::Rc;

pub const STUCK: &str = "nothing more has to happen, and work is left";
pub const SPINS: &str = "the same steps can repeat for ever";

/// A model beyond this has lost a bound, and would fill the memory before it fails.
const STATES_AT_MOST: usize = 2_000_000;

pub trait Model {
    type State: Clone + Eq + Hash;

    fn start(&self) -> Self::State;
    fn steps(&self, now: &Self::State, steps: &mut Steps<Self::State>);
    fn fault(&self, now: &Self::State) -> Option<&'static str>;
    /// Whether all may rest here.
    fn finished(&self, now: &Self::State) -> bool;
}

/// The steps that lead on from one state.
pub struct Steps<'a, S> {
    from: &'a S,
    /// Each with whether it is bound to happen.
    next: Vec<(S, bool)>,
    /// Only for a trace: words cost more than all the rest.
    names: Option<Vec<String>>,
}

impl<S: Clone> Steps<'_, S> {
    /// A step that happens sooner or later.
    pub fn must(&mut self, name: Arguments, change: impl FnOnce(&mut S)) {
        self.add(true, name, change);
    }

    /// A step that nobody may count on: a death, a time-out, a new move.
    pub fn may(&mut self, name: Arguments, change: impl FnOnce(&mut S)) {
        self.add(false, name, change);
    }

    pub fn add(&mut self, certain: bool, name: Arguments, change: impl FnOnce(&mut S)) {
        let mut next = self.from.clone();
        change(&mut next);
        self.next.push((next, certain));
        if let Some(names) = &mut self.names {
            names.push(name.to_string());
        }
    }
}

fn steps_from<'a, M: Model>(model: &M, from: &'a M::State, named: bool) -> Steps<'a, M::State> {
    let mut steps = Steps {
        from,
        next: Vec::with_capacity(16),
        names: named.then(Vec::new),
    };
    model.steps(from, &mut steps);
    steps
}

/// States are many small numbers, for which the standard hasher is slow in an unoptimised build.
#[derive(Default)]
struct Quick(u64);

const MIXER: u64 = 0x9e37_79b9_7f4a_7c15;

impl Hasher for Quick {
    fn write(&mut self, mut bytes: &[u8]) {
        while let [byte, rest @ ..] = bytes {
            self.write_u8(*byte);
            bytes = rest;
        }
    }

    fn write_u8(&mut self, number: u8) {
        self.write_usize(number as usize);
    }

    fn write_usize(&mut self, number: usize) {
        self.0 = (self.0 ^ (self.0 >> 29) ^ (number as u64 + 1)).wrapping_mul(MIXER);
    }

    fn finish(&self) -> u64 {
        self.0 ^ (self.0 >> 32)
    }
}

pub struct Fault {
    what: &'static str,
    trace: Vec<String>,
}

impl Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(out, "{}", self.what)?;
        let mut trace = self.trace.iter().zip(1..);
        trace.try_for_each(|(step, number)| write!(out, "\n{number:4}. {step}"))
    }
}

struct Node<S> {
    state: Rc<S>,
    /// The node that it was first reached from, and by which of that node's steps.
    origin: Option<(usize, usize)>,
    /// Where its certain steps lead.
    certain: Vec<usize>,
}

fn fault_at<M: Model>(
    model: &M,
    nodes: &[Node<M::State>],
    mut at: usize,
    what: &'static str,
) -> Fault {
    let mut trace = Vec::new();
    while let Some((before, step)) = nodes[at].origin {
        let names = steps_from(model, &nodes[before].state, true).names;
        trace.push(names.expect("names were asked for").swap_remove(step));
        at = before;
    }
    trace.reverse();
    Fault { what, trace }
}

/// The nearest node on or behind a cycle of certain steps. Without one, and without a dead end, all work ends.
fn spinning<S>(nodes: &[Node<S>]) -> Option<usize> {
    let mut ways_in = vec![0_u32; nodes.len()];
    for next in nodes.iter().flat_map(|node| &node.certain) {
        ways_in[*next] += 1;
    }
    let mut free: Vec<usize> = (0..nodes.len()).filter(|at| ways_in[*at] == 0).collect();
    while let Some(at) = free.pop() {
        for next in &nodes[at].certain {
            ways_in[*next] -= 1;
            if ways_in[*next] == 0 {
                free.push(*next);
            }
        }
    }
    ways_in.iter().position(|ways| *ways > 0)
}

/// How many states the model has, or its nearest fault.
fn explore<M: Model>(model: &M) -> Result<usize, Fault> {
    let node = |state, origin| Node {
        state,
        origin,
        certain: Vec::new(),
    };
    let start = Rc::new(model.start());
    let mut seen = HashMap::<_, _, BuildHasherDefault<Quick>>::default();
    seen.insert(start.clone(), 0);
    let mut nodes = vec![node(start, None)];
    let mut at = 0;
    while at < nodes.len() {
        assert!(at < STATES_AT_MOST, "the model has no end");
        let now = nodes[at].state.clone();
        if let Some(what) = model.fault(&now) {
            return Err(fault_at(model, &nodes, at, what));
        }
        for (step, (next, certain)) in steps_from(model, &now, false).next.into_iter().enumerate() {
            let next = match seen.entry(Rc::new(next)) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(new) => {
                    nodes.push(node(new.key().clone(), Some((at, step))));
                    *new.insert(nodes.len() - 1)
                }
            };
            if certain {
                nodes[at].certain.push(next);
            }
        }
        if nodes[at].certain.is_empty() && !model.finished(&now) {
            return Err(fault_at(model, &nodes, at, STUCK));
        }
        at += 1;
    }
    match spinning(&nodes) {
        Some(at) => Err(fault_at(model, &nodes, at, SPINS)),
        None => Ok(nodes.len()),
    }
}

pub fn holds(model: impl Model + Debug) {
    match explore(&model) {
        Ok(states) => println!("{model:?}: {states} states, no fault"),
        Err(fault) => panic!("{model:?}: {fault}"),
    }
}

/// The fault is named, so that a mistake in the model does not pass for the need of a guard.
pub fn fails(model: impl Model + Debug, expected: &str) {
    match explore(&model) {
        Ok(states) => panic!("{model:?}: {states} states, and in none: {expected}"),
        Err(fault) if fault.what == expected => println!("{model:?}: {fault}"),
        Err(fault) => panic!("{model:?}: expected \"{expected}\", found: {fault}"),
    }
}

/// Counts from 0 to 4, with a short cut and a flaw.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Counter {
    Sound,
    Wrong,
    NeedsLuck,
    TurnsBack,
}

impl Model for Counter {
    type State = u8;

    fn start(&self) -> u8 {
        0
    }

    fn steps(&self, now: &u8, steps: &mut Steps<u8>) {
        if *now < 4 {
            let certain = *self != Self::NeedsLuck || *now != 3;
            steps.add(certain, format_args!("one more"), |count| *count += 1);
        }
        if *now == 1 {
            steps.may(format_args!("two more"), |count| *count += 2);
        }
        if *now == 3 && *self == Self::TurnsBack {
            steps.must(format_args!("one less"), |count| *count -= 1);
        }
    }

    fn fault(&self, now: &u8) -> Option<&'static str> {
        (*self == Self::Wrong && *now == 4).then_some("four")
    }

    fn finished(&self, now: &u8) -> bool {
        *now == 4
    }
}

#[test]
fn finds_each_kind_of_fault_by_the_shortest_way() {
    assert_eq!(explore(&Counter::Sound).ok(), Some(5));
    let fault = explore(&Counter::Wrong).expect_err("four is reached");
    assert_eq!(fault.trace, ["one more", "two more", "one more"]);
    fails(Counter::NeedsLuck, STUCK);
    fails(Counter::TurnsBack, SPINS);
}

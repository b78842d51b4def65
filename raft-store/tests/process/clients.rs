//! Clients that send reads, puts, conditional puts and deletes for a few keys to random members,
//! until they are stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use raft_store::random::{Random, Seeded};

use super::client::{Client, Failed};
use super::history::{Kind, Operation, Outcome};
use super::world::Targets;

/// The number of keys in use at a time.
const KEYS: u64 = 5;
/// Clients move on to new keys after this time, which limits the effect of writes with unknown
/// outcome. Every key is read again at the end.
const KEY_LIFE: Duration = Duration::from_secs(5);
/// The longest pause between two operations of a client.
const MAX_PAUSE: Duration = Duration::from_millis(12);
/// The most operations that a client sends before it picks a member again.
const MAX_OPERATIONS_PER_CONNECTION: u64 = 60;
/// The number of attempts at each final read, after all faults are healed.
const READ_TRIES: u32 = 20;

#[derive(Clone)]
pub struct ClientSettings {
    pub targets: Targets,
    pub seed: u64,
    pub began: Instant,
    pub answer_timeout: Duration,
    pub should_stop: Arc<AtomicBool>,
}

struct Worker {
    settings: ClientSettings,
    number: usize,
    random: Seeded,
    /// The connection, and the number of operations left on it.
    connection: Option<(Client, u64)>,
    /// The last seen revision of each key, or 0 if the key was absent.
    last_revisions: BTreeMap<String, u64>,
    put_count: u64,
    operations: Vec<Operation>,
}

/// Starts the client threads. Each returns its operations.
pub fn start(settings: &ClientSettings, clients: usize) -> Vec<JoinHandle<Vec<Operation>>> {
    let numbers = 0..clients;
    let start = |number| {
        let random = Seeded::new(settings.seed, &format!("client/{number}"));
        let worker = Worker::new(settings, number, random);
        std::thread::spawn(move || worker.run())
    };
    numbers.map(start).collect()
}

/// Reads every key at every member, with one client per member. Returns the reads and the number
/// that were never answered, which leave a key's final state unknown.
pub fn read_all(
    settings: &ClientSettings,
    operations: &[Operation],
    first_client: usize,
) -> (Vec<Operation>, usize) {
    let keys: BTreeSet<String> = operations
        .iter()
        .map(|operation| operation.key.clone())
        .collect();
    let targets = settings.targets.lock().expect("not poisoned").clone();
    let readers = targets.into_iter().enumerate().map(|(index, address)| {
        let mut worker = Worker::new(settings, first_client + index, Seeded::new(0, "none"));
        let keys = keys.clone();
        std::thread::spawn(move || {
            let unanswered = keys
                .into_iter()
                .filter(|key| !worker.read_with_retries(address, key))
                .count();
            (worker.operations, unanswered)
        })
    });
    let readers: Vec<_> = readers.collect();
    let (mut reads, mut unanswered) = (Vec::new(), 0);
    for reader in readers {
        let (operations, missing) = reader.join().expect("it does not panic");
        reads.extend(operations);
        unanswered += missing;
    }
    (reads, unanswered)
}

impl Worker {
    fn new(settings: &ClientSettings, number: usize, random: Seeded) -> Self {
        Self {
            random,
            settings: settings.clone(),
            number,
            connection: None,
            last_revisions: BTreeMap::new(),
            put_count: 0,
            operations: Vec::new(),
        }
    }

    /// Reads a key at one member until it answers; `false` if it does not.
    fn read_with_retries(&mut self, address: SocketAddr, key: &str) -> bool {
        for _ in 0..READ_TRIES {
            if self.connection.is_none() {
                let client = Client::connect(address, self.settings.answer_timeout);
                self.connection = client.ok().map(|client| (client, u64::MAX));
            }
            let before = self.operations.len();
            self.operate(Kind::Get, key.to_owned());
            let read = self.operations[before..].first();
            if read.is_some_and(|read| matches!(read.outcome, Outcome::Value(..) | Outcome::None)) {
                return true;
            }
            std::thread::sleep(Duration::from_millis(200));
        }
        false
    }

    fn run(mut self) -> Vec<Operation> {
        while !self.settings.should_stop.load(Ordering::Relaxed) {
            if !self.ensure_connected() {
                std::thread::sleep(Duration::from_millis(50));
                continue;
            }
            let generation = self.settings.began.elapsed().as_secs() / KEY_LIFE.as_secs();
            let key = format!("k{}/{generation}", self.random.below(KEYS));
            let kind = self.draw_kind(&key);
            self.operate(kind, key);
            let pause = self.random.below(MAX_PAUSE.as_micros() as u64);
            std::thread::sleep(Duration::from_micros(pause));
        }
        self.operations
    }

    fn ensure_connected(&mut self) -> bool {
        if matches!(self.connection, Some((_, left)) if left > 0) {
            return true;
        }
        let targets = self.settings.targets.lock().expect("not poisoned").clone();
        let Some(last) = (targets.len() as u64).checked_sub(1) else {
            return false;
        };
        let address = targets[self.random.below(last + 1) as usize];
        let budget = 1 + self.random.below(MAX_OPERATIONS_PER_CONNECTION);
        self.connection = Client::connect(address, self.settings.answer_timeout)
            .ok()
            .map(|client| (client, budget));
        self.connection.is_some()
    }

    fn draw_kind(&self, key: &str) -> Kind {
        let known = self.last_revisions.get(key).copied();
        match (self.random.below(100), known) {
            (0..=4, Some(1..)) => Kind::DeleteIf,
            (0..=49, Some(_)) => Kind::PutIf,
            (50..=69, _) => Kind::Put,
            _ => Kind::Get,
        }
    }

    fn operate(&mut self, kind: Kind, key: String) {
        let Some((client, left)) = self.connection.as_mut() else {
            return;
        };
        *left -= 1;
        let expected = match kind {
            Kind::Get | Kind::Put => 0,
            Kind::PutIf | Kind::DeleteIf => self.last_revisions.get(&key).copied().unwrap_or(0),
        };
        let mut value = String::new();
        if matches!(kind, Kind::Put | Kind::PutIf) {
            self.put_count += 1;
            value = format!("c{}-{}", self.number, self.put_count);
        }
        let request = match kind {
            Kind::Get => format!("get {key}"),
            Kind::Put => format!("put {key} {value}"),
            Kind::PutIf => format!("put-if {key} {expected} {value}"),
            Kind::DeleteIf => format!("delete {key} {expected}"),
        };
        let began = self.settings.began;
        let now = || began.elapsed().as_nanos() as u64;
        let call = now();
        let answer = client.ask(&request);
        let end = now();
        let outcome = match &answer {
            Ok(answer) => Outcome::of(answer),
            Err(Failed::NotSent) => Outcome::Failed,
            Err(Failed::NoAnswer) => Outcome::Unknown,
        };
        match (&outcome, &answer) {
            (Outcome::Value(revision, _), _) => self.last_revisions.insert(key.clone(), *revision),
            (Outcome::Written(_), _) if kind == Kind::DeleteIf => {
                self.last_revisions.insert(key.clone(), 0)
            }
            (Outcome::Written(revision), _) => self.last_revisions.insert(key.clone(), *revision),
            (Outcome::None, _) => self.last_revisions.insert(key.clone(), 0),
            (Outcome::Conflict, _) => self.last_revisions.remove(&key),
            // The member may fail the next operation too, so pick one again.
            (Outcome::Unknown | Outcome::Failed, _) => {
                self.connection = None;
                None
            }
        };
        let client = self.number;
        self.operations.push(Operation {
            client,
            key,
            kind,
            expected,
            value,
            call,
            end,
            outcome,
        });
    }
}

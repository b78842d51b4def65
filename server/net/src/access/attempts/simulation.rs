//! Simulates hours of logins by forgotten devices, account owners and attackers, and compares pacing with a plain limit.
//!
//! `cargo test -p eider-net --lib simulation -- --nocapture` prints the numbers.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::*;

const LIMITS: AttemptLimits = AttemptLimits {
    per_account: 20,
    per_address: 60,
    window: Duration::from_secs(300),
    logins_per_minute: 600,
    account_at_once: 1_000,
};
const DAY: Duration = Duration::from_secs(24 * 3_600);
/// About as the stream waits for a turn.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const TURN_TIMEOUT: Duration = Duration::from_secs(8);

/// The rules.
enum Rules {
    /// A limit in windows that begin with their first failure, and nothing else.
    Plain {
        start: Instant,
        wrong: u32,
    },
    Paced(Arc<Attempts>),
}

impl Rules {
    fn plain(now: Instant) -> Rules {
        Rules::Plain {
            start: now,
            wrong: 0,
        }
    }

    fn paced() -> Rules {
        Rules::Paced(Arc::default())
    }
}

/// Somebody with a password.
#[derive(Clone)]
struct Person {
    address: IpAddr,
    is_right: bool,
    /// Between an answer and the next attempt.
    gap: Duration,
    /// How long a client waits for an answer.
    patience: Duration,
    /// Mechanisms tried in one go, each with another password where somebody guesses.
    walk: u32,
}

enum Doing {
    Away,
    Waits(Attempt, Instant),
    IsHeldBack(Attempt),
}

/// What became of a step: when the next comes, `None` after a login.
type Next = Option<Duration>;

struct World {
    rules: Rules,
    /// Wrong passwords looked at.
    tested: Vec<Instant>,
}

impl World {
    fn step(&mut self, person: &Person, doing: &mut Doing, now: Instant) -> Next {
        match &mut self.rules {
            Rules::Plain { start, wrong } => {
                if now - *start >= LIMITS.window {
                    (*start, *wrong) = (now, 0);
                }
                let left = LIMITS.per_account - *wrong;
                if left > 0 && person.is_right {
                    return None;
                }
                let tested = left.min(person.walk);
                *wrong += tested;
                self.tested.extend((0..tested).map(|_| now));
                Some(person.gap)
            }
            Rules::Paced(attempts) => {
                let (mut attempt, since) = match std::mem::replace(doing, Doing::Away) {
                    Doing::Away => match attempts.begin("anna@x", person.address, &LIMITS, now) {
                        Ok(attempt) => (attempt, now),
                        Err(_) => return Some(person.gap),
                    },
                    Doing::Waits(attempt, since) => (attempt, since),
                    Doing::IsHeldBack(attempt) => {
                        drop(attempt);
                        return Some(person.gap);
                    }
                };
                if let Err(wait) = attempt.turn(now) {
                    let left = person.patience.min(TURN_TIMEOUT).checked_sub(now - since);
                    if left.is_none_or(|left| wait > left) {
                        return Some(person.gap);
                    }
                    *doing = Doing::Waits(attempt, since);
                    return Some(POLL_INTERVAL);
                }
                if person.is_right && attempt.may_tell(now).is_ok() {
                    attempt.succeeded(now);
                    return None;
                }
                let mut pause = Duration::ZERO;
                for _ in 0..person.walk {
                    if let Ok(held) = attempt.failed(None, now) {
                        self.tested.push(now);
                        pause += held;
                    }
                }
                *doing = Doing::IsHeldBack(attempt);
                Some(pause.min(person.patience))
            }
        }
    }

    /// Lets time pass until somebody has logged in, or it is over; how long it took.
    fn run(&mut self, people: &[(Person, Duration)], start: Instant, time: Duration) -> Duration {
        let mut doing: Vec<Doing> = people.iter().map(|_| Doing::Away).collect();
        let firsts = people.iter().enumerate();
        let mut queue: BinaryHeap<_> = firsts.map(|(who, (_, at))| Reverse((*at, who))).collect();
        while let Some(Reverse((at, who))) = queue.pop() {
            if at >= time {
                break;
            }
            match self.step(&people[who].0, &mut doing[who], start + at) {
                Some(wait) => queue.push(Reverse((at + wait, who))),
                None => return at,
            }
        }
        time
    }

    fn tested_within(&self, start: Instant, time: Duration) -> usize {
        let early = self.tested.iter().filter(|at| **at - start < time);
        early.count()
    }
}

fn seconds(seconds: f64) -> Duration {
    Duration::from_secs_f64(seconds)
}

fn address(number: u32) -> IpAddr {
    IpAddr::V4((0x0a00_0000 + number).into())
}

/// How long owners take to log in who come at different moments, with so many forgotten devices that try again
/// after `gap`: mean, nine of ten, longest.
fn owners_wait(rules: fn(Instant) -> Rules, devices: u32, gap: f64, patience: f64) -> [f64; 3] {
    const OWNERS: u32 = 10;
    let mut waits: Vec<f64> = Vec::new();
    for owner in 0..OWNERS {
        let start = Instant::now();
        let device = |number: u32| {
            let device = Person {
                address: address(1),
                is_right: false,
                // No two clocks are the same.
                gap: seconds(gap * (0.95 + 0.05 * f64::from(number))),
                patience: seconds(patience),
                walk: 1,
            };
            (device, seconds(1.7 * f64::from(number)))
        };
        let mut people: Vec<_> = (0..devices).map(device).collect();
        let comes = seconds(150.0 + 47.0 * f64::from(owner));
        let owner = Person {
            address: address(1 + owner % 2),
            is_right: true,
            gap: seconds(1.0),
            patience: seconds(10.0),
            walk: 1,
        };
        people.push((owner, comes));
        let mut world = World {
            rules: rules(start),
            tested: Vec::new(),
        };
        let in_at = world.run(&people, start, comes + seconds(600.0));
        waits.push((in_at - comes).as_secs_f64());
    }
    waits.sort_by(f64::total_cmp);
    let mean = waits.iter().sum::<f64>() / f64::from(OWNERS);
    [mean, waits[waits.len() * 9 / 10], waits[waits.len() - 1]]
}

#[test]
fn owners_get_in_beside_forgotten_devices() {
    println!(
        "devices, again after, give up after: seconds until the owner is in (mean, 9 of 10, longest)"
    );
    let mut sums = [[0.0; 2]; 3];
    for devices in 1..=3 {
        for gap in [1.0, 5.0, 15.0, 30.0] {
            for patience in [5.0, 60.0] {
                let plain = owners_wait(Rules::plain, devices, gap, patience);
                let paced = owners_wait(|_| Rules::paced(), devices, gap, patience);
                println!("{devices}, {gap}, {patience}: plain {plain:.1?}, paced {paced:.1?}");
                if devices == 1 {
                    assert!(
                        paced[2] <= 20.0,
                        "gap {gap}, patience {patience}: {paced:?}"
                    );
                }
                let [all_plain, all_paced] = &mut sums[devices as usize - 1];
                *all_plain += plain[0] / 8.0;
                *all_paced += paced[0] / 8.0;
            }
        }
    }
    println!("means: {sums:.1?}");
    for ([plain, paced], most) in sums.into_iter().zip([3.0, 8.0, 25.0]) {
        assert!(paced < most && paced < plain / 4.0, "{sums:?}");
    }
}

#[test]
fn guessers_learn_no_more_than_from_a_plain_limit() {
    for (connections, addresses, walk, gap) in [
        (1, 1, 1, 1.0),
        (1, 1, 7, 1.0),
        (2, 1, 1, 5.0),
        (5, 5, 1, 5.0),
        (1_000, 1, 1, 900.0),
        (1_000, 1_000, 1, 900.0),
        (1_000, 1_000, 7, 900.0),
    ] {
        let guesser = |number: u32| {
            let guesser = Person {
                address: address(number % addresses),
                is_right: false,
                gap: seconds(gap),
                patience: seconds(30.0),
                walk,
            };
            (
                guesser,
                seconds(gap * f64::from(number) / f64::from(connections)),
            )
        };
        let people: Vec<_> = (0..connections).map(guesser).collect();
        let both: [fn(Instant) -> Rules; 2] = [Rules::plain, |_| Rules::paced()];
        let tested = both.map(|rules| {
            let start = Instant::now();
            let mut world = World {
                rules: rules(start),
                tested: Vec::new(),
            };
            world.run(&people, start, DAY);
            let most = world
                .tested
                .windows(21)
                .all(|w| w[20] - w[0] >= LIMITS.window);
            (
                world.tested_within(start, LIMITS.window),
                world.tested.len(),
                most,
            )
        });
        println!("{connections} connections, {addresses} addresses, {walk} a walk: {tested:?}");
        let [plain, paced] = tested;
        assert!(paced.0 <= plain.0 && paced.1 <= plain.1, "{tested:?}");
        assert!(paced.2, "never more than the limit in any window");
    }
}

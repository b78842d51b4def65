//! Tests of all states of an order, with an unpredictable CA, crashes at any point, and a clock that jumps.

use std::collections::BTreeMap;

use super::*;

const HOUR: u64 = 60 * 60;
const START: u64 = 1_800_000_000;

fn wanted(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

fn issued(names: Vec<String>, now: u64, days: u64) -> Issued {
    Issued {
        names,
        chain: String::new(),
        key: String::new(),
        ends: now + days * DAY,
        renewed_at: now + days * DAY * 2 / 3,
        asked_at: Pause {
            began: now,
            seconds: 6 * HOUR,
        },
    }
}

fn order(names: Vec<String>, began: u64) -> Order {
    Order {
        names,
        key: format!("key of {began}"),
        began,
        replaces: false,
        url: None,
        answers: Vec::new(),
    }
}

fn answer(name: &str) -> Answer {
    Answer {
        name: name.to_owned(),
        token: format!("token of {name}"),
        text: "text".to_owned(),
    }
}

#[test]
fn an_order_goes_through_all_states() {
    let mut own = order(wanted(&["a.example", "b.example"]), START);
    let proven = |a: Proven, b: Proven| {
        let names = vec![("a.example".to_owned(), a), ("b.example".to_owned(), b)];
        Seen {
            status: OrderStatus::Pending,
            names,
            problem: None,
        }
    };
    let open = |name: &str, is_told| Proven::Open {
        answer: answer(name),
        is_told,
    };
    let (a, b) = ("a.example", "b.example");
    let both = vec![answer(a), answer(b)];
    let next = |own: &Order, seen: Seen| own.next(&seen, START + HOUR);
    let seen = proven(open(a, false), open(b, false));
    assert_eq!(next(&own, seen.clone()), Next::Answer(both.clone()));
    own.answers = both;
    assert_eq!(next(&own, seen), Next::Tell);
    assert_eq!(
        next(&own, proven(open(a, true), open(b, false))),
        Next::Tell
    );
    assert_eq!(next(&own, proven(open(a, true), Proven::Yes)), Next::Wait);
    assert_eq!(next(&own, proven(Proven::Yes, Proven::Yes)), Next::Wait);
    // What the others come to is waited for: one order tells of all names.
    let no = || Proven::No("it leads elsewhere".to_owned());
    assert_eq!(next(&own, proven(open(a, true), no())), Next::Wait);
    let failed = vec![(b.to_owned(), "it leads elsewhere".to_owned())];
    let end = Next::End(failed, String::new());
    assert_eq!(next(&own, proven(Proven::Yes, no())), end);

    let of = |status| Seen {
        status,
        names: Vec::new(),
        problem: None,
    };
    assert_eq!(next(&own, of(OrderStatus::Ready)), Next::Finalise);
    assert_eq!(next(&own, of(OrderStatus::Processing)), Next::Wait);
    assert_eq!(next(&own, of(OrderStatus::Valid)), Next::Fetch);
    assert!(matches!(
        next(&own, of(OrderStatus::Invalid)),
        Next::End(..)
    ));
    let late = own.next(&of(OrderStatus::Processing), START + DAY);
    assert!(matches!(late, Next::End(..)));
    // A certificate that is there is fetched however late it is.
    assert_eq!(own.next(&of(OrderStatus::Valid), START + DAY), Next::Fetch);
}

#[test]
fn a_name_that_fails_holds_up_no_other() {
    let names = wanted(&["a.example", "b.example"]);
    let mut record = Record::default();
    assert_eq!(record.next(&names, START), Step::Begin(names.clone()));
    record.order = Some(order(names.clone(), START));
    record.give_up(
        vec![(names[1].clone(), "no address".to_owned())],
        String::new(),
        START,
    );
    let rest = names[..1].to_vec();
    assert_eq!(record.next(&names, START), Step::Begin(rest.clone()));
    record.issue(issued(rest, START, 90), START);
    assert_eq!(record.next(&names, START), Step::Rest(START + FIRST_WAIT));
    // It is tried again by itself, with all others, whose certificate stays until that has worked.
    let later = START + FIRST_WAIT;
    assert_eq!(record.next(&names, later), Step::Begin(names.clone()));
    record.order = Some(order(names.clone(), later));
    record.give_up(
        vec![(names[1].clone(), "no address".to_owned())],
        String::new(),
        later,
    );
    assert_eq!(record.certificates.len(), 1);
    assert_eq!(record.next(&names, later), Step::Rest(later + SECOND_WAIT));
    record.issue(issued(names.clone(), later, 90), later);
    assert_eq!(record.certificates.len(), 1);
    assert!(record.unproven.is_empty());
}

#[test]
fn a_certificate_stays_for_the_names_that_the_new_one_lacks() {
    let names = wanted(&["a.example", "b.example"]);
    let mut record = Record::default();
    record.issue(issued(names.clone(), START, 90), START);
    let later = START + 60 * DAY;
    record.issue(issued(names[..1].to_vec(), later, 90), later);
    assert_eq!(record.certificates[0].names, names[..1]);
    assert_eq!(record.certificates[1].names, names);
    let ended = START + 91 * DAY;
    record.issue(issued(names[..1].to_vec(), ended, 90), ended);
    assert_eq!(record.certificates.len(), 1);
}

#[test]
fn who_is_in_a_hurry_waits_for_the_authority_alone() {
    let names = wanted(&["a.example"]);
    let mut record = Record::default();
    record.issue(issued(names.clone(), START, 90), START);
    record.refuse("too many".to_owned(), START, Some(2 * HOUR));
    record.hurry();
    assert_eq!(record.next(&names, START), Step::Rest(START + 2 * HOUR));
    record.refuse("no such account".to_owned(), START, None);
    record.hurry();
    assert_eq!(record.next(&names, START), Step::Begin(names.clone()));
    for _ in 0..ORDERS_A_DAY {
        record.count(START);
    }
    assert_eq!(record.next(&names, START), Step::Rest(START + DAY));
    record.hurry();
    assert_eq!(record.next(&names, START), Step::Begin(names));
}

#[test]
fn a_failed_renewal_by_hand_orders_no_duplicate_of_a_fresh_certificate() {
    let names = wanted(&["a.example", "b.example"]);
    for (later, is_ordered) in [(HOUR, false), (2 * DAY, true)] {
        let mut record = Record::default();
        record.issue(issued(names[..1].to_vec(), START, 90), START);
        record.hurry();
        let failed = vec![(names[1].clone(), "no address".to_owned())];
        record.give_up(failed, String::new(), START + later);
        let next = record.next(&names, START + later);
        assert_eq!(matches!(next, Step::Begin(_)), is_ordered, "{next:?}");
    }
}

#[test]
fn another_ca_gets_a_new_order() {
    let names = wanted(&["a.example"]);
    let mut record = Record::default();
    record.issue(issued(names.clone(), START, 90), START);
    assert!(record.follow_issuer("staging"));
    assert!(!record.follow_issuer("staging"));
    assert!(matches!(record.next(&names, START), Step::Rest(_)));
    record.refuse("too many".to_owned(), START, Some(HOUR));
    assert!(record.follow_issuer("production"));
    assert_eq!(record.next(&names, START), Step::Begin(names));
    assert_eq!(record.certificates.len(), 1);
}

/// Numbers that look random, the same in each run.
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % end
    }
}

/// What a CA remembers.
#[derive(Default)]
struct Authority {
    /// When orders were made, by a clock that is right.
    orders: Vec<u64>,
    /// The same of failed proofs, by name.
    failures: BTreeMap<String, Vec<u64>>,
    order: Option<(OrderStatus, BTreeMap<String, Proven>)>,
}

impl Authority {
    fn has_limits_kept(&self, jumps: &[u64]) {
        let within = |all: &[u64], span: u64| {
            let last = all.last().copied().unwrap_or_default();
            all.iter().filter(|at| *at + span > last).count()
        };
        // Each jump may make what was counted look old, once.
        let forgiven = 1 + within(jumps, DAY);
        assert!(within(&self.orders, DAY) <= ORDERS_A_DAY * forgiven);
        for all in self.failures.values() {
            assert!(within(all, HOUR) < 5 * forgiven, "{all:?}");
        }
    }

    /// What becomes of an order between two looks.
    fn go_on(&mut self, now: u64, dice: &mut Dice, is_good: bool) {
        let Some((status, names)) = &mut self.order else {
            return;
        };
        if *status == OrderStatus::Processing && dice.below(3) == 0 {
            *status = OrderStatus::Valid;
        }
        for (name, proven) in names.iter_mut() {
            if !matches!(proven, Proven::Open { is_told: true, .. }) {
                continue;
            }
            *proven = match dice.below(4) {
                0 => continue,
                1 if !is_good || name.starts_with("never") => {
                    self.failures.entry(name.clone()).or_default().push(now);
                    Proven::No("no".to_owned())
                }
                _ if name.starts_with("never") => continue,
                _ => Proven::Yes,
            };
        }
        let all: Vec<_> = names.values().collect();
        if all.iter().all(|proven| **proven == Proven::Yes) && *status == OrderStatus::Pending {
            *status = OrderStatus::Ready;
        }
        if all.iter().any(|proven| matches!(proven, Proven::No(_))) {
            *status = OrderStatus::Invalid;
        }
    }
}

/// Does one step as the orderer does, and as badly as it can go.
fn turn(
    record: &mut Record,
    theirs: &mut Authority,
    (now, real): (u64, u64),
    names: &[String],
    (dice, is_good): (&mut Dice, bool),
) -> u64 {
    match record.next(names, now) {
        Step::Rest(until) => {
            assert!(until > now, "a rest that is over");
            return (until - now).min(HOUR);
        }
        Step::Begin(names) => {
            assert!(record.order.is_none() && !names.is_empty());
            record.order = Some(order(names, now));
        }
        Step::Forget => record.order = None,
        Step::AskWhen => record.certificates[0].asked_at.began = now,
        Step::Announce => {
            record.count(now);
            match dice.below(if is_good { 20 } else { 4 }) {
                0 => record.miss("away".to_owned(), now),
                1 => record.refuse("no".to_owned(), now, Some(dice.below(HOUR))),
                // Killed before the address was kept.
                2 => theirs.orders.push(real),
                _ => {
                    theirs.orders.push(real);
                    let own = record.order.as_mut().expect("it was announced");
                    own.url = Some("url".to_owned());
                    let open = |name: &String| {
                        let answer = answer(name);
                        (
                            name.clone(),
                            Proven::Open {
                                answer,
                                is_told: false,
                            },
                        )
                    };
                    theirs.order =
                        Some((OrderStatus::Pending, own.names.iter().map(open).collect()));
                }
            }
        }
        Step::Ask => return ask(record, theirs, now),
    }
    0
}

fn ask(record: &mut Record, theirs: &mut Authority, now: u64) -> u64 {
    let own = record.order.as_mut().expect("it was asked for");
    let (status, names) = theirs.order.as_mut().expect("it was made");
    let seen = Seen {
        status: *status,
        names: names.clone().into_iter().collect(),
        problem: None,
    };
    match own.next(&seen, now) {
        Next::Answer(answers) => own.answers = answers,
        Next::Tell => {
            for proven in names.values_mut() {
                if let Proven::Open { answer, is_told } = proven {
                    assert!(own.answers.contains(answer), "told before it was kept");
                    *is_told = true;
                }
            }
        }
        Next::Wait => return 10,
        Next::Finalise => {
            assert_eq!(*status, OrderStatus::Ready, "finalised twice");
            *status = OrderStatus::Processing;
        }
        Next::Fetch => {
            assert_eq!(*status, OrderStatus::Valid);
            let issued = issued(own.names.clone(), now, 6);
            record.issue(issued, now);
        }
        Next::End(names, what) => record.give_up(names, what, now),
    }
    0
}

#[test]
fn no_authority_loses_patience() {
    for seed in 1..=300 {
        let mut dice = Dice(0x9e37_79b9_7f4a_7c15_u64.wrapping_mul(seed));
        let (mut record, mut theirs) = (Record::default(), Authority::default());
        let names = wanted(&["a.example", "never.example", "c.example"]);
        let is_good = seed % 2 == 0;
        let (mut real, mut ahead, mut jumps) = (START, 0, Vec::new());
        for _ in 0..3_000 {
            if dice.below(500) == 0 {
                ahead = dice.below(3) * dice.below(400 * DAY);
                jumps.push(real);
            }
            let now = real + ahead;
            record.set_right(now);
            let clocks = (now, real);
            let waits = turn(
                &mut record,
                &mut theirs,
                clocks,
                &names,
                (&mut dice, is_good),
            );
            theirs.go_on(real, &mut dice, is_good);
            theirs.has_limits_kept(&jumps);
            // A process that is killed begins at once, however long it wanted to wait.
            real += if dice.below(50) == 0 { 1 } else { waits.max(1) };
        }
        if is_good && jumps.is_empty() {
            let newest = record.certificates.first().expect("it has one by now");
            assert_eq!(newest.names, wanted(&["a.example", "c.example"]));
        }
    }
}

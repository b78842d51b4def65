//! Tests of all states of an order, with an unpredictable CA, crashes at any point, and a clock that jumps.
//!
//! `Record::next` decides a host's next step, and `Order::next` that of an order at the CA. `Record::issue` stores a new
//! certificate, and `certificates` has the newest first. `Record::give_up` ends an order, and notes its failed names in
//! `unproven`. A failed name is retried after `FIRST_WAIT` (20 seconds), then after `SECOND_WAIT` (10 minutes). `Record::count`
//! counts an order against `ORDERS_A_DAY`. `Record::refuse` pauses all orders, and its last argument is the CA's `Retry-After`.
//!
//! An `Answer` is the response to a name's challenge. It must be stored before the challenge is reported to the CA as *ready*, so
//! that every cluster member can serve it.

use std::collections::BTreeMap;

use super::*;

const HOUR: u64 = 60 * 60;
const START: u64 = 1_800_000_000;

fn wanted(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// A certificate that is valid for `days`. It is due for renewal after two thirds of that, and for renewal information in six
/// hours.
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
fn an_order_whose_polls_keep_failing_times_out() {
    let names = wanted(&["a.example"]);
    for is_reachable in [true, false] {
        let mut submitted = order(names.clone(), START);
        submitted.url = Some("url".to_owned());
        let mut record = Record {
            order: Some(submitted),
            ..Record::default()
        };

        for (now, next) in [
            (START + HOUR, Step::Poll),
            (START + ORDER_TIMEOUT, Step::Begin(names.clone())),
        ] {
            if is_reachable {
                record.refuse(String::new(), now, None);
            } else {
                record.back_off_unreachable(String::new(), now);
            }
            assert_eq!(record.next(&names, now + HOUR), next);
        }
    }
}

#[test]
fn one_server_error_is_not_blamed_on_the_old_certificate() {
    let mut record = Record {
        order: Some(order(wanted(&["a.example"]), START)),
        ..Record::default()
    };
    assert!(record.suspects_replaces(Some("alreadyReplaced"), START));
    assert!(!record.suspects_replaces(Some("serverInternal"), START));

    record.refuse(String::new(), START, None);
    assert!(record.suspects_replaces(Some("serverInternal"), START));
    assert!(!record.suspects_replaces(Some("rateLimited"), START));
    assert!(!record.suspects_replaces(None, START));
    assert!(record.suspects_replaces(None, START + ORDER_TIMEOUT));
}

#[test]
fn an_order_goes_through_all_states() {
    let mut stored = order(wanted(&["a.example", "b.example"]), START);
    let pending = |a: Validation, b: Validation| {
        let names = vec![("a.example".to_owned(), a), ("b.example".to_owned(), b)];
        OrderState {
            status: OrderStatus::Pending,
            names,
            problem: None,
        }
    };
    let open = |name: &str, is_ready| Validation::Open {
        answer: answer(name),
        is_ready,
    };
    let (a, b) = ("a.example", "b.example");
    let both = vec![answer(a), answer(b)];
    let next = |stored: &Order, ca_state: OrderState| stored.next(&ca_state, START + HOUR);
    let ca_state = pending(open(a, false), open(b, false));
    assert_eq!(
        next(&stored, ca_state.clone()),
        OrderAction::Answer(both.clone())
    );
    stored.answers = both;
    assert_eq!(next(&stored, ca_state), OrderAction::ReportReady);
    assert_eq!(
        next(&stored, pending(open(a, true), open(b, false))),
        OrderAction::ReportReady
    );
    assert_eq!(
        next(&stored, pending(open(a, true), Validation::Valid)),
        OrderAction::Wait
    );
    assert_eq!(
        next(&stored, pending(Validation::Valid, Validation::Valid)),
        OrderAction::Wait
    );
    // After one name fails, the order waits for the others, so that it yields a result for every name.
    let invalid = || Validation::Invalid("it leads elsewhere".to_owned());
    assert_eq!(
        next(&stored, pending(open(a, true), invalid())),
        OrderAction::Wait
    );
    let failed = vec![(b.to_owned(), "it leads elsewhere".to_owned())];
    let end = OrderAction::GiveUp(failed, String::new());
    assert_eq!(next(&stored, pending(Validation::Valid, invalid())), end);

    let of = |status| OrderState {
        status,
        names: Vec::new(),
        problem: None,
    };
    assert_eq!(next(&stored, of(OrderStatus::Ready)), OrderAction::Finalise);
    assert_eq!(
        next(&stored, of(OrderStatus::Processing)),
        OrderAction::Wait
    );
    assert_eq!(next(&stored, of(OrderStatus::Valid)), OrderAction::Fetch);
    assert!(matches!(
        next(&stored, of(OrderStatus::Invalid)),
        OrderAction::GiveUp(..)
    ));
    let late = stored.next(&of(OrderStatus::Processing), START + DAY);
    assert!(matches!(late, OrderAction::GiveUp(..)));
    // An issued certificate is fetched even after the order's timeout.
    assert_eq!(
        stored.next(&of(OrderStatus::Valid), START + DAY),
        OrderAction::Fetch
    );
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
    assert_eq!(record.next(&names, START), Step::Sleep(START + FIRST_WAIT));
    // The failed name is retried automatically, together with the others. Their certificate stays until that succeeds.
    let later = START + FIRST_WAIT;
    assert_eq!(record.next(&names, later), Step::Begin(names.clone()));
    record.order = Some(order(names.clone(), later));
    record.give_up(
        vec![(names[1].clone(), "no address".to_owned())],
        String::new(),
        later,
    );
    assert_eq!(record.certificates.len(), 1);
    assert_eq!(record.next(&names, later), Step::Sleep(later + SECOND_WAIT));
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
fn a_manual_renewal_skips_all_waits_except_retry_after() {
    let names = wanted(&["a.example"]);
    let mut record = Record::default();
    record.issue(issued(names.clone(), START, 90), START);
    record.refuse("too many".to_owned(), START, Some(2 * HOUR));
    record.request_renewal_now();
    assert_eq!(record.next(&names, START), Step::Sleep(START + 2 * HOUR));
    record.refuse("no such account".to_owned(), START, None);
    record.request_renewal_now();
    assert_eq!(record.next(&names, START), Step::Begin(names.clone()));
    for _ in 0..ORDERS_A_DAY {
        record.count(START);
    }
    assert_eq!(record.next(&names, START), Step::Sleep(START + DAY));
    record.request_renewal_now();
    assert_eq!(record.next(&names, START), Step::Begin(names));
}

/// The renewal fails for the second name, so the next order would have only the first, like the current certificate. CAs issue
/// few certificates a week for the same names, so that order is skipped if the certificate is less than a day old.
#[test]
fn a_failed_renewal_by_hand_orders_no_duplicate_of_a_fresh_certificate() {
    let names = wanted(&["a.example", "b.example"]);
    for (later, is_ordered) in [(HOUR, false), (2 * DAY, true)] {
        let mut record = Record::default();
        record.issue(issued(names[..1].to_vec(), START, 90), START);
        record.request_renewal_now();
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
    // `follow_issuer` returns whether the record changed. A record without a CA only notes the first one, and orders nothing. A
    // change of CA discards the old CA's pause and starts an order, and the old certificate stays meanwhile.
    assert!(record.follow_issuer("staging"));
    assert!(!record.follow_issuer("staging"));
    assert!(matches!(record.next(&names, START), Step::Sleep(_)));
    record.refuse("too many".to_owned(), START, Some(HOUR));
    assert!(record.follow_issuer("production"));
    assert_eq!(record.next(&names, START), Step::Begin(names));
    assert_eq!(record.certificates.len(), 1);
}

/// A deterministic random number generator (xorshift).
struct Rng(u64);

impl Rng {
    fn below(&mut self, end: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % end
    }
}

/// A simulated CA.
#[derive(Default)]
struct FakeCa {
    /// The real times of all orders.
    orders: Vec<u64>,
    /// The real times of failed validations, by name.
    failures: BTreeMap<String, Vec<u64>>,
    order: Option<(OrderStatus, BTreeMap<String, Validation>)>,
}

impl FakeCa {
    /// Checks the limits up to the latest event: `ORDERS_A_DAY` orders a day, and fewer than five failures an hour for each name.
    fn assert_within_limits(&self, clock_jumps: &[u64]) {
        let within = |all: &[u64], span: u64| {
            let last = all.last().copied().unwrap_or_default();
            all.iter().filter(|at| *at + span > last).count()
        };
        // Each jump of the clock can reset the server's counts once.
        let allowance = 1 + within(clock_jumps, DAY);
        assert!(within(&self.orders, DAY) <= ORDERS_A_DAY * allowance);
        for all in self.failures.values() {
            assert!(within(all, HOUR) < 5 * allowance, "{all:?}");
        }
    }

    /// Advances the order's state at the CA between two polls. A name that starts with `never` always fails in the end. Other
    /// names fail at random, unless `is_reliable` is set.
    fn advance(&mut self, now: u64, rng: &mut Rng, is_reliable: bool) {
        let Some((status, names)) = &mut self.order else {
            return;
        };
        if *status == OrderStatus::Processing && rng.below(3) == 0 {
            *status = OrderStatus::Valid;
        }
        for (name, validation) in names.iter_mut() {
            if !matches!(validation, Validation::Open { is_ready: true, .. }) {
                continue;
            }
            *validation = match rng.below(4) {
                0 => continue,
                1 if !is_reliable || name.starts_with("never") => {
                    self.failures.entry(name.clone()).or_default().push(now);
                    Validation::Invalid("no".to_owned())
                }
                _ if name.starts_with("never") => continue,
                _ => Validation::Valid,
            };
        }
        let all: Vec<_> = names.values().collect();
        if all
            .iter()
            .all(|validation| **validation == Validation::Valid)
            && *status == OrderStatus::Pending
        {
            *status = OrderStatus::Ready;
        }
        if all
            .iter()
            .any(|validation| matches!(validation, Validation::Invalid(_)))
        {
            *status = OrderStatus::Invalid;
        }
    }
}

/// Performs one step like the real orderer, with random failures. Returns the seconds to wait. `now` is the server's clock, which
/// may be wrong, and `real_time` is the CA's.
fn run_step(
    record: &mut Record,
    ca: &mut FakeCa,
    now: u64,
    real_time: u64,
    names: &[String],
    rng: &mut Rng,
    is_reliable: bool,
) -> u64 {
    match record.next(names, now) {
        Step::Sleep(until) => {
            assert!(until > now, "a rest that is over");
            return (until - now).min(HOUR);
        }
        Step::Begin(names) => {
            assert!(record.order.is_none() && !names.is_empty());
            record.order = Some(order(names, now));
        }
        Step::Abandon => record.order = None,
        Step::FetchRenewalInfo => record.certificates[0].asked_at.began = now,
        Step::Submit => {
            record.count(now);
            match rng.below(if is_reliable { 20 } else { 4 }) {
                0 => record.back_off_unreachable("away".to_owned(), now),
                1 => record.refuse("no".to_owned(), now, Some(rng.below(HOUR))),
                // The process crashed before it stored the order's URL.
                2 => ca.orders.push(real_time),
                _ => {
                    ca.orders.push(real_time);
                    let stored = record.order.as_mut().expect("it was announced");
                    stored.url = Some("url".to_owned());
                    let open = |name: &String| {
                        let answer = answer(name);
                        (
                            name.clone(),
                            Validation::Open {
                                answer,
                                is_ready: false,
                            },
                        )
                    };
                    ca.order = Some((
                        OrderStatus::Pending,
                        stored.names.iter().map(open).collect(),
                    ));
                }
            }
        }
        Step::Poll => return poll_order(record, ca, now),
    }
    0
}

fn poll_order(record: &mut Record, ca: &mut FakeCa, now: u64) -> u64 {
    let stored = record.order.as_mut().expect("it was asked for");
    let (status, names) = ca.order.as_mut().expect("it was made");
    let ca_state = OrderState {
        status: *status,
        names: names.clone().into_iter().collect(),
        problem: None,
    };
    match stored.next(&ca_state, now) {
        OrderAction::Answer(answers) => stored.answers = answers,
        OrderAction::ReportReady => {
            for validation in names.values_mut() {
                if let Validation::Open { answer, is_ready } = validation {
                    assert!(stored.answers.contains(answer), "told before it was kept");
                    *is_ready = true;
                }
            }
        }
        OrderAction::Wait => return 10,
        OrderAction::Finalise => {
            assert_eq!(*status, OrderStatus::Ready, "finalised twice");
            *status = OrderStatus::Processing;
        }
        OrderAction::Fetch => {
            assert_eq!(*status, OrderStatus::Valid);
            let issued = issued(stored.names.clone(), now, 6);
            record.issue(issued, now);
        }
        OrderAction::GiveUp(names, what) => record.give_up(names, what, now),
    }
    0
}

#[test]
fn the_rate_limits_of_the_ca_are_never_exceeded() {
    for seed in 1..=300 {
        let mut rng = Rng(0x9e37_79b9_7f4a_7c15_u64.wrapping_mul(seed));
        let (mut record, mut ca) = (Record::default(), FakeCa::default());
        let names = wanted(&["a.example", "never.example", "c.example"]);
        let is_reliable = seed % 2 == 0;
        let (mut real_time, mut clock_ahead, mut clock_jumps) = (START, 0, Vec::new());
        for _ in 0..3_000 {
            if rng.below(500) == 0 {
                // The clock jumps ahead or back. In a third of the jumps, it is set to the correct time.
                clock_ahead = rng.below(3) * rng.below(400 * DAY);
                clock_jumps.push(real_time);
            }
            let now = real_time + clock_ahead;
            // After a jump back, stored times can be in the future. This moves them to `now`.
            record.clamp_future_times(now);
            let wait_seconds = run_step(
                &mut record,
                &mut ca,
                now,
                real_time,
                &names,
                &mut rng,
                is_reliable,
            );
            ca.advance(real_time, &mut rng, is_reliable);
            ca.assert_within_limits(&clock_jumps);
            // After a crash, the process restarts without waiting.
            real_time += if rng.below(50) == 0 {
                1
            } else {
                wait_seconds.max(1)
            };
        }
        if is_reliable && clock_jumps.is_empty() {
            let newest = record.certificates.first().expect("it has one by now");
            assert_eq!(newest.names, wanted(&["a.example", "c.example"]));
        }
    }
}

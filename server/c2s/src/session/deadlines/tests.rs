//! A table of a session's states, with the timers that are due in each and the time of the next one.

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
const PROBE_INTERVAL: Duration = Duration::from_secs(300);
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timer fires this long after the start, when every deadline that counts from the start has passed.
const ELAPSED: Duration = Duration::from_secs(1_000);

/// The parts of a session that its timers read and change.
struct State {
    start: Instant,
    now: Instant,
    deadlines: Deadlines,
    acks: Acks,
    detached: Option<Detached>,
    attached: Option<Attached>,
}

impl State {
    /// A connected session whose client has just sent something.
    fn new() -> State {
        let start = Instant::now();
        let now = start + ELAPSED;
        State {
            start,
            now,
            deadlines: Deadlines::new(start),
            acks: Acks::default(),
            detached: None,
            attached: Some(Attached {
                blocked_since: None,
                last_read: now,
                write_timeout: WRITE_TIMEOUT,
                probe_interval: PROBE_INTERVAL,
                probe_timeout: PROBE_TIMEOUT,
                is_congested: false,
                holds_back_input: false,
            }),
        }
    }

    fn stream(&mut self) -> &mut Attached {
        self.attached.as_mut().expect("a stream")
    }

    fn waiting(&mut self) -> &mut Detached {
        self.detached.as_mut().expect("no stream")
    }

    fn detach(&mut self) {
        self.attached = None;
        self.detached = Some(Detached {
            expires_at: self.now + 600 * SECOND,
            appears_offline_at: None,
            hibernates_at: None,
            is_resuming: false,
        });
    }

    /// Applies one word of a row.
    fn set(&mut self, word: &str) {
        let start = self.start;
        let now = self.now;
        match word {
            "silent" => self.stream().last_read = start,
            "unprobed" => self.stream().probe_interval = Duration::ZERO,
            "congested" => self.stream().is_congested = true,
            "not-reading" => self.stream().holds_back_input = true,
            "stalled" => self.stream().blocked_since = Some(start),
            "pinged" => self.deadlines.on_ping_sent(start),
            "just-pinged" => self.deadlines.on_ping_sent(now),
            "answer" => self.acks.delay_answer(start),
            "request" => {
                self.acks.schedule_request(|| start);
            }
            "requested" => self.acks.start_request_timeout(start),
            "paused" => self.deadlines.pause_reading(now + SECOND),
            "pause-over" => self.deadlines.pause_reading(start),
            "retry" => self.deadlines.delay_catch_up(now + SECOND),
            "retry-over" => self.deadlines.delay_catch_up(start),
            "detached" => self.detach(),
            "expired" => self.waiting().expires_at = start,
            "resuming" => self.waiting().is_resuming = true,
            "offline" => self.waiting().appears_offline_at = Some(start),
            "sleepy" => self.waiting().hibernates_at = Some(start),
            _ => panic!("unknown word {word}"),
        }
    }

    fn inputs(&self) -> TimerInputs<'_> {
        TimerInputs {
            now: self.now,
            deadlines: &self.deadlines,
            acks: &self.acks,
            detached: self.detached,
            attached: self.attached,
        }
    }

    /// Changes the state as `Session::on_due` does.
    fn on_due(&mut self, timer: Timer) {
        let now = self.now;
        match timer {
            Timer::Expiry => self.detached = None,
            Timer::AppearOffline => self.waiting().appears_offline_at = None,
            Timer::Hibernate => self.waiting().hibernates_at = None,
            Timer::Answer => self.acks.queue_answer(),
            Timer::Request => {
                self.acks.unschedule_request();
                self.acks.start_request_timeout(now);
            }
            Timer::WriteStall | Timer::ProbeTimeout => self.detach(),
            Timer::RequestTimeout => self.acks.start_request_timeout(now),
            Timer::ForgetPing => {
                self.deadlines.forget_ping();
            }
            Timer::Probe if self.stream().holds_back_input => self.stream().last_read = now,
            Timer::Probe => self.deadlines.on_ping_sent(now),
            Timer::ReadPause | Timer::CatchUp => {}
        }
    }
}

/// The state, the timers that are due in it, and the seconds until the next one.
const TABLE: [(&str, &str, u64); 23] = [
    ("", "", 300),
    ("silent", "Probe", 30),
    ("silent unprobed", "", 3_600),
    ("silent just-pinged", "", 30),
    ("silent pinged", "ProbeTimeout", 600),
    ("silent congested", "", 300),
    ("silent pinged congested", "ForgetPing", 300),
    ("silent just-pinged congested", "ForgetPing", 300),
    ("silent pinged not-reading", "ForgetPing Probe", 300),
    ("silent congested stalled", "WriteStall", 600),
    ("answer request", "Answer Request", 60),
    ("request requested", "Request", 60),
    ("requested congested", "RequestTimeout", 60),
    ("paused", "", 1),
    ("pause-over congested", "", 300),
    ("retry", "", 1),
    ("retry-over", "", 300),
    ("answer pause-over detached", "", 600),
    ("retry detached", "", 1),
    ("detached offline sleepy", "AppearOffline Hibernate", 600),
    ("detached expired", "Expiry", 3_600),
    ("detached expired resuming", "", 3_600),
    ("detached expired resuming sleepy", "Hibernate", 3_600),
];

#[test]
fn after_the_due_timers_are_handled_none_lies_in_the_past() {
    for (row, expected, seconds) in TABLE {
        let mut state = State::new();
        for word in row.split_whitespace() {
            state.set(word);
        }

        let mut handled = Vec::new();
        for timer in Timer::ALL {
            if state.inputs().is_due(timer) {
                state.on_due(timer);
                handled.push(format!("{timer:?}"));
            }
        }
        assert_eq!(handled.join(" "), expected, "{row}");

        let inputs = state.inputs();
        let overdue = Timer::ALL.into_iter().find(|timer| inputs.is_due(*timer));
        assert_eq!(overdue, None, "{row}");
        let wait = inputs.next_wake() - state.now;
        assert_eq!(wait, Duration::from_secs(seconds), "{row}");
    }
}

#[test]
fn an_overdue_deadline_does_not_make_the_task_spin() {
    let mut state = State::new();
    state.set("answer");
    assert_eq!(state.inputs().next_wake(), state.now + MIN_INTERVAL);
}

#[test]
fn a_pause_and_a_retry_end_at_their_deadlines() {
    let now = Instant::now();
    let until = now + SECOND;
    let mut deadlines = Deadlines::new(now);
    deadlines.pause_reading(until);
    deadlines.delay_catch_up(until);

    assert!(deadlines.is_reading_paused(|| now));
    assert!(!deadlines.is_reading_paused(|| until));
    assert!(deadlines.is_catch_up_delayed(|| now));
    assert!(!deadlines.is_catch_up_delayed(|| until));
}

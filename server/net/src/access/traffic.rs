//! Traffic classes: token buckets that limit a session's rate. The server stops reading the socket of a client that exceeds it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_config::{Config, OverRate, TrafficClass};

use super::rules::{Rules, Selector, Subject};

/// The default traffic class.
const NORMAL: &str = "normal";
/// The default traffic class of a host's admins.
const ADMIN: &str = "admin";

/// One traffic class, shared by its sessions.
#[derive(Clone, Debug, PartialEq)]
pub struct Class {
    /// Its name in the configuration.
    pub name: String,
    /// The priority under overload. A higher weight is served first.
    pub weight: u32,
    /// What happens to a client that exceeds the rate.
    pub over: OverRate,
    window: Duration,
    // For each of these four limits, 0 means no limit. The `lifetime` ones apply to a session's total over all its streams.
    bytes_per_window: u64,
    stanzas_per_window: u64,
    lifetime_bytes: u64,
    lifetime_stanzas: u64,
}

impl From<&TrafficClass> for Class {
    fn from(class: &TrafficClass) -> Self {
        Class {
            name: class.name.clone(),
            weight: class.weight,
            over: class.over,
            window: Duration::from_secs(u64::from(class.window_seconds.max(1))),
            bytes_per_window: class.bytes_per_window,
            stanzas_per_window: u64::from(class.stanzas_per_window),
            lifetime_bytes: class.lifetime_bytes,
            lifetime_stanzas: class.lifetime_stanzas,
        }
    }
}

/// All classes and their assignments.
#[derive(Debug)]
pub struct Classes {
    classes: HashMap<String, Arc<Class>>,
    /// Selectors with the name of their class. Those of `traffic.assign` come before those of the hosts, and the first match
    /// wins.
    assign: Vec<(Selector, String)>,
}

impl Classes {
    /// From the section `traffic`, and the hosts' `traffic_class`.
    pub fn new(config: &Config) -> Self {
        let classes = config.traffic.all_classes();
        let assign = config.traffic.assign.iter().map(|to| {
            (
                Selector::new(&to.accounts, &to.hosts, &to.networks),
                to.class.clone(),
            )
        });
        let of_hosts = config.hosts.iter().filter_map(|host| {
            let selector = Selector::new(&[], std::slice::from_ref(&host.name), &[]);
            Some((selector, host.traffic_class.clone()?))
        });
        Classes {
            classes: classes
                .iter()
                .map(|class| (class.name.clone(), Arc::new(Class::from(class))))
                .collect(),
            assign: assign.chain(of_hosts).collect(),
        }
    }

    /// The class with this name, or an unlimited one if a reload has just removed it.
    pub fn named(&self, name: &str) -> Arc<Class> {
        let named = self.classes.get(name).cloned();
        named.unwrap_or_else(|| Arc::new(Class::from(&TrafficClass::default())))
    }

    /// The class of the first matching assignment, or else `admin` for a host's admins and `normal` for all others.
    pub fn of(&self, subject: &Subject<'_>, rules: &Rules) -> Arc<Class> {
        let assigned = self
            .assign
            .iter()
            .find(|(selector, _)| selector.matches(subject))
            .map(|(_, name)| name);
        let default = if rules.is_admin(subject) {
            ADMIN
        } else {
            NORMAL
        };
        assigned
            .and_then(|name| self.classes.get(name))
            .or_else(|| self.classes.get(default))
            .cloned()
            .unwrap_or_else(|| Arc::new(Class::from(&TrafficClass::default())))
    }
}

/// A token bucket that refills steadily, up to one window's worth. Taking more than it has makes its balance negative.
#[derive(Clone, Debug)]
struct Bucket {
    tokens: f64,
    refilled_at: Instant,
}

impl Bucket {
    /// Limits the balance to one window's worth. A negative balance is unchanged.
    fn cap_at(&mut self, per_window: u64) {
        self.tokens = self.tokens.min(per_window as f64);
    }

    fn minus(mut self, count: u64) -> Bucket {
        self.tokens -= count as f64;
        self
    }

    /// Takes `count` tokens, and returns the time until the balance is no longer negative.
    fn take(&mut self, count: u64, per_window: u64, window: Duration, now: Instant) -> Duration {
        if per_window == 0 {
            return Duration::ZERO;
        }
        let capacity = per_window as f64;
        let rate = capacity / window.as_secs_f64();
        let elapsed = now
            .saturating_duration_since(self.refilled_at)
            .as_secs_f64();
        self.refilled_at = now;
        self.tokens = (self.tokens + elapsed * rate).min(capacity) - count as f64;
        if self.tokens >= 0.0 {
            return Duration::ZERO;
        }
        Duration::try_from_secs_f64(-self.tokens / rate).unwrap_or(Duration::MAX)
    }
}

/// What a session does after reading something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Continue reading.
    Go,
    /// Do not read from the socket for this long.
    Wait(Duration),
    /// Close the stream with `policy-violation`.
    Disconnect,
}

/// Measures one session's traffic against the limits of its class.
#[derive(Clone, Debug)]
pub struct Meter {
    class: Arc<Class>,
    bytes: Bucket,
    stanzas: Bucket,
    total_bytes: u64,
    total_stanzas: u64,
}

impl Meter {
    /// A session that has sent nothing.
    pub fn new(class: Arc<Class>, now: Instant) -> Self {
        let full = |tokens: u64| Bucket {
            tokens: tokens as f64,
            refilled_at: now,
        };
        Meter {
            bytes: full(class.bytes_per_window),
            stanzas: full(class.stanzas_per_window),
            class,
            total_bytes: 0,
            total_stanzas: 0,
        }
    }

    /// Replaces the class, for example after a reload. Earlier traffic stays counted.
    pub fn set_class(&mut self, class: Arc<Class>) {
        self.bytes.cap_at(class.bytes_per_window);
        self.stanzas.cap_at(class.stanzas_per_window);
        self.class = class;
    }

    /// Continues the count from the session's previous stream: takes over its balances, less the traffic of the new stream so
    /// far.
    pub fn continue_from(&mut self, earlier: &Meter) {
        self.bytes = earlier.bytes.clone().minus(self.total_bytes);
        self.stanzas = earlier.stanzas.clone().minus(self.total_stanzas);
        self.add_totals(earlier.totals());
        // The previous stream may have had a class with larger buckets, so cap the balances.
        self.set_class(self.class.clone());
    }

    /// Bytes and stanzas sent in all.
    pub fn totals(&self) -> (u64, u64) {
        (self.total_bytes, self.total_stanzas)
    }

    /// Adds the bytes and stanzas that the session sent on earlier streams.
    pub fn add_totals(&mut self, (bytes, stanzas): (u64, u64)) {
        self.total_bytes = self.total_bytes.saturating_add(bytes);
        self.total_stanzas = self.total_stanzas.saturating_add(stanzas);
    }

    pub fn class(&self) -> &Arc<Class> {
        &self.class
    }

    /// Counts what was read. Call it once per read, with the stanzas completed.
    pub fn take(&mut self, bytes: u64, stanzas: u64, now: Instant) -> Verdict {
        let class = &self.class;
        self.total_bytes = self.total_bytes.saturating_add(bytes);
        self.total_stanzas = self.total_stanzas.saturating_add(stanzas);
        let exceeds = |total: u64, limit: u64| limit != 0 && total > limit;
        if exceeds(self.total_bytes, class.lifetime_bytes)
            || exceeds(self.total_stanzas, class.lifetime_stanzas)
        {
            return Verdict::Disconnect;
        }
        let wait = self
            .bytes
            .take(bytes, class.bytes_per_window, class.window, now);
        let wait =
            wait.max(
                self.stanzas
                    .take(stanzas, class.stanzas_per_window, class.window, now),
            );
        match (wait.is_zero(), class.over) {
            (true, _) => Verdict::Go,
            (false, OverRate::Wait) => Verdict::Wait(wait),
            (false, OverRate::Disconnect) => Verdict::Disconnect,
        }
    }
}

#[cfg(test)]
mod tests {
    use eider_config::{Host, Traffic, TrafficAssignment};

    use super::*;

    fn meter(class: TrafficClass, now: Instant) -> Meter {
        Meter::new(Arc::new(Class::from(&class)), now)
    }

    #[test]
    fn the_wait_grows_with_the_excess_and_shrinks_with_time() {
        let start = Instant::now();
        let at = |millis: u64| start + Duration::from_millis(millis);
        let class = TrafficClass {
            bytes_per_window: 1000,
            stanzas_per_window: 10,
            ..TrafficClass::default()
        };
        let mut meter = meter(class, start);
        assert_eq!(
            meter.take(1000, 5, at(0)),
            Verdict::Go,
            "a whole window at once"
        );
        assert_eq!(
            meter.take(500, 0, at(0)),
            Verdict::Wait(Duration::from_millis(500))
        );
        assert_eq!(meter.take(0, 0, at(500)), Verdict::Go);
        assert_eq!(
            meter.take(0, 20, at(1000)),
            Verdict::Wait(Duration::from_secs(1))
        );
        assert_eq!(
            meter.take(1000, 10, at(60_000)),
            Verdict::Go,
            "never more than one window"
        );
        assert!(matches!(meter.take(1, 0, at(60_000)), Verdict::Wait(_)));
    }

    #[test]
    fn over_the_rate_or_the_lifetime_ends_the_stream() {
        let now = Instant::now();
        let mut strict = meter(
            TrafficClass {
                stanzas_per_window: 1,
                over: OverRate::Disconnect,
                ..TrafficClass::default()
            },
            now,
        );
        assert_eq!(strict.take(10, 1, now), Verdict::Go);
        assert_eq!(strict.take(10, 1, now), Verdict::Disconnect);
        let class = TrafficClass {
            lifetime_bytes: 100,
            ..TrafficClass::default()
        };
        let mut short = meter(class, now);
        assert_eq!(short.take(100, 1, now), Verdict::Go);
        assert_eq!(short.take(1, 0, now), Verdict::Disconnect);
    }

    #[test]
    fn counts_carry_over_to_the_next_stream_and_class() {
        let now = Instant::now();
        let class = TrafficClass {
            bytes_per_window: 100,
            lifetime_bytes: 250,
            ..TrafficClass::default()
        };
        let mut first = meter(class.clone(), now);
        assert_eq!(first.take(100, 1, now), Verdict::Go);
        let mut second = meter(class.clone(), now);
        assert_eq!(second.take(20, 1, now), Verdict::Go);
        second.continue_from(&first);
        assert_eq!(second.totals(), (120, 2));
        assert!(matches!(second.take(1, 0, now), Verdict::Wait(_)));
        let faster = TrafficClass {
            bytes_per_window: 0,
            ..class
        };
        second.set_class(Arc::new(Class::from(&faster)));
        assert_eq!(second.take(129, 0, now), Verdict::Go);
        assert_eq!(second.take(1, 0, now), Verdict::Disconnect);
    }

    #[test]
    fn zero_is_no_limit() {
        let now = Instant::now();
        let class = TrafficClass {
            bytes_per_window: 0,
            stanzas_per_window: 0,
            ..TrafficClass::default()
        };
        assert_eq!(meter(class, now).take(u64::MAX, u64::MAX, now), Verdict::Go);
    }

    #[test]
    fn classes_are_assigned_by_who_and_where() {
        let host = Host {
            admins: vec!["root@a.example".to_owned()],
            ..Host::named("a.example")
        };
        let assign = TrafficAssignment {
            class: "vip".to_owned(),
            accounts: vec!["paying@a.example".to_owned()],
            ..TrafficAssignment::default()
        };
        let traffic = Traffic {
            assign: vec![assign],
            ..Traffic::default()
        };
        let config = Config {
            hosts: vec![host],
            traffic,
            ..Config::default()
        };
        let (rules, classes) = (Rules::new(&config), Classes::new(&config));
        let class = |account| {
            let subject = Subject {
                account: Some(account),
                host: Some("a.example"),
                address: None,
            };
            classes.of(&subject, &rules).name.clone()
        };
        assert_eq!(class("paying@a.example"), "vip");
        assert_eq!(class("root@a.example"), "admin");
        assert_eq!(class("user@a.example"), "normal");

        let mut config = config.clone();
        config.hosts[0].traffic_class = Some("server".to_owned());
        let classes = Classes::new(&config);
        for (account, class) in [("paying@a.example", "vip"), ("root@a.example", "server")] {
            let subject = Subject {
                account: Some(account),
                host: Some("a.example"),
                address: None,
            };
            assert_eq!(classes.of(&subject, &rules).name, class);
        }
    }
}

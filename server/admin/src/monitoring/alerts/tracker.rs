//! Decides when alerts begin and end. A condition must hold for its duration before the alert begins, and must not hold for
//! `alerts.clear_seconds` before it ends, so a value near its threshold does not cause a series of messages.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eider_base::metrics::conditions::{Condition, Measure, Scope};
use eider_config::Alerts;
use serde::Serialize;

use super::report::{Alert, Measured};

/// The name of a condition, and its subject: the host, limit, hook, component or member that it is about, or empty.
type Key = (String, String);

/// Whether an alert begins or ends. The words are those of Prometheus.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, utoipa::ToSchema)]
#[schema(as = AlertState)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Firing,
    Resolved,
}

/// The beginning or the end of an alert. As JSON, it is the data of the hook event `alert`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, utoipa::ToSchema)]
#[schema(as = AlertData)]
pub struct Change {
    pub state: State,
    #[serde(flatten)]
    pub alert: Alert,
}

/// The current time, as a monotonic instant and as text.
pub struct Moment {
    pub instant: Instant,
    /// As in [`Alert::since`].
    pub date: String,
}

/// The alerts of one scope.
pub struct Tracker {
    scope: Scope,
    member: Option<String>,
    /// Since when each condition has held, if its alert has not begun yet.
    pending: BTreeMap<Key, Instant>,
    /// The alerts that have begun, and when their conditions last held.
    firing: BTreeMap<Key, (Alert, Instant)>,
}

/// Combines the values of all members into one for each subject: the sum of counts, and otherwise the worst value.
fn combine<'a>(condition: &Condition, values: &'a [Measured]) -> BTreeMap<&'a str, f64> {
    let merge: fn(f64, f64) -> f64 = match condition.measure {
        Measure::Increase { .. } => |a, b| a + b,
        _ if condition.trigger.is_low() => f64::min,
        _ => f64::max,
    };
    let mut combined = BTreeMap::new();
    for one in values.iter().filter(|one| one.name == condition.name) {
        combined
            .entry(one.subject.as_str())
            .and_modify(|value: &mut f64| *value = merge(*value, one.value))
            .or_insert(one.value);
    }
    combined
}

fn holds(condition: &Condition, options: &Alerts, value: f64) -> bool {
    let threshold = f64::from(options.threshold(condition));
    if condition.trigger.is_low() {
        value < threshold
    } else {
        value > threshold
    }
}

impl Tracker {
    /// A tracker without alerts. `member` becomes [`Alert::member`].
    pub fn new(scope: Scope, member: Option<String>) -> Self {
        Self {
            scope,
            member,
            pending: BTreeMap::new(),
            firing: BTreeMap::new(),
        }
    }

    /// The alerts that have begun and not ended.
    pub fn alerts(&self) -> Vec<Alert> {
        let firing = self.firing.values();
        firing.map(|(alert, _)| alert.clone()).collect()
    }

    /// Continues alerts that an earlier process has announced.
    pub fn restore(&mut self, alerts: Vec<Alert>, now: Instant) {
        for alert in alerts {
            let key = (alert.name.clone(), alert.subject.clone());
            self.firing.entry(key).or_insert((alert, now));
        }
    }

    /// Takes the current values, and returns the alerts that begin or end.
    pub fn update(&mut self, options: &Alerts, values: &[Measured], now: &Moment) -> Vec<Change> {
        let has_passed = |since: Instant, seconds: u32| {
            now.instant.duration_since(since) >= Duration::from_secs(seconds.into())
        };
        let (mut changes, scope) = (Vec::new(), self.scope);
        // Only the conditions that still hold are put back, so the duration of the others starts again.
        let pending = std::mem::take(&mut self.pending);
        for condition in options.enabled().filter(|one| one.scope == scope) {
            for (subject, value) in combine(condition, values) {
                if !holds(condition, options, value) {
                    continue;
                }
                let key = (condition.name.to_owned(), subject.to_owned());
                let summary = condition.summary.replace("{value}", &format!("{value:.0}"));
                let summary = summary.replace("{subject}", subject);
                let since = pending.get(&key).copied().unwrap_or(now.instant);
                if let Some((alert, last_held)) = self.firing.get_mut(&key) {
                    alert.summary = summary;
                    *last_held = now.instant;
                } else if has_passed(since, options.seconds(condition)) {
                    let alert = Alert {
                        name: condition.name.to_owned(),
                        severity: condition.severity,
                        subject: subject.to_owned(),
                        member: self.member.clone(),
                        summary,
                        remedy: condition.remedy.to_owned(),
                        since: now.date.clone(),
                    };
                    self.firing.insert(key, (alert.clone(), now.instant));
                    let state = State::Firing;
                    changes.push(Change { state, alert });
                } else {
                    self.pending.insert(key, since);
                }
            }
        }
        self.firing.retain(|_, (alert, last_held)| {
            // The first test keeps an alert whose condition holds now, even if `clear_seconds` is 0.
            let has_ended =
                *last_held != now.instant && has_passed(*last_held, options.clear_seconds);
            if has_ended {
                let (state, alert) = (State::Resolved, alert.clone());
                changes.push(Change { state, alert });
            }
            !has_ended
        });
        changes
    }
}

#[cfg(test)]
mod tests {
    // The tests rely on the default options. `database-down` holds at the value 0, and has a duration of 60 seconds.
    // `member-missing` holds at 0 and `logins-failing` above 500, both with 600 seconds. All three have the cluster's scope.
    // `clear_seconds` is 120.
    use super::*;

    /// Evaluates every ten seconds for an hour, and returns the second and the state of each change.
    fn run(
        mut tracker: Tracker,
        options: &Alerts,
        values: impl Fn(u64) -> Vec<(&'static str, &'static str, f64)>,
    ) -> Vec<(u64, State)> {
        let (start, mut changes) = (Instant::now(), Vec::new());
        for second in (0..3_600).step_by(10) {
            let measured = |(name, subject, value): (&str, &str, f64)| Measured {
                name: name.to_owned(),
                subject: subject.to_owned(),
                value,
            };
            let values: Vec<_> = values(second).into_iter().map(measured).collect();
            let now = Moment {
                instant: start + Duration::from_secs(second),
                date: String::new(),
            };
            let new = tracker.update(options, &values, &now);
            changes.extend(new.into_iter().map(|change| (second, change.state)));
        }
        changes
    }

    fn keeper() -> Tracker {
        Tracker::new(Scope::Cluster, None)
    }

    #[test]
    fn an_outage_at_three_members_is_one_alert_despite_short_recoveries() {
        let up = |second: u64| second >= 1_000 || second % 200 >= 100;
        let values = |second| vec![("database-down", "", f64::from(up(second))); 3];
        let changes = run(keeper(), &Alerts::default(), values);
        assert_eq!(changes, [(60, State::Firing), (1_010, State::Resolved)]);
    }

    #[test]
    fn the_restarts_of_a_rolling_upgrade_do_not_add_up() {
        let member = |second: u64| ["a", "b", "c"][(second / 400 % 3) as usize];
        let values = |second| vec![("member-missing", member(second), 0.0)];
        assert_eq!(run(keeper(), &Alerts::default(), values), []);
    }

    #[test]
    fn counts_of_members_are_added_and_options_apply() {
        let values = |_| vec![("logins-failing", "", 300.0); 2];
        let mut options = Alerts::default();
        assert_eq!(run(keeper(), &options, values), [(600, State::Firing)]);
        assert_eq!(run(Tracker::new(Scope::Member, None), &options, values), []);
        options.for_seconds.insert("logins-failing".to_owned(), 0);
        options.clear_seconds = 0;
        assert_eq!(run(keeper(), &options, values), [(0, State::Firing)]);
        options.thresholds.insert("logins-failing".to_owned(), 600);
        assert_eq!(run(keeper(), &options, values), []);
        options.thresholds.clear();
        options.disabled.push("logins-failing".to_owned());
        assert_eq!(run(keeper(), &options, values), []);
    }
}

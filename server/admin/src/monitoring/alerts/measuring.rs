//! Computes, from this member's metrics, the values that alert conditions compare with their thresholds.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use eider_base::metrics::conditions::{Condition, LIMIT_MAX, LIMIT_USED, Measure};
use eider_base::metrics::{Sample, Values};
use eider_config::Alerts;

use super::report::{LimitUse, Measured};

/// A member reports at most this many limits, and subjects (such as hosts or hooks) per condition. The worst are kept.
const SUBJECTS_MAX: usize = 100;

/// Readings of one counter, the oldest first.
type Readings = VecDeque<(Instant, f64)>;

/// Remembers the readings of counters for `alerts.window_seconds`, to compute their increase.
#[derive(Default)]
pub struct Meter(HashMap<(&'static str, String), Readings>);

/// Each sample of `part`, with the value of the sample of `whole` that has the same labels, if that is above 0.
fn pairs<'a>(values: &'a Values, part: &'a str, whole: &'a str) -> Vec<(&'a Sample, f64)> {
    let wholes = values.matching(whole, &[]).filter(|one| one.value > 0.0);
    let wholes: HashMap<_, _> = wholes.map(|one| (&one.labels, one.value)).collect();
    let pair = |part: &'a Sample| Some((part, *wholes.get(&part.labels)?));
    values.matching(part, &[]).filter_map(pair).collect()
}

impl Meter {
    /// The values of all enabled conditions.
    pub fn measure(&mut self, options: &Alerts, values: &Values, now: Instant) -> Vec<Measured> {
        let window = Duration::from_secs(options.window_seconds.into());
        let mut all = Vec::new();
        for condition in options.enabled() {
            let mut found = self.subjects(condition, values, now, window);
            found.retain(|(_, value)| value.is_finite());
            found.sort_by(|a, b| {
                if condition.trigger.is_low() {
                    a.1.total_cmp(&b.1)
                } else {
                    b.1.total_cmp(&a.1)
                }
            });
            found.truncate(SUBJECTS_MAX);
            all.extend(found.into_iter().map(|(subject, value)| Measured {
                name: condition.name.to_owned(),
                subject,
                value,
            }));
        }
        all
    }

    /// The value of a condition for each of its subjects. A condition without subjects has one value, with an empty subject.
    fn subjects(
        &mut self,
        condition: &Condition,
        values: &Values,
        now: Instant,
        window: Duration,
    ) -> Vec<(String, f64)> {
        let subject = |sample: &Sample| {
            let label = condition.by.and_then(|label| sample.label(label));
            label.unwrap_or_default().to_owned()
        };
        let mut increase = |counter: String, labels: &[(&str, &str)]| {
            // A counter with labels is absent until its first event.
            let value = values.get(&counter, labels).unwrap_or(0.0);
            let readings = self.0.entry((condition.name, counter)).or_default();
            readings.push_back((now, value));
            while readings.get(1).is_some_and(|(at, _)| now - *at >= window) {
                readings.pop_front();
            }
            value - readings[0].1
        };
        match condition.measure {
            Measure::Gauge(gauge) => {
                let samples = values.matching(gauge, &[]);
                samples.map(|one| (subject(one), one.value)).collect()
            }
            Measure::Percent { part, whole, cap } => {
                let percent = |(part, whole): (&Sample, f64)| {
                    let whole = whole.min(cap.unwrap_or(whole));
                    (subject(part), 100.0 * part.value / whole)
                };
                let pairs = pairs(values, part, whole);
                pairs.into_iter().map(percent).collect()
            }
            Measure::Increase { counter, only } => {
                vec![(String::new(), increase(counter.to_owned(), only.as_slice()))]
            }
            Measure::MeanMilliseconds(histogram) => {
                let sum = increase(format!("{histogram}_sum"), &[]);
                let count = increase(format!("{histogram}_count"), &[]);
                vec![(String::new(), 1_000.0 * sum / count)]
            }
        }
    }
}

/// The fullest limits of this member.
pub fn limits(values: &Values) -> Vec<LimitUse> {
    let usage = |(used, max): (&Sample, f64)| LimitUse {
        limit: used.label("limit").unwrap_or_default().to_owned(),
        member: values.member.clone(),
        used: used.value as u64,
        max: max as u64,
        percent: 100.0 * used.value / max,
    };
    let pairs = pairs(values, LIMIT_USED, LIMIT_MAX);
    let mut limits: Vec<_> = pairs.into_iter().map(usage).collect();
    limits.sort_by(|a, b| b.percent.total_cmp(&a.percent));
    limits.truncate(SUBJECTS_MAX);
    limits
}

#[cfg(test)]
mod tests {
    use eider_base::metrics::conditions::{CONDITIONS, named};
    use eider_base::metrics::describe;

    use super::*;

    fn value(meter: &mut Meter, name: &str, exposition: &str, now: Instant) -> Option<f64> {
        let all = meter.measure(&Alerts::default(), &Values::parse(None, exposition), now);
        let found = all.iter().find(|one| one.name == name);
        found.map(|one| one.value)
    }

    #[test]
    fn conditions_name_families_that_exist() {
        for condition in CONDITIONS {
            let (families, kind) = match condition.measure {
                Measure::Gauge(gauge) => (vec![gauge], "gauge"),
                Measure::Percent { part, whole, .. } => (vec![part, whole], "gauge"),
                Measure::Increase { counter, .. } => (vec![counter], "counter"),
                Measure::MeanMilliseconds(histogram) => (vec![histogram], "histogram"),
            };
            for name in families {
                let family = describe(name).expect(name);
                assert_eq!(family.kind, kind, "{name}");
                let has_subject = |label| family.labels.contains(&label);
                assert!(condition.by.is_none_or(has_subject), "{name}");
            }
        }
    }

    #[test]
    fn events_leave_the_window() {
        let (mut meter, start) = (Meter::default(), Instant::now());
        let mut mean = |second, sum: u32, count: u32| {
            let text =
                format!("eider_commit_seconds_sum {sum}\neider_commit_seconds_count {count}");
            let now = start + Duration::from_secs(second);
            value(&mut meter, "commits-slow", &text, now)
        };
        // The mean commit time in milliseconds within the default window of 300 seconds. Without commits there is none.
        assert_eq!(mean(0, 10, 10), None);
        assert_eq!(mean(100, 14, 12), Some(2_000.0));
        assert_eq!(mean(300, 14, 14), Some(1_000.0));
        assert_eq!(mean(400, 14, 14), Some(0.0));
        assert_eq!(mean(600, 14, 14), None);
    }

    #[test]
    fn certificates_that_are_renewed_in_time_raise_no_alert() {
        // The alert begins below 15% of a certificate's lifetime, of which at most 90 days count.
        let name = "certificate-expiring";
        let is_low = |days_left: u32, days: u32| {
            let (left, all) = (days_left * 86_400, days * 86_400);
            let text = format!(
                "eider_certificate_remaining_seconds{{host=\"h\"}} {left}\neider_certificate_lifetime_seconds{{host=\"h\"}} {all}"
            );
            let percent = value(&mut Meter::default(), name, &text, Instant::now());
            percent.unwrap() < f64::from(named(name).unwrap().trigger.threshold())
        };
        assert!(!is_low(2, 6) && !is_low(30, 90) && !is_low(29, 397));
        assert!(is_low(0, 6) && is_low(10, 90) && is_low(10, 397));
    }
}

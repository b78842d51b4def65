//! The `[alerts]` section: the recipients of alerts, and overrides for their thresholds and durations.

use std::collections::BTreeMap;

use eider_base::metrics::conditions;
use eider_base::metrics::conditions::{CONDITIONS, Condition, Measure, Trigger};

use crate::Config;
use crate::schema::section;
use crate::validate::Findings;

/// The number of recipients is limited, because each gets a separate message.
const RECIPIENTS_MAX: usize = 20;

section! {
    /// Alerts.
    pub struct Alerts {
        /// Accounts (bare JIDs) that get a message when an alert begins or ends. Alerts concern the whole server, so a host's
        /// `admins` get none unless they are listed here.
        pub recipients: Vec<String> = Vec::new(),
        /// Names of alerts that are turned off, for example `["component-disconnected"]`.
        pub disabled: Vec<String> = Vec::new(),
        /// Thresholds that replace the defaults, by the alert's name, for example `{ commits-slow = 500 }`.
        pub thresholds: BTreeMap<String, u32> = BTreeMap::new(),
        /// Seconds for which a condition must hold before its alert begins, by the alert's name, for example
        /// `{ member-missing = 120 }`. Alerts that are not named keep their defaults.
        pub for_seconds: BTreeMap<String, u32> = BTreeMap::new(),
        /// An alert ends when its condition has not held for this many seconds.
        #[option(range(0..=86_400))]
        pub clear_seconds: u32 = 120,
        /// Seconds over which events are counted and durations are averaged.
        pub window_seconds: u32 = 300,
        /// Seconds between two evaluations of the conditions.
        #[option(range(1..=300))]
        pub interval_seconds: u32 = 10,
    }
}

impl Alerts {
    /// The conditions that are not turned off.
    pub fn enabled(&self) -> impl Iterator<Item = &'static Condition> {
        let all = CONDITIONS.iter();
        all.filter(|condition| !self.disabled.iter().any(|name| name == condition.name))
    }

    /// The threshold of a condition.
    pub fn threshold(&self, condition: &Condition) -> u32 {
        let set = self.thresholds.get(condition.name).copied();
        set.unwrap_or(condition.trigger.threshold())
    }

    /// The seconds for which a condition must hold.
    pub fn seconds(&self, condition: &Condition) -> u32 {
        let set = self.for_seconds.get(condition.name).copied();
        set.unwrap_or(condition.seconds)
    }
}

pub(crate) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let alerts = &config.alerts;
    found.accounts("alerts.recipients", &alerts.recipients);
    if alerts.recipients.len() > RECIPIENTS_MAX {
        let what = format!("must not have more than {RECIPIENTS_MAX} entries");
        found.add("alerts.recipients", alerts.recipients.len(), what);
    }
    let shortest = u64::from(alerts.interval_seconds.min(300)) * 2;
    found.dependent_range(
        "alerts.window_seconds",
        alerts.window_seconds,
        shortest..=3_600,
    );
    for (name, &threshold) in &alerts.thresholds {
        let measure = conditions::named(name).map(|condition| condition.measure);
        if threshold > 100 && matches!(measure, Some(Measure::Percent { .. })) {
            let what = "is a percentage, so its threshold must be between 0 and 100";
            found.add("alerts.thresholds", name, what);
        }
    }
    let names = [
        ("alerts.disabled", Vec::from_iter(&alerts.disabled)),
        ("alerts.thresholds", alerts.thresholds.keys().collect()),
        ("alerts.for_seconds", alerts.for_seconds.keys().collect()),
    ];
    for (key, names) in names {
        for name in names {
            match conditions::named(name).map(|condition| condition.trigger) {
                Some(Trigger::On | Trigger::Off) if key == "alerts.thresholds" => {
                    found.add(key, name, "has no threshold; see alerts.for_seconds");
                }
                Some(_) => {}
                None => {
                    let all: Vec<_> = CONDITIONS.iter().map(|one| one.name).collect();
                    found.add(key, name, format!("is not one of: {}", all.join(", ")));
                }
            }
        }
    }
}

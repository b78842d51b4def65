//! Operations that read metrics and their history.

use std::collections::BTreeSet;

use eider_base::metrics::charts::{CHARTS, Chart, Group};
use eider_base::metrics::history::{COARSE, HOUR_SECONDS};
use eider_base::metrics::{Sample, Values, describe};

use super::{Context, Declaration, Entry, Operation};
use crate::monitoring::metrics::{History, MemberValues, MetricValue, cluster_values, history};
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] =
    &[Entry::of::<MetricValues>(), Entry::of::<MetricHistory>()];

inputs! {
    /// Lists the current metrics of each member.
    pub struct MetricValues {
        /// Only these metrics, for example `eider_sessions`; by default, all.
        #[serde(default)]
        pub names: Vec<String>,
    }

    /// Returns the values of charts over time, for up to 30 days.
    #[derive(Default)]
    pub struct MetricHistory {
        /// The names of the charts, for example `sessions`; by default, all.
        #[serde(default)]
        pub charts: Vec<String>,
        /// How far to go back; by default, one hour.
        #[schema(minimum = 1, maximum = 2592000)]
        pub seconds: Option<u32>,
        /// Only the values of this member, which may have left the cluster; by default, all members combined.
        pub member: Option<String>,
    }
}

impl Operation for MetricValues {
    type Output = Vec<MemberValues>;
    const DECLARATION: Declaration = Declaration::reads("metrics", "metric-list");

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        if let Some(name) = self.names.iter().find(|name| describe(name).is_none()) {
            let what = format!("there is no metric \"{name}\"");
            return Err(Failure::new(FailureKind::NotFound, what).hint("eider config metrics"));
        }
        let all = cluster_values(context).await?;
        let names = BTreeSet::from_iter(&self.names);
        let is_wanted = |sample: &Sample| {
            let mut suffixes = names
                .iter()
                .filter_map(|name| sample.name.strip_prefix(name.as_str()));
            self.names.is_empty()
                || suffixes.any(|suffix| ["", "_sum", "_count", "_bucket"].contains(&suffix))
        };
        let value = |sample: Sample| MetricValue {
            name: sample.name,
            labels: sample.labels.into_iter().collect(),
            value: sample.value,
        };
        let member = |values: Values| MemberValues {
            member: values.member,
            values: values
                .samples
                .into_iter()
                .filter(is_wanted)
                .map(value)
                .collect(),
        };
        Ok(all.into_iter().map(member).collect())
    }
}

impl Operation for MetricHistory {
    type Output = History;
    const DECLARATION: Declaration = Declaration::reads("metrics", "metric-history");

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let seconds = self.seconds.unwrap_or(HOUR_SECONDS);
        if !(1..=COARSE.kept_seconds).contains(&seconds) {
            let what = "the period must be between one second and 30 days";
            return Err(Failure::new(FailureKind::Usage, what));
        }
        let is_known = |name: &str| CHARTS.iter().any(|chart| chart.name == name);
        if let Some(name) = self.charts.iter().find(|name| !is_known(name)) {
            let names: Vec<_> = CHARTS.iter().map(|chart| chart.name).collect();
            let failure = Failure::new(
                FailureKind::NotFound,
                format!("there is no chart \"{name}\""),
            );
            return Err(failure.hint(format!("choose one of: {}", names.join(", "))));
        }
        let is_member = context.live()?.cluster.is_some();
        let is_wanted = |chart: &&Chart| {
            if self.charts.is_empty() {
                is_member || chart.group != Group::Cluster
            } else {
                self.charts.iter().any(|name| name == chart.name)
            }
        };
        let charts: Vec<&Chart> = CHARTS.iter().filter(is_wanted).collect();
        history(context, &charts, seconds, self.member.as_deref()).await
    }
}

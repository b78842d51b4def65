//! Metric families whose values are read again for each scrape. A value that is not set is absent, so labels disappear together
//! with their host or component.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;

type LabelSet = Vec<(&'static str, String)>;

/// A gauge or counter that a function passed to `Metrics::on_scrape` sets.
#[derive(Debug, Clone)]
pub struct Sampled {
    kind: MetricType,
    labels: &'static [&'static str],
    values: Arc<Mutex<BTreeMap<LabelSet, f64>>>,
}

impl Sampled {
    pub(super) fn new(kind: MetricType, labels: &'static [&'static str]) -> Self {
        Self {
            kind,
            labels,
            values: Arc::default(),
        }
    }

    /// Sets a value for the current scrape. `labels` are the values of the declared labels, in order.
    pub fn set(&self, labels: &[&str], value: f64) {
        // The encoder does not escape label values, and `Values` splits them at commas.
        let sanitised = labels
            .iter()
            .map(|text| text.replace(['"', '\\', '\n', ','], "_"));
        let labels = self.labels.iter().copied().zip(sanitised).collect();
        self.values.lock().insert(labels, value);
    }

    pub(super) fn clear(&self) {
        self.values.lock().clear();
    }

    /// Whole numbers are written without a fraction, as the other gauges and counters are.
    fn encode_value(&self, encoder: &mut MetricEncoder<'_>, value: f64) -> fmt::Result {
        match (&self.kind, value.fract() == 0.0) {
            (MetricType::Counter, true) => {
                encoder.encode_counter::<NoLabelSet, u64, f64>(&(value as u64), None)
            }
            (MetricType::Counter, false) => {
                encoder.encode_counter::<NoLabelSet, f64, f64>(&value, None)
            }
            (_, true) => encoder.encode_gauge(&(value as i64)),
            (_, false) => encoder.encode_gauge(&value),
        }
    }
}

impl EncodeMetric for Sampled {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for (labels, value) in self.values.lock().iter() {
            if labels.is_empty() {
                self.encode_value(&mut encoder, *value)?
            } else {
                self.encode_value(&mut encoder.encode_family(labels)?, *value)?
            }
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        self.kind
    }

    fn is_empty(&self) -> bool {
        self.values.lock().is_empty()
    }
}

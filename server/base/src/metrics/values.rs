//! A member's metrics as numbers. They are parsed from the exposition, so charts and alerts see exactly what Prometheus sees.

/// One line of the exposition.
#[derive(Debug, Clone, PartialEq)]
pub struct Sample {
    /// The exported name with its suffix: `eider_logins_total`, `eider_commit_seconds_sum`.
    pub name: String,
    /// The name and value of each label.
    pub labels: Vec<(String, String)>,
    /// Its value.
    pub value: f64,
}

impl Sample {
    /// The value of one label.
    pub fn label(&self, name: &str) -> Option<&str> {
        let found = self.labels.iter().find(|(label, _)| label == name);
        found.map(|(_, value)| value.as_str())
    }

    fn parse(line: &str) -> Option<Sample> {
        let (series, value) = line.rsplit_once(' ')?;
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        let pairs = labels.strip_suffix('}').unwrap_or_default().split(',');
        let labels = pairs.filter_map(|pair| {
            let (label, value) = pair.split_once('=')?;
            Some((label.to_owned(), value.trim_matches('"').to_owned()))
        });
        Some(Sample {
            name: name.to_owned(),
            labels: labels.collect(),
            value: value.parse().ok()?,
        })
    }
}

/// All values of one member at one moment.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Values {
    /// The member's id; `None` on a single server.
    pub member: Option<String>,
    /// Its values.
    pub samples: Vec<Sample>,
}

impl Values {
    /// Reads the text that `Metrics::render` returns.
    pub fn parse(member: Option<String>, exposition: &str) -> Values {
        let lines = exposition.lines().filter(|line| !line.starts_with('#'));
        Values {
            member,
            samples: lines.filter_map(Sample::parse).collect(),
        }
    }

    /// The samples that have this exported name and all of these labels.
    pub fn matching<'a>(
        &'a self,
        name: &'a str,
        labels: &'a [(&'a str, &'a str)],
    ) -> impl Iterator<Item = &'a Sample> {
        self.samples.iter().filter(move |sample| {
            sample.name == name
                && labels
                    .iter()
                    .all(|(label, value)| sample.label(label) == Some(*value))
        })
    }

    /// The sum of the [matching](Values::matching) samples, or `None` if there are none.
    pub fn get(&self, name: &str, labels: &[(&str, &str)]) -> Option<f64> {
        let values = self.matching(name, labels).map(|sample| sample.value);
        values.reduce(|sum, value| sum + value)
    }
}

//! Counts what a run has checked. A route without "must not" can hide a leak, and one without "must" a loss.

use super::*;

#[derive(Default)]
pub struct Tally {
    /// By the name of the route or the kind of grant, and indexed by `Verdict`.
    verdicts: BTreeMap<String, [usize; 3]>,
    pub kinds_taken: BTreeSet<&'static str>,
}

impl Tally {
    /// Counts the verdict on each value for one reading.
    pub fn count(&mut self, model: &Model, reader: Person, route: Route) {
        let counts = self.verdicts.entry(route.name()).or_default();
        for sighting in model.sightings(reader, route) {
            counts[model.expect(sighting) as usize] += 1;
        }
    }

    pub fn count_verdict(&mut self, name: &str, verdict: Verdict) {
        self.verdicts.entry(name.to_owned()).or_default()[verdict as usize] += 1;
    }

    pub fn print(&self) {
        println!("route or grant          must       may  must not");
        for (route, [must_not, may, must]) in &self.verdicts {
            println!("{route:<18}{must:>10}{may:>10}{must_not:>10}");
        }

        let mut missing = Vec::from_iter(KINDS.iter().map(|kind| kind.name));
        missing.retain(|name| !self.kinds_taken.contains(name));
        if !missing.is_empty() {
            println!("Kinds of step that were not taken: {}", missing.join(", "));
        }
    }
}

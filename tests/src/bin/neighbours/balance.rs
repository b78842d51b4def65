//! What members carry, and the rules that keep it even for every method that moves something.

/// How far a member's load may be from an even share.
pub const UNEVEN: f64 = 0.15;
/// From here a member pushes load away or draws it in. At the limit itself nothing could move.
const CALM: f64 = 0.10;

pub struct Balance {
    carried: Vec<f64>,
    even: f64,
}

impl Balance {
    pub fn of(loads: &[f64], homes: &[u8], members: usize) -> Self {
        let mut carried = vec![0.0; members];
        for (load, home) in loads.iter().zip(homes) {
            carried[usize::from(*home)] += load;
        }
        let even = carried.iter().sum::<f64>() / members as f64;
        Self { carried, even }
    }

    /// How far the worst member is from an even share, up or down.
    pub fn worst(&self) -> f64 {
        let off = |carried: &f64| (carried / self.even - 1.0).abs();
        self.carried.iter().map(off).fold(0.0, f64::max)
    }

    /// What speaks against a member, as a share of the mover's traffic. The first term is what
    /// chance alone sends there: without it the largest member would draw everybody.
    pub fn price(&self, member: usize) -> f64 {
        let part = self.carried[member] / self.even;
        part / self.carried.len() as f64 + 10.0 * (part - part.clamp(1.0 - CALM, 1.0 + CALM))
    }

    pub fn lightest(&self) -> usize {
        let order = |a: &usize, b: &usize| self.carried[*a].total_cmp(&self.carried[*b]);
        (0..self.carried.len()).min_by(order).unwrap_or_default()
    }

    pub fn allows(&self, load: f64, from: usize, to: usize) -> bool {
        self.carried[to] + load <= self.even * (1.0 + UNEVEN)
            && self.carried[from] - load >= self.even * (1.0 - UNEVEN)
    }

    pub fn shift(&mut self, load: f64, from: usize, to: usize) {
        self.carried[from] -= load;
        self.carried[to] += load;
    }
}

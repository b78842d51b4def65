//! Seeded chance, so that the same options give the same table.

/// The last step of `SplitMix64`; it also stands in for the keyed hash of names.
fn mix(mut value: u64) -> u64 {
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

pub fn hash(key: u64, value: u64) -> u64 {
    mix(mix(key.wrapping_add(1)) ^ value)
}

pub struct Random(u64);

impl Random {
    /// Each purpose has its own numbers: a change to one method leaves the others' figures alone.
    pub fn new(seed: u64, purpose: &str) -> Self {
        Self(purpose.bytes().map(u64::from).fold(seed, hash))
    }

    /// At least 0 and below 1.
    pub fn unit(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        (mix(self.0) >> 11) as f64 / (1u64 << 53) as f64
    }

    pub fn below(&mut self, end: usize) -> usize {
        (self.unit() * end as f64) as usize
    }

    /// Pareto's law between two bounds; the smaller `shape`, the heavier the tail.
    pub fn heavy(&mut self, least: f64, most: f64, shape: f64) -> f64 {
        let reach = 1.0 - (least / most).powf(shape);
        least / (1.0 - self.unit() * reach).powf(1.0 / shape)
    }

    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for at in 1..items.len() {
            items.swap(at, self.below(at + 1));
        }
    }
}

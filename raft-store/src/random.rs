//! Injectable randomness: from the operating system in production, and from a seed in tests and simulations.

use parking_lot::Mutex;

/// A source of random bytes. All code draws from this, so that a simulation can be reproduced from its seed.
pub trait Random: Send + Sync {
    fn fill(&self, bytes: &mut [u8]);

    /// A uniformly distributed number.
    fn u64(&self) -> u64 {
        let mut bytes = [0; 8];
        self.fill(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// A number below `limit`, or 0 if `limit` is 0. The modulo bias is under 2⁻³² for limits under 2³².
    fn below(&self, limit: u64) -> u64 {
        self.u64() % limit.max(1)
    }
}

/// A reproducible random stream. Streams with different names are independent, so an extra draw from one affects no other.
pub struct Seeded {
    stream: Mutex<blake3::OutputReader>,
}

impl Seeded {
    pub fn new(seed: u64, name: &str) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&seed.to_le_bytes());
        hasher.update(name.as_bytes());
        Self {
            stream: Mutex::new(hasher.finalize_xof()),
        }
    }
}

impl Random for Seeded {
    fn fill(&self, bytes: &mut [u8]) {
        self.stream.lock().fill(bytes);
    }
}

/// The operating system's randomness.
pub struct SystemRandom;

impl Random for SystemRandom {
    /// Panics if `getrandom` fails, which does not happen once Linux has booted.
    fn fill(&self, bytes: &mut [u8]) {
        let mut filled = 0;
        while filled < bytes.len() {
            let rest = &mut bytes[filled..];
            match rustix::rand::getrandom(rest, rustix::rand::GetRandomFlags::empty()) {
                Ok(count) => filled += count,
                Err(rustix::io::Errno::INTR) => {}
                Err(error) => panic!("cannot get random numbers from the system: {error}"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_is_its_seed_and_name() {
        let draw = |seed, name| Seeded::new(seed, name).u64();
        assert_eq!(draw(1, "disk"), draw(1, "disk"));
        assert_ne!(draw(1, "disk"), draw(2, "disk"));
        assert_ne!(draw(1, "disk"), draw(1, "net"));
        let stream = Seeded::new(1, "disk");
        assert_ne!(stream.u64(), stream.u64());
        assert!((0..100).all(|_| stream.below(3) < 3));
        assert_ne!(SystemRandom.u64(), SystemRandom.u64());
    }
}

//! RFC 9773: chooses the time at which a certificate is renewed.

/// A span of time, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    pub start: u64,
    pub end: u64,
}

impl Window {
    /// The default if the CA suggests no window: around the time at which a third of the lifetime is left.
    pub fn from_lifetime(begins: u64, ends: u64) -> Self {
        let life = ends.saturating_sub(begins);
        Window {
            start: ends - life * 3 / 8,
            end: ends - life / 3,
        }
    }

    /// The time at which to renew: `chosen`, if it is still in the window, or else a random one, which spreads the load on the CA
    /// (RFC 9773 §4.2).
    pub fn moment(self, chosen: Option<u64>, random: u64) -> u64 {
        let Window { start, end } = self;
        match chosen {
            Some(chosen) if (start..=end).contains(&chosen) => chosen,
            _ => start + random % end.saturating_sub(start).max(1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400;

    #[test]
    fn renewal_happens_with_a_third_of_the_lifetime_left() {
        for days in [6, 45, 64, 90] {
            let (begins, ends) = (1_000 * DAY, (1_000 + days) * DAY);
            let window = Window::from_lifetime(begins, ends);
            for random in [0, 1, u64::MAX / 3, u64::MAX] {
                let left = ends - window.moment(None, random);
                assert!(left * 3 >= days * DAY, "{days} days: {left} s are left");
                assert!(left * 2 < days * DAY, "{days} days: {left} s are left");
            }
        }
    }

    #[test]
    fn a_chosen_time_is_kept_while_it_is_in_the_window() {
        let window = Window {
            start: 100,
            end: 200,
        };
        assert_eq!(window.moment(Some(150), 7), 150);
        assert_eq!(window.moment(Some(250), 7), 107);
        assert_eq!(window.moment(Some(50), 7), 107);
        // An inverted window from the CA must not cause a panic.
        let turned = Window { start: 9, end: 3 };
        assert_eq!(turned.moment(None, 7), 9);
    }
}

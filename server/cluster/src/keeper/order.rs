//! The order in which runs try to become the keeper.

use raft_store::ids::Incarnation;

/// A member's version, ignoring any suffix after the numbers. The default sorts lowest, and means "not announced yet".
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(Vec<u64>);

impl Version {
    /// Parses a version such as `1.20.3`.
    pub fn parse(text: &str) -> Version {
        let numbers = text.split(|sign: char| !sign.is_ascii_digit());
        Version(numbers.map_while(|number| number.parse().ok()).collect())
    }
}

/// How many live runs try before `own`. The newest version comes first, so that the role does not return to an older version
/// during an upgrade. Within a version the most recently started run comes first, because it lives longest in a rolling restart.
pub fn before(own: Incarnation, live: &[(Version, Incarnation)]) -> u32 {
    let own = live.iter().find(|(_, run)| *run == own);
    live.iter().filter(|other| Some(*other) > own).count() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_by_newest_version_then_latest_start() {
        let order = |live: &[(&str, u64)]| {
            let live = live.iter();
            let live = live.map(|(version, run)| (Version::parse(version), Incarnation(*run)));
            let live: Vec<_> = live.collect();
            let before = live.iter().map(|(_, run)| before(*run, &live));
            before.collect::<Vec<_>>()
        };
        assert_eq!(
            order(&[("0.1.0", 5), ("0.1.0", 9), ("0.1.0", 7)]),
            [2, 0, 1]
        );
        assert_eq!(
            order(&[("0.9.1", 5), ("0.10.0", 3), ("0.9.1", 7)]),
            [2, 0, 1]
        );
        assert_eq!(
            order(&[("1.0.0", 5), ("1.0.0-rc.1", 8), ("", 9)]),
            [1, 0, 2]
        );
        assert_eq!(order(&[("0.1.0", 5)]), [0]);
    }
}

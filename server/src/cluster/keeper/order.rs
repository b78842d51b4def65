//! Who takes the accounts first, where nobody has them.

use raft_store::ids::Incarnation;

/// The version of a program, `0` as long as its member has not said it. What follows the numbers does not count.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(Vec<u64>);

impl Version {
    /// Of a text as `1.20.3`.
    pub fn parse(text: &str) -> Version {
        let numbers = text.split(|sign: char| !sign.is_ascii_digit());
        Version(numbers.map_while(|number| number.parse().ok()).collect())
    }
}

/// How many of the runs that live try before `own`. The newest version is the first, so that accounts do not go back to an
/// older one while members are updated; of that the run that began last: in a rolling restart it stays the longest.
pub fn before(own: Incarnation, live: &[(Version, Incarnation)]) -> u32 {
    let own = live.iter().find(|(_, run)| *run == own);
    live.iter().filter(|other| Some(*other) > own).count() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_version_is_first_and_of_that_the_last_run() {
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

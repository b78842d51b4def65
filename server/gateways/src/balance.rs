//! Distributes stanzas among a component's connections. Each stanza is hashed into a bucket, called a *share*, and each share is
//! assigned to one connection at a time.
//!
//! Stanzas that must stay in order are in the same share, so they keep their order when connections open and close.

use eider_config::{Balancing, ExternalComponent};
use eider_xmpp::jid::Jid;

/// The number of shares if connections are unlimited. It divides evenly among up to six connections.
const SHARES: u32 = 60;

/// How many shares there are.
pub fn shares(component: &ExternalComponent) -> u32 {
    match component.instances() {
        0 => SHARES,
        instances => instances,
    }
}

/// The share that a stanza falls into.
pub fn share(component: &ExternalComponent, from: &Jid, to: &Jid) -> u32 {
    let shares = shares(component);
    if shares == 1 {
        return 0;
    }
    let (from, to) = match component.balancing() {
        Balancing::Local | Balancing::Random => (from.bare_str(), to.bare_str()),
        Balancing::Source => (from.as_str(), ""),
        Balancing::Destination => ("", to.as_str()),
        Balancing::BareSource => (from.bare_str(), ""),
        Balancing::BareDestination => ("", to.bare_str()),
    };
    (hash([from.as_bytes(), to.as_bytes()]) % u64::from(shares)) as u32
}

/// FNV-1a with MurmurHash3's finaliser. Collisions give an attacker nothing, and the result is the same on every member.
fn hash(parts: [&[u8]; 2]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for part in parts {
        for byte in part.iter().chain(&[0xff]) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    for factor in [0xff51_afd7_ed55_8ccd_u64, 0xc4ce_b9fe_1a85_ec53] {
        hash = (hash ^ (hash >> 33)).wrapping_mul(factor);
    }
    hash ^ (hash >> 33)
}

/// An open connection that can be assigned shares.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidate {
    pub key: u64,
    /// Its index, if the component is configured with a fixed number of `instances`.
    pub number: u32,
    /// Whether its socket is on this server, rather than forwarded by another cluster member.
    pub is_local: bool,
}

/// Which connection has each share.
#[derive(Default)]
pub struct Assignment {
    /// The connections among which `owners` is divided.
    connection_keys: Vec<u64>,
    owners: Vec<Option<u64>>,
}

impl Assignment {
    /// The key of each share's current connection. `None` if the share has none, so that its stanzas wait.
    pub fn owners(&mut self, component: &ExternalComponent, all: &[Candidate]) -> &[Option<u64>] {
        if component.instances() > 0 {
            let owner = |share| {
                all.iter()
                    .find(|one| one.number == share)
                    .map(|one| one.key)
            };
            self.connection_keys.clear();
            self.owners.clear();
            self.owners.extend((0..component.instances()).map(owner));
            return &self.owners;
        }
        let local_only =
            component.balancing() == Balancing::Local && all.iter().any(|one| one.is_local);
        let eligible = all.iter().filter(|one| one.is_local || !local_only);
        let eligible: Vec<u64> = eligible.map(|one| one.key).collect();
        if eligible != self.connection_keys || eligible.is_empty() {
            self.connection_keys = eligible;
            self.divide();
        }
        &self.owners
    }

    /// Gives all connections the same number of shares, or one more, and moves as few shares as that takes.
    fn divide(&mut self) {
        let (connection_keys, owners) = (&self.connection_keys, &mut self.owners);
        owners.resize(SHARES as usize, None);
        let count = |owners: &[Option<u64>], key: u64| {
            owners.iter().filter(|owner| **owner == Some(key)).count()
        };
        // If the shares do not divide evenly, the connections that have most keep the extra ones.
        let mut keys = connection_keys.clone();
        keys.sort_by_key(|key| std::cmp::Reverse(count(owners, *key)));
        let quota = |at: usize| (SHARES as usize + keys.len() - 1 - at) / keys.len();
        let mut remaining: Vec<usize> = (0..keys.len()).map(quota).collect();
        for owner in owners.iter_mut() {
            match keys.iter().position(|key| Some(*key) == *owner) {
                Some(at) if remaining[at] > 0 => remaining[at] -= 1,
                _ => *owner = None,
            }
        }
        let takers = keys.iter().zip(remaining);
        let mut takers = takers.flat_map(|(key, remaining)| std::iter::repeat_n(*key, remaining));
        for owner in owners.iter_mut().filter(|owner| owner.is_none()) {
            *owner = takers.next();
        }
    }
}

/// Returns a new connection's number, and the key of the connection that it replaces, if any. `last_read` returns when a
/// connection last sent something.
pub fn assign_number<T: Ord>(
    component: &ExternalComponent,
    all: &[Candidate],
    last_read: impl Fn(&Candidate) -> T,
) -> (u32, Option<u64>) {
    if component.instances() == 0 {
        return (0, None);
    }
    let is_free = |number: &u32| all.iter().all(|one| one.number != *number);
    if let Some(free) = (0..component.instances()).find(is_free) {
        return (free, None);
    }
    // Replace the connection that has been silent longest. It has probably died unnoticed.
    let silent = all.iter().min_by_key(|one| last_read(one));
    silent.map_or((0, None), |one| (one.number, Some(one.key)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn component(balancing: Balancing, instances: u32) -> ExternalComponent {
        ExternalComponent {
            balancing: Some(balancing),
            instances: Some(instances),
            ..ExternalComponent::default()
        }
    }

    fn candidates(keys: impl IntoIterator<Item = u64>) -> Vec<Candidate> {
        let candidate = |key| Candidate {
            key,
            number: key as u32,
            is_local: key % 2 == 0,
        };
        keys.into_iter().map(candidate).collect()
    }

    fn chosen(component: &ExternalComponent, share: u32, all: &[Candidate]) -> Option<u64> {
        Assignment::default().owners(component, all)[share as usize]
    }

    fn jid(text: &str) -> Jid {
        Jid::parse(text).expect("an address")
    }

    #[test]
    fn each_mode_hashes_the_documented_addresses() {
        let all = candidates(0..8);
        let same_connection = |balancing, others: [&str; 2], is_source: bool| {
            let component = component(balancing, 0);
            let connection_for = |address: &str| {
                let (from, to) = if is_source {
                    (address, "b@irc.example")
                } else {
                    ("b@example/x", address)
                };
                chosen(&component, share(&component, &jid(from), &jid(to)), &all)
            };
            connection_for(others[0]) == connection_for(others[1])
        };
        // Among 50 pairs, some get different connections unless the balancing mode keeps them together.
        let always_same_connection = |balancing, is_source, bare: bool| {
            (0..50).all(|n| {
                let (one, other) = if bare {
                    (format!("a{n}@c.example/1"), format!("a{n}@c.example/2"))
                } else {
                    (format!("a{n}@c.example/1"), format!("z{n}@c.example/1"))
                };
                same_connection(balancing, [&one, &other], is_source)
            })
        };
        // Whether two resources of one account, and two accounts, always share a connection: [as senders, as recipients].
        for (balancing, resources, people) in [
            (Balancing::Random, [true, true], [false, false]),
            (Balancing::Local, [true, true], [false, false]),
            (Balancing::Source, [false, true], [false, true]),
            (Balancing::Destination, [true, false], [true, false]),
            (Balancing::BareSource, [true, true], [false, true]),
            (Balancing::BareDestination, [true, true], [true, false]),
        ] {
            for (at, is_source) in [true, false].into_iter().enumerate() {
                let found = (
                    always_same_connection(balancing, is_source, true),
                    always_same_connection(balancing, is_source, false),
                );
                assert_eq!(
                    found,
                    (resources[at], people[at]),
                    "{balancing}, {is_source}"
                );
            }
        }
    }

    #[test]
    fn others_take_over_unless_the_number_is_fixed() {
        let any = component(Balancing::Random, 0);
        let (all, fewer) = (candidates(1..=3), candidates([1, 3]));
        let mut assignment = Assignment::default();
        let before = assignment.owners(&any, &all).to_vec();
        for (before, now) in before.iter().zip(assignment.owners(&any, &fewer)) {
            match before {
                Some(2) => assert!(matches!(now, Some(1 | 3))),
                same => assert_eq!(now, same, "only what the second had moves"),
            }
        }
        assert_eq!(assignment.owners(&any, &[]), [None; SHARES as usize]);
        let local = component(Balancing::Local, 0);
        for share in 0..shares(&local) {
            assert_eq!(chosen(&local, share, &all), Some(2), "the only one here");
            assert!(chosen(&local, share, &fewer).is_some(), "else any");
        }
        let fixed = component(Balancing::Random, 4);
        assert_eq!(chosen(&fixed, 3, &fewer), Some(3));
        assert_eq!(chosen(&fixed, 2, &fewer), None, "it waits");
    }

    #[test]
    fn shares_are_divided_evenly() {
        let any = component(Balancing::Random, 0);
        let mut assignment = Assignment::default();
        for connections in (1..=20).chain((1..20).rev()) {
            let owners = assignment.owners(&any, &candidates(0..connections));
            for key in 0..connections {
                let owned = owners.iter().filter(|owner| **owner == Some(key)).count() as u64;
                let even = u64::from(SHARES) / connections;
                assert!(
                    owned == even || owned == even + 1,
                    "{owned} with {connections}"
                );
            }
            assert!(owners.iter().all(Option::is_some));
        }
    }

    #[test]
    fn a_new_connection_gets_a_free_number_or_replaces_the_longest_silent() {
        let one = component(Balancing::Local, 1);
        assert_eq!(assign_number(&one, &[], |_| 0), (0, None));
        assert_eq!(assign_number(&one, &candidates([0]), |_| 0), (0, Some(0)));
        let three = component(Balancing::Local, 3);
        assert_eq!(assign_number(&three, &candidates([0, 2]), |_| 0), (1, None));
        let last_read = |one: &Candidate| if one.key == 1 { 5 } else { 9 };
        assert_eq!(
            assign_number(&three, &candidates(0..3), last_read),
            (1, Some(1))
        );
        let any = component(Balancing::Local, 0);
        assert_eq!(assign_number(&any, &candidates(0..3), last_read), (0, None));
    }
}

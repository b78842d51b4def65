//! Reports which peers are running. Events derive from the replicated state, so they follow log order on all members.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::ids::{Incarnation, MemberId};
use crate::raft::machine::Machine;
use crate::state::Members;

/// A change in another member's status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Peer {
    /// A run of the member has registered.
    Up {
        member: MemberId,
        incarnation: Incarnation,
        /// The addresses that it advertises.
        addresses: Vec<String>,
    },
    /// The run is dead: its lease expired, the member restarted, or the member was removed.
    Gone {
        member: MemberId,
        incarnation: Incarnation,
    },
}

/// Reports status changes of all other members, starting with those that are up.
pub struct PeerWatch {
    machine: Machine,
    own: MemberId,
    seen: Arc<Members>,
    up: BTreeMap<MemberId, Incarnation>,
    waiting: VecDeque<Peer>,
}

impl PeerWatch {
    pub(crate) fn new(machine: Machine, own: MemberId) -> Self {
        Self {
            machine,
            own,
            seen: Arc::default(),
            up: BTreeMap::new(),
            waiting: VecDeque::new(),
        }
    }

    /// Returns the next event, or `None` once the store has closed. Runs that started and ended between two calls are
    /// not reported. Cancel-safe.
    pub async fn next(&mut self) -> Option<Peer> {
        while self.waiting.is_empty() {
            self.seen = self.machine.wait_members(&self.seen).await?;
            let events = changes(&mut self.up, &self.seen, self.own);
            self.waiting.extend(events);
        }
        self.waiting.pop_front()
    }
}

/// Updates `up` from `rows` and returns the changes, with `Gone` events first.
fn changes(up: &mut BTreeMap<MemberId, Incarnation>, rows: &Members, own: MemberId) -> Vec<Peer> {
    let live = |member: MemberId| rows.get(member).filter(|row| row.live);
    let mut events = Vec::new();
    up.retain(|&member, &mut incarnation| {
        let same = live(member).is_some_and(|row| row.incarnation == incarnation);
        if !same {
            events.push(Peer::Gone {
                member,
                incarnation,
            });
        }
        same
    });
    for (member, row) in rows.iter().filter(|(id, row)| *id != own && row.live) {
        if up.insert(member, row.incarnation).is_none() {
            events.push(Peer::Up {
                member,
                incarnation: row.incarnation,
                addresses: row.info.addresses.clone(),
            });
        }
    }
    events
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{EntryBody, InternalCommand, MemberInfo, Registration};
    use crate::ids::BootNonce;
    use crate::limits::Limits;
    use crate::state::State;

    const OWN: MemberId = MemberId(1);
    const OTHER: MemberId = MemberId(2);

    fn register(member: MemberId, latest: Option<u64>, nonce: u64) -> InternalCommand {
        InternalCommand::Register(Registration {
            member,
            nonce: BootNonce(nonce),
            latest: latest.map(Incarnation),
            info: MemberInfo {
                addresses: vec![format!("host-{nonce}:7")],
                ..MemberInfo::default()
            },
        })
    }

    #[test]
    fn runs_come_and_go() {
        let mut state = State::new(Limits::format_1());
        let mut up = BTreeMap::new();
        let mut index = 0;
        let mut events = |command| {
            index += 1;
            let body = EntryBody {
                proposals: Vec::new(),
                command: Some(command),
            };
            state.apply(index, &body).expect("it is next");
            changes(&mut up, state.members(), OWN)
        };
        let up = |incarnation, nonce| Peer::Up {
            member: OTHER,
            incarnation: Incarnation(incarnation),
            addresses: vec![format!("host-{nonce}:7")],
        };
        let gone = |incarnation| Peer::Gone {
            member: OTHER,
            incarnation: Incarnation(incarnation),
        };
        // Each call applies one entry, from index 1 on. A run's incarnation is the index of the entry that registered it.
        assert_eq!(events(register(OWN, None, 8)), []);
        assert_eq!(events(register(OTHER, None, 9)), [up(2, 9)]);
        assert_eq!(events(register(OTHER, Some(2), 10)), [gone(2), up(3, 10)]);
        assert_eq!(events(InternalCommand::Dead(Incarnation(3))), [gone(3)]);
        assert_eq!(events(InternalCommand::Dead(Incarnation(3))), []);
        assert_eq!(events(register(OTHER, Some(3), 11)), [up(6, 11)]);
        assert_eq!(events(InternalCommand::Remove(OTHER)), [gone(6)]);
    }
}

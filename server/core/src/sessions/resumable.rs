//! XEP-0198 §5: the sessions that clients can resume, by resumption id.

use std::collections::HashMap;
use std::sync::Arc;

use eider_base::sealed_ids::{ID_LEN, SealedIds};
use eider_storage::{Timestamp, short_digest};
use parking_lot::Mutex;
use smallvec::SmallVec;

use crate::sessions::SessionHandle;

/// A session, as encoded in a resumption id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Resumable {
    /// The [`jid_digest`] of the session's full JID.
    pub jid: u64,
    /// When stream management began.
    pub since: Timestamp,
}

/// A session and its predecessors, newest first. Each began on a stream that failed to resume the next one in the list. The
/// messages of any of them may be resent, because the client may have received no acknowledgement since.
pub type Lineage = SmallVec<Resumable, 1>;

/// The most sessions in a lineage. Beyond this, the oldest is dropped.
const LINEAGE_MAX: usize = 4;

/// A 64-bit digest of a full JID.
pub fn jid_digest(full: &str) -> u64 {
    short_digest(full)
}

/// The sessions with stream management, by id. An id encodes the session's lineage, which therefore outlives the session. Ids are
/// security-relevant (XEP-0198 §9): they have at least 128 unguessable bits, and are valid only for their account.
pub struct Resumables {
    sessions: Mutex<HashMap<String, Arc<SessionHandle>>>,
    ids: SealedIds,
}

impl Resumables {
    /// Creates an empty registry. `ids` encodes and decodes the ids.
    pub fn new(ids: SealedIds) -> Resumables {
        Resumables {
            sessions: Mutex::default(),
            ids,
        }
    }

    /// Gives a session its id; `failed` is the lineage that its stream has failed to resume.
    pub fn register(
        &self,
        handle: &Arc<SessionHandle>,
        now: Timestamp,
        failed: &[Resumable],
    ) -> String {
        let mut own = Resumable {
            jid: jid_digest(handle.full.as_str()),
            since: now,
        };
        let sealed_predecessors: String = predecessors(failed)
            .iter()
            .map(|session| self.seal(session))
            .collect();
        let mut sessions = self.sessions.lock();
        loop {
            let id = self.seal(&own) + &sealed_predecessors;
            if !sessions.contains_key(&id) {
                sessions.insert(id.clone(), handle.clone());
                return id;
            }
            // The id is taken: the same JID began in the same microsecond. A later time gives another id.
            own.since.0 += 1;
        }
    }

    fn seal(&self, session: &Resumable) -> String {
        self.ids.seal(session.jid, session.since.0.cast_unsigned())
    }

    /// Decodes a resumption id. A forged id yields an empty list, or sessions that never existed.
    pub fn read(&self, id: &str) -> Lineage {
        let blocks = id.as_bytes().chunks(ID_LEN).take(LINEAGE_MAX);
        let sealed = blocks.filter_map(|block| std::str::from_utf8(block).ok());
        sealed
            .filter_map(|block| self.ids.open(block))
            .map(|(jid, since)| Resumable {
                jid,
                since: Timestamp(since.cast_signed()),
            })
            .collect()
    }

    /// Registers a restored session under its previous id.
    pub fn restore(&self, id: String, handle: &Arc<SessionHandle>) {
        self.sessions.lock().insert(id, handle.clone());
    }

    /// The session with this id, if it belongs to `account`.
    pub fn find(&self, id: &str, account: &str) -> Option<Arc<SessionHandle>> {
        let sessions = self.sessions.lock();
        sessions
            .get(id)
            .filter(|handle| handle.bare.as_str() == account)
            .cloned()
    }

    pub fn all(&self) -> HashMap<String, Arc<SessionHandle>> {
        self.sessions.lock().clone()
    }

    /// Removes a session that has ended.
    pub fn remove(&self, id: &str) {
        self.sessions.lock().remove(id);
    }

    /// Removes a session by its key, and returns it as its id encodes it. This is for a session whose task has panicked and lost
    /// the id. It scans all sessions.
    pub fn remove_session(&self, key: u64) -> Option<Resumable> {
        let mut sessions = self.sessions.lock();
        let mut ids = sessions.iter().filter(|(_, handle)| handle.key == key);
        let id = ids.next()?.0.clone();
        sessions.remove(&id);
        self.read(&id).first().copied()
    }
}

/// The predecessors to encode in a new session's id. Of several with the same JID, only the earliest is kept.
fn predecessors(failed: &[Resumable]) -> Lineage {
    let mut before = Lineage::new();
    for session in failed {
        match before.iter_mut().find(|known| known.jid == session.jid) {
            Some(known) => known.since = known.since.min(session.since),
            None => before.push(*session),
        }
    }
    before.truncate(LINEAGE_MAX - 1);
    before
}

#[cfg(test)]
mod tests {
    use eider_base::sealed_ids::KEY_LEN_BYTES;

    use super::*;

    fn handle(full: &str) -> Arc<SessionHandle> {
        let full = full.parse().expect("a full JID");
        Arc::new(SessionHandle::new(
            full,
            None,
            None,
            eider_base::clock::now(),
            1,
        ))
    }

    fn session(full: &str, since: i64) -> Resumable {
        Resumable {
            jid: jid_digest(full),
            since: Timestamp(since),
        }
    }

    #[test]
    fn an_id_encodes_its_session_and_its_predecessors() {
        let resumables = Resumables::new(SealedIds::new(&[7; KEY_LEN_BYTES]));
        let mut lineage = Lineage::new();
        for (since, full) in [(10, "a@h/1"), (20, "a@h/1"), (30, "a@h/1"), (40, "a@h/2")] {
            let id = resumables.register(&handle(full), Timestamp(since), &lineage);
            lineage = resumables.read(&id);
        }
        let expected = [session("a@h/2", 40), session("a@h/1", 10)];
        assert_eq!(lineage.as_slice(), expected);
    }

    #[test]
    fn a_lineage_and_so_an_id_is_bounded() {
        let resumables = Resumables::new(SealedIds::new(&[7; KEY_LEN_BYTES]));
        let mut lineage = Lineage::new();
        for since in 0..10 {
            let full = format!("a@h/{since}");
            let id = resumables.register(&handle(&full), Timestamp(since), &lineage);
            assert!(id.len() <= LINEAGE_MAX * ID_LEN);
            lineage = resumables.read(&id);
        }
        assert_eq!(lineage.first(), Some(&session("a@h/9", 9)));
        assert_eq!(lineage.len(), LINEAGE_MAX);
    }

    #[test]
    fn two_sessions_never_have_one_id() {
        let resumables = Resumables::new(SealedIds::new(&[7; KEY_LEN_BYTES]));
        let ids = [(); 2].map(|()| resumables.register(&handle("a@h/1"), Timestamp(1), &[]));
        assert_ne!(ids[0], ids[1]);
    }

    #[test]
    fn a_malformed_id_decodes_to_a_bounded_lineage() {
        let resumables = Resumables::new(SealedIds::new(&[7; KEY_LEN_BYTES]));
        for id in ["", "x", "ä", &"ä".repeat(50), &"A".repeat(4_000)] {
            assert!(resumables.read(id).len() <= LINEAGE_MAX, "{id}");
        }
    }
}

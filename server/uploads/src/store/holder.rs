//! Decides whether this server may delete files. Only the store's *holder* may, so that a test copy of a database deletes nothing
//! that the original still needs.
//!
//! A file beside the marker names the holder by its database's [`Location`]. A physical clone has the same location, so the file
//! also has a *claim*: a random token that the holder keeps replacing, in its database and then in the store. A restart or a
//! failover finds the store's token in the database. A clone does not, and sees it change. After the restore of a snapshot, it no
//! longer changes, and the claim expires.

use std::time::Duration;

use eider_storage::{Location, Storage};
use tokio::time::Instant;

use super::{BlobStore, Error, new_id, owner};

/// The database entry with the store's token before and after the last renewal, on one line each.
const TOKENS_KEY: &str = "uploads_claim";
/// The database entry with the location from which this database was copied or has moved, until the next renewal.
const PREDECESSOR_KEY: &str = "uploads_predecessor";
const RENEWAL_INTERVAL: Duration = Duration::from_secs(60);
/// A claim has expired if its token has not changed for this long.
const EXPIRY: Duration = Duration::from_secs(180);

/// The right to delete files in a store. Ask for a new one for each piece of work.
pub struct Permit<'a> {
    store: &'a dyn BlobStore,
}

impl<'a> Permit<'a> {
    pub fn store(&self) -> &'a dyn BlobStore {
        self.store
    }
}

/// Why this server may not delete files.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the upload store is held by a database in another location ({0})")]
    Elsewhere(Location),
    #[error("the upload store is claimed by a newer state or a clone of this database")]
    Claimed,
}

/// The content of the holder's file.
struct Record {
    token: String,
    location: Location,
}

/// What the store and the database say about the holder.
struct Evidence {
    /// `None` if no holder has been recorded.
    record: Option<Record>,
    /// Whether the database has issued the record's token.
    has_token: bool,
    here: Location,
    predecessor: Option<Location>,
}

async fn file_name(storage: &dyn Storage) -> Result<String, Error> {
    let marker = owner::marker(storage).await?;
    let marker = marker.ok_or(Error::Unmarked)?;
    Ok(format!("{marker}.holder"))
}

async fn read_text(storage: &dyn Storage, key: &str) -> Result<Option<String>, Error> {
    let value = storage.meta_get(key).await?;
    Ok(value.map(|value| String::from_utf8_lossy(&value).into_owned()))
}

impl Evidence {
    async fn read(store: &dyn BlobStore, storage: &dyn Storage) -> Result<Evidence, Error> {
        // A renewal writes in the opposite order, so the database knows the token even if a renewal is under way.
        let name = file_name(storage).await?;
        let note = store.read_note(&name).await;
        let note = note.map_err(|error| Error::Store(store.place(), error))?;
        let tokens = read_text(storage, TOKENS_KEY).await?.unwrap_or_default();

        let record = note.as_deref().map(Record::parse);
        let has_token = record
            .as_ref()
            .is_some_and(|record| tokens.lines().any(|token| token == record.token));
        Ok(Evidence {
            record,
            has_token,
            here: storage.location().await?,
            predecessor: read_text(storage, PREDECESSOR_KEY).await?.map(Location),
        })
    }

    /// Records this database as the holder, with a new token.
    async fn renew(&self, store: &dyn BlobStore, storage: &dyn Storage) -> Result<(), Error> {
        let token = new_id();
        // The old token counts until the store has the new one, but only if it is this database's own.
        let tokens = match &self.record {
            Some(old) if self.has_token => format!("{}\n{token}", old.token),
            _ => token.clone(),
        };
        storage.meta_set(TOKENS_KEY, tokens.as_bytes()).await?;

        let name = file_name(storage).await?;
        let note = format!("{token}\n{}\n", self.here);
        let written = store.write_note(&name, &note).await;
        written.map_err(|error| Error::Store(store.place(), error))?;
        if self.predecessor.is_some() {
            storage.meta_remove(PREDECESSOR_KEY).await?;
        }
        Ok(())
    }
}

impl Record {
    fn parse(note: &str) -> Record {
        let mut lines = note.lines();
        Record {
            token: lines.next().unwrap_or_default().to_owned(),
            location: Location(lines.next().unwrap_or("unknown").to_owned()),
        }
    }
}

/// Decides for a process that does not renew the claim, such as a command.
pub(super) async fn permit<'a>(
    store: &'a dyn BlobStore,
    storage: &dyn Storage,
    is_private: bool,
) -> Result<Permit<'a>, Error> {
    let evidence = Evidence::read(store, storage).await?;
    Claim::default().decide(&evidence, is_private, Instant::now())?;
    Ok(Permit { store })
}

/// Makes this database the holder, whichever was before.
pub(super) async fn adopt(store: &dyn BlobStore, storage: &dyn Storage) -> Result<(), Error> {
    let evidence = Evidence::read(store, storage).await?;
    evidence.renew(store, storage).await
}

/// Lets a new copy of a database succeed its `source` as the holder, unless the source renews its claim first.
///
/// # Errors
/// If the database cannot be written.
pub async fn succeed(copy: &dyn Storage, source: &Location) -> Result<(), eider_storage::Error> {
    copy.meta_set(PREDECESSOR_KEY, source.0.as_bytes()).await
}

/// Lets every cluster member follow its database to a new location, as after `pg_upgrade`, so that the keeper may change
/// meanwhile.
#[derive(Default)]
pub(super) struct Witness {
    /// Whether this process has seen its database hold the store, and no foreign token since.
    was_held: bool,
}

impl Witness {
    /// If the database has moved under this process, records that it succeeds its former location.
    pub(super) async fn observe(
        &mut self,
        store: &dyn BlobStore,
        storage: &dyn Storage,
    ) -> Result<(), Error> {
        let evidence = Evidence::read(store, storage).await?;
        if let Some(former) = self.former_location(&evidence) {
            succeed(storage, former).await?;
        }
        Ok(())
    }

    fn former_location<'a>(&mut self, evidence: &'a Evidence) -> Option<&'a Location> {
        let Some(Record { location, .. }) = &evidence.record else {
            self.was_held = true;
            return None;
        };
        let is_here = evidence.here.matches(location);
        self.was_held = evidence.has_token && (is_here || self.was_held);

        let is_recorded = is_here || evidence.predecessor.as_ref() == Some(location);
        (self.was_held && !is_recorded).then_some(location)
    }
}

/// What the one process that renews the claim remembers. In a cluster, that is the keeper.
#[derive(Default)]
pub struct Claim {
    /// The location with which this process has last held the store. It follows its database to a new one, as after `pg_upgrade`.
    held_as: Option<Location>,
    renewed_at: Option<Instant>,
    /// The foreign token that was seen last, and since when.
    foreign: Option<(String, Instant)>,
    /// Whether this process has never held the store, and has seen another renew the claim. It then leaves an expired claim
    /// alone, because the other server may only be stopped for a while.
    has_rival: bool,
}

impl Claim {
    /// Decides, and renews the claim if that is due.
    pub(super) async fn hold<'a>(
        &mut self,
        store: &'a dyn BlobStore,
        storage: &dyn Storage,
        is_private: bool,
    ) -> Result<Permit<'a>, Error> {
        let evidence = Evidence::read(store, storage).await?;
        let now = Instant::now();
        self.decide(&evidence, is_private, now)?;

        let is_recorded = evidence.has_token && self.held_as.as_ref() == Some(&evidence.here);
        // No clone can share a private store, so one renewal after the start is enough there.
        let is_fresh = self
            .renewed_at
            .is_some_and(|at| is_private || now - at < RENEWAL_INTERVAL);
        if !(is_recorded && is_fresh) {
            match evidence.renew(store, storage).await {
                Ok(()) => {
                    self.held_as = Some(evidence.here.clone());
                    self.renewed_at = Some(now);
                }
                // On a full disk, files must still be deleted.
                Err(error) => tracing::warn!(%error, "cannot renew the claim on the upload store"),
            }
        }
        Ok(Permit { store })
    }

    /// A *private* store is a part of an SQLite database's directory, so that each copy of that directory has its own.
    fn decide(
        &mut self,
        evidence: &Evidence,
        is_private: bool,
        now: Instant,
    ) -> Result<(), Refusal> {
        let Some(Record { token, location }) = &evidence.record else {
            return Ok(());
        };
        let is_here = evidence.here.matches(location);
        let was_here = evidence.predecessor.as_ref() == Some(location)
            || self.held_as.as_ref() == Some(location);
        if (is_private && location.is_sqlite()) || (evidence.has_token && (is_here || was_here)) {
            self.foreign = None;
            self.has_rival = false;
            return Ok(());
        }
        if !is_here {
            return Err(Refusal::Elsewhere(location.clone()));
        }

        let since = match self.foreign.take() {
            Some((seen, since)) if seen == *token => since,
            Some(_) => {
                self.has_rival |= self.held_as.is_none();
                now
            }
            None => now,
        };
        self.foreign = Some((token.clone(), since));
        if self.has_rival || now - since < EXPIRY {
            return Err(Refusal::Claimed);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: &str = "postgres 7 eider";
    const THERE: &str = "postgres 8 eider";

    fn at(text: &str) -> Location {
        Location(text.to_owned())
    }

    /// The database at `HERE` has issued only the token `own`.
    fn recorded(token: &str, location: &str) -> Evidence {
        Evidence {
            record: Some(Record::parse(&format!("{token}\n{location}\n"))),
            has_token: token == "own",
            here: at(HERE),
            predecessor: None,
        }
    }

    fn decide(evidence: &Evidence) -> Result<(), Refusal> {
        Claim::default().decide(evidence, false, Instant::now())
    }

    #[test]
    fn the_holder_has_the_location_and_the_token() {
        assert_eq!(decide(&recorded("own", HERE)), Ok(()));
        assert_eq!(decide(&recorded("newer", HERE)), Err(Refusal::Claimed));
        let elsewhere = Err(Refusal::Elsewhere(at(THERE)));
        assert_eq!(decide(&recorded("own", THERE)), elsewhere);

        let hidden = "postgres 0 eider";
        assert_eq!(decide(&recorded("own", hidden)), Ok(()));
        assert_eq!(decide(&recorded("newer", hidden)), Err(Refusal::Claimed));
    }

    #[test]
    fn a_copy_succeeds_its_source_unless_that_has_run_since() {
        for (token, succeeds) in [("own", true), ("newer", false)] {
            let mut evidence = recorded(token, THERE);
            evidence.predecessor = Some(at(THERE));
            assert_eq!(decide(&evidence).is_ok(), succeeds, "{token}");
        }
    }

    #[test]
    fn a_running_holder_follows_its_database_to_a_new_location() {
        let mut claim = Claim {
            held_as: Some(at(THERE)),
            ..Claim::default()
        };
        let evidence = recorded("own", THERE);
        assert_eq!(claim.decide(&evidence, false, Instant::now()), Ok(()));
    }

    #[test]
    fn only_a_member_that_has_seen_the_store_held_vouches_for_a_new_location() {
        let moved = recorded("own", THERE);
        let mut witness = Witness::default();
        assert_eq!(witness.former_location(&moved), None);

        assert_eq!(witness.former_location(&recorded("own", HERE)), None);
        assert_eq!(witness.former_location(&moved), Some(&at(THERE)));

        assert_eq!(witness.former_location(&recorded("newer", THERE)), None);
        assert_eq!(witness.former_location(&moved), None);
    }

    #[test]
    fn a_claim_expires_for_a_snapshot_but_not_for_a_clone_that_has_seen_it_renewed() {
        let start = Instant::now();
        let holds = |claim: &mut Claim, token: &str, expiries: u32| {
            let now = start + EXPIRY * expiries;
            claim.decide(&recorded(token, HERE), false, now).is_ok()
        };

        let mut snapshot = Claim::default();
        assert!(!holds(&mut snapshot, "first", 0));
        assert!(holds(&mut snapshot, "first", 1));

        let mut clone = Claim::default();
        assert!(!holds(&mut clone, "first", 0));
        assert!(!holds(&mut clone, "second", 1));
        assert!(!holds(&mut clone, "second", 100));
    }
}

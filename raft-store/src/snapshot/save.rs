//! Saves a backup snapshot at any path: writes a temporary file, verifies it and renames it. Never overwrites a backup.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::sync::oneshot;

use super::file::{Error, Loaded, Written};
use super::paced::{PacedReader, PacedWriter};
use crate::disk::{Disk, Open};
use crate::limits::Limits;
use crate::spawner::{Job, Next};
use crate::state::State;

/// A snapshot that was saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Saved {
    /// Index of the last entry included.
    pub index: u64,
    pub bytes: u64,
    /// The BLAKE3 in its last block.
    pub hash: [u8; 32],
}

/// The rate-limited job that saves a snapshot. It aborts if the caller stops waiting.
pub(crate) struct Save {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    limits: Limits,
    sender: Option<oneshot::Sender<Result<Saved, Error>>>,
    step: Step,
}

enum Step {
    /// The state and its metadata.
    Begin(Box<State>, Vec<u8>),
    Write(Box<PacedWriter>, Expected),
    /// The temporary file is durable, and is read back next. `Written` has its size and the hash of its bytes.
    Synced(Expected, Written),
    Read(Box<PacedReader>, Expected, Written),
    Done,
}

/// The log index and state hash of the state that is being saved.
#[derive(Clone, Copy)]
struct Expected {
    index: u64,
    hash: u128,
}

fn dir_of(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new(""))
}

impl Save {
    /// Prepares to save `state` and `meta` at `path`, which must not exist.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        path: PathBuf,
        limits: Limits,
        state: State,
        meta: Vec<u8>,
        sender: oneshot::Sender<Result<Saved, Error>>,
    ) -> Self {
        Self {
            disk,
            path,
            limits,
            sender: Some(sender),
            step: Step::Begin(Box::new(state), meta),
        }
    }

    /// The temporary path. No other save can use it, because `path` is reserved first.
    fn temporary(&self) -> PathBuf {
        let mut name = self.path.clone().into_os_string();
        name.push(".unfinished");
        name.into()
    }

    fn begin(&mut self, state: State, meta: &[u8]) -> Result<Next, Error> {
        let (disk, temporary) = (&*self.disk, self.temporary());
        if disk.list(dir_of(&temporary))?.contains(&temporary) {
            disk.remove(&temporary)?;
        }
        let expected = Expected {
            index: state.applied(),
            hash: state.hash(),
        };
        let writer = PacedWriter::begin(disk, &temporary, state, meta)?;
        self.step = Step::Write(Box::new(writer), expected);
        Ok(Next::Again)
    }

    fn write(&mut self, mut writer: Box<PacedWriter>, expected: Expected) -> Result<Next, Error> {
        if let Some(time) = writer.step()? {
            self.step = Step::Write(writer, expected);
            return Ok(Next::After(time));
        }
        let (written, took) = writer.finish()?;
        self.step = Step::Synced(expected, written);
        Ok(Next::After(took))
    }

    fn read(
        &mut self,
        mut reader: Box<PacedReader>,
        expected: Expected,
        written: Written,
    ) -> Result<Next, Error> {
        if let Some(time) = reader.step()? {
            self.step = Step::Read(reader, expected, written);
            return Ok(Next::After(time));
        }
        let Loaded { state, hash, .. } = reader.finish()?;
        if hash != written.hash || state.hash() != expected.hash {
            return Err(Error::Content("read back, it is not what was written"));
        }
        self.disk.rename(&self.temporary(), &self.path)?;
        self.disk.sync_dir(dir_of(&self.path))?;
        self.report(Ok(Saved {
            index: expected.index,
            bytes: written.bytes,
            hash,
        }));
        Ok(Next::Done)
    }

    fn advance(&mut self, step: Step) -> Result<Next, Error> {
        if self.sender.as_ref().is_some_and(oneshot::Sender::is_closed) {
            return Err(Error::Content("given up"));
        }
        match step {
            // `Job::step` handles `Begin` itself.
            Step::Begin(..) | Step::Done => Ok(Next::Done),
            Step::Write(writer, expected) => self.write(writer, expected),
            Step::Synced(expected, written) => {
                let reader = PacedReader::begin(&*self.disk, &self.temporary(), self.limits)?;
                self.step = Step::Read(Box::new(reader), expected, written);
                Ok(Next::Again)
            }
            Step::Read(reader, expected, written) => self.read(reader, expected, written),
        }
    }

    fn report(&mut self, result: Result<Saved, Error>) {
        if let Some(sender) = self.sender.take() {
            // The caller may have been cancelled.
            let _ = sender.send(result);
        }
    }
}

impl Job for Save {
    fn step(&mut self) -> Next {
        if self.sender.is_none() {
            return Next::Done;
        }
        let next = match std::mem::replace(&mut self.step, Step::Done) {
            // Reserve the name first, so that a concurrent save fails with `AlreadyExists`.
            Step::Begin(state, meta) => match self.disk.open(&self.path, Open::Create) {
                Ok(_) => self.begin(*state, &meta),
                Err(error) => {
                    self.report(Err(error.into()));
                    return Next::Done;
                }
            },
            step => self.advance(step),
        };
        next.unwrap_or_else(|error| {
            // Neither file is a usable backup.
            let _ = self.disk.remove(&self.temporary());
            let _ = self.disk.remove(&self.path);
            self.report(Err(error));
            Next::Done
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;
    use crate::random::Seeded;
    use crate::snapshot::paced::load;

    fn save(
        disk: &SimDisk,
        name: &str,
        applied: u64,
    ) -> (Save, oneshot::Receiver<Result<Saved, Error>>) {
        let mut state = State::new(Limits::format_1());
        state.pass(applied).expect("the first entry");
        let (sender, receiver) = oneshot::channel();
        let disk = Arc::new(disk.clone());
        let save = Save::new(
            disk,
            name.into(),
            Limits::format_1(),
            state,
            Vec::new(),
            sender,
        );
        (save, receiver)
    }

    #[test]
    fn concurrent_saves_do_not_interfere() {
        let disk = SimDisk::new(Arc::new(Seeded::new(1, "disk")));
        for head_start in 0..6 {
            let names = [
                format!("saved-{head_start}.monday"),
                format!("saved-{head_start}.tuesday"),
            ];
            let (mut one, mut receiver) = save(&disk, &names[0], 5);
            let (mut other, mut other_receiver) = save(&disk, &names[1], 7);
            for _ in 0..head_start {
                one.step();
            }
            let both = |steps: [Next; 2]| steps == [Next::Done; 2];
            while !both([one.step(), other.step()]) {}
            assert!(matches!(
                receiver.try_recv(),
                Ok(Ok(Saved { index: 5, .. }))
            ));
            assert!(matches!(
                other_receiver.try_recv(),
                Ok(Ok(Saved { index: 7, .. }))
            ));
            for (name, index) in names.iter().zip([5, 7]) {
                let loaded = load(&disk, Path::new(name), Limits::format_1());
                assert_eq!(loaded.expect("valid data").state.applied(), index);
            }
        }
    }

    #[test]
    fn a_cancelled_save_leaves_no_file() {
        for steps in 0..4 {
            let disk = SimDisk::new(Arc::new(Seeded::new(1, "disk")));
            let (mut job, receiver) = save(&disk, "saved", 5);
            for _ in 0..steps {
                job.step();
            }
            drop(receiver);
            while job.step() != Next::Done {}
            let left = disk.list(Path::new("")).expect("listed");
            assert!(left.is_empty(), "after {steps} steps: {left:?}");
        }
    }
}

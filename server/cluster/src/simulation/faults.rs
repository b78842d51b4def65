//! The faults that the simulation injects into a member, the network or the database, each for a seeded random time.

use std::time::Duration;

use raft_store::random::Random;
use tokio::time::sleep;

use super::database::Number;
use super::world::World;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL.
    Kill,
    /// The machine loses power.
    PowerCut,
    /// SIGSTOP, for longer than a lease at times.
    Freeze,
    /// SIGTERM.
    Stop,
    /// The member is partitioned from all others.
    Isolate,
    /// The same, and it does not reach the database either.
    CutOff,
    /// A partition between two members.
    Partition,
    /// A one-way partition between two members.
    OneWay,
    /// All streams between two are reset.
    Reset,
    /// One member does not reach the database.
    NoDatabase,
    /// No member reaches the database.
    DatabaseAway,
    /// The database answers late.
    DatabaseLate,
    /// The database ends all connections.
    DatabaseRestart,
}

pub const ALL: &[Fault] = &[
    Fault::Kill,
    Fault::PowerCut,
    Fault::Freeze,
    Fault::Stop,
    Fault::Isolate,
    Fault::CutOff,
    Fault::Partition,
    Fault::OneWay,
    Fault::Reset,
    Fault::NoDatabase,
    Fault::DatabaseAway,
    Fault::DatabaseLate,
    Fault::DatabaseRestart,
];

impl World {
    /// The home more often than others: it has more to lose.
    pub fn someone(&self) -> Number {
        match self.home() {
            Some(home) if self.random.below(2) == 0 => home,
            _ => self.random.below(self.count() as u64) as usize,
        }
    }

    /// For how long something goes wrong.
    pub fn drawn_time(&self) -> Duration {
        let most_ms = [300, 3_000, 25_000][self.random.below(3) as usize];
        Duration::from_millis(self.random.below(most_ms))
    }

    /// Injects the fault, and undoes it after `time`.
    pub async fn happens(self, fault: Fault, number: Number, time: Duration) {
        let count = self.count();
        let other = (number + 1 + self.random.below(count as u64 - 1) as usize) % count;
        self.trace.note(format_args!(
            "fault {fault:?} of {number}, {other} for {time:?}"
        ));
        let concerned = match fault {
            Fault::Partition | Fault::OneWay | Fault::Reset => vec![number, other],
            Fault::DatabaseAway | Fault::DatabaseLate | Fault::DatabaseRestart => {
                (0..count).collect()
            }
            _ => vec![number],
        };
        concerned
            .into_iter()
            .for_each(|number| self.excuse(number, time));
        let others = self.others(number);
        let (id, other) = (self.id(number), self.id(other));
        match fault {
            Fault::Kill | Fault::PowerCut => {
                self.kill(number, fault == Fault::PowerCut);
                sleep(time).await;
                self.clone().start(number).await;
            }
            Fault::Freeze => {
                self.pause(number, true);
                sleep(time).await;
                self.pause(number, false);
            }
            Fault::Stop => self.stop(number),
            Fault::Isolate | Fault::CutOff => {
                if fault == Fault::CutOff {
                    self.database.cut(number);
                }
                self.network.cut_groups(&[id], &others);
                sleep(time).await;
                others
                    .iter()
                    .for_each(|other| self.network.heal(id, *other));
                self.database.heal(number);
            }
            Fault::Partition | Fault::OneWay => {
                match fault {
                    Fault::Partition => self.network.cut(id, other),
                    _ => self.network.black_hole(id, other),
                }
                sleep(time).await;
                self.network.heal(id, other);
            }
            Fault::Reset => self.network.reset(id, other),
            Fault::NoDatabase => {
                self.database.cut(number);
                sleep(time).await;
                self.database.heal(number);
            }
            Fault::DatabaseAway => {
                self.database.set_away(true);
                sleep(time).await;
                self.database.set_away(false);
            }
            Fault::DatabaseLate => {
                self.database.set_late(1 + self.random.below(1_500));
                sleep(time).await;
                self.database.set_late(0);
            }
            Fault::DatabaseRestart => self.database.restart(),
        }
    }
}

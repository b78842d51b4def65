//! The faults that the simulation injects into a member, the network or the database, each for a seeded random time.

use std::time::Duration;

use raft_store::random::Random;
use tokio::time::sleep;

use super::database::MemberIndex;
use super::world::World;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL.
    Kill,
    /// The machine loses power.
    PowerCut,
    /// SIGSTOP, sometimes for long enough that the member's lease expires.
    Freeze,
    /// SIGTERM.
    Stop,
    /// The member is partitioned from all others.
    Isolate,
    /// The member is partitioned from all others and from the database.
    CutOff,
    /// A partition between two members.
    Partition,
    /// A one-way partition between two members.
    OneWay,
    /// All connections between two members are reset.
    Reset,
    /// One member does not reach the database.
    NoDatabase,
    /// No member reaches the database.
    DatabaseDown,
    /// The database answers late.
    DatabaseSlow,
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
    Fault::DatabaseDown,
    Fault::DatabaseSlow,
    Fault::DatabaseRestart,
];

impl World {
    /// Chooses a member for a fault. The keeper is chosen more often, because its failure affects the most.
    pub fn pick_victim(&self) -> MemberIndex {
        match self.keeper() {
            Some(keeper) if self.random.below(2) == 0 => keeper,
            _ => self.random.below(self.count() as u64) as usize,
        }
    }

    /// A random duration for a fault. Its upper limit is random too, so that short faults are as common as long ones.
    pub fn random_duration(&self) -> Duration {
        let most_ms = [300, 3_000, 25_000][self.random.below(3) as usize];
        Duration::from_millis(self.random.below(most_ms))
    }

    /// Injects the fault at member `number`, and undoes it after `time`. A fault between two members also hits a random `other`.
    pub async fn inject(self, fault: Fault, number: MemberIndex, time: Duration) {
        let count = self.count();
        let other = (number + 1 + self.random.below(count as u64 - 1) as usize) % count;
        self.trace.note(format_args!(
            "fault {fault:?} of {number}, {other} for {time:?}"
        ));
        let concerned = match fault {
            Fault::Partition | Fault::OneWay | Fault::Reset => vec![number, other],
            Fault::DatabaseDown | Fault::DatabaseSlow | Fault::DatabaseRestart => {
                (0..count).collect()
            }
            _ => vec![number],
        };
        concerned
            .into_iter()
            .for_each(|number| self.mark_faulty(number, time));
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
            Fault::DatabaseDown => {
                self.database.set_down(true);
                sleep(time).await;
                self.database.set_down(false);
            }
            Fault::DatabaseSlow => {
                self.database.set_max_delay(1 + self.random.below(1_500));
                sleep(time).await;
                self.database.set_max_delay(0);
            }
            Fault::DatabaseRestart => self.database.restart(),
        }
    }
}

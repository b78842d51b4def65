//! Keeps the slots where they belong: opens those that have come here, takes those of the dead, and gives away what another
//! member should have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use raft_store::ids::{Incarnation, MemberId, Revision};
use raft_store::watch::Event;
use raft_store::{Expect, WriteOutcome};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::keeper::{Home, KeeperElection, PATIENCE, RETRY, TURN, needed};
use super::keeper_record::{KeeperLocation, State};
use super::placement::{Living, Sight, Standing};
use super::slot_table::{KEEPERS, KEY, Table};
use crate::cluster::slots::{NOBODY, Run, Slot, Slots, View};

/// Slots that are given away together: their clients wait while all of them are saved and taken up.
const AT_ONCE: usize = 256;
/// How long clients whose slots go wait for the busiest among them: at first, and after tries in which none could go.
const REST: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(8)];
/// Turns that an heir has before others take its part.
const HEIRS_TURNS: usize = 3;

/// What a member does as the home of some slots; the composition root builds it.
#[async_trait]
pub trait Serving: Home {
    /// What a member says of its part in the work.
    fn standing(&self, member: MemberId) -> Standing;

    /// Whether it says that it can be the home of other servers' domains.
    fn knows_domains(&self, member: MemberId) -> bool;

    /// Gets ready to serve these slots, whose last homes cannot write any more. `runs`: those that live. False where it
    /// ends instead.
    async fn open(self: Arc<Self>, slots: Slots, runs: BTreeSet<Run>) -> bool;

    /// Goes by this view from now on, and serves the slots that it got ready for.
    async fn follow(self: Arc<Self>, view: View, opened: Slots);

    /// Ends serving these slots: all is written, and nothing more will be. Which that is done for: those that did not come
    /// to rest with `patience` are opened again. They are all of names, or all of domains.
    async fn close(self: Arc<Self>, slots: Slots, patience: Duration) -> Slots;
}

/// What only one looks at and changes at a time.
#[derive(Default)]
struct Own {
    /// Served here, or being given away.
    served: Slots,
    view: View,
    /// What that view was made of.
    seen: Option<Sight>,
}

/// What only one has who gives slots away.
struct Giving {
    /// How long the next ones may take to come to rest.
    patience: Duration,
    /// By this sight there is nothing to give.
    settled: Option<Sight>,
    /// These have stayed when others went. They come last, or the sessions of each batch would wait for them again.
    busy: Slots,
}

/// See the module's documentation.
pub struct Rebalancer {
    election: Arc<KeeperElection>,
    serving: Arc<dyn Serving>,
    run: Run,
    own: tokio::sync::Mutex<Own>,
    giving: tokio::sync::Mutex<Giving>,
    /// The table as it was read last.
    table: Mutex<(Table, Revision)>,
    /// The last that was seen. Every keeper before it is fenced.
    keepers: Mutex<Vec<Run>>,
    /// Since when each dead run has been seen to have slots.
    free: Mutex<BTreeMap<Run, Instant>>,
    /// The heir of each slot when its home was last heard: that has the mirrors.
    heirs: Mutex<Vec<Run>>,
    /// For who follows the table, and for who gives away.
    news: [Notify; 2],
}

impl Rebalancer {
    /// To be called, and to run, where the store does.
    pub fn start(election: Arc<KeeperElection>, serving: Arc<dyn Serving>) -> Arc<Rebalancer> {
        let spread = Arc::new(Rebalancer {
            run: election.own.0,
            election,
            serving: serving.clone(),
            own: tokio::sync::Mutex::default(),
            giving: tokio::sync::Mutex::new(Giving {
                patience: REST[0],
                settled: None,
                busy: Slots::new(),
            }),
            table: Mutex::new((Table::default(), Revision(0))),
            keepers: Mutex::default(),
            free: Mutex::default(),
            heirs: Mutex::new(View::default().heirs),
            news: Default::default(),
        });
        let home: Arc<dyn Home> = serving;
        needed(&home, spread.clone().follow());
        needed(&home, spread.clone().inherit());
        needed(&home, spread.clone().balance());
        spread
    }

    /// What this member sees now, and the revision of the table in it; `None` where the store cannot say.
    fn see(&self) -> Option<(Sight, Revision)> {
        let store = &self.election.store;
        let (found, record, up) = loop {
            let (found, at) = store.get(KEY).ok()?;
            let (record, up) = (self.election.record()?, self.election.live()?);
            if store.get(KEY).ok()?.1 == at {
                break (found, record, up);
            }
        };
        let (table, revision) = {
            let mut known = self.table.lock();
            if let Some(found) = found.filter(|found| found.revision != known.1) {
                *known = (Table::decode(&found.value)?, found.revision);
            }
            known.clone()
        };
        let mut keepers = self.keepers.lock();
        if let Some(now) = record.0.filter(|now| keepers.last() != Some(&now.run.0)) {
            keepers.push(now.run.0);
        }
        let former = keepers.split_last().map_or(&[][..], |(_, former)| former);
        let lives = |run: &Run| !table.fenced.contains(run) && !former.contains(run);
        let living = up.into_iter().filter(|(_, run)| lives(&run.0));
        let living: BTreeMap<_, _> = living.map(|one| self.living(one)).collect();
        let keeper = record.0.filter(|record| record.state != State::Over);
        let keeper = keeper.map(|record| record.run.0);
        let sight = Sight {
            revision: revision.0.max(record.1.0),
            keeper: (keeper.filter(|run| living.contains_key(run))).unwrap_or(NOBODY),
            table,
            living,
        };
        Some((sight, revision))
    }

    fn living(&self, (member, run): (MemberId, Incarnation)) -> (Run, Living) {
        let living = Living {
            member: member.0,
            standing: self.serving.standing(member),
            version: self.serving.version(member),
            knows_domains: self.serving.knows_domains(member),
        };
        (run.0, living)
    }

    /// What this member sees now.
    pub fn sight(&self) -> Option<Sight> {
        self.see().map(|(sight, _)| sight)
    }

    /// Writes a table in the place of the one at this revision; false where that is not sure.
    async fn write(&self, mut sight: Sight, revision: Revision) -> bool {
        if let Some(up) = self.election.live() {
            let is_up = |run: &Run| up.values().any(|up| up.0 == *run);
            sight.table.fenced.retain(is_up);
            sight.table.leaving.retain(is_up);
        }
        let expect = match revision {
            Revision(0) => Expect::Absent,
            revision => Expect::Revision(revision),
        };
        let (store, deadline) = (&self.election.store, Instant::now() + PATIENCE);
        let put = store.put_if(KEY, sight.table.encode(), expect, None, deadline);
        let outcome = put.await;
        // What is seen next is at least as new.
        let _ = store.read_barrier(deadline).await;
        if outcome.is_err() {
            sleep(RETRY).await;
        }
        matches!(outcome, Ok(WriteOutcome::Written(_)))
    }

    /// Changes the table; false where that is not done in time.
    pub async fn change(&self, patience: Duration, change: impl Fn(&mut Table)) -> bool {
        let changing = async {
            while let Some((mut sight, revision)) = self.see() {
                change(&mut sight.table);
                if self.write(sight, revision).await {
                    return true;
                }
            }
            false
        };
        timeout(patience, changing).await.unwrap_or(false)
    }

    /// Follows the table, the keeper and who lives.
    async fn follow(self: Arc<Self>) {
        let Ok(mut table) = self.election.store.watch(KEY, None) else {
            return;
        };
        let Ok(mut members) = self.election.store.watch(b"m/", None) else {
            return;
        };
        loop {
            self.look().await;
            self.news[1].notify_one();
            let (event, watch) = tokio::select! {
                biased;
                event = table.next() => (event, &mut table),
                event = members.next() => (event, &mut members),
                () = self.news[0].notified() => continue,
                () = self.election.news[0].notified() => continue,
                () = sleep(TURN) => continue,
            };
            match event {
                Some(Event::Resync { at }) => watch.resume(at),
                Some(_) => {}
                None => return,
            }
        }
    }

    async fn look(&self) {
        let mut own = self.own.lock().await;
        let Some(sight) = self.sight() else { return };
        if !sight.living.contains_key(&self.run) {
            if !own.served.is_empty() && !self.election.is_leaving() {
                let why = "others have taken it for dead, and serve its accounts";
                self.serving.end(why);
            }
            return;
        }
        // A keeper has more to begin than its slots.
        if sight.keeper == self.run
            && !matches!(*self.election.place.borrow(), KeeperLocation::Here)
        {
            return;
        }
        if own.seen.as_ref() == Some(&sight) {
            return self.note_heirs(&own.view);
        }
        let mut view = sight.view(self.run);
        // What a member says of itself may be missing for a moment: only death ends a channel.
        let lives = |run: &&Run| sight.living.contains_key(run);
        view.runs.extend(own.view.runs.iter().filter(lives));
        let is_silent = |run: &&Run| sight.is_silent(**run);
        (view.before_domains).extend(own.view.before_domains.iter().filter(is_silent));
        self.note_heirs(&view);
        let is_new = |slot: &Slot| view.home(*slot) == self.run && !own.served.contains(slot);
        let mut opened: Slots = Slot::all().filter(is_new).collect();
        if !opened.is_empty() {
            let serving = self.serving.clone();
            if !serving.open(opened.clone(), view.runs.clone()).await {
                opened.clear();
            }
            own.served.extend(&opened);
        }
        if !opened.is_empty() || view != own.view {
            self.serving.clone().follow(view.clone(), opened).await;
            own.view = view;
        }
        own.seen = self.close_lost(&mut own).await.then_some(sight);
    }

    /// A member that knows no slots of domains gives them all to the keeper when it writes the table, without asking their
    /// homes. Whether none of these is left here.
    async fn close_lost(&self, own: &mut Own) -> bool {
        let is_lost = |slot: &Slot| ![self.run, NOBODY].contains(&own.view.home(*slot));
        let served = Slot::of_domains().filter(|slot| own.served.contains(slot));
        let lost: Slots = served.filter(is_lost).collect();
        if lost.is_empty() {
            return true;
        }
        let closed = self
            .serving
            .clone()
            .close(lost.clone(), Duration::ZERO)
            .await;
        own.served.retain(|slot| !closed.contains(slot));
        closed == lost
    }

    /// Only of homes that are heard: one that has just died counts as living for a while, and moves no mirror any more.
    fn note_heirs(&self, view: &View) {
        let links = self.election.links();
        let heard: Vec<Run> = links.iter().map(|link| link.peer.0).collect();
        let mut known = self.heirs.lock();
        for ((known, home), heir) in known.iter_mut().zip(&view.election).zip(&view.heirs) {
            if *home == self.run || heard.contains(home) {
                *known = *heir;
            }
        }
    }

    /// Takes the slots of runs that have ended.
    async fn inherit(self: Arc<Self>) {
        loop {
            let mut pause = TURN;
            if let Some(sight) = self.sight().filter(|_| !self.election.is_leaving()) {
                let election = sight.table.runs();
                self.free.lock().retain(|run, _| election.contains(run));
                for run in election {
                    let is_doubtful =
                        ![KEEPERS, self.run].contains(&run) && self.doubt(&sight, run).await;
                    pause = if is_doubtful { RETRY / 2 } else { pause };
                }
            }
            let _ = timeout(pause, self.election.news[1].notified()).await;
        }
    }

    /// Whether a run has ended, or serves nobody. `None`: it is well.
    async fn has_ended(&self, sight: &Sight, run: Run) -> Option<bool> {
        if !sight.living.contains_key(&run) {
            return Some(true);
        }
        let run = Incarnation(run);
        if self.election.link(run.0).is_some() && !self.election.is_cut_off(run).await {
            return None;
        }
        Some(self.election.has_ended(run).await)
    }

    /// Takes what is due of a home that has ended; false where it is well.
    async fn doubt(&self, sight: &Sight, run: Run) -> bool {
        let has_ended = self.has_ended(sight, run).await;
        if has_ended != Some(true) {
            self.free.lock().remove(&run);
            return has_ended.is_some();
        }
        let since = *self.free.lock().entry(run).or_insert_with(Instant::now);
        let turns = (since.elapsed().as_millis() / TURN.as_millis()) as usize;
        if self.due(sight, run, turns).is_empty() {
            return true;
        }
        // What is known here may be old: nobody is taken for dead who is not.
        let barrier = self.election.store.read_barrier(Instant::now() + PATIENCE);
        let fenced = match barrier.await {
            Ok(_) => self
                .election
                .fence(run)
                .await
                .map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        if let Err(error) = fenced {
            tracing::warn!("the slots of a member that has ended cannot be taken yet: {error}");
            // Nor could their heirs, whose turn is still to come.
            self.free.lock().remove(&run);
            return true;
        }
        while let Some((mut sight, revision)) = self.see() {
            let slots = self.due(&sight, run, turns);
            let choice = sight.choice();
            let entry = |slot: Slot| {
                if choice.spreads(slot) {
                    self.run
                } else {
                    KEEPERS
                }
            };
            let entries: Vec<_> = slots.iter().map(|slot| (*slot, entry(*slot))).collect();
            for (slot, entry) in entries {
                sight.table.election[slot.index()] = entry;
            }
            sight.table.fenced.insert(run);
            if slots.is_empty() || self.write(sight, revision).await {
                let slots = slots.len();
                tracing::info!(slots, run, "this member takes slots of one that has ended");
                break;
            }
        }
        true
    }

    /// The slots of a dead run that this one may take after so many turns. Their heirs are first, also before the next run of
    /// the same member, which may be back at once.
    fn due(&self, sight: &Sight, run: Run, turns: usize) -> Slots {
        let heirs = self.heirs.lock();
        let has_survivors = (sight.table.runs().iter()).any(|home| sight.living.contains_key(home));
        let choice = sight.choice();
        let is_due = |slot: &Slot| {
            let (heir, order) = (heirs[slot.index()], choice.order(*slot, run));
            let waits = if (heir == NOBODY && has_survivors) || order.contains(&heir) {
                HEIRS_TURNS
            } else {
                0
            };
            let mut allowed = order.iter().take((turns + 1).saturating_sub(waits));
            match choice.spreads(*slot) {
                true => heir == self.run || allowed.any(|one| *one == self.run),
                false => sight.keeper == self.run,
            }
        };
        let slots = Slot::movable().filter(|slot| sight.table.entry(*slot) == run);
        slots.filter(is_due).collect()
    }

    /// Gives away what others should have, whenever there is something.
    async fn balance(self: Arc<Self>) {
        while !self.election.is_leaving() {
            if self.give().await != Some(true) {
                self.news[1].notified().await;
            }
        }
    }

    /// This run is about to end: it takes no slots any more, and gives away those that others can take.
    pub async fn leave(&self, patience: Duration) {
        let deadline = Instant::now() + patience;
        self.election.take_nothing();
        let giving = async {
            let sight = self.sight().filter(Sight::is_spread);
            let leaves = |table: &mut Table| _ = table.leaving.insert(self.run);
            if sight.is_some_and(|sight| sight.living.len() > 1)
                && self.change(PATIENCE, leaves).await
            {
                while Instant::now() < deadline && self.give().await.is_some() {}
            }
            drop(self.giving.lock().await);
        };
        // Without a majority no write ends. Slots that are closed stay closed, so it is safe whether or not it lands.
        if timeout(patience + TURN, giving).await.is_err() {
            tracing::warn!(
                "slots are not given away in time: others take them once this member has ended"
            );
        }
    }

    /// The ids of the other members that live and are not about to stop.
    pub fn staying(&self) -> Vec<MemberId> {
        let Some(sight) = self.sight() else {
            return Vec::new();
        };
        let stays = |run: &Run| *run != self.run && !sight.table.leaving.contains(run);
        let staying = sight.living.iter().filter(|(run, _)| stays(run));
        staying.map(|(_, one)| MemberId(one.member)).collect()
    }

    /// This run has left, and answers nothing more: what others have sent it meanwhile need not wait until its lease is over.
    pub async fn end(&self) {
        let has_left = |sight: Sight| sight.table.leaving.contains(&self.run);
        if self.sight().is_some_and(has_left) {
            let ends = |table: &mut Table| _ = table.fenced.insert(self.run);
            self.change(TURN, ends).await;
        }
    }

    /// Gives some slots to who should have them; whether that went well. `None`: there are none.
    async fn give(&self) -> Option<bool> {
        let Giving {
            patience,
            settled,
            busy,
        } = &mut *self.giving.lock().await;
        let sight = self
            .sight()
            .filter(|sight| settled.as_ref() != Some(sight))?;
        let mut misplaced = self.misplaced(&sight);
        misplaced.sort_by_key(|(slot, _)| busy.contains(slot));
        *settled = misplaced.is_empty().then(|| sight.clone());
        let (stay, go) = self.movable(&sight, misplaced, &self.own.lock().await.served);
        if !stay.is_empty() {
            // The keeper has them by name from now on, or no longer: nobody notices.
            return Some(self.hand(&stay, &Slots::new()).await);
        }
        if go.is_empty() {
            return None;
        }
        let began = Instant::now();
        let closed = self.serving.clone().close(go.clone(), *patience).await;
        let mut own = self.own.lock().await;
        // Also where they stay: by the new revision their gates open again.
        while !self.hand(&go, &closed).await {}
        own.served.retain(|slot| !go.contains(slot));
        own.seen = None;
        drop(own);
        self.news[0].notify_one();
        *busy = &(&*busy | &go) - &closed;
        let (slots, busy) = (closed.len(), go.len() - closed.len());
        let ms = began.elapsed().as_millis() as u64;
        if closed.is_empty() {
            tracing::warn!(busy, ms, "slots are too busy to be given away now");
            *patience = REST[1].min(*patience * 2);
            sleep(TURN).await;
        } else {
            tracing::info!(slots, busy, ms, "slots are given away");
            *patience = REST[0];
        }
        Some(!closed.is_empty())
    }

    /// Who serves a slot of which the table says this, where that can be reached.
    fn target(&self, sight: &Sight, entry: Run) -> Option<Run> {
        let target = match entry {
            KEEPERS => sight.keeper,
            run => run,
        };
        let is_older = sight.living.get(&target)?.standing == Standing::Older;
        let is_reached = target == self.run || self.election.link(target).is_some();
        (is_reached && !is_older).then_some(target)
    }

    /// Slots of this run of which the table should say something else, with that.
    fn misplaced(&self, sight: &Sight) -> Vec<(Slot, Run)> {
        let choice = sight.choice();
        let own = Slot::movable().filter(|slot| sight.home(*slot) == self.run);
        let wanted = own.map(|slot| (slot, choice.wanted(slot)));
        let wrong = wanted.filter(|(slot, wanted)| *wanted != sight.table.entry(*slot));
        wrong.collect()
    }

    /// Of these, the ones for which that can be done now: those that stay all the same, and those that go.
    fn movable(&self, sight: &Sight, wanted: Vec<(Slot, Run)>, served: &Slots) -> (Slots, Slots) {
        let (mut stay, mut go) = (Slots::new(), Slots::new());
        for (slot, entry) in wanted.into_iter().filter(|(slot, _)| served.contains(slot)) {
            let is_alike = |other: &Slot| other.is_of_domains() == slot.is_of_domains();
            match self.target(sight, entry) {
                Some(target) if target == self.run => _ = stay.insert(slot),
                Some(_) if go.len() < AT_ONCE && go.first().is_none_or(is_alike) => {
                    go.insert(slot);
                }
                _ => {}
            }
        }
        (stay, go)
    }

    /// Writes where slots of this run should be; false where that is not sure. Only those that are closed get another home.
    async fn hand(&self, slots: &Slots, closed: &Slots) -> bool {
        let Some((mut sight, revision)) = self.see() else {
            sleep(RETRY).await;
            return false;
        };
        let may_go = |(slot, entry): &(Slot, Run)| {
            let target = self.target(&sight, *entry);
            let is_allowed =
                target.is_some_and(|target| closed.contains(slot) || target == self.run);
            sight.home(*slot) == self.run && is_allowed
        };
        let choice = sight.choice();
        let wanted = slots.iter().map(|slot| (*slot, choice.wanted(*slot)));
        let wanted: Vec<_> = wanted.filter(may_go).collect();
        for (slot, entry) in wanted {
            sight.table.election[slot.index()] = entry;
        }
        self.write(sight, revision).await
    }
}

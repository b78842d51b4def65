//! Random queries get the same answers before and after a move, from a database of each format, and from SQLite.
//!
//! `SEEDS=n FIRST=k cargo test --workspace --test engines random_queries` runs n seeds.

use std::time::Duration;

use eider_storage::{ArchiveFilter, Commit, Direction, PageRequest, Position, Search, Timestamp};

use super::GRACE;
use super::restores::{Random, env_number};
use super::stored::stored_rows;
use super::twins::{Side, Twins, days_ago};
use crate::conformance::{ARCHIVED, message, row};

const DAYS: i64 = 5;
const QUERIES: usize = 30;
const WORDS: [&str; 9] = [
    "hello",
    "hell",
    "word1",
    "größe",
    "東京都",
    "京都",
    "rare",
    "?",
    "ข้าว",
];

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len())]
}

fn sometimes<T>(random: &mut Random, value: impl FnOnce(&mut Random) -> T) -> Option<T> {
    (random.below(4) == 0).then(|| value(random))
}

/// Low numbers are more frequent.
fn skewed(random: &mut Random, limit: usize) -> usize {
    random.below(limit).min(random.below(limit))
}

fn peer(random: &mut Random) -> String {
    format!("peer{}@example.org", skewed(random, 12))
}

fn words(random: &mut Random) -> String {
    let words = (0..=skewed(random, 3)).map(|_| WORDS[skewed(random, WORDS.len())]);
    words.collect::<Vec<_>>().join(" ")
}

fn time(random: &mut Random) -> Timestamp {
    let day = days_ago(pick(random, &[200, 124, 31, 0, -1, -2, -3, -4]));
    Timestamp(day.0 + random.below(50) as i64)
}

#[derive(Debug)]
struct Query {
    owner: usize,
    filter: ArchiveFilter,
    request: PageRequest,
    peers_after: String,
}

impl Query {
    async fn answer(&self, side: &Side) -> impl PartialEq + std::fmt::Debug + use<> {
        let storage = &side.storage;
        let owner = side.owners[self.owner];
        let page = storage
            .archive_query(owner, &self.filter, &self.request)
            .await
            .unwrap();
        let peers = storage
            .archive_peers(owner, &self.peers_after, 3)
            .await
            .unwrap();
        let search = Search::new(&**storage, owner, &self.filter);
        (page, peers, search.page(self.request).await.unwrap())
    }
}

struct Story {
    twins: Twins,
    random: Random,
    /// The last positions of the first two owners.
    newest: [usize; 2],
}

impl Story {
    /// Several rows share each time, and a few are larger than a block.
    async fn send(&mut self, day: i64) {
        let random = &mut self.random;
        let mut commit = Commit {
            is_compact: random.below(4) > 0,
            ..Commit::default()
        };
        let count = pick(random, &[2, 5, 60, 150]);
        for n in 0..count {
            let padding = if random.below(40) == 0 {
                9_000
            } else {
                random.below(200)
            };
            let mut new = message(&(words(random) + &".".repeat(padding)));
            if random.below(3) == 0 {
                new.text = None;
            }
            commit.messages.push(new);

            let at = Timestamp(days_ago(-day).0 + n as i64 / 3);
            let mut one = row(self.twins.sqlite.owners[0], n, &peer(random), ARCHIVED, at);
            one.peer_resource = pick(random, &[None, Some("phone"), Some("desk")]).map(Into::into);
            commit.rows.extend([one.clone(), one]);
        }

        for Side { storage, owners } in [&self.twins.postgres, &self.twins.sqlite] {
            for (index, one) in commit.rows.iter_mut().enumerate() {
                one.owner = owners[index % 2];
            }
            storage.archive_commit(commit.clone()).await.unwrap();
        }
        self.newest = self.newest.map(|pos| pos + count);
    }

    async fn change(&mut self, owner: usize) {
        let random = &mut self.random;
        let newest = self.newest[owner];
        for _ in 0..3 {
            self.twins
                .retract(owner, (newest - skewed(random, newest)) as i64)
                .await;
        }

        let not_before = sometimes(random, |random| {
            Timestamp(days_ago(155).0 + random.below(99) as i64)
        });
        let quota = newest - random.below(newest / 3);
        self.twins
            .expire(owner, not_before, Some(quota as u64))
            .await;

        let old = format!("peer{}@example.org", 1 + random.below(11));
        let up_to = Position((newest - skewed(random, newest)) as i64);
        for Side { storage, owners } in [&self.twins.postgres, &self.twins.sqlite] {
            storage
                .erasure_replace_sender(owners[owner], &old, "peer0@example.org", up_to)
                .await
                .unwrap();
        }
    }

    fn query(&mut self) -> Query {
        let random = &mut self.random;
        let owner = random.below(2);
        let pos = |random: &mut Random| Position(random.below(self.newest[owner] + 2) as i64);
        let filter = ArchiveFilter {
            with: sometimes(random, |random| {
                (peer(random), sometimes(random, |_| "desk".into()))
            }),
            start: sometimes(random, time),
            end: sometimes(random, time),
            after: sometimes(random, pos),
            before: sometimes(random, pos),
            ids: sometimes(random, |random| {
                (0..random.below(30)).map(|_| pos(random)).collect()
            }),
            text: sometimes(random, words),
        };
        let request = PageRequest {
            direction: pick(random, &[Direction::Forward, Direction::Backward]),
            anchor: sometimes(random, pos),
            limit: pick(random, &[0, 1, 7, 50, 50, 300]),
            bytes_max: pick(random, &[1, 5_000, u64::MAX, u64::MAX]),
            count_max: pick(random, &[0, 40, 100_000]),
        };
        Query {
            owner,
            filter,
            request,
            peers_after: sometimes(random, peer).unwrap_or_default(),
        }
    }

    /// Moves the rows up to this day, and asks the same queries before and after.
    async fn compare_around_move(&mut self, day: i64, grace: Duration) {
        let mut asked = Vec::new();
        for _ in 0..QUERIES {
            let query = self.query();
            let before = query.answer(&self.twins.postgres).await;
            assert_eq!(before, query.answer(&self.twins.sqlite).await, "{query:?}");
            asked.push((query, before));
        }

        self.twins.run_mover(-day - 1, grace, 100).await;
        for (query, before) in asked {
            assert_eq!(
                query.answer(&self.twins.postgres).await,
                before,
                "{query:?}"
            );
        }
    }
}

async fn run_seed(seed: u64) {
    println!("FIRST={seed} SEEDS=1");
    let twins = Twins::start().await;
    // The first owner is assigned to "a", and the second to "b".
    twins.create_with_rows(["a", "b"][seed as usize % 2]).await;
    twins.configure(&[("a", "a"), ("b", "b")]);
    let mut story = Story {
        twins,
        random: Random(seed),
        newest: [700, 35],
    };

    for day in 1..=DAYS {
        story.send(day).await;
        for owner in 0..2 {
            story.change(owner).await;
        }
        let grace = if day == 3 { GRACE } else { Duration::ZERO };
        story.compare_around_move(day, grace).await;
    }

    for name in ["a", "b"] {
        assert!(!stored_rows(&story.twins.server, name).await.is_empty());
        story
            .twins
            .databases()
            .set_draining(name, true)
            .await
            .unwrap();
        story.compare_around_move(DAYS, Duration::ZERO).await;
        assert_eq!(stored_rows(&story.twins.server, name).await, []);
        story
            .twins
            .databases()
            .set_draining(name, false)
            .await
            .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_queries_get_equal_answers_in_both_formats() {
    let is_long = env_number("EIDER_TESTS_LONG") == Some(1);
    let first = env_number("FIRST").unwrap_or(1);
    for seed in first..first + env_number("SEEDS").unwrap_or(if is_long { 20 } else { 1 }) {
        run_seed(seed).await;
    }
}

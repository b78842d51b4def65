//! Tests of the account cache.

use std::path::{Path, PathBuf};

use eider_storage::{Credentials, SqliteConfig, Timestamp};

use super::*;
use crate::account::reach::PrivacyList;

fn cached(blocked: &[&str]) -> Arc<CachedAccount> {
    let bare = BareJid::parse("anna@localhost").unwrap();
    Arc::new(CachedAccount {
        id: AccountId(1),
        disabled: false,
        status: AccountStatus::default(),
        pending_requests: 0,
        archive_preferences: None,
        owed: Owed::default(),
        push: None,
        privacy: None,
        assigned_name: None,
        states: None,
        bare,
        blocked: blocked.iter().map(|jid| (*jid).to_owned()).collect(),
        barriers: Arc::default(),
        config: tokio::sync::watch::channel(Arc::default()).1,
    })
}

#[test]
fn an_account_that_blocks_its_domain_does_not_block_itself() {
    let cached = cached(&["localhost"]);
    let blocks = |jid: &str| !cached.allows(&Jid::parse(jid).unwrap(), PrivacyList::Skip);
    assert!(blocks("bert@localhost/x") && blocks("localhost"));
    assert!(!blocks("anna@localhost") && !blocks("anna@localhost/other"));
}

fn limit(archived: bool, rows_max: u64) -> OfflineLimit {
    OfflineLimit {
        archived,
        rows_max,
        bytes_max: 100,
    }
}

#[test]
fn a_message_dropped_before_its_commit_no_longer_counts() {
    let cached = cached(&[]);
    let now = Instant::now();
    let has_room = || cached.owed.has_room(0, &limit(true, 1), now);
    cached.owed.settle(now);
    let uncommitted = Counted::new(cached.clone(), true, 10);
    assert_eq!(has_room(), Some(false));
    drop(uncommitted);
    assert_eq!(has_room(), Some(true));
    let stored = Counted::new(cached.clone(), true, 10);
    stored.stored();
    assert_eq!(cached.owed.has_room(0, &limit(true, 2), now), Some(true));
    drop(stored);
    assert_eq!(has_room(), Some(false));
    let other = cached.owed.has_room(0, &limit(false, 1), now);
    assert_eq!(other, Some(true), "each kind has its own bound");
}

#[test]
fn a_full_total_is_read_again_after_a_while_and_not_before() {
    let cached = cached(&[]);
    let now = Instant::now();
    let mut total = DebtTotals::default();
    total.archived.rows = 9;
    cached.owed.set_total(total, now);
    let has_room = |rows_max, now| cached.owed.has_room(0, &limit(true, rows_max), now);
    assert_eq!(has_room(9, now), Some(false));
    assert!(cached.owed.is_fresh(now));
    let later = now + FULL_BACKLOG_TTL;
    assert_eq!(has_room(9, later), None);
    assert!(!cached.owed.is_fresh(later));
    assert_eq!(has_room(10, later), Some(true));
}

const ANNA: &str = "anna@a.example";
const BERT: &str = "bert@b.example";

/// A cache of a database that has the accounts `ANNA` and `BERT`.
struct World {
    cache: AccountCache,
    directory: PathBuf,
}

impl Drop for World {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

impl World {
    async fn new(name: &str) -> World {
        let name = format!("eider-account-cache-{name}-{}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&directory).expect("a directory for the test");
        let database = eider_storage::Config::Sqlite(SqliteConfig::new(directory.join("test.db")));
        let storage = eider_storage::open(&database)
            .await
            .expect("a new database");

        let no_keys = Credentials::default();
        for (host, name) in [("a.example", "anna"), ("b.example", "bert")] {
            let created = storage.account_create(host, name, &no_keys, Timestamp(0), &[]);
            created.await.expect("a new account");
        }

        let text = "hosts = [{ name = 'a.example' }, { name = 'b.example' }]";
        let config = eider_config::load::from_text(Path::new("eider.toml"), text).expect("valid");
        let config = tokio::sync::watch::channel(Arc::new(config)).1;
        World {
            cache: AccountCache::new(storage, config, Peers::default()),
            directory,
        }
    }
}

fn bare(text: &str) -> BareJid {
    BareJid::parse(text).expect("test input")
}

#[tokio::test]
async fn a_load_in_progress_does_not_outlast_an_invalidation() {
    let world = World::new("in-progress").await;
    let cache = &world.cache;
    let anna = bare(ANNA);
    let invalidations: [fn(&AccountCache); 4] = [
        |cache| cache.forget(ANNA),
        |cache| cache.forget_where(|name| name == ANNA),
        |cache| cache.forget_moved(|name| name == ANNA),
        |cache| cache.forget_matching(|account| account.bare().as_str() == ANNA),
    ];
    for invalidate in invalidations {
        // The database's thread may answer within the first poll. The load is then started again.
        let loading = loop {
            cache.forget_locally(ANNA);
            let mut loading = Box::pin(cache.load(&anna));
            if loading.as_mut().now_or_never().is_none() {
                break loading;
            }
        };
        invalidate(cache);
        assert!(loading.await.expect("it is read").is_some());
        assert!(cache.cached(ANNA).is_none());

        cache.load(&anna).await.expect("it is read");
        assert!(cache.cached(ANNA).is_some());
    }
}

#[tokio::test]
async fn a_handover_keeps_other_accounts_and_the_set_of_those_with_push() {
    let world = World::new("handover").await;
    let cache = &world.cache;
    for account in [bare(ANNA), bare(BERT)] {
        cache.load(&account).await.expect("it is read");
    }
    let version = cache.registered.version();

    cache.forget_moved(|name| name == ANNA);
    assert!(cache.cached(ANNA).is_none() && cache.cached(BERT).is_some());
    assert_eq!(cache.registered.version(), version);

    cache.forget_where(|name| name == ANNA);
    assert_ne!(cache.registered.version(), version);
}

#[tokio::test]
async fn the_accounts_of_all_local_hosts_are_preloaded() {
    let world = World::new("preload").await;
    let cache = &world.cache;
    let mut accounts = Vec::new();
    for number in 0..PRELOAD_ACCOUNTS_MAX {
        accounts.push(bare(&format!("nobody{number}@a.example")));
    }
    accounts.extend([ANNA, BERT, ANNA, "carl@remote.example"].map(bare));

    cache.preload_local(accounts).await;
    assert!(matches!(cache.cached(ANNA), Some(Some(_))));
    assert!(matches!(cache.cached(BERT), Some(Some(_))));
    assert!(matches!(cache.cached("nobody0@a.example"), Some(None)));
    assert!(cache.cached("carl@remote.example").is_none());
}

//! Tests of the grace period and the queue. Tokio's clock is paused, so the times do not depend on the machine.

use std::sync::atomic::Ordering;

use futures_util::future::join_all;

use super::*;

/// One resource, and the session that has it.
#[derive(Default)]
struct Resource {
    queues: Arc<BindQueues>,
    holder: Mutex<Option<Arc<SessionHandle>>>,
}

impl Resource {
    /// Binds a session that stays connected. Returns the time that it has waited, in whole seconds.
    async fn bind(&self) -> u64 {
        let full: FullJid = "house@localhost/home-assistant".parse().expect("a JID");
        let began = Instant::now();
        let holder = || self.holder.lock().clone();
        let _guard = self.queues.wait(&full, QUEUE_TIMEOUT, holder).await;

        let session = SessionHandle::new(full, None, None, eider_base::clock::now(), 1_000);
        session.bound_at.get_or_init(Instant::now);
        *self.holder.lock() = Some(Arc::new(session));
        began.elapsed().as_secs()
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_is_protected_only_while_it_is_new() {
    let resource = Resource::default();
    assert_eq!(resource.bind().await, 0);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(resource.bind().await, 2);
    sleep(GRACE_PERIOD).await;
    assert_eq!(resource.bind().await, 0);
}

#[tokio::test(start_paused = true)]
async fn the_wait_ends_with_the_session_or_its_stream() {
    let resource = Resource::default();
    resource.bind().await;
    for is_resumable in [false, true] {
        let disconnect = async {
            sleep(Duration::from_secs(1)).await;
            let mut holder = resource.holder.lock();
            match holder.as_ref() {
                Some(session) if is_resumable => {
                    session.about.waits_until.store(1, Ordering::Relaxed);
                }
                _ => *holder = None,
            }
        };
        assert_eq!(tokio::join!(resource.bind(), disconnect).0, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn requests_are_served_in_order_and_within_the_timeout() {
    let resource = Resource::default();
    let waited = join_all((0..7).map(|_| resource.bind())).await;
    assert_eq!(waited, [0, 3, 6, 9, 12, 12, 12]);
    assert!(resource.queues.0.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_request_leaves_the_queue() {
    let resource = Resource::default();
    resource.bind().await;
    let cancelled = timeout(Duration::from_secs(1), resource.bind()).await;
    assert!(cancelled.is_err());
    assert!(resource.queues.0.lock().is_empty());
}

//! Lifecycle hooks for a member in an AWS Auto Scaling group.
//!
//! The instance counts as launched once the member is ready. When the group terminates it, the load balancer goes on sending
//! clients for minutes. The member therefore serves until the termination hook opens, and then hands its slots and its vote to the
//! others.
//!
//! `BEGINS` and `ENDS` are the names of the launch hook and the termination hook. `Group::go_on` completes a hook, and returns
//! false if it is not open. `Group::wait` does not wait: it extends the hook's timeout, and returns the same.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use eider_admin::commands::ClusterCommands;
use eider_aws::group::{BEGINS, ENDS, Group};
use eider_base::lifecycle::Lifecycle;
use eider_base::{lifecycle, tasks};
use eider_config::{Cloud, Cluster};
use tokio::time::{sleep, timeout};

/// The interval for retrying requests to AWS, and for checking the lifecycle state.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How long to wait for a hook that AWS has not opened yet. AWS can open the launch hook after the member is ready, and opens the
/// termination hook only after the load balancer's deregistration delay, which is 300 seconds unless it is set.
const HOOK_OPENS_WITHIN: Duration = Duration::from_secs(600);

/// Tracks whether the Auto Scaling group is terminating this instance. It outlives the member, whose stop can be cut short.
#[derive(Default)]
pub(crate) struct Instance {
    /// Set once the member leaves because the group is terminating this instance.
    terminating: Arc<OnceLock<Group>>,
}

impl Instance {
    /// Completes the launch hook, and leaves the cluster when the group terminates this instance. Does nothing without a cloud.
    pub fn follow(
        &self,
        config: &Cluster,
        cluster: Arc<dyn ClusterCommands>,
        lifecycle: &Lifecycle,
    ) {
        if config.cloud_provider != Some(Cloud::Aws) {
            return;
        }
        let name = config.autoscaling_group.clone().unwrap_or_default();
        let time_limit = Duration::from_secs(config.leave_seconds.into());
        let (lifecycle, terminating) = (lifecycle.clone(), self.terminating.clone());
        tasks::spawn(async move {
            // A member that is stopped meanwhile leaves the termination to its next start.
            let serving = serve_until_deregistered(&name, &lifecycle);
            let Some(group) = lifecycle.soft_stop().run_until_cancelled(serving).await else {
                return;
            };
            let group = terminating.get_or_init(|| group);

            tracing::info!("leaving the cluster, because this instance is being terminated");
            if !leave_cluster(group, &*cluster, &lifecycle, time_limit).await {
                tracing::warn!(
                    "no other member took over within cluster.leave_seconds: stopping anyway"
                );
                lifecycle.stop();
            }
            let extending = extend_termination_hook(group);
            lifecycle.hard_stop().run_until_cancelled(extending).await;
        });
    }

    /// Completes the termination hook if the instance is being terminated. Call it after the drain.
    pub async fn complete_termination(&self) {
        let Some(group) = self.terminating.get() else {
            return;
        };
        let completed = timeout(HOOK_OPENS_WITHIN, complete(group, ENDS));
        if lifecycle::with_watchdog(completed).await != Ok(true) {
            tracing::warn!(
                "the Auto Scaling group has not accepted the completion of its termination hook"
            );
        }
    }
}

/// Completes the launch hook, and returns when the group is terminating this instance and its load balancer has let it go.
async fn serve_until_deregistered(name: &str, lifecycle: &Lifecycle) -> Group {
    let group = retry(|| Group::of_this_machine(name)).await;
    let launch = async {
        // If only the server was restarted, and not the instance, the launch hook never opens.
        if complete(&group, BEGINS).await {
            tracing::info!("reported this instance as ready to the Auto Scaling group {name}");
        }
        std::future::pending().await
    };
    tokio::select! {
        () = launch => {}
        () = until_terminating(&group) => {}
    }

    tracing::info!(
        "the Auto Scaling group is terminating this instance: serving until the load balancer has deregistered it"
    );
    lifecycle.announce_leaving();
    let opened = async {
        while !retry(|| group.wait(ENDS)).await {
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout(HOOK_OPENS_WITHIN, opened).await.is_err() {
        tracing::warn!(
            seconds = HOOK_OPENS_WITHIN.as_secs(),
            "the Auto Scaling group has not opened its termination hook in time"
        );
    }
    group
}

/// Completes a lifecycle hook as soon as it is open. Returns false if it does not open in time.
async fn complete(group: &Group, hook: &str) -> bool {
    let began = Instant::now();
    while !retry(|| group.go_on(hook)).await {
        if began.elapsed() >= HOOK_OPENS_WITHIN {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}

/// Extends the launch hook while the member waits for an operator. Otherwise the group would keep replacing the instance.
pub(super) async fn extend_launch_hook(
    config: &Cluster,
    is_waiting: impl Fn() -> bool,
) -> Infallible {
    if config.cloud_provider != Some(Cloud::Aws) {
        std::future::pending::<()>().await;
    }
    let name = config.autoscaling_group.as_deref().unwrap_or_default();
    loop {
        if is_waiting() {
            let result = async { Group::of_this_machine(name).await?.wait(BEGINS).await };
            if let Err(why) = result.await {
                tracing::debug!("cannot extend the Auto Scaling lifecycle hook: {why}");
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Keeps the instance from being terminated during the drain, which may be allowed more time than the hook.
async fn extend_termination_hook(group: &Group) {
    loop {
        sleep(POLL_INTERVAL).await;
        if let Err(why) = group.wait(ENDS).await {
            tracing::debug!("cannot extend the Auto Scaling lifecycle hook: {why}");
        }
    }
}

async fn until_terminating(group: &Group) {
    loop {
        match group.is_terminating().await {
            Ok(true) => return,
            Ok(false) => {}
            Err(why) => tracing::debug!("whether this machine ends is not known: {why}"),
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Removes this member: another one takes its vote, and then tells it to drain. Until then, it keeps serving and extends the
/// termination hook. Returns false if the drain has not started within `time_limit`.
async fn leave_cluster(
    group: &Group,
    cluster: &dyn ClusterCommands,
    lifecycle: &Lifecycle,
    time_limit: Duration,
) -> bool {
    let soft_stop = lifecycle.soft_stop();
    let began = Instant::now();
    while began.elapsed() < time_limit {
        if let Err(why) = group.wait(ENDS).await {
            tracing::warn!("cannot extend the Auto Scaling lifecycle hook: {why}");
        }
        // `None` names this member. The member that performs the removal may exit first, so the request is repeated.
        if let Err(why) = cluster.remove(None).await {
            tracing::info!("this member cannot leave yet: {why}");
        }
        if timeout(POLL_INTERVAL, soft_stop.cancelled()).await.is_ok() {
            return true;
        }
    }
    false
}

/// Repeats a request to AWS until it succeeds. An error is logged if it differs from the previous one.
async fn retry<T, F: Future<Output = Result<T, String>>>(request: impl Fn() -> F) -> T {
    let mut last_error = String::new();
    loop {
        match request().await {
            Ok(result) => return result,
            Err(why) if why == last_error => {}
            Err(why) => {
                tracing::warn!("a request to AWS Auto Scaling failed, will retry: {why}");
                last_error = why;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

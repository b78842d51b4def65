//! The first step of a member's start: waits for the database, and then joins the cluster or creates it.

use std::sync::Arc;

use eider_admin::commands::Answers;
use eider_base::lifecycle;
use eider_cluster::Joined;
use eider_cluster::recovery::{self, Progress};
use eider_storage::Members;
use parking_lot::Mutex;

use super::lost_cluster::LostCluster;
use super::{EXIT_FENCED, auto_recovery, autoscaling, join_secret, unsupported};
use crate::server::{Error, Setup, database};

/// Joins the cluster, or creates it. `None` if the server is told to stop meanwhile.
pub(super) async fn join(setup: &Setup) -> Result<Option<(Arc<Members>, Joined)>, Error> {
    let lifecycle = &setup.lifecycle;
    let joining = async {
        let members = database::members(&setup.reloader, lifecycle).await?;
        lifecycle.begin("looking for the cluster".to_owned());
        let joined = open_and_join(setup, &members).await;
        if let Err(Error::Cluster(
            reason @ (eider_cluster::Error::Removed(_) | eider_cluster::Error::SetAside { .. }),
        )) = &joined
        {
            tracing::warn!("this member is exiting: {reason}");
            std::process::exit(EXIT_FENCED);
        }
        let joined = joined?;
        lifecycle.begin("checking the versions of the other members".to_owned());
        unsupported::refuse(&joined, &members).await?;
        Ok((members, joined))
    };
    tokio::select! {
        joined = lifecycle::with_extended_timeout(joining) => joined.map(Some),
        () = lifecycle.soft_stop().cancelled() => Ok(None),
    }
}

/// Opens the Raft store and waits to join. Meanwhile, automatic recovery or `eider cluster recover` can replace a lost cluster.
async fn open_and_join(setup: &Setup, members: &Arc<Members>) -> Result<Joined, Error> {
    let config = setup.reloader.current();
    join_secret::note_if_new(&config)?;
    let founding = join_secret::FoundingSecret::read(members).await?;
    let secrets = founding
        .first_of(&config.cluster)
        .map_err(Error::JoinSecret)?;
    let opened = eider_cluster::open(&config, secrets, members.clone()).await?;
    let lost = LostCluster::new(members.clone(), &opened, &setup.program);
    setup.commands.send_replace(Answers::Recovery(lost.clone()));
    let (store, local) = (opened.store.clone(), opened.local.clone());
    let progress = Mutex::new(Progress::Idle);
    let needs_operator =
        || !config.cluster.auto_recover || matches!(*progress.lock(), Progress::Blocked(_));
    let report = |what| {
        let what = lost.advice().filter(|_| needs_operator()).unwrap_or(what);
        setup
            .lifecycle
            .begin(auto_recovery::describe(what, &progress.lock()));
    };
    let is_waiting = || lost.advice().is_some() || *progress.lock() != Progress::Idle;
    tokio::select! {
        joined = opened.join(&config, report) => match (&joined, store.founding_status().cluster) {
            (Err(_), Some(own)) if recovery::was_replaced(&**members, own).await == Ok(true) => {}
            _ => return Ok(joined?),
        },
        () = auto_recovery::watch(&config.cluster, members.clone(), &local, &progress) => {}
        never = founding.offer_reloaded(setup.reloader.watch(), &local.port) => match never {},
        never = lost.follow(needs_operator) => match never {},
        never = autoscaling::extend_launch_hook(&config.cluster, is_waiting) => match never {},
    }
    let aside =
        eider_cluster::set_aside(&config, local.member()).map_err(eider_cluster::Error::from)?;
    tracing::warn!(
        "this member is exiting: its cluster is lost. Its cluster state was moved to {aside}, and it will join as a new \
         member when restarted"
    );
    std::process::exit(EXIT_FENCED)
}

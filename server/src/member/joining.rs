//! The first step of a member's start: waits for the database, and then joins the cluster or creates it.

use std::sync::Arc;

use eider_admin::commands::Answers;
use eider_base::lifecycle;
use eider_cluster::Joined;
use eider_storage::Members;

use super::lost_cluster::LostCluster;
use super::{EXIT_FENCED, autoscaling, unsupported};
use crate::server::{Begun, Error, database};

/// Finds the cluster, or founds it. `None` if the server is told to stop meanwhile.
pub(super) async fn join(begun: &Begun) -> Result<Option<(Arc<Members>, Joined)>, Error> {
    let lifecycle = &begun.lifecycle;
    let joining = async {
        let members = database::members(&begun.reloader, lifecycle).await?;
        lifecycle.begin("looking for the cluster".to_owned());
        let joined = found(begun, &members).await;
        if let Err(Error::Cluster(removed @ eider_cluster::Error::Removed(_))) = &joined {
            tracing::warn!("this member is exiting: {removed}");
            std::process::exit(EXIT_FENCED);
        }
        let joined = joined?;
        lifecycle.begin("checking the versions of the other members".to_owned());
        unsupported::refuse(&joined, &members).await?;
        Ok((members, joined))
    };
    tokio::select! {
        joined = lifecycle::patiently(joining) => joined.map(Some),
        () = lifecycle.soft_stop().cancelled() => Ok(None),
    }
}

async fn found(begun: &Begun, members: &Arc<Members>) -> Result<Joined, Error> {
    let config = begun.reloader.current();
    let opened = eider_cluster::open(&config, members.clone()).await?;
    let lost = LostCluster::new(members.clone(), &opened, &begun.program);
    begun.commands.send_replace(Answers::Recovery(lost.clone()));
    let waits = |what| begun.lifecycle.begin(lost.advice().unwrap_or(what));
    tokio::select! {
        joined = opened.join(&config, waits) => Ok(joined?),
        never = lost.follow() => match never {},
        never = autoscaling::kept(&config.cluster, || lost.advice().is_some()) => match never {},
    }
}

//! Wakes the work that finishes what a failed member has left half done.

use std::collections::BTreeSet;
use std::sync::Arc;

use eider_base::slots::{Run, View};
use tokio::sync::watch;

use super::Peers;

/// Reports each takeover since its creation, also one that happens while its owner is busy. Several can count as one.
pub struct Takeovers {
    /// `None` on a single server.
    views: Option<watch::Receiver<Arc<View>>>,
    runs: BTreeSet<Run>,
    is_under_way: bool,
}

impl Peers {
    pub fn takeovers(&self) -> Takeovers {
        let mut takeovers = Takeovers {
            views: self.views(),
            runs: BTreeSet::new(),
            is_under_way: false,
        };
        takeovers.follow_view();
        takeovers
    }
}

impl Takeovers {
    /// Waits until a run is gone and every slot has a home again. If that run had slots, it is fenced by then. On a single
    /// server, this never completes. Dropping the future loses no takeover.
    pub async fn completed(&mut self) {
        loop {
            if self.follow_view() && std::mem::take(&mut self.is_under_way) {
                return;
            }
            let has_changed = match &mut self.views {
                Some(views) => views.changed().await.is_ok(),
                None => false,
            };
            if !has_changed {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Notes what has changed, and returns whether every slot has a home.
    fn follow_view(&mut self) -> bool {
        let Some(views) = &mut self.views else {
            return true;
        };
        let view = views.borrow_and_update().clone();
        let has_homes = view.homes.iter().all(|home| view.runs.contains(home));

        // A slot without a home also reveals a run that had failed before this one started.
        self.is_under_way |= !has_homes || !self.runs.is_subset(&view.runs);
        self.runs.clone_from(&view.runs);
        has_homes
    }
}

//! The handlers of peer messages about shared groups.

use std::sync::Arc;

use eider_core::peers::{Handle, Receipt, Source, messages};

use super::Dispatcher;
use super::handlers::spawn_handler;

impl Handle<Dispatcher> for messages::ApplyGroups {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        spawn_handler(receipt, async move {
            home.groups.apply(&self.account).await;
            Some(())
        });
    }
}

impl Handle<Dispatcher> for messages::GroupsChanged {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        home.rosters.groups.changed_locally(&self.host);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::NewcomersPossible {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        home.rosters.groups.expect_newcomers_locally(&self.host);
        receipt.done();
    }
}

impl Handle<Dispatcher> for messages::RefreshGroups {
    async fn handle(self, home: Arc<Dispatcher>, _: Source, receipt: Receipt) {
        let refreshing = home.parts.presence.refresh_groups(&self.host);
        spawn_handler(receipt, async move { refreshing.await.ok() });
    }
}

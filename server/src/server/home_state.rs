//! Finds what the login queue needs to know from an account's home.

use std::future::ready;
use std::sync::Arc;

use eider_c2s::session::SessionParts;
use eider_core::peers::{FeatureLevel, messages};
use eider_net::access::overload::{AskHome, HomeState};

pub fn local(parts: &SessionParts, account: &str) -> HomeState {
    HomeState {
        has_session: !parts.sessions.of(account).is_empty(),
        catching_up: parts.metrics.sessions_catching_up.get(),
    }
}

pub(super) fn ask(parts: Arc<SessionParts>) -> AskHome {
    Box::new(move |account| {
        let peers = &parts.sessions.peers;
        let slot = peers.slot(account);
        if peers.serves(slot) || !peers.all_support(FeatureLevel::V0_4) {
            return Box::pin(ready(local(&parts, account)));
        }

        let account = account.to_owned();
        let answer = peers.ask(slot, &messages::LoginState { account });
        Box::pin(async move { answer.get().await.unwrap_or_default() })
    })
}

//! Finds what the login queue needs to know from an account's home.

use std::future::ready;
use std::net::IpAddr;
use std::sync::Arc;

use eider_base::metrics::Metrics;
use eider_core::peers::{FeatureLevel, messages};
use eider_core::sessions::Sessions;
use eider_net::access::counted_address;
use eider_net::access::overload::{AskHome, HomeState, is_resumption_likely};

/// Counts the account's sessions from `address`. A member of version 0.6.0 names no address, and all sessions count for it.
pub fn local(
    sessions: &Sessions,
    metrics: &Metrics,
    account: &str,
    address: Option<IpAddr>,
) -> HomeState {
    let mut own = sessions.of(account);
    if let Some(address) = address.map(counted_address) {
        own.retain(|session| session.peer().map(counted_address) == Some(address));
    }

    // A failover also disconnects the clients of young sessions, which have not given up.
    let is_failover = sessions.peers.inherited().is_some();
    HomeState {
        has_session: !own.is_empty(),
        expects_resumption: own.iter().any(|session| {
            !session.has_stream() && (is_failover || is_resumption_likely(session.since))
        }),
        catching_up: metrics.sessions_catching_up.get(),
    }
}

pub(super) fn ask(sessions: Arc<Sessions>, metrics: Arc<Metrics>) -> AskHome {
    Box::new(move |account, address| {
        let peers = &sessions.peers;
        let slot = peers.slot(account);
        if peers.serves(slot) {
            return Box::pin(ready(local(&sessions, &metrics, account, Some(address))));
        }

        let account = account.to_owned();
        if !peers.all_support(FeatureLevel::V0_7) {
            let answer = peers.ask(slot, &messages::LoginState { account });
            return Box::pin(async move { answer.get().await.unwrap_or_default() });
        }

        let answer = peers.ask(slot, &messages::LoginStateFrom { account, address });
        Box::pin(async move { answer.get().await.unwrap_or_default() })
    })
}

//! Finds what the login queue needs to know from an account's home.

use std::future::ready;
use std::sync::Arc;

use eider_base::metrics::Metrics;
use eider_core::peers::messages;
use eider_core::sessions::Sessions;
use eider_net::access::overload::{AskHome, HomeState, is_resumption_likely};

pub fn local(sessions: &Sessions, metrics: &Metrics, account: &str) -> HomeState {
    let own = sessions.of(account);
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
    Box::new(move |account| {
        let peers = &sessions.peers;
        let slot = peers.slot(account);
        if peers.serves(slot) {
            return Box::pin(ready(local(&sessions, &metrics, account)));
        }

        let account = account.to_owned();
        let answer = peers.ask(slot, &messages::LoginState { account });
        Box::pin(async move { answer.get().await.unwrap_or_default() })
    })
}

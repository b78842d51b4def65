//! Finds what the login queue needs to know from an account's home.

use std::future::ready;
use std::net::IpAddr;
use std::sync::Arc;

use eider_base::metrics::Metrics;
use eider_core::peers::{FeatureLevel, messages};
use eider_core::sessions::{SessionHandle, Sessions};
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
    if let Some(address) = address {
        own.retain(|session| is_from(session, address));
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

fn is_from(session: &SessionHandle, address: IpAddr) -> bool {
    session.peer().map(counted_address) == Some(counted_address(address))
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

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use eider_xmpp::jid::BareJid;

    use super::*;

    #[test]
    fn a_session_counts_only_for_its_own_address() {
        let cases = [
            (Some("192.0.2.1"), "192.0.2.1", true),
            (Some("192.0.2.1"), "::ffff:192.0.2.1", true),
            (Some("192.0.2.1"), "192.0.2.2", false),
            (Some("2001:db8::1"), "2001:db8::2", true),
            (Some("2001:db8::1"), "2001:db8:0:1::1", false),
            (None, "192.0.2.1", false),
        ];
        let account = BareJid::new(Some("anna"), "example.org").unwrap();
        for (peer, login, counts) in cases {
            let full = account.with_resource("phone").unwrap();
            let peer = peer.map(|peer| peer.parse().unwrap());
            let session = SessionHandle::new(full, None, peer, SystemTime::UNIX_EPOCH, 1024);
            let login = login.parse().unwrap();
            assert_eq!(is_from(&session, login), counts, "{peer:?} and {login}");
        }
    }
}

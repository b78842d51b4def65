//! RFC 6121 §4.3: the rules that decide how a presence probe is answered.

use crate::roster::subscription::State;

/// What a presence probe gets (RFC 6121 §4.3.2 and §4.6.6).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeAnswer {
    /// `unsubscribed` from the bare JID. It does not cancel a pre-approval.
    Unsubscribed,
    /// `unavailable` from the bare JID, with the time of the last activity if that is known.
    Offline,
    /// The complete last broadcast presence of each available resource.
    All,
    /// An empty available or unavailable presence from one resource.
    AvailabilityOnly {
        /// The resource asked about.
        resource: String,
        available: bool,
    },
}

/// The facts that decide the answer to a probe.
#[derive(Debug, Clone, Copy)]
pub struct Probe<'a> {
    /// The account's subscription state with the prober. `None` if the account does not exist.
    pub state: Option<State>,
    /// The prober is the account itself.
    pub own: bool,
    /// The resource the probe is addressed to.
    pub resource: Option<&'a str>,
    /// The account's available resources.
    pub available: &'a [&'a str],
    /// The resource addressed has sent the prober directed presence.
    pub directed: bool,
}

impl Probe<'_> {
    pub fn answer(&self) -> ProbeAnswer {
        let Some(state) = self.state else {
            return ProbeAnswer::Unsubscribed;
        };
        let is_available = |resource: &str| self.available.contains(&resource);
        let availability = |resource: &str, available: bool| ProbeAnswer::AvailabilityOnly {
            resource: resource.to_owned(),
            available,
        };
        match (state.from() || self.own, self.resource) {
            (true, None) if self.available.is_empty() => ProbeAnswer::Offline,
            (true, None) => ProbeAnswer::All,
            (true, Some(resource)) => availability(resource, is_available(resource)),
            // A resource that has sent the prober directed presence counts as available, even if it has broadcast none.
            (false, Some(resource)) if self.directed => availability(resource, true),
            (false, _) => ProbeAnswer::Unsubscribed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROBE: Probe<'static> = Probe {
        state: Some(State::None),
        own: false,
        resource: None,
        available: &["a", "b"],
        directed: false,
    };

    #[test]
    fn non_subscribers_get_unsubscribed() {
        assert_eq!(
            Probe {
                state: None,
                ..PROBE
            }
            .answer(),
            ProbeAnswer::Unsubscribed
        );
        for state in [
            State::None,
            State::To,
            State::NonePendingIn,
            State::ToPendingIn,
        ] {
            let probe = Probe {
                state: Some(state),
                ..PROBE
            };
            assert_eq!(probe.answer(), ProbeAnswer::Unsubscribed);
            let full = Probe {
                resource: Some("a"),
                ..probe
            };
            assert_eq!(full.answer(), ProbeAnswer::Unsubscribed);
        }
    }

    #[test]
    fn subscribers_get_the_presence_of_the_probed_address() {
        for state in [State::From, State::FromPendingOut, State::Both] {
            let probe = Probe {
                state: Some(state),
                ..PROBE
            };
            assert_eq!(probe.answer(), ProbeAnswer::All);
            assert_eq!(
                Probe {
                    available: &[],
                    ..probe
                }
                .answer(),
                ProbeAnswer::Offline
            );
            let one = |resource| {
                Probe {
                    resource: Some(resource),
                    ..probe
                }
                .answer()
            };
            let availability = |resource: &str, available| ProbeAnswer::AvailabilityOnly {
                resource: resource.to_owned(),
                available,
            };
            assert_eq!(one("a"), availability("a", true));
            assert_eq!(one("c"), availability("c", false));
        }
        assert_eq!(Probe { own: true, ..PROBE }.answer(), ProbeAnswer::All);
    }

    #[test]
    fn directed_presence_answers_for_its_resource_only() {
        let full = Probe {
            resource: Some("hidden"),
            directed: true,
            ..PROBE
        };
        assert_eq!(
            full.answer(),
            ProbeAnswer::AvailabilityOnly {
                resource: "hidden".into(),
                available: true
            }
        );
        assert_eq!(
            Probe {
                resource: None,
                ..full
            }
            .answer(),
            ProbeAnswer::Unsubscribed
        );
    }
}

//! Flow control for stanzas from a remote server or a component: limits the unhandled backlog, and applies the rate limit.

use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_core::sessions::federation::InboundRoute;
use eider_net::access::{Class, Meter, Verdict};
use eider_xmpp::error::{StreamCondition, StreamError};
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout};

use crate::channel::StreamEnd;
use crate::lanes::Lanes;

/// Reading pauses while this many bytes are unhandled.
const UNHANDLED_BYTES: usize = 1024 * 1024;
/// The most stanzas that are handled concurrently.
const LANES_MAX: usize = 256;
/// The timeout for handling the remaining stanzas after a stream has ended.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The unhandled stanzas of one stream and its rate limit, which together decide whether more may be read.
pub struct InboundFlowControl {
    /// The stanzas that are waiting or being handled.
    pub lanes: Lanes,
    arrivals: Arc<dyn InboundRoute>,
    /// `None` until the peer is authenticated.
    meter: Option<Meter>,
    paused_until: Option<Instant>,
}

impl InboundFlowControl {
    /// Creates an empty intake that passes stanzas to `arrivals`.
    pub fn new(arrivals: Arc<dyn InboundRoute>) -> InboundFlowControl {
        let route = arrivals.clone();
        let handle = move |stanza: Stanza| -> BoxFuture<'static, ()> {
            let route = route.clone();
            Box::pin(async move { route.arrive(stanza).await })
        };
        InboundFlowControl {
            lanes: Lanes::new(Box::new(handle)),
            arrivals,
            meter: None,
            paused_until: None,
        }
    }

    /// Sets the traffic class that limits incoming data.
    pub fn set_class(&mut self, class: Arc<Class>) {
        match &mut self.meter {
            Some(meter) => meter.set_class(class),
            None => self.meter = Some(Meter::new(class, std::time::Instant::now())),
        }
    }

    /// Whether more may be read.
    pub fn has_room(&mut self, now: Instant) -> bool {
        self.paused_until.take_if(|until| *until <= now);
        self.paused_until.is_none()
            && self.lanes.bytes() < UNHANDLED_BYTES
            && self.lanes.in_progress() < LANES_MAX
    }

    /// The end of the current pause in reading, if the traffic class was exceeded.
    pub fn paused_until(&self) -> Option<Instant> {
        self.paused_until
    }

    /// Counts one element, and the bytes that were read since the last.
    ///
    /// # Errors
    /// If the peer has exceeded its traffic class so far that the stream must be closed.
    pub fn charge(&mut self, bytes: u64, now: Instant, metrics: &Metrics) -> Result<(), StreamEnd> {
        let Some(meter) = &mut self.meter else {
            return Ok(());
        };
        match meter.take(bytes, 1, now.into_std()) {
            Verdict::Go => {}
            Verdict::Wait(time) => {
                metrics.refused("traffic");
                self.paused_until = Some(now + time);
            }
            Verdict::Disconnect => {
                let violation = StreamError::new(StreamCondition::PolicyViolation);
                return Err(violation.limit("traffic").into());
            }
        }
        Ok(())
    }

    /// Finishes the remaining stanzas when the stream ends, within a timeout.
    pub async fn handle_all(&mut self) {
        let all = async {
            while self.lanes.in_progress() > 0 {
                self.lanes.next().await;
            }
        };
        let _ = timeout(DRAIN_TIMEOUT, all).await;
    }

    /// Returns an error for each stanza that was still waiting when [`InboundFlowControl::handle_all`] timed out.
    pub fn abandon_waiting(&mut self) {
        for stanza in self.lanes.take_waiting() {
            self.arrivals.abandon(&stanza);
        }
    }
}

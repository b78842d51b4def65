//! A session whose slot goes to another home takes its stream along, so that its client notices a pause and nothing else.
//!
//! It is saved and taken up as one that waits for its client, and then its stream comes to it without a word. One without
//! stream management has that for the way, which keeps what comes meanwhile.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Session;
use super::resume::{refuse, write_again};
use crate::sessions::control::Onward;
use crate::stream::GoesOn;
use crate::stream::wire::Wire;
use crate::xep::stream_management::{Sent, StreamManagement};

/// How long a stream may take to come to the next home.
const WAY: Duration = Duration::from_secs(15);
/// How long all that move together wait for a client without stream management to take what is written. What it takes later
/// stays owed, and comes twice.
const WRITING: Duration = Duration::from_millis(250);

/// A stream while its session is saved.
pub(super) struct Aside {
    pub wire: Box<Wire>,
    goes_on: GoesOn,
    onward: Arc<dyn Onward>,
}

impl Session {
    /// Whether its client may take it up again on another stream.
    pub(super) fn is_resumable(&self) -> bool {
        self.sm.as_ref().is_some_and(|sm| sm.id.is_some())
    }

    /// Whether that holds at another home or in the next run too. Nobody logs in as the same anonymous user again.
    pub(super) fn outlasts_stream(&self) -> bool {
        self.account().is_some() && self.is_resumable()
    }

    /// Whether it can go on at another home, with its stream or without.
    pub(super) fn can_move(&self) -> bool {
        self.outlasts_stream() || self.onward().is_some()
    }

    /// What carries its stream, where its slot goes and that can be done.
    fn onward(&self) -> Option<Arc<dyn Onward>> {
        let (onward, wire) = (&self.parting.as_ref()?.onward, self.wire.as_ref()?);
        onward.can_carry(wire).then(|| onward.clone())
    }

    /// Parts with a stream that is to be carried, and becomes a session that can be saved.
    pub(super) async fn set_stream_aside(&mut self) -> Option<Aside> {
        let onward = self.onward()?;
        let mut wire = self.wire.take()?;
        if !self.paid_when_written.is_empty()
            && let Ok(Ok(())) = timeout(WRITING, poll_fn(|cx| wire.poll_write(cx))).await
        {
            self.pay_all_written();
        }
        self.meter = Some(Box::new(wire.meter().clone()));
        let (is_managed, is_resumable) = (self.sm.is_some(), self.is_resumable());
        let sm = (self.sm).get_or_insert_with(|| Box::new(StreamManagement::new(None, WAY)));
        let session = sm.id.get_or_insert_with(|| {
            sm.resume = WAY;
            let (now, watch) = (crate::clock::timestamp(), self.handle.resends.lock());
            (self.parts.resumables).register(&self.handle, now, watch.failed())
        });
        let goes_on = GoesOn {
            session: session.clone(),
            sent: sm.sent,
            is_managed,
            is_resumable,
            is_inactive: self.client_state.is_inactive(),
        };
        Some(Aside {
            wire,
            goes_on,
            onward,
        })
    }

    /// The session is saved: its stream follows it once the client has all that was written here.
    pub(super) fn send_after(&self, aside: Aside) {
        let Aside {
            mut wire,
            goes_on,
            onward,
        } = aside;
        let (identity, tls) = (self.identity.clone(), *self.handle.about.tls.lock());
        onward.carry(Box::pin(async move {
            let written = timeout(WAY, poll_fn(|cx| wire.poll_write(cx)));
            written.await.ok()?.ok()?;
            Some(wire.going_on(identity, tls, goes_on, Instant::now() + WAY))
        }));
    }

    /// Its stream has come after it: that gets what came meanwhile, and the session is again what it was.
    pub(super) fn take_carried(&mut self, mut wire: Wire, how: GoesOn) {
        let Some(sm) = self.sm.as_mut().filter(|_| self.wire.is_none()) else {
            return refuse(wire, None);
        };
        let had = how.sent.wrapping_sub(sm.acknowledged) as usize;
        if had > sm.unacknowledged().len() {
            return refuse(wire, None);
        }
        let mut unmanaged = Vec::new();
        if how.is_managed {
            write_again(&mut wire, &self.handle, sm.unacknowledged().range(had..));
            sm.new_stream();
            wire.acknowledged();
        } else {
            unmanaged.extend(sm.take_queue().into_iter().filter_map(Sent::into_delivery));
        }
        if !how.is_resumable {
            self.parts.resumables.remove(&how.session);
            sm.id = None;
            self.end_mirror();
        }
        self.sm = self.sm.take().filter(|_| how.is_managed);
        let about = &self.handle.about;
        about
            .stream_management
            .store(how.is_managed, Ordering::Relaxed);
        about.resumable.store(how.is_resumable, Ordering::Relaxed);
        about.inactive.store(how.is_inactive, Ordering::Relaxed);
        self.has_stream_again(wire, &how.session);
        unmanaged
            .into_iter()
            .for_each(|delivery| self.put(delivery));
        self.request_acknowledgement();
        if how.is_inactive {
            self.client_state.deactivate();
            self.parts.presence.asleep(&self.handle);
        } else {
            self.parts.presence.awake(&self.handle);
        }
    }
}

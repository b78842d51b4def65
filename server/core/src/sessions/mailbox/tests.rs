//! Tests of a full mailbox: which stanzas are left in storage, dropped, remembered and sent again.
//!
//! A stanza that does not fit is treated according to the kind of its `Delivery`. A `direct` stanza is refused, unless it is
//! owed. The mailbox then returns `Refused::Owed`, and queues one `Queued::Owed` marker for consecutive messages, at which the
//! session reads them from storage.
//!
//! A `copy`, such as presence, a carbon or a pubsub event, is dropped. The mailbox reports lost presence and events as `Missed`
//! once it is half empty, so that the current state can be sent again. It also remembers the *departed* resources, whose
//! unavailable presence was dropped. Beyond `DEPARTED_MAX` of them, it only counts them as `unlisted`.
//!
//! An `answer` replies to the session's own request, and a `push` reports a change to its account. A *control* is a command to
//! the session. *Pacing* makes a remote sender wait for room, so that a burst of stanzas is not dropped.

use std::task::Waker;

use bytes::Bytes;

use super::*;

const LIMIT_BYTES: usize = 4_096;

fn message_of_size(body: usize) -> Stanza {
    let body = "x".repeat(body);
    let xml = format!("<message from='a@b/c' to='d@b/e'><body>{body}</body></message>");
    Stanza::parse_stored(Bytes::from(xml)).expect("well-formed")
}

/// An owed message at this archive position. Two of them fit into the mailbox.
fn stored_message(position: i64) -> Delivery {
    Delivery {
        debt: Some(eider_storage::Position(position)),
        ..Delivery::direct(message_of_size(1_500))
    }
}

/// Takes the mail as a session that still holds `held_bytes` unacknowledged. Those bytes and the taken ones count against the
/// limit until the next take, so it takes two calls to free a mailbox completely.
fn take(mailbox: &Mailbox, held_bytes: usize) -> Mail {
    match mailbox.poll_take(&mut Context::from_waker(Waker::noop()), held_bytes) {
        Poll::Ready(mail) => mail,
        Poll::Pending => Mail::default(),
    }
}

#[test]
fn a_streamed_answer_leaves_room_and_no_gap() {
    let step = "<message xmlns='jabber:client'><body>So far</body>\
        <replace xmlns='urn:xmpp:message-correct:0' id='1'/><no-store xmlns='urn:xmpp:hints'/></message>";
    let carbon = format!(
        "<message><received xmlns='urn:xmpp:carbons:2'><forwarded xmlns='urn:xmpp:forward:0'>{step}</forwarded></received></message>"
    );
    let step = Stanza::parse_stored(Bytes::from(step)).unwrap();
    let carbon = Stanza::parse_stored(Bytes::from(carbon)).unwrap();

    for is_asleep in [false, true] {
        let mailbox = Mailbox::new(LIMIT_BYTES);
        mailbox.set_asleep(is_asleep);
        for _ in 0..300 {
            assert_eq!(mailbox.push(Delivery::direct(step.clone())), Ok(()));
            assert_eq!(mailbox.push(Delivery::copy(carbon.clone())), Ok(()));
        }

        assert_eq!(mailbox.waiting_bytes().0 == 0, is_asleep);
        assert_eq!(mailbox.push(stored_message(1)), Ok(()));
        assert_eq!(mailbox.gap(), None);
    }
}

#[test]
fn after_an_overflow_stored_messages_stay_in_storage_until_read() {
    let mailbox = Mailbox::new(LIMIT_BYTES);
    assert_eq!(mailbox.push(stored_message(1)), Ok(()));
    assert_eq!(mailbox.push(stored_message(2)), Ok(()));
    assert_eq!(mailbox.push(stored_message(3)), Err(Refused::Owed));
    assert_eq!(mailbox.push(stored_message(4)), Err(Refused::Owed));
    let large = Delivery::direct(message_of_size(1_500));
    assert_eq!(mailbox.push(large), Err(Refused::Full));
    assert_eq!(mailbox.push(Delivery::direct(message_of_size(1))), Ok(()));
    let mail = take(&mailbox, 0);
    assert!(mail.controls.is_empty(), "nobody ends the session");
    let positions: Vec<Option<i64>> = mail
        .stanzas
        .iter()
        .map(|queued| match queued {
            Queued::Owed(position) => Some(*position),
            Queued::Stanza(_) => None,
        })
        .collect();
    assert_eq!(positions, [None, None, Some(3), None]);
    // There is room again, but new messages must not overtake those that were left in storage. They are left there too, until the
    // session finishes a read of the storage during which no more have arrived.
    assert_eq!(take(&mailbox, 0).stanzas.len(), 0);
    assert_eq!(mailbox.push(stored_message(5)), Err(Refused::Owed));
    mailbox.begin_owed_read();
    assert_eq!(mailbox.push(stored_message(6)), Err(Refused::Owed));
    assert!(
        !mailbox.finish_owed_read(),
        "6 came after the reading began"
    );
    mailbox.begin_owed_read();
    assert!(mailbox.finish_owed_read());
    take(&mailbox, 0);
    assert_eq!(take(&mailbox, 0).stanzas.len(), 0);
    assert_eq!(mailbox.push(stored_message(7)), Ok(()));
}

/// The first stanza always fits, and so do answers. Pushes about the account's own changes may use twice the limit. Beyond that,
/// the session gets a control that ends it.
#[test]
fn a_full_mailbox_still_accepts_answers_and_pushes() {
    let mailbox = Mailbox::new(LIMIT_BYTES);
    assert_eq!(
        mailbox.push(Delivery::copy(message_of_size(10_000))),
        Ok(())
    );
    let refused = Err(Refused::Full);
    assert_eq!(mailbox.push(Delivery::copy(message_of_size(1))), refused);
    take(&mailbox, 0);
    take(&mailbox, LIMIT_BYTES);
    assert_eq!(mailbox.push(Delivery::direct(message_of_size(1))), refused);
    assert_eq!(
        mailbox.push(Delivery::answer(message_of_size(10_000))),
        Ok(())
    );
    assert_eq!(mailbox.push(Delivery::push(message_of_size(1_000))), Ok(()));
    assert!(take(&mailbox, LIMIT_BYTES).controls.is_empty());
    take(&mailbox, 2 * LIMIT_BYTES);
    assert_eq!(mailbox.push(Delivery::push(message_of_size(1))), refused);
    assert_eq!(take(&mailbox, 2 * LIMIT_BYTES).controls.len(), 1);
}

fn copy_of(xml: &str) -> Delivery {
    Delivery::copy(Stanza::parse_stored(Bytes::from(xml.to_owned())).expect("well-formed"))
}

/// A mailbox that is closed for a restart still accepts stanzas that would be lost, and the final `close` returns them.
#[test]
fn a_pep_event_for_a_saved_session_is_kept() {
    let mailbox = Mailbox::new(LIMIT_BYTES);
    mailbox.close_for_restart();
    let event =
        "<message from='a@b'><event xmlns='http://jabber.org/protocol/pubsub#event'/></message>";
    assert_eq!(mailbox.push(copy_of(event)), Ok(()));
    assert_eq!(mailbox.close().stanzas.len(), 1);
}

#[test]
fn dropped_presence_and_events_are_known_when_there_is_room() {
    let mailbox = Mailbox::new(LIMIT_BYTES);
    let unavailable_from = |number: usize| {
        copy_of(&format!(
            "<presence from='a@b/{number}' type='unavailable'/>"
        ))
    };
    assert_eq!(
        mailbox.push(Delivery::copy(message_of_size(10_000))),
        Ok(())
    );
    assert_eq!(mailbox.push(unavailable_from(0)), Err(Refused::Full));
    let carbon = mailbox.push(Delivery::copy(message_of_size(1)));
    assert_eq!(carbon, Err(Refused::Full));
    take(&mailbox, 0);
    let missed = |held_bytes| take(&mailbox, held_bytes).missed;
    assert_eq!(missed(LIMIT_BYTES), Missed::default(), "no room yet");
    let event =
        "<message from='a@b'><event xmlns='http://jabber.org/protocol/pubsub#event'/></message>";
    assert_eq!(mailbox.push(copy_of(event)), Err(Refused::Full));
    let all = Missed {
        presence: true,
        events: true,
    };
    assert_eq!(missed(0), all);
    assert_eq!(missed(0), Missed::default());
    let from = |departed: DepartedResources| {
        departed
            .from
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    assert_eq!(from(mailbox.take_departed()), ["a@b/0"]);
    assert_eq!(mailbox.take_departed(), DepartedResources::default());
    // Fill the mailbox again, and drop three more departures than it can list.
    take(&mailbox, LIMIT_BYTES);
    for number in 0..DEPARTED_MAX + 3 {
        assert_eq!(mailbox.push(unavailable_from(number)), Err(Refused::Full));
    }
    take(&mailbox, 0);
    // A newer presence from a listed resource replaces its dropped one, so that resource leaves the list.
    assert_eq!(mailbox.push(copy_of("<presence from='a@b/0'/>")), Ok(()));
    let taken = mailbox.take_departed();
    assert_eq!((taken.from.len(), taken.unlisted), (DEPARTED_MAX - 1, 3));
    // Taking the list empties it. The count stays until the client's view of presence has been corrected.
    assert_eq!(mailbox.take_departed().unlisted, 3, "until they are told");
    mailbox.clear_unlisted_departed(3);
    assert_eq!(mailbox.take_departed(), DepartedResources::default());
}

#[tokio::test]
async fn push_when_room_waits_until_the_stanza_fits() {
    let mailbox = std::sync::Arc::new(Mailbox::new(LIMIT_BYTES));
    take(&mailbox, 1_000);
    let waiting = tokio::spawn({
        let mailbox = mailbox.clone();
        async move {
            mailbox
                .push_when_room(Delivery::copy(message_of_size(10_000)))
                .await
        }
    });
    tokio::task::yield_now().await;
    take(&mailbox, 1_000);
    tokio::task::yield_now().await;
    assert!(!waiting.is_finished(), "it would not fit");
    assert_eq!(take(&mailbox, 0).stanzas.len(), 0);
    waiting.await.expect("no panic");
    let mail = take(&mailbox, 0);
    assert_eq!((mail.stanzas.len(), mail.refused), (1, 0));
}

#[tokio::test]
async fn half_empty_completes_when_the_client_has_acknowledged_enough() {
    let mailbox = std::sync::Arc::new(Mailbox::new(LIMIT_BYTES));
    assert_eq!(mailbox.push(Delivery::copy(message_of_size(3_000))), Ok(()));
    let waiting = tokio::spawn({
        let mailbox = mailbox.clone();
        async move { mailbox.half_empty().await }
    });
    tokio::task::yield_now().await;
    take(&mailbox, 0);
    tokio::task::yield_now().await;
    assert!(!waiting.is_finished(), "taken, and not acknowledged");
    take(&mailbox, 0);
    waiting.await.expect("no panic");
}

/// A session may delay senders by 30 seconds within a window of 120. A wait that times out, because the client reads nothing,
/// uses up all 30 at once.
#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_delays_a_burst_once() {
    let mailbox = Mailbox::new(LIMIT_BYTES);
    assert!(!mailbox.needs_pacing(2 * LIMIT_BYTES), "one always fits");
    take(&mailbox, LIMIT_BYTES);
    assert!(mailbox.needs_pacing(1));
    mailbox.pace(1).await;
    assert!(!mailbox.needs_pacing(1));
    tokio::time::advance(std::time::Duration::from_secs(120)).await;
    assert!(mailbox.needs_pacing(1));
}

/// Ten waits of three seconds each use up the same 30 seconds.
#[tokio::test(start_paused = true)]
async fn a_slow_client_delays_bursts_for_a_limited_time() {
    let mailbox = Mailbox::new(LIMIT_BYTES);
    for _ in 0..10 {
        take(&mailbox, LIMIT_BYTES);
        assert!(mailbox.needs_pacing(1));
        tokio::join!(mailbox.pace(1), async {
            tokio::time::sleep(std::time::Duration::from_secs(3)).await;
            take(&mailbox, 0);
        });
    }
    take(&mailbox, LIMIT_BYTES);
    assert!(!mailbox.needs_pacing(1));
}

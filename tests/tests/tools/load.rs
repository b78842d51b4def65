//! The load generator's parser, its placement of clients and its search for the capacity.

use eider_tests::load::scanner::{Event, Scanner, attribute, is_error, text_after};
use eider_tests::load::scenario::cluster::deployment::{Place, pairs};
use eider_tests::load::scenario::talk::capacity::Bounds;

#[test]
fn elements_are_found_byte_by_byte() {
    let stream: &[u8] = b"<?xml version='1.0'?><stream:stream id='1>2'><a x=\"y>\"><a>t</a><b/></a> <c/></stream:stream>";
    let (mut scanner, mut events, mut buffer) = (Scanner::default(), Vec::new(), Vec::new());
    for byte in stream {
        buffer.push(*byte);
        while let Some(event) = scanner.next(&buffer) {
            if let Event::Element(range) = &event {
                events.push(String::from_utf8_lossy(&buffer[range.clone()]).into_owned());
            } else {
                events.push(format!("{event:?}"));
            }
        }
        let consumable = scanner.consumable();
        buffer.drain(..consumable);
        scanner.consumed(consumable);
    }
    assert_eq!(
        events,
        ["Open", "<a x=\"y>\"><a>t</a><b/></a>", "<c/>", "Close"]
    );
}

#[test]
fn attributes_and_texts() {
    let element = b"<message id='a' xid='no' to=\"b\"><body>hello</body></message>";
    assert_eq!(attribute(element, "id"), Some("a"));
    assert_eq!(attribute(element, "to"), Some("b"));
    assert_eq!(attribute(element, "from"), None);
    assert_eq!(text_after(element, "<body"), Some("hello"));
}

#[test]
fn two_of_three_clients_are_away_and_two_of_three_messages_cross() {
    let places = pairs(50);
    let away = places.iter().filter(|place| place.socket != place.home);
    assert_eq!(away.count(), 66);
    let count =
        |crosses: fn(&[Place]) -> bool| places.chunks(2).filter(|pair| crosses(pair)).count();
    assert_eq!(count(|pair| pair[0].home != pair[1].home), 33);
    assert_eq!(count(|pair| pair[0].socket != pair[1].socket), 33);
}

#[test]
fn the_search_ends_near_the_capacity_from_above_and_below() {
    for capacity in [0, 11, 399, 400, 1_700, 9_000] {
        let mut bounds = Bounds::default();
        for _ in 0..12 {
            match bounds.next_rate(400) {
                Some(rate) if rate <= capacity => bounds.passed = Some(rate),
                Some(rate) => bounds.failed = Some(rate),
                None => {}
            }
        }
        assert_eq!(bounds.next_rate(400), None, "{capacity}");
        let found = bounds.passed.unwrap_or_default();
        assert!(100 * found >= 94 * capacity, "{found} of {capacity}");
    }
}

#[test]
fn a_bounce_is_recognised_with_either_kind_of_quotes() {
    assert!(is_error(b"<message type='error'/>"));
    assert!(is_error(b"<message type=\"error\"/>"));
    assert!(!is_error(b"<message type='chat'/>"));
}

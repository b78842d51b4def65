//! The fuzz targets, and the properties that each checks besides not panicking.

use std::path::Path;

use axum::http::{HeaderMap, HeaderValue};
use bytes::{Bytes, BytesMut};
use eider_config::load::from_text;
use eider_net::listener::proxy_protocol;
use eider_net::web::forwarded;
use eider_net::web::websocket::frames::{Event, Fault, Reader};
use eider_xmpp::payload::{
    blocking, bosh, caps, commands, data_forms, delay, disco, forwarding, hints, mam, private,
    pubsub, register, roster, rsm, stanza_id, upload, vcard,
};
use eider_xmpp::sasl::{self, ChannelBindings, ClientFirst, ScramHash};
use eider_xmpp::web_framing::Incoming;
use eider_xmpp::{
    Child, Element, Frame, Framer, FullJid, Jid, Limits, Received, Stanza, StreamCondition,
    StreamContext, datetime,
};

/// A decoder under test.
pub struct Target {
    /// Its name on the command line, and that of its directory of examples.
    pub name: &'static str,
    /// Panics if a property is violated.
    pub feed: fn(&[u8]),
    /// A generated example, in addition to those in the directory.
    pub more_examples: fn() -> Option<String>,
}

/// All targets.
pub const TARGETS: &[Target] = &[
    target("framing", framing),
    target("stanza", stanza),
    target("jid", jid),
    target("sasl", sasl_messages),
    target("payload", payload),
    target("proxy", proxy),
    target("websocket", websocket),
    target("bosh", bosh),
    target("forwarded", forwarded),
    target("lua", lua),
    target("erlang", super::ejabberd::term),
    target("ejabberd-xml", super::ejabberd::compressed_xml),
    Target {
        more_examples: || Some(super::dump::OPENFIRE.to_owned()),
        ..target("dump", super::dump::feed)
    },
    Target {
        more_examples: || Some(eider_config::render::example()),
        ..target("config", config)
    },
    target("xep0227", super::xep0227::document),
];

const fn target(name: &'static str, feed: fn(&[u8])) -> Target {
    Target {
        name,
        feed,
        more_examples: || None,
    }
}

/// The frames and the error do not depend on how the input is split.
fn framing(input: &[u8]) {
    let whole = frames(input, input.len().max(1));
    assert_eq!(whole, frames(input, 1));
    assert_eq!(whole, frames(input, 7));
}

fn frames(input: &[u8], piece: usize) -> (Vec<Frame>, Option<StreamCondition>) {
    let mut framer = Framer::new(Limits::BEFORE_LOGIN);
    let mut buffer = BytesMut::new();
    let mut found = Vec::new();
    for piece in input.chunks(piece) {
        buffer.extend_from_slice(piece);
        loop {
            match framer.next(&mut buffer) {
                Ok(Some(frame)) => found.push(frame),
                Ok(None) => break,
                Err(error) => return (found, Some(error.condition)),
            }
        }
        assert!(
            buffer.len() <= Limits::BEFORE_LOGIN.stanza_bytes,
            "unbounded buffer"
        );
    }
    (found, None)
}

/// An accepted stanza survives a round trip, matches its index, and is self-contained.
pub(super) fn stanza(input: &[u8]) {
    let context = StreamContext {
        lang: Some("en".into()),
        prefixes: vec![("h".into(), "urn:h".into())],
        sender: FullJid::parse("romeo@example.net/orchard").ok(),
        ..StreamContext::default()
    };
    let bytes = Bytes::copy_from_slice(input);
    let received = match Received::parse(bytes, &context, &Limits::AFTER_LOGIN) {
        Ok(Received::Stanza(stanza)) => stanza,
        Ok(Received::Other(element)) => return assert_round_trip(&element),
        Err(_) => return,
    };
    assert_eq!(
        received.from(),
        context.sender.as_ref().map(Jid::from).as_ref()
    );
    assert_consistent(&received);
    let appended = Element::new("x", "urn:x").into();
    let strip = |child: &Child<'_>| child.name.len().is_multiple_of(2);
    let to = Jid::parse("juliet@example.com").expect("a JID");
    let rewritten = received
        .rewrite()
        .to(to)
        .strip(&strip)
        .append(&appended)
        .build();
    assert_consistent(&rewritten);
    let _ = hints::archivable(&received);
    let _ = stanza_id::origin_id(&received);
    let _ = caps::Caps::of(&received);
}

fn assert_consistent(stanza: &Stanza) {
    let again = Stanza::parse_stored(stanza.as_bytes().clone()).expect("reads again");
    assert_eq!(again.as_bytes(), stanza.as_bytes());
    assert_eq!(again.id(), stanza.id());
    assert_eq!(again.type_attr(), stanza.type_attr());
    assert_eq!(again.to(), stanza.to());
    assert_eq!(again.from(), stanza.from());
    let tree = stanza.element();
    assert_round_trip(&tree);
    let trees = tree.children().zip(again.children());
    assert_eq!(tree.children().count(), stanza.children().len());
    for (child, (tree, other)) in stanza.children().zip(trees) {
        assert_eq!((child.name, &*child.ns), (tree.name(), tree.ns()));
        assert_eq!(child.range(), other.range());
        assert_eq!(&child.element(), tree);
    }
}

fn assert_round_trip(element: &Element) {
    let context = StreamContext::default();
    let written = element.to_xml();
    let read = Element::parse_in(written.as_bytes(), &context, &Limits::TRUSTED);
    assert_eq!(read.as_ref(), Ok(element));
}

/// Normalization is idempotent, and the parts add up to the whole JID.
pub(super) fn jid(input: &[u8]) {
    let Ok(text) = std::str::from_utf8(input) else {
        return;
    };
    let Ok(jid) = Jid::parse(text) else { return };
    assert_eq!(Jid::parse(jid.as_str()).as_ref(), Ok(&jid));
    let mut joined = String::new();
    if let Some(localpart) = jid.localpart() {
        joined = format!("{localpart}@");
    }
    joined.push_str(jid.domain());
    assert_eq!(joined, jid.bare_str());
    if let Some(resource) = jid.resource() {
        joined = format!("{joined}/{resource}");
    }
    assert_eq!(joined, jid.as_str());
}

pub(super) fn sasl_messages(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    if let Ok(Some(decoded)) = sasl::decode(&text) {
        assert_eq!(sasl::decode(&sasl::encode(&decoded)), Ok(Some(decoded)));
    }
    let _ = sasl::Plain::parse(input);
    let _ = sasl::trace(input);
    let _ = sasl::requested_identity(input);
    let _ = sasl::prepare_password(&text);
    let bindings = ChannelBindings::default();
    for (plus, offered) in [(false, false), (false, true), (true, true)] {
        let _ = ClientFirst::parse(ScramHash::Sha256, plus, offered, &bindings, input);
    }
}

pub(super) fn payload(input: &[u8]) {
    if let Ok(text) = std::str::from_utf8(input)
        && let Ok(at) = datetime::parse(text)
    {
        assert_eq!(datetime::parse(&datetime::format(at)), Ok(at));
    }
    let Ok(element) = Element::parse(input) else {
        return;
    };
    assert_round_trip(&element);
    run_all_parsers(&element);
    for child in element.children() {
        run_all_parsers(child);
        child.children().for_each(run_all_parsers);
    }
}

/// Higher than any configuration allows.
const ROSTER: roster::Limits = roster::Limits {
    max_name_bytes: 4096,
    max_group_bytes: 4096,
    max_groups: 1024,
};

fn run_all_parsers(element: &Element) {
    if let Ok(form) = data_forms::Form::parse(element) {
        assert_eq!(data_forms::Form::parse(&form.to_element()), Ok(form));
    }
    if let Ok(request) = rsm::Request::parse(element) {
        let items = ["a", "b", "c"];
        if let Some((range, _)) = request.page_of(&items, 2, |item| item) {
            assert!(range.len() <= 2 && range.end <= items.len());
        }
    }
    if let Ok(info) = disco::Info::parse(element) {
        let _ = caps::ver(&info, caps::Hash::Sha256);
    }
    if let Some(caps) = caps::Caps::parse(element) {
        assert_eq!(caps::Caps::parse(&caps.to_element()), Some(caps));
    }
    if let Some(delay) = delay::Delay::parse(element) {
        assert_eq!(delay::Delay::parse(&delay.to_element()), Some(delay));
    }
    let _ = forwarding::read(element);
    let _ = mam::Query::parse(element);
    let _ = mam::Preferences::parse(element);
    let _ = pubsub::Request::parse(element, true);
    let _ = pubsub::Request::parse(element, false);
    let _ = blocking::Change::parse(element);
    let _ = commands::Request::parse(element);
    let _ = register::Request::parse(element);
    let _ = private::parse(element, true);
    let _ = upload::SlotRequest::parse(element);
    let _ = roster::parse_get(element);
    let _ = roster::parse_set(element, &ROSTER);
    let _ = vcard::photo(element);
    let _ = vcard::parse_update(Some(element));
}

pub(super) fn proxy(input: &[u8]) {
    let _ = proxy_protocol::parse_v1(input);
    let _ = proxy_protocol::parse_v2(input);
}

/// The stream and the error do not depend on how the input is split.
fn websocket(input: &[u8]) {
    let whole = stream(input, input.len().max(1));
    assert_eq!(whole, stream(input, 1));
    assert_eq!(whole, stream(input, 7));
}

fn stream(input: &[u8], piece: usize) -> (Vec<u8>, Option<String>) {
    let (mut frames, mut incoming) = (Reader::default(), Incoming::default());
    let mut stream = Vec::new();
    for piece in input.chunks(piece) {
        let read = frames.read(&mut piece.to_vec(), |event| match event {
            Event::Text { piece, last } => incoming
                .take(piece, last, &mut stream)
                .map_err(|_| Invalid::Message),
            _ => Ok(()),
        });
        match read {
            Ok(()) => {}
            Err(Invalid::Frame(fault)) => return (stream, Some(fault.to_string())),
            // It does not matter how much of an invalid message was consumed.
            Err(Invalid::Message) => return (Vec::new(), Some("no element".to_owned())),
        }
    }
    (stream, None)
}

enum Invalid {
    Frame(Fault),
    Message,
}

impl From<Fault> for Invalid {
    fn from(fault: Fault) -> Self {
        Invalid::Frame(fault)
    }
}

/// The stream data of an accepted request consists of complete frames.
pub(super) fn bosh(input: &[u8]) {
    let Some(request) = bosh::Request::read(input, &Limits::AFTER_LOGIN) else {
        return;
    };
    let mut framer = match request.stream.starts_with(b"<stream:stream") {
        true => Framer::new(Limits::TRUSTED),
        false => Framer::within(Limits::TRUSTED),
    };
    let mut stream = BytesMut::from(&request.stream[..]);
    while framer.next(&mut stream).expect("a stream").is_some() {}
    assert!(stream.is_empty());
}

pub(super) fn forwarded(input: &[u8]) {
    let mut headers = HeaderMap::new();
    for line in input.split(|byte| *byte == b'\n') {
        if let Ok(value) = HeaderValue::from_bytes(line) {
            headers.append("forwarded", value.clone());
            headers.append("x-forwarded-for", value);
        }
    }
    let networks = ["10.0.0.0/8".parse().expect("a network")];
    let proxy = "10.0.0.1:1".parse().expect("an address");
    forwarded::client(&headers, None, proxy, &networks);
    headers.remove("x-forwarded-for");
    forwarded::client(&headers, None, proxy, &networks);
}

fn config(input: &[u8]) {
    if let Ok(text) = std::str::from_utf8(input) {
        let _ = from_text(Path::new("eider.toml"), text);
    }
}

/// Reading a list ends, and its items do not depend on how the file is buffered.
fn lua(input: &[u8]) {
    use eider_import::lua::{List, parse_file};
    let _ = parse_file(input);
    let items = |buffer| {
        let mut list = List::new(std::io::BufReader::with_capacity(buffer, input));
        let items = std::iter::from_fn(|| list.next_item().expect("memory can be read"));
        items.take(input.len() + 1).collect::<Vec<_>>()
    };
    let whole = items(input.len().max(1));
    assert!(whole.len() <= input.len());
    assert!(whole.is_sorted_by_key(|(line, _)| *line));
    assert_eq!(whole, items(7));
}

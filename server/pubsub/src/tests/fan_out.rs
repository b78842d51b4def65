//! XEP-0060: tests a standalone service, whose nodes have different owners and any number of subscribers.
//!
//! A request only queues its notifications. `notify_next_page` sends the oldest one to the next page of at most 1,000
//! subscriptions, and returns false if none is pending or the page was interrupted.

use bytes::Bytes;
use eider_storage::PubsubRelation;
use eider_xmpp::stanza::Stanza;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all, ready};
use parking_lot::Mutex;

use super::*;
use crate::Addressee;
use crate::fan_out::store_progress;

pub(super) const DOMAIN: &str = "pubsub.capulet.lit";

/// A carrier that records notifications.
#[derive(Default)]
pub(super) struct Recorder {
    notified: Mutex<Vec<(String, String)>>,
    /// Each entry makes one delivery to that address fail.
    failing: Mutex<Vec<String>>,
    /// Simulates a shutdown, so that nothing is retried.
    is_stopping: bool,
}

impl Recorder {
    /// The recipients and their events, in order.
    pub(super) fn notified(self) -> Vec<(String, String)> {
        self.notified.into_inner()
    }
}

impl Notifier for Recorder {
    fn carry<'a>(
        &'a self,
        to: &'a [Addressee],
        message: &'a Stanza,
        _: bool,
    ) -> BoxFuture<'a, Vec<usize>> {
        Box::pin(async move {
            let (mut failing, mut failed) = (self.failing.lock(), Vec::new());
            for (index, addressee) in to.iter().enumerate() {
                if let Some(at) = failing.iter().position(|jid| jid == addressee.jid.as_str()) {
                    failing.swap_remove(at);
                    failed.push(index);
                    continue;
                }
                let message = addressee.copy_of(message);
                let event = message.child("event", ns::PUBSUB_EVENT).expect("an event");
                let headers = message.child("headers", "http://jabber.org/protocol/shim");
                let headers = headers.map(|headers| headers.to_xml()).unwrap_or_default();
                let notified = (addressee.jid.as_str().to_owned(), event.to_xml() + &headers);
                self.notified.lock().push(notified);
            }
            failed
        })
    }

    fn pause(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move { !self.is_stopping })
    }

    fn admins(&self, _: &str) -> Vec<BareJid> {
        Vec::new()
    }
}

/// Runs `run` as a request by `from` to a service that lets anyone create nodes and has a quota of 100 bytes.
async fn with_call<T>(service: &Service, from: &str, run: impl AsyncFnOnce(&Call<'_>) -> T) -> T {
    let (domain, from) = (bare(DOMAIN), Jid::parse(from).expect("test input"));
    let token = service.token();
    let call = Call {
        service: &domain,
        authority: Authority {
            sole_owner: None,
            admins: Vec::new(),
            may_create: true,
            manages: None,
            ban_lists: Vec::new(),
            defaults: NodeConfig {
                access_model: AccessModel::Open,
                max_items: Amount::Max,
                ..NodeConfig::default()
            },
            limits: Limits {
                max_bytes: 100,
                ..Limits::default()
            },
        },
        from: &from,
        set: true,
        now: service.now(),
        token: &token,
    };
    run(&call).await
}

pub(super) async fn send(
    service: &Service,
    from: &str,
    inner: &str,
) -> Result<Answer, StanzaError> {
    let xml = format!("<pubsub xmlns='{}'>{inner}</pubsub>", ns::PUBSUB);
    let request = Element::parse(&xml).expect("test input");
    let answer = async |call: &Call<'_>| service.engine.handle(call, &request).await;
    with_call(service, from, answer).await
}

pub(super) fn publish_xml(id: &str) -> String {
    format!("<publish node='n'><item id='{id}'><x xmlns='urn:x'/></item></publish>")
}

pub(super) async fn notify_next_page(service: &Service, node: i64, recorder: &Recorder) -> bool {
    let token = service.token();
    let notified = service
        .engine
        .notify_page(node, recorder, service.now(), &token);
    notified.await.expect("told")
}

#[tokio::test]
async fn subscribers_get_each_event_once_and_in_order_despite_interruptions() {
    const SUBSCRIBERS: usize = 1_100;
    let service = Service::new(World::default()).await;
    let open = submit("configure", "publish_model=open");
    send(&service, "juliet@a/x", &format!("<create node='n'/>{open}"))
        .await
        .expect("made");
    let found = service.engine.storage.pubsub_node(DOMAIN, "n").await;
    let node = found.expect("read").expect("a node").id;
    let subscribe = async |number: usize| {
        let subscription = PubsubRelation {
            node: "n".into(),
            jid: format!("s{number}@a"),
            subid: "1".into(),
            state: "subscribed".into(),
            options: Bytes::new(),
            ends_at: None,
        };
        let storage = &service.engine.storage;
        storage
            .pubsub_subscribe(DOMAIN, node, &subscription, u32::MAX)
            .await
    };
    for subscribed in join_all((0..SUBSCRIBERS).map(subscribe)).await {
        subscribed.expect("subscribed");
    }
    for (from, id) in [("juliet@a/x", "1"), ("romeo@b/y", "2")] {
        let answer = send(&service, from, &publish_xml(id))
            .await
            .expect("published");
        assert!(answer.notices.is_empty(), "the publisher waits for nobody");
    }
    let nodes = service.engine.pending_nodes(0, 9).await.expect("nodes");
    let failing = (0..SUBSCRIBERS).step_by(7);
    let recorder = Recorder {
        failing: Mutex::new(failing.map(|number| format!("s{number}@a")).collect()),
        ..Recorder::default()
    };
    assert!(notify_next_page(&service, nodes[0].id, &recorder).await);
    let notified = recorder.notified.lock().len();
    assert!((1..SUBSCRIBERS).contains(&notified), "a page");
    // Only the stored progress is used, as after a crash.
    while notify_next_page(&service, nodes[0].id, &recorder).await {}
    let pending = service.engine.pending_nodes(0, 9).await.expect("nodes");
    assert!(pending.is_empty());
    let mut by_subscriber: HashMap<String, Vec<String>> = HashMap::new();
    for (to, event) in recorder.notified.into_inner() {
        by_subscriber.entry(to).or_default().push(event);
    }
    assert_eq!(by_subscriber.len(), SUBSCRIBERS);
    for (to, events) in by_subscriber {
        let is_one = |id: &str, event: &String| event.contains(&format!("<item id='{id}'>"));
        let in_order = events.len() == 2 && is_one("1", &events[0]) && is_one("2", &events[1]);
        assert!(in_order, "{to}: {events:?}");
    }
}

#[tokio::test]
async fn a_stop_neither_skips_nor_repeats_a_subscriber() {
    let service = Service::new(World::default()).await;
    send(&service, "juliet@a/x", "<create node='n'/>")
        .await
        .expect("made");
    for jid in ["a@b", "c@d", "e@f"] {
        let subscribe = format!("<subscribe node='n' jid='{jid}'/>");
        send(&service, &format!("{jid}/r"), &subscribe)
            .await
            .expect("subscribed");
    }
    send(&service, "juliet@a/x", &publish_xml("1"))
        .await
        .expect("published");
    let node = service.engine.pending_nodes(0, 9).await.expect("nodes")[0].id;
    let interrupted = Recorder {
        failing: Mutex::new(vec!["c@d".into()]),
        is_stopping: true,
        ..Recorder::default()
    };
    assert!(!notify_next_page(&service, node, &interrupted).await);
    let after_restart = Recorder::default();
    while notify_next_page(&service, node, &after_restart).await {}
    let mut notified: Vec<String> = after_restart
        .notified
        .into_inner()
        .into_iter()
        .map(|(to, _)| to)
        .collect();
    notified.sort();
    assert_eq!(
        notified,
        ["c@d"],
        "the others were notified before the stop"
    );
}

#[tokio::test]
async fn storing_the_progress_is_retried_until_the_server_stops() {
    let tries = AtomicU64::new(0);
    let fails = |max_count| {
        let error = || eider_storage::Error::Unavailable("the server is read-only".into());
        let tried = tries.fetch_add(1, Ordering::Relaxed);
        let result = if tried < max_count {
            Err(error())
        } else {
            Ok(())
        };
        ready(result).boxed()
    };
    store_progress(&Recorder::default(), || fails(3)).await;
    assert_eq!(tries.swap(0, Ordering::Relaxed), 4);
    let stopped = Recorder {
        is_stopping: true,
        ..Recorder::default()
    };
    store_progress(&stopped, || fails(u64::MAX)).await;
    assert_eq!(tries.into_inner(), 1);
}

#[tokio::test]
async fn only_nodes_that_send_their_last_item_are_read_for_it() {
    let service = Service::new(World::default()).await;
    for (node, when) in [("n", "on_sub_and_presence"), ("quiet", "on_sub")] {
        let form = format!("send_last_published_item={when}");
        let create = format!("<create node='{node}'/>{}", submit("configure", &form));
        send(&service, "juliet@a/x", &create).await.expect("made");
        let subscribe = format!("<subscribe node='{node}' jid='romeo@b'/>");
        let subscribed = send(&service, "romeo@b/y", &subscribe).await;
        subscribed.expect("subscribed");
    }
    let sending = async |call: &Call<'_>| {
        let nodes = service.engine.subscribed(call).await.expect("nodes");
        assert_eq!(nodes, ["n", "quiet"]);
        service.engine.nodes_sending_last_item(call, &nodes).await
    };
    let sending = with_call(&service, "romeo@b/y", sending).await;
    assert_eq!(sending.expect("nodes"), ["n"]);
}

#[tokio::test]
async fn only_owners_and_publishers_change_the_items_of_others() {
    let service = Service::new(World::default()).await;
    let open = submit("configure", "publish_model=open");
    send(&service, "juliet@a/x", &format!("<create node='n'/>{open}"))
        .await
        .expect("made");
    let publish = async |from: &str| send(&service, from, &publish_xml("1")).await;
    publish("romeo@b/y").await.expect("published");
    assert_eq!(
        refusal(publish("eve@b/y").await).0,
        StanzaCondition::Forbidden
    );
    let retract = "<retract node='n'><item id='1'/></retract>";
    let refused = send(&service, "eve@b/y", retract).await;
    assert_eq!(refusal(refused).0, StanzaCondition::Forbidden);
    publish("romeo@b/z").await.expect("his own");
    publish("juliet@a/x").await.expect("an owner's");
}

/// One page of the node list checks access to at most 300 nodes, in the order of their names. So the first page is empty here.
#[tokio::test]
async fn paging_continues_past_hidden_nodes() {
    let service = Service::new(World::default()).await;
    let closed = submit("configure", "access_model=presence");
    let make = async |number: usize| {
        let create = format!("<create node='hidden{number}'/>{closed}");
        send(&service, "juliet@a/x", &create).await
    };
    for made in join_all((0..310).map(make)).await {
        made.expect("made");
    }
    send(&service, "juliet@a/x", "<create node='open'/>")
        .await
        .expect("made");
    let (mut pages, mut after) = (Vec::new(), String::new());
    loop {
        let set = format!("<set xmlns='{}'>{after}</set>", ns::RSM);
        let set = Element::parse(&set).expect("test input");
        let list = async |call: &Call<'_>| service.engine.node_page(call, Some(&set)).await;
        let page = with_call(&service, "romeo@b/y", list)
            .await
            .expect("a page");
        pages.push(page.to_xml());
        let set = page.child("set", ns::RSM).expect("asked for");
        match set.child_text("last", ns::RSM) {
            Some(last) => after = format!("<after>{last}</after>"),
            None => break,
        }
    }
    assert!(!pages[0].contains("<item "), "so many are not looked at");
    let all = pages.concat();
    assert!(all.contains("node='open'") && !all.contains("hidden"));
}

#[tokio::test]
async fn bytes_of_a_service_are_counted() {
    let service = Service::new(World::default()).await;
    send(&service, "juliet@a/x", "<create node='n'/>")
        .await
        .expect("made");
    let payload = "<x xmlns='urn:x'/>".len();
    for id in 0..100 / payload {
        let published = send(&service, "juliet@a/x", &publish_xml(&id.to_string())).await;
        published.expect("published");
    }
    let over = send(&service, "juliet@a/x", &publish_xml("over")).await;
    assert_eq!(refusal(over).0, StanzaCondition::ResourceConstraint);
    let retract = "<retract node='n'><item id='0'/></retract>";
    send(&service, "juliet@a/x", retract).await.expect("gone");
    // Freed space is noticed when the total is read again.
    service.now.fetch_add(10_000_000, Ordering::Relaxed);
    send(&service, "juliet@a/x", &publish_xml("next"))
        .await
        .expect("there is room");
}

#[tokio::test]
async fn cluster_members_share_the_quota_of_a_service() {
    let service = Service::new(World::default()).await;
    let (storage, audience) = (&service.engine.storage, &service.engine.audience);
    let other = Engine::new(storage.clone(), audience.clone(), Limits::default);
    let members = [&service.engine, &other];
    members.iter().for_each(|member| member.share_quotas());
    let mut accepted = 0;
    for id in 0..10 {
        let publish = publish_xml(&id.to_string());
        let xml = format!("<pubsub xmlns='{}'>{publish}</pubsub>", ns::PUBSUB);
        let request = Element::parse(&xml).expect("test input");
        let answer = async |call: &Call<'_>| members[id % 2].handle(call, &request).await;
        accepted += usize::from(with_call(&service, "juliet@a/x", answer).await.is_ok());
    }
    assert_eq!(accepted, 100 / "<x xmlns='urn:x'/>".len());
}

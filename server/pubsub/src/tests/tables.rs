//! Tests every cell of XEP-0060's tables of affiliations (§4.1) and access models (§4.5) by attempting the action, both on an
//! account and on a standalone service.

use bytes::Bytes;
use eider_storage::PubsubRelation;
use eider_xmpp::error::ErrorType;

use super::*;
use crate::access::Affiliation;

const DOMAIN: &str = "pubsub.capulet.lit";

const AFFILIATIONS: [Affiliation; 6] = [
    Affiliation::Owner,
    Affiliation::Publisher,
    Affiliation::PublishOnly,
    Affiliation::Member,
    Affiliation::None,
    Affiliation::Outcast,
];

/// The stanza error for each pubsub condition (§6.1.3, §6.5.9).
const ERRORS: [(&str, StanzaCondition, ErrorType); 5] = [
    (
        "presence-subscription-required",
        StanzaCondition::NotAuthorized,
        ErrorType::Auth,
    ),
    (
        "not-in-roster-group",
        StanzaCondition::NotAuthorized,
        ErrorType::Auth,
    ),
    (
        "closed-node",
        StanzaCondition::NotAllowed,
        ErrorType::Cancel,
    ),
    (
        "pending-subscription",
        StanzaCondition::NotAuthorized,
        ErrorType::Auth,
    ),
    (
        "not-subscribed",
        StanzaCondition::NotAuthorized,
        ErrorType::Auth,
    ),
];

/// A PEP or standalone service whose nodes Juliet creates.
struct Nodes {
    service: Service,
    is_standalone: bool,
}

impl Nodes {
    async fn new(world: World, is_standalone: bool) -> Nodes {
        let service = Service::new(world).await;
        Nodes {
            service,
            is_standalone,
        }
    }

    fn domain(&self) -> BareJid {
        bare(if self.is_standalone { DOMAIN } else { OWNER })
    }

    /// Sends a request. Returns the subscription state, `result`, or the error condition.
    async fn request(&self, from: &BareJid, ns: &str, set: bool, inner: &str) -> String {
        let (domain, from) = (self.domain(), from.with_resource("r").expect("a JID"));
        let (from, token) = (from.to_jid(), self.service.token());
        let of_account = Authority::of_account(&domain, &from, Limits::default());
        let authority = if self.is_standalone {
            Authority {
                sole_owner: None,
                may_create: from.bare() == bare(OWNER),
                ..of_account
            }
        } else {
            of_account
        };
        let call = Call {
            service: &domain,
            authority,
            from: &from,
            set,
            now: self.service.now(),
            token: &token,
        };
        let request = format!("<pubsub xmlns='{ns}'>{inner}</pubsub>");
        let request = Element::parse(&request).expect("test input");
        outcome(self.service.engine.handle(&call, &request).await)
    }

    async fn create_node(&self, node: &str, fields: &str) {
        let create = format!("<create node='{node}'/>{}", submit("configure", fields));
        let made = self.request(&bare(OWNER), ns::PUBSUB, true, &create).await;
        assert_eq!(made, "result");
    }

    async fn affiliate(&self, node: &str, who: &[(BareJid, Affiliation)]) {
        let own = bare(OWNER);
        let others = who.iter().filter(|(jid, _)| *jid != own);
        let all: String = others
            .map(|(jid, affiliation)| {
                format!(
                    "<affiliation jid='{jid}' affiliation='{}'/>",
                    affiliation.as_str()
                )
            })
            .collect();
        let change = format!("<affiliations node='{node}'>{all}</affiliations>");
        let done = self.request(&own, ns::PUBSUB_OWNER, true, &change).await;
        assert_eq!(done, "result");
    }

    /// Stores a subscription in this state directly, without access checks.
    async fn store_subscription(&self, node: &str, who: &BareJid, state: &str) {
        let (storage, domain) = (&self.service.engine.storage, self.domain());
        let found = storage.pubsub_node(domain.as_str(), node).await;
        let id = found.expect("read").expect("a node").id;
        let subid = if self.is_standalone { "s" } else { "" };
        let subscription = PubsubRelation {
            node: node.into(),
            jid: who.as_str().into(),
            subid: subid.into(),
            state: state.into(),
            options: Bytes::new(),
            ends_at: None,
        };
        let done = storage.pubsub_subscribe(domain.as_str(), id, &subscription, u32::MAX);
        done.await.expect("subscribed");
    }

    async fn try_subscribe(&self, node: &str, who: &BareJid) -> String {
        let inner = format!("<subscribe node='{node}' jid='{who}'/>");
        self.request(who, ns::PUBSUB, true, &inner).await
    }

    async fn try_retrieve(&self, node: &str, who: &BareJid) -> String {
        let inner = format!("<items node='{node}'/>");
        self.request(who, ns::PUBSUB, false, &inner).await
    }

    async fn try_publish(&self, node: &str, who: &BareJid, id: &str) -> String {
        let item = format!("<item id='{id}'><x xmlns='urn:x'/></item>");
        let inner = format!("<publish node='{node}'>{item}</publish>");
        self.request(who, ns::PUBSUB, true, &inner).await
    }
}

fn outcome(result: Result<Answer, StanzaError>) -> String {
    let error = match result {
        Ok(answer) => {
            let payload = answer.payload.as_ref();
            let subscription =
                payload.and_then(|payload| payload.child("subscription", ns::PUBSUB));
            let state = subscription.and_then(|one| one.attr("subscription"));
            return state.unwrap_or("result").to_owned();
        }
        Err(error) => error,
    };
    let Some(specific) = &error.application else {
        return error.condition.as_str().to_owned();
    };
    let known = ERRORS.iter().find(|(name, ..)| *name == specific.name());
    let (name, condition, kind) = known.expect("a condition of these requests");
    assert_eq!((error.condition, error.kind), (*condition, *kind), "{name}");
    (*name).to_owned()
}

/// The outcome of an action on a new node that has one item by Juliet and one by `who`.
async fn attempt(
    nodes: &Nodes,
    privilege: &str,
    who: &BareJid,
    affiliation: Affiliation,
) -> String {
    let node = format!("{privilege}-{}", affiliation.as_str());
    nodes
        .create_node(&node, "access_model=authorize max_items=max")
        .await;
    let juliet = bare(OWNER);
    assert_eq!(nodes.try_publish(&node, &juliet, "juliets").await, "result");
    // The entity publishes before it gets the affiliation under test.
    nodes
        .affiliate(&node, &[(who.clone(), Affiliation::Publisher)])
        .await;
    assert_eq!(nodes.try_publish(&node, who, "own").await, "result");
    nodes.affiliate(&node, &[(who.clone(), affiliation)]).await;
    let (ns, verb) = match privilege {
        "subscribe" => return nodes.try_subscribe(&node, who).await,
        "retrieve" => return nodes.try_retrieve(&node, who).await,
        "publish" => return nodes.try_publish(&node, who, "new").await,
        "delete own item" => (ns::PUBSUB, "<retract N><item id='own'/></retract>"),
        "delete other item" => (ns::PUBSUB, "<retract N><item id='juliets'/></retract>"),
        "purge" => (ns::PUBSUB_OWNER, "<purge N/>"),
        "configure" => {
            let form = "<configure N><x xmlns='jabber:x:data' type='submit'/></configure>";
            (ns::PUBSUB_OWNER, form)
        }
        _ => (ns::PUBSUB_OWNER, "<delete N/>"),
    };
    let inner = verb.replace('N', &format!("node='{node}'"));
    nodes.request(who, ns, true, &inner).await
}

#[tokio::test]
async fn table_1_privileges_of_affiliations() {
    // The columns are owner, publisher, publish-only, member, none and outcast, on an `authorize` node. The table lets publishers
    // purge, but purging is an owner use case (§14.2), so they can only delete items.
    let no = "forbidden";
    let table = [
        (
            "subscribe",
            ["subscribed", "subscribed", no, "subscribed", "pending", no],
        ),
        (
            "retrieve",
            ["result", "result", no, "result", "not-subscribed", no],
        ),
        ("publish", ["result", "result", "result", no, no, no]),
        (
            "delete own item",
            ["result", "result", "result", no, no, no],
        ),
        ("delete other item", ["result", "result", no, no, no, no]),
        ("purge", ["result", no, no, no, no, no]),
        ("configure", ["result", no, no, no, no, no]),
        ("delete node", ["result", no, no, no, no, no]),
    ];
    let mut cells = 0;
    for is_standalone in [false, true] {
        let nodes = Nodes::new(World::default(), is_standalone).await;
        for (privilege, expected) in table {
            let mut found = Vec::new();
            for affiliation in AFFILIATIONS {
                // An account owns its nodes alone.
                let is_account = affiliation == Affiliation::Owner && !is_standalone;
                let who = if is_account {
                    OWNER
                } else {
                    "romeo@montague.lit"
                };
                found.push(attempt(&nodes, privilege, &bare(who), affiliation).await);
                cells += 1;
            }
            assert_eq!(
                found, expected,
                "{privilege}, at a service: {is_standalone}"
            );
        }
    }
    println!("table 1 of XEP-0060: {cells} cells");
}

/// The possible relations to Juliet's roster.
const ROSTER: [&str; 3] = ["stranger", "contact", "friend"];

/// An entity for each combination of affiliation, subscription state and roster relation.
fn all_entities(is_standalone: bool) -> Vec<(BareJid, Affiliation, &'static str, &'static str)> {
    let mut all = Vec::new();
    for affiliation in AFFILIATIONS {
        for state in ["none", "pending", "subscribed"] {
            for roster in ROSTER {
                let name = format!("{}-{state}-{roster}@montague.lit", affiliation.as_str());
                all.push((bare(&name), affiliation, state, roster));
            }
        }
    }
    if !is_standalone {
        all.retain(|(_, affiliation, ..)| *affiliation != Affiliation::Owner);
        all.push((bare(OWNER), Affiliation::Owner, "none", "stranger"));
    }
    all
}

/// §4.5, §6.1, §6.5: the expected outcomes of retrieving and subscribing without an affiliation.
fn without_affiliation(model: &str, state: &str, roster: &str) -> [&'static str; 2] {
    let open = ["result", "subscribed"];
    match (model, state, roster) {
        ("open", ..) => open,
        ("presence", _, "stranger") => ["presence-subscription-required"; 2],
        ("presence", ..) => open,
        ("roster", _, "friend") => open,
        ("roster", ..) => ["not-in-roster-group"; 2],
        ("authorize", "subscribed", _) => open,
        ("authorize", "pending", _) => ["not-subscribed", "pending-subscription"],
        ("authorize", ..) => ["not-subscribed", "pending"],
        _ => ["closed-node"; 2],
    }
}

#[tokio::test]
async fn table_6_access_models() {
    let mut cells = 0;
    for is_standalone in [false, true] {
        let all = all_entities(is_standalone);
        let mut world = World::default();
        for (jid, _, _, roster) in &all {
            world = match *roster {
                "friend" => world.contact(jid.as_str(), true, &["Friends"]),
                "contact" => world.contact(jid.as_str(), true, &["Others"]),
                _ => world,
            };
        }
        let nodes = Nodes::new(world, is_standalone).await;
        for model in ["open", "presence", "roster", "authorize", "whitelist"] {
            let fields = format!("access_model={model} roster_groups_allowed=Friends");
            nodes.create_node(model, &fields).await;
            let affiliations = all
                .iter()
                .map(|(jid, affiliation, ..)| (jid.clone(), *affiliation));
            nodes
                .affiliate(model, &affiliations.collect::<Vec<_>>())
                .await;
            for (who, affiliation, state, roster) in &all {
                if *state != "none" {
                    nodes.store_subscription(model, who, state).await;
                }
                let expected = match affiliation {
                    Affiliation::None => without_affiliation(model, state, roster),
                    Affiliation::Outcast | Affiliation::PublishOnly => ["forbidden"; 2],
                    // On the whitelist, and nobody has to approve them.
                    Affiliation::Owner | Affiliation::Publisher | Affiliation::Member => {
                        ["result", "subscribed"]
                    }
                };
                let found = [
                    nodes.try_retrieve(model, who).await,
                    nodes.try_subscribe(model, who).await,
                ];
                assert_eq!(
                    found, expected,
                    "{who} at {model}, at a service: {is_standalone}"
                );
                cells += found.len();
            }
        }
    }
    println!("table 6 of XEP-0060: {cells} cells");
}

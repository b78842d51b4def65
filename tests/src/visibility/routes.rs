//! The routes by which somebody can read a value. A new route needs a variant, a request, and its rule in `rules.rs`.
//!
//! A life's `Site` has the servers.
//!
//! Some routes bring values unasked (`streams`, push notifications and hooks), and the others need a request (`requests` and
//! `Life::fetch`). A step is taken by `who`, and may concern `whom` or a `room`. Its *topic* is the part of the data that it can
//! affect, so that the other parts need not be read again.
//!
//! A `Person` is an index, and `HOST` has each person's host. The *desk* is a person's main session. `FIRST` lists the first
//! person of each local host, who also has a second session, the *tablet*.

use std::path::Path;

use self::Route::*;
use super::*;

const MAM: &str = "urn:xmpp:mam:2";
const INBOX: &str = "urn:xmpp:inbox:1";
const CONVERSATIONS: &str = "urn:eider:conversations:0";
const ITEMS: &str = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
pub const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
/// Every message contains this word, so one search finds them all.
pub const COMMON_WORD: &str = "hello";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Route {
    /// A chat message for the main session, at once or as an offline message.
    Delivery,
    /// A chat message for the tablet.
    Carbons,
    /// A room message that arrives while the reader is in the room.
    Occupant,
    /// The history that a room sends on joining.
    History,
    /// A MUC/Sub event, at once or replayed.
    Subscription,
    /// A room's notification that the reader was mentioned (XEP-0452).
    Mention,
    /// Any other stanza, such as presence, an error or a PEP event.
    OtherStanza,
    Push,
    /// A request to a webhook.
    Hook,
    /// A request to the hook for the reader's own messages.
    BotHook,
    Archive,
    Search,
    Conversations,
    /// The list as a client without a copy reads it: `<compare/>`, and then `<select/>` with the addresses of the result.
    Selection,
    RoomArchive(RoomId),
    RoomSearch(RoomId),
    /// A query of the reader's archive for the later changes of all messages.
    Changes,
    RoomChanges(RoomId),
    /// One request for the names of all local people.
    NameList,
    /// A person's vCard.
    Card(Person),
    Pep(Person, Field),
    /// Service discovery of a host's pubsub nodes.
    Nodes(Host),
    /// The API routes use a token that is limited to the reader's host.
    ApiArchive,
    ApiConversations,
    ApiRoom(RoomId),
    Export,
}

impl Route {
    /// Its name, without the room or the person that it reads.
    pub fn name(self) -> String {
        let name = format!("{self:?}");
        name.split('(').next().unwrap_or_default().to_owned()
    }
}

/// The routes on which a session gets stanzas without asking.
pub fn streams() -> impl Iterator<Item = Route> {
    let of_rooms = [Occupant, History, Subscription, Mention];
    [Delivery, Carbons, OtherStanza].into_iter().chain(of_rooms)
}

pub fn pep_node(field: Field) -> &'static str {
    match field {
        Field::Avatar => "urn:xmpp:avatar:data",
        _ => "urn:example:diary",
    }
}

/// The route of a stanza that a session got without asking. `has_joined` means that the person has joined a room in this step, so
/// that room messages count as history.
pub fn route_of(stanza: &Node, is_tablet: bool, has_joined: bool) -> Route {
    let text = stanza.to_string();
    match stanza.attr("type") {
        kind if stanza.name != "message" || kind == Some("error") => OtherStanza,
        _ if text.contains("urn:xmpp:mmn:0") => Mention,
        _ if text.contains("urn:xmpp:mucsub:nodes") => Subscription,
        Some("groupchat") if has_joined => History,
        Some("groupchat") => Occupant,
        _ if text.contains("pubsub#event") => OtherStanza,
        _ if is_tablet => Carbons,
        _ => Delivery,
    }
}

/// The routes to request for `reader` after a step with this topic. Those for messages and profiles are included only if the
/// model has such values.
pub fn requests(model: &Model, reader: Person, topic: Topic, step: Step) -> BTreeSet<Route> {
    let mut routes = BTreeSet::new();
    // `All` and `AllAndExports` are the last two topics.
    let is_all = topic >= Topic::All;
    let is_party = reader == step.who || reader == step.whom;
    for message in model.messages.values() {
        if is_all || (topic == Topic::Chat && is_party) {
            routes.extend([Archive, Search, ApiArchive, Conversations, ApiConversations]);
            routes.extend(message.original.map(|_| Changes));
        }
        if let Address::Room(room) = message.to
            && (is_all || (topic == Topic::Room && room == step.room))
        {
            routes.extend([RoomArchive(room), RoomSearch(room)]);
            routes.extend(message.original.map(|_| RoomChanges(room)));
            routes.extend([Conversations, ApiConversations]);
            // All people of a host share its API token, so one of them is enough to read a room with it.
            routes.extend(FIRST.contains(&reader).then_some(ApiRoom(room)));
        }
    }
    // A profile step concerns only the profile of `step.who`. That person's vCard is read for other people's fields too, to check
    // that none of their values has leaked into it.
    for &Profile { owner, field, .. } in model.profiles.values() {
        routes.extend(match field {
            _ if !is_all && topic != Topic::Profile => vec![],
            _ if !is_all && owner != step.who => vec![Card(step.who)],
            Field::Avatar | Field::Diary => vec![Card(owner), Pep(owner, field)],
            Field::OpenNode | Field::PrivateNode => vec![Nodes(HOST[owner])],
            Field::Name => vec![Card(owner), Card(step.who), NameList],
            Field::Note | Field::Email => vec![Card(owner), Card(step.who)],
        });
    }
    if is_all && routes.contains(&Conversations) {
        routes.insert(Selection);
    }
    routes.extend((topic == Topic::AllAndExports).then_some(Export));
    // The API and exports need an account on a local host, but no session. All other requests are sent by the reader's client.
    let is_administered = is_local(reader) && model.exists(reader);
    routes.retain(|route| match route {
        ApiArchive | ApiConversations | ApiRoom(_) | Export => is_administered,
        _ => model.is_online(reader),
    });
    routes
}

impl Life<'_> {
    /// Reads by a route, and returns the parts of the answer. A refusal is an answer without values.
    pub async fn fetch(
        &self,
        person: Person,
        route: Route,
        desk: Option<&mut Client>,
    ) -> Result<Vec<String>> {
        let names = self.names;
        let own = self.names.jid(person);
        let page = "<set xmlns='http://jabber.org/protocol/rsm'><max>200</max></set>";
        let query = |fields| format!("<query xmlns='{MAM}'>{}{page}</query>", form(MAM, fields));
        let all = &[][..];
        let search = [("{urn:xmpp:fulltext:0}fulltext", COMMON_WORD)];
        let ids = Vec::from_iter(
            self.model
                .messages
                .keys()
                .map(|value| self.message_id(*value)),
        );
        let ids = ids.join("</value><value>");
        let changes = [("{urn:eider:mam:0}changes-of", ids.as_str())];
        let items = |node| format!("<pubsub xmlns='{PUBSUB}'><items node='{node}'/></pubsub>");
        let api = |operation, of| self.site.read_archive(HOST[person], operation, of);
        let (kind, to, payload) = match route {
            Archive => ("set", own, query(all)),
            Search => ("set", own, query(&search)),
            RoomArchive(room) => ("set", names.room(room), query(all)),
            RoomSearch(room) => ("set", names.room(room), query(&search)),
            Changes => ("set", own, query(&changes)),
            RoomChanges(room) => ("set", names.room(room), query(&changes)),
            NameList => ("get", own, name_request(names)),
            Conversations => ("get", own, format!("<inbox xmlns='{INBOX}'/>")),
            Selection => ("get", own, format!("<compare xmlns='{CONVERSATIONS}'/>")),
            Card(of) => ("get", names.jid(of), "<vCard xmlns='vcard-temp'/>".into()),
            Pep(of, field) => ("get", names.jid(of), items(pep_node(field))),
            Nodes(host) => ("get", format!("pubsub.{}", host.domain()), ITEMS.into()),
            ApiArchive => return api("archive-messages", own).await,
            ApiConversations => return api("conversation-list", own).await,
            ApiRoom(room) => return api("archive-messages", names.room(room)).await,
            Export => return export(self.site, &own).await,
            _ => anyhow::bail!("{route:?} is not read by request"),
        };
        let desk = desk.context("the reader is not online")?;
        let answer = request(desk, kind, &to, &payload).await?;
        let mut parts = vec![answer.to_string()];
        if route == Selection {
            let selected = request(desk, kind, &to, &select_request(&answer)).await?;
            parts.push(selected.to_string());
        }
        // The results of archive and inbox queries arrive as separate messages before the reply. Move them out of the queue.
        desk.queue.retain(|stanza| {
            let is_result = stanza.children().any(|x| x.ns == MAM || x.ns == INBOX);
            parts.extend(is_result.then(|| stanza.to_string()));
            !is_result
        });
        Ok(parts)
    }
}

/// The request for the conversations that the answer to a `<compare/>` names.
fn select_request(answer: &Node) -> String {
    let buckets = answer.children().flat_map(Node::children);
    let addresses = buckets
        .flat_map(Node::children)
        .filter_map(|item| item.attr("jid"));
    let items = String::from_iter(addresses.map(|jid| format!("<item jid='{jid}'/>")));
    format!("<inbox xmlns='{INBOX}'><select xmlns='{CONVERSATIONS}'>{items}</select></inbox>")
}

fn name_request(names: Names) -> String {
    let items = LOCALS.map(|person| format!("<item jid='{}'/>", names.jid(person)));
    format!(
        "<names xmlns='urn:eider:names:0'>{}</names>",
        String::from_iter(items)
    )
}

async fn export(site: &Site, account: &str) -> Result<Vec<String>> {
    let directory = site.members[0].directory.join(account);
    let words = ["export", account, &directory.to_string_lossy()].map(str::to_owned);
    site.members[0].command(&words, "").await?;
    let texts = files_in(&directory)?;
    std::fs::remove_dir_all(directory)?;
    Ok(texts)
}

fn files_in(directory: &Path) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        match entry?.path() {
            path if path.is_dir() => texts.extend(files_in(&path)?),
            path => texts.push(std::fs::read_to_string(path)?),
        }
    }
    Ok(texts)
}

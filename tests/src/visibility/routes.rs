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
const MEMBERS: &str =
    "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='member'/></query>";
const SUBSCRIBERS: &str = "<subscriptions xmlns='urn:xmpp:mucsub:0'/>";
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
    /// The list with `groups='all'`, which also has empty rooms, and the rooms' data.
    Groups,
    RoomArchive(RoomId),
    RoomSearch(RoomId),
    /// A search that asks only for the number of results.
    RoomCount(RoomId),
    /// A query with `<readers/>`. A reader's marker counts as the value of the message that it names.
    RoomReaders(RoomId),
    /// A room's list of members. It has addresses instead of values, as has the list of its subscribers.
    Members(RoomId),
    Subscribers(RoomId),
    /// A query of the reader's archive with `only-files`.
    Files,
    RoomFiles(RoomId),
    /// The reader's archive, as a device reads it to learn which of the reader's messages have failed.
    Failures,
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
    /// `user-unread`, which has only counts.
    ApiUnread,
    /// `message-status` for the newest message. Any state but `unknown` counts as its value.
    ApiStatus,
    Export,
    /// "Download my data" on the account page.
    Download,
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
    // Most steps write a message. To save time, the variants of a query are read only after the others.
    let reads_variants = is_all || !["say", "chat", "login", "leave"].contains(&step.kind.name);
    for message in model.messages.values() {
        if is_all || (topic == Topic::Chat && is_party) {
            routes.extend((message.has_file && reads_variants).then_some(Files));
            routes.extend((message.has_failed && message.author == reader).then_some(Failures));
            routes.insert(ApiStatus);
            routes.extend([Archive, Search, ApiArchive, Conversations, ApiConversations]);
            routes.extend(message.original.map(|_| Changes));
        }
        if let Address::Room(room) = message.to
            && (is_all || (topic == Topic::Room && room == step.room))
        {
            routes.extend([RoomArchive(room), RoomSearch(room)]);
            routes.extend(message.original.map(|_| RoomChanges(room)));
            routes.extend([Conversations, ApiConversations]);
            if reads_variants {
                routes.insert(RoomCount(room));
                routes.extend(message.has_file.then_some(RoomFiles(room)));
                routes.extend(message.marked_as.is_some().then_some(RoomReaders(room)));
            }
            // All people of a host share its API token, so one of them is enough to read a room with it.
            routes.extend(FIRST.contains(&reader).then_some(ApiRoom(room)));
        }
    }
    routes.extend(profile_requests(model, topic, step));
    // A list shows only the newest message, so the end of a life is too late to find a deleted text there.
    let has_deleted = ["retract", "clear", "forget"].contains(&step.kind.name);
    if (is_all || has_deleted) && routes.contains(&Conversations) {
        routes.extend([Selection, Groups]);
        // At the end of a life, the total includes a message that the model does not have.
        routes.extend((topic == Topic::All).then_some(ApiUnread));
    }
    let has_data = |one: &RoomValue| !one.is_subject && (is_all || one.room == step.room);
    let is_recruited = model.rooms[step.room].people[reader].is_recruited;
    let concerns_rooms = reads_variants && (is_all || topic == Topic::Room);
    if concerns_rooms && (is_recruited || model.room_values.values().any(has_data)) {
        routes.insert(Groups);
    }
    for (id, room) in model.rooms.iter().enumerate() {
        let is_affected = reads_variants && topic == Topic::Room && id == step.room;
        if room.exists && (topic == Topic::AllAndExports || (is_affected && room.was_opened)) {
            routes.extend([Members(id), Subscribers(id)]);
        }
    }
    if topic == Topic::AllAndExports {
        routes.extend([Export, Download]);
    }
    // The API and exports need an account on a local host, but no session. All other requests are sent by the reader's client.
    let is_administered = is_local(reader) && model.exists(reader);
    routes.retain(|route| match route {
        ApiArchive | ApiConversations | ApiRoom(_) | ApiStatus | Export => is_administered,
        ApiUnread | Download => is_administered && model.is_enabled(reader),
        _ => model.is_online(reader),
    });
    routes
}

/// A profile step concerns only the profile of `step.who`. That person's vCard is read for other people's fields too, to check
/// that none of their values has leaked into it.
fn profile_requests(model: &Model, topic: Topic, step: Step) -> Vec<Route> {
    let is_all = topic >= Topic::All;
    let mut routes = Vec::new();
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
        let query = |fields| archive_query(fields, 200, "");
        let all = &[][..];
        let search = [("{urn:xmpp:fulltext:0}fulltext", COMMON_WORD)];
        let files = [("{urn:eider:mam:0}only-files", "true")];
        let readers = "<readers xmlns='urn:eider:mam:0'/>";
        let groups = format!("<select xmlns='{CONVERSATIONS}' groups='all'/>");
        let ids = Vec::from_iter(
            self.model
                .messages
                .keys()
                .map(|value| self.message_id(*value)),
        );
        let ids = ids.join("</value><value>");
        let changes = [("{urn:eider:mam:0}changes-of", ids.as_str())];
        let items = |node| format!("<pubsub xmlns='{PUBSUB}'><items node='{node}'/></pubsub>");
        let (kind, to, payload) = match route {
            Archive | Failures => ("set", own, query(all)),
            Search => ("set", own, query(&search)),
            RoomArchive(room) => ("set", names.room(room), query(all)),
            RoomSearch(room) => ("set", names.room(room), query(&search)),
            RoomCount(room) => ("set", names.room(room), archive_query(&search, 0, "")),
            RoomReaders(room) => ("set", names.room(room), archive_query(all, 200, readers)),
            Members(room) => ("get", names.room(room), MEMBERS.into()),
            Subscribers(room) => ("get", names.room(room), SUBSCRIBERS.into()),
            Files => ("set", own, query(&files)),
            RoomFiles(room) => ("set", names.room(room), query(&files)),
            Groups => (
                "get",
                own,
                format!("<inbox xmlns='{INBOX}'>{groups}</inbox>"),
            ),
            Changes => ("set", own, query(&changes)),
            RoomChanges(room) => ("set", names.room(room), query(&changes)),
            NameList => ("get", own, name_request(names)),
            Conversations => ("get", own, format!("<inbox xmlns='{INBOX}'/>")),
            Selection => ("get", own, format!("<compare xmlns='{CONVERSATIONS}'/>")),
            Card(of) => ("get", names.jid(of), "<vCard xmlns='vcard-temp'/>".into()),
            Pep(of, field) => ("get", names.jid(of), items(pep_node(field))),
            Nodes(host) => ("get", format!("pubsub.{}", host.domain()), ITEMS.into()),
            _ => return self.fetch_without_client(person, route).await,
        };
        let desk = desk.context("the reader is not online")?;
        let answer = request(desk, kind, &to, &payload).await?;
        let mut parts = vec![answer.to_string()];
        if route == Selection {
            let selected = request(desk, kind, &to, &select_request(&answer)).await?;
            parts.push(selected.to_string());
        }
        if matches!(route, RoomReaders(_)) {
            let marked = self.marked_in(&parts[0]);
            parts.extend(marked);
        }
        // The results of archive and inbox queries arrive as separate messages before the reply. Move them out of the queue.
        desk.queue.retain(|stanza| {
            let is_result = stanza.children().any(|x| x.ns == MAM || x.ns == INBOX);
            parts.extend(is_result.then(|| stanza.to_string()));
            !is_result
        });
        Ok(parts)
    }

    async fn fetch_without_client(&self, person: Person, route: Route) -> Result<Vec<String>> {
        let own = self.names.jid(person);
        let api = |operation, of| self.site.read_archive(HOST[person], operation, of);
        match route {
            ApiArchive => api("archive-messages", own).await,
            ApiConversations => api("conversation-list", own).await,
            ApiRoom(room) => api("archive-messages", self.names.room(room)).await,
            ApiUnread => Ok(vec![self.ask_tenants(person, "user-unread?").await?.body]),
            ApiStatus => self.status(person).await,
            Download => self.download(person).await,
            Export => export(self.site, &own).await,
            _ => anyhow::bail!("{route:?} is not read by request"),
        }
    }

    /// The values of the messages that the readers in an answer have marked. A marker outlasts a retraction of its message.
    fn marked_in(&self, answer: &str) -> Vec<String> {
        let is_named = |id: &String| answer.contains(&format!("id='{id}'"));
        let mut messages = Vec::from_iter(&self.model.messages);
        messages.retain(|(_, one)| one.is_in_room && one.marked_as.as_ref().is_some_and(is_named));
        let texts = messages.iter().map(|(value, _)| self.names.value(**value));
        texts.collect()
    }

    /// Asks about an account with the token of its host, after that of the other host has been refused.
    async fn ask_tenants(&self, person: Person, query: &str) -> Result<Answer> {
        let query = format!("{query}account={}", self.names.jid(person));
        let ask = |host| self.site.tenant_api(host, &query, Value::Null);
        let other = HOST[FIRST[usize::from(HOST[person] == Host::A)]];
        let refusal = ask(other).await?;
        let sort = "a token reads an account of another host".to_owned();
        ensure!(refusal.status == 403, Violation::error(sort, &refusal.body));

        let answer = ask(HOST[person]).await?;
        ensure!(answer.status == 200, "{query}: {}", answer.body);
        Ok(answer)
    }

    async fn status(&self, person: Person) -> Result<Vec<String>> {
        let (&value, _) = self.model.messages.last_key_value().context("no message")?;
        let query = format!("message-status?id={}&", self.message_id(value));
        let answer = self.ask_tenants(person, &query).await?;
        let sort = "a message's status has a text".to_owned();
        let has_text = !self.names.values_in(&answer.body).is_empty();
        ensure!(!has_text, Violation::error(sort, &answer.body));

        let is_known = answer.json()["result"]["state"] != "unknown";
        let text = is_known.then(|| self.names.value(value));
        Ok(vec![answer.body + &text.unwrap_or_default()])
    }

    async fn download(&self, person: Person) -> Result<Vec<String>> {
        let jid = self.names.jid(person);
        let ticket = self.site.page_login(&jid, &self.password(person)).await?;
        let form = format!("ticket={ticket}&action=download");
        Ok(vec![self.site.account_page(&form).await?])
    }
}

fn archive_query(fields: &[(&str, &str)], max: usize, extra: &str) -> String {
    let page = format!("<set xmlns='http://jabber.org/protocol/rsm'><max>{max}</max></set>");
    format!(
        "<query xmlns='{MAM}'>{}{extra}{page}</query>",
        form(MAM, fields)
    )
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

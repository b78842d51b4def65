// A model of the server for one account, behind a WebSocket with delays. A test can ask it what a screen must show.
import { createHash } from "node:crypto";
import { parse } from "../../../web/client/vendor/xmpp.js";
import { FakeConversation } from "./fake-conversation.js";

export const ACCOUNT = "anna@example.org";
export const SUBSCRIBED = "subscribed@rooms.example.org";
export const JOINED = "joined@rooms.example.org";
/** Anna has no bookmark for this group, and takes part only after `setMembership`. */
export const ORDER = "order@rooms.example.org";
const UPLOADS = "upload.example.org";
const LIST = "xmlns='urn:eider:conversations:0'";
const MUC_USER = "xmlns='http://jabber.org/protocol/muc#user'";
const EVENT = "xmlns='http://jabber.org/protocol/pubsub#event'";
const BOOKMARKS = "urn:xmpp:bookmarks:1";
const ROOM_FEATURES = [
  "http://jabber.org/protocol/muc",
  "urn:xmpp:mam:2",
  "muc_membersonly",
  "muc_nonanonymous",
];

const refusal = (condition) => `<error type='cancel'><${condition}/></error>`;
const isGroup = (address) => address.includes("@rooms.");
const wrap = (from, content) => `<message from='${from}'>${content}</message>`;
const delay = (time) => `<delay xmlns='urn:xmpp:delay' stamp='${new Date(time).toISOString()}'/>`;
const withSender = (stanza, user) =>
  stanza.replace(/<\/message>$/, `<x ${MUC_USER}><item jid='${user}@example.org'/></x>$&`);
const archived = (address, { stanza, user }) =>
  isGroup(address) && user ? withSender(stanza, user) : stanza;
const event = (from, node, content) =>
  wrap(
    from,
    `<event ${EVENT}><items node='urn:xmpp:mucsub:nodes:${node}'><item>${content}</item></items></event>`,
  );
const result = (queryid, id, time, stanza) =>
  `<result xmlns='urn:xmpp:mam:2' queryid='${queryid}' id='${id}'><forwarded>${delay(time)}${stanza}</forwarded></result>`;

export class FakeServer {
  /** The delay of the next frame, in either direction. */
  latency = () => 1;
  /** How long a stored message waits for its delivery. An entry that is read meanwhile already has it. */
  lag = () => 0;
  /** A host without an archive refuses the conversation list. */
  hasList = true;
  /** The groups of other servers, which the list lacks. */
  remote = new Set();
  /** Whether retractions leave tombstones in a chat, as they do in a group. */
  erasesRetracted = false;
  /** Whether a subscriber learns whose affiliation has changed, which Eider 0.6 does not tell her. */
  namesMembers = true;
  /** Whether any archive has been cleared. */
  hasCleared = false;
  /** Whether it refuses connections. */
  isDown = false;
  /** A `FakeFiles`, if it accepts uploads. */
  files;
  /** Called with the messages that "Delete chat" takes. */
  onDeleteChat = () => {};
  /** The addresses in the roster. Without any, it refuses the request. */
  contacts = [];
  /** The requests and stanzas of all clients. */
  received = [];
  /** The affiliations in each group, by user name, and who is in the joined one. */
  members = new Map([["anna", "owner"]]);
  present = new Set();
  #conversations = new Map();
  #sockets = new Set();
  #clock;
  #count = 0;

  constructor(clock) {
    this.#clock = clock;
    this.conversation(SUBSCRIBED).membership = "subscriber";
    this.conversation(JOINED).membership = "member";
    const server = this;
    this.WebSocket = class {
      handled = 0;
      joined = new Set();
      #due = { up: 0, down: 0 };

      constructor() {
        server.#sockets.add(this);
        this.#later("down", () => (server.isDown ? this.onclose() : this.onopen()));
      }

      send = (frame) => this.#later("up", () => server.#receive(this, parse(frame)));
      write = (data) => this.#later("down", () => this.onmessage({ data }));
      close = () => server.#sockets.delete(this);

      #later(direction, work) {
        this.#due[direction] = Math.max(this.#due[direction], clock.now + server.latency());
        setTimeout(() => server.#sockets.has(this) && work(), this.#due[direction] - clock.now);
      }
    };
  }

  /** Ends all connections, and loses what is on its way. */
  cut() {
    for (const socket of this.#sockets) socket.onclose();
  }

  requestAcknowledgements() {
    for (const socket of this.#sockets) socket.write("<r xmlns='urn:xmpp:sm:3'/>");
  }

  /** The number of connections that get messages. */
  get sessions() {
    return [...this.#sockets].filter((socket) => socket.isAvailable).length;
  }

  conversation(address) {
    if (!this.#conversations.has(address)) this.#conversations.set(address, new FakeConversation());
    return this.#conversations.get(address);
  }

  /**
   * `user` writes in a conversation, on another device. Returns the stanza's id.
   * `isMissed` stands for a copy that a full queue has dropped, and `isDelayed` for one that has waited.
   */
  write(address, user, content, { id = `m${++this.#count}`, isMissed, isDelayed } = {}) {
    const isOwn = user === "anna";
    const chat = isOwn
      ? `from='${ACCOUNT}/other' to='${address}'`
      : `from='${address}/phone' to='${ACCOUNT}'`;
    const envelope = isGroup(address)
      ? `type='groupchat' from='${address}/${user}'`
      : `type='chat' ${chat}`;
    const occupant = isGroup(address)
      ? `<occupant-id xmlns='urn:xmpp:occupant-id:0' id='${user}'/>`
      : "";
    const build = (inner) => {
      const origin = inner.includes("origin-id")
        ? ""
        : `<origin-id xmlns='urn:xmpp:sid:0' id='${id}'/>`;
      return `<message xmlns='jabber:client' ${envelope} id='${id}'>${inner}${origin}${occupant}</message>`;
    };

    const isStored = !content.includes("<no-store") && !content.includes("<composing");
    const stanzaId = isStored ? this.#store(address, { user, build, stanza: build(content) }) : "";
    const stanza = build(content + stanzaId + (isDelayed ? delay(this.#clock.now) : ""));
    if (!isMissed) this.#deliverInOrder(address, user, stanza);
    return id;
  }

  pin(address, pinned) {
    this.conversation(address).pinned = pinned;
    this.#headline(`<conversation ${LIST} jid='${address}' pinned='${pinned}'/>`);
    if (address === JOINED)
      this.#broadcast(wrap(ACCOUNT, `<event ${EVENT}>${this.#bookmarks()}</event>`));
  }

  setMember(user, affiliation, isPresent) {
    const wasPresent = this.present.delete(user);
    if (affiliation === "none") this.members.delete(user);
    else this.members.set(user, affiliation);
    if (isPresent) this.present.add(user);
    const item = `<x ${MUC_USER}><item jid='${user}@example.org' affiliation='${affiliation}'/></x>`;
    const notice = isPresent || wasPresent ? this.#presence(JOINED, user) : wrap(JOINED, item);
    this.#broadcast(notice, (socket) => socket.joined.has(JOINED));
    const named = this.namesMembers ? item : "";
    const change = wrap(SUBSCRIBED, `<members-changed xmlns='urn:eider:membership:0'/>${named}`);
    this.#broadcast(event(SUBSCRIBED, "config", change));
  }

  /** The backend makes Anna a "member" or "subscriber", or else removes her. Her invitation has gone to another device. */
  setMembership(address, membership) {
    this.conversation(address).membership = membership;
    if (!membership) {
      const item = `<x ${MUC_USER}><item affiliation='none'/><status code='110'/></x>`;
      const removal = `<presence from='${address}/anna' type='unavailable'>${item}</presence>`;
      this.#broadcast(removal, (socket) => socket.joined.delete(address));
    }
    this.#report(`<conversation ${LIST} jid='${address}'/>`);
  }

  /** The backend's invitation to a group. */
  invite(group) {
    this.#broadcast(wrap(group, `<x ${MUC_USER}><invite from='${group}'/></x>`));
  }

  setData(address, data) {
    this.conversation(address).data = data;
    this.#report(`<conversation ${LIST} jid='${address}'/>`);
  }

  /** Clears the archive of a group, or else that of the account. */
  clearHistory(group) {
    this.hasCleared = true;
    for (const [address, conversation] of this.#conversations) {
      if (group ? address === group : !isGroup(address)) conversation.clear();
    }
    if (!group) return this.#report(`<history-changed ${LIST}/>`);
    this.#deliverInOrder(group, undefined, this.#historyNotice(group));
    this.#report(`<conversation ${LIST} jid='${group}'/>`);
  }

  erase(group, user) {
    this.conversation(group).erase(group, user);
    const stanzaId = this.#store(group, { stanza: this.#historyNotice(group) });
    this.#deliverInOrder(group, undefined, this.#historyNotice(group, stanzaId));
  }

  /** The conversation list, in its order. */
  list(hasAllGroups = false) {
    const entries = [...this.#conversations].flatMap(([address, conversation]) => {
      const { pinned, membership, data } = conversation;
      const latest = conversation.latest();
      const group = hasAllGroups && membership ? { membership, data } : undefined;
      const isListed = group || (latest && (membership || !isGroup(address)));
      return isListed && !this.remote.has(address)
        ? { address, latest, unread: conversation.unread(), pinned, group }
        : [];
    });
    const timeOf = ({ latest }) => latest?.row.time ?? 0;
    return entries.sort((one, other) => other.pinned - one.pinned || timeOf(other) - timeOf(one));
  }

  #historyNotice(group, more = "") {
    return `<message xmlns='jabber:client' type='groupchat' from='${group}'><history-changed ${LIST}/>${more}</message>`;
  }

  /** Returns the row's `<stanza-id/>` and `<stored/>`. Each row has a time of its own, as the server's microseconds ensure. */
  #store(address, fields) {
    const row = { id: `row${++this.#count}`, time: ++this.#clock.now, ...fields };
    this.conversation(address).add(row, isGroup(address) || this.erasesRetracted);
    const by = isGroup(address) ? address : ACCOUNT;
    return `<stanza-id xmlns='urn:xmpp:sid:0' by='${by}' id='${row.id}'/><stored xmlns='urn:eider:mam:0' at='${row.time}'/>`;
  }

  #deliverInOrder(address, user, stanza) {
    const { undelivered } = this.conversation(address);
    const lagMs = this.lag();
    if (!lagMs && undelivered.length === 0) return this.#deliver(address, user, stanza);
    undelivered.push(() => this.#deliver(address, user, stanza));
    setTimeout(() => undelivered.shift()?.(), lagMs);
  }

  #deliver(address, user, stanza) {
    if (!isGroup(address)) {
      const carbon = `<sent xmlns='urn:xmpp:carbons:2'><forwarded>${stanza}</forwarded></sent>`;
      return this.#broadcast(user === "anna" ? wrap(ACCOUNT, carbon) : stanza);
    }
    this.#broadcast(stanza, (socket) => socket.joined.has(address));
    if (this.conversation(address).membership === "subscriber") {
      const copy = event(address, "messages", archived(address, { stanza, user }));
      this.#broadcast(copy, (socket) => socket.isAvailable && !socket.joined.has(address));
    }
  }

  #headline(payload, gets) {
    this.#broadcast(`<message type='headline' from='${ACCOUNT}'>${payload}</message>`, gets);
  }

  #report(payload) {
    this.#headline(payload, (socket) => socket.followsGroups);
  }

  #broadcast(frame, gets = (socket) => socket.isAvailable) {
    for (const socket of this.#sockets) if (gets(socket)) socket.write(frame);
  }

  #presence(group, user) {
    const type = this.present.has(user) || user === "anna" ? "" : "type='unavailable'";
    const item = `<item jid='${user}@example.org/phone' affiliation='${this.members.get(user) ?? "none"}' role='participant'/>`;
    const occupant = `<occupant-id xmlns='urn:xmpp:occupant-id:0' id='${user}'/>`;
    const own = user === "anna" ? "<status code='110'/>" : "";
    return `<presence from='${group}/${user}' ${type}><x ${MUC_USER}>${item}${own}</x>${occupant}</presence>`;
  }

  #receivePresence(socket, { to, type }) {
    if (!to) return void (socket.isAvailable = true);
    const [group] = to.split("/");
    if (type) return void socket.joined.delete(group);
    if (!this.conversation(group).membership)
      return socket.write(
        `<presence from='${to}' type='error'>${refusal("registration-required")}</presence>`,
      );
    socket.joined.add(group);
    for (const user of [...(group === JOINED ? this.present : []), "anna"])
      socket.write(this.#presence(group, user));
  }

  #receive(socket, element) {
    const { name, attrs } = element;
    if (socket.hasEnded) throw new Error(`a frame follows the end of the stream: ${element}`);
    socket.hasEnded = name === "close";
    if (["iq", "message", "presence"].includes(name)) {
      socket.handled++;
      this.received.push(String(element));
    }
    if (name === "open")
      socket.write("<features><authentication xmlns='urn:xmpp:sasl:2'/></features>");
    if (name === "close") socket.write("<close/>");
    if (name === "r") socket.write(`<a xmlns='urn:xmpp:sm:3' h='${socket.handled}'/>`);
    if (name === "authenticate") {
      const bound = "<bound xmlns='urn:xmpp:bind:0'><enabled xmlns='urn:xmpp:sm:3'/></bound>";
      socket.write(`<success xmlns='urn:xmpp:sasl:2'>${bound}</success>`);
      socket.write("<features/>");
    }
    if (name === "presence") this.#receivePresence(socket, attrs);
    if (name === "message" && this.#mayAccess(attrs.to)) {
      this.write(attrs.to, "anna", element.children.join(""), { id: attrs.id });
      // The sender's own copy precedes the acknowledgement.
      for (const deliver of this.conversation(attrs.to).undelivered.splice(0)) deliver();
    }
    if (name === "iq") {
      const payload =
        this.#answer(socket, attrs, element.getChildElements()[0]) ??
        refusal("service-unavailable");
      const type = payload.startsWith("<error") ? "error" : "result";
      socket.write(`<iq type='${type}' id='${attrs.id}'>${payload}</iq>`);
    }
  }

  #mayAccess(address) {
    return !isGroup(address) || Boolean(this.conversation(address).membership);
  }

  /** Returns nothing for a request that it refuses. */
  #answer(socket, { id, to }, request) {
    switch (request.getNS().replace("http://jabber.org/protocol/", "")) {
      case "urn:xmpp:time":
        return `<time><utc>${new Date(this.#clock.now).toISOString().replace(/\.\d+/, "")}</utc></time>`;
      case "jabber:iq:roster": {
        const items = this.contacts.map((jid) => `<item jid='${jid}' subscription='both'/>`);
        return items.length > 0 ? `<query>${items.join("")}</query>` : undefined;
      }
      case "disco#items":
        return `<query><item jid='rooms.example.org'/>${this.files ? `<item jid='${UPLOADS}'/>` : ""}</query>`;
      case "urn:xmpp:http:upload:0":
      case "urn:eider:upload:0":
        return this.files?.answer(request);
      case "disco#info": {
        if (to === UPLOADS) return "<query><identity category='store' type='file'/></query>";
        const features = [...ROOM_FEATURES, "urn:xmpp:occupant-id:0"].map(
          (feature) => `<feature var='${feature}'/>`,
        );
        return `<query><identity category='conference' type='text'/>${features.join("")}</query>`;
      }
      case "urn:xmpp:mucsub:0": {
        const items = [...this.#conversations].map(([address, { membership }]) =>
          membership === "subscriber" ? `<subscription jid='${address}' nick='anna'/>` : "",
        );
        return `<subscriptions>${items.join("")}</subscriptions>`;
      }
      case "muc#admin": {
        const users = [...this.members].filter(
          ([, affiliation]) => affiliation === request.getChild("item").attrs.affiliation,
        );
        return `<query>${users.map(([user]) => `<item jid='${user}@example.org'/>`).join("")}</query>`;
      }
      case "pubsub":
        return this.#pubsub(request);
      case "urn:xmpp:mam:2":
        return request.is("prefs")
          ? "<prefs default='always'/>"
          : this.#history(socket, id, to, request);
      case "urn:eider:conversations:0":
        if (request.is("conversation")) return this.#change(request.attrs);
        return this.hasList ? this.#compare(socket, request) : undefined;
      case "urn:xmpp:inbox:1":
        return this.hasList ? this.#inbox(socket, id, request) : undefined;
    }
  }

  /** It knows only pinning, marking as read, and deleting a chat. */
  #change({ jid, pinned, read, deleted }) {
    const conversation = this.conversation(jid);
    if ((read || deleted) && !conversation.latest()) return refusal("item-not-found");
    if (deleted) {
      this.onDeleteChat(conversation.messages);
      conversation.clear();
      this.#headline(`<conversation ${LIST} jid='${jid}' deleted='true'/>`);
      return "";
    }
    if (read === "true") conversation.markRead(conversation.latest().id);
    this.pin(jid, pinned ? pinned === "true" : conversation.pinned);
    return "";
  }

  #pubsub(request) {
    const publication = request.getChild("publish");
    if (publication?.attrs.node === BOOKMARKS) return "";
    const item = publication?.getChild("item");
    if (item) {
      const { id } = item.getChild("displayed").getChild("stanza-id").attrs;
      this.conversation(item.attrs.id).markRead(id);
      const items = `<items node='${publication.attrs.node}'>${item}</items>`;
      this.#broadcast(wrap(ACCOUNT, `<event ${EVENT}>${items}</event>`));
      return "";
    }
    if (request.getChild("items").attrs.node === BOOKMARKS)
      return `<pubsub>${this.#bookmarks()}</pubsub>`;
  }

  #bookmarks() {
    const extensions = this.conversation(JOINED).pinned ? "<extensions><pinned/></extensions>" : "";
    const bookmark = `<conference xmlns='${BOOKMARKS}' autojoin='true'><nick>anna</nick>${extensions}</conference>`;
    return `<items node='${BOOKMARKS}'><item id='${JOINED}'>${bookmark}</item></items>`;
  }

  #history(socket, id, to, query) {
    const fields = query.getChild("x").getChildren("field");
    const address = fields.find(({ attrs }) => attrs.var === "with")?.getChildText("value") ?? to;
    // The account's archive has no invitations.
    if (isGroup(address) && to === ACCOUNT) return "<fin complete='true'/>";
    if (!this.#mayAccess(address)) return refusal("forbidden");

    const [max, before, after] = ["max", "before", "after"].map((name) =>
      query.getChild("set").getChildText(name),
    );
    const omitsMarkers = Boolean(query.getChild("readers"));
    const page = this.conversation(address).page({ max: Number(max), before, after, omitsMarkers });
    for (const row of page.rows)
      socket.write(wrap(to, result(id, row.id, row.time, archived(address, row))));
    const readers = [...page.readers].map(
      ([user, marked]) =>
        `<reader id='${marked}' nick='${user}' occupant-id='${user}' jid='${user}@example.org'/>`,
    );
    const list = omitsMarkers
      ? `<readers xmlns='urn:eider:mam:0'>${readers.join("")}</readers>`
      : "";
    return `<fin complete='${page.isComplete}'>${list}</fin>`;
  }

  /** The list that a `<select/>` or `<compare/>` asks for, and the attribute with which its result confirms that. */
  #listFor(socket, request) {
    const hasAllGroups = request?.attrs.groups === "all";
    socket.followsGroups ||= hasAllGroups;
    return { all: this.list(hasAllGroups), echo: hasAllGroups ? "groups='all'" : "" };
  }

  /** Two buckets make entries share them. */
  #version({ address, latest, unread, pinned, group }) {
    const hash = createHash("sha256").update(
      JSON.stringify([address, latest?.row.id, latest?.shown.id, unread, pinned, group]),
    );
    return `0${Number(isGroup(address))}${hash.digest("hex").slice(0, 12)}`;
  }

  #compare(socket, request) {
    const sums = request.text().split(" ");
    const { all, echo } = this.#listFor(socket, request);
    const buckets = ["00", "01"].map((id) => {
      const entries = all.filter((entry) => this.#version(entry).startsWith(id));
      const sum = entries.reduce(
        (total, entry) => total + BigInt(`0x${this.#version(entry).slice(2)}`),
        0n,
      );
      const known = BigInt(`0x0${sums.find((one) => one.startsWith(id))?.slice(2) ?? ""}`);
      const items = entries.map(
        (entry) => `<item jid='${entry.address}' version='${this.#version(entry)}'/>`,
      );
      return BigInt.asUintN(48, sum) === known
        ? ""
        : `<bucket id='${id}'>${items.join("")}</bucket>`;
    });
    return `<compare ${echo}>${buckets.join("")}</compare>`;
  }

  #inbox(socket, id, request) {
    const select = request.getChild("select");
    const { all, echo } = this.#listFor(socket, select);
    const selected = select?.getChildren("item").map(({ attrs }) => attrs.jid) ?? [];
    const list = all.filter(({ address }) => selected.length === 0 || selected.includes(address));
    for (const one of list) {
      const { address, latest, unread, pinned, group } = one;
      const state = pinned ? `<conversation ${LIST} pinned='true'/>` : "";
      const version = select ? `<version ${LIST}>${this.#version(one)}</version>` : "";
      const details = state + groupElement(group) + version;
      const entry = `<entry xmlns='urn:xmpp:inbox:1' jid='${address}' unread='${unread}'>${details}</entry>`;
      const stanza = latest && (group ? archived(address, latest.shown) : latest.shown.stanza);
      const message = latest
        ? result(id, latest.row.id, latest.row.time, stanza)
        : `<result xmlns='urn:xmpp:mam:2' queryid='${id}'/>`;
      socket.write(wrap(ACCOUNT, entry + message));
    }
    const totals = select?.attrs.totals === "false" ? "" : `total='${all.length}'`;
    return `<fin ${totals}>${select ? `<select ${LIST} ${echo}/>` : ""}<set><count>${list.length}</count></set></fin>`;
  }
}

function groupElement(group) {
  if (!group) return "";
  const { membership, data } = group;
  const nickname = membership === "subscriber" ? "nick='anna'" : "";
  const json = data ? `<json xmlns='urn:xmpp:json:0'>${JSON.stringify(data)}</json>` : "";
  return `<group ${LIST} membership='${membership}' ${nickname} added-by='operator'>${json}</group>`;
}
